/* writer.c: writes a frozen generation to SQLite in one transaction, commits, and checkpoints. The writer has its own
 * connection and, in a node, its own thread (apply/commit.c), on which it works in small steps. A crash at any moment
 * leaves the state before or after the generation, and the journal has the rest (I3, I4).
 *
 * The database uses a WAL with synchronous=FULL, so a commit is one sync of the WAL (R14 a). Checkpoints run between a
 * commit and the next transaction, when the writer does not pin the WAL and it can be reset. The WAL is thus bounded by
 * the largest generation. During a hold (inspect/hold.c) it keeps everything that is committed. */
#include "disk/writer.h"
#include "disk/pace.h"
#include "disk/wal.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "base/util.h"

#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#define CHECKPOINT_PAGES     4096   /* 16 MiB of WAL */
#define END_CHECKPOINT_PAGES 16384u /* when the node stops, a longer checkpoint is left to the next start */
#define CUT_BYTES            (4u << 20)
#define KEPT_BYTES_A_KEY     256u /* inserting this many bytes costs about as much as deleting a key */
#define KEPT_BYTES_MAX       (64u << 20)
#define DETACHED_ROWS        32768u /* sorting the changes of the indexes then pays for a reload of the schema */
#define RESTART_WAIT_MS      100
#define FREED_FOR_ONE_MADE   2u      /* tree nodes that a commit frees for each one that it creates ... */
#define FREED_MIN            20000u  /* ... plus this many, so that freeing keeps up with any load (R36) */
#define FREED_ALONE          100000u /* tree nodes freed by a commit without rows */
#define FREED_ALWAYS         256u    /* the least of these two on a full disk */

static void run(struct hf_writer *w, enum stmt which)
{
    connection_step(&w->c, which);
}

void writer_note_progress(struct hf_writer *w)
{
    const struct generation *g = &w->gen;
    uint64_t n = g->runs.n_to_merge + g->rows.n + (uint64_t)g->pages.n * PAGE_ROWS;
    uint64_t n_rows = w->next - g->indexes.n_pending / 3; /* a row has up to two such changes */

    if (n != 0)
        w->rows_permille =
            (uint32_t)(1000 * (g->runs.n_merged + n_rows + (uint64_t)g->pages.n_written * PAGE_ROWS) / n);
}

/* ---- transactions -------------------------------------------------------------------------------- */

/* Returns false if the steps that insert the broker's rows would exceed bytes_max. */
static bool save_broker_rows(struct hf_writer *w, uint64_t bytes_max, struct hf_buf *steps)
{
    sqlite3_stmt *st = w->c.stmt[STMT_BROKER_ROWS];

    while (steps->len <= bytes_max && connection_step(&w->c, STMT_BROKER_ROWS))
        steps_put(steps, STMT_INSERT, "ibiiib", (int64_t)sqlite3_column_int64(st, 0), column_slice(st, 1),
                  (int64_t)sqlite3_column_int64(st, 2), (int64_t)sqlite3_column_int64(st, 3),
                  (int64_t)sqlite3_column_int64(st, 4), column_slice(st, 5));
    connection_done(&w->c, STMT_BROKER_ROWS);
    return steps->len <= bytes_max;
}

/* SQLite empties a whole table page by page, but deletes a range row by row. If the broker's rows are the smaller part,
 * it is faster to empty the table and insert them again. They keep their rowids, which the cache knows. */
static void clear_keys(struct hf_writer *w)
{
    struct hf_buf kept = {0};
    uint64_t bytes_max = 0;

    if (connection_step(&w->c, STMT_KEY_COUNT)) {
        bytes_max = (uint64_t)sqlite3_column_int64(w->c.stmt[STMT_KEY_COUNT], 0) * KEPT_BYTES_A_KEY;
        connection_done(&w->c, STMT_KEY_COUNT);
    }
    bytes_max = hf_min_u64(bytes_max, KEPT_BYTES_MAX);
    if (w->gen.indexes.is_detached)
        writer_clear_indexes(w, bytes_max);
    if (save_broker_rows(w, bytes_max, &kept)) {
        run(w, STMT_CLEAR);
        steps_run(&w->c, &kept);
    } else {
        run(w, STMT_CLEAR_KEYS);
    }
    hf_buf_free(&kept);
}

