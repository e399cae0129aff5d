/* test_net.c: connections from the first byte to the last reply: order, framing, limits and closing. */
#include "fake.h"
#include "test_endings.h"
#include "test_leader.h"
#include "test_listen.h"
#include "test_multi.h"
#include "test_queue.h"
#include "test_rates.h"
#include "test_session.h"
#include "test_tracking.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/metrics.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static uint64_t count(struct fake *f, const char *name)
{
    return hf_counter_get(hf_stats_counter(f->stats, name, NULL, ""));
}

/* ---- order and framing --------------------------------------------------------------------------- */

START_TEST(test_answers_keep_the_order_of_the_requests)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    fake_send(c, "GET a\r\nPING\r\nGET b\r\nECHO x\r\nnonsense\r\nGET c\r\n");
    fake_turn(f);
    fake_expect(c, "");
    ck_assert_uint_eq(fake_pending(f), 3);
    fake_answer(f, 1); /* b, before a */
    fake_turn(f);
    fake_expect(c, "");
    fake_answer(f, 0);
    fake_turn(f);
    fake_expect(c, "$3\r\nv:a\r\n+PONG\r\n$3\r\nv:b\r\n$1\r\nx\r\n-ERR unknown command\r\n");
    fake_answer(f, 0);
    fake_turn(f);
    fake_expect(c, "$3\r\nv:c\r\n");
    fake_free(f);
}
END_TEST

START_TEST(test_the_answers_of_a_turn_are_one_write)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    for (int i = 0; i < 16; i++)
        fake_send(c, "*2\r\n$3\r\nGET\r\n$1\r\na\r\n");
    fake_answer_all(f);
    ck_assert_uint_eq(c->n_writes, 1);
    ck_assert_uint_eq(c->received.len, 16 * 9);
    fake_free(f);
}
END_TEST

START_TEST(test_single_bytes_make_the_same_commands)
{
    const char *text = "*2\r\n$4\r\nECHO\r\n$5\r\nhello\r\nPING\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$4\r\n\r\n\r\n\r\n";
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    for (size_t i = 0; i < strlen(text); i++) {
        fake_send_bytes(c, text + i, 1);
        fake_turn(f);
    }
    fake_answer_all(f);
    fake_expect(c, "$5\r\nhello\r\n+PONG\r\n+OK\r\n");
    ck_assert_uint_eq(count(f, "commands_processed_total"), 3);
    ck_assert_uint_eq(count(f, HF_METRIC_INPUT_BYTES), strlen(text));
    ck_assert_uint_eq(count(f, HF_METRIC_OUTPUT_BYTES), 11 + 7 + 5);
    fake_free(f);
}
END_TEST

START_TEST(test_hello_changes_the_protocol_of_later_answers_only)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    fake_send(c, "GET no1\r\nNIL\r\nHELLO 3\r\nNIL\r\nGET no2\r\n");
    fake_turn(f);
    ck_assert_uint_eq(fake_pending(f), 1); /* HELLO waits, and what stands behind it */
    fake_answer_all(f);
    fake_expect(c, "$-1\r\n$-1\r\n%1\r\n$5\r\nproto\r\n:3\r\n_\r\n_\r\n");
    fake_send(c, "HELLO 2\r\nNIL\r\n");
    fake_turn(f);
    fake_expect(c, "*2\r\n$5\r\nproto\r\n:2\r\n$-1\r\n");
    fake_free(f);
}
END_TEST

START_TEST(test_reply_modes_silence_the_right_answers)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    fake_send(c, "REPLY SKIP\r\nGET a\r\nGET b\r\nREPLY SKIP\r\nPING\r\nPING\r\n");
    fake_answer_all(f);
    fake_expect(c, "$3\r\nv:b\r\n+PONG\r\n");
    fake_send(c, "GET a\r\nREPLY OFF\r\nGET b\r\nPING\r\nnonsense\r\nREPLY ON\r\nGET c\r\n");
    fake_answer_all(f);
    fake_expect(c, "$3\r\nv:a\r\n+OK\r\n$3\r\nv:c\r\n");
    fake_send(c, "REPLY SKIP\r\nREPLY SKIP\r\nPING\r\nECHO x\r\n");
    fake_turn(f);
    fake_expect(c, "$1\r\nx\r\n");
    fake_free(f);
}
END_TEST

