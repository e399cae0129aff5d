/* heap.c: a replacement of malloc and related functions. The simulator is one thread that allocates and frees millions
 * of small blocks (nodes, SQLite, libraft) and keeps its disks in memory. This allocator therefore has size classes
 * with a free stack each, uses huge pages, needs no headers or locks, and never returns memory to the kernel. Sanitizer
 * builds use their own allocator instead.
 *
 * A free block contains a marker, so a double free or a write after free aborts the run. */
#include <errno.h>
#include <malloc.h>
#include <stdckdint.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define SPACE_BYTES     (UINT64_C(1) << 34) /* of addresses; memory is what was touched */
#define HUGE_PAGE_BYTES (UINT64_C(2) << 20)
#define REGION_BYTES    (UINT64_C(64) << 10) /* of one class each; a larger block begins one */
#define SMALL_BYTES     1024u                /* up to here a class each 16 bytes, then 16 for each doubling */
#define SMALL_CLASSES   (SMALL_BYTES / 16 + 1)
#define CLASSES         (SMALL_CLASSES + 16 * 24)
#define MARK            UINT64_C(0x9c1f6e3b5d72a845)

struct spare {
    struct spare *next;
    uint64_t mark;
};

static struct {
    struct spare *spare;
    uint8_t *fresh, *end; /* what was never used of the newest region */
} classes[CLASSES];
static uint8_t *space, *fresh;
static uint16_t class_of_region[SPACE_BYTES / REGION_BYTES];

/* An assertion that fails is logged, which takes memory. */
static void check(bool is_right, const char *what)
{
    if (is_right)
        return;
    if (write(STDERR_FILENO, what, strlen(what)) < 0)
        _exit(134);
    abort();
}

static unsigned class_of(size_t n)
{
    unsigned log;

    if (n <= SMALL_BYTES)
        return n == 0 ? 1 : (unsigned)((n + 15) / 16);
    log = 63u - (unsigned)__builtin_clzll(n - 1);
    return SMALL_CLASSES + (log - 10) * 16 + (unsigned)((n - 1) >> (log - 4)) - 16;
}

static size_t size_of(unsigned c)
{
    unsigned log = 10 + (c - SMALL_CLASSES) / 16;

    return c < SMALL_CLASSES ? c * 16u : ((size_t)(c - SMALL_CLASSES) % 16 + 17) << (log - 4);
}

static void begin(void)
{
    int before = errno;
    uint8_t *at = mmap(NULL, SPACE_BYTES + HUGE_PAGE_BYTES, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

    check(at != MAP_FAILED, "heap: no address space\n");
    space = at + (HUGE_PAGE_BYTES - (uintptr_t)at % HUGE_PAGE_BYTES) % HUGE_PAGE_BYTES;
    fresh = space;
    (void)madvise(space, SPACE_BYTES, MADV_HUGEPAGE); /* not every kernel has them */
    errno = before;
}

/* Seldom: kept out of malloc, which is short then. */
__attribute__((noinline)) static void *take_fresh(unsigned c)
{
    size_t size = size_of(c), region = (size + REGION_BYTES - 1) / REGION_BYTES * REGION_BYTES;
    uint8_t *block;

    if (!space)
        begin();
    if (classes[c].fresh == NULL || (size_t)(classes[c].end - classes[c].fresh) < size) {
        if (region > SPACE_BYTES - (size_t)(fresh - space)) {
            errno = ENOMEM;
            return NULL;
        }
        class_of_region[(size_t)(fresh - space) / REGION_BYTES] = (uint16_t)c;
        classes[c].fresh = fresh;
        classes[c].end = fresh += region;
    }
    block = classes[c].fresh;
    classes[c].fresh += size;
    return block;
}

static unsigned class_of_block(const void *block)
{
    size_t offset = (size_t)((const uint8_t *)block - space);

    check(offset < SPACE_BYTES, "heap: a block of another heap\n");
    return class_of_region[offset / REGION_BYTES];
}

static void *take(size_t n, bool *is_fresh)
{
    unsigned c;
    struct spare *block;

    if (n > SPACE_BYTES / 2) {
        errno = ENOMEM;
        return NULL;
    }
    c = class_of(n);
    block = classes[c].spare;
    *is_fresh = block == NULL;
    if (!block)
        return take_fresh(c);
    check(block->mark == MARK, "heap: written to after it was freed\n");
    block->mark = 0;
    classes[c].spare = block->next;
    return block;
}

void *malloc(size_t n)
{
    bool is_fresh;

    return take(n, &is_fresh);
}

void free(void *block)
{
    struct spare *b = block;
    unsigned c;

    if (!block)
        return;
    c = class_of_block(block);
    check(b->mark != MARK, "heap: freed twice\n");
    b->mark = MARK;
    b->next = classes[c].spare;
    classes[c].spare = b;
}

void *calloc(size_t n, size_t size)
{
    size_t total;
    bool is_fresh;
    void *block;

    if (ckd_mul(&total, n, size)) {
        errno = ENOMEM;
        return NULL;
    }
    block = take(total, &is_fresh);
    return block && !is_fresh ? memset(block, 0, total) : block;
}

void *realloc(void *block, size_t n)
{
    size_t now = block ? size_of(class_of_block(block)) : 0;
    void *moved;

    if (block && n <= now && n >= now / 2)
        return block;
    moved = malloc(n);
    if (moved && block) {
        memcpy(moved, block, n < now ? n : now);
        free(block);
    }
    return moved;
}

size_t malloc_usable_size(void *block)
{
    return block ? size_of(class_of_block(block)) : 0;
}
