/* check.c: verdicts, checker selection, and two small checkers: bank and availability. */
#include "jepsen/check.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

void hj_verdict_free(struct hj_verdict *v)
{
    for (uint32_t i = 0; i < v->n_anomalies; i++) {
        hf_free(v->anomalies[i].name);
        hf_free(v->anomalies[i].text);
        hf_free(v->anomalies[i].ops);
        for (uint32_t j = 0; j < v->anomalies[i].n_links; j++)
            hf_free(v->anomalies[i].links[j].label);
        hf_free(v->anomalies[i].links);
    }
    hf_buf_free(&v->summary);
    memset(v, 0, sizeof *v);
}

static int compare_numbers(const void *x, const void *y)
{
    uint32_t a = *(const uint32_t *)x, b = *(const uint32_t *)y;

    return a < b ? -1 : a > b;
}

__attribute__((format(printf, 1, 0))) static char *text_of(const char *fmt, va_list args)
{
    char *text = NULL, *copy;

    if (vasprintf(&text, fmt, args) < 0)
        text = NULL;
    copy = hf_strdup(text ? text : "");
    free(text);
    return copy;
}

struct hj_anomaly *hj_report(struct hj_verdict *v, const char *name, const uint32_t *ops, uint32_t n_ops,
                             const char *fmt, ...)
{
    struct hj_anomaly *a;
    va_list args;

    v->result = HJ_INVALID;
    v->found++;
    if (v->n_anomalies == HJ_ANOMALIES_KEPT)
        return NULL;
    a = &v->anomalies[v->n_anomalies++];
    *a = (struct hj_anomaly){.name = hf_strdup(name)};
    va_start(args, fmt);
    a->text = text_of(fmt, args);
    va_end(args);
    a->ops = hf_malloc(n_ops * sizeof *ops + 1);
    if (n_ops)
        memcpy(a->ops, ops, n_ops * sizeof *ops);
    qsort(a->ops, n_ops, sizeof *ops, compare_numbers);
    for (uint32_t i = 0; i < n_ops; i++)
        if (i == 0 || a->ops[i] != a->ops[a->n_ops - 1])
            a->ops[a->n_ops++] = a->ops[i];
    return a;
}

void hj_link(struct hj_anomaly *a, uint32_t from, uint32_t to, const char *fmt, ...)
{
    va_list args;

    if (!a)
        return;
    a->links = hf_realloc(a->links, (a->n_links + 1) * sizeof *a->links);
    va_start(args, fmt);
    a->links[a->n_links++] = (struct hj_link){from, to, text_of(fmt, args)};
    va_end(args);
}

bool hj_found(const struct hj_verdict *v, const char *name)
{
    for (uint32_t i = 0; i < v->n_anomalies; i++)
        if (strcmp(v->anomalies[i].name, name) == 0)
            return true;
    return false;
}

#define TRIES 100u /* so often some function is tried that works */

/* Good answers are no proof when there are none. */
static void doubt_silence(const struct hj_history *h, struct hj_verdict *v)
{
    uint32_t tried[HJ_FN_COUNT] = {0}, answered[HJ_FN_COUNT] = {0}, all = 0;

    for (uint32_t i = 0; i < h->n; i++) {
        tried[h->ops[i].fn]++;
        answered[h->ops[i].fn] += h->ops[i].outcome == HJ_OK;
        all += h->ops[i].outcome == HJ_OK;
    }
    if (!all) {
        v->doubt = "nothing succeeded";
        hf_buf_printf(&v->summary, "; nothing succeeded");
    }
    for (unsigned fn = 0; all && fn < HJ_FN_COUNT; fn++)
        if (tried[fn] >= TRIES && !answered[fn]) {
            v->doubt = "some function never succeeded";
            hf_buf_printf(&v->summary, "; no %s of %u succeeded", hj_functions[fn].name, tried[fn]);
        }
    if (v->doubt)
        v->result = HJ_UNDECIDED;
}

