/* verify.c: reads the metadata of a database file and verifies its content: the digest, counters, indexes and trees are
 * recomputed from the rows. It is part of the store because opening and rewriting depend on it. */
#include "store/verify.h"
#include "store/grants.h"
#include "store/page_state.h"
#include "store/realm_format.h"
#include "store/settings.h"
#include "store/tree_check.h"

#include "base/hash.h"
#include "base/mem.h"
#include "disk/runs.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#define ROWS_A_REPORT  65536u
#define NODES_A_REPORT 8192u
#define SHARE_BITS     6u
#define SHARES         (1u << SHARE_BITS) /* of the rows, for threads that verify together */

void hf_store_info_free(struct hf_store_info *info)
{
    hf_buf_free(&info->configuration);
    memset(info, 0, sizeof *info);
}

/* ---- metadata ------------------------------------------------------------------------------------ */

/* The metadata and settings of a file. */
struct file_state {
    struct facts facts;
    struct settings settings;
    uint64_t n_rows; /* of table `keys` */
};

static void free_state(struct file_state *f)
{
    disk_free_facts(&f->facts);
    settings_free(&f->settings);
}

/* Returns SQLite's result code. Files of early releases lack table `databases`. */
static int count_rows(sqlite3 *db, struct file_state *f, struct hf_store_info *info)
{
    int64_t is_there = 0, n[SUMS_MAX] = {0};
    int rc = disk_query_int(db, "SELECT count(*) FROM sqlite_schema WHERE name = 'databases'", &is_there);

    for (unsigned i = HF_DATABASE_BROKER; rc == SQLITE_OK && is_there && i < SUMS_MAX; i++) {
        char *sql = hf_asprintf("SELECT key_count FROM databases WHERE id = %u", i);

        rc = disk_query_int(db, sql, &n[i]);
        hf_free(sql);
    }
    f->n_rows = f->facts.meta.keys + (uint64_t)n[HF_DATABASE_BROKER];
    info->broker_rows = (uint64_t)n[HF_DATABASE_BROKER] - (uint64_t)n[SUMS_OF_REALMS] + (uint64_t)n[SUMS_OF_BROKERS];
    return (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc;
}

static int read_state(const struct refusal *r, struct file_state *f, struct hf_store_info *info)
{
    int64_t pages = 0, page_bytes = 0;
    int rc, err = disk_read_facts(r, &f->facts);

    if (err == 0)
        err = settings_load(r, &f->settings);
    if (err == 0)
        err = settings_level(r, &f->settings, &info->level);
    if (err != 0)
        return err;
    rc = disk_query_int(r->db, "PRAGMA page_count", &pages);
    if (rc == SQLITE_OK)
        rc = disk_query_int(r->db, "PRAGMA page_size", &page_bytes);
    if (rc == SQLITE_OK)
        rc = count_rows(r->db, f, info);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, rc, "cannot read the state database");
    info->file_bytes = (uint64_t)pages * (uint64_t)page_bytes;
    disk_copy_meta(&info->meta, &info->configuration, &f->facts.meta);
    return 0;
}

int store_read_info(const struct refusal *r, struct hf_store_info *info)
{
    struct file_state state = {0};
    int err = read_state(r, &state, info);

    free_state(&state);
    return err;
}

/* ---- verifying ----------------------------------------------------------------------------------- */

struct verify {
    const struct refusal *r;
    const char *keys; /* from run_view_open */
    bool (*progress)(void *data, uint64_t done, uint64_t total);
    void *data;
    uint64_t total;
    bool is_canceled;
    struct database databases[SUMS_MAX]; /* element 0 has the totals */
    struct tree_check trees;
    struct page_sums pages;
    uint64_t realm_sum;  /* see realm_check_row */
    uint64_t expiry_sum; /* of (rowid, expires_at, key) of expiring rows; the indexes must have the same sum */
};

static int report(struct verify *v, uint64_t done)
{
    if (v->progress && !v->progress(v->data, done, v->total))
        v->is_canceled = true;
    return v->is_canceled;
}

