/* throttle.c: enforces the rate limits of users and tenants on this node. See client.h.
 *
 * Each limit is a token bucket that holds one second of its rate. A request may start while the buckets have room for
 * one request and one byte, whatever its size. A large request or reply therefore leaves a debt, for which later
 * requests wait. Connections wait in a queue with one request each, so they take turns. A request is counted only when
 * it starts, so one that is withdrawn leaves no debt.
 *
 * A request of a tenant's user passes the queue of the user, and then that of the tenant. There it also waits while the
 * tenant's slow commands have had more than their share of the loop thread, whose work no steps count (R870). */
#include "client/internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "store/users.h"

/* Credit is in thousandths of a request or byte, so that each millisecond adds `rate`. */
#define UNIT     1000
#define BURST_MS 1000
#define DEBT_MAX (INT64_MAX / 2)
/* Waiting requests notice a change of the limits within this time. */
#define RECHECK_MS 100u
#define LOG_MS     60000u
/* Slow commands get a quarter of the loop's time, and half a second at once. */
#define SLOW_NS_MIN   200000u
#define TIME_PARTS    4u
#define TIME_BURST_MS 2000u
#define MS_NS         UINT64_C(1000000)

struct bucket {
    int64_t rate; /* 0 = no limit */
    int64_t credit;
    uint64_t unreported; /* what this node has used since its last report; only with several shards */
};

struct hf_throttle_queue {
    struct hf_clients *clients;
    struct hf_rights_user *user; /* either this is NULL, or the next */
    struct hf_rights_tenant *tenant;
    bool counts_bytes;
    struct bucket requests, bytes;
    uint64_t filled_ms;
    struct hf_list waiting; /* of struct hf_login */
    struct hf_timer timer;  /* active only while a connection waits, and so holds the user */
    uint64_t next_log_ms;
    struct hf_list_node in_unreported; /* it holds the user meanwhile */
};

struct hf_throttle {
    struct hf_throttle_queue data, control;
};

/* ---- buckets -------------------------------------------------------------------------------------- */

/* A changed limit starts with a full bucket. */
static void fill(struct bucket *b, int64_t rate, uint64_t elapsed_ms)
{
    int64_t full = rate * BURST_MS;

    if (rate == 0 || rate != b->rate || elapsed_ms > (uint64_t)((full - b->credit) / rate))
        *b = (struct bucket){rate, full, b->unreported};
    else
        b->credit += rate * (int64_t)elapsed_ms;
}

static void take(struct bucket *b, uint64_t n)
{
    b->credit -= (int64_t)n * UNIT;
    if (b->credit < -DEBT_MAX)
        b->credit = -DEBT_MAX;
}

static uint64_t ms_until_room(const struct bucket *b)
{
    return b->rate == 0 || b->credit >= UNIT ? 0 : (uint64_t)((UNIT - b->credit + b->rate - 1) / b->rate);
}

/* ---- queues --------------------------------------------------------------------------------------- */

/* The time by which a tenant is ahead of its share of the loop thread. */
static uint64_t owed_ms(const struct hf_rights_tenant *t, uint64_t now_ms)
{
    return t != NULL && t->busy_until_ns / MS_NS > now_ms ? t->busy_until_ns / MS_NS - now_ms : 0;
}

static void refill(struct hf_throttle_queue *q)
{
    uint64_t now_ms = q->clients->env->boot_ms(q->clients->env);
    const struct hf_acl_rates *rates = q->user != NULL ? &q->user->rates : &q->tenant->limits.rates;

    fill(&q->requests, (int64_t)rates->requests, now_ms - q->filled_ms);
    fill(&q->bytes, q->counts_bytes ? (int64_t)rates->bytes : 0, now_ms - q->filled_ms);
    q->filled_ms = now_ms;
    if (q->tenant != NULL && owed_ms(q->tenant, now_ms) == 0)
        q->tenant->busy_until_ns = 0;
}

static uint64_t delay_ms(const struct hf_throttle_queue *q)
{
    uint64_t requests_ms = ms_until_room(&q->requests), bytes_ms = ms_until_room(&q->bytes);
    uint64_t rates_ms = requests_ms > bytes_ms ? requests_ms : bytes_ms, time_ms = owed_ms(q->tenant, q->filled_ms);

    return time_ms > TIME_BURST_MS + rates_ms ? time_ms - TIME_BURST_MS : rates_ms;
}

static void count(struct hf_throttle_queue *q, uint64_t requests, uint64_t bytes)
{
    struct hf_clients *clients = q->clients;

    take(&q->requests, requests);
    take(&q->bytes, bytes);
    if (clients->sharing.on_usage == NULL || (q->requests.rate | q->bytes.rate) == 0)
        return;
    q->requests.unreported += requests;
    q->bytes.unreported += bytes;
    if (hf_list_holds(&clients->sharing.unreported, &q->in_unreported))
        return;
    if (q->user != NULL)
        (void)hf_rights_hold(q->user);
    else
        q->tenant->n_holders++;
    hf_list_append(&clients->sharing.unreported, &q->in_unreported);
    clients->sharing.on_usage(clients->sharing.data);
}

