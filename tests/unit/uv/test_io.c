/* test_io.c: a stream with a codec behaves alike inline and on an I/O thread. The codec converts lines to messages. */
#include "test_uv.h"

#include "base/assert.h"
#include "base/codec.h"
#include "base/mem.h"
#include "uv/io.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#define PATIENCE_MS 30000
#define LARGE_BYTES (16u << 20)
#define UNTIL(condition)                                                                                               \
    for (uint64_t end = w.env->boot_ms(w.env) + PATIENCE_MS; !(condition); turn())                                     \
    ck_assert_msg(w.env->boot_ms(w.env) < end, "timed out: %s", #condition)

struct line {
    struct hf_message message;
    uint8_t text[];
};

/* The line "!" pauses the codec until it is sent back. The line "#" has no reply. */
struct lines {
    struct hf_stream_codec codec;
    struct hf_buf kept;
    bool is_paused;
};

static struct {
    struct hf_env *env;
    struct hf_io *io;
    struct hf_io_port *port;
    struct hf_listener *listener;
    struct hf_stream *stream;
    struct hf_message *pause;
    struct hf_task task; /* posted for each message */
    struct hf_buf got;   /* by the client */
    int client, rc;
    size_t n_messages, n_drains, unconfirmed;
    bool stops, has_ended, is_closed;
} w;

static void split(struct lines *l)
{
    size_t at = 0;
    const uint8_t *end;

    while (!l->is_paused && (end = memchr(l->kept.data + at, '\n', l->kept.len - at)) != NULL) {
        size_t n = (size_t)(end - l->kept.data) + 1 - at;
        struct line *line = hf_malloc(sizeof *line + n);

        line->message = (struct hf_message){.bytes = n};
        memcpy(line->text, l->kept.data + at, n);
        l->is_paused = line->text[0] == '!';
        hf_codec_emit(&l->codec, &line->message);
        at += n;
    }
    hf_buf_consume(&l->kept, at);
    hf_codec_pause(&l->codec, l->is_paused);
}

static void decode(struct hf_stream_codec *codec, const uint8_t *bytes, size_t n)
{
    struct lines *l = HF_CONTAINER_OF(codec, struct lines, codec);

    hf_buf_put(&l->kept, bytes, n);
    split(l);
}

static void encode(struct hf_stream_codec *codec, struct hf_message *first, struct hf_buf *out)
{
    struct lines *l = HF_CONTAINER_OF(codec, struct lines, codec);
    struct line *line = HF_CONTAINER_OF(first, struct line, message);

    hf_buf_put(out, line->text, first->bytes);
    if (line->text[0] == '!') {
        l->is_paused = false;
        split(l);
    }
    hf_free(line);
}

static void discard(struct hf_message *m)
{
    hf_free(m);
}

static void free_lines(struct hf_stream_codec *codec)
{
    struct lines *l = HF_CONTAINER_OF(codec, struct lines, codec);

    hf_buf_free(&l->kept);
    hf_free(l);
}

static void on_message(struct hf_stream *s, struct hf_message *m)
{
    ck_assert(!w.has_ended);
    w.n_messages++;
    w.env->post(w.env, &w.task);
    if (HF_CONTAINER_OF(m, struct line, message)->text[0] == '!')
        w.pause = m;
    else if (HF_CONTAINER_OF(m, struct line, message)->text[0] == '#')
        hf_free(m);
    else
        hf_codec_send(s, m);
    if (w.stops)
        hf_stream_read_stop(s);
}

static void on_drain(struct hf_stream *s)
{
    (void)s;
    w.n_drains++;
}

static void on_end(struct hf_stream *s)
{
    w.has_ended = true;
    hf_stream_close(s, true);
}

static void on_close(struct hf_stream *s, int rc)
{
    ck_assert(!w.task.posted);
    w.is_closed = true;
    w.rc = rc;
    w.unconfirmed = hf_stream_unconfirmed(s);
}

static void on_accept(void *data, struct hf_stream *s)
{
    static const struct hf_codec_ops ops = {decode, encode, discard, free_lines};
    static const struct hf_stream_events events = {
        .on_message = on_message, .on_drain = on_drain, .on_end = on_end, .on_close = on_close};
    struct lines *l = hf_calloc(1, sizeof *l);

    w.stream = hf_codec_attach(&l->codec, &ops, s, &events, data);
}

static void on_task(struct hf_task *task)
{
    (void)task;
}

static void on_timer(struct hf_timer *timer)
{
    (void)timer;
    hf_uv_env_stop(w.env);
}

static void turn(void)
{
    static struct hf_timer timer = {.cb = on_timer};

    w.env->timer_start(w.env, &timer, 1);
    hf_uv_env_run(w.env);
}

static void settle(void)
{
    for (int i = 0; i < 20; i++)
        turn();
}

static void begin(bool is_threaded)
{
    static const struct hf_listener_events events = {on_accept};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    memset(&w, 0, sizeof w);
    w.task.cb = on_task;
    ck_assert_int_eq(hf_uv_env_open(&w.env), 0);
    if (is_threaded) {
        ck_assert_int_eq(hf_io_open(w.env, 2, &w.io), 0);
        ck_assert_int_eq(hf_io_listen(w.io, "127.0.0.1:0", NULL, NULL, &events, NULL, &w.port), 0);
    } else {
        ck_assert_int_eq(w.env->listen(w.env, "127.0.0.1:0", &events, NULL, &w.listener), 0);
    }
    to.sin_port = htons(is_threaded ? hf_io_port_number(w.port) : hf_uv_listener_port(w.listener));
    w.client = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(connect(w.client, (struct sockaddr *)&to, sizeof to), 0);
    UNTIL(w.stream != NULL);
}

static void finish(void)
{
    if (w.port != NULL)
        hf_io_port_close(w.port);
    hf_io_close(w.io);
    hf_uv_env_close(w.env);
    ck_assert(w.is_closed);
    if (w.client >= 0)
        close(w.client);
    hf_buf_free(&w.got);
}

static void say(const char *text)
{
    ck_assert_int_eq(write(w.client, text, strlen(text)), (ssize_t)strlen(text));
}

/* Returns true at the end of the stream. */
static bool receive(void)
{
    ssize_t n;

    while ((n = recv(w.client, hf_buf_reserve(&w.got, 1 << 16), 1 << 16, MSG_DONTWAIT)) > 0)
        w.got.len += (size_t)n;
    return n == 0;
}

static bool has_received(size_t n)
{
    (void)receive();
    return w.got.len == n;
}

static void give_large(void)
{
    struct hf_buf large = {0};

    memset(hf_buf_reserve(&large, LARGE_BYTES), 'x', LARGE_BYTES);
    large.len = LARGE_BYTES;
    ck_assert_int_eq(hf_stream_give(w.stream, &large), 0);
    ck_assert_ptr_null(large.data);
}

START_TEST(the_end_follows_held_messages_and_a_pause)
{
    begin(_i);
    w.stops = true;
    say("a\nb\n!\nc\n");
    shutdown(w.client, SHUT_WR);
    UNTIL(w.n_messages != 0);
    settle();
    ck_assert_uint_eq(w.n_messages, 1);
    w.stops = false;
    hf_stream_read_start(w.stream);
    ck_assert_uint_eq(w.n_messages, 1);
    UNTIL(w.pause != NULL);
    settle();
    ck_assert(w.n_messages == 3 && !w.has_ended);
    ck_assert_int_eq(hf_stream_write(w.stream, (const uint8_t *)"-", 1), 0);
    hf_codec_send(w.stream, w.pause);
    UNTIL(receive() && w.is_closed);
    ck_assert(hf_slice_eq(hf_buf_slice(&w.got), hf_slice_str("a\nb\n-!\nc\n")));
    ck_assert_int_eq(w.rc, 0);
    finish();
}
END_TEST

START_TEST(reading_ahead_is_bounded_and_resumes)
{
    struct hf_buf all = {0};
    size_t sent = 0;

    begin(_i);
    w.stops = true;
    for (int i = 0; i < 2000; i++)
        hf_buf_printf(&all, "%999d\n", i);
    /* The loop does not run at first, so only the credit can stop an I/O thread. */
    for (int i = 0; i < 40 || w.got.len < all.len; i++) {
        ssize_t n = send(w.client, all.data + sent, all.len - sent, MSG_DONTWAIT);

        ck_assert_int_lt(i, PATIENCE_MS);
        sent += n > 0 ? (size_t)n : 0;
        if (i < 20)
            usleep(1000);
        else
            turn();
        if (i == 39) {
            ck_assert_uint_le(hf_codec_received(w.stream), 256 * 1024);
            ck_assert_uint_le(w.n_messages, 1);
            w.stops = false;
            hf_stream_read_start(w.stream);
        }
        (void)receive();
    }
    ck_assert(hf_slice_eq(hf_buf_slice(&w.got), hf_buf_slice(&all)));
    hf_buf_free(&all);
    finish();
}
END_TEST

START_TEST(output_counts_until_it_is_received)
{
    begin(_i);
    give_large();
    settle();
    ck_assert_uint_gt(hf_stream_queued(w.stream), LARGE_BYTES / 2);
    ck_assert_uint_gt(hf_stream_unconfirmed(w.stream), LARGE_BYTES / 2);
    ck_assert_uint_eq(w.n_drains, 0);
    UNTIL(has_received(LARGE_BYTES) && w.n_drains != 0 && hf_stream_unconfirmed(w.stream) == 0);
    ck_assert_uint_eq(hf_stream_queued(w.stream), 0);
    finish();
    ck_assert_int_eq(w.rc, HF_E_CANCELED);
    ck_assert_uint_eq(w.unconfirmed, 0);
}
END_TEST

static void reset_client(void)
{
    struct linger none = {.l_onoff = 1};

    setsockopt(w.client, SOL_SOCKET, SO_LINGER, &none, sizeof none);
    close(w.client);
    w.client = -1;
}

/* The loop does not run meanwhile, so an I/O thread reads ahead to the reset. */
static void send_three_lines_and_reset(void)
{
    say("#\n#\n#\n");
    while (w.io != NULL && hf_codec_received(w.stream) == 0)
        usleep(1000);
    reset_client();
    usleep(20000);
}

START_TEST(a_reset_follows_the_tasks_of_the_last_messages)
{
    begin(_i);
    send_three_lines_and_reset();
    UNTIL(w.is_closed);
    ck_assert_uint_eq(w.n_messages, 3);
    finish();
}
END_TEST

START_TEST(a_reset_is_reported_when_the_owner_reads_or_writes)
{
    enum { READS, WRITES, CLOSES, WAITS } then = _i / 2;

    begin(_i & 1);
    w.stops = true;
    send_three_lines_and_reset();
    UNTIL(w.n_messages == 1);
    settle();
    ck_assert(!w.is_closed);
    w.stops = false;
    if (then == READS)
        hf_stream_read_start(w.stream);
    else if (then == WRITES)
        ck_assert_int_eq(hf_stream_write(w.stream, (const uint8_t *)"lost", 4), 0);
    else if (then == CLOSES)
        hf_stream_close(w.stream, true);
    UNTIL(w.is_closed || then == WAITS);
    ck_assert_uint_eq(w.n_messages, then == READS ? 3 : 1);
    finish();
}
END_TEST

START_TEST(output_to_a_client_that_has_left_is_unconfirmed)
{
    begin(_i & 1);
    reset_client();
    if (_i & 2)
        give_large();
    else
        ck_assert_int_eq(hf_stream_write(w.stream, (const uint8_t *)"lost", 4), 0);
    UNTIL(w.is_closed);
    ck_assert(w.rc != 0 && w.unconfirmed != 0);
    finish();
}
END_TEST

START_TEST(a_proxy_drains_only_on_request)
{
    size_t queued;

    begin(true);
    ck_assert_int_eq(hf_stream_write(w.stream, (const uint8_t *)"one", 3), 0);
    ck_assert_uint_eq(hf_stream_peek_queued(w.stream), 3);
    UNTIL(hf_stream_peek_queued(w.stream) == 0);
    settle();
    ck_assert_uint_eq(w.n_drains, 0);
    ck_assert_int_eq(hf_stream_write(w.stream, (const uint8_t *)"two", 3), 0);
    queued = hf_stream_queued(w.stream);
    ck_assert_uint_eq(queued, 3);
    UNTIL(w.n_drains == 1);
    hf_stream_reset(w.stream);
    UNTIL(w.is_closed);
    ck_assert_int_eq(w.rc, 0);
    finish();
}
END_TEST

TCase *io_case(void)
{
    TCase *tc = tcase_create("io");

    tcase_add_loop_test(tc, the_end_follows_held_messages_and_a_pause, 0, 2);
    tcase_add_loop_test(tc, reading_ahead_is_bounded_and_resumes, 0, 2);
    tcase_add_loop_test(tc, output_counts_until_it_is_received, 0, 2);
    tcase_add_loop_test(tc, output_to_a_client_that_has_left_is_unconfirmed, 0, 4);
    tcase_add_loop_test(tc, a_reset_follows_the_tasks_of_the_last_messages, 0, 2);
    tcase_add_loop_test(tc, a_reset_is_reported_when_the_owner_reads_or_writes, 0, 8);
    tcase_add_test(tc, a_proxy_drains_only_on_request);
    return tc;
}
