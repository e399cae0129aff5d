/* account.c: maxmemory-clients. See client.h.
 *
 * Streams do not report how their queues shrink, so the total is an upper bound, and reservations that wait are polled.
 * Owners are looked up only when the pool is tight: a survey then measures all accounts again and adds them up. */
#include "client/internal.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/stint.h"
#include "value/claim.h"

#include <inttypes.h>

#define POLL_MS 10u
/* Others wait for a reservation to be used only this long, because its client may have stalled. */
#define ARRIVAL_MS  5000u
#define WAIT_MS_MAX 60000u

static uint64_t now_of(const struct hf_clients *clients)
{
    return clients->env->boot_ms(clients->env);
}

static void set_bytes(struct hf_account *a, size_t bytes)
{
    HF_ASSERT(a->holder.known_bytes <= a->clients->pool.bytes); /* the pool is the sum of the accounts */
    a->clients->pool.bytes += bytes - a->holder.known_bytes;
    a->holder.known_bytes = bytes;
    hf_reply_pool_set_queued(a->clients->config.reply_pool, a->clients->pool.bytes);
}

void hf_account_measure(struct hf_account *a)
{
    set_bytes(a, a->is_evicted ? 0 : a->ops->measure(a) + a->growth);
}

static const struct hf_rights_user *user_of(struct hf_account *a)
{
    return a->ops->user != NULL ? a->ops->user(a) : NULL;
}

static uint64_t owner_of(struct hf_account *a)
{
    return hf_tenants_account(user_of(a));
}

static bool is_over_limit(const struct hf_clients *clients, size_t growth)
{
    return clients->config.memory_bytes_max != 0 && clients->pool.bytes + growth > clients->config.memory_bytes_max;
}

/* Input leaves the last quarter to replies, which cannot wait. */
static bool is_tight(const struct hf_clients *clients, size_t growth)
{
    return is_over_limit(clients, growth + clients->config.memory_bytes_max / 4);
}

/* Reports whether its memory will be free soon. */
static bool is_passing(struct hf_account *a, uint64_t now_ms)
{
    return (a->reserved != 0 && !hf_account_is_waiting(a) && now_ms - a->since_ms < ARRIVAL_MS) ||
           (a->ops->is_busy != NULL && a->ops->is_busy(a));
}

/* Returns the number of accounts. */
static size_t survey(struct hf_clients *clients)
{
    size_t n = 0;

    clients->pool.surveyed_ms = now_of(clients);
    clients->pool.passing_bytes = 0;
    hf_tally_clear(&clients->pool.held);
    HF_LIST_EACH (struct hf_account, a, &clients->pool.accounts, in_clients) {
        n++;
        hf_account_measure(a);
        if (a->holder.known_bytes == 0)
            continue;
        hf_tally_add(&clients->pool.held, owner_of(a), (int64_t)a->holder.known_bytes);
        clients->pool.passing_bytes += is_passing(a, clients->pool.surveyed_ms) ? a->holder.known_bytes : 0;
    }
    clients->pool.top = clients->pool.held.total != 0 ? hf_tally_top(&clients->pool.held) : 0;
    return n;
}

/* ---- paying --------------------------------------------------------------------------------------- */

static void log_payer(struct hf_account *a, const char *message, size_t bytes, const struct hf_tally *held,
                      uint64_t limit)
{
    const struct hf_rights_user *user = user_of(a);
    bool is_tenant = user != NULL && user->tenant != NULL;
    struct hf_slice name = is_tenant      ? hf_tenants_name(user->tenant)
                           : user != NULL ? hf_rights_name(user)
                                          : hf_slice_str("(none)");

    HF_LOG_WARN("net", message,
                "%s=%.*s addr=%s protocol=%s bytes=%zu of_owner=%" PRIu64 " of_all_clients=%" PRIu64 " limit=%" PRIu64,
                is_tenant ? "tenant" : "user", (int)name.len, (const char *)name.ptr, a->address, a->ops->protocol,
                bytes, hf_tally_of(held, owner_of(a)), held->total, limit);
}

