/* run_write.c: see run_write.h. */
#include "disk/writer.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "base/util.h"

#define BLOCK_BYTES_MAX 4024u   /* one block fills a page */
#define RUN_ENTRIES_MAX 4096u   /* a short run covers few buckets, so its merged rows are deleted soon */
#define MERGED_MIN      131072u /* of an excess, a generation merges this many entries and two for each of its rows */

void run_generation_free(struct run_generation *g)
{
    hf_free(g->entries.at);
    hf_buf_free(&g->created);
}

/* ---- planning ------------------------------------------------------------------------------------ */

static bool is_suitable(const struct run_limits *limits, const struct row *r)
{
    if (!limits->takes_expiring && (r->indexed_at != 0 || row_expires(r) != 0))
        return false;
    return r->present && !r->is_node && !r->needs_table && !row_needs_table(r) &&
           (!row_is_brokers(r) || row_is_in_realm(r));
}

/* Ids start again at 1 when all runs are merged. The upper half is left for the entries RUN_IN_TABLE until then. */
static uint64_t count_suitable(const struct generation *gen)
{
    const struct run_limits *limits = &gen->runs.limits;
    uint64_t n = 0;

    if (limits->entries_max == 0 || gen->runs.last_id > RUN_ID_MAX / 2)
        return 0;
    for (uint32_t i = 0; i < gen->rows.n; i++) {
        row_vec_prefetch(&gen->rows, i);
        n += is_suitable(limits, gen->rows.at[i].row);
    }
    return n >= limits->rows_min && n <= limits->entries_max ? n : 0;
}

/* Each page of the table is written once in a cycle, so a generation with new runs merges as little as possible. One
 * without them merges as much as it writes, so that the runs disappear when the load changes. */
static uint64_t entries_to_merge(const struct generation *gen)
{
    const struct run_generation *g = &gen->runs;
    uint64_t after = g->before->n_entries + g->n_rows;
    uint64_t excess =
        hf_min_u64(after - hf_min_u64(after, g->limits.entries_max), MERGED_MIN + 2 * (uint64_t)gen->rows.n);

    return g->n_rows != 0 ? excess : hf_min_u64(excess + gen->rows.n, g->limits.merged_max);
}

static void merge_between(struct hf_writer *w, int64_t first, int64_t last);

void writer_plan_runs(struct hf_writer *w)
{
    static const struct run_index none;
    const struct run_index *x = w->gen.is_cleared ? &none : &w->runs;
    struct run_generation *g = &w->gen.runs;
    uint64_t end = x->cursor + RUN_BUCKETS, wanted, next;

    run_generation_free(g); /* of an earlier attempt */
    *g = (struct run_generation){.limits = g->limits,
                                 .before = x,
                                 .cursor = x->cursor,
                                 .cursor_end = x->cursor,
                                 .last_id = x->n_runs != 0 ? x->runs[x->n_runs - 1].id : 0};
    if (w->gen.is_cleared && w->runs.n_runs != 0) {
        merge_between(w, rowid_at(HF_DATABASE_BROKER, 0, 0), -1); /* FLUSHALL spares realms (R573) */
        connection_step(&w->c, STMT_RUNS_CLEAR);
        connection_step(&w->c, STMT_BLOCKS_CLEAR);
    }
    g->n_rows = count_suitable(&w->gen);
    wanted = w->is_retry ? 0 : entries_to_merge(&w->gen); /* the disk is full */
    while (g->n_to_merge < wanted && (next = runs_next_bucket(x, g->cursor_end, end)) != end) {
        g->n_to_merge += x->buckets[next % RUN_BUCKETS].n_entries;
        g->cursor_end = next + 1;
    }
}

/* ---- merging ------------------------------------------------------------------------------------- */

static void run_with_id(struct hf_writer *w, enum stmt which, int64_t id)
{
    sqlite3_bind_int64(w->c.stmt[which], 1, id);
    connection_step(&w->c, which);
}

static void merge_row(struct hf_writer *w, int64_t rowid, uint64_t block)
{
    sqlite3_stmt *st = w->c.stmt[STMT_PUT];
    struct run_row row;

    if (run_row_get(&w->c, STMT_BLOCK_GET, block, rowid, &row)) {
        bind_slice(st, 2, row.key);
        sqlite3_bind_int(st, 3, row.type);
        sqlite3_bind_int64(st, 4, (int64_t)row.version);
        sqlite3_bind_int64(st, 5, row.expires);
        bind_slice(st, 6, row.value);
        run_with_id(w, STMT_PUT, rowid);
        connection_done(&w->c, STMT_BLOCK_GET);
    }
}

static void merge_between(struct hf_writer *w, int64_t first, int64_t last)
{
    uint64_t block;

    for (int64_t rowid = first; w->c.err == 0 && (block = runs_next(&w->runs, &rowid, last)) != 0; rowid++) {
        merge_row(w, rowid, block);
        hf_counter_add(w->stats.rows_merged, 1);
    }
}

