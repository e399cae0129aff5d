/* buf.h: byte slices (borrowed), growable buffers (owned) and a bounds-checked reader. All integers are
 * little-endian. Not thread-safe; no hidden state. */
#ifndef HF_BASE_BUF_H
#define HF_BASE_BUF_H

#include "base/loopwork.h"

#include <endian.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Borrowed bytes; ptr may be NULL only when len is 0. */
struct hf_slice {
    const uint8_t *ptr;
    size_t len;
};

static inline struct hf_slice hf_slice(const void *ptr, size_t len)
{
    struct hf_slice s = {(const uint8_t *)ptr, len};
    return s;
}

static inline struct hf_slice hf_slice_str(const char *s)
{
    return hf_slice(s, strlen(s));
}

static inline bool hf_slice_eq(struct hf_slice a, struct hf_slice b)
{
    hf_loopwork_count(1);
    return a.len == b.len && (a.len == 0 || memcmp(a.ptr, b.ptr, a.len) == 0);
}

static inline bool hf_has_prefix(struct hf_slice s, struct hf_slice prefix)
{
    return s.len >= prefix.len && hf_slice_eq(hf_slice(s.ptr, prefix.len), prefix);
}

static inline bool hf_has_prefix_str(struct hf_slice s, const char *prefix)
{
    return hf_has_prefix(s, hf_slice_str(prefix));
}

/* Compares like memcmp; a prefix sorts first. */
int hf_slice_cmp(struct hf_slice a, struct hf_slice b);
/* Compares with a C string, ignoring ASCII case. Used for command names and options. */
bool hf_slice_is(struct hf_slice s, const char *word);

/* Encoders and decoders for any alignment. */
static inline void hf_store_u16(uint8_t *p, uint16_t v)
{
    v = htole16(v);
    memcpy(p, &v, sizeof v);
}

static inline void hf_store_u32(uint8_t *p, uint32_t v)
{
    v = htole32(v);
    memcpy(p, &v, sizeof v);
}

static inline void hf_store_u64(uint8_t *p, uint64_t v)
{
    v = htole64(v);
    memcpy(p, &v, sizeof v);
}

static inline uint16_t hf_load_u16(const uint8_t *p)
{
    uint16_t v;

    memcpy(&v, p, sizeof v);
    return le16toh(v);
}

static inline uint32_t hf_load_u32(const uint8_t *p)
{
    uint32_t v;

    memcpy(&v, p, sizeof v);
    return le32toh(v);
}

static inline uint64_t hf_load_u64(const uint8_t *p)
{
    uint64_t v;

    memcpy(&v, p, sizeof v);
    return le64toh(v);
}

/* An owned buffer that grows by doubling. A zeroed one is empty; hf_buf_free releases the memory and zeroes it. */
struct hf_buf {
    uint8_t *data;
    size_t len, cap;
};

void hf_buf_free(struct hf_buf *b);
/* The slow path of hf_buf_reserve: makes cap - len >= n and data non-NULL. */
void hf_buf_grow(struct hf_buf *b, size_t n);

/* Reserves n bytes after len and returns their address, which is never NULL, even if n is 0. */
static inline uint8_t *hf_buf_reserve(struct hf_buf *b, size_t n)
{
    if (__builtin_expect(n > b->cap - b->len || b->data == NULL, 0))
        hf_buf_grow(b, n);
    return b->data + b->len;
}

/* Appends n uninitialized bytes and returns their address. */
static inline uint8_t *hf_buf_append(struct hf_buf *b, size_t n)
{
    uint8_t *p = hf_buf_reserve(b, n);

    hf_loopwork_count_bytes(n);
    b->len += n;
    return p;
}

static inline void hf_buf_put(struct hf_buf *b, const void *ptr, size_t n)
{
    if (n != 0)
        memcpy(hf_buf_append(b, n), ptr, n);
}

static inline void hf_buf_put_u8(struct hf_buf *b, uint8_t v)
{
    *hf_buf_append(b, 1) = v;
}

static inline void hf_buf_put_u16(struct hf_buf *b, uint16_t v)
{
    hf_store_u16(hf_buf_append(b, 2), v);
}

