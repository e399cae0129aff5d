/* subscription.h: the topics of a member of a consumer group, as u8 enum hf_beat_kind, u8 length and the name of each.
 * A stored subscription is sorted by name and has no duplicates. */
#ifndef HF_GROUP_SUBSCRIPTION_H
#define HF_GROUP_SUBSCRIPTION_H

#include "base/buf.h"

struct subscribed {
    struct hf_slice topic;
    unsigned kind;
};

/* Returns false at the end. */
bool subscription_next(struct hf_reader *in, struct subscribed *out);
/* The same, but skips the topics that the member may not read. */
bool subscription_next_allowed(struct hf_reader *in, struct hf_slice *topic);
/* Ignores a name that no topic can have. */
void subscription_add(struct hf_buf *subscription, struct hf_slice topic, unsigned kind);
/* Sorts, combines the kinds of duplicates, and removes the topics that are neither named nor matched. */
void subscription_sort(struct hf_buf *subscription);
/* Reports whether two sorted subscriptions allow the same topics. */
bool subscription_allows_same(struct hf_slice a, struct hf_slice b);

#endif
