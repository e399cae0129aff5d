/* test_holders.c: the count of the heap, and who waits or is ended when memory is short. */
#include "test_base.h"

#include "base/holders.h"
#include "base/mem.h"

#include <pthread.h>
#include <string.h>

#define MIB ((size_t)1 << 20)

/* ---- payers ------------------------------------------------------------------------------------------- */

static void *free_all(void *arg)
{
    void **blocks = arg;

    hf_mem_batch(true);
    for (size_t i = 0; blocks[i] != NULL; i++)
        hf_free(blocks[i]);
    hf_mem_batch(false);
    return NULL;
}

START_TEST(a_block_is_charged_until_any_thread_frees_it)
{
    uint32_t payer = hf_payer_open();
    uint64_t total = hf_mem_bytes(), residue = hf_payer_bytes(payer);
    uint32_t former = hf_payer_use(payer);
    void *blocks[] = {
        hf_malloc(0), hf_calloc(3, 5000), hf_realloc(hf_malloc(7), MIB), hf_asprintf("%1000d", 1), hf_strdup("text"),
        NULL};
    pthread_t thread;

    (void)hf_payer_use(former);
    ck_assert_uint_eq(hf_payer_bytes(payer) - residue, hf_mem_bytes() - total);
    ck_assert_uint_ge(hf_mem_bytes() - total, MIB + 16000);
    ck_assert_uint_le(hf_mem_bytes() - total, 2 * MIB);
    ck_assert_uint_eq(strlen(blocks[3]), 1000);
    ck_assert(pthread_create(&thread, NULL, free_all, blocks) == 0 && pthread_join(thread, NULL) == 0);
    ck_assert_uint_eq(hf_payer_bytes(payer), residue);
    ck_assert_uint_eq(hf_mem_bytes(), total);
    hf_payer_close(payer);
}
END_TEST

START_TEST(no_client_pays_for_what_a_closed_one_has_left)
{
    uint32_t payer = hf_payer_open();
    void *left = hf_malloc(MIB);

    hf_payer_take_over(payer, left);
    ck_assert_uint_ge(hf_payer_bytes(payer), MIB);
    hf_payer_close(payer);
    for (unsigned i = 0; i < 1000000; i++) { /* more than there are payers */
        uint32_t next = hf_payer_open();

        if (next == payer || next == HF_PAYER_NOBODY)
            ck_abort_msg("round %u has payer %u", i, next);
        hf_payer_close(next);
    }
    hf_free(left);
}
END_TEST

/* ---- holders ------------------------------------------------------------------------------------------ */

struct client {
    struct hf_holder holder;
    uint64_t owner;
    int64_t bytes;
    bool is_busy;
    unsigned ends, resumes;
};

static struct {
    struct hf_env env;
    struct hf_stats *stats;
    struct hf_holders all;
    struct client clients[24];
    size_t n;
    uint64_t now_ms, due_ms;
    struct hf_timer *timer;
} f;

static struct client *client_of(struct hf_holder *h)
{
    return HF_CONTAINER_OF(h, struct client, holder);
}

static uint64_t owner_of(struct hf_holder *h)
{
    return client_of(h)->owner;
}

static bool is_busy(struct hf_holder *h)
{
    return client_of(h)->is_busy;
}

static void end(struct hf_holder *h)
{
    client_of(h)->ends++;
}

static void resume(struct hf_holder *h)
{
    client_of(h)->resumes++;
}

static uint64_t boot_ms(struct hf_env *env)
{
    (void)env;
    return f.now_ms;
}

static void start_timer(struct hf_env *env, struct hf_timer *timer, uint64_t ms)
{
    (void)env;
    f.timer = timer;
    f.due_ms = f.now_ms + ms;
}

static void stop_timer(struct hf_env *env, struct hf_timer *timer)
{
    (void)env;
    (void)timer;
    f.timer = NULL;
}

static void pass(uint64_t ms)
{
    for (uint64_t until_ms = f.now_ms + ms; f.now_ms < until_ms; f.now_ms++) {
        struct hf_timer *timer = f.timer;

        if (timer != NULL && f.now_ms >= f.due_ms) {
            f.timer = NULL;
            timer->cb(timer);
        }
    }
}

static void hold(struct client *c, size_t mib)
{
    hf_payer_charge(c->holder.payer, (int64_t)(mib * MIB) - c->bytes);
    c->bytes = (int64_t)(mib * MIB);
}

static struct client *add(uint64_t owner, size_t mib)
{
    static const struct hf_holder_ops ops = {owner_of, is_busy, end, resume};
    struct client *c = &f.clients[f.n++];

    c->owner = owner;
    hf_holder_open(&c->holder, &f.all, &ops);
    hold(c, mib);
    return c;
}

