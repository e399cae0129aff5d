/* operator.c: the operator of a cluster with shards, who assigns idle nodes, splits shards, moves replicas and names
 * preferred leaders.
 *
 * A split or a move is a plan that the operator follows until the cluster has accepted or refused it. In some splits
 * the child is cut off for a while, in some a node crashes, and in some the time limit of shard 0 ends early, so that
 * `cancel` races with the forks and with `finish`. */
#include "replica/internal.h"
#include "sim/sim.h"
#include "split/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define TURNS_PER_ACTION 40u /* on average, of 5 ms */
#define STEP_MS          50u
#define PLAN_MS          8000u /* after which a plan is abandoned */
#define CUT_MAX_MS       3000u
#define DOWN_MAX_MS      1000u
#define SPLIT_MIN_MS     32u   /* about the time that the fastest split takes */
#define LATE_MS          5000u /* after the faults, for a cluster in which they have prevented every split */

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static void on_answer(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);
    enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(&in);
    struct hf_slice text = tag == HF_REPLY_ERROR ? hf_read_slice(&in) : hf_slice_str("OK");

    if (answer != ANSWER_GIVEN)
        return;
    hf_sim_trace(s, "the operator receives %.*s", (int)text.len, (const char *)text.ptr);
    if (hf_slice_is(r->words[1], "SPLIT") && (tag != HF_REPLY_ERROR || memcmp(text.ptr, "ERR", 3) == 0))
        s->plan.until_ms = 0;
}

static void ask(struct sim *s, const char *text)
{
    unsigned first = below(s, s->n_all);

    for (unsigned i = 0; i < s->n_all; i++) {
        if (hf_sim_connect(&s->operator, &s->nodes[(first + i) % s->n_all])) {
            hf_sim_send(s, &s->operator, text, HF_READ_LINEARIZABLE, 0, on_answer);
            return;
        }
    }
}

static bool is_learner(const struct node *n, const struct shard *sh)
{
    for (unsigned i = 0; i < n->view.n && n->shard == sh; i++)
        if (n->view.members[i].id == n->id)
            return !n->view.members[i].is_voter;
    return false;
}

/* ---- plans -------------------------------------------------------------------------------------------- */

/* A delay at which any step of a split may be in progress, on a fast or a slow network. */
static uint64_t choose_delay(struct sim *s)
{
    return 1 + below(s, SPLIT_MIN_MS << below(s, 5));
}

static unsigned count_voters(const struct sim *s, const struct shard *sh)
{
    const struct hf_map *map = hf_sim_map(s->shards[0]);
    unsigned n = map ? 0 : s->n;

    for (uint32_t i = 0; map && i < map->shards[sh->id].n_nodes; i++)
        n += map->shards[sh->id].nodes[i].is_voter;
    return n;
}

/* Returns false if there are too few nodes: the child needs as many as its parent has voters. */
static bool plan_split(struct sim *s, struct shard *parent)
{
    unsigned first = below(s, s->n_all), wanted = count_voters(s, parent);
    struct split_plan plan = {.parent = parent, .until_ms = hf_sim_now_ms(s) + PLAN_MS};

    plan.from = below(s, HF_KEY_SLOTS);
    plan.cut_ms = below(s, 4) == 0 ? 1 + below(s, CUT_MAX_MS) : 0;
    plan.cancel_ms = below(s, 3) == 0 ? choose_delay(s) : 0;
    plan.crash_ms = s->faults & FAULT_CRASH && below(s, 2) == 0 ? choose_delay(s) : 0;
    for (unsigned i = 0; i < s->n_all && plan.n_nodes < wanted; i++) {
        const struct node *x = &s->nodes[(first + i) % s->n_all];

        if (x->idle || is_learner(x, parent)) {
            plan.nodes |= 1u << x->number;
            plan.n_nodes++;
        }
    }
    if (plan.n_nodes < wanted || s->n_shards >= SHARDS_MAX - 2)
        return false;
    if (hf_sim_fault(s, FAULT_SHARDS, "split shard %u, nodes %x; cut %" PRIu64 ", cancel %" PRIu64 ", crash %" PRIu64,
                     parent->id, plan.nodes, plan.cut_ms, plan.cancel_ms, plan.crash_ms))
        s->plan = plan;
    return true;
}

