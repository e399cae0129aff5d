/* subscription.h: the kinds of subscription that a client can have, and their limits. */
#ifndef HF_COMMAND_SUBSCRIPTION_H
#define HF_COMMAND_SUBSCRIPTION_H

#include <stdint.h>

enum hf_subscription {
    HF_SUBSCRIPTION_CHANNEL,
    HF_SUBSCRIPTION_PATTERN,
    HF_SUBSCRIPTION_SHARD,
    HF_SUBSCRIPTION_KEY,    /* HF.WATCH: the database number as one byte, and a key */
    HF_SUBSCRIPTION_PREFIX, /* the same with a key prefix */
    HF_SUBSCRIPTION_KINDS,
};
/* Subscriber counts are reported to other nodes for channels, but not for watched keys. */
static inline bool hf_subscription_is_told(enum hf_subscription kind)
{
    return kind < HF_SUBSCRIPTION_KEY;
}
/* Limits per client. */
#define HF_SUBSCRIPTIONS_MAX       65536u
#define HF_SUBSCRIPTIONS_BYTES_MAX (16u << 20) /* total length of the names */
#define HF_ERR_SUBSCRIPTIONS       "ERR a client can have at most %u subscriptions, of %u bytes in total"

#endif
