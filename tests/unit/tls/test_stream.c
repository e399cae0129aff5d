/* test_stream.c: encrypted streams in a simulated world that splits bytes into chunks of any size. Node 0 is the
 * server, node 1 the client, and node 2 an intermediary in the tests that need one. */
#include "test_tls.h"

#include "base/log.h"
#include "base/mem.h"
#include "sim/world.h"

#include <stdio.h>
#include <string.h>

#define SERVER "server:1"
#define RELAY  "relay:1"

struct end {
    struct hf_stream *s; /* NULL: never there, or gone */
    struct hf_buf got;
    unsigned opens, datas, ends, closes, drains;
    int rc;
    size_t stops_after; /* bytes, then it reads no more */
};

static struct hf_sim_world *w;
static struct hf_sim_node *nodes[3];
static struct hf_env *envs[3];
static struct hf_stats *stats[2];
static struct hf_tls *tls[2];
static struct hf_listener *listener, *relay_listener;
static struct hf_tls_door door, *chosen_door = &door;
static struct hf_tls_context *server_cx, *client_cx;
static struct end server, client;
static struct hf_stream *accepted; /* the latest, without TLS */
static char judged[64], refusal[64];

/* ---- ends ---------------------------------------------------------------------------------------- */

static void on_open(struct hf_stream *s)
{
    ((struct end *)s->data)->opens++;
}

static void on_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct end *e = s->data;

    ck_assert_uint_gt(n, 0);
    ck_assert_uint_eq(e->closes, 0);
    e->datas++;
    hf_buf_put(&e->got, bytes, n);
    if (e->stops_after != 0 && e->got.len >= e->stops_after)
        hf_stream_read_stop(s);
}

static void on_drain(struct hf_stream *s)
{
    ((struct end *)s->data)->drains++;
}

static void on_end(struct hf_stream *s)
{
    ((struct end *)s->data)->ends++;
}

static void on_close(struct hf_stream *s, int rc)
{
    struct end *e = s->data;

    e->closes++;
    e->rc = rc;
    e->s = NULL;
}

static const struct hf_stream_events events = {
    .on_open = on_open, .on_data = on_data, .on_drain = on_drain, .on_close = on_close, .on_end = on_end};

static void on_accept(void *data, struct hf_stream *s)
{
    (void)data;
    ck_assert_ptr_null(server.s);
    ck_assert(hf_tls_is_stream(s));
    server.s = s;
    server.opens++;
    s->events = &events;
    s->data = &server;
}

static void on_plain_accept(void *data, struct hf_stream *s)
{
    (void)data;
    accepted = s;
    hf_tls_door_take(chosen_door, s, hf_slice(NULL, 0));
}

static const struct hf_listener_events door_events = {on_accept}, plain_events = {on_plain_accept};

static bool judge(void *data, const struct hf_tls_certificate *c, char *why, size_t why_size)
{
    (void)data;
    snprintf(judged, sizeof judged, "%.*s", c != NULL ? (int)c->common_name.len : 4,
             c != NULL ? (const char *)c->common_name.ptr : "none");
    snprintf(why, why_size, "%s", refusal);
    return refusal[0] == 0;
}

/* ---- the world ----------------------------------------------------------------------------------- */

static struct hf_tls_context *context(const char *name, const char *ca, enum hf_tls_asking asking)
{
    char cert[64], key[64], why[512];
    struct hf_tls_settings s = {.asking = asking, .ca_file = ca != NULL ? certs_path(ca) : NULL};
    struct hf_tls_context *cx = NULL;

    if (name != NULL) {
        snprintf(cert, sizeof cert, "%s.pem", name);
        snprintf(key, sizeof key, "%s.key", name);
        s.cert_file = certs_path(cert);
        s.key_file = certs_path(key);
    }
    ck_assert_msg(hf_tls_context_new(&s, &cx, why, sizeof why) == 0, "%s", why);
    return cx;
}

