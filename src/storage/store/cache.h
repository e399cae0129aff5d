/* cache.h: the rows in memory: those used recently, and every change that the database does not have yet. Private to
 * this folder and its tests. */
#ifndef HF_STORE_CACHE_H
#define HF_STORE_CACHE_H

#include "base/buf.h"
#include "base/heap.h"
#include "base/util.h"
#include "disk/row.h"
#include "store/turns.h"

#include <stdint.h>

struct leases;

/* ---- the cache ----------------------------------------------------------------------------------- */

struct cell { /* row NULL = empty */
    uint64_t hash;
    struct row *row;
};

/* Open addressing with linear probing, at most 3/4 full. The upper bits of a key's hash select its cell, so the cells
 * are roughly in scan order. */
struct table {
    struct cell *cells;
    unsigned bits;
    uint64_t n;
};

/* Copies of the rows as they were at the savepoint, in the order of their first change; see undo.c. */
struct undo {
    bool is_open;
    uint32_t mark; /* identifies the innermost savepoint */
    struct row **rows;
    uint32_t n, cap;
};

#define TABLE_BITS_MIN    10u
#define CACHE_EMPTY_BYTES (2 * sizeof(struct cell) << TABLE_BITS_MIN)

/* A hand of the eviction clock. */
struct hand {
    uint64_t at;     /* cell index; the cells of tree nodes follow those of keys */
    unsigned stripe; /* the part of the memory whose rows this round considers */
};

/* Changed and frozen rows by (time, key), in one heap for each owner_of_key. */
struct due_rows {
    struct hf_heap plain;  /* of owner 0 */
    struct hf_heap owners; /* struct owned_heap of the others */
    struct hf_table by_owner;
    uint64_t seed;
};

struct row_cache {
    struct table keys, nodes;
    /* keys_hand visits only keys. If `hand` did that, it would lose its position among the tree nodes. */
    struct hand hand, keys_hand;
    uint64_t bytes;         /* of the tables and all rows, including those that only the writer holds */
    uint64_t changed_bytes; /* of rows changed since the last freeze */
    uint64_t frozen_bytes;
    struct row_vec changed;
    uint32_t n_saved; /* this many rows at the start of `changed` are current in a redo file */
    uint64_t saved_bytes;
    bool is_saving;        /* a redo file has part of this generation */
    struct hf_buf removed; /* changed rows removed since its last piece; see redo_format.h */
    uint8_t generation;
    bool has_all_keys;     /* a key that is not cached does not exist */
    struct due_rows due;   /* rows with their own expiry */
    struct due_rows items; /* collections with expiring items */
    struct leases *leases; /* each lease has a heap of its rows */
    struct undo undo;
    struct row_cache *next; /* in the list of caches that FLUSHALL has left */
};

static inline bool row_is_clean(const struct row *r)
{
    return r->generation == 0;
}
static inline bool row_is_frozen(const struct row_cache *c, const struct row *r)
{
    return r->generation != 0 && r->generation != c->generation;
}

void cache_init(struct row_cache *c, struct leases *leases);
/* Frees everything except frozen rows, which belong to the writer. */
void cache_free(struct row_cache *c);
/* The same in steps of at most n_max rows; returns true when finished. c->hand.at must be 0 before the first call. */
bool cache_free_some(struct row_cache *c, uint64_t n_max);
/* Returns the cell of a key, or NULL if it is not cached. It is valid until the next insertion or removal. */
struct cell *cache_find(struct row_cache *c, uint64_t hash, struct hf_slice key);
struct cell *cache_find_node(struct row_cache *c, uint64_t id);
struct cell *cache_find_patch(struct row_cache *c, uint64_t id);
/* Returns the cell with the same key or tree node id as this detached row. */
struct cell *cache_find_like(struct row_cache *c, const struct row *r);
/* Prefetches memory for a later cache_find_like. */
void cache_prefetch(struct row_cache *c, const struct row *r);
/* The same for cache_find: the cell, or with has_cell the start of the row. */
void cache_prefetch_key(const struct row_cache *c, uint64_t hash, bool has_cell);
/* Returns the cell of a cached row. */
struct cell *cache_cell_of(struct row_cache *c, const struct row *r);
/* Creates a detached tree node that is present and clean. */
struct row *node_new(uint64_t id, uint32_t value_len);
/* Creates the empty patch of that tree node. */
struct row *patch_new(uint64_t id);
/* Creates a detached row that is not present, with rowid 0 and room for a value of value_len bytes. */
struct row *row_new(uint64_t hash, struct hf_slice key, uint32_t value_len);
/* Copies a row with room for value_len bytes, and if keeps_value with as much of the old value as fits. The copy is in
 * no list or heap, but keeps the original's positions. */
