/* events.c: keyspace events (notify-keyspace-events). As in Redis, each event of a key is published in a channel named
 * after the key and in one named after the event. The events are derived from the feed (command/events.h), so every
 * node publishes them, in log order. */
#include "notify/internal.h"

#include "command/events.h"

/* The two bits that enum hf_event_class leaves free. */
enum { CLASS_KEYSPACE = 1 << 0, CLASS_KEYEVENT = 1 << 1 };

uint32_t hf_notify_event_classes(const char *letters)
{
    static const struct {
        char letter;
        uint32_t classes;
    } known[] = {
        {'K', CLASS_KEYSPACE},
        {'E', CLASS_KEYEVENT},
        {'g', HF_EVENTS_GENERIC},
        {'$', HF_EVENTS_STRING},
        {'l', HF_EVENTS_LIST},
        {'s', HF_EVENTS_SET},
        {'h', HF_EVENTS_HASH},
        {'z', HF_EVENTS_ZSET},
        {'x', HF_EVENTS_EXPIRED},
        {'e', HF_EVENTS_EVICTED},
        {'t', HF_EVENTS_STREAM},
        {'n', HF_EVENTS_NEW},
        {'A', HF_EVENTS_GENERIC | HF_EVENTS_STRING | HF_EVENTS_LIST | HF_EVENTS_SET | HF_EVENTS_HASH | HF_EVENTS_ZSET |
                  HF_EVENTS_EXPIRED | HF_EVENTS_EVICTED | HF_EVENTS_STREAM},
    };
    uint32_t classes = 0;

    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (strchr(letters, known[i].letter))
            classes |= known[i].classes;
    /* Without K or E there is no channel to publish in. */
    return classes & (CLASS_KEYSPACE | CLASS_KEYEVENT) ? classes : 0;
}

struct publishing {
    struct hf_notify *nt;
    const struct hf_change *change;
};

static void publish(void *data, enum hf_event_class class, const char *event)
{
    const struct publishing *p = data;
    uint32_t wanted = p->nt->config.events;
    struct hf_buf channel = {0};

    if (!(wanted & class))
        return;
    if (wanted & CLASS_KEYSPACE) {
        hf_buf_printf(&channel, "__keyspace@%u__:", p->change->database);
        hf_buf_put(&channel, p->change->key.ptr, p->change->key.len);
        hf_notify_deliver_event(p->nt, hf_buf_slice(&channel), hf_slice_str(event));
        channel.len = 0;
    }
    if (wanted & CLASS_KEYEVENT) {
        hf_buf_printf(&channel, "__keyevent@%u__:%s", p->change->database, event);
        hf_notify_deliver_event(p->nt, hf_buf_slice(&channel), p->change->key);
    }
    hf_buf_free(&channel);
}

void hf_notify_publish_events(struct hf_notify *nt, const struct hf_feed_record *r)
{
    hf_key_events(r, publish, &(struct publishing){nt, &r->change});
}
