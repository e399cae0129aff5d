/* harness_listen.c: replaces the front's record of subscriptions, for the harness's client 0 only. */
#include "harness.h"

#include "base/mem.h"
#include "command/client.h"

static struct harness_words *list_of(void *data, enum hf_subscription kind)
{
    return &((struct harness *)data)->subscriptions[kind];
}

static uint32_t find(const struct harness_words *list, struct hf_slice name)
{
    uint32_t i = 0;

    while (i < list->n && !hf_slice_eq(list->at[i], name))
        i++;
    return i;
}

static bool subscribe(void *data, struct hf_client *client, enum hf_subscription kind, struct hf_slice name)
{
    struct harness_words *list = list_of(data, kind);

    if (find(list, name) == list->n)
        harness_push(list, name);
    client->n_subscriptions[kind] = list->n;
    return true;
}

static void unsubscribe(void *data, struct hf_client *client, enum hf_subscription kind, struct hf_slice name)
{
    struct harness_words *list = list_of(data, kind), left = {0};
    uint32_t at = find(list, name);

    for (uint32_t i = 0; i < list->n; i++)
        if (i != at)
            harness_push(&left, list->at[i]);
    harness_clear(list);
    *list = left;
    client->n_subscriptions[kind] = list->n;
}

static void subscriptions(void *data, struct hf_client *client, enum hf_subscription kind,
                          void (*cb)(void *arg, struct hf_slice name), void *arg)
{
    const struct harness_words *list = list_of(data, kind);

    (void)client;
    for (uint32_t i = 0; i < list->n; i++)
        cb(arg, list->at[i]);
}

static uint64_t subscribers(void *data, bool is_own, enum hf_subscription kind, struct hf_slice name)
{
    const struct harness_words *list = list_of(data, kind);

    (void)is_own;
    return find(list, name) != list->n;
}

static void channels(void *data, bool is_own, enum hf_subscription kind, void (*cb)(void *arg, struct hf_slice name),
                     void *arg)
{
    const struct harness_words *list = list_of(data, kind);

    (void)is_own;
    for (uint32_t i = 0; i < list->n; i++)
        cb(arg, list->at[i]);
}

/* Nobody waits here. */
static bool unblock(void *data, uint64_t client_id, bool is_error)
{
    (void)data;
    (void)client_id;
    (void)is_error;
    return false;
}

static void track(void *data, struct hf_client *client, const struct hf_tracking *how, const struct hf_args *prefixes)
{
    struct harness *h = data;

    client->tracking = *how;
    if (how->flags == 0)
        harness_clear(&h->tracked);
    for (uint32_t i = 0; i < prefixes->n; i++)
        if (find(&h->tracked, prefixes->at[i]) == h->tracked.n)
            harness_push(&h->tracked, prefixes->at[i]);
}

static void tracked_prefixes(void *data, struct hf_client *client, void (*cb)(void *arg, struct hf_slice prefix),
                             void *arg)
{
    const struct harness_words *list = &((struct harness *)data)->tracked;

    (void)client;
    for (uint32_t i = 0; i < list->n; i++)
        cb(arg, list->at[i]);
}

void harness_listen_init(struct harness *h)
{
    h->ops.subscribe = subscribe;
    h->ops.unsubscribe = unsubscribe;
    h->ops.subscriptions = subscriptions;
    h->ops.subscribers = subscribers;
    h->ops.channels = channels;
    h->ops.unblock = unblock;
    h->ops.track = track;
    h->ops.tracked_prefixes = tracked_prefixes;
}

void harness_listen_free(struct harness *h)
{
    for (int i = 0; i < HF_SUBSCRIPTION_KINDS; i++)
        harness_clear(&h->subscriptions[i]);
    harness_clear(&h->tracked);
}
