/* check_copy.c: checks exactly-once copying by its audits. The key of an input partition is also the transactional id
 * of its copiers, and the number of a transaction is the offset that it commits. */
#include "jepsen/check.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>

#define NONE UINT32_MAX

/* An attempt to send a record or to commit an offset that may have happened. */
struct attempt {
    uint32_t key, fn, op;
    int64_t number;
    uint32_t place; /* of the record in the input of the current audit, or NONE. Only the first attempt has it */
};

struct checker {
    const struct hj_history *h;
    struct hj_verdict *v;
    struct attempt *attempts;
    size_t n;
    uint32_t witness; /* the operation that began last among those whose effect was restored, or NONE */
};

struct list {
    const int64_t *at;
    uint32_t n;
};

static int compare_attempts(const void *x, const void *y)
{
    const struct attempt *a = x, *b = y;

    if (a->key != b->key)
        return a->key < b->key ? -1 : 1;
    if (a->fn != b->fn)
        return a->fn < b->fn ? -1 : 1;
    if (a->number != b->number)
        return a->number < b->number ? -1 : 1;
    return a->op < b->op ? -1 : a->op > b->op;
}

/* Returns the first attempt, or NULL. */
static struct attempt *find(const struct checker *c, uint32_t key, enum hj_fn fn, int64_t number)
{
    struct attempt probe = {.key = key, .fn = fn, .number = number}, *found;
    size_t low = 0, high = c->n;

