/* test_topic.c: the main program, and what must never change between releases. */
#include "suites.h"

START_TEST(test_op_numbers_never_change)
{
    static const char *const names[] = {
        "_produce",      "hf.produce",    "_producer-init",   "_topic-create", "hf.topic|create", "_topic-ensure",
        "_topic-grow",   "_topic-alter",  "hf.topic|alter",   "_topic-delete", "hf.topic|delete", "_topic-trim",
        "hf.topic|trim", "_topic-retain", "_producer-expire", "_compact-step", "_compact-end"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        ck_assert_str_eq(hf_command_by_op((uint16_t)(160 + i))->name, names[i]);
        ck_assert_uint_eq(hf_command_by_op((uint16_t)(160 + i))->level, 5);
    }
}
END_TEST

START_TEST(test_op_numbers_of_the_tier_never_change)
{
    static const char *const names[] = {"_tier-announce", "_tier-name",   "_tier-uploaded",
                                        "_tier-release",  "_tier-forget", "hf.tier|adopt"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        ck_assert_str_eq(hf_command_by_op((uint16_t)(185 + i))->name, names[i]);
        ck_assert_uint_eq(hf_command_by_op((uint16_t)(185 + i))->level, 5);
    }
}
END_TEST

/* Nodes of different releases compare their digests. A change here needs a new feature level. */
START_TEST(test_the_encoding_of_the_state_never_changes)
{
    int64_t producer = new_producer();
    char digest[33];

    expect("OK", "HF.TOPIC CREATE t PARTITIONS 2 SET segment.bytes 200 SET retention.ms 5");
    for (int i = 0; i < 5; i++)
        expect_part("[0 ", "HF.PRODUCE t PARTITION 0 KEY k HEADER a b VALUE %d", i);
    for (int i = 0; i < 2; i++) {
        enlist(producer, 0);
        batch((struct by){producer, 0, i, HF_BATCH_TRANSACTIONAL}, "a");
        expect_part("[[0 ", "_produce t 0 0 @");
        if (i == 0)
            end_transaction(producer, 0, false);
    }
    expect("1", "HF.TOPIC TRIM t 0 1");
    hf_format_hex(digest, hf_store_meta(fx.store)->digest, 16);
    ck_assert_str_eq(digest, "1e2a442e84da102ab1891f23f86fbae2");
}
END_TEST

int main(void)
{
    Suite *s = suite_create("topic");
    TCase *tc = fixture_case(s, "formats");

    tcase_add_test(tc, test_op_numbers_never_change);
    tcase_add_test(tc, test_op_numbers_of_the_tier_never_change);
    tcase_add_test(tc, test_the_encoding_of_the_state_never_changes);
    add_admin_tests(fixture_case(s, "admin"));
    add_append_tests(fixture_case(s, "append"));
    add_fetch_tests(fixture_case(s, "fetch"));
    add_realm_tests(fixture_case(s, "realms"));
    add_restore_tests(fixture_case(s, "restore"));
    add_retention_tests(fixture_case(s, "retention"));
    return fixture_run_suite(s);
}
