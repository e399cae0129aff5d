/* tree_node.h: the format of collections: roots, tree nodes, items, and the sums over them. These functions work on
 * bytes only, so they also serve to read closed files.
 *
 * A collection is a B+tree. The value of its key's row is SUM_BYTES of sums over all items (struct item_sum), followed
 * by the root. All other tree nodes are rows of table `nodes`. The first byte of a tree node holds its height and the
 * order of its tree (enum tree_order). An inner tree node continues with one struct child per child, in order. A leaf
 * has height 0 and continues with its items, in order:
 *
 *   ORDER_NAMES   sorted by (position, name). u48 position, u8 flags, then
 *                 bit 1 clear: u16 length of the name, u16 length of the value, i64 expiry if bit 0, name, value
 *                 bit 1 set:   u32 length of the name, u32 length of the value, i64 expiry if bit 0, u64 id of the
 *                              tree node that holds the item's canonical bytes, and their 16-byte hash
 *                 bit 2 set:   the position is the number in the name (position_of_number), not a hash of the name
 *                 All items at one position are in one leaf, so the position alone determines the path.
 *   ORDER_PLACES  in list order. u8 flags, then u16 length and value; or, if bit 1 is set, u32 length, u64 id and
 *                 the 16-byte hash
 *   ORDER_SCORES  sorted by (score, name). u64 score, then as in ORDER_PLACES, with the name instead of the value.
 *                 The value of such an item is its score
 *
 * A sorted set has two trees with the same items: the root of the tree of names, the root of the tree of scores, and
 * the u16 length of the second root. All integers are little-endian.
 *
 * The hash of an item is XXH3-128 of its canonical bytes: i64 expiry, u32 length of the name, name, value. The hash of
 * a tree is the sum of these hashes. For ORDER_PLACES it is a polynomial with the hashes as coefficients, so that lists
 * with the same elements in a different order differ. Neither depends on the shape of the tree, which may differ
 * between members. */
#ifndef HF_DISK_TREE_NODE_H
#define HF_DISK_TREE_NODE_H

#include "base/buf.h"

#include <stdint.h>

#define SUM_DIGEST_BYTES 24u /* count and hash: the part of a collection that the state digest covers */
#define SUM_BYTES        44u
#define CHILD_BYTES      (24u + SUM_BYTES)
#define CANON_ITEM       12u   /* canonical bytes before the name */
#define INLINE_MAX       1000u /* name and value of an item that is stored in its leaf */
#define POSITION_BITS    48u
#define SCORE_BYTES      8u
#define HEIGHT_MAX       24u
/* First bytes that replace the height. The tree node holds the canonical bytes of one large item ... */
#define NODE_ITEM     255u
#define NODE_NUMBERED 253u /* ... whose position is its number */
#define NODE_ELEMENT  252u /* ... of a list */
#define NODE_SCORED   251u /* ... of a tree of scores */
#define NODE_BELOW    254u /* only in table `dropped`: all tree nodes with a lower id */
/* The size of one chunk of a long string (store/long.c). With its header, a chunk fills two of SQLite's overflow pages
 * to 94 %. Larger chunks make scattered small changes more expensive, smaller ones make reading the whole string more
 * expensive. */
#define CHUNK_BYTES 8192u

enum tree_order { ORDER_NAMES = 0, ORDER_PLACES = 32, ORDER_SCORES = 64 };

struct item_sum {
    uint64_t count, hash[2];
    int64_t due;      /* earliest expiry, 0 = none expires */
    uint64_t bytes;   /* of names and values */
    uint32_t longest; /* name or value */
};

struct child {
    uint64_t id, first, last; /* positions or scores of its first and last item; 0 in a list */
    struct item_sum sum;
};

struct item {
    uint64_t position; /* or its score */
    int64_t expires_at_ms;
    uint32_t name_len, value_len;
    const uint8_t *name, *value; /* NULL: they are in the tree node `outside` */
    uint64_t outside, hash[2];   /* the hash is set only for such items */
    enum tree_order order;
    bool is_numbered;  /* its position is the number in its name */
    uint32_t at, size; /* in the leaf */
};

/* A reference to a tree node, as in table `dropped`. `check` is a hash of its expected content. */
#define REF_BYTES 17u
struct ref {
    uint8_t height;
    uint64_t id, check;
};

void sum_read(const uint8_t *p, struct item_sum *out);
void sum_write(uint8_t *p, const struct item_sum *sum);
/* Adds the sums of the items that follow those of `to`. */
void sum_add(enum tree_order order, struct item_sum *to, const struct item_sum *more);
/* Updates the hash of a leaf when the item at `rank` changes from the hash `old` to `new`. NULL for `old` is an
 * insertion, and for `new` a removal. Returns false if the hash must be recomputed from all items. */
