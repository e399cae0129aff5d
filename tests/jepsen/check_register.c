/* check_register.c: checks registers, one key at a time: linearizability (reg_search.c), versions, and expiring
 * values. */
#include "jepsen/check.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>

static bool normalise(const struct hj_history *h, uint32_t i, int64_t first_pipelined, struct hj_reg_op *out)
{
    const struct hj_op *op = &h->ops[i];

    *out = (struct hj_reg_op){.from = HJ_NIL, .to = HJ_NIL, .begin = op->begin, .end = hj_op_end(op), .op = i};
    if (first_pipelined >= 0 && op->process >= first_pipelined)
        out->connection = 1 + (uint32_t)(op->process - first_pipelined) / HJ_PIPELINE_MAX;
    if (op->outcome == HJ_FAIL)
        return false;
    switch ((enum hj_fn)op->fn) {
    case HJ_READ:
    case HJ_BREAD:
        out->kind = HJ_REG_READ;
        out->from = op->out[0];
        return op->outcome == HJ_OK;
    case HJ_WRITE:
    case HJ_WRITE_TTL:
        out->kind = HJ_REG_WRITE;
        out->to = op->in[0];
        return true;
    case HJ_CAS:
        out->kind = op->outcome == HJ_OK && op->out[0] == 0 ? HJ_REG_NOT : HJ_REG_CAS;
        out->from = op->in[0];
        out->to = op->in[1];
        return true;
    case HJ_TXN:
    case HJ_TRANSFER:
    case HJ_BALANCES:
    case HJ_ADD:
    case HJ_ACQUIRE:
    case HJ_RELEASE:
    case HJ_FENCED:
    case HJ_LOG:
    case HJ_GRANT:
    case HJ_KEEP:
    case HJ_REVOKE:
    case HJ_LACQUIRE:
    case HJ_ATTACH:
    case HJ_PRESENT:
    case HJ_PRODUCE:
    case HJ_POLL:
    case HJ_COMMIT:
    case HJ_OFFSET:
    case HJ_ENQUEUE:
    case HJ_TAKE:
    case HJ_ACK:
    case HJ_DRAIN:
    case HJ_INSERT:
    case HJ_ELEMENTS:
    case HJ_INCR:
    case HJ_PUSH:
    case HJ_POP:
    case HJ_RAISE:
    case HJ_PUBLISH:
    case HJ_SUBSCRIBE:
    case HJ_HEAR:
    case HJ_INIT:
    case HJ_SEND:
    case HJ_JOIN:
    case HJ_PEND:
    case HJ_END:
    case HJ_FETCH:
    case HJ_EMIT:
    case HJ_AUDIT:
    case HJ_ORDER:
    case HJ_ORDERS:
    case HJ_REPLACE:
    case HJ_PAY:
    case HJ_RECALL:
    case HJ_STATEMENT:
    case HJ_JOURNAL:
    case HJ_FN_COUNT:
        break;
    }
    return false;
}

/* That its time is over is an operation as well, which may happen from some moment on or never: another write may come
 * first. */
static bool normalise_end(const struct hj_history *h, uint32_t i, int64_t percent, struct hj_reg_op *out)
{
    const struct hj_op *op = &h->ops[i];

    if (op->fn != HJ_WRITE_TTL || op->outcome == HJ_FAIL)
        return false;
    *out =
        (struct hj_reg_op){HJ_REG_CAS, op->in[0], HJ_NIL, op->begin + hj_share_of(op->in[1], percent), HJ_NEVER, i, 0};
    return true;
}

struct keyed {
    uint32_t key, op;
};

static int compare_keyed(const void *x, const void *y)
{
    const struct keyed *a = x, *b = y;

    if (a->key != b->key)
        return a->key < b->key ? -1 : 1;
    return a->op < b->op ? -1 : a->op > b->op;
}

/* Only what had begun when the search got stuck; what ended later counts as open. */
static uint32_t cut(struct hj_reg_op *ops, uint32_t n, uint32_t stuck)
{
    int64_t moment = ops[stuck].end;
    uint32_t left = 0;

    for (uint32_t i = 0; i < n; i++) {
        if (ops[i].begin > moment || (ops[i].end > moment && ops[i].kind != HJ_REG_WRITE && ops[i].kind != HJ_REG_CAS))
            continue;
        ops[left] = ops[i];
        if (ops[left].end > moment)
            ops[left].end = HJ_NEVER;
        left++;
    }
    return left;
}

