/* visible.h: narrows a request for all topics or groups to those that the user's permissions name, so that its cost
 * does not depend on the others. The handler must still check each result with hf_kafka_sees. Loop thread only. */
#ifndef HF_KAFKA_VISIBLE_H
#define HF_KAFKA_VISIBLE_H

#include "broker/names.h"
#include "kafka/api.h"

/* If that may succeed: ends the step, runs `next` when this node knows the current names and users, and returns true.
 */
bool hf_kafka_await_visible(struct hf_kafka_call *call, enum hf_names_kind kind, hf_kafka_step *next);
/* At the start of `next`: gets the names in byte order, some of which may not exist. They live as long as the call.
 * Returns false if the handler must list all. */
bool hf_kafka_find_visible(struct hf_kafka_call *call, enum hf_names_kind kind, struct hf_args *names);

#endif
