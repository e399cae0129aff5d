/* test_pages.c: the SQL pages against a model, snapshots, pages sent ahead, garbage, named databases, memory,
 * damage and threads. */
#include "fixture.h"

#include "base/mem.h"
#include "disk/rewrite_copy.h"
#include "inspect/show.h"
#include "sim/disk.h"
#include "sim/vfs.h"
#include "store/internal.h"
#include "store/page_history.h"
#include "store/rewrite.h"

#include <stdio.h>
#include <string.h>

#define FILE_PAGES  40u
#define PAGE_MEMORY sizeof(struct page)

/* ---- pages that a number stands for -------------------------------------------------------------- */

/* 0 is a page of zeros. The result is valid until the third next call of this thread. */
static const uint8_t *content(uint32_t mark)
{
    static thread_local uint8_t pages[3][HF_PAGE_BYTES];
    static thread_local unsigned next;
    uint8_t *page = memset(pages[next++ % 3], 0, HF_PAGE_BYTES);

    memset(page + mark * 37 % 3000, (int)(mark & 255), mark % 900);
    hf_store_u32(page + HF_PAGE_BYTES - 4, mark);
    return page;
}

struct file {
    uint32_t n, marks[FILE_PAGES];
};

static struct hf_pages_state state_of(const struct file *f)
{
    struct hf_pages_state state = {.n_pages = f->n};

    for (uint32_t i = 0; i < f->n; i++)
        hf_pages_sum_change(&state.sum, i + 1, NULL, content(f->marks[i]));
    return state;
}

/* `from` includes the pages of the series ahead_id. */
static bool change_file(struct hf_store *s, const struct file *from, const struct file *to, uint64_t ahead_id)
{
    struct hf_pages_change change = {
        .before = hf_store_pages_state(s).sum, .after = state_of(to), .ahead_id = ahead_id};
    struct hf_pages_sum sum = {0};
    struct hf_buf diffs = {0};
    bool is_done;

    for (uint32_t i = 0; i < to->n; i++)
        if (i >= from->n || from->marks[i] != to->marks[i])
            hf_pages_diff(&diffs, &sum, i + 1, i < from->n ? content(from->marks[i]) : NULL, content(to->marks[i]));
    change.diffs = hf_buf_slice(&diffs);
    is_done = hf_store_pages_patch(s, &change);
    hf_buf_free(&diffs);
    return is_done;
}

/* One entry. A page that did not exist has the old mark 0. */
static void write_page(struct hf_store *s, uint32_t number, uint32_t old_mark, uint32_t mark, bool is_free)
{
    struct hf_pages_change change = {
        .before = hf_store_pages_state(s).sum, .after = hf_store_pages_state(s), .fills_free_pages = is_free};
    struct hf_buf diffs = {0};

    change.after.n_pages = number > change.after.n_pages ? number : change.after.n_pages;
    hf_pages_diff(&diffs, &change.after.sum, number, content(old_mark), content(mark));
    change.diffs = hf_buf_slice(&diffs);
    begin(s, 1);
    ck_assert(hf_store_pages_patch(s, &change));
    end(s);
    hf_store_rest(s);
    hf_buf_free(&diffs);
}

static void set_page(struct hf_store *s, uint32_t number, uint32_t old_mark, uint32_t mark)
{
    write_page(s, number, old_mark, mark, false);
}

static bool send_ahead(struct hf_store *s, uint64_t id, bool is_new_file, uint32_t number, uint32_t mark)
{
    return hf_store_pages_put_ahead(
        s, &(struct hf_pages_ahead){id, is_new_file, number, hf_slice(content(mark), HF_PAGE_BYTES)});
}

static void expect_page(struct hf_pages_snapshot *snapshot, uint32_t number, uint32_t mark)
{
    uint8_t page[HF_PAGE_BYTES];

    ck_assert_int_eq(hf_pages_read(snapshot, number, page), 0);
    ck_assert_msg(memcmp(page, content(mark), sizeof page) == 0, "page %u is not %u", number, mark);
}

static void expect_error(struct hf_pages_snapshot *snapshot, uint32_t number, int err)
{
    uint8_t page[HF_PAGE_BYTES];

    ck_assert_int_eq(hf_pages_read(snapshot, number, page), err);
}

static struct hf_pages_snapshot *snapshot_of(struct hf_store *s)
{
    struct hf_pages_snapshot *snapshot = hf_pages_snapshot(hf_store_pages(s));

    ck_assert_ptr_nonnull(snapshot);
    ck_assert_uint_eq(snapshot->index, hf_store_meta(s)->applied_index);
    return snapshot;
}

/* Page i has the mark i, and none is in memory. */
static struct hf_store *open_filled(uint32_t n, uint64_t memory_max)
{
    struct hf_store *s = open_store();

    for (uint32_t i = 1; i <= n; i++)
        set_page(s, i, 0, i);
    hf_store_close(s);
    return open_with("a.db", memory_max);
}

/* ---- the model ------------------------------------------------------------------------------------ */

struct world {
    struct file file, tail, new_file; /* tail has the pages of `file` too */
    uint64_t tail_id, new_id;
};

static struct {
    struct hf_pages_snapshot *snapshot;
    struct file file;
} views[3];
static unsigned n_old_reads;

static uint32_t draw_mark(struct hf_prng *p)
{
    return hf_prng_below(p, 8) == 0 ? 0 : (uint32_t)hf_prng_below(p, 100000);
}

static void run_transaction(struct world *w, struct hf_store *s, struct hf_prng *p)
{
    uint64_t ahead_id = hf_prng_below(p, 2) == 0 ? w->tail_id : 0;
    struct file from = ahead_id != 0 ? w->tail : w->file, to = from;

    if (hf_prng_below(p, 4) == 0)
        to.n = (uint32_t)hf_prng_below(p, 8) == 0 ? to.n - to.n / 8 : to.n + (to.n + 2 <= FILE_PAGES ? 2 : 0);
    for (uint32_t i = from.n; i < to.n; i++)
        to.marks[i] = draw_mark(p);
    for (uint64_t n = hf_prng_below(p, 3); n != 0 && to.n != 0; n--)
        to.marks[hf_prng_below(p, to.n)] = draw_mark(p);
    ck_assert(change_file(s, &from, &to, ahead_id));
    if (ahead_id != 0 || to.n != from.n || memcmp(to.marks, from.marks, to.n * sizeof to.marks[0]) != 0)
        w->tail_id = 0;
    w->file = to;
}

static void extend_series(struct world *w, struct hf_store *s, struct hf_prng *p, bool is_new_file)
{
    struct file *series = is_new_file ? &w->new_file : &w->tail, empty = {0};
    uint64_t *id = is_new_file ? &w->new_id : &w->tail_id;

    if (!is_new_file && w->file.n + 3 > FILE_PAGES)
        return;
    if (*id == 0 || series->n + 3 > FILE_PAGES || hf_prng_below(p, 8) == 0) {
        *id = 1 + hf_prng_below(p, UINT64_MAX - 1);
        *series = is_new_file ? empty : w->file;
    }
    for (unsigned i = 0; i < 3; i++, series->n++) {
        series->marks[series->n] = draw_mark(p);
        ck_assert(send_ahead(s, *id, is_new_file, series->n + 1, series->marks[series->n]));
    }
}

