/* vacuum.c: see vacuum.h.
 *
 * Each page but the first has one pointer to it, in its parent, so the pages form one tree: the free list and
 * sqlite_schema are below page 1, and the root of each table or index is below its row of sqlite_schema. The file has
 * no pointers in the other direction. A scan therefore records each page's parent, and erases its unused bytes.
 *
 * A page is *scanned* once all pages below it are. A write by another transaction removes that mark from the page and
 * its ancestors, so the next step scans only what has changed. Pages move only while page 1 is scanned. */
#include "engine/vacuum.h"

#include "dialect/computed.h"
#include "engine/format.h"

/* A step ends after this many pages, except that it does not interrupt the free list or a chain of overflow pages. */
#define STEP_READS   4096u
#define STEP_CHANGES 512u
/* A page that another transaction writes can cause four changes: it is erased, copied and cut off, and its parent is
 * updated. */
#define STEP_OWED (STEP_CHANGES / 4)
#define OWED_MAX  (32 * STEP_OWED) /* bounds the time for which others wait */
/* Pages with several parents can make a step or the scan endless. A well-formed database stays far below these reads of
 * one step for each of its pages, and above these pages for each step of the scan. */
#define READS_A_PAGE_MAX 32u
#define SCAN_PAGES_MIN   32u

enum kind { UNSEEN, SCHEMA, TREE, OVERFLOW, TRUNK, LEAF };
enum { KIND_MASK = 7, SCANNED = 8, WRITTEN = 16 };

struct step {
    struct vacuum *v;
    struct overlay *o;
    uint32_t n_pages, n_free;
    uint32_t n_kept; /* unused pages after n_pages that a later step cuts off */
    uint32_t n_cut;
    uint64_t n_read, reads_max;
    bool has_moved_root;
    int err; /* the first; from then on, pages read as zeros and are not written */
};

/* ---- the map ----------------------------------------------------------------------------------------- */

static void extend(struct hf_buf *b, size_t len)
{
    if (len <= b->len)
        return;
    memset(hf_buf_reserve(b, len - b->len), 0, len - b->len);
    b->len = len;
}

static void cover(struct vacuum *v, uint32_t n_pages)
{
    extend(&v->marks, (size_t)n_pages + 1);
    extend(&v->parents, ((size_t)n_pages + 1) * 4);
}

static uint32_t parent_of(const struct vacuum *v, uint32_t number)
{
    return hf_load_u32(v->parents.data + (size_t)number * 4);
}

static void set_parent(struct vacuum *v, uint32_t number, uint32_t parent)
{
    hf_store_u32(v->parents.data + (size_t)number * 4, parent);
}

static enum kind kind_of(const struct vacuum *v, uint32_t number)
{
    return (enum kind)(v->marks.data[number] & KIND_MASK);
}

static bool is_scanned(const struct vacuum *v, uint32_t number, enum kind kind)
{
    return v->marks.data[number] == (kind | SCANNED);
}

static void set_scanned(struct vacuum *v, uint32_t number, enum kind kind)
{
    v->marks.data[number] = (uint8_t)(kind | SCANNED);
}

void vacuum_clear(struct vacuum *v)
{
    hf_buf_free(&v->parents);
    hf_buf_free(&v->marks);
    *v = (struct vacuum){0};
}

void vacuum_note_write(struct vacuum *v, uint32_t number)
{
    if (v->marks.len == 0)
        return;
    cover(v, number);
    v->n_owed += (v->marks.data[number] & WRITTEN) == 0 && v->n_owed < OWED_MAX;
    v->n_scans -= v->n_scans != 0;
    v->marks.data[number] |= WRITTEN;
    for (; v->marks.data[number] & SCANNED; number = parent_of(v, number))
        v->marks.data[number] &= (uint8_t)~SCANNED;
}

/* ---- pages ------------------------------------------------------------------------------------------- */

/* Returns whether the step can continue. */
static bool expect(struct step *s, bool is_well_formed)
{
    if (!is_well_formed && s->err == 0)
        s->err = HF_E_INVALID;
    return s->err == 0;
}

static bool is_spent(const struct step *s)
{
    return s->err != 0 || s->n_read >= STEP_READS || s->o->pages + s->n_cut >= STEP_CHANGES;
}

