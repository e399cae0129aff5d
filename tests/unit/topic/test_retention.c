/* test_retention.c: trims, and the leader's duty. A batch with one letter has 69 bytes. */
#include "suites.h"

#include "records/remote.h"
#include "topic/visit.h"

#include <inttypes.h>
#include <stdio.h>

START_TEST(test_trim_into_blocks_and_the_tail)
{
    set_cluster("topic-block-bytes", "100");
    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 250");
    for (int i = 0; i < 9; i++)
        append("%d", i);
    expect("OUTOFRANGE the partition ends at offset 9", "HF.TOPIC TRIM t 0 10");
    for (int i = 0; i <= 9; i++) {
        char wanted[100];

        run("HF.TOPIC TRIM t 0 %d", i);
        snprintf(wanted, sizeof wanted, "[[partition 0 first %d stable 9 end 9 bytes %d]]", i,
                 i == 9 ? 0 : 69 * (9 - i / 2 * 2));
        expect(wanted, "HF.TOPIC OFFSETS t");
        ck_assert_uint_eq(count_segments(), 2 - (unsigned)i / 4);
        ck_assert_uint_eq(strlen(records(i, false)), i == 9 ? 0 : 4 * (9 - (unsigned)i) - 1);
    }
    expect("[[0 9] [1 -1] [3 -1]]", "_topic-trim t 0 3 t 0 -2 t 1 0");
    expect("OK", "HF.TOPIC ALTER t SET cleanup.policy compact");
    expect("[[44 -1]]", "_topic-trim t 0 -1");
}
END_TEST

START_TEST(test_retention_by_the_time_of_the_append)
{
    ck_assert_int_eq(run_duty(), -1);
    expect("OK", "HF.TOPIC CREATE t SET retention.ms 10000 SET segment.bytes %d", _i == 0 ? 14 : 100000);
    ck_assert_int_eq(run_duty(), -1);
    append("a@1");
    fx.now_ms += 4000;
    append("b@99999999999999");
    ck_assert_int_eq(run_duty(), 6100);
    fx.now_ms += 6100;
    ck_assert_int_eq(run_duty(), 4000);
    expect_part("first 1 ", "HF.TOPIC OFFSETS t");
    fx.now_ms += 4000;
    ck_assert_int_eq(run_duty(), -1);
    expect("[[partition 0 first 2 stable 2 end 2 bytes 0]]", "HF.TOPIC OFFSETS t");
    ck_assert_uint_eq(count_segments(), 0);
}
END_TEST

START_TEST(test_retention_by_size_spares_open_transactions)
{
    int64_t p = new_producer();

    expect("OK", "HF.TOPIC CREATE t SET retention.bytes 150 SET segment.bytes 14");
    append("a");
    enlist(p, 0);
    batch((struct by){p, 0, 0, HF_BATCH_TRANSACTIONAL}, "b");
    run("_produce t 0 0 @");
    for (int i = 0; i < 4; i++)
        append("c");
    run_duty();
    expect_part("first 1 stable 1 ", "HF.TOPIC OFFSETS t");
    end_transaction(p, 0, true);
    run_duty();
    ck_assert_str_eq(records(4, false), "4:c 5:c 6:commit"); /* at least retention.bytes remain */
    expect_part("first 4 ", "HF.TOPIC OFFSETS t");
}
END_TEST

START_TEST(test_segments_are_closed_by_time)
{
    expect("OK", "HF.TOPIC CREATE t SET retention.ms -1 SET segment.ms 1000");
    for (unsigned i = 1; i <= 2; i++) {
        append("a");
        ck_assert_int_eq(run_duty(), 1000);
        fx.now_ms += 1000;
        ck_assert_int_eq(run_duty(), -1);
        ck_assert_uint_eq(count_segments(), i);
    }
    ck_assert_str_eq(records(0, false), "0:a 1:a");
}
END_TEST

START_TEST(test_a_late_trim_does_nothing)
{
    expect("OK", "HF.TOPIC CREATE t SET retention.ms 0");
    append("a");
    expect("OK", "_topic-retain 1 1 0 1 0");
    expect("1", "HF.TOPIC TRIM t 0 0");
    append("b");
    expect("OK", "HF.TOPIC ALTER t SET retention.ms -1");
    expect("OK", "_topic-retain 1 1 0 2 0");
    ck_assert_str_eq(records(1, false), "1:b");
    expect("1", "HF.TOPIC DELETE t");
    expect("[0 0]", "HF.PRODUCE t VALUE b");
    expect("OK", "_topic-retain 1 1 0 1 0");
    ck_assert_str_eq(records(0, false), "0:b");
}
END_TEST

