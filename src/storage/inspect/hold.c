/* hold.c: keeps the main file of the live database unchanged, so that it can be read byte by byte.
 *
 * In WAL mode only checkpoints write the main file. A read transaction that begins when the whole WAL is already in the
 * main file blocks further checkpoints: frames after its read mark may not be copied, and if it needs no frames
 * (SQLite's read lock 0), no checkpoint may write at all. The main file is then the state of one commit until that
 * transaction ends, while the store continues to commit to the WAL. An online backup would instead restart after every
 * write. The database has only replicated state, and no local data such as an address, so any node can use the copy.
 *
 * To reach that point, the hold begins a read transaction and runs a checkpoint, which copies what the transaction sees
 * and reports how many frames the WAL has and how many are in the main file. If the numbers are equal, the file is
 * held. Otherwise the store has committed in between or another reader exists, and the hold ends the transaction and
 * retries.
 *
 * Every checkpoint here runs inside one of our read transactions. SQLite before 3.51.3 reads the WAL header and, a
 * moment later, how many frames have been copied. If the store resets the WAL in between, the checkpoint counts frames
 * as copied that are not written yet, and they never reach the main file. The store cannot reset the WAL while we read:
 * either we need frames of it, which prevents the reset, or we hold read lock 0, which stops the checkpoint.
 *
 * The bytes are read through SQLite's own handle, because closing a second descriptor would drop the process's locks on
 * the file. Header bytes 18 and 19, which mean "WAL", are returned as "rollback journal", so that the copy is
 * self-contained.
 *
 * The cost is that the WAL cannot be reset and grows with every commit (R14), so the caller watches its size. At the
 * end, a separate connection checkpoints on the caller's thread: hundreds of MiB at once would block the store for more
 * than a second. */
#include "inspect/hold.h"
#include "disk/pace.h"
#include "store/verify.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define HOLD_CACHE_KIB  2048 /* a scan may read hundreds of sorted runs side by side */
#define HOLD_ATTEMPTS   20   /* with a pause before each but the first few */
#define HOLD_QUICK      3
#define HOLD_PAUSE_MS   10
#define HOLD_WAIT_MS    60000 /* for a checkpoint of the store, which may write a GiB */
#define HEADER_BYTES    100u
#define HEADER_VERSIONS 18u /* two bytes: 1 = rollback journal, 2 = WAL */

struct hf_store_hold {
    char *path, *vfs;
    sqlite3 *db;        /* its read transaction is the hold */
    sqlite3 *writer;    /* runs the checkpoints */
    sqlite3_file *main; /* of db */
    struct hf_store_info info;
    char *why;
    size_t why_size;
};

static int execute(sqlite3 *db, const char *sql)
{
    return sqlite3_exec(db, sql, NULL, NULL, NULL);
}

static int fail(const struct hf_store_hold *h, sqlite3 *db, int sqlite_rc, const char *doing)
{
    struct refusal r = {h->path, db, false, h->why, h->why_size};

    return disk_refuse_sqlite(&r, sqlite_rc, doing);
}

static int fail_source(const struct hf_store_hold *h, int err, const char *what)
{
    struct refusal r = {h->path, h->db, false, h->why, h->why_size};

    return disk_refuse(&r, err, what);
}

