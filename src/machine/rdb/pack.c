/* pack.c: the formats in which Redis stores a small collection as one string: ziplist, listpack, intset and zipmap. The
 * size and entry count that such a string declares are verified. See internal.h. */
#include "rdb/internal.h"

#include "base/assert.h"
#include "base/util.h"

#define PACK_END           0xffu
#define ZIPLIST_HEAD_BYTES 10u /* u32 size, u32 place of the last entry, u16 entries */
#define INTSET_HEAD        8u  /* u32 bytes of a number, u32 entries */
#define NOT_TOLD           0xffffu
#define ZIPMAP_NOT_TOLD    254u
#define LONG_FOLLOWS       254u /* four bytes, in place of a length or size of one byte */

/* A signed number of 1 to 8 bytes. */
static int64_t take_number(struct hf_reader *in, uint32_t width)
{
    const uint8_t *p = hf_reader_take(in, width);
    uint64_t v = 0;

    HF_ASSERT(width > 0 && width <= 8);
    for (uint32_t i = 0; p && i < width; i++)
        v |= (uint64_t)p[i] << 8 * i;
    return (int64_t)(v << (64 - 8 * width)) >> (64 - 8 * width);
}

/* What an entry holds: a text, or a number when ptr is NULL. */
struct entry {
    struct hf_slice text;
    int64_t number;
};

/* ---- opening ----------------------------------------------------------------------------------------------- */

bool hf_rdb_pack_open(struct hf_rdb_pack *p, enum hf_rdb_form form, struct hf_slice bytes, bool is_legacy)
{
    struct hf_reader in = hf_reader(bytes);
    uint64_t size = bytes.len;

    *p = (struct hf_rdb_pack){.form = form, .is_legacy = is_legacy};
    switch (form) {
    case FORM_ZIPLIST:
        size = hf_read_u32(&in);
        (void)hf_read_u32(&in);
        p->stated = hf_read_u16(&in);
        break;
    case FORM_LISTPACK:
        size = hf_read_u32(&in);
        p->stated = hf_read_u16(&in);
        break;
    case FORM_INTSET:
        p->width = hf_read_u32(&in);
        p->stated = hf_read_u32(&in);
        p->in = in;
        return !in.failed && (p->width == 2 || p->width == 4 || p->width == 8) &&
               hf_reader_left(&in) == p->stated * p->width;
    case FORM_ZIPMAP:
        p->stated = hf_read_u8(&in);
        p->stated = p->stated >= ZIPMAP_NOT_TOLD ? UINT64_MAX : 2 * p->stated;
        break;
    }
    if (form != FORM_ZIPMAP && p->stated == NOT_TOLD)
        p->stated = UINT64_MAX;
    if (in.failed || size != bytes.len || in.p == in.end || in.end[-1] != PACK_END)
        return false;
    in.end--;
    p->in = in;
    return true;
}

/* ---- ziplist ----------------------------------------------------------------------------------------------- */

static void take_ziplist_value(struct hf_reader *in, struct entry *out)
{
    uint8_t first = hf_read_u8(in);
    const uint8_t *p;

    switch (first >> 6) {
    case 0:
        out->text = hf_read_bytes(in, first);
        return;
    case 1:
        out->text = hf_read_bytes(in, (size_t)(first & 63) << 8 | hf_read_u8(in));
        return;
    case 2:
        p = hf_reader_take(in, 4);
        out->text = hf_read_bytes(in, p ? (size_t)p[0] << 24 | (size_t)p[1] << 16 | (size_t)p[2] << 8 | p[3] : 0);
        in->failed = in->failed || first != 0x80;
        return;
    default:
        break;
    }
    if (first == 0xc0)
        out->number = take_number(in, 2);
    else if (first == 0xd0)
        out->number = take_number(in, 4);
    else if (first == 0xe0)
        out->number = take_number(in, 8);
    else if (first == 0xf0)
        out->number = take_number(in, 3);
    else if (first == 0xfe)
        out->number = take_number(in, 1);
    else if (first > 0xf0 && first < 0xfe)
        out->number = (first & 15) - 1;
    else
        in->failed = true;
}

/* Each entry begins with the size of the one before it. */
static void take_ziplist(struct hf_rdb_pack *p, struct entry *out)
{
    const uint8_t *start = p->in.p;
    uint32_t before = hf_read_u8(&p->in);

    if (before == LONG_FOLLOWS)
        before = hf_read_u32(&p->in);
    take_ziplist_value(&p->in, out);
    p->in.failed = p->in.failed || before != p->width;
    p->width = (uint32_t)(p->in.p - start);
}

/* ---- listpack ---------------------------------------------------------------------------------------------- */

static void take_listpack_value(struct hf_reader *in, struct entry *out)
{
    uint8_t first = hf_read_u8(in);

    if (first < 0x80) {
        out->number = first;
    } else if (first < 0xc0) {
        out->text = hf_read_bytes(in, first & 63);
    } else if (first < 0xe0) {
        out->number = (int64_t)(first & 31) << 8 | hf_read_u8(in);
        out->number -= out->number >= 1 << 12 ? 1 << 13 : 0;
    } else if (first < 0xf0) {
        out->text = hf_read_bytes(in, (size_t)(first & 15) << 8 | hf_read_u8(in));
    } else if (first == 0xf0) {
        out->text = hf_read_bytes(in, hf_read_u32(in));
    } else if (first <= 0xf3) {
        out->number = take_number(in, first - 0xf0u + 1);
    } else if (first == 0xf4) {
        out->number = take_number(in, 8);
    } else {
        in->failed = true;
    }
}