static void run(uint64_t ms)
{
    hf_sim_world_run_until(w, hf_sim_world_now_ms(w) + ms);
}

static void setup(void)
{
    hf_log_silence(true);
    w = hf_sim_world_new(1);
    for (unsigned i = 0; i < 3; i++) {
        nodes[i] = hf_sim_node_new(w, i);
        envs[i] = hf_sim_node_env(nodes[i]);
    }
    for (int i = 0; i < 2; i++) {
        stats[i] = hf_stats_new();
        ck_assert_int_eq(hf_tls_open(envs[i], stats[i], &tls[i]), 0);
    }
    server_cx = context("server", "ca.pem", HF_TLS_REQUIRES);
    client_cx = context("client", "ca.pem", HF_TLS_ASKS_NOT);
    memset(&server, 0, sizeof server);
    memset(&client, 0, sizeof client);
    judged[0] = refusal[0] = 0;
    door = (struct hf_tls_door){.tls = tls[0], .context = server_cx, .judge = {judge, NULL}, .events = &door_events};
    ck_assert_int_eq(envs[0]->listen(envs[0], SERVER, &plain_events, NULL, &listener), 0);
    relay_listener = NULL;
}

static void close_end(struct end *e)
{
    if (e->s != NULL)
        hf_stream_close(e->s, false);
}

static void forget(struct end *e)
{
    hf_buf_free(&e->got);
    memset(e, 0, sizeof *e);
}

static void teardown(void)
{
    envs[0]->listener_close(envs[0], listener);
    if (relay_listener != NULL)
        envs[2]->listener_close(envs[2], relay_listener);
    hf_tls_door_close(&door);
    close_end(&client);
    close_end(&server);
    run(1000);
    ck_assert_ptr_null(client.s);
    ck_assert_ptr_null(server.s);
    forget(&client);
    forget(&server);
    for (int i = 0; i < 2; i++) {
        hf_tls_close(tls[i]);
        hf_stats_free(stats[i]);
    }
    hf_tls_context_drop(server_cx);
    hf_tls_context_drop(client_cx);
    for (int i = 0; i < 3; i++)
        hf_sim_node_free(nodes[i]);
    ck_assert_ptr_null(hf_sim_world_left(w));
    hf_sim_world_free(w);
}

static void dial(const char *address, const char *host)
{
    ck_assert_int_eq(hf_tls_connect(tls[1], client_cx, address, 1000, host, NULL, &events, &client, &client.s), 0);
}

static void connect_both(void)
{
    dial(SERVER, NULL);
    run(1000);
    ck_assert_uint_eq(client.opens, 1);
    ck_assert_uint_eq(server.opens, 1);
}

static void use_client(const char *name, const char *ca)
{
    hf_tls_context_drop(client_cx);
    client_cx = context(name, ca, HF_TLS_ASKS_NOT);
}

static void use_server(const char *name, enum hf_tls_asking asking)
{
    hf_tls_context_drop(server_cx);
    door.context = server_cx = context(name, "ca.pem", asking);
}

static uint64_t failures(void)
{
    return hf_counter_get(hf_stats_counter(stats[0], "tls_handshakes_failed_total", NULL, ""));
}

/* ---- tests --------------------------------------------------------------------------------------- */

static struct hf_buf numbers(size_t n)
{
    struct hf_buf b = {0};

    for (uint32_t i = 0; b.len < n; i++)
        hf_buf_put_u32(&b, i * 2654435761u);
    return b;
}

static void expect(const struct end *e, const struct hf_buf *sent)
{
    ck_assert_uint_eq(e->got.len, sent->len);
    ck_assert(sent->len == 0 || memcmp(e->got.data, sent->data, sent->len) == 0);
}

