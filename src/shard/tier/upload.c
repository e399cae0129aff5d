/* upload.c: the leader's duty for segments. A round takes one step of the agenda, and then:
 *
 *   1. logs the names of the new objects, so that none is written that the state does not know
 *   2. uploads the segments, and reads them back against the hashes of their blocks
 *   3. logs the successes
 *
 * A name contains the term, so a late request of a deposed leader never concerns an object of its successor. Within a
 * term, a retry writes the same records under the same name. The name also has the key (records/tiered.h). */
#include "tier/internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/agenda.h"

#include <inttypes.h>
#include <stdio.h>

#define SETTLE_MS         1000u
#define ANNOUNCE_RETRY_MS 100u /* topics cannot use the tier until then */

struct upload {
    struct transfer transfer;
    struct uploader *uploader;
    char object[HF_SEGMENT_OBJECT_BYTES];
    struct hf_block *blocks; /* NULL if the segment has changed since the plan */
    uint32_t n_blocks;
    uint64_t length;
    /* On the thread. */
    uint32_t next_block;
    struct hf_buf bytes;
    const struct hf_block *unreadable;
};

struct uploader {
    struct hf_tier *tier;
    struct hf_duty duty;
    struct pool pool;
    uint64_t term;
    atomic_bool is_canceled; /* the term of the round is over */
    struct backoff backoff;
    /* The round. */
    struct look look;
    struct hf_reply keys; /* of hf_tier_reply_keys, until on_state */
    struct hf_tier_plan plan;
    struct hf_records_sync sync;
    struct upload uploads[HF_TIER_UPLOADS_MAX];
    uint32_t n_running;
    /* A block that an upload could not read from the files; length 0 = none. */
    struct hf_block suspect, checked;
    struct hf_records_read check;
    struct hf_counter *uploaded_bytes;
};

/* ---- on the threads ------------------------------------------------------------------------------ */

static int read_block(void *data, uint64_t offset, struct hf_slice *out)
{
    struct upload *up = data;
    struct hf_tier *t = up->uploader->tier;
    int err;

    if (offset == 0)
        up->next_block = 0;
    up->bytes.len = 0;
    err = hf_block_load(t->parts.env->fs, hf_records_dir(t->records), &up->blocks[up->next_block], &up->bytes);
    if (err != 0)
        up->unreadable = &up->blocks[up->next_block];
    up->next_block++;
    *out = hf_buf_slice(&up->bytes);
    return err;
}

static void run_upload(struct hf_job *job)
{
    struct upload *up = job->data;
    struct hf_tier *t = up->uploader->tier;
    struct hf_object_source source = {.length = up->length, .read = read_block, .data = up};
    int err = hf_tiered_put(t->config.objects, t->config.keys, up->object, &source, &up->transfer.call);

    for (uint32_t first = 0, end = 0; err == 0 && first < up->n_blocks; first = end) {
        size_t length = 0;

        while (end < up->n_blocks && length < RUN_BYTES)
            length += up->blocks[end++].length;
        up->bytes.len = 0;
        err = tier_get(t, up->object, &up->blocks[first], end - first, hf_buf_reserve(&up->bytes, length),
                       &up->transfer.call);
    }
    hf_buf_free(&up->bytes);
    up->transfer.err = err;
}

/* ---- the end of a round -------------------------------------------------------------------------- */

static void end_round(struct uploader *u, bool has_failed)
{
    if (atomic_load(&u->is_canceled)) /* the next term begins its own scan */
        hf_duty_done(&u->duty, 0);
    else
        hf_duty_done(&u->duty, has_failed ? tier_back_off(u->tier, &u->backoff) : hf_duty_next_step_ms(&u->duty));
}

static void on_logged(void *data, enum hf_outcome outcome, struct hf_slice reply)
{
    end_round(data, !tier_is_ok(outcome, reply));
}

/* An upload counts only if the earlier ones of its partition have succeeded, which keeps the order for the plan. */
static void log_uploads(struct uploader *u)
{
    const struct hf_tier_segment *failed = NULL;
    struct hf_buf words = {0};

    for (uint32_t i = 0; i < u->plan.n_uploads; i++) {
        const struct hf_tier_segment *g = &u->plan.uploads[i];

        if (u->uploads[i].transfer.err != 0 ||
            (failed && failed->realm == g->realm && failed->topic == g->topic && failed->partition == g->partition)) {
            failed = g;
            continue;
        }
        if (words.len == 0)
            tier_put_text(&words, "_tier-uploaded");
        tier_put_number(&words, g->segment.id);
        tier_put_text(&words, u->uploads[i].object);
        tier_put_number(&words, u->uploads[i].length);
    }
    if (words.len == 0) {
        end_round(u, true);
        return;
    }
    u->backoff = (struct backoff){0};
    tier_call(&u->duty, 0, &words, on_logged, u);
}

static void free_blocks(struct upload *up)
{
    hf_free(up->blocks);
    up->blocks = NULL;
}

