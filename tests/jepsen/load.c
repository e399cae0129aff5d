/* load.c: the client threads, one per client, each with one operation in flight. Operations are due at fixed times, at
 * a common rate; a client that is late skips those it missed. */
#include "jepsen/application.h"
#include "jepsen/workload.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>

#define FIRST_RESTORED 500000u /* the process of the first client of a restored cluster */

/* Tracking and shard channels need the cluster port. Where all keys have one slot, half of the clients use it. */
static bool uses_cluster_port(const struct hj_worker *worker)
{
    enum hj_workload w = worker->workload;

    if (!worker->load->o->shards)
        return false;
    if (w == HJ_W_BANK && worker->load->o->uses_extension)
        return false;
    return w == HJ_W_CACHE || w == HJ_W_NEWS || ((w == HJ_W_APPEND || w == HJ_W_BANK) && worker->rank % 2 == 1);
}

void hj_load_init(struct hj_load *l, const struct hj_options *o, struct hj_cluster *cluster)
{
    unsigned n = 0, at = 0;

    memset(l, 0, sizeof *l);
    l->o = o;
    l->cluster = cluster;
    for (unsigned w = 0; w < HJ_W_COUNT; w++)
        n += o->workloads >> w & 1;
    for (unsigned w = 0; w < HJ_W_COUNT; w++) {
        pthread_mutex_init(&l->recorders[w].lock, NULL);
        hj_history_init(&l->recorders[w].h, hj_workload_names[w]);
        l->shared[w] = hj_workload_shared((enum hj_workload)w, o, &l->recorders[w]);
    }
    l->n_threads = o->clients < n * 2 ? n * 2 : o->clients;
    l->threads = hf_calloc(l->n_threads, sizeof *l->threads);
    l->workers = hf_calloc(l->n_threads, sizeof *l->workers);
    /* Clients take turns in the workloads, and within a workload in the nodes. */
    for (unsigned w = 0; at < l->n_threads; w = (w + 1) % HJ_W_COUNT) {
        struct hj_worker *worker = &l->workers[at];

        if (!(o->workloads >> w & 1))
            continue;
        worker->load = l;
        worker->workload = (enum hj_workload)w;
        worker->rank = at / n;
        worker->client = (struct hj_client){.cluster = cluster,
                                            .recorder = &l->recorders[w],
                                            .number = at,
                                            .step = l->n_threads,
                                            .process = at,
                                            .uses_cluster_port = uses_cluster_port(worker),
                                            .node = at / n % cluster->n};
        hf_prng_seed(&worker->client.rng, o->seed * 1000003 + at);
        at++;
    }
}

static void *run_worker(void *arg)
{
    struct hj_worker *worker = arg;
    struct hj_load *l = worker->load;
    int64_t period = (int64_t)((double)l->n_threads * 1e9 / l->o->rate);
    int64_t due = hj_now() + period * worker->client.number / l->n_threads;

    while (!l->is_over && hj_sleep_until(due)) {
        /* Who moves drops what it has kept. */
        if (worker->workload != HJ_W_SESSION &&
            hf_prng_below(&worker->client.rng, worker->workload == HJ_W_CACHE ? 2000 : 40) == 0)
            hj_move(&worker->client);
        /* Without a connection there is no operation. Sessions connect in their own way. */
        if (worker->workload == HJ_W_SESSION || hj_connect(&worker->client)) {
            hj_workload_step(worker->workload, l->shared[worker->workload], &worker->client, worker);
            l->answered++;
        }
        if (worker->client.conn == NULL || worker->client.is_misplaced)
            hj_move(&worker->client);
        due += period;
        if (due < hj_now() - period)
            due = hj_now();
    }
    return NULL;
}

bool hj_load_prepare(struct hj_load *l)
{
    for (unsigned w = 0; w < HJ_W_COUNT; w++)
        if ((l->o->workloads >> w & 1) &&
            !hj_workload_prepare((enum hj_workload)w, l->shared[w], &l->workers[0].client))
            return false;
    hj_disconnect(&l->workers[0].client);
    l->workers[0].client.process = 0;
    return true;
}

void hj_load_resume(struct hj_load *l, const struct hj_load *earlier, int64_t from, int64_t until)
{
    for (unsigned w = 0; w < HJ_W_COUNT; w++) {
        struct hj_shared *s = l->shared[w];

        if (!(l->o->workloads >> w & 1))
            continue;
        hj_history_rewind(&l->recorders[w].h, &earlier->recorders[w].h, from, until);
        s->next_value = earlier->shared[w]->next_value;
        memcpy(s->used, earlier->shared[w]->used, sizeof s->used);
        memcpy(s->generation, earlier->shared[w]->generation, sizeof s->generation);
        s->is_first_read = true;
    }
    for (unsigned i = 0; i < l->n_threads; i++)
        l->workers[i].client.process += FIRST_RESTORED;
    hj_load_note(l, HJ_NOTE_POINT, "restore", "the restored cluster has started");
    hj_load_finish(l);
    for (unsigned w = 0; w < HJ_W_COUNT; w++)
        l->shared[w]->is_first_read = false;
}

bool hj_load_start(struct hj_load *l)
{
    if (!hj_applications_start(l))
        return false;
    for (unsigned i = 0; i < l->n_threads; i++)
        if (pthread_create(&l->threads[i], NULL, run_worker, &l->workers[i]) != 0) {
            l->n_threads = i;
            return false;
        }
    return true;
}

void hj_load_stop(struct hj_load *l)
{
    l->is_over = true;
    for (unsigned i = 0; i < l->n_threads; i++)
        if (l->threads[i]) {
            pthread_join(l->threads[i], NULL);
            l->threads[i] = 0;
        }
    for (unsigned i = 0; i < l->n_threads; i++) {
        hj_disconnect(&l->workers[i].client);
        hj_disconnect(&l->workers[i].cache.told);
    }
    hj_applications_stop(l);
}

void hj_load_finish(struct hj_load *l)
{
    for (unsigned w = 0; w < HJ_W_COUNT; w++) {
        struct hj_client c = l->workers[0].client;

        if (!(l->o->workloads >> w & 1))
            continue;
        c.recorder = &l->recorders[w];
        c.process = 1000000;
        c.uses_cluster_port = false;
        hj_workload_finish((enum hj_workload)w, l->shared[w], &c, hj_now() + (int64_t)(l->o->recover_s * 1e9));
        hj_disconnect(&c);
    }
}

void hj_load_free(struct hj_load *l)
{
    for (unsigned w = 0; w < HJ_W_COUNT; w++) {
        hj_history_free(&l->recorders[w].h);
        pthread_mutex_destroy(&l->recorders[w].lock);
        hj_workload_free(l->shared[w]);
    }
    hf_free(l->applications);
    hf_free(l->threads);
    hf_free(l->workers);
}

void hj_load_note(struct hj_load *l, enum hj_note_kind kind, const char *fault, const char *text)
{
    int64_t now = hj_now();

    for (unsigned w = 0; w < HJ_W_COUNT; w++) {
        pthread_mutex_lock(&l->recorders[w].lock);
        hj_note(&l->recorders[w].h, now, kind, fault, text);
        pthread_mutex_unlock(&l->recorders[w].lock);
    }
    if (l->o->is_verbose)
        fprintf(stderr, "%8.3f %-5s %-9s %s\n", (double)now / 1e9,
                kind == HJ_NOTE_BEGIN ? "begin"
                : kind == HJ_NOTE_END ? "end"
                                      : "",
                fault, text);
}