/* Who wrote what each of them saw. */
static void link_values(struct hj_anomaly *a, const struct hj_reg_op *ops, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        for (uint32_t j = 0; j < n; j++)
            if ((ops[i].kind == HJ_REG_READ || ops[i].kind == HJ_REG_CAS) && ops[j].op != ops[i].op &&
                (ops[j].kind == HJ_REG_WRITE || ops[j].kind == HJ_REG_CAS) && ops[j].to == ops[i].from)
                ops[i].from == HJ_NIL ? hj_link(a, ops[j].op, ops[i].op, "was over")
                                      : hj_link(a, ops[j].op, ops[i].op, "%" PRId64, ops[i].from);
}

static void explain(const struct hj_history *h, uint32_t key, struct hj_reg_op *ops, uint32_t n, uint32_t stuck,
                    struct hj_verdict *v)
{
    struct hj_reg_op *part = hf_memdup(ops, n * sizeof *ops);
    uint32_t stuck_op = ops[stuck].op, n_part;
    struct hj_anomaly *a;
    uint32_t *numbers;

    n_part = cut(part, n, stuck);
    if (hj_reg_search(part, n_part, HJ_REG_FEW, NULL) != HJ_INVALID) {
        memcpy(part, ops, n * sizeof *ops);
        n_part = n;
    }
    n_part = hj_reg_minimise(part, n_part);
    numbers = hf_malloc(n_part * sizeof *numbers + 1);
    for (uint32_t i = 0; i < n_part; i++)
        numbers[i] = part[i].op;
    {
        struct hf_buf line = {0};

        hj_op_describe(h, stuck_op, &line);
        a = hj_report(v, "not linearizable", numbers, n_part,
                      "no order explains key %s; the longest that was found ends before #%u: %.*s", hj_key_text(h, key),
                      stuck_op, (int)line.len, (const char *)line.data);
        link_values(a, part, n_part);
        hf_buf_free(&line);
    }
    hf_free(numbers);
    hf_free(part);
}

/* Versions that reads of one key saw: the higher one later, the same one with the same value. Sorted by begin; the
 * highest version among the reads that had ended is kept in the order of their ends. */
struct version_read {
    int64_t begin, end, value, version;
    uint32_t op;
};

static int compare_read_begins(const void *x, const void *y)
{
    const struct version_read *a = x, *b = y;

    return a->begin < b->begin ? -1 : a->begin > b->begin;
}

static int compare_read_ends(const void *x, const void *y)
{
    const struct version_read *a = x, *b = y;

    return a->end < b->end ? -1 : a->end > b->end;
}

static int compare_read_versions(const void *x, const void *y)
{
    const struct version_read *a = x, *b = y;

    return a->version < b->version ? -1 : a->version > b->version;
}

static void check_versions(const struct hj_history *h, const struct keyed *all, uint32_t n, struct hj_verdict *v)
{
    struct version_read *begins = hf_malloc(n * sizeof *begins + 1), *ends;
    const struct version_read *highest = NULL;
    uint32_t m = 0, e = 0;

    for (uint32_t i = 0; i < n; i++) {
        const struct hj_op *op = &h->ops[all[i].op];

        if (op->fn == HJ_READ && op->outcome == HJ_OK && op->out[1] != HJ_NIL)
            begins[m++] = (struct version_read){op->begin, op->end, op->out[0], op->out[1], all[i].op};
    }
    if (m) {
        ends = hf_memdup(begins, m * sizeof *begins);
        qsort(begins, m, sizeof *begins, compare_read_versions);
        for (uint32_t i = 1; i < m; i++)
            if (begins[i].version == begins[i - 1].version && begins[i].value != begins[i - 1].value) {
                uint32_t pair[2] = {begins[i - 1].op, begins[i].op};

                hj_report(v, "one version, two values", pair, 2, "key %s at version %" PRId64,
                          hj_key_text(h, all[0].key), begins[i].version);
            }
        qsort(begins, m, sizeof *begins, compare_read_begins);
        qsort(ends, m, sizeof *ends, compare_read_ends);
        for (uint32_t i = 0; i < m; i++) {
            for (; e < m && ends[e].end < begins[i].begin; e++)
                if (!highest || ends[e].version > highest->version)
                    highest = &ends[e];
            /* Version 0 is that of a missing key, which has none. */
            if (highest && begins[i].version != 0 && begins[i].version < highest->version) {
                uint32_t pair[2] = {highest->op, begins[i].op};

                hj_report(v, "version went back", pair, 2, "key %s from %" PRId64 " to %" PRId64,
                          hj_key_text(h, all[0].key), highest->version, begins[i].version);
            }
        }
        hf_free(ends);
    }
    hf_free(begins);
}

