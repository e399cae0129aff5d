/* pressure.h: measures whether changes arrive faster than the writer stores them.
 *
 * Memory is released all at once, at a commit. If clients were throttled only when memory is short, they would
 * alternate between full speed and almost stalling until the next commit. Writes are therefore throttled to the
 * writer's progress on the current generation. */
#ifndef HF_APPLY_PRESSURE_H
#define HF_APPLY_PRESSURE_H

#include <stdint.h>

/* The same scale as in consensus/pressure.c, which converts pressure into delays. */
#define PRESSURE_EASY 600u /* no throttling up to here */
#define PRESSURE_HIGH 800u /* the maximum that results from being ahead of the writer */
#define PRESSURE_FULL 875u /* when changes use this permille of the memory, no entry is applied */

enum writer_stage { WRITER_IDLE, WRITER_COMMITS, WRITER_CHECKPOINTS };

struct pressure_facts {
    uint64_t memory_max;
    uint64_t held_bytes; /* cannot be freed now: the next two fields, plus the tables */
    uint64_t changed_bytes, frozen_bytes;
    enum writer_stage stage;
    uint32_t done_permille;    /* of that stage */
    uint64_t generation_bytes; /* size of the generation being written; 0 while the writer is idle */
};

/* Returns 0 to 1000. */
uint32_t pressure_of(const struct pressure_facts *f);

#endif
