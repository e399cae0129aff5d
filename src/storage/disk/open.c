/* open.c: the schema of the state database, and the two connections of a running store.
 *
 * The schema is a public interface (docs/internals/store.md). The column `slot` is the rowid; row.h derives it from the
 * hash of the key. Large values are read and replaced three to five times faster in a rowid table than in a WITHOUT
 * ROWID table on (`slot`, `key`); see docs/internals/decisions/0002. */
#include "disk/wal.h"
#include "disk/writer.h"

#include "base/census.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

static const char schema_sql[] =
    "CREATE TABLE keys ("
    "slot INTEGER PRIMARY KEY, "
    "key BLOB NOT NULL, "
    "type INTEGER NOT NULL, "
    "version INTEGER NOT NULL, "
    "expires_at INTEGER NOT NULL, "
    "value BLOB NOT NULL) STRICT;"
    "CREATE INDEX keys_by_expiry ON keys (expires_at, key) WHERE expires_at > 0;"
    "CREATE TABLE meta ("
    "id INTEGER PRIMARY KEY CHECK (id = 1), "
    "digest_version INTEGER NOT NULL, "
    "applied_index INTEGER NOT NULL, "
    "applied_term INTEGER NOT NULL, "
    "log_time_ms INTEGER NOT NULL, "
    "configuration_index INTEGER NOT NULL, "
    "configuration BLOB NOT NULL, "
    "digest BLOB NOT NULL, "
    "history BLOB NOT NULL, "
    "key_count INTEGER NOT NULL, "
    "expiring_count INTEGER NOT NULL, "
    "key_seed INTEGER NOT NULL) STRICT;"
    "INSERT INTO meta (id, digest_version, applied_index, applied_term, "
    "log_time_ms, configuration_index, configuration, digest, history, key_count, "
    "expiring_count, key_seed) VALUES (1, 1, 0, 0, 0, 0, x'', zeroblob(16), zeroblob(16), 0, 0, "
    "0x486f6c6466617374);"
    "PRAGMA application_id = 0x48467374;"
    "PRAGMA user_version = 1;";

/* These objects were added after the first release, which ignores them, so the schema version is unchanged. Creating
 * the index in an existing file reads all of its rows once. */
