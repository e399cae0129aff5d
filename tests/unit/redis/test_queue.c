/* test_queue.c: deliveries that take several stints. A long text makes a small crowd enough work for that. */
#include "test_queue.h"

#include "base/mem.h"
#include "fake.h"
#include "redis/internal.h"

#include <stdio.h>

#define CROWD      90
#define TEXT_BYTES 40000

struct scene {
    struct fake *f;
    struct fake_client *crowd[CROWD], *last;
    char text[TEXT_BYTES + 1];
};

static struct fake_client *connect(struct fake *f, const char *command)
{
    struct fake_client *c = fake_connect(f);

    fake_send(c, "HELLO 3\r\n");
    fake_send(c, command);
    fake_answer_all(f);
    c->received.len = 0;
    return c;
}

static void open_scene(struct scene *s, const char *command)
{
    s->f = fake_new();
    s->f->status.leader_id = 1;
    s->f->config.backlog_bytes = 8u << 20;
    fake_open(s->f);
    for (int i = 0; i < CROWD; i++)
        s->last = s->crowd[i] = connect(s->f, command);
    memset(s->text, 'k', TEXT_BYTES);
    s->text[TEXT_BYTES] = '\0';
}

static void expect(struct fake_client *c, const char *before, const char *text, const char *after)
{
    struct hf_buf all = {0};

    hf_buf_printf(&all, "%s$%zu\r\n%s\r\n%s", before, strlen(text), text, after);
    hf_buf_put_u8(&all, 0);
    hf_buf_put_u8(&c->received, 0);
    ck_assert(hf_slice_eq(hf_buf_slice(&c->received), hf_buf_slice(&all))); /* too long for a message of Check */
    c->received.len = 0;
    hf_buf_free(&all);
}

/* Only a part of the crowd has been served. */
static void expect_behind(const struct scene *s)
{
    ck_assert_uint_gt(s->f->net->n_dirty, 0);
    ck_assert_uint_lt(s->f->net->n_dirty, CROWD);
}

#define MESSAGE    ">3\r\n$7\r\nmessage\r\n$1\r\na\r\n"
#define INVALIDATE ">2\r\n$10\r\ninvalidate\r\n"

START_TEST(test_a_command_does_not_pass_a_queued_message)
{
    static struct scene s;
    struct fake_client *late;

    open_scene(&s, "SUBSCRIBE a\r\n");
    late = connect(s.f, "PING\r\n");
    fake_publish(s.f, 5, "a", s.text);
    expect_behind(&s);
    fake_publish(s.f, 6, "a", "1");
    fake_send(s.last, "RESET\r\n");
    fake_send(late, "SUBSCRIBE a\r\n");
    fake_publish(s.f, 7, "a", "2");
    for (int i = 1; i < CROWD - 1; i++) /* one of them is the next */
        fake_break(s.crowd[i]);
    fake_turn(s.f);
    expect(s.crowd[0], MESSAGE, s.text, MESSAGE "$1\r\n1\r\n" MESSAGE "$1\r\n2\r\n");
    expect(s.last, MESSAGE, s.text, MESSAGE "$1\r\n1\r\n" MESSAGE "$1\r\n2\r\n+RESET\r\n");
    fake_expect(late, "#t\r\n" MESSAGE "$1\r\n2\r\n");
    fake_free(s.f);
}
END_TEST

START_TEST(test_a_reply_does_not_pass_a_queued_invalidation)
{
    static struct scene s;

    open_scene(&s, "TRACK b 0 k\r\n");
    fake_send(s.last, "GET a\r\n");
    fake_turn(s.f);
    fake_feed(s.f, 5, s.text);
    expect_behind(&s);
    fake_answer(s.f, fake_pending(s.f) - 1);
    fake_turn(s.f);
    expect(s.last, INVALIDATE "*1\r\n", s.text, "$3\r\nv:a\r\n");
    fake_free(s.f);
}
END_TEST

START_TEST(test_overdue_invalidations_empty_the_caches)
{
    static struct scene s;

    open_scene(&s, "TRACK b 0 k\r\n");
    fake_advance(s.f, 1);
    s.f->env.timer_stop(&s.f->env, &s.f->net->tick); /* which would also find the node behind */
    fake_feed(s.f, 5, s.text);
    expect_behind(&s);
    s.f->now_ms += 4000;
    fake_turn(s.f);
    fake_expect(s.last, INVALIDATE "_\r\n");
    fake_free(s.f);
}
END_TEST

#define WATCHED(index) ">4\r\n$8\r\nhf.watch\r\n$1\r\na\r\n:" index "\r\n*1\r\n*2\r\n$1\r\na\r\n$6\r\nstring\r\n"

START_TEST(test_the_history_is_searched_in_stints)
{
    static struct scene s;

    open_scene(&s, "PING\r\n");
    fake_feed(s.f, 5, "a");
    for (int i = 0; i < 190; i++)
        fake_feed(s.f, 6 + i, s.text);
    fake_feed(s.f, 200, "a");
    fake_send(s.last, "HF.WATCH a FROM 4\r\n");
    fake_answer(s.f, fake_pending(s.f) - 1);
    ck_assert(hf_notify_is_behind(s.f->net->notify));
    fake_feed(s.f, 201, "a");
    fake_turn(s.f);
    fake_expect(s.last, ":4\r\n" WATCHED("5") WATCHED("200") WATCHED("201"));
    fake_free(s.f);
}
END_TEST

