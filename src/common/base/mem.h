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

#endif
