/* wrong.h: injects a wrong apply, for tests of replica comparison. In a build with the option crash_points, a node with
 * HOLDFAST_WRONG_APPLY=TEXT in its environment applies each command that contains TEXT as if the lowest bit of the last
 * byte of TEXT were inverted. The journal is not affected. Other builds omit this code. */
#ifndef HF_APPLY_WRONG_H
#define HF_APPLY_WRONG_H

#include "base/buf.h"
#include "base/build_options.h"

/* Returns the payload, or a changed copy that is valid until the next call on this thread. A payload of more than 4 KiB
 * is never changed. */
#if HF_CRASH_POINTS
struct hf_slice hf_wrong_payload(struct hf_slice payload);
/* Reaches the crash point "apply-marked" if the payload contains the text of HOLDFAST_MARKED_APPLY. */
void hf_wrong_reach(struct hf_slice payload);
#else
#define hf_wrong_reach(payload)   ((void)0)
#define hf_wrong_payload(payload) (payload)
#endif

#endif
