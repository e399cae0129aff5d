/* show.c: opens a closed database file and runs users' statements on it.
 *
 * The file is opened as immutable, which leaves no trace. If it has a WAL, which holds part of the state, SQLite
 * instead reads both files without locks, keeps the WAL index on the heap, and does not checkpoint on close. Neither
 * mode keeps other processes from writing, so the files are checked for changes before and after a query. */
#include "inspect/show_internal.h"

#include "base/mem.h"
#include "base/open.h"
#include "dialect/dialect.h"
#include "disk/runs.h"
#include "pipeline/call.h"
#include "store/settings.h"
#include "store/verify.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PAGE_CACHE_KIB 16384
/* The bytes of a database file that SQLite locks: PENDING_BYTE and those after it. */
#define LOCKS_AT    0x40000000
#define LOCKS_BYTES 512

/* ---- the file ------------------------------------------------------------------------------------------- */

/* Returns -1 if the file is missing or empty. */
static int open_beside(const char *path, const char *suffix, struct stat *st)
{
    char *name = hf_asprintf("%s%s", path, suffix);
    int fd = hf_open(name, O_RDONLY | O_CLOEXEC, 0);

    hf_free(name);
    if (fd >= 0 && fstat(fd, st) == 0 && st->st_size > 0)
        return fd;
    if (fd >= 0)
        close(fd);
    return -1;
}

/* A process that reads or writes the database holds a lock on it. A running node always does. */
static bool is_in_use(int fd)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = LOCKS_AT, .l_len = LOCKS_BYTES};

    return fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

static int open_files(struct hf_show *s, const struct refusal *r)
{
    char reason[128];

    s->fd = hf_open(s->path, O_RDONLY | O_CLOEXEC, 0);
    if (s->fd < 0 || fstat(s->fd, &s->as_of) != 0)
        return disk_refuse(r, hf_err_from_errno(errno), strerror_r(errno, reason, sizeof reason));
    if (!S_ISREG(s->as_of.st_mode))
        return disk_refuse(r, HF_E_INVALID, "this is not a file");
    if (s->as_of.st_size == 0)
        return disk_refuse(r, HF_E_INVALID, "the file is empty");
    if (is_in_use(s->fd)) {
        snprintf(r->why, r->why_size,
                 "%s: a running node, or another program, has this database open; inspect a backup instead: holdfast "
                 "backup --out FILE",
                 r->path);
        return HF_E_LOCKED;
    }
    if (disk_needs_rollback(s->path, NULL))
        return disk_refuse(r, HF_E_INVALID,
                           "it has a -journal file: a program was stopped while it wrote this copy; make another one");
    s->wal_fd = open_beside(s->path, "-wal", &s->wal_as_of);
    return 0;
}

static bool is_same(int fd, const struct stat *then)
{
    struct stat now;

    return fd < 0 || (fstat(fd, &now) == 0 && now.st_size == then->st_size &&
                      now.st_mtim.tv_sec == then->st_mtim.tv_sec && now.st_mtim.tv_nsec == then->st_mtim.tv_nsec);
}

int hf_show_check_unchanged(const struct hf_show *s, char *why, size_t why_size)
{
    if (is_same(s->fd, &s->as_of) && is_same(s->wal_fd, &s->wal_as_of))
        return 0;
    snprintf(why, why_size,
             "%s was changed while it was read, so this may be wrong: its node was started, or a copy was not complete",
             s->path);
    return HF_E_AGAIN;
}

