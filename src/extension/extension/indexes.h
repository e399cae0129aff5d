/* indexes.h: refuses the indexes that this program would compute differently from the library in the database's record
 * (R736). Every use of an index begins at its root page, so the rest of the database stays usable. Results are SQLite's
 * codes. */
#ifndef HF_EXTENSION_INDEXES_H
#define HF_EXTENSION_INDEXES_H

#include "base/buf.h"

#define INDEXES_RETRY    (-1)
#define INDEXES_ATTEMPTS 10

struct file;
struct watched_index;

/* Zeroed: nothing is known. */
struct indexes {
    struct watched_index *watched; /* those that are not known to agree */
    bool is_listed;                /* for the following values */
    uint32_t cookie;
    uint64_t library;
    bool has_suspects;
    bool is_probing; /* a callback of the program can use the connection meanwhile */
};

/* Call it for each new snapshot, before SQLite reads it. If the leader had to verify the indexes first, it releases
 * the writer and returns INDEXES_RETRY, and the caller must take a later snapshot. */
int indexes_begin(struct file *f, bool may_retry);
/* Call it before SQLite receives a page of the snapshot. Its buffer must be filled, since a callback can read it. */
int indexes_check_read(struct file *f, uint32_t number);
/* Checks the indexes that the draft adds, and those of the tables that the transaction has used. */
int indexes_check_commit(struct file *f, bool changes_schema);
/* Call it when the snapshot ends. */
void indexes_end(struct file *f);
void indexes_free(struct indexes *x);

#endif
