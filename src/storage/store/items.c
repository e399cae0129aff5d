/* items.c: implements items.h, and keeps the row of a collection consistent with its tree. */
#include "store/internal.h"

#include "base/invariant.h"
#include "base/mem.h"
#include "store/deletions.h"

#include <string.h>

/* Callers do not see a long string as a collection. */
static bool is_collection(const struct hf_store *s, const struct row *r)
{
    return type_has_items(row_type(r)) && row_type(r) != HF_TYPE_LONG && store_is_live(s, row_expires(r));
}

/* Returns the row of a live collection, for reading. Rows that the previous call loaded may be evicted here. */
static struct row *find_root(struct hf_store *s, struct hf_slice key)
{
    struct row *r;

    if (!store_may_read(s))
        return NULL;
    store_make_room(s, NULL);
    r = store_fetch(s, key);
    return r && is_collection(s, r) ? r : NULL;
}

/* Whether its items have a score or a place. */
static bool is_by_place(const struct row *root)
{
    return row_type(root) == HF_TYPE_ZSET || row_type(root) == HF_TYPE_STREAM;
}

static bool item_is_live(const struct hf_store *s, const struct item *item)
{
    return item->expires_at_ms == 0 || !store_is_overdue(s, item->expires_at_ms);
}

/* ---- reading ------------------------------------------------------------------------------------- */

/* Reads the item at the end of the path for a caller. A visit looks up the key again for each leaf, and the number of
 * leaves differs between nodes, so each item pays a part of that. */
static bool show_item(struct hf_store *s, const struct path *p, struct hf_item *out)
{
    store_charge(s, ((uint64_t)p->item.name_len + p->item.value_len + row_key_len(p->at[0].row) / 8) / WORK_BYTES);
    return tree_item(s, &p->item, out);
}

/* Reads the score of the item that the path has found by name. */
static bool read_score(struct hf_store *s, const struct path *p, double *score)
{
    struct hf_item item;

    if (!tree_item(s, &p->item, &item))
        return false;
    if (item.value.len == SCORE_BYTES) {
        *score = hf_item_score(&item);
        return true;
    }
    store_damaged(s, "a member of a sorted set has no score");
    return false;
}

bool hf_store_items_info(struct hf_store *s, struct hf_slice key, struct hf_items_info *out)
{
    const struct row *root = find_root(s, key);
    struct item_sum sum;

    store_worked_on(s, key, WORK_FIND, 0);
    if (!root || root->value_len < SUM_BYTES)
        return false;
    sum_read(row_value(root).ptr, &sum);
    *out = (struct hf_items_info){sum.count, sum.bytes, sum.longest, sum.due};
    return true;
}

uint64_t hf_store_items(struct hf_store *s, struct hf_slice key)
{
    struct hf_items_info info;

    return hf_store_items_info(s, key, &info) ? info.count : 0;
}

bool hf_store_item_get(struct hf_store *s, struct hf_slice key, struct hf_slice name, struct hf_item *out)
{
    struct row *root = find_root(s, key);
    struct path p;

    store_worked_on(s, key, WORK_FIND_ITEM, name.len);
    return root && tree_find(s, root, tree_position(s, name), name, &p) && item_is_live(s, &p.item) &&
           show_item(s, &p, out);
}

bool hf_store_item_at(struct hf_store *s, struct hf_slice key, uint64_t rank, struct hf_item *out)
{
    struct row *root = find_root(s, key);
    struct path p;

    store_worked_on(s, key, WORK_FIND_ITEM, 0);
    return root && tree_find_rank(s, root, rank, &p) && item_is_live(s, &p.item) && show_item(s, &p, out);
}

