/* id.c: converts stream entry ids between numbers, bytes and text. */
#include "stream/stream.h"

#include <stdckdint.h>

#include "base/util.h"

int stream_id_cmp(struct stream_id a, struct stream_id b)
{
    if (a.ms != b.ms)
        return a.ms < b.ms ? -1 : 1;
    return a.seq < b.seq ? -1 : a.seq > b.seq;
}

bool stream_id_next(struct stream_id *id)
{
    if (++id->seq != 0)
        return true;
    return ++id->ms != 0;
}

bool stream_id_previous(struct stream_id *id)
{
    if (id->seq-- != 0)
        return true;
    return id->ms-- != 0;
}

/* ---- bytes --------------------------------------------------------------------------------------- */

void stream_put_id(struct hf_buf *to, struct stream_id id)
{
    hf_buf_put_u64(to, __builtin_bswap64(id.ms));
    hf_buf_put_u64(to, __builtin_bswap64(id.seq));
}

struct stream_id stream_load_id(const uint8_t *p)
{
    return (struct stream_id){__builtin_bswap64(hf_load_u64(p)), __builtin_bswap64(hf_load_u64(p + 8))};
}

/* ---- text ---------------------------------------------------------------------------------------- */

static size_t put_number(char *out, uint64_t v)
{
    char digits[20];
    size_t n = 0;

    do {
        digits[n++] = (char)('0' + v % 10);
        v /= 10;
    } while (v != 0);
    for (size_t i = 0; i < n; i++)
        out[i] = digits[n - 1 - i];
    return n;
}

size_t stream_id_text(char text[STREAM_ID_TEXT_MAX], struct stream_id id)
{
    size_t n = put_number(text, id.ms);

    text[n++] = '-';
    n += put_number(text + n, id.seq);
    text[n] = 0;
    return n;
}

void stream_reply_id(struct hf_reply *out, struct stream_id id)
{
    char text[STREAM_ID_TEXT_MAX];

    hf_reply_bulk(out, hf_slice(text, stream_id_text(text, id)));
}

/* Digits alone, as strict as Redis: no sign, no leading zeros. */
static bool parse_number(struct hf_slice text, uint64_t *out)
{
    uint64_t v = 0;

    if (text.len == 0 || text.len > 20 || (text.len > 1 && text.ptr[0] == '0'))
        return false;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t digit = text.ptr[i] - '0';

        if (digit > 9 || ckd_mul(&v, v, 10) || ckd_add(&v, v, digit))
            return false;
    }
    *out = v;
    return true;
}

bool stream_parse_id(struct hf_slice text, uint64_t seq, struct stream_id *out)
{
    const uint8_t *dash = text.len != 0 ? memchr(text.ptr, '-', text.len) : NULL;
    size_t n = dash ? (size_t)(dash - text.ptr) : text.len;

    out->seq = seq;
    return parse_number(hf_slice(text.ptr, n), &out->ms) &&
           (!dash || parse_number(hf_slice(dash + 1, text.len - n - 1), &out->seq));
}

bool stream_parse_end(struct hf_slice text, bool is_first, struct stream_id *out, const char **error)
{
    bool is_without = text.len > 1 && text.ptr[0] == '(';

    *error = STREAM_ERR_ID;
    if (text.len == 1 && text.ptr[0] == '-') {
        *out = (struct stream_id){0, 0};
        return true;
    }
    if (text.len == 1 && text.ptr[0] == '+') {
        *out = STREAM_ID_LAST;
        return true;
    }
    if (is_without)
        text = hf_slice(text.ptr + 1, text.len - 1);
    if (!stream_parse_id(text, is_first ? 0 : UINT64_MAX, out))
        return false;
    if (!is_without || (is_first ? stream_id_next(out) : stream_id_previous(out)))
        return true;
    *error = is_first ? "ERR invalid start ID for the interval" : "ERR invalid end ID for the interval";
    return false;
}
