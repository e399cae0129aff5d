/* rewriter.h: how commit.c shares the writer's thread with rewrite.c. The loop's, unless stated otherwise. */
#ifndef HF_APPLY_REWRITER_H
#define HF_APPLY_REWRITER_H

#include "apply/internal.h"

/* Before the first job. Deletes the file of a rewrite that a crash has ended. */
void rewriter_open(struct hf_state *st);
/* The state has failed or is closing: abandon the rewrite. */
void rewriter_stop(struct hf_state *st);
/* After the state's threads have ended. False: a start opens another file than the store has. */
bool rewriter_close(struct hf_state *st);
/* A generation cannot be written: the space of the new file is needed. */
void rewriter_on_disk_full(struct hf_state *st);
/* Before the end of the present writer is submitted. */
void rewriter_leave_writer(struct hf_state *st);
/* The swap with this number is done. */
void rewriter_on_swap(struct hf_state *st, uint64_t database);
/* On the writer's thread, when a generation is written; rewriter_on_written follows on the loop. */
void rewriter_measure(struct rewriter *r, struct hf_writer *w);
void rewriter_on_written(struct hf_state *st);

/* While no generation is being written: whether the next one has to wait, or should begin at once. */
bool rewriter_holds_writer(const struct hf_state *st);
bool rewriter_wants_commit(const struct hf_state *st);
/* Whether the writer's thread has a job of the rewrite. */
bool rewriter_is_at_work(const struct hf_state *st);
/* No generation is on its way: submit the next step, if there is one. */
void rewriter_go_on(struct hf_state *st);

#endif
