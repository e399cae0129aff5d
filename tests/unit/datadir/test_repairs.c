/* test_repairs.c: the record of automatic repairs is durable and limits the number of repairs per day. */
#include "suites.h"

#include "datadir/repairs.h"
#include "sim/disk.h"

#include <string.h>

#define DIR "/data"
#define NOW INT64_C(1700000000000)

static bool allows(const struct hf_repairs *r, bool is_enabled, uint32_t limit, int64_t wall_ms)
{
    struct hf_repair_policy policy = {.is_enabled = is_enabled, .limit = limit};
    char why[256] = "";
    bool is_allowed = hf_repairs_allow(r, &policy, wall_ms, why, sizeof why);

    ck_assert(is_allowed == (strstr(why, "auto-repair") == NULL));
    return is_allowed;
}

START_TEST(test_limit_counts_repairs_of_both_kinds_for_one_day)
{
    struct hf_repairs r = {0};

    ck_assert(!allows(&r, false, 0, NOW));
    hf_repairs_add(&r, HF_REPAIR_STATE, NOW, "a");
    ck_assert(allows(&r, true, 2, NOW));
    hf_repairs_add(&r, HF_REPAIR_REJOIN, NOW + 1000, "b");
    ck_assert(!allows(&r, true, 2, NOW + HF_REPAIRS_PERIOD_MS - 1));
    ck_assert(allows(&r, true, 2, NOW + HF_REPAIRS_PERIOD_MS));
    ck_assert(allows(&r, true, 0, NOW));
    ck_assert(!allows(&r, true, 2, NOW - 3600000));
    ck_assert(allows(&r, true, 2, NOW - HF_REPAIRS_PERIOD_MS));
}
END_TEST

START_TEST(test_record_is_loaded_as_saved_and_a_damaged_one_is_empty)
{
    struct hf_sim_disk *disk = hf_sim_disk_new();
    struct hf_fs *fs = hf_sim_disk_ops(disk);
    struct hf_repairs r = {0}, loaded;

    ck_assert_int_eq(fs->mkdir(fs, DIR), 0);
    for (uint32_t i = 0; i < HF_REPAIRS_LIMIT_MAX + 5; i++)
        hf_repairs_add(&r, HF_REPAIR_STATE, NOW + i, "page 7");
    hf_repairs_add(&r, HF_REPAIR_REJOIN, NOW + 1000, "journal");
    r.last_detail = (struct hf_repair_detail){.was_outvoted = true, .from_index = 7, .to_index = 9};
    ck_assert_int_eq(hf_repairs_save(fs, DIR, &r), 0);
    hf_repairs_load(fs, DIR, &loaded);
    ck_assert_uint_eq(loaded.counts[HF_REPAIR_STATE], HF_REPAIRS_LIMIT_MAX + 5);
    ck_assert_uint_eq(loaded.counts[HF_REPAIR_REJOIN], 1);
    ck_assert_int_eq(loaded.last_kind, HF_REPAIR_REJOIN);
    ck_assert_str_eq(loaded.last_reason, "journal");
    ck_assert(loaded.last_detail.was_outvoted && loaded.last_detail.from_index == 7 &&
              loaded.last_detail.to_index == 9);
    ck_assert_int_eq(loaded.times_ms[0], NOW + 1000);
    ck_assert(!allows(&loaded, true, HF_REPAIRS_LIMIT_MAX, NOW));

    ck_assert_int_eq(hf_fs_replace(fs, DIR "/repairs", hf_slice_str("not a record")), 0);
    hf_repairs_load(fs, DIR, &loaded);
    ck_assert_uint_eq(loaded.n_times, 0);
    hf_sim_disk_free(disk);
}
END_TEST

Suite *repairs_suite(void)
{
    Suite *s = suite_create("repairs");
    TCase *t = tcase_create("record");

    tcase_add_test(t, test_limit_counts_repairs_of_both_kinds_for_one_day);
    tcase_add_test(t, test_record_is_loaded_as_saved_and_a_damaged_one_is_empty);
    suite_add_tcase(s, t);
    return s;
}
