/* ops.h: the ops of consumer groups and their payloads, in the notation of command/ops.h. `sender` = bytes group, bytes
 * member, bytes instance, i64 generation. */
#ifndef HF_GROUP_OPS_H
#define HF_GROUP_OPS_H

#include "command/ops.h"

enum hf_group_op {
    /* i64 delay of a first rebalance, bytes group, member, instance, client, host and type, i64 flags, session timeout
     * and rebalance timeout, (bytes protocol, bytes metadata)* */
    HF_OP_GROUP_JOIN = HF_OP_FIRST_GROUP,
    HF_OP_GROUP_SYNC,   /* sender, bytes type, bytes protocol, (bytes member, bytes assignment)* */
    HF_OP_GROUP_LEAVE,  /* bytes group, (bytes member, bytes instance)* */
    HF_OP_GROUP_COMMIT, /* sender, i64 retention, (bytes topic, i64 partition, i64 offset, i64 epoch, bytes metadata)*
                         */
    HF_OP_GROUP_DELETE, /* (bytes group)* */
    HF_OP_GROUP_TICK,   /* i64 retention, (bytes group)* */
    HF_OP_GROUP_EXPEL,  /* bytes group, i64 generation, (bytes member, i64 stamp)* */
    /* The subcommands of HF.GROUP. */
    HF_OP_HF_GROUP_COMMIT, /* bytes group, bytes topic, i64 partition, i64 offset, i64 compare, i64 expected offset,
                            * bytes metadata, and from level 7 [bytes member, i64 generation (-1 = unknown)] */
    HF_OP_HF_GROUP_RESET,  /* bytes group, bytes topic, i64 partition (-1 = all), i64 hf_group_reset, i64 number */
    HF_OP_HF_GROUP_DELETE, /* bytes group, bytes topic ("" = the whole group) */
    HF_OP_GROUP_DELETE_OFFSETS, /* bytes group, (bytes topic, i64 partition)* */
    /* sender, i64 flags and rebalance timeout, bytes client, host, rack, assignor, owned and pattern, i64 seen, (bytes
     * topic, i64 kind)*; see beat.h */
    HF_OP_GROUP_BEAT,
    HF_OP_GROUP_ALTER, /* i64 only validate, (bytes group, i64 session timeout, i64 heartbeat interval)* */
    /* Level 6. As HF_GROUP_RESET, then bytes bounds: u64 topic id, and i64 first and i64 end offset of each partition
     * (-1 = unknown) */
    HF_OP_GROUP_RESET_WITHIN,
};

enum hf_group_reset {
    HF_GROUP_RESET_FIRST = 0,
    HF_GROUP_RESET_END = 1,
    HF_GROUP_RESET_OFFSET = 2,
    HF_GROUP_RESET_SHIFT = 3,
};

/* The bounds of `_group-reset` end with the gaps of the partitions, in order. Each offset of batch/gaps.h follows this
 * i64 tag. It is negative, so no release takes the pair for the bounds of a partition that was added meanwhile. */
#define HF_GROUP_GAP_TAG(partition) (-2 - (int64_t)(partition))

#endif