START_TEST(bytes_arrive_both_ways)
{
    struct hf_buf a = numbers(3 << 20), b = numbers(100);
    const struct hf_tls_certificate *c;

    connect_both();
    ck_assert_str_eq(judged, "alice");
    ck_assert_str_eq(hf_tls_stream_version(server.s), "TLSv1.3");
    c = hf_tls_stream_certificate(client.s);
    ck_assert(hf_slice_eq(c->common_name, hf_slice_str("server")));
    ck_assert_uint_eq(c->n_names, 3);
    ck_assert(hf_slice_eq(c->names[0], hf_slice_str("DNS:db.example")));
    ck_assert(hf_slice_eq(c->names[1], hf_slice_str("IP:10.1.2.3")));
    ck_assert(hf_slice_eq(c->names[2], hf_slice_str("URI:holdfast:c1/2")));
    ck_assert_int_eq(hf_stream_write(client.s, a.data, a.len), 0);
    ck_assert_uint_gt(hf_stream_queued(client.s), 0);
    ck_assert_int_eq(hf_stream_write(server.s, b.data, b.len), 0);
    run(2000);
    expect(&server, &a);
    expect(&client, &b);
    ck_assert_uint_eq(hf_stream_queued(client.s), 0);
    ck_assert_uint_gt(client.drains, 0);
    hf_buf_free(&a);
    hf_buf_free(&b);
}
END_TEST

/* What an owner writes before the stream is open goes out first. */
START_TEST(early_writes_are_kept)
{
    dial(SERVER, NULL);
    ck_assert_int_eq(hf_stream_write(client.s, (const uint8_t *)"early ", 6), 0);
    ck_assert_uint_eq(hf_stream_queued(client.s), 6);
    run(1000);
    ck_assert_int_eq(hf_stream_write(client.s, (const uint8_t *)"late", 4), 0);
    run(1000);
    ck_assert(hf_slice_eq(hf_buf_slice(&server.got), hf_slice_str("early late")));
}
END_TEST

START_TEST(one_byte_per_record)
{
    struct hf_buf a = numbers(5000);

    connect_both();
    for (size_t i = 0; i < a.len; i++)
        ck_assert_int_eq(hf_stream_write(client.s, a.data + i, 1), 0);
    run(2000);
    expect(&server, &a);
    hf_buf_free(&a);
}
END_TEST

START_TEST(an_end_is_not_a_cut)
{
    connect_both();
    ck_assert_int_eq(hf_stream_write(client.s, (const uint8_t *)"last", 4), 0);
    hf_stream_close(client.s, true);
    run(1000);
    ck_assert_uint_eq(client.closes, 1);
    ck_assert_int_eq(client.rc, 0);
    ck_assert(hf_slice_eq(hf_buf_slice(&server.got), hf_slice_str("last")));
    ck_assert_uint_eq(server.ends, 1);
    close_end(&server);
    run(1000);
    ck_assert_int_eq(server.rc, 0);
    forget(&client);
    forget(&server);

    connect_both();
    hf_stream_reset(client.s);
    run(1000);
    ck_assert_uint_eq(server.ends, 0);
    ck_assert_uint_eq(server.closes, 1);
    ck_assert_int_ne(server.rc, 0);
}
END_TEST

START_TEST(who_does_not_read_gets_nothing_more)
{
    struct hf_buf a = numbers(1 << 20);
    size_t had;

    server.stops_after = 1;
    connect_both();
    ck_assert_int_eq(hf_stream_write(client.s, a.data, a.len), 0);
    run(2000);
    had = server.got.len;
    ck_assert(had >= 1 && had <= 65536);
    for (int i = 0; i < 3; i++) { /* one part at a time */
        hf_stream_read_start(server.s);
        ck_assert_uint_eq(server.got.len, had); /* never from inside the call */
        run(100);
        ck_assert_uint_gt(server.got.len, had);
        had = server.got.len;
    }
    server.stops_after = 0;
    hf_stream_read_start(server.s);
    run(2000);
    expect(&server, &a);
    hf_buf_free(&a);
}
END_TEST

/* ---- certificates -------------------------------------------------------------------------------- */

