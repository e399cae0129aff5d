/* indexes.h: the writer's own maintenance of keys_by_expiry and keys_by_lease in a large state.
 *
 * SQLite changes an index together with each row. That is a random page for each key, and a row in a sorted run would
 * have no entry. A transaction can therefore detach both indexes from table `keys`, and change them in their own order
 * after the rows. They always describe the table with the runs applied (R759). */
#ifndef HF_DISK_INDEXES_H
#define HF_DISK_INDEXES_H

#include "disk/row.h"

enum { INDEX_BY_EXPIRY, INDEX_BY_LEASE, INDEXES };

struct index_changes {
    struct row_vec refs; /* the lowest bit of `hash` is set for an insertion */
    uint32_t n_sorted, n_written;
};

struct index_generation {
    bool is_detached;
    struct index_changes of[INDEXES];
    uint64_t n_changes, n_pending;
};

/* Call at the start of the transaction. The functions that change the indexes require it. */
void writer_detach_indexes(struct hf_writer *w);
/* Call before the commit and after an error. Does nothing unless the indexes are detached. */
void writer_attach_indexes(struct hf_writer *w);
/* Deletes all entries except those of realms, with about bytes_max of memory. */
void writer_clear_indexes(struct hf_writer *w, uint64_t bytes_max);
/* Records how a key of the generation changes the indexes. */
void writer_note_expiry(struct hf_writer *w, struct row *r);
/* Makes at most n_max of these changes, once all rows have their rowids. Returns true when none is left. */
bool writer_put_indexes(struct hf_writer *w, uint64_t n_max);
void index_generation_free(struct index_generation *g);

#endif
