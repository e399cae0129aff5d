/* tree.h: counted B+trees. disk/tree_node.h has the layout; the nodes are rows of the cache. Private to the folder.
 *
 *   tree.c         nodes in the cache, and finding
 *   tree_change.c  inserting, replacing and removing
 *
 * All functions take a collection's row that is in the cache, and poison the store when the tree is damaged. No row
 * leaves the cache meanwhile: room is made between the calls of items.h only. */
#ifndef HF_STORE_TREE_H
#define HF_STORE_TREE_H

#include "disk/tree_node.h"
#include "store/items.h"

#include <stdbool.h>
#include <stdint.h>

struct row;

/* Where in a tree. Rows move when they grow: at[0].row is where the key's row is after a change. */
struct step {
    struct row *row;
    uint32_t base, tail; /* bytes of the row's value before and behind the node */
    uint32_t index;      /* of the child that the way goes on to */
};
struct path {
    struct step at[HEIGHT_MAX + 1]; /* the root first, a leaf last */
    unsigned n;
    bool is_found; /* then item is it, else it would have its place at item.at */
    bool is_last;  /* the leaf is the last one */
    uint64_t rank; /* of the item in its leaf; not set by tree_find_from and _due */
    struct item item;
};

/* ---- finding ------------------------------------------------------------------------------------- */

uint64_t tree_position(const struct hf_store *s, struct hf_slice name);
bool tree_find(struct hf_store *s, struct row *root, uint64_t position, struct hf_slice name, struct path *out);
/* The item whose number stands at this position (disk/tree_node.h). */
bool tree_find_number(struct hf_store *s, struct row *root, uint64_t position, struct path *out);
/* The first item at this position or after it. */
bool tree_find_from(struct hf_store *s, struct row *root, uint64_t position, struct path *out);
/* The first of the items that expire first. */
bool tree_find_due(struct hf_store *s, struct row *root, struct path *out);
/* By number, from 0 on: of a list in its order, of a sorted set in the order of scores, of a stream in that of places.
 */
bool tree_find_rank(struct hf_store *s, struct row *root, uint64_t rank, struct path *out);
/* The place in a list before the item of this rank, or behind all. False when poisoned. */
bool tree_find_gap(struct hf_store *s, struct row *root, uint64_t rank, struct path *out);
/* The place in a sorted set or a stream that is behind all items before `bound`. is_found: the item behind it is just
 * the one. False when poisoned. */
bool tree_find_bound(struct hf_store *s, struct row *root, const struct hf_bound *bound, struct path *out);
/* Number of items before the path's end. */
uint64_t tree_rank(const struct path *p);
/* The next one in the same leaf; false behind the last. */
bool tree_next(struct path *p);
/* Name and value, wherever they are; borrowed until the next call on the store, or the next large item. */
bool tree_item(struct hf_store *s, const struct item *item, struct hf_item *out);
/* The same for one that is not worth a place in the cache; borrowed until the next one in any case. */
bool tree_item_once(struct hf_store *s, const struct item *item, struct hf_item *out);

/* ---- changing ------------------------------------------------------------------------------------ */

/* Replaces the item at the path's end, or inserts there. */
void tree_put(struct hf_store *s, struct path *p, const struct hf_item *item);
void tree_remove(struct hf_store *s, struct path *p);
/* Removes items of a list from this rank on, at most n and at least one; returns how many. at[0] of the path is set. */
uint64_t tree_cut(struct hf_store *s, struct row *root, uint64_t rank, uint64_t n, struct path *p);
/* Asserts that all counts and sums are right, and the sizes. Slow. */
void tree_check(struct hf_store *s, struct row *root);

/* ---- between the two files ----------------------------------------------------------------------- */

struct hf_slice step_body(const struct step *step);
void step_child(const struct step *parent, uint32_t index, struct child *out);
/* A node with this first byte; NULL when poisoned. */
struct row *tree_node(struct hf_store *s, uint64_t id, unsigned first);
/* Adds the child to the path. */
bool tree_go_down(struct hf_store *s, struct path *p, uint32_t index);
/* A path that ends at a root: that of the items, or of the scores of a sorted set. */
bool tree_start(struct hf_store *s, struct row *root, bool by_score, struct path *p);

#endif
