/* layout.h: the planner's model of the cluster. plan.c fills it, place.c chooses the machines and leaders of the
 * shards, and order.c finds the steps that lead there. */
#ifndef HF_REBALANCE_LAYOUT_H
#define HF_REBALANCE_LAYOUT_H

#include "rebalance/plan.h"

#define NONE UINT32_MAX
/* Staged in place of a node, so that the intended number of voters is recorded without making a learner temporary. */
#define NO_NODE "-"

struct machine {
    const char *name, *zone_name;
    uint32_t zone;                 /* equal numbers are equal zones; a machine without one is a zone of its own */
    uint32_t leader_rank;          /* the position of its zone in leader-zones */
    uint32_t capacity;             /* its nodes that can be voters; 0 if it is being emptied */
    bool is_excluded, is_reserved; /* by --without; for a pinned shard */
    bool is_learning;              /* it has learners and no voter, or --votes-to makes it so */
    bool has_learner, may_lead;    /* a permanent one; its zone is in leader-zones */
    uint32_t n_for_learners;       /* its nodes that are withheld from `capacity`, because it is_learning */
    uint32_t n_spare;              /* its nodes that are withheld from `capacity`, because it is a spare */
    int64_t free_bytes;            /* above min-free-disk, or INT64_MAX if that is unknown */
};

/* The best node that a shard already has on a machine. */
enum hold {
    HOLD_NONE,
    HOLD_ABSENT,   /* like the next, but not connected */
    HOLD_LEARNER,  /* a permanent learner, or a spare */
    HOLD_LEFTOVER, /* a learner for a split that is no longer planned */
    HOLD_STAGED_FOR_MOVE,
    HOLD_STAGED_FOR_SPLIT,
    HOLD_VOTER,
    HOLD_FIRST_VOTER, /* node 0; in a partial plan any voter, so that none moves for the balance */
};

/* The best split of a shard. */
struct median {
    double total, lesser; /* bytes of the shard, and of the smaller side */
    uint32_t n_upper;     /* slots of the child; 0 = not computed */
};

struct shard {
    struct median median;
    double rate;
    struct hf_slots slots;
    uint32_t n_slots;
    uint32_t parent;                               /* NONE unless the plan creates it */
    struct hf_slots gift;                          /* its slots at that time */
    uint64_t bytes;                                /* after all splits */
    uint64_t copy_bytes;                           /* what a new replica must copy */
    uint64_t gift_bytes;                           /* its size at its creation */
    const char *pinned;                            /* machines, or "" */
    uint8_t *holds;                                /* an enum hold for each machine */
    uint32_t target[HF_SHARD_NODES_MAX], n_target; /* machines */
    uint32_t n_staying;                            /* machines with a connected voter that are not being emptied */
    uint32_t leader;                               /* one of these */
};

struct layout {
    const struct hf_listing *listing;
    const struct rebalance_goal *goal;
    struct rebalance_plan *plan;
    uint32_t n_voters, n_machines, n_shards;
    uint32_t tenant; /* the shard of goal->tenant_slot, or NONE */
    bool may_promote;
    struct machine *machines;
    uint32_t *machine_of; /* for each node of the listing */
    struct shard shards[HF_SHARDS_MAX];
};

static inline bool shard_is_ordinary(const struct shard *s)
{
    return !*s->pinned && s->n_slots > 1;
}

static inline bool shard_is_on(const struct shard *s, uint32_t machine)
{
    for (uint32_t i = 0; i < s->n_target; i++)
        if (s->target[i] == machine)
            return true;
    return false;
}

/* Whether the shard may have a voter on this machine. One with only learners may be at a distant site. A shard is never
 * copied beside its own learner. */
static inline bool layout_may_vote(const struct layout *y, const struct shard *s, uint32_t m)
{
    const struct machine *machine = &y->machines[m];

    if (machine->is_excluded || s->holds[m] == HOLD_ABSENT ||
        (*s->pinned && !hf_names_have(s->pinned, machine->name)) ||
        (*y->goal->votes_to && !hf_names_have(y->goal->votes_to, machine->name)))
        return false;
    if (s->holds[m] != HOLD_LEARNER && !machine->is_learning)
        return machine->capacity != 0;
    /* A shard that keeps its voters gets none here merely to spread its zones. */
    return y->may_promote && (*y->goal->votes_to || s->n_staying < y->n_voters) &&
           (s->holds[m] == HOLD_LEARNER || machine->capacity != 0);
}

/* Whether a partial plan leaves this shard as it is. It then has no target. k may be NONE. */
static inline bool layout_is_frozen(const struct layout *y, uint32_t k)
{
    const struct hf_listing *l = y->listing;

    return y->plan->is_partial && k < l->n_shards &&
           (l->shards[k].state == HF_LISTED_UNREACHABLE || !*l->shards[k].leader ||
            (l->is_splitting && k == l->parent));
}

/* The disk space that a new replica needs for a copy of this size. */
static inline int64_t space_for(uint64_t bytes)
{
    return (int64_t)hf_space_for_copy(bytes);
}

/* Sets plan->why and returns false. */
bool layout_fail(struct layout *y, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Whether rebalance has added this node to its shard, and has not finished with it. */
bool layout_is_staged(const struct hf_listing *l, const struct hf_listed_node *node);
/* The order in which the nodes of a machine are filled: i + 1 for NAME-i, and otherwise 0. */
uint32_t layout_node_index(const struct hf_listed_node *node);
/* Whether the node should not be idle while its machine has a replica. */
bool layout_wants_vote(const struct hf_listed_node *node);

/* Sets is_learning and has_learner of the machines. */
void layout_find_learners(struct layout *y);
/* Sets the number of voters. Fails if an exchange of votes was interrupted, and the goal does not finish it. */
bool layout_count_voters(struct layout *y);
/* Adds a step if promotions take the voters out of leader-zones. It is the first, because a plan that continues an
 * interrupted one may need no promotion. */
void layout_adjust_zones(struct layout *y);

/* The estimated size of these slots; never 0 for any. */
double layout_weigh(const struct layout *y, const struct hf_slots *slots);
/* Returns the shard to split next, or NONE, and adds the slots of its child to `gift`. */
uint32_t layout_choose_split(struct layout *y, struct hf_slots *gift);

/* Sets the target of each shard. Fails if that needs more nodes than a machine has. */
bool layout_place(struct layout *y);
/* `leader` is the machine to keep if the balance permits, or NONE. */
void layout_choose_leaders(struct layout *y);
/* Appends the steps to the plan. */
bool layout_order(struct layout *y);
struct rebalance_step *layout_add_step(struct layout *y, enum rebalance_kind kind, uint32_t shard);

#endif
