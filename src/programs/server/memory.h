/* memory.h: how much memory the state may have when no setting says so, and how much this process has. */
#ifndef HF_SERVER_MEMORY_H
#define HF_SERVER_MEMORY_H

#include <stdint.h>

/* Give large blocks mappings of their own. Once, before there are other threads. */
void hf_memory_setup(void);

/* What this process can have: the machine's memory, or the limit of its control group when that is less. Reads files of
 * the kernel. */
uint64_t hf_memory_there(void);
/* Bytes for the rows of the state: those of the setting state-memory, or of the two that came before it (0 = not set),
 * or a share of what is there. */
uint64_t hf_memory_for_state(uint64_t state_memory, uint64_t cache_bytes, uint64_t dirty_bytes, uint64_t there);

/* What of that is for the rows themselves: memory that is allocated in pieces takes more than their bytes, SQLite has
 * two page caches, and a large setting includes room for a large value on its way. */
uint64_t hf_memory_for_rows(uint64_t state_memory, uint64_t page_cache_bytes);

/* Of this process, in bytes, now and at most so far. Reads a file of the kernel. */
void hf_memory_resident(uint64_t *rss, uint64_t *peak);

#endif
