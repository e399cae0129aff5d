/* network.c: names and sockets. See reach.h. */
#include "reach/reach.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

bool hf_reach_start_thread(pthread_t *thread, void *(*run)(void *arg), void *arg)
{
    sigset_t all, before;
    int rc;

    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    rc = pthread_create(thread, NULL, run, arg);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return rc == 0;
}

struct lookup {
    atomic_int n_users;
    int rc;
    struct addrinfo *found;
    char host[HF_REACH_SERVER_SIZE];
};

static void release(struct lookup *l)
{
    if (atomic_fetch_sub(&l->n_users, 1) != 1)
        return;
    if (l->found)
        freeaddrinfo(l->found);
    free(l);
}

static int resolve(const char *host, int flags, struct addrinfo **found)
{
    return getaddrinfo(host, NULL, &(struct addrinfo){.ai_socktype = SOCK_STREAM, .ai_flags = flags}, found);
}

static void *run_lookup(void *arg)
{
    struct lookup *l = arg;

    l->rc = resolve(l->host, 0, &l->found);
    release(l);
    return NULL;
}

static bool join(pthread_t thread, uint64_t limit_ms, const struct hf_reach_interrupt *interrupt)
{
    for (uint64_t ms = 0; ms < limit_ms && !hf_reach_is_interrupted(interrupt); ms += HF_REACH_INTERRUPT_MS) {
        struct timespec until;

        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_nsec += HF_REACH_INTERRUPT_MS * 1000000L;
        until.tv_sec += until.tv_nsec / 1000000000;
        until.tv_nsec %= 1000000000;
        if (pthread_timedjoin_np(thread, NULL, &until) == 0)
            return true;
    }
    return false;
}

/* getaddrinfo_a() does not suit: after fork(), it waits for the threads of the parent. */
int hf_reach_look_up(const char *host, uint64_t limit_ms, const struct hf_reach_interrupt *interrupt,
                     struct addrinfo **found)
{
    struct lookup *l;
    pthread_t thread;
    int rc = EAI_AGAIN;

    if (resolve(host, AI_NUMERICHOST, found) == 0)
        return 0;
    l = calloc(1, sizeof *l);
    if (!l)
        return EAI_MEMORY;
    atomic_init(&l->n_users, 2);
    snprintf(l->host, sizeof l->host, "%s", host);
    if (!hf_reach_start_thread(&thread, run_lookup, l)) {
        free(l);
        return resolve(host, 0, found);
    }
    if (join(thread, limit_ms, interrupt)) {
        rc = l->rc;
        *found = l->found;
        l->found = NULL;
    } else {
        pthread_detach(thread);
    }
    release(l);
    return rc;
}

void hf_reach_keep_alive(int fd)
{
    const int on = 1, interval_s = 5, probes = 6;

    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &interval_s, sizeof interval_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}
