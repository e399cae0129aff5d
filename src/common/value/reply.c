/* reply.c: builds and validates flat replies; the format is in reply.h. Command handlers write them, the proxy carries
 * them between nodes unchanged, and the front end encodes them for its protocol. */
#include "value/reply.h"

#include "base/assert.h"
#include "base/mem.h"
#include "value/claim.h"

#include <stdarg.h>
#include <stdio.h>

#define DEPTH_MAX         32
#define DOUBLED_BYTES_MAX (4u << 20) /* a larger buffer with a claim grows by a quarter */

bool hf_reply_expect(struct hf_reply *r, size_t bytes)
{
    if (r->claim != NULL && !hf_claim_take(r->claim, bytes))
        return false;
    r->claimed_bytes += r->claim != NULL ? bytes : 0;
    return true;
}

/* Reserves the memory for n more bytes, and then allocates it. If the pool is short, it takes little more than that.
 * With is_needed, a refusal ends the reply. */
static bool grow(struct hf_reply *r, size_t n, bool is_needed)
{
    size_t len = r->buf.len + n, least = len + len / 64, cap = r->buf.cap;

    if (r->claim == NULL || len <= HF_CLAIM_FREE_BYTES) {
        hf_buf_grow(&r->buf, n);
        return true;
    }
    cap += cap < DOUBLED_BYTES_MAX ? cap : cap / 4;
    cap = cap > least ? cap : least;
    if (cap > r->claimed_bytes && hf_claim_try(r->claim, cap - r->claimed_bytes)) {
        r->claimed_bytes = cap;
    } else if (cap > r->claimed_bytes) {
        cap = least;
        if (!is_needed || (len > r->claim->start + HF_CLAIM_FREE_BYTES && cap > r->claimed_bytes &&
                           !hf_reply_expect(r, cap - r->claimed_bytes)))
            return false;
    }
    r->buf.data = hf_realloc(r->buf.data, cap);
    r->buf.cap = cap;
    return true;
}

/* A short reply needs no claim, and grows when the bytes are appended. */
static inline bool has_room(struct hf_reply *r, size_t n)
{
    return __builtin_expect(n <= r->buf.cap - r->buf.len || r->buf.len + n <= HF_CLAIM_FREE_BYTES, 1) ||
           grow(r, n, true);
}

void hf_reply_prepare(struct hf_reply *r, size_t n)
{
    if (!r->discard && n > r->buf.cap - r->buf.len)
        (void)grow(r, n, false);
}

static void put_tag(struct hf_reply *r, enum hf_reply_tag tag)
{
    hf_buf_put_u8(&r->buf, (uint8_t)tag);
}

static inline uint8_t *put_head(struct hf_reply *r, enum hf_reply_tag tag, size_t n)
{
    uint8_t *out;

    HF_ASSERT(n <= UINT32_MAX);
    out = hf_buf_append(&r->buf, 5 + n);
    out[0] = (uint8_t)tag;
    hf_store_u32(out + 1, (uint32_t)n);
    return out + 5;
}

static void put_text(struct hf_reply *r, enum hf_reply_tag tag, const void *ptr, size_t n)
{
    uint8_t *out;

    if (r->discard)
        return;
    /* Errors stay complete, because they are examined even in a refused reply. */
    if (!has_room(r, 5 + n) && (tag == HF_REPLY_BULK || tag == HF_REPLY_VERBATIM))
        n = 0;
    out = put_head(r, tag, n);
    if (n != 0)
        memcpy(out, ptr, n);
}

uint8_t *hf_reply_bulk_space(struct hf_reply *r, size_t n)
{
    if (!r->discard && has_room(r, 5 + n))
        return put_head(r, HF_REPLY_BULK, n);
    hf_reply_null(r);
    return NULL;
}

/* Status and error are one line on the wire: what would end the line early becomes a space. */
static void put_line(struct hf_reply *r, enum hf_reply_tag tag, const char *text, size_t n)
{
    uint8_t *line;

    if (r->discard)
        return;
    put_text(r, tag, text, n);
    line = r->buf.data + r->buf.len - n;
    for (size_t i = 0; i < n; i++) {
        if (line[i] == '\r' || line[i] == '\n')
            line[i] = ' ';
    }
}

static void put_count(struct hf_reply *r, enum hf_reply_tag tag, uint32_t n)
{
    if (r->discard)
        return;
    put_tag(r, tag);
    hf_buf_put_u32(&r->buf, n);
}

void hf_reply_status(struct hf_reply *r, const char *text)
{
    put_line(r, HF_REPLY_STATUS, text, strlen(text));
}

void hf_reply_ok(struct hf_reply *r)
{
    put_text(r, HF_REPLY_STATUS, "OK", 2);
}