bool hf_store_item_rank(struct hf_store *s, struct hf_slice key, struct hf_slice name, uint64_t *rank)
{
    struct row *root = find_root(s, key);
    struct hf_bound bound = {.name = name, .has_name = true};
    struct path p;
    double score;

    store_worked_on(s, key, 2 * WORK_FIND_ITEM, 2 * name.len);
    if (!root || !tree_find(s, root, tree_position(s, name), name, &p) || !item_is_live(s, &p.item))
        return false;
    if (row_type(root) == HF_TYPE_ZSET) {
        if (!read_score(s, &p, &score))
            return false;
        bound.place = hf_score_order(score);
        if (!tree_find_bound(s, root, &bound, &p))
            return false;
    }
    *rank = tree_rank(&p);
    return true;
}

/* Visits the items of one leaf from the path's item on. Returns the next cursor; 0 = finished. */
static uint64_t visit_leaf(struct hf_store *s, struct path *p, uint64_t *left, hf_store_item_cb cb, void *data)
{
    uint64_t position;

    do {
        bool go_on = true;

        position = p->item.position;
        if (item_is_live(s, &p->item)) {
            struct hf_item item;

            if (!show_item(s, p, &item))
                return 0;
            store_worked(s, WORK_VISIT);
            go_on = cb(data, &item);
            *left = go_on && *left != 0 ? *left - 1 : 0;
        } else {
            store_charge(s, 1);
        }
        if (!tree_next(p))
            return p->is_last ? 0 : position + 1;
        if (!go_on || (*left == 0 && p->item.position != position))
            return p->item.position == position ? position : position + 1;
    } while (true);
}

uint64_t hf_store_items_visit(struct hf_store *s, struct hf_slice key, uint64_t cursor, uint64_t count,
                              hf_store_item_cb cb, void *data)
{
    struct path p;

    store_worked_on(s, key, WORK_FIND_ITEM, 0);
    do {
        struct row *root = find_root(s, key);

        if (!root || !tree_find_from(s, root, cursor, &p))
            return 0;
        cursor = visit_leaf(s, &p, &count, cb, data);
    } while (cursor != 0 && count != 0 && s->err == 0);
    return s->err == 0 ? cursor : 0;
}

/* Visits the items of one leaf from the path's item on. Returns their number, and cb's last result in *go_on. */
static uint64_t see_on(struct hf_store *s, struct path *p, uint64_t n_max, hf_store_item_cb cb, void *data, bool *go_on)
{
    struct hf_item item;
    uint64_t n = 0;

    do {
        if (!show_item(s, p, &item))
            return 0;
        store_worked(s, WORK_VISIT);
        *go_on = cb(data, &item);
    } while (++n < n_max && *go_on && tree_next(p));
    return n;
}

#define LEAF_ITEMS_MAX (NODE_BYTES_MAX / 3 + 1) /* an item has at least three bytes */

/* The same towards the start of the leaf. Items can only be read forwards, so their offsets are collected first. */
static uint64_t see_back(struct hf_store *s, struct path *p, uint64_t n_max, hf_store_item_cb cb, void *data,
                         bool *go_on)
{
    struct hf_slice leaf = step_body(&p->at[p->n - 1]);
    uint32_t at[LEAF_ITEMS_MAX], n_before = 0, last = p->item.at;
    struct hf_item item;
    uint64_t n = 0;

    for (uint32_t next = 1; next < last && n_before < LEAF_ITEMS_MAX && item_read(leaf, next, &p->item); n_before++) {
        at[n_before] = next;
        next += p->item.size;
    }
    for (; n < n_max && *go_on; n++) {
        if (n != 0) {
            if (n_before == 0)
                break;
            last = at[--n_before];
        }
        if (!item_read(leaf, last, &p->item) || !show_item(s, p, &item))
            return 0;
        store_worked(s, WORK_VISIT);
        *go_on = cb(data, &item);
    }
    return n;
}

