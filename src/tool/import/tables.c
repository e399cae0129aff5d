/* tables.c: imports the SQL database, from an ordinary SQLite file or from a state. The cluster stores the pages as
 * they arrive and makes all of them visible with one command (sql/import.c), so a failed import changes nothing. */
#include "import/internal.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "base/sqlite_version.h"
#include "data/export_sqlite.h"
#include "dialect/missing.h"
#include "entry/entry.h"
#include "inspect/sqlite_file.h"
#include "sql/sql.h"
#include "tool/info.h"
#include "tool/sql_database.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

/* The pages come from a converted file, or else from a snapshot. */
struct transfer {
    struct import *im;
    int fd;
    struct hf_pages_snapshot *snapshot;
    struct hf_erasure erasure;    /* of the snapshot */
    struct hf_pages_sum original; /* of its pages that were read so far */
    struct hf_pages_state state;  /* the sum is that of the pages sent so far */
    uint64_t id;
    bool is_in_doubt;
    bool is_empty; /* the only page is generated */
    bool never_replaces;
};

/* ---- a SQLite file ----------------------------------------------------------------------------------------- */

bool import_is_sqlite_file(const char *path)
{
    static const char magic[16] = "SQLite format 3";
    char first[sizeof magic];
    struct stat st;
    int fd = stat(path, &st) == 0 && S_ISREG(st.st_mode) ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    bool is_one = fd >= 0 && read(fd, first, sizeof first) == sizeof first && memcmp(first, magic, sizeof magic) == 0;

    if (fd >= 0)
        close(fd);
    return is_one;
}

bool import_is_empty_file(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_size == 0;
}

static bool show_conversion(void *data, bool is_checking, uint64_t done, uint64_t total)
{
    struct hf_tool_progress *progress = data;

    if (is_checking && progress->total != 0) {
        hf_tool_progress_step(progress, progress->total);
        hf_tool_progress_end(progress);
        if (!progress->is_quiet)
            fprintf(stderr, "checking the integrity of the copy\n");
        hf_tool_progress_begin(progress, "checking", 0, true, true);
    } else if (!is_checking && total != 0) {
        progress->total = total;
        hf_tool_progress_step(progress, done);
    }
    return !hf_tool_is_stopped();
}

static void print_missing(void *data, const char *table, const char *message)
{
    (void)data;
    hf_tool_printable_error(
        "the table %.100s (%.100s) was not checked; only a program that uses the SQLite extension can %s", table,
        message, hf_dialect_is_missing(message) ? "write to it" : "change all of its rows");
}

static void print_unfinished(void *data, const char *table)
{
    (void)data;
    hf_tool_printable_error(
        "the table %.127s was checked only in part, because SQLite has reached its limit of complaints", table);
}

/* Adds the voter, if the line of INFO describes one. */
static void add_voter(struct hf_dialect_members *voters, const char *line)
{
    static const char field[] = ",sqlite_version=";
    size_t len = strcspn(line, "\r\n");
    const char *version = memmem(line, len, field, strlen(field));
    uint64_t id = strncmp(line, "member", 6) == 0 ? strtoull(line + 6, NULL, 10) : 0;

    if (id != 0 && memmem(line, len, ",role=voter,", 12) != NULL)
        hf_dialect_add_member(voters, id, version != NULL ? hf_sqlite_version_parse(version + strlen(field)) : 0);
}

/* For a user who may not run INFO, the voters count as being like this program. Returns false if no node answers. */
static bool read_voters(struct import *im, struct hf_dialect_members *voters)
{
    redisReply *info = import_call(im, WORDS(W("INFO")));
    char text[16];

    if (info != NULL && info->type == REDIS_REPLY_STRING) {
        hf_info_text(info, "sqlite_version", text, sizeof text);
        if (hf_slice_is(hf_info_field(info, "member_role"), "voter"))
            hf_dialect_add_member(voters, hf_info_number(info, "raft_node_id"), hf_sqlite_version_parse(text));
        for (const char *end = strchr(info->str, '\n'); end != NULL; end = strchr(end + 1, '\n'))
            add_voter(voters, end + 1);
    }
    freeReplyObject(info);
    return info != NULL;
}