void hf_reply_error(struct hf_reply *r, const char *text)
{
    put_line(r, HF_REPLY_ERROR, text, strlen(text));
}

void hf_reply_errorf(struct hf_reply *r, const char *fmt, ...)
{
    char small[512];
    va_list ap;
    int n;

    if (r->discard)
        return;
    va_start(ap, fmt);
    n = vsnprintf(small, sizeof small, fmt, ap);
    va_end(ap);
    HF_ASSERT(n >= 0);
    if ((size_t)n < sizeof small) {
        put_line(r, HF_REPLY_ERROR, small, (size_t)n);
        return;
    }

    char *large = hf_malloc((size_t)n + 1);
    va_start(ap, fmt);
    vsnprintf(large, (size_t)n + 1, fmt, ap);
    va_end(ap);
    put_line(r, HF_REPLY_ERROR, large, (size_t)n);
    hf_free(large);
}

void hf_reply_int(struct hf_reply *r, int64_t v)
{
    if (r->discard)
        return;
    put_tag(r, HF_REPLY_INT);
    hf_buf_put_u64(&r->buf, (uint64_t)v);
}

void hf_reply_bulk(struct hf_reply *r, struct hf_slice s)
{
    put_text(r, HF_REPLY_BULK, s.ptr, s.len);
}

void hf_reply_bulk_str(struct hf_reply *r, const char *s)
{
    put_text(r, HF_REPLY_BULK, s, strlen(s));
}

void hf_reply_null(struct hf_reply *r)
{
    if (!r->discard)
        put_tag(r, HF_REPLY_NULL);
}

void hf_reply_null_array(struct hf_reply *r)
{
    if (!r->discard)
        put_tag(r, HF_REPLY_NULL_ARRAY);
}

void hf_reply_array(struct hf_reply *r, uint32_t n)
{
    put_count(r, HF_REPLY_ARRAY, n);
}

void hf_reply_map(struct hf_reply *r, uint32_t n_pairs)
{
    put_count(r, HF_REPLY_MAP, n_pairs);
}

void hf_reply_row(struct hf_reply *r)
{
    if (!r->discard)
        put_tag(r, HF_REPLY_ROW);
}

void hf_reply_set(struct hf_reply *r, uint32_t n)
{
    put_count(r, HF_REPLY_SET, n);
}

void hf_reply_push(struct hf_reply *r, uint32_t n)
{
    put_count(r, HF_REPLY_PUSH, n);
}

void hf_reply_double_text(struct hf_reply *r, struct hf_slice text)
{
    put_line(r, HF_REPLY_DOUBLE, (const char *)text.ptr, text.len);
}

void hf_reply_bool(struct hf_reply *r, bool v)
{
    if (r->discard)
        return;
    put_tag(r, HF_REPLY_BOOL);
    hf_buf_put_u8(&r->buf, v ? 1 : 0);
}

void hf_reply_verbatim(struct hf_reply *r, struct hf_slice text)
{
    put_text(r, HF_REPLY_VERBATIM, text.ptr, text.len);
}

size_t hf_reply_begin(struct hf_reply *r, enum hf_reply_tag tag)
{
    HF_ASSERT(tag == HF_REPLY_ARRAY || tag == HF_REPLY_MAP || tag == HF_REPLY_SET || tag == HF_REPLY_PUSH ||
              tag == HF_REPLY_ATTRIBUTE || tag == HF_REPLY_PAIRS || tag == HF_REPLY_TABLE);
    if (r->discard)
        return 0;
    put_count(r, tag, 0);
    return r->buf.len - 4;
}

void hf_reply_end(struct hf_reply *r, size_t mark, uint32_t n)
{
    if (r->discard)
        return;
    HF_ASSERT(mark >= 1 && mark + 4 <= r->buf.len);
    hf_store_u32(r->buf.data + mark, n);
}

void hf_reply_move(struct hf_reply *r, struct hf_reply *from)
{
    size_t len = from->buf.len;
    bool is_taken_over = len > HF_BUF_LARGE_BYTES && len > r->buf.len;

    if (is_taken_over && r->claim != NULL && from->claim == r->claim) {
        r->claimed_bytes += from->claimed_bytes;
        from->claimed_bytes = 0;
        hf_buf_move(&r->buf, &from->buf);
    } else if (!r->discard && (is_taken_over ? hf_reply_expect(r, from->buf.cap) : has_room(r, len))) {
        hf_buf_move(&r->buf, &from->buf);
    } else {
        hf_reply_null(r);
    }
    hf_reply_free(from);
}

