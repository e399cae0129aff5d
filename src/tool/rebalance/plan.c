/* plan.c: checks the cluster and the goal, and decides which shards there will be. See plan.h and layout.h. */
#include "base/mem.h"
#include "base/util.h"
#include "entry/entry.h"
#include "rebalance/layout.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

bool layout_fail(struct layout *y, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(y->plan->why, sizeof y->plan->why, format, args);
    va_end(args);
    return false;
}

struct rebalance_step *layout_add_step(struct layout *y, enum rebalance_kind kind, uint32_t shard)
{
    struct rebalance_plan *p = y->plan;

    if ((p->n_steps & (p->n_steps - 1)) == 0)
        p->steps = hf_realloc(p->steps, (2 * (size_t)p->n_steps + 1) * sizeof *p->steps);
    p->steps[p->n_steps] = (struct rebalance_step){.kind = kind, .shard = shard};
    return &p->steps[p->n_steps++];
}

bool layout_is_staged(const struct hf_listing *l, const struct hf_listed_node *node)
{
    return (node->role == HF_LISTED_ASSIGNED || node->role == HF_LISTED_LEARNER) &&
           hf_names_have(l->shards[node->shard].staged, node->name);
}

uint32_t layout_node_index(const struct hf_listed_node *node)
{
    const char *dash = strrchr(node->name, '-');
    int64_t index;

    if (!dash || strcmp(node->name, node->machine) == 0 || !hf_parse_int64(hf_slice_str(dash + 1), &index))
        return 0;
    return index < NONE ? (uint32_t)index + 1 : NONE;
}

/* An idle node does not report its probe. A founder without a name on a named machine is probably such a pod. */
bool layout_wants_vote(const struct hf_listed_node *node)
{
    return (node->must_vote && layout_node_index(node) == 0) ||
           (node->name[strspn(node->name, "0123456789")] == 0 && strcmp(node->name, node->machine) != 0);
}

/* ---- machines ------------------------------------------------------------------------------------------ */

static uint32_t find_machine(const struct layout *y, const char *name)
{
    for (uint32_t m = 0; m < y->n_machines; m++)
        if (strcmp(y->machines[m].name, name) == 0)
            return m;
    return NONE;
}

static int compare_machines(const void *a, const void *b)
{
    return strcmp(((const struct machine *)a)->name, ((const struct machine *)b)->name);
}

static uint32_t rank_of_zone(const char *list, const char *zone)
{
    char name[HF_MAP_NAME_BYTES];
    uint32_t rank = 0;

    while (hf_names_next(&list, name) && strcmp(name, zone) != 0)
        rank++;
    return rank;
}

/* The nodes of a machine are assumed to share its disk. */
static void add_node(struct layout *y, const struct hf_listed_node *node, struct machine *m)
{
    int64_t free_bytes = node->free_bytes - (int64_t)y->goal->min_free_bytes;
    bool is_ours = node->role == HF_LISTED_IDLE || node->role == HF_LISTED_VOTER || layout_is_staged(y->listing, node);

    m->capacity += is_ours && node->is_connected && !m->is_excluded && !layout_is_frozen(y, node->shard);
    if (node->free_bytes >= 0 && free_bytes < m->free_bytes)
        m->free_bytes = free_bytes;
}

/* Copies that have begun will take more space. */
static void reserve_space(const struct hf_listing *l, const struct hf_listed_node *node, struct machine *m)
{
    if (m->free_bytes == INT64_MAX)
        return;
    if (node->role == HF_LISTED_ASSIGNED)
        m->free_bytes -= (int64_t)(l->shards[node->shard].bytes + HF_REPLICA_FIXED_BYTES);
    else if (node->copy_bytes > node->copy_done)
        m->free_bytes -= (int64_t)(node->copy_bytes - node->copy_done);
}

