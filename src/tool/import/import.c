/* import.c: `holdfast import`, which loads a Redis dump, a SQLite file, a SQL dump, a CSV file, a backup or a moment of
 * an archive into a running cluster. */
#include "import/internal.h"

#include "base/mem.h"
#include "base/util.h"
#include "command/stored_map.h"
#include "data/backup_set.h"
#include "import/files.h"
#include "import/live.h"
#include "import/operand.h"
#include "import/request.h"
#include "import/tenant.h"
#include "local/local.h"
#include "replay/moment.h"
#include "replay/replay.h"
#include "tool/shards.h"
#include "tool/sql_database.h"
#include "tool/tenants.h"
#include "tool/times.h"
#include "topic/topic.h"

#include <inttypes.h>
#include <unistd.h>

static void print_help(void)
{
    printf(
        "usage: holdfast import dump.rdb | AOF | appendonlydir | - | BACKUP [options]\n"
        "       holdfast import SQLITE.db | DUMP.sql [--existing replace | --add] [options]\n"
        "       holdfast import FILE.csv | FILE.tsv [--table NAME] [options]\n"
        "       holdfast import [ARCHIVE] --at TIME | --index N | --before N[.K] [options]\n"
        "       holdfast import --check | --follow | --verify | --cut-over URL [options]\n"
        "       holdfast import kafka://HOST [options]\n\n"
        "Loads the files of Redis 2.8 to 8 or Valkey, a backup, or a moment of an archive into the running cluster.\n"
        "The files may be compressed with gzip or zstd; - is the standard input. Append-only files are imported as\n"
        "a whole. Without ARCHIVE, it uses the cluster's own. Nothing is written if the source is damaged. An\n"
        "import continues after a failover; if it is interrupted, run it again.\n\n"
        "A SQLite file or a SQL dump becomes the cluster's SQL database, atomically. If the cluster has tables,\n"
        "this requires --existing replace, which drops all of them, or --add, which keeps them.\n\n");
    printf("Without an option of this group, it imports all keys, and the function libraries of a dump.rdb:\n"
           "      --keys                  all keys, with their expiry times\n"
           "      --match PATTERN         the keys that match this pattern; may be repeated\n"
           "      --database N            the keys of this database\n"
           "      --functions             function libraries, and the scripts of SCRIPT LOAD\n"
           "      --users                 users, except `default` and those of tenants\n"
           "      --settings              cluster settings, except archive* and cluster-requirepass\n"
           "      --topic PATTERN         topics, with their records and the offsets of groups; may be repeated\n"
           "      --group PATTERN         the offsets of consumer groups, which must have no members; may be repeated\n"
           "      --table PATTERN         SQL tables that are absent, and the missing rows of those that exist. Later\n"
           "                              rows stay, and no trigger fires; may be repeated\n"
           "      --timer PATTERN         timers, which are held until `holdfast timer resume`; may be repeated\n"
           "      --tables                the whole SQL database, like a SQLite file; not with other options above\n\n"
           "      --sql-database NAME     import SQL into this database instead of `default`. From a backup or an\n"
           "                              archive, it takes the database of this name, as a whole unless --table is\n"
           "                              given. The import of a whole database creates it if it is absent\n"
           "      --add                   add the tables of a SQLite file or a dump, or those of --table, in one\n"
           "                              transaction; fail if one of their names is in use\n"
           "      --format FORMAT         csv, tsv or sql, if neither the name nor the content of the file shows it\n"
           "      --topic-prefix TEXT     put TEXT before the name of each imported topic\n"
           "      --table-prefix TEXT     import the rows of each table into a plain table with TEXT before its name\n"
           "      --group-topic PATTERN   limit --group to the offsets in these topics; may be repeated\n"
           "      --existing POLICY       for whatever exists: keep (default), replace (default for --group), or fail\n"
           "                              before anything is written (default for files of Redis)\n"
           "      --keep                  the same as --existing keep\n"
           "      --allow-loss            succeed without the incomplete end of an append-only file, locks, keys on\n"
           "                              leases, dropped columns, or what a copy of Kafka cannot keep\n"
           "      --tenant NAME           import into this tenant; from a backup or an archive, its own earlier data\n"
           "      --dry-run               list what would change, and write nothing\n"
           "      --restart               start over instead of resuming an interrupted import\n"
           "      --tmp DIR               directory for the unpacked backup (default: next to it), the replay, or the\n"
           "                              copy of a pipe, a compressed file, a dump or a SQLite file\n"
           "      --single-file           import one file of an appendonlydir, although it lacks writes\n"
           "      --quiet                 do not show progress\n"
           "      --json                  print the result as JSON\n\n");
    printf("A CSV file is loaded in one transaction into the table that --table or the name of the file specifies,\n"
           "which is created if it does not exist. A row whose key exists is an error, unless --existing is keep or\n"
           "replace. With --existing fail, the table must not exist.\n%s\n",
           csv_import_options_help);
    import_live_print_help();
    printf("Options for an archive:\n%s%s%s\n"
           "Locks, leases with their keys, sessions, module values and arrays are never imported.\n\n"
           "Exit status: 0 success; 1 something was not imported, or the source is damaged; 2 invalid usage; 3 no\n"
           "server reached; 4 the cluster became unreachable during the import.\n",
           hf_moment_options_help, hf_source_options_help, HF_REPLAY_MEMORY_HELP);
}

