/* test_report.c: the messages between the archivers of several shards. */
#include "archiver/report.h"
#include "base/util.h"

#include <check.h>

#define HISTORY "00112233445566778899aabbccddeeff"

static const struct report report = {
    .applied_index = 7, .n_lost = 3, .replay_bytes = 4, .history = HISTORY, .error = "full"};
static const struct hf_archiver_summary summary = {
    .serial = 9,
    .obstacle = "slow",
    .n_shards = 2,
    .shards = {{.history = HISTORY},
               {.history = HISTORY, .condition = HF_ARCHIVER_LAGGING, .kept_index = 5, .replay_bytes = 6}}};

static bool read_report(struct hf_slice bytes, struct report *out)
{
    struct hf_reader in = hf_reader(bytes);

    return archiver_report_read(&in, out);
}

static bool read_summary(struct hf_slice bytes, struct hf_archiver_summary *out)
{
    struct hf_reader in = hf_reader(bytes);

    return archiver_summary_read(&in, out);
}

START_TEST(only_whole_messages_are_read)
{
    struct hf_archiver_summary s;
    struct hf_buf a = {0}, b = {0};
    struct report r;

    archiver_report_put(&a, &report);
    archiver_summary_put(&b, &summary);
    for (size_t n = 0; n < a.len; n++)
        ck_assert(!read_report(hf_slice(a.data, n), &r));
    for (size_t n = 0; n < b.len; n++)
        ck_assert(!read_summary(hf_slice(b.data, n), &s));
    hf_buf_put_u64(&a, 1); /* a field of a later release */
    hf_buf_put_u64(&b, 1);
    ck_assert(read_report(hf_buf_slice(&a), &r) && read_summary(hf_buf_slice(&b), &s));
    ck_assert(r.applied_index == 7 && r.n_lost == 3 && strcmp(r.error, "full") == 0 && strcmp(r.history, HISTORY) == 0);
    ck_assert(s.serial == 9 && s.n_shards == 2 && s.shards[1].kept_index == 5 && strcmp(s.obstacle, "slow") == 0);
    ck_assert(r.replay_bytes == 4 && s.shards[0].replay_bytes == 0 && s.shards[1].replay_bytes == 6);
    hf_buf_free(&a);
    hf_buf_free(&b);
}
END_TEST

START_TEST(garbage_is_refused_or_well_formed)
{
    struct hf_buf bytes = {0};
    struct hf_prng prng;

    hf_prng_seed(&prng, 1);
    for (int i = 0; i < 10000; i++) {
        struct hf_archiver_summary s;
        struct report r;

        bytes.len = 0;
        if (i % 2)
            archiver_report_put(&bytes, &report);
        else
            archiver_summary_put(&bytes, &summary);
        for (int k = 0; k <= i % 3; k++)
            bytes.data[hf_prng_below(&prng, bytes.len)] = (uint8_t)hf_prng_next(&prng);
        if (read_report(hf_buf_slice(&bytes), &r))
            ck_assert(hf_archive_is_history(hf_slice_str(r.history)));
        if (!read_summary(hf_buf_slice(&bytes), &s))
            continue;
        ck_assert_uint_le(s.n_shards, HF_ARCHIVE_SHARDS_MAX);
        for (uint64_t id = 0; id < s.n_shards; id++)
            ck_assert_uint_lt(s.shards[id].condition, HF_ARCHIVER_CONDITIONS);
    }
    hf_buf_free(&bytes);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("report");
    SRunner *runner = srunner_create(suite);
    TCase *c = tcase_create("report");
    int failed;

    tcase_add_test(c, only_whole_messages_are_read);
    tcase_add_test(c, garbage_is_refused_or_well_formed);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
