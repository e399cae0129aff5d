/* distributor.c: see distributor.h. Each other shard has one batch in flight, which is read from this node's state. The
 * reply is the shard's position. A new leader assumes that every shard is up to date, and learns otherwise from the
 * reply to an empty batch.
 *
 * Only committed changes are sent, and a shard ignores those that it has, so a former leader can safely go on until its
 * delayed replies are delivered. */
#include "distributor/distributor.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/debts.h"
#include "command/feed.h"
#include "command/nest.h"
#include "command/pause.h"
#include "command/tenant_ops.h"
#include "common/absent.h"
#include "common/common.h"
#include "dispatch/delay.h"
#include "distributor/retagger.h"
#include "topic/ops.h"
#include "topic/retag.h"
#include "transaction/ops.h"
#include "transaction/shards.h"
#include "value/read.h"

#include <inttypes.h>
#include <stdio.h>

#define RETRY_MS       50u
#define FAULT_RETRY_MS 1000u /* after a shard has refused the log */
#define CONFIRM_MS     10u
#define CONFIRM_BYTES  (1u << 20)
#define SKIP_BYTES     HF_COMMON_KEPT_BYTES
#define ABSENT_MS      1000u  /* without progress */
#define DEBT_MS        10000u /* a debt that no reply of this node has claimed by then is forgotten */
#define UNKNOWN_END    UINT64_MAX

/* How a reply waits for a shard that lacks its change. */
enum demand {
    DEMAND_NONE,
    DEMAND_NAMED,  /* only the shards that the reply names, as for DEMAND_STRICT */
    DEMAND_BRIEF,  /* a renewal, where a longer wait could cost the client its lease; or a new producer */
    DEMAND_GRANT,  /* something new, which a shard cannot misuse; DEMAND_BRIEF for an unreachable shard */
    DEMAND_USUAL,  /* long enough for an election */
    DEMAND_STRICT, /* any shard could act on the old state: the reply becomes UNKNOWN */
};
static const uint64_t patience_ms[] = {
    [DEMAND_BRIEF] = 100, [DEMAND_GRANT] = 1000, [DEMAND_USUAL] = 3000, [DEMAND_STRICT] = 5000};

struct target {
    struct hf_distributor *t;
    uint32_t shard;
    uint8_t incarnation[16];
    struct hf_lane *lane;
    uint64_t position;  /* as it has last reported; UNKNOWN_END = it has not */
    uint64_t confirmed; /* it has shard 0's changes up to this position */
    uint64_t owes_ms;   /* since then it has lacked changes without progress; 0 = it lacks none */
    uint64_t from, end; /* the positions before and after the batch in flight */
    uint64_t retry_ms;
    bool is_reading, is_sending, has_fault;
    bool needs_image;  /* the log cannot be continued from its position */
    bool is_read_void; /* the shard was replaced during the read */
    struct hf_state_read read;
    struct hf_slice words[3];
    char shard_text[24], position_text[24];
};

struct delayed {
    struct hf_list_node in_list;
    struct hf_dispatch_req *req;
    enum demand demand;
    uint64_t named; /* the bits of the shards for which the demand is DEMAND_STRICT */
    uint64_t end;   /* of the log when the command was applied */
    uint64_t since_ms;
};

struct debt {
    struct hf_list_node in_list;
    struct hf_debt debt;
    uint64_t since_ms;
};

