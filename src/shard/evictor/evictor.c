/* evictor.c: see evictor.h. The table of uses and the samples belong to the state thread, so the evictor works in
 * steps, which it submits as reads. At most one step and one proposal are in progress, and a step chooses no victims
 * while a proposal is, because the size would not reflect it yet. */
#include "evictor/evictor.h"

#include "apply/limit.h"
#include "base/assert.h"
#include "base/mem.h"
#include "command/feed.h"
#include "command/hidden.h"
#include "evictor/gate.h"
#include "evictor/share.h"
#include "evictor/tenants.h"
#include "evictor/victims.h"
#include "map/map.h"
#include "store/usage.h"

#define BUSY_TICK_MS    20u        /* between reports while keys are read, and after a failure */
#define IDLE_TICK_MS    200u       /* otherwise */
#define INBOX_BYTES_MAX (1u << 20) /* of reports from other nodes; further ones are dropped */
#define NODES_MAX       32u
#define SPLIT_PARTS     20u /* during a split and its cleanup, a shard may grow by one of this many parts */
#define SEARCH_PARTS    5u  /* futile searches for victims take at most one of this many parts of the time */

/* Belongs to the state thread while it runs. */
struct step {
    struct hf_state_read read;
    struct hf_usage *usage;
    bool tracks_usage;
    struct hf_usage_rules rules;
    struct hf_buf received, report;
    uint64_t term; /* victims are chosen for the leader of this term; 0 = none are wanted */
    struct victims victims;
    bool is_behind; /* out: no entry of the term is applied, so the state may be far from current */
};

struct hf_evictor {
    struct hf_env *env;
    struct hf_state *state;
    struct hf_proposer *proposer;
    struct hf_dispatcher *dispatcher;
    struct hf_feed_listener listener;
    struct hf_task task;
    struct hf_timer timer;
    struct hf_prng prng;
    struct hf_limit limit;
    uint64_t term; /* that this node leads; 0 = none */
    bool is_stopped;

    struct tenant_evictor *tenants;
    bool is_usage_shared; /* a tenant has needed the table of uses since the start */

    struct step step;
    bool is_stepping;
    bool needs_step;  /* for the table of uses */
    bool is_outdated; /* the limit or the role has changed since the step began */
    struct hf_buf inbox;

    struct hf_plan plan;
    struct hf_propose_req proposal;
    uint64_t proposed_bytes;
    bool is_proposing, is_backing_off; /* the latter until the next tick */
    struct gate gate;                  /* its limit is this shard's share */

    struct hf_shard_keys reported[HF_SHARDS_MAX];
    uint64_t fixed_share; /* share_without_eviction, or 0 if no other shard can make room */
    uint64_t split_share; /* the least share until the cleanup has ended; 0 = there is no split */
    uint64_t map_version; /* for which the shares were computed */

    /* The last search that has found nothing to evict. */
    struct {
        uint64_t index;      /* its result holds as long as this is the applied index; 0 = there is none */
        uint64_t until_ms;   /* and in any case before this time */
        uint64_t started_ms; /* of a search that takes several steps; 0 = none is in progress */
        bool is_new;         /* and for the writes that have waited for it */
        bool is_wanted;      /* a write waits for the next one */
    } futile;
};

static void schedule(struct hf_evictor *e)
{
    if (!e->is_stopped)
        e->env->post(e->env, &e->task);
}

static bool must_evict(const struct hf_evictor *e)
{
    return e->term != 0 && e->limit.bytes != 0 && e->limit.policy != HF_POLICY_NOEVICTION &&
           hf_state_size(e->state).bytes > e->gate.limit;
}

static bool is_futile(const struct hf_evictor *e)
{
    return e->futile.index != 0 && (e->futile.is_new || e->futile.index == hf_state_applied_index(e->state) ||
                                    e->env->boot_ms(e->env) < e->futile.until_ms);
}

/* Whether its size may include the keys of another shard (R214). */
static bool has_foreign_keys(const struct hf_map *map, uint32_t shard)
{
    return shard >= map->n_shards || map->shards[shard].is_cleaning;
}

static void update_share(struct hf_evictor *e)
{
    const struct hf_map *map = hf_state_map(e->state);
    struct hf_shard_keys others[HF_SHARDS_MAX] = {{0}};
    uint64_t size = hf_state_size(e->state).bytes, share;
    bool can_make_room = false;

    if (map == NULL)
        return;
    e->map_version = map->version;
    for (uint32_t k = 0; k < map->n_shards; k++) {
        if (e->reported[k].n_shards >= map->n_shards)
            others[k] = e->reported[k];
        others[k].is_fixed =
            e->limit.policy == HF_POLICY_NOEVICTION || (others[k].is_fixed && others[k].policy == e->limit.policy);
        can_make_room |= others[k].bytes != 0 && !others[k].is_fixed;
    }
    if (!has_foreign_keys(map, hf_state_shard(e->state)))
        e->split_share = 0;
    else if (e->split_share == 0 || hf_state_size(e->state).is_partial)
        e->split_share = size + size / SPLIT_PARTS + 1;
    share = share_with_eviction(e->limit.bytes, others);
    if (share < e->split_share)
        share = e->split_share < e->limit.bytes ? e->split_share : e->limit.bytes;
    e->fixed_share = can_make_room ? share_without_eviction(e->limit.bytes, others) : 0;
    gate_move(&e->gate, share);
    hf_dispatcher_wake_growing(e->dispatcher);
    schedule(e);
}

