/* dropped.c: queues the trees of deleted collections. The key's row is deleted at once, whatever the size of the
 * collection. The references in its root become a row of table `dropped`, and the writer frees the tree nodes later
 * (disk/garbage.c). Those still in the cache are never used again, and are evicted like any other unused row. */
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