struct hf_distributor {
    struct hf_env *env;
    struct hf_state *state;
    struct hf_mesh *mesh;
    struct hf_dispatcher *dispatcher;
    struct hf_delay delay;
    struct hf_feed_listener feed;
    struct hf_mesh_listener links;
    struct hf_task task;
    struct hf_timer timer;
    uint64_t led_term, wake_ms;
    uint32_t n_shards; /* without a pending child */
    bool is_source;    /* this node is in shard 0 of a sharded cluster */
    bool is_stopped;
    struct hf_common_head head;
    bool is_head_known, is_reading_head;
    struct hf_state_read head_read;
    struct hf_slice head_word;
    struct hf_call *confirming;
    uint64_t confirm_ms;
    uint64_t absent; /* the marked shards, as bits */
    struct hf_list delayed;
    struct hf_list debts; /* from the feed, until the replies of their commands */
    uint64_t last_debt;   /* the highest position of a named one */
    struct retagger *retagger;
    struct target *targets[HF_SHARDS_MAX]; /* created on first use */
    struct hf_gauge *lag_gauge, *backlog_gauge;
};

static void schedule(struct hf_distributor *t)
{
    if (!t->is_stopped)
        t->env->post(t->env, &t->task);
}

static uint64_t now_ms(const struct hf_distributor *t)
{
    return t->env->boot_ms(t->env) + 1; /* never 0 */
}

/* Reports whether the time has come, and otherwise arranges a turn then. */
static bool is_due(struct hf_distributor *t, uint64_t at_ms)
{
    if (now_ms(t) >= at_ms)
        return true;
    if (at_ms < t->wake_ms)
        t->wake_ms = at_ms;
    return false;
}

/* ---- debts --------------------------------------------------------------------------------------- */

/* Returns a position that the shard is known to have. */
static uint64_t position_of(const struct hf_distributor *t, uint32_t shard)
{
    const struct target *g = t->targets[shard];
    uint64_t stored = hf_common_position_of(&t->head, UINT64_C(1) << shard);

    return g != NULL && g->confirmed > stored ? g->confirmed : stored;
}

static void forget_debts(struct hf_distributor *t, uint64_t age_ms)
{
    HF_LIST_EACH_SAFE (struct debt, d, &t->debts, in_list) {
        if (d->since_ms + age_ms > now_ms(t))
            break;
        hf_list_remove(&t->debts, &d->in_list);
        hf_free(d);
    }
}

static void note_debt(struct hf_distributor *t, const struct hf_debt *debt)
{
    struct debt *d = hf_calloc(1, sizeof *d);

    if (t->led_term == 0)
        forget_debts(t, DEBT_MS);
    d->debt = *debt;
    d->since_ms = now_ms(t);
    hf_list_append(&t->debts, &d->in_list);
    if (debt->is_named && debt->position > t->last_debt)
        t->last_debt = debt->position;
}

static uint64_t take_debtors(void *data, const struct hf_dispatch_req *req, const struct hf_propose_req *op)
{
    struct hf_distributor *t = data;
    uint64_t revision = op->index << 16 | op->position, shards = 0;

    if (req->context.carrier.realm != 0)
        return 0;
    if (t->is_stopped) /* it has no feed */
        return hf_delay_may_have_debts(req, op) ? HF_DEBTS_EACH : 0;
    HF_LIST_EACH_SAFE (struct debt, d, &t->debts, in_list) {
        if (d->debt.revision > revision)
            break;
        for (uint32_t shard = 1; d->debt.revision == revision && shard < t->n_shards; shard++)
            if (position_of(t, shard) < d->debt.position)
                shards |= d->debt.shards & UINT64_C(1) << shard;
        hf_list_remove(&t->debts, &d->in_list);
        hf_free(d);
    }
    return shards;
}

/* ---- the head ------------------------------------------------------------------------------------ */

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_distributor *t = data;
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    struct hf_debt debt;
    uint64_t index = 0;

    while (t->is_source && hf_feed_next_except_keys(&in, &index, &r)) {
        if (r.kind == HF_FEED_GAP)
            t->is_head_known = false;
        else if (r.kind == HF_FEED_BROKER && hf_common_head_decode(r.name, &t->head))
            t->is_head_known = true;
        else if (r.kind == HF_FEED_BROKER && hf_debt_decode(r.name, &debt))
            note_debt(t, &debt);
        else
            continue;
        schedule(t);
    }
}

