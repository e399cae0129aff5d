/* read.c: decides which node's state may answer a read, and when that state is recent enough.
 *
 * On the leader, LINEARIZABLE reads pass the gate (KIND_READ). All that start in one run share a gate.
 *
 * On a follower they share one request for a read index per run, and are answered locally once the state has that index
 * (KIND_INDEXED). After a forwarded command they are forwarded too, so that a pipeline need not stop whenever it
 * alternates between reads and writes.
 *
 * The other reads run on any node (KIND_LOCAL, one level at a time):
 *
 *   SESSION    once the state has the lane's token
 *   BOUNDED    once it has a read index that was requested within the bound (R25); a new one is requested if necessary
 *   EVENTUAL   immediately
 *   HF.WAIT    once it has the given token
 *   NOGATE     immediately; these are about the node
 *
 * In a cluster with users, a node that has not heard from the leader for users_age_ms treats every level as
 * linearizable (R47).
 *
 * "The state has index N" means that entry N was passed to the state thread, so a later read runs after it. A read that
 * waits longer than read_wait_ms returns to its lane to be forwarded, as do the waiting reads after it. A read that ran
 * while an earlier command of its lane had returned is repeated after that command, because its reply must not reflect
 * an older state.
 *
 * While the state is bypassed (R70), only NOGATE reads run here. All others are forwarded, including those whose reply
 * was already on its way from the state thread. HF.WAIT then only needs its index to be committed.
 *
 * EVALSHA and FCALL of read-only code run as reads, as do guesses (guess.c). A command that has to write after all
 * returns to its lane, and the reads after it are repeated. These commands are always forwarded as writes, because
 * other commands may follow immediately.
 *
 * SQL queries start in the same ways, but go to shard/tables instead of the state thread. They are never in flight
 * together with other reads of their lane, which would see a different state. The requests of a deferred transaction
 * are such queries until one needs the writer.
 *
 * SQL.PAGES is alone in its lane. Its READ names a version, so it needs no gate. If this node lacks that version, the
 * request runs again after the gate, and then on the leader (R693).
 *
 * A linearizable read that finds a key due by the leader's clock but not by log time must wait for log time to advance
 * (R4). The leader proposes a tick for it; a follower waits for the tick that the leader proposes on its own. The read
 * then runs again, as do the later reads of its lane that ran meanwhile and would otherwise show an older state. No
 * second gate is needed, because the state has only advanced. */
#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/status.h"
#include "dispatch/wait.h"
#include "entry/level.h"
#include "pipeline/pipeline.h"
#include "script/cache.h"
#include "sql/pages.h"
#include "sql/sql.h"

/* How long a question for a read index may take before it is asked again. */
#define QUESTION_TIMEOUT_MS 1000u
/* HF.WAIT without a time. */
#define WAIT_DEFAULT_MS 1000u
#define WAIT_MAX_MS     86400000u
/* KIND_LOCAL's destination: the level, or one of these. */
#define LOCAL_NOGATE 100u
#define LOCAL_WAIT   101u

static uint64_t now_ms(const struct hf_dispatcher *d)
{
    return d->env->boot_ms(d->env);
}

/* ---- running on the state thread ---------------------------------------------------------------------- */

static void on_read(struct hf_state_read *read);
static void give_back(struct hf_dispatch_req *req);

static uint64_t reached_index(const struct hf_dispatcher *d)
{
    return d->is_bypassing ? d->delivered_index : hf_state_queued_index(d->state);
}

static bool is_about_node(const struct hf_dispatch_req *req)
{
    return (req->command->flags & HF_CMD_NOGATE) && req->command->special != HF_SPECIAL_WAIT;
}

static void bypass_state(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    if (req->command->special != HF_SPECIAL_WAIT) {
        hf_dispatch_leave_lines(req);
        give_back(req);
        return;
    }
    req->index = d->delivered_index;
    hf_reply_int(&req->reply, (int64_t)req->index);
    hf_dispatch_landed(req);
    hf_dispatch_finish(req, END_RAN);
}

static bool is_sql(const struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    return (req->command->flags & HF_CMD_SQL) && d->sql.read != NULL;
}

static void give_to_sql(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    req->needed_index = hf_state_queued_index(d->state);
    req->lane->has_run_sql = true;
    if (req->context.trace != 0)
        hf_dispatch_trace_stage(req, HF_TRACE_CONFIRM);
    d->sql.read(d->sql.data, req);
}

