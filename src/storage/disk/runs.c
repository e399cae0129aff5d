/* runs.c: the index of the sorted runs, and the rows of their blocks; see runs.h. */
#include "disk/runs.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define BLOCK_ID_BITS 36u
#define BLOCK_ID_MASK ((UINT64_C(1) << BLOCK_ID_BITS) - 1)

/* ---- buckets ------------------------------------------------------------------------------------- */

static uint32_t bucket_of(int64_t rowid)
{
    return (uint32_t)(run_order(rowid) >> 48);
}

static uint64_t element_of(int64_t rowid, uint64_t block)
{
    return (uint64_t)rowid >> STORE_ORDINAL_BITS << BLOCK_ID_BITS | block;
}

static bool has_position(const struct run_bucket *b, uint32_t i, uint64_t element)
{
    return i < b->n && (b->at[i] ^ element) >> BLOCK_ID_BITS == 0;
}

/* Returns the index of the first element at or after this one's position. Positions are hashes, so the search starts at
 * the proportional index, and touches fewer cache lines than a binary search. */
static uint32_t search(const struct run_bucket *b, uint64_t element)
{
    uint64_t least = element & ~BLOCK_ID_MASK;
    uint32_t i = (uint32_t)((least >> 32) * b->n >> 32);

    while (i > 0 && b->at[i - 1] >= least)
        i--;
    while (i < b->n && b->at[i] < least)
        i++;
    return i;
}

static void insert(struct run_index *x, struct run_bucket *b, uint32_t i, uint64_t element)
{
    if (b->n == b->cap) {
        uint32_t more = 8 + b->cap / 4;

        b->cap += more;
        b->at = hf_realloc(b->at, b->cap * sizeof b->at[0]);
        x->bytes += more * sizeof b->at[0];
    }
    memmove(b->at + i + 1, b->at + i, (b->n - i) * sizeof b->at[0]);
    b->at[i] = element;
    b->n++;
}

static void put(struct run_index *x, struct run_bucket *b, uint64_t element)
{
    uint32_t i = search(b, element);

    if (!has_position(b, i, element)) {
        if ((uint8_t)element != RUN_IN_TABLE)
            insert(x, b, i, element);
    } else if ((uint8_t)element != RUN_IN_TABLE) {
        b->at[i] = element;
    } else {
        b->n--;
        memmove(b->at + i, b->at + i + 1, (b->n - i) * sizeof b->at[0]);
    }
}

static void append(struct run_index *x, struct run_bucket *b, uint64_t element)
{
    insert(x, b, b->n, element);
}

