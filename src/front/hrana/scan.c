/* scan.c: see scan.h. */
#include "hrana/scan.h"

#include "base/util.h"

#include <ctype.h>
#include <stdlib.h>

/* ---- validation -------------------------------------------------------------------------------------- */

static int peek(const struct hf_reader *r)
{
    return r->p < r->end ? *r->p : 0;
}

static bool take(struct hf_reader *r, int c)
{
    if (peek(r) != c)
        return false;
    r->p++;
    return true;
}

static void skip_space(struct hf_reader *r)
{
    while (r->p < r->end && (*r->p == ' ' || *r->p == '\n' || *r->p == '\r' || *r->p == '\t'))
        r->p++;
}

static bool take_token(struct hf_reader *r, int c)
{
    skip_space(r);
    return take(r, c);
}

static bool take_word(struct hf_reader *r, const char *word)
{
    while (*word != 0 && take(r, *word))
        word++;
    return *word == 0;
}

static bool take_digits(struct hf_reader *r)
{
    const uint8_t *start = r->p;

    while (isdigit(peek(r)))
        r->p++;
    return r->p != start;
}

static bool check_number(struct hf_reader *r)
{
    (void)take(r, '-');
    if ((!take(r, '0') && !take_digits(r)) || (take(r, '.') && !take_digits(r)))
        return false;
    if (!take(r, 'e') && !take(r, 'E'))
        return true;
    (void)(take(r, '+') || take(r, '-'));
    return take_digits(r);
}

static const char escapes[] = "\"\\/bfnrt", escaped[] = "\"\\/\b\f\n\r\t";

static bool check_escape(struct hf_reader *r)
{
    if (!take(r, 'u'))
        return memchr(escapes, hf_read_u8(r), sizeof escapes - 1) != NULL;
    for (int i = 0; i < 4; i++)
        if (!isxdigit(hf_read_u8(r)))
            return false;
    return true;
}

static bool check_string(struct hf_reader *r)
{
    if (!take_token(r, '"'))
        return false;
    do {
        const uint8_t *p = r->p;

        while (p < r->end && *p >= ' ' && *p != '"' && *p != '\\')
            p++;
        r->p = p;
        if (take(r, '"'))
            return true;
    } while (take(r, '\\') && check_escape(r));
    return false;
}

static bool check_value(struct hf_reader *r, unsigned depth)
{
    int first, last;

    skip_space(r);
    first = peek(r);
    if (first == '"')
        return check_string(r);
    if (first == 't' || first == 'f' || first == 'n')
        return take_word(r, first == 't' ? "true" : first == 'f' ? "false" : "null");
    if (first != '{' && first != '[')
        return check_number(r);
    if (depth == HF_SCAN_DEPTH_MAX)
        return false;
    r->p++;
    last = first == '{' ? '}' : ']';
    if (take_token(r, last))
        return true;
    do {
        if ((first == '{' && !(check_string(r) && take_token(r, ':'))) || !check_value(r, depth + 1))
            return false;
    } while (take_token(r, ','));
    return take(r, last);
}

bool hf_scan_open(struct hf_slice text, struct hf_slice *value, size_t *offset)
{
    struct hf_reader r = hf_reader(text.len != 0 ? text : hf_slice("", 0));
    const uint8_t *start;
    bool is_valid;

    if (hf_has_prefix_str(text, "\xef\xbb\xbf"))
        r.p += 3;
    skip_space(&r);
    start = r.p;
    is_valid = check_value(&r, 0);
    *value = hf_slice(start, (size_t)(r.p - start));
    skip_space(&r);
    *offset = text.len - hf_reader_left(&r);
    return is_valid && hf_reader_done(&r);
}

/* ---- valid text -------------------------------------------------------------------------------------- */

/* Returns the closing quote of the string whose opening quote is at p. */
static const uint8_t *find_string_end(const uint8_t *p, const uint8_t *end)
{
    size_t backslashes;

    do {
        p = memchr(p + 1, '"', (size_t)(end - p - 1));
        for (backslashes = 0; *(p - 1 - backslashes) == '\\';)
            backslashes++;
    } while (backslashes % 2 != 0);
    return p;
}

