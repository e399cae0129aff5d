/* cgroup.c: see cgroup.h. */
#include "base/cgroup.h"

#include "base/util.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

typedef uint64_t limit_fn(const char *dir);

static FILE *open_in(const char *dir, const char *name)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof path, "%s/%s", dir, name) < (int)sizeof path ? fopen(path, "re") : NULL;
}

/* Returns the number on the line that begins with `key`, or 0. */
static uint64_t read_field(const char *dir, const char *name, const char *key)
{
    FILE *f = open_in(dir, name);
    uint64_t number = 0;
    char line[128];

    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        if (strncmp(line, key, strlen(key)) == 0)
            number = strtoull(line + strlen(key), NULL, 10);
    if (f != NULL)
        fclose(f);
    return number;
}

/* Reads one or two numbers. Those that are missing, such as "max", keep their values. */
static void read_numbers(const char *dir, const char *name, int64_t *first, int64_t *second)
{
    FILE *f = open_in(dir, name);

    if (f != NULL) {
        (void)!fscanf(f, "%" SCNd64 " %" SCNd64, first, second);
        fclose(f);
    }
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
    uint64_t bytes = read_field(dir, "memory.stat", "hierarchical_memory_limit ");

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

static uint64_t spare_of(uint64_t total, uint64_t used)
{
    return used < total / 2 ? total / 2 - used : 0;
}

static uint64_t spare_in(const char *dir)
{
    static const char *const keys[] = {"anon ", "shmem ", "total_rss " /* version 1 */};
    uint64_t limit = memory_in(dir), used = 0;

    for (size_t i = 0; i < sizeof keys / sizeof keys[0] && limit != UINT64_MAX; i++)
        used += read_field(dir, "memory.stat", keys[i]);
    return spare_of(limit, used);
}

/* In a container, the mount may be that of the group itself, so a directory that is missing does not end the walk. */
static uint64_t lowest_along(const char *mount, const char *group, limit_fn *limit_in)
{
    char dir[PATH_MAX], *slash;
    uint64_t lowest;

    if (snprintf(dir, sizeof dir, "%s%s", mount, group) >= (int)sizeof dir)
        return UINT64_MAX;
    lowest = limit_in(dir);
    while ((slash = strrchr(dir + strlen(mount), '/')) != NULL) {
        *slash = '\0';
        lowest = hf_min_u64(lowest, limit_in(dir));
    }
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
    char mount_v1[NAME_MAX], line[PATH_MAX];
    FILE *f = fopen(groups_file, "re");
    uint64_t lowest;

    snprintf(mount_v1, sizeof mount_v1, "%s/%s", root, controller);
    lowest = hf_min_u64(limit_in(root), limit_in(mount_v1));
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

uint64_t hf_cgroup_spare_memory(const char *groups_file, const char *root, const char *proc)
{
    uint64_t total = read_field(proc, "meminfo", "MemTotal:"), available = read_field(proc, "meminfo", "MemAvailable:");

    return hf_min_u64(1024 * spare_of(total, total - available), lowest_limit(groups_file, root, "memory", spare_in));
}