static void on_uploaded(struct hf_job *job)
{
    struct upload *up = job->data;
    struct uploader *u = up->uploader;

    if (tier_finish(u->tier, &up->transfer, OPERATION_UPLOAD))
        hf_counter_add(u->uploaded_bytes, up->length);
    if (up->unreadable)
        u->suspect = *up->unreadable;
    free_blocks(up);
    if (--u->n_running == 0)
        log_uploads(u);
}

/* ---- preparing the uploads ----------------------------------------------------------------------- */

static void list_blocks(void *data, struct hf_store *s)
{
    struct uploader *u = data;

    for (uint32_t i = 0; i < u->plan.n_uploads; i++) {
        struct upload *up = &u->uploads[i];
        struct hf_segment file;

        free_blocks(up);
        if (!hf_segment_get(s, u->plan.uploads[i].segment.id, &file) || file.place != HF_SEGMENT_UPLOADING ||
            strcmp(file.object, up->object) != 0)
            continue;
        up->blocks = hf_calloc(file.n_blocks + 1, sizeof up->blocks[0]);
        up->n_blocks = hf_segment_blocks(s, file.id, 0, up->blocks, (uint32_t)file.n_blocks);
        up->length = file.length;
    }
}

static void on_blocks(void *data, bool is_valid)
{
    struct uploader *u = data;

    for (uint32_t i = 0; i < u->plan.n_uploads; i++) {
        struct upload *up = &u->uploads[i];

        if (!is_valid || !up->blocks || atomic_load(&u->is_canceled)) {
            free_blocks(up);
            continue;
        }
        u->n_running++;
        tier_submit(u->tier, &u->pool, &up->transfer);
    }
    if (u->n_running == 0)
        end_round(u, true);
}

static void on_synced(struct hf_records_sync *sync)
{
    struct uploader *u = sync->data;

    u->look = (struct look){.data = u, .run = list_blocks, .done = on_blocks};
    tier_look(u->tier, &u->look);
}

static void on_named(void *data, enum hf_outcome outcome, struct hf_slice reply)
{
    struct uploader *u = data;

    if (!tier_is_ok(outcome, reply) || atomic_load(&u->is_canceled))
        end_round(u, true);
    else if (hf_records_sync(u->tier->records, &u->sync)) /* the last blocks may still be in memory */
        on_synced(&u->sync);
}

static void on_checked(struct hf_records_read *read)
{
    hf_buf_free(&read->bytes);
    read->cb = NULL;
}

/* The segment has outlived the failure, so its file is damaged. An ordinary read reports that for a repair. */
static void check_suspect(struct uploader *u)
{
    if (u->check.cb)
        return;
    u->checked = u->suspect;
    u->suspect = (struct hf_block){0};
    u->check = (struct hf_records_read){.blocks = &u->checked, .n = 1, .is_local = true, .cb = on_checked};
    hf_records_read(u->tier->records, &u->check);
}

/* There is a command for each run of segments of one realm. list_blocks skips those whose command has failed. */
static void name_objects(struct uploader *u)
{
    const char *key_id = tier_key_id(u->tier);
    struct hf_buf words = {0};

    for (uint32_t i = 0; i < u->plan.n_uploads; i++) {
        const struct hf_tier_segment *g = &u->plan.uploads[i];
        struct upload *up = &u->uploads[i];

        *up = (struct upload){.transfer = {.job = {.data = up, .run = run_upload, .done = on_uploaded},
                                           .call.is_canceled = &u->is_canceled,
                                           .err = HF_E_CANCELED},
                              .uploader = u};
        snprintf(up->object, sizeof up->object,
                 "%s/%" PRIu64 "-%" PRIu32 "-%" PRIu64 "-%" PRIu64 "%s%s" HF_TIERED_SUFFIX, u->plan.owner, g->topic,
                 g->partition, g->segment.id, u->term, *key_id ? "." : "", key_id);
        if (words.len == 0)
            tier_put_text(&words, "_tier-name");
        tier_put_number(&words, g->segment.id);
        tier_put_text(&words, up->object);
        if (u->suspect.segment == g->segment.id)
            check_suspect(u);
        if (i + 1 == u->plan.n_uploads)
            tier_call(&u->duty, g->realm, &words, on_named, u);
        else if (g[1].realm != g->realm)
            tier_call(&u->duty, g->realm, &words, NULL, NULL);
    }
}

/* ---- the beginning of a round -------------------------------------------------------------------- */

static void release(struct uploader *u, hf_duty_cb *cb)
{
    struct hf_buf words = {0};

    for (uint32_t i = 0; i < u->plan.n_releases; i++) {
        const struct hf_tier_segment *g = &u->plan.releases[i];

        if (words.len == 0)
            tier_put_text(&words, "_tier-release");
        tier_put_number(&words, g->segment.id);
        tier_put_text(&words, g->segment.object);
        tier_put_number(&words, g->topic);
        tier_put_number(&words, g->revision);
        if (i + 1 == u->plan.n_releases)
            tier_call(&u->duty, g->realm, &words, cb, u);
        else if (g[1].realm != g->realm)
            tier_call(&u->duty, g->realm, &words, NULL, NULL);
    }
}

