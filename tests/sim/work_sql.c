/* work_sql.c: the SQL workload: transfers between the rows of a table, each of which also inserts its number into a
 * journal. A transfer is one request, or an open transaction that reads two balances and then writes new ones.
 *
 * Checked here, from the replies and without the model: every read finds the initial sum, and a linearizable one every
 * acknowledged transfer. In the end each node has each acknowledged transfer once, none that was reported as not
 * executed, and balances that agree with its journal.
 *
 * Open transactions hold the writer, release it after a short pause, or are deferred; the mode changes during a run.
 *
 * This happens in several databases. The last one is dropped and created again, so it may lack any transfer. */
#include "sim/sim.h"
#include "store/pages.h"
#include "tables/tables.h"

#include <inttypes.h>
#include <string.h>

#define ACCOUNTS      4u
#define MODE_MS       3000u
#define BUSY_SNAPSHOT 517u /* SQLite's extended code */
#define DROPPED       (SQL_DATABASES - 1)

static const char *const databases[SQL_DATABASES] = {NULL, "one", "two", "dropped"};

enum transfer_fate { TRANSFER_OPEN = 0, TRANSFER_DONE, TRANSFER_REFUSED };

struct request *hf_sim_send_sql(struct sim *s, struct client *c, const struct hf_sql_stream *stream, const char *text,
                                enum hf_read_level level, uint64_t bound_ms, hf_sim_done_cb *done)
{
    struct hf_buf pipeline = {0}, condition = {0};
    struct hf_slice words[4] = {hf_slice_str("SQL.RUN"), hf_slice_str("DATABASE")};
    uint32_t n = c->sql.database != NULL ? 4 : 2;
    struct request *r;

    hf_pipeline_begin(&pipeline, stream ? 0 : HF_PIPELINE_CLOSE, stream);
    for (uint32_t step = 0; *text != 0; step++) {
        size_t len = strcspn(text, "|");
        enum hf_step_kind kind = memchr(text, ';', len) ? HF_STEP_SEQUENCE : HF_STEP_EXECUTE;

        hf_step_put(&pipeline,
                    &(struct hf_step){.kind = kind, .condition = hf_buf_slice(&condition), .sql = hf_slice(text, len)});
        condition.len = 0;
        hf_condition_put(&condition, HF_IF_OK, step);
        text += len + (text[len] != 0);
    }
    if (c->sql.database != NULL)
        words[2] = hf_slice_str(c->sql.database);
    words[n - 1] = hf_buf_slice(&pipeline);
    r = hf_sim_send_words(s, c, &(struct hf_args){words, n}, level, bound_ms, done);
    hf_buf_free(&pipeline);
    hf_buf_free(&condition);
    return r;
}

bool hf_sim_sql_results(struct hf_slice reply, struct hf_results *results)
{
    struct hf_reader in = hf_reader(reply);

    return hf_read_u8(&in) == HF_REPLY_BULK && hf_results_parse(hf_read_slice(&in), results) == NULL;
}

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static unsigned database_of(const struct request *r)
{
    unsigned i = SQL_DATABASES - 1;

    while (i > 0 && (r->req.args.n != 4 || !hf_slice_is(r->words[2], databases[i])))
        i--;
    return i;
}

static bool is_error(const struct request *r, const char *code)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&r->req.reply.buf));
    bool is = hf_read_u8(&in) == HF_REPLY_ERROR;
    struct hf_slice text = hf_read_slice(&in);

    return is && text.len >= strlen(code) && memcmp(text.ptr, code, strlen(code)) == 0;
}

/* Reports whether the request has no results. Only the database that is dropped may be missing. */
static bool has_failed(struct sim *s, const struct request *r, enum answer answer)
{
    if (!is_error(r, "NODATABASE"))
        return answer != ANSWER_GIVEN;
    if (database_of(r) == DROPPED)
        s->sql.databases[DROPPED].exists = s->sql.databases[DROPPED].has_tables = false;
    else if (r->req.level == HF_READ_LINEARIZABLE && !hf_sim_is_by_suspect(s, r))
        hf_sim_complain(s, "an SQL database is missing after its creation was acknowledged");
    return true;
}

