/* A fast parser from a transaction history in JSON or EDN to integer columns.
 *
 * It accepts only the common forms: integers, names and strings without escapes. It stops before any
 * other event, which the caller (native_parser.py) handles. The text must be followed by a NUL byte. No token
 * matches NUL, so the parser never reads past it. The caller sizes the output columns from the length of the
 * text. */

#include <stdint.h>
#include <string.h>

#include "events.h"

#define MAX_DIGITS 19 /* as in nanoseconds since 1970 */
#define MAX_NAME_LENGTH 7
#define MAX_DEPTH 20
#define MAX_HEADER_LENGTH 160 /* upper bound on the fields before "value" in the standard layout */
#define CACHE_BITS 6
#define NAME_CACHE_BITS 10

typedef struct {
    const char *start;
    int64_t length;
} Name;

/* The last list that was parsed for a key, with its text between the brackets. The next read of the key
 * usually returns a prefix or an extension of it, so the common part is not parsed again. */
typedef struct CachedList {
    int64_t key, start, count;
    const char *text;
    int64_t length;
} CachedList;

typedef struct CachedName {
    Name name;
    int64_t number;
} CachedName;

/* The caller must ensure that at least strlen(word) bytes remain. */
#define STARTS_WITH(p, word) (!memcmp(p, word, sizeof word - 1))

static int name_equals(Name name, const char *expected) {
    return name.length == (int64_t)strlen(expected) && !memcmp(name.start, expected, name.length);
}

static int is_plain_char(char c) { return c >= ' ' && c <= '~' && c != '"' && c != '\\'; }

static int is_digit(char c) { return c >= '0' && c <= '9'; }

static int is_letter(char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); }

/* Each skip_ and parse_ function returns a pointer past the text that it consumed, or NULL if that text is
 * not in an accepted form. */

static const char *skip_spaces(const char *p, const Events *chunk) {
    while (*p == ' ' || (chunk->edn && *p == ',')) p++;
    return p;
}

/* Advance from the end of an item to the next item, or to the closing bracket `close`. */
static const char *skip_separator(const char *p, char close, const Events *chunk) {
    const char *after = skip_spaces(p, chunk);
    if (*after == close) return after;
    if (chunk->edn) return after > p ? after : NULL;
    if (*after != ',') return NULL;
    after = skip_spaces(after + 1, chunk);
    return *after == close ? NULL : after;
}

/* Parse a string without escapes, or an EDN keyword. */
static const char *parse_name(const char *p, Name *out, const Events *chunk) {
    if (*p == '"') {
        out->start = ++p;
        while (is_plain_char(*p)) p++;
        out->length = p - out->start;
        return *p == '"' ? p + 1 : NULL;
    }
    if (!chunk->edn || *p != ':' || !is_letter(p[1])) return NULL;
    out->start = ++p;
    while (is_letter(*p) || is_digit(*p) || *p == '-' || *p == '_' || *p == '?' || *p == '.' || *p == '/')
        p++;
    out->length = p - out->start;
    return p;
}

static const char *parse_null(const char *p, const Events *chunk) {
    const char *word = chunk->edn ? "nil" : "null";
    while (*word)
        if (*p++ != *word++) return NULL;
    return is_letter(*p) || is_digit(*p) ? NULL : p;
}

static const char *parse_integer(const char *p, int64_t *out) {
    int minus = *p == '-';
    const char *first = p += minus;
    uint64_t number = 0;
    for (; is_digit(*p); p++) number = number * 10 + (uint64_t)(*p - '0');
    if (p == first || p - first > MAX_DIGITS || (*first == '0' && p - first > 1) || *p == '.' || *p == 'e' ||
        *p == 'E' || number >= (uint64_t)NAME_TAG)
        return NULL;
    *out = minus ? -(int64_t)number : (int64_t)number;
    return p;
}

/* Skip an integer or a decimal number without an exponent. */
static const char *skip_number(const char *p) {
    p += *p == '-';
    if (!is_digit(*p) || (*p == '0' && is_digit(p[1]))) return NULL;
    while (is_digit(*p)) p++;
    if (*p == '.') {
        if (!is_digit(*++p)) return NULL;
        while (is_digit(*p)) p++;
    }
    return *p == 'e' || *p == 'E' ? NULL : p;
}

/* Return the number of a name in `chunk->names`, and append it unless it was used recently. */
static int64_t number_long_name(Name name, Events *chunk) {
    uint64_t hash = 0;
    for (int64_t at = 0; at < name.length; at++) hash = hash * 31 + (uint64_t)name.start[at];
    CachedName *cached = &chunk->known_names[hash * 0x9E3779B97F4A7C15u >> (64 - NAME_CACHE_BITS)];
    if (cached->name.length != name.length || memcmp(cached->name.start, name.start, (size_t)name.length)) {
        *cached = (CachedName){name, chunk->names_count++};
        memcpy(chunk->names + chunk->names_size, name.start, (size_t)name.length);
        chunk->names_size += name.length;
        chunk->names[chunk->names_size++] = '\n';
    }
    return cached->number;
}

