/* sqlite_file.c: see sqlite_file.h. VACUUM INTO takes the page size, the reserved bytes and auto_vacuum of its target
 * from the pending settings of the source's connection, and never makes it a WAL database. */
#include "inspect/sqlite_file.h"

#include "base/mem.h"
#include "dialect/complaints.h"
#include "dialect/computed.h"
#include "dialect/missing.h"
#include "disk/file.h"
#include "inspect/bare_trees.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define STEPS_A_REPORT 2000
#define PAGES_A_REPORT 1000
#define BUSY_MS        10000

/* Each of these queries returns the reason for a refusal, or no row. */
static const char *const refusals[] = {
    "SELECT 'it is the state database of a Holdfast node; import a backup with --tables, or use `holdfast export "
    "--sqlite`' FROM temp.pragma_application_id WHERE application_id = 0x48467374",
    "SELECT 'its text is in ' || encoding || ', and only UTF-8 is supported; use --add, or import its .dump' "
    "FROM temp.pragma_encoding WHERE encoding != 'UTF-8'",
    "SELECT 'it has a ' || type || ' named hf_commands, which would hide the built-in table; drop it first' "
    "FROM sqlite_schema WHERE name = 'hf_commands' COLLATE NOCASE AND type IN ('table', 'view')",
};

struct conversion {
    struct refusal r;
    const struct hf_sqlite_file_progress *progress;
    const char *to;
    uint64_t total;
    bool is_checking;
    bool allows_missing; /* the schema may use the functions of a program */
};

static int report(void *data)
{
    const struct conversion *c = data;
    struct stat st;
    uint64_t done = !c->is_checking && stat(c->to, &st) == 0 ? (uint64_t)st.st_size : c->total;

    return !c->progress->report(c->progress->data, c->is_checking, done < c->total ? done : c->total, c->total);
}

/* Reports whether the last statement has failed only because it needs the database's program. In the check, damage has
 * other codes, so an expression has failed for a value that the program's SQLite can read, such as JSONB. */
static bool needs_program(const struct conversion *c)
{
    return c->allows_missing && (hf_dialect_is_missing(sqlite3_errmsg(c->r.db)) ||
                                 (c->is_checking && sqlite3_errcode(c->r.db) == SQLITE_ERROR));
}

static int fail(const struct conversion *c, int sqlite_rc, const char *doing)
{
    struct hf_buf message = {0};

    hf_buf_printf(&message, "%s", sqlite3_errmsg(c->r.db));
    if (!c->allows_missing && hf_dialect_is_missing(sqlite3_errmsg(c->r.db)))
        hf_buf_printf(&message, " (feature level 7 allows that)");
    /* The explanation replaces the connection's error. */
    if (!needs_program(c) && ((sqlite_rc & 0xff) == SQLITE_ERROR || (sqlite_rc & 0xff) == SQLITE_CORRUPT))
        hf_dialect_explain_schema(c->r.db, &message);
    snprintf(c->r.why, c->r.why_size, "%s %s: %.*s", doing, c->r.path, (int)message.len, (const char *)message.data);
    hf_buf_free(&message);
    if ((sqlite_rc & 0xff) == SQLITE_INTERRUPT)
        return HF_E_CANCELED;
    return (sqlite_rc & 0xff) == SQLITE_ERROR ? HF_E_INVALID : disk_translate(sqlite_rc);
}

static int refuse(const struct conversion *c, const char *reason)
{
    snprintf(c->r.why, c->r.why_size, "cannot import %s: %s", c->r.path, reason);
    return HF_E_INVALID;
}

static int open_file(struct conversion *c, const char *path, const char *mode)
{
    char *uri = disk_make_uri(path, mode);
    int rc;

    sqlite3_close(c->r.db);
    rc = sqlite3_open_v2(uri, &c->r.db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI, NULL);
    hf_free(uri);
    if (rc == SQLITE_OK)
        rc = hf_dialect_add(c->r.db, NULL);
    if (rc != SQLITE_OK)
        return fail(c, rc, "cannot open");
    sqlite3_busy_timeout(c->r.db, BUSY_MS);
    sqlite3_db_config(c->r.db, SQLITE_DBCONFIG_ENABLE_FTS3_TOKENIZER, 0, NULL);
    sqlite3_progress_handler(c->r.db, STEPS_A_REPORT, report, c);
    return 0;
}

