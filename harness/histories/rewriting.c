/* Rewrites JSON events as the lines of a native history.jsonl (see rewriting.py).
 *
 * This code handles the fields that differ in every event. The others, such as the type and the error, form the
 * event's shape, which Python interprets once. The input must be followed by a NUL byte. No token matches NUL, so no
 * scan can leave the input. */

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#define MAX_DEPTH 32
#define MAX_NUMBER_LENGTH 60
#define LARGEST ((int64_t)1 << 62)
#define SECOND 1000000000

/* rewriting.py mirrors these enumerations and the start of `Rewriter`. */
enum { SHAPE, INDEX, TIME, PROCESS, KEY, VALUE, KEEP, SKIP };
enum { INVOKE, OK, FAIL, INFO };
enum {
    DONE, NEW_SHAPE, SYNTAX, NO_MEMORY, REPEATED, BAD_INDEX, BAD_TIME, EARLY_TIME, BAD_PROCESS, UNPAIRED, BAD_KEY,
    REJECTION
};

typedef struct {
    const char *start;
    int64_t size;
} Text;

typedef struct {
    char *data;
    int64_t size, capacity;
} Buffer;

/* A field, a shape or a client. */
typedef struct {
    char *name;
    int64_t size;
    uint64_t hash;
    int kind;           /* the role of a field, the type of a shape, or the type of a client's last event */
    char *output;       /* the fields to write for a shape */
    int64_t generation; /* how many process IDs a client has had */
    int is_quoted;      /* whether the client is a string */
    uint64_t key;       /* a hash of the key of the client's open operation */
} Entry;

typedef struct {
    Entry *slots;
    int64_t capacity, count;
} Table;

typedef struct {
    int64_t is_lines, has_index, time_unit, max_lag; /* settings; the unit is 0 if there are no times */
    int64_t position, line, events, index, time;     /* progress */
    int64_t lag, switches, processes;     /* the largest step back in time; changes of the process; processes */
    int64_t continued, first_line, first_event; /* the clients that continue after `info`, and where one first does */
    const char *first_client;
    Buffer output, shape;
    Buffer compact, kept;
    Table fields, shapes, clients;
    const char *last_client;
    int64_t newlines, has_dotted_client;
} Rewriter;

#define WRITE(out, literal) write_text(out, (Text){literal, sizeof literal - 1})
#define EQUALS(text, literal) ((text).size == sizeof literal - 1 && !memcmp((text).start, literal, sizeof literal - 1))

static inline char *write_text(char *out, Text text) {
    memcpy(out, text.start, (size_t)text.size);
    return out + text.size;
}

static char *write_integer(char *out, int64_t number) {
    char digits[20], *end = digits + sizeof digits, *first = end;
    uint64_t rest = (uint64_t)number;
    do *--first = (char)('0' + rest % 10);
    while (rest /= 10);
    return write_text(out, (Text){first, end - first});
}

static int reserve(Buffer *buffer, int64_t capacity) {
    if (capacity <= buffer->capacity) return 1;
    char *grown = realloc(buffer->data, 2 * (size_t)capacity);
    if (grown) *buffer = (Buffer){grown, buffer->size, 2 * capacity};
    return grown != NULL;
}

static char *duplicate(Text text) {
    char *copy = malloc((size_t)text.size + 1);
    if (copy) *write_text(copy, text) = 0;
    return copy;
}

/* Hash tables */

static inline uint64_t hash_text(Text text) {
    uint64_t hash = 0, word;
    for (; text.size >= 8; text.start += 8, text.size -= 8) {
        memcpy(&word, text.start, 8);
        hash = (hash ^ hash >> 32 ^ word) * 0x9E3779B97F4A7C15u;
    }
    for (word = 0; text.size--;) word = word << 8 | (unsigned char)*text.start++;
    hash = (hash ^ hash >> 32 ^ word) * 0x9E3779B97F4A7C15u;
    return hash ^ hash >> 40;
}

static inline Entry *find_slot(const Table *table, Text name, uint64_t hash) {
    for (uint64_t at = hash;; at++) {
        Entry *entry = &table->slots[at & (uint64_t)(table->capacity - 1)];
        if (!entry->name ||
            (entry->hash == hash && entry->size == name.size && !memcmp(entry->name, name.start, (size_t)name.size)))
            return entry;
    }
}