int hold_connect(struct refusal *r, const char *vfs_name, int flags)
{
    int rc = vfs_connect(r->path, &r->db, flags | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE, vfs_name);
    char sql[200];

    if (rc != SQLITE_OK) {
        sqlite3_vfs *vfs = sqlite3_vfs_find(vfs_name);
        int is_there = 1, err = disk_refuse_sqlite(r, rc, "cannot open the state database");

        if (vfs && vfs->xAccess(vfs, r->path, SQLITE_ACCESS_EXISTS, &is_there) == SQLITE_OK && !is_there)
            err = HF_E_NOENT;
        return err;
    }
    sqlite3_busy_timeout(r->db, STORE_BUSY_TIMEOUT_MS);
    sqlite3_db_config(r->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    snprintf(sql, sizeof sql,
             "PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0; PRAGMA mmap_size = 0; PRAGMA cache_size = -%d;"
             "PRAGMA cell_size_check = ON",
             HOLD_CACHE_KIB);
    rc = execute(r->db, sql);
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(r, rc, "cannot read the state database");
}

static int open_connection(struct hf_store_hold *h, int flags, sqlite3 **out)
{
    struct refusal r = {h->path, NULL, false, h->why, h->why_size};
    int err = hold_connect(&r, h->vfs, flags);

    *out = r.db;
    return err;
}

/* Syncs in steps like the writer, but without pauses, because the writer cannot reset the WAL meanwhile. */
static int run_checkpoint(struct hf_store_hold *h, int *n_log, int *n_done)
{
    _Atomic uint64_t n_writes = 0;
    atomic_bool is_in_hurry = true, is_ending = false;
    int rc;

    pace_begin(&n_writes, &is_in_hurry, &is_ending);
    rc = sqlite3_wal_checkpoint_v2(h->writer, NULL, SQLITE_CHECKPOINT_PASSIVE, n_log, n_done);
    pace_end();
    return rc;
}

/* *is_whole: the whole WAL is in the main file. *is_busy: another checkpoint is running. A lock conflict is not an
 * error. */
static int checkpoint(struct hf_store_hold *h, bool *is_whole, bool *is_busy)
{
    int n_log = -1, n_done = -1;
    int rc = run_checkpoint(h, &n_log, &n_done);

    *is_whole = rc == SQLITE_OK && n_log >= 0 && n_log == n_done;
    *is_busy = (rc & 0xff) == SQLITE_BUSY;
    return rc == SQLITE_OK || *is_busy || (rc & 0xff) == SQLITE_LOCKED ? SQLITE_OK : rc;
}

/* The first read takes the snapshot. */
static int begin(struct hf_store_hold *h, int64_t *pages)
{
    int rc = execute(h->db, "BEGIN");

    return rc == SQLITE_OK ? disk_query_int(h->db, "PRAGMA page_count", pages) : rc;
}

static int hold(struct hf_store_hold *h, int64_t *pages)
{
    bool is_whole = false, is_busy = false;
    unsigned waited_ms = 0;
    int rc = disk_query_int(h->writer, "PRAGMA page_count", pages); /* makes the connection open the WAL */

    for (unsigned i = 0; rc == SQLITE_OK && i < HOLD_ATTEMPTS; i++) {
        if (i > HOLD_QUICK)
            sqlite3_sleep(HOLD_PAUSE_MS);
        rc = begin(h, pages);
        if (rc == SQLITE_OK)
            rc = checkpoint(h, &is_whole, &is_busy);
        if (rc == SQLITE_OK && is_whole)
            return 0;
        if (rc == SQLITE_OK)
            rc = execute(h->db, "ROLLBACK");
        if (is_busy && waited_ms < HOLD_WAIT_MS) {
            waited_ms += HOLD_PAUSE_MS;
            i = HOLD_QUICK; /* attempts count from the end of the other checkpoint */
        }
    }
    if (rc != SQLITE_OK)
        return fail(h, sqlite3_errcode(h->writer) != SQLITE_OK ? h->writer : h->db, rc,
                    "cannot take a snapshot of the state database");
    return fail_source(h, HF_E_AGAIN,
                       "cannot take a snapshot now: another program is reading it (close that program, and inspect a "
                       "backup instead), or it is written too fast");
}

/* Checks that the main file's header matches the state that the transaction sees. */
static int check_header(struct hf_store_hold *h, int64_t pages, int64_t page_bytes)
{
    uint8_t header[HEADER_BYTES];
    sqlite3_int64 size = 0;
    int rc = sqlite3_file_control(h->db, "main", SQLITE_FCNTL_FILE_POINTER, &h->main);

    if (rc == SQLITE_OK)
        rc = h->main->pMethods->xFileSize(h->main, &size);
    if (rc == SQLITE_OK)
        rc = h->main->pMethods->xRead(h->main, header, sizeof header, 0);
    if (rc != SQLITE_OK)
        return fail(h, h->db, rc, "cannot read the state database");
    if (memcmp(header, "SQLite format 3", 16) != 0 || header[HEADER_VERSIONS] != 2 ||
        header[HEADER_VERSIONS + 1] != 2 || size < pages * page_bytes ||
        ((int64_t)header[28] << 24 | header[29] << 16 | header[30] << 8 | header[31]) != pages)
        return fail_source(h, HF_E_CORRUPT, "its first page is not that of a database in WAL mode of its size");
    return 0;
}

static int read_info(struct hf_store_hold *h)
{
    struct refusal r = {h->path, h->db, false, h->why, h->why_size};
    int err = disk_identify(&r, NULL);

    return err == 0 ? store_read_info(&r, &h->info) : err;
}

int hf_store_hold_open(const char *path, const char *vfs, struct hf_store_hold **out, char *why, size_t why_size)
{
    struct hf_store_hold *h = hf_calloc(1, sizeof *h);
    int64_t pages = 0, page_bytes = 0;
    int rc, err;

    *out = NULL;
    h->path = hf_strdup(path);
    h->vfs = vfs ? hf_strdup(vfs) : NULL;
    h->why = why;
    h->why_size = why_size;
    err = open_connection(h, SQLITE_OPEN_READWRITE, &h->writer);
    if (err == 0)
        err = open_connection(h, SQLITE_OPEN_READONLY, &h->db);
    if (err == 0)
        err = hold(h, &pages);
    if (err == 0) {
        rc = disk_query_int(h->db, "PRAGMA page_size", &page_bytes);
        if (rc != SQLITE_OK)
            err = fail(h, h->db, rc, "cannot read the state database");
    }
    if (err == 0)
        err = check_header(h, pages, page_bytes);
    if (err == 0)
        err = read_info(h);
    if (err != 0) {
        hf_store_hold_close(h);
        return err;
    }
    HF_ASSERT(sqlite3_txn_state(h->db, "main") == SQLITE_TXN_READ);
    h->why = NULL;
    *out = h;
    return 0;
}

const struct hf_store_info *hf_store_hold_info(const struct hf_store_hold *h)
{
    return &h->info;
}

int hf_store_hold_read(struct hf_store_hold *h, uint64_t offset, void *buf, size_t n)
{
    int rc;

    HF_ASSERT(n <= INT32_MAX && offset + n <= h->info.file_bytes);
    rc = h->main->pMethods->xRead(h->main, buf, (int)n, (sqlite3_int64)offset);
    if (rc != SQLITE_OK)
        return rc == SQLITE_IOERR_SHORT_READ || rc == SQLITE_IOERR_CORRUPTFS ? HF_E_CORRUPT : disk_translate(rc);
    for (uint64_t at = HEADER_VERSIONS; at < HEADER_VERSIONS + 2; at++)
        if (at >= offset && at < offset + n)
            ((uint8_t *)buf)[at - offset] = 1;
    return 0;
}

uint64_t hf_store_hold_wal_bytes(struct hf_store_hold *h)
{
    sqlite3_file *wal = NULL;
    sqlite3_int64 size = 0;

    if (!h->writer || sqlite3_file_control(h->writer, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal) != SQLITE_OK ||
        !wal || !wal->pMethods || wal->pMethods->xFileSize(wal, &size) != SQLITE_OK)
        return 0;
    return (uint64_t)size;
}

struct refusal hold_connection(const struct hf_store_hold *h, char *why, size_t why_size)
{
    return (struct refusal){h->path, h->db, false, why, why_size};
}

void hold_end_transaction(struct hf_store_hold *h)
{
    if (h->db && !sqlite3_get_autocommit(h->db))
        execute(h->db, "ROLLBACK");
    h->main = NULL;
}

static void release(struct hf_store_hold *h)
{
    bool was_held = h->writer && h->main;
    int64_t pages;

    hold_end_transaction(h);
    /* Checkpoints as much as other readers allow, while the store continues. Its next checkpoint then has little left,
     * and resets the WAL. A failure is harmless: SQLite counts no frames as copied, so the store copies them again, and
     * gets the error itself if it persists. */
    if (was_held && begin(h, &pages) == SQLITE_OK)
        run_checkpoint(h, NULL, NULL);
    hold_end_transaction(h);
    sqlite3_close(h->db);
    sqlite3_close(h->writer);
    h->db = h->writer = NULL;
}

int hold_switch_to_file(struct hf_store_hold *h, const char *path, char *why, size_t why_size)
{
    struct refusal r;
    int err;

    release(h);
    hf_store_info_free(&h->info);
    hf_free(h->path);
    h->path = hf_strdup(path);
    r = hold_connection(h, why, why_size);
    err = disk_open_closed(&r, h->vfs);
    h->db = r.db;
    if (err == 0)
        err = store_read_info(&r, &h->info);
    if (err == 0 && sqlite3_file_control(h->db, "main", SQLITE_FCNTL_FILE_POINTER, &h->main) != SQLITE_OK)
        err = disk_refuse(&r, HF_E_IO, "cannot read the file");
    return err;
}

void hf_store_hold_close(struct hf_store_hold *h)
{
    if (!h)
        return;
    release(h);
    hf_store_info_free(&h->info);
    hf_free(h->path);
    hf_free(h->vfs);
    hf_free(h);
}
