/* readindex.c: read indexes on any node. A read index is the index that the state must have applied for a read that
 * arrives now to be linearizable.
 *
 * The leader uses a gate (gate.c). Any other node sends a question to the leader, which opens a gate for it and replies
 * with the gate's read index once it has passed. So at some moment after the question was asked, no later leader
 * existed, and everything committed until then is at or before that index.
 *
 *   HF_MSG_READ_INDEX    u64 sequence, and optionally u64 term of the sender, which can replace the leader's ping
 *   HF_MSG_READ_INDEXED  u64 sequence, u8 flags (bit 0: leadership was confirmed), u64 index, i64 log time in ms
 *
 * All requests of one loop turn share a question. Questions in flight are limited and spaced out (base/cadence.h).
 * The reply to sequence s serves every request with a sequence <= s, since it is newer than they need. An
 * unanswered question is repeated with the next sequence. Sequences begin at a random number, so that a late reply to
 * the previous process is not mistaken for one to this process.
 *
 * A request that ends without an index had no effect: the leader has changed or is unknown, or the request timed out.
 */
#include "consensus/internal.h"

/* An unanswered question is repeated after this time: a message may have been lost, or the link may be down. */
#define HF_QUESTION_RETRY_MS 50u
/* The number of gates that the leader keeps open for one member's questions. Further questions are dropped: an earlier
 * one will be answered, and the member asks again. */
#define HF_QUESTIONS_PER_MEMBER_MAX (HF_CADENCE_WINDOW_MAX + 4)

struct hf_question { /* on the leader: another node's question */
    struct hf_question *next;
    struct hf_consensus *owner;
    struct hf_gate gate;
    uint64_t from, sequence;
};

static void push(struct hf_read_list *list, struct hf_read_index *req)
{
    req->next = NULL;
    if (list->last)
        list->last->next = req;
    else
        list->first = req;
    list->last = req;
}

static struct hf_read_index *pop(struct hf_read_list *list)
{
    struct hf_read_index *req = list->first;

    if (!req)
        return NULL;
    list->first = req->next;
    if (!list->first)
        list->last = NULL;
    return req;
}

static void move_all(struct hf_read_list *to, struct hf_read_list *from)
{
    struct hf_read_index *req;

    while ((req = pop(from)) != NULL)
        push(to, req);
}

static void end_all(struct hf_read_list *list, int rc)
{
    struct hf_read_list ended = {0};
    struct hf_read_index *req;

    move_all(&ended, list); /* a callback may make a new request immediately */
    while ((req = pop(&ended)) != NULL)
        req->cb(req, rc);
}

/* Makes the timer fire no later than at_ms. */
static void wake_at(struct hf_consensus *c, uint64_t at_ms)
{
    uint64_t now = hf_consensus_now(c);

    if (hf_timer_is_active(&c->reads.timer) && c->reads.due_ms <= at_ms)
        return;
    c->reads.due_ms = at_ms;
    c->env->timer_start(c->env, &c->reads.timer, at_ms > now ? at_ms - now : 0);
}

static int64_t log_clock(struct hf_consensus *c)
{
    return c->events.log_clock_ms ? c->events.log_clock_ms(c->events.data) : 0;
}

/* ---- asking ------------------------------------------------------------------------------------------- */

static void on_own_gate(struct hf_gate *gate, int rc)
{
    struct hf_read_index *req = gate->data;
    struct hf_consensus *c = req->owner;

    if (rc == 0) {
        req->index = gate->read_index;
        req->clock_ms = log_clock(c);
    }
    req->cb(req, rc);
}

static void open_own_gate(struct hf_consensus *c, struct hf_read_index *req)
{
    req->owner = c;
    req->gate.data = req;
    req->gate.cb = on_own_gate;
    hf_consensus_gate(c, &req->gate);
}

void hf_consensus_read_index(struct hf_consensus *c, struct hf_read_index *req, uint64_t timeout_ms)
{
    uint64_t now = hf_consensus_now(c);

    req->index = 0;
    req->clock_ms = 0;
    req->asked_ms = now;
    req->sequence = 0;
    req->deadline_ms = now + timeout_ms;
    if (hf_consensus_is_leader(c)) {
        open_own_gate(c, req);
        return;
    }
    push(&c->reads.fresh, req);
    wake_at(c, req->deadline_ms);
    c->env->post(c->env, &c->reads.task);
}