/* Return the entry with this name, which is zero if it is new, or NULL if out of memory. */
static Entry *intern(Table *table, Text name) {
    if (2 * table->count >= table->capacity) {
        Table grown = {NULL, table->capacity ? 2 * table->capacity : 64, table->count};
        if (!(grown.slots = calloc((size_t)grown.capacity, sizeof(Entry)))) return NULL;
        for (int64_t i = 0; i < table->capacity; i++) {
            Entry old = table->slots[i];
            if (old.name) *find_slot(&grown, (Text){old.name, old.size}, old.hash) = old;
        }
        free(table->slots);
        *table = grown;
    }
    uint64_t hash = hash_text(name);
    Entry *entry = find_slot(table, name, hash);
    if (!entry->name) {
        *entry = (Entry){.name = duplicate(name), .size = name.size, .hash = hash};
        table->count++;
    }
    return entry->name ? entry : NULL;
}

static void clear(Table *table) {
    for (int64_t i = 0; i < table->capacity; i++) free(table->slots[i].name), free(table->slots[i].output);
    free(table->slots);
    *table = (Table){0};
}

/* JSON. Each function returns the position after what it consumed, or NULL if it does not accept the text. */

static inline int is_digit(char c) { return c >= '0' && c <= '9'; }

static inline const char *skip_spaces(Rewriter *state, const char *p) {
    for (; (unsigned char)*p <= ' '; p++) {
        if (*p == '\n')
            state->newlines++;
        else if (*p != ' ' && *p != '\t' && !(*p == '\r' && p[1] == '\n'))
            break;
    }
    return p;
}

static const char *parse_code_unit(const char *p, unsigned *unit) {
    if (*p++ != '\\' || *p++ != 'u') return NULL;
    *unit = 0;
    for (int i = 0; i < 4; i++, p++) {
        if (!is_digit(*p) && ((*p | 32) < 'a' || (*p | 32) > 'f')) return NULL;
        *unit = *unit << 4 | (unsigned)(is_digit(*p) ? *p - '0' : (*p | 32) - 'a' + 10);
    }
    return p;
}

static const char *skip_escape(const char *p) {
    unsigned high, low;
    if (p[1] != 'u') return p[1] && strchr("\"\\/bfnrt", p[1]) ? p + 2 : NULL;
    if (!(p = parse_code_unit(p, &high)) || high < 0xD800 || high > 0xDFFF) return p;
    return high < 0xDC00 && (p = parse_code_unit(p, &low)) && low >= 0xDC00 && low <= 0xDFFF ? p : NULL;
}

static inline const char *skip_string(const char *p) {
    if (*p++ != '"') return NULL;
    while (*p != '"')
        if ((unsigned char)*p < ' ' || !(p = *p == '\\' ? skip_escape(p) : p + 1)) return NULL;
    return p + 1;
}

static inline const char *skip_digits(const char *p) {
    if (!is_digit(*p)) return NULL;
    while (is_digit(*++p)) continue;
    return p;
}

static inline const char *skip_scalar(const char *p) {
    const char *first = p;
    if (*p == '"') return skip_string(p);
    if (*p > '9') {
        for (const char *word = *p == 'n' ? "null" : *p == 't' ? "true" : "false"; *word;)
            if (*p++ != *word++) return NULL;
        return p;
    }
    p += *p == '-';
    if (!(p = *p == '0' ? p + 1 : skip_digits(p)) || (*p == '.' && !(p = skip_digits(p + 1)))) return NULL;
    if (*p == 'e' || *p == 'E') {
        const char *exponent = p + 1 + (p[1] == '-' || p[1] == '+');
        if (!(p = skip_digits(exponent)) || p - exponent > 2) return NULL;
    }
    return p - first > MAX_NUMBER_LENGTH ? NULL : p;
}

