/* tier_ops.h: the op numbers of the tier and their payloads, in the notation of ops.h. */
#ifndef HF_TOPIC_TIER_OPS_H
#define HF_TOPIC_TIER_OPS_H

#include "command/ops.h"

enum tier_op {
    OP_TIER_ANNOUNCE = HF_OP_FIRST_TIER, /* (bytes owner, u8 has-tier)... */
    OP_TIER_NAME,                        /* (i64 segment, bytes object)... */
    OP_TIER_UPLOADED,                    /* (i64 segment, bytes object, i64 length)... */
    OP_TIER_RELEASE,                     /* (i64 segment, bytes object, i64 topic id, i64 its revision)... */
    OP_TIER_FORGET,                      /* (i64 since_ms, bytes object)... */
    OP_TIER_ADOPT,                       /* nothing */
};

#endif