START_TEST(test_deliveries_slow_down_while_the_io_threads_are_loaded)
{
    static struct scene s;
    struct hf_net_block *unwritten = NULL;

    open_scene(&s, "SUBSCRIBE a\r\n");
    hf_net_block_put(&unwritten, &(struct hf_net_output){.kind = HF_NET_OUTPUT_PART}, 2u << 20);
    hf_net_block_count_load(unwritten);
    fake_publish(s.f, 5, "a", s.text);
    fake_advance(s.f, 10);
    fake_expect(s.last, "");
    hf_net_block_free(unwritten);
    fake_advance(s.f, 1);
    expect(s.last, MESSAGE, s.text, "");
    ck_assert_uint_eq(hf_net_wire_load(), 0);
    fake_free(s.f);
}
END_TEST

START_TEST(test_a_writer_waits_for_the_queue)
{
    static struct scene s;
    struct fake_client *writer;

    open_scene(&s, "SUBSCRIBE a\r\n");
    writer = connect(s.f, "PING\r\n");
    for (int i = 0; i < 250; i++)
        fake_publish(s.f, 5 + i, "a", s.text);
    fake_send(writer, "GET a\r\nSET a 1\r\n");
    ck_assert_uint_eq(fake_pending(s.f), 1);
    for (int i = 0; i < CROWD; i++)
        fake_break(s.crowd[i]);
    fake_answer_all(s.f);
    fake_answer_all(s.f);
    fake_expect(writer, "$3\r\nv:a\r\n+OK\r\n");
    fake_free(s.f);
}
END_TEST

START_TEST(test_a_full_queue_closes_its_listeners)
{
    static struct scene s;
    struct fake_client *other;
    uint64_t before;

    open_scene(&s, "SUBSCRIBE a\r\n");
    other = connect(s.f, "TRACK o\r\n");
    before = hf_mem_bytes();
    for (int i = 0; i < 1700; i++)
        fake_publish(s.f, 5 + i, "a", s.text);
    fake_turn(s.f);
    for (int i = 0; i < CROWD; i++)
        ck_assert(s.crowd[i]->is_closed);
    ck_assert(!other->is_closed);
    ck_assert_uint_lt(hf_mem_bytes(), before + (1u << 20));
    fake_free(s.f);
}
END_TEST

/* The next subscribers of the same stint need the room. */
START_TEST(test_an_evicted_subscriber_loses_its_messages_at_once)
{
    static struct scene s;
    const struct hf_net_conn *first;

    open_scene(&s, "SUBSCRIBE a\r\n");
    first = HF_LIST_FIRST(struct hf_net_conn, &s.f->net->conns, in_conns);
    s.f->all->config.memory_bytes_max = TEXT_BYTES / 2;
    fake_publish(s.f, 5, "a", s.text);
    ck_assert(first->account.is_evicted && !first->is_closing);
    ck_assert_ptr_null(first->head);
    fake_free(s.f);
}
END_TEST

START_TEST(test_the_subscriptions_of_closed_clients_end_in_stints)
{
    static struct scene s;
    char command[32];

    open_scene(&s, "PING\r\n");
    for (int i = 0; i < CROWD * 100; i++) {
        snprintf(command, sizeof command, "SUBSCRIBE %d\r\n", i / CROWD);
        fake_send(s.crowd[i % CROWD], command);
        if (i % CROWD == CROWD - 1)
            fake_turn(s.f);
    }
    for (int i = 0; i < CROWD; i++)
        fake_break(s.crowd[i]);
    ck_assert_uint_eq(hf_notify_subscribers(s.f->net->notify, true, HF_SUBSCRIPTION_CHANNEL, hf_slice_str("0")), CROWD);
    fake_publish(s.f, 5, "0", "to nobody");
    fake_turn(s.f);
    ck_assert_uint_eq(hf_notify_subscribers(s.f->net->notify, true, HF_SUBSCRIPTION_CHANNEL, hf_slice_str("0")), 0);
    ck_assert_uint_eq(s.f->net->n_streams, 0);
    fake_free(s.f);
}
END_TEST

void test_queue_add(TCase *t)
{
    tcase_add_test(t, test_a_command_does_not_pass_a_queued_message);
    tcase_add_test(t, test_a_reply_does_not_pass_a_queued_invalidation);
    tcase_add_test(t, test_overdue_invalidations_empty_the_caches);
    tcase_add_test(t, test_the_history_is_searched_in_stints);
    tcase_add_test(t, test_deliveries_slow_down_while_the_io_threads_are_loaded);
    tcase_add_test(t, test_a_writer_waits_for_the_queue);
    tcase_add_test(t, test_a_full_queue_closes_its_listeners);
    tcase_add_test(t, test_an_evicted_subscriber_loses_its_messages_at_once);
    tcase_add_test(t, test_the_subscriptions_of_closed_clients_end_in_stints);
}
