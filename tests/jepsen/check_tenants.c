/* check_tenants.c: checks the orders of tenants. It visits the beginnings and ends of all operations in the order of
 * time, and builds the sequence of each realm from the replies. */
#include "jepsen/check.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>

enum { IN_LIFE, IN_REALM, IN_VALUE, IN_LENGTH = IN_VALUE };

struct realm {
    uint32_t tenant;
    int64_t id;
    int64_t first_reply;    /* HJ_NEVER = none yet */
    int64_t length;         /* that it is known to have */
    struct hf_buf sequence; /* u32 by position: 1 + the operation of the order; 0 = not known */
};

/* What was known when an operation began. */
struct knowledge {
    struct realm *realm;
    int64_t length;
    bool is_replaced;
    int64_t position; /* of an order, from 1, once any reply has shown it */
};

struct pair {
    int64_t number;
    uint32_t op;
};

struct checker {
    const struct hj_history *h;
    struct hj_verdict *v;
    struct realm *realms;
    struct knowledge *known; /* by operation */
    struct pair *orders;     /* by value */
    uint32_t n_realms, n_orders, n_ok[HJ_FN_COUNT], n_inherited;
};

static int compare_pairs(const void *x, const void *y)
{
    const struct pair *a = x, *b = y;

    return (a->number > b->number) - (a->number < b->number);
}

static struct realm *realm_of(struct checker *c, uint32_t tenant, int64_t id)
{
    for (uint32_t i = c->n_realms; i > 0; i--)
        if (c->realms[i - 1].tenant == tenant && c->realms[i - 1].id == id)
            return &c->realms[i - 1];
    c->realms[c->n_realms] = (struct realm){.tenant = tenant, .id = id, .first_reply = HJ_NEVER};
    return &c->realms[c->n_realms++];
}

static void begin(struct checker *c, uint32_t i)
{
    struct knowledge *k = &c->known[i];

    k->realm = realm_of(c, c->h->ops[i].key, c->h->ops[i].in[IN_REALM]);
    k->length = k->realm->length;
    for (const struct realm *r = c->realms; r < c->realms + c->n_realms; r++)
        k->is_replaced |= r->tenant == k->realm->tenant && r->id > k->realm->id && r->first_reply != HJ_NEVER;
}

/* The reply of operation `by` shows the order at this position. Returns false after an anomaly. */
static bool place(struct checker *c, uint32_t by, uint32_t order, int64_t position)
{
    struct hf_buf *sequence = &c->known[by].realm->sequence;
    bool fits = position >= 1 && position <= c->n_orders;
    uint32_t ops[2] = {order, by};

    while (fits && sequence->len < 4 * (size_t)position)
        hf_buf_put_u32(sequence, 0);
    if (fits) {
        uint32_t other = hf_load_u32(sequence->data + 4 * (position - 1));

        fits = (other == 0 || other == order + 1) &&
               (c->known[order].position == 0 || c->known[order].position == position);
    }
    if (!fits) {
        hj_report(c->v, "orders differ", ops, 2, "order %" PRId64 " at position %" PRId64 " contradicts another reply",
                  c->h->ops[order].in[IN_VALUE], position);
        return false;
    }
    c->known[order].position = position;
    hf_store_u32(sequence->data + 4 * (position - 1), order + 1);
    return true;
}

static bool may_have(const struct realm *r, const struct hj_op *read, const struct hj_op *order)
{
    return order->key == read->key && order->in[IN_LIFE] == read->in[IN_LIFE] && order->begin <= read->end &&
           (order->in[IN_REALM] == r->id || (order->in[IN_REALM] < r->id && order->begin <= r->first_reply));
}

