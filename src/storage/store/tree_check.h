/* tree_check.h: verification of the trees in a database file. Private to src/storage/store. */
#ifndef HF_STORE_TREE_CHECK_H
#define HF_STORE_TREE_CHECK_H

#include "disk/file.h"
#include "disk/tree_node.h"

/* Sums over the collections of a file. The sums of several threads can be added; in a sound file they end as zero. */
struct tree_sums {
    uint64_t nodes; /* existing tree nodes minus referenced ones */
    uint64_t check; /* the same for the hashes of their content */
    uint64_t due;   /* item expiries in rows minus those in table `due` */
};
struct tree_check {
    sqlite3 *db;
    uint64_t key_seed;
    struct tree_sums sums;
    bool has_tables;
    int64_t first_node; /* all tree nodes with a lower id are garbage */
    int64_t last_node;  /* of the numbered databases */
    uint64_t position_mask;
};
int trees_start(const struct refusal *r, uint64_t key_seed, struct tree_check *out);
/* Returns false if the collection's value is damaged. */
bool trees_add_row(struct tree_check *t, unsigned database, enum hf_type type, struct hf_slice key,
                   struct hf_slice value);
/* Adds at most n_max tree nodes with *next <= id <= last, and advances *next; it exceeds `last` at the end. `last` must
 * be below INT64_MAX. */
int trees_add_nodes(const struct refusal *r, struct tree_check *t, int64_t *next, int64_t last, unsigned n_max);
/* Adds the tables `dropped` and `due`, and checks the sums. */
int trees_finish(const struct refusal *r, struct tree_check *t);

#endif
