/* scheduler.c: see scheduler.h. Each queue of timers is a subject of the agenda. Its visit reads the timers that are
 * due into lines, which submit them. A round does not wait for those commands, so a slow line delays no other.
 *
 * The state alone makes a timer fire once. What is kept here only avoids futile attempts, and is dropped with the term.
 *
 * During a step, the lines and the table of firings belong to the state thread. Callbacks only fill the list `ended`,
 * which the next round empties before it reads. A visit therefore either skips a timer, or sees what its last firing
 * has done. */
#include "scheduler/scheduler.h"

#include "acl/tenants.h"
#include "base/assert.h"
#include "base/examples.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/agenda.h"
#include "command/nest.h"
#include "command/placed.h"
#include "command/stored_map.h"
#include "command/timer_ops.h"
#include "sql/audit.h"
#include "timer/timer.h"
#include "topic/place.h"
#include "value/read.h"

/* A changed queue is visited after this time. It is also the least pause of a timer that sets itself again. */
#define SETTLE_MS     4
#define STEP_MS_MIN   2     /* timers that become due within this time share a step */
#define SCAN_PAUSE_MS 2     /* between the steps of a scan */
#define PAUSE_MS      100   /* of a line whose firing has no result */
#define WAITING_MS    1000  /* between the visits of a queue whose slot waits for a split or a recovery */
#define BURST_MS      1000  /* a line may use the rates of this time at once */
#define RETRY_COST_US 10000 /* a line repeats at most 100 failures a second, so that they do not flood the log */

/* A firing has a weight of 1, and 1 more for each WEIGHT_BYTES. The lines divide WEIGHT_ALL among themselves. */
#define WEIGHT_BYTES    4096u
#define WEIGHT_LINE_MAX 512u
#define WEIGHT_ALL      8192u
#define CROWDED_MS      50  /* between steps while there are more lines than that */
#define WAKES_MAX       64u /* queues that one line wakes in a round */

/* A visit takes this many timers of each state. It looks behind so many others whose lines are full. */
#define BATCH_MAX    128u
#define PASSED_MAX   1024u
#define PASSED_A_ROW 16u /* count as the work of one row */

#define FIRE_WORDS 3u /* before the command */

/* The firings of one realm, user and SQL database; retries have lines of their own. A lane would run different ones one
 * at a time. */
struct line {
    struct hf_table_link link;
    uint64_t realm;
    struct hf_list unsent; /* of struct firing */
    uint32_t weight;       /* of all its firings */
    uint64_t *waiting;     /* a bit for each queue that waits for room in it; NULL = none */
    uint32_t n_waiting, next_waiting;
    int64_t free_us; /* the log time at which it has used no more than its rates */
    /* Only for the loop. */
    struct hf_lane *lane;
    struct hf_list_node in_open;
};

enum result { FIRED, STALE, FAILED, RECORDED, UNDECIDED };

struct firing {
    struct hf_table_link link;
    struct hf_list_node in_list;
    struct hf_scheduler *scheduler;
    struct line *line;
    struct hf_buf memory; /* of the timer */
    struct hf_stored_timer timer;
    uint32_t queue;
    uint64_t claim; /* command/placed.h */
    enum result result;
    struct hf_reply error; /* with FAILED */
};

/* The value of a queue in the agenda. */
struct counts {
    uint64_t n[HF_TIMER_STATES];
};

struct hf_scheduler {
    struct hf_duty duty;
    struct hf_dispatcher *dispatcher;
    struct hf_rights *rights;
    const struct hf_command *fire;
    uint64_t term, seed;
    bool is_stepping, is_outdated; /* the lines are those of an earlier term */
    struct hf_table lines, firings;
    struct hf_list open;  /* the lines that have a lane */
    struct hf_list ended; /* of struct firing */
    struct hf_lane *failures;
    struct hf_timer_metrics metrics;
    struct hf_examples *examples;
};

