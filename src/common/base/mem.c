/* mem.c: allocation that stops the process instead of failing, and the count of the heap (payer.h).
 *
 * A block's payer is in its last four usable bytes. Unlike a header, that keeps the alignment, and mostly fits into the
 * bytes by which malloc rounds up. */
#include "base/mem.h"

#include "base/invariant.h"
#include "base/loopwork.h"
#include "base/payer.h"

#include <malloc.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(at, bytes)
#define ASAN_UNPOISON_MEMORY_REGION(at, bytes)
#endif

/* ---- payers ------------------------------------------------------------------------------------------- */

#define PAYERS           (1u << 18)
#define PAYER_STRIDE     9u /* odd, so that all are reached. Consecutive connections get different cache lines */
#define RESIDUE_BYTES    16384
#define BATCH_BYTES      32768
#define FIRST_OF_CLIENTS (HF_PAYER_NODE + 1)

thread_local uint32_t hf_payer;
_Atomic int64_t hf_mem_total;
static thread_local struct {
    int64_t pending[2], max; /* the second is the node's */
} batch;
static _Atomic int64_t charged[PAYERS];
static struct {
    uint32_t n_new, first_closed, last_closed; /* closed ones form a queue; 0 = none */
    uint32_t next[PAYERS];
} payers;

static inline void charge(uint32_t payer, int64_t bytes)
{
    bool is_node = payer == HF_PAYER_NODE;
    int64_t pending = batch.pending[is_node] + bytes;

    if (payer >= FIRST_OF_CLIENTS)
        atomic_fetch_add_explicit(&charged[payer], bytes, memory_order_relaxed);
    if (pending > batch.max || pending < -batch.max) {
        atomic_fetch_add_explicit(&hf_mem_total, pending, memory_order_relaxed);
        if (is_node)
            atomic_fetch_add_explicit(&charged[payer], pending, memory_order_relaxed);
        pending = 0;
    }
    batch.pending[is_node] = pending;
}

void hf_payer_charge(uint32_t payer, int64_t bytes)
{
    charge(payer, bytes);
}

void hf_mem_batch(bool is_batching)
{
    batch.max = is_batching ? BATCH_BYTES : 0;
    charge(HF_PAYER_NOBODY, 0);
    charge(HF_PAYER_NODE, 0);
}

uint64_t hf_payer_bytes(uint32_t payer)
{
    int64_t bytes = atomic_load_explicit(&charged[payer], memory_order_relaxed);

    return bytes > 0 ? (uint64_t)bytes : 0;
}

void hf_payer_close(uint32_t payer)
{
    if (payer < FIRST_OF_CLIENTS)
        return;
    payers.next[payer] = 0;
    *(payers.first_closed != 0 ? &payers.next[payers.last_closed] : &payers.first_closed) = payer;
    payers.last_closed = payer;
}

/* A closed payer can still have blocks, for example in a cache. Its successor must not pay for those. */
uint32_t hf_payer_open(void)
{
    uint32_t payer = payers.first_closed;

    if (payer != 0) {
        payers.first_closed = payers.next[payer];
        if (hf_payer_bytes(payer) <= RESIDUE_BYTES)
            return payer;
        hf_payer_close(payer);
    }
    while (payers.n_new < PAYERS)
        if ((payer = payers.n_new++ * PAYER_STRIDE % PAYERS) >= FIRST_OF_CLIENTS)
            return payer;
    return HF_PAYER_NOBODY;
}

/* ---- blocks ------------------------------------------------------------------------------------------- */

#define TRAILER_BYTES sizeof(uint32_t)
#define TRAILER_MASK  0x9d3c0000u /* so that a block of another allocator, or an overrun, is noticed */
#define POOLED        PAYERS      /* a bit beside the payer */
#define CHUNK_BYTES   8           /* the header of malloc */

static inline void *enter(uint8_t *block, uint32_t payer)
{
    size_t usable = malloc_usable_size(block);
    uint32_t trailer = payer ^ TRAILER_MASK;

    hf_loopwork_count(1);
    memcpy(block + usable - TRAILER_BYTES, &trailer, TRAILER_BYTES);
    ASAN_POISON_MEMORY_REGION(block + usable - TRAILER_BYTES, TRAILER_BYTES);
    charge(payer % PAYERS, (int64_t)usable + CHUNK_BYTES);
    return block;
}

/* Returns its payer, with the bit POOLED. */
static inline uint32_t leave(uint8_t *block)
{
    size_t usable = malloc_usable_size(block);
    uint32_t payer;

    hf_loopwork_count(1);
    ASAN_UNPOISON_MEMORY_REGION(block + usable - TRAILER_BYTES, TRAILER_BYTES);
    memcpy(&payer, block + usable - TRAILER_BYTES, TRAILER_BYTES);
    payer ^= TRAILER_MASK;
    HF_INVARIANT(payer < 2 * PAYERS);
    charge(payer % PAYERS, -(int64_t)usable - CHUNK_BYTES);
    return payer;
}

void hf_payer_take_over(uint32_t payer, void *ptr)
{
    if (ptr != NULL)
        (void)enter(ptr, payer | (leave(ptr) & POOLED));
}

/* A size that overflows fails like any other that is too large. */
static size_t with_trailer(size_t size)
{
    return size < PTRDIFF_MAX - TRAILER_BYTES ? size + TRAILER_BYTES : PTRDIFF_MAX;
}

