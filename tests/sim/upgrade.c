/* upgrade.c: some seeds begin at the level of the previous release, and finalize it during the faults. */
#include "base/mem.h"
#include "command/operation.h"
#include "consensus/core.h"
#include "replica/internal.h"
#include "sim/sim.h"

#define SEEDS_PER_UPGRADE 5u
#define FORMING_MS        3000u
#define HELD_MS           10000u /* at least */
#define TURNS_PER_ATTEMPT 50u

/* The founders seem to run the previous release, until one of them has reached its level. */
void hf_sim_upgrade_begin(struct sim *s)
{
    bool is_forming = s->is_upgraded = s->seed % SEEDS_PER_UPGRADE == 3 && s->n > 1;

    while (is_forming && hf_sim_world_step(s->world, FORMING_MS)) {
        for (const struct node *n = s->nodes; n < s->nodes + s->n; n++) {
            struct hf_consensus *c = n->consensus;

            for (struct hf_other *o = c->others; o < c->others + c->n_others; o++)
                o->level = o->level != 0 ? HF_LEVEL_FLOOR : 0;
            is_forming &= hf_state_level(hf_replica_state(n->node)) < HF_LEVEL_FLOOR;
        }
    }
}

static void on_finalized(struct hf_operation *op)
{
    hf_reply_free(&op->reply);
    hf_free(op);
}

/* A node refuses unless it leads, and all members of its shard are connected. */
void hf_sim_upgrade_turn(struct sim *s)
{
    if (!s->is_upgraded || hf_sim_now_ms(s) < HELD_MS || s->turn % TURNS_PER_ATTEMPT != 0)
        return;
    for (const struct node *n = s->nodes; n < s->nodes + s->n_all; n++) {
        struct hf_operation *op;

        if (!hf_sim_is_up(n) || hf_state_level(hf_replica_state(n->node)) != HF_LEVEL_FLOOR)
            continue;
        op = hf_calloc(1, sizeof *op);
        op->cb = on_finalized;
        n->node->operator_ops.finalize(n->node->operator_ops.data, op);
    }
}
