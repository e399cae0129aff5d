/* undo.c: savepoints, which revert a command before the next one runs. Each row is copied at its first change after
 * hf_store_save, and restoring the copies also restores the counters and the digest. An undone command leaves no trace
 * in the state, but the ids of its tree nodes are not reused.
 *
 * A clean row is not copied. The database has it, and no commit changes it meanwhile, so undo only removes the
 * changed row from the cache (R370).
 *
 * Nested savepoints share one stack of copies. When an inner one is kept, the outer one adopts those that it lacks. */
#include "store/internal.h"

#include "base/mem.h"

#include <string.h>

static struct row *copy_or_stub(struct row_cache *c, const struct row *r)
{
    struct row *stub;

    /* A leaf with a patch is clean, but differs from the stored one. */
    if (!r->present || !row_is_clean(r) || (r->is_node && cache_find_patch(c, (uint64_t)r->rowid)))
        return row_copy(c, r, r->value_len, true);
    stub = row_copy(c, r, 0, false);
    stub->value_len = 0;
    stub->form = ROW_STUB;
    return stub;
}

void undo_save(struct row_cache *c, const struct row *r)
{
    struct undo *u = &c->undo;

    if (r->undo_mark == u->mark)
        return;
    if (u->n == u->cap) {
        u->cap = u->cap ? u->cap * 2 : 16;
        u->rows = hf_realloc(u->rows, u->cap * sizeof u->rows[0]);
    }
    u->rows[u->n++] = copy_or_stub(c, r);
    ((struct row *)(uintptr_t)r)->undo_mark = u->mark;
}

static void save_lease(const struct grant *g, struct hf_buf *to)
{
    hf_buf_put_u64(to, g->id);
    hf_buf_put_u64(to, ((const struct lease *)g)->n_keys);
}

void undo_save_all(struct hf_store *s, struct row_cache *cleared)
{
    struct flushed *b = &s->before.flushed;

    if (b->rows) /* a second FLUSHALL deletes nothing that existed at the savepoint */
        return;
    b->rows = cleared;
    b->n_rows = s->cache.undo.n;
    b->is_cleared = s->is_cleared;
    b->hides_below = s->hides_below;
    b->steps = s->dropped_steps;
    s->dropped_steps = (struct hf_buf){0};
    HF_LIST_EACH (const struct grant, g, &s->leases.t.root.all, in_all)
        save_lease(g, &b->leases);
    memcpy(b->digest, s->digest, sizeof b->digest);
    memcpy(b->settings_digest, s->settings.digest, sizeof b->settings_digest);
    b->keys = s->meta.keys;
    b->keys_expiring = s->keys_expiring;
    memcpy(b->databases, s->databases, sizeof b->databases);
    b->keys_due_ms = s->due_keys.due_ms;
    b->items_due_ms = s->due_items.due_ms;
}

void undo_save_lease(struct hf_store *s, uint64_t id)
{
    const struct grant *g = grants_find(&s->leases.t, id);
    struct hf_buf *to = &s->before.granted;

    if (!s->cache.undo.is_open)
        return;
    HF_ASSERT(!g || !g->is_ended);
    hf_buf_put_u64(to, id);
    hf_buf_put_u64(to, g ? (uint64_t)g->ttl_ms : 0);
    hf_buf_put_u64(to, g ? (uint64_t)g->expires_at_ms : 0);
    hf_buf_put_u64(to, s->realms.entered);
}

static void free_rows(struct undo *u)
{
    while (u->n != 0)
        row_free(u->rows[--u->n]);
    hf_free(u->rows);
    u->rows = NULL;
    u->cap = 0;
}

/* Makes the outer savepoint, if there is one, the innermost. */
static void pop(struct hf_store *s)
{
    struct before *outer = s->before.outer;

    hf_buf_free(&s->before.flushed.steps);
    hf_buf_free(&s->before.flushed.leases);
    hf_buf_free(&s->before.granted);
    s->cache.undo.is_open = s->broker.undo.is_open = outer != NULL;
    if (outer) {
        s->before = *outer;
        s->cache.undo.mark = s->broker.undo.mark = outer->mark;
        hf_free(outer);
    } else {
        free_rows(&s->cache.undo);
        free_rows(&s->broker.undo);
        hf_buf_free(&s->deletions.undo);
        store_limit_old_caches(s);
    }
}