/* Leaves t->fd on the converted copy, which has no name afterwards. */
static bool convert(struct transfer *t, const char *path, const char *name, const char *tmp,
                    const struct hf_dialect_members *voters)
{
    const char *slash = strrchr(path, '/');
    char *copy =
        tmp ? hf_asprintf("%s/%s.import-XXXXXX", tmp, slash ? slash + 1 : path) : hf_asprintf("%s.import-XXXXXX", path);
    struct hf_tool_progress progress;
    char why[HF_WHY_BYTES] = "";
    struct stat st = {0};
    int err;

    t->fd = mkostemp(copy, O_CLOEXEC);
    if (t->fd < 0) {
        hf_tool_error("cannot create %s: %s%s", copy, strerror_r(errno, why, sizeof why),
                      tmp ? "" : "; --tmp DIR puts the temporary copy elsewhere");
        hf_free(copy);
        return false;
    }
    hf_tool_progress_begin(&progress, "copying", 0, true, t->im->plan->is_quiet);
    err = hf_sqlite_file_convert(
        path, name, copy,
        &(struct hf_sqlite_file_progress){show_conversion, print_missing, print_unfinished, &progress}, voters, why,
        sizeof why);
    hf_tool_progress_end(&progress);
    hf_tool_remove_database(copy);
    hf_free(copy);
    if (err == 0 && fstat(t->fd, &st) == 0)
        t->state.n_pages = (uint32_t)(st.st_size / HF_PAGE_SIZE);
    if (err != 0)
        hf_tool_printable_error("%s; nothing was imported", why);
    return err == 0;
}

/* ---- sending ----------------------------------------------------------------------------------------------- */

static bool read_pages(struct transfer *t, uint32_t first, uint32_t n, struct hf_buf *out)
{
    out->len = 0;
    for (uint32_t number = first; number - first < n; number++, out->len += HF_PAGE_BYTES) {
        uint8_t *page = hf_buf_reserve(out, HF_PAGE_BYTES);
        int err = t->snapshot ? hf_pages_read(t->snapshot, number, page) : 0;

        if (t->is_empty)
            hf_sqlite_file_empty_page(page);
        else if (!t->snapshot && pread(t->fd, page, HF_PAGE_BYTES, (off_t)(number - 1) * HF_PAGE_SIZE) != HF_PAGE_BYTES)
            err = HF_E_IO;
        if (err != 0) {
            hf_tool_error("cannot read page %" PRIu32 " of the source: %s", number, hf_strerror(err));
            t->im->exit = HF_TOOL_FAILED;
            return false;
        }
        if (t->snapshot) {
            hf_pages_sum_change(&t->original, number, NULL, page);
            (void)hf_erasure_apply(&t->erasure, number, page);
        }
        hf_pages_sum_change(&t->state.sum, number, NULL, page);
    }
    return true;
}

static void add_command(const struct transfer *t, const char *subcommand, uint32_t number, struct hf_slice bytes)
{
    struct hf_slice words[8] = {W("SQL.IMPORT"), W(subcommand), NUMBER(t->id), NUMBER(number), bytes};
    const char *database = t->im->tool->sql_database;
    size_t n = 5;

    if (t->im->plan->existing == IMPORT_REPLACE && !t->never_replaces)
        words[n++] = W("REPLACE");
    if (hf_tool_is_named_database(database)) {
        words[n++] = W("DATABASE");
        words[n++] = W(database);
    }
    hf_tool_add(&t->im->request, words, n);
}

