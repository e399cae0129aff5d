/* text.c: the text form of histories, described in history.h, and the one-line description of an operation. */
#include "jepsen/text.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>
#include <stdlib.h>

const char *hj_outcome_name(unsigned outcome)
{
    static const char *const names[] = {"invoke", "ok", "fail", "info"};

    return names[outcome];
}

static const char *const note_kinds[] = {"begin", "end", "point"};

/* ---- writing ---- */

static int compare_events(const void *x, const void *y)
{
    const struct hj_event *a = x, *b = y;

    if (a->time != b->time)
        return a->time < b->time ? -1 : 1;
    /* An operation that took no time at all begins before it ends. */
    if (a->op == b->op)
        return a->rank > b->rank ? -1 : 1;
    if (a->rank != b->rank)
        return a->rank < b->rank ? -1 : 1;
    return a->op < b->op ? -1 : 1;
}

struct hj_event *hj_events_of(const struct hj_history *h, uint32_t *n)
{
    struct hj_event *all = hf_malloc((size_t)h->n * 2 * sizeof *all + 1);

    *n = 0;
    for (uint32_t i = 0; i < h->n; i++) {
        all[(*n)++] = (struct hj_event){h->ops[i].begin, i, 1};
        if (h->ops[i].outcome != HJ_OPEN)
            all[(*n)++] = (struct hj_event){h->ops[i].end, i, 0};
    }
    qsort(all, *n, sizeof *all, compare_events);
    return all;
}

void hj_put_value(struct hf_buf *out, int64_t v)
{
    if (v == HJ_NIL)
        hf_buf_put(out, "nil", 3);
    else
        hf_buf_printf(out, "%" PRId64, v);
}

static void put_mops(const struct hj_history *h, const struct hj_op *op, bool with_answers, struct hf_buf *out)
{
    for (uint32_t i = 0; i < op->n_mops; i++) {
        const struct hj_mop *m = &h->mops[op->first_mop + i];

        hf_buf_printf(out, " %c:%s:", m->is_append ? 'a' : 'r', hj_key_text(h, m->key));
        if (m->is_append) {
            hj_put_value(out, m->value);
        } else if (!m->is_known || !with_answers) {
            hf_buf_put_u8(out, '?');
        } else {
            for (uint32_t j = 0; j < m->n; j++) {
                if (j)
                    hf_buf_put_u8(out, ',');
                hj_put_value(out, h->vals[m->first + j]);
            }
        }
    }
}

/* "FUNCTION KEY IN... => OUT... ! WHY"; out and why only of a completion. */
static void put_body(const struct hj_history *h, const struct hj_op *op, bool is_completion, struct hf_buf *out)
{
    const struct hj_function *f = &hj_functions[op->fn];

    hf_buf_printf(out, "%s %s", f->name, hj_key_text(h, op->key));
    for (unsigned i = 0; i < f->n_in; i++) {
        hf_buf_put_u8(out, ' ');
        hj_put_value(out, op->in[i]);
    }
    put_mops(h, op, is_completion && op->outcome == HJ_OK, out);
    if (!is_completion)
        return;
    if (op->outcome == HJ_OK && f->n_out) {
        hf_buf_put(out, " =>", 3);
        for (unsigned i = 0; i < f->n_out; i++) {
            hf_buf_put_u8(out, ' ');
            hj_put_value(out, op->out[i]);
        }
    }
    if (op->why)
        hf_buf_printf(out, " ! %s", h->reasons.at[op->why]);
}

void hj_op_describe(const struct hj_history *h, uint32_t n, struct hf_buf *out)
{
    const struct hj_op *op = &h->ops[n];

    hf_buf_printf(out, "%u", op->process);
    if (op->node)
        hf_buf_printf(out, "@n%u", op->node);
    hf_buf_put_u8(out, ' ');
    put_body(h, op, op->outcome != HJ_OPEN, out);
    if (op->outcome == HJ_FAIL)
        hf_buf_printf(out, " (failed)");
    if (hj_op_is_unknown(op))
        hf_buf_printf(out, " (outcome unknown)");
}

