/* test_thrift.c: whom a busy leader sends each entry at once, and whom several at a time. */
#include "group.h"
#include "suites.h"

#include <check.h>

/* A cluster whose messages and syncs take a fraction of a millisecond. */
static struct member *open_quick(struct group *g, unsigned n)
{
    struct member *l = group_open(g, n, 0, 600, 7);
    struct hf_sim_rules *rules = hf_sim_world_rules(g->w);

    rules->latency_min_us = rules->job_min_us = 20;
    rules->latency_max_us = rules->job_max_us = 40;
    rules->slow_job_per_mille = 0;
    run(g, 200);
    return l;
}

static uint64_t last_of(const struct member *m)
{
    return hf_journal_next_index(m->c->journal) - 1;
}

static bool has_next_entry(void *data)
{
    (void)data;
    return true;
}

/* One entry, and a millisecond. Returns how many members have it by then, the leader included. */
static unsigned write_one(struct group *g, struct member *l, uint32_t len)
{
    uint64_t index = submit(l, 1, len);
    unsigned n = 0;

    ck_assert_uint_ne(index, 0);
    run(g, 1);
    for (unsigned i = 0; i < g->n; i++)
        n += last_of(&g->m[i]) >= index;
    return n;
}

/* Writes until the last entry is put off; returns a member that lacks it. */
static struct member *put_off(struct group *g, struct member *l)
{
    struct member *m = g->m;

    l->c->events.has_next_entry = has_next_entry;
    for (unsigned i = 0; write_one(g, l, 32) == g->n; i++)
        ck_assert_uint_lt(i, 10);
    while (last_of(m) == last_of(l))
        m++;
    return m;
}

START_TEST(test_a_majority_gets_each_entry_at_once_and_the_others_soon)
{
    struct group g;
    struct member *l = open_quick(&g, _i ? 5 : 3);
    unsigned n_thrifty = 0;

    (void)put_off(&g, l);
    for (unsigned k = 0; k < 100; k++) {
        n_thrifty += write_one(&g, l, 32) == g.n / 2 + 1;
        ck_assert_uint_eq(l->c->commit_index, last_of(l));
        for (unsigned i = 0; i < g.n; i++)
            ck_assert_uint_ge(last_of(&g.m[i]) + 4, last_of(l));
    }
    ck_assert_uint_ge(n_thrifty, 60);
    (void)put_off(&g, l);
    run(&g, 5); /* the entry that was announced does not come */
    for (unsigned i = 0; i < g.n; i++)
        ck_assert_uint_eq(last_of(&g.m[i]), last_of(l));
    check_equal(&g);
    group_close(&g);
}
END_TEST

START_TEST(test_all_get_an_entry_at_once_when_it_is_large_or_none_follows)
{
    struct group g;
    struct member *l = open_quick(&g, 3);

    for (unsigned k = 0; k < 20; k++) {
        (void)must_submit(l);
        ck_assert_uint_eq(l->c->thrift.bytes, 0);
        run(&g, 1);
    }
    (void)put_off(&g, l);
    for (unsigned k = 0; k < 5; k++) {
        ck_assert_uint_ne(submit(l, 1, 64u << 10), 0);
        ck_assert_uint_eq(l->c->thrift.bytes, 0);
        run(&g, 1);
    }
    group_close(&g);
}
END_TEST

START_TEST(test_the_other_follower_takes_the_place_of_one_that_stalls)
{
    struct group g;
    struct member *l = open_quick(&g, 3), *spared = put_off(&g, l);
    uint64_t index;

    cut_off(&g, 3 - l->number - spared->number, GROUP_MAX);
    index = must_submit(l);
    run(&g, 6);
    ck_assert_uint_eq(l->c->commit_index, index);
    for (unsigned k = 0; k < 50; k++) {
        ck_assert_uint_eq(write_one(&g, l, 32), 2);
        ck_assert_uint_eq(l->c->commit_index, last_of(l));
    }
    group_close(&g);
}
END_TEST

static void on_index(struct hf_read_index *req, int rc)
{
    ck_assert_int_eq(rc, 0);
    *(bool *)req->data = true;
}

START_TEST(test_a_follower_with_readers_gets_each_entry_at_once)
{
    struct group g;
    struct member *l = open_quick(&g, 3), *spared = put_off(&g, l);
    bool is_answered = false;
    struct hf_read_index req = {.data = &is_answered, .cb = on_index};

    hf_consensus_read_index(spared->c, &req, 1000);
    run(&g, 1);
    ck_assert(is_answered);
    ck_assert_uint_ge(spared->state.index, req.index);
    for (unsigned k = 0; k < 50; k++) {
        (void)write_one(&g, l, 32);
        ck_assert_uint_eq(last_of(spared), last_of(l));
    }
    group_close(&g);
}
END_TEST

Suite *thrift_suite(void)
{
    Suite *s = suite_create("thrift");
    TCase *t = tcase_create("thrift");

    tcase_add_loop_test(t, test_a_majority_gets_each_entry_at_once_and_the_others_soon, 0, 2);
    tcase_add_test(t, test_all_get_an_entry_at_once_when_it_is_large_or_none_follows);
    tcase_add_test(t, test_the_other_follower_takes_the_place_of_one_that_stalls);
    tcase_add_test(t, test_a_follower_with_readers_gets_each_entry_at_once);
    suite_add_tcase(s, t);
    return s;
}