/* A spare is an ordinary machine while it has a voter, or belongs to a tenant. */
static bool is_withheld(const struct layout *y, uint32_t m)
{
    const struct hf_listing *l = y->listing;
    const char *name = y->machines[m].name;
    bool is = hf_names_have(l->spares, name) && !hf_names_have(y->goal->tenant_machines, name) &&
              !hf_names_have(y->goal->votes_to, name);

    for (uint32_t k = 0; is && k < l->n_shards; k++)
        is = !hf_names_have(l->shards[k].machines, name);
    for (const struct hf_listed_node *n = l->nodes; is && n < l->nodes + l->n_nodes; n++)
        is = y->machine_of[n - l->nodes] != m ||
             !(n->role == HF_LISTED_VOTER || layout_is_staged(l, n) || layout_wants_vote(n));
    return is;
}

static void read_machines(struct layout *y)
{
    const struct hf_listing *l = y->listing;
    const char **zones = hf_calloc(l->n_nodes + 1, sizeof *zones);

    y->machines = hf_calloc(l->n_nodes + 1, sizeof *y->machines);
    y->machine_of = hf_calloc(l->n_nodes + 1, sizeof *y->machine_of);
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (find_machine(y, n->machine) == NONE)
            y->machines[y->n_machines++] = (struct machine){.name = n->machine,
                                                            .is_excluded = hf_names_have(y->goal->without, n->machine),
                                                            .free_bytes = INT64_MAX};
    qsort(y->machines, y->n_machines, sizeof *y->machines, compare_machines);
    for (uint32_t i = 0; i < l->n_nodes; i++) {
        uint32_t m = y->machine_of[i] = find_machine(y, l->nodes[i].machine);

        add_node(y, &l->nodes[i], &y->machines[m]);
        if (!zones[m] || !*zones[m])
            zones[m] = l->nodes[i].zone;
    }
    for (uint32_t i = 0; i < l->n_nodes; i++)
        reserve_space(l, &l->nodes[i], &y->machines[y->machine_of[i]]);
    layout_find_learners(y);
    for (uint32_t m = 0; m < y->n_machines; m++) {
        uint32_t first = *zones[m] ? 0 : m;

        while (strcmp(zones[first], zones[m]) != 0)
            first++;
        y->machines[m].zone = first;
        y->machines[m].leader_rank = rank_of_zone(y->goal->leader_zones, zones[m]);
        y->machines[m].zone_name = zones[m];
        y->machines[m].may_lead = hf_names_have(y->goal->leader_zones, zones[m]);
        if (y->machines[m].is_learning) {
            y->machines[m].n_for_learners = y->machines[m].capacity;
            y->machines[m].capacity = 0;
        } else if (is_withheld(y, m)) {
            y->machines[m].n_spare = y->machines[m].capacity;
            y->machines[m].capacity = 0;
        }
    }
    hf_free(zones);
}

/* ---- checks -------------------------------------------------------------------------------------------- */

/* A lost machine is unknown once its last node has been removed, which an interrupted run may have done. */
static bool check_names(struct layout *y)
{
    bool may_be_gone = y->goal->is_continued || hf_listing_has_staged(y->listing);
    char name[HF_MAP_NAME_BYTES];

    for (const char *list = y->goal->without; !may_be_gone && hf_names_next(&list, name);)
        if (find_machine(y, name) == NONE)
            return layout_fail(y, "the cluster has no node on a machine called %s; holdfast shard list shows them",
                               name);
    for (const char *list = y->goal->votes_to; hf_names_next(&list, name);)
        if (find_machine(y, name) == NONE)
            return layout_fail(y, "--votes-to names %s, but the cluster has no node on such a machine", name);
    for (const char *list = y->goal->tenant_machines; hf_names_next(&list, name);)
        if (find_machine(y, name) == NONE)
            return layout_fail(y,
                               "the cluster has no node on a machine called %s: start one there with holdfastd "
                               "--machine %s --join HOST:PORT",
                               name, name);
    return true;
}