    while (low < high) {
        size_t middle = (low + high) / 2;

        if (compare_attempts(&c->attempts[middle], &probe) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    found = &c->attempts[low];
    return low < c->n && found->key == key && found->fn == fn && found->number == number ? found : NULL;
}

static void report(const struct checker *c, const char *name, uint32_t audit, uint32_t a, uint32_t b, const char *text,
                   int64_t number)
{
    uint32_t ops[3] = {audit, a == NONE ? audit : a, b == NONE ? audit : b};

    hj_report(c->v, name, ops, 3, "%s: %s %" PRId64, hj_key_text(c->h, c->h->ops[audit].key), text, number);
}

static bool is_audit(const struct hj_op *op)
{
    return op->fn == HJ_AUDIT && op->outcome == HJ_OK && op->n_mops == 2;
}

/* 0 is the input, and 1 the output. */
static struct list list_of(const struct hj_history *h, uint32_t audit, uint32_t i)
{
    const struct hj_mop *m = &h->mops[h->ops[audit].first_mop + i];

    return (struct list){m->n != 0 ? h->vals + m->first : NULL, m->n};
}

static void note_attempts(struct checker *c)
{
    const struct hj_history *h = c->h;

    c->attempts = hf_malloc(((size_t)h->n + 1) * sizeof *c->attempts);
    for (uint32_t i = 0; i < h->n; i++) {
        const struct hj_op *op = &h->ops[i];

        if (strncmp(h->reasons.at[op->why], HJ_UNEXPECTED, strlen(HJ_UNEXPECTED)) == 0)
            hj_report(c->v, "unexpected response", &i, 1, "%s", h->reasons.at[op->why]);
        if (op->outcome != HJ_FAIL && (op->fn == HJ_SEND || (op->fn == HJ_END && op->in[2] != 0)))
            c->attempts[c->n++] = (struct attempt){op->key, op->fn, i, op->in[0], NONE};
    }
    qsort(c->attempts, c->n, sizeof *c->attempts, compare_attempts);
}

static void note_witness(struct checker *c, const struct attempt *restored)
{
    if (restored != NULL && (c->witness == NONE || restored->op > c->witness))
        c->witness = restored->op;
}

/* The audits that are not final show the state directly after a restore. */
static void find_witness(struct checker *c)
{
    for (uint32_t i = 0; i < c->h->n; i++) {
        const struct hj_op *op = &c->h->ops[i];
        struct list input;

        if (!is_audit(op) || op->in[0] != 0)
            continue;
        input = list_of(c->h, i, 0);
        for (uint32_t j = 0; j < input.n; j++)
            note_witness(c, find(c, op->key, HJ_SEND, input.at[j]));
        note_witness(c, find(c, op->key, HJ_END, op->out[0]));
    }
}

static void check_input(struct checker *c, uint32_t audit)
{
    const struct hj_op *op = &c->h->ops[audit];
    struct list input = list_of(c->h, audit, 0);

    for (size_t i = 0; i < c->n; i++)
        c->attempts[i].place = NONE;
    for (uint32_t i = 0; i < input.n; i++) {
        struct attempt *send = find(c, op->key, HJ_SEND, input.at[i]);

        if (send == NULL)
            report(c, "garbage read", audit, NONE, NONE, "no client sent record", input.at[i]);
        else if (send->place != NONE)
            report(c, "duplicate", audit, send->op, NONE, "two offsets have record", input.at[i]);
        else
            send->place = i;
    }
    if (op->out[0] != 0 && find(c, op->key, HJ_END, op->out[0]) == NULL)
        report(c, "garbage read", audit, NONE, NONE, "no client committed offset", op->out[0]);
}

static void check_acknowledged(const struct checker *c, uint32_t audit, const struct attempt *a)
{
    const struct hj_op *ops = c->h->ops, *op = &ops[a->op];
    bool is_send = a->fn == HJ_SEND;
    uint32_t place = is_send ? find(c, a->key, HJ_SEND, a->number)->place : NONE;
    bool is_present = is_send ? place != NONE : a->number <= ops[audit].out[0];

    if (op->outcome == HJ_OK && op->end < ops[audit].begin) {
        if (!is_present)
            report(c, is_send ? "lost write" : "lost commit", audit, a->op, NONE,
                   is_send ? "the input lacks record" : "the group has not reached offset", a->number);
        else if (is_send && ops[audit].in[0] != 0 && place >= ops[audit].out[1])
            report(c, "not copied", audit, a->op, NONE, "the copy has ended before record", a->number);
    } else if (!is_present && c->witness != NONE && op->end < ops[c->witness].begin &&
               strcmp(c->h->reasons.at[op->why], HJ_NEAR_POINT) == 0) {
        report(c, "not one instant", audit, a->op, c->witness,
               is_send ? "a later write was restored without record" : "a later write was restored without offset",
               a->number);
    }
}

static void check_output(const struct checker *c, uint32_t audit)
{
    struct list input = list_of(c->h, audit, 0), output = list_of(c->h, audit, 1);
    int64_t count = c->h->ops[audit].out[1];
    const struct attempt *send;
    uint32_t i = 0;

    while (i < count && i < input.n && i < output.n && input.at[i] == output.at[i])
        i++;
    send = i < output.n ? find(c, c->h->ops[audit].key, HJ_SEND, output.at[i]) : NULL;
    if (i < output.n && (send == NULL || send->place == NONE))
        report(c, "copy without original", audit, NONE, NONE, "only the output has record", output.at[i]);
    else if (i < output.n && send->place < i)
        report(c, "copied twice", audit, NONE, NONE, "the output repeats record", output.at[i]);
    else if (i < count && i < input.n)
        report(c, "not copied", audit, NONE, NONE, "the offset is committed, but the output lacks record", input.at[i]);
    else if (i < output.n)
        report(c, "copy without offset", audit, NONE, NONE, "the committed offset precedes record", output.at[i]);
}

static void check_audit(struct checker *c, uint32_t audit)
{
    check_input(c, audit);
    for (const struct attempt *a = c->attempts; a < c->attempts + c->n; a++)
        if (a->key == c->h->ops[audit].key)
            check_acknowledged(c, audit, a);
    check_output(c, audit);
}

/* An audit is repeated until it succeeds, so the last one of each partition and kind must have. */
static void check_stuck(const struct checker *c)
{
    const struct hj_history *h = c->h;
    bool *is_checked = hf_calloc((size_t)h->keys.n * 2, sizeof *is_checked);

    for (uint32_t i = h->n; i-- > 0;) {
        const struct hj_op *op = &h->ops[i];
        bool *checked = &is_checked[(size_t)op->key * 2 + (op->in[0] != 0)];

        if (op->fn != HJ_AUDIT || *checked)
            continue;
        *checked = true;
        if (op->outcome != HJ_OK)
            hj_report(c->v, "stuck", &i, 1, "%s: %s", hj_key_text(h, op->key), h->reasons.at[op->why]);
    }
    hf_free(is_checked);
}

static void summarize(const struct checker *c)
{
    unsigned copied[2] = {0}, audits[2] = {0}, committed = 0, aborted = 0;

    for (uint32_t i = 0; i < c->h->n; i++) {
        const struct hj_op *op = &c->h->ops[i];

        if (is_audit(op)) {
            copied[op->in[0] != 0] += list_of(c->h, i, 1).n;
            audits[op->in[0] != 0]++;
        }
        if (op->fn == HJ_END && op->outcome == HJ_OK)
            *(op->in[2] != 0 ? &committed : &aborted) += 1;
    }
    hf_buf_printf(&c->v->summary, "%u records copied in %u partitions; %u transactions committed, %u aborted",
                  copied[1], audits[1], committed, aborted);
    if (audits[0] != 0)
        hf_buf_printf(&c->v->summary, "; %u copies restored", copied[0]);
}

void hj_check_copy(const struct hj_history *h, struct hj_verdict *v)
{
    struct checker c = {.h = h, .v = v, .witness = NONE};

    note_attempts(&c);
    find_witness(&c);
    for (uint32_t i = 0; i < h->n; i++)
        if (is_audit(&h->ops[i]))
            check_audit(&c, i);
    check_stuck(&c);
    summarize(&c);
    hf_free(c.attempts);
}
