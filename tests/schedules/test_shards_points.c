/* test_shards_points.c: restore points whose `pause` or `resume` reaches a shard late. A client writes a cause and then
 * its effect in another shard. A point that is valid in both must not have the effect alone.
 *
 * Node i is shard i. Shard 1 has {d}, and shard 2 has {a}. */
#include "producers.h"
#include "suites.h"

#include "apply/internal.h"
#include "common/common.h"

#define MAKE    "HF.BACKUP POINT MAKE 17"
#define WAIT_MS 10000u
#define MAKER   1 /* a client */

static struct hf_point point_of(const struct node *n)
{
    return hf_common_point(hf_replica_state(n->node)->store);
}

static bool has_paused(struct sim *s, void *data)
{
    (void)s;
    return point_of(data).id != 0;
}

static bool has_resumed(struct sim *s, void *data)
{
    return has_paused(s, data) && point_of(data).until_ms == 0;
}

/* Returns when shard 2 has the point, and shard 1 has only its `pause`. Client 0 is connected to shard 2, and has
 * written the cause there. */
static struct sim *with_late_resume(struct story_answer *made)
{
    struct sim *s = story_of_two(1, 1, 1);

    s->has_no_model = true;
    story_assign(s, 1, 2, 1);
    story_split(s, 1, "12288-16383", 2, 1, STORY_COMPLETE);
    story_connect(s, 0, &s->nodes[2]);
    ck_assert_str_eq(story_ask(s, 0, "RPUSH {d}list x"), "1");
    ck_assert_str_eq(story_ask(s, 0, "SQL.DATABASE CREATE d"), "OK");
    story_connect(s, MAKER, &s->nodes[0]);
    story_send(s, MAKER, MAKE, made);
    while (!has_resumed(s, &s->nodes[0]))
        ck_assert(story_step(s) && !made->is_done);
    story_cut_shards(s, 0, 1);
    story_wait(s, has_resumed, &s->nodes[2], WAIT_MS, "resume");
    ck_assert_uint_ne(point_of(&s->nodes[2]).index, 0);
    ck_assert_uint_ne(point_of(&s->nodes[1]).until_ms, 0);
    ck_assert_str_eq(story_ask(s, 0, "INCR {a}cause"), "1");
    return s;
}

static const char *const effects[] = {"INCR {d}effect", "BLPOP {d}list 0",
                                      "EVAL return(redis.call('DEL',KEYS[1])) 1 {d}list",
                                      "SQL.EXEC DATABASE d CREATE\tTABLE\tt(k)"};

START_TEST(test_r250_a_write_waits_for_the_resume_of_its_shard)
{
    struct story_answer made, effect;
    struct sim *s = with_late_resume(&made);

    story_send(s, 0, effects[_i], &effect);
    story_run(s, 100);
    ck_assert_msg(!effect.is_done, "%s", effect.text);
    story_heal_links(s);
    story_await(s, &effect, WAIT_MS);
    ck_assert_int_eq(effect.answer, ANSWER_GIVEN);
    ck_assert_uint_ne(point_of(&s->nodes[1]).index, 0);
    story_await(s, &made, WAIT_MS);
    ck_assert_str_eq(made.text, "OK");
    story_end(s);
}
END_TEST

START_TEST(test_r250_a_point_is_void_in_a_shard_whose_pause_has_expired)
{
    struct story_answer made;
    struct sim *s = with_late_resume(&made);

    ck_assert_str_eq(story_ask(s, 0, "INCR {d}effect"), "1");
    story_heal_links(s);
    story_wait(s, has_resumed, &s->nodes[1], WAIT_MS, "resume");
    ck_assert_uint_eq(point_of(&s->nodes[1]).index, 0);
    story_end(s);
}
END_TEST

/* In release 0.6.0, `resume` can follow this reply. Shard 1 would apply both together, after an effect. */
START_TEST(test_r250_resume_waits_for_the_pause_of_every_shard)
{
    struct sim *s = story_of_two(1, 0, 2);
    struct topics_answer paused;

    s->has_no_model = true;
    story_connect(s, MAKER, &s->nodes[0]);
    story_cut_shards(s, 0, 1);
    topics_send(s, MAKER, &paused, HF_COMMAND_POINT_PAUSE " 17 2");
    story_run(s, 500);
    ck_assert(has_paused(s, &s->nodes[0]) && !paused.is_done);
    story_heal_links(s);
    topics_await(s, &paused, WAIT_MS);
    story_end(s);
}
END_TEST