/* The feed may have reported a later head meanwhile. */
static void on_head(struct hf_state_read *read)
{
    struct hf_distributor *t = read->data;
    struct hf_reader in = hf_reader(hf_buf_slice(&read->reply.buf));
    struct hf_slice head = hf_take_bulk(&in);

    t->is_reading_head = false;
    if (!t->is_head_known && !read->is_failed && !in.failed && !hf_state_is_suspended(t->state))
        t->is_head_known = hf_common_head_decode(head, &t->head);
    hf_reply_free(&read->reply);
    if (t->is_head_known)
        schedule(t);
}

static void read_head(struct hf_distributor *t)
{
    (void)is_due(t, now_ms(t) + RETRY_MS);
    if (t->is_reading_head)
        return;
    t->is_reading_head = true;
    t->head_word = hf_slice_str(HF_COMMAND_COMMON_HEAD);
    t->head_read = (struct hf_state_read){.data = t,
                                          .cb = on_head,
                                          .command = hf_command_internal(t->head_word),
                                          .args = {&t->head_word, 1},
                                          .is_bounded = true};
    hf_state_read(t->state, &t->head_read);
}

/* ---- sending ------------------------------------------------------------------------------------- */

static void forget(struct target *g)
{
    if (g->lane != NULL)
        hf_lane_close(g->lane, NULL);
    g->lane = NULL;
    g->position = UNKNOWN_END;
    g->confirmed = g->owes_ms = g->retry_ms = 0;
    g->is_sending = g->has_fault = g->needs_image = false;
    g->is_read_void = g->is_reading;
}

/* An image is tried next. If that fails too, the shard stays where it is, as if it were unreachable. */
static void note_fault(struct target *g, struct hf_slice why)
{
    g->position = UNKNOWN_END;
    g->confirmed = 0;
    g->needs_image = !g->needs_image;
    if (g->needs_image)
        return;
    if (!g->has_fault)
        HF_LOG_ERROR("distributor", "a shard cannot follow the common log: its users, settings and leases are outdated",
                     "shard=%" PRIu32 " reason=\"%.*s\"", g->shard, (int)why.len, (const char *)why.ptr);
    g->has_fault = true;
    g->retry_ms = now_ms(g->t) + FAULT_RETRY_MS;
}

static void take_position(struct target *g, uint64_t position)
{
    /* The shard has compared the hashes, unless the batch began after its position. */
    uint64_t confirmed = position < g->from ? 0 : position < g->end ? position : g->end;

    if (confirmed > g->confirmed) {
        g->owes_ms = 0;
        g->has_fault = false;
    } else if (position == g->position) { /* it has no room yet */
        g->retry_ms = now_ms(g->t) + RETRY_MS;
    }
    g->needs_image = false;
    g->position = position;
    g->confirmed = confirmed;
}

static void on_sent(void *data, struct hf_dispatch_req *req)
{
    struct target *g = data;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    uint64_t position = (uint64_t)hf_take_int(&in);

    g->is_sending = false;
    if (req->outcome != HF_OUTCOME_REPLIED)
        g->retry_ms = now_ms(g->t) + RETRY_MS;
    else if (!in.failed)
        take_position(g, position);
    else
        note_fault(g, hf_value_error(hf_dispatch_reply(req)));
    schedule(g->t);
}

static void send_batch(struct target *g, struct hf_reader *in)
{
    struct hf_slice words[2];

    HF_ASSERT(!g->is_sending); /* take_position judges a reply by the bounds of the only batch in flight */
    words[0] = hf_take_bulk(in);
    words[1] = hf_take_bulk(in);
    g->from = hf_load_u64(words[1].ptr + sizeof(uint32_t));
    g->end = (uint64_t)hf_take_int(in);
    g->is_sending = true;
    if (g->lane == NULL)
        g->lane = hf_lane_open(hf_mesh_dispatcher(g->t->mesh, g->shard));
    hf_lane_call(g->lane, NULL, &(struct hf_call_spec){.words = {words, 2}, .cb = on_sent, .data = g});
}

