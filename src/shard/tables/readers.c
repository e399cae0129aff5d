/* readers.c: schedules SQL queries on threads. See readers.h.
 *
 * Dispatch passes a query here after its gate. The snapshot is taken later, when a thread is free, and statements are
 * prepared only at that snapshot. The queries of a lane form a line and run in order, so none sees an older state than
 * its predecessor.
 *
 * A query has no effects, so it can be stopped and run again. It therefore starts in the first tier, and moves on if
 * it exceeds the budget:
 *
 *   SHORT    many in one job, on threads that never run anything for long
 *   MEDIUM   alone, on a thread of low priority. It has a budget only on the last such thread that is free of LONG ones
 *   LONG     alone, on a thread of low priority, up to the statement timeout
 *
 * A job uses one database. Engines are pooled and lent to jobs, preferably of the database that they had last, since an
 * engine needs a new connection for another one. BEGIN TRANSACTION READONLY keeps its job's engine and snapshot. Its
 * later requests start as MEDIUM; if one is stopped, the transaction is opened again from its reads.
 *
 * A deferred transaction runs here until a request needs the writer, and that request takes its reads to the leader.
 * Its requests start as SHORT in jobs of their own. It has no idle limit, so it belongs to its lane and ends with it.
 *
 * Users take turns in each tier. One user may have all threads and transactions, but loses the newest to a user that
 * has at least two fewer. With a smaller difference, two users would stop each other's queries forever. */
#include "tables/readers.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/shares.h"
#include "base/table.h"
#include "base/util.h"
#include "dispatch/meter.h"
#include "sql/sql.h"
#include "tables/call_stats.h"
#include "tables/connection.h"
#include "tables/migrations.h"
#include "tables/probe.h"
#include "tables/read_job.h"
#include "tables/versions.h"

#define SHORT_NS  2000000u
#define MEDIUM_NS 250000000u
/* Of one SHORT job, and of one line in it. */
#define JOB_QUERIES_MAX  128u
#define LINE_QUERIES_MAX 64u
/* The lines that it may pass over, because they need another database or a job of their own. */
#define PASSED_LINES_MAX 32u
/* Parsing a longer request can take longer than SHORT_NS, and cannot be stopped. */
#define SHORT_REQUEST_BYTES_MAX (64u << 10)
#define SPARE_ENGINES_MAX       64u
#define SPARE_PARTS             8u /* the spare engines may have this fraction of sql-total-memory */
#define SPARE_ENGINE_MS         60000u
/* With more open transactions, their connections keep no caches between requests. */
#define CACHING_TRANSACTIONS_MAX 4u
#define EXPIRED_MAX              256u
#define USABLE_REALMS            4093u /* that are remembered; a prime */
#define TIMER_MS                 50u
/* A request that runs this much longer than sql-statement-timeout is overdue. */
#define OVERDUE_MS 5000u

#define ERR_LOADING "LOADING the SQL tables of this node are not available now"

enum query_tier { TIER_SHORT, TIER_MEDIUM, TIER_LONG, N_TIERS };

/* It exists while it has requests, and is then either in a queue or in a job. */
struct line {
    struct hf_table_link link;
    struct hf_fair_node in_queue;
    uint64_t user; /* of its first request when it was queued */
    const struct hf_lane *lane;
    struct hf_dispatch_req *first, *last;
    uint64_t queued_ns;
    atomic_bool is_canceled;
};

struct spare {
    struct hf_sql_connection *connection;
    uint32_t database; /* key_of its name */
    uint64_t since_ms;
};

struct transaction {
    struct transaction *next;
    uint64_t id, turn, began_ms, used_ms;
    uint64_t user, realm;
    struct hf_buf user_name, database;
    struct hf_sql_connection *connection;
    struct hf_pages_snapshot *snapshot;
    const struct hf_lane *lane; /* of its last request */
    struct hf_buf reads;        /* hf_read_job.reads of its next request */
    bool is_deferred;
    bool is_unread;  /* its next request takes a new snapshot */
    bool is_adopted; /* from a writer; it belongs to its lane */
    bool is_running;
    bool is_void; /* its engine may have pages of a wrong state */
};

struct reader {
    struct hf_readers *r;
    struct hf_executor *executor;
    struct hf_job job;
    struct hf_read_job work;
    struct transaction *transaction; /* that the job continues */
    struct hf_sql_connection *connection;
    enum query_tier tier;
    uint32_t database; /* key_of its name */
    uint64_t started_ms, finished_ns;
    struct hf_call_database counted; /* that of its finished job */
    uint64_t number;                 /* of its job, in the order of their starts */
    bool is_busy;
    bool is_overdue; /* its query must yield, and then fails */
    bool is_ahead;   /* its snapshot may be newer than the permissions that its queries got */
    bool is_held;    /* its job is done, and waits for the state */
    bool is_void;    /* the state was suspended during its job */
    struct hf_query queries[];
};

struct hf_readers {
    struct hf_readers_config config;
    struct hf_env *env;
    struct hf_prng prng;
    struct hf_table lines;
    struct hf_fair_queue queues[N_TIERS];
    struct reader *quick[HF_SQL_READERS_MAX], *slow[HF_SQL_READERS_MAX];
    uint64_t n_jobs;
    struct hf_tally unbounded;             /* jobs without a budget */
    struct spare spare[SPARE_ENGINES_MAX]; /* the latest last */
    size_t n_spare;
    uint64_t spare_bytes;
    struct hf_timer spare_timer;
    struct hf_worker closer;
    struct transaction *transactions; /* the newest first */
    struct hf_tally open;             /* their number */
    struct {
        uint64_t id;
        const char *message;
    } expired[EXPIRED_MAX]; /* the most recent ones, so that their clients learn the reason */
    uint32_t n_expired;
    struct hf_state_read barrier;
    struct hf_realm_probe probe;
    struct reader *probed;          /* whose job it is for, or NULL */
    bool is_probed_live;            /* a tenant had its realm when the probe began */
    uint64_t usable[USABLE_REALMS]; /* these need no further probe while their tenants have them */
    bool is_in_state, has_state_failed, is_stopped;
    struct hf_task task;
    struct hf_timer timer;
    struct hf_counter *long_total, *canceled_total, *timeouts_total, *displaced_total;
    struct hf_gauge *queries_gauge, *long_gauge, *transactions_gauge, *spare_gauge;
    struct hf_histogram *duration_us;
};

static uint64_t now_ms(const struct hf_readers *r)
{
    return r->env->boot_ms(r->env);
}

static void keep_timer(struct hf_readers *r)
{
    if (!r->is_stopped && !hf_timer_is_active(&r->timer))
        r->env->timer_start(r->env, &r->timer, TIMER_MS);
}

static void ask_start(struct hf_readers *r)
{
    if (!r->is_stopped)
        r->env->post(r->env, &r->task);
}