/* Sends one question for all waiting requests. */
static void send_question(struct hf_consensus *c, uint64_t leader)
{
    const struct hf_other *o = hf_consensus_other(c, leader);
    struct hf_buf *buf = hf_consensus_message(c);
    struct hf_read_index *req;

    c->reads.sequence++;
    c->reads.sent_ms = hf_consensus_now(c);
    hf_cadence_sent(&c->reads.cadence, c->reads.sequence, c->env->boot_ns(c->env));
    hf_counter_add(c->reads.questions, 1);
    while ((req = pop(&c->reads.fresh)) != NULL) {
        req->asked_ms = c->reads.sent_ms; /* read before the message leaves (R25) */
        req->sequence = c->reads.sequence;
        push(&c->reads.asked, req);
    }
    hf_buf_put_u64(buf, c->reads.sequence);
    /* The term counts like a reply to a ping, which a leader with another log does not get either (R1013). */
    if (o && !hf_consensus_is_estranged(c, leader))
        hf_buf_put_u64(buf, raft_current_term(&c->raft));
    hf_consensus_send_simple(c, leader, HF_MSG_READ_INDEX, hf_buf_slice(buf));
    wake_at(c, c->reads.sent_ms + HF_QUESTION_RETRY_MS);
}

static void ask_leader(struct hf_consensus *c, const struct hf_other *leader)
{
    uint64_t n_in_flight;
    uint32_t wait_ms;

    /* If no request waits for a reply, the last questions may never get one, so they do not count as in flight. */
    if (!c->reads.asked.first)
        c->reads.settled = c->reads.sequence;
    n_in_flight = c->reads.sequence - c->reads.settled;
    wait_ms = hf_cadence_wait_ms(&c->reads.cadence, n_in_flight, c->env->boot_ns(c->env));
    if (wait_ms == 0)
        send_question(c, leader->id);
    else if (wait_ms != UINT32_MAX)
        wake_at(c, hf_consensus_now(c) + wait_ms);
}

static void ask(struct hf_consensus *c)
{
    uint64_t leader = hf_consensus_leader(c);
    const struct hf_other *o = hf_consensus_other(c, leader);
    struct hf_read_index *req;

    end_all(&c->reads.ended, HF_E_NOT_LEADER);
    if (!c->reads.fresh.first || c->is_closing)
        return;
    if (hf_consensus_is_leader(c)) {
        while ((req = pop(&c->reads.fresh)) != NULL)
            open_own_gate(c, req);
    } else if (leader == 0) {
        end_all(&c->reads.fresh, HF_E_NOT_LEADER);
    } else if (c->is_held || !o || !hf_peers_link(c->peers, leader, HF_CHANNEL_RAFT)) {
        wake_at(c, hf_consensus_now(c) + HF_QUESTION_RETRY_MS);
    } else {
        ask_leader(c, o);
    }
}

static void on_reads_task(struct hf_task *task)
{
    ask(task->data);
}

/* Moves the expired requests to `late`, and returns the earliest deadline of the others. */
static uint64_t take_late(struct hf_read_list *list, struct hf_read_list *late, uint64_t now)
{
    struct hf_read_list kept = {0};
    struct hf_read_index *req;
    uint64_t next = UINT64_MAX;

    while ((req = pop(list)) != NULL) {
        push(req->deadline_ms <= now ? late : &kept, req);
        if (req->deadline_ms > now && req->deadline_ms < next)
            next = req->deadline_ms;
    }
    *list = kept;
    return next;
}

static void on_reads_timer(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;
    struct hf_read_list late = {0};
    uint64_t now = hf_consensus_now(c), next, other, leader = hf_consensus_leader(c);

    if (c->is_closing)
        return;
    next = take_late(&c->reads.asked, &late, now);
    other = take_late(&c->reads.fresh, &late, now);
    if (next > other)
        next = other;
    if (next != UINT64_MAX)
        wake_at(c, next);
    if (c->reads.asked.first && now - c->reads.sent_ms >= HF_QUESTION_RETRY_MS) {
        c->reads.settled = c->reads.sequence; /* the next question replaces all earlier ones */
        if (leader != 0 && !hf_consensus_is_leader(c) && !c->is_held)
            send_question(c, leader);
        else
            wake_at(c, now + HF_QUESTION_RETRY_MS);
    } else if (c->reads.asked.first) {
        wake_at(c, c->reads.sent_ms + HF_QUESTION_RETRY_MS);
    }
    ask(c);
    end_all(&late, HF_E_TIMEOUT);
}

void hf_consensus_on_read_indexed(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint64_t sequence = hf_read_u64(&r);
    uint8_t flags = hf_read_u8(&r);
    uint64_t index = hf_read_u64(&r);
    int64_t clock_ms = (int64_t)hf_read_u64(&r);
    struct hf_read_list answered = {0};
    struct hf_read_index *req;

    if (!hf_reader_done(&r) || from != hf_consensus_leader(c) || sequence > c->reads.sequence)
        return;
    while (c->reads.asked.first && c->reads.asked.first->sequence <= sequence)
        push(&answered, pop(&c->reads.asked));
    if (sequence > c->reads.settled)
        c->reads.settled = sequence;
    hf_cadence_answered(&c->reads.cadence, sequence, c->env->boot_ns(c->env));
    if (c->reads.fresh.first)
        c->env->post(c->env, &c->reads.task);
    while ((req = pop(&answered)) != NULL) {
        req->index = index;
        req->clock_ms = clock_ms;
        req->cb(req, flags & 1 ? 0 : HF_E_NOT_LEADER);
    }
}