static void on_read(struct hf_state_read *read)
{
    struct target *g = read->data;
    struct hf_reader in = hf_reader(hf_buf_slice(&read->reply.buf));

    g->is_reading = false;
    if (g->is_read_void || read->is_failed || hf_state_is_suspended(g->t->state))
        g->retry_ms = now_ms(g->t) + RETRY_MS;
    else if (hf_take_array(&in) == 3)
        send_batch(g, &in);
    else
        note_fault(g, hf_value_error(hf_buf_slice(&read->reply.buf)));
    hf_reply_free(&read->reply);
    schedule(g->t);
}

static void read_batch(struct target *g)
{
    uint64_t from = g->position < g->t->head.position ? g->position : g->t->head.position;

    HF_ASSERT(g->shard != 0 && !g->is_reading && !g->is_sending);
    g->words[0] = hf_slice_str(g->needs_image ? HF_COMMAND_COMMON_IMAGE : HF_COMMAND_COMMON_READ);
    g->words[1] = hf_slice(g->shard_text, hf_format_int64(g->shard_text, g->shard));
    g->words[2] = hf_slice(g->position_text, hf_format_int64(g->position_text, (int64_t)from));
    g->read = (struct hf_state_read){.data = g,
                                     .cb = on_read,
                                     .command = hf_command_internal(g->words[0]),
                                     .args = {g->words, g->needs_image ? 2 : 3},
                                     .is_bounded = true};
    g->is_reading = true;
    g->is_read_void = false;
    hf_state_read(g->t->state, &g->read);
}

static void serve(struct hf_distributor *t, const struct hf_map *map, uint32_t shard)
{
    struct target *g = t->targets[shard];
    bool is_pending = shard == map->n_shards;

    if (g == NULL) {
        g = t->targets[shard] = hf_calloc(1, sizeof *g);
        *g = (struct target){.t = t, .shard = shard, .position = UNKNOWN_END};
    }
    if (memcmp(g->incarnation, map->shards[shard].incarnation, sizeof g->incarnation) != 0) {
        forget(g);
        memcpy(g->incarnation, map->shards[shard].incarnation, sizeof g->incarnation);
    }
    if (g->confirmed >= t->head.position)
        return;
    /* No reply waits for a pending child, and the mesh dials it only when there is a command for it. */
    if (g->owes_ms == 0 && !is_pending)
        g->owes_ms = now_ms(t);
    if (!g->is_reading && !g->is_sending && (is_pending || hf_mesh_reaches_leader(t->mesh, shard)) &&
        is_due(t, g->retry_ms))
        read_batch(g);
}

/* ---- recording the progress ---------------------------------------------------------------------- */

static void on_confirmed(void *data, struct hf_dispatch_req *req)
{
    struct hf_distributor *t = data;

    t->confirm_ms = now_ms(t) + (hf_value_error(hf_dispatch_reply(req)).len != 0 ? FAULT_RETRY_MS : CONFIRM_MS);
    schedule(t);
}

/* R473. A shard that is skipped needlessly loses nothing, and continues with the log while that has its position. */
static bool is_skipped(const struct hf_distributor *t, const struct target *g)
{
    if ((t->head.skipped >> g->shard & 1) && g->confirmed < t->head.confirmed)
        return true;
    return g->confirmed <= t->head.confirmed && t->head.bytes - t->head.confirmed_bytes > SKIP_BYTES;
}

/* A pending child counts, because it needs the changes after its fork. A paid debt is recorded at once, because the
 * next leader cannot ask a shard that has failed since. */