static void run_command(struct world *w, struct hf_store *s, struct hf_prng *p)
{
    uint64_t what = hf_prng_below(p, 100);

    if (what < 70) {
        run_transaction(w, s, p);
    } else if (what < 90) {
        extend_series(w, s, p, what < 80);
    } else if (what < 92) {
        ck_assert(hf_store_pages_switch(s, w->new_id, state_of(&w->new_file)) == (w->new_id != 0));
        if (w->new_id != 0)
            *w = (struct world){.file = w->new_file};
    } else if (what < 93) {
        hf_store_clear(s);
    } else {
        put(s, what % 2 ? "a" : "b", "value", 0);
    }
}

/* An old snapshot may have ended, but never returns other bytes. */
static void close_view(unsigned i)
{
    for (uint32_t n = 0; views[i].snapshot && n <= views[i].file.n; n++) {
        uint8_t page[HF_PAGE_BYTES];
        int err = hf_pages_read(views[i].snapshot, n + 1, page);

        ck_assert(err == 0 || err == HF_E_LIMIT || err == HF_E_CANCELED);
        ck_assert(err != 0 ||
                  memcmp(page, content(n < views[i].file.n ? views[i].file.marks[n] : 0), sizeof page) == 0);
        n_old_reads += err == 0;
    }
    hf_pages_release(views[i].snapshot);
    views[i].snapshot = NULL;
}

static void run_undoable(struct world *w, struct hf_store *s, struct hf_prng *p, bool may_nest)
{
    struct world before = *w;
    uint64_t how = hf_prng_below(p, 4);

    if (how < 2)
        hf_store_save(s);
    run_command(w, s, p);
    if (how < 2 && may_nest)
        run_undoable(w, s, p, false);
    if (how == 0) {
        run_command(w, s, p);
        hf_store_undo(s);
        *w = before;
    } else if (how == 1) {
        hf_store_keep(s);
    }
}

static void apply(void *world, struct hf_store *s, uint64_t seed)
{
    struct world *w = world;
    struct hf_prng p;
    unsigned view;

    hf_prng_seed(&p, seed << 32 | hf_store_meta(s)->applied_index);
    view = (unsigned)hf_prng_below(&p, 4);
    begin(s, 1);
    for (uint64_t n = hf_prng_below(&p, 3); n != 0; n--)
        run_undoable(w, s, &p, true);
    if (view < 3)
        close_view(view); /* during an entry, as another thread would */
    end(s);
    hf_store_rest(s);
    if (view < 3) {
        views[view].snapshot = snapshot_of(s);
        views[view].file = w->file;
    }
}

static void compare(const void *world, struct hf_store *s)
{
    const struct file *f = &((const struct world *)world)->file;
    struct hf_pages_snapshot *snapshot = snapshot_of(s);

    ck_assert_uint_eq(snapshot->state.n_pages, f->n);
    ck_assert(hf_pages_sum_eq(snapshot->state.sum, state_of(f).sum));
    for (uint32_t i = 0; i <= f->n; i++)
        expect_page(snapshot, i + 1, i < f->n ? f->marks[i] : 0);
    hf_pages_release(snapshot);
}

START_TEST(test_random_changes_match_the_model)
{
    struct history h = {.world_bytes = sizeof(struct world), .entries = 400, .apply = apply, .compare = compare};
    struct hf_store *s = run_history(&h, (uint64_t)_i);
    const struct page_run *runs = s->settings.page_head.runs;

    for (unsigned i = 0; i < 3; i++)
        close_view(i);
    ck_assert_uint_gt(n_old_reads, 500);
    free_all(s);
    ck_assert_uint_eq(pages_held_bytes(&s->pages), 0);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM pages WHERE id != 0"),
                     runs[RUN_FILE].n + runs[RUN_TAIL].n + runs[RUN_NEW_FILE].n);
    hf_store_close(s);
    verify_file(0);
}
END_TEST

/* ---- recent changes ------------------------------------------------------------------------------ */

struct past {
    struct hf_pages_version version;
    struct file file;
};

static void check_changed(const struct hf_pages_snapshot *now, const struct file *file, const struct past *past)
{
    struct hf_buf numbers = {0};
    bool is_known = hf_pages_changed_since(now, past->version, &numbers);
    struct hf_reader in = hf_reader(hf_buf_slice(&numbers));
    uint32_t next = hf_read_u32(&in);

    ck_assert(is_known == (past->version.file == now->file));
    for (uint32_t i = 0; is_known && i < file->n && i < past->file.n; i++) {
        if (next == i + 1)
            next = hf_read_u32(&in);
        else
            ck_assert_uint_eq(file->marks[i], past->file.marks[i]);
    }
    ck_assert_uint_eq(next, 0);
    hf_buf_free(&numbers);
}

/* Returns the number of changed pages that were reconstructed. */
static unsigned check_rewind(struct hf_pages_snapshot *now, const struct file *file, const struct past *past)
{
    struct hf_pages_rewind *r = hf_pages_rewind_new(now, past->version);
    uint8_t page[HF_PAGE_BYTES];
    unsigned n = 0;

    for (uint32_t i = 0; r != NULL && i < past->file.n; i++) {
        ck_assert_int_eq(hf_pages_read(now, i + 1, page), 0);
        if (!hf_pages_rewind(r, i + 1, page))
            continue;
        ck_assert(memcmp(page, content(past->file.marks[i]), sizeof page) == 0);
        n += file->marks[i] != past->file.marks[i];
    }
    hf_pages_rewind_free(r);
    return n;
}

/* R690. The snapshot is examined while later changes are recorded, of which some were undone. */
START_TEST(test_recent_changes_match_the_model)
{
    struct hf_store *s = open_store();
    struct past pasts[16] = {0};
    struct world w = {0};
    unsigned n_rewound = 0;
    struct hf_prng p;

    hf_prng_seed(&p, (uint64_t)_i);
    for (unsigned i = 0; i < 600; i++) {
        struct hf_pages_snapshot *now = snapshot_of(s);
        const struct past *past = &pasts[hf_prng_below(&p, 16)];
        struct file file = w.file;

        hf_pages_watch(now);
        pasts[i % 16] = (struct past){hf_pages_version_of(now), file};
        begin(s, 1);
        for (uint64_t n = hf_prng_below(&p, 4); n != 0; n--)
            run_undoable(&w, s, &p, true);
        if (w.tail_id == 0 && hf_prng_below(&p, 8) == 0) { /* a version recurs */
            ck_assert(change_file(s, &w.file, &past->file, 0));
            w.file = past->file;
        }
        end(s);
        hf_store_rest(s);
        if (hf_store_pages_selected(s).file == now->file) {
            check_changed(now, &file, past);
            n_rewound += check_rewind(now, &file, past);
        }
        hf_pages_release(now);
    }
    ck_assert_uint_gt(n_rewound, 500);
    hf_store_close(s);
}
END_TEST

/* The undone changes return to the client's version, and continue from there. */
START_TEST(test_r690_an_undone_change_is_no_link_of_the_chain)
{
    static const struct file none, files[] = {{3, {1, 2, 3}}, {3, {4, 2, 3}}, {3, {1, 5, 3}}, {3, {4, 2, 6}}};
    struct hf_store *s = open_store();
    struct hf_pages_snapshot *now;
    struct past past;

    begin(s, 1);
    ck_assert(change_file(s, &none, &files[0], 0));
    hf_store_pages_watch(s);
    past = (struct past){{hf_store_pages_selected(s).file, state_of(&files[0])}, files[0]};
    ck_assert(change_file(s, &files[0], &files[1], 0));
    hf_store_save(s);
    ck_assert(change_file(s, &files[1], &files[0], 0) && change_file(s, &files[0], &files[2], 0));
    hf_store_undo(s);
    ck_assert(change_file(s, &files[1], &files[3], 0));
    end(s);
    now = snapshot_of(s);
    check_changed(now, &files[3], &past);
    ck_assert_uint_eq(check_rewind(now, &files[3], &past), 2);
    hf_pages_release(now);
    hf_store_close(s);
}
END_TEST

