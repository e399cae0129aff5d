/* cgroup.c: see cgroup.h. */
#include "server/cgroup.h"

#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

typedef uint64_t limit_fn(const char *dir);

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

static uint64_t cores_in(const char *dir)
{
    int64_t quota = -1, period = 0, unused = 0;

    read_numbers(dir, "cpu.max", &quota, &period);
    read_numbers(dir, "cpu.cfs_quota_us", &quota, &unused); /* version 1 */
    read_numbers(dir, "cpu.cfs_period_us", &period, &unused);
    return quota > 0 && period > 0 ? (uint64_t)((quota - 1) / period + 1) : UINT64_MAX;
}

/* Version 1 reports the lowest limit of the ancestors here, whose directories a container cannot see. */
static uint64_t inherited_memory(const char *dir)
{
    char *path = hf_asprintf("%s/memory.stat", dir), line[128];
    FILE *f = fopen(path, "re");
    uint64_t bytes = UINT64_MAX;

    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        (void)!sscanf(line, "hierarchical_memory_limit %" SCNu64, &bytes);
    if (f != NULL)
        fclose(f);
    hf_free(path);
    return bytes != 0 ? bytes : UINT64_MAX;
}

static uint64_t memory_in(const char *dir)
{
    static const char *const names[] = {"memory.max", "memory.high", "memory.limit_in_bytes" /* version 1 */};
    uint64_t lowest = inherited_memory(dir);

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        int64_t bytes = 0, unused = 0;

        read_numbers(dir, names[i], &bytes, &unused);
        if (bytes > 0)
            lowest = hf_min_u64(lowest, (uint64_t)bytes);
    }
    return lowest;
}

/* In a container, the mount may be that of the group itself, so a directory that is missing does not end the walk. */
static uint64_t lowest_along(const char *mount, const char *group, limit_fn *limit_in)
{
    char *dir = hf_asprintf("%s%s", mount, group), *slash;
    uint64_t lowest = limit_in(dir);

    while ((slash = strrchr(dir + strlen(mount), '/')) != NULL) {
        *slash = '\0';
        lowest = hf_min_u64(lowest, limit_in(dir));
    }
    hf_free(dir);
    return lowest;
}

static bool is_listed(char *controllers, const char *controller)
{
    while (controllers != NULL)
        if (strcmp(strsep(&controllers, ","), controller) == 0)
            return true;
    return false;
}

static uint64_t lowest_limit(const char *groups_file, const char *root, const char *controller, limit_fn *limit_in)
{
    char *mount_v1 = hf_asprintf("%s/%s", root, controller), line[PATH_MAX];
    uint64_t lowest = hf_min_u64(limit_in(root), limit_in(mount_v1));
    FILE *f = fopen(groups_file, "re");

    while (f != NULL && fgets(line, sizeof line, f) != NULL) { /* ID:CONTROLLERS:GROUP; version 2 has no controllers */
        char *group = line, *controllers;

        line[strcspn(line, "\n")] = '\0';
        (void)strsep(&group, ":");
        controllers = strsep(&group, ":");
        if (group != NULL && *controllers == '\0')
            lowest = hf_min_u64(lowest, lowest_along(root, group, limit_in));
        else if (group != NULL && is_listed(controllers, controller))
            lowest = hf_min_u64(lowest, lowest_along(mount_v1, group, limit_in));
    }
    if (f != NULL)
        fclose(f);
    hf_free(mount_v1);
    return lowest;
}

uint64_t hf_cgroup_cores(const char *groups_file, const char *root)
{
    return lowest_limit(groups_file, root, "cpu", cores_in);
}

uint64_t hf_cgroup_memory(const char *groups_file, const char *root)
{
    return lowest_limit(groups_file, root, "memory", memory_in);
}
