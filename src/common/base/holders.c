/* holders.c: see holders.h. The holders may have half of the memory that the node does not need for itself. The other
 * half is for apply-memory, for work that has already started, and for the gaps of the allocator. */
#include "base/holders.h"

#include "base/assert.h"
#include "base/build_options.h"
#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>
#include <stdlib.h>

#define POLL_MS     10u
#define PATIENCE_MS 1000u /* longer than the usual wait of a consumer */
#define ENDS_A_POLL 256u
/* However large the node's own part is, the holders may have this fraction. */
#define LEAST_PARTS 16u
/* The heap is surveyed again after it has grown by this fraction. */
#define GROWTH_PARTS 64u
/* Test builds allow this much memory without a payer, plus the most that the payers have had. */
#define UNACCOUNTED_BYTES_MAX (UINT64_C(64) << 20)
#define UNACCOUNTED_SURVEYS   3u

/* ---- the survey --------------------------------------------------------------------------------------- */

static uint64_t minus(uint64_t a, uint64_t b)
{
    return a - hf_min_u64(a, b);
}

static uint64_t allowed_bytes(const struct hf_holders *all)
{
    uint64_t own = minus(all->surveyed_bytes, all->held.total), half = minus(all->limit_bytes, own) / 2;

    return half > all->limit_bytes / LEAST_PARTS ? half : all->limit_bytes / LEAST_PARTS;
}

static void note_shortage(struct hf_holders *all)
{
    uint64_t step = all->limit_bytes / GROWTH_PARTS, left = minus(allowed_bytes(all), all->held.total);
    bool is_short = all->limit_bytes != 0 && left == 0;

    all->due_bytes = all->limit_bytes != 0 ? all->surveyed_bytes + (left > step ? left : step) : UINT64_MAX;
    all->calm_bytes = is_short ? 0 : all->due_bytes;
    if (!is_short) {
        all->short_since_ms = 0;
    } else if (all->short_since_ms == 0) {
        all->short_since_ms = all->env->boot_ms(all->env) | 1;
        all->env->timer_start(all->env, &all->poll, POLL_MS);
    }
}

/* The peak counts, and so does only a lasting excess, because the blocks of a closed payer are freed a little later. */
static void check_accounts(uint64_t heap, uint64_t accounted)
{
    static uint64_t peak;
    static unsigned n_excessive;

    peak = accounted > peak ? accounted : peak;
    n_excessive = minus(heap, accounted) > UNACCOUNTED_BYTES_MAX + peak ? n_excessive + 1 : 0;
    if (n_excessive == UNACCOUNTED_SURVEYS)
        hf_fatal("the heap is far larger than its accounts: heap=%" PRIu64 " accounted=%" PRIu64, heap, accounted);
}

void hf_holders_survey(struct hf_holders *all)
{
    if (all == NULL)
        return;
    hf_tally_clear(&all->held);
    HF_LIST_EACH (struct hf_holder, h, &all->all, in_all) {
        uint64_t charged = hf_payer_bytes(h->payer);

        h->bytes = charged > h->known_bytes ? charged : h->known_bytes;
        h->owner = h->ops->owner(h);
        hf_tally_add(&all->held, h->owner, (int64_t)h->bytes);
    }
    all->top_bytes = all->held.total != 0 ? hf_tally_of(&all->held, hf_tally_top(&all->held)) : 0;
    all->surveyed_bytes = hf_mem_bytes();
    note_shortage(all);
    hf_gauge_set(all->heap, (int64_t)all->surveyed_bytes);
    hf_gauge_set(all->allowed, (int64_t)allowed_bytes(all));
    hf_gauge_set(all->clients, (int64_t)all->held.total);
    hf_gauge_set(all->unaccounted,
                 (int64_t)minus(all->surveyed_bytes, all->held.total + hf_payer_bytes(HF_PAYER_NODE)));
    if (HF_CRASH_POINTS)
        check_accounts(all->surveyed_bytes, all->held.total + hf_payer_bytes(HF_PAYER_NODE));
}

/* ---- ending ------------------------------------------------------------------------------------------- */

static bool is_lasting(struct hf_holder *h)
{
    return !h->is_ended && (h->is_stalled || !h->ops->is_busy(h));
}

static int larger_first(const void *a, const void *b)
{
    uint64_t first = (*(struct hf_holder *const *)a)->bytes, second = (*(struct hf_holder *const *)b)->bytes;

    return (first < second) - (first > second);
}

/* Ends holders of one owner, at least one and until they have had `bytes`. */
static void end_largest(struct hf_holders *all, uint64_t owner, uint64_t bytes)
{
    struct hf_holder **found;
    size_t n = 0;

    HF_LIST_EACH (struct hf_holder, h, &all->all, in_all)
        n += h->owner == owner;
    found = hf_calloc(n, sizeof(struct hf_holder *));
    n = 0;
    HF_LIST_EACH (struct hf_holder, h, &all->all, in_all)
        if (h->owner == owner && is_lasting(h))
            found[n++] = h;
    qsort(found, n, sizeof(struct hf_holder *), larger_first);
    for (size_t i = 0; i < n && i < ENDS_A_POLL && (i == 0 || bytes != 0); i++) {
        bytes = minus(bytes, found[i]->bytes);
        found[i]->is_ended = true;
        found[i]->ops->end(found[i]);
        hf_counter_add(all->ends, 1);
    }
    hf_free(found);
}

