/* gate.c: linearizable reads without a log write (Raft dissertation 6.4, ReadIndex).
 *
 * A gate that is opened at time t passes when
 *
 *   (a) an entry of our own term has been delivered,
 *   (b) a majority of the voters of the newest configuration in our log has replied to a ping sent after t that
 *       their term is not above ours, and we still lead in that term, and
 *   (c) everything that was committed at t has been delivered.
 *
 * One ping serves all gates opened before it. A reply echoes term and sequence, and the reply to sequence s confirms
 * every gate that waits for a sequence <= s. A process never reuses a sequence, even in a later term. The
 * number and spacing of pings in flight follow the round trip (base/cadence.h).
 *
 * With a lease (lease.c), (b) needs no ping: the lease proves that no later leader exists now, which is after t.
 *
 * The gate for a follower's question (readindex.c) needs no ping if that follower and we are a majority. For this gate,
 * t is when the question was sent: both have had our term since then, so neither had voted for a later leader. */
#include "consensus/internal.h"

/* A round without a reply is repeated after this time, since a message may have been lost. */
#define HF_ROUND_RETRY_MS 50u
/* The flags of a pong. */
#define FLAG_TERM_STANDS 1u
#define FLAG_PROMISE     2u

static_assert(HF_CADENCE_WINDOW_MAX < HF_PINGS_REMEMBERED, "the promises in replies to a full window count");

static void push(struct hf_gate ***tail, struct hf_gate *g)
{
    g->next = NULL;
    **tail = g;
    *tail = &g->next;
}

/* The read index covers everything that is committed now, and the first entry of our own term (a). */
static uint64_t read_index_now(const struct hf_consensus *c)
{
    return c->commit_index > c->own_term_index ? c->commit_index : c->own_term_index;
}

void hf_consensus_gate(struct hf_consensus *c, struct hf_gate *gate)
{
    hf_counter_add(c->gates, 1);
    /* The read index is unknown until the first entry of the term is appended. 0 is replaced when the ping is sent. */
    gate->read_index = hf_consensus_is_leader(c) && c->own_term_index ? read_index_now(c) : 0;
    gate->sequence = 0;
    push(&c->gates_new_tail, gate);
    c->env->post(c->env, &c->gate_task);
}

static void fail_list(struct hf_gate **head, struct hf_gate ***tail, int rc)
{
    struct hf_gate *g = *head, *next;

    *head = NULL;
    *tail = head;
    for (; g; g = next) {
        next = g->next;
        g->cb(g, rc);
    }
}

void hf_consensus_gate_reset(struct hf_consensus *c, int rc)
{
    if (!c->gates_new_tail)
        return;
    c->ping_cadence = (struct hf_cadence){0};
    fail_list(&c->gates_confirmed, &c->gates_confirmed_tail, rc);
    fail_list(&c->gates_pinged, &c->gates_pinged_tail, rc);
    fail_list(&c->gates_new, &c->gates_new_tail, rc);
}

/* Returns the highest sequence that a majority of the voters of the newest configuration has confirmed (R5). */
static uint64_t quorum_sequence(const struct hf_consensus *c)
{
    uint64_t acked[HF_MEMBERS_MAX];
    uint32_t n = 0;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        uint64_t a = 0;

        if (s->role != RAFT_VOTER)
            continue;
        if (n == HF_MEMBERS_MAX)
            return 0; /* no valid configuration has more voters */
        if (s->id == c->config.node_id) {
            a = c->ping_sequence;
        } else {
            for (uint32_t k = 0; k < c->n_others; k++)
                if (c->others[k].id == s->id)
                    a = c->others[k].acked_sequence;
        }
        /* Insertion sort, descending: at most HF_MEMBERS_MAX voters. */
        uint32_t at = n++;
        while (at > 0 && acked[at - 1] < a) {
            acked[at] = acked[at - 1];
            at--;
        }
        acked[at] = a;
    }
    return n == 0 ? 0 : acked[n / 2];
}

static void send_pings(struct hf_consensus *c)
{
    struct hf_buf *buf = hf_consensus_message(c);

    c->ping_sequence++;
    hf_counter_add(c->pings, 1);
    hf_cadence_sent(&c->ping_cadence, c->ping_sequence, c->env->boot_ns(c->env));
    hf_buf_put_u64(buf, raft_current_term(&c->raft));
    hf_buf_put_u64(buf, c->ping_sequence);
    hf_buf_put_u32(buf, hf_consensus_lease_ping(c, c->ping_sequence)); /* reads the clock before sending */
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (s->role == RAFT_VOTER && s->id != c->config.node_id)
            hf_consensus_send_simple(c, s->id, HF_MSG_PING, hf_buf_slice(buf));
    }
}

