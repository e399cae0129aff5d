/* fake_subscribers.c: store/subscribers.h for the model of fake_store.c. Only nodes report subscribers, so it has none.
 */
#include "store/subscribers.h"

#include "base/assert.h"

void hf_store_subscribers_put(struct hf_store *s, const struct hf_subscribers *row)
{
    (void)s;
    (void)row;
    HF_UNREACHABLE();
}

void hf_store_subscribers_drop(struct hf_store *s, uint64_t node)
{
    (void)s;
    (void)node;
    HF_UNREACHABLE();
}

uint64_t hf_store_subscribers_count(struct hf_store *s, unsigned kind, struct hf_slice name)
{
    (void)s;
    (void)kind;
    (void)name;
    return 0;
}

void hf_store_subscribers_visit(struct hf_store *s, unsigned kind,
                                void (*cb)(void *data, const struct hf_subscribers *row), void *data)
{
    (void)s;
    (void)kind;
    (void)cb;
    (void)data;
}

bool hf_subscribers_are_valid(const struct hf_subscribers *row)
{
    return row->kind < HF_SUBSCRIBER_KINDS;
}
