/* reg_search.c: decides whether the operations on one register are linearizable, and minimises a set that is not.
 *
 * The search is Wing and Gong's, in Lowe's form. Calls and returns are in one list, in time order. An operation whose
 * call precedes the first return in the list may be linearized next, which removes both its events. If the search
 * reaches a return without finding one, it backtracks. A configuration (set of linearized operations, value) is never
 * tried twice. In addition:
 *
 * - An operation that does not change the value (a read or a failed compare-and-set) is linearized as soon as it fits
 *   and is never undone alone, because it only removes a constraint.
 * - An operation of unknown outcome has no return. It is tried after those that must happen, and only while a remaining
 *   operation could see its value. Such writes are interchangeable if no remaining operation names their values, so
 *   only the first of them is tried.
 * - A value is not overwritten while an answered operation must still see it and no remaining one writes it again.
 * - A pipelined operation does not fit until the last answered one before it on its connection is linearized.
 * - The set is kept as a 128-bit hash (the XOR of one random word pair per operation), so the memory per configuration
 *   does not depend on the length of the history. The probability of a collision is about n^2 / 2^129. */
#include "jepsen/check.h"

#include "base/assert.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>

#define CONFIGURATIONS_MAX (UINT64_C(8) << 20)

struct pair {
    uint64_t a, b;
};

static uint64_t mix(uint64_t x)
{
    x += 0x9e3779b97f4a7c15u;
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
    x = (x ^ x >> 27) * 0x94d049bb133111ebu;
    return x ^ x >> 31;
}

/* ---- the configurations that were seen ---- */

struct seen {
    struct pair *slots; /* {0, 0}: empty */
    uint64_t size, n, max;
};

static bool seen_put(struct seen *s, struct pair p)
{
    uint64_t slot = p.a & (s->size - 1);

    while (s->slots[slot].a || s->slots[slot].b) {
        if (s->slots[slot].a == p.a && s->slots[slot].b == p.b)
            return false;
        slot = (slot + 1) & (s->size - 1);
    }
    s->slots[slot] = p;
    s->n++;
    return true;
}

/* True when it is new. */
static bool seen_add(struct seen *s, struct pair p)
{
    if ((s->n + 1) * 2 > s->size) {
        struct pair *old = s->slots;
        uint64_t old_size = s->size;

        s->size = s->size ? s->size * 2 : 64;
        s->n = 0;
        s->slots = hf_calloc(s->size, sizeof *s->slots);
        for (uint64_t i = 0; i < old_size; i++)
            if (old[i].a || old[i].b)
                seen_put(s, old[i]);
        hf_free(old);
    }
    return seen_put(s, p);
}

/* ---- the search ---- */

struct entry {
    uint32_t op;
    bool is_return;
    uint32_t prev, next; /* entry 0 is the head; next 0 the end */
};

struct frame {
    uint32_t op, value;
    bool is_free, is_second_pass;
};

struct search {
    const struct hj_reg_op *ops;
    uint32_t n;
    uint32_t *from, *to; /* values as small numbers; 0 is HJ_NIL */
    uint32_t *observers; /* by value: operations not yet linearized that expect it, or any value but it */
    uint32_t *readers;   /* by value: answered operations not yet linearized that expect it */
    uint32_t *writers;   /* by value: operations not yet linearized that write it */
    bool is_locating;    /* the history is invalid, and the search continues to the operation that does not fit */
    uint32_t n_not;      /* operations not yet linearized that saw some other value */
    uint32_t *call, *ret;
    uint32_t *after; /* the operation that must be linearized first, or n */
    bool *is_taken;  /* true for n */
    struct entry *entries;
    struct frame *stack;
    uint32_t depth;
    struct pair set;
    uint32_t value, rest; /* rest: answered operations that are left */
    struct seen seen;
};

static int compare_ops(const void *x, const void *y)
{
    const struct hj_reg_op *a = x, *b = y;

    if (a->begin != b->begin)
        return a->begin < b->begin ? -1 : 1;
    return a->op < b->op ? -1 : a->op > b->op;
}