/* Fails the waiting requests after a change of the leader. Their callers retry. */
void hf_consensus_reads_reset(struct hf_consensus *c)
{
    move_all(&c->reads.ended, &c->reads.asked);
    move_all(&c->reads.ended, &c->reads.fresh);
    c->reads.settled = c->reads.sequence;
    c->reads.cadence = (struct hf_cadence){0};
    if (c->reads.ended.first)
        c->env->post(c->env, &c->reads.task);
}

/* ---- answering ---------------------------------------------------------------------------------------- */

static void answer(struct hf_consensus *c, uint64_t to, uint64_t sequence, bool is_confirmed, uint64_t index)
{
    struct hf_buf *buf = hf_consensus_message(c);

    hf_buf_put_u64(buf, sequence);
    hf_buf_put_u8(buf, is_confirmed ? 1 : 0);
    hf_buf_put_u64(buf, is_confirmed ? index : 0);
    hf_buf_put_u64(buf, is_confirmed ? (uint64_t)log_clock(c) : 0);
    hf_consensus_send_simple(c, to, HF_MSG_READ_INDEXED, hf_buf_slice(buf));
    if (is_confirmed)
        hf_counter_add(c->reads.answers, 1);
}

static void on_question_gate(struct hf_gate *gate, int rc)
{
    struct hf_question *q = gate->data, **at;
    struct hf_consensus *c = q->owner;

    for (at = &c->reads.questions_open; *at != q;)
        at = &(*at)->next;
    *at = q->next;
    if (!c->is_closing)
        answer(c, q->from, q->sequence, rc == 0, gate->read_index);
    hf_free(q);
}

/* Whether the node is a member in the newest configuration, or in the one that a rollback would restore. */
bool hf_consensus_is_configured(const struct hf_consensus *c, uint64_t id)
{
    const struct raft_configuration *confs[] = {&c->raft.configuration, &c->raft.configuration_committed};

    for (size_t k = 0; k < (c->raft.configuration_uncommitted_index != 0 ? 2u : 1u); k++)
        for (unsigned i = 0; i < confs[k]->n; i++)
            if (confs[k]->servers[i].id == id)
                return confs[k]->servers[i].role != RAFT_SPARE;
    return false;
}

void hf_consensus_on_read_index(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint64_t sequence = hf_read_u64(&r);
    uint64_t term = hf_reader_done(&r) ? 0 : hf_read_u64(&r); /* no leader has term 0 */
    struct hf_question *q;
    uint32_t n = 0;

    if (!hf_reader_done(&r) || !hf_consensus_is_configured(c, from))
        return;
    if (!hf_consensus_is_leader(c)) {
        answer(c, from, sequence, false, 0);
        return;
    }
    for (q = c->reads.questions_open; q; q = q->next)
        n += q->from == from;
    if (n >= HF_QUESTIONS_PER_MEMBER_MAX)
        return;
    q = hf_calloc(1, sizeof *q);
    q->owner = c;
    q->from = from;
    q->sequence = sequence;
    q->gate.data = q;
    q->gate.cb = on_question_gate;
    q->next = c->reads.questions_open;
    c->reads.questions_open = q;
    hf_consensus_gate_for_question(c, &q->gate, from, term);
}

/* ---- opening and closing ------------------------------------------------------------------------------ */

void hf_consensus_reads_init(struct hf_consensus *c)
{
    struct hf_prng p;

    hf_prng_seed(&p, ~c->config.seed);
    c->reads.sequence = c->reads.settled = hf_prng_next(&p) >> 2;
    c->reads.task.data = c;
    c->reads.task.cb = on_reads_task;
    c->reads.timer.data = c;
    c->reads.timer.cb = on_reads_timer;
    c->reads.questions =
        hf_stats_counter(c->stats, "raft_read_index_questions_total", NULL, "Requests to the leader for a read index");
    c->reads.answers = hf_stats_counter(c->stats, "raft_read_index_answers_total", NULL,
                                        "Read indexes that this node has returned to other nodes as the leader");
    c->reads.by_question = hf_stats_counter(c->stats, "raft_read_gates_by_question_total", NULL,
                                            "Read gates that a follower's request confirmed, without a round");
}

void hf_consensus_reads_close(struct hf_consensus *c)
{
    hf_consensus_reads_reset(c);
    end_all(&c->reads.ended, HF_E_NOT_LEADER);
    c->env->timer_stop(c->env, &c->reads.timer);
    c->env->unpost(c->env, &c->reads.task);
}
