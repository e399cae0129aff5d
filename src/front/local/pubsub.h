/* pubsub.h: the error for the limits of command/subscription.h. */
#ifndef HF_LOCAL_PUBSUB_H
#define HF_LOCAL_PUBSUB_H

#include "command/client.h"
#include "command/subscription.h"
#include "value/reply.h"

static inline void hf_reply_too_many_subscriptions(struct hf_reply *out, const struct hf_client *client)
{
    hf_reply_errorf(out, HF_ERR_SUBSCRIPTIONS "%s", HF_SUBSCRIPTIONS_MAX, HF_SUBSCRIPTIONS_BYTES_MAX,
                    client->realm != 0 ? ", and a tenant as many distinct ones on each node" : "");
}

#endif
