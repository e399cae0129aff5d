/* tier.h: moves closed segments to an object store, reads them from there, and deletes the objects that are no longer
 * used. topic/tier.h describes the state. Loop thread only.
 *
 *   upload.c  the leader uploads segments, and ends their local retention
 *   read.c    every node reads blocks that its files lack, and deletes the files that it no longer needs
 *   cache.c   it keeps these blocks in memory, and reads ahead
 *   sweep.c   the leader deletes abandoned objects
 *   keys.c    a node that lacks a key reports that, and uploads nothing
 *
 * While the object store is unavailable, files stay, and only the reads of REMOTE segments fail. */
#ifndef HF_TIER_TIER_H
#define HF_TIER_TIER_H

#include "broker/broker.h"
#include "object/object.h"

/* The limit of the cache. Only blocks that reads are using at the moment can exceed it. */
#define HF_TIER_CACHE_BYTES (64u << 20)

struct hf_keys;
struct hf_tier;

struct hf_tier_config {
    struct hf_object_store *objects; /* borrowed; NULL = this node has no tier */
    uint64_t grace_ms;               /* how long an abandoned object stays, for the backups that refer to it */
    uint64_t cache_bytes;            /* 0 = HF_TIER_CACHE_BYTES */
    const struct hf_keys *keys;      /* borrowed; NULL = this node has none */
    /* The ID of the key that the cluster has recorded for its archive, or "". The replica sets these three. */
    const char *(*archive_key_id)(void *data);
    bool (*is_foreign)(void *data); /* see hf_archiver_is_foreign; meanwhile the tier is only read */
    void *data;
};

/* The threads start at their first use. */
struct hf_tier *hf_tier_open(struct hf_broker *broker, const struct hf_tier_config *config);
void hf_tier_set_grace(struct hf_tier *t, uint64_t grace_ms);
/* Cancels the transfers and ends the threads. Call it after hf_broker_stop, and before the state is closed. */
void hf_tier_stop(struct hf_tier *t);
/* Call it after the state is closed. Both accept NULL. */
void hf_tier_close(struct hf_tier *t);

#endif
