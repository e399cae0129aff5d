/* leases.c: leases and their keys. A key with a lease stores the negated lease id in its expiry column, so all keys
 * expire when the lease ends without any of them being written. Each lease counts its keys. An ended lease stays until
 * hf_store_expire (expiry.c) has removed its last key. */
#include "store/internal.h"

#include "base/hash.h"
#include "base/mem.h"
#include "store/lease_keys.h"

#include <string.h>

static struct lease *find(const struct leases *t, uint64_t id)
{
    return (struct lease *)grants_find(&t->t, id);
}

static struct lease *find_own(const struct hf_store *s, uint64_t id)
{
    return (struct lease *)grants_find_own(s, &s->leases.t, id);
}

static void compute_digest(struct leases *t, struct lease *l)
{
    uint8_t canon[24];
    struct hf_hash128 h;

    hf_store_u64(canon, l->g.id);
    hf_store_u64(canon + 8, (uint64_t)l->g.ttl_ms);
    hf_store_u64(canon + 16, (uint64_t)l->g.expires_at_ms);
    h = hf_hash128_seeded(canon, sizeof canon, STORE_LEASE_SEED + l->g.owner->realm);
    grants_set_digest(&t->t, &l->g, h.low64, h.high64);
}

static struct lease *insert(struct leases *t, uint64_t realm, uint64_t id, int64_t ttl_ms, int64_t expires_at_ms,
                            uint64_t n_keys)
{
    struct lease *l = hf_calloc(1, sizeof *l);

    l->g.id = id;
    l->g.ttl_ms = ttl_ms;
    l->g.expires_at_ms = expires_at_ms;
    l->n_keys = n_keys;
    grants_insert(&t->t, &l->g, realm);
    compute_digest(t, l);
    return l;
}

static void lease_free(struct lease *l)
{
    hf_heap_free(&l->rows);
    hf_buf_free(&l->passed);
    hf_free(l);
}

void leases_free(struct leases *t)
{
    for (struct grant *g = grants_next(&t->t, NULL), *next; g; g = next) {
        next = grants_next(&t->t, g);
        lease_free((struct lease *)g);
    }
    grants_free(&t->t);
}

void lease_remove(struct hf_store *s, struct lease *l)
{
    if (l->n_keys != 0 || l->rows.n != 0) {
        store_damaged(s, "a lease has more keys than its count");
        return;
    }
    grants_remove(&s->leases.t, &l->g);
    lease_free(l);
}

struct lease *lease_put_back(struct leases *t, uint64_t realm, uint64_t id, int64_t ttl_ms, int64_t expires_at_ms)
{
    struct lease *l = find(t, id);

    if (!l)
        return insert(t, realm, id, ttl_ms, expires_at_ms, 0);
    if (l->g.is_ended)
        grants_revive(&t->t, &l->g, ttl_ms, expires_at_ms);
    else
        grants_renew(&t->t, &l->g, ttl_ms, expires_at_ms);
    compute_digest(t, l);
    return l;
}

/* ---- the keys ------------------------------------------------------------------------------------ */

struct hf_heap *leases_heap(const struct leases *t, uint64_t id)
{
    struct lease *l = find(t, id);

    HF_ASSERT(l);
    return &l->rows;
}

bool leases_is_live(const struct leases *t, uint64_t id)
{
    const struct lease *l = find(t, id);

    return l && !l->g.is_ended;
}

void leases_count(struct hf_store *s, int64_t expires_at_ms, bool is_new)
{
    struct lease *l = find(&s->leases, (uint64_t)-expires_at_ms);

    if (!l || (!is_new && l->n_keys == 0)) {
        store_damaged(s, "the lease of a key is missing or has a count of zero");
        return;
    }
    if (is_new)
        l->n_keys++;
    else
        l->n_keys--;
    grants_mark(&s->leases.t, &l->g);
}

