/* store.c: applies one log entry at a time, and maintains the rows, the digest, the history hash and the counters.
 * Lookups try the row cache first and then SQLite. Changes stay in the cache until the writer has committed them
 * (generation.c).
 *
 * The digest, version 1, is the sum, modulo 2^64 in each half, of XXH3-128 of the canonical encoding of every row
 * (disk/row.h), and of similar hashes of every setting (settings.h), lease, session and result (grants.h). A sum does
 * not depend on order, so each change costs one subtraction and one addition. The history hash is XXH3-128 of (previous
 * history hash, XXH3-128 of the entry's bytes). */
#include "store/internal.h"

#include "base/build_options.h"
#include "base/hash.h"
#include "base/mem.h"
#include "entry/entry.h"
#include "store/long.h"

#include <string.h>

uint64_t hf_store_hash_key(const struct hf_store *s, struct hf_slice key)
{
    return key_hash(s->key_seed, s->selected, key);
}

int hf_store_error(const struct hf_store *s, const char **text)
{
    if (text)
        *text = s->err_text;
    return s->err;
}

const struct hf_store_meta *hf_store_meta(const struct hf_store *s)
{
    return &s->meta;
}

const struct hf_store_meta *hf_store_durable_meta(const struct hf_store *s)
{
    return &s->durable_meta;
}

uint64_t hf_store_durable_index(const struct hf_store *s)
{
    return s->durable_meta.applied_index;
}

uint64_t hf_store_work(const struct hf_store *s)
{
    return s->work.steps - s->work.charged;
}

int64_t hf_store_log_time_ms(const struct hf_store *s)
{
    return s->meta.log_time_ms;
}

/* ---- bookkeeping --------------------------------------------------------------------------------- */

static void digest_stored(struct hf_store *s, const struct row *r, uint64_t digest[2])
{
    struct row *whole = store_load_whole(s, r);

    row_digest(whole ? whole : r, digest);
    row_free(whole);
}

/* sign: 1 or -1 */
static void count(struct hf_store *s, const struct row *r, uint64_t sign)
{
    unsigned database = hash_database(r->hash);
    struct database *d = &s->databases[database];
    uint64_t expiring = row_expires(r) != 0 ? sign : 0, digest[2];

    HF_ASSERT(r->present);
    if (!hf_list_is_empty(&s->paused))
        pauses_touch(s, r, sign != 1);
    if (r->form == ROW_BARE)
        digest_stored(s, r, digest);
    else
        row_digest(r, digest);
    if (database == HF_DATABASE_BROKER) {
        if (row_is_in_realm(r))
            realms_count(s, r, sign);
        else
            HF_ASSERT(expiring == 0 && row_due(r) == 0);
    } else {
        if (s->changes.is_on)
            changes_note(s, r, database, row_key(r), sign != 1);
        if (s->usage)
            usage_note_change(s, r, sign != 1);
        for (unsigned i = 0; i < 2; i++)
            s->digest[i] += sign * digest[i];
        s->meta.keys += sign;
        s->keys_expiring += expiring;
        size_count(s, r, sign);
    }
    if (database != 0) {
        for (unsigned i = 0; i < 2; i++)
            d->digest[i] += sign * digest[i];
        d->keys += sign;
        d->expiring += expiring;
        d->is_changed = true;
    }
    if (row_expires(r) < 0)
        leases_count(s, row_expires(r), sign == 1);
}

void store_subtract(struct hf_store *s, const struct row *r)
{
    HF_ASSERT((row_is_brokers(r) ? s->databases[HF_DATABASE_BROKER].keys : s->meta.keys) > 0);
    count(s, r, UINT64_MAX);
}

void store_add(struct hf_store *s, const struct row *r)
{
    count(s, r, 1);
}

static void check_cache(struct hf_store *s, const struct row_cache *c)
{
    const struct table *t = &c->keys;
    uint64_t n_present = 0;

    cache_check(c);
    for (uint64_t i = 0; i >> t->bits == 0; i++) {
        const struct row *r = t->cells[i].row;

        if (!r)
            continue;
        HF_ASSERT(r->hash == key_hash(s->key_seed, hash_database(r->hash), row_key(r)));
        HF_ASSERT(store_cache_of(s, r) == c);
        if (!r->present)
            continue;
        n_present++;
        HF_ASSERT(r->canon[20] >> DATABASE_BITS == hash_database(r->hash) % HF_DATABASES_MAX);
        if (row_is_clean(r))
            HF_ASSERT(((uint64_t)r->rowid & ~(uint64_t)STORE_ORDINAL_MAX) ==
                      (uint64_t)rowid_at(hash_database(r->hash),
                                         hash_group(r->hash, store_group_bits(s, hash_database(r->hash))), 0));
    }
    HF_ASSERT(!c->has_all_keys || n_present == s->meta.keys);
}

