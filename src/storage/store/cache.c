/* cache.c: the rows in memory. Each row is one allocation, found through an open-addressing table. Changed rows are on
 * a list that cache_freeze passes to the writer; a frozen row is copied before it changes again. Clean rows are evicted
 * in CLOCK order.
 *
 * Nothing here may affect results, because the sets of cached, changed and frozen rows differ between nodes. */
#include "store/internal.h"

#include "base/hash.h"
#include "base/mem.h"

#include <string.h>

#define STRIPES          16u
#define STRIPE_BITS      18u /* 256 KiB of memory */
#define STRIPED_BYTES    (16u << 20)
#define EVICT_STEPS      (64u * STRIPES)
#define EVICT_AHEAD      (16u * STRIPES) /* prefetch distance in cells; rows are scattered in memory */
#define CACHED_BYTES_MAX 1032u           /* see reallocate */
#define SPARE_BYTES      8u
#define LINE_BYTES       64ul /* of the processor's cache */
#define CROWDED_64THS    47u  /* a table doubles when it is 48/64 full */

/* A section is a range of hashes with the same upper 16 bits. Its keys are in hash order in the table, so that a scan
 * finds them. Consecutive sections are far apart, because keys that are used in scan order would otherwise fill one run
 * of cells. The stride spreads any number of them evenly: its ratio to 2^16 has a continued fraction of only
 * ones and twos. */
#define SECTION_SHIFT  48u
#define SECTION_MASK   ((UINT64_C(1) << SECTION_SHIFT) - 1)
#define SECTION_STRIDE 46073u
#define SECTION_CELLS  4u /* visiting a section costs about as much as passing this many cells */

/* ---- rows ---------------------------------------------------------------------------------------- */

/* Sizes are rounded so that values of similar length reuse each other's memory in place: to 32 bytes when small,
 * to an eighth of the power of two below when large. malloc provides SPARE_BYTES beyond such a size at no cost. */
static uint32_t round_size(uint64_t n)
{
    uint64_t step = 32;

    HF_ASSERT(n < UINT32_MAX / 2);
    n -= SPARE_BYTES;
    while (step * 16 < n)
        step *= 2;
    return (uint32_t)((n + step - 1) / step * step + SPARE_BYTES);
}

static uint64_t needed_size(uint64_t key_len, uint64_t value_len)
{
    return offsetof(struct row, canon) + CANON_HEADER + key_len + value_len;
}

struct row *row_new(uint64_t hash, struct hf_slice key, uint32_t value_len)
{
    uint32_t size = round_size(needed_size(key.len, value_len));
    struct row *r = hf_malloc(size);

    memset(r, 0, offsetof(struct row, canon) + CANON_HEADER);
    r->hash = hash;
    r->size = size;
    hf_store_u32(r->canon + 16, (uint32_t)key.len);
    if (key.len != 0)
        memcpy(r->canon + CANON_HEADER, key.ptr, key.len);
    return r;
}

/* Tree nodes are written in the order of their hashes, so the id is in the upper bits. */
static uint64_t hash_node(uint64_t id)
{
    return id << 32 | (uint32_t)(id * 0x9e3779b97f4a7c15ull >> 32);
}

static struct row *new_by_id(uint64_t id, size_t key_len, uint32_t value_len)
{
    uint8_t key[PATCH_KEY_BYTES] = {0};
    struct row *r;

    hf_store_u64(key, id);
    r = row_new(hash_node(id), hf_slice(key, key_len), value_len);
    r->rowid = (int64_t)id;
    r->value_len = value_len;
    r->present = r->is_node = true;
    return r;
}

struct row *node_new(uint64_t id, uint32_t value_len)
{
    return new_by_id(id, NODE_KEY_BYTES, value_len);
}

struct row *patch_new(uint64_t id)
{
    return new_by_id(id, PATCH_KEY_BYTES, 0);
}

void row_digest(const struct row *r, uint64_t digest[2])
{
    struct hf_hash128 h =
        hf_hash128(r->canon, CANON_HEADER + (size_t)row_key_len(r) + type_digest_len(row_type(r), r->value_len));

    digest[0] = h.low64;
    digest[1] = h.high64;
}

/* ---- tables -------------------------------------------------------------------------------------- */

