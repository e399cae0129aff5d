/* expiry.c: deletes expired keys, keys of ended leases, expired items and expired sessions.
 *
 * Recently changed rows are in heaps (heap.c), and all others in the database's indexes. The two sources are merged, so
 * every node deletes the same rows in the same order, whatever it has cached. An index entry is obsolete if the cache
 * has a newer version of its row; a cursor skips each such entry only once (R37). When a generation is settled, its
 * rows leave the heaps and the cursor moves back to the first of them. */
#include "store/internal.h"

#include "base/mem.h"
#include "store/hold.h"
#include "store/hold_cursor.h"

#include <limits.h>
#include <stdlib.h>

/* ---- the indexes of the database ------------------------------------------------------------------- */

static uint64_t hash_in(const struct hf_store *s, unsigned database, struct hf_slice key)
{
    return key_hash(s->key_seed, database, key);
}

static bool is_covered(struct hf_store *s, unsigned database, struct hf_slice key)
{
    const struct cell *cell = cache_find(store_cache_at(s, database), hash_in(s, database, key), key);

    if (s->hides_below && database != HF_DATABASE_BROKER)
        return true;
    return cell && !row_is_clean(cell->row);
}

static bool is_skipped(const struct due_index *x, unsigned database)
{
    return x->skips_root && database != HF_DATABASE_BROKER;
}

static struct hf_slice key_of(const struct due_index *x, const struct due *d)
{
    return hf_slice(x->keys.data + d->key_at, d->key_len);
}

static void go_on_from(struct due_index *x, int64_t at, struct hf_slice key)
{
    x->from_at = at;
    x->from_key.len = 0;
    hf_buf_put(&x->from_key, key.ptr, key.len);
}

static void forget_ahead(struct due_index *x)
{
    x->n = x->used = 0;
    x->keys.len = 0;
}

/* Reads the rows after the cursor that the cache does not cover. `what` is log time, or the negated lease id. */
static void read_ahead(struct hf_store *s, struct due_index *x, int64_t what)
{
    sqlite3_stmt *st = store_stmt_at(s, x->rows, HF_DATABASE_BROKER);
    struct hf_buf covered = {0}; /* the last covered key before the first uncovered one */
    int64_t covered_at = 0;

    forget_ahead(x);
    if (!st)
        return;
    sqlite3_bind_int64(st, 1, what);
    sqlite3_bind_int64(st, 2, x->from_at);
    bind_slice(st, 3, hf_buf_slice(&x->from_key));
    while (x->n < DUE_AHEAD && store_step(s, x->rows)) {
        int64_t place = sqlite3_column_int64(st, 0), at = sqlite3_column_int64(st, 1);
        struct hf_slice key = hf_slice(sqlite3_column_blob(st, 2), (size_t)sqlite3_column_bytes(st, 2));
        unsigned database = x->rows == STMT_ITEMS_DUE ? (unsigned)place % PLACES_MAX : rowid_database(place);

        if (!is_skipped(x, database) && !is_covered(s, database, key)) {
            x->ahead[x->n++] = (struct due){at, database, x->keys.len, key.len};
            hf_buf_put(&x->keys, key.ptr, key.len);
        } else if (x->n == 0) {
            covered_at = at;
            covered.len = 0;
            hf_buf_put(&covered, key.ptr, key.len);
        }
    }
    if (x->n == DUE_AHEAD)
        store_done(s, x->rows);
    if (covered_at != 0)
        go_on_from(x, covered_at, hf_buf_slice(&covered));
    hf_buf_free(&covered);
}

/* Returns the first row of the index that is due and not covered by the cache, or NULL. */
static const struct due *first_stored(struct hf_store *s, struct due_index *x, int64_t what)
{
    do {
        for (; x->used < x->n; x->used++) {
            const struct due *d = &x->ahead[x->used];

            if (!is_covered(s, d->database, key_of(x, d)))
                return d;
            go_on_from(x, d->at, key_of(x, d));
        }
        read_ahead(s, x, what);
    } while (x->n != 0);
    return NULL;
}

