/* patch_tables.c: names the tables that a client's transaction has changed, for `holdfast log`.
 *
 * A page does not name its table. It belongs to the one in which the search for one of its rowids passes through it,
 * and recently changed tables are searched first. A change of a tree writes at least one page that existed before, so
 * new pages are ignored. The order of a WITHOUT ROWID table can depend on the program's collations, so all its interior
 * pages are searched. */
#include "engine/connection.h"
#include "engine/objects.h"

#include <stdlib.h>

#define PAGES_MAX      4096u /* that are examined for one transaction */
#define READS_MAX      16384u
#define WALK_READS_MAX 64u /* in WITHOUT ROWID tables; any change of an index can cost these */
#define NAME_BYTES_MAX 100u
#define TEXT_BYTES_MAX 400u /* with a further name, less than HF_SUMMARY_TEXT_BYTES_MAX */

struct tree {
    uint32_t root;
    uint32_t name_at; /* of its table, in patch_tables.names */
    bool is_table;
    bool lacks_rowids;
};

struct search {
    struct overlay *overlay;
    struct tree *trees; /* the first n_found have changed */
    size_t n_trees, n_found;
    uint32_t reads_left;
    struct hf_buf keyed; /* the u32 numbers of the changed pages of indexes and WITHOUT ROWID tables, except roots */
};

void patch_tables_note(struct hf_engine *e, uint32_t number)
{
    struct hf_buf *written = &e->patch.tables.written;

    if (number != 1 && number <= overlay_committed_size(&e->overlay) && written->len / 4 <= PAGES_MAX)
        hf_buf_put_u32(written, number);
}

void patch_tables_free(struct patch_tables *t)
{
    hf_buf_free(&t->written);
    hf_buf_free(&t->trees);
    hf_buf_free(&t->names);
    hf_buf_free(&t->summary);
}

static bool read_page(struct overlay *o, uint32_t number, struct btree_page *page)
{
    const uint8_t *bytes;

    return number != 0 && number <= overlay_size(o) && overlay_read(o, number, o->scratch[0], &bytes) == 0 &&
           btree_open(page, number, bytes);
}

static void list_trees(struct overlay *o, struct patch_tables *t)
{
    struct objects all = {0};

    t->trees.len = t->names.len = 0;
    if (objects_read(o, false, &all, NULL) != 0 || !objects_parse(&all))
        return;
    for (size_t i = 0; i < all.n; i++) {
        struct tree tree = {all.at[i].root, (uint32_t)t->names.len, all.at[i].kind == OBJECT_TABLE, false};
        struct btree_page root;
        struct hf_slice name = all.at[i].table;

        if (tree.root == 0)
            continue;
        tree.lacks_rowids = tree.is_table && read_page(o, tree.root, &root) && !root.is_table;
        hf_buf_put(&t->trees, &tree, sizeof tree);
        hf_buf_put(&t->names, name.ptr, name.len < NAME_BYTES_MAX ? name.len : NAME_BYTES_MAX);
        hf_buf_put_u8(&t->names, 0);
    }
    objects_free(&all);
}

static bool open_page(struct search *s, uint32_t number, struct btree_page *page)
{
    if (s->reads_left == 0)
        return false;
    s->reads_left--;
    return read_page(s->overlay, number, page);
}

static uint32_t child_with(const struct btree_page *page, int64_t rowid)
{
    size_t child_at = page->last_child_at;
    struct btree_cell cell;

    for (uint32_t low = 0, high = page->n_cells; low < high && btree_cell(page, (low + high) / 2, &cell);) {
        if (rowid <= (int64_t)cell.rowid) {
            child_at = cell.child_at;
            high = (low + high) / 2;
        } else {
            low = (low + high) / 2 + 1;
        }
    }
    return load_number(page->bytes + child_at);
}

static bool leads_to(struct search *s, uint32_t from, int64_t rowid, uint32_t number)
{
    struct btree_page page;

    for (int depth = 0; from != number && depth < BTREE_DEPTH_MAX; depth++) {
        if (!open_page(s, from, &page) || !page.is_table || page.last_child_at == 0)
            return false;
        from = child_with(&page, rowid);
    }
    return from == number;
}

