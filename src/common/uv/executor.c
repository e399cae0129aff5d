/* executor.c: worker threads for operations that may block, such as journal writes and SQLite calls.
 *
 * submit appends a job to the thread's queue under its mutex, and signals the thread only if it is waiting. The thread
 * takes the whole queue at once and runs the jobs in order. It returns each finished job immediately through the done
 * list of the job's executor, under the env's lock (see struct uv_env), and wakes the loop only if it is asleep. */
#include "base/open.h"
#include "base/payer.h"
#include "base/worker.h"
#include "uv/internal.h"

#include <errno.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

/* A ninth of the weight of other threads (sched(7)): background work uses the time that they leave, and still makes
 * progress if they leave none. */
#define BACKGROUND_NICE 10

/* A script can use 2 MiB, which is the default under `ulimit -s unlimited` on amd64. */
#define STACK_BYTES (8u << 20)
/* For threads that run users' SQL; engine/memory.c gives the reason. Only the part in use takes memory. */
#define SQL_STACK_BYTES (256u << 20)
#define GUARD_BYTES     (64u << 10)

/* The threads that differ from the first row. */
static const struct kind {
    const char *name;
    size_t stack_bytes;
    int nice;
    bool is_shared; /* by all executors of this name in an env */
} kinds[] = {
    {"", STACK_BYTES, 0, false},
    {HF_THREAD_FILES, STACK_BYTES, 0, true},
    {HF_THREAD_EXTERNAL, STACK_BYTES, 0, true},
    {"hf-sql", SQL_STACK_BYTES, 0, false},
    {"hf-sql-read", SQL_STACK_BYTES, 0, false},
    {"hf-sql-long", SQL_STACK_BYTES, BACKGROUND_NICE, false},
    {"hf-writer", STACK_BYTES, BACKGROUND_NICE, false}, /* if it lags, the leader slows down */
    {"hf-rewrite", STACK_BYTES, BACKGROUND_NICE, false},
    {"hf-scrub", STACK_BYTES, BACKGROUND_NICE, false},
    {"hf-sizes", STACK_BYTES, BACKGROUND_NICE, false},
    {"hf-snapshot", STACK_BYTES, BACKGROUND_NICE, false},
    {"hf-snap-sync", STACK_BYTES, BACKGROUND_NICE, false},
    {"hf-rdb", STACK_BYTES, BACKGROUND_NICE, false},
    {"hf-rdb-read", STACK_BYTES, BACKGROUND_NICE, false},
    {"hf-base", STACK_BYTES, BACKGROUND_NICE, false},
    {"hf-tier-put", STACK_BYTES, BACKGROUND_NICE, false},
    {"hf-tier-del", STACK_BYTES, BACKGROUND_NICE, false},
};

struct job_list {
    struct hf_job *first, **last;
};

struct thread {
    const struct kind *kind;
    pthread_t id;
    void *stack; /* NULL = the C library has allocated it */
    char name[16];
    unsigned n_executors; /* loop thread */

    pthread_mutex_t lock; /* guards up to the next blank line */
    pthread_cond_t cond;
    struct job_list queue;
    bool is_waiting;
    bool is_closing;
};

struct hf_executor {
    struct hf_executor *next; /* in the env's list; loop thread */
    struct uv_env *e;
    struct thread *thread; /* NULL while the executor is being closed */
    struct job_list done;  /* guarded by the env's lock */
    struct job_list taken; /* loop thread: done callbacks to call */
    struct job_list late;  /* loop thread: submitted while the executor is being closed */
};

static void list_init(struct job_list *l)
{
    l->first = NULL;
    l->last = &l->first;
}

static void list_append(struct job_list *l, struct hf_job *job)
{
    job->next = NULL;
    *l->last = job;
    l->last = &job->next;
}

static struct hf_job *list_pop(struct job_list *l)
{
    struct hf_job *job = l->first;

    if (job != NULL) {
        l->first = job->next;
        if (l->first == NULL)
            l->last = &l->first;
    }
    return job;
}

/* Appends all of `from` to `to` and empties it. */
static void list_move(struct job_list *to, struct job_list *from)
{
    if (from->first == NULL)
        return;
    *to->last = from->first;
    to->last = from->last;
    list_init(from);
}

/* ---- the worker's side --------------------------------------------------------------------------- */

static void hand_back(struct hf_executor *ex, struct hf_job *job)
{
    struct uv_env *e = ex->e;
    bool wake;

    pthread_mutex_lock(&e->lock);
    list_append(&ex->done, job);
    e->n_done++;
    wake = e->asleep;
    e->asleep = false;
    pthread_mutex_unlock(&e->lock);
    if (wake)
        hf_uv_wake(e);
}

/* Returns false if the thread is closing and no job is left. */
static bool wait_for_jobs(struct thread *t, struct job_list *out)
{
    pthread_mutex_lock(&t->lock);
    while (t->queue.first == NULL && !t->is_closing) {
        t->is_waiting = true;
        pthread_cond_wait(&t->cond, &t->lock);
    }
    t->is_waiting = false;
    list_move(out, &t->queue);
    pthread_mutex_unlock(&t->lock);
    return out->first != NULL;
}