/* How many bytes tell the size of an entry behind it. */
static uint32_t size_bytes(uint64_t size)
{
    return size <= 127 ? 1 : size < 16383 ? 2 : size < 2097151 ? 3 : size < 268435455 ? 4 : 5;
}

/* Each entry ends with its size, seven bits a byte, which is read backwards: all bytes but the first have the eighth
 * bit.
 */
static void take_listpack(struct hf_rdb_pack *p, struct entry *out)
{
    const uint8_t *start = p->in.p, *end;
    uint64_t size;
    uint32_t n;

    take_listpack_value(&p->in, out);
    size = (uint64_t)(p->in.p - start);
    n = size_bytes(size);
    /* For 16,383 and the other sizes that fill their bytes exactly, newer releases omit the leading zero byte. */
    if (!p->is_legacy && size >> 7 * (n - 1) == 0 && hf_reader_left(&p->in) != 0 && *p->in.p != 0)
        n--;
    end = hf_reader_take(&p->in, n);
    for (uint32_t i = 0; end && i < n; i++)
        if (end[i] != ((size >> 7 * (n - 1 - i) & 127) | (i > 0 ? 128 : 0)))
            p->in.failed = true;
}

/* ---- zipmap ------------------------------------------------------------------------------------------------ */

/* Names and values in turn; a value may have unused bytes behind it. */
static void take_zipmap(struct hf_rdb_pack *p, struct entry *out)
{
    bool is_value = p->n % 2 != 0;
    uint32_t len = hf_read_u8(&p->in), unused;

    if (len == LONG_FOLLOWS)
        len = hf_read_u32(&p->in);
    else if (len == PACK_END)
        p->in.failed = true;
    unused = is_value ? hf_read_u8(&p->in) : 0;
    out->text = hf_read_bytes(&p->in, len);
    (void)hf_read_bytes(&p->in, unused);
}

/* ---- entries ----------------------------------------------------------------------------------------------- */

enum hf_rdb_entry hf_rdb_pack_next(struct hf_rdb_pack *p, char number[HF_RDB_NUMBER_MAX], struct hf_slice *out)
{
    struct entry entry = {0};

    if (hf_reader_left(&p->in) == 0)
        return p->stated == UINT64_MAX || p->stated == p->n ? ENTRY_NONE : ENTRY_DAMAGED;
    switch (p->form) {
    case FORM_ZIPLIST:
        take_ziplist(p, &entry);
        break;
    case FORM_LISTPACK:
        take_listpack(p, &entry);
        break;
    case FORM_INTSET:
        entry.number = take_number(&p->in, p->width);
        break;
    case FORM_ZIPMAP:
        take_zipmap(p, &entry);
        break;
    }
    if (p->in.failed)
        return ENTRY_DAMAGED;
    p->n++;
    *out = entry.text.ptr ? entry.text : hf_slice(number, hf_format_int64(number, entry.number));
    return ENTRY_FOUND;
}

/* ---- writing ----------------------------------------------------------------------------------------------- */

/* The entry that begins at `start` is complete but for its size. */
static void put_size(struct hf_buf *out, size_t start)
{
    uint64_t size = out->len - start;

    for (uint32_t n = size_bytes(size), i = 0; i < n; i++)
        hf_buf_put_u8(out, (uint8_t)((size >> 7 * (n - 1 - i) & 127) | (i > 0 ? 128 : 0)));
}

void hf_rdb_listpack_put_number(struct hf_buf *out, int64_t v)
{
    size_t start = out->len;
    uint32_t width = 8;

    if (v >= 0 && v <= 127) {
        hf_buf_put_u8(out, (uint8_t)v);
    } else if (v >= -4096 && v <= 4095) {
        hf_buf_put_u8(out, (uint8_t)(0xc0 | ((uint64_t)v >> 8 & 31)));
        hf_buf_put_u8(out, (uint8_t)v);
    } else {
        for (uint32_t n = 4; n >= 2; n--)
            if (v >= -(INT64_C(1) << (8 * n - 1)) && v < INT64_C(1) << (8 * n - 1))
                width = n;
        hf_buf_put_u8(out, width == 8 ? 0xf4 : (uint8_t)(0xf0 + width - 1));
        for (uint32_t i = 0; i < width; i++)
            hf_buf_put_u8(out, (uint8_t)((uint64_t)v >> 8 * i));
    }
    put_size(out, start);
}

void hf_rdb_listpack_put(struct hf_buf *out, struct hf_slice word)
{
    size_t start = out->len;
    int64_t v;

    if (hf_parse_int64(word, &v)) {
        hf_rdb_listpack_put_number(out, v);
        return;
    }
    if (word.len < 64) {
        hf_buf_put_u8(out, (uint8_t)(0x80 | word.len));
    } else if (word.len < 4096) {
        hf_buf_put_u8(out, (uint8_t)(0xe0 | word.len >> 8));
        hf_buf_put_u8(out, (uint8_t)word.len);
    } else {
        hf_buf_put_u8(out, 0xf0);
        hf_buf_put_u32(out, (uint32_t)word.len);
    }
    hf_buf_put(out, word.ptr, word.len);
    put_size(out, start);
}

void hf_rdb_listpack_put_head(struct hf_buf *out, uint64_t bytes, uint64_t entries)
{
    hf_buf_put_u32(out, (uint32_t)(HF_RDB_LISTPACK_HEAD + bytes + 1));
    hf_buf_put_u16(out, entries < NOT_TOLD ? (uint16_t)entries : NOT_TOLD);
}

void hf_rdb_listpack_put_end(struct hf_buf *out)
{
    hf_buf_put_u8(out, PACK_END);
}