static void check_list(struct checker *c, uint32_t i, const struct hj_mop *list)
{
    for (uint32_t at = 0; at < list->n; at++) {
        struct pair wanted = {.number = c->h->vals[list->first + at]};
        const struct pair *found = bsearch(&wanted, c->orders, c->n_orders, sizeof wanted, compare_pairs);
        const struct hj_op *order = found ? &c->h->ops[found->op] : NULL;

        if (order == NULL || !may_have(c->known[i].realm, &c->h->ops[i], order)) {
            hj_report(c->v, "foreign order", &i, 1, "%" PRId64 " is no order of this realm", wanted.number);
            return;
        }
        if (order->outcome == HJ_FAIL)
            hj_report(c->v, "aborted read", (uint32_t[]){found->op, i}, 2, "order %" PRId64 " was refused",
                      wanted.number);
        c->n_inherited += at == 0 && order->in[IN_REALM] != c->known[i].realm->id;
        if (!place(c, i, found->op, (int64_t)at + 1))
            return;
    }
}

static void note_reply(struct realm *r, const struct hj_op *op, int64_t length)
{
    r->length = length > r->length ? length : r->length;
    r->first_reply = op->end < r->first_reply ? op->end : r->first_reply;
}

static void end(struct checker *c, uint32_t i)
{
    const struct hj_op *op = &c->h->ops[i];
    const struct knowledge *k = &c->known[i];
    int64_t length = op->n_mops != 0 ? c->h->mops[op->first_mop].n : op->out[0];

    c->n_ok[op->fn]++;
    if (op->fn == HJ_REPLACE) {
        if (op->out[0] <= k->realm->id)
            hj_report(c->v, "dead realm", &i, 1, "a login after the restore has not entered a new realm");
        note_reply(realm_of(c, op->key, op->out[0]), op, op->in[IN_LENGTH]);
        return;
    }
    if (k->is_replaced)
        hj_report(c->v, "dead realm", &i, 1, "a later realm of the tenant had already replied");
    if (length < k->length || (op->fn == HJ_ORDER && length == k->length))
        hj_report(c->v, "lost order", &i, 1, "the realm already had %" PRId64 " orders", k->length);
    note_reply(k->realm, op, length);
    if (op->n_mops != 0)
        check_list(c, i, &c->h->mops[op->first_mop]);
    else
        (void)place(c, i, i, length);
}

static uint32_t count_lives(const struct hj_history *h)
{
    int64_t *last = hf_calloc(h->keys.n + 1, sizeof *last);
    uint32_t n = 0;

    for (uint32_t i = 0; i < h->n; i++) {
        if (h->ops[i].in[IN_LIFE] > last[h->ops[i].key]) {
            last[h->ops[i].key] = h->ops[i].in[IN_LIFE];
            n++;
        }
    }
    hf_free(last);
    return n;
}

void hj_check_tenants(const struct hj_history *h, struct hj_verdict *v)
{
    struct checker c = {.h = h, .v = v};
    struct pair *ends = hf_calloc(h->n + 1, sizeof *ends);
    uint32_t n_ends = 0;

    c.realms = hf_calloc(2 * (size_t)h->n + 1, sizeof *c.realms);
    c.known = hf_calloc(h->n + 1, sizeof *c.known);
    c.orders = hf_calloc(h->n + 1, sizeof *c.orders);
    for (uint32_t i = 0; i < h->n; i++) {
        if (h->ops[i].fn == HJ_ORDER)
            c.orders[c.n_orders++] = (struct pair){h->ops[i].in[IN_VALUE], i};
        if (h->ops[i].outcome == HJ_OK)
            ends[n_ends++] = (struct pair){h->ops[i].end, i};
    }
    qsort(c.orders, c.n_orders, sizeof *c.orders, compare_pairs);
    qsort(ends, n_ends, sizeof *ends, compare_pairs);
    for (uint32_t e = 0, next = 0; e < n_ends; e++) {
        while (next < h->n && (next <= ends[e].op || h->ops[next].begin <= ends[e].number))
            begin(&c, next++);
        end(&c, ends[e].op);
    }
    hf_buf_printf(&v->summary, "%u tenants created, %u restored; %u orders; %u reads, %u with restored orders",
                  count_lives(h), c.n_ok[HJ_REPLACE], c.n_ok[HJ_ORDER], c.n_ok[HJ_ORDERS], c.n_inherited);
    for (uint32_t i = 0; i < c.n_realms; i++)
        hf_buf_free(&c.realms[i].sequence);
    hf_free(c.realms);
    hf_free(c.known);
    hf_free(c.orders);
    hf_free(ends);
}