static uint64_t mask_of(const struct table *t)
{
    return (1ull << t->bits) - 1;
}

/* The upper bits of a tree node's hash are its id and mostly zero, so the lower half selects its cell. */
static uint64_t home(const struct table *t, uint64_t hash, bool is_node)
{
    return (is_node ? hash << 32 : hash + (hash & ~SECTION_MASK) * (SECTION_STRIDE - 1)) >> (64u - t->bits);
}

static struct table *table_of(struct row_cache *c, bool is_node)
{
    return is_node ? &c->nodes : &c->keys;
}

static void table_alloc(struct row_cache *c, struct table *t, unsigned bits)
{
    t->cells = hf_calloc_table(1ull << bits, sizeof t->cells[0]);
    t->bits = bits;
    c->bytes += (1ull << bits) * sizeof t->cells[0];
}

static struct cell *table_place(struct table *t, struct cell cell, bool is_node)
{
    uint64_t i = home(t, cell.hash, is_node);

    while (t->cells[i].row)
        i = (i + 1) & mask_of(t);
    t->cells[i] = cell;
    return &t->cells[i];
}

static void table_resize(struct row_cache *c, struct table *t, unsigned bits)
{
    struct cell *old = t->cells;
    uint64_t n_old = mask_of(t) + 1;

    c->bytes -= n_old * sizeof old[0];
    table_alloc(c, t, bits);
    for (uint64_t i = 0; i < n_old; i++) /* does not touch the rows, of which millions may be scattered in memory */
        if (old[i].row)
            table_place(t, old[i], t == &c->nodes);
    hf_free(old);
    c->hand.at = 0;
}

/* Keeps scans of all cells fast. Frozen rows are settled in the order of their hashes, so the sections that remain may
 * be too dense for a smaller table. */
static void table_shrink(struct row_cache *c, struct table *t)
{
    unsigned bits = t->bits;

    while (c->frozen_bytes == 0 && bits > TABLE_BITS_MIN && t->n * 16 < (1ull << bits) - 1)
        bits -= 2;
    if (bits != t->bits)
        table_resize(c, t, bits);
}

/* Backward-shift deletion: no tombstones in the table, so lookups stay short however long the node runs. */
static void table_remove(struct row_cache *c, struct table *t, struct cell *cell)
{
    uint64_t hole = (uint64_t)(cell - t->cells), mask = mask_of(t);
    bool is_node = cell->row->is_node;

    for (uint64_t i = (hole + 1) & mask; t->cells[i].row; i = (i + 1) & mask)
        if (((i - home(t, t->cells[i].hash, is_node)) & mask) >= ((i - hole) & mask)) {
            t->cells[hole] = t->cells[i];
            hole = i;
        }
    t->cells[hole].row = NULL;
    t->n--;
    table_shrink(c, t);
}

static struct cell *find(const struct table *t, uint64_t hash, struct hf_slice key, bool is_node)
{
    for (uint64_t i = home(t, hash, is_node); t->cells[i].row; i = (i + 1) & mask_of(t))
        if (t->cells[i].hash == hash && hf_slice_eq(row_key(t->cells[i].row), key))
            return &t->cells[i];
    return NULL;
}

struct cell *cache_find(struct row_cache *c, uint64_t hash, struct hf_slice key)
{
    return find(&c->keys, hash, key, false);
}

static struct cell *find_by_id(const struct row_cache *c, uint64_t id, size_t key_len)
{
    uint8_t key[PATCH_KEY_BYTES] = {0};

    hf_store_u64(key, id);
    return find(&c->nodes, hash_node(id), hf_slice(key, key_len), true);
}

struct cell *cache_find_node(struct row_cache *c, uint64_t id)
{
    return find_by_id(c, id, NODE_KEY_BYTES);
}

struct cell *cache_find_patch(struct row_cache *c, uint64_t id)
{
    return find_by_id(c, id, PATCH_KEY_BYTES);
}

struct cell *cache_find_like(struct row_cache *c, const struct row *r)
{
    return find(table_of(c, r->is_node), r->hash, row_key(r), r->is_node);
}

void cache_prefetch(struct row_cache *c, const struct row *r)
{
    const struct table *t = table_of(c, r->is_node);

    __builtin_prefetch(&t->cells[home(t, r->hash, r->is_node)]);
}