static void expect_refused(void)
{
    uint64_t before = failures();

    dial(SERVER, NULL);
    run(1000);
    ck_assert_uint_eq(server.opens, 0);
    ck_assert_uint_eq(failures(), before + 1);
    ck_assert_uint_eq(client.closes, 1);
    ck_assert_int_ne(client.rc, 0);
    forget(&client);
}

START_TEST(wrong_clients_are_refused)
{
    use_client("expired", "ca.pem");
    expect_refused();
    use_client("early", "ca.pem");
    expect_refused();
    use_client("stranger", "ca.pem");
    expect_refused();
    use_client(NULL, "ca.pem");
    expect_refused();
    ck_assert_str_eq(judged, ""); /* nobody had to look */
    use_client("client", "ca.pem");
    snprintf(refusal, sizeof refusal, "not you");
    expect_refused();
    ck_assert_str_eq(judged, "alice");
}
END_TEST

START_TEST(a_certificate_can_be_left_out)
{
    use_server("server", HF_TLS_ASKS);
    use_client(NULL, "ca.pem");
    connect_both();
    ck_assert_str_eq(judged, "none");
    ck_assert_ptr_null(hf_tls_stream_certificate(server.s));
}
END_TEST

START_TEST(a_wrong_one_cannot)
{
    use_server("server", HF_TLS_ASKS);
    use_client("stranger", "ca.pem");
    expect_refused();
}
END_TEST

/* "admin\0.example" is not admin. */
START_TEST(names_are_as_long_as_they_are)
{
    use_client("nul", "ca.pem");
    connect_both();
    ck_assert_uint_eq(hf_tls_stream_certificate(server.s)->common_name.len, 14);
}
END_TEST

static void expect_server_refused(const char *host)
{
    dial(SERVER, host);
    run(1000);
    ck_assert_uint_eq(client.opens, 0);
    ck_assert_uint_eq(client.closes, 1);
    ck_assert_int_eq(client.rc, HF_E_PERM);
    run(1000);
    forget(&client);
    close_end(&server);
    run(1000);
    forget(&server);
}

START_TEST(wrong_servers_are_refused)
{
    expect_server_refused("else.example");
    expect_server_refused("10.1.2.4");
    use_client("client", "foreign.pem");
    expect_server_refused(NULL);
    use_client("client", "ca.pem");
    use_server("expired", HF_TLS_REQUIRES);
    expect_server_refused(NULL);
    use_server("server", HF_TLS_REQUIRES);
    dial(SERVER, "db.example");
    run(1000);
    ck_assert_uint_eq(client.opens, 1);
}
END_TEST

START_TEST(old_connections_keep_their_context)
{
    connect_both();
    use_server("other", HF_TLS_REQUIRES);
    ck_assert_int_eq(hf_stream_write(client.s, (const uint8_t *)"on", 2), 0);
    run(100);
    ck_assert_uint_eq(server.got.len, 2);
    close_end(&client);
    close_end(&server);
    run(1000);
    forget(&client);
    forget(&server);
    connect_both();
    ck_assert(hf_slice_eq(hf_tls_stream_certificate(client.s)->common_name, hf_slice_str("other")));
}
END_TEST

/* ---- a relay that cuts --------------------------------------------------------------------------- */

static struct {
    struct hf_stream *from, *to;
    size_t left, seen;
    size_t piece; /* forwards so many bytes at a time */
} relay;

static void relay_close(struct hf_stream *s, int rc)
{
    (void)rc;
    if (s == relay.from)
        relay.from = NULL;
    else
        relay.to = NULL;
    if (relay.from != NULL)
        hf_stream_close(relay.from, false);
    if (relay.to != NULL)
        hf_stream_close(relay.to, false);
}

static void relay_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct hf_stream *to = s == relay.from ? relay.to : relay.from;
    bool is_cut = s == relay.from && n >= relay.left;

    if (to == NULL)
        return;
    if (is_cut)
        n = relay.left;
    if (s == relay.from) {
        relay.left -= n;
        relay.seen += n;
    }
    for (size_t at = 0; at < n; at += relay.piece)
        (void)hf_stream_write(to, bytes + at, n - at < relay.piece ? n - at : relay.piece);
    if (is_cut)
        hf_stream_close(to, true);
}

