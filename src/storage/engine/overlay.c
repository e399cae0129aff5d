/* overlay.c: layers of written pages over a source. See overlay.h. */
#include "engine/overlay.h"

#include "base/assert.h"
#include "base/mem.h"
#include "store/page_set.h"

#define LAYER_PAGES_MAX 1024u /* in memory, before the change is taken */
#define UNTAKEN         UINT64_MAX
/* A change that has written more counts as large. */
#define SMALL_BYTES_MAX (UINT64_C(4) << 20)

struct page {
    struct hf_table_link link; /* the hash is the page's number */
    uint64_t change;           /* that wrote it last, once it is taken */
    uint8_t bytes[HF_PAGE_BYTES];
};

struct layer {
    struct layer *below;
    uint64_t change;             /* the newest that it contains, or UNTAKEN */
    struct hf_pages_state state; /* after it; the sum is set when it is taken */
    bool is_sealed;              /* it takes no pages of later changes */
    struct hf_table pages;       /* these hide the pages in the file */
    /* The file is sparse, with each page at its place in the database, so that its index is one bit for each page. */
    struct hf_file *file;
    struct hf_buf bits;
    uint64_t charged;
    /* Until it is taken: the differences up to this layer, as last measured, and the size of the pages written since.
     */
    uint64_t measured, unmeasured;
    /* In the top layer of a change: the u32 numbers of the free pages that it sends ahead, and the state before the
     * first part of them and after each. */
    struct hf_buf reused, part_states;
};

static const uint8_t zeros[HF_PAGE_BYTES];

/* ---- one layer --------------------------------------------------------------------------------------- */

static uint32_t number_of(const struct page *p)
{
    return (uint32_t)p->link.hash;
}

static bool is_in_file(const struct layer *l, uint64_t number)
{
    return page_set_has(&l->bits, number);
}

static bool contains(const struct layer *l, uint32_t number)
{
    return hf_table_find(&l->pages, number) != NULL || is_in_file(l, number);
}

static void drop_page(struct overlay *o, struct layer *l, struct page *p)
{
    hf_table_remove(&l->pages, &p->link);
    hf_free(p);
    o->pages--;
}

/* Frees a layer and returns the one below it. */
static struct layer *drop_layer(struct overlay *o, struct layer *l)
{
    struct layer *below = l->below;

    for (struct page *p = hf_table_first(&l->pages), *next; p != NULL; p = next) {
        next = hf_table_next(&l->pages, &p->link);
        drop_page(o, l, p);
    }
    hf_table_free(&l->pages);
    temp_destroy(o->space, l->file, (uint64_t)l->state.n_pages * HF_PAGE_SIZE, l->charged);
    hf_buf_free(&l->bits);
    hf_buf_free(&l->reused);
    hf_buf_free(&l->part_states);
    hf_free(l);
    return below;
}

static int spill_page(struct overlay *o, struct layer *l, const struct page *p)
{
    uint32_t number = number_of(p);
    int err = is_in_file(l, number) ? 0 : temp_charge(o->space, HF_PAGE_SIZE);

    if (err != 0)
        return err;
    l->charged += is_in_file(l, number) ? 0 : HF_PAGE_SIZE;
    page_set_add(&l->bits, number);
    return o->space->fs->write(o->space->fs, l->file, (uint64_t)(number - 1) * HF_PAGE_SIZE, p->bytes, HF_PAGE_BYTES);
}

/* Moves the pages of a large layer to its file. A failure loses nothing: the page in memory hides a partial write. */
static int make_room(struct overlay *o, struct layer *l)
{
    int err;

    if (l->pages.n < LAYER_PAGES_MAX || o->space->fs == NULL)
        return 0;
    err = l->file == NULL ? temp_create(o->space, &l->file) : 0;
    for (struct page *p = hf_table_first(&l->pages), *next; p != NULL && err == 0; p = next) {
        next = hf_table_next(&l->pages, &p->link);
        err = spill_page(o, l, p);
        if (err == 0)
            drop_page(o, l, p);
    }
    return err;
}

