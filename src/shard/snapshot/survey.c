/* survey.c: shortly after a start, compares the sizes of the segment files with the segment table, and has the short
 * and missing ones repaired. Without it, a node that has lost its directory of segments would count as a replica until
 * the next scrub. It reads no blocks, and leaves errors of the database to the other checks. */
#include "snapshot/internal.h"

#define DELAY_MS 1000u

static void run(struct hf_job *job)
{
    struct hf_snapshots *s = job->data;
    struct survey *v = &s->survey;
    char why[256];

    if (hf_block_list_live(&v->list, v->path, s->config.vfs, why, sizeof(why)) != 0) {
        v->list.n = 0;
        v->list.is_last = true;
    }
    for (uint32_t i = 0; i < v->list.n; i++) {
        const struct hf_block *b = &v->list.blocks[i];
        bool is_last = i + 1 == v->list.n || b[1].segment != b->segment;

        if (is_last && hf_snapshots_measure_segment(s, b->segment) < b->position + b->length)
            hf_buf_put_u64(&v->short_segments, b->segment);
    }
}

/* The repair lists the segment again, so one that was deleted meanwhile is not reported. */
static void done(struct hf_job *job)
{
    struct hf_snapshots *s = job->data;
    struct survey *v = &s->survey;

    if (s->is_closing)
        return;
    for (size_t at = 0; at < v->short_segments.len; at += 8)
        hf_snapshots_mend(s, hf_load_u64(v->short_segments.data + at));
    v->short_segments.len = 0;
    if (v->list.is_last)
        hf_survey_close(s);
    else
        s->env->timer_start(s->env, &v->timer, 0);
}

/* A state that is not usable will be replaced with a copy, and that checks all files. */
static void on_timer(struct hf_timer *timer)
{
    struct hf_snapshots *s = timer->data;
    struct survey *v = &s->survey;
    const char *live = s->is_closing ? NULL : s->events.live_path(s->events.data);

    if (live == NULL)
        return;
    hf_free(v->path);
    v->path = hf_strdup(live);
    v->job = (struct hf_job){.data = s, .run = run, .done = done};
    hf_worker_submit(s->env, &s->worker, &v->job);
}

void hf_survey_open(struct hf_snapshots *s)
{
    s->survey = (struct survey){.timer = {.data = s, .cb = on_timer}, .list.n_max = HF_COPY_PAGE_BLOCKS};
    if (s->config.records != NULL)
        s->env->timer_start(s->env, &s->survey.timer, DELAY_MS);
}

void hf_survey_close(struct hf_snapshots *s)
{
    struct survey *v = &s->survey;

    s->env->timer_stop(s->env, &v->timer);
    hf_block_list_free(&v->list);
    hf_buf_free(&v->short_segments);
    hf_free(v->path);
    v->path = NULL;
}
