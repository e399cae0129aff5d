/* gate.h: decides how far writes may take the size beyond maxmemory while eviction catches up. It only computes.
 *
 * The size is known for applied entries, and estimated for writes in flight. Their sum may reach a ceiling slightly
 * above the limit. If the size is far above the limit, for example because that was lowered, the ceiling starts at the
 * size and sinks by half of what is evicted, so that writes continue while the size falls. */
#ifndef HF_EVICTOR_GATE_H
#define HF_EVICTOR_GATE_H

#include "dispatch/dispatch.h"

/* Initialize it with gate_reset. */
struct gate {
    uint64_t limit;
    uint64_t ceiling;               /* 0 = eviction is not known to be possible */
    double factor;                  /* by which recent writes have exceeded their estimate */
    uint64_t last_size, last_ended; /* at the previous call of gate_has_room */
};

void gate_reset(struct gate *g, uint64_t limit);
/* Changes the limit, and keeps what the gate has learned. */
void gate_move(struct gate *g, uint64_t limit);
/* Whether another write may start. */
bool gate_has_room(struct gate *g, uint64_t size, struct hf_growing growing);
/* An eviction of this many bytes has been applied. */
void gate_on_evicted(struct gate *g, uint64_t size, uint64_t bytes);
/* Starts the ceiling at this size. */
void gate_lift(struct gate *g, uint64_t size);

#endif
