/* deletions.c: see deletions.h. A table of fixed size has a cell for each hash of a key, and further cells for the
 * databases. A cell holds the highest index with the fingerprint of its key, and the highest index of all other keys.
 * So a result is too high only if two other keys of the cell were written later and then deleted. Deleting old keys, or
 * the same few keys again and again, has no such effect.
 *
 * Each node computes the same table, and stores its changed blocks with every generation. Like the sizes, it is not
 * part of the digest. */
#include "store/deletions.h"
#include "entry/entry.h"
#include "store/internal.h"

#include "base/hash.h"
#include "base/mem.h"

#include <string.h>

#define KEY_CELLS   (BLOCK_CELLS * (DELETION_BLOCKS - 16u))
#define CELLS       (BLOCK_CELLS * DELETION_BLOCKS)
#define BLOCK_CELLS 56u /* four blocks fit in a page */
#define CELL_BYTES  16u /* u64 index << 16 | fingerprint, u64 index of the others */
#define BLOCK_BYTES ((size_t)BLOCK_CELLS * CELL_BYTES)

struct spot {
    size_t offset;
    uint16_t fingerprint;
};

/* The lowest bits of a key's hash are its place. */
static struct spot spot_of(uint64_t hash, uint32_t first, uint32_t end)
{
    return (struct spot){(first + (hash >> 32) % (end - first)) * CELL_BYTES, (uint16_t)(hash >> 16)};
}

static struct spot spot_of_database(const struct hf_store *s, unsigned database)
{
    uint8_t realm[sizeof s->realms.entered];

    hf_store_u64(realm, s->realms.entered);
    return spot_of(hf_hash64(realm, sizeof realm, s->key_seed + database), KEY_CELLS, CELLS);
}

static uint8_t *cells_of(struct deletions *d)
{
    if (d->cells == NULL)
        d->cells = hf_calloc(DELETION_BLOCKS, BLOCK_BYTES);
    return d->cells;
}

static uint64_t find(const struct deletions *d, struct spot spot)
{
    uint64_t last;

    if (d->cells == NULL)
        return 0;
    last = hf_load_u64(d->cells + spot.offset);
    return (uint16_t)last == spot.fingerprint ? last >> 16 : hf_load_u64(d->cells + spot.offset + 8);
}

static void note(struct hf_store *s, struct spot spot, uint64_t index)
{
    struct deletions *d = &s->deletions;
    uint8_t *cell = cells_of(d) + spot.offset;
    uint64_t last = hf_load_u64(cell);

    if (index <= find(d, spot))
        return;
    if (s->cache.undo.is_open) {
        hf_buf_put_u64(&d->undo, spot.offset);
        hf_buf_put(&d->undo, cell, CELL_BYTES);
    }
    if ((uint16_t)last != spot.fingerprint)
        hf_store_u64(cell + 8, hf_min_u64(index, last >> 16));
    if (index > last >> 16)
        hf_store_u64(cell, index << 16 | spot.fingerprint);
    d->is_changed[spot.offset / BLOCK_BYTES] = true;
}

/* The version of a lock is its token, which need not contain an index. */
void deletions_note_key(struct hf_store *s, const struct row *r)
{
    uint64_t index = row_type(r) == HF_TYPE_LOCK ? s->meta.applied_index + 1 : row_version(r) >> 16;

    if (row_is_in_realm(r) ? keyspace_of_key(row_key(r)) != KEYSPACE_OWN : hash_database(r->hash) != HF_DATABASE_BROKER)
        note(s, spot_of(r->hash, 0, KEY_CELLS), index);
}

void deletions_note_database(struct hf_store *s, unsigned database)
{
    if (s->deletions.is_on)
        note(s, spot_of_database(s, database), s->meta.applied_index + 1);
}

void deletions_undo(struct deletions *d, size_t len)
{
    while (d->undo.len > len) {
        const uint8_t *saved = d->undo.data + (d->undo.len -= 8 + CELL_BYTES);

        memcpy(d->cells + hf_load_u64(saved), saved + 8, CELL_BYTES);
    }
}

uint64_t hf_store_last_written(struct hf_store *s, struct hf_slice key)
{
    uint64_t index = find(&s->deletions, spot_of(hf_store_hash_key(s, store_key(s, key)), 0, KEY_CELLS));
    struct hf_row expired = {0};

    (void)hf_store_peek(s, key, &expired);
    return expired.version >> 16 > index ? expired.version >> 16 : index;
}

uint64_t hf_store_last_replaced(const struct hf_store *s)
{
    return find(&s->deletions, spot_of_database(s, s->number));
}

void deletions_freeze(struct hf_store *s)
{
    struct deletions *d = &s->deletions;

    for (size_t i = 0; d->cells != NULL && i < DELETION_BLOCKS; i++) {
        if (d->is_changed[i])
            steps_put(&s->table_steps, STMT_DELETIONS_PUT, "ib", (int64_t)i,
                      hf_slice(d->cells + i * BLOCK_BYTES, BLOCK_BYTES));
        d->is_changed[i] = false;
    }
}

int deletions_load(const struct refusal *r, struct hf_store *s)
{
    sqlite3_stmt *st = NULL;
    int rc;

    deletions_free(&s->deletions);
    if (hf_store_level(s) < HF_LEVEL_REDIS_8) /* a closed file may lack the table */
        return 0;
    rc = sqlite3_prepare_v2(r->db, "SELECT id, bytes FROM deletions", -1, &st, NULL);
    while (rc == SQLITE_OK && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        uint64_t id = (uint64_t)sqlite3_column_int64(st, 0);
        struct hf_slice block = column_slice(st, 1);

        rc = id < DELETION_BLOCKS && block.len == BLOCK_BYTES ? SQLITE_OK : SQLITE_CORRUPT;
        if (rc == SQLITE_OK)
            memcpy(cells_of(&s->deletions) + id * BLOCK_BYTES, block.ptr, BLOCK_BYTES);
    }
    sqlite3_finalize(st);
    return rc == SQLITE_DONE ? 0 : disk_refuse_sqlite(r, rc, "cannot read table deletions");
}

void deletions_free(struct deletions *d)
{
    hf_free(d->cells);
    hf_buf_free(&d->undo);
    *d = (struct deletions){0};
}
