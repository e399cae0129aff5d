/* realm_directory.c: the directory of a keyspace, which locates its rows among those of all realms. realm_format.h
 * describes the format.
 *
 * Keys arrive in random order of their hashes, so each new key changes another part of the directory. That part is
 * therefore one small row without a parent, and the whole directory is small enough to stay in memory. */
#include "store/internal.h"

#include <string.h>

#define MISMATCH "the directory of a realm does not match its keys"

/* ---- buckets ------------------------------------------------------------------------------------- */

struct bucket_row {
    uint8_t key[REALM_PREFIX_BYTES + BUCKET_NAME_BYTES];
    uint64_t hash;
    struct cell *cell;   /* NULL = absent; valid until another row is fetched or changed */
    struct tag_bucket b; /* borrows from the row */
};

static void name_directory(struct bucket_row *r, uint64_t realm, uint32_t keyspace)
{
    realm_prefix(r->key, realm, KEYSPACE_OWN);
    own_name(r->key + REALM_PREFIX_BYTES, OWN_DIRECTORY, keyspace);
}

/* Moves r to another bucket of its directory. An absent one is empty and has depth 0. */
static bool fetch(struct hf_store *s, struct bucket_row *r, uint32_t first)
{
    struct hf_slice key = hf_slice(r->key, sizeof r->key);

    hf_store_u32(r->key + REALM_PREFIX_BYTES + OWN_NAME_BYTES, first);
    r->hash = key_hash(s->key_seed, HF_DATABASE_BROKER, key);
    r->cell = s->err == 0 ? store_fetch_for_write(s, r->hash, key) : NULL;
    r->b = (struct tag_bucket){.first = first, .tags = (const uint8_t *)""};
    if (!r->cell)
        return false;
    r->cell->row->referenced = true;
    if (!bucket_read(&r->b, first, row_value(r->cell->row)))
        store_damaged(s, "the directory of a realm is invalid");
    return s->err == 0;
}

static bool fetch_existing(struct hf_store *s, struct bucket_row *r, uint32_t first)
{
    if (!fetch(s, r, first))
        store_damaged(s, "a part of the directory of a realm is missing");
    return s->err == 0;
}

/* Returns a depth that nearly all buckets reach, because the lookup of an absent one may read the database. */
static unsigned likely_depth(uint64_t n_keys)
{
    unsigned depth = 0;

    while (depth < TAG_BITS && n_keys >> depth > BUCKET_TAGS_MAX + BUCKET_TAGS_MAX / 4)
        depth++;
    return depth;
}

/* Moves r to the bucket of a tag, which begins at the tag with some of its lowest bits cleared. n_keys only saves
 * lookups. Returns false if the store is poisoned. */
static bool find(struct hf_store *s, struct bucket_row *r, uint32_t tag, uint64_t n_keys)
{
    uint32_t first = tag & (uint32_t)~(bucket_width(likely_depth(n_keys)) - 1);

    while (!fetch(s, r, first) && first != 0)
        first &= first - 1;
    while (s->err == 0 && tag >= bucket_end(&r->b)) {
        first |= UINT32_C(1) << (TAG_BITS - 1 - (unsigned)__builtin_clz(tag ^ first));
        (void)fetch_existing(s, r, first);
    }
    return s->err == 0;
}

/* Returns the number of lower tags. A binary search would wait for each cache line in turn. */
static uint32_t rank_of(const struct tag_bucket *b, uint32_t tag)
{
    uint32_t rank = 0;

    for (uint32_t i = 0; i < b->n; i++)
        rank += bucket_tag(b, i) < tag;
    return rank;
}

/* ---- changing ------------------------------------------------------------------------------------ */

/* Replaces n_old tags from this rank on with n_new tags of another row, and stores r->b.depth. */
static void splice(struct hf_store *s, struct bucket_row *r, uint32_t rank, uint32_t n_old, const uint8_t *tags,
                   uint32_t n_new)
{
    struct hf_buf *value = &s->realms.encoded;
    const struct row *row;

    if (s->err != 0)
        return;
    value->len = 0;
    hf_buf_put_u8(value, (uint8_t)r->b.depth);
    hf_buf_put(value, r->b.tags, rank * TAG_BYTES);
    hf_buf_put(value, tags, n_new * TAG_BYTES);
    hf_buf_put(value, r->b.tags + (rank + n_old) * TAG_BYTES, (r->b.n - rank - n_old) * TAG_BYTES);
    row = items_replace_row(s, r->hash, hf_slice(r->key, sizeof r->key), r->cell, HF_TYPE_STRING, 0, 0,
                            hf_buf_slice(value));
    store_add(s, row);
    (void)bucket_read(&r->b, r->b.first, row_value(row));
}