/* Moves the pages of the top layer, which has no file, into the layer below it. */
static void merge_top(struct overlay *o)
{
    struct layer *top = o->layers, *below = top->below;

    for (struct page *p = hf_table_first(&top->pages), *next; p != NULL; p = next) {
        struct page *old = hf_table_find(&below->pages, number_of(p));

        next = hf_table_next(&top->pages, &p->link);
        if (old != NULL)
            drop_page(o, below, old);
        hf_table_remove(&top->pages, &p->link);
        hf_table_add(&below->pages, &p->link, number_of(p));
    }
    below->change = top->change;
    below->state = top->state;
    below->measured = top->measured;
    below->unmeasured = top->unmeasured;
    o->layers = drop_layer(o, top);
}

/* ---- reading ----------------------------------------------------------------------------------------- */

static int read_source(struct overlay *o, uint32_t number, uint8_t *buffer, const uint8_t **page)
{
    uint8_t *out = number == 1 ? o->first : buffer;
    int err;

    *page = number > o->source.state.n_pages ? zeros : out;
    if (*page == zeros || (number == 1 && o->has_first))
        return 0;
    err = o->is_readable ? o->source.read(o->source.data, number, out) : HF_E_CANCELED;
    if (err != 0)
        o->source_err = err;
    else if (number == 1)
        o->has_first = true;
    return err;
}

/* Reads a page as it is after the layer l, which may be NULL. */
static int read_from(struct overlay *o, const struct layer *l, uint32_t number, uint8_t *buffer, const uint8_t **page)
{
    for (; l != NULL; l = l->below) {
        const struct page *p = hf_table_find(&l->pages, number);

        if (p != NULL || number > l->state.n_pages) { /* the layer may have cut the page off */
            *page = p != NULL ? p->bytes : zeros;
            return 0;
        }
        if (is_in_file(l, number)) {
            struct hf_fs *fs = o->space->fs;
            size_t got;
            int err = fs->read(fs, l->file, (uint64_t)(number - 1) * HF_PAGE_SIZE, buffer, HF_PAGE_BYTES, &got);

            *page = buffer;
            return err == 0 && got != HF_PAGE_BYTES ? HF_E_IO : err;
        }
    }
    return read_source(o, number, buffer, page);
}

static struct layer *top_of(const struct overlay *o)
{
    return o->open != NULL ? o->open : o->layers;
}

static struct layer *last_taken(const struct overlay *o)
{
    struct layer *l = o->layers;

    while (l != NULL && l->change == UNTAKEN)
        l = l->below;
    return l;
}

static struct hf_pages_state state_after(const struct overlay *o, const struct layer *l)
{
    return l != NULL ? l->state : o->source.state;
}

struct hf_pages_state overlay_taken_state(const struct overlay *o)
{
    return state_after(o, last_taken(o));
}

bool overlay_has_untaken(const struct overlay *o)
{
    return o->layers != last_taken(o);
}

uint32_t overlay_committed_size(const struct overlay *o)
{
    return state_after(o, o->layers).n_pages;
}

uint32_t overlay_size(const struct overlay *o)
{
    return state_after(o, top_of(o)).n_pages;
}

int overlay_read(struct overlay *o, uint32_t number, uint8_t *buffer, const uint8_t **page)
{
    return read_from(o, top_of(o), number, buffer, page);
}

int overlay_read_base(struct overlay *o, uint32_t number, uint8_t *buffer, const uint8_t **page)
{
    return read_from(o, last_taken(o), number, buffer, page);
}

bool overlay_is_written(const struct overlay *o, uint32_t number)
{
    for (const struct layer *l = top_of(o); l != NULL && l->change == UNTAKEN; l = l->below)
        if (contains(l, number))
            return true;
    return false;
}

