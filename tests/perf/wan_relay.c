/* wan_relay.c: a TCP relay on loopback that delays both directions. See wan.py.
 *
 *   wan_relay ONE_WAY_MICROSECONDS LISTEN_PORT:TARGET_PORT ...
 *
 * It has one thread, so that it takes little processor time from the nodes. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define SOCKETS_MAX      1024
#define QUEUED_BYTES_MAX (64u << 20) /* of one direction */
#define SECOND_NS        INT64_C(1000000000)

struct chunk {
    struct chunk *next;
    int64_t due_ns;
    size_t len, sent; /* an empty chunk is the end of the stream */
    char bytes[];
};

/* A listener, or one side of a connection with the data that was read from it. */
struct side {
    int fd, target_port;
    struct side *other; /* NULL for a listener */
    struct chunk *first, *last;
    size_t queued;
    bool is_used, has_ended;
};

static struct side sides[SOCKETS_MAX];
static int n_sides;
static int64_t delay_ns;

static int64_t now_ns(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * SECOND_NS + t.tv_nsec;
}

static void die(const char *what)
{
    perror(what);
    exit(EXIT_FAILURE);
}

static struct sockaddr_in loopback(int port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static struct side *add_side(int fd)
{
    int i = 0, on = 1;

    while (i < n_sides && sides[i].is_used)
        i++;
    if (i == SOCKETS_MAX) {
        errno = EMFILE;
        die("wan_relay: accept");
    }
    n_sides += i == n_sides;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    sides[i] = (struct side){.fd = fd, .is_used = true};
    return &sides[i];
}

static void listen_on(const char *route)
{
    char *colon;
    struct sockaddr_in address = loopback((int)strtol(route, &colon, 10));
    int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;

    errno = EINVAL;
    if (*colon != ':' || fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        bind(fd, (struct sockaddr *)&address, sizeof address) != 0 || listen(fd, SOMAXCONN) != 0)
        die(route);
    add_side(fd)->target_port = (int)strtol(colon + 1, NULL, 10);
}

static void accept_one(const struct side *listener)
{
    struct sockaddr_in address = loopback(listener->target_port);
    int in = accept(listener->fd, NULL, NULL), out = socket(AF_INET, SOCK_STREAM, 0);
    struct side *a;

    if (in < 0 || out < 0)
        die("wan_relay: accept");
    if (connect(out, (struct sockaddr *)&address, sizeof address) != 0) {
        close(in);
        close(out);
        return;
    }
    a = add_side(in);
    a->other = add_side(out);
    a->other->other = a;
}

static void drop_first(struct side *s)
{
    struct chunk *c = s->first;

    s->first = c->next;
    s->queued -= c->len;
    free(c);
}

static void close_side(struct side *s)
{
    while (s->first)
        drop_first(s);
    close(s->fd);
    s->is_used = false;
}

static void receive(struct side *s)
{
    static char bytes[256 << 10];
    ssize_t n = recv(s->fd, bytes, sizeof bytes, MSG_DONTWAIT);
    size_t len = n > 0 ? (size_t)n : 0;
    struct chunk *c;

    if (n < 0 && errno == EAGAIN)
        return;
    if ((c = malloc(sizeof *c + len)) == NULL)
        die("wan_relay");
    *c = (struct chunk){.due_ns = now_ns() + delay_ns, .len = len};
    memcpy(c->bytes, bytes, len);
    *(s->first ? &s->last->next : &s->first) = c;
    s->last = c;
    s->queued += len;
    s->has_ended = len == 0;
}

/* Sends the chunks that are due. The end of either direction closes both sides. */
static void forward(struct side *s, int64_t now)
{
    while (s->first && s->first->due_ns <= now) {
        struct chunk *c = s->first;
        ssize_t n = send(s->other->fd, c->bytes + c->sent, c->len - c->sent, MSG_DONTWAIT | MSG_NOSIGNAL);

        if (c->len == 0) {
            close_side(s->other);
            close_side(s);
            return;
        }
        if (n < 0 && errno == EAGAIN)
            return;
        c->sent = n < 0 ? c->len : c->sent + (size_t)n;
        if (c->sent == c->len)
            drop_first(s);
    }
}

static void turn(void)
{
    static struct pollfd fds[SOCKETS_MAX];
    int64_t now = now_ns(), wait_ns = SECOND_NS;
    int n = n_sides;

    for (int i = 0; i < n; i++)
        if (sides[i].is_used)
            forward(&sides[i], now);
    for (int i = 0; i < n; i++) {
        const struct side *s = &sides[i];

        fds[i] = (struct pollfd){.fd = -1};
        if (!s->is_used)
            continue;
        if (!s->has_ended && s->queued < QUEUED_BYTES_MAX)
            fds[i].events |= POLLIN;
        if (s->other && s->other->first && s->other->first->due_ns <= now)
            fds[i].events |= POLLOUT;
        if (fds[i].events != 0)
            fds[i].fd = s->fd;
        if (s->first && s->first->due_ns > now && s->first->due_ns - now < wait_ns)
            wait_ns = s->first->due_ns - now;
    }
    wait_ns -= now_ns() - now;
    wait_ns = wait_ns > 0 ? wait_ns : 0;
    if (ppoll(fds, (nfds_t)n, &(struct timespec){wait_ns / SECOND_NS, wait_ns % SECOND_NS}, NULL) <= 0)
        return;
    for (int i = 0; i < n; i++) {
        if (!(fds[i].events & POLLIN) || !(fds[i].revents & ~POLLOUT))
            continue;
        if (sides[i].other)
            receive(&sides[i]);
        else
            accept_one(&sides[i]);
    }
}

int main(int argc, char **argv)
{
    if (argc < 3) {
        fputs("usage: wan_relay ONE_WAY_MICROSECONDS LISTEN_PORT:TARGET_PORT ...\n", stderr);
        return EXIT_FAILURE;
    }
    prctl(PR_SET_TIMERSLACK, 1);
    delay_ns = strtoll(argv[1], NULL, 10) * 1000;
    for (int i = 2; i < argc; i++)
        listen_on(argv[i]);
    puts("ready");
    fflush(stdout);
    for (;;)
        turn();
}
