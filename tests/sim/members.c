/* members.c: operators, joining nodes and lost disks in the simulated cluster. One operator acts at a time. A disk is
 * lost only if the voters with intact disks remain a majority in every configuration that any node knows, and no
 * pending request could change that. The cluster itself refuses changes that would leave the available voters without a
 * majority. */
#include "base/assert.h"
#include "base/mem.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TURNS_PER_ACTION 120u  /* on average, of 5 ms */
#define ASK_APART_MS     3000u /* a lost disk and a request */
#define GHOST_MS         2500u

/* The cluster takes a node with hidden damage for healthy, so seeds with such damage have no replacements. */
uint64_t hf_sim_spare_after_ms(const struct sim *s)
{
    return s->faults & FAULT_SPARES && !s->heals ? 100 + s->seed * 37 % 900 : s->spare_after_ms;
}

static bool is_voter(const struct node *n)
{
    for (unsigned i = 0; i < n->view.n; i++)
        if (n->view.members[i].id == n->id)
            return n->view.members[i].is_voter;
    return false;
}

bool hf_sim_may_fork(const struct sim *s, const struct node *n)
{
    return n->integrity.harm == HARM_NONE || (s->plan.n_nodes >= 3 && s->plan.victim == n);
}

/* The operator's learners are about to be the voters of a child, of which only a minority may be lost. */
static bool spares_child(struct sim *s, const struct node *victim)
{
    if (!(s->plan.nodes >> victim->number & 1) || (victim->shard == s->plan.parent && is_voter(victim)))
        return true;
    if (s->plan.n_nodes < 3 || (s->plan.victim && s->plan.victim != victim))
        return false;
    s->plan.victim = victim;
    return true;
}

/* A voter of a child that is still in the parent may never fork: it deletes its data if the parent removes it first, or
 * sends it a later copy (R242). */
static bool lacks_data(const struct sim *s, const struct shard *sh, uint64_t id)
{
    const struct holder *h = &sh->ids[id];

    return h->is_lost || (h->life != 0 && s->nodes[h->number].shard == sh->parent);
}

bool hf_sim_may_wipe(struct sim *s, const struct node *victim)
{
    if (s->is_asking || hf_sim_now_ms(s) < s->answered_ms + ASK_APART_MS)
        return false;
    for (unsigned i = 0; i < s->n_all; i++) {
        const struct node *x = &s->nodes[i];
        unsigned voters = 0, live = 0;

        if (x->shard != victim->shard)
            continue;
        for (unsigned k = 0; k < x->view.n; k++) {
            uint64_t id = x->view.members[k].id;
            bool is_lost = id == victim->id || (id < IDS_MAX && lacks_data(s, x->shard, id));

            /* A learner that is lost may become a voter by a request of its own that is still on its way. */
            voters += x->view.members[k].is_voter || is_lost;
            live += x->view.members[k].is_voter && !is_lost;
        }
        if (x->view.n_spares > 0 && live > 0) { /* the leader may be about to demote a voter that has its disk */
            voters--;
            live--;
        }
        if (x->view.n > 0 && live <= voters / 2)
            return false;
    }
    return spares_child(s, victim);
}

static bool has_member(struct sim *s)
{
    for (unsigned i = 0; i < s->n_all; i++)
        if (hf_sim_is_up(&s->nodes[i]) && s->nodes[i].view.n > 0)
            return true;
    return false;
}

static void start_joiner(struct sim *s, struct node *n)
{
    if (!has_member(s))
        return;
    if (n->standing == STANDING_NONE && !n->name[0] && hf_prng_below(&s->prng, 2) == 0)
        snprintf(n->name, sizeof n->name, "m%u", n->number + 1);
    n->replaces[0] = 0;
    if (n->name[0] && n->life > 0)
        memcpy(n->replaces, n->name, sizeof n->name);
    else if (n->old_id != 0)
        snprintf(n->replaces, sizeof n->replaces, "%" PRIu64, n->old_id);
    hf_sim_trace(s, "node %u joins as \"%s\" in the place of \"%s\"", n->number + 1, n->name, n->replaces);
    s->joins++;
    n->is_joiner = true;
    n->standing = STANDING_MEMBER;
    hf_sim_start(s, n);
}