/* ---- lines -------------------------------------------------------------------------------------------- */

static uint64_t hash_of(const struct hf_lane *lane)
{
    return ((uint64_t)(uintptr_t)lane * UINT64_C(0x9e3779b97f4a7c15)) >> 24;
}

static struct line *find_line(const struct hf_readers *r, const struct hf_lane *lane)
{
    struct line *line = hf_table_find(&r->lines, hash_of(lane));

    while (line != NULL && line->lane != lane)
        line = hf_table_find_next(&line->link);
    return line;
}

static struct hf_slice user_name_of(const struct hf_dispatch_req *req)
{
    return req->user ? hf_rights_name(req->user) : hf_slice_str("default");
}

uint64_t hf_tables_user_of(const struct hf_dispatch_req *req)
{
    struct hf_slice name = user_name_of(req);

    return hf_tables_realm_of(req) != 0 ? hf_hash64("", 0, hf_tables_realm_of(req)) : hf_hash64(name.ptr, name.len, 0);
}

bool hf_tables_may_check(const struct hf_dispatch_req *req)
{
    struct hf_slice words[] = {hf_slice_str("hf.check"), hf_slice_str("start")};
    const struct hf_command *check;

    if (req->user == NULL || req->user->may_all)
        return req->user == NULL || req->user->tenant == NULL;
    check = hf_command_find_full(hf_slice_str("hf.check|start"));
    return check != NULL && hf_rights_allow(req->user, check, &(struct hf_args){.at = words, .n = 2}, NULL);
}

static struct line *first_line(const struct hf_fair_queue *queue)
{
    return HF_FAIR_ITEM(struct line, hf_fair_first(queue), in_queue);
}

static struct line *line_after(const struct line *line)
{
    return HF_FAIR_ITEM(struct line, hf_fair_next(&line->in_queue), in_queue);
}

static void end_first(struct hf_readers *r, struct line *line, enum hf_sql_read_end end)
{
    struct hf_dispatch_req *req = line->first;

    line->first = req->next;
    hf_gauge_add(r->queries_gauge, -1);
    hf_dispatch_end_sql_read(req, end);
}

static void refuse_first(struct hf_readers *r, struct line *line, const char *error)
{
    line->first->outcome = HF_OUTCOME_OVERLOADED;
    hf_reply_error(&line->first->reply, error);
    end_first(r, line, HF_SQL_READ_DONE);
}

/* Ends the leading requests whose replies nobody wants. Frees the line and returns false if none remains. */
static bool trim(struct hf_readers *r, struct line *line)
{
    while (line->first != NULL && !hf_dispatch_wants_sql_read(line->first))
        end_first(r, line, HF_SQL_READ_UNWANTED);
    if (line->first != NULL)
        return true;
    hf_table_remove(&r->lines, &line->link);
    hf_free(line);
    return false;
}

static struct hf_slice database_of(const struct hf_dispatch_req *req)
{
    return hf_sql_database_name(&req->args);
}

static bool uses_database(const struct hf_dispatch_req *req, uint64_t realm, struct hf_slice database)
{
    return hf_tables_realm_of(req) == realm && hf_slice_eq(database_of(req), database);
}

static struct transaction *find_deferred(const struct hf_readers *r, const struct hf_dispatch_req *req,
                                         struct hf_pipeline *pipeline);

static bool is_small(const struct hf_dispatch_req *req)
{
    size_t bytes = 0;

    for (uint32_t i = 0; i < req->args.n; i++)
        bytes += req->args.at[i].len;
    return bytes <= SHORT_REQUEST_BYTES_MAX;
}

static bool may_share_job(const struct hf_dispatch_req *req)
{
    struct hf_pipeline pipeline;

    return is_small(req) && !hf_dispatch_continues_sql_read(req, &pipeline);
}

static bool is_short(const struct hf_readers *r, const struct hf_dispatch_req *req)
{
    struct hf_pipeline pipeline;

    return may_share_job(req) || (is_small(req) && find_deferred(r, req, &pipeline) != NULL);
}

static void enqueue(struct hf_readers *r, struct line *line, enum query_tier tier)
{
    if (!trim(r, line))
        return;
    line->queued_ns = r->env->boot_ns(r->env);
    line->user = hf_tables_user_of(line->first);
    hf_fair_append(&r->queues[tier == TIER_SHORT && !is_short(r, line->first) ? TIER_MEDIUM : tier], line->user,
                   &line->in_queue);
    ask_start(r);
}

/* Returns false if nobody wants the first request of a queued line. The line is then freed or queued again. */
static bool check_wanted(struct hf_readers *r, struct hf_fair_queue *queue, struct line *line)
{
    if (hf_dispatch_wants_sql_read(line->first))
        return true;
    hf_fair_remove(queue, &line->in_queue);
    enqueue(r, line, TIER_SHORT);
    return false;
}

/* ---- engines and transactions ------------------------------------------------------------------------- */

static uint32_t key_of(uint64_t realm, struct hf_slice database)
{
    return hf_crc32c((uint32_t)(realm ^ realm >> 32), database.ptr, database.len);
}

static struct hf_sql_connection *take_spare(struct hf_readers *r, size_t i)
{
    struct hf_sql_connection *c = r->spare[i].connection;

    memmove(r->spare + i, r->spare + i + 1, (--r->n_spare - i) * sizeof *r->spare);
    r->spare_bytes -= c->idle_bytes;
    hf_gauge_set(r->spare_gauge, (int64_t)r->n_spare);
    return c;
}

static struct hf_sql_connection *take_connection(struct hf_readers *r, uint32_t database)
{
    for (size_t i = r->n_spare; i > 0; i--)
        if (r->spare[i - 1].database == database)
            return take_spare(r, i - 1);
    if (r->n_spare == SPARE_ENGINES_MAX)
        return take_spare(r, 0);
    return hf_sql_connection_new(r->env, r->config.holders, r->config.temp_dir, false);
}

static void close_oldest_spare(struct hf_readers *r)
{
    hf_sql_connection_close(take_spare(r, 0), r->env, &r->closer);
}

static void keep_spare_timer(struct hf_readers *r)
{
    if (r->n_spare > 0 && !r->is_stopped && !hf_timer_is_active(&r->spare_timer))
        r->env->timer_start(r->env, &r->spare_timer, SPARE_ENGINE_MS);
}

/* This also frees the engines of databases that were dropped or have moved to another shard. */
static void expire_spares(struct hf_timer *timer)
{
    struct hf_readers *r = timer->data;

    while (r->n_spare > 0 && now_ms(r) - r->spare[0].since_ms >= SPARE_ENGINE_MS)
        close_oldest_spare(r);
    keep_spare_timer(r);
}

