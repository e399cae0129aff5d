/* tree_change.c: changes trees; see tree.h. Every change descends to a tree node and then returns to the root, which is
 * in the key's row. On the way up, settle() updates the sums in each parent, splits tree nodes that are too large, and
 * merges those that are too small. */
#include "store/internal.h"
#include "store/tree.h"

#include "base/mem.h"

#include <string.h>

/* ---- bytes of nodes ------------------------------------------------------------------------------ */

static uint8_t *bytes_of(const struct step *step)
{
    return step->row->canon + CANON_HEADER + row_key_len(step->row) + step->base;
}

/* Creates a changed tree node with these bytes, followed by more_len bytes for the caller to fill. */
static struct row *make_node(struct hf_store *s, const uint8_t *bytes, uint32_t len, uint32_t more_len)
{
    uint64_t *next = s->selected == HF_DATABASE_BROKER ? &s->next_broker_node : &s->next_node;
    struct row *r = node_new((*next)++, 0);

    s->nodes_made++;
    cache_insert(store_cache(s), r);
    r = cache_resize(store_cache(s), r, (uint64_t)len + more_len);
    memcpy(r->canon + CANON_HEADER + row_key_len(r), bytes, len);
    return r;
}

static void free_node(struct hf_store *s, uint64_t id)
{
    struct cell *cell = cache_find_node(store_cache(s), id);

    if (!cell)
        cell = cache_insert(store_cache(s), node_new(id, 0));
    patch_drop(s, cell->row); /* moves no cell */
    dropped_erase_node(s, cell);
}

/* Returns the tree node of a large item, possibly without its bytes. Returns NULL if the id refers to another kind of
 * tree node or a deleted one, which happens only in a damaged tree. */
static struct row *item_node(struct hf_store *s, uint64_t id)
{
    struct cell *cell = cache_find_node(store_cache(s), id);

    if (!cell)
        cell = cache_insert(store_cache(s), node_new(id, 0));
    else if (!cell->row->present || !node_is_item(row_value(cell->row)))
        return NULL;
    return cell->row;
}

static void free_item(struct hf_store *s, uint64_t id)
{
    if (item_node(s, id))
        free_node(s, id);
    else
        store_damaged(s, "a large item of a collection is invalid");
}

static bool is_root_of_scores(const struct step *step)
{
    return step->tail == SCORES_TAIL;
}

/* Replaces n_old bytes of a tree node with n_new bytes. */
static void splice(struct hf_store *s, struct step *step, uint32_t at, uint32_t n_old, const uint8_t *bytes,
                   uint32_t n_new)
{
    uint32_t len = step->row->value_len, from = step->base + at + n_old, rest = len - from;
    struct row *patched = patch_splice(s, step->row, at, n_old, hf_slice(bytes, n_new));

    if (patched) {
        step->row = patched;
        return;
    }
    patch_drop(s, step->row);
    step->row = cache_resize(store_cache(s), step->row, n_new > n_old ? (uint64_t)len + n_new - n_old : len);
    if (rest != 0 && n_new != n_old)
        memmove(bytes_of(step) + at + n_new, bytes_of(step) + at + n_old, rest);
    if (n_new < n_old)
        step->row = cache_resize(store_cache(s), step->row, (uint64_t)len - (n_old - n_new));
    if (n_new != 0)
        memcpy(bytes_of(step) + at, bytes, n_new);
    if (is_root_of_scores(step))
        hf_store_u16(bytes_of(step) + step_body(step).len, (uint16_t)step_body(step).len);
}

static void write_child(struct step *parent, uint32_t index, const struct child *child)
{
    child_write(bytes_of(parent) + 1 + (size_t)index * CHILD_BYTES, child);
}

/* ---- splitting and merging ----------------------------------------------------------------------- */

/* The position of a change in its tree. Growth at an end, as in queues and time series, leaves full tree nodes. */
enum place { AT_START, IN_THE_MIDDLE, AT_END };

static enum place place_of(const struct path *p)
{
    const struct step *last = &p->at[p->n - 1];
    struct hf_slice body = step_body(last);
    bool is_first = p->item.at == 1;

