/* long_read.c: long-running reads, such as all elements of a large collection, all keys, or a very large union.
 *
 * Every read starts on the state thread. A read that exceeds TRIAL_NS is abandoned and restarted on a separate thread,
 * which shares the store with the state thread in turns: if the state thread is waiting, the read pauses after SLICE_NS
 * (store/pause.h). Other work is therefore delayed by at most one slice. If its data changes during a pause, the read
 * restarts. After RESTARTS_MAX restarts it runs without pauses and blocks other work, because it would never finish on
 * keys that are written continuously.
 *
 * A client's read with a large reply also becomes a long read while too many such replies are on their way to the loop
 * thread, which alone can count them in maxmemory-clients.
 *
 * Only one long read runs at a time, which bounds the memory for unfinished replies. The replies of a lane stay in
 * order: a read that follows a long read in its lane is repeated after it, because it may have seen an older state. For
 * the same reason, a finished long read passes through the queue of the state thread once more, so that everything
 * queued before it returns first.
 *
 *     state thread --(too long)--> list --> reader thread --(done)--> queue of the state thread --> reply */
#include "apply/internal.h"

#include "base/assert.h"
#include "command/realm.h"

#include <string.h>

#define TRIAL_NS     1000000u
#define SLICE_NS     500000u
#define RESTARTS_MAX 3u
#define ASKED_EACH   8u /* the clock costs more than a lookup in the cache */
#define STEP_NS      20u

#define LARGE_REPLY_BYTES     (16u << 10)
#define UNDELIVERED_BYTES_MAX (64u << 20)

/* One run of a read. */
struct run {
    struct hf_pauses pauses;
    struct hf_reader_turn turn;
    struct hf_state *st;
    struct hf_state_read *req;
    uint64_t ends_ns; /* of the trial, or the slice */
    unsigned n_asked;
    bool is_long, has_left; /* the store */
};

/* In its turn. The read may leave in the midst of a command for another database or realm. */
static void leave_store(struct run *r)
{
    if (r->has_left)
        return;
    r->has_left = true;
    r->req->index = hf_store_meta(r->st->store)->applied_index;
    hf_store_end_pauses(r->st->store, &r->pauses);
    (void)hf_store_enter(r->st->store, 0);
    hf_store_select(r->st->store, 0);
    if (r->is_long)
        r->st->longs.is_inside = false;
}

static bool enter_realm(struct hf_store *s, struct hf_state_read *req)
{
    const char *error = hf_realm_refusal(s, req->realm, false);

    if (error != NULL)
        hf_reply_error(&req->reply, error);
    else
        (void)hf_store_enter(s, req->realm);
    return error == NULL;
}

/* False: it was told to end. */
static bool run_read(struct run *r, bool has_notes, uint64_t now_ms)
{
    struct hf_state *st = r->st;
    struct hf_state_read *req = r->req;
    struct hf_read_ctx cx = {.store = st->store,
                             .clock_ms = req->clock_ms,
                             .shown_clock_ms = req->clock_ms,
                             .seed = req->seed,
                             .status = req->status,
                             .may_wait = req->may_wait,
                             .turn = &r->turn,
                             .bytes_max = atomic_load_explicit(&st->reply_bytes_max, memory_order_relaxed)};

    if (cx.shown_clock_ms == 0)
        cx.shown_clock_ms = req->shown_clock_ms ? req->shown_clock_ms : state_guess_clock_ms(st, now_ms);
    hf_buf_take_spare(&req->reply.buf, req->spare);
    hf_store_begin_pauses(st->store, &r->pauses, has_notes);
    if (req->realm == 0 || enter_realm(st->store, req))
        req->command->read(&cx, &req->args, &req->reply);
    if (r->pauses.is_over || r->turn.is_over || atomic_load(&st->monitor.has_interrupted)) {
        hf_reply_free(&req->reply);
        return false;
    }
    if (cx.is_too_long) {
        hf_reply_free(&req->reply);
        hf_reply_errorf(&req->reply,
                        "ERR the reply is longer than %zu bytes, the limit of client-output-buffer-limit; read it in "
                        "parts, for example with SCAN, HSCAN or LRANGE",
                        cx.bytes_max);
    }
    req->needs_tick = cx.needs_tick;
    req->needs_write = cx.needs_write;
    if (cx.needs_tick || cx.needs_write)
        req->reply.buf.len = 0;
    hf_counter_add(st->stats.reads, 1);
    if (cx.hits != 0)
        hf_counter_add(st->stats.hits, cx.hits);
    if (cx.misses != 0)
        hf_counter_add(st->stats.misses, cx.misses);
    return true;
}

