/* sites.c: derives the roles of the sites from the listing, which does not name them. See layout.h. */
#include "rebalance/layout.h"

#include <inttypes.h>

static bool is_learner(const struct hf_listing *l, const struct hf_listed_node *n)
{
    return (n->role == HF_LISTED_LEARNER || n->role == HF_LISTED_ASSIGNED) && !layout_is_staged(l, n);
}

/* While a voter is lost, a learner on a spare machine is the one that the cluster has recruited in its place. */
void layout_find_learners(struct layout *y)
{
    const struct hf_listing *l = y->listing;
    const char *votes_to = y->goal->votes_to;
    bool lacks_voter = false;

    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        lacks_voter |= n->role == HF_LISTED_VOTER && !n->is_connected;
    for (uint32_t m = 0; m < y->n_machines; m++) {
        struct machine *machine = &y->machines[m];
        bool has_voter = false;

        for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
            if (y->machine_of[n - l->nodes] != m)
                continue;
            has_voter |= n->role == HF_LISTED_VOTER;
            machine->has_learner |= is_learner(l, n) && !(lacks_voter && hf_names_have(l->spares, machine->name));
        }
        machine->is_learning = *votes_to
                                   ? (has_voter || machine->has_learner) && !hf_names_have(votes_to, machine->name)
                                   : machine->has_learner && !has_voter;
        machine->is_learning &= !machine->is_excluded;
    }
}

/* Returns a complete shard with fewer voters that has a learner where shard k has a voter, or NONE. Shard k is
 * then between the promotions and the demotions of an exchange, and its doubled number of voters must not spread. */
static uint32_t find_unexchanged(const struct layout *y, const uint32_t *counts, uint32_t k)
{
    const struct hf_listing *l = y->listing;

    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (!is_learner(l, n) || counts[n->shard] >= counts[k] || counts[n->shard] < REBALANCE_VOTERS_MIN)
            continue;
        for (uint32_t i = 0; i < l->n_nodes; i++)
            if (l->nodes[i].shard == k && l->nodes[i].role == HF_LISTED_VOTER &&
                y->machine_of[i] == y->machine_of[n - l->nodes])
                return n->shard;
    }
    return NONE;
}

/* During a move, a shard has one voter more or less than is intended. */
bool layout_count_voters(struct layout *y)
{
    const struct hf_listing *l = y->listing;
    uint32_t counts[HF_SHARDS_MAX] = {0}, most = REBALANCE_VOTERS_MIN, limit = HF_SHARD_NODES_MAX, n_named = 0;
    char name[HF_MAP_NAME_BYTES];

    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->role == HF_LISTED_VOTER)
            counts[n->shard]++;
    for (uint32_t k = 0; k < l->n_shards; k++)
        if (l->shards[k].staged_voters != 0)
            counts[k] = l->shards[k].staged_voters;
    for (uint32_t k = 0; k < l->n_shards; k++) {
        uint32_t other = find_unexchanged(y, counts, k), n = counts[other != NONE ? other : k];

        if (other != NONE && !*y->goal->votes_to && !*y->goal->without)
            return layout_fail(y,
                               "shard %" PRIu32 " has %" PRIu32 " voters, some of them on the machines of the learners "
                               "of shard %" PRIu32 ", which has %" PRIu32 ". Choose the voters' machines with "
                               "--votes-to, or promote those learners too with holdfast member promote",
                               k, counts[k], other, n);
        most = n > most ? n : most;
    }
    for (const char *list = y->goal->votes_to; hf_names_next(&list, name);)
        n_named++;
    if (n_named >= REBALANCE_VOTERS_MIN && n_named < limit)
        limit = n_named;
    y->n_voters = y->plan->n_voters = most < limit ? most : limit;
    return true;
}

static bool is_target(const struct layout *y, uint32_t m)
{
    for (uint32_t k = 0; k < y->n_shards; k++)
        if (shard_is_on(&y->shards[k], m))
            return true;
    return false;
}

static void add_zone(char list[HF_LISTED_NAMES_BYTES], const char *zone)
{
    size_t len = strlen(list);

    if (*zone && !hf_names_have(list, zone) && len + strlen(zone) + 2 <= HF_LISTED_NAMES_BYTES)
        snprintf(list + len, HF_LISTED_NAMES_BYTES - len, "%s%s", len != 0 ? "," : "", zone);
}

/* The listed zones that will have voters remain, in their order. If there is none, the voters' zones replace them. */
void layout_adjust_zones(struct layout *y)
{
    const struct rebalance_goal *goal = y->goal;
    char kept[HF_LISTED_NAMES_BYTES] = "", all[HF_LISTED_NAMES_BYTES] = "", zone[HF_MAP_NAME_BYTES];
    bool loses_zone = false;

    for (const char *list = goal->leader_zones; hf_names_next(&list, zone);) {
        for (uint32_t m = 0; m < y->n_machines; m++)
            if (strcmp(y->machines[m].zone_name, zone) == 0 && is_target(y, m))
                add_zone(kept, zone);
        loses_zone |= !hf_names_have(kept, zone);
    }
    for (uint32_t m = 0; m < y->n_machines; m++)
        if (is_target(y, m))
            add_zone(all, y->machines[m].zone_name);
    if (loses_zone && (*goal->votes_to || (!*kept && y->may_promote)))
        memcpy(layout_add_step(y, REBALANCE_ZONES, 0)->names, *kept ? kept : all, sizeof all);
}