static inline void hf_buf_put_u32(struct hf_buf *b, uint32_t v)
{
    hf_store_u32(hf_buf_append(b, 4), v);
}

static inline void hf_buf_put_u64(struct hf_buf *b, uint64_t v)
{
    hf_store_u64(hf_buf_append(b, 8), v);
}

/* Appends a u32 length and the bytes. */
void hf_buf_put_slice(struct hf_buf *b, struct hf_slice s);
void hf_buf_printf(struct hf_buf *b, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Removes the first n bytes (n <= len). */
void hf_buf_consume(struct hf_buf *b, size_t n);
/* Above this size, code avoids holding two copies of the same bytes. */
#define HF_BUF_LARGE_BYTES (1u << 20)
/* Appends all of `from` by taking over its memory. */
void hf_buf_take_over(struct hf_buf *to, struct hf_buf *from);
/* Gives an empty buffer room for n bytes from hf_malloc_pooled, if they are enough for that. */
void hf_buf_reserve_pooled(struct hf_buf *b, size_t n);
/* Appends all of `from` and empties it. A large `from` also loses its memory, which `to` takes over if it is the
 * shorter one. */
void hf_buf_move(struct hf_buf *to, struct hf_buf *from);

/* If `b` has no memory, it takes over that of the empty buffer `spare`, which may be NULL. */
static inline void hf_buf_take_spare(struct hf_buf *b, struct hf_buf *spare)
{
    if (spare != NULL && b->data == NULL) {
        *b = *spare;
        *spare = (struct hf_buf){0};
    }
}

static inline struct hf_slice hf_buf_slice(const struct hf_buf *b)
{
    return hf_slice(b->data, b->len);
}

/* Reads sequentially from borrowed bytes. A read past the end sets `failed`, and all later reads return 0 or an empty
 * slice, so one check at the end is enough (hf_reader_done). */
struct hf_reader {
    const uint8_t *p, *end;
    bool failed;
};

static inline struct hf_reader hf_reader(struct hf_slice s)
{
    struct hf_reader r = {s.ptr, s.ptr ? s.ptr + s.len : s.ptr, false};
    return r;
}

/* Consumes n bytes and returns their address. If fewer are left, sets `failed` and returns NULL. */
static inline const uint8_t *hf_reader_take(struct hf_reader *r, size_t n)
{
    const uint8_t *p = r->p;

    hf_loopwork_count(1);
    if (__builtin_expect(r->failed || (size_t)(r->end - p) < n, 0)) {
        r->failed = true;
        return NULL;
    }
    if (n != 0)
        r->p = p + n;
    return p;
}

static inline uint8_t hf_read_u8(struct hf_reader *r)
{
    const uint8_t *p = hf_reader_take(r, 1);
    return p ? p[0] : 0;
}

static inline uint16_t hf_read_u16(struct hf_reader *r)
{
    const uint8_t *p = hf_reader_take(r, 2);
    return p ? hf_load_u16(p) : 0;
}

static inline uint32_t hf_read_u32(struct hf_reader *r)
{
    const uint8_t *p = hf_reader_take(r, 4);
    return p ? hf_load_u32(p) : 0;
}

static inline uint64_t hf_read_u64(struct hf_reader *r)
{
    const uint8_t *p = hf_reader_take(r, 8);
    return p ? hf_load_u64(p) : 0;
}

/* The result points into the input. */
static inline struct hf_slice hf_read_bytes(struct hf_reader *r, size_t n)
{
    const uint8_t *p = hf_reader_take(r, n);
    return hf_slice(p, p ? n : 0);
}

/* Reads a u32 length and that many bytes. The result points into the input. */
static inline struct hf_slice hf_read_slice(struct hf_reader *r)
{
    uint32_t n = hf_read_u32(r);
    return hf_read_bytes(r, n);
}

static inline size_t hf_reader_left(const struct hf_reader *r)
{
    return (size_t)(r->end - r->p);
}
/* Whether all input was consumed without a failure. */
static inline bool hf_reader_done(const struct hf_reader *r)
{
    return !r->failed && r->p == r->end;
}

#endif
