/* tables.c: measures the tables of `default` at a snapshot, on a thread of its own, when their pages have changed. */
#include "quota/internal.h"

#define INTERVAL_MS     1000u
#define INTERVAL_MS_MAX 30000u
#define TIME_SHARE      200u /* the interval is this multiple of the time that a measurement takes */
#define SMALL_BYTES     (16u << 20)

struct hf_pages_totals table_sizes_totals(const struct hf_quota *q)
{
    if (q->is_stopped)
        return (struct hf_pages_totals){0};
    return hf_pages_totals(hf_state_pages(q->parts.state));
}

static int read_page(void *data, uint32_t number, uint8_t *out)
{
    struct table_sizes *t = data;

    return atomic_load(&t->is_canceled) ? HF_E_CANCELED : hf_pages_read(t->snapshot, number, out);
}

static void measure(struct hf_job *job)
{
    struct table_sizes *t = &((struct hf_quota *)job->data)->tables;

    t->err = hf_btree_measure(&(struct hf_btree_source){read_page, t, t->snapshot->state.n_pages}, &t->found);
}

static void on_measured(struct hf_job *job)
{
    struct hf_quota *q = job->data;
    struct table_sizes *t = &q->tables;
    uint64_t now_ms = q->parts.env->boot_ms(q->parts.env), pause_ms = TIME_SHARE * (now_ms - t->began_ms);

    if (t->err == 0) {
        hf_btree_sizes_free(&t->known);
        t->known = t->found;
        t->found = (struct hf_btree_sizes){0};
        t->state = t->snapshot->state;
    } else if (t->err == HF_E_CORRUPT && !q->is_stopped) {
        hf_state_check(q->parts.state);
    }
    hf_btree_sizes_free(&t->found);
    hf_pages_release(t->snapshot);
    t->snapshot = NULL;
    t->ended_ms = now_ms;
    t->due_ms = now_ms + (pause_ms < INTERVAL_MS_MAX ? pause_ms : INTERVAL_MS_MAX);
    quota_review(q);
}

/* A small database costs little, however long a busy machine has taken for it. */
static bool is_urgent(const struct table_sizes *t, uint64_t n_pages)
{
    uint64_t before = t->state.n_pages;

    return n_pages * HF_PAGE_SIZE <= SMALL_BYTES || n_pages < before - before / 8 || n_pages > before + before / 8;
}

void table_sizes_refresh(struct hf_quota *q)
{
    struct table_sizes *t = &q->tables;
    uint64_t now_ms = q->parts.env->boot_ms(q->parts.env);
    struct hf_pages_snapshot *snapshot;

    if (t->snapshot != NULL || now_ms < t->ended_ms + INTERVAL_MS)
        return;
    snapshot = hf_pages_snapshot(hf_state_pages(q->parts.state));
    if (snapshot == NULL || hf_pages_sum_eq(snapshot->state.sum, t->state.sum) ||
        (now_ms < t->due_ms && !is_urgent(t, snapshot->state.n_pages))) {
        hf_pages_release(snapshot);
        return;
    }
    t->snapshot = snapshot;
    t->began_ms = now_ms;
    t->job = (struct hf_job){.data = q, .run = measure, .done = on_measured};
    hf_worker_submit(q->parts.env, &t->worker, &t->job);
}