static bool check_shard(struct layout *y, uint32_t k)
{
    const struct hf_listing *l = y->listing;

    if (l->shards[k].state == HF_LISTED_UNREACHABLE || !*l->shards[k].leader)
        return layout_fail(y,
                           "shard %" PRIu32 " has no leader. Start a majority of its voters; if they are lost, run "
                           "holdfast recover on a remaining node of that shard, and then rebalance again",
                           k);
    for (uint32_t i = 0; i < l->n_nodes; i++) {
        const struct hf_listed_node *n = &l->nodes[i];

        if (n->shard == k && n->role == HF_LISTED_VOTER && !n->is_connected &&
            !y->machines[y->machine_of[i]].is_excluded)
            return layout_fail(y,
                               "voter %s of shard %" PRIu32
                               " is not connected. Start it; if it is lost, remove it with "
                               "holdfast member remove %s, or its whole machine with --without %s",
                               n->name, k, n->name, n->machine);
    }
    return true;
}

static bool check_cluster(struct layout *y)
{
    for (uint32_t k = 0; k < y->listing->n_shards; k++) {
        if (!layout_is_frozen(y, k) && !check_shard(y, k)) {
            y->plan->may_be_transient = true;
            return false;
        }
    }
    return check_names(y);
}

static bool check_machines(struct layout *y, uint32_t k)
{
    const char *pinned = y->shards[k].pinned;
    uint32_t n = 0;

    for (uint32_t m = 0; m < y->n_machines; m++)
        n += layout_may_vote(y, &y->shards[k], m);
    if (n >= y->n_voters)
        return true;
    if (k == y->tenant)
        return layout_fail(y, "a shard needs %" PRIu32 " machines with available nodes, but --to names only %" PRIu32,
                           y->n_voters, n);
    if (*pinned)
        return layout_fail(
            y,
            "shard %" PRIu32 " needs %" PRIu32 " machines, but only %" PRIu32 " of those to which it is "
            "pinned (%s) can be used. Choose others with holdfast shard split --tag TAG --to MACHINES, or "
            "run holdfast shard unpin %" PRIu32,
            k, y->n_voters, n, pinned, k);
    if (*y->goal->votes_to)
        return layout_fail(y,
                           "shard %" PRIu32 " needs %" PRIu32 " voters, but only %" PRIu32
                           " machines of --votes-to have "
                           "a connected member of it or an idle node",
                           k, y->n_voters, n);
    return layout_fail(y,
                       "each shard needs %" PRIu32 " machines, but only %" PRIu32 " can be used: run holdfastd --name "
                       "NAME --processes %" PRIu32 " --join HOST:PORT on %" PRIu32 " more",
                       y->n_voters, n, y->n_shards, y->n_voters - n);
}

/* ---- the shards ---------------------------------------------------------------------------------------- */

/* The load is assumed to follow the data. */
static void split(struct layout *y, uint32_t parent, const struct hf_slots *slots)
{
    struct shard *p = &y->shards[parent], *c = &y->shards[y->n_shards++];
    double part = layout_weigh(y, slots) / layout_weigh(y, &p->slots);

    c->parent = parent;
    c->slots = c->gift = *slots;
    c->n_slots = hf_slots_count(slots);
    c->copy_bytes = p->bytes;
    c->bytes = c->gift_bytes = (uint64_t)((double)p->bytes * part);
    c->rate = p->rate * part;
    p->rate -= c->rate;
    p->median.n_upper = 0;
    c->pinned = "";
    for (size_t i = 0; i < sizeof slots->bits; i++)
        p->slots.bits[i] &= (uint8_t)~slots->bits[i];
    p->n_slots -= c->n_slots;
    p->bytes -= c->bytes;
    if (p->parent == NONE)
        p->copy_bytes = p->bytes; /* it moves after its splits */
}

