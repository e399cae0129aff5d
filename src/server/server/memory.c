/* memory.c: see memory.h. */
#include "server/memory.h"

#include "base/cgroup.h"
#include "base/mem.h"
#include "base/payer.h"
#include "base/util.h"

#include <fcntl.h>
#include <jansson.h>
#include <malloc.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#define MIB (UINT64_C(1) << 20)
/* Rows get nothing of what the setting has beyond the first, up to the second. A value of 64 MiB is in memory two or
 * three times on its way, and its chunks do not fit into the gaps of small rows. Evicting those gives no pages back. */
#define WITHOUT_RESERVE_BYTES (1024 * MIB)
#define RESERVE_BYTES         (256 * MIB)
#define DIVIDED_BYTES_MIN     (16 * MIB)  /* of the default state-memory of one of several processes */
#define REPLIES_BYTES_MIN     (64 * MIB)  /* a low maxmemory-clients must not discard the usual replies of writes */
#define MAPPED_BYTES_MIN      (4 * MIB)   /* above the usual entries, messages and pieces of redo files */
#define ARENA_SHARE_BYTES     (512 * MIB) /* of RLIMIT_DATA, for each heap of malloc, which can keep 64 MiB */
#define ARENAS_MAX            64
#define UNTRIMMED_BLOCKS_MAX  8 /* of that size, free at the end of a heap */

static void *library_malloc(size_t size, const char *file, int line)
{
    (void)file;
    (void)line;
    return hf_try_realloc(NULL, size);
}

static void *library_realloc(void *ptr, size_t size, const char *file, int line)
{
    (void)file;
    (void)line;
    return hf_try_realloc(ptr, size);
}

static void library_free(void *ptr, const char *file, int line)
{
    (void)file;
    (void)line;
    hf_free(ptr);
}

/* Left to itself, glibc puts blocks of up to 32 MiB among the rows. Each leaves a gap that a few rows make too small
 * for the next one: the pieces of redo files on a node that lags cost 240 MB that way. To set one threshold stops the
 * other from adapting too. Each thread's heap keeps its own peak of smaller blocks, so a small node maps more. */
void hf_memory_setup(void)
{
#ifdef M_MMAP_THRESHOLD
    int mapped_bytes = (int)hf_min_u64(hf_memory_there(1) / 1024, MAPPED_BYTES_MIN);
    struct rlimit data;

    /* RLIMIT_DATA also counts the pages that a thread's heap has returned to the system. */
    if (getrlimit(RLIMIT_DATA, &data) == 0 && data.rlim_cur / ARENA_SHARE_BYTES < ARENAS_MAX)
        mallopt(M_ARENA_MAX, (int)(data.rlim_cur / ARENA_SHARE_BYTES) + 1);
    mallopt(M_MMAP_THRESHOLD, mapped_bytes);
    mallopt(M_TRIM_THRESHOLD, UNTRIMMED_BLOCKS_MAX * mapped_bytes);
#endif
    hf_mem_batch(true);
    json_set_alloc_funcs(hf_malloc, hf_free);
    (void)CRYPTO_set_mem_functions(library_malloc, library_realloc, library_free);
}

uint64_t hf_memory_there(uint64_t processes)
{
    static uint64_t there;
    struct rlimit data;

    if (there == 0) {
        long pages = sysconf(_SC_PHYS_PAGES), page_bytes = sysconf(_SC_PAGESIZE);
        uint64_t machine = pages > 0 && page_bytes > 0 ? (uint64_t)pages * (uint64_t)page_bytes : 512 * MIB;
        uint64_t limit = hf_cgroup_memory(HF_CGROUP_FILE, HF_CGROUP_ROOT);

        there = limit < machine ? limit : machine;
    }
    return getrlimit(RLIMIT_DATA, &data) == 0 && data.rlim_cur < there / processes ? data.rlim_cur * processes : there;
}

/* The other thirds are for what is not counted: the request itself in the client's buffer and in the log, its reply,
 * and the memory of Lua or of the SQL engine. */
uint64_t hf_memory_for_apply(uint64_t there, uint64_t state_memory)
{
    uint64_t rest = state_memory < there / 4 * 3 ? there - state_memory : there / 4;

    return (rest / 3 / MIB + 1) * MIB;
}

uint64_t hf_memory_for_replies(uint64_t clients_bytes, uint64_t there)
{
    uint64_t least = hf_min_u64(there / 8, REPLIES_BYTES_MIN);

    return clients_bytes == 0 ? there / 2 : clients_bytes > least ? clients_bytes : least;
}

struct hf_sql_limits hf_memory_for_sql(struct hf_sql_limits settings, uint64_t there)
{
    if (settings.total_bytes == 0)
        settings.total_bytes = there / 2;
    return settings;
}

/* With a sixteenth for replies that are being built, these are the three eighths that the state and SQL leave. */
struct hf_buffer_limits hf_memory_for_buffers(uint64_t there)
{
    return (struct hf_buffer_limits){.clients_bytes = there / 4,
                                     .propose_bytes = hf_min_u64(there / 32, 128 * MIB),
                                     .fetch_session_bytes = hf_min_u64(there / 64, 64 * MIB),
                                     .watch_history_bytes = hf_min_u64(there / 64, 32 * MIB)};
}

uint64_t hf_memory_for_pool(uint64_t node_bytes)
{
    return hf_min_u64(node_bytes / 32, 128 * MIB);
}

uint64_t hf_memory_for_state(uint64_t state_memory, uint64_t there, uint64_t processes)
{
    uint64_t share = (there / 8 < 64 * MIB ? 64 * MIB : there / 8) / processes;

    if (state_memory != 0)
        return state_memory < MIB ? MIB : state_memory;
    return share < DIVIDED_BYTES_MIN ? DIVIDED_BYTES_MIN : share;
}

uint64_t hf_memory_for_page_cache(uint64_t state_memory, uint64_t usual_bytes)
{
    uint64_t share = (state_memory < MIB ? MIB : state_memory) / 4;

    return share < usual_bytes ? share : usual_bytes;
}

uint64_t hf_memory_for_rows(uint64_t state_memory, uint64_t page_cache_bytes)
{
    uint64_t beyond = state_memory > WITHOUT_RESERVE_BYTES ? state_memory - WITHOUT_RESERVE_BYTES : 0;
    uint64_t bytes = state_memory - (beyond < RESERVE_BYTES ? beyond : RESERVE_BYTES);
    uint64_t other = bytes / 10 * 3 + 2 * page_cache_bytes;

    return other < bytes / 2 ? bytes - other : bytes / 2;
}

static uint64_t find_kilobytes(const char *text, const char *name)
{
    const char *at = strstr(text, name);

    return at ? strtoull(at + strlen(name), NULL, 10) * 1024 : 0;
}

void hf_memory_resident(uint64_t *rss, uint64_t *peak)
{
    int fd = open("/proc/self/status", O_RDONLY | O_CLOEXEC);
    char text[16384]; /* a long list of groups may come first */
    ssize_t n = fd >= 0 ? read(fd, text, sizeof text - 1) : 0;

    text[n > 0 ? n : 0] = 0;
    *rss = find_kilobytes(text, "\nVmRSS:");
    *peak = find_kilobytes(text, "\nVmHWM:");
    if (fd >= 0)
        close(fd);
}
