/* memory.c: the deterministic allocator for scripts (memory.h). Free blocks are kept in lists by size class, four
 * classes per power of two, so an address depends only on the earlier requests of the run. */
#include "script/memory.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/payer.h"

#include <string.h>
#include <sys/mman.h>

/* Where no program, library or stack is, on any system with 39 bits of addresses or more. The sanitizers have that
 * place for themselves, and leave another one free. */
#if defined(__SANITIZE_ADDRESS__)
#define FIXED_ADDRESS 0x200000000000
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define FIXED_ADDRESS 0x200000000000
#endif
#endif
#ifndef FIXED_ADDRESS
#define FIXED_ADDRESS 0x1000000000
#endif

#define STEP_BYTES  (1u << 20) /* made usable at a time */
#define KEPT_BYTES  (4u << 20) /* beyond them, memory goes back to the system after a run */
#define SMALL_MAX   512u       /* sizes up to here are multiples of 16 */
#define WORK_STEPS  15u        /* of a piece of memory, with the collector's part */
#define WORK_BYTES  32u        /* that are cleared or copied in the time of an instruction */
#define RESERVE     4u         /* times the limit */
#define HEAP_BYTES  (RESERVE * SCRIPT_MEMORY_MAX)
#define BLOCK_BYTES (HEAP_BYTES + sizeof(struct block))

/* In front of the heap, and in no image. */
struct block {
    size_t usable; /* bytes of the heap */
    uint64_t limit;
    alignas(64) struct script_heap heap;
};
static_assert(sizeof(struct script_heap) % 16 == 0, "what follows it is aligned for any type");

static struct block *block_of(struct script_heap *h)
{
    return HF_CONTAINER_OF(h, struct block, heap);
}

/* The list of blocks that have room for size, and how large they are. */
static unsigned find_size(size_t size, size_t *rounded)
{
    unsigned doublings, quarter;
    size_t step;

    if (size <= SMALL_MAX) {
        *rounded = (size + 15) & ~(size_t)15;
        return (unsigned)(*rounded / 16);
    }
    doublings = 63 - (unsigned)__builtin_clzll(size - 1); /* 2^doublings < size <= 2^(doublings + 1) */
    step = (size_t)1 << (doublings - 2);
    quarter = (unsigned)((size - 1 - ((size_t)1 << doublings)) / step);
    *rounded = ((size_t)1 << doublings) + (quarter + 1) * step;
    return SMALL_MAX / 16 + 1 + (doublings - 9) * 4 + quarter;
}

struct script_heap *script_heap_new(bool is_fixed)
{
    void *wanted = is_fixed ? (void *)(uintptr_t)FIXED_ADDRESS : NULL;
    int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | (is_fixed ? MAP_FIXED_NOREPLACE : 0);
    struct block *b = mmap(wanted, BLOCK_BYTES, PROT_NONE, flags, -1, 0);

    if (b == MAP_FAILED)
        return NULL;
    if ((is_fixed && (void *)b != wanted) || mprotect(b, STEP_BYTES, PROT_READ | PROT_WRITE) != 0) {
        munmap(b, BLOCK_BYTES);
        return NULL;
    }
    b->usable = STEP_BYTES - offsetof(struct block, heap);
    b->heap.top = sizeof b->heap;
    hf_payer_charge(HF_PAYER_NODE, STEP_BYTES);
    return &b->heap;
}

void script_heap_free(struct script_heap *h)
{
    hf_payer_charge(HF_PAYER_NODE, -(int64_t)(block_of(h)->usable + offsetof(struct block, heap)));
    munmap(block_of(h), BLOCK_BYTES);
}

void script_heap_limit(struct script_heap *h, uint64_t bytes)
{
    HF_ASSERT(bytes >= SCRIPT_MEMORY_MIN && bytes <= SCRIPT_MEMORY_MAX);
    block_of(h)->limit = bytes;
}

void script_heap_clear(struct script_heap *h)
{
    struct block *b = block_of(h);
    size_t kept = KEPT_BYTES - offsetof(struct block, heap);

    if (b->usable > kept) { /* RLIMIT_DATA counts what is writable, and a control group what is resident */
        (void)madvise((uint8_t *)h + kept, b->usable - kept, MADV_DONTNEED);
        (void)mprotect((uint8_t *)h + kept, b->usable - kept, PROT_NONE);
        hf_payer_charge(HF_PAYER_NODE, -(int64_t)(b->usable - kept));
        b->usable = kept;
    }
    *h = (struct script_heap){.top = sizeof *h};
}

/* The limit was asked for before: if the system has no memory now, that is a fact about this node alone. */
static void make_usable(struct script_heap *h, uint64_t top)
{
    struct block *b = block_of(h);
    size_t more;

    if (top <= b->usable)
        return;
    more = (top - b->usable + STEP_BYTES - 1) / STEP_BYTES * STEP_BYTES;
    if (more > HEAP_BYTES - b->usable)
        more = HEAP_BYTES - b->usable;
    if (mprotect((uint8_t *)h + b->usable, more, PROT_READ | PROT_WRITE) != 0)
        hf_fatal("out of memory: a script needs %zu bytes more", more);
    b->usable += more;
    hf_payer_charge(HF_PAYER_NODE, (int64_t)more);
}

static void *take(struct script_heap *h, size_t size)
{
    size_t rounded;
    unsigned list = find_size(size, &rounded);
    uint64_t limit = block_of(h)->limit, top_max = RESERVE * limit - STEP_BYTES;
    void *ptr = h->free[list];

    if (h->live + rounded > (h->may_exceed ? top_max : limit))
        return NULL;
    if (ptr) {
        memcpy(&h->free[list], ptr, sizeof(void *));
    } else {
        if (h->top + rounded > top_max)
            return NULL;
        make_usable(h, h->top + rounded);
        ptr = (uint8_t *)h + h->top;
        h->top += rounded;
    }
    h->live += rounded;
    return ptr;
}

static void give_back(struct script_heap *h, void *ptr, size_t size)
{
    size_t rounded;
    unsigned list = find_size(size, &rounded);

    memcpy(ptr, &h->free[list], sizeof(void *));
    h->free[list] = ptr;
    h->live -= rounded;
}

void *script_heap_change(struct script_heap *h, void *ptr, size_t old_size, size_t new_size)
{
    size_t old_rounded = 0, rounded = 0;
    void *moved;

    if (old_size != 0 && new_size != 0 && find_size(old_size, &old_rounded) == find_size(new_size, &rounded))
        return ptr;
    if (new_size == 0) {
        if (old_size != 0)
            give_back(h, ptr, old_size);
        return NULL;
    }
    h->work += WORK_STEPS + new_size / WORK_BYTES;
    moved = new_size <= HEAP_BYTES ? take(h, new_size) : NULL;
    if (!moved) /* Lua relies on it that memory can always be made smaller */
        return new_size < old_size ? ptr : NULL;
    if (old_size != 0) {
        memcpy(moved, ptr, old_size < new_size ? old_size : new_size);
        give_back(h, ptr, old_size);
    }
    return moved;
}

void script_image_save(const struct script_heap *h, struct script_image *out)
{
    out->len = h->top;
    out->bytes = hf_memdup(h, h->top);
}

void script_image_put_back(struct script_heap *h, const struct script_image *image)
{
    make_usable(h, image->len);
    memcpy(h, image->bytes, image->len);
}

void script_image_free(struct script_image *image)
{
    hf_free(image->bytes);
    *image = (struct script_image){0};
}
