/* link.c: the connections of `holdfast bench`, with and without TLS. See link.h. */
#include "bench/link.h"

#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#define RETRY_NS   50000000u /* until a broken connection is made anew */
#define SESSION_MS "60000"   /* a session without use ends by itself */
#define RENEW_NS   UINT64_C(15000000000)
#define WIRE_BYTES 16384u

static void watch(struct hf_bench_run *run, struct hf_bench_link *c, int how)
{
    struct epoll_event e = {.events = EPOLLIN | (c->is_waiting_to_write ? EPOLLOUT : 0u), .data.ptr = c};

    epoll_ctl(run->epoll, how, c->fd, &e);
}

static void put_words(struct hf_buf *out, uint32_t n, const char *const *words)
{
    hf_buf_printf(out, "*%u\r\n", n);
    for (uint32_t i = 0; i < n; i++)
        hf_buf_printf(out, "$%zu\r\n%s\r\n", strlen(words[i]), words[i]);
}

/* What a connection says before its first request. The answer to PING tells that the server really serves it. */
static void greet(struct hf_bench_run *run, struct hf_bench_link *c)
{
    const struct hf_tool *tool = run->tool;

    c->greetings_left = 1;
    if (run->plan->http_head.len > 0) {
        hf_buf_printf(&c->out, "GET /v2 HTTP/1.1\r\nHost: localhost\r\n\r\n");
        return;
    }
    if (tool->password && *tool->password) {
        const char *words[] = {"AUTH", tool->user ? tool->user : tool->password, tool->password};

        put_words(&c->out, tool->user ? 3 : 2, words);
        c->greetings_left++;
    }
    if (run->plan->level.len > 0) {
        hf_buf_put(&c->out, run->plan->level.data, run->plan->level.len);
        c->greetings_left++;
    }
    put_words(&c->out, 1, (const char *const[]){"PING"});
    if (run->has_session) {
        put_words(&c->out, 3, (const char *const[]){"HF.SESSION", "OPEN", SESSION_MS});
        c->greetings_left++;
        c->renewed_ns = run->now;
    }
}

bool hf_bench_link_renew(const struct hf_bench_run *run, struct hf_bench_link *c)
{
    char id[24];

    if (!run->has_session || run->now < c->renewed_ns + RENEW_NS)
        return false;
    snprintf(id, sizeof id, "%" PRId64, c->session.id);
    put_words(&c->out, 3, (const char *const[]){"HF.SESSION", "KEEPALIVE", id});
    c->renewed_ns = run->now;
    return true;
}

void hf_bench_link_end_request(struct hf_bench_run *run, struct hf_bench_link *c, const char *error)
{
    const struct hf_bench_sent *sent = &c->sent[c->first];
    struct hf_bench_outcome outcome = {.error = error, .kind = sent->kind, .server = c->server};

    if (sent->due >= run->counted_from) {
        outcome.ns = run->now - sent->due;
        hf_bench_result_add(run->result, &outcome);
    }
    c->first = (c->first + 1) % run->plan->pipeline;
    c->n--;
    c->replies = 0;
    run->under_way--;
}

void hf_bench_link_drop(struct hf_bench_run *run, struct hf_bench_link *c, const char *why)
{
    char text[300];

    if (hf_bench_link_is_ready(c))
        run->n_ready--;
    snprintf(run->trouble, sizeof run->trouble, "%s", why);
    snprintf(text, sizeof text, "DISCONNECTED %s", why);
    while (c->n > 0)
        hf_bench_link_end_request(run, c, text);
    SSL_free(c->ssl);
    c->ssl = NULL;
    c->wire.in.len = c->wire.in_at = c->wire.out.len = 0;
    close(c->fd); /* which takes it out of epoll as well */
    c->fd = -1;
    c->heard_ns = run->now + RETRY_NS;
    c->server = (c->server + 1) % run->servers->n;
}

void hf_bench_link_drop_by_errno(struct hf_bench_run *run, struct hf_bench_link *c)
{
    char buf[256];

    if (errno == EPROTO && c->ssl) {
        hf_secure_trouble(c->ssl, buf, sizeof buf);
        hf_bench_link_drop(run, c, buf);
        return;
    }
    hf_bench_link_drop(run, c, strerror_r(errno, buf, sizeof buf));
}