static int check(const struct conversion *c, const char *sql)
{
    sqlite3_stmt *st = NULL;
    int err = 0, rc = sqlite3_prepare_v2(c->r.db, sql, -1, &st, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_step(st);
    if (rc != SQLITE_DONE)
        err = rc == SQLITE_ROW ? refuse(c, (const char *)sqlite3_column_text(st, 0)) : fail(c, rc, "cannot read");
    sqlite3_finalize(st);
    return err;
}

static int add_name(void *names, int n, char **values, char **columns)
{
    (void)n, (void)columns;
    hf_buf_put(names, values[0], strlen(values[0]) + 1);
    return 0;
}

/* Another library may have computed the indexes in `computed`. The copy has no record, so the leader verifies them. */
static bool is_damage(const char *message, struct hf_slice computed)
{
    for (size_t at = 0; at < computed.len; at += strlen((const char *)computed.ptr + at) + 1)
        if (hf_complaint_is_about_index(message, (const char *)computed.ptr + at))
            return false;
    return hf_complaint_is_damage(message);
}

/* Checks the whole database if `table` is NULL. The table-valued form of the pragma cannot raise the limit of 100
 * messages, because newer libraries take its argument for the name of a table. */
static int find_damage(const struct conversion *c, const char *table, struct hf_slice computed)
{
    char *sql = table ? sqlite3_mprintf("PRAGMA integrity_check(%Q)", table)
                      : sqlite3_mprintf("PRAGMA integrity_check(" HF_COMPLAINTS_ALL ")");
    sqlite3_stmt *st = NULL;
    uint64_t n_complaints = 0;
    int err = 0, rc = sql ? sqlite3_prepare_v2(c->r.db, sql, -1, &st, NULL) : SQLITE_NOMEM;

    while (st && err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        const char *message = (const char *)sqlite3_column_text(st, 0);

        n_complaints += strcmp(message, "ok") != 0;
        if (is_damage(message, computed)) {
            char *reason = hf_asprintf("it is damaged: %s", message);

            err = refuse(c, reason);
            hf_free(reason);
        }
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = fail(c, rc, "cannot read");
    if (err == 0 && table != NULL && n_complaints >= hf_complaints_max(table))
        c->progress->note_unfinished(c->progress->data, table);
    sqlite3_finalize(st);
    sqlite3_free(sql);
    return err;
}

static int check_each_table(const struct conversion *c, struct hf_slice computed)
{
    sqlite3_stmt *st = NULL;
    int err = 0, rc = sqlite3_prepare_v2(
                     c->r.db, "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0", -1, &st, NULL);

    while (st && err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        const char *table = (const char *)sqlite3_column_text(st, 0);

        err = find_damage(c, table, computed);
        if (err != 0 && table != NULL && needs_program(c)) {
            c->progress->note_missing(c->progress->data, table, sqlite3_errmsg(c->r.db));
            err = 0;
        }
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = fail(c, rc, "cannot read");
    sqlite3_finalize(st);
    return err;
}

static int check_integrity(const struct conversion *c)
{
    static const char sql[] = "SELECT name FROM sqlite_master m WHERE " HF_COMPUTED_INDEX_SQL;
    struct hf_buf computed = {0};
    int rc = sqlite3_exec(c->r.db, sql, add_name, &computed, NULL);
    int err = rc == SQLITE_OK ? find_damage(c, NULL, hf_buf_slice(&computed)) : fail(c, rc, "cannot read");

    if (err != 0 && needs_program(c))
        err = check_each_table(c, hf_buf_slice(&computed));
    hf_buf_free(&computed);
    return err;
}

/* Only its program can use or drop a virtual table whose module the cluster lacks. The list is that of engine/guard.c.
 */
static int check_modules(const struct conversion *c)
{
    static const char *modules[] = {"fts5", "fts5vocab", "rtree", "rtree_i32", NULL};
    sqlite3_stmt *st = NULL;
    int err = 0, rc = sqlite3_drop_modules(c->r.db, modules);

    if (rc == SQLITE_OK)
        rc = sqlite3_prepare_v2(c->r.db, "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage = 0",
                                -1, &st, NULL);
    while (st && err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        char *sql = sqlite3_mprintf("SELECT 1 FROM \"%w\" LIMIT 0", sqlite3_column_text(st, 0));
        bool has_failed = sql && sqlite3_exec(c->r.db, sql, NULL, NULL, NULL) != SQLITE_OK;

        if (has_failed && needs_program(c)) {
            c->progress->note_missing(c->progress->data, (const char *)sqlite3_column_text(st, 0),
                                      sqlite3_errmsg(c->r.db));
        } else if (has_failed) {
            struct hf_buf reason = {0};

            hf_buf_printf(&reason, "the cluster could not use the virtual table %s (%s)", sqlite3_column_text(st, 0),
                          sqlite3_errmsg(c->r.db));
            hf_dialect_explain(hf_slice(sqlite3_column_text(st, 1), (size_t)sqlite3_column_bytes(st, 1)), &reason);
            hf_buf_printf(&reason, "; drop it first%c", 0);
            err = refuse(c, (const char *)reason.data);
            hf_buf_free(&reason);
        }
        sqlite3_free(sql);
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = fail(c, rc, "cannot read");
    sqlite3_finalize(st);
    return err;
}

static int copy(struct conversion *c)
{
    char *uri = disk_make_uri(c->to, "mode=rwc");
    char *sql = sqlite3_mprintf("PRAGMA synchronous = OFF; VACUUM INTO %Q", uri);
    int64_t pages = 0, free_pages = 0, page_size = 0;
    int reserve = HF_PAGE_RESERVE, rc = disk_query_int(c->r.db, "PRAGMA page_count", &pages);

    if (rc == SQLITE_OK)
        rc = disk_query_int(c->r.db, "PRAGMA freelist_count", &free_pages);
    if (rc == SQLITE_OK)
        rc = disk_query_int(c->r.db, "PRAGMA page_size", &page_size);
    c->total = (uint64_t)((pages - free_pages) * page_size);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(c->r.db, "PRAGMA page_size = 4096; PRAGMA auto_vacuum = NONE", NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_file_control(c->r.db, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserve);
    if (rc == SQLITE_OK && reserve <= (int)HF_PAGE_RESERVE)
        rc = sql ? sqlite3_exec(c->r.db, sql, NULL, NULL, NULL) : SQLITE_NOMEM;
    sqlite3_free(sql);
    hf_free(uri);
    if (rc == SQLITE_OK && reserve > (int)HF_PAGE_RESERVE)
        return refuse(c, "its pages have more than 96 reserved bytes; use --add, or import its .dump");
    return rc == SQLITE_OK ? 0 : fail(c, rc, "cannot make a temporary copy of");
}

/* SQLite omits the CHECK constraints of a read-only file, and older versions then copy such a table by INSERT. That
 * fails for generated columns, and computes indexes without the date functions of dialect.h. */
static bool needs_writable_source(const struct conversion *c)
{
    int64_t n = 0;

    (void)disk_query_int(
        c->r.db,
        "SELECT count(*) FROM sqlite_schema t WHERE type = 'table' AND rootpage > 0 AND sql LIKE "
        "'%check%' AND (EXISTS (SELECT 1 FROM temp.pragma_table_xinfo(t.name) WHERE hidden) OR EXISTS "
        "(SELECT 1 FROM temp.pragma_index_list(t.name) i, temp.pragma_index_xinfo(i.name) WHERE partial OR cid = "
        "-2))",
        &n);
    return n != 0;
}

static int duplicate(struct conversion *c, const char *path)
{
    char *uri = disk_make_uri(path, "mode=rw");
    sqlite3_backup *backup = NULL;
    sqlite3 *target;
    int rc = sqlite3_open_v2(uri, &target, SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_exec(target, "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF", NULL, NULL, NULL);
    if (rc == SQLITE_OK) /* all steps read the same state */
        rc = sqlite3_exec(c->r.db, "BEGIN; SELECT count(*) FROM sqlite_schema", NULL, NULL, NULL);
    if (rc == SQLITE_OK && (backup = sqlite3_backup_init(target, "main", c->r.db, "main")) == NULL)
        rc = sqlite3_errcode(target);
    while (rc == SQLITE_OK)
        rc = report(c) ? SQLITE_INTERRUPT : sqlite3_backup_step(backup, PAGES_A_REPORT);
    (void)sqlite3_backup_finish(backup);
    sqlite3_close(target);
    hf_free(uri);
    if (rc == SQLITE_DONE)
        return 0;
    snprintf(c->r.why, c->r.why_size, "cannot make a temporary copy of %s: %s", c->r.path, sqlite3_errstr(rc));
    return rc == SQLITE_INTERRUPT ? HF_E_CANCELED : disk_translate(rc);
}

/* The file is temporary, so it needs no journal. */
static int edit(struct conversion *c, const char *path, const char *sql)
{
    int rc, err = open_file(c, path, "mode=rw");

    if (err != 0)
        return err;
    rc = sqlite3_exec(c->r.db, "PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF", NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(c->r.db, sql, NULL, NULL, NULL);
    return rc == SQLITE_OK ? 0 : fail(c, rc, "cannot make a temporary copy of");
}

static int copy_from_duplicate(struct conversion *c, bool is_bare)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
    char *path = hf_asprintf("%s.XXXXXX", c->to);
    int fd = mkostemp(path, O_CLOEXEC), err = fd >= 0 ? 0 : hf_err_from_errno(errno);

    if (err != 0) {
        snprintf(c->r.why, c->r.why_size, "cannot create %s: %s", path, hf_strerror(err));
        hf_free(path);
        return err;
    }
    close(fd);
    err = duplicate(c, path);
    if (err == 0)
        err = edit(c, path, is_bare ? STRIP_SCHEMA_SQL : "");
    if (err == 0)
        err = copy(c);
    if (err == 0 && is_bare)
        err = edit(c, c->to, RESTORE_SCHEMA_SQL);
    sqlite3_close(c->r.db);
    c->r.db = NULL;
    (void)vfs->xDelete(vfs, path, 0);
    hf_free(path);
    return err;
}

/* A missing function or collation ends VACUUM before it has copied any rows, and leaves its target empty. */
static int copy_as_needed(struct conversion *c)
{
    if (!needs_writable_source(c)) {
        int err = copy(c);

        if (err == 0 || !needs_program(c))
            return err;
    }
    return copy_from_duplicate(c, c->allows_missing);
}

static int check_members(const struct conversion *c, const struct hf_dialect_members *members)
{
    struct hf_buf reason = {0};
    int err = 0;

    if (!hf_dialect_check_schema(c->r.db, members, &reason)) {
        hf_buf_put_u8(&reason, 0);
        err = refuse(c, (const char *)reason.data);
    }
    hf_buf_free(&reason);
    return err;
}

/* Returns -1 if there is no WAL. It is next to the file itself, not next to a symbolic link. */
static off_t wal_bytes(const char *path)
{
    char real[PATH_MAX];
    char *wal = hf_asprintf("%s-wal", realpath(path, real) ? real : path);
    struct stat st;
    off_t bytes = stat(wal, &st) == 0 ? st.st_size : -1;

    hf_free(wal);
    return bytes;
}

bool hf_sqlite_file_has_wal(const char *path)
{
    return wal_bytes(path) >= 0;
}

/* Another program may have opened the database meanwhile. SQLite deletes the files only if none has. */
void hf_sqlite_file_drop_wal(const char *path)
{
    char *uri = disk_make_uri(path, "mode=rw");
    sqlite3 *db = NULL;

    if (wal_bytes(path) == 0 && sqlite3_open_v2(uri, &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI, NULL) == SQLITE_OK)
        (void)sqlite3_exec(db, "PRAGMA schema_version", NULL, NULL, NULL);
    sqlite3_close(db);
    hf_free(uri);
}

int hf_sqlite_file_convert(const char *path, const char *name, const char *to,
                           const struct hf_sqlite_file_progress *progress, const struct hf_dialect_members *members,
                           char *why, size_t why_size)
{
    struct conversion c = {
        .r = {name, NULL, false, why, why_size}, .progress = progress, .to = to, .allows_missing = true};
    bool had_wal = hf_sqlite_file_has_wal(path);
    int err = open_file(&c, path, "mode=ro");

    if (err == 0)
        err = check_members(&c, members);
    for (size_t i = 0; err == 0 && i < sizeof refusals / sizeof refusals[0]; i++)
        err = check(&c, refusals[i]);
    if (err == 0)
        err = check_modules(&c);
    if (err == 0)
        err = copy_as_needed(&c);
    c.is_checking = true;
    if (err == 0)
        err = open_file(&c, to, "mode=ro");
    if (err == 0)
        err = check_integrity(&c);
    sqlite3_close(c.r.db);
    if (!had_wal)
        hf_sqlite_file_drop_wal(path);
    return err;
}

/* See https://sqlite.org/fileformat.html */
void hf_sqlite_file_empty_page(uint8_t *page)
{
    static const uint8_t format[] = {HF_PAGE_SIZE >> 8, 0, 1, 1, HF_PAGE_RESERVE, 64, 32, 32};
    static const uint8_t schema[] = {13, 0, 0, 0, 0, HF_PAGE_BYTES >> 8, HF_PAGE_BYTES & 0xff};

    memset(page, 0, HF_PAGE_BYTES);
    memcpy(page, "SQLite format 3", 16);
    memcpy(page + 16, format, sizeof format);
    page[31] = 1; /* the number of pages */
    memcpy(page + 100, schema, sizeof schema);
}