bool overlay_is_spare(const struct overlay *o, uint32_t number)
{
    return number > overlay_taken_state(o).n_pages || page_set_has(&o->free_leaves, number);
}

static bool add_free(struct hf_buf *set, uint32_t number, uint32_t n_pages)
{
    if (number < 2 || number > n_pages || number == LOCK_PAGE || page_set_has(set, number))
        return false;
    page_set_add(set, number);
    return true;
}

static int list_free(struct overlay *o, const struct layer *l, struct hf_buf *trunks, struct hf_buf *leaves)
{
    uint32_t n_pages = state_after(o, l).n_pages, n_found = 0, n_expected;
    const uint8_t *page;
    int err = read_from(o, l, 1, o->scratch[0], &page);

    if (err != 0)
        return err;
    n_expected = load_number(page + FREE_COUNT_OFFSET);
    for (uint32_t trunk = load_number(page + FREE_TRUNK_OFFSET); trunk != 0; trunk = load_number(page)) {
        uint32_t n;

        err = add_free(trunks, trunk, n_pages) ? read_from(o, l, trunk, o->scratch[0], &page) : HF_E_INVALID;
        if (err != 0)
            return err;
        n = load_number(page + TRUNK_COUNT_OFFSET);
        if (n > TRUNK_LEAVES_MAX)
            return HF_E_INVALID;
        for (size_t i = 0; i < n; i++)
            if (!add_free(leaves, load_number(page + TRUNK_LEAVES_OFFSET + 4 * i), n_pages))
                return HF_E_INVALID;
        n_found += 1 + n;
    }
    return n_found == n_expected ? 0 : HF_E_INVALID;
}

int overlay_list_free(struct overlay *o, struct hf_buf *trunks, struct hf_buf *leaves)
{
    return list_free(o, top_of(o), trunks, leaves);
}

static const struct layer *layer_of(const struct overlay *o, uint64_t change)
{
    const struct layer *l = o->layers;

    while (l != NULL && l->change != change)
        l = l->below;
    return l;
}

/* Each difference replaces a whole page, because the source is not available here. */
int overlay_read_reused(struct overlay *o, uint64_t change, uint32_t position, struct hf_buf *diffs,
                        struct hf_pages_change *part)
{
    const struct layer *l = layer_of(o, change);
    size_t at = (size_t)position * 4, end = at + (size_t)HF_ENGINE_AHEAD_PAGES * 4;
    struct hf_pages_state states[2];

    if (l == NULL || at >= l->reused.len || position % HF_ENGINE_AHEAD_PAGES != 0)
        return HF_E_INVALID;
    for (diffs->len = 0; at < end && at < l->reused.len; at += 4) {
        uint32_t number = hf_load_u32(l->reused.data + at);
        const uint8_t *page;
        int err = read_from(o, l, number, o->scratch[0], &page);

        if (err != 0)
            return err;
        hf_buf_put_u32(diffs, number);
        hf_buf_put_u16(diffs, 1);
        hf_buf_put_u16(diffs, 0);
        hf_buf_put_u16(diffs, HF_PAGE_BYTES);
        hf_buf_put(diffs, page, HF_PAGE_BYTES);
    }
    memcpy(states, l->part_states.data + position / HF_ENGINE_AHEAD_PAGES * sizeof states[0], sizeof states);
    *part = (struct hf_pages_change){.before = states[0].sum, .after = states[1], .diffs = hf_buf_slice(diffs)};
    return 0;
}

int overlay_read_ahead(struct overlay *o, uint64_t change, uint32_t first, uint32_t n, struct hf_buf *out)
{
    const struct layer *l = layer_of(o, change);

    if (l == NULL || first == 0 || (uint64_t)first + n - 1 > l->state.n_pages)
        return HF_E_INVALID;
    for (uint32_t i = 0; i < n; i++) {
        const struct layer *owner = l;
        const uint8_t *page = zeros;

        /* SQLite does not write every new page, and the source is not available here. */
        while (owner != NULL && first + i <= owner->state.n_pages && !contains(owner, first + i))
            owner = owner->below;
        if (owner != NULL) {
            int err = read_from(o, owner, first + i, o->scratch[0], &page);

            if (err != 0)
                return err;
        }
        hf_buf_put(out, page, HF_PAGE_BYTES);
    }
    return 0;
}