static void clear_marks(const struct table *t)
{
    for (uint64_t i = 0; i < UINT64_C(1) << t->bits; i++)
        if (t->cells[i].row)
            t->cells[i].row->undo_mark = 0;
}

void hf_store_save(struct hf_store *s)
{
    struct undo *u = &s->cache.undo;

    if (s->err != 0 && s->err != METER_ERROR)
        return;
    HF_ASSERT(s->in_entry);
    if (s->realms.is_used)
        realms_write_back(s);
    /* A row that already has the new mark would not be copied. The upper half is left for nested savepoints. */
    if (!u->is_open && s->n_savepoints > UINT32_MAX / 2) {
        clear_marks(&s->cache.keys);
        clear_marks(&s->cache.nodes);
        clear_marks(&s->broker.keys);
        clear_marks(&s->broker.nodes);
        s->n_savepoints = 0;
    }
    s->before = (struct before){.outer = u->is_open ? hf_memdup(&s->before, sizeof s->before) : NULL,
                                .mark = ++s->n_savepoints,
                                .n_rows = u->n,
                                .n_broker_rows = s->broker.undo.n,
                                .steps_len = s->dropped_steps.len,
                                .broker_steps_len = s->broker_steps.len,
                                .deletions_len = s->deletions.undo.len,
                                .n_changes = s->changes.n,
                                .next_dropped = s->next_dropped,
                                .nodes_made = s->nodes_made,
                                .places = s->places};
    u->is_open = s->broker.undo.is_open = true;
    u->mark = s->broker.undo.mark = s->before.mark;
    pages_save(s);
}

static struct cell *cell_of_copy(struct row_cache *c, const struct row *was)
{
    return was->is_node ? cache_find_node(c, (uint64_t)was->rowid) : cache_find(c, was->hash, row_key(was));
}

/* Passes the copies from `first` on to the savepoint with this mark. It needs only its first copy of each row. */
static void adopt_rows(struct row_cache *c, uint32_t first, uint32_t mark)
{
    struct undo *u = &c->undo;
    uint32_t end = u->n;

    u->n = first;
    for (uint32_t i = first; i < end; i++) {
        struct row *was = u->rows[i];
        struct cell *cell = cell_of_copy(c, was);

        if (cell)
            cell->row->undo_mark = mark;
        if (was->undo_mark == mark)
            row_free(was);
        else
            u->rows[u->n++] = was;
    }
}

void hf_store_keep(struct hf_store *s)
{
    struct before *b = &s->before, *outer = b->outer;

    if (outer && (s->err == 0 || s->err == METER_ERROR)) {
        hf_buf_put(&outer->granted, b->granted.data, b->granted.len);
        adopt_rows(&s->broker, b->n_broker_rows, outer->mark);
        if (!b->flushed.rows) { /* otherwise the copies are of two caches */
            adopt_rows(&s->cache, b->n_rows, outer->mark);
        } else if (!outer->flushed.rows) {
            outer->flushed = b->flushed;
            b->flushed = (struct flushed){0};
        }
    }
    pop(s);
}

/* Restores the state just before the first FLUSHALL. */
static void put_back_cleared(struct hf_store *s)
{
    struct flushed *b = &s->before.flushed;
    struct undo undo = s->cache.undo;
    struct row_cache since = s->cache;
    struct hf_reader in = hf_reader(hf_buf_slice(&b->leases));

    s->old_bytes += since.bytes - b->rows->bytes;
    since.undo = (struct undo){0};
    since.next = b->rows->next;
    s->cache = *b->rows;
    s->cache.next = NULL;
    s->cache.hand.at = 0;
    *b->rows = since; /* the rows created since then are freed instead */
    b->rows->hand.at = 0;
    while (undo.n > b->n_rows)
        row_free(undo.rows[--undo.n]);
    s->cache.undo = undo;
    hf_buf_free(&s->dropped_steps);
    s->dropped_steps = b->steps;
    b->steps = (struct hf_buf){0};
    for (unsigned i = 0; i < 2; i++)
        s->digest[i] = b->digest[i] + s->settings.digest[i] - b->settings_digest[i];
    s->meta.keys = b->keys;
    s->keys_expiring = b->keys_expiring;
    memcpy(s->databases, b->databases, sizeof b->databases);
    s->is_cleared = b->is_cleared;
    s->hides_below = b->hides_below;
    s->due_keys.due_ms = b->keys_due_ms;
    s->due_items.due_ms = b->items_due_ms;
    HF_LIST_EACH (struct grant, g, &s->leases.t.root.all, in_all) {
        ((struct lease *)g)->rows.n = 0;
        ((struct lease *)g)->n_keys = 0;
    }
    while (hf_reader_left(&in) > 0) {
        struct lease *l = (struct lease *)grants_find(&s->leases.t, hf_read_u64(&in));

        l->n_keys = hf_read_u64(&in);
    }
    heaps_refill_leases(&s->cache);
}

