/* faults_revert.c: disks of a minority or a majority return to a snapshot, in the cluster that a seed has left behind.
 *
 * Raft's guarantees do not hold afterwards, so the other checks are off. These remain (R900 to R908):
 *
 *   - No node ends, except a reverted one whose leader has counted entries that it has lost (R75).
 *   - A reverted minority causes no conflict, and writes continue.
 *   - Otherwise each intact node reports the conflict, serves no read, and keeps its log and state across restarts.
 *     Writes are refused, also by the next leader while the intact nodes are down, until the stop is lifted. */
#include "sim/faults_revert.h"

#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define PATIENCE_MS 40000u
#define STEP_MS     10u
#define REST_MS     3000u /* for the states to store what they have applied, and for reports to be repeated */

struct revert {
    struct sim *s;
    unsigned members, reverted, down, intact; /* bits of node numbers */
    struct hf_sim_disk *disks[NODES_MAX];
    struct hf_position kept[NODES_MAX]; /* the last entry that an intact node has applied before the revert */
    unsigned n_keys;
    const char *failure;
    char reply[32];
};

/* NOLINTBEGIN(bugprone-macro-parentheses): a declared name cannot be in parentheses */
#define EACH_NODE(n, r, bits)                                                                                          \
    for (struct node *n = (r)->s->nodes; n < (r)->s->nodes + (r)->s->n_all; n++)                                       \
        if ((bits) >> n->number & 1)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Runs until the condition holds. After a failure, nothing is evaluated any more. */
#define AWAIT(r, condition, what)                                                                                      \
    for (uint64_t until_ms = hf_sim_now_ms((r)->s) + PATIENCE_MS; !(r)->failure && !(condition); run(r, STEP_MS))      \
    require(r, hf_sim_now_ms((r)->s) < until_ms, what)

static void require(struct revert *r, bool is_so, const char *what)
{
    if (!is_so && !r->failure)
        r->failure = what;
}

static struct hf_consensus *member(const struct node *n)
{
    return hf_replica_consensus(n->node);
}

static void run(struct revert *r, uint64_t ms)
{
    for (uint64_t until_ms = hf_sim_now_ms(r->s) + ms; hf_sim_now_ms(r->s) < until_ms && !r->failure;) {
        hf_sim_world_run_until(r->s->world, hf_sim_now_ms(r->s) + STEP_MS);
        EACH_NODE (n, r, r->members & ~r->reverted)
            require(r, !n->fake || !(n->has_failed || n->wants_restart), "a node that was not reverted has ended");
        hf_sim_reap(r->s);
    }
}

static void start(struct revert *r, unsigned nodes)
{
    EACH_NODE (n, r, nodes) {
        if (!n->fake)
            hf_sim_start(r->s, n);
        require(r, n->node != NULL, "a node does not start");
    }
}

static void crash(struct revert *r, unsigned nodes)
{
    EACH_NODE (n, r, nodes)
        if (n->fake)
            hf_sim_stop(r->s, n, true);
}

static struct node *leader_among(struct revert *r, unsigned nodes)
{
    EACH_NODE (n, r, nodes)
        if (hf_sim_is_up(n) && hf_consensus_is_leader(member(n)) && member(n)->own_term_index != 0 &&
            member(n)->delivered_index >= member(n)->own_term_index)
            return n;
    return NULL;
}

static void on_answer(struct hf_dispatch_req *req)
{
    struct revert *r = (struct revert *)(uintptr_t)((struct request *)(void *)req)->args[0];
    struct hf_reader in;
    struct hf_slice text;

    hf_dispatch_format_error(req);
    in = hf_reader(hf_buf_slice(&req->reply.buf));
    text = hf_read_u8(&in) == HF_REPLY_ERROR ? hf_read_slice(&in) : hf_slice_str("OK");
    snprintf(r->reply, sizeof r->reply, "%.*s", (int)text.len, (const char *)text.ptr);
    hf_sim_release_request(req);
}