/* Ending a holder whose request is running frees nothing, and would lose its reply, so only lasting memory counts. The
 * goal is an eighth below the allowance, or else the next request would end a further holder. */
static void shed(struct hf_holders *all)
{
    struct hf_tally lasting = {0};
    uint64_t now_ms = all->env->boot_ms(all->env), allowed = allowed_bytes(all), goal;
    bool is_due = now_ms >= all->short_since_ms + PATIENCE_MS;

    /* Those that have waited fill the room again at once, and need not show a second time that waiting is useless. What
     * the ended ones have not freed yet looks like the node's own memory, and must not lower the allowance. */
    if (now_ms < all->shed.until_ms) {
        is_due = true;
        allowed = allowed > all->shed.allowed_bytes ? allowed : all->shed.allowed_bytes;
    }
    goal = allowed - allowed / 8;
    HF_LIST_EACH (struct hf_holder, h, &all->all, in_all)
        hf_tally_add(&lasting, h->owner, is_lasting(h) ? (int64_t)h->bytes : 0);
    if (lasting.total > (is_due ? goal : allowed + allowed / 2)) {
        uint64_t owner = hf_tally_top(&lasting);
        uint64_t lead = hf_tally_of(&lasting, owner) - hf_tally_largest(&lasting, owner);

        end_largest(all, owner, hf_min_u64(lasting.total - goal, lead));
        all->shed.until_ms = now_ms + PATIENCE_MS;
        all->shed.allowed_bytes = allowed;
    }
    hf_tally_clear(&lasting);
}

/* ---- waiting ------------------------------------------------------------------------------------------ */

/* The second largest owner would otherwise overtake the largest between two surveys. */
static bool must_wait(struct hf_holder *h)
{
    const struct hf_holders *all = h->all;

    return all->short_since_ms != 0 && hf_tally_of(&all->held, h->ops->owner(h)) >= all->top_bytes / 2;
}

static void on_poll(struct hf_timer *timer)
{
    struct hf_holders *all = timer->data;

    hf_holders_survey(all);
    if (all->short_since_ms != 0) {
        all->env->timer_start(all->env, timer, POLL_MS);
        shed(all);
    }
    HF_LIST_EACH_SAFE (struct hf_holder, h, &all->waiting, in_waiting) {
        if (must_wait(h))
            continue;
        hf_list_remove(&all->waiting, &h->in_waiting);
        h->ops->resume(h);
    }
}

bool hf_holder_ask(struct hf_holder *h, bool is_taken)
{
    struct hf_holders *all = h->all;

    hf_holders_look(all);
    if (!must_wait(h))
        return true;
    if (is_taken) /* one large request can be all that its owner has, and only running it frees that memory */
        return h->bytes >= all->top_bytes / 4;
    if (!hf_list_holds(&all->waiting, &h->in_waiting)) {
        hf_list_append(&all->waiting, &h->in_waiting);
        hf_counter_add(all->waits, 1);
    }
    return false;
}

/* ---- life --------------------------------------------------------------------------------------------- */

void hf_holder_open(struct hf_holder *h, struct hf_holders *all, const struct hf_holder_ops *ops)
{
    *h = (struct hf_holder){.all = all, .ops = ops};
    if (all == NULL)
        return;
    h->payer = hf_payer_open();
    hf_list_append(&all->all, &h->in_all);
}

void hf_holder_close(struct hf_holder *h)
{
    if (h->all == NULL)
        return;
    if (hf_list_holds(&h->all->waiting, &h->in_waiting))
        hf_list_remove(&h->all->waiting, &h->in_waiting);
    hf_list_remove(&h->all->all, &h->in_all);
    hf_payer_close(h->payer);
    *h = (struct hf_holder){0};
}

void hf_holders_init(struct hf_holders *all, struct hf_env *env, uint64_t limit_bytes, struct hf_stats *stats)
{
    *all = (struct hf_holders){.limit_bytes = limit_bytes, .env = env, .poll = {.data = all, .cb = on_poll}};
    all->heap = hf_stats_gauge(stats, HF_METRIC_HEAP, NULL, HF_METRIC_HEAP_HELP);
    all->clients = hf_stats_gauge(stats, HF_METRIC_HEAP_CLIENTS, NULL, HF_METRIC_HEAP_CLIENTS_HELP);
    all->allowed = hf_stats_gauge(stats, HF_METRIC_HEAP_LIMIT, NULL, HF_METRIC_HEAP_LIMIT_HELP);
    all->unaccounted = hf_stats_gauge(stats, "heap_unaccounted_bytes", NULL,
                                      "The part of the heap that belongs neither to a client nor to the state or log");
    all->waits = hf_stats_counter(stats, "heap_waits_total", NULL,
                                  "Times that a connection was not read because the node's memory was short");
    all->ends = hf_stats_counter(stats, HF_METRIC_HEAP_ENDS, NULL, HF_METRIC_HEAP_ENDS_HELP);
    hf_holders_survey(all);
}

void hf_holders_free(struct hf_holders *all)
{
    if (all->env != NULL)
        all->env->timer_stop(all->env, &all->poll);
    hf_tally_clear(&all->held);
}
