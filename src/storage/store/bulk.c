/* bulk.c: implements bulk.h. Work and memory are counted beforehand, from the sums of the collection. A change is
 * therefore never stopped halfway, and the counts do not depend on the shape of a tree. */
#include "store/bulk.h"
#include "entry/entry.h"
#include "store/internal.h"

#include "base/util.h"

#define CUT_MIN           8u  /* a cut in the tree of scores costs as much as removing so many members */
#define WORK_SWEPT        3u  /* for each member of a sorted set, whether it is removed or not */
#define WORK_COPIED_BYTES 16u /* bytes per unit, in fresh memory */

/* Returns the row of a collection and its sums, or NULL if the items must be changed one at a time. */
static struct row *find_root(struct hf_store *s, struct hf_slice name, struct item_sum *sum)
{
    struct row *root = hf_store_level(s) >= HF_LEVEL_WORK ? store_fetch(s, name) : NULL;

    if (!root || root->value_len < SUM_BYTES)
        return NULL;
    HF_ASSERT(s->in_entry && hf_type_is_collection(row_type(root)));
    sum_read(row_value(root).ptr, sum);
    return root;
}

/* ---- copies -------------------------------------------------------------------------------------- */

static void copy_trees(struct hf_store *s, struct hf_buf *value, bool is_sorted)
{
    struct hf_slice roots[2];

    if (!node_roots(hf_buf_slice(value), is_sorted, &roots[0], &roots[1]))
        store_damaged(s, "the root of a collection is invalid");
    for (unsigned i = 0; i < 1u + is_sorted && s->err == 0; i++)
        tree_copy_below(s, value->data + (roots[i].ptr - value->data), (uint32_t)roots[i].len);
}

bool hf_store_items_copy(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version)
{
    struct item_sum sum;
    struct row *root = find_root(s, from, &sum);
    struct hf_buf value = {0};
    uint64_t n_trees, hash;
    enum hf_type type;
    struct cell *old;

    if (!root || sum.due != 0)
        return false;
    type = row_type(root);
    n_trees = type == HF_TYPE_ZSET ? 2 : 1;
    store_worked(s, WORK_CHANGE_ITEM + n_trees * (sum.count * WORK_VISIT + sum.bytes / WORK_COPIED_BYTES));
    if (meter_is_on(s))
        meter_count_copy(&s->meter, root);
    if (!store_may_change(s, 0))
        return true;
    hf_buf_put(&value, row_value(root).ptr, root->value_len);
    copy_trees(s, &value, type == HF_TYPE_ZSET);
    to = store_key(s, to);
    hash = hf_store_hash_key(s, to);
    old = store_fetch_for_write(s, hash, to);
    if (s->err == 0) {
        root = items_replace_row(s, hash, to, old, type, version, 0, hf_buf_slice(&value));
        store_add(s, root);
        meter_forget_tree(&s->meter, hash);
        if (meter_is_on(s))
            meter_count_row(&s->meter, root, METERED_VALUE);
    }
    hf_buf_free(&value);
    store_make_room(s, NULL);
    return true;
}

/* ---- ranges of a sorted set ---------------------------------------------------------------------- */

struct member {
    uint64_t score;
    struct hf_buf name;
};

static bool find_member(struct hf_store *s, struct row *root, uint64_t rank, struct member *out)
{
    struct hf_item item;
    struct path p;

    if (!tree_find_rank(s, root, rank, &p) || !tree_item(s, &p.item, &item))
        return false;
    out->score = item.position;
    out->name.len = 0;
    hf_buf_put(&out->name, item.name.ptr, item.name.len);
    return true;
}

static int compare(uint64_t score, struct hf_slice name, const struct member *end)
{
    return score != end->score ? (score > end->score) - (score < end->score)
                               : hf_slice_cmp(name, hf_buf_slice(&end->name));
}

static bool is_between(void *data, const struct hf_item *item)
{
    const struct member *ends = data;
    uint64_t score = item->value.len == SCORE_BYTES ? hf_load_u64(item->value.ptr) : 0;

    return compare(score, item->name, &ends[0]) >= 0 && compare(score, item->name, &ends[1]) <= 0;
}

/* The members are scattered over the tree of names. These two remove them there, by a pass over all leaves or by a
 * search for each, and return the root, which may have moved. */
static struct row *sweep_names(struct hf_store *s, struct row *root, uint64_t rank, uint64_t n)
{
    struct member ends[2] = {0};
    uint64_t cursor = find_member(s, root, rank, &ends[0]) && find_member(s, root, rank + n - 1, &ends[1]) ? 1 : 0;
    struct path p;

    while (cursor != 0 && tree_find_from(s, root, cursor, &p)) {
        cursor = tree_sweep(s, &p, is_between, ends);
        root = p.at[0].row;
        store_make_room(s, root);
    }
    hf_buf_free(&ends[0].name);
    hf_buf_free(&ends[1].name);
    return root;
}

static struct row *search_names(struct hf_store *s, struct row *root, uint64_t rank, uint64_t n)
{
    uint64_t limit_bytes = s->meter.now.limit_bytes;
    struct member m = {0};
    struct path p;

    s->meter.now.limit_bytes = 0; /* the leaves are counted already */
    for (uint64_t i = 0; i < n && find_member(s, root, rank + i, &m); i++) {
        if (!tree_find(s, root, tree_position(s, hf_buf_slice(&m.name)), hf_buf_slice(&m.name), &p))
            break;
        tree_remove(s, &p);
        root = p.at[0].row;
        store_make_room(s, root);
    }
    s->meter.now.limit_bytes = limit_bytes;
    hf_buf_free(&m.name);
    return root;
}

bool hf_store_scores_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n)
{
    struct item_sum sum = {0}, left;
    struct row *root = n >= CUT_MIN ? find_root(s, key, &sum) : NULL;
    uint64_t to_sweep = sum.count * WORK_SWEPT + sum.bytes / WORK_BYTES + n * WORK_VISIT;
    uint64_t to_search = n * (2 * WORK_CHANGE_ITEM + sum.longest / WORK_BYTES);
    struct path p;

    if (!root)
        return false;
    HF_ASSERT(row_type(root) == HF_TYPE_ZSET && n < sum.count && rank + n <= sum.count);
    store_worked(s, CUT_MIN * WORK_CHANGE_ITEM + hf_min_u64(to_sweep, to_search));
    if (meter_is_on(s))
        meter_count_leaves(&s->meter, root, n);
    if (!store_may_change(s, 0))
        return true;
    store_subtract(s, root);
    root = (to_sweep < to_search ? sweep_names : search_names)(s, root, rank, n);
    for (uint64_t rest = n; rest != 0 && s->err == 0; root = p.at[0].row)
        rest -= tree_cut(s, root, rank, rest, &p);
    if (s->err != 0)
        return true;
    sum_read(row_value(root).ptr, &left);
    if (left.count != sum.count - n)
        store_damaged(s, "the two orders of a sorted set have different members");
    items_finish(s, root, version);
    store_make_room(s, NULL);
    return true;
}
