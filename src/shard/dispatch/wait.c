/* wait.c: commands that wait for a key to get something: BLPOP and its kin, XREAD and XREADGROUP with BLOCK.
 *
 * Those that take something stand in line at the leader, wherever their clients are: one line for each key, in the
 * order in which the commands came to the cluster. A waiter first looks whether there is something (without a place in
 * the log), and then waits for the feed to say that its key has got more. Then the leader proposes the command for the
 * first in the line. When there is nothing after all, it waits on, at its old place.
 *
 *   LOOKING    the state's thread is asked whether there is something
 *   WAITING    there was nothing
 *   TAKING     the command is in the log, or on its way there
 *   CHECKING   its time is up: a last look, by a leader that is confirmed
 *
 * A waiter that was called while it was busy tries again. One that ends passes on every call that it has not used: it
 * may have failed, or taken from another of its keys.
 *
 * A key that gets another type is no error for a command that already waits, except for XREADGROUP. But the command
 * itself does not know that it has waited, so after WRONGTYPE a look decides whether the error counts.
 *
 * Who comes stands behind all that are in line, and leaves to them what it finds. When the leader changes, all go back
 * to where they came from and stand in line at the next one, in the order of their tickets. They keep their numbers:
 * who asks again under the same number finds what was taken for it (types/take.c). So no outcome is ever unknown.
 * Because they need a moment to arrive, a new leader gives away nothing before LINE_OPENS_MS.
 *
 * XREAD takes nothing: it waits at the node of its client, and reads again when its stream has got more. It runs twice
 * before it waits, since entries may have come before it stood in line. While the node's state is bypassed there is no
 * feed, and it asks the leader each POLL_MS. */
#include "base/assert.h"
#include "base/crashpoint.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/carrier.h"
#include "command/feed.h"
#include "command/metrics.h"
#include "command/ops.h"
#include "dispatch/internal.h"

#include <string.h>

#define LINE_OPENS_MS 100u
#define RETRY_MS      10u
#define POLL_MS       100u
#define READY_MS_MAX  3600000u /* of ready_timer; a look then sets it again */
/* Numbers that one command takes along to the leader, to be forgotten there. */
#define KNOWN_MAX 32u

enum waiter_state { AWAY = 0, LOOKING, WAITING, TAKING, CHECKING };

/* A place in the line of one key. */
struct spot {
    struct hf_waiter *waiter;
    struct line *line;
    struct spot *before, *behind;
    bool is_called; /* others in this line rely on the waiter to take what the key has */
};

struct line {
    struct line *next; /* in its bucket */
    struct spot *first, *last;
    uint32_t hash;
    unsigned database;
    size_t key_len;
    uint8_t key[];
};

struct hf_waiter {
    struct hf_dispatcher *d;
    struct hf_dispatch_req *req;
    struct hf_waiter *before, *behind; /* of all that stand in line here, the latest ticket first */
    const struct hf_command *row;      /* of the command itself, whatever carries it */
    struct hf_args args;               /* its words */
    unsigned database;
    struct hf_waits waits;
    enum waiter_state state;
    bool is_in_line;
    bool is_called;    /* a key got something while it was busy */
    bool is_over;      /* its time is up, or the client left: nothing is the answer now */
    bool is_uncertain; /* a leader that is gone may have taken something for it ... */
    bool is_alone;     /* ... and no other one has said what became of it */
    bool has_waited;   /* it has found nothing before, at this leader */
    bool has_looked_twice;
    bool has_stood; /* in line at some leader: from then on its ticket decides */
    enum hf_unblock unblocked;
    uint64_t ticket, deadline_ms; /* the latter 0 = it waits for ever */
    uint64_t session, seq;
    struct hf_buf known, header;
    struct hf_slice *words; /* HF_COMMAND_WAIT, the header and the words of the request */
    struct hf_buf ids;      /* XREAD: those that its words point to now */
    struct spot *spots;
    uint32_t n_spots;
    struct hf_timer timer, ready_timer; /* the latter with waits.is_timed */
    union {
        struct hf_state_read look;
        struct hf_propose_req take;
        struct hf_gate gate;
    } op;
};

static void look(struct hf_waiter *w);
static void take(struct hf_waiter *w);

static uint64_t now_ms(const struct hf_dispatcher *d)
{
    return d->env->boot_ms(d->env);
}

/* ---- lines --------------------------------------------------------------------------------------- */

#define LINES_MIN 64u

static uint32_t hash_of(unsigned database, struct hf_slice key)
{
    return hf_crc32c(database + 1, key.ptr, key.len);
}

static struct line **find_line(struct hf_dispatcher *d, unsigned database, struct hf_slice key)
{
    uint32_t hash = hash_of(database, key);
    struct line **at = &d->lines.buckets[hash & d->lines.mask];

    while (*at && ((*at)->hash != hash || (*at)->database != database ||
                   !hf_slice_eq(hf_slice((*at)->key, (*at)->key_len), key)))
        at = &(*at)->next;
    return at;
}

