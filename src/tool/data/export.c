/* export.c: `holdfast export`, which writes the keys of the cluster, a backup, a database file or a moment of an
 * archive to an RDB file or to an ordinary SQLite database, or writes their SQL tables. Like a backup, the output is
 * named FILE.part until it is complete. */
#include "data/backup_set.h"
#include "data/export_rdb.h"
#include "data/export_sqlite.h"
#include "data/state_file.h"

#include "base/mem.h"
#include "store/pages.h"
#include "tool/json.h"
#include "tool/sql_database.h"
#include "tool/tenants.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

static void print_help(void)
{
    printf(
        "usage: holdfast export [FILE|ARCHIVE] --rdb DUMP.rdb|- [--target RELEASE] [options]\n"
        "       holdfast export [FILE|ARCHIVE] --out PLAIN.db [options]\n"
        "       holdfast export [FILE|ARCHIVE] --sqlite TABLES.db [--sql-database NAME] [options]\n\n"
        "Writes the keys or SQL tables of one consistent state to a file for other programs. The input is FILE, a\n"
        "backup or the database (state-N.db) of a stopped node; a moment of ARCHIVE; or, without either, the\n"
        "running cluster with every previously acknowledged write. The input is not modified. With several\n"
        "shards, --rdb takes the cluster or the directory of its backup; --out takes the file of one shard.\n\n"
        "      --rdb DUMP.rdb|-        write an RDB file with all databases and function libraries; - is standard\n"
        "                              output. It fails if the file cannot represent something, such as topics\n"
        "      --allow-loss            write that file nevertheless, and list what it lacks\n"
        "      --target RELEASE        the release that will load it, such as redis-8.6 or valkey-9.1. The default\n"
        "                              is the oldest release of Redis, from 7.0 on, that represents all keys\n"
        "      --out PLAIN.db          write the keys as a SQLite database with indexes and the tables that\n"
        "                              `holdfast sql --help` lists\n"
        "      --sqlite TABLES.db      write the tables of one SQL database as an ordinary SQLite file\n"
        "      --sql-database NAME     that database, instead of `default`. From the cluster, only its pages are read\n"
        "      --force                 replace the output if it exists; it has the suffix .part until complete\n"
        "      --node HOST:PORT        read this node of the cluster; default: a follower, or else the leader\n"
        "      --stale                 do not require a leader; writes that the node has not received are missing\n"
        "      --tmp DIR               directory for unpacking a backup (default: next to it), for the copy of a\n"
        "                              cluster (default: next to the output), for replaying an archive (default:\n"
        "                              $TMPDIR or /var/tmp), and for sorting\n"
        "      --quiet                 do not show progress\n"
        "%s\n",
        hf_tool_options_help);
    hf_tool_print_archive_help();
    printf("Exit status: 0 success; 1 failure, and no file was created; 2 invalid usage; 3 no server reached.\n");
}

static void tell_errno(const char *what, const char *path)
{
    char reason[128];

    hf_tool_error("%s %s: %s", what, path, strerror_r(errno, reason, sizeof reason));
}

/* An empty file of this name for this process alone. Another process that had it may have given it its final name
 * between opening and locking: then it is not ours to empty. -1: said why not. */
static int open_part(const char *part)
{
    struct stat ours, named;
    bool is_named = false;
    int fd = -1;

    while (!is_named) {
        if (fd >= 0)
            close(fd);
        fd = open(part, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
        if (fd < 0) {
            tell_errno("cannot create", part);
            return -1;
        }
        if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
            hf_tool_error("%s is being written by another process", part);
            close(fd);
            return -1;
        }
        is_named = fstat(fd, &ours) == 0 && (stat(part, &named) != 0 || named.st_ino == ours.st_ino);
    }
    if (ftruncate(fd, 0) == 0)
        return fd;
    tell_errno("cannot truncate", part);
    close(fd);
    return -1;
}

struct watch {
    struct hf_tool_progress progress;
    enum hf_show_stage stage;
    bool is_quiet;
};

static bool show_rows(void *data, enum hf_show_stage stage, uint64_t done, uint64_t total)
{
    struct watch *w = data;

    if (stage != w->stage) {
        hf_tool_progress_end(&w->progress);
        hf_tool_progress_begin(&w->progress, "indexing", total, false, w->is_quiet);
        w->stage = stage;
    }
    w->progress.total = total;
    hf_tool_progress_step(&w->progress, done);
    return !hf_tool_is_stopped();
}