void hf_reply_free(struct hf_reply *r)
{
    if (r->claimed_bytes != 0) {
        if (r->claim != NULL)
            hf_claim_give_back(r->claim, r->claimed_bytes);
        r->claimed_bytes = 0;
    }
    hf_buf_free(&r->buf);
}

void hf_reply_skip(struct hf_reader *in, uint64_t n)
{
    while (n != 0 && !in->failed) {
        n--;
        switch ((enum hf_reply_tag)hf_read_u8(in)) {
        case HF_REPLY_STATUS:
        case HF_REPLY_ERROR:
        case HF_REPLY_BULK:
        case HF_REPLY_DOUBLE:
        case HF_REPLY_VERBATIM:
        case HF_REPLY_BIGNUM:
            hf_read_slice(in);
            break;
        case HF_REPLY_INT:
            hf_read_u64(in);
            break;
        case HF_REPLY_BOOL:
            hf_read_u8(in);
            break;
        case HF_REPLY_NULL:
        case HF_REPLY_NULL_ARRAY:
            break;
        case HF_REPLY_ARRAY:
        case HF_REPLY_SET:
        case HF_REPLY_PUSH:
        case HF_REPLY_TABLE:
            n += hf_read_u32(in);
            break;
        case HF_REPLY_ROW:
            n += 2;
            break;
        case HF_REPLY_MAP:
        case HF_REPLY_PAIRS:
            n += 2 * (uint64_t)hf_read_u32(in);
            break;
        case HF_REPLY_ATTRIBUTE: /* its own values, and the value it stands before */
            n += 2 * (uint64_t)hf_read_u32(in) + 1;
            break;
        }
    }
}

static bool is_one_line(struct hf_slice s)
{
    return s.len == 0 || (memchr(s.ptr, '\r', s.len) == NULL && memchr(s.ptr, '\n', s.len) == NULL);
}

bool hf_reply_is_valid(struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);
    uint64_t left[DEPTH_MAX + 1] = {1}; /* values still to come at each depth; 64 bits: a map of 2^32-1 pairs */
    unsigned depth = 0, pairs = 0;      /* the depth of values that stand in pairs, 0 = none do */
    unsigned rows = 0;                  /* the same of the rows of a table */

    for (;;) {
        uint64_t children = 0;
        uint8_t tag;
        bool has_children = false, is_prefix = false;

        while (left[depth] == 0) {
            if (depth == 0)
                return hf_reader_done(&in);
            if (depth == pairs)
                pairs = 0;
            if (depth-- == rows)
                rows = 0;
        }
        tag = hf_read_u8(&in);
        if (tag < HF_REPLY_STATUS || tag > HF_REPLY_ROW || (tag == HF_REPLY_ROW) != (rows != 0 && depth == rows))
            return false;
        switch ((enum hf_reply_tag)tag) {
        case HF_REPLY_STATUS:
        case HF_REPLY_ERROR:
        case HF_REPLY_DOUBLE:
        case HF_REPLY_BIGNUM:
            if (!is_one_line(hf_read_slice(&in)))
                return false;
            break;
        case HF_REPLY_BULK:
        case HF_REPLY_VERBATIM:
            hf_read_slice(&in);
            break;
        case HF_REPLY_INT:
            hf_read_u64(&in);
            break;
        case HF_REPLY_BOOL:
            if (hf_read_u8(&in) > 1)
                return false;
            break;
        case HF_REPLY_NULL:
        case HF_REPLY_NULL_ARRAY:
            break;
        case HF_REPLY_ARRAY:
        case HF_REPLY_SET:
        case HF_REPLY_PUSH:
            children = hf_read_u32(&in);
            has_children = true;
            break;
        case HF_REPLY_MAP:
            children = 2 * (uint64_t)hf_read_u32(&in);
            has_children = true;
            break;
        case HF_REPLY_ATTRIBUTE: /* stands before the value that it is about: does not count as one itself */
            children = 2 * (uint64_t)hf_read_u32(&in);
            has_children = true;
            is_prefix = true;
            break;
        case HF_REPLY_PAIRS:
            children = 2 * (uint64_t)hf_read_u32(&in);
            has_children = true;
            break;
        case HF_REPLY_TABLE:
            children = hf_read_u32(&in);
            has_children = true;
            break;
        case HF_REPLY_ROW:
            children = 2;
            has_children = true;
            break;
        }
        if (in.failed)
            return false;
        if (!is_prefix)
            left[depth]--;
        if (has_children) {
            if (depth == DEPTH_MAX || pairs != 0 || (tag == HF_REPLY_TABLE && rows != 0))
                return false;
            left[++depth] = children;
            if (tag == HF_REPLY_PAIRS)
                pairs = depth;
            if (tag == HF_REPLY_TABLE)
                rows = depth;
        }
    }
}