void hj_write_text(const struct hj_history *h, struct hf_buf *out)
{
    struct hf_slice params = hf_buf_slice(&h->params);
    uint32_t n, note = 0;
    struct hj_event *all = hj_events_of(h, &n);

    hf_buf_printf(out, "# holdfast-jepsen history 1\n# workload %s\n", h->workload);
    while (params.len > 0) {
        size_t len = (size_t)((const uint8_t *)memchr(params.ptr, '\n', params.len) - params.ptr);

        hf_buf_printf(out, "# param %.*s\n", (int)len, (const char *)params.ptr);
        params = hf_slice(params.ptr + len + 1, params.len - len - 1);
    }
    for (uint32_t i = 0; i <= n; i++) {
        for (; note < h->n_notes && (i == n || h->notes[note].time <= all[i].time); note++)
            hf_buf_printf(out, "note %" PRId64 " %s %s %s\n", h->notes[note].time, note_kinds[h->notes[note].kind],
                          h->notes[note].fault, h->notes[note].text);
        if (i < n) {
            const struct hj_op *op = &h->ops[all[i].op];
            bool is_completion = all[i].rank == 0;

            hf_buf_printf(out, "%s %" PRId64 " %u ", hj_outcome_name(is_completion ? op->outcome : HJ_OPEN),
                          all[i].time, op->process);
            if (op->node)
                hf_buf_printf(out, "n%u ", op->node);
            else
                hf_buf_put(out, "- ", 2);
            put_body(h, op, is_completion, out);
            hf_buf_put_u8(out, '\n');
        }
    }
    hf_free(all);
}

/* ---- reading ---- */

struct words {
    struct hf_slice rest;
};

static struct hf_slice next_word(struct words *w)
{
    struct hf_slice word;
    size_t n = 0;

    while (w->rest.len && *w->rest.ptr == ' ')
        w->rest = hf_slice(w->rest.ptr + 1, w->rest.len - 1);
    while (n < w->rest.len && w->rest.ptr[n] != ' ')
        n++;
    word = hf_slice(w->rest.ptr, n);
    w->rest = hf_slice(w->rest.ptr + n, w->rest.len - n);
    return word;
}

/* So far that sums of them are numbers as well. */
#define VALUE_MAX (INT64_C(1) << 53)
#define TIME_MAX  (INT64_C(1) << 60)

static bool parse_value(struct hf_slice word, int64_t *out)
{
    if (hf_slice_is(word, "nil")) {
        *out = HJ_NIL;
        return true;
    }
    return hf_parse_int64(word, out) && *out >= -VALUE_MAX && *out <= VALUE_MAX;
}

static bool parse_time(struct hf_slice word, int64_t *out)
{
    return hf_parse_int64(word, out) && *out >= -TIME_MAX && *out <= TIME_MAX;
}

/* r:KEY:LIST or a:KEY:VALUE. */
static bool parse_mop(struct hj_history *h, struct hf_slice word, struct hj_mop *m, int64_t **list, uint32_t *n)
{
    const uint8_t *p = word.ptr, *end = p + word.len, *colon;
    static thread_local int64_t values[65536];

    memset(m, 0, sizeof *m);
    if (word.len < 4 || (p[0] != 'r' && p[0] != 'a') || p[1] != ':')
        return false;
    m->is_append = p[0] == 'a';
    /* The key itself may hold colons. */
    colon = memrchr(p + 2, ':', (size_t)(end - p - 2));
    if (!colon)
        return false;
    m->key = hj_name(&h->keys, (const char *)p + 2, (size_t)(colon - p - 2));
    p = colon + 1;
    if (m->is_append)
        return parse_value(hf_slice(p, (size_t)(end - p)), &m->value);
    if (end - p == 1 && *p == '?')
        return true;
    m->is_known = true;
    *list = values;
    for (*n = 0; p < end; (*n)++) {
        const uint8_t *comma = memchr(p, ',', (size_t)(end - p));
        const uint8_t *stop = comma ? comma : end;

        if (*n == sizeof values / sizeof values[0] || !parse_value(hf_slice(p, (size_t)(stop - p)), &values[*n]))
            return false;
        p = comma ? comma + 1 : end;
    }
    return true;
}