static bool read_page(struct step *s, uint32_t number, uint8_t *out)
{
    const uint8_t *page = out;

    if (expect(s, number != 0 && number <= s->n_pages && s->n_read < s->reads_max))
        s->err = overlay_read(s->o, number, out, &page);
    if (s->err != 0)
        memset(out, 0, HF_PAGE_BYTES);
    else if (page != out)
        memcpy(out, page, HF_PAGE_BYTES);
    s->n_read++;
    return s->err == 0;
}

static void write_page(struct step *s, uint32_t number, const uint8_t *page)
{
    if (s->err == 0)
        s->err = overlay_write(s->o, number, page);
}

/* Records a pointer from `parent` to `number`. */
static bool adopt(struct step *s, uint32_t parent, uint32_t number)
{
    if (!expect(s, number > 1 && number <= s->n_pages && number != LOCK_PAGE))
        return false;
    set_parent(s->v, number, parent);
    return true;
}

/* ---- the pointers of a B-tree page ------------------------------------------------------------------- */

struct pointer {
    uint32_t number;
    enum kind kind;
    size_t at; /* in the page; 0 for the root of a table or index, which is a column of the cell's row */
};

struct pointers {
    struct btree_page page;
    uint32_t number;
    enum kind kind;
    uint32_t position; /* three for each cell, and then the last child */
    struct btree_cell cell;
    uint8_t bytes[HF_PAGE_BYTES];
};

static bool open_pointers(struct step *s, struct pointers *p, uint32_t number, enum kind kind)
{
    p->number = number;
    p->kind = kind;
    p->position = 0;
    return read_page(s, number, p->bytes) && expect(s, btree_open(&p->page, number, p->bytes));
}

/* Reads the page that has this byte of a cell's payload. Returns its number, and the byte's place in *at. */
static uint32_t find_payload(struct step *s, const struct pointers *p, uint64_t offset, uint8_t *page, size_t *at)
{
    uint32_t number;

    if (offset < p->cell.local_bytes) {
        *at = p->cell.payload_at + (size_t)offset;
        read_page(s, p->number, page);
        return p->number;
    }
    offset -= p->cell.local_bytes;
    number = load_number(p->bytes + p->cell.overflow_at);
    for (; read_page(s, number, page) && offset >= OVERFLOW_BYTES; offset -= OVERFLOW_BYTES)
        number = load_number(page);
    *at = 4 + (size_t)(offset % OVERFLOW_BYTES);
    return number;
}

/* Returns the column rootpage of the current cell, and replaces it unless `root` is 0. A root only moves to a lower
 * number, which fits into the same bytes. */
static uint32_t exchange_root(struct step *s, const struct pointers *p, uint32_t root)
{
    uint8_t page[HF_PAGE_BYTES];
    struct schema_row row = {0};
    uint64_t former = 0;
    size_t at;

    if (!expect(s, btree_schema_row(&p->page, &p->cell, &row)))
        return 0;
    for (size_t i = 0; i < row.root_bytes; i++) {
        uint32_t number = find_payload(s, p, row.root_at + i, page, &at);

        former = former << 8 | page[at];
        page[at] = (uint8_t)((uint64_t)root >> 8 * (row.root_bytes - 1 - i));
        if (root != 0)
            write_page(s, number, page);
    }
    return expect(s, former <= UINT32_MAX) ? (uint32_t)former : 0;
}

static bool next_pointer(struct step *s, struct pointers *p, struct pointer *out)
{
    while (s->err == 0 && p->position <= 3 * p->page.n_cells) {
        uint32_t i = p->position / 3, part = p->position++ % 3;

        *out = (struct pointer){.kind = p->kind};
        if (i == p->page.n_cells)
            out->at = p->page.last_child_at;
        else if (part == 0 && expect(s, btree_cell(&p->page, i, &p->cell)))
            out->at = p->cell.child_at;
        else if (part == 1)
            *out = (struct pointer){.kind = OVERFLOW, .at = p->cell.overflow_at};
        else if (part == 2 && p->kind == SCHEMA && p->page.last_child_at == 0)
            *out = (struct pointer){.kind = TREE, .number = exchange_root(s, p, 0)};
        if (out->at != 0)
            out->number = load_number(p->bytes + out->at);
        if (out->at != 0 || out->number != 0)
            return true;
    }
    return false;
}

