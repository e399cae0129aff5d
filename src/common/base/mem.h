/* mem.h: memory allocation. These functions never return NULL; they stop the process with hf_fatal. Sizes from external
 * input must be checked against a named limit first, so that a failure means that the machine is out of memory.
 * Thread-safe. hf_free accepts NULL. */
#ifndef HF_BASE_MEM_H
#define HF_BASE_MEM_H

#include <stddef.h>

void *hf_malloc(size_t size);
void *hf_calloc(size_t n, size_t size);
/* Like hf_calloc, for a table with random access. A large table uses huge pages if the kernel provides them. Otherwise
 * most accesses miss the TLB, which in a virtual machine costs more than the access itself. */
void *hf_calloc_table(size_t n, size_t size);
void *hf_realloc(void *ptr, size_t size);
void *hf_memdup(const void *ptr, size_t size);
char *hf_strdup(const char *s);
char *hf_asprintf(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
void hf_free(void *ptr);

/* Like hf_malloc, for large buffers that come and go at a high rate. malloc would map each of them anew, and their page
 * faults cost more than filling them. hf_free therefore keeps such a block in a pool, for which the node pays. */
#define HF_POOLED_BYTES_MIN (1u << 20)
void *hf_malloc_pooled(size_t size);
/* Sets the size of the pool, initially 0, and frees the blocks that have not been used since the previous call. */
void hf_mem_pool_tend(size_t bytes_max);

#endif
