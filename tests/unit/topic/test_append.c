/* test_append.c: appends, idempotent producers, and sealing. */
#include "suites.h"

#include <stdio.h>
#include <stdlib.h>

static const char *offer(int64_t producer, int16_t epoch, int32_t sequence, const char *text)
{
    batch((struct by){producer, epoch, sequence, 0}, "%s", text);
    return run("_produce t 0 0 @");
}

START_TEST(test_produce)
{
    expect("[0 0]", "HF.PRODUCE t VALUE a");
    expect("[0 1]", "HF.PRODUCE t HEADER h x KEY k TIMESTAMP 5 VALUE b");
    expect("[0 2]", "HF.PRODUCE t KEY k TOMBSTONE");
    expect_part("either VALUE or TOMBSTONE", "HF.PRODUCE t KEY k");
    expect_part("either VALUE or TOMBSTONE", "HF.PRODUCE t VALUE v TOMBSTONE");
    ck_assert_str_eq(records(0, true), "0:a 1:k=b 2:k=");
    expect("OK", "HF.TOPIC ALTER t SET cleanup.policy compact SET max.message.bytes 100");
    expect("ERR a record of a compacted topic needs a KEY", "HF.PRODUCE t VALUE v");
    expect_part("max.message.bytes is 100", "HF.PRODUCE t KEY k VALUE %050d", 0);
    expect("[0 3]", "HF.PRODUCE t KEY '' VALUE ''");
    ck_assert_str_eq(offer(0, 0, 0, "v"), "[[87 -1 -1 -1]]");
    expect("[[87 -1 -1 -1]]", "_produce t 0 1 nonsense");
}
END_TEST

/* Java's murmur2 returns -973932308 and -790332482 for these keys. */
START_TEST(test_keys_select_the_partitions_of_the_java_client)
{
    expect("OK", "HF.TOPIC CREATE t PARTITIONS 1000");
    expect("[340 0]", "HF.PRODUCE t KEY 21 VALUE v");
    expect("[166 0]", "HF.PRODUCE t KEY foobar VALUE v");
}
END_TEST

START_TEST(test_append_time)
{
    struct hf_batch_check check;
    struct hf_buf batches = {0};

    expect("OK", "HF.TOPIC CREATE t SET message.timestamp.type LogAppendTime");
    ck_assert_str_eq(offer(0, 0, 0, "a@5"), "[[0 0 1700000000000 0]]");
    run("_fetch 0 0 0 100 t 0 0 100");
    fetched(0, &batches);
    (void)hf_batch_check(hf_buf_slice(&batches), NULL, &check);
    ck_assert_int_eq(check.batch.max_timestamp, EPOCH_MS);
    ck_assert(check.batch.attributes & HF_BATCH_APPEND_TIME);
    hf_buf_free(&batches);
}
END_TEST

START_TEST(test_the_last_five_batches_are_recognized)
{
    int64_t p = new_producer();

    expect("OK", "HF.TOPIC CREATE t");
    ck_assert_str_eq(offer(p, 0, 2, "a b"), "[[45 -1 -1 -1]]"); /* the first batch is missing */
    for (int i = 0; i < 6; i++)
        offer(p, 0, 2 * i, "a b");
    expect("12", "HF.TOPIC TRIM t 0 END");
    expect("OK", "HF.TOPIC ALTER t SET max.message.bytes 1");
    ck_assert_str_eq(offer(p, 0, 2, "a b"), "[[0 2 -1 12]]");
    ck_assert_str_eq(offer(p, 0, 10, "a b"), "[[0 10 -1 12]]");
    ck_assert_str_eq(offer(p, 0, 12, "a"), "[[10 -1 -1 -1]]");
    expect("OK", "HF.TOPIC ALTER t RESET max.message.bytes");
    ck_assert_str_eq(offer(p, 0, 0, "a b"), "[[45 -1 -1 -1]]");
    ck_assert_str_eq(offer(p, 0, 10, "a"), "[[45 -1 -1 -1]]");
    ck_assert_str_eq(offer(p, 0, 13, "a"), "[[45 -1 -1 -1]]");
    ck_assert_str_eq(offer(p, 0, 12, "c"), "[[0 12 -1 12]]");
    ck_assert_str_eq(records(12, false), "12:c");
}
END_TEST

