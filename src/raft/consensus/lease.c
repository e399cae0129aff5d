/* lease.c: read leases, which let a gate (gate.c) pass without a round trip.
 *
 * A ping from the leader of term P can request a promise of some length. A voter that grants it (bit 1 of the pong)
 * neither votes nor campaigns for that long, by its own clock. The leader holds a lease while a majority of the voters
 * is bound in this way: no later leader can exist, so nothing is committed that it does not know. Each of the following
 * rules prevents a stale read (docs/internals/consensus.md):
 *
 *   - Clocks are CLOCK_BOOTTIME and are never cached. The leader reads its clock after noting the read's commit index.
 *   - A promise counts from when its ping was sent, and ends earlier for the leader by a margin for clock drift.
 *   - Each voter's promise has its own end, and the lease is evaluated at each use: a majority of the voters of the
 *     newest configuration, committed or not, must be bound now. The leader counts itself if it is one of them. If it
 *     is not, it gets no lease from a sole voter, which needs no votes and has no quiet period after a restart.
 *   - An entry of the leader's own term has been committed and delivered.
 *   - A leader that starts a transfer has no lease for the rest of its term, whatever the outcome. It also has none
 *     while an update is held or its disk hangs.
 *   - Only a follower in the ping's own term makes a promise, since late replies can still advance a campaign. It
 *     promises only to a configured member, and for at most HF_LEASE_MAX_MS. That is also the quiet period after a
 *     start, which forgets promises.
 *   - A promise yields only to the election for term P + 1 that the leader of term P ordered itself. It is void after
 *     that, and once a later leader is known, because its beneficiary no longer has a lease.
 *
 * An idle cluster sends nothing: the lease is renewed when it is used and less than half of it is left. */
#include "consensus/internal.h"

/* A promise ends earlier for the leader than for the voter by this margin, plus 1 ms for the clock's resolution. */
#define HF_LEASE_DRIFT_PERCENT 10u

static uint32_t usable_ms(uint32_t lease_ms)
{
    uint32_t margin = (lease_ms * HF_LEASE_DRIFT_PERCENT + 99) / 100 + 1;

    return lease_ms > margin ? lease_ms - margin : 0;
}

/* ---- the leader --------------------------------------------------------------------------------------- */

static bool may_hold(const struct hf_consensus *c)
{
    uint64_t term = raft_current_term(&c->raft);

    return hf_consensus_is_leader(c) && c->role == HF_ROLE_LEADER && c->reported_term == term &&
           c->config.lease_ms > 0 && c->lease.barred_term != term && !c->is_held && !hf_consensus_is_mute(c);
}

/* Returns the lease length that the next ping requests; 0 = none. */
static uint32_t wanted_ms(const struct hf_consensus *c)
{
    if (!may_hold(c))
        return 0;
    return c->config.lease_ms < HF_LEASE_MAX_MS ? c->config.lease_ms : HF_LEASE_MAX_MS;
}

uint32_t hf_consensus_lease_ping(struct hf_consensus *c, uint64_t sequence)
{
    uint32_t at = (uint32_t)(sequence % HF_PINGS_REMEMBERED);

    c->lease.pings[at].sequence = sequence;
    c->lease.pings[at].lease_ms = wanted_ms(c);
    c->lease.pings[at].sent_ms = c->lease.pinged_ms = hf_consensus_now(c);
    return c->lease.pings[at].lease_ms;
}

void hf_consensus_lease_pong(struct hf_consensus *c, struct hf_other *o, uint64_t sequence)
{
    uint32_t at = (uint32_t)(sequence % HF_PINGS_REMEMBERED);
    uint64_t end_ms;

    if (c->lease.pings[at].sequence != sequence || c->lease.pings[at].lease_ms == 0)
        return; /* its send time is forgotten, or it requested no lease */
    end_ms = c->lease.pings[at].sent_ms + usable_ms(c->lease.pings[at].lease_ms);
    if (end_ms > o->promise_end_ms)
        o->promise_end_ms = end_ms;
}

/* Returns the time until which a majority of the voters of the newest configuration is bound. */
static uint64_t end_of_majority(const struct hf_consensus *c)
{
    uint64_t ends[HF_MEMBERS_MAX];
    uint32_t n = 0;
    bool is_voter = false;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        uint64_t end = 0;

        if (s->role != RAFT_VOTER)
            continue;
        if (n == HF_MEMBERS_MAX)
            return 0; /* no valid configuration has more voters */
        if (s->id == c->config.node_id) {
            end = UINT64_MAX;
            is_voter = true;
        } else {
            for (uint32_t k = 0; k < c->n_others; k++)
                if (c->others[k].id == s->id)
                    end = c->others[k].promise_end_ms;
        }
        /* Insertion sort, descending: at most HF_MEMBERS_MAX voters. */
        uint32_t at = n++;
        while (at > 0 && ends[at - 1] < end) {
            ends[at] = ends[at - 1];
            at--;
        }
        ends[at] = end;
    }
    if (n == 0 || (n == 1 && !is_voter))
        return 0;
    return ends[n / 2];
}