/* Like first_stored, for an index of expiry times. It also updates x->due_ms to the time of the next row. */
static const struct due *first_stored_by_now(struct hf_store *s, struct due_index *x)
{
    int64_t now = s->meta.log_time_ms;
    const struct due *d;
    sqlite3_stmt *st;

    if (x->due_ms == 0 || x->due_ms > now)
        return NULL;
    if (x->skips_root && x->from_at < x->due_ms) /* any number of the root's rows may be in between (R775) */
        go_on_from(x, x->due_ms, hf_slice(NULL, 0));
    d = first_stored(s, x, now);
    if (d) {
        x->due_ms = d->at;
        return d;
    }
    x->due_ms = 0;
    st = store_stmt_at(s, x->next, HF_DATABASE_BROKER);
    if (!st)
        return NULL;
    sqlite3_bind_int64(st, 1, now);
    if (store_step(s, x->next)) {
        x->due_ms = sqlite3_column_int64(st, 0);
        store_done(s, x->next);
    }
    return NULL;
}

static void note(struct due_index *x, const struct row *r, int64_t at)
{
    if (is_skipped(x, hash_database(r->hash)))
        return;
    if (x->due_ms == 0 || at < x->due_ms)
        x->due_ms = at;
    if (at <= x->from_at)
        go_on_from(x, at, hf_slice(NULL, 0));
}

void expiry_note_settled(struct hf_store *s, const struct row *r)
{
    if (!r->present || r->is_node)
        return;
    if (row_expires(r) > 0)
        note(&s->due_keys, r, row_expires(r));
    else if (row_expires(r) < 0 && (uint64_t)-row_expires(r) == s->due_lease)
        s->due_lease = 0;
    if (row_due(r) != 0)
        note(&s->due_items, r, row_due(r));
}

void expiry_settling(struct hf_store *s)
{
    forget_ahead(&s->due_keys);
    forget_ahead(&s->due_items);
    forget_ahead(&s->due_lease_keys);
}

static void reset(struct due_index *x)
{
    go_on_from(x, 0, hf_slice(NULL, 0));
    forget_ahead(x);
}

void expiry_reset(struct hf_store *s)
{
    if (!store_has_realms(s))
        s->due_keys.due_ms = s->due_items.due_ms = 0;
    if (!s->due_keys.skips_root)
        reset(&s->due_keys);
    if (!s->due_items.skips_root)
        reset(&s->due_items);
    s->due_lease = 0;
}

void expiry_init(struct hf_store *s, int64_t keys_due_ms, int64_t items_due_ms)
{
    s->due_keys = (struct due_index){.rows = STMT_DUE, .next = STMT_NEXT_DUE, .due_ms = keys_due_ms};
    s->due_items = (struct due_index){.rows = STMT_ITEMS_DUE, .next = STMT_ITEMS_NEXT, .due_ms = items_due_ms};
    s->due_lease_keys = (struct due_index){.rows = STMT_DUE_LEASE};
}

static void free_index(struct due_index *x)
{
    hf_buf_free(&x->from_key);
    hf_buf_free(&x->keys);
}

void expiry_free(struct hf_store *s)
{
    free_index(&s->due_keys);
    free_index(&s->due_items);
    free_index(&s->due_lease_keys);
}

/* ---- the hold ------------------------------------------------------------------------------------ */

void hf_store_hold_expiry(struct hf_store *s, bool is_held)
{
    hf_store_setting_put(s, hf_slice_str(HF_SETTING_HOLD), hf_slice_str(is_held ? "yes" : ""));
}

bool hf_store_is_expiry_held(struct hf_store *s)
{
    return settings_find(&s->settings, hf_slice_str(HF_SETTING_HOLD)).len != 0;
}

/* Adapts the index to the start or end of a hold. Returns false if no row can expire. */
static bool observe_hold(struct hf_store *s, struct due_index *x)
{
    bool is_held = hf_store_is_expiry_held(s);

    if (x->skips_root != is_held) {
        x->skips_root = is_held;
        reset(x);
        if (!is_held)
            x->due_ms = 1;
    }
    if (is_held && !store_has_realms(s)) { /* the first realm need not pass the rows that are overdue by now */
        forget_ahead(x);
        x->due_ms = 0;
        return false;
    }
    return true;
}

static bool saves_cursor(struct hf_store *s)
{
    return store_has_realms(s) && hf_store_is_expiry_held(s);
}

