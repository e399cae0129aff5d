/* check_lock.c: checks mutual exclusion and fencing of locks, as observed by clients.
 *
 * A holder certainly has the lock from the reply to its acquire until its release begins or the requested time ends,
 * counted from the request (the grant cannot be earlier). The cluster's clock may run faster than ours, so only the
 * parameter ttl-percent of that time counts. A release that returns 1 proves that the client held the lock throughout,
 * however long that was.
 *
 * A lease is certainly alive until its revocation begins or its time ends, counted from the start of the last request
 * that renewed it. It has certainly ended once a reply says so. Locks held by the lease and keys attached to it must
 * exist while it is certainly alive, and must be gone once it has certainly ended. */
#include "jepsen/check.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>

struct grant {
    uint32_t key, op, release; /* UINT32_MAX: not released */
    int64_t token, begin, end, held_until;
    int64_t asked_until; /* when the time that it asked for was over, or its release began */
};

static int compare_grants(const void *x, const void *y)
{
    const struct grant *a = x, *b = y;

    if (a->key != b->key)
        return a->key < b->key ? -1 : 1;
    return a->token < b->token ? -1 : a->token > b->token;
}

static struct grant *find_grant(struct grant *grants, uint32_t n, uint32_t key, int64_t token)
{
    struct grant wanted = {.key = key, .token = token};

    return bsearch(&wanted, grants, n, sizeof *grants, compare_grants);
}

static int compare_begins(const void *x, const void *y)
{
    const struct grant *a = x, *b = y;

    return a->begin < b->begin ? -1 : a->begin > b->begin;
}

/* Of one lock, by rising token. Token order and real time agree; nobody gets it while another surely has it. */
static void check_grants(const struct hj_history *h, const struct grant *grants, uint32_t n, int64_t *early,
                         struct hj_verdict *v)
{
    const struct grant *latest = NULL;
    struct grant *by_begin = hf_memdup(grants, n * sizeof *grants);

    for (uint32_t i = 0; i < n; i++) {
        if (i && grants[i].token == grants[i - 1].token) {
            uint32_t pair[2] = {grants[i - 1].op, grants[i].op};

            hj_report(v, "token given twice", pair, 2, "%s: token %" PRId64, hj_key_text(h, grants[i].key),
                      grants[i].token);
        }
        if (latest && grants[i].end < latest->begin) {
            uint32_t pair[2] = {latest->op, grants[i].op};

            hj_report(v, "token went back", pair, 2,
                      "%s: token %" PRId64 " was granted before the lower token %" PRId64 " was requested",
                      hj_key_text(h, grants[i].key), grants[i].token, latest->token);
        }
        if (!latest || grants[i].begin > latest->begin)
            latest = &grants[i];
    }
    qsort(by_begin, n, sizeof *by_begin, compare_begins);
    for (uint32_t i = 0; i < n; i++) {
        const struct grant *a = &by_begin[i];
        int64_t until = a->asked_until > a->held_until ? a->asked_until : a->held_until;

        for (uint32_t j = i + 1; j < n && by_begin[j].begin < until; j++) {
            const struct grant *b = &by_begin[j];
            uint32_t ops[3] = {a->op, b->op, a->release == UINT32_MAX ? a->op : a->release};

            /* Asked for at once, either may have been the first: then it must be wrong both ways. */
            if (b->begin < a->end && a->end >= b->held_until)
                continue;
            if (b->begin >= a->end && a->asked_until - b->end > *early)
                *early = a->asked_until - b->end;
            if (b->end < a->held_until)
                hj_report(v, "two holders", ops, 3,
                          "%s: token %" PRId64 " was granted while %" PRId64 " certainly held the lock",
                          hj_key_text(h, a->key), b->token, a->token);
        }
    }
    hf_free(by_begin);
}

static int compare_ends(const void *x, const void *y)
{
    const struct grant *a = x, *b = y;

    return a->end < b->end ? -1 : a->end > b->end;
}

static int compare_ops_by_begin(const void *x, const void *y)
{
    const struct grant *a = x, *b = y;

    return a->begin < b->begin ? -1 : a->begin > b->begin;
}