static void lose_disk(struct sim *s, struct node *n)
{
    uint64_t ms = 300 + hf_prng_below(&s->prng, 2500);

    if (!hf_sim_fault(s, FAULT_WIPE, "node %u (id %" PRIu64 ") loses its disk", n->number + 1, n->id))
        return;
    s->wipes++;
    s->wiped_ms = hf_sim_now_ms(s);
    hf_sim_wipe(s, n);
    n->restart_at_ms = hf_sim_now_ms(s) + ms;
}

/* With its old command line and an empty disk: it must not form a cluster, nor vote. With auto-repair it claims its
 * place, and needs an operator only if it has none. */
static bool may_haunt(struct sim *s, const struct node *n)
{
    if (s->n == 1 || s->is_healing || (n->is_joiner ? !s->heals || !n->name[0] : n->number >= s->n))
        return false;
    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].is_ghost)
            return false;
    return (s->heals || hf_prng_below(&s->prng, 2) == 0) &&
           hf_sim_fault(s, FAULT_WIPE, "node %u starts as what it was, with an empty disk", n->number + 1);
}

/* All members that it was told to ask were removed before it had joined. */
static bool is_stranded(const struct sim *s, const struct node *n)
{
    for (unsigned i = 0; i < s->n_all; i++)
        if (n->may_ask & 1u << i && s->nodes[i].standing == STANDING_MEMBER && !s->nodes[i].idle)
            return false;
    return n->fake && n->is_joiner && n->id == 0;
}

/* A founder was removed, and so were all nodes on its command line. No member can tell it that it has no place. */
static bool is_forgotten(struct sim *s, const struct node *n)
{
    const struct node *leader = hf_sim_leader_of(s, n->shard);

    if (n->is_joiner || !leader)
        return false;
    for (unsigned i = 0; i < s->n; i++)
        if (i != n->number && s->nodes[i].standing != STANDING_REMOVED)
            return false;
    for (unsigned i = 0; i < leader->view.n; i++)
        if (leader->view.members[i].id == n->old_id)
            return false;
    return true;
}

static bool is_ghost_over(struct sim *s, const struct node *n)
{
    struct hf_consensus_status st = {0};

    if (!s->heals)
        return hf_sim_now_ms(s) >= n->ghost_until_ms || s->is_healing;
    if (n->node)
        hf_consensus_status(hf_replica_consensus(n->node), &st);
    return n->node && (strstr(st.problem, "is not a former member") || (s->is_healing && is_forgotten(s, n)));
}

static void look_after(struct sim *s, struct node *n)
{
    uint64_t now = hf_sim_now_ms(s);

    if (n->is_ghost && is_ghost_over(s, n)) {
        hf_sim_trace(s, "the ghost of node %u ends", n->number + 1);
        if (n->resume_at_ms) {
            hf_sim_node_resume(n->fake);
            n->resume_at_ms = 0;
        }
        hf_sim_wipe(s, n);
        n->is_joiner = true;
        n->restart_at_ms = now + 200;
    }
    if (s->is_healing && is_stranded(s, n) && has_member(s)) {
        hf_sim_trace(s, "node %u gets other addresses to join by", n->number + 1);
        hf_sim_stop(s, n, false);
        hf_sim_start(s, n);
    }
    if (n->standing != STANDING_WIPED || (now < n->restart_at_ms && !s->is_healing))
        return;
    if (may_haunt(s, n)) {
        n->is_ghost = true;
        n->replaces[0] = 0;
        n->standing = STANDING_MEMBER;
        n->ghost_until_ms = now + GHOST_MS;
        hf_sim_start(s, n);
        return;
    }
    start_joiner(s, n);
}

static void rejoin(struct sim *s, struct node *n)
{
    bool is_crash = hf_prng_below(&s->prng, 2) == 0;

    if (!has_member(s) ||
        !hf_sim_fault(s, FAULT_WIPE, "node %u (id %" PRIu64 ") is repaired from its peers", n->number + 1, n->id))
        return;
    s->wipes++;
    s->wiped_ms = hf_sim_now_ms(s);
    if (n->node)
        hf_sim_stop(s, n, is_crash);
    if (hf_sim_rejoin(s, n))
        n->restart_at_ms = hf_sim_now_ms(s) + 100;
}