static void confirm(struct hf_distributor *t, uint32_t n_listed)
{
    uint64_t position = t->head.position, backlog = t->head.bytes - t->head.confirmed_bytes, skipped = 0, lag = 0;
    struct hf_slice words[3];
    char text[2][24];
    bool is_recovered = t->head.confirmed != 0 && t->head.confirmed_bytes == 0; /* see hf_debts_recover */
    bool is_wanted;

    for (uint32_t shard = 1; shard < n_listed; shard++) {
        if (is_skipped(t, t->targets[shard]))
            skipped |= UINT64_C(1) << shard;
        else if (t->targets[shard]->confirmed < position)
            position = t->targets[shard]->confirmed;
        if (position_of(t, shard) + lag < t->head.position)
            lag = t->head.position - position_of(t, shard);
    }
    hf_gauge_set(t->lag_gauge, (int64_t)lag);
    hf_gauge_set(t->backlog_gauge, (int64_t)backlog);
    is_wanted =
        position > t->head.confirmed && (backlog >= CONFIRM_BYTES || t->last_debt > t->head.confirmed || is_recovered);
    is_wanted = is_wanted || (position >= t->head.confirmed && skipped != t->head.skipped);
    if (t->confirming != NULL || !is_wanted || !is_due(t, t->confirm_ms))
        return;
    if ((skipped & ~t->head.skipped) != 0)
        HF_LOG_WARN("distributor", "a shard lacks too much of the common log, and will receive the whole common state",
                    "shard=%d", __builtin_ctzll(skipped & ~t->head.skipped));
    words[0] = hf_slice_str(skipped != 0 ? HF_COMMAND_COMMON_SKIP : HF_COMMAND_COMMON_CONFIRM);
    words[1] = hf_slice(text[0], hf_format_int64(text[0], (int64_t)position));
    words[2] = hf_slice(text[1], hf_format_int64(text[1], (int64_t)skipped));
    hf_lane_call(hf_lane_open_as_leader(t->dispatcher, t->led_term), &t->confirming,
                 &(struct hf_call_spec){.words = {words, skipped != 0 ? 3 : 2}, .cb = on_confirmed, .data = t});
}

static uint64_t absent_shards(const struct hf_distributor *t)
{
    for (struct hf_reader in = hf_reader(hf_state_settings(t->state)); hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in), value = hf_read_slice(&in);

        if (hf_slice_is(name, HF_SETTING_ABSENT))
            return hf_absent_decode(value, UINT64_MAX);
    }
    return 0;
}

/* A new leader keeps a mark until the shard has replied. */
static void mark_absent(struct hf_distributor *t)
{
    struct hf_slice words[2] = {hf_slice_str(HF_COMMAND_COMMON_ABSENT)};
    uint64_t absent = 0;
    char text[24];

    for (uint32_t shard = 1; shard < t->n_shards; shard++) {
        const struct target *g = t->targets[shard];
        bool is_marked = t->absent >> shard & 1;
        /* A shard that is only slow should keep the use of new leases. */
        uint64_t limit_ms =
            is_marked || !hf_mesh_reaches_leader(t->mesh, shard) ? ABSENT_MS : patience_ms[DEMAND_STRICT];

        if ((is_marked && g->confirmed == 0) || (g->owes_ms != 0 && is_due(t, g->owes_ms + limit_ms)))
            absent |= UINT64_C(1) << shard;
    }
    if (absent == t->absent || t->confirming != NULL || !is_due(t, t->confirm_ms))
        return;
    words[1] = hf_slice(text, hf_format_int64(text, (int64_t)absent));
    hf_lane_call(hf_lane_open_as_leader(t->dispatcher, t->led_term), &t->confirming,
                 &(struct hf_call_spec){.words = {words, 2}, .cb = on_confirmed, .data = t});
}

/* ---- delayed replies ----------------------------------------------------------------------------- */