static int compare_values(const void *x, const void *y)
{
    int64_t a = *(const int64_t *)x, b = *(const int64_t *)y;

    return a < b ? -1 : a > b;
}

static uint32_t number_of(const int64_t *values, uint32_t n, int64_t value)
{
    const int64_t *at = bsearch(&value, values, n, sizeof *values, compare_values);

    return (uint32_t)(at - values);
}

static bool changes(const struct search *s, uint32_t op)
{
    return s->ops[op].kind == HJ_REG_WRITE || s->ops[op].kind == HJ_REG_CAS;
}

static bool is_reader(const struct search *s, uint32_t op)
{
    return s->ops[op].end != HJ_NEVER && (s->ops[op].kind == HJ_REG_READ || s->ops[op].kind == HJ_REG_CAS);
}

static void count_remaining(struct search *s, uint32_t op, uint32_t change)
{
    if (s->ops[op].kind != HJ_REG_WRITE)
        s->observers[s->from[op]] += change;
    if (s->ops[op].kind == HJ_REG_NOT)
        s->n_not += change;
    if (is_reader(s, op))
        s->readers[s->from[op]] += change;
    if (changes(s, op))
        s->writers[s->to[op]] += change;
}

/* HJ_NIL is the smallest of all values, so it gets number 0. */
static void number_values(struct search *s)
{
    int64_t *values = hf_malloc(((size_t)s->n * 2 + 1) * sizeof *values);
    uint32_t n = 0, distinct = 0;

    values[n++] = HJ_NIL;
    for (uint32_t i = 0; i < s->n; i++) {
        values[n++] = s->ops[i].from;
        values[n++] = s->ops[i].to;
    }
    qsort(values, n, sizeof *values, compare_values);
    for (uint32_t i = 0; i < n; i++)
        if (i == 0 || values[i] != values[distinct - 1])
            values[distinct++] = values[i];
    s->observers = hf_calloc(distinct, sizeof *s->observers);
    s->readers = hf_calloc(distinct, sizeof *s->readers);
    s->writers = hf_calloc(distinct, sizeof *s->writers);
    for (uint32_t i = 0; i < s->n; i++) {
        s->from[i] = number_of(values, distinct, s->ops[i].from);
        s->to[i] = number_of(values, distinct, s->ops[i].to);
        count_remaining(s, i, 1);
    }
    hf_free(values);
}

static void order_pipelines(struct search *s)
{
    s->is_taken[s->n] = true;
    for (uint32_t i = 0; i < s->n; i++) {
        s->after[i] = s->n;
        for (uint32_t j = i; s->ops[i].connection && j > 0 && s->after[i] == s->n; j--)
            if (s->ops[j - 1].connection == s->ops[i].connection && s->ops[j - 1].end != HJ_NEVER)
                s->after[i] = j - 1;
    }
}

struct moment {
    int64_t time;
    uint32_t op;
    bool is_return;
};

static int compare_moments(const void *x, const void *y)
{
    const struct moment *a = x, *b = y;

    if (a->time != b->time)
        return a->time < b->time ? -1 : 1;
    /* At the same time they count as concurrent. */
    if (a->is_return != b->is_return)
        return a->is_return ? 1 : -1;
    return a->op < b->op ? -1 : a->op > b->op;
}

static void make_list(struct search *s)
{
    struct moment *all = hf_malloc((size_t)s->n * 2 * sizeof *all + 1);
    uint32_t n = 0;

    for (uint32_t i = 0; i < s->n; i++) {
        all[n++] = (struct moment){s->ops[i].begin, i, false};
        if (s->ops[i].end != HJ_NEVER) {
            all[n++] = (struct moment){s->ops[i].end, i, true};
            s->rest++;
        }
    }
    qsort(all, n, sizeof *all, compare_moments);
    s->entries = hf_malloc((n + 1) * sizeof *s->entries);
    s->entries[0] = (struct entry){0, false, n, n ? 1 : 0};
    for (uint32_t i = 1; i <= n; i++) {
        s->entries[i] = (struct entry){all[i - 1].op, all[i - 1].is_return, i - 1, i < n ? i + 1 : 0};
        *(all[i - 1].is_return ? &s->ret[all[i - 1].op] : &s->call[all[i - 1].op]) = i;
    }
    hf_free(all);
}