START_TEST(test_a_large_value_arrives_whole)
{
    size_t n = 1 << 20;
    struct hf_buf in = {NULL, 0, 0};
    struct fake *f = fake_new();
    struct fake_client *c;

    f->config.output_bytes_max = 8 << 20;
    f->config.output_soft_bytes = 4 << 20;
    fake_open(f);
    c = fake_connect(f);
    hf_buf_printf(&in, "*2\r\n$4\r\nECHO\r\n$%zu\r\n", n);
    for (size_t i = 0; i < n; i++)
        hf_buf_put_u8(&in, (uint8_t)(i * 7 + i / 251));
    hf_buf_printf(&in, "\r\nPING\r\n");
    for (size_t at = 0; at < in.len; at += 30011)
        fake_send_bytes(c, in.data + at, in.len - at < 30011 ? in.len - at : 30011);
    fake_turn(f);
    ck_assert_uint_eq(c->received.len, strlen("$1048576\r\n") + n + 2 + 7);
    ck_assert_mem_eq(c->received.data + 10, in.data + in.len - n - 8, n);
    hf_buf_free(&in);
    fake_free(f);
}
END_TEST

/* Each keeps the input that it came in, also when the next one begins in the same read, or its client goes. */
START_TEST(test_large_commands_keep_their_words)
{
    size_t n = 3 << 19;
    struct hf_buf in = {NULL, 0, 0};
    struct fake *f = fake_new();
    struct fake_client *c;

    f->config.limits.bulk_bytes_max = n;
    fake_open(f);
    c = fake_connect(f);
    for (int k = 0; k < 2; k++) {
        hf_buf_printf(&in, "*3\r\n$3\r\nSET\r\n$1\r\n%d\r\n$%zu\r\n", k, n);
        memset(hf_buf_reserve(&in, n), 'a' + k, n);
        in.len += n;
        hf_buf_printf(&in, "\r\nGET %d\r\n", k);
    }
    for (size_t at = 0; at < in.len; at += 30011)
        fake_send_bytes(c, in.data + at, in.len - at < 30011 ? in.len - at : 30011);
    ck_assert_uint_eq(fake_pending(f), 4);
    for (unsigned k = 0; k < 2; k++) {
        const struct hf_slice *words = fake_req(f, 2 * k)->args.at;

        ck_assert_uint_eq(words[2].len, n);
        ck_assert(words[2].ptr[0] == 'a' + k && words[2].ptr[n - 1] == 'a' + k);
        ck_assert_mem_eq(words[2].ptr + n, "\r\n", 2); /* no copy has these */
        ck_assert(hf_slice_eq(fake_req(f, 2 * k + 1)->args.at[1], words[1]));
    }
    fake_answer(f, 0);
    fake_turn(f);
    fake_expect(c, "+OK\r\n");
    hf_buf_free(&in);
    fake_free(f);
}
END_TEST

/* An I/O thread can send the output between any two checks of the loop thread. Here the last command of a block exceeds
 * the limit on unread output, while the codec waits for the reservation of the next command. */
START_TEST(test_output_may_drain_at_any_moment_of_a_paused_block)
{
    struct hf_buf in = {NULL, 0, 0};
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    c->window = 0;
    hf_buf_printf(&in, "ECHO %0*d\r\n", 8000, 0);
    fake_send_bytes(c, in.data, in.len);
    fake_turn(f);
    in.len = 0;
    hf_buf_printf(&in, "ECHO %0*d\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$300000\r\n", 4000, 0);
    c->reads_at_look = (unsigned)_i;
    fake_send_bytes(c, in.data, in.len);
    fake_turn(f);
    fake_read_on(c, SIZE_MAX);
    fake_turn(f);
    ck_assert_uint_eq(c->received.len, 8000 + 4000 + 2 * strlen("$1000\r\n\r\n"));
    c->received.len = in.len = 0;
    hf_buf_printf(&in, "%0*d\r\n", 300000, 0);
    fake_send_bytes(c, in.data, in.len);
    fake_answer_all(f);
    fake_expect(c, "+OK\r\n");
    hf_buf_free(&in);
    fake_free(f);
}
END_TEST

/* ---- endings ------------------------------------------------------------------------------------- */

START_TEST(test_malformed_input_is_answered_in_turn_and_ends_the_connection)
{
    struct fake *f = fake_new();
    struct fake_client *c, *other;

    fake_open(f);
    c = fake_connect(f);
    other = fake_connect(f);
    fake_send(c, "GET a\r\n*1\r\n:1\r\nPING\r\n");
    fake_turn(f);
    ck_assert(!c->is_closing);
    fake_expect(c, "");
    fake_send(c, "PING\r\n"); /* goes nowhere */
    fake_answer_all(f);
    fake_expect(c, "$3\r\nv:a\r\n-ERR Protocol error: expected '$', got ':'\r\n");
    ck_assert(c->is_closed);
    ck_assert_uint_eq(count(f, "protocol_errors_total"), 1);
    ck_assert_uint_eq(count(f, "error_replies_total"), 1);
    fake_send(other, "PING\r\n");
    fake_turn(f);
    fake_expect(other, "+PONG\r\n");
    fake_free(f);
}
END_TEST