static enum demand demand_of_row(const struct hf_command *row, const struct hf_args *args)
{
    switch (row->op) {
    case HF_OP_SETTING:
        return hf_common_is_setting(args->at[1]) ? DEMAND_STRICT : DEMAND_NONE;
    case HF_OP_TRANSACTION_ADD:
    case HF_OP_TRANSACTION_END:
        return DEMAND_NAMED;
    case HF_OP_LEASE_KEEPALIVE:
    case HF_OP_SESSION_KEEPALIVE:
    case HF_OP_TRANSACTION_INIT:
    case OP_PRODUCER_INIT:
        return DEMAND_BRIEF;
    case HF_OP_LEASE_GRANT:
    case HF_OP_SCRIPT_LOAD:
    case HF_OP_SESSION_OPEN:
    case OP_HOLD:
    case OP_RELEASE:
        return DEMAND_GRANT;
    case HF_OP_FUNCTION_DELETE:
    case HF_OP_FUNCTION_FLUSH:
    case HF_OP_FUNCTION_LOAD:
    case HF_OP_FUNCTION_RESTORE:
    case HF_OP_SCRIPT_FLUSH:
        return DEMAND_STRICT;
    case HF_OP_NODE_PASSWORD:
    case HF_OP_POINT_PAUSE:
    case HF_OP_TENANT_DROP:
    case HF_OP_TENANT_SWITCH:
    case HF_OP_VERIFIERS_ADD:
    case OP_ALTER_BROKER:
        return DEMAND_STRICT;
    default:
        if (!(row->flags & HF_CMD_COMMON) || !(row->flags & HF_CMD_WRITE))
            return DEMAND_NONE;
        return (row->flags & HF_CMD_RIGHTS) && row->op < HF_OP_FIRST_COMMON ? DEMAND_STRICT : DEMAND_USUAL;
    }
}

static bool raise_demand(void *data, const struct hf_command *row, const struct hf_args *args)
{
    enum demand *demand = data, own = demand_of_row(row, args);

    if (own > *demand)
        *demand = own;
    return false;
}

static enum demand demand_of(const struct hf_dispatch_req *req)
{
    enum demand demand = DEMAND_NONE;

    if (req->context.carrier.realm == 0)
        (void)hf_nested_find(req->command, &req->args, raise_demand, &demand);
    return demand;
}

static bool concerns(const struct hf_dispatch_req *req)
{
    return demand_of(req) != DEMAND_NONE;
}

/* The feed of an entry precedes its replies, so the head includes the command's change (R201, R311). */
static void begin_delay(void *data, struct hf_dispatch_req *req)
{
    struct hf_distributor *t = data;
    struct delayed *w = hf_calloc(1, sizeof *w);

    w->req = req;
    w->demand = demand_of(req);
    if (w->demand == DEMAND_NAMED || req->command->op == HF_OP_TRANSACTION_INIT)
        w->named = hf_transaction_take_shards(&req->reply);
    w->named |= req->awaited;
    w->end = t->is_head_known ? t->head.position : UNKNOWN_END;
    w->since_ms = now_ms(t);
    hf_list_append(&t->delayed, &w->in_list);
    schedule(t);
}

/* A client that repeats a change takes some errors for success (R471). */
static bool suggests_success(const struct hf_dispatch_req *req)
{
    struct hf_slice error = hf_value_error(hf_dispatch_reply(req));

    return error.len == 0 || req->awaited != 0 ||
           (hf_has_prefix_str(error, "ERR Library ") && !hf_has_prefix_str(error, "ERR Library name"));
}

/* `lacking` is a shard that must confirm the change and has not, or 0. */
static void end_delay(struct hf_distributor *t, struct delayed *w, uint32_t lacking)
{
    struct hf_dispatch_req *req = w->req;

    if (lacking != 0 && suggests_success(req)) {
        bool has_failed = hf_value_error(hf_dispatch_reply(req)).len != 0;

        req->outcome = HF_OUTCOME_UNKNOWN;
        req->reply.buf.len = 0;
        hf_reply_errorf(&req->reply,
                        "UNKNOWN outcome: %s, but shard %" PRIu32
                        " has not confirmed it; it takes effect there when the shard is reachable",
                        has_failed ? "a change may have been made" : "the change was made", lacking);
    }
    hf_list_remove(&t->delayed, &w->in_list);
    hf_free(w);
    retagger_finish(t->retagger, req);
}