static void plan_move(struct sim *s, struct shard *sh)
{
    unsigned first = below(s, s->n_all);

    for (unsigned i = 0; i < s->n_all; i++) {
        const struct node *x = &s->nodes[(first + i) % s->n_all];

        if (!x->idle && !is_learner(x, sh))
            continue;
        if (hf_sim_fault(s, FAULT_SHARDS, "move a replica of shard %u to node %u", sh->id, x->number + 1))
            s->plan = (struct split_plan){.parent = sh,
                                          .until_ms = hf_sim_now_ms(s) + PLAN_MS,
                                          .is_move = true,
                                          .nodes = 1u << x->number,
                                          .n_nodes = 1};
        return;
    }
}

/* Half of the parent's slots, from a random one on. */
static void add_slots(struct hf_sim_text *t, const struct split_plan *plan, const struct hf_map *map)
{
    struct hf_slots all = {0}, half = {0};
    struct hf_buf text = {0};
    uint32_t left;

    hf_map_slots_of(map, plan->parent->id, &all);
    left = hf_slots_count(&all) / 2;
    for (uint32_t i = 0; i < HF_KEY_SLOTS && left > 0; i++) {
        uint32_t slot = (plan->from + i) % HF_KEY_SLOTS;

        if (slot != 0 && hf_slots_have(&all, slot)) {
            hf_slots_add(&half, slot);
            left--;
        }
    }
    hf_slots_format(&half, &text);
    hf_sim_add(t, " %.*s", (int)text.len, (const char *)text.data);
    hf_buf_free(&text);
}

static void follow_plan(struct sim *s)
{
    const struct hf_map *map = hf_sim_map(s->shards[0]);
    const struct split_plan *plan = &s->plan;
    struct hf_sim_text t = {0};
    uint32_t shard;

    for (unsigned i = 0; i < s->n_all; i++) {
        const struct node *n = &s->nodes[i];

        if (plan->nodes >> i & 1 && n->idle && (!map || !hf_map_find_node(map, hf_slice_str(n->name), &shard))) {
            hf_sim_add(&t, "HF.SHARD ASSIGN %s %u", n->name, plan->parent->id);
            ask(s, t.s);
            return;
        }
    }
    if (!map)
        return;
    if (plan->is_move) {
        struct node *n = &s->nodes[__builtin_ctz(plan->nodes)];

        if (is_learner(n, plan->parent))
            hf_sim_move_to(s, n);
        else if (n->shard == plan->parent && n->view.n != 0)
            s->plan.until_ms = 0;
        return;
    }
    hf_sim_add(&t, "HF.SHARD SPLIT %u", plan->parent->id);
    add_slots(&t, plan, map);
    for (unsigned i = 0; i < s->n_all; i++) {
        if (!(plan->nodes >> i & 1))
            continue;
        if (!is_learner(&s->nodes[i], plan->parent) || !hf_sim_may_fork(s, &s->nodes[i]))
            return;
        hf_sim_add(&t, " %s", s->nodes[i].name);
    }
    ask(s, t.s);
}

static void set_cut(struct sim *s, unsigned nodes, bool is_blocked)
{
    for (unsigned a = 0; a < s->n_all; a++)
        for (unsigned b = 0; b < s->n_all; b++)
            if ((nodes >> a & 1) != (nodes >> b & 1))
                hf_sim_world_block(s->world, a, b, is_blocked);
}

/* Other faults unblock links, so this blocks them in every turn. */
static void cut_child(struct sim *s, bool is_pending)
{
    struct split_plan *plan = &s->plan;
    uint64_t now = hf_sim_now_ms(s);

    if (plan->cut_ms != 0 && is_pending && s->cut.nodes == 0 && below(s, 8) == 0) {
        hf_sim_trace(s, "the nodes %x are cut off", plan->nodes);
        s->cut.nodes = plan->nodes;
        s->cut.until_ms = now + plan->cut_ms;
        plan->cut_ms = 0;
    }
    if (s->cut.nodes == 0)
        return;
    set_cut(s, s->cut.nodes, now < s->cut.until_ms && !s->is_healing);
    if (now >= s->cut.until_ms || s->is_healing)
        s->cut.nodes = 0;
}