static const struct hf_stream_events relay_events = {.on_data = relay_data, .on_close = relay_close};

static void relay_accept(void *data, struct hf_stream *s)
{
    (void)data;
    relay.from = s;
    s->events = &relay_events;
    ck_assert_int_eq(envs[2]->connect(envs[2], SERVER, 1000, &relay_events, NULL, &relay.to), 0);
    hf_stream_read_stop(s);
}

static void relay_opened(void *data, struct hf_stream *s)
{
    relay_accept(data, s);
}

static const struct hf_listener_events relay_listener_events = {relay_opened};

static void relay_once(size_t left, size_t piece)
{
    relay.left = left;
    relay.piece = piece;
    relay.seen = 0;
    dial(RELAY, NULL);
    run(50);
    if (relay.from != NULL)
        hf_stream_read_start(relay.from);
    run(1000);
}

START_TEST(handshakes_cut_at_each_byte)
{
    size_t whole;

    ck_assert_int_eq(envs[2]->listen(envs[2], RELAY, &relay_listener_events, NULL, &relay_listener), 0);
    relay_once(SIZE_MAX, 1); /* one byte at a time */
    ck_assert_uint_eq(client.opens, 1);
    ck_assert_uint_eq(server.opens, 1);
    whole = relay.seen;
    ck_assert_uint_gt(whole, 500);
    close_end(&client);
    close_end(&server);
    run(1000);
    forget(&client);
    forget(&server);
    for (size_t n = 1; n < whole - 8; n++) { /* signatures differ by a few bytes */
        relay_once(n, SIZE_MAX);
        ck_assert_uint_eq(server.opens, 0);
        ck_assert_uint_eq(client.closes, 1);
        forget(&client);
    }
    ck_assert_uint_eq(failures(), whole - 9);
    ck_assert(hf_list_is_empty(&door.unfinished));
}
END_TEST

/* ---- strangers ----------------------------------------------------------------------------------- */

static void stranger_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    (void)s;
    (void)bytes;
    (void)n;
}

static void stranger_close(struct hf_stream *s, int rc)
{
    (void)rc;
    ++*(unsigned *)s->data;
}

static void stranger_open(struct hf_stream *s)
{
    (void)s;
}

static const struct hf_stream_events stranger_events = {
    .on_open = stranger_open, .on_data = stranger_data, .on_close = stranger_close};

START_TEST(other_protocols_are_closed)
{
    static const char *const texts[] = {"PING\r\n", "GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\xff\xff garbage garbage"};
    struct hf_stream *s;
    unsigned closed = 0;

    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(envs[1]->connect(envs[1], SERVER, 1000, &stranger_events, &closed, &s), 0);
        run(10);
        (void)hf_stream_write(s, (const uint8_t *)texts[i], strlen(texts[i]));
        run(1000);
        ck_assert_uint_eq(closed, i + 1);
        ck_assert_uint_eq(failures(), i + 1);
    }
}
END_TEST

static void on_refusal(void *data, const char *address, const char *why)
{
    (void)data;
    (void)address;
    snprintf(refusal, sizeof refusal, "%s", why);
}

/* The simulated network has no half-closed connections, so the test reports the end. */
START_TEST(the_end_does_not_overtake_the_reason_of_a_failure)
{
    static const char wrong[] = "\x16\x03\x01\xff\xff garbage garbage";
    struct hf_stream *s;
    unsigned closed = 0;

    door.on_refusal = on_refusal;
    hf_sim_node_ration(nodes[0], "hf-tls", 0);
    ck_assert_int_eq(envs[1]->connect(envs[1], SERVER, 1000, &stranger_events, &closed, &s), 0);
    run(10);
    (void)hf_stream_write(s, (const uint8_t *)wrong, strlen(wrong));
    run(1000);
    accepted->events->on_end(accepted);
    hf_sim_node_ration(nodes[0], "hf-tls", UINT64_MAX);
    run(1000);
    ck_assert_str_ne(refusal, "");
    ck_assert_uint_eq(closed, 1);
}
END_TEST

