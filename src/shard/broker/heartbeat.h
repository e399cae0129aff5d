/* heartbeat.h: the sessions of the members of consumer groups. The leader answers all heartbeats, keeps their times in
 * memory, and expels a member that has been silent for its session timeout. After an election every session starts
 * anew, so a failover causes no rebalance. Loop thread only. */
#ifndef HF_BROKER_HEARTBEAT_H
#define HF_BROKER_HEARTBEAT_H

#include "broker/broker.h"

struct hf_heartbeats;

struct hf_heartbeats *hf_heartbeats_open(struct hf_broker *b);
/* Call it after the dispatcher is closed. Accepts NULL. */
void hf_heartbeats_close(struct hf_heartbeats *h);

#endif
