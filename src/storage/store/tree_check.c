/* tree_check.c: verifies the collections of a file without traversing the trees. Each tree node is read once, in table
 * order, by any thread.
 *
 * A parent records the expected content of each child (struct child), and the child has its actual content. Both are
 * hashed together with the id. The sums of the two over all tree nodes are equal exactly if each tree node has one
 * parent, or one reference in table `dropped`, and matches it: the order of items, the counts, the hashes and the
 * expiries are then right from the leaves to the root. The hash includes the height, which rules out cycles. */
#include "store/tree_check.h"

#include "base/hash.h"
#include "disk/row.h"

#include <string.h>

/* The reference that the last FLUSHALL left, if any, is in the first row that is not the broker's. */
static int read_first_node(const struct refusal *r, struct tree_check *out)
{
    sqlite3_stmt *st = NULL;
    int rc = sqlite3_prepare_v2(r->db, "SELECT nodes FROM dropped WHERE NOT " SQL_IS_BROKER_TREE " ORDER BY id LIMIT 1",
                                -1, &st, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_step(st);
    if (rc == SQLITE_ROW && sqlite3_column_bytes(st, 0) >= (int)REF_BYTES) {
        struct ref ref = ref_read(sqlite3_column_blob(st, 0));

        if (ref.height == NODE_BELOW)
            out->first_node = (int64_t)ref.id;
    }
    if (rc == SQLITE_ROW || rc == SQLITE_DONE)
        rc = disk_query_int(r->db, "SELECT max(id) FROM nodes WHERE id < (1 << 62)", &out->last_node);
    sqlite3_finalize(st);
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(r, rc, "cannot read the tables of collections");
}

int trees_start(const struct refusal *r, uint64_t key_seed, struct tree_check *out)
{
    int64_t n = 0;
    int rc = disk_query_int(r->db, "SELECT count(*) FROM sqlite_schema WHERE name IN ('nodes', 'dropped', 'due')", &n);

    memset(out, 0, sizeof *out);
    out->db = r->db;
    out->key_seed = key_seed;
    out->position_mask = (1ull << POSITION_BITS) - 1;
    out->first_node = INT64_MIN;
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, rc, "cannot read the state database");
    out->has_tables = n == 3;
    return out->has_tables ? read_first_node(r, out) : 0;
}

/* ---- nodes --------------------------------------------------------------------------------------- */

static void expect(struct tree_check *t, const struct ref *ref)
{
    t->sums.nodes--;
    t->sums.check -= ref->check;
}

static uint64_t position_of(const struct tree_check *t, struct hf_slice name, bool is_numbered)
{
    return is_numbered ? position_of_number(name) : position_of_name(name, t->key_seed, t->position_mask);
}

static bool is_in_order(const struct item *last, const struct item *item)
{
    return !last->name || !item->name || last->position != item->position ||
           hf_slice_cmp(hf_slice(last->name, last->name_len), hf_slice(item->name, item->name_len)) < 0;
}

/* Checks that items are at the positions of their names or scores, and in name order within a position. Large items are
 * checked in their own tree nodes, whose position the reference to them determines. */
static bool check_items(const struct tree_check *t, struct hf_slice leaf)
{
    struct item item, last = {0};

    if (node_order(leaf) == ORDER_PLACES)
        return true;
    for (uint32_t at = 1; item_read(leaf, at, &item); at += item.size) {
        if (item.is_numbered && item.position == last.position)
            return false;
        if (item.order == ORDER_NAMES && item.outside == 0 &&
            item.position != position_of(t, hf_slice(item.name, item.name_len), item.is_numbered))
            return false;
        if (!is_in_order(&last, &item))
            return false;
        last = item;
    }
    return true;
}

/* ---- scores that are equal in two nodes ---------------------------------------------------------- */

static bool read_node(sqlite3_stmt *st, uint64_t id, struct hf_buf *out)
{
    bool is_there;

    sqlite3_reset(st);
    sqlite3_bind_int64(st, 1, (int64_t)id);
    is_there = sqlite3_step(st) == SQLITE_ROW;
    out->len = 0;
    if (is_there)
        hf_buf_put(out, sqlite3_column_blob(st, 0), (size_t)sqlite3_column_bytes(st, 0));
    return is_there && out->len != 0;
}

