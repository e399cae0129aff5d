/* internal.h: what the files of this folder share.
 *
 *   rows.c    HF.SHARD and the internal commands
 *   step.c    the encoding of steps and of the settings beside the map
 *   change.c  the changes of the map, and the lock
 *   drop.c    the search for the data of other shards, and its deletion
 *   sizes.c   the sizes of the slots
 *   fork.c    the command that makes the state of a parent that of its child */
#ifndef HF_PLACEMENT_INTERNAL_H
#define HF_PLACEMENT_INTERNAL_H

#include "placement/step.h"

/* step.c */
/* The text is borrowed. Returns false if the payload is malformed. */
bool placement_read_step(struct hf_reader *in, struct hf_map_step *out);
void placement_put_cleanup(struct hf_buf *out, const struct hf_cleanup *c);

/* change.c */
void placement_apply_step(struct hf_apply_ctx *cx, enum hf_placement_op op, const struct hf_map_step *step,
                          struct hf_reply *out);

/* sizes.c */
void placement_read_sizes(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);

/* drop.c */
int placement_plan_drop(struct hf_plan *plan, const struct hf_args *args);
void placement_apply_drop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

#endif
