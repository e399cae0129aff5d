/* watch.c: see watch.h. */
#include "store/internal.h"

void hf_store_set_watch(struct hf_store *s, const struct hf_store_watch *watch)
{
    s->watch = watch;
}

void hf_store_report_user(struct hf_store *s, struct hf_slice name)
{
    if (s->watch)
        s->watch->on_user(s->watch->data, name, hf_slice("", 0), hf_slice("", 0));
}

void hf_store_report_topic(struct hf_store *s, uint64_t id)
{
    if (s->watch)
        s->watch->on_topic(s->watch->data, id);
}

void hf_store_report_event(struct hf_store *s, struct hf_slice event)
{
    if (s->watch)
        s->watch->on_event(s->watch->data, event);
}
