/* check_calls.c: checks the bank of calls and timers. It replays the last journal, and compares each reply with the
 * state at the position that the reply names. */
#include "jepsen/check.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>

enum { IN_NUMBER, IN_FROM, IN_AMOUNT };
enum { OUT_DONE, OUT_POSITION };

struct payment {
    int64_t number;
    uint32_t op;
    int64_t places[HJ_ENTRY_KINDS]; /* of its entries, from 1; 0 = it has none */
    bool may_be_recalled;
};

struct moment {
    int64_t time, length;
    uint32_t op;
};

struct checker {
    const struct hj_history *h;
    struct hj_verdict *v;
    uint32_t journal; /* the operation that has read it */
    int64_t length, accounts;
    struct payment *payments; /* by number */
    uint32_t n_payments, n_entries[HJ_ENTRY_KINDS], n_refusals;
    int64_t *balances; /* of all accounts, before each entry and after the last */
};

/* For structures that begin with their key. */
static int compare_first(const void *x, const void *y)
{
    int64_t a = *(const int64_t *)x, b = *(const int64_t *)y;

    return (a > b) - (a < b);
}

static struct payment *find_payment(const struct checker *c, int64_t number)
{
    return bsearch(&number, c->payments, c->n_payments, sizeof *c->payments, compare_first);
}

static bool is_delayed(const struct checker *c, const struct payment *p)
{
    return strcmp(hj_key_text(c->h, c->h->ops[p->op].key), "later") == 0;
}

static bool may_have_effect(const struct hj_op *op)
{
    return hj_op_is_unknown(op) || (op->outcome == HJ_OK && op->out[OUT_DONE] == 1);
}

static void collect_payments(struct checker *c)
{
    const struct hj_history *h = c->h;

    for (uint32_t i = 0; i < h->n; i++)
        if (h->ops[i].fn == HJ_PAY && h->ops[i].in[IN_FROM] >= 0 && h->ops[i].in[IN_FROM] < c->accounts - 1)
            c->payments[c->n_payments++] = (struct payment){.number = h->ops[i].in[IN_NUMBER], .op = i};
    qsort(c->payments, c->n_payments, sizeof *c->payments, compare_first);
    for (const struct hj_op *op = h->ops; op < h->ops + h->n; op++) {
        struct payment *p = op->fn == HJ_RECALL ? find_payment(c, op->in[IN_NUMBER]) : NULL;

        if (p != NULL)
            p->may_be_recalled |= may_have_effect(op);
    }
}

/* ---- the journal ---- */

/* Returns the name of the anomaly if the payment cannot have such an entry next, or NULL. */
static const char *fault_of(const struct checker *c, const struct payment *p, int64_t kind)
{
    if (kind == HJ_ENTRY_PAID)
        return p->places[kind] != 0 ? "paid twice" : may_have_effect(&c->h->ops[p->op]) ? NULL : "aborted call";
    if (p->places[HJ_ENTRY_PAID] == 0 || !is_delayed(c, p))
        return "timer without its call";
    if (p->places[HJ_ENTRY_SETTLED] != 0)
        return kind == HJ_ENTRY_SETTLED ? "fired twice" : "recalled after firing";
    if (p->places[HJ_ENTRY_RECALLED] != 0)
        return kind == HJ_ENTRY_SETTLED ? "fired after cancel" : "paid twice";
    return kind == HJ_ENTRY_SETTLED || p->may_be_recalled ? NULL : "aborted call";
}