void hf_store_items_walk(struct hf_store *s, struct hf_slice key, uint64_t rank, uint64_t n, bool is_back,
                         hf_store_item_cb cb, void *data)
{
    bool go_on = true;

    store_worked_on(s, key, WORK_FIND_ITEM, 0);
    while (n != 0 && go_on && s->err == 0) {
        struct row *root = find_root(s, key);
        uint64_t n_seen;
        struct path p;

        if (!root || !tree_find_rank(s, root, rank, &p))
            return;
        HF_ASSERT(row_type(root) == HF_TYPE_LIST || is_by_place(root));
        n_seen = (is_back ? see_back : see_on)(s, &p, n, cb, data, &go_on);
        if (n_seen == 0 || (is_back && n_seen > rank))
            return;
        n -= n_seen;
        rank = is_back ? rank - n_seen : rank + n_seen;
    }
}

uint64_t hf_store_items_before(struct hf_store *s, struct hf_slice key, const struct hf_bound *bound)
{
    struct row *root = find_root(s, key);
    struct path p;

    store_worked_on(s, key, WORK_FIND_ITEM, bound->name.len);
    if (!root)
        return 0;
    HF_ASSERT(is_by_place(root));
    return tree_find_bound(s, root, bound, &p) ? tree_rank(&p) : 0;
}

/* ---- writing ------------------------------------------------------------------------------------- */

void items_finish(struct hf_store *s, struct row *root, uint64_t version)
{
    struct item_sum sum;

    if (s->err != 0)
        return;
    sum_read(row_value(root).ptr, &sum);
    if (sum.count == 0)
        store_erase(s, cache_cell_of(store_cache(s), root));
    else
        store_add(s, cache_set(store_cache(s), cache_cell_of(store_cache(s), root), version, row_expires(root),
                               row_type(root), NULL));
}

struct row *items_replace_row(struct hf_store *s, uint64_t hash, struct hf_slice key, struct cell *old,
                              enum hf_type type, uint64_t version, int64_t expires, struct hf_slice value)
{
    if (old) {
        store_subtract(s, old->row);
        dropped_add(s, old->row);
    } else {
        old = store_create(s, hash, key, value.len);
    }
    s->has_absent = false;
    return cache_set(store_cache(s), old, version, expires, type, &value);
}

struct row *items_make_root(struct hf_store *s, uint64_t hash, struct hf_slice key, struct cell *old, enum hf_type type,
                            uint64_t version, int64_t expires)
{
    uint8_t empty[SUM_BYTES + 2 + SCORES_TAIL] = {0};
    size_t n = SUM_BYTES + 1;

    if (type == HF_TYPE_LIST)
        empty[SUM_BYTES] = ORDER_PLACES;
    if (type == HF_TYPE_STREAM)
        empty[SUM_BYTES] = ORDER_SCORES;
    if (type == HF_TYPE_ZSET) {
        empty[n++] = ORDER_SCORES;
        hf_store_u16(empty + n, 1);
        n += SCORES_TAIL;
    }
    return items_replace_row(s, hash, key, old, type, version, expires, hf_slice(empty, n));
}

/* Returns the root of a collection that is about to change, or of a new one, or NULL if the store is poisoned. The root
 * is subtracted from the state until items_finish. */
static struct row *open_root(struct hf_store *s, struct hf_slice name, enum hf_type type, uint64_t version,
                             uint64_t item_bytes)
{
    struct hf_slice key = store_key(s, name);
    uint64_t hash = hf_store_hash_key(s, key);
    struct cell *cell;

    if (!store_may_change(s, item_bytes))
        return NULL;
    HF_ASSERT(s->in_entry);
    cell = store_fetch_for_write(s, hash, key);
    if (s->err != 0)
        return NULL;
    if (!cell || !store_is_live(s, row_expires(cell->row)))
        return items_make_root(s, hash, key, cell, type, version, 0);
    HF_ASSERT(row_type(cell->row) == type);
    store_subtract(s, cell->row);
    return cell->row;
}

static void close_root(struct hf_store *s, const struct path *p, uint64_t version)
{
    items_finish(s, p->at[0].row, version);
    store_make_room(s, NULL);
}

