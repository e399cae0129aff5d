/* test_loopback.c: encrypted streams over real sockets, with the handshake thread running alongside the loop. */
#include "test_tls.h"

#include "base/log.h"
#include "base/mem.h"
#include "uv/uv_env.h"

#include <stdio.h>

#define CLIENTS 24u
#define BYTES   200000u

static struct hf_env *env;
static struct hf_tls_door door;
static unsigned n_closed, n_whole;

struct talker {
    size_t got;
    bool is_client;
};

static void on_open(struct hf_stream *s)
{
    uint8_t *bytes = hf_calloc(1, BYTES);

    (void)hf_stream_write(s, bytes, BYTES / 2);
    for (unsigned i = 0; i < BYTES / 2; i += 1000) /* small ones as well */
        (void)hf_stream_write(s, bytes, 1000);
    hf_free(bytes);
}

/* The server gives back what it gets. */
static void on_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct talker *t = s->data;

    t->got += n;
    if (!t->is_client) {
        (void)hf_stream_write(s, bytes, n);
    } else if (t->got == BYTES) {
        n_whole++;
        hf_stream_close(s, true);
    }
}

static void on_end(struct hf_stream *s)
{
    hf_stream_close(s, true);
}

static void on_close(struct hf_stream *s, int rc)
{
    ck_assert_int_eq(rc, 0);
    hf_free(s->data);
    if (++n_closed == 2 * CLIENTS)
        hf_uv_env_stop(env);
}

static const struct hf_stream_events events = {
    .on_open = on_open, .on_data = on_data, .on_close = on_close, .on_end = on_end};

static void on_accept(void *data, struct hf_stream *s)
{
    (void)data;
    s->events = &events;
    s->data = hf_calloc(1, sizeof(struct talker));
}

static void on_plain_accept(void *data, struct hf_stream *s)
{
    hf_tls_door_take(data, s, hf_slice(NULL, 0));
}

static const struct hf_listener_events accept_events = {on_accept}, plain_events = {on_plain_accept};

START_TEST(many_at_once)
{
    struct hf_tls_settings settings = {.cert_file = certs_path("server.pem"),
                                       .key_file = certs_path("server.key"),
                                       .ca_file = certs_path("ca.pem"),
                                       .asking = HF_TLS_REQUIRES};
    struct hf_stats *stats = hf_stats_new();
    struct hf_listener *listener;
    struct hf_tls_context *cx;
    struct hf_tls *tls;
    char why[256], address[32];

    hf_log_silence(true);
    n_closed = n_whole = 0;
    ck_assert_int_eq(hf_uv_env_open(&env), 0);
    ck_assert_int_eq(hf_tls_open(env, stats, &tls), 0);
    ck_assert_int_eq(hf_tls_context_new(&settings, &cx, why, sizeof why), 0);
    door = (struct hf_tls_door){.tls = tls, .context = cx, .events = &accept_events};
    ck_assert_int_eq(env->listen(env, "127.0.0.1:0", &plain_events, &door, &listener), 0);
    snprintf(address, sizeof address, "127.0.0.1:%u", hf_uv_listener_port(listener));
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct talker *t = hf_calloc(1, sizeof *t);
        struct hf_stream *s;

        t->is_client = true;
        ck_assert_int_eq(hf_tls_connect(tls, cx, address, 10000, "10.1.2.3", NULL, &events, t, &s), 0);
    }
    hf_uv_env_run(env);
    ck_assert_uint_eq(n_whole, CLIENTS);
    hf_tls_door_close(&door);
    hf_tls_close(tls);
    hf_tls_context_drop(cx);
    hf_uv_env_close(env);
    hf_stats_free(stats);
}
END_TEST

void add_loopback_tests(Suite *s)
{
    TCase *tc = tcase_create("loopback");

    tcase_add_unchecked_fixture(tc, make_certificates, drop_certificates);
    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, many_at_once);
    suite_add_tcase(s, tc);
}