void leases_forget_keys(struct leases *t)
{
    HF_LIST_EACH (struct grant, g, &t->t.root.all, in_all) {
        struct lease *l = (struct lease *)g;

        l->rows.n = 0;
        if (l->n_keys == 0)
            continue;
        l->n_keys = 0;
        grants_mark(&t->t, g);
    }
}

static void report(struct hf_store *s, uint64_t id, bool is_renewal)
{
    if (!is_renewal)
        pauses_touch_id(s, id);
    if (s->watch && !(id & HF_LEASE_IN_REALM))
        s->watch->on_lease(s->watch->data, id, is_renewal);
}

void leases_advance(struct hf_store *s, int64_t now_ms)
{
    const struct grant *g;

    while ((g = grants_end_due(&s->leases.t, now_ms))) {
        pauses_touch_id(s, NOTED_LEASES_OF(g->owner->realm));
        report(s, g->id, false);
    }
}

/* ---- the database -------------------------------------------------------------------------------- */

int leases_load(const struct refusal *r, struct leases *out, uint64_t sum[2])
{
    struct leases one = {0};
    sqlite3_stmt *st = NULL;
    int64_t is_there = 0;
    uint32_t n[2] = {0};
    int err = 0, rc = disk_query_int(r->db, "SELECT count(*) FROM sqlite_schema WHERE name = 'leases'", &is_there);

    sum[0] = sum[1] = 0;
    if (out)
        memset(out, 0, sizeof *out);
    if (rc == SQLITE_OK && !is_there)
        return 0;
    if (rc == SQLITE_OK)
        rc = sqlite3_prepare_v2(r->db, GRANTS_SQL("leases", "key_count"), -1, &st, NULL);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc, "cannot read table leases");
    while (err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        int64_t id = sqlite3_column_int64(st, 0), n_keys = sqlite3_column_int64(st, 3);
        uint64_t realm = (uint64_t)sqlite3_column_int64(st, 4);

        if (n_keys < 0 || !grants_count_row(n, (uint64_t)id, realm, HF_LEASES_MAX)) {
            err = disk_refuse(r, HF_E_CORRUPT, "table leases has an invalid row");
        } else {
            struct lease *l = insert(out ? out : &one, realm, (uint64_t)id, sqlite3_column_int64(st, 1),
                                     sqlite3_column_int64(st, 2), (uint64_t)n_keys);

            sum[0] += l->g.digest[0];
            sum[1] += l->g.digest[1];
            if (!out)
                leases_free(&one);
        }
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(r, rc, "cannot read table leases");
    sqlite3_finalize(st);
    if (out)
        grants_written(&out->t);
    return err;
}

int leases_check_counts(const struct refusal *r)
{
    int64_t n_indexes = 0, n_wrong = 0;
    int rc = disk_query_int(r->db, "SELECT count(*) FROM sqlite_schema WHERE name IN ('leases', 'keys_by_lease')",
                            &n_indexes);

    if (rc == SQLITE_OK && n_indexes == 0)
        rc = disk_query_int(r->db, "SELECT count(*) FROM keys WHERE expires_at < 0", &n_wrong);
    else if (rc == SQLITE_OK)
        rc = disk_query_int(
            r->db,
            "SELECT count(*) FROM (SELECT -expires_at AS lease, count(*) AS n FROM keys INDEXED BY keys_by_lease "
            "WHERE expires_at < 0 GROUP BY expires_at) AS k FULL JOIN leases ON id = lease "
            "WHERE coalesce(n, 0) IS NOT key_count",
            &n_wrong);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc, "cannot read table leases");
    if (n_wrong != 0)
        return disk_refuse(r, HF_E_CORRUPT, "damaged: the number of a lease's keys does not match table leases");
    return 0;
}