    if (node_order(body) == ORDER_NAMES)
        return IN_THE_MIDDLE;
    if (p->is_last && p->item.at + p->item.size == body.len)
        return AT_END;
    for (unsigned i = 0; i + 1 < p->n && is_first; i++)
        is_first = p->at[i].index == 0;
    return is_first ? AT_START : IN_THE_MIDDLE;
}

/* Returns the length of the tree node if it cannot be split. */
static uint32_t split_inner(struct hf_slice body, enum place place)
{
    uint32_t n = node_children(body);

    if (n < 2)
        return (uint32_t)body.len;
    return 1 + (place == AT_START ? 1 : place == AT_END ? n - 1 : n / 2) * CHILD_BYTES;
}

/* Returns the offset of the right half: near the middle, unless the change was at an end. In a tree of names it is the
 * start of a position. */
static uint32_t split_at(struct hf_slice body, enum place place)
{
    size_t wanted = place == AT_START ? 0 : place == AT_END ? body.len : body.len / 2;
    uint32_t at = 1, best = (uint32_t)body.len;
    uint64_t last = 0;
    struct item item;

    if (node_height(body) != 0)
        return split_inner(body, place);
    for (; item_read(body, at, &item); at += item.size) {
        if (at != 1 && (item.order != ORDER_NAMES || item.position != last)) {
            best = at;
            if (at >= wanted)
                break;
        }
        last = item.position;
    }
    return best;
}

/* Computes the sums of a tree node that is known to be valid. */
static void sum_node(const struct row *r, struct child *out)
{
    bool is_right = node_sum(row_value(r), false, out);

    HF_ASSERT(is_right);
    out->id = (uint64_t)r->rowid;
}

/* Moves the right half of a child to a new tree node. */
static void split(struct hf_store *s, struct step *parent, uint32_t index, struct step *step, enum place place)
{
    struct hf_slice body = step_body(step);
    uint32_t at = split_at(body, place), n = (uint32_t)body.len - at;
    struct row *right;
    struct child child;
    uint8_t bytes[CHILD_BYTES], first = body.ptr[0];

    if (n == 0)
        return;
    right = make_node(s, &first, 1, n); /* moves no other row */
    memcpy(right->canon + CANON_HEADER + row_key_len(right) + 1, body.ptr + at, n);
    splice(s, step, at, n, NULL, 0);
    sum_node(step->row, &child);
    write_child(parent, index, &child);
    sum_node(right, &child);
    child_write(bytes, &child);
    splice(s, parent, 1 + (index + 1) * CHILD_BYTES, 0, bytes, CHILD_BYTES);
}

/* Moves the root's content to a new tree node, and splits that. */
static void grow_root(struct hf_store *s, struct step *root, enum place place)
{
    struct hf_slice body = step_body(root);
    struct step step = {0};
    struct child child;
    uint8_t bytes[1 + CHILD_BYTES];

    if (split_at(body, place) == body.len)
        return;
    bytes[0] = body.ptr[0] + 1;
    step.row = make_node(s, body.ptr, (uint32_t)body.len, 0);
    sum_node(step.row, &child);
    child_write(bytes + 1, &child);
    splice(s, root, 0, (uint32_t)body.len, bytes, sizeof bytes);
    split(s, root, 0, &step, place);
}

/* Replaces the root with its only child, as long as that child fits. */
static void shrink_root(struct hf_store *s, struct step *root)
{
    while (s->err == 0 && node_height(step_body(root)) != 0 && node_children(step_body(root)) == 1) {
        uint64_t id = hf_load_u64(node_child_at(step_body(root), 0));
        struct row *r = tree_node(s, id, step_body(root).ptr[0] - 1u);

        if (!r || r->value_len > s->node_bytes_max)
            return;
        splice(s, root, 0, (uint32_t)step_body(root).len, row_value(r).ptr, r->value_len);
        free_node(s, id);
    }
}

/* Merges a small child with its sibling if both fit into three quarters of a tree node. The margin prevents the next
 * few changes from splitting it again. */