/* ---- the command line ------------------------------------------------------------------------------------ */

bool hf_import_take_pattern(const struct hf_option *option, char *value) // NOLINT(readability-non-const-parameter)
{
    hf_buf_put_slice(option->data, hf_slice_str(value));
    return true;
}

static bool is_sql_file(const struct request *r)
{
    return r->kind == SOURCE_SQLITE || r->kind == SOURCE_DUMP || r->kind == SOURCE_CSV;
}

static const char *choose_policy(struct request *r)
{
    static const char *const names[] = {[IMPORT_KEEP] = "keep", [IMPORT_REPLACE] = "replace", [IMPORT_FAIL] = "fail"};

    r->plan.existing = IMPORT_KEEP;
    if (!r->keeps && (r->kind == SOURCE_RDB || r->plan.group_patterns.len != 0))
        r->plan.existing = r->kind == SOURCE_RDB ? IMPORT_FAIL : IMPORT_REPLACE;
    for (int i = 0; r->existing && i <= IMPORT_FAIL; i++) {
        if (hf_slice_is(hf_slice_str(r->existing), names[i])) {
            r->plan.existing = (enum import_existing)i;
            return r->keeps && i != IMPORT_KEEP ? "--keep contradicts --existing" : NULL;
        }
    }
    return r->existing ? "--existing takes keep, replace or fail" : NULL;
}

static bool has_tables_or_groups(const struct import_plan *p)
{
    return p->table_patterns.len != 0 || p->group_patterns.len != 0;
}

/* The default of --group is to replace, which must not extend to other objects. */
static const char *check_tables_and_groups(const struct request *r)
{
    const struct import_plan *p = &r->plan;

    if (p->group_patterns.len != 0 && is_sql_file(r))
        return "--group needs a backup or an archive";
    if (p->timer_patterns.len != 0 && (is_sql_file(r) || r->kind == SOURCE_RDB))
        return "--timer needs a backup or an archive";
    if (*p->table_prefix && p->table_patterns.len == 0)
        return "--table-prefix needs --table";
    if (p->group_topic_patterns.len != 0 && p->group_patterns.len == 0)
        return "--group-topic needs --group";
    if (p->group_patterns.len != 0 && !r->existing && !r->keeps &&
        (p->has_keys || p->has_functions || p->has_users || p->has_settings || p->topic_patterns.len != 0 ||
         p->table_patterns.len != 0 || p->timer_patterns.len != 0))
        return "--group needs --existing if other objects are imported too; --group-topic selects a group's topics";
    return NULL;
}

