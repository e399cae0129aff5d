/* runs.c: sets the limits of the sorted runs for each generation, and updates their index after its commit. */
#include "store/runs.h"
#include "entry/entry.h"
#include "store/internal.h"

#include "base/util.h"

/* Runs write less than large generations if the table has over twice the rows of such a generation. */
#define KEYS_MIN_FACTOR 20u  /* times redo.rows_min: that limit where the journal bounds a generation ... */
#define MEMORY_A_KEY    384u /* ... and where the memory does */
#define SMALL_SHARE     512u /* of redo.rows_min: a smaller generation goes to the table */
#define TABLE_SHARE     32u  /* a generation with a larger share of other rows gains from growing, ... */
#define NEW_SHARE       4u   /* ... as does one with a larger share of new keys */
#define MEMORY_AN_ENTRY 80u  /* the index takes an eighth of the memory at most */
#define DISK_SHARE      4u

void hf_store_allow_runs(struct hf_store *s, uint64_t free_bytes, uint64_t free_bytes_min)
{
    s->runs.keys_min = hf_min_u64((uint64_t)s->redo.rows_min * KEYS_MIN_FACTOR, s->changes_max / MEMORY_A_KEY);
    s->runs.rows_min = s->redo.rows_min / SMALL_SHARE;
    s->runs.takes_expiring = hf_store_level(s) >= HF_LEVEL_EXPIRING_RUNS;
    s->runs.free_bytes = free_bytes;
    s->runs.spare_bytes = free_bytes - hf_min_u64(free_bytes, free_bytes_min);
}

bool hf_store_is_run_due(const struct hf_store *s)
{
    return s->runs.freezes_early && store_changed_rows(s) >= s->redo.rows_min;
}

/* With entries for half of the keys, a bucket has one entry for each of its rows when it is merged. */
static uint64_t entries_max(const struct hf_store *s)
{
    const struct store_runs *r = &s->runs;
    uint64_t n = hf_min_u64(store_all_keys(s) / 2, s->changes_max / MEMORY_AN_ENTRY), pages = s->writer->database_pages;
    uint64_t reusable = (uint64_t)hf_gauge_get(s->stats.reusable_bytes) / STORE_PAGE_BYTES;
    uint64_t other_pages = pages - hf_min_u64(pages, r->n_pages + reusable);
    uint64_t pages_max =
        hf_min_u64(other_pages / 2, (r->spare_bytes / STORE_PAGE_BYTES + r->n_pages + reusable) / DISK_SHARE);

    if (r->spare_bytes == 0 || store_all_keys(s) < r->keys_min)
        return 0;
    return r->n_pages != 0 ? hf_min_u64(n, pages_max * r->n_entries / r->n_pages) : n;
}

struct run_limits store_run_limits(const struct hf_store *s)
{
    return (struct run_limits){.entries_max = entries_max(s),
                               .rows_min = s->runs.rows_min,
                               .takes_expiring = s->runs.takes_expiring,
                               .merged_max = s->runs.free_bytes / DISK_SHARE / STORE_PAGE_BYTES};
}

static void measure(struct hf_store *s)
{
    const struct run_index *x = &s->writer->runs;

    s->runs.n_entries = s->runs.n_pages = 0;
    s->runs.has_garbage = false;
    for (uint32_t i = 0; i < x->n_runs; i++) {
        s->runs.n_entries += x->runs[i].n_entries;
        s->runs.n_pages += x->runs[i].n_blocks + 1 + x->runs[i].n_entries * 8 / STORE_PAGE_BYTES;
        s->runs.has_garbage = s->runs.has_garbage || x->runs[i].merged_at <= x->cursor;
    }
    s->runs.memory_bytes = hf_min_u64(x->bytes, s->memory_max / 8); /* another node may have written them */
    hf_gauge_set(s->stats.run_bytes, (int64_t)(s->runs.n_pages * STORE_PAGE_BYTES));
}

int store_load_runs(const struct refusal *r, struct hf_store *s)
{
    int err = runs_load(r, &s->writer->runs);

    s->runs.free_bytes = UINT64_MAX;
    measure(s);
    return err;
}

void store_forget_runs(struct hf_store *s)
{
    runs_free(&s->writer->runs);
    measure(s);
}

/* The commit of a FLUSHALL merges the rows of realms and deletes all runs, but the index has them until it is settled
 * (R573). */
static bool are_runs_cleared(struct hf_store *s)
{
    int64_t index = 0;
    int rc;

    if (!s->writer->gen.is_cleared)
        return false;
    rc = disk_query_int(s->c.db, "SELECT applied_index FROM meta", &index);
    if (rc != SQLITE_OK)
        store_poison(s, rc, "cannot read table meta");
    return (uint64_t)index != s->durable_meta.applied_index;
}

bool store_sees_runs(struct hf_store *s)
{
    return s->writer->runs.n_entries != 0 && !(s->hides_below && are_runs_cleared(s));
}

bool store_get_from_runs(struct hf_store *s, int64_t *first, struct hf_slice key, struct run_row *out)
{
    if (s->hides_below && (runs_find(&s->writer->runs, *first) == 0 || are_runs_cleared(s)))
        return false;
    return runs_get(&s->writer->runs, &s->c, STMT_BLOCK, first, key, out);
}

bool store_settle_runs(struct hf_store *s, struct generation *gen, uint64_t n_max)
{
    struct run_index *x = &s->writer->runs;
    struct run_generation *g = &gen->runs;
    uint64_t n_other = gen->rows.n - g->n_rows + gen->pages.n + gen->indexes.n_changes / 2;

    if (!g->is_advanced) {
        if (gen->is_cleared)
            runs_free(x);
        runs_advance(x, g->cursor);
        g->is_advanced = true;
    }
    for (uint64_t n = 0; g->settled_bytes < g->created.len;) {
        struct hf_reader in =
            hf_reader(hf_slice(g->created.data + g->settled_bytes, g->created.len - g->settled_bytes));
        uint32_t id = hf_read_u32(&in);
        struct hf_slice entries = hf_read_slice(&in);

        if (n >= n_max)
            return false;
        runs_add(x, id, entries);
        n += entries.len / 8;
        g->settled_bytes = g->created.len - hf_reader_left(&in);
    }
    measure(s);
    s->runs.has_garbage = s->runs.has_garbage || (x->n_entries > g->limits.entries_max && g->n_merged != 0);
    s->runs.freezes_early = g->n_rows > n_other * TABLE_SHARE && g->n_rows > g->n_new * NEW_SHARE;
    return true;
}