/* ---- transactions ------------------------------------------------------------------------------------ */

int overlay_write(struct overlay *o, uint32_t number, const uint8_t *page)
{
    struct page *p;

    if (o->open == NULL) {
        /* Many small transactions can add up to a large layer, and their commits must not fail. */
        int err = overlay_has_untaken(o) ? make_room(o, o->layers) : 0;

        if (err != 0)
            return err;
        o->open = hf_malloc(sizeof *o->open);
        *o->open = (struct layer){.below = o->layers, .change = UNTAKEN, .state.n_pages = overlay_committed_size(o)};
    }
    p = hf_table_find(&o->open->pages, number);
    if (p == NULL) {
        int err = make_room(o, o->open);

        if (err != 0)
            return err;
        p = hf_malloc(sizeof *p);
        hf_table_add(&o->open->pages, &p->link, number);
        o->pages++;
    }
    memcpy(p->bytes, page, HF_PAGE_BYTES);
    if (number > o->open->state.n_pages)
        o->open->state.n_pages = number;
    return 0;
}

int overlay_restore(struct overlay *o, uint32_t number)
{
    struct page *p = hf_table_find(&o->open->pages, number);
    const uint8_t *page;
    int err;

    if (p != NULL)
        drop_page(o, o->open, p);
    page_set_remove(&o->open->bits, number);
    if (!overlay_is_written(o, number))
        return 0;
    err = overlay_read_base(o, number, o->scratch[0], &page);
    return err != 0 ? err : overlay_write(o, number, page);
}

void overlay_truncate(struct overlay *o, uint32_t n_pages)
{
    struct layer *l = o->open;

    if (l == NULL || n_pages >= l->state.n_pages)
        return;
    for (struct page *p = hf_table_first(&l->pages), *next; p != NULL; p = next) {
        next = hf_table_next(&l->pages, &p->link);
        if (number_of(p) > n_pages)
            drop_page(o, l, p);
    }
    for (uint64_t number = (uint64_t)n_pages + 1; number / 8 < l->bits.len; number++)
        page_set_remove(&l->bits, number);
    l->state.n_pages = n_pages;
}

void overlay_extend(struct overlay *o, uint32_t n_pages)
{
    if (n_pages > o->open->state.n_pages)
        o->open->state.n_pages = n_pages;
}

void overlay_commit(struct overlay *o)
{
    bool merges = o->open != NULL && o->open->file == NULL && overlay_has_untaken(o);

    o->layers = top_of(o);
    o->open = NULL;
    if (merges)
        merge_top(o);
}

void overlay_rollback(struct overlay *o)
{
    if (o->open != NULL)
        drop_layer(o, o->open);
    o->open = NULL;
}

/* ---- changes ----------------------------------------------------------------------------------------- */

/* Compares the layers from `top` down to `base`, exclusive, with the state after `base`. */
struct comparison {
    const struct layer *top, *base;
    struct hf_buf *diffs;
    uint64_t limit; /* if not 0, the differences are only counted, until they exceed it */
    bool estimates; /* each page counts as entirely different */
    bool omits_reused;
    uint64_t bytes, n_pages;
    struct hf_engine_change change;
};

static struct comparison comparison_of(const struct overlay *o, const struct layer *top, bool may_send_ahead)
{
    struct comparison c = {.top = top, .base = last_taken(o)};
    struct hf_pages_state before = state_after(o, c.base);
    uint32_t n_pages = state_after(o, top).n_pages;

