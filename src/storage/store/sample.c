/* sample.c: see sample.h. Rows are stored in the order of their hashes, so a range of hashes is a random sample that is
 * read sequentially, and the same range in every database gives each its share. Successive samples are adjacent, which
 * examines all keys equally often. If few keys have an expiry, or only the soonest are wanted, the samples come from
 * the expiry index and from the heap of changed rows instead. These mix all realms, so a realm always uses ranges of
 * its directories, and its soonest keys are a random sample, as in Redis. */
#include "store/sample.h"

#include "store/internal.h"

#define SPARSE_RATIO  16u   /* the index is used if less than one in this many keys has an expiry */
#define EFFORT        4u    /* a sample examines at most about this many candidates for each wanted key */
#define OBSOLETE_ROWS 8192u /* of the index, which a sample skips in addition */
#define LOOKUPS_MAX   8192u /* of a sample in a realm, whose rows are scattered */

enum { STORED, CHANGED };

struct sample {
    struct hf_store *s;
    struct hf_sampler *at;
    enum hf_sample_kind kind;
    uint32_t n_wanted, n_found;
    hf_sample_cb cb;
    void *data;
};

static bool offer(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct sample *x = data;

    if (hf_row_is_evictable(row) && store_is_live(x->s, row->expires_at_ms) &&
        (x->kind == HF_SAMPLE_ANY || row->expires_at_ms != 0)) {
        x->n_found++;
        x->cb(x->data, key, row);
    }
    return true;
}

/* ---- by hash ------------------------------------------------------------------------------------- */

/* Hashes are counted in units of 2^SHIFT, so that the size of the whole range fits into 64 bits. */
#define SHIFT  (64u - STORE_GROUP_BITS)
#define HASHES (UINT64_C(1) << STORE_GROUP_BITS)

static void sample_range(struct sample *x, uint64_t from, uint64_t to)
{
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++) {
        unsigned shift;

        if (hf_store_count_in(x->s, i, NULL) == 0)
            continue;
        hf_store_select(x->s, i);
        shift = STORE_GROUP_BITS - store_group_bits(x->s, x->s->selected);
        store_scan_between(x->s, from >> shift, to >> shift, offer, x);
    }
}

static void sample_hashes(struct sample *x, uint64_t n_candidates, uint64_t hashes_max)
{
    uint64_t width = n_candidates > x->n_wanted ? HASHES / n_candidates * x->n_wanted + 1 : HASHES;
    uint64_t left = width < hashes_max / EFFORT ? width * EFFORT : hashes_max;

    while (left != 0 && x->n_found < x->n_wanted) {
        uint64_t from = x->at->hash % HASHES, step = width / 4 + 1;

        step = step < left ? step : left;
        step = step < HASHES - from ? step : HASHES - from;
        sample_range(x, from, from + step);
        left -= step;
        x->at->hash = (from + step) % HASHES;
        x->at->n_ends[STORED] += x->at->hash == 0;
        x->at->n_ends[CHANGED] += x->at->hash == 0;
    }
}

/* ---- by expiry ----------------------------------------------------------------------------------- */

static void offer_at(struct sample *x, unsigned place, struct hf_slice key)
{
    struct hf_row row;

    for (unsigned i = 0; i < HF_DATABASES_MAX; i++) {
        if (store_place_of(x->s, i) != place || hf_store_count_in(x->s, i, NULL) == 0)
            continue;
        hf_store_select(x->s, i);
        if (hf_store_peek(x->s, key, &row))
            offer(x, key, &row);
    }
}

static void resume_at(struct hf_sampler *at, int64_t due_ms, struct hf_slice key)
{
    at->due_ms = due_ms;
    at->due_key.len = 0;
    hf_buf_put(&at->due_key, key.ptr, key.len);
}

/* Evicted rows stay in the index until the next commit. A sample of the soonest keys therefore resumes at the first
 * evictable row of the previous one, and returns to the start only after a commit. It does not return
 * while it skips the keys of realms, because frequent commits would then prevent it from passing them. */
