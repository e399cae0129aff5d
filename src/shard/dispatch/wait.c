/* wait.c: the life of a blocking command; wait.h gives the overview.
 *
 * A key that changes its type is not an error for a command that is already waiting, except for XREADGROUP. The command
 * itself does not know that it has waited, so after WRONGTYPE a look decides whether the error applies. */
#include "dispatch/wait.h"

#include "base/assert.h"
#include "base/crashpoint.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/metrics.h"
#include "command/ops.h"

#include <string.h>

#define LINE_OPENS_MS 100u
#define RETRY_MS      10u
#define READY_MS_MAX  3600000u /* of ready_timer; a look then sets it again */
/* The most sequence numbers that one command takes to the leader, to be forgotten there. */
#define KNOWN_MAX 32u
#define TAKES_MIN 2u /* in flight, however full the window is */
/* The replies to all takes in flight can arrive in one callback, in which their waiters leave a line for each key. */
#define TAKING_WORDS_MAX 32768u

static void look(struct hf_waiter *w);
static void take(struct hf_waiter *w);
static void end_soon(struct hf_waiter *w);

static uint64_t now_ms(const struct hf_dispatcher *d)
{
    return d->env->boot_ms(d->env);
}

/* ---- calling ------------------------------------------------------------------------------------- */

static bool is_line_open(const struct hf_dispatcher *d)
{
    return now_ms(d) >= d->lines.opens_ms;
}

static void retry_soon(struct hf_dispatcher *d)
{
    uint64_t now = now_ms(d);

    if (!hf_timer_is_active(&d->lines.timer))
        d->env->timer_start(d->env, &d->lines.timer, d->lines.opens_ms > now ? d->lines.opens_ms - now : RETRY_MS);
}

void hf_waiter_call_later(struct hf_waiter *w)
{
    w->is_called = true;
    retry_soon(w->d);
}

void hf_waiter_read_again(struct hf_waiter *w)
{
    w->state = AWAY;
    w->is_called = false;
    hf_dispatch_read_again(w->req);
}

static void call_now(struct hf_waiter *w)
{
    if (w->req->command->flags & HF_CMD_READ)
        hf_waiter_read_again(w);
    else if (is_line_open(w->d))
        take(w);
    else
        hf_waiter_call_later(w);
}

/* The waiters of one user must not fill more than the window of the log. */
static bool may_take(const struct hf_waiter *w)
{
    const struct sharer *s = w->req->lane->turn.sharer;

    return s->takes.n < TAKES_MIN || w->req->command->flags & HF_CMD_READ ||
           (s->n_taking_words < TAKING_WORDS_MAX && hf_window_has_room(&w->d->turns.window, &s->takes));
}

/* Returns true if the idle waiter continues in on_chore. */
static bool defer(struct hf_waiter *w, bool is_call)
{
    if (is_call && !may_take(w))
        hf_chore_append(w->d, &w->chore, hf_waiters_account(w->chore.realm));
    else if (!hf_chore_defer(w->d, &w->chore, hf_waiters_account(w->chore.realm), CHORE_ITEMS + w->req->args.n))
        return false;
    w->state = DEFERRED;
    return true;
}

static bool is_looking_long(const struct hf_waiter *w)
{
    return w->state == LOOKING && !w->waits.is_shared &&
           (w->n_spots > SMALL_WORDS_MAX || !hf_list_is_empty(&w->req->lane->turn.sharer->readers));
}

void hf_waiter_call(struct hf_waiter *w)
{
    /* Its place in the backlog must be that of the call. Later calls then also wait for its look. */
    if (!w->is_called && (w->state == DEFERRED || is_looking_long(w))) {
        hf_chore_cancel(w->d, &w->chore);
        hf_chore_append(w->d, &w->chore, hf_waiters_account(w->chore.realm));
    }
    if (w->state != WAITING || defer(w, true))
        w->is_called = true;
    else
        call_now(w);
}

void hf_waiter_rouse(struct hf_waiter *w, bool is_call)
{
    if (w->state == WAITING && !w->d->is_stopped) {
        w->state = DEFERRED;
        hf_chore_append(w->d, &w->chore, hf_waiters_account(w->chore.realm));
    }
    w->must_look = true;
    w->is_called |= is_call;
}