/* Equal hashes merely delay a firing, or share a line. */
static uint64_t hash_of(uint64_t seed, uint64_t number, struct hf_slice name)
{
    return hf_hash64(name.ptr, name.len, seed + number * UINT64_C(0x9e3779b97f4a7c15));
}

static uint32_t weight_of(const struct firing *f)
{
    return 1 + (uint32_t)(f->memory.len / WEIGHT_BYTES);
}

static bool has_room(const struct hf_scheduler *s, const struct line *line)
{
    return line->weight == 0 || line->weight < hf_min_u64(WEIGHT_LINE_MAX, WEIGHT_ALL / s->lines.n);
}

static uint32_t count_queues(const struct line *line)
{
    return line->realm != 0 ? 1 : HF_TIMER_QUEUES;
}

static struct hf_subject subject_of(uint64_t realm, uint32_t queue)
{
    return (struct hf_subject){.realm = realm, .kind = HF_SUBJECT_TIMERS, .partition = queue};
}

/* Returns the arguments of HF_COMMAND_TIMER_FIRE. The caller frees `at`. */
static struct hf_args words_of(const struct firing *f, char revision[static 24])
{
    struct hf_args words = hf_timer_words(f->timer.command, FIRE_WORDS);

    words.at[0] = hf_slice_str(HF_COMMAND_TIMER_FIRE);
    words.at[1] = f->timer.name;
    words.at[2] = hf_slice(revision, hf_format_int64(revision, (int64_t)f->timer.revision));
    return words;
}

static void free_firing(struct firing *f)
{
    hf_buf_free(&f->memory);
    hf_reply_free(&f->error);
    hf_free(f);
}

/* ---- on the state thread ------------------------------------------------------------------------- */

static struct line *line_of(struct hf_scheduler *s, uint64_t realm, enum hf_timer_state state, uint32_t kind)
{
    uint64_t hash = hash_of(s->seed + state, realm, hf_slice(&kind, sizeof kind));
    struct line *line = hf_table_find(&s->lines, hash);

    while (line != NULL && line->realm != realm)
        line = hf_table_find_next(&line->link);
    if (line == NULL) {
        line = hf_calloc(1, sizeof *line);
        line->realm = realm;
        hf_table_add(&s->lines, &line->link, hash);
    }
    return line;
}

/* Does what the router does for a client. A timer from before the first split may have several slots. */
static void place(struct hf_store *store, struct firing *f, const struct hf_args *words)
{
    struct hf_definitions definitions = hf_stored_definitions(store);
    enum hf_untagged untagged = hf_stored_untagged(store);
    const struct hf_command *fire = f->scheduler->fire;
    struct hf_placed placed = {.slot = hf_command_slot(fire, words, untagged)};

    if (placed.slot == HF_SLOT_TOPICS)
        placed =
            hf_command_place(fire, words, &definitions, (struct hf_choice){HF_SLOT_NONE, f->timer.revision}, untagged);
    f->claim = placed.claim;
    if (placed.slot < 0)
        hf_reply_error(&f->error, "CROSSSLOT the command does not use the slot of the timer's name");
}

/* With one shard: records such a timer for the check before the first split, however long ago it was set. */
static void note_crossing(struct hf_store *store, const struct firing *f, const struct hf_args *words)
{
    struct hf_definitions definitions = hf_stored_definitions(store);
    struct hf_choice choice = {HF_SLOT_NONE, 1};
    unsigned kind = 0;

    for (unsigned u = 0; u < HF_UNTAGGED_CHOICES; u++)
        if (hf_command_place(f->scheduler->fire, words, &definitions, choice, (enum hf_untagged)u).slot < 0)
            kind |= 1u << u;
    if (kind != 0)
        hf_examples_note(f->scheduler->examples, "timer", kind, f->timer.user, f->timer.name);
}

static void wait_for_room(struct line *line, uint32_t queue)
{
    if (line->waiting == NULL)
        line->waiting = hf_calloc(count_queues(line) / 64 + 1, sizeof *line->waiting);
    line->n_waiting += !(line->waiting[queue / 64] >> queue % 64 & 1);
    line->waiting[queue / 64] |= UINT64_C(1) << queue % 64;
}

