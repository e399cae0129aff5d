/* scrub.c: see scrub.h. The checks are those of store/verify.c. Some are a single SQLite statement that cannot be
 * divided into steps, so throttling, progress, cancellation and watching the WAL all happen in a hook that the VFS
 * calls before each read. */
#include "inspect/scrub.h"

#include "base/mem.h"
#include "base/util.h"
#include "disk/pace.h"
#include "disk/rewrite_copy.h"
#include "disk/wal.h"
#include "inspect/hold.h"
#include "map/map.h"
#include "store/settings.h"
#include "store/verify.h"

#include <stdio.h>
#include <string.h>

#define PIECE_BYTES      (64u << 10)  /* read from the file at once */
#define LOOK_BYTES       (256u << 10) /* read between two checks of the WAL, unless a pause comes first */
#define PAUSE_US         20000u
#define WAL_HURRY_BYTES  (32u << 20)
#define WAL_LIMIT_BYTES  (256u << 20) /* or WAL_LIMIT_TIMES the size of the database, if that is more */
#define WAL_LIMIT_TIMES  4u
#define FREE_BYTES_MIN   (1u << 20) /* less is not worth a rewrite */
#define STRUCTURE_READS  2u         /* quick_check reads each page twice: as part of a B-tree, and for its rows */
#define SMALL_COPY_SHARE 16u        /* a copy within this fraction of the free space is made even below the minimum */

/* ---- the hook ------------------------------------------------------------------------------------ */

struct reading {
    struct refusal r;
    uint64_t done, total; /* bytes; the total is an estimate */
    uint64_t looked;      /* `done` at the last check of the WAL */
    int stop;             /* the error with which the hook has failed a read */
    bool has_disk_failed;
    /* In a node. */
    struct hf_throttle *throttle;
    struct hf_store_hold *hold; /* NULL: the reading does not make the WAL grow */
    uint64_t wal_bytes_before, owed_us;
    bool is_in_hurry;
    /* In a tool. */
    hf_store_progress_cb *progress;
    void *data;
};

static uint64_t free_bytes(const struct hf_throttle *t)
{
    uint64_t n;

    return t->fs->free_bytes(t->fs, t->dir, &n) == 0 ? n : UINT64_MAX;
}

/* R65. A later hold could not resume the work, so it speeds up, and stops only at the limit. */
static void look_at_wal(struct reading *g)
{
    uint64_t bytes = hf_store_hold_wal_bytes(g->hold), limit, room;

    if (bytes <= g->wal_bytes_before)
        return;
    bytes -= g->wal_bytes_before;
    room = free_bytes(g->throttle);
    limit = WAL_LIMIT_TIMES * hf_store_hold_info(g->hold)->file_bytes;
    g->is_in_hurry = g->is_in_hurry || bytes > WAL_HURRY_BYTES || bytes > room / 8;
    if ((bytes > WAL_LIMIT_BYTES && bytes > limit) || bytes > room)
        g->stop = HF_E_AGAIN;
}

static void look(struct reading *g)
{
    uint64_t done = g->done < g->total ? g->done : g->total;

    g->looked = g->done;
    if (g->progress && !g->progress(g->data, done, g->total))
        g->stop = HF_E_CANCELED;
    if (g->throttle)
        atomic_store(&g->throttle->permille, (uint32_t)(1000 * done / (g->total + 1)));
    if (g->throttle && g->hold)
        look_at_wal(g);
}

static void pause_for(struct reading *g, size_t n)
{
    struct hf_throttle *t = g->throttle;
    uint64_t rate = atomic_load(&t->rate_bytes);

    atomic_fetch_add(&t->read_bytes, n);
    g->owed_us = rate != 0 && !g->is_in_hurry ? g->owed_us + n * 1000000 / rate : 0;
    while (g->owed_us >= PAUSE_US && g->stop == 0 && !g->is_in_hurry && !atomic_load(&t->is_canceled) &&
           atomic_load(&t->rate_bytes) == rate) {
        sqlite3_vfs *vfs = sqlite3_vfs_find(t->vfs);

        vfs->xSleep(vfs, PAUSE_US);
        g->owed_us -= PAUSE_US;
        look(g);
    }
    if (g->owed_us >= PAUSE_US)
        g->owed_us = 0;
    if (atomic_load(&t->is_canceled))
        g->stop = HF_E_CANCELED;
}

static bool on_read(void *data, size_t n)
{
    struct reading *g = data;

    g->done += n;
    if (g->done - g->looked >= LOOK_BYTES)
        look(g);
    if (g->throttle)
        pause_for(g, n);
    return g->stop == 0;
}