/* ---- on the state's thread ------------------------------------------------------------------------- */

static bool end_trial(struct run *r)
{
    r->turn.is_over = true;
    return false;
}

static bool trial_may_go_on(struct hf_pauses *p)
{
    struct run *r = HF_CONTAINER_OF(p, struct run, pauses);

    if (r->req->is_bounded)
        return true;
    if (r->st->reads_take_long)
        return end_trial(r);
    if (++r->n_asked == 2) /* a read of one row needs no clock */
        r->ends_ns = r->st->env->boot_ns(r->st->env) + TRIAL_NS;
    return r->n_asked % ASKED_EACH != 0 || r->st->env->boot_ns(r->st->env) < r->ends_ns || end_trial(r);
}

static bool trial_has_all(struct hf_reader_turn *t, uint64_t n_steps)
{
    struct run *r = HF_CONTAINER_OF(t, struct run, turn);

    return n_steps * STEP_NS < TRIAL_NS || end_trial(r);
}

/* Returns false, and frees the reply, if there is no room for it. */
static bool admit_reply(struct long_reads *t, struct hf_state_read *req)
{
    if (req->reply.buf.len < LARGE_REPLY_BYTES)
        return true;
    if (req->lane != NULL && atomic_load(&t->undelivered_bytes) >= UNDELIVERED_BYTES_MAX) {
        hf_reply_free(&req->reply);
        return false;
    }
    atomic_fetch_add(&t->undelivered_bytes, req->reply.buf.len);
    return true;
}

void long_reads_try(struct hf_state *st, struct hf_state_read *req, uint64_t now_ms)
{
    struct run r = {.pauses = {.may_go_on = trial_may_go_on}, .turn = {.has_all = trial_has_all}, .st = st, .req = req};

    if (req->phase != HF_READ_NEW) /* it has only come to be answered */
        return;
    if (!run_read(&r, false, now_ms) || !admit_reply(&st->longs, req))
        req->phase = HF_READ_LONG;
    leave_store(&r);
}

void long_reads_take_turn(struct hf_state *st)
{
    struct long_reads *t = &st->longs;

    atomic_fetch_sub(&t->n_jobs, 1);
    if (!t->has_turn) {
        hf_turns_take(&t->turns);
        t->turn_ns = 0;
    }
    t->has_turn = true;
}

/* One turn is for all jobs that are there, as far as they are done in a slice: with a turn for each, short ones would
 * come faster than they get their turns. */
void long_reads_give_turn(struct hf_state *st)
{
    struct long_reads *t = &st->longs;

    if (hf_turns_is_wanted(&t->turns) && atomic_load(&t->n_jobs) != 0) {
        uint64_t now_ns = st->env->boot_ns(st->env);

        t->turn_ns = t->turn_ns != 0 ? t->turn_ns : now_ns;
        if (now_ns - t->turn_ns < SLICE_NS)
            return;
    }
    t->has_turn = false;
    hf_turns_give(&t->turns);
}

void long_reads_leave(struct hf_state *st)
{
    st->longs.must_leave = true;
    while (st->longs.is_inside)
        hf_turns_give_to_another(&st->longs.turns);
    st->longs.must_leave = false;
}