struct row *row_copy(const struct row_cache *c, const struct row *r, uint64_t value_len, bool keeps_value);
/* Inserts a row whose key is not cached. */
struct cell *cache_insert(struct row_cache *c, struct row *r);
/* Removes the row from its table, lists and heaps, and frees it. It must not be frozen. */
void cache_remove(struct row_cache *c, struct cell *cell);
/* Replaces the version, expiry, type and value of a cached row, which becomes present and changed, and may move. A NULL
 * value keeps the old one. */
struct row *cache_set(struct row_cache *c, struct cell *cell, uint64_t version, int64_t expires_at_ms,
                      enum hf_type type, const struct hf_slice *value);
/* Resizes the value, keeping the bytes that fit. The row becomes changed and may move. A row's bytes may be written
 * only after this function or cache_set has returned it. For a key, the caller must call cache_set afterwards. */
struct row *cache_resize(struct row_cache *c, struct row *r, uint64_t value_len);
/* The same for a clean leaf that stays clean. The caller records the change in its patch. */
struct row *cache_resize_clean(struct row_cache *c, struct row *r, uint64_t value_len);
/* Makes a changed string ROW_BARE. It may move. */
void cache_strip(struct row_cache *c, struct cell *cell);
/* Deletes the key. The row stays as a tombstone, unless the database never had it. */
void cache_erase(struct row_cache *c, struct cell *cell);
/* Inserts a detached row as a changed one, replacing the changed row in this cell (NULL if the key is not cached). The
 * row is in no heap afterwards. */
void cache_replace(struct row_cache *c, struct cell *cell, struct row *r);
/* For undo: the same, and updates the heaps. */
void cache_put_back(struct row_cache *c, struct row *r);
/* Whether the table of keys is about to double, and the old and new tables together would exceed bytes_max. */
bool cache_is_crowded(const struct row_cache *c, uint64_t bytes_max);
/* Evicts one clean row other than `keep`. Returns false if the hand found none within a few steps. */
bool cache_evict_one(struct row_cache *c, const struct row *keep, bool spares_nodes);
/* Calls cb, in no particular order, for each changed or frozen key whose hash is in this range. cb must not change the
 * cache. */
void cache_visit_changed(const struct row_cache *c, uint64_t first_hash, uint64_t last_hash,
                         void (*cb)(void *data, const struct row *r), void *data);
/* The same with clean keys. */
void cache_visit(const struct row_cache *c, uint64_t first_hash, uint64_t last_hash,
                 void (*cb)(void *data, const struct row *r), void *data);
/* Returns a changed row whose current version is in no redo file, and marks it as saved. Returns NULL if there is
 * none. */
const struct row *cache_save_next(struct row_cache *c);
/* Marks all changed rows as saved. */
void cache_save_all(struct row_cache *c);
/* Freezes the changed rows and appends them to *out. No row may be frozen yet. */
void cache_freeze(struct row_cache *c, struct row_vec *out);
/* Call when this frozen row has been committed. */
void cache_settle(struct row_cache *c, struct row *r);
/* Asserts all invariants. Slow. */
void cache_check(const struct row_cache *c);
/* The hash of the canonical encoding. */
void row_digest(const struct row *r, uint64_t digest[2]);

/* heap.c */
/* The order in which keys and items expire. */
int row_compare_place(int64_t at_a, struct hf_slice key_a, unsigned database_a, int64_t at_b, struct hf_slice key_b,
                      unsigned database_b);
void heaps_insert(struct row_cache *c, struct row *r); /* by its expiry, lease and items */
void heaps_remove(struct row_cache *c, struct row *r);
void heaps_move(struct row_cache *c, struct row *r); /* after a move, or for a copy that replaces it */
void heaps_refill_leases(struct row_cache *c);       /* the heaps of all leases must be empty */
void heaps_free(struct row_cache *c);
void heaps_check(const struct row_cache *c, const struct row *r);

#endif
