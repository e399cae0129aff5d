/* relay.c: the fallback network where namespaces are not permitted. All nodes are on loopback, and each node's
 * advertised peer address is a relay in the harness. A relay identifies the connecting node (the socket's owner, in
 * /proc), so each direction of a stream can be stalled, delayed or throttled separately. All relays run in one
 * thread. That is too slow for the connections of several shards, so with --shards the nodes bypass the relays. */
#include "jepsen/run.h"

#include "base/mem.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define STREAMS_MAX 256u
#define CHUNK       65536u

struct way {
    uint8_t *data; /* CHUNK bytes */
    size_t from, to;
    int64_t due;             /* nothing goes on before */
    unsigned source, target; /* indexes of nodes */
};

struct stream {
    int fd[2];         /* the dialer's, the target's; -1: free place */
    struct way way[2]; /* way[0]: from fd[0] to fd[1] */
};

struct hj_relays {
    struct hj_cluster *cluster;
    pthread_t thread;
    pthread_mutex_t lock; /* of cut */
    atomic_bool is_over;
    bool cut[HJ_NODES_MAX][HJ_NODES_MAX];
    struct quality {
        unsigned delay_ms, jitter_ms, bytes_per_ms; /* 0: as it is */
    } quality[HJ_NODES_MAX];                        /* of what the node sends and gets */
    struct hf_prng rng;
    int listeners[HJ_NODES_MAX], ports[HJ_NODES_MAX];
    struct stream streams[STREAMS_MAX];
};

/* A listener on a port that the kernel does not give to outgoing connections. */
static int listen_somewhere(int *port, unsigned *next)
{
    for (unsigned tries = 0; tries < 2000; tries++) {
        struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), on = 1;

        *port = 11000 + (int)((*next)++ % 20000);
        at.sin_port = htons((uint16_t)*port);
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
        if (bind(fd, (struct sockaddr *)&at, sizeof at) == 0 && listen(fd, 64) == 0)
            return fd;
        close(fd);
    }
    return -1;
}

static bool owns_socket(pid_t pid, const char *wanted)
{
    char path[64], link[64];
    DIR *dir;
    struct dirent *entry;
    bool found = false;

    snprintf(path, sizeof path, "/proc/%d/fd", (int)pid);
    dir = opendir(path);
    while (dir && !found && (entry = readdir(dir)) != NULL) {
        ssize_t n = readlinkat(dirfd(dir), entry->d_name, link, sizeof link - 1);

        if (n > 0) {
            link[n] = 0;
            found = strcmp(link, wanted) == 0;
        }
    }
    if (dir)
        closedir(dir);
    return found;
}

/* Which node owns the socket from this port to ours; n: nobody that we know. */
static unsigned dialer(struct hj_relays *r, unsigned port, unsigned our_port)
{
    FILE *f = fopen("/proc/net/tcp", "r");
    char line[512], inode[64] = "";

    while (f && fgets(line, sizeof line, f)) {
        unsigned local, remote;
        unsigned long number;

        if (sscanf(line, "%*s %*8x:%x %*8x:%x %*s %*s %*s %*s %*s %*s %lu", &local, &remote, &number) == 3 &&
            local == port && remote == our_port)
            snprintf(inode, sizeof inode, "socket:[%lu]", number);
    }
    if (f)
        fclose(f);
    for (unsigned i = 0; *inode && i < r->cluster->n; i++) {
        pid_t pid = r->cluster->nodes[i].pid;

        if (pid && owns_socket(pid, inode))
            return i;
    }
    return r->cluster->n;
}

static void close_stream(struct stream *s)
{
    for (unsigned i = 0; i < 2; i++) {
        close(s->fd[i]);
        s->fd[i] = -1;
        hf_free(s->way[i].data);
        s->way[i].data = NULL;
    }
}