static void erase(struct hf_store *s, struct bucket_row *r)
{
    if (!fetch_existing(s, r, r->b.first))
        return;
    store_subtract(s, r->cell->row);
    store_erase(s, r->cell);
}

/* Moves r to the larger half. */
static void split(struct hf_store *s, struct bucket_row *r)
{
    unsigned depth = r->b.depth + 1;
    uint32_t middle = r->b.first + (uint32_t)bucket_width(depth), rank = rank_of(&r->b, middle);
    struct bucket_row upper = *r;

    if (fetch(s, &upper, middle))
        store_damaged(s, MISMATCH);
    upper.b.depth = depth;
    splice(s, &upper, 0, 0, r->b.tags + rank * TAG_BYTES, r->b.n - rank);
    if (!fetch_existing(s, r, r->b.first))
        return;
    r->b.depth = depth;
    splice(s, r, rank, r->b.n - rank, NULL, 0);
    if (upper.b.n > r->b.n)
        *r = upper;
}

/* Merges r with the other half of its range if they fit into one bucket, and moves r to the result. */
static bool merge(struct hf_store *s, struct bucket_row *r)
{
    uint32_t width = (uint32_t)bucket_width(r->b.depth);
    struct bucket_row other = *r, upper;

    if (r->b.depth == 0 || !fetch_existing(s, &other, r->b.first ^ width) || other.b.depth != r->b.depth ||
        other.b.n + r->b.n > BUCKET_TAGS_MAX)
        return false;
    upper = r->b.first & width ? *r : other;
    if (!fetch_existing(s, r, r->b.first & ~width))
        return false;
    r->b.depth--;
    splice(s, r, r->b.n, 0, upper.b.tags, upper.b.n);
    erase(s, &upper);
    return s->err == 0;
}

static void add_tag(struct hf_store *s, struct bucket_row *r, uint32_t tag)
{
    uint8_t bytes[TAG_BYTES];

    hf_store_u32(bytes, tag);
    splice(s, r, rank_of(&r->b, tag), 0, bytes, 1);
    while (s->err == 0 && r->b.n > BUCKET_TAGS_MAX && r->b.depth < TAG_BITS)
        split(s, r);
}

static void remove_tag(struct hf_store *s, struct bucket_row *r, uint32_t tag)
{
    uint32_t rank = rank_of(&r->b, tag);

    if (rank == r->b.n || bucket_tag(&r->b, rank) != tag) {
        store_damaged(s, MISMATCH);
        return;
    }
    splice(s, r, rank, 1, NULL, 0);
    while (merge(s, r))
        continue;
    if (r->b.depth == 0 && r->b.n == 0)
        erase(s, r);
}

void directory_change(struct hf_store *s, const struct queued_change *c)
{
    struct bucket_row r;

    name_directory(&r, c->realm, c->number);
    if (!find(s, &r, c->tag, c->n_keys))
        return;
    if (c->is_new)
        add_tag(s, &r, c->tag);
    else
        remove_tag(s, &r, c->tag);
    store_make_room(s, NULL);
}

/* ---- visiting ------------------------------------------------------------------------------------ */

struct visit {
    struct hf_store *s;
    unsigned bits;     /* of a position */
    uint64_t from, to; /* positions */
    directory_cb cb;
    void *data;
    uint32_t n_found; /* rows with the current tag */
    bool is_enough;
};

static uint64_t first_hash(uint32_t tag)
{
    return (uint64_t)tag << TAG_BITS;
}

static uint64_t last_hash(uint32_t tag)
{
    return first_hash(tag) | UINT32_MAX;
}

static bool is_in_keyspace(const struct hf_store *s, struct hf_slice key)
{
    return key.len >= REALM_PREFIX_BYTES && memcmp(key.ptr, s->realms.prefix, REALM_PREFIX_BYTES) == 0;
}

