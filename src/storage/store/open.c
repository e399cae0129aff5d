/* open.c: opens and closes a store, and loads the small tables into memory. Of the large tables, only the entries of
 * the sorted runs are read in full, and the memory limits their number. */
#include "store/internal.h"
#include "store/tree_check.h"
#include "store/verify.h"

#include "base/log.h"
#include "base/mem.h"
#include "store/hold_cursor.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define CLOSED_MEMORY_BYTES (8u << 20) /* a closed file is read once, in order */

/* Loads table `meta`, settings, leases and sessions, and checks that this release supports their level (R26). */
static int read_state(const struct refusal *r, struct hf_store *s)
{
    struct facts facts = {0};
    uint64_t leases[2] = {0}, sessions[2] = {0};
    uint32_t level = 0;
    int err = disk_read_facts(r, &facts);

    if (err == 0)
        err = settings_load(r, &s->settings);
    if (err == 0)
        err = settings_level(r, &s->settings, &level);
    if (err == 0 && !places_read(&s->settings, &s->places))
        err = disk_refuse(r, HF_E_CORRUPT, "setting \"databases\" is invalid");
    if (err == 0 && s->level_max != 0 && level > s->level_max) {
        char what[200];
        snprintf(what, sizeof what,
                 "its state has feature level %" PRIu32 ", but this release supports up to %" PRIu32
                 "; start the newer release",
                 level, s->level_max);
        err = disk_refuse(r, HF_E_VERSION, what);
    }
    if (err == 0)
        err = leases_load(r, &s->leases, leases);
    if (err == 0)
        err = sessions_load(r, &s->sessions, sessions);
    if (err == 0) {
        disk_copy_meta(&s->meta, &s->configuration, &facts.meta);
        s->keys_expiring = facts.keys_expiring;
        s->key_seed = facts.key_seed;
        s->selected = s->places.of[0];
        for (unsigned i = 0; i < 2; i++)
            s->digest[i] = hf_load_u64(s->meta.digest + i * 8) - leases[i] - sessions[i];
        leases_advance(s, s->meta.log_time_ms);
        sessions_advance(s, s->meta.log_time_ms);
    }
    disk_free_facts(&facts);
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

        if (id <= 0 || id >= SUMS_MAX || !disk_column_hash(st, 3, digest)) {
            err = disk_refuse(r, HF_E_CORRUPT, "table databases has an invalid row");
            break;
        }
        s->databases[id] = (struct database){.keys = (uint64_t)sqlite3_column_int64(st, 1),
                                             .expiring = (uint64_t)sqlite3_column_int64(st, 2),
                                             .digest = {hf_load_u64(digest), hf_load_u64(digest + 8)}};
        rc = SQLITE_OK;
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(r, rc, "cannot read table databases");
    sqlite3_finalize(st);
    for (unsigned i = 0; i < 2; i++)
        s->digest[i] -= s->databases[HF_DATABASE_BROKER].digest[i];
    if (err == 0)
        err = expiry_load_cursor(r, s);
    if (err == 0)
        err = deletions_load(r, s);
    return err == 0 ? size_load(r, s) : err;
}

/* Loads the next tree node ids, whether deleted trees remain to be freed, and the earliest expiries. */
static int read_trees(const struct refusal *r, struct hf_store *s)
{
    struct tree_check trees;
    int64_t broker_node = 0, dropped = 0, keys_due_ms = 0, items_due_ms = 0;
    int rc, err = trees_start(r, s->key_seed, &trees);

    if (err != 0)
        return err;
    rc = disk_query_int(r->db, "SELECT max(id) FROM nodes WHERE " SQL_IS_BROKER_NODE, &broker_node);
    if (rc == SQLITE_OK)
        rc = disk_query_int(r->db, "SELECT max(id) FROM dropped", &dropped);
    if (rc == SQLITE_OK)
        rc = disk_query_int(r->db, "SELECT expires_at FROM keys WHERE expires_at > 0 ORDER BY expires_at LIMIT 1",
                            &keys_due_ms);
    if (rc == SQLITE_OK)
        rc = disk_query_int(r->db, "SELECT due_at FROM due ORDER BY due_at LIMIT 1", &items_due_ms);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, rc, "cannot read the state database");
    s->next_node = (uint64_t)(trees.last_node < trees.first_node ? trees.first_node : trees.last_node + 1);
    s->next_broker_node = broker_node != 0 ? (uint64_t)broker_node + 1 : BROKER_FIRST_NODE;
    dropped_forget_new(s);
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