/* Reads a timer into a line that has reserved a weight of 1 for it. */
static void take(struct hf_visit *v, struct line *line, struct hf_slice name)
{
    struct hf_scheduler *s = v->data;
    struct firing *f = hf_malloc(sizeof *f);
    struct hf_args words;
    char revision[24];

    *f = (struct firing){.scheduler = s, .line = line, .queue = v->subject.partition};
    line->weight--;
    if (!hf_timer_get(v->store, name, &f->memory, &f->timer)) { /* the store has failed */
        free_firing(f);
        return;
    }
    words = words_of(f, revision);
    if (hf_stored_is_sharded(v->store))
        place(v->store, f, &words);
    else if (line->realm == 0)
        note_crossing(v->store, f, &words);
    hf_free(words.at);
    v->work += weight_of(f);
    line->weight += weight_of(f);
    hf_list_append(&line->unsent, &f->in_list);
    hf_table_add(&s->firings, &f->link, hash_of(s->seed, line->realm, name));
}

/* Some timers of a queue that are due, have no firing, and fit into their lines. */
struct batch {
    struct hf_visit *visit;
    enum hf_timer_state state;
    struct hf_buf names;
    struct line *lines[BATCH_MAX];
    uint32_t n, n_passed;
};

static bool collect(void *data, struct hf_slice name, int64_t attempt_ms, uint32_t kind)
{
    struct batch *b = data;
    const struct hf_subject *queue = &b->visit->subject;
    struct hf_scheduler *s = b->visit->data;
    struct line *line;

    if (hf_table_find(&s->firings, hash_of(s->seed, queue->realm, name)) != NULL)
        return true;
    if (!hf_visit_is_due(b->visit, attempt_ms, 0))
        return false;
    line = line_of(s, queue->realm, b->state, kind);
    if (!has_room(s, line)) {
        wait_for_room(line, queue->partition);
        return ++b->n_passed < PASSED_MAX;
    }
    line->weight++;
    hf_buf_put_slice(&b->names, name);
    b->lines[b->n++] = line;
    return b->n < BATCH_MAX;
}

static void take_due(struct hf_visit *v, const struct hf_timer_ranges *ranges, enum hf_timer_state state)
{
    struct batch b = {.visit = v, .state = state};
    struct hf_reader names;

    hf_timer_queue_walk(v->store, ranges, state, collect, &b);
    names = hf_reader(hf_buf_slice(&b.names));
    for (uint32_t i = 0; i < b.n; i++)
        take(v, b.lines[i], hf_read_slice(&names));
    if (b.n == BATCH_MAX)
        hf_visit_again(v, v->now_ms);
    v->work += b.n_passed / PASSED_A_ROW;
    hf_buf_free(&b.names);
}

/* The result is a struct counts, or empty if the queue is. */
static void visit_queue(struct hf_visit *v)
{
    struct hf_timer_ranges ranges;
    enum hf_ownership ownership;

    if (v->subject.kind != HF_SUBJECT_TIMERS)
        return;
    ownership = hf_slot_ownership(v->store, hf_timer_queue_slot(v->subject.partition, hf_stored_untagged(v->store)));
    ranges = hf_timer_queue_ranges(v->store, v->subject.partition);
    if (ownership == HF_FOREIGN || (ranges.n[0] | ranges.n[1] | ranges.n[2]) == 0)
        return;
    hf_buf_put(&v->out->buf, ranges.n, sizeof(struct counts));
    if (ownership == HF_WAITING) {
        hf_visit_again(v, v->now_ms + WAITING_MS);
        return;
    }
    take_due(v, &ranges, HF_TIMER_PENDING);
    take_due(v, &ranges, HF_TIMER_FAILING);
}