/* INFO nowait is answered while the state thread is busy, unless earlier reads of its lane are there. */
static bool answer_at_once(struct hf_dispatch_req *req, struct hf_node_status *status)
{
    if (req->args.n != 2 || !hf_slice_is(req->args.at[0], "info") || !hf_slice_is(req->args.at[1], HF_INFO_NOWAIT) ||
        req->lane->n_in_state != 0)
        return false;
    req->command->read(&(struct hf_read_ctx){.status = status}, &req->args, &req->reply);
    hf_free(status);
    req->index = 0;
    hf_dispatch_landed(req);
    hf_dispatch_finish(req, END_RAN);
    return true;
}

static void give_to_state(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    struct hf_state_read *read = &req->op.read;
    bool is_local = is_about_node(req);
    uint64_t term;

    if (d->is_stopped) {
        hf_dispatch_landed(req);
        hf_dispatch_fail(req, HF_CAUSE_STOPPING);
        return;
    }
    if (d->is_bypassing && !is_local) {
        bypass_state(d, req);
        return;
    }
    if (is_sql(d, req)) {
        give_to_sql(d, req);
        return;
    }
    memset(read, 0, sizeof *read);
    read->data = req;
    read->cb = on_read;
    read->lane = req->lane;
    read->spare = req->spare;
    read->claim = &req->claim;
    req->claim.pool = d->config.reply_pool;
    if (req->claim.held_bytes == 0)
        req->claim.account = req->lane->turn.sharer->link.hash;
    hf_dispatch_wrap_read(req, read);
    read->may_wait = req->waiter && !(req->waiter->is_over && hf_dispatch_is_of_topics(req));
    read->is_guess = req->is_guess;
    read->clock_ms = req->clock_ms;
    if (req->clock_ms == 0)
        read->shown_clock_ms = hf_propose_cluster_clock(d->proposer, &term);
    read->seed = hf_prng_next(&d->prng);
    if (is_local && d->status) {
        struct hf_node_status *status = d->status(d->status_data);

        status->is_for_cluster = req->is_for_cluster;
        if (answer_at_once(req, status))
            return;
        read->status = status;
    }
    req->lane->n_in_state++;
    if (req->context.trace != 0)
        hf_dispatch_trace_stage(req, HF_TRACE_CONFIRM);
    hf_turns_read(req);
}

void hf_dispatch_read_again(struct hf_dispatch_req *req)
{
    hf_reply_free(&req->reply);
    give_to_state(req->lane->d, req);
}

/* It will be tried again from the start. */
static void give_back(struct hf_dispatch_req *req)
{
    hf_reply_free(&req->reply);
    hf_claim_release(&req->claim);
    hf_dispatch_landed(req);
    hf_dispatch_return(req);
}

/* The lane's read that waited for log time, and what was held behind it. A later one that the state still has would
 * come back with an older state than this one finds now: it is held as well. */
static void end_ticking(struct hf_dispatch_req *req, bool has_moved)
{
    struct hf_lane *lane = req->lane;
    struct hf_dispatcher *d = lane->d;
    struct req_list held = lane->held;

    HF_ASSERT(lane->ticking == req);
    lane->has_ticked = has_moved && lane->n_in_state > 0;
    if (lane->has_ticked)
        return;
    lane->ticking = NULL;
    lane->held.first = lane->held.last = NULL;
    if (has_moved)
        give_to_state(d, req);
    else
        give_back(req);
    while ((req = hf_dispatch_pop(&held)) != NULL) {
        if (has_moved)
            give_to_state(d, req);
        else
            give_back(req);
    }
    /* What did not start because of it. */
    if (has_moved)
        hf_dispatch_look_again(lane);
}

void hf_dispatch_resume_read(struct hf_lane *lane)
{
    end_ticking(lane->ticking, lane->d->is_stopped || !lane->is_closed);
}

static void on_tick(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_dispatch_req *req = op->data;

    (void)reply;
    /* By the same clock as before: log time has reached it, so this one is answered. Or the tick takes too long: then
     * it looks again, and waits for another. This node may lead on, so that is no reason to turn the client away. */
    end_ticking(req, fate != HF_FATE_REFUSED);
}

static bool is_after_waiting(const struct hf_lane *lane, const struct hf_dispatch_req *req)
{
    return lane->waiting.first && lane->waiting.first->seq < req->seq;
}

/* The earlier command waits again, or has gone back to where it came from and runs at the next leader. */
bool hf_dispatch_is_overtaken(const struct hf_dispatch_req *req)
{
    return (req->lane->is_remote && req->term <= req->lane->refused_term) || is_after_waiting(req->lane, req);
}