static bool call(struct transfer *t, const char *subcommand, uint32_t number, struct hf_slice bytes)
{
    const char *database = t->im->tool->sql_database;
    const char *advice = t->snapshot ? "" : ", and --add keeps them";
    redisReply *reply;

    add_command(t, subcommand, number, bytes);
    reply = import_reply(t->im);
    if (hf_tool_is_error(reply, "EXISTS") && t->never_replaces)
        hf_tool_error("the database already has tables, and a file of zero bytes never replaces them");
    else if (hf_tool_is_error(reply, "EXISTS") && hf_tool_is_named_database(database))
        hf_tool_error("the database %s already has tables; --existing replace replaces ALL of them%s", database,
                      advice);
    else if (hf_tool_is_error(reply, "EXISTS"))
        hf_tool_error("the cluster already has SQL tables; --existing replace replaces ALL of them%s", advice);
    else if (hf_tool_is_error(reply, NULL))
        hf_tool_error("%s", reply->str);
    if (hf_tool_is_error(reply, NULL))
        t->im->exit = HF_TOOL_FAILED;
    freeReplyObject(reply);
    return t->im->exit == HF_TOOL_OK;
}

static bool send_pages(struct transfer *t)
{
    struct hf_tool_progress progress;
    struct hf_buf pages = {0};
    bool is_ok = true;

    hf_tool_progress_begin(&progress, "importing", (uint64_t)t->state.n_pages * HF_PAGE_SIZE, true,
                           t->im->plan->is_quiet);
    for (uint32_t done = 0, n; is_ok && done < t->state.n_pages; done += n) {
        n = t->state.n_pages - done < HF_SQL_IMPORT_PAGES_MAX ? t->state.n_pages - done : HF_SQL_IMPORT_PAGES_MAX;
        is_ok = read_pages(t, done + 1, n, &pages) && call(t, "PAGES", done + 1, hf_buf_slice(&pages));
        hf_tool_progress_step(&progress, (uint64_t)(done + (is_ok ? n : 0)) * HF_PAGE_SIZE);
        hf_crash_point("import-pages");
    }
    hf_tool_progress_end(&progress);
    hf_buf_free(&pages);
    if (is_ok && t->snapshot && !hf_pages_sum_eq(t->original, t->snapshot->state.sum)) {
        hf_tool_error("the source is damaged: its SQL pages do not match their checksum");
        t->im->exit = HF_TOOL_FAILED;
    }
    return t->im->exit == HF_TOOL_OK;
}

/* Frees the space now. If this fails, the cluster does so after HF_PAGES_AHEAD_MS. */
static void abandon(const struct transfer *t)
{
    redisContext *link = t->im->tool->link;
    struct hf_tool_request *r = &t->im->request;
    void *reply = NULL;

    add_command(t, "PAGES", 1, W(""));
    if (link && !link->err && redisAppendFormattedCommand(link, (const char *)r->bytes.data, r->bytes.len) == REDIS_OK)
        (void)redisGetReply(link, &reply);
    freeReplyObject(reply);
    hf_tool_discard(r);
}

static bool finish(struct transfer *t)
{
    uint8_t sum[16];

    hf_store_u64(sum, t->state.sum.half[0]);
    hf_store_u64(sum + 8, t->state.sum.half[1]);
    t->im->is_repeated = false;
    if (call(t, "FINISH", t->state.n_pages, hf_slice(sum, sizeof sum)))
        return true;
    t->is_in_doubt = t->im->is_repeated;
    return false;
}

/* This program's SQLite may be newer than that of the nodes. */
static void check_schema(struct import *im)
{
    redisReply *reply = import_call_sql(im, WORDS(W("SQL.QUERY"), W("SELECT count(*) FROM sqlite_schema")));

    if (hf_tool_is_error(reply, NULL) && strstr(reply->str, "malformed")) {
        hf_tool_error("the tables were imported, but the cluster's SQLite cannot read their schema; "
                      "upgrade it, or import a file without the newer syntax");
        im->exit = HF_TOOL_FAILED;
    }
    freeReplyObject(reply);
}