/* Accepted fenced writes of one lock against the highest token that had been given, or accepted, before. */
static void check_fence(const struct hj_history *h, const struct hj_index *index, uint32_t key,
                        const struct grant *grants, uint32_t n, struct hj_verdict *v)
{
    uint32_t from = index->first[key], to = index->first[key + 1], n_writes = 0, e = 0;
    struct grant *writes = hf_malloc((to - from) * sizeof *writes + 1);
    struct grant *ends = hf_malloc((n + to - from) * sizeof *ends + 1);
    const struct grant *highest = NULL;

    if (n)
        memcpy(ends, grants, n * sizeof *ends);
    for (uint32_t j = from; j < to; j++) {
        const struct hj_op *op = &h->ops[index->ops[j]];

        if (op->fn == HJ_FENCED && op->outcome == HJ_OK)
            ends[n++] = writes[n_writes++] =
                (struct grant){.op = index->ops[j], .begin = op->begin, .end = op->end, .token = op->in[0]};
    }
    qsort(ends, n, sizeof *ends, compare_ends);
    qsort(writes, n_writes, sizeof *writes, compare_ops_by_begin);
    for (uint32_t i = 0; i < n_writes; i++) {
        for (; e < n && ends[e].end < writes[i].begin; e++)
            if (!highest || ends[e].token > highest->token)
                highest = &ends[e];
        if (highest && writes[i].token < highest->token) {
            uint32_t pair[2] = {highest->op, writes[i].op};

            hj_report(v, "fence ignored", pair, 2,
                      "%s: a write with token %" PRId64 " was accepted after %" PRId64 " was known",
                      hj_key_text(h, key), writes[i].token, highest->token);
        }
    }
    hf_free(ends);
    hf_free(writes);
}

static int compare_tokens(const void *x, const void *y)
{
    int64_t a = *(const int64_t *)x, b = *(const int64_t *)y;

    return a < b ? -1 : a > b;
}

/* The log of tokens: never falls, each token as often as it was accepted, or unknown. */
static void check_log(const struct hj_history *h, const struct hj_index *index, uint32_t i, struct hj_verdict *v)
{
    const struct hj_op *op = &h->ops[i];
    uint32_t first = index->first[op->key], last = index->first[op->key + 1];
    const struct hj_mop *m = &h->mops[op->first_mop];
    const int64_t *list = h->vals + m->first;
    struct grant *writes;
    int64_t *sorted;
    uint32_t n = 0;

    for (uint32_t j = 1; j < m->n; j++)
        if (list[j] < list[j - 1]) {
            hj_report(v, "log fell", &i, 1, "%s: a write with token %" PRId64 " came after one with %" PRId64,
                      hj_key_text(h, op->key), list[j], list[j - 1]);
            break;
        }
    writes = hf_malloc((last - first) * sizeof *writes + 1);
    for (uint32_t j = first; j < last; j++)
        if (h->ops[index->ops[j]].fn == HJ_FENCED)
            writes[n++] = (struct grant){.op = index->ops[j], .token = h->ops[index->ops[j]].in[0]};
    sorted = hf_malloc(m->n * sizeof *list + 1);
    if (m->n)
        memcpy(sorted, list, m->n * sizeof *list);
    qsort(sorted, m->n, sizeof *sorted, compare_tokens);
    qsort(writes, n, sizeof *writes, compare_grants);
    for (uint32_t at = 0, w = 0; at < m->n || w < n;) {
        int64_t token = at == m->n || (w < n && writes[w].token < sorted[at]) ? writes[w].token : sorted[at];
        uint32_t there = 0, accepted = 0, possible = 0, ops[2] = {i, i};

        for (; at < m->n && sorted[at] == token; at++)
            there++;
        for (; w < n && writes[w].token == token; w++) {
            const struct hj_op *o = &h->ops[writes[w].op];

            accepted += o->outcome == HJ_OK && o->end < op->begin;
            possible += o->outcome != HJ_FAIL && o->begin < op->end;
            ops[0] = writes[w].op;
        }
        if (there > possible || there < accepted)
            hj_report(v, there > possible ? "refused write in the log" : "lost write", ops, 2,
                      "%s: %u writes with token %" PRId64 " in the log, at least %u and at most %u happened",
                      hj_key_text(h, op->key), there, token, accepted, possible);
    }
    hf_free(writes);
    hf_free(sorted);
}

/* ---- leases ---- */

struct lease {
    int64_t id, ttl_ns /* as much of it as counts */, lives_until, gone_since /* HJ_NEVER: not known to be gone */;
    int64_t revoked /* when its revocation began; HJ_NEVER */;
    uint32_t op, gone_op, kept_op;
};

static int compare_leases(const void *x, const void *y)
{
    const struct lease *a = x, *b = y;

    return a->id < b->id ? -1 : a->id > b->id;
}

struct leases {
    struct lease *at;
    uint32_t n;
};

static struct lease *find_lease(const struct leases *l, int64_t id)
{
    struct lease wanted = {.id = id};