struct reader {
    struct hj_history *h;
    uint32_t *under_way; /* by process: 1 + number of the operation */
    uint32_t n_processes;
};

static uint32_t *slot_of(struct reader *r, uint32_t process)
{
    if (process >= r->n_processes) {
        uint32_t n = process * 2 + 16;

        r->under_way = hf_realloc(r->under_way, n * sizeof *r->under_way);
        memset(r->under_way + r->n_processes, 0, (n - r->n_processes) * sizeof *r->under_way);
        r->n_processes = n;
    }
    return &r->under_way[process];
}

static const char *read_note(struct hj_history *h, struct words *w)
{
    int64_t time;
    struct hf_slice kind, fault;
    char *fault_text, *text;
    unsigned k;

    if (!parse_time(next_word(w), &time))
        return "the time is not a number";
    kind = next_word(w);
    for (k = 0; k < 3 && !hf_slice_is(kind, note_kinds[k]); k++)
        continue;
    if (k == 3)
        return "a note must be begin, end or point";
    fault = next_word(w);
    fault_text = hf_asprintf("%.*s", (int)fault.len, (const char *)fault.ptr);
    if (w->rest.len)
        w->rest = hf_slice(w->rest.ptr + 1, w->rest.len - 1);
    text = hf_asprintf("%.*s", (int)w->rest.len, w->rest.len ? (const char *)w->rest.ptr : "");
    hj_note(h, time, (enum hj_note_kind)k, fault_text, text);
    hf_free(fault_text);
    hf_free(text);
    return NULL;
}

static const char *read_header(struct hj_history *h, struct words *w)
{
    struct hf_slice word = next_word(w);

    if (hf_slice_is(word, "workload")) {
        word = next_word(w);
        hf_free(h->workload);
        h->workload = hf_asprintf("%.*s", (int)word.len, (const char *)word.ptr);
    } else if (hf_slice_is(word, "param")) {
        struct hf_slice name = next_word(w);
        int64_t value;
        char *text;

        if (!hf_parse_int64(next_word(w), &value))
            return "a parameter must be a name and a number";
        text = hf_asprintf("%.*s", (int)name.len, (const char *)name.ptr);
        hj_param(h, text, value);
        hf_free(text);
    }
    return NULL;
}