/* Append a list or a map to `state->compact`, without its white space. */
static const char *copy_collection(Rewriter *state, const char *p) {
    char closers[MAX_DEPTH], *out = state->compact.data + state->compact.size;
    const char *end;
    for (int depth = 0;;) {
        if (depth && closers[depth - 1] == '}') {
            if (!(end = skip_string(p))) return NULL;
            while (p < end) *out++ = *p++;
            if ((*out++ = *(p = skip_spaces(state, p))) != ':') return NULL;
            p = skip_spaces(state, p + 1);
        }
        if (*p == '[' || *p == '{') {
            if (depth == MAX_DEPTH) return NULL;
            closers[depth++] = (*out++ = *p) == '[' ? ']' : '}';
            if (*(p = skip_spaces(state, p + 1)) != closers[depth - 1]) continue;
        } else {
            if (!(end = skip_scalar(p))) return NULL;
            while (p < end) *out++ = *p++;
        }
        while (*(p = skip_spaces(state, p)) == closers[depth - 1]) {
            *out++ = *p++;
            if (--depth) continue;
            state->compact.size = out - state->compact.data;
            return p;
        }
        if ((*out++ = *p) != ',') return NULL;
        p = skip_spaces(state, p + 1);
    }
}

static void append_field(Buffer *buffer, Text name, Text value) {
    char *out = write_text(WRITE(buffer->data + buffer->size, ","), name);
    buffer->size = write_text(WRITE(out, ":"), value) - buffer->data;
}

/* Sort the fields of the object at `*next` into `values`, `state->shape` and `state->kept`. A null is absent. */
static int split_event(Rewriter *state, const char **next, Text *values) {
    const char *p = *next, *end;
    int seen = 0;
    state->shape.size = state->kept.size = state->compact.size = 0;
    if (*p != '{') return SYNTAX;
    do {
        if (!(end = skip_string(p = skip_spaces(state, p + 1)))) return SYNTAX;
        Text name = {p, end - p};
        if (*(p = skip_spaces(state, end)) != ':') return SYNTAX;
        p = skip_spaces(state, p + 1);
        int is_collection = *p == '[' || *p == '{';
        const char *start = is_collection ? state->compact.data + state->compact.size : p;
        if (!(p = is_collection ? copy_collection(state, p) : skip_scalar(p))) return SYNTAX;
        Text value = {start, (is_collection ? state->compact.data + state->compact.size : p) - start};
        int role = find_slot(&state->fields, name, hash_text(name))->kind;
        if (role == SHAPE || (role == PROCESS && EQUALS(value, "\"nemesis\""))) append_field(&state->shape, name, value);
        if (role == KEEP) append_field(&state->kept, name, value);
        if (role > SHAPE && role < KEEP) {
            if (seen & 1 << role) return REPEATED;
            seen |= 1 << role;
            if (*start != 'n') values[role] = value;
        }
    } while (*(p = skip_spaces(state, p)) == ',');
    *next = p + 1;
    return *p == '}' ? DONE : SYNTAX;
}

/* Times. Each function takes a valid JSON value, and returns -1 if it does not accept it. */

/* Multiply a number by a power of ten, and round half to even. The unit 1 is right only for integers. */
static int64_t scale_number(Text text, int64_t unit) {
    const char *p = text.start, *point = text.size ? skip_digits(p) : NULL;
    if (!point || (unit == 1 && point - p < text.size)) return -1;
    const char *end = *point == '.' ? skip_digits(point + 1) : point;
    int64_t digits = point - p + (end - p < text.size ? strtol(end + 1, NULL, 10) : 0), number = 0;
    for (; unit > 1; unit /= 10) digits++;
    for (; digits > 0; digits--) {
        if (number >= LARGEST / 10) return -1;
        number = 10 * number + (p < end ? *p++ - '0' : 0);
        p += p == point && p < end;
    }
    while (end > p && (end[-1] == '0' || end[-1] == '.')) end--;
    return number + (!digits && p < end && (*p > '5' || (*p == '5' && (end - p > 1 || number & 1))));
}

/* Match a pattern in which 0 stands for a digit, and store each run of digits in `numbers`, which must be zero. */
static const char *match(const char *p, const char *pattern, int *numbers) {
    for (; *pattern; p++, pattern++) {
        if (*pattern == '0' ? !is_digit(*p) : *p != *pattern) return NULL;
        if (*pattern == '0')
            *numbers = 10 * *numbers + *p - '0';
        else
            numbers++;
    }
    return p;
}

