/* scheduler.h: the leader's duty that fires the timers that are due (timer/timer.h), and counts all of them. Loop
 * thread only. */
#ifndef HF_SCHEDULER_SCHEDULER_H
#define HF_SCHEDULER_SCHEDULER_H

#include "broker/broker.h"

struct hf_scheduler;

/* Both are borrowed. */
struct hf_scheduler *hf_scheduler_open(struct hf_broker *broker, struct hf_rights *rights);
/* Call it after hf_broker_stop and hf_state_close. Accepts NULL. */
void hf_scheduler_close(struct hf_scheduler *s);

#endif