/* SQLite may describe a read that the hook has failed as damage, so the hook's reason comes first. */
static int end_reading(struct reading *g, int err)
{
    vfs_watch_reads(g->r.db, NULL, NULL);
    if (g->stop == HF_E_AGAIN && err != 0)
        return disk_refuse(&g->r, g->stop, "the write-ahead log has grown too much while the database was read");
    if (g->stop != 0 && err != 0)
        return disk_refuse(&g->r, g->stop, "reading it was canceled");
    return err;
}

/* ---- the checks ---------------------------------------------------------------------------------- */

static int check_pages(struct reading *g, uint64_t *offset, uint64_t file_bytes)
{
    uint8_t *piece = hf_malloc(PIECE_BYTES);
    sqlite3_file *file = NULL;
    int rc = sqlite3_file_control(g->r.db, "main", SQLITE_FCNTL_FILE_POINTER, &file);

    while (rc == SQLITE_OK && *offset < file_bytes) {
        uint64_t n = file_bytes - *offset < PIECE_BYTES ? file_bytes - *offset : PIECE_BYTES;

        rc = file->pMethods->xRead(file, piece, (int)n, (sqlite3_int64)*offset);
        if (rc == SQLITE_OK)
            *offset += n;
    }
    hf_free(piece);
    g->has_disk_failed = rc == SQLITE_IOERR_CORRUPTFS;
    if (rc == SQLITE_IOERR_SHORT_READ || g->has_disk_failed)
        return disk_refuse(&g->r, HF_E_CORRUPT, "damaged: a part of the file is missing or cannot be read");
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(&g->r, rc, "cannot read the state database");
}

static int check_content(const struct refusal *r)
{
    int err = disk_quick_check(r);

    return err == 0 ? store_verify_rows(r) : err;
}

/* ---- live rows ----------------------------------------------------------------------------------- */

struct usage {
    uint64_t used_bytes, free_bytes;
};

/* Errors are ignored, because the following read reports them. */
static struct usage measure(sqlite3 *db)
{
    int64_t n_pages = 0, n_free = 0;

    if (disk_query_int(db, "PRAGMA page_count", &n_pages) != SQLITE_OK ||
        disk_query_int(db, "PRAGMA freelist_count", &n_free) != SQLITE_OK || n_free < 0 || n_free > n_pages)
        n_free = 0;
    return (struct usage){(uint64_t)(n_pages - n_free) * STORE_PAGE_BYTES, (uint64_t)n_free * STORE_PAGE_BYTES};
}

static bool is_mostly_free(sqlite3 *db)
{
    struct usage u = measure(db);

    return u.free_bytes > u.used_bytes && u.free_bytes >= FREE_BYTES_MIN;
}

static int copy_live_rows(const struct refusal *r, const char *to_path, const char *vfs)
{
    _Atomic uint64_t n_writes = 0;
    atomic_bool is_in_hurry = true, is_ending = false;
    int err;

    pace_begin(&n_writes, &is_in_hurry, &is_ending);
    err = rewrite_copy(r, to_path, vfs, vfs_has_checksums(r->db));
    pace_end();
    return err;
}

/* ---- a held database ----------------------------------------------------------------------------- */

static void begin_held(struct reading *g, struct hf_store_hold *h, struct hf_throttle *t, unsigned n_reads, char *why,
                       size_t why_size)
{
    *g = (struct reading){.r = hold_connection(h, why, why_size),
                          .total = n_reads * hf_store_hold_info(h)->file_bytes,
                          .throttle = t,
                          .hold = h,
                          .wal_bytes_before = hf_store_hold_wal_bytes(h)};
    vfs_watch_reads(g->r.db, on_read, g);
}

/* R787. A page also appears damaged if a checkpoint writes it during the read, so a read under the hold decides. */
int hf_store_check_pages(struct hf_store_hold *h, uint64_t *offset, struct hf_throttle *t, char *why, size_t why_size)
{
    struct reading g = {.r = hold_connection(h, why, why_size),
                        .done = *offset,
                        .total = hf_store_hold_info(h)->file_bytes,
                        .throttle = t};
    int err = check_pages(&g, offset, hf_min_u64(*offset + PIECE_BYTES, g.total));

    if (err != 0)
        return err;
    hold_end_transaction(h);
    (void)on_read(&g, (size_t)(*offset - g.done));
    vfs_watch_reads(g.r.db, on_read, &g);
    err = check_pages(&g, offset, g.total);
    return end_reading(&g, err == HF_E_CORRUPT && !g.has_disk_failed ? HF_E_AGAIN : err);
}

int hf_store_check_structure(struct hf_store_hold *h, struct hf_throttle *t, char *why, size_t why_size)
{
    struct reading g;

    begin_held(&g, h, t, STRUCTURE_READS, why, why_size);
    return end_reading(&g, disk_quick_check(&g.r));
}

