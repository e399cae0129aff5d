/* group_consumers.h: what JoinGroup shares with ConsumerGroupHeartbeat. */
#ifndef HF_KAFKA_GROUP_CONSUMERS_H
#define HF_KAFKA_GROUP_CONSUMERS_H

#include "kafka/api.h"

/* In Kafka's form: a slash and the address, without the port. */
struct hf_slice hf_kafka_client_host(struct hf_kafka_call *call);
/* Reports whether the user may read all topics in the metadata of a classic consumer. False if it is malformed. */
bool hf_kafka_may_subscribe(struct hf_kafka_call *call, struct hf_slice metadata);

#endif
