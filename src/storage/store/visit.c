/* visit.c: scans, random keys, and the full digest.
 *
 * The scan order is (position, key), where the position is the upper 43 bits of the key's hash. It depends only on the
 * key, so a cursor, which is the next position to visit, stays valid indefinitely and on every node. In a realm, the
 * keyspace's directory lists the positions that have keys. */
#include "entry/entry.h"
#include "store/internal.h"
#include "store/scatter.h"
#include "store/tree_check.h"

#include "base/mem.h"
#include "base/util.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- scan ---------------------------------------------------------------------------------------- */

#define GATHER_ROWS_MIN 32u
#define GATHER_ROWS_MAX 256u /* rows are gathered without a pause */
#define SKIPPED_A_VISIT 16u

/* Rows of a range of positions, gathered from the database and the cache so that they can be visited in order. */
struct found {
    uint64_t position;
    size_t key_at, key_len;
    struct hf_row row;
};

struct range {
    const struct hf_store *s;
    uint64_t from, to; /* positions; `to` is excluded */
    uint64_t n_enough; /* in a realm, the range ends early after more rows than this */
    bool has_dead;     /* also visit expired rows */
    bool has_pauses;
    bool is_too_wide;  /* the names of its rows take too much memory, so some are missing */
    struct scan *scan; /* NULL: changes during a pause need not be hidden */
    struct hf_buf keys;
    struct found *rows;
    uint32_t n, cap;
};

static struct hf_slice found_key(const struct range *g, const struct found *r)
{
    return hf_slice(g->keys.data + r->key_at, r->key_len);
}

static int compare_found(const void *a, const void *b, void *range)
{
    const struct found *x = a, *y = b;

    if (x->position != y->position)
        return x->position < y->position ? -1 : 1;
    return hf_slice_cmp(found_key(range, x), found_key(range, y));
}

static void add_found(struct range *g, uint64_t position, struct hf_slice key, enum hf_type type, uint64_t version,
                      int64_t expires_at_ms)
{
    struct found *r;

    g->is_too_wide = g->s->realms.entered == 0 && g->keys.len >= STEP_NAMES_BYTES && g->to - g->from > 1;
    if (g->is_too_wide)
        return;
    if (g->n == g->cap) {
        g->cap = g->cap ? g->cap * 2 : 64;
        g->rows = hf_realloc(g->rows, g->cap * sizeof g->rows[0]);
    }
    r = &g->rows[g->n++];
    *r = (struct found){.position = position, .key_at = g->keys.len, .key_len = key.len};
    r->row.type = type;
    r->row.version = version;
    r->row.expires_at_ms = expires_at_ms;
    hf_buf_put(&g->keys, key.ptr, key.len);
}

static void add_changed(void *range, const struct row *r)
{
    struct range *g = range;
    uint64_t position = hash_group(r->hash, store_group_bits(g->s, g->s->selected));

    if (r->present && hash_database(r->hash) == g->s->selected && !row_is_in_realm(r) && position >= g->from &&
        position < g->to)
        add_found(g, position, row_key(r), type_shown(row_type(r)), row_version(r), row_expires(r));
}

static bool is_covered(struct hf_store *s, struct hf_slice key)
{
    const struct cell *cell;

    if (store_cache(s)->changed_bytes + store_cache(s)->frozen_bytes == 0)
        return false;
    cell = cache_find(store_cache(s), hf_store_hash_key(s, key), key);
    return cell && !row_is_clean(cell->row);
}