int hf_store_check_rows(struct hf_store_hold *h, struct hf_throttle *t, char *why, size_t why_size)
{
    struct reading g;

    begin_held(&g, h, t, 1, why, why_size);
    return end_reading(&g, store_verify_rows(&g.r));
}

static int verify_held(struct hf_store_hold *h, struct hf_throttle *t, char *why, size_t why_size)
{
    uint64_t offset = 0;
    struct reading g;
    int err;

    begin_held(&g, h, t, STRUCTURE_READS + 2, why, why_size);
    err = check_pages(&g, &offset, hf_store_hold_info(h)->file_bytes);
    return end_reading(&g, err == 0 ? check_content(&g.r) : err);
}

/* Trees that wait to be freed count as live here, so the estimate may be too high. */
static bool has_room_for_copy(struct hf_store_hold *h, const struct hf_throttle *t)
{
    uint64_t room = free_bytes(t), bytes = measure(hold_connection(h, NULL, 0).db).used_bytes;

    return bytes <= room / SMALL_COPY_SHARE || bytes + t->free_bytes_min <= room;
}

static int write_live_rows(struct hf_store_hold *h, const char *path, struct hf_throttle *t, char *why, size_t why_size)
{
    struct reading g;

    begin_held(&g, h, t, 1, why, why_size);
    return end_reading(&g, copy_live_rows(&g.r, path, t->vfs));
}

/* The copy was damaged when it was written or read back, unless the live database is damaged too. */
static int find_culprit(const char *live, struct hf_throttle *t, char *why, size_t why_size)
{
    struct hf_store_hold *h;
    char reason[400];
    int err = hf_store_hold_open(live, t->vfs, &h, reason, sizeof reason);

    if (err == 0)
        err = verify_held(h, t, reason, sizeof reason);
    hf_store_hold_close(h);
    if (err != HF_E_CORRUPT)
        return err == HF_E_CANCELED ? err : HF_E_IO;
    snprintf(why, why_size, "%s", reason);
    return err;
}

/* R66. The new file has the source's table meta, so verifying it verifies the source's rows as well as the copying. */
static int switch_to_copy(struct hf_store_hold *h, const char *path, struct hf_throttle *t, char *why, size_t why_size)
{
    char *live = hf_strdup(hold_connection(h, NULL, 0).path);
    int err = hold_switch_to_file(h, path, why, why_size);

    if (err == 0 && !vfs_has_checksums(hold_connection(h, NULL, 0).db))
        err = hf_store_check_structure(h, t, why, why_size);
    if (err == 0)
        err = hf_store_check_rows(h, t, why, why_size);
    if (err == HF_E_CORRUPT)
        err = find_culprit(live, t, why, why_size);
    hf_free(live);
    return err;
}

int hf_store_hold_prepare(struct hf_store_hold *h, const char *clean_path, struct hf_copy_wants wants,
                          struct hf_throttle *t, bool *is_clean, char *why, size_t why_size)
{
    sqlite3 *db = hold_connection(h, NULL, 0).db;
    int err = wants.is_verified ? verify_held(h, t, why, why_size) : 0;

    *is_clean = false;
    if (err != 0)
        return err;
    if ((wants.is_clean || is_mostly_free(db)) && has_room_for_copy(h, t)) {
        err = write_live_rows(h, clean_path, t, why, why_size);
        if (err != HF_E_NOSPC) {
            if (err == 0)
                err = switch_to_copy(h, clean_path, t, why, why_size);
            *is_clean = err == 0;
            return err;
        }
        (void)!hf_fs_unlink_large(t->fs, clean_path);
    }
    return !wants.is_verified && (wants.is_clean || !vfs_has_checksums(db)) ? verify_held(h, t, why, why_size) : 0;
}

/* ---- files of tools ------------------------------------------------------------------------------ */

