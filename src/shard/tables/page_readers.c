/* page_readers.c: see page_readers.h.
 *
 * A request first needs a view: that of its lane, or a new snapshot. The state thread takes the snapshot unless it is
 * idle, so the loop knows all changes of users and slots that the snapshot contains (R692). The loop then builds a
 * small reply from memory. All other replies are built on threads, for which the users take turns. A job reads at most
 * HF_SQL_PAGES_READ_MAX pages, so it is never interrupted. Scans have a pool of their own.
 *
 * A lane may lose its view at any time between requests, because READ names its version. */
#include "tables/page_readers.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/shares.h"
#include "base/util.h"
#include "command/realm.h"
#include "dispatch/meter.h"
#include "sql/sql.h"
#include "tables/page_job.h"
#include "tables/probe.h"
#include "tables/readers.h"

#define TIMER_MS   100u
#define POOL_SHARE 4u /* of sql-readers: the threads of each pool */
/* The loop builds replies for at most this long in each period. */
#define LOOP_BUDGET_NS 1000000u
#define LOOP_PERIOD_NS 4000000u

#define ERR_LOADING "LOADING the SQL tables of this node are not available now"
#define ERR_GONE                                                                                                       \
    "SNAPSHOTGONE the database has changed, and the version that this transaction reads is no longer available; see "  \
    "sql-idle-timeout, sql-transaction-timeout and state-memory"

/* The view that a lane keeps between requests. */
struct kept_view {
    struct hf_page_view view;
    uint64_t user, realm, began_ms, used_ms;
    struct hf_buf database;
};

/* It exists from the first request of a lane until that is closed. */
struct page_client {
    struct hf_table_link link;
    struct hf_page_readers *r;
    const struct hf_lane *lane;
    struct kept_view kept;
    struct hf_list_node in_keepers;
    uint64_t usable_realm; /* the state has confirmed it, while a tenant had it (R616) */
    bool has_left;
    /* the current request */
    struct hf_dispatch_req *req; /* NULL = none */
    struct hf_page_job job;
    struct hf_page_view opened;
    struct hf_state_read opening;
    struct hf_slice word; /* the argument of `opening`: the database */
    struct hf_fair_node in_queue;
    uint64_t queued_ms;
};

struct page_thread {
    struct page_pool *pool;
    struct hf_executor *executor;
    struct hf_job job;
    struct page_client *client; /* NULL = idle */
    uint64_t duration_ns;
};

struct page_pool {
    struct hf_fair_queue queue;
    struct page_thread threads[HF_SQL_READERS_MAX / POOL_SHARE];
};

struct hf_page_readers {
    struct hf_env *env;
    struct hf_state *state;
    struct hf_pages *pages;
    const struct hf_sql_limits *limits;
    struct hf_table clients;
    struct hf_list keepers; /* the clients that have a view; the newest first */
    struct hf_tally kept;   /* the weights of these views */
    struct page_pool quick, scans;
    uint64_t period_ns, spent_ns; /* of LOOP_BUDGET_NS */
    struct hf_timer timer;
    bool is_stopped;
    struct hf_gauge *snapshots_gauge;
    struct hf_counter *read_total, *lost_caches_total, *rewound_total, *displaced_total;
};

static void keep_timer(struct hf_page_readers *r)
{
    if (!r->is_stopped && !hf_timer_is_active(&r->timer))
        r->env->timer_start(r->env, &r->timer, TIMER_MS);
}

/* ---- views between requests --------------------------------------------------------------------------- */

static int64_t weight_of(const struct hf_page_view *view)
{
    return 1 + (int64_t)(hf_pages_rewind_bytes(view->rewind) / HF_PAGE_SNAPSHOT_UNIT_BYTES);
}

static void release_view(struct page_client *c)
{
    if (c->kept.view.snapshot == NULL)
        return;
    hf_tally_add(&c->r->kept, c->kept.user, -weight_of(&c->kept.view));
    hf_list_remove(&c->r->keepers, &c->in_keepers);
    hf_gauge_add(c->r->snapshots_gauge, -1);
    hf_page_view_free(&c->kept.view);
}

/* Returns the newest idle view of the user that has the most, since that is the easiest to reconstruct. */
static struct page_client *choose_displaced(struct hf_page_readers *r, struct page_client *newest)
{
    uint64_t most = hf_tally_largest(&r->kept, newest->kept.user);

