/* test_admin.c: creating, altering, describing and deleting topics. */
#include "suites.h"

#include <stdio.h>

START_TEST(test_create_describe_and_delete)
{
    expect("OK", "HF.TOPIC CREATE orders PARTITIONS 2 SET retention.ms 1000");
    expect("OK", "HF.TOPIC CREATE Audit");
    expect("TOPICEXISTS topic 'orders' already exists", "HF.TOPIC CREATE orders");
    expect("[Audit orders]", "HF.TOPIC LIST");
    expect_part("partitions 2 bytes 0 settings [cleanup.policy delete ", "HF.TOPIC DESCRIBE orders");
    expect_part("retention.ms 1000 ", "HF.TOPIC DESCRIBE orders");
    expect_part("overrides [retention.ms]]", "HF.TOPIC DESCRIBE orders");
    expect("[[partition 0 first 0 stable 0 end 0 bytes 0]]", "HF.TOPIC OFFSETS Audit");
    expect("1", "HF.TOPIC DELETE orders");
    expect("0", "HF.TOPIC DELETE orders");
    expect("NOTOPIC topic 'orders' does not exist", "HF.TOPIC DESCRIBE orders");
    expect("[[0 ''] [3 topic 'x' does not exist]]", "_topic-delete Audit x");
    expect("[]", "HF.TOPIC LIST");
}
END_TEST

START_TEST(test_names)
{
    static const char *const invalid[] = {"''", ".", "..", "a/b", "a@", "a[", "\xc3\xa4"};

    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        expect_part("ERR invalid topic name", "HF.TOPIC CREATE %s", invalid[i]);
        expect_part("ERR invalid topic name", "HF.PRODUCE %s VALUE v", invalid[i]);
        expect_part("[1 [[17 ", "_metadata NAMES %s", invalid[i]);
    }
    expect_part("ERR invalid topic name", "HF.TOPIC CREATE %0250d", 0);
    expect("[0 0]", "HF.PRODUCE %0249d VALUE v", 0);
    expect("OK", "HF.TOPIC CREATE ...aZ9_-");
}
END_TEST

START_TEST(test_partitions_only_increase)
{
    expect("OK", "HF.TOPIC CREATE t PARTITIONS 2");
    expect_part("can only increase", "HF.TOPIC ALTER t PARTITIONS 1");
    expect_part("[[37 ", "_topic-grow 0 t 2");
    expect_part("[[37 ", "_topic-grow 0 t 10001");
    expect_part("[[37 ", "_topic-create 0 u 0 0");
    expect("[[0 '']]", "_topic-grow 1 t 4");
    expect("NOTOPIC topic 't' has the partitions 0 to 1, not 2", "HF.PRODUCE t PARTITION 2 VALUE v");
    expect("[[0 '']]", "_topic-grow 0 t 3");
    expect("[2 0]", "HF.PRODUCE t PARTITION 2 VALUE v");
}
END_TEST

START_TEST(test_an_invalid_setting_changes_nothing)
{
    static const char *const invalid[] = {"nonsense 1",
                                          "retention.ms -2",
                                          "retention.ms 1h",
                                          "cleanup.policy compact,",
                                          "compression.type gzip",
                                          "segment.bytes 2147483648",
                                          "min.cleanable.dirty.ratio 1.1",
                                          "min.cleanable.dirty.ratio .",
                                          "message.timestamp.after.max.ms 5",
                                          "unclean.leader.election.enable true",
                                          "min.compaction.lag.ms 2 SET max.compaction.lag.ms 1"};

    expect("OK", "HF.TOPIC CREATE t");
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        expect_part("ERR ", "HF.TOPIC ALTER t PARTITIONS 2 SET segment.ms 5 SET %s", invalid[i]);
        expect_part("ERR ", "HF.TOPIC CREATE u SET %s", invalid[i]);
    }
    expect_part("[[40 ", "_topic-create 0 u 1 1 nonsense 1");
    expect_part("[[0 '' ", "_topic-create 1 u 1 1 retention.ms 1");
    expect("[t]", "HF.TOPIC LIST");
    expect_part("partitions 1 ", "HF.TOPIC DESCRIBE t");
    expect_part("overrides []", "HF.TOPIC DESCRIBE t");
}
END_TEST