struct plan {
    struct hf_state_input in;
    enum { FORMAT_KEY_TABLES, FORMAT_RDB, FORMAT_SQL_TABLES } format;
    const char *out, *node, *database;
    bool replace, is_stale, has_target, allows_loss;
    bool is_piped; /* to standard output */
    struct hf_export rdb;
    const struct hf_state_input *shards; /* the input of an RDB file, if that may have several shards */
};

static bool write_tables(const struct plan *plan, struct hf_show *show, const char *part)
{
    struct watch w = {.stage = HF_SHOW_WRITING, .is_quiet = plan->in.from.is_quiet};
    char why[1024] = "";
    int rc;

    hf_tool_progress_begin(&w.progress, "exporting", 0, false, plan->in.from.is_quiet);
    rc = hf_show_export(show, part, show_rows, &w, why, sizeof why);
    hf_tool_progress_end(&w.progress);
    if (rc != 0)
        hf_tool_error("%s%s",
                      hf_tool_is_stopped() ? "stopped" : "the export failed: ", hf_tool_is_stopped() ? "" : why);
    return rc == 0;
}

static bool pass_over_keys(struct plan *plan, struct hf_show *show, const char *part, int fd, uint64_t *index)
{
    hf_export_reset(&plan->rdb);
    return plan->shards ? export_write_rdb_of_shards(&plan->rdb, plan->shards, fd, part, index)
                        : export_write_rdb(&plan->rdb, show, fd, part, plan->in.from.is_quiet);
}

/* Only a complete pass shows the format and the losses. A pipe cannot be rewritten, so it gets a later pass. */
static bool write_rdb(struct plan *plan, struct hf_show *show, const char *part, int fd, uint64_t *index)
{
    do {
        if (!plan->is_piped && (ftruncate(fd, 0) != 0 || lseek(fd, 0, SEEK_SET) != 0)) {
            tell_errno("cannot truncate", part);
            return false;
        }
        if (!pass_over_keys(plan, show, part, plan->is_piped ? -1 : fd, index))
            return false;
    } while (!plan->has_target && hf_export_raise_format(&plan->rdb));
    if (export_report_losses(&plan->rdb, plan->has_target) && !plan->allows_loss)
        return hf_tool_fail(false, "nothing was exported; --allow-loss writes the file nevertheless");
    return !plan->is_piped || pass_over_keys(plan, show, part, fd, index);
}

static bool write_content(struct plan *plan, struct hf_show *show, const char *part, int fd, uint64_t *index)
{
    if (plan->format == FORMAT_RDB)
        return write_rdb(plan, show, part, fd, index);
    if (plan->format == FORMAT_SQL_TABLES)
        return export_write_sqlite(show, plan->database, fd, part, plan->in.from.is_quiet);
    return write_tables(plan, show, part);
}

/* `part` stays only when it is complete: then just its name is wrong. */
static bool finish_file(const struct plan *plan, const char *part, int fd, uint64_t *bytes)
{
    struct stat st;
    char why[1024] = "";
    int rc;

    if (fsync(fd) != 0 || fstat(fd, &st) != 0) {
        tell_errno("cannot sync", part);
        hf_tool_remove_database(part);
        return false;
    }
    *bytes = (uint64_t)st.st_size;
    rc = hf_tool_give_name(part, fd, plan->out, plan->replace, why, sizeof why);
    if (rc != 0)
        hf_tool_error("%s", why);
    return rc == 0;
}

static void print_result(const struct hf_tool *tool, const struct plan *plan, uint64_t index, uint64_t bytes)
{
    struct hf_buf out = {0};
    char size[32];

    if (tool->style == HF_TOOL_JSON) {
        json_t *json = HF_JSON_OBJECT(JSON("file", plan->out), JSON_IF(!plan->rdb.follows_shard, "index", index),
                                      JSON("bytes", bytes));

        if (plan->format == FORMAT_RDB)
            export_add_rdb_counts(&plan->rdb, json);
        hf_json_put(&out, json);
    } else {
        hf_tool_format_bytes(size, sizeof size, bytes);
        hf_buf_printf(&out, "%s: ", plan->is_piped ? "standard output" : plan->out);
        if (!plan->rdb.follows_shard)
            hf_buf_printf(&out, "the state at index %" PRIu64 ", %s", index, size);
        else
            hf_buf_printf(&out, "all shards, %s", size);
        if (plan->format == FORMAT_RDB)
            export_put_rdb_counts(&plan->rdb, &out);
    }
    hf_buf_put_u8(&out, '\n');
    fwrite(out.data, 1, out.len, plan->is_piped ? stderr : stdout);
    hf_buf_free(&out);
}