static uint64_t list_queues(struct hf_visit *v, uint64_t cursor)
{
    uint32_t queue = hf_timer_queue_next(v->store, (uint32_t)cursor);

    for (uint32_t n = 0; n < HF_VISIT_LISTED && queue < HF_TIMER_QUEUES; n++) {
        v->add(v, subject_of(0, queue), v->now_ms);
        queue = hf_timer_queue_next(v->store, queue + 1);
    }
    return queue % HF_TIMER_QUEUES;
}

/* ---- firings ------------------------------------------------------------------------------------- */

static void end(struct firing *f, enum result result)
{
    f->result = result;
    hf_list_append(&f->scheduler->ended, &f->in_list);
    hf_duty_wake(&f->scheduler->duty, 1);
}

/* Returns the error of the command, without what the transaction has put before it. */
static struct hf_slice cause_of(const struct hf_reply *error)
{
    struct hf_slice text = hf_value_error(hf_buf_slice(&error->buf));
    const uint8_t *colon = memchr(text.ptr, ':', text.len);
    size_t skipped = colon != NULL && hf_has_prefix_str(text, "EXECABORT ") ? (size_t)(colon - text.ptr) + 2 : 0;

    return skipped <= text.len ? hf_slice(text.ptr + skipped, text.len - skipped) : text;
}

static enum result result_of(const struct hf_dispatch_req *req)
{
    if (req->outcome == HF_OUTCOME_UNKNOWN || req->outcome == HF_OUTCOME_NO_LEADER ||
        req->outcome == HF_OUTCOME_OVERLOADED || req->outcome == HF_OUTCOME_MISROUTED)
        return UNDECIDED;
    if (hf_reply_first_tag(hf_dispatch_reply(req)) != HF_REPLY_ERROR)
        return FIRED;
    /* The number of the command distinguishes it from the error of a script that has the same text. */
    return hf_has_prefix_str(hf_value_error(hf_dispatch_reply(req)), HF_ERR_ATOMIC_START "1 ") ? STALE : FAILED;
}

/* No front end sees this command, and a script may have set the timer. */
static void audit(const struct firing *f, const struct hf_dispatch_req *req)
{
    struct hf_args words = {req->args.at + FIRE_WORDS, req->args.n - FIRE_WORDS};
    const struct hf_command *row = hf_command_find(words.at[0]);
    const struct hf_rights_tenant *tenant = hf_tenants_of_realm(f->scheduler->rights, req->context.carrier.realm);
    struct hf_audit_event event = {
        .client = {.user = f->timer.user, .tenant = tenant != NULL ? hf_tenants_name(tenant) : hf_slice_str("")},
        .error = hf_slice_str(req->outcome == HF_OUTCOME_UNKNOWN ? "UNKNOWN" : ""),
        .index = req->entry,
        .term = req->term};

    if (row != NULL && (row->flags & HF_CMD_SQL))
        hf_sql_audit(&event, row, &words, hf_slice(NULL, 0));
}

static void on_fired(struct hf_dispatch_req *req)
{
    struct firing *f = req->data;
    struct hf_scheduler *s = f->scheduler;
    int64_t late_ms = hf_duty_now_ms(&s->duty) - f->timer.attempt_ms;
    enum result result;

    hf_dispatch_format_error(req);
    result = result_of(req);
    hf_counter_add(s->metrics.firings, result == FIRED);
    if (result == FIRED && f->timer.state == HF_TIMER_PENDING && late_ms >= 0)
        hf_histogram_record(s->metrics.lateness_us, (uint64_t)late_ms * 1000);
    if (hf_audit_wants(HF_AUDIT_SCHEMA) && (result == FIRED || req->outcome == HF_OUTCOME_UNKNOWN))
        audit(f, req);
    if (result == FAILED)
        hf_buf_move(&f->error.buf, &req->reply.buf);
    hf_reply_free(&req->reply);
    hf_free(req);
    end(f, result);
}

/* Returns the creator, unless it may not set this timer any more. The dispatcher checks the command. */
static struct hf_rights_user *find_creator(struct firing *f)
{
    struct hf_rights_user *user = hf_rights_find(f->scheduler->rights, f->timer.user);
    struct hf_slice words[] = {hf_slice_str("hf.timer"), hf_slice_str("set"), f->timer.name};
    struct hf_acl_refusal refusal;

