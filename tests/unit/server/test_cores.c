/* test_cores.c: the limits of control groups, and the number of I/O threads. */
#include "base/cgroup.h"
#include "config/config.h"
#include "server/cores.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static void put(const char *path, const char *text)
{
    FILE *f = fopen(path, "w");

    ck_assert_ptr_nonnull(f);
    fputs(text, f);
    fclose(f);
}

START_TEST(the_lowest_quota_of_a_group_and_its_ancestors_counts)
{
    static const char *const made[] = {
        "groups", "cpu.max", "a/cpu.max", "a", "cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us", "cpu"};
    char dir[] = "/tmp/holdfast-cores-XXXXXX";

    ck_assert(mkdtemp(dir) != NULL && chdir(dir) == 0 && mkdir("a", 0700) == 0 && mkdir("cpu", 0700) == 0);
    ck_assert_uint_eq(hf_cgroup_cores("groups", "."), UINT64_MAX);
    put("groups", "0::/a/missing\n");
    put("cpu.max", "max 100000\n");
    ck_assert_uint_eq(hf_cgroup_cores("groups", "."), UINT64_MAX);
    put("a/cpu.max", "450000 100000\n");
    ck_assert_uint_eq(hf_cgroup_cores("groups", "."), 5);
    put("cpu.max", "200000 100000\n");
    ck_assert_uint_eq(hf_cgroup_cores("groups", "."), 2);
    put("cpu.max", "max 100000\n");
    put("groups", "nonsense\n5:cpuset:/\n4:cpu,cpuacct:/docker/1\n");
    put("cpu/cpu.cfs_period_us", "100000\n");
    put("cpu/cpu.cfs_quota_us", "-1\n");
    ck_assert_uint_eq(hf_cgroup_cores("groups", "."), UINT64_MAX);
    put("cpu/cpu.cfs_quota_us", "600000\n");
    ck_assert_uint_eq(hf_cgroup_cores("groups", "."), 6);
    for (size_t i = 0; i < sizeof made / sizeof made[0]; i++)
        ck_assert_int_eq(remove(made[i]), 0);
    ck_assert(chdir("/") == 0 && rmdir(dir) == 0);
}
END_TEST

START_TEST(the_lowest_memory_limit_of_a_group_and_its_ancestors_counts)
{
    static const char *const dirs[] = {"system.slice", "system.slice/hf.service", "memory", "memory/a"};
    static const struct {
        const char *path, *text;
        uint64_t limit;
    } steps[] = {
        {"memory.max", "9000\n", 9000}, /* without a list of groups */
        {"groups", "0::/system.slice/hf.service\n", 9000},
        {"system.slice/hf.service/memory.high", "max\n", 9000},
        {"system.slice/hf.service/memory.max", "8000\n", 8000},
        {"system.slice/memory.max", "7000\n", 7000},
        {"system.slice/memory.high", "6000\n", 6000},
        {"memory/memory.limit_in_bytes", "9223372036854771712\n", 6000},
        {"memory/a/memory.limit_in_bytes", "5000\n", 6000},
        {"groups", "3:cpu:/a\n2:memory:/b\n", 9000},
        {"groups", "3:cpu:/b\n2:hugetlb,memory:/a/missing\n0::/\n", 5000},
        {"memory/memory.stat", "cache 1\nhierarchical_memory_limit 4000\nhierarchical_memsw_limit 3000\n", 4000},
    };
    char dir[] = "/tmp/holdfast-cores-XXXXXX";

    ck_assert(mkdtemp(dir) != NULL && chdir(dir) == 0);
    for (size_t i = 0; i < sizeof dirs / sizeof dirs[0]; i++)
        ck_assert_int_eq(mkdir(dirs[i], 0700), 0);
    ck_assert_uint_eq(hf_cgroup_memory("groups", "."), UINT64_MAX);
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        put(steps[i].path, steps[i].text);
        ck_assert_uint_eq(hf_cgroup_memory("groups", "."), steps[i].limit);
    }
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++)
        (void)remove(steps[i].path);
    for (size_t i = sizeof dirs / sizeof dirs[0]; i > 0; i--)
        ck_assert_int_eq(rmdir(dirs[i - 1]), 0);
    ck_assert(chdir("/") == 0 && rmdir(dir) == 0);
}
END_TEST

START_TEST(spare_memory_ends_at_half_of_the_machine_or_of_a_limit)
{
    static const struct {
        const char *path, *text;
        uint64_t spare;
    } steps[] = {
        {"memory.stat", "anon 1000\nfile 9000\nshmem 100\nanon_thp 7\n", 0}, /* without meminfo */
        {"meminfo", "MemTotal:  100 kB\nMemFree:  1 kB\nMemAvailable:  40 kB\n", 0},
        {"meminfo", "MemTotal:  100 kB\nMemFree:  1 kB\nMemAvailable:  60 kB\n", 10240},
        {"memory.max", "10000\n", 3900},
        {"memory.stat", "rss 1\ntotal_rss 2000\n", 3000},
        {"memory.max", "3000\n", 0},
    };
    char dir[] = "/tmp/holdfast-cores-XXXXXX";

    ck_assert(mkdtemp(dir) != NULL && chdir(dir) == 0);
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        put(steps[i].path, steps[i].text);
        ck_assert_uint_eq(hf_cgroup_spare_memory("groups", ".", "."), steps[i].spare);
    }
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++)
        (void)remove(steps[i].path);
    ck_assert(chdir("/") == 0 && rmdir(dir) == 0);
}
END_TEST

START_TEST(auto_follows_the_cores)
{
    ck_assert_uint_eq(hf_cores_for_io(HF_CONFIG_AUTO, 1), 1);
    ck_assert_uint_eq(hf_cores_for_io(HF_CONFIG_AUTO, 3), 1);
    ck_assert_uint_eq(hf_cores_for_io(HF_CONFIG_AUTO, 4), 2);
    ck_assert_uint_eq(hf_cores_for_io(HF_CONFIG_AUTO, 64), 8);
    ck_assert_uint_eq(hf_cores_for_io(0, 64), 1);
    ck_assert_uint_eq(hf_cores_for_io(12, 2), 12);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cores");
    TCase *tc = tcase_create("cores");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    tcase_add_test(tc, the_lowest_quota_of_a_group_and_its_ancestors_counts);
    tcase_add_test(tc, the_lowest_memory_limit_of_a_group_and_its_ancestors_counts);
    tcase_add_test(tc, spare_memory_ends_at_half_of_the_machine_or_of_a_limit);
    tcase_add_test(tc, auto_follows_the_cores);
    suite_add_tcase(suite, tc);
    srunner_run_all(runner, CK_ENV);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
