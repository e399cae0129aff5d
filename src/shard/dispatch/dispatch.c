/* dispatch.c: lanes, and the run that advances them. internal.h lists the other files.
 *
 * The commands of a lane wait in order. The first starts when the lane has nothing in flight, or only commands of the
 * same kind and destination. If it cannot start for a reason outside the lane (no leader, no link, no turn), the lane
 * joins the list for that reason. Each list is woken by the events that may end its reason. All are woken by a change
 * of role and every POLL_MS, because a link does not report that it has opened or drained.
 *
 * A command that returns unexecuted (refused by another node, a failed gate, a batch that was never submitted) is put
 * back by its sequence number, ahead of all commands that have never started.
 *
 * A write has these states:
 *
 *   REQ_WAITING   from hf_lane_submit on, until a run reaches it through move_lane and start_waiting
 *   REQ_STARTED   in flight: start.c has proposed or forwarded it
 *   REQ_DONE      from hf_dispatch_finish on, until hand_out delivers its reply */
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/metrics.h"
#include "command/status.h"
#include "dispatch/internal.h"
#include "entry/level.h"
#include "sql/stats.h"

#include <inttypes.h>

#define POLL_MS 10u
/* In the items of a stint: the replies of a lane cost a system call later. */
#define REPLY_ITEMS 64u

/* ---- lists -------------------------------------------------------------------------------------------- */

void hf_dispatch_push(struct req_list *list, struct hf_dispatch_req *req)
{
    req->next = NULL;
    if (list->last)
        list->last->next = req;
    else
        list->first = req;
    list->last = req;
}

struct hf_dispatch_req *hf_dispatch_pop(struct req_list *list)
{
    struct hf_dispatch_req *req = list->first;

    if (req) {
        list->first = req->next;
        if (list->first == NULL)
            list->last = NULL;
        req->next = NULL;
    }
    return req;
}

static struct hf_lane *first_lane(const struct lane_list *list)
{
    return HF_LIST_FIRST(struct hf_lane, &list->lanes, in_list);
}

static void remove_lane(struct hf_lane *lane)
{
    struct lane_list *list = lane->list;

    if (list == NULL)
        return;
    hf_list_remove(&list->lanes, &lane->in_list);
    lane->list = NULL;
    list->n--;
}

static void append_lane(struct lane_list *list, struct hf_lane *lane)
{
    HF_ASSERT(lane->list == NULL);
    lane->list = list;
    hf_list_append(&list->lanes, &lane->in_list);
    list->n++;
}

void hf_dispatch_ask_run(struct hf_dispatcher *d)
{
    if (!d->is_closed)
        d->env->post(d->env, &d->run_task);
}

static void make_ready(struct hf_lane *lane)
{
    if (lane->list == NULL)
        append_lane(&lane->d->ready, lane);
    hf_dispatch_ask_run(lane->d);
}

void hf_dispatch_look_again(struct hf_lane *lane)
{
    if (lane->waiting.first)
        make_ready(lane);
}

/* ---- the end of a command ----------------------------------------------------------------------------- */

/* When the last command in flight has ended, the lane may start commands of another kind or destination. */
void hf_dispatch_landed(struct hf_dispatch_req *req)
{
    struct hf_lane *lane = req->lane;

    HF_ASSERT(req->state == REQ_STARTED && lane->n_in_flight > 0);
    if (lane->blocked == req)
        lane->blocked = NULL;
    if (lane->kind == KIND_SQL || lane->has_sent_sql)
        lane->query_ms = lane->d->env->boot_ms(lane->d->env);
    lane->n_in_flight--;
    lane->d->n_in_flight--;
    if (lane->n_in_flight == 0) {
        lane->kind = KIND_NONE;
        if (lane->waiting.first)
            make_ready(lane);
    }
}

/* Every command ends here, once. The callback of its owner waits for the run, because the caller may be the proposer or
 * the proxy in the middle of a list, and the owner may submit commands or close the lane. */
void hf_dispatch_finish(struct hf_dispatch_req *req, enum end end)
{
    HF_ASSERT(req->state != REQ_DONE);
    /* A read may have run after its permission was revoked, so it is checked when it is answered. */
    if (end == END_RAN && req->command->flags & HF_CMD_READ && hf_dispatch_is_refused(req))
        end = END_REJECTED;
    if (req->index > req->lane->token)
        req->lane->token = req->index;
    if (req->waiter && end == END_MISROUTED && !req->lane->is_remote)
        hf_dispatch_leave_lines(req); /* it may continue in another lane */
    else if (req->waiter)
        hf_dispatch_end_wait(req, end);
    req->state = REQ_DONE;
    req->end = end;
    hf_dispatch_push(&req->lane->d->done, req);
    hf_dispatch_ask_run(req->lane->d);
}