bool writer_merge_runs(struct hf_writer *w, uint64_t n_max)
{
    struct run_generation *g = &w->gen.runs;

    for (uint64_t start = g->n_merged; g->cursor != g->cursor_end && g->n_merged - start < n_max; g->cursor++) {
        g->cursor = runs_next_bucket(g->before, g->cursor, g->cursor_end);
        merge_between(w, run_bucket_first(g->cursor), run_bucket_last(g->cursor));
        g->n_merged += g->before->buckets[g->cursor % RUN_BUCKETS].n_entries;
        w->n_writes++; /* shows progress */
    }
    hf_crash_point("runs-merging");
    return g->cursor == g->cursor_end;
}

/* ---- new runs ------------------------------------------------------------------------------------ */

static bool goes_to_run(const struct run_generation *g, const struct row *r)
{
    return g->n_rows != 0 && is_suitable(&g->limits, r) && (r->rowid & STORE_ORDINAL_MAX) == 0;
}

bool writer_concerns_runs(const struct hf_writer *w, const struct row *r)
{
    return goes_to_run(&w->gen.runs, r) || runs_find(w->gen.runs.before, r->rowid) != 0;
}

bool writer_offer_row(struct hf_writer *w, struct row *r)
{
    struct row_vec *v = &w->gen.runs.entries;
    bool is_taken = goes_to_run(&w->gen.runs, r);

    if (!v->at)
        v->at = hf_malloc(w->gen.rows.n * sizeof v->at[0]);
    v->at[v->n++] = (struct row_ref){.hash = run_order(r->rowid), .row = is_taken ? r : NULL};
    if (w->on_run_entry)
        w->on_run_entry(w->on_run_entry_data, r->rowid);
    return is_taken;
}

static void put_run_row(struct hf_writer *w, uint32_t id, struct hf_slice entries)
{
    sqlite3_bind_int64(w->c.stmt[STMT_RUN_PUT], 2, (int64_t)w->gen.runs.cursor);
    bind_slice(w->c.stmt[STMT_RUN_PUT], 3, entries);
    run_with_id(w, STMT_RUN_PUT, id);
}

static void put_block(struct hf_writer *w, uint32_t number, struct hf_buf *block)
{
    bind_slice(w->c.stmt[STMT_BLOCK_PUT], 2, hf_buf_slice(block));
    run_with_id(w, STMT_BLOCK_PUT, (int64_t)w->gen.runs.last_id << RUN_BLOCK_BITS | number);
    block->len = 0;
}

static void put_run(struct hf_writer *w)
{
    struct run_generation *g = &w->gen.runs;
    struct hf_buf block = {0}, entries = {0};
    uint32_t number = 0;

    g->last_id++;
    HF_ASSERT(g->last_id <= RUN_ID_MAX);
    for (; g->n_written < g->entries.n && entries.len / 8 < RUN_ENTRIES_MAX && number + 1 < RUN_IN_TABLE;
         g->n_written++) {
        const struct row_ref *e = &g->entries.at[g->n_written];
        uint32_t where = RUN_IN_TABLE;

        if (e->row) {
            if (block.len + run_row_size(e->row) > BLOCK_BYTES_MAX)
                put_block(w, number++, &block);
            run_row_put(&block, e->row);
            where = number;
        }
        hf_buf_put_u64(&entries, (uint64_t)run_rowid(e->hash) | where);
    }
    if (block.len != 0)
        put_block(w, number, &block);
    put_run_row(w, g->last_id, hf_buf_slice(&entries));
    hf_buf_put_u32(&g->created, g->last_id);
    hf_buf_put_slice(&g->created, hf_buf_slice(&entries));
    hf_buf_free(&block);
    hf_buf_free(&entries);
}

/* Deletes one run that earlier commits have merged (R360). Returns false if none is left. */
static bool delete_run(struct hf_writer *w)
{
    struct run_generation *g = &w->gen.runs;

    while (g->next_old < g->before->n_runs) {
        const struct run *run = &g->before->runs[g->next_old++];

        if (run->merged_at <= g->before->cursor) {
            run_with_id(w, STMT_BLOCKS_DELETE, (int64_t)run->id << RUN_BLOCK_BITS);
            run_with_id(w, STMT_RUN_DELETE, run->id);
            return true;
        }
    }
    return false;
}

/* SQLite writes a page that a deletion has freed. Deletions therefore alternate with new runs, which reuse those pages
 * while they are still cached. The cursor shares its page with the oldest run, so it comes first: see
 * touch_top_of_tree. */
bool writer_put_runs(struct hf_writer *w, uint64_t n_max)
{
    struct run_generation *g = &w->gen.runs;

    if (g->n_written == 0 && g->next_old == 0) {
        sort_refs(g->entries.at, g->entries.n);
        put_run_row(w, 0, hf_slice(NULL, 0));
    }
    for (uint64_t n = 0; n < n_max && w->c.err == 0; n += RUN_ENTRIES_MAX) {
        bool has_deleted = delete_run(w);

        if (g->n_written < g->entries.n) {
            put_run(w);
            hf_crash_point("runs-writing");
        } else if (!has_deleted) {
            return true;
        }
    }
    return false;
}
