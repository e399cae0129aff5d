/* distributor.h: sends the common log (common/common.h) from shard 0 to the other shards, and delays the replies of its
 * commands until they have applied it. It does nothing unless the cluster is sharded and this node leads shard 0, or
 * still has such replies. Loop thread only. */
#ifndef HF_DISTRIBUTOR_DISTRIBUTOR_H
#define HF_DISTRIBUTOR_DISTRIBUTOR_H

#include "mesh/mesh.h"

struct hf_distributor;

struct hf_distributor *hf_distributor_open(struct hf_env *env, struct hf_state *state, struct hf_mesh *mesh,
                                           struct hf_dispatcher *dispatcher, struct hf_stats *stats);
/* Closes its lanes. Call it before closing the state. Accepts NULL. */
void hf_distributor_stop(struct hf_distributor *t);
/* Ends the delayed replies. Call it after closing the state, and before the dispatcher. Accepts NULL. */
void hf_distributor_close(struct hf_distributor *t);
void hf_distributor_on_role(void *data, uint64_t led_term);
void hf_distributor_on_setting(void *data, struct hf_slice name, struct hf_slice value);

/* On the leader of shard 0: the number of changes that this shard has not confirmed. Elsewhere 0; any node can compare
 * the positions that HF_COMMAND_COMMON_HEAD returns. */
uint64_t hf_distributor_lag(const struct hf_distributor *t, uint32_t shard);
/* Likewise, the time for which it has lacked changes without confirming any. */
uint64_t hf_distributor_stalled_ms(const struct hf_distributor *t, uint32_t shard);

#endif
