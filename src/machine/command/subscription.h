/* subscription.h: the kinds of subscription that a client can have, and their limits. */
#ifndef HF_COMMAND_SUBSCRIPTION_H
#define HF_COMMAND_SUBSCRIPTION_H

#include <stdbool.h>
#include <stdint.h>

enum hf_subscription {
    HF_SUBSCRIPTION_CHANNEL,
    HF_SUBSCRIPTION_PATTERN,
    HF_SUBSCRIPTION_SHARD,
    HF_SUBSCRIPTION_KEY,    /* HF.WATCH: the number of the database as a byte, and a key ... */
    HF_SUBSCRIPTION_PREFIX, /* ... or the begin of keys */
    HF_SUBSCRIPTION_KINDS,
};
/* Other nodes are told how many listen to a channel, not who watches a key. */
static inline bool hf_subscription_is_told(enum hf_subscription kind)
{
    return kind < HF_SUBSCRIPTION_KEY;
}
/* Of one client. */
#define HF_SUBSCRIPTIONS_MAX       65536u
#define HF_SUBSCRIPTIONS_BYTES_MAX (16u << 20) /* of names */
#define HF_ERR_SUBSCRIPTIONS       "ERR a client can have %u subscriptions, of %u bytes"

#endif