/* ---- the scan ---------------------------------------------------------------------------------------- */

static void scan_overflow(struct step *s, uint32_t number, uint32_t bytes)
{
    static const uint8_t zeros[OVERFLOW_BYTES];
    uint8_t page[HF_PAGE_BYTES];

    for (; !is_scanned(s->v, number, OVERFLOW) && read_page(s, number, page); bytes -= OVERFLOW_BYTES) {
        set_scanned(s->v, number, OVERFLOW);
        if (bytes <= OVERFLOW_BYTES) {
            if (expect(s, load_number(page) == 0) && memcmp(page + 4 + bytes, zeros, OVERFLOW_BYTES - bytes) != 0) {
                memset(page + 4 + bytes, 0, OVERFLOW_BYTES - bytes);
                write_page(s, number, page);
            }
            return;
        }
        if (!adopt(s, number, load_number(page)))
            return;
        number = load_number(page);
    }
}

static void erase_unused(struct step *s, const struct pointers *p)
{
    uint8_t used[HF_PAGE_BYTES];

    if (expect(s, btree_copy_used(&p->page, used)) && memcmp(used, p->bytes, HF_PAGE_BYTES) != 0)
        write_page(s, p->number, used);
}

/* Returns false if the step ends before the page is scanned. */
static bool scan_tree(struct step *s, uint32_t number, enum kind kind, unsigned depth)
{
    struct pointers p;
    struct pointer to;

    if (!expect(s, depth < 2 * BTREE_DEPTH_MAX) || !open_pointers(s, &p, number, kind))
        return false;
    while (next_pointer(s, &p, &to) && adopt(s, number, to.number)) {
        if (is_scanned(s->v, to.number, to.kind))
            continue;
        if (is_spent(s))
            return false;
        if (to.kind == OVERFLOW)
            scan_overflow(s, to.number, p.cell.overflow_bytes);
        else if (!scan_tree(s, to.number, to.kind, depth + 1))
            return false;
    }
    erase_unused(s, &p);
    set_scanned(s->v, number, kind);
    return s->err == 0;
}

static uint8_t *leaf_at(uint8_t *trunk, uint32_t i)
{
    return trunk + TRUNK_LEAVES_OFFSET + (size_t)i * 4;
}

/* Returns the number of its leaves. */
static uint32_t read_trunk(struct step *s, uint32_t number, uint8_t *trunk)
{
    read_page(s, number, trunk);
    return expect(s, load_number(trunk + TRUNK_COUNT_OFFSET) <= TRUNK_LEAVES_MAX)
               ? load_number(trunk + TRUNK_COUNT_OFFSET)
               : 0;
}

static void scan_free_list(struct step *s, uint32_t number)
{
    struct vacuum *v = s->v;
    uint8_t trunk[HF_PAGE_BYTES];
    uint32_t n_leaves = 0;

    for (uint32_t parent = 1; number != 0 && adopt(s, parent, number) && !is_scanned(v, number, TRUNK);) {
        for (uint32_t i = read_trunk(s, number, trunk); i-- > 0 && adopt(s, number, load_number(leaf_at(trunk, i)));) {
            uint32_t leaf = load_number(leaf_at(trunk, i));

            expect(s, ++n_leaves < s->n_pages);
            set_scanned(v, leaf, LEAF);
            v->lowest_leaf = leaf < v->lowest_leaf ? leaf : v->lowest_leaf;
        }
        set_scanned(v, number, TRUNK);
        parent = number;
        number = load_number(trunk);
    }
}

/* ---- moving pages ------------------------------------------------------------------------------------ */

