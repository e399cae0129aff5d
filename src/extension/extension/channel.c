/* channel.c: see channel.h. */
#include "extension/channel.h"

#include "base/util.h"
#include "reach/reach.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define READ_BYTES_MIN (16u << 10)

static bool fail_system(struct failure *f, int error)
{
    char text[128];

    failure_set(f, HF_WIRE_UNAVAILABLE, "%s", strerror_r(error, text, sizeof text));
    f->is_timeout = error == ETIMEDOUT || error == EHOSTUNREACH;
    return false;
}

static bool wait_for(const struct channel *c, int events, uint64_t until_us)
{
    return client_wait(c->fd, events, until_us, c->interrupt);
}

/* ---- the socket ---------------------------------------------------------------------------------------- */

static uint64_t inode_of(int fd)
{
    struct stat s;

    return fd >= 0 && fstat(fd, &s) == 0 && S_ISSOCK(s.st_mode) ? s.st_ino : UINT64_MAX;
}

bool channel_is_ours(const struct channel *c)
{
    return c->fd >= 0 && inode_of(c->fd) == c->inode;
}

void channel_disconnect(struct channel *c)
{
    if (channel_is_ours(c))
        close(c->fd);
    c->fd = -1;
}

void channel_free(struct channel *c)
{
    channel_disconnect(c);
    secure_free(c->ssl);
    bytes_free(&c->in);
    bytes_free(&c->out);
}

void channel_trim(struct channel *c)
{
    if (c->in.len == 0 && c->in.cap > CHANNEL_KEPT_BYTES)
        bytes_free(&c->in);
    if (c->out.len == 0 && c->out.cap > CHANNEL_KEPT_BYTES)
        bytes_free(&c->out);
}

/* A program that has closed its standard streams may still write to their numbers. */
static bool open_socket(struct channel *c, int family, struct failure *f)
{
    int fd, error;

    client_lock();
    channel_disconnect(c);
    fd = socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    c->fd = fd >= 0 && fd <= STDERR_FILENO ? fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1) : fd;
    error = errno;
    if (c->fd != fd)
        close(fd);
    c->inode = inode_of(c->fd);
    client_unlock();
    return c->fd >= 0 || fail_system(f, error);
}

static bool connect_to(struct channel *c, const struct sockaddr *to, socklen_t size, uint64_t limit_ms,
                       struct failure *f)
{
    int error = ETIMEDOUT;

    if (!open_socket(c, to->sa_family, f))
        return false;
    if (connect(c->fd, to, size) == 0)
        return true;
    if (errno != EINPROGRESS && errno != EINTR)
        return fail_system(f, errno);
    if (wait_for(c, POLLOUT, client_now_us() + limit_ms * 1000))
        (void)getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error});
    return error == 0 || fail_system(f, error);
}

static bool connect_to_path(struct channel *c, const char *path, uint64_t limit_ms, struct failure *f)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};

    if (strlen(path) >= sizeof to.sun_path)
        return FAIL(f, HF_WIRE_MISCONFIGURED, "the path is too long for a Unix socket");
    memcpy(to.sun_path, path, strlen(path) + 1);
    return connect_to(c, (const struct sockaddr *)&to, sizeof to, limit_ms, f);
}

static bool connect_to_host(struct channel *c, const char *host, int port, struct channel_limits limits,
                            struct failure *f)
{
    struct addrinfo *found = NULL;
    int rc = hf_reach_look_up(host, limits.name_ms, c->interrupt, &found);
    bool is_connected = false;

    if (rc != 0)
        return rc == EAI_MEMORY ? FAIL_MEMORY(f) : FAIL(f, HF_WIRE_UNAVAILABLE, "%s", gai_strerror(rc));
    for (const struct addrinfo *a = found; a && !is_connected; a = a->ai_next) {
        ((struct sockaddr_in *)(void *)a->ai_addr)->sin_port = htons((uint16_t)port); /* IPv6 has the same offset */
        is_connected = connect_to(c, a->ai_addr, a->ai_addrlen, limits.connect_ms, f);
    }
    freeaddrinfo(found);
    if (is_connected) {
        hf_reach_keep_alive(c->fd);
        (void)setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    }
    return is_connected;
}

