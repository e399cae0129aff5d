/* pool.c: see pool.h. The thread only posts commands and never waits for a node, so a frozen node delays no other
 * socket. A call wakes it only if a duty is due before it would wake anyway. It ends with the last socket. */
#include "extension/pool.h"

#include "base/util.h"

#include <stdlib.h>
#include <time.h>

#define NEVER UINT64_MAX

static struct {
    struct pooled *sockets;   /* the newest comes first */
    struct pooled *inherited; /* from the parent, whose other threads may have been changing them */
    size_t n_idle;
    uint64_t last_id, generation;
    bool has_handlers, has_thread, is_stopped;
    uint64_t wake_ms;
    pthread_cond_t wake;
} pool = {.wake = PTHREAD_COND_INITIALIZER};

/* ---- duties -------------------------------------------------------------------------------------------- */

static uint64_t next_duty_ms(const struct pooled *p)
{
    uint64_t at_ms = p->holds != HOLDS_NOTHING ? p->due_ms : NEVER;

    if (p->use == SOCKET_PARKED)
        return p->idle_since_ms + POOL_PARKED_MS;
    if (p->turn_until_ms != 0)
        at_ms = hf_min_u64(at_ms, p->turn_until_ms);
    return p->use == SOCKET_IDLE ? hf_min_u64(at_ms, p->idle_since_ms + POOL_IDLE_MS) : at_ms;
}

/* What the node has taken away is not requested again, so its time limits hold. */
static void renew_or_end(struct pooled *p, uint64_t now_ms)
{
    struct channel *c = &p->channel;

    p->due_ms = now_ms + p->login->cluster->renewal_ms;
    if (c->n_posted != 0)
        return;
    if (c->was_refused && p->holds != HOLDS_UNUSED_SNAPSHOT)
        p->holds = p->holds == HOLDS_LOCK ? HOLDS_SNAPSHOT : HOLDS_NOTHING;
    if (p->use == SOCKET_IDLE && p->holds == HOLDS_SNAPSHOT && now_ms >= p->kept_until_ms)
        p->holds = HOLDS_UNUSED_SNAPSHOT;
    c->was_refused = false;
    if (p->holds == HOLDS_LOCK) {
        channel_post(c, WORDS(W("SQL.PAGES"), W("LOCK"), W(p->database), VERSION(&p->version), W("0"), W("0")));
    } else if (p->holds == HOLDS_SNAPSHOT) {
        channel_post(c, WORDS(W("SQL.PAGES"), W("READ"), W(p->database), VERSION(&p->version)));
    } else if (p->holds == HOLDS_UNUSED_SNAPSHOT) {
        channel_post(c, WORDS(W("SQL.PAGES"), W("END"), W(p->database)));
        p->holds = HOLDS_NOTHING;
    }
}

void pool_return_turn(struct pooled *p)
{
    if (p->turn_until_ms != 0)
        channel_post(&p->channel, WORDS(W("SQL.PAGES"), W("UNLOCK"), W(p->database)));
    p->turn_until_ms = 0;
}

/* Returns false if the socket is of no further use. */
static bool do_duties(struct pooled *p, uint64_t now_ms)
{
    if ((p->use == SOCKET_IDLE && now_ms >= p->idle_since_ms + POOL_IDLE_MS) || !channel_check(&p->channel))
        return false;
    if (p->holds != HOLDS_NOTHING && now_ms >= p->due_ms)
        renew_or_end(p, now_ms);
    if (now_ms >= p->turn_until_ms)
        pool_return_turn(p);
    return channel_check(&p->channel);
}

/* Returns the time of the next duty. It may free an idle socket. */
static uint64_t attend(struct pooled *p, uint64_t now_ms)
{
    if (p->use == SOCKET_BUSY)
        return NEVER;
    if (now_ms < next_duty_ms(p) || (p->use != SOCKET_PARKED && do_duties(p, now_ms)))
        return next_duty_ms(p);
    channel_disconnect(&p->channel);
    p->holds = HOLDS_NOTHING;
    p->turn_until_ms = 0;
    if (p->use == SOCKET_IDLE)
        pool_drop(p);
    return NEVER;
}

static void *run_thread(void *arg)
{
    (void)pthread_setname_np(pthread_self(), "holdfast");
    client_lock();
    while (pool.sockets && !pool.is_stopped) {
        uint64_t now_ms = client_now_ms();
        struct timespec until;

        if (pool.wake_ms <= now_ms) /* postponing it would make every commit wake the thread */
            pool.wake_ms = now_ms + POOL_IDLE_MS;
        for (struct pooled *p = pool.sockets, *next; p; p = next) {
            next = p->next;
            pool.wake_ms = hf_min_u64(pool.wake_ms, attend(p, now_ms));
        }
        until = (struct timespec){(time_t)(pool.wake_ms / 1000), (long)(pool.wake_ms % 1000 * 1000000)};
        if (pool.sockets)
            (void)pthread_cond_clockwait(&pool.wake, &client_mutex, CLOCK_MONOTONIC, &until);
    }
    pool.has_thread = false;
    client_unlock();
    return arg;
}