void expiry_freeze_cursor(struct hf_store *s)
{
    const struct row *key = hf_heap_first(&s->broker.due), *items = hf_heap_first(&s->broker.items);
    int64_t due[] = {s->due_keys.due_ms, key ? row_expires(key) : 0, s->due_items.due_ms, items ? row_due(items) : 0};
    int64_t at = s->meta.log_time_ms + 1;

    if (!saves_cursor(s))
        return;
    for (unsigned i = 0; i < 4; i++)
        if (due[i] != 0 && due[i] < at)
            at = due[i];
    steps_put(&s->table_steps, STMT_SIZE_PUT, "iii", (int64_t)HF_DATABASE_BROKER, at, (int64_t)0);
}

static void resume_hold(struct due_index *x, int64_t at)
{
    x->skips_root = true;
    if (x->due_ms != 0 && x->due_ms < at)
        x->due_ms = at;
}

int expiry_load_cursor(const struct refusal *r, struct hf_store *s)
{
    int64_t at = 0;
    int rc;

    if (!saves_cursor(s)) /* the row may be left from an earlier hold */
        return 0;
    rc = disk_query_int(r->db, "SELECT bytes FROM sizes WHERE id = " SQL_HOLD_CURSOR_ID, &at);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, rc, "cannot read table sizes");
    resume_hold(&s->due_keys, at);
    resume_hold(&s->due_items, at);
    return 0;
}

void hf_store_set_following(struct hf_store *s, bool is_following)
{
    s->is_following = is_following;
}

bool hf_store_is_following(const struct hf_store *s)
{
    return s->is_following;
}

bool hf_store_is_overdue(const struct hf_store *s, int64_t expires_at_ms)
{
    return store_is_overdue(s, expires_at_ms);
}

/* ---- due rows ------------------------------------------------------------------------------------ */

/* Returns the row that comes first in two heaps with this order, or NULL. */
static struct row *first_of(const struct hf_heap *a, const struct hf_heap *b, int64_t (*time_of)(const struct row *r))
{
    struct row *x = hf_heap_first(a), *y = hf_heap_first(b);

    if (!x || !y)
        return x ? x : y;
    return row_compare_place(time_of(x), row_key(x), hash_database(x->hash), time_of(y), row_key(y),
                             hash_database(y->hash)) < 0
               ? x
               : y;
}

static struct row *first_changed_key(const struct hf_store *s)
{
    if (s->due_keys.skips_root)
        return hf_heap_first(&s->broker.due);
    return first_of(&s->cache.due, &s->broker.due, row_expires);
}

static struct row *first_changed_items(const struct hf_store *s)
{
    if (s->due_items.skips_root)
        return hf_heap_first(&s->broker.items);
    return first_of(&s->cache.items, &s->broker.items, row_due);
}

int64_t hf_store_next_due_ms(struct hf_store *s)
{
    const struct grants *grants[] = {&s->leases.t, &s->sessions.t};
    const struct row *key = first_changed_key(s), *items = first_changed_items(s);
    int64_t keys[] = {s->due_keys.due_ms, key ? row_expires(key) : 0, s->due_items.due_ms, items ? row_due(items) : 0};
    int64_t due = 0;

    if (s->err != 0)
        return 0;
    if (s->places.emptying != 0) /* due now */
        return s->meta.log_time_ms > 0 ? s->meta.log_time_ms : 1;
    for (unsigned i = 0; i < 4; i++)
        if (due == 0 || (keys[i] != 0 && keys[i] < due))
            due = keys[i];
    if ((s->due_keys.skips_root || s->due_items.skips_root) && !hf_store_is_expiry_held(s))
        due = 1; /* the hold has just ended */
    else if (due != 0 && !store_has_realms(s) && hf_store_is_expiry_held(s))
        due = 0;
    for (unsigned i = 0; i < 2; i++) {
        const struct grants *t = grants[i];
        const struct grant *next = hf_heap_first(&t->due);
        int64_t end = next ? next->expires_at_ms : 0;

        if (t->ended.n != 0) /* an ended grant awaits removal, so it is due now */
            end = s->meta.log_time_ms > 0 ? s->meta.log_time_ms : 1;
        if (due == 0 || (end != 0 && end < due))
            due = end;
    }
    return due;
}

static uint64_t enter_realm_of(struct hf_store *s, const struct row *r)
{
    return hf_store_enter(s, row_is_in_realm(r) ? realm_of_key(row_key(r)) : 0);
}