bool hj_check(const struct hj_history *h, struct hj_verdict *v)
{
    const char *w = h->workload;

    if (strcmp(w, "register") == 0 || strcmp(w, "ttl") == 0)
        hj_check_register(h, 0, v);
    else if (strcmp(w, "append") == 0 || strcmp(w, "sql") == 0)
        hj_check_append(h, v);
    else if (strcmp(w, "bank") == 0 || strcmp(w, "ledger") == 0)
        hj_check_bank(h, v);
    else if (strcmp(w, "session") == 0)
        hj_check_session(h, v);
    else if (strcmp(w, "bounded") == 0 || strcmp(w, "cache") == 0)
        hj_check_bounded(h, v);
    else if (strcmp(w, "once") == 0)
        hj_check_once(h, v);
    else if (strcmp(w, "lock") == 0)
        hj_check_lock(h, v);
    else if (strcmp(w, "stream") == 0 || strcmp(w, "topic") == 0)
        hj_check_stream(h, v);
    else if (strcmp(w, "queue") == 0)
        hj_check_queue(h, v);
    else if (strcmp(w, "set") == 0)
        hj_check_set(h, v);
    else if (strcmp(w, "counter") == 0 || strcmp(w, "unique") == 0)
        hj_check_counter(h, v);
    else if (strcmp(w, "list") == 0 || strcmp(w, "zset") == 0 || strcmp(w, "wait") == 0 || strcmp(w, "group") == 0)
        hj_check_pop(h, v);
    else if (strcmp(w, "news") == 0)
        hj_check_news(h, v);
    else if (strcmp(w, "broker") == 0)
        hj_check_broker(h, v);
    else if (strcmp(w, "copy") == 0)
        hj_check_copy(h, v);
    else if (strcmp(w, "tenants") == 0)
        hj_check_tenants(h, v);
    else if (strcmp(w, "calls") == 0)
        hj_check_calls(h, v);
    else
        return false;
    if (v->result == HJ_UNDECIDED)
        v->doubt = "too hard to judge";
    if (v->result == HJ_VALID)
        doubt_silence(h, v);
    return true;
}

/* ---- bank ---- */

/* Shows that the run has tested the atomic mode in both directions. */
static void summarize_atomic_transfers(const struct hj_history *h, struct hj_verdict *v)
{
    uint64_t committed = 0, undone = 0;

    for (uint32_t i = 0; i < h->n; i++) {
        const struct hj_op *op = &h->ops[i];

        if (op->fn != HJ_TRANSFER || strcmp(hj_key_text(h, op->key), "atomic") != 0)
            continue;
        committed += op->outcome == HJ_OK;
        undone += op->outcome == HJ_FAIL && strstr(h->reasons.at[op->why], "discarded because command") != NULL;
    }
    if (committed + undone != 0)
        hf_buf_printf(&v->summary, "; %" PRIu64 " atomic transfers committed, %" PRIu64 " undone", committed, undone);
}

void hj_check_bank(const struct hj_history *h, struct hj_verdict *v)
{
    int64_t total = hj_param_of(h, "total", 0), accounts = hj_param_of(h, "accounts", 0);
    bool may_be_negative = hj_param_of(h, "negative", 0) == 1;
    uint64_t reads = 0;

    for (uint32_t i = 0; i < h->n; i++) {
        const struct hj_op *op = &h->ops[i];
        int64_t sum = 0, lowest = 0;
        uint32_t present = 0;

        if (op->fn != HJ_BALANCES || op->outcome != HJ_OK)
            continue;
        reads++;
        for (uint32_t j = 0; j < op->n_mops; j++) {
            const struct hj_mop *m = &h->mops[op->first_mop + j];
            int64_t balance = m->n ? h->vals[m->first] : HJ_NIL;

            if (balance == HJ_NIL)
                continue;
            present++;
            sum += balance;
            if (balance < lowest)
                lowest = balance;
        }
        if (accounts && present != accounts)
            hj_report(v, "missing account", &i, 1, "%u of %" PRId64 " accounts were present", present, accounts);
        else if (sum != total)
            hj_report(v, "wrong total", &i, 1, "the balances add up to %" PRId64 " instead of %" PRId64, sum, total);
        else if (lowest < 0 && !may_be_negative)
            hj_report(v, "negative balance", &i, 1, "an account had %" PRId64, lowest);
    }
    hf_buf_printf(&v->summary, "%" PRIu64 " reads of all accounts", reads);
    summarize_atomic_transfers(h, v);
}

