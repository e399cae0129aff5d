/* scram_maker.h: stores SCRAM verifiers for the cleartext passwords that this node receives in ACL SETUSER. It exists
 * only on nodes with a Kafka port, so that other clusters do not pay for them. Loop thread only. */
#ifndef HF_KAFKA_SCRAM_MAKER_H
#define HF_KAFKA_SCRAM_MAKER_H

#include "kafka/api.h"
#include "route/route.h"

struct hf_scram_maker;

/* Sets hf_clients_config.make_verifiers. `common` is borrowed. */
struct hf_scram_maker *hf_scram_maker_open(const struct hf_kafka_session *common, struct hf_router *router);
/* Unfinished work is reported as failed. */
void hf_scram_maker_close(struct hf_scram_maker *maker);

#endif