static void *check_block(void *ptr, size_t size)
{
    if (ptr == NULL)
        hf_fatal("out of memory: an allocation of %zu bytes failed", size);
    return ptr;
}

void *hf_malloc(size_t size)
{
    return enter(check_block(malloc(with_trailer(size)), size), hf_payer);
}

/* Small blocks come from malloc: glibc keeps those that a thread has just freed at hand, and its calloc (before 2.41)
 * does not look there. */
#define SMALL_BYTES 1024u

void *hf_calloc(size_t n, size_t size)
{
    size_t bytes;

    if (ckd_mul(&bytes, n, size))
        bytes = SIZE_MAX;
    if (bytes <= SMALL_BYTES)
        return memset(hf_malloc(bytes), 0, bytes);
    return enter(check_block(calloc(1, with_trailer(bytes)), bytes), hf_payer);
}

#define HUGE_PAGE_BYTES ((size_t)2 << 20)

void *hf_calloc_table(size_t n, size_t size)
{
    uint8_t *table = hf_calloc(n, size);
    size_t before = (0 - (uintptr_t)table) % HUGE_PAGE_BYTES;

    if (n * size >= before + HUGE_PAGE_BYTES)
        (void)madvise(table + before, (n * size - before) / HUGE_PAGE_BYTES * HUGE_PAGE_BYTES, MADV_HUGEPAGE);
    return table;
}

void *hf_try_realloc(void *ptr, size_t size)
{
    uint32_t former = ptr != NULL ? leave(ptr) : HF_PAYER_NOBODY;
    void *block = realloc(ptr, with_trailer(size));

    if (block != NULL)
        return enter(block, hf_payer);
    if (ptr != NULL)
        (void)enter(ptr, former);
    return NULL;
}

void *hf_realloc(void *ptr, size_t size)
{
    return check_block(hf_try_realloc(ptr, size), size);
}

void *hf_memdup(const void *ptr, size_t size)
{
    void *copy = hf_malloc(size);

    hf_loopwork_count_bytes(size);
    if (size != 0)
        memcpy(copy, ptr, size);
    return copy;
}

char *hf_strdup(const char *s)
{
    return hf_memdup(s, strlen(s) + 1);
}

char *hf_asprintf(const char *fmt, ...)
{
    va_list ap;
    char *out = NULL;
    int n;

    va_start(ap, fmt);
    n = vasprintf(&out, fmt, ap);
    va_end(ap);
    if (n < 0)
        hf_fatal("out of memory: formatting a string failed");
    return enter(check_block(realloc(out, with_trailer((size_t)n + 1)), (size_t)n), hf_payer);
}

/* ---- the pool ----------------------------------------------------------------------------------------- */

#define POOL_BLOCKS_MAX 32u

static struct {
    pthread_mutex_t mutex;
    struct pooled {
        uint8_t *block;
        size_t bytes;
        bool is_recent;
    } at[POOL_BLOCKS_MAX]; /* oldest first */
    uint32_t n;
    size_t bytes, bytes_max;
} pool = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static void *take_pooled(uint32_t i)
{
    struct pooled p = pool.at[i];

    memmove(&pool.at[i], &pool.at[i + 1], (--pool.n - i) * sizeof p);
    pool.bytes -= p.bytes;
    ASAN_UNPOISON_MEMORY_REGION(p.block, p.bytes);
    (void)leave(p.block);
    return p.block;
}

/* The newest block is the most likely to be in the processor's cache. It may be twice as large, like a grown buffer. */
void *hf_malloc_pooled(size_t size)
{
    void *block = NULL;

    if (size < HF_POOLED_BYTES_MIN)
        return hf_malloc(size);
    pthread_mutex_lock(&pool.mutex);
    for (uint32_t i = pool.n; block == NULL && i-- > 0;)
        if (pool.at[i].bytes >= size && pool.at[i].bytes / 2 <= size)
            block = take_pooled(i);
    pthread_mutex_unlock(&pool.mutex);
    if (block == NULL)
        block = check_block(malloc(with_trailer(size + size / 16)), size); /* the next may be a little larger */
    return enter(block, hf_payer | POOLED);
}

static __attribute__((noinline)) void keep_pooled(uint8_t *block)
{
    size_t bytes = malloc_usable_size(block) - TRAILER_BYTES;

    pthread_mutex_lock(&pool.mutex);
    if (bytes <= pool.bytes_max) {
        while (pool.n == POOL_BLOCKS_MAX || pool.bytes + bytes > pool.bytes_max)
            free(take_pooled(0));
        pool.at[pool.n++] = (struct pooled){enter(block, HF_PAYER_NODE), bytes, true};
        pool.bytes += bytes;
        ASAN_POISON_MEMORY_REGION(block, bytes);
        block = NULL;
    }
    pthread_mutex_unlock(&pool.mutex);
    free(block);
}

void hf_mem_pool_tend(size_t bytes_max)
{
    pthread_mutex_lock(&pool.mutex);
    pool.bytes_max = bytes_max;
    while (pool.n != 0 && (!pool.at[0].is_recent || pool.bytes > bytes_max))
        free(take_pooled(0));
    for (uint32_t i = 0; i < pool.n; i++)
        pool.at[i].is_recent = false;
    pthread_mutex_unlock(&pool.mutex);
}

void hf_free(void *ptr)
{
    if (ptr == NULL)
        return;
    if (leave(ptr) & POOLED)
        keep_pooled(ptr);
    else
        free(ptr);
}