/* What these threads keep must be charged to a client, or else to the node explicitly. */
static bool serves_clients(const char *name)
{
    static const char *const prefixes[] = {"hf-sql", "hf-hrana", "hf-batches", "hf-tls", "hf-ui"};

    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++)
        if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0)
            return true;
    return false;
}

static void *worker_main(void *arg)
{
    struct thread *t = arg;
    uint32_t payer = serves_clients(t->name) ? HF_PAYER_NOBODY : HF_PAYER_NODE;
    struct job_list mine;

    hf_mem_batch(true);
    pthread_setname_np(pthread_self(), t->name);
    if (t->kind->nice != 0)
        (void)!nice(t->kind->nice); /* on Linux, of this thread only */
    hf_open_may_wait(true);
    list_init(&mine);
    while (wait_for_jobs(t, &mine)) {
        struct hf_job *job;

        while ((job = list_pop(&mine)) != NULL) {
            struct hf_executor *ex = job->executor; /* NULL for a call, which may be gone when `run` returns */

            (void)hf_payer_use(job->payer != HF_PAYER_NOBODY ? job->payer : payer);
            job->run(job);
            if (ex != NULL)
                hand_back(ex, job);
        }
    }
    hf_mem_batch(false);
    return NULL;
}

/* ---- the loop's side ----------------------------------------------------------------------------- */

/* RLIMIT_DATA counts the whole of a stack that the C library allocates, so a few idle SQL threads would take the memory
 * on which apply-memory relies. It does not count a mapping that is marked as a stack. Returns NULL without that limit.
 */
static void *map_stack(size_t bytes)
{
    struct rlimit data;
    void *stack;

    if (getrlimit(RLIMIT_DATA, &data) != 0 || data.rlim_cur == RLIM_INFINITY)
        return NULL;
    stack = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK | MAP_GROWSDOWN, -1, 0);
    if (stack == MAP_FAILED)
        return NULL;
    if (mprotect(stack, GUARD_BYTES, PROT_NONE) == 0)
        return stack;
    munmap(stack, bytes);
    return NULL;
}

static int start_thread(pthread_t *thread, void *stack, size_t stack_bytes, void *(*run)(void *arg), void *arg)
{
    pthread_attr_t attributes;
    sigset_t all, before;
    int rc;

    pthread_attr_init(&attributes);
    if (stack != NULL)
        pthread_attr_setstack(&attributes, stack, stack_bytes);
    else if (stack_bytes != 0)
        pthread_attr_setstacksize(&attributes, stack_bytes);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    rc = pthread_create(thread, &attributes, run, arg);
    pthread_attr_destroy(&attributes);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return rc == 0 ? 0 : rc == EAGAIN ? HF_E_LIMIT : hf_err_from_errno(rc);
}

int hf_uv_thread_start(pthread_t *thread, size_t stack_bytes, void *(*run)(void *arg), void *arg)
{
    return start_thread(thread, NULL, stack_bytes, run, arg);
}

uint64_t hf_uv_thread_ns(pthread_t thread)
{
    struct timespec ts;
    clockid_t clock;

    if (pthread_getcpuclockid(thread, &clock) != 0 || clock_gettime(clock, &ts) != 0)
        return 0;
    return (uint64_t)ts.tv_sec * 1000000000u + (uint64_t)ts.tv_nsec;
}

/* Returns the shared thread of this kind, if `ex` or a later executor of the list has it. */
static struct thread *find_shared(const struct hf_executor *ex, const struct kind *kind)
{
    for (; ex != NULL && kind->is_shared; ex = ex->next)
        if (ex->thread->kind == kind)
            return ex->thread;
    return NULL;
}

void hf_uv_visit_threads(struct hf_env *env, hf_uv_thread_cb *cb, void *arg)
{
    cb(arg, "hf-loop", hf_uv_thread_ns(pthread_self()));
    for (const struct hf_executor *ex = hf_uv_env_of(env)->executors; ex != NULL; ex = ex->next)
        if (find_shared(ex->next, ex->thread->kind) == NULL)
            cb(arg, ex->thread->name, hf_uv_thread_ns(ex->thread->id));
}

static const struct kind *kind_of(const char *name)
{
    for (size_t i = 1; i < sizeof kinds / sizeof *kinds; i++)
        if (strcmp(kinds[i].name, name) == 0)
            return &kinds[i];
    return &kinds[0];
}

static void free_thread(struct thread *t)
{
    if (t->stack != NULL)
        munmap(t->stack, t->kind->stack_bytes);
    pthread_cond_destroy(&t->cond);
    pthread_mutex_destroy(&t->lock);
    hf_free(t);
}