/* Passes the confirmed gates that satisfy condition (c). */
void hf_consensus_gate_delivered(struct hf_consensus *c)
{
    while (c->gates_confirmed && c->gates_confirmed->read_index <= c->delivered_index && !c->is_closing) {
        struct hf_gate *g = c->gates_confirmed;

        c->gates_confirmed = g->next;
        if (!c->gates_confirmed)
            c->gates_confirmed_tail = &c->gates_confirmed;
        g->cb(g, 0);
    }
}

static void confirm(struct hf_consensus *c)
{
    uint64_t quorum = quorum_sequence(c);

    if (quorum > c->confirmed_sequence) {
        c->confirmed_sequence = quorum;
        hf_cadence_answered(&c->ping_cadence, quorum, c->env->boot_ns(c->env));
    }
    while (c->gates_pinged && c->gates_pinged->sequence <= c->confirmed_sequence) {
        struct hf_gate *g = c->gates_pinged;

        c->gates_pinged = g->next;
        if (!c->gates_pinged)
            c->gates_pinged_tail = &c->gates_pinged;
        push(&c->gates_confirmed_tail, g);
        hf_counter_add(c->lease.by_round, 1);
    }
    hf_consensus_gate_delivered(c);
}

/* Passes all waiting gates in order if the lease is valid. It is checked after their read indexes are set (R10). */
static bool pass_by_lease(struct hf_consensus *c)
{
    struct hf_gate **lists[] = {&c->gates_pinged, &c->gates_new};

    for (struct hf_gate *g = c->gates_new; g; g = g->next)
        if (g->read_index == 0)
            g->read_index = read_index_now(c);
    if (!hf_consensus_has_lease(c))
        return false;
    for (size_t i = 0; i < 2; i++) {
        for (struct hf_gate *g = *lists[i], *next; g; g = next) {
            next = g->next;
            push(&c->gates_confirmed_tail, g);
            hf_counter_add(c->lease.by_lease, 1);
        }
        *lists[i] = NULL;
    }
    c->gates_pinged_tail = &c->gates_pinged;
    c->gates_new_tail = &c->gates_new;
    if (hf_consensus_lease_wants_ping(c))
        send_pings(c);
    hf_consensus_gate_delivered(c);
    return true;
}

/* Returns 0 if the ping for the new gates may be sent now, or else the milliseconds after which to try again. */
static uint32_t ping_wait_ms(const struct hf_consensus *c)
{
    /* If no gate waits for a reply, the last pings may never get one, so they do not count as in flight. */
    if (!c->gates_pinged)
        return 0;
    return hf_cadence_wait_ms(&c->ping_cadence, c->ping_sequence - c->confirmed_sequence, c->env->boot_ns(c->env));
}

/* Whether this leader confirms no gate for now. */
static bool must_wait(const struct hf_consensus *c)
{
    return c->own_term_index == 0 || c->is_held || hf_consensus_is_mute(c);
}

static void open_round(struct hf_consensus *c)
{
    uint32_t wait_ms;

    if (c->gates_new == NULL && c->gates_pinged == NULL)
        return;
    if (!hf_consensus_is_leader(c) || c->suspension.is_active) {
        hf_consensus_gate_reset(c, HF_E_NOT_LEADER);
        return;
    }
    if (must_wait(c)) {
        c->env->timer_start(c->env, &c->gate_timer, HF_ROUND_RETRY_MS);
        return;
    }
    if (pass_by_lease(c))
        return;
    wait_ms = c->gates_new ? ping_wait_ms(c) : HF_ROUND_RETRY_MS;
    if (wait_ms == 0) {
        send_pings(c);
        for (struct hf_gate *g = c->gates_new, *next; g; g = next) {
            next = g->next;
            if (g->read_index == 0)
                g->read_index = read_index_now(c);
            g->sequence = c->ping_sequence;
            push(&c->gates_pinged_tail, g);
        }
        c->gates_new = NULL;
        c->gates_new_tail = &c->gates_new;
        confirm(c);
    }
    if (wait_ms == 0 || wait_ms > HF_ROUND_RETRY_MS)
        wait_ms = HF_ROUND_RETRY_MS;
    if ((c->gates_new || c->gates_pinged) && !hf_timer_is_due_by(&c->gate_timer, hf_consensus_now(c) + wait_ms + 1))
        c->env->timer_start(c->env, &c->gate_timer, wait_ms);
}

