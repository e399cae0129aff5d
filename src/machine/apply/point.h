/* point.h: keeps the state of a restore point (command/point.h) in the database's file until a copy holds it. Entries
 * continue to be applied in memory meanwhile. Loop thread. */
#ifndef HF_APPLY_POINT_H
#define HF_APPLY_POINT_H

#include "apply/apply.h"

enum hf_point_step {
    HF_POINT_NONE,    /* also if the point was void, or memory ran short before it */
    HF_POINT_WANTED,  /* a generation is still being written */
    HF_POINT_AWAITED, /* the writer is idle, and stays so until the point */
    HF_POINT_KEPT,    /* the next commit, or the last one, is at the point. No other follows */
};

/* Replaces any earlier point. The caller must release it in time, because nothing else is committed until then. */
void hf_state_await_point(struct hf_state *st, uint64_t id);
void hf_state_release_point(struct hf_state *st);
/* Sets *index with HF_POINT_KEPT. */
enum hf_point_step hf_state_point(const struct hf_state *st, uint64_t *index);

#endif