    return l->n ? bsearch(&wanted, l->at, l->n, sizeof *l->at, compare_leases) : NULL;
}

/* What is sure of each lease. */
static void learn_leases(const struct hj_history *h, int64_t percent, struct leases *l)
{
    l->at = hf_malloc(h->n * sizeof *l->at + 1);
    for (uint32_t i = 0; i < h->n; i++) {
        const struct hj_op *op = &h->ops[i];
        int64_t ttl = hj_share_of(op->in[0], percent);

        if (op->fn == HJ_GRANT && op->outcome == HJ_OK)
            l->at[l->n++] = (struct lease){op->out[0], ttl, op->begin + ttl, HJ_NEVER, HJ_NEVER, i, i, i};
    }
    qsort(l->at, l->n, sizeof *l->at, compare_leases);
    for (uint32_t i = 0; i < h->n; i++) {
        const struct hj_op *op = &h->ops[i];
        struct lease *lease = op->fn == HJ_KEEP || op->fn == HJ_REVOKE ? find_lease(l, op->in[0]) : NULL;

        if (!lease || op->outcome == HJ_FAIL)
            continue;
        if (op->fn == HJ_KEEP && op->outcome == HJ_OK && op->out[0] == 1 &&
            op->begin + lease->ttl_ns > lease->lives_until) {
            lease->lives_until = op->begin + lease->ttl_ns;
            lease->kept_op = i;
        }
        if (op->fn == HJ_REVOKE && op->begin < lease->revoked)
            lease->revoked = op->begin;
        if (op->outcome == HJ_OK && (op->fn == HJ_REVOKE || op->out[0] == 0) && op->end < lease->gone_since) {
            lease->gone_since = op->end;
            lease->gone_op = i;
        }
    }
    for (uint32_t i = 0; i < l->n; i++)
        if (l->at[i].revoked < l->at[i].lives_until)
            l->at[i].lives_until = l->at[i].revoked;
}

static void check_lease_op(const struct hj_history *h, const struct lease *lease, uint32_t i, struct hj_verdict *v)
{
    const struct hj_op *op = &h->ops[i];
    uint32_t early[3] = {lease->op, lease->kept_op, i}, late[3] = {lease->op, lease->gone_op, i};
    bool is_gone = lease->gone_since < op->begin, lives = op->end < lease->lives_until;

    if (op->fn == HJ_KEEP && op->out[0] == 1 && is_gone)
        hj_report(v, "lease came back", late, 3, "lease %" PRId64 " was kept alive after its end", lease->id);
    if (op->fn == HJ_KEEP && op->out[0] == 0 && lives)
        hj_report(v, "lease ended early", early, 3, "lease %" PRId64 " expired early", lease->id);
    if (hj_param_of(h, "lease-copies", 0)) /* the copy in another shard ends later */
        return;
    if (op->fn == HJ_LACQUIRE && op->out[0] != HJ_NIL && is_gone)
        hj_report(v, "lock by a lease that is gone", late, 3, "%s, lease %" PRId64, hj_key_text(h, op->key), lease->id);
    if ((op->fn == HJ_ATTACH || op->fn == HJ_PRESENT) && op->out[0] == 1 && is_gone)
        hj_report(v, "key outlived its lease", late, 3, "%s, lease %" PRId64, hj_key_text(h, op->key), lease->id);
}

/* The key of each lease: attached once, there while the lease surely lives. */
static void check_attached(const struct hj_history *h, const struct hj_index *index, const struct leases *l,
                           uint32_t key, struct hj_verdict *v)
{
    const struct hj_op *attached = NULL;
    uint32_t attach_op = 0;

    for (uint32_t j = index->first[key]; j < index->first[key + 1]; j++) {
        uint32_t i = index->ops[j];
        const struct hj_op *op = &h->ops[i];
        const struct lease *lease;

        if (op->outcome != HJ_OK || (op->fn != HJ_ATTACH && op->fn != HJ_PRESENT))
            continue;
        if (op->fn == HJ_ATTACH) {
            if (op->out[0] == 1) {
                attached = op;
                attach_op = i;
            }
            continue;
        }
        lease = find_lease(l, op->in[0]);
        if (lease && attached && attached->in[0] == op->in[0] && attached->end < op->begin && op->out[0] == 0 &&
            op->end < lease->lives_until) {
            uint32_t ops[4] = {lease->op, lease->kept_op, attach_op, i};

            hj_report(v, "key gone before its lease", ops, 4, "%s, lease %" PRId64, hj_key_text(h, key), lease->id);
        }
    }
}

/* ---- all of it ---- */