void cache_prefetch_key(const struct row_cache *c, uint64_t hash, bool has_cell)
{
    const struct table *t = &c->keys;
    uint64_t i = home(t, hash, false);

    __builtin_prefetch(&t->cells[i]);
    while (has_cell && t->cells[i].row && t->cells[i].hash != hash)
        i = (i + 1) & mask_of(t);
    for (uintptr_t at = 0; has_cell && t->cells[i].row && at < 4 * LINE_BYTES; at += LINE_BYTES)
        __builtin_prefetch((const void *)((uintptr_t)t->cells[i].row + at));
}

/* Returns NULL if the cache has another row for this key, or none. */
static struct cell *find_row(struct row_cache *c, const struct row *r)
{
    struct table *t = table_of(c, r->is_node);
    uint64_t i = home(t, r->hash, r->is_node);

    while (t->cells[i].row && t->cells[i].row != r)
        i = (i + 1) & mask_of(t);
    return t->cells[i].row ? &t->cells[i] : NULL;
}

struct cell *cache_cell_of(struct row_cache *c, const struct row *r)
{
    struct cell *cell = find_row(c, r);

    HF_ASSERT(cell);
    return cell;
}

void cache_init(struct row_cache *c, struct leases *leases)
{
    memset(c, 0, sizeof *c);
    c->generation = 1;
    c->leases = leases;
    table_alloc(c, &c->keys, TABLE_BITS_MIN);
    table_alloc(c, &c->nodes, TABLE_BITS_MIN);
}

bool cache_free_some(struct row_cache *c, uint64_t n_max)
{
    struct table *tables[] = {&c->keys, &c->nodes};

    for (unsigned k = 0; k < 2; k++) {
        struct table *t = tables[k];

        if (!t->cells)
            continue;
        for (; c->hand.at <= mask_of(t); c->hand.at++) {
            struct row *r = t->cells[c->hand.at].row;

            if (!r || row_is_frozen(c, r))
                continue;
            if (n_max-- == 0)
                return false;
            row_free(r);
        }
        hf_free(t->cells);
        t->cells = NULL;
        c->hand.at = 0;
    }
    hf_free(c->changed.at);
    hf_buf_free(&c->removed);
    heaps_free(c);
    memset(c, 0, sizeof *c);
    return true;
}

void cache_free(struct row_cache *c)
{
    c->hand.at = 0;
    cache_free_some(c, UINT64_MAX);
}

struct cell *cache_insert(struct row_cache *c, struct row *r)
{
    struct table *t = table_of(c, r->is_node);

    HF_ASSERT(row_is_clean(r));
    if ((t->n + 1) * 4 > (mask_of(t) + 1) * 3)
        table_resize(c, t, t->bits + 1);
    t->n++;
    c->bytes += r->size;
    r->referenced = true;
    return table_place(t, (struct cell){r->hash, r}, r->is_node);
}

/* ---- the list of changed rows ---------------------------------------------------------------------- */

static void mark_changed(struct row_cache *c, struct row *r)
{
    struct row_vec *v = &c->changed;

    if (r->generation == c->generation)
        return;
    HF_ASSERT(row_is_clean(r));
    if (v->n == v->cap) {
        v->cap = v->cap ? v->cap * 2 : 64;
        v->at = hf_realloc(v->at, v->cap * sizeof v->at[0]);
    }
    r->generation = c->generation;
    r->list_pos = v->n;
    v->at[v->n++] = (struct row_ref){.hash = r->hash, .row = r};
    c->changed_bytes += r->size;
}

/* Call before the row changes. Moves it out of the saved part of the list. */
static void mark_unsaved(struct row_cache *c, struct row *r)
{
    struct row_ref *at = c->changed.at, last;

    if (r->generation != c->generation || r->list_pos >= c->n_saved)
        return;
    last = at[--c->n_saved];
    at[c->n_saved] = at[r->list_pos];
    at[r->list_pos] = last;
    last.row->list_pos = r->list_pos;
    r->list_pos = c->n_saved;
    c->saved_bytes -= r->size;
}

const struct row *cache_save_next(struct row_cache *c)
{
    const struct row *r;

    c->is_saving = true;
    if (c->n_saved == c->changed.n)
        return NULL;
    r = c->changed.at[c->n_saved++].row;
    c->saved_bytes += r->size;
    return r;
}