START_TEST(test_epochs)
{
    int64_t p = new_producer();

    expect("OK", "HF.TOPIC CREATE t");
    offer(p, 0, 0, "a");
    ck_assert_str_eq(offer(p, 1, 1, "b"), "[[45 -1 -1 -1]]");
    ck_assert_str_eq(offer(p, 1, 0, "b"), "[[0 1 -1 0]]");
    ck_assert_str_eq(offer(p, 0, 1, "c"), "[[47 -1 -1 -1]]");
    entry_begin();
    hf_producer_fence(&fx.cx, p, 2);
    entry_end();
    ck_assert_str_eq(offer(p, 1, 1, "c"), "[[47 -1 -1 -1]]");
}
END_TEST

START_TEST(test_an_unknown_producer_may_begin_anywhere_and_sequences_wrap)
{
    expect("OK", "HF.TOPIC CREATE t");
    ck_assert_str_eq(offer(7, 0, INT32_MAX - 1, "a b c"), "[[0 0 -1 0]]");
    ck_assert_str_eq(offer(7, 0, 0, "d"), "[[45 -1 -1 -1]]");
    ck_assert_str_eq(offer(7, 0, 1, "d"), "[[0 3 -1 0]]");
}
END_TEST

START_TEST(test_a_transactional_id_gets_a_new_producer_after_its_last_epoch)
{
    long long old = strtoll(run("_txn-init x -1 -1 1000") + 3, NULL, 10), next;
    char *epoch;

    expect("OK", "HF.TOPIC CREATE t");
    for (int i = 1; i < INT16_MAX; i++)
        run("_txn-init x -1 -1 1000");
    expect_part(" 0]", "_txn-add x %lld 32766 t 0", old);
    batch((struct by){old, 32766, 0, HF_BATCH_TRANSACTIONAL}, "a");
    expect_part("[[0 ", "_produce t 0 1 @");
    fx.now_ms += 1000;
    expect("1", "_txn-expire x");
    next = strtoll(run("_txn-init x %lld 32766 1000", old) + 3, &epoch, 10);
    ck_assert_str_eq(epoch, " 0]");
    ck_assert_int_ne(next, old);
    ck_assert_str_eq(records(0, false), "0:a 1:abort");
    ck_assert_str_eq(offer(old, 32766, 1, "b"), "[[47 -1 -1 -1]]");
    expect_part(" 0]", "_txn-add x %lld 0 t 0", next);
}
END_TEST

START_TEST(test_a_producer_outlives_its_topic)
{
    int64_t p = new_producer();

    expect("OK", "HF.TOPIC CREATE t");
    offer(p, 0, 0, "a");
    offer(p, 0, 1, "b");
    expect("1", "HF.TOPIC DELETE t");
    expect("OK", "HF.TOPIC CREATE t");
    ck_assert_str_eq(offer(p, 0, 1, "b"), "[[0 0 -1 0]]");
    ck_assert_str_eq(records(0, false), "0:b");
}
END_TEST

START_TEST(test_a_script_that_fails_leaves_nothing)
{
    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 100");
    append("a");
    expect_part("ERR",
                "EVAL redis.call('HF.PRODUCE','t','VALUE','b');redis.call('HF.PRODUCE','u','VALUE','b');error() 0");
    ck_assert_uint_eq(fx.files.n_blocks, 0);
    expect("[t]", "HF.TOPIC LIST");
    expect("[0 1]", "EVAL redis.call('SET','k','v');return(redis.call('HF.PRODUCE','t','VALUE','c')) 0");
    ck_assert_uint_eq(fx.files.n_blocks, 1);
    expect_part("ERR", "EVAL redis.call('HF.TOPIC','DELETE','t');error() 0");
    ck_assert_str_eq(records(0, false), "0:a 1:c");
    expect_part("not allowed", "EVAL return(redis.call('HF.FETCH','t',0,0)) 0");
}
END_TEST

START_TEST(test_an_entry_seals_a_large_tail_into_several_blocks)
{
    set_cluster("topic-block-bytes", "1kb");
    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 4096");
    expect("(nil)", "EVAL local\tv=('x'):rep(270);for\ti=1,32\tdo\tredis.call('HF.PRODUCE','t','VALUE',v)end 0");
    ck_assert_uint_eq(fx.files.n_blocks, 8);
    ck_assert_uint_eq(count_segments(), 2);
    expect("[[partition 0 first 0 stable 32 end 32 bytes 10880]]", "HF.TOPIC OFFSETS t");
    ck_assert_uint_eq(strlen(records(10, false)), 22 * 274 - 1);
}
END_TEST

