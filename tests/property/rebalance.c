/* rebalance.c: the planner of `holdfast rebalance`, on random histories of a model cluster that executes its commands.
 * Arguments: [first seed] [seeds]. */
#include "rebalance/plan.h"

#include "base/mem.h"
#include "base/util.h"
#include "entry/entry.h"

#include <inttypes.h>
#include <stdlib.h>

#define MACHINES_MAX 100u
#define NODES_MAX    (MACHINES_MAX * 16)
#define GB           INT64_C(1000000000)
#define MIN_FREE     (GB / 4)
#define RUNS_MAX     2000

#define CHECK(condition) check(condition, #condition, __LINE__)

static uint64_t seed;
static struct hf_prng prng;
static struct hf_listing *l;
static struct rebalance_goal goal;
static struct rebalance_plan plan;
static bool is_splitting_step;

static struct world {
    uint32_t n_machines, n_zones, n_voters;
    int64_t disks[MACHINES_MAX];
    bool is_lost[MACHINES_MAX];
    uint32_t machine_of[NODES_MAX], index_of[NODES_MAX];
    bool is_users[NODES_MAX], is_forking[NODES_MAX];
    uint64_t last_id;
    uint32_t n_copies, n_commands, n_canceled;
    uint32_t interrupt_every; /* commands, on average; 0 = never */
    char without[256];
    uint32_t n_promotions, n_transfers;
} w;

static void check(bool holds, const char *text, int line)
{
    if (!holds) {
        fprintf(stderr, "seed %" PRIu64 ", line %d: %s\n%s\n", seed, line, text, plan.why);
        exit(EXIT_FAILURE);
    }
}

static uint32_t below(uint32_t n)
{
    return (uint32_t)hf_prng_below(&prng, n);
}

/* ---- the model ----------------------------------------------------------------------------------------- */

static uint32_t machine_of(const struct hf_listed_node *n)
{
    return w.machine_of[n - l->nodes];
}

static bool is_voter(const struct hf_listed_node *n, uint32_t k)
{
    return n->shard == k && n->role == HF_LISTED_VOTER;
}

static struct hf_listed_node *named(const char *name)
{
    const struct hf_listed_node *n = hf_listing_find(l, name);

    CHECK(n != NULL);
    return &l->nodes[n - l->nodes];
}

static void add_machine(uint32_t n_nodes, int64_t disk)
{
    uint32_t m = w.n_machines++;

    w.disks[m] = disk;
    for (uint32_t i = 0; i < n_nodes; i++) {
        struct hf_listed_node *n = &l->nodes[l->n_nodes];

        *n = (struct hf_listed_node){
            .shard = HF_SHARD_NONE, .is_connected = true, .level = HF_LEVEL_SHARDS, .address = "host:1"};
        snprintf(n->machine, sizeof n->machine, "m%" PRIu32, m);
        snprintf(n->name, sizeof n->name, i == 0 ? "m%" PRIu32 : "m%" PRIu32 "-%" PRIu32, m, i);
        if (w.n_zones != 0)
            snprintf(n->zone, sizeof n->zone, "z%" PRIu32, m % w.n_zones);
        w.index_of[l->n_nodes] = i;
        w.machine_of[l->n_nodes++] = m;
    }
}

static void enter(struct hf_listed_node *n, uint32_t k, enum hf_listed_role role)
{
    n->shard = k;
    n->role = role;
    n->id = ++w.last_id;
    n->is_ready = role != HF_LISTED_ASSIGNED;
}

static void leave(struct hf_listed_node *n)
{
    n->shard = HF_SHARD_NONE;
    n->role = HF_LISTED_IDLE;
    w.is_users[n - l->nodes] = w.is_forking[n - l->nodes] = false;
}

static void stored_bytes(int64_t bytes[MACHINES_MAX])
{
    memset(bytes, 0, MACHINES_MAX * sizeof *bytes);
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->role >= HF_LISTED_LEARNER)
            bytes[machine_of(n)] += (int64_t)l->shards[n->shard].bytes;
}

static void elect(uint32_t k)
{
    struct hf_listed_shard *s = &l->shards[k];
    const struct hf_listed_node *leader = hf_listing_find(l, s->leader);
    uint32_t n_voters = 0, n_up = 0;
    bool stays = leader && is_voter(leader, k) && leader->is_connected;

    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        n_voters += is_voter(n, k);
        if (is_voter(n, k) && n->is_connected && below(++n_up) == 0 && !stays)
            memcpy(s->leader, n->name, sizeof s->leader);
    }
    if (n_up <= n_voters / 2) {
        s->leader[0] = 0;
        s->state = HF_LISTED_UNREACHABLE;
    }
}

/* Derives the rest of the listing from the members. A lost node that is not a member is unknown. */
static void refresh(void)
{
    int64_t bytes[MACHINES_MAX];

    for (uint32_t i = l->n_nodes; i-- > 0;) {
        uint32_t last = l->n_nodes - 1;

        l->nodes[i].is_connected = !w.is_lost[w.machine_of[i]];
        if (l->nodes[i].is_connected || l->nodes[i].role != HF_LISTED_IDLE)
            continue;
        l->nodes[i] = l->nodes[last];
        w.machine_of[i] = w.machine_of[last];
        w.index_of[i] = w.index_of[last];
        w.is_users[i] = w.is_users[last];
        w.is_forking[i] = w.is_forking[last];
        w.is_users[last] = w.is_forking[last] = false;
        l->n_nodes--;
    }
    stored_bytes(bytes);
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        n->free_bytes = w.disks[machine_of(n)] - bytes[machine_of(n)];
        CHECK(n->free_bytes >= MIN_FREE);
    }
}

