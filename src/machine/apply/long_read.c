/* long_read.c: long-running reads, such as all elements of a large collection, all keys, or a very large union.
 *
 * Every read starts on the state thread. A read that exceeds TRIAL_NS is abandoned and restarted on a separate thread,
 * which shares the store with the state thread in turns: if the state thread is waiting, the read pauses after SLICE_NS
 * (store/pause.h). Other work is therefore delayed by at most one slice. If its data changes during a pause, the read
 * restarts. After RESTARTS_MAX restarts it runs without pauses and blocks other work, because it would never finish on
 * keys that are written continuously. The work between two pauses has the limit of steps of the request.
 *
 * A client's read also becomes a long read while the slow reads of its account fill the queue of the state thread.
 * long_queue.c decides which long reads run. */
#include "apply/internal.h"

#include "base/assert.h"
#include "base/util.h"
#include "command/budget.h"
#include "command/realm.h"

#include <string.h>
#include <time.h>

#define TRIAL_NS     1000000u
#define SLICE_NS     500000u
#define RESTARTS_MAX 3u
#define ASKED_EACH   8u /* the clock costs more than a lookup in the cache */
#define STEP_NS      10u
#define TRIAL_STEPS  (2 * TRIAL_NS / STEP_NS) /* for loops that never ask whether they may go on */
#define BRIEF_STEPS  1000u                    /* on the loop */

#define MS_NS UINT64_C(1000000)
/* After a wait for slow writes, a slice is this part of the wait. Otherwise a read would get one slice for each. */
#define WAIT_PARTS   8u
#define SLICE_NS_MAX (50 * MS_NS)
/* A read that keeps others waiting for so much longer than its slice then leaves the store to them for as long. */
#define OVERRUN_NS (10 * MS_NS)
/* A read that has run for this time gives its reader to another account that needs one. */
#define VERY_LONG_NS (50 * MS_NS)

/* The dispatcher limits each account's work in the queue of the state thread, but by estimates. If they are wrong, the
 * account's reads are not tried once they have waited, and its slow ones have run, for this time. */
#define SHARED_PATIENCE_NS (20 * MS_NS)
#define ALONE_PATIENCE_NS  (200 * MS_NS)
#define SHORT_QUEUE_NS     (5 * MS_NS)
#define SLOW_NS            (16u << 10) /* a byte of a reply takes about a nanosecond */

/* One run of a read. */
struct run {
    struct hf_pauses pauses;
    struct hf_reader_turn turn;
    struct hf_state *st;
    struct hf_state_read *req;
    struct long_reader *reader; /* NULL in the trial */
    uint64_t ends_ns;           /* of the trial */
    uint64_t limit_steps;       /* between two pauses; 0 = none */
    uint64_t steps;             /* since the last pause, if there is a limit */
    unsigned n_asked;
    bool is_metered, is_exceeded;
    bool is_unheard;
    bool has_left; /* the store */
};

static uint64_t now_ns(const struct hf_state *st)
{
    return st->env->boot_ns(st->env);
}

static inline void start_meter(struct run *r)
{
    r->is_metered = r->limit_steps != 0;
    if (r->is_metered)
        (void)hf_store_swap_meter(r->st->store, (struct hf_meter){.limit_steps = r->limit_steps});
}

/* Returns false if the limit has ended the read. */
static inline bool stop_meter(struct run *r)
{
    if (r->is_metered) {
        struct hf_meter meter = hf_store_swap_meter(r->st->store, (struct hf_meter){0});

        r->is_exceeded = meter.is_exceeded;
        r->steps = meter.steps;
    }
    r->is_metered = false;
    return !r->is_exceeded;
}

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
    if (r->reader)
        r->st->longs.n_inside--;
}

static void forget_refusal(struct hf_state_read *req)
{
    if (req->claim != NULL)
        req->claim->wanted_bytes = 0;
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
                             .is_guess = req->is_guess,
                             .is_passive = r->is_unheard,
                             .turn = &r->turn,
                             .bytes_max = atomic_load_explicit(&st->reply_bytes_max, memory_order_relaxed)};

    if (cx.shown_clock_ms == 0)
        cx.shown_clock_ms = req->shown_clock_ms ? req->shown_clock_ms : state_guess_clock_ms(st, now_ms);
    hf_buf_take_spare(&req->reply.buf, req->spare);
    forget_refusal(req);
    hf_store_begin_pauses(st->store, &r->pauses, has_notes);
    start_meter(r);
    if (req->realm == 0 || enter_realm(st->store, req))
        req->command->read(&cx, &req->args, &req->reply);
    if ((!stop_meter(r) && !r->reader) || r->pauses.is_over || r->turn.is_over ||
        atomic_load(&st->monitor.has_interrupted)) {
        hf_reply_free(&req->reply);
        return false;
    }
    if (r->is_unheard)
        return !cx.is_too_long;
    if (r->is_exceeded) {
        cx = (struct hf_read_ctx){0};
        hf_reply_free(&req->reply);
        forget_refusal(req);
        hf_reply_over_steps(st->store, req->sender_realm, "", &req->reply);
        hf_counter_add(st->stats.over_steps, 1);
    }
    if (hf_reply_is_refused(&req->reply)) {
        hf_reply_free(&req->reply);
    } else if (cx.is_too_long) {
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
        r->ends_ns = now_ns(r->st) + TRIAL_NS;
    return r->n_asked % ASKED_EACH != 0 || now_ns(r->st) < r->ends_ns || end_trial(r);
}

