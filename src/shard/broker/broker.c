/* broker.c: opens and closes the parts of the broker. internal.h lists them. */
#include "base/assert.h"
#include "base/mem.h"
#include "broker/heartbeat.h"
#include "broker/internal.h"

struct hf_broker *hf_broker_open(const struct hf_broker_parts *parts)
{
    struct hf_broker *b = hf_calloc(1, sizeof *b);

    b->parts = *parts;
    b->worker.name = "hf-batches";
    hf_duties_open(b);
    hf_dues_open(b);
    hf_fillers_open(b);
    hf_broker_metrics_open(b);
    b->lags = hf_lags_open(b);
    b->heartbeats = hf_heartbeats_open(b);
    return b;
}

void hf_broker_stop(struct hf_broker *b)
{
    if (!b)
        return;
    b->is_stopped = true;
    hf_duties_stop(b);
    for (unsigned i = 0; i < HF_NAMES_KINDS; i++)
        hf_names_stop(b->names[i]);
    hf_stale_stop(b);
    hf_dispatcher_remove_listener(b->parts.dispatcher, &b->metrics.listener);
    hf_worker_close(&b->worker);
}

void hf_broker_close(struct hf_broker *b)
{
    if (!b)
        return;
    hf_heartbeats_close(b->heartbeats);
    hf_duties_close(b);
    for (unsigned i = 0; i < HF_NAMES_KINDS; i++)
        hf_names_close(b->names[i]);
    hf_lags_close(b->lags);
    hf_free(b->stale);
    hf_free(b);
}

const struct hf_broker_parts *hf_broker_parts(const struct hf_broker *b)
{
    return &b->parts;
}

void hf_broker_work(struct hf_broker *b, struct hf_job *job)
{
    HF_ASSERT(!b->is_stopped);
    hf_worker_submit(b->parts.env, &b->worker, job);
}

bool hf_broker_cancel(struct hf_broker *b, struct hf_job *job)
{
    return hf_worker_cancel(&b->worker, job);
}
