/* text.c: functions on texts and blobs, with the results of a current SQLite. */
#include "dialect/internal.h"

#include "base/util.h"

bool dialect_get_text(sqlite3_context *context, sqlite3_value *value, struct hf_slice *text)
{
    if (sqlite3_value_type(value) == SQLITE_NULL)
        return false;
    text->ptr = sqlite3_value_text(value);
    text->len = (size_t)sqlite3_value_bytes(value);
    if (text->ptr == NULL)
        sqlite3_result_error_nomem(context);
    return text->ptr != NULL;
}

bool dialect_return_text(sqlite3_context *context, sqlite3_str *text)
{
    int rc = sqlite3_str_errcode(text), len = sqlite3_str_length(text);
    char *bytes = sqlite3_str_finish(text);

    if (rc == SQLITE_OK && bytes != NULL) {
        sqlite3_result_text(context, bytes, len, sqlite3_free);
        return true;
    }
    sqlite3_free(bytes);
    if (rc == SQLITE_OK)
        sqlite3_result_text(context, "", 0, SQLITE_STATIC);
    else if (rc == SQLITE_TOOBIG)
        sqlite3_result_error_toobig(context);
    else
        sqlite3_result_error_nomem(context);
    return rc == SQLITE_OK;
}

static sqlite3_str *new_text(sqlite3_context *context)
{
    return sqlite3_str_new(sqlite3_context_db_handle(context));
}

static void append(sqlite3_str *out, const void *bytes, size_t len)
{
    if (len != 0)
        sqlite3_str_append(out, bytes, (int)len);
}

/* ---- concat, concat_ws and octet_length -------------------------------------------------------------- */

static void join(sqlite3_context *context, struct hf_slice separator, int argc, sqlite3_value **argv)
{
    sqlite3_str *out = new_text(context);
    struct hf_slice text;
    bool is_first = true;

    for (int i = 0; i < argc; i++) {
        if (!dialect_get_text(context, argv[i], &text))
            continue;
        if (!is_first)
            append(out, separator.ptr, separator.len);
        append(out, text.ptr, text.len);
        is_first = false;
    }
    (void)dialect_return_text(context, out);
}

void dialect_concat(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    if (argc < 1)
        sqlite3_result_error(context, "wrong number of arguments to function concat()", -1);
    else
        join(context, hf_slice(NULL, 0), argc, argv);
}

void dialect_concat_ws(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct hf_slice separator;

    if (argc < 2)
        sqlite3_result_error(context, "wrong number of arguments to function concat_ws()", -1);
    else if (dialect_get_text(context, argv[0], &separator))
        join(context, separator, argc - 1, argv + 1);
}

void dialect_octet_length(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    (void)argc;
    if (sqlite3_value_type(argv[0]) != SQLITE_NULL)
        sqlite3_result_int(context, sqlite3_value_bytes(argv[0]));
}

/* ---- unhex ------------------------------------------------------------------------------------------- */

/* Returns false unless the text, which ends with a zero byte, begins with n hexadecimal digits. */
static bool read_hex(const uint8_t *text, size_t n, uint32_t *value)
{
    *value = 0;
    for (size_t i = 0; i < n; i++) {
        int digit = hf_hex_digit(text[i]);

        if (digit < 0)
            return false;
        *value = *value << 4 | (uint32_t)digit;
    }
    return true;
}

static size_t character_length(const uint8_t *text)
{
    size_t len = 1;

    while (text[0] >= 0xc0 && (text[len] & 0xc0) == 0x80)
        len++;
    return len;
}

static bool contains(struct hf_slice set, const uint8_t *character, size_t len)
{
    for (size_t i = 0, n; i < set.len; i += n) {
        n = character_length(set.ptr + i);
        if (n == len && memcmp(set.ptr + i, character, len) == 0)
            return true;
    }
    return false;
}