/* Fills the only page of the selected database with each of n further marks. Returns the version before. */
static struct hf_pages_version overwrite(struct hf_store *s, uint32_t n)
{
    static uint32_t mark;
    struct hf_pages_info info = hf_store_pages_selected(s);
    uint8_t before[HF_PAGE_BYTES] = {0}, after[HF_PAGE_BYTES];
    struct hf_buf diffs = {0};

    for (; n != 0; n--, diffs.len = 0) {
        struct hf_pages_change change = {.before = hf_store_pages_state(s).sum,
                                         .after = {1, hf_store_pages_state(s).sum}};

        (void)hf_store_page_get(s, 1, before);
        memset(after, (uint8_t)++mark, sizeof after);
        hf_store_u32(after, mark);
        hf_pages_diff(&diffs, &change.after.sum, 1, before, after);
        change.diffs = hf_buf_slice(&diffs);
        ck_assert(hf_store_pages_patch(s, &change));
    }
    hf_buf_free(&diffs);
    return (struct hf_pages_version){info.file, info.state};
}

static void expect_history(struct hf_store *s, struct hf_pages_version version, bool has_numbers, bool has_bytes)
{
    struct hf_pages_snapshot *now = snapshot_of(s);
    struct hf_pages_rewind *r = hf_pages_rewind_new(now, version);
    struct hf_pages_sum sum = {0};
    struct hf_buf numbers = {0};
    uint8_t page[HF_PAGE_BYTES];

    ck_assert(hf_pages_changed_since(now, version, &numbers) == has_numbers);
    ck_assert_uint_eq(numbers.len, has_numbers ? 4 : 0);
    ck_assert_int_eq(hf_pages_read(now, 1, page), 0);
    ck_assert((r != NULL && hf_pages_rewind(r, 1, page)) == has_bytes);
    hf_pages_sum_change(&sum, 1, NULL, page);
    ck_assert(!has_bytes || hf_pages_sum_eq(sum, version.state.sum));
    hf_buf_free(&numbers);
    hf_pages_rewind_free(r);
    hf_pages_release(now);
}

START_TEST(test_recent_changes_are_bounded_and_databases_have_shares)
{
    struct hf_store *s = open_store();
    struct hf_pages_version oldest, older, recent;
    char name[16];

    begin(s, 1);
    (void)overwrite(s, 2);
    ck_assert_uint_eq(hf_pages_history_bytes(hf_store_pages(s)), 0);
    hf_store_pages_watch(s);
    oldest = overwrite(s, HF_HISTORY_CHANGES_MAX);
    older = overwrite(s, HF_HISTORY_REPLACED_MAX / HF_PAGE_BYTES);
    recent = overwrite(s, 10);
    for (unsigned i = 0; i < 48; i++) {
        snprintf(name, sizeof name, "busy%u", i);
        ck_assert_int_eq(hf_store_pages_create(s, hf_slice_str(name), 0), 0);
        ck_assert(hf_store_pages_select(s, hf_slice_str(name)));
        hf_store_pages_watch(s);
        (void)overwrite(s, 250);
        ck_assert_uint_le(hf_pages_history_bytes(hf_store_pages(s)), HF_HISTORY_BYTES_MAX);
    }
    end(s);
    expect_history(s, oldest, false, false);
    expect_history(s, older, true, false);
    expect_history(s, recent, true, true);
    hf_store_close(s);
}
END_TEST

/* ---- the model of several databases --------------------------------------------------------------- */

#define TENANTS 5u

static const char *const tenant_names[TENANTS] = {"Acme", "acme", "acme.2", HF_PAGES_DEFAULT, "zeta"};

struct tenant {
    bool exists;
    struct world world;
    uint64_t max_bytes, copy_id; /* copy_id: it is an incomplete copy */
    unsigned source;
    uint32_t n_copied;
};
struct tenants {
    struct tenant at[TENANTS];
};
static unsigned n_long_copies;

static struct hf_slice name_of(unsigned i)
{
    return hf_slice_str(tenant_names[i]);
}

static bool exists(const struct tenants *all, unsigned i)
{
    return all->at[i].exists || hf_pages_is_default(name_of(i));
}

static struct hf_pages_snapshot *open_named(struct hf_store *s, const char *name)
{
    struct hf_pages_snapshot *snapshot;

    ck_assert_int_eq(hf_pages_open(hf_store_pages(s), hf_slice_str(name), true, &snapshot), 0);
    return snapshot;
}

static void change_tenant(struct tenants *all, unsigned i, struct hf_store *s, struct hf_prng *p)
{
    struct world *w = &all->at[i].world;
    uint32_t file;

    ck_assert(hf_store_pages_select(s, name_of(i)) == exists(all, i));
    if (!exists(all, i))
        return;
    file = hf_store_pages_selected(s).file;
    if (hf_prng_below(p, 8) == 0) { /* undo restores the selected database */
        struct world undone = *w;

        hf_store_save(s);
        run_command(&undone, s, p);
        hf_store_undo(s);
    }
    run_command(w, s, p);
    for (struct tenant *t = all->at; t < all->at + TENANTS; t++)
        if (t->copy_id != 0 && t->source == i)
            t->n_copied = file != hf_store_pages_selected(s).file ? 0
                          : t->n_copied < w->file.n               ? t->n_copied
                                                                  : w->file.n;
    ck_assert(hf_store_pages_select(s, hf_slice_str("")));
}

static void copy_tenant(struct tenants *all, unsigned i, struct hf_store *s, struct hf_prng *p)
{
    struct tenant *t = &all->at[i];
    struct hf_pages_copy step = {
        .name = name_of(i), .n_pages = 2, .is_first = t->copy_id == 0 || hf_prng_below(p, 16) == 0};
    unsigned source = step.is_first ? (unsigned)hf_prng_below(p, TENANTS) : t->source;
    const struct file *from = &all->at[source].world.file;
    int err;

    step.source = name_of(source);
    step.id = step.is_first ? hf_prng_next(p) | 1 : t->copy_id;
    err = hf_store_pages_copy(s, &step);
    if (exists(all, i) || !exists(all, source)) {
        ck_assert_int_eq(err, exists(all, i) ? HF_E_EXISTS : HF_E_NOENT);
        return;
    }
    *t = (struct tenant){.copy_id = step.id, .source = source, .n_copied = (step.is_first ? 0 : t->n_copied) + 2};
    ck_assert_int_eq(err, t->n_copied < from->n ? HF_E_AGAIN : 0);
    if (err == 0)
        *t = (struct tenant){.exists = true, .world.file = *from};
    n_long_copies += err == 0 && !step.is_first;
}

static void run_tenant_command(struct tenants *all, struct hf_store *s, struct hf_prng *p)
{
    unsigned i = (unsigned)hf_prng_below(p, TENANTS);
    uint64_t what = hf_prng_below(p, 100);
    struct tenant *t = &all->at[i];

    if (what < 2) {
        ck_assert_int_eq(hf_store_pages_create(s, name_of(i), what), exists(all, i) ? HF_E_EXISTS : 0);
        if (!exists(all, i))
            *t = (struct tenant){.exists = true, .max_bytes = what};
    } else if (what < 6) {
        ck_assert(hf_store_pages_drop(s, name_of(i)) == t->exists);
        for (unsigned k = 0; k < TENANTS && t->exists; k++)
            if (all->at[k].copy_id != 0 && all->at[k].source == i)
                all->at[k] = (struct tenant){0};
        if (t->exists)
            *t = (struct tenant){0};
    } else if (what < 8) {
        ck_assert(hf_store_pages_set_limit(s, name_of(i), what) == t->exists);
        t->max_bytes = t->exists ? what : 0;
    } else if (what < 12 || (what < 60 && !exists(all, i))) {
        copy_tenant(all, i, s, p);
    } else {
        change_tenant(all, i, s, p);
    }
}