static int open_database(struct refusal *r, struct hf_store *s, const struct hf_store_config *config)
{
    int err = writer_open(r, s->writer, config, store_verify_closed);

    if (err == 0)
        err = read_state(r, s);
    if (err == 0)
        err = writer_prepare(r, s->writer);
    if (err == 0)
        err = read_trees(r, s);
    if (err == 0)
        err = read_databases(r, s);
    if (err == 0)
        err = store_load_runs(r, s);
    return err == 0 ? reader_open(r, &s->c, &s->writer->runs, config) : err;
}

static void register_stats(struct hf_store *s, struct hf_stats *st)
{
    struct hf_writer *w = s->writer;

    w->stats.commit_us =
        hf_stats_histogram(st, "store_commit_us", NULL, "Time to write and commit a generation of changes");
    w->stats.writeback_us =
        hf_stats_histogram(st, "store_writeback_us", NULL, "Time of one step of writing changed rows");
    w->stats.checkpoint_us = hf_stats_histogram(st, "store_checkpoint_us", NULL, "Time of one checkpoint of the WAL");
    s->stats.dirty_bytes =
        hf_stats_gauge(st, "store_dirty_bytes", NULL, "Memory of changes that are not committed yet");
    s->stats.cache_bytes = hf_stats_gauge(st, "store_cache_bytes", NULL, "Memory used by the rows in memory");
    s->stats.cache_rows = hf_stats_gauge(st, "store_cache_rows", NULL, "Rows in memory");
    w->stats.wal_bytes = hf_stats_gauge(st, "store_wal_bytes", NULL, "Bytes in the WAL not yet checkpointed");
    w->stats.database_bytes = hf_stats_gauge(st, "store_database_bytes", NULL, "Size of the state database");
    s->stats.reusable_bytes = hf_stats_gauge(st, "store_reusable_bytes", NULL, HF_STORE_REUSABLE_HELP);
    s->stats.keys = hf_stats_gauge(st, "keyspace_keys", NULL, "Number of keys outside tenants");
    s->stats.over_budget = hf_stats_counter(st, HF_METRIC_OVER_BUDGET, NULL, HF_METRIC_OVER_BUDGET_HELP);
    s->stats.over_steps = hf_stats_counter(st, HF_METRIC_OVER_STEPS, NULL, HF_METRIC_OVER_STEPS_HELP);
    s->stats.steps = hf_stats_counter(st, HF_METRIC_STEPS, NULL, HF_METRIC_STEPS_HELP);
    s->stats.hits = hf_stats_counter(st, "store_cache_hits_total", NULL, "Row lookups answered from memory");
    s->stats.misses = hf_stats_counter(st, "store_cache_misses_total", NULL, "Row lookups that read the database");
    s->stats.expired = hf_stats_counter(st, "keyspace_expired_total", NULL, "Keys deleted because they expired");
    s->stats.evicted = hf_stats_counter(st, "keyspace_evicted_total", NULL, "Keys deleted because of maxmemory");
    w->stats.rows_written = hf_stats_counter(st, "store_rows_written_total", NULL, "Rows written to the database");
    w->stats.rows_merged =
        hf_stats_counter(st, "store_rows_merged_total", NULL, "Rows merged from sorted runs into the table of keys");
    s->stats.run_bytes = hf_stats_gauge(st, "store_run_bytes", NULL, "Space of sorted runs in the state database");
}

