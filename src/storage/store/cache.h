/* cache.h: the rows in memory: those in use, and every change that the database does not have yet. Only
 * src/storage/store and its unit tests include it. */
#ifndef HF_STORE_CACHE_H
#define HF_STORE_CACHE_H

#include "base/buf.h"
#include "base/heap.h"
#include "base/util.h"
#include "disk/row.h"

#include <stdbool.h>
#include <stdint.h>

struct leases;

/* ---- the cache ----------------------------------------------------------------------------------- */

struct cell { /* row NULL = empty */
    uint64_t hash;
    struct row *row;
};

/* Open addressing with linear probing, at most 3/4 full. The upper bits of a key's hash name its cell, so that the
 * cells are about in scan order. */
struct table {
    struct cell *cells;
    unsigned bits;
    uint64_t n;
};

/* Rows as they were before a command that may be undone, in the order in which they changed first; see undo.c. */
struct undo {
    bool is_open;
    uint32_t mark; /* counts commands */
    struct row **rows;
    uint32_t n, cap;
};

/* Of a clock that evicts rows. */
struct hand {
    uint64_t at;     /* counts cells, those of the nodes behind those of the keys */
    unsigned stripe; /* of the memory, whose rows it looks at in this round */
};

struct row_cache {
    struct table keys, nodes;
    /* The second goes round the keys alone. If the first did that too, it would lose its place among the nodes. */
    struct hand hand, keys_hand;
    uint64_t bytes;         /* memory of the tables and of all rows, those included that only the writer still has */
    uint64_t changed_bytes; /* of rows that changed since the last freezing */
    uint64_t frozen_bytes;
    struct row_vec changed;
    uint32_t n_saved; /* so many at the front of `changed` are in a redo file as they are now */
    uint64_t saved_bytes;
    bool is_saving;        /* a redo file has some of this generation ... */
    struct hf_buf removed; /* ... and has yet to hear of these changed rows that left; see redo_format.h */
    uint8_t generation;
    struct hf_heap due;    /* those with an expiry of their own */
    struct hf_heap items;  /* collections with items that expire */
    struct leases *leases; /* each has a heap of those that have it */
    struct undo undo;
    struct row_cache *next; /* of those that FLUSHALL has left */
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
/* Not the rows that are frozen: they are the writer's. */
void cache_free(struct row_cache *c);
/* The same, at most n_max rows a call; true when it is done. c->hand.at must be 0 before the first one. */
bool cache_free_some(struct row_cache *c, uint64_t n_max);
/* Cell of a key, NULL when it is not cached. Valid until the next insert or remove. */
struct cell *cache_find(struct row_cache *c, uint64_t hash, struct hf_slice key);
struct cell *cache_find_node(struct row_cache *c, uint64_t id);
struct cell *cache_find_patch(struct row_cache *c, uint64_t id);
/* Cell of the row that has the same key as this detached one, or is the same node. */
struct cell *cache_find_like(struct row_cache *c, const struct row *r);
/* Makes that quicker, if it comes a little later. */
void cache_prefetch(struct row_cache *c, const struct row *r);
/* Of a row that is in its table. */
struct cell *cache_cell_of(struct row_cache *c, const struct row *r);
/* A detached node, present, clean. */
struct row *node_new(uint64_t id, uint32_t value_len);
/* The same for the patch of that node, without a value. */
struct row *patch_new(uint64_t id);
/* A detached row: not present, rowid 0, room for value_len bytes of value. */
struct row *row_new(uint64_t hash, struct hf_slice key, uint32_t value_len);
/* With room for so many bytes of value, and the old ones as far as they fit, or not at all. In no list or heap, but it
 * knows the places of the one that it was made of. */
struct row *row_copy(const struct row_cache *c, const struct row *r, uint64_t value_len, bool keeps_value);
/* Puts a row into its table; the key must not be there. */
struct cell *cache_insert(struct row_cache *c, struct row *r);
/* Off its table, lists and heaps; the row is freed. It may not be frozen. */
void cache_remove(struct row_cache *c, struct cell *cell);
/* Replace version, expiry, type and value of a row in its table (its memory may move): it becomes present and
 * changed. value NULL keeps the value. */
struct row *cache_set(struct row_cache *c, struct cell *cell, uint64_t version, int64_t expires_at_ms,
                      enum hf_type type, const struct hf_slice *value);
/* Another length of the value, whose bytes stay as far as they fit; the row gets changed and may move. Bytes of a row
 * may be written only after this, or cache_set, has returned it. Of a key the caller calls cache_set afterwards, which
 * sees to the rest. */
struct row *cache_resize(struct row_cache *c, struct row *r, uint64_t value_len);
/* The same for a clean node that stays clean: the caller keeps the change in its patch. */
struct row *cache_resize_clean(struct row_cache *c, struct row *r, uint64_t value_len);
/* The key is gone: the row stays as a sign of that, or leaves the cache when the database never had it. */
void cache_erase(struct row_cache *c, struct cell *cell);
/* Makes a detached row a changed one, in place of the changed one in this cell (NULL: the key is not cached). It is in
 * no heap afterwards. */
void cache_replace(struct row_cache *c, struct cell *cell, struct row *r);
/* The same, with the heaps: undo. */
void cache_put_back(struct row_cache *c, struct row *r);
/* Report whether the table of keys is about to double, and old and new table together would not fit into bytes_max. */
bool cache_is_crowded(const struct row_cache *c, uint64_t bytes_max);
/* Drops one clean row, not `keep`. False when the hand met none in a few steps. */
bool cache_evict_one(struct row_cache *c, const struct row *keep, bool spares_nodes);
/* Calls cb for each row of a key that is not clean and has its hash in this range, in no order. cb may not change the
 * cache. */
void cache_visit_changed(const struct row_cache *c, uint64_t first_hash, uint64_t last_hash,
                         void (*cb)(void *data, const struct row *r), void *data);
/* Returns a changed row that no redo file has as it is now, and takes it for saved. NULL: there is none. */
const struct row *cache_save_next(struct row_cache *c);
/* Takes all changed rows for saved. */
void cache_save_all(struct row_cache *c);
/* Gives away the changed rows: they are frozen from now on. Nothing may be frozen already. */
void cache_freeze(struct row_cache *c, struct row_vec *out);
/* The database has this frozen row as it is. */
void cache_settle(struct row_cache *c, struct row *r);
/* Walks everything and asserts the invariants. Slow. */
void cache_check(const struct row_cache *c);
/* Of the canonical encoding. */
void row_digest(const struct row *r, uint64_t digest[2]);

/* heap.c */
/* The order in which keys and items expire. */
int row_compare_place(int64_t at_a, struct hf_slice key_a, unsigned database_a, int64_t at_b, struct hf_slice key_b,
                      unsigned database_b);
void heaps_insert(struct row_cache *c, struct row *r); /* with its expiry, its lease, its items */
void heaps_remove(struct row_cache *c, struct row *r);
void heaps_move(struct row_cache *c, struct row *r); /* its memory has moved, or a copy takes its place */
void heaps_refill_leases(struct row_cache *c);       /* those of all leases, which are empty */
void heaps_check(const struct row_cache *c, const struct row *r);

#endif
