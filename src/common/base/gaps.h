/* gaps.h: memory that has been freed but is still resident. The heap of each thread keeps its peak, so work on
 * different threads can add up to the limit of a control group. Returning the gaps to the system delays all threads
 * that allocate, so it happens only near that limit. Not for the loop thread. */
#ifndef HF_BASE_GAPS_H
#define HF_BASE_GAPS_H

#include <stdint.h>

/* Call it regularly, on one thread, with the node's memory. */
void hf_gaps_watch(uint64_t node_bytes);
/* Reports whether the resident heap can grow by `bytes` within `limit`, if necessary after returning the gaps. */
bool hf_gaps_leave_room(uint64_t bytes, uint64_t limit);

#endif
