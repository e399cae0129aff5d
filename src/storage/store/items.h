/* items.h: collections: keys that hold many items in place of one value. Part of store.h's contract, in a file of its
 * own. Each operation here takes O(log n), and each item has a rank, its number from 0 on.
 *
 *   hashes, sets   named items in the order of a seeded hash of their names (their position), which is the same on
 *                  every node, so a walk can go on anywhere. Those of a set have no value
 *   lists          values in the order in which they were put
 *   sorted sets    names with a score. Found by name as in a set, while their ranks follow (score, name)
 *   streams        names with a place, ranked by (place, name); found by hf_store_items_before. What they mean is told
 *                  in stream/stream.h
 *
 * What an item's expiry says is judged by log time, as for keys: one that has passed it is absent for every function
 * here, and hf_store_expire removes it. Only the items of hashes expire.
 *
 * A key exists as long as it has an item. hf_store_get and _peek tell its type, version and expiry, with an empty
 * value; hf_store_put with another type replaces it; hf_store_del, hf_store_touch and hf_store_clear work as for other
 * keys and take no longer for a large collection: its items are freed later, a few an entry. */
#ifndef HF_STORE_ITEMS_H
#define HF_STORE_ITEMS_H

#include "store/store.h"

#include <string.h>

/* Names and values together may have this much; longer ones must be refused before they are proposed. */
#define HF_ITEM_BYTES_MAX (512ull << 20)

/* Places in a stream that the tables for SQL know, too. stream/stream.h has all of them, and the names there. */
#define HF_STREAM_GROUPS    1u
#define HF_STREAM_CONSUMERS 4u /* of the first group, and two more for each other one */
#define HF_STREAM_PENDING   5u /* likewise */
#define HF_STREAM_ENTRIES   (1ull << 63)

static inline bool hf_type_is_collection(enum hf_type type)
{
    return type >= HF_TYPE_HASH && type != HF_TYPE_LONG;
}

struct hf_item {
    struct hf_slice name, value; /* borrowed until the next call on the store */
    int64_t expires_at_ms;       /* log time; 0 = never */
    uint64_t position;           /* out, but for lists: visits follow it, and a name has the same one everywhere */
};

/* Number of items of a key, those that have expired and are not removed yet included; 0 when it is absent or no
 * collection. */
uint64_t hf_store_items(struct hf_store *s, struct hf_slice key);
/* False when it is absent or has expired. */
bool hf_store_item_get(struct hf_store *s, struct hf_slice key, struct hf_slice name, struct hf_item *out);
/* What holds for all items of a key, the expired ones included, whatever the tree looks like: replies may follow from
 * it. */
struct hf_items_info {
    uint64_t count, bytes; /* of names and values */
    uint64_t longest;      /* name or value */
    int64_t due_ms;        /* earliest expiry of an item, 0 = none expires */
};
/* False when the key is absent or no collection. */
bool hf_store_items_info(struct hf_store *s, struct hf_slice key, struct hf_items_info *out);
/* The item at this rank, 0 to items - 1; false when that one has expired, or there is none. */
bool hf_store_item_at(struct hf_store *s, struct hf_slice key, uint64_t rank, struct hf_item *out);
/* Number of items before this one; false when it is absent or has expired. */
bool hf_store_item_rank(struct hf_store *s, struct hf_slice key, struct hf_slice name, uint64_t *rank);
/* Visits live items in the order of positions, not of a list, from `cursor` on (0 = from the start). cb returns false
 * to stop after this one and must not call the store. All items of one position are visited together, at least `count`
 * when there are as many. Returns the cursor to go on from, 0 = finished. */
typedef bool (*hf_store_item_cb)(void *data, const struct hf_item *item);
uint64_t hf_store_items_visit(struct hf_store *s, struct hf_slice key, uint64_t cursor, uint64_t count,
                              hf_store_item_cb cb, void *data);

/* Visits items of a list, a sorted set or a stream from this rank on, at most n, towards the last one or the first. cb
 * as above.
 */
void hf_store_items_walk(struct hf_store *s, struct hf_slice key, uint64_t rank, uint64_t n, bool is_back,
                         hf_store_item_cb cb, void *data);

/* ---- scores -------------------------------------------------------------------------------------- */

/* Scores as integers of the same order; -0 is 0. A score may not be NaN. */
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
/* Of an item of a sorted set. */
static inline double hf_item_score(const struct hf_item *item)
{
    return hf_score_of(hf_load_u64(item->value.ptr));
}

/* A place between the items of a sorted set: before or after the one with this score and name, or all with this score.
 * The same in a stream, by place and name. */
struct hf_bound {
    uint64_t place; /* hf_score_order of the score */
    struct hf_slice name;
    bool has_name, is_after;
};
/* Number of items before it; 0 when the key is absent. */
uint64_t hf_store_items_before(struct hf_store *s, struct hf_slice key, const struct hf_bound *bound);

/* ---- changing ------------------------------------------------------------------------------------ */

/* The rest between begin and end only. The key must be absent or of the type; it gets this version. Bytes may not point
 * into the store's memory. */

/* Insert or replace in a hash or a set. True: it is new. */
bool hf_store_item_put(struct hf_store *s, struct hf_slice key, enum hf_type type, uint64_t version,
                       const struct hf_item *item);
/* The same in a sorted set. */
bool hf_store_score_put(struct hf_store *s, struct hf_slice key, uint64_t version, struct hf_slice name, double score);
/* By name: not from a list. False when it was absent or had expired. The key goes with its last item. */
bool hf_store_item_del(struct hf_store *s, struct hf_slice key, uint64_t version, struct hf_slice name);
/* Inserts into a list before the item of this rank; behind the last one when there are no more. */
void hf_store_list_insert(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank,
                          struct hf_slice value);
/* Replaces an item that is there. */
void hf_store_list_set(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, struct hf_slice value);
/* Removes n items from this rank on, which must be there. Takes no longer for many. */
void hf_store_list_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n);

/* Inserts an item into a stream, which has no such one. */
void hf_store_stream_add(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t place,
                         struct hf_slice name);
/* Replaces the item of this rank by one that stands at the same rank. */
void hf_store_stream_set(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t place,
                         struct hf_slice name);
/* As hf_store_list_cut. */
void hf_store_stream_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n);

/* Gives what `from` holds, of any type, to `to`, with its expiry or lease, in O(1) for collections and long strings;
 * `to` must be absent. */
void hf_store_rename(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version);
/* The same with `to` in another database. */
void hf_store_move(struct hf_store *s, struct hf_slice from, unsigned database, struct hf_slice to, uint64_t version);

#endif