/* Parse a key or process: an integer or a name. A name of up to seven characters is packed into an integer. */
static const char *parse_identifier(const char *p, int64_t *out, Events *chunk) {
    Name name;
    int64_t letters = 0;
    if (*p == '-' || is_digit(*p)) return parse_integer(p, out);
    if (!(p = parse_name(p, &name, chunk))) return NULL;
    if (name.length > MAX_NAME_LENGTH) {
        *out = LONG_NAME_TAG | number_long_name(name, chunk);
        return name_equals(name, ":nemesis") ? NULL : p;
    }
    for (int64_t at = 0; at < name.length; at++) letters = letters << 8 | name.start[at];
    *out = NAME_TAG | letters;
    return p;
}

/* Skip the value of a field that the checker does not use. */
static const char *skip_value(const char *p, int depth, const Events *chunk) {
    const char *after;
    Name text;
    if (*p == '-' || is_digit(*p)) return skip_number(p);
    if (*p == '"' && !chunk->edn) {
        for (p++; is_plain_char(*p) || *p == '\\'; p++)
            if (*p == '\\' && (!*++p || !strchr("\"\\/bfnrt", *p))) return NULL;
        return *p == '"' ? p + 1 : NULL;
    }
    if ((after = parse_name(p, &text, chunk)) || (after = parse_null(p, chunk))) return after;
    if (!strncmp(p, "true", 4) && !is_letter(p[4]) && !is_digit(p[4])) return p + 4;
    if (!strncmp(p, "false", 5) && !is_letter(p[5]) && !is_digit(p[5])) return p + 5;
    if ((*p != '[' && *p != '{') || depth == MAX_DEPTH) return NULL;
    char close = *p == '[' ? ']' : '}';
    for (p = skip_spaces(p + 1, chunk); *p != close;) {
        if (close == '}') {
            if (!(p = parse_name(p, &text, chunk))) return NULL;
            after = skip_spaces(p, chunk);
            if (chunk->edn ? after == p : *after != ':') return NULL;
            p = chunk->edn ? after : skip_spaces(after + 1, chunk);
        }
        if (!(p = skip_value(p, depth + 1, chunk)) || !(p = skip_separator(p, close, chunk))) return NULL;
    }
    return p + 1;
}

/* Return the length of the common prefix of the cached list's text and the text at `p`. */
static int64_t common_prefix_length(const CachedList *cached, const char *p, const Events *chunk) {
    int64_t at = 0;
    while (at + 8 <= cached->length && chunk->end - p >= at + 8 && !memcmp(cached->text + at, p + at, 8))
        at += 8;
    while (at < cached->length && cached->text[at] == p[at]) at++;
    return at;
}

/* Parse the list that micro-operation `at` read. */
static const char *parse_list(const char *p, int64_t at, Events *chunk) {
    char separator = chunk->edn ? ' ' : ',';
    int64_t count = 0, *element = chunk->element + chunk->elements;
    int is_compact = 1;
    CachedList *cached = &chunk->known[(uint64_t)chunk->key[at] * 0x9E3779B97F4A7C15u >> (64 - CACHE_BITS)];
    if (*p != '[') return NULL;
    const char *text = ++p;
    if (cached->text && cached->key == chunk->key[at]) {
        int64_t same = common_prefix_length(cached, p, chunk);
        const char *rest = cached->text + same, *end = cached->text + cached->length;
        if (p[same] == ']' && (rest == end || *rest == separator)) {
            chunk->start[at] = cached->start;
            chunk->length[at] = cached->count;
            while (rest < end) chunk->length[at] -= *rest++ == separator;
            return p + same + 1;
        }
        if (rest == end && p[same] == separator && is_digit(p[same + 1])) {
            memcpy(element, chunk->element + cached->start, (size_t)cached->count * sizeof *element);
            count = cached->count;
            p += same + 1;
        }
    }
    for (p = skip_spaces(p, chunk); *p != ']';) {
        if (!(p = parse_integer(p, &element[count++]))) return NULL;
        if (*p == separator && is_digit(p[1]))
            p++; /* the common case */
        else if (*p != ']') {
            is_compact = 0;
            if (!(p = skip_separator(p, ']', chunk))) return NULL;
        }
    }
    chunk->start[at] = chunk->elements;
    chunk->length[at] = count;
    chunk->elements += count;
    if (is_compact && count && is_digit(*text))
        *cached = (CachedList){chunk->key[at], chunk->start[at], count, text, p - text};
    return p + 1;
}