START_TEST(silent_ones_have_ten_seconds)
{
    unsigned closed = 0;
    struct hf_stream *s;

    ck_assert_int_eq(envs[1]->connect(envs[1], SERVER, 1000, &stranger_events, &closed, &s), 0);
    run(HF_TLS_HANDSHAKE_MS - 100);
    ck_assert_uint_eq(closed, 0);
    run(200);
    ck_assert_uint_eq(closed, 1);
}
END_TEST

START_TEST(many_silent_ones_keep_nobody_out)
{
    static unsigned closed = 0; /* the teardown closes the streams */
    struct hf_stream *s;

    for (unsigned i = 0; i < HF_TLS_UNFINISHED_MAX + 10; i++)
        ck_assert_int_eq(envs[1]->connect(envs[1], SERVER, 1000, &stranger_events, &closed, &s), 0);
    run(500);
    ck_assert_uint_eq(closed, 10); /* all are new, so the last ones had to go */
    run(1000);
    connect_both();
    ck_assert_uint_eq(closed, 11);
}
END_TEST

START_TEST(siblings_share_the_limit)
{
    struct hf_tls_door other = {.context = server_cx, .events = &door_events};
    unsigned closed = 0;
    struct hf_stream *s;

    ck_assert_int_eq(hf_tls_open_sibling(envs[0], tls[0], &other.tls), 0);
    chosen_door = &other;
    for (unsigned i = 0; i < HF_TLS_UNFINISHED_MAX; i++)
        ck_assert_int_eq(envs[1]->connect(envs[1], SERVER, 1000, &stranger_events, &closed, &s), 0);
    run(100);
    ck_assert_uint_eq(closed, 0);
    chosen_door = &door;
    connect_both(); /* although this loop has no silent connection to close */
    for (unsigned i = 0; i < HF_TLS_UNFINISHED_MAX / 2 + 10; i++)
        ck_assert_int_eq(envs[1]->connect(envs[1], SERVER, 1000, &stranger_events, &closed, &s), 0);
    run(100);
    ck_assert_uint_eq(closed, 10);
    hf_tls_door_close(&other);
    hf_tls_close(other.tls);
    hf_tls_door_close(&door);
    run(100);
    ck_assert_uint_eq(closed, HF_TLS_UNFINISHED_MAX * 3 / 2 + 10);
}
END_TEST

void add_stream_tests(Suite *suite)
{
    TCase *tc = tcase_create("stream");

    tcase_add_unchecked_fixture(tc, make_certificates, drop_certificates);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, bytes_arrive_both_ways);
    tcase_add_test(tc, early_writes_are_kept);
    tcase_add_test(tc, one_byte_per_record);
    tcase_add_test(tc, an_end_is_not_a_cut);
    tcase_add_test(tc, who_does_not_read_gets_nothing_more);
    tcase_add_test(tc, wrong_clients_are_refused);
    tcase_add_test(tc, a_certificate_can_be_left_out);
    tcase_add_test(tc, a_wrong_one_cannot);
    tcase_add_test(tc, names_are_as_long_as_they_are);
    tcase_add_test(tc, wrong_servers_are_refused);
    tcase_add_test(tc, old_connections_keep_their_context);
    tcase_add_test(tc, handshakes_cut_at_each_byte);
    tcase_add_test(tc, other_protocols_are_closed);
    tcase_add_test(tc, the_end_does_not_overtake_the_reason_of_a_failure);
    tcase_add_test(tc, silent_ones_have_ten_seconds);
    tcase_add_test(tc, many_silent_ones_keep_nobody_out);
    tcase_add_test(tc, siblings_share_the_limit);
    suite_add_tcase(suite, tc);
}