static void grow_lines(struct hf_dispatcher *d)
{
    uint32_t n_old = d->lines.buckets ? d->lines.mask + 1 : 0, n = n_old ? 2 * n_old : LINES_MIN;
    struct line **old = d->lines.buckets;

    d->lines.buckets = hf_calloc(n, sizeof(struct line *));
    d->lines.mask = n - 1;
    for (uint32_t i = 0; i < n_old; i++) {
        for (struct line *line = old[i], *next; line; line = next) {
            struct line **at = &d->lines.buckets[line->hash & d->lines.mask];

            next = line->next;
            line->next = *at;
            *at = line;
        }
    }
    hf_free(old);
}

static struct line *open_line(struct hf_dispatcher *d, unsigned database, struct hf_slice key)
{
    struct line **at, *line;

    if (d->lines.buckets == NULL || d->lines.n > d->lines.mask)
        grow_lines(d);
    at = find_line(d, database, key);
    line = *at;
    if (line != NULL)
        return line;
    line = hf_calloc(1, sizeof *line + key.len);
    line->hash = hash_of(database, key);
    line->database = database;
    line->key_len = key.len;
    if (key.len != 0)
        memcpy(line->key, key.ptr, key.len);
    *at = line;
    d->lines.n++;
    return line;
}

static void close_line(struct hf_dispatcher *d, struct line *line)
{
    struct line **at = find_line(d, line->database, hf_slice(line->key, line->key_len));

    *at = line->next;
    d->lines.n--;
    hf_free(line);
}

/* Tickets are readings of the cluster's clock, and a node can be some milliseconds behind with it. So the ticket of one
 * that comes for the first time says nothing against those that are in line already. */
static void get_behind(struct hf_waiter *w, const struct line *line)
{
    if (!w->has_stood && line->last && line->last->waiter->ticket > w->ticket)
        w->ticket = line->last->waiter->ticket;
}

/* Behind all whose ticket is as low. */
static void join_line(struct spot *spot)
{
    struct line *line = spot->line;

    spot->before = line->last;
    while (spot->before && spot->before->waiter->ticket > spot->waiter->ticket)
        spot->before = spot->before->before;
    spot->behind = spot->before ? spot->before->behind : line->first;
    *(spot->before ? &spot->before->behind : &line->first) = spot;
    *(spot->behind ? &spot->behind->before : &line->last) = spot;
}

static void join_lines(struct hf_waiter *w)
{
    struct hf_dispatcher *d = w->d;
    uint32_t n = 0;

    for (uint32_t i = 0; hf_command_next_key(w->row, &w->args, &i);)
        n++;
    if (w->waits.keys_max != 0 && n > w->waits.keys_max)
        n = w->waits.keys_max;
    w->spots = hf_calloc(n + 1, sizeof w->spots[0]);
    for (uint32_t i = 0; w->n_spots < n && hf_command_next_key(w->row, &w->args, &i);) {
        struct spot *spot = &w->spots[w->n_spots++];

        spot->waiter = w;
        spot->line = open_line(d, w->database, w->args.at[i]);
        get_behind(w, spot->line);
    }
    for (uint32_t i = 0; i < w->n_spots; i++)
        join_line(&w->spots[i]);
    w->has_stood = true;
    w->is_in_line = true;
    w->behind = d->waiters;
    while (w->behind && w->behind->ticket > w->ticket) {
        w->before = w->behind;
        w->behind = w->behind->behind;
    }
    *(w->before ? &w->before->behind : &d->waiters) = w;
    if (w->behind)
        w->behind->before = w;
    hf_gauge_set(d->waiting_gauge, ++d->n_waiting);
    if (d->n_waiting == 1)
        hf_dispatch_update_wants(d);
}