static bool shake_hands(struct channel *c, uint64_t limit_ms, struct failure *f)
{
    uint64_t until_us = client_now_us() + limit_ms * 1000;
    int event;

    while ((event = secure_shake(c->ssl, f)) > 0) {
        if (!wait_for(c, event, until_us)) {
            failure_set(f, HF_WIRE_UNAVAILABLE,
                        "no answer to the handshake; if this port does not use TLS, unset HOLDFAST_TLS");
            f->is_timeout = true;
            return false;
        }
    }
    return event == 0;
}

bool channel_connect(struct channel *c, const char *address, struct secure_context *tls, struct channel_limits limits,
                     struct failure *f)
{
    char host[HF_REACH_SERVER_SIZE];
    int port;

    if (address[0] == '/')
        return connect_to_path(c, address, limits.connect_ms, f);
    if (!hf_reach_split_server(address, host, sizeof host, &port))
        return FAIL(f, HF_WIRE_MISCONFIGURED, "the address is not HOST:PORT");
    if (!tls->settings.is_on)
        return connect_to_host(c, host, port, limits, f);
    c->ssl = secure_new(tls, &c->fd, host, f);
    return c->ssl && connect_to_host(c, host, port, limits, f) && shake_hands(c, limits.reply_ms, f);
}

/* ---- commands ------------------------------------------------------------------------------------------ */

struct hf_slice channel_number(char text[24], int64_t n)
{
    return hf_slice(text, hf_format_int64(text, n));
}

void channel_queue(struct channel *c, struct words command)
{
    char header[HF_REACH_LENGTH_BYTES];

    bytes_put(&c->out, header, hf_reach_put_length(header, '*', command.n));
    for (size_t i = 0; i < command.n; i++) {
        bytes_put(&c->out, header, hf_reach_put_length(header, '$', command.at[i].len));
        bytes_put(&c->out, command.at[i].ptr, command.at[i].len);
        bytes_put(&c->out, "\r\n", 2);
    }
}

void channel_post(struct channel *c, struct words command)
{
    channel_queue(c, command);
    c->n_posted++;
}

/* Converts a result of send() or recv() to one of secure_write() or secure_read(). */
static ssize_t transferred(ssize_t n, struct failure *f)
{
    if (n > 0)
        return n;
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return 0;
    if (n == 0)
        failure_set(f, HF_WIRE_UNAVAILABLE, "it closed the connection");
    else
        (void)fail_system(f, errno);
    return -1;
}

/* A failure appears as the end of the input, before which the node may have sent its reason. */
static void send_some(struct channel *c, struct failure *f)
{
    while (c->n_sent < c->out.len) {
        const uint8_t *bytes = c->out.data + c->n_sent;
        size_t left = c->out.len - c->n_sent;
        ssize_t n =
            c->ssl ? secure_write(c->ssl, bytes, left, f) : transferred(send(c->fd, bytes, left, MSG_NOSIGNAL), f);

        if (n == 0)
            return;
        if (n < 0) {
            (void)shutdown(c->fd, SHUT_RDWR);
            break;
        }
        c->n_sent += (size_t)n;
        c->active_ms = client_now_ms();
    }
    c->n_sent = c->out.len = 0;
}

/* ---- replies ------------------------------------------------------------------------------------------- */

const char *received_error(const struct received *r)
{
    return r->answer->kind == HF_ANSWER_ERROR ? hf_answer_text(r->answer) : NULL;
}

void received_free(struct received *r)
{
    bytes_free(&r->input);
    bytes_free(&r->values);
    r->answer = NULL;
}

static ssize_t read_some(struct channel *c, struct failure *f)
{
    uint8_t *to = bytes_reserve(&c->in, READ_BYTES_MIN);
    size_t room = c->in.cap - c->in.len;
    ssize_t n;

    if (!to) {
        (void)FAIL_MEMORY(f);
        return -1;
    }
    n = c->ssl ? secure_read(c->ssl, to, room, f) : transferred(recv(c->fd, to, room, 0), f);
    if (n > 0) {
        c->in.len += (size_t)n;
        c->active_ms = client_now_ms();
    }
    return n;
}