static void begin(struct hf_writer *w)
{
    vfs_gather_begin(w->c.db);
    w->started_us = disk_now_us();
    w->next = w->bulk_end = w->next_touch = 0;
    sort_refs(w->gen.rows.at, w->gen.rows.n);
    writer_begin_pages(w);
    run(w, STMT_BEGIN);
    if (w->runs.n_runs != 0 || w->gen.runs.limits.entries_max != 0 || w->gen.rows.n >= DETACHED_ROWS)
        writer_detach_indexes(w);
    if (w->gen.is_cleared) {
        clear_keys(w);
        run(w, STMT_DUE_CLEAR);
        run(w, STMT_DROPPED_CLEAR); /* their tree nodes are among those that the clear frees */
    }
    writer_plan_runs(w);
    steps_run(&w->c, &w->gen.steps);
    /* Like a merged entry, each freed node may be on another page. */
    w->n_free = FREED_FOR_ONE_MADE * w->gen.nodes_made +
                hf_min_u64(w->gen.rows.n == 0 ? FREED_ALONE : FREED_MIN, w->gen.runs.limits.merged_max + FREED_ALWAYS);
    if (!w->has_garbage)
        w->n_free = 0;
}

void writer_put_meta(struct connection *c, const struct hf_store_meta *meta, uint64_t keys_expiring, uint64_t key_seed)
{
    sqlite3_stmt *st = connection_stmt(c, STMT_META);

    if (!st)
        return;
    sqlite3_bind_int64(st, 1, (int64_t)meta->applied_index);
    sqlite3_bind_int64(st, 2, (int64_t)meta->applied_term);
    sqlite3_bind_int64(st, 3, meta->log_time_ms);
    sqlite3_bind_int64(st, 4, (int64_t)meta->configuration_index);
    bind_slice(st, 5, meta->configuration);
    bind_slice(st, 6, hf_slice(meta->digest, sizeof meta->digest));
    bind_slice(st, 7, hf_slice(meta->history, sizeof meta->history));
    sqlite3_bind_int64(st, 8, (int64_t)meta->keys);
    sqlite3_bind_int64(st, 9, (int64_t)keys_expiring);
    sqlite3_bind_int64(st, 10, (int64_t)key_seed);
    connection_step(c, STMT_META);
}

static void write_meta(struct hf_writer *w)
{
    writer_put_meta(&w->c, &w->gen.meta, w->gen.keys_expiring, w->gen.key_seed);
    if (connection_stmt(&w->c, STMT_PAGES) && connection_step(&w->c, STMT_PAGES)) {
        w->database_pages = (uint64_t)sqlite3_column_int64(w->c.stmt[STMT_PAGES], 0);
        connection_done(&w->c, STMT_PAGES);
    }
}

static void show_wal_bytes(struct hf_writer *w)
{
    hf_gauge_set(w->stats.wal_bytes, (int64_t)w->wal_pages * (STORE_PAGE_BYTES + WAL_FRAME_HEADER_BYTES));
}

static void commit(struct hf_writer *w)
{
    bool has_discarded;

    write_meta(w);
    writer_attach_indexes(w);
    hf_crash_point("state-before-commit");
    run(w, STMT_COMMIT);
    if (w->c.err != 0)
        return;
    has_discarded = vfs_gather_end(w->c.db); /* a commit that changes no page has no sync */
    HF_ASSERT(!has_discarded);
    synced_write(w);
    hf_crash_point("state-committed");
    w->has_garbage = w->has_garbage || w->committed_dropped != w->gen.last_dropped;
    w->committed_dropped = w->gen.last_dropped;
    w->is_committed = true;
    w->is_retry = false;
    w->committed_writes = w->n_writes;
    w->committed_pages = (uint64_t)w->wal_pages;
    hf_histogram_record(w->stats.commit_us, disk_now_us() - w->started_us);
    hf_gauge_set(w->stats.database_bytes, (int64_t)(w->database_pages * STORE_PAGE_BYTES));
    show_wal_bytes(w);
}

