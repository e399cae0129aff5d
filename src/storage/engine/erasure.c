/* erasure.c: see erasure.h. A page does not tell what it is, so a walk from page 1 records the use of each. */
#include "engine/erasure.h"

#include "base/assert.h"
#include "base/mem.h"
#include "engine/format.h"

/* A use between these two is FREE plus the number of bytes that the page uses at its start. */
enum { UNSEEN, FREE, TREE = UINT16_MAX };

struct walk {
    const struct hf_btree_source *source;
    struct hf_erasure *e;
    int err;
};

/* Returns whether the walk can continue. */
static bool expect(struct walk *w, bool is_well_formed)
{
    w->e->is_malformed |= !is_well_formed;
    return w->err == 0 && !w->e->is_malformed;
}

/* Each page has one pointer to it, which also bounds the walk. */
static bool claim(struct walk *w, uint32_t number, size_t use)
{
    if (!expect(w, number != 0 && number <= w->e->n_pages && w->e->uses[number] == UNSEEN))
        return false;
    w->e->uses[number] = (uint16_t)use;
    return true;
}

static bool take(struct walk *w, uint32_t number, size_t use, uint8_t *page)
{
    if (!claim(w, number, use))
        return false;
    w->err = w->source->read(w->source->data, number, page);
    return w->err == 0;
}

/* Appends the start of the payload to `head`, until that has at least `wanted` bytes. */
static void walk_payload(struct walk *w, const struct btree_page *p, const struct btree_cell *cell, uint64_t wanted,
                         struct hf_buf *head)
{
    uint32_t number = cell->overflow_at != 0 ? load_number(p->bytes + cell->overflow_at) : 0;
    uint8_t page[HF_PAGE_BYTES];

    if (wanted != 0)
        hf_buf_put(head, p->bytes + cell->payload_at, cell->local_bytes);
    for (uint32_t left = cell->overflow_bytes, n; left != 0; left -= n) {
        n = left < OVERFLOW_BYTES ? left : OVERFLOW_BYTES;
        if (!take(w, number, FREE + 4 + (size_t)n, page))
            return;
        if (head->len < wanted)
            hf_buf_put(head, page + 4, n);
        number = load_number(page);
    }
}

/* Returns the root page if the cell is a row of sqlite_schema that has one, and otherwise 0. */
static uint32_t walk_cell(struct walk *w, const struct btree_page *p, const struct btree_cell *cell, bool is_schema)
{
    struct schema_row row = {0};
    struct hf_buf head = {0};
    uint64_t root = 0;

    if (is_schema && p->last_child_at == 0 && !expect(w, btree_schema_row(p, cell, &row)))
        return 0;
    walk_payload(w, p, cell, row.root_at + row.root_bytes, &head);
    for (size_t i = 0; i < row.root_bytes && row.root_at + i < head.len; i++)
        root = root << 8 | head.data[row.root_at + i];
    hf_buf_free(&head);
    return expect(w, root <= UINT32_MAX) ? (uint32_t)root : 0;
}

static void walk_tree(struct walk *w, uint32_t number, bool is_schema, unsigned depth)
{
    uint8_t page[HF_PAGE_BYTES], used[HF_PAGE_BYTES];
    struct btree_page p;
    struct btree_cell cell;

    if (!expect(w, depth < 2 * BTREE_DEPTH_MAX) || !take(w, number, TREE, page) ||
        !expect(w, btree_open(&p, number, page) && btree_copy_used(&p, used)))
        return;
    for (uint32_t i = 0; i < p.n_cells && expect(w, btree_cell(&p, i, &cell)); i++) {
        uint32_t root = walk_cell(w, &p, &cell, is_schema);

        if (root != 0)
            walk_tree(w, root, false, depth + 1);
        if (p.last_child_at != 0)
            walk_tree(w, load_number(page + cell.child_at), is_schema, depth + 1);
    }
    if (p.last_child_at != 0)
        walk_tree(w, load_number(page + p.last_child_at), is_schema, depth + 1);
}

static void walk_free_list(struct walk *w, uint32_t number)
{
    uint8_t trunk[HF_PAGE_BYTES];

    for (; number != 0 && take(w, number, FREE, trunk); number = load_number(trunk)) {
        size_t n = load_number(trunk + TRUNK_COUNT_OFFSET);

        if (!expect(w, n <= TRUNK_LEAVES_MAX))
            return;
        w->e->uses[number] = (uint16_t)(FREE + TRUNK_LEAVES_OFFSET + 4 * n);
        for (size_t i = 0; i < n; i++)
            (void)claim(w, load_number(trunk + TRUNK_LEAVES_OFFSET + 4 * i), FREE);
    }
}

int hf_erasure_plan(const struct hf_btree_source *source, struct hf_erasure *out)
{
    struct walk w = {.source = source, .e = out};
    uint8_t first[HF_PAGE_BYTES];
    uint32_t n_used;

    *out = (struct hf_erasure){.uses = hf_calloc((size_t)source->n_pages + 1, sizeof *out->uses),
                               .n_pages = source->n_pages};
    if (source->n_pages == 0 || (w.err = source->read(source->data, 1, first)) != 0)
        return w.err;
    n_used = load_number(first + SIZE_OFFSET);
    if (n_used == 0 || load_number(first + SIZE_VERSION_OFFSET) != load_number(first + CHANGE_COUNTER_OFFSET))
        n_used = source->n_pages;
    walk_tree(&w, 1, true, 0);
    walk_free_list(&w, load_number(first + FREE_TRUNK_OFFSET));
    for (uint32_t i = 0; i < source->n_pages; i++) /* SQLite ignores the pages after n_used */
        if (out->uses[i + 1] == UNSEEN && expect(&w, i >= n_used || i + 1 == LOCK_PAGE))
            out->uses[i + 1] = FREE;
    return w.err;
}

bool hf_erasure_apply(const struct hf_erasure *e, uint32_t number, uint8_t *page)
{
    uint8_t used[HF_PAGE_BYTES] = {0};
    struct btree_page p;

    HF_ASSERT(number != 0 && number <= e->n_pages);
    if (e->is_malformed)
        return false;
    HF_ASSERT(e->uses[number] != UNSEEN);
    if (e->uses[number] != TREE)
        memcpy(used, page, (size_t)e->uses[number] - FREE);
    else if (!btree_open(&p, number, page) || !btree_copy_used(&p, used))
        return false; /* it differs from the page that was planned, which the checksum of the source reveals */
    if (memcmp(page, used, HF_PAGE_BYTES) == 0)
        return false;
    memcpy(page, used, HF_PAGE_BYTES);
    return true;
}

void hf_erasure_free(struct hf_erasure *e)
{
    hf_free(e->uses);
    *e = (struct hf_erasure){0};
}
