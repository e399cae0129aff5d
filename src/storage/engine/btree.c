/* btree.c: reads the roots of all b-trees from sqlite_schema, and follows evenly spaced children of each page. See
 * btree.h. */
#include "engine/btree.h"

#include "base/mem.h"
#include "engine/format.h"

#include <stdlib.h>

#define LEAVES_IN_ALL   8192u /* sampled, unless there are very many trees */
#define LEAVES_MIN      4u    /* of one tree */
#define LEAVES_MAX      1024u
#define NAMES_BYTES_MAX (16u << 20) /* a malformed schema can repeat its rows */

struct walk {
    const struct hf_btree_source *source;
    uint64_t reads_left; /* ends the walk through pages that form a cycle */
    int err;
    struct hf_buf roots; /* (bytes table, u32 page)* */
    size_t n_roots;
};

static bool read_page(struct walk *w, uint32_t number, uint8_t *bytes, struct btree_page *p)
{
    if (w->err != 0 || w->reads_left == 0 || number == 0 || number > w->source->n_pages)
        return false;
    w->reads_left--;
    w->err = w->source->read(w->source->data, number, bytes);
    return w->err == 0 && btree_open(p, number, bytes);
}

/* An interior page has n_cells + 1 children. Returns 0 if the cell is malformed. */
static uint32_t child_at(const struct btree_page *p, uint32_t i)
{
    struct btree_cell cell;

    if (i == p->n_cells)
        return load_number(p->bytes + p->last_child_at);
    return btree_cell(p, i, &cell) ? load_number(p->bytes + cell.child_at) : 0;
}

static uint64_t count_overflow(const struct btree_page *p)
{
    struct btree_cell cell;
    uint64_t n = 0;

    for (uint32_t i = 0; i < p->n_cells && btree_cell(p, i, &cell); i++)
        n += (cell.overflow_bytes + OVERFLOW_BYTES - 1) / OVERFLOW_BYTES;
    return n;
}

/* Returns the pages of a subtree, after reading at most n_leaves of its leaves. */
static uint64_t estimate(struct walk *w, uint32_t number, uint32_t n_leaves, uint32_t depth)
{
    uint8_t bytes[HF_PAGE_BYTES];
    struct btree_page p;
    uint64_t n = 0;

    if (depth == BTREE_DEPTH_MAX || !read_page(w, number, bytes, &p))
        return 1;
    if (p.last_child_at != 0) {
        uint32_t n_children = p.n_cells + 1, n_read = n_children < n_leaves ? n_children : n_leaves;

        for (uint32_t i = 0; i < n_read; i++)
            n += estimate(w, child_at(&p, (2 * i + 1) * n_children / (2 * n_read)), n_leaves / n_read, depth + 1);
        n = n_read != 0 ? n * n_children / n_read : 0;
    }
    n += 1 + count_overflow(&p);
    return n < w->source->n_pages ? n : w->source->n_pages;
}

/* A row whose names reach into an overflow page is omitted. */
static void add_root(struct walk *w, const struct btree_page *p, uint32_t i)
{
    struct btree_cell cell;
    struct schema_row row;
    uint32_t root = 0;

    if (w->roots.len > NAMES_BYTES_MAX || !btree_cell(p, i, &cell) || !btree_schema_row(p, &cell, &row) ||
        row.root_at + row.root_bytes > cell.local_bytes)
        return;
    for (size_t k = 0; k < row.root_bytes; k++)
        root = root << 8 | p->bytes[cell.payload_at + row.root_at + k];
    if (root == 0) /* a view or a trigger */
        return;
    hf_buf_put_slice(&w->roots, hf_slice(p->bytes + cell.payload_at + row.table_at, row.root_at - row.table_at));
    hf_buf_put_u32(&w->roots, root);
    w->n_roots++;
}

static void find_roots(struct walk *w, uint32_t number, uint32_t depth, uint64_t *free_bytes)
{
    uint8_t bytes[HF_PAGE_BYTES];
    struct btree_page p;

    if (depth == BTREE_DEPTH_MAX || !read_page(w, number, bytes, &p) || !p.is_table)
        return;
    if (depth == 0 && load_number(bytes + FREE_COUNT_OFFSET) < w->source->n_pages)
        *free_bytes = (uint64_t)load_number(bytes + FREE_COUNT_OFFSET) * HF_PAGE_SIZE;
    for (uint32_t i = 0; p.last_child_at != 0 && i <= p.n_cells; i++)
        find_roots(w, child_at(&p, i), depth + 1, free_bytes);
    for (uint32_t i = 0; p.last_child_at == 0 && i < p.n_cells && w->n_roots < w->source->n_pages; i++)
        add_root(w, &p, i);
}

static int by_name(const void *left, const void *right)
{
    return hf_slice_cmp(((const struct hf_sample *)left)->label, ((const struct hf_sample *)right)->label);
}

int hf_btree_measure(const struct hf_btree_source *source, struct hf_btree_sizes *out)
{
    struct walk w = {.source = source, .reads_left = source->n_pages};
    struct hf_reader in;
    size_t n_leaves;

    find_roots(&w, 1, 0, &out->free_bytes);
    n_leaves = LEAVES_IN_ALL / (w.n_roots + 1);
    n_leaves = n_leaves < LEAVES_MIN ? LEAVES_MIN : n_leaves < LEAVES_MAX ? n_leaves : LEAVES_MAX;
    out->names = w.roots;
    out->tables = hf_calloc(w.n_roots + 1, sizeof *out->tables);
    in = hf_reader(hf_buf_slice(&out->names));
    for (size_t i = 0; i < w.n_roots; i++) {
        out->tables[i].label = hf_read_slice(&in);
        out->tables[i].value = (int64_t)(estimate(&w, hf_read_u32(&in), (uint32_t)n_leaves, 0) * HF_PAGE_SIZE);
    }
    qsort(out->tables, w.n_roots, sizeof *out->tables, by_name);
    for (size_t i = 0; i < w.n_roots; i++) {
        if (out->n != 0 && hf_slice_eq(out->tables[out->n - 1].label, out->tables[i].label))
            out->tables[out->n - 1].value += out->tables[i].value;
        else
            out->tables[out->n++] = out->tables[i];
    }
    return w.err;
}

void hf_btree_sizes_free(struct hf_btree_sizes *sizes)
{
    hf_free(sizes->tables);
    hf_buf_free(&sizes->names);
    *sizes = (struct hf_btree_sizes){0};
}
