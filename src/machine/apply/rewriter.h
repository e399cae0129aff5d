/* rewriter.h: the interface by which commit.c shares the writer thread with rewrite.c. Loop thread, unless stated
 * otherwise. */
#ifndef HF_APPLY_REWRITER_H
#define HF_APPLY_REWRITER_H

#include "apply/internal.h"

/* Called before the first job. Deletes the file of a rewrite that a crash interrupted. */
void rewriter_open(struct hf_state *st);
/* Abandons the rewrite, because the state has failed or is closing. */
void rewriter_stop(struct hf_state *st);
/* Called after the state's threads have ended. Returns false if a restart will open a different file than the store
 * uses. */
bool rewriter_close(struct hf_state *st);
/* Called when a generation cannot be written, so that the space of the new file is released. */
void rewriter_on_disk_full(struct hf_state *st);
/* Called before the job that closes the current writer is submitted. */
void rewriter_leave_writer(struct hf_state *st);
/* Called when the swap with this number has completed. */
void rewriter_on_swap(struct hf_state *st, uint64_t database);
/* Called on the writer thread after a generation is written; rewriter_on_written follows on the loop. */
void rewriter_measure(struct rewriter *r, struct hf_writer *w);
void rewriter_on_written(struct hf_state *st);

/* While no generation is being written, these report whether the next one must wait, or should begin at once. */
bool rewriter_holds_writer(const struct hf_state *st);
bool rewriter_wants_commit(const struct hf_state *st);
/* Returns min-free-disk, or 0 until the rewrite is enabled. */
uint64_t rewriter_spare_bytes(const struct hf_state *st);
/* Reports whether the writer thread has a rewrite job. */
bool rewriter_is_at_work(const struct hf_state *st);
/* Submits the next step, if any. Called when no generation is in progress. */
void rewriter_go_on(struct hf_state *st);

#endif
