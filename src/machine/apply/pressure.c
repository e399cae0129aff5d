/* pressure.c: computes the write pressure (pressure.h). All amounts are in permille of the memory limit. */
#include "apply/pressure.h"

#define FREE_TO    500 /* while the tables and both generations have less, nobody waits */
#define PLANNED_TO 740 /* clients that are slowed down are some 50 ahead of the plan */
#define SAFE_TO    790 /* from here on the pressure rises whatever the plan says */
#define GAIN       2   /* pressure for each permille beyond the plan */
/* Percent of the room for changes that the next generation may have at the commit of the present one, and at the end of
 * its checkpoint, when it is frozen. The two fit into the room together. Clients keep the same rate through both if a
 * commit takes three times as long as its checkpoint. */
#define AT_COMMIT 43
#define AT_FREEZE 57

static int64_t least(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t most(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static int64_t share_of(const struct pressure_facts *f, uint64_t bytes)
{
    return (int64_t)(bytes / (f->memory_max / 1000 + 1));
}

/* A quarter is given in advance, for a writer that stalls for a moment. */
static int64_t given_out(int64_t room, uint32_t done_permille)
{
    return room * (1000 + 3 * (int64_t)done_permille) / 4000;
}

/* Return how much the next generation may have by now. */
static int64_t plan(const struct pressure_facts *f, int64_t tables)
{
    int64_t room = most(PLANNED_TO - tables, 0), at_commit = room * AT_COMMIT / 100, at_freeze = room * AT_FREEZE / 100;

    if (f->stage == WRITER_COMMITS)
        return given_out(least(at_commit, most(room - share_of(f, f->generation_bytes), 0)), f->done_permille);
    if (f->stage == WRITER_CHECKPOINTS)
        return at_commit + given_out(at_freeze - at_commit, f->done_permille);
    return at_freeze;
}

uint32_t pressure_of(const struct pressure_facts *f)
{
    int64_t held = share_of(f, f->held_bytes), changed = share_of(f, f->changed_bytes);
    int64_t tables = most(held - changed - share_of(f, f->frozen_bytes), 0);
    int64_t ahead = least(changed - plan(f, tables), tables + share_of(f, f->generation_bytes) + changed - FREE_TO);
    int64_t by_plan = least(PRESSURE_EASY + GAIN * ahead, PRESSURE_HIGH);
    int64_t by_memory =
        PRESSURE_EASY + (held - SAFE_TO) * (PRESSURE_FULL - PRESSURE_EASY) / ((int64_t)PRESSURE_FULL - SAFE_TO);

    return (uint32_t)least(most(most(by_plan, by_memory), 0), 1000);
}