static void gather_in_root(struct hf_store *s, struct range *g)
{
    unsigned shift = 64u - store_group_bits(s, s->selected);
    sqlite3_stmt *st = store_stmt(s, STMT_SCAN);

    if (st) {
        sqlite3_bind_int64(st, 1, rowid_at(s->selected, g->from, 0));
        sqlite3_bind_int64(st, 2, rowid_at(s->selected, g->to - 1, STORE_ORDINAL_MAX));
    }
    while (st && !g->is_too_wide && store_step(s, STMT_SCAN)) {
        struct hf_slice key = hf_slice(sqlite3_column_blob(st, 4), (size_t)sqlite3_column_bytes(st, 4));
        uint64_t position = (uint64_t)sqlite3_column_int64(st, 0) >> STORE_ORDINAL_BITS;

        if (s->selected != 0)
            position &= (1ull << OTHER_GROUP_BITS) - 1;
        if (!key_is_in_realm(s->selected, key) && !is_covered(s, key))
            add_found(g, position, key, type_shown((enum hf_type)(sqlite3_column_int(st, 1) & (int)TYPE_MASK)),
                      (uint64_t)sqlite3_column_int64(st, 2), sqlite3_column_int64(st, 3));
    }
    if (st && g->is_too_wide)
        store_done(s, STMT_SCAN);
    /* Position 1 has the hashes of position 0, too. */
    cache_visit_changed(store_cache(s), g->from <= 1 ? 0 : g->from << shift, (g->to << shift) - 1, add_changed, g);
}

static bool add_listed(void *range, uint64_t position, struct hf_slice name, const struct hf_row *row)
{
    struct range *g = range;

    add_found(g, position, name, row->type, row->version, row->expires_at_ms);
    return g->n <= g->n_enough && g->keys.len < STEP_NAMES_BYTES;
}

static void gather(struct hf_store *s, struct range *g)
{
    g->n = 0;
    g->keys.len = 0;
    g->is_too_wide = false;
    if (s->realms.entered != 0)
        g->to = directory_visit(s, realms_head(&s->realms)->keyspaces[s->number], g->from, g->to, add_listed, g);
    else
        gather_in_root(s, g);
    if (g->n > 1)
        qsort_r(g->rows, g->n, sizeof g->rows[0], compare_found, g);
}

/* Visits the rows from i to end - 1, which share one position. Returns the next cursor, and sets *go_on to false if cb
 * returned false. */
static uint64_t visit_position(struct hf_store *s, struct range *g, uint32_t i, uint32_t end, hf_store_visit_cb cb,
                               void *data, bool *go_on)
{
    uint64_t position = g->rows[i].position;

    for (; i < end && *go_on; i++) {
        struct found *r = &g->rows[i];

        store_charge(s, WORK_VISIT_KEY + r->key_len / 8); /* for gathering it, also if it has expired */
        if (!store_judge(s, r->row.expires_at_ms, &r->row) && !g->has_dead && !scan_is_live(g->scan, &r->row))
            continue;
        if (g->scan && scan_has_touched(g->scan, hf_store_hash_key(s, store_key(s, found_key(g, r))), found_key(g, r)))
            continue;
        store_worked(s, WORK_VISIT_KEY);
        *go_on = cb(data, found_key(g, r), &r->row);
        if (!*go_on && i + 1 < end)
            return position;
    }
    return position + 1;
}

/* The root's broker shares its positions with the rows of all realms. Skipping one costs much less than a visit. */
static uint64_t rows_to_scan(const struct hf_store *s)
{
    bool skips_realms = s->selected == HF_DATABASE_BROKER && s->realms.entered == 0;

    return hf_store_count(s) + (skips_realms ? s->databases[SUMS_OF_REALMS].keys / SKIPPED_A_VISIT : 0);
}

/* Returns the width of a range of positions that has about `count` rows. In a realm, n_enough ends the range. */
static uint64_t width_for(const struct hf_store *s, uint64_t count)
{
    uint64_t positions = 1ull << store_group_bits(s, s->selected), keys = rows_to_scan(s), rows = count;

    if (rows > GATHER_ROWS_MAX)
        rows = GATHER_ROWS_MAX;
    if (rows < GATHER_ROWS_MIN)
        rows = GATHER_ROWS_MIN;
    return keys <= rows || s->realms.entered != 0 ? positions : positions / keys * rows + 1;
}

static void range_free(struct range *g)
{
    hf_buf_free(&g->keys);
    hf_free(g->rows);
}