/* Parse one micro-operation, such as ["r", key, value]. */
static const char *parse_micro(const char *p, Events *chunk) {
    const char *after;
    int64_t at = chunk->micros;
    Name function;
    chunk->value[at] = chunk->start[at] = chunk->length[at] = 0;
    if (chunk->end - p > MAX_HEADER_LENGTH && STARTS_WITH(p, "[\"r\",")) {
        chunk->kind[at] = READ;
        p = skip_spaces(p + strlen("[\"r\","), chunk);
    } else if (chunk->lists && chunk->end - p > MAX_HEADER_LENGTH && STARTS_WITH(p, "[\"append\",")) {
        chunk->kind[at] = WRITE;
        p = skip_spaces(p + strlen("[\"append\","), chunk);
    } else {
        if (*p != '[' || !(p = parse_name(skip_spaces(p + 1, chunk), &function, chunk)) ||
            !(p = skip_separator(p, ']', chunk)))
            return NULL;
        chunk->kind[at] = name_equals(function, "r") ? READ : WRITE;
        if (chunk->kind[at] == WRITE && !name_equals(function, chunk->lists ? "append" : "w")) return NULL;
    }
    if (!(p = parse_identifier(p, &chunk->key[at], chunk)) || !(p = skip_separator(p, ']', chunk)))
        return NULL;
    if (chunk->kind[at] == WRITE) {
        p = parse_integer(p, &chunk->value[at]);
    } else {
        if (chunk->lists) chunk->start[at] = chunk->elements;
        if ((after = parse_null(p, chunk))) {
            if (!chunk->lists) chunk->value[at] = NIL;
            p = after;
        } else if (!chunk->lists) {
            p = parse_integer(p, &chunk->value[at]);
        } else {
            p = parse_list(p, at, chunk);
        }
    }
    if (!p || *(p = skip_spaces(p, chunk)) != ']') return NULL;
    chunk->seen += chunk->length[at];
    chunk->micros++;
    return p + 1;
}

/* Parse the value of an event: null or a list of micro-operations. */
static const char *parse_micros(const char *p, Events *chunk) {
    const char *after = parse_null(p, chunk);
    int64_t before = chunk->micros;
    if (after) return after;
    if (*p != '[') return NULL;
    for (p = skip_spaces(p + 1, chunk); *p != ']';)
        if (!(p = parse_micro(p, chunk)) || !(p = skip_separator(p, ']', chunk))) return NULL;
    chunk->count[chunk->events] = chunk->micros - before;
    return p + 1;
}

/* Return INVOKE, OK, FAIL or INFO, or -1 for any other name. */
static int get_event_type(Name type) {
    return name_equals(type, "invoke") ? INVOKE
           : name_equals(type, "ok")   ? OK
           : name_equals(type, "fail") ? FAIL
           : name_equals(type, "info") ? INFO
                                       : -1;
}

static int is_skippable(Name field_name, const char *names) {
    for (const char *end; (end = strchr(names, '\n')); names = end + 1)
        if (end - names == field_name.length && !memcmp(names, field_name.start, field_name.length)) return 1;
    return 0;
}

/* Parse the value of one field. Set `*field_bit` to the field's bit, or to 0 if it is not a standard
 * field. */
static const char *parse_field(const char *p, Name field_name, int *field_bit, int *is_transaction,
                               Events *chunk) {
    int64_t at = chunk->events;
    Name text;
    if (name_equals(field_name, "index")) {
        *field_bit = INDEX;
        return parse_integer(p, &chunk->index[at]);
    }
    if (name_equals(field_name, "time")) {
        *field_bit = TIME;
        return parse_integer(p, &chunk->time[at]);
    }
    if (name_equals(field_name, "process")) {
        *field_bit = PROCESS;
        p = parse_identifier(p, &chunk->process[at], chunk);
        return chunk->process[at] == NEMESIS || (chunk->skippable && chunk->process[at] == NAME_TAG) ? NULL : p;
    }
    if (name_equals(field_name, "type")) {
        *field_bit = TYPE;
        if (!(p = parse_name(p, &text, chunk))) return NULL;
        return (chunk->type[at] = (int8_t)get_event_type(text)) < 0 ? NULL : p;
    }
    if (name_equals(field_name, "f")) {
        *field_bit = F;
        if (!(p = parse_name(p, &text, chunk))) return NULL;
        *is_transaction = name_equals(text, "txn");
        return p;
    }
    if (name_equals(field_name, "value")) {
        *field_bit = VALUE;
        return parse_micros(p, chunk);
    }
    *field_bit = 0;
    /* A transaction has no key, but a serializer writes the zero value of a field that other operations use. */
    if (name_equals(field_name, "key") && (parse_null(p, chunk) || (*p == '"' && p[1] == '"') || *p == '0'))
        return skip_value(p, 0, chunk);
    if (chunk->skippable && name_equals(field_name, "error"))
        *field_bit = parse_null(p, chunk) ? 0 : ERROR;
    else if (chunk->skippable && !is_skippable(field_name, chunk->skippable)) {
        if (!chunk->edn) return NULL;
        /* Jepsen adds all kinds of diagnostics to failures, so only a success is left to the general reader. */
        *field_bit = ERROR;
    }
    return skip_value(p, 0, chunk);
}