static void leave_lines(struct hf_waiter *w)
{
    struct hf_dispatcher *d = w->d;

    d->env->timer_stop(d->env, &w->timer);
    d->env->timer_stop(d->env, &w->ready_timer);
    if (!w->is_in_line)
        return;
    for (uint32_t i = 0; i < w->n_spots; i++) {
        struct spot *spot = &w->spots[i];
        struct line *line = spot->line;

        *(spot->before ? &spot->before->behind : &line->first) = spot->behind;
        *(spot->behind ? &spot->behind->before : &line->last) = spot->before;
        if (line->first == NULL)
            close_line(d, line);
    }
    hf_free(w->spots);
    w->spots = NULL;
    w->n_spots = 0;
    w->is_in_line = false;
    *(w->before ? &w->before->behind : &d->waiters) = w->behind;
    if (w->behind)
        w->behind->before = w->before;
    w->before = w->behind = NULL;
    hf_gauge_set(d->waiting_gauge, --d->n_waiting);
    if (d->waiters == NULL)
        hf_dispatch_update_wants(d);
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

static void call_later(struct hf_waiter *w)
{
    w->is_called = true;
    retry_soon(w->d);
}

static void read_again(struct hf_waiter *w)
{
    w->state = AWAY;
    w->is_called = false;
    hf_dispatch_read_again(w->req);
}

/* There may be something for this one. */
static void call(struct hf_waiter *w)
{
    if (w->state != WAITING) {
        w->is_called = true;
    } else if (w->row->flags & HF_CMD_READ) {
        read_again(w);
    } else if (is_line_open(w->d)) {
        take(w);
    } else {
        call_later(w);
    }
}

/* What the command waits for. */
static enum hf_type type_for(const struct hf_waiter *w)
{
    enum hf_command_group group = w->row->doc.group;

    return group == HF_GROUP_LIST ? HF_TYPE_LIST : group == HF_GROUP_SORTED_SET ? HF_TYPE_ZSET : HF_TYPE_STREAM;
}

/* NULL: anything may have happened. XREADGROUP also fails when its stream is deleted, replaced or has expired. */
static bool is_for(const struct hf_waiter *w, const struct hf_change *change)
{
    return change == NULL || change->after == type_for(w) ||
           (w->row->op == HF_OP_XREADGROUP && (change->before == HF_TYPE_STREAM || change->has_expired));
}

/* Calls n waiters of each type, as many as there are elements; a stream is for everybody. */
static void call_line(struct line *line, uint64_t n, const struct hf_change *change)
{
    uint64_t n_lists = n, n_sorted_sets = n;

    for (struct spot *spot = line->first, *next; spot; spot = next) {
        struct hf_waiter *w = spot->waiter;
        uint64_t *n_left = type_for(w) == HF_TYPE_LIST ? &n_lists : &n_sorted_sets;

        next = spot->behind;
        while (next && next->waiter == w) /* it names the key twice, and the call may end it */
            next = next->behind;
        if (!is_for(w, change))
            continue;
        if (!w->waits.is_shared) {
            if (*n_left == 0)
                continue;
            --*n_left;
        }
        spot->is_called = true;
        call(w);
    }
}

/* The first other waiter of the same type that is idle. Failing that a busy one, which will try again. */
static struct spot *find_next(const struct hf_waiter *w, const struct line *line)
{
    struct spot *busy = NULL;

    for (struct spot *spot = line->first; spot; spot = spot->behind) {
        if (spot->waiter == w || type_for(spot->waiter) != type_for(w))
            continue;
        if (spot->waiter->state == WAITING)
            return spot;
        busy = busy ? busy : spot;
    }
    return busy;
}

/* A reply names the key first, unless the command waits for one key only. */
static bool has_taken_from(const struct hf_waiter *w, const struct line *line)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&w->req->reply.buf));
    enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(&in);

    if (tag != HF_REPLY_ARRAY)
        return tag == HF_REPLY_BULK;
    (void)hf_read_u32(&in);
    (void)hf_read_u8(&in);
    return hf_slice_eq(hf_read_slice(&in), hf_slice(line->key, line->key_len));
}

/* What it was called for and has not taken is there for the next one. */
static void pass_on(struct hf_waiter *w, void (*wake)(struct hf_waiter *next))
{
    for (uint32_t i = 0; i < w->n_spots && !w->waits.is_shared; i++) {
        const struct spot *own = &w->spots[i];
        bool is_left = w->is_called || (own->is_called && !has_taken_from(w, own->line));
        struct spot *next = is_left ? find_next(w, own->line) : NULL;

        if (next == NULL)
            continue;
        next->is_called = true;
        wake(next->waiter);
    }
}

static void on_lines_timer(struct hf_timer *timer)
{
    struct hf_dispatcher *d = timer->data;
    struct hf_waiter *w = d->waiters;

    /* The first in line is the last here. */
    while (w && w->behind)
        w = w->behind;
    for (struct hf_waiter *next; w; w = next) {
        next = w->before;
        if (w->is_called && w->state == WAITING)
            call(w);
    }
}

static void call_all(struct hf_dispatcher *d, bool is_everywhere, unsigned database)
{
    for (uint32_t i = 0; d->lines.buckets && i <= d->lines.mask; i++)
        for (struct line *line = d->lines.buckets[i], *next; line; line = next) {
            next = line->next;
            if (is_everywhere || line->database == database)
                call_line(line, 1, NULL);
        }
}

void hf_dispatch_waits_on_feed(struct hf_dispatcher *d, struct hf_slice records)
{
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    uint64_t index = 0;

    while (d->waiters && hf_feed_next(&in, &index, &r)) {
        const struct line *line;

        if (r.kind == HF_FEED_GAP)
            call_all(d, true, 0);
        else if (r.kind == HF_FEED_KEY && r.change.is_all)
            call_all(d, false, r.change.database);
        /* What one of a group reads is for nobody else: those that wait would wake each other for ever. */
        if (r.kind != HF_FEED_KEY || r.change.is_all || r.op == HF_OP_XREADGROUP)
            continue;
        line = *find_line(d, r.change.database, r.change.key);
        if (line)
            call_line((struct line *)line, r.change.items, &r.change);
    }
}

/* ---- what was taken ------------------------------------------------------------------------------ */

struct hf_taken {
    struct hf_dispatch_req req; /* first: the lane releases the block by it. HF_COMMAND_GIVE_BACK */
    struct hf_dispatcher *d;
    uint64_t seq;
    struct hf_slice words[];
};

