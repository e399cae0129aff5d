/* restore.c: applies redo files to a store that was just opened; see redo.h and redo_format.h.
 *
 * Rows are buffered until the next point, and then become changed rows of the cache. Several files form one generation.
 * The small tables are kept in memory in full, so their steps are run in a transaction, the tables are loaded as at any
 * start, and the transaction is rolled back. */
#include "store/redo.h"
#include "store/redo_format.h"

#include "base/log.h"
#include "base/mem.h"

#include <string.h>

#define PREFETCH_ROWS 8u

/* The content of a point besides rows. */
struct rest {
    struct facts facts;
    uint64_t next_node, next_broker_node, next_dropped, nodes_made, held_bytes, tables_sum;
    struct hf_slice dropped, broker, tables; /* steps; borrowed from the piece */
    struct hf_slice pages;
};

struct restore {
    struct hf_store *s;
    const struct hf_redo_source *source;
    uint64_t index_max;
    struct hf_buf body;
    /* The rows since the last point, in order. One that is neither present nor in the database was removed. */
    struct row **waiting;
    size_t n_waiting, waiting_cap;
    struct rest rest;           /* of the piece that is being read */
    uint64_t link;              /* checksum of the last point, 0 = there was none */
    uint64_t nodes_made_before; /* in earlier files */
    uint64_t tables_sum;        /* of the last point */
    bool is_base_committed;
};

/* ---- rows ---------------------------------------------------------------------------------------- */

static void add_waiting(struct restore *t, struct row *r)
{
    if (t->n_waiting == t->waiting_cap) {
        t->waiting_cap = t->waiting_cap ? 2 * t->waiting_cap : 1024;
        t->waiting = hf_realloc(t->waiting, t->waiting_cap * sizeof(struct row *));
    }
    t->waiting[t->n_waiting++] = r;
}

static void drop_waiting(struct restore *t)
{
    while (t->n_waiting != 0)
        row_free(t->waiting[--t->n_waiting]);
}

static bool read_removed(struct restore *t, struct hf_slice bytes)
{
    struct hf_reader in = hf_reader(bytes);

    while (hf_reader_left(&in) != 0 && !in.failed) {
        uint64_t hash = hf_read_u64(&in);
        bool is_node = hf_read_u8(&in) != 0;
        struct row *r = row_new(hash, hf_read_slice(&in), 0);

        r->is_node = is_node;
        add_waiting(t, r);
        in.failed = in.failed || (is_node && row_key_len(r) < NODE_KEY_BYTES);
    }
    return !in.failed;
}

static bool read_row(struct restore *t, struct hf_reader *in)
{
    uint8_t flags = hf_read_u8(in);
    uint64_t hash = hf_read_u64(in);
    int64_t rowid = (int64_t)hf_read_u64(in), due_at = (int64_t)hf_read_u64(in), indexed_at = (int64_t)hf_read_u64(in);
    uint32_t value_len = hf_read_u32(in);
    const uint8_t *header = hf_reader_take(in, CANON_HEADER);
    struct hf_slice key = hf_read_bytes(in, header ? hf_load_u32(header + 16) : 0);
    struct hf_slice value = hf_read_bytes(in, value_len);
    struct row *r;

    if (in->failed || !header || ((flags & REDO_ROW_NODE) && key.len != NODE_KEY_BYTES && key.len != PATCH_KEY_BYTES))
        return false;
    r = row_new(hash, key, value_len);
    memcpy(r->canon, header, CANON_HEADER);
    if (value_len != 0)
        memcpy(r->canon + CANON_HEADER + key.len, value.ptr, value_len);
    r->value_len = value_len;
    r->rowid = rowid;
    r->due_at = due_at;
    r->indexed_at = indexed_at;
    r->present = (flags & REDO_ROW_PRESENT) != 0;
    r->needs_table = (flags & REDO_ROW_NEEDS_TABLE) != 0;
    r->is_node = (flags & REDO_ROW_NODE) != 0;
    r->form = (flags & REDO_ROW_BARE) && value_len == sizeof(uint32_t) ? ROW_BARE : ROW_WHOLE;
    if (row_is_patch(r)) /* it may include changes from the previous file */
        patch_claim_all(r);
    add_waiting(t, r);
    return true;
}