static void show(struct visit *v, uint64_t hash, struct hf_slice key, struct hf_row row)
{
    uint64_t position = hash_group(hash, v->bits);

    v->n_found++;
    row.type = type_shown(row.type);
    if (position >= v->from && position < v->to && !v->cb(v->data, position, name_of_key(key), &row))
        v->is_enough = true;
}

static void show_cached(void *visit, const struct row *r)
{
    struct visit *v = visit;

    if (r->present && is_in_keyspace(v->s, row_key(r)))
        show(v, r->hash, row_key(r),
             (struct hf_row){.type = row_type(r), .version = row_version(r), .expires_at_ms = row_expires(r)});
}

static void show_stored(struct visit *v, uint32_t tag)
{
    struct hf_store *s = v->s;
    /* The first call begins the transaction, which decides whether the runs exist. */
    enum stmt which = store_stmt(s, STMT_SCAN) && store_sees_runs(s) ? STMT_VIEW_SCAN : STMT_SCAN;
    sqlite3_stmt *st = store_stmt(s, which);

    if (!st)
        return;
    hf_counter_add(s->stats.misses, 1);
    sqlite3_bind_int64(st, 1, rowid_at(HF_DATABASE_BROKER, hash_group(first_hash(tag), v->bits), 0));
    sqlite3_bind_int64(st, 2, rowid_at(HF_DATABASE_BROKER, hash_group(last_hash(tag), v->bits), STORE_ORDINAL_MAX));
    while (store_step(s, which)) {
        struct hf_slice key = column_slice(st, 4);
        uint64_t hash = hf_store_hash_key(s, key);

        if (is_in_keyspace(s, key) && tag_of_hash(hash) == tag && !cache_find(&s->broker, hash, key))
            show(v, hash, key,
                 (struct hf_row){.type = (enum hf_type)(sqlite3_column_int(st, 1) & (int)TYPE_MASK),
                                 .version = (uint64_t)sqlite3_column_int64(st, 2),
                                 .expires_at_ms = sqlite3_column_int64(st, 3)});
    }
}

/* Shows the n keys that have this tag (R767). */
static void visit_tag(struct visit *v, uint32_t tag, uint32_t n)
{
    v->n_found = 0;
    cache_visit(&v->s->broker, first_hash(tag), last_hash(tag), show_cached, v);
    hf_counter_add(v->s->stats.hits, v->n_found);
    if (v->n_found < n)
        show_stored(v, tag);
    if (v->n_found != n)
        store_damaged(v->s, MISMATCH);
    if (v->is_enough)
        v->to = hf_min_u64(v->to, hash_group(last_hash(tag), v->bits) + 1);
}

static bool reaches(const struct visit *v, uint64_t tag)
{
    return v->s->err == 0 && tag <= UINT32_MAX && hash_group(first_hash((uint32_t)tag), v->bits) < v->to;
}

static void visit_bucket(struct visit *v, const struct tag_bucket *b, uint32_t from_tag)
{
    for (uint32_t i = rank_of(b, from_tag), end; i < b->n && reaches(v, bucket_tag(b, i)); i = end) {
        for (end = i + 1; end < b->n && bucket_tag(b, end) == bucket_tag(b, i);)
            end++;
        visit_tag(v, bucket_tag(b, i), end - i);
    }
}

uint64_t directory_visit(struct hf_store *s, uint32_t keyspace, uint64_t from, uint64_t to, directory_cb cb, void *data)
{
    struct visit v = {s, store_group_bits(s, HF_DATABASE_BROKER), from, to, cb, data, 0, false};
    uint32_t tag = from <= 1 ? 0 : tag_of_hash(from << (64u - v.bits)); /* position 1 has the hashes of 0, too */
    struct bucket_row r;
    struct aside before;
    bool has_bucket;

    realms_write_back(s);
    before = aside_begin(s, s->realms.entered, keyspace);
    name_directory(&r, s->realms.entered, keyspace);
    has_bucket = find(s, &r, tag, realm_head_keys(realms_head(&s->realms), keyspace));
    while (has_bucket) {
        visit_bucket(&v, &r.b, tag);
        store_make_room(s, NULL);
        has_bucket = reaches(&v, bucket_end(&r.b)) && fetch_existing(s, &r, (uint32_t)bucket_end(&r.b));
    }
    aside_end(s, &before);
    return v.to;
}
