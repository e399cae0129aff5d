/* clock.c: checks durations by comparing the leader's clock with simulated time. They may differ only by the drift of
 * boot clocks and by message delays, regardless of wall clocks and leader changes. A new leader may restart the count,
 * or continue an earlier leader's clock, only if no node that had been counting was left when it took over. */
#include "sim/sim.h"

#include <inttypes.h>

/* How far off a boot clock may run, in thousandths (faults.c), with something for rounding. */
#define DRIFT_PER_MILLE 55
/* The clock may be ahead by this: a node that was just told of it adds what its own boot clock has gained. */
#define AHEAD_MS 50
/* It may be behind by the delay of the last leader's reading. A single fault delays a message by up to DELAY_MS, and
 * consecutive pauses of the receiver by their sum. A node that passes the reading on may have been paused too. */
#define DELAY_MS  8000
#define BEHIND_MS 1000

static void check_shard(struct sim *s, struct shard *sh)
{
    uint64_t now = hf_sim_now_ms(s), term = 0, from;
    int64_t paused_ms = 2 * (int64_t)s->longest_pause_ms;
    int64_t passed, counted, delay_ms = paused_ms > DELAY_MS ? paused_ms : DELAY_MS;
    struct node *leader = NULL;
    bool is_new = false, is_known = false; /* the clock that was the cluster's, by somebody */

    for (unsigned i = 0; i < s->n_all; i++) {
        struct node *n = &s->nodes[i];
        const struct hf_consensus *c = n->node && n->shard == sh ? hf_replica_consensus(n->node) : NULL;
        bool has_counted = n->counts_since == n->starts;

        is_known |= c && has_counted && n->clock_from >= sh->clock_from;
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
    }
    if (!leader || term < sh->clock_term)
        return;
    is_new |= term > sh->clock_term && !is_known;
    sh->clock_term = term;
    counted = hf_propose_cluster_clock(hf_replica_proposer(leader->node), &from);
    sh->clock_from = from;
    if (is_new || sh->clock_began_ms == 0) {
        sh->clock_began_ms = now;
        sh->clock_began_at = counted;
        return;
    }
    counted -= sh->clock_began_at;
    passed = (int64_t)(now - sh->clock_began_ms);
    if (counted > passed + passed * DRIFT_PER_MILLE / 1000 + AHEAD_MS)
        hf_sim_complain(s, "the cluster's clock is ahead: it counted %" PRId64 " ms in %" PRId64 " at node %u", counted,
                        passed, leader->number + 1);
    if (counted < passed - passed * DRIFT_PER_MILLE / 1000 - delay_ms - BEHIND_MS)
        hf_sim_complain(s, "the cluster's clock is behind: it counted %" PRId64 " ms in %" PRId64 " at node %u",
                        counted, passed, leader->number + 1);
}

void hf_sim_check_clock(struct sim *s)
{
    for (unsigned i = 0; i < s->n_shards; i++)
        check_shard(s, s->shards[i]);
}