static void on_returned(struct hf_dispatch_req *req)
{
    struct hf_taken *t = HF_CONTAINER_OF(req, struct hf_taken, req);
    struct hf_dispatcher *d = t->d;
    bool is_done = hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) != HF_REPLY_ERROR;

    hf_reply_free(&req->reply);
    if (is_done || d->is_stopped || d->is_closed)
        hf_free(t);
    else
        hf_lane_submit(d->gifts, req); /* no leader, or nobody knows: twice does no harm */
}

static struct hf_taken *take_note(const struct hf_waiter *w)
{
    struct hf_dispatcher *d = w->d;
    uint32_t n = w->req->args.n + 2;
    size_t bytes = 0;
    struct hf_taken *t;
    uint8_t *at;

    for (uint32_t i = 1; i < n; i++)
        bytes += w->words[i].len;
    t = hf_calloc(1, sizeof *t + n * sizeof t->words[0] + bytes);
    at = (uint8_t *)(t->words + n);
    for (uint32_t i = 1; i < n; i++) {
        if (w->words[i].len != 0)
            memcpy(at, w->words[i].ptr, w->words[i].len);
        t->words[i] = hf_slice(at, w->words[i].len);
        at += w->words[i].len;
    }
    t->words[0] = hf_slice_str(HF_COMMAND_GIVE_BACK);
    t->d = d;
    t->seq = w->seq;
    t->req.command = d->give_back;
    t->req.args = (struct hf_args){.at = t->words, .n = n};
    t->req.cb = on_returned;
    return t;
}

void hf_taken_arrived(struct hf_taken *t)
{
    hf_crash_point("wait-confirmed");
    hf_buf_put_u64(&t->d->known, t->seq);
    hf_free(t);
}

void hf_taken_return(struct hf_taken *t)
{
    struct hf_dispatcher *d = t->d;

    if (d->is_stopped || d->is_closed) {
        hf_free(t);
        return;
    }
    if (d->gifts == NULL)
        d->gifts = hf_lane_open(d);
    hf_lane_submit(d->gifts, &t->req);
}

/* ---- the end ------------------------------------------------------------------------------------- */

/* The others leave something behind that others find: a list, or a consumer with something pending. */
static bool takes_away(uint16_t op)
{
    return op == HF_OP_BLPOP || op == HF_OP_BRPOP || op == HF_OP_BLMPOP || op == HF_OP_BZPOPMIN ||
           op == HF_OP_BZPOPMAX || op == HF_OP_BZMPOP;
}

/* What it has taken goes back when its client is gone. When that has it, the number is not needed any more, which the
 * next commands tell the leader. */
static void settle(struct hf_dispatcher *d, const struct hf_waiter *w, bool has_something)
{
    if (!has_something) /* the numbers that it took along may not have come into the log */
        hf_buf_put(&d->known, w->known.data, w->known.len);
    if (w->row->flags & HF_CMD_READ)
        return;
    if ((w->req->lane->is_closed && (has_something || w->is_uncertain)) || (w->is_alone && takes_away(w->row->op)))
        hf_taken_return(take_note(w));
    else if (has_something && takes_away(w->row->op))
        w->req->taken = take_note(w);
    else if (has_something || w->is_uncertain)
        hf_buf_put_u64(&d->known, w->seq);
}

static bool is_nothing(struct hf_slice flat)
{
    enum hf_reply_tag tag = hf_reply_first_tag(flat);

    return tag == HF_REPLY_NULL || tag == HF_REPLY_NULL_ARRAY;
}

void hf_dispatch_end_wait(struct hf_dispatch_req *req, int outcome)
{
    struct hf_waiter *w = req->waiter;
    struct hf_slice flat = hf_buf_slice(&req->reply.buf);
    bool has_something = flat.len != 0 && !is_nothing(flat) && hf_reply_first_tag(flat) != HF_REPLY_ERROR;

    if (w == NULL)
        return;
    HF_ASSERT(w->state == AWAY);
    leave_lines(w);
    req->started_ns = w->d->env->boot_ns(w->d->env); /* to wait is no work */
    if (!req->lane->is_remote) {
        struct hf_dispatcher *d = w->d;

        w->is_alone = w->is_uncertain && (w->is_alone || outcome != OUTCOME_RAN);
        settle(d, w, has_something);
        if (w->is_alone) { /* what was taken away goes back, unless this node ends first */
            req->reply.buf.len = 0;
            hf_reply_error(&req->reply,
                           "UNKNOWN outcome: the leader was lost while it executed the command, and there was "
                           "no other one to ask; it may have been executed");
        }
        if (w->unblocked == HF_UNBLOCK_ERROR && is_nothing(flat)) {
            req->reply.buf.len = 0;
            hf_reply_error(&req->reply, "UNBLOCKED client unblocked via CLIENT UNBLOCK");
        }
        d->n_blocked--;
    }
    hf_dispatch_free_waiter(req);
}