static bool may_write(const struct plan *plan)
{
    struct stat from, to;

    if (plan->is_piped) {
        if (!isatty(STDOUT_FILENO))
            return true;
        return hf_tool_fail(false, "cannot write an RDB file to a terminal: redirect the output, or specify a file");
    }
    if (plan->in.from.archive && stat(plan->in.from.archive, &from) == 0 && stat(plan->out, &to) == 0 &&
        from.st_ino == to.st_ino && from.st_dev == to.st_dev)
        return hf_tool_fail(false, "%s is the input file: specify a different output file", plan->out);
    return hf_tool_may_write(plan->out, plan->replace);
}

static int open_input(struct hf_tool *tool, struct plan *plan, struct hf_show **show)
{
    if (plan->in.from.archive)
        return hf_tool_open_state(&plan->in, show);
    if (plan->is_piped)
        plan->in.replay.tmp = hf_tool_tmp_dir(plan->in.replay.tmp);
    return hf_tool_open_cluster(tool, &plan->in, plan->node, plan->is_stale, plan->is_piped ? "export" : plan->out,
                                show);
}

/* Writes the content from `show` or plan->shards, or else from the cluster. Returns the exit code or
 * EXPORT_NEEDS_COPY. */
static int write_file(struct hf_tool *tool, struct plan *plan, struct hf_show *show, uint64_t *index, uint64_t *bytes)
{
    char *part = hf_asprintf("%s.part", plan->out);
    int fd = open_part(part), code = HF_TOOL_FAILED;

    if (fd >= 0) {
        hf_tool_catch_signals();
        if (!show && !plan->shards)
            code = export_fetch_sqlite(tool, fd, part, plan->in.from.is_quiet, index);
        else if (write_content(plan, show, part, fd, index))
            code = HF_TOOL_OK;
        if (code != HF_TOOL_OK)
            hf_tool_remove_database(part);
        else if (!finish_file(plan, part, fd, bytes))
            code = HF_TOOL_FAILED;
        close(fd);
    }
    hf_free(part);
    return code;
}

static int write_output(struct hf_tool *tool, struct plan *plan, struct hf_show *show, uint64_t *index, uint64_t *bytes)
{
    if (!plan->is_piped)
        return write_file(tool, plan, show, index, bytes);
    if (!write_content(plan, show, "standard output", STDOUT_FILENO, index))
        return HF_TOOL_FAILED;
    *bytes = plan->rdb.bytes;
    return HF_TOOL_OK;
}

/* A temporary backup provides one instant of all shards. */
static int export_shards(struct hf_tool *tool, struct plan *plan, uint64_t *index, uint64_t *bytes)
{
    const char *tmp = plan->is_piped ? hf_tool_tmp_dir(plan->in.replay.tmp) : plan->in.replay.tmp;
    char *dir = tmp ? hf_asprintf("%s/export.%ld.shards", tmp, (long)getpid())
                    : hf_asprintf("%s.%ld.shards", plan->out, (long)getpid());
    struct hf_state_input in = plan->in;
    int code = hf_backup_shards(tool, &(struct hf_backup_target){.path = dir, .level = 1}, HF_BACKUP_NO_RECORDS, false);

    if (code == HF_TOOL_OK) {
        in.from.archive = dir;
        plan->shards = &in;
        code = write_output(tool, plan, NULL, index, bytes);
        plan->shards = NULL;
        hf_backup_set_delete(dir);
    }
    hf_free(dir);
    return code;
}

static int export_state(struct hf_tool *tool, struct plan *plan, uint64_t *index, uint64_t *bytes)
{
    const char *operand = plan->in.from.archive;
    struct hf_show *show = NULL;
    int code;

    if (plan->format == FORMAT_RDB && operand && !tool->tenant &&
        (hf_backup_set_is_one(operand) || hf_source_is_archive(operand))) {
        plan->shards = &plan->in;
        code = hf_moment_check(&plan->in.from);
        return code == HF_TOOL_OK ? write_output(tool, plan, NULL, index, bytes) : code;
    }
    if (plan->format == FORMAT_RDB && !plan->in.from.archive && !tool->tenant && !plan->node && !plan->is_stale) {
        if (!hf_tool_default_server(tool))
            return HF_TOOL_USAGE;
        tool->is_asking_password = false;
        if (!hf_tool_connect_any(tool))
            return HF_TOOL_NO_SERVER;
        if (hf_backup_is_sharded(tool))
            return export_shards(tool, plan, index, bytes);
        hf_tool_disconnect(tool);
    }
    code = open_input(tool, plan, &show);
    if (code != HF_TOOL_OK)
        return code;
    *index = hf_show_info(show)->meta.applied_index;
    code = write_output(tool, plan, show, index, bytes);
    hf_show_close(show);
    return code;
}