static void apply_to_tenants(void *world, struct hf_store *s, uint64_t seed)
{
    struct tenants *all = world;
    struct hf_prng p;
    unsigned view, i;

    hf_prng_seed(&p, seed << 32 | hf_store_meta(s)->applied_index);
    view = (unsigned)hf_prng_below(&p, 12);
    begin(s, 1);
    for (uint64_t n = hf_prng_below(&p, 12); n != 0; n--) {
        struct tenants undone = *all;

        if (hf_prng_below(&p, 8) == 0) {
            hf_store_save(s);
            for (unsigned k = 0; k < 3; k++)
                run_tenant_command(&undone, s, &p);
            hf_store_undo(s);
        }
        run_tenant_command(all, s, &p);
    }
    if (view < 3)
        close_view(view);
    end(s);
    hf_store_rest(s);
    i = (unsigned)hf_prng_below(&p, TENANTS);
    if (view < 3 && exists(all, i)) {
        views[view].snapshot = open_named(s, tenant_names[i]);
        views[view].file = all->at[i].world.file;
    }
}

static bool append_name(void *data, struct hf_slice name, const struct hf_pages_info *info)
{
    hf_buf_printf(data, "%.*s %u,", (int)name.len, (const char *)name.ptr, info->state.n_pages);
    return true;
}

static void compare_tenants(const void *world, struct hf_store *s)
{
    const struct tenants *all = world;
    struct hf_pages_totals totals = hf_pages_totals(hf_store_pages(s));
    struct hf_buf expected = {0}, listed = {0};
    uint64_t n = 0, n_pages = 0;

    for (unsigned i = 0; i < TENANTS; i++) {
        const struct file *f = &all->at[i].world.file;
        struct hf_pages_snapshot *snapshot;

        ck_assert_int_eq(hf_pages_open(hf_store_pages(s), name_of(i), true, &snapshot),
                         exists(all, i) ? 0 : HF_E_NOENT);
        if (!snapshot)
            continue;
        ck_assert(snapshot->state.n_pages == f->n && hf_pages_sum_eq(snapshot->state.sum, state_of(f).sum));
        ck_assert_uint_eq(snapshot->max_bytes, all->at[i].max_bytes);
        ck_assert_uint_eq(snapshot->other_pages, totals.default_pages + totals.named_pages - f->n);
        for (uint32_t k = 0; k <= f->n; k++)
            expect_page(snapshot, k + 1, k < f->n ? f->marks[k] : 0);
        hf_pages_release(snapshot);
        hf_buf_printf(&expected, "%s %u,", tenant_names[i], f->n);
        n++;
        n_pages += f->n;
    }
    ck_assert(totals.n_named + 1 == n && totals.default_pages + totals.named_pages == n_pages);
    hf_store_pages_visit(s, hf_slice_str(""), append_name, &listed);
    ck_assert(hf_slice_eq(hf_buf_slice(&listed), hf_buf_slice(&expected)));
    hf_buf_free(&expected);
    hf_buf_free(&listed);
}

static int64_t count_named_rows(struct hf_store *s)
{
    return query(s, "SELECT count(*) FROM pages WHERE id >> 32 > 0x10000000");
}

static bool count_rows(void *data, const struct page_database *db)
{
    for (unsigned i = 0; i < PAGE_RUNS; i++)
        *(int64_t *)data += db->runs[i].n;
    return true;
}

static int read_catalog(struct catalog *c, uint32_t number, uint8_t *out)
{
    return pages_get(c->data, page_id(PAGE_FILE_CATALOG, number), out) ? 0 : HF_E_IO;
}

START_TEST(test_random_changes_of_several_databases_match_the_model)
{
    struct history h = {
        .world_bytes = sizeof(struct tenants), .entries = 300, .apply = apply_to_tenants, .compare = compare_tenants};
    struct hf_store *s = run_history(&h, (uint64_t)_i);
    struct catalog catalog = {.head = s->settings.page_head.catalog, .read = read_catalog, .data = s};
    int64_t n_rows = 0;

    for (unsigned i = 0; i < 3; i++)
        close_view(i);
    ck_assert_uint_gt(n_long_copies, 3);
    page_catalog_visit(&catalog, hf_slice_str(""), count_rows, &n_rows);
    free_all(s);
    ck_assert_uint_eq(pages_held_bytes(&s->pages), 0);
    ck_assert_int_eq(count_named_rows(s), n_rows);
    hf_store_close(s);
    verify_file(0);
}
END_TEST

/* ---- changes -------------------------------------------------------------------------------------- */

START_TEST(test_differences_have_only_the_changed_bytes)
{
    uint8_t before[HF_PAGE_BYTES] = {1}, after[HF_PAGE_BYTES] = {1};
    struct hf_pages_sum sum = {0};
    struct hf_buf out = {0};
    struct hf_slice runs;
    uint32_t number;

    hf_pages_diff(&out, &sum, 7, before, after);
    ck_assert_uint_eq(out.len, 0);
    after[27] = after[HF_PAGE_BYTES - 1] = 5;
    hf_pages_diff(&out, &sum, 7, before, after);
    ck_assert_uint_eq(out.len, 6 + 2 * 5);
    for (size_t len = 1; len <= out.len; len++) {
        struct hf_reader in = hf_reader(hf_slice(out.data, len));

        ck_assert(hf_pages_diff_next(&in, &number, &runs) == (len == out.len));
        ck_assert(in.failed == (len != out.len));
    }
    hf_buf_free(&out);
}
END_TEST

START_TEST(test_a_change_of_other_pages_does_nothing_and_a_wrong_one_poisons)
{
    struct hf_store *s = open_filled(2, 0);
    struct hf_pages_state state = hf_store_pages_state(s);
    struct hf_pages_change change = {.after = state};
    static const uint8_t past_the_page[] = {1, 0, 0, 0, 1, 0, 0x9f, 0x0f, 2, 0, 1, 1};
    static const uint8_t past_the_file[] = {3, 0, 0, 0, 0, 0};

    begin(s, 1);
    ck_assert(!hf_store_pages_patch(s, &change));
    change.before = state.sum;
    change.ahead_id = 1;
    ck_assert(!hf_store_pages_patch(s, &change));
    change.ahead_id = 0;
    ck_assert(hf_store_pages_patch(s, &change));
    change.after.sum.half[1] += _i == 0;
    change.after.n_pages += _i == 1 ? HF_PAGES_RESIZE_MAX + 1 : 0;
    if (_i >= 2)
        change.diffs = _i == 2 ? hf_slice(past_the_page, sizeof past_the_page) : hf_slice(past_the_file, 6);
    ck_assert(!hf_store_pages_patch(s, &change));
    ck_assert_int_eq(hf_store_error(s, NULL), _i == 0 ? HF_E_CORRUPT : HF_E_INVALID);
    ck_assert_ptr_null(hf_pages_snapshot(hf_store_pages(s)));
    hf_store_abandon(s);
}
END_TEST

