/* ops.h: the op numbers of this folder and their payloads, in the notation of command/ops.h. x... repeats to the end of
 * the payload. */
#ifndef HF_TOPIC_OPS_H
#define HF_TOPIC_OPS_H

#include "command/ops.h"

/* change = bytes topic, i64 partitions (-1 = default or unchanged), (u8 hf_setting_operation, bytes name, bytes value)*
 * An op of a client's command and its internal counterpart differ only in their replies. */
enum topic_op {
    OP_APPEND = HF_OP_FIRST_TOPIC, /* (bytes topic, i64 partition, u8 is-keyed, bytes batch)... */
    OP_PRODUCE,         /* bytes topic, i64 partition (-1 = choose), i64 timestamp (-1 = now), u8 produce_flags,
                         * bytes key, bytes value, (bytes name, bytes value)* */
    OP_PRODUCER_INIT,   /* nothing */
    OP_CREATE_MANY,     /* u8 only-validate, change... */
    OP_CREATE,          /* change */
    OP_ENSURE,          /* (bytes topic)... */
    OP_GROW_MANY,       /* u8 only-validate, change... */
    OP_ALTER_MANY,      /* u8 only-validate, change... */
    OP_ALTER,           /* change */
    OP_DELETE_MANY,     /* (bytes topic)... */
    OP_DELETE,          /* bytes topic */
    OP_TRIM_MANY,       /* (bytes topic, i64 partition, i64 offset)... */
    OP_TRIM,            /* bytes topic, i64 partition, i64 offset */
    OP_RETAIN,          /* (i64 topic id, i64 its revision, i64 partition, i64 first offset, i64 opened_ms)... */
    OP_PRODUCER_EXPIRE, /* (i64 producer, i64 used_ms)... */
    OP_COMPACT_STEP,    /* i64 topic id, i64 its revision, i64 partition, i64 from, bytes old, bytes new */
    OP_COMPACT_END,     /* i64 each: topic id, partition, clean end, until, horizon; u8 has-tombstones */
    OP_RESTORE,         /* bytes topic, i64 partition, i64 offset, bytes batches, and only with GAP: u8 1 */
    OP_ALTER_BROKER,    /* as OP_ALTER_MANY, with a broker's id in place of the topic */
    OP_REPLACE,         /* u8 only-validate, change with bytes floors after its topic */
    OP_HOLD,            /* change */
    OP_RETAG,           /* bytes hold, change */
    OP_RELEASE,         /* bytes hold */
};

enum produce_flags {
    PRODUCE_HAS_KEY = 1 << 0,
    PRODUCE_HAS_VALUE = 1 << 1,
};

#endif
