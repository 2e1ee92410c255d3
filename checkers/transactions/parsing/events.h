/* The events of one chunk of a history file, as columns. parser.c produces them and joining.c consumes them.
 * native_parser.py mirrors the struct field by field. */

#include <stdint.h>

enum { OK, FAIL, INFO, INVOKE };

enum { WRITE, READ };

/* One bit per standard field of an event. */
enum { INDEX = 1, TIME = 2, PROCESS = 4, TYPE = 8, F = 16, VALUE = 32, ERROR = 64 };

/* Marks a packed name of up to 7 characters; smaller values are integers. */
#define NAME_TAG ((int64_t)1 << 62)
/* Marks the number of a longer name: in `names` after parsing, and in the whole file before joining. */
#define LONG_NAME_TAG (NAME_TAG | (int64_t)1 << 61)
#define NIL (INT64_MIN + ((int64_t)1 << 40)) /* a null value, as in micro_operations.py */
#define NEMESIS (NAME_TAG | 0x6e656d65736973)

typedef struct {
    int64_t events, micros, elements, line; /* numbers of events, micro-operations, list elements and lines */
    int64_t everywhere, somewhere;          /* the fields that every event has, and that any event has */
    int64_t lists, edn, foreign;            /* input flags: list-append model, EDN syntax, imported history */
    int64_t seen;                           /* total length of all lists read, including shared prefixes */
    /* Per event. Its `count` micro-operations (-1 for a null value) start at `first`. `position` is its
     * line. */
    int64_t *index, *time, *process, *first, *count, *position;
    /* Per micro-operation. A list that was read is `length` entries of `element`, starting at `start`. */
    int64_t *key, *value, *start, *length;
    int64_t *element;
    /* The type of each event, and the kind of each micro-operation. */
    int8_t *type, *kind;
    /* The nonstandard fields that may be skipped, each followed by a newline, or NULL if all may. */
    const char *skippable;
    /* The long names, each followed by a newline. A name may occur more than once. */
    char *names;
    int64_t names_size, names_count;
    const char *end; /* the end of the text; this field and the following are private to the parser */
    struct CachedList *known;
    struct CachedName *known_names;
} Events;
