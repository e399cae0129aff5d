/* subscribers.c: see subscribers.h. Rows are hashed by name alone, so the rows of all nodes for one channel share a
 * bucket. Every change is queued for the writer as one statement.
 *
 * A row's term of the digest is XXH3-128 of (u64 node, u8 kind, u64 count), seeded with the hash of the name. */
#include "store/subscribers.h"
#include "store/internal.h"

#include "base/hash.h"
#include "base/mem.h"
#include "store/realms.h"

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

/* The rows of one kind in one realm other than the root. */
struct subscriber_group {
    struct hf_table_link link;
    struct hf_list rows;
    uint64_t realm;
    unsigned kind;
};

static struct subscriber_group *find_group(const struct subscribers *t, uint64_t realm, unsigned kind)
{
    struct subscriber_group *g = hf_table_find(&t->realms, hf_hash64(&realm, sizeof realm, kind));

    while (g && (g->realm != realm || g->kind != kind))
        g = hf_table_find_next(&g->link);
    return g;
}

static struct subscriber_group *open_group(struct subscribers *t, const struct subscriber_row *r)
{
    uint64_t realm = hf_load_u64(r->name);
    struct subscriber_group *g = find_group(t, realm, r->kind);

    if (g)
        return g;
    g = hf_malloc(sizeof *g);
    *g = (struct subscriber_group){.realm = realm, .kind = r->kind};
    hf_table_add(&t->realms, &g->link, hf_hash64(&realm, sizeof realm, r->kind));
    return g;
}

static void free_row(struct subscribers *t, struct subscriber_row *r)
{
    struct subscriber_group *g = r->kind >= HF_SUBSCRIBER_KINDS ? open_group(t, r) : NULL;

    hf_table_remove(&t->table, &r->link);
    hf_list_remove(g ? &g->rows : &t->rows[r->kind], &r->in_kind);
    hf_free(r);
    if (g && hf_list_is_empty(&g->rows)) {
        hf_table_remove(&t->realms, &g->link);
        hf_free(g);
    }
}

bool hf_subscribers_are_valid(const struct hf_subscribers *row)
{
    return row->kind < HF_SUBSCRIBER_KINDS ||
           (row->kind < 2 * HF_SUBSCRIBER_KINDS && row->name.len >= sizeof(uint64_t));
}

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
    hf_list_prepend(row->kind < HF_SUBSCRIBER_KINDS ? &t->rows[row->kind] : &open_group(t, r)->rows, &r->in_kind);
    hf_table_add(&t->table, &r->link, hash);
    add_to_digest(all->digest, r, 1);
    return r;
}

static void remove_row(struct hf_store *s, struct subscriber_row *r)
{
    add_to_digest(s->settings.digest, r, UINT64_MAX);
    add_to_digest(s->digest, r, UINT64_MAX);
    free_row(&s->settings.subscribers, r);
}

void subscribers_free(struct subscribers *t)
{
    for (struct subscriber_row *r = hf_table_first(&t->table), *next; r; r = next) {
        next = hf_table_next(&t->table, &r->link);
        free_row(t, r);
    }
    hf_table_free(&t->realms);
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

        if (!hf_subscribers_are_valid(&row) || row.count == 0)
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
    HF_ASSERT(hf_subscribers_are_valid(row));
    old = find(&s->settings.subscribers, hash, row);
    if ((old ? old->count : 0) == row->count)
        return;
    pauses_touch_id(s, NOTED_SUBSCRIBERS);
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
    pauses_touch_id(s, NOTED_SUBSCRIBERS);
    for (struct subscriber_row *r = hf_table_first(&s->settings.subscribers.table), *next; r; r = next) {
        next = hf_table_next(&s->settings.subscribers.table, &r->link);
        if (r->node == node)
            remove_row(s, r);
    }
    steps_put(&s->table_steps, STMT_SUBSCRIBERS_DROP, "i", (int64_t)node);
}

/* Returns NULL if there is nothing to read. */
static const struct subscribers *begin_read(struct hf_store *s)
{
    store_worked(s, WORK_FIND);
    if (s->err != 0 || !store_may_read(s))
        return NULL;
    if (store_has_notes(s))
        pauses_note_id(s, NOTED_SUBSCRIBERS);
    return s->settings.subscribers.table.n != 0 ? &s->settings.subscribers : NULL;
}

uint64_t hf_store_subscribers_count(struct hf_store *s, unsigned kind, struct hf_slice name)
{
    const struct subscribers *t = begin_read(s);
    uint64_t hash, count = 0;
    struct hf_buf stored = {0};

    if (!t)
        return 0;
    if (hf_store_entered(s) != 0) {
        hf_buf_put_u64(&stored, hf_store_entered(s));
        hf_buf_put(&stored, name.ptr, name.len);
        name = hf_buf_slice(&stored);
        kind += HF_SUBSCRIBER_KINDS;
    }
    hash = hash_of(name);
    for (const struct subscriber_row *r = hf_table_find(&t->table, hash); r; r = hf_table_find_next(&r->link))
        if (has_name(r, kind, name))
            count += r->count;
    hf_buf_free(&stored);
    return count;
}

void hf_store_subscribers_visit(struct hf_store *s, unsigned kind,
                                void (*cb)(void *data, const struct hf_subscribers *row), void *data)
{
    const struct subscribers *t = begin_read(s);
    uint64_t realm = hf_store_entered(s);
    const struct subscriber_group *g = t && realm != 0 ? find_group(t, realm, HF_SUBSCRIBER_KINDS + kind) : NULL;
    size_t skipped = g ? sizeof realm : 0;

    HF_ASSERT(kind < HF_SUBSCRIBER_KINDS);
    if (!t || (realm != 0 && !g))
        return;
    HF_LIST_EACH (const struct subscriber_row, r, g ? &g->rows : &t->rows[kind], in_kind) {
        store_worked(s, WORK_VISIT_KEY + r->len / WORK_BYTES);
        cb(data, &(struct hf_subscribers){r->node, kind, hf_slice(r->name + skipped, r->len - skipped), r->count});
    }
}