static void start_over(struct hf_evictor *e)
{
    gate_reset(&e->gate, e->limit.bytes);
    memset(&e->futile, 0, sizeof e->futile);
    e->is_outdated = true;
    e->split_share = 0;
    update_share(e);
    hf_dispatcher_wake_growing(e->dispatcher);
    schedule(e);
}

static void follow_limit(struct hf_evictor *e)
{
    const struct hf_limit *now = hf_state_limit(e->state);
    bool is_other = now->bytes != e->limit.bytes || now->policy != e->limit.policy;

    if (now->bytes != 0 && hf_state_map(e->state) != NULL && hf_state_map(e->state)->version != e->map_version)
        update_share(e);
    if (!is_other && now->lfu_log_factor == e->limit.lfu_log_factor && now->lfu_decay_min == e->limit.lfu_decay_min)
        return;
    e->limit = *now;
    e->needs_step = e->step.usage != NULL || e->is_usage_shared || policy_needs_usage(now->policy);
    if (is_other)
        start_over(e);
    schedule(e);
}

/* ---- proposals ----------------------------------------------------------------------------------- */

static void on_proposed(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_evictor *e = req->data;

    (void)reply;
    e->is_proposing = false;
    if (e->is_stopped)
        return;
    e->is_backing_off = fate != HF_FATE_APPLIED;
    if (fate == HF_FATE_APPLIED && e->proposed_bytes != 0 && e->gate.ceiling != 0)
        gate_on_evicted(&e->gate, hf_state_size(e->state).bytes, e->proposed_bytes);
    hf_dispatcher_wake_growing(e->dispatcher);
    schedule(e);
}

/* Without victims, proposes a tick. */
static void propose(struct hf_evictor *e, const struct victims *v)
{
    int rc;

    e->proposal = (struct hf_propose_req){.data = e, .cb = on_proposed};
    e->proposed_bytes = v ? v->bytes : 0;
    if (v) {
        struct hf_slice words[] = {hf_slice_str(HF_COMMAND_EVICT), hf_buf_slice(&v->payload)};

        rc = hf_command_plan(hf_command_internal(words[0]), &e->plan, &(struct hf_args){words, 2});
        if (rc == 0)
            rc = hf_propose(e->proposer, &e->proposal, &e->plan);
    } else {
        rc = hf_propose_tick(e->proposer, &e->proposal);
    }
    e->is_proposing = rc == 0;
    e->is_backing_off = rc != 0;
}

static void take_victims(struct hf_evictor *e)
{
    const struct victims *v = &e->step.victims;
    uint64_t now_ms = e->env->boot_ms(e->env), started_ms = e->futile.started_ms;

    if (e->step.is_behind) {
        propose(e, NULL);
    } else if (v->payload.len != 0) {
        memset(&e->futile, 0, sizeof e->futile);
        if (e->gate.ceiling == 0)
            gate_lift(&e->gate, hf_state_size(e->state).bytes);
        propose(e, v);
    } else if (v->is_exhausted) {
        memset(&e->futile, 0, sizeof e->futile);
        e->futile.index = e->step.read.index;
        e->futile.until_ms = started_ms != 0 ? now_ms + (now_ms - started_ms) * (SEARCH_PARTS - 1) : 0;
        e->futile.is_new = true;
        e->gate.ceiling = 0;
    } else if (started_ms == 0 && must_evict(e)) {
        e->futile.started_ms = now_ms;
    }
    hf_dispatcher_wake_growing(e->dispatcher);
}

static enum hf_fullness admit(void *data, struct hf_growing growing)
{
    struct hf_evictor *e = data;
    struct hf_size size = hf_state_size(e->state);

    follow_limit(e);
    if (size.is_partial && e->gate.ceiling != 0) /* it grows by measuring, not by writes */
        gate_lift(&e->gate, size.bytes);
    if (gate_has_room(&e->gate, size.bytes, growing))
        return HF_FULLNESS_ROOM;
    if (e->futile.index != 0 && size.bytes + growing.in_flight < e->fixed_share) /* other shards evict instead */
        return HF_FULLNESS_ROOM;
    if (size.bytes <= e->gate.limit)
        return HF_FULLNESS_EVICTING;
    if (e->limit.policy == HF_POLICY_NOEVICTION || is_futile(e))
        return HF_FULLNESS_FULL;
    e->futile.is_wanted = true;
    schedule(e);
    return HF_FULLNESS_EVICTING;
}