    if (most <= hf_tally_of(&r->kept, newest->kept.user))
        return newest;
    HF_LIST_EACH (struct page_client, c, &r->keepers, in_keepers)
        if (c->req == NULL && hf_tally_of(&r->kept, c->kept.user) == most)
            return c;
    return newest;
}

static void keep_opened(struct page_client *c)
{
    struct hf_page_readers *r = c->r;

    release_view(c);
    c->kept.view = c->opened;
    c->opened = (struct hf_page_view){0};
    c->kept.user = hf_tables_user_of(c->req);
    c->kept.realm = hf_tables_realm_of(c->req);
    c->kept.began_ms = r->env->boot_ms(r->env);
    c->kept.database.len = 0;
    hf_buf_put(&c->kept.database, c->job.request.database.ptr, c->job.request.database.len);
    hf_list_prepend(&r->keepers, &c->in_keepers);
    hf_tally_add(&r->kept, c->kept.user, weight_of(&c->kept.view));
    hf_gauge_add(r->snapshots_gauge, 1);
    hf_counter_add(r->rewound_total, c->kept.view.rewind != NULL);
    for (; r->kept.total > HF_PAGE_SNAPSHOTS_MAX; hf_counter_add(r->displaced_total, 1))
        release_view(choose_displaced(r, c));
    keep_timer(r);
}

/* The permissions were checked for the name, so the version alone must not select a view (R691). */
static bool keeps_version(const struct page_client *c)
{
    return c->kept.view.snapshot != NULL && hf_pages_version_eq(c->kept.view.version, c->job.request.version) &&
           c->kept.realm == hf_tables_realm_of(c->req) &&
           hf_slice_eq(hf_buf_slice(&c->kept.database), c->job.request.database);
}

/* ---- clients ------------------------------------------------------------------------------------------ */

static uint64_t hash_of(const struct hf_lane *lane)
{
    uintptr_t address = (uintptr_t)lane;

    return hf_hash64(&address, sizeof address, 0);
}

static struct page_client *find_client(const struct hf_page_readers *r, const struct hf_lane *lane)
{
    struct page_client *c = hf_table_find(&r->clients, hash_of(lane));

    while (c != NULL && c->lane != lane)
        c = hf_table_find_next(&c->link);
    return c;
}

static struct page_client *client_of(struct hf_page_readers *r, const struct hf_lane *lane)
{
    struct page_client *c = find_client(r, lane);

    if (c == NULL) {
        c = hf_calloc(1, sizeof *c);
        c->r = r;
        c->lane = lane;
        hf_table_add(&r->clients, &c->link, hash_of(lane));
    }
    return c;
}

static void remove_client(struct page_client *c)
{
    c->has_left = true;
    if (c->req != NULL)
        return;
    release_view(c);
    hf_table_remove(&c->r->clients, &c->link);
    hf_buf_free(&c->kept.database);
    hf_free(c);
}

/* ---- the end of a request ----------------------------------------------------------------------------- */

/* It may free the client. */
static void end_request(struct page_client *c, enum hf_sql_read_end end)
{
    struct hf_dispatch_req *req = c->req;

    req->reply = c->job.reply;
    c->req = NULL;
    c->kept.used_ms = c->r->env->boot_ms(c->r->env);
    hf_page_view_free(&c->opened);
    if (c->has_left)
        remove_client(c);
    hf_dispatch_end_sql_read(req, end);
}

/* Dispatch tries it again after the gate, and then on the leader. */
static void fail_request(struct page_client *c)
{
    int err = c->job.err;

    if (err == HF_E_CORRUPT && !c->r->is_stopped)
        hf_state_check(c->r->state);
    if (err == HF_E_CANCELED)
        hf_reply_error(&c->job.reply, ERR_LOADING);
    else if (err == HF_E_NOENT || err == HF_E_LIMIT)
        hf_reply_error(&c->job.reply, ERR_GONE);
    else
        hf_reply_errorf(&c->job.reply, "ERR %s", hf_pages_strerror(err));
    end_request(c, HF_SQL_READ_UNREADABLE);
}

static void ask_state(struct page_client *c);