/* ---- values with a time ---- */

#define ROUNDING_NS 2000000 /* the cluster counts in milliseconds */

struct timed {
    int64_t value, until;
    uint32_t op;
};

static int compare_timed(const void *x, const void *y)
{
    const struct timed *a = x, *b = y;

    return a->value < b->value ? -1 : a->value > b->value;
}

static void check_times(const struct hj_history *h, const struct keyed *all, uint32_t n, struct hj_verdict *v)
{
    struct timed *timed = hf_malloc(n * sizeof *timed + 1);
    uint32_t n_timed = 0;

    for (uint32_t i = 0; i < n; i++) {
        const struct hj_op *op = &h->ops[all[i].op];

        if (op->fn == HJ_WRITE_TTL && op->outcome == HJ_OK)
            timed[n_timed++] =
                (struct timed){op->in[0], op->end + hj_share_of(op->in[1], 100) + ROUNDING_NS, all[i].op};
    }
    qsort(timed, n_timed, sizeof *timed, compare_timed);
    for (uint32_t i = 0; i < n; i++) {
        const struct hj_op *op = &h->ops[all[i].op];
        struct timed wanted = {.value = op->out[0]}, *found;

        if (op->fn != HJ_READ || op->outcome != HJ_OK)
            continue;
        found = bsearch(&wanted, timed, n_timed, sizeof *timed, compare_timed);
        if (found && op->begin > found->until) {
            uint32_t pair[2] = {found->op, all[i].op};

            hj_link(hj_report(v, "outlived its time", pair, 2, "key %s: %" PRId64 " was seen %.1f ms after its end",
                              hj_key_text(h, op->key), found->value, (double)(op->begin - found->until) / 1e6),
                    found->op, all[i].op, "%" PRId64, found->value);
        }
    }
    hf_free(timed);
}

void hj_check_register(const struct hj_history *h, uint64_t configurations, struct hj_verdict *v)
{
    int64_t percent = hj_param_of(h, "ttl-percent", 90), first_pipelined = hj_param_of(h, "first-pipelined", -1);
    struct keyed *all = hf_malloc(h->n * sizeof *all + 1);
    struct hj_reg_op *ops = hf_malloc((size_t)h->n * 2 * sizeof *ops + 1);
    uint32_t keys = 0, undecided = 0, longest = 0;

    for (uint32_t i = 0; i < h->n; i++)
        all[i] = (struct keyed){h->ops[i].key, i};
    qsort(all, h->n, sizeof *all, compare_keyed);
    for (uint32_t from = 0, to; from < h->n; from = to) {
        uint32_t n = 0, stuck = 0;
        enum hj_result result;

        for (to = from; to < h->n && all[to].key == all[from].key; to++) {
            n += normalise(h, all[to].op, first_pipelined, &ops[n]);
            n += normalise_end(h, all[to].op, percent, &ops[n]);
        }
        keys++;
        if (n > longest)
            longest = n;
        check_versions(h, all + from, to - from, v);
        if (percent)
            check_times(h, all + from, to - from, v);
        result = hj_reg_search(ops, n, configurations, &stuck);
        if (result == HJ_INVALID)
            explain(h, all[from].key, ops, n, stuck, v);
        undecided += result == HJ_UNDECIDED;
    }
    if (undecided && v->result == HJ_VALID)
        v->result = HJ_UNDECIDED;
    hf_buf_printf(&v->summary, "%u operations on %u keys, at most %u on one; %u undecided", h->n, keys, longest,
                  undecided);
    hf_free(all);
    hf_free(ops);
}