static void unlink_entry(struct search *s, uint32_t e)
{
    s->entries[s->entries[e].prev].next = s->entries[e].next;
    s->entries[s->entries[e].next].prev = s->entries[e].prev;
}

static void relink_entry(struct search *s, uint32_t e)
{
    s->entries[s->entries[e].prev].next = e;
    s->entries[s->entries[e].next].prev = e;
}

static bool fits(const struct search *s, uint32_t op)
{
    if (!s->is_taken[s->after[op]])
        return false;
    switch (s->ops[op].kind) {
    case HJ_REG_READ:
    case HJ_REG_CAS:
        return s->value == s->from[op];
    case HJ_REG_WRITE:
        return true;
    case HJ_REG_NOT:
        return s->value != s->from[op];
    }
    return false;
}

/* `op` fits and changes the value. */
static bool destroys_needed_value(const struct search *s, uint32_t op)
{
    return s->writers[s->value] == 0 && s->readers[s->value] > (is_reader(s, op) ? 1u : 0u);
}

static struct pair with(struct pair set, uint32_t op)
{
    return (struct pair){set.a ^ mix((uint64_t)op * 2 + 1), set.b ^ mix(~((uint64_t)op * 2))};
}

static void take(struct search *s, uint32_t op, bool is_free, bool is_second_pass)
{
    s->stack[s->depth++] = (struct frame){op, s->value, is_free, is_second_pass};
    s->set = with(s->set, op);
    s->is_taken[op] = true;
    count_remaining(s, op, (uint32_t)-1);
    unlink_entry(s, s->call[op]);
    if (s->ret[op]) {
        unlink_entry(s, s->ret[op]);
        s->rest--;
    }
    if (changes(s, op))
        s->value = s->to[op];
}

static struct frame untake(struct search *s)
{
    struct frame f = s->stack[--s->depth];

    if (s->ret[f.op]) {
        relink_entry(s, s->ret[f.op]);
        s->rest++;
    }
    relink_entry(s, s->call[f.op]);
    count_remaining(s, f.op, 1);
    s->set = with(s->set, f.op);
    s->is_taken[f.op] = false;
    s->value = f.value;
    return f;
}

/* Linearizes all that fits and changes nothing. Those of unknown outcome are reads, which nobody needs. */
static void take_free(struct search *s)
{
    uint32_t e = s->entries[0].next;

    while (e && !s->entries[e].is_return) {
        uint32_t op = s->entries[e].op, next = s->entries[e].next;

        if (!changes(s, op) && fits(s, op)) {
            take(s, op, true, false);
            /* Its return may have been the one that limited the choice; what was passed over did not fit and still
             * does not. */
            next = s->entries[s->call[op]].next;
            if (next == s->ret[op] && next)
                next = s->entries[next].next;
        }
        e = next;
    }
}

static bool is_unseen_write(const struct search *s, uint32_t op)
{
    return s->ret[op] == 0 && s->ops[op].kind == HJ_REG_WRITE && s->observers[s->to[op]] == 0 && fits(s, op);
}

/* Returns true if an earlier candidate has the same effect as the one at entry e. */
static bool has_twin(const struct search *s, uint32_t e)
{
    if (!is_unseen_write(s, s->entries[e].op))
        return false;
    for (uint32_t i = s->entries[0].next; i != e; i = s->entries[i].next)
        if (is_unseen_write(s, s->entries[i].op))
            return true;
    return false;
}