void hf_dispatch_set_cause(struct hf_dispatch_req *req, enum hf_cause cause)
{
    req->cause = cause;
    req->outcome = hf_outcome_of(cause);
    req->reply.buf.len = 0;
    hf_reply_error(&req->reply, "");
}

void hf_dispatch_fail(struct hf_dispatch_req *req, enum hf_cause cause)
{
    bool was_sent = hf_outcome_of(cause) == HF_OUTCOME_UNKNOWN || cause == HF_CAUSE_READ_LOST;

    hf_dispatch_set_cause(req, cause);
    hf_dispatch_finish(req, was_sent ? END_RAN : END_REJECTED);
}

void hf_dispatch_reject(struct hf_dispatch_req *req, const char *error)
{
    hf_dispatch_leave_queue(req->lane, req);
    hf_reply_error(&req->reply, error);
    hf_dispatch_finish(req, END_REJECTED);
}

void hf_dispatch_abandon(struct hf_lane *lane)
{
    lane->turn.is_abandoned = true;
    remove_lane(lane);
    make_ready(lane);
}

/* Only the client's own node may repeat a command, because only it knows the order of all commands of that client.
 * refused_term makes a remote lane refuse the later commands too, which would otherwise overtake this one (R3). */
void hf_dispatch_return(struct hf_dispatch_req *req)
{
    struct hf_lane *lane = req->lane;

    if (!lane->is_remote) {
        hf_dispatch_put_back(req);
        return;
    }
    if (req->term > lane->refused_term)
        lane->refused_term = req->term;
    hf_dispatch_finish(req, END_REFUSED);
}

void hf_dispatch_put_back(struct hf_dispatch_req *req)
{
    struct hf_lane *lane = req->lane;
    struct hf_dispatch_req **at = &lane->waiting.first;

    HF_ASSERT(req->state == REQ_STARTED);
    if (lane->is_closed) {
        hf_dispatch_finish(req, END_REJECTED);
        return;
    }
    req->state = REQ_WAITING;
    if (req->waiter)
        req->queued_ns = lane->d->env->boot_ns(lane->d->env);
    /* They come back in order nearly always: the next one belongs right behind the one before. */
    if (lane->returned && lane->returned->seq < req->seq)
        at = &lane->returned->next;
    while (*at && (*at)->seq < req->seq)
        at = &(*at)->next;
    req->next = *at;
    *at = req;
    if (req->next == NULL)
        lane->waiting.last = req;
    lane->returned = req;
    if (lane->n_in_flight == 0)
        make_ready(lane);
}

static struct hf_command_stats *figures_of(struct hf_dispatcher *d, const struct hf_command *command)
{
    struct hf_command_stats *f;

    if (command->id >= d->n_figures)
        return NULL;
    f = &d->figures[command->id];
    if (f->calls == NULL)
        *f = hf_command_stats(d->stats, command->id);
    return f;
}

/* Only at the node that the client is connected to, so that the sum over the nodes is right. */
static void count_command(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    struct hf_command_stats *f = figures_of(d, req->counts_as ? req->counts_as : req->command);

    if (f == NULL) { /* an internal command, such as those of Kafka's requests */
        if (req->outcome == HF_OUTCOME_UNKNOWN && req->lane->fails_fast)
            hf_resolve_count_error(d, req);
        return;
    }
    if (req->end == END_REJECTED) {
        hf_counter_add(f->rejected, 1);
        hf_resolve_count_error(d, req);
        return;
    }
    hf_counter_add(f->calls, 1);
    if (hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) == HF_REPLY_ERROR) {
        hf_counter_add(f->failed, 1);
        hf_resolve_count_error(d, req);
    }
    hf_histogram_record(f->duration_us, req->duration_us);
}

static void count_words(struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    if (req->args.n > SMALL_WORDS_MAX)
        d->chores.stint.items += req->args.n;
}

/* Returns true if the lane's chore, which begins with this command, is now in the backlog. A tenant owes no time for
 * small commands, or else a pipeline would be throttled. Nobody pays for the memory of a closed lane, so it is released
 * in the turns of the node, and not behind its user's backlog. */
static bool defer(struct hf_lane *lane, struct hf_chore *chore, const struct hf_dispatch_req *req)
{
    uint64_t realm = req->context.carrier.realm;
    uint64_t account =
        lane->is_closed ? hf_chore_account(0, NULL) : hf_chore_account(realm, req->user ? req->user : lane->turn.user);

    if (chore->node.user == NULL && !hf_chore_must_wait(lane->d, account))
        return false;
    chore->realm = req->args.n > SMALL_WORDS_MAX ? realm : 0;
    hf_chore_append(lane->d, chore, account);
    return true;
}

/* Delivers a finished command: to on_answer in front/redis/request.c for a Redis client, or to the client's node. The
 * accounting comes first, because each of the last three branches may free the request. */
