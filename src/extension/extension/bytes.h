/* bytes.h: a growing buffer that reports a lack of memory instead of ending the process. Its encodings are those of
 * base/buf.h, whose inline slices and reader the library also uses. */
#ifndef HF_EXTENSION_BYTES_H
#define HF_EXTENSION_BYTES_H

#include "base/buf.h"

/* A zeroed one is empty. After an allocation has failed, nothing more is appended, so one check at the end is
 * enough. */
struct bytes {
    uint8_t *data;
    size_t len, cap;
    bool failed;
};

/* Releases the memory and zeroes the buffer. */
void bytes_free(struct bytes *b);
/* Shortens the buffer to `len` bytes, and clears `failed`. */
void bytes_truncate(struct bytes *b, size_t len);
/* Returns the address of n bytes after the end, or NULL. */
uint8_t *bytes_reserve(struct bytes *b, size_t n);
/* Appends n uninitialized bytes. Returns their address, or NULL. */
uint8_t *bytes_append(struct bytes *b, size_t n);
void bytes_put(struct bytes *b, const void *ptr, size_t n);
void bytes_put_u16(struct bytes *b, uint16_t v);
void bytes_put_u32(struct bytes *b, uint32_t v);
void bytes_put_u64(struct bytes *b, uint64_t v);
/* Appends a u32 length and the bytes. */
void bytes_put_slice(struct bytes *b, struct hf_slice s);
/* A zero byte follows the text, and is not counted in `len`. */
void bytes_printf(struct bytes *b, const char *format, ...) __attribute__((format(printf, 2, 3)));

static inline struct hf_slice bytes_slice(const struct bytes *b)
{
    return hf_slice(b->data, b->len);
}

#endif
