/* tree_node.h: the bytes of a collection: what a root, a node and an item look like, and what is summed up over them.
 * Functions on bytes alone, no store: reading the files that nobody has open needs them, too.
 *
 * A collection is a B+tree. The value of its key's row is SUM_BYTES of sums over all items (struct item_sum), and then
 * the root. All other nodes are rows of table `nodes`. A node begins with a byte: its height, and how its tree is
 * ordered (enum tree_order). For each child of a node with a height above 0 a struct child follows, in order. A leaf
 * has height 0 and its items, in order:
 *
 *   ORDER_NAMES   (position, name). u48 position, u8 flags, then
 *                 flag 1 not set: u16 length of the name, u16 length of the value, i64 expiry if flag 0, name, value
 *                 flag 1 set:     u32 length of the name, u32 length of the value, i64 expiry if flag 0, u64 node that
 *                                 has the item's canonical bytes, and 16 bytes of their hash
 *                 flag 2 set:     the position is the number in the name (position_of_number), not a hash of the name
 *                 All items of one position are in one leaf, so a position is all that it takes to find the way.
 *   ORDER_PLACES  as they were put. u8 flags, then u16 length and value, or with flag 1 u32 length, u64 node, 16 bytes
 *                 of the hash
 *   ORDER_SCORES  (score, name). u64 score, then the same as in ORDER_PLACES, with the name in place of the value. The
 *                 value of such an item is its score
 *
 * A sorted set has two trees with the same items: first one of names, then one of scores and the u16 length of that
 * root. All integers are little-endian.
 *
 * The hash of an item is XXH3-128 of its canonical bytes: i64 expiry, u32 length of the name, name, value. A tree has
 * the sum of these hashes; for ORDER_PLACES it is a polynomial with the hashes as its coefficients, so that two lists
 * with the same elements in another order differ. Neither depends on the shape of the tree, which may differ from
 * member to member. */
#ifndef HF_DISK_TREE_NODE_H
#define HF_DISK_TREE_NODE_H

#include "base/buf.h"

#include <stdbool.h>
#include <stdint.h>

#define SUM_DIGEST_BYTES 24u /* count and hash: what the digest of the state has of a collection */
#define SUM_BYTES        44u
#define CHILD_BYTES      (24u + SUM_BYTES)
#define CANON_ITEM       12u   /* canonical bytes before the name */
#define INLINE_MAX       1000u /* name and value of an item that lies in its leaf */
#define POSITION_BITS    48u
#define SCORE_BYTES      8u
#define HEIGHT_MAX       24u
/* In place of the height: the node has the canonical bytes of one large item ... */
#define NODE_ITEM     255u
#define NODE_NUMBERED 253u /* ... whose position is its number */
#define NODE_ELEMENT  252u /* ... of a list */
#define NODE_SCORED   251u /* ... of a tree of scores */
#define NODE_BELOW    254u /* in table dropped only: all nodes below the id */
/* Bytes of a long string that one item has (long.c). With its header, a chunk fills two overflow pages of SQLite to
 * 94 %. Larger ones cost more where single bytes change here and there, smaller ones where the whole string is read. */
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
    const uint8_t *name, *value; /* NULL: they are in node `outside` */
    uint64_t outside, hash[2];   /* the hash is set for those only */
    enum tree_order order;
    bool is_numbered;  /* where it stands follows from the number in its name */
    uint32_t at, size; /* in the leaf */
};

/* Where a list of nodes to be freed names one. `check` sums up what the node has to have in it. */
#define REF_BYTES 17u
struct ref {
    uint8_t height;
    uint64_t id, check;
};

void sum_read(const uint8_t *p, struct item_sum *out);
void sum_write(uint8_t *p, const struct item_sum *sum);
/* Adds what stands to the right. */
void sum_add(enum tree_order order, struct item_sum *to, const struct item_sum *more);
/* What the hash of a leaf becomes when `new` takes the place of item number `rank` of it, whose hash is `old`. Without
 * old it is inserted there, without new the old one is removed. False: that takes all items of the leaf. */