bool hf_store_item_put(struct hf_store *s, struct hf_slice key, enum hf_type type, uint64_t version,
                       const struct hf_item *item)
{
    struct row *root = open_root(s, key, type, version, item->name.len + item->value.len);
    struct path p;
    bool is_new;

    store_worked_on(s, key, WORK_CHANGE_ITEM, 2 * (item->name.len + item->value.len));
    if (!root)
        return false;
    HF_ASSERT(type == HF_TYPE_HASH || type == HF_TYPE_SET);
    HF_INVARIANT(type == HF_TYPE_HASH || item->value.len == 0); /* member_seek relies on it */
    HF_ASSERT(item->expires_at_ms >= 0);
    HF_ASSERT(item->name.len + item->value.len <= HF_ITEM_BYTES_MAX);
    s->expiries_set += item->expires_at_ms != 0;
    is_new = !tree_find(s, root, tree_position(s, item->name), item->name, &p) || !item_is_live(s, &p.item);
    if (s->err != 0)
        return false;
    tree_put(s, &p, item);
    close_root(s, &p, version);
    return is_new;
}

/* Removes the member from the tree of scores. */
static bool remove_score(struct hf_store *s, struct path *p, struct hf_slice name, double score)
{
    struct hf_bound bound = {.place = hf_score_order(score), .name = name, .has_name = true};

    if (s->err != 0 || !tree_find_bound(s, p->at[0].row, &bound, p))
        return false;
    if (!p->is_found) {
        store_damaged(s, "a member of a sorted set is missing from the order by score");
        return false;
    }
    tree_remove(s, p);
    return s->err == 0;
}

bool hf_store_score_put(struct hf_store *s, struct hf_slice key, uint64_t version, struct hf_slice name, double score)
{
    struct row *root = open_root(s, key, HF_TYPE_ZSET, version, 2 * name.len);
    struct hf_bound bound = {.place = hf_score_order(score), .name = name, .has_name = true};
    uint8_t value[SCORE_BYTES];
    struct hf_item item = {.name = name, .value = hf_slice(value, sizeof value)};
    double old = 0;
    struct path p;
    bool is_new;

    store_worked_on(s, key, 2 * WORK_CHANGE_ITEM, 4 * name.len);
    if (!root)
        return false;
    HF_ASSERT(score == score);
    HF_ASSERT(name.len + SCORE_BYTES <= HF_ITEM_BYTES_MAX);
    hf_store_u64(value, hf_score_order(score));
    is_new = !tree_find(s, root, tree_position(s, name), name, &p);
    if (s->err != 0 || (!is_new && !read_score(s, &p, &old)))
        return false;
    tree_put(s, &p, &item);
    if (!is_new && !remove_score(s, &p, name, old))
        return false;
    if (s->err != 0 || !tree_find_bound(s, p.at[0].row, &bound, &p))
        return false;
    tree_put(s, &p, &item);
    close_root(s, &p, version);
    return is_new;
}

static void remove_item(struct hf_store *s, struct path *p, uint64_t version)
{
    store_subtract(s, p->at[0].row);
    tree_remove(s, p);
    close_root(s, p, version);
}

bool hf_store_item_del(struct hf_store *s, struct hf_slice key, uint64_t version, struct hf_slice name)
{
    struct cell *cell;
    double score = 0;
    struct path p;

    store_worked_on(s, key, WORK_CHANGE_ITEM, name.len);
    if (!store_may_change(s, 0))
        return false;
    HF_ASSERT(s->in_entry);
    key = store_key(s, key);
    cell = store_fetch_for_write(s, hf_store_hash_key(s, key), key);
    if (!cell || !is_collection(s, cell->row) || !tree_find(s, cell->row, tree_position(s, name), name, &p) ||
        !item_is_live(s, &p.item)) {
        store_make_room(s, NULL);
        return false;
    }
    if (row_type(cell->row) != HF_TYPE_ZSET) {
        remove_item(s, &p, version);
        return s->err == 0;
    }
    if (!read_score(s, &p, &score))
        return false;
    store_subtract(s, cell->row);
    tree_remove(s, &p);
    if (remove_score(s, &p, name, score))
        close_root(s, &p, version);
    return s->err == 0;
}

