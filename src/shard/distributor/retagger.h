/* retagger.h: on the leader of shard 0, runs the steps of topic/retag.h for one topic at a time. Private to this
 * folder.
 */
#ifndef HF_DISTRIBUTOR_RETAGGER_H
#define HF_DISTRIBUTOR_RETAGGER_H

#include "mesh/mesh.h"

struct retagger;

struct retagger *retagger_open(struct hf_env *env, struct hf_state *state, struct hf_mesh *mesh);
/* As for the distributor. */
void retagger_stop(struct retagger *r);
void retagger_close(struct retagger *r);
/* Call it when the role or HF_SETTING_HOLD has changed. led_term is 0 unless this node leads shard 0. */
void retagger_update(struct retagger *r, uint64_t led_term);
/* Replaces hf_delay_end. It first makes the changes for which the reply has HF_RETAG_NEEDED. */
void retagger_finish(struct retagger *r, struct hf_dispatch_req *req);

#endif
