/* tree.c: loads tree nodes into the cache, and finds the path to an item; see tree.h. */
#include "store/tree.h"
#include "store/internal.h"

#include <string.h>

#define SEARCH_WAYS 8u /* each round of a search divides the children into this many parts */

uint64_t tree_position(const struct hf_store *s, struct hf_slice name)
{
    return position_of_name(name, s->key_seed, s->position_mask);
}

/* ---- nodes in the cache -------------------------------------------------------------------------- */

struct hf_slice step_body(const struct step *step)
{
    struct hf_slice value = row_value(step->row);

    return hf_slice(value.ptr + step->base, value.len - step->base - step->tail);
}

/* Creates a detached tree node from its stored bytes and its patch. Returns NULL if the store is poisoned. */
static struct row *node_from(struct hf_store *s, uint64_t id, struct hf_slice bytes)
{
    const struct cell *patch = cache_find_patch(store_cache(s), id);
    struct row *r;

    if (patch && patch->row->present) {
        if (!patch_apply(patch->row, bytes, s->key_seed, &s->leaf)) {
            store_damaged(s, "a node of a collection does not match its pending change");
            return NULL;
        }
        bytes = hf_buf_slice(&s->leaf);
    }
    r = node_new(id, (uint32_t)bytes.len);
    if (bytes.len != 0)
        memcpy(r->canon + CANON_HEADER + row_key_len(r), bytes.ptr, bytes.len);
    return r;
}

static struct row *load_node(struct hf_store *s, uint64_t id)
{
    sqlite3_stmt *st = store_stmt(s, STMT_NODE);
    struct row *r = NULL;

    if (!st)
        return NULL;
    sqlite3_bind_int64(st, 1, (int64_t)id);
    if (store_step(s, STMT_NODE)) {
        r = node_from(s, id, hf_slice(sqlite3_column_blob(st, 0), (size_t)sqlite3_column_bytes(st, 0)));
        store_done(s, STMT_NODE);
    } else {
        store_damaged(s, "a node of a collection is missing");
    }
    return r;
}

struct row *tree_node(struct hf_store *s, uint64_t id, unsigned first)
{
    struct cell *cell = cache_find_node(store_cache(s), id);
    struct row *r;
    struct child sum;

    if (cell && cell->row->present) {
        hf_counter_add(s->stats.hits, 1);
        cell->row->referenced = true;
        return cell->row;
    }
    hf_counter_add(s->stats.misses, 1);
    if (cell) {
        store_damaged(s, "a node of a collection was freed");
        return NULL;
    }
    r = load_node(s, id);
    if (!r)
        return NULL;
    if (!node_sum(row_value(r), true, &sum) || sum.sum.count == 0 || row_value(r).ptr[0] != first) {
        row_free(r);
        store_damaged(s, "a node of a collection is invalid");
        return NULL;
    }
    cache_insert(store_cache(s), r);
    return r;
}

/* ---- finding ------------------------------------------------------------------------------------- */

void step_child(const struct step *parent, uint32_t index, struct child *out)
{
    child_read(node_child_at(step_body(parent), index), out);
}

bool tree_go_down(struct hf_store *s, struct path *p, uint32_t index)
{
    struct step *parent = &p->at[p->n - 1];
    struct hf_slice body = step_body(parent);
    struct row *r = tree_node(s, hf_load_u64(node_child_at(body, index)), body.ptr[0] - 1u);

    if (!r)
        return false;
    parent->index = index;
    p->is_last = p->is_last && index + 1 == node_children(body);
    p->at[p->n++] = (struct step){.row = r};
    return true;
}

bool tree_start(struct hf_store *s, struct row *root, bool by_score, struct path *p)
{
    struct hf_slice value = row_value(root), items, scores, body;

    p->at[0] = (struct step){0};
    p->n = 1;
    p->is_found = false;
    p->is_last = true;
    p->rank = 0;
    if (node_roots(value, row_type(root) == HF_TYPE_ZSET, &items, &scores)) {
        body = by_score && scores.len != 0 ? scores : items; /* a stream has only one tree */
        p->at[0] = (struct step){.row = root,
                                 .base = (uint32_t)(body.ptr - value.ptr),
                                 .tail = (uint32_t)(value.ptr + value.len - (body.ptr + body.len))};
        if (node_has_height(body.ptr[0]) &&
            (node_height(body) == 0 || (body.len > 1 && (body.len - 1) % CHILD_BYTES == 0)))
            return true;
    }
    store_damaged(s, "the root of a collection is invalid");
    return false;
}

static bool is_above_leaf(const struct path *p)
{
    return node_height(step_body(&p->at[p->n - 1])) != 0;
}

