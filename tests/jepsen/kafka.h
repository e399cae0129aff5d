/* kafka.h: a minimal client of Kafka's protocol, for versions that are not flexible. It shares no message code with the
 * server. With one shard, a client sends every request to its current node, whichever node Metadata would name. */
#ifndef HF_JEPSEN_KAFKA_H
#define HF_JEPSEN_KAFKA_H

#include "jepsen/run.h"

/* With shards, these direct the next request to the leader of a partition, or to the coordinator of a group or a
 * transactional id. The client caches that node until hj_kafka_close. A few requests still go to its current node, and
 * so do those whose node is unknown. */
void hj_kafka_route(struct hj_client *c, const char *topic, int partition);
void hj_kafka_route_coordinator(struct hj_client *c, const char *name, bool is_transaction);
/* Returns 1 + the index of the node that the current node names as the group's coordinator, or 0. */
unsigned hj_kafka_coordinator(struct hj_client *c, const char *group);

/* Sends one request, connecting if necessary, and waits for its response. The layout has one letter for each argument:
 * b, h and i for an int that is sent in 1, 2 or 4 bytes, q for an int64_t, s for a string or NULL, and y for a struct
 * hf_slice. The letter 1 begins an array of one element and takes no argument. `in` is valid until the next request. */
enum hj_fate hj_kafka_ask(struct hj_client *c, struct hf_reader *in, int key, int version, const char *layout, ...);

/* Reads a signed number of 1 to 8 bytes. */
int64_t hj_kafka_number(struct hf_reader *in, unsigned bytes);
/* Skips fields, described as for hj_kafka_ask. */
void hj_kafka_skip(struct hf_reader *in, const char *layout);

#endif
