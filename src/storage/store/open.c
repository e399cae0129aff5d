/* open.c: opening and closing the state database: the schema, what is checked, and the texts of the refusals.
 *
 * The schema is a public interface (docs/internals/store.md). `slot` orders the rows by the scan position of their key:
 * in database 0 the upper 43 bits of its hash, then 20 bits that tell the keys of one position apart (0 for the first
 * one, nearly always the only one); cache.h has the others. It is the rowid, so rows sit in a B+tree by an integer:
 * measured against a WITHOUT ROWID table by (slot, key), large values are read and replaced three to five times faster
 * (docs/internals/decisions/0002).
 *
 * Nothing here reads a table from end to end: a start takes as long for 4 GiB as for none. */
#include "store/internal.h"

#include "base/log.h"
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

/* Came after the first release, which ignores them: the schema's number stays. To make the index in a file that has
 * none reads all of its rows, once. */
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
                                "WHERE expires_at < 0";
static const char count_later_sql[] = "SELECT count(*) FROM sqlite_schema WHERE name IN "
                                      "('settings', 'leases', 'sessions', 'results', 'nodes', 'dropped', 'due', "
                                      "'databases', 'scripts', 'subscribers', 'keys_by_lease')";
#define LATER_N 11

/* ---- refusals ------------------------------------------------------------------------------------ */

void store_repair_advice(const char *path, char *out, size_t size)
{
    const char *slash = strrchr(path, '/');
    int dir_len = slash == path ? 1 : slash ? (int)(slash - path) : 1;

    snprintf(out, size,
             "; do not edit the file; wipe this node and fetch the state from the others: "
             "holdfast repair --dir %.*s --from-peers",
             dir_len, slash ? path : ".");
}

int store_refuse(const struct refusal *r, int err, const char *what)
{
    char advice[400] = "";

    if (err == HF_E_CORRUPT && r->is_node)
        store_repair_advice(r->path, advice, sizeof advice);
    else if (err == HF_E_NOSPC)
        snprintf(advice, sizeof advice, "; free some space");
    else if (err == HF_E_LOCKED)
        snprintf(advice, sizeof advice, "; another program has it open");
    snprintf(r->why, r->why_size, "%s: %s%s", r->path, what, advice);
    return err;
}

int store_refuse_sqlite(const struct refusal *r, int sqlite_rc, const char *doing)
{
    int extended = sqlite3_extended_errcode(r->db);
    const char *damage = vfs_damage(r->db);
    char what[400];

    if (damage) {
        snprintf(what, sizeof what, "damaged: %s", damage);
        return store_refuse(r, HF_E_CORRUPT, what);
    }
    if ((extended & 0xff) == (sqlite_rc & 0xff))
        snprintf(what, sizeof what, "%s: %s (SQLite %d)", doing, sqlite3_errmsg(r->db), extended);
    else
        snprintf(what, sizeof what, "%s: %s (SQLite %d: %s)", doing, sqlite3_errstr(sqlite_rc), sqlite_rc,
                 sqlite3_errmsg(r->db));
    return store_refuse(r, store_translate(sqlite_rc), what);
}

/* ---- looking ------------------------------------------------------------------------------------- */

int store_query_int(sqlite3 *db, const char *sql, int64_t *out)
{
    sqlite3_stmt *st = NULL;
    int rc = sqlite3_prepare_v2(db, sql, -1, &st, NULL);

    if (rc == SQLITE_OK) {
        rc = sqlite3_step(st);
        if (rc == SQLITE_ROW)
            *out = sqlite3_column_int64(st, 0);
        if (rc == SQLITE_ROW || rc == SQLITE_DONE)
            rc = SQLITE_OK;
    }
    sqlite3_finalize(st);
    return rc;
}