void store_check(struct hf_store *s)
{
    check_cache(s, &s->cache);
    if (s->broker.keys.n + s->broker.nodes.n != 0)
        check_cache(s, &s->broker);
    leases_check(s);
    sessions_check(s);
    HF_ASSERT(s->keys_expiring <= s->meta.keys);
    HF_ASSERT(s->durable_meta.applied_index <= s->meta.applied_index);
    HF_ASSERT(s->durable_meta.log_time_ms <= s->meta.log_time_ms);
}

void hf_store_narrow_groups(struct hf_store *s, unsigned bits)
{
    HF_ASSERT(s->meta.keys == 0);
    s->group_bits = s->writer->group_bits = bits;
    s->position_mask = (1ull << bits) - 1;
}

void hf_store_shrink_nodes(struct hf_store *s, uint32_t bytes)
{
    HF_ASSERT(bytes >= NODE_BYTES_MIN && bytes <= NODE_BYTES_MAX);
    s->node_bytes_max = bytes;
}

/* ---- entries ------------------------------------------------------------------------------------- */

void hf_store_begin(struct hf_store *s, uint64_t index, uint64_t term, int64_t stamp_ms)
{
    HF_ASSERT(!s->in_entry);
    if (s->err != 0)
        return;
    HF_ASSERT(index == s->meta.applied_index + 1);
    HF_ASSERT(term >= s->meta.applied_term);
    s->in_entry = true;
    s->expiries_set = s->expiring_bytes = s->spent_bytes = 0;
    s->has_steps = s->has_steps || hf_store_level(s) >= HF_LEVEL_STEPS;
    s->takes_turns = store_has_realms(s) && hf_store_level(s) >= HF_LEVEL_SHARES;
    s->deletions.is_on = s->deletions.is_on || hf_store_level(s) >= HF_LEVEL_REDIS_8; /* a level never falls */
    s->meta.applied_term = term;
    if (stamp_ms > s->meta.log_time_ms) {
        s->meta.log_time_ms = stamp_ms;
        leases_advance(s, stamp_ms);
        sessions_advance(s, stamp_ms);
    }
}

void hf_store_set_configuration(struct hf_store *s, uint64_t index, struct hf_slice bytes)
{
    if (s->err != 0)
        return;
    HF_ASSERT(s->in_entry);
    /* The first entry holds the members' random store ids, which no client sees. Their hash seeds the hash of keys, so
     * clients cannot choose keys that share a scan position. It determines the scan order, so it never changes. */
    if (index == 1 && s->meta.configuration_index == 0 && s->meta.keys == 0)
        s->key_seed = hf_hash64(bytes.ptr, bytes.len, STORE_KEY_SEED);
    s->configuration.len = 0;
    hf_buf_put(&s->configuration, bytes.ptr, bytes.len);
    s->meta.configuration = hf_buf_slice(&s->configuration);
    s->meta.configuration_index = index;
}