/* Returns the last child that begins at or before this position, or else the first. Tree nodes of a large tree are
 * seldom in the CPU cache. A binary search would stall at each step, whereas the loads of one round here overlap. */
static uint32_t child_for(struct hf_slice body, uint64_t position)
{
    uint32_t low = 0, high = node_children(body);

    while (high - low > 1) {
        uint32_t stride = (high - low + SEARCH_WAYS - 1) / SEARCH_WAYS, n_before = 0;

        for (uint32_t i = low + stride; i < high; i += stride)
            n_before += hf_load_u64(node_child_at(body, i) + 8) <= position;
        low += n_before * stride;
        if (high > low + stride)
            high = low + stride;
    }
    return low;
}

static bool open_item(struct hf_store *s, const struct item *item, bool is_kept, struct hf_item *out)
{
    struct cell *cell;
    struct row *r;
    int64_t expires_at_ms;

    out->expires_at_ms = item->expires_at_ms;
    out->position = item->position;
    if (item->outside == 0) {
        out->name = hf_slice(item->name, item->name_len);
        out->value = hf_slice(item->value, item->value_len);
        return true;
    }
    cell = cache_find_node(store_cache(s), item->outside);
    r = cell ? cell->row : load_node(s, item->outside);
    if (!r || brief_refuses(s, r->size > HF_BRIEF_ROW_BYTES))
        return false;
    if (!cell && (!is_kept || r->size > STORE_CLEAN_ROW_MAX)) {
        row_free(s->loaded);
        s->loaded = r;
    } else if (!cell) {
        cache_insert(store_cache(s), r);
    }
    if (item_open(row_value(r), &expires_at_ms, &out->name, &out->value) && out->name.len == item->name_len &&
        out->value.len == item->value_len)
        return true;
    store_damaged(s, "a large item of a collection is invalid");
    return false;
}

bool tree_item(struct hf_store *s, const struct item *item, struct hf_item *out)
{
    return open_item(s, item, true, out);
}

bool tree_item_once(struct hf_store *s, const struct item *item, struct hf_item *out)
{
    return open_item(s, item, false, out);
}

static int compare_name(struct hf_store *s, const struct item *item, struct hf_slice name)
{
    struct hf_item whole;

    return tree_item(s, item, &whole) ? hf_slice_cmp(whole.name, name) : 0;
}

/* The sums of the leaf at the end of the path, which must not be the root of a tree of scores. */
static struct item_sum sum_of_leaf(const struct path *p)
{
    struct child child;

    if (p->n == 1)
        sum_read(row_value(p->at[0].row).ptr, &child.sum);
    else
        step_child(&p->at[p->n - 2], p->at[p->n - 2].index, &child);
    return child.sum;
}

/* Returns the offset of the first item at or after this position in that leaf, and adds to the rank. */
static uint32_t seek_in_leaf(struct path *p, uint64_t position)
{
    struct hf_slice leaf = step_body(&p->at[p->n - 1]);
    enum hf_type type = row_type(p->at[0].row);
    struct item_sum sum;

    if ((type != HF_TYPE_SET && type != HF_TYPE_ZSET) || (p->n == 1 && node_order(leaf) != ORDER_NAMES))
        return item_seek(leaf, position, &p->rank);
    sum = sum_of_leaf(p);
    return member_seek(leaf, &sum, type == HF_TYPE_ZSET, position, &p->rank);
}

/* Searches the leaf at the end of the path. After the last item, only item.at and item.size are set. */
static void find_in_leaf(struct hf_store *s, struct path *p, uint64_t position, const struct hf_slice *name)
{
    struct hf_slice leaf = step_body(&p->at[p->n - 1]);
    uint32_t at = seek_in_leaf(p, position);

    while (item_read(leaf, at, &p->item)) {
        int order = p->item.position < position ? -1 : p->item.position > position;

        if (order == 0 && name)
            order = compare_name(s, &p->item, *name);
        if (order >= 0) {
            p->is_found = order == 0 || !name;
            return;
        }
        at += p->item.size;
        p->rank++;
    }
    p->item.at = at;
    p->item.size = 0;
}

static bool find(struct hf_store *s, struct row *root, uint64_t position, const struct hf_slice *name, struct path *out)
{
    if (!tree_start(s, root, false, out))
        return false;
    while (is_above_leaf(out)) {
        struct hf_slice body = step_body(&out->at[out->n - 1]);

        if (!tree_go_down(s, out, child_for(body, position)))
            return false;
    }
    find_in_leaf(s, out, position, name);
    out->is_found = out->is_found && out->item.position == position;
    out->item.position = position;
    out->item.is_numbered = !name;
    return out->is_found && s->err == 0;
}