/* The first version of a row describes the stored row. A version from a later file assumes a commit that never
 * happened. */
static void take_row(struct row_cache *c, struct row *r)
{
    struct cell *cell = cache_find_like(c, r);

    if (!r->present && r->rowid == 0) {
        if (cell)
            cache_remove(c, cell);
        row_free(r);
        return;
    }
    if (cell) {
        r->rowid = cell->row->rowid == 0 && !r->present ? ROWID_UNKNOWN : cell->row->rowid;
        r->needs_table = cell->row->needs_table;
        r->due_at = cell->row->due_at;
        r->indexed_at = cell->row->indexed_at;
    }
    cache_replace(c, cell, r);
}

/* ---- pieces -------------------------------------------------------------------------------------- */

static bool read_rest(struct restore *t, struct hf_reader *in)
{
    struct rest *r = &t->rest;

    redo_read_facts(in, &r->facts);
    r->next_node = hf_read_u64(in);
    r->next_broker_node = hf_read_u64(in);
    r->next_dropped = hf_read_u64(in);
    r->nodes_made = hf_read_u64(in);
    r->held_bytes = hf_read_u64(in);
    r->tables_sum = hf_read_u64(in);
    r->dropped = hf_read_slice(in);
    r->broker = hf_read_slice(in);
    r->tables = hf_read_slice(in);
    r->pages = pages_read_redo(in);
    return hf_reader_done(in) && steps_are_whole(r->dropped) && steps_are_whole(r->broker) &&
           steps_are_whole(r->tables) && r->facts.meta.applied_index >= t->s->meta.applied_index &&
           r->facts.meta.applied_index <= t->index_max && r->held_bytes <= t->s->memory_max;
}

static void reach_point(struct restore *t)
{
    struct hf_store *s = t->s;
    const struct rest *r = &t->rest;

    for (size_t i = 0; i < t->n_waiting; i++) {
        if (i + PREFETCH_ROWS < t->n_waiting)
            cache_prefetch(&s->cache, t->waiting[i + PREFETCH_ROWS]);
        take_row(store_cache_of(s, t->waiting[i]), t->waiting[i]);
    }
    t->n_waiting = 0;
    disk_copy_meta(&s->meta, &s->configuration, &r->facts.meta);
    s->keys_expiring = r->facts.keys_expiring;
    s->key_seed = r->facts.key_seed;
    t->tables_sum = r->tables_sum;
    s->next_node = r->next_node;
    s->next_broker_node = r->next_broker_node;
    s->next_dropped = r->next_dropped;
    s->nodes_made = t->nodes_made_before + r->nodes_made;
    hf_buf_put(&s->dropped_steps, r->dropped.ptr, r->dropped.len);
    hf_buf_put(&s->broker_steps, r->broker.ptr, r->broker.len);
    hf_buf_put(&s->table_steps, r->tables.ptr, r->tables.len);
    pages_restore(s, r->pages);
}

/* Returns false if the rest of the file must be ignored. `link` is the required link; 0 = any. */
static bool take_piece(struct restore *t, uint64_t link, uint64_t checksum)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&t->body));
    uint8_t flags = hf_read_u8(&in);
    uint64_t its_link = hf_read_u64(&in);

    if ((link != 0 && its_link != link) || !read_removed(t, hf_read_slice(&in)))
        return false;
    for (uint32_t n = hf_read_u32(&in); n != 0; n--) {
        if (!read_row(t, &in))
            return false;
    }
    if (link == 0 && (flags & REDO_BASE_IS_COMMITTED))
        t->is_base_committed = true;
    if (!(flags & REDO_IS_POINT))
        return hf_reader_done(&in);
    if (!read_rest(t, &in))
        return false;
    reach_point(t);
    t->link = checksum;
    return true;
}

