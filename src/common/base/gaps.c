/* gaps.c: see gaps.h. */
#include "base/gaps.h"

#include "base/payer.h"
#include "base/util.h"

#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

/* Returns 0 if it is unknown. */
static uint64_t anonymous_bytes(void)
{
    FILE *f = fopen("/proc/self/statm", "re");
    char line[128] = "", *at;
    uint64_t resident;

    if (f == NULL)
        return 0;
    (void)!fgets(line, sizeof line, f);
    (void)fclose(f);
    (void)strtoull(line, &at, 10);
    resident = strtoull(at, &at, 10);
    return (resident - strtoull(at, NULL, 10)) * (uint64_t)sysconf(_SC_PAGESIZE);
}

/* At most once a second. */
static void trim(void)
{
    static _Atomic time_t trimmed;
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    if (atomic_exchange(&trimmed, now.tv_sec) == now.tv_sec)
        return;
#ifdef __GLIBC__
    (void)malloc_trim(0);
#endif
}

/* Gaps within pages cannot be returned, so only the growth since the last attempt counts. */
void hf_gaps_watch(uint64_t node_bytes)
{
    static uint64_t kept_bytes;
    uint64_t resident = anonymous_bytes(), gaps = resident - hf_min_u64(resident, hf_mem_bytes());

    kept_bytes = hf_min_u64(kept_bytes, gaps);
    if (resident < node_bytes / 8 * 3 || gaps - kept_bytes < node_bytes / 8)
        return;
    trim();
    kept_bytes = gaps;
}

bool hf_gaps_leave_room(uint64_t bytes, uint64_t limit)
{
    if (anonymous_bytes() + bytes <= limit)
        return true;
    trim();
    return anonymous_bytes() + bytes <= limit;
}
