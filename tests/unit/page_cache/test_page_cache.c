/* test_page_cache.c: the extension's cache against a model, and its read-ahead on random pages. */
#include "base/util.h"
#include "extension/prefetch.h"

#include <check.h>
#include <stdlib.h>

enum { CACHE_PAGES = 200, PAGES = 40, VERSIONS = 1500, CLIENTS = 6 };

static struct {
    uint32_t n_pages, content[PAGES + 1];
} history[VERSIONS];

static struct hf_prng prng;

static uint64_t spare;

static uint64_t spare_bytes(void)
{
    return spare;
}

static uint32_t below(uint32_t n)
{
    return (uint32_t)hf_prng_below(&prng, n);
}

static struct hf_wire_version version_at(uint32_t at, uint32_t n_pages)
{
    struct hf_wire_version v = {0};

    hf_store_u32(v.bytes + 4, n_pages);
    hf_store_u32(v.bytes + 8, at);
    return v;
}

static uint32_t time_of(const struct cache_view *view)
{
    return hf_load_u32(view->version.bytes + 8);
}

/* There are few contents, so a page often returns to an earlier one. */
static void add_version(uint32_t at)
{
    history[at] = history[at - 1];
    if (below(10) == 0)
        history[at].n_pages = PAGES / 2 + below(PAGES / 2 + 1);
    for (uint32_t n = below(4); n > 0; n--)
        history[at].content[1 + below(PAGES)] = below(3);
}

struct client {
    struct cache_view base, view;
    uint32_t reply; /* the version on its way, or 0 */
};

static void receive(struct cache *cache, struct client *c)
{
    uint32_t changed[PAGES], from = time_of(&c->base), to = c->reply;
    struct hf_wire_snapshot s = {version_at(to, history[to].n_pages), .changed = changed};

    s.knows_changes = c->base.epoch != 0 && below(300) != 0;
    for (uint32_t i = 1; s.knows_changes && i <= history[from].n_pages && i <= history[to].n_pages; i++)
        if (history[from].content[i] != history[to].content[i])
            changed[s.n_changed++] = i;
    c->view = below(4) == 0 ? cache_commit(cache, &c->base, &s) : cache_advance(cache, &c->base, &s, 0);
    c->reply = 0;
    ck_assert_uint_eq(time_of(&c->view), to);
}

static bool read_some_page(struct cache *cache, const struct cache_view *view)
{
    static uint8_t page[PAGE_BYTES];
    uint32_t number = 1 + below(history[time_of(view)].n_pages);
    uint32_t expected = number << 8 | history[time_of(view)].content[number];
    bool is_hit = cache_get(view, number, page);

    if (is_hit && hf_load_u32(page) != expected)
        ck_abort_msg("page %u is not that of version %u", number, time_of(view));
    hf_store_u32(page, expected);
    if (!is_hit)
        cache_put(cache, view, number, page);
    return is_hit;
}

START_TEST(replies_in_any_order_never_mix_versions)
{
    struct cache *cache = cache_open((uint64_t)_i, "model", CACHE_PAGES, spare_bytes);
    struct client clients[CLIENTS] = {0};
    uint64_t n_commits, n_reads = 0, n_hits = 0;

    hf_prng_seed(&prng, (uint64_t)_i);
    history[1].n_pages = PAGES;
    for (uint32_t now = 1; now < VERSIONS - 1;) {
        struct client *c = &clients[below(CLIENTS)];

        if (below(40) == 0)
            add_version(++now);
        if (c->reply != 0 && below(c == clients ? 500 : 4) == 0) {
            receive(cache, c);
        } else if (c->reply == 0 && below(c == clients + 1 ? 3000 : 15) == 0) {
            c->base = cache_latest(cache, &n_commits);
            c->reply = now;
        } else if (c->view.epoch != 0) {
            n_hits += read_some_page(cache, &c->view);
            n_reads++;
        }
    }
    ck_assert_uint_gt(n_hits, n_reads / 2);
    ck_assert_uint_le(cache_size(), CACHE_PAGES);
    cache_close(cache);
}
END_TEST

START_TEST(a_late_reply_does_not_count_as_including_a_commit)
{
    struct cache *cache = cache_open(0, "late", CACHE_PAGES, spare_bytes);
    struct hf_wire_snapshot s = {version_at(1, 1), .knows_changes = true};
    struct cache_view base = cache_advance(cache, &(struct cache_view){0}, &s, 0), latest;
    uint64_t n_commits;

    s.version = version_at(3, 1);
    ck_assert_uint_eq(cache_commit(cache, &base, &s).n_commits, 1);
    s.version = version_at(2, 1);
    cache_advance(cache, &base, &s, 0);
    latest = cache_latest(cache, &n_commits);
    ck_assert(time_of(&latest) == 3 || latest.n_commits < n_commits);
    cache_close(cache);

    for (uint64_t login = 0; login < 1100; login++)
        cache_close(cache_open(login, "other", CACHE_PAGES, spare_bytes));
    cache = cache_open(0, "late", CACHE_PAGES, spare_bytes);
    latest = cache_latest(cache, &n_commits);
    ck_assert(latest.epoch == 0 && latest.n_commits < n_commits);
    cache_close(cache);
}
END_TEST