/* Makes the pointer to `from` point to `to`. */
static void redirect(struct step *s, uint32_t from, uint32_t to)
{
    uint32_t parent = parent_of(s->v, from);
    enum kind kind = kind_of(s->v, parent);
    struct pointer found = {0};
    struct pointers p;

    if (kind_of(s->v, from) == TRUNK || kind == OVERFLOW) {
        found.at = parent == 1 ? FREE_TRUNK_OFFSET : 0;
        read_page(s, parent, p.bytes);
        found.number = load_number(p.bytes + found.at);
    } else if (expect(s, kind == SCHEMA || kind == TREE) && open_pointers(s, &p, parent, kind)) {
        while (next_pointer(s, &p, &found) && found.number != from)
            continue;
        if (found.at == 0 && expect(s, found.number == from)) {
            s->has_moved_root = true;
            (void)exchange_root(s, &p, to);
            return;
        }
    }
    if (expect(s, found.number == from)) {
        store_number(p.bytes + found.at, to);
        write_page(s, parent, p.bytes);
    }
}

/* Records the page as the parent of all that it points to. */
static void adopt_children(struct step *s, uint32_t number, uint8_t *page)
{
    enum kind kind = kind_of(s->v, number);
    struct pointers p;
    struct pointer to;

    if (kind == SCHEMA || kind == TREE) {
        for (bool goes_on = open_pointers(s, &p, number, kind); goes_on && next_pointer(s, &p, &to);)
            goes_on = adopt(s, number, to.number);
        return;
    }
    if (load_number(page) != 0)
        adopt(s, number, load_number(page));
    for (uint32_t i = kind == TRUNK ? read_trunk(s, number, page) : 0; i-- > 0;)
        adopt(s, number, load_number(leaf_at(page, i)));
}

/* `to` has been removed from the free list. */
static void move_page(struct step *s, uint32_t from, uint32_t to)
{
    uint8_t page[HF_PAGE_BYTES];

    if (!expect(s, to > 1 && to < from) || !read_page(s, from, page))
        return;
    write_page(s, to, page);
    redirect(s, from, to);
    set_parent(s->v, to, parent_of(s->v, from));
    set_scanned(s->v, to, kind_of(s->v, from));
    adopt_children(s, to, page);
}

static void take_leaf(struct step *s, uint32_t number)
{
    uint8_t trunk[HF_PAGE_BYTES];
    uint32_t parent = parent_of(s->v, number), n = read_trunk(s, parent, trunk), i = n;

    while (i > 0 && load_number(leaf_at(trunk, i - 1)) != number)
        i--;
    if (!expect(s, i > 0 && kind_of(s->v, parent) == TRUNK))
        return;
    store_number(leaf_at(trunk, i - 1), load_number(leaf_at(trunk, n - 1)));
    store_number(trunk + TRUNK_COUNT_OFFSET, n - 1);
    write_page(s, parent, trunk);
}

/* The lowest leaf of the trunk, if it has one, takes its place. */
static void take_trunk(struct step *s, uint32_t number)
{
    uint8_t trunk[HF_PAGE_BYTES];
    uint32_t lowest = UINT32_MAX;

    for (uint32_t i = read_trunk(s, number, trunk); i-- > 0;)
        if (load_number(leaf_at(trunk, i)) < lowest)
            lowest = load_number(leaf_at(trunk, i));
    if (lowest == UINT32_MAX) {
        redirect(s, number, load_number(trunk));
        if (load_number(trunk) != 0)
            adopt(s, parent_of(s->v, number), load_number(trunk));
    } else if (expect(s, lowest < number)) {
        take_leaf(s, lowest);
        move_page(s, number, lowest);
    }
}

/* Removes the lowest leaf from the free list, so that few pages move twice, or else the first trunk. */
static uint32_t take_free_page(struct step *s)
{
    struct vacuum *v = s->v;
    uint8_t first[HF_PAGE_BYTES];
    uint32_t trunk;

    while (v->lowest_leaf < s->n_pages && kind_of(v, v->lowest_leaf) != LEAF)
        v->lowest_leaf++;
    if (v->lowest_leaf < s->n_pages) {
        take_leaf(s, v->lowest_leaf);
        return v->lowest_leaf;
    }
    read_page(s, 1, first);
    trunk = load_number(first + FREE_TRUNK_OFFSET);
    if (expect(s, trunk < s->n_pages && kind_of(v, trunk) == TRUNK))
        take_trunk(s, trunk);
    return trunk;
}

static bool has_free_pages(const struct step *s)
{
    return s->n_free != 0 || s->n_pages == LOCK_PAGE;
}

