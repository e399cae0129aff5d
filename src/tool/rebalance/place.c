/* place.c: chooses the machines and the leader of each shard. See layout.h.
 *
 * The search starts from the replicas that exist, adds the missing ones where they cost least, and then moves single
 * replicas while that lowers the total cost. The cost of a copy keeps a cluster that is almost balanced as it is. */
#include "base/mem.h"
#include "rebalance/layout.h"

#include <inttypes.h>

/* Each of these outweighs the later ones, and the balance. */
#define COST_SHARED_ZONE (INT64_C(1) << 58) /* for each pair of a shard's voters */
#define COST_NO_NODE     (INT64_C(1) << 55)
#define COST_WASTED_COPY (INT64_C(1) << 52) /* giving up a learner of an interrupted split */
#define COST_NO_SPACE    (INT64_C(1) << 49)
#define COST_RESERVED    (INT64_C(1) << 46)
#define COST_NO_LEADER   (INT64_C(1) << 45) /* a shard without a voter in leader-zones */
#define COST_NODE_0      (INT64_C(1) << 43) /* emptying it */
#define COST_PROMOTION   (INT64_C(1) << 42) /* where learners may be promoted, a copy costs twice as much */
#define COST_WASTED_MOVE (INT64_C(1) << 41)
/* The balance is the sum of the squared loads of the machines. The weights of all replicas add up to this. */
#define TOTAL_WEIGHT (1 << 20)

/* Slots count as this many bytes in all, so that a small cluster is balanced by its expected requests. */
#define SLOTS_BYTES   (256.0 * (1 << 20))
#define REPLICA_BYTES (1.0 * (1 << 20))

struct usage {
    int64_t load;
    uint32_t n, n_fit; /* its replicas, and how many its disk has room for */
};

struct search {
    struct layout *y;
    struct usage *usage;                   /* for each machine */
    int64_t *fixed;                        /* for each shard and machine: the cost that depends on no other replica */
    int64_t weights[HF_SHARDS_MAX], slack; /* a smaller difference in load is not worth a copy */
};

#define FORBIDDEN INT64_MAX

static int64_t *fixed_cost(const struct search *h, uint32_t k, uint32_t m)
{
    return &h->fixed[(size_t)k * h->y->n_machines + m];
}

static int64_t find_fixed_cost(const struct search *h, uint32_t k, uint32_t m)
{
    const struct shard *s = &h->y->shards[k];
    const struct machine *machine = &h->y->machines[m];
    int64_t cost = machine->is_reserved && !*s->pinned ? COST_RESERVED : 0, weight = h->weights[k];

    if (!layout_may_vote(h->y, s, m))
        return FORBIDDEN;
    switch ((enum hold)s->holds[m]) {
    case HOLD_NONE:
        cost += 2 * weight * (h->slack + weight / 8) + (h->y->may_promote ? 2 * COST_PROMOTION : 0);
        return cost + (machine->free_bytes < space_for(s->copy_bytes) ? COST_NO_SPACE : 0);
    case HOLD_ABSENT:
    case HOLD_LEARNER:
        return cost + COST_PROMOTION;
    case HOLD_LEFTOVER:
        return cost + 1;
    case HOLD_STAGED_FOR_MOVE:
        return cost - COST_WASTED_MOVE;
    case HOLD_STAGED_FOR_SPLIT:
        return cost - COST_WASTED_COPY;
    case HOLD_FIRST_VOTER:
        return cost - COST_NODE_0;
    case HOLD_VOTER:
        break;
    }
    return cost;
}

/* An estimate that steers replicas away from full disks. order.c checks each copy. */
static uint32_t count_fitting(const struct layout *y, uint32_t m)
{
    double free_bytes = (double)y->machines[m].free_bytes, bytes = 0, n;
    uint32_t n_held = 0;

    for (uint32_t k = 0; k < y->n_shards; k++) {
        const struct shard *s = &y->shards[k];

        bytes += (double)space_for(s->bytes) / y->n_shards;
        n_held += s->holds[m] > HOLD_LEARNER;
        if (s->holds[m] != HOLD_NONE)
            free_bytes += (double)(y->listing->shards[s->parent != NONE ? s->parent : k].bytes - s->bytes);
    }
    n = free_bytes > 0 ? free_bytes / bytes : 0;
    return n_held + (n < HF_SHARDS_MAX ? (uint32_t)n : HF_SHARDS_MAX);
}

