/* listener.c: listening sockets. It polls the socket and calls accept itself instead of using uv_listen, because libuv
 * silently drops connections when descriptors run out.
 *
 * Connections never get the last descriptors, which the node needs for files. The kernel assigns the lowest free
 * number, so a descriptor below the limit minus KEPT proves that enough are left. A preferred listener may use half of
 * them. */
#include "uv/internal.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define BACKLOG        4096 /* the kernel lowers it to net.core.somaxconn */
#define ACCEPT_MAX     64   /* a turn: connections that are open go on meanwhile */
#define PAUSE_MS       100  /* when the kernel has no memory or no descriptor left even for turning away */
#define RESERVE_CLOSED (-1)
#define KEPT           32u    /* descriptors; an eighth of the limit where that is less */
#define LOG_EVERY_MS   60000u /* one line for all that were refused meanwhile */

/* Has either `events` or on_socket. */
struct acceptor {
    const struct hf_listener_events *events;
    void (*on_socket)(void *data, int fd);
    void *data;
};

struct hf_listener {
    struct hf_list_node in_env; /* the list has the first of each address */
    struct hf_listener *other;  /* the next socket of an address that means several */
    struct uv_env *e;
    uv_poll_t poll;
    int fd;
    int reserve_fd; /* given up to accept, and at once close, a connection when no descriptor is left */
    struct hf_timer pause;
    struct acceptor to;
    bool is_closing, is_preferred;
    uint64_t n_refused; /* since the last line about it */
    uint64_t logged_ms; /* 0 = never */
};

static int open_reserve(void)
{
    int fd = open("/dev/null", O_RDONLY | O_CLOEXEC);

    return fd < 0 ? RESERVE_CLOSED : fd;
}

static void on_readable(uv_poll_t *poll, int status, int events);

static void pause_accepting(struct hf_listener *l)
{
    uv_poll_stop(&l->poll);
    l->e->env.timer_start(&l->e->env, &l->pause, PAUSE_MS);
}

static void on_pause_over(struct hf_timer *timer)
{
    struct hf_listener *l = timer->data;

    if (l->reserve_fd == RESERVE_CLOSED)
        l->reserve_fd = open_reserve();
    uv_poll_start(&l->poll, UV_READABLE, on_readable);
}

static void tell_refused(struct hf_listener *l)
{
    uint64_t now_ms = l->e->env.boot_ms(&l->e->env);

    l->n_refused++;
    if (l->logged_ms != 0 && now_ms - l->logged_ms < LOG_EVERY_MS)
        return;
    HF_LOG_WARN("uv", "connections refused: out of file descriptors", "port=%u refused=%" PRIu64,
                hf_uv_listener_port(l), l->n_refused);
    l->logged_ms = now_ms;
    l->n_refused = 0;
}

static bool is_kept(const struct hf_listener *l, int fd)
{
    struct rlimit limit;
    rlim_t kept;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return false;
    kept = limit.rlim_cur / 8 < KEPT ? limit.rlim_cur / 8 : KEPT;
    return (rlim_t)fd >= limit.rlim_cur - (l->is_preferred ? kept / 2 : kept);
}

/* Out of descriptors. Left in the backlog, the connection would wake us for ever and its client would wait.
 * False when accepting has to end for now. (The kernel looks for a descriptor before it looks for a connection,
 * so we may get here with an empty backlog too.) */