static void end_split(bool is_finished)
{
    struct hf_listed_shard *parent = &l->shards[l->parent], *child = &l->shards[l->n_shards];

    l->is_splitting = false;
    w.n_canceled += !is_finished;
    parent->state = is_finished ? HF_LISTED_CLEANING : HF_LISTED_SERVING;
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (w.is_forking[n - l->nodes] && is_finished)
            enter(n, l->n_shards, HF_LISTED_VOTER);
        else if (w.is_forking[n - l->nodes])
            leave(n);
        w.is_forking[n - l->nodes] = false;
    }
    if (!is_finished)
        return;
    *child = (struct hf_listed_shard){.slots = l->gift, .state = HF_LISTED_CLEANING, .level = HF_LEVEL_SHARDS};
    child->bytes = parent->bytes / hf_slots_count(&parent->slots) * hf_slots_count(&l->gift);
    if (hf_slots_count(&l->gift) < HF_KEY_SLOTS / 2 + 1 && hf_slots_count(&parent->slots) > 2)
        child->bytes = child->bytes / 1000 * (990 + below(21));
    child->bytes = child->bytes < parent->bytes ? child->bytes : parent->bytes;
    parent->bytes -= child->bytes;
    for (size_t i = 0; i < sizeof l->gift.bits; i++)
        parent->slots.bits[i] &= (uint8_t)~l->gift.bits[i];
    elect(l->n_shards++);
}

/* Time passes. */
static void tick(void)
{
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (n->role == HF_LISTED_LEARNER)
            n->is_ready = true;
        if (n->role == HF_LISTED_ASSIGNED && n->is_connected)
            n->role = HF_LISTED_LEARNER;
    }
    for (uint32_t k = 0; k < l->n_shards; k++)
        if (l->shards[k].state == HF_LISTED_CLEANING)
            l->shards[k].state = HF_LISTED_SERVING;
    if (l->is_splitting)
        end_split(below(8) != 0);
    refresh();
}

static uint32_t count_voters(uint32_t k, bool only_connected)
{
    uint32_t count = 0;

    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        count += is_voter(n, k) && (n->is_connected || !only_connected);
    return count;
}

static struct hf_listed_node *member(uint32_t k, const char *id)
{
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->shard == k && n->id == strtoull(id, NULL, 10))
            return n;
    CHECK(!"the member exists");
    return NULL;
}

static void assign(struct hf_listed_node *node, uint32_t k)
{
    CHECK(node->role == HF_LISTED_IDLE && !hf_names_have(goal.without, node->machine));
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->role == HF_LISTED_IDLE && machine_of(n) == machine_of(node))
            CHECK(w.index_of[n - l->nodes] >= w.index_of[node - l->nodes]);
    w.is_users[node - l->nodes] = !hf_names_have(l->shards[k].staged, node->name);
    /* Only the nodes of a split may be beside a permanent member of their shard. */
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->shard == k && machine_of(n) == machine_of(node) && (is_voter(n, k) || w.is_users[n - l->nodes]))
            CHECK(is_splitting_step);
    enter(node, k, HF_LISTED_ASSIGNED);
    w.n_copies++;
}

static void promote(struct hf_listed_node *node)
{
    CHECK((node->role == HF_LISTED_LEARNER || node->role == HF_LISTED_SPARE) && node->is_ready && node->is_connected);
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        CHECK(!is_voter(n, node->shard) || machine_of(n) != machine_of(node));
    CHECK(count_voters(node->shard, false) <= w.n_voters);
    CHECK(l->shards[node->shard].staged_voters == w.n_voters);
    w.n_promotions += w.is_users[node - l->nodes];
    w.is_users[node - l->nodes] = false;
    node->role = HF_LISTED_VOTER;
}

static void demote(struct hf_listed_node *node)
{
    CHECK(node->role == HF_LISTED_VOTER && count_voters(node->shard, true) > w.n_voters);
    w.n_transfers += strcmp(l->shards[node->shard].leader, node->name) == 0;
    w.is_users[node - l->nodes] = true;
    node->role = HF_LISTED_LEARNER;
    elect(node->shard);
}

static void remove_member(struct hf_listed_node *node)
{
    uint32_t k = node->shard;

    CHECK(!w.is_users[node - l->nodes] || hf_names_have(goal.without, node->machine));
    CHECK(node->role != HF_LISTED_VOTER || !node->is_connected || count_voters(k, true) > w.n_voters);
    leave(node);
    elect(k);
    CHECK(l->shards[k].state != HF_LISTED_UNREACHABLE);
}