/* If no thread can be started, the duties are done only at the end of calls. */
static void wake_at(uint64_t at_ms)
{
    pthread_t thread;

    if (!pool.has_thread && !pool.is_stopped) {
        pool.has_thread = hf_reach_start_thread(&thread, run_thread, NULL);
        if (pool.has_thread)
            pthread_detach(thread);
    } else if (at_ms < pool.wake_ms) {
        pool.wake_ms = at_ms;
        pthread_cond_signal(&pool.wake);
    }
}

/* ---- sockets ------------------------------------------------------------------------------------------- */

struct pooled *pool_add(struct login *login, uint32_t node, const struct hf_reach_interrupt *interrupt)
{
    struct pooled *p = malloc(sizeof *p);

    if (!p)
        return NULL;
    *p = (struct pooled){.next = pool.sockets, .id = ++pool.last_id, .login = login, .node = node};
    p->channel = (struct channel){.fd = -1, .interrupt = interrupt};
    login->n_users++;
    pool.sockets = p;
    return p;
}

void pool_drop(struct pooled *p)
{
    struct pooled **at = &pool.sockets;

    while (*at && *at != p)
        at = &(*at)->next;
    if (!*at) /* a signal handler has called fork() */
        return;
    *at = p->next;
    pool.n_idle -= p->use == SOCKET_IDLE;
    p->login->n_users--;
    channel_free(&p->channel);
    free(p);
}

struct pooled *pool_borrow(const struct login *login, uint32_t node, uint64_t last)
{
    struct pooled *best = NULL;

    for (struct pooled *p = pool.sockets; p && !(best && best->id == last); p = p->next) {
        if (p->use != SOCKET_IDLE || p->login != login)
            continue;
        if (p->turn_until_ms != 0 ? p->id != last : node != NODE_NONE && p->node != node)
            continue;
        if (!best || p->id == last)
            best = p;
    }
    if (best) {
        best->use = SOCKET_BUSY;
        pool.n_idle--;
    }
    return best;
}

static void drop_oldest(void)
{
    struct pooled *oldest = NULL;

    for (struct pooled *p = pool.sockets; p; p = p->next)
        if (p->use == SOCKET_IDLE && (!oldest || p->idle_since_ms <= oldest->idle_since_ms))
            oldest = p;
    if (oldest)
        pool_drop(oldest);
}

void pool_release(struct pooled *p, enum socket_use use)
{
    uint64_t now_ms = client_now_ms();

    if (use == SOCKET_IDLE) {
        if (pool.n_idle == POOL_IDLE_MAX)
            drop_oldest();
        pool.n_idle++;
        channel_trim(&p->channel);
    }
    p->use = use;
    p->idle_since_ms = now_ms;
    p->channel.interrupt = NULL;
    wake_at(attend(p, now_ms));
}

void pool_avoid(struct cluster *cluster, uint32_t node)
{
    cluster_avoid(cluster, node);
    for (struct pooled *p = pool.sockets, *next; p; p = next) {
        next = p->next;
        if (p->use == SOCKET_IDLE && p->login->cluster == cluster && p->node == node)
            pool_drop(p);
    }
}

bool pool_has_lock(const struct login *login, const char *database)
{
    const struct pooled *p = pool.sockets;

    while (p && !(p->use == SOCKET_RESERVED && p->login == login && p->holds == HOLDS_LOCK &&
                  strcmp(p->database, database) == 0))
        p = p->next;
    return p != NULL;
}

/* ---- fork and exit ------------------------------------------------------------------------------------- */

static void before_fork(void)
{
    secure_lock();
    client_lock();
}

static void after_fork(void)
{
    client_unlock();
    secure_unlock();
}

/* R718. An inherited socket would keep the parent's lock after the parent's death. */
static void in_child(void)
{
    while (pool.sockets) {
        struct pooled *p = pool.sockets;

        channel_disconnect(&p->channel);
        pool.sockets = p->next;
        p->next = pool.inherited;
        pool.inherited = p;
    }
    pool.n_idle = 0;
    pool.generation++;
    pool.has_thread = false;
    (void)pthread_cond_init(&pool.wake, NULL);
    after_fork();
}

static void install_handlers(void)
{
    pool.has_handlers = pthread_atfork(before_fork, after_fork, in_child) == 0;
}

bool pool_init(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    return pthread_once(&once, install_handlers) == 0 && pool.has_handlers;
}

uint64_t pool_generation(void)
{
    return pool.generation;
}

struct pooled *pool_stop(void)
{
    pool.is_stopped = true;
    return pool.sockets;
}

bool pool_is_stopped(void)
{
    return pool.is_stopped;
}