static const char later_sql[] = "CREATE TABLE IF NOT EXISTS settings ("
                                "name TEXT PRIMARY KEY, "
                                "value BLOB NOT NULL) STRICT, WITHOUT ROWID;"
                                "CREATE TABLE IF NOT EXISTS scripts ("
                                "name BLOB PRIMARY KEY, "
                                "text BLOB NOT NULL) STRICT;"
                                "CREATE TABLE IF NOT EXISTS subscribers ("
                                "node INTEGER NOT NULL, "
                                "kind INTEGER NOT NULL, "
                                "name BLOB NOT NULL, "
                                "count INTEGER NOT NULL, "
                                "PRIMARY KEY (node, kind, name)) STRICT, WITHOUT ROWID;"
                                "CREATE TABLE IF NOT EXISTS leases ("
                                "id INTEGER PRIMARY KEY, "
                                "ttl_ms INTEGER NOT NULL, "
                                "expires_at INTEGER NOT NULL, "
                                "key_count INTEGER NOT NULL) STRICT;"
                                "CREATE TABLE IF NOT EXISTS sessions ("
                                "id INTEGER PRIMARY KEY, "
                                "ttl_ms INTEGER NOT NULL, "
                                "expires_at INTEGER NOT NULL, "
                                "lowest_seq INTEGER NOT NULL) STRICT;"
                                "CREATE TABLE IF NOT EXISTS results ("
                                "session INTEGER NOT NULL, "
                                "seq INTEGER NOT NULL, "
                                "hash BLOB NOT NULL, "
                                "reply BLOB, "
                                "PRIMARY KEY (session, seq)) STRICT, WITHOUT ROWID;"
                                "CREATE TABLE IF NOT EXISTS nodes ("
                                "id INTEGER PRIMARY KEY, "
                                "bytes BLOB NOT NULL) STRICT;"
                                "CREATE TABLE IF NOT EXISTS dropped ("
                                "id INTEGER PRIMARY KEY, "
                                "nodes BLOB NOT NULL) STRICT;"
                                "CREATE TABLE IF NOT EXISTS due ("
                                "due_at INTEGER NOT NULL, "
                                "key BLOB NOT NULL, "
                                "database INTEGER NOT NULL, "
                                "PRIMARY KEY (due_at, key, database)) STRICT, WITHOUT ROWID;"
                                "CREATE TABLE IF NOT EXISTS databases ("
                                "id INTEGER PRIMARY KEY, "
                                "key_count INTEGER NOT NULL, "
                                "expiring_count INTEGER NOT NULL, "
                                "digest BLOB NOT NULL) STRICT;"
                                "CREATE INDEX IF NOT EXISTS keys_by_lease ON keys (expires_at, key) "
                                "WHERE expires_at < 0;"
                                "CREATE TABLE IF NOT EXISTS sizes ("
                                "id INTEGER PRIMARY KEY, "
                                "bytes INTEGER NOT NULL, "
                                "unmeasured INTEGER NOT NULL) STRICT;"
                                "CREATE TABLE IF NOT EXISTS deletions ("
                                "id INTEGER PRIMARY KEY, "
                                "bytes BLOB NOT NULL) STRICT;"
                                "CREATE TABLE IF NOT EXISTS pages ("
                                "id INTEGER PRIMARY KEY, "
                                "version INTEGER NOT NULL, "
                                "bytes BLOB NOT NULL) STRICT;"
                                "CREATE TABLE IF NOT EXISTS runs ("
                                "id INTEGER PRIMARY KEY, "
                                "cursor INTEGER NOT NULL, "
                                "entries BLOB NOT NULL) STRICT;"
                                "CREATE TABLE IF NOT EXISTS run_blocks ("
                                "id INTEGER PRIMARY KEY, "
                                "bytes BLOB NOT NULL) STRICT";
static const char count_later_sql[] = "SELECT count(*) FROM sqlite_schema WHERE name IN "
                                      "('settings', 'leases', 'sessions', 'results', 'nodes', 'dropped', 'due', "
                                      "'databases', 'scripts', 'subscribers', 'keys_by_lease', 'sizes', 'pages', "
                                      "'runs', 'run_blocks', 'deletions')";
#define LATER_N 16

static int set_wal(sqlite3 *db, bool *is_wal)
{
    sqlite3_stmt *st = NULL;
    int rc = sqlite3_prepare_v2(db, "PRAGMA journal_mode = WAL", -1, &st, NULL);

    *is_wal = false;
    if (rc == SQLITE_OK) {
        rc = sqlite3_step(st);
        if (rc == SQLITE_ROW) {
            const char *mode = (const char *)sqlite3_column_text(st, 0);
            *is_wal = mode && strcmp(mode, "wal") == 0;
            rc = sqlite3_step(st); /* commits the change, which may still fail */
            rc = rc == SQLITE_DONE ? SQLITE_OK : rc;
        }
    }
    sqlite3_finalize(st);
    return rc;
}

static int remember_wal_pages(void *data, sqlite3 *db, const char *name, int n_pages)
{
    (void)db;
    (void)name;
    ((struct hf_writer *)data)->wal_pages = n_pages;
    return SQLITE_OK;
}