static double size_of(const struct shard *s)
{
    return (double)s->bytes + SLOTS_BYTES * s->n_slots / HF_KEY_SLOTS + REPLICA_BYTES;
}

static void prepare(struct search *h)
{
    const struct layout *y = h->y;
    uint32_t n_usable = 0;
    double total = 0;

    for (uint32_t k = 0; k < y->n_shards; k++)
        total += size_of(&y->shards[k]) * y->n_voters;
    for (uint32_t m = 0; m < y->n_machines; m++) {
        n_usable += y->machines[m].capacity != 0;
        h->usage[m].n_fit = count_fitting(y, m);
    }
    h->slack = TOTAL_WEIGHT / 16 / (n_usable != 0 ? n_usable : 1);
    for (uint32_t k = 0; k < y->n_shards; k++) {
        h->weights[k] = 1 + (int64_t)(size_of(&y->shards[k]) / total * TOTAL_WEIGHT);
        for (uint32_t m = 0; m < y->n_machines; m++)
            *fixed_cost(h, k, m) = find_fixed_cost(h, k, m);
    }
}

/* A learner that is promoted has its node and its space. */
static bool takes_node(const struct shard *s, uint32_t m)
{
    return s->holds[m] != HOLD_LEARNER;
}

static void add(struct search *h, uint32_t k, uint32_t m)
{
    struct shard *s = &h->y->shards[k];

    s->target[s->n_target++] = m;
    h->usage[m].load += h->weights[k];
    h->usage[m].n += takes_node(s, m);
}

static void drop(struct search *h, uint32_t k, uint32_t m)
{
    struct shard *s = &h->y->shards[k];
    uint32_t i = 0;

    while (s->target[i] != m)
        i++;
    s->target[i] = s->target[--s->n_target];
    h->usage[m].load -= h->weights[k];
    h->usage[m].n -= takes_node(s, m);
}

/* What `add` would add to the total cost. */
static int64_t cost_of(const struct search *h, uint32_t k, uint32_t m)
{
    const struct layout *y = h->y;
    const struct shard *s = &y->shards[k];
    const struct usage *u = &h->usage[m];
    int64_t cost = *fixed_cost(h, k, m);
    bool gives_leader = y->machines[m].may_lead && !y->plan->is_partial;

    for (uint32_t i = 0; i < s->n_target && cost != FORBIDDEN; i++) {
        if (s->target[i] == m)
            return FORBIDDEN;
        if (y->machines[s->target[i]].zone == y->machines[m].zone)
            cost += COST_SHARED_ZONE;
        gives_leader &= !y->machines[s->target[i]].may_lead;
    }
    if (cost == FORBIDDEN)
        return cost;
    if (takes_node(s, m))
        cost += (u->n >= y->machines[m].capacity ? COST_NO_NODE : 0) + (u->n >= u->n_fit ? COST_NO_SPACE : 0);
    return cost - (gives_leader ? COST_NO_LEADER : 0) + h->weights[k] * (2 * u->load + h->weights[k]);
}

static uint32_t cheapest(const struct search *h, uint32_t k, int64_t *cost)
{
    uint32_t best = NONE;

    *cost = FORBIDDEN;
    for (uint32_t m = 0; m < h->y->n_machines; m++) {
        int64_t c = cost_of(h, k, m);

        if (c < *cost) {
            *cost = c;
            best = m;
        }
    }
    return best;
}

/* The change of the total cost if the replica moved, or FORBIDDEN. If *to is NONE, it is set to the best machine. */
static int64_t try_move(struct search *h, uint32_t k, uint32_t from, uint32_t *to)
{
    struct shard *s = &h->y->shards[k];
    uint32_t order[HF_SHARD_NODES_MAX];
    int64_t before, after;

    memcpy(order, s->target, sizeof order);
    drop(h, k, from);
    before = cost_of(h, k, from);
    if (*to == NONE)
        *to = cheapest(h, k, &after);
    else
        after = cost_of(h, k, *to);
    add(h, k, from);
    memcpy(s->target, order, sizeof order);
    return after == FORBIDDEN ? after : after - before;
}

static void move(struct search *h, uint32_t k, uint32_t from, uint32_t to)
{
    drop(h, k, from);
    add(h, k, to);
}