static void merge(struct hf_store *s, struct step *parent, uint32_t index)
{
    uint32_t n = node_children(step_body(parent)), left = index + 1 < n ? index : index - 1;
    unsigned first = step_body(parent).ptr[0] - 1u;
    struct child children[2];
    struct step step = {0};
    struct row *right;

    if (n < 2)
        return;
    for (unsigned i = 0; i < 2; i++)
        step_child(parent, left + i, &children[i]);
    step.row = tree_node(s, children[0].id, first);
    right = step.row ? tree_node(s, children[1].id, first) : NULL;
    if (!right || right == step.row || step.row->value_len + right->value_len > s->node_bytes_max / 4 * 3)
        return;
    splice(s, &step, step.row->value_len, 0, row_value(right).ptr + 1, right->value_len - 1);
    sum_add(node_order(step_body(parent)), &children[0].sum, &children[1].sum);
    children[0].last = children[1].last;
    write_child(parent, left, &children[0]);
    splice(s, parent, 1 + (left + 1) * CHILD_BYTES, CHILD_BYTES, NULL, 0);
    free_node(s, children[1].id);
}

/* ---- up to the root ------------------------------------------------------------------------------ */

/* Describes a change, so that the sums of the ancestors can be updated incrementally, without reading all items and
 * children. */
struct changed {
    const uint64_t *old, *new;     /* hashes of the item that was replaced, inserted or removed; both NULL = several */
    uint64_t rank[HEIGHT_MAX + 1]; /* its rank in the tree node of each step; only in a list */
    struct child leaf;             /* the sums of its leaf, if has_leaf */
    bool has_leaf;
    bool is_sweep; /* the tree nodes to the right have not shrunk yet, so a small one is merged to the left */
    enum place place;
};

/* Updates the hash in `sum`, which has the previous sums of the tree node of step i. */
static bool change_hash(const struct path *p, const struct changed *changed, unsigned i, struct item_sum *sum)
{
    return (changed->old || changed->new) &&
           sum_change_hash(node_order(step_body(&p->at[i])), sum, changed->rank[i], changed->old, changed->new);
}

/* The sums of the changed child before and after the change, regardless of any later split or merge. */
struct part {
    struct item_sum was, is;
};

/* Updates the sums of an inner tree node in `node`, except the hash, without reading every child. */
static bool change_inner(struct hf_slice body, const struct part *part, struct child *node)
{
    node->first = hf_load_u64(node_child_at(body, 0) + 8);
    node->last = hf_load_u64(node_child_at(body, node_children(body) - 1) + 16);
    return sum_change_part(&node->sum, &part->was, &part->is);
}

static void settle_root(struct hf_store *s, struct path *p, const struct changed *changed, const struct part *part)
{
    struct step *root = &p->at[0];
    struct child child = {0};
    bool is_known;

    shrink_root(s, root);
    if (s->err != 0)
        return;
    if (!is_root_of_scores(root)) { /* the key's row has no sums for that tree */
        sum_read(row_value(root->row).ptr, &child.sum);
        is_known = change_hash(p, changed, 0, &child.sum);
        if (p->n == 1 && changed->has_leaf) {
            child = changed->leaf;
        } else if (!(p->n > 1 && is_known && sum_change_part(&child.sum, &part->was, &part->is)) &&
                   !node_sum(step_body(root), is_known, &child)) {
            store_damaged(s, "the root of a collection is invalid");
            return;
        }
        sum_write(bytes_of(root) - SUM_BYTES, &child.sum);
    }
    if (step_body(root).len > s->node_bytes_max)
        grow_root(s, root, changed->place);
}

