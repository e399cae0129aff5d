/* first.c: the first election of a shard that has just forked. Its clients are waiting, and no leader has existed that
 * a voter could be bound to, so the voters campaign in the order of their ids as soon as a majority is connected. They
 * make ordinary requests, and the core's own timer takes over after a failed election. */
#include "consensus/internal.h"

#define ROUND_MS  10u
#define RANK_MS   100u /* each voter starts this much later than the one before it */
#define REPEAT_MS 400u /* a pre-vote is repeated after this time */
#define HURRY_MS  5000u

static void on_round(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;
    struct hf_first_election *f = &c->first_election;
    uint64_t now = hf_consensus_now(c);
    uint32_t n_connected = 1, rank = 0;

    if (now >= f->until_ms || c->has_failed || hf_consensus_leader(c) != 0 ||
        (raft_current_term(&c->raft) != f->term && raft_voted_for(&c->raft) != 0))
        return;
    c->env->timer_start(c->env, timer, ROUND_MS);
    for (uint32_t i = 0; i < c->n_others; i++) {
        bool is_voter = hf_consensus_is_other_voter(c, &c->others[i]);

        n_connected += is_voter;
        rank += is_voter && c->others[i].id < c->config.node_id;
    }
    if (n_connected <= hf_consensus_voters(c) / 2)
        f->due_ms = 0;
    else if (f->due_ms == 0)
        f->due_ms = now + ROUND_MS + (uint64_t)rank * RANK_MS;
    if (f->due_ms == 0 || now < f->due_ms || !hf_consensus_can_step(c) || c->suspension.is_active)
        return;
    f->due_ms = now + REPEAT_MS;
    if (c->raft.state == RAFT_FOLLOWER)
        c->raft.follower_state.randomized_election_timeout = 0;
    else if (c->raft.state == RAFT_CANDIDATE)
        c->raft.candidate_state.randomized_election_timeout = 0;
    hf_consensus_arm(c);
}

void hf_consensus_hurry_first_election(struct hf_consensus *c)
{
    if (!c->is_raft_open)
        return;
    c->quiet_until_ms = 0;
    c->first_election = (struct hf_first_election){.timer = {.data = c, .cb = on_round},
                                                   .term = raft_current_term(&c->raft),
                                                   .until_ms = hf_consensus_now(c) + HURRY_MS};
    c->env->timer_start(c->env, &c->first_election.timer, 0);
}