/* Returns NULL or an error. */
static const char *complete_request(struct request *r)
{
    struct import_plan *p = &r->plan;
    bool needs_state = p->has_users || p->has_settings || p->topic_patterns.len != 0 || p->timer_patterns.len != 0 ||
                       has_tables_or_groups(p);
    bool has_moment = hf_moment_is_given(&r->from);
    const char *error;

    if (!r->from.archive && !has_moment)
        return "specify a dump.rdb, a backup or an archive, or a moment with --at, --index or --before";
    if (r->kind != SOURCE_ARCHIVE && (has_moment || r->from.history))
        return "--at, --index, --before and --history need an archive, and the operand is not one";
    if ((error = import_check_operand(&r->operand, r->kind, p, r->existing || r->keeps)) != NULL)
        return error;
    if (r->from.shard && r->kind != SOURCE_ARCHIVE && !hf_backup_set_is_one(r->from.archive))
        return "--shard needs an archive, or the directory of a backup of several shards";
    if (r->from.shard && (p->topic_patterns.len != 0 || p->group_patterns.len != 0))
        return "--topic and --group need all shards, so they cannot be combined with --shard";
    if (r->kind == SOURCE_RDB && needs_state &&
        (access(r->from.archive, R_OK) == 0 || strcmp(r->from.archive, "-") == 0))
        return "--users, --settings, --topic, --group, --timer and --table need a backup or an archive";
    if (r->kind != SOURCE_RDB && r->files.is_single)
        return "--single-file needs a file of Redis";
    if (*p->topic_prefix && p->topic_patterns.len == 0)
        return "--topic-prefix needs --topic";
    if (*p->topic_prefix && !hf_topic_name_is_valid(hf_slice_str(p->topic_prefix)))
        return "--topic-prefix takes letters, digits, '.', '_' and '-'";
    p->has_keys = p->has_keys || p->key_patterns.len != 0 || p->database != UINT64_MAX;
    p->has_tables = p->has_tables || (is_sql_file(r) && p->table_patterns.len == 0);
    if (r->operand.names_database && p->table_patterns.len == 0) {
        if (r->kind == SOURCE_RDB && (r->operand.input.name || access(r->from.archive, R_OK) == 0))
            return "--sql-database does not apply to a file of Redis";
        p->has_tables = r->kind != SOURCE_RDB || p->has_tables;
    }
    if ((error = check_tables_and_groups(r)) != NULL)
        return error;
    if (p->has_tables && r->kind == SOURCE_RDB)
        return "--tables needs a SQLite file, a backup or an archive";
    if ((p->has_tables && (p->has_keys || p->has_functions || needs_state)) ||
        (is_sql_file(r) &&
         (p->has_keys || p->has_functions || p->has_users || p->has_settings || p->topic_patterns.len != 0)))
        return "SQL tables are imported as a whole and alone, without options that select keys or other objects";
    if (!p->has_keys && !p->has_functions && !needs_state && !p->has_tables) {
        p->has_keys = p->lacks_selection = true;
        p->has_functions = r->kind == SOURCE_RDB;
    }
    r->from.is_quiet = r->replay.is_quiet = p->is_quiet;
    r->replay.needs_records = p->topic_patterns.len != 0;
    return choose_policy(r);
}

/* ---- the import ------------------------------------------------------------------------------------------ */

/* Versions and tokens grow with the log, which no import can advance. The connection has already read. */
static bool compare_age(struct import *im, struct hf_store *store)
{
    redisReply *token = import_call(im, WORDS(W("HF.TOKEN")));
    uint64_t index = hf_store_meta(store)->applied_index;

    if (token && token->type == REDIS_REPLY_INTEGER && token->integer > 0 && (uint64_t)token->integer < index)
        hf_tool_error("this cluster is at index %lld and the source at %" PRIu64 ", so its versions and lock "
                      "tokens are lower than the source's; if clients compare them, use `holdfast restore`",
                      token->integer, index);
    freeReplyObject(token);
    return token != NULL;
}

static bool run_pass(struct import *im, const struct import_source *source, enum import_pass pass)
{
    im->pass = pass;
    if (source->tables)
        return import_merge_tables(im, source->tables);
    return source->store ? import_state(im, source) : import_rdb(im, source);
}

/* Returns false if something exists. The saved position exempts a resumed import from this check. */
static bool check_absence(struct import *im, const struct import_source *source)
{
    bool is_ok = run_pass(im, source, IMPORT_CHECKING);
    uint64_t n = im->counts[IMPORT_CONFLICTS];

    memset(im->counts, 0, sizeof im->counts);
    im->counts[IMPORT_CONFLICTS] = n;
    im->position = (struct import_position){0};
    if (n != 0)
        hf_tool_error("nothing was imported; use --existing keep or --existing replace");
    im->pass = IMPORT_WRITING;
    return is_ok && n == 0 && import_save_position(im, true);
}