    c.change.n_pages_before = before.n_pages;
    c.change.pages.before = before.sum;
    c.change.pages.after = (struct hf_pages_state){n_pages, before.sum};
    c.omits_reused = may_send_ahead && o->is_large;
    if (may_send_ahead && n_pages > (uint64_t)before.n_pages + (o->is_large ? 0 : HF_ENGINE_AHEAD_PAGES))
        c.change.n_ahead = n_pages - before.n_pages;
    return c;
}

static int compare_page(struct overlay *o, struct comparison *c, const struct layer *l, uint32_t number)
{
    bool is_new = number > c->change.n_pages_before, is_ahead = is_new && c->change.n_ahead > 0;
    const uint8_t *before = NULL, *after;
    int err;

    if ((c->limit != 0 && (is_ahead || c->bytes > c->limit)) ||
        (c->omits_reused && page_set_has(&o->free_leaves, number)))
        return 0;
    for (const struct layer *above = c->top; above != l; above = above->below)
        if (contains(above, number))
            return 0;
    if (c->estimates) {
        c->bytes += HF_PAGE_SIZE;
        return 0;
    }
    err = read_from(o, l, number, o->scratch[0], &after);
    if (err == 0 && !is_new)
        err = read_from(o, c->base, number, o->scratch[1], &before);
    if (err != 0)
        return err;
    if (o->observer != NULL) {
        o->observer->on_page(o->observer->data, number, is_new ? zeros : before);
        o->observer->on_page(o->observer->data, number, after);
    }
    if (is_ahead)
        hf_pages_sum_change(&c->change.pages.after.sum, number, NULL, after);
    else
        hf_pages_diff(c->diffs, &c->change.pages.after.sum, number, before, after);
    if (number == 1)
        c->change.changes_schema =
            hf_load_u32((is_new ? zeros : before) + SCHEMA_COOKIE_OFFSET) != hf_load_u32(after + SCHEMA_COOKIE_OFFSET);
    if (c->limit != 0) {
        c->bytes += c->diffs->len;
        c->n_pages += c->diffs->len != 0;
        c->diffs->len = 0;
    }
    return 0;
}

static int compare(struct overlay *o, struct comparison *c)
{
    int err = 0;

    for (const struct layer *l = c->top; l != c->base; l = l->below) {
        for (uint32_t number = 0; err == 0 && (number = page_set_next(&l->bits, number)) != 0;)
            if (hf_table_find(&l->pages, number) == NULL)
                err = compare_page(o, c, l, number);
        for (struct page *p = hf_table_first(&l->pages); p != NULL && err == 0; p = hf_table_next(&l->pages, &p->link))
            err = compare_page(o, c, l, number_of(p));
    }
    for (uint32_t number = c->change.n_pages_before; number > c->change.pages.after.n_pages && err == 0; number--) {
        const uint8_t *cut;

        err = read_from(o, c->base, number, o->scratch[0], &cut);
        if (err == 0)
            hf_pages_sum_change(&c->change.pages.after.sum, number, cut, NULL);
    }
    return err;
}

static bool grows_too_much(const struct comparison *c)
{
    return c->change.pages.after.n_pages - c->change.n_pages_before - c->change.n_ahead > HF_PAGES_RESIZE_MAX;
}

bool overlay_is_small(struct overlay *o, uint64_t limit)
{
    struct layer *l = o->open;

    if (l == NULL)
        return true;
    l->measured = overlay_has_untaken(o) ? o->layers->measured : 0;
    l->unmeasured = overlay_has_untaken(o) ? o->layers->unmeasured : 0;
    l->unmeasured += l->pages.n * HF_PAGE_SIZE + l->charged;
    return l->unmeasured <= SMALL_BYTES_MAX && l->measured + l->unmeasured <= limit &&
           l->state.n_pages - overlay_committed_size(o) <= SMALL_BYTES_MAX / HF_PAGE_SIZE;
}