/* ---- on the thread of long reads ------------------------------------------------------------------- */

static bool is_unwanted(struct hf_state *st)
{
    return st->longs.must_leave || st->is_stopped || atomic_load(&st->longs.is_closing);
}

static bool slice_may_go_on(struct hf_pauses *p)
{
    struct run *r = HF_CONTAINER_OF(p, struct run, pauses);
    struct hf_state *st = r->st;
    struct hf_env *env = st->env;

    if (!hf_turns_is_wanted(&st->longs.turns) || env->boot_ns(env) < r->ends_ns)
        return true;
    hf_store_pause(st->store, p);
    hf_turns_give(&st->longs.turns);
    hf_turns_take(&st->longs.turns);
    r->ends_ns = env->boot_ns(env) + SLICE_NS;
    r->turn.is_over = !hf_store_resume(st->store, p) || is_unwanted(st);
    return !r->turn.is_over;
}

static bool whole_may_go_on(struct hf_pauses *p)
{
    struct run *r = HF_CONTAINER_OF(p, struct run, pauses);

    r->turn.is_over = atomic_load(&r->st->longs.is_closing);
    return !r->turn.is_over;
}

static bool long_has_all(struct hf_reader_turn *t, uint64_t n_steps)
{
    struct run *r = HF_CONTAINER_OF(t, struct run, turn);

    (void)n_steps;
    leave_store(r);
    hf_turns_give(&r->st->longs.turns);
    return true;
}

/* In its turn, before and after. */
static bool attempt(struct hf_state *st, struct hf_state_read *req, bool has_pauses)
{
    uint64_t now_ns = st->env->boot_ns(st->env);
    struct run r = {.pauses = {.may_go_on = has_pauses ? slice_may_go_on : whole_may_go_on},
                    .turn = {.has_all = long_has_all},
                    .st = st,
                    .req = req,
                    .ends_ns = now_ns + SLICE_NS,
                    .is_long = true};
    bool is_done;

    st->longs.is_inside = true;
    hf_monitor_attach(&st->monitor);
    is_done = run_read(&r, has_pauses, now_ns / 1000000);
    req->tried_ns += st->env->boot_ns(st->env) - now_ns;
    hf_monitor_attach(NULL);
    if (r.has_left)
        hf_turns_take(&st->longs.turns);
    leave_store(&r);
    return is_done;
}

static void run_long(struct hf_job *job)
{
    struct hf_state *st = job->data;
    struct hf_state_read *req = st->longs.running;
    bool is_done = false;

    hf_turns_take(&st->longs.turns);
    for (unsigned n = 0; !is_done && !is_unwanted(st); n++) {
        is_done = attempt(st, req, n < RESTARTS_MAX);
        if (is_done)
            break;
        hf_counter_add(st->stats.restarts, 1);
        hf_turns_give(&st->longs.turns);
        hf_turns_take(&st->longs.turns);
    }
    /* What a broken store has told must not become a reply: the state's thread will find the error. */
    is_done = is_done && st->store && hf_store_error(st->store, NULL) == 0;
    hf_turns_give(&st->longs.turns);
    req->phase = is_done ? HF_READ_DONE : HF_READ_FAILED;
}

/* ---- on the loop ----------------------------------------------------------------------------------- */

static void run_next(struct hf_state *st)
{
    struct long_reads *t = &st->longs;

    for (t->running = t->first; t->running && t->running->phase != HF_READ_LONG;)
        t->running = t->running->next;
    if (t->running)
        st->env->executor_submit(st->env, t->executor, &t->job);
}

static void done_long(struct hf_job *job)
{
    struct hf_state *st = job->data;
    struct hf_state_read *req = st->longs.running;

    st->longs.running = NULL;
    if (atomic_load(&st->longs.is_closing))
        return;
    state_queue_read(st, req);
    run_next(st);
}