/* Returns n_trees if there is none. */
static size_t find_tree(struct search *s, uint32_t number)
{
    struct btree_page page;
    struct btree_cell cell;
    size_t i = 0;

    while (i < s->n_trees && s->trees[i].root != number)
        i++;
    if (i < s->n_trees || !open_page(s, number, &page) || page.n_cells == 0 || !btree_cell(&page, 0, &cell))
        return i;
    if (!page.is_table) {
        hf_buf_put_u32(&s->keyed, number);
        return i;
    }
    for (i = 0; i < s->n_trees; i++)
        if (s->trees[i].is_table && !s->trees[i].lacks_rowids &&
            leads_to(s, s->trees[i].root, (int64_t)cell.rowid, number))
            break;
    return i;
}

static int compare_numbers(const void *a, const void *b)
{
    return memcmp(a, b, 4);
}

/* The walk goes level by level, so it ends at the first leaf. */
static bool has_keyed_page(struct search *s, uint32_t root)
{
    uint32_t queue[WALK_READS_MAX] = {root};
    struct btree_page page;

    for (size_t at = 0, n = 1; at < n; at++) {
        if (!open_page(s, queue[at], &page) || page.last_child_at == 0)
            return false;
        for (uint32_t i = 0; i <= page.n_cells; i++) {
            struct btree_cell cell = {.child_at = page.last_child_at};
            uint8_t child[4];

            if (i < page.n_cells && !btree_cell(&page, i, &cell))
                return false;
            hf_store_u32(child, load_number(page.bytes + cell.child_at));
            if (bsearch(child, s->keyed.data, s->keyed.len / 4, 4, compare_numbers) != NULL)
                return true;
            if (n < WALK_READS_MAX)
                queue[n++] = hf_load_u32(child);
        }
    }
    return false;
}

static void add_tree(struct search *s, struct patch_tables *t, size_t i, size_t start)
{
    const struct tree tree = s->trees[i];
    const char *names = (const char *)t->names.data, *name = names + tree.name_at;
    bool is_new = strncmp(name, "sqlite_", 7) != 0;

    for (size_t k = 0; k < s->n_found && is_new; k++)
        is_new = strcmp(name, names + s->trees[k].name_at) != 0;
    memmove(&s->trees[1], &s->trees[0], i * sizeof tree);
    s->trees[0] = tree;
    s->n_found++;
    if (is_new)
        hf_buf_printf(&t->summary, "%s %s", t->summary.len != start ? "," : "", name);
}

static void add_tables_without_rowids(struct search *s, struct patch_tables *t, size_t start)
{
    qsort(s->keyed.data, s->keyed.len / 4, 4, compare_numbers);
    s->reads_left = s->reads_left < WALK_READS_MAX ? s->reads_left : WALK_READS_MAX;
    for (size_t i = s->n_found; i < s->n_trees && t->summary.len < TEXT_BYTES_MAX; i++)
        if (s->trees[i].lacks_rowids && has_keyed_page(s, s->trees[i].root))
            add_tree(s, t, i, start);
}

static bool writes_only_schema(const struct hf_engine *e)
{
    const struct hf_buf *written = &e->patch.tables.written;
    size_t at = 0;

    while (at < written->len && patch_is_schema_page(e, hf_load_u32(written->data + at)))
        at += 4;
    return at == written->len;
}

void patch_tables_summarize(struct hf_engine *e, uint32_t cookie)
{
    struct patch_tables *t = &e->patch.tables;
    struct search s = {.overlay = &e->overlay, .reads_left = READS_MAX};
    size_t at = 0, start = t->summary.len;

    if (writes_only_schema(e))
        return;
    if (t->trees.len == 0 || t->cookie != cookie)
        list_trees(s.overlay, t);
    t->cookie = cookie;
    s.trees = (void *)t->trees.data;
    s.n_trees = t->trees.len / sizeof *s.trees;
    for (; at < t->written.len && at / 4 < PAGES_MAX && t->summary.len < TEXT_BYTES_MAX; at += 4) {
        size_t i = find_tree(&s, hf_load_u32(t->written.data + at));

        if (i >= s.n_found && i < s.n_trees)
            add_tree(&s, t, i, start);
    }
    if (s.keyed.len != 0)
        add_tables_without_rowids(&s, t, start);
    hf_buf_free(&s.keyed);
    if (at < t->written.len || s.reads_left == 0 || t->summary.len >= TEXT_BYTES_MAX)
        hf_buf_printf(&t->summary, " ...");
    s.overlay->source_err = 0;
}