/* ---- operators ---------------------------------------------------------------------------------------- */

static void on_answer(struct hf_member_request *req, int rc, const char *text)
{
    struct sim *s = req->data;

    hf_sim_trace(s, "answer: %d %s", rc, text);
    s->is_asking = false;
    s->answered_ms = hf_sim_now_ms(s);
    /* A node that is paused may have the request in its socket, and carries it out when it goes on. */
    for (unsigned i = 0; i < s->n_all && rc != 0; i++)
        if (s->nodes[i].resume_at_ms > s->answered_ms)
            s->answered_ms = s->nodes[i].resume_at_ms;
    if (rc == 0)
        s->changes++;
    s->tally[TALLY_MOVE] += rc == 0 && req->op == HF_MEMBER_REPLACE && s->was_sharded;
    /* It may have been a voter for a moment only. */
    for (unsigned i = 0; i < s->n_all && req->op == HF_MEMBER_DEMOTE && rc != HF_E_INVALID; i++)
        s->nodes[i].was_voter |= s->nodes[i].shard == s->asked && s->nodes[i].id == strtoull(req->node, NULL, 10);
    if (s->was_sharded && rc != 0 && strncmp(text, "TRYAGAIN", 8) == 0) /* during a split */
        return;
    if (strncmp(text, rc == 0 ? "OK" : rc == HF_E_TIMEOUT ? "UNKNOWN" : text[0] == 'N' ? "NOLEADER" : "ERR", 2) != 0)
        hf_sim_complain(s, "an answer about members that says nothing: %d %s", rc, text);
}

static void choose_request(struct sim *s, const struct node *by, struct hf_member_request *req)
{
    static const int ops[] = {HF_MEMBER_REMOVE,  HF_MEMBER_REMOVE,   HF_MEMBER_PROMOTE,  HF_MEMBER_DEMOTE,
                              HF_MEMBER_REPLACE, HF_MEMBER_TRANSFER, HF_MEMBER_TRANSFER, HF_MEMBER_ADD};
    unsigned at = (unsigned)hf_prng_below(&s->prng, by->view.n), other = (unsigned)hf_prng_below(&s->prng, by->view.n);
    struct node *spare = &s->nodes[hf_prng_below(&s->prng, s->n_all)];

    req->op = ops[hf_prng_below(&s->prng, sizeof ops / sizeof ops[0])];
    snprintf(req->node, sizeof req->node, "%" PRIu64, by->view.members[at].id);
    if (s->faults & FAULT_SPARES && (by->view.n_spares == 0 || req->op == HF_MEMBER_DEMOTE) && by->view.n > 3) {
        req->op = HF_MEMBER_DEMOTE;
        snprintf(req->other, sizeof req->other, "spare");
    }
    switch (req->op) {
    case HF_MEMBER_TRANSFER:
        if (hf_prng_below(&s->prng, 2) == 0)
            req->node[0] = 0;
        break;
    case HF_MEMBER_REPLACE:
        for (unsigned i = 0; i < by->view.n; i++)
            if (!by->view.members[i].is_voter)
                other = i;
        snprintf(req->other, sizeof req->other, "%" PRIu64, by->view.members[other].id);
        break;
    case HF_MEMBER_ADD:
        if (spare->standing == STANDING_NONE) {
            snprintf(req->node, sizeof req->node, "m%u", spare->number + 1);
            snprintf(req->other, sizeof req->other, "n%u:1", spare->number + 1);
        } else {
            req->op = HF_MEMBER_TRANSFER;
        }
        break;
    default:
        break;
    }
}

/* The cluster takes such a member for healthy, and would allow changes that make it a majority. */
static bool has_hidden_harm(const struct sim *s)
{
    for (unsigned i = 0; i < s->n_all; i++)
        if (s->heals && s->nodes[i].integrity.harm != HARM_NONE)
            return true;
    return false;
}

static void submit(struct sim *s, struct node *by, const struct hf_member_request *req)
{
    for (unsigned i = 0; i < s->n_all && req->op == HF_MEMBER_DEMOTE; i++)
        s->nodes[i].was_demoted |= s->nodes[i].shard == by->shard && s->nodes[i].id == strtoull(req->node, NULL, 10);
    s->ask = *req;
    s->ask.data = s;
    s->ask.cb = on_answer;
    s->ask.timeout_ms = 5000;
    s->is_asking = true;
    s->asked = by->shard;
    s->asked_ms = hf_sim_now_ms(s);
    hf_members_operate(hf_replica_consensus(by->node), &s->ask);
}