/* `items` is the text between two brackets. The names and values of an object are its items, alternately. */
bool hf_scan_next(struct hf_reader *items, struct hf_slice *item)
{
    const uint8_t *start, *p;
    unsigned depth = 0;

    skip_space(items);
    if (items->p == items->end)
        return false;
    start = items->p;
    for (p = start; p < items->end && (depth != 0 || (*p > ' ' && *p != ',' && *p != ':')); p++) {
        if (*p == '"')
            p = find_string_end(p, items->end);
        else if (*p == '{' || *p == '[')
            depth++;
        else if (*p == '}' || *p == ']')
            depth--;
    }
    *item = hf_slice(start, (size_t)(p - start));
    items->p = p;
    (void)(take_token(items, ',') || take(items, ':'));
    return true;
}

static bool enter(struct hf_slice value, int bracket, struct hf_reader *inside)
{
    bool is_it = value.len != 0 && value.ptr[0] == bracket;

    *inside = hf_reader(is_it ? hf_slice(value.ptr + 1, value.len - 2) : hf_slice("", 0));
    return is_it;
}

bool hf_scan_array(struct hf_slice array, struct hf_reader *items)
{
    return enter(array, '[', items) || array.len == 0;
}

bool hf_scan_object(struct hf_slice object, struct hf_reader *items)
{
    return enter(object, '{', items) || object.len == 0;
}

bool hf_scan_is(struct hf_slice value, const char *word)
{
    return value.len >= 2 && value.ptr[0] == '"' && value.ptr[1] == (uint8_t)word[0] &&
           hf_slice_eq(hf_slice(value.ptr + 1, value.len - 2), hf_slice_str(word));
}

bool hf_scan_members(struct hf_slice object, const char *const *names, struct hf_slice *values, size_t n)
{
    struct hf_slice name, value;
    struct hf_reader items;
    bool is_object = enter(object, '{', &items);

    memset(values, 0, n * sizeof *values);
    while (hf_scan_next(&items, &name) && hf_scan_next(&items, &value))
        for (size_t i = 0; i < n; i++)
            if (hf_scan_is(name, names[i]))
                values[i] = value.ptr[0] == 'n' ? hf_slice(NULL, 0) : value;
    return is_object;
}

static uint32_t read_code_unit(const uint8_t *digits)
{
    uint64_t unit = 0;

    (void)hf_parse_hex_u64(hf_slice(digits, 4), &unit);
    return (uint32_t)unit;
}

/* The reader is after "\u". */
static void put_unicode(struct hf_buf *out, struct hf_reader *r)
{
    uint32_t c = read_code_unit(hf_reader_take(r, 4));
    unsigned tail;

    if (c >> 10 == 0xd800 >> 10 && hf_reader_left(r) >= 6 && r->p[0] == '\\' && r->p[1] == 'u' &&
        read_code_unit(r->p + 2) >> 10 == 0xdc00 >> 10)
        c = 0x10000 + ((c & 0x3ff) << 10) + (read_code_unit(hf_reader_take(r, 6) + 2) & 0x3ff);
    else if (c >= 0xd800 && c <= 0xdfff)
        c = 0xfffd;
    tail = (unsigned)(c >= 0x80) + (c >= 0x800) + (c >= 0x10000);
    hf_buf_put_u8(out, (uint8_t)(tail == 0 ? c : 0xff80u >> tail | c >> 6 * tail));
    while (tail-- > 0)
        hf_buf_put_u8(out, (uint8_t)(0x80 | (c >> 6 * tail & 0x3f)));
}

bool hf_scan_string(struct hf_slice value, struct hf_buf *scratch, struct hf_slice *out)
{
    struct hf_reader r;
    const uint8_t *backslash;

    if (!enter(value, '"', &r))
        return false;
    scratch->len = 0;
    while ((backslash = memchr(r.p, '\\', hf_reader_left(&r))) != NULL) {
        hf_buf_put(scratch, r.p, (size_t)(backslash - r.p));
        r.p = backslash + 2;
        if (backslash[1] == 'u')
            put_unicode(scratch, &r);
        else
            hf_buf_put_u8(scratch, (uint8_t)escaped[strchr(escapes, backslash[1]) - escapes]);
    }
    *out = hf_slice(r.p, hf_reader_left(&r));
    if (scratch->len != 0) {
        hf_buf_put(scratch, out->ptr, out->len);
        *out = hf_buf_slice(scratch);
    }
    return true;
}

bool hf_scan_double(struct hf_slice value, struct hf_buf *scratch, double *out)
{
    if (value.len == 0 || (value.ptr[0] != '-' && !isdigit(value.ptr[0])))
        return false;
    scratch->len = 0;
    hf_buf_put(scratch, value.ptr, value.len);
    hf_buf_put_u8(scratch, 0);
    *out = strtod((const char *)scratch->data, NULL);
    return true;
}
