/* check_queue.c: checks work queues. An element is enqueued, claimed by a worker (a take, which may also replace the
 * claim of a slow worker), and acknowledged under that claim, which removes it. A client knows the claim that it
 * replaces, so each element is a register: absent, ready (0), a sequence of claims, then done (-1). Named anomalies are
 * looked for first; the register search checks the rest. */
#include "jepsen/check.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>

#define READY   0
#define DONE    (-1)
#define NOBODY  UINT32_MAX
#define OPS_MAX 64u /* of one element in an anomaly */

struct use {
    int64_t value;
    uint32_t op;
};

static int compare_uses(const void *x, const void *y)
{
    const struct use *a = x, *b = y;

    if (a->value != b->value)
        return a->value < b->value ? -1 : 1;
    return a->op < b->op ? -1 : a->op > b->op;
}

struct element {
    const struct hj_history *h;
    struct hj_verdict *v;
    const struct use *uses;
    uint32_t n;
    const struct hj_op *drain; /* the first that was answered; NULL */
    uint32_t drain_op;
};

static const struct hj_op *op_of(const struct element *e, uint32_t i)
{
    return &e->h->ops[e->uses[i].op];
}

static bool did(const struct hj_op *op, enum hj_fn fn)
{
    return op->fn == fn && op->outcome == HJ_OK && (fn == HJ_ENQUEUE || op->out[0] == 1);
}

/* The enqueue, and whether it may have happened. */
static uint32_t find_enqueue(const struct element *e, bool *may)
{
    uint32_t found = NOBODY;

    *may = false;
    for (uint32_t i = 0; i < e->n; i++)
        if (op_of(e, i)->fn == HJ_ENQUEUE) {
            if (found == NOBODY || op_of(e, i)->outcome == HJ_OK)
                found = e->uses[i].op;
            *may |= op_of(e, i)->outcome != HJ_FAIL;
        }
    return found;
}

/* Things with a name; whether any was found. */
static bool check_names(const struct element *e, uint32_t enqueue, bool may)
{
    uint64_t before = e->v->found;
    uint32_t acked = NOBODY;
    const char *key = hj_key_text(e->h, op_of(e, 0)->key);
    int64_t value = e->uses[0].value;

    for (uint32_t i = 0; i < e->n; i++) {
        const struct hj_op *op = op_of(e, i);
        uint32_t pair[2] = {enqueue == NOBODY ? e->uses[i].op : enqueue, e->uses[i].op};

        if (did(op, HJ_TAKE) && !may) {
            hj_report(e->v, enqueue == NOBODY ? "garbage take" : "aborted take", pair, 2,
                      "%" PRId64 " of %s was never put there", value, key);
            break;
        }
        if (!did(op, HJ_ACK))
            continue;
        pair[0] = acked;
        if (acked != NOBODY) {
            hj_report(e->v, "acknowledged twice", pair, 2, "%" PRId64 " of %s", value, key);
            break;
        }
        acked = e->uses[i].op;
    }
    for (uint32_t i = 0; acked != NOBODY && i < e->n; i++) {
        const struct hj_op *op = op_of(e, i), *ack = &e->h->ops[acked];
        uint32_t pair[2] = {acked, e->uses[i].op};

        if (!did(op, HJ_TAKE))
            continue;
        if (op->begin > ack->end)
            hj_report(e->v, "taken after its acknowledgement", pair, 2, "%" PRId64 " of %s", value, key);
        /* Somebody replaced the claim before the acknowledgement began. */
        else if (op->in[1] == ack->in[1] && op->end < ack->begin)
            hj_report(e->v, "stale acknowledgement", pair, 2,
                      "%" PRId64 " of %s was taken over before it was acknowledged under the older claim", value, key);
    }
    return e->v->found != before;
}

/* The operations of one element as those of a register. An enqueue that was not answered may have happened. Its
 * repetition with HF.ONCE then returns the stored reply, so it counts from the first attempt on. */
static void check_register_of(const struct element *e)
{
    struct hj_reg_op *regs = hf_malloc(e->n * sizeof *regs + 1);
    const struct hj_op *first_enqueue = NULL;
    uint32_t n = 0, stuck = 0;
    enum hj_result result;

    for (uint32_t i = 0; i < e->n; i++) {
        const struct hj_op *op = op_of(e, i);
        struct hj_reg_op *r = &regs[n];

        if (op->outcome == HJ_FAIL)
            continue;
        *r = (struct hj_reg_op){.kind = HJ_REG_CAS, .begin = op->begin, .end = hj_op_end(op), .op = e->uses[i].op};
        if (op->fn == HJ_ENQUEUE) {
            first_enqueue = first_enqueue ? first_enqueue : op;
            r->begin = first_enqueue->begin;
            r->from = HJ_NIL;
            r->to = READY;
        } else if (op->fn == HJ_TAKE) {
            r->from = op->in[1];
            r->to = op->in[2];
        } else {
            r->from = op->in[1];
            r->to = DONE;
        }
        if (op->fn != HJ_ENQUEUE && op->outcome == HJ_OK && op->out[0] == 0)
            r->kind = HJ_REG_NOT;
        n++;
    }
    result = hj_reg_search(regs, n, 0, &stuck);
    if (result == HJ_INVALID) {
        uint32_t left = hj_reg_minimise(regs, n), shown[OPS_MAX], n_shown = 0;

        for (uint32_t i = 0; i < left && n_shown < OPS_MAX; i++)
            shown[n_shown++] = regs[i].op;
        hj_report(e->v, "wrong claims", shown, n_shown,
                  "no order of these operations explains the history of %" PRId64 " of %s", e->uses[0].value,
                  hj_key_text(e->h, op_of(e, 0)->key));
    } else if (result == HJ_UNDECIDED && e->v->result == HJ_VALID) {
        e->v->result = HJ_UNDECIDED;
    }
    hf_free(regs);
}

