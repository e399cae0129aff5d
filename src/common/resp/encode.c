/* encode.c: encodes flat replies as RESP2 or RESP3, and encodes requests.
 *
 * The flat form has the same order as the wire format, so encoding is one forward pass without a stack: the header of a
 * container is written when it is reached, and its values simply follow. Only two cases need a count: an attribute,
 * whose values are skipped for a RESP2 client, and pairs, each of which becomes an array for a RESP3 client. */
#include "resp/resp.h"

#include "base/assert.h"
#include "base/util.h"

/* A sign or type byte, up to 20 digits, CR LF. */
#define HEADER_BYTES_MAX 24

static uint8_t *write_crlf(uint8_t *p)
{
    p[0] = '\r';
    p[1] = '\n';
    return p + 2;
}

static uint8_t *write_header(uint8_t *p, char type, int64_t v)
{
    *p++ = (uint8_t)type;
    if (v >= 0 && v < 10)
        *p++ = (uint8_t)('0' + v); /* most lengths and counters */
    else
        p += hf_format_int64((char *)p, v);
    return write_crlf(p);
}

static void put_header(struct hf_buf *out, char type, int64_t v)
{
    uint8_t *start = hf_buf_reserve(out, HEADER_BYTES_MAX);
    out->len += (size_t)(write_header(start, type, v) - start);
}

static void put_bulk(struct hf_buf *out, struct hf_slice s)
{
    uint8_t *start = hf_buf_reserve(out, HEADER_BYTES_MAX + s.len + 2);
    uint8_t *p = write_header(start, '$', (int64_t)s.len);

    if (s.len != 0)
        memcpy(p, s.ptr, s.len);
    p = write_crlf(p + s.len);
    out->len += (size_t)(p - start);
}

/* At most n bytes of a long bulk, whose header is written. */
static void go_on_with_bulk(struct hf_buf *out, struct hf_reader *in, size_t *left, size_t n)
{
    if (n > *left)
        n = *left;
    hf_buf_put(out, hf_read_bytes(in, n).ptr, n);
    *left -= n;
    if (*left == 0)
        hf_buf_put(out, "\r\n", 2);
}

static void put_line(struct hf_buf *out, char type, struct hf_slice s)
{
    uint8_t *p = hf_buf_reserve(out, 1 + s.len + 2);

    p[0] = (uint8_t)type;
    if (s.len != 0)
        memcpy(p + 1, s.ptr, s.len);
    write_crlf(p + 1 + s.len);
    out->len += s.len + 3;
}

static void put_verbatim(struct hf_buf *out, struct hf_slice s)
{
    put_header(out, '=', (int64_t)s.len + 4);
    hf_buf_put(out, "txt:", 4);
    hf_buf_put(out, s.ptr, s.len);
    hf_buf_put(out, "\r\n", 2);
}

void hf_resp_encode(struct hf_buf *out, struct hf_slice flat, int protocol)
{
    struct hf_resp_place place = {0};

    (void)hf_resp_encode_part(out, flat, protocol, &place, SIZE_MAX);
}

bool hf_resp_encode_part(struct hf_buf *out, struct hf_slice flat, int protocol, struct hf_resp_place *place,
                         size_t bytes_max)
{
    struct hf_reader in = hf_reader(hf_slice(flat.ptr + place->at, flat.len - place->at));
    uint64_t n_paired = place->n_paired;
    bool resp3 = protocol >= 3;
    size_t start = out->len;
    uint32_t n;

    while (hf_reader_left(&in) != 0 && out->len - start < bytes_max) {
        size_t room = bytes_max - (out->len - start);

        if (place->bulk_left != 0) {
            go_on_with_bulk(out, &in, &place->bulk_left, room);
            continue;
        }
        if (n_paired != 0 && n_paired-- % 2 == 0)
            put_header(out, '*', 2);
        switch ((enum hf_reply_tag)hf_read_u8(&in)) {
        case HF_REPLY_BULK:
            n = hf_read_u32(&in);
            if (n > room) {
                put_header(out, '$', n);
                place->bulk_left = n;
            } else {
                put_bulk(out, hf_read_bytes(&in, n));
            }
            break;
        case HF_REPLY_STATUS:
            put_line(out, '+', hf_read_slice(&in));
            break;
        case HF_REPLY_ERROR:
            put_line(out, '-', hf_read_slice(&in));
            break;
        case HF_REPLY_INT:
            put_header(out, ':', (int64_t)hf_read_u64(&in));
            break;
        case HF_REPLY_NULL:
            hf_buf_put(out, resp3 ? "_\r\n" : "$-1\r\n", resp3 ? 3 : 5);
            break;
        case HF_REPLY_NULL_ARRAY:
            hf_buf_put(out, resp3 ? "_\r\n" : "*-1\r\n", resp3 ? 3 : 5);
            break;
        case HF_REPLY_ARRAY:
            put_header(out, '*', hf_read_u32(&in));
            break;
        case HF_REPLY_SET:
            put_header(out, resp3 ? '~' : '*', hf_read_u32(&in));
            break;
        case HF_REPLY_PUSH:
            put_header(out, resp3 ? '>' : '*', hf_read_u32(&in));
            break;
        case HF_REPLY_MAP:
            n = hf_read_u32(&in);
            put_header(out, resp3 ? '%' : '*', resp3 ? (int64_t)n : 2 * (int64_t)n);
            break;
        case HF_REPLY_PAIRS:
            n = hf_read_u32(&in);
            put_header(out, '*', resp3 ? (int64_t)n : 2 * (int64_t)n);
            n_paired = resp3 ? 2 * (uint64_t)n : 0;
            break;
        case HF_REPLY_TABLE:
            put_header(out, resp3 ? '%' : '*', hf_read_u32(&in));
            break;
        case HF_REPLY_ROW:
            if (!resp3)
                put_header(out, '*', 2);
            break;
        case HF_REPLY_DOUBLE:
            if (resp3)
                put_line(out, ',', hf_read_slice(&in));
            else
                put_bulk(out, hf_read_slice(&in));
            break;
        case HF_REPLY_BOOL:
            if (resp3)
                hf_buf_put(out, hf_read_u8(&in) ? "#t\r\n" : "#f\r\n", 4);
            else
                put_header(out, ':', hf_read_u8(&in) ? 1 : 0);
            break;
        case HF_REPLY_VERBATIM:
            if (resp3)
                put_verbatim(out, hf_read_slice(&in));
            else
                put_bulk(out, hf_read_slice(&in));
            break;
        case HF_REPLY_BIGNUM:
            if (resp3)
                put_line(out, '(', hf_read_slice(&in));
            else
                put_bulk(out, hf_read_slice(&in));
            break;
        case HF_REPLY_ATTRIBUTE:
            n = hf_read_u32(&in);
            if (resp3)
                put_header(out, '|', n);
            else
                hf_reply_skip(&in, 2 * (uint64_t)n);
            break;
        }
    }
    HF_ASSERT(!in.failed);
    place->at = flat.len - hf_reader_left(&in);
    place->n_paired = n_paired;
    return place->at == flat.len;
}

void hf_resp_encode_request(struct hf_buf *out, const struct hf_slice *words, uint32_t n)
{
    put_header(out, '*', n);
    for (uint32_t i = 0; i < n; i++)
        put_bulk(out, words[i]);
}