static void await(struct hf_dispatcher *d, struct hf_dispatch_req *req, uint64_t index, uint64_t wait_ms);
static void give_up(struct hf_dispatcher *d, struct hf_dispatch_req *req);

static void wait_for_tick(struct hf_dispatcher *d, struct hf_dispatch_req *req, uint64_t index)
{
    struct hf_lane *lane = req->lane;

    lane->ticking = req;
    if (lane->kind == KIND_READ) {
        struct hf_propose_req *op = &req->op.propose;

        memset(op, 0, sizeof *op);
        op->data = req;
        op->cb = on_tick;
        if (hf_propose_tick(d->proposer, op) != 0)
            end_ticking(req, false);
        return;
    }
    if (d->is_stopped)
        give_up(d, req);
    else
        await(d, req, index + 1, d->config.read_wait_ms);
}

/* On a node that continues, a swap has discarded it: it was a long read, or in an interrupted queue. */
static void end_failed_read(const struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    if (d->is_stopped || hf_state_has_failed(d->state)) {
        hf_dispatch_landed(req);
        hf_dispatch_fail(req, HF_CAUSE_STOPPING);
        return;
    }
    hf_dispatch_leave_lines(req);
    give_back(req);
}

static void on_read(struct hf_state_read *read)
{
    struct hf_dispatch_req *req = read->data;
    struct hf_lane *lane = req->lane;
    struct hf_dispatcher *d = lane->d;
    uint64_t index = read->index;

    if (req->turn.is_long)
        hf_turns_end_long_read(req);
    if (read->reply.buf.len >= LARGE_READ_BYTES && req->command->categories & HF_CATEGORY_FAST)
        hf_turns_note_large_reply(lane->turn.sharer);
    if (read->tried_ns != 0)
        hf_dispatch_meter_time(req, read->tried_ns);
    hf_free((void *)read->status);
    lane->n_in_state--;
    if (req->claim.promised_bytes != 0)
        hf_claim_end_promise(&req->claim);
    if (req->context.trace != 0)
        hf_dispatch_trace_stage(req, HF_TRACE_READ);
    if (d->is_bypassing && (read->is_failed || !is_about_node(req))) {
        hf_reply_free(&read->reply);
        if (lane->has_ticked)
            end_ticking(lane->ticking, true);
        give_to_state(d, req);
        return;
    }
    if (read->is_failed) {
        if (lane->has_ticked)
            end_ticking(lane->ticking, true);
        end_failed_read(d, req);
        return;
    }
    if (lane->ticking || (read->needs_tick && (lane->kind == KIND_READ || lane->kind == KIND_INDEXED))) {
        hf_reply_free(&read->reply);
        if (lane->ticking) {
            hf_dispatch_push(&lane->held, req);
            if (lane->has_ticked)
                end_ticking(lane->ticking, true);
        } else {
            wait_for_tick(d, req, index);
        }
        return;
    }
    if (req->is_guess)
        hf_guess_count(req, !read->needs_write);
    if (read->needs_write)
        req->claim.wanted_bytes = 0;
    if (req->claim.wanted_bytes != 0 && hf_dispatch_wait_for_memory(req))
        return;
    req->reply = read->reply;
    if (read->needs_write)
        hf_dispatch_write_after_all(req);
    if (read->needs_write || (lane->is_from_other_shard && is_after_waiting(lane, req))) {
        hf_reply_free(&req->reply);
        hf_dispatch_landed(req);
        hf_dispatch_put_back(req); /* a node of another shard would send it back unchanged */
        return;
    }
    if (hf_dispatch_is_overtaken(req)) {
        give_back(req);
        return;
    }
    if (hf_dispatch_checks_slots(lane) && hf_dispatch_is_foreign(req)) {
        hf_dispatch_refuse_read(req);
        return;
    }
    /* What tells about this node says nothing about the state. */
    req->index = lane->kind == KIND_LOCAL && lane->node_id == LOCAL_NOGATE ? 0 : index;
    if (hf_dispatch_wait_to_read(req))
        return;
    if (hf_dispatch_is_of_topics(req) && hf_dispatch_wait_for_topic(req))
        return;
    if ((req->command->flags & HF_CMD_NOGATE || req->command->doc.group == HF_GROUP_SQL) && !lane->is_closed &&
        hf_dispatch_call_hook(req))
        return;
    hf_dispatch_landed(req);
    hf_dispatch_finish(req, END_RAN);
}

/* ---- SQL queries -------------------------------------------------------------------------------------- */

