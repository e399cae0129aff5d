/* pause.c: holds the commands of clients during CLIENT PAUSE (command/pause.h), and their writes before a restore
 * point (command/point.h).
 *
 * A paused command stays first in its lane on the node of its client. If a node forwards one before it has applied the
 * pause, the leader refuses it, so paused commands never fill the link that CLIENT UNPAUSE needs. For a restore
 * point, the leader holds such a command instead, because a refusal delays all commands of that link, including
 * `resume`.
 *
 * CLIENT PAUSE has HF_CMD_RIGHTS, so the leader starts no client's write between proposing and applying it, or after
 * an election before it has applied the earlier entries (rights.c). No write can therefore follow it in the log. */
#include "base/log.h"
#include "command/ops.h"
#include "command/point.h"
#include "command/timer_ops.h"
#include "common/common.h"
#include "dispatch/internal.h"
#include "map/recovery.h"

#include <inttypes.h>

/* Paused lanes are checked at least this often, which bounds the delay given to the timer. */
#define CHECK_MS 60000

/* Returns 0 if there is no pause. A follower that does not know the cluster's clock yet leaves it to the leader. */
static int64_t remaining_ms(struct hf_dispatcher *d)
{
    uint64_t term;
    int64_t now_ms;

    if (d->pause.until_ms == 0)
        return 0;
    now_ms = hf_dispatch_leads(d) ? hf_propose_clock_ms(d->proposer) : hf_propose_cluster_clock(d->proposer, &term);
    if (now_ms >= d->pause.until_ms)
        d->pause.until_ms = 0;
    return now_ms != 0 && d->pause.until_ms != 0 ? d->pause.until_ms - now_ms : 0;
}

bool hf_dispatcher_is_paused(struct hf_dispatcher *d)
{
    return remaining_ms(d) != 0;
}

/* Whether the pause with this end is in effect. */
static bool lasts(struct hf_dispatcher *d, int64_t until_ms)
{
    int64_t ms = remaining_ms(d);

    return ms != 0 && ms > d->pause.until_ms - until_ms;
}

bool hf_dispatch_has_client_pause(struct hf_dispatcher *d)
{
    return lasts(d, d->client_until_ms);
}

/* Visits the commands of a transaction, and sets *data if one of them writes. */
static bool find_write(void *data, const struct hf_args *words)
{
    struct hf_reply none = {.discard = true};
    const struct hf_command *row = hf_command_resolve_internal(words);
    bool *writes = data;

    if (row == NULL)
        row = hf_command_resolve(words, &none);
    if (row != NULL && row->op == HF_OP_IN)
        row->visit(words, &(struct hf_inside){.data = data, .on_command = find_write});
    else if (row == NULL || (row->flags & HF_CMD_WRITE))
        *writes = true;
    return !*writes;
}

/* Internal commands other than EXEC and firings come from nodes or from Kafka clients, and are not paused. */
static bool is_affected(const struct hf_dispatch_req *req, bool is_all)
{
    const struct hf_command *row = req->command;
    bool writes = false;

    if (row->op == HF_OP_EXEC) {
        row->visit(&req->args, &(struct hf_inside){.data = &writes, .on_command = find_write});
        return writes || is_all;
    }
    if (strcmp(row->name, HF_COMMAND_TIMER_FIRE) == 0)
        return true;
    if (row->id == UINT16_MAX || (row->flags & (HF_CMD_OPERATE | HF_CMD_NOGATE | HF_CMD_RIGHTS)))
        return false;
    return (row->flags & HF_CMD_WRITE) || (is_all && !(row->flags & HF_CMD_ADMIN));
}

/* A restore point also holds the writes of Kafka clients (R353), and the next point (R352). */
static bool waits_for_point(const struct hf_command *row)
{
    return (row->flags & HF_CMD_WRITE) &&
           ((row->op >= HF_OP_FIRST_TOPIC && row->op < HF_OP_FIRST_SQL) || row->op == HF_OP_POINT_PAUSE);
}

static struct hf_slice find_setting(const struct hf_dispatcher *d, const char *wanted)
{
    struct hf_reader in = hf_reader(hf_state_settings(d->state));

    while (!in.failed && hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in), value = hf_read_slice(&in);

        if (hf_slice_is(name, wanted))
            return value;
    }
    return hf_slice(NULL, 0);
}

/* A hold waits only for a point with a lower id, so two points never wait for each other (R561). */
static bool follows_other_point(const struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    int64_t id;

    if (req->command->op != HF_OP_POINT_HOLD || !hf_parse_int64(req->args.at[1], &id))
        return false;
    return (int64_t)hf_point_parse(find_setting(d, HF_SETTING_OWN_POINT)).id < id;
}