void hf_store_end(struct hf_store *s, struct hf_slice entry_bytes)
{
    uint8_t both[32];
    struct hf_hash128 h;

    if (s->err != 0) {
        s->in_entry = false;
        return;
    }
    HF_ASSERT(s->in_entry);
    store_report_work(s);
    if (s->meter.n_keys != 0)
        meter_forget_keys(&s->meter);
    databases_end(s);
    pages_end_entry(s, s->meta.applied_index + 1);
    store_limit_old_caches(s);
    if (s->realms.is_used) {
        HF_ASSERT(s->realms.entered == 0);
        realms_write_back(s);
        realms_rest(&s->realms);
    }
    h = hf_hash128(entry_bytes.ptr, entry_bytes.len);
    memcpy(both, s->meta.history, 16);
    hf_store_u64(both + 16, h.low64);
    hf_store_u64(both + 24, h.high64);
    h = hf_hash128(both, sizeof both);
    hf_store_u64(s->meta.history, h.low64);
    hf_store_u64(s->meta.history + 8, h.high64);
    for (unsigned i = 0; i < 2; i++)
        hf_store_u64(s->meta.digest + i * 8, store_digest(s, i));
    s->meta.applied_index++;
    s->in_entry = false;
#if HF_SLOW_ASSERTS
    if (store_cached_rows(s) < 500 || s->meta.applied_index % 1024 == 0)
        store_check(s);
#endif
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ABSENT_KEY_BYTES_MAX 1024u

static void note_absent(struct hf_store *s, uint64_t hash, struct hf_slice key)
{
    s->has_absent = s->err == 0 && key.len <= ABSENT_KEY_BYTES_MAX;
    if (!s->has_absent)
        return;
    s->absent_hash = hash;
    s->absent_key.len = 0;
    hf_buf_put(&s->absent_key, key.ptr, key.len);
}

static bool is_known_absent(const struct hf_store *s, uint64_t hash, struct hf_slice key)
{
    return s->has_absent && s->absent_hash == hash && hf_slice_eq(hf_buf_slice(&s->absent_key), key);
}

/* For a key that is not cached: whether the database is known to lack it. */
static bool needs_no_lookup(struct hf_store *s, uint64_t hash)
{
    if (!store_cache_at(s, hash_database(hash))->has_all_keys && !filter_is_absent(s, hash) &&
        !ahead_is_absent(s, hash))
        return false;
    filter_learn(s);
    return true;
}

struct cell *store_fetch_for_write(struct hf_store *s, uint64_t hash, struct hf_slice key)
{
    struct row_cache *c = store_cache_at(s, hash_database(hash));
    struct cell *cell = cache_find(c, hash, key);
    struct row *r;

    if (cell) {
        hf_counter_add(s->stats.hits, 1);
        return cell->row->present ? cell : NULL;
    }
    if (is_known_absent(s, hash, key) || needs_no_lookup(s, hash))
        return NULL;
    hf_counter_add(s->stats.misses, 1);
    r = store_load(s, hash, key);
    return r ? cache_insert(c, r) : NULL;
}

/* Returns false if the row has expired. */
static bool fill(const struct hf_store *s, struct hf_row *out, const struct row *r)
{
    out->type = type_shown(row_type(r));
    out->version = row_version(r);
    out->value = type_has_items(row_type(r)) ? hf_slice(NULL, 0) : row_value(r);
    return store_judge(s, row_expires(r), out);
}

static struct row *fetch(struct hf_store *s, uint64_t hash, struct hf_slice key)
{
    struct cell *cell = cache_find(store_cache(s), hash, key);
    struct row *r;

    if (s->err != 0)
        return NULL;
    row_free(s->loaded); /* it is no longer borrowed, and may be as large as 512 MiB */
    s->loaded = NULL;
    if (cell) {
        hf_counter_add(s->stats.hits, 1);
        r = cell->row;
        r->referenced = true;
        if (brief_refuses(s, r->size > HF_BRIEF_ROW_BYTES || row_type(r) == HF_TYPE_LONG))
            return NULL;
        if (r->form == ROW_BARE)
            return store_whole(s, r);
        return r->present ? r : NULL;
    }
    if (needs_no_lookup(s, hash))
        return NULL;
    hf_counter_add(s->stats.misses, 1);
    r = store_load(s, hash, key);
    if (!r) {
        note_absent(s, hash, key);
        return NULL;
    }
    if ((r->size > STORE_CLEAN_ROW_MAX || s->is_read_once) && !type_has_items(row_type(r))) {
        row_free(s->loaded);
        s->loaded = r;
    } else {
        cache_insert(store_cache(s), r);
        store_make_room(s, r);
    }
    return s->err == 0 ? r : NULL;
}

struct row *store_fetch(struct hf_store *s, struct hf_slice key)
{
    struct hf_slice stored = store_key(s, key);
    uint64_t hash = hf_store_hash_key(s, stored);
    struct row *r = fetch(s, hash, stored);

    if (store_has_notes(s))
        pauses_note_row(s, hash, r);
    return r;
}

bool hf_store_get(struct hf_store *s, struct hf_slice key, struct hf_row *row)
{
    struct row *r = store_may_read(s) ? store_fetch(s, key) : NULL;
    bool is_found;

    if (r && row_type(r) == HF_TYPE_LONG && store_is_live(s, row_expires(r)))
        r = long_whole(s, r);
    is_found = r && fill(s, row, r);
    store_worked_on(s, key, WORK_FIND, is_found && !type_has_items(row->type) ? row->value.len : 0);
    return is_found;
}

bool hf_store_get_unless_long(struct hf_store *s, struct hf_slice key, struct hf_row *row, struct hf_string *out)
{
    struct row *r = store_may_read(s) ? store_fetch(s, key) : NULL;
    bool is_found = r && fill(s, row, r);

    out->len = 0;
    if (is_found && row_type(r) == HF_TYPE_LONG) {
        *out = (struct hf_string){.len = long_length(s, r), .row = r, .is_paid = true};
        is_found = out->len != 0 && hf_store_fits(s, out->len);
    }
    store_worked_on(s, key, WORK_FIND, is_found ? row->value.len + out->len : 0);
    return is_found;
}

static bool peek(struct hf_store *s, uint64_t hash, struct hf_slice key, struct hf_row *row)
{
    int64_t first = store_first_rowid(s, hash);
    struct cell *cell = cache_find(store_cache(s), hash, key);
    struct run_row in_run;
    sqlite3_stmt *st;
    bool found;

    if (s->err != 0)
        return false;
    memset(row, 0, sizeof *row);
    if (cell) {
        hf_counter_add(s->stats.hits, 1);
        found = cell->row->present && fill(s, row, cell->row);
        row->value = hf_slice(NULL, 0);
        return found;
    }
    if (needs_no_lookup(s, hash))
        return false;
    hf_counter_add(s->stats.misses, 1);
    st = store_stmt(s, STMT_PEEK);
    if (!st)
        return false;
    if (store_get_from_runs(s, &first, key, &in_run)) {
        row->type = type_shown((enum hf_type)(in_run.type & TYPE_MASK));
        row->version = in_run.version;
        store_done(s, STMT_BLOCK);
        return store_judge(s, in_run.expires, row);
    }
    sqlite3_bind_int64(st, 1, first);
    sqlite3_bind_int64(st, 2, first | STORE_ORDINAL_MAX);
    bind_slice(st, 3, key);
    found = store_step(s, STMT_PEEK);
    if (found) {
        row->type = type_shown((enum hf_type)(sqlite3_column_int(st, 1) & (int)TYPE_MASK));
        row->version = (uint64_t)sqlite3_column_int64(st, 2);
        found = store_judge(s, sqlite3_column_int64(st, 3), row);
        store_done(s, STMT_PEEK);
    } else {
        note_absent(s, hash, key);
        filter_learn(s);
    }
    return found;
}

bool hf_store_peek(struct hf_store *s, struct hf_slice key, struct hf_row *row)
{
    bool may_read = store_may_read(s);
    struct hf_slice stored = store_key(s, key);
    uint64_t hash = hf_store_hash_key(s, stored);
    bool is_found = may_read && peek(s, hash, stored, row);

    store_worked_on(s, key, WORK_FIND, 0);
    if (store_has_notes(s))
        pauses_note(s, hash, !is_found ? 0 : row->lease != 0 ? -(int64_t)row->lease : row->expires_at_ms);
    return is_found;
}

static void count_expiry(struct hf_store *s, struct hf_slice key)
{
    s->expiries_set++;
    s->expiring_bytes += key.len;
}

void hf_store_put(struct hf_store *s, struct hf_slice key, const struct hf_row *row)
{
    struct hf_slice stored = store_key(s, key);
    uint64_t hash = hf_store_hash_key(s, stored);
    struct cell *cell;

    store_worked_on(s, key, WORK_CHANGE + row->value.len / WORK_BYTES, 0);
    if (!store_may_change(s, 0))
        return;
    HF_ASSERT(s->in_entry);
    HF_ASSERT(row->type != HF_TYPE_NONE && !type_has_items(row->type));
    HF_ASSERT(row->expires_at_ms >= 0);
    HF_ASSERT(row->lease == 0 || (leases_is_live(&s->leases, row->lease) && store_may_see_lease(s, row->lease)));
    if (row->expires_at_ms != 0 || row->lease != 0)
        count_expiry(s, key);
    if (long_is_due(s, row->type, row->value.len)) {
        long_put(s, key, row);
        return;
    }
    cell = store_fetch_for_write(s, hash, stored);
    if (s->err != 0)
        return;
    s->has_absent = false;
    if (cell) {
        store_subtract(s, cell->row);
        dropped_add(s, cell->row);
    } else {
        cell = store_create(s, hash, stored, row->value.len);
    }
    store_add(s, cache_set(store_cache(s), cell, row->version, row->lease ? -(int64_t)row->lease : row->expires_at_ms,
                           row->type, &row->value));
    if (meter_is_on(s))
        meter_count_row(&s->meter, cell->row, METERED_VALUE);
    store_make_room(s, NULL);
}

/* A bare row is read from the database at each use, so values stay in memory while changes take little of it. */
static bool should_strip(const struct hf_store *s, const struct row *r)
{
    return r->value_len > RUN_ROW_MAX && row_is_clean(r) && !type_has_items(row_type(r)) &&
           store_changed_row_bytes(s) + s->cache.frozen_bytes + s->broker.frozen_bytes + r->size > s->changes_max / 4;
}

/* `expires` is encoded as in row_expires. */
static void touch(struct hf_store *s, struct hf_slice key, uint64_t version, int64_t expires)
{
    struct cell *cell;
    bool strips;

    store_charge(s, WORK_CHANGE);
    if (!store_may_change(s, 0))
        return;
    HF_ASSERT(s->in_entry);
    key = store_key(s, key);
    cell = store_fetch_for_write(s, hf_store_hash_key(s, key), key);
    if (s->err != 0)
        return;
    HF_ASSERT(cell);
    HF_ASSERT(store_is_live(s, row_expires(cell->row)));
    if (expires != 0)
        count_expiry(s, key);
    if (meter_is_on(s))
        meter_count_row(&s->meter, cell->row, METERED_EXPIRY);
    strips = should_strip(s, cell->row);
    store_subtract(s, cell->row);
    store_add(s, cache_set(store_cache(s), cell, version, expires, row_type(cell->row), NULL));
    if (strips)
        cache_strip(store_cache(s), cell);
    store_make_room(s, NULL);
}

void hf_store_touch(struct hf_store *s, struct hf_slice key, uint64_t version, int64_t expires_at_ms)
{
    HF_ASSERT(expires_at_ms >= 0);
    touch(s, key, version, expires_at_ms);
}

void hf_store_attach(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t lease)
{
    HF_ASSERT(s->err != 0 || (leases_is_live(&s->leases, lease) && store_may_see_lease(s, lease)));
    touch(s, key, version, -(int64_t)lease);
}

bool hf_store_del(struct hf_store *s, struct hf_slice key)
{
    struct cell *cell;
    bool was_live;

    store_worked_on(s, key, WORK_CHANGE, 0);
    if (s->err != 0 || (meter_is_spent(s) && !hf_store_fits(s, 0)))
        return false;
    HF_ASSERT(s->in_entry);
    key = store_key(s, key);
    cell = store_fetch_for_write(s, hf_store_hash_key(s, key), key);
    if (!cell)
        return false;
    if (meter_is_on(s))
        meter_count_row(&s->meter, cell->row, METERED_DELETION);
    was_live = store_is_live(s, row_expires(cell->row));
    store_subtract(s, cell->row);
    dropped_add(s, cell->row);
    store_erase(s, cell);
    store_make_room(s, NULL);
    return was_live;
}

void hf_store_clear(struct hf_store *s)
{
    struct row_cache *old;
    uint64_t frozen = s->cache.frozen_bytes;

    if (s->err != 0)
        return;
    HF_ASSERT(s->in_entry);
    if (s->realms.entered != 0) {
        keyspaces_flush(s, 0, HF_DATABASES_MAX);
        return;
    }
    s->meter.now.bytes += METERED_CLEAR_BYTES;
    meter_forget_keys(&s->meter); /* their rows stay in memory */
    pauses_touch_id(s, NOTED_ROOT);
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
        if (hf_store_count_in(s, i, NULL) != 0)
            changes_note_all(s, i);
    /* The rows are freed later; frozen ones are freed with the writer's generation. */
    old = hf_malloc(sizeof *old);
    if (s->cache.undo.is_open)
        undo_save_all(s, old);
    *old = s->cache;
    old->hand.at = 0;
    old->next = s->old_caches;
    s->old_caches = old;
    s->old_bytes += old->bytes - frozen;
    cache_init(&s->cache, &s->leases);
    s->cache.has_all_keys = true;
    s->cache.generation = old->generation;
    s->cache.undo = old->undo;
    old->undo = (struct undo){0};
    s->cache.frozen_bytes = frozen;
    s->cache.bytes += frozen;
    s->dropped_steps.len = 0; /* dropped_add_all also covers the trees that were waiting to be freed */
    dropped_add_all(s);
    leases_forget_keys(&s->leases);
    memcpy(s->digest, s->settings.digest, sizeof s->digest); /* settings are not keys, so they remain */
    s->meta.keys = s->keys_expiring = 0;
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
        s->databases[i] = (struct database){.is_changed = s->databases[i].keys != 0 || s->databases[i].is_changed,
                                            .size.is_changed = true};
    s->is_cleared = s->hides_below = true;
    s->redo.phase = REDO_GIVEN_UP;
    s->has_absent = false;
    expiry_reset(s);
    databases_cleared(s);
}

bool hf_store_free_some(struct hf_store *s, uint64_t n_max)
{
    struct row_cache *old = s->old_caches, *next = old ? old->next : NULL;

    if (old && cache_free_some(old, n_max)) {
        s->old_caches = next;
        s->old_bytes = next ? s->old_bytes : 0;
        hf_free(old);
    }
    return s->old_caches != NULL;
}
