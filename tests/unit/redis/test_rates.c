/* test_rates.c: the rate limits of users, on virtual time. */
#include "test_rates.h"
#include "fake.h"

#include "base/mem.h"
#include "redis/internal.h"

static struct hf_rights_user user;

static struct fake *open_limited(uint64_t requests, uint64_t bytes)
{
    struct fake *f = fake_new();

    user = (struct hf_rights_user){.may_all = true, .is_limited = true, .rates = {requests, bytes}};
    f->config.idle_timeout_ms = 30000;
    fake_open(f);
    return f;
}

static void close_limited(struct fake *f)
{
    const struct hf_gauge *throttled = f->all->throttled;

    HF_LIST_EACH (struct hf_net_conn, c, &f->net->conns, in_conns) {
        c->client.killed = true;
        hf_net_conn_mark(c);
    }
    fake_turn(f);
    ck_assert_int_eq(hf_gauge_get(throttled), 0);
    fake_free(f);
    hf_free(user.throttle);
}

static struct fake_client *connect_user(struct fake *f)
{
    struct fake_client *c = fake_connect(f);

    HF_LIST_LAST(struct hf_net_conn, &f->net->conns, in_conns)->login.user = &user;
    return c;
}

static void send_times(struct fake_client *c, const char *command, unsigned n)
{
    while (n-- > 0)
        fake_send(c, command);
}

/* Advances the time, and answers each command at once. */
static void serve(struct fake *f, uint64_t ms)
{
    for (uint64_t i = 0; i <= ms; i++) {
        fake_advance(f, i != 0);
        do {
            fake_answer_all(f);
            fake_turn(f);
        } while (fake_pending(f) != 0);
    }
}

static size_t count_ok(const struct fake_client *c)
{
    return c->received.len / strlen("+OK\r\n");
}

START_TEST(test_rate_allows_a_burst_of_one_second_and_then_paces)
{
    struct fake *f = open_limited(10, 0);
    struct fake_client *c = connect_user(f), *other = fake_connect(f);

    serve(f, 5000);
    send_times(c, "SET a 1\r\n", 45);
    send_times(other, "SET a 1\r\n", 45);
    serve(f, 99);
    ck_assert_uint_eq(count_ok(c), 10);
    ck_assert_uint_eq(count_ok(other), 45);
    ck_assert_int_eq(hf_gauge_get(f->all->throttled), 1);
    serve(f, 1);
    ck_assert_uint_eq(count_ok(c), 11);
    serve(f, 3400);
    ck_assert_uint_eq(count_ok(c), 45);
    ck_assert_uint_eq(f->all->throttle_us->sum_us, 3500000);
    serve(f, 5000); /* unused credit does not accumulate */
    send_times(c, "SET a 1\r\n", 45);
    serve(f, 0);
    ck_assert_uint_eq(count_ok(c), 55);
    close_limited(f);
}
END_TEST

START_TEST(test_rate_above_one_request_per_millisecond_is_reached)
{
    struct fake *f = open_limited(2500, 0);
    struct fake_client *c = connect_user(f);

    send_times(c, "SET a 1\r\n", 4000);
    serve(f, 400);
    ck_assert_uint_eq(count_ok(c), 3500);
    close_limited(f);
}
END_TEST

START_TEST(test_rate_is_shared_in_turns_and_a_closed_connection_leaves_no_debt)
{
    struct fake *f = open_limited(10, 0);
    struct fake_client *a = connect_user(f), *b = connect_user(f), *gone = connect_user(f);

    send_times(a, "SET a 1\r\n", 100);
    serve(f, 0);
    fake_send(gone, "SET a 1\r\n");
    send_times(b, "SET a 1\r\n", 100);
    fake_break(gone);
    serve(f, 2000);
    ck_assert_uint_eq(count_ok(a), 20);
    ck_assert_uint_eq(count_ok(b), 10);
    close_limited(f);
}
END_TEST

START_TEST(test_rate_of_bytes_counts_requests_and_replies_but_spares_heartbeats)
{
    struct fake *f = open_limited(2, 100);
    struct fake_client *c = connect_user(f), *beating = connect_user(f);
    uint64_t debt_ms;

    fake_send(c, "BIG 5000\r\n");
    serve(f, 0);
    ck_assert_uint_gt(c->received.len, 5000);
    c->received.len = 0;
    /* The words, the flat reply and one byte of room, less the burst. It exceeds the idle timeout. */
    debt_ms = (7 + 5005 + 1 - 100) * 10;
    fake_send(c, "SET a 1\r\n");
    send_times(beating, "PING\r\n", 3);
    serve(f, 499);
    fake_expect(beating, "+PONG\r\n+PONG\r\n");
    serve(f, 1);
    fake_expect(beating, "+PONG\r\n");
    serve(f, debt_ms - 501);
    fake_expect(c, "");
    serve(f, 1);
    fake_expect(c, "+OK\r\n");
    close_limited(f);
}
END_TEST

START_TEST(test_rate_that_changes_releases_waiting_requests)
{
    struct fake *f = open_limited(0, 1);
    struct fake_client *c = connect_user(f);

    send_times(c, "SET a 1\r\n", 50);
    serve(f, 1000);
    ck_assert_uint_eq(count_ok(c), 1);
    user.rates = (struct hf_acl_rates){_i == 0 ? 0 : HF_ACL_RATE_MAX, _i == 0 ? 0 : HF_ACL_RATE_MAX, 0};
    user.is_limited = _i != 0;
    serve(f, 100);
    ck_assert_uint_eq(count_ok(c), 50);
    f->now_ms += 1ull << 40;
    c = connect_user(f);
    fake_send(c, "SET a 1\r\n");
    serve(f, 0);
    ck_assert_uint_eq(count_ok(c), 1);
    close_limited(f);
}
END_TEST

void test_rates_add(TCase *t)
{
    tcase_add_test(t, test_rate_allows_a_burst_of_one_second_and_then_paces);
    tcase_add_test(t, test_rate_above_one_request_per_millisecond_is_reached);
    tcase_add_test(t, test_rate_is_shared_in_turns_and_a_closed_connection_leaves_no_debt);
    tcase_add_test(t, test_rate_of_bytes_counts_requests_and_replies_but_spares_heartbeats);
    tcase_add_loop_test(t, test_rate_that_changes_releases_waiting_requests, 0, 2);
}