static int report_start(void *data)
{
    return report(data, 0);
}

static int canceled(const struct verify *v)
{
    return disk_refuse(v->r, HF_E_CANCELED, "verification was canceled");
}

static int check_structure(struct verify *v)
{
    int err;

    sqlite3_progress_handler(v->r->db, 1000000, report_start, v);
    err = disk_quick_check(v->r);
    sqlite3_progress_handler(v->r->db, 0, NULL, NULL);
    return v->is_canceled ? canceled(v) : err;
}

static uint64_t expiry_summand(int64_t rowid, int64_t expires_at_ms, struct hf_slice key)
{
    return hf_hash64(key.ptr, key.len, (uint64_t)rowid ^ (uint64_t)expires_at_ms * 0x9e3779b97f4a7c15ull);
}

static void count_row(struct database *d, const struct hf_hash128 *h, int64_t expires_at_ms)
{
    d->digest[0] += h->low64;
    d->digest[1] += h->high64;
    d->keys++;
    d->expiring += expires_at_ms != 0;
}

static bool add_row(struct verify *v, const struct facts *facts, sqlite3_stmt *st, struct hf_buf *canon)
{
    struct hf_slice key = hf_slice(sqlite3_column_blob(st, 4), (size_t)sqlite3_column_bytes(st, 4));
    struct hf_slice value = hf_slice(sqlite3_column_blob(st, 5), (size_t)sqlite3_column_bytes(st, 5));
    int64_t rowid = sqlite3_column_int64(st, 0), expires_at_ms = sqlite3_column_int64(st, 3);
    unsigned database = rowid_database(rowid), type_byte = (unsigned)sqlite3_column_int(st, 1);
    uint64_t hash = key_hash(facts->key_seed, database, key);
    uint64_t group = hash_group(hash, group_bits_in(STORE_GROUP_BITS, database));
    enum hf_type type = (enum hf_type)(type_byte & TYPE_MASK);
    uint8_t *p;
    struct hf_hash128 h;

    if (type_has_items(type) && !trees_add_row(&v->trees, database, type, key, value))
        return false;
    if (key_is_in_realm(database, key)) {
        v->databases[SUMS_OF_REALMS].keys++;
        v->databases[SUMS_OF_BROKERS].keys += keyspace_of_key(key) == HF_DATABASE_BROKER;
        if (!realm_check_row(&v->realm_sum, hash, type, expires_at_ms != 0, key, value))
            return false;
    }
    value.len = type_digest_len(type, value.len);
    canon->len = 0;
    p = hf_buf_reserve(canon, CANON_HEADER + key.len + value.len);
    hf_store_u64(p, (uint64_t)sqlite3_column_int64(st, 2));
    hf_store_u64(p + 8, (uint64_t)expires_at_ms);
    hf_store_u32(p + 16, (uint32_t)key.len);
    p[20] = (uint8_t)type_byte;
    if (key.len != 0)
        memcpy(p + CANON_HEADER, key.ptr, key.len);
    if (value.len != 0)
        memcpy(p + CANON_HEADER + key.len, value.ptr, value.len);
    h = hf_hash128(p, CANON_HEADER + key.len + value.len);
    count_row(&v->databases[0], &h, expires_at_ms);
    if (database != 0)
        count_row(&v->databases[database], &h, expires_at_ms);
    if (expires_at_ms != 0) {
        v->expiry_sum += expiry_summand(rowid, expires_at_ms, key);
    }
    return type_byte >> DATABASE_BITS == database % HF_DATABASES_MAX &&
           ((uint64_t)rowid & ~(uint64_t)STORE_ORDINAL_MAX) == (uint64_t)rowid_at(database, group, 0);
}