/* Whether the reply to a SET or a GET begins with `expected`; "OK" stands for any result. The key varies, because the
 * shard may not serve every slot. */
static bool replies(struct revert *r, struct node *n, bool is_write, const char *expected)
{
    char text[TEXT_MAX];
    struct request *q;
    struct hf_lane *lane;

    if (!n || !hf_sim_is_up(n))
        return false;
    if (is_write)
        snprintf(text, sizeof text, "SET revert%u %0400d", r->n_keys++, 0); /* long, to fill the journal */
    else
        snprintf(text, sizeof text, "GET revert%u", r->n_keys++);
    q = hf_sim_new_request(text);
    q->args[0] = (uintptr_t)r;
    q->req.cb = on_answer;
    r->reply[0] = 0;
    lane = hf_lane_open(hf_replica_dispatcher(n->node));
    hf_lane_submit(lane, &q->req);
    for (uint64_t ms = 0; ms < REST_MS && !r->reply[0] && !n->has_failed; ms += STEP_MS)
        hf_sim_world_run_until(r->s->world, hf_sim_now_ms(r->s) + STEP_MS);
    hf_lane_close(lane, hf_sim_release_request);
    return strncmp(r->reply, expected, strlen(expected)) == 0;
}

static void write_keys(struct revert *r, unsigned nodes, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        AWAIT(r, replies(r, leader_among(r, nodes), true, "OK"), "no write succeeds");
}

static void elect_another(struct revert *r, unsigned nodes)
{
    struct node *leader = NULL;

    AWAIT(r, (leader = leader_among(r, nodes)) != NULL, "no leader is elected");
    if (!leader)
        return;
    crash(r, 1u << leader->number);
    start(r, 1u << leader->number);
    AWAIT(r, leader_among(r, nodes), "no further leader is elected");
}

static bool is_voter(const struct node *n)
{
    const struct raft_server *self = hf_consensus_server(member(n), member(n)->config.node_id);

    return self && self->role == RAFT_VOTER;
}

static void choose_nodes(struct revert *r, const struct revert_plan *plan)
{
    unsigned first = (unsigned)hf_prng_below(&r->s->prng, r->s->n_all), n_voters = 0;

    for (unsigned i = 0; i < r->s->n_all; i++) {
        const struct node *n = &r->s->nodes[(first + i) % r->s->n_all];
        unsigned bit = r->members & 1u << n->number;

        if (bit && (is_voter(n) ? ++n_voters <= plan->n_reverted : hf_prng_below(&r->s->prng, 2) == 0))
            r->reverted |= bit;
        else if (bit && is_voter(n) && n_voters <= plan->n_reverted + plan->n_down)
            r->down |= bit;
    }
    r->intact = r->members & ~r->reverted & ~r->down;
}

static void swap_disks(struct revert *r)
{
    crash(r, r->reverted | r->down);
    EACH_NODE (n, r, r->reverted | r->down) {
        struct hf_sim_disk *disk = n->disk;

        n->disk = r->disks[n->number];
        r->disks[n->number] = disk;
    }
}

static void set_absent(struct revert *r, enum absence absence, bool is_absent)
{
    if (absence == ABSENCE_CRASH)
        (is_absent ? crash : start)(r, r->intact);
    EACH_NODE (n, r, absence == ABSENCE_CRASH ? 0 : r->intact) {
        if (absence == ABSENCE_PAUSE)
            (is_absent ? hf_sim_node_pause : hf_sim_node_resume)(n->fake);
        EACH_NODE (other, r, absence == ABSENCE_CUT ? r->members & ~r->intact : 0) {
            hf_sim_world_block(r->s->world, n->number, other->number, is_absent);
            hf_sim_world_block(r->s->world, other->number, n->number, is_absent);
        }
    }
}