/* ---- steps --------------------------------------------------------------------------------------- */

static void run_step(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct step *s = HF_CONTAINER_OF(args, struct step, read.args);

    (void)out;
    hf_store_track_usage(cx->store, s->tracks_usage ? s->usage : NULL, &s->rules);
    if (s->tracks_usage) {
        hf_store_merge_usage(cx->store, hf_buf_slice(&s->received));
        hf_store_take_usage(cx->store, &s->report);
    }
    s->is_behind = hf_store_meta(cx->store)->applied_term < s->term;
    if (s->term != 0 && !s->is_behind)
        victims_choose(&s->victims, cx->store);
}

static void send_report(struct hf_evictor *e)
{
    uint64_t nodes[NODES_MAX];
    uint32_t n = hf_dispatcher_linked_nodes(e->dispatcher, nodes, NODES_MAX);

    for (uint32_t i = 0; i < n; i++)
        (void)hf_dispatcher_tell(e->dispatcher, nodes[i], hf_buf_slice(&e->step.report));
}

static void on_stepped(struct hf_state_read *read)
{
    struct hf_evictor *e = read->data;
    struct step *s = &e->step;

    e->is_stepping = false;
    hf_reply_free(&read->reply);
    if (e->is_stopped)
        return;
    schedule(e);
    if (read->is_failed) {
        e->needs_step = e->is_backing_off = true;
        return;
    }
    if (!s->tracks_usage) {
        hf_usage_free(s->usage);
        s->usage = NULL;
    }
    if (s->report.len > 1)
        send_report(e);
    follow_limit(e);
    if (s->term != 0 && !e->is_outdated) {
        take_victims(e);
        /* The writes that have waited are admitted or refused before the next task. */
        e->env->unpost(e->env, &e->task);
        schedule(e);
    }
}

static void start_step(struct hf_evictor *e, bool wants_victims)
{
    static const struct hf_command row = {.name = "_evictor", .flags = HF_CMD_READ, .read = run_step};
    struct step *s = &e->step;
    struct hf_buf empty = {.data = s->received.data, .cap = s->received.cap};

    s->tracks_usage = e->is_usage_shared || policy_needs_usage(e->limit.policy);
    if (s->usage == NULL && s->tracks_usage)
        s->usage = hf_usage_new(e->env, hf_prng_next(&e->prng));
    s->rules =
        (struct hf_usage_rules){hf_policy_is_lfu(e->limit.policy), e->limit.lfu_log_factor, e->limit.lfu_decay_min};
    s->received = e->inbox;
    e->inbox = empty;
    s->report.len = 0;
    hf_buf_put_u8(&s->report, HF_TOLD_USAGE);
    s->victims.share = e->gate.limit;
    s->term = wants_victims ? e->term : 0;
    s->read = (struct hf_state_read){.data = e, .cb = on_stepped, .command = &row, .is_bounded = true};
    e->is_stepping = true;
    e->needs_step = e->is_outdated = false;
    hf_state_read(e->state, &s->read);
}

static void on_task(struct hf_task *task)
{
    struct hf_evictor *e = task->data;
    bool wants_victims;

    e->futile.is_new = false;
    follow_limit(e);
    /* After a futile search, only a waiting write or a tick starts the next one. */
    wants_victims = must_evict(e) && !e->is_proposing && !is_futile(e) &&
                    (e->futile.index == 0 || e->futile.is_wanted) && !hf_dispatcher_is_paused(e->dispatcher);
    if (!e->is_stepping && !e->is_backing_off && (wants_victims || e->needs_step))
        start_step(e, wants_victims);
    if (!hf_timer_is_active(&e->timer) && (e->step.usage != NULL || e->is_backing_off || must_evict(e)))
        e->env->timer_start(e->env, &e->timer, e->is_stepping || e->is_backing_off ? BUSY_TICK_MS : IDLE_TICK_MS);
}

static void on_tick(struct hf_timer *timer)
{
    struct hf_evictor *e = timer->data;

    e->is_backing_off = false;
    e->futile.is_wanted = true;
    if (e->step.usage != NULL && (e->inbox.len != 0 || hf_usage_has_report(e->step.usage)))
        e->needs_step = true;
    hf_dispatcher_wake_growing(e->dispatcher);
    schedule(e);
}

/* ---- events -------------------------------------------------------------------------------------- */

