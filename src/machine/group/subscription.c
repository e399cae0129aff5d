/* subscription.c: see subscription.h. */
#include "group/subscription.h"

#include "base/mem.h"
#include "group/beat.h"
#include "topic/topic.h"

#include <stdlib.h>

bool subscription_next(struct hf_reader *in, struct subscribed *out)
{
    if (hf_reader_left(in) == 0)
        return false;
    out->kind = hf_read_u8(in);
    out->topic = hf_read_bytes(in, hf_read_u8(in));
    return !in->failed;
}

bool subscription_next_allowed(struct hf_reader *in, struct hf_slice *topic)
{
    struct subscribed s;

    while (subscription_next(in, &s)) {
        *topic = s.topic;
        if (!(s.kind & HF_BEAT_DENIED))
            return true;
    }
    return false;
}

void subscription_add(struct hf_buf *subscription, struct hf_slice topic, unsigned kind)
{
    if (!hf_topic_name_is_valid(topic))
        return;
    hf_buf_put_u8(subscription, (uint8_t)(kind & (HF_BEAT_NAMED | HF_BEAT_MATCHED | HF_BEAT_DENIED)));
    hf_buf_put_u8(subscription, (uint8_t)topic.len);
    hf_buf_put(subscription, topic.ptr, topic.len);
}

static int compare_topics(const void *a, const void *b)
{
    return hf_slice_cmp(((const struct subscribed *)a)->topic, ((const struct subscribed *)b)->topic);
}

void subscription_sort(struct hf_buf *subscription)
{
    struct hf_reader in = hf_reader(hf_buf_slice(subscription));
    struct hf_buf sorted = {0};
    struct subscribed s, *all;
    size_t n = 0;

    while (subscription_next(&in, &s))
        n++;
    all = hf_calloc(n + 1, sizeof *all);
    in = hf_reader(hf_buf_slice(subscription));
    for (size_t i = 0; i < n; i++)
        (void)subscription_next(&in, &all[i]);
    qsort(all, n, sizeof *all, compare_topics);
    for (size_t i = 0; i < n; i++) {
        if (i + 1 < n && hf_slice_eq(all[i].topic, all[i + 1].topic))
            all[i + 1].kind |= all[i].kind;
        else if (all[i].kind & (HF_BEAT_NAMED | HF_BEAT_MATCHED))
            subscription_add(&sorted, all[i].topic, all[i].kind);
    }
    hf_free(all);
    hf_buf_free(subscription);
    *subscription = sorted;
}

bool subscription_allows_same(struct hf_slice a, struct hf_slice b)
{
    struct hf_reader in_a = hf_reader(a), in_b = hf_reader(b);
    struct hf_slice of_a, of_b;

    while (subscription_next_allowed(&in_a, &of_a))
        if (!subscription_next_allowed(&in_b, &of_b) || !hf_slice_eq(of_a, of_b))
            return false;
    return !subscription_next_allowed(&in_b, &of_b);
}