START_TEST(test_an_oversize_bulk_is_refused_by_its_length_line)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    fake_send(c, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1048577\r\n");
    fake_turn(f);
    fake_expect(c, "-ERR Protocol error: invalid bulk length (proto-max-bulk-len is 1048576)\r\n");
    /* The connection lasts while the client sends the value, and not if it never does. */
    for (int i = 0; i < 10; i++) {
        fake_advance(f, 1000);
        fake_send(c, "x");
    }
    ck_assert(!c->is_closed);
    for (int i = 0; i < 7; i++)
        fake_advance(f, 1000);
    fake_turn(f);
    ck_assert(c->is_closed);

    /* A line has no announced length, so it gets a time limit. */
    hf_net_config_live(f->net)->limits.inline_bytes_max = 20;
    c = fake_connect(f);
    for (int i = 0; i < 7 && !c->is_closed; i++) {
        fake_send(c, "more than twenty bytes ");
        fake_advance(f, 1000);
    }
    fake_expect(c, "-ERR Protocol error: too big inline request (the limit for a line is 20)\r\n");
    ck_assert(c->is_closed);

    /* The limit may be changed while the server runs. */
    hf_net_config_live(f->net)->limits.bulk_bytes_max = 10;
    c = fake_connect(f);
    fake_send(c, "ECHO 0123456789\r\n*2\r\n$4\r\nECHO\r\n$11\r\n");
    fake_turn(f);
    fake_expect(c, "$10\r\n0123456789\r\n-ERR Protocol error: invalid bulk length (proto-max-bulk-len is 10)\r\n");
    fake_send(c, "0123456789a\r\nPING\r\n");
    fake_turn(f);
    fake_expect(c, "+PONG\r\n");
    fake_free(f);
}
END_TEST

START_TEST(test_quit_answers_everything_before_it_and_nothing_after)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    fake_send(c, "GET a\r\nQUIT\r\nGET b\r\n");
    fake_turn(f);
    ck_assert_uint_eq(fake_pending(f), 1);
    ck_assert(!c->is_closing);
    fake_answer_all(f);
    fake_expect(c, "$3\r\nv:a\r\n+OK\r\n");
    ck_assert(c->is_closed);
    ck_assert_uint_eq(f->all->n_connected, 0);
    fake_free(f);
}
END_TEST

START_TEST(test_a_client_that_leaves_hands_its_commands_to_the_lane)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    fake_send(c, "GET a\r\nPING\r\nGET b\r\nGET c\r\n*1\r\n$10\r\nhalf");
    fake_turn(f);
    fake_answer(f, 1); /* an answer that waits for its turn */
    fake_hang_up(c);
    ck_assert_uint_eq(fake_pending(f), 0);
    ck_assert_uint_eq(f->n_orphans, 1);
    ck_assert_uint_eq(f->n_released, 1);
    fake_turn(f);
    ck_assert_uint_eq(f->all->n_connected, 0);
    fake_free(f); /* the orphan is released after net is gone */
}
END_TEST

START_TEST(test_closing_net_flushes_and_waits_for_the_last_stream)
{
    struct fake *f = fake_new();
    struct fake_client *c, *late;

    fake_open(f);
    c = fake_connect(f);
    late = fake_connect(f);
    fake_send(c, "PING\r\n"); /* encoded, not yet written when net closes */
    fake_send(late, "GET a\r\n");
    hf_clients_stop_accepting(f->all);
    ck_assert(!f->is_listening);
    fake_free(f);
}
END_TEST

START_TEST(test_closing_net_sends_what_is_encoded)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    fake_send(c, "PING\r\n");
    hf_net_close(f->net, NULL, NULL);
    fake_turn(f);
    f->net = NULL;
    ck_assert(c->is_closed);
    fake_expect(c, "+PONG\r\n");
    fake_free(f);
}
END_TEST

START_TEST(test_a_command_may_close_net_under_its_own_connection)
{
    struct fake *f = fake_new();
    struct fake_client *c, *other;

    fake_open(f);
    c = fake_connect(f);
    other = fake_connect(f);
    fake_send(other, "GET a\r\nPING\r\n*2\r\n$4\r\nha");
    fake_send(c, "PING\r\n*1\r\n$8\r\nSHUT");
    fake_send(c, "DOWN\r\nPING\r\nGET a\r\n*1\r\n$4\r\nha");
    fake_turn(f);
    ck_assert(c->is_closed);
    ck_assert(other->is_closed);
    fake_expect(c, "+PONG\r\n");
    fake_free(f);
}
END_TEST