static inline void deliver(struct hf_dispatcher *d, struct hf_dispatch_req *req, uint64_t now_ns)
{
    struct hf_lane *lane = req->lane;

    HF_ASSERT(req->state == REQ_DONE && lane->n > 0);
    (void)hf_payer_use(hf_lane_payer(lane));
    count_words(d, req);
    lane->n--;
    if (lane->is_full || lane->is_closed)
        make_ready(lane);
    req->duration_us = (now_ns - req->started_ns) / 1000;
    if (lane->n == 0 && lane->owner && lane->owner->wants_empty)
        lane->owner->on_empty(lane->owner);
    hf_free(req->wrapped);
    req->wrapped = NULL;
    if (req->resumed)
        hf_dispatch_restore_pipeline(req);
    if ((req->claim.held_bytes | req->claim.wanted_bytes) != 0 || req->reply.buf.len > HF_CLAIM_FREE_BYTES)
        hf_dispatch_end_claim(req);
    req->reply.claim = NULL;
    if (req->end == END_MISROUTED && hf_dispatch_pass_to_owner(req))
        return;
    if (!lane->is_remote && !req->is_part)
        hf_dispatch_meter_request(req);
    if (req->user)
        hf_rights_release(req->user);
    req->user = NULL;
    if (!lane->is_remote) {
        count_command(d, req);
        if (req->context.trace != 0)
            hf_dispatch_trace_end(req, now_ns);
    }
    if (lane->is_closed) {
        hf_reply_free(&req->reply);
        if (lane->release && !req->is_part)
            lane->release(req);
        else
            hf_free(req);
    } else if (lane->is_remote) {
        hf_dispatch_answer_remote(req);
    } else {
        req->cb(req);
    }
}

/* Delivers d->done, or else the commands that one lane has deferred. */
static void hand_out(struct hf_dispatcher *d, struct req_list *done)
{
    uint64_t now_ns = d->env->boot_ns(d->env);
    uint32_t former = hf_payer;
    const struct hf_lane *admitted = NULL;
    struct hf_dispatch_req *req;

    while ((req = hf_dispatch_pop(done)) != NULL) {
        struct hf_lane *lane = req->lane;

        if (lane != admitted) {
            if (done == &d->done && hf_chores_are_pressed(d) && defer(lane, &lane->replying, req)) {
                hf_dispatch_push(&lane->done, req);
                continue;
            }
            admitted = lane;
            (void)hf_stint_count(&d->chores.stint, d->env, REPLY_ITEMS);
        }
        if (now_ns < req->started_ns) /* the callback of an earlier one has begun and finished it */
            now_ns = d->env->boot_ns(d->env);
        deliver(d, req, now_ns);
    }
    (void)hf_payer_use(former);
}

static bool on_replying(struct hf_chore *chore)
{
    struct hf_lane *lane = HF_CONTAINER_OF(chore, struct hf_lane, replying);

    hand_out(lane->d, &lane->done);
    return true;
}

/* ---- the run ------------------------------------------------------------------------------------------ */

static void free_lane(struct hf_lane *lane)
{
    struct hf_dispatcher *d = lane->d;

    if (lane->forwarded_to && !d->is_closed) {
        struct hf_link *link = hf_dispatch_link(d, lane->forwarded_to);

        if (link)
            hf_proxy_end(d->proxy, link, lane->id);
    }
    if (lane->is_remote)
        hf_dispatch_pass_fences(lane);
    remove_lane(lane);
    hf_chore_cancel(d, &lane->starting);
    hf_dispatch_drop_memory(d, lane);
    hf_flows_unbind(lane);
    hf_holder_close(&lane->remote_holder);
    hf_list_remove(&d->lanes, &lane->in_lanes);
    hf_gauge_set(d->lanes_gauge, --d->home->n_lanes);
    hf_free(lane);
}

/* Returns the time from which the shard is down, or UINT64_MAX. */
static uint64_t down_ns(const struct hf_dispatcher *d)
{
    uint64_t lost_ns = d->foreign ? d->foreign->lost_ns : d->lost_ns;

    return lost_ns != 0 ? lost_ns + d->config.no_leader_timeout_ms * 1000000 : UINT64_MAX;
}

bool hf_dispatcher_is_down(const struct hf_dispatcher *d)
{
    return down_ns(d) != UINT64_MAX && d->env->boot_ns(d->env) >= down_ns(d);
}

void hf_dispatcher_set_lost(struct hf_dispatcher *d, uint64_t lost_ns)
{
    if (d->lost_ns == lost_ns)
        return;
    d->lost_ns = lost_ns;
    hf_dispatcher_on_role(d);
}

/* Returns when a waiting command fails with NOLEADER. Time spent waiting for a busy leader does not count. */
static uint64_t deadline_of(const struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    uint64_t waited_ns = req->lane->turn.waited_ns;
    uint64_t ns = (req->queued_ns > waited_ns ? req->queued_ns : waited_ns) + d->config.no_leader_timeout_ms * 1000000;

    return req->lane->fails_fast && req->command != d->give_back && down_ns(d) < ns ? down_ns(d) : ns;
}