static bool may_ask(const struct sim *s, const struct node *by)
{
    return !s->is_asking && hf_sim_is_up(by) && by->view.n != 0 && !by->is_ghost &&
           hf_sim_now_ms(s) >= s->wiped_ms + ASK_APART_MS;
}

static void ask(struct sim *s, struct node *by)
{
    static const char *const names[] = {"", "join", "add", "remove", "promote", "demote", "replace", "transfer"};
    struct hf_member_request req;

    if (!may_ask(s, by))
        return;
    memset(&req, 0, sizeof req);
    choose_request(s, by, &req);
    if (req.op != HF_MEMBER_TRANSFER && req.op != HF_MEMBER_PROMOTE && req.op != HF_MEMBER_ADD && has_hidden_harm(s))
        return;
    if (!hf_sim_fault(s, FAULT_MEMBERS, "an operator asks node %u: %s%s%s%s%s", by->number + 1, names[req.op],
                      req.node[0] ? " " : "", req.node, req.other[0] ? " " : "", req.other))
        return;
    if (req.op == HF_MEMBER_ADD)
        snprintf(s->nodes[atoi(req.node + 1) - 1].name, sizeof s->nodes[0].name, "%.*s",
                 (int)sizeof s->nodes[0].name - 1, req.node);
    submit(s, by, &req);
}

void hf_sim_demote(struct sim *s, struct node *by, uint64_t id)
{
    struct hf_member_request req = {.op = HF_MEMBER_DEMOTE};

    snprintf(req.node, sizeof req.node, "%" PRIu64, id);
    hf_sim_trace(s, "an operator asks node %u: demote %s", by->number + 1, req.node);
    submit(s, by, &req);
}

void hf_sim_move_to(struct sim *s, struct node *learner)
{
    struct hf_member_request req = {.op = HF_MEMBER_REPLACE};
    unsigned at;

    if (!may_ask(s, learner) || has_hidden_harm(s))
        return;
    at = (unsigned)hf_prng_below(&s->prng, learner->view.n);
    if (!learner->view.members[at].is_voter)
        return;
    snprintf(req.node, sizeof req.node, "%" PRIu64, learner->view.members[at].id);
    snprintf(req.other, sizeof req.other, "%" PRIu64, learner->id);
    hf_sim_trace(s, "an operator asks node %u: replace %s %s", learner->number + 1, req.node, req.other);
    submit(s, learner, &req);
}

/* ---- turns -------------------------------------------------------------------------------------------- */

static void act(struct sim *s, struct node *n)
{
    switch (n->standing) {
    case STANDING_NONE:
        if (hf_sim_fault(s, FAULT_MEMBERS, "node %u is new", n->number + 1))
            start_joiner(s, n);
        break;
    case STANDING_REMOVED:
        switch (hf_prng_below(&s->prng, 3)) {
        case 0:
            if (hf_sim_fault(s, FAULT_MEMBERS, "node %u, which was removed, starts again", n->number + 1))
                hf_sim_start(s, n); /* is refused */
            break;
        case 1:
            rejoin(s, n);
            break;
        case 2:
            if (!hf_sim_fault(s, FAULT_MEMBERS, "node %u, which was removed, gets a new disk", n->number + 1))
                break;
            hf_sim_wipe(s, n);
            n->restart_at_ms = hf_sim_now_ms(s);
            break;
        }
        break;
    case STANDING_MEMBER:
        if (!n->is_ghost && s->faults & FAULT_WIPE && n->resume_at_ms == 0 && n->id != 0 &&
            hf_prng_below(&s->prng, 3) == 0 && hf_sim_may_wipe(s, n)) {
            if (hf_prng_below(&s->prng, 3) == 0)
                rejoin(s, n);
            else
                lose_disk(s, n);
            break;
        }
        ask(s, n);
        break;
    case STANDING_WIPED:
        break;
    }
}

