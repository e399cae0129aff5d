/* role.h: the replica's part in the life of a node among shards: opening an idle node, and the fork of a learner. */
#ifndef HF_REPLICA_ROLE_H
#define HF_REPLICA_ROLE_H

#include "members/idle.h"
#include "replica/replica.h"

struct hf_shard_role {
    struct hf_idle *idle; /* if it is set, the replica has no other part */
    bool has_forked;      /* in this start */
    bool is_foreign;      /* the state is still that of an ancestor, or has halted for a fork */
    struct hf_timer timer;
    void (*on_change)(void *node); /* of is_foreign */
};

/* Completes a fork, and opens the node if it is idle. */
HF_MUST_CHECK int hf_role_open(struct hf_replica *node, char *why, size_t why_size);
/* Call when all parts are open, before consensus starts. */
void hf_role_start(struct hf_replica *node, void (*on_change)(void *node));
void hf_role_on_setting(struct hf_replica *node, struct hf_slice name);
void hf_role_close(struct hf_replica *node);

#endif
