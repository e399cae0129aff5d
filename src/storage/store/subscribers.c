/* subscribers.c: see subscribers.h. Rows are hashed by name alone, so the rows of all nodes for one channel share a
 * bucket. Every change is queued for the writer as one statement.
 *
 * A row's term of the digest is XXH3-128 of (u64 node, u8 kind, u64 count), seeded with the hash of the name. */
#include "store/subscribers.h"
#include "store/internal.h"

#include "base/hash.h"
#include "base/mem.h"

#include <string.h>

#define SEED 0x7375627363726962ull

struct subscriber_row {
    struct hf_table_link link;
    struct hf_list_node in_kind;
    uint64_t node, count;
    uint32_t len;
    uint8_t kind;
    uint8_t name[];
};

static uint64_t hash_of(struct hf_slice name)
{
    return hf_hash64(name.ptr, name.len, SEED);
}

static struct hf_slice name_of(const struct subscriber_row *r)
{
    return hf_slice(r->name, r->len);
}

static bool has_name(const struct subscriber_row *r, unsigned kind, struct hf_slice name)
{
    return r->kind == kind && hf_slice_eq(name_of(r), name);
}

static struct subscriber_row *find(const struct subscribers *t, uint64_t hash, const struct hf_subscribers *row)
{
    struct subscriber_row *r = hf_table_find(&t->table, hash);

    while (r && (r->node != row->node || !has_name(r, row->kind, row->name)))
        r = hf_table_find_next(&r->link);
    return r;
}

/* sign: 1 or -1 */
static void add_to_digest(uint64_t digest[2], const struct subscriber_row *r, uint64_t sign)
{
    uint8_t canon[17];
    struct hf_hash128 h;

    hf_store_u64(canon, r->node);
    canon[8] = r->kind;
    hf_store_u64(canon + 9, r->count);
    h = hf_hash128_seeded(canon, sizeof canon, r->link.hash);
    digest[0] += sign * h.low64;
    digest[1] += sign * h.high64;
}

static struct subscriber_row *insert(struct settings *all, uint64_t hash, const struct hf_subscribers *row)
{
    struct subscribers *t = &all->subscribers;
    struct subscriber_row *r = hf_malloc(sizeof *r + row->name.len);

    *r = (struct subscriber_row){
        .node = row->node, .count = row->count, .len = (uint32_t)row->name.len, .kind = (uint8_t)row->kind};
    if (r->len != 0)
        memcpy(r->name, row->name.ptr, r->len);
    hf_list_prepend(&t->rows[row->kind], &r->in_kind);
    hf_table_add(&t->table, &r->link, hash);
    add_to_digest(all->digest, r, 1);
    return r;
}

static void remove_row(struct hf_store *s, struct subscriber_row *r)
{
    struct subscribers *t = &s->settings.subscribers;

    hf_table_remove(&t->table, &r->link);
    hf_list_remove(&t->rows[r->kind], &r->in_kind);
    add_to_digest(s->settings.digest, r, UINT64_MAX);
    add_to_digest(s->digest, r, UINT64_MAX);
    hf_free(r);
}

void subscribers_free(struct subscribers *t)
{
    for (unsigned kind = 0; kind < HF_SUBSCRIBER_KINDS; kind++)
        HF_LIST_EACH_SAFE (struct subscriber_row, r, &t->rows[kind], in_kind)
            hf_free(r);
    hf_table_free(&t->table);
    *t = (struct subscribers){0};
}