void hf_dispatch_free_waiter(struct hf_dispatch_req *req)
{
    struct hf_waiter *w = req->waiter;

    if (w == NULL)
        return;
    leave_lines(w);
    hf_buf_free(&w->known);
    hf_buf_free(&w->header);
    hf_buf_free(&w->ids);
    hf_free(w->words);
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
    pass_on(w, wake);
    hf_dispatch_landed(req);
    hf_dispatch_finish(req, OUTCOME_RAN);
}

static void finish(struct hf_waiter *w)
{
    finish_and(w, call);
}

/* The caller may be in a loop over waiters, so no other one may end now. */
static void refuse(struct hf_waiter *w)
{
    finish_and(w, call_later);
}

/* This node does not lead any more: the next leader is asked. To refuse a command of another node's client says that
 * nothing was done for it; where that is not certain, it gets an answer without anything in it (hf_dispatch_is_open).
 */
static void go_back(struct hf_waiter *w)
{
    struct hf_dispatch_req *req = w->req;

    w->state = AWAY;
    leave_lines(w);
    hf_reply_free(&req->reply);
    hf_dispatch_landed(req);
    if (req->lane->is_remote && w->is_uncertain) {
        hf_reply_push(&req->reply, 0);
        hf_dispatch_finish(req, OUTCOME_RAN);
    } else {
        hf_dispatch_return(req);
    }
}

bool hf_dispatch_is_open(const struct hf_dispatch_req *req)
{
    return req->waiter && req->command->flags & HF_CMD_WRITE &&
           hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) == HF_REPLY_PUSH;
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
        go_back(w);
        return;
    }
    w->state = AWAY;
    hf_dispatch_landed(w->req);
    hf_dispatch_finish_error(w->req, OUTCOME_REJECTED, HF_DISPATCH_STOPPING);
}

/* There was nothing. */
static void wait_on(struct hf_waiter *w)
{
    w->has_waited = true;
    for (uint32_t i = 0; i < w->n_spots && !w->is_called; i++)
        w->spots[i].is_called = false;
    if (w->d->is_stopped) {
        turn_away(w);
    } else if (!(w->row->flags & HF_CMD_READ) && !is_leading(w)) {
        go_back(w);
    } else if (w->is_called && !w->is_over) {
        w->is_called = false;
        w->state = WAITING;
        call(w);
    } else if (w->is_over) {
        finish(w);
    } else {
        w->state = WAITING;
    }
}

/* ---- looking and taking -------------------------------------------------------------------------- */

/* Who stands in line for this key before w, and waits: what is there is promised to those who are being served, and
 * what comes next is not for w. */
static struct spot *find_earlier(const struct hf_waiter *w, uint64_t key)
{
    struct spot *spot;

    if (key == 0 || key > w->n_spots || w->waits.is_shared)
        return NULL;
    for (spot = w->spots[key - 1].line->first; spot->waiter != w; spot = spot->behind)
        if (spot->waiter->state == WAITING && type_for(spot->waiter) == type_for(w))
            return spot;
    return NULL;
}

static void on_looked(struct hf_state_read *read)
{
    struct hf_waiter *w = read->data;
    struct hf_reader in = hf_reader(hf_buf_slice(&read->reply.buf));
    uint64_t key = read->needs_tick ? HF_READY_ANYWAY : hf_read_u8(&in) == HF_REPLY_INT ? hf_read_u64(&in) : 0;
    bool fails = key < HF_READY_WRONG_TYPE && (key & HF_READY_FAILS);
    uint64_t ready_in_ms = hf_read_u8(&in) == HF_REPLY_INT ? hf_read_u64(&in) : 0;
    struct spot *earlier;

    hf_reply_free(&read->reply);
    if (w->d->is_bypassing && !w->d->is_stopped) {
        if (w->row->flags & HF_CMD_READ)
            read_again(w);
        else
            go_back(w);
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
    if (key == 0 && ready_in_ms != 0)
        w->d->env->timer_start(w->d->env, &w->ready_timer, ready_in_ms < READY_MS_MAX ? ready_in_ms : READY_MS_MAX);
    w->state = WAITING;
    earlier = w->is_called ? NULL : find_earlier(w, key);
    if (earlier) { /* in case that nobody has called it */
        earlier->is_called = true;
        call(earlier->waiter);
    }
    /* Before the line opens there may be enough for both, and only the log can tell. */
    if (key != 0 && (!earlier || (w->is_over && !w->req->lane->is_closed && !is_line_open(w->d)))) {
        w->is_called = false;
        if (key <= w->n_spots)
            w->spots[key - 1].is_called = true;
        call(w);
    } else {
        wait_on(w);
    }
}

static void look(struct hf_waiter *w)
{
    struct hf_state_read *read = &w->op.look;
    uint64_t term;

    if (w->d->is_stopped) {
        turn_away(w);
        return;
    }
    w->state = LOOKING;
    memset(read, 0, sizeof *read);
    read->data = w;
    read->cb = on_looked;
    read->command = w->d->look;
    read->shown_clock_ms = hf_propose_cluster_clock(w->d->proposer, &term);
    read->args = (struct hf_args){.at = w->words + 1, .n = w->req->args.n + 1};
    hf_state_read(w->d->state, read);
}

/* If the reply is WRONGTYPE and the command has waited, it stays in req->reply until on_looked has decided. */
static bool look_at_wrong_type(struct hf_waiter *w)
{
    const char *word = hf_error_word_of(hf_buf_slice(&w->req->reply.buf));

    if (!w->has_waited || w->d->is_bypassing || w->row->op == HF_OP_XREADGROUP || word == NULL ||
        strcmp(word, "WRONGTYPE") != 0)
        return false;
    look(w);
    return true;
}

static void on_taken(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_waiter *w = op->data;

    switch (fate) {
    case HF_FATE_APPLIED:
        w->req->index = op->index;
        if (is_nothing(reply)) {
            if (w->waits.is_timed && !w->is_over)
                look(w);
            else
                wait_on(w);
            return;
        }
        hf_crash_point("wait-taken");
        hf_buf_put(&w->req->reply.buf, reply.ptr, reply.len);
        if (!look_at_wrong_type(w))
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
            call_later(w);
            return;
        }
        break;
    case HF_FATE_REFUSED:
        break;
    }
    go_back(w);
}

