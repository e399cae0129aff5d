/* outcome.h: why a command has no result of its own. Code decides by the outcome, and each front converts it to the
 * errors of its protocol. */
#ifndef HF_PROXY_OUTCOME_H
#define HF_PROXY_OUTCOME_H

#include "value/reply.h"

#include <stdint.h>

/* The command was not executed, except with REPLIED and UNKNOWN. */
enum hf_outcome {
    HF_OUTCOME_REPLIED = 0, /* the reply is the command's own, which may be an error */
    HF_OUTCOME_UNKNOWN,     /* the command may have been executed, or may still be (I6) */
    HF_OUTCOME_NO_LEADER,
    HF_OUTCOME_NO_SPACE,
    HF_OUTCOME_OVERLOADED,
    HF_OUTCOME_DENIED, /* the user lacks a permission */
    HF_OUTCOME_TOO_LARGE,
    HF_OUTCOME_NEEDS_LEVEL, /* the cluster's feature level is too low */
    HF_OUTCOME_NEEDS_LOGIN, /* the client has not logged in, or its login has failed; set only by a front */
    HF_OUTCOME_MISROUTED,   /* the shard does not serve the slot; a router resends the command */
};

/* The event that led to an outcome. It only selects the error message. */
enum hf_cause {
    HF_CAUSE_NONE = 0, /* the reply contains the message already */
    HF_CAUSE_NOT_COMMITTED,
    HF_CAUSE_WRITE_LOST,
    HF_CAUSE_WAIT_LOST,
    HF_CAUSE_INVALID_REPLY,
    HF_CAUSE_REPLY_TOO_LARGE,
    HF_CAUSE_LEADER_TIMEOUT,
    HF_CAUSE_READ_LOST,
    HF_CAUSE_STOPPING,
    HF_CAUSE_DISK_FULL, /* detail: the id of the node */
    HF_CAUSE_REVERTED,
    HF_CAUSE_SUPERSEDED,
    HF_CAUSE_LEADER_BUSY,
    HF_CAUSE_TOO_LARGE_FOR_LOG,
    HF_CAUSE_TOO_LARGE_TO_FORWARD,
    HF_CAUSE_LOADING,
    HF_CAUSE_HELD, /* detail: the required level */
    HF_CAUSE_MISROUTED,
    HF_CAUSE_CROSS_SLOT,
    HF_CAUSE_SOME_SHARDS,
    HF_CAUSE_HOLE,
    HF_CAUSE_NO_MEMORY,
};

enum hf_outcome hf_outcome_of(enum hf_cause cause);
/* Replaces the reply with the Redis error for this cause. With HF_CAUSE_NONE the reply remains. The messages are
 * defined here and not in the Redis front because they also encode the outcome between nodes (wire.h). */
void hf_cause_format(enum hf_cause cause, uint64_t detail, struct hf_reply *reply);

#endif