static void on_lines_timer(struct hf_timer *timer)
{
    struct hf_dispatcher *d = timer->data;

    HF_LIST_EACH_SAFE (struct hf_waiter, w, &d->waiters, in_waiters)
        if (w->is_called && w->state == WAITING)
            hf_waiter_call(w);
}

/* ---- the end ------------------------------------------------------------------------------------- */

static bool is_nothing(struct hf_slice flat)
{
    enum hf_reply_tag tag = hf_reply_first_tag(flat);

    return tag == HF_REPLY_NULL || tag == HF_REPLY_NULL_ARRAY;
}

void hf_dispatch_end_wait(struct hf_dispatch_req *req, enum end end)
{
    struct hf_waiter *w = req->waiter;
    struct hf_slice flat = hf_buf_slice(&req->reply.buf);
    bool has_something = flat.len != 0 && !is_nothing(flat) && hf_reply_first_tag(flat) != HF_REPLY_ERROR;

    HF_ASSERT(w->state == AWAY);
    hf_waiter_leave_lines(w);
    req->started_ns = w->d->env->boot_ns(w->d->env); /* to wait is no work */
    if (!req->lane->is_remote) {
        struct hf_dispatcher *d = w->d;

        w->is_alone = w->is_uncertain && (w->is_alone || end != END_RAN);
        hf_waiter_settle(d, w, has_something);
        if (w->is_alone) /* what was taken away goes back, unless this node ends first */
            hf_dispatch_set_cause(req, HF_CAUSE_WAIT_LOST);
        else if (w->unblocked == HF_UNBLOCK_ERROR && (is_nothing(flat) || hf_dispatch_is_of_topics(req))) {
            req->reply.buf.len = 0;
            hf_reply_error(&req->reply, "UNBLOCKED client unblocked via CLIENT UNBLOCK");
        }
        d->home->n_blocked--;
    }
    hf_buf_free(&w->known);
    hf_buf_free(&w->encoded);
    hf_waiter_restore_ids(w);
    hf_free(w);
    req->waiter = NULL;
}

/* With the reply in req->reply, or with nothing. */
static void finish_and(struct hf_waiter *w, void (*wake)(struct hf_waiter *next))
{
    struct hf_dispatch_req *req = w->req;

    if (req->reply.buf.len == 0)
        hf_reply_null_array(&req->reply);
    w->state = AWAY;
    hf_waiter_pass_on(w, wake);
    hf_dispatch_landed(req);
    hf_dispatch_finish(req, END_RAN);
}

static void finish(struct hf_waiter *w)
{
    finish_and(w, hf_waiter_call);
}

/* The caller may be in a loop over waiters, so no other one may end now. */
static void refuse(struct hf_waiter *w)
{
    finish_and(w, hf_waiter_call_later);
}

/* This node does not lead any more: the next leader is asked. To refuse a command of another node's client says that
 * nothing was done for it; where that is not certain, it gets an answer without anything in it (hf_dispatch_is_open).
 */
void hf_waiter_go_back(struct hf_waiter *w)
{
    struct hf_dispatch_req *req = w->req;

    w->state = AWAY;
    hf_waiter_leave_lines(w);
    hf_reply_free(&req->reply);
    hf_dispatch_landed(req);
    if (req->lane->is_remote && w->is_uncertain) {
        hf_reply_push(&req->reply, 0);
        hf_dispatch_finish(req, END_RAN);
    } else {
        hf_dispatch_return(req);
    }
}

bool hf_dispatch_is_open(const struct hf_dispatch_req *req)
{
    return req->waiter && req->command->flags & HF_CMD_WRITE &&
           hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) == HF_REPLY_PUSH;
}

bool hf_dispatch_is_uncertain(const struct hf_dispatch_req *req)
{
    return req->waiter && req->waiter->is_uncertain;
}

static bool is_leading(const struct hf_waiter *w)
{
    const struct hf_dispatcher *d = w->d;

    return hf_dispatch_leads(d) && hf_consensus_term(d->consensus) == w->req->lane->term;
}