/* What goes to the leader before the words: with the numbers that nobody needs any more. */
static void write_header(struct hf_waiter *w)
{
    struct hf_dispatcher *d = w->d;
    uint64_t now = now_ms(d);
    struct hf_wait_header header = {.ticket = w->ticket,
                                    .session = w->session,
                                    .seq = w->seq,
                                    .is_uncertain = w->is_uncertain,
                                    .has_stood = w->has_stood};

    if (w->session == d->session && w->known.len == 0 && d->known.len != 0) {
        size_t n = d->known.len < KNOWN_MAX * 8 ? d->known.len : KNOWN_MAX * 8;

        hf_buf_put(&w->known, d->known.data, n);
        hf_buf_consume(&d->known, n);
    }
    if (w->deadline_ms != 0)
        header.timeout_ms = w->deadline_ms > now ? w->deadline_ms - now : 1;
    header.known = hf_buf_slice(&w->known);
    w->header.len = 0;
    hf_wait_header_put(&w->header, &header);
    w->words[0] = hf_slice_str(HF_COMMAND_WAIT);
    w->words[1] = hf_buf_slice(&w->header);
}

static void take(struct hf_waiter *w)
{
    struct hf_dispatcher *d = w->d;
    struct hf_args words = {.at = w->words, .n = w->req->args.n + 2};
    int rc;

    /* What may have been taken for it already is its own. */
    if (!w->is_uncertain && w->req->user && hf_dispatch_is_barred(d)) {
        w->state = WAITING;
        call_later(w);
        return;
    }
    if (!w->is_uncertain && hf_dispatch_is_refused(w->req)) {
        refuse(w);
        return;
    }
    hf_crash_point("wait-called");
    write_header(w);
    if (hf_command_plan(d->take, &d->plan, &words) != 0) {
        hf_buf_put(&w->req->reply.buf, d->plan.refusal.buf.data, d->plan.refusal.buf.len);
        refuse(w);
        return;
    }
    memset(&w->op.take, 0, sizeof w->op.take);
    w->op.take.data = w;
    w->op.take.cb = on_taken;
    w->is_called = false;
    rc = hf_propose(d->proposer, &w->op.take, &d->plan);
    if (rc == 0) {
        w->state = TAKING;
        hf_crash_point("wait-submitted");
    } else if (rc == HF_E_NOT_LEADER && !is_leading(w)) {
        go_back(w);
    } else if (rc == HF_E_BUSY || rc == HF_E_NOT_LEADER) { /* the latter: a handover failed just now */
        w->state = WAITING;
        call_later(w);
    } else {
        hf_reply_error(&w->req->reply, "ERR the command is too large for the log; it was not executed");
        refuse(w);
    }
}

/* ---- time is up ---------------------------------------------------------------------------------- */

static void on_checked(struct hf_gate *gate, int rc)
{
    struct hf_waiter *w = gate->data;

    if (rc == 0)
        look(w);
    else
        go_back(w);
}

/* It may have been served by a later leader already: only one that is confirmed can say that there is nothing. */
static void end_soon(struct hf_waiter *w)
{
    w->is_over = true;
    if (w->state != WAITING)
        return;
    if (w->row->flags & HF_CMD_READ || w->req->lane->is_closed) {
        finish(w);
        return;
    }
    w->state = CHECKING;
    memset(&w->op.gate, 0, sizeof w->op.gate);
    w->op.gate.data = w;
    w->op.gate.cb = on_checked;
    hf_consensus_gate(w->d->consensus, &w->op.gate);
}

static void on_timer(struct hf_timer *timer)
{
    end_soon(timer->data);
}

/* A waiter that is busy looks again by itself. */
static void on_ready_timer(struct hf_timer *timer)
{
    struct hf_waiter *w = timer->data;

    if (w->state == WAITING && w->row->flags & HF_CMD_READ)
        read_again(w);
    else if (w->state == WAITING)
        look(w);
}