/* The latest one remains whatever its size, or each query would parse a large schema again. */
static void put_back(struct hf_readers *r, struct hf_sql_connection *c, uint32_t database)
{
    uint64_t bytes_max = r->config.limits->total_bytes / SPARE_PARTS;

    hf_sql_connection_rest(c);
    r->spare_bytes += c->idle_bytes;
    while (r->n_spare == SPARE_ENGINES_MAX || (r->n_spare > 0 && bytes_max != 0 && r->spare_bytes > bytes_max))
        close_oldest_spare(r);
    r->spare[r->n_spare++] = (struct spare){c, database, now_ms(r)};
    hf_gauge_set(r->spare_gauge, (int64_t)r->n_spare);
    keep_spare_timer(r);
}

static struct hf_slice user_of(const struct hf_dispatch_req *req)
{
    return req->user ? hf_rights_name(req->user) : hf_slice_str("");
}

/* Without its transaction, the engine reports the stream as aborted. */
static struct transaction *find_transaction(const struct hf_readers *r, const struct hf_dispatch_req *req,
                                            const struct hf_sql_stream *stream)
{
    for (struct transaction *t = r->transactions; t != NULL && stream->node == r->config.node_id; t = t->next) {
        if (t->id == stream->id && t->turn == stream->turn && !t->is_running &&
            (t->is_deferred || t->is_adopted ? t->lane == req->lane
                                             : hf_slice_eq(hf_buf_slice(&t->user_name), user_of(req))) &&
            uses_database(req, t->realm, hf_buf_slice(&t->database)))
            return t;
    }
    return NULL;
}

static struct transaction *find_deferred(const struct hf_readers *r, const struct hf_dispatch_req *req,
                                         struct hf_pipeline *pipeline)
{
    struct transaction *t =
        hf_dispatch_continues_sql_read(req, pipeline) ? find_transaction(r, req, &pipeline->stream) : NULL;

    return t != NULL && t->is_deferred ? t : NULL;
}

static const char *find_timeout(const struct hf_readers *r, uint64_t id)
{
    for (uint32_t i = 0; i < EXPIRED_MAX; i++) {
        if (r->expired[i].id == id)
            return r->expired[i].message;
    }
    return NULL;
}

static struct transaction *add_transaction(struct hf_readers *r, uint64_t user, uint64_t id, struct hf_slice database,
                                           struct hf_sql_connection *connection)
{
    struct transaction *t = hf_calloc(1, sizeof *t);

    t->user = user;
    t->id = id;
    t->connection = connection;
    hf_buf_put(&t->database, database.ptr, database.len);
    t->next = r->transactions;
    r->transactions = t;
    hf_tally_add(&r->open, user, 1);
    hf_gauge_set(r->transactions_gauge, (int64_t)r->open.total);
    keep_timer(r);
    return t;
}

static void set_snapshot(struct hf_readers *r, struct transaction *t, struct hf_pages_snapshot *snapshot)
{
    hf_pages_release(t->snapshot);
    t->snapshot = hf_pages_snapshot_ref(snapshot);
    t->began_ms = now_ms(r);
}

static void note_deferral(struct transaction *t, const struct hf_engine *engine)
{
    t->is_deferred = hf_engine_deferral(engine) != HF_ENGINE_NOT_DEFERRABLE;
    t->is_unread = hf_engine_deferral(engine) == HF_ENGINE_HAS_NOT_READ;
    hf_buf_free(&t->reads);
    if (t->is_unread || engine != t->connection->engine)
        (void)hf_engine_save_reads(engine, t->snapshot->state.sum, &t->reads);
}

/* Returns false if the engine no longer has them. */
static bool save_reads(struct transaction *t)
{
    return t->reads.len != 0 || hf_engine_save_reads(t->connection->engine, t->snapshot->state.sum, &t->reads);
}

/* After a job that has left the transaction open. */
static void keep_transaction(struct hf_readers *r, struct transaction *t, const struct hf_read_job *work)
{
    t->connection->awaits_client = true;
    t->turn = work->turn;
    t->used_ms = now_ms(r);
    if (work->continued == NULL || work->has_left_continued)
        set_snapshot(r, t, work->snapshot);
    note_deferral(t, work->engine);
}

static void end_transaction(struct hf_readers *r, struct transaction *t)
{
    struct transaction **at = &r->transactions;

    while (*at != t)
        at = &(*at)->next;
    *at = t->next;
    hf_tally_add(&r->open, t->user, -1);
    hf_gauge_set(r->transactions_gauge, (int64_t)r->open.total);
    put_back(r, t->connection, key_of(t->realm, hf_buf_slice(&t->database)));
    hf_pages_release(t->snapshot);
    hf_buf_free(&t->user_name);
    hf_buf_free(&t->database);
    hf_buf_free(&t->reads);
    hf_free(t);
}

/* Its next request fails with the message. */
static void abort_transaction(struct hf_readers *r, struct transaction *t, const char *message)
{
    r->expired[r->n_expired % EXPIRED_MAX].id = t->id;
    r->expired[r->n_expired++ % EXPIRED_MAX].message = message;
    end_transaction(r, t);
}

/* Returns false if the user may not open another transaction. */
static bool make_room(struct hf_readers *r, uint64_t user)
{
    struct transaction *newest = NULL;
    uint64_t most = hf_tally_of(&r->open, user) + 1;

    if (r->open.total < HF_READERS_TRANSACTIONS_MAX)
        return true;
    for (struct transaction *t = r->transactions; t != NULL; t = t->next) {
        if (!t->is_running && hf_tally_of(&r->open, t->user) > most) {
            most = hf_tally_of(&r->open, t->user);
            newest = t;
        }
    }
    if (newest == NULL)
        return false;
    hf_counter_add(r->displaced_total, 1);
    abort_transaction(r, newest,
                      "the transaction has ended because too many transactions are open on this node, and its user had "
                      "the most");
    return true;
}

/* ---- waiting for the state ---------------------------------------------------------------------------- */

static void finish_job(struct reader *reader);

/* Reports whether the state can still get to this index. */
static bool will_reach(const struct hf_readers *r, uint64_t index)
{
    return !r->is_stopped && !r->has_state_failed && !hf_state_is_suspended(r->config.state) &&
           index <= hf_state_queued_index(r->config.state);
}

static void read_nothing(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    (void)args;
    hf_reply_ok(out);
}

static void finish_held(struct hf_readers *r)
{
    for (uint32_t i = 0; i < HF_SQL_READERS_MAX; i++) {
        if (r->quick[i] && r->quick[i]->is_held)
            finish_job(r->quick[i]);
        if (r->slow[i] && r->slow[i]->is_held)
            finish_job(r->slow[i]);
    }
}

static void on_barrier(struct hf_state_read *read)
{
    struct hf_readers *r = read->data;

    hf_reply_free(&read->reply);
    r->is_in_state = false;
    r->has_state_failed = read->is_failed;
    finish_held(r);
    ask_start(r);
}