void hf_bench_link_open(struct hf_bench_run *run, struct hf_bench_link *c)
{
    const struct hf_bench_server *to = &run->servers->at[c->server];
    int on = 1;

    c->fd = socket(to->address.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (c->fd < 0) {
        c->heard_ns = run->now + RETRY_NS;
        snprintf(run->trouble, sizeof run->trouble, "cannot create another socket");
        return;
    }
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    c->answer = (struct hf_bench_answer){0};
    c->out.len = c->out_at = 0;
    c->first = c->n = c->replies = 0;
    c->session = (struct hf_bench_session){0};
    c->heard_ns = run->now;
    greet(run, c);
    if (connect(c->fd, (const struct sockaddr *)&to->address, to->size) != 0 && errno != EINPROGRESS) {
        hf_bench_link_drop_by_errno(run, c);
        return;
    }
    if (run->tool->is_secure && to->address.ss_family != AF_UNIX) {
        char why[256];

        c->ssl = hf_secure_new(run->tool, -1, to->host, why, sizeof why);
        if (!c->ssl || !hf_secure_attach(c->ssl, &c->wire)) {
            hf_bench_link_drop(run, c, c->ssl ? "out of memory" : why);
            return;
        }
    }
    c->is_waiting_to_write = true;
    watch(run, c, EPOLL_CTL_ADD);
}

static void set_waiting_to_write(struct hf_bench_run *run, struct hf_bench_link *c, bool is_waiting)
{
    if (is_waiting == c->is_waiting_to_write)
        return;
    c->is_waiting_to_write = is_waiting;
    watch(run, c, EPOLL_CTL_MOD);
}

/* As much as the kernel takes from *at on; false: the connection was dropped. */
static bool write_buf(struct hf_bench_run *run, struct hf_bench_link *c, struct hf_buf *out, size_t *at)
{
    bool is_blocked = false;

    while (*at < out->len && !is_blocked) {
        ssize_t n = write(c->fd, out->data + *at, out->len - *at);

        if (n < 0 && errno == EAGAIN) {
            is_blocked = true;
        } else if (n < 0 && errno != EINTR) {
            hf_bench_link_drop_by_errno(run, c);
            return false;
        }
        *at += n > 0 ? (size_t)n : 0;
    }
    if (*at > out->len / 2) { /* the end of a long pipeline may never be reached */
        hf_buf_consume(out, *at);
        *at = 0;
    }
    set_waiting_to_write(run, c, is_blocked);
    return true;
}

/* It leaves with that of the others. */
static void encrypt(struct hf_bench_run *run, struct hf_bench_link *c)
{
    while (c->out_at < c->out.len) {
        ssize_t n = hf_secure_write(c->ssl, c->out.data + c->out_at, c->out.len - c->out_at);

        if (n < 0 && errno == EAGAIN) /* the handshake waits for the server */
            break;
        if (n <= 0) {
            hf_bench_link_drop_by_errno(run, c);
            return;
        }
        c->out_at += (size_t)n;
    }
    if (c->out_at == c->out.len)
        c->out_at = c->out.len = 0;
    if (c->is_to_write)
        return;
    c->is_to_write = true;
    c->next_to_write = run->to_write;
    run->to_write = c;
}

void hf_bench_link_flush(struct hf_bench_run *run, struct hf_bench_link *c)
{
    if (c->ssl)
        encrypt(run, c);
    else
        write_buf(run, c, &c->out, &c->out_at);
}

void hf_bench_links_write(struct hf_bench_run *run)
{
    struct hf_bench_link *c;

    while ((c = run->to_write) != NULL) {
        size_t at = 0;

        run->to_write = c->next_to_write;
        c->is_to_write = false;
        if (c->fd >= 0 && write_buf(run, c, &c->wire.out, &at))
            hf_buf_consume(&c->wire.out, at);
    }
}

void hf_bench_link_read(struct hf_bench_run *run, struct hf_bench_link *c)
{
    ssize_t n = read(c->fd, hf_buf_reserve(&c->wire.in, WIRE_BYTES), WIRE_BYTES);

    if (n > 0)
        c->wire.in.len += (size_t)n;
    else if (n == 0)
        hf_bench_link_drop(run, c, "the server closed the connection");
    else if (errno != EAGAIN && errno != EINTR)
        hf_bench_link_drop_by_errno(run, c);
}