/* The node stops. */
static void turn_away(struct hf_waiter *w)
{
    if (w->req->lane->is_remote) {
        hf_waiter_go_back(w);
        return;
    }
    w->state = AWAY;
    hf_dispatch_landed(w->req);
    hf_dispatch_fail(w->req, HF_CAUSE_STOPPING);
}

/* There was nothing. */
static void wait_on(struct hf_waiter *w)
{
    w->has_waited = true;
    for (uint32_t i = 0; i < w->n_spots && !w->is_called; i++)
        w->spots[i].is_called = false;
    if (!w->d->is_stopped && hf_waiter_leave_if_foreign(w))
        return;
    if (w->d->is_stopped) {
        turn_away(w);
    } else if (!(w->req->command->flags & HF_CMD_READ) && !is_leading(w)) {
        hf_waiter_go_back(w);
    } else if (w->is_called && !w->is_over) {
        w->is_called = false;
        w->state = WAITING;
        hf_waiter_call(w);
    } else if (w->is_over && (w->is_confirmed || w->req->command->flags & HF_CMD_READ)) {
        finish(w);
    } else {
        w->state = WAITING;
        if (w->is_over) /* the timeout has expired during a look at a state that may be outdated */
            end_soon(w);
        else if (w->must_look)
            hf_waiter_rouse(w, false);
    }
}

/* ---- looking and taking -------------------------------------------------------------------------- */

static void on_looked(struct hf_state_read *read)
{
    struct hf_waiter *w = ((struct hf_dispatch_req *)read->data)->waiter;
    struct hf_reader in = hf_reader(hf_buf_slice(&read->reply.buf));
    uint64_t key = read->needs_tick ? HF_READY_ANYWAY : hf_read_u8(&in) == HF_REPLY_INT ? hf_read_u64(&in) : 0;
    bool fails = key < HF_READY_WRONG_TYPE && (key & HF_READY_FAILS);
    uint64_t ready_in_ms = hf_read_u8(&in) == HF_REPLY_INT ? hf_read_u64(&in) : 0;
    struct spot *earlier;

    if (w->req->turn.is_long)
        hf_turns_end_long_read(w->req);
    hf_reply_free(&read->reply);
    if (w->d->is_bypassing && !w->d->is_stopped) {
        if (w->req->command->flags & HF_CMD_READ)
            hf_waiter_read_again(w);
        else
            hf_waiter_go_back(w);
        return;
    }
    if (read->is_failed || w->d->is_stopped) {
        turn_away(w);
        return;
    }
    if (fails && w->req->reply.buf.len != 0) { /* the WRONGTYPE counts */
        finish(w);
        return;
    }
    w->req->reply.buf.len = 0;
    if (w->is_uncertain && w->is_called) /* only the log shows what became of its last attempt */
        key = HF_READY_ANYWAY;
    else if (key == HF_READY_WRONG_TYPE)
        key = w->has_waited ? 0 : HF_READY_ANYWAY;
    else if (fails)
        key = w->has_waited ? key - HF_READY_FAILS : HF_READY_ANYWAY;
    if (ready_in_ms != 0 && hf_waiter_claims_first(w))
        w->d->env->timer_start(w->d->env, &w->ready_timer, ready_in_ms < READY_MS_MAX ? ready_in_ms : READY_MS_MAX);
    w->state = WAITING;
    earlier = w->is_called ? NULL : hf_waiter_find_earlier(w, key);
    if (earlier) { /* in case that nobody has called it */
        earlier->is_called = true;
        hf_waiter_call(earlier->waiter);
    }
    /* There may be enough for both, so only the log can justify a null reply. */
    if (key != 0 && (!earlier || (w->is_over && !w->req->lane->is_closed))) {
        w->is_called = false;
        if (key <= w->n_spots)
            w->spots[key - 1].is_called = true;
        hf_waiter_call(w);
    } else {
        wait_on(w);
    }
}