START_TEST(test_kill_closes_another_client_and_oneself_after_the_answer)
{
    struct fake *f = fake_new();
    struct fake_client *a, *b;

    fake_open(f);
    a = fake_connect(f);
    b = fake_connect(f);
    fake_send(b, "GET x\r\n");
    fake_send(a, "KILL 2\r\nKILL 7\r\nKILL 1\r\nPING\r\n");
    fake_turn(f);
    ck_assert(b->is_closed);
    ck_assert(a->is_closed);
    fake_expect(a, ":1\r\n:0\r\n:1\r\n");
    fake_expect(b, "");
    fake_free(f);
}
END_TEST

START_TEST(test_idle_clients_are_closed_but_not_waiting_ones)
{
    struct fake *f = fake_new();
    struct fake_client *idle, *busy, *waiting;

    f->config.idle_timeout_ms = 5000;
    fake_open(f);
    idle = fake_connect(f);
    busy = fake_connect(f);
    waiting = fake_connect(f);
    fake_send(waiting, "GET a\r\n");
    for (int i = 0; i < 7; i++) {
        fake_send(busy, "PING\r\n");
        fake_advance(f, 1000);
    }
    ck_assert(idle->is_closed);
    ck_assert(!busy->is_closed);
    ck_assert(!waiting->is_closed);
    fake_free(f);
}
END_TEST

/* ---- limits -------------------------------------------------------------------------------------- */

START_TEST(test_one_client_too_many_is_told_so)
{
    struct fake *f = fake_new();
    struct fake_client *c[3];

    f->all->config.clients_max = 2;
    fake_open(f);
    for (int i = 0; i < 3; i++)
        c[i] = fake_connect(f);
    fake_turn(f);
    fake_expect(c[2], "-ERR max number of clients reached\r\n");
    ck_assert(c[2]->is_closed);
    ck_assert_uint_eq(f->all->n_connected, 2);
    ck_assert_uint_eq(count(f, HF_METRIC_REJECTED), 1);
    ck_assert_uint_eq(count(f, HF_METRIC_CONNECTIONS), 2);
    fake_hang_up(c[0]);
    c[0] = fake_connect(f);
    fake_send(c[0], "PING\r\n");
    fake_turn(f);
    fake_expect(c[0], "+PONG\r\n");
    fake_free(f);
}
END_TEST

START_TEST(test_without_auth_only_some_commands_run)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    f->needs_auth = true;
    fake_open(f);
    c = fake_connect(f);
    fake_send(c, "PING\r\nGET a\r\nHELLO 2\r\nAUTH x\r\nPING\r\n");
    fake_turn(f);
    fake_expect(c, "-NOAUTH Authentication required.\r\n-NOAUTH Authentication required.\r\n"
                   "*2\r\n$5\r\nproto\r\n:2\r\n+OK\r\n+PONG\r\n");
    ck_assert_uint_eq(fake_pending(f), 0);
    fake_free(f);
}
END_TEST

START_TEST(test_a_full_pipeline_stops_reading_until_answers_come)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    f->config.pipeline_max = 4;
    fake_open(f);
    c = fake_connect(f);
    for (int i = 0; i < 10; i++)
        fake_send(c, "GET a\r\n");
    ck_assert_uint_eq(fake_pending(f), 4);
    ck_assert(c->is_stopped);
    fake_answer(f, 0);
    fake_turn(f);
    ck_assert_uint_eq(fake_pending(f), 4);
    fake_answer_all(f);
    ck_assert(!c->is_stopped);
    ck_assert_uint_eq(c->received.len, 10 * 9);
    fake_free(f);
}
END_TEST

START_TEST(test_a_full_lane_stops_reading_until_it_is_ready)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    f->lane_max = 3;
    fake_open(f);
    c = fake_connect(f);
    fake_send(c, "GET a\r\nGET b\r\nGET c\r\nGET d\r\nPING\r\n");
    ck_assert_uint_eq(fake_pending(f), 3);
    ck_assert(c->is_stopped);
    fake_answer_all(f);
    ck_assert(!c->is_stopped);
    fake_expect(c, "$3\r\nv:a\r\n$3\r\nv:b\r\n$3\r\nv:c\r\n$3\r\nv:d\r\n+PONG\r\n");
    fake_free(f);
}
END_TEST

START_TEST(test_a_client_that_reads_slowly_is_not_read_from)
{
    struct fake *f = fake_new();
    struct fake_client *c;

    fake_open(f);
    c = fake_connect(f);
    c->window = 0;
    fake_send(c, "BIG 20000\r\n");
    fake_answer_all(f);
    fake_send(c, "PING\r\n"); /* one command may come before the limit is seen to be passed */
    fake_send(c, "ECHO x\r\nECHO y\r\n");
    fake_turn(f);
    ck_assert(c->is_stopped);
    fake_read_on(c, SIZE_MAX);
    fake_turn(f);
    ck_assert(!c->is_stopped);
    ck_assert_uint_eq(c->received.len, 8 + 20000 + 2 + 7 + 7 + 7);
    fake_free(f);
}
END_TEST