bool hf_dispatch_wants_sql_read(const struct hf_dispatch_req *req)
{
    const struct hf_lane *lane = req->lane;

    return !lane->d->is_stopped && !lane->d->is_bypassing && !lane->is_closed && !hf_dispatch_is_overtaken(req);
}

/* SQL.QUERY needs the writer for an index that the leader has yet to verify. It keeps its name and permissions. */
static const struct hf_command *query_as_write(const struct hf_command *query)
{
    static thread_local struct hf_command row;

    if (row.name == NULL) {
        row = *query;
        row.flags ^= HF_CMD_READ | HF_CMD_WRITE;
    }
    return &row;
}

static void repeat_after_gate(struct hf_dispatch_req *req)
{
    req->lane->gated_seq = req->seq;
    hf_reply_free(&req->reply);
    hf_dispatch_landed(req);
    hf_dispatch_put_back(req);
}

void hf_dispatch_end_sql_read(struct hf_dispatch_req *req, enum hf_sql_read_end end)
{
    struct hf_lane *lane = req->lane;
    struct hf_dispatcher *d = lane->d;

    if (req->context.trace != 0)
        hf_dispatch_trace_stage(req, HF_TRACE_READ);
    lane->query_ms = now_ms(d);
    if (d->is_stopped) {
        req->index = 0;
        hf_dispatch_landed(req);
        hf_dispatch_fail(req, HF_CAUSE_STOPPING);
        return;
    }
    if (end == HF_SQL_READ_UNREADABLE && lane->reads_pages && lane->kind == KIND_LOCAL) {
        repeat_after_gate(req);
        return;
    }
    if (end == HF_SQL_READ_NEEDS_WRITER && req->writer == NULL) {
        if (lane->is_remote || hf_dispatch_leads(d))
            req->writer = query_as_write(req->command);
        else
            end = HF_SQL_READ_UNREADABLE;
    }
    if (end == HF_SQL_READ_UNREADABLE && (lane->is_remote || hf_dispatch_leads(d)))
        end = HF_SQL_READ_DONE;
    if (end == HF_SQL_READ_DONE && hf_dispatch_wants_sql_read(req)) {
        if (hf_dispatch_is_foreign(req)) {
            hf_dispatch_refuse_read(req);
            return;
        }
        hf_dispatch_landed(req);
        hf_dispatch_finish(req, req->outcome == HF_OUTCOME_REPLIED ? END_RAN : END_REJECTED);
        return;
    }
    if (end == HF_SQL_READ_NEEDS_WRITER)
        hf_dispatch_write_after_all(req);
    req->needs_writer = end == HF_SQL_READ_NEEDS_WRITER;
    req->is_for_leader |= end == HF_SQL_READ_UNREADABLE;
    req->index = 0;
    req->outcome = HF_OUTCOME_REPLIED;
    req->queued_ns = d->env->boot_ns(d->env); /* its run time was no wait for a leader */
    hf_reply_free(&req->reply);
    hf_dispatch_landed(req);
    /* The node of a remote client does not have the reads of a deferred transaction, so it cannot repeat the write. */
    if (end == HF_SQL_READ_NEEDS_WRITER || is_after_waiting(lane, req))
        hf_dispatch_put_back(req);
    else
        hf_dispatch_return(req);
}

bool hf_dispatch_continues_sql_read(const struct hf_dispatch_req *req, struct hf_pipeline *pipeline)
{
    return req->writer != NULL && hf_pipeline_parse(hf_sql_run_pipeline(&req->args), pipeline) == NULL &&
           (pipeline->stream.transaction == HF_SQL_OPEN_READ || pipeline->stream.transaction == HF_SQL_OPEN_WRITE);
}

/* A request that stays within an open transaction reads only that transaction's snapshot, so it needs no gate. */
static bool has_snapshot(const struct hf_dispatch_req *req)
{
    struct hf_pipeline pipeline;

    return hf_dispatch_continues_sql_read(req, &pipeline) && !(pipeline.stream.turn & HF_SQL_TURN_UNREAD) &&
           !hf_sql_may_leave_transaction(hf_sql_run_pipeline(&req->args));
}

/* Returns false if the request must wait for the commands in flight. */
static bool choose_sql_level(struct hf_lane *lane, const struct hf_dispatch_req *req, enum hf_read_level *level)
{
    bool is_pages = hf_sql_is_pages(&req->args);

    if (lane->n_in_flight != 0 && (is_pages || lane->reads_pages))
        return false;
    lane->reads_pages = is_pages;
    if (is_pages && lane->gated_seq == req->seq)
        *level = HF_READ_LINEARIZABLE;
    else if (is_pages ? hf_sql_pages_kind_of(&req->args) != HF_SQL_PAGES_BEGIN : has_snapshot(req))
        *level = HF_READ_EVENTUAL;
    return true;
}