/* Slot 0 cannot leave shard 0, so for that slot all others do. */
static bool add_tenant(struct layout *y)
{
    uint32_t slot = (uint32_t)hf_effective_slot((int32_t)y->goal->tenant_slot, y->goal->untagged);
    uint32_t owner = hf_listing_owner(y->listing, slot);
    struct hf_slots slots = {0};

    y->tenant = owner;
    if (y->shards[owner].n_slots > 1) {
        if (y->n_shards == HF_SHARDS_MAX)
            return layout_fail(y, "the cluster already has the maximum of %u shards", HF_SHARDS_MAX);
        if (slot == 0) {
            slots = y->shards[0].slots;
            slots.bits[0] &= (uint8_t)~1u;
        } else {
            hf_slots_add(&slots, slot);
            y->tenant = y->n_shards;
        }
        split(y, owner, &slots);
    }
    y->shards[y->tenant].pinned = y->goal->tenant_machines;
    return true;
}

static bool halve_largest(struct layout *y)
{
    struct hf_slots upper = {0};
    uint32_t largest = layout_choose_split(y, &upper);

    if (largest == NONE)
        return layout_fail(y, "no shard can be split, because each is pinned or has only one slot");
    split(y, largest, &upper);
    return true;
}

static void read_shards(struct layout *y)
{
    const struct hf_listing *l = y->listing;

    y->n_shards = l->n_shards;
    y->tenant = NONE;
    for (uint32_t k = 0; k < HF_SHARDS_MAX; k++) {
        struct shard *s = &y->shards[k];

        *s = (struct shard){.parent = NONE, .leader = NONE, .holds = s->holds, .pinned = ""};
        memset(s->holds, HOLD_NONE, y->n_machines);
        if (k >= l->n_shards)
            continue;
        s->slots = l->shards[k].slots;
        if (y->goal->untagged == HF_UNTAGGED_TOGETHER) /* R510: no split may take this slot */
            s->slots.bits[HF_DEFAULT_SLOT / 8] &= (uint8_t)~(1u << HF_DEFAULT_SLOT % 8);
        s->n_slots = hf_slots_count(&s->slots);
        s->bytes = s->copy_bytes = l->shards[k].bytes;
        s->pinned = l->shards[k].machines;
        s->rate = y->goal->use ? (double)y->goal->use->rates[k] : 0;
    }
}

static void reserve_machines(struct layout *y)
{
    for (struct machine *m = y->machines; m < y->machines + y->n_machines; m++) {
        m->is_reserved = false;
        for (uint32_t k = 0; k < y->n_shards; k++)
            m->is_reserved |= hf_names_have(y->shards[k].pinned, m->name);
    }
}

/* A move stages one node, and a split several. Those of a split go to the first child of that parent. */
static void read_holds(struct layout *y)
{
    const struct hf_listing *l = y->listing;

    for (uint32_t i = 0; i < l->n_nodes; i++) {
        const struct hf_listed_node *n = &l->nodes[i];
        uint32_t k = n->shard, m = y->machine_of[i];
        enum hold hold = HOLD_STAGED_FOR_MOVE;

        if (n->role == HF_LISTED_IDLE || layout_is_frozen(y, k))
            continue;
        if (n->role != HF_LISTED_VOTER && !layout_is_staged(l, n)) {
            hold = n->is_connected ? HOLD_LEARNER : HOLD_ABSENT;
        } else if (!n->is_connected) {
            continue;
        } else if (n->role == HF_LISTED_VOTER) {
            hold = layout_node_index(n) == 0 || y->plan->is_partial ? HOLD_FIRST_VOTER : HOLD_VOTER;
            if (strcmp(n->name, l->shards[k].preferred) == 0 ||
                (y->shards[k].leader == NONE && strcmp(n->name, l->shards[k].leader) == 0))
                y->shards[k].leader = m;
        } else if (strchr(l->shards[k].staged, ',')) {
            hold = HOLD_LEFTOVER;
            for (uint32_t child = y->n_shards; child-- > l->n_shards;) {
                if (y->shards[child].parent == n->shard) {
                    k = child;
                    hold = HOLD_STAGED_FOR_SPLIT;
                }
            }
        }
        y->shards[k].n_staying +=
            hold >= HOLD_VOTER && y->shards[k].holds[m] < HOLD_VOTER && !y->machines[m].is_excluded;
        if (hold > y->shards[k].holds[m])
            y->shards[k].holds[m] = (uint8_t)hold;
    }
}

