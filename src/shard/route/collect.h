/* collect.h: reads that a node runs in several shards on its own behalf, without checking permissions. Loop thread
 * only. Without a sharded map, the node's shard is the only one.
 *
 * A callback is called once, after the function that began the work has returned. What it receives is valid during the
 * call, and the handle is invalid from the call on. The owner must cancel unfinished work before the dispatchers are
 * closed. The shards reply at different instants. */
#ifndef HF_ROUTE_COLLECT_H
#define HF_ROUTE_COLLECT_H

#include "route/route.h"

/* A shard that has not replied after this time is unreachable. */
#define HF_COLLECT_MS  2000u
#define HF_SHARDS_EACH UINT64_MAX

/* ---- any read ------------------------------------------------------------------------------------ */

struct hf_collection;

/* replies[i] is that of shard i: well-formed, but of any shape. It is empty if the shard was not asked, was
 * unreachable, or has returned an error. */
typedef void hf_collect_cb(void *data, const struct hf_slice *replies, uint32_t n_shards);

/* Runs an internal READ without a slot, whose words are copied, in the shards whose bits are set. */
struct hf_collection *hf_collect(struct hf_router *r, const struct hf_args *words, uint64_t shards,
                                 enum hf_read_level level, hf_collect_cb *cb, void *data);
/* Accepts NULL. */
void hf_collect_cancel(struct hf_collection *c);

/* ---- offsets and sizes of partitions ------------------------------------------------------------- */

struct hf_range {
    struct hf_slice topic;
    uint64_t topic_id;
    uint32_t partition, n_partitions;
    uint32_t shard;
    int64_t first, stable, end, bytes;
    struct hf_slice gaps; /* for hf_range_lag */
};

struct hf_ranges {
    const struct hf_range *at; /* sorted by topic and partition */
    size_t n;
    bool is_complete; /* no partition of an existing topic is missing, as far as the replies show */
    uint64_t failed;  /* the unreachable shards, as bits */
};

struct hf_ranges_query;
typedef void hf_ranges_cb(void *data, const struct hf_ranges *ranges);

/* Reads the partitions of these topics, or with n = 0 of all, linearizably. The names are copied and may repeat. While
 * partitions are missing although all shards reply, as during a split, it repeats that for up to patience_ms. */
struct hf_ranges_query *hf_collect_ranges(struct hf_router *r, const struct hf_slice *topics, size_t n,
                                          uint64_t patience_ms, hf_ranges_cb *cb, void *data);
/* Accepts NULL. */
void hf_collect_ranges_cancel(struct hf_ranges_query *q);
/* Returns NULL if the partition is missing. */
const struct hf_range *hf_ranges_find(const struct hf_ranges *ranges, struct hf_slice topic, int64_t partition);
/* Returns the lag of a group that has committed this offset. */
int64_t hf_range_lag(const struct hf_range *range, int64_t offset);

#endif