START_TEST(test_operations_on_settings)
{
    expect("OK", "HF.TOPIC CREATE t SET min.cleanable.dirty.ratio 1.0E-4 SET preallocate TRUE");
    expect("[[0 '']]", "_topic-alter 0 t 1 2 cleanup.policy compact");
    expect_part("[cleanup.policy compact,delete 0 7 ", "_topic-settings t");
    expect("[[0 '']]", "_topic-alter 0 t 1 3 cleanup.policy delete");
    expect_part("[cleanup.policy compact 0 7 ", "_topic-settings t");
    expect_part("[[40 ", "_topic-alter 0 t 1 3 cleanup.policy compact");
    expect_part("[[40 ", "_topic-alter 0 t 1 2 retention.ms 5");
    expect("OK", "HF.TOPIC ALTER t RESET cleanup.policy");
    expect_part("[cleanup.policy delete 1 7 ", "_topic-settings t");
    expect("[[3 []]]", "_topic-settings u");
}
END_TEST

START_TEST(test_creation_by_first_use)
{
    set_cluster("topic-partitions", "3");
    expect_part(" 3]]]", "_topic-ensure a");
    expect("[2 0]", "HF.PRODUCE b PARTITION 2 VALUE v");
    expect_part("NOTOPIC", "HF.PRODUCE c PARTITION 3 VALUE v");
    set_cluster("topic-auto-create", "no");
    expect_part("[0 [[3 c ", "_topic-ensure c");
    expect_part("NOTOPIC", "HF.PRODUCE c VALUE v");
    batch((struct by){0}, "v");
    expect("[[3 -1 -1 -1] [3 -1 -1 -1] [0 0 -1 0]]", "_produce c 0 0 @ a -1 0 @ a 2 0 @");
    expect("[a b]", "HF.TOPIC LIST");
}
END_TEST

static void raise_level(void)
{
    entry_begin();
    hf_store_setting_put(fx.store, hf_slice_str("level"), hf_slice_str("6"));
    entry_end();
}

START_TEST(test_further_settings_need_level_6)
{
    static const char *const further[] = {"compression.type lz4",
                                          "compression.zstd.level -7",
                                          "cleanup.policy ''",
                                          "retention.bytes -2",
                                          "leader.replication.throttled.replicas 0:1,1:2",
                                          "message.timestamp.difference.max.ms 5",
                                          "remote.log.copy.disable true",
                                          "unclean.leader.election.enable true"};

    expect("OK", "HF.TOPIC CREATE t");
    for (size_t i = 0; i < sizeof further / sizeof further[0]; i++)
        expect_part("ERR ", "HF.TOPIC ALTER t SET %s", further[i]);
    expect("ERR invalid value 'lz4' for compression.type (allowed: producer). Batches keep the producer's compression.",
           "HF.TOPIC ALTER t SET compression.type lz4");
    expect("ERR unknown topic setting 'remote.copy.lag.ms'", "HF.TOPIC ALTER t RESET remote.copy.lag.ms");
    expect_part("needs a tier", "HF.TOPIC ALTER t SET remote.storage.enable true");
    expect("[0 0]", "HF.PRODUCE __consumer_offsets VALUE v");
    raise_level();
    for (size_t i = 0; i < sizeof further / sizeof further[0]; i++) {
        expect("OK", "HF.TOPIC ALTER t SET %s", further[i]);
        expect_part(further[i], "HF.TOPIC DESCRIBE t");
    }
    expect("OK", "HF.TOPIC ALTER t RESET * RESET nonsense SET retention.ms -1");
    expect_part("overrides [retention.ms]]", "HF.TOPIC DESCRIBE t");
    expect_part("ERR unknown topic setting", "HF.TOPIC ALTER t SET nonsense 1");
    expect_part("ERR invalid value", "HF.TOPIC ALTER t SET compression.type brotli");
    expect("OK", "HF.TOPIC ALTER t SET remote.storage.enable true");
    expect("[0 1]", "HF.PRODUCE __consumer_offsets VALUE v");
    expect_part("NOTOPIC", "HF.PRODUCE __transaction_state VALUE v");
    expect_part("[1 [[3 __cluster_metadata ", "_topic-ensure __cluster_metadata");
    expect("[__consumer_offsets t]", "HF.TOPIC LIST");
}
END_TEST