void hf_sim_member_turn(struct sim *s)
{
    if (!(s->faults & FAULT_MEMBERS))
        return;
    hf_sim_draw_as(s, DRAW_RETURN);
    for (unsigned i = 0; i < s->n_all && !s->is_broken; i++)
        look_after(s, &s->nodes[i]);
    hf_sim_draw_as(s, DRAW_MEMBERS);
    if (!s->is_healing && !s->is_broken && hf_prng_below(&s->prng, TURNS_PER_ACTION) == 0)
        act(s, &s->nodes[hf_prng_below(&s->prng, s->n_all)]);
}

bool hf_sim_has_dead_member(const struct sim *s, const struct node *by)
{
    unsigned n_running = 0;

    for (unsigned k = 0; k < by->view.n; k++)
        for (unsigned i = 0; i < s->n_all; i++)
            n_running += s->nodes[i].node && s->nodes[i].shard == by->shard && s->nodes[i].id == by->view.members[k].id;
    return n_running < by->view.n;
}

static bool is_ready(const struct node *n, unsigned number, char *why, size_t why_size)
{
    struct hf_node_status *status = hf_replica_status_new(n->node);
    bool is = (status->unready & ~(uint32_t)HF_UNREADY_DISK) == 0;

    if (!is)
        snprintf(why, why_size, "node %u is not ready: %.700s", number, status->problem);
    hf_free(status);
    return is;
}

static bool is_settled(struct sim *s, const struct shard *sh, char *why, size_t why_size)
{
    const struct node *l = hf_sim_leader_of(s, sh);
    uint64_t applied = l ? hf_state_applied_index(hf_replica_state(l->node)) : 0;

    if (!l) {
        snprintf(why, why_size, "nobody leads shard %u", sh->id);
        return false;
    }
    if (s->is_asking) {
        snprintf(why, why_size, "an operator waits for an answer since %" PRIu64, s->asked_ms);
        return false;
    }
    for (unsigned i = 0; i < s->n_all; i++) {
        const struct node *n = &s->nodes[i];
        struct hf_consensus_status st = {0};
        bool is_member = false, is_voter = false;

        if (n->shard != sh || n->idle)
            continue;
        for (unsigned k = 0; k < l->view.n && n->id != 0; k++)
            if (l->view.members[k].id == n->id) {
                is_member = true;
                is_voter = l->view.members[k].is_voter;
            }
        if (n->node)
            hf_consensus_status(hf_replica_consensus(n->node), &st);
        if (n->standing == STANDING_WIPED || (n->standing == STANDING_MEMBER && !n->node)) {
            snprintf(why, why_size, "node %u is down", i + 1);
            return false;
        }
        if (n->standing == STANDING_REMOVED && is_member) {
            snprintf(why, why_size, "node %u (id %" PRIu64 ") was told that it is removed, and is a member", i + 1,
                     n->id);
            return false;
        }
        if (n->standing != STANDING_MEMBER)
            continue;
        /* It was repaired twice before it was a voter: its name is still taken, and an operator has to say more. */
        if (n->id == 0 && strstr(st.problem, "ERR there is a member called")) {
            s->refusals++;
            continue;
        }
        if (!is_member || (!is_voter && !(s->heals ? n->was_demoted : n->was_voter))) {
            snprintf(why, why_size, "node %u (id %" PRIu64 ") is %s: %s", i + 1, n->id,
                     is_member ? "a learner and wants to vote" : "no member and does not stop", st.problem);
            return false;
        }
        if (!is_ready(n, i + 1, why, why_size))
            return false;
        if (hf_state_applied_index(hf_replica_state(n->node)) != applied) {
            snprintf(why, why_size,
                     "node %u has applied %" PRIu64 " of its log %" PRIu64 "-%" PRIu64 ", the leader %" PRIu64 " (%s)",
                     i + 1, hf_state_applied_index(hf_replica_state(n->node)), st.first_index, st.last_index, applied,
                     st.problem);
            return false;
        }
    }
    return applied > 0;
}

bool hf_sim_members_settled(struct sim *s, char *why, size_t why_size)
{
    for (unsigned i = 0; i < s->n_shards; i++)
        if (hf_sim_has_nodes(s, s->shards[i]) && !is_settled(s, s->shards[i], why, why_size))
            return false;
    return true;
}