/* A candidate that leads to a configuration not seen before, from entry e on; it is taken. */
static bool take_next(struct search *s, uint32_t e, bool is_second_pass)
{
    for (;;) {
        for (; e && !s->entries[e].is_return; e = s->entries[e].next) {
            uint32_t op = s->entries[e].op;
            bool is_unknown = s->ret[op] == 0;
            struct pair p;

            if (is_unknown != is_second_pass || !changes(s, op) || !fits(s, op))
                continue;
            if (!s->is_locating && destroys_needed_value(s, op))
                continue;
            if (is_unknown && ((s->n_not == 0 && s->observers[s->to[op]] == 0) || has_twin(s, e)))
                continue;
            p = with(s->set, op);
            p.a ^= mix(s->to[op] + (UINT64_C(1) << 40));
            p.b ^= mix(s->to[op] + (UINT64_C(1) << 41));
            if (!seen_add(&s->seen, p))
                continue;
            take(s, op, false, is_second_pass);
            return true;
        }
        if (is_second_pass)
            return false;
        is_second_pass = true;
        e = s->entries[0].next;
    }
}

static enum hj_result explore(struct search *s, uint32_t *stuck_at)
{
    uint32_t e, least = UINT32_MAX;
    bool is_second_pass = false;

    take_free(s);
    e = s->entries[0].next;
    for (;;) {
        if (s->rest == 0)
            return HJ_VALID;
        if (s->seen.n > s->seen.max)
            return HJ_UNDECIDED;
        if (s->rest < least) {
            least = s->rest;
            for (uint32_t i = s->entries[0].next; i; i = s->entries[i].next)
                if (s->entries[i].is_return) {
                    *stuck_at = s->entries[i].op;
                    break;
                }
        }
        if (take_next(s, e, is_second_pass)) {
            take_free(s);
            e = s->entries[0].next;
            is_second_pass = false;
            continue;
        }
        for (;;) {
            struct frame f;

            if (s->depth == 0)
                return HJ_INVALID;
            f = untake(s);
            if (!f.is_free) {
                e = s->entries[s->call[f.op]].next;
                is_second_pass = f.is_second_pass;
                break;
            }
        }
    }
}

/* Unknown operations whose value nobody could have seen are left out, again and again, as each of them may have been
 * the only one to see another's. Not when some operation saw "another value": any would do for that. */
static uint32_t drop_useless(struct hj_reg_op *ops, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        if (ops[i].kind == HJ_REG_NOT)
            return n;
    for (;;) {
        int64_t *seen = hf_malloc(n * sizeof *seen + 1);
        uint32_t n_seen = 0, left = 0;

        for (uint32_t i = 0; i < n; i++)
            if (ops[i].kind != HJ_REG_WRITE)
                seen[n_seen++] = ops[i].from;
        qsort(seen, n_seen, sizeof *seen, compare_values);
        for (uint32_t i = 0; i < n; i++)
            if (ops[i].end != HJ_NEVER ||
                (ops[i].kind != HJ_REG_READ && bsearch(&ops[i].to, seen, n_seen, sizeof *seen, compare_values)))
                ops[left++] = ops[i];
        hf_free(seen);
        if (left == n)
            return n;
        n = left;
    }
}

enum hj_result hj_reg_search(struct hj_reg_op *given, uint32_t n, uint64_t configurations, uint32_t *stuck_at)
{
    struct hj_reg_op *ops = hf_malloc(n * sizeof *ops + 1);
    struct search s = {.ops = ops};
    enum hj_result result;
    uint32_t stuck = 0;

