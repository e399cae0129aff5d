/* sweep.c: the leader's duty for abandoned objects. It deletes those whose grace period is over and that this cluster
 * owns, and then logs that. No segment ever uses such a name again, so a late or repeated deletion is harmless. */
#include "tier/internal.h"

#include "base/mem.h"
#include "command/args.h"

#define SETTLE_MS        2000u
#define DELETES_A_ROUND  32u
#define EXAMINED_A_ROUND 1024u

struct deletion {
    struct transfer transfer;
    struct sweeper *sweeper;
    struct hf_abandoned_object object;
};

/* The list begins with objects of other owners up to this one, so rounds need not examine them again. */
struct foreign {
    bool is_known;
    struct hf_abandoned_object last;
};

struct sweeper {
    struct hf_tier *tier;
    struct hf_duty duty;
    struct pool pool;
    struct backoff backoff;
    struct foreign foreign;
    /* The round. */
    struct look look;
    char owner[HF_TIER_OWNER_BYTES];
    int64_t now_ms, grace_ms;
    struct foreign found_foreign;
    int64_t due_ms;
    struct deletion deletions[DELETES_A_ROUND];
    uint32_t n_deletions, n_running;
    struct hf_counter *deleted;
};

static void find_deletions(void *data, struct hf_store *s)
{
    struct sweeper *w = data;
    struct hf_tier_state state = hf_tier_state(s);
    struct foreign at = {0};

    if (!state.has_adopted)
        at = w->foreign;
    w->found_foreign = at;
    w->n_deletions = 0;
    for (uint32_t i = 0; i < EXAMINED_A_ROUND && w->n_deletions < DELETES_A_ROUND; i++) {
        w->due_ms = INT64_MAX;
        if (!hf_abandoned_next(s, at.is_known ? &at.last : NULL, &at.last))
            return;
        at.is_known = true;
        w->due_ms = hf_expiry_from_now(at.last.since_ms, w->grace_ms);
        if (w->due_ms > w->now_ms)
            return;
        if (hf_tier_owns(&state, w->owner, at.last.name))
            w->deletions[w->n_deletions++].object = at.last;
        else if (w->n_deletions == 0 && at.last.since_ms < hf_store_log_time_ms(s)) /* none can be added before it */
            w->found_foreign = at;
    }
    /* Without progress, only a later entry can help. */
    if (w->n_deletions == 0 && strcmp(w->found_foreign.last.name, w->foreign.last.name) == 0)
        w->due_ms = INT64_MAX;
}

static void on_forgotten(void *data, enum hf_outcome outcome, struct hf_slice reply)
{
    struct sweeper *w = data;

    hf_duty_done(&w->duty, tier_is_ok(outcome, reply) ? 0 : tier_back_off(w->tier, &w->backoff));
}

static void forget(struct sweeper *w)
{
    struct hf_buf words = {0};

    for (const struct deletion *d = w->deletions; d < w->deletions + w->n_deletions; d++) {
        if (d->transfer.err != 0)
            continue;
        if (words.len == 0)
            tier_put_text(&words, "_tier-forget");
        tier_put_number(&words, (uint64_t)d->object.since_ms);
        tier_put_text(&words, d->object.name);
    }
    if (words.len == 0) {
        hf_duty_done(&w->duty, tier_back_off(w->tier, &w->backoff));
        return;
    }
    w->backoff = (struct backoff){0};
    tier_call(&w->duty, 0, &words, on_forgotten, w);
}

static void delete_object(struct hf_job *job)
{
    struct deletion *d = job->data;
    struct hf_object_store *objects = d->sweeper->tier->config.objects;

    d->transfer.err = objects->remove(objects, d->object.name, &d->transfer.call);
}

static void on_deleted(struct hf_job *job)
{
    struct deletion *d = job->data;
    struct sweeper *w = d->sweeper;

    if (tier_finish(w->tier, &d->transfer, OPERATION_DELETE))
        hf_counter_add(w->deleted, 1);
    if (--w->n_running == 0)
        forget(w);
}

static void on_found(void *data, bool is_valid)
{
    struct sweeper *w = data;

    if (!is_valid || atomic_load(&w->tier->is_stopped) || w->tier->config.is_foreign(w->tier->config.data)) {
        hf_duty_done(&w->duty, SETTLE_MS);
        return;
    }
    w->foreign = w->found_foreign;
    w->n_running = w->n_deletions;
    if (w->n_deletions == 0)
        hf_duty_done(&w->duty, w->due_ms == INT64_MAX  ? HF_DUTY_IDLE
                               : w->due_ms > w->now_ms ? (uint64_t)(w->due_ms - w->now_ms)
                                                       : 0);
    for (struct deletion *d = w->deletions; d < w->deletions + w->n_deletions; d++) {
        d->sweeper = w;
        d->transfer = (struct transfer){.job = {.data = d, .run = delete_object, .done = on_deleted},
                                        .call.is_canceled = &w->tier->is_stopped};
        tier_submit(w->tier, &w->pool, &d->transfer);
    }
}

static void run_round(struct hf_duty *duty)
{
    struct sweeper *w = duty->data;
    uint64_t pause_ms = tier_pause_left(w->tier, &w->backoff);

    if (hf_consensus_is_superseded(w->tier->parts.consensus)) /* the recovered cluster may still use the objects */
        pause_ms = SETTLE_MS;
    if (pause_ms != 0) {
        hf_duty_done(duty, pause_ms);
        return;
    }
    tier_owner(w->tier, w->owner);
    w->now_ms = hf_duty_now_ms(duty);
    w->grace_ms = (int64_t)w->tier->config.grace_ms;
    w->look = (struct look){.data = w, .run = find_deletions, .done = on_found};
    tier_look(w->tier, &w->look);
}

struct sweeper *tier_sweeper_open(struct hf_tier *t)
{
    struct sweeper *w = hf_calloc(1, sizeof *w);

    w->tier = t;
    w->pool.name = "hf-tier-del";
    w->duty = (struct hf_duty){.data = w, .kinds = "tpo", .settle_ms = SETTLE_MS, .run = run_round};
    w->deleted = hf_stats_counter(t->parts.stats, "tier_deleted_objects_total", NULL, "Objects deleted from the tier");
    if (tier_is_writable(t))
        hf_broker_add_duty(t->broker, &w->duty);
    return w;
}

void tier_sweeper_wake(struct sweeper *w)
{
    hf_duty_wake(&w->duty, 0);
}

void tier_sweeper_stop(struct sweeper *w)
{
    tier_close_pool(&w->pool);
}