int subscribers_load(const struct refusal *r, struct settings *out)
{
    sqlite3_stmt *st = NULL;
    int64_t is_there = 0;
    int err = 0, rc = disk_query_int(r->db, "SELECT count(*) FROM sqlite_schema WHERE name = 'subscribers'", &is_there);

    if (rc == SQLITE_OK && !is_there)
        return 0;
    if (rc == SQLITE_OK)
        rc = sqlite3_prepare_v2(r->db, "SELECT node, kind, name, count FROM subscribers", -1, &st, NULL);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc,
                                  "cannot read table subscribers");
    while (err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        const void *name = sqlite3_column_blob(st, 2);
        struct hf_subscribers row = {.node = (uint64_t)sqlite3_column_int64(st, 0),
                                     .kind = (unsigned)sqlite3_column_int(st, 1),
                                     .name = hf_slice(name, (size_t)sqlite3_column_bytes(st, 2)),
                                     .count = (uint64_t)sqlite3_column_int64(st, 3)};

        if (row.kind >= HF_SUBSCRIBER_KINDS || row.count == 0)
            err = disk_refuse(r, HF_E_CORRUPT, "table subscribers has an invalid row");
        else
            (void)insert(out, hash_of(row.name), &row);
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(r, rc, "cannot read table subscribers");
    sqlite3_finalize(st);
    return err;
}

/* ---- the interface ------------------------------------------------------------------------------- */

void hf_store_subscribers_put(struct hf_store *s, const struct hf_subscribers *row)
{
    uint64_t hash = hash_of(row->name);
    struct subscriber_row *old;

    if (s->err != 0)
        return;
    HF_ASSERT(s->in_entry);
    HF_ASSERT(!s->cache.undo.is_open);
    HF_ASSERT(row->kind < HF_SUBSCRIBER_KINDS);
    old = find(&s->settings.subscribers, hash, row);
    if ((old ? old->count : 0) == row->count)
        return;
    if (old)
        remove_row(s, old);
    if (row->count == 0) {
        steps_put(&s->table_steps, STMT_SUBSCRIBERS_DELETE, "iib", (int64_t)row->node, (int64_t)row->kind, row->name);
        return;
    }
    add_to_digest(s->digest, insert(&s->settings, hash, row), 1);
    steps_put(&s->table_steps, STMT_SUBSCRIBERS_PUT, "iibi", (int64_t)row->node, (int64_t)row->kind, row->name,
              (int64_t)row->count);
}

void hf_store_subscribers_drop(struct hf_store *s, uint64_t node)
{
    if (s->err != 0)
        return;
    HF_ASSERT(s->in_entry);
    HF_ASSERT(!s->cache.undo.is_open);
    for (unsigned kind = 0; kind < HF_SUBSCRIBER_KINDS; kind++)
        HF_LIST_EACH_SAFE (struct subscriber_row, r, &s->settings.subscribers.rows[kind], in_kind)
            if (r->node == node)
                remove_row(s, r);
    steps_put(&s->table_steps, STMT_SUBSCRIBERS_DROP, "i", (int64_t)node);
}

/* Returns NULL if there is nothing to read. Rows have no versions, so a pausing read depends on the whole state. */
static const struct subscribers *begin_read(struct hf_store *s)
{
    store_worked(s, WORK_FIND);
    if (s->err != 0 || !store_may_read(s))
        return NULL;
    if (store_has_notes(s))
        pauses_note_all(s);
    return s->settings.subscribers.table.n != 0 ? &s->settings.subscribers : NULL;
}

uint64_t hf_store_subscribers_count(struct hf_store *s, unsigned kind, struct hf_slice name)
{
    const struct subscribers *t = begin_read(s);
    uint64_t hash, count = 0;

    if (!t)
        return 0;
    hash = hash_of(name);
    for (const struct subscriber_row *r = hf_table_find(&t->table, hash); r; r = hf_table_find_next(&r->link))
        if (has_name(r, kind, name))
            count += r->count;
    return count;
}

void hf_store_subscribers_visit(struct hf_store *s, unsigned kind,
                                void (*cb)(void *data, const struct hf_subscribers *row), void *data)
{
    const struct subscribers *t = begin_read(s);

    HF_ASSERT(kind < HF_SUBSCRIBER_KINDS);
    if (!t)
        return;
    HF_LIST_EACH (const struct subscriber_row, r, &t->rows[kind], in_kind) {
        store_worked(s, WORK_VISIT_KEY + r->len / WORK_BYTES);
        cb(data, &(struct hf_subscribers){r->node, kind, name_of(r), r->count});
    }
}