/* Returns true if the first command has waited too long for a leader, and has failed. It leaves the queue first, so it
 * cannot start after its client was told that it was not executed. A remote command has no deadline here: it is refused
 * when the role changes, and its own node counts the time. */
static bool give_up_first(struct hf_dispatcher *d, struct hf_lane *lane)
{
    struct hf_dispatch_req *req = lane->waiting.first;

    if (lane->is_remote || d->env->boot_ns(d->env) < deadline_of(d, req))
        return false;
    hf_dispatch_leave_queue(lane, req);
    hf_counter_add(d->no_leader_total, 1);
    req->detail = req->missing_level;
    if (req->missing_level == 0)
        hf_dispatch_fail(req, HF_CAUSE_LEADER_TIMEOUT);
    else if (req->missing_level <= HF_LEVEL_FLOOR || hf_dispatcher_unready(d) & HF_UNREADY_BEHIND)
        hf_dispatch_fail(req, HF_CAUSE_LOADING);
    else
        hf_dispatch_fail(req, HF_CAUSE_HELD);
    return true;
}

/* Starts commands in order until one has to wait, and returns its reason. No later command may pass it. */
static enum hf_wait start_waiting(struct hf_dispatcher *d, struct hf_lane *lane)
{
    struct hf_dispatch_req *req;

    while ((req = lane->waiting.first) != NULL) {
        enum hf_wait wait = lane->inlining.is_on_trial ? WAIT_LANE : hf_dispatch_start(d, lane, req);

        count_words(d, req);
        if (wait == WAIT_NOTHING)
            continue;
        if ((wait == WAIT_LEADER || wait == WAIT_LINK) && give_up_first(d, lane))
            continue;
        return wait;
    }
    return WAIT_NOTHING;
}

static void note_deadline(struct hf_dispatcher *d, const struct hf_lane *lane)
{
    uint64_t deadline_ns = deadline_of(d, lane->waiting.first);

    if (!lane->is_remote && deadline_ns < d->deadline_ns)
        d->deadline_ns = deadline_ns;
}

/* Starts what the lane can start, and puts it in the list for what it then waits for, which is also returned. The lane
 * may be gone afterwards. A full lane stops its connection from reading, until half of its commands have ended. */
static enum hf_wait move_lane(struct hf_dispatcher *d, struct hf_lane *lane)
{
    enum hf_wait wait;
    uint32_t former;

    remove_lane(lane);
    if (lane->is_closed && lane->n == 0) {
        free_lane(lane);
        return WAIT_NOTHING;
    }
    if (lane->turn.is_waiting)
        lane->turn.waited_ns = d->turns.now_ns;
    former = hf_payer_use(hf_lane_payer(lane));
    wait = start_waiting(d, lane);
    lane->turn.is_waiting = wait == WAIT_TURN || wait == WAIT_APPLY;
    if (wait != WAIT_MEMORY)
        hf_dispatch_drop_memory(d, lane);
    if (wait != WAIT_NOTHING && wait != WAIT_LANE)
        remove_lane(lane); /* a command that ended as it started has made it ready again */
    switch (wait) {
    case WAIT_NOTHING:
    case WAIT_LANE:
        break;
    case WAIT_LEADER:
        append_lane(&d->wait_leader, lane);
        note_deadline(d, lane);
        break;
    case WAIT_LINK:
        append_lane(&d->wait_link, lane);
        note_deadline(d, lane);
        break;
    case WAIT_TURN:
        append_lane(hf_turns_enqueue(lane), lane);
        lane->is_full = true;
        break;
    case WAIT_RIGHTS:
        append_lane(&d->wait_rights, lane);
        break;
    case WAIT_MEMORY:
        append_lane(&d->wait_memory, lane);
        break;
    case WAIT_APPLY:
        append_lane(&d->wait_apply, lane);
        lane->is_full = true;
        break;
    case WAIT_SIZE:
        append_lane(&d->wait_size, lane);
        break;
    }
    if (lane->is_full && !lane->turn.is_waiting && lane->n <= d->config.lane_queue_max / 2) {
        lane->is_full = false;
        /* Last, because it may submit, or close the lane (which then is freed in a later round of the run). */
        if (!lane->is_closed && lane->on_ready)
            lane->on_ready(lane->ready_data);
    }
    (void)hf_payer_use(former);
    (void)hf_stint_count(&d->chores.stint, d->env, CHORE_ITEMS);
    return wait;
}

static void move_or_defer(struct hf_dispatcher *d, struct hf_lane *lane)
{
    if (hf_chores_are_pressed(d) && lane->waiting.first && defer(lane, &lane->starting, lane->waiting.first))
        remove_lane(lane);
    else
        move_lane(d, lane);
}

