/* tree_check.h: verification of the trees in a database file. Private to src/storage/store. */
#ifndef HF_STORE_TREE_CHECK_H
#define HF_STORE_TREE_CHECK_H

#include "disk/file.h"
#include "disk/tree_node.h"

/* tree_check.c: sums over what a file has of collections. Threads add up theirs; all zero at the end when it is right.
 */
struct tree_sums {
    uint64_t nodes; /* those there are, minus those that something refers to */
    uint64_t check; /* likewise */
    uint64_t due;   /* expiries that rows state, minus those in table `due` */
};
struct tree_check {
    sqlite3 *db;
    uint64_t key_seed;
    struct tree_sums sums;
    bool has_tables;
    int64_t first_node; /* those below are to be freed, whatever they are */
    int64_t last_node;
    uint64_t position_mask;
};
int trees_start(const struct refusal *r, uint64_t key_seed, struct tree_check *out);
/* False when the collection's value is damaged. */
bool trees_add_row(struct tree_check *t, unsigned database, enum hf_type type, struct hf_slice key,
                   struct hf_slice value);
/* At most n_max nodes with *next <= id <= last; *next becomes the id to go on from, > last at the end. last may not be
 * the greatest number there is. */
int trees_add_nodes(const struct refusal *r, struct tree_check *t, int64_t *next, int64_t last, unsigned n_max);
/* The other two tables, and the end. */
int trees_finish(const struct refusal *r, struct tree_check *t);

#endif
