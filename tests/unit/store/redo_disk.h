/* redo_disk.h: in-memory redo files. A file is never deleted, or truncated when it is reused, as may happen after a
 * power loss: stale content must be harmless. */
#ifndef HF_TESTS_STORE_REDO_DISK_H
#define HF_TESTS_STORE_REDO_DISK_H

#include "fixture.h"

#include "base/util.h"

struct redo_file {
    uint64_t base;
    struct hf_buf bytes;
};

/* Starts zeroed. */
struct redo_disk {
    struct redo_file *at;
    unsigned n;
    unsigned open; /* the file being read or written */
    size_t written;
    unsigned n_opened;             /* existing files that the last restore opened */
    unsigned n_restored, n_merged; /* restores that advanced the index; those that read a second file */
};

void redo_disk_free(struct redo_disk *d);
/* NULL when there is none. */
struct hf_buf *redo_disk_file(struct redo_disk *d, uint64_t base);
/* Make one piece, if one is due. */
void redo_disk_save(struct redo_disk *d, struct hf_store *s);
/* Make pieces up to a point, if there is to be a file. */
void redo_disk_complete(struct redo_disk *d, struct hf_store *s);
/* Run step_writer, and make the pieces that a node would make meanwhile. */
enum wrote redo_disk_step_writer(struct redo_disk *d, struct hf_store *s, uint64_t n);
/* Restore a newly opened store, which saves redo data from rows_min changed rows on. Return its resulting index. */
uint64_t redo_disk_restore(struct redo_disk *d, struct hf_store *s, uint32_t rows_min, uint64_t index_max);
/* Occasionally truncate one of the newest files, or change a byte of it. */
void redo_disk_shake(struct redo_disk *d, struct hf_prng *p);

#endif