static int load(struct import *im, const struct import_source *source)
{
    const struct import_plan *plan = im->plan;
    const uint64_t *counts = im->counts;
    bool is_cluster = source->store && !source->is_scratch && !im->tool->tenant;

    if (source->store && im->tool->sql_database && !import_find_database(im, source))
        return im->exit;
    if ((source->store || (!source->tables && plan->existing == IMPORT_FAIL)) && !import_load_position(im, source))
        return im->exit;
    if (is_cluster && plan->has_keys && !hf_stored_is_sharded(source->store) && !compare_age(im, source->store))
        return im->exit;
    if (is_cluster && !import_check_omissions(im, source))
        return HF_TOOL_FAILED;
    if (plan->is_dry)
        (void)run_pass(im, source, IMPORT_LISTING);
    else if (plan->existing != IMPORT_FAIL || im->is_resumed || check_absence(im, source))
        (void)run_pass(im, source, IMPORT_WRITING);
    import_print_result(im);
    hf_import_report_held(plan->is_dry ? 0 : counts[IMPORT_TIMERS], im->tool->tenant);
    if (im->exit == HF_TOOL_OK &&
        counts[IMPORT_FAILED] + counts[IMPORT_ELSEWHERE] + counts[IMPORT_CONFLICTS] + counts[IMPORT_ORPHANS] != 0)
        return HF_TOOL_FAILED;
    return im->exit;
}

static void note_moment(struct request *r, const struct hf_cut *cut)
{
    char time[HF_TIME_SIZE];

    if (!cut->is_sharded)
        snprintf(r->again, sizeof r->again, "--index %" PRIu64, cut->parts[0].moment.index);
    else if (r->from.at)
        snprintf(r->again, sizeof r->again, "--at %s", hf_time_format(cut->time_ms, time));
}

static int open_moment(struct hf_tool *tool, struct request *r, const struct hf_slots *wanted,
                       struct import_source *source)
{
    struct hf_source archive;
    struct hf_cut *cut = NULL;
    int code = hf_source_open(tool, &r->from, &archive);

    if (code == HF_TOOL_OK)
        code = hf_cut_for_slots(&archive, &r->from, wanted, &cut);
    if (code == HF_TOOL_OK)
        note_moment(r, cut);
    if (code == HF_TOOL_OK && !import_open_cut(source, cut, wanted, &r->replay))
        code = HF_TOOL_FAILED;
    hf_free(cut);
    hf_source_close(&archive);
    return code;
}

/* Only a replayed state shows where the untagged keys are, so the first choice of shards may be wrong. */
static int open_archive(struct import *im, struct request *r, struct import_source *source)
{
    struct import_source unopened = *source;
    struct hf_slots spread, together;
    int code;

    import_wanted_slots(im, HF_UNTAGGED_SPREAD, &spread);
    import_wanted_slots(im, HF_UNTAGGED_TOGETHER, &together);
    for (size_t i = 0; r->from.shard && i < sizeof spread.bits; i++)
        together.bits[i] = spread.bits[i] |= together.bits[i];
    code = open_moment(im->tool, r, &spread, source);
    if (code != HF_TOOL_OK || hf_stored_untagged(source->store) == HF_UNTAGGED_SPREAD ||
        memcmp(&spread, &together, sizeof spread) == 0)
        return code;
    import_close(source, false);
    *source = unopened;
    return open_moment(im->tool, r, &together, source);
}

static bool open_database(struct request *r, struct import_source *source)
{
    if (!import_open_database(&r->operand, r->kind, r->plan.is_quiet))
        return false;
    if (r->operand.adds || !r->plan.has_tables)
        source->tables = hf_pages_db_open_file(r->operand.database);
    return true;
}

int import_open_source(struct import *im, struct request *r, struct import_source *source)
{
    struct hf_tool *tool = im->tool;
    struct hf_slots wanted;
    uint32_t only;

    if (r->kind == SOURCE_RDB) {
        r->files.tmp = r->replay.tmp;
        r->files.allows_loss = r->plan.allows_loss;
        if (!import_open_files(&r->files, r->from.archive, &r->operand.input))
            return HF_TOOL_FAILED;
        source->rdb = r->files.rdb;
        source->checksum = r->files.checksum;
        return HF_TOOL_OK;
    }
    /* Unpacking and replaying take long, so a wrong address or password is reported first. */
    if (!hf_tool_open(tool))
        return HF_TOOL_NO_SERVER;
    hf_tool_disconnect(tool);
    hf_commands_init();
    hf_tool_catch_signals();
    if (is_sql_file(r))
        return r->kind == SOURCE_CSV || open_database(r, source) ? HF_TOOL_OK : HF_TOOL_FAILED;
    if (r->kind == SOURCE_ARCHIVE)
        return open_archive(im, r, source);
    import_wanted_slots(im, HF_UNTAGGED_SPREAD, &wanted);
    hf_slots_add(&wanted, 0); /* its shard has the map, and may have all untagged keys */
    if (!hf_moment_parse_shard(&r->from, &only))
        return HF_TOOL_USAGE;
    if (!hf_backup_use_key_file(r->from.key_file))
        return HF_TOOL_FAILED;
    if (hf_backup_set_is_one(r->from.archive))
        return import_open_backup_set(source, r->from.archive, r->replay.tmp, &r->plan, &wanted, only) ? HF_TOOL_OK
                                                                                                       : HF_TOOL_FAILED;
    if (!import_open_backup(source, r->operand.input.path ? r->operand.input.path : r->from.archive, r->replay.tmp,
                            &r->plan))
        return HF_TOOL_FAILED;
    if (!r->plan.tenant && hf_stored_is_sharded(source->store))
        hf_tool_error("this is the backup of shard %" PRIu32 " only; each shard has its own file",
                      hf_stored_shard(source->store));
    return HF_TOOL_OK;
}