static void cut_last_page(struct step *s)
{
    uint32_t last = s->n_pages;
    enum kind kind = kind_of(s->v, last);

    if (kind == LEAF)
        take_leaf(s, last);
    else if (kind == TRUNK)
        take_trunk(s, last);
    else if (last != LOCK_PAGE && expect(s, kind != UNSEEN))
        move_page(s, last, take_free_page(s));
    s->v->marks.data[last] = UNSEEN;
    s->n_free -= last != LOCK_PAGE;
    s->n_pages--;
    s->n_cut++;
}

/* ---- a step ------------------------------------------------------------------------------------------ */

/* The counters make all connections drop their cached pages, and load the schema again if a root has moved. */
static void commit(struct step *s)
{
    uint8_t first[HF_PAGE_BYTES];
    struct hf_computed_record record;

    read_page(s, 1, first);
    record = hf_computed_load(first);
    store_number(first + CHANGE_COUNTER_OFFSET, load_number(first + CHANGE_COUNTER_OFFSET) + 1);
    hf_computed_store(first, record);
    store_number(first + SIZE_VERSION_OFFSET, load_number(first + CHANGE_COUNTER_OFFSET));
    store_number(first + SIZE_OFFSET, s->n_pages);
    store_number(first + FREE_COUNT_OFFSET, s->n_free);
    store_number(first + SCHEMA_COOKIE_OFFSET, load_number(first + SCHEMA_COOKIE_OFFSET) + s->has_moved_root);
    if (s->n_free == 0)
        expect(s, load_number(first + FREE_TRUNK_OFFSET) == 0);
    write_page(s, 1, first);
    if (s->err != 0)
        return;
    overlay_truncate(s->o, s->n_pages + s->n_kept);
    overlay_commit(s->o);
}

/* Returns true if nothing is left to do. */
static bool run_step(struct step *s)
{
    uint8_t first[HF_PAGE_BYTES];
    uint32_t n_stored = s->n_pages, n_used;
    bool is_complete;

    s->reads_max = (uint64_t)STEP_READS * 2 + (uint64_t)n_stored * READS_A_PAGE_MAX;
    read_page(s, 1, first);
    n_used = load_number(first + SIZE_OFFSET);
    if (n_used == 0 || load_number(first + SIZE_VERSION_OFFSET) != load_number(first + CHANGE_COUNTER_OFFSET))
        n_used = n_stored;
    s->n_free = load_number(first + FREE_COUNT_OFFSET);
    if (!expect(s, n_used <= n_stored && s->n_free < n_used))
        return false;
    if (n_used < n_stored) { /* SQLite ignores these pages */
        s->n_pages = n_used;
        s->n_cut = n_stored - n_used < STEP_CHANGES ? n_stored - n_used : STEP_CHANGES;
        s->n_kept = n_stored - n_used - s->n_cut;
    }
    cover(s->v, n_stored);
    scan_free_list(s, load_number(first + FREE_TRUNK_OFFSET));
    is_complete = is_scanned(s->v, 1, SCHEMA) || scan_tree(s, 1, SCHEMA, 0);
    s->v->n_scans = is_complete ? 0 : s->v->n_scans + (s->n_cut == 0);
    expect(s, s->v->n_scans <= n_stored / SCAN_PAGES_MIN + 2);
    while (is_complete && has_free_pages(s) && !is_spent(s))
        cut_last_page(s);
    if (s->o->open != NULL || s->n_cut != 0)
        commit(s);
    return is_complete && !has_free_pages(s) && s->n_kept == 0;
}

int vacuum_step(struct vacuum *v, struct overlay *o, enum hf_engine_progress *progress)
{
    struct step s = {.v = v, .o = o, .n_pages = overlay_size(o)};
    bool is_finished = s.n_pages == 0 || run_step(&s);

    v->n_owed -= v->n_owed < STEP_OWED ? v->n_owed : STEP_OWED;
    *progress = is_finished ? HF_ENGINE_FINISHED : v->n_owed != 0 ? HF_ENGINE_LAGGING : HF_ENGINE_ADVANCED;
    if (s.err != 0) {
        overlay_rollback(o);
        vacuum_clear(v);
    }
    return s.err;
}
