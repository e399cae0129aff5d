/* cgroup.h: the limits that control groups, of version 1 or 2, set for a process. */
#ifndef HF_SERVER_CGROUP_H
#define HF_SERVER_CGROUP_H

#include <stdint.h>

#define HF_CGROUP_FILE "/proc/self/cgroup"
#define HF_CGROUP_ROOT "/sys/fs/cgroup"

/* Both return the lowest limit of the groups in `groups_file` and of their ancestors, whose directories are under
 * `root`, or UINT64_MAX if there is none. */

/* The processor quota in cores, rounded up. */
uint64_t hf_cgroup_cores(const char *groups_file, const char *root);
/* The memory in bytes above which the process is killed or throttled. */
uint64_t hf_cgroup_memory(const char *groups_file, const char *root);

#endif
