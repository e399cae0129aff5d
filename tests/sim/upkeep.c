/* upkeep.c: simulated operator maintenance: requests for scrubs and compactions, and the choice between differing
 * replicas when no majority agrees. */
#include "replica/compaction.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

#define TURNS_PER_REQUEST 300u   /* on average, of 5 ms */
#define UNDECIDED_MS      20000u /* after everything healed: until then, members that return may decide it */
#define COMPARE_MS        7000u  /* after a copy: one round of comparison confirms it, and the next counts its vote */

static void request(struct sim *s)
{
    struct node *n = &s->nodes[hf_prng_below(&s->prng, s->n_all)];

    if (!hf_sim_is_up(n))
        return;
    if (hf_prng_below(&s->prng, 2) == 0) {
        if (hf_sim_fault(s, FAULT_UPKEEP, "node %u is asked to scrub", n->number + 1)) {
            s->tally[TALLY_SCRUB]++;
            (void)hf_scrub_request(hf_replica_scrub(n->node));
        }
    } else if (hf_sim_fault(s, FAULT_UPKEEP, "node %u is asked to compact", n->number + 1)) {
        s->tally[TALLY_COMPACTION]++;
        (void)hf_compaction_start(hf_replica_compaction(n->node));
    }
}

/* ---- no majority -------------------------------------------------------------------------------------- */

static bool is_undecided(const struct sim *s, const struct shard *sh)
{
    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].node && s->nodes[i].shard == sh && s->nodes[i].integrity.fault.kind == HF_FAULT_UNDECIDED)
            return true;
    return false;
}

static bool is_voter(const struct member_view *view, uint64_t id)
{
    for (unsigned i = 0; i < view->n; i++)
        if (view->members[i].id == id)
            return view->members[i].is_voter;
    return false;
}

static void find_unconfirmed(void *data, const char *path, uint64_t size)
{
    (void)size;
    *(bool *)data |= strstr(path, "/unconfirmed") != NULL;
}

/* A copy that arrived after a node went wrong has no vote (R69). Otherwise the majority is there and has to decide. */
static void choose_trusted(struct sim *s, struct shard *sh, const struct member_view *view)
{
    unsigned voters = 0, witnesses = 0;

    for (unsigned i = 0; i < view->n; i++)
        voters += view->members[i].is_voter;
    for (unsigned i = 0; i < s->n_all; i++) {
        struct node *n = &s->nodes[i];
        bool is_copy = false;

        if (!n->node || n->shard != sh || !is_voter(view, n->id) || n->integrity.wrong_index != 0)
            continue;
        hf_sim_disk_each(hf_sim_disk_of(n), find_unconfirmed, &is_copy);
        witnesses += !is_copy;
        sh->trusted = n;
    }
    if (hf_sim_is_right_state_lost(s, sh))
        sh->trusted = hf_sim_leader_of(s, sh);
    s->tally[TALLY_UNDECIDED]++;
    if (witnesses > voters / 2)
        hf_sim_complain(s, "%u of %u voters computed the right state, and the others are not outvoted", witnesses,
                        voters);
    else if (!sh->trusted)
        hf_sim_complain(s, "no voter is known to have the right state");
}

static bool is_copying(const struct sim *s, const struct shard *sh)
{
    struct hf_snapshot_progress copy;

    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].node && s->nodes[i].shard == sh &&
            hf_snapshots_progress(hf_replica_snapshots(s->nodes[i].node), &copy, 1) != 0)
            return true;
    return false;
}

/* As the alarm says: demote every voter but one that is right. */
static void decide(struct sim *s, struct shard *sh)
{
    struct node *leader = hf_sim_leader_of(s, sh);

    if (is_copying(s, sh))
        sh->copied_ms = hf_sim_now_ms(s);
    if (!leader || s->is_asking || hf_sim_now_ms(s) < s->heal_ms + UNDECIDED_MS || !is_undecided(s, sh))
        return;
    if (!sh->trusted && hf_sim_now_ms(s) >= sh->copied_ms + COMPARE_MS)
        choose_trusted(s, sh, &leader->view);
    for (unsigned i = 0; i < leader->view.n && sh->trusted && !s->is_asking; i++)
        if (leader->view.members[i].is_voter && leader->view.members[i].id != sh->trusted->id)
            hf_sim_demote(s, leader, leader->view.members[i].id);
}

void hf_sim_upkeep_turn(struct sim *s)
{
    hf_sim_draw_as(s, DRAW_UPKEEP);
    for (unsigned i = 0; i < s->n_shards && s->is_ending && s->knows_harm && s->heals; i++)
        decide(s, s->shards[i]);
    if (!s->is_healing && s->faults & FAULT_UPKEEP && hf_prng_below(&s->prng, TURNS_PER_REQUEST) == 0)
        request(s);
}
