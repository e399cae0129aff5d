/* migrate.c: see migrate.h. Each job is a thread with its own connection, and takes one database after another. A
 * migration cannot commit twice (migration.h), so every request may be repeated. */
#include "database/migrate.h"

#include "base/json.h"
#include "base/mem.h"
#include "database/migration.h"
#include "pipeline/pipeline.h"
#include "tool/json.h"
#include "tool/lost_triggers.h"
#include "tool/sql_database.h"
#include "tool/tenants.h"

#include <inttypes.h>
#include <pthread.h>

/* The wait for a reply without --timeout. The server limits the time of each statement, but a migration has many. */
#define REPLY_S            3600
#define SHOWN_TRIGGERS_MAX 20u
/* The first attempt learns the triggers. A third one is needed only if another client has changed them meanwhile. */
#define ATTEMPTS_MAX 10u

enum result { MIGRATED, CURRENT, DROPPED, STOPPED, FAILED, UNKNOWN, N_RESULTS };

struct run {
    const struct migrate_options *options;
    struct migrations migrations;
    struct hf_buf query; /* the pipeline that reads the records of a database */
    struct hf_buf names; /* each with a zero byte */
    uint64_t n_databases;
    bool is_json, is_listed;
    pthread_mutex_t lock; /* for the rest, and for the output */
    size_t next;          /* in `names` */
    uint64_t counts[N_RESULTS], n_done;
    bool is_unavailable;             /* the cluster has not answered within the tool's patience */
    struct hf_buf pending, failures; /* elements of JSON arrays */
    struct hf_tool_progress progress;
};

struct job {
    struct run *run;
    pthread_t thread;
    struct hf_tool tool;
    struct hf_tool_request request;
    /* Of the current database. */
    const char *database; /* or its tenant */
    enum result result;
    bool *is_recorded;               /* for each migration */
    const struct migration *current; /* that the error concerns, or NULL */
    uint32_t line;
    struct hf_buf error;
    struct hf_buf triggers; /* as last returned by a triggers_step */
    bool is_unavailable;
};

/* ---- one database ---------------------------------------------------------------------------------------- */

static bool fail(struct job *j, enum result result, const char *error)
{
    j->result = result;
    hf_buf_printf(&j->error, "%s", error);
    return false;
}

static bool fail_step(struct job *j, const struct hf_step_result *r)
{
    j->result = FAILED;
    hf_buf_printf(&j->error, "%.*s (%.*s)", (int)r->message.len, r->message.ptr, (int)r->code.len, r->code.ptr);
    return false;
}

