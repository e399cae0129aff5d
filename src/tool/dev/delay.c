/* delay.c: makes a node of `holdfast dev` appear far away. The node advertises the port of a relay process, which
 * delays the connections that the other nodes open to it. These carry the log. */
#include "base/err.h"
#include "base/mem.h"
#include "dev/dev.h"
#include "tool/tools.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CHUNK_BYTES      65536
#define QUEUED_BYTES_MAX (64u << 20) /* per direction */
#define PORT_PATIENCE_MS 2000u

struct chunk {
    struct chunk *next;
    uint64_t due_ms;
    size_t len;
    char bytes[];
};

/* One direction of a connection. Its thread owns the structure and both descriptors. */
struct direction {
    int from, to;
    uint32_t delay_ms;
    struct chunk *first, *last;
    size_t queued;
};

/* Returns false at the end of the stream. */
static bool read_chunk(struct direction *w)
{
    char bytes[CHUNK_BYTES];
    ssize_t n = read(w->from, bytes, sizeof bytes);
    struct chunk *c;

    if (n <= 0)
        return false;
    c = hf_malloc(sizeof *c + (size_t)n);
    *c = (struct chunk){.due_ms = hf_tool_now_ms() + w->delay_ms, .len = (size_t)n};
    memcpy(c->bytes, bytes, c->len);
    *(w->first ? &w->last->next : &w->first) = c;
    w->last = c;
    w->queued += c->len;
    return true;
}

static void *forward(void *data)
{
    struct direction *w = data;
    bool is_open = true;

    while (is_open || w->first) {
        struct pollfd input = {.fd = is_open && w->queued < QUEUED_BYTES_MAX ? w->from : -1, .events = POLLIN};
        struct chunk *c = w->first;
        uint64_t now = hf_tool_now_ms();

        if (c && c->due_ms <= now) {
            if (send(w->to, c->bytes, c->len, MSG_NOSIGNAL) != (ssize_t)c->len)
                is_open = false;
            w->first = c->next;
            w->queued -= c->len;
            hf_free(c);
        } else if (poll(&input, 1, c ? (int)(c->due_ms - now) : -1) > 0) {
            is_open = read_chunk(w);
        }
    }
    shutdown(w->to, SHUT_RDWR); /* ends the opposite direction */
    close(w->from);
    close(w->to);
    hf_free(w);
    return NULL;
}

static void start_direction(int from, int to, uint32_t delay_ms)
{
    struct direction *w = hf_malloc(sizeof *w);
    pthread_t thread;

    *w = (struct direction){.from = dup(from), .to = dup(to), .delay_ms = delay_ms};
    (void)setsockopt(to, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (w->from < 0 || w->to < 0 || pthread_create(&thread, NULL, forward, w) != 0)
        _exit(HF_TOOL_FAILED);
    pthread_detach(thread);
}

static struct sockaddr_in loopback(uint32_t port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

/* The relay process, which runs until the write end of `lifeline` is closed. */
[[noreturn]] static void relay(const struct hf_dev *d, uint32_t n, int listener, int lifeline)
{
    struct sockaddr_in target = loopback(hf_dev_port(d, n, HF_DEV_PEER));
    struct pollfd events[] = {{.fd = STDIN_FILENO, .events = POLLIN}, {.fd = STDOUT_FILENO, .events = POLLIN}};

    /* The relay must hold neither the caller's output nor the lock of the directory. */
    if (setsid() < 0 || dup2(lifeline, STDIN_FILENO) < 0 || dup2(listener, STDOUT_FILENO) < 0 ||
        dup2(lifeline, STDERR_FILENO) < 0)
        _exit(HF_TOOL_FAILED);
    closefrom(STDERR_FILENO + 1);
    while (poll(events, 2, -1) > 0 && events[0].revents == 0) {
        int other = accept(events[1].fd, NULL, NULL), node = socket(AF_INET, SOCK_STREAM, 0);

        if (other >= 0 && node >= 0 && connect(node, (struct sockaddr *)&target, sizeof target) == 0) {
            start_direction(other, node, d->delays_ms[n]);
            start_direction(node, other, 0);
        }
        if (other >= 0)
            close(other);
        if (node >= 0)
            close(node);
    }
    _exit(HF_TOOL_OK);
}

int hf_dev_start_relay(const struct hf_dev *d, uint32_t n)
{
    uint32_t port = hf_dev_port(d, n, HF_DEV_RELAY);
    struct sockaddr_in address = loopback(port);
    uint64_t end = hf_tool_now_ms() + PORT_PATIENCE_MS;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0), lifeline[2] = {-1, -1};
    pid_t pid = -1;

    /* After a restart, the previous relay ends slightly later than its node. */
    while (!hf_dev_is_port_free(port) && hf_tool_now_ms() < end)
        hf_dev_wait_a_moment();
    if (listener >= 0 && setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
        bind(listener, (struct sockaddr *)&address, sizeof address) == 0 && listen(listener, SOMAXCONN) == 0 &&
        pipe(lifeline) == 0)
        pid = fork();
    if (pid == 0)
        relay(d, n, listener, lifeline[0]);
    if (pid < 0)
        hf_dev_fail(d, "cannot start the relay of node %u on port %u: %s", n, port,
                    hf_strerror(hf_err_from_errno(errno)));
    if (listener >= 0)
        close(listener);
    if (lifeline[0] >= 0)
        close(lifeline[0]);
    if (pid < 0 && lifeline[1] >= 0)
        close(lifeline[1]);
    return pid < 0 ? -1 : lifeline[1];
}