static void begin_split(uint32_t parent, char **words, uint32_t n_words)
{
    CHECK(!l->is_splitting && l->n_shards < HF_SHARDS_MAX && n_words == 1 + w.n_voters);
    CHECK(count_voters(parent, true) == w.n_voters && count_voters(parent, false) == w.n_voters);
    CHECK(hf_slots_parse(hf_slice_str(words[0]), &l->gift) && !hf_slots_have(&l->gift, 0));
    CHECK(hf_slots_count(&l->gift) < hf_slots_count(&l->shards[parent].slots));
    for (size_t i = 0; i < sizeof l->gift.bits; i++)
        CHECK((l->gift.bits[i] & ~l->shards[parent].slots.bits[i]) == 0);
    for (uint32_t i = 1; i < n_words; i++) {
        const struct hf_listed_node *n = named(words[i]);

        CHECK(n->shard == parent && n->role == HF_LISTED_LEARNER && n->is_ready && !w.is_users[n - l->nodes]);
        for (uint32_t k = 1; k < i; k++)
            CHECK(machine_of(named(words[k])) != machine_of(n));
        w.is_forking[n - l->nodes] = true;
    }
    l->is_splitting = true;
    l->parent = parent;
    l->shards[parent].state = HF_LISTED_SPLITTING;
}

static void join_words(char *out, size_t size, char **words, uint32_t n)
{
    out[0] = 0;
    for (uint32_t i = 0; i < n; i++)
        snprintf(out + strlen(out), size - strlen(out), "%s%s", i != 0 ? "," : "", words[i]);
}

static void execute_on_map(const char *verb, char **words, uint32_t n)
{
    uint32_t k = (uint32_t)strtoul(words[0], NULL, 10);
    struct hf_listed_shard *s = &l->shards[k];

    if (strcmp(verb, "ASSIGN") == 0) {
        assign(named(words[0]), (uint32_t)strtoul(words[1], NULL, 10));
    } else if (strcmp(verb, "UNASSIGN") == 0) {
        remove_member(named(words[0]));
    } else if (strcmp(verb, "SPLIT") == 0) {
        begin_split(k, words + 1, n - 1);
    } else if (strcmp(verb, "STAGE") == 0) {
        s->staged_voters = n > 1 ? (uint32_t)strtoul(words[1], NULL, 10) : 0;
        join_words(s->staged, sizeof s->staged, words + 2, n > 2 ? n - 2 : 0);
    } else if (strcmp(verb, "PIN") == 0) {
        join_words(s->machines, sizeof s->machines, words + 1, n - 1);
    } else {
        CHECK(strcmp(verb, "PREFER") == 0);
        join_words(s->preferred, sizeof s->preferred, words + 1, n - 1);
    }
}

static void execute(struct rebalance_action *a)
{
    char *words[32] = {0}, *rest;
    uint32_t n = 0, k = a->verb == REBALANCE_SEND_TO_SHARD ? a->contact->shard : 0;

    hf_buf_put_u8(&a->text, 0);
    for (char *word = strtok_r((char *)a->text.data, " ", &rest); word && n < 32; word = strtok_r(NULL, " ", &rest))
        words[n++] = word;
    CHECK(n >= 2 && !l->is_splitting);
    w.n_commands++;
    if (strcmp(words[0], "HF.SHARD") == 0) {
        execute_on_map(words[1], words + 2, n - 2);
    } else if (strcmp(words[0], "HF.TRANSFER") == 0) {
        CHECK(member(k, words[1])->role == HF_LISTED_VOTER);
        memcpy(l->shards[k].leader, member(k, words[1])->name, HF_MAP_NAME_BYTES);
    } else if (strcmp(words[1], "PROMOTE") == 0) {
        promote(member(k, words[2]));
    } else if (strcmp(words[1], "DEMOTE") == 0) {
        demote(member(k, words[2]));
    } else {
        CHECK(a->contact != member(k, words[2]));
        remove_member(member(k, words[2]));
        if (strcmp(words[1], "REPLACE") == 0 && below(4) != 0) /* else the leader fails in between */
            promote(member(k, words[3]));
    }
    /* The cluster would remove a staged learner after an interruption. */
    for (struct hf_listed_node *node = l->nodes; node < l->nodes + l->n_nodes; node++)
        CHECK(!w.is_users[node - l->nodes] || !hf_names_have(l->shards[node->shard].staged, node->name));
    refresh();
}

/* ---- the tool ------------------------------------------------------------------------------------------ */

/* Returns false if the tool was killed. */
static bool carry_out(const struct rebalance_step *step)
{
    struct rebalance_action a = {0};
    static char zones[HF_LISTED_NAMES_BYTES];
    bool is_killed = false;

    is_splitting_step = step->kind == REBALANCE_SPLIT;
    if (step->kind == REBALANCE_ZONES)
        goal.leader_zones = memcpy(zones, step->names, sizeof zones);
    for (uint32_t i = 0; !is_killed; i++) {
        rebalance_next(l, step, plan.n_voters, &a);
        CHECK(i < 200 && a.verb != REBALANCE_REPLAN);
        if (a.verb == REBALANCE_DONE)
            break;
        if (a.verb != REBALANCE_SEND && a.verb != REBALANCE_SEND_TO_SHARD)
            tick();
        else if (below(10) != 0) /* else the command is lost */
            execute(&a);
        is_killed = w.interrupt_every != 0 && below(w.interrupt_every) == 0;
    }
    hf_buf_free(&a.text);
    return !is_killed;
}