/* Of the posted requests, only LOCK returns an array, whose first element is 0 if the version is outdated. */
static bool reports_lost_lock(struct hf_slice reply)
{
    const uint8_t *end = reply.ptr[0] == '*' ? memchr(reply.ptr, '\n', reply.len) : NULL;

    if (end == NULL)
        return hf_has_prefix_str(reply, "-SQLITE_BUSY ");
    return hf_has_prefix_str(hf_slice(end, reply.len - (size_t)(end - reply.ptr)), "\n:0\r");
}

static void discard_reply(struct channel *c)
{
    c->has_lost_lock |= reports_lost_lock(hf_slice(c->in.data, c->scan.n_bytes));
    c->was_refused |= c->in.data[0] == '-';
    c->in.len -= c->scan.n_bytes;
    memmove(c->in.data, c->in.data + c->scan.n_bytes, c->in.len);
    c->scan = (struct hf_answer_scan){0};
    c->n_posted--;
}

/* The buffers are exchanged, so that the reply is not copied, and outlives the use of the channel. */
static bool take_reply(struct channel *c, struct received *into, struct failure *f)
{
    struct bytes input = c->in;
    struct hf_answer *values;

    c->in = into->input;
    into->input = input;
    bytes_truncate(&c->in, 0);
    bytes_put(&c->in, input.data + c->scan.n_bytes, input.len - c->scan.n_bytes);
    bytes_truncate(&into->values, 0);
    values = (void *)bytes_append(&into->values, c->scan.n_values * sizeof *values);
    if (!values || c->in.failed)
        return FAIL_MEMORY(f);
    hf_answer_decode(&c->scan, input.data, values);
    into->answer = values;
    c->scan = (struct hf_answer_scan){0};
    return true;
}

static enum channel_state parse_input(struct channel *c, struct received *into, struct failure *f)
{
    while (into || c->n_posted != 0) {
        enum hf_answer_state state = hf_answer_scan(&c->scan, bytes_slice(&c->in));

        if (state == HF_ANSWER_INCOMPLETE)
            return CHANNEL_WAITING;
        if (state == HF_ANSWER_MALFORMED) {
            failure_set(f, HF_WIRE_MISCONFIGURED, "its reply is malformed; this may not be the Redis port of a node");
            return CHANNEL_BROKEN;
        }
        if (c->n_posted == 0)
            return take_reply(c, into, f) ? CHANNEL_DONE : CHANNEL_BROKEN;
        discard_reply(c);
    }
    return CHANNEL_DONE;
}

enum channel_state channel_receive(struct channel *c, struct received *into, uint64_t until_us, struct failure *f)
{
    /* A reply cannot precede its command. Otherwise, OpenSSL may have input that poll() does not report. */
    bool may_have_input = c->out.len == 0 || c->n_posted != 0;

    if (c->out.failed) {
        (void)FAIL_MEMORY(f);
        return CHANNEL_BROKEN;
    }
    for (;;) {
        enum channel_state state;
        ssize_t n;

        send_some(c, f);
        state = parse_input(c, into, f);
        if (state != CHANNEL_WAITING)
            return state;
        if (!may_have_input && !wait_for(c, c->out.len != 0 ? POLLIN | POLLOUT : POLLIN, until_us))
            return CHANNEL_WAITING;
        n = read_some(c, f);
        if (n < 0)
            return CHANNEL_BROKEN;
        may_have_input = n > 0;
    }
}

bool channel_await(struct channel *c, struct received *into, uint64_t limit_ms, struct failure *f)
{
    enum channel_state state = channel_receive(c, into, client_now_us() + limit_ms * 1000, f);

    return state == CHANNEL_WAITING ? fail_system(f, ETIMEDOUT) : state == CHANNEL_DONE;
}

bool channel_check(struct channel *c)
{
    struct failure ignored;

    if (!channel_is_ours(c) || channel_receive(c, NULL, 0, &ignored) == CHANNEL_BROKEN)
        return false;
    return c->n_posted != 0 || (c->in.len == 0 && read_some(c, &ignored) == 0);
}
