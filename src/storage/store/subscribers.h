/* subscribers.h: the number of clients of each node that subscribe to each channel. This header extends store.h.
 *
 * The table maps (node, kind, name) to a count; types/publish.c defines the kinds and names. It is kept in memory and
 * is part of the digest, to which an empty table adds nothing. hf_store_clear does not affect it. The nodes' limits on
 * clients and subscriptions bound its size.
 *
 * A row of a realm is stored with HF_SUBSCRIBER_KINDS added to its kind, and with u64 realm before its name. The
 * functions that read see only the entered realm, without these additions. */
#ifndef HF_STORE_SUBSCRIBERS_H
#define HF_STORE_SUBSCRIBERS_H

#include "store/store.h"

#define HF_SUBSCRIBER_KINDS 4u

struct hf_subscribers {
    uint64_t node;
    unsigned kind;
    struct hf_slice name;
    uint64_t count;
};

/* Checks the kind and the name of a row in its stored form. */
bool hf_subscribers_are_valid(const struct hf_subscribers *row);
/* Inserts or replaces a row; count 0 deletes it. Between begin and end only, and not while a command may be undone. */
void hf_store_subscribers_put(struct hf_store *s, const struct hf_subscribers *row);
/* Deletes all rows of a node, under the same conditions. */
void hf_store_subscribers_drop(struct hf_store *s, uint64_t node);
/* Returns the sum over all nodes. */
uint64_t hf_store_subscribers_count(struct hf_store *s, unsigned kind, struct hf_slice name);
/* Visits the rows of one kind, in an order that differs between nodes. Names are borrowed until the table changes; cb
 * must not call the store. */
void hf_store_subscribers_visit(struct hf_store *s, unsigned kind,
                                void (*cb)(void *data, const struct hf_subscribers *row), void *data);

#endif