/* Runs the tool until it has nothing to do. Returns false if it refuses. */
static bool rebalance(void)
{
    static const struct rebalance_step end = {.kind = REBALANCE_END};
    uint32_t n_complete = 0;

    w.n_copies = w.n_commands = w.n_canceled = w.n_promotions = w.n_transfers = 0;
    refresh();
    for (uint32_t run = 0; run < RUNS_MAX; run++) {
        uint32_t i = 0;

        /* A run may undo the first command of an interrupted step, so a tool that never survives one cannot finish. */
        if (run == RUNS_MAX / 2 && w.interrupt_every == 1)
            w.interrupt_every = 2;
        rebalance_plan_free(&plan);
        if (!rebalance_plan(l, &goal, &plan)) {
            CHECK(plan.n_steps == 0 && *plan.why);
            return false;
        }
        CHECK(plan.n_voters == w.n_voters);
        if (plan.n_steps == 0) {
            w.interrupt_every = 0;
            return carry_out(&end);
        }
        while (i < plan.n_steps && carry_out(&plan.steps[i]))
            i++;
        n_complete += i == plan.n_steps && plan.steps[0].kind != REBALANCE_AWAIT;
        CHECK(n_complete <= REBALANCE_ROUNDS_MAX);
    }
    CHECK(!"the runs converge");
    return false;
}

/* ---- the result ---------------------------------------------------------------------------------------- */

static bool is_available(uint32_t m, uint32_t k)
{
    const char *pinned = l->shards[k].machines;
    bool has_voter = false, has_learner = false;

    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (machine_of(n) != m)
            continue;
        if (w.is_users[n - l->nodes] && n->shard == k)
            return false;
        has_voter |= n->role == HF_LISTED_VOTER;
        has_learner |= n->role == HF_LISTED_LEARNER || n->role == HF_LISTED_ASSIGNED;
    }
    for (struct hf_listed_node *n = l->nodes; (has_voter || !has_learner) && n < l->nodes + l->n_nodes; n++)
        if (machine_of(n) == m && n->is_connected && !w.is_users[n - l->nodes])
            return !hf_names_have(goal.without, n->machine) && (!*pinned || hf_names_have(pinned, n->machine));
    return false;
}

/* No voter can move to a zone that has two voters fewer. */
static void check_zones(uint32_t k)
{
    uint32_t counts[MACHINES_MAX] = {0}, most = 0;
    bool is_used[MACHINES_MAX] = {0};

    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (is_voter(n, k)) {
            uint32_t count = ++counts[machine_of(n) % w.n_zones];

            most = count > most ? count : most;
            is_used[machine_of(n)] = true;
        }
    }
    for (uint32_t m = 0; m < w.n_machines && most > 1; m++)
        CHECK(is_used[m] || counts[m % w.n_zones] + 1 >= most || !is_available(m, k));
}

static void check_shard(uint32_t k, const uint32_t *n_led)
{
    const struct hf_listed_shard *s = &l->shards[k];
    const struct hf_listed_node *leader = named(s->leader);
    bool is_used[MACHINES_MAX] = {0};

    CHECK(count_voters(k, true) == w.n_voters && s->state == HF_LISTED_SERVING && s->staged_voters == 0);
    CHECK(l->n_shards == 1 ? !*s->preferred : strcmp(s->preferred, s->leader) == 0);
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        bool is_better = hf_names_have(goal.leader_zones, n->zone),
             is_good = hf_names_have(goal.leader_zones, leader->zone);

        if (n->shard != k)
            continue;
        CHECK(!hf_names_have(goal.without, n->machine));
        if (w.is_users[n - l->nodes])
            continue;
        CHECK(n->role == HF_LISTED_VOTER && !is_used[machine_of(n)]);
        CHECK(!*s->machines || hf_names_have(s->machines, n->machine));
        is_used[machine_of(n)] = true;
        CHECK(l->n_shards == 1 || is_good || !is_better);
        if (is_good && strcmp(n->zone, leader->zone) != 0) /* the listed zones have different ranks */
            continue;
        CHECK(is_good != is_better || n_led[machine_of(n)] + 1 >= n_led[machine_of(leader)]);
    }
    if (w.n_zones != 0)
        check_zones(k);
}

static void check_result(void)
{
    uint32_t n_led[MACHINES_MAX] = {0}, n_slots = 0;

    for (uint32_t k = 0; k < l->n_shards; k++) {
        n_led[machine_of(named(l->shards[k].leader))]++;
        n_slots += hf_slots_count(&l->shards[k].slots);
    }
    CHECK(n_slots == HF_KEY_SLOTS && hf_slots_have(&l->shards[0].slots, 0));
    CHECK(goal.n_shards == 0 || l->n_shards == goal.n_shards);
    for (uint32_t k = 0; k < l->n_shards; k++)
        check_shard(k, n_led);
    if (*goal.tenant_machines) {
        const struct hf_listed_shard *s = &l->shards[hf_listing_owner(l, goal.tenant_slot)];

        CHECK(hf_slots_count(&s->slots) == 1 && strcmp(s->machines, goal.tenant_machines) == 0);
    }
}