static int transfer(struct import *im, struct request *r, struct import_source *source)
{
    if (r->kind == SOURCE_CSV)
        return import_csv(im, &r->operand, r->existing || r->keeps);
    if (r->operand.adds)
        return import_add_tables(im, source->tables);
    if (!im->tool->link && !hf_tool_open(im->tool))
        return HF_TOOL_NO_SERVER;
    if (r->plan.has_tables && source->store)
        return import_tables(im, source);
    if (r->plan.has_tables)
        return import_sqlite_file(im, r->operand.database, r->operand.input.name, r->replay.tmp);
    if (r->files.n_commands == 0)
        return load(im, source);
    if (!im->tool->tenant && !hf_tool_has_shards(im->tool))
        return import_aof(im, &r->files, r->from.archive);
    return import_open_aof(im, &r->files, &r->replay, source) ? load(im, source) : HF_TOOL_FAILED;
}

static int run(struct hf_tool *tool, struct request *r)
{
    struct import im = {.tool = tool, .plan = &r->plan, .refused = UINT64_MAX};
    struct import_source source = {0};
    int code = tool->tenant ? import_open_for_tenant(&im, r, &source) : import_open_source(&im, r, &source);

    hf_tool_catch_signals();
    if (code == HF_TOOL_OK)
        code = transfer(&im, r, &source);
    if (im.exit != HF_TOOL_OK && *r->again && !r->from.index && !r->from.before)
        hf_tool_error("to resume at the same moment, select it with %s", r->again);
    import_close(&source, im.exit != HF_TOOL_OK || code == HF_TOOL_NO_SERVER);
    import_close_files(&r->files);
    hf_tool_request_free(&im.request);
    hf_buf_free(&im.keys);
    return code;
}

static int run_live(struct hf_tool *tool, struct request *r)
{
    const struct import_plan *p = &r->plan;
    bool has_file_options = p->has_keys || p->key_patterns.len != 0 || p->database != UINT64_MAX || p->has_functions ||
                            p->has_users || p->has_settings || p->has_tables || *p->topic_prefix || r->existing ||
                            r->keeps || p->is_dry || hf_moment_is_given(&r->from) || r->from.history || r->from.shard ||
                            r->from.key_file || r->files.is_single || p->table_patterns.len != 0 || *p->table_prefix ||
                            p->group_topic_patterns.len != 0 || p->timer_patterns.len != 0 || tool->sql_database ||
                            import_has_operand_options(&r->operand);

    if (hf_tool_refuses_tenant(tool, "the import from a running server"))
        return HF_TOOL_USAGE;
    r->live.follow.folder = r->replay.tmp;
    r->live.follow.restarts = p->restarts;
    r->live.follow.is_quiet = p->is_quiet;
    return import_live_run(tool, &r->live, p, (char *)(uintptr_t)r->from.archive, has_file_options);
}

static int run_stored(struct hf_tool *tool, struct request *r)
{
    const char *error;

    if ((r->plan.has_users || r->plan.has_settings || hf_tool_is_named_database(tool->sql_database)) &&
        hf_tool_refuses_tenant(tool, "--users, --settings and --sql-database"))
        return HF_TOOL_USAGE;
    r->operand.names_database = tool->sql_database != NULL;
    r->operand.input.tmp = r->replay.tmp;
    if (!import_identify(&r->operand, r->from.archive, &r->plan, &r->kind))
        return HF_TOOL_FAILED;
    error = complete_request(r);
    if (error)
        hf_tool_error("%s\nusage: holdfast import SOURCE [options] (see --help)", error);
    return !error && hf_tool_default_server(tool) ? run(tool, r) : HF_TOOL_USAGE;
}