/* Returns the remaining time of the lease; 0 = no lease. */
static uint64_t left_ms(const struct hf_consensus *c)
{
    uint64_t end, now;

    if (!may_hold(c) || c->own_term_index == 0 || c->delivered_index < c->own_term_index)
        return 0;
    end = end_of_majority(c);
    now = hf_consensus_now(c);
    return end > now ? end - now : 0;
}

bool hf_consensus_has_lease(const struct hf_consensus *c)
{
    return c->is_raft_open && left_ms(c) > 0;
}

/* Whether to renew the lease after a gate has passed by it. Renewals are at least an eighth of its length apart. */
bool hf_consensus_lease_wants_ping(const struct hf_consensus *c)
{
    uint32_t usable = usable_ms(wanted_ms(c));

    return usable > 0 && left_ms(c) < usable / 2 && hf_consensus_now(c) - c->lease.pinged_ms >= usable / 8 + 1;
}

/* A new leader starts without promises. */
void hf_consensus_lease_reset(struct hf_consensus *c)
{
    memset(c->lease.pings, 0, sizeof c->lease.pings);
    for (uint32_t i = 0; i < c->n_others; i++)
        c->others[i].promise_end_ms = 0;
}

void hf_consensus_lease_give_up(struct hf_consensus *c)
{
    c->lease.barred_term = raft_current_term(&c->raft);
}

uint64_t hf_consensus_transfer_term(const struct hf_consensus *c)
{
    return c->lease.barred_term;
}

void hf_consensus_set_lease(struct hf_consensus *c, uint32_t lease_ms)
{
    c->config.lease_ms = lease_ms;
}

/* ---- the voter ---------------------------------------------------------------------------------------- */

bool hf_consensus_promise(struct hf_consensus *c, uint64_t from, uint64_t term, uint32_t lease_ms)
{
    uint64_t end_ms;

    if (lease_ms == 0 || lease_ms > HF_LEASE_MAX_MS || c->raft.state != RAFT_FOLLOWER ||
        raft_current_term(&c->raft) != term || !hf_consensus_is_configured(c, from))
        return false;
    end_ms = hf_consensus_now(c) + lease_ms;
    if (end_ms > c->lease.promised_until_ms)
        c->lease.promised_until_ms = end_ms;
    c->lease.promised_term = term;
    hf_counter_add(c->lease.promises, 1);
    return true;
}

/* A sole voter needs no votes, and no other leader depends on its promises. */
static bool is_sole_voter(const struct hf_consensus *c)
{
    const struct raft_server *self = hf_consensus_server(c, c->config.node_id);

    return self && self->role == RAFT_VOTER && hf_consensus_voters(c) == 1;
}

/* Returns the time until which this node must not campaign, because of a promise that it has made or may have made
 * before its start (R10). */
uint64_t hf_consensus_bound_until_ms(const struct hf_consensus *c)
{
    uint64_t quiet_ms = is_sole_voter(c) ? 0 : c->quiet_until_ms;

    return quiet_ms > c->lease.promised_until_ms ? quiet_ms : c->lease.promised_until_ms;
}

/* The leader that received the promise has transferred leadership or has a successor, so it has no lease. */
void hf_consensus_void_promise(struct hf_consensus *c)
{
    c->lease.promised_until_ms = 0;
}

/* Whether this vote or pre-vote request may be processed now. */
bool hf_consensus_may_vote(struct hf_consensus *c, const struct raft_request_vote *m)
{
    uint64_t now = hf_consensus_now(c);

    if (now < c->lease.promised_until_ms) {
        /* Only a transfer by the promised leader ends the promise; a delayed one has another term (R8). */
        if (!m->disrupt_leader || m->pre_vote || m->term != c->lease.promised_term + 1)
            return false;
        hf_consensus_void_promise(c);
    }
    return m->disrupt_leader || is_sole_voter(c) || now >= c->quiet_until_ms;
}

void hf_consensus_lease_init(struct hf_consensus *c)
{
    c->lease.by_lease =
        hf_stats_counter(c->stats, "raft_read_gates_by_lease_total", NULL, "Read gates that passed by the lease");
    c->lease.by_round = hf_stats_counter(c->stats, "raft_read_gates_by_round_total", NULL,
                                         "Read gates that passed by a confirmation round");
    c->lease.promises =
        hf_stats_counter(c->stats, "raft_lease_promises_total", NULL, "Promises given to a leader for its lease");
}
