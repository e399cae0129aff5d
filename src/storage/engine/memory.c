/* memory.c: limits the heap and stack that one statement uses in SQLite. SQLite's own heap limit is global, so it would
 * also fail the store's connections; this allocator charges the thread that runs the statement instead. It also
 * keeps a list of the blocks of each connection.
 *
 * SQLite compiles nested views and common table expressions by unbounded recursion. Each level allocates, so the
 * allocator also refuses to serve a call from too deep in the stack.
 *
 * Before version 3.43, FTS5 recurses without allocating over a query such as "a NOT b NOT c ...", with about 100 bytes
 * of stack for each term. A term has four blocks, so BLOCKS_MAX keeps this within the stack that uv/executor.c gives to
 * SQL threads. */
#include "engine/memory.h"

#include "base/assert.h"
#include "base/payer.h"
#include "engine/guard_internal.h"
#include "engine/preempt.h"

#include <stdlib.h>

/* Passes that do not allocate recurse over the same tree, so this is a small part of a thread's stack. */
#define STACK_BYTES_MAX (1u << 20)
#define BLOCKS_MAX      8000000

static thread_local struct hf_guard_memory *current;
static thread_local struct heap *heap;

/* ---- limits ------------------------------------------------------------------------------------------ */

static bool charge(int64_t used)
{
    return heap == NULL || heap->budget == NULL || budget_set_statement(heap->budget, used > 0 ? (uint64_t)used : 0);
}

static bool may_grow(struct hf_guard_memory *m, int bytes)
{
    if ((intptr_t)(m->stack_base - (uintptr_t)__builtin_frame_address(0)) > (intptr_t)STACK_BYTES_MAX ||
        m->n_blocks >= BLOCKS_MAX) {
        m->excess = GUARD_STACK;
        return false;
    }
    if (m->limit == 0 || m->used + bytes - (m->excess != GUARD_WITHIN ? BUDGET_RESERVE_BYTES : 0) <= m->limit)
        return charge(m->used + bytes);
    m->excess = GUARD_HEAP;
    return false;
}

/* ---- blocks ------------------------------------------------------------------------------------------ */

static struct heap_block *block_of(void *p)
{
    return (struct heap_block *)p - 1;
}

static int size_of(void *p)
{
    return p != NULL ? (int)block_of(p)->bytes : 0;
}

static int round_up(int bytes)
{
    return (bytes + 7) & ~7;
}

static void link_block(struct heap_block *b)
{
    if (b->next != NULL)
        b->prev->next = b->next->prev = b;
}

/* With the header of malloc, and half of the step by which it rounds. */
static void count_block(const struct heap_block *b, int sign)
{
    hf_payer_charge(b->payer, sign * (int64_t)(b->bytes + sizeof *b + 12));
}

static void *allocate(int bytes)
{
    struct hf_guard_memory *m = current;
    struct heap_block *b;

    preempt_point();
    b = m == NULL || may_grow(m, bytes) ? malloc(sizeof *b + (size_t)bytes) : NULL;
    if (b == NULL)
        return NULL;
    *b = (struct heap_block){.bytes = (uint32_t)bytes, .payer = hf_payer};
    count_block(b, 1);
    if (heap != NULL) {
        b->prev = &heap->blocks;
        b->next = heap->blocks.next;
    }
    link_block(b);
    if (m != NULL) {
        m->used += bytes;
        m->n_blocks++;
    }
    return b + 1;
}

static void release(void *p)
{
    struct heap_block *b = block_of(p);
    struct hf_guard_memory *m = current;
    int bytes = size_of(p);

    if (b->next != NULL) {
        b->prev->next = b->next;
        b->next->prev = b->prev;
    }
    count_block(b, -1);
    free(b);
    if (m != NULL) {
        m->used -= bytes;
        m->n_blocks--;
        (void)charge(m->used);
    }
}

static void *reallocate(void *p, int bytes)
{
    struct hf_guard_memory *m = current;
    int more = bytes - size_of(p);
    struct heap_block *b;

    preempt_point();
    b = m == NULL || more <= 0 || may_grow(m, more) ? realloc(block_of(p), sizeof *b + (size_t)bytes) : NULL;
    if (b == NULL)
        return NULL;
    count_block(b, -1);
    b->bytes = (uint32_t)bytes;
    count_block(b, 1);
    link_block(b);
    if (m != NULL)
        m->used += more;
    return b + 1;
}

static int initialize(void *data)
{
    (void)data;
    return SQLITE_OK;
}

static void shut_down(void *data)
{
    (void)data;
}

/* The allocator can be replaced only before the first use of SQLite, in whichever program links the engine. With
 * statistics, SQLite would hold a global mutex while an allocation waits for its budget. */
__attribute__((constructor)) static void install(void)
{
    sqlite3_mem_methods methods = {allocate, release, reallocate, size_of, round_up, initialize, shut_down, NULL};
    int rc = sqlite3_config(SQLITE_CONFIG_MALLOC, &methods);

    if (rc == SQLITE_OK)
        rc = sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
    HF_ASSERT(rc == SQLITE_OK);
}

/* ---- the interface ----------------------------------------------------------------------------------- */

void heap_init(struct heap *h)
{
    h->blocks.prev = h->blocks.next = &h->blocks;
}

struct heap *heap_use(struct heap *h)
{
    struct heap *former = heap;

    heap = h;
    return former;
}

void heap_clear(struct heap *h)
{
    for (struct heap_block *b = h->blocks.next, *next; b != &h->blocks; b = next) {
        next = b->next;
        count_block(b, -1);
        free(b);
    }
    heap_init(h);
}

void guard_memory_begin(struct hf_guard_memory *memory, uint64_t limit)
{
    *memory = (struct hf_guard_memory){.limit = limit <= INT64_MAX ? (int64_t)limit : 0,
                                       .stack_base = (uintptr_t)__builtin_frame_address(0)};
    current = memory;
}

struct hf_guard_memory *hf_guard_suspend(void)
{
    struct hf_guard_memory *suspended = current;

    current = NULL;
    return suspended;
}

void hf_guard_resume(struct hf_guard_memory *suspended)
{
    current = suspended;
}