/* Either shard is busy for longer than a first hold lasts, or shard 1 has a slow disk. The other shard's client is
 * connected to the slow node in that last case. */
START_TEST(test_r560_no_shard_waits_for_a_slower_one)
{
    struct sim *s = story_of_two(1, 0, 560);
    struct node *slow = &s->nodes[_i != 0], *fast = &s->nodes[_i == 0];
    struct story_answer made;
    uint64_t early_index = 0, began_ms = hf_sim_now_ms(s);

    s->has_no_model = true;
    story_connect(s, 0, _i == 2 ? slow : fast);
    story_connect(s, MAKER, fast);
    if (_i == 2)
        story_slow(slow, 400);
    else
        story_hang(s, slow, "hf-state", 2500);
    story_send(s, MAKER, MAKE, &made);
    while (!made.is_done) {
        uint64_t sent_ms = hf_sim_now_ms(s);

        ck_assert_str_eq(story_ask(s, 0, _i == 0 ? "SET {d}k v" : "SET {b}k v"), "OK");
        ck_assert_uint_lt(hf_sim_now_ms(s) - sent_ms, 150);
        if (sent_ms < began_ms + 200)
            early_index = hf_state_applied_index(hf_replica_state(fast->node));
        story_run(s, 10);
    }
    ck_assert_str_eq(made.text, "OK");
    ck_assert_uint_gt(point_of(fast).index, early_index);
    ck_assert_uint_ne(point_of(slow).index, 0);
    story_slow(slow, 0);
    story_end(s);
}
END_TEST

START_TEST(test_r560_a_lease_survives_a_long_hold)
{
    struct sim *s = story_of_two(1, 0, 560);
    char renewal[64];

    s->has_no_model = true;
    story_connect(s, 0, &s->nodes[0]);
    snprintf(renewal, sizeof renewal, "HF.LEASE KEEPALIVE %.20s", story_ask(s, 0, "HF.LEASE GRANT 2000"));
    ck_assert_str_eq(topics_ask(s, 0, HF_COMMAND_POINT_HOLD " 17 2 4000"), "1");
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_str_eq(story_ask(s, 0, renewal), "2000");
        story_run(s, 1000);
    }
    story_end(s);
}
END_TEST

/* The first hold is slow, so it is extended to 11 s. The extension is committed after its time limit. */
START_TEST(test_r796_a_shard_is_released_after_its_hold_has_failed)
{
    struct sim *s = story_of_two(1, 0, 796);
    struct node *slow = &s->nodes[_i % 2];
    uint64_t stall_ms = _i < 2 ? 4000 : 8000;
    struct story_answer made, write;

    s->has_no_model = true;
    story_connect(s, 0, slow);
    story_connect(s, MAKER, &s->nodes[0]);
    story_hang(s, slow, "hf-state", 2500);
    story_send(s, MAKER, MAKE, &made);
    while (!has_paused(s, slow))
        ck_assert(story_step(s));
    story_hang(s, slow, "hf-journal", stall_ms);
    story_run(s, stall_ms + 200);
    ck_assert_msg(made.is_done && strstr(made.text, "UNKNOWN") != NULL, "%s", made.text);
    story_send(s, 0, _i % 2 ? "SET {d}k v" : "SET {b}k v", &write);
    story_await(s, &write, 200);
    ck_assert_str_eq(write.text, "OK");
    story_end(s);
}
END_TEST