START_TEST(test_a_long_answer_is_encoded_as_the_client_takes_it)
{
    struct fake *f = fake_new();
    struct fake_client *c, *other;

    f->config.output_bytes_max = 1 << 20;
    fake_open(f);
    c = fake_connect(f);
    other = fake_connect(f);
    c->window = 1000;
    fake_send(c, "BIG 500000\r\nGET a\r\n");
    fake_answer_all(f);
    ck_assert_uint_eq(c->received.len, 1000);
    ck_assert_uint_le(c->queue.len, 256 << 10);
    for (size_t n = 1000; n < 400000; n += 100000) {
        fake_read_on(c, 100000);
        fake_turn(f);
        ck_assert_uint_eq(c->received.len, n + 100000);
        ck_assert_uint_le(c->queue.len, 256 << 10);
        fake_send(other, "PING\r\n");
        fake_turn(f);
    }
    fake_expect(other, "+PONG\r\n+PONG\r\n+PONG\r\n+PONG\r\n");
    fake_read_on(c, SIZE_MAX);
    fake_turn(f);
    ck_assert_uint_eq(c->received.len, 9 + 500000 + 2 + 9);
    ck_assert_mem_eq(c->received.data + c->received.len - 11, "\r\n$3\r\nv:a\r\n", 11);
    fake_free(f);
}
END_TEST

START_TEST(test_a_client_that_does_not_read_is_closed_at_the_limit)
{
    struct fake *f = fake_new();
    struct fake_client *c, *other;

    fake_open(f);
    c = fake_connect(f);
    other = fake_connect(f);
    c->window = 10;
    /* One in flight already, so that the others' answers have to wait for it. */
    fake_send(c, "GET a\r\nBIG 40000\r\nBIG 40000\r\nBIG 40000\r\n");
    fake_answer(f, 1);
    fake_answer(f, 1);
    fake_turn(f);
    ck_assert(!c->is_closing);
    fake_answer(f, 1);
    fake_turn(f);
    ck_assert(c->is_closed);
    ck_assert_uint_eq(count(f, "client_output_limit_disconnections_total"), 1);
    fake_send(other, "PING\r\n");
    fake_turn(f);
    fake_expect(other, "+PONG\r\n");
    fake_free(f);
}
END_TEST

START_TEST(test_the_slowest_client_is_closed_when_all_together_leave_too_much)
{
    struct fake *f = fake_new();
    struct fake_client *clients[4];

    f->config.output_bytes_max = 4 << 20;
    f->all->config.memory_bytes_max = 2400000;
    fake_open(f);
    for (unsigned i = 0; i < 4; i++) {
        clients[i] = fake_connect(f);
        clients[i]->window = i == 3 ? SIZE_MAX : 0;
    }
    fake_send(clients[0], "BIG 800000\r\n");
    fake_send(clients[1], "BIG 1600000\r\n");
    fake_answer_all(f);
    fake_send(clients[3], "BIG 400000\r\n");
    fake_send(clients[2], "BIG 800000\r\n");
    fake_answer(f, 1);
    fake_turn(f);
    ck_assert(clients[1]->is_closed && !clients[0]->is_closed && !clients[2]->is_closed);
    ck_assert_uint_eq(count(f, "client_output_limit_disconnections_total"), 1);
    fake_read_on(clients[0], SIZE_MAX);
    fake_read_on(clients[2], SIZE_MAX);
    fake_answer_all(f);
    ck_assert_uint_eq(clients[0]->received.len, 9 + 800000 + 2);
    ck_assert_uint_eq(clients[2]->received.len, 9 + 800000 + 2);
    ck_assert_uint_eq(clients[3]->received.len, 9 + 400000 + 2);
    fake_free(f);
}
END_TEST