/* A node keeps only a few replaced pages here, so a query on a stalled worker can lose its snapshot. */
static bool has_expired(const struct request *r, const struct hf_step_result *step)
{
    return !r->client->batch[r->place].is_write && r->req.index < hf_model_index(r->shard->model) &&
           hf_slice_is(step->code, "SQLITE_ABORT") && hf_slice_is(step->message, hf_pages_strerror(HF_E_LIMIT));
}

/* The message of a function ends with its stack. */
static bool ends_with(struct hf_slice message, const char *end)
{
    static const char stack[] = " (stack: ";
    const uint8_t *cut = memmem(message.ptr, message.len, stack, strlen(stack));
    size_t len = cut != NULL ? (size_t)(cut - message.ptr) : message.len, n = strlen(end);

    return len >= n && memcmp(message.ptr + len - n, end, n) == 0;
}

/* A failed sync may lose written bytes, which is damage. */
static bool is_caused_by_disk(struct sim *s, const struct request *r, struct hf_slice code, struct hf_slice message)
{
    unsigned causes = 0;

    if (hf_slice_is(code, "SQLITE_IOERR") && ends_with(message, hf_pages_strerror(HF_E_IO)))
        causes = MISHAP_EIO;
    else if (hf_slice_is(code, "SQLITE_IOERR") && ends_with(message, hf_pages_strerror(HF_E_CORRUPT)))
        causes = MISHAP_EIO | MISHAP_DAMAGE;
    else if (hf_slice_is(code, "SQLITE_FULL") && memmem(message.ptr, message.len, "disk", strlen("disk")))
        causes = MISHAP_FULL;
    return (hf_sim_mishaps(s, r) & causes) != 0;
}

void hf_sim_check_sql_error(struct sim *s, const struct request *r, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);
    struct hf_slice text = hf_read_u8(&in) == HF_REPLY_ERROR ? hf_read_slice(&in) : hf_slice_str("");
    const uint8_t *space = memchr(text.ptr, ' ', text.len);

    if (!space || !is_caused_by_disk(s, r, hf_slice(text.ptr, (size_t)(space - text.ptr)), text))
        hf_sim_complain_of_reply(s, r, reply);
}

/* Complains unless a fault or a limit explains that this step has failed. */
static void check_failure(struct sim *s, const struct request *r, const struct hf_step_result *step)
{
    if (!is_caused_by_disk(s, r, step->code, step->message) && !has_expired(r, step) &&
        !hf_slice_is(step->code, HF_SQL_TRANSACTION_ABORTED) && !hf_slice_is(step->code, HF_SQL_TRANSACTION_TIMEOUT))
        hf_sim_complain(s, "an SQL statement has failed: %.*s %.*s", (int)step->code.len, (const char *)step->code.ptr,
                        (int)step->message.len, (const char *)step->message.ptr);
}

/* Returns false if the whole request has failed. *step is the first step that has failed, or else the last one. */
static bool read_steps(struct sim *s, const struct request *r, struct hf_slice reply, struct hf_results *results,
                       struct hf_step_result *step)
{
    *step = (struct hf_step_result){.status = HF_STEP_OK};
    if (!hf_sim_sql_results(reply, results)) {
        hf_sim_check_sql_error(s, r, reply);
        return false;
    }
    while (step->status == HF_STEP_OK && hf_result_next(&results->steps, step))
        ;
    return true;
}

bool hf_sim_sql_last_step(struct sim *s, const struct request *r, struct hf_slice reply, struct hf_step_result *step)
{
    struct hf_results results;

    if (!read_steps(s, r, reply, &results, step))
        return false;
    if (step->status != HF_STEP_OK)
        check_failure(s, r, step);
    return step->status == HF_STEP_OK;
}