static void start_timer(struct hf_waiter *w)
{
    uint64_t now = now_ms(w->d);

    if (w->deadline_ms != 0)
        w->d->env->timer_start(w->d->env, &w->timer, w->deadline_ms > now ? w->deadline_ms - now : 0);
}

/* ---- the beginning ------------------------------------------------------------------------------- */

/* The command itself, without what carries it into another database. */
static const struct hf_command *unwrap(const struct hf_dispatch_req *req, struct hf_args *args, unsigned *database)
{
    struct hf_carrier carrier;

    *args = req->args;
    *database = 0;
    if (req->command->special != HF_SPECIAL_NONE || !hf_slice_is(args->at[0], req->command->name))
        return NULL;
    if (!hf_slice_is(args->at[0], HF_COMMAND_IN) && !hf_slice_is(args->at[0], HF_COMMAND_IN_READ))
        return req->command;
    if (args->n < 3 || !hf_carrier_parse(args->at[1], &carrier))
        return NULL;
    *database = carrier.database;
    *args = (struct hf_args){.at = args->at + 2, .n = args->n - 2};
    return hf_command_find(args->at[0]);
}

static struct hf_waiter *new_waiter(struct hf_dispatch_req *req)
{
    struct hf_waits waits;
    struct hf_waiter *w;
    unsigned database;
    struct hf_args args;
    const struct hf_command *row = unwrap(req, &args, &database);

    if (row == NULL || row->waits == NULL || !row->waits(&args, &waits))
        return NULL;
    w = hf_calloc(1, sizeof *w);
    w->d = req->lane->d;
    w->req = req;
    w->row = row;
    w->args = args;
    w->database = database;
    w->waits = waits;
    w->timer.data = w;
    w->timer.cb = on_timer;
    w->ready_timer.data = w;
    w->ready_timer.cb = on_ready_timer;
    w->words = hf_calloc(req->args.n + 2, sizeof w->words[0]);
    memcpy(w->words + 2, req->args.at, req->args.n * sizeof w->words[0]);
    req->waiter = w;
    return w;
}

void hf_dispatch_note_wait(struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = req->lane->d;
    const struct hf_command *row = req->counts_as ? req->counts_as : req->command;
    /* One of another node's client that takes something has a header (hf_dispatch_take_wait). */
    bool is_here = !req->lane->is_remote || row->flags & HF_CMD_READ;
    struct hf_waiter *w = row->waits && is_here ? new_waiter(req) : NULL;
    uint64_t term;

    if (w == NULL)
        return;
    w->ticket = (uint64_t)hf_propose_cluster_clock(d->proposer, &term);
    w->deadline_ms = w->waits.timeout_ms != 0 ? now_ms(d) + (uint64_t)w->waits.timeout_ms : 0;
    w->session = d->session;
    w->seq = ++d->last_seq;
    if (!req->lane->is_remote)
        d->n_blocked++;
}

bool hf_dispatch_take_wait(struct hf_dispatch_req *req, struct hf_slice bytes)
{
    struct hf_dispatcher *d = req->lane->d;
    struct hf_wait_header header;
    struct hf_waiter *w = new_waiter(req);

    if (w == NULL || !hf_wait_header_read(bytes, &header))
        return false;
    w->ticket = header.ticket;
    w->deadline_ms = header.timeout_ms != 0 ? now_ms(d) + header.timeout_ms : 0;
    w->session = header.session;
    w->seq = header.seq;
    w->is_uncertain = header.is_uncertain;
    w->has_stood = header.has_stood;
    hf_buf_put(&w->known, header.known.ptr, header.known.len);
    return true;
}

void hf_dispatch_start_wait(struct hf_dispatch_req *req)
{
    struct hf_waiter *w = req->waiter;

    w->is_called = w->has_waited = false;
    write_header(w);
    join_lines(w);
    start_timer(w);
    if (w->is_uncertain && !w->d->is_stopped) /* there may be nothing now, and something under its number */
        take(w);
    else
        look(w);
}

struct hf_args hf_dispatch_wait_words(struct hf_dispatch_req *req)
{
    write_header(req->waiter);
    req->waiter->has_stood = true; /* should it come back */
    return (struct hf_args){.at = req->waiter->words, .n = req->args.n + 2};
}

void hf_dispatch_lose_wait(struct hf_dispatch_req *req)
{
    req->waiter->is_uncertain = true;
}

/* ---- XREAD --------------------------------------------------------------------------------------- */

/* The ids behind which it goes on take the place of those that it was sent with. */
static void set_ids(struct hf_waiter *w, struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);
    uint32_t n;
    size_t at = 0;

    (void)hf_read_u8(&in);
    n = hf_read_u32(&in);
    if (w->ids.len != 0 || n >= w->args.n)
        return;
    hf_buf_put(&w->ids, flat.ptr, flat.len);
    in = hf_reader(hf_buf_slice(&w->ids));
    (void)hf_read_bytes(&in, 5);
    for (; at < n; at++) {
        (void)hf_read_u8(&in);
        w->args.at[w->args.n - n + at] = hf_read_slice(&in);
    }
    memcpy(w->words + 2, w->req->args.at, w->req->args.n * sizeof w->words[0]);
}

