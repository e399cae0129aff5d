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