void hf_login_stop_waiting(struct hf_login *l)
{
    struct hf_throttle_queue *q = l->wait.queue;

    if (q == NULL)
        return;
    l->wait.queue = NULL;
    hf_list_remove(&q->waiting, &l->wait.in_queue);
    hf_gauge_add(q->clients->throttled, -1);
    if (hf_list_is_empty(&q->waiting))
        q->clients->env->timer_stop(q->clients->env, &q->timer);
}

static bool pass_tenant(struct hf_login *l, enum hf_traffic traffic, uint64_t bytes);

/* Afterwards the queue is empty, or the buckets have no room. */
static void admit_waiting(struct hf_throttle_queue *q)
{
    struct hf_login *l;

    while (delay_ms(q) == 0 && (l = HF_LIST_FIRST(struct hf_login, &q->waiting, wait.in_queue)) != NULL) {
        count(q, 1, l->wait.bytes);
        hf_histogram_record(q->clients->throttle_us, (q->filled_ms - l->wait.since_ms) * 1000);
        hf_login_stop_waiting(l);
        if (q->user != NULL && !pass_tenant(l, q->counts_bytes ? HF_TRAFFIC_DATA : HF_TRAFFIC_CONTROL, l->wait.bytes))
            continue;
        l->wait.is_over = true;
        l->on_admitted(l);
    }
}

static void start_timer(struct hf_throttle_queue *q)
{
    uint64_t ms = delay_ms(q);

    q->clients->env->timer_start(q->clients->env, &q->timer, ms < RECHECK_MS ? ms : RECHECK_MS);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_throttle_queue *q = timer->data;

    refill(q);
    admit_waiting(q);
    if (!hf_list_is_empty(&q->waiting))
        start_timer(q);
}

static void start_waiting(struct hf_login *l, struct hf_throttle_queue *q, uint64_t bytes)
{
    l->wait.queue = q;
    l->wait.bytes = bytes;
    l->wait.since_ms = q->filled_ms;
    hf_list_append(&q->waiting, &l->wait.in_queue);
    hf_gauge_add(q->clients->throttled, 1);
    if (!hf_timer_is_active(&q->timer))
        start_timer(q);
    if (q->filled_ms < q->next_log_ms)
        return;
    q->next_log_ms = q->filled_ms + LOG_MS;
    HF_LOG_INFO("acl",
                q->user != NULL ? "requests are delayed, because their user exceeds a rate limit"
                                : "requests are delayed, because their tenant exceeds a rate limit",
                "user=%.*s rule=%s addr=%s", (int)l->user->name_len, (const char *)l->user->name,
                ms_until_room(&q->bytes) != 0      ? "byte-rate"
                : ms_until_room(&q->requests) != 0 ? "request-rate"
                                                   : "slow-commands",
                l->client->addr);
}

static struct hf_throttle_queue *queue_of(struct hf_clients *clients, struct hf_rights_user *user,
                                          struct hf_rights_tenant *tenant, bool is_data)
{
    struct hf_throttle **at = user != NULL ? &user->throttle : &tenant->throttle, *t = *at;
    struct hf_throttle_queue *q;

    if (t == NULL) {
        t = *at = hf_malloc(sizeof *t);
        t->data = t->control =
            (struct hf_throttle_queue){.clients = clients, .user = user, .tenant = tenant, .timer.cb = on_timer};
        t->data.counts_bytes = true;
        t->data.timer.data = &t->data;
        t->control.timer.data = &t->control;
    }
    q = is_data ? &t->data : &t->control;
    refill(q);
    return q;
}

static struct hf_throttle_queue *refilled_queue(struct hf_login *l, enum hf_traffic traffic)
{
    return queue_of(l->clients, l->user, NULL, traffic != HF_TRAFFIC_CONTROL);
}

static struct hf_throttle_queue *tenants_queue(struct hf_login *l, enum hf_traffic traffic)
{
    return queue_of(l->clients, NULL, l->user->tenant, traffic != HF_TRAFFIC_CONTROL);
}

/* ---- requests ------------------------------------------------------------------------------------- */

static bool pass(struct hf_login *l, struct hf_throttle_queue *q, enum hf_traffic traffic, uint64_t bytes)
{
    admit_waiting(q);
    if (delay_ms(q) != 0 && traffic != HF_TRAFFIC_URGENT) {
        start_waiting(l, q, bytes);
        return false;
    }
    count(q, 1, bytes);
    return true;
}

static bool pass_tenant(struct hf_login *l, enum hf_traffic traffic, uint64_t bytes)
{
    return l->user->tenant == NULL || pass(l, tenants_queue(l, traffic), traffic, bytes);
}

bool hf_login_admit(struct hf_login *l, enum hf_traffic traffic, uint64_t bytes)
{
    if (hf_login_is_throttled(l))
        return false;
    if (l->wait.is_over || traffic == HF_TRAFFIC_FREE) {
        l->wait.is_over = false;
        return true;
    }
    return pass(l, refilled_queue(l, traffic), traffic, bytes) && pass_tenant(l, traffic, bytes);
}

