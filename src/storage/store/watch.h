/* watch.h: reports changes of the small tables while an entry is applied, so that they can be copied to other shards.
 * This header extends store.h. */
#ifndef HF_STORE_WATCH_H
#define HF_STORE_WATCH_H

#include "store/store.h"

/* The callbacks must not call the store. A savepoint may later undo a reported change of a lease. */
struct hf_store_watch {
    void *data;
    void (*on_setting)(void *data, struct hf_slice name);
    /* An empty text means absent. Deleting an absent script is reported too. */
    void (*on_script)(void *data, struct hf_slice name, struct hf_slice before, struct hf_slice after);
    /* Likewise. Both texts are empty for hf_store_report_user. */
    void (*on_user)(void *data, struct hf_slice name, struct hf_slice before, struct hf_slice after);
    void (*on_lease)(void *data, uint64_t id, bool is_renewal); /* it has begun, was renewed, or has ended */
    void (*on_session)(void *data, uint64_t id);                /* it has begun or ended */
    void (*on_topic)(void *data, uint64_t id);                  /* its definition (topic/definition.h) */
    void (*on_event)(void *data, struct hf_slice event);        /* topic/events.h; never under a savepoint */
};
/* The watch is borrowed until it is replaced; NULL = none. */
void hf_store_set_watch(struct hf_store *s, const struct hf_store_watch *watch);
/* Reports a change of something that belongs to this user and is stored elsewhere. */
void hf_store_report_user(struct hf_store *s, struct hf_slice name);
void hf_store_report_topic(struct hf_store *s, uint64_t id);
void hf_store_report_event(struct hf_store *s, struct hf_slice event);

/* A lease or session whose expiry is at least this is held: log time never ends it. The excess is the log time at which
 * a lease is expected to end, which its keys report as their expiry while it is in the future. */
#define HF_HELD_MS (INT64_C(1) << 62)

#endif
