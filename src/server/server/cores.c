/* cores.c: see cores.h. */
#include "server/cores.h"

#include "base/cgroup.h"
#include "config/config.h"

#include "base/util.h"

#include <sched.h>
#include <unistd.h>

/* With more, the loop thread is the limit even with TLS. */
#define AUTO_THREADS_MAX 8

uint64_t hf_cores_usable(void)
{
    cpu_set_t set;
    /* The call fails on a machine with more cores than a cpu_set_t holds. */
    long cores = sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : sysconf(_SC_NPROCESSORS_ONLN);

    return hf_min_u64(cores > 0 ? (uint64_t)cores : 1, hf_cgroup_cores(HF_CGROUP_FILE, HF_CGROUP_ROOT));
}

uint64_t hf_cores_for_io(uint64_t setting, uint64_t cores)
{
    uint64_t threads = setting == HF_CONFIG_AUTO ? hf_min_u64(cores / 2, AUTO_THREADS_MAX) : setting;

    return threads > 1 ? threads : 1;
}