static int run_in_transaction(sqlite3 *db, const char *sql)
{
    int rc = sqlite3_exec(db, "BEGIN IMMEDIATE", NULL, NULL, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_exec(db, sql, NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(db, "COMMIT", NULL, NULL, NULL);
    return rc;
}

static int configure(const struct refusal *r, struct hf_writer *w, const struct hf_store_config *config, bool is_new)
{
    int64_t n_later = 0;
    char sql[512];
    bool is_wal;
    int rc;

    if (is_new) {
        sqlite3_exec(w->c.db, "PRAGMA page_size = 4096", NULL, NULL, NULL);
        if (!config->vfs && chmod(config->path, 0640) != 0) /* before the WAL is created, which inherits the mode */
            return disk_refuse(r, HF_E_PERM, "cannot set the file's mode");
    }
    rc = set_wal(w->c.db, &is_wal);
    if (rc == SQLITE_OK && !is_wal)
        return disk_refuse(r, HF_E_IO, "SQLite refuses WAL mode here: the file system has no shared memory");
    /* Distributions enable secure_delete, which overwrites deleted data with zeros through the WAL. A deletion would
     * then need as much space as it frees, even on a full disk. */
    snprintf(sql, sizeof sql,
             "PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0; PRAGMA journal_size_limit = -1;"
             "PRAGMA cache_size = -%" PRIu64 "; PRAGMA mmap_size = 0; PRAGMA temp_store = MEMORY;"
             "PRAGMA cell_size_check = ON; PRAGMA trusted_schema = OFF; PRAGMA secure_delete = OFF",
             (config->page_cache_bytes ? config->page_cache_bytes : 16u << 20) / 1024);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(w->c.db, sql, NULL, NULL, NULL);
    if (rc == SQLITE_OK && is_new)
        rc = run_in_transaction(w->c.db, schema_sql);
    if (rc == SQLITE_OK)
        rc = disk_query_int(w->c.db, count_later_sql, &n_later);
    if (rc == SQLITE_OK && n_later != LATER_N) {
        rc = run_in_transaction(w->c.db, later_sql);
        if ((rc & 0xff) == SQLITE_ERROR) /* a required table is missing */
            rc = SQLITE_CORRUPT;
    }
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, rc,
                                  is_new ? "cannot create the state database" : "cannot open the state database");
    sqlite3_wal_hook(w->c.db, remember_wal_pages, w);
    return 0;
}

static int open_connection(struct refusal *r, struct connection *c, const struct hf_store_config *config, int flags)
{
    int rc = vfs_connect(config->path, &c->db,
                         flags | SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE, config->vfs);

    r->db = c->db;
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, rc, "cannot open the state database");
    sqlite3_busy_timeout(c->db, STORE_BUSY_TIMEOUT_MS);
    return 0;
}

/* This connection omits cell_size_check, which checks all rows of a page to look up one. The check prevents damage from
 * spreading, and only the writer could spread it. */
