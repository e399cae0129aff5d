/* test_admin.c: the HTTP endpoints over real sockets: their responses, also when the node is not ready or does not
 * respond. */
#include "audit/audit.h"
#include "base/mem.h"
#include "base/stats.h"
#include "command/status.h"
#include "http/admin.h"
#include "http/names.h"
#include "uv/uv_env.h"

#include <arpa/inet.h>
#include <check.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#define CLOSE      "Host: x\r\nConnection: close\r\n\r\n"
#define SITE_BYTES 8u /* the limit on a body */

static atomic_uint unready;
static atomic_bool has_warning, is_leader, is_learner;
static atomic_uint n_made;                                    /* pages that the loop has begun */
static pthread_mutex_t loop_lock = PTHREAD_MUTEX_INITIALIZER; /* held by a test: the loop is blocked */
static pthread_mutex_t site_lock = PTHREAD_MUTEX_INITIALIZER; /* likewise: the HTTP thread is blocked */
static struct hf_admin_request *_Atomic held;                 /* by the site */
static atomic_uint n_ended;
static pthread_t loop_thread;

static struct hf_node_status *get_status(void *data)
{
    struct hf_node_status *st = hf_malloc(sizeof *st);

    (void)data;
    *st = (struct hf_node_status){.node_id = 1,
                                  .leader_id = is_leader,
                                  .cluster_id = "",
                                  .role = is_leader ? "leader" : "follower",
                                  .self_role = is_learner ? "standby" : "voter",
                                  .client_address = "127.0.0.1:7379",
                                  .unready = unready,
                                  .problem = unready != 0 ? "a problem" : "",
                                  .warning = has_warning ? "a warning" : "",
                                  .critical_zone = "",
                                  .preference = ""};
    n_made++;
    pthread_mutex_lock(&loop_lock);
    pthread_mutex_unlock(&loop_lock);
    return st;
}

static size_t body_bytes_max(void *data, const struct hf_admin_request *r)
{
    (void)data;
    (void)r;
    return SITE_BYTES;
}

/* Describes the request. */
static void ask(void *data, struct hf_admin_request *r)
{
    struct hf_admin_answer answer = {.code = r->is_too_long ? 413 : 200, .type = "text/plain"};

    (void)data;
    if (strcmp(r->url, "/ui/hold") == 0) {
        held = r;
        pthread_mutex_lock(&site_lock);
        pthread_mutex_unlock(&site_lock);
        return;
    }
    hf_buf_printf(&answer.body, "%s origin=%s forwarded=%d body=", r->url, r->origin != NULL ? r->origin : "none",
                  r->is_forwarded);
    hf_buf_put(&answer.body, r->body.ptr, r->body.len);
    hf_buf_put_u8(&answer.body, '.');
    hf_admin_answer(r, &answer);
}

static const struct hf_admin_site site = {.body_bytes_max = body_bytes_max, .ask = ask};
static struct hf_admin_config config = {.status = get_status, .site = &site};
static struct hf_admin *admin;
static char address[64], why[256], reply[16384];
static uint16_t port;

/* A port that was free a moment ago. */
static uint16_t free_port(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&at, &len), 0);
    close(fd);
    return ntohs(at.sin_port);
}

static void *run_loop(void *env)
{
    hf_uv_env_run(env);
    return NULL;
}

static void on_stop_loop(void *env)
{
    hf_uv_env_stop(env);
}

static void stop_loop(void)
{
    hf_uv_call(config.loop, on_stop_loop, config.loop);
    pthread_join(loop_thread, NULL);
}

static void open_admin(void)
{
    unready = n_made = n_ended = 0;
    has_warning = is_leader = is_learner = false;
    config.address = address;
    config.stats = hf_stats_new();
    ck_assert_int_eq(hf_uv_env_open(&config.loop), 0);
    ck_assert(hf_audit_open(config.loop, &(struct hf_audit_config){.file = ""}, config.stats));
    ck_assert_int_eq(pthread_create(&loop_thread, NULL, run_loop, config.loop), 0);
    for (int tries = 0; tries < 10; tries++) {
        port = free_port();
        snprintf(address, sizeof address, "127.0.0.1:%u", port);
        if (hf_admin_open(&config, &admin, why, sizeof why) == 0)
            return;
    }
    ck_abort_msg("%s", why);
}