static bool send_pipeline(struct job *j, const struct hf_buf *pipeline, struct hf_results *results)
{
    const redisReply *reply;
    bool is_uncertain;

    hf_tool_add_sql(&j->request, j->run->options->selects_tenants ? NULL : j->database,
                    WORDS(W("SQL.RUN"), hf_buf_slice(pipeline)));
    j->is_unavailable = hf_tool_send(&j->tool, &j->request, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED;
    is_uncertain = j->current && j->request.is_uncertain[0];
    reply = j->request.replies[0];
    if (j->is_unavailable)
        return fail(j, is_uncertain ? UNKNOWN : FAILED, *j->tool.client.why ? j->tool.client.why : "no server reached");
    if (hf_tool_is_error(reply, "NODATABASE") && j->run->is_listed)
        return fail(j, DROPPED, "");
    if (hf_tool_is_error(reply, NULL))
        return fail(j, is_uncertain ? UNKNOWN : FAILED, reply->str);
    if (reply->type != REDIS_REPLY_STRING || hf_results_parse(hf_tool_bytes(reply), results))
        return fail(j, j->current ? UNKNOWN : FAILED, "the reply of the cluster is malformed");
    return true;
}

static bool compare_record(struct job *j, struct hf_slice name, struct hf_slice checksum)
{
    const struct migrations *all = &j->run->migrations;

    for (size_t i = 0; i < all->n; i++) {
        if (!hf_slice_eq(name, W(all->at[i].name)))
            continue;
        j->is_recorded[i] = true;
        if (!hf_slice_eq(checksum, W(all->at[i].checksum))) {
            j->current = &all->at[i];
            return fail(j, FAILED, "the file has changed since it was applied; put the change into a new migration");
        }
    }
    return true;
}

static void build_query(struct hf_buf *out)
{
    hf_pipeline_begin(out, HF_PIPELINE_CLOSE | HF_PIPELINE_READ_ONLY, NULL);
    hf_step_put(out, &(struct hf_step){.sql = W("SELECT 1 FROM sqlite_schema WHERE name = '" MIGRATIONS_TABLE "'")});
    hf_step_put(out, &(struct hf_step){.sql = W("SELECT name || '', checksum || '' FROM " MIGRATIONS_TABLE)});
}

static bool read_records(struct job *j)
{
    struct hf_step_result table = {0}, rows = {0};
    struct hf_results results;
    bool is_ok = true;

    j->current = NULL;
    memset(j->is_recorded, 0, j->run->migrations.n * sizeof *j->is_recorded);
    if (!send_pipeline(j, &j->run->query, &results))
        return false;
    if (!hf_result_next(&results.steps, &table) || !hf_result_next(&results.steps, &rows))
        return fail(j, FAILED, "the reply of the cluster is malformed");
    if (table.status != HF_STEP_OK)
        return fail_step(j, &table);
    if (table.row_count == 0)
        return true;
    if (rows.status != HF_STEP_OK)
        return fail_step(j, &rows);
    for (uint64_t i = 0; i < rows.row_count && is_ok; i++) {
        struct hf_slice name = hf_sql_value_read(&rows.rows).bytes;

        is_ok = compare_record(j, name, hf_sql_value_read(&rows.rows).bytes);
    }
    return is_ok;
}

/* An earlier attempt, or another run of the tool, has recorded the migration. The latter may have had another file. */
static bool confirm_record(struct job *j, size_t i)
{
    if (j->request.is_uncertain[0])
        j->result = MIGRATED;
    return read_records(j) && (j->is_recorded[i] || fail(j, FAILED, "cannot insert a row into " MIGRATIONS_TABLE));
}

static struct hf_lost_trigger read_lost(struct hf_reader *rows)
{
    struct hf_lost_trigger lost = {.table = hf_sql_value_read(rows).bytes};

    lost.trigger = hf_sql_value_read(rows).bytes;
    return lost;
}

static bool fail_for_triggers(struct job *j, struct hf_step_result *found)
{
    for (uint64_t i = 0; i < found->row_count && i < SHOWN_TRIGGERS_MAX; i++) {
        struct hf_lost_trigger lost = read_lost(&found->rows);

        hf_lost_trigger_describe(&j->error, &lost);
        hf_buf_printf(&j->error, "; ");
    }
    return fail(j, FAILED, "the migration was undone. Add CREATE TRIGGER after the rebuild, or DROP TRIGGER before it");
}

/* Returns whether the migration has stopped because it expected other triggers. */
static bool learn_triggers(struct job *j, struct hf_results results)
{
    struct hf_step_result list = {0}, r = {0};
    struct hf_slice triggers;

    for (uint32_t step = 0; step <= j->current->triggers_step; step++)
        if (!hf_result_next(&results.steps, &list))
            return false;
    if (list.row_count != 1 || !hf_result_next(&results.steps, &r) || !hf_slice_is(r.code, "SQLITE_CONSTRAINT"))
        return false;
    j->triggers.len = 0;
    triggers = hf_sql_value_read(&list.rows).bytes;
    hf_buf_put(&j->triggers, triggers.ptr, triggers.len);
    return true;
}

static bool send_migration(struct job *j, struct hf_results *results)
{
    for (unsigned n = 0; n < ATTEMPTS_MAX; n++) {
        struct hf_buf pipeline = {0};
        bool is_answered;

        migration_put_pipeline(j->current, hf_buf_slice(&j->triggers), &pipeline);
        is_answered = send_pipeline(j, &pipeline, results);
        hf_buf_free(&pipeline);
        if (!is_answered || !learn_triggers(j, *results))
            return is_answered;
    }
    return fail(j, FAILED, "another client keeps changing the triggers; run the command again");
}

static bool apply(struct job *j, size_t i)
{
    const struct migration *m = &j->run->migrations.at[i];
    struct hf_results results;
    struct hf_step_result r, lost = {0};

    j->current = m;
    if (!send_migration(j, &results))
        return false;
    if (results.count != m->lines.len / 4)
        return fail(j, UNKNOWN, "the reply of the cluster is malformed");
    for (uint32_t step = 0; hf_result_next(&results.steps, &r); step++) {
        if (step == m->lost_step)
            lost = r;
        if (r.status != HF_STEP_FAILED)
            continue;
        if (lost.row_count != 0)
            return fail_for_triggers(j, &lost);
        if (step == m->record_step && hf_slice_is(r.code, "SQLITE_CONSTRAINT"))
            return confirm_record(j, i);
        if (step == m->check_step && hf_slice_is(r.code, "SQLITE_CONSTRAINT"))
            return fail(j, FAILED,
                        "it would leave rows that violate a foreign key; actions such as ON DELETE CASCADE run only if "
                        "the file begins with PRAGMA foreign_keys = ON and never turns it off (SQLITE_CONSTRAINT)");
        j->line = hf_load_u32(m->lines.data + 4 * (size_t)step);
        fail_step(j, &r);
        if (step <= m->record_step && j->request.is_uncertain[0])
            j->result = UNKNOWN;
        return false;
    }
    j->result = MIGRATED;
    return true;
}

static bool enter_tenant(struct job *j)
{
    enum hf_tool_entry entry = hf_tool_enter_tenant(&j->tool, j->database);

    j->current = NULL;
    j->is_unavailable = entry == HF_TOOL_ENTRY_UNANSWERED;
    return entry == HF_TOOL_ENTERED ||
           fail(j, entry == HF_TOOL_NO_TENANT && j->run->is_listed ? DROPPED : FAILED, j->tool.client.why);
}

/* A drop closes the connection, which must not stop the other tenants as an outage does. */
static void notice_drop(struct job *j)
{
    if (j->run->is_listed && hf_tool_enter_tenant(&j->tool, j->database) == HF_TOOL_NO_TENANT) {
        j->result = DROPPED;
        j->is_unavailable = false;
    }
}

static void migrate_database(struct job *j)
{
    bool is_ok;

    j->result = CURRENT;
    j->error.len = j->triggers.len = j->line = 0;
    if (j->run->options->selects_tenants && !enter_tenant(j))
        return;
    is_ok = read_records(j);
    for (size_t i = 0; i < j->run->migrations.n && is_ok; i++) {
        if (j->is_recorded[i])
            continue;
        if (j->run->options->is_dry)
            j->result = MIGRATED;
        else
            is_ok = hf_tool_is_stopped() ? fail(j, STOPPED, "") : apply(j, i);
    }
    if (j->run->options->selects_tenants && j->result >= FAILED)
        notice_drop(j);
}

/* ---- reports, under the lock ----------------------------------------------------------------------------- */

static void clear_progress(const struct run *run)
{
    if (run->progress.is_terminal && !run->progress.is_quiet)
        fputs("\r\033[K", stderr);
}

static void report_failure(struct run *run, const struct job *j)
{
    struct hf_buf text = {0};

    if (j->current) {
        hf_tool_put_printable(&text, W(j->current->name));
        if (j->line != 0)
            hf_buf_printf(&text, ", line %" PRIu32, j->line);
        hf_buf_printf(&text, ": ");
    }
    hf_tool_put_printable(&text, hf_buf_slice(&j->error));
    clear_progress(run);
    hf_tool_error("%s: %.*s%s", j->database, (int)text.len, (const char *)text.data,
                  j->result == UNKNOWN ? "; the migration may or may not have been applied" : "");
    hf_buf_free(&text);
    if (!run->is_json)
        return;
    hf_buf_put(&run->failures, ",", run->failures.len != 0);
    hf_json_put(&run->failures,
                HF_JSON_OBJECT(JSON("database", j->database), JSON_IF(j->current, "migration", j->current->name),
                               JSON_IF(j->line != 0, "line", j->line), JSON_FLAG("unknown", j->result == UNKNOWN),
                               JSON("error", hf_buf_slice(&j->error))));
}

static void report_pending(struct run *run, const struct job *j)
{
    struct hf_buf list = {0};

    for (size_t i = 0; i < run->migrations.n; i++) {
        if (j->is_recorded[i])
            continue;
        if (list.len != 0)
            hf_buf_printf(&list, run->is_json ? "," : ", ");
        if (run->is_json)
            hf_json_string(&list, W(run->migrations.at[i].name), HF_JSON_TOOL);
        else
            hf_tool_put_printable(&list, W(run->migrations.at[i].name));
    }
    if (run->is_json) {
        hf_buf_printf(&run->pending, "%s{", run->pending.len != 0 ? "," : "");
        hf_json_member(&run->pending, "database", j->database, HF_JSON_TOOL);
        hf_buf_printf(&run->pending, ",\"migrations\":[%.*s]}", (int)list.len, (const char *)list.data);
    } else {
        printf("%s: %.*s\n", j->database, (int)list.len, (const char *)list.data);
    }
    hf_buf_free(&list);
}

static void report(struct run *run, const struct job *j)
{
    if (j->result == STOPPED)
        return;
    if (j->result >= FAILED)
        report_failure(run, j);
    else if (j->result == MIGRATED && run->options->is_dry)
        report_pending(run, j);
    run->counts[j->result]++;
    run->is_unavailable |= j->is_unavailable;
    hf_tool_progress_step(&run->progress, ++run->n_done);
}

static void print_count(uint64_t n, const char *what)
{
    if (n != 0)
        printf(", %" PRIu64 " %s", n, what);
}

static void print_summary(struct run *run)
{
    const uint64_t *n = run->counts, n_left = run->n_databases - run->n_done;
    const struct migrate_options *o = run->options;

    if (run->is_json) {
        printf("{\"databases\":%" PRIu64 ",\"migrated\":%" PRIu64 ",\"up_to_date\":%" PRIu64 ",\"dropped\":%" PRIu64
               ",\"failed\":%" PRIu64 ",\"unknown\":%" PRIu64 ",\"remaining\":%" PRIu64 ",\"dry_run\":%s,",
               run->n_databases, n[MIGRATED], n[CURRENT], n[DROPPED], n[FAILED], n[UNKNOWN], n_left,
               o->is_dry ? "true" : "false");
        hf_buf_put_u8(&run->pending, 0);
        hf_buf_put_u8(&run->failures, 0);
        printf("\"pending\":[%s],\"failures\":[%s]}\n", (char *)run->pending.data, (char *)run->failures.data);
        return;
    }
    printf("%" PRIu64 " %s%s: %" PRIu64 " %s, %" PRIu64 " up to date", run->n_databases,
           o->selects_tenants ? "tenant" : "database", run->n_databases == 1 ? "" : "s", n[MIGRATED],
           o->is_dry         ? "to migrate"
           : o->only_records ? "recorded"
                             : "migrated",
           n[CURRENT]);
    print_count(n[DROPPED], "dropped meanwhile");
    print_count(n[FAILED], "failed");
    print_count(n[UNKNOWN], "unknown");
    print_count(n_left, "remaining");
    printf("\n");
}

/* ---- jobs ------------------------------------------------------------------------------------------------ */

static void *work(void *data)
{
    struct job *j = data;
    struct run *run = j->run;

    pthread_mutex_lock(&run->lock);
    while (run->next < run->names.len && !run->is_unavailable && !hf_tool_is_stopped()) {
        j->database = (const char *)run->names.data + run->next;
        run->next += strlen(j->database) + 1;
        pthread_mutex_unlock(&run->lock);
        migrate_database(j);
        pthread_mutex_lock(&run->lock);
        report(run, j);
    }
    pthread_mutex_unlock(&run->lock);
    return NULL;
}

static void init_job(struct job *j, struct run *run, const struct hf_tool *tool, bool is_first)
{
    j->run = run;
    j->is_recorded = hf_calloc(run->migrations.n, sizeof *j->is_recorded);
    hf_tool_copy_for_thread(&j->tool, tool, is_first);
    hf_tool_allow_long_replies(&j->tool, REPLY_S);
}

/* The first job runs on this thread, so the work is done even if no other thread can start. */
static void run_jobs(struct run *run, const struct hf_tool *tool)
{
    size_t n = run->options->jobs < run->n_databases ? run->options->jobs : run->n_databases, n_started = 1;
    struct job *jobs = hf_calloc(n, sizeof *jobs);

    for (size_t i = 0; i < n; i++)
        init_job(&jobs[i], run, tool, i == 0);
    while (n_started < n && pthread_create(&jobs[n_started].thread, NULL, work, &jobs[n_started]) == 0)
        n_started++;
    work(&jobs[0]);
    for (size_t i = 0; i < n; i++) {
        if (i > 0 && i < n_started)
            pthread_join(jobs[i].thread, NULL);
        hf_tool_disconnect(&jobs[i].tool);
        hf_tool_request_free(&jobs[i].request);
        hf_buf_free(&jobs[i].error);
        hf_buf_free(&jobs[i].triggers);
        hf_free(jobs[i].is_recorded);
    }
    hf_free(jobs);
}

static void add_database(void *data, const struct hf_tool_sql_database *database)
{
    struct run *run = data;

    hf_buf_put(&run->names, database->name, strlen(database->name) + 1);
    run->n_databases++;
}

static void add_tenant(void *data, const char *name, const redisReply *map)
{
    (void)map;
    add_database(data, &(struct hf_tool_sql_database){.name = name});
}

static int find_tenants(struct run *run, struct hf_tool *tool, const char *pattern)
{
    int code = hf_tool_list_tenants(tool, pattern, true, add_tenant, run);

    if (code != HF_TOOL_OK || run->n_databases != 0)
        return code;
    return hf_tool_fail(HF_TOOL_FAILED, "no tenant matches '%s'", pattern);
}

/* A plain name is not looked up, so that a user who may not list the databases can migrate one. */
static int find_databases(struct run *run, struct hf_tool *tool, const char *pattern)
{
    int code;

    run->is_listed = strpbrk(pattern, "*?[\\") != NULL;
    if (!run->is_listed &&
        !(run->options->selects_tenants ? hf_tool_check_tenant(pattern) : hf_tool_check_sql_database(pattern)))
        return HF_TOOL_USAGE;
    if (!hf_tool_open(tool))
        return HF_TOOL_NO_SERVER;
    if (!run->is_listed) {
        add_database(run, &(struct hf_tool_sql_database){.name = pattern});
        return HF_TOOL_OK;
    }
    if (run->options->selects_tenants)
        return find_tenants(run, tool, pattern);
    code = hf_tool_list_sql_databases(tool, pattern, add_database, run);
    if (code != HF_TOOL_OK)
        return hf_tool_fail(code, "cannot list the databases: %s", tool->client.why);
    return run->n_databases != 0 ? HF_TOOL_OK : hf_tool_fail(HF_TOOL_FAILED, "no database matches '%s'", pattern);
}

static int migrate_all(struct run *run, const struct hf_tool *tool)
{
    build_query(&run->query);
    hf_tool_catch_signals();
    hf_tool_progress_begin(&run->progress, "migrating", run->n_databases, false,
                           run->options->is_quiet || run->options->is_dry);
    run->progress.unit = run->options->selects_tenants ? "tenants" : "databases";
    run_jobs(run, tool);
    hf_tool_progress_end(&run->progress);
    if (run->n_done < run->n_databases)
        hf_tool_error("%s; run the command again to continue",
                      hf_tool_is_stopped() ? "stopped" : "the cluster is unavailable");
    print_summary(run);
    if (run->counts[UNKNOWN] != 0)
        return HF_TOOL_NO_ANSWER;
    return run->counts[FAILED] != 0 || run->n_done < run->n_databases ? HF_TOOL_FAILED : HF_TOOL_OK;
}

int database_migrate(struct hf_tool *tool, const struct migrate_options *options, const char *pattern,
                     const char *const *paths)
{
    struct run run = {.options = options,
                      .migrations.only_records = options->only_records,
                      .is_json = tool->style == HF_TOOL_JSON,
                      .lock = PTHREAD_MUTEX_INITIALIZER};
    int code = HF_TOOL_OK;

    for (; *paths && code == HF_TOOL_OK; paths++)
        code = migrations_add(&run.migrations, *paths) ? HF_TOOL_OK : HF_TOOL_FAILED;
    if (code == HF_TOOL_OK && !migrations_check(&run.migrations))
        code = HF_TOOL_FAILED;
    if (code == HF_TOOL_OK)
        code = find_databases(&run, tool, pattern);
    if (code == HF_TOOL_OK)
        code = migrate_all(&run, tool);
    migrations_free(&run.migrations);
    hf_buf_free(&run.query);
    hf_buf_free(&run.names);
    hf_buf_free(&run.pending);
    hf_buf_free(&run.failures);
    return code;
}