/* Returns false after an anomaly. */
static bool replay_entry(struct checker *c, int64_t entry, int64_t place)
{
    int64_t kind = entry % HJ_ENTRY_KINDS, escrow = c->accounts - 1, *now = c->balances + place * c->accounts;
    struct payment *p = kind > 0 ? find_payment(c, entry / HJ_ENTRY_KINDS) : NULL;
    const char *fault = p != NULL ? fault_of(c, p, kind) : "garbage entry";
    int64_t from, to, amount;

    if (fault != NULL) {
        hj_report(c->v, fault, (uint32_t[]){c->journal, p != NULL ? p->op : 0}, p != NULL ? 2 : 1,
                  "the journal has %" PRId64 " at position %" PRId64, entry, place);
        return false;
    }
    from = c->h->ops[p->op].in[IN_FROM];
    amount = c->h->ops[p->op].in[IN_AMOUNT];
    to = kind == HJ_ENTRY_RECALLED ? from : kind == HJ_ENTRY_PAID && is_delayed(c, p) ? escrow : (from + 1) % escrow;
    memcpy(now, now - c->accounts, (size_t)c->accounts * sizeof *now);
    now[kind == HJ_ENTRY_PAID ? from : escrow] -= amount;
    now[to] += amount;
    p->places[kind] = place;
    c->n_entries[kind]++;
    if (now[from] < 0)
        hj_report(c->v, "negative balance", &p->op, 1, "the payment overdraws account %" PRId64, from);
    return true;
}

static bool replay(struct checker *c)
{
    const struct hj_mop *table = &c->h->mops[c->h->ops[c->journal].first_mop], *list = table + 1;
    const int64_t *vals = c->h->vals;

    c->length = table->n;
    c->balances = hf_calloc((size_t)((c->length + 1) * c->accounts), sizeof *c->balances);
    c->balances[0] = hj_param_of(c->h, "total", 0);
    if (list->n != table->n ||
        (list->n != 0 && memcmp(vals + table->first, vals + list->first, list->n * sizeof *vals) != 0))
        hj_report(c->v, "keys and rows differ", &c->journal, 1, "the list is not equal to the journal's table");
    for (uint32_t i = 0; i < table->n; i++)
        if (!replay_entry(c, vals[table->first + i], (int64_t)i + 1))
            return false;
    return true;
}

/* Reports whether the payment's amount is in the escrow after so many entries. */
static bool is_held(const struct checker *c, const struct payment *p, int64_t length)
{
    int64_t end = p->places[HJ_ENTRY_SETTLED] + p->places[HJ_ENTRY_RECALLED];

    return is_delayed(c, p) && p->places[HJ_ENTRY_PAID] != 0 && p->places[HJ_ENTRY_PAID] <= length &&
           (end == 0 || end > length);
}

/* A call of unknown outcome may have taken effect just before the journal was read, and so may have a timer left. */
static void check_timers(struct checker *c, int64_t seen)
{
    for (const struct payment *p = c->payments; p < c->payments + c->n_payments; p++)
        if (is_held(c, p, c->length) && p->places[HJ_ENTRY_PAID] <= seen)
            hj_report(c->v, "lost timer", (uint32_t[]){p->op, c->journal}, 2, "the payment was never settled");
}

/* ---- replies ---- */

static int64_t position_of(const struct hj_op *op)
{
    return op->fn == HJ_STATEMENT ? op->out[0] : op->out[OUT_POSITION];
}

static void check_statement(struct checker *c, uint32_t i)
{
    const struct hj_op *op = &c->h->ops[i];
    const struct hj_mop *read = op->n_mops == 1 ? &c->h->mops[op->first_mop] : NULL;
    int64_t sum = 0;

    for (uint32_t k = 0; read != NULL && k < read->n; k++)
        sum += c->h->vals[read->first + k];
    if (read == NULL || read->n != c->accounts || sum != c->balances[0])
        hj_report(c->v, "wrong total", &i, 1, "the balances have the sum %" PRId64, sum);
    else if (memcmp(c->h->vals + read->first, c->balances + position_of(op) * c->accounts, read->n * sizeof sum) != 0)
        hj_report(c->v, "wrong reply", &i, 1, "the balances are not those of the journal at that position");
}