bool hf_dispatch_wait_to_read(struct hf_dispatch_req *req)
{
    struct hf_waiter *w = req->waiter;
    struct hf_slice flat = hf_buf_slice(&req->reply.buf);

    if (w == NULL || !(w->row->flags & HF_CMD_READ) || req->lane->is_remote) /* that node does the waiting */
        return false;
    if (hf_reply_first_tag(flat) != HF_REPLY_PUSH)
        return look_at_wrong_type(w);
    w->has_waited = true;
    set_ids(w, flat);
    req->reply.buf.len = 0;
    if (req->lane->is_closed || w->is_over || w->d->is_stopped) {
        hf_reply_null_array(&req->reply);
        return false;
    }
    if (!w->is_in_line) {
        /* From here on it is this node's own. */
        req->lane->kind = KIND_LOCAL;
        req->lane->node_id = 0;
        join_lines(w);
        start_timer(w);
    }
    if (w->d->is_bypassing) {
        w->state = WAITING;
        w->d->env->timer_start(w->d->env, &w->ready_timer, POLL_MS);
    } else if (!w->has_looked_twice || w->is_called) {
        w->has_looked_twice = true;
        read_again(w);
    } else {
        w->state = WAITING;
    }
    return true;
}

void hf_dispatch_leave_lines(struct hf_dispatch_req *req)
{
    if (req->waiter == NULL)
        return;
    leave_lines(req->waiter);
    req->waiter->has_looked_twice = false;
}

/* ---- leaving ------------------------------------------------------------------------------------- */

static void on_left(struct hf_proxy_call *call, enum hf_proxy_outcome outcome, struct hf_slice reply)
{
    (void)outcome;
    (void)reply;
    hf_free(call);
}

/* The leader that has the client's command is told. */
static void leave_leader(struct hf_dispatcher *d, const struct hf_lane *lane)
{
    struct hf_link *link = hf_consensus_proxy_link(d->consensus, lane->node_id);
    struct hf_slice word = hf_slice_str(HF_COMMAND_LEAVE);
    struct hf_proxy_call *call = hf_calloc(1, sizeof *call);

    call->cb = on_left;
    if (link == NULL || hf_proxy_send(d->proxy, link, lane->id, lane->term, &(struct hf_args){&word, 1}, call) != 0)
        hf_free(call); /* its time will be up some day; what it takes until then comes back */
}

void hf_dispatch_leave(struct hf_lane *lane)
{
    struct hf_dispatch_req *req = lane->blocked;

    if (req == NULL)
        return;
    if (lane->kind == KIND_FORWARDED)
        leave_leader(lane->d, lane);
    else
        end_soon(req->waiter);
}

bool hf_lane_is_blocked(const struct hf_lane *lane)
{
    return lane->blocked != NULL || (lane->waiting.first && lane->waiting.first->waiter);
}

bool hf_lane_unblock(struct hf_lane *lane, enum hf_unblock how)
{
    struct hf_dispatch_req *req = lane->blocked ? lane->blocked : lane->waiting.first;

    if (req == NULL || req->waiter == NULL || req->waiter->unblocked != HF_UNBLOCK_NOT)
        return false;
    req->waiter->unblocked = how;
    if (lane->blocked) {
        hf_dispatch_leave(lane);
    } else { /* it waits for a leader */
        req->waiter->is_over = req->waiter->is_alone = true;
        hf_dispatch_leave_queue(lane, req);
        hf_reply_null_array(&req->reply);
        hf_dispatch_finish(req, OUTCOME_RAN);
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
    for (struct hf_waiter *w = d->waiters, *next; w; w = next) {
        next = w->behind;
        if (w->state == WAITING && !w->is_uncertain && hf_dispatch_is_refused(w->req))
            refuse(w);
    }
}

void hf_dispatch_waits_on_role(struct hf_dispatcher *d)
{
    bool leads = hf_dispatch_leads(d);
    uint64_t term = hf_consensus_term(d->consensus);

    if (leads && d->lines.term != term)
        d->lines.opens_ms = now_ms(d) + LINE_OPENS_MS;
    if (leads)
        d->lines.term = term;
    for (struct hf_waiter *w = d->waiters, *next; w; w = next) {
        next = w->behind;
        if (w->state == WAITING && !(w->row->flags & HF_CMD_READ) && !is_leading(w))
            go_back(w);
    }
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
    for (struct hf_waiter *w = d->waiters, *next; w; w = next) {
        next = w->behind;
        if (w->state != WAITING)
            continue;
        turn_away(w);
    }
}

void hf_dispatch_waits_free(struct hf_dispatcher *d)
{
    d->env->timer_stop(d->env, &d->lines.timer);
    HF_ASSERT(d->lines.n == 0);
    hf_free(d->lines.buckets);
    hf_buf_free(&d->known);
}