static int executor_open(struct hf_env *env, const char *name, struct hf_executor **out)
{
    struct uv_env *e = hf_uv_env_of(env);
    const struct kind *kind = kind_of(name);
    struct thread *t = find_shared(e->executors, kind);
    struct hf_executor *ex;

    if (t == NULL) {
        int rc;

        t = hf_calloc(1, sizeof *t);
        t->kind = kind;
        snprintf(t->name, sizeof t->name, "%s", name);
        pthread_mutex_init(&t->lock, NULL);
        pthread_cond_init(&t->cond, NULL);
        list_init(&t->queue);
        t->stack = map_stack(kind->stack_bytes);
        rc = start_thread(&t->id, t->stack, kind->stack_bytes, worker_main, t);
        if (rc != 0) {
            free_thread(t);
            return rc;
        }
    }
    t->n_executors++;
    ex = hf_malloc(sizeof *ex);
    *ex = (struct hf_executor){.next = e->executors, .e = e, .thread = t};
    list_init(&ex->done);
    list_init(&ex->taken);
    list_init(&ex->late);
    *out = e->executors = ex;
    return 0;
}

static void enqueue(struct thread *t, struct hf_job *job)
{
    bool wake;

    pthread_mutex_lock(&t->lock);
    list_append(&t->queue, job);
    wake = t->is_waiting;
    t->is_waiting = false; /* one signal is enough */
    pthread_mutex_unlock(&t->lock);
    if (wake)
        pthread_cond_signal(&t->cond);
}

static void executor_submit(struct hf_env *env, struct hf_executor *ex, struct hf_job *job)
{
    (void)env;
    job->executor = ex;
    if (ex->thread != NULL)
        enqueue(ex->thread, job);
    else
        list_append(&ex->late, job);
}

struct call {
    void (*run)(void *data); /* may be NULL */
    void *data;
    sem_t has_run;
};

static void call_run(struct hf_job *job)
{
    struct call *c = job->data;

    if (c->run != NULL)
        c->run(c->data);
    sem_post(&c->has_run);
}

static void executor_call(struct hf_env *env, struct hf_executor *ex, void (*run)(void *data), void *data)
{
    struct call c = {.run = run, .data = data};
    struct hf_job job = {.data = &c, .run = call_run};

    (void)env;
    sem_init(&c.has_run, 0, 0);
    enqueue(ex->thread, &job);
    while (sem_wait(&c.has_run) != 0) /* interrupted by a signal */
        continue;
    sem_destroy(&c.has_run);
}

static void take_done_of(struct uv_env *e, struct hf_executor *ex)
{
    for (struct hf_job *job = ex->done.first; job != NULL; job = job->next)
        e->n_done--;
    list_move(&ex->taken, &ex->done);
}

static void stop_thread(struct thread *t)
{
    pthread_mutex_lock(&t->lock);
    t->is_closing = true;
    pthread_mutex_unlock(&t->lock);
    pthread_cond_signal(&t->cond);
    pthread_join(t->id, NULL);
    free_thread(t);
}

static void executor_close(struct hf_env *env, struct hf_executor *ex)
{
    struct uv_env *e = hf_uv_env_of(env);
    struct hf_executor **at = &e->executors;
    struct hf_job *job;

    HF_ASSERT(ex->thread != NULL);
    if (--ex->thread->n_executors == 0)
        stop_thread(ex->thread);
    else
        executor_call(env, ex, NULL, NULL); /* waits for the earlier jobs */
    ex->thread = NULL;
    while (*at != ex)
        at = &(*at)->next;
    *at = ex->next;

    pthread_mutex_lock(&e->lock);
    take_done_of(e, ex);
    pthread_mutex_unlock(&e->lock);
    /* A done callback may submit the next step of its work, which then runs on this thread. */
    for (;;) {
        while ((job = list_pop(&ex->taken)) != NULL)
            job->done(job);
        job = list_pop(&ex->late);
        if (job == NULL)
            break;
        job->run(job);
        list_append(&ex->taken, job);
    }
    hf_free(ex);
}

void hf_uv_executor_take_done(struct uv_env *e)
{
    if (e->n_done == 0)
        return;
    for (struct hf_executor *ex = e->executors; ex != NULL; ex = ex->next)
        take_done_of(e, ex);
    HF_ASSERT(e->n_done == 0);
}

/* Looks for the next job afresh each time: a done callback may close any executor, its own too. */
static struct hf_job *next_taken(struct uv_env *e)
{
    for (struct hf_executor *ex = e->executors; ex != NULL; ex = ex->next) {
        if (ex->taken.first != NULL)
            return list_pop(&ex->taken);
    }
    return NULL;
}

void hf_uv_executor_run_done(struct uv_env *e)
{
    struct hf_job *job;

    while ((job = next_taken(e)) != NULL) {
        hf_loopwork_enter(job->done);
        job->done(job);
    }
}

void hf_uv_executor_init(struct uv_env *e)
{
    e->env.executor_open = executor_open;
    e->env.executor_call = executor_call;
    e->env.executor_close = executor_close;
    e->env.executor_submit = executor_submit;
}