START_TEST(test_a_series_must_be_consecutive_and_expires)
{
    struct hf_store *s = open_filled(2, 0);
    struct file one = {1, {9}};
    uint8_t digest[16];

    memcpy(digest, hf_store_meta(s)->digest, sizeof digest);
    begin(s, 1);
    ck_assert(!send_ahead(s, 5, false, 2, 9) && !send_ahead(s, 5, false, 4, 9) && !send_ahead(s, 6, true, 2, 9));
    ck_assert(send_ahead(s, 5, false, 3, 9) && send_ahead(s, 6, true, 1, 9));
    ck_assert(!send_ahead(s, 5, false, 3, 9) && !send_ahead(s, 7, false, 4, 9));
    ck_assert(!hf_store_pages_switch(s, 5, state_of(&one)) && !hf_store_pages_switch(s, 6, hf_store_pages_state(s)));
    end(s);
    ck_assert_mem_ne(hf_store_meta(s)->digest, digest, sizeof digest);
    ck_assert(hf_store_digest_is_right(s));
    begin(s, 1 + HF_PAGES_AHEAD_MS);
    end(s);
    ck_assert_mem_eq(hf_store_meta(s)->digest, digest, sizeof digest);
    free_all(s);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM pages"), 3);
    hf_store_close(s);
}
END_TEST

/* ---- snapshots ------------------------------------------------------------------------------------ */

static int overtake(unsigned event, void *store, void *statement, void *sql)
{
    (void)event, (void)sql;
    sqlite3_trace_v2(sqlite3_db_handle(statement), 0, NULL, NULL);
    set_page(store, 2, 2, 20);
    ck_assert_int_eq(hf_store_commit(store), 0);
    return 0;
}

START_TEST(test_a_page_that_is_replaced_between_a_miss_and_its_read_is_not_seen)
{
    struct hf_store *s = open_filled(2, 0);
    struct hf_pages_snapshot *old = snapshot_of(s), *later;

    expect_page(old, 1, 1); /* opens a connection */
    sqlite3_trace_v2(hf_store_pages(s)->idle->c.db, SQLITE_TRACE_STMT, overtake, s);
    expect_page(old, 2, 2);
    later = snapshot_of(s);
    expect_page(later, 2, 20);
    hf_pages_release(old);
    hf_pages_release(later);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_a_forgotten_snapshot_ends_at_the_budget)
{
    struct hf_store *s = open_filled(100, 200 * PAGE_MEMORY);
    struct hf_pages_snapshot *old = snapshot_of(s), *recent = NULL;

    for (uint32_t i = 0; i < 100; i++) /* only the first version is kept */
        set_page(s, 1, i + 1, i + 2);
    for (uint32_t i = 2; i <= 70; i++) {
        if (i == 45) {
            expect_page(old, 1, 1);
            recent = snapshot_of(s);
        }
        set_page(s, i, i, 1000 + i);
    }
    ck_assert_int_eq(hf_store_commit(s), 0);
    expect_error(old, 1, HF_E_LIMIT);
    expect_error(old, 100, HF_E_LIMIT);
    expect_page(recent, 45, 45);
    ck_assert_uint_eq(pages_held_bytes(&s->pages), 26 * PAGE_MEMORY);
    hf_pages_release(recent);
    ck_assert_uint_eq(pages_held_bytes(&s->pages), 0);
    hf_pages_release(old);
    hf_store_close(s);
}
END_TEST

START_TEST(test_free_pages_do_not_end_a_snapshot)
{
    struct hf_store *s = open_filled(100, 200 * PAGE_MEMORY);
    struct hf_pages_snapshot *old = snapshot_of(s), *recent;

    set_page(s, 99, 99, 199);
    recent = snapshot_of(s);
    for (uint32_t i = 2; i <= 99; i++)
        write_page(s, i, i == 99 ? 199 : i, 1000 + i, true);
    set_page(s, 1, 1, 1001);
    for (int is_committed = 0; is_committed < 2; is_committed++) {
        expect_page(old, 1, 1);
        expect_page(old, 2, 2);
        expect_error(old, 98, HF_E_LIMIT);
        expect_page(old, 99, 99);
        expect_page(old, 100, 100);
        expect_error(recent, 99, HF_E_LIMIT);
        ck_assert_int_eq(hf_store_commit(s), 0);
    }
    ck_assert_uint_eq(pages_held_bytes(&s->pages), 26 * PAGE_MEMORY);
    hf_pages_release(recent);
    hf_pages_release(old);
    hf_store_close(s);
}
END_TEST

START_TEST(test_the_old_file_is_deleted_after_its_last_snapshot)
{
    struct hf_store *s = open_filled(5, 0);
    struct hf_pages_snapshot *old = snapshot_of(s), *later;

    begin(s, 1);
    ck_assert(send_ahead(s, 1, true, 1, 9) && hf_store_pages_switch(s, 1, state_of(&(struct file){1, {9}})));
    end(s);
    free_all(s);
    later = snapshot_of(s);
    ck_assert_uint_ne(later->epoch, old->epoch);
    expect_page(old, 5, 5);
    expect_page(later, 1, 9);
    ck_assert(!hf_store_has_garbage(s));
    hf_pages_release(old);
    ck_assert(hf_store_has_garbage(s));
    free_all(s);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM pages"), 2);
    hf_pages_release(later);
    hf_store_close(s);
}
END_TEST

START_TEST(test_snapshots_end_when_a_copy_replaces_the_store)
{
    struct hf_pages *pages = hf_pages_new();
    struct hf_store *s = open_filled(2, 0);
    struct hf_pages_snapshot *old, *later;

    hf_store_use_pages(s, pages);
    old = snapshot_of(s);
    expect_page(old, 1, 1);
    set_page(s, 1, 1, 3);
    ck_assert(hf_store_freeze(s));
    set_page(s, 1, 3, 4);
    hf_store_abandon(s);
    ck_assert_ptr_null(hf_pages_snapshot(pages));
    s = open_with("b.db", 0);
    hf_store_use_pages(s, pages);
    set_page(s, 2, 0, 7);
    expect_error(old, 2, HF_E_CANCELED);
    later = hf_pages_snapshot(pages);
    ck_assert_uint_ne(later->epoch, old->epoch);
    expect_page(later, 2, 7);
    hf_store_close(s);
    hf_pages_unref(pages);
    expect_error(later, 1, HF_E_CANCELED);
    hf_pages_release(old);
    hf_pages_release(later);
}
END_TEST

