/* test_pressure.c: the leader's pauses for members that cannot write their state fast enough. */
#include "group.h"
#include "suites.h"

#include <check.h>

static uint32_t pressures[3];

static uint32_t tell_pressure(void *data)
{
    return pressures[((const struct member *)data)->number];
}

/* Return the pause after one more entry, long before the next status. */
static uint32_t pause_at(struct group *g, struct member *l, uint32_t one, uint32_t other)
{
    pressures[l->number] = 0;
    pressures[(l->number + 1) % 3] = one;
    pressures[(l->number + 2) % 3] = other;
    ck_assert_uint_ne(submit(l, 1, 32), 0);
    run(g, 50);
    return hf_consensus_entry_pause_us(l->c);
}

START_TEST(test_the_pauses_follow_the_followers_from_entry_to_entry)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 7);

    hf_sim_world_rules(g.w)->slow_job_per_mille = 0;
    for (unsigned i = 0; i < g.n; i++)
        g.m[i].c->events.state_pressure = tell_pressure;
    ck_assert_uint_eq(pause_at(&g, l, 600, 600), 0);
    ck_assert_uint_eq(pause_at(&g, l, 700, 700), 25000);
    ck_assert_uint_eq(pause_at(&g, l, 800, 800), 100000);
    ck_assert_uint_eq(pause_at(&g, l, 800, 0), 3000); /* a single one gets a little help */
    ck_assert_uint_eq(pause_at(&g, l, 0, 0), 0);
    group_close(&g);
}
END_TEST

Suite *pressure_suite(void)
{
    Suite *s = suite_create("pressure");
    TCase *t = tcase_create("pressure");

    tcase_add_test(t, test_the_pauses_follow_the_followers_from_entry_to_entry);
    suite_add_tcase(s, t);
    return s;
}