/* Reads the name of the first or last item below this tree node. */
static bool read_edge(sqlite3_stmt *st, uint64_t id, bool is_last, struct hf_buf *node, struct hf_slice *name)
{
    struct item item;
    struct hf_slice value;
    int64_t expires_at_ms;
    uint32_t at = 1;

    for (unsigned height = HEIGHT_MAX + 1; height != 0; height--) {
        struct hf_slice body;

        if (!read_node(st, id, node))
            return false;
        body = hf_buf_slice(node);
        if (!node_has_height(body.ptr[0]) || node_height(body) >= height)
            return false;
        if (node_height(body) == 0)
            break;
        height = node_height(body) + 1;
        if (node_children(body) == 0)
            return false;
        id = hf_load_u64(node_child_at(body, is_last ? node_children(body) - 1 : 0));
    }
    while (item_read(hf_buf_slice(node), at, &item) && is_last && at + item.size < node->len)
        at += item.size;
    if (!item_read(hf_buf_slice(node), at, &item))
        return false;
    *name = hf_slice(item.name, item.name_len);
    return item.outside == 0 ||
           (read_node(st, item.outside, node) && item_open(hf_buf_slice(node), &expires_at_ms, name, &value));
}

/* Adjacent children in a tree of scores are ordered by score. If their scores are equal, this compares the names. */
static bool check_ties(const struct tree_check *t, struct hf_slice body)
{
    struct hf_buf left = {0}, right = {0};
    struct hf_slice before, after;
    sqlite3_stmt *st = NULL;
    bool is_right = true;

    for (uint32_t i = 1; i < node_children(body) && is_right; i++) {
        struct child a, b;

        child_read(node_child_at(body, i - 1), &a);
        child_read(node_child_at(body, i), &b);
        if (a.last != b.first)
            continue;
        if (!st && sqlite3_prepare_v2(t->db, "SELECT bytes FROM nodes WHERE id = ?1", -1, &st, NULL) != SQLITE_OK)
            return false;
        is_right = read_edge(st, a.id, true, &left, &before) && read_edge(st, b.id, false, &right, &after) &&
                   hf_slice_cmp(before, after) < 0;
    }
    sqlite3_finalize(st);
    hf_buf_free(&left);
    hf_buf_free(&right);
    return is_right;
}

/* ---- one node ------------------------------------------------------------------------------------ */

/* Checks a root or another tree node, and fills *out except for the id. */
static bool check_node(struct tree_check *t, struct hf_slice body, struct child *out)
{
    struct hf_buf refs = {0};

    if (!node_sum(body, false, out) || out->sum.count == 0)
        return false;
    if (node_height(body) == 0 ? !check_items(t, body) : node_order(body) == ORDER_SCORES && !check_ties(t, body))
        return false;
    node_refs(body, &refs);
    for (size_t at = 0; at < refs.len; at += REF_BYTES) {
        struct ref ref = ref_read(refs.data + at);
        expect(t, &ref);
    }
    hf_buf_free(&refs);
    return true;
}

static uint64_t due_summand(int64_t due_at, int64_t database, struct hf_slice key)
{
    return hf_hash64(key.ptr, key.len, (uint64_t)due_at * HF_DATABASES_MAX + (uint64_t)database);
}

bool trees_add_row(struct tree_check *t, unsigned database, enum hf_type type, struct hf_slice key,
                   struct hf_slice value)
{
    static const enum tree_order orders[] = {
        [HF_TYPE_LIST] = ORDER_PLACES, [HF_TYPE_ZSET] = ORDER_NAMES, [HF_TYPE_STREAM] = ORDER_SCORES};
    enum tree_order order = type < sizeof orders / sizeof orders[0] ? orders[type] : ORDER_NAMES;
    struct hf_slice items, scores;
    uint8_t sum[SUM_BYTES];
    struct child root;

    if (!node_roots(value, type == HF_TYPE_ZSET, &items, &scores) || !check_node(t, items, &root) ||
        node_order(items) != order)
        return false;
    sum_write(sum, &root.sum);
    if (root.sum.due != 0)
        t->sums.due += due_summand(root.sum.due, database, key);
    if (memcmp(sum, value.ptr, SUM_BYTES) != 0)
        return false;
    if (type != HF_TYPE_ZSET)
        return true;
    if (!check_node(t, scores, &root) || node_order(scores) != ORDER_SCORES)
        return false;
    sum_write(sum, &root.sum); /* the same items have the same sums in any order */
    return memcmp(sum, value.ptr, SUM_BYTES) == 0;
}

/* Returns the position of a large item in its tree. */
static uint64_t position_outside(const struct tree_check *t, uint8_t first, struct hf_slice name, struct hf_slice value)
{
    if (first == NODE_ELEMENT)
        return 0;
    if (first == NODE_SCORED)
        return value.len == SCORE_BYTES ? hf_load_u64(value.ptr) : 0;
    return position_of(t, name, first == NODE_NUMBERED);
}