/* Propagates the change of the tree node at the end of the path up to the root. */
static void settle(struct hf_store *s, struct path *p, const struct changed *changed)
{
    struct child child = {0};
    struct part part = {0};

    for (unsigned i = p->n - 1; i != 0 && s->err == 0; i--) {
        struct step *step = &p->at[i], *parent = &p->at[i - 1];
        uint32_t len = step->row->value_len;
        struct item_sum was;
        bool is_known;

        step_child(parent, parent->index, &child);
        was = child.sum;
        if (len == 1) { /* empty */
            part = (struct part){.was = was};
            free_node(s, (uint64_t)step->row->rowid);
            splice(s, parent, 1 + parent->index * CHILD_BYTES, CHILD_BYTES, NULL, 0);
            continue;
        }
        is_known = change_hash(p, changed, i, &child.sum);
        if (i + 1 == p->n && changed->has_leaf) {
            child = changed->leaf;
        } else if (!(i + 1 < p->n && is_known && change_inner(row_value(step->row), &part, &child)) &&
                   !node_sum(row_value(step->row), is_known, &child)) {
            store_damaged(s, "a node of a collection is invalid");
            return;
        }
        part = (struct part){was, child.sum};
        parent->row = cache_resize(store_cache(s), parent->row, parent->row->value_len);
        write_child(parent, parent->index, &child);
        if (len > s->node_bytes_max)
            split(s, parent, parent->index, step, changed->place);
        else if (len < s->node_bytes_max / 4)
            merge(s, parent, parent->index - (changed->is_sweep && parent->index != 0));
    }
    if (s->err == 0)
        settle_root(s, p, changed, &part);
}

/* Call before the leaf at the end of the path changes. The hashes are borrowed. */
static void expect(const struct path *p, const uint64_t *old, const uint64_t *new, struct changed *out)
{
    enum tree_order order = node_order(step_body(&p->at[p->n - 1]));
    uint64_t rank = p->rank;

    out->old = old;
    out->new = new;
    out->is_sweep = false;
    out->place = IN_THE_MIDDLE;
    for (unsigned i = p->n; i-- != 0;) {
        out->rank[i] = rank;
        if (order != ORDER_PLACES || i == 0)
            continue;
        for (uint32_t k = 0; k < p->at[i - 1].index; k++)
            rank += hf_load_u64(node_child_at(step_body(&p->at[i - 1]), k) + 24);
    }
    out->has_leaf = false;
    if (p->n > 1)
        step_child(&p->at[p->n - 2], p->at[p->n - 2].index, &out->leaf);
    else if (is_root_of_scores(&p->at[0]))
        return;
    else
        sum_read(row_value(p->at[0].row).ptr, &out->leaf.sum);
    out->has_leaf = sum_change_hash(order, &out->leaf.sum, p->rank, old, new);
}

/* Stores a large item in its previous tree node `old`, or in a new one if that is 0. Returns the id. */
static uint64_t keep_outside(struct hf_store *s, uint64_t old, const struct hf_item *item, uint8_t kind,
                             uint64_t hash[2])
{
    uint32_t len = (uint32_t)(1 + CANON_ITEM + item->name.len + item->value.len);
    struct row *r = old != 0 ? item_node(s, old) : make_node(s, &kind, 1, len - 1);
    uint8_t *p;

    if (!r) {
        store_damaged(s, "a large item of a collection is invalid");
        return old;
    }
    r = cache_resize(store_cache(s), r, len);
    p = r->canon + CANON_HEADER + row_key_len(r);
    p[0] = kind;
    hf_store_u64(p + 1, (uint64_t)item->expires_at_ms);
    hf_store_u32(p + 9, (uint32_t)item->name.len);
    p += 1 + CANON_ITEM;
    if (item->name.len != 0)
        memcpy(p, item->name.ptr, item->name.len);
    if (item->value.len != 0)
        memcpy(p + item->name.len, item->value.ptr, item->value.len);
    item_hash_canon(hf_slice(row_value(r).ptr + 1, len - 1), hash);
    return (uint64_t)r->rowid;
}