    if (user == NULL)
        hf_reply_error(&f->error, "NOPERM the user who has set the timer does not exist");
    else if (!hf_rights_allow(user, hf_command_by_op(HF_OP_TIMER_SET), &(struct hf_args){words, 3}, &refusal))
        hf_acl_refuse(f->timer.user, &refusal, &f->error);
    return user;
}

static int64_t cost_us(struct hf_acl_rates rates, uint64_t bytes)
{
    uint64_t request_us = rates.requests != 0 ? 1000000 / rates.requests : 0;
    uint64_t bytes_us = rates.bytes != 0 ? bytes * 1000000 / rates.bytes : 0;

    return (int64_t)(request_us > bytes_us ? request_us : bytes_us);
}

static void charge(struct line *line, int64_t now_ms, int64_t us)
{
    line->free_us = (line->free_us > now_ms * 1000 ? line->free_us : now_ms * 1000) + us;
}

static void submit(struct hf_scheduler *s, struct firing *f, struct hf_rights_user *user)
{
    char revision[24];
    struct hf_args words = words_of(f, revision);
    struct hf_slice name = hf_rights_is_default(user) ? hf_slice_str("") : f->timer.user;
    struct hf_dispatch_req *req = hf_dispatch_new_request(s->fire, &words, name.len);

    hf_free(words.at);
    req->data = f;
    req->cb = on_fired;
    req->user = user;
    /* The request has its own copy of the name, because it may outlive the firing in a closed lane. */
    req->context.carrier = (struct hf_carrier){.database = f->timer.database,
                                               .user = hf_slice(memcpy(req + 1, name.ptr, name.len), name.len),
                                               .realm = f->line->realm,
                                               .claim = f->claim};
    if (f->line->lane == NULL) {
        f->line->lane = hf_lane_open_as_leader(s->dispatcher, s->term);
        hf_list_append(&s->open, &f->line->in_open);
    }
    hf_lane_submit(f->line->lane, req);
}

static void start(struct hf_scheduler *s, struct firing *f, int64_t now_ms)
{
    struct hf_rights_user *user = f->error.buf.len == 0 ? find_creator(f) : NULL;
    int64_t own_us, shared_us;

    if (user == NULL || f->error.buf.len != 0) {
        end(f, FAILED);
        return;
    }
    own_us = cost_us(user->rates, f->timer.command.len);
    shared_us = user->tenant != NULL ? cost_us(user->tenant->limits.rates, f->timer.command.len) : 0;
    charge(f->line, now_ms, own_us > shared_us ? own_us : shared_us);
    submit(s, f, user);
}

static void on_recorded(void *data, struct hf_dispatch_req *req)
{
    struct firing *f = data;
    int64_t n = hf_value_int(hf_dispatch_reply(req));

    hf_counter_add(f->scheduler->metrics.failures, n == 1);
    end(f, n >= 0 ? RECORDED : UNDECIDED);
}

static void record_failure(struct hf_scheduler *s, struct firing *f)
{
    char revision[24];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_TIMER_FAILED), f->timer.name,
                               hf_slice(revision, hf_format_int64(revision, (int64_t)f->timer.revision)),
                               cause_of(&f->error)};

    words[3].len = hf_min_u64(words[3].len, HF_TIMER_ERROR_MAX);
    if (s->failures == NULL)
        s->failures = hf_lane_open_as_leader(s->dispatcher, s->term);
    (void)hf_lane_call(
        s->failures, NULL,
        &(struct hf_call_spec){.words = {words, 4}, .realm = f->line->realm, .cb = on_recorded, .data = f});
}

