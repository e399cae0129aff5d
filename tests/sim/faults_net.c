/* faults_net.c: network faults other than plain cuts.
 *
 * Shapes are temporary partitions known from practice: a minority and a majority, an isolated leader, a one-way cut, a
 * bridge (one node reaches both halves), a ring of majorities (each node reaches a different majority), and all nodes
 * isolated. A shape is constant, flaps (toggles every few ms), or is swizzled (links fail one by one and return in
 * another order). Its links are silent, or have a barrier such as a reject rule or a relay without a backend.
 *
 * Messages on the Raft streams are lost, duplicated, delayed or reordered for a while. Frames are numbered and streams
 * are ordered, so a real network does this only by breaking a stream, which loses the same messages and makes libraft
 * retransmit. The simulator injects these faults at the sender, by wrapping hf_link_send, and only for messages whose
 * receivers tolerate them: libraft's own, pings and their replies, status, and read indexes. It exempts messages that
 * are sent once per link (levels, removals) or must not be repeated (operator requests), and the other channels: a
 * proxied command has a fixed position in its stream (R3), the chunks of a copy are sequential, and a joining node
 * sends one request.
 *
 * Corruption flips a bit of the received data. A frame checksum must detect it, and the receiver must close the
 * stream.
 *
 * Resets withhold the leader's replies to the commands of a client for a moment, and then close their link. The node
 * must resolve these commands from the log. */
#include "base/assert.h"
#include "base/mem.h"
#include "consensus/codec.h"
#include "peer/peer.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SEEDS_PER_RESETS 5u
#define RESET_MS_MAX     150u

/* ---- shapes ------------------------------------------------------------------------------------------- */

enum shape { SHAPE_HALVES, SHAPE_LEADER, SHAPE_ONE_WAY, SHAPE_BRIDGE, SHAPE_RING, SHAPE_ALONE, SHAPES };

static unsigned leader_of(struct sim *s)
{
    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].node && hf_consensus_role(hf_replica_consensus(s->nodes[i].node)) == HF_ROLE_LEADER)
            return i;
    return (unsigned)hf_prng_below(&s->prng, s->n_all);
}

static void shuffle(struct hf_prng *p, unsigned *order, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        order[i] = i;
    for (unsigned i = n; i > 1; i--) {
        unsigned k = (unsigned)hf_prng_below(p, i), t = order[k];

        order[k] = order[i - 1];
        order[i - 1] = t;
    }
}

/* Are the two on different sides? `order`: the places of the nodes. */
static bool is_apart(enum shape shape, unsigned a, unsigned b, unsigned n, unsigned half, unsigned leader)
{
    unsigned far = a > b ? a - b : b - a;

    switch (shape) {
    case SHAPE_HALVES:
        return (a < half) != (b < half);
    case SHAPE_LEADER:
        return a == leader || b == leader;
    case SHAPE_ONE_WAY:
        return a < half && b >= half;
    case SHAPE_BRIDGE: /* place 0 sees all */
        return a != 0 && b != 0 && (a <= half) != (b <= half);
    case SHAPE_RING: /* each sees the n / 2 nearest, itself among the majority */
        return (far < n - far ? far : n - far) > (n / 2 + 1) / 2;
    case SHAPE_ALONE:
    case SHAPES:
        break;
    }
    return true;
}

static void set_block(struct sim *s, unsigned a, unsigned b, bool is_blocked)
{
    if (s->shape.barrier == HF_SIM_NO_BARRIER)
        hf_sim_world_block(s->world, a, b, is_blocked);
    else
        hf_sim_world_bar(s->world, a, b, is_blocked ? s->shape.barrier : HF_SIM_NO_BARRIER);
}

static void set_blocks(struct sim *s, bool is_blocked)
{
    for (unsigned a = 0; a < s->n_all; a++)
        for (unsigned b = 0; b < s->n_all; b++)
            if (s->shape.blocks[a][b])
                set_block(s, a, b, is_blocked);
    s->shape.is_open = !is_blocked;
}