bool tree_find(struct hf_store *s, struct row *root, uint64_t position, struct hf_slice name, struct path *out)
{
    return find(s, root, position, &name, out);
}

bool tree_find_number(struct hf_store *s, struct row *root, uint64_t position, struct path *out)
{
    return find(s, root, position, NULL, out);
}

bool tree_find_from(struct hf_store *s, struct row *root, uint64_t position, struct path *out)
{
    if (!tree_start(s, root, false, out))
        return false;
    while (is_above_leaf(out)) {
        struct hf_slice body = step_body(&out->at[out->n - 1]);
        uint32_t i = child_for(body, position);

        if (hf_load_u64(node_child_at(body, i) + 16) < position) /* the whole child precedes the position */
            i++;
        if (i >= node_children(body) || !tree_go_down(s, out, i))
            return false;
    }
    find_in_leaf(s, out, position, NULL);
    return out->is_found;
}

bool tree_find_rank(struct hf_store *s, struct row *root, uint64_t rank, struct path *out)
{
    uint64_t left = rank;
    struct hf_slice leaf;
    uint32_t at;

    if (!tree_start(s, root, row_type(root) == HF_TYPE_ZSET, out))
        return false;
    while (is_above_leaf(out)) {
        const struct step *step = &out->at[out->n - 1];
        uint32_t i = 0, n = node_children(step_body(step));
        uint64_t count;

        while (i < n && (count = hf_load_u64(node_child_at(step_body(step), i) + 24)) <= left) {
            left -= count;
            i++;
        }
        if (i == n || !tree_go_down(s, out, i))
            return false;
    }
    out->rank = left;
    leaf = step_body(&out->at[out->n - 1]);
    if (node_order(leaf) == ORDER_PLACES) {
        struct item_sum sum = sum_of_leaf(out);

        at = element_skip(leaf, &sum, &left);
    } else {
        at = item_skip(leaf, &left);
    }
    out->is_found = left == 0 && item_read(leaf, at, &out->item);
    return out->is_found;
}

/* Ends the path at an insertion point instead of an item. */
static bool end_at_gap(struct path *p, uint32_t at)
{
    p->is_found = false;
    p->item = (struct item){.at = at, .order = node_order(step_body(&p->at[p->n - 1]))};
    return true;
}

bool tree_find_gap(struct hf_store *s, struct row *root, uint64_t rank, struct path *out)
{
    struct hf_slice leaf;
    struct item_sum sum;
    uint32_t at = 1;

    if (!tree_start(s, root, false, out))
        return false;
    sum_read(row_value(root).ptr, &sum);
    while (is_above_leaf(out)) {
        const struct step *step = &out->at[out->n - 1];
        struct child child;
        uint32_t i = 0;

        for (;; i++) {
            step_child(step, i, &child);
            if (rank < child.sum.count || i + 1 == node_children(step_body(step)))
                break;
            rank -= child.sum.count;
        }
        if (!tree_go_down(s, out, i))
            return false;
        sum = child.sum;
    }
    leaf = step_body(&out->at[out->n - 1]);
    if (rank > sum.count) /* past the end: the exact rank is needed to update the leaf's hash incrementally */
        rank = sum.count;
    out->rank = rank;
    if (rank == sum.count) /* the common case */
        return end_at_gap(out, (uint32_t)leaf.len);
    for (; rank != 0 && item_read(leaf, at, &out->item); rank--)
        at += out->item.size;
    return end_at_gap(out, at);
}

/* ---- scores -------------------------------------------------------------------------------------- */

/* Whether the bound is after an item with this score. `item` is read only if the score does not decide. */
static bool is_behind(struct hf_store *s, const struct hf_bound *bound, uint64_t score, const struct item *item)
{
    struct hf_item whole;
    int order;

    if (score != bound->place || !bound->has_name)
        return score < bound->place || (score == bound->place && bound->is_after);
    if (!tree_item(s, item, &whole))
        return false;
    order = hf_slice_cmp(whole.name, bound->name);
    return order < 0 || (order == 0 && bound->is_after);
}

/* The same for the first item of a child. An exact match also returns true. */
static bool is_behind_child(struct hf_store *s, const struct hf_bound *bound, struct hf_slice body, uint32_t index)
{
    struct hf_bound after = *bound;
    unsigned first = body.ptr[0];
    uint64_t score = hf_load_u64(node_child_at(body, index) + 8);
    struct item item;

    after.is_after = bound->is_after || bound->has_name;
    if (score != bound->place || !bound->has_name)
        return is_behind(s, &after, score, NULL);
    while (node_height(body) != 0) {
        const struct row *r = tree_node(s, hf_load_u64(node_child_at(body, index)), --first);

        if (!r)
            return false;
        body = row_value(r);
        index = 0;
    }
    return item_read(body, 1, &item) && is_behind(s, &after, item.position, &item);
}