/* Convert a quoted date of RFC 3339 before the year 2100, whose zone may be absent, to nanoseconds since 1970. */
static int64_t parse_date(const char *p) {
    static const int days_before[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365};
    int date[3] = {0}, clock[3] = {0}, zone[2] = {0};
    int64_t fraction = 0;
    if (!(p = match(p + 1, "0000-00-00", date)) || (*p != 'T' && *p != ' ') || !(p = match(p + 1, "00:00:00", clock)))
        return -1;
    if (*p == '.' && is_digit(p[1]))
        for (int64_t step = SECOND; is_digit(*++p);) fraction += (*p - '0') * (step /= 10);
    int sign = (*p == '+') - (*p == '-'), year = date[0], month = date[1], day = date[2], is_leap = year % 4 == 0;
    if (!(p = sign ? match(p + 1, "00:00", zone) : p + (*p == 'Z')) || *p != '"') return -1;
    if (year < 1970 || year > 2099 || month < 1 || month > 12 || day < 1 ||
        day > days_before[month] - days_before[month - 1] + (is_leap && month == 2) || clock[0] > 23 ||
        clock[1] > 59 || clock[2] > 59 || zone[0] > 23 || zone[1] > 59)
        return -1;
    int64_t days = 365 * (year - 1970) + (year - 1969) / 4 + days_before[month - 1] + (is_leap && month > 2) + day - 1;
    return (((24 * days + clock[0] - sign * zone[0]) * 60 + clock[1] - sign * zone[1]) * 60 + clock[2]) * SECOND +
           fraction;
}

/* Events. Each function returns DONE or the problem. */

static int advance_clock(Rewriter *state, const Text *values) {
    int64_t index = state->has_index ? scale_number(values[INDEX], 1) : state->events;
    if (index <= state->index) return BAD_INDEX;
    state->index = index;
    if (!state->time_unit) return DONE;
    int is_date = values[TIME].size && *values[TIME].start == '"' && state->time_unit == 1;
    int64_t time = is_date ? parse_date(values[TIME].start) : scale_number(values[TIME], state->time_unit);
    if (time < 0) return BAD_TIME;
    if (time > state->time) state->time = time;
    if (state->time - time > state->lag) state->lag = state->time - time;
    return state->lag > state->max_lag ? EARLY_TIME : DONE;
}

/* Return whether a client has a name that a successor could get, such as "3.2". */
static int is_dotted(Text name) {
    while (name.size && is_digit(name.start[name.size - 1])) name.size--;
    return name.size && name.start[name.size - 1] == '.';
}

/* Find the client of an event, and start its next generation if it continues after `info` (see successors.py). */
static int advance_client(Rewriter *state, const Text *values, int type, Entry **found) {
    Text process = values[PROCESS];
    if (!process.size) return BAD_PROCESS;
    int is_quoted = *process.start == '"';
    Text name = {process.start + is_quoted, process.size - 2 * is_quoted};
    Entry *client = *found = intern(&state->clients, name);
    if (!client) return NO_MEMORY;
    if (!client->generation) {
        if (is_quoted ? !name.size || strchr(client->name, '\\') || EQUALS(name, ":nemesis")
                      : scale_number(name, 1) < 0)
            return BAD_PROCESS;
        client->generation = 1;
        client->kind = OK;
        client->is_quoted = is_quoted;
        state->has_dotted_client |= is_dotted(name);
        state->processes++;
    }
    state->switches += client->name != state->last_client;
    state->last_client = client->name;
    if (EQUALS(name, "nemesis")) return DONE;
    if ((type == INVOKE) == (client->kind == INVOKE)) return UNPAIRED;
    if (client->kind == INFO && ++client->generation == 2 && !state->continued++) {
        state->first_client = client->name;
        state->first_line = state->line;
        state->first_event = state->events + 1;
    }
    if (client->is_quoted != is_quoted || (state->continued && state->has_dotted_client)) return BAD_PROCESS;
    /* A hash is enough to name the line, because the loaders compare the keys themselves. */
    uint64_t key = hash_text(values[KEY]);
    if (type != INVOKE && values[KEY].size && key != client->key) return BAD_KEY;
    client->key = key;
    client->kind = type;
    return type == FAIL && EQUALS(values[VALUE], "false") ? REJECTION : DONE;
}