static void close_admin(void)
{
    if (admin != NULL)
        stop_loop();
    hf_admin_close(admin);
    admin = NULL;
    hf_uv_env_close(config.loop);
    hf_stats_free(config.stats);
}

static int dial(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct timeval patience = {.tv_sec = 20};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience), 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&at, sizeof at), 0);
    return fd;
}

static void say(int fd, const char *text)
{
    ck_assert_int_eq(send(fd, text, strlen(text), MSG_NOSIGNAL), (ssize_t)strlen(text));
}

/* What comes until the connection ends. */
static const char *hear(int fd)
{
    size_t len = 0;
    ssize_t got;

    while (len < sizeof reply - 1 && (got = recv(fd, reply + len, sizeof reply - 1 - len, 0)) > 0)
        len += (size_t)got;
    reply[len] = 0;
    close(fd);
    return reply;
}

static const char *request(const char *text)
{
    int fd = dial();

    say(fd, text);
    return hear(fd);
}

static const char *get(const char *page)
{
    char text[256];

    snprintf(text, sizeof text, "GET %s HTTP/1.1\r\n" CLOSE, page);
    return request(text);
}

static void ck_answer(const char *got, const char *status, const char *part)
{
    ck_assert_msg(strncmp(got, status, strlen(status)) == 0, "not '%s': %s", status, got);
    ck_assert_msg(strstr(got, part) != NULL, "no '%s' in: %s", part, got);
}

/* The server has then read everything that was sent before, because it polls all connections in each turn. */
static void synchronize(void)
{
    ck_answer(get("/healthz"), "HTTP/1.1 200 ", "\r\n\r\nok\n");
    ck_answer(get("/healthz"), "HTTP/1.1 200 ", "\r\n\r\nok\n");
}

START_TEST(test_pages_about_the_leader)
{
    is_leader = true;
    ck_answer(get("/leader"), "HTTP/1.1 200 ", "\r\n\r\n127.0.0.1:7379\n");
    ck_answer(get("/readyz?leader"), "HTTP/1.1 200 ", "\r\n\r\nready\n");
    unready = HF_UNREADY_DISK;
    ck_answer(get("/readyz?leader"), "HTTP/1.1 503 ", "\r\n\r\na problem\n");
    ck_answer(get("/readyz?leader&ignore-disk"), "HTTP/1.1 200 ", "127.0.0.1:7379\n");
    unready = 0;
    is_leader = false;
    ck_answer(get("/leader"), "HTTP/1.1 503 ", "\r\n\r\nno leader is known\n");
    ck_answer(get("/%72eadyz?x=%zz&%4ceader=1"), "HTTP/1.1 503 ", "ready, but not the leader\n");
    ck_answer(get("/readyz?leaders"), "HTTP/1.1 200 ", "ready\n");
}
END_TEST

START_TEST(test_pages_answer)
{
    ck_answer(get("/healthz"), "HTTP/1.1 200 OK\r\nDate: ", "\r\n\r\nok\n");
    ck_answer(get("/metrics"), "HTTP/1.1 200 ", "\nholdfast_ready 1\n");
    ck_answer(reply, "HTTP/1.1 200 ", "text/plain; version=0.0.4");
    ck_answer(get("/status?pretty=1"), "HTTP/1.1 200 ", "\"id\":1,");
    ck_answer(reply, "HTTP/1.1 200 ", "application/json");
    ck_answer(get("/"), "HTTP/1.1 200 ", "/metrics\n");
}
END_TEST