void leases_freeze(struct hf_store *s)
{
    struct grants *t = &s->leases.t;

    for (uint32_t i = 0; i < t->n_removed; i++)
        steps_put(&s->table_steps, STMT_LEASE_DELETE, "i", (int64_t)t->removed[i]);
    for (uint32_t i = 0; i < t->dirty.n; i++) {
        const struct lease *l = (const struct lease *)t->dirty.at[i];

        steps_put(&s->table_steps, STMT_LEASE_PUT, "iiii", (int64_t)l->g.id, l->g.ttl_ms, l->g.expires_at_ms,
                  (int64_t)l->n_keys);
    }
    grants_freeze_owners(t, &s->table_steps, STMT_LEASE_PUT, STMT_LEASE_DELETE);
    grants_written(t);
}

void leases_check(const struct hf_store *s)
{
    const struct grants *t = &s->leases.t;
    uint64_t sum[2] = {0}, n_keys = 0;

    grants_check(t, s->meta.log_time_ms);
    for (const struct grant *g = grants_next(t, NULL); g; g = grants_next(t, g)) {
        const struct lease *l = (const struct lease *)g;

        HF_ASSERT(l->rows.n <= l->n_keys);
        for (uint32_t i = 1; i <= l->rows.n; i++) {
            HF_ASSERT(((const struct row *)l->rows.at[i])->heap_pos == i);
            HF_ASSERT(row_expires(l->rows.at[i]) == -(int64_t)g->id);
        }
        n_keys += l->n_keys;
        sum[0] += g->digest[0];
        sum[1] += g->digest[1];
    }
    HF_ASSERT(n_keys <= s->keys_expiring + s->databases[HF_DATABASE_BROKER].expiring);
    HF_ASSERT(sum[0] == t->digest[0] && sum[1] == t->digest[1]);
}

/* ---- the interface ------------------------------------------------------------------------------- */

bool hf_store_lease_put(struct hf_store *s, const struct hf_lease *lease)
{
    uint64_t id = hf_store_grant_id(s, lease->id), realm = s->realms.entered;
    struct lease *l = find(&s->leases, id);

    if (s->err != 0)
        return false;
    HF_ASSERT(s->in_entry);
    HF_ASSERT(lease->expires_at_ms >= 0);
    if (l ? l->g.owner->realm != realm : !grants_have_room(&s->leases.t, realm, HF_LEASES_MAX))
        return false;
    undo_save_lease(s, id);
    report(s, id, l != NULL);
    s->expiries_set++;
    if (l) {
        grants_renew(&s->leases.t, &l->g, lease->ttl_ms, lease->expires_at_ms);
        compute_digest(&s->leases, l);
    } else {
        insert(&s->leases, realm, id, lease->ttl_ms, lease->expires_at_ms, 0);
    }
    leases_advance(s, s->meta.log_time_ms);
    return true;
}

bool hf_store_lease_end(struct hf_store *s, uint64_t id)
{
    struct lease *l = find_own(s, id);

    if (!l)
        return false;
    HF_ASSERT(s->in_entry);
    undo_save_lease(s, l->g.id);
    report(s, l->g.id, false);
    if (l->n_keys == 0) {
        lease_remove(s, l);
        return true;
    }
    grants_renew(&s->leases.t, &l->g, l->g.ttl_ms, s->meta.log_time_ms);
    compute_digest(&s->leases, l);
    grants_end(&s->leases.t, &l->g);
    pauses_touch_id(s, NOTED_LEASES_OF(l->g.owner->realm));
    return true;
}

bool hf_store_leases_end_some(struct hf_store *s, uint32_t n_max)
{
    for (const struct grant *g = grants_from(s, &s->leases.t, 0), *next; g && n_max != 0; g = next) {
        next = grant_next(g);
        n_max -= hf_store_lease_end(s, grant_shown_id(g));
    }
    return hf_store_lease_count(s) == 0;
}

static struct hf_lease show(const struct grant *g)
{
    return (struct hf_lease){.id = grant_shown_id(g), .ttl_ms = g->ttl_ms, .expires_at_ms = g->expires_at_ms};
}

