/* bytes.c: a growing buffer that reports a lack of memory. See bytes.h. */
#include "extension/bytes.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define CAPACITY_MIN 64

void bytes_free(struct bytes *b)
{
    free(b->data);
    *b = (struct bytes){0};
}

void bytes_truncate(struct bytes *b, size_t len)
{
    if (len < b->len)
        b->len = len;
    b->failed = false;
}

static bool grow(struct bytes *b, size_t n)
{
    size_t cap = b->cap != 0 ? b->cap * 2 : CAPACITY_MIN;
    uint8_t *data;

    if (n > SIZE_MAX / 2 - b->len)
        return false;
    if (cap < b->len + n)
        cap = b->len + n;
    data = realloc(b->data, cap);
    if (data == NULL)
        return false;
    b->data = data;
    b->cap = cap;
    return true;
}

uint8_t *bytes_reserve(struct bytes *b, size_t n)
{
    if (!b->failed && (b->data == NULL || n > b->cap - b->len))
        b->failed = !grow(b, n);
    return b->failed ? NULL : b->data + b->len;
}

uint8_t *bytes_append(struct bytes *b, size_t n)
{
    uint8_t *p = bytes_reserve(b, n);

    if (p != NULL)
        b->len += n;
    return p;
}

void bytes_put(struct bytes *b, const void *ptr, size_t n)
{
    uint8_t *p = n != 0 ? bytes_append(b, n) : NULL;

    if (p != NULL)
        memcpy(p, ptr, n);
}

void bytes_put_u16(struct bytes *b, uint16_t v)
{
    v = htole16(v);
    bytes_put(b, &v, sizeof v);
}

void bytes_put_u32(struct bytes *b, uint32_t v)
{
    v = htole32(v);
    bytes_put(b, &v, sizeof v);
}

void bytes_put_u64(struct bytes *b, uint64_t v)
{
    v = htole64(v);
    bytes_put(b, &v, sizeof v);
}

void bytes_put_slice(struct bytes *b, struct hf_slice s)
{
    bytes_put_u32(b, (uint32_t)s.len);
    bytes_put(b, s.ptr, s.len);
}

void bytes_printf(struct bytes *b, const char *format, ...)
{
    va_list args;
    char *p;
    int n;

    va_start(args, format);
    n = vsnprintf(NULL, 0, format, args);
    va_end(args);
    p = (char *)bytes_reserve(b, n >= 0 ? (size_t)n + 1 : SIZE_MAX);
    if (p == NULL)
        return;
    va_start(args, format);
    b->len += (size_t)vsnprintf(p, (size_t)n + 1, format, args);
    va_end(args);
}
