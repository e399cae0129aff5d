/* long.h: parts of strings. A string of HF_LONG_BYTES_MIN or more is kept in chunks, so that reading or changing a part
 * of it does not cost its whole length, and zeros that nobody wrote take no space. All other functions of the store see
 * it as the string that it is. Part of store.h's contract, in a file of its own.
 *
 * A string is in chunks from when its content is written at feature level 4 or above, if it is that long then. So the
 * form follows from the log, and what was stored before stays as it is until then. */
#ifndef HF_STORE_LONG_H
#define HF_STORE_LONG_H

#include "store/store.h"

#define HF_LONG_BYTES_MIN (64u << 10)

struct row;

/* A string that was found, of any length. */
struct hf_string {
    uint64_t len;          /* 0 for other types */
    const struct row *row; /* private */
};

/* As hf_store_get, but without the value. */
bool hf_store_find_string(struct hf_store *s, struct hf_slice key, struct hf_row *row, struct hf_string *out);
/* n bytes of it from `from` on, which must be there. Any number of parts may be read before another call on the store;
 * each is borrowed until the next call. */
struct hf_slice hf_store_read_string(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t n);
/* Its first n bytes, or all when there are fewer. That is enough to compare it with n - 1 bytes. */
static inline struct hf_slice hf_store_read_start(struct hf_store *s, const struct hf_string *string, uint64_t n)
{
    return hf_store_read_string(s, string, 0, n < string->len ? n : string->len);
}

/* Both between begin and end only. */

/* Writes bytes into a string from `at` on, which gets longer if need be: zeros fill the gap. It keeps its expiry or
 * lease. The key must be a string or absent; the bytes may not point into the store's memory. */
void hf_store_write_string(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t at,
                           struct hf_slice bytes);
/* Gives `to` the string of `from`, with its expiry or lease; both must be different keys. */
void hf_store_copy_string(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version);

#endif
