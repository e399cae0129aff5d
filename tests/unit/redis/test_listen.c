/* test_listen.c: clients that watch keys, and replies with popped elements that may not reach their client. */
#include "test_listen.h"

#include "fake.h"
#include "redis/internal.h"

/* ---- what was taken ------------------------------------------------------------------------------ */

/* How a connection goes on, or ends, behind an answer that took something. */
enum ending { READS_ON, ENDS_ITS_SIDE, BREAKS, BREAKS_CONFIRMED, NEVER_CONFIRMS, KILLED, NEVER_WRITTEN, ENDINGS };

static void check_taken(enum ending ending, unsigned n_arrived, unsigned n_returned)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    if (ending == NEVER_WRITTEN)
        fake_send(c, "GET a\r\n");
    fake_send(c, "TAKE q\r\n");
    c->unconfirmed = 9;
    fake_answer(f, ending == NEVER_WRITTEN);
    fake_turn(f);
    ck_assert_uint_eq(f->n_arrived + f->n_returned, 0);
    if (ending != NEVER_WRITTEN)
        fake_expect(c, "$3\r\nv:q\r\n");
    switch (ending) {
    case READS_ON:
        fake_send(c, "PING\r\n");
        fake_turn(f);
        fake_expect(c, "+PONG\r\n");
        ck_assert_uint_eq(f->n_arrived, 0); /* it may have sent that before */
        c->unconfirmed = 0;
        fake_send(c, "PING\r\n");
        break;
    case ENDS_ITS_SIDE:
        fake_end(c);
        fake_turn(f);
        ck_assert(!c->is_closing);
        c->unconfirmed = 0;
        fake_advance(f, 1000);
        ck_assert(c->is_closed);
        break;
    case BREAKS_CONFIRMED:
        c->unconfirmed = 0;
        fake_break(c);
        break;
    case NEVER_CONFIRMS:
        fake_advance(f, HF_NET_CONFIRMED_MS + 1000);
        ck_assert(c->is_closed);
        break;
    case KILLED: /* the kernel goes on sending what it has */
        fake_hang_up(c);
        break;
    case BREAKS:
    case NEVER_WRITTEN:
        fake_break(c);
        break;
    case ENDINGS:
        ck_abort();
    }
    fake_turn(f);
    ck_assert_uint_eq(f->n_arrived, n_arrived);
    ck_assert_uint_eq(f->n_returned, n_returned);
    c->received.len = 0;
    fake_free(f);
}

START_TEST(test_what_did_not_arrive_goes_back)
{
    check_taken(READS_ON, 1, 0);
    check_taken(ENDS_ITS_SIDE, 1, 0);
    check_taken(BREAKS, 0, 1);
    check_taken(BREAKS_CONFIRMED, 1, 0);
    check_taken(NEVER_CONFIRMS, 0, 1);
    check_taken(KILLED, 1, 0);
    check_taken(NEVER_WRITTEN, 0, 1);
}
END_TEST

/* ---- messages ------------------------------------------------------------------------------------ */

#define MESSAGE(text) "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n" text "\r\n"

START_TEST(test_messages_go_to_all_who_listen_in_their_order)
{
    struct fake *f = fake_new();
    struct fake_client *c[3], *other;

    fake_open(f);
    for (unsigned i = 0; i < 3; i++) {
        c[i] = fake_connect(f);
        fake_send(c[i], "SUBSCRIBE a\r\n");
    }
    other = fake_connect(f);
    fake_send(other, "SUBSCRIBE b\r\n");
    fake_turn(f);
    other->received.len = 0;
    for (unsigned i = 0; i < 3; i++)
        c[i]->received.len = 0;
    fake_publish(f, 3, "a", "1");
    fake_publish(f, 4, "a", "2");
    fake_turn(f);
    for (unsigned i = 0; i < 3; i++)
        fake_expect(c[i], MESSAGE("1") MESSAGE("2"));
    fake_expect(other, "");
    fake_free(f);
}
END_TEST

/* A stalled disk is such a problem. */
START_TEST(test_only_replayed_messages_are_dropped_on_a_node_with_a_problem)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    f->status.is_serving = false;
    f->status.leader_id = 0;
    fake_send(c, "SUBSCRIBE a\r\n");
    fake_turn(f);
    c->received.len = 0;
    fake_publish(f, 3, "a", "1");
    fake_turn(f);
    f->status.leader_id = 2;
    fake_publish(f, 4, "a", "2");
    fake_turn(f);
    fake_expect(c, MESSAGE("2"));
    fake_free(f);
}
END_TEST