static void finish_job(struct page_client *c)
{
    /* The store has ended the kept snapshot, or dropped one of its pages. A new one may still lead to the version. */
    if ((c->job.err == HF_E_LIMIT || c->job.err == HF_E_CANCELED) && c->job.view == &c->kept.view &&
        hf_dispatch_wants_sql_read(c->req)) {
        ask_state(c);
        return;
    }
    if (c->job.err != 0) {
        fail_request(c);
        return;
    }
    c->req->index = c->job.view->snapshot->index;
    hf_counter_add(c->r->read_total, c->job.request.n_pages);
    hf_counter_add(c->r->lost_caches_total, c->job.is_cache_lost);
    if (c->job.view == &c->opened)
        keep_opened(c);
    end_request(c, HF_SQL_READ_DONE);
}

/* ---- jobs --------------------------------------------------------------------------------------------- */

static void start_jobs(struct hf_page_readers *r, struct page_pool *pool);

static void run_on_thread(struct hf_job *job)
{
    struct page_thread *t = job->data;
    struct hf_env *env = t->client->r->env;
    uint64_t start_ns = env->boot_ns(env);

    hf_page_job_run(&t->client->job, true);
    t->duration_ns = env->boot_ns(env) - start_ns;
}

static void on_thread_done(struct hf_job *job)
{
    struct page_thread *t = job->data;
    struct page_client *c = t->client;
    struct hf_page_readers *r = c->r;

    t->client = NULL;
    hf_fair_charge(&t->pool->queue, hf_tables_user_of(c->req), t->duration_ns);
    hf_dispatch_meter_sql(c->req, t->duration_ns, 0);
    finish_job(c);
    start_jobs(r, t->pool);
}

/* Returns NULL if all are busy, or no further thread can be started now. */
static struct page_thread *find_idle(struct hf_page_readers *r, struct page_pool *pool)
{
    uint64_t n = (r->limits->readers + POOL_SHARE - 1) / POOL_SHARE;

    for (struct page_thread *t = pool->threads; t < pool->threads + n; t++) {
        if (t->executor == NULL && r->env->executor_open(r->env, "hf-sql-pages", &t->executor) != 0)
            return NULL;
        if (t->client == NULL)
            return t;
    }
    return NULL;
}

static struct page_client *queued_client(struct hf_fair_node *node)
{
    return HF_FAIR_ITEM(struct page_client, node, in_queue);
}

static void start_jobs(struct hf_page_readers *r, struct page_pool *pool)
{
    for (struct page_thread *t; pool->queue.users.n != 0 && (t = find_idle(r, pool)) != NULL;) {
        t->pool = pool;
        t->client = queued_client(hf_fair_choose(&pool->queue));
        t->job = (struct hf_job){.data = t, .run = run_on_thread, .done = on_thread_done};
        t->job.payer = hf_lane_payer(t->client->lane);
        hf_fair_remove(&pool->queue, &t->client->in_queue);
        hf_fair_end_turn(&pool->queue, hf_tables_user_of(t->client->req));
        r->env->executor_submit(r->env, t->executor, &t->job);
    }
    if (pool->queue.users.n != 0)
        keep_timer(r);
}

/* Returns false if the job needs a thread. */
static bool run_on_loop(struct page_client *c)
{
    struct hf_page_readers *r = c->r;
    uint64_t start_ns = r->env->boot_ns(r->env), duration_ns;

    if (start_ns - r->period_ns >= LOOP_PERIOD_NS) {
        r->period_ns = start_ns;
        r->spent_ns = 0;
    }
    if (r->spent_ns >= LOOP_BUDGET_NS)
        return false;
    hf_page_job_run(&c->job, false);
    duration_ns = r->env->boot_ns(r->env) - start_ns;
    r->spent_ns += duration_ns;
    hf_dispatch_meter_sql(c->req, duration_ns, 0);
    return c->job.err == 0;
}

static void run_job(struct page_client *c, struct hf_page_view *view)
{
    struct page_pool *pool = c->job.request.n_pages > HF_PAGE_JOB_QUICK_PAGES ? &c->r->scans : &c->r->quick;

    c->job.view = view;
    if (run_on_loop(c)) {
        finish_job(c);
        return;
    }
    c->queued_ms = c->r->env->boot_ms(c->r->env);
    hf_fair_append(&pool->queue, hf_tables_user_of(c->req), &c->in_queue);
    start_jobs(c->r, pool);
}

/* ---- new snapshots ------------------------------------------------------------------------------------ */