START_TEST(test_a_node_that_is_not_ready_says_why)
{
    has_warning = true;
    ck_answer(get("/readyz"), "HTTP/1.1 200 ", "\r\n\r\nready; a warning\n");
    unready = HF_UNREADY_DISK;
    ck_answer(get("/readyz"), "HTTP/1.1 503 ", "\r\n\r\na problem; a warning\n");
    has_warning = false;
    ck_answer(get("/readyz?ignore-disk"), "HTTP/1.1 200 ", "\r\n\r\nready; a problem\n");
    ck_answer(get("/readyz?voter"), "HTTP/1.1 200 ", "\r\n\r\nready; a problem\n");
    is_learner = true;
    ck_answer(get("/readyz?voter"), "HTTP/1.1 503 ", "\r\n\r\nthe node is not a voter\n");
    ck_answer(get("/metrics"), "HTTP/1.1 200 ", "\nholdfast_ready 0\n");
}
END_TEST

START_TEST(test_a_blocked_loop_differs_from_a_dead_process)
{
    enum { N = HF_ADMIN_CONNECTIONS_MAX };
    int fds[N];

    pthread_mutex_lock(&loop_lock);
    for (int i = 0; i < N / 2; i++)
        say(fds[i] = dial(), "GET /metrics HTTP/1.1\r\n" CLOSE);
    synchronize();
    /* These may not wait, because no room would remain for /healthz. */
    for (int i = N / 2; i < N; i++)
        say(fds[i] = dial(), "GET /metrics HTTP/1.1\r\n" CLOSE);
    synchronize();
    for (int i = 0; i < N; i++)
        ck_answer(hear(fds[i]), "HTTP/1.1 503 ", "\r\n\r\nthe node does not answer\n");
    pthread_mutex_unlock(&loop_lock);
    ck_answer(get("/readyz"), "HTTP/1.1 200 ", "ready\n");
    ck_assert_uint_le(n_made, 3); /* the scrapes have left no queue of work */
}
END_TEST

START_TEST(test_a_page_is_not_older_than_its_request)
{
    int first = dial(), second = dial();

    pthread_mutex_lock(&loop_lock);
    say(first, "GET /readyz HTTP/1.1\r\n" CLOSE);
    while (n_made == 0)
        sched_yield();
    unready = HF_UNREADY_DISK;
    say(second, "GET /readyz HTTP/1.1\r\n" CLOSE);
    synchronize();
    pthread_mutex_unlock(&loop_lock);
    ck_answer(hear(second), "HTTP/1.1 503 ", "\r\n\r\n");
    close(first);
}
END_TEST

START_TEST(test_everything_else_is_refused)
{
    ck_answer(get("/metrics/"), "HTTP/1.1 404 ", "not found\n");
    ck_answer(get("/../etc/passwd"), "HTTP/1.1 404 ", "not found\n");
    ck_answer(request("POST /status HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nConnection: close\r\n\r\nabc"),
              "HTTP/1.1 405 ", "Allow: GET, HEAD\r\n");
    ck_answer(request("DELETE / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"), "HTTP/1.1 405 ", "only GET");
    ck_assert_ptr_null(strstr(request("no http at all\r\n\r\n"), "200 OK"));
    /* Still there. */
    ck_answer(get("/healthz"), "HTTP/1.1 200 ", "ok\n");
}
END_TEST

START_TEST(test_head_gives_no_body)
{
    ck_answer(request("HEAD /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"), "HTTP/1.1 200 ",
              "Content-Length: 3\r\n");
    ck_assert_ptr_null(strstr(reply, "\r\n\r\nok"));
}
END_TEST