static void look(struct hf_waiter *w)
{
    struct hf_state_read *read = &w->req->op.read;
    uint64_t term;

    if (w->d->is_stopped) {
        turn_away(w);
        return;
    }
    w->state = LOOKING;
    w->must_look = false;
    memset(read, 0, sizeof *read);
    read->data = w->req;
    read->cb = on_looked;
    read->command = w->d->look;
    read->shown_clock_ms = hf_propose_cluster_clock(w->d->proposer, &term);
    read->args = hf_dispatch_wrap_wait(w->req, w->d->look, NULL);
    hf_turns_read(w->req);
}

bool hf_waiter_look_at_wrong_type(struct hf_waiter *w)
{
    const char *word = hf_error_word_of(hf_buf_slice(&w->req->reply.buf));

    if (!w->has_waited || w->d->is_bypassing || w->req->command->op == HF_OP_XREADGROUP || word == NULL ||
        strcmp(word, "WRONGTYPE") != 0)
        return false;
    look(w);
    return true;
}

static void on_taken(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_waiter *w = op->data;
    struct load *takes = &w->req->lane->turn.sharer->takes;

    *takes = (struct load){takes->n - 1, takes->bytes - op->bytes, takes->work_ns - op->turn.work_ns};
    w->req->lane->turn.sharer->n_taking_words -= w->req->args.n;
    switch (fate) {
    case HF_FATE_APPLIED:
        w->req->index = op->index;
        w->is_confirmed = true;
        if (is_nothing(reply)) {
            if (w->waits.is_timed && !w->is_over)
                look(w);
            else
                wait_on(w);
            return;
        }
        hf_crash_point("wait-taken");
        hf_buf_put(&w->req->reply.buf, reply.ptr, reply.len);
        if (!hf_waiter_look_at_wrong_type(w))
            finish(w);
        return;
    case HF_FATE_UNKNOWN:
        w->is_uncertain = true;
        if (w->d->is_stopped) {
            turn_away(w);
            return;
        }
        if (is_leading(w)) { /* it takes long: asking again finds what becomes of it */
            w->state = WAITING;
            hf_waiter_call_later(w);
            return;
        }
        break;
    case HF_FATE_REFUSED:
        break;
    }
    hf_waiter_go_back(w);
}

/* What goes to the leader before the words: with the numbers that nobody needs any more. */
static void update_header(struct hf_waiter *w)
{
    struct hf_dispatcher *d = w->d;
    uint64_t now = now_ms(d);

    if (w->header.session == d->session && w->known.len == 0 && d->known.len != 0 &&
        w->req->command->flags & HF_CMD_WRITE) {
        size_t n = d->known.len < KNOWN_MAX * 8 ? d->known.len : KNOWN_MAX * 8;

        hf_buf_put(&w->known, d->known.data, n);
        hf_buf_consume(&d->known, n);
    }
    if (w->deadline_ms != 0)
        w->header.timeout_ms = w->deadline_ms > now ? w->deadline_ms - now : 1;
    w->header.ticket = w->ticket;
    w->header.is_uncertain = w->is_uncertain;
    w->header.has_stood = w->has_stood;
    w->header.known = hf_buf_slice(&w->known);
}

struct hf_args hf_waiter_wrap(struct hf_waiter *w, const struct hf_command *wrapper)
{
    w->encoded.len = 0;
    hf_wait_header_put(&w->encoded, &w->header);
    return hf_dispatch_wrap_wait(w->req, wrapper, &w->encoded);
}

