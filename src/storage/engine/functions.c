/* functions.c: instr, replace and the two-argument trim functions, with the results of SQLite's own. The originals take
 * time proportional to the product of their arguments' lengths. */
#include "engine/guard_internal.h"

#include "base/buf.h"
#include "dialect/dialect.h"
#include "engine/preempt.h"

enum { TRIM_LEFT = 1, TRIM_RIGHT = 2 };

static bool is_continuation(uint8_t byte)
{
    return (byte & 0xc0) == 0x80;
}

/* Returns false for NULL, which is then the function's result, and if memory is exhausted. */
static bool get_text(sqlite3_context *context, sqlite3_value *value, struct hf_slice *text)
{
    if (sqlite3_value_type(value) == SQLITE_NULL)
        return false;
    text->ptr = sqlite3_value_text(value);
    text->len = (size_t)sqlite3_value_bytes(value);
    if (text->ptr == NULL)
        sqlite3_result_error_nomem(context);
    return text->ptr != NULL;
}

static const uint8_t *find(struct hf_slice text, size_t from, struct hf_slice part)
{
    preempt_point();
    return memmem(text.ptr + from, text.len - from, part.ptr, part.len);
}

static void instr(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    bool is_binary = sqlite3_value_type(argv[0]) == SQLITE_BLOB && sqlite3_value_type(argv[1]) == SQLITE_BLOB;
    struct hf_slice text, part;
    const uint8_t *found;
    int64_t position = 1;

    (void)argc;
    if (!get_text(context, argv[0], &text) || !get_text(context, argv[1], &part))
        return;
    found = find(text, 0, part);
    if (found == NULL || (!is_binary && found != text.ptr && is_continuation(*found))) {
        sqlite3_result_int(context, 0);
        return;
    }
    for (const uint8_t *p = text.ptr; p < found; p++)
        position += is_binary || !is_continuation(p[1]);
    sqlite3_result_int64(context, position);
}

static void replace(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct hf_slice text, old, new;
    const uint8_t *found;
    uint64_t size;
    size_t from, len = 0;
    char *out;

    (void)argc;
    if (!get_text(context, argv[0], &text) || !get_text(context, argv[1], &old))
        return;
    if (old.ptr[0] == '\0') {
        if (sqlite3_libversion_number() < 3046000) /* these versions keep the type */
            sqlite3_result_value(context, argv[0]);
        else
            sqlite3_result_text64(context, (const char *)text.ptr, text.len, SQLITE_TRANSIENT, SQLITE_UTF8);
        return;
    }
    if (!get_text(context, argv[2], &new))
        return;
    size = text.len;
    for (from = 0; (found = find(text, from, old)) != NULL; from = (size_t)(found - text.ptr) + old.len)
        size = size - old.len + new.len;
    if (size > (uint64_t)sqlite3_limit(sqlite3_context_db_handle(context), SQLITE_LIMIT_LENGTH, -1)) {
        sqlite3_result_error_toobig(context);
        return;
    }
    out = sqlite3_malloc64(size + 1);
    if (out == NULL) {
        sqlite3_result_error_nomem(context);
        return;
    }
    for (from = 0; (found = find(text, from, old)) != NULL; from = (size_t)(found - text.ptr) + old.len) {
        size_t kept = (size_t)(found - text.ptr) - from;

        memcpy(out + len, text.ptr + from, kept);
        memcpy(out + len + kept, new.ptr, new.len);
        len += kept + new.len;
    }
    memcpy(out + len, text.ptr + from, text.len - from);
    sqlite3_result_text64(context, out, size, sqlite3_free, SQLITE_UTF8);
}

/* The first character of a text that is not empty. */
static struct hf_slice first_character(struct hf_slice text)
{
    size_t len = 1;

    while (text.ptr[0] >= 0xc0 && len < text.len && is_continuation(text.ptr[len]))
        len++;
    return hf_slice(text.ptr, len);
}

/* The length of the first character in `set` with which the text begins or ends, or 0. */
static size_t match_edge(struct hf_slice text, struct hf_slice set, unsigned side)
{
    preempt_point();
    while (set.len != 0) {
        struct hf_slice c = first_character(set);

        if (c.len <= text.len && memcmp(side == TRIM_LEFT ? text.ptr : text.ptr + text.len - c.len, c.ptr, c.len) == 0)
            return c.len;
        set = hf_slice(set.ptr + c.len, set.len - c.len);
    }
    return 0;
}

/* The set of characters is limited like a pattern. */
static void trim(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    unsigned sides = *(const unsigned *)sqlite3_user_data(context);
    struct hf_slice text, set;
    size_t n;

    (void)argc;
    if (!get_text(context, argv[0], &text) || !get_text(context, argv[1], &set))
        return;
    set = hf_slice_str((const char *)set.ptr);
    if (set.len > HF_GUARD_PATTERN_BYTES_MAX) {
        sqlite3_result_error(context, "too many characters to trim", -1);
        return;
    }
    while (sides & TRIM_LEFT && (n = match_edge(text, set, TRIM_LEFT)) != 0)
        text = hf_slice(text.ptr + n, text.len - n);
    while (sides & TRIM_RIGHT && (n = match_edge(text, set, TRIM_RIGHT)) != 0)
        text.len -= n;
    sqlite3_result_text64(context, (const char *)text.ptr, text.len, SQLITE_TRANSIENT, SQLITE_UTF8);
}

int guard_add_functions(sqlite3 *db)
{
    static struct {
        const char *name;
        void (*call)(sqlite3_context *context, int argc, sqlite3_value **argv);
        int argc;
        unsigned sides;
    } functions[] = {
        {"instr", instr, 2, 0},
        {"replace", replace, 3, 0},
        {"ltrim", trim, 2, TRIM_LEFT},
        {"rtrim", trim, 2, TRIM_RIGHT},
        {"trim", trim, 2, TRIM_LEFT | TRIM_RIGHT},
    };
    int rc = hf_dialect_add(db, preempt_point);

    for (size_t i = 0; i < sizeof functions / sizeof functions[0] && rc == SQLITE_OK; i++)
        rc = sqlite3_create_function(db, functions[i].name, functions[i].argc,
                                     SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS, &functions[i].sides,
                                     functions[i].call, NULL, NULL);
    return rc;
}
