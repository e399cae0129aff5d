/* redo_disk.h: redo files in memory. None is ever deleted or cut when it begins anew, as a power loss may have it: what
 * is left of earlier times must do no harm. */
#ifndef HF_TESTS_STORE_REDO_DISK_H
#define HF_TESTS_STORE_REDO_DISK_H

#include "fixture.h"

#include "base/util.h"

struct redo_file {
    uint64_t base;
    struct hf_buf bytes;
};

/* Begins as zeros. */
struct redo_disk {
    struct redo_file *at;
    unsigned n;
    unsigned open; /* which one is read or written */
    size_t written;
    unsigned n_opened;             /* by the last restoring, files that were there */
    unsigned n_restored, n_merged; /* restorings that came forward; those that looked into a second file */
};

void redo_disk_free(struct redo_disk *d);
/* NULL when there is none. */
struct hf_buf *redo_disk_file(struct redo_disk *d, uint64_t base);
/* Make one piece, if one is due. */
void redo_disk_save(struct redo_disk *d, struct hf_store *s);
/* Make pieces up to a point, if there is to be a file. */
void redo_disk_complete(struct redo_disk *d, struct hf_store *s);
/* step_writer with the pieces that a node makes beside it. */
enum wrote redo_disk_step_writer(struct redo_disk *d, struct hf_store *s, uint64_t n);
/* Restore a store that was just opened, which saves from rows_min changed rows on; return the index that it has. */
uint64_t redo_disk_restore(struct redo_disk *d, struct hf_store *s, uint32_t rows_min, uint64_t index_max);
/* Sometimes cut one of the newest files short, or change a byte of it. */
void redo_disk_shake(struct redo_disk *d, struct hf_prng *p);

#endif