uint64_t overlay_estimate(const struct overlay *o)
{
    return o->open != NULL ? o->open->measured + o->open->unmeasured : 0;
}

static void forget_free_leaves(struct overlay *o)
{
    hf_buf_free(&o->free_leaves);
    o->is_large = false;
}

/* A malformed list counts as empty. */
static int find_free_leaves(struct overlay *o)
{
    struct hf_buf trunks = {0};
    int err = list_free(o, last_taken(o), &trunks, &o->free_leaves);

    for (uint32_t number = 0; (number = page_set_next(&trunks, number)) != 0;)
        page_set_remove(&o->free_leaves, number);
    hf_buf_free(&trunks);
    if (err != 0)
        forget_free_leaves(o);
    o->is_large = err == 0 || (err == HF_E_INVALID && o->source_err == 0);
    return o->is_large ? 0 : err;
}

int overlay_measure(struct overlay *o, bool may_send_ahead, uint64_t goal, uint64_t limit, struct overlay_changes *out)
{
    int err = may_send_ahead && !o->is_large ? find_free_leaves(o) : 0;
    struct comparison c = comparison_of(o, o->open, may_send_ahead);
    struct hf_buf diff = {0};

    c.diffs = &diff;
    c.limit = limit;
    c.estimates = true;
    if (err == 0)
        err = compare(o, &c);
    if (err == 0 && c.bytes > goal) {
        c.estimates = false;
        c.bytes = 0;
        err = compare(o, &c);
    }
    hf_buf_free(&diff);
    out->bytes = o->open->measured = grows_too_much(&c) ? UINT64_MAX : c.bytes;
    out->n_pages = c.estimates ? c.bytes / HF_PAGE_SIZE : c.n_pages;
    o->open->unmeasured = 0;
    return err;
}

/* Divides the reused free pages into parts. The rest of the change is built on the state after them. */
static int take_reused(struct overlay *o, struct comparison *c)
{
    struct hf_pages_state state = state_after(o, c->base);
    struct layer *top = o->layers;

    for (uint32_t number = 0; (number = page_set_next(&o->free_leaves, number)) != 0;) {
        const struct layer *l = top;
        const uint8_t *before, *after;
        int err;

        while (l != c->base && !contains(l, number))
            l = l->below;
        if (l == c->base)
            continue;
        err = read_from(o, l, number, o->scratch[0], &after);
        if (err == 0)
            err = read_from(o, c->base, number, o->scratch[1], &before);
        if (err != 0)
            return err;
        if (memcmp(before, after, HF_PAGE_BYTES) == 0)
            continue;
        if (c->change.n_reused++ % HF_ENGINE_AHEAD_PAGES == 0)
            hf_buf_put(&top->part_states, &state, sizeof state);
        hf_buf_put_u32(&top->reused, number);
        hf_pages_sum_change(&state.sum, number, before, after);
    }
    if (c->change.n_reused != 0)
        hf_buf_put(&top->part_states, &state, sizeof state);
    c->change.pages.before = c->change.pages.after.sum = state.sum;
    return 0;
}

/* Consecutive changes with the same sum share one, because they would all be in one bucket. */
struct conditional {
    struct hf_table_link link;
    struct hf_list_node in_order;
    uint64_t first, last;
    struct hf_pages_sum before;
};

static void drop_conditional(struct overlay *o, struct conditional *c)
{
    hf_table_remove(&o->by_sum, &c->link);
    hf_list_remove(&o->conditionals, &c->in_order);
    hf_free(c);
    if (o->by_sum.n == 0)
        hf_table_free(&o->by_sum);
}

void overlay_note_conditional(struct overlay *o, const struct hf_engine_change *change)
{
    struct conditional *c = HF_LIST_LAST(struct conditional, &o->conditionals, in_order);

    if (c == NULL || !hf_pages_sum_eq(c->before, change->pages.before)) {
        c = hf_malloc(sizeof *c);
        *c = (struct conditional){.first = change->number, .before = change->pages.before};
        hf_list_append(&o->conditionals, &c->in_order);
        hf_table_add(&o->by_sum, &c->link, c->before.half[0]);
    }
    c->last = change->number;
}