static int compare_elements(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

/* After append: has the result of put for each element, without its quadratic time. */
static void sort_bucket(struct run_bucket *b)
{
    uint32_t n = 0;

    qsort(b->at, b->n, sizeof b->at[0], compare_elements);
    for (uint32_t i = 0; i < b->n; i++)
        if (!has_position(b, i + 1, b->at[i]) && (uint8_t)b->at[i] != RUN_IN_TABLE)
            b->at[n++] = b->at[i];
    b->n = n;
}

uint64_t runs_next_bucket(const struct run_index *x, uint64_t cursor, uint64_t end)
{
    for (; x->used && cursor < end; cursor += 64 - cursor % 64) {
        uint64_t bits = x->used[cursor % RUN_BUCKETS / 64] >> cursor % 64;

        if (bits != 0) {
            cursor += (uint64_t)__builtin_ctzll(bits);
            return cursor < end ? cursor : end;
        }
    }
    return end;
}

static void empty_buckets(struct run_index *x, uint64_t first, uint64_t end)
{
    for (uint64_t i = first; (i = runs_next_bucket(x, i, end)) != end; i++) {
        struct run_bucket *b = &x->buckets[i % RUN_BUCKETS];

        x->n_entries -= b->n_entries;
        x->bytes -= b->cap * sizeof b->at[0];
        x->used[i % RUN_BUCKETS / 64] &= ~(UINT64_C(1) << i % 64);
        hf_free(b->at);
        *b = (struct run_bucket){0};
    }
}

uint64_t runs_find(const struct run_index *x, int64_t rowid)
{
    const struct run_bucket *b;
    uint32_t i;

    if (!x->buckets || (rowid & STORE_ORDINAL_MAX) != 0)
        return 0;
    b = &x->buckets[bucket_of(rowid)];
    i = search(b, element_of(rowid, 0));
    return has_position(b, i, element_of(rowid, 0)) ? b->at[i] & BLOCK_ID_MASK : 0;
}

uint64_t runs_next(const struct run_index *x, int64_t *rowid, int64_t last)
{
    uint64_t first = bucket_of(*rowid), end = (uint64_t)bucket_of(last) + 1;

    for (uint64_t k = first; (k = runs_next_bucket(x, k, end)) != end; k++) {
        const struct run_bucket *b = &x->buckets[k];

        for (uint32_t i = k == first ? search(b, element_of(*rowid, 0)) : 0; i < b->n; i++) {
            int64_t found = run_bucket_first(k) + (int64_t)(b->at[i] >> BLOCK_ID_BITS << STORE_ORDINAL_BITS);

            if (found > last)
                return 0;
            if (found >= *rowid) {
                *rowid = found;
                return b->at[i] & BLOCK_ID_MASK;
            }
        }
    }
    return 0;
}

/* ---- runs ---------------------------------------------------------------------------------------- */

void runs_free(struct run_index *x)
{
    empty_buckets(x, 0, RUN_BUCKETS);
    hf_free(x->buckets);
    hf_free(x->used);
    hf_free(x->runs);
    *x = (struct run_index){0};
}

void runs_advance(struct run_index *x, uint64_t cursor)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < x->n_runs; i++)
        if (x->runs[i].merged_at > x->cursor)
            x->runs[n++] = x->runs[i];
    x->n_runs = n;
    empty_buckets(x, x->cursor, cursor);
    if (n == 0)
        runs_free(x);
    x->cursor = cursor;
}

static struct run *new_run(struct run_index *x, uint32_t id)
{
    if (!x->buckets) {
        x->buckets = hf_calloc(RUN_BUCKETS, sizeof x->buckets[0]);
        x->used = hf_calloc(RUN_BUCKETS / 64, sizeof x->used[0]);
    }
    if (x->n_runs == x->cap) {
        x->cap = 2 * x->cap + 16;
        x->runs = hf_realloc(x->runs, x->cap * sizeof x->runs[0]);
    }
    x->runs[x->n_runs] = (struct run){.id = id};
    return &x->runs[x->n_runs++];
}

static void add_run(struct run_index *x, uint32_t id, uint64_t created_at, struct hf_slice entries,
                    void (*add)(struct run_index *x, struct run_bucket *b, uint64_t element))
{
    struct run *run = new_run(x, id);

    for (size_t at = 0; at < entries.len; at += 8) {
        int64_t rowid = (int64_t)hf_load_u64(entries.ptr + at);
        uint32_t k = bucket_of(rowid), number = (uint8_t)rowid;
        uint64_t merged_at = created_at + (k - created_at) % RUN_BUCKETS + 1;

        if (merged_at > run->merged_at)
            run->merged_at = merged_at;
        if (number != RUN_IN_TABLE)
            run->n_blocks = number + 1;
        if (merged_at <= x->cursor)
            continue;
        x->used[k / 64] |= UINT64_C(1) << k % 64;
        x->n_entries++;
        x->buckets[k].n_entries++;
        add(x, &x->buckets[k], element_of(rowid, (uint64_t)id << RUN_BLOCK_BITS | number));
    }
    run->n_entries = (uint32_t)(entries.len / 8);
}

void runs_add(struct run_index *x, uint32_t id, struct hf_slice entries)
{
    add_run(x, id, x->cursor, entries, put);
}

/* Returns false if the row of table `runs` is invalid. */
static bool load_row(struct run_index *x, sqlite3_stmt *st)
{
    int64_t id = sqlite3_column_int64(st, 0), cursor = sqlite3_column_int64(st, 1);
    struct hf_slice entries = column_slice(st, 2);

    if (id == 0)
        x->cursor = (uint64_t)cursor;
    if (id < 0 || id > RUN_ID_MAX || cursor < 0 || (uint64_t)cursor > x->cursor || entries.len % 8 != 0)
        return false;
    if (id != 0)
        add_run(x, (uint32_t)id, (uint64_t)cursor, entries, append);
    return true;
}