/* Like hf_sim_sql_last_step, but a transaction may have a conflict, and a table may be missing. */
static bool has_succeeded(struct sim *s, struct request *r, struct hf_slice reply, struct hf_step_result *step)
{
    struct hf_results results;
    bool is_early;

    if (!read_steps(s, r, reply, &results, step))
        return false;
    if (step->status == HF_STEP_OK) {
        r->client->sql.stream = results.stream;
        return true;
    }
    if (r->args[1] && (step->extended_code == BUSY_SNAPSHOT || hf_slice_is(step->code, "SQLITE_ABORT")))
        return false;
    is_early =
        (r->req.level != HF_READ_LINEARIZABLE || database_of(r) == DROPPED) && hf_slice_is(step->code, "SQLITE_ERROR");
    if (!is_early)
        check_failure(s, r, step);
    else if (database_of(r) == DROPPED)
        s->sql.databases[DROPPED].has_tables = false;
    return false;
}

static int64_t read_integer(struct hf_step_result *step)
{
    return hf_sql_value_read(&step->rows).integer;
}

static void on_created(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_step_result step;

    if (!has_failed(s, r, answer) && has_succeeded(s, r, reply, &step))
        s->sql.databases[database_of(r)].has_tables = true;
}

static void on_database(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    if (answer == ANSWER_GIVEN && (hf_reply_first_tag(reply) != HF_REPLY_ERROR || is_error(r, "EXISTS")))
        s->sql.databases[r->args[0]].exists = true;
}

static void on_ignored(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s, (void)r, (void)answer, (void)reply;
}

static void create(struct sim *s, struct client *c, unsigned database)
{
    struct hf_sim_text t = {0};

    hf_sim_add(&t, "SQL.DATABASE CREATE %s", databases[database]);
    hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_database)->args[0] = database;
}

/* ---- transfers ----------------------------------------------------------------------------------------- */

static void on_transferred(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_step_result step;
    bool is_done = !has_failed(s, r, answer) && has_succeeded(s, r, reply, &step);

    if (answer != ANSWER_UNKNOWN)
        s->sql.fates.data[r->args[0]] = is_done ? TRANSFER_DONE : TRANSFER_REFUSED;
    s->sql.databases[database_of(r)].n_done += is_done && database_of(r) != DROPPED;
}

/* Appends the journal's row and the COMMIT. Some rows need pages of their own. */
static void commit(struct sim *s, struct client *c, const struct hf_sql_stream *stream, struct hf_sim_text *t,
                   unsigned from, unsigned amount)
{
    struct request *r;

    hf_sim_add(t, "|INSERT INTO journal VALUES (%zu, %u, %u, %u, zeroblob(%u))|COMMIT", s->sql.fates.len, from,
               (from + 1) % ACCOUNTS, amount, below(s, 16) == 0 ? 6000 : 10);
    r = hf_sim_send_sql(s, c, stream, t->s, HF_READ_LINEARIZABLE, 0, on_transferred);
    r->args[0] = s->sql.fates.len;
    r->args[1] = stream != NULL; /* it may have a conflict, or its snapshot may expire */
    hf_buf_put_u8(&s->sql.fates, TRANSFER_OPEN);
}

static void transfer(struct sim *s, struct client *c)
{
    unsigned from = below(s, ACCOUNTS), amount = 1 + below(s, 9);
    struct hf_sim_text t = {0};

    hf_sim_add(&t, "BEGIN|UPDATE account SET balance = balance - %u WHERE id = %u", amount, from);
    hf_sim_add(&t, "|UPDATE account SET balance = balance + %u WHERE id = %u", amount, (from + 1) % ACCOUNTS);
    commit(s, c, NULL, &t, from, amount);
}

static void on_begun(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client_sql *sql = &r->client->sql;
    struct hf_step_result step;
    struct hf_results results;

    /* The values of a suspect node are ignored, but its transaction must end: it holds the writer. */
    if (answer == ANSWER_UNKNOWN && hf_sim_sql_results(hf_buf_slice(&r->req.reply.buf), &results))
        sql->stream = results.stream;
    if (has_failed(s, r, answer) || !has_succeeded(s, r, reply, &step))
        return;
    sql->has_read = true;
    sql->from = (unsigned)r->args[0];
    sql->balances[0] = read_integer(&step);
    sql->balances[1] = read_integer(&step);
}

