/* test_copy.c: tests the checker of exactly-once copying, and the histories of restored clusters. */
#include "jepsen/unit/unit.h"

#include <stdio.h>

/* Partition i has the records 7, 8 and 9, of which the first two are copied. */
#define SENT   "0 1 1 send i 7 0 => 0\n2 3 1 send i 8 0 => 1\n4 5 1 send i 9 0 => 2\n"
#define COPIED SENT "6 7 2 end i 2 1 1\n"
#define MAYBE  COPIED "8 info 2 end i 3 1 1\n"
#define AUDIT  "90 91 3 audit i "

START_TEST(test_good_copies_pass)
{
    static const char *const all[] = {
        COPIED AUDIT "0 r:i:7,8,9 r:o:7,8 => 2 2",
        MAYBE AUDIT "0 r:i:7,8,9 r:o:7,8 => 2 2",
        MAYBE AUDIT "1 r:i:7,8,9 r:o:7,8,9 => 3 3",
        /* An unknown record may arrive after the copy has ended. */
        MAYBE "10 info 1 send i 6 0\n" AUDIT "1 r:i:7,8,9,6 r:o:7,8,9 => 3 3",
        COPIED "80 fail 3 audit i 0 r:i: r:o:\n" AUDIT "0 r:i:7,8,9 r:o:7,8 => 2 2",
        AUDIT "1 r:i: r:o: => 0 0",
    };

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        ck_assert_msg(verdict_of("copy", all[i])[0] == 0, "%zu: %s", i, verdict_of("copy", all[i]));
}
END_TEST

START_TEST(test_anomalies_of_copies_have_their_names)
{
    static const struct {
        const char *name, *lines;
    } all[] = {
        {"copied twice", COPIED AUDIT "0 r:i:7,8,9 r:o:7,8,7,8 => 2 2"},
        {"copied twice", COPIED AUDIT "0 r:i:7,8,9 r:o:7,7,8 => 2 2"},
        {"not copied", COPIED AUDIT "0 r:i:7,8,9 r:o:8 => 2 2"},
        {"not copied", COPIED AUDIT "0 r:i:7,8,9 r:o:8,7 => 2 2"},
        {"not copied", MAYBE AUDIT "0 r:i:7,8,9 r:o:7,8 => 3 3"},
        {"not copied", COPIED AUDIT "1 r:i:7,8,9 r:o:7,8 => 2 2"},
        {"copy without offset", MAYBE AUDIT "0 r:i:7,8,9 r:o:7,8,9 => 2 2"},
        {"copy without original", "0 info 1 send i 7 0\n2 info 2 end i 1 1 1\n" AUDIT "0 r:i: r:o:7 => 1 0"},
        {"lost write", COPIED AUDIT "0 r:i:7,8 r:o:7,8 => 2 2"},
        {"lost commit", COPIED AUDIT "0 r:i:7,8,9 r:o: => 0 0"},
        {"duplicate", COPIED AUDIT "0 r:i:7,8,9,9 r:o:7,8 => 2 2"},
        {"garbage read", COPIED "8 fail 1 send i 6 0\n" AUDIT "0 r:i:7,8,9,6 r:o:7,8 => 2 2"},
        {"garbage read", COPIED "8 9 2 end i 3 1 0\n" AUDIT "0 r:i:7,8,9 r:o:7,8,9 => 3 3"},
        {"stuck", COPIED "80 fail 3 audit i 1 r:i: r:o:"},
        {"stuck", MAYBE "80 fail 3 audit i 0 r:i: r:o:\n" AUDIT "1 r:i:7,8,9 r:o:7,8,9 => 3 3"},
    };

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        ck_assert_str_eq(verdict_of("copy", all[i].lines), all[i].name);
}
END_TEST

/* Returns the first anomaly of a cluster that was restored between the times 10 and 50, or "". */
static const char *verdict_of_restored(const char *workload, const char *lines, const char *afterwards)
{
    static char name[64];
    struct hj_history h, restored, rest, whole;
    struct hf_buf text = {0};
    struct hj_verdict v;
    char *problem;

    given(&h, workload, lines);
    given(&rest, workload, afterwards);
    hj_history_init(&restored, workload);
    hj_history_init(&whole, workload);
    hj_history_rewind(&restored, &h, 10, 50);
    hj_write_text(&restored, &text);
    hj_write_text(&rest, &text);
    ck_assert(hj_read_text(&whole, (const char *)text.data, text.len, &problem));
    judge(&whole, &v);
    snprintf(name, sizeof name, "%s", v.n_anomalies ? v.anomalies[0].name : "");
    hj_verdict_free(&v);
    hf_buf_free(&text);
    hj_history_free(&h);
    hj_history_free(&restored);
    hj_history_free(&rest);
    hj_history_free(&whole);
    return name;
}

/* Record 1 precedes the point, and 5 follows it. Near it, record 2 precedes the commit, which precedes 3 and 4. */
#define AROUND                                                                                                         \
    "0 1 1 send i 1 0 => 0\n20 21 1 send i 2 0 => 1\n22 23 2 end i 1 1 1\n24 27 1 send j 3 0 => 0\n"                   \
    "25 26 4 send i 4 0 => 2\n60 61 1 send j 5 0 => 1\n"
#define RESTORED(i, j) AUDIT "0 " i "\n92 93 3 audit j 0 r:j:" j " r:p: => 0 0"

START_TEST(test_a_restored_copy_is_one_instant)
{
    static const struct {
        const char *name, *lines;
    } all[] = {
        {"", RESTORED("r:i:1 r:o: => 0 0", "")},
        {"", RESTORED("r:i:1,2 r:o:1 => 1 1", "")},
        {"", RESTORED("r:i:1,2 r:o:1 => 1 1", "3")},
        {"", RESTORED("r:i:1,2,4 r:o:1 => 1 1", "")},
        {"lost write", RESTORED("r:i: r:o: => 0 0", "")},
        {"garbage read", RESTORED("r:i:1,2,4 r:o:1 => 1 1", "3,5")},
        {"not one instant", RESTORED("r:i:1 r:o:1 => 1 1", "")},
        {"not one instant", RESTORED("r:i:1,2 r:o: => 0 0", "3")},
    };

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        ck_assert_str_eq(verdict_of_restored("copy", AROUND, all[i].lines), all[i].name);
}
END_TEST

START_TEST(test_a_restored_list_has_what_preceded_the_point)
{
    const char *lines = "0 1 1 txn - a:x:1\n2 3 2 txn - r:x:1\n20 21 1 txn - a:x:2\n22 23 2 txn - r:x:1,2\n"
                        "60 61 1 txn - a:x:3";

    ck_assert_str_eq(verdict_of_restored("append", lines, "90 91 3 txn - r:x:1"), "");
    ck_assert_str_eq(verdict_of_restored("append", lines, "90 91 3 txn - r:x:1,2"), "");
    ck_assert_str_ne(verdict_of_restored("append", lines, "90 91 3 txn - r:x:"), "");
    ck_assert_str_eq(verdict_of_restored("append", lines, "90 91 3 txn - r:x:1,2,3"), "garbage read");
}
END_TEST

void add_copy_tests(Suite *s)
{
    TCase *t = tcase_create("copy");

    tcase_add_test(t, test_good_copies_pass);
    tcase_add_test(t, test_anomalies_of_copies_have_their_names);
    tcase_add_test(t, test_a_restored_copy_is_one_instant);
    tcase_add_test(t, test_a_restored_list_has_what_preceded_the_point);
    suite_add_tcase(s, t);
}