static void sample_stored(struct sample *x)
{
    struct hf_store *s = x->s;
    struct hf_sampler *at = x->at;
    sqlite3_stmt *st = store_stmt(s, STMT_DUE);
    struct hf_buf from = {0};
    uint64_t left = (uint64_t)x->n_wanted * EFFORT + OBSOLETE_ROWS;
    bool has_more = false;

    if (x->kind == HF_SAMPLE_SOONEST && at->durable_index != hf_store_durable_index(s) && !at->is_skipping)
        resume_at(at, 0, hf_slice(NULL, 0));
    at->durable_index = hf_store_durable_index(s);
    hf_buf_put(&from, at->due_key.data, at->due_key.len);
    if (st) {
        sqlite3_bind_int64(st, 1, INT64_MAX);
        sqlite3_bind_int64(st, 2, at->due_ms);
        bind_slice(st, 3, hf_buf_slice(&from));
    }
    while (st && (has_more = store_step(s, STMT_DUE))) {
        unsigned place = rowid_database(sqlite3_column_int64(st, 0));
        struct hf_slice key = hf_slice(sqlite3_column_blob(st, 2), (size_t)sqlite3_column_bytes(st, 2));
        const struct cell *cell = cache_find(&s->cache, key_hash(s->key_seed, place, key), key);

        if (x->kind != HF_SAMPLE_SOONEST || x->n_found == 0)
            resume_at(at, sqlite3_column_int64(st, 1), key);
        if (x->n_found == x->n_wanted || left-- == 0)
            break;
        if (!cell || row_is_clean(cell->row))
            offer_at(x, place, key);
    }
    at->is_skipping = has_more && x->n_found == 0 && s->databases[HF_DATABASE_BROKER].expiring != 0;
    if (has_more) {
        store_done(s, STMT_DUE);
    } else if (x->kind != HF_SAMPLE_SOONEST || x->n_found == 0) {
        resume_at(at, 0, hf_slice(NULL, 0));
        at->n_ends[STORED]++;
    }
    hf_buf_free(&from);
}

/* The first rows of a heap are only roughly its least ones, but they include the least. Keys that begin like those of
 * a realm are in further heaps. */
static void sample_changed(struct sample *x)
{
    const struct due_rows *d = &x->s->cache.due;
    uint32_t n_before = x->n_found, i = x->at->n_changed, k = x->at->heap;
    uint64_t left = (uint64_t)x->n_wanted * EFFORT;

    for (; k <= d->owners.n; k++, i = 0) {
        const struct hf_heap *heap = k == 0 ? &d->plain : &((struct owned_heap *)d->owners.at[k])->items;

        for (; i < heap->n && left != 0 && x->n_found - n_before < x->n_wanted; left--) {
            const struct row *r = heap->at[++i];

            offer_at(x, hash_database(r->hash), row_key(r));
        }
        if (i < heap->n)
            break;
    }
    x->at->n_ends[CHANGED] += k > d->owners.n;
    if (k > d->owners.n || (x->kind == HF_SAMPLE_SOONEST && x->n_found != n_before))
        i = k = 0;
    x->at->n_changed = i;
    x->at->heap = k;
}

/* Whether a sample of the index may end before it reaches a key of the root. */
static bool is_index_shared(const struct hf_store *s)
{
    return s->databases[HF_DATABASE_BROKER].expiring > OBSOLETE_ROWS;
}

/* ---- interface ----------------------------------------------------------------------------------- */

bool hf_store_sample(struct hf_store *s, struct hf_sampler *sampler, enum hf_sample_kind kind, uint32_t n,
                     hf_sample_cb cb, void *data)
{
    struct sample x = {.s = s, .at = sampler, .kind = kind, .n_wanted = n, .cb = cb, .data = data};
    struct hf_realm_size n_all = {.keys = s->meta.keys, .expiring = s->keys_expiring};
    uint64_t n_candidates;
    unsigned selected = hf_store_selected(s);
    bool is_exhausted;

    if (s->realms.entered != 0)
        n_all = hf_store_realm_size(s, s->realms.entered);
    n_candidates = kind == HF_SAMPLE_ANY ? n_all.keys : n_all.expiring;
    if (n_candidates == 0)
        return false;
    if (s->realms.entered != 0) {
        sample_hashes(&x, n_candidates + n_all.keys / SPARSE_RATIO, HASHES / (n_all.keys / LOOKUPS_MAX + 1));
    } else if ((kind == HF_SAMPLE_SOONEST && !is_index_shared(s)) || n_candidates < s->meta.keys / SPARSE_RATIO) {
        sample_stored(&x);
        sample_changed(&x);
    } else {
        sample_hashes(&x, n_candidates, HASHES);
    }
    hf_store_select(s, selected);
    /* The first end may have been reached from the middle. */
    is_exhausted = x.n_found == 0 && sampler->n_ends[STORED] >= 2 && sampler->n_ends[CHANGED] >= 2;
    if (x.n_found != 0 || is_exhausted)
        sampler->n_ends[STORED] = sampler->n_ends[CHANGED] = 0;
    return !is_exhausted;
}

void hf_store_evict(struct hf_store *s, struct hf_slice key)
{
    hf_counter_add(s->stats.evicted, hf_store_del(s, key));
}

void hf_sampler_free(struct hf_sampler *sampler)
{
    hf_buf_free(&sampler->due_key);
    *sampler = (struct hf_sampler){0};
}