bool sum_change_hash(enum tree_order order, struct item_sum *leaf, uint64_t rank, const uint64_t *old,
                     const uint64_t *new);

/* Where an item stands whose name is its number in 4 bytes, the highest first, or is empty: that one is the last of
 * all. 0 for any other name. */
uint64_t position_of_number(struct hf_slice name);
/* Where all others stand. */
uint64_t position_of_name(struct hf_slice name, uint64_t key_seed, uint64_t mask);
#define POSITION_LAST ((1ull << POSITION_BITS) - 1)

static inline bool node_is_item(struct hf_slice node)
{
    return node.len != 0 && node.ptr[0] >= NODE_SCORED && node.ptr[0] != NODE_BELOW;
}
/* In place of the height, for an item that has a node of its own. */
uint8_t node_of_item(const struct item *item);
static inline unsigned node_height(struct hf_slice body)
{
    return body.ptr[0] & 31u;
}
static inline enum tree_order node_order(struct hf_slice body)
{
    return (enum tree_order)(body.ptr[0] & ~31u);
}
/* Whether a node with this first byte is a part of a tree. */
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

/* The item at `at` of a leaf (1 = the first). False at the end, and where the bytes make no sense. */
bool item_read(struct hf_slice leaf, uint32_t at, struct item *out);
/* Where the item number *n of a leaf is. *n becomes what is left of it when there are not so many. */
uint32_t item_skip(struct hf_slice leaf, uint64_t *n);
/* The same in a list, with the sums of the leaf: one step where all elements have the same length. */
uint32_t element_skip(struct hf_slice leaf, const struct item_sum *sum, uint64_t *n);
/* Where the first item of a leaf is that stands at this position or behind it; *n grows by the number of those before.
 * In a list that is the first item. */
uint32_t item_seek(struct hf_slice leaf, uint64_t position, uint64_t *n);
/* Appends an item as it lies in its leaf: item->outside names the node when it is too large for that. */
void item_write(struct hf_buf *to, const struct item *item);
/* Also of those outside. */
void item_hash(const struct item *item, uint64_t hash[2]);
void item_canon(struct hf_buf *to, int64_t expires_at_ms, struct hf_slice name, struct hf_slice value);
/* What is in the node of a large item. False when it is damaged. */
bool item_open(struct hf_slice node, int64_t *expires_at_ms, struct hf_slice *name, struct hf_slice *value);
void item_hash_canon(struct hf_slice canon, uint64_t hash[2]);

/* The roots in the value of a collection's row. `scores` is empty but for a sorted set. False: they do not fit. */
#define SCORES_TAIL 2u /* bytes behind the root of the scores */
bool node_roots(struct hf_slice value, bool is_sorted, struct hf_slice *items, struct hf_slice *scores);

/* Sums over a node, without the hash when that is known (hash_is_known: left as it is). False when the node is damaged.
 */
bool node_sum(struct hf_slice body, bool hash_is_known, struct child *out);
/* What the sums of a leaf become, without the hash, when `put` takes the place of `gone` in it; either may be NULL.
 * `after` is the leaf with that. False: that takes all of its items. */
bool leaf_change(struct hf_slice after, const struct item *gone, const struct item *put, struct child *leaf);
/* What sums become, without the hash, when those of a part of their items change. False: that takes all parts. */
bool sum_change_part(struct item_sum *sum, const struct item_sum *was, const struct item_sum *is);

struct ref ref_of_child(const struct child *child, uint8_t height);
struct ref ref_of_item(uint64_t id, uint64_t position, const uint64_t hash[2]);
void ref_put(struct hf_buf *to, const struct ref *ref);
struct ref ref_read(const uint8_t *p);
/* Appends what the node refers to. */
void node_refs(struct hf_slice body, struct hf_buf *to);

#endif
