/* sql_target.c: imports a whole SQL database from a state, and creates it in the cluster if it is absent there. See
 * internal.h. */
#include "import/internal.h"

#include "base/mem.h"
#include "data/export_sqlite.h"
#include "entry/entry.h"
#include "tool/info.h"
#include "tool/sql_database.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

const char *import_source_database(const struct import *im)
{
    const char *name = im->plan->copy ? im->plan->copy->source : im->tool->sql_database;

    if (im->source_database)
        return im->source_database;
    return name ? name : HF_PAGES_DEFAULT;
}

struct hf_store *import_find_database(struct import *im, const struct import_source *s)
{
    const char *name = import_source_database(im);
    const struct import_shard *shard = import_shard_of(s, hf_hash_slot(W(name)));

    if (shard && hf_store_pages_info(shard->store, W(name), &(struct hf_pages_info){0}))
        return shard->store;
    hf_tool_fail_once(&im->exit, HF_TOOL_FAILED, "the source has no SQL database '%s'%s; nothing was imported",
                      hf_realm_of_database(W(name)) != 0 ? HF_PAGES_DEFAULT : name,
                      shard ? "" : ", which belongs to another shard");
    return NULL;
}

/* Any other error is left to the commands of the import, which need other permissions. */
static bool exists(struct import *im)
{
    redisReply *reply = import_call_sql(im, WORDS(W("SQL.QUERY"), W("SELECT 1")));
    bool is_absent = hf_tool_is_error(reply, "NODATABASE");

    freeReplyObject(reply);
    return !is_absent;
}

/* The listing fails for a user who may not list. CREATE then fails instead, but it is not sent for `default`. */
bool import_check_copy(struct import *im)
{
    redisReply *reply = import_call(im, WORDS(W("SQL.DATABASE"), W("LIST"), W("MATCH"), W(im->tool->sql_database)));

    if (hf_tool_count(hf_tool_at(reply, 1)) != 0 || !hf_tool_is_named_database(im->tool->sql_database))
        hf_tool_fail_once(&im->exit, HF_TOOL_FAILED, "the SQL database '%s' exists", im->tool->sql_database);
    freeReplyObject(reply);
    return im->exit == HF_TOOL_OK;
}

static int change(struct import *im, const char *subcommand, uint64_t max_bytes, unsigned options)
{
    struct hf_slice words[9] = {W("SQL.DATABASE"), W(subcommand), W(im->tool->sql_database), W("MAXBYTES"),
                                NUMBER(max_bytes)};
    size_t n = max_bytes != 0 ? 5 : 3;

    n += hf_tool_sql_option_words(options, 0, words + n);
    return hf_tool_change_sql_database(im->tool, words, n);
}

bool import_create_if_absent(struct import *im)
{
    bool is_dry = im->plan->is_dry;

    if (im->plan->copy || !hf_tool_is_named_database(im->tool->sql_database) || exists(im))
        return false;
    if (!is_dry && (im->exit = change(im, "CREATE", 0, 0)) != HF_TOOL_OK)
        return false;
    fprintf(im->tool->style == HF_TOOL_JSON ? stderr : stdout, "%s the database %s\n",
            is_dry ? "would create" : "created", im->tool->sql_database);
    return !is_dry;
}