/* Frees everything except the writer. */
static void release(struct hf_store *s)
{
    while (hf_store_free_some(s, UINT64_MAX))
        ;
    pages_free(s);
    connection_reset(&s->c);
    connection_close(&s->c);
    cache_free(&s->cache);
    cache_free(&s->broker);
    leases_free(&s->leases);
    sessions_free(&s->sessions);
    settings_free(&s->settings);
    expiry_free(s);
    ahead_free(s);
    filter_free(&s->filter);
    changes_free(&s->changes);
    deletions_free(&s->deletions);
    meter_free(&s->meter);
    hf_buf_free(&s->brief.used);
    realms_free(&s->realms);
    row_free(s->loaded);
    hf_buf_free(&s->dropped_steps);
    hf_buf_free(&s->broker_steps);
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

static struct hf_store *new_store(const struct hf_store_config *config, struct hf_stats *stats)
{
    struct hf_store *s = hf_calloc(1, sizeof *s);

    s->path = hf_strdup(config->path);
    s->memory_max = config->memory_max ? config->memory_max : 64u << 20;
    s->changes_max = config->changes_max ? hf_min_u64(config->changes_max, s->memory_max) : s->memory_max;
    s->level_max = config->level_max;
    s->redo.rows_min = config->redo_rows_min ? config->redo_rows_min : REDO_ROWS_MIN;
    s->filter.rows_min = config->filter_rows_min ? config->filter_rows_min : FILTER_ROWS_MIN;
    s->writer = hf_calloc(1, sizeof *s->writer);
    s->writer->path = hf_strdup(config->path);
    s->c.path = s->path;
    s->writer->c.path = s->writer->path;
    s->group_bits = s->writer->group_bits = STORE_GROUP_BITS;
    atomic_store(&s->writer->is_in_hurry, true); /* until it runs concurrently with other work */
    s->position_mask = (1ull << POSITION_BITS) - 1;
    s->node_bytes_max = NODE_BYTES_MAX;
    if (!stats)
        stats = s->own_stats = hf_stats_new();
    register_stats(s, stats);
    pages_init(s, config->vfs, stats);
    cache_init(&s->cache, &s->leases);
    cache_init(&s->broker, &s->leases);
    return s;
}

int store_open_closed(const struct refusal *r, struct hf_store **out)
{
    struct hf_store *s = new_store(&(struct hf_store_config){.path = r->path, .memory_max = CLOSED_MEMORY_BYTES}, NULL);
    int err = reader_adopt(r, &s->c, &s->writer->runs);

    if (err == 0)
        err = store_load_runs(r, s);
    if (err == 0)
        err = store_read_tables(r, s);
    if (err == 0)
        pages_open(s, true);
    else
        hf_store_abandon(s);
    *out = err == 0 ? s : NULL;
    return err;
}

void store_read_once(struct hf_store *s)
{
    s->is_read_once = true;
}

int hf_store_open(const struct hf_store_config *config, struct hf_stats *stats, struct hf_store **out, char *why,
                  size_t why_size)
{
    struct hf_store *s = new_store(config, stats);
    struct refusal r = {config->path, NULL, true, why, why_size};
    int err;

    *out = NULL;
    if (config->is_blank)
        hf_store_fail(s, HF_E_CANCELED, "there is no usable state");
    err = config->is_blank ? 0 : open_database(&r, s, config);
    if (err != 0) {
        hf_store_abandon(s);
        return err;
    }
    disk_copy_meta(&s->durable_meta, &s->durable_configuration, &s->meta);
    redo_next_file(s, 0, false);
    if (!config->is_blank)
        pages_open(s, false);
    store_update_gauges(s);
    hf_store_measure(s);
    *out = s;
    return 0;
}

void hf_store_measure(struct hf_store *s)
{
    int64_t pages = 0;

    if (s->err == 0 && disk_query_int(s->c.db, "PRAGMA freelist_count", &pages) == SQLITE_OK)
        hf_gauge_set(s->stats.reusable_bytes, pages * STORE_PAGE_BYTES);
}

void hf_store_close(struct hf_store *s)
{
    if (!s)
        return;
    if (s->err == 0 && hf_store_commit(s) != 0)
        HF_LOG_ERROR("store", "last commit failed", "error=\"%s\"", s->err_text);
    if (s->err == 0 && !atomic_load(&s->writer->is_ending))
        s->writer->wal_pages = 0; /* hf_writer_free would leave a long WAL, such as one that a crash has left */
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
        struct row_cache rows, broker_rows;
        struct generation generation;
    } left; /* keeps the memory reachable for leak checkers */

    HF_ASSERT(!left.rows.keys.cells);
    /* A checkpoint would delay the restart, and the file would still lack the last changes. */
    if (s->err == 0 && !hf_store_is_durable(s))
        sqlite3_db_config(s->writer->c.db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    left.rows = s->cache;
    cache_init(&s->cache, &s->leases);
    left.broker_rows = s->broker;
    cache_init(&s->broker, &s->leases);
    left.generation = s->writer->gen;
    s->writer->gen = (struct generation){0};
    hf_store_abandon(s);
}