/* Reads the file that begins at the current state. Returns whether it has advanced the state. */
static bool take_file(struct restore *t)
{
    const struct hf_redo_source *from = t->source;
    uint64_t base = t->s->meta.applied_index, size = from->open(from->data, base), at = 0;
    uint64_t link = t->link, checksum = redo_seed(t->s);
    uint8_t header[REDO_HEADER_BYTES];

    t->nodes_made_before = t->s->nodes_made;
    while (size - at >= sizeof header && from->read(from->data, at, header, sizeof header)) {
        uint32_t len = hf_load_u32(header);

        at += sizeof header;
        t->body.len = 0;
        if (len > size - at || !from->read(from->data, at, hf_buf_reserve(&t->body, len), len))
            break;
        at += len;
        t->body.len = len;
        checksum = redo_checksum(checksum, hf_buf_slice(&t->body));
        if (checksum != hf_load_u64(header + 4) || !take_piece(t, link, checksum))
            break;
    }
    drop_waiting(t);
    return t->s->meta.applied_index != base;
}

/* ---- the small tables ---------------------------------------------------------------------------- */

/* Begins a transaction that brings the small tables to the point, and leaves it open. Returns false on failure. */
static bool run_steps(struct hf_store *s)
{
    struct connection *c = &s->writer->c;

    connection_step(c, STMT_BEGIN);
    steps_run(c, &s->table_steps);
    writer_put_meta(c, &s->meta, s->keys_expiring, s->key_seed);
    return c->err == 0;
}

/* Returns false if a row refers to a lease that does not exist. */
static bool fill_heaps(const struct hf_store *s, struct row_cache *c)
{
    for (uint32_t i = 0; i < c->changed.n; i++) {
        struct row *r = c->changed.at[i].row;

        if (!r->present || r->is_node)
            continue;
        if (row_expires(r) < 0 && !grants_find(&s->leases.t, 0 - (uint64_t)row_expires(r)))
            return false;
        heaps_insert(c, r);
    }
    return true;
}

static int go_back(const struct refusal *r, struct hf_store *s, const char *reason)
{
    int err;

    HF_LOG_WARN("store", "redo files are ignored; the journal has their changes", "reason=\"%s\"", reason);
    connection_reset(&s->writer->c);
    s->writer->c.err = 0;
    cache_free(&s->cache);
    cache_init(&s->cache, &s->leases);
    cache_free(&s->broker);
    cache_init(&s->broker, &s->leases);
    hf_buf_free(&s->dropped_steps);
    hf_buf_free(&s->broker_steps);
    hf_buf_free(&s->table_steps);
    s->nodes_made = 0;
    pages_forget(s);
    err = store_read_tables(r, s);
    if (err == 0)
        pages_open(s, false);
    return err;
}

int hf_store_restore(struct hf_store *s, const struct hf_redo_source *source, uint64_t index_max, char *why,
                     size_t why_size)
{
    struct refusal refusal = {s->path, s->writer->c.db, true, why, why_size};
    struct restore t = {.s = s, .source = source, .index_max = index_max};
    uint64_t next_node, next_broker_node, next_dropped;
    int err;

    HF_ASSERT(hf_store_is_durable(s) && store_cached_rows(s) == 0);
    while (take_file(&t) && t.is_base_committed)
        continue;
    hf_free(t.waiting);
    hf_buf_free(&t.body);
    disk_free_facts(&t.rest.facts);
    if (t.link == 0)
        return 0;
    next_node = s->next_node;
    next_broker_node = s->next_broker_node;
    next_dropped = s->next_dropped;
    if (!t.is_base_committed || hf_store_is_durable(s))
        return go_back(&refusal, s, "they do not follow from the last commit");
    if (!run_steps(s))
        return go_back(&refusal, s, s->writer->c.err_text);
    err = store_read_tables(&refusal, s);
    connection_reset(&s->writer->c);
    if (err == HF_E_VERSION)
        return err;
    if (err != 0 || redo_tables_sum(s) != t.tables_sum || !fill_heaps(s, &s->cache) || !fill_heaps(s, &s->broker))
        return go_back(&refusal, s, "their settings, leases or sessions are not those that were saved");
    s->next_node = next_node;
    s->next_broker_node = next_broker_node;
    s->next_dropped = next_dropped;
    dropped_forget_new(s);
    cache_save_all(&s->cache);
    cache_save_all(&s->broker);
    redo_next_file(s, t.link, true);
    pages_open(s, false);
    store_update_gauges(s);
    return 0;
}
