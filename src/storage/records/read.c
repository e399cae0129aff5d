/* read.c: reads blocks on the thread "hf-fetch", which is separate from the writing thread so that a consumer never
 * waits for a sync. A request has up to three stages: memory and files; the tier, for the blocks that those did not
 * provide; and its `work`. Without the second stage, the other two are one job. */
#include "records/internal.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"

#include <inttypes.h>

struct reading {
    struct hf_job job;
    struct hf_records *records;
    struct hf_records_read *request;
    struct hf_records_hold hold;
    bool may_ask_tier;
    uint32_t n_asked; /* reads that the tier has not completed */
    struct reading *next;
    struct part {
        struct unwritten *unwritten;
        struct hf_remote_read remote;
    } parts[];
};

/* ---- on the thread ------------------------------------------------------------------------------- */

static void note_first_error(struct hf_records_read *req)
{
    req->err = 0;
    for (uint32_t i = 0; i < req->n && req->err == 0; i++)
        req->err = req->errors[i];
}

static void run_work(struct hf_job *job)
{
    struct hf_records_read *req = ((struct reading *)job->data)->request;

    if (req->work)
        req->work(req);
}

static void run_read(struct hf_job *job)
{
    struct reading *g = job->data;
    struct hf_records *r = g->records;
    struct hf_records_read *req = g->request;

    for (uint32_t i = 0; i < req->n; i++) {
        const struct unwritten *u = g->parts[i].unwritten;
        const struct hf_block *block = &req->blocks[i];

        if (u && hf_block_matches(block, hf_buf_slice(&u->bytes)))
            memcpy(g->parts[i].remote.into, u->bytes.data, block->length);
        else
            req->errors[i] = records_load(r->env->fs, r->dir, block, g->parts[i].remote.into);
        if (req->errors[i] == 0)
            hf_counter_add(r->stats.read, block->length);
    }
    note_first_error(req);
    if (req->err == 0 || !g->may_ask_tier)
        run_work(job);
}

/* ---- on the loop --------------------------------------------------------------------------------- */

static void finish(struct hf_job *job)
{
    struct reading *g = job->data;
    struct hf_records_read *req = g->request;
    int *errors = req->errors;

    hf_free(g);
    req->cb(req);
    hf_free(errors);
}

static void report_damage(struct hf_records *r, const struct hf_block *block, int err)
{
    if (err != HF_E_NOENT && err != HF_E_CORRUPT && err != HF_E_IO) /* such as a lack of file descriptors */
        return;
    hf_counter_add(r->stats.damaged, 1);
    HF_LOG_WARN("records", "a block cannot be read",
                "dir=%s segment=%" PRIu64 " position=%" PRIu64 " length=%" PRIu32 " error=\"%s\"", r->dir,
                block->segment, block->position, block->length, hf_strerror(err));
    if (r->on_damage)
        r->on_damage(r->damage_data, block, err);
}

static void start_work(struct reading *g)
{
    struct hf_records *r = g->records;

    note_first_error(g->request);
    g->job.run = run_work;
    g->job.done = finish;
    if (g->request->work && !r->is_closing) {
        hf_worker_submit(r->env, &r->reader, &g->job);
        return;
    }
    run_work(&g->job);
    finish(&g->job);
}

void hf_remote_read_done(struct hf_remote_read *read)
{
    struct reading *g = read->impl;
    int *err = &g->request->errors[read->block - g->request->blocks];

    if (read->place != HF_SEGMENT_REMOTE && read->err != HF_E_CANCELED)
        report_damage(g->records, read->block, *err);
    if (read->place >= HF_SEGMENT_UPLOADED)
        *err = read->err;
    if (--g->n_asked == 0)
        start_work(g);
}

static void on_read(struct hf_job *job)
{
    struct reading *g = job->data;
    struct hf_records *r = g->records;
    struct hf_records_read *req = g->request;

    hf_records_release(r, &g->hold);
    for (uint32_t i = 0; i < req->n; i++) {
        if (g->parts[i].unwritten)
            records_unref(g->parts[i].unwritten);
        if (req->errors[i] == 0 || r->is_closing)
            continue;
        if (!g->may_ask_tier) {
            report_damage(r, &req->blocks[i], req->errors[i]);
        } else if (r->remote.read) {
            g->n_asked++;
            r->remote.read(r->remote.data, &g->parts[i].remote);
        }
    }
    if (req->err == 0 || !g->may_ask_tier)
        finish(job);
    else if (g->n_asked == 0)
        start_work(g);
}

static void begin_read(struct hf_records *r, struct hf_records_read *read, const struct hf_segment *known,
                       struct hf_remote_wait wait)
{
    struct reading *g = hf_calloc(1, sizeof *g + read->n * sizeof g->parts[0]);
    size_t length = 0;
    uint8_t *into;

    for (uint32_t i = 0; i < read->n; i++)
        length += read->blocks[i].length;
    read->bytes = (struct hf_buf){.data = hf_malloc_pooled(length + 1), .len = length, .cap = length + 1};
    read->errors = hf_calloc(read->n + 1, sizeof read->errors[0]);
    read->err = 0;
    g->records = r;
    g->request = read;
    g->job =
        (struct hf_job){.data = g, .run = run_read, .done = on_read, .payer = read->payer, .account = read->account};
    read->impl = g;
    if (r->is_closing) {
        g->next = r->late;
        r->late = g;
        return;
    }
    into = read->bytes.data;
    for (uint32_t i = 0; i < read->n; into += read->blocks[i++].length) {
        g->parts[i].unwritten = records_find_unwritten(r, &read->blocks[i]);
        g->parts[i].remote = (struct hf_remote_read){
            .block = &read->blocks[i], .into = into, .known = known, .wait = wait, .account = read->account, .impl = g};
    }
    g->may_ask_tier = r->remote.read && !read->is_local;
    hf_records_hold(r, &g->hold);
    hf_worker_submit(r->env, &r->reader, &g->job);
}

void hf_records_read(struct hf_records *r, struct hf_records_read *read)
{
    begin_read(r, read, NULL, (struct hf_remote_wait){0});
}

void hf_records_read_remote(struct hf_records *r, struct hf_records_read *read, const struct hf_segment *known)
{
    begin_read(r, read, known, (struct hf_remote_wait){0});
}

void hf_records_read_within(struct hf_records *r, struct hf_records_read *read, struct hf_remote_wait wait)
{
    begin_read(r, read, NULL, wait);
}

void hf_records_cancel(struct hf_records *r, struct hf_records_read *read)
{
    struct reading *g = read->impl;

    if (hf_worker_cancel(&r->reader, &g->job))
        g->job.done(&g->job); /* no block has an error yet, so on_read does not ask the tier */
}

void records_finish_reads(struct hf_records *r)
{
    HF_ASSERT(r->is_closing);
    hf_worker_close(&r->reader);
    while (r->late) {
        struct reading *g = r->late;

        r->late = g->next;
        for (uint32_t i = 0; i < g->request->n; i++)
            g->request->errors[i] = HF_E_CANCELED;
        start_work(g);
    }
}

void hf_records_on_damage(struct hf_records *r, void (*cb)(void *data, const struct hf_block *block, int err),
                          void *data)
{
    r->on_damage = cb;
    r->damage_data = data;
}

void hf_records_set_remote(struct hf_records *r, const struct hf_remote *remote)
{
    r->remote = remote ? *remote : (struct hf_remote){0};
}
