/* text.c: Redis' encodings of lengths, strings and scores. See internal.h.
 *
 * The LZF decoder does not use liblzf: its verdict on damaged input is a replicated result of RESTORE, and it must also
 * validate a string without allocating the output. */
#include "rdb/internal.h"

#include "base/util.h"

#include <math.h>
#include <stdlib.h>

/* The first two bits of a length, and the forms of a string that the others name when both are set. */
#define LENGTH_6       0u
#define LENGTH_14      1u
#define LENGTH_LONG    2u
#define LENGTH_32      0x80u
#define LENGTH_64      0x81u
#define STRING_INT8    0xc0u
#define STRING_INT16   0xc1u
#define STRING_INT32   0xc2u
#define STRING_PACKED  0xc3u
#define PACKED_GROWTH  88u /* three bytes of LZF stand for 264 at most */
#define SCORE_TEXT_MAX 255u

/* ---- lengths ----------------------------------------------------------------------------------------------- */

static uint64_t take_big_endian(struct hf_reader *in, size_t n)
{
    const uint8_t *p = hf_reader_take(in, n);
    uint64_t v = 0;

    for (size_t i = 0; p && i < n; i++)
        v = v << 8 | p[i];
    return v;
}

static uint64_t rest_of_length(struct hf_reader *in, uint8_t first)
{
    switch (first >> 6) {
    case LENGTH_6:
        return first;
    case LENGTH_14:
        return (uint64_t)(first & 63) << 8 | hf_read_u8(in);
    default:
        break;
    }
    if (first == LENGTH_32)
        return take_big_endian(in, 4);
    if (first == LENGTH_64)
        return take_big_endian(in, 8);
    in->failed = true;
    return 0;
}

uint64_t hf_rdb_take_length(struct hf_reader *in)
{
    return rest_of_length(in, hf_read_u8(in));
}

void hf_rdb_put_length(struct hf_buf *out, uint64_t n)
{
    int bytes = n <= UINT32_MAX ? 4 : 8;

    if (n < 64) {
        hf_buf_put_u8(out, (uint8_t)n);
        return;
    }
    if (n < 1 << 14) {
        hf_buf_put_u8(out, (uint8_t)(LENGTH_14 << 6 | n >> 8));
        hf_buf_put_u8(out, (uint8_t)n);
        return;
    }
    hf_buf_put_u8(out, bytes == 4 ? LENGTH_32 : LENGTH_64);
    while (bytes-- > 0)
        hf_buf_put_u8(out, (uint8_t)(n >> 8 * bytes));
}

/* ---- strings ----------------------------------------------------------------------------------------------- */

struct hf_rdb_text hf_rdb_take_text(struct hf_reader *in)
{
    struct hf_rdb_text text = {.form = TEXT_NUMBER};
    uint8_t first = hf_read_u8(in);
    uint64_t n;

    switch (first) {
    case STRING_INT8:
        text.number = (int64_t)(hf_read_u8(in) ^ 0x80u) - 0x80; /* its sign */
        return text;
    case STRING_INT16:
        text.number = (int16_t)hf_read_u16(in);
        return text;
    case STRING_INT32:
        text.number = (int32_t)hf_read_u32(in);
        return text;
    case STRING_PACKED:
        text.form = TEXT_PACKED;
        n = hf_rdb_take_length(in);
        text.len = hf_rdb_take_length(in);
        text.bytes = hf_read_bytes(in, n);
        in->failed = in->failed || text.len == 0 || text.len / PACKED_GROWTH > n;
        return text;
    default:
        text.form = TEXT_PLAIN;
        text.len = rest_of_length(in, first);
        text.bytes = hf_read_bytes(in, text.len);
        return text;
    }
}

/* LZF: a byte below 32 is followed by that many bytes and one more; any other one says how long a piece is, from three
 * bytes on, and with what follows how far before the end it stands. out NULL: only checks, in a time that the packed
 * bytes bound. */
static bool unpack(struct hf_slice packed, uint8_t *out, size_t len)
{
    struct hf_reader in = hf_reader(packed);
    size_t at = 0;

    while (hf_reader_left(&in) > 0) {
        uint8_t first = hf_read_u8(&in);
        size_t n = first >> 5, back;

        if (n == 0) {
            struct hf_slice plain = hf_read_bytes(&in, first + 1u);

            if (in.failed || plain.len > len - at)
                return false;
            if (out)
                memcpy(out + at, plain.ptr, plain.len);
            at += plain.len;
            continue;
        }
        if (n == 7)
            n += hf_read_u8(&in);
        n += 2;
        back = ((size_t)(first & 31) << 8 | hf_read_u8(&in)) + 1;
        if (in.failed || back > at || n > len - at)
            return false;
        for (size_t i = at; out && i < at + n; i++) /* the piece may reach into what it makes */
            out[i] = out[i - back];
        at += n;
    }
    return at == len;
}

bool hf_rdb_check_text(const struct hf_rdb_text *text, size_t *len)
{
    char number[HF_RDB_NUMBER_MAX];

    *len = text->form == TEXT_NUMBER ? hf_format_int64(number, text->number) : text->len;
    return text->form != TEXT_PACKED || unpack(text->bytes, NULL, text->len);
}

bool hf_rdb_open_text(const struct hf_rdb_text *text, struct hf_buf *room, struct hf_slice *out)
{
    *out = text->bytes;
    if (text->form == TEXT_PLAIN)
        return true;
    room->len = 0;
    if (text->form == TEXT_NUMBER)
        room->len = hf_format_int64((char *)hf_buf_reserve(room, HF_RDB_NUMBER_MAX), text->number);
    else if (unpack(text->bytes, hf_buf_reserve(room, text->len), text->len))
        room->len = text->len;
    else
        return false;
    *out = hf_buf_slice(room);
    return true;
}

/* Small numbers as such, as Redis does it. */
void hf_rdb_put_text(struct hf_buf *out, struct hf_slice text)
{
    int64_t v;

    if (text.len > 11 || !hf_parse_int64(text, &v) || v < INT32_MIN || v > INT32_MAX) {
        hf_rdb_put_length(out, text.len);
        hf_buf_put(out, text.ptr, text.len);
    } else if (v >= INT8_MIN && v <= INT8_MAX) {
        hf_buf_put_u8(out, STRING_INT8);
        hf_buf_put_u8(out, (uint8_t)v);
    } else if (v >= INT16_MIN && v <= INT16_MAX) {
        hf_buf_put_u8(out, STRING_INT16);
        hf_buf_put_u16(out, (uint16_t)v);
    } else {
        hf_buf_put_u8(out, STRING_INT32);
        hf_buf_put_u32(out, (uint32_t)v);
    }
}

/* ---- scores ------------------------------------------------------------------------------------------------ */

bool hf_rdb_parse_score(struct hf_slice text, double *score)
{
    char copy[SCORE_TEXT_MAX + 1], *end;

    if (text.len == 0 || text.len > SCORE_TEXT_MAX)
        return false;
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = 0;
    *score = strtod(copy, &end);
    return end == copy + text.len && !isnan(*score);
}