static bool on_starting(struct hf_chore *chore)
{
    struct hf_lane *lane = HF_CONTAINER_OF(chore, struct hf_lane, starting);

    if (!lane->d->is_closed)
        move_lane(lane->d, lane);
    return true;
}

/* Lets the lanes of a list try again. Without `all`, it stops at the first lane that still waits for the same reason,
 * since the others would too. That lane is then last in the list, so another one goes first next time. */
static void wake(struct hf_dispatcher *d, struct lane_list *list, enum hf_wait reason, bool all)
{
    for (uint32_t n = list->n; n > 0 && list->n != 0; n--) {
        if (all)
            move_or_defer(d, first_lane(list));
        else if (move_lane(d, first_lane(list)) == reason)
            break;
    }
}

/* A blocking command takes no room in the window, so the window does not limit this work. */
static void serve_turns(struct hf_dispatcher *d)
{
    while ((d->turns.served = hf_turns_next(&d->turns, false)) != NULL) {
        move_lane(d, d->turns.served);
        if (d->chores.stint.is_over && !d->is_stopped) {
            d->turns.served = NULL;
            hf_chores_continue(d);
            return;
        }
    }
}

/* The role or the permissions have changed, which may end commands that wait for their turn. */
static void wake_turns(struct hf_dispatcher *d)
{
    struct hf_lane *lane;

    d->wakes_apply = true;
    while ((lane = hf_turns_next(&d->turns, true)) != NULL) {
        remove_lane(lane);
        append_lane(&d->wait_apply, lane);
    }
}

/* The run. It wakes the lanes whose wait may have ended, and then advances those with new commands and those whose turn
 * has come (turns.h). The reads that have started share one gate. Replies come last, and their callbacks may submit
 * commands, so the run repeats until no lane is ready. The proposer submits the writes afterwards, in a task of its
 * own. */
static void on_run(struct hf_task *task)
{
    struct hf_dispatcher *d = task->data;

    hf_turns_update(d);
    if (d->is_stopped)
        hf_chores_run(d);
    d->chores.stint = (struct hf_stint){0};
    do {
        bool all = d->wakes_all, link = d->wakes_link, rights = d->wakes_rights;
        struct hf_lane *lane;

        d->wakes_all = d->wakes_link = d->wakes_rights = false;
        if (d->wakes_awaiting)
            hf_dispatch_wake_awaiting(d);
        if (all) {
            d->deadline_ns = UINT64_MAX;
            hf_dispatch_watch_former(d);
            hf_dispatch_waits_on_role(d);
            wake(d, &d->wait_leader, WAIT_LEADER, true);
        }
        if (all || d->rights.have_changed)
            wake_turns(d);
        if (d->rights.have_changed) {
            d->rights.have_changed = false;
            hf_dispatch_look_at_waiters(d);
        }
        if (all || rights)
            wake(d, &d->wait_rights, WAIT_RIGHTS, true);
        if (all || link)
            wake(d, &d->wait_link, WAIT_LINK, all);
        if (d->wakes_apply) {
            d->wakes_apply = false;
            wake(d, &d->wait_apply, WAIT_APPLY, true);
        }
        if (all || d->wakes_size) {
            bool each = all || d->has_waiting_tenants;

            d->wakes_size = d->has_waiting_tenants = false;
            wake(d, &d->wait_size, WAIT_SIZE, each);
        }
        while ((lane = first_lane(&d->ready)) != NULL)
            move_or_defer(d, lane);
        serve_turns(d);
        hf_dispatch_open_gate(d);
        hand_out(d, &d->done);
    } while (d->ready.n != 0 || d->wakes_all);
    d->chores.stint = (struct hf_stint){0};
    d->entered_lane = 0;
    hf_holders_look(d->config.holders);
    if (hf_plan_is_large(&d->plan)) /* of a command that was not proposed */
        hf_plan_free(&d->plan);
    if ((d->wait_leader.n != 0 || d->wait_link.n != 0 || d->wait_apply.n != 0 || d->wait_rights.n != 0) &&
        !hf_timer_is_active(&d->poll_timer))
        d->env->timer_start(d->env, &d->poll_timer, POLL_MS);
    if (d->wait_memory.n != 0 && !hf_timer_is_active(&d->memory.timer))
        d->env->timer_start(d->env, &d->memory.timer, 0);
}

/* One step in each turn of the loop, so that sockets are read between two. */
static void on_memory(struct hf_timer *timer)
{
    struct hf_dispatcher *d = timer->data;

    hf_turns_update(d);
    if (d->memory.lane == NULL)
        d->memory.lane = first_lane(&d->wait_memory);
    if (d->memory.lane)
        move_lane(d, d->memory.lane);
    on_run(&d->run_task);
}

static void on_chores(struct hf_timer *timer)
{
    struct hf_dispatcher *d = timer->data;

    hf_turns_update(d);
    hf_chores_run(d);
    on_run(&d->run_task);
}

