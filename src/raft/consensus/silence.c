/* silence.c: decides when a follower considers its leader silent, which is evidence for an election (failover.c).
 *
 * The core denies votes until its own random timeout, so the slowest timer of a majority would decide. Here all
 * followers use the same limit, and their ranks keep them apart. A leader that only pauses looks the same as a frozen
 * one, so the limit depends on signs of overload:
 *
 *   - Normally it is the election timeout and a sixth.
 *   - It is two election timeouts if a leader's messages have recently paused and resumed (R753).
 *   - It is also two if this node runs late, and then a sixth of the timeout remains in any case: the leader may have
 *     stalled together with it, or its messages may be waiting in a socket (R754).
 *
 * Lease promises do not depend on any of this. */
#include "consensus/internal.h"

/* A pause extends the limit for this long. */
#define UNSTEADY_MS 20000u
/* A timer that is later than this shows that the node has stalled. */
#define LATE_MS 25u

/* The bytes of a large entry count as contact. No message is processed while a term is being stored (R13). */
static uint64_t contact_ms(const struct hf_consensus *c)
{
    uint64_t ms = c->append_heard_ms > c->progress_ms ? c->append_heard_ms : c->progress_ms;

    return ms > c->pace.stored_ms ? ms : c->pace.stored_ms;
}

static bool is_following(const struct hf_consensus *c)
{
    return c->raft.state == RAFT_FOLLOWER && hf_consensus_leader(c) != 0;
}

static void check_in(struct hf_consensus *c, uint64_t ms)
{
    c->silence.check_ms = hf_consensus_now(c) + ms;
    c->env->timer_start(c->env, &c->silence.timer, ms);
}

static uint64_t deadline_ms(const struct hf_consensus *c)
{
    const struct hf_silence *s = &c->silence;
    uint64_t since = contact_ms(c), timeout = c->config.election_timeout_ms, grace = timeout / 6;
    bool is_overloaded = since < s->unsteady_until_ms || s->stalled_ms > since;
    uint64_t at = since + timeout + (is_overloaded ? timeout : grace);

    return at > s->stalled_ms + grace ? at : s->stalled_ms + grace;
}

static void on_check(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;
    struct hf_silence *s = &c->silence;
    uint64_t now = hf_consensus_now(c), since = contact_ms(c), at = since + c->config.election_timeout_ms;

    if (!is_following(c))
        return;
    /* Only one stall counts, so that a node that is always late still reaches the deadline. */
    if (now > s->check_ms + LATE_MS && s->stalled_ms <= since)
        s->stalled_ms = now;
    if (now >= at)
        at = deadline_ms(c);
    if (now < at) {
        check_in(c, at - now);
        return;
    }
    s->found_ms = now;
    hf_consensus_examine_leader(c);
}

void hf_consensus_silence_init(struct hf_consensus *c)
{
    c->silence.timer = (struct hf_timer){.data = c, .cb = on_check};
}

void hf_consensus_check_silence(struct hf_consensus *c)
{
    if (!c->is_closing)
        check_in(c, 0);
}

/* R30: a leader is known only from its own messages in the current term. */
void hf_consensus_hear_leader(struct hf_consensus *c, uint64_t id, uint64_t term)
{
    uint64_t now = hf_consensus_now(c);

    if (term != c->leader_term)
        c->failover.backed_until_ms = 0; /* that election has ended */
    else if (now - contact_ms(c) > c->config.heartbeat_ms + c->config.election_timeout_ms / 4)
        c->silence.unsteady_until_ms = now + UNSTEADY_MS;
    c->leader_id = id;
    c->leader_term = term;
    c->append_heard_ms = now;
    if (!hf_timer_is_active(&c->silence.timer))
        hf_consensus_check_silence(c);
}

bool hf_consensus_is_leader_silent(const struct hf_consensus *c)
{
    return c->silence.found_ms > contact_ms(c);
}

uint64_t hf_consensus_fallback_ms(const struct hf_consensus *c)
{
    uint64_t timeout = c->config.election_timeout_ms, bound, drawn, at;

    if (!is_following(c) || c->silence.check_ms == 0)
        return 0;
    bound = hf_consensus_bound_until_ms(c);
    /* The ranks begin after any lease promise has ended. Half of the core's random part remains. */
    at = deadline_ms(c) > bound ? deadline_ms(c) : bound;
    drawn = c->raft.follower_state.randomized_election_timeout;
    at += timeout / 3 + (drawn > timeout ? drawn - timeout : 0) / 2;
    /* The delay is bounded: a candidate that cannot win may renew its grant forever, while the only winner waits. */
    return at > c->failover.backed_until_ms ? at : hf_min_u64(c->failover.backed_until_ms, at + 4 * timeout);
}