static void take(struct hf_waiter *w)
{
    struct hf_dispatcher *d = w->d;
    struct hf_args words;
    int rc;

    if (hf_waiter_leave_if_foreign(w))
        return;
    /* What may have been taken for it already is its own, but only in the shard that owns the key. */
    if (hf_dispatch_may_map_change(d) ||
        (!w->is_uncertain && ((w->req->user && hf_dispatch_is_barred(d)) || hf_dispatcher_is_paused(d)))) {
        w->state = WAITING;
        hf_waiter_call_later(w);
        return;
    }
    if (!w->is_uncertain && hf_dispatch_is_refused(w->req)) {
        refuse(w);
        return;
    }
    hf_crash_point("wait-called");
    update_header(w);
    words = hf_waiter_wrap(w, d->take);
    if (hf_command_plan(d->take, &d->plan, &words) != 0) {
        hf_buf_put(&w->req->reply.buf, d->plan.refusal.buf.data, d->plan.refusal.buf.len);
        refuse(w);
        return;
    }
    memset(&w->op.take, 0, sizeof w->op.take);
    w->op.take.data = w;
    w->op.take.cb = on_taken;
    w->op.take.user = hf_dispatch_sender(w->req);
    w->is_called = false;
    rc = hf_turns_propose(w->req, &w->op.take, &d->plan);
    if (rc == 0) {
        struct load *takes = &w->req->lane->turn.sharer->takes;

        *takes = (struct load){takes->n + 1, takes->bytes + w->op.take.bytes, takes->work_ns + w->op.take.turn.work_ns};
        w->req->lane->turn.sharer->n_taking_words += w->req->args.n;
        w->state = TAKING;
        w->must_look = false;
        hf_crash_point("wait-submitted");
    } else if (rc == HF_E_NOT_LEADER && !is_leading(w)) {
        hf_waiter_go_back(w);
    } else if (rc == HF_E_BUSY || rc == HF_E_NOT_LEADER) { /* the latter: a handover failed just now */
        w->state = WAITING;
        hf_waiter_call_later(w);
    } else {
        hf_dispatch_set_cause(w->req, HF_CAUSE_TOO_LARGE_FOR_LOG);
        refuse(w);
    }
}

/* ---- time is up ---------------------------------------------------------------------------------- */

static void on_checked(struct hf_gate *gate, int rc)
{
    struct hf_waiter *w = gate->data;

    w->is_confirmed = rc == 0;
    if (rc == 0)
        look(w);
    else
        hf_waiter_go_back(w);
}

/* It may have been served by a later leader already: only one that is confirmed can say that there is nothing. */
static void end_now(struct hf_waiter *w)
{
    if (hf_dispatch_is_of_topics(w->req) && !w->req->lane->is_closed) {
        hf_waiter_read_again(w);
        return;
    }
    if (w->req->command->flags & HF_CMD_READ || w->req->lane->is_closed) {
        finish(w);
        return;
    }
    w->state = CHECKING;
    memset(&w->op.gate, 0, sizeof w->op.gate);
    w->op.gate.data = w;
    w->op.gate.cb = on_checked;
    hf_consensus_gate(w->d->consensus, &w->op.gate);
}

static void end_soon(struct hf_waiter *w)
{
    w->is_over = true;
    if (w->state == WAITING && !defer(w, false))
        end_now(w);
}

static void on_timer(struct hf_timer *timer)
{
    end_soon(timer->data);
}

/* A read that is busy looks again by itself. */
static void on_ready_timer(struct hf_timer *timer)
{
    struct hf_waiter *w = timer->data;

    if (!(w->req->command->flags & HF_CMD_READ))
        hf_waiter_rouse(w, false);
    else if (w->state == WAITING || w->state == DEFERRED)
        hf_waiter_call(w);
}

void hf_waiter_start_timer(struct hf_waiter *w)
{
    uint64_t now = now_ms(w->d);

    if (w->deadline_ms != 0)
        w->d->env->timer_start(w->d->env, &w->timer, w->deadline_ms > now ? w->deadline_ms - now : 0);
}

/* ---- chores -------------------------------------------------------------------------------------- */

static bool must_go_back(const struct hf_waiter *w)
{
    return hf_dispatch_is_of_topics(w->req) ? hf_waiter_is_misplaced(w)
                                            : !(w->req->command->flags & HF_CMD_READ) && !is_leading(w);
}

/* Does whatever has become due for an idle waiter. Its end can end others, which a loop over waiters does not allow. */
static void attend(struct hf_waiter *w, bool may_end)
{
    if (w->is_swept && hf_waiter_sweep(w))
        w->is_called = true;
    if (must_go_back(w))
        hf_waiter_go_back(w);
    else if (hf_waiter_leave_if_foreign(w))
        return;
    else if (!w->is_uncertain && hf_dispatch_is_refused(w->req))
        refuse(w);
    else if (w->is_called && !w->req->lane->is_closed)
        call_now(w);
    else if (w->is_over && may_end)
        end_now(w);
    else if (w->must_look && may_end)
        look(w);
}