int store_identify(const struct refusal *r, bool *is_new)
{
    int64_t application = 0, version = 0, tables = 0;
    int rc = store_query_int(r->db, "PRAGMA application_id", &application);

    if (rc == SQLITE_OK)
        rc = store_query_int(r->db, "PRAGMA user_version", &version);
    if (rc == SQLITE_OK)
        rc = store_query_int(r->db, "SELECT count(*) FROM sqlite_schema", &tables);
    if (rc != SQLITE_OK)
        return store_refuse_sqlite(r, rc, "cannot read the state database");
    if (is_new) {
        *is_new = application == 0 && version == 0 && tables == 0;
        if (*is_new)
            return 0;
    }
    if (application != STORE_APPLICATION_ID)
        return store_refuse(r, HF_E_CORRUPT, "this is an SQLite database, but not one of Holdfast's");
    if (version > STORE_SCHEMA_VERSION) {
        char what[160];
        snprintf(what, sizeof what,
                 "written by a newer release (schema %" PRId64 ", this one knows up to %d); start the newer release",
                 version, STORE_SCHEMA_VERSION);
        return store_refuse(r, HF_E_VERSION, what);
    }
    if (version < 1)
        return store_refuse(r, HF_E_CORRUPT, "its schema version is missing");
    return 0;
}

static bool read_fixed(sqlite3_stmt *st, int column, uint8_t out[16])
{
    const void *p = sqlite3_column_blob(st, column);

    if (sqlite3_column_bytes(st, column) != 16)
        return false;
    memcpy(out, p, 16);
    return true;
}

void store_free_facts(struct facts *f)
{
    hf_buf_free(&f->configuration);
}

int store_read_facts(const struct refusal *r, struct facts *out)
{
    sqlite3_stmt *st = NULL;
    int rc =
        sqlite3_prepare_v2(r->db,
                           "SELECT digest_version, applied_index, applied_term, log_time_ms, configuration_index, "
                           "configuration, digest, history, key_count, expiring_count, key_seed FROM meta WHERE id = 1",
                           -1, &st, NULL);
    int err = 0;

    memset(out, 0, sizeof *out);
    if (rc != SQLITE_OK)
        return store_refuse_sqlite(r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc, "cannot read table meta");
    rc = sqlite3_step(st);
    if (rc == SQLITE_DONE) {
        err = store_refuse(r, HF_E_CORRUPT, "the row of table meta is missing");
    } else if (rc != SQLITE_ROW) {
        err = store_refuse_sqlite(r, rc, "cannot read table meta");
    } else if (sqlite3_column_int(st, 0) > STORE_DIGEST_VERSION) {
        err = store_refuse(r, HF_E_VERSION, "its digest is of a newer release's kind; start the newer release");
    } else if (!read_fixed(st, 6, out->meta.digest) || !read_fixed(st, 7, out->meta.history)) {
        err = store_refuse(r, HF_E_CORRUPT, "the row of table meta is damaged");
    } else {
        out->meta.applied_index = (uint64_t)sqlite3_column_int64(st, 1);
        out->meta.applied_term = (uint64_t)sqlite3_column_int64(st, 2);
        out->meta.log_time_ms = sqlite3_column_int64(st, 3);
        out->meta.configuration_index = (uint64_t)sqlite3_column_int64(st, 4);
        hf_buf_put(&out->configuration, sqlite3_column_blob(st, 5), (size_t)sqlite3_column_bytes(st, 5));
        out->meta.configuration = hf_buf_slice(&out->configuration);
        out->meta.keys = (uint64_t)sqlite3_column_int64(st, 8);
        out->keys_expiring = (uint64_t)sqlite3_column_int64(st, 9);
        out->key_seed = (uint64_t)sqlite3_column_int64(st, 10);
    }
    sqlite3_finalize(st);
    return err;
}

int store_quick_check(const struct refusal *r)
{
    static const char heading[] = "*** in database main ***\n";
    sqlite3_stmt *st = NULL;
    int err = 0, rc = sqlite3_prepare_v2(r->db, "PRAGMA quick_check(1)", -1, &st, NULL);
    const char *text = NULL;

    if (rc == SQLITE_OK)
        rc = sqlite3_step(st);
    if (rc == SQLITE_ROW)
        text = (const char *)sqlite3_column_text(st, 0);
    if (!text || vfs_damage(r->db)) {
        err = store_refuse_sqlite(r, rc, "cannot check the file");
    } else if (strcmp(text, "ok") != 0) {
        char what[400];

        if (strncmp(text, heading, sizeof heading - 1) == 0)
            text += sizeof heading - 1;
        snprintf(what, sizeof what, "damaged: %.*s", (int)strcspn(text, "\n"), text);
        err = store_refuse(r, HF_E_CORRUPT, what);
    }
    sqlite3_finalize(st);
    return err;
}