sqlite3_file *writer_wal_file(struct hf_writer *w)
{
    sqlite3_file *wal = NULL;

    if (sqlite3_file_control(w->c.db, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal) != SQLITE_OK)
        return NULL;
    return wal && wal->pMethods ? wal : NULL;
}

uint64_t writer_measure_wal(struct hf_writer *w)
{
    sqlite3_file *wal = writer_wal_file(w);
    sqlite3_int64 size = 0;

    return wal && wal->pMethods->xFileSize(wal, &size) == SQLITE_OK ? (uint64_t)size : 0;
}

/* Call when the whole WAL is checkpointed. A small transaction makes SQLite reset the WAL now instead of at the next
 * generation, so that crash recovery need not read and rewrite the old WAL. */
static void begin_wal_again(struct hf_writer *w)
{
    run(w, STMT_BEGIN);
    run(w, STMT_TOUCH);
    run(w, STMT_COMMIT);
    if (w->c.err == HF_E_NOSPC) /* the generation is committed; the next one waits for space */
        w->c.err = 0;
}

/* Whether the WAL exceeds a quarter of the free space, which other files need. */
static bool is_disk_short(const struct hf_writer *w)
{
    uint64_t pages_bytes = (uint64_t)w->wal_pages * STORE_PAGE_BYTES;
    uint64_t wal_bytes = w->wal_file_bytes > pages_bytes ? w->wal_file_bytes : pages_bytes;
    struct statvfs st;

    return statvfs(w->path, &st) == 0 && wal_bytes > (uint64_t)st.f_bavail * st.f_frsize / 4;
}

/* The WAL file keeps its size between large generations, because truncating and regrowing it delays all syncs on the
 * disk (docs/internals/decisions/0013). It is truncated when generations become smaller or space is short. */
static bool is_wal_too_large(const struct hf_writer *w, uint64_t n_pages)
{
    if (w->is_disk_short)
        return true;
    return w->wal_file_bytes > STORE_WAL_KEEP_BYTES && n_pages * STORE_PAGE_BYTES * 4 < w->wal_file_bytes;
}

bool writer_is_checkpoint_due(const struct hf_writer *w)
{
    return w->wal_pages >= CHECKPOINT_PAGES || is_wal_too_large(w, (uint64_t)w->wal_pages);
}

/* Truncates the WAL file by one piece, and returns whether to continue. A file system may discard each freed block,
 * which delays all syncs by a second per GiB. Call only after a commit that has reset the WAL: its synced header
 * invalidates the old frames. With the old header, recovery would mistake the remaining frames for the whole WAL. */
static bool cut_wal(struct hf_writer *w)
{
    uint64_t used = WAL_HEADER_BYTES + (uint64_t)w->wal_pages * (WAL_FRAME_HEADER_BYTES + STORE_PAGE_BYTES);
    uint64_t kept = used > STORE_WAL_KEEP_BYTES ? used : STORE_WAL_KEEP_BYTES, started_us = disk_now_us();
    uint64_t size = w->wal_file_bytes > kept + CUT_BYTES ? w->wal_file_bytes - CUT_BYTES : kept;
    sqlite3_file *wal = writer_wal_file(w);

    HF_ASSERT(w->wal_pages != 0);
    if (!wal || size >= w->wal_file_bytes || wal->pMethods->xTruncate(wal, (sqlite3_int64)size) != SQLITE_OK)
        return false;
    w->wal_file_bytes = size;
    pace_rest(disk_now_us() - started_us);
    return size > kept && !atomic_load(&w->is_in_hurry); /* otherwise the next checkpoint continues */
}