static void accept_stream(struct hj_relays *r, unsigned to)
{
    struct sockaddr_in from, at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof from;
    int fd = accept4(r->listeners[to], (struct sockaddr *)&from, &len, SOCK_CLOEXEC | SOCK_NONBLOCK), real, on = 1;
    struct stream *s = NULL;
    unsigned source;

    if (fd < 0)
        return;
    source = dialer(r, ntohs(from.sin_port), (unsigned)r->ports[to]);
    for (unsigned i = 0; i < STREAMS_MAX && !s; i++)
        if (r->streams[i].fd[0] < 0)
            s = &r->streams[i];
    real = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    at.sin_port = htons((uint16_t)r->cluster->nodes[to].peer_port);
    /* On loopback a connection is made or refused at once. */
    if (source == r->cluster->n || !s || connect(real, (struct sockaddr *)&at, sizeof at) != 0) {
        close(fd);
        close(real);
        return;
    }
    fcntl(real, F_SETFL, O_NONBLOCK);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(real, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    *s =
        (struct stream){{fd, real}, {{hf_malloc(CHUNK), 0, 0, 0, source, to}, {hf_malloc(CHUNK), 0, 0, 0, to, source}}};
}

/* When a piece that has just arrived goes on. */
static int64_t due_of(struct hj_relays *r, const struct way *w, const struct quality *quality, size_t n)
{
    int64_t due = hj_now();

    for (unsigned i = 0; i < 2; i++) {
        const struct quality *q = &quality[i ? w->target : w->source];

        if (q->delay_ms)
            due += 1000000 * (int64_t)(q->delay_ms + hf_prng_below(&r->rng, q->jitter_ms + 1));
        if (q->bytes_per_ms)
            due += 1000000 * (int64_t)(n / q->bytes_per_ms);
    }
    return due;
}

/* False when the stream is over. */
static bool move(struct hj_relays *r, struct stream *s, unsigned i, const struct quality *quality, short source_events,
                 short sink_events)
{
    struct way *w = &s->way[i];
    ssize_t n;

    if (w->from == w->to && (source_events & (POLLIN | POLLHUP | POLLERR))) {
        n = recv(s->fd[i], w->data, CHUNK, 0);
        if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
            return false;
        w->from = 0;
        w->to = n > 0 ? (size_t)n : 0;
        w->due = due_of(r, w, quality, w->to);
        sink_events = POLLOUT;
    }
    if (w->from < w->to && w->due <= hj_now() && (sink_events & (POLLOUT | POLLHUP | POLLERR))) {
        n = send(s->fd[!i], w->data + w->from, w->to - w->from, MSG_NOSIGNAL);
        if (n < 0 && errno != EAGAIN && errno != EINTR)
            return false;
        w->from += n > 0 ? (size_t)n : 0;
    }
    return true;
}

static void *run_relays(void *arg)
{
    struct hj_relays *r = arg;
    struct pollfd fds[HJ_NODES_MAX + STREAMS_MAX * 2];

    while (!r->is_over) {
        bool cut[HJ_NODES_MAX][HJ_NODES_MAX];
        struct quality quality[HJ_NODES_MAX];
        unsigned n = r->cluster->n, at;
        int wait = 20;

        pthread_mutex_lock(&r->lock);
        memcpy(cut, r->cut, sizeof cut);
        memcpy(quality, r->quality, sizeof quality);
        pthread_mutex_unlock(&r->lock);
        for (unsigned i = 0; i < n; i++)
            fds[i] = (struct pollfd){.fd = r->listeners[i], .events = POLLIN};
        at = n;
        for (unsigned i = 0; i < STREAMS_MAX; i++) {
            struct stream *s = &r->streams[i];
            short events[2] = {0, 0};

            for (unsigned w = 0; s->fd[0] >= 0 && w < 2; w++) {
                if (cut[s->way[w].source][s->way[w].target])
                    continue;
                if (s->way[w].from == s->way[w].to)
                    events[w] |= POLLIN;
                else if (s->way[w].due <= hj_now())
                    events[!w] |= POLLOUT;
                else
                    wait = 1;
            }
            for (unsigned w = 0; w < 2; w++)
                /* Without events a socket is left out: an error on it would wake us for ever. */
                fds[at++] = (struct pollfd){.fd = events[w] ? s->fd[w] : -1, .events = events[w]};
        }
        if (poll(fds, at, wait) < 0)
            continue;
        for (unsigned i = 0; i < STREAMS_MAX; i++) {
            struct stream *s = &r->streams[i];

            for (unsigned w = 0; s->fd[0] >= 0 && w < 2; w++)
                if (!cut[s->way[w].source][s->way[w].target] &&
                    !move(r, s, w, quality, fds[n + i * 2 + w].revents, fds[n + i * 2 + !w].revents)) {
                    close_stream(s);
                    break;
                }
        }
        for (unsigned i = 0; i < n; i++)
            if (fds[i].revents & POLLIN)
                accept_stream(r, i);
    }
    return NULL;
}

bool hj_relays_open(struct hj_cluster *c)
{
    struct hj_relays *r = hf_calloc(1, sizeof *r);
    struct hf_buf peers = {0};
    unsigned next = (unsigned)getpid() * 37;

    c->relays = r;
    r->cluster = c;
    hf_prng_seed(&r->rng, c->o->seed);
    pthread_mutex_init(&r->lock, NULL);
    for (unsigned i = 0; i < STREAMS_MAX; i++)
        r->streams[i].fd[0] = r->streams[i].fd[1] = -1;
    for (unsigned i = 0; i < c->n; i++) {
        struct hj_node *node = &c->nodes[i];
        int a, b, k, m;

        snprintf(node->host, sizeof node->host, "127.0.0.1");
        a = listen_somewhere(&node->port, &next);
        b = listen_somewhere(&node->peer_port, &next);
        k = listen_somewhere(&node->kafka_port, &next);
        m = listen_somewhere(&node->cluster_port, &next);
        r->listeners[i] = listen_somewhere(&r->ports[i], &next);
        if (a < 0 || b < 0 || k < 0 || m < 0 || r->listeners[i] < 0)
            return false;
        close(a);
        close(b);
        close(k);
        close(m);
        if (!node->is_joined)
            hf_buf_printf(&peers, "%s%u=127.0.0.1:%d", i ? "," : "", i + 1,
                          c->o->shards ? node->peer_port : r->ports[i]);
    }
    hf_buf_put_u8(&peers, 0);
    c->peers = hf_strdup((char *)peers.data);
    hf_buf_free(&peers);
    return pthread_create(&r->thread, NULL, run_relays, r) == 0;
}

void hj_relays_close(struct hj_cluster *c)
{
    struct hj_relays *r = c->relays;

    r->is_over = true;
    pthread_join(r->thread, NULL);
    for (unsigned i = 0; i < STREAMS_MAX; i++)
        if (r->streams[i].fd[0] >= 0)
            close_stream(&r->streams[i]);
    for (unsigned i = 0; i < c->n; i++)
        close(r->listeners[i]);
    pthread_mutex_destroy(&r->lock);
    hf_free(r);
    c->relays = NULL;
}

void hj_relays_link(struct hj_cluster *c, unsigned from, unsigned to, bool cut)
{
    pthread_mutex_lock(&c->relays->lock);
    c->relays->cut[from][to] = cut;
    pthread_mutex_unlock(&c->relays->lock);
}

void hj_relays_degrade(struct hj_cluster *c, unsigned node, unsigned delay_ms, unsigned jitter_ms,
                       unsigned bytes_per_ms)
{
    pthread_mutex_lock(&c->relays->lock);
    c->relays->quality[node] = (struct quality){delay_ms, jitter_ms, bytes_per_ms};
    pthread_mutex_unlock(&c->relays->lock);
}