void cache_save_all(struct row_cache *c)
{
    c->is_saving = true;
    c->n_saved = c->changed.n;
    c->saved_bytes = c->changed_bytes;
}

static void unmark_changed(struct row_cache *c, struct row *r)
{
    struct row_vec *v = &c->changed;
    struct row_ref last;

    if (r->generation != c->generation)
        return;
    if (c->is_saving) {
        mark_unsaved(c, r);
        hf_buf_put_u64(&c->removed, r->hash);
        hf_buf_put_u8(&c->removed, r->is_node);
        hf_buf_put_slice(&c->removed, row_key(r));
    }
    last = v->at[--v->n];
    v->at[r->list_pos] = last;
    last.row->list_pos = r->list_pos;
    r->generation = 0;
    c->changed_bytes -= r->size;
}

void cache_remove(struct row_cache *c, struct cell *cell)
{
    struct row *r = cell->row;

    HF_ASSERT(!row_is_frozen(c, r));
    if (!r->is_node && r->rowid != 0 && (r->present || !row_is_clean(r))) /* the database may have the key */
        c->has_all_keys = false;
    unmark_changed(c, r);
    heaps_remove(c, r);
    c->bytes -= r->size;
    table_remove(c, table_of(c, r->is_node), cell);
    row_free(r);
}

void cache_freeze(struct row_cache *c, struct row_vec *out)
{
    HF_ASSERT(c->frozen_bytes == 0);
    if (out->at && c->changed.n != 0) {
        out->cap = out->n + c->changed.n;
        out->at = hf_realloc(out->at, out->cap * sizeof out->at[0]);
        memcpy(out->at + out->n, c->changed.at, c->changed.n * sizeof out->at[0]);
        out->n = out->cap;
    }
    if (out->at)
        hf_free(c->changed.at);
    else
        *out = c->changed;
    c->changed = (struct row_vec){0};
    c->frozen_bytes = c->changed_bytes;
    c->changed_bytes = c->saved_bytes = 0;
    c->n_saved = 0;
    c->is_saving = false;
    hf_buf_free(&c->removed);
    c->generation = c->generation == UINT8_MAX ? 1 : (uint8_t)(c->generation + 1);
}

void cache_settle(struct row_cache *c, struct row *r)
{
    struct cell *cell = find_row(c, r);

    c->frozen_bytes -= r->size;
    if (!cell) { /* the row has changed again, or the cache was cleared */
        c->bytes -= r->size;
        row_free(r);
    } else {
        r->generation = 0;
        r->needs_table = row_needs_table(r);
        r->due_at = row_due(r);
        r->indexed_at = row_indexed_at(r);
        heaps_remove(c, r);
        if (!r->present || r->size > STORE_CLEAN_ROW_MAX || row_is_patch(r) || r->form == ROW_BARE)
            cache_remove(c, cell);
    }
    if (c->frozen_bytes == 0) {
        table_shrink(c, &c->keys);
        table_shrink(c, &c->nodes);
    }
}

/* ---- changes ------------------------------------------------------------------------------------- */

struct row *row_copy(const struct row_cache *c, const struct row *r, uint64_t value_len, bool keeps_value)
{
    uint32_t size = round_size(needed_size(row_key_len(r), value_len));
    uint32_t kept = !keeps_value ? 0 : r->value_len < value_len ? r->value_len : (uint32_t)value_len;
    struct row *copy = hf_malloc(size);

    copy->hash = r->hash;
    copy->size = size;
    copy->value_len = r->value_len;
    copy->list_pos = 0;
    copy->undo_mark = r->undo_mark;
    copy->heap_pos = r->heap_pos;
    copy->due_pos = r->due_pos;
    copy->generation = 0;
    copy->present = r->present;
    copy->referenced = true;
    copy->is_node = r->is_node;
    copy->form = r->form;
    if (!row_is_frozen(c, r) || r->is_node) {
        copy->rowid = r->is_node ? (int64_t)hf_load_u64(r->canon + CANON_HEADER) : r->rowid;
        copy->needs_table = !r->is_node && r->needs_table;
        copy->due_at = r->is_node ? 0 : r->due_at;
        copy->indexed_at = r->indexed_at;
    } else {
        copy->rowid = ROWID_UNKNOWN; /* even if deleted: the database has the row until the deletion is written */
        copy->needs_table = row_needs_table(r);
        copy->due_at = row_due(r);
        copy->indexed_at = row_indexed_at(r);
    }
    memcpy(copy->canon, r->canon, CANON_HEADER + (size_t)row_key_len(r) + kept);
    return copy;
}