static void on_poll(struct hf_timer *timer)
{
    struct hf_dispatcher *d = timer->data;
    bool has_leader = hf_dispatch_leader(d) != 0;

    d->wakes_link = d->wakes_apply = d->wakes_rights = true;
    if ((d->wait_leader.n != 0 && has_leader) || d->env->boot_ns(d->env) >= d->deadline_ns)
        d->wakes_all = true;
    on_run(&d->run_task);
}

static void on_former(struct hf_timer *timer)
{
    hf_dispatch_watch_former(timer->data);
}

/* ---- lanes -------------------------------------------------------------------------------------------- */

struct hf_lane *hf_lane_open(struct hf_dispatcher *d)
{
    struct hf_lane *lane = hf_calloc(1, sizeof *lane);

    lane->d = d;
    lane->id = ++d->next_lane_id;
    lane->starting.run = on_starting;
    lane->replying.run = on_replying;
    hf_list_prepend(&d->lanes, &lane->in_lanes);
    hf_gauge_set(d->lanes_gauge, ++d->home->n_lanes);
    return lane;
}

struct hf_lane *hf_lane_open_as_leader(struct hf_dispatcher *d, uint64_t term)
{
    struct hf_lane *lane = hf_lane_open(d);

    lane->leader_term = term;
    return lane;
}

struct hf_lane *hf_lane_fail_fast(struct hf_lane *lane)
{
    lane->fails_fast = true;
    return lane;
}

void hf_lane_set_guard(struct hf_lane *lane, enum hf_clearance (*guard)(struct hf_dispatch_req *req))
{
    lane->guard = guard;
}

void hf_lane_set_holder(struct hf_lane *lane, struct hf_holder *holder)
{
    lane->holder = holder;
    hf_payer_take_over(hf_lane_payer(lane), lane);
}

uint32_t hf_lane_payer(const struct hf_lane *lane)
{
    return lane->holder != NULL ? lane->holder->payer : HF_PAYER_NOBODY;
}

/* If the message is lost, the leader closes its lane, which has the same effect. */
static void abandon_forwarded(struct hf_lane *lane)
{
    struct hf_link *link;

    if (lane->kind != KIND_FORWARDED || lane->blocked || lane->forwarded_write_seq == 0 || lane->d->is_stopped)
        return;
    link = hf_dispatch_link(lane->d, lane->node_id);
    if (link)
        (void)hf_proxy_abandon(lane->d->proxy, link, lane->id, lane->term);
}

void hf_dispatch_drop_queue(struct hf_lane *lane)
{
    struct hf_dispatch_req *req;

    while (!lane->inlining.is_on_trial && (req = hf_dispatch_pop(&lane->waiting)) != NULL)
        hf_dispatch_finish(req, END_REJECTED);
}

void hf_lane_close(struct hf_lane *lane, void (*release)(struct hf_dispatch_req *req))
{
    HF_ASSERT(!lane->is_closed);
    lane->is_closed = true;
    lane->release = release;
    lane->owner = NULL;
    lane->holder = NULL;
    lane->returned = NULL;
    if (lane->on_close != NULL)
        lane->on_close->cb(lane->on_close);
    if (lane->replying.node.user != NULL) {
        hf_chore_cancel(lane->d, &lane->replying);
        hf_chore_append(lane->d, &lane->replying, hf_chore_account(0, NULL));
    }
    hf_dispatch_drop_queue(lane);
    if (lane->n_in_flight > 0) /* HF.WAIT may have a day to wait */
        lane->d->wakes_awaiting = true;
    hf_dispatch_leave(lane);
    hf_dispatch_leave_sql(lane);
    abandon_forwarded(lane);
    remove_lane(lane);
    make_ready(lane);
}

/* Gives the command its place in the order of the lane, and resets what an earlier lane may have left in it. */
static void enter_lane(struct hf_lane *lane, struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = lane->d;
    const struct hf_command_hook *hook;

    HF_ASSERT(!lane->is_closed);
    HF_ASSERT(req->command != NULL);
    HF_ASSERT(req->command->flags & (HF_CMD_WRITE | HF_CMD_READ | HF_CMD_OPERATE));
    memset(&req->reply, 0, sizeof req->reply);
    req->index = 0;
    req->missing_level = 0;
    req->lane = lane;
    req->state = REQ_WAITING;
    hook = hf_dispatch_hook(req);
    req->is_for_leader = hook && (hook->is_for_leader || hf_sql_stats_asks_leader(req->command, &req->args));
    req->seq = ++lane->seq;
    if (d->entered_lane != lane->id) /* the commands of a pipeline have arrived together */
        d->entered_ns = d->env->boot_ns(d->env);
    d->entered_lane = lane->id;
    req->started_ns = req->queued_ns = d->entered_ns;
    req->stage_ns = req->started_ns;
    if (!lane->is_remote && lane->leader_term == 0)
        req->context.trace = hf_trace_begin();
    req->outcome = HF_OUTCOME_REPLIED;
    req->cause = HF_CAUSE_NONE;
    req->doubt = HF_DOUBT_NONE;
    req->wrapped = NULL;
    req->resumed = NULL;
    req->needs_writer = req->is_guess = req->is_short = req->is_inline = false;
    if (req->user)
        hf_rights_hold(req->user);
    if (req->is_moving && req->waiter) {
        hf_dispatch_move_wait(req);
    } else {
        req->waiter = NULL;
        if (req->command->waits || hook || req->context.wait)
            hf_dispatch_note_wait(req);
    }
    req->is_moving = false;
    req->writer = NULL;
    lane->n++;
}

