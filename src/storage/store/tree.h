/* tree.h: counted B+trees. disk/tree_node.h describes the format; tree nodes are rows of the cache. Private to this
 * folder.
 *
 *   tree.c         loading tree nodes, and lookups
 *   tree_change.c  insertion, replacement and removal
 *
 * All functions take the cached row of a collection, and poison the store if the tree is damaged. No row is evicted
 * meanwhile: eviction happens only between the calls of items.h. */
#ifndef HF_STORE_TREE_H
#define HF_STORE_TREE_H

#include "disk/tree_node.h"
#include "store/items.h"

#include <stdint.h>

struct row;

/* One level of a path through a tree. Rows move when they grow, so after a change at[0].row is the key's current
 * row. */
struct step {
    struct row *row;
    uint32_t base, tail; /* bytes of the row's value before and after the tree node */
    uint32_t index;      /* of the next child on the path */
};
struct path {
    struct step at[HEIGHT_MAX + 1]; /* the root first, a leaf last */
    unsigned n;
    bool is_found; /* if false, item.at is the insertion point */
    bool is_last;  /* the leaf is the last one */
    uint64_t rank; /* of the item in its leaf; not set by tree_find_from and _due */
    struct item item;
};

/* ---- finding ------------------------------------------------------------------------------------- */

uint64_t tree_position(const struct hf_store *s, struct hf_slice name);
bool tree_find(struct hf_store *s, struct row *root, uint64_t position, struct hf_slice name, struct path *out);
/* Finds the numbered item at this position (disk/tree_node.h). */
bool tree_find_number(struct hf_store *s, struct row *root, uint64_t position, struct path *out);
/* The first item at this position or after it. */
bool tree_find_from(struct hf_store *s, struct row *root, uint64_t position, struct path *out);
/* The first of the items that expire first. */
bool tree_find_due(struct hf_store *s, struct row *root, struct path *out);
/* Finds an item by its 0-based rank: in list order, by score in a sorted set, by place in a stream. */
bool tree_find_rank(struct hf_store *s, struct row *root, uint64_t rank, struct path *out);
/* Finds the insertion point before this rank in a list, or the end. Returns false if the store is poisoned. */
bool tree_find_gap(struct hf_store *s, struct row *root, uint64_t rank, struct path *out);
/* Finds the insertion point after all items that precede `bound` in a sorted set or stream. is_found is set if the next
 * item matches exactly. Returns false if the store is poisoned. */
bool tree_find_bound(struct hf_store *s, struct row *root, const struct hf_bound *bound, struct path *out);
/* The number of items before the end of the path. */
uint64_t tree_rank(const struct path *p);
/* Advances within the leaf. Returns false after its last item. */
bool tree_next(struct path *p);
/* Returns the name and value, even of a large item. They are borrowed until the next call on the store or the next
 * large item. */
bool tree_item(struct hf_store *s, const struct item *item, struct hf_item *out);
/* The same without caching a large item. The result is borrowed until the next item. */
bool tree_item_once(struct hf_store *s, const struct item *item, struct hf_item *out);

/* ---- changing ------------------------------------------------------------------------------------ */

/* Replaces the item at the path's end, or inserts there. */
void tree_put(struct hf_store *s, struct path *p, const struct hf_item *item);
void tree_remove(struct hf_store *s, struct path *p);
/* Removes between 1 and n items from this rank on, and returns their number. Sets p->at[0]. In a sorted set, it changes
 * only the tree of scores. */
uint64_t tree_cut(struct hf_store *s, struct row *root, uint64_t rank, uint64_t n, struct path *p);
/* In a tree of names, removes the chosen items from the path's item to the end of its leaf. Returns the position from
 * which to continue; 0 = finished. */
uint64_t tree_sweep(struct hf_store *s, struct path *p, hf_store_item_cb is_removed, void *data);
/* Makes the bytes of a tree node refer to new copies of everything below it. Unlike the others, it may evict rows. */
void tree_copy_below(struct hf_store *s, uint8_t *bytes, uint32_t len);
/* Asserts that all counts and sums are right, and the sizes. Slow. */
void tree_check(struct hf_store *s, struct row *root);

/* ---- shared by the two files --------------------------------------------------------------------- */

struct hf_slice step_body(const struct step *step);
void step_child(const struct step *parent, uint32_t index, struct child *out);
/* Returns the tree node, which must have this first byte, or NULL if the store is poisoned. */
struct row *tree_node(struct hf_store *s, uint64_t id, unsigned first);
/* Adds the child to the path. */
bool tree_go_down(struct hf_store *s, struct path *p, uint32_t index);
/* Starts a path at the root of the items, or at the root of a sorted set's scores. */
bool tree_start(struct hf_store *s, struct row *root, bool by_score, struct path *p);

#endif