static void set_size(struct row_cache *c, struct row *r, uint32_t size)
{
    c->bytes += (uint64_t)size - r->size;
    if (r->generation == c->generation)
        c->changed_bytes += (uint64_t)size - r->size;
    r->size = size;
}

/* A small block may come from another thread's arena through glibc's per-thread cache. realloc would allocate in that
 * arena and return the old block to the cache for the next new row. All rows would thus migrate to that arena, and the
 * process would keep memory for twice as many. A large block that shrinks in place would leave a gap that is too small
 * for the next one. */
static struct row *reallocate(struct row *r, uint32_t size)
{
    struct row *moved;

    if (r->size > CACHED_BYTES_MAX && size > CACHED_BYTES_MAX)
        return hf_realloc(r, size);
    moved = memcpy(hf_malloc(size), r, r->size < size ? r->size : size);
    row_free(r);
    return moved;
}

/* Resizes the row in the cell to hold value_len bytes without much slack. The row must not be frozen. */
static struct row *fit(struct row_cache *c, struct cell *cell, uint64_t value_len)
{
    struct row *r = cell->row;
    uint64_t need = needed_size(row_key_len(r), value_len);
    uint32_t size = round_size(need);

    if (need <= r->size && r->size <= 2 * (uint64_t)size + 256)
        return r;
    r = cell->row = reallocate(r, size);
    set_size(c, r, size);
    if (r->generation == c->generation)
        c->changed.at[r->list_pos].row = r;
    heaps_move(c, r);
    return r;
}

/* Returns the row in the cell, marked as changed and with room for value_len bytes. If keeps_value is set, the old
 * value is preserved as far as it fits. */
static struct row *own(struct row_cache *c, struct cell *cell, uint64_t value_len, bool keeps_value)
{
    struct row *r = cell->row;

    if (c->undo.is_open)
        undo_save(c, r);
    mark_unsaved(c, r);
    if (row_is_frozen(c, r)) {
        r = cell->row = row_copy(c, r, value_len, keeps_value);
        c->bytes += r->size;
        heaps_move(c, r);
    } else {
        r = fit(c, cell, value_len);
    }
    r->referenced = true;
    mark_changed(c, r);
    return r;
}

struct row *cache_resize(struct row_cache *c, struct row *r, uint64_t value_len)
{
    r = own(c, cache_cell_of(c, r), value_len, true);
    r->value_len = (uint32_t)value_len;
    return r;
}

struct row *cache_resize_clean(struct row_cache *c, struct row *r, uint64_t value_len)
{
    HF_ASSERT(r->is_node && row_is_clean(r));
    r = fit(c, cache_cell_of(c, r), value_len);
    r->value_len = (uint32_t)value_len;
    return r;
}

struct row *cache_set(struct row_cache *c, struct cell *cell, uint64_t version, int64_t expires_at_ms,
                      enum hf_type type, const struct hf_slice *value)
{
    struct row *r = cell->row;

    heaps_remove(c, r);
    r = own(c, cell, value ? value->len : r->value_len, !value);
    hf_store_u64(r->canon, version);
    hf_store_u64(r->canon + 8, (uint64_t)expires_at_ms);
    r->canon[20] = (uint8_t)(hash_database(r->hash) << DATABASE_BITS | (unsigned)type);
    if (value) {
        r->form = ROW_WHOLE;
        r->value_len = (uint32_t)value->len;
        if (value->len != 0)
            memcpy(r->canon + CANON_HEADER + row_key_len(r), value->ptr, value->len);
    }
    r->present = true;
    heaps_insert(c, r);
    return r;
}

void cache_strip(struct row_cache *c, struct cell *cell)
{
    uint32_t len = cell->row->value_len;
    struct row *r = own(c, cell, sizeof len, false);

    hf_store_u32(r->canon + CANON_HEADER + row_key_len(r), len);
    r->value_len = sizeof len;
    r->form = ROW_BARE;
}