static void answer(struct hf_state_read *req, bool is_done)
{
    req->is_failed = !is_done;
    if (!is_done)
        hf_reply_free(&req->reply);
    req->cb(req);
}

static void leave_list(struct long_reads *t, struct hf_state_read *req)
{
    struct hf_state_read **at = &t->first, *before = NULL;

    while (*at != req) {
        before = *at;
        at = &before->next;
    }
    *at = req->next;
    if (t->last == req)
        t->last = before;
}

/* It is answered, and those behind it are asked again: before it, since its answer may bring the next of the lane. */
static void finish(struct hf_state *st, struct hf_state_read *req, bool is_done)
{
    bool may_ask = is_done && !atomic_load(&st->longs.is_closing);
    struct hf_state_read *behind = req->behind, *next;

    leave_list(&st->longs, req);
    for (struct hf_state_read *at = behind; at && may_ask; at = next) {
        next = at->next;
        state_queue_read(st, at);
    }
    answer(req, is_done);
    for (; behind && !may_ask; behind = next) {
        next = behind->next;
        answer(behind, false);
    }
}

/* The last of its lane that is not answered. */
static struct hf_state_read *find_before(const struct hf_state *st, const struct hf_state_read *req)
{
    struct hf_state_read *before = NULL;

    for (struct hf_state_read *at = st->longs.first; at && req->lane; at = at->next)
        if (at->lane == req->lane)
            before = at;
    return before;
}

static void put_behind(struct hf_state_read *before, struct hf_state_read *req)
{
    struct hf_state_read **at = &before->behind;

    while (*at)
        at = &(*at)->next;
    hf_reply_free(&req->reply);
    req->next = NULL;
    req->phase = HF_READ_NEW;
    *at = req;
}

static void add_long(struct hf_state *st, struct hf_state_read *req)
{
    struct long_reads *t = &st->longs;

    req->next = req->behind = NULL;
    if (t->last)
        t->last->next = req;
    else
        t->first = req;
    t->last = req;
    hf_counter_add(st->stats.long_reads, 1);
    if (!t->running)
        run_next(st);
}

void long_reads_deliver(struct hf_state *st, struct hf_state_read *req, bool is_done)
{
    bool is_long = req->phase == HF_READ_LONG;
    struct hf_state_read *before;

    req->is_queued = false;
    if (req->on_tried)
        req->on_tried(req, is_long);
    if (req->phase == HF_READ_DONE || req->phase == HF_READ_FAILED) {
        finish(st, req, is_done && req->phase == HF_READ_DONE);
        return;
    }
    if (req->reply.buf.len >= LARGE_REPLY_BYTES)
        atomic_fetch_sub(&st->longs.undelivered_bytes, req->reply.buf.len);
    before = st->longs.first ? find_before(st, req) : NULL;
    if (!is_done || ((is_long || before) && atomic_load(&st->longs.is_closing)))
        answer(req, false);
    else if (before)
        put_behind(before, req);
    else if (is_long)
        add_long(st, req);
    else
        answer(req, true);
}

int long_reads_open(struct hf_state *st)
{
    struct long_reads *t = &st->longs;

    hf_turns_init(&t->turns);
    atomic_init(&t->is_closing, false);
    t->job = (struct hf_job){.data = st, .run = run_long, .done = done_long};
    return st->env->executor_open(st->env, "hf-reader", &t->executor);
}

void long_reads_close(struct hf_state *st)
{
    struct hf_state_read *next;

    atomic_store(&st->longs.is_closing, true);
    st->env->executor_close(st->env, st->longs.executor);
    for (struct hf_state_read *req = st->longs.first; req; req = next) {
        next = req->next;
        if (!req->is_queued)
            finish(st, req, false);
    }
}

void long_reads_free(struct hf_state *st)
{
    HF_ASSERT(!st->longs.first);
    hf_turns_free(&st->longs.turns);
}