/* Calls on_barrier after the entries that are queued now, or earlier if a barrier is queued already. */
static void wait_for_state(struct hf_readers *r)
{
    static const struct hf_command row = {.name = "sql barrier", .flags = HF_CMD_READ, .read = read_nothing};

    if (r->is_in_state)
        return;
    r->is_in_state = true;
    r->barrier = (struct hf_state_read){.data = r, .cb = on_barrier, .command = &row, .is_bounded = true};
    hf_state_read(r->config.state, &r->barrier);
}

/* Other jobs may be waiting to use the probe. */
static void on_probed(void *data)
{
    struct hf_readers *r = data;

    if (r->is_stopped)
        return;
    finish_job(r->probed);
    finish_held(r);
}

/* `error` is an encoded reply, or NULL if the state is not available. */
static void refuse_job(struct hf_read_job *work, const struct hf_buf *error)
{
    work->opener = NULL;
    for (struct hf_query *q = work->queries; q < work->queries + work->n; q++) {
        q->end = HF_QUERY_UNREADABLE; /* the leader may be able to answer */
        q->pragma = HF_ENGINE_NO_PRAGMA;
        q->reply.buf.len = 0;
        if (error != NULL)
            hf_buf_put(&q->reply.buf, error->data, error->len);
        else
            hf_reply_error(&q->reply, ERR_LOADING);
    }
}

/* Such a job needs the remembered pragmas of its realm, which a probe reads. */
static bool has_pragma(const struct hf_read_job *work)
{
    for (uint32_t i = 0; i < work->n; i++)
        if (work->queries[i].pragma != HF_ENGINE_NO_PRAGMA)
            return true;
    return false;
}

/* Results count only if their realm is still usable after the snapshot (R616). Returns false while that is unknown. */
static bool confirm_realm(struct reader *reader)
{
    struct hf_readers *r = reader->r;
    uint64_t *usable = &r->usable[reader->work.realm % USABLE_REALMS];
    bool is_live;

    if (r->is_stopped)
        return true;
    is_live = hf_tables_live_tenant(reader->queries[0].req) != NULL;
    if (r->probed != reader && is_live && *usable == reader->work.realm && !has_pragma(&reader->work))
        return true;
    if (r->probed == NULL) {
        r->probed = reader;
        r->is_probed_live = is_live;
        hf_realm_probe_start(&r->probe, r->config.state, reader->work.realm, false, on_probed, r);
    }
    if (r->probed != reader || r->probe.is_running)
        return false;
    r->probed = NULL;
    if (r->probe.is_failed || r->probe.error.buf.len != 0)
        refuse_job(&reader->work, r->probe.is_failed ? NULL : &r->probe.error.buf);
    else if (r->is_probed_live)
        *usable = reader->work.realm;
    return true;
}

/* ---- the end of a job --------------------------------------------------------------------------------- */

static bool have_rights_changed(const struct hf_query *q)
{
    struct hf_sql_rights rights = hf_rights_hold_sql(q->req->user, database_of(q->req));
    bool have_changed = rights.id != q->rights.id;

    hf_rights_release_sql(&rights);
    return have_changed;
}

/* Reports whether the leader must record the query's PRAGMA foreign_keys. It cannot take over a read transaction. */
static bool changes_migration(const struct reader *reader, const struct hf_query *q)
{
    const struct hf_readers_config *config = &reader->r->config;
    struct hf_slice database = database_of(q->req);
    struct hf_realm_database buffer;
    uint64_t term;

    return q->pragma != HF_ENGINE_NO_PRAGMA && q->pragma != HF_ENGINE_PRAGMA_USED && q != reader->work.opener &&
           reader->transaction == NULL && hf_sql_stored_name(reader->work.realm, &database, &buffer) &&
           hf_migration_changes(
               (struct hf_migrations){config->state, database, hf_buf_slice(&reader->r->probe.migrations)},
               q->req->user, q->pragma, hf_propose_cluster_clock(config->proposer, &term));
}

/* Returns false if it has ended the request instead, because this node has too many transactions or too little memory.
 * The requests of a burst have all passed dispatch before their engines grow. */
static bool admit_opener(struct reader *reader, const struct hf_query *q)
{
    struct hf_readers *r = reader->r;
    struct hf_slice user = user_of(q->req);

    hf_sql_connection_serve(reader->connection, q->req->user);
    if (reader->transaction == NULL && !hf_holder_may_read(&reader->connection->holder)) {
        refuse_first(r, q->owner,
                     "OVERLOADED the transaction was not begun, because the clients of this user hold too much of the "
                     "node's memory");
        return false;
    }
    if (reader->transaction == NULL && !make_room(r, q->user)) {
        if (hf_engine_deferral(reader->work.engine) != HF_ENGINE_NOT_DEFERRABLE)
            end_first(r, q->owner, HF_SQL_READ_NEEDS_WRITER);
        else
            refuse_first(r, q->owner, "OVERLOADED too many read-only SQL transactions are open on this node");
        return false;
    }
    if (reader->transaction == NULL)
        reader->transaction = add_transaction(r, q->user, reader->work.id, database_of(q->req), reader->connection);
    reader->transaction->realm = reader->work.realm;
    reader->transaction->lane = q->req->lane;
    reader->transaction->user_name.len = 0;
    hf_buf_put(&reader->transaction->user_name, user.ptr, user.len);
    return true;
}

static inline void count_calls(struct reader *reader, const struct hf_query *q, bool has_failed)
{
    reader->counted.name = q->database; /* the earlier requests of the job have ended, with their words */
    hf_call_stats_count(reader->r->config.call_stats, &reader->counted, q->req, hf_buf_slice(&q->calls),
                        reader->finished_ns, has_failed);
}

/* Ends the first request of the query's line. Returns false if that has to run again instead. */
static bool deliver(struct reader *reader, struct hf_query *q)
{
    struct hf_readers *r = reader->r;
    struct line *line = q->owner;

    if (q->end == HF_QUERY_STOPPED && (reader->is_overdue || !hf_dispatch_wants_sql_read(q->req)))
        count_calls(reader, q, true);
    if (q->end == HF_QUERY_STOPPED && reader->is_overdue) {
        refuse_first(r, line,
                     "OVERLOADED the statements of the request together exceeded sql-statement-timeout while another "
                     "user waited for an SQL reader; see sql-readers");
        return true;
    }
    if (q->end == HF_QUERY_NOT_RUN || q->end == HF_QUERY_STOPPED)
        return false;
    /* The snapshot may contain what was written after the user lost a permission (R47). */
    if (reader->is_ahead && have_rights_changed(q))
        return false;
    if (q->end == HF_QUERY_NEEDS_WRITER || (q->req->writer != NULL && changes_migration(reader, q))) {
        hf_payer_take_over(hf_lane_payer(q->req->lane), q->resumed.data);
        if (q->resumed.len != 0)
            hf_dispatch_replace_pipeline(q->req, &q->resumed);
        end_first(r, line, HF_SQL_READ_NEEDS_WRITER);
        return true;
    }
    if (q->pragma == HF_ENGINE_PRAGMA_OFF && changes_migration(reader, q)) {
        refuse_first(r, line, "SQLITE_READONLY PRAGMA foreign_keys = OFF has no effect in SQL.QUERY; use SQL.EXEC");
        return true;
    }
    if (q == reader->work.opener && !admit_opener(reader, q))
        return true;
    hf_histogram_record(r->duration_us, q->duration_ns / 1000);
    if (q->end == HF_QUERY_DONE)
        count_calls(reader, q, false);
    hf_payer_take_over(hf_lane_payer(q->req->lane), q->reply.buf.data);
    q->req->reply = q->reply;
    q->req->index = reader->work.snapshot->index;
    q->reply = (struct hf_reply){0};
    if (q->end == HF_QUERY_UNREADABLE && hf_engine_is_unreadable(reader->work.engine))
        (void)hf_versions_hand_over(r->config.versions);
    end_first(r, line, q->end == HF_QUERY_DONE ? HF_SQL_READ_DONE : HF_SQL_READ_UNREADABLE);
    return true;
}