/* The victim is a leader or a node of the child. */
static void crash_during_split(struct sim *s, bool is_pending)
{
    struct split_plan *plan = &s->plan;
    struct node *n;

    if (plan->crash_ms == 0 || !is_pending || s->is_healing)
        return;
    if (plan->crash_ms > TURN_MS) {
        plan->crash_ms -= TURN_MS;
        return;
    }
    plan->crash_ms = 0;
    n = &s->nodes[below(s, s->n_all)];
    if (!(plan->nodes >> n->number & 1))
        n = hf_sim_leader_of(s, below(s, 2) ? plan->parent : s->shards[0]);
    if (!n || !hf_sim_is_running(n))
        return;
    hf_sim_trace(s, "crash node %u during the split", n->number + 1);
    s->crashes++;
    hf_sim_stop(s, n, true);
    n->restart_at_ms = hf_sim_now_ms(s) + below(s, DOWN_MAX_MS);
}

/* The real limit is longer than the faults of a seed last, and begins again with each leader. */
static void shorten_limit(struct sim *s)
{
    const struct node *leader = s->plan.cancel_ms != 0 ? hf_sim_leader_of(s, s->shards[0]) : NULL;
    struct hf_splitter *splitter = leader && hf_sim_is_up(leader) ? leader->node->splitter : NULL;

    if (!splitter || !hf_timer_is_active(&splitter->duty.cancel_timer))
        return;
    hf_sim_trace(s, "node %u cancels the split in %" PRIu64 " ms", leader->number + 1, s->plan.cancel_ms);
    splitter->env->timer_start(splitter->env, &splitter->duty.cancel_timer, s->plan.cancel_ms);
    s->plan.cancel_ms = 0;
}

/* ---- turns -------------------------------------------------------------------------------------------- */

static void act(struct sim *s)
{
    const struct hf_map *map = hf_sim_map(s->shards[0]);
    struct shard *sh = hf_sim_shard(s, below(s, map ? map->n_shards : 1));
    const struct node *n = &s->nodes[below(s, s->n_all)];
    unsigned what = map ? below(s, 8) : 0;
    struct hf_sim_text t = {0};

    if (what < 4) {
        if ((map && map->split.is_pending) || hf_sim_now_ms(s) < s->plan.until_ms)
            return;
        if ((map && map->n_shards > 1 && what < 2) || !plan_split(s, sh))
            plan_move(s, sh);
        return;
    }
    if (what < 6 && n->idle)
        hf_sim_add(&t, "HF.SHARD ASSIGN %s %u", n->name, sh->id);
    else if (what < 6)
        hf_sim_add(&t, "HF.SHARD PREFER %u %s", n->shard->id, below(s, 3) ? n->name : "");
    else if (what == 6)
        hf_sim_add(&t, "HF.SHARD UNASSIGN %s", n->name);
    else
        hf_sim_add(&t, "HF.SHARD LIST");
    if (hf_sim_fault(s, FAULT_SHARDS, "%s", t.s))
        ask(s, t.s);
}

void hf_sim_operator_turn(struct sim *s)
{
    const struct hf_map *map = hf_sim_map(s->shards[0]);
    struct client *c = &s->operator;
    uint64_t now = hf_sim_now_ms(s);

    if (!(s->faults & FAULT_SHARDS) || s->is_broken)
        return;
    hf_sim_draw_as(s, DRAW_OPERATOR);
    cut_child(s, map && map->split.is_pending);
    crash_during_split(s, map && map->split.is_pending);
    shorten_limit(s);
    if (c->n_busy > 0 && now - c->busy[0]->started_ms > CLIENT_PATIENCE_MS)
        hf_sim_abandon(c);
    if (c->n_busy > 0 || (s->is_healing && (s->tally[TALLY_SPLIT] != 0 || now >= s->heal_ms + LATE_MS)))
        return;
    if (now < s->plan.until_ms && s->turn % (STEP_MS / TURN_MS) == 0)
        follow_plan(s);
    else if (below(s, now < s->plan.until_ms ? 6 * TURNS_PER_ACTION : TURNS_PER_ACTION) == 0)
        act(s);
}