static void check_balance(double tolerance)
{
    int64_t bytes[MACHINES_MAX];
    double share = 0;

    stored_bytes(bytes);
    for (uint32_t m = 0; m < w.n_machines; m++)
        share += (double)bytes[m] / w.n_machines;
    for (uint32_t m = 0; m < w.n_machines; m++)
        CHECK((double)bytes[m] <= share * (1 + tolerance) && (double)bytes[m] >= share * (1 - tolerance));
}

static uint32_t count_replicas(const char *machine)
{
    uint32_t count = 0;

    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        count += n->role != HF_LISTED_IDLE && strcmp(n->machine, machine) == 0;
    return count;
}

/* ---- histories ----------------------------------------------------------------------------------------- */

static void set_goal(uint32_t n_shards, const char *without)
{
    const char *zones = goal.leader_zones;

    goal = (struct rebalance_goal){.n_shards = n_shards,
                                   .without = without,
                                   .votes_to = "",
                                   .tenant_machines = "",
                                   .leader_zones = zones,
                                   .min_free_bytes = MIN_FREE};
}

/* One shard on node 0 of the first machines. */
static void found(uint32_t n_voters, uint32_t n_zones, uint32_t n_machines, uint32_t n_nodes, int64_t disk)
{
    w = (struct world){.n_voters = n_voters, .n_zones = n_zones};
    memset(l, 0, sizeof *l);
    l->n_shards = 1;
    l->shards[0] = (struct hf_listed_shard){.level = HF_LEVEL_SHARDS, .bytes = 10 * GB};
    memset(&l->shards[0].slots, 0xff, sizeof l->shards[0].slots);
    for (uint32_t m = 0; m < n_machines; m++) {
        add_machine(n_nodes, disk);
        if (m < n_voters)
            enter(&l->nodes[l->n_nodes - n_nodes], 0, HF_LISTED_VOTER);
    }
    elect(0);
    goal.leader_zones = "";
    set_goal(0, "");
}

static void lose(uint32_t m)
{
    w.is_lost[m] = true;
    while (l->is_splitting)
        end_split(false);
    refresh();
    for (uint32_t k = 0; k < l->n_shards; k++)
        elect(k);
}

static void succeed(uint32_t interrupt_every)
{
    w.interrupt_every = interrupt_every;
    CHECK(rebalance());
    check_result();
}

static void refuse(const char *cause)
{
    CHECK(!rebalance() && w.n_commands == 0 && strstr(plan.why, cause));
}

/* Each replica that is copied stays, with or without interruptions. */
static void grow_and_shrink(uint32_t interrupt_every)
{
    uint32_t n_lost;

    found(3, 0, 4, 5, 100 * GB);
    succeed(0);
    CHECK(w.n_commands == 0);
    set_goal(4, "");
    succeed(interrupt_every);
    CHECK(w.n_copies == 9 + 3 * w.n_canceled);
    check_balance(0.05);
    for (uint32_t m = 0; m < 3; m++)
        CHECK(l->nodes[(size_t)m * 5].shard == 0);
    while (w.n_machines < 8)
        add_machine(5, 100 * GB);
    set_goal(0, "");
    succeed(interrupt_every);
    CHECK(l->n_shards == 8 && w.n_copies <= 12 + 3 * w.n_canceled + 1);
    check_balance(0.2);
    set_goal(0, "m1");
    succeed(interrupt_every);
    CHECK(w.n_copies == 3 && l->n_shards == 8);
    lose(1);
    n_lost = count_replicas("m2");
    lose(2);
    set_goal(0, "");
    refuse("--without m2");
    set_goal(0, "m2");
    succeed(interrupt_every);
    CHECK(w.n_copies <= n_lost + 1);
    refuse("no node on a machine called m2");
}

static void order_of_emptying(void)
{
    found(3, 0, 4, 5, 100 * GB);
    set_goal(4, "");
    succeed(0);
    set_goal(0, "m0");
    rebalance_plan_free(&plan);
    CHECK(rebalance_plan(l, &goal, &plan) && plan.n_steps >= 3 && strcmp(plan.steps[2].from, "m0") == 0);
}

static void tenant(uint32_t interrupt_every)
{
    found(3, 0, 6, 5, 100 * GB);
    set_goal(4, "");
    succeed(0);
    set_goal(0, "");
    goal.tenant_machines = "m3,m4,m5";
    goal.tenant_slot = below(2) * below(HF_KEY_SLOTS);
    succeed(interrupt_every);
    CHECK(l->n_shards == 5 && count_replicas("m3") + count_replicas("m4") + count_replicas("m5") == 3);
    set_goal(0, "");
    succeed(0);
    CHECK(w.n_commands == 0);
    set_goal(0, "m5");
    refuse("unpin");
}

static void refusals(void)
{
    found(3, 0, 3, 2, 100 * GB);
    set_goal(4, "");
    refuse("2 more on m0, 2 more on m1, 2 more on m2");
    set_goal(0, "m0");
    refuse("needs 3 machines");
    set_goal(2, "");
    w.disks[1] = 20 * GB;
    refuse("m1 has too little disk space");
    w.disks[1] = 22 * GB;
    succeed(0);
    set_goal(1, "");
    refuse("cannot be merged");
    set_goal(0, "");
    succeed(0);
    CHECK(w.n_commands == 0 && strstr(plan.note, "4 shards"));
    lose(0);
    lose(1);
    set_goal(0, "m0,m1");
    refuse("holdfast recover");
}

