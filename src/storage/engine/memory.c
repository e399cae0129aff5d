/* memory.c: limits the heap and stack that one statement uses in SQLite. SQLite's own heap limit is global, so it would
 * also fail the store's connections; this allocator charges the thread that runs the statement instead.
 *
 * SQLite compiles nested views and common table expressions by unbounded recursion. Each level allocates, so the
 * allocator also refuses to serve a call from too deep in the stack.
 *
 * Before version 3.43, FTS5 recurses without allocating over a query such as "a NOT b NOT c ...", with about 100 bytes
 * of stack for each term. A term has four blocks, so BLOCKS_MAX keeps this within the stack that uv/executor.c gives to
 * SQL threads. */
#include "engine/guard_internal.h"

#include "base/assert.h"

/* Passes that do not allocate recurse over the same tree, so this is a small part of a thread's stack. */
#define STACK_BYTES_MAX (1u << 20)
#define BLOCKS_MAX      8000000
/* Available after a refusal, so that SQLite can roll the statement back. */
#define RESERVE_BYTES (4 << 20)

static sqlite3_mem_methods underlying;
static _Thread_local struct hf_guard_memory *current;

static bool may_grow(struct hf_guard_memory *m, int bytes)
{
    if ((intptr_t)(m->stack_base - (uintptr_t)__builtin_frame_address(0)) > (intptr_t)STACK_BYTES_MAX ||
        m->n_blocks >= BLOCKS_MAX) {
        m->excess = GUARD_STACK;
        return false;
    }
    if (m->limit == 0 || m->used + bytes - (m->excess != GUARD_WITHIN ? RESERVE_BYTES : 0) <= m->limit)
        return true;
    m->excess = GUARD_HEAP;
    return false;
}

static void *allocate(int bytes)
{
    struct hf_guard_memory *m = current;
    void *p;

    if (m == NULL)
        return underlying.xMalloc(bytes);
    p = may_grow(m, bytes) ? underlying.xMalloc(bytes) : NULL;
    if (p != NULL) {
        m->used += underlying.xSize(p);
        m->n_blocks++;
    }
    return p;
}

static void release(void *p)
{
    if (current != NULL) {
        current->used -= underlying.xSize(p);
        current->n_blocks--;
    }
    underlying.xFree(p);
}

static void *reallocate(void *p, int bytes)
{
    struct hf_guard_memory *m = current;
    int before;

    if (m == NULL)
        return underlying.xRealloc(p, bytes);
    before = underlying.xSize(p);
    p = bytes <= before || may_grow(m, bytes - before) ? underlying.xRealloc(p, bytes) : NULL;
    if (p != NULL)
        m->used += underlying.xSize(p) - before;
    return p;
}

/* The allocator can be replaced only before the first use of SQLite, in whichever program links the engine. */
__attribute__((constructor)) static void install(void)
{
    int rc = sqlite3_config(SQLITE_CONFIG_GETMALLOC, &underlying);
    sqlite3_mem_methods methods = underlying;

    HF_ASSERT(rc == SQLITE_OK);
    methods.xMalloc = allocate;
    methods.xFree = release;
    methods.xRealloc = reallocate;
    rc = sqlite3_config(SQLITE_CONFIG_MALLOC, &methods);
    HF_ASSERT(rc == SQLITE_OK);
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
