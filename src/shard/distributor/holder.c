/* holder.c: see holder.h. A shard has at most one command in flight, and any error ends the point, so no hold can
 * arrive after the instant (R561). The times affect only how long writes wait, and never whether a point is right. */
#include "distributor/holder.h"

#include "base/mem.h"
#include "command/point.h"
#include "value/read.h"

#include <inttypes.h>
#include <stdio.h>

#define GRACE_MS       20u  /* for which even the fastest shard waits for the others */
#define YIELD_MS       100u /* to another point, plus up to as much again */
#define RELEASES_MAX   8u   /* of one shard */
#define LIMIT_MS       45000u
#define HOLD_LATENCIES 4u /* a hold lasts at least so many times as long as it took */

enum phase { IDLE, GATHERING, KEEPING, CANCELING };

struct part {
    struct hf_write_holder *h;
    struct hf_call *call;
    uint32_t shard, n_releases;
    bool is_held;
    uint64_t since_ms;   /* of the call, or of its reply */
    uint64_t latency_ms; /* of its slowest hold */
    uint64_t hold_ms;
};

struct hf_write_holder {
    struct hf_env *env;
    struct hf_state *state;
    struct hf_mesh *mesh;
    struct hf_timer timer;
    struct hf_hold hold;
    enum phase phase;
    uint64_t deadline_ms;
    uint64_t yield_until_ms; /* another point has had a shard, so this one keeps none (R561) */
    char error[256];
    uint32_t n_parts;
    struct part parts[HF_SHARDS_MAX];
    struct hf_call *late_releases[HF_SHARDS_MAX]; /* by shard, for points that have been replaced */
};

static uint64_t now_ms(const struct hf_write_holder *h)
{
    return h->env->boot_ms(h->env);
}

static void wake_at(struct hf_write_holder *h, uint64_t at_ms)
{
    uint64_t now = now_ms(h);

    if (!hf_timer_is_due_by(&h->timer, at_ms))
        h->env->timer_start(h->env, &h->timer, at_ms > now ? at_ms - now : 0);
}

static void note_error(const struct part *p, struct hf_slice why)
{
    if (why.len != 0 && !*p->h->error)
        snprintf(p->h->error, sizeof p->h->error, "shard %" PRIu32 ": %.*s", p->shard, (int)why.len,
                 (const char *)why.ptr);
    wake_at(p->h, 0);
}

/* ---- commands ------------------------------------------------------------------------------------ */

static void submit(struct part *p, struct hf_call **slot, const char *name, uint64_t argument, hf_call_cb *cb)
{
    const struct hf_write_holder *h = p->h;
    char id[24], n_shards[24], text[24];
    struct hf_slice words[] = {hf_slice_str(name), hf_slice(id, hf_format_int64(id, (int64_t)h->hold.id)),
                               hf_slice(n_shards, hf_format_int64(n_shards, h->hold.n_shards)),
                               hf_slice(text, hf_format_int64(text, (int64_t)argument))};

    p->since_ms = now_ms(h);
    hf_lane_call(hf_lane_open(hf_mesh_dispatcher(h->mesh, p->shard)), slot,
                 &(struct hf_call_spec){.words = {words, 4}, .cb = cb, .data = p});
}

static void on_held(void *data, struct hf_dispatch_req *req)
{
    struct part *p = data;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_slice error = hf_value_error(hf_dispatch_reply(req));
    uint64_t now = now_ms(p->h);

    /* After an error, this hold or the one that it extends may be in effect (R796). */
    p->is_held = error.len != 0 || (hf_take_int(&in) == 1 && !in.failed);
    if (now - p->since_ms > p->latency_ms)
        p->latency_ms = now - p->since_ms;
    p->since_ms = now;
    if (!p->is_held)
        p->h->yield_until_ms = now + YIELD_MS + p->h->hold.id % YIELD_MS;
    note_error(p, error);
}

static void hold_part(struct part *p)
{
    p->hold_ms = HF_POINT_PAUSE_MS + HOLD_LATENCIES * p->latency_ms;
    if (p->hold_ms > HF_POINT_HOLD_MS_MAX)
        p->hold_ms = HF_POINT_HOLD_MS_MAX;
    submit(p, &p->call, HF_COMMAND_POINT_HOLD, p->hold_ms, on_held);
}

static void on_released(void *data, struct hf_dispatch_req *req)
{
    note_error(data, hf_value_error(hf_dispatch_reply(req)));
}

static void release_part(struct part *p)
{
    p->is_held = false;
    submit(p, &p->call, HF_COMMAND_POINT_RELEASE, p->h->phase == KEEPING, on_released);
}

/* ---- turns --------------------------------------------------------------------------------------- */

