/* cgroup.h: the limits that control groups, of version 1 or 2, set for a process. The SQLite extension
 * contains this file, so it uses only the C library. */
#ifndef HF_BASE_CGROUP_H
#define HF_BASE_CGROUP_H

#include <stdint.h>

#define HF_CGROUP_FILE "/proc/self/cgroup"
#define HF_CGROUP_ROOT "/sys/fs/cgroup"
#define HF_PROC_ROOT   "/proc"

/* Both return the lowest limit of the groups in `groups_file` and of their ancestors, whose directories are under
 * `root`, or UINT64_MAX if there is none. */

/* The processor quota in cores, rounded up. */
uint64_t hf_cgroup_cores(const char *groups_file, const char *root);
/* The memory in bytes above which the process is killed or throttled. */
uint64_t hf_cgroup_memory(const char *groups_file, const char *root);

/* The bytes that can be allocated now before the machine or one of those groups uses half of its memory. Cached files
 * do not count as used. It is 0 if `proc` has no meminfo. */
uint64_t hf_cgroup_spare_memory(const char *groups_file, const char *root, const char *proc);

#endif