static void check_call(struct checker *c, uint32_t i)
{
    const struct hj_op *op = &c->h->ops[i];
    const struct payment *p = find_payment(c, op->in[IN_NUMBER]);
    int64_t at = position_of(op);

    c->n_refusals += op->out[OUT_DONE] == 0;
    if (op->out[OUT_DONE] != 0) {
        if (p == NULL || p->places[op->fn == HJ_PAY ? HJ_ENTRY_PAID : HJ_ENTRY_RECALLED] != at + 1)
            hj_report(c->v, "lost call", (uint32_t[]){i, c->journal}, 2, "the journal lacks it at its position");
    } else if (p != NULL && (op->fn == HJ_PAY ? c->balances[at * c->accounts + op->in[IN_FROM]] >= op->in[IN_AMOUNT]
                                              : is_held(c, p, at))) {
        hj_report(c->v, "wrong reply", &i, 1, "the state at that position gives no reason for the refusal");
    }
}

static bool has_position(const struct hj_op *op)
{
    return op->outcome == HJ_OK && (op->fn == HJ_PAY || op->fn == HJ_RECALL || op->fn == HJ_STATEMENT);
}

/* Returns the longest journal that a reply has shown. */
static int64_t check_replies(struct checker *c)
{
    const struct hj_history *h = c->h;
    struct moment *ends = hf_calloc(h->n + 1, sizeof *ends), known = {0};
    uint32_t n_ends = 0, next = 0;
    int64_t longest = 0;

    for (uint32_t i = 0; i < h->n; i++)
        if (has_position(&h->ops[i]))
            ends[n_ends++] = (struct moment){
                h->ops[i].end, position_of(&h->ops[i]) + (h->ops[i].fn != HJ_STATEMENT && h->ops[i].out[OUT_DONE]), i};
    qsort(ends, n_ends, sizeof *ends, compare_first);
    for (uint32_t i = 0; i < c->journal; i++) {
        const struct hj_op *op = &h->ops[i];

        for (; next < n_ends && ends[next].time < op->begin; next++)
            known = ends[next].length > known.length ? ends[next] : known;
        if (!has_position(op))
            continue;
        longest = position_of(op) > longest ? position_of(op) : longest;
        if (position_of(op) < 0 || position_of(op) > c->length)
            hj_report(c->v, "wrong reply", (uint32_t[]){i, c->journal}, 2, "the journal never had that length");
        else if (position_of(op) < known.length)
            hj_report(c->v, "stale reply", (uint32_t[]){known.op, i}, 2, "the journal already had %" PRId64 " entries",
                      known.length);
        else if (op->fn == HJ_STATEMENT)
            check_statement(c, i);
        else
            check_call(c, i);
    }
    hf_free(ends);
    return longest;
}

void hj_check_calls(const struct hj_history *h, struct hj_verdict *v)
{
    struct checker c = {.h = h, .v = v, .journal = h->n, .accounts = hj_param_of(h, "accounts", 0)};

    for (uint32_t i = 0; i < h->n; i++)
        if (h->ops[i].fn == HJ_JOURNAL && h->ops[i].outcome == HJ_OK && h->ops[i].n_mops == 2)
            c.journal = i;
    if (c.journal == h->n || c.accounts < 2 || c.accounts > UINT8_MAX) {
        v->result = HJ_UNDECIDED;
        hf_buf_printf(&v->summary, "the journal or the number of accounts is missing");
        return;
    }
    c.payments = hf_calloc(h->n, sizeof *c.payments);
    collect_payments(&c);
    if (replay(&c))
        check_timers(&c, check_replies(&c));
    hf_buf_printf(&v->summary, "%u payments, %u refusals; %u timers fired, %u canceled", c.n_entries[HJ_ENTRY_PAID],
                  c.n_refusals, c.n_entries[HJ_ENTRY_SETTLED], c.n_entries[HJ_ENTRY_RECALLED]);
    hf_free(c.payments);
    hf_free(c.balances);
}
