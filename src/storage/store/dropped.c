/* dropped.c: the nodes of collections whose key is gone. The key's row goes at once, whatever the size; what its root
 * refers to becomes a row of table `dropped`, a stack of nodes that are to be freed: the last one goes, and what it
 * refers to takes its place. So the row stays short, and nothing has to be found again after a crash.
 *
 * The writer frees, and only by rows that an earlier transaction has committed: until then a crash brings the
 * collection back (R35). Nothing here is in the log or the digest, and each member frees in its own time. Nodes of a
 * dropped tree that are still in the cache are never asked for again, and leave it like all that is not used. */
#include "store/internal.h"

#include <string.h>

static void put_row(struct hf_store *s, const struct hf_buf *refs)
{
    steps_put(&s->dropped_steps, STMT_DROPPED_PUT, "ib", (int64_t)s->next_dropped++, hf_buf_slice(refs));
}

void dropped_add(struct hf_store *s, const struct row *r)
{
    struct hf_slice items, scores;
    struct hf_buf refs = {0};

    if (s->err != 0 || !type_has_items(row_type(r)) ||
        !node_roots(row_value(r), row_type(r) == HF_TYPE_ZSET, &items, &scores))
        return;
    node_refs(items, &refs);
    node_refs(scores, &refs);
    if (refs.len != 0)
        put_row(s, &refs);
    hf_buf_free(&refs);
}

void dropped_add_child(struct hf_store *s, const struct child *child, uint8_t first)
{
    struct ref ref = ref_of_child(child, first);
    struct hf_buf refs = {0};

    ref_put(&refs, &ref);
    put_row(s, &refs);
    hf_buf_free(&refs);
}

void dropped_add_all(struct hf_store *s)
{
    struct ref ref = {NODE_BELOW, s->next_node, 0};
    struct hf_buf refs = {0};

    if (s->next_node == 1)
        return;
    ref_put(&refs, &ref);
    put_row(s, &refs);
    hf_buf_free(&refs);
}

/* ---- the writer ---------------------------------------------------------------------------------- */

static void write_row(struct hf_writer *w, int64_t id, const struct hf_buf *refs)
{
    enum stmt which = refs->len >= REF_BYTES ? STMT_DROPPED_PUT : STMT_DROPPED_DELETE;
    sqlite3_stmt *st = connection_stmt(&w->c, which);

    if (!st)
        return;
    sqlite3_bind_int64(st, 1, id);
    if (which == STMT_DROPPED_PUT)
        bind_slice(st, 2, hf_buf_slice(refs));
    connection_step(&w->c, which);
}

static uint64_t free_below(struct hf_writer *w, uint64_t id, uint64_t n_max)
{
    sqlite3_stmt *st = connection_stmt(&w->c, STMT_NODES_BELOW);

    if (!st)
        return 0;
    sqlite3_bind_int64(st, 1, (int64_t)id);
    sqlite3_bind_int64(st, 2, (int64_t)n_max);
    connection_step(&w->c, STMT_NODES_BELOW);
    return w->c.err == 0 ? (uint64_t)sqlite3_changes64(w->c.db) : 0;
}

/* Puts what it refers to in its place. */
static void free_one(struct hf_writer *w, const struct ref *ref, struct hf_buf *refs)
{
    sqlite3_stmt *st = ref->height == NODE_ITEM ? NULL : connection_stmt(&w->c, STMT_NODE_GET);

    if (st) {
        sqlite3_bind_int64(st, 1, (int64_t)ref->id);
        if (connection_step(&w->c, STMT_NODE_GET)) {
            node_refs(hf_slice(sqlite3_column_blob(st, 0), (size_t)sqlite3_column_bytes(st, 0)), refs);
            connection_done(&w->c, STMT_NODE_GET);
        }
    }
    st = connection_stmt(&w->c, STMT_NODE_DELETE);
    if (!st)
        return;
    sqlite3_bind_int64(st, 1, (int64_t)ref->id);
    connection_step(&w->c, STMT_NODE_DELETE);
}

/* One row of the table, as far as it goes. */
static uint64_t free_row(struct hf_writer *w, struct hf_buf *refs, uint64_t n_max)
{
    uint64_t n = 0;

    while (n < n_max && refs->len >= REF_BYTES && w->c.err == 0) {
        struct ref ref = ref_read(refs->data + refs->len - REF_BYTES);

        if (ref.height == NODE_BELOW) {
            n += free_below(w, ref.id, n_max - n);
            if (n == n_max)
                break; /* there may be more */
            refs->len -= REF_BYTES;
        } else {
            refs->len -= REF_BYTES;
            free_one(w, &ref, refs);
            n++;
        }
    }
    return n;
}

uint64_t dropped_free(struct hf_writer *w, uint64_t n_max)
{
    struct hf_buf refs = {0};
    uint64_t n = 0;

    while (w->has_garbage && n < n_max && w->c.err == 0) {
        sqlite3_stmt *st = connection_stmt(&w->c, STMT_DROPPED_GET);
        int64_t id;

        sqlite3_bind_int64(st, 1, (int64_t)w->committed_dropped);
        if (!connection_step(&w->c, STMT_DROPPED_GET)) {
            w->has_garbage = false;
            break;
        }
        id = sqlite3_column_int64(st, 0);
        refs.len = 0;
        hf_buf_put(&refs, sqlite3_column_blob(st, 1), (size_t)sqlite3_column_bytes(st, 1));
        connection_done(&w->c, STMT_DROPPED_GET);
        n += free_row(w, &refs, n_max - n);
        write_row(w, id, &refs);
    }
    hf_buf_free(&refs);
    return n;
}
