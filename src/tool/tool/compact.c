/* compact.c: `holdfast compact`: runs VACUUM, compacts one member after the other (HF.COMPACT) and prints the
 * results. */
#include "base/mem.h"
#include "tool/json.h"
#include "tool/sql_database.h"
#include "tool/targets.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

/* The wait for the reply to VACUUM without --timeout. */
#define VACUUM_S 3600

/* Of a member's database file. */
struct sizes {
    uint64_t before, after;
};

static void print_help(void)
{
    printf("usage: holdfast compact [--node HOST:PORT] [--sql-database NAME] [--quiet] [options]\n\n"
           "Shrinks the database of each member to its live data, one member at a time, and erases all previously\n"
           "deleted data from its data directory. The members keep serving. Each needs free disk space for a copy\n"
           "of its live data. A member that is down will need a copy of the state when it returns, and must be\n"
           "compacted then. VACUUM runs first, in every SQL database that is not empty.\n\n"
           "      --node HOST:PORT        compact this node only\n"
           "      --sql-database NAME     run VACUUM in this database only\n"
           "      --quiet                 do not show progress\n"
           "%s\n"
           "Exit status: 0 all members were compacted; 1 a member was not, or VACUUM failed; 2 invalid usage;\n"
           "3 no server reached.\n",
           hf_tool_options_help);
}

/* ---- SQL tables ------------------------------------------------------------------------------------------ */

struct vacuum {
    struct hf_tool *tool;
    struct hf_tool_request request;
    struct hf_buf names; /* of the databases, each with a zero byte */
    uint64_t n;
    bool has_failed, is_skipped, is_unavailable;
};

/* A user who may not run VACUUM can still compact the members. */
static void report(struct vacuum *v, const char *what, const char *error)
{
    bool is_refused = strstr(error, "NOPERM") || strstr(error, "SQLITE_AUTH");

    hf_tool_error("%s%s, so deleted rows of SQL tables may remain: %s", is_refused ? "warning: " : "", what, error);
    v->is_skipped |= is_refused;
    v->has_failed |= !is_refused;
}

static bool has_pages(const redisReply *result)
{
    const redisReply *count = hf_tool_at(hf_tool_at(hf_tool_field(result, "rows"), 0), 0);

    return count->type != REDIS_REPLY_INTEGER || count->integer != 0;
}

/* Returns NULL or an error. */
static const char *run_sql(struct vacuum *v, const char *database, const char *command, const char *sql,
                           unsigned repeat)
{
    hf_tool_add_sql(&v->request, database, WORDS(W(command), W(sql)));
    v->is_unavailable = hf_tool_send(v->tool, &v->request, repeat) != HF_TOOL_ANSWERED;
    if (v->is_unavailable)
        return v->tool->client.why;
    return hf_tool_is_error(v->request.replies[0], NULL) ? v->request.replies[0]->str : NULL;
}

static void vacuum_default(struct vacuum *v)
{
    const char *error = run_sql(v, NULL, "SQL.QUERY", "PRAGMA page_count", HF_TOOL_NEVER);

    hf_tool_allow_long_replies(v->tool, VACUUM_S);
    if (!error && has_pages(v->request.replies[0]))
        error = run_sql(v, NULL, "SQL.EXEC", "VACUUM", HF_TOOL_ALWAYS);
    if (error)
        report(v, "VACUUM did not complete", error);
}

static void vacuum_named(struct vacuum *v, const char *name)
{
    const char *error;
    char what[192];

    hf_tool_allow_long_replies(v->tool, VACUUM_S);
    error = run_sql(v, name, "SQL.EXEC", "VACUUM", HF_TOOL_ALWAYS);
    snprintf(what, sizeof what, "VACUUM did not complete in the database %s", name);
    if (error && (v->tool->sql_database || !strstr(error, "NODATABASE"))) /* else it was dropped meanwhile */
        report(v, what, error);
}

/* A database without free pages is not skipped, because its other pages can contain the remains of deleted rows. */
static void add_database(void *data, const struct hf_tool_sql_database *database)
{
    struct vacuum *v = data;

    if (database->bytes != 0 && hf_tool_is_named_database(database->name)) {
        hf_buf_put(&v->names, database->name, strlen(database->name) + 1);
        v->n++;
    }
}

static void vacuum_all_named(struct vacuum *v, bool is_quiet)
{
    struct hf_tool_progress progress;
    uint64_t n_done = 0;

    if (hf_tool_list_sql_databases(v->tool, "*", add_database, v) != HF_TOOL_OK)
        report(v, "the named databases cannot be listed for VACUUM", v->tool->client.why);
    hf_tool_progress_begin(&progress, "vacuuming", v->n, false, is_quiet || v->n == 0);
    progress.unit = "databases";
    for (size_t at = 0; at < v->names.len && !v->is_unavailable; at += strlen((char *)v->names.data + at) + 1) {
        vacuum_named(v, (char *)v->names.data + at);
        hf_tool_progress_step(&progress, ++n_done);
    }
    hf_tool_progress_end(&progress);
    if (n_done < v->n)
        hf_tool_error("VACUUM was not attempted in %" PRIu64 " further databases", v->n - n_done);
}