static int open_database(struct hf_show *s, struct refusal *r)
{
    /* Write access is for the file that an export attaches. The main file is opened with mode=ro. */
    int flags =
        SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE;
    char *uri = disk_make_uri(s->path, s->wal_fd < 0 ? "mode=ro&immutable=1" : "mode=ro"), sql[200];
    int rc = vfs_connect(uri, &s->db, flags, s->wal_fd < 0 ? NULL : "unix-none");

    hf_free(uri);
    r->db = s->db;
    if (rc == SQLITE_OK)
        rc = hf_dialect_add(s->db, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_db_config(s->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    if (rc == SQLITE_OK && s->wal_fd >= 0)
        rc = sqlite3_exec(s->db, "PRAGMA locking_mode = EXCLUSIVE", NULL, NULL, NULL);
    snprintf(sql, sizeof sql, "PRAGMA cache_size = -%d; PRAGMA cell_size_check = ON; PRAGMA trusted_schema = OFF",
             PAGE_CACHE_KIB);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(s->db, sql, NULL, NULL, NULL);
    if ((rc & 0xff) == SQLITE_NOTADB)
        return disk_refuse(r, HF_E_INVALID, "this is neither a state database nor a backup");
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, rc, "cannot open the state database");
    return disk_identify(r, NULL);
}

static int read_offset(struct hf_show *s)
{
    sqlite3_stmt *st = NULL;
    int rc =
        sqlite3_prepare_v2(s->db, "SELECT value FROM settings WHERE name = '" HF_SETTING_OFFSET "'", -1, &st, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_step(st);
    if (rc == SQLITE_ROW) {
        struct hf_slice value = hf_slice(sqlite3_column_blob(st, 0), (size_t)sqlite3_column_bytes(st, 0));

        (void)hf_parse_int64(value, &s->wall_offset_ms);
    }
    sqlite3_finalize(st);
    return rc == SQLITE_ROW || rc == SQLITE_DONE ? SQLITE_OK : rc;
}

static int read_facts(struct hf_show *s, const struct refusal *r, uint32_t level_max)
{
    struct facts facts = {0};
    struct settings settings = {0};
    struct places places;
    int64_t has_settings = 0, has_leases = 0, pages = 0, page_bytes = 0;
    int rc = SQLITE_OK, err = disk_read_facts(r, &facts);

    if (err == 0)
        err = settings_load(r, &settings);
    if (err == 0)
        err = settings_level(r, &settings, &s->info.level);
    if (err == 0 && !places_read(&settings, &places))
        err = disk_refuse(r, HF_E_CORRUPT, "setting \"databases\" is invalid");
    for (unsigned i = 0; err == 0 && i < HF_DATABASES_MAX; i++)
        s->numbers[places.of[i]] = places.emptying >> i & 1 ? -1 : (int)i;
    has_settings = settings.n;
    settings_free(&settings);
    if (err == 0) {
        disk_copy_meta(&s->info.meta, &s->info.configuration, &facts.meta);
        s->key_seed = facts.key_seed;
        rc = disk_query_int(s->db, "SELECT count(*) FROM sqlite_schema WHERE name = 'leases'", &has_leases);
        if (rc == SQLITE_OK && has_settings)
            rc = read_offset(s);
        if (rc == SQLITE_OK)
            rc = disk_query_int(s->db, "PRAGMA page_count", &pages);
        if (rc == SQLITE_OK)
            rc = disk_query_int(s->db, "PRAGMA page_size", &page_bytes);
        s->has_leases = has_leases != 0;
        s->info.file_bytes = (uint64_t)(pages * page_bytes);
    }
    disk_free_facts(&facts);
    if (err != 0)
        return err;
    if (s->info.level > level_max) {
        char what[160];

        snprintf(what, sizeof what,
                 "its state has feature level %" PRIu32 ", but this release supports up to %" PRIu32
                 "; use the program of the newer release",
                 s->info.level, level_max);
        return disk_refuse(r, HF_E_VERSION, what);
    }
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(r, rc, "cannot read the state database");
}

static int prepare_tables(struct hf_show *s, const struct refusal *r)
{
    int rc, err = run_view_open(r, &s->keys);

    if (err != 0)
        return err;
    rc = show_create_tables(s);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, rc, "cannot read the state database");
    show_restrict(s, true);
    return 0;
}

static int prepare_store(struct hf_show *s, const struct refusal *r)
{
    s->db = NULL;
    return store_open_closed(r, &s->store);
}

static int open_show(const char *path, uint32_t level_max, int (*prepare)(struct hf_show *s, const struct refusal *r),
                     struct hf_show **out, char *why, size_t why_size)
{
    struct hf_show *s = hf_calloc(1, sizeof *s);
    struct refusal r = {path, NULL, false, why, why_size};
    char real[PATH_MAX];
    int err;

    *out = NULL;
    s->fd = s->wal_fd = -1;
    /* The WAL is next to the file itself, not next to a symbolic link to it. */
    s->path = hf_strdup(realpath(path, real) ? real : path);
    err = open_files(s, &r);
    if (err == 0)
        err = open_database(s, &r);
    if (err == 0)
        err = read_facts(s, &r, level_max);
    if (err == 0)
        err = prepare(s, &r);
    if (err != 0) {
        hf_show_close(s);
        return err;
    }
    *out = s;
    return 0;
}

int hf_show_open(const char *path, uint32_t level_max, struct hf_show **out, char *why, size_t why_size)
{
    return open_show(path, level_max, prepare_tables, out, why, why_size);
}

int hf_show_open_store(const char *path, uint32_t level_max, struct hf_show **out, char *why, size_t why_size)
{
    return open_show(path, level_max, prepare_store, out, why, why_size);
}

struct hf_store *hf_show_store(const struct hf_show *s)
{
    return s->store;
}

void hf_show_close(struct hf_show *s)
{
    if (!s)
        return;
    hf_store_abandon(s->store);
    sqlite3_close(s->db);
    show_pages_free(s->pages);
    if (s->fd >= 0)
        close(s->fd);
    if (s->wal_fd >= 0)
        close(s->wal_fd);
    hf_store_info_free(&s->info);
    hf_free(s->path);
    hf_free(s);
}

const struct hf_store_info *hf_show_info(const struct hf_show *s)
{
    return &s->info;
}

bool hf_show_is_unclosed(const struct hf_show *s)
{
    return s->wal_fd >= 0;
}

/* ---- statements ------------------------------------------------------------------------------------------- */

static bool is_reading_pragma(const char *name)
{
    static const char *const names[] = {"application_id", "collation_list", "compile_options",   "database_list",
                                        "encoding",       "freelist_count", "function_list",     "index_info",
                                        "index_list",     "index_xinfo",    "integrity_check",   "module_list",
                                        "page_count",     "page_size",      "pragma_list",       "quick_check",
                                        "schema_version", "table_info",     "table_list",        "table_xinfo",
                                        "user_version",   "data_version",   "foreign_key_check", "foreign_key_list"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (sqlite3_stricmp(name, names[i]) == 0)
            return true;
    return false;
}

/* SQLite calls this for each action of a statement while preparing it. It refuses the actions with side effects that
 * sqlite3_stmt_readonly considers read-only. */
static int authorize(void *show, int action, const char *a, const char *b, const char *database, const char *trigger)
{
    struct hf_show *s = show;

    (void)b;
    (void)database;
    (void)trigger;
    if (action != SQLITE_ATTACH && action != SQLITE_DETACH && action != SQLITE_TRANSACTION &&
        action != SQLITE_SAVEPOINT && (action != SQLITE_PRAGMA || is_reading_pragma(a)))
        return SQLITE_OK;
    s->is_refused = true;
    return SQLITE_DENY;
}

void show_restrict(struct hf_show *s, bool is_restricted)
{
    sqlite3_set_authorizer(s->db, is_restricted ? authorize : NULL, s);
}

int show_fail(const struct hf_show *s, int sqlite_rc, char *why, size_t why_size)
{
    int primary = sqlite_rc & 0xff;

    if (primary == SQLITE_INTERRUPT) {
        snprintf(why, why_size, "canceled");
        return HF_E_CANCELED;
    }
    snprintf(why, why_size, "%s", sqlite3_errmsg(s->db));
    return primary == SQLITE_ERROR ? HF_E_INVALID : disk_translate(sqlite_rc);
}

struct real_text {
    char text[32];
};

/* SQLite prints 15 digits, which is too few for a score such as a time in nanoseconds. */
static struct hf_slice real_at(sqlite3_stmt *st, int i, struct real_text *to)
{
    double v = sqlite3_column_double(st, i), size = v < 0 ? -v : v;
    const char *text = (const char *)sqlite3_column_text(st, i);
    char shorter[sizeof to->text];

    if (size >= 1e15 && size <= 0x1p62 && v == (double)(int64_t)v) {
        snprintf(to->text, sizeof to->text, "%.1f", v);
        return hf_slice_str(to->text);
    }
    if (text && strtod(text, NULL) == v)
        return hf_slice_str(text);
    snprintf(shorter, sizeof shorter, "%.16g", v);
    snprintf(to->text, sizeof to->text, "%.*g", strtod(shorter, NULL) == v ? 16 : 17, v);
    return hf_slice_str(to->text);
}

static struct hf_show_value value_at(sqlite3_stmt *st, int i, struct real_text *real)
{
    struct hf_show_value v = {.kind = HF_SHOW_NULL};

    switch (sqlite3_column_type(st, i)) {
    case SQLITE_NULL:
        return v;
    case SQLITE_BLOB:
        v.kind = HF_SHOW_BYTES;
        v.text.ptr = sqlite3_column_blob(st, i);
        break;
    case SQLITE_INTEGER:
        v.kind = HF_SHOW_INTEGER;
        v.text.ptr = sqlite3_column_text(st, i);
        break;
    case SQLITE_FLOAT:
        return (struct hf_show_value){.kind = HF_SHOW_REAL, .text = real_at(st, i, real)};
    default:
        v.kind = HF_SHOW_TEXT;
        v.text.ptr = sqlite3_column_text(st, i);
    }
    v.text.len = (size_t)sqlite3_column_bytes(st, i);
    if (v.kind == HF_SHOW_TEXT && !show_is_text(v.text)) /* CAST can produce invalid text */
        v.kind = HF_SHOW_BYTES;
    return v;
}

/* Returns SQLITE_DONE, SQLITE_INTERRUPT if a callback canceled, or an error. */
static int give_rows(sqlite3_stmt *st, const struct hf_show_rows *to)
{
    unsigned n = (unsigned)sqlite3_column_count(st);
    struct hf_show_value *values = hf_calloc(n, sizeof *values);
    const char **names = hf_calloc(n, sizeof *names);
    struct real_text *reals = hf_calloc(n, sizeof *reals);
    bool is_wanted;
    int rc = SQLITE_ROW;

    for (unsigned i = 0; i < n; i++)
        names[i] = sqlite3_column_name(st, (int)i);
    is_wanted = to->begin(to->data, n, names);
    while (is_wanted && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        for (unsigned i = 0; i < n; i++)
            values[i] = value_at(st, (int)i, &reals[i]);
        is_wanted = to->row(to->data, n, values);
    }
    if (is_wanted && rc == SQLITE_DONE)
        is_wanted = to->end(to->data);
    hf_free(reals);
    hf_free(names);
    hf_free(values);
    return is_wanted ? rc : SQLITE_INTERRUPT;
}

int hf_show_run(struct hf_show *s, const char *sql, const struct hf_show_rows *to, char *why, size_t why_size)
{
    int err = 0;

    while (err == 0 && *sql) {
        const char *start = sql;
        sqlite3_stmt *st = NULL;
        int rc;

        s->is_refused = false;
        rc = sqlite3_prepare_v2(s->db, sql, -1, &st, &sql);
        if (s->is_refused || (st && !sqlite3_stmt_readonly(st))) {
            snprintf(why, why_size, "only read-only statements are allowed");
            err = HF_E_PERM;
        } else if (hf_is_call(hf_slice_str(start))) {
            snprintf(why, why_size, "CALL needs a cluster; copy the database into one with holdfast database create");
            err = HF_E_PERM;
        } else if (rc != SQLITE_OK) {
            err = show_fail(s, rc, why, why_size);
            hf_dialect_explain_text(start, why, why_size);
        } else if (st) { /* NULL for white space or a comment */
            rc = give_rows(st, to);
            if (rc != SQLITE_DONE)
                err = show_fail(s, rc, why, why_size);
        }
        sqlite3_finalize(st);
    }
    return err != 0 ? err : hf_show_check_unchanged(s, why, why_size);
}