/* A user who may not run INFO learns of a lower level from the refused command. */
static bool can_refuse_commands(struct hf_tool *tool)
{
    struct hf_tool_request r = {0};
    bool can;

    hf_tool_add(&r, WORDS(W("INFO")));
    can = hf_tool_send(tool, &r, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED || hf_tool_is_error(r.replies[0], NULL) ||
          hf_info_number(r.replies[0], "feature_level") >= HF_LEVEL_REBUILDS;
    hf_tool_request_free(&r);
    return can;
}

bool import_has_commands(struct hf_tool *tool, const char *database)
{
    static const char query[] = "SELECT 1 FROM sqlite_schema WHERE name = 'hf_code' OR (type = 'trigger' AND "
                                "instr(lower(sql), 'hf_commands')) LIMIT 1";
    struct hf_tool_request r = {0};
    bool has;

    hf_tool_add_sql(&r, database, WORDS(W("SQL.QUERY"), W(query)));
    has = hf_tool_send(tool, &r, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED && !hf_tool_is_error(r.replies[0], NULL) &&
          hf_tool_count(hf_tool_field(r.replies[0], "rows")) != 0;
    hf_tool_request_free(&r);
    return has;
}

void hf_import_protect_source(struct hf_tool *tool, const char *copy)
{
    const struct hf_slice words[] = {W("SQL.DATABASE"), W("ALTER"), W(copy), W("COMMANDS"), W("REFUSE")};
    unsigned options;

    if (!import_has_commands(tool, copy))
        return;
    if (hf_tool_get_sql_options(tool, copy, &options) && !(options & HF_PAGES_COMMANDS) && can_refuse_commands(tool) &&
        hf_tool_change_sql_database(tool, words, 5) == HF_TOOL_OK)
        options |= HF_PAGES_REFUSES_COMMANDS;
    hf_tool_error("triggers or functions of %s may use hf_commands, %s; choose with: holdfast database alter %s "
                  "--commands run|discard",
                  copy,
                  options & HF_PAGES_REFUSES_COMMANDS    ? "and writes that do so fail"
                  : options & HF_PAGES_DISCARDS_COMMANDS ? "which it discards"
                                                         : "which can change the keys and topics of its source",
                  copy);
}

/* An existing database keeps its options, so that an import cannot make a rehearsal run its commands. */
static int import_into_existing(struct import *im, struct hf_pages_snapshot *snapshot)
{
    const char *name = im->tool->tenant ? HF_PAGES_DEFAULT : import_source_database(im);
    int code = import_snapshot(im, snapshot);
    struct hf_slice words[4];
    unsigned own;

    if (code != HF_TOOL_OK || snapshot->options == 0 || !hf_tool_get_sql_options(im->tool, name, &own))
        return code;
    for (size_t i = 0, n = hf_tool_sql_option_words(snapshot->options & ~(own | HF_PAGES_REFUSES_COMMANDS), 0, words);
         i < n; i += 2)
        hf_tool_error(
            "warning: the source has the option %s %s, which the database %s lacks; see holdfast database alter",
            (const char *)words[i].ptr, (const char *)words[i + 1].ptr, name);
    return code;
}

/* The source is the snapshot, or else the file. Its limit may have been lowered below its size, and is therefore set
 * after the import. */
static int create_and_import(struct import *im, struct hf_pages_snapshot *snapshot, const char *file, uint64_t bytes,
                             uint64_t max_bytes, unsigned options)
{
    const struct hf_import_copy *copy = im->plan->copy;
    int code;

    if (copy && max_bytes != 0 && bytes > max_bytes)
        return hf_tool_fail(HF_TOOL_FAILED, "the source has %" PRIu64 " bytes, which is more than --max-bytes", bytes);
    if (copy && ((copy->switches.on | copy->switches.off) & HF_PAGES_COMMANDS))
        options &= ~(unsigned)HF_PAGES_COMMANDS;
    else if (copy && can_refuse_commands(im->tool))
        options = (options & ~(unsigned)HF_PAGES_COMMANDS) | HF_PAGES_REFUSES_COMMANDS;
    code = change(im, "CREATE", bytes > max_bytes ? 0 : max_bytes,
                  copy ? hf_pages_switched(options, copy->switches) : options);
    if (code != HF_TOOL_OK)
        return code;
    code = snapshot ? import_snapshot(im, snapshot) : import_sqlite_file(im, file, import_source_database(im), NULL);
    if (code == HF_TOOL_OK && max_bytes != 0 && bytes > max_bytes)
        return change(im, "ALTER", max_bytes, 0);
    if (code != HF_TOOL_OK)
        hf_tool_error("the database %s was created, and remains%s", im->tool->sql_database,
                      copy ? "; drop it before you run the command again" : "");
    return code;
}

/* The timers of a named database have its name as their hash tag. */
static void note_timers(const struct import *im, const struct import_source *s)
{
    const char *name = im->tool->tenant ? NULL : import_source_database(im);
    char *pattern = hf_tool_is_named_database(name) ? hf_asprintf("{%s}:*", name) : hf_strdup("*");
    uint64_t n = import_count_timers(s, pattern);

    if (n != 0 && im->plan->copy)
        hf_tool_error("the source also has %" PRIu64 " timers, which a copy of a database does not get", n);
    else if (n != 0)
        hf_tool_error("the source also has %" PRIu64 " timers (--timer '%s')", n, pattern);
    hf_free(pattern);
}

int import_tables(struct import *im, const struct import_source *s)
{
    struct hf_store *store = import_find_database(im, s);
    struct hf_pages *pages = store ? hf_store_pages(store) : NULL;
    uint64_t n_others = im->tool->sql_database || im->source_database || !store ? 0 : hf_pages_totals(pages).n_named;
    struct hf_pages_snapshot *snapshot = NULL;
    int code;

    if (n_others != 0)
        hf_tool_error("the source also has %" PRIu64 " named SQL databases (--sql-database)", n_others);
    if (!store)
        return im->exit;
    note_timers(im, s);
    code = hf_pages_open(pages, W(import_source_database(im)), true, &snapshot);
    if (code != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "cannot read the source: %s", hf_pages_strerror(code));
    if (im->plan->is_dry || !hf_tool_is_named_database(im->tool->sql_database) || (!im->plan->copy && exists(im)))
        code = im->exit == HF_TOOL_OK ? import_into_existing(im, snapshot) : im->exit;
    else
        code = create_and_import(im, snapshot, NULL, (uint64_t)snapshot->state.n_pages * HF_PAGE_SIZE,
                                 im->plan->copy ? im->plan->copy->max_bytes : snapshot->max_bytes, snapshot->options);
    hf_pages_release(snapshot);
    return code;
}

static int copy_through_file(struct import *im, const char *path, int fd)
{
    const char *target = im->tool->sql_database;
    struct stat st;
    uint64_t index;
    unsigned options;
    int code;

    hf_tool_disconnect(im->tool);
    im->tool->sql_database = im->plan->copy->source;
    code = export_fetch_sqlite(im->tool, fd, path, im->plan->is_quiet, &index);
    im->tool->sql_database = target;
    if (code == EXPORT_NEEDS_COPY)
        return hf_tool_fail(HF_TOOL_FAILED, "the source changes while it is read; copy it from a backup, or with --at");
    if (code != HF_TOOL_OK)
        return code;
    if (!hf_tool_open(im->tool))
        return HF_TOOL_NO_SERVER;
    if (!hf_tool_get_sql_options(im->tool, im->plan->copy->source, &options))
        hf_tool_error("warning: the source cannot be listed, so the copy does not inherit its options");
    return create_and_import(im, NULL, path, fstat(fd, &st) == 0 ? (uint64_t)st.st_size : 0, im->plan->copy->max_bytes,
                             options);
}

int hf_import_copy_current(struct hf_tool *tool, const struct hf_import_copy *copy)
{
    const struct import_plan plan = {.has_tables = true, .is_quiet = copy->from.is_quiet, .copy = copy};
    struct import im = {.tool = tool, .plan = &plan};
    char *path = hf_asprintf("%s/holdfast-copy-XXXXXX", hf_tool_tmp_dir(NULL)), reason[128];
    int fd = mkstemp(path), code;

    if (fd < 0) {
        code = hf_tool_fail(HF_TOOL_FAILED, "cannot create %s: %s", path, strerror_r(errno, reason, sizeof reason));
    } else {
        hf_tool_catch_signals();
        code = import_check_copy(&im) ? copy_through_file(&im, path, fd) : im.exit;
        close(fd);
        hf_tool_remove_database(path);
    }
    hf_tool_request_free(&im.request);
    hf_free(path);
    return code;
}
