/* read.c: the store's reads from the database, and its error state. The connection is read-only and sees the writer's
 * last commit; the cache has everything newer. A read transaction begins with the first statement and ends with
 * hf_store_rest within a few milliseconds, because an old one would prevent the WAL from being reset (R38). */
#include "store/internal.h"

#include "base/log.h"
#include "base/mem.h"

#include <stdio.h>
#include <string.h>

/* ---- errors -------------------------------------------------------------------------------------- */

void hf_store_fail(struct hf_store *s, int err, const char *text)
{
    if (s->err != 0)
        return;
    s->err = err;
    s->in_entry = false;
    s->pages.shared->is_usable = false;
    snprintf(s->err_text, sizeof s->err_text, "%s", text);
    if (err != HF_E_CANCELED) /* see hf_writer_end_soon */
        HF_LOG_ERROR("store", "failed", "error=\"%s\"", s->err_text);
    connection_reset(&s->c);
}

static void take_error(struct hf_store *s)
{
    if (s->c.err != 0)
        hf_store_fail(s, s->c.err, s->c.err_text);
}

void store_poison(struct hf_store *s, int sqlite_rc, const char *doing)
{
    connection_fail(&s->c, sqlite_rc, doing);
    take_error(s);
}

void store_damaged(struct hf_store *s, const char *what)
{
    if (s->err != 0 || brief_refuses(s, true))
        return;
    connection_fail_damaged(&s->c, what);
    take_error(s);
}

/* ---- statements ---------------------------------------------------------------------------------- */

/* Whether the statement reads rows that FLUSHALL spares. The expiry indexes mix both kinds, so their readers must skip
 * the root's rows (R572). */
static bool survives_clear(const struct hf_store *s, enum stmt which, unsigned place)
{
    if (which == STMT_PAGE)
        return true;
    if (which == STMT_DUE || which == STMT_NEXT_DUE || which == STMT_ITEMS_DUE || which == STMT_ITEMS_NEXT ||
        which == STMT_DUE_LEASE)
        return place == HF_DATABASE_BROKER && store_has_realms(s);
    return place == HF_DATABASE_BROKER && (which == STMT_GET || which == STMT_PEEK || which == STMT_SCAN ||
                                           which == STMT_VIEW_SCAN || which == STMT_NODE);
}

/* The view is slower than the table, so it is used only while there are runs. The root's broker has no rows in them. */
static enum stmt with_runs(const struct hf_store *s, enum stmt which)
{
    if (which < STMT_SCAN || which > STMT_FILTER || s->writer->runs.n_entries == 0 ||
        (which == STMT_SCAN && s->selected == HF_DATABASE_BROKER))
        return which;
    return (enum stmt)(which - STMT_SCAN + STMT_VIEW_SCAN);
}

sqlite3_stmt *store_stmt(struct hf_store *s, enum stmt which)
{
    return store_stmt_at(s, which, s->selected);
}

sqlite3_stmt *store_stmt_at(struct hf_store *s, enum stmt which, unsigned place)
{
    if (s->err != 0 || (s->hides_below && !survives_clear(s, which, place)) || brief_refuses(s, true))
        return NULL;
    if (!s->is_reading) {
        store_step(s, STMT_READ);
        s->is_reading = s->err == 0;
    }
    return connection_stmt(&s->c, with_runs(s, which));
}

void hf_store_rest(struct hf_store *s)
{
    if (s->is_reading && s->err == 0)
        store_step(s, STMT_READ_END);
    s->is_reading = false;
    row_free(s->loaded);
    s->loaded = NULL;
    if (!s->in_entry)
        pages_rest(s);
    /* Without changes, each cached row is a key of the state. */
    if (!s->in_entry && s->err == 0 && s->cache.changed_bytes + s->cache.frozen_bytes == 0)
        s->cache.has_all_keys = s->cache.keys.n == s->meta.keys;
    if (s->realms.is_used && !s->in_entry) {
        realms_rest(&s->realms);
        store_make_room(s, NULL); /* for the heads that were loaded */
    }
    store_update_gauges(s);
}

bool store_step(struct hf_store *s, enum stmt which)
{
    bool is_row = s->err == 0 && connection_step(&s->c, with_runs(s, which));

    take_error(s);
    return is_row;
}

void store_done(struct hf_store *s, enum stmt which)
{
    connection_done(&s->c, with_runs(s, which));
}

/* ---- rows ---------------------------------------------------------------------------------------- */

struct row *store_row_from_run(const struct run_row *from, uint64_t hash)
{
    struct row *r = row_new(hash, from->key, (uint32_t)from->value.len);