static void spare_machine(void)
{
    found(3, 0, 4, 3, 100 * GB);
    snprintf(l->spares, sizeof l->spares, "m3");
    set_goal(4, "");
    refuse("member demote m3");
    set_goal(2, "");
    succeed(0);
    CHECK(count_replicas("m3") == 0);
    lose(2);
    set_goal(0, "m2");
    succeed(3);
    CHECK(count_replicas("m3") == 2);
}

/* The other shards get their voters back, and nothing moves for the balance. */
static void dead_shard(void)
{
    found(3, 0, 3, 3, 100 * GB);
    set_goal(3, "");
    succeed(0);
    leave(named("m1-2"));
    lose(2);
    add_machine(3, 100 * GB);
    add_machine(3, 100 * GB);
    set_goal(4, "m2");
    refuse("shard 2 has no leader");
    set_goal(0, "m2");
    w.interrupt_every = 3;
    CHECK(!rebalance() && strstr(plan.why, "shard 2 has no leader"));
    CHECK(w.n_copies == 2 && count_voters(0, true) == 3 && count_voters(1, true) == 3);
}

static void add_users_node(void)
{
    struct hf_listed_node *n = &l->nodes[below(l->n_nodes)];
    uint32_t k = below(l->n_shards), n_users = 0;

    for (uint32_t i = 0; i < l->n_nodes; i++)
        n_users += w.is_users[i];
    if (n->role != HF_LISTED_IDLE || n_users >= 3 || n->free_bytes < 11 * GB ||
        hf_names_have(l->shards[k].staged, n->name))
        return;
    enter(n, k, below(2) ? HF_LISTED_LEARNER : HF_LISTED_SPARE);
    w.is_users[n - l->nodes] = true;
}

/* The tool is killed after a few commands, or undoes its step, and then runs with another goal. */
static void abandon(void)
{
    rebalance_plan_free(&plan);
    refresh();
    w.interrupt_every = 6;
    if (rebalance_plan(l, &goal, &plan))
        for (uint32_t i = 0; i < plan.n_steps && carry_out(&plan.steps[i]);)
            i++;
    if (l->is_splitting || !*l->shards[0].leader || below(2) != 0)
        return;
    w.interrupt_every = 0;
    carry_out(&(struct rebalance_step){.kind = REBALANCE_UNDO});
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        CHECK(n->role == HF_LISTED_IDLE || n->role == HF_LISTED_VOTER || w.is_users[n - l->nodes] ||
              !*l->shards[n->shard].leader);
}

static void choose_goal(void)
{
    static char machines[64];
    uint32_t m = below(w.n_machines), choice = below(6);

    w.without[0] = 0;
    if (choice == 0)
        lose(m);
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if ((!n->is_connected || (choice == 1 && machine_of(n) == m)) && !hf_names_have(w.without, n->machine))
            snprintf(w.without + strlen(w.without), sizeof w.without - strlen(w.without), "%s%s", *w.without ? "," : "",
                     n->machine);
    set_goal(choice == 2 || choice == 3 ? l->n_shards + 1 + below(4) : 0, w.without);
    if (choice != 4)
        return;
    machines[0] = 0;
    for (uint32_t i = 0; i < w.n_voters; i++)
        snprintf(machines + strlen(machines), sizeof machines - strlen(machines), "%sm%" PRIu32, i != 0 ? "," : "",
                 (m + i) % w.n_machines);
    goal.tenant_machines = machines;
    goal.tenant_slot = below(HF_KEY_SLOTS);
}

/* Without zones, pins and learners, the nodes suffice if no machine needs more than one for each shard. */
static bool has_enough_nodes(void)
{
    uint32_t counts[MACHINES_MAX] = {0}, total = 0;

    for (uint32_t k = 0; k < l->n_shards; k++)
        if (*l->shards[k].machines)
            return false;
    for (uint32_t i = 0; i < l->n_nodes; i++)
        if (w.is_users[i])
            return false;
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->is_connected && !hf_names_have(goal.without, n->machine))
            total += ++counts[machine_of(n)] <= plan.n_shards;
    return w.n_zones == 0 && !*goal.tenant_machines && total >= plan.n_shards * w.n_voters;
}

static void random_history(void)
{
    uint32_t n_voters = below(3) != 0 ? 3 : 4 + below(2);

    found(n_voters, below(2) * (1 + below(4)), n_voters + below(2), 1 + below(6), 200 * GB);
    l->shards[0].bytes = below(3) == 0 ? 0 : 10 * GB;
    goal.leader_zones = below(3) == 0 ? "z1" : "";
    for (uint32_t round = 0; round < 8; round++) {
        for (uint32_t i = below(3); i > 0; i--)
            add_machine(1 + below(8), below(8) == 0 ? 6 * GB : 200 * GB);
        refresh();
        add_users_node();
        if (below(3) == 0) {
            choose_goal();
            abandon();
        }
        choose_goal();
        w.interrupt_every = below(2) * (1 + below(8));
        if (rebalance())
            check_result();
        else
            CHECK(!strstr(plan.why, "too few idle nodes for") || !has_enough_nodes());
    }
}