static bool turn_away(struct hf_listener *l)
{
    int fd = -1, error = EMFILE;

    if (l->reserve_fd != RESERVE_CLOSED) {
        close(l->reserve_fd);
        fd = accept4(l->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
        error = errno;
        if (fd >= 0)
            close(fd);
        l->reserve_fd = open_reserve();
    }
    if (fd >= 0)
        tell_refused(l);
    else if (error == EAGAIN)
        return false;
    if (fd < 0 || l->reserve_fd == RESERVE_CLOSED) {
        HF_LOG_WARN("uv", "accepting paused: out of file descriptors", "pause_ms=%d", PAUSE_MS);
        pause_accepting(l);
        return false;
    }
    return true;
}

/* False when accepting has to end for now. */
static bool accept_one(struct hf_listener *l)
{
    int fd = accept4(l->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    struct stream *st;

    if (fd >= 0 && is_kept(l, fd)) {
        close(fd);
        tell_refused(l);
        return true;
    }
    if (fd >= 0 && l->to.on_socket != NULL) {
        l->to.on_socket(l->to.data, fd);
        return true;
    }
    if (fd >= 0) {
        st = hf_uv_stream_adopt(l->e, fd);
        hf_loopwork_enter(l->to.events->on_accept);
        l->to.events->on_accept(l->to.data, hf_uv_stream_public(st));
        hf_uv_stream_start(st);
        return true;
    }
    switch (errno) {
    case EAGAIN:
        return false;
    case EMFILE:
    case ENFILE:
        return turn_away(l);
    case ENOBUFS:
    case ENOMEM:
        pause_accepting(l);
        return false;
    }
    return true; /* an error of that one connection, which is gone (ECONNABORTED, EPROTO, ...), or EINTR */
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct hf_listener *l = poll->data;

    (void)events;
    if (status < 0) {
        /* The socket itself reports an error; accept clears it. */
        HF_LOG_WARN("uv", "listener error", "error=\"%s\"", uv_strerror(status));
        uv_poll_start(&l->poll, UV_READABLE, on_readable);
    }
    for (int i = 0; i < ACCEPT_MAX && !l->is_closing; i++) {
        if (!accept_one(l))
            break;
    }
}

/* Takes over the socket, and puts it before *list. */
static int add_socket(struct uv_env *e, int fd, struct acceptor to, struct hf_listener **list)
{
    struct hf_listener *l = hf_calloc(1, sizeof(*l));
    int rc = uv_poll_init_socket(&e->loop, &l->poll, fd);

    if (rc != 0) {
        close(fd);
        hf_free(l);
        return hf_uv_err_to_hf(rc);
    }
    l->e = e;
    l->fd = fd;
    l->to = to;
    l->reserve_fd = open_reserve();
    l->poll.data = l;
    l->pause.data = l;
    l->pause.cb = on_pause_over;
    uv_poll_start(&l->poll, UV_READABLE, on_readable);
    l->other = *list;
    *list = l;
    return 0;
}

static void on_poll_closed(uv_handle_t *handle)
{
    hf_free(handle->data);
}

/* All sockets of the list; frees them later. */
static void close_sockets(struct hf_listener *l)
{
    for (; l != NULL; l = l->other) {
        l->e->env.timer_stop(&l->e->env, &l->pause);
        l->is_closing = true; /* seen by on_readable when on_accept closes its own listener */
        uv_close((uv_handle_t *)&l->poll, on_poll_closed);
        hf_listen_close(l->fd); /* after uv_close, which took it out of epoll; the address is free again at once */
        if (l->reserve_fd != RESERVE_CLOSED)
            close(l->reserve_fd);
    }
}

static int open_listener(struct uv_env *e, const char *address, struct acceptor to, struct hf_listener **out)
{
    struct hf_listen_sockets sockets;
    struct hf_listener *l = NULL;
    int rc = hf_listen_open(address, BACKLOG, &sockets);

    while (rc == 0 && sockets.n > 0)
        rc = add_socket(e, sockets.fd[--sockets.n], to, &l);
    if (rc != 0) {
        while (sockets.n > 0)
            close(sockets.fd[--sockets.n]);
        close_sockets(l);
        return rc;
    }
    HF_ASSERT(l != NULL); /* there is no success without a socket */
    hf_list_prepend(&e->listeners, &l->in_env);
    *out = l;
    return 0;
}

static int env_listen(struct hf_env *env, const char *address, const struct hf_listener_events *events, void *data,
                      struct hf_listener **out)
{
    return open_listener(hf_uv_env_of(env), address, (struct acceptor){.events = events, .data = data}, out);
}

int hf_uv_listen(struct uv_env *e, const char *address, void (*on_socket)(void *data, int fd), void *data,
                 struct hf_listener **out)
{
    return open_listener(e, address, (struct acceptor){.on_socket = on_socket, .data = data}, out);
}

static void listener_close(struct hf_env *env, struct hf_listener *l)
{
    (void)env;
    hf_list_remove(&l->e->listeners, &l->in_env);
    close_sockets(l);
}

void hf_uv_listeners_close(struct uv_env *e)
{
    struct hf_listener *l;

    while ((l = HF_LIST_POP(struct hf_listener, &e->listeners, in_env)) != NULL)
        close_sockets(l);
}

uint16_t hf_uv_listener_port(const struct hf_listener *l)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } addr;
    socklen_t len = sizeof(addr);

    memset(&addr, 0, sizeof(addr));
    if (getsockname(l->fd, &addr.any, &len) != 0 || addr.any.sa_family == AF_UNIX)
        return 0;
    return ntohs(addr.any.sa_family == AF_INET6 ? addr.v6.sin6_port : addr.v4.sin_port);
}

void hf_uv_listener_prefer(struct hf_listener *l)
{
    for (; l != NULL; l = l->other)
        l->is_preferred = true;
}

void hf_uv_listener_init(struct uv_env *e)
{
    e->env.listen = env_listen;
    e->env.listener_close = listener_close;
}