/* ---- lists --------------------------------------------------------------------------------------- */

#define REHASHED_BYTES 2048u /* of an average leaf */
#define REHASHED_MAX   250u

/* A change that is not at an end of a list or a stream hashes all items of its leaf again. */
static void charge_middle(struct hf_store *s, const struct row *root, uint64_t rank, uint64_t n_removed)
{
    struct item_sum sum;

    if (!root || rank == 0 || root->value_len < SUM_BYTES)
        return;
    sum_read(row_value(root).ptr, &sum);
    if (rank < sum.count && n_removed < sum.count - rank)
        store_charge(s,
                     2 * hf_min_u64(hf_min_u64(sum.count, REHASHED_MAX), REHASHED_BYTES / (sum.bytes / sum.count + 3)));
}

void hf_store_list_insert(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank,
                          struct hf_slice value)
{
    struct row *root = open_root(s, key, HF_TYPE_LIST, version, value.len);
    struct hf_item item = {.value = value};
    struct path p;

    store_worked_on(s, key, WORK_CHANGE_ITEM, 2 * value.len);
    charge_middle(s, root, rank, 0);
    HF_ASSERT(value.len <= HF_ITEM_BYTES_MAX);
    if (!root || !tree_find_gap(s, root, rank, &p))
        return;
    tree_put(s, &p, &item);
    close_root(s, &p, version);
}

void hf_store_list_set(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, struct hf_slice value)
{
    struct row *root = open_root(s, key, HF_TYPE_LIST, version, value.len);
    struct hf_item item = {.value = value};
    struct path p;

    store_worked_on(s, key, WORK_CHANGE_ITEM, 2 * value.len);
    HF_ASSERT(value.len <= HF_ITEM_BYTES_MAX);
    if (!root || !tree_find_rank(s, root, rank, &p))
        return;
    tree_put(s, &p, &item);
    close_root(s, &p, version);
}

static void cut(struct hf_store *s, struct hf_slice key, enum hf_type type, uint64_t version, uint64_t rank, uint64_t n)
{
    struct row *root = open_root(s, key, type, version, 0);
    struct path p;

    charge_middle(s, root, rank, n);
    if (root && n != 1 && meter_is_on(s))
        meter_count_leaf(&s->meter, root, METERED_ANY_RANK, 0);
    if (n == 1 && root && tree_find_rank(s, root, rank, &p)) { /* the common case */
        tree_remove(s, &p);
        root = p.at[0].row;
        n = 0;
    }
    while (root && n != 0 && s->err == 0) {
        uint64_t n_cut = tree_cut(s, root, rank, n, &p);

        HF_ASSERT(n_cut != 0 || s->err != 0);
        if (s->err != 0)
            return;
        n -= n_cut;
        root = p.at[0].row;
    }
    if (root)
        items_finish(s, root, version);
    store_make_room(s, NULL);
}

void hf_store_list_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n)
{
    store_worked(s, 2 * WORK_CHANGE_ITEM);
    cut(s, key, HF_TYPE_LIST, version, rank, n);
}

/* ---- streams ------------------------------------------------------------------------------------- */

/* Puts an item at the end of the path. */
static void put_in_stream(struct hf_store *s, struct path *p, uint64_t version, uint64_t place, struct hf_slice name)
{
    uint8_t value[SCORE_BYTES];
    struct hf_item item = {.name = name, .value = hf_slice(value, sizeof value)};

    HF_ASSERT(name.len + SCORE_BYTES <= HF_ITEM_BYTES_MAX);
    hf_store_u64(value, place);
    tree_put(s, p, &item);
    close_root(s, p, version);
}

