/* read.c: reads blocks from the tier, and decides when this node deletes the file of a REMOTE segment.
 *
 * The file goes only after this node has read from the segment's object itself. So wrong credentials, or a directory
 * that only the leader sees, cost disk space but no records. */
#include "tier/internal.h"

#include "base/mem.h"

#include <stdio.h>

#define RUN_BLOCKS    256u
#define QUEUED_MS_MAX 10000u /* limits the queues while each request takes as long as its timeout */

/* Consecutive blocks of one segment and one read. */
struct run {
    struct reader *reader;
    struct look look;
    struct transfer transfer;
    uint64_t began_ms;
    bool is_found;
    struct hf_segment segment;
    uint32_t n;
    size_t length;
    struct hf_block blocks[RUN_BLOCKS];
    struct hf_remote_read *reads[RUN_BLOCKS];
};

struct probe {
    uint64_t id; /* of the segment; 0 = idle */
    struct look look;
    struct transfer transfer;
    char owner[HF_TIER_OWNER_BYTES];
    bool may_go;
    struct hf_segment segment;
    struct hf_block last;
    struct backoff backoff;
    struct hf_timer timer;
};

struct reader {
    struct hf_tier *tier;
    struct pool pool;
    struct run *open; /* may still get more blocks */
    struct probe probe;
    struct hf_counter *read_bytes;
};

/* ---- blocks -------------------------------------------------------------------------------------- */

static void end_run(struct run *run, enum hf_segment_place place)
{
    for (uint32_t i = 0; i < run->n; i++) {
        run->reads[i]->place = place;
        hf_remote_read_done(run->reads[i]);
    }
    hf_free(run);
}

/* The local files are not to blame, so no damage is reported. */
static void abandon_run(struct run *run, int err)
{
    for (uint32_t i = 0; i < run->n; i++)
        run->reads[i]->err = err;
    end_run(run, HF_SEGMENT_REMOTE);
}

static void read_run(struct hf_job *job)
{
    struct run *run = job->data;
    struct hf_tier *t = run->reader->tier;
    struct transfer *x = &run->transfer;
    uint8_t *into = run->reads[0]->into;

    memset(into, 0, run->length);
    if (t->parts.env->boot_ms(t->parts.env) - run->began_ms <= QUEUED_MS_MAX) {
        x->err = tier_get(t, run->segment.object, run->blocks, run->n, into, &x->call);
    } else {
        snprintf(x->call.why, sizeof x->call.why, "earlier requests have taken too long");
        x->err = HF_E_TIMEOUT;
    }
    for (uint32_t i = 0; i < run->n; i++) { /* damage of one block does not affect the others */
        bool is_intact =
            x->err == 0 || hf_block_matches(&run->blocks[i], hf_slice(run->reads[i]->into, run->blocks[i].length));

        run->reads[i]->err = is_intact ? 0 : x->err;
    }
}

static void on_run_read(struct hf_job *job)
{
    struct run *run = job->data;

    if (tier_finish(run->reader->tier, &run->transfer, OPERATION_READ))
        hf_counter_add(run->reader->read_bytes, run->length);
    end_run(run, run->segment.place);
}

static void find_segment(void *data, struct hf_store *s)
{
    struct run *run = data;

    run->is_found = hf_segment_get(s, run->blocks[0].segment, &run->segment);
}

static void on_segment(void *data, bool is_valid)
{
    struct run *run = data;
    struct reader *r = run->reader;

    if (r->open == run)
        r->open = NULL;
    if (!run->is_found && run->reads[0]->known) {
        run->segment = *run->reads[0]->known;
        run->is_found = true;
    }
    if (!is_valid || atomic_load(&r->tier->is_stopped)) {
        abandon_run(run, HF_E_CANCELED);
    } else if (!run->is_found) {
        abandon_run(run, HF_E_NOENT);
    } else if (run->segment.place < HF_SEGMENT_UPLOADED) {
        end_run(run, run->segment.place);
    } else {
        run->transfer = (struct transfer){.job = {.data = run, .run = read_run, .done = on_run_read},
                                          .call.is_canceled = &r->tier->is_stopped};
        tier_submit(r->tier, &r->pool, &run->transfer);
    }
}

static bool continues(const struct run *run, const struct hf_remote_read *read)
{
    return run->n < RUN_BLOCKS && run->length < RUN_BYTES && read->block->segment == run->blocks[0].segment &&
           read->block->position == run->blocks[0].position + run->length &&
           read->into == run->reads[0]->into + run->length;
}