static bool plan_for(struct layout *y, uint32_t n_shards)
{
    y->plan->n_steps = 0;
    y->plan->warning[0] = y->plan->lack[0] = 0;
    read_shards(y);
    if (*y->goal->tenant_machines && !add_tenant(y))
        return false;
    while (y->n_shards < n_shards)
        if (!halve_largest(y))
            return false;
    y->plan->n_shards = y->n_shards;
    read_holds(y);
    for (uint32_t k = 0; k < y->n_shards; k++)
        if (!layout_is_frozen(y, k) && !check_machines(y, k))
            return false;
    reserve_machines(y);
    if (!layout_place(y))
        return false;
    if (!y->plan->is_partial) {
        layout_adjust_zones(y);
        for (struct machine *m = y->machines; y->plan->n_steps != 0 && m < y->machines + y->n_machines; m++)
            m->leader_rank = rank_of_zone(y->plan->steps[0].names, m->zone_name);
        layout_choose_leaders(y);
    }
    return layout_order(y);
}

/* Tries the powers of two, from the first that gives each machine a leader downward. Tenants' shards and machines do
 * not count, nor do machines with learners. */
static bool plan_default(struct layout *y)
{
    uint32_t n_now = y->listing->n_shards, n_ordinary = 0, n_machines = 0, wanted = 1;

    read_shards(y);
    reserve_machines(y);
    for (uint32_t k = 0; k < n_now; k++)
        n_ordinary += shard_is_ordinary(&y->shards[k]);
    for (const struct machine *m = y->machines; m < y->machines + y->n_machines; m++)
        n_machines += m->capacity != 0 && !m->is_reserved && !m->has_learner;
    while ((wanted < n_machines || wanted < n_ordinary) && n_now - n_ordinary + 2 * wanted <= HF_SHARDS_MAX)
        wanted *= 2;
    for (; wanted > n_ordinary && n_ordinary != 0; wanted /= 2) {
        if (plan_for(y, n_now - n_ordinary + wanted))
            return true;
        snprintf(y->plan->note, sizeof y->plan->note, "%" PRIu32 " shards would spread the load better, but %.1900s",
                 n_now - n_ordinary + wanted, y->plan->why);
    }
    return plan_for(y, n_now);
}

static bool plan_steps(struct layout *y)
{
    const struct hf_listing *l = y->listing;
    const struct rebalance_goal *goal = y->goal;
    uint32_t n_now = l->n_shards;

    if (goal->n_shards != 0 && goal->n_shards < n_now)
        return layout_fail(y, "the cluster already has %" PRIu32 " shards, and shards cannot be merged", n_now);
    if (!check_cluster(y))
        return false;
    if (y->plan->is_partial)
        return plan_for(y, n_now);
    /* The outcome of a split, and the sizes after it, are not known yet. */
    for (uint32_t k = 0; k < n_now; k++) {
        if (l->is_splitting ? k == l->parent : l->shards[k].state != HF_LISTED_SERVING) {
            layout_add_step(y, REBALANCE_AWAIT, k);
            return true;
        }
    }
    if (goal->n_shards == 0 && n_now > 1 && !*goal->without && !*goal->tenant_machines && !y->may_promote)
        return plan_default(y);
    return plan_for(y, goal->n_shards);
}

static bool may_split(const struct hf_listing *l, const struct rebalance_goal *goal)
{
    return goal->n_shards > l->n_shards || *goal->tenant_machines;
}

