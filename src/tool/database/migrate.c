/* migrate.c: see migrate.h. Each job is a thread with its own connection, and takes one database after another. A
 * migration cannot commit twice (migration.h), so every request may be repeated. */
#include "database/migrate.h"

#include "base/json.h"
#include "base/mem.h"
#include "database/migration.h"
#include "pipeline/call.h"
#include "pipeline/pipeline.h"
#include "tool/json.h"
#include "tool/lost_triggers.h"
#include "tool/sql_database.h"
#include "tool/tenants.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>

/* The wait for a reply without --timeout. The server limits the time of each statement, but a migration has many. */
#define REPLY_S            3600
#define SHOWN_TRIGGERS_MAX 20u
/* Beyond one for each migration, which learns its triggers. They are needed only if another client changes those. */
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
    int64_t version_min, version_max; /* of the code in the databases that have it; 0 = none */
    bool is_unavailable;              /* the cluster has not answered within the tool's patience */
    struct hf_buf pending, failures;  /* elements of JSON arrays */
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
    struct hf_buf *triggers;      /* for each migration, what its triggers_step is expected to return */
    struct migration_part *parts; /* of the current transaction */
    size_t n_parts;
    int64_t version; /* of the code, once the database has it */
    bool is_unavailable;
};

/* ---- one database ---------------------------------------------------------------------------------------- */

static bool is_code(const struct run *run, size_t i)
{
    return run->options->code && i + 1 == run->migrations.n;
}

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
        if (is_code(j->run, i) || !hf_slice_eq(name, W(all->at[i].name)))
            continue;
        j->is_recorded[i] = true;
        if (!hf_slice_eq(checksum, W(all->at[i].checksum))) {
            j->current = &all->at[i];
            return fail(j, FAILED, "the file has changed since it was applied; put the change into a new migration");
        }
    }
    return true;
}

/* Each query follows one that reports whether its table exists. */
static void build_query(struct run *run)
{
    struct hf_buf *out = &run->query, args = {0};

    hf_pipeline_begin(out, HF_PIPELINE_CLOSE | HF_PIPELINE_READ_ONLY, NULL);
    hf_step_put(out, &(struct hf_step){.sql = W("SELECT 1 FROM sqlite_schema WHERE name = '" MIGRATIONS_TABLE "'")});
    hf_step_put(out, &(struct hf_step){.sql = W("SELECT name || '', checksum || '' FROM " MIGRATIONS_TABLE)});
    if (!run->options->code)
        return;
    hf_sql_arg_put(&args, W(""),
                   &(struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = hf_buf_slice(&run->migrations.source)});
    hf_step_put(out, &(struct hf_step){.sql = W("SELECT 1 FROM sqlite_schema WHERE name = 'hf_code'")});
    hf_step_put(out, &(struct hf_step){.sql = W("SELECT version FROM hf_code WHERE source = ?"
                                                " AND version = (SELECT max(version) FROM hf_code)"),
                                       .args = hf_buf_slice(&args)});
    hf_buf_free(&args);
}

/* An absent table has no rows. */
static bool take_rows(struct job *j, struct hf_results *results, struct hf_step_result *rows)
{
    struct hf_step_result table = {0};

    if (!hf_result_next(&results->steps, &table) || !hf_result_next(&results->steps, rows))
        return fail(j, FAILED, "the reply of the cluster is malformed");
    if (table.status != HF_STEP_OK)
        return fail_step(j, &table);
    if (table.row_count == 0)
        *rows = (struct hf_step_result){0};
    return rows->status == HF_STEP_OK || fail_step(j, rows);
}

