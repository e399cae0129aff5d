/* cores.c: see cores.h. */
#include "server/cores.h"

#include "base/mem.h"
#include "config/config.h"

#include <inttypes.h>
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* With more, the loop thread is the limit even with TLS. */
#define AUTO_THREADS_MAX 8

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Reads one or two numbers. Those that are missing, such as "max", keep their values. */
static void read_numbers(const char *dir, const char *name, int64_t *first, int64_t *second)
{
    char *path = hf_asprintf("%s/%s", dir, name);
    FILE *f = fopen(path, "re");

    if (f != NULL) {
        (void)!fscanf(f, "%" SCNd64 " %" SCNd64, first, second);
        fclose(f);
    }
    hf_free(path);
}

static uint64_t quota_in(const char *dir)
{
    int64_t quota = -1, period = 0, unused = 0;

    read_numbers(dir, "cpu.max", &quota, &period);
    read_numbers(dir, "cpu.cfs_quota_us", &quota, &unused); /* cgroup v1 */
    read_numbers(dir, "cpu.cfs_period_us", &period, &unused);
    return quota > 0 && period > 0 ? (uint64_t)((quota - 1) / period + 1) : UINT64_MAX;
}

/* In a container, the mount may be that of the group itself, so a directory that is missing does not end the walk. */
static uint64_t quota_along(const char *root, const char *mount, const char *group)
{
    char *dir = hf_asprintf("%s%s%s", root, mount, group), *slash;
    uint64_t cores = quota_in(dir);

    while ((slash = strrchr(dir + strlen(root) + strlen(mount), '/')) != NULL) {
        *slash = '\0';
        cores = least(cores, quota_in(dir));
    }
    hf_free(dir);
    return cores;
}

static bool has_cpu(char *controllers)
{
    while (controllers != NULL)
        if (strcmp(strsep(&controllers, ","), "cpu") == 0)
            return true;
    return false;
}

uint64_t hf_cores_quota(const char *groups_file, const char *root)
{
    FILE *f = fopen(groups_file, "re");
    uint64_t cores = UINT64_MAX;
    char line[PATH_MAX];

    if (f == NULL)
        return cores;
    while (fgets(line, sizeof line, f) != NULL) { /* ID:CONTROLLERS:GROUP; cgroup v2 has no controllers */
        char *group = line, *controllers;

        line[strcspn(line, "\n")] = '\0';
        (void)strsep(&group, ":");
        controllers = strsep(&group, ":");
        if (group != NULL && *controllers == '\0')
            cores = least(cores, quota_along(root, "", group));
        else if (group != NULL && has_cpu(controllers))
            cores = least(cores, quota_along(root, "/cpu", group));
    }
    fclose(f);
    return cores;
}

uint64_t hf_cores_usable(void)
{
    cpu_set_t set;
    /* The call fails on a machine with more cores than a cpu_set_t holds. */
    long cores = sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : sysconf(_SC_NPROCESSORS_ONLN);

    return least(cores > 0 ? (uint64_t)cores : 1, hf_cores_quota("/proc/self/cgroup", "/sys/fs/cgroup"));
}

uint64_t hf_cores_for_io(uint64_t setting, uint64_t cores)
{
    uint64_t threads = setting == HF_CONFIG_AUTO ? least(cores / 2, AUTO_THREADS_MAX) : setting;

    return threads > 1 ? threads : 1;
}