/* The clients may have 500 MiB. */
static void set_up(void)
{
    memset(&f, 0, sizeof f);
    f.env = (struct hf_env){.boot_ms = boot_ms, .timer_start = start_timer, .timer_stop = stop_timer};
    f.stats = hf_stats_new();
    hf_holders_init(&f.all, &f.env, hf_mem_bytes() + 1000 * MIB, f.stats);
}

static void tear_down(void)
{
    for (size_t i = 0; i < f.n; i++) {
        hold(&f.clients[i], 0);
        hf_holder_close(&f.clients[i].holder);
    }
    hf_holders_free(&f.all);
    hf_stats_free(f.stats);
}

START_TEST(the_largest_owner_waits_until_there_is_room)
{
    struct client *small = add(1, 100), *large = add(2, 390), *sibling = add(2, 1);

    ck_assert(hf_holder_may_read(&sibling->holder));
    hold(large, 420);
    ck_assert(!hf_holder_may_read(&sibling->holder) && !hf_holder_may_start(&sibling->holder));
    ck_assert(!hf_holder_may_read(&large->holder) && hf_holder_may_start(&large->holder));
    ck_assert(hf_holder_may_read(&small->holder) && hf_holder_may_start(&small->holder));
    pass(900);
    ck_assert_uint_eq(sibling->resumes, 0);
    hold(large, 390);
    pass(5000);
    ck_assert(sibling->resumes == 1 && large->resumes == 1 && large->ends == 0 && f.timer == NULL);
    ck_assert(hf_holder_may_read(&sibling->holder) && hf_holder_may_start(&sibling->holder));
}
END_TEST

START_TEST(only_the_largest_connections_of_the_largest_owner_are_ended)
{
    struct client *other = add(1, 150);

    for (size_t mib = 10; mib <= 80; mib += 10)
        (void)add(2, mib);
    hf_holders_look(&f.all);
    pass(5000);
    for (size_t i = 1; i < f.n; i++)
        ck_assert_uint_eq(f.clients[i].ends, f.clients[i].bytes == (int64_t)(80 * MIB));
    ck_assert_uint_eq(other->ends, 0);
}
END_TEST

START_TEST(a_running_request_ends_nobody)
{
    struct client *running = add(1, 800), *idle = add(1, 1);

    running->is_busy = true;
    hf_holders_look(&f.all);
    pass(60000);
    ck_assert_uint_eq(running->ends + idle->ends, 0);
    running->is_busy = false;
    pass(20);
    ck_assert(running->ends == 1 && idle->ends == 0);
}
END_TEST

START_TEST(requests_that_wait_for_memory_do_not_wait_for_ever)
{
    unsigned ends = 0;

    for (size_t i = 0; i < 20; i++)
        add(1, 26)->is_busy = true;
    for (size_t i = 0; i < f.n; i++)
        ck_assert(!hf_holder_may_start(&f.clients[i].holder));
    pass(1100);
    for (size_t i = 0; i < f.n; i++)
        ends += f.clients[i].ends;
    ck_assert_uint_eq(ends, 4);
}
END_TEST

START_TEST(far_beyond_the_allowance_there_is_no_patience)
{
    struct client *c = add(1, 760);

    hf_holders_look(&f.all);
    pass(20);
    ck_assert_uint_eq(c->ends, 1);
}
END_TEST

START_TEST(the_allowance_follows_the_nodes_own_memory)
{
    struct client *c = add(1, 210);

    hf_payer_charge(HF_PAYER_NODE, (int64_t)(600 * MIB));
    ck_assert(!hf_holder_may_read(&c->holder));
    hf_payer_charge(HF_PAYER_NODE, (int64_t)(600 * MIB)); /* more than the node has */
    hold(c, 60);
    pass(20);
    ck_assert(hf_holder_may_read(&c->holder));
    hf_payer_charge(HF_PAYER_NODE, -(int64_t)(1200 * MIB));
}
END_TEST

TCase *holders_case(void)
{
    TCase *tc = tcase_create("holders");

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_add_test(tc, a_block_is_charged_until_any_thread_frees_it);
    tcase_add_test(tc, no_client_pays_for_what_a_closed_one_has_left);
    tcase_add_test(tc, the_largest_owner_waits_until_there_is_room);
    tcase_add_test(tc, only_the_largest_connections_of_the_largest_owner_are_ended);
    tcase_add_test(tc, a_running_request_ends_nobody);
    tcase_add_test(tc, requests_that_wait_for_memory_do_not_wait_for_ever);
    tcase_add_test(tc, far_beyond_the_allowance_there_is_no_patience);
    tcase_add_test(tc, the_allowance_follows_the_nodes_own_memory);
    return tc;
}