static int run(struct hf_tool *tool, struct plan *plan)
{
    uint64_t index = 0, bytes = 0;
    int code = EXPORT_NEEDS_COPY;

    if (!may_write(plan))
        return HF_TOOL_FAILED;
    if (plan->database && !plan->in.from.archive && !plan->node && !plan->is_stale) {
        code = hf_tool_default_server(tool) ? write_file(tool, plan, NULL, &index, &bytes) : HF_TOOL_USAGE;
        tool->is_asking_password = false;
    }
    if (code == EXPORT_NEEDS_COPY)
        code = export_state(tool, plan, &index, &bytes);
    if (code == HF_TOOL_OK)
        print_result(tool, plan, index, bytes);
    return code;
}

/* Returns what is wrong with the options, or NULL. */
static const char *complete_plan(struct plan *plan, const char *rdb, const char *sqlite, const char *target)
{
    const struct hf_moment_options *from = &plan->in.from;

    if ((rdb != NULL) + (sqlite != NULL) + (plan->out != NULL) != 1)
        return "usage: holdfast export [FILE|ARCHIVE] --rdb DUMP.rdb|- or --out PLAIN.db or --sqlite TABLES.db (see "
               "--help)";
    if (plan->database && !sqlite)
        return "holdfast: --sql-database applies only to --sqlite";
    plan->has_target = target != NULL;
    if ((target || plan->allows_loss) && !rdb)
        return "holdfast: --target and --allow-loss apply only to --rdb";
    if (target && !hf_export_parse_target(target, &plan->rdb.target))
        return "holdfast: --target takes redis-VERSION from 7.0 on or valkey-VERSION, such as redis-8 or valkey-9.1";
    if (from->archive && (plan->node || plan->is_stale))
        return "holdfast: --node and --stale apply only to the export of a running cluster";
    if (!from->archive && (hf_moment_is_given(from) || from->history || from->shard || from->key_file))
        return "holdfast: a moment, --history, --shard and --key-file need an archive or a backup as the input";
    if (from->archive && hf_backup_set_is_one(from->archive) && (hf_moment_is_given(from) || from->history))
        return "holdfast: a moment and --history need an archive as the input";
    if (sqlite && strcmp(sqlite, "-") == 0)
        return "holdfast: --sqlite needs the name of a file";
    if (rdb || sqlite) {
        plan->out = rdb ? rdb : sqlite;
        plan->format = rdb ? FORMAT_RDB : FORMAT_SQL_TABLES;
        plan->in.needs_store = true;
        plan->in.located = rdb ? NULL : plan->database ? plan->database : HF_PAGES_DEFAULT;
        plan->is_piped = strcmp(plan->out, "-") == 0;
    }
    return NULL;
}

int hf_tool_export(struct hf_tool *tool, int argc, char **argv)
{
    struct plan plan = {0};
    const char *rdb = NULL, *sqlite = NULL, *target = NULL, *problem;
    const struct hf_option options[] = {
        {"--out", .text = &plan.out},
        {"--rdb", .needs = "a file, or - for standard output", .text = &rdb},
        {"--sqlite", .needs = "a file", .text = &sqlite},
        {"--target", .needs = "a release such as redis-8 or valkey-9", .text = &target},
        {"--allow-loss", .flag = &plan.allows_loss},
        HF_SQL_DATABASE_OPTION(tool),
        {"--node", .text = &plan.node},
        {"--stale", .flag = &plan.is_stale},
        HF_STATE_INPUT_OPTIONS(&plan.in),
        {"--force", .flag = &plan.replace},
        {0},
    };
    int code;

    if (!hf_options_parse(tool, options, argc, argv, print_help, &plan.in.from.archive, 1, &code))
        return code;
    if ((plan.node || plan.is_stale) && hf_tool_refuses_tenant(tool, "--node or --stale"))
        return HF_TOOL_USAGE;
    plan.database = tool->sql_database;
    problem = complete_plan(&plan, rdb, sqlite, target);
    if (problem) {
        fprintf(stderr, "%s\n", problem);
        return HF_TOOL_USAGE;
    }
    if (tool->tenant && plan.in.from.archive)
        plan.in.located = plan.in.tenant = tool->tenant;
    return run(tool, &plan);
}