START_TEST(test_a_rewrite_copies_changing_pages_and_keeps_snapshots)
{
    struct hf_sim_disk *disk = hf_sim_disk_new();
    struct hf_fs *fs = hf_sim_disk_ops(disk);
    struct hf_sim_vfs *vfs = hf_sim_vfs_new("pages", fs);
    struct hf_rewrite_config config = {.fs = fs, .store = {.path = "/d/a.db", .vfs = "pages", .memory_max = 64u << 10}};
    struct hf_pages_snapshot *old;
    struct hf_rewrite *rw;
    struct hf_store *s;
    enum hf_rewrite_next next = HF_REWRITE_STEP;
    struct hf_rewrite_reader *reader = NULL;
    atomic_bool is_canceled = false;
    uint32_t mark = 1;
    char why[600] = "";

    ck_assert_int_eq(fs->mkdir(fs, "/d"), 0);
    ck_assert_msg(hf_store_open(&config.store, NULL, &s, why, sizeof why) == 0, "%s", why);
    for (uint32_t i = 1; i <= 60; i++)
        set_page(s, i, 0, i);
    ck_assert_int_eq(hf_store_commit(s), 0);
    hf_store_rest(s);
    rw = hf_rewrite_new(hf_store_writer(s), &config);
    old = snapshot_of(s);
    expect_page(old, 2, 2);
    while (next != HF_REWRITE_READY) {
        if (!hf_rewrite_is_behind(rw) || next != HF_REWRITE_STEP) {
            set_page(s, 1, mark, mark + 1);
            ck_assert_int_eq(hf_store_commit(s), 0);
            mark++;
        }
        next = hf_rewrite_step(rw, 100);
        ck_assert_int_lt(next, HF_REWRITE_DONE);
        if (next == HF_REWRITE_VERIFY)
            ck_assert_msg(hf_rewrite_verify("/d/a.db-new", "pages", &is_canceled, why, sizeof why) == 0, "%s", why);
    }
    ck_assert_uint_gt(mark, 5);
    ck_assert_int_eq(fs->rename(fs, "/d/a.db-new", "/d/b.db"), 0);
    ck_assert_int_eq(hf_rewrite_adopt(rw, "/d/b.db", &reader), 0);
    hf_store_adopt(s, reader);
    while (hf_rewrite_step(rw, 100) == HF_REWRITE_STEP)
        continue;
    hf_rewrite_free(rw);
    for (uint32_t i = 1; i <= 60; i++)
        expect_page(old, i, i);
    hf_pages_release(old);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
    ck_assert_int_eq(hf_sim_disk_open_files(disk), 0);
    hf_sim_vfs_free(vfs);
    hf_sim_disk_free(disk);
}
END_TEST

START_TEST(test_a_closed_file_has_a_snapshot)
{
    struct hf_pages_snapshot *snapshot;
    struct hf_show *show;
    char why[600] = "";

    hf_store_close(open_filled(_i == 0 ? 3 : 0, 0));
    if (_i == 1)
        run_sql("DROP TABLE pages"); /* as in a file of an earlier release */
    verify_file(0);
    ck_assert_msg(hf_show_open_store(path_of("a.db"), 5, &show, why, sizeof why) == 0, "%s", why);
    snapshot = snapshot_of(hf_show_store(show));
    expect_page(snapshot, 3, _i == 0 ? 3 : 0);
    hf_pages_release(snapshot);
    hf_show_close(show);
}
END_TEST

/* ---- named databases ------------------------------------------------------------------------------ */

/* One entry. Page i has the mark first_mark + i. */
static void fill_named(struct hf_store *s, const char *name, uint32_t n, uint32_t first_mark)
{
    struct hf_pages_state state = {.n_pages = n};
    uint64_t id = hf_store_meta(s)->applied_index + 1;

    begin(s, 1);
    if (!hf_store_pages_select(s, hf_slice_str(name))) {
        ck_assert_int_eq(hf_store_pages_create(s, hf_slice_str(name), 0), 0);
        ck_assert(hf_store_pages_select(s, hf_slice_str(name)));
    }
    for (uint32_t i = 1; i <= n; i++) {
        hf_pages_sum_change(&state.sum, i, NULL, content(first_mark + i));
        ck_assert(send_ahead(s, id, true, i, first_mark + i));
    }
    ck_assert(hf_store_pages_switch(s, id, state));
    end(s);
    hf_store_rest(s);
}

static void set_named_page(struct hf_store *s, const char *name, uint32_t number, uint32_t old_mark, uint32_t mark)
{
    ck_assert(hf_store_pages_select(s, hf_slice_str(name)));
    set_page(s, number, old_mark, mark);
}

static void drop_named(struct hf_store *s, const char *name)
{
    begin(s, 1);
    ck_assert(hf_store_pages_drop(s, hf_slice_str(name)));
    end(s);
    hf_store_rest(s);
}

#define MANY 1500u

/* The names are long, so that the catalog has three levels. They sort like their numbers, and after `default`. */
static struct hf_slice long_name(uint32_t i)
{
    static char name[HF_PAGES_NAME_MAX + 1];

    snprintf(name, sizeof name, "t%05u%0*u", i, (int)(60 + i % 63), 0u);
    return hf_slice_str(name);
}

struct expected_names {
    const bool *is_there;
    uint32_t next;
};

static bool expect_name(void *data, struct hf_slice name, const struct hf_pages_info *info)
{
    struct expected_names *e = data;

    while (e->next < MANY && !e->is_there[e->next])
        e->next++;
    ck_assert(hf_slice_eq(name, long_name(e->next)));
    ck_assert_uint_eq(info->max_bytes, e->next++);
    return true;
}

START_TEST(test_the_catalog_keeps_its_order_and_reuses_its_pages)
{
    struct hf_store *s = open_store();
    bool is_there[MANY] = {0};
    uint32_t n_pages = 0;
    struct hf_prng p;

    hf_prng_seed(&p, 1);
    for (unsigned round = 0; round < 5; round++) { /* fill, thin out, fill, empty, fill */
        struct expected_names e = {is_there, (uint32_t)hf_prng_below(&p, MANY / 2)};
        char from[8];

        begin(s, 1);
        for (uint32_t k = 0; k < MANY; k++) {
            uint32_t i = k * 617 % MANY;
            bool is_wanted = round % 2 == 0 || (round == 1 && i % 200 < 100 && hf_prng_below(&p, 2) == 0);

            if (is_wanted)
                ck_assert_int_eq(hf_store_pages_create(s, long_name(i), i), is_there[i] ? HF_E_EXISTS : 0);
            else
                ck_assert(hf_store_pages_drop(s, long_name(i)) == is_there[i]);
            is_there[i] = is_wanted;
        }
        end(s);
        snprintf(from, sizeof from, "t%05u", e.next % MANY);
        hf_store_pages_visit(s, hf_slice_str(from), expect_name, &e);
        while (e.next < MANY)
            ck_assert(!is_there[e.next++]);
        n_pages = round == 2 ? s->settings.page_head.catalog.n_pages : n_pages;
    }
    ck_assert_uint_eq(s->settings.page_head.catalog.n_pages, n_pages);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_the_catalog_is_read_on_demand)
{
    struct hf_store *s = open_store();
    struct hf_pages_snapshot *snapshot;

    begin(s, 1);
    for (uint32_t i = 0; i < MANY; i++)
        ck_assert_int_eq(hf_store_pages_create(s, long_name(i), i), 0);
    end(s);
    hf_store_close(s);
    s = open_store();
    begin(s, 1 + HF_PAGES_AHEAD_MS);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_uint_eq(hf_store_pages(s)->n_allocated, 0);
    ck_assert_int_eq(hf_pages_open(hf_store_pages(s), long_name(700), false, &snapshot), HF_E_AGAIN);
    ck_assert_int_eq(hf_pages_open(hf_store_pages(s), long_name(700), true, &snapshot), 0);
    hf_pages_release(snapshot);
    ck_assert_int_eq(hf_pages_open(hf_store_pages(s), long_name(700), false, &snapshot), 0);
    ck_assert_uint_eq(snapshot->max_bytes, 700);
    hf_pages_release(snapshot);
    ck_assert_uint_eq(hf_store_pages(s)->n_allocated, 3);
    hf_store_close(s);
}
END_TEST

START_TEST(test_the_number_of_databases_and_files_is_limited)
{
    struct hf_store *s = open_store();
    struct page_head head = s->settings.page_head;

    begin(s, 1);
    head.catalog.n_databases = _i == 0 ? HF_PAGES_DATABASES_MAX - 1 : 0;
    head.catalog.n_files = _i == 1 ? PAGE_FILES_MAX - 1 : 0;
    pages_set_head(s, &head);
    ck_assert_int_eq(hf_store_pages_create(s, hf_slice_str("a"), 0), 0);
    ck_assert_int_eq(hf_store_pages_create(s, hf_slice_str("b"), 0), HF_E_LIMIT);
    ck_assert(hf_store_pages_drop(s, hf_slice_str("a")));
    ck_assert_int_eq(hf_store_pages_create(s, hf_slice_str("b"), 0), _i == 0 ? 0 : HF_E_LIMIT);
    end(s);
    hf_store_close(s);
    verify_file(0);
}
END_TEST