/* Handles the queries of one line, and returns the query after them. */
static struct hf_query *finish_line(struct reader *reader, struct hf_query *q)
{
    const struct hf_query *first = q, *end = reader->queries + reader->work.n;
    struct hf_readers *r = reader->r;
    struct line *line = q->owner;
    bool is_in_order = true, is_stopped = false;

    for (; q < end && q->owner == line; q++) {
        hf_dispatch_meter_sql(q->req, q->duration_ns, 0);
        is_stopped |= is_in_order && q->end == HF_QUERY_STOPPED && !reader->is_overdue;
        is_in_order = is_in_order && deliver(reader, q);
        hf_rights_release_sql(&q->rights);
        hf_reply_free(&q->reply);
        hf_buf_free(&q->resumed);
        hf_call_stats_return(r->config.call_stats, &q->calls);
    }
    if (is_stopped && atomic_load(&line->is_canceled))
        hf_counter_add(r->canceled_total, 1);
    else if (is_stopped && reader->tier == TIER_SHORT)
        hf_counter_add(r->long_total, 1);
    if (first->end != HF_QUERY_NOT_RUN)
        enqueue(r, line, !is_stopped ? TIER_SHORT : reader->tier == TIER_SHORT ? TIER_MEDIUM : TIER_LONG);
    return q;
}

/* The lines that the job has not reached keep their places. Its first user has had a turn. */
static void return_unserved(struct reader *reader)
{
    struct hf_fair_queue *queue = &reader->r->queues[reader->tier];

    for (uint32_t i = reader->work.n; i-- > 0;) {
        struct line *line = reader->queries[i].owner;

        if (reader->queries[i].end == HF_QUERY_NOT_RUN && (i == 0 || reader->queries[i - 1].owner != line))
            hf_fair_prepend(queue, line->user, &line->in_queue);
    }
    hf_fair_end_turn(queue, reader->queries[0].user);
}

static void finish_job(struct reader *reader)
{
    struct hf_read_job *work = &reader->work;
    struct hf_readers *r = reader->r;
    bool is_unreported = hf_state_applied_index(r->config.state) < work->snapshot->index;
    bool stays_open, runs_again;

    /* A snapshot can be newer than what the state has reported, which includes the users and the map (R230). */
    reader->is_held = is_unreported && will_reach(r, work->snapshot->index);
    if (reader->is_held) {
        wait_for_state(r);
        return;
    }
    reader->is_held = work->realm != 0 && !confirm_realm(reader);
    if (reader->is_held)
        return;
    if (is_unreported || reader->is_void) /* it has read a copy that is being installed, or a state that has failed */
        refuse_job(work, NULL);
    stays_open = work->opener != NULL && hf_dispatch_wants_sql_read(work->opener->req);
    runs_again = work->queries[0].end == HF_QUERY_STOPPED && hf_dispatch_wants_sql_read(work->queries[0].req);
    if (work->has_found_damage && !r->is_stopped)
        hf_state_check(r->config.state);
    if (reader->transaction != NULL)
        reader->transaction->is_running = false;
    return_unserved(reader);
    reader->finished_ns = r->env->boot_ns(r->env);
    reader->counted =
        (struct hf_call_database){.realm = work->realm, .file = work->snapshot ? work->snapshot->file : 0};
    for (struct hf_query *q = reader->queries; q < reader->queries + work->n;)
        q = finish_line(reader, q);
    if (reader->tier != TIER_SHORT) /* a SHORT job serves many users */
        hf_fair_charge(&r->queues[reader->tier], work->queries[0].user, work->queries[0].duration_ns);
    if (reader->transaction == NULL)
        put_back(r, reader->connection, reader->database);
    else if (stays_open)
        keep_transaction(r, reader->transaction, work);
    else if (!runs_again || !save_reads(reader->transaction))
        end_transaction(r, reader->transaction);
    hf_pages_release(work->snapshot);
    if (work->budget_ns == 0)
        hf_tally_add(&r->unbounded, work->queries[0].user, -1);
    hf_gauge_add(r->long_gauge, -(reader->tier != TIER_SHORT));
    reader->is_busy = false;
    ask_start(r);
}

static void on_job_done(struct hf_job *job)
{
    finish_job(job->data);
}

/* ---- the start of a job ------------------------------------------------------------------------------- */

static void run_job(struct hf_job *job)
{
    hf_read_job_run(&((struct reader *)job->data)->work);
}

static uint32_t quick_max(const struct hf_readers *r)
{
    return r->config.limits->readers < 8 ? 1 : (uint32_t)r->config.limits->readers / 4;
}

static uint32_t slow_max(const struct hf_readers *r)
{
    return (uint32_t)r->config.limits->readers - quick_max(r);
}

static struct reader *open_reader(struct hf_readers *r, bool is_quick)
{
    struct reader *reader = hf_calloc(1, sizeof *reader + (is_quick ? JOB_QUERIES_MAX : 1) * sizeof(struct hf_query));

    if (r->env->executor_open(r->env, is_quick ? "hf-sql-read" : "hf-sql-long", &reader->executor) != 0) {
        hf_free(reader);
        return NULL;
    }
    reader->r = r;
    reader->job = (struct hf_job){.data = reader, .run = run_job, .done = on_job_done};
    return reader;
}

/* Returns NULL if all are busy, or no further thread can be started now. */
static struct reader *find_idle(struct hf_readers *r, bool is_quick)
{
    struct reader **readers = is_quick ? r->quick : r->slow;
    uint32_t n = is_quick ? quick_max(r) : slow_max(r);

    for (uint32_t i = 0; i < n; i++) {
        if (readers[i] == NULL)
            readers[i] = open_reader(r, is_quick);
        if (readers[i] == NULL || !readers[i]->is_busy)
            return readers[i];
    }
    return NULL;
}

