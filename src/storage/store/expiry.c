/* expiry.c: deletes expired keys, keys of ended leases, expired items and expired sessions.
 *
 * Recently changed rows are in heaps (heap.c), and all others in the database's indexes. The two sources are merged, so
 * every node deletes the same rows in the same order, whatever it has cached. An index entry is obsolete if the cache
 * has a newer version of its row; a cursor skips each such entry only once (R37). When a generation is settled, its
 * rows leave the heaps and the cursor moves back to the first of them.
 *
 * When the cursor passes the rows of an owner that rests (turns.h), it leaves a second one behind for that owner, a
 * *lane*. Lanes only save work: which of them exist differs between nodes, and never changes the result. */
#include "store/internal.h"

#include "base/mem.h"
#include "store/hold.h"
#include "store/hold_cursor.h"

#include <limits.h>
#include <stdlib.h>

#define STEP_NAME_BYTES UINT64_C(128) /* more for each deletion that a step allows */

static const struct round no_rest;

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

static bool is_behind(const struct due_index *x, int64_t at, struct hf_slice key)
{
    return at != x->from_at ? at < x->from_at : hf_slice_cmp(key, hf_buf_slice(&x->from_key)) < 0;
}

/* 0 stands for never. */
static int64_t earlier(int64_t a, int64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

static struct due_index *find_lane(const struct due_index *x, uint64_t owner)
{
    struct due_index *lane = x->lane;

    while (lane && lane->owner != owner)
        lane = lane->lane;
    return lane;
}

/* Returns the rows of the lane after `before` to x. None of them may be behind x's cursor. */
static void close_lane(struct due_index *x, struct due_index *before)
{
    struct due_index *lane = before->lane;

    x->due_ms = earlier(x->due_ms, lane->due_ms);
    before->lane = lane->lane;
    hf_buf_free(&lane->from_key);
    hf_buf_free(&lane->keys);
    hf_free(lane);
}

static bool is_passed(const struct due_index *x, const struct round *round, struct hf_slice key)
{
    return x->is_lane ? owner_of_key(key) != x->owner : round->n_resting != 0 && round_rests(round, owner_of_key(key));
}

/* Moves the cursor at least past the rows with this time and owner. */
static void pass(struct due_index *x, int64_t at, uint64_t owner)
{
    uint64_t next = x->is_lane ? x->owner : owner + 1;
    uint8_t key[1 + sizeof next] = {REALM_MARK};
    size_t len = next != 0;

    if (!x->is_lane && !find_lane(x, owner)) {
        struct due_index *lane = hf_malloc(sizeof *lane);

        *lane = (struct due_index){.rows = x->rows,
                                   .next = x->next,
                                   .due_ms = at,
                                   .skips_root = x->skips_root,
                                   .is_lane = true,
                                   .owner = owner,
                                   .lane = x->lane};
        go_on_from(lane, x->from_at, hf_buf_slice(&x->from_key));
        x->lane = lane;
    }
    for (uint64_t rest = next; rest != 0; rest <<= 8) /* the least key of that owner has no trailing zeros */
        key[len++] = (uint8_t)(rest >> 56);
    go_on_from(x, at + (next <= owner), hf_slice(key, len));
}

/* Reads the rows after the cursor that the cache does not cover, up to the first that is passed. `what` is log time,
 * or the negated lease id. */
static void read_ahead(struct hf_store *s, struct due_index *x, int64_t what, const struct round *round)
{
    sqlite3_stmt *st = store_stmt_at(s, x->rows, HF_DATABASE_BROKER);
    struct hf_buf covered = {0}; /* the last covered key before the first uncovered one */
    int64_t covered_at = 0;
    bool is_last = false;

    forget_ahead(x);
    if (!st)
        return;
    sqlite3_bind_int64(st, 1, what);
    sqlite3_bind_int64(st, 2, x->from_at);
    bind_slice(st, 3, hf_buf_slice(&x->from_key));
    while (x->n < DUE_AHEAD && x->keys.len < STEP_NAMES_BYTES && !is_last && store_step(s, x->rows)) {
        int64_t place = sqlite3_column_int64(st, 0), at = sqlite3_column_int64(st, 1);
        struct hf_slice key = hf_slice(sqlite3_column_blob(st, 2), (size_t)sqlite3_column_bytes(st, 2));
        unsigned database = x->rows == STMT_ITEMS_DUE ? (unsigned)place % PLACES_MAX : rowid_database(place);

        is_last = is_passed(x, round, key);
        if (is_last || (!is_skipped(x, database) && !is_covered(s, database, key))) {
            x->ahead[x->n++] = (struct due){at, database, x->keys.len, key.len};
            hf_buf_put(&x->keys, key.ptr, key.len);
        } else if (x->n == 0) {
            covered_at = at;
            covered.len = 0;
            hf_buf_put(&covered, key.ptr, key.len);
        }
    }
    if (x->n == DUE_AHEAD || x->keys.len >= STEP_NAMES_BYTES || is_last)
        store_done(s, x->rows);
    if (covered_at != 0)
        go_on_from(x, covered_at, hf_buf_slice(&covered));
    hf_buf_free(&covered);
}

/* Returns the first row of the index that is due, and neither passed nor covered by the cache, or NULL. */
static const struct due *first_stored(struct hf_store *s, struct due_index *x, int64_t what, const struct round *round)
{
    do {
        for (; x->used < x->n; x->used++) {
            const struct due *d = &x->ahead[x->used];

            if (is_passed(x, round, key_of(x, d)))
                pass(x, d->at, owner_of_key(key_of(x, d)));
            else if (is_skipped(x, d->database) || is_covered(s, d->database, key_of(x, d)))
                go_on_from(x, d->at, key_of(x, d));
            else
                return d;
        }
        read_ahead(s, x, what, round);
    } while (x->n != 0);
    return NULL;
}

/* Like first_stored, for an index of expiry times. It also updates x->due_ms to the time of the next row. */
static const struct due *first_stored_until(struct hf_store *s, struct due_index *x, int64_t until,
                                            const struct round *round)
{
    const struct due *d;
    sqlite3_stmt *st;

    if (x->due_ms == 0 || x->due_ms > until)
        return NULL;
    if (x->skips_root && x->from_at < x->due_ms) /* any number of the root's rows may be in between (R775) */
        go_on_from(x, x->due_ms, hf_slice(NULL, 0));
    d = first_stored(s, x, until, round);
    if (d) {
        x->due_ms = d->at;
        return d->at <= until ? d : NULL;
    }
    x->due_ms = 0;
    st = store_stmt_at(s, x->next, HF_DATABASE_BROKER);
    if (!st)
        return NULL;
    sqlite3_bind_int64(st, 1, until);
    if (store_step(s, x->next)) {
        x->due_ms = sqlite3_column_int64(st, 0);
        store_done(s, x->next);
    }
    return NULL;
}

/* The same for the cursor *from and its lanes. Sets *from to the one that has the row. */
static const struct due *first_in_turn(struct hf_store *s, struct due_index **from, int64_t until,
                                       const struct round *round)
{
    struct due_index *x = *from;
    const struct due *first = NULL;

    for (struct due_index *before = x, *lane; (lane = before->lane) != NULL;) {
        bool rests = round_rests(round, lane->owner);
        const struct due *d =
            rests ? NULL : first_stored_until(s, lane, until < x->from_at ? until : x->from_at, round);

        if (d && is_behind(x, d->at, key_of(lane, d))) {
            if (!first || d->at < first->at || (d->at == first->at && lane->owner < (*from)->owner)) {
                first = d;
                *from = lane;
            }
        } else if (!rests && until >= x->from_at) {
            close_lane(x, before);
            continue;
        }
        before = lane;
    }
    /* Only resting owners have lanes when x moves on, which limits their number. */
    return first || until < x->from_at ? first : first_stored_until(s, x, until, round);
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

static void note_with_lanes(struct due_index *x, const struct row *r, int64_t at)
{
    struct due_index *lane = x->lane ? find_lane(x, owner_of_key(row_key(r))) : NULL;

    if (lane) /* the cursor of a resting realm must move back too, or it would miss this row (R856) */
        note(lane, r, at);
    if (!lane || !is_behind(x, at, row_key(r)))
        note(x, r, at);
}

static void note_lease(struct hf_store *s, uint64_t id)
{
    struct lease *l = (struct lease *)grants_find(&s->leases.t, id);

    if (l)
        l->passed.len = 0;
    if (id == s->due_lease)
        s->due_lease = 0;
}

void expiry_note_settled(struct hf_store *s, const struct row *r)
{
    if (!r->present || r->is_node)
        return;
    if (row_expires(r) > 0)
        note_with_lanes(&s->due_keys, r, row_expires(r));
    else if (row_expires(r) < 0 && s->leases.t.ended.n != 0)
        note_lease(s, (uint64_t)-row_expires(r));
    if (row_due(r) != 0)
        note_with_lanes(&s->due_items, r, row_due(r));
}

void expiry_settling(struct hf_store *s)
{
    struct due_index *all[] = {&s->due_keys, &s->due_items, &s->due_lease_keys};

    for (unsigned i = 0; i < 3; i++)
        for (struct due_index *x = all[i]; x; x = x->lane)
            forget_ahead(x);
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

static void close_lanes(struct due_index *x)
{
    while (x->lane)
        close_lane(x, x);
}

static void free_index(struct due_index *x)
{
    close_lanes(x);
    hf_buf_free(&x->from_key);
    hf_buf_free(&x->keys);
}

void expiry_free(struct hf_store *s)
{
    free_index(&s->due_keys);
    free_index(&s->due_items);
    free_index(&s->due_lease_keys);
}

/* ---- both sources -------------------------------------------------------------------------------- */

static inline int64_t time_of(const struct due_index *x, const struct row *r)
{
    return x->rows == STMT_ITEMS_DUE ? row_due(r) : row_expires(r);
}

static inline struct row *first_of(const struct due_index *x, struct row *a, struct row *b)
{
    if (!a || !b)
        return a ? a : b;
    return row_compare_place(time_of(x, a), row_key(a), hash_database(a->hash), time_of(x, b), row_key(b),
                             hash_database(b->hash)) < 0
               ? a
               : b;
}

/* Returns the first of the cache's changed rows that belong in this index, and whose owner does not rest. */
static inline struct row *first_changed(const struct row_cache *c, const struct due_index *x, const struct round *round)
{
    const struct due_rows *d = x->rows == STMT_ITEMS_DUE ? &c->items : &c->due;
    struct row *plain = round_rests(round, 0) ? NULL : hf_heap_first(&d->plain);

    return d->owners.n == 0 ? plain : first_of(x, plain, owners_first(&d->owners, round));
}

/* No row of this index or its heaps expires before the returned time; 0 = none expires. */
static inline int64_t first_time(const struct hf_store *s, const struct due_index *x, bool skips_root)
{
    const struct row *r =
        first_of(x, skips_root ? NULL : first_changed(&s->cache, x, &no_rest), first_changed(&s->broker, x, &no_rest));
    int64_t at = r ? time_of(x, r) : 0;

    for (; x; x = x->lane)
        at = earlier(at, x->due_ms);
    return at;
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
static bool observe_hold(struct hf_store *s, struct due_index *x, bool is_held)
{
    if (x->skips_root != is_held) {
        x->skips_root = is_held;
        reset(x);
        close_lanes(x);
        if (!is_held)
            x->due_ms = 1;
    }
    if (is_held && !store_has_realms(s)) { /* the first realm need not pass the rows that are overdue by now */
        forget_ahead(x);
        close_lanes(x);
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
    int64_t at = earlier(first_time(s, &s->due_keys, true), first_time(s, &s->due_items, true));

    if (saves_cursor(s))
        steps_put(&s->table_steps, STMT_SIZE_PUT, "iii", (int64_t)HF_DATABASE_BROKER,
                  earlier(at, s->meta.log_time_ms + 1), (int64_t)0);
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

int64_t hf_store_next_due_ms(struct hf_store *s)
{
    const struct grants *grants[] = {&s->leases.t, &s->sessions.t};
    int64_t due = earlier(first_time(s, &s->due_keys, s->due_keys.skips_root),
                          first_time(s, &s->due_items, s->due_items.skips_root));

    if (s->err != 0)
        return 0;
    if (s->places.emptying != 0) /* due now */
        return s->meta.log_time_ms > 0 ? s->meta.log_time_ms : 1;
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
        due = earlier(due, end);
    }
    return due;
}

/* A name is copied into a tombstone and into the feed, so long ones end a step early. As with the number of keys, an
 * entry may delete twice as much as it has added. */
static void begin_step(struct hf_store *s, unsigned n_max)
{
    s->names_left =
        s->has_steps ? (int64_t)(STEP_NAMES_BYTES + n_max * STEP_NAME_BYTES + 2 * s->expiring_bytes) : INT64_MAX;
}

static uint64_t enter_realm_of(struct hf_store *s, const struct row *r)
{
    return hf_store_enter(s, row_is_in_realm(r) ? realm_of_key(row_key(r)) : 0);
}

static void delete_row(struct hf_store *s, const struct row *r)
{
    uint64_t previous = enter_realm_of(s, r);

    s->names_left -= row_key_len(r);
    store_subtract(s, r);
    dropped_add(s, r);
    store_erase(s, cache_cell_of(store_cache_of(s, r), r));
    (void)hf_store_enter(s, previous);
}

static bool delete_item(struct hf_store *s, struct row *root)
{
    uint64_t previous = enter_realm_of(s, root);
    bool is_removed;

    s->names_left -= row_key_len(root);
    is_removed = items_remove_due(s, root);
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

/* Returns the row that the round takes next from this index, or NULL. */
static struct row *first_due(struct hf_store *s, struct due_index *x, const struct round *round)
{
    int64_t until = s->meta.log_time_ms;
    struct row *r =
        first_of(x, x->skips_root ? NULL : first_changed(&s->cache, x, round), first_changed(&s->broker, x, round));
    const struct due *stored;

    if (round->n_resting != 0)
        until = earlier(until, round->first_ms + ROUND_REACH_MS / round->n_resting);
    if (r && time_of(x, r) > until)
        r = NULL;
    stored = first_in_turn(s, &x, until, round);
    if (stored && !is_first(r, r ? time_of(x, r) : 0, x, stored)) {
        r = fetch_stored(s, x, stored);
        if (r && x->rows == STMT_ITEMS_DUE && row_due(r) != stored->at)
            store_damaged(s, "table due refers to a collection without due items");
    }
    return s->err == 0 ? r : NULL;
}

/* Deletes keys that have an expiry of their own, or items. Only with turns can the key of an item have expired too; it
 * is then deleted instead. */
static unsigned expire_rows(struct hf_store *s, struct due_index *x, bool is_held, unsigned n_max)
{
    struct round round = {0};
    unsigned n = 0, n_keys = 0;

    begin_step(s, n_max);
    if (!observe_hold(s, x, is_held))
        return 0;
    while (n < n_max && s->names_left > 0) {
        struct row *r = first_due(s, x, &round);

        if (!r && round.n_resting == 0)
            break;
        if (!r) {
            round_end(&round);
            continue;
        }
        if (s->takes_turns)
            round_count(&round, owner_of_key(row_key(r)), 1, time_of(x, r));
        if (x == &s->due_keys || (s->takes_turns && !store_is_live(s, row_expires(r)))) {
            delete_row(s, r);
            n_keys++;
        } else if (!delete_item(s, r)) {
            break;
        }
        n++;
    }
    if (n != 0)
        hf_counter_add(s->stats.expired, n_keys);
    if (round.deleted.total != 0)
        round_end(&round);
    return n;
}

static bool delete_lease_key(struct hf_store *s, struct lease *l)
{
    struct due_index *x = &s->due_lease_keys;
    const struct due *stored = l->n_keys > l->rows.n ? first_stored(s, x, -(int64_t)l->g.id, &no_rest) : NULL;
    const struct row *r = hf_heap_first(&l->rows);

    if (s->err == 0 && stored && !is_first(r, r ? row_expires(r) : 0, x, stored))
        r = fetch_stored(s, x, stored);
    if (s->err != 0 || !r)
        return false;
    delete_row(s, r);
    return true;
}

/* Deletes keys of an ended lease, and removes the lease once it has no keys. */
static unsigned expire_lease(struct hf_store *s, struct lease *l, unsigned n_max)
{
    struct due_index *x = &s->due_lease_keys;
    unsigned n = 0;

    if (s->due_lease != l->g.id) {
        forget_ahead(x);
        go_on_from(x, 0, hf_buf_slice(&l->passed));
        s->due_lease = l->g.id;
    }
    while (n < n_max && s->names_left > 0 && l->n_keys != 0 && delete_lease_key(s, l))
        n++;
    hf_counter_add(s->stats.expired, n);
    if (s->err == 0 && n < n_max && s->names_left > 0 && l->n_keys != 0)
        store_damaged(s, "a lease has fewer keys than its count");
    if (s->err == 0 && l->n_keys == 0) {
        lease_remove(s, l);
        s->due_lease = 0;
        return n + (n == 0);
    }
    l->passed.len = 0;
    hf_buf_put(&l->passed, x->from_key.data, x->from_key.len);
    return n;
}

static unsigned expire_leases(struct hf_store *s, unsigned n_max)
{
    struct round round = {0};
    unsigned n = 0;

    begin_step(s, n_max);
    while (n < n_max && s->names_left > 0 && s->err == 0 && s->leases.t.ended.n != 0) {
        struct grant *g = owners_first(&s->leases.t.ended, &round);

        if (!g) {
            round_end(&round);
        } else if (!s->takes_turns) {
            n += expire_lease(s, (struct lease *)g, n_max - n);
        } else {
            uint64_t realm = g->owner->realm, left = TURN_DELETIONS - hf_tally_of(&round.deleted, realm);
            unsigned n_deleted = expire_lease(s, (struct lease *)g, (unsigned)hf_min_u64(left, n_max - n));

            round_count(&round, realm, n_deleted, 0);
            n += n_deleted;
        }
    }
    if (round.deleted.total != 0)
        round_end(&round);
    return n;
}

static unsigned expire_sessions(struct hf_store *s, unsigned n_max)
{
    unsigned n = 0;

    for (; n < n_max && s->err == 0 && s->sessions.t.ended.n != 0; n++)
        session_remove(&s->sessions, (struct session *)grants_first_ended(&s->sessions.t));
    return n;
}

unsigned hf_store_expire(struct hf_store *s, unsigned n_max)
{
    bool is_held;
    unsigned n;

    if (s->err != 0 || n_max == 0)
        return 0;
    HF_ASSERT(s->in_entry);
    is_held = hf_store_is_expiry_held(s);
    n = expire_rows(s, &s->due_keys, is_held, n_max);
    n += expire_leases(s, n_max - n);
    n += expire_rows(s, &s->due_items, is_held, n_max - n);
    n += expire_sessions(s, n_max - n);
    databases_empty_some(s);
    return s->err == 0 ? n : 0;
}

void hf_store_expire_each(struct hf_store *s, uint64_t n_max)
{
    unsigned n = n_max < UINT_MAX ? (unsigned)n_max : UINT_MAX;
    bool is_held, are_keys_left, are_leases_left;

    if (s->err != 0 || n == 0)
        return;
    HF_ASSERT(s->in_entry);
    is_held = hf_store_is_expiry_held(s);
    are_keys_left = expire_rows(s, &s->due_keys, is_held, n) == n || s->names_left <= 0;
    are_leases_left = expire_leases(s, n) == n || s->names_left <= 0;
    if (s->takes_turns || (!are_keys_left && !are_leases_left))
        (void)expire_rows(s, &s->due_items, is_held, n);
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