/* Spares are used if the shards cannot get their voters otherwise, but not for a split. */
static bool plan_with_spares(struct layout *y)
{
    char why[sizeof y->plan->why];
    const char *spare = NULL;

    if (plan_steps(y))
        return true;
    for (struct machine *m = y->machines; m < y->machines + y->n_machines; m++) {
        spare = m->n_spare != 0 ? m->name : spare;
        m->capacity += m->n_spare;
    }
    memcpy(why, y->plan->why, sizeof why);
    if (!spare || !plan_steps(y))
        return false;
    if (may_split(y->listing, y->goal))
        return layout_fail(y, "%.1800s. To use a spare machine instead, run holdfast member demote %s", why, spare);
    return plan_for(y, y->listing->n_shards);
}

/* Learners and their machines are the last resort, and not for a split. */
static bool plan_with_learners(struct layout *y)
{
    bool has_learner = false;

    for (const struct hf_listed_node *n = y->listing->nodes; n < y->listing->nodes + y->listing->n_nodes; n++)
        has_learner |= n->role != HF_LISTED_IDLE && n->role != HF_LISTED_VOTER && !layout_is_staged(y->listing, n);
    y->may_promote = *y->goal->votes_to != 0;
    if (plan_with_spares(y))
        return true;
    if (y->may_promote || !has_learner || may_split(y->listing, y->goal))
        return false;
    y->may_promote = true;
    y->plan->note[0] = 0;
    for (struct machine *m = y->machines; m < y->machines + y->n_machines; m++)
        m->capacity += m->n_for_learners;
    return plan_steps(y);
}

/* Returns the first shard without a leader, or NONE. */
static uint32_t find_down(const struct hf_listing *l)
{
    for (uint32_t k = 0; k < l->n_shards; k++)
        if (l->shards[k].state == HF_LISTED_UNREACHABLE || !*l->shards[k].leader)
            return k;
    return NONE;
}

/* Fails when nothing more can be done for the other shards. */
static bool plan_around(struct layout *y, uint32_t down)
{
    char why[sizeof y->plan->why];
    bool ok = plan_with_learners(y);
    size_t len;

    if (ok && y->plan->n_steps != 0) {
        snprintf(y->plan->warning, sizeof y->plan->warning, "shard %" PRIu32 " has no leader, and is left as it is",
                 down);
        return true;
    }
    memcpy(why, y->plan->why, sizeof why);
    y->plan->may_be_transient = true;
    (void)check_shard(y, down);
    len = strlen(y->plan->why);
    snprintf(y->plan->why + len, sizeof why - len, ". %s%.1700s",
             ok ? "The available shards have their voters" : "In addition, ", ok ? "" : why);
    return false;
}

bool rebalance_plan(const struct hf_listing *l, const struct rebalance_goal *goal, struct rebalance_plan *out)
{
    struct layout *y = hf_calloc(1, sizeof *y);
    uint32_t down = find_down(l);
    bool ok;

    *out = (struct rebalance_plan){.n_shards = l->n_shards};
    out->is_partial = down != NONE && down != 0 && !may_split(l, goal);
    y->listing = l;
    y->goal = goal;
    y->plan = out;
    read_machines(y);
    for (uint32_t k = 0; k < HF_SHARDS_MAX; k++)
        y->shards[k].holds = hf_calloc(y->n_machines + 1, 1);
    ok = layout_count_voters(y) && (out->is_partial ? plan_around(y, down) : plan_with_learners(y));
    if (ok)
        out->why[0] = 0;
    else
        out->n_steps = 0;
    for (uint32_t k = 0; k < HF_SHARDS_MAX; k++)
        hf_free(y->shards[k].holds);
    hf_free(y->machine_of);
    hf_free(y->machines);
    hf_free(y);
    return ok;
}

void rebalance_plan_free(struct rebalance_plan *plan)
{
    hf_free(plan->steps);
    plan->steps = NULL;
    plan->n_steps = 0;
}