void dialect_unhex(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    const struct options *options = sqlite3_user_data(context);
    struct hf_slice text, ignored = {0};
    size_t len = 0, step;
    uint32_t value;
    uint8_t *out;

    if (!dialect_get_text(context, argv[0], &text) || (argc == 2 && !dialect_get_text(context, argv[1], &ignored)))
        return;
    /* The time is proportional to the product of the lengths, so the set is limited like a pattern. */
    if (ignored.len > (size_t)sqlite3_limit(sqlite3_context_db_handle(context), SQLITE_LIMIT_LIKE_PATTERN_LENGTH, -1)) {
        sqlite3_result_error(context, "too many characters for unhex to ignore", -1);
        return;
    }
    out = sqlite3_malloc64(text.len / 2 + 1);
    if (out == NULL) {
        sqlite3_result_error_nomem(context);
        return;
    }
    for (const uint8_t *p = text.ptr; *p != '\0'; p += step) {
        step = 2;
        if (read_hex(p, 2, &value)) {
            out[len++] = (uint8_t)value;
            continue;
        }
        if (options->poll != NULL)
            options->poll();
        step = character_length(p);
        if (read_hex(p, 1, &value) || !contains(ignored, p, step)) {
            sqlite3_free(out);
            return;
        }
    }
    sqlite3_result_blob64(context, out, len, sqlite3_free);
}

/* ---- unistr and unistr_quote ------------------------------------------------------------------------- */

/* Like SQLite, this also encodes surrogates, and drops the bits of a number that do not fit into four bytes. */
static void append_character(sqlite3_str *out, uint32_t code)
{
    static const uint8_t marks[] = {0x00, 0xc0, 0xe0, 0xf0}, masks[] = {0x7f, 0x1f, 0x0f, 0x07};
    size_t last = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    uint8_t bytes[4];

    for (size_t i = last; i > 0; i--, code >>= 6)
        bytes[i] = (uint8_t)(0x80 | (code & 0x3f));
    bytes[0] = (uint8_t)(marks[last] | (code & masks[last]));
    append(out, bytes, last + 1);
}

/* Reads what follows a backslash. Returns its length, or 0 if it is invalid. */
static size_t read_escape(const uint8_t *text, uint32_t *code)
{
    size_t start = *text == 'u' || *text == '+' || *text == 'U', digits = *text == 'U' ? 8 : *text == '+' ? 6 : 4;

    *code = '\\';
    if (*text == '\\')
        return 1;
    return read_hex(text + start, digits, code) ? start + digits : 0;
}

void dialect_unistr(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct hf_slice text;
    const uint8_t *from, *escape;
    sqlite3_str *out;

    (void)argc;
    if (!dialect_get_text(context, argv[0], &text))
        return;
    out = new_text(context);
    for (from = text.ptr; (escape = (const uint8_t *)strchr((const char *)from, '\\')) != NULL;) {
        uint32_t code;
        size_t len = read_escape(escape + 1, &code);

        if (len == 0) {
            sqlite3_free(sqlite3_str_finish(out));
            sqlite3_result_error(context, "invalid Unicode escape", -1);
            return;
        }
        append(out, from, (size_t)(escape - from));
        append_character(out, code);
        from = escape + 1 + len;
    }
    append(out, from, (size_t)(text.ptr + text.len - from));
    (void)dialect_return_text(context, out);
}

void dialect_unistr_quote(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    const uint8_t *text = sqlite3_value_type(argv[0]) == SQLITE_TEXT ? sqlite3_value_text(argv[0]) : NULL, *p = text;
    sqlite3_str *out;

    while (p != NULL && *p >= ' ')
        p++;
    if (p == NULL || *p == '\0') {
        dialect_builtins[BUILTIN_QUOTE].call(context, argc, argv);
        return;
    }
    out = new_text(context);
    sqlite3_str_appendall(out, "unistr('");
    for (p = text; *p != '\0'; p++) {
        if (*p < ' ')
            sqlite3_str_appendf(out, "\\u%04x", *p);
        else
            sqlite3_str_appendchar(out, *p == '\'' || *p == '\\' ? 2 : 1, (char)*p);
    }
    sqlite3_str_appendall(out, "')");
    (void)dialect_return_text(context, out);
}
