/* work_realm.h: the workload of tenants. The root and all realms use the same names, and every value is unique.
 *
 *     work_realm.c           the operator, the choice of a realm, and what remains in the end
 *     work_realm_keys.c      registers that expire or are flushed
 *     work_realm_orders.c    transactions that change a key, a table and a topic */
#ifndef HF_SIM_WORK_REALM_H
#define HF_SIM_WORK_REALM_H

#include "sim/sim.h"

#define REALM_TENANTS 3u
#define REALM_KEYS    32u
#define REALMS_MAX    256u

struct sim_tenant {
    const char *name;
    struct sim_realm *live, *staged, *former; /* as last seen; NULL = none */
    bool is_busy, is_known;                   /* is_known: no change was sent since then */
    uint64_t next_ms;
    unsigned n_drops; /* that may have happened, or may still happen */
    bool has_lost_drop;
};

/* Times are values of sim.clock, and 0 means never. */
struct sim_realm {
    uint64_t id;
    struct sim_tenant *tenant; /* NULL for the root */
    int64_t receipt;
    unsigned n_drops; /* of its tenant when it was first seen */
    bool may_be_replaced;
    uint64_t ended_at;   /* its DROP or SWITCH was acknowledged */
    uint64_t refused_at; /* a reply has called it dead */

    struct hf_buf key_ops; /* struct key_op */
    unsigned n_key_ops, n_flushes;

    bool has_table, has_topic;
    struct hf_buf fates;    /* u64 by value: enum order_fate */
    struct hf_buf sequence; /* u64: the longest list of orders that was read */
    struct hf_buf done;     /* u64: the orders in the order of their acknowledgments */
};

struct hf_sim_realms {
    struct sim_tenant tenants[REALM_TENANTS];
    struct sim_realm all[REALMS_MAX]; /* the first is the root */
    unsigned n;
};

static inline unsigned realm_below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

/* Returns the realm of a request. */
struct sim_realm *hf_sim_realm_of(struct sim *s, const struct request *r);
/* Checks that the realm may give this reply. Returns the outcome, in which an error counts as ANSWER_NONE. */
enum answer hf_sim_realm_answer(struct sim *s, const struct request *r, enum answer answer);

/* For these, the client is in the realm. The functions that read all data run after settling. */
void hf_sim_realm_use_keys(struct sim *s, struct client *c, struct sim_realm *realm);
void hf_sim_realm_read_keys(struct sim *s, struct client *c, struct sim_realm *realm);
void hf_sim_realm_use_orders(struct sim *s, struct client *c, struct sim_realm *realm);
void hf_sim_realm_read_orders(struct sim *s, struct client *c, struct sim_realm *realm);

void hf_sim_realm_check_keys(struct sim *s, const struct sim_realm *realm);

#endif