void hf_lane_deliver(struct hf_lane *lane, struct hf_dispatch_req *req, struct hf_lane_result *result)
{
    bool has_run =
        result->started_ns != 0 && (result->outcome == HF_OUTCOME_REPLIED || result->outcome == HF_OUTCOME_UNKNOWN);

    enter_lane(lane, req);
    if (result->started_ns != 0)
        req->started_ns = result->started_ns;
    req->reply = result->reply;
    req->outcome = result->outcome;
    req->detail = result->detail;
    if (result->cause != HF_CAUSE_NONE)
        hf_dispatch_set_cause(req, result->cause);
    hf_dispatch_finish(req, has_run ? END_RAN : END_REJECTED);
}

/* Commands of clients, of other nodes (remote.c) and of the node itself enter here. They only join the queue, and start
 * in the next run. */
void hf_lane_submit(struct hf_lane *lane, struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = lane->d;

    enter_lane(lane, req);
    if (lane->is_remote ? lane->is_from_other_shard : !d->foreign)
        hf_dispatch_try_to_read(req);
    if (req->command->flags & HF_CMD_WRITE)
        lane->inlining.write_seq = req->seq;
    else if (hf_dispatch_follows_write(req))
        lane->inlining.wanted_seq = req->seq;
    hf_dispatch_push(&lane->waiting, req);
    if (lane->n >= d->config.lane_queue_max)
        lane->is_full = true;
    /* A lane that is in a waiting list stays there, because its first command has not changed. */
    make_ready(lane);
}

bool hf_lane_is_full(const struct hf_lane *lane)
{
    return lane->is_full;
}

void hf_lane_set_ready_cb(struct hf_lane *lane, void (*on_ready)(void *data), void *data)
{
    lane->on_ready = on_ready;
    lane->ready_data = data;
}

uint64_t hf_lane_token(const struct hf_lane *lane)
{
    return lane->token;
}

/* ---- life --------------------------------------------------------------------------------------------- */

static struct hf_dispatcher *new_dispatcher(struct hf_env *env, const struct hf_dispatch_config *config,
                                            struct hf_proposer *proposer, struct hf_proxy *proxy,
                                            struct hf_stats *stats)
{
    struct hf_dispatcher *d = hf_calloc(1, sizeof *d);

    d->home = d;
    d->env = env;
    d->config = *config;
    d->proposer = proposer;
    d->proxy = proxy;
    d->stats = stats;
    d->deadline_ns = UINT64_MAX;
    hf_prng_seed(&d->prng, env->boot_ns(env));
    d->n_figures = hf_command_count();
    d->figures = hf_calloc(d->n_figures, sizeof *d->figures);
    hf_turns_open(d);
    hf_resolve_open(d);
    hf_dispatch_reads_init(d);
    hf_dispatch_replies_init(d);
    hf_dispatch_wrap_init(d);
    hf_dispatch_waits_init(d, config->seed);
    d->run_task.data = d->poll_timer.data = d->former_timer.data = d->memory.timer.data = d;
    d->run_task.cb = on_run;
    d->poll_timer.cb = on_poll;
    d->former_timer.cb = on_former;
    d->memory.timer.cb = on_memory;
    d->chores.timer = (struct hf_timer){.data = d, .cb = on_chores};
    d->inline_total =
        hf_stats_counter(stats, "dispatch_inline_reads_total", NULL,
                         "Reads that followed a write of their client, and ran at their place in an entry");
    d->no_leader_total =
        hf_stats_counter(stats, "dispatch_no_leader_total", NULL, "Commands that failed because no leader was reached");
    d->overloaded_total = hf_stats_counter(stats, "dispatch_overloaded_total", NULL,
                                           "Forwarded commands refused because too many were waiting on this node");
    d->waiting_gauge = hf_stats_gauge(
        stats, "dispatch_waiting", NULL,
        "Commands that are blocked on a key on this node; on the leader, including the blocking writes of all nodes");
    d->lanes_gauge = hf_stats_gauge(stats, "dispatch_lanes", NULL, "Local and forwarded clients that this node serves");
    return d;
}