static void begin(struct sim *s, struct client *c)
{
    unsigned from = below(s, ACCOUNTS);
    struct hf_sim_text t = {0};

    hf_sim_add(&t, "BEGIN|SELECT a.balance, b.balance FROM account a, account b WHERE a.id = %u AND b.id = %u", from,
               (from + 1) % ACCOUNTS);
    hf_sim_send_sql(s, c, &(struct hf_sql_stream){0}, t.s, HF_READ_LINEARIZABLE, 0, on_begun)->args[0] = from;
}

static void on_read_again(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client_sql *sql = &r->client->sql;
    struct hf_step_result step;

    if (has_failed(s, r, answer) || !has_succeeded(s, r, reply, &step))
        sql->has_read = false;
    else if (read_integer(&step) != sql->balances[0] && sql->has_read && database_of(r) != DROPPED)
        hf_sim_complain(s, "an SQL transaction has read two values of one row");
}

static void read_again(struct sim *s, struct client *c)
{
    struct hf_sim_text t = {0};

    hf_sim_add(&t, "SELECT balance FROM account WHERE id = %u", c->sql.from);
    /* It has a conflict if its node must forward it. */
    hf_sim_send_sql(s, c, &c->sql.stream, t.s, HF_READ_LINEARIZABLE, 0, on_read_again)->args[1] = true;
}

static void set_mode(struct sim *s)
{
    uint64_t mode = (s->seed + hf_sim_now_ms(s) / MODE_MS) % 3;
    struct hf_sql_limits limits = HF_SQL_LIMITS_DEFAULT;

    limits.defers = mode == 1;
    limits.idle_ms = mode == 2 ? 2 : limits.idle_ms;
    for (unsigned i = 0; i < s->n_all; i++)
        if (hf_sim_is_up(&s->nodes[i]))
            hf_tables_set_limits(hf_replica_tables(s->nodes[i].node), &limits);
}

/* The client may have connected to another node meanwhile. Writing what it has read loses any update in between. */
static void finish(struct sim *s, struct client *c)
{
    struct client_sql sql = c->sql;
    unsigned amount = 1 + below(s, 9);
    struct hf_sim_text t = {0};

    c->sql = (struct client_sql){.database = sql.database};
    if (!sql.has_read) {
        hf_sim_send_sql(s, c, &sql.stream, "ROLLBACK", HF_READ_LINEARIZABLE, 0, on_ignored);
        return;
    }
    hf_sim_add(&t, "UPDATE account SET balance = %" PRId64 " WHERE id = %u", sql.balances[0] - amount, sql.from);
    hf_sim_add(&t, "|UPDATE account SET balance = %" PRId64 " WHERE id = %u", sql.balances[1] + amount,
               (sql.from + 1) % ACCOUNTS);
    commit(s, c, &sql.stream, &t, sql.from, amount);
}

/* ---- reads --------------------------------------------------------------------------------------------- */

static void on_summed(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_step_result step;

    if (has_failed(s, r, answer) || !has_succeeded(s, r, reply, &step))
        return;
    if (read_integer(&step) != 0)
        hf_sim_complain(s, "the balances in the table do not have their initial sum");
    if ((uint64_t)read_integer(&step) < r->args[0] && r->req.level == HF_READ_LINEARIZABLE)
        hf_sim_complain(s, "a linearizable query lacks acknowledged transfers");
}

static void sum(struct sim *s, struct client *c, unsigned database)
{
    static const char query[] = "SELECT sum(balance), (SELECT count(*) FROM journal) FROM account";
    uint64_t bound_ms;
    enum hf_read_level level = hf_sim_choose_level(s, &bound_ms);

    hf_sim_send_sql(s, c, NULL, query, level, bound_ms, on_summed)->args[0] = s->sql.databases[database].n_done;
}