int runs_load(const struct refusal *r, struct run_index *x)
{
    sqlite3_stmt *st = NULL;
    int64_t has_table = 0;
    int err = 0, rc = disk_query_int(r->db, "SELECT count(*) FROM main.sqlite_schema WHERE name = 'runs'", &has_table);

    if (rc == SQLITE_OK && has_table)
        rc = sqlite3_prepare_v2(r->db, "SELECT id, cursor, entries FROM main.runs ORDER BY id", -1, &st, NULL);
    while (st && err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW)
        if (!load_row(x, st))
            err = disk_refuse(r, HF_E_CORRUPT, "damaged: table runs has an invalid row");
    if (err == 0 && rc != SQLITE_OK && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc, "cannot read table runs");
    sqlite3_finalize(st);
    for (uint64_t i = 0; (i = runs_next_bucket(x, i, RUN_BUCKETS)) != RUN_BUCKETS; i++)
        sort_bucket(&x->buckets[i]);
    return err;
}

/* ---- blocks -------------------------------------------------------------------------------------- */

size_t run_row_size(const struct row *r)
{
    return (size_t)RUN_ROW_HEADER + row_key_len(r) + r->value_len + (row_expires(r) != 0 ? 8 : 0);
}

void run_row_put(struct hf_buf *block, const struct row *r)
{
    hf_buf_put_u64(block, (uint64_t)r->rowid);
    hf_buf_put_u64(block, row_version(r));
    hf_buf_put_u16(block, (uint16_t)(row_key_len(r) | (row_expires(r) != 0 ? RUN_ROW_EXPIRES : 0)));
    hf_buf_put_u16(block, (uint16_t)r->value_len);
    hf_buf_put(block, r->canon + CANON_HEADER - 1, (size_t)1 + row_key_len(r) + r->value_len); /* type, key, value */
    if (row_expires(r) != 0)
        hf_buf_put_u64(block, (uint64_t)row_expires(r));
}

int run_row_read(sqlite3_stmt *st, uint64_t block, int64_t rowid, struct run_row *out)
{
    struct hf_slice bytes;
    int rc;

    sqlite3_bind_int64(st, 1, (int64_t)block);
    rc = sqlite3_step(st);
    if (rc != SQLITE_ROW)
        return rc == SQLITE_DONE || rc == SQLITE_OK ? SQLITE_CORRUPT : rc;
    bytes = column_slice(st, 0);
    for (size_t at = 0; at + RUN_ROW_HEADER <= bytes.len;) {
        const uint8_t *p = bytes.ptr + at;
        size_t key_len = hf_load_u16(p + 16) & ~RUN_ROW_EXPIRES, value_len = hf_load_u16(p + 18);
        bool expires = (hf_load_u16(p + 16) & RUN_ROW_EXPIRES) != 0;

        at += RUN_ROW_HEADER + key_len + value_len + (expires ? 8 : 0);
        if ((int64_t)hf_load_u64(p) == rowid && at <= bytes.len) {
            *out = (struct run_row){rowid,
                                    hf_load_u64(p + 8),
                                    p[20],
                                    hf_slice(p + RUN_ROW_HEADER, key_len),
                                    hf_slice(p + RUN_ROW_HEADER + key_len, value_len),
                                    expires ? (int64_t)hf_load_u64(bytes.ptr + at - 8) : 0};
            return SQLITE_OK;
        }
    }
    return SQLITE_CORRUPT;
}

bool run_row_get(struct connection *c, enum stmt which, uint64_t block, int64_t rowid, struct run_row *out)
{
    int rc = c->err == 0 ? run_row_read(c->stmt[which], block, rowid, out) : SQLITE_ABORT;

    if (rc != SQLITE_OK)
        connection_fail(c, rc, "cannot read a sorted run");
    return rc == SQLITE_OK;
}

bool runs_get(const struct run_index *x, struct connection *c, enum stmt which, int64_t *first, struct hf_slice key,
              struct run_row *out)
{
    uint64_t block = runs_find(x, *first);

    if (block == 0)
        return false;
    if (run_row_get(c, which, block, *first, out) && hf_slice_eq(out->key, key))
        return true;
    connection_done(c, which);
    ++*first;
    return false;
}
