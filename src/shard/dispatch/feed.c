/* feed.c: distributes the feed (command/feed.h) to the waiting commands and to the listeners. The state produces the
 * union of what they want. */
#include "command/feed.h"
#include "dispatch/internal.h"

void hf_dispatch_update_wants(struct hf_dispatcher *d)
{
    unsigned wants = d->n_waiting != 0 ? HF_FEED_READY : 0;

    for (const struct hf_feed_listener *l = d->listeners; l; l = l->next)
        wants |= l->wants;
    if (!d->is_stopped) /* the state may be closed by then */
        hf_state_want_feed(d->state, wants);
}

void hf_dispatcher_add_listener(struct hf_dispatcher *d, struct hf_feed_listener *listener)
{
    struct hf_feed_listener **at = &d->listeners;

    while (*at)
        at = &(*at)->next;
    listener->wants = 0;
    listener->next = NULL;
    *at = listener;
}

void hf_dispatcher_remove_listener(struct hf_dispatcher *d, struct hf_feed_listener *listener)
{
    struct hf_feed_listener **at = &d->listeners;

    while (*at != listener)
        at = &(*at)->next;
    *at = listener->next;
    hf_dispatch_update_wants(d);
}

uint64_t hf_dispatcher_set_wants(struct hf_dispatcher *d, struct hf_feed_listener *listener, unsigned wants)
{
    listener->wants = wants;
    hf_dispatch_update_wants(d);
    return hf_state_queued_index(d->state);
}

void hf_dispatcher_on_feed(struct hf_dispatcher *d, struct hf_slice records)
{
    hf_dispatch_waits_on_feed(d, records);
    for (const struct hf_feed_listener *l = d->listeners; l; l = l->next)
        l->on_feed(l->data, records);
}

void hf_dispatcher_on_gap(struct hf_dispatcher *d)
{
    struct hf_feed feed = {.index = d->delivered_index};

    hf_feed_gap(&feed);
    hf_dispatcher_on_feed(d, hf_buf_slice(&feed.records));
    hf_buf_free(&feed.records);
}
