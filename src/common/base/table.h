/* table.h: an intrusive, chained hash table. The caller allocates the items, computes their hashes and compares their
 * keys. The low bits of a hash select the bucket; use a seeded hash function if clients choose the keys.
 *
 * The table grows by linear hashing: an insertion splits at most one bucket, so no call rehashes the whole table.
 * It never shrinks. The order of iteration depends on the history of the table and must not reach replicated results.
 *
 *     struct user { struct hf_table_link link; ... };
 *
 *     for (struct user *u = hf_table_find(&users, hash); u; u = hf_table_find_next(&u->link))
 *         if (hf_slice_eq(name_of(u), name))
 *             return u;
 */
#ifndef HF_BASE_TABLE_H
#define HF_BASE_TABLE_H

#include <stddef.h>
#include <stdint.h>

/* Must be the first member of an item: the functions that return an item return the address of its link. */
struct hf_table_link {
    struct hf_table_link *next; /* in the same bucket */
    uint64_t hash;
};

/* A zeroed table is empty. Callers may read all members. A split only moves items to the new, last bucket, so a sweep
 * that keeps a bucket number between calls misses no item that stays in the table. */
struct hf_table {
    struct hf_table_link **buckets;
    size_t n_buckets; /* in use */
    size_t cap;       /* at most the buckets allocated: 0 or a power of two */
    size_t n;         /* items */
};

/* The first item with this hash, and the next item with the same hash as `link`; NULL if there is none. */
void *hf_table_find(const struct hf_table *t, uint64_t hash);
void *hf_table_find_next(const struct hf_table_link *link);

/* Does not check for duplicates. */
void hf_table_add(struct hf_table *t, struct hf_table_link *link, uint64_t hash);
/* The item must be in the table. */
void hf_table_remove(struct hf_table *t, struct hf_table_link *link);

/* Iteration; NULL at the end. To remove the current item, get the next one first. An insertion during the iteration
 * can cause items to be skipped or repeated. hf_table_first scans empty buckets, so do not call it in a loop. */
void *hf_table_first(const struct hf_table *t);
void *hf_table_next(const struct hf_table *t, const struct hf_table_link *link);

/* Frees the buckets, not the items, and leaves an empty table. */
void hf_table_free(struct hf_table *t);

#endif
