/* pressure.h: whether changes come faster than the writer takes them.
 *
 * Memory comes back all at once, at a commit. If clients were slowed down only when it gets short, they would write at
 * full speed for a while, and then hardly at all until that commit. So the room for the next generation is given out
 * bit by bit, as the writer gets on with the present one. */
#ifndef HF_APPLY_PRESSURE_H
#define HF_APPLY_PRESSURE_H

#include <stdint.h>

/* As in consensus/pressure.c, which turns the pressure into pauses. */
#define PRESSURE_EASY 600u /* up to here nobody waits */
#define PRESSURE_HIGH 800u /* the most that comes of being ahead of the writer */
#define PRESSURE_FULL 875u /* changes have so many permille of the memory: no entry is applied */

enum writer_stage { WRITER_IDLE, WRITER_COMMITS, WRITER_CHECKPOINTS };

struct pressure_facts {
    uint64_t memory_max;
    uint64_t held_bytes; /* cannot be freed now: the next two, and the tables */
    uint64_t changed_bytes, frozen_bytes;
    enum writer_stage stage;
    uint32_t done_permille;    /* of that stage */
    uint64_t generation_bytes; /* what was frozen for it; 0 while the writer is idle */
};

/* Return 0 to 1000. */
uint32_t pressure_of(const struct pressure_facts *f);

#endif