static void on_read(void *data, struct hf_remote_read *read)
{
    struct reader *r = data;
    bool is_new = !r->open || !continues(r->open, read);
    struct run *run = is_new ? hf_calloc(1, sizeof *run) : r->open;

    run->blocks[run->n] = *read->block;
    run->reads[run->n++] = read;
    run->length += read->block->length;
    if (!is_new)
        return;
    r->open = run;
    run->reader = r;
    run->began_ms = r->tier->parts.env->boot_ms(r->tier->parts.env);
    run->look = (struct look){.data = run, .run = find_segment, .done = on_segment};
    tier_look(r->tier, &run->look);
}

/* ---- files that are no longer needed ------------------------------------------------------------- */

static void probe_next(void *data);

static void end_probe(struct reader *r, enum hf_spare_fate fate)
{
    struct probe *p = &r->probe;
    struct hf_env *env = r->tier->parts.env;

    p->id = 0;
    if (atomic_load(&r->tier->is_stopped))
        return;
    hf_records_end_spare(r->tier->records, fate);
    if (fate == HF_SPARE_DELETE)
        p->backoff = (struct backoff){0};
    if (fate == HF_SPARE_LATER)
        env->timer_start(env, &p->timer, tier_back_off(r->tier, &p->backoff));
    probe_next(r);
}

/* The last block also shows that the object has its full length. */
static void read_last_block(struct hf_job *job)
{
    struct reader *r = job->data;
    struct probe *p = &r->probe;
    uint8_t *bytes = hf_malloc(p->last.length);

    p->transfer.err = tier_get(r->tier, p->segment.object, &p->last, 1, bytes, &p->transfer.call);
    hf_free(bytes);
}

static void on_last_block(struct hf_job *job)
{
    struct reader *r = job->data;

    end_probe(r, tier_finish(r->tier, &r->probe.transfer, OPERATION_READ) ? HF_SPARE_DELETE : HF_SPARE_LATER);
}

static void find_last_block(void *data, struct hf_store *s)
{
    struct probe *p = &((struct reader *)data)->probe;
    struct hf_tier_state state = hf_tier_state(s);

    p->may_go = hf_segment_get(s, p->id, &p->segment) && p->segment.place == HF_SEGMENT_REMOTE &&
                hf_tier_owns(&state, p->owner, p->segment.object) && hf_segment_last_block(s, p->id, &p->last);
}

static void on_spare_found(void *data, bool is_valid)
{
    struct reader *r = data;
    struct probe *p = &r->probe;

    if (!is_valid || !p->may_go || atomic_load(&r->tier->is_stopped)) {
        end_probe(r, is_valid ? HF_SPARE_KEEP : HF_SPARE_LATER);
        return;
    }
    p->transfer = (struct transfer){.job = {.data = r, .run = read_last_block, .done = on_last_block},
                                    .call.is_canceled = &r->tier->is_stopped};
    tier_submit(r->tier, &r->pool, &p->transfer);
}

static void probe_next(void *data)
{
    struct reader *r = data;
    struct probe *p = &r->probe;

    if (p->id != 0 || hf_timer_is_active(&p->timer) || (p->id = hf_records_next_spare(r->tier->records)) == 0)
        return;
    tier_owner(r->tier, p->owner);
    p->look = (struct look){.data = r, .run = find_last_block, .done = on_spare_found};
    tier_look(r->tier, &p->look);
}

static void on_pause_over(struct hf_timer *timer)
{
    probe_next(timer->data);
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct reader *tier_reader_open(struct hf_tier *t)
{
    struct reader *r = hf_calloc(1, sizeof *r);

    r->tier = t;
    r->pool.name = "hf-tier-get";
    r->probe.timer = (struct hf_timer){.data = r, .cb = on_pause_over};
    r->read_bytes = hf_stats_counter(t->parts.stats, "tier_read_bytes_total", NULL,
                                     "Bytes of blocks read from the tier for clients");
    hf_records_set_remote(t->records, &(struct hf_remote){.data = r, .read = on_read, .on_spare = probe_next});
    probe_next(r);
    return r;
}

void tier_reader_stop(struct reader *r)
{
    hf_records_set_remote(r->tier->records, NULL);
    r->tier->parts.env->timer_stop(r->tier->parts.env, &r->probe.timer);
    tier_close_pool(r->tier, &r->pool);
}