/* Like hf_store_scan, for the positions below `end`. g must be zeroed initially, and may be reused. */
static uint64_t scan_until(struct hf_store *s, struct range *g, uint64_t cursor, uint64_t end, uint64_t count,
                           hf_store_visit_cb cb, void *data)
{
    uint64_t positions = 1ull << store_group_bits(s, s->selected), width = width_for(s, count);
    uint64_t visited = 0, next = 0;
    bool go_on = true, is_full = false;

    g->s = s;
    g->to = cursor;
    if (end > positions)
        end = positions;
    while (g->to < end && go_on && !is_full && s->err == 0) {
        scan_reached(g->scan, g->to);
        if (g->has_pauses && !store_may_read(s))
            return 0;
        go_on = scan_show_touched(g->scan, cb, data);
        if (!go_on)
            return g->to;
        g->from = g->to;
        g->to = end - g->from > width ? g->from + width : end;
        g->n_enough = hf_min_u64(count - hf_min_u64(count, visited), GATHER_ROWS_MAX);
        for (gather(s, g); g->is_too_wide; gather(s, g)) {
            width = (g->to - g->from + 3) / 4;
            g->to = g->from + width;
        }
        if (g->n == 0) /* the long names may be behind */
            width = hf_min_u64(2 * width, width_for(s, count));
        for (uint32_t i = 0, k; i < g->n && go_on; i = k) {
            is_full = visited != 0 && visited >= count; /* and more rows remain */
            if (is_full)
                break;
            for (k = i + 1; k < g->n && g->rows[k].position == g->rows[i].position;)
                k++;
            visited += k - i;
            next = visit_position(s, g, i, k, cb, data, &go_on);
        }
    }
    return s->err == 0 && (is_full || !go_on) ? next : 0;
}

uint64_t hf_store_scan(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data)
{
    struct range g = {.has_pauses = true, .scan = count == UINT64_MAX ? scan_begin(s, cursor) : NULL};
    uint64_t next = scan_until(s, &g, cursor, UINT64_MAX, count, cb, data);

    scan_end(s, g.scan);
    range_free(&g);
    return next;
}

/* The order has 2^bits parts, and a cursor has `bits` above its position. The parts follow each other in the order of
 * their numbers with the bits reversed. */
uint64_t hf_store_scan_scattered(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data)
{
    uint64_t positions = 1ull << store_group_bits(s, s->selected), at = cursor & (positions - 1);
    uint64_t bits = cursor >> STORE_GROUP_BITS, width, first;
    struct range g = {.has_pauses = true};

    if (bits > store_group_bits(s, s->selected)) /* no scan has returned this cursor */
        return 0;
    while (cursor == 0 && positions >> bits > 1 && rows_to_scan(s) >> bits > count)
        bits++;
    width = positions >> bits;
    first = at & ~(width - 1);
    at = scan_until(s, &g, at, first + width, count, cb, data);
    range_free(&g);
    for (uint64_t bit = positions / 2; at == 0 && bit >= width; bit /= 2) {
        first ^= bit;
        if (first & bit)
            at = first;
    }
    return at != 0 ? bits << STORE_GROUP_BITS | at : 0;
}

void store_scan_between(struct hf_store *s, uint64_t from, uint64_t to, hf_store_visit_cb cb, void *data)
{
    struct range g = {0};

    scan_until(s, &g, from, to, UINT64_MAX, cb, data);
    range_free(&g);
}

uint64_t store_scan_present(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data)
{
    struct range g = {.has_dead = true};
    uint64_t next = scan_until(s, &g, cursor, UINT64_MAX, count, cb, data);

    range_free(&g);
    return next;
}

/* ---- a random key -------------------------------------------------------------------------------- */

/* Rejection sampling. The positions are divided into ranges of equal width with 4 to 8 keys on average, and each range
 * has the same number of places. A draw picks a range and a place in it. If a live key has that rank in the range, it
 * is the result; otherwise the draw is repeated. Each key thus has exactly one place, and all are equally likely,
 * whatever the gaps between them. This takes about ten draws at any size.
 *
 * A range must not have more keys than places. It has eight times as many places as the mean number of keys, so with a
 * good hash an overflow is negligibly rare, even among a billion ranges. If one occurs, as with crafted collisions, the
 * number of places is doubled.
 *
 * In an entry, the result depends only on the state and rnd, because replies may be stored in the state. Other reads
 * use half as many places, with which one range in ten million overflows, or draw from the cells of the cache. */
