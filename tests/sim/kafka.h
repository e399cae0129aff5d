/* kafka.h: what a Kafka client computes itself. It shares only the format of batches with the server. */
#ifndef HF_SIM_KAFKA_H
#define HF_SIM_KAFKA_H

#include "batch/batch.h"

/* `topic` is a name, or a tag in braces. */
uint32_t hf_sim_partition_slot(const char *topic, uint32_t partition);

/* Read the next value of a reply. Another type sets in->failed. */
uint32_t hf_sim_read_array(struct hf_reader *in);
int64_t hf_sim_read_int(struct hf_reader *in);
struct hf_slice hf_sim_read_bulk(struct hf_reader *in);

/* The reply of a _fetch of one partition. */
struct hf_sim_fetched {
    int64_t error, first, stable, end;
    struct hf_slice aborted, batches;
};
bool hf_sim_parse_fetched(struct hf_slice reply, struct hf_sim_fetched *out);
/* Visits the records from this offset on that are neither markers nor listed as aborted. Returns the next offset. */
int64_t hf_sim_visit_fetched(const struct hf_sim_fetched *f, int64_t from,
                             void (*visit)(void *data, const struct hf_record *record), void *data);

#endif