/* As in show.c: without locks, with the index of the WAL in memory, and without a checkpoint at the end. */
int inspect_open_with_wal(struct refusal *r)
{
    char *uri = disk_make_uri(r->path, "mode=ro");
    int rc, err = synced_check_wal(r, NULL, store_verify_closed, NULL);

    if (err == 0) {
        rc = vfs_connect(uri, &r->db, SQLITE_OPEN_READONLY | SQLITE_OPEN_URI | SQLITE_OPEN_EXRESCODE, "unix-none");
        if (rc == SQLITE_OK)
            rc = sqlite3_db_config(r->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
        if (rc == SQLITE_OK)
            rc = sqlite3_exec(r->db, "PRAGMA locking_mode = EXCLUSIVE; PRAGMA cell_size_check = ON", NULL, NULL, NULL);
        err = rc == SQLITE_OK ? disk_identify(r, NULL) : disk_refuse_sqlite(r, rc, "cannot open the state database");
    }
    hf_free(uri);
    return err;
}

static int read_content(const struct refusal *r, struct hf_store_content *out)
{
    struct settings settings = {0};
    int err = settings_load(r, &settings);
    struct hf_slice map = settings_find(&settings, hf_slice_str(HF_SETTING_MAP));

    *out = (struct hf_store_content){.sql_pages = settings.page_head.runs[RUN_FILE].n +
                                                  settings.page_head.catalog.database_pages,
                                     .named_databases = settings.page_head.catalog.n_databases,
                                     .scripts = settings.scripts.room.n,
                                     .users = settings.scripts.users_room.n,
                                     .tenants = settings.scripts.tenants_room.n};
    if (!hf_parse_int64(settings_find(&settings, hf_slice_str(HF_SETTING_OFFSET)), &out->wall_offset_ms))
        out->wall_offset_ms = 0;
    if (map.len != 0 && map.len < sizeof out->map)
        memcpy(out->map, map.ptr, map.len);
    settings_free(&settings);
    return err;
}

static bool is_blank(sqlite3 *db)
{
    int64_t pages = 0;

    return db && disk_query_int(db, "PRAGMA page_count", &pages) == SQLITE_OK && pages == 1;
}

int hf_store_scrub_stopped(const char *path, bool is_quick, struct hf_store_info *info,
                           struct hf_store_content *content, hf_store_progress_cb *progress, void *data, char *why,
                           size_t why_size)
{
    struct reading g = {.r = {path, NULL, false, why, why_size}, .progress = progress, .data = data};
    uint64_t offset = 0;
    int err = disk_open_closed(&g.r, NULL);
    bool has_wal = err == HF_E_LOCKED && !disk_needs_rollback(path, NULL);

    memset(info, 0, sizeof *info);
    if (has_wal)
        err = inspect_open_with_wal(&g.r);
    content->is_blank = err == HF_E_CORRUPT && is_blank(g.r.db);
    if (err == 0)
        err = store_read_info(&g.r, info);
    if (err == 0)
        err = read_content(&g.r, content);
    if (err == 0 && !is_quick) {
        g.total = (STRUCTURE_READS + (has_wal ? 1 : 2)) * info->file_bytes;
        vfs_watch_reads(g.r.db, on_read, &g);
        /* A crash may have torn pages that the WAL replaces. Those in use are read with the B-trees. */
        if (!has_wal)
            err = check_pages(&g, &offset, info->file_bytes);
        err = end_reading(&g, err == 0 ? check_content(&g.r) : err);
    }
    sqlite3_close(g.r.db);
    return err;
}

bool hf_store_is_mostly_free(const char *path)
{
    char why[400];
    struct refusal r = {path, NULL, false, why, sizeof why};
    bool is_free = disk_open_closed(&r, NULL) == 0 && is_mostly_free(r.db);

    sqlite3_close(r.db);
    return is_free;
}

/* A file of release 0.1.0 has no collections, and lacks their tables. */
static int copy_closed(const struct refusal *r, const char *to_path)
{
    int64_t has_nodes = 0;
    char *sql;
    int rc = disk_query_int(r->db, "SELECT count(*) FROM sqlite_schema WHERE name = 'nodes'", &has_nodes);

    if (rc == SQLITE_OK && has_nodes)
        return copy_live_rows(r, to_path, NULL);
    sql = sqlite3_mprintf("VACUUM INTO %Q", to_path);
    if (rc == SQLITE_OK)
        rc = sql ? sqlite3_exec(r->db, sql, NULL, NULL, NULL) : SQLITE_NOMEM;
    sqlite3_free(sql);
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(r, rc, "cannot copy the state database");
}

int hf_store_clean(const char *path, const char *clean_path, hf_store_progress_cb *progress, void *data, char *why,
                   size_t why_size)
{
    struct reading g = {.r = {path, NULL, false, why, why_size}, .progress = progress, .data = data};
    struct hf_store_info info = {0};
    int err = disk_open_closed(&g.r, NULL);

    if (err == 0)
        err = store_read_info(&g.r, &info);
    g.total = (STRUCTURE_READS + 2) * info.file_bytes;
    hf_store_info_free(&info);
    if (err == 0) {
        vfs_watch_reads(g.r.db, on_read, &g);
        err = end_reading(&g, copy_closed(&g.r, clean_path));
    }
    if (err == 0) {
        sqlite3_close(g.r.db);
        g.r = (struct refusal){clean_path, NULL, false, why, why_size};
        err = disk_open_closed(&g.r, NULL);
    }
    if (err == 0) {
        vfs_watch_reads(g.r.db, on_read, &g);
        err = end_reading(&g, check_content(&g.r));
    }
    sqlite3_close(g.r.db);
    return err;
}