/* This node has taken over a copy of the state: it does not know what was said meanwhile. */
START_TEST(test_who_may_have_missed_a_message_is_closed)
{
    struct fake *f = fake_new();
    struct fake_client *listener, *other;

    fake_open(f);
    listener = fake_connect(f);
    other = fake_connect(f);
    fake_send(listener, "SUBSCRIBE a\r\n");
    fake_turn(f);
    fake_feed(f, 9, "!");
    fake_turn(f);
    ck_assert(listener->is_closed);
    ck_assert(!other->is_closed);
    listener->received.len = 0;
    fake_free(f);
}
END_TEST

/* ---- watching ------------------------------------------------------------------------------------ */

static void watch(struct fake *f, struct fake_client *c, const char *command, const char *answer)
{
    fake_send(c, command);
    fake_answer_all(f);
    fake_expect(c, answer);
}

#define CHANGE(key) "*2\r\n$" key "\r\n$6\r\nstring\r\n"

START_TEST(test_an_entry_is_one_message_for_each_watch)
{
    struct fake *f = fake_new();
    struct fake_client *key, *prefix;

    f->config.backlog_bytes = 1 << 20;
    fake_open(f);
    key = fake_connect(f);
    prefix = fake_connect(f);
    watch(f, key, "HF.WATCH ab\r\n", ":0\r\n");
    watch(f, prefix, "HF.WATCH a PREFIX\r\n", ":0\r\n");
    fake_feed(f, 3, "a ab ab b abc");
    fake_feed(f, 4, "b");
    fake_turn(f);
    fake_expect(key, "*4\r\n$8\r\nhf.watch\r\n$2\r\nab\r\n:3\r\n*1\r\n" CHANGE("2\r\nab"));
    fake_expect(prefix, "*4\r\n$8\r\nhf.watch\r\n$1\r\na\r\n:3\r\n*3\r\n" CHANGE("1\r\na") CHANGE("2\r\nab")
                            CHANGE("3\r\nabc"));
    fake_feed(f, 5, "*");
    fake_turn(f);
    fake_expect(key, "*4\r\n$8\r\nhf.watch\r\n$2\r\nab\r\n:5\r\n*1\r\n*2\r\n$-1\r\n$-1\r\n");
    prefix->received.len = 0;
    fake_free(f);
}
END_TEST

START_TEST(test_a_watch_goes_on_behind_an_index)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    f->config.backlog_bytes = 1 << 20;
    fake_open(f);
    fake_feed(f, 3, "a");
    fake_feed(f, 4, "b");
    fake_feed(f, 5, "b a");
    c = fake_connect(f);
    watch(f, c, "HF.WATCH a FROM 3\r\n", ":3\r\n*4\r\n$8\r\nhf.watch\r\n$1\r\na\r\n:5\r\n*1\r\n" CHANGE("1\r\na"));
    /* Another node was ahead of this one: what that has told does not come again. */
    watch(f, c, "HF.WATCH a FROM 7\r\n", ":7\r\n");
    fake_feed(f, 7, "a");
    fake_turn(f);
    fake_expect(c, "");
    fake_feed(f, 8, "a");
    fake_turn(f);
    fake_expect(c, "*4\r\n$8\r\nhf.watch\r\n$1\r\na\r\n:8\r\n*1\r\n" CHANGE("1\r\na"));
    fake_free(f);
}
END_TEST

START_TEST(test_what_history_no_longer_has_is_an_error)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    f->config.backlog_bytes = 1; /* no entry fits */
    fake_open(f);
    fake_feed(f, 3, "a");
    c = fake_connect(f);
    fake_send(c, "HF.WATCH a FROM 2\r\n");
    fake_answer_all(f);
    ck_assert_uint_gt(c->received.len, 11);
    ck_assert_int_eq(memcmp(c->received.data, "-NOHISTORY ", 11), 0);
    c->received.len = 0;
    watch(f, c, "HF.WATCH a FROM 3\r\n", ":3\r\n");
    fake_free(f);
}
END_TEST

void test_listen_add(TCase *t)
{
    tcase_add_test(t, test_what_did_not_arrive_goes_back);
    tcase_add_test(t, test_messages_go_to_all_who_listen_in_their_order);
    tcase_add_test(t, test_only_replayed_messages_are_dropped_on_a_node_with_a_problem);
    tcase_add_test(t, test_who_may_have_missed_a_message_is_closed);
    tcase_add_test(t, test_an_entry_is_one_message_for_each_watch);
    tcase_add_test(t, test_a_watch_goes_on_behind_an_index);
    tcase_add_test(t, test_what_history_no_longer_has_is_an_error);
}
