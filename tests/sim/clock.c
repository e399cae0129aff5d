/* clock.c: checks durations by comparing the leader's clock with simulated time. They may differ only by the drift of
 * boot clocks and by message delays, regardless of wall clocks and leader changes. A new leader may restart the count,
 * or continue an earlier leader's clock, only if no node that had been counting was left when it took over. It
 * may also miss a restarted count that has stamped no committed entry, because no voter needs to have heard of that. */
#include "sim/sim.h"

#include <inttypes.h>

/* How far off a boot clock may run, in thousandths (faults.c), with something for rounding. */
#define DRIFT_PER_MILLE 55
/* The clock may be ahead by this: a node that was just told of it adds what its own boot clock has gained. */
#define AHEAD_MS 50
/* It may be behind by the delay of the last leader's reading. A single fault delays a message by up to DELAY_MS. */
#define DELAY_MS  8000
#define BEHIND_MS 1000

/* Consecutive pauses of the new leader, and those of a node that passed the reading on, delay it for longer. The log
 * raises a clock to its last stamp, so only pauses between a leader's last entry and the next leader count. */
static int64_t allowed_delay_ms(const struct sim *s, const struct shard *sh)
{
    int64_t paused_ms = 2 * (int64_t)s->longest_pause_ms;

    if (sh->paused_in_changes_ms < paused_ms)
        paused_ms = sh->paused_in_changes_ms;
    return paused_ms > DELAY_MS ? paused_ms : DELAY_MS;
}

static void count_pauses(struct sim *s, struct shard *sh)
{
    bool is_paused = false;

    for (const struct node *n = s->nodes; n < s->nodes + s->n_all; n++)
        is_paused |= n->shard == sh && n->resume_at_ms != 0;
    if (is_paused)
        sh->paused_ms += (int64_t)(hf_sim_now_ms(s) - sh->clock_checked_ms);
    sh->clock_checked_ms = hf_sim_now_ms(s);
}

static void check_shard(struct sim *s, struct shard *sh)
{
    uint64_t now = hf_sim_now_ms(s), term = 0, from;
    int64_t passed, counted, unstamped_ms;
    struct node *leader = NULL;
    bool has_heard = false;
    bool is_new = false, is_known = false; /* the clock that was the cluster's, by somebody */

    count_pauses(s, sh);
    for (unsigned i = 0; i < s->n_all; i++) {
        struct node *n = &s->nodes[i];
        const struct hf_consensus *c = n->node && n->shard == sh ? hf_replica_consensus(n->node) : NULL;
        bool has_counted = n->counts_since == n->starts, had_clock = n->clock_from >= sh->clock_from;

        is_known |= c && has_counted && had_clock;
        if (!c || !hf_sim_is_up(n) || hf_propose_cluster_clock(hf_replica_proposer(n->node), &from) == 0)
            continue;
        n->counts_since = n->starts;
        n->clock_from = from;
        /* Until a leader has made its clock the cluster's, it stamps no entry and tells nobody. */
        if (hf_consensus_role(c) != HF_ROLE_LEADER || from != hf_consensus_term(c) || from < term)
            continue;
        term = hf_consensus_term(c);
        leader = n;
        is_new = !has_counted;
        has_heard = had_clock;
    }
    if (!leader || term < sh->clock_term)
        return;
    is_new |= term > sh->clock_term && (!is_known || (!has_heard && !sh->has_stamped));
    if (term > sh->clock_term) {
        sh->paused_in_changes_ms += sh->paused_ms;
        sh->paused_ms = 0;
    }
    sh->clock_term = term;
    counted = hf_propose_cluster_clock(hf_replica_proposer(leader->node), &from);
    sh->clock_from = from;
    unstamped_ms = counted - hf_state_time_ms(hf_replica_state(leader->node));
    if (sh->paused_ms > unstamped_ms)
        sh->paused_ms = unstamped_ms > 0 ? unstamped_ms : 0;
    if (is_new || sh->clock_began_ms == 0) {
        sh->paused_in_changes_ms = 0;
        sh->has_stamped = false;
        sh->clock_began_ms = now;
        sh->clock_began_at = counted;
        return;
    }
    counted -= sh->clock_began_at;
    sh->has_stamped |= unstamped_ms <= counted;
    passed = (int64_t)(now - sh->clock_began_ms);
    if (counted > passed + passed * DRIFT_PER_MILLE / 1000 + AHEAD_MS)
        hf_sim_complain(s, "the cluster's clock is ahead: it counted %" PRId64 " ms in %" PRId64 " at node %u", counted,
                        passed, leader->number + 1);
    if (counted < passed - passed * DRIFT_PER_MILLE / 1000 - allowed_delay_ms(s, sh) - BEHIND_MS)
        hf_sim_complain(s, "the cluster's clock is behind: it counted %" PRId64 " ms in %" PRId64 " at node %u",
                        counted, passed, leader->number + 1);
}

void hf_sim_check_clock(struct sim *s)
{
    for (unsigned i = 0; i < s->n_shards; i++)
        check_shard(s, s->shards[i]);
}
