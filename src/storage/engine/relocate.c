/* relocate.c: see relocate.h. The file has no pointers to parents, so a walk visits the interior pages of all trees,
 * and those leaves that were written. A page moves after its children, once their numbers are final. */
#include "engine/relocate.h"

#include "store/page_set.h"

/* SQLite leaves the last six places of a trunk empty, because versions before 3.6.0 consider them corrupt. */
#define TRUNK_LEAVES_USED (TRUNK_LEAVES_MAX - 6)
#define UNKNOWN_DEPTH     BTREE_DEPTH_MAX

struct walk {
    struct relocation *r;
    struct overlay *o;
    size_t bytes_min;
    uint32_t n_pages;
    struct hf_buf free_pages; /* a page set, which replaces the free list at the end */
    uint32_t last_spare;      /* no page up to this one is both free and spare */
    uint32_t n_visited;       /* ends the walk through pages that form a cycle */
    unsigned leaf_depth;      /* of the current tree */
    struct hf_buf diff;
    int err; /* the first; from then on, nothing is read or written */
};

/* ---- pages ------------------------------------------------------------------------------------------- */

/* Returns whether the walk can continue. */
static bool expect(struct walk *w, bool is_well_formed)
{
    if (!is_well_formed && w->err == 0)
        w->err = HF_E_INVALID;
    return w->err == 0;
}

static bool read_page(struct walk *w, uint32_t number, uint8_t *out)
{
    const uint8_t *page = out;

    if (expect(w, number != 0 && number <= w->n_pages && !page_set_has(&w->free_pages, number)))
        w->err = overlay_read(w->o, number, out, &page);
    if (w->err == 0 && page != out)
        memcpy(out, page, HF_PAGE_BYTES);
    return w->err == 0;
}

static bool visit_page(struct walk *w, uint32_t number, uint8_t *out)
{
    return expect(w, w->n_visited++ < w->n_pages) && read_page(w, number, out);
}

static void write_page(struct walk *w, uint32_t number, const uint8_t *page)
{
    vacuum_note_write(w->r->vacuum, number);
    if (w->err == 0)
        w->err = overlay_write(w->o, number, page);
}

/* Removes the lowest spare page from the free ones. Returns 0 if there is none. */
static uint32_t take_spare(struct walk *w)
{
    uint32_t number = w->last_spare;

    while (number != UINT32_MAX && (number = page_set_next(&w->free_pages, number)) != 0) {
        if (overlay_is_spare(w->o, number)) {
            page_set_remove(&w->free_pages, number);
            return w->last_spare = number;
        }
    }
    w->last_spare = UINT32_MAX;
    return 0;
}

static uint32_t find_room(struct walk *w)
{
    uint32_t number = take_spare(w);

    if (number != 0)
        return number;
    number = w->n_pages + 1 + (w->n_pages + 1 == LOCK_PAGE);
    if (number > w->r->pages_max) {
        w->r->lacks_room = true;
        return 0;
    }
    w->o->space->adds_no_page = false;
    return w->n_pages = number;
}

static bool should_move(struct walk *w, uint32_t number, const uint8_t *page)
{
    struct hf_pages_sum unused = {0};
    const uint8_t *before;

    if (w->err != 0 || overlay_is_spare(w->o, number) || !overlay_is_written(w->o, number))
        return false;
    w->err = overlay_read_base(w->o, number, w->o->scratch[1], &before);
    w->diff.len = 0;
    if (w->err == 0)
        hf_pages_diff(&w->diff, &unused, number, before, page);
    return w->diff.len >= w->bytes_min;
}

/* Moves the page if it qualifies, and returns its number afterwards. */
static uint32_t place(struct walk *w, uint32_t number, const uint8_t *page)
{
    uint32_t to = should_move(w, number, page) ? find_room(w) : 0;

    if (to == 0)
        return number;
    write_page(w, to, page);
    page_set_add(&w->free_pages, number);
    return to;
}

/* ---- trees ------------------------------------------------------------------------------------------- */

/* Returns whether the pointer has changed. */
static bool redirect(uint8_t *pointer, uint32_t to)
{
    bool changes = load_number(pointer) != to;

    store_number(pointer, to);
    return changes;
}

static bool should_visit(const struct walk *w, uint32_t number)
{
    return w->r->reads_all || overlay_is_written(w->o, number);
}

/* Returns the new number of the first page. */
static uint32_t walk_overflow(struct walk *w, uint32_t first)
{
    uint8_t pages[2][HF_PAGE_BYTES];
    uint32_t number = first, previous = 0;

    for (unsigned i = 0; number > 1 && should_visit(w, number) && visit_page(w, number, pages[i]); i = !i) {
        uint32_t to = place(w, number, pages[i]);

        if (previous == 0)
            first = to;
        else if (redirect(pages[!i], to))
            write_page(w, previous, pages[!i]);
        previous = to;
        number = load_number(pages[i]);
    }
    return first;
}