/* ---- opening ------------------------------------------------------------------------------------- */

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
            rc = SQLITE_OK;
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
        if (!config->vfs && chmod(config->path, 0640) != 0) /* before the WAL is made: it takes over the mode */
            return store_refuse(r, HF_E_PERM, "cannot set the file's mode");
    }
    rc = set_wal(w->c.db, &is_wal);
    if (rc == SQLITE_OK && !is_wal)
        return store_refuse(r, HF_E_IO, "SQLite refuses WAL mode here: the file system has no shared memory");
    /* secure_delete, which distributions switch on, writes zeros over all that is deleted, by way of the WAL: then
     * deletes need as much space as they are to free, on a disk that has none left. */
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
        rc = store_query_int(w->c.db, count_later_sql, &n_later);
    if (rc == SQLITE_OK && n_later != LATER_N) {
        rc = run_in_transaction(w->c.db, later_sql);
        if ((rc & 0xff) == SQLITE_ERROR) /* a table that must be there is not */
            rc = SQLITE_CORRUPT;
    }
    if (rc != SQLITE_OK)
        return store_refuse_sqlite(r, rc,
                                   is_new ? "cannot create the state database" : "cannot open the state database");
    sqlite3_wal_hook(w->c.db, remember_wal_pages, w);
    return 0;
}

/* Meta row, settings, leases and sessions, and whether this release may go on with them (R26). */
static int read_state(const struct refusal *r, struct hf_store *s)
{
    struct facts facts = {0};
    uint64_t leases[2] = {0}, sessions[2] = {0};
    uint32_t level = 0;
    int err = store_read_facts(r, &facts);

    if (err == 0)
        err = settings_load(r, &s->settings);
    if (err == 0)
        err = settings_level(r, &s->settings, &level);
    if (err == 0 && !places_read(&s->settings, &s->places))
        err = store_refuse(r, HF_E_CORRUPT, "setting \"databases\" is none that a release writes");
    if (err == 0 && s->level_max != 0 && level > s->level_max) {
        char what[200];
        snprintf(what, sizeof what,
                 "its state is of feature level %" PRIu32 ", this release knows up to %" PRIu32
                 "; start the newer release",
                 level, s->level_max);
        err = store_refuse(r, HF_E_VERSION, what);
    }
    if (err == 0)
        err = leases_load(r, &s->leases, leases);
    if (err == 0)
        err = sessions_load(r, &s->sessions, sessions);
    if (err == 0) {
        store_copy_meta(&s->meta, &s->configuration, &facts.meta);
        s->keys_expiring = facts.keys_expiring;
        s->key_seed = facts.key_seed;
        s->selected = s->places.of[0];
        for (unsigned i = 0; i < 2; i++)
            s->digest[i] = hf_load_u64(s->meta.digest + i * 8) - leases[i] - sessions[i];
        leases_advance(&s->leases, s->meta.log_time_ms);
        sessions_advance(&s->sessions, s->meta.log_time_ms);
    }
    store_free_facts(&facts);
    return err;
}