static void finish(struct hf_scheduler *s, struct firing *f, int64_t now_ms)
{
    struct line *line = f->line;
    struct hf_subject subject = subject_of(line->realm, f->queue);

    if (f->result == FAILED) {
        record_failure(s, f);
        return;
    }
    if (f->result == RECORDED && f->timer.state == HF_TIMER_FAILING)
        charge(line, now_ms, RETRY_COST_US);
    if (f->result == UNDECIDED && line->free_us < (now_ms + BURST_MS + PAUSE_MS) * 1000)
        line->free_us = (now_ms + BURST_MS + PAUSE_MS) * 1000;
    hf_agenda_note(s->duty.agenda, &subject, now_ms + SETTLE_MS); /* visits have skipped this timer */
    line->weight -= weight_of(f);
    hf_table_remove(&s->firings, &f->link);
    free_firing(f);
}

/* ---- lines --------------------------------------------------------------------------------------- */

static void close_lane(struct hf_scheduler *s, struct line *line)
{
    hf_lane_close(line->lane, NULL);
    line->lane = NULL;
    hf_list_remove(&s->open, &line->in_open);
}

static void free_line(struct hf_scheduler *s, struct line *line)
{
    if (line->lane != NULL)
        close_lane(s, line);
    hf_table_remove(&s->lines, &line->link);
    hf_free(line->waiting);
    hf_free(line);
}

/* The queues take turns. */
static void wake_queues(struct hf_scheduler *s, struct line *line, int64_t now_ms)
{
    for (uint32_t n = 0; n < WAKES_MAX && line->n_waiting != 0;) {
        uint32_t queue = line->next_waiting;
        uint64_t bits = line->waiting[queue / 64] >> queue % 64;
        struct hf_subject subject = subject_of(line->realm, queue);

        line->next_waiting = ((bits != 0 ? queue : queue | 63) + 1) % count_queues(line);
        if (!(bits & 1))
            continue;
        line->waiting[queue / 64] &= ~(UINT64_C(1) << queue % 64);
        line->n_waiting--;
        hf_agenda_note(s->duty.agenda, &subject, now_ms);
        n++;
    }
}

/* Returns when the line needs another round, unless a firing ends earlier. It may free the line. */
static int64_t serve(struct hf_scheduler *s, struct line *line, int64_t now_ms)
{
    while (!hf_list_is_empty(&line->unsent) && line->free_us / 1000 < now_ms + BURST_MS)
        start(s, HF_LIST_POP(struct firing, &line->unsent, in_list), now_ms);
    if (!hf_list_is_empty(&line->unsent))
        return line->free_us / 1000 - BURST_MS + 1;
    if (line->n_waiting != 0 && has_room(s, line))
        wake_queues(s, line, now_ms);
    else if (line->weight == 0 && line->free_us / 1000 > now_ms)
        return line->free_us / 1000;
    else if (line->weight == 0)
        free_line(s, line);
    return HF_VISIT_NEVER;
}

static void forget(struct hf_scheduler *s)
{
    for (struct firing *f = hf_table_first(&s->firings), *next; f != NULL; f = next) {
        next = hf_table_next(&s->firings, &f->link);
        free_firing(f);
    }
    for (struct line *line = hf_table_first(&s->lines), *next; line != NULL; line = next) {
        next = hf_table_next(&s->lines, &line->link);
        HF_ASSERT(line->lane == NULL);
        hf_free(line->waiting);
        hf_free(line);
    }
    hf_table_free(&s->firings);
    hf_table_free(&s->lines);
    s->ended = (struct hf_list){0};
    s->is_outdated = false;
}

/* ---- rounds -------------------------------------------------------------------------------------- */

static void run(struct hf_duty *duty)
{
    struct hf_scheduler *s = duty->data;
    int64_t now_ms = hf_duty_now_ms(duty);

    for (struct firing *f; (f = HF_LIST_POP(struct firing, &s->ended, in_list)) != NULL;)
        finish(s, f, now_ms);
    s->is_stepping = true;
    hf_duty_step(duty);
}