uint64_t hf_lane_query_ms(const struct hf_lane *lane)
{
    bool is_reading = lane->kind == KIND_READ || lane->kind == KIND_INDEXED || lane->kind == KIND_LOCAL;
    bool is_writing = lane->kind == KIND_SQL || (lane->kind == KIND_FORWARDED && lane->has_sent_sql);

    return is_writing || (is_reading && lane->reads_sql) ? now_ms(lane->d) - lane->query_ms : 0;
}

/* ---- commands that seem to read only ------------------------------------------------------------------ */

static bool seems_to_read(const struct hf_dispatch_req *req)
{
    if (req->context.carrier.realm != 0 && req->command->doc.group == HF_GROUP_SCRIPTING)
        return hf_script_seems_to_read(req->context.carrier.realm, req->command, &req->args);
    return req->command->seems_to_read(&req->args);
}

void hf_dispatch_try_to_read(struct hf_dispatch_req *req)
{
    if (req->command->seems_to_read && (seems_to_read(req) || hf_dispatch_defers_sql(req))) {
        req->writer = req->command;
        req->command = hf_command_reader(req->writer);
    } else if (req->command->flags & HF_CMD_MAY_READ && !hf_dispatch_follows_write(req)) {
        hf_guess_begin(req);
    }
}

void hf_dispatch_write_after_all(struct hf_dispatch_req *req)
{
    req->command = req->writer;
    req->writer = NULL;
    req->is_guess = false;
    if (req->lane->inlining.write_seq < req->seq)
        req->lane->inlining.write_seq = req->seq;
    req->lane->inlining.wanted_seq = req->lane->seq;
}

/* ---- the leader's gate -------------------------------------------------------------------------------- */

static void on_gate(struct hf_gate *gate, int rc)
{
    struct gate_batch *batch = gate->data;
    struct hf_dispatcher *d = batch->d;
    struct req_list reads = batch->reads;
    struct hf_dispatch_req *req;
    int64_t clock_ms = 0;

    batch->reads.first = batch->reads.last = NULL;
    batch->next = d->spare_gates;
    d->spare_gates = batch;
    if (rc == 0)
        clock_ms = hf_propose_clock_ms(d->proposer);
    while ((req = hf_dispatch_pop(&reads)) != NULL) {
        req->clock_ms = clock_ms;
        if (rc == 0)
            give_to_state(d, req);
        else
            give_back(req);
    }
}

static void open_gate(struct hf_dispatcher *d)
{
    struct gate_batch *batch = d->spare_gates;

    if (batch)
        d->spare_gates = batch->next;
    else
        batch = hf_calloc(1, sizeof *batch);
    memset(&batch->gate, 0, sizeof batch->gate);
    batch->d = d;
    batch->gate.data = batch;
    batch->gate.cb = on_gate;
    batch->reads = d->gate_reads;
    d->gate_reads.first = d->gate_reads.last = NULL;
    hf_consensus_gate(d->consensus, &batch->gate);
}

/* ---- waiting for this node's state -------------------------------------------------------------------- */

static void put_awaiting(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    req->lane->n_awaiting++;
    hf_dispatch_push(&d->awaiting, req);
    if (req->needed_index < d->awaited_index)
        d->awaited_index = req->needed_index;
}

/* Out of the state's hands; `index` may be there already. */
static void await(struct hf_dispatcher *d, struct hf_dispatch_req *req, uint64_t index, uint64_t wait_ms)
{
    req->needed_index = index;
    req->deadline_ms = now_ms(d) + wait_ms;
    put_awaiting(d, req);
    if (!hf_timer_is_active(&d->await_timer) || d->await_timer_ms > req->deadline_ms) {
        d->await_timer_ms = req->deadline_ms;
        d->env->timer_start(d->env, &d->await_timer, wait_ms);
    }
    if (reached_index(d) >= index || d->is_bypassing) {
        d->wakes_awaiting = true;
        hf_dispatch_ask_run(d);
    }
}

/* Behind those of its lane that wait: an index may be there and they not woken yet. */
static void run_when_reached(struct hf_dispatcher *d, struct hf_dispatch_req *req, uint64_t index, uint64_t wait_ms)
{
    if (d->is_stopped || (reached_index(d) >= index && req->lane->n_awaiting == 0))
        give_to_state(d, req);
    else
        await(d, req, index, wait_ms);
}