static bool on_chore(struct hf_chore *chore)
{
    struct hf_waiter *w = HF_CONTAINER_OF(chore, struct hf_waiter, chore);

    if (w->state != DEFERRED || (w->is_called && !may_take(w)))
        return false;
    w->state = WAITING;
    attend(w, true);
    return true;
}

void hf_waiter_review(struct hf_waiter *w)
{
    if (w->state == WAITING && !defer(w, false))
        attend(w, false);
    else if (w->state != DEFERRED && w->is_swept && hf_waiter_sweep(w))
        w->is_called = true;
}

/* ---- the beginning ------------------------------------------------------------------------------- */

void hf_dispatch_note_wait(struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = req->lane->d;
    const struct hf_wait_header *sent = req->context.wait;
    const struct hf_command_hook *hook = hf_dispatch_hook(req);
    struct hf_waits waits;
    struct hf_waiter *w;
    bool may_wait;
    uint64_t timeout_ms, term;

    req->context.wait = NULL;
    if (req->lane->is_remote && req->command->flags & HF_CMD_WRITE && sent == NULL)
        return; /* as if its timeout had expired */
    may_wait = req->command->waits && req->command->waits(&req->args, &waits);
    if (!may_wait && !(hook && hook->may_keep))
        return;
    if (!may_wait) /* the waiter only keeps it alone in its lane */
        waits = (struct hf_waits){0};
    w = req->waiter = hf_calloc(1, sizeof *w);
    w->d = d;
    w->req = req;
    w->waits = waits;
    w->is_over = !may_wait;
    w->chore = (struct hf_chore){.run = on_chore, .realm = req->context.carrier.realm};
    w->timer = (struct hf_timer){.data = w, .cb = on_timer};
    w->ready_timer = (struct hf_timer){.data = w, .cb = on_ready_timer};
    if (sent) {
        w->ticket = sent->ticket;
        w->header.session = sent->session;
        w->header.seq = sent->seq;
        w->is_uncertain = sent->is_uncertain;
        w->has_stood = sent->has_stood;
        w->is_sent_to_wait = true;
        hf_buf_put(&w->known, sent->known.ptr, sent->known.len);
    } else {
        w->ticket = (uint64_t)hf_propose_cluster_clock(d->proposer, &term);
        w->header.session = d->session;
        w->header.seq = ++d->home->last_seq;
    }
    timeout_ms = sent ? sent->timeout_ms : (uint64_t)waits.timeout_ms;
    w->deadline_ms = timeout_ms != 0 ? now_ms(d) + timeout_ms : 0;
    if (!req->lane->is_remote)
        d->home->n_blocked++;
}

void hf_dispatch_start_wait(struct hf_dispatch_req *req)
{
    struct hf_waiter *w = req->waiter;

    w->is_called = w->has_waited = w->is_confirmed = false;
    update_header(w);
    hf_waiter_join_lines(w);
    hf_waiter_start_timer(w);
    if (w->is_uncertain && !w->d->is_stopped) /* there may be nothing now, and something under its number */
        take(w);
    else
        look(w);
}

const struct hf_wait_header *hf_dispatch_forward_wait(struct hf_dispatch_req *req)
{
    update_header(req->waiter);
    req->waiter->has_stood = true; /* should it come back */
    return &req->waiter->header;
}

void hf_dispatch_lose_wait(struct hf_dispatch_req *req)
{
    req->waiter->is_uncertain = true;
}

/* ---- leaving ------------------------------------------------------------------------------------- */

void hf_dispatch_leave(struct hf_lane *lane)
{
    struct hf_link *link;

    if (lane->blocked == NULL) { /* the message of another node may arrive together with the command */
        if (lane->waiting.first && lane->waiting.first->waiter)
            lane->waiting.first->waiter->is_over = true;
        return;
    }
    if (lane->kind != KIND_FORWARDED) {
        end_soon(lane->blocked->waiter);
        return;
    }
    /* Without a link the call is lost, and the leader closes its lane. */
    link = hf_dispatch_link(lane->d, lane->node_id);
    if (link)
        (void)hf_proxy_leave(lane->d->proxy, link, lane->id, lane->term);
}