int reader_open(struct refusal *r, struct connection *c, struct run_index *runs, const struct hf_store_config *config)
{
    char sql[256];
    int rc, err = open_connection(r, c, config, 0);

    if (err != 0)
        return err;
    sqlite3_db_config(c->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    snprintf(sql, sizeof sql,
             "PRAGMA query_only = ON; PRAGMA wal_autocheckpoint = 0; PRAGMA cache_size = -%" PRIu64
             "; PRAGMA mmap_size = 0; PRAGMA trusted_schema = OFF",
             (config->page_cache_bytes ? config->page_cache_bytes : 16u << 20) / 1024);
    rc = sqlite3_exec(c->db, sql, NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = run_view_register(c->db, runs);
    if (rc == SQLITE_OK)
        rc = connection_prepare(c, 0, STMT_READ_N);
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(r, rc, "cannot read the state database");
}

/* A file of an earlier release lacks some tables. SQLite then finds the empty ones of the attached database. */
int reader_adopt(const struct refusal *r, struct connection *c, struct run_index *runs)
{
    static const char create[] = "CREATE TABLE IF NOT EXISTS ";
    int rc = sqlite3_exec(r->db, "ATTACH ':memory:' AS absent", NULL, NULL, NULL);

    c->db = r->db;
    for (const char *at = later_sql; rc == SQLITE_OK && (at = strstr(at, create)) != NULL;) {
        char *sql;

        at += strlen(create);
        sql = hf_asprintf("CREATE TABLE absent.%.*s", (int)strcspn(at, ";"), at);
        rc = sqlite3_exec(c->db, sql, NULL, NULL, NULL);
        hf_free(sql);
    }
    if (rc == SQLITE_OK)
        rc = run_view_register(c->db, runs);
    if (rc == SQLITE_OK)
        rc = connection_prepare(c, 0, STMT_READ_N);
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(r, rc, "cannot read the state database");
}

int writer_prepare(const struct refusal *r, struct hf_writer *w)
{
    int64_t pages = 0;
    int rc = writer_register_bulk(w);

    if (rc == SQLITE_OK)
        rc = run_view_register(w->c.db, &w->runs);
    if (rc == SQLITE_OK)
        rc = connection_prepare(&w->c, STMT_READ_N, STMT_WRITE_N);
    if (rc != SQLITE_OK) /* a required table or column is missing */
        return disk_refuse_sqlite(r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc, "unexpected schema");
    rc = disk_query_int(w->c.db, "PRAGMA page_count", &pages);
    w->database_pages = (uint64_t)pages;
    hf_gauge_set(w->stats.database_bytes, pages * STORE_PAGE_BYTES);
    w->wal_file_bytes = writer_measure_wal(w);
    w->wal_pages = (int)(w->wal_file_bytes / (WAL_FRAME_HEADER_BYTES + STORE_PAGE_BYTES)); /* upper bound */
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(r, rc, "cannot read the state database");
}

int writer_open(struct refusal *r, struct hf_writer *w, const struct hf_store_config *config, wal_verify_fn *verify)
{
    bool is_new = false;
    uint32_t n_needed = 0;
    int err = synced_check_wal(r, config->vfs, verify, &n_needed);

    if (err != 0)
        return err;
    err = wal_write_again(r, config->vfs, n_needed);
    if (err != 0 && n_needed != 0 && synced_check_wal(r, config->vfs, verify, NULL) == HF_E_CORRUPT)
        return HF_E_CORRUPT; /* a node can repair damage, but not a failed write */
    if (err == 0)
        err = open_connection(r, &w->c, config, SQLITE_OPEN_CREATE);
    if (err == 0)
        err = synced_check_recovery(r, config->vfs, verify, n_needed);
    if (err == 0)
        err = disk_identify(r, &is_new); /* before any write: a foreign database must remain unchanged */
    if (err == 0)
        err = configure(r, w, config, is_new);
    return err == 0 ? synced_prepare(r, config->vfs) : err;
}

int writer_reconnect(struct hf_writer *w, const struct hf_store_config *config, struct vfs_prints *prints,
                     struct connection *reader, char *why, size_t why_size)
{
    struct refusal r = {config->path, NULL, true, why, why_size};
    int err = open_connection(&r, &w->c, config, 0);

    if (err == 0) {
        vfs_use_prints(w->c.db, prints);
        err = configure(&r, w, config, false);
    }
    if (err == 0)
        err = synced_prepare(&r, config->vfs);
    if (err == 0)
        err = writer_prepare(&r, w);
    return err == 0 ? reader_open(&r, reader, &w->runs, config) : err;
}

/* SQLite's memory statistics take a global lock at each allocation. That costs a fifth of the time needed to write a
 * row, and Holdfast does not use them. */
static void count_no_memory(void)
{
    int rc = sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);

    HF_ASSERT(rc == SQLITE_OK || rc == SQLITE_MISUSE); /* MISUSE: SQLite is already initialized */
}

void hf_store_setup(void)
{
    sqlite3_vfs *files;

    count_no_memory();
    /* A preloaded SQLite extension has made its VFS the default. That would follow links, and refuse some paths. */
    files = sqlite3_vfs_find("unix");
    (void)sqlite3_vfs_register(files, 1);
    /* SQLite deletes the WAL with the last connection, which must not look like the work of another program. */
    (void)files->xSetSystemCall(files, "unlink", (sqlite3_syscall_ptr)hf_census_unlink);
}
