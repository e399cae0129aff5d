/* test_fetch.c: fetches, searches by time, and what they show of transactions. */
#include "suites.h"

#include <inttypes.h>

static unsigned count_batches(uint32_t partition)
{
    struct hf_buf batches = {0};
    struct hf_batch b;
    unsigned n = 0;

    fetched(partition, &batches);
    for (struct hf_slice rest = hf_buf_slice(&batches); hf_batch_next(&rest, &b);)
        n++;
    hf_buf_free(&batches);
    return n;
}

static enum hf_kafka_error error_of(uint32_t partition)
{
    struct hf_buf batches = {0};
    enum hf_kafka_error error = fetched(partition, &batches).error;

    hf_buf_free(&batches);
    return error;
}

START_TEST(test_range_and_limits)
{
    expect("OK", "HF.TOPIC CREATE t PARTITIONS 2");
    for (int i = 0; i < 3; i++) {
        append("a b"); /* 77 bytes */
        run("_produce t 1 0 @");
    }
    expect("1", "HF.TOPIC TRIM t 0 1");
    run("_fetch 0 0 0 1000 t 0 0 1000 t 0 7 1000 t 2 0 1000 u 0 0 1000 t 0 6 1000 t 0 3 1000");
    for (uint32_t i = 0; i < 6; i++)
        ck_assert_int_eq(error_of(i), ((int[]){1, 1, 3, 3, 0, 0})[i]);
    ck_assert_uint_eq(count_batches(4), 0);
    ck_assert_uint_eq(count_batches(5), 2);
    run("_fetch 0 0 0 0 t 0 6 0 t 1 0 0 t 0 1 0"); /* only the first batch exceeds the limits */
    ck_assert_uint_eq(count_batches(1), 1);
    ck_assert_uint_eq(count_batches(2), 0);
    run("_fetch 0 0 0 240 t 0 1 160 t 1 0 160");
    ck_assert_uint_eq(count_batches(0), 2);
    ck_assert_uint_eq(count_batches(1), 1);
    run("_offsets 0 t 0 -1 t 0 5 t 1 5 t 0 -3 t 0 -2 t 2 5 t 1 -4");
    for (uint32_t i = 0; i < 7; i++)
        ck_assert_int_eq(error_of(i), ((int[]){0, 0, 0, 42, 0, 3, 35})[i]);
    expect_part("OUTOFRANGE partition 0 begins at offset 1 and ends at 6", "HF.FETCH t 1 0 0 0");
    run("HF.FETCH t 0 FIRST 1 END 1 0 COUNT 2");
    ck_assert_uint_eq(count_batches(0), 2);
    ck_assert_uint_eq(count_batches(1), 0);
    ck_assert_uint_eq(count_batches(2), 1);
}
END_TEST

START_TEST(test_a_fetch_ends_with_a_whole_block)
{
    set_cluster("topic-block-bytes", "200");
    expect("OK", "HF.TOPIC CREATE t");
    for (int i = 0; i < 9; i++)
        append("a"); /* three batches and 207 bytes in each block */
    run("_fetch 0 0 0 1000 t 0 0 600");
    ck_assert_uint_eq(count_batches(0), 6);
    run("_fetch 0 0 0 1000 t 0 8 100 t 0 0 100");
    ck_assert_uint_eq(count_batches(1), 3);
}
END_TEST

static bool is_reported(const char *topic, uint32_t partition)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&fx.feed.records));
    struct hf_feed_record r;
    struct hf_slice name;
    uint64_t index = 0;
    uint32_t n;

    while (hf_feed_next(&in, &index, &r))
        if (r.kind == HF_FEED_BROKER && hf_partition_of_feed_name(r.name, &name, &n) && n == partition &&
            hf_slice_eq(name, hf_slice_str(topic)))
            return true;
    return false;
}

START_TEST(test_waiting)
{
    static const char waits[] = "push[p\\x00\\x00\\x00\\x00t]";

    expect("OK", "HF.TOPIC CREATE t");
    fx.may_wait = true;
    expect(waits, "_fetch 0 500 1 1000 t 0 0 1000");
    append("a b");
    ck_assert(is_reported("t", 0));
    expect(waits, "_fetch 0 500 78 1000 t 0 0 1000");
    run("_fetch 0 500 77 1000 t 0 0 1000");
    ck_assert_uint_eq(count_batches(0), 1);
    append("a b");
    run("_fetch 0 500 500 1000 t 0 0 100"); /* waiting would not add anything */
    ck_assert_uint_eq(count_batches(0), 1);
    run("_fetch 0 500 1 1000 t 0 4 1000 t 0 5 1000");
    ck_assert_int_eq(error_of(1), HF_KAFKA_OFFSET_OUT_OF_RANGE);
    expect("push[p\\x00\\x00\\x00\\x00t 3 4]", "HF.FETCH t 0 END BLOCK 0");
    expect("1", "HF.TOPIC DELETE t");
    ck_assert(is_reported("t", 0));
}
END_TEST

