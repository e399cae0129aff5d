/* payer.h: the count of the process's heap. Each block of base/mem.h is charged to the payer of the thread that has
 * allocated or last resized it, until any thread frees it. Thread-safe, unless noted otherwise. */
#ifndef HF_BASE_PAYER_H
#define HF_BASE_PAYER_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

/* Further payers belong to clients (base/holders.h). */
#define HF_PAYER_NOBODY 0u /* the default, so that memory of which nobody has thought is visible */
#define HF_PAYER_NODE   1u /* the state, the log and caches, which have limits of their own */

extern thread_local uint32_t hf_payer;
extern _Atomic int64_t hf_mem_total; /* private */

/* Returns the thread's previous payer, which the caller must restore. */
static inline uint32_t hf_payer_use(uint32_t payer)
{
    uint32_t former = hf_payer;

    hf_payer = payer;
    return former;
}

/* Returns a payer with almost nothing charged, or HF_PAYER_NOBODY if all are in use. Loop thread only. */
uint32_t hf_payer_open(void);
/* Its blocks remain valid, and count in the total. Loop thread only. */
void hf_payer_close(uint32_t payer);
/* Returns 0 for HF_PAYER_NOBODY, whose part is the rest of the total. */
uint64_t hf_payer_bytes(uint32_t payer);
/* Charges a block of base/mem.h, or NULL, to another payer. */
void hf_payer_take_over(uint32_t payer, void *ptr);
/* For other allocators. Negative amounts return what was charged to the same payer. */
void hf_payer_charge(uint32_t payer, int64_t bytes);

/* The total includes the overhead of malloc in each block, but not the gaps between blocks. */
static inline uint64_t hf_mem_bytes(void)
{
    int64_t bytes = atomic_load_explicit(&hf_mem_total, memory_order_relaxed);

    return bytes > 0 ? (uint64_t)bytes : 0; /* a block can be freed before the batch of its allocation is added */
}
/* While a thread batches, it adds to the total and the node's part in steps of 32 KiB. It must stop before it ends. */
void hf_mem_batch(bool is_batching);

/* Like hf_realloc, for the hooks of libraries: it returns NULL on failure, and `ptr` then remains valid. */
void *hf_try_realloc(void *ptr, size_t size);

#endif
