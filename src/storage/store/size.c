/* size.c: implements size.h. Each place (databases.c) has a sum, which follows every change of a row and is stored in
 * table `sizes` from feature level 5 on.
 *
 * A place that has keys but no stored sum is measured in scan order, between entries. Its sum then covers the positions
 * before `unmeasured`, and changes at later positions are ignored. */
#include "store/size.h"
#include "entry/entry.h"
#include "store/hold_cursor.h"
#include "store/internal.h"

#define FIRST_POSITION 1u

uint64_t size_of(enum hf_type type, uint64_t key_len, struct hf_slice value)
{
    struct item_sum sum = {.bytes = value.len};

    if (type_has_items(type) && value.len >= SUM_BYTES)
        sum_read(value.ptr, &sum);
    return HF_SIZE_PER_KEY + key_len + sum.bytes + sum.count * HF_SIZE_PER_ITEM;
}

uint64_t size_of_row(const struct row *r)
{
    if (r->form == ROW_BARE)
        return HF_SIZE_PER_KEY + (uint64_t)row_key_len(r) + hf_load_u32(row_value(r).ptr);
    return size_of(row_type(r), row_key_len(r), row_value(r));
}

static uint64_t position_of(const struct hf_store *s, const struct row *r)
{
    return hash_group(r->hash, store_group_bits(s, hash_database(r->hash)));
}

void size_count(struct hf_store *s, const struct row *r, uint64_t sign)
{
    struct place_size *size = &s->databases[hash_database(r->hash)].size;

    if (size->unmeasured != 0 && position_of(s, r) >= size->unmeasured)
        return;
    size->bytes += sign * size_of_row(r);
    size->is_changed = true;
}

struct hf_size hf_store_size(const struct hf_store *s)
{
    struct hf_size all = {0};

    if (s->realms.entered != 0) {
        for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
            all.bytes += realms_head(&s->realms)->sums[i].bytes;
        return all;
    }
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++) {
        const struct place_size *size = &s->databases[s->places.of[i]].size;

        if (s->places.emptying >> i & 1)
            continue;
        all.bytes += size->bytes;
        all.is_partial = all.is_partial || size->unmeasured != 0;
    }
    return all;
}

uint64_t hf_store_key_size(struct hf_store *s, struct hf_slice key)
{
    const struct row *r = store_may_read(s) ? store_fetch(s, key) : NULL;

    return r && store_is_live(s, row_expires(r)) ? size_of_row(r) - (row_key_len(r) - key.len) : 0;
}

void hf_store_set_full(struct hf_store *s, bool is_full)
{
    s->is_full = is_full;
}

bool hf_store_is_full(const struct hf_store *s)
{
    return s->is_full;
}

/* ---- measuring ----------------------------------------------------------------------------------- */

struct stretch {
    struct hf_store *s;
    unsigned place;
    uint64_t from, to; /* positions; `to` is excluded */
    uint64_t bytes;
};

static void add_changed(void *data, const struct row *r)
{
    struct stretch *t = data;
    uint64_t position = position_of(t->s, r);

    if (r->present && hash_database(r->hash) == t->place && position >= t->from && position < t->to)
        t->bytes += size_of_row(r);
}

static void add_stored(struct stretch *t)
{
    struct hf_store *s = t->s;
    sqlite3_stmt *st = store_stmt(s, STMT_MEASURE);

    if (!st)
        return;
    sqlite3_bind_int64(st, 1, rowid_at(t->place, t->from, 0));
    sqlite3_bind_int64(st, 2, rowid_at(t->place, t->to - 1, STORE_ORDINAL_MAX));
    while (store_step(s, STMT_MEASURE)) {
        enum hf_type type = (enum hf_type)(sqlite3_column_int(st, 0) & (int)TYPE_MASK);
        struct hf_slice key = hf_slice(sqlite3_column_blob(st, 1), (size_t)sqlite3_column_bytes(st, 1));
        const struct cell *cell = cache_find(&s->cache, key_hash(s->key_seed, t->place, key), key);

        if (!cell || row_is_clean(cell->row))
            t->bytes +=
                size_of(type, key.len, hf_slice(sqlite3_column_blob(st, 3), (size_t)sqlite3_column_int64(st, 2)));
    }
}

static void measure(struct hf_store *s, unsigned place, uint64_t n_max)
{
    struct place_size *size = &s->databases[place].size;
    unsigned bits = store_group_bits(s, place), shift = 64u - bits;
    uint64_t end = UINT64_C(1) << bits, keys = databases_keys_at(s, place, NULL);
    uint64_t width = keys <= n_max ? end : end / keys * n_max + 1;
    struct stretch t = {.s = s, .place = place, .from = size->unmeasured};

    t.to = end - t.from > width ? t.from + width : end;
    add_stored(&t);
    cache_visit_changed(&s->cache, t.from == FIRST_POSITION ? 0 : t.from << shift, (t.to << shift) - 1, add_changed,
                        &t);
    size->bytes += t.bytes;
    size->unmeasured = t.to == end ? 0 : t.to;
    size->is_changed = true;
}

void hf_store_size_some(struct hf_store *s, uint64_t n_max)
{
    HF_ASSERT(!s->in_entry);
    for (unsigned place = 0; place < HF_DATABASES_MAX && s->err == 0; place++) {
        if (s->databases[place].size.unmeasured != 0) {
            measure(s, place, n_max);
            return;
        }
    }
}

/* ---- the table ----------------------------------------------------------------------------------- */

int size_load(const struct refusal *r, struct hf_store *s)
{
    sqlite3_stmt *st = NULL;
    int err = 0, rc = sqlite3_prepare_v2(
                     r->db, "SELECT id, bytes, unmeasured FROM sizes WHERE id != " SQL_HOLD_CURSOR_ID, -1, &st, NULL);

    for (unsigned place = 0; place < HF_DATABASES_MAX; place++)
        s->databases[place].size =
            (struct place_size){.unmeasured = databases_keys_at(s, place, NULL) != 0 ? FIRST_POSITION : 0};
    while (rc == SQLITE_OK && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        uint64_t place = (uint64_t)sqlite3_column_int64(st, 0), unmeasured = (uint64_t)sqlite3_column_int64(st, 2);

        if (place >= HF_DATABASES_MAX || unmeasured >> store_group_bits(s, (unsigned)place) != 0) {
            err = disk_refuse(r, HF_E_CORRUPT, "table sizes has an invalid row");
            break;
        }
        s->databases[place].size =
            (struct place_size){.bytes = (uint64_t)sqlite3_column_int64(st, 1), .unmeasured = unmeasured};
        rc = SQLITE_OK;
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(r, rc, "cannot read table sizes");
    sqlite3_finalize(st);
    return err;
}

void size_freeze(struct hf_store *s)
{
    if (hf_store_level(s) < HF_LEVEL_SIZES)
        return;
    for (unsigned place = 0; place < HF_DATABASES_MAX; place++) {
        struct place_size *size = &s->databases[place].size;

        if (size->is_changed)
            steps_put(&s->table_steps, STMT_SIZE_PUT, "iii", (int64_t)place, (int64_t)size->bytes,
                      (int64_t)size->unmeasured);
        size->is_changed = false;
    }
}