static bool read_records(struct job *j)
{
    struct hf_step_result rows = {0}, code = {0};
    struct hf_results results;
    bool is_ok;

    j->current = NULL;
    memset(j->is_recorded, 0, j->run->migrations.n * sizeof *j->is_recorded);
    is_ok = send_pipeline(j, &j->run->query, &results) && take_rows(j, &results, &rows) &&
            (!j->run->options->code || take_rows(j, &results, &code));
    j->version = is_ok && code.row_count != 0 ? hf_sql_value_read(&code.rows).integer : 0;
    j->is_recorded[j->run->migrations.n - 1] = j->version != 0;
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

static size_t index_of(const struct job *j, const struct migration *m)
{
    return (size_t)(m - j->run->migrations.at);
}

/* Chooses the pending migration i and, with code, all later ones. A transaction cannot change PRAGMA foreign_keys. */
static bool choose_parts(struct job *j, size_t i)
{
    const struct migration *with_keys = NULL, *without_keys = NULL;

    for (j->n_parts = 0; i < j->run->migrations.n && (j->n_parts == 0 || j->run->options->code); i++) {
        const struct migration *m = &j->run->migrations.at[i];

        if (j->is_recorded[i])
            continue;
        j->parts[j->n_parts++].m = m;
        with_keys = m->needs_keys ? m : with_keys;
        without_keys = m->check_step != 0 ? m : without_keys;
    }
    j->current = with_keys && without_keys ? with_keys : j->parts[0].m;
    if (!with_keys || !without_keys)
        return true;
    hf_buf_printf(&j->error, "it needs foreign keys, and %s runs without them, ", without_keys->name);
    return fail(j, FAILED, "so they cannot share a transaction; apply the earlier files without --code first");
}

/* How a transaction has ended. */
struct ending {
    const struct migration *m; /* that has failed, or NULL. BEGIN belongs to the first one, and COMMIT to the last */
    uint32_t step;             /* in m; UINT32_MAX for one that is not its own */
    struct hf_step_result failure, previous, lost;
    bool is_early; /* nothing has shown that an earlier attempt did not commit */
};

/* After a success, `previous` is the result before COMMIT. */
static struct ending find_ending(const struct job *j, struct hf_results results)
{
    const struct migration_part *part = j->parts;
    struct ending e = {0};

    for (uint32_t n = 0; hf_result_next(&results.steps, &e.failure); n++) {
        part += part + 1 < j->parts + j->n_parts && n == part[1].first;
        e.step = n >= part->first && n - part->first < part->m->lines.len / 4 ? n - part->first : UINT32_MAX;
        if (e.failure.status == HF_STEP_FAILED) {
            e.m = part->m;
            e.is_early = n <= j->parts[0].first + j->parts[0].m->record_step;
            break;
        }
        if (e.step != 0 && e.step == part->m->lost_step)
            e.lost = e.failure;
        if (n + 1 < results.count)
            e.previous = e.failure;
    }
    return e;
}

/* Returns whether the migration has stopped because it expected other triggers. They are also the best guess for the
 * later migrations. */
static bool learn_triggers(struct job *j, struct ending e)
{
    struct hf_slice triggers;

    if (!e.m || e.m->triggers_step == 0 || e.step != e.m->triggers_step + 1 || e.previous.row_count != 1 ||
        !hf_slice_is(e.failure.code, "SQLITE_CONSTRAINT"))
        return false;
    triggers = hf_sql_value_read(&e.previous.rows).bytes;
    for (size_t i = index_of(j, e.m); i < j->run->migrations.n; i++) {
        j->triggers[i].len = 0;
        hf_buf_put(&j->triggers[i], triggers.ptr, triggers.len);
    }
    return true;
}

static bool send_parts(struct job *j, struct ending *e)
{
    for (size_t n = 0; n < ATTEMPTS_MAX + j->n_parts; n++) {
        struct hf_buf pipeline = {0};
        struct hf_results results;
        uint32_t n_steps;
        bool is_answered;

        for (struct migration_part *part = j->parts; part < j->parts + j->n_parts; part++)
            part->triggers = hf_buf_slice(&j->triggers[index_of(j, part->m)]);
        n_steps = migration_put_pipeline(j->parts, j->n_parts, &pipeline);
        is_answered = send_pipeline(j, &pipeline, &results);
        hf_buf_free(&pipeline);
        if (!is_answered)
            return false;
        if (results.count != n_steps)
            return fail(j, UNKNOWN, "the reply of the cluster is malformed");
        *e = find_ending(j, results);
        if (!learn_triggers(j, *e))
            return true;
    }
    return fail(j, FAILED, "another client keeps changing the triggers; run the command again");
}

/* Removes "hf_deploy: " or "hf_deploy line N: " from an error of the code, because the report names the file and the
 * line. Returns N, or 0. */
static uint32_t take_line(struct hf_slice *message)
{
    static const char with_line[] = HF_CALL_DEPLOY " line ";
    char head[64], *end = head + strlen(HF_CALL_DEPLOY);
    uint32_t line = 0;

    snprintf(head, sizeof head, "%.*s", (int)message->len, (const char *)message->ptr);
    if (strncmp(head, with_line, strlen(with_line)) == 0)
        line = (uint32_t)strtoul(head + strlen(with_line), &end, 10);
    if (strncmp(head, HF_CALL_DEPLOY, strlen(HF_CALL_DEPLOY)) == 0 && strncmp(end, ": ", 2) == 0) {
        message->ptr += end + 2 - head;
        message->len -= (size_t)(end + 2 - head);
    }
    return line;
}

/* Returns true if the migration has only been recorded meanwhile. */
static bool take_failure(struct job *j, struct ending *e)
{
    bool is_own_constraint = e->step != 0 && hf_slice_is(e->failure.code, "SQLITE_CONSTRAINT");

    j->current = e->m;
    if (e->lost.row_count != 0)
        return fail_for_triggers(j, &e->lost);
    if (is_own_constraint && e->step == e->m->record_step)
        return confirm_record(j, index_of(j, e->m));
    if (is_own_constraint && e->step == e->m->check_step)
        return fail(j, FAILED,
                    "it would leave rows that violate a foreign key; actions such as ON DELETE CASCADE run only if "
                    "the file begins with PRAGMA foreign_keys = ON and never turns it off (SQLITE_CONSTRAINT)");
    if (e->step != UINT32_MAX)
        j->line = is_code(j->run, index_of(j, e->m)) ? take_line(&e->failure.message)
                                                     : hf_load_u32(e->m->lines.data + 4 * (size_t)e->step);
    else if (j->n_parts > 1)
        j->current = NULL;
    fail_step(j, &e->failure);
    if (e->is_early && j->request.is_uncertain[0])
        j->result = UNKNOWN;
    return false;
}

static bool apply(struct job *j)
{
    struct ending e;

    if (!send_parts(j, &e))
        return false;
    if (e.m)
        return take_failure(j, &e);
    for (size_t k = 0; k < j->n_parts; k++)
        j->is_recorded[index_of(j, j->parts[k].m)] = true;
    if (is_code(j->run, index_of(j, j->parts[j->n_parts - 1].m)) && e.previous.row_count != 0)
        j->version = hf_sql_value_read(&e.previous.rows).integer;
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
    j->error.len = j->line = 0;
    for (size_t i = 0; i < j->run->migrations.n; i++)
        j->triggers[i].len = 0;
    if (j->run->options->selects_tenants && !enter_tenant(j))
        return;
    is_ok = read_records(j);
    for (size_t i = 0; i < j->run->migrations.n && is_ok;) {
        if (j->is_recorded[i]) {
            i++;
        } else if (j->run->options->is_dry) {
            j->result = MIGRATED;
            is_ok = choose_parts(j, i++);
        } else {
            is_ok = hf_tool_is_stopped() ? fail(j, STOPPED, "") : choose_parts(j, i) && apply(j);
        }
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
    json_t *names = json_array();
    struct hf_buf list = {0};

    for (size_t i = 0; i < run->migrations.n; i++) {
        if (j->is_recorded[i])
            continue;
        hf_buf_printf(&list, "%s%s", list.len != 0 ? ", " : "", is_code(run, i) ? "code " : "");
        hf_tool_put_printable(&list, W(run->migrations.at[i].name));
        if (!is_code(run, i))
            json_array_append_new(names, hf_json_text(run->migrations.at[i].name));
    }
    if (run->is_json) {
        hf_buf_put(&run->pending, ",", run->pending.len != 0);
        hf_json_put(&run->pending,
                    HF_JSON_OBJECT(JSON("database", j->database), JSON("migrations", json_incref(names)),
                                   JSON_IF(run->options->code && j->version == 0, "code", run->options->code)));
    } else {
        printf("%s: %.*s\n", j->database, (int)list.len, (const char *)list.data);
    }
    json_decref(names);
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
    if (j->result <= CURRENT && j->version != 0 && !run->options->is_dry) {
        run->version_min = run->version_min != 0 && run->version_min < j->version ? run->version_min : j->version;
        run->version_max = run->version_max > j->version ? run->version_max : j->version;
    }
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
        if (run->version_max != 0)
            printf("\"code_version_min\":%" PRId64 ",\"code_version_max\":%" PRId64 ",", run->version_min,
                   run->version_max);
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
    if (run->version_min != run->version_max)
        printf(", code versions %" PRId64 " to %" PRId64, run->version_min, run->version_max);
    else if (run->version_max != 0)
        printf(", code version %" PRId64, run->version_max);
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
    j->triggers = hf_calloc(run->migrations.n, sizeof *j->triggers);
    j->parts = hf_calloc(run->migrations.n, sizeof *j->parts);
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
        for (size_t k = 0; k < run->migrations.n; k++)
            hf_buf_free(&jobs[i].triggers[k]);
        hf_free(jobs[i].triggers);
        hf_free(jobs[i].parts);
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
    build_query(run);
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

    for (size_t i = 0; paths[i] && code == HF_TOOL_OK; i++)
        code = migrations_add(&run.migrations, paths[i]) ? HF_TOOL_OK : HF_TOOL_FAILED;
    if (code == HF_TOOL_OK && paths[0] && !migrations_check(&run.migrations))
        code = HF_TOOL_FAILED;
    if (code == HF_TOOL_OK && options->code && !migrations_add_code(&run.migrations, options->code, options->label))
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