START_TEST(open_databases_are_distinct_and_never_forgotten)
{
    enum { N = 5000 }; /* more than the buckets */
    static struct cache *caches[N];

    for (uint32_t i = 0; i < N; i++) {
        cache_close(cache_open(i, "open", CACHE_PAGES, spare_bytes));
        caches[i] = cache_open(i, "open", CACHE_PAGES, spare_bytes);
        cache_advance(caches[i], &(struct cache_view){0}, &(struct hf_wire_snapshot){.version = version_at(i, 1)}, 0);
    }
    for (uint32_t i = 0; i < N; i++) {
        struct cache *again = cache_open(i, "open", CACHE_PAGES, spare_bytes);
        struct cache_view latest = cache_latest(again, &(uint64_t){0});

        ck_assert(again == caches[i] && time_of(&latest) == i);
        cache_close(again);
        cache_close(caches[i]);
    }
}
END_TEST

/* Returns how many of the pages were cached. */
static uint32_t scan(struct cache *cache, uint32_t at, uint32_t n_pages)
{
    struct hf_wire_snapshot s = {.version = version_at(at, n_pages)};
    struct cache_view base = cache_latest(cache, &(uint64_t){0}), view = cache_advance(cache, &base, &s, 0);
    uint8_t page[PAGE_BYTES] = {0};
    uint32_t n_hits = 0;

    for (uint32_t number = 1; number <= n_pages; number++) {
        if (cache_get(&view, number, page))
            n_hits += hf_load_u32(page) == number;
        hf_store_u32(page, number);
        cache_put(cache, &view, number, page);
    }
    return n_hits;
}

/* It is the last test, because the cache never shrinks. */
START_TEST(the_cache_grows_with_spare_memory_up_to_its_databases)
{
    enum { N = 9000, STEP = 2048, OTHERS = 1100 };
    struct cache *cache = cache_open(0, "growing", CACHE_PAGES, spare_bytes);

    for (uint64_t login = 0; login < OTHERS; login++) /* in place of the databases of earlier tests */
        cache_close(cache_open(login, "empty", CACHE_PAGES, spare_bytes));
    (void)scan(cache, 1, N);
    ck_assert_uint_eq(cache_size(), CACHE_PAGES);
    spare = UINT64_C(4) * 3000 * PAGE_STRIDE;
    (void)scan(cache, 1, N);
    ck_assert_uint_eq(cache_size(), CACHE_PAGES + 2 * STEP);
    spare = UINT64_MAX;
    for (uint32_t at = 2; at < 6; at++) /* each version outdates all pages */
        (void)scan(cache, at, N);
    ck_assert_uint_le(cache_size(), N + STEP);
    ck_assert_uint_eq(scan(cache, 5, N), N);
    cache_close(cache);
}
END_TEST

static void make_interior_page(uint8_t *page, uint32_t number)
{
    uint8_t *tree = number == 1 ? page + HEADER_BYTES : page;

    for (size_t at = 0; at < PAGE_BYTES; at += 4)
        format_store_u32(page + at, below(8) == 0 ? below(UINT32_MAX) : below(PAGE_STRIDE));
    tree[0] = TREE_TABLE_INTERIOR;
    tree[TREE_CELLS] = (uint8_t)below(12);
    tree[TREE_CELLS + 1] = (uint8_t)below(256);
}

START_TEST(malformed_pages_give_valid_requests)
{
    enum { SIZE = 3000 };
    struct cache *cache = cache_open(0, "malformed", CACHE_PAGES, spare_bytes);
    struct hf_wire_snapshot s = {.version = version_at(1, SIZE)};
    struct cache_view view = cache_advance(cache, &(struct cache_view){0}, &s, 0);
    struct prefetch prefetch = {0};
    struct prefetch_plan plan = {0};
    uint8_t page[PAGE_BYTES];

    hf_prng_seed(&prng, 1);
    for (uint32_t round = 0, number = 1; round < 4000; round++) {
        uint32_t parent = 1 + below(20), total = 0;

        make_interior_page(page, parent);
        cache_put(cache, &view, parent, page);
        prefetch_note(&prefetch, parent, page);
        number = 1 + (number + (uint32_t)plan.n_pages) % SIZE;
        prefetch_choose(&prefetch, &view, number, &plan);
        for (size_t i = 0; i < plan.n_ranges; total += plan.ranges[i++].count)
            ck_assert(plan.ranges[i].first >= 1 && plan.ranges[i].first + plan.ranges[i].count - 1 <= SIZE);
        ck_assert(plan.ranges[0].first == number && total == plan.n_pages && total <= HF_WIRE_READ_PAGES);
    }
    cache_close(cache);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("page_cache");
    TCase *t = tcase_create("page_cache");
    SRunner *r;
    int failed;

    tcase_add_loop_test(t, replies_in_any_order_never_mix_versions, 0, 10);
    tcase_add_test(t, a_late_reply_does_not_count_as_including_a_commit);
    tcase_add_test(t, open_databases_are_distinct_and_never_forgotten);
    tcase_add_test(t, malformed_pages_give_valid_requests);
    tcase_add_test(t, the_cache_grows_with_spare_memory_up_to_its_databases);
    suite_add_tcase(s, t);
    r = srunner_create(s);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