void hf_sim_work_sql(struct sim *s, struct client *c)
{
    static const char schema[] = "BEGIN|CREATE TABLE IF NOT EXISTS account(id INTEGER PRIMARY KEY, balance)"
                                 "|CREATE TABLE IF NOT EXISTS journal(number, source, target, amount, filler)"
                                 "|INSERT OR IGNORE INTO account VALUES (0, 0), (1, 0), (2, 0), (3, 0)|COMMIT";
    unsigned dice = below(s, 20), database = below(s, SQL_DATABASES);

    set_mode(s);
    if (c->sql.stream.transaction != HF_SQL_AUTOCOMMIT) {
        if (c->sql.has_read && dice < 8)
            read_again(s, c);
        else
            finish(s, c);
        return;
    }
    c->sql.database = databases[database];
    if (database != 0 && !s->sql.databases[database].exists) {
        create(s, c, database);
    } else if (!s->sql.databases[database].has_tables) {
        hf_sim_send_sql(s, c, NULL, schema, HF_READ_LINEARIZABLE, 0, on_created);
    } else if (dice < 8) {
        for (unsigned n = 1 + below(s, 3); n > 0; n--) {
            transfer(s, c);
            if (below(s, 4) == 0 && s->sql.databases[0].has_tables)
                c->sql.database = NULL;
        }
    } else if (dice < 12) {
        begin(s, c);
    } else if (dice < 15 && database == DROPPED) {
        hf_sim_send(s, c, "SQL.DATABASE DROP dropped", HF_READ_LINEARIZABLE, 0, on_ignored);
        create(s, c, database);
        hf_sim_send_sql(s, c, NULL, schema, HF_READ_LINEARIZABLE, 0, on_created);
    } else {
        sum(s, c, database);
    }
}

/* ---- the end ------------------------------------------------------------------------------------------- */

static void on_journal(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    unsigned node = r->client->at + 1;
    struct hf_step_result step;
    uint64_t n_done = 0;
    int64_t last = -1;

    if (has_failed(s, r, answer) || !has_succeeded(s, r, reply, &step)) {
        if (database_of(r) != DROPPED)
            hf_sim_complain(s, "node %u does not answer a query of its own tables", node);
        return;
    }
    for (uint64_t i = 0; i < step.row_count; i++) {
        int64_t number = read_integer(&step);

        if (number <= last || (uint64_t)number >= s->sql.fates.len) {
            hf_sim_complain(s, "node %u has a transfer twice, or balances that differ from its journal", node);
            return;
        }
        if (s->sql.fates.data[number] == TRANSFER_REFUSED)
            hf_sim_complain(s, "node %u has transfer %" PRId64 ", which was reported as not executed", node, number);
        n_done += s->sql.fates.data[number] == TRANSFER_DONE;
        last = number;
    }
    if (n_done != s->sql.databases[database_of(r)].n_done && database_of(r) != DROPPED)
        hf_sim_complain(s, "node %u lacks acknowledged transfers", node);
}

void hf_sim_check_sql(struct sim *s, struct node *n)
{
    /* A wrong balance appears as the number -1. */
    static const char query[] = "SELECT number FROM journal UNION ALL SELECT -1 FROM account WHERE balance <> "
                                "(SELECT total(amount * ((target = id) - (source = id))) FROM journal) ORDER BY 1";
    struct client *c = &s->visitor;

    /* A node that the cluster has not admitted has no state. */
    if (hf_state_level(hf_replica_state(n->node)) < HF_LEVEL_FLOOR || !hf_sim_connect(c, n))
        return;
    for (unsigned i = 0; i < SQL_DATABASES; i++) {
        c->sql.database = databases[i];
        if (s->sql.databases[i].has_tables)
            hf_sim_send_sql(s, c, NULL, query, HF_READ_EVENTUAL, 0, on_journal);
        while (c->n_busy > 0 && hf_sim_world_step(s->world, hf_sim_now_ms(s) + 1000))
            ;
    }
    hf_sim_abandon(c);
}