static void on_gate_task(struct hf_task *task)
{
    open_round(task->data);
}

static void on_gate_timer(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;
    uint32_t retry_ms =
        hf_cadence_left_ms(&c->ping_cadence, HF_ROUND_RETRY_MS * UINT64_C(1000000), c->env->boot_ns(c->env));

    if (c->is_closing)
        return;
    /* Ping again: a reply to the newer ping also confirms the older gates. confirm() is needed because no reply arrives
     * if the others have been removed meanwhile and this node is the only voter. */
    if (c->gates_pinged && retry_ms == 0 && hf_consensus_is_leader(c) && !c->is_held && !hf_consensus_is_mute(c)) {
        send_pings(c);
        confirm(c);
    }
    if (c->gates_new || c->gates_pinged) {
        c->env->timer_start(c->env, &c->gate_timer, retry_ms != 0 ? retry_ms : HF_ROUND_RETRY_MS);
        if (c->gates_new)
            open_round(c);
    }
}

static uint32_t votes_of(const struct hf_consensus *c, uint64_t id)
{
    const struct raft_server *s = hf_consensus_server(c, id);

    return s && s->role == RAFT_VOTER;
}

/* The question may have been delayed for any time, so it says nothing about other gates or the lease (R1011). */
void hf_consensus_gate_for_question(struct hf_consensus *c, struct hf_gate *gate, uint64_t from, uint64_t term)
{
    bool is_majority = 2 * (votes_of(c, c->config.node_id) + votes_of(c, from)) > hf_consensus_voters(c);

    if (term != raft_current_term(&c->raft) || !is_majority || c->suspension.is_active || must_wait(c)) {
        hf_consensus_gate(c, gate);
        return;
    }
    hf_counter_add(c->gates, 1);
    hf_counter_add(c->reads.by_question, 1);
    gate->read_index = read_index_now(c);
    push(&c->gates_confirmed_tail, gate);
    hf_consensus_gate_delivered(c);
}

void hf_consensus_gate_init(struct hf_consensus *c)
{
    c->gates_new_tail = &c->gates_new;
    c->gates_pinged_tail = &c->gates_pinged;
    c->gates_confirmed_tail = &c->gates_confirmed;
    c->gate_task.data = c;
    c->gate_task.cb = on_gate_task;
    c->gate_timer.data = c;
    c->gate_timer.cb = on_gate_timer;
}

/* A leader asks whether its term is still current. Only configured members may ask (R31). */
void hf_consensus_on_ping(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint64_t term = hf_read_u64(&r), sequence = hf_read_u64(&r);
    uint32_t lease_ms = hf_read_u32(&r);
    struct hf_buf *buf;
    uint8_t flags = 0;

    if (!hf_reader_done(&r) || !hf_consensus_knows(c, from))
        return;
    if (raft_current_term(&c->raft) <= term)
        flags |= FLAG_TERM_STANDS;
    if (hf_consensus_promise(c, from, term, lease_ms))
        flags |= FLAG_PROMISE;
    buf = hf_consensus_message(c);
    hf_buf_put_u64(buf, term);
    hf_buf_put_u64(buf, sequence);
    hf_buf_put_u8(buf, flags);
    hf_consensus_send_simple(c, from, HF_MSG_PONG, hf_buf_slice(buf));
}

void hf_consensus_on_pong(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint64_t term = hf_read_u64(&r), sequence = hf_read_u64(&r);
    uint8_t flags = hf_read_u8(&r);
    struct hf_other *o = hf_consensus_other(c, from);

    if (!hf_reader_done(&r) || !o || !hf_consensus_is_leader(c) || term != raft_current_term(&c->raft) ||
        !(flags & FLAG_TERM_STANDS) || sequence > c->ping_sequence)
        return;
    if (sequence > o->acked_sequence)
        o->acked_sequence = sequence;
    if (flags & FLAG_PROMISE)
        hf_consensus_lease_pong(c, o, sequence);
    confirm(c);
    if (c->gates_new)
        open_round(c);
}