static void give_up(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    struct hf_lane *lane = req->lane;

    if (d->is_stopped) {
        if (lane->ticking == req) {
            end_ticking(req, true); /* which says so, to it and to those behind it */
            return;
        }
        hf_dispatch_landed(req);
        hf_dispatch_fail(req, HF_CAUSE_STOPPING);
        return;
    }
    if (req->command->special == HF_SPECIAL_WAIT && !lane->is_closed) {
        req->reply.buf.len = 0;
        hf_reply_errorf(&req->reply,
                        "TIMEOUT this node has reached index %llu of the log, but not %llu, within the time limit; "
                        "wait longer, or read at another node",
                        (unsigned long long)reached_index(d), (unsigned long long)req->needed_index);
        hf_dispatch_landed(req);
        hf_dispatch_finish(req, END_RAN);
        return;
    }
    req->is_for_leader = true;
    if (lane->ticking == req)
        end_ticking(req, false);
    else
        give_back(req);
}

void hf_dispatch_wake_awaiting(struct hf_dispatcher *d)
{
    struct req_list list = d->awaiting, late = {0};
    uint64_t reached = reached_index(d), now = now_ms(d), next_ms = UINT64_MAX;
    struct hf_dispatch_req *req;

    d->wakes_awaiting = false;
    d->awaiting.first = d->awaiting.last = NULL;
    d->awaited_index = UINT64_MAX;
    d->env->timer_stop(d->env, &d->await_timer);
    d->await_turn++;
    while ((req = hf_dispatch_pop(&list)) != NULL) {
        struct hf_lane *lane = req->lane;
        bool is_wait = req->command->special == HF_SPECIAL_WAIT;

        lane->n_awaiting--;
        if (d->is_stopped || lane->is_closed || (!is_wait && (d->is_bypassing || lane->late_turn == d->await_turn))) {
            hf_dispatch_push(&late, req);
        } else if (req->needed_index <= reached) {
            if (lane->ticking == req)
                end_ticking(req, true);
            else
                give_to_state(d, req);
        } else if (now >= req->deadline_ms) {
            lane->late_turn = d->await_turn;
            hf_dispatch_push(&late, req);
        } else {
            put_awaiting(d, req);
            if (req->deadline_ms < next_ms)
                next_ms = req->deadline_ms;
        }
    }
    if (next_ms != UINT64_MAX) {
        d->await_timer_ms = next_ms;
        d->env->timer_start(d->env, &d->await_timer, next_ms > now ? next_ms - now : 0);
    }
    while ((req = hf_dispatch_pop(&late)) != NULL)
        give_up(d, req);
}

void hf_dispatcher_on_delivered(struct hf_dispatcher *d, uint64_t index)
{
    if (index > d->delivered_index)
        d->delivered_index = index;
    if (index > d->watch.index)
        hf_watch_skip(d, index);
    if (index < d->awaited_index)
        return;
    d->wakes_awaiting = true;
    hf_dispatch_ask_run(d);
}

static void on_await_timer(struct hf_timer *timer)
{
    struct hf_dispatcher *d = timer->data;

    d->wakes_awaiting = true;
    hf_dispatch_ask_run(d);
}

/* ---- asking the leader -------------------------------------------------------------------------------- */

static void on_index(struct hf_read_index *index, int rc)
{
    struct index_batch *batch = index->data;
    struct hf_dispatcher *d = batch->d;
    struct req_list reads = batch->reads;
    uint64_t needed = index->index;
    struct hf_dispatch_req *req;

    batch->reads.first = batch->reads.last = NULL;
    batch->next = d->spare_indexes;
    d->spare_indexes = batch;
    d->is_renewing = false;
    if (rc == 0 && index->asked_ms >= d->fresh_ms) {
        d->fresh_trip_ms = now_ms(d) - index->asked_ms;
        d->fresh_ms = index->asked_ms;
        d->fresh_index = needed > d->fresh_index ? needed : d->fresh_index;
    }
    while ((req = hf_dispatch_pop(&reads)) != NULL) {
        if (rc == 0) {
            req->clock_ms = req->level == HF_READ_LINEARIZABLE ? index->clock_ms : 0;
            run_when_reached(d, req, needed, d->config.read_wait_ms);
        } else {
            /* Not for a leader that is gone: the next one is asked. */
            req->is_for_leader = rc != HF_E_NOT_LEADER;
            if (rc == HF_E_NOT_LEADER)
                hf_dispatch_note_refusal(d, req->term);
            give_back(req);
        }
    }
}

