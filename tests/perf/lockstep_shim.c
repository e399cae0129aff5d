/* lockstep_shim.c: an LD_PRELOAD library that makes an unmodified server deterministic. See lockstep.py.
 *
 * One thread runs at a time, until it waits. When all threads wait, the node's turn ends: it writes its number of
 * allocations to standard input, which is a socket, and reads the next `struct turn` from it. Time advances only
 * between turns. Callgrind does not count the scheduling.
 *
 *   HF_LOCKSTEP_SEED       determines the result of getrandom
 *   HF_LOCKSTEP_UNCOUNTED  a pattern for fnmatch; threads that take such a name are not counted */
#include <dlfcn.h>
#include <errno.h>
#include <fnmatch.h>
#include <linux/futex.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#ifdef HF_LOCKSTEP_COUNTED
#include <valgrind/callgrind.h>
#else
#define CALLGRIND_TOGGLE_COLLECT
#define CALLGRIND_ZERO_STATS
#define CALLGRIND_DUMP_STATS
#endif

#define THREADS_MAX 128
#define SECOND_NS   UINT64_C(1000000000)
#define NEVER       UINT64_MAX

/* Defines a function of the C library, without the attributes and transparent unions of its declaration. */
#define REPLACE(type, name, ...)                                                                                       \
    type replaced_##name(__VA_ARGS__) __asm__(#name);                                                                  \
    type replaced_##name(__VA_ARGS__)
#define ORIGINAL(name) ((typeof(replaced_##name) *)dlsym(RTLD_NEXT, #name))

enum action { ACTION_RUN, ACTION_BEGIN_COUNT, ACTION_END_COUNT };

struct turn {
    uint64_t step_ns, action;
};

struct thread {
    pthread_t id;
    void *(*run)(void *arg); /* NULL after it has returned */
    void *arg;
    /* Any of these three ends a wait. */
    const void *object;
    uint64_t due_ns;
    int epoll_fd;
    atomic_int may_run;
};

static struct thread threads[THREADS_MAX], *current = threads;
static size_t n_threads = 1;
static uint64_t now_ns = 1700000000 * SECOND_NS; /* of all clocks */
static uint64_t n_allocations;
static thread_local bool is_uncounted;

static void toggle_count(void)
{
    if (!is_uncounted) {
        CALLGRIND_TOGGLE_COLLECT;
    }
}

REPLACE(int, pthread_setname_np, pthread_t id, const char *name)
{
    const char *pattern = getenv("HF_LOCKSTEP_UNCOUNTED");

    if (pattern != NULL && fnmatch(pattern, name, FNM_EXTMATCH) == 0) {
        toggle_count();
        is_uncounted = true;
    }
    return ORIGINAL(pthread_setname_np)(id, name);
}

/* ---- scheduling ------------------------------------------------------------------------------------ */

static void await_turn(void)
{
    struct turn turn;

    if (write(STDIN_FILENO, &n_allocations, sizeof n_allocations) != sizeof n_allocations ||
        read(STDIN_FILENO, &turn, sizeof turn) != sizeof turn)
        exit(0);
    now_ns += turn.step_ns;
    if (turn.action == ACTION_BEGIN_COUNT) {
        n_allocations = 0;
        CALLGRIND_ZERO_STATS;
    } else if (turn.action == ACTION_END_COUNT) {
        CALLGRIND_DUMP_STATS;
    }
}

static struct thread *find_ready(void)
{
    for (size_t i = 1; i <= n_threads; i++) {
        struct thread *t = &threads[((size_t)(current - threads) + i) % n_threads];

        if (t->due_ns <= now_ns ||
            (t->epoll_fd >= 0 && poll(&(struct pollfd){.fd = t->epoll_fd, .events = POLLIN}, 1, 0) == 1))
            return t;
    }
    return NULL;
}

static void run_next(const void *object, uint64_t due_ns, int epoll_fd)
{
    struct thread *next;

    current->object = object;
    current->due_ns = due_ns;
    current->epoll_fd = epoll_fd;
    while ((next = find_ready()) == NULL)
        await_turn();
    current = next;
    atomic_store(&next->may_run, 1);
    syscall(SYS_futex, &next->may_run, FUTEX_WAKE_PRIVATE, 1);
}

static void suspend(struct thread *self)
{
    while (atomic_exchange(&self->may_run, 0) == 0)
        syscall(SYS_futex, &self->may_run, FUTEX_WAIT_PRIVATE, 0, NULL);
}

static void wait_for(const void *object, uint64_t due_ns, int epoll_fd)
{
    struct thread *self = current;

    toggle_count();
    run_next(object, due_ns, epoll_fd);
    suspend(self);
    toggle_count();
}

static int wake(const void *object)
{
    toggle_count();
    for (size_t i = 0; i < n_threads; i++)
        if (threads[i].object == object)
            threads[i].due_ns = 0;
    toggle_count();
    return 0;
}

static void *run_thread(void *arg)
{
    struct thread *self = arg;
    void *result;

    suspend(self);
    result = self->run(self->arg);
    self->run = NULL;
    wake(self);
    toggle_count();
    run_next(NULL, NEVER, -1);
    return result;
}

REPLACE(int, pthread_create, pthread_t *id, const pthread_attr_t *attributes, void *(*run)(void *), void *arg)
{
    struct thread *t = &threads[n_threads];

    if (n_threads++ == THREADS_MAX || ORIGINAL(pthread_create)(id, attributes, run_thread, t) != 0)
        abort();
    t->id = *id;
    t->run = run;
    t->arg = arg;
    return 0;
}