void cache_erase(struct row_cache *c, struct cell *cell)
{
    struct row *r = cell->row;

    heaps_remove(c, r);
    r = own(c, cell, 0, false);
    if (r->rowid == 0) {
        cache_remove(c, cell);
        return;
    }
    r->present = false;
    r->form = ROW_WHOLE;
    r->value_len = 0;
}

void cache_replace(struct row_cache *c, struct cell *cell, struct row *r)
{
    r->heap_pos = r->due_pos = 0;
    r->generation = 0;
    if (cell) {
        struct row *old = cell->row;

        HF_ASSERT(old->generation == c->generation);
        mark_unsaved(c, old);
        heaps_remove(c, old);
        c->bytes += (uint64_t)r->size - old->size;
        c->changed_bytes += (uint64_t)r->size - old->size;
        r->generation = old->generation;
        r->list_pos = old->list_pos;
        c->changed.at[r->list_pos].row = cell->row = r;
        row_free(old);
    } else {
        cache_insert(c, r);
        mark_changed(c, r);
    }
}

void cache_put_back(struct row_cache *c, struct row *r)
{
    cache_replace(c, cache_find_like(c, r), r);
    if (r->present)
        heaps_insert(c, r);
}

/* ---- eviction ------------------------------------------------------------------------------------ */

bool cache_is_crowded(const struct row_cache *c, uint64_t bytes_max)
{
    uint64_t n_cells = mask_of(&c->keys) + 1;

    return c->keys.n * 64 > n_cells * CROWDED_64THS && c->bytes + 2 * n_cells * sizeof(struct cell) > bytes_max;
}

/* In each round the hand considers only the rows in one stripe of memory. Adjacent rows are thus evicted at about the
 * same time, and their free blocks coalesce; otherwise those of small rows would be useless for larger ones. It also
 * keeps the table's load even on both sides of the hand. A small cache uses hashes instead of addresses, so that
 * simulations are reproducible. */
static unsigned stripe_of(const struct cell *cell, bool is_small)
{
    return (is_small ? cell->hash : (uintptr_t)cell->row) >> STRIPE_BITS & (STRIPES - 1);
}

static struct cell *cell_at(struct cell *keys, uint64_t n_keys, struct cell *nodes, uint64_t at)
{
    return at < n_keys ? &keys[at] : &nodes[at - n_keys];
}

bool cache_evict_one(struct row_cache *c, const struct row *keep, bool spares_nodes)
{
    uint64_t n_keys = mask_of(&c->keys) + 1, n_cells = spares_nodes ? n_keys : n_keys + mask_of(&c->nodes) + 1;
    struct hand *stored = spares_nodes ? &c->keys_hand : &c->hand;
    /* The loop skips most cells. It works on copies, which the compiler can keep in registers. */
    struct hand hand = *stored;
    struct cell *keys = c->keys.cells, *nodes = c->nodes.cells, *victim = NULL;
    bool is_small = c->bytes < STRIPED_BYTES;

    for (unsigned i = 0; i < EVICT_STEPS; i++, hand.at++) {
        struct cell *cell;
        struct row *r;

        if (hand.at >= n_cells) {
            hand.at = 0;
            hand.stripe = (hand.stripe + 1) % STRIPES;
        }
        if (!is_small && hand.at + EVICT_AHEAD < n_cells) {
            cell = cell_at(keys, n_keys, nodes, hand.at + EVICT_AHEAD);
            if (stripe_of(cell, is_small) == hand.stripe && cell->row)
                __builtin_prefetch(&cell->row->generation);
        }
        cell = cell_at(keys, n_keys, nodes, hand.at);
        if (stripe_of(cell, is_small) != hand.stripe)
            continue;
        r = cell->row;
        if (r && r != keep && row_is_clean(r)) {
            victim = cell; /* even if all are referenced: a full round over millions of rows would delay clients */
            if (!r->referenced)
                break; /* the next row may move into this cell, so the hand does not advance */
            r->referenced = false;
        }
    }
    *stored = hand;
    if (victim)
        cache_remove(c, victim);
    return victim != NULL;
}