START_TEST(test_a_snapshot_keeps_only_the_pages_of_its_database)
{
    struct hf_store *s = open_with("a.db", 200 * PAGE_MEMORY);
    struct hf_pages_snapshot *initial, *quiet, *busy;

    fill_named(s, "quiet", 2, 0);
    fill_named(s, "busy", 70, 0);
    initial = snapshot_of(s);
    quiet = open_named(s, "quiet");
    set_named_page(s, "quiet", 1, 1, 9);
    for (uint32_t i = 1; i <= 70; i++)
        set_named_page(s, "busy", i, i, 1000 + i);
    ck_assert_uint_eq(hf_store_pages(s)->n_kept, 1);
    busy = open_named(s, "busy");
    for (uint32_t i = 1; i <= 70; i++)
        set_named_page(s, "busy", i, 1000 + i, i);
    expect_error(busy, 1, HF_E_LIMIT);
    expect_page(quiet, 1, 1);
    ck_assert(initial->epoch != quiet->epoch && quiet->epoch != busy->epoch);
    hf_pages_release(initial);
    hf_pages_release(quiet);
    hf_pages_release(busy);
    hf_store_close(s);
}
END_TEST

START_TEST(test_a_dropped_database_is_deleted_after_its_last_snapshot)
{
    struct hf_store *s = open_store();
    struct hf_pages_snapshot *old, *other, *later;

    fill_named(s, "a", 5, 0);
    fill_named(s, "b", 2, 0);
    hf_store_close(s);
    s = open_store();
    old = open_named(s, "a");
    other = open_named(s, "b");
    if (_i == 0)
        drop_named(s, "a");
    fill_named(s, "a", 1, 8);
    free_all(s);
    expect_page(old, 5, 5);
    later = open_named(s, "a");
    ck_assert(later->epoch != old->epoch && later->file > other->file);
    hf_pages_release(later);
    later = open_named(s, "b");
    ck_assert_uint_eq(later->epoch, other->epoch);
    ck_assert(!hf_store_has_garbage(s));
    hf_pages_release(old);
    ck_assert(hf_store_has_garbage(s));
    free_all(s);
    ck_assert_int_eq(count_named_rows(s), 3);
    hf_pages_release(later);
    hf_pages_release(other);
    hf_store_close(s);
}
END_TEST

START_TEST(test_garbage_is_left_out_of_a_compact_copy_and_deleted_after_a_start)
{
    struct hf_store *s = open_store();
    struct hf_pages_snapshot *old;
    struct refusal r;
    char why[600] = "";

    fill_named(s, "a", 5, 0);
    fill_named(s, "b", 2, 0);
    old = open_named(s, "a");
    drop_named(s, "a");
    ck_assert_int_eq(hf_store_commit(s), 0);
    r = (struct refusal){s->path, s->writer->c.db, true, why, sizeof why};
    ck_assert_msg(rewrite_copy(&r, path_of("b.db"), NULL, false) == 0, "%s", why);
    hf_store_abandon(s);
    hf_pages_release(old);
    s = open_with("b.db", 0);
    ck_assert_int_eq(count_named_rows(s), 2);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
    s = open_store();
    ck_assert_int_gt(count_named_rows(s), 7);
    free_all(s);
    ck_assert_int_eq(count_named_rows(s), 2);
    hf_store_close(s);
}
END_TEST

START_TEST(test_each_database_has_its_own_series_and_abandoned_ones_expire)
{
    struct hf_pages_copy step = {hf_slice_str("copy"), hf_slice_str("a"), .id = 7, .is_first = true, .n_pages = 1};
    struct hf_store *s = open_store();

    fill_named(s, "a", 3, 0);
    fill_named(s, "b", 3, 0);
    for (int64_t i = 0; i < 2; i++) {
        begin(s, 1 + i * 1000);
        if (i == 0)
            ck_assert_int_eq(hf_store_pages_copy(s, &step), HF_E_AGAIN);
        ck_assert(hf_store_pages_select(s, hf_slice_str(i == 0 ? "a" : "b")));
        ck_assert(send_ahead(s, 5, false, 4, 9) && send_ahead(s, 6, true, 1, 9));
        end(s);
    }
    hf_store_close(s);
    s = open_store();
    for (int64_t i = 0; i < 3; i++) {
        static const int64_t n_rows[] = {11, 8, 6};

        begin(s, HF_PAGES_AHEAD_MS + i * 501);
        end(s);
        free_all(s);
        ck_assert_int_eq(count_named_rows(s), n_rows[i]);
    }
    ck_assert_int_eq(s->settings.page_head.catalog.due_ms, 0);
    step.is_first = false;
    begin(s, 2 * HF_PAGES_AHEAD_MS);
    ck_assert_int_eq(hf_store_pages_copy(s, &step), HF_E_CANCELED);
    end(s);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_verification_covers_named_databases)
{
    static const char *const damage[] = {
        "UPDATE pages SET bytes = zeroblob(4000) WHERE id = (SELECT max(id) FROM pages)",
        "DELETE FROM pages WHERE id = (SELECT max(id) FROM pages)",
        "UPDATE pages SET bytes = zeroblob(4000) WHERE id = (0x10000000 << 32) + 1",
        "DELETE FROM pages WHERE id = (0x10000000 << 32) + 1",
        "DELETE FROM pages WHERE id = 0x10000000 << 32",
        "CREATE TEMP TABLE old AS SELECT * FROM pages WHERE id >> 32 > 0x10000001 AND id & 7 = 2;"
        "UPDATE pages SET bytes = (SELECT bytes FROM old WHERE old.id != pages.id) WHERE id IN (SELECT id FROM old)",
    };
    struct hf_store *s = open_store();
    struct hf_store_info info;
    char why[600];

    fill_named(s, "a", 2, 0);
    fill_named(s, "b", 2, 10);
    hf_store_close(s);
    verify_file(0);
    run_sql(damage[_i]);
    ck_assert_int_eq(hf_store_verify(path_of("a.db"), NULL, &info, NULL, NULL, why, sizeof why), HF_E_CORRUPT);
    verify_file(HF_E_CORRUPT);
}
END_TEST

/* ---- damage and memory ---------------------------------------------------------------------------- */

START_TEST(test_verification_finds_a_wrong_or_missing_page)
{
    static const char *const damage[] = {
        "UPDATE pages SET bytes = zeroblob(4000) WHERE id = 2",
        "DELETE FROM pages WHERE id = 3",
        "DELETE FROM pages WHERE id = 0",
        "UPDATE pages SET bytes = x'00' WHERE id = 0",
    };
    struct hf_store_info info;
    char why[600];

    hf_store_close(open_filled(3, 0));
    run_sql(damage[_i]);
    ck_assert_int_eq(hf_store_verify(path_of("a.db"), NULL, &info, NULL, NULL, why, sizeof why), HF_E_CORRUPT);
    verify_file(HF_E_CORRUPT);
}
END_TEST

