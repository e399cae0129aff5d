/* memory.h: the allocator that SQLite uses in this process, as an engine sees it. */
#ifndef HF_ENGINE_MEMORY_H
#define HF_ENGINE_MEMORY_H

#include "engine/budget.h"

struct heap_block {
    struct heap_block *prev, *next; /* NULL if it belongs to no heap */
    uint32_t bytes;                 /* of the contents, which follow */
    uint32_t payer;
};

/* The memory of one connection. */
struct heap {
    struct heap_block blocks; /* the head of a ring */
    struct budget *budget;    /* to which a user's statement is charged; may be NULL */
};

void heap_init(struct heap *h);
/* Assigns SQLite's further allocations on this thread to `h`, or to no heap if that is NULL. Returns the previous
 * heap. */
struct heap *heap_use(struct heap *h);
/* Frees all blocks, in place of closing the connection. */
void heap_clear(struct heap *h);

#endif