/* The next point begins while the release of the failed one waits for the journal. */
START_TEST(test_r796_the_next_point_does_not_cancel_a_release)
{
    struct sim *s = story_of_two(1, 0, 796);
    struct node *slow = &s->nodes[_i];
    struct story_answer made, next;

    s->has_no_model = true;
    story_connect(s, MAKER, &s->nodes[0]);
    story_hang(s, slow, "hf-state", 2500);
    story_send(s, MAKER, MAKE, &made);
    while (!has_paused(s, slow))
        ck_assert(story_step(s));
    story_hang(s, slow, "hf-journal", 4000);
    story_await(s, &made, WAIT_MS);
    ck_assert_msg(strstr(made.text, "UNKNOWN") != NULL, "%s", made.text);
    story_send(s, MAKER, MAKE "0", &next);
    story_await(s, &next, 3000);
    ck_assert_str_eq(next.text, "OK");
    story_end(s);
}
END_TEST

START_TEST(test_r561_two_points_at_once_both_succeed)
{
    struct sim *s = story_of_two(1, 0, 561);
    struct story_answer made[2];

    s->has_no_model = true;
    for (unsigned i = 0; i < 2; i++)
        story_connect(s, i, &s->nodes[i]);
    story_send(s, 0, MAKE, &made[0]);
    story_send(s, 1, MAKE "0", &made[1]);
    for (unsigned i = 0; i < 2; i++) {
        story_await(s, &made[i], WAIT_MS);
        ck_assert_str_eq(made[i].text, "OK");
    }
    ck_assert_uint_eq(point_of(&s->nodes[0]).id, point_of(&s->nodes[1]).id);
    ck_assert(point_of(&s->nodes[0]).index != 0 && point_of(&s->nodes[1]).index != 0);
    story_end(s);
}
END_TEST

START_TEST(test_r562_a_partial_point_is_void_after_its_hold_has_expired)
{
    struct sim *s = story_of_two(1, 0, 562);

    s->has_no_model = true;
    story_connect(s, 0, &s->nodes[1]);
    ck_assert_str_eq(topics_ask(s, 0, HF_COMMAND_POINT_HOLD " 17 2 1000"), "1");
    ck_assert_str_eq(story_ask(s, 0, "INCR {d}effect"), "1");
    story_assert_begins(topics_ask(s, 0, HF_COMMAND_POINT_RELEASE " 17 2 1"), "TRYAGAIN");
    ck_assert_uint_eq(point_of(&s->nodes[1]).index, 0);
    story_end(s);
}
END_TEST

/* Its shard 1 would be a parent after its split, and the child would be missing. */
START_TEST(test_r250_no_point_is_made_during_a_split)
{
    struct sim *s = story_of_two(1, 1, 3);

    s->has_no_model = true;
    story_assign(s, 1, 2, 1);
    story_split(s, 1, "12288-16383", 2, 1, STORY_FORKED);
    story_cut_shards(s, 0, 2);
    story_assert_begins(story_ask_at(s, &s->nodes[0], MAKE), "TRYAGAIN there is no restore point");
    ck_assert(!has_paused(s, &s->nodes[0]));
    story_heal_links(s);
    story_continue(s, STORY_COMPLETE);
    ck_assert_str_eq(story_insist(s, MAKE), "OK");
    for (unsigned i = 0; i < 3; i++)
        ck_assert_uint_ne(point_of(&s->nodes[i]).index, 0);
    story_end(s);
}
END_TEST

TCase *point_cases(void)
{
    TCase *tc = tcase_create("points");

    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, test_r250_a_write_waits_for_the_resume_of_its_shard, 0, sizeof effects / sizeof effects[0]);
    tcase_add_test(tc, test_r250_a_point_is_void_in_a_shard_whose_pause_has_expired);
    tcase_add_test(tc, test_r250_resume_waits_for_the_pause_of_every_shard);
    tcase_add_test(tc, test_r250_no_point_is_made_during_a_split);
    tcase_add_loop_test(tc, test_r560_no_shard_waits_for_a_slower_one, 0, 3);
    tcase_add_test(tc, test_r560_a_lease_survives_a_long_hold);
    tcase_add_loop_test(tc, test_r796_a_shard_is_released_after_its_hold_has_failed, 0, 4);
    tcase_add_loop_test(tc, test_r796_the_next_point_does_not_cancel_a_release, 0, 2);
    tcase_add_test(tc, test_r561_two_points_at_once_both_succeed);
    tcase_add_test(tc, test_r562_a_partial_point_is_void_after_its_hold_has_expired);
    return tc;
}
