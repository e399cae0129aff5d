/* view.h: what a member reports about its shard to the nodes of other shards, and its encoding. Any thread. */
#ifndef HF_MESH_VIEW_H
#define HF_MESH_VIEW_H

#include "base/err.h"
#include "map/map.h"

#define HF_VIEW_RECENT_MS 10000u

struct hf_view_member {
    uint64_t id;
    bool is_voter;
    bool is_connected; /* the reporter hears it */
    bool is_recent;    /* or has heard it within HF_VIEW_RECENT_MS */
    char name[HF_MAP_NAME_BYTES], zone[HF_MAP_NAME_BYTES];
    char address[256];                              /* for peers */
    char client_address[256], cluster_address[256]; /* "" = none, or unknown */
    char kafka_addresses[2][256];                   /* likewise, for the main and the second listener */
};

struct hf_view {
    uint64_t leader, term; /* leader 0 = none known */
    uint64_t reporter;     /* the member that has sent it, which is not encoded; 0 = it is no longer connected */
    uint64_t lost_ms;      /* when the last reporter was lost, by the boot clock; not encoded either */
    uint32_t level;        /* feature level */
    uint32_t n_members;
    struct hf_view_member members[HF_SHARD_NODES_MAX];
};

void hf_view_encode(const struct hf_view *view, struct hf_buf *out);
/* Returns false if the bytes are malformed. Fields that a later release appends are skipped. */
HF_MUST_CHECK bool hf_view_decode(struct hf_slice bytes, struct hf_view *out);

#endif
