/* stall.h: reports an entry that has ended earlier starts of this node, or that it has been applying for seconds: in
 * the log, the status and the metrics. It never changes what is applied. Loop thread only. */
#ifndef HF_SERVER_STALL_H
#define HF_SERVER_STALL_H

#include "replica/replica.h"

struct hf_stall;

/* Call before the replica opens the directory. It only reads. */
struct hf_stall *hf_stall_open(struct hf_env *env, const char *dir);
/* Call for a replica that is not idle, before the loop runs. */
void hf_stall_start(struct hf_stall *s, struct hf_replica *node, struct hf_stats *stats);
/* Adds to a status. Does nothing before hf_stall_start. */
void hf_stall_report(struct hf_stall *s, struct hf_node_status *status);
/* Call after the replica is closed. Accepts NULL. */
void hf_stall_close(struct hf_stall *s);

#endif