/* Returns the new number of the page. */
static uint32_t walk_tree(struct walk *w, uint32_t number, unsigned depth)
{
    uint8_t page[HF_PAGE_BYTES];
    struct btree_page p = {0};
    struct btree_cell cell = {0};
    bool has_changed = false;

    if (!expect(w, depth < BTREE_DEPTH_MAX) || (depth == w->leaf_depth && !should_visit(w, number)) ||
        !visit_page(w, number, page) || !expect(w, number != 1 && btree_open(&p, number, page)))
        return number;
    if (p.last_child_at == 0)
        w->leaf_depth = depth;
    for (uint32_t i = 0; i < p.n_cells && expect(w, btree_cell(&p, i, &cell)); i++) {
        if (cell.child_at != 0)
            has_changed |= redirect(page + cell.child_at, walk_tree(w, load_number(page + cell.child_at), depth + 1));
        if (cell.overflow_at != 0)
            has_changed |= redirect(page + cell.overflow_at, walk_overflow(w, load_number(page + cell.overflow_at)));
    }
    if (p.last_child_at != 0)
        has_changed |= redirect(page + p.last_child_at, walk_tree(w, load_number(page + p.last_child_at), depth + 1));
    if (has_changed)
        write_page(w, number, page);
    return depth == 0 ? number : place(w, number, page);
}

/* A tree is omitted if its names are so long that the number of its root is in an overflow page. */
static void walk_schema(struct walk *w, uint32_t number, unsigned depth)
{
    uint8_t page[HF_PAGE_BYTES];
    struct btree_page p = {0};
    struct btree_cell cell = {0};

    if (!expect(w, depth < BTREE_DEPTH_MAX) || !visit_page(w, number, page) || !expect(w, btree_open(&p, number, page)))
        return;
    for (uint32_t i = 0; i < p.n_cells && expect(w, btree_cell(&p, i, &cell)); i++) {
        struct schema_row row;
        uint32_t root = 0;

        if (cell.child_at != 0)
            walk_schema(w, load_number(page + cell.child_at), depth + 1);
        else if (btree_schema_row(&p, &cell, &row) && row.root_at + row.root_bytes <= cell.local_bytes)
            for (size_t k = 0; k < row.root_bytes; k++)
                root = root << 8 | page[cell.payload_at + row.root_at + k];
        w->leaf_depth = UNKNOWN_DEPTH;
        if (root != 0)
            (void)walk_tree(w, root, 0);
    }
    if (p.last_child_at != 0)
        walk_schema(w, load_number(page + p.last_child_at), depth + 1);
}

/* ---- the free list ----------------------------------------------------------------------------------- */

static uint32_t take_lowest(struct walk *w, uint32_t *last)
{
    uint32_t number = page_set_next(&w->free_pages, *last);

    page_set_remove(&w->free_pages, number);
    *last = number != 0 ? number : *last;
    return number;
}

static uint32_t take_trunk(struct walk *w, uint32_t *last)
{
    uint32_t number = take_spare(w);

    return number != 0 ? number : take_lowest(w, last);
}

/* Writes a new free list, and updates the header in `first`. */
static void write_free_list(struct walk *w, uint8_t *first)
{
    uint32_t last = 0, n_free = 0, n_base = overlay_taken_state(w->o).n_pages, trunk = take_trunk(w, &last);

    store_number(first + FREE_TRUNK_OFFSET, trunk);
    while (trunk != 0 && w->err == 0) {
        uint8_t page[HF_PAGE_BYTES] = {0};
        uint32_t n = 0, leaf;

        for (; n < TRUNK_LEAVES_USED && w->err == 0 && (leaf = take_lowest(w, &last)) != 0; n++) {
            store_number(page + TRUNK_LEAVES_OFFSET + (size_t)n * 4, leaf);
            if (leaf <= n_base)
                w->err = overlay_restore(w->o, leaf);
        }
        store_number(page, take_trunk(w, &last));
        store_number(page + TRUNK_COUNT_OFFSET, n);
        write_page(w, trunk, page);
        n_free += 1 + n;
        trunk = load_number(page);
    }
    store_number(first + FREE_COUNT_OFFSET, n_free);
}

int relocate(struct relocation *r, size_t bytes_min)
{
    struct walk w = {.r = r, .o = r->overlay, .bytes_min = bytes_min, .n_pages = overlay_size(r->overlay)};
    uint32_t n_committed = overlay_committed_size(w.o);
    uint8_t first[HF_PAGE_BYTES];

    if (read_page(&w, 1, first) && expect(&w, load_number(first + SIZE_OFFSET) - 1 < w.n_pages)) {
        /* After ROLLBACK TO, SQLite cuts off unused pages only at the end of the commit. */
        w.n_pages = load_number(first + SIZE_OFFSET);
        overlay_truncate(w.o, w.n_pages > n_committed ? w.n_pages : n_committed);
        w.err = overlay_list_free(w.o, &w.free_pages, &w.free_pages);
        while (w.n_pages < n_committed) /* these are unused now, but not spare */
            if (++w.n_pages != LOCK_PAGE)
                page_set_add(&w.free_pages, w.n_pages);
        walk_schema(&w, 1, 0);
        write_free_list(&w, first);
        store_number(first + SIZE_OFFSET, w.n_pages);
        write_page(&w, 1, first);
    }
    hf_buf_free(&w.free_pages);
    hf_buf_free(&w.diff);
    return w.err;
}