/* Returns whether cut_wal must follow. */
static bool checkpoint(struct hf_writer *w)
{
    uint64_t started = disk_now_us();
    bool is_cut_due = false;
    int rc = SQLITE_INTERRUPT, n_log = 0, n_done = 0;

    atomic_store(&w->is_checkpointing, true);
    /* PASSIVE: another reader of the file can make the checkpoint incomplete, which only costs space. */
    if (!atomic_load(&w->is_ending) || (unsigned)w->wal_pages < END_CHECKPOINT_PAGES)
        rc = sqlite3_wal_checkpoint_v2(w->c.db, NULL, SQLITE_CHECKPOINT_PASSIVE, &n_log, &n_done);
    atomic_store(&w->is_checkpointing, false);
    if (rc == SQLITE_OK && n_log == n_done) {
        int mode = w->is_disk_short ? SQLITE_CHECKPOINT_TRUNCATE : SQLITE_CHECKPOINT_RESTART;

        /* The next transaction starts at the beginning of the WAL, unless an older read of this process is still active
         * (R38). Those reads are short. */
        sqlite3_busy_timeout(w->c.db, RESTART_WAIT_MS);
        rc = sqlite3_wal_checkpoint_v2(w->c.db, NULL, mode, NULL, NULL);
        sqlite3_busy_timeout(w->c.db, STORE_BUSY_TIMEOUT_MS);
        w->wal_pages = 0;
        if (rc == SQLITE_OK && !w->is_disk_short)
            begin_wal_again(w);
        is_cut_due = w->wal_pages != 0 && is_wal_too_large(w, (uint64_t)n_log);
    }
    w->wal_file_bytes = writer_measure_wal(w);
    /* If the database file cannot grow, the frames remain in the WAL, and the next commit tries again. */
    if (rc != SQLITE_OK && (rc & 0xff) != SQLITE_BUSY && (rc & 0xff) != SQLITE_LOCKED && (rc & 0xff) != SQLITE_FULL &&
        rc != SQLITE_INTERRUPT)
        connection_fail(&w->c, rc, "checkpoint failed");
    hf_crash_point("state-checkpointed");
    hf_histogram_record(w->stats.checkpoint_us, disk_now_us() - started);
    return is_cut_due;
}

void hf_writer_end_soon(struct hf_writer *w)
{
    atomic_store(&w->is_ending, true);
    atomic_store(&w->is_in_hurry, true);
    if (atomic_load(&w->is_checkpointing) && w->c.db)
        sqlite3_interrupt(w->c.db);
}

/* ---- the interface ------------------------------------------------------------------------------- */

static enum phase phase_after_runs(const struct generation *g)
{
    return g->pages.n != 0 || g->pages.has_garbage ? PHASE_PAGES : PHASE_FREE;
}

static enum phase phase_after_indexes(const struct generation *g)
{
    return g->runs.entries.n != 0 || g->runs.before->n_runs != 0 ? PHASE_RUNS : phase_after_runs(g);
}

static enum phase phase_after_rows(const struct generation *g)
{
    return g->indexes.n_pending != 0 ? PHASE_INDEXES : phase_after_indexes(g);
}