REPLACE(int, pthread_join, pthread_t id, void **result)
{
    for (size_t i = 1; i < n_threads; i++)
        if (threads[i].run != NULL && pthread_equal(threads[i].id, id))
            wait_for(&threads[i], NEVER, -1);
    return ORIGINAL(pthread_join)(id, result);
}

static uint64_t ns_of(const struct timespec *t)
{
    return (uint64_t)t->tv_sec * SECOND_NS + (uint64_t)t->tv_nsec;
}

REPLACE(int, pthread_cond_timedwait, const pthread_cond_t *cond, pthread_mutex_t *mutex, const struct timespec *due)
{
    uint64_t due_ns = due != NULL ? ns_of(due) : NEVER;

    pthread_mutex_unlock(mutex);
    wait_for(cond, due_ns, -1);
    pthread_mutex_lock(mutex);
    return due_ns <= now_ns ? ETIMEDOUT : 0;
}

REPLACE(int, pthread_cond_wait, const pthread_cond_t *cond, pthread_mutex_t *mutex)
{
    return replaced_pthread_cond_timedwait(cond, mutex, NULL);
}

REPLACE(int, pthread_cond_signal, const pthread_cond_t *cond)
{
    return wake(cond);
}

REPLACE(int, pthread_cond_broadcast, const pthread_cond_t *cond)
{
    return wake(cond);
}

REPLACE(int, sem_wait, sem_t *semaphore)
{
    while (sem_trywait(semaphore) != 0)
        wait_for(semaphore, NEVER, -1);
    return 0;
}

REPLACE(int, sem_post, sem_t *semaphore)
{
    wake(semaphore);
    return ORIGINAL(sem_post)(semaphore);
}

REPLACE(int, epoll_wait, int fd, struct epoll_event *events, int n, int timeout_ms)
{
    wait_for(NULL, timeout_ms < 0 ? NEVER : now_ns + (uint64_t)timeout_ms * 1000000, fd);
    return (int)syscall(SYS_epoll_pwait, fd, events, n, 0, NULL, 0);
}

REPLACE(int, epoll_pwait, int fd, struct epoll_event *events, int n, int timeout_ms, ...)
{
    return replaced_epoll_wait(fd, events, n, timeout_ms);
}

/* ---- time and chance ------------------------------------------------------------------------------- */

REPLACE(int, nanosleep, const struct timespec *duration, ...)
{
    wait_for(NULL, now_ns + ns_of(duration), -1);
    return 0;
}

REPLACE(int, clock_gettime, clockid_t clock, struct timespec *t)
{
    (void)clock;
    *t = (struct timespec){.tv_sec = (time_t)(now_ns / SECOND_NS), .tv_nsec = (long)(now_ns % SECOND_NS)};
    return 0;
}

/* The timers that preempt SQL statements measure real processor time. */
REPLACE(int, timer_settime, void)
{
    return 0;
}

REPLACE(int, fsync, void)
{
    return 0;
}

REPLACE(int, fdatasync, void)
{
    return 0;
}

REPLACE(ssize_t, getrandom, uint8_t *out, size_t n, ...)
{
    static unsigned state;
    const char *seed = state == 0 ? getenv("HF_LOCKSTEP_SEED") : NULL;

    if (seed != NULL)
        state = (unsigned)strtoul(seed, NULL, 10);
    for (size_t i = 0; i < n; i++)
        out[i] = (uint8_t)rand_r(&state);
    return (ssize_t)n;
}

/* ---- sockets --------------------------------------------------------------------------------------- */

/* A TCP port becomes a Unix socket of that name in the working directory. Such a socket is readable as soon as a write
 * returns, whereas the kernel may deliver a TCP segment later. */
static int call_with_port(long call, int fd, const struct sockaddr_in *address, socklen_t len)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};

    if (address->sin_family != AF_INET)
        return (int)syscall(call, fd, address, len);
    snprintf(name.sun_path, sizeof name.sun_path, "%u", (unsigned)ntohs(address->sin_port));
    return (int)syscall(call, fd, &name, sizeof name);
}

REPLACE(int, socket, int domain, int type, ...)
{
    return (int)syscall(SYS_socket, domain == AF_INET ? AF_UNIX : domain, type, 0);
}

REPLACE(int, bind, int fd, const struct sockaddr_in *address, socklen_t len)
{
    return call_with_port(SYS_bind, fd, address, len);
}

REPLACE(int, connect, int fd, const struct sockaddr_in *address, socklen_t len)
{
    return call_with_port(SYS_connect, fd, address, len);
}

REPLACE(int, setsockopt, void)
{
    return 0;
}

REPLACE(int, getpeername, int fd, struct sockaddr_in *address, socklen_t *len)
{
    *address = (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons((uint16_t)fd), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    *len = sizeof *address;
    return 0;
}

REPLACE(int, getsockname, int fd, struct sockaddr_in *address, socklen_t *len)
{
    return replaced_getpeername(fd, address, len);
}

/* ---- allocations ----------------------------------------------------------------------------------- */

/* dlsym allocates, so these use the other names of glibc's functions. */
void *original_malloc(size_t size) __asm__("__libc_malloc");
void *original_calloc(size_t n, size_t size) __asm__("__libc_calloc");
void *original_realloc(void *block, size_t size) __asm__("__libc_realloc");

REPLACE(void *, malloc, size_t size)
{
    n_allocations++;
    return original_malloc(size);
}

REPLACE(void *, calloc, size_t n, size_t size)
{
    n_allocations++;
    return original_calloc(n, size);
}

REPLACE(void *, realloc, void *block, size_t size)
{
    n_allocations++;
    return original_realloc(block, size);
}
