/* table.c: keeps the busiest names with the Space-Saving algorithm (Metwally, Agrawal, El Abbadi 2005): a new name
 * replaces the least busy one, and inherits its rank but not its sums. A row ranks by its greatest share of any
 * quantity. The hash of a name selects the WAYS rows that it can have. */
#include "load/internal.h"

#include "base/hash.h"

#define WAYS 16u

static uint32_t first_way(uint64_t hash)
{
    return (uint32_t)(hash >> 32) % (LOAD_ROWS / WAYS) * WAYS;
}

/* Returns LOAD_ROWS if the table lacks the name. */
static uint32_t find(const struct load_table *t, uint64_t hash)
{
    for (uint32_t i = first_way(hash), end = i + WAYS; i < end; i++)
        if (t->hashes[i] == hash)
            return i;
    return LOAD_ROWS;
}

static uint32_t least_busy(const struct load_table *t, uint32_t first)
{
    uint32_t least = first;
    double lowest = 1;

    for (uint32_t i = first; i < first + WAYS && lowest > 0; i++) {
        double rank = 0;

        for (int q = 0; q < HF_QUANTITIES; q++)
            if (t->bounds[i][q] > rank * t->totals[q])
                rank = t->bounds[i][q] / t->totals[q];
        if (rank < lowest) {
            lowest = rank;
            least = i;
        }
    }
    return least;
}

void load_sums_add(struct load_sums *to, const struct load_sums *from)
{
    for (int q = 0; q < HF_QUANTITIES; q++)
        to->of[q] += from->of[q];
    to->writes += from->writes;
}

void load_table_add(struct load_table *t, uint64_t seed, const struct load_row *row)
{
    uint64_t hash;
    uint32_t i;

    if (row->name.len == 0 || row->name.len > LOAD_NAME_BYTES_MAX)
        return;
    if (row->tenant.len != 0)
        seed = hf_hash64(row->tenant.ptr, row->tenant.len, seed);
    hash = hf_hash64(row->name.ptr, row->name.len, seed + row->database) | 1;
    i = find(t, hash);
    if (i == LOAD_ROWS) {
        i = least_busy(t, first_way(hash));
        memcpy(t->names[i], row->name.ptr, row->name.len);
        t->hashes[i] = hash;
        t->rows[i] = (struct load_row){.name = hf_slice(t->names[i], row->name.len), .database = row->database};
        if (row->tenant.len != 0)
            t->rows[i].tenant = hf_slice(memcpy(t->tenants[i], row->tenant.ptr, row->tenant.len), row->tenant.len);
    }
    load_sums_add(&t->rows[i].sums, &row->sums);
    for (int q = 0; q < HF_QUANTITIES; q++) {
        t->bounds[i][q] += row->sums.of[q];
        t->totals[q] += row->sums.of[q];
    }
}

void load_table_clear(struct load_table *t)
{
    memset(t, 0, offsetof(struct load_table, rows));
}

uint32_t load_table_join(const struct load_table *a, const struct load_table *b, struct load_row out[2 * LOAD_ROWS])
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < LOAD_ROWS; i++) {
        if (a->hashes[i] != 0) {
            uint32_t same = find(b, a->hashes[i]);

            out[n++] = a->rows[i];
            if (same != LOAD_ROWS)
                load_sums_add(&out[n - 1].sums, &b->rows[same].sums);
        }
        if (b->hashes[i] != 0 && find(a, b->hashes[i]) == LOAD_ROWS)
            out[n++] = b->rows[i];
    }
    return n;
}