void hf_login_count_reply(struct hf_login *l, enum hf_traffic traffic, uint64_t bytes)
{
    if (traffic == HF_TRAFFIC_FREE)
        return;
    count(refilled_queue(l, traffic), 0, bytes);
    if (l->user->tenant != NULL)
        count(tenants_queue(l, traffic), 0, bytes);
}

uint64_t hf_login_throttle_ms(struct hf_login *l, enum hf_traffic traffic)
{
    uint64_t own_ms, shared_ms;

    if (traffic == HF_TRAFFIC_FREE)
        return 0;
    own_ms = delay_ms(refilled_queue(l, traffic));
    shared_ms = l->user->tenant != NULL ? delay_ms(tenants_queue(l, traffic)) : 0;
    return own_ms > shared_ms ? own_ms : shared_ms;
}

void hf_login_count_time(struct hf_login *l, uint64_t ns)
{
    struct hf_rights_tenant *t = ns >= SLOW_NS_MIN && l->user != NULL ? l->user->tenant : NULL;
    uint64_t started_ns;

    if (t == NULL)
        return;
    started_ns = l->clients->env->boot_ns(l->clients->env) - ns;
    t->busy_until_ns = (t->busy_until_ns > started_ns ? t->busy_until_ns : started_ns) + TIME_PARTS * ns;
}

bool hf_login_is_far_over_time(const struct hf_login *l)
{
    return l->user != NULL && owed_ms(l->user->tenant, l->clients->env->boot_ms(l->clients->env)) > 2 * TIME_BURST_MS;
}

/* ---- several shards ------------------------------------------------------------------------------- */

static void put_queue(struct hf_buf *to, const struct hf_throttle_queue *q)
{
    if (q->user != NULL) {
        hf_buf_put_slice(to, hf_rights_name(q->user));
    } else {
        hf_buf_put_u32(to, 1u + q->tenant->name_len);
        hf_buf_put_u8(to, HF_TENANT_MARK);
        hf_buf_put(to, q->tenant->name, q->tenant->name_len);
    }
    hf_buf_put_u8(to, q->counts_bytes);
}

/* Returns NULL if this node does not know the user or tenant. */
static struct hf_throttle_queue *read_queue(struct hf_clients *clients, struct hf_reader *in)
{
    struct hf_slice name = hf_read_slice(in);
    struct hf_rights_user *user = hf_rights_find(clients->config.rights, name);
    struct hf_rights_tenant *tenant = NULL;
    bool is_data = hf_read_u8(in) != 0;

    if (hf_store_is_tenant_name(name))
        tenant = hf_tenants_find(clients->config.rights, hf_slice(name.ptr + 1, name.len - 1));
    return user != NULL || tenant != NULL ? queue_of(clients, user, tenant, is_data) : NULL;
}

void hf_throttle_collect(struct hf_clients *clients, struct hf_buf *usage)
{
    struct hf_throttle_queue *q;

    while ((q = HF_LIST_POP(struct hf_throttle_queue, &clients->sharing.unreported, in_unreported)) != NULL) {
        if (usage != NULL) {
            put_queue(usage, q);
            hf_buf_put_u64(usage, q->requests.unreported);
            hf_buf_put_u64(usage, q->bytes.unreported);
        }
        q->requests.unreported = q->bytes.unreported = 0;
        if (q->user != NULL)
            hf_rights_release(q->user);
        else
            hf_tenants_release(q->tenant);
    }
}

static void charge(struct bucket *b, uint64_t n, struct hf_buf *credits)
{
    take(b, n < DEBT_MAX / UNIT ? n : DEBT_MAX / UNIT);
    hf_buf_put_u64(credits, (uint64_t)b->rate);
    hf_buf_put_u64(credits, (uint64_t)b->credit);
}

void hf_throttle_charge(struct hf_clients *clients, struct hf_slice usage, struct hf_buf *credits)
{
    for (struct hf_reader in = hf_reader(usage); !in.failed && hf_reader_left(&in) != 0;) {
        struct hf_throttle_queue *q = read_queue(clients, &in);
        uint64_t requests = hf_read_u64(&in), bytes = hf_read_u64(&in);

        if (q == NULL || in.failed)
            continue;
        put_queue(credits, q);
        charge(&q->requests, requests, credits);
        charge(&q->bytes, bytes, credits);
    }
}

/* The rates differ while one of the nodes has not applied a change of the user. */
static void settle(struct bucket *b, struct hf_reader *in)
{
    struct bucket shared = {.rate = (int64_t)hf_read_u64(in)};

    shared.credit = (int64_t)hf_read_u64(in);
    if (in->failed || shared.rate != b->rate || shared.credit < -DEBT_MAX)
        return;
    take(&shared, b->unreported);
    if (shared.credit < b->credit)
        b->credit = shared.credit;
}

void hf_throttle_settle(struct hf_clients *clients, struct hf_slice credits)
{
    for (struct hf_reader in = hf_reader(credits); !in.failed && hf_reader_left(&in) != 0;) {
        struct hf_throttle_queue unknown = {0}, *q = read_queue(clients, &in);

        q = q != NULL ? q : &unknown;
        settle(&q->requests, &in);
        settle(&q->bytes, &in);
    }
}