/* Parse the fields before "value" in the exact layout that chaos writes. This is a fast path: if it returns
 * NULL, the fields are parsed one by one. */
static const char *parse_standard_header(const char *p, Events *chunk) {
    int64_t at = chunk->events;
    Name type;
    if (chunk->end - p <= MAX_HEADER_LENGTH || !STARTS_WITH(p, "{\"index\":")) return NULL;
    if (!(p = parse_integer(p + strlen("{\"index\":"), &chunk->index[at])) || !STARTS_WITH(p, ",\"time\":"))
        return NULL;
    if (!(p = parse_integer(p + strlen(",\"time\":"), &chunk->time[at])) || !STARTS_WITH(p, ",\"process\":"))
        return NULL;
    if (!(p = parse_integer(p + strlen(",\"process\":"), &chunk->process[at])) ||
        !STARTS_WITH(p, ",\"type\":\""))
        return NULL;
    if (!(p = parse_name(p + strlen(",\"type\":"), &type, chunk)) ||
        (chunk->type[at] = (int8_t)get_event_type(type)) < 0)
        return NULL;
    return STARTS_WITH(p, ",\"f\":\"txn\",") ? p + strlen(",\"f\":\"txn\",") : NULL;
}

static const char *parse_event(const char *p, Events *chunk) {
    int64_t at = chunk->events;
    int seen = 0, field_bit, is_transaction = 0;
    Name field_name;
    chunk->first[at] = chunk->micros;
    chunk->count[at] = -1;
    chunk->position[at] = chunk->line;
    if (*p == '#' && chunk->edn && is_letter(p[1])) /* an EDN record tag */
        for (p++; is_letter(*p) || *p == '.';) p++;
    if (*p != '{') return NULL;
    const char *rest = parse_standard_header(p, chunk);
    if (rest) {
        seen = INDEX | TIME | PROCESS | TYPE | F;
        is_transaction = 1;
    }
    for (p = rest ? rest : skip_spaces(p + 1, chunk); *p != '}';) {
        if (!(p = parse_name(p, &field_name, chunk))) return NULL;
        const char *after = skip_spaces(p, chunk);
        if (chunk->edn ? after == p : *after != ':') return NULL;
        if (!(p = parse_field(chunk->edn ? after : skip_spaces(after + 1, chunk), field_name, &field_bit,
                              &is_transaction, chunk)) ||
            (seen & field_bit & ~ERROR) || !(p = skip_separator(p, '}', chunk)))
            return NULL;
        seen |= field_bit;
    }
    /* An imported history may use another name than "txn", so accept any event that has micro-operations. */
    if (!is_transaction && !(chunk->foreign && chunk->count[at] > 0)) return NULL;
    if (~seen & (PROCESS | TYPE | (chunk->foreign ? 0 : INDEX | TIME))) return NULL;
    if (seen & ERROR && chunk->type[at] == OK) return NULL;
    chunk->everywhere &= seen;
    chunk->somewhere |= seen;
    return p + 1;
}

/* Skip the end of the line or, in an imported history, the whitespace and commas between events. */
static const char *skip_event_terminator(const char *p, const Events *chunk) {
    if (!chunk->foreign) {
        while (*p == ' ') p++;
        p += *p == '\r';
        return *p == '\n' ? p + 1 : NULL;
    }
    const char *after = p;
    while (*after == ' ' || *after == ',' || *after == '\r' || *after == '\n') after++;
    return after > p || !*after ? after : NULL;
}

/* Append the events in `text` to `chunk`. Return the number of bytes consumed: `length`, or the offset of the
 * first event that is not in an accepted form. */
int64_t chaos_parse_events(const char *text, int64_t length, Events *chunk) {
    const char *p = text;
    CachedList known[1 << CACHE_BITS] = {0};
    chunk->end = text + length;
    chunk->known = known;
    CachedName known_names[1 << NAME_CACHE_BITS] = {0};
    chunk->known_names = known_names;
    while (p - text < length) {
        int64_t micros = chunk->micros, elements = chunk->elements;
        int64_t names_size = chunk->names_size, names_count = chunk->names_count;
        const char *after = parse_event(p, chunk);
        if (!after || !(after = skip_event_terminator(after, chunk))) {
            chunk->micros = micros;
            chunk->elements = elements;
            chunk->names_size = names_size;
            chunk->names_count = names_count;
            break;
        }
        p = after;
        chunk->events++;
        chunk->line++;
    }
    return p - text;
}
