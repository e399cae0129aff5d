/* events.h: the keyspace events (notify-keyspace-events) that follow from a change of a key. Each WRITE row describes
 * the events of its op; this module combines them with the events that all ops share. Events are not replicated. */
#ifndef HF_COMMAND_EVENTS_H
#define HF_COMMAND_EVENTS_H

struct hf_feed_record;

/* Bits 0 and 1 are left to the front end, for the two kinds of channels. */
enum hf_event_class {
    HF_EVENTS_GENERIC = 1 << 2,
    HF_EVENTS_STRING = 1 << 3,
    HF_EVENTS_LIST = 1 << 4,
    HF_EVENTS_SET = 1 << 5,
    HF_EVENTS_HASH = 1 << 6,
    HF_EVENTS_ZSET = 1 << 7,
    HF_EVENTS_EXPIRED = 1 << 8,
    HF_EVENTS_STREAM = 1 << 9,
    HF_EVENTS_NEW = 1 << 10,
    HF_EVENTS_EVICTED = 1 << 11,
};

struct hf_event {
    enum hf_event_class class;
    const char *name; /* NULL = no event */
};

/* The events that an op raises for each key that it changes. */
struct hf_op_events {
    struct hf_event event;
    /* Ops that move data between keys: the event of the destination. `event` is then that of the source. */
    const char *destination;
    /* A key that the op deletes gets "del" only. Implied by HF_EVENTS_STRING. */
    bool is_del_only;
    /* For events that depend on the payload or the outcome. events[0] is preset to `event`, events[1] to no event. */
    void (*refine)(const struct hf_feed_record *r, struct hf_event events[2]);
};

/* Calls cb for each event of a record of kind HF_FEED_KEY, in the order in which Redis publishes them. */
void hf_key_events(const struct hf_feed_record *r, void (*cb)(void *data, enum hf_event_class class, const char *name),
                   void *data);

#endif