START_TEST(test_limits_of_timestamps)
{
    long long now = fx.now_ms;

    raise_level();
    expect("OK", "HF.TOPIC CREATE t SET message.timestamp.difference.max.ms 90000 "
                 "SET message.timestamp.after.max.ms 10000");
    expect("[0 0]", "HF.PRODUCE t TIMESTAMP %lld VALUE v", now - 80000);
    expect("[0 1]", "HF.PRODUCE t TIMESTAMP %lld VALUE v", now + 10000);
    expect_part("ERR the timestamp", "HF.PRODUCE t TIMESTAMP %lld VALUE v", now - 90001);
    expect_part("ERR the timestamp", "HF.PRODUCE t TIMESTAMP %lld VALUE v", now + 20000);
    expect("OK", "HF.TOPIC ALTER t SET message.timestamp.type LogAppendTime");
    expect("[0 2]", "HF.PRODUCE t TIMESTAMP 1 VALUE v");
    expect("OK", "HF.TOPIC ALTER t RESET *");
    expect("[0 3]", "HF.PRODUCE t TIMESTAMP 1 VALUE v");
}
END_TEST

START_TEST(test_a_topic_keeps_the_defaults_of_its_creation)
{
    raise_level();
    expect("OK", "HF.TOPIC CREATE first");
    expect("[[0 '']]", "_broker-alter 0 '' 3 0 log.retention.ms -1 0 log.retention.hours 1 0 message.max.bytes 100");
    expect("OK", "HF.TOPIC CREATE second");
    expect("OK", "HF.TOPIC CREATE own SET retention.ms 5");
    expect_part("retention.ms -1 ", "HF.TOPIC DESCRIBE first");
    expect_part("max.message.bytes 1048588 ", "HF.TOPIC DESCRIBE first");
    expect_part("retention.ms 5 ", "HF.TOPIC DESCRIBE own");
    expect_part("max.message.bytes is 100", "HF.PRODUCE second VALUE %0100d", 0);

    expect("[[0 '']]", "_broker-alter 0 1 2 0 log.retention.minutes 1 2 log.cleanup.policy compact");
    expect("OK", "HF.TOPIC ALTER second RESET * RESET retention.ms");
    expect("OK", "HF.TOPIC ALTER own RESET retention.ms");
    expect_part("retention.ms 604800000 ", "HF.TOPIC DESCRIBE first");
    expect_part("retention.ms -1 ", "HF.TOPIC DESCRIBE second");
    expect_part("cleanup.policy delete ", "HF.TOPIC DESCRIBE second");
    expect_part("overrides []", "HF.TOPIC DESCRIBE second");
    expect_part("retention.ms 60000 ", "HF.TOPIC DESCRIBE own");
    expect_part("needs a KEY", "HF.PRODUCE third VALUE v");
    expect("[first own second]", "HF.TOPIC LIST");

    expect_part("[[40 ", "_broker-alter 0 1 2 0 num.partitions 2 0 log.retention.hours 9223372036854775807");
    expect("[[0 '']]", "_broker-alter 1 1 1 0 num.partitions 2");
    expect_part("[num.partitions 1 1 ", "_broker-settings 1");
}
END_TEST

/* A topic stores the text of a default, so its own parser must accept all that the cluster's does. */
START_TEST(test_the_defaults_fit_the_settings_of_topics)
{
    raise_level();
    expect("OK", "HF.TOPIC CREATE t");
    for (const struct hf_default *d = hf_defaults; d < hf_defaults + HF_DEFAULTS; d++) {
        char part[100];

        if (d->setting == NULL)
            continue;
        snprintf(part, sizeof part, "[%s %s 1 ", d->setting, d->value);
        expect_part(part, "_topic-settings t");
        if (d->choices == NULL) {
            expect("OK", "HF.TOPIC ALTER t RESET * SET %s %lld", d->setting, (long long)d->min);
            expect("OK", "HF.TOPIC ALTER t SET %s %lld", d->setting, (long long)d->max);
        }
        expect("OK", "HF.TOPIC ALTER t RESET *");
    }
}
END_TEST

