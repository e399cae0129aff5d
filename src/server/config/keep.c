/* keep.c: see keep.h. */
#include "config/keep.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/worker.h"

#include <stdio.h>

struct wish {
    struct wish *next;
    uint32_t n;
    struct hf_slice *pairs; /* n names, then n values, in memory of their own */
    void (*cb)(void *arg, const char *why);
    void *arg;
};

struct hf_keeper {
    struct hf_env *env;
    struct hf_config *config;
    void (*on_change)(void *data);
    void *data;
    struct hf_worker worker;
    struct hf_worker trial_worker; /* a trial reads files outside the data directory */
    struct wish *first, **last;    /* the first is being written */
    struct hf_job job;
    struct hf_buf text; /* of the file */
    int rc;
    struct hf_keeper_trial trial; /* functions NULL: there is none */
    void *tried;                  /* for the first wish */
    bool is_refused;
    char refusal[512];
};

static void answer_first(struct hf_keeper *k, const char *why)
{
    struct wish *w = k->first;

    k->first = w->next;
    if (k->first == NULL)
        k->last = &k->first;
    w->cb(w->arg, why);
    for (uint32_t i = 0; i < 2 * w->n; i++)
        hf_free((void *)(uintptr_t)w->pairs[i].ptr);
    hf_free(w->pairs);
    hf_free(w);
}

static void write_file(struct hf_job *job)
{
    struct hf_keeper *k = job->data;

    k->is_refused = k->tried != NULL && !k->trial.run(k->tried, k->refusal, sizeof k->refusal);
    if (k->is_refused)
        return;
    k->rc = hf_config_write_settings(k->env->fs, k->config->dir, hf_buf_slice(&k->text));
}

/* Again, since what was set meanwhile may not go together with it. */
static bool is_good(struct hf_keeper *k, const struct wish *w, char *err, size_t err_size)
{
    bool *is_cluster = hf_calloc((size_t)w->n + 1, sizeof *is_cluster);
    bool ok = hf_config_check(k->config, w->pairs, w->pairs + w->n, w->n, is_cluster, err, err_size);

    hf_free(is_cluster);
    k->text.len = 0;
    return ok && hf_config_settings_with(k->config, w->pairs, w->pairs + w->n, w->n, &k->text, err, err_size);
}

static void begin_next(struct hf_keeper *k)
{
    char err[512];

    while (k->first != NULL) {
        if (is_good(k, k->first, err, sizeof err)) {
            if (k->trial.begin != NULL)
                k->tried = k->trial.begin(k->trial.data, k->first->pairs, k->first->pairs + k->first->n, k->first->n);
            hf_worker_submit(k->env, k->tried != NULL ? &k->trial_worker : &k->worker, &k->job);
            return;
        }
        answer_first(k, err);
    }
}

static void on_written(struct hf_job *job)
{
    struct hf_keeper *k = job->data;
    struct wish *w = k->first;
    void *tried = k->tried;
    bool is_taken = !k->is_refused && k->rc >= 0;
    char err[512];

    k->tried = NULL;
    if (k->is_refused) {
        answer_first(k, k->refusal);
    } else if (k->rc < 0) {
        snprintf(err, sizeof err, "CONFIG SET failed - %.300s/settings cannot be written: %s", k->config->dir,
                 hf_strerror(k->rc));
        answer_first(k, err);
    } else {
        hf_config_set_local(k->config, w->pairs, w->pairs + w->n, w->n);
        k->on_change(k->data);
        answer_first(k, NULL);
    }
    if (tried != NULL)
        k->trial.end(tried, is_taken);
    begin_next(k);
}

static struct hf_slice copy(struct hf_slice s)
{
    uint8_t *bytes = hf_malloc(s.len + 1);

    if (s.len > 0)
        memcpy(bytes, s.ptr, s.len);
    bytes[s.len] = 0;
    return hf_slice(bytes, s.len);
}

void hf_keeper_set(struct hf_keeper *k, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                   void (*cb)(void *arg, const char *why), void *arg)
{
    struct wish *w = hf_calloc(1, sizeof *w);

    w->n = n;
    w->cb = cb;
    w->arg = arg;
    w->pairs = hf_calloc(2 * (size_t)n + 1, sizeof *w->pairs);
    for (uint32_t i = 0; i < n; i++) {
        w->pairs[i] = copy(names[i]);
        w->pairs[n + i] = copy(values[i]);
    }
    *k->last = w;
    k->last = &w->next;
    if (k->first == w)
        begin_next(k);
}

struct hf_keeper *hf_keeper_open(struct hf_env *env, struct hf_config *config, void (*on_change)(void *data),
                                 void *data)
{
    struct hf_keeper *k = hf_calloc(1, sizeof *k);

    k->env = env;
    k->config = config;
    k->on_change = on_change;
    k->data = data;
    k->last = &k->first;
    k->worker.name = HF_THREAD_FILES;
    k->trial_worker.name = HF_THREAD_EXTERNAL;
    k->job = (struct hf_job){.data = k, .run = write_file, .done = on_written};
    return k;
}

void hf_keeper_set_trial(struct hf_keeper *k, const struct hf_keeper_trial *trial)
{
    k->trial = *trial;
}

void hf_keeper_close(struct hf_keeper *k)
{
    if (k == NULL)
        return;
    do { /* the next change may need the other worker */
        hf_worker_close(&k->worker);
        hf_worker_close(&k->trial_worker);
    } while (k->first != NULL);
    hf_buf_free(&k->text);
    hf_free(k);
}