#define KEYS_A_RANGE 8u /* upper bound of the average */
#define PLACES_A_KEY 8u
#define DRAWS_MAX    500u /* exhausted only if nearly all keys have expired and await deletion */

struct draw {
    struct hf_buf *key; /* encoded by hf_buf_put_slice; empty = the place has no key */
    uint64_t place, n, n_max;
};

static bool draw_from(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct draw *d = data;

    (void)row;
    if (d->n == d->place)
        hf_buf_put_slice(d->key, key);
    return ++d->n <= d->n_max;
}

/* Returns false if no draw found a key, although live ones may exist. */
static bool draw_key(struct hf_store *s, uint64_t rnd)
{
    uint64_t keys = hf_store_count(s), positions = 1ull << store_group_bits(s, s->selected), places;
    struct range g = {0};
    struct hf_prng prng;
    bool is_done = false;
    unsigned bits = 0;

    while (keys >> bits >= KEYS_A_RANGE && positions >> bits > 1)
        bits++;
    places = bits == 0 ? keys : (s->in_entry ? PLACES_A_KEY : PLACES_A_KEY / 2) * ((keys >> bits) + 1);
    hf_prng_seed(&prng, rnd);
    for (unsigned i = 0; i < DRAWS_MAX && s->err == 0 && !is_done; i++) {
        uint64_t width = positions >> bits, from = width * hf_prng_below(&prng, UINT64_C(1) << bits);
        struct draw draw = {.key = &s->scratch, .place = hf_prng_below(&prng, places), .n_max = places};

        s->scratch.len = 0;
        scan_until(s, &g, from, from + width, UINT64_MAX, draw_from, &draw);
        is_done = draw.n <= places && (s->scratch.len != 0 || (bits == 0 && draw.n == 0));
        if (draw.n > places)
            places *= 2;
    }
    range_free(&g);
    if (!is_done)
        s->scratch.len = 0;
    return s->scratch.len != 0;
}

#define CELLS_A_KEY_MAX 1024u

/* The same with cells as places. */
static bool draw_cached(struct hf_store *s, uint64_t rnd, struct hf_slice *key)
{
    const struct row_cache *c = store_cache(s);
    struct hf_prng prng;

    if (s->in_entry || s->err != 0 || !c->has_all_keys || hf_store_count(s) * CELLS_A_KEY_MAX >> c->keys.bits == 0)
        return false;
    hf_prng_seed(&prng, ~rnd); /* draw_key may follow, and must be independent */
    for (unsigned i = 0; i < 4 * CELLS_A_KEY_MAX; i++) {
        const struct cell *cell = &c->keys.cells[hf_prng_next(&prng) >> (64u - c->keys.bits)];

        if (!cell->row || hash_database(cell->hash) != s->selected)
            continue;
        store_worked(s, WORK_VISIT_KEY);
        if (cell->row->present && store_is_live(s, row_expires(cell->row))) {
            *key = row_key(cell->row);
            return true;
        }
    }
    return false;
}

static bool take_one(void *data, struct hf_slice key, const struct hf_row *row)
{
    (void)row;
    hf_buf_put_slice(data, key);
    return false;
}

/* Finds the first live key at or after a random position. */
static bool next_key(struct hf_store *s, uint64_t rnd)
{
    uint64_t from = rnd >> (64u - store_group_bits(s, s->selected));
    struct range g = {0};

    s->scratch.len = 0;
    scan_until(s, &g, from, UINT64_MAX, UINT64_MAX, take_one, &s->scratch);
    if (s->scratch.len == 0 && from != 0) /* none up to the end, so wrap around */
        scan_until(s, &g, 0, UINT64_MAX, UINT64_MAX, take_one, &s->scratch);
    range_free(&g);
    return s->scratch.len != 0;
}