int hf_import_copy(struct hf_tool *tool, const struct hf_import_copy *copy)
{
    struct request r = {.plan = {.database = UINT64_MAX, .topic_prefix = "", .table_prefix = "", .copy = copy},
                        .from = copy->from,
                        .replay = copy->replay};
    struct import im = {.tool = tool, .plan = &r.plan};
    bool is_absent;

    r.kind = r.from.archive && !hf_source_is_archive(r.from.archive) ? SOURCE_BACKUP : SOURCE_ARCHIVE;
    r.plan.has_tables = true;
    r.plan.is_quiet = r.replay.is_quiet = r.from.is_quiet;
    if (r.kind == SOURCE_BACKUP && (hf_moment_is_given(&r.from) || r.from.history))
        return hf_tool_fail(HF_TOOL_USAGE, "%s is not an archive, so no moment or history can be chosen in it",
                            r.from.archive);
    if (!hf_tool_open(tool))
        return HF_TOOL_NO_SERVER;
    is_absent = import_check_copy(&im);
    hf_tool_request_free(&im.request);
    return is_absent ? run(tool, &r) : im.exit;
}

int hf_tool_import(struct hf_tool *tool, int argc, char **argv)
{
    struct request r = {.plan = {.database = UINT64_MAX, .topic_prefix = "", .table_prefix = ""}};
    struct import_plan *p = &r.plan;
    const struct hf_option options[] = {
        {"--keys", .flag = &p->has_keys},
        {"--match", .needs = "a pattern", .take = hf_import_take_pattern, .data = &p->key_patterns},
        {"--database", .number = &p->database, .high = INT32_MAX},
        {"--functions", .flag = &p->has_functions},
        {"--users", .flag = &p->has_users},
        {"--settings", .flag = &p->has_settings},
        {"--tables", .flag = &p->has_tables},
        {"--topic", .needs = "a pattern", .take = hf_import_take_pattern, .data = &p->topic_patterns},
        {"--topic-prefix", .text = &p->topic_prefix},
        {"--table", .needs = "a pattern", .take = hf_import_take_pattern, .data = &p->table_patterns},
        {"--table-prefix", .text = &p->table_prefix},
        {"--group", .needs = "a pattern", .take = hf_import_take_pattern, .data = &p->group_patterns},
        {"--group-topic", .needs = "a pattern", .take = hf_import_take_pattern, .data = &p->group_topic_patterns},
        {"--timer", .needs = "a pattern", .take = hf_import_take_pattern, .data = &p->timer_patterns},
        {"--exclude-topic", .needs = "a pattern", .take = hf_import_take_pattern, .data = &r.live.excluded_topics},
        {"--exclude-group", .needs = "a pattern", .take = hf_import_take_pattern, .data = &r.live.excluded_groups},
        {"--existing", .needs = "keep, replace or fail", .text = &r.existing},
        {"--keep", .flag = &r.keeps},
        {"--allow-loss", .flag = &p->allows_loss},
        {"--dry-run", .flag = &p->is_dry},
        {"--restart", .flag = &p->restarts},
        {"--single-file", .flag = &r.files.is_single},
        {"--tmp", .text = &r.replay.tmp},
        {"--quiet", .flag = &p->is_quiet},
        {"--add", .flag = &r.operand.adds},
        {"--format", .needs = "csv, tsv or sql", .text = &r.operand.format},
        CSV_IMPORT_OPTIONS(&r.operand.csv),
        HF_SQL_DATABASE_OPTION(tool),
        HF_MOMENT_OPTIONS(&r.from),
        HF_REPLAY_MEMORY_OPTION(&r.replay),
        IMPORT_LIVE_OPTIONS(&r.live),
        {0},
    };
    int code;

    if (hf_options_parse(tool, options, argc, argv, print_help, &r.from.archive, 1, &code))
        code = import_live_is_meant(&r.live, r.from.archive) ? run_live(tool, &r) : run_stored(tool, &r);
    import_close_operand(&r.operand);
    hf_buf_free(&p->key_patterns);
    hf_buf_free(&p->topic_patterns);
    hf_buf_free(&p->table_patterns);
    hf_buf_free(&p->group_patterns);
    hf_buf_free(&p->timer_patterns);
    hf_buf_free(&p->group_topic_patterns);
    hf_buf_free(&r.live.excluded_topics);
    hf_buf_free(&r.live.excluded_groups);
    return code;
}