static void drop_dearest(struct search *h, uint32_t k)
{
    const struct shard *s = &h->y->shards[k];
    uint32_t worst = s->target[0];
    int64_t highest = INT64_MIN;

    for (uint32_t m = 0; m < h->y->n_machines; m++) {
        int64_t cost;

        if (!shard_is_on(s, m))
            continue;
        drop(h, k, m);
        cost = cost_of(h, k, m);
        add(h, k, m);
        if (cost > highest) {
            highest = cost;
            worst = m;
        }
    }
    drop(h, k, worst);
}

/* Pinned shards have the least choice, and heavy ones are the hardest to fit in. */
static uint32_t next_incomplete(const struct search *h)
{
    const struct layout *y = h->y;
    uint32_t best = NONE;
    int64_t highest = 0;

    for (uint32_t k = 0; k < y->n_shards; k++) {
        int64_t urgency = h->weights[k] + (*y->shards[k].pinned ? TOTAL_WEIGHT : 0);

        if (y->shards[k].n_target < y->n_voters && !layout_is_frozen(y, k) && urgency > highest) {
            highest = urgency;
            best = k;
        }
    }
    return best;
}

static void start(struct search *h)
{
    struct layout *y = h->y;
    int64_t cost;

    for (uint32_t k = 0; k < y->n_shards; k++)
        for (uint32_t m = 0; m < y->n_machines && y->shards[k].n_target < HF_SHARD_NODES_MAX; m++)
            if (y->shards[k].holds[m] != HOLD_NONE && *fixed_cost(h, k, m) != FORBIDDEN)
                add(h, k, m);
    for (uint32_t k = 0; k < y->n_shards; k++)
        while (y->shards[k].n_target > y->n_voters)
            drop_dearest(h, k);
    for (uint32_t k; (k = next_incomplete(h)) != NONE;)
        add(h, k, cheapest(h, k, &cost));
}

/* Makes the best move of a single replica. Returns false if none lowers the cost. */
static bool improve(struct search *h)
{
    uint32_t best = NONE, best_from = NONE, best_to = NONE;
    int64_t lowest = 0;

    for (uint32_t k = 0; k < h->y->n_shards; k++) {
        for (uint32_t i = 0; i < h->y->shards[k].n_target; i++) {
            uint32_t from = h->y->shards[k].target[i], to = NONE;
            int64_t change = try_move(h, k, from, &to);

            if (change < lowest) {
                lowest = change;
                best = k;
                best_from = from;
                best_to = to;
            }
        }
    }
    if (best != NONE)
        move(h, best, best_from, best_to);
    return best != NONE;
}

/* ---- chains -------------------------------------------------------------------------------------------- */

/* A breadth-first search over machines, in which each shard passes something from one machine to the next. */
struct chain {
    struct link {
        uint32_t from, shard; /* `from` is NONE until the machine is reached */
    } *links;
    uint32_t *queue, n_queued, n_visited, first;
};

static void chain_begin(struct chain *c, const struct layout *y, uint32_t first)
{
    *c = (struct chain){.links = hf_calloc(y->n_machines, sizeof *c->links),
                        .queue = hf_calloc(y->n_machines, sizeof *c->queue),
                        .first = first};
    for (uint32_t m = 0; m < y->n_machines; m++)
        c->links[m].from = m == first ? first : NONE;
    c->queue[c->n_queued++] = first;
}

static void chain_extend(struct chain *c, uint32_t from, uint32_t shard, uint32_t to)
{
    c->links[to] = (struct link){from, shard};
    c->queue[c->n_queued++] = to;
}

static bool chain_has_shard(const struct chain *c, uint32_t last, uint32_t shard)
{
    for (uint32_t m = last; m != c->first; m = c->links[m].from)
        if (c->links[m].shard == shard)
            return true;
    return false;
}

static void chain_end(struct chain *c)
{
    hf_free(c->links);
    hf_free(c->queue);
}