bool sum_change_hash(enum tree_order order, struct item_sum *leaf, uint64_t rank, const uint64_t *old,
                     const uint64_t *new);

/* The position of an item whose name is a big-endian u32. An empty name has the last position; any other name returns
 * 0. */
uint64_t position_of_number(struct hf_slice name);
/* The position of an item that is not numbered. */
uint64_t position_of_name(struct hf_slice name, uint64_t key_seed, uint64_t mask);
#define POSITION_LAST ((1ull << POSITION_BITS) - 1)

static inline bool node_is_item(struct hf_slice node)
{
    return node.len != 0 && node.ptr[0] >= NODE_SCORED && node.ptr[0] != NODE_BELOW;
}
/* The first byte of the tree node that holds this large item. */
uint8_t node_of_item(const struct item *item);
static inline unsigned node_height(struct hf_slice body)
{
    return body.ptr[0] & 31u;
}
static inline enum tree_order node_order(struct hf_slice body)
{
    return (enum tree_order)(body.ptr[0] & ~31u);
}
/* Whether this first byte is that of a leaf or an inner tree node. */
static inline bool node_has_height(uint8_t first)
{
    return (first & 31u) <= HEIGHT_MAX && (first & ~31u) <= ORDER_SCORES;
}
static inline uint32_t node_children(struct hf_slice body)
{
    return (uint32_t)((body.len - 1) / CHILD_BYTES);
}
static inline const uint8_t *node_child_at(struct hf_slice body, uint32_t i)
{
    return body.ptr + 1 + (size_t)i * CHILD_BYTES;
}
void child_read(const uint8_t *p, struct child *out);
void child_write(uint8_t *p, const struct child *child);

/* Reads the item at offset `at` of a leaf; the first is at 1. Returns false at the end, or if the bytes are invalid. */
bool item_read(struct hf_slice leaf, uint32_t at, struct item *out);
/* Returns the offset of item number *n in a leaf. If the leaf has too few items, *n becomes the remainder. */
uint32_t item_skip(struct hf_slice leaf, uint64_t *n);
/* The same for a list, given the sums of the leaf. It takes one step if all elements have the same length. */
uint32_t element_skip(struct hf_slice leaf, const struct item_sum *sum, uint64_t *n);
/* Returns the offset of the first item at or after this position, and adds the number of skipped items to *n. In a list
 * it returns the first item. */
uint32_t item_seek(struct hf_slice leaf, uint64_t position, uint64_t *n);
/* The same for a set or a sorted set, given the sums of the leaf. It bisects if all members have the same length. */
uint32_t member_seek(struct hf_slice leaf, const struct item_sum *sum, bool has_scores, uint64_t position, uint64_t *n);
/* Stores the offsets of at most n_max consecutive items with this score, from `at` on, and then that of their end.
 * Returns their number. */
uint32_t item_list_ties(struct hf_slice leaf, uint32_t at, uint64_t score, uint32_t *offsets, uint32_t n_max);
/* Appends an item in its leaf format. For a large item, item->outside must be the id of its tree node. */
void item_write(struct hf_buf *to, const struct item *item);
/* Also works for large items. */
void item_hash(const struct item *item, uint64_t hash[2]);
/* Decodes the tree node of a large item. Returns false if it is damaged. */
bool item_open(struct hf_slice node, int64_t *expires_at_ms, struct hf_slice *name, struct hf_slice *value);
void item_hash_canon(struct hf_slice canon, uint64_t hash[2]);

/* Finds the roots in the value of a collection's row. `scores` is empty except for a sorted set. Returns false if the
 * lengths are invalid. */
#define SCORES_TAIL 2u /* bytes after the root of the scores */
bool node_roots(struct hf_slice value, bool is_sorted, struct hf_slice *items, struct hf_slice *scores);

/* Computes the sums of a tree node. If hash_is_known, the hash is left unchanged. Returns false if the tree node is
 * damaged. */
bool node_sum(struct hf_slice body, bool hash_is_known, struct child *out);
/* Updates the sums of a leaf, except the hash, when `put` replaces `gone`; either may be NULL. `after` is the changed
 * leaf. Returns false if the sums must be recomputed from all items. */
bool leaf_change(struct hf_slice after, const struct item *gone, const struct item *put, struct child *leaf);
/* Updates sums, except the hash, when the sums of one part change. Returns false if they must be recomputed from all
 * parts. */
bool sum_change_part(struct item_sum *sum, const struct item_sum *was, const struct item_sum *is);

struct ref ref_of_child(const struct child *child, uint8_t height);
struct ref ref_of_item(uint64_t id, uint64_t position, const uint64_t hash[2]);
void ref_put(struct hf_buf *to, const struct ref *ref);
struct ref ref_read(const uint8_t *p);
/* Appends the references that the tree node contains. */
void node_refs(struct hf_slice body, struct hf_buf *to);

#endif