/* The batches alternate around the size of a full tail. Level 8 makes the same blocks, at the end of each entry. */
START_TEST(test_a_batch_that_fills_an_empty_tail_is_a_block)
{
    static const int sizes[] = {1000, 1000, 10, 1000, 2000, 500, 500, 1000};
    static const uint32_t n_blocks[] = {1, 2, 2, 3, 4, 4, 5, 6};
    int64_t p = new_producer();

    entry_begin();
    hf_store_setting_put(fx.store, hf_slice_str("level"), hf_slice_str(_i == 0 ? "8" : "9"));
    entry_end();
    set_cluster("topic-block-bytes", "1kb");
    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 3000");
    for (int i = 0; i < 8; i++) {
        char reply[32];

        batch((struct by){p, 0, i, 0}, "%0*d", sizes[i], i);
        snprintf(reply, sizeof reply, "[[0 %d -1 0]]", i);
        expect(reply, "_produce t 0 0 @");
        expect(reply, "_produce t 0 0 @"); /* a repetition stores nothing */
        ck_assert_uint_eq(fx.files.n_blocks, n_blocks[i]);
    }
    ck_assert_uint_eq(count_segments(), 3);
    ck_assert_uint_eq(strlen(records(0, false)), 7010 + 8 * 3 - 1);
    batch((struct by){0}, "%0900d", 0);
    set_cluster("topic-block-bytes", "900");
    expect("[[0 8 -1 0] [0 9 -1 0]]", "_produce t 0 0 @ t 0 0 @");
    ck_assert_uint_eq(fx.files.n_blocks, 8);
    expect_part("first 0 stable 10 end 10", "HF.TOPIC OFFSETS t");
}
END_TEST

START_TEST(test_evenly_loaded_partitions_seal_at_different_times)
{
    set_cluster("topic-block-bytes", "1kb");
    expect("OK", "HF.TOPIC CREATE t PARTITIONS 16");
    batch((struct by){0}, "a"); /* 69 bytes */
    for (int round = 0; round < 15; round++) {
        uint32_t before = fx.files.n_blocks;

        for (int i = 0; i < 16; i++)
            run("_produce t %d 0 @", i);
        ck_assert_uint_le(fx.files.n_blocks - before, round < 7 ? 0 : 4);
    }
    ck_assert_uint_eq(fx.files.n_blocks, 16);
}
END_TEST

START_TEST(test_an_entry_may_delete_the_topic_that_it_has_filled)
{
    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 14");
    expect("1", "EVAL redis.call('HF.PRODUCE','t','VALUE','a');return(redis.call('HF.TOPIC','DELETE','t')) 0");
    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 14");
    expect("1", "EVAL redis.call('HF.PRODUCE','t','VALUE','a');return(redis.call('HF.TOPIC','TRIM','t',0,'END')) 0");
    ck_assert_uint_eq(fx.files.n_blocks, 0);
    append("b");
    ck_assert_uint_eq(fx.files.n_blocks, 1);
}
END_TEST

void add_append_tests(TCase *tc)
{
    tcase_add_test(tc, test_produce);
    tcase_add_test(tc, test_keys_select_the_partitions_of_the_java_client);
    tcase_add_test(tc, test_append_time);
    tcase_add_test(tc, test_the_last_five_batches_are_recognized);
    tcase_add_test(tc, test_epochs);
    tcase_add_test(tc, test_an_unknown_producer_may_begin_anywhere_and_sequences_wrap);
    tcase_add_test(tc, test_a_transactional_id_gets_a_new_producer_after_its_last_epoch);
    tcase_add_test(tc, test_a_producer_outlives_its_topic);
    tcase_add_test(tc, test_a_script_that_fails_leaves_nothing);
    tcase_add_test(tc, test_an_entry_seals_a_large_tail_into_several_blocks);
    tcase_add_loop_test(tc, test_a_batch_that_fills_an_empty_tail_is_a_block, 0, 2);
    tcase_add_test(tc, test_evenly_loaded_partitions_seal_at_different_times);
    tcase_add_test(tc, test_an_entry_may_delete_the_topic_that_it_has_filled);
}