static void delete_row(struct hf_store *s, const struct row *r)
{
    uint64_t previous = enter_realm_of(s, r);

    store_subtract(s, r);
    dropped_add(s, r);
    store_erase(s, cache_cell_of(store_cache_of(s, r), r));
    (void)hf_store_enter(s, previous);
}

static bool delete_item(struct hf_store *s, struct row *root)
{
    uint64_t previous = enter_realm_of(s, root);
    bool is_removed = items_remove_due(s, root);

    (void)hf_store_enter(s, previous);
    return is_removed;
}

/* Whether the changed row expires before the stored one. They are never the same row. */
static bool is_first(const struct row *changed, int64_t at, const struct due_index *x, const struct due *stored)
{
    return changed && (!stored || row_compare_place(at, row_key(changed), hash_database(changed->hash), stored->at,
                                                    key_of(x, stored), stored->database) < 0);
}

/* Loads the row that an index entry refers to. Returns NULL if the store is poisoned. */
static struct row *fetch_stored(struct hf_store *s, const struct due_index *x, const struct due *d)
{
    struct hf_slice key = key_of(x, d);
    struct cell *cell = store_fetch_for_write(s, hash_in(s, d->database, key), key);

    if (!cell)
        store_damaged(s, "an index refers to a missing key");
    return cell ? cell->row : NULL;
}

/* Deletes the earlier of the first changed key and the first stored one, if it is due. */
static bool delete_first(struct hf_store *s, const struct row *changed, const struct due_index *x,
                         const struct due *stored)
{
    const struct row *r = changed && row_expires(changed) <= s->meta.log_time_ms ? changed : NULL;

    if (s->err != 0 || (!r && !stored))
        return false;
    if (!is_first(r, r ? row_expires(r) : 0, x, stored))
        r = fetch_stored(s, x, stored);
    if (!r)
        return false;
    delete_row(s, r);
    return true;
}

/* Deletes keys that have an expiry of their own. */
static unsigned expire_keys(struct hf_store *s, unsigned n_max)
{
    unsigned n = 0;

    if (!observe_hold(s, &s->due_keys))
        return 0;
    while (n < n_max && delete_first(s, first_changed_key(s), &s->due_keys, first_stored_by_now(s, &s->due_keys)))
        n++;
    hf_counter_add(s->stats.expired, n);
    return n;
}

/* Deletes keys of an ended lease, and removes the lease once it has no keys. */
static unsigned expire_lease(struct hf_store *s, struct lease *l, unsigned n_max)
{
    struct due_index *x = &s->due_lease_keys;
    unsigned n = 0;

    if (s->due_lease != l->g.id) {
        reset(x);
        s->due_lease = l->g.id;
    }
    while (n < n_max && l->n_keys != 0 &&
           delete_first(s, hf_heap_first(&l->rows), x,
                        l->n_keys > l->rows.n ? first_stored(s, x, -(int64_t)l->g.id) : NULL))
        n++;
    hf_counter_add(s->stats.expired, n);
    if (s->err == 0 && n < n_max && l->n_keys != 0)
        store_damaged(s, "a lease has fewer keys than its count");
    if (s->err == 0 && l->n_keys == 0) {
        lease_remove(s, l);
        n += n == 0;
    }
    return n;
}

/* Requires that no expired key is left. An expired item was already invisible, so its key keeps its version. */
static unsigned expire_items(struct hf_store *s, unsigned n_max)
{
    struct due_index *x = &s->due_items;
    unsigned n;

    if (!observe_hold(s, x))
        return 0;
    for (n = 0; n < n_max; n++) {
        const struct due *stored = first_stored_by_now(s, x);
        struct row *changed = first_changed_items(s);
        struct row *root = changed && row_due(changed) <= s->meta.log_time_ms ? changed : NULL;

        if (s->err != 0 || (!root && !stored))
            break;
        if (!is_first(root, root ? row_due(root) : 0, x, stored)) {
            root = fetch_stored(s, x, stored);
            if (!root)
                break;
            if (row_due(root) != stored->at) {
                store_damaged(s, "table due refers to a collection without due items");
                break;
            }
        }
        if (!delete_item(s, root))
            break;
    }
    return n;
}

