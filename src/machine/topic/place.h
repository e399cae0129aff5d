/* place.h: the slots of partitions. Every shard has the definition of every topic, and the rows of the partitions in
 * its own slots. The functions that take a store select HF_DATABASE_BROKER themselves. */
#ifndef HF_TOPIC_PLACE_H
#define HF_TOPIC_PLACE_H

#include "map/ownership.h"
#include "store/store.h"

#define HF_TOPIC_TAG_SETTING "placement.tag"

struct hf_placement {
    uint32_t slot; /* of the tag, or of the name */
    bool is_tagged;
    uint32_t n_partitions;
};
/* Any thread. */
uint32_t hf_placement_slot(const struct hf_placement *p, uint32_t partition);
/* Returns false if there is no such topic. */
bool hf_topic_placement(struct hf_store *s, struct hf_slice name, struct hf_placement *out);

/* HF_OWNED if the cluster is not sharded. The slots of a recovered or restored shard wait until shard 0 has accepted
 * it. */
enum hf_ownership hf_slot_ownership(struct hf_store *s, uint32_t slot);
/* The same for the slot of a partition. With several shards, those of a deleted topic are HF_FOREIGN. */
enum hf_ownership hf_partition_ownership(struct hf_store *s, uint64_t topic, uint32_t partition);

/* Visits about 1,000 owned partitions, from cursor 0 on. Returns the next cursor, or 0 at the end. */
uint64_t hf_partition_sizes(struct hf_store *s, uint64_t cursor, void (*cb)(void *data, uint32_t slot, uint64_t bytes),
                            void *data);

#endif