struct visitor {
    uint64_t first_hash, last_hash;
    bool has_clean;
    void (*cb)(void *data, const struct row *r);
    void *data;
};

/* With linear probing, a row may be anywhere from its home cell to the next empty one, wrapping at the end. The
 * predictable conditions come first. */
static inline void visit_homes(const struct table *t, uint64_t first, uint64_t last, struct visitor v)
{
    for (uint64_t i = first; i <= first + mask_of(t); i++) {
        const struct cell *cell = &t->cells[i & mask_of(t)];

        if (i >= last && !cell->row)
            break;
        if (cell->hash - v.first_hash <= v.last_hash - v.first_hash && cell->row &&
            (v.has_clean || !row_is_clean(cell->row)))
            v.cb(v.data, cell->row);
    }
}

static void visit(const struct table *t, struct visitor v)
{
    if (v.first_hash > v.last_hash)
        return;
    if (((v.last_hash - v.first_hash) >> SECTION_SHIFT) * SECTION_CELLS > mask_of(t)) {
        visit_homes(t, 0, mask_of(t), v);
        return;
    }
    for (struct visitor part = v;; part.first_hash = part.last_hash + 1) {
        part.last_hash = hf_min_u64(part.first_hash | SECTION_MASK, v.last_hash);
        visit_homes(t, home(t, part.first_hash, false), home(t, part.last_hash, false), part);
        if (part.last_hash == v.last_hash)
            return;
    }
}

void cache_visit_changed(const struct row_cache *c, uint64_t first_hash, uint64_t last_hash,
                         void (*cb)(void *data, const struct row *r), void *data)
{
    if (c->changed_bytes + c->frozen_bytes != 0)
        visit(&c->keys, (struct visitor){first_hash, last_hash, false, cb, data});
}

void cache_visit(const struct row_cache *c, uint64_t first_hash, uint64_t last_hash,
                 void (*cb)(void *data, const struct row *r), void *data)
{
    visit(&c->keys, (struct visitor){first_hash, last_hash, true, cb, data});
}

/* ---- invariants ---------------------------------------------------------------------------------- */

static void check_table(const struct row_cache *c, const struct table *t, uint64_t *bytes, uint64_t *changed)
{
    uint64_t n = 0;

    *bytes += (mask_of(t) + 1) * sizeof t->cells[0];
    for (uint64_t i = 0; i <= mask_of(t); i++) {
        const struct row *r = t->cells[i].row;

        if (!r)
            continue;
        n++;
        HF_ASSERT(t == (r->is_node ? &c->nodes : &c->keys));
        HF_ASSERT(t->cells[i].hash == r->hash);
        HF_ASSERT(find(t, r->hash, row_key(r), r->is_node) == &t->cells[i]);
        HF_ASSERT(needed_size(row_key_len(r), r->value_len) <= r->size);
        if (row_is_clean(r))
            HF_ASSERT(r->present && r->rowid != 0 && !row_is_patch(r) && r->form == ROW_WHOLE);
        if (row_is_patch(r) && r->present) {
            const struct cell *leaf = find_by_id(c, hf_load_u64(row_key(r).ptr), NODE_KEY_BYTES);

            HF_ASSERT(!leaf || row_is_clean(leaf->row));
        }
        if (!row_is_frozen(c, r))
            *bytes += r->size;
        if (r->generation == c->generation) {
            *changed += r->size;
            HF_ASSERT(r->present || r->rowid != 0);
            HF_ASSERT(r->list_pos < c->changed.n);
            HF_ASSERT(c->changed.at[r->list_pos].row == r);
        }
        heaps_check(c, r);
    }
    HF_ASSERT(n == t->n);
}

void cache_check(const struct row_cache *c)
{
    uint64_t bytes = c->frozen_bytes, changed = 0, saved = 0;

    HF_ASSERT(c->n_saved <= c->changed.n);
    for (uint32_t i = 0; i < c->n_saved; i++)
        saved += c->changed.at[i].row->size;
    HF_ASSERT(saved == c->saved_bytes);
    check_table(c, &c->keys, &bytes, &changed);
    check_table(c, &c->nodes, &bytes, &changed);
    HF_ASSERT(bytes == c->bytes);
    HF_ASSERT(changed == c->changed_bytes);
}