static unsigned expire_leases(struct hf_store *s, unsigned n_max)
{
    struct grant *g;
    unsigned n = 0;

    while (n < n_max && s->err == 0 && (g = grants_first_ended(&s->leases.t)))
        n += expire_lease(s, (struct lease *)g, n_max - n);
    return n;
}

static unsigned expire_sessions(struct hf_store *s, unsigned n_max)
{
    struct grant *g;
    unsigned n = 0;

    for (; n < n_max && s->err == 0 && (g = grants_first_ended(&s->sessions.t)); n++)
        session_remove(&s->sessions, (struct session *)g);
    return n;
}

unsigned hf_store_expire(struct hf_store *s, unsigned n_max)
{
    unsigned n;

    if (s->err != 0 || n_max == 0)
        return 0;
    HF_ASSERT(s->in_entry);
    n = expire_keys(s, n_max);
    n += expire_leases(s, n_max - n);
    n += expire_items(s, n_max - n);
    n += expire_sessions(s, n_max - n);
    databases_empty_some(s);
    return s->err == 0 ? n : 0;
}

void hf_store_expire_each(struct hf_store *s, uint64_t n_max)
{
    unsigned n = n_max < UINT_MAX ? (unsigned)n_max : UINT_MAX;
    bool are_keys_left, are_leases_left;

    if (s->err != 0 || n == 0)
        return;
    HF_ASSERT(s->in_entry);
    are_keys_left = expire_keys(s, n) == n;
    are_leases_left = expire_leases(s, n) == n;
    if (!are_keys_left && !are_leases_left)
        (void)expire_items(s, n);
    (void)expire_sessions(s, n);
    databases_empty_some(s);
}

uint64_t hf_store_expiries_set(const struct hf_store *s)
{
    return s->expiries_set;
}

/* ---- the keys of a lease --------------------------------------------------------------------------- */

static int compare_rows(const void *a, const void *b)
{
    const struct row *x = *(struct row *const *)a, *y = *(struct row *const *)b;

    return row_compare_place(0, row_key(x), hash_database(x->hash), 0, row_key(y), hash_database(y->hash));
}

/* Returns the number of calls. */
static uint32_t show_key(const struct hf_store *s, unsigned place, struct hf_slice key,
                         void (*cb)(void *data, struct hf_slice key), void *data)
{
    if (!realms_show_key(s, place, &key))
        return 0;
    cb(data, key);
    return 1;
}

void hf_store_lease_keys(struct hf_store *s, uint64_t id, uint32_t n_max, void (*cb)(void *data, struct hf_slice key),
                         void *data)
{
    const struct grant *g = grants_find_own(s, &s->leases.t, id);
    const struct hf_heap *heap = g ? &((const struct lease *)g)->rows : NULL;
    struct row **changed;
    uint32_t n, next = 0, i = 0;
    sqlite3_stmt *st;

    if (!g)
        return;
    n = heap->n;
    changed = hf_malloc((n + 1) * sizeof(struct row *));
    for (uint32_t k = 0; k < n; k++)
        changed[k] = heap->at[k + 1];
    qsort(changed, n, sizeof changed[0], compare_rows);
    st = store_stmt(s, STMT_DUE_LEASE);
    if (st) {
        sqlite3_bind_int64(st, 1, -(int64_t)g->id);
        bind_slice(st, 3, hf_slice(NULL, 0));
    }
    while (st && i < n_max && store_step(s, STMT_DUE_LEASE)) {
        struct hf_slice key = hf_slice(sqlite3_column_blob(st, 2), (size_t)sqlite3_column_bytes(st, 2));
        unsigned database = rowid_database(sqlite3_column_int64(st, 0));

        if (is_covered(s, database, key))
            continue;
        for (; next < n && i < n_max &&
               row_compare_place(0, row_key(changed[next]), hash_database(changed[next]->hash), 0, key, database) < 0;
             next++)
            i += show_key(s, hash_database(changed[next]->hash), row_key(changed[next]), cb, data);
        if (i < n_max)
            i += show_key(s, database, key, cb, data);
    }
    if (st)
        store_done(s, STMT_DUE_LEASE);
    for (; next < n && i < n_max; next++)
        i += show_key(s, hash_database(changed[next]->hash), row_key(changed[next]), cb, data);
    hf_free(changed);
}