static void ask_index(struct hf_dispatcher *d)
{
    struct index_batch *batch = d->spare_indexes;

    if (batch)
        d->spare_indexes = batch->next;
    else
        batch = hf_calloc(1, sizeof *batch);
    memset(&batch->index, 0, sizeof batch->index);
    batch->d = d;
    batch->index.data = batch;
    batch->index.cb = on_index;
    batch->reads = d->index_reads;
    d->index_reads.first = d->index_reads.last = NULL;
    hf_consensus_read_index(d->consensus, &batch->index, QUESTION_TIMEOUT_MS);
}

void hf_dispatch_open_gate(struct hf_dispatcher *d)
{
    if (d->gate_reads.first)
        open_gate(d);
    if (d->index_reads.first)
        ask_index(d);
}

/* ---- which way ---------------------------------------------------------------------------------------- */

static enum hf_wait start_linearizable(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                       bool leads, uint64_t term)
{
    uint64_t leader;

    if (leads) {
        if (!hf_dispatch_may_start(lane, KIND_READ, 0, term))
            return WAIT_LANE;
        hf_dispatch_take_off(lane, req, KIND_READ, 0, term);
        hf_dispatch_push(&d->gate_reads, req);
        return WAIT_NOTHING;
    }
    leader = hf_consensus_leader(d->consensus);
    if (leader == 0)
        return WAIT_LEADER;
    if (req->is_for_leader || d->is_bypassing || !hf_level_is_served(hf_state_level(d->state)) ||
        (lane->n_in_flight > 0 && lane->kind == KIND_FORWARDED)) {
        if (req->writer && is_sql(d, req))
            d->sql.forward(d->sql.data, req);
        if (req->writer)
            hf_dispatch_write_after_all(req);
        return hf_dispatch_forward(d, lane, req, leader, term);
    }
    if (!hf_dispatch_may_start(lane, KIND_INDEXED, leader, term))
        return WAIT_LANE;
    if (hf_dispatch_is_refusing(d, term))
        return WAIT_LEADER;
    hf_dispatch_take_off(lane, req, KIND_INDEXED, leader, term);
    req->term = term;
    hf_dispatch_push(&d->index_reads, req);
    return WAIT_NOTHING;
}

/* A token is an index in one log. Only a client of the cluster port knows which, except for topics and groups. */
static bool has_no_tokens(const struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    return d->is_sharded && (!req->is_for_cluster || hf_dispatch_is_of_topics(req));
}

static enum hf_wait start_wait(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req)
{
    int64_t token = -1, ms = WAIT_DEFAULT_MS;
    const char *refusal = NULL;

    if (!hf_dispatch_may_start(lane, KIND_LOCAL, LOCAL_WAIT, 0))
        return WAIT_LANE;
    if (req->args.n > 3)
        refusal = "ERR wrong number of arguments for 'hf.wait' command";
    else if (!hf_parse_int64(req->args.at[1], &token) || token < 0)
        refusal = "ERR the token is not an integer or out of range";
    else if (req->args.n == 3 && (!hf_parse_int64(req->args.at[2], &ms) || ms < 0 || ms > (int64_t)WAIT_MAX_MS))
        refusal = "ERR timeout is not an integer or out of range";
    if (refusal) {
        hf_dispatch_reject(req, refusal);
        return WAIT_NOTHING;
    }
    if (has_no_tokens(d, req))
        token = 0;
    hf_dispatch_take_off(lane, req, KIND_LOCAL, LOCAL_WAIT, 0);
    run_when_reached(d, req, (uint64_t)token, (uint64_t)ms);
    return WAIT_NOTHING;
}

/* A read that any node may answer whose state has this index. */
static enum hf_wait start_here(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                               uint64_t where, uint64_t index)
{
    if (!hf_dispatch_may_start(lane, KIND_LOCAL, where, 0))
        return WAIT_LANE;
    hf_dispatch_take_off(lane, req, KIND_LOCAL, where, 0);
    run_when_reached(d, req, index, d->config.read_wait_ms);
    return WAIT_NOTHING;
}

/* Requests the next read index two round trips before the last one is age_max_ms old, so that no read has to wait for a
 * distant leader. That is impossible if the age is shorter than two round trips. */
static void renew_ahead(struct hf_dispatcher *d, uint64_t age_max_ms)
{
    uint64_t lead_ms = 2 * d->fresh_trip_ms;

    if (d->is_renewing || lead_ms >= age_max_ms || now_ms(d) - d->fresh_ms + lead_ms < age_max_ms ||
        hf_consensus_leader(d->consensus) == 0)
        return;
    d->is_renewing = true;
    ask_index(d);
}

