/* test_shards_fork.c: learners that lag or crash during their fork. */
#include "shards.h"
#include "suites.h"

/* The learners receive the split together with later entries. One of them then loses power at various moments. */
START_TEST(test_learners_that_have_later_entries_fork_at_the_split)
{
    struct sim *s = story_new(1);

    story_begin_idle(s, 1, 4);
    story_connect(s, 0, &s->nodes[0]);
    ck_assert_str_eq(story_ask(s, 0, "INCR {a}n"), "1");
    story_assign(s, 0, 1, 3);
    story_split(s, 0, STORY_UPPER, 1, 3, STORY_LOGGED);
    for (unsigned i = 1; i < 4; i++)
        story_pause(s, &s->nodes[i]);
    for (unsigned i = 0; i < 5; i++)
        (void)story_ask(s, 0, "INCR {b}n");
    for (unsigned i = 1; i < 4; i++)
        story_resume(&s->nodes[i]);
    story_run(s, (uint64_t)_i * _i);
    story_crash(s, &s->nodes[3]);
    story_start(s, &s->nodes[3]);
    story_continue(s, STORY_COMPLETE);
    ck_assert_uint_eq(story_map(s, 0)->n_shards, 2);
    ck_assert_str_eq(story_ask(s, 0, "INCR {a}n"), "2");
    ck_assert_str_eq(story_ask(s, 0, "INCR {b}n"), "6");
    story_end(s);
}
END_TEST

/* The child's only node hears nothing of `finish` for longer than a split may take. */
START_TEST(test_silence_does_not_cancel_a_child)
{
    struct sim *s = story_new(2);

    story_begin_idle(s, 1, 2);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "INCR {a}n"), "1");
    story_assign(s, 0, 1, 1);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_DECIDED);
    story_cut_shards(s, 0, 1);
    story_run(s, 40000);
    story_crash(s, &s->nodes[1]);
    story_start(s, &s->nodes[1]);
    story_run(s, 5000);
    ck_assert_ptr_null(s->nodes[1].idle);
    story_heal_links(s);
    story_continue(s, STORY_COMPLETE);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[1], "INCR {a}n"), "2");
    story_end(s);
}
END_TEST

TCase *fork_cases(void)
{
    TCase *tc = tcase_create("fork");

    tcase_add_loop_test(tc, test_learners_that_have_later_entries_fork_at_the_split, 0, 6);
    tcase_add_test(tc, test_silence_does_not_cancel_a_child);
    return tc;
}