static void add_query(struct reader *reader, struct line *line, struct hf_dispatch_req *req)
{
    struct hf_slice database = database_of(req);

    reader->queries[reader->work.n++] = (struct hf_query){.req = req,
                                                          .owner = line,
                                                          .user = line->user,
                                                          .user_name = user_name_of(req),
                                                          .database = database,
                                                          .may_check = hf_tables_may_check(req),
                                                          .is_canceled = &line->is_canceled,
                                                          .calls = hf_call_stats_lend(reader->r->config.call_stats),
                                                          .rights = hf_rights_hold_sql(req->user, database)};
}

/* Reports whether the first request of a queued line may run at the snapshot. If not, the line may have been freed. */
static bool check_ready(struct hf_readers *r, struct hf_fair_queue *queue, struct line *line,
                        const struct hf_pages_snapshot *snapshot)
{
    if (!check_wanted(r, queue, line))
        return false;
    if (snapshot != NULL && snapshot->index >= line->first->needed_index)
        return true;
    if (snapshot != NULL && will_reach(r, line->first->needed_index)) {
        wait_for_state(r);
        return false;
    }
    hf_fair_remove(queue, &line->in_queue);
    hf_reply_error(&line->first->reply, ERR_LOADING);
    end_first(r, line, HF_SQL_READ_UNREADABLE);
    enqueue(r, line, TIER_SHORT);
    return false;
}

static void fill_job(struct reader *reader, struct hf_fair_queue *queue)
{
    struct hf_read_job *work = &reader->work;
    uint32_t n_max = reader->tier == TIER_SHORT ? JOB_QUERIES_MAX : 1;
    struct line *next = first_line(queue);
    uint32_t n_passed = 0;

    while (next != NULL && work->n < n_max && n_passed < PASSED_LINES_MAX) {
        uint32_t end = work->n + LINE_QUERIES_MAX < n_max ? work->n + LINE_QUERIES_MAX : n_max;
        struct line *line = next;
        struct hf_dispatch_req *req = line->first;
        bool is_alone;

        next = line_after(line);
        if (!check_ready(reader->r, queue, line, work->snapshot))
            continue;
        is_alone = !may_share_job(req);
        if (work->n == 0) {
            work->realm = hf_tables_realm_of(req);
            work->database = database_of(req);
        }
        if (!uses_database(req, work->realm, work->database) || (is_alone && work->n != 0)) {
            n_passed++;
            continue;
        }
        hf_fair_remove(queue, &line->in_queue);
        if (is_alone)
            n_max = end = 1;
        do {
            add_query(reader, line, req);
            req = req->next;
        } while (req != NULL && work->n < end && req->needed_index <= work->snapshot->index && may_share_job(req) &&
                 uses_database(req, work->realm, work->database));
    }
}

/* Makes the job use the engine and snapshot of the transaction that its query continues, if there is one. */
static void continue_transaction(struct reader *reader)
{
    const struct hf_dispatch_req *req = reader->queries[0].req;
    struct hf_read_job *work = &reader->work;
    struct hf_pipeline pipeline;
    struct transaction *t;

    if (!hf_dispatch_continues_sql_read(req, &pipeline))
        return;
    t = find_transaction(reader->r, req, &pipeline.stream);
    if (t == NULL) {
        work->timeout = find_timeout(reader->r, pipeline.stream.id);
        return;
    }
    if (t->connection->holder.is_ended) {
        abort_transaction(reader->r, t, work->timeout = HF_SQL_ENDED_FOR_MEMORY);
        return;
    }
    if (t->is_void) {
        end_transaction(reader->r, t);
        return;
    }
    /* A dump renews its transaction. */
    if (pipeline.count == 0 && (pipeline.flags & HF_PIPELINE_READ_ONLY) && !t->is_deferred)
        t->began_ms = now_ms(reader->r);
    t->is_running = true;
    reader->transaction = t;
    work->is_deferred = t->is_deferred;
    work->continued = t->snapshot;
    work->id = t->id;
    work->reads = hf_buf_slice(&t->reads);
    work->is_unread = t->is_unread;
    work->turn = (t->turn & ~HF_SQL_TURN_UNREAD) + 1;
}

static uint64_t cluster_wall_ms(const struct hf_readers *r)
{
    uint64_t term;
    int64_t offset_ms, clock_ms = hf_propose_cluster_clock(r->config.proposer, &term);

    if (clock_ms == 0 || !hf_state_wall_offset(r->config.state, &offset_ms))
        return (uint64_t)r->env->wall_ms(r->env);
    return (uint64_t)(clock_ms + offset_ms);
}

/* Returns false if no job was started. */
static bool start_job(struct hf_readers *r, enum query_tier tier, uint64_t budget_ns)
{
    struct reader *reader = r->queues[tier].users.n != 0 ? find_idle(r, tier == TIER_SHORT) : NULL;
    struct hf_read_job *work;

    if (reader == NULL)
        return false;
    work = &reader->work;
    *work = (struct hf_read_job){.queries = reader->queries,
                                 .env = r->env,
                                 .pages = hf_state_pages(r->config.state),
                                 .snapshot = hf_pages_snapshot(hf_state_pages(r->config.state)),
                                 .limits = *r->config.limits,
                                 .wall_ms = cluster_wall_ms(r),
                                 .budget_ns = budget_ns,
                                 .shrinks = r->open.total >= CACHING_TRANSACTIONS_MAX,
                                 .node = r->config.node_id,
                                 .id = hf_prng_next(&r->prng) | 1};
    work->level = hf_state_level(r->config.state);
    work->limits.defers = hf_readers_defers(r);
    reader->tier = tier;
    reader->transaction = NULL;
    (void)hf_fair_choose(&r->queues[tier]);
    if (budget_ns == 0)
        hf_fair_prefer_least(&r->queues[tier], &r->unbounded);
    fill_job(reader, &r->queues[tier]);
    if (work->n == 0) {
        hf_pages_release(work->snapshot);
        return false;
    }
    if (work->n == 1)
        continue_transaction(reader);
    reader->database = key_of(work->realm, work->database);
    reader->connection =
        reader->transaction != NULL ? reader->transaction->connection : take_connection(r, reader->database);
    hf_sql_connection_serve(reader->connection, work->queries[0].req->user);
    work->engine = reader->connection->engine;
    reader->job.payer = reader->connection->payer;
    reader->is_busy = true;
    reader->is_ahead = work->snapshot->index > hf_state_applied_index(r->config.state) || work->realm != 0 ||
                       !hf_pages_is_default(work->database);
    reader->started_ms = now_ms(r);
    reader->number = ++r->n_jobs;
    reader->is_overdue = reader->is_void = false;
    hf_fair_end_turn(&r->queues[tier], work->queries[0].user);
    if (budget_ns == 0)
        hf_tally_add(&r->unbounded, work->queries[0].user, 1);
    hf_gauge_add(r->long_gauge, tier != TIER_SHORT);
    r->env->executor_submit(r->env, reader->executor, &reader->job);
    return true;
}