static void print_result(const struct transfer *t)
{
    uint64_t bytes = (uint64_t)t->state.n_pages * HF_PAGE_SIZE;
    bool is_dry = t->im->plan->is_dry;
    char size[32];

    hf_tool_format_bytes(size, sizeof size, bytes);
    if (t->im->tool->style == HF_TOOL_JSON)
        printf("{\"sql_bytes\":%" PRIu64 ",\"dry_run\":%s}\n", bytes, is_dry ? "true" : "false");
    else
        printf("%s a SQL database of %s\n", is_dry ? "would import" : "imported", size);
}

static int run(struct transfer *t)
{
    struct import *im = t->im;

    if (t->state.n_pages == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "the source has no SQL tables; nothing was imported");
    if (getrandom(&t->id, sizeof t->id, 0) != (ssize_t)sizeof t->id)
        return HF_TOOL_FAILED;
    t->id = t->id >> 1 | 1;
    if (!im->plan->is_dry && !(send_pages(t) && finish(t))) {
        abandon(t);
        if (!im->plan->is_staged)
            hf_tool_error("%s", t->is_in_doubt ? "the import may have completed; query the tables to find out"
                                               : "the cluster's tables are unchanged");
        return t->is_in_doubt ? HF_TOOL_NO_ANSWER : im->exit;
    }
    im->sql_bytes = (uint64_t)t->state.n_pages * HF_PAGE_SIZE;
    if (!im->plan->is_staged)
        print_result(t);
    if (!im->plan->is_dry)
        check_schema(im);
    return im->exit == HF_TOOL_FAILED ? HF_TOOL_FAILED : HF_TOOL_OK;
}

/* The file has passed its checks. A new database is never dropped, because another client may have written to it.
 * A file may be the export of another database, which is likely if it brings the first triggers that send commands. */
static int create_and_run(struct transfer *t)
{
    struct hf_tool *tool = t->im->tool;
    bool may_be_copy = hf_tool_is_named_database(tool->sql_database) && !t->im->plan->copy && !t->im->plan->is_dry &&
                       !import_has_commands(tool, tool->sql_database);
    bool is_new = t->state.n_pages != 0 && import_create_if_absent(t->im);
    int code = t->im->exit == HF_TOOL_OK ? run(t) : t->im->exit;

    if (is_new && code != HF_TOOL_OK)
        hf_tool_error("the database %s was created, and remains", tool->sql_database);
    if (may_be_copy && code == HF_TOOL_OK)
        hf_import_protect_source(tool, tool->sql_database);
    return code;
}

int import_sqlite_file(struct import *im, const char *path, const char *name, const char *tmp)
{
    struct transfer t = {.im = im, .never_replaces = import_is_empty_file(name)};
    struct hf_dialect_members voters = {0};
    int code;

    if (!read_voters(im, &voters))
        return im->exit;
    code = convert(&t, path, name, tmp, &voters) ? create_and_run(&t) : HF_TOOL_FAILED;
    if (t.fd >= 0)
        close(t.fd);
    return code;
}

/* A database that was never written has no pages. If it was selected by name, the import must still empty the one in
 * the cluster. */
int import_snapshot(struct import *im, struct hf_pages_snapshot *snapshot)
{
    struct transfer t = {.im = im, .snapshot = snapshot, .state.n_pages = snapshot->state.n_pages};
    int code, err = 0;

    if (t.state.n_pages == 0 && im->tool->sql_database)
        t = (struct transfer){.im = im, .is_empty = true, .state.n_pages = 1};
    else if (!im->plan->is_dry)
        err = export_plan_erasure(snapshot, &t.erasure);
    code = err == 0 ? run(&t) : hf_tool_fail(HF_TOOL_FAILED, "cannot read the source: %s", hf_strerror(err));
    hf_erasure_free(&t.erasure);
    return code;
}