static void on_visited(void *data, const struct hf_subject *subject, struct hf_slice result)
{
    struct hf_scheduler *s = data;
    struct counts *known = hf_agenda_get(s->duty.agenda, subject).ptr, found = {0};

    if (known == NULL && result.len == 0)
        return;
    if (known == NULL)
        known = hf_calloc(1, sizeof *known);
    if (result.len != 0)
        memcpy(&found, result.ptr, sizeof found);
    for (unsigned i = 0; i < HF_TIMER_STATES; i++)
        hf_gauge_add(s->metrics.timers[subject->realm != 0][i], (int64_t)(found.n[i] - known->n[i]));
    *known = found;
    hf_agenda_set(s->duty.agenda, subject, (union hf_agenda_value){.ptr = result.len != 0 ? known : NULL});
    if (result.len == 0)
        hf_free(known);
}

/* The firings of an invalid step are submitted too, because the state checks each of them. */
static void on_stepped(void *data, bool is_valid)
{
    struct hf_scheduler *s = data;
    int64_t now_ms = hf_duty_now_ms(&s->duty), next_ms = HF_VISIT_NEVER, least_ms = is_valid ? 0 : PAUSE_MS, ms;

    s->is_stepping = false;
    if (s->is_outdated)
        forget(s);
    for (struct line *line = hf_table_first(&s->lines), *next; line != NULL; line = next) {
        next = hf_table_next(&s->lines, &line->link);
        ms = serve(s, line, now_ms);
        next_ms = ms < next_ms ? ms : next_ms;
    }
    ms = hf_agenda_next_ms(s->duty.agenda);
    next_ms = ms < next_ms ? ms : next_ms;
    if (hf_agenda_is_scanning(s->duty.agenda) && next_ms > now_ms + SCAN_PAUSE_MS)
        next_ms = now_ms + SCAN_PAUSE_MS;
    if (s->lines.n > WEIGHT_ALL)
        least_ms = CROWDED_MS;
    else if (is_valid && next_ms > now_ms)
        least_ms = STEP_MS_MIN;
    hf_duty_done(&s->duty, next_ms == HF_VISIT_NEVER
                               ? HF_DUTY_IDLE
                               : (uint64_t)(next_ms - now_ms > least_ms ? next_ms - now_ms : least_ms));
}

/* The agenda has freed the counts. */
static void on_lead(struct hf_duty *duty, uint64_t term)
{
    struct hf_scheduler *s = duty->data;

    s->term = term;
    while (!hf_list_is_empty(&s->open))
        close_lane(s, HF_LIST_FIRST(struct line, &s->open, in_open));
    if (s->failures != NULL)
        hf_lane_close(s->failures, NULL);
    s->failures = NULL;
    for (unsigned i = 0; i < 2 * HF_TIMER_STATES; i++)
        hf_gauge_set(s->metrics.timers[i % 2][i / 2], 0);
    s->is_outdated = true;
    if (!s->is_stepping)
        forget(s);
}

struct hf_scheduler *hf_scheduler_open(struct hf_broker *broker, struct hf_rights *rights)
{
    static const struct hf_agenda_type type = {.name = "timers",
                                               .list = list_queues,
                                               .visit = visit_queue,
                                               .on_visited = on_visited,
                                               .on_stepped = on_stepped,
                                               .free_value = hf_free};
    const struct hf_broker_parts *parts = hf_broker_parts(broker);
    struct hf_scheduler *s = hf_calloc(1, sizeof *s);

    s->duty = (struct hf_duty){
        .data = s, .kinds = "w", .settle_ms = SETTLE_MS, .type = &type, .run = run, .on_lead = on_lead};
    s->dispatcher = parts->dispatcher;
    s->rights = rights;
    s->fire = hf_command_internal(hf_slice_str(HF_COMMAND_TIMER_FIRE));
    s->seed = parts->env->boot_ns(parts->env);
    s->metrics = hf_timer_metrics(parts->stats);
    s->examples = hf_stats_examples(parts->stats);
    hf_broker_add_duty(broker, &s->duty);
    return s;
}

void hf_scheduler_close(struct hf_scheduler *s)
{
    if (s == NULL)
        return;
    forget(s);
    hf_free(s);
}