START_TEST(test_connections_are_kept_alive)
{
    int fd = dial();

    ck_answer(request("GET /healthz HTTP/1.0\r\n\r\n"), "HTTP/1.1 200 ", "Connection: close\r\n");
    say(fd, "GET /readyz HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\nGET /ui/a HTTP/1.1\r\n\r\n"
            "GET /healthz HTTP/1.1\r\nHost: a\r\nHost: b\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\nx"
            "GET /leader HTTP/1.1\r\n\r\n");
    shutdown(fd, SHUT_WR);
    ck_answer(hear(fd), "HTTP/1.1 200 ", "Connection: Keep-Alive\r\n");
    ck_answer(strstr(reply, "\r\n\r\nready\n"), "\r\n\r\nready\nHTTP/1.1 200 ", "/ui/a ");
    ck_answer(strstr(reply, "/ui/a "), "/ui/a ", "\r\n\r\nok\nHTTP/1.1 503 ");
    ck_answer(request("GET / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n"), "HTTP/1.1 400 ", "close");
}
END_TEST

START_TEST(test_the_site_receives_fields_and_bodies)
{
    static const char proceed[] = "HTTP/1.1 100 Continue\r\n\r\n";
    struct hf_buf text = {0};
    int fd = dial();

    say(fd,
        "POST /ui/%61?b HTTP/1.1\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\nOrigin:\r\nVia: a\r\n" CLOSE);
    ck_assert_int_eq(recv(fd, reply, sizeof proceed - 1, MSG_WAITALL), sizeof proceed - 1);
    ck_assert_mem_eq(reply, proceed, sizeof proceed - 1);
    say(fd, "3\r\nabc\r\n5\r\ndefgh\r\n0\r\n\r\n");
    ck_answer(hear(fd), "HTTP/1.1 200 ", "/ui/a origin= forwarded=1 body=abcdefgh.");
    hf_buf_printf(&text, "POST /ui HTTP/1.1\r\nContent-Length: 300000\r\n\r\n%0300000d", 0);
    hf_buf_printf(&text, "POST /ui HTTP/1.1\r\nCookie: %040000d\r\nContent-Length: 1\r\n" CLOSE "x", 0);
    hf_buf_put_u8(&text, 0);
    ck_answer(request((const char *)text.data), "HTTP/1.1 413 ", "body=.HTTP/1.1 200 ");
    ck_answer(reply, "HTTP/1.1 413 ", "/ui origin=none forwarded=0 body=x.");
    hf_buf_free(&text);
}
END_TEST

static void on_answer_ended(void *data)
{
    (void)data;
    n_ended++;
}

/* 0: before it is answered; 1: while the client is not reading. */
START_TEST(test_the_site_aborts_a_request)
{
    enum { BYTES = 32 << 20 };
    struct hf_admin_answer answer = {
        .code = 200, .body = {hf_calloc(1, BYTES), BYTES, BYTES}, .on_end = on_answer_ended};
    int fd = dial();

    held = NULL;
    say(fd, "GET /ui/hold HTTP/1.1\r\n" CLOSE);
    while (held == NULL)
        sched_yield();
    if (_i == 0) {
        hf_admin_abort(held);
        ck_assert_int_eq(recv(fd, reply, 1, 0), 0);
    }
    hf_admin_answer(held, &answer);
    if (_i == 1) {
        ck_assert_int_eq(recv(fd, reply, 1, 0), 1);
        hf_admin_abort(held);
    }
    while (n_ended == 0)
        sched_yield();
    close(fd);
}
END_TEST

START_TEST(test_silent_connections_give_way)
{
    enum { N = 3 * HF_ADMIN_CONNECTIONS_MAX };
    int fds[N];
    char byte;

    for (int i = 0; i < N; i++)
        fds[i] = dial();
    synchronize();
    ck_assert_int_eq(recv(fds[0], &byte, 1, 0), 0);
    /* It was not the time limit for silence that made room: others are still silent. */
    ck_assert_int_eq(recv(fds[N - 1], &byte, 1, MSG_DONTWAIT), -1);
    for (int i = 0; i < N; i++)
        close(fds[i]);
}
END_TEST

