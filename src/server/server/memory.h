/* memory.h: the memory budgets of the state, of SQL and of buffers, and the memory use of the process. */
#ifndef HF_SERVER_MEMORY_H
#define HF_SERVER_MEMORY_H

#include "base/sql_limits.h"

#include <stdint.h>

/* Makes malloc map large blocks separately, and counts the memory of libraries. Call it first. */
void hf_memory_setup(void);

/* The memory available to this many server processes together: the lowest of the machine's, the limit of the control
 * groups, and RLIMIT_DATA for each. The first call reads files, and must precede other threads' calls. */
uint64_t hf_memory_there(uint64_t processes);
/* The limit of the pool for replies that are being built (value/claim.h), for this maxmemory-clients. */
uint64_t hf_memory_for_replies(uint64_t clients_bytes, uint64_t there);
/* The limits of SQL, with a share of the available memory if sql-total-memory is not set. */
struct hf_sql_limits hf_memory_for_sql(struct hf_sql_limits settings, uint64_t there);
/* The size of the pool of large buffers (hf_malloc_pooled). */
uint64_t hf_memory_for_pool(uint64_t node_bytes);
/* The budget of the state: the setting state-memory,  else a share of
 * the available memory, which is divided among the machine's `processes`. 0 means that a setting is not set. */
uint64_t hf_memory_for_state(uint64_t state_memory, uint64_t there, uint64_t processes);

/* Memory beyond this enlarges only the cache of the default budget, because larger generations would slow a start. */
#define HF_MEMORY_FOR_CHANGES_MAX (UINT64_C(10) << 30)

/* The default size of each of SQLite's two page caches: `usual_bytes`, unless they would exceed half of that budget. */
uint64_t hf_memory_for_page_cache(uint64_t state_memory, uint64_t usual_bytes);
/* The part of that budget that is left for rows, after the allocator's overhead, SQLite's two page caches and, in a
 * large budget, a reserve for one large value in transit. */
uint64_t hf_memory_for_rows(uint64_t state_memory, uint64_t page_cache_bytes);

/* What a process with this much memory and this budget of the state can afford as apply-memory. */
uint64_t hf_memory_for_apply(uint64_t there, uint64_t state_memory);

/* The defaults of a process's buffers. They leave room for the state, and for apply-memory or sql-total-memory. */
struct hf_buffer_limits {
    uint64_t clients_bytes, propose_bytes, fetch_session_bytes, watch_history_bytes;
};
struct hf_buffer_limits hf_memory_for_buffers(uint64_t there);

/* The current and the peak resident size of this process, in bytes. Reads /proc. */
void hf_memory_resident(uint64_t *rss, uint64_t *peak);

#endif