static bool trial_has_all(struct hf_reader_turn *t, uint64_t n_steps)
{
    struct run *r = HF_CONTAINER_OF(t, struct run, turn);

    return n_steps * STEP_NS < TRIAL_NS ? hf_store_charge(r->st->store, n_steps) : end_trial(r);
}

static bool is_in_the_way(struct hf_state *st, const struct hf_state_read *req, uint64_t queued_ns)
{
    uint64_t waited_ns = now_ns(st) - queued_ns,
             patience_ns = st->longs.is_shared ? SHARED_PATIENCE_NS : ALONE_PATIENCE_NS;

    if (waited_ns < SHORT_QUEUE_NS)
        hf_tally_clear(&st->longs.slow_ns);
    return req->lane != NULL && req->status == NULL && waited_ns > patience_ns &&
           hf_tally_of(&st->longs.slow_ns, req->account) > patience_ns;
}

void long_reads_try(struct hf_state *st, struct hf_state_read *req, uint64_t queued_ns, uint64_t now_ms)
{
    struct run r = {.pauses = {.may_go_on = trial_may_go_on}, .turn = {.has_all = trial_has_all}, .st = st, .req = req};
    uint64_t started_ns, took_ns;
    bool is_done;

    if (req->phase != HF_READ_NEW) /* it has only come to be answered */
        return;
    if (st->longs.slow_ns.total != 0 && is_in_the_way(st, req, queued_ns)) {
        req->phase = HF_READ_LONG;
        return;
    }
    if (!(req->command->categories & HF_CATEGORY_FAST) && req->lane != NULL)
        r.limit_steps = TRIAL_STEPS;
    started_ns = req->on_tried ? now_ns(st) : 0;
    is_done = run_read(&r, false, now_ms);
    took_ns = is_done ? req->reply.buf.len : TRIAL_NS;
    if (!is_done)
        req->phase = HF_READ_LONG;
    leave_store(&r);
    if (req->on_tried)
        took_ns = req->tried_ns = now_ns(st) - started_ns;
    if (took_ns >= SLOW_NS && now_ns(st) - queued_ns >= SHORT_QUEUE_NS)
        hf_tally_add(&st->longs.slow_ns, req->account, (int64_t)took_ns);
}

bool long_reads_try_briefly(struct hf_state *st, struct hf_state_read *req)
{
    struct run r = {.pauses = {.may_go_on = trial_may_go_on}, .turn = {.has_all = trial_has_all}, .st = st, .req = req};

    r.pauses.is_brief = true;
    r.limit_steps = BRIEF_STEPS;
    r.pauses.is_over = !run_read(&r, false, st->env->boot_ms(st->env));
    leave_store(&r);
    return !r.pauses.is_over;
}

static bool inline_may_go_on(struct hf_pauses *p)
{
    return !HF_CONTAINER_OF(p, struct run, pauses)->st->longs.is_closing;
}

static bool inline_has_all(struct hf_reader_turn *t, uint64_t n_steps)
{
    return hf_store_charge(HF_CONTAINER_OF(t, struct run, turn)->st->store, n_steps);
}

uint64_t long_reads_run_within(struct hf_state *st, struct hf_state_read *req, uint64_t limit_steps,
                               enum read_mode mode)
{
    struct run r = {.pauses = {.may_go_on = mode == READ_INLINE ? inline_may_go_on : trial_may_go_on,
                               .is_brief = mode == READ_BRIEF_TRIAL},
                    .turn = {.has_all = inline_has_all},
                    .st = st,
                    .req = req,
                    .limit_steps = limit_steps,
                    .is_unheard = mode != READ_INLINE};

    if (req->shown_clock_ms == 0)
        req->shown_clock_ms = hf_store_log_time_ms(st->store);
    r.pauses.is_over = !run_read(&r, false, 0);
    leave_store(&r);
    /* A reply that is complete is kept, even if its length exceeds the limit. */
    return r.pauses.is_over ? UINT64_MAX : hf_min_u64(1 + r.steps + req->reply.buf.len / HF_BYTES_A_STEP, limit_steps);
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
        t->turn_ns = t->turn_ns != 0 ? t->turn_ns : now_ns(st);
        if (now_ns(st) - t->turn_ns < SLICE_NS)
            return;
    }
    t->has_turn = false;
    hf_turns_give(&t->turns);
}

void long_reads_leave(struct hf_state *st)
{
    st->longs.must_leave = true;
    while (st->longs.n_inside != 0)
        hf_turns_give_to_another(&st->longs.turns);
    st->longs.must_leave = false;
}