static int read_databases(const struct refusal *r, struct hf_store *s)
{
    sqlite3_stmt *st = NULL;
    int err = 0,
        rc = sqlite3_prepare_v2(r->db, "SELECT id, key_count, expiring_count, digest FROM databases", -1, &st, NULL);

    while (rc == SQLITE_OK && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        int64_t id = sqlite3_column_int64(st, 0);
        uint8_t digest[16];

        if (id <= 0 || id >= HF_DATABASES_MAX || !read_fixed(st, 3, digest)) {
            err = store_refuse(r, HF_E_CORRUPT, "table databases holds what no release writes");
            break;
        }
        s->databases[id] = (struct database){.keys = (uint64_t)sqlite3_column_int64(st, 1),
                                             .expiring = (uint64_t)sqlite3_column_int64(st, 2),
                                             .digest = {hf_load_u64(digest), hf_load_u64(digest + 8)}};
        rc = SQLITE_OK;
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = store_refuse_sqlite(r, rc, "cannot read table databases");
    sqlite3_finalize(st);
    return err;
}

/* Where the ids of nodes go on, whether trees wait to be freed, and what is due first. */
static int read_trees(const struct refusal *r, struct hf_store *s)
{
    struct tree_check trees;
    int64_t node = 0, dropped = 0, keys_due_ms = 0, items_due_ms = 0;
    int rc, err = trees_start(r, s->key_seed, &trees);

    if (err != 0)
        return err;
    rc = store_query_int(r->db, "SELECT max(id) FROM nodes", &node);
    if (rc == SQLITE_OK)
        rc = store_query_int(r->db, "SELECT max(id) FROM dropped", &dropped);
    if (rc == SQLITE_OK)
        rc = store_query_int(r->db, "SELECT expires_at FROM keys WHERE expires_at > 0 ORDER BY expires_at LIMIT 1",
                             &keys_due_ms);
    if (rc == SQLITE_OK)
        rc = store_query_int(r->db, "SELECT due_at FROM due ORDER BY due_at LIMIT 1", &items_due_ms);
    if (rc != SQLITE_OK)
        return store_refuse_sqlite(r, rc, "cannot read the state database");
    s->next_node = (uint64_t)(node < trees.first_node ? trees.first_node : node + 1);
    s->writer->committed_dropped = (uint64_t)dropped;
    s->next_dropped = (uint64_t)dropped + 1;
    s->has_garbage = s->writer->has_garbage = dropped != 0;
    expiry_init(s, keys_due_ms, items_due_ms);
    return 0;
}

int store_read_tables(const struct refusal *r, struct hf_store *s)
{
    int err;

    leases_free(&s->leases);
    sessions_free(&s->sessions);
    settings_free(&s->settings);
    memset(s->databases, 0, sizeof s->databases);
    err = read_state(r, s);
    if (err == 0)
        err = read_trees(r, s);
    return err == 0 ? read_databases(r, s) : err;
}

#define WAL_FRAME_PAGES_AT 4 /* the size of the database, in a frame that ends a commit */

/* Where the frames of the last commit end in the present log, *end or behind it: what follows is of a transaction that
 * was never committed, or of an earlier log. */
static int find_end(sqlite3_file *f, const uint8_t *header, sqlite3_int64 *end)
{
    uint8_t frame[WAL_FRAME_HEADER_BYTES];
    sqlite3_int64 at = *end;
    int rc;

    while ((rc = f->pMethods->xRead(f, frame, sizeof frame, at)) == SQLITE_OK &&
           memcmp(frame + WAL_FRAME_SALTS_AT, header + WAL_SALTS_AT, WAL_SALTS_BYTES) == 0) {
        at += WAL_FRAME_HEADER_BYTES + (int)STORE_PAGE_BYTES;
        if (memcmp(frame + WAL_FRAME_PAGES_AT, "\0\0\0\0", 4) != 0) /* a commit */
            *end = at;
    }
    return rc == SQLITE_IOERR_SHORT_READ ? SQLITE_OK : rc;
}

/* SQLite would read a transaction that was never committed to its end, which may be gigabytes away. It stops at a frame
 * with other salts. If that is not written, it takes its time. */
static void hide_uncommitted(sqlite3_file *f, const uint8_t *header, sqlite3_int64 end)
{
    uint8_t salts[WAL_SALTS_BYTES];

    if (f->pMethods->xRead(f, salts, sizeof salts, end + WAL_FRAME_SALTS_AT) != SQLITE_OK ||
        memcmp(salts, header + WAL_SALTS_AT, sizeof salts) != 0)
        return;
    salts[WAL_SALTS_BYTES - 1] ^= 0xff;
    (void)f->pMethods->xWrite(f, salts, sizeof salts, end + WAL_FRAME_SALTS_AT);
}

/* Writes all that is committed in the present log over itself, but for what was synced for certain. */
static int write_frames_again(sqlite3_file *f, uint8_t *frame, const struct synced *synced)
{
    uint8_t header[WAL_HEADER_BYTES] = {0};
    int n = WAL_FRAME_HEADER_BYTES + (int)STORE_PAGE_BYTES, rc = f->pMethods->xRead(f, header, WAL_HEADER_BYTES, 0);
    bool is_known = synced->end > 0 && memcmp(header + WAL_SALTS_AT, synced->salts, WAL_SALTS_BYTES) == 0;
    sqlite3_int64 begin = is_known ? synced->end : WAL_HEADER_BYTES, end = begin;

    if (rc == SQLITE_OK)
        rc = find_end(f, header, &end);
    if (rc == SQLITE_OK)
        hide_uncommitted(f, header, end);
    if (rc == SQLITE_OK && end == begin)
        return SQLITE_OK;
    if (rc == SQLITE_OK)
        rc = f->pMethods->xWrite(f, header, WAL_HEADER_BYTES, 0);
    for (sqlite3_int64 at = begin; rc == SQLITE_OK && at < end; at += n) {
        rc = f->pMethods->xRead(f, frame, n, at);
        if (rc == SQLITE_OK)
            rc = f->pMethods->xWrite(f, frame, n, at);
    }
    if (rc == SQLITE_OK || rc == SQLITE_IOERR_SHORT_READ)
        rc = f->pMethods->xSync(f, SQLITE_SYNC_NORMAL);
    return rc;
}

/* After a sync that failed Linux takes what it could not write for written: a process that starts again would find a
 * commit in SQLite's log that the disk does not have, and go on behind it. The next power loss then takes all that came
 * after, while the journal was cut. So what is there is written once more before it is believed, unless a note says
 * that it was synced (synced.c). */
static int write_log_again(struct refusal *r, const struct hf_store_config *config)
{
    uint8_t *frame = hf_malloc(WAL_FRAME_HEADER_BYTES + STORE_PAGE_BYTES);
    struct synced synced = synced_read(config->path, config->vfs);
    sqlite3_file *f;
    int rc = vfs_open_beside(config->path, "-wal", config->vfs, false, &f);

    if (f)
        rc = write_frames_again(f, frame, &synced);
    vfs_close_beside(f);
    hf_free(frame);
    return rc == SQLITE_OK ? 0 : store_refuse(r, store_translate(rc), "cannot store the end of SQLite's log again");
}

static int open_connection(struct refusal *r, struct connection *c, const struct hf_store_config *config, int flags)
{
    int rc = vfs_connect(config->path, &c->db,
                         flags | SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE, config->vfs);

    r->db = c->db;
    if (rc != SQLITE_OK)
        return store_refuse_sqlite(r, rc, "cannot open the state database");
    sqlite3_busy_timeout(c->db, STORE_BUSY_TIMEOUT_MS);
    return 0;
}

/* The connection that the state's thread reads with. It does without cell_size_check, which looks at all rows of a page
 * for a lookup of one: that keeps damage from spreading, and only the writer could spread it. */
static int open_reader(struct refusal *r, struct connection *c, const struct hf_store_config *config)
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
        rc = connection_prepare(c, 0, STMT_READ_N);
    return rc == SQLITE_OK ? 0 : store_refuse_sqlite(r, rc, "cannot read the state database");
}