static void check_delay(struct hf_distributor *t, struct delayed *w)
{
    uint32_t lacking = 0;

    if (w->end == UNKNOWN_END && t->is_head_known)
        w->end = t->head.position;
    for (uint32_t shard = 1; shard < t->n_shards; shard++) {
        const struct target *g = t->targets[shard];
        uint64_t since_ms = g != NULL && g->owes_ms != 0 && g->owes_ms < w->since_ms ? g->owes_ms : w->since_ms;
        enum demand demand = (w->named >> shard & 1) != 0 ? DEMAND_STRICT : w->demand;

        if (g != NULL && g->confirmed >= w->end)
            continue;
        if (demand == DEMAND_GRANT && !t->is_stopped && !hf_mesh_reaches_leader(t->mesh, shard))
            demand = DEMAND_BRIEF;
        if (!t->is_stopped && !is_due(t, since_ms + patience_ms[demand]))
            return;
        if (demand == DEMAND_STRICT)
            lacking = shard;
    }
    end_delay(t, w, lacking);
}

static void check_delays(struct hf_distributor *t)
{
    HF_LIST_EACH_SAFE (struct delayed, w, &t->delayed, in_list)
        check_delay(t, w);
}

/* ---- turns --------------------------------------------------------------------------------------- */

static void forget_from(struct hf_distributor *t, uint32_t first)
{
    for (uint32_t shard = first; shard < HF_SHARDS_MAX; shard++)
        if (t->targets[shard] != NULL)
            forget(t->targets[shard]);
}

static bool is_active(const struct hf_distributor *t)
{
    return t->is_source && (t->led_term != 0 || !hf_list_is_empty(&t->delayed));
}

static void on_turn(struct hf_task *task)
{
    struct hf_distributor *t = task->data;
    const struct hf_map *map = hf_state_map(t->state);

    t->wake_ms = UINT64_MAX;
    if (is_active(t) && !t->is_head_known) {
        read_head(t);
    } else if (is_active(t)) {
        for (uint32_t shard = 1; shard < hf_map_n_listed(map); shard++)
            serve(t, map, shard);
        if (t->led_term != 0) {
            mark_absent(t);
            confirm(t, hf_map_n_listed(map));
        }
    }
    check_delays(t);
    forget_from(t, is_active(t) ? hf_map_n_listed(map) : 0);
    if (!is_active(t)) {
        hf_gauge_set(t->lag_gauge, 0);
        hf_gauge_set(t->backlog_gauge, 0);
    }
    if (t->wake_ms == UINT64_MAX)
        t->env->timer_stop(t->env, &t->timer);
    else
        t->env->timer_start(t->env, &t->timer, t->wake_ms > now_ms(t) ? t->wake_ms - now_ms(t) : 0);
}

static void on_timer(struct hf_timer *timer)
{
    schedule(timer->data);
}

static void on_links(void *data)
{
    struct hf_distributor *t = data;

    if (is_active(t))
        schedule(t);
}

/* A learner that is about to become a child never leads, and afterwards its identity has another shard (R204). */
static void update_source(struct hf_distributor *t)
{
    bool was_source = t->is_source;

    if (t->is_stopped)
        return;
    t->is_source = hf_map_is_sharded(hf_state_map(t->state)) && hf_mesh_shard(t->mesh) == 0 &&
                   hf_recovery_find(hf_state_settings(t->state)).generation == 0;
    t->n_shards = t->is_source ? hf_state_map(t->state)->n_shards : 1;
    t->is_head_known = t->is_head_known && t->is_source;
    hf_dispatcher_set_delay(t->dispatcher, t->is_source ? &t->delay : NULL);
    t->absent = absent_shards(t);
    retagger_update(t->retagger, t->is_source ? t->led_term : 0);
    if (t->is_source || was_source)
        schedule(t);
}