static enum hf_written work(struct hf_writer *w, uint64_t n_max)
{
    switch (w->phase) {
    case PHASE_IDLE:
        break;
    case PHASE_BEGIN:
        begin(w);
        w->phase = w->gen.runs.n_to_merge != 0 ? PHASE_MERGE : PHASE_ROWS;
        break;
    case PHASE_MERGE:
        if (writer_merge_runs(w, n_max))
            w->phase = PHASE_ROWS;
        writer_note_progress(w);
        break;
    case PHASE_ROWS:
        writer_put_rows(w, n_max);
        if (w->next == w->gen.rows.n)
            w->phase = phase_after_rows(&w->gen);
        break;
    case PHASE_INDEXES:
        if (writer_put_indexes(w, n_max))
            w->phase = phase_after_indexes(&w->gen);
        writer_note_progress(w);
        break;
    case PHASE_RUNS:
        if (writer_put_runs(w, n_max))
            w->phase = phase_after_runs(&w->gen);
        break;
    case PHASE_PAGES:
        if (writer_put_pages(w, n_max))
            w->phase = PHASE_FREE;
        writer_note_progress(w);
        break;
    case PHASE_FREE:
        if (n_max > w->n_free)
            n_max = w->n_free;
        w->n_free -= n_max;
        dropped_free(w, n_max);
        if (w->n_free == 0 || !w->has_garbage)
            w->phase = PHASE_COMMIT;
        break;
    case PHASE_COMMIT:
        commit(w);
        w->phase = PHASE_CHECKPOINT;
        if (w->c.err == 0)
            return HF_WRITTEN_COMMIT;
        break;
    case PHASE_CHECKPOINT:
        w->is_disk_short = is_disk_short(w);
        w->phase = writer_is_checkpoint_due(w) && checkpoint(w) ? PHASE_CUT : PHASE_IDLE;
        show_wal_bytes(w);
        break;
    case PHASE_CUT:
        if (!cut_wal(w))
            w->phase = PHASE_IDLE;
        break;
    }
    if (w->c.err != 0) {
        vfs_gather_end(w->c.db);
        writer_attach_indexes(w);
        return HF_WRITE_FAILED;
    }
    return w->phase == PHASE_IDLE ? HF_WRITTEN : HF_WRITTEN_PART;
}

enum hf_written hf_writer_work(struct hf_writer *w, uint64_t n_max)
{
    enum hf_written written;

    pace_begin(&w->n_writes, &w->is_in_hurry, &w->is_ending);
    written = work(w, n_max);
    if (pace_end() && w->c.err != 0)
        w->c.err = HF_E_CANCELED;
    return written;
}

void hf_writer_hurry(struct hf_writer *w, bool is_in_hurry)
{
    atomic_store_explicit(&w->is_in_hurry, is_in_hurry || atomic_load(&w->is_ending), memory_order_relaxed);
}

bool hf_writer_is_disk_short(const struct hf_writer *w)
{
    return w->is_disk_short;
}

uint64_t hf_writer_progress(const struct hf_writer *w)
{
    return atomic_load_explicit(&w->n_writes, memory_order_relaxed);
}

uint32_t hf_writer_done_permille(const struct hf_writer *w, bool of_checkpoint)
{
    uint64_t before = w->committed_writes, permille = 1000 * (w->n_writes - before) / (w->committed_pages + 1);

    if (!of_checkpoint)
        return w->rows_permille;
    return permille < 1000 ? (uint32_t)permille : 1000;
}

int hf_writer_error(const struct hf_writer *w, const char **text)
{
    *text = w->c.err_text;
    return w->c.err;
}

/* The transaction was rolled back, so the rowids that it assigned are invalid. */
bool hf_writer_retry(struct hf_writer *w)
{
    if (w->c.err != HF_E_NOSPC || w->is_committed)
        return false;
    w->c.err = 0;
    w->is_retry = true;
    w->phase = PHASE_BEGIN;
    return true;
}

void generation_free(struct generation *g)
{
    for (uint32_t i = g->n_settled; i < g->rows.n; i++)
        row_free(g->rows.at[i].row);
    hf_free(g->rows.at);
    for (uint32_t i = g->pages.n_settled; i < g->pages.n; i++)
        hf_free(g->pages.at[i]);
    hf_free(g->pages.at);
    run_generation_free(&g->runs);
    index_generation_free(&g->indexes);
    hf_buf_free(&g->steps);
    hf_buf_free(&g->configuration);
    memset(g, 0, sizeof *g);
}

void hf_writer_free(struct hf_writer *w)
{
    if (!w)
        return;
    connection_reset(&w->c);
    vfs_gather_end(w->c.db);
    if ((unsigned)w->wal_pages >= END_CHECKPOINT_PAGES)
        sqlite3_db_config(w->c.db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    connection_close(&w->c);
    generation_free(&w->gen);
    runs_free(&w->runs);
    hf_buf_free(&w->leaf);
    hf_free(w->path);
    hf_free(w);
}