void tree_put(struct hf_store *s, struct path *p, const struct hf_item *item)
{
    struct item new = {.position = p->item.position,
                       .expires_at_ms = item->expires_at_ms,
                       .order = node_order(step_body(&p->at[p->n - 1])),
                       .name_len = (uint32_t)item->name.len,
                       .value_len = (uint32_t)item->value.len,
                       .name = item->name.ptr,
                       .value = item->value.ptr};
    uint64_t hash[2], old_hash[2], outside = 0;
    const struct item old = p->item;
    struct changed changed;
    uint32_t old_size = 0;

    if (meter_is_on(s))
        meter_count_item(&s->meter, p, item);
    if (new.order == ORDER_NAMES)
        new.is_numbered = p->item.is_numbered;
    else if (new.order == ORDER_SCORES)
        new.position = hf_load_u64(item->value.ptr);
    if (p->is_found) {
        item_hash(&p->item, old_hash);
        old_size = p->item.size;
        outside = p->item.outside;
    }
    if (item->name.len + item->value.len > s->node_bytes_max / 4)
        new.outside = keep_outside(s, outside, item, node_of_item(&new), new.hash);
    else if (outside != 0)
        free_item(s, outside);
    item_hash(&new, hash);
    expect(p, p->is_found ? old_hash : NULL, hash, &changed);
    s->item.len = 0;
    item_write(&s->item, &new);
    splice(s, &p->at[p->n - 1], p->item.at, old_size, s->item.data, (uint32_t)s->item.len);
    p->item.size = (uint32_t)s->item.len;
    changed.place = place_of(p);
    changed.has_leaf =
        changed.has_leaf && leaf_change(step_body(&p->at[p->n - 1]), p->is_found ? &old : NULL, &new, &changed.leaf);
    settle(s, p, &changed);
}

void tree_remove(struct hf_store *s, struct path *p)
{
    const struct item old = p->item;
    struct changed changed;
    uint64_t hash[2];

    HF_ASSERT(p->is_found);
    if (meter_is_on(s))
        meter_count_item(&s->meter, p, NULL);
    item_hash(&p->item, hash);
    expect(p, hash, NULL, &changed);
    if (p->item.outside != 0)
        free_item(s, p->item.outside);
    splice(s, &p->at[p->n - 1], p->item.at, p->item.size, NULL, 0);
    changed.has_leaf = changed.has_leaf && leaf_change(step_body(&p->at[p->n - 1]), &old, NULL, &changed.leaf);
    settle(s, p, &changed);
}

/* ---- ranges -------------------------------------------------------------------------------------- */

/* Removes at most n_max items from the leaf at the end of the path, from this rank on. Returns their number. */
static uint64_t cut_leaf(struct hf_store *s, struct path *p, uint64_t from, uint64_t n_max)
{
    struct hf_slice leaf = step_body(&p->at[p->n - 1]);
    uint32_t at = 1, first;
    uint64_t n = 0;
    struct item item;

    for (; from != 0 && item_read(leaf, at, &item); from--)
        at += item.size;
    first = at;
    for (; n < n_max && item_read(leaf, at, &item); n++) {
        if (item.outside != 0)
            free_item(s, item.outside); /* moves no other row */
        at += item.size;
    }
    splice(s, &p->at[p->n - 1], first, at - first, NULL, 0);
    return n;
}

uint64_t tree_cut(struct hf_store *s, struct row *root, uint64_t rank, uint64_t n, struct path *p)
{
    const struct changed changed = {.place = IN_THE_MIDDLE};
    uint64_t n_cut = 0;

    if (!tree_start(s, root, true, p))
        return 0;
    while (n_cut == 0 && node_height(step_body(&p->at[p->n - 1])) != 0) {
        struct step *step = &p->at[p->n - 1];
        struct child child;
        uint32_t i = 0;

        for (;; i++) {
            if (i == node_children(step_body(step))) {
                store_damaged(s, "the counts of a collection are invalid");
                return 0;
            }
            step_child(step, i, &child);
            if (rank < child.sum.count)
                break;
            rank -= child.sum.count;
        }
        if (rank == 0 && child.sum.count <= n) { /* the whole subtree: it is freed later, as when a key is deleted */
            dropped_add_child(s, &child, step_body(step).ptr[0] - 1);
            splice(s, step, 1 + i * CHILD_BYTES, CHILD_BYTES, NULL, 0);
            n_cut = child.sum.count;
        } else if (!tree_go_down(s, p, i)) {
            return 0;
        }
    }
    if (n_cut == 0)
        n_cut = cut_leaf(s, p, rank, n);
    settle(s, p, &changed);
    return s->err == 0 ? n_cut : 0;
}