static bool are_in_conflict(struct revert *r, unsigned nodes, bool is_so)
{
    EACH_NODE (n, r, nodes)
        if (n->node && member(n)->conflict.is_active != is_so)
            return false;
    return true;
}

static void check_intact(struct revert *r)
{
    EACH_NODE (n, r, r->intact) {
        uint64_t index = r->kept[n->number].index;
        struct hf_position now;

        AWAIT(r, hf_state_applied_index(hf_replica_state(n->node)) >= index, "an intact node has lost applied entries");
        if (r->failure)
            return;
        now = hf_lineage_find(&member(n)->lineage, index);
        require(r, member(n)->conflict.is_active, "an intact node has forgotten the conflict");
        require(r, now.term == r->kept[n->number].term && now.hash == r->kept[n->number].hash,
                "the log of an intact node was replaced");
        require(r, !hf_integrity_is_state_bad(hf_replica_integrity(n->node)), "an intact node was outvoted");
        require(r, !replies(r, n, false, "OK"), "an intact node serves a read");
    }
}

static void lift_stop(struct revert *r, unsigned nodes)
{
    struct node *leader = NULL;

    AWAIT(r, (leader = leader_among(r, nodes)) != NULL, "no leader is elected");
    require(r, !leader || hf_consensus_lift_stop(member(leader), r->reply, sizeof r->reply),
            "there is no stop to lift");
}

static void revert_minority(struct revert *r)
{
    swap_disks(r);
    start(r, r->reverted);
    write_keys(r, r->members, 3);
    run(r, REST_MS);
    write_keys(r, r->members, 1);
    require(r, are_in_conflict(r, r->members, false), "a reverted minority has caused a conflict");
}

static void revert_majority(struct revert *r, const struct revert_plan *plan)
{
    unsigned others = r->members & ~r->intact;
    bool has_own_stop = false;

    EACH_NODE (n, r, r->intact)
        r->kept[n->number] = hf_lineage_find(&member(n)->lineage, hf_state_applied_index(hf_replica_state(n->node)));
    run(r, REST_MS);
    set_absent(r, plan->absence, true);
    swap_disks(r);
    start(r, others);
    AWAIT(r, leader_among(r, others), "the reverted nodes elect no leader");
    write_keys(r, others, plan->n_writes);
    run(r, REST_MS);
    set_absent(r, plan->absence, false);
    run(r, 2 * REST_MS);
    if (leader_among(r, r->intact)) { /* a spare has become a voter since the snapshot, so each side has a majority */
        AWAIT(r, replies(r, leader_among(r, r->intact), true, "REVERTED "), "the intact side accepts writes");
        AWAIT(r, replies(r, leader_among(r, others), true, "REVERTED "), "the reverted side accepts writes");
        return;
    }
    AWAIT(r, are_in_conflict(r, r->intact, true), "an intact node reports no conflict");
    AWAIT(r, replies(r, leader_among(r, others), true, "REVERTED "), "writes are not stopped");
    run(r, REST_MS);
    check_intact(r);
    EACH_NODE (n, r, r->intact) /* the intact side had a leader for a moment, to which the others have reported */
        has_own_stop |= n->node && hf_consensus_stopped_by(member(n)) != 0;

    crash(r, r->intact);
    elect_another(r, others);
    require(r, r->failure || !replies(r, leader_among(r, others), true, "OK"), "the next leader accepts a write");
    AWAIT(r, replies(r, leader_among(r, others), false, "REVERTED "), "the reverted side serves a linearizable read");
    if (plan->is_undone) {
        swap_disks(r);
        start(r, r->members);
        AWAIT(r, are_in_conflict(r, r->members, false), "a conflict remains with the right disks");
        if (has_own_stop) {
            run(r, REST_MS);
            lift_stop(r, r->members);
        }
        write_keys(r, r->members, 1);
        return;
    }
    lift_stop(r, others);
    write_keys(r, others, 1);
    run(r, REST_MS);
    start(r, r->intact);
    check_intact(r);
    elect_another(r, others);
    run(r, REST_MS);
    write_keys(r, others, plan->n_writes + 1);
    check_intact(r);
}