static int prepare_writer(const struct refusal *r, struct hf_writer *w)
{
    int64_t pages = 0;
    int rc = writer_register_run(w);

    if (rc == SQLITE_OK)
        rc = connection_prepare(&w->c, STMT_READ_N, STMT_N);
    if (rc != SQLITE_OK) /* a table or column that must be there is not */
        return store_refuse_sqlite(r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc, "unexpected schema");
    rc = store_query_int(w->c.db, "PRAGMA page_count", &pages);
    w->database_pages = (uint64_t)pages;
    w->wal_file_bytes = writer_measure_wal(w);
    w->wal_pages = (int)(w->wal_file_bytes / (WAL_FRAME_HEADER_BYTES + STORE_PAGE_BYTES)); /* or less */
    return rc == SQLITE_OK ? 0 : store_refuse_sqlite(r, rc, "cannot read the state database");
}

static int open_database(struct refusal *r, struct hf_store *s, const struct hf_store_config *config)
{
    struct hf_writer *w = s->writer;
    bool is_new = false;
    int err = synced_check_wal(r, config->vfs);

    if (err == 0)
        err = write_log_again(r, config);
    if (err == 0)
        err = open_connection(r, &w->c, config, SQLITE_OPEN_CREATE);
    if (err == 0)
        err = store_identify(r, &is_new); /* before anything is changed: a foreign database must stay as it was */
    if (err == 0)
        err = configure(r, w, config, is_new);
    if (err == 0)
        err = synced_prepare(r, config->vfs);
    if (err == 0)
        err = read_state(r, s);
    if (err == 0)
        err = prepare_writer(r, w);
    if (err == 0)
        err = read_trees(r, s);
    if (err == 0)
        err = read_databases(r, s);
    return err == 0 ? open_reader(r, &s->c, config) : err;
}