/* Whether the path ends at the tree's last leaf, and the bound is after its last item. Sets *count to the number of
 * items in that leaf. Streams append there, often with the same score. */
static bool is_behind_all(struct hf_store *s, const struct hf_bound *bound, const struct path *p, uint64_t *count)
{
    struct hf_slice leaf = step_body(&p->at[p->n - 1]);
    struct child child;
    struct item last;
    uint64_t n;

    if (!p->is_last || p->n == 1)
        return false;
    step_child(&p->at[p->n - 2], p->at[p->n - 2].index, &child);
    *count = child.sum.count;
    if (child.last != bound->place)
        return child.last < bound->place;
    n = child.sum.count - 1;
    return item_read(leaf, item_skip(leaf, &n), &last) && last.at + last.size == leaf.len &&
           is_behind(s, bound, last.position, &last);
}

#define TIES_MAX 128u /* that one bisection covers */

/* Skips the item at the end of the path, which the bound is after, and those of the following ones with the bound's
 * score that it is after too. Returns the next offset. All pending entries of a group have the same score. */
static uint32_t skip_ties(struct hf_store *s, const struct hf_bound *bound, struct hf_slice leaf, struct path *p)
{
    uint32_t offsets[TIES_MAX + 1], low = 0;
    uint32_t high = item_list_ties(leaf, p->item.at + p->item.size, bound->place, offsets, TIES_MAX);
    struct item item;

    while (low < high) {
        uint32_t middle = (low + high) / 2;

        if (item_read(leaf, offsets[middle], &item) && is_behind(s, bound, item.position, &item))
            low = middle + 1;
        else
            high = middle;
    }
    p->rank += 1 + low;
    return offsets[low];
}

bool tree_find_bound(struct hf_store *s, struct row *root, const struct hf_bound *bound, struct path *out)
{
    struct hf_item whole;
    struct hf_slice leaf;
    uint32_t at;

    if (!tree_start(s, root, true, out))
        return false;
    while (is_above_leaf(out)) {
        struct hf_slice body = step_body(&out->at[out->n - 1]);
        uint32_t low = 0, high = node_children(body);

        while (high - low > 1) {
            uint32_t middle = (low + high) / 2;

            if (is_behind_child(s, bound, body, middle))
                low = middle;
            else
                high = middle;
        }
        if (s->err != 0 || !tree_go_down(s, out, low))
            return false;
    }
    leaf = step_body(&out->at[out->n - 1]);
    if (is_behind_all(s, bound, out, &out->rank))
        return end_at_gap(out, (uint32_t)leaf.len) && s->err == 0;
    out->rank = 0;
    at = seek_in_leaf(out, bound->place);
    while (item_read(leaf, at, &out->item)) {
        if (!is_behind(s, bound, out->item.position, &out->item)) {
            out->is_found = bound->has_name && !bound->is_after && out->item.position == bound->place &&
                            tree_item(s, &out->item, &whole) && hf_slice_eq(whole.name, bound->name);
            return s->err == 0;
        }
        at = skip_ties(s, bound, leaf, out);
    }
    return end_at_gap(out, at) && s->err == 0;
}

/* ---- expiry, ranks and iteration ----------------------------------------------------------------- */

bool tree_find_due(struct hf_store *s, struct row *root, struct path *out)
{
    int64_t due = row_due(root);
    uint32_t at = 1;

    if (due == 0 || !tree_start(s, root, false, out))
        return false;
    while (is_above_leaf(out)) {
        const struct step *step = &out->at[out->n - 1];
        uint32_t i = 0, n = node_children(step_body(step));
        struct child child;

        for (; i < n; i++) {
            step_child(step, i, &child);
            if (child.sum.due == due)
                break;
        }
        if (i == n) {
            store_damaged(s, "the expiries of a collection are invalid");
            return false;
        }
        if (!tree_go_down(s, out, i))
            return false;
    }
    while ((out->is_found = item_read(step_body(&out->at[out->n - 1]), at, &out->item)) &&
           out->item.expires_at_ms != due)
        at += out->item.size;
    if (!out->is_found)
        store_damaged(s, "the expiries of a collection are invalid");
    return out->is_found;
}

uint64_t tree_rank(const struct path *p)
{
    uint64_t rank = p->rank;

    for (unsigned i = 0; i + 1 < p->n; i++)
        for (uint32_t j = 0; j < p->at[i].index; j++)
            rank += hf_load_u64(node_child_at(step_body(&p->at[i]), j) + 24);
    return rank;
}

bool tree_next(struct path *p)
{
    return item_read(step_body(&p->at[p->n - 1]), p->item.at + p->item.size, &p->item);
}