static enum hf_wait start_bounded(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                  uint64_t term)
{
    /* Both times lack what was left of their millisecond: at equality the age may be beyond the bound. */
    if (d->fresh_ms != 0 && now_ms(d) - d->fresh_ms < req->bound_ms) {
        renew_ahead(d, req->bound_ms);
        return start_here(d, lane, req, HF_READ_BOUNDED, d->fresh_index);
    }
    if (hf_consensus_leader(d->consensus) == 0)
        return WAIT_LEADER;
    if (!hf_dispatch_may_start(lane, KIND_LOCAL, HF_READ_BOUNDED, 0))
        return WAIT_LANE;
    if (hf_dispatch_is_refusing(d, term))
        return WAIT_LEADER;
    hf_dispatch_take_off(lane, req, KIND_LOCAL, HF_READ_BOUNDED, 0);
    req->term = term;
    hf_dispatch_push(&d->index_reads, req);
    return WAIT_NOTHING;
}

static bool depends_on_users(const struct hf_dispatcher *d, const struct hf_dispatch_req *req, bool leads)
{
    return !leads && req->user && d->config.users_age_ms != 0 && hf_rights_has_users(d->config.rights);
}

/* This node may have missed that the user lost a right. Then the leader is asked, by this one for all that follow. */
static bool may_users_be_old(const struct hf_dispatcher *d, const struct hf_dispatch_req *req, bool leads)
{
    return depends_on_users(d, req, leads) && (d->fresh_ms == 0 || now_ms(d) - d->fresh_ms >= d->config.users_age_ms);
}

/* At any level, such a read is faster on the leader, where the next write need not wait for it. */
static bool is_between_forwarded(const struct hf_lane *lane, const struct hf_dispatch_req *req)
{
    return lane->kind == KIND_FORWARDED && lane->inlining.write_seq > req->seq && hf_inline_is_possible(req);
}

enum hf_wait hf_dispatch_start_read(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                    bool leads, uint64_t term)
{
    enum hf_read_level level = req->level;

    req->clock_ms = 0;
    if (lane->n_in_flight == 0) {
        lane->reads_sql = is_sql(d, req);
        lane->query_ms = lane->reads_sql ? now_ms(d) : 0;
    } else if (lane->reads_sql != is_sql(d, req) && lane->kind != KIND_FORWARDED) {
        return WAIT_LANE;
    }
    if (is_sql(d, req) && !choose_sql_level(lane, req, &level))
        return WAIT_LANE;
    if (req->command->special == HF_SPECIAL_WAIT)
        return start_wait(d, lane, req);
    if (req->command->special == HF_SPECIAL_NODE)
        return hf_dispatch_start_ask(d, lane, req, leads, term);
    if (req->command->flags & HF_CMD_NOGATE)
        return start_here(d, lane, req, LOCAL_NOGATE, 0);
    if (req->is_for_leader || d->is_bypassing || !hf_level_is_served(hf_state_level(d->state)) ||
        (level == HF_READ_SESSION && has_no_tokens(d, req)) || may_users_be_old(d, req, leads) ||
        is_between_forwarded(lane, req))
        level = HF_READ_LINEARIZABLE;
    if (level != HF_READ_LINEARIZABLE && depends_on_users(d, req, leads))
        renew_ahead(d, d->config.users_age_ms);
    switch (level) {
    case HF_READ_LINEARIZABLE:
        return start_linearizable(d, lane, req, leads, term);
    case HF_READ_SESSION:
        return start_here(d, lane, req, HF_READ_SESSION, lane->token);
    case HF_READ_BOUNDED:
        return start_bounded(d, lane, req, term);
    case HF_READ_EVENTUAL:
        return start_here(d, lane, req, HF_READ_EVENTUAL, 0);
    }
    HF_UNREACHABLE();
}

/* ---- life --------------------------------------------------------------------------------------------- */

void hf_dispatch_reads_init(struct hf_dispatcher *d)
{
    d->awaited_index = UINT64_MAX;
    d->await_timer.data = d;
    d->await_timer.cb = on_await_timer;
}

void hf_dispatch_reads_free(struct hf_dispatcher *d)
{
    struct gate_batch *gate;
    struct index_batch *index;

    while ((gate = d->spare_gates) != NULL) {
        d->spare_gates = gate->next;
        hf_free(gate);
    }
    while ((index = d->spare_indexes) != NULL) {
        d->spare_indexes = index->next;
        hf_free(index);
    }
}