/* kind: FAULT_SHAPES for any shape and barrier, or FAULT_FAILOVER. */
static void begin_shape(struct sim *s, unsigned kind)
{
    static const char *const names[] = {"halves",   "the leader alone", "halves, one way",
                                        "a bridge", "a ring",           "each alone"};
    static const char *const barrier_names[HF_SIM_BARRIERS] = {"", ", refused", ", unreachable", ", closed by a relay"};
    static const enum hf_sim_barrier barriers[] = {
        HF_SIM_NO_BARRIER, HF_SIM_NO_BARRIER, HF_SIM_NO_BARRIER,  HF_SIM_NO_BARRIER,
        HF_SIM_REFUSED,    HF_SIM_REFUSED,    HF_SIM_UNREACHABLE, HF_SIM_ACCEPTED_AND_CLOSED};
    enum shape shape = (enum shape)hf_prng_below(&s->prng, SHAPES);
    unsigned place[NODES_MAX], leader = leader_of(s), half = 1 + (unsigned)hf_prng_below(&s->prng, s->n_all);
    uint64_t ms = 200 + hf_prng_below(&s->prng, 4000), seed = hf_prng_next(&s->prng);
    unsigned manner = (unsigned)hf_prng_below(&s->prng, 4), reached = 0;
    enum hf_sim_barrier barrier = barriers[seed % (sizeof barriers / sizeof barriers[0])];

    if (kind == FAULT_FAILOVER) {
        shape = SHAPE_LEADER;
        barrier = HF_SIM_REFUSED;
        ms /= 4;
    }
    shuffle(&s->prng, place, s->n_all);
    if (half >= s->n_all)
        half = (s->n_all + 1) / 2;
    if (s->n_all < 2 || s->shape.until_ms != 0 ||
        !hf_sim_fault(s, kind, "a partition for %" PRIu64 " ms: %s%s%s", ms, names[shape], barrier_names[barrier],
                      manner == 0   ? ", flapping"
                      : manner == 1 ? ", swizzled"
                                    : ""))
        return;
    memset(&s->shape, 0, sizeof s->shape);
    hf_prng_seed(&s->shape.prng, seed);
    s->shape.until_ms = hf_sim_now_ms(s) + ms;
    s->shape.barrier = barrier;
    s->shape.is_flapping = manner == 0;
    s->shape.is_swizzled = manner == 1;
    for (unsigned a = 0; a < s->n_all; a++)
        for (unsigned b = 0; b < s->n_all; b++)
            s->shape.blocks[a][b] = a != b && is_apart(shape, place[a], place[b], s->n_all, half, place[leader]);
    for (unsigned a = 0; a < s->n_all; a++)
        reached += !s->shape.blocks[leader][a] && !s->shape.blocks[a][leader];
    s->tally[TALLY_SHAPE]++;
    s->tally[TALLY_FLAP] += manner < 2;
    s->tally[TALLY_SHAPE_LEADER] += reached <= s->n_all / 2;
    if (!s->shape.is_swizzled)
        set_blocks(s, true);
}

void hf_sim_refuse_leader(struct sim *s)
{
    begin_shape(s, FAULT_FAILOVER);
}

static void end_shape(struct sim *s)
{
    hf_sim_trace(s, "the partition ends");
    for (unsigned a = 0; a < s->n_all; a++)
        for (unsigned b = 0; b < s->n_all; b++)
            if (s->shape.blocks[a][b])
                set_block(s, a, b, false);
    s->shape.until_ms = 0;
}

/* The links of the shape in some order stop one after the other, then come back in another. */
static void swizzle(struct sim *s)
{
    unsigned n = 0, left;
    uint64_t now = hf_sim_now_ms(s);

    for (unsigned a = 0; a < s->n_all; a++)
        for (unsigned b = 0; b < s->n_all; b++)
            n += s->shape.blocks[a][b];
    if (n == 0)
        return;
    if (s->shape.stopped == n && !s->shape.is_restoring) {
        s->shape.is_restoring = true;
        s->shape.next_ms = now + hf_prng_below(&s->shape.prng, 1000);
        return;
    }
    left = (unsigned)hf_prng_below(&s->shape.prng, n);
    for (unsigned a = 0; a < s->n_all; a++)
        for (unsigned b = 0; b < s->n_all; b++)
            if (s->shape.blocks[a][b] && left-- == 0) {
                set_block(s, a, b, !s->shape.is_restoring);
                s->shape.stopped++;
            }
    s->shape.next_ms = now + 5 + hf_prng_below(&s->shape.prng, 100);
}