void hf_dispatch_fail_blocked(struct hf_lane *lane, enum hf_cause cause)
{
    struct hf_waiter *w = lane->blocked != NULL ? lane->blocked->waiter : NULL;

    if (w == NULL || (w->state != WAITING && w->state != DEFERRED) || w->is_uncertain)
        return;
    hf_dispatch_set_cause(w->req, cause);
    refuse(w);
}

bool hf_lane_is_blocked(const struct hf_lane *lane)
{
    return lane->blocked != NULL ||
           (lane->waiting.first &&
            (lane->waiting.first->waiter || (lane->is_paused && hf_dispatch_has_client_pause(lane->d->home))));
}

bool hf_lane_unblock(struct hf_lane *lane, enum hf_unblock how)
{
    struct hf_dispatch_req *req = lane->blocked || how == HF_UNBLOCK_STARTED ? lane->blocked : lane->waiting.first;

    if (req == NULL || req->waiter == NULL || req->waiter->unblocked != HF_UNBLOCK_NOT)
        return false;
    if (req->waiter->is_over && hf_dispatch_is_of_topics(req))
        return false;
    req->waiter->unblocked = how;
    if (lane->blocked) {
        hf_dispatch_leave(lane);
    } else { /* it waits for a leader */
        req->waiter->is_over = req->waiter->is_alone = true;
        hf_dispatch_leave_queue(lane, req);
        hf_reply_null_array(&req->reply);
        hf_dispatch_finish(req, END_RAN);
    }
    return true;
}

uint64_t hf_dispatcher_blocked(const struct hf_dispatcher *d)
{
    return d->n_blocked;
}

/* ---- the node ------------------------------------------------------------------------------------ */

void hf_dispatch_look_at_waiters(struct hf_dispatcher *d)
{
    HF_LIST_EACH_SAFE (struct hf_waiter, w, &d->waiters, in_waiters)
        hf_waiter_review(w);
}

void hf_dispatch_waits_on_role(struct hf_dispatcher *d)
{
    bool leads = hf_dispatch_leads(d);
    uint64_t term = hf_dispatch_term(d);

    if (leads && d->lines.term != term)
        d->lines.opens_ms = now_ms(d) + LINE_OPENS_MS;
    if (leads)
        d->lines.term = term;
    HF_LIST_EACH_SAFE (struct hf_waiter, w, &d->waiters, in_waiters)
        if (w->state == WAITING && must_go_back(w))
            hf_waiter_review(w);
}

void hf_dispatch_waits_init(struct hf_dispatcher *d, uint64_t seed)
{
    struct hf_prng prng;

    hf_prng_seed(&prng, seed);
    d->session = HF_SESSION_OF_NODES | hf_prng_next(&prng) >> 2;
    d->lines.timer.data = d;
    d->lines.timer.cb = on_lines_timer;
    d->look = hf_command_internal(hf_slice_str(HF_COMMAND_LOOK));
    d->take = hf_command_internal(hf_slice_str(HF_COMMAND_WAIT));
    d->give_back = hf_command_internal(hf_slice_str(HF_COMMAND_GIVE_BACK));
}

void hf_dispatch_waits_stop(struct hf_dispatcher *d)
{
    HF_LIST_EACH_SAFE (struct hf_waiter, w, &d->waiters, in_waiters) {
        if (w->state == WAITING || w->state == DEFERRED)
            turn_away(w);
    }
}

void hf_dispatch_waits_free(struct hf_dispatcher *d)
{
    d->env->timer_stop(d->env, &d->lines.timer);
    HF_ASSERT(hf_list_is_empty(&d->waiters));
    for (size_t i = 0; i < sizeof d->lines.tables / sizeof d->lines.tables[0]; i++)
        hf_table_free(&d->lines.tables[i]);
    hf_buf_free(&d->known);
}