static enum hf_room refuse(struct hf_account *a, enum hf_room why, size_t bytes)
{
    hf_counter_add(a->clients->pool.refusals, 1);
    log_payer(a, "request refused: the buffers of all clients would exceed maxmemory-clients", bytes,
              &a->clients->pool.held, a->clients->config.memory_bytes_max);
    return why;
}

static void evict(struct hf_account *a)
{
    a->is_evicted = a->holder.is_ended = true;
    set_bytes(a, 0);
    a->ops->evict(a);
}

/* Evicts accounts until the rest fits. Returns false instead of evicting `asker`. */
static bool enforce(struct hf_clients *clients, const struct hf_account *asker)
{
    while (is_over_limit(clients, 0)) {
        struct hf_account *largest = NULL;

        survey(clients);
        if (!is_over_limit(clients, 0))
            break;
        HF_LIST_EACH (struct hf_account, a, &clients->pool.accounts, in_clients)
            if (a->holder.known_bytes > (largest != NULL ? largest->holder.known_bytes : 0) &&
                owner_of(a) == clients->pool.top)
                largest = a;
        HF_ASSERT(largest != NULL);
        if (largest == asker)
            return false;
        log_payer(largest, "client closed: the buffers of all clients exceed maxmemory-clients",
                  largest->holder.known_bytes, &clients->pool.held, clients->config.memory_bytes_max);
        hf_counter_add(clients->output_limit, 1);
        evict(largest);
    }
    return true;
}

void hf_account_update(struct hf_account *a)
{
    hf_account_measure(a);
    if (is_over_limit(a->clients, 0))
        (void)enforce(a->clients, NULL);
}

enum hf_room hf_account_make_room(struct hf_account *a, size_t growth)
{
    enum hf_room room;

    a->growth = growth;
    hf_account_measure(a);
    room = enforce(a->clients, a) ? HF_ROOM_GRANTED : refuse(a, HF_ROOM_FULL, a->holder.known_bytes);
    a->growth = 0;
    hf_account_measure(a);
    return room;
}

/* ---- waiting -------------------------------------------------------------------------------------- */

bool hf_account_is_pressed(struct hf_account *a)
{
    struct hf_clients *clients = a->clients;
    const struct hf_tally *held = &clients->pool.held;

    if (is_tight(clients, 0) && now_of(clients) - clients->pool.surveyed_ms >= POLL_MS)
        survey(clients);
    /* The second largest would otherwise overtake the largest before the next survey. */
    return is_tight(clients, 0) && hf_tally_of(held, owner_of(a)) >= hf_tally_of(held, clients->pool.top) / 2;
}

/* The largest owner waits if that can help. It also leaves room for the oldest waiting request, which could otherwise
 * be overtaken forever. The survey must be current. */
static bool must_wait(struct hf_account *a)
{
    const struct hf_clients *clients = a->clients;
    const struct hf_account *oldest = HF_LIST_FIRST(struct hf_account, &clients->pool.waiting, in_waiting);
    uint64_t limit = clients->config.memory_bytes_max, passing = clients->pool.passing_bytes, owner = owner_of(a);
    size_t growth = a->wanted - a->reserved, needed = growth + (oldest != NULL && oldest != a ? oldest->wanted : 0);
    bool is_crowded = is_tight(clients, needed) && passing > limit / 4;
    bool will_fit = is_over_limit(clients, needed) && passing != 0 && clients->pool.bytes + growth <= limit + passing;

    return (is_crowded || will_fit) &&
           hf_tally_of(&clients->pool.held, owner) + growth >= hf_tally_largest(&clients->pool.held, owner);
}

static void decide(struct hf_account *a)
{
    a->room = hf_account_make_room(a, a->wanted - a->reserved);
    if (a->room != HF_ROOM_GRANTED)
        return;
    a->reserved = a->wanted;
    a->since_ms = now_of(a->clients);
    hf_account_measure(a);
}

static void stop_waiting(struct hf_account *a)
{
    struct hf_clients *clients = a->clients;

    hf_list_remove(&clients->pool.waiting, &a->in_waiting);
    if (hf_list_is_empty(&clients->pool.waiting))
        clients->env->timer_stop(clients->env, &clients->pool.poll);
}