/* Takes a replica from a machine that lacks nodes, by passing replicas on until one reaches a machine with room. */
static bool relieve(struct search *h, uint32_t full)
{
    const struct layout *y = h->y;
    uint32_t last = NONE;
    struct chain c;

    for (chain_begin(&c, y, full); c.n_visited < c.n_queued && last == NONE;) {
        uint32_t from = c.queue[c.n_visited++];

        for (uint32_t k = y->n_shards; k-- > 0 && last == NONE;) { /* new shards move for free */
            if (!shard_is_on(&y->shards[k], from) || !takes_node(&y->shards[k], from) || chain_has_shard(&c, from, k))
                continue;
            for (uint32_t to = 0; to < y->n_machines && last == NONE; to++) {
                if (c.links[to].from != NONE || try_move(h, k, from, &to) > COST_SHARED_ZONE / 2)
                    continue;
                chain_extend(&c, from, k, to);
                last = h->usage[to].n < y->machines[to].capacity ? to : NONE;
            }
        }
    }
    for (uint32_t m = last; m != NONE && m != full; m = c.links[m].from)
        move(h, c.links[m].shard, c.links[m].from, m);
    chain_end(&c);
    return last != NONE;
}

static bool relieve_any(struct search *h)
{
    for (uint32_t m = 0; m < h->y->n_machines; m++)
        if (h->usage[m].n > h->y->machines[m].capacity && relieve(h, m))
            return true;
    return false;
}

static bool check_nodes(struct search *h)
{
    struct layout *y = h->y;
    struct hf_buf list = {0};
    bool ok;

    for (uint32_t m = 0; m < y->n_machines; m++)
        if (h->usage[m].n > y->machines[m].capacity)
            hf_buf_printf(&list, "%s%" PRIu32 " more on %s", list.len != 0 ? ", " : "",
                          h->usage[m].n - y->machines[m].capacity, y->machines[m].name);
    ok = list.len == 0 ||
         layout_fail(y,
                     "there are too few idle nodes for %" PRIu32 " shard%s of %" PRIu32 " voters on different machines "
                     "and zones. Add a machine, or start more nodes by raising --processes: %.*s",
                     y->n_shards, y->n_shards == 1 ? "" : "s", y->n_voters, (int)list.len, (const char *)list.data);
    hf_buf_free(&list);
    return ok;
}

bool layout_place(struct layout *y)
{
    struct search h = {.y = y,
                       .usage = hf_calloc(y->n_machines, sizeof *h.usage),
                       .fixed = hf_calloc((size_t)y->n_shards * y->n_machines, sizeof *h.fixed)};
    bool ok;

    prepare(&h);
    start(&h);
    while (improve(&h) || relieve_any(&h))
        continue;
    ok = check_nodes(&h);
    hf_free(h.usage);
    hf_free(h.fixed);
    return ok;
}

/* ---- leaders ------------------------------------------------------------------------------------------- */

static bool may_lead(const struct layout *y, const struct shard *s, uint32_t m)
{
    for (uint32_t i = 0; i < s->n_target; i++)
        if (y->machines[s->target[i]].leader_rank < y->machines[m].leader_rank)
            return false;
    return shard_is_on(s, m);
}

/* Passes leaderships on until one reaches a machine that has at least two fewer. Without such a chain from any machine,
 * the spread is the best possible. */
static bool pass_leadership(struct layout *y, uint32_t *counts, uint32_t first)
{
    uint32_t last = NONE;
    struct chain c;

    for (chain_begin(&c, y, first); c.n_visited < c.n_queued && last == NONE;) {
        uint32_t from = c.queue[c.n_visited++];

        for (uint32_t k = y->n_shards; k-- > 0;) {
            const struct shard *s = &y->shards[k];

            for (uint32_t i = 0; s->leader == from && i < s->n_target; i++) {
                uint32_t to = s->target[i];

                if (c.links[to].from != NONE || !may_lead(y, s, to))
                    continue;
                chain_extend(&c, from, k, to);
                if (counts[to] + 2 <= counts[first] && (last == NONE || counts[to] < counts[last]))
                    last = to;
            }
        }
    }
    for (uint32_t m = last; m != NONE && m != first; m = c.links[m].from) {
        y->shards[c.links[m].shard].leader = m;
        counts[m]++;
        counts[c.links[m].from]--;
    }
    chain_end(&c);
    return last != NONE;
}

void layout_choose_leaders(struct layout *y)
{
    uint32_t *counts = hf_calloc(y->n_machines, sizeof *counts);

    for (struct shard *s = y->shards; s < y->shards + y->n_shards; s++) {
        for (uint32_t i = 0; s->leader == NONE || !may_lead(y, s, s->leader); i++)
            s->leader = s->target[i];
        counts[s->leader]++;
    }
    for (uint32_t m = 0; m < y->n_machines;)
        m = counts[m] >= 2 && pass_leadership(y, counts, m) ? 0 : m + 1;
    hf_free(counts);
}