static void use_opened(struct page_client *c)
{
    const struct hf_sql_pages_request *request = &c->job.request;

    if (c->job.err == 0 && c->opened.snapshot->index < c->req->needed_index)
        c->job.err = HF_E_CANCELED;
    if (c->job.err == HF_E_NOENT) {
        hf_sql_reply_no_database(&c->job.reply, request->database);
        end_request(c, request->kind == HF_SQL_PAGES_BEGIN ? HF_SQL_READ_DONE : HF_SQL_READ_UNREADABLE);
    } else if (c->job.err != 0) {
        fail_request(c);
    } else {
        c->opened.version =
            request->kind == HF_SQL_PAGES_BEGIN ? hf_pages_version_of(c->opened.snapshot) : request->version;
        run_job(c, &c->opened);
    }
}

static void open_on_state_thread(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct page_client *c = HF_CONTAINER_OF(args->at, struct page_client, word);
    uint64_t realm = hf_tables_realm_of(c->req);
    const char *refusal = realm != 0 ? hf_realm_refusal(cx->store, realm, false) : NULL;

    if (refusal != NULL) {
        hf_reply_error(out, refusal);
        return;
    }
    hf_page_view_free(&c->opened);
    c->job.err = hf_sql_open(c->r->pages, realm, c->word, &c->opened.snapshot);
    hf_reply_ok(out);
}

static void on_opened(struct hf_state_read *read)
{
    struct page_client *c = read->data;

    if (!read->is_failed && hf_reply_first_tag(hf_buf_slice(&read->reply.buf)) == HF_REPLY_ERROR) {
        c->job.reply = read->reply;
        end_request(c, HF_SQL_READ_UNREADABLE); /* the leader may know the realm */
        return;
    }
    hf_reply_free(&read->reply);
    if (read->is_failed || !hf_dispatch_wants_sql_read(c->req))
        c->job.err = HF_E_CANCELED;
    else if (hf_tables_realm_of(c->req) != 0 && hf_tables_live_tenant(c->req) != NULL)
        c->usable_realm = hf_tables_realm_of(c->req);
    use_opened(c);
}

static bool open_on_loop(struct page_client *c)
{
    struct hf_page_readers *r = c->r;
    struct hf_slice name = c->job.request.database;
    uint64_t realm = hf_tables_realm_of(c->req), applied = hf_state_applied_index(r->state);
    struct hf_realm_database buffer;

    if (applied != hf_state_queued_index(r->state) || !hf_sql_stored_name(realm, &name, &buffer) ||
        (realm != 0 && (realm != c->usable_realm || hf_tables_live_tenant(c->req) == NULL)))
        return false;
    c->job.err = hf_pages_open(r->pages, name, false, &c->opened.snapshot);
    return c->job.err == 0 && c->opened.snapshot->index == applied;
}

static void ask_state(struct page_client *c)
{
    static const struct hf_command row = {.name = "sql snapshot", .flags = HF_CMD_READ, .read = open_on_state_thread};

    c->word = c->job.request.database;
    c->opening =
        (struct hf_state_read){.data = c, .cb = on_opened, .command = &row, .args = {&c->word, 1}, .is_bounded = true};
    hf_state_read(c->r->state, &c->opening);
}

/* ---- time limits -------------------------------------------------------------------------------------- */

static void expire_queue(struct hf_page_readers *r, struct page_pool *pool, uint64_t now_ms)
{
    for (struct page_client *c = queued_client(hf_fair_first(&pool->queue)), *next; c != NULL; c = next) {
        next = queued_client(hf_fair_next(&c->in_queue));
        if (hf_dispatch_wants_sql_read(c->req) && now_ms - c->queued_ms < r->limits->queue_ms)
            continue;
        hf_fair_remove(&pool->queue, &c->in_queue);
        c->req->outcome = HF_OUTCOME_OVERLOADED;
        hf_reply_error(&c->job.reply, "OVERLOADED no SQL reader became free within sql-queue-timeout; see sql-readers");
        end_request(c, HF_SQL_READ_DONE);
    }
}

static void expire_view(struct page_client *c, uint64_t now_ms)
{
    const struct hf_sql_limits *limits = c->r->limits;

    if (c->req == NULL &&
        (now_ms - c->kept.used_ms >= limits->idle_ms || now_ms - c->kept.began_ms >= limits->transaction_ms))
        release_view(c);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_page_readers *r = timer->data;
    uint64_t now_ms = r->env->boot_ms(r->env);

    HF_LIST_EACH_SAFE (struct page_client, c, &r->keepers, in_keepers)
        expire_view(c, now_ms);
    expire_queue(r, &r->quick, now_ms);
    expire_queue(r, &r->scans, now_ms);
    start_jobs(r, &r->quick);
    start_jobs(r, &r->scans);
    if (!hf_list_is_empty(&r->keepers))
        keep_timer(r);
}