START_TEST(test_a_scan_continues_over_several_rounds)
{
    expect("OK", "HF.TOPIC CREATE a PARTITIONS 2100 SET retention.ms 0");
    expect("OK", "HF.TOPIC CREATE gone");
    expect("OK", "HF.TOPIC CREATE t SET retention.ms 0");
    expect("1", "HF.TOPIC DELETE gone");
    for (int i = 2040; i < 2060; i++)
        run("HF.PRODUCE a PARTITION %d VALUE v", i);
    append("a");
    run_duty();
    expect_part(" bytes 0 ", "HF.TOPIC DESCRIBE a");
    expect_part(" bytes 0 ", "HF.TOPIC DESCRIBE t");
}
END_TEST

START_TEST(test_idle_producers_expire)
{
    int64_t idle = new_producer(), busy = new_producer();

    expect("OK", "HF.TOPIC CREATE t SET retention.ms -1");
    ck_assert_int_eq(run_duty(), HF_PRODUCER_IDLE_MS_MAX);
    fx.now_ms += HF_PRODUCER_IDLE_MS_MAX;
    batch((struct by){busy, 0, 0, 0}, "a");
    run("_produce t 0 0 @");
    expect("OK", "_producer-expire %" PRId64 " %lld", busy, EPOCH_MS); /* decided before that append */
    run_duty();
    expect("[[0 0 -1 0]]", "_produce t 0 0 @");
    batch((struct by){idle, 0, 5, 0}, "b");
    expect("[[0 1 -1 0]]", "_produce t 0 0 @");
}
END_TEST

START_TEST(test_the_segments_of_a_trim_count_towards_a_step)
{
    struct hf_reply commands = {0};
    struct hf_visit v = {.store = fx.store,
                         .subject = {.kind = HF_SUBJECT_PARTITION, .name = hf_slice_str("t")},
                         .now_ms = fx.now_ms + 1,
                         .out = &commands};
    unsigned before;

    expect("OK", "HF.TOPIC CREATE t SET retention.ms 0 SET segment.bytes 14");
    for (int i = 0; i < 20; i++)
        append("a");
    before = hf_broker_enter(fx.store);
    hf_topic_visit_retention(&v);
    hf_store_select(fx.store, before);
    ck_assert_uint_ge(v.work, 20);
    hf_reply_free(&commands);
}
END_TEST

/* With _i == 8, the entry drops all. */
START_TEST(test_an_entry_leaves_further_segments_to_the_reaper)
{
    struct hf_buf payload = {0};
    struct hf_reader in;

    entry_begin();
    hf_store_setting_put(fx.store, hf_slice_str("level"), hf_slice_str(_i == 8 ? "8" : "9"));
    entry_end();
    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 14");
    for (int i = 0; i < 2048 + 301; i++)
        append("a");
    hf_buf_put_slice(&payload, hf_slice_str("t"));
    hf_buf_put_u64(&payload, 0);
    hf_buf_put_u64(&payload, 2048 + 300);
    in = hf_reader(hf_buf_slice(&payload));
    entry_begin();
    fx.cx.budget.bytes = 1u << 30;
    hf_command_find_full(hf_slice_str("hf.topic|trim"))->apply(&fx.cx, &in, &(struct hf_reply){.discard = true});
    entry_end();
    ck_assert_str_eq(records(2348, false), "2348:a");
    expect_part("first 2348 stable 2349 end 2349 bytes 69", "HF.TOPIC OFFSETS t");
    ck_assert_uint_eq(count_segments(), _i == 8 ? 1 : 1 + 300);
    entry_begin();
    ck_assert_uint_eq(hf_segments_reap(fx.store, &fx.files, fx.cx.revision, 256), _i == 8 ? 0 : 300);
    ck_assert_uint_eq(hf_segments_reap(fx.store, &fx.files, fx.cx.revision, 256), _i == 8 ? 0 : 44);
    entry_end();
    ck_assert_uint_eq(count_segments(), 1);
    hf_buf_free(&payload);
}
END_TEST

void add_retention_tests(TCase *tc)
{
    tcase_add_test(tc, test_trim_into_blocks_and_the_tail);
    tcase_add_loop_test(tc, test_retention_by_the_time_of_the_append, 0, 2);
    tcase_add_test(tc, test_retention_by_size_spares_open_transactions);
    tcase_add_test(tc, test_segments_are_closed_by_time);
    tcase_add_test(tc, test_a_late_trim_does_nothing);
    tcase_add_test(tc, test_a_scan_continues_over_several_rounds);
    tcase_add_test(tc, test_idle_producers_expire);
    tcase_add_test(tc, test_the_segments_of_a_trim_count_towards_a_step);
    tcase_add_loop_test(tc, test_an_entry_leaves_further_segments_to_the_reaper, 8, 10);
}