static void turn_shape(struct sim *s)
{
    uint64_t now = hf_sim_now_ms(s);

    if (s->shape.until_ms == 0)
        return;
    if (now >= s->shape.until_ms || s->is_healing) {
        end_shape(s);
        return;
    }
    if (now < s->shape.next_ms)
        return;
    if (s->shape.is_flapping) {
        set_blocks(s, s->shape.is_open);
        s->shape.next_ms = now + 5 + hf_prng_below(&s->shape.prng, 60);
    } else if (s->shape.is_swizzled) {
        swizzle(s);
    }
}

/* ---- messages ----------------------------------------------------------------------------------------- */

struct late {
    struct late *next;
    struct hf_link *link;
    uint64_t at_ms;
    uint8_t type;
    bool is_urgent;
    size_t n;
    uint8_t bytes[];
};

struct hf_sim_bad_messages {
    struct sim *sim;
    struct hf_prng prng;
    uint64_t until_ms, late_ms;
    uint64_t to; /* raft id, 0 = all */
    unsigned lost_per_mille, doubled_per_mille, late_per_mille;
    struct late *late, **tail;
};

static struct hf_sim_bad_messages *active; /* of the one run that a process has */

int __real_hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n);
/* Weak: scripted cases decide about messages themselves, and have no random faults. */
__attribute__((weak)) int __wrap_hf_link_send(struct hf_link *link, uint8_t type, bool urgent,
                                              const struct hf_slice *parts, size_t n);
void __real_hf_link_free(struct hf_link *link);
void __wrap_hf_link_free(struct hf_link *link);

static bool may_suffer(uint8_t type)
{
    return (type >= HF_MSG_APPEND_ENTRIES && type <= HF_MSG_TIMEOUT_NOW) || type == HF_MSG_PING ||
           type == HF_MSG_PONG || type == HF_MSG_STATUS || type == HF_MSG_READ_INDEX || type == HF_MSG_READ_INDEXED;
}

static void keep_for_later(struct hf_sim_bad_messages *m, struct hf_link *link, uint8_t type, bool urgent,
                           const struct hf_slice *parts, size_t n)
{
    struct late *l;
    size_t len = 0;

    for (size_t i = 0; i < n; i++)
        len += parts[i].len;
    l = hf_calloc(1, sizeof *l + len);
    l->link = link;
    l->type = type;
    l->is_urgent = urgent;
    l->at_ms = hf_sim_now_ms(m->sim) + 1 + hf_prng_below(&m->prng, m->late_ms);
    for (size_t i = 0; i < n; i++) {
        if (parts[i].len > 0)
            memcpy(l->bytes + l->n, parts[i].ptr, parts[i].len);
        l->n += parts[i].len;
    }
    *m->tail = l;
    m->tail = &l->next;
}

int __wrap_hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n)
{
    struct hf_sim_bad_messages *m = active;
    uint64_t dice;

    if (!m || m->until_ms == 0 || hf_link_channel(link) != HF_CHANNEL_RAFT || !may_suffer(type) ||
        (m->to != 0 && hf_link_node_id(link) != m->to))
        return __real_hf_link_send(link, type, urgent, parts, n);
    dice = hf_prng_below(&m->prng, 1000);
    if (dice < m->lost_per_mille) {
        m->sim->tally[TALLY_LOST]++;
        return 0;
    }
    dice -= m->lost_per_mille;
    if (dice < m->late_per_mille) {
        m->sim->tally[TALLY_LATE]++;
        keep_for_later(m, link, type, urgent, parts, n);
        return 0;
    }
    dice -= m->late_per_mille;
    if (dice < m->doubled_per_mille) {
        m->sim->tally[TALLY_DOUBLED]++;
        keep_for_later(m, link, type, urgent, parts, n);
    }
    return __real_hf_link_send(link, type, urgent, parts, n);
}

int __real_hf_link_send_loan(struct hf_link *link, uint8_t type, struct hf_slice head, const struct hf_link_loan *loan);
__attribute__((weak)) int __wrap_hf_link_send_loan(struct hf_link *link, uint8_t type, struct hf_slice head,
                                                   const struct hf_link_loan *loan);

