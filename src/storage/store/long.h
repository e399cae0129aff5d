/* long.h: access to parts of strings. This header extends store.h. A string of at least HF_LONG_BYTES_MIN is stored in
 * chunks, so the cost of reading or changing a part does not depend on its length, and gaps of zeros take no space. All
 * other store functions see an ordinary string.
 *
 * A string is converted to chunks when its content is written at feature level 4 or above and it is long enough. The
 * form thus follows from the log, and older strings stay unchanged until they are written. */
#ifndef HF_STORE_LONG_H
#define HF_STORE_LONG_H

#include "store/store.h"

#define HF_LONG_BYTES_MIN (64u << 10)

struct row;

/* The result of a lookup, for a string of any length. */
struct hf_string {
    uint64_t len;          /* 0 for other types */
    const struct row *row; /* private */
    bool is_paid;          /* private: reading it counts no further work */
};

/* Like hf_store_get, without the value. */
bool hf_store_find_string(struct hf_store *s, struct hf_slice key, struct hf_row *row, struct hf_string *out);
/* Like hf_store_get, also in its counts, but it leaves a string in chunks unread. Only then is out->len not 0. */
bool hf_store_get_unless_long(struct hf_store *s, struct hf_slice key, struct hf_row *row, struct hf_string *out);
/* Returns n existing bytes from offset `from`. Any number of parts may be read before another call on the store; each
 * is borrowed until the next call. */
struct hf_slice hf_store_read_string(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t n);
/* Copies those bytes to `to` instead. If that is NULL, it only counts them. */
void hf_store_read_string_to(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t n,
                             uint8_t *to);
/* Shows them without a copy instead, as nonempty pieces in order. `at` is an offset in the string; the bytes between
 * the pieces are zeros. cb must not call the store. Returns false if the store has failed. */
typedef void (*hf_piece_cb)(void *data, uint64_t at, struct hf_slice piece);
bool hf_store_visit_string(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t n,
                           hf_piece_cb cb, void *data);
/* Returns the first n bytes, or all if there are fewer. That is enough for a comparison with n - 1 bytes. */
static inline struct hf_slice hf_store_read_start(struct hf_store *s, const struct hf_string *string, uint64_t n)
{
    return hf_store_read_string(s, string, 0, n < string->len ? n : string->len);
}

/* Keeps one number that was computed from the string, at most until that changes. Within an entry nothing is kept or
 * recalled, because a request can give one version to several values. */
void hf_store_remember(struct hf_store *s, const struct hf_string *string, int64_t number);
bool hf_store_recall(const struct hf_store *s, const struct hf_string *string, int64_t *number);

/* These two may be called only between begin and end. */

/* Writes bytes at offset `at`, extending the string with zeros if necessary. The key keeps its expiry or lease. It must
 * be a string or absent, and the bytes must not point into the store's memory. */
void hf_store_write_string(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t at,
                           struct hf_slice bytes);
/* Copies the string, with its expiry or lease, to a different key. */
void hf_store_copy_string(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version);

#endif