/* Checks the rows with first <= rowid <= last. */
static int check_rows(struct verify *v, const struct facts *facts, int64_t first, int64_t last)
{
    struct hf_buf canon = {0};
    sqlite3_stmt *st = NULL;
    uint64_t n = 0;
    int err = 0;
    char *sql = hf_asprintf(
        "SELECT slot, type, version, expires_at, key, value FROM %s NOT INDEXED WHERE slot BETWEEN ?1 AND ?2", v->keys);
    int rc = sqlite3_prepare_v2(v->r->db, sql, -1, &st, NULL);

    hf_free(sql);
    if (rc == SQLITE_OK) {
        sqlite3_bind_int64(st, 1, first);
        sqlite3_bind_int64(st, 2, last);
    }
    while (rc == SQLITE_OK && err == 0) {
        rc = sqlite3_step(st);
        if (rc != SQLITE_ROW)
            break;
        rc = SQLITE_OK;
        if (!add_row(v, facts, st, &canon))
            err = disk_refuse(v->r, HF_E_CORRUPT,
                              "damaged: a row is in the slot of another key, or its items are invalid");
        else if (++n % ROWS_A_REPORT == 0 && report(v, v->databases[0].keys))
            err = canceled(v);
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(v->r, rc, "cannot read table keys");
    sqlite3_finalize(st);
    hf_buf_free(&canon);
    return err;
}

/* Checks tree nodes in batches, between which it can be canceled. */
static int check_nodes(struct verify *v, int64_t first, int64_t last)
{
    int64_t next = first;
    int err = 0;

    while (err == 0 && next <= last) {
        err = trees_add_nodes(v->r, &v->trees, &next, last, NODES_A_REPORT);
        if (err == 0 && report(v, v->databases[0].keys))
            err = canceled(v);
    }
    return err;
}

static int report_pages(void *data)
{
    struct verify *v = data;

    return report(v, v->databases[0].keys) ? canceled(v) : 0;
}

/* Counts and sums the entries of one index. */
static int read_index(struct verify *v, const char *sql, uint64_t *n, uint64_t *sum)
{
    sqlite3_stmt *st = NULL;
    int err = 0;
    int rc = sqlite3_prepare_v2(v->r->db, sql, -1, &st, NULL);

    while (rc == SQLITE_OK && err == 0) {
        rc = sqlite3_step(st);
        if (rc != SQLITE_ROW)
            break;
        rc = SQLITE_OK;
        *sum += expiry_summand(sqlite3_column_int64(st, 0), sqlite3_column_int64(st, 1),
                               hf_slice(sqlite3_column_blob(st, 2), (size_t)sqlite3_column_bytes(st, 2)));
        if (++*n % ROWS_A_REPORT == 0 && report(v, v->databases[0].keys))
            err = canceled(v);
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(v->r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc,
                                 "cannot read the indexes of table keys");
    sqlite3_finalize(st);
    return err;
}

/* Index keys_by_lease is missing in a file of a release without leases. */
static int check_expiry_index(struct verify *v)
{
    int64_t is_there = 0;
    uint64_t n = 0, sum = 0;
    int rc = disk_query_int(v->r->db, "SELECT count(*) FROM sqlite_schema WHERE name = 'keys_by_lease'", &is_there);
    int err = rc != SQLITE_OK ? disk_refuse_sqlite(v->r, rc, "cannot read the state database") : 0;

    if (err == 0)
        err = read_index(v, "SELECT slot, expires_at, key FROM keys INDEXED BY keys_by_expiry WHERE expires_at > 0", &n,
                         &sum);
    if (err == 0 && is_there)
        err = read_index(v, "SELECT slot, expires_at, key FROM keys INDEXED BY keys_by_lease WHERE expires_at < 0", &n,
                         &sum);
    if (err == 0 && (n != v->databases[0].expiring || sum != v->expiry_sum))
        err = disk_refuse(v->r, HF_E_CORRUPT,
                          "damaged: table keys and its indexes keys_by_expiry and keys_by_lease differ");
    return err == 0 ? leases_check_counts(v->r) : err;
}

/* Subtracts table `databases` from the sums over the rows. The result must be zero. */
static int check_databases(struct verify *v)
{
    sqlite3_stmt *st = NULL;
    int64_t is_there = 0;
    bool is_right = true;
    int rc = disk_query_int(v->r->db, "SELECT count(*) FROM sqlite_schema WHERE name = 'databases'", &is_there);

    if (rc == SQLITE_OK && is_there)
        rc = sqlite3_prepare_v2(v->r->db, "SELECT id, key_count, expiring_count, digest FROM databases", -1, &st, NULL);
    while (st && is_right && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        int64_t id = sqlite3_column_int64(st, 0);
        const uint8_t *digest = sqlite3_column_blob(st, 3);

        is_right = id > 0 && id < SUMS_MAX && sqlite3_column_bytes(st, 3) == 16;
        if (!is_right)
            break;
        v->databases[id].keys -= (uint64_t)sqlite3_column_int64(st, 1);
        v->databases[id].expiring -= (uint64_t)sqlite3_column_int64(st, 2);
        v->databases[id].digest[0] -= hf_load_u64(digest);
        v->databases[id].digest[1] -= hf_load_u64(digest + 8);
    }
    sqlite3_finalize(st);
    if (is_right && rc != SQLITE_OK && rc != SQLITE_DONE)
        return disk_refuse_sqlite(v->r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc,
                                  "cannot read table databases");
    for (unsigned i = 1; i < SUMS_MAX; i++) {
        const struct database *d = &v->databases[i];
        is_right = is_right && (d->keys | d->expiring | d->digest[0] | d->digest[1]) == 0;
    }
    return is_right ? 0 : disk_refuse(v->r, HF_E_CORRUPT, "damaged: the keys do not match table databases");
}

static int check_sums(struct verify *v, const struct file_state *f)
{
    uint64_t leases[2], sessions[2];
    uint8_t digest[16];
    int err = leases_load(v->r, NULL, leases);

    if (err == 0)
        err = sessions_load(v->r, NULL, sessions);
    if (err != 0)
        return err;
    for (unsigned i = 0; i < 2; i++)
        hf_store_u64(digest + i * 8, v->databases[0].digest[i] + f->settings.digest[i] + leases[i] + sessions[i]);
    if (v->databases[0].keys - v->databases[HF_DATABASE_BROKER].keys != f->facts.meta.keys ||
        v->databases[0].expiring - v->databases[HF_DATABASE_BROKER].expiring != f->facts.keys_expiring)
        return disk_refuse(v->r, HF_E_CORRUPT, "damaged: the number of rows does not match table meta");
    if (memcmp(digest, f->facts.meta.digest, sizeof digest) != 0)
        return disk_refuse(v->r, HF_E_CORRUPT, "damaged: the digest of the rows does not match table meta");
    if (v->realm_sum != 0)
        return disk_refuse(v->r, HF_E_CORRUPT,
                           "damaged: the keys of a tenant do not match its head or its directories");
    err = check_databases(v);
    if (err == 0)
        err = pages_check_sums(v->r, &v->pages);
    return err == 0 ? trees_finish(v->r, &v->trees) : err;
}

static int check_content(struct verify *v, const struct file_state *f)
{
    int err = trees_start(v->r, f->facts.key_seed, &v->trees);

    if (err == 0)
        err = run_view_open(v->r, &v->keys);
    if (err == 0)
        err = check_rows(v, &f->facts, INT64_MIN, INT64_MAX);
    if (err == 0)
        err = check_nodes(v, INT64_MIN, INT64_MAX - 1);
    if (err == 0)
        err = pages_add_rows(v->r, &f->settings.page_head, 0, 1, &v->pages, report_pages, v);
    if (err == 0)
        err = check_expiry_index(v);
    return err == 0 ? check_sums(v, f) : err;
}

int store_verify_rows(const struct refusal *r)
{
    struct verify v = {.r = r};
    struct file_state state = {0};
    struct hf_store_info info = {0};
    int err = read_state(r, &state, &info);

    if (err == 0)
        err = check_content(&v, &state);
    free_state(&state);
    hf_store_info_free(&info);
    return err;
}

int hf_store_verify(const char *path, const char *vfs, struct hf_store_info *info,
                    bool (*progress)(void *data, uint64_t done, uint64_t total), void *data, char *why, size_t why_size)
{
    struct refusal r = {path, NULL, false, why, why_size};
    struct verify v = {.r = &r, .progress = progress, .data = data};
    struct file_state state = {0};
    int err;

    memset(info, 0, sizeof *info);
    err = disk_open_closed(&r, vfs);
    if (err == 0)
        err = read_state(&r, &state, info);
    v.total = state.n_rows;
    if (err == 0)
        err = check_structure(&v);
    if (err == 0)
        err = check_content(&v, &state);
    if (err == 0 && report(&v, v.databases[0].keys))
        err = canceled(&v);
    free_state(&state);
    sqlite3_close(r.db);
    if (err != 0)
        hf_store_info_free(info);
    return err;
}

int store_verify_closed(const struct refusal *r, const char *vfs)
{
    struct hf_store_info info;
    int err = hf_store_verify(r->path, vfs, &info, NULL, NULL, r->why, r->why_size);

    hf_store_info_free(&info);
    return err;
}

/* ---- the digest alone, by several threads ------------------------------------------------------------ */

/* Addition is commutative, so shares may be processed in any order. */
struct hf_store_digest {
    char *path, *vfs;
    bool (*progress)(void *data, uint64_t done, uint64_t total);
    void *data;
    _Atomic unsigned next_share, done_shares;
    struct {
        _Atomic uint64_t digest[2], keys, expiring;
    } databases[SUMS_MAX];                   /* as in struct verify */
    _Atomic uint64_t rows;                   /* for progress, as they are read */
    _Atomic uint64_t nodes, node_check, due; /* struct tree_sums */
    _Atomic uint64_t page_sum[2], n_pages;   /* struct page_sums */
    _Atomic uint64_t realm_sum;
};

struct hf_store_digest *hf_store_digest_new(const char *path, const char *vfs,
                                            bool (*progress)(void *data, uint64_t done, uint64_t total), void *data)
{
    struct hf_store_digest *d = hf_calloc(1, sizeof *d);

    d->path = hf_strdup(path);
    d->vfs = vfs ? hf_strdup(vfs) : NULL;
    d->progress = progress;
    d->data = data;
    return d;
}

void hf_store_digest_free(struct hf_store_digest *d)
{
    if (!d)
        return;
    hf_free(d->path);
    hf_free(d->vfs);
    hf_free(d);
}

static int find_other_places(const struct refusal *r, const char *keys, bool *has_others)
{
    char *sql = hf_asprintf("SELECT slot FROM %s ORDER BY slot LIMIT 1", keys);
    int64_t least_rowid = 0;
    int rc = disk_query_int(r->db, sql, &least_rowid);

    hf_free(sql);
    *has_others = least_rowid < 0;
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(r, rc, "cannot read table keys");
}

/* All shares have the same number of positions in each database, and thus about the same number of rows. */
static int check_share(struct verify *v, const struct facts *facts, unsigned share, bool has_others)
{
    int err = 0;

    for (unsigned i = 0; err == 0 && i < (has_others ? PLACES_MAX : 1); i++) {
        int64_t n = INT64_C(1) << (STORE_ORDINAL_BITS + (i == 0 ? STORE_GROUP_BITS : OTHER_GROUP_BITS) - SHARE_BITS);
        int64_t first = rowid_at(i, 0, 0) + n * share;

        err = check_rows(v, facts, first, first + (n - 1));
    }
    return err;
}

/* All shares have the same number of tree node ids. The last one also includes the broker's. */
static int64_t first_node(const struct verify *v, unsigned share)
{
    if (share == 0)
        return INT64_MIN;
    if (share == SHARES)
        return INT64_MAX;
    return v->trees.last_node / SHARES * share + share;
}

struct worker {
    struct hf_store_digest *d;
    uint64_t told; /* rows of the current share that have been reported */
};

static bool tell(void *data, uint64_t done, uint64_t total)
{
    struct worker *w = data;
    uint64_t rows = atomic_fetch_add(&w->d->rows, done - w->told) + done - w->told;

    w->told = done;
    return !w->d->progress || w->d->progress(w->d->data, rows, total);
}

int hf_store_digest_work(struct hf_store_digest *d, char *why, size_t why_size)
{
    struct refusal r = {d->path, NULL, false, why, why_size};
    struct worker w = {.d = d};
    struct file_state state = {0};
    struct hf_store_info info = {0};
    unsigned share = 0;
    bool has_others = false;
    const char *keys = NULL;
    int err = disk_open_closed(&r, d->vfs);

    if (err == 0)
        err = read_state(&r, &state, &info);
    if (err == 0)
        err = run_view_open(&r, &keys);
    if (err == 0)
        err = find_other_places(&r, keys, &has_others);
    while (err == 0 && (share = atomic_fetch_add(&d->next_share, 1)) < SHARES) {
        struct verify v = {.r = &r, .keys = keys, .progress = tell, .data = &w, .total = state.n_rows};

        w.told = 0;
        err = trees_start(&r, state.facts.key_seed, &v.trees);
        if (err == 0)
            err = check_share(&v, &state.facts, share, has_others);
        if (err == 0)
            err = check_nodes(&v, first_node(&v, share), first_node(&v, share + 1) - 1);
        if (err == 0)
            err = pages_add_rows(&r, &state.settings.page_head, share, SHARES, &v.pages, report_pages, &v);
        if (err == 0 && report(&v, v.databases[0].keys))
            err = canceled(&v);
        if (err != 0)
            break;
        for (unsigned i = 0; i < SUMS_MAX; i++) {
            atomic_fetch_add(&d->databases[i].digest[0], v.databases[i].digest[0]);
            atomic_fetch_add(&d->databases[i].digest[1], v.databases[i].digest[1]);
            atomic_fetch_add(&d->databases[i].keys, v.databases[i].keys);
            atomic_fetch_add(&d->databases[i].expiring, v.databases[i].expiring);
        }
        atomic_fetch_add(&d->nodes, v.trees.sums.nodes);
        atomic_fetch_add(&d->node_check, v.trees.sums.check);
        atomic_fetch_add(&d->due, v.trees.sums.due);
        atomic_fetch_add(&d->page_sum[0], v.pages.sum.half[0]);
        atomic_fetch_add(&d->page_sum[1], v.pages.sum.half[1]);
        atomic_fetch_add(&d->n_pages, v.pages.n);
        atomic_fetch_add(&d->realm_sum, v.realm_sum);
        atomic_fetch_add(&d->done_shares, 1);
    }
    if (err != 0)
        atomic_store(&d->next_share, SHARES); /* stops the other threads */
    free_state(&state);
    hf_store_info_free(&info);
    sqlite3_close(r.db);
    return err;
}

int hf_store_digest_check(struct hf_store_digest *d, struct hf_store_info *info, char *why, size_t why_size)
{
    struct refusal r = {d->path, NULL, false, why, why_size};
    struct verify v = {.r = &r};
    struct file_state state = {0};
    int err;

    HF_ASSERT(atomic_load(&d->done_shares) == SHARES);
    for (unsigned i = 0; i < SUMS_MAX; i++)
        v.databases[i] = (struct database){
            .keys = atomic_load(&d->databases[i].keys),
            .expiring = atomic_load(&d->databases[i].expiring),
            .digest = {atomic_load(&d->databases[i].digest[0]), atomic_load(&d->databases[i].digest[1])}};
    memset(info, 0, sizeof *info);
    err = disk_open_closed(&r, d->vfs);
    if (err == 0)
        err = read_state(&r, &state, info);
    if (err == 0)
        err = trees_start(&r, state.facts.key_seed, &v.trees);
    v.trees.sums = (struct tree_sums){atomic_load(&d->nodes), atomic_load(&d->node_check), atomic_load(&d->due)};
    v.realm_sum = atomic_load(&d->realm_sum);
    v.pages = (struct page_sums){{{d->page_sum[0], d->page_sum[1]}}, d->n_pages};
    if (err == 0)
        err = check_sums(&v, &state);
    free_state(&state);
    sqlite3_close(r.db);
    if (err != 0)
        hf_store_info_free(info);
    return err;
}