bool hf_dispatch_is_paused(struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = req->lane->d->home;

    if (hf_dispatch_has_client_pause(d) && is_affected(req, d->pause.is_all))
        return true;
    if (req->lane->d != d || !lasts(d, d->point_until_ms)) /* a point holds only the writes of this shard (R560) */
        return false;
    /* A long hold would let them expire. The common log orders a renewal and `resume` equally in all shards. */
    if (req->command->op == HF_OP_LEASE_KEEPALIVE || req->command->op == HF_OP_SESSION_KEEPALIVE)
        return false;
    return is_affected(req, false) || waits_for_point(req->command) || follows_other_point(d, req);
}

enum hf_wait hf_dispatch_hold(struct hf_lane *lane, struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = lane->d;
    int64_t ms = remaining_ms(d);

    if (lane->is_remote && hf_dispatch_has_client_pause(d)) {
        hf_dispatch_leave_queue(lane, req);
        hf_dispatch_return(req);
        return WAIT_NOTHING;
    }
    if (hf_consensus_leader(d->consensus) == 0) /* this node might not learn of CLIENT UNPAUSE */
        return WAIT_LEADER;
    lane->is_paused = true;
    if (lasts(d, d->point_until_ms))
        ms -= d->pause.until_ms - d->point_until_ms;
    if (!hf_timer_is_active(&d->pause_timer))
        d->env->timer_start(d->env, &d->pause_timer, (uint64_t)(ms < 1 ? 1 : ms < CHECK_MS ? ms : CHECK_MS));
    return WAIT_LANE;
}

void hf_dispatch_resume_lane(struct hf_lane *lane)
{
    uint64_t now_ns = lane->d->env->boot_ns(lane->d->env);

    lane->is_paused = false;
    /* The pause counts neither towards NOLEADER nor as latency. */
    for (struct hf_dispatch_req *req = lane->waiting.first; req; req = req->next)
        req->started_ns = req->queued_ns = now_ns;
}

void hf_dispatch_recheck_paused(struct hf_dispatcher *d)
{
    d->env->timer_stop(d->env, &d->pause_timer);
    HF_LIST_EACH (struct hf_lane, lane, &d->lanes, in_lanes)
        if (lane->is_paused)
            hf_dispatch_look_again(lane);
}

static void on_timer(struct hf_timer *timer)
{
    hf_dispatch_recheck_paused(timer->data);
}

/* The later end counts. */
static struct hf_pause both_pauses(struct hf_dispatcher *d)
{
    struct hf_pause pause = hf_pause_parse(find_setting(d, HF_SETTING_PAUSE));
    int64_t point_ms = (int64_t)hf_point_parse(find_setting(d, HF_SETTING_OWN_POINT)).until_ms;

    d->client_until_ms = pause.until_ms;
    d->point_until_ms = point_ms;
    if (pause.until_ms >= point_ms)
        return pause;
    return (struct hf_pause){point_ms, pause.is_all};
}

void hf_dispatcher_on_setting(struct hf_dispatcher *d, struct hf_slice name, struct hf_slice value)
{
    bool was_paused;

    if (hf_slice_is(name, HF_SETTING_MAP) || hf_slice_is(name, HF_SETTING_OWN_SHARD) ||
        hf_slice_is(name, HF_SETTING_RECOVERY))
        hf_dispatch_on_map(d);
    if (hf_slice_is(name, HF_SETTING_OWN_POINT)) {
        d->pause = both_pauses(d);
        hf_dispatch_recheck_paused(d);
        if (d->point_until_ms == 0 && hf_timer_is_active(&d->lines.timer)) /* blocked pops have waited too */
            d->env->timer_start(d->env, &d->lines.timer, 0);
    }
    if (!hf_slice_is(name, HF_SETTING_PAUSE))
        return;
    was_paused = hf_dispatcher_is_paused(d);
    d->client_until_ms = hf_pause_parse(value).until_ms;
    d->pause = hf_map_is_sharded(hf_state_map(d->state)) ? both_pauses(d) : hf_pause_parse(value);
    if (hf_dispatcher_is_paused(d))
        HF_LOG_INFO("dispatch", "clients are paused by CLIENT PAUSE", "mode=%s remaining_ms=%" PRId64,
                    d->pause.is_all ? "all" : "write", remaining_ms(d));
    else if (was_paused)
        HF_LOG_INFO("dispatch", "clients are resumed by CLIENT UNPAUSE", "index=%" PRIu64,
                    hf_state_applied_index(d->state));
    hf_dispatch_recheck_paused(d);
}

void hf_dispatch_pause_init(struct hf_dispatcher *d)
{
    struct hf_reader in = hf_reader(hf_state_settings(d->state));

    d->pause_timer = (struct hf_timer){.data = d, .cb = on_timer};
    while (!in.failed && hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in), value = hf_read_slice(&in);

        hf_dispatcher_on_setting(d, name, value);
    }
}
