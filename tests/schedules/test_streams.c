/* test_streams.c: consumer groups and pub/sub messages across leader changes. */
#include "story.h"
#include "suites.h"

/* A cluster whose stream s has the entries 1-0, 2-0 and 3-0 and a group g. */
static struct sim *with_group(uint64_t seed)
{
    struct sim *s = story_of(3, seed);

    story_connect(s, 0, story_leader_now(s));
    story_ask(s, 0, "XADD s 1-0 a x");
    story_ask(s, 0, "XADD s 2-0 a y");
    story_ask(s, 0, "XADD s 3-0 a z");
    ck_assert_str_eq(story_ask(s, 0, "XGROUP CREATE s g 0"), "OK");
    return s;
}

/* At another leader than before. */
static void change_leader(struct sim *s)
{
    struct node *l = story_leader_now(s);

    story_crash(s, l);
    story_connect(s, 0, story_leader(s, l, 5000));
    story_start(s, l);
}

START_TEST(test_i2_a_group_gives_each_entry_once)
{
    struct sim *s = with_group(5101);

    ck_assert_str_eq(story_ask(s, 0, "XREADGROUP GROUP g ann COUNT 1 STREAMS s >"), "s 1-0 a x");
    change_leader(s);
    ck_assert_str_eq(story_ask(s, 0, "XREADGROUP GROUP g bob STREAMS s >"), "s 2-0 a y 3-0 a z");
    ck_assert_str_eq(story_ask(s, 0, "XREADGROUP GROUP g ann STREAMS s >"), "(nil)");
    story_end(s);
}
END_TEST

START_TEST(test_i2_what_a_consumer_has_is_pending_until_it_acknowledges)
{
    struct sim *s = with_group(5102);

    story_ask(s, 0, "XREADGROUP GROUP g ann COUNT 2 STREAMS s >");
    change_leader(s);
    ck_assert_str_eq(story_ask(s, 0, "XPENDING s g"), "2 1-0 2-0 ann 2");
    ck_assert_str_eq(story_ask(s, 0, "XACK s g 1-0"), "1");
    ck_assert_str_eq(story_ask(s, 0, "XACK s g 1-0"), "0");
    ck_assert_str_eq(story_ask(s, 0, "XPENDING s g"), "1 2-0 2-0 ann 1");
    story_end(s);
}
END_TEST

/* An entry that is idle for long enough, and nothing else. */
START_TEST(test_i2_a_claim_takes_what_it_names)
{
    struct sim *s = with_group(5103);

    story_ask(s, 0, "XREADGROUP GROUP g ann STREAMS s >");
    ck_assert_str_eq(story_ask(s, 0, "XCLAIM s g bob 60000 1-0"), "");
    ck_assert_str_eq(story_ask(s, 0, "XACK s g 2-0"), "1");
    ck_assert_str_eq(story_ask(s, 0, "XCLAIM s g bob 0 2-0 FORCE JUSTID"), "2-0");
    ck_assert_str_eq(story_ask(s, 0, "XPENDING s g"), "3 1-0 3-0 ann 2 bob 1");
    story_end(s);
}
END_TEST

START_TEST(test_i2_every_node_tells_of_a_message)
{
    struct sim *s = story_of(3, 5104);
    uint64_t index;

    story_connect(s, 0, story_leader_now(s));
    ck_assert_str_eq(story_ask(s, 0, "PUBLISH channel text"), "0");
    index = hf_model_index(s->shards[0]->model);
    story_run(s, 500);
    for (unsigned i = 0; i < 3; i++)
        ck_assert_uint_eq(s->nodes[i].fed_index, index);
    story_end(s);
}
END_TEST

TCase *stream_cases(void)
{
    TCase *tc = tcase_create("streams");

    tcase_set_timeout(tc, 20);
    tcase_add_test(tc, test_i2_a_group_gives_each_entry_once);
    tcase_add_test(tc, test_i2_what_a_consumer_has_is_pending_until_it_acknowledges);
    tcase_add_test(tc, test_i2_a_claim_takes_what_it_names);
    tcase_add_test(tc, test_i2_every_node_tells_of_a_message);
    return tc;
}