static void on_told(void *data, uint64_t node, struct hf_slice bytes)
{
    struct hf_evictor *e = data;

    (void)node;
    if (bytes.len % HF_USAGE_RECORD_BYTES == 1 && bytes.ptr[0] == HF_TOLD_USAGE && e->step.usage != NULL &&
        e->inbox.len + bytes.len <= INBOX_BYTES_MAX)
        hf_buf_put(&e->inbox, bytes.ptr + 1, bytes.len - 1);
}

/* A gap in the feed means another store, which lacks the table. */
static void on_feed(void *data, struct hf_slice records)
{
    struct hf_evictor *e = data;
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    uint64_t index = 0;

    if (e->step.usage != NULL && hf_feed_next(&in, &index, &r) && r.kind == HF_FEED_GAP) {
        e->needs_step = true;
        schedule(e);
    }
}

static void on_usage_needed(void *data)
{
    struct hf_evictor *e = data;

    if (e->is_usage_shared)
        return;
    e->is_usage_shared = e->needs_step = true;
    schedule(e);
}

struct hf_shard_keys hf_evictor_own_keys(const struct hf_evictor *e)
{
    const struct hf_map *map = hf_state_map(e->state);

    if (e->limit.bytes == 0 || has_foreign_keys(map, hf_state_shard(e->state)))
        return (struct hf_shard_keys){0};
    return (struct hf_shard_keys){hf_state_size(e->state).bytes, e->futile.index != 0, (uint8_t)e->limit.policy,
                                  (uint8_t)map->n_shards};
}

void hf_evictor_set_keys(struct hf_evictor *e, uint32_t shard, struct hf_shard_keys keys)
{
    struct hf_shard_keys *old = &e->reported[shard];

    if (e->is_stopped || (old->bytes == keys.bytes && old->is_fixed == keys.is_fixed && old->policy == keys.policy &&
                          old->n_shards == keys.n_shards))
        return;
    *old = keys;
    update_share(e);
}

void hf_evictor_on_role(void *data, uint64_t led_term)
{
    struct hf_evictor *e = data;

    if (e->is_stopped || e->term == led_term)
        return;
    e->term = led_term;
    tenant_evictor_on_role(e->tenants, led_term);
    start_over(e);
}

void hf_evictor_on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    struct hf_evictor *e = data;

    (void)value;
    if (e != NULL)
        tenant_evictor_on_setting(e->tenants, name);
    hf_evictor_on_change(e);
}

void hf_evictor_on_change(struct hf_evictor *e)
{
    if (e == NULL || e->is_stopped)
        return;
    follow_limit(e);
    /* At once, so that the reads that follow the reply to CONFIG SET are recorded. */
    if (e->needs_step && !e->is_stepping && !e->is_backing_off)
        start_step(e, false);
    if (must_evict(e))
        schedule(e);
}

/* ---- opening and closing ------------------------------------------------------------------------- */

struct hf_evictor *hf_evictor_open(struct hf_env *env, struct hf_state *state, struct hf_proposer *proposer,
                                   struct hf_dispatcher *dispatcher, struct hf_rights *rights, uint64_t seed)
{
    struct hf_evictor *e = hf_calloc(1, sizeof *e);

    e->env = env;
    e->state = state;
    e->proposer = proposer;
    e->dispatcher = dispatcher;
    e->task = (struct hf_task){.data = e, .cb = on_task};
    e->timer = (struct hf_timer){.data = e, .cb = on_tick};
    e->listener = (struct hf_feed_listener){.data = e, .on_feed = on_feed, .on_told = on_told};
    hf_prng_seed(&e->prng, seed);
    hf_prng_seed(&e->step.victims.prng, hf_prng_next(&e->prng));
    hf_dispatcher_add_listener(dispatcher, &e->listener);
    hf_dispatcher_set_admission(dispatcher, admit, e);
    follow_limit(e);
    e->tenants = tenant_evictor_open(
        &(struct tenant_evictor_parts){env, state, proposer, dispatcher, rights, on_usage_needed, e}, seed);
    return e;
}

void hf_evictor_stop(struct hf_evictor *e)
{
    if (e == NULL)
        return;
    e->is_stopped = true;
    tenant_evictor_stop(e->tenants);
    e->env->unpost(e->env, &e->task);
    e->env->timer_stop(e->env, &e->timer);
    hf_dispatcher_remove_listener(e->dispatcher, &e->listener);
    hf_dispatcher_set_admission(e->dispatcher, NULL, NULL);
}

void hf_evictor_close(struct hf_evictor *e)
{
    if (e == NULL)
        return;
    tenant_evictor_close(e->tenants);
    hf_usage_free(e->step.usage);
    hf_buf_free(&e->step.received);
    hf_buf_free(&e->step.report);
    victims_free(&e->step.victims);
    hf_buf_free(&e->inbox);
    hf_plan_free(&e->plan);
    hf_free(e);
}
