/* fake_watch.c: store/watch.h for the model of a store, which has no common log. */
#include "store/watch.h"

void hf_store_set_watch(struct hf_store *s, const struct hf_store_watch *watch)
{
    (void)s, (void)watch;
}

void hf_store_report_user(struct hf_store *s, struct hf_slice name)
{
    (void)s, (void)name;
}

void hf_store_report_topic(struct hf_store *s, uint64_t id)
{
    (void)s, (void)id;
}

void hf_store_report_event(struct hf_store *s, struct hf_slice event)
{
    (void)s, (void)event;
}