static const char *name_by_uuid(const uint8_t *uuid)
{
    struct hf_slice words[] = {hf_slice_str("_metadata"), hf_slice_str("UUIDS"), hf_slice(uuid, HF_TOPIC_UUID_BYTES)};
    struct hf_slice reply = run_words(&(struct hf_args){words, 3});

    return hf_load_u64(reply.ptr + 25) == HF_KAFKA_UNKNOWN_TOPIC_ID ? "" : reply.ptr[38] == 't' ? "t" : "?";
}

START_TEST(test_a_topic_that_is_created_again_is_new)
{
    uint8_t uuid[HF_TOPIC_UUID_BYTES];
    uint64_t n_rows;

    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 100");
    for (int i = 0; i < 5; i++)
        append("v");
    run("_metadata ALL");
    memcpy(uuid, fx.reply.buf.data + fx.reply.buf.len - 9 - sizeof uuid, sizeof uuid);
    ck_assert_str_eq(name_by_uuid(uuid), "t");
    ck_assert_uint_eq(count_segments(), 2);
    expect("1", "HF.TOPIC DELETE t");
    ck_assert_uint_eq(count_segments(), 0);
    hf_store_select(fx.store, HF_DATABASE_BROKER);
    n_rows = hf_store_count(fx.store);
    hf_store_select(fx.store, 0);
    ck_assert_uint_eq(n_rows, 2); /* the counters of topics and of segments */
    expect("[0 0]", "HF.PRODUCE t VALUE new");
    ck_assert_str_eq(name_by_uuid(uuid), "");
    ck_assert_str_eq(records(0, false), "0:new");
}
END_TEST

START_TEST(test_the_size_of_a_change_is_limited)
{
    enum { N = 10001 };
    static struct hf_slice words[2 + 3 * N];
    static const char *const topic[] = {"t", "0", "0"}, *const setting[] = {"SET", "segment.ms", "1"};
    struct hf_slice reply;

    words[0] = hf_slice_str("_topic-create");
    words[1] = hf_slice_str("0");
    for (int i = 0; i < 3 * N; i++)
        words[2 + i] = hf_slice_str(topic[i % 3]);
    reply = run_words(&(struct hf_args){words, 2 + 3 * N});
    ck_assert_ptr_nonnull(memmem(reply.ptr + reply.len - 100, 100, "at most 10000 topics", 20));
    words[0] = hf_slice_str("HF.TOPIC");
    words[1] = hf_slice_str("CREATE");
    for (int i = 0; i < 3 * 1001; i++)
        words[3 + i] = hf_slice_str(setting[i % 3]);
    ck_assert_int_eq(run_words(&(struct hf_args){words, 3 + 3 * 1001}).ptr[0], HF_REPLY_ERROR);
    ck_assert_int_eq(run_words(&(struct hf_args){words, 3 + 3 * 1000}).ptr[0], HF_REPLY_STATUS);
}
END_TEST

START_TEST(test_malformed_words)
{
    static const char *const lines[] = {
        "_topic-create 2",    "_topic-create 0 t", "_topic-create 0 t 1 1 a", "_topic-alter 0 t 1 9 a b",
        "_topic-grow 0 t x",  "_topic-trim t 0",   "_produce t 0 2 x",        "_metadata SOME",
        "_fetch 0 0 0 0 t",   "_offsets 0 t 0",    "HF.TOPIC CREATE t SET a", "HF.PRODUCE t KEY",
        "HF.FETCH t COUNT 1", "HF.FETCH t 0 0 1"};

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++)
        expect("ERR syntax error", "%s", lines[i]);
}
END_TEST

void add_admin_tests(TCase *tc)
{
    tcase_add_test(tc, test_create_describe_and_delete);
    tcase_add_test(tc, test_names);
    tcase_add_test(tc, test_partitions_only_increase);
    tcase_add_test(tc, test_an_invalid_setting_changes_nothing);
    tcase_add_test(tc, test_operations_on_settings);
    tcase_add_test(tc, test_creation_by_first_use);
    tcase_add_test(tc, test_further_settings_need_level_6);
    tcase_add_test(tc, test_limits_of_timestamps);
    tcase_add_test(tc, test_a_topic_keeps_the_defaults_of_its_creation);
    tcase_add_test(tc, test_the_defaults_fit_the_settings_of_topics);
    tcase_add_test(tc, test_a_topic_that_is_created_again_is_new);
    tcase_add_test(tc, test_the_size_of_a_change_is_limited);
    tcase_add_test(tc, test_malformed_words);
}
