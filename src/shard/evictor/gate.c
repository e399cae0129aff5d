/* gate.c: see gate.h. */
#include "evictor/gate.h"

#define EVICTING_PARTS 20u  /* the size may exceed the limit by one of this many parts while keys are evicted */
#define REFUSING_PARTS 100u /* likewise before writes are refused */
#define FACTOR_DECAY   0.875

void gate_reset(struct gate *g, uint64_t limit)
{
    *g = (struct gate){.limit = limit, .factor = 1, .last_ended = UINT64_MAX};
}

void gate_move(struct gate *g, uint64_t limit)
{
    g->limit = limit;
    if (g->ceiling != 0 && g->ceiling < limit + limit / EVICTING_PARTS)
        gate_lift(g, 0);
}

/* The estimate is the length of the arguments, but scripts, SETRANGE or COPY can add much more. The factor rises at
 * once to that of the writes that have just ended, and falls gradually. */
static double learn_factor(struct gate *g, uint64_t size, uint64_t ended)
{
    if (ended > g->last_ended) {
        double seen = (double)(int64_t)(size - g->last_size) / (double)(ended - g->last_ended);

        g->factor = 1 + (g->factor - 1) * FACTOR_DECAY;
        if (seen > g->factor)
            g->factor = seen;
    }
    g->last_size = size;
    g->last_ended = ended;
    return g->factor;
}

bool gate_has_room(struct gate *g, uint64_t size, struct hf_growing growing)
{
    double expected = learn_factor(g, size, growing.ended) * (double)growing.in_flight;
    uint64_t ceiling = g->ceiling != 0 ? g->ceiling : g->limit + g->limit / REFUSING_PARTS;

    return size <= (g->ceiling != 0 ? ceiling : g->limit) && expected <= (double)(ceiling - size);
}

void gate_lift(struct gate *g, uint64_t size)
{
    uint64_t least = g->limit + g->limit / EVICTING_PARTS;

    g->ceiling = size > least ? size + g->limit / EVICTING_PARTS : least;
}

void gate_on_evicted(struct gate *g, uint64_t size, uint64_t bytes)
{
    uint64_t least = g->limit + g->limit / EVICTING_PARTS, before = g->ceiling;

    g->last_size -= bytes;
    gate_lift(g, size);
    if (before != 0 && g->ceiling + bytes / 2 > before)
        g->ceiling = before > least + bytes / 2 ? before - bytes / 2 : least;
}
