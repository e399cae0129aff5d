/* holders.h: keeps the heap within the node's memory. A holder is whatever keeps memory for a client and can be ended:
 * a connection, or a client of another node. It has a payer (base/payer.h), and its owner is a tenant or a user.
 *
 * Memory is short while the holders have more than is free. The largest owners then wait. If that does not help, the
 * holders of the largest one are ended, the largest first. Applying never reads any of this. Loop thread only. */
#ifndef HF_BASE_HOLDERS_H
#define HF_BASE_HOLDERS_H

#include "base/env.h"
#include "base/payer.h"
#include "base/shares.h"
#include "base/stats.h"

#define HF_METRIC_HEAP              "heap_bytes"
#define HF_METRIC_HEAP_HELP         "Memory that the process has allocated"
#define HF_METRIC_HEAP_CLIENTS      "heap_clients_bytes"
#define HF_METRIC_HEAP_CLIENTS_HELP "The part of the heap that is kept for clients, including those of other nodes"
#define HF_METRIC_HEAP_LIMIT        "heap_clients_limit_bytes"
#define HF_METRIC_HEAP_LIMIT_HELP   "The size of that part at which the largest tenants or users are no longer read"
#define HF_METRIC_HEAP_ENDS         "heap_ended_clients_total"
#define HF_METRIC_HEAP_ENDS_HELP    "Clients that were disconnected or failed because the node's memory was short"

struct hf_holder;

/* None of these may open or close a holder. */
struct hf_holder_ops {
    uint64_t (*owner)(struct hf_holder *h); /* hf_tenants_account */
    bool (*is_busy)(struct hf_holder *h);   /* it waits only for the node, so its memory will be free soon */
    void (*end)(struct hf_holder *h);       /* must only schedule the end */
    void (*resume)(struct hf_holder *h);    /* hf_holder_may_read should be asked again */
};

struct hf_holder {
    uint32_t payer;
    size_t known_bytes; /* it has at least as many, whoever has allocated them; optional */
    uint64_t bytes;     /* at the last survey */
    bool is_ended;      /* one that outlives its end clears this */
    bool is_stalled;    /* hf_holder_may_start has refused last time */
    /* private */
    uint64_t owner;
    struct hf_holders *all;
    const struct hf_holder_ops *ops;
    struct hf_list_node in_all, in_waiting;
};

struct hf_holders {
    uint64_t limit_bytes; /* the node's memory; 0 = no limit */
    struct hf_tally held; /* by owner, at the last survey */
    /* private */
    struct hf_env *env;
    struct hf_list all, waiting;
    uint64_t surveyed_bytes; /* the heap at the last survey */
    uint64_t due_bytes;      /* the heap at which the next one is due */
    uint64_t calm_bytes;     /* the same, or 0 while memory is short */
    uint64_t short_since_ms; /* 0 = memory is not short */
    uint64_t top_bytes;      /* of the largest owner */
    struct {
        uint64_t until_ms, allowed_bytes;
    } shed; /* after holders were ended */
    struct hf_timer poll;
    struct hf_gauge *heap, *clients, *allowed, *unaccounted;
    struct hf_counter *waits, *ends;
};

void hf_holders_init(struct hf_holders *all, struct hf_env *env, uint64_t limit_bytes, struct hf_stats *stats);
void hf_holders_free(struct hf_holders *all);
/* Measures all holders, and updates the metrics. Call it once a second. Both functions accept NULL. */
void hf_holders_survey(struct hf_holders *all);
/* Call it after work that may have used much memory. */
static inline void hf_holders_look(struct hf_holders *all)
{
    if (all != NULL && hf_mem_bytes() >= all->due_bytes)
        hf_holders_survey(all);
}

/* With `all` NULL, the holder has no payer and never waits. `ops` is borrowed. */
void hf_holder_open(struct hf_holder *h, struct hf_holders *all, const struct hf_holder_ops *ops);
void hf_holder_close(struct hf_holder *h);

bool hf_holder_ask(struct hf_holder *h, bool is_taken); /* private */
/* Reports whether a further request may be taken from the client. If not, `resume` is called later. */
static inline bool hf_holder_may_read(struct hf_holder *h)
{
    return h->all == NULL || hf_mem_bytes() < h->all->calm_bytes || hf_holder_ask(h, false);
}
/* The same for starting a request that has been taken. The caller must ask again by itself. */
static inline bool hf_holder_may_start(struct hf_holder *h)
{
    h->is_stalled = h->all != NULL && hf_mem_bytes() >= h->all->calm_bytes && !hf_holder_ask(h, true);
    return !h->is_stalled;
}

#endif