static const char *read_event(struct reader *r, unsigned outcome, struct words *w)
{
    struct hj_history *h = r->h;
    int64_t time, process, node = 0, in[3] = {0}, out[2] = {HJ_NIL, HJ_NIL};
    struct hf_slice word, key;
    const struct hj_function *f;
    char *why = NULL;
    uint32_t *slot, op, mop = 0;
    unsigned fn;

    if (!parse_time(next_word(w), &time))
        return "the time is not a number";
    if (!hf_parse_int64(next_word(w), &process) || process < 0 || process > 100000000)
        return "the process is not a number";
    word = next_word(w);
    if (!hf_slice_is(word, "-") &&
        (word.len < 2 || word.ptr[0] != 'n' || !hf_parse_int64(hf_slice(word.ptr + 1, word.len - 1), &node) ||
         node < 1 || node > 255))
        return "a node must be n1 to n255, or -";
    word = next_word(w);
    for (fn = 0; fn < HJ_FN_COUNT && !hf_slice_is(word, hj_functions[fn].name); fn++)
        continue;
    if (fn == HJ_FN_COUNT)
        return "no such function";
    f = &hj_functions[fn];
    key = next_word(w);
    if (!key.len)
        return "the key is missing";
    for (unsigned i = 0; i < f->n_in; i++)
        if (!parse_value(next_word(w), &in[i]))
            return "an argument is missing or is not a number";
    slot = slot_of(r, (uint32_t)process);
    if (outcome == HJ_OPEN) {
        if (*slot)
            return "this process already has a pending operation";
        if (h->n && h->ops[h->n - 1].begin > time)
            return "the times of invocations decrease";
        op = hj_invoke(h, time, (uint32_t)process, (unsigned)node, (enum hj_fn)fn,
                       hj_name(&h->keys, (const char *)key.ptr, key.len), in);
        *slot = op + 1;
    } else {
        if (!*slot)
            return "this process has no pending operation";
        op = *slot - 1;
        *slot = 0;
        if (h->ops[op].fn != fn || h->ops[op].begin > time)
            return "this does not match the pending operation of the process";
    }
    while ((word = next_word(w)).len && !hf_slice_is(word, "=>") && !hf_slice_is(word, "!")) {
        struct hj_mop m;
        int64_t *list = NULL;
        uint32_t n = 0;

        if (!f->has_mops || !parse_mop(h, word, &m, &list, &n))
            return "a micro-operation must be r:KEY:LIST or a:KEY:VALUE";
        if (outcome == HJ_OPEN) {
            hj_invoke_mop(h, op, m.is_append, m.key, m.value);
        } else {
            if (mop == h->ops[op].n_mops || h->mops[h->ops[op].first_mop + mop].key != m.key ||
                h->mops[h->ops[op].first_mop + mop].is_append != m.is_append)
                return "these are not the micro-operations of the invocation";
            if (m.is_known && !m.is_append)
                hj_answer_mop(h, op, mop, list, n);
            mop++;
        }
    }
    if (outcome == HJ_OPEN)
        return word.len ? "an invocation must not have a result" : NULL;
    if (outcome == HJ_OK) {
        if (f->n_out && !hf_slice_is(word, "=>"))
            return "the result is missing";
        for (unsigned i = 0; i < f->n_out; i++)
            if (!parse_value(next_word(w), &out[i]))
                return "a result is missing or is not a number";
        if (f->n_out)
            word = next_word(w);
    }
    if (word.len && !hf_slice_is(word, "!"))
        return "too many arguments for the function";
    if (word.len && w->rest.len > 1)
        why = hf_asprintf("%.*s", (int)w->rest.len - 1, (const char *)w->rest.ptr + 1);
    hj_complete(h, op, time, (enum hj_outcome)outcome, out, why);
    hf_free(why);
    return NULL;
}

bool hj_read_text(struct hj_history *h, const char *text, size_t len, char **problem)
{
    struct reader r = {.h = h};
    const char *at = text, *end = text + len, *wrong = NULL;
    uint32_t line = 0;

    *problem = NULL;
    while (at < end && !wrong) {
        const char *stop = memchr(at, '\n', (size_t)(end - at));
        struct words w = {hf_slice(at, (size_t)((stop ? stop : end) - at))};
        struct hf_slice word = next_word(&w);
        unsigned outcome;

        line++;
        at = stop ? stop + 1 : end;
        if (!word.len)
            continue;
        if (hf_slice_is(word, "#")) {
            wrong = read_header(h, &w);
            continue;
        }
        if (hf_slice_is(word, "note")) {
            wrong = read_note(h, &w);
            continue;
        }
        for (outcome = HJ_OPEN; outcome <= HJ_INFO && !hf_slice_is(word, hj_outcome_name(outcome)); outcome++)
            continue;
        wrong = outcome <= HJ_INFO ? read_event(&r, outcome, &w) : "a line must be invoke, ok, fail, info or note";
    }
    hf_free(r.under_way);
    if (wrong)
        *problem = hf_asprintf("line %u: %s", line, wrong);
    return !wrong;
}