bool hf_store_lease_get(struct hf_store *s, uint64_t id, struct hf_lease *out)
{
    const struct grant *g = grants_find_own(s, &s->leases.t, id);

    if (!g)
        return false;
    *out = show(g);
    return true;
}

void hf_store_lease_visit(struct hf_store *s, uint64_t from, bool (*cb)(void *data, const struct hf_lease *lease),
                          void *data)
{
    bool go_on = s->err == 0;

    for (const struct grant *g = grants_from(s, &s->leases.t, from); g && go_on; g = grant_next(g))
        if (!g->is_ended) {
            struct hf_lease lease = show(g);
            go_on = cb(data, &lease);
        }
}

uint32_t hf_store_lease_count(const struct hf_store *s)
{
    return grants_owner(&s->leases.t, s->realms.entered)->n_live;
}

/* ---- testing the keys ---------------------------------------------------------------------------- */

/* Sets `to` to the first name after all with this prefix, or empties it if there is none. */
static void skip_prefix(struct hf_slice prefix, struct hf_buf *to)
{
    while (prefix.len != 0 && prefix.ptr[prefix.len - 1] == UINT8_MAX)
        prefix.len--;
    hf_buf_put(to, prefix.ptr, prefix.len);
    if (to->len != 0)
        to->data[to->len - 1]++;
}

/* Tests the keys in the database from *from on, up to the first prefix that passes. Advances *from past that prefix, or
 * empties it at the end. */
static bool test_stored(struct hf_store *s, uint64_t id, struct hf_buf *from, hf_key_test *test, void *data)
{
    sqlite3_stmt *st = store_stmt(s, STMT_DUE_LEASE);
    size_t prefix_len = SIZE_MAX;
    struct hf_buf next = {0};
    bool passes = true;

    if (!st) {
        from->len = 0;
        return true;
    }
    sqlite3_bind_int64(st, 1, -(int64_t)id);
    bind_slice(st, 3, hf_buf_slice(from));
    while (passes && prefix_len == SIZE_MAX && store_step(s, STMT_DUE_LEASE)) {
        unsigned database = rowid_database(sqlite3_column_int64(st, 0));
        struct hf_slice key = column_slice(st, 2), name = key;

        if (!realms_show_key(s, database, &name) || (s->hides_below && database != HF_DATABASE_BROKER))
            continue;
        if (!test(data, name, &prefix_len)) {
            const struct cell *cell =
                cache_find(store_cache_at(s, database), key_hash(s->key_seed, database, key), key);

            passes = cell && !row_is_clean(cell->row); /* the stored row is outdated */
        } else if (prefix_len != SIZE_MAX) {
            skip_prefix(hf_slice(key.ptr, key.len - name.len + prefix_len), &next);
        }
    }
    store_done(s, STMT_DUE_LEASE);
    hf_buf_free(from);
    *from = next;
    return passes;
}

enum hf_lease_keys hf_store_lease_test(struct hf_store *s, uint64_t id, hf_key_test *test, void *data)
{
    const struct lease *l = find_own(s, id);
    struct hf_buf from = {0};
    bool passes = true;
    size_t unused;

    store_worked(s, WORK_VISIT_KEY);
    if (!l || l->n_keys == 0)
        return HF_LEASE_EMPTY;
    store_worked(s, WORK_VISIT * l->n_keys);
    for (uint32_t i = 1; passes && i <= l->rows.n; i++) {
        const struct row *r = l->rows.at[i];
        struct hf_slice key = row_key(r);

        passes = !realms_show_key(s, hash_database(r->hash), &key) || test(data, key, &unused);
    }
    for (bool has_more = l->n_keys > l->rows.n; passes && has_more; has_more = from.len != 0)
        passes = test_stored(s, l->g.id, &from, test, data);
    hf_buf_free(&from);
    return passes ? HF_LEASE_PASSES : HF_LEASE_FAILS;
}