START_TEST(test_damage_that_a_reader_finds_poisons_the_store)
{
    struct hf_pages_snapshot *snapshot;
    struct hf_store *s;

    hf_store_close(open_filled(3, 0));
    run_sql("DELETE FROM pages WHERE id = 3");
    s = open_store();
    snapshot = snapshot_of(s);
    expect_error(snapshot, 3, HF_E_CORRUPT);
    hf_store_rest(s);
    ck_assert_int_eq(hf_store_error(s, NULL), HF_E_CORRUPT);
    hf_pages_release(snapshot);
    hf_store_abandon(s);
}
END_TEST

static uint64_t page_bytes(struct hf_store *s)
{
    return hf_store_pages(s)->n_allocated * PAGE_MEMORY;
}

static void write_keys(struct hf_store *s)
{
    char key[16], value[2000];

    memset(value, 'v', sizeof value - 1);
    value[sizeof value - 1] = 0;
    for (unsigned i = 0; i < 600; i++) {
        snprintf(key, sizeof key, "%u", i);
        begin(s, 1);
        put(s, key, value, 0);
        end(s);
        hf_store_rest(s);
        if (i % 50 == 49)
            ck_assert_int_eq(hf_store_commit(s), 0);
    }
}

START_TEST(test_rows_and_pages_share_the_memory)
{
    const uint64_t memory = 1u << 20, slack = memory / 8;
    struct hf_store *s = open_filled(800, memory);
    struct hf_pages_snapshot *snapshot = snapshot_of(s);

    if (_i == 0)
        write_keys(s);
    for (uint32_t i = 1; i <= 800; i++) {
        expect_page(snapshot, i, i);
        hf_store_rest(s);
        ck_assert_uint_le(page_bytes(s) + s->cache.bytes, memory + slack);
    }
    if (_i == 1) {
        ck_assert_uint_ge(page_bytes(s), memory - slack);
        write_keys(s);
    }
    ck_assert_uint_le(page_bytes(s) + s->cache.bytes, memory + slack);
    ck_assert_uint_ge(page_bytes(s), memory / 2 - slack);
    ck_assert_uint_ge(s->cache.bytes, memory / 2 - slack);
    hf_pages_release(snapshot);
    hf_store_close(s);
}
END_TEST

/* ---- threads -------------------------------------------------------------------------------------- */

#define RING_PAGES 64u

/* Entry RING_PAGES + k writes its index to page k % RING_PAGES + 1. */
static uint32_t ring_mark(uint64_t index, uint32_t number)
{
    return (uint32_t)(index - (index - number) % RING_PAGES);
}

struct ring {
    struct hf_pages *pages;
    const char *name;
    atomic_bool is_ending;
    atomic_uint n_read, n_wrong;
};

static void *read_ring(void *data)
{
    struct ring *ring = data;
    uint8_t page[HF_PAGE_BYTES];

    while (!ring->is_ending) {
        struct hf_pages_snapshot *snapshot;
        int opened = hf_pages_open(ring->pages, hf_slice_str(ring->name), true, &snapshot);

        ring->n_wrong += opened != 0 && opened != HF_E_CANCELED && opened != HF_E_LIMIT;
        for (uint32_t i = 1; snapshot && i <= RING_PAGES; i++) {
            int err = hf_pages_read(snapshot, i, page);

            ring->n_read += err == 0;
            ring->n_wrong += err == 0 ? memcmp(page, content(ring_mark(snapshot->index, i)), sizeof page) != 0
                                      : err != HF_E_LIMIT && err != HF_E_CANCELED;
        }
        hf_pages_release(snapshot);
    }
    return NULL;
}

START_TEST(test_threads_read_while_pages_change_and_the_store_closes)
{
    struct hf_store *s = open_filled(RING_PAGES - 1, 32 * PAGE_MEMORY);
    struct ring ring = {.pages = hf_pages_ref(hf_store_pages(s)), .name = _i == 0 ? HF_PAGES_DEFAULT : "ring"};
    pthread_t threads[2];

    fill_named(s, ring.name, RING_PAGES, 0);
    for (unsigned i = 0; i < 2; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, read_ring, &ring), 0);
    for (uint32_t index = RING_PAGES + 1; index < 400 || ring.n_read + ring.n_wrong < 2000; index++) {
        set_named_page(s, ring.name, (index - 1) % RING_PAGES + 1, index - RING_PAGES, index);
        (void)step_writer(s, 64);
    }
    hf_store_close(s);
    ring.is_ending = true;
    for (unsigned i = 0; i < 2; i++)
        pthread_join(threads[i], NULL);
    hf_pages_unref(ring.pages);
    ck_assert_uint_eq(ring.n_wrong, 0);
}
END_TEST

Suite *suite_pages(void)
{
    Suite *suite = suite_create("pages");
    TCase *tc = tcase_create("pages"), *threads = tcase_create("hold"); /* that name also runs under TSan */
    TCase *seeded = add_seeded_case(suite, "pages", make_dir, remove_dir);

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_add_loop_test(seeded, test_random_changes_match_the_model, 0, 2);
    tcase_add_loop_test(seeded, test_random_changes_of_several_databases_match_the_model, 0, 2);
    tcase_add_loop_test(tc, test_recent_changes_match_the_model, 0, 3);
    tcase_add_test(tc, test_r690_an_undone_change_is_no_link_of_the_chain);
    tcase_add_test(tc, test_recent_changes_are_bounded_and_databases_have_shares);
    tcase_add_test(tc, test_differences_have_only_the_changed_bytes);
    tcase_add_loop_test(tc, test_a_change_of_other_pages_does_nothing_and_a_wrong_one_poisons, 0, 4);
    tcase_add_test(tc, test_a_series_must_be_consecutive_and_expires);
    tcase_add_test(tc, test_a_page_that_is_replaced_between_a_miss_and_its_read_is_not_seen);
    tcase_add_test(tc, test_a_forgotten_snapshot_ends_at_the_budget);
    tcase_add_test(tc, test_free_pages_do_not_end_a_snapshot);
    tcase_add_test(tc, test_the_old_file_is_deleted_after_its_last_snapshot);
    tcase_add_test(tc, test_snapshots_end_when_a_copy_replaces_the_store);
    tcase_add_test(tc, test_a_rewrite_copies_changing_pages_and_keeps_snapshots);
    tcase_add_loop_test(tc, test_a_closed_file_has_a_snapshot, 0, 2);
    tcase_add_test(tc, test_the_catalog_keeps_its_order_and_reuses_its_pages);
    tcase_add_test(tc, test_the_catalog_is_read_on_demand);
    tcase_add_loop_test(tc, test_the_number_of_databases_and_files_is_limited, 0, 2);
    tcase_add_test(tc, test_a_snapshot_keeps_only_the_pages_of_its_database);
    tcase_add_loop_test(tc, test_a_dropped_database_is_deleted_after_its_last_snapshot, 0, 2);
    tcase_add_test(tc, test_garbage_is_left_out_of_a_compact_copy_and_deleted_after_a_start);
    tcase_add_test(tc, test_each_database_has_its_own_series_and_abandoned_ones_expire);
    tcase_add_loop_test(tc, test_verification_covers_named_databases, 0, 6);
    tcase_add_loop_test(tc, test_verification_finds_a_wrong_or_missing_page, 0, 4);
    tcase_add_test(tc, test_damage_that_a_reader_finds_poisons_the_store);
    tcase_add_loop_test(tc, test_rows_and_pages_share_the_memory, 0, 2);
    suite_add_tcase(suite, tc);
    tcase_add_checked_fixture(threads, make_dir, remove_dir);
    tcase_add_loop_test(threads, test_threads_read_while_pages_change_and_the_store_closes, 0, 2);
    suite_add_tcase(suite, threads);
    return suite;
}