int store_reconnect(struct hf_writer *w, const struct hf_store_config *config, struct vfs_prints *prints,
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
        err = prepare_writer(&r, w);
    return err == 0 ? open_reader(&r, reader, config) : err;
}

static void register_stats(struct hf_store *s, struct hf_stats *st)
{
    struct hf_writer *w = s->writer;

    w->stats.commit_us =
        hf_stats_histogram(st, "store_commit_us", NULL, "Writing a generation of changes and committing it");
    w->stats.writeback_us = hf_stats_histogram(st, "store_writeback_us", NULL, "One step of writing changed rows");
    w->stats.checkpoint_us = hf_stats_histogram(st, "store_checkpoint_us", NULL, "Checkpoint of the WAL");
    s->stats.dirty_bytes =
        hf_stats_gauge(st, "store_dirty_bytes", NULL, "Memory of changes that are not committed yet");
    s->stats.cache_bytes = hf_stats_gauge(st, "store_cache_bytes", NULL, "Memory of the rows in memory");
    s->stats.cache_rows = hf_stats_gauge(st, "store_cache_rows", NULL, "Rows in memory");
    w->stats.wal_bytes = hf_stats_gauge(st, "store_wal_bytes", NULL, "Bytes in the WAL not yet checkpointed");
    w->stats.database_bytes = hf_stats_gauge(st, "store_database_bytes", NULL, "Size of the state database");
    s->stats.reusable_bytes = hf_stats_gauge(st, "store_reusable_bytes", NULL, HF_STORE_REUSABLE_HELP);
    s->stats.keys = hf_stats_gauge(st, "keyspace_keys", NULL, "Keys present");
    s->stats.hits = hf_stats_counter(st, "store_cache_hits_total", NULL, "Row lookups answered from memory");
    s->stats.misses = hf_stats_counter(st, "store_cache_misses_total", NULL, "Row lookups that asked the database");
    s->stats.expired = hf_stats_counter(st, "keyspace_expired_total", NULL, "Keys deleted because they expired");
    w->stats.rows_written = hf_stats_counter(st, "store_rows_written_total", NULL, "Rows written to the database");
}

/* All but the writer. */
static void release(struct hf_store *s)
{
    while (hf_store_free_some(s, UINT64_MAX))
        ;
    connection_reset(&s->c);
    connection_close(&s->c);
    cache_free(&s->cache);
    leases_free(&s->leases);
    sessions_free(&s->sessions);
    settings_free(&s->settings);
    expiry_free(s);
    ahead_free(s);
    filter_free(&s->filter);
    changes_free(&s->changes);
    row_free(s->loaded);
    hf_buf_free(&s->dropped_steps);
    hf_buf_free(&s->table_steps);
    hf_buf_free(&s->scratch);
    hf_buf_free(&s->item);
    hf_buf_free(&s->leaf);
    hf_buf_free(&s->absent_key);
    hf_buf_free(&s->configuration);
    hf_buf_free(&s->durable_configuration);
    if (s->own_stats)
        hf_stats_free(s->own_stats);
    hf_free(s->path);
    hf_free(s);
}

