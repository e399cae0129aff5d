/* buf.c: the functions of slices and buffers that are not inlined. */
#include "base/buf.h"

#include "base/assert.h"
#include "base/mem.h"

#include <stdarg.h>
#include <stdio.h>

#define BUF_CAP_MIN 64
/* A larger buffer grows by a quarter. The kernel moves it without a copy, and its unused part counts in RLIMIT_DATA. */
#define DOUBLED_BYTES_MAX (32u << 20)

int hf_slice_cmp(struct hf_slice a, struct hf_slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    int rc = n ? memcmp(a.ptr, b.ptr, n) : 0;

    hf_loopwork_count(1);
    if (rc != 0)
        return rc < 0 ? -1 : 1;
    if (a.len == b.len)
        return 0;
    return a.len < b.len ? -1 : 1;
}

void hf_buf_free(struct hf_buf *b)
{
    uint8_t *data = b->data;

    *b = (struct hf_buf){0};
    if (data != NULL)
        hf_free(data);
}

void hf_buf_grow(struct hf_buf *b, size_t n)
{
    size_t cap = b->cap > BUF_CAP_MIN ? b->cap : BUF_CAP_MIN;

    HF_ASSERT(b->len <= b->cap);
    HF_ASSERT(n <= SIZE_MAX / 4 - b->len);
    while (cap - b->len < n && cap < DOUBLED_BYTES_MAX)
        cap *= 2;
    if (cap - b->len < n)
        cap = cap + cap / 4 - b->len < n ? b->len + n + b->len / 64 + n / 64 : cap + cap / 4;
    b->data = b->data != NULL ? hf_realloc(b->data, cap) : hf_malloc(cap);
    b->cap = cap;
}

void hf_buf_put_slice(struct hf_buf *b, struct hf_slice s)
{
    uint8_t *p;

    HF_ASSERT(s.len <= UINT32_MAX);
    p = hf_buf_append(b, 4 + s.len);
    hf_store_u32(p, (uint32_t)s.len);
    if (s.len != 0)
        memcpy(p + 4, s.ptr, s.len);
}

void hf_buf_printf(struct hf_buf *b, const char *fmt, ...)
{
    va_list ap;
    int n;

    hf_buf_reserve(b, 1);
    va_start(ap, fmt);
    n = vsnprintf((char *)b->data + b->len, b->cap - b->len, fmt, ap);
    va_end(ap);
    HF_ASSERT(n >= 0);
    if ((size_t)n >= b->cap - b->len) {
        hf_buf_reserve(b, (size_t)n + 1);
        va_start(ap, fmt);
        n = vsnprintf((char *)b->data + b->len, b->cap - b->len, fmt, ap);
        va_end(ap);
    }
    hf_loopwork_count_bytes((size_t)n);
    b->len += (size_t)n;
}

void hf_buf_consume(struct hf_buf *b, size_t n)
{
    HF_ASSERT(n <= b->len);
    if (n == 0)
        return;
    b->len -= n;
    hf_loopwork_count_bytes(b->len);
    if (b->len != 0)
        memmove(b->data, b->data + n, b->len);
}

void hf_buf_take_over(struct hf_buf *to, struct hf_buf *from)
{
    hf_buf_reserve(from, to->len);
    memmove(from->data + to->len, from->data, from->len);
    if (to->len != 0)
        memcpy(from->data, to->data, to->len);
    from->len += to->len;
    hf_buf_free(to);
    *to = *from;
    *from = (struct hf_buf){0};
}

void hf_buf_move(struct hf_buf *to, struct hf_buf *from)
{
    bool is_large = from->len > HF_BUF_LARGE_BYTES;

    if (is_large && to->len < from->len) {
        hf_buf_take_over(to, from);
        return;
    }
    hf_buf_put(to, from->data, from->len);
    from->len = 0;
    if (is_large)
        hf_buf_free(from);
}

void hf_buf_reserve_pooled(struct hf_buf *b, size_t n)
{
    if (b->len != 0 || b->cap >= n || n < HF_POOLED_BYTES_MIN)
        return;
    hf_buf_free(b);
    *b = (struct hf_buf){.data = hf_malloc_pooled(n), .cap = n};
}