void hf_distributor_on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    (void)value;
    if (hf_slice_is(name, HF_SETTING_MAP) || hf_slice_is(name, HF_SETTING_RECOVERY) ||
        hf_slice_is(name, HF_SETTING_HOLD) || hf_slice_is(name, HF_SETTING_ABSENT))
        update_source(data);
}

void hf_distributor_on_role(void *data, uint64_t led_term)
{
    struct hf_distributor *t = data;

    if (led_term != t->led_term)
        t->is_head_known = false; /* the state may have been replaced by a copy */
    t->led_term = led_term;
    update_source(t);
}

uint64_t hf_distributor_lag(const struct hf_distributor *t, uint32_t shard)
{
    const struct target *g = shard < HF_SHARDS_MAX ? t->targets[shard] : NULL;
    uint64_t has;

    if (g == NULL || !is_active(t))
        return 0;
    has = g->position != UNKNOWN_END ? g->position : position_of(t, shard);
    return has < t->head.position ? t->head.position - has : 0;
}

uint64_t hf_distributor_stalled_ms(const struct hf_distributor *t, uint32_t shard)
{
    const struct target *g = shard < HF_SHARDS_MAX ? t->targets[shard] : NULL;

    return g != NULL && is_active(t) && g->owes_ms != 0 ? now_ms(t) - g->owes_ms : 0;
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct hf_distributor *hf_distributor_open(struct hf_env *env, struct hf_state *state, struct hf_mesh *mesh,
                                           struct hf_dispatcher *dispatcher, struct hf_stats *stats)
{
    struct hf_distributor *t = hf_calloc(1, sizeof *t);

    t->env = env;
    t->state = state;
    t->mesh = mesh;
    t->dispatcher = dispatcher;
    t->delay = (struct hf_delay){t, concerns, begin_delay, take_debtors};
    t->retagger = retagger_open(env, state, mesh);
    t->feed = (struct hf_feed_listener){.data = t, .on_feed = on_feed};
    t->links = (struct hf_mesh_listener){.data = t, .cb = on_links};
    t->task = (struct hf_task){.data = t, .cb = on_turn};
    t->timer = (struct hf_timer){.data = t, .cb = on_timer};
    t->lag_gauge = hf_stats_gauge(stats, "common_lag_changes", NULL,
                                  "On the leader of shard 0: changes of the common log that some shard lacks");
    t->backlog_gauge =
        hf_stats_gauge(stats, "common_backlog_bytes", NULL,
                       "On the leader of shard 0: size of the unconfirmed part of the common log, at most 256 MiB");
    hf_dispatcher_add_listener(dispatcher, &t->feed);
    hf_mesh_add_listener(mesh, &t->links);
    update_source(t);
    return t;
}

void hf_distributor_stop(struct hf_distributor *t)
{
    if (t == NULL)
        return;
    t->is_stopped = true;
    t->env->unpost(t->env, &t->task);
    t->env->timer_stop(t->env, &t->timer);
    hf_dispatcher_remove_listener(t->dispatcher, &t->feed);
    hf_mesh_remove_listener(t->mesh, &t->links);
    t->is_head_known = false; /* the state applies further entries while it closes */
    retagger_stop(t->retagger);
    forget_from(t, 0);
    hf_call_cancel(&t->confirming);
}

void hf_distributor_close(struct hf_distributor *t)
{
    if (t == NULL)
        return;
    hf_dispatcher_set_delay(t->dispatcher, NULL);
    check_delays(t);
    retagger_close(t->retagger);
    forget_debts(t, 0);
    for (uint32_t shard = 0; shard < HF_SHARDS_MAX; shard++)
        hf_free(t->targets[shard]);
    hf_free(t);
}