static void on_announced(void *data, enum hf_outcome outcome, struct hf_slice reply)
{
    hf_duty_done(&((struct uploader *)data)->duty, tier_is_ok(outcome, reply) ? 0 : ANNOUNCE_RETRY_MS);
}

static bool must_announce(const struct uploader *u)
{
    bool has_tier = u->tier->config.objects != NULL;

    return u->plan.state.has_tier != has_tier || (has_tier && strcmp(u->plan.state.owner, u->plan.owner) != 0);
}

static void announce(struct uploader *u)
{
    struct hf_buf words = {0};

    if (!u->tier->config.objects)
        HF_LOG_WARN("tier",
                    "the cluster has a tier, but this node has no tier-url: nothing is uploaded while it is the leader",
                    "term=%" PRIu64, u->term);
    tier_put_text(&words, "_tier-announce");
    tier_put_text(&words, u->plan.owner);
    tier_put_number(&words, u->tier->config.objects != NULL);
    tier_call(&u->duty, 0, &words, on_announced, u);
}

static void visit(struct hf_visit *v)
{
    hf_tier_visit(v, &((struct uploader *)v->data)->plan);
}

static void on_plan(void *data, bool is_valid)
{
    struct uploader *u = data;

    if (!is_valid || atomic_load(&u->is_canceled)) {
        hf_duty_done(&u->duty, SETTLE_MS);
    } else if (u->plan.n_uploads != 0) {
        if (u->plan.n_releases != 0)
            release(u, NULL);
        name_objects(u);
    } else if (u->plan.n_releases != 0) {
        release(u, on_logged);
    } else {
        end_round(u, false);
    }
}

static void read_state(void *data, struct hf_store *s)
{
    struct uploader *u = data;

    u->plan.state = hf_tier_state(s);
    hf_reply_free(&u->keys);
    hf_tier_reply_keys(s, &u->keys);
}

static void on_state(void *data, bool is_valid)
{
    struct uploader *u = data;
    struct hf_reply keys = u->keys;
    char why[sizeof(struct hf_object_call)];

    u->keys = (struct hf_reply){0};
    if (!is_valid || atomic_load(&u->is_canceled)) {
        hf_duty_done(&u->duty, SETTLE_MS);
    } else if (must_announce(u)) {
        announce(u);
    } else if (!tier_is_writable(u->tier)) {
        hf_duty_done(&u->duty, HF_DUTY_IDLE);
    } else if (u->tier->config.is_foreign(u->tier->config.data)) {
        hf_duty_done(&u->duty, SETTLE_MS);
    } else if (tier_lacks_key(u->tier, hf_buf_slice(&keys.buf), why, sizeof why)) {
        tier_report_failure(u->tier, OPERATION_UPLOAD, why);
        end_round(u, true);
    } else {
        hf_duty_step(&u->duty);
    }
    hf_reply_free(&keys);
}

static void run_round(struct hf_duty *duty)
{
    struct uploader *u = duty->data;
    uint64_t pause_ms;

    if (atomic_exchange(&u->is_canceled, false))
        u->backoff = (struct backoff){0};
    pause_ms = tier_pause_left(u->tier, &u->backoff);
    if (pause_ms != 0) {
        hf_duty_done(duty, pause_ms);
        return;
    }
    tier_owner(u->tier, u->plan.owner);
    u->plan.n_uploads = u->plan.n_releases = 0;
    u->plan.uploads_max = u->backoff.base.pause_ms != 0 ? 1 : HF_TIER_UPLOADS_MAX;
    u->look = (struct look){.data = u, .run = read_state, .done = on_state};
    tier_look(u->tier, &u->look);
}

static void on_lead(struct hf_duty *duty, uint64_t term)
{
    struct uploader *u = duty->data;

    u->term = term;
    atomic_store(&u->is_canceled, true);
}

struct uploader *tier_uploader_open(struct hf_tier *t)
{
    static const struct hf_agenda_type type = {
        .name = "tier", .list = hf_topic_list, .visit = visit, .on_stepped = on_plan};
    struct uploader *u = hf_calloc(1, sizeof *u);

    u->tier = t;
    u->pool.name = "hf-tier-put";
    u->sync = (struct hf_records_sync){.data = u, .cb = on_synced};
    u->duty = (struct hf_duty){.data = u,
                               .kinds = tier_is_writable(t) ? "tpo" : "o",
                               .settle_ms = SETTLE_MS,
                               .type = tier_is_writable(t) ? &type : NULL,
                               .run = run_round,
                               .on_lead = on_lead};
    u->uploaded_bytes =
        hf_stats_counter(t->parts.stats, "tier_uploaded_bytes_total", NULL, "Bytes of segments uploaded to the tier");
    hf_broker_add_duty(t->broker, &u->duty);
    return u;
}

void tier_uploader_stop(struct uploader *u)
{
    atomic_store(&u->is_canceled, true);
    hf_records_cancel_sync(u->tier->records, &u->sync);
    tier_close_pool(&u->pool);
}