/* Returns "ok", "skipped" or "failed". */
static const char *vacuum(struct hf_tool *tool, bool is_quiet)
{
    struct vacuum v = {.tool = tool};

    if (hf_tool_is_named_database(tool->sql_database))
        vacuum_named(&v, tool->sql_database);
    else
        vacuum_default(&v);
    if (!tool->sql_database && !v.is_unavailable)
        vacuum_all_named(&v, is_quiet);
    hf_tool_request_free(&v.request);
    hf_buf_free(&v.names);
    return v.has_failed ? "failed" : v.is_skipped ? "skipped" : "ok";
}

/* ---- members --------------------------------------------------------------------------------------------- */

static void show_progress(const struct hf_target *t, const redisReply *status, const struct hf_tool_progress *clock)
{
    const char *step = hf_tool_text(status, "step");
    char copied[32], live[32];

    hf_tool_format_bytes(copied, sizeof copied, hf_tool_uint(status, "copied-bytes"));
    hf_tool_format_bytes(live, sizeof live, hf_tool_uint(status, "live-bytes"));
    fprintf(stderr, "%scompacting node %s: ", clock->is_terminal ? "\r" : "", t->name);
    if (strcmp(step, "copying") == 0)
        fprintf(stderr, "copying, %s of about %s", copied, live);
    else if (strcmp(step, "copies") == 0)
        fprintf(stderr, "waiting for a backup or a transfer of the old file");
    else
        fprintf(stderr, "%s", strcmp(step, "journal") == 0 ? "truncating the journal" : step);
    fprintf(stderr, "%s", clock->is_terminal ? "\033[K" : "\n");
}

static redisReply *ask_status(struct hf_target *t)
{
    return hf_target_ask(t, "HF.COMPACT STATUS", REDIS_REPLY_ARRAY);
}

static void wait_for_end(struct hf_target *t, struct sizes *sizes, uint64_t number, bool is_quiet)
{
    const struct timespec pause = {.tv_nsec = HF_TARGET_POLL_MS * 1000000L};
    struct hf_tool_progress clock;
    redisReply *status;

    hf_tool_progress_begin(&clock, "", 0, false, is_quiet);
    while ((status = ask_status(t)) && hf_tool_uint(status, "ended") < number) {
        if (hf_target_is_progress_due(&clock))
            show_progress(t, status, &clock);
        freeReplyObject(status);
        clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL);
    }
    if (!is_quiet && clock.is_terminal)
        fprintf(stderr, "\r\033[K");
    if (!status)
        return;
    sizes->after = hf_tool_uint(status, "file-bytes");
    hf_target_finish(t, strcmp(hf_tool_text(status, "result"), "ok") == 0 ? "ok" : "failed",
                     hf_tool_text(status, "detail"));
    freeReplyObject(status);
}

static void compact(const struct hf_tool *tool, struct hf_target *t, struct sizes *sizes, bool is_quiet)
{
    redisReply *reply = hf_target_connect(tool, t) ? ask_status(t) : NULL;

    if (!reply)
        return;
    sizes->before = sizes->after = hf_tool_uint(reply, "file-bytes");
    freeReplyObject(reply);
    reply = hf_target_ask(t, "HF.COMPACT START", REDIS_REPLY_INTEGER);
    if (!reply)
        return;
    wait_for_end(t, sizes, (uint64_t)reply->integer, is_quiet);
    freeReplyObject(reply);
}

static void print_line(const struct hf_target *t, const struct sizes *sizes)
{
    char before[32], after[32];

    hf_tool_format_bytes(before, sizeof before, sizes->before);
    hf_tool_format_bytes(after, sizeof after, sizes->after);
    printf("node %s (%s): %s: ", t->name, *t->address ? t->address : "-", t->result);
    if (strcmp(t->result, "ok") == 0)
        printf("database %s, was %s\n", after, before);
    else
        printf("%s\n", t->detail);
    fflush(stdout);
}

int hf_tool_compact(struct hf_tool *tool, int argc, char **argv)
{
    const struct hf_option database = HF_SQL_DATABASE_OPTION(tool);
    struct hf_targets all;
    json_t *nodes;
    const char *vacuumed;
    int code;

    if (!hf_targets_select(tool, argc, argv, print_help, &database, &all, &code))
        return code;
    vacuumed = vacuum(tool, all.is_quiet);
    nodes = tool->style == HF_TOOL_JSON ? json_array() : NULL;
    for (size_t i = 0; i < all.n; i++) {
        struct sizes sizes = {0};

        compact(tool, &all.at[i], &sizes, all.is_quiet);
        if (nodes)
            json_array_append_new(nodes, HF_JSON_ADD(hf_target_json(&all.at[i]), JSON("bytes_before", sizes.before),
                                                     JSON("bytes", sizes.after)));
        else
            print_line(&all.at[i], &sizes);
    }
    code = hf_targets_are_ok(&all) && strcmp(vacuumed, "failed") != 0 ? HF_TOOL_OK : HF_TOOL_FAILED;
    if (nodes)
        hf_json_print(
            HF_JSON_OBJECT(JSON_FLAG("ok", code == HF_TOOL_OK), JSON("vacuum", vacuumed), JSON("nodes", nodes)));
    hf_free(all.at);
    return code;
}
