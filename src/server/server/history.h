/* history.h: the samples of HF.HISTORY: one row of figures every ten seconds for the last hour, derived from the
 * node's metrics. Loop thread only. */
#ifndef HF_SERVER_HISTORY_H
#define HF_SERVER_HISTORY_H

#include "base/env.h"
#include "base/stats.h"
#include "command/command.h"
#include "command/status.h"

struct hf_history; /* opaque */

#define HF_HISTORY_STEP_MS 10000u
#define HF_HISTORY_ROWS    360u

/* `status` is as in hf_admin_config. `env` and `stats` are borrowed. */
struct hf_history *hf_history_open(struct hf_env *env, struct hf_stats *stats,
                                   struct hf_node_status *(*status)(void *data), void *data);
/* Builds the reply to HF.HISTORY for the given number of seconds. */
void hf_history_reply(const struct hf_history *h, uint32_t seconds, struct hf_reply *out);
void hf_history_close(struct hf_history *h); /* accepts NULL */

#endif