/* Each commit increments the change counter, so only pages that were chosen for their hash repeat a sum. */
static bool repeats_sum(const struct overlay *o, const struct hf_pages_change *change)
{
    for (const struct conditional *c = hf_table_find(&o->by_sum, change->after.sum.half[0]); c != NULL;
         c = hf_table_find_next(&c->link))
        if (hf_pages_sum_eq(change->after.sum, c->before))
            return true;
    return hf_pages_sum_eq(change->after.sum, change->before) ||
           hf_pages_sum_eq(change->after.sum, o->source.state.sum);
}

int overlay_take(struct overlay *o, bool may_send_ahead, struct hf_buf *diffs, struct hf_engine_change *change)
{
    struct comparison c = comparison_of(o, o->layers, may_send_ahead);
    struct layer *top = o->layers;
    int err = c.omits_reused ? take_reused(o, &c) : 0;

    c.diffs = diffs;
    if (err == 0)
        err = compare(o, &c);
    forget_free_leaves(o);
    if (err != 0)
        return err;
    if (diffs->len != 0 && repeats_sum(o, &c.change.pages))
        return HF_E_INVALID;
    c.change.number = ++o->number;
    c.change.pages.diffs = hf_buf_slice(diffs);
    *change = c.change;
    if (top == c.base)
        return 0;
    for (struct layer *l = top; l != c.base; l = l->below) {
        l->change = o->number;
        l->state.sum = change->pages.after.sum;
        for (struct page *p = hf_table_first(&l->pages); p != NULL; p = hf_table_next(&l->pages, &p->link))
            p->change = o->number;
    }
    top->is_sealed = top->file != NULL || top->below != c.base || change->n_ahead > 0 || change->n_reused > 0 ||
                     top->state.n_pages < change->n_pages_before;
    if (!top->is_sealed && c.base != NULL && !c.base->is_sealed)
        merge_top(o);
    if (o->open != NULL)
        o->open->below = o->layers;
    return 0;
}

void overlay_seal(struct overlay *o)
{
    struct layer *l = last_taken(o);

    if (l != NULL)
        l->is_sealed = true;
}

void overlay_rewind(struct overlay *o, uint64_t number)
{
    struct conditional *c;

    overlay_rollback(o);
    forget_free_leaves(o);
    while (o->layers != NULL && o->layers->change > number)
        o->layers = drop_layer(o, o->layers);
    while ((c = HF_LIST_LAST(struct conditional, &o->conditionals, in_order)) != NULL && c->first > number)
        drop_conditional(o, c);
    if (number == 0)
        o->has_first = false;
}

void overlay_use(struct overlay *o, const struct hf_engine_source *source, uint64_t applied)
{
    struct layer **link = &o->layers, *oldest = NULL;
    struct conditional *c;

    if (!hf_pages_sum_eq(source->state.sum, o->source.state.sum))
        o->has_first = false;
    o->source = *source;
    while ((c = HF_LIST_FIRST(struct conditional, &o->conditionals, in_order)) != NULL && c->last <= applied)
        drop_conditional(o, c);
    while (*link != NULL && (*link)->change > applied) {
        oldest = *link;
        link = &oldest->below;
    }
    while (*link != NULL)
        *link = drop_layer(o, *link);
    if (o->open != NULL)
        o->open->below = o->layers;
    if (oldest == NULL || oldest->change == UNTAKEN)
        return;
    for (struct page *p = hf_table_first(&oldest->pages), *next; p != NULL; p = next) {
        next = hf_table_next(&oldest->pages, &p->link);
        if (p->change <= applied)
            drop_page(o, oldest, p);
    }
}