/* Write the event, which took `size` bytes of the input. */
static int write_event(Rewriter *state, const Text *values, int64_t size) {
    Entry *client, *shape = intern(&state->shapes, (Text){state->shape.data, state->shape.size});
    if (!shape) return NO_MEMORY;
    if (!shape->output) return NEW_SHAPE;
    int problem = advance_clock(state, values);
    if (problem || (problem = advance_client(state, values, shape->kind, &client))) return problem;
    Text fields = {shape->output, (int64_t)strlen(shape->output)};
    /* The process may be written twice, and the names and numbers below take less than 200 bytes. */
    if (!reserve(&state->output, state->output.size + 2 * size + fields.size + 200)) return NO_MEMORY;
    char *out = write_integer(WRITE(state->output.data + state->output.size, "{\"index\":"), state->index);
    out = WRITE(write_integer(WRITE(out, ",\"time\":"), state->time), ",\"process\":");
    if (client->generation > 1) {
        out = WRITE(write_text(WRITE(out, "\""), (Text){client->name, client->size}), ".");
        out = WRITE(write_integer(out, client->generation), "\"");
    } else {
        out = write_text(out, values[PROCESS]);
    }
    out = write_text(WRITE(out, ","), fields);
    if (values[KEY].size) out = write_text(WRITE(out, ",\"key\":"), values[KEY]);
    if (values[VALUE].size) out = write_text(WRITE(out, ",\"value\":"), values[VALUE]);
    out = write_text(out, (Text){state->kept.data, state->kept.size});
    if (client->generation > 1) out = write_text(WRITE(out, ",\"successor_of\":"), values[PROCESS]);
    state->output.size = WRITE(out, "}\n") - state->output.data;
    state->events++;
    return DONE;
}

/* Append the events of `text` from `state->position` on to `state->output`. Return DONE, or the problem of the event
 * at `state->position`. SYNTAX includes an event that the end of the text cuts off. */
int chaos_rewrite(Rewriter *state, const char *text, int64_t size) {
    if (!reserve(&state->shape, size + 1) || !reserve(&state->kept, size + 1) || !reserve(&state->compact, size + 1))
        return NO_MEMORY;
    state->newlines = 0;
    for (const char *p = text + state->position;;) {
        Text values[KEEP] = {{0}};
        while (*(p = skip_spaces(state, p)) == ',' && !state->is_lines) p++;
        state->line += state->newlines;
        state->newlines = 0;
        if ((state->position = p - text) == size) return DONE;
        int problem = split_event(state, &p, values);
        if (problem) return problem;
        if (state->is_lines) {
            if (state->newlines) return SYNTAX;
            p = skip_spaces(state, p);
            if (!state->newlines) return SYNTAX;
        }
        if ((problem = write_event(state, values, p - text - state->position))) return problem;
    }
}

/* Give a role to the field with this quoted name. Return 0 if out of memory. */
int chaos_set_role(Rewriter *state, const char *name, int role) {
    Entry *field = intern(&state->fields, (Text){name, (int64_t)strlen(name)});
    if (field) field->kind = role;
    return field != NULL;
}

/* Store the meaning of the shape for which `chaos_rewrite` returned NEW_SHAPE. Return 0 if out of memory. */
int chaos_define_shape(Rewriter *state, const char *output, int type) {
    if (state->shapes.count > 10000) clear(&state->shapes); /* Every error may have its own text. */
    Entry *shape = intern(&state->shapes, (Text){state->shape.data, state->shape.size});
    if (!shape) return 0;
    shape->kind = type;
    return (shape->output = duplicate((Text){output, (int64_t)strlen(output)})) != NULL;
}

Rewriter *chaos_create_rewriter(void) { return calloc(1, sizeof(Rewriter)); }

void chaos_free_rewriter(Rewriter *state) {
    free(state->output.data), free(state->shape.data), free(state->compact.data), free(state->kept.data);
    clear(&state->fields), clear(&state->shapes), clear(&state->clients);
    free(state);
}
