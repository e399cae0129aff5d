/* compactor.h: the leader's duty that compacts topics with cleanup.policy=compact, one partition at a time. It decodes
 * blocks on the thread "hf-cleaner", and sends the remaining records through the log (topic/compact.h). Loop thread
 * only.
 *
 *   compactor.c   the duty: commands, reads of blocks, and the thread
 *   pass.c        one pass over a partition, without any I/O
 *   keys.c        the last offset of each key */
#ifndef HF_COMPACTOR_COMPACTOR_H
#define HF_COMPACTOR_COMPACTOR_H

#include "broker/broker.h"

struct hf_compactor;

struct hf_compactor *hf_compactor_open(struct hf_broker *broker);
/* Call it after hf_broker_stop and hf_state_close. Accepts NULL. */
void hf_compactor_close(struct hf_compactor *c);

#endif
