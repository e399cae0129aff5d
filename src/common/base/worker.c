/* worker.c: see worker.h.
 *
 * An executor is first in, first out, so it gets a ticket in place of each job. When the thread reaches a ticket, it
 * runs the job whose turn has come. The choice is thus made as late as possible, and never waits for the loop. */
#include "base/worker.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/payer.h"
#include "base/shares.h"

#include <pthread.h>

struct hf_worker_turns {
    struct hf_env *env;
    uint32_t n_tickets;   /* that the executor has; at least as many as wait in the queue */
    pthread_mutex_t lock; /* guards the queue, and `next` of its jobs, which points to the proxy of their ticket */
    struct hf_fair_queue queue;
};

/* It has two uses, which end in any order: as a job of the executor, and as the place of `job` in the queue. */
struct ticket {
    struct hf_job proxy;
    struct hf_worker_turns *turns;
    struct ticket *chosen; /* whose job the proxy has run; NULL if the queue was empty */
    struct hf_fair_node in_queue;
    struct hf_job *job;
    unsigned n_uses;
};

/* ---- the thread ---------------------------------------------------------------------------------- */

static struct hf_job *take_waiting(struct hf_worker *w)
{
    struct hf_job *job = w->first_waiting;

    if (job != NULL)
        w->first_waiting = job->next;
    return job;
}

static void start(struct hf_timer *retry)
{
    struct hf_worker *w = retry->data;
    struct hf_env *env = w->env;
    struct hf_job *job;
    int err = hf_worker_open(env, w);

    if (err != 0) {
        HF_LOG_WARN("base", "cannot start a thread, so its work is delayed", "thread=%s error=\"%s\"", w->name,
                    hf_strerror(err));
        env->timer_start(env, retry, HF_WORKER_RETRY_MS);
        return;
    }
    while ((job = take_waiting(w)) != NULL)
        env->executor_submit(env, w->executor, job);
}

int hf_worker_open(struct hf_env *env, struct hf_worker *w)
{
    w->env = env;
    return env->executor_open(env, w->name, &w->executor);
}

static void submit_in_order(struct hf_env *env, struct hf_worker *w, struct hf_job *job)
{
    if (w->executor != NULL) {
        env->executor_submit(env, w->executor, job);
        return;
    }
    job->next = NULL;
    *(w->first_waiting != NULL ? &w->last_waiting->next : &w->first_waiting) = job;
    w->last_waiting = job;
    if (!hf_timer_is_active(&w->retry) && !w->is_closing) {
        w->env = env;
        w->retry = (struct hf_timer){.data = w, .cb = start};
        start(&w->retry);
    }
}

/* ---- turns --------------------------------------------------------------------------------------- */

static void leave_queue(struct ticket *t)
{
    hf_fair_remove(&t->turns->queue, &t->in_queue);
    t->job->next = NULL;
}

static void run_next(struct hf_job *proxy)
{
    struct ticket *t = proxy->data;
    struct hf_worker_turns *turns = t->turns;
    struct hf_job *job;
    uint64_t account, ns;
    uint32_t former;

    pthread_mutex_lock(&turns->lock);
    t->chosen = HF_FAIR_ITEM(struct ticket, hf_fair_choose(&turns->queue), in_queue);
    if (t->chosen != NULL)
        leave_queue(t->chosen);
    pthread_mutex_unlock(&turns->lock);
    if (t->chosen == NULL)
        return;

    job = t->chosen->job;
    account = job->account;
    former = hf_payer_use(job->payer != HF_PAYER_NOBODY ? job->payer : hf_payer);
    ns = turns->env->boot_ns(turns->env);
    job->run(job);
    ns = turns->env->boot_ns(turns->env) - ns;
    (void)hf_payer_use(former);

    pthread_mutex_lock(&turns->lock);
    hf_fair_charge(&turns->queue, account, ns);
    hf_fair_end_turn(&turns->queue, account);
    pthread_mutex_unlock(&turns->lock);
}

static void end_use(struct ticket *t)
{
    if (--t->n_uses == 0)
        hf_free(t);
}

static void on_ran(struct hf_job *proxy)
{
    struct ticket *t = proxy->data, *chosen = t->chosen;
    struct hf_job *job = chosen != NULL ? chosen->job : NULL;

    t->turns->n_tickets--;
    if (chosen == t)
        t->n_uses--;
    else if (chosen != NULL)
        end_use(chosen);
    end_use(t);
    if (job != NULL)
        job->done(job); /* may close the worker */
}

void hf_worker_submit(struct hf_env *env, struct hf_worker *w, struct hf_job *job)
{
    struct ticket *t;

    if (job->account == 0 && (w->turns == NULL || w->turns->n_tickets == 0)) {
        submit_in_order(env, w, job);
        return;
    }
    if (w->turns == NULL) {
        w->turns = hf_calloc(1, sizeof *w->turns);
        w->turns->env = env;
        pthread_mutex_init(&w->turns->lock, NULL);
    }
    t = hf_malloc(sizeof *t);
    *t = (struct ticket){{.data = t, .run = run_next, .done = on_ran}, .turns = w->turns, .job = job, .n_uses = 2};
    job->next = &t->proxy;
    w->turns->n_tickets++;
    pthread_mutex_lock(&w->turns->lock);
    hf_fair_append(&w->turns->queue, job->account, &t->in_queue);
    pthread_mutex_unlock(&w->turns->lock);
    submit_in_order(env, w, &t->proxy);
}

bool hf_worker_cancel(struct hf_worker *w, struct hf_job *job)
{
    struct ticket *t;

    if (job->account == 0 || w->turns == NULL)
        return false;
    pthread_mutex_lock(&w->turns->lock);
    t = job->next != NULL ? job->next->data : NULL;
    if (t != NULL)
        leave_queue(t);
    pthread_mutex_unlock(&w->turns->lock);
    if (t == NULL)
        return false;
    end_use(t);
    return true;
}

void hf_worker_close(struct hf_worker *w)
{
    struct hf_job *job;

    if (w->env == NULL)
        return;
    w->is_closing = true;
    w->env->timer_stop(w->env, &w->retry);
    if (w->executor != NULL)
        w->env->executor_close(w->env, w->executor);
    w->executor = NULL;
    while ((job = take_waiting(w)) != NULL) {
        job->run(job);
        job->done(job);
    }
    w->is_closing = false;
    if (w->turns == NULL)
        return;
    hf_fair_free(&w->turns->queue);
    pthread_mutex_destroy(&w->turns->lock);
    hf_free(w->turns);
    w->turns = NULL;
}