/* ---- availability ---- */

static int compare_times(const void *x, const void *y)
{
    int64_t a = *(const int64_t *)x, b = *(const int64_t *)y;

    return a < b ? -1 : a > b;
}

/* Which of the sorted times is the first that is later than t; n: none. */
static size_t place_after(const int64_t *times, size_t n, int64_t t)
{
    size_t low = 0, high = n;

    while (low < high) {
        size_t middle = (low + high) / 2;

        if (times[middle] > t)
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

static int64_t first_after(const int64_t *times, size_t n, int64_t t)
{
    size_t at = place_after(times, n, t);

    return at < n ? times[at] : HJ_NEVER;
}

/* The longest time between two of them that lies in part between begin and end, counted from begin on. */
static int64_t longest_between(const int64_t *times, size_t n, int64_t begin, int64_t end)
{
    int64_t last = begin, longest = 0;

    for (size_t i = place_after(times, n, begin); i < n && last < end; i++) {
        if (times[i] - last > longest)
            longest = times[i] - last;
        last = times[i];
    }
    return longest;
}

static int64_t end_of_fault(const struct hj_history *h, uint32_t note)
{
    for (uint32_t i = note + 1; i < h->n_notes; i++)
        if (h->notes[i].kind == HJ_NOTE_END && strcmp(h->notes[i].fault, h->notes[note].fault) == 0)
            return h->notes[i].time;
    return HJ_NEVER;
}

static struct hj_fault_count *count_of(struct hj_availability *a, const char *fault)
{
    for (uint32_t i = 0; i < a->n_kinds; i++)
        if (strcmp(a->faults[i].fault, fault) == 0)
            return &a->faults[i];
    if (a->n_kinds == HJ_FAULT_KINDS_MAX)
        return NULL;
    a->faults[a->n_kinds] = (struct hj_fault_count){.fault = fault};
    return &a->faults[a->n_kinds++];
}

static int64_t median_of(int64_t *times, uint32_t n)
{
    qsort(times, n, sizeof *times, compare_times);
    return n ? times[n / 2] : 0;
}

/* Outages and recoveries of one kind of fault, and whether anything was under way when it struck. */
static void count_fault(const struct hj_history *const *histories, uint32_t n, const int64_t *ok, size_t n_ok,
                        struct hj_fault_count *c)
{
    const struct hj_history *first = histories[0];
    int64_t *outages = hf_malloc(first->n_notes * sizeof *outages + 1);
    int64_t *recoveries = hf_malloc(first->n_notes * sizeof *recoveries + 1);
    uint32_t n_outages = 0, n_recoveries = 0;

    for (uint32_t i = 0; i < first->n_notes; i++) {
        const struct hj_note *note = &first->notes[i];
        int64_t next = first_after(ok, n_ok, note->time);
        uint64_t before = c->under_way;

        if (strcmp(note->fault, c->fault) != 0)
            continue;
        if (note->kind == HJ_NOTE_END) {
            if (next != HJ_NEVER)
                recoveries[n_recoveries++] = next - note->time;
            continue;
        }
        c->n++;
        c->on_leader += strstr(note->text, "(leader)") != NULL;
        if (next != HJ_NEVER)
            outages[n_outages++] = longest_between(ok, n_ok, note->time, end_of_fault(first, i));
        for (uint32_t j = 0; j < n; j++)
            for (uint32_t k = 0; k < histories[j]->n && histories[j]->ops[k].begin <= note->time; k++) {
                const struct hj_op *op = &histories[j]->ops[k];
                bool is_open = op->outcome == HJ_OPEN || op->end > note->time;

                c->under_way += is_open;
                c->unknown += is_open && hj_op_is_unknown(op);
            }
        c->under_load += c->under_way > before;
    }
    c->outage_median = median_of(outages, n_outages);
    c->outage_max = n_outages ? outages[n_outages - 1] : 0;
    c->recovery_median = median_of(recoveries, n_recoveries);
    c->recovery_max = n_recoveries ? recoveries[n_recoveries - 1] : 0;
    hf_free(outages);
    hf_free(recoveries);
}

#define BIN_NS INT64_C(100000000)

static double share_served(const int64_t *ok, size_t n)
{
    int64_t bins, served = 0, last = -1;

    if (!n)
        return 0;
    bins = ok[n - 1] / BIN_NS - ok[0] / BIN_NS + 1;
    for (size_t i = 0; i < n; i++)
        if (ok[i] / BIN_NS != last) {
            last = ok[i] / BIN_NS;
            served++;
        }
    return (double)served / (double)bins;
}

void hj_availability(const struct hj_history *const *histories, uint32_t n, struct hj_availability *out)
{
    size_t total = 0, n_ok = 0;
    int64_t *ok, last = 0;

    memset(out, 0, sizeof *out);
    out->after_last = -1;
    for (uint32_t i = 0; i < n; i++)
        total += histories[i]->n;
    ok = hf_malloc(total * sizeof *ok + 1);
    for (uint32_t i = 0; i < n; i++)
        for (uint32_t j = 0; j < histories[i]->n; j++) {
            const struct hj_op *op = &histories[i]->ops[j];

            if (op->outcome == HJ_OK)
                ok[n_ok++] = op->end;
            out->ok += op->outcome == HJ_OK;
            out->fail += op->outcome == HJ_FAIL;
            out->info += hj_op_is_unknown(op);
        }
    qsort(ok, n_ok, sizeof *ok, compare_times);
    for (size_t i = 0; i < n_ok; i++) {
        if (ok[i] - last > out->longest_gap) {
            out->longest_gap = ok[i] - last;
            out->gap_at = last;
        }
        last = ok[i];
    }
    for (uint32_t i = 0; n && i < histories[0]->n_notes; i++) {
        const struct hj_note *note = &histories[0]->notes[i];
        int64_t next = first_after(ok, n_ok, note->time), took = next == HJ_NEVER ? HJ_NEVER : next - note->time;

        out->n_faults += note->kind != HJ_NOTE_END;
        if (note->kind != HJ_NOTE_END && took != HJ_NEVER && took > out->failover_max)
            out->failover_max = took;
        if (note->kind == HJ_NOTE_BEGIN)
            continue;
        if (took != HJ_NEVER && took > out->recovery_max) {
            out->recovery_max = took;
            out->recovery_fault = note->fault;
        }
        out->after_last = took;
    }
    out->served = share_served(ok, n_ok);
    for (uint32_t i = 0; n && i < histories[0]->n_notes; i++)
        if (histories[0]->notes[i].kind == HJ_NOTE_BEGIN)
            count_of(out, histories[0]->notes[i].fault);
    for (uint32_t i = 0; i < out->n_kinds; i++)
        count_fault(histories, n, ok, n_ok, &out->faults[i]);
    hf_free(ok);
}

void hj_check_available(const struct hj_availability *a, int64_t limit_ns, struct hj_verdict *v)
{
    if (a->ok == 0)
        hj_report(v, "no progress", NULL, 0, "no operation succeeded");
    else if (a->after_last == HJ_NEVER)
        hj_report(v, "no progress", NULL, 0, "nothing succeeded after the last fault ended");
    else if (a->after_last > limit_ns)
        hj_report(v, "slow recovery", NULL, 0, "%.1f s from the end of the last fault to the next success",
                  (double)a->after_last / 1e9);
    hf_buf_printf(
        &v->summary,
        "%" PRIu64 " ok, %" PRIu64 " failed, %" PRIu64 " unknown; served %.1f %% of the time; longest gap %.2f s "
        "at %.1f s; recovery at most %.2f s%s%s",
        a->ok, a->fail, a->info, a->served * 100, (double)a->longest_gap / 1e9, (double)a->gap_at / 1e9,
        (double)a->recovery_max / 1e9, a->recovery_fault ? " after " : "", a->recovery_fault ? a->recovery_fault : "");
}