/* While messages suffer, an entry that is shared with the link is copied, so that it suffers too. */
int __wrap_hf_link_send_loan(struct hf_link *link, uint8_t type, struct hf_slice head, const struct hf_link_loan *loan)
{
    int rc;

    if (!active || active->until_ms == 0 || hf_link_channel(link) != HF_CHANNEL_RAFT)
        return __real_hf_link_send_loan(link, type, head, loan);
    rc = __wrap_hf_link_send(link, type, false, (struct hf_slice[]){head, loan->bytes}, 2);
    if (rc == 0)
        loan->release(loan->data);
    return rc;
}

/* Those of this link, or (NULL) of any, that are due by then: sent, or gone with the link. */
static void let_go(struct hf_sim_bad_messages *m, const struct hf_link *link, uint64_t due_ms, bool is_sent)
{
    struct late **at = &m->late;

    while (*at) {
        struct late *l = *at;
        struct hf_slice bytes = hf_slice(l->bytes, l->n);

        if ((link && l->link != link) || l->at_ms > due_ms) {
            at = &l->next;
            continue;
        }
        *at = l->next;
        /* A link that is closed or full loses it. */
        if (is_sent && __real_hf_link_send(l->link, l->type, l->is_urgent, &bytes, 1) < 0)
            m->sim->tally[TALLY_LOST]++;
        hf_free(l);
    }
    m->tail = at;
}

void __wrap_hf_link_free(struct hf_link *link)
{
    if (active)
        let_go(active, link, UINT64_MAX, false);
    __real_hf_link_free(link);
}

static void begin_messages(struct sim *s)
{
    uint64_t ms = 200 + hf_prng_below(&s->prng, 4000), seed = hf_prng_next(&s->prng);
    uint64_t late_ms = 5 + hf_prng_below(&s->prng, hf_prng_below(&s->prng, 3) ? 100 : 1500);
    unsigned lost = (unsigned)hf_prng_below(&s->prng, 3) ? (unsigned)hf_prng_below(&s->prng, 300) : 0;
    unsigned doubled = (unsigned)hf_prng_below(&s->prng, 300), late = (unsigned)hf_prng_below(&s->prng, 350);
    uint64_t to = s->nodes[hf_prng_below(&s->prng, s->n_all)].id;

    if (hf_prng_below(&s->prng, 2))
        to = 0;
    if ((s->messages && s->messages->until_ms != 0) ||
        !hf_sim_fault(s, FAULT_MESSAGES,
                      "messages to %" PRIu64 " for %" PRIu64 " ms: %u lost, %u doubled, %u late by %" PRIu64, to, ms,
                      lost, doubled, late, late_ms))
        return;
    if (!s->messages) {
        s->messages = hf_calloc(1, sizeof *s->messages);
        s->messages->tail = &s->messages->late;
        s->messages->sim = s;
    }
    active = s->messages;
    hf_prng_seed(&active->prng, seed);
    active->until_ms = hf_sim_now_ms(s) + ms;
    active->late_ms = late_ms;
    active->to = to;
    active->lost_per_mille = lost;
    active->doubled_per_mille = doubled;
    active->late_per_mille = late;
}

static void turn_messages(struct sim *s)
{
    struct hf_sim_bad_messages *m = s->messages;

    if (!m)
        return;
    let_go(m, NULL, hf_sim_now_ms(s), true);
    if (hf_sim_now_ms(s) >= m->until_ms || s->is_healing)
        m->until_ms = 0;
}

/* ---- corruption --------------------------------------------------------------------------------------- */

static void corrupt(struct sim *s)
{
    unsigned a = (unsigned)hf_prng_below(&s->prng, s->n_all), b = (unsigned)hf_prng_below(&s->prng, s->n_all);
    uint64_t seed = hf_prng_next(&s->prng);

    if (a != b && hf_sim_fault(s, FAULT_CORRUPT, "a bit flips on the way from node %u to node %u", a + 1, b + 1))
        hf_sim_world_corrupt(s->world, a, b, seed);
}