/* plan: NULL = a random one. */
static void carry_out(struct revert *r, const struct revert_plan *plan)
{
    struct hf_prng *p = &r->s->prng;
    struct node *leader = NULL;
    struct revert_plan drawn;
    unsigned half;

    AWAIT(r, (leader = leader_among(r, r->members)) != NULL, "the cluster does not start again");
    write_keys(r, r->members, 1);
    run(r, REST_MS);
    if (r->failure || !leader || hf_consensus_voters(member(leader)) < 3)
        return;
    half = hf_consensus_voters(member(leader)) / 2;
    if (!plan) {
        drawn.n_reverted = 1 + (unsigned)hf_prng_below(p, half + 1);
        drawn.n_down = hf_prng_below(p, 3) != 0 ? half + 1 - drawn.n_reverted : 0;
        if (drawn.n_down + half + 1 > hf_consensus_voters(member(leader)))
            drawn.n_down = 0;
        if (drawn.n_down == 0 && drawn.n_reverted <= half)
            drawn.n_reverted = 1;
        drawn.n_terms = (unsigned)hf_prng_below(p, 3);
        drawn.n_writes = hf_prng_below(p, 2) ? (unsigned)hf_prng_below(p, 150) : 0;
        drawn.absence = (enum absence)hf_prng_below(p, ABSENCES);
        drawn.is_undone = hf_prng_below(p, 4) == 0;
        plan = &drawn;
    }
    choose_nodes(r, plan);
    if (r->intact == 0) /* the other voters have lost their disks, so no node could notice the revert */
        return;
    if (!hf_sim_fault(r->s, FAULT_REVERT, "revert nodes %x, %x down, %u terms, %u writes, absence %d", r->reverted,
                      r->down, plan->n_terms, plan->n_writes, (int)plan->absence))
        return;
    EACH_NODE (n, r, r->reverted | r->down)
        r->disks[n->number] = hf_sim_disk_crash(hf_sim_disk_of(n), p);
    crash(r, r->down);
    for (unsigned i = 0; i < plan->n_terms; i++)
        elect_another(r, r->members & ~r->down);
    write_keys(r, r->members, 10);
    run(r, REST_MS);
    if (r->failure)
        return;
    if (plan->n_reverted + plan->n_down > half)
        revert_majority(r, plan);
    else
        revert_minority(r);
}

void hf_sim_revert(struct sim *s, const struct shard *sh, const struct revert_plan *plan)
{
    struct revert r = {.s = s};
    unsigned all = 0;

    if (s->is_broken)
        return;
    for (const struct node *n = s->nodes; n < s->nodes + s->n_all; n++) {
        unsigned bit = n->standing == STANDING_MEMBER && n->id != 0 && !n->is_ghost ? 1u << n->number : 0;

        all |= bit;
        r.members |= n->shard == sh ? bit : 0;
    }
    s->is_broken = true; /* turns the other checks off */
    start(&r, all);
    carry_out(&r, plan);
    hf_sim_world_heal(s->world);
    crash(&r, all);
    for (unsigned i = 0; i < s->n_all; i++)
        hf_sim_disk_free(r.disks[i]);
    s->is_broken = false;
    if (r.failure)
        hf_sim_complain(s, "with reverted disks, %s (last reply: %s)", r.failure, r.reply);
}

void hf_sim_revert_at_random(struct sim *s)
{
    const struct node *n;

    hf_sim_draw_as(s, DRAW_DISK);
    n = &s->nodes[hf_prng_below(&s->prng, s->n_all)];
    if (s->faults & FAULT_REVERT)
        hf_sim_revert(s, n->standing == STANDING_MEMBER && n->id != 0 ? n->shard : s->shards[0], NULL);
}