#define GRANTED_BYTES 32u

/* Reverts changes of leases, newest first. Leases that existed are restored before their keys are; the others are
 * removed once they have no keys. */
static void put_back_leases(struct hf_store *s)
{
    const struct hf_buf *from = &s->before.granted;

    for (size_t at = from->len; at != 0; at -= GRANTED_BYTES) {
        const uint8_t *p = from->data + at - GRANTED_BYTES;
        int64_t ttl_ms = (int64_t)hf_load_u64(p + 8), expires_at_ms = (int64_t)hf_load_u64(p + 16);
        struct lease *l = (struct lease *)grants_find(&s->leases.t, hf_load_u64(p));

        if (expires_at_ms != 0)
            l = lease_put_back(&s->leases, hf_load_u64(p + 24), hf_load_u64(p), ttl_ms, expires_at_ms);
        if (l)
            l->is_undone = expires_at_ms == 0;
    }
}

static void remove_undone_leases(struct hf_store *s)
{
    const struct hf_buf *from = &s->before.granted;

    for (size_t at = 0; at < from->len; at += GRANTED_BYTES) {
        struct lease *l = (struct lease *)grants_find(&s->leases.t, hf_load_u64(from->data + at));

        if (l && l->is_undone)
            lease_remove(s, l);
    }
}

/* Takes ownership of the copy. */
static void put_back(struct hf_store *s, struct row *was)
{
    struct row_cache *c = store_cache_of(s, was);
    struct cell *cell = cell_of_copy(c, was);
    /* A tree node without a value was new or not cached. If it should exist, the database has it. */
    bool was_there = was->is_node ? was->value_len != 0 : was->present || was->rowid != 0;

    if (cell && !was->is_node && cell->row->present)
        store_subtract(s, cell->row);
    if (was_there && was->form != ROW_STUB) {
        cache_put_back(c, was);
        if (!was->is_node && was->present)
            store_add(s, was);
        return;
    }
    if (cell)
        cache_remove(c, cell);
    if (was_there) {
        struct row *stored = store_load_whole(s, was);

        store_add(s, stored ? stored : was);
        row_free(stored);
    }
    row_free(was);
}

bool hf_store_may_undo(const struct hf_store *s)
{
    return s->cache.undo.is_open;
}

void hf_store_undo(struct hf_store *s)
{
    struct undo *u = &s->cache.undo;

    meter_lift(s);
    meter_forget_keys(&s->meter);
    if (s->err == 0) {
        HF_ASSERT(u->is_open);
        u->is_open = s->broker.undo.is_open = false;
        s->changes.is_paused = s->realms.is_undoing = true;
        pages_undo(s);
        put_back_leases(s);
        if (s->before.flushed.rows)
            put_back_cleared(s);
        while (u->n > s->before.n_rows)
            put_back(s, u->rows[--u->n]);
        while (s->broker.undo.n > s->before.n_broker_rows)
            put_back(s, s->broker.undo.rows[--s->broker.undo.n]);
        s->broker_steps.len = s->before.broker_steps_len;
        remove_undone_leases(s);
        s->dropped_steps.len = s->before.steps_len;
        s->next_dropped = s->before.next_dropped;
        s->nodes_made = s->before.nodes_made;
        s->has_absent = false;
        databases_put_back(s, &s->before.places);
        s->changes.is_paused = s->realms.is_undoing = false;
        if (s->realms.is_used)
            realms_undone(s);
        changes_forget(&s->changes, s->before.n_changes);
        deletions_undo(&s->deletions, s->before.deletions_len);
    }
    meter_enforce(s);
    pop(s);
}