static void count_corrupted(struct sim *s, unsigned *still_open)
{
    s->tally[TALLY_CORRUPT] = hf_sim_world_corrupted(s->world, &s->tally[TALLY_CORRUPT_NOTICED], still_open);
}

/* ---- resets ------------------------------------------------------------------------------------------- */

/* Returns NULL unless the client has a command on a link. */
static const struct hf_sim_attempt *attempt_on_link(const struct sim *s, const struct client *c)
{
    const struct hf_sim_attempt *a = c->n_busy != 0 ? &c->busy[0]->attempt : NULL;

    return a && a->link && a->shard && !a->has_lost_link && hf_sim_is_up(&s->nodes[c->at]) ? a : NULL;
}

/* Returns the mean number of turns until a reset. The lost reply of a read before a write leaves a hole. */
static unsigned turns_per_reset(const struct client *c)
{
    for (unsigned i = 0; i < c->n_busy; i++)
        if (c->busy[i]->req.command->flags & HF_CMD_READ && c->busy[i]->attempt.link &&
            c->batch[c->n_batch - 1].is_write)
            return 2;
    return c->n_busy > 1 ? 50 : 400;
}

static void begin_reset(struct sim *s, const struct client *c)
{
    const struct hf_sim_attempt *a = attempt_on_link(s, c);
    const struct node *leader = a ? hf_sim_leader_of(s, a->shard) : NULL;
    uint64_t ms = hf_prng_below(&s->prng, RESET_MS_MAX);

    if (!leader || hf_sim_world_is_cut(s->world, leader->number, c->at) ||
        hf_prng_below(&s->prng, turns_per_reset(c)) != 0 ||
        !hf_sim_fault(s, FAULT_CUT, "block %u -> %u for %" PRIu64 " ms, and reset the link of client %u",
                      leader->number + 1, c->at + 1, ms, c->number))
        return;
    s->reset.client = c;
    s->reset.from = leader->number;
    s->reset.to = c->at;
    s->reset.at_ms = hf_sim_now_ms(s) + ms;
    hf_sim_world_block(s->world, s->reset.from, s->reset.to, true);
}

static void turn_resets(struct sim *s)
{
    if (s->reset.client && (s->is_healing || hf_sim_now_ms(s) >= s->reset.at_ms)) {
        const struct hf_sim_attempt *a = attempt_on_link(s, s->reset.client);

        if (a && !s->is_healing)
            hf_link_close(a->link);
        hf_sim_world_block(s->world, s->reset.from, s->reset.to, false);
        s->reset.client = NULL;
    }
    if (s->is_healing || !(s->faults & FAULT_CUT) || s->seed % SEEDS_PER_RESETS != 1)
        return;
    hf_sim_draw_as(s, DRAW_RESET);
    for (unsigned i = 0; i < CLIENTS && !s->reset.client; i++)
        begin_reset(s, &s->clients[i]);
}

/* ---- turns -------------------------------------------------------------------------------------------- */

void hf_sim_net_turn(struct sim *s)
{
    unsigned dice;

    turn_shape(s);
    turn_messages(s);
    turn_resets(s);
    if (s->is_healing)
        hf_sim_world_calm(s->world);
    if (s->is_healing || !(s->faults & FAULTS_NET))
        return;
    hf_sim_draw_as(s, DRAW_NET);
    dice = (unsigned)hf_prng_below(&s->prng, 800 * s->rarity[2]);
    if (dice < 5 && s->faults & FAULT_SHAPES)
        begin_shape(s, FAULT_SHAPES);
    else if (dice >= 10 && dice < 15 && s->faults & FAULT_MESSAGES)
        begin_messages(s);
    else if (dice >= 20 && dice < 30 && s->faults & FAULT_CORRUPT)
        corrupt(s);
}

void hf_sim_net_end(struct sim *s)
{
    unsigned still_open;

    count_corrupted(s, &still_open);
    if (still_open > 0)
        hf_sim_complain(s, "%u streams are open in which a bit was flipped", still_open);
}

void hf_sim_net_free(struct sim *s)
{
    if (!s->messages)
        return;
    let_go(s->messages, NULL, UINT64_MAX, false);
    hf_free(s->messages);
    active = NULL;
}
