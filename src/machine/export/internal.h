/* internal.h: declarations shared by the files of this folder.
 *
 *   export.c  the file, and all keys except streams
 *   stream.c  streams
 *   loss.c    counts and describes what the file lacks
 *   target.c  the formats of server releases */
#ifndef HF_EXPORT_INTERNAL_H
#define HF_EXPORT_INTERNAL_H

#include "export/export.h"

struct export_run {
    struct hf_export *e;
    struct hf_store *store;
    struct hf_buf out; /* not passed to e->write yet */
    uint32_t n_steps;  /* since the last call of e->write */
    int rc;
};

/* Call after each element, also from a callback of the store. Writes `out` when it is large. Returns false if the
 * export has failed. */
bool export_step(struct export_run *run);
/* Fails the export unless a count in the file matches what followed it. */
void export_check_count(struct export_run *run, uint64_t announced, uint64_t written);
/* Appends the value of a stream. */
void export_stream(struct export_run *run, struct hf_slice key);

/* Counts one object. `database` is that of a key, else 0. */
void export_note_loss(struct hf_export *e, enum hf_export_loss loss, unsigned database, struct hf_slice name);

#endif
