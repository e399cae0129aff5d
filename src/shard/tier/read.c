/* read.c: reads blocks from the tier, and decides when this node deletes the file of a REMOTE segment.
 *
 * The file goes only after this node has read from the segment's object itself. So wrong credentials, or a directory
 * that only the leader sees, cost disk space but no records. */
#include "tier/internal.h"

#include "base/mem.h"
#include "command/stored_map.h"

/* Consecutive blocks of one segment and one read. */
struct run {
    struct reader *reader;
    struct look look;
    bool is_found;
    struct hf_segment segment;
    uint32_t n, n_following;
    size_t length;
    struct hf_block blocks[RUN_BLOCKS], following[RUN_BLOCKS];
    struct hf_remote_read *reads[RUN_BLOCKS];
    struct cached *entries[RUN_BLOCKS];
    struct transfer copy;
    /* While it waits for loads. */
    struct run *next;
    struct hf_timer timer;
};

struct probe {
    uint64_t id; /* of the segment; 0 = idle */
    struct look look;
    struct transfer transfer;
    char owner[HF_TIER_OWNER_BYTES];
    bool may_go;
    uint32_t shard; /* of the state */
    struct hf_segment segment;
    struct hf_block last;
    struct backoff backoff;
    struct hf_timer timer;
};

struct reader {
    struct hf_tier *tier;
    struct pool pool, copiers; /* a hit of the cache never waits for a request to the tier */
    struct cache *cache;
    struct run *open; /* may still get more blocks */
    struct hf_task closer;
    struct run *waiting;
    struct probe probe;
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

static void copy_blocks(struct hf_job *job)
{
    struct run *run = job->data;

    for (uint32_t i = 0; i < run->n; i++) {
        const struct cached *e = run->entries[i];

        run->reads[i]->err = e ? e->err : HF_E_AGAIN;
        if (e && e->err == 0)
            memcpy(run->reads[i]->into, e->bytes, e->block.length);
    }
}

static void on_copied(struct hf_job *job)
{
    struct run *run = job->data;

    tier_finish_local(&run->copy);
    tier_cache_release(run->reader->cache, run->entries, run->n);
    end_run(run, run->segment.place);
}

/* Completes the run with the blocks that have arrived. */
static void deliver(struct run *run)
{
    struct reader *r = run->reader;
    struct cached *late[RUN_BLOCKS] = {0};

    r->tier->parts.env->timer_stop(r->tier->parts.env, &run->timer);
    for (uint32_t i = 0; i < run->n; i++) {
        if (run->entries[i]->is_loading) {
            late[i] = run->entries[i];
            run->entries[i] = NULL;
        }
    }
    tier_cache_release(r->cache, late, run->n);
    run->copy = (struct transfer){
        .job = {.data = run, .run = copy_blocks, .done = on_copied, .account = run->reads[0]->account}};
    tier_submit(r->tier, &r->copiers, &run->copy);
}

static bool is_loaded(const struct run *run)
{
    for (uint32_t i = run->n; i-- > 0;) {
        if (run->entries[i]->is_loading)
            return false;
    }
    return true;
}

static void on_loaded(void *data)
{
    for (struct run **at = &((struct reader *)data)->waiting, *run; (run = *at) != NULL;) {
        if (is_loaded(run)) {
            *at = run->next;
            deliver(run);
        } else {
            at = &run->next;
        }
    }
}

static void on_wait_over(struct hf_timer *timer)
{
    struct run *run = timer->data, **at = &run->reader->waiting;

    while (*at != run)
        at = &(*at)->next;
    *at = run->next;
    deliver(run);
}

static void wait_for_loads(struct run *run)
{
    struct reader *r = run->reader;
    struct hf_env *env = r->tier->parts.env;
    struct hf_remote_wait wait = run->reads[0]->wait;
    uint64_t spent_ms = wait.is_fixed ? 0 : env->boot_ms(env) - tier_cache_progress_ms(r->cache);

    run->next = r->waiting;
    r->waiting = run;
    run->timer = (struct hf_timer){.data = run, .cb = on_wait_over};
    if (wait.ms != 0)
        env->timer_start(env, &run->timer, spent_ms < wait.ms ? wait.ms - spent_ms : 0);
}

static void find_segment(void *data, struct hf_store *s)
{
    struct run *run = data;
    const struct hf_block *first = run->blocks;
    uint64_t n_max = (uint64_t)RUN_BYTES * run->n / run->length + 1;

    run->is_found = hf_segment_get(s, first->segment, &run->segment);
    run->n_following = 0;
    if (run->is_found && run->segment.place == HF_SEGMENT_REMOTE && run->reads[0]->wait.ms != 0)
        run->n_following = hf_segment_blocks(s, first->segment, first->position + run->length, run->following,
                                             n_max < RUN_BLOCKS ? (uint32_t)n_max : RUN_BLOCKS);
}

static void on_segment(void *data, bool is_valid)
{
    struct run *run = data;
    struct reader *r = run->reader;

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
        tier_cache_get(r->cache, run->reads[0]->account, run->segment.object, run->blocks, run->n, run->entries);
        tier_cache_read_ahead(r->cache, run->reads[0]->account, run->segment.object, run->entries[run->n - 1],
                              run->following, run->n_following);
        if (is_loaded(run))
            deliver(run);
        else
            wait_for_loads(run);
    }
}

static void close_run(struct hf_task *closer)
{
    struct reader *r = closer->data;
    struct run *run = r->open;

    if (!run)
        return;
    r->open = NULL;
    run->look = (struct look){.data = run, .run = find_segment, .done = on_segment};
    tier_look(r->tier, &run->look);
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
    struct run *run;

    if (!r->open || !continues(r->open, read)) {
        close_run(&r->closer);
        r->open = hf_calloc(1, sizeof *r->open);
        r->open->reader = r;
        r->tier->parts.env->post(r->tier->parts.env, &r->closer);
    }
    run = r->open;
    run->blocks[run->n] = *read->block;
    run->reads[run->n++] = read;
    run->length += read->block->length;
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

    p->shard = hf_stored_shard(s);
    p->may_go = hf_segment_get(s, p->id, &p->segment) && p->segment.place == HF_SEGMENT_REMOTE &&
                hf_tier_owns(&state, p->owner, p->segment.object) && hf_segment_last_block(s, p->id, &p->last);
}

static void on_spare_found(void *data, bool is_valid)
{
    struct reader *r = data;
    struct probe *p = &r->probe;

    /* Until a child has applied its fork, it owns none of its parent's objects. */
    is_valid =
        is_valid && !atomic_load(&r->tier->is_stopped) && p->shard == hf_consensus_shard(r->tier->parts.consensus);
    if (!is_valid || !p->may_go) {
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
    r->copiers.name = "hf-tier-copy";
    r->cache = tier_cache_open(t, &r->pool, on_loaded, r);
    r->closer = (struct hf_task){.data = r, .cb = close_run};
    hf_records_set_remote(t->records, &(struct hf_remote){.data = r, .read = on_read, .on_spare = probe_next});
    probe_next(r);
    return r;
}

void tier_reader_stop(struct reader *r)
{
    hf_records_set_remote(r->tier->records, NULL);
    r->tier->parts.env->timer_stop(r->tier->parts.env, &r->probe.timer);
    r->tier->parts.env->unpost(r->tier->parts.env, &r->closer);
    if (r->open)
        abandon_run(r->open, HF_E_CANCELED);
    tier_close_pool(&r->pool);
    tier_close_pool(&r->copiers);
    tier_cache_close(r->cache);
}