/* ---- interface ---------------------------------------------------------------------------------------- */

static void start_request(struct page_client *c)
{
    const char *problem = hf_sql_pages_parse(c->job.args, &c->job.request);

    if (problem != NULL) {
        hf_reply_error(&c->job.reply, problem);
        end_request(c, HF_SQL_READ_DONE);
    } else if (c->job.request.kind == HF_SQL_PAGES_END) {
        release_view(c);
        hf_reply_ok(&c->job.reply);
        end_request(c, HF_SQL_READ_DONE);
    } else if (c->job.request.kind == HF_SQL_PAGES_READ && keeps_version(c)) {
        run_job(c, &c->kept.view);
    } else if (open_on_loop(c)) {
        use_opened(c);
    } else {
        ask_state(c);
    }
}

void hf_page_readers_read(struct hf_page_readers *r, struct hf_dispatch_req *req)
{
    struct page_client *c;

    if (!hf_dispatch_wants_sql_read(req)) {
        hf_dispatch_end_sql_read(req, HF_SQL_READ_UNWANTED);
        return;
    }
    c = client_of(r, req->lane);
    HF_ASSERT(c->req == NULL);
    expire_view(c, r->env->boot_ms(r->env)); /* the timer never finds a client idle that pipelines its requests */
    c->req = req;
    c->job = (struct hf_page_job){.args = &req->args};
    start_request(c);
}

void hf_page_readers_leave(struct hf_page_readers *r, const struct hf_lane *lane)
{
    struct page_client *c = find_client(r, lane);

    if (c != NULL)
        remove_client(c);
}

struct hf_page_readers *hf_page_readers_open(const struct hf_tables_parts *parts, const struct hf_sql_limits *limits)
{
    struct hf_page_readers *r = hf_calloc(1, sizeof *r);
    struct hf_stats *stats = parts->stats;

    r->env = parts->env;
    r->state = parts->state;
    r->pages = hf_state_pages(parts->state);
    r->limits = limits;
    r->timer = (struct hf_timer){.data = r, .cb = on_timer};
    r->snapshots_gauge = hf_stats_gauge(stats, "sql_pages_snapshots", NULL, "Snapshots of clients of SQL.PAGES");
    r->read_total = hf_stats_counter(stats, "sql_pages_read_total", NULL, "Pages that SQL.PAGES READ has returned");
    r->lost_caches_total = hf_stats_counter(
        stats, "sql_pages_caches_lost_total", NULL,
        "Transactions whose client had to discard its cache, because the changed pages were not known");
    r->rewound_total = hf_stats_counter(stats, "sql_pages_snapshots_reconstructed_total", NULL,
                                        "Snapshots of SQL.PAGES that were reconstructed from recent changes");
    r->displaced_total = hf_stats_counter(stats, "sql_pages_snapshots_displaced_total", NULL,
                                          "Snapshots of SQL.PAGES that were released because this node had too many");
    return r;
}

static void stop_pool(struct hf_page_readers *r, struct page_pool *pool)
{
    expire_queue(r, pool, r->env->boot_ms(r->env)); /* a stopped dispatcher wants no reply */
    for (size_t i = 0; i < HF_SQL_READERS_MAX / POOL_SHARE && pool->threads[i].executor != NULL; i++) {
        r->env->executor_close(r->env, pool->threads[i].executor);
        pool->threads[i].executor = NULL;
    }
}

void hf_page_readers_stop(struct hf_page_readers *r)
{
    r->is_stopped = true;
    r->env->timer_stop(r->env, &r->timer);
    stop_pool(r, &r->quick);
    stop_pool(r, &r->scans);
    for (struct page_client *c = hf_table_first(&r->clients), *next; c != NULL; c = next) {
        next = hf_table_next(&r->clients, &c->link);
        remove_client(c);
    }
}

void hf_page_readers_close(struct hf_page_readers *r)
{
    hf_fair_free(&r->quick.queue);
    hf_fair_free(&r->scans.queue);
    hf_table_free(&r->clients);
    hf_free(r);
}