int hf_dispatcher_open(struct hf_env *env, const struct hf_dispatch_config *config, struct hf_consensus *consensus,
                       struct hf_proposer *proposer, struct hf_state *state, struct hf_proxy *proxy,
                       struct hf_node_status *(*status)(void *data), void *status_data, struct hf_stats *stats,
                       struct hf_dispatcher **out)
{
    struct hf_dispatcher *d;

    if (config->lane_queue_max == 0 || config->no_leader_timeout_ms == 0)
        return HF_E_INVALID;
    d = new_dispatcher(env, config, proposer, proxy, stats);
    d->consensus = consensus;
    d->state = state;
    d->status = status;
    d->status_data = status_data;
    hf_dispatch_rights_init(d);
    hf_dispatch_pause_init(d);
    hf_dispatch_on_map(d);
    hf_dispatch_serve_remotes(d);
    d->watch.index = d->witness.after = hf_state_queued_index(state);
    hf_proxy_set_seed(proxy, ~config->seed ^ env->boot_ns(env));
    *out = d;
    return 0;
}

struct hf_dispatcher *hf_dispatcher_open_foreign(struct hf_dispatcher *home, struct hf_foreign_shard *shard)
{
    /* The proposer is only its clock. */
    struct hf_dispatcher *d = new_dispatcher(home->env, &home->config, home->proposer, home->proxy, home->stats);

    d->home = home;
    d->foreign = shard;
    d->is_bypassing = true;
    d->is_stopped = home->is_stopped;
    return d;
}

void hf_dispatcher_stop(struct hf_dispatcher *d)
{
    hf_turns_flush_reads(d);
    d->is_stopped = true;
    hf_dispatch_waits_stop(d);
    hf_dispatch_resume_copies(d);
    d->wakes_awaiting = true;
    hf_dispatch_wake_awaiting(d);
    hf_dispatch_wake_replies(d);
    hf_resolve(d);
    if (hf_chores_are_pressed(d))
        hf_dispatch_ask_run(d);
}

void hf_dispatcher_close(struct hf_dispatcher *d)
{
    if (!d)
        return;
    d->is_closed = true;
    d->env->unpost(d->env, &d->run_task);
    d->env->timer_stop(d->env, &d->poll_timer);
    d->env->timer_stop(d->env, &d->former_timer);
    d->env->timer_stop(d->env, &d->pause_timer);
    d->env->timer_stop(d->env, &d->await_timer);
    d->env->timer_stop(d->env, &d->memory.timer);
    hf_resolve_close(d);
    HF_LIST_EACH (struct hf_lane, lane, &d->lanes, in_lanes) {
        struct hf_dispatch_req *req;

        lane->returned = NULL;
        while ((req = hf_dispatch_pop(&lane->waiting)) != NULL)
            hf_dispatch_fail(req, HF_CAUSE_STOPPING);
    }
    hf_chores_run(d);
    hand_out(d, &d->done);
    d->env->timer_stop(d->env, &d->chores.timer);
    if (d->n_in_flight > 0) {
        /* Someone below still holds commands of ours: better to leak than to have the answer write into freed memory.
         */
        HF_LOG_ERROR("dispatch", "closed while commands were in flight", "commands=%" PRIu64, d->n_in_flight);
        return;
    }
    while (!hf_list_is_empty(&d->lanes))
        free_lane(HF_LIST_FIRST(struct hf_lane, &d->lanes, in_lanes));
    hf_turns_close(d);
    hf_dispatch_reads_free(d);
    hf_fair_free(&d->replies.waiting);
    hf_fair_free(&d->chores.backlog);
    hf_dispatch_waits_free(d);
    hf_plan_free(&d->plan);
    hf_free(d->figures);
    hf_free(d);
}

void hf_dispatcher_on_role(struct hf_dispatcher *d)
{
    /* In the run, because the proposer may hear of the role after us. */
    d->wakes_all = true;
    if (d->is_bypassing) { /* its next leader may know what became of the calls */
        d->watch.is_resolving = true;
        hf_resolve_wake(d);
    }
    hf_dispatch_recheck_paused(d);
    hf_dispatch_ask_run(d);
}

void hf_dispatcher_bypass_state(struct hf_dispatcher *d, bool is_bypassing)
{
    if (d->delivered_index < hf_state_queued_index(d->state))
        d->delivered_index = hf_state_queued_index(d->state);
    hf_turns_flush_reads(d); /* none may wait for the next database, which can be older */
    d->is_bypassing = is_bypassing;
    d->wakes_awaiting = true;
    hf_dispatcher_on_role(d);
}

const struct hf_state *hf_dispatcher_state(const struct hf_dispatcher *d)
{
    return d->state;
}

uint32_t hf_dispatcher_unready(const struct hf_dispatcher *d)
{
    struct hf_node_status *status = d->status ? d->status(d->status_data) : NULL;
    uint32_t unready = status ? status->unready : 0;

    hf_free(status);
    return unready;
}