static const char *in_transaction(int64_t producer, int16_t epoch, int32_t sequence, const char *text)
{
    batch((struct by){producer, epoch, sequence, HF_BATCH_TRANSACTIONAL}, "%s", text);
    return run("_produce t 0 0 @");
}

START_TEST(test_transactions)
{
    int64_t p = new_producer(), q = new_producer();

    expect("OK", "HF.TOPIC CREATE t SET segment.bytes %d", _i == 0 ? 100000 : 150);
    ck_assert_str_eq(in_transaction(p, 0, 0, "early"), "[[48 -1 -1 -1]]");
    append("a");
    enlist(p, 0);
    enlist(q, 0);
    in_transaction(p, 0, 0, "p1");
    in_transaction(q, 0, 0, "q1");
    append("b");
    in_transaction(p, 0, 1, "p2");
    ck_assert_str_eq(records(0, true), "0:a");
    end_transaction(q, 0, true);
    expect_part("stable 1 end 6", "HF.TOPIC OFFSETS t");
    end_transaction(p, 0, false);
    ck_assert(is_reported("t", 0));
    ck_assert_str_eq(in_transaction(p, 0, 2, "late"), "[[48 -1 -1 -1]]");
    enlist(p, 0);
    in_transaction(p, 0, 2, "p3");
    end_transaction(p, 0, true);
    enlist(q, 0);
    end_transaction(q, 0, false); /* needs no marker */
    ck_assert_str_eq(records(0, false), "0:a 1:p1 2:q1 3:b 4:p2 5:commit 6:abort 7:p3 8:commit");
    ck_assert_str_eq(records(0, true), "0:a 2:q1 3:b 7:p3");
    ck_assert_str_eq(records(3, true), "3:b 7:p3");
    run("HF.FETCH t 0 5 COUNT 1"); /* markers do not count */
    ck_assert_uint_ge(count_batches(0), 3);
    expect("4", "HF.TOPIC TRIM t 0 4");
    ck_assert_str_eq(records(4, true), "7:p3");
    ck_assert_str_eq(records(7, true), "7:p3");
}
END_TEST

/* Applies the rule of struct hf_fetched to the reply of _offsets. */
static int64_t seek(int64_t time)
{
    int64_t offset = -1, wanted = time == HF_TIME_GREATEST ? 0 : time;
    struct hf_buf batches = {0};
    struct hf_batch_reader reader;
    struct hf_fetched f;
    struct hf_record r;
    struct hf_batch b;

    run("_offsets 0 t 0 %" PRId64, time);
    f = fetched(0, &batches);
    ck_assert_uint_lt(batches.len, 1000);
    for (struct hf_slice rest = hf_buf_slice(&batches); hf_batch_next(&rest, &b);) {
        for (hf_batch_open(&reader, &b, NULL); hf_batch_read(&reader, &r);) {
            if (r.offset >= f.from && r.timestamp >= wanted && (offset < 0 || time == HF_TIME_GREATEST)) {
                offset = r.offset;
                wanted = r.timestamp + 1;
            }
        }
    }
    hf_buf_free(&batches);
    return offset;
}

START_TEST(test_search_by_timestamps_that_rise_and_fall)
{
    enum { N = 120 };
    struct hf_prng prng;
    int64_t times[N];

    set_cluster("topic-block-bytes", "200");
    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 600");
    ck_assert_int_eq(seek(HF_TIME_GREATEST), -1);
    hf_prng_seed(&prng, (uint64_t)_i);
    for (int i = 0; i < N; i++)
        times[i] = (int64_t)hf_prng_below(&prng, 40) + (_i == 0 ? i / 2 : (N - i) / 2);
    for (int i = 0; i < N; i += 2)
        append("a@%" PRId64 " b@%" PRId64, times[i], times[i + 1]);
    for (int first = 0; first < N; first += 13) {
        int greatest = first;

        run("HF.TOPIC TRIM t 0 %d", first);
        for (int64_t time = 0; time < 105; time += 8) {
            int i = first;

            while (i < N && times[i] < time)
                i++;
            ck_assert_int_eq(seek(time), i < N ? i : -1);
        }
        for (int i = first; i < N; i++)
            greatest = times[i] > times[greatest] ? i : greatest;
        ck_assert_int_eq(seek(HF_TIME_GREATEST), greatest);
    }
}
END_TEST

void add_fetch_tests(TCase *tc)
{
    tcase_add_test(tc, test_range_and_limits);
    tcase_add_test(tc, test_a_fetch_ends_with_a_whole_block);
    tcase_add_test(tc, test_waiting);
    tcase_add_loop_test(tc, test_transactions, 0, 2);
    tcase_add_loop_test(tc, test_search_by_timestamps_that_rise_and_fall, 0, 2);
}