/* ---- on a thread for long reads -------------------------------------------------------------------- */

static bool must_end(struct hf_state *st)
{
    return st->longs.must_leave || st->longs.is_closing;
}

static bool is_unwanted(struct hf_state *st)
{
    return st->is_stopped || must_end(st);
}

static bool must_give_way(const struct long_reader *rd)
{
    return rd->is_wanted && now_ns(rd->st) - rd->began_ns >= VERY_LONG_NS;
}

static void take_store(struct long_reader *rd)
{
    struct long_reads *t = &rd->st->longs;
    uint64_t asked_ns = now_ns(rd->st);

    hf_turns_take(&t->turns);
    rd->taken_ns = now_ns(rd->st);
    rd->began_ns += rd->taken_ns - asked_ns;
    rd->slice_ns = (t->n_inside > 1 ? SLICE_NS / t->n_inside : SLICE_NS) +
                   hf_min_u64((rd->taken_ns - asked_ns) / WAIT_PARTS, SLICE_NS_MAX);
}

/* Work that cannot pause is paid for afterwards, so that repeating it gains nothing. */
static void give_store(struct long_reader *rd)
{
    struct hf_state *st = rd->st;
    uint64_t given_ns = now_ns(st), held_ns = given_ns - rd->taken_ns;
    bool must_rest = held_ns > rd->slice_ns + OVERRUN_NS && st->longs.is_shared && hf_turns_is_wanted(&st->longs.turns);

    hf_turns_give(&st->longs.turns);
    while (must_rest && now_ns(st) - given_ns < held_ns && !must_end(st) && !must_give_way(rd))
        nanosleep(&(struct timespec){.tv_nsec = MS_NS}, NULL);
    rd->began_ns += now_ns(st) - given_ns;
}

static bool slice_may_go_on(struct hf_pauses *p)
{
    struct run *r = HF_CONTAINER_OF(p, struct run, pauses);
    struct long_reader *rd = r->reader;
    struct hf_state *st = r->st;

    if (!hf_store_fits(st->store, 0))
        return true; /* the meter ends it, with an error instead of a restart */
    (void)stop_meter(r);
    if ((hf_turns_is_wanted(&st->longs.turns) || rd->is_wanted || st->longs.is_closing) &&
        now_ns(st) - rd->taken_ns >= rd->slice_ns) {
        hf_store_pause(st->store, p);
        give_store(rd);
        take_store(rd);
        r->turn.is_over = !hf_store_resume(st->store, p) || is_unwanted(st) || must_give_way(rd);
    }
    start_meter(r);
    return !r->turn.is_over;
}

static bool whole_may_go_on(struct hf_pauses *p)
{
    struct run *r = HF_CONTAINER_OF(p, struct run, pauses);

    r->turn.is_over = r->st->longs.is_closing;
    return !r->turn.is_over;
}

static bool long_has_all(struct hf_reader_turn *t, uint64_t n_steps)
{
    struct run *r = HF_CONTAINER_OF(t, struct run, turn);

    if (!stop_meter(r))
        return false;
    (void)hf_store_charge(r->st->store, n_steps);
    leave_store(r);
    give_store(r->reader);
    return true;
}

/* In its turn, before and after. */
static bool attempt(struct long_reader *rd, bool has_pauses)
{
    struct hf_state *st = rd->st;
    struct run r = {.pauses = {.may_go_on = has_pauses ? slice_may_go_on : whole_may_go_on},
                    .turn = {.has_all = long_has_all},
                    .st = st,
                    .req = rd->req,
                    .reader = rd,
                    .limit_steps = rd->req->lane != NULL ? hf_budget_steps(st->store, rd->req->sender_realm) : 0};
    bool is_done;

    st->longs.n_inside++;
    hf_monitor_attach(&st->monitor);
    is_done = run_read(&r, has_pauses, now_ns(st) / MS_NS);
    hf_monitor_attach(NULL);
    if (r.has_left)
        take_store(rd);
    leave_store(&r);
    return is_done;
}

void long_reads_run(struct hf_job *job)
{
    struct long_reader *rd = job->data;
    struct hf_state *st = rd->st;
    bool is_done = false;

    rd->began_ns = now_ns(st);
    take_store(rd);
    for (unsigned n = 0; !is_unwanted(st); n++) {
        is_done = attempt(rd, n < RESTARTS_MAX);
        if (is_done || must_give_way(rd))
            break;
        hf_counter_add(st->stats.restarts, 1);
        give_store(rd);
        take_store(rd);
    }
    /* What a broken store has told must not become a reply: the state's thread will find the error. */
    if (is_done && st->store && hf_store_error(st->store, NULL) == 0)
        rd->req->phase = HF_READ_DONE;
    else if (is_done || is_unwanted(st))
        rd->req->phase = HF_READ_FAILED;
    give_store(rd);
    rd->req->tried_ns += now_ns(st) - rd->began_ns;
}
