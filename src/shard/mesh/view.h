/* view.h: what a member reports about its shard to the nodes of other shards, and its encoding. Any thread. */
#ifndef HF_MESH_VIEW_H
#define HF_MESH_VIEW_H

#include "consensus/consensus.h"

struct hf_view_member {
    uint64_t id;
    bool is_voter, is_connected;
    char name[HF_NODE_NAME_BYTES];
    char address[256];                              /* for peers */
    char client_address[256], cluster_address[256]; /* "" = none, or unknown */
};

struct hf_view {
    uint64_t leader, term; /* leader 0 = none known */
    uint32_t level;        /* feature level */
    uint32_t n_members;
    struct hf_view_member members[HF_SHARD_NODES_MAX];
};

void hf_view_encode(const struct hf_view *view, struct hf_buf *out);
/* Returns false if the bytes are malformed. Fields that a later release appends are skipped. */
HF_MUST_CHECK bool hf_view_decode(struct hf_slice bytes, struct hf_view *out);
/* Returns NULL if there is no such member. */
const struct hf_view_member *hf_view_find(const struct hf_view *view, uint64_t id);

#endif
