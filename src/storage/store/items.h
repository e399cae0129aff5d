/* items.h: collections, which are keys that hold many items. This header extends store.h. Each operation takes O(log
 * n), and each item has a 0-based rank.
 *
 *   hashes, sets   named items, ordered by a seeded hash of the name (the position). The order is the same on every
 *                  node, so a scan can continue on any of them. Items of a set have no value
 *   lists          values in list order
 *   sorted sets    names with a score, found by name as in a set, and ranked by (score, name)
 *   streams        names with a place, ranked by (place, name) and found with hf_store_items_before.
 *                  stream/stream.h defines their meaning
 *
 * Only items of hashes expire, and they do so by log time. All functions here treat an expired item as absent, and
 * hf_store_expire removes it.
 *
 * A key exists as long as it has an item. hf_store_get and hf_store_peek return its type, version and expiry, with an
 * empty value. hf_store_put with another type replaces it. hf_store_del, hf_store_touch and hf_store_clear take no
 * longer for a large collection than for any other key, because its items are freed later. */
#ifndef HF_STORE_ITEMS_H
#define HF_STORE_ITEMS_H

#include "store/store.h"

#include <string.h>

/* The limit for a name and its value together. Larger items must be refused before they are proposed. */
#define HF_ITEM_BYTES_MAX (512ull << 20)

/* The places in a stream that the SQL tables need. stream/stream.h lists all places and the format of their names. */
#define HF_STREAM_GROUPS    1u
#define HF_STREAM_CONSUMERS 4u /* of the first group; add 2 for each further group */
#define HF_STREAM_PENDING   5u /* likewise */
#define HF_STREAM_INDEXES   (1ull << 62)
#define HF_STREAM_ENTRIES   (1ull << 63)

static inline bool hf_type_is_collection(enum hf_type type)
{
    return type >= HF_TYPE_HASH && type != HF_TYPE_LONG;
}

struct hf_item {
    struct hf_slice name, value; /* borrowed until the next call on the store */
    int64_t expires_at_ms;       /* log time; 0 = never */
    uint64_t position;           /* output, except in lists: the visiting order, equal on all nodes */
};

/* Returns the number of items, including expired ones that are not removed yet; 0 if the key is absent or not a
 * collection. */
uint64_t hf_store_items(struct hf_store *s, struct hf_slice key);
/* Returns false if the item is absent or has expired. */
bool hf_store_item_get(struct hf_store *s, struct hf_slice key, struct hf_slice name, struct hf_item *out);
/* Totals over all items of a key, including expired ones. They do not depend on the shape of the tree, so replies may
 * depend on them. */
struct hf_items_info {
    uint64_t count, bytes; /* of names and values */
    uint64_t longest;      /* name or value */
    int64_t due_ms;        /* earliest expiry of an item, 0 = none expires */
};
/* Returns false if the key is absent or not a collection. */
bool hf_store_items_info(struct hf_store *s, struct hf_slice key, struct hf_items_info *out);
/* Gets the item at this rank. Returns false if there is none or it has expired. */
bool hf_store_item_at(struct hf_store *s, struct hf_slice key, uint64_t rank, struct hf_item *out);
/* Gets the rank of an item. Returns false if it is absent or has expired. */
bool hf_store_item_rank(struct hf_store *s, struct hf_slice key, struct hf_slice name, uint64_t *rank);
/* Visits live items in the order of their positions from `cursor` (0 = the start); not for lists. cb returns false to
 * stop after this item, and must not call the store. All items at one position are visited together, and at least
 * `count` if that many remain. Returns the next cursor; 0 = finished. */
typedef bool (*hf_store_item_cb)(void *data, const struct hf_item *item);
uint64_t hf_store_items_visit(struct hf_store *s, struct hf_slice key, uint64_t cursor, uint64_t count,
                              hf_store_item_cb cb, void *data);

/* Visits at most n items of a list, sorted set or stream from this rank on, forwards or backwards. cb is as above. */
void hf_store_items_walk(struct hf_store *s, struct hf_slice key, uint64_t rank, uint64_t n, bool is_back,
                         hf_store_item_cb cb, void *data);

/* ---- scores -------------------------------------------------------------------------------------- */

/* Maps scores to integers in the same order; -0 equals 0. The score must not be NaN. */
static inline uint64_t hf_score_order(double score)
{
    uint64_t bits;

    score = score == 0 ? 0 : score;
    memcpy(&bits, &score, sizeof bits);
    return bits >> 63 ? ~bits : bits | 1ull << 63;
}
static inline double hf_score_of(uint64_t order)
{
    uint64_t bits = order >> 63 ? order & ~(1ull << 63) : ~order;
    double score;

    memcpy(&score, &bits, sizeof score);
    return score;
}
/* The score of an item of a sorted set. */
static inline double hf_item_score(const struct hf_item *item)
{
    return hf_score_of(hf_load_u64(item->value.ptr));
}

/* A boundary in a sorted set: before or after the item with this score and name, or all items with this score. In a
 * stream, the place replaces the score. */
struct hf_bound {
    uint64_t place; /* hf_score_order of the score */
    struct hf_slice name;
    bool has_name, is_after;
};
/* Returns the number of items before the boundary; 0 if the key is absent. */
uint64_t hf_store_items_before(struct hf_store *s, struct hf_slice key, const struct hf_bound *bound);

/* ---- changing ------------------------------------------------------------------------------------ */

/* The remaining functions may be called only between begin and end. The key must be absent or of the right type, and
 * gets the given version. Arguments must not point into the store's memory. */

/* Inserts or replaces an item of a hash or set. Returns true if it is new. */
bool hf_store_item_put(struct hf_store *s, struct hf_slice key, enum hf_type type, uint64_t version,
                       const struct hf_item *item);
/* The same in a sorted set. */
bool hf_store_score_put(struct hf_store *s, struct hf_slice key, uint64_t version, struct hf_slice name, double score);
/* Deletes an item by name; not for lists. Returns false if it was absent or had expired. The key is deleted with its
 * last item. */
bool hf_store_item_del(struct hf_store *s, struct hf_slice key, uint64_t version, struct hf_slice name);
/* Inserts into a list before this rank, or appends if the list is shorter. */
void hf_store_list_insert(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank,
                          struct hf_slice value);
/* Replaces an existing item. */
void hf_store_list_set(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, struct hf_slice value);
/* Removes n existing items from this rank on. A large n takes no longer than a small one. */
void hf_store_list_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n);

/* Inserts an item that the stream does not have yet. */
void hf_store_stream_add(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t place,
                         struct hf_slice name);
/* Replaces the item at this rank with one that sorts to the same rank. */
void hf_store_stream_set(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t place,
                         struct hf_slice name);
/* Like hf_store_list_cut. */
void hf_store_stream_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n);

/* Moves a value of any type, with its expiry or lease, to the absent key `to`. It takes O(1) for collections and long
 * strings. */
void hf_store_rename(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version);
/* The same with `to` in another database. */
void hf_store_move(struct hf_store *s, struct hf_slice from, unsigned database, struct hf_slice to, uint64_t version);

#endif