/* Sends "SET k" with a value of this length, of which the last `missing` bytes are not sent. */
static void send_set(struct fake_client *c, size_t bytes, size_t missing)
{
    static const char part[50000];
    char head[64];

    snprintf(head, sizeof head, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%zu\r\n", bytes);
    fake_send(c, head);
    for (size_t sent = 0; sent < bytes - missing; sent += sizeof part) {
        fake_turn(c->fake);
        fake_send_bytes(c, part, sizeof part);
    }
    if (missing == 0)
        fake_send(c, "\r\n");
    fake_turn(c->fake);
}

static void advance_and_turn(struct fake *f, uint64_t ms)
{
    fake_advance(f, ms);
    for (unsigned i = 0; i < 4; i++)
        fake_turn(f);
}

START_TEST(test_a_large_command_waits_unread_while_the_node_is_busy_with_others)
{
    struct fake *f = fake_new();
    struct fake_client *first, *second;

    f->all->config.memory_bytes_max = 1500000;
    fake_open(f);
    first = fake_connect(f);
    second = fake_connect(f);
    send_set(first, 1000000, 0);
    send_set(second, 1000000, 0);
    advance_and_turn(f, 30000);
    ck_assert_uint_eq(fake_pending(f), 1);
    ck_assert_uint_ge(second->unread.len, 1000000);
    fake_answer_all(f);
    advance_and_turn(f, 10);
    fake_answer_all(f);
    fake_expect(first, "+OK\r\n");
    fake_expect(second, "+OK\r\n");
    ck_assert_uint_eq(count(f, "client_buffer_waits_total"), 1);
    ck_assert_uint_lt(f->all->pool.bytes, 10000); /* without waiting for the tick */
    fake_free(f);
}
END_TEST

/* With _i, the request that waits is the larger one. */
START_TEST(test_a_stalled_reservation_is_not_waited_for)
{
    struct fake *f = fake_new();
    struct fake_client *stalled, *other, *leaving;

    f->config.limits.bulk_bytes_max = 2000000;
    f->all->config.memory_bytes_max = 1500000;
    fake_open(f);
    stalled = fake_connect(f);
    other = fake_connect(f);
    leaving = fake_connect(f);
    send_set(stalled, 1000000, 1000000);
    send_set(other, _i ? 1100000 : 900000, 0);
    send_set(leaving, 900000, 900000);
    fake_break(leaving);
    fake_send(other, "PING\r\n");
    advance_and_turn(f, 4900);
    ck_assert(!stalled->is_closed && other->received.len == 0 && fake_pending(f) == 0);
    advance_and_turn(f, 200);
    fake_answer_all(f);
    fake_expect(other, _i ? "-OVERLOADED " HF_ROOM_FULL_TEXT "\r\n+PONG\r\n" : "+OK\r\n+PONG\r\n");
    ck_assert(stalled->is_closed == !_i);
    fake_free(f);
}
END_TEST

/* Each decision surveys all accounts. */
START_TEST(test_a_crowd_of_reservations_is_decided_in_several_callbacks)
{
    struct fake *f = fake_new();
    struct hf_timer *poll = &f->all->pool.poll;

    f->all->config.clients_max = 200;
    f->all->config.memory_bytes_max = 16000000;
    fake_open(f);
    for (unsigned i = 0; i < 200; i++)
        send_set(fake_connect(f), 1000000, 1000000);
    ck_assert_uint_gt(count(f, "client_buffer_waits_total"), 150);
    f->all->config.memory_bytes_max = 0;
    poll->cb(poll);
    ck_assert(!hf_list_is_empty(&f->all->pool.waiting));
    advance_and_turn(f, 1);
    ck_assert(hf_list_is_empty(&f->all->pool.waiting));
    fake_free(f);
}
END_TEST

START_TEST(test_subscribers_share_a_large_message)
{
    struct fake *f = fake_new();
    struct fake_client *clients[8];
    char *message = hf_calloc(1, 1000001);

    f->config.pubsub_bytes_max = 32 << 20;
    f->all->config.memory_bytes_max = 6000000;
    fake_open(f);
    for (unsigned i = 0; i < 8; i++) {
        clients[i] = fake_connect(f);
        fake_send(clients[i], "SUBSCRIBE c\r\n");
        fake_answer_all(f);
        fake_turn(f);
        clients[i]->received.len = clients[i]->window = 0;
    }
    for (unsigned i = 0; i < 3; i++) /* two of them are equal */
        fake_publish(f, 1 + i, "c", memset(message, 'a' + (int)i / 2, 1000000));
    fake_turn(f);
    fake_break(clients[0]);
    fake_read_on(clients[5], SIZE_MAX);
    for (unsigned i = 0; i < 20; i++)
        advance_and_turn(f, 1);
    ck_assert_uint_eq(clients[5]->received.len,
                      3 * (strlen("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1000000\r\n") + 1000002));
    ck_assert_mem_eq(clients[5]->received.data + clients[5]->received.len - 1000002, message, 1000000);
    ck_assert_uint_eq(count(f, "client_output_limit_disconnections_total"), 0);

    /* The memory is free only when the last slow subscriber has gone. */
    for (unsigned i = 0; i < 6; i++) {
        fake_publish(f, 4 + i, "c", memset(message, 'c' + (int)i, 1000000));
        for (unsigned k = 0; k < 5; k++)
            advance_and_turn(f, 1);
    }
    for (unsigned i = 1; i < 8; i++)
        ck_assert(clients[i]->is_closed == (i != 5));
    hf_free(message);
    fake_free(f);
}
END_TEST

START_TEST(test_an_address_in_use_is_an_error)
{
    struct fake *f = fake_new();

    fake_open(f);
    hf_clients_stop_accepting(f->all);
    ck_assert_int_eq(hf_net_listen(f->net, HF_NET_PORT_ORDINARY, "127.0.0.1:1", false), HF_E_ADDRINUSE);
    ck_assert(!f->is_listening);
    fake_free(f);
}
END_TEST

/* ---- everything at once -------------------------------------------------------------------------- */

/* A transaction, perhaps with a watched key, which nobody changes. */
static void put_random_transaction(struct hf_prng *rng, struct hf_buf *in, struct hf_buf *expected)
{
    unsigned n = (unsigned)hf_prng_below(rng, 6);
    struct hf_buf answers = {NULL, 0, 0};

    if (hf_prng_below(rng, 2) == 0) {
        hf_buf_printf(in, "WATCH k%u\r\n", n);
        hf_buf_printf(expected, "+OK\r\n");
    }
    hf_buf_printf(in, "MULTI\r\n");
    hf_buf_printf(expected, "+OK\r\n");
    hf_buf_printf(&answers, "*%u\r\n", n);
    for (unsigned i = 0; i < n; i++) {
        switch (hf_prng_below(rng, 3)) {
        case 0:
            hf_buf_printf(in, "ECHO %u\r\n", i);
            hf_buf_printf(&answers, "$1\r\n%u\r\n", i);
            break;
        case 1:
            hf_buf_printf(in, "GET %u\r\n", i);
            hf_buf_printf(&answers, "$3\r\nv:%u\r\n", i);
            break;
        default:
            hf_buf_printf(in, "SET a %u\r\n", i);
            hf_buf_printf(&answers, "+OK\r\n");
            break;
        }
        hf_buf_printf(expected, "+QUEUED\r\n");
    }
    hf_buf_printf(in, "EXEC\r\n");
    hf_buf_put(expected, answers.data, answers.len);
    hf_buf_free(&answers);
}

/* One random request and the answer it must get. Returns what stands in the way of nothing: each command's answer
 * depends on the commands before it only through the protocol. */
static void put_random_command(struct hf_prng *rng, int *protocol, struct hf_buf *in, struct hf_buf *expected)
{
    unsigned n = (unsigned)hf_prng_below(rng, 1000);
    char word[16];

    snprintf(word, sizeof word, "%u", n);
    switch (hf_prng_below(rng, 14)) {
    case 0:
        hf_buf_printf(in, "PING\r\n");
        hf_buf_printf(expected, "+PONG\r\n");
        break;
    case 1:
        hf_buf_printf(in, "*2\r\n$4\r\nECHO\r\n$%zu\r\n%s\r\n", strlen(word), word);
        hf_buf_printf(expected, "$%zu\r\n%s\r\n", strlen(word), word);
        break;
    case 2:
        hf_buf_printf(in, "NIL\r\n\r\n*0\r\n");
        hf_buf_printf(expected, *protocol == 3 ? "_\r\n" : "$-1\r\n");
        break;
    case 3:
        *protocol = n % 2 == 0 ? 2 : 3;
        hf_buf_printf(in, "HELLO %d\r\n", *protocol);
        hf_buf_printf(expected, "%s\r\n$5\r\nproto\r\n:%d\r\n", *protocol == 3 ? "%1" : "*2", *protocol);
        break;
    case 4:
        hf_buf_printf(in, "nonsense %u\r\n", n);
        hf_buf_printf(expected, "-ERR unknown command\r\n");
        break;
    case 5:
        hf_buf_printf(in, "BIG %u\r\n", n);
        hf_buf_printf(expected, "$%u\r\n", n);
        memset(hf_buf_reserve(expected, n), 'x', n);
        expected->len += n;
        hf_buf_printf(expected, "\r\n");
        break;
    case 6:
        hf_buf_printf(in, "GET no%u\r\n", n);
        hf_buf_printf(expected, *protocol == 3 ? "_\r\n" : "$-1\r\n");
        break;
    case 7:
        hf_buf_printf(in, "REPLY SKIP\r\nGET %u\r\n", n);
        break;
    case 8:
        hf_buf_printf(in, "*3\r\n$3\r\nSET\r\n$%zu\r\n%s\r\n$600\r\n%600u\r\n", strlen(word), word, n);
        hf_buf_printf(expected, "+OK\r\n");
        break;
    case 9:
        put_random_transaction(rng, in, expected);
        break;
    default:
        hf_buf_printf(in, "*2\r\n$3\r\nGET\r\n$%zu\r\n%s\r\n", strlen(word), word);
        hf_buf_printf(expected, "$%zu\r\nv:%s\r\n", strlen(word) + 2, word);
        break;
    }
}

START_TEST(test_random_pipelines_get_their_answers_in_order)
{
    struct hf_buf in[3] = {{NULL, 0, 0}}, expected[3] = {{NULL, 0, 0}};
    struct fake_client *c[3];
    size_t sent[3];
    struct hf_prng rng;

    for (uint64_t seed = 1; seed <= 400; seed++) {
        struct fake *f = fake_new();
        bool is_done = false;

        hf_prng_seed(&rng, seed);
        f->config.pipeline_max = 1 + (uint32_t)hf_prng_below(&rng, 20);
        f->config.output_soft_bytes = 1 + hf_prng_below(&rng, 3000);
        f->lane_max = 1 + hf_prng_below(&rng, 20);
        fake_open(f);
        for (int i = 0; i < 3; i++) {
            int protocol = 2;

            in[i].len = expected[i].len = sent[i] = 0;
            for (uint64_t n = hf_prng_below(&rng, 60); n != 0; n--)
                put_random_command(&rng, &protocol, &in[i], &expected[i]);
            c[i] = fake_connect(f);
            c[i]->window = hf_prng_below(&rng, 2000);
        }
        for (int round = 0; !is_done; round++) {
            int i = (int)hf_prng_below(&rng, 3);
            size_t n = hf_prng_below(&rng, 500), left = in[i].len - sent[i];

            ck_assert_msg(round < 100000, "seed %" PRIu64 ": it hangs", seed);
            switch (hf_prng_below(&rng, 4)) {
            case 0:
                n = n < left ? n : left;
                fake_send_bytes(c[i], in[i].data + sent[i], n);
                sent[i] += n;
                break;
            case 1:
                if (fake_pending(f) != 0)
                    fake_answer(f, (unsigned)hf_prng_below(&rng, fake_pending(f)));
                break;
            case 2:
                fake_turn(f);
                break;
            default:
                fake_read_on(c[i], n);
                break;
            }
            is_done = true;
            for (i = 0; i < 3; i++) {
                if (c[i]->received.len != expected[i].len || sent[i] != in[i].len)
                    is_done = false;
                ck_assert_msg(c[i]->received.len <= expected[i].len, "seed %" PRIu64, seed);
            }
        }
        for (int i = 0; i < 3; i++) {
            ck_assert_msg(hf_slice_eq(hf_buf_slice(&c[i]->received), hf_buf_slice(&expected[i])), "seed %" PRIu64,
                          seed);
        }
        fake_free(f);
    }
    for (int i = 0; i < 3; i++) {
        hf_buf_free(&in[i]);
        hf_buf_free(&expected[i]);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        test_answers_keep_the_order_of_the_requests,
        test_the_answers_of_a_turn_are_one_write,
        test_single_bytes_make_the_same_commands,
        test_hello_changes_the_protocol_of_later_answers_only,
        test_reply_modes_silence_the_right_answers,
        test_a_large_value_arrives_whole,
        test_large_commands_keep_their_words,
        test_malformed_input_is_answered_in_turn_and_ends_the_connection,
        test_an_oversize_bulk_is_refused_by_its_length_line,
        test_quit_answers_everything_before_it_and_nothing_after,
        test_a_client_that_leaves_hands_its_commands_to_the_lane,
        test_closing_net_flushes_and_waits_for_the_last_stream,
        test_closing_net_sends_what_is_encoded,
        test_a_command_may_close_net_under_its_own_connection,
        test_kill_closes_another_client_and_oneself_after_the_answer,
        test_idle_clients_are_closed_but_not_waiting_ones,
        test_one_client_too_many_is_told_so,
        test_without_auth_only_some_commands_run,
        test_a_full_pipeline_stops_reading_until_answers_come,
        test_a_full_lane_stops_reading_until_it_is_ready,
        test_a_client_that_reads_slowly_is_not_read_from,
        test_a_long_answer_is_encoded_as_the_client_takes_it,
        test_the_slowest_client_is_closed_when_all_together_leave_too_much,
        test_a_client_that_does_not_read_is_closed_at_the_limit,
        test_a_large_command_waits_unread_while_the_node_is_busy_with_others,
        test_subscribers_share_a_large_message,
        test_an_address_in_use_is_an_error,
        test_random_pipelines_get_their_answers_in_order,
    };
    Suite *suite = suite_create("net");
    TCase *t = tcase_create("net");
    SRunner *runner;
    int failed;

    hf_log_silence(true);
    tcase_set_timeout(t, 100);
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++)
        tcase_add_test(t, tests[i]);
    tcase_add_loop_test(t, test_a_stalled_reservation_is_not_waited_for, 0, 2);
    tcase_add_test(t, test_a_crowd_of_reservations_is_decided_in_several_callbacks);
    tcase_add_loop_test(t, test_output_may_drain_at_any_moment_of_a_paused_block, 1, 16);
    test_endings_add(t);
    test_leader_add(t);
    test_listen_add(t);
    test_queue_add(t);
    test_tracking_add(t);
    test_multi_add(t);
    test_rates_add(t);
    test_session_add(t);
    suite_add_tcase(suite, t);
    runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