/* SQLite counts the memory of the whole process under a lock, at each of the few allocations that writing a row takes:
 * a fifth of that time, and nobody asks for the number. */
static void count_no_memory(void)
{
    int rc = sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);

    HF_ASSERT(rc == SQLITE_OK || rc == SQLITE_MISUSE); /* MISUSE: it runs already */
}

void hf_store_setup(void)
{
    count_no_memory();
}

int hf_store_open(const struct hf_store_config *config, struct hf_stats *stats, struct hf_store **out, char *why,
                  size_t why_size)
{
    struct hf_store *s = hf_calloc(1, sizeof *s);
    struct refusal r = {config->path, NULL, true, why, why_size};
    int err;

    *out = NULL;
    s->path = hf_strdup(config->path);
    s->memory_max = config->memory_max ? config->memory_max : 64u << 20;
    s->level_max = config->level_max;
    s->redo.rows_min = config->redo_rows_min ? config->redo_rows_min : REDO_ROWS_MIN;
    s->filter.rows_min = config->filter_rows_min ? config->filter_rows_min : FILTER_ROWS_MIN;
    s->writer = hf_calloc(1, sizeof *s->writer);
    s->writer->path = hf_strdup(config->path);
    s->c.path = s->path;
    s->writer->c.path = s->writer->path;
    s->group_bits = s->writer->group_bits = STORE_GROUP_BITS;
    atomic_store(&s->writer->is_in_hurry, true); /* until somebody has it work beside others */
    s->position_mask = (1ull << POSITION_BITS) - 1;
    s->node_bytes_max = NODE_BYTES_MAX;
    if (!stats)
        stats = s->own_stats = hf_stats_new();
    register_stats(s, stats);
    cache_init(&s->cache, &s->leases);
    if (config->is_blank)
        hf_store_fail(s, HF_E_CANCELED, "there is no usable state");
    err = config->is_blank ? 0 : open_database(&r, s, config);
    if (err != 0) {
        hf_store_abandon(s);
        return err;
    }
    store_copy_meta(&s->durable_meta, &s->durable_configuration, &s->meta);
    redo_next_file(s, 0, false);
    store_update_gauges(s);
    hf_store_measure(s);
    *out = s;
    return 0;
}

void hf_store_measure(struct hf_store *s)
{
    int64_t pages = 0;

    if (s->err == 0 && store_query_int(s->c.db, "PRAGMA freelist_count", &pages) == SQLITE_OK)
        hf_gauge_set(s->stats.reusable_bytes, pages * STORE_PAGE_BYTES);
}

void hf_store_close(struct hf_store *s)
{
    if (!s)
        return;
    if (s->err == 0 && hf_store_commit(s) != 0)
        HF_LOG_ERROR("store", "last commit failed", "error=\"%s\"", s->err_text);
    hf_store_abandon(s);
}

struct hf_writer *hf_store_abandon_at_work(struct hf_store *s)
{
    struct hf_writer *w = s->writer;

    if (w)
        atomic_store(&w->is_abandoned, true);
    release(s);
    return w;
}

void hf_store_abandon(struct hf_store *s)
{
    if (s)
        hf_writer_free(hf_store_abandon_at_work(s));
}

void hf_store_leave(struct hf_store *s)
{
    static struct {
        struct row_cache rows;
        struct generation generation;
    } left; /* where tools that look for lost memory find it */

    HF_ASSERT(!left.rows.keys.cells);
    left.rows = s->cache;
    cache_init(&s->cache, &s->leases);
    left.generation = s->writer->gen;
    s->writer->gen = (struct generation){0};
    hf_store_abandon(s);
}