/* ---- two sites ----------------------------------------------------------------------------------------- */

/* The first w.n_voters machines are site 0, and as many others are site 1. */
static const char *site(uint32_t i)
{
    static char lists[2][64];

    lists[i][0] = 0;
    for (uint32_t m = i * w.n_voters; m < (i + 1) * w.n_voters; m++)
        snprintf(lists[i] + strlen(lists[i]), sizeof lists[i] - strlen(lists[i]), "%sm%" PRIu32, *lists[i] ? "," : "",
                 m);
    return lists[i];
}

/* Every shard has a voter on each machine of one site, and a learner or nothing on each of the other. */
static void check_sites(uint32_t voting, bool has_learners)
{
    for (uint32_t k = 0; k < l->n_shards; k++) {
        uint32_t counts[MACHINES_MAX] = {0};

        for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
            counts[machine_of(n)] += n->shard == k;
            CHECK(n->shard != k || is_voter(n, k) == (machine_of(n) / w.n_voters == voting));
        }
        for (uint32_t m = 0; m < w.n_machines; m++)
            CHECK(counts[m] == (has_learners || m / w.n_voters == voting));
        CHECK(!*goal.leader_zones || l->n_shards == 1 ||
              hf_names_have(goal.leader_zones, named(l->shards[k].leader)->zone));
    }
}

static void settle_sites(uint32_t voting, bool has_learners)
{
    w.interrupt_every = below(2) * (1 + below(8));
    CHECK(rebalance());
    tick();
    tick();
    check_sites(voting, has_learners);
}

static void repeat_plainly(uint32_t voting)
{
    set_goal(0, "");
    settle_sites(voting, true);
    CHECK(w.n_commands == 0);
}

/* Site 1 joins with its first nodes as learners of shard 0. Each site is one zone, or each machine is. */
static void found_sites(uint32_t n_voters, uint32_t n_shards)
{
    bool has_site_zones = below(2);

    found(n_voters, 0, n_voters, n_shards, 100 * GB);
    set_goal(n_voters == 3 ? 1 + below(n_shards) : n_shards, ""); /* a split of 10 members would need 15 */
    succeed(0);
    while (w.n_machines < 2 * n_voters) {
        add_machine(n_shards, 100 * GB);
        enter(&l->nodes[l->n_nodes - n_shards], 0, HF_LISTED_LEARNER);
        w.is_users[l->n_nodes - n_shards] = true;
    }
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        snprintf(n->zone, sizeof n->zone, "z%" PRIu32, machine_of(n) / (has_site_zones ? n_voters : 1));
    goal.leader_zones = below(3) != 0 ? "z0" : "";
    set_goal(n_shards, "");
    settle_sites(0, true);
    repeat_plainly(0);
}

static void move_votes(uint32_t to)
{
    set_goal(0, "");
    goal.votes_to = site(to);
    settle_sites(to, true);
    CHECK(w.n_copies == 0);
}

/* What `holdfast recover` and `repair` leave: one voter for each shard, and the other learners. */
static void lose_site(uint32_t lost)
{
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if ((w.is_lost[machine_of(n)] = machine_of(n) / w.n_voters == lost))
            leave(n);
    refresh();
    for (uint32_t k = 0; k < l->n_shards; k++) {
        uint32_t m = (1 - lost) * w.n_voters + below(w.n_voters);

        for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
            if (n->shard == k && machine_of(n) == m) {
                n->role = HF_LISTED_VOTER;
                w.is_users[n - l->nodes] = false;
            }
        }
        elect(k);
    }
}

static void two_sites(void)
{
    uint32_t voting = 0, n_shards = 1 + below(5);

    found_sites(below(3) != 0 ? 3 : 5, n_shards);
    for (uint32_t i = below(4); i > 0; i--) {
        set_goal(0, "");
        goal.votes_to = site(1 - voting);
        if (below(2) != 0)
            abandon();
        if (below(3) == 0) { /* an unfinished exchange is no reason to copy, to split or to lose a learner */
            set_goal(0, "");
            CHECK(rebalance() && w.n_copies == 0);
        }
        voting = below(2);
        move_votes(voting);
        repeat_plainly(voting);
    }
    if (w.n_voters == 3 && below(2) != 0) {
        lose_site(voting);
        set_goal(0, "");
    } else {
        set_goal(0, site(voting));
    }
    settle_sites(1 - voting, false);
    CHECK(w.n_copies == 0 && l->n_shards == n_shards);
}

/* An operator has promoted the learners of one shard, and has not demoted its voters yet. */
static void six_voters(void)
{
    found_sites(3, 2);
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (n->shard == 1) {
            n->role = HF_LISTED_VOTER;
            w.is_users[n - l->nodes] = false;
        }
    }
    refuse("--votes-to");
    move_votes(below(2));
}