    qsort(given, n, sizeof *given, compare_ops);
    memcpy(ops, given, n * sizeof *ops);
    n = drop_useless(ops, n);
    s.n = n;
    s.seen.max = configurations ? configurations : CONFIGURATIONS_MAX;
    s.from = hf_calloc(n + 1, sizeof *s.from);
    s.to = hf_calloc(n + 1, sizeof *s.to);
    s.call = hf_calloc(n + 1, sizeof *s.call);
    s.ret = hf_calloc(n + 1, sizeof *s.ret);
    s.stack = hf_calloc(n + 1, sizeof *s.stack);
    s.after = hf_calloc(n + 1, sizeof *s.after);
    s.is_taken = hf_calloc(n + 1, sizeof *s.is_taken);
    number_values(&s);
    order_pipelines(&s);
    make_list(&s);
    result = explore(&s, &stuck);
    if (result == HJ_INVALID && stuck_at) {
        hf_free(s.seen.slots);
        s.seen = (struct seen){.max = s.seen.max};
        s.is_locating = true;
        (void)explore(&s, &stuck);
    }
    /* By the number that the caller knows. */
    if (stuck_at)
        for (uint32_t i = 0; i < n; i++)
            if (given[i].op == ops[stuck].op && given[i].begin == ops[stuck].begin)
                *stuck_at = i;
    if (stuck_at && n == 0)
        *stuck_at = 0;
    hf_free(s.from);
    hf_free(s.to);
    hf_free(s.call);
    hf_free(s.ret);
    hf_free(s.stack);
    hf_free(s.after);
    hf_free(s.is_taken);
    hf_free(s.observers);
    hf_free(s.readers);
    hf_free(s.writers);
    hf_free(s.entries);
    hf_free(s.seen.slots);
    hf_free(ops);
    return result;
}

/* ---- the smallest part that is wrong ---- */

static bool is_wrong(const struct hj_reg_op *ops, const bool *is_dropped, uint32_t n)
{
    struct hj_reg_op *left = hf_malloc(n * sizeof *left + 1);
    uint32_t n_left = 0;
    enum hj_result result;

    for (uint32_t i = 0; i < n; i++)
        if (!is_dropped[i])
            left[n_left++] = ops[i];
    result = hj_reg_search(left, n_left, HJ_REG_FEW, NULL);
    hf_free(left);
    return result == HJ_INVALID;
}

/* Drops the writers of a value, those who saw it, and those who need these: what is left is as it was. */
static void drop_value(const struct hj_reg_op *ops, bool *is_dropped, uint32_t n, int64_t value)
{
    for (uint32_t i = 0; i < n; i++) {
        bool writes = ops[i].kind == HJ_REG_WRITE || ops[i].kind == HJ_REG_CAS;

        if (is_dropped[i])
            continue;
        if (ops[i].kind != HJ_REG_WRITE && ops[i].from == value) {
            is_dropped[i] = true;
            if (writes && ops[i].to != value)
                drop_value(ops, is_dropped, n, ops[i].to);
        } else if (writes && ops[i].to == value) {
            is_dropped[i] = true;
        }
    }
}

static uint32_t compact(struct hj_reg_op *ops, const bool *is_dropped, uint32_t n)
{
    uint32_t left = 0;

    for (uint32_t i = 0; i < n; i++)
        if (!is_dropped[i])
            ops[left++] = ops[i];
    return left;
}

uint32_t hj_reg_minimise(struct hj_reg_op *ops, uint32_t n)
{
    bool *is_dropped = hf_calloc(n + 1, 1), *trial = hf_calloc(n + 1, 1);
    bool has_not = false, progress = true;

    /* A part of a history without "another value" is linearizable when the whole is, if it leaves out whole values. */
    for (uint32_t i = 0; i < n; i++)
        trial[i] = ops[i].kind == HJ_REG_NOT;
    if (is_wrong(ops, trial, n))
        memcpy(is_dropped, trial, n);
    for (uint32_t i = 0; i < n; i++)
        has_not |= ops[i].kind == HJ_REG_NOT && !is_dropped[i];
    n = compact(ops, is_dropped, n);
    while (progress) {
        progress = false;
        for (uint32_t size = n / 2 ? n / 2 : 1; size; size /= 2)
            for (uint32_t from = 0; from < n;) {
                bool any = false;

                memset(trial, 0, n);
                for (uint32_t i = from; i < n && i < from + size; i++) {
                    if (ops[i].kind == HJ_REG_READ || ops[i].kind == HJ_REG_NOT)
                        trial[i] = true;
                    else if (!has_not)
                        drop_value(ops, trial, n, ops[i].to);
                    any |= trial[i];
                }
                if (any && is_wrong(ops, trial, n)) {
                    n = compact(ops, trial, n);
                    progress = true;
                } else {
                    from += size;
                }
            }
    }
    hf_free(is_dropped);
    hf_free(trial);
    return n;
}