static bool may_start_unbounded(const struct hf_readers *r)
{
    return r->unbounded.total == 0 || r->unbounded.total + 1 < slow_max(r);
}

static void start_jobs(struct hf_task *task)
{
    struct hf_readers *r = task->data;

    while (start_job(r, TIER_SHORT, SHORT_NS))
        continue;
    while (may_start_unbounded(r) && start_job(r, TIER_LONG, 0))
        continue;
    while (start_job(r, TIER_MEDIUM, may_start_unbounded(r) ? 0 : MEDIUM_NS))
        continue;
    r->has_state_failed = false; /* the waiting queries were refused, and a copy may replace the state */
    if (r->lines.n > 0)
        keep_timer(r);
}

/* ---- taking a thread back ----------------------------------------------------------------------------- */

/* Returns the job that must yield to a user that has `n_own` threads, or NULL. A user's oldest query is never started
 * again, so each one ends. It fails if it is overdue, since a request can have any number of statements. */
static struct reader *choose_displaced(struct hf_readers *r, uint64_t n_own)
{
    struct reader *newest = NULL, *overdue = NULL;
    uint64_t most = n_own + 1;

    for (uint32_t i = 0; i < HF_SQL_READERS_MAX; i++) {
        struct reader *reader = r->slow[i];
        uint64_t n;

        if (reader == NULL || !reader->is_busy || reader->work.budget_ns != 0)
            continue;
        if (atomic_load(&reader->work.must_yield))
            return NULL;
        n = hf_tally_of(&r->unbounded, reader->queries[0].user);
        if (n > most || (n == most && newest != NULL && reader->number > newest->number)) {
            most = n;
            newest = reader;
        }
        if (n_own == 0 && now_ms(r) - reader->started_ms >= reader->work.limits.statement_ms + OVERDUE_MS)
            overdue = reader;
    }
    return newest != NULL ? newest : overdue;
}

static void displace_query(struct hf_readers *r)
{
    /* With one slow thread, no query has a budget on it, so none reaches the last tier. */
    struct hf_fair_queue *queue = &r->queues[slow_max(r) > 1 ? TIER_LONG : TIER_MEDIUM];
    const struct line *line;
    struct reader *reader;

    hf_fair_prefer_least(queue, &r->unbounded);
    line = first_line(queue);
    if (line == NULL || may_start_unbounded(r))
        return;
    reader = choose_displaced(r, hf_tally_of(&r->unbounded, line->user));
    if (reader == NULL)
        return;
    hf_counter_add(r->displaced_total, 1);
    reader->is_overdue = hf_tally_of(&r->unbounded, reader->queries[0].user) == 1;
    atomic_store(&reader->work.must_yield, true);
}

/* ---- timeouts ----------------------------------------------------------------------------------------- */

/* Within one of SQLite's instructions, a query can take 100 ms or more to stop. */
static bool are_quick_stuck(const struct hf_readers *r)
{
    for (uint32_t i = 0; i < quick_max(r); i++) {
        if (r->quick[i] == NULL || !r->quick[i]->is_busy || now_ms(r) - r->quick[i]->started_ms < TIMER_MS)
            return false;
    }
    return true;
}

static void expire_queue(struct hf_readers *r, enum query_tier tier)
{
    uint64_t now_ns = r->env->boot_ns(r->env), limit_ns = r->config.limits->queue_ms * 1000000;
    struct hf_fair_queue *queue = &r->queues[tier];

    for (struct line *line = first_line(queue), *next; line != NULL; line = next) {
        next = line_after(line);
        if (!check_wanted(r, queue, line) || now_ns < line->queued_ns + limit_ns)
            continue;
        hf_fair_remove(queue, &line->in_queue);
        hf_counter_add(r->timeouts_total, 1);
        refuse_first(r, line, "OVERLOADED no SQL reader became free within sql-queue-timeout; see sql-readers");
        enqueue(r, line, TIER_SHORT);
    }
}

static bool waits_for_thread(const struct hf_readers *r, const struct transaction *t)
{
    const struct line *line = find_line(r, t->lane);
    struct hf_pipeline pipeline;

    return line != NULL && hf_dispatch_continues_sql_read(line->first, &pipeline) && pipeline.stream.id == t->id;
}

static void expire_transaction(struct hf_readers *r, struct transaction *t)
{
    uint64_t now = now_ms(r);
    bool has_idled = !t->is_deferred && now - t->used_ms >= r->config.limits->idle_ms && !waits_for_thread(r, t);

    if (t->connection->holder.is_ended) {
        abort_transaction(r, t, HF_SQL_ENDED_FOR_MEMORY);
        return;
    }
    if (t->is_running || (!has_idled && now - t->began_ms < r->config.limits->transaction_ms))
        return;
    hf_counter_add(r->timeouts_total, 1);
    abort_transaction(r, t,
                      has_idled
                          ? "the transaction has ended because it was idle for longer than sql-idle-timeout"
                          : "the transaction has ended because it was open for longer than sql-transaction-timeout");
}

static void prepend_reversed(struct hf_fair_queue *to, struct hf_fair_queue *from)
{
    for (struct line *line; (line = first_line(from)) != NULL;) {
        hf_fair_remove(from, &line->in_queue);
        hf_fair_prepend(to, line->user, &line->in_queue);
    }
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_readers *r = timer->data;
    struct transaction *next;

    for (struct transaction *t = r->transactions; t != NULL; t = next) {
        next = t->next;
        expire_transaction(r, t);
    }
    if (are_quick_stuck(r)) {
        struct hf_fair_queue reversed = {0};

        prepend_reversed(&reversed, &r->queues[TIER_SHORT]);
        prepend_reversed(&r->queues[TIER_MEDIUM], &reversed);
        hf_fair_free(&reversed);
    }
    for (enum query_tier tier = TIER_SHORT; tier < N_TIERS; tier++)
        expire_queue(r, tier);
    start_jobs(&r->task);
    displace_query(r);
    if (r->transactions != NULL)
        keep_timer(r);
}

/* ---- interface ---------------------------------------------------------------------------------------- */

void hf_readers_read(struct hf_readers *r, struct hf_dispatch_req *req)
{
    struct line *line = find_line(r, req->lane);

    hf_gauge_add(r->queries_gauge, 1);
    req->next = NULL;
    if (line != NULL) {
        line->last->next = req;
        line->last = req;
        return;
    }
    line = hf_calloc(1, sizeof *line);
    line->lane = req->lane;
    line->first = line->last = req;
    hf_table_add(&r->lines, &line->link, hash_of(req->lane));
    enqueue(r, line, TIER_SHORT);
}