uint64_t tree_sweep(struct hf_store *s, struct path *p, hf_store_item_cb is_removed, void *data)
{
    struct step *leaf = &p->at[p->n - 1];
    uint64_t removed[2] = {0}, hash[2], position;
    uint32_t first = p->item.at, n_bytes = (uint32_t)step_body(leaf).len - first;
    struct hf_item whole;

    s->item.len = 0;
    do {
        position = p->item.position;
        if (!tree_item_once(s, &p->item, &whole))
            return 0;
        if (!is_removed(data, &whole)) {
            hf_buf_put(&s->item, step_body(leaf).ptr + p->item.at, p->item.size);
            continue;
        }
        item_hash(&p->item, hash);
        removed[0] += hash[0];
        removed[1] += hash[1];
        if (p->item.outside != 0)
            free_item(s, p->item.outside); /* moves no other row */
    } while (tree_next(p));
    if (s->item.len != n_bytes) {
        splice(s, leaf, first, n_bytes, s->item.data, (uint32_t)s->item.len);
        /* The hash of a tree of names is a sum, so all that were removed count as one item. */
        settle(s, p, &(struct changed){.old = removed, .is_sweep = true, .place = IN_THE_MIDDLE});
    }
    return p->is_last || s->err != 0 ? 0 : position + 1;
}

/* ---- copies -------------------------------------------------------------------------------------- */

#define OUTSIDE_REF_BYTES 24u /* the id and the hash, with which a large item ends in its leaf */

void tree_copy_below(struct hf_store *s, uint8_t *bytes, uint32_t len)
{
    struct hf_slice body = hf_slice(bytes, len);
    struct hf_item whole;
    struct item item;

    for (uint32_t at = 1; node_height(body) == 0 && item_read(body, at, &item); at += item.size) {
        if (item.outside != 0 && tree_item_once(s, &item, &whole))
            hf_store_u64(bytes + at + item.size - OUTSIDE_REF_BYTES,
                         keep_outside(s, 0, &whole, node_of_item(&item), item.hash));
    }
    for (uint32_t at = 1; node_height(body) != 0 && at + CHILD_BYTES <= len && s->err == 0; at += CHILD_BYTES) {
        const struct row *from = tree_node(s, hf_load_u64(bytes + at), bytes[0] - 1u);
        struct step copy = {.row = from ? make_node(s, row_value(from).ptr, from->value_len, 0) : NULL};

        if (!copy.row)
            return;
        hf_store_u64(bytes + at, (uint64_t)copy.row->rowid);
        store_make_room(s, NULL); /* the copies are changed rows, so they stay */
        tree_copy_below(s, bytes_of(&copy), copy.row->value_len);
    }
}

/* ---- invariants ---------------------------------------------------------------------------------- */

static void check_node(struct hf_store *s, struct hf_slice body, const struct child *expected)
{
    struct child sum = {0};
    bool is_right = node_sum(body, false, &sum);

    HF_ASSERT(is_right);
    HF_ASSERT(memcmp(&sum.sum, &expected->sum, offsetof(struct item_sum, longest)) == 0);
    HF_ASSERT(sum.sum.longest == expected->sum.longest);
    if (expected->id != 0)
        HF_ASSERT(sum.first == expected->first && sum.last == expected->last && sum.sum.count != 0);
    HF_ASSERT(body.len <= s->node_bytes_max || s->position_mask != (1ull << POSITION_BITS) - 1);
    for (uint32_t i = 0; node_height(body) != 0 && i < node_children(body); i++) {
        struct child child;
        struct row *r;

        child_read(node_child_at(body, i), &child);
        r = tree_node(s, child.id, body.ptr[0] - 1u);
        HF_ASSERT(r);
        check_node(s, row_value(r), &child);
    }
}

void tree_check(struct hf_store *s, struct row *root)
{
    struct hf_slice items, scores;
    struct child expected = {0};
    bool is_right = node_roots(row_value(root), row_type(root) == HF_TYPE_ZSET, &items, &scores);

    HF_ASSERT(is_right);
    sum_read(row_value(root).ptr, &expected.sum);
    check_node(s, items, &expected);
    if (scores.len != 0) /* the second tree has the same items */
        check_node(s, scores, &expected);
}