/* Whoever found the queue empty shows that everything that had been put there is done with, or may be. */
static void check_lost(const struct element *e, uint32_t enqueue)
{
    uint32_t pair[2] = {enqueue, e->drain_op};
    bool may_be_done = false;

    if (!e->drain || e->h->ops[enqueue].outcome != HJ_OK || e->h->ops[enqueue].end >= e->drain->begin)
        return;
    for (uint32_t i = 0; i < e->n; i++) {
        const struct hj_op *op = op_of(e, i);

        may_be_done |= op->fn == HJ_ACK && op->begin <= e->drain->end && (hj_op_is_unknown(op) || did(op, HJ_ACK));
    }
    if (!may_be_done)
        hj_report(e->v, "lost element", pair, 2, "%" PRId64 " was put into %s and never acknowledged, but is missing",
                  e->uses[0].value, hj_key_text(e->h, op_of(e, 0)->key));
}

/* Each place is given out once: whoever was second there has overwritten the first. uses: those of one queue, whose
 * order changes. */
static void check_places(const struct hj_history *h, struct hj_verdict *v, struct use *uses, uint32_t n)
{
    uint32_t answered = 0;

    for (uint32_t i = 0; i < n; i++) {
        const struct hj_op *op = &h->ops[uses[i].op];

        if (did(op, HJ_ENQUEUE) && op->out[0] != HJ_NIL)
            uses[answered++] = (struct use){op->out[0], uses[i].op};
    }
    qsort(uses, answered, sizeof *uses, compare_uses);
    for (uint32_t i = 1; i < answered; i++) {
        const struct hj_op *first = &h->ops[uses[i - 1].op], *second = &h->ops[uses[i].op];
        uint32_t pair[2] = {uses[i - 1].op, uses[i].op};

        if (uses[i].value == uses[i - 1].value && first->in[0] != second->in[0])
            hj_report(v, "two elements in one place", pair, 2, "%" PRId64 " and %" PRId64 " at %" PRId64 " of %s",
                      first->in[0], second->in[0], uses[i].value, hj_key_text(h, first->key));
    }
}

void hj_check_queue(const struct hj_history *h, struct hj_verdict *v)
{
    struct hj_index index;
    struct use *uses = hf_malloc(h->n * sizeof *uses + 1);
    uint32_t elements = 0, takes = 0, over = 0, acks = 0, drained = 0, queues = 0;

    hj_index_init(&index, h);
    for (uint32_t key = 1; key < h->keys.n; key++) {
        const struct hj_op *drain = NULL;
        uint32_t n = 0, drain_op = 0;

        for (uint32_t i = index.first[key]; i < index.first[key + 1]; i++) {
            const struct hj_op *op = &h->ops[index.ops[i]];

            if (op->fn == HJ_DRAIN && op->outcome == HJ_OK && !drain) {
                drain = op;
                drain_op = index.ops[i];
            } else if (op->fn == HJ_ENQUEUE || op->fn == HJ_TAKE || op->fn == HJ_ACK) {
                uses[n++] = (struct use){op->in[0], index.ops[i]};
                takes += did(op, HJ_TAKE);
                over += did(op, HJ_TAKE) && op->in[1] != READY;
                acks += did(op, HJ_ACK);
            }
        }
        queues += n != 0;
        drained += drain != NULL;
        qsort(uses, n, sizeof *uses, compare_uses);
        for (uint32_t from = 0, to; from < n; from = to) {
            struct element e = {h, v, uses + from, 0, drain, drain_op};
            uint32_t enqueue;
            bool may;

            for (to = from; to < n && uses[to].value == uses[from].value; to++)
                continue;
            e.n = to - from;
            elements++;
            enqueue = find_enqueue(&e, &may);
            if (!check_names(&e, enqueue, may))
                check_register_of(&e);
            if (enqueue != NOBODY)
                check_lost(&e, enqueue);
        }
        check_places(h, v, uses, n);
    }
    hf_buf_printf(&v->summary, "%u elements in %u queues (%u drained), %u takes (%u from others), %u acknowledged",
                  elements, queues, drained, takes, over, acks);
    hj_index_free(&index);
    hf_free(uses);
}