static uint32_t collect_grants(const struct hj_history *h, int64_t percent, const struct leases *l,
                               struct grant *grants)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < h->n; i++) {
        const struct hj_op *op = &h->ops[i];
        const struct lease *lease;
        struct grant *g = &grants[n];

        if ((op->fn != HJ_ACQUIRE && op->fn != HJ_LACQUIRE) || op->outcome != HJ_OK || op->out[0] == HJ_NIL)
            continue;
        *g = (struct grant){
            .key = op->key, .op = i, .release = UINT32_MAX, .token = op->out[0], .begin = op->begin, .end = op->end};
        if (op->fn == HJ_ACQUIRE) {
            g->held_until = op->begin + hj_share_of(op->in[0], percent);
            g->asked_until = op->begin + hj_share_of(op->in[0], 100);
        } else {
            lease = find_lease(l, op->in[0]);
            g->held_until = lease ? lease->lives_until : op->end;
            g->asked_until = g->held_until;
        }
        n++;
    }
    return n;
}

static void check_releases(const struct hj_history *h, struct grant *grants, uint32_t n, struct hj_verdict *v)
{
    for (uint32_t i = 0; i < h->n; i++) {
        const struct hj_op *op = &h->ops[i];
        struct grant *g;

        if (op->fn != HJ_RELEASE || op->outcome == HJ_FAIL)
            continue;
        g = find_grant(grants, n, op->key, op->in[0]);
        if (!g)
            continue;
        /* Refused or not, it may have let go of it. The first one counts. */
        if (g->release == UINT32_MAX) {
            bool had_it = op->outcome == HJ_OK && op->out[0] == 1;

            if (op->outcome == HJ_OK && !had_it && op->end < g->held_until) {
                uint32_t pair[2] = {g->op, i};

                hj_report(v, "lost early", pair, 2, "%s: token %" PRId64 " was lost before its time to live had passed",
                          hj_key_text(h, op->key), op->in[0]);
            }
            g->release = i;
            if (op->begin < g->asked_until)
                g->asked_until = op->begin;
            if (had_it || op->begin < g->held_until)
                g->held_until = op->begin;
        } else if (op->outcome == HJ_OK && op->out[0] == 1 && h->ops[g->release].outcome == HJ_OK &&
                   h->ops[g->release].out[0] == 1) {
            uint32_t pair[2] = {g->release, i};

            hj_report(v, "released twice", pair, 2, "%s: token %" PRId64, hj_key_text(h, op->key), op->in[0]);
        }
    }
}

void hj_check_lock(const struct hj_history *h, struct hj_verdict *v)
{
    struct grant *grants = hf_malloc(h->n * sizeof *grants + 1);
    int64_t percent = hj_param_of(h, "ttl-percent", 100), early = 0;
    uint32_t n, fenced = 0, locks = 0;
    struct leases leases = {0};
    struct hj_index index;

    hj_index_init(&index, h);
    learn_leases(h, percent, &leases);
    n = collect_grants(h, percent, &leases, grants);
    qsort(grants, n, sizeof *grants, compare_grants);
    check_releases(h, grants, n, v);
    for (uint32_t key = 1, from = 0, to; key < h->keys.n; key++, from = to) {
        for (to = from; to < n && grants[to].key == key; to++)
            continue;
        locks += to != from;
        if (to != from)
            check_grants(h, grants + from, to - from, &early, v);
        check_fence(h, &index, key, grants + from, to - from, v);
    }
    for (uint32_t i = 0; i < h->n; i++) {
        const struct hj_op *op = &h->ops[i];
        bool is_of_lease = op->fn == HJ_KEEP || op->fn == HJ_LACQUIRE || op->fn == HJ_ATTACH || op->fn == HJ_PRESENT;
        const struct lease *lease = is_of_lease ? find_lease(&leases, op->in[0]) : NULL;

        fenced += op->fn == HJ_FENCED && op->outcome == HJ_OK;
        if (op->fn == HJ_LOG && op->outcome == HJ_OK)
            check_log(h, &index, i, v);
        if (lease && op->outcome == HJ_OK)
            check_lease_op(h, lease, i, v);
    }
    for (uint32_t key = 1; leases.n && key < h->keys.n; key++)
        check_attached(h, &index, &leases, key, v);
    hf_buf_printf(&v->summary, "%u grants of %u locks, %u fenced writes, %u leases", n, locks, fenced, leases.n);
    if (early)
        hf_buf_printf(&v->summary, "; a lock expired up to %.0f ms early", (double)early / 1e6);
    hj_index_free(&index);
    hf_free(leases.at);
    hf_free(grants);
}