    r->rowid = from->rowid;
    hf_store_u64(r->canon, from->version);
    hf_store_u64(r->canon + 8, (uint64_t)from->expires);
    r->canon[20] = from->type;
    r->value_len = (uint32_t)from->value.len;
    if (r->value_len != 0)
        memcpy(r->canon + CANON_HEADER + from->key.len, from->value.ptr, r->value_len);
    r->present = true;
    r->needs_table = row_needs_table(r);
    r->due_at = row_due(r);
    r->indexed_at = from->expires;
    return r;
}

struct row *store_row_from_columns(sqlite3_stmt *st, uint64_t hash, struct hf_slice key)
{
    struct run_row from = {sqlite3_column_int64(st, 0),
                           (uint64_t)sqlite3_column_int64(st, 2),
                           (uint8_t)sqlite3_column_int(st, 1),
                           key,
                           column_slice(st, 4),
                           sqlite3_column_int64(st, 3)};

    return store_row_from_run(&from, hash);
}

struct row *store_load(struct hf_store *s, uint64_t hash, struct hf_slice key)
{
    sqlite3_stmt *st = store_stmt_at(s, STMT_GET, hash_database(hash));
    int64_t first = store_first_rowid(s, hash);
    struct run_row in_run;
    struct row *r = NULL;

    if (!st)
        return NULL;
    if (store_get_from_runs(s, &first, key, &in_run)) {
        r = store_row_from_run(&in_run, hash);
        store_done(s, STMT_BLOCK);
        return r;
    }
    sqlite3_bind_int64(st, 1, first);
    sqlite3_bind_int64(st, 2, first | (int64_t)STORE_ORDINAL_MAX);
    bind_slice(st, 3, key);
    if (store_step(s, STMT_GET)) {
        r = store_row_from_columns(st, hash, key);
        store_done(s, STMT_GET);
    } else {
        filter_learn(s);
    }
    return r;
}

struct row *store_load_whole(struct hf_store *s, const struct row *r)
{
    struct row *whole = store_load(s, r->hash, row_key(r));

    if (whole && row_type(whole) == row_type(r)) {
        memcpy(whole->canon, r->canon, CANON_HEADER);
        return whole;
    }
    row_free(whole);
    store_damaged(s, "the stored value of a key is missing");
    return NULL;
}

struct row *store_whole(struct hf_store *s, struct row *r)
{
    if (r->form == ROW_WHOLE)
        return r;
    row_free(s->loaded);
    s->loaded = store_load_whole(s, r);
    return s->loaded;
}

static uint64_t cells_of(const struct row_cache *c)
{
    return (1ull << c->keys.bits) + (1ull << c->nodes.bits);
}

static uint64_t clean_bytes(const struct row_cache *c)
{
    return c->bytes - cells_of(c) * sizeof(struct cell) - c->changed_bytes - c->frozen_bytes;
}

static uint64_t broker_bytes(const struct hf_store *s)
{
    return s->broker.bytes - CACHE_EMPTY_BYTES;
}

void store_make_room(struct hf_store *s, const struct row *keep)
{
    uint64_t others = filter_bytes(&s->filter) + s->runs.memory_bytes + s->pages.claimed_bytes;
    uint64_t bytes_max = others < s->memory_max ? s->memory_max - others : 0, n_vain = 0;

    while (s->cache.bytes + broker_bytes(s) > bytes_max) {
        struct row_cache *c = clean_bytes(&s->broker) > clean_bytes(&s->cache) ? &s->broker : &s->cache;

        /* With few clean rows, the hand would move far for each one. The writer must free memory instead. */
        if (clean_bytes(c) < s->memory_max / 16)
            break;
        if (!cache_evict_one(c, keep, false) && ++n_vain > cells_of(c) / 16) /* only `keep` is left */
            break;
    }
    while (store_has_realms(s) && cache_is_crowded(&s->broker, bytes_max - hf_min_u64(s->cache.bytes, bytes_max / 2)) &&
           cache_evict_one(&s->broker, keep, true))
        continue;
    bytes_max -= broker_bytes(s) < bytes_max / 2 ? broker_bytes(s) : bytes_max / 2;
    while (cache_is_crowded(&s->cache, bytes_max) && cache_evict_one(&s->cache, keep, true))
        continue;
}

void store_update_gauges(struct hf_store *s)
{
    hf_gauge_set(s->stats.dirty_bytes, (int64_t)(hf_store_changed_bytes(s) + hf_store_frozen_bytes(s)));
    hf_gauge_set(s->stats.cache_bytes, (int64_t)(s->cache.bytes + broker_bytes(s)));
    hf_gauge_set(s->stats.cache_rows, (int64_t)store_cached_rows(s));
    hf_gauge_set(s->stats.keys, (int64_t)s->meta.keys);
}