static void site_refusals(void)
{
    found_sites(3, 2);
    goal.votes_to = "m3,m4";
    refuse("only 2 machines of --votes-to");
    goal.votes_to = "m3,m4,m6";
    refuse("names m6");
    set_goal(3, "");
    refuse("too few idle nodes");
    set_goal(0, "");
    goal.votes_to = site(1);
    succeed(0);
    CHECK(w.n_transfers == 2 && w.n_promotions == 6);
    lose(0);
    goal.votes_to = site(0);
    refuse("only 2 machines of --votes-to");
    /* Another machine is preferred to a learner, and a learner to a refusal. */
    found_sites(3, 2);
    add_machine(2, 100 * GB);
    set_goal(0, "m0");
    succeed(0);
    CHECK(w.n_copies == 2 && w.n_promotions == 0);
    set_goal(0, "m0,m1");
    succeed(0);
    CHECK(w.n_copies == 0 && w.n_promotions == 2);
}

static void lack_of_learners(void)
{
    found(3, 0, 3, 2, 100 * GB);
    add_machine(1, 100 * GB);
    enter(named("m3"), 0, HF_LISTED_LEARNER);
    w.is_users[named("m3") - l->nodes] = true;
    set_goal(2, "");
    succeed(0);
    CHECK(strstr(plan.lack, "shard 1 has only 0 of 1 learners"));
}

/* A better spread of the zones lacks a node. That is no reason to promote a learner in yet another zone. */
static void no_promotion_for_zones(void)
{
    found(3, 0, 3, 2, 100 * GB);
    set_goal(2, "");
    succeed(0);
    add_machine(1, 100 * GB);
    add_machine(2, 100 * GB);
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        snprintf(n->zone, sizeof n->zone, "z%" PRIu32, machine_of(n) < 2 ? 0 : machine_of(n));
        if ((w.is_users[n - l->nodes] = machine_of(n) == 4))
            enter(n, w.index_of[n - l->nodes], HF_LISTED_LEARNER);
    }
    refuse("1 more on m3");
}

static void voters_in_leader_zones(void)
{
    found(3, 6, 6, 2, 100 * GB);
    goal.leader_zones = "z0,z1,z2";
    set_goal(2, "");
    succeed(0);
    CHECK(machine_of(named(l->shards[0].leader)) < 3 && machine_of(named(l->shards[1].leader)) < 3);
}

static void large_cluster(void)
{
    found(3, below(2) * 5, MACHINES_MAX - below(2) * 36, 4, 100 * GB);
    set_goal(2, "");
    succeed(0);
    set_goal(0, "");
    succeed(200);
    CHECK(l->n_shards == HF_SHARDS_MAX);
    for (uint32_t k = 0; k < l->n_shards; k++)
        CHECK(hf_slots_count(&l->shards[k].slots) == HF_KEY_SLOTS / HF_SHARDS_MAX);
    for (struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (w.index_of[n - l->nodes] == 0)
            CHECK(n->role == HF_LISTED_VOTER && count_replicas(n->machine) <= (w.n_machines == MACHINES_MAX ? 2 : 4));
    lose(7);
    set_goal(0, "m7,m8");
    succeed(20);
    CHECK(w.n_copies <= 8);
}

static const struct rebalance_step *next_split(struct rebalance_use *use)
{
    const struct rebalance_step *split = NULL;

    set_goal(l->n_shards + 1, "");
    goal.use = use;
    rebalance_plan_free(&plan);
    CHECK(rebalance_plan(l, &goal, &plan));
    goal.use = NULL;
    for (uint32_t i = 0; i < plan.n_steps; i++)
        if (plan.steps[i].kind == REBALANCE_SPLIT)
            split = &plan.steps[i];
    CHECK(split != NULL);
    return split;
}

static void largest_or_busiest(void)
{
    struct rebalance_use *use = hf_calloc(1, sizeof *use);

    found(3, 0, 4, 4, 100 * GB);
    set_goal(2, "");
    succeed(0);
    CHECK(next_split(use)->shard == 0);
    use->rates[1] = 50000;
    CHECK(next_split(use)->shard == 1 && hf_slots_count(&next_split(use)->slots) == HF_KEY_SLOTS / 4);
    use->rates[1] = 0;
    for (uint32_t slot = 9000; slot < 9100; slot++)
        use->bytes[slot] = GB;
    CHECK(next_split(use)->shard == 1 && hf_slots_count(&next_split(use)->slots) == HF_KEY_SLOTS - 9050);
    use->bytes[5] = 500 * GB; /* one tag, which cannot be divided */
    CHECK(next_split(use)->shard == 1);
    hf_free(use);
}

int main(int argc, char **argv)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1, n = argc > 2 ? strtoull(argv[2], NULL, 10) : 200;

    l = hf_calloc(1, sizeof *l + (size_t)NODES_MAX * sizeof l->nodes[0]);
    for (seed = first; seed < first + n; seed++) {
        hf_prng_seed(&prng, seed);
        random_history();
        two_sites();
        if (seed % 10 == 1) {
            grow_and_shrink(below(4));
            tenant(below(4));
        }
        if (seed % 100 == 1) {
            order_of_emptying();
            refusals();
            largest_or_busiest();
            spare_machine();
            dead_shard();
            six_voters();
            site_refusals();
            lack_of_learners();
            no_promotion_for_zones();
            voters_in_leader_zones();
            large_cluster();
        }
    }
    rebalance_plan_free(&plan);
    hf_free(l);
    return EXIT_SUCCESS;
}