/* Each decision needs a survey, and all waits can become useless at once, so a crowd is decided in stints. */
static void on_poll(struct hf_timer *timer)
{
    struct hf_clients *clients = timer->data;
    struct hf_stint stint = {0};

    clients->env->timer_start(clients->env, timer, POLL_MS);
    survey(clients);
    HF_LIST_EACH_SAFE (struct hf_account, a, &clients->pool.waiting, in_waiting) {
        if (a->is_evicted || (must_wait(a) && clients->pool.surveyed_ms - a->since_ms < WAIT_MS_MAX))
            continue;
        if (stint.is_over) {
            clients->env->timer_start(clients->env, timer, 0);
            return;
        }
        decide(a);
        stop_waiting(a);
        a->ops->resume(a);
        (void)hf_stint_count(&stint, clients->env, survey(clients));
    }
}

static void ask(struct hf_account *a, size_t bytes)
{
    struct hf_clients *clients = a->clients;
    bool is_first = hf_list_is_empty(&clients->pool.waiting), is_short = !is_first || is_tight(clients, bytes);

    a->wanted = bytes;
    a->room = HF_ROOM_WAIT;
    if (is_short)
        survey(clients);
    if (!is_short || !must_wait(a)) {
        decide(a);
        return;
    }
    hf_counter_add(clients->pool.waits, 1);
    a->since_ms = clients->pool.surveyed_ms;
    hf_list_append(&clients->pool.waiting, &a->in_waiting);
    if (is_first) {
        clients->pool.poll = (struct hf_timer){.data = clients, .cb = on_poll};
        clients->env->timer_start(clients->env, &clients->pool.poll, POLL_MS);
    }
}

enum hf_room hf_account_reserve(struct hf_account *a, size_t bytes)
{
    uint64_t limit = a->clients->config.memory_bytes_max;

    if (a->wanted == 0 && limit != 0 && bytes > limit)
        return refuse(a, HF_ROOM_TOO_LARGE, bytes);
    if (a->wanted == 0)
        ask(a, bytes > a->reserved ? bytes : a->reserved);
    if (a->room != HF_ROOM_WAIT)
        a->wanted = 0;
    return a->room;
}

/* ---- the node's memory ---------------------------------------------------------------------------- */

static struct hf_account *account_of(struct hf_holder *h)
{
    return HF_CONTAINER_OF(h, struct hf_account, holder);
}

static uint64_t holder_owner(struct hf_holder *h)
{
    return owner_of(account_of(h));
}

static bool holder_is_busy(struct hf_holder *h)
{
    return is_passing(account_of(h), now_of(account_of(h)->clients));
}

static void holder_end(struct hf_holder *h)
{
    struct hf_account *a = account_of(h);
    const struct hf_holders *all = a->clients->config.holders;

    log_payer(a, "client closed: the memory of the node is short", h->bytes, &all->held, all->limit_bytes);
    evict(a);
}

static void holder_resume(struct hf_holder *h)
{
    account_of(h)->ops->resume(account_of(h));
}

static const struct hf_holder_ops holder_ops = {holder_owner, holder_is_busy, holder_end, holder_resume};

/* ---- life ----------------------------------------------------------------------------------------- */

void hf_account_open(struct hf_account *a, struct hf_clients *clients, const struct hf_account_ops *ops,
                     const char *address)
{
    *a = (struct hf_account){.clients = clients, .ops = ops, .address = address};
    hf_holder_open(&a->holder, clients->config.holders, &holder_ops);
    hf_list_prepend(&clients->pool.accounts, &a->in_clients);
}

void hf_account_tick(struct hf_account *a)
{
    hf_account_update(a);
    hf_gauge_set(a->clients->pool.gauge, (int64_t)a->clients->pool.bytes);
}

void hf_account_close(struct hf_account *a)
{
    if (hf_account_is_waiting(a))
        stop_waiting(a);
    set_bytes(a, 0);
    hf_gauge_set(a->clients->pool.gauge, (int64_t)a->clients->pool.bytes);
    hf_list_remove(&a->clients->pool.accounts, &a->in_clients);
    hf_holder_close(&a->holder);
}