void hf_store_stream_add(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t place,
                         struct hf_slice name)
{
    struct row *root = open_root(s, key, HF_TYPE_STREAM, version, name.len);
    struct hf_bound bound = {.place = place, .name = name, .has_name = true};
    struct path p;

    store_worked_on(s, key, WORK_CHANGE_ITEM, 2 * name.len);
    if (!root || !tree_find_bound(s, root, &bound, &p))
        return;
    HF_ASSERT(!p.is_found);
    put_in_stream(s, &p, version, place, name);
}

void hf_store_stream_set(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t place,
                         struct hf_slice name)
{
    struct row *root = open_root(s, key, HF_TYPE_STREAM, version, name.len);
    struct path p;

    store_worked_on(s, key, WORK_CHANGE_ITEM, 2 * name.len);
    if (root && tree_find_rank(s, root, rank, &p))
        put_in_stream(s, &p, version, place, name);
}

void hf_store_stream_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n)
{
    store_worked(s, 2 * WORK_CHANGE_ITEM);
    cut(s, key, HF_TYPE_STREAM, version, rank, n);
}

/* ---- the key ------------------------------------------------------------------------------------- */

void hf_store_rename(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version)
{
    hf_store_move(s, from, s->number, to, version);
}

/* Replaces a caller's key in any database with the stored key, and returns its hash. */
static uint64_t find_target(struct hf_store *s, unsigned database, struct hf_slice *key)
{
    struct realms *t = &s->realms;

    if (t->entered == 0)
        return key_hash(s->key_seed, store_place_of(s, database), *key);
    *key = store_other_key(s, *key);
    realm_prefix(t->keys[1].data, t->entered, realms_head(t)->keyspaces[database]);
    return hf_store_hash_key(s, *key);
}

void hf_store_move(struct hf_store *s, struct hf_slice from, unsigned database, struct hf_slice to, uint64_t version)
{
    uint64_t hash = find_target(s, database, &to);
    struct cell *cell, *old;
    const struct row *whole, *moved;
    struct hf_buf value = {0};
    enum hf_type type;
    int64_t expires;

    store_worked(s, 2 * WORK_CHANGE);
    if (s->err != 0)
        return;
    HF_ASSERT(s->in_entry);
    HF_ASSERT((database == HF_DATABASE_BROKER) == (s->number == HF_DATABASE_BROKER));
    old = store_fetch_for_write(s, hash, to);
    if (s->err != 0)
        return;
    HF_ASSERT(!old || !store_is_live(s, row_expires(old->row)));
    from = store_key(s, from);
    cell = store_fetch_for_write(s, hf_store_hash_key(s, from), from);
    if (s->err != 0)
        return;
    HF_ASSERT(cell && store_is_live(s, row_expires(cell->row)));
    type = row_type(cell->row);
    expires = row_expires(cell->row);
    whole = store_whole(s, cell->row);
    if (!whole)
        return;
    hf_buf_put(&value, row_value(whole).ptr, whole->value_len);
    if (meter_is_on(s))
        meter_count_row(&s->meter, cell->row, METERED_DELETION);
    store_subtract(s, cell->row);
    store_erase(s, cell);
    old = old ? cache_find(store_cache(s), hash, to) : NULL; /* cells have moved */
    moved = items_replace_row(s, hash, to, old, type, version, expires, hf_buf_slice(&value));
    store_add(s, moved);
    meter_forget_tree(&s->meter, hash);
    if (meter_is_on(s))
        meter_count_row(&s->meter, moved, METERED_VALUE);
    hf_buf_free(&value);
    store_make_room(s, NULL);
}

bool items_remove_due(struct hf_store *s, struct row *root)
{
    unsigned selected = s->selected;
    struct path p;
    bool is_found;

    s->selected = hash_database(root->hash);
    is_found = tree_find_due(s, root, &p);
    if (is_found)
        remove_item(s, &p, s->deletions.is_on ? HF_EXPIRY_VERSION(s->meta.applied_index + 1) : row_version(root));
    s->selected = selected;
    return is_found && s->err == 0;
}