static bool add_node(struct tree_check *t, int64_t id, struct hf_slice bytes)
{
    struct child node = {.id = (uint64_t)id};
    struct ref ref;

    if (node_is_item(bytes)) {
        uint64_t hash[2];
        int64_t expires_at_ms;
        struct hf_slice name, value;

        if (!item_open(bytes, &expires_at_ms, &name, &value))
            return false;
        item_hash_canon(hf_slice(bytes.ptr + 1, bytes.len - 1), hash);
        ref = ref_of_item(node.id, position_outside(t, bytes.ptr[0], name, value), hash);
    } else {
        if (!check_node(t, bytes, &node))
            return false;
        ref = ref_of_child(&node, bytes.ptr[0]);
    }
    t->sums.nodes++;
    t->sums.check += ref.check;
    return true;
}

int trees_add_nodes(const struct refusal *r, struct tree_check *t, int64_t *next, int64_t last, unsigned n_max)
{
    sqlite3_stmt *st = NULL;
    unsigned n = 0;
    int rc, err = 0;

    if (*next < t->first_node)
        *next = t->first_node;
    if (!t->has_tables || *next > last) {
        *next = last + 1;
        return 0;
    }
    rc = sqlite3_prepare_v2(r->db, "SELECT id, bytes FROM nodes WHERE id BETWEEN ?1 AND ?2 ORDER BY id LIMIT ?3", -1,
                            &st, NULL);
    if (rc == SQLITE_OK) {
        sqlite3_bind_int64(st, 1, *next);
        sqlite3_bind_int64(st, 2, last);
        sqlite3_bind_int64(st, 3, n_max);
    }
    while (rc == SQLITE_OK && err == 0) {
        rc = sqlite3_step(st);
        if (rc != SQLITE_ROW)
            break;
        rc = SQLITE_OK;
        n++;
        *next = sqlite3_column_int64(st, 0) + 1;
        if (!add_node(t, *next - 1, hf_slice(sqlite3_column_blob(st, 1), (size_t)sqlite3_column_bytes(st, 1))))
            err = disk_refuse(r, HF_E_CORRUPT, "damaged: a node of a collection is invalid");
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(r, rc, "cannot read table nodes");
    sqlite3_finalize(st);
    if (n < n_max)
        *next = last + 1;
    return err;
}

/* ---- the other tables ---------------------------------------------------------------------------- */

static void add_dropped(struct tree_check *t, sqlite3_stmt *st)
{
    const uint8_t *refs = sqlite3_column_blob(st, 0);
    size_t len = (size_t)sqlite3_column_bytes(st, 0);

    for (size_t at = 0; at + REF_BYTES <= len; at += REF_BYTES) {
        struct ref ref = ref_read(refs + at);
        if (ref.height != NODE_BELOW)
            expect(t, &ref);
    }
}

static void add_due(struct tree_check *t, sqlite3_stmt *st)
{
    t->sums.due -= due_summand(sqlite3_column_int64(st, 0), sqlite3_column_int64(st, 2),
                               hf_slice(sqlite3_column_blob(st, 1), (size_t)sqlite3_column_bytes(st, 1)));
}

static int read_all(const struct refusal *r, struct tree_check *t, const char *sql,
                    void (*add)(struct tree_check *t, sqlite3_stmt *st))
{
    sqlite3_stmt *st = NULL;
    int rc = sqlite3_prepare_v2(r->db, sql, -1, &st, NULL);

    while (rc == SQLITE_OK) {
        rc = sqlite3_step(st);
        if (rc != SQLITE_ROW)
            break;
        rc = SQLITE_OK;
        add(t, st);
    }
    sqlite3_finalize(st);
    return rc == SQLITE_DONE ? 0 : disk_refuse_sqlite(r, rc, "cannot read the tables of collections");
}

int trees_finish(const struct refusal *r, struct tree_check *t)
{
    int err = 0;

    if (t->has_tables) {
        err = read_all(r, t, "SELECT nodes FROM dropped", add_dropped);
        if (err == 0)
            err = read_all(r, t, "SELECT due_at, key, database FROM due", add_due);
    }
    if (err == 0 && (t->sums.nodes != 0 || t->sums.check != 0))
        err = disk_refuse(r, HF_E_CORRUPT, "damaged: the nodes of the collections are inconsistent");
    if (err == 0 && t->sums.due != 0)
        err = disk_refuse(r, HF_E_CORRUPT, "damaged: table due does not match the collections");
    return err;
}