static const struct part *find_busy(const struct hf_write_holder *h)
{
    for (const struct part *p = h->parts; p < h->parts + h->n_parts; p++)
        if (p->call != NULL)
            return p;
    return NULL;
}

/* The patience grows with the shard's own latency, so the slowest one stays held. */
static void check_patience(struct part *p, const struct part *awaited)
{
    uint64_t end_ms = p->since_ms + (GRACE_MS + 2 * p->latency_ms) * (p->n_releases + 1);

    if (now_ms(p->h) < end_ms)
        wake_at(p->h, end_ms);
    else if (p->n_releases++ < RELEASES_MAX)
        release_part(p);
    else
        note_error(awaited, hf_slice_str("it was not ready together with the others"));
}

/* Returns true if all shards are held. */
static bool gather(struct hf_write_holder *h)
{
    const struct part *end = h->parts + h->n_parts, *awaited;

    for (struct part *p = h->parts; p < end; p++)
        if (p->is_held && !p->call && p->hold_ms < HOLD_LATENCIES * p->latency_ms && p->hold_ms < HF_POINT_HOLD_MS_MAX)
            hold_part(p);
    awaited = find_busy(h);
    for (struct part *p = h->parts; p < end && !awaited; p++)
        if (!p->is_held)
            hold_part(p);
    awaited = find_busy(h);
    for (struct part *p = h->parts; p < end && awaited; p++)
        if (p->is_held && !p->call)
            check_patience(p, awaited);
    return awaited == NULL;
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_write_holder *h = timer->data;
    bool yields = now_ms(h) < h->yield_until_ms;

    if (h->phase == IDLE)
        return;
    if (h->phase == GATHERING && !yields && !*h->error && gather(h) && h->hold.without != 0)
        h->phase = KEEPING;
    for (struct part *p = h->parts; p < h->parts + h->n_parts; p++)
        if ((h->phase != GATHERING || yields) && p->is_held && !p->call)
            release_part(p);
    if (h->phase == CANCELING)
        return;
    if (!*h->error && (yields || find_busy(h))) {
        if (now_ms(h) < h->deadline_ms) {
            wake_at(h, yields ? h->yield_until_ms : h->deadline_ms);
            return;
        }
        snprintf(h->error, sizeof h->error, "the shards were not ready within %u s", LIMIT_MS / 1000);
    }
    h->phase = IDLE;
    if (*h->error)
        hf_write_holder_cancel(h);
    h->hold.cb(h->hold.data, hf_slice_str(h->error));
}

/* ---- life ---------------------------------------------------------------------------------------- */

static void ignore_reply(void *data, struct hf_dispatch_req *req)
{
    (void)data;
    (void)req;
}

/* The releases of a canceled point outlast it (R796). While one is pending, that shard has not replied to a later hold
 * either, so such a hold was not extended and expires soon. */
static void release_late(struct hf_write_holder *h)
{
    for (struct part *p = h->parts; p < h->parts + h->n_parts && h->phase == CANCELING; p++)
        if ((p->is_held || p->call) && !h->late_releases[p->shard])
            submit(p, &h->late_releases[p->shard], HF_COMMAND_POINT_RELEASE, 0, ignore_reply);
}

static void forget(struct hf_write_holder *h)
{
    for (; h->n_parts != 0; h->n_parts--)
        hf_call_cancel(&h->parts[h->n_parts - 1].call);
}

void hf_write_holder_begin(struct hf_write_holder *h, const struct hf_hold *hold)
{
    release_late(h);
    forget(h);
    for (uint32_t shard = 0; shard < hold->n_shards; shard++)
        if (!(hold->without >> shard & 1))
            h->parts[h->n_parts++] = (struct part){.h = h, .shard = shard};
    h->hold = *hold;
    h->phase = GATHERING;
    h->deadline_ms = now_ms(h) + LIMIT_MS;
    h->yield_until_ms = 0;
    h->error[0] = 0;
    wake_at(h, 0);
}

void hf_write_holder_cancel(struct hf_write_holder *h)
{
    h->phase = CANCELING;
    wake_at(h, 0);
}

struct hf_write_holder *hf_write_holder_open(struct hf_env *env, struct hf_state *state, struct hf_mesh *mesh)
{
    struct hf_write_holder *h = hf_calloc(1, sizeof *h);

    h->env = env;
    h->state = state;
    h->mesh = mesh;
    h->timer = (struct hf_timer){.data = h, .cb = on_timer};
    return h;
}

void hf_write_holder_close(struct hf_write_holder *h)
{
    if (h == NULL)
        return;
    forget(h);
    for (uint32_t shard = 0; shard < HF_SHARDS_MAX; shard++)
        hf_call_cancel(&h->late_releases[shard]);
    h->env->timer_stop(h->env, &h->timer);
    hf_free(h);
}