START_TEST(test_a_burst_of_connections_displaces_no_request)
{
    enum { N = 3 * HF_ADMIN_CONNECTIONS_MAX / 2 };
    int fds[N], fd = dial();

    pthread_mutex_lock(&site_lock);
    held = NULL;
    say(fd, "GET /ui/hold HTTP/1.1\r\n" CLOSE);
    while (held == NULL)
        sched_yield();
    for (int i = 0; i < N; i++)
        say(fds[i] = dial(), "GET /healthz HTTP/1.1\r\n" CLOSE);
    hf_admin_answer(held, &(struct hf_admin_answer){.code = 204});
    pthread_mutex_unlock(&site_lock);
    for (int i = 0; i < N; i++)
        ck_answer(hear(fds[i]), "HTTP/1.1 200 ", "ok\n");
    close(fd);
}
END_TEST

START_TEST(test_closing_answers_who_waits)
{
    int fd = dial(), idle = dial();

    stop_loop();
    say(fd, "GET /metrics HTTP/1.1\r\n" CLOSE);
    synchronize();
    hf_admin_close(admin);
    admin = NULL;
    ck_answer(hear(fd), "HTTP/1.1 503 ", "the node does not answer");
    ck_assert_str_eq(hear(idle), "");
}
END_TEST

START_TEST(test_a_taken_port_and_a_bad_address_are_named)
{
    struct hf_admin_config second = config;
    struct hf_admin *other = NULL;

    ck_assert_int_eq(hf_admin_open(&second, &other, why, sizeof why), HF_E_ADDRINUSE);
    ck_assert_ptr_nonnull(strstr(why, address));
    ck_assert_ptr_nonnull(strstr(why, "already in use"));
    second.address = "8379";
    ck_assert_int_eq(hf_admin_open(&second, &other, why, sizeof why), HF_E_INVALID);
    ck_assert_ptr_nonnull(strstr(why, "host:port"));
    second.address = "no host:1";
    ck_assert_int_eq(hf_admin_open(&second, &other, why, sizeof why), HF_E_NOADDRESS);
    ck_assert_ptr_null(other);
}
END_TEST

START_TEST(test_series_with_an_unknown_label_are_omitted)
{
    static const char public[] =
        "# TYPE a gauge\na 1\nb{cmd=\"x,y=}\",le=\"1\"} 2\nholdfast_shard_info{name=\"n\"} 1\n";
    struct hf_buf all = {0}, rest = {0};

    hf_buf_printf(&all, "c{later=\"x\"} 3\n%sd{cmd=\"}\",user=\"x\"} 4\ne{name=\"x\"} 5\nf{cmds=\"x\"} 6\n", public);
    hf_http_omit_names(hf_buf_slice(&all), &rest);
    ck_assert(hf_slice_eq(hf_buf_slice(&rest), hf_slice_str(public)));
    hf_buf_free(&all);
    hf_buf_free(&rest);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("admin");
    TCase *tc = tcase_create("admin");
    SRunner *runner;
    int failed;

    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, open_admin, close_admin);
    tcase_add_test(tc, test_pages_answer);
    tcase_add_test(tc, test_pages_about_the_leader);
    tcase_add_test(tc, test_a_node_that_is_not_ready_says_why);
    tcase_add_test(tc, test_a_blocked_loop_differs_from_a_dead_process);
    tcase_add_test(tc, test_a_page_is_not_older_than_its_request);
    tcase_add_test(tc, test_everything_else_is_refused);
    tcase_add_test(tc, test_head_gives_no_body);
    tcase_add_test(tc, test_connections_are_kept_alive);
    tcase_add_test(tc, test_the_site_receives_fields_and_bodies);
    tcase_add_loop_test(tc, test_the_site_aborts_a_request, 0, 2);
    tcase_add_test(tc, test_silent_connections_give_way);
    tcase_add_test(tc, test_a_burst_of_connections_displaces_no_request);
    tcase_add_test(tc, test_closing_answers_who_waits);
    tcase_add_test(tc, test_a_taken_port_and_a_bad_address_are_named);
    tcase_add_test(tc, test_series_with_an_unknown_label_are_omitted);
    suite_add_tcase(suite, tc);
    runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