void hf_readers_leave(struct hf_readers *r, const struct hf_lane *lane)
{
    struct line *line = find_line(r, lane);

    if (line != NULL)
        atomic_store(&line->is_canceled, true);
    for (struct transaction *t = r->transactions, *next; t != NULL; t = next) {
        next = t->next;
        if ((t->is_deferred || t->is_adopted) && t->lane == lane && !t->is_running)
            end_transaction(r, t);
    }
}

void hf_readers_list(const struct hf_readers *r, struct hf_buf *out)
{
    for (uint32_t i = 0; i < 2 * HF_SQL_READERS_MAX; i++) {
        const struct reader *reader = (i % 2 == 0 ? r->quick : r->slow)[i / 2];
        const struct hf_dispatch_req *req;
        struct hf_activity a = {.is_running = true};

        if (reader == NULL || !reader->is_busy || !hf_engine_look(reader->work.engine, &a.statement))
            continue;
        req = a.statement.request;
        a.realm = reader->work.realm;
        a.database = reader->work.database;
        a.user = req->user;
        a.lane = req->lane;
        a.held_ns = a.statement.start_ns;
        hf_buf_put(out, &a, sizeof a);
    }
}

void hf_readers_check_state(struct hf_readers *r)
{
    if (r->is_stopped || !hf_state_is_suspended(r->config.state))
        return;
    for (struct transaction *t = r->transactions; t != NULL; t = t->next)
        t->is_void = !t->is_unread;
    for (uint32_t i = 0; i < HF_SQL_READERS_MAX; i++) {
        if (r->quick[i])
            r->quick[i]->is_void = true;
        if (r->slow[i])
            r->slow[i]->is_void = true;
    }
}

void hf_readers_forward(struct hf_readers *r, struct hf_dispatch_req *req)
{
    struct hf_pipeline pipeline;
    struct hf_buf resumed = {0};
    struct transaction *t = find_deferred(r, req, &pipeline);

    if (t == NULL || !save_reads(t))
        return;
    hf_pipeline_put_resumed(&resumed, &pipeline, hf_buf_slice(&t->reads), t->snapshot->file);
    hf_dispatch_replace_pipeline(req, &resumed);
    hf_buf_free(&resumed);
    end_transaction(r, t);
}

bool hf_readers_defers(const struct hf_readers *r)
{
    return r->config.limits->defers;
}

bool hf_readers_has_deferred(const struct hf_readers *r, const struct hf_lane *lane, uint64_t id)
{
    for (const struct transaction *t = r->transactions; t != NULL; t = t->next)
        if (t->id == id && t->lane == lane)
            return true;
    return find_timeout(r, id) != NULL;
}

bool hf_readers_adopt(struct hf_readers *r, const struct hf_deferral *deferral)
{
    struct transaction *t;

    if (r->is_stopped || !make_room(r, deferral->user))
        return false;
    t = add_transaction(r, deferral->user, deferral->id, deferral->database,
                        take_connection(r, key_of(deferral->realm, deferral->database)));
    hf_sql_connection_serve(t->connection, deferral->owner);
    t->connection->awaits_client = true;
    t->realm = deferral->realm;
    t->turn = deferral->turn;
    t->lane = deferral->lane;
    t->used_ms = now_ms(r);
    t->is_adopted = true;
    set_snapshot(r, t, deferral->snapshot);
    note_deferral(t, deferral->engine);
    return true;
}

struct hf_readers *hf_readers_open(const struct hf_readers_config *config)
{
    struct hf_readers *r = hf_calloc(1, sizeof *r);
    struct hf_stats *stats = config->stats;

    r->config = *config;
    r->env = config->env;
    hf_prng_seed(&r->prng, config->seed);
    r->task = (struct hf_task){.data = r, .cb = start_jobs};
    r->timer = (struct hf_timer){.data = r, .cb = on_timer};
    r->spare_timer = (struct hf_timer){.data = r, .cb = expire_spares};
    r->closer.name = HF_THREAD_SQL_CLOSE;
    r->duration_us = hf_stats_histogram(stats, "sql_read_us", NULL, "Run time of SQL requests that only read");
    r->long_total = hf_stats_counter(stats, "sql_reads_long_total", NULL,
                                     "SQL reads that took over 2 ms and moved to a thread of low priority");
    r->canceled_total = hf_stats_counter(stats, "sql_reads_canceled_total", NULL,
                                         "SQL reads that were interrupted because their client had gone");
    r->timeouts_total =
        hf_stats_counter(stats, "sql_read_timeouts_total", NULL,
                         "SQL reads that found no free thread, and read-only transactions that expired");
    r->displaced_total =
        hf_stats_counter(stats, "sql_reads_displaced_total", NULL,
                         "SQL reads and read transactions that were stopped to give another user a turn");
    r->queries_gauge = hf_stats_gauge(stats, "sql_reads_pending", NULL, "SQL reads that are running or waiting");
    r->long_gauge =
        hf_stats_gauge(stats, "sql_reads_long", NULL, "SQL reads that are running on threads of low priority");
    r->transactions_gauge =
        hf_stats_gauge(stats, "sql_read_transactions", NULL, "Open read-only and deferred SQL transactions");
    r->spare_gauge = hf_stats_gauge(stats, "sql_read_idle_connections", NULL, "Idle connections for SQL reads");
    return r;
}

static void close_reader(struct hf_readers *r, struct reader **reader)
{
    if (*reader != NULL)
        r->env->executor_close(r->env, (*reader)->executor);
    hf_free(*reader);
    *reader = NULL;
}

void hf_readers_stop(struct hf_readers *r)
{
    r->is_stopped = true;
    r->env->unpost(r->env, &r->task);
    r->env->timer_stop(r->env, &r->timer);
    r->env->timer_stop(r->env, &r->spare_timer);
    for (struct line *line = hf_table_first(&r->lines); line != NULL; line = hf_table_next(&r->lines, &line->link))
        atomic_store(&line->is_canceled, true);
    finish_held(r);
    for (uint32_t i = 0; i < HF_SQL_READERS_MAX; i++) {
        close_reader(r, &r->quick[i]);
        close_reader(r, &r->slow[i]);
    }
    for (enum query_tier tier = TIER_SHORT; tier < N_TIERS; tier++)
        expire_queue(r, tier); /* a stopped dispatcher wants no reply */
    while (r->transactions != NULL)
        end_transaction(r, r->transactions);
    while (r->n_spare > 0)
        close_oldest_spare(r);
    hf_worker_close(&r->closer);
}

void hf_readers_close(struct hf_readers *r)
{
    for (enum query_tier tier = TIER_SHORT; tier < N_TIERS; tier++)
        hf_fair_free(&r->queues[tier]);
    hf_table_free(&r->lines);
    hf_realm_probe_free(&r->probe);
    hf_free(r);
}