/* Below that level, entries take the first key after a random position. */
static bool may_draw(struct hf_store *s)
{
    return !s->in_entry || hf_store_level(s) >= HF_LEVEL_DRAWS;
}

bool hf_store_random(struct hf_store *s, uint64_t rnd, struct hf_slice *key)
{
    if (draw_cached(s, rnd, key))
        return true;
    if (hf_store_count(s) == 0 || (!(may_draw(s) && draw_key(s, rnd)) && !next_key(s, rnd)))
        return false;
    *key = hf_slice(s->scratch.data + 4, s->scratch.len - 4);
    return true;
}

/* ---- the full digest ----------------------------------------------------------------------------- */

bool hf_store_digest_is_right(struct hf_store *s)
{
    struct refusal refusal = {s->path, s->c.db, true, s->err_text, sizeof s->err_text};
    struct settings settings = {0};
    uint64_t sum[2], digest[2], leases[2] = {0}, sessions[2] = {0}, keys = 0, expiring = 0;
    uint64_t sizes[PLACES_MAX] = {0}, realms = 0;
    struct tree_check trees;
    struct page_sums pages = {0};
    int64_t next = INT64_MIN;
    bool is_right = true;
    int err;

    if (hf_store_commit(s) != 0)
        return false;
    err = settings_load(&refusal, &settings); /* from the database, not from memory */
    memcpy(sum, settings.digest, sizeof sum);
    if (err == 0)
        err = pages_add_rows(&refusal, &settings.page_head, 0, 1, &pages, NULL, NULL);
    if (err == 0)
        err = pages_check_sums(&refusal, &pages);
    settings_free(&settings);
    if (err == 0)
        err = leases_load(&refusal, NULL, leases);
    if (err == 0)
        err = sessions_load(&refusal, NULL, sessions);
    if (err == 0)
        err = leases_check_counts(&refusal);
    if (err == 0)
        err = trees_start(&refusal, s->key_seed, &trees);
    if (err != 0) {
        hf_store_fail(s, err, s->err_text);
        return false;
    }
    trees.position_mask = s->position_mask;
    while (store_stmt(s, STMT_ALL) && store_step(s, STMT_ALL)) {
        sqlite3_stmt *st = s->c.stmt[STMT_ALL];
        struct hf_slice key = hf_slice(sqlite3_column_blob(st, 5), (size_t)sqlite3_column_bytes(st, 5));
        struct row *r =
            store_row_from_columns(st, key_hash(s->key_seed, rowid_database(sqlite3_column_int64(st, 0)), key), key);

        row_digest(r, digest);
        sum[0] += digest[0];
        sum[1] += digest[1];
        keys += !row_is_brokers(r);
        sizes[hash_database(r->hash)] += size_of_row(r);
        expiring += row_expires(r) != 0 && !row_is_brokers(r);
        if (row_is_in_realm(r) &&
            !realm_check_row(&realms, r->hash, row_type(r), row_expires(r) != 0, key, row_value(r)))
            is_right = false;
        is_right = is_right && (!type_has_items(row_type(r)) ||
                                trees_add_row(&trees, hash_database(r->hash), row_type(r), key, row_value(r)));
        row_free(r);
    }
    while (is_right && s->err == 0 && next != INT64_MAX)
        is_right = trees_add_nodes(&refusal, &trees, &next, INT64_MAX - 1, UINT32_MAX) == 0;
    if (!is_right || s->err != 0 || trees_finish(&refusal, &trees) != 0)
        return false;
    for (unsigned i = 0; i < 2; i++)
        if (sum[i] + leases[i] + sessions[i] != store_digest(s, i))
            return false;
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
        if (s->databases[i].size.unmeasured == 0 && s->databases[i].size.bytes != sizes[i])
            return false;
    return s->err == 0 && keys == s->meta.keys && expiring == s->keys_expiring && realms == 0;
}

int hf_store_check(struct hf_store *s, char *why, size_t why_size)
{
    struct refusal r = {s->path, s->c.db, true, why, why_size};

    if (s->err != 0) {
        snprintf(why, why_size, "%s", s->err_text);
        return s->err;
    }
    return disk_quick_check(&r);
}
