/* test_consumers.c: groups of the consumer protocol, through their commands. Every test ends by replaying its log on
 * other stores. Topics are named by one letter, and "a0 a1" is a set of partitions. */
#include "../command/harness.h"

#include "group/beat.h"
#include "group/state.h"
#include "group/visit.h"
#include "topic/topic.h"
#include "unit/topic/visits.h"

#include <check.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define WORDS_MAX 64

static struct harness h;
static struct hf_buf text;
static uint64_t topic_ids[128], n_topics;

/* ---- commands ------------------------------------------------------------------------------------ */

static void put_value(struct hf_reader *in)
{
    uint8_t tag = hf_read_u8(in);

    if (tag == HF_REPLY_INT) {
        hf_buf_printf(&text, "%lld", (long long)hf_read_u64(in));
    } else if (tag == HF_REPLY_ARRAY || tag == HF_REPLY_MAP) {
        hf_buf_put_u8(&text, '[');
        for (uint32_t n = hf_read_u32(in) * (tag == HF_REPLY_MAP ? 2 : 1); n > 0; n--) {
            put_value(in);
            hf_buf_put(&text, " ", n > 1);
        }
        hf_buf_put_u8(&text, ']');
    } else if (tag != HF_REPLY_NULL) {
        struct hf_slice bytes = hf_read_slice(in);

        hf_buf_printf(&text, "%.*s", (int)bytes.len, (const char *)bytes.ptr);
    }
}

static const char *finish_text(void)
{
    hf_buf_put_u8(&text, 0);
    return (const char *)text.data;
}

/* Words are separated by spaces; '' is the empty word, and @ stands for `binary`. */
static struct hf_reader run(char *line, struct hf_slice binary)
{
    struct hf_slice words[WORDS_MAX];
    struct hf_args args = {words, 0};

    for (const char *word; (word = strsep(&line, " "));)
        if (word[0] != 0)
            words[args.n++] = word[0] == '@' ? binary : hf_slice_str(word[0] == '\'' ? "" : word);
    h.seed++;
    text.len = 0;
    return hf_reader(harness_run(&h, &args));
}

__attribute__((format(printf, 1, 2))) static const char *ask(const char *format, ...)
{
    struct hf_reader reply;
    char line[2000];
    va_list list;

    va_start(list, format);
    vsnprintf(line, sizeof line, format, list);
    va_end(list);
    reply = run(line, hf_slice(NULL, 0));
    put_value(&reply);
    return finish_text();
}

#define IS(wanted, actual) ck_assert_str_eq(actual, wanted)
#define HAS(part, actual)  ck_assert_msg(strstr(actual, part), "%s", (const char *)text.data)

static void create(char name, int n_partitions)
{
    IS("OK", ask("HF.TOPIC CREATE %c PARTITIONS %d", name, n_partitions));
    topic_ids[(int)name] = ++n_topics;
}

/* Advances the clock and does what the leader's duty would. */
static void pass(int64_t ms)
{
    struct hf_reply ticks = {0};

    h.clock_ms += ms;
    (void)visit_all(h.store, h.clock_ms, hf_group_list, hf_group_visit_timeouts, &ticks);
    if (ticks.buf.len != 0)
        IS("OK", ask("_group-tick %lld g", HF_GROUP_RETENTION_MS_DEFAULT));
    hf_reply_free(&ticks);
}

/* ---- heartbeats ---------------------------------------------------------------------------------- */

/* NULL is null in the request. */
struct request {
    const char *member;
    int epoch;
    const char *owned, *topics, *pattern, *instance, *assignor;
    char denied; /* a topic that the member may not read */
};

static int64_t next_int(struct hf_reader *in)
{
    ck_assert_int_eq(hf_read_u8(in), HF_REPLY_INT);
    return (int64_t)hf_read_u64(in);
}

static struct hf_slice next_bulk(struct hf_reader *in)
{
    ck_assert_int_eq(hf_read_u8(in), HF_REPLY_BULK);
    return hf_read_slice(in);
}

static uint32_t next_array(struct hf_reader *in)
{
    ck_assert_int_eq(hf_read_u8(in), HF_REPLY_ARRAY);
    return hf_read_u32(in);
}

/* Leaves "error N" or "epoch: partitions" in the text. */
static struct hf_reader submit(const char *name, const struct request *r, unsigned flags, const char *rest)
{
    struct hf_buf owned = {0};
    struct hf_reader in;
    int64_t error, epoch;
    char line[1000];

    for (const char *at = r->owned; at && *at; at += at[2] ? 3 : 2)
        hf_buf_put_u64(&owned, topic_ids[(int)at[0]] << 16 | (uint64_t)(at[1] - '0'));
    snprintf(line, sizeof line, "%s g %s %s %d %u %d c h '' %s @ %s", name, r->member, r->instance ? r->instance : "''",
             r->epoch, flags | (r->owned ? HF_BEAT_HAS_OWNED : 0), r->epoch == 0 ? 60000 : -1,
             r->assignor ? r->assignor : "''", rest);
    in = run(line, hf_buf_slice(&owned));
    hf_buf_free(&owned);
    (void)next_array(&in);
    error = next_int(&in);
    (void)next_bulk(&in);
    (void)next_bulk(&in);
    epoch = next_int(&in);
    (void)next_int(&in);
    if (error != 0)
        hf_buf_printf(&text, "error %d", (int)error);
    else
        hf_buf_printf(&text, "%d:", (int)epoch);
    for (uint32_t n = next_array(&in); n > 0 && next_array(&in) == 3; n--) {
        char topic;

        (void)next_bulk(&in);
        topic = (char)next_bulk(&in).ptr[0];
        for (uint32_t k = next_array(&in); k > 0; k--)
            hf_buf_printf(&text, " %c%d", topic, (int)next_int(&in));
    }
    return in;
}

/* Does what the Kafka front does. */
static const char *beat(struct request r)
{
    struct hf_buf rest = {0};
    struct hf_slice pattern;
    struct hf_reader in;
    int64_t needs;

    hf_buf_printf(&rest, "%s 0", r.pattern ? r.pattern : "''");
    for (const char *topic = r.topics; topic && *topic; topic++)
        hf_buf_printf(&rest, " %c 1", *topic);
    hf_buf_put_u8(&rest, 0);
    in = submit("_group-examine", &r, (r.topics ? HF_BEAT_HAS_TOPICS : 0u) | (r.pattern ? HF_BEAT_HAS_PATTERN : 0u),
                (const char *)rest.data);
    needs = next_int(&in);
    pattern = next_bulk(&in);
    rest.len = 0;
    hf_buf_printf(&rest, "%.*s%s %d", (int)pattern.len, (const char *)pattern.ptr, pattern.len ? "" : "''",
                  (int)next_int(&in));
    for (uint32_t n = next_array(&in); n > 0 && next_array(&in) == 2; n--) {
        char topic = (char)next_bulk(&in).ptr[0];
        int64_t kind = next_int(&in), now = (kind & ~HF_BEAT_DENIED) | (topic == r.denied ? HF_BEAT_DENIED : 0);

        needs |= now != kind ? HF_BEAT_NEEDS_TOPICS : 0;
        hf_buf_printf(&rest, " %c %d", topic, (int)now);
    }
    hf_buf_put_u8(&rest, 0);
    if (needs != 0)
        (void)submit("_group-beat", &r, needs & HF_BEAT_NEEDS_TOPICS ? HF_BEAT_HAS_TOPICS : 0, (const char *)rest.data);
    hf_buf_free(&rest);
    return finish_text();
}

#define BEAT(...) beat((struct request){.member = __VA_ARGS__})

static void setup(void)
{
    harness_open(&h);
    n_topics = 0;
    ask("_level %u", HF_LEVEL_ASSIGNORS);
    create('a', 2);
}

static void teardown_without_replay(void)
{
    harness_close(&h);
    hf_buf_free(&text);
}

static void teardown(void)
{
    harness_check_replay(&h);
    teardown_without_replay();
}

/* x has been asked to revoke a1, for which y waits. */
static void begin_handover(void)
{
    IS("1: a0 a1", BEAT("x", .topics = "a", .assignor = "range"));
    IS("2:", BEAT("y", .topics = "a", .assignor = "range"));
    IS("1: a0", BEAT("x", .epoch = 1));
}

/* ---- reconciliation ------------------------------------------------------------------------------ */

START_TEST(test_a_partition_moves_after_its_revocation)
{
    size_t n_log;

    begin_handover();
    n_log = h.n_log;
    IS("2:", BEAT("y", .epoch = 2));
    IS("1: a0", BEAT("x", .epoch = 1, .owned = "a0 a1"));
    ck_assert_uint_eq(h.n_log, n_log);
    HAS("Reconciling", ask("_group-list"));
    IS("2: a0", BEAT("x", .epoch = 1, .owned = "a0"));
    IS("2: a1", BEAT("y", .epoch = 2));
    HAS("Stable", ask("_group-list"));
    n_log = h.n_log;
    IS("2: a1", BEAT("y", .epoch = 2, .owned = "a1", .topics = "a", .assignor = "range"));
    IS("2: a0", BEAT("x", .epoch = 2));
    ck_assert_uint_eq(h.n_log, n_log);
    pass(60000);
    IS("2: a0", BEAT("x", .epoch = 2));
}
END_TEST

START_TEST(test_only_a_missed_epoch_is_forgiven)
{
    begin_handover();
    IS("2: a0", BEAT("x", .epoch = 1, .owned = "a0"));
    IS("2: a0", BEAT("x", .epoch = 1, .owned = "a0"));
    IS("error 110", BEAT("x", .epoch = 1, .owned = "a0 a1"));
    IS("error 110", BEAT("x", .epoch = 3));
    IS("error 110", BEAT("y", .epoch = 1));
    IS("error 25", BEAT("z", .epoch = 2));
    IS("2: a0", BEAT("x", .topics = "a", .assignor = "range"));
}
END_TEST

START_TEST(test_a_member_that_does_not_revoke_is_removed)
{
    begin_handover();
    pass(59999);
    IS("2:", BEAT("y", .epoch = 2));
    pass(1);
    IS("error 25", BEAT("x", .epoch = 1, .owned = "a0"));
    IS("3: a0 a1", BEAT("y", .epoch = 2));
}
END_TEST

START_TEST(test_a_silent_member_is_expelled)
{
    long long stamp;

    begin_handover();
    HAS(" 45000]", ask("_group-sessions 0"));
    stamp = strtoll(strstr((const char *)text.data, "[x ") + 3, NULL, 10);
    IS("0", ask("_group-expel g 2 x %lld", stamp - 1));
    IS("1", ask("_group-expel g 1 x %lld", stamp));
    IS("3: a0 a1", BEAT("y", .epoch = 2));
}
END_TEST

START_TEST(test_commits_are_fenced_by_the_loss_of_a_partition)
{
    begin_handover();
    IS("[0]", ask("_group-commit g x '' 1 -1 a 1 5 -1 ''"));
    IS("2: a0", BEAT("x", .epoch = 1, .owned = "a0"));
    IS("[113]", ask("_group-commit g x '' 1 -1 a 1 6 -1 ''"));
    IS("113", ask("_group-reader g x 1"));
    IS("[113]", ask("_group-commit g x '' 3 -1 a 0 6 -1 ''"));
    IS("[25]", ask("_group-commit g '' '' -1 -1 a 0 6 -1 ''"));
    IS("-1:", BEAT("y", .epoch = -1));
    IS("3: a0 a1", BEAT("x", .epoch = 2));
    IS("[0]", ask("_group-commit g x '' 2 -1 a 0 7 -1 ''"));
    IS("0", ask("_group-reader g x 3"));
    IS("25", ask("_group-reader g y 2"));
}
END_TEST

START_TEST(test_a_static_member_keeps_its_partitions)
{
    IS("1: a0 a1", BEAT("x", .topics = "a", .instance = "i"));
    IS("error 111", BEAT("y", .topics = "a", .instance = "i"));
    IS("-2:", BEAT("x", .epoch = -2, .instance = "i"));
    IS("error 110", BEAT("x", .epoch = 1));
    IS("[113]", ask("_group-commit g x i 1 -1 a 1 5 -1 ''"));
    IS("1: a0 a1", BEAT("y", .topics = "a", .instance = "i"));
    IS("error 82", BEAT("x", .epoch = 1, .instance = "i"));
    IS("-2:", BEAT("y", .epoch = -2, .instance = "i"));
    IS("2: a1", BEAT("z", .topics = "a", .assignor = "range"));
    IS("3:", BEAT("w", .topics = "b", .instance = "i"));
}
END_TEST

/* ---- subscriptions ------------------------------------------------------------------------------- */

START_TEST(test_topics_appear_grow_and_are_created_again)
{
    IS("1:", BEAT("x", .topics = _i ? "" : "b", .pattern = _i ? "[b-c]" : NULL));
    create('b', 1);
    IS("2: b0", BEAT("x", .epoch = 1));
    IS("OK", ask("HF.TOPIC ALTER b PARTITIONS 2"));
    IS("3: b0 b1", BEAT("x", .epoch = 2));
    ask("HF.TOPIC DELETE b");
    create('b', 1);
    IS("4: b0", BEAT("x", .epoch = 3));
    ask("HF.TOPIC DELETE b");
    IS("5:", BEAT("x", .epoch = 4));
    IS("6: a0 a1", BEAT("x", .epoch = 5, .topics = "a", .pattern = "''"));
    create('c', 1);
    IS("6: a0 a1", BEAT("x", .epoch = 6));
}
END_TEST

START_TEST(test_a_pattern_follows_the_permissions)
{
    size_t n_log;

    create('b', 1);
    IS("error 128", BEAT("x", .pattern = "(a"));
    IS("1: b0", BEAT("x", .pattern = "a|b", .denied = 'a'));
    create('c', 1);
    n_log = h.n_log;
    IS("1: b0", BEAT("x", .epoch = 1, .denied = 'a'));
    ck_assert_uint_eq(h.n_log, n_log);
    IS("1:", BEAT("x", .epoch = 1, .denied = 'b'));
    IS("2: a0 a1", BEAT("x", .epoch = 1, .owned = "", .denied = 'b'));
}
END_TEST

START_TEST(test_invalid_requests_create_nothing)
{
    IS("error 42", BEAT("x"));
    IS("error 42", BEAT("x", .topics = "a", .owned = "a0"));
    IS("error 42", BEAT("x", .epoch = -3));
    IS("error 42", BEAT("x", .epoch = -2));
    IS("error 42", BEAT("''", .epoch = 1));
    IS("error 42", BEAT("\xff", .topics = "a"));
    IS("error 112", BEAT("x", .topics = "a", .assignor = "sticky"));
    IS("error 25", BEAT("x", .epoch = 1));
    IS("[]", ask("_group-list"));
}
END_TEST

/* ---- the life of a group ------------------------------------------------------------------------- */

static unsigned count_rows(const char *key)
{
    unsigned outer = hf_broker_enter(h.store);
    struct hf_row row;
    bool exists = hf_store_get(h.store, hf_slice_str(key), &row);

    hf_store_select(h.store, outer);
    return exists;
}

START_TEST(test_an_empty_group_expires_and_leaves_no_rows)
{
    begin_handover();
    IS("[0]", ask("_group-commit g x '' 1 -1 a 1 5 -1 ''"));
    IS("[68]", ask("_group-delete g"));
    create('b', 1);
    IS("[0 86 0]", ask("_group-delete-offsets g a 1 b 0"));
    if (_i) {
        ask("_restored 1");
    } else {
        IS("-1:", BEAT("x", .epoch = -1));
        IS("-1:", BEAT("y", .epoch = -1));
    }
    IS("error 25", BEAT("x", .epoch = 1));
    IS("[[g Empty consumer consumer]]", ask("_group-list"));
    ck_assert_uint_eq(count_rows("mxg") + count_rows("mmg") + count_rows("mn"), 0);
    pass(HF_GROUP_RETENTION_MS_DEFAULT - 3600000);
    IS("5", ask("HF.GROUP OFFSET g a 1"));
    pass(3600000);
    IS("[]", ask("_group-list"));
}
END_TEST

START_TEST(test_a_large_group_computes_its_targets_after_a_pause)
{
    char member[16];

    create('b', 10000);
    for (int i = 0; i < 1000; i++) {
        snprintf(member, sizeof member, "m%03d", i);
        HAS("1:", BEAT(member, .topics = "b", .assignor = "range"));
    }
    HAS("Assigning", ask("_group-list"));
    pass(1000);
    IS("2: b0 b1 b2 b3 b4 b5 b6 b7 b8 b9", BEAT("m000", .epoch = 1, .owned = ""));
    for (int i = 1; i < 1000; i++) {
        snprintf(member, sizeof member, "m%03d", i);
        HAS("2: b", BEAT(member, .epoch = 1));
    }
    HAS("Stable", ask("_group-list"));
}
END_TEST

/* ---- classic members ----------------------------------------------------------------------------- */

/* Joins with the topic a, as the static member i, and copies the member id. */
static const char *join_classic(char *id)
{
    static const uint8_t metadata[] = {0, 0, 0, 0, 0, 1, 0, 1, 'a', 255, 255, 255, 255};
    struct hf_reader reply;
    char line[200];

    snprintf(line, sizeof line, "_group-join g %s i c h consumer 0 10000 20000 range @", id[0] ? id : "''");
    reply = run(line, hf_slice(metadata, sizeof metadata));
    put_value(&reply);
    ck_assert_int_eq(sscanf(finish_text(), "%*s %63s", id), 1);
    return (const char *)text.data;
}

START_TEST(test_a_classic_member_must_join_in_time)
{
    char id[64] = "";

    IS("1: a0 a1", BEAT("x", .topics = "a"));
    HAS(" 2 consumer range ", join_classic(id));
    HAS("[0 consumer range", ask("_group-sync g %s i 2 '' ''", id));
    IS("0", ask("_group-heartbeat g %s i 2", id));
    pass(100000);
    IS("3:", BEAT("y", .topics = "a"));
    pass(29999);
    IS("27", ask("_group-heartbeat g %s i 2", id));
    pass(1);
    IS("25", ask("_group-heartbeat g %s i 2", id));
}
END_TEST

START_TEST(test_the_change_back_waits_for_a_common_generation)
{
    char id[64] = "";

    IS("1: a0 a1", BEAT("x", .topics = "a"));
    HAS(" 2 consumer range ", join_classic(id));
    IS("-1:", BEAT("x", .epoch = -1));
    IS("27", ask("_group-heartbeat g %s i 2", id));
    HAS(" 3 consumer range ", join_classic(id));
    HAS("[0 consumer range", ask("_group-sync g %s i 3 '' ''", id));
    IS("[[g PreparingRebalance consumer]]", ask("_group-list"));
    IS("[0]", ask("_group-commit g %s i 3 -1 a 1 5 -1 ''", id));
    HAS(" 4 consumer range i-", join_classic(id));
    IS("[0 [0]]", ask("_group-leave g %s i", id));
    ck_assert_uint_eq(count_rows("mxg"), 0);
    IS("6: a0 a1", BEAT("x", .topics = "a"));
}
END_TEST

START_TEST(test_other_protocols_keep_their_group)
{
    HAS("[-2 ", ask("_group-join g '' '' c h %s 0 10000 60000 range m", _i ? "consumer" : "connect"));
    IS("error 69", BEAT("x", .topics = "a"));
    HAS("PreparingRebalance", ask("_group-list"));
}
END_TEST

/* ---- the last epoch ------------------------------------------------------------------------------ */

/* Creates an empty group whose next epoch is the last. The log lacks this change, so it cannot be replayed. */
static void setup_old_group(void)
{
    struct hf_apply_ctx cx;
    struct group g;

    setup();
    IS("[0]", ask("_group-commit g '' '' -1 -1 a 0 1 -1 ''"));
    cx = (struct hf_apply_ctx){.store = h.store, .now_ms = h.clock_ms, .revision = 1};
    hf_store_begin(h.store, hf_store_meta(h.store)->applied_index + 1, 1, h.clock_ms);
    group_open(&g, &cx, hf_slice_str("g"));
    g.generation = INT32_MAX - 1;
    g.is_changed = true;
    group_close(&g);
    hf_store_end(h.store, hf_slice_str("entry"));
}

START_TEST(test_a_member_continues_when_the_epoch_wraps)
{
    IS("2147483647: a0 a1", BEAT("x", .topics = "ab", .assignor = "range"));
    create('b', 1);
    IS("1: a0 a1 b0", BEAT("x", .epoch = INT32_MAX));
    IS("1: a0 a1 b0", BEAT("x", .epoch = INT32_MAX));
    IS("1: a0 a1 b0", BEAT("x", .epoch = 1));
    IS("error 110", BEAT("x", .epoch = 2));
    IS("[0]", ask("_group-commit g x '' %d -1 a 1 5 -1 ''", INT32_MAX));
    IS("[0]", ask("_group-commit g x '' 1 -1 a 1 5 -1 ''"));
    IS("[113]", ask("_group-commit g x '' 0 -1 a 1 5 -1 ''"));
    IS("2:", BEAT("y", .topics = "a", .assignor = "range"));
    IS("2: a0 b0", BEAT("x", .epoch = 1, .owned = "a0 b0"));
    IS("[113]", ask("_group-commit g x '' %d -1 a 1 5 -1 ''", INT32_MAX));
}
END_TEST

START_TEST(test_a_classic_generation_wraps)
{
    char id[64];

    ck_assert_int_eq(sscanf(ask("_group-join g '' '' c h other 0 10000 60000 range m"), "[-2 %63s", id), 1);
    pass(1000);
    HAS("[0 ", ask("_group-sync g %s '' %d '' ''", id, INT32_MAX));
    HAS(" 1 other range ", ask("_group-join g %s '' c h other 0 10000 60000 range m", id));
    HAS("[0 ", ask("_group-sync g %s '' 1 '' ''", id));
    IS("22", ask("_group-heartbeat g %s '' %d", id, INT32_MAX));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("consumers");
    TCase *tc = tcase_create("consumers");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, test_a_partition_moves_after_its_revocation);
    tcase_add_test(tc, test_only_a_missed_epoch_is_forgiven);
    tcase_add_test(tc, test_a_member_that_does_not_revoke_is_removed);
    tcase_add_test(tc, test_a_silent_member_is_expelled);
    tcase_add_test(tc, test_commits_are_fenced_by_the_loss_of_a_partition);
    tcase_add_test(tc, test_a_static_member_keeps_its_partitions);
    tcase_add_loop_test(tc, test_topics_appear_grow_and_are_created_again, 0, 2);
    tcase_add_test(tc, test_a_pattern_follows_the_permissions);
    tcase_add_test(tc, test_invalid_requests_create_nothing);
    tcase_add_loop_test(tc, test_an_empty_group_expires_and_leaves_no_rows, 0, 2);
    tcase_add_test(tc, test_a_large_group_computes_its_targets_after_a_pause);
    tcase_add_test(tc, test_a_classic_member_must_join_in_time);
    tcase_add_test(tc, test_the_change_back_waits_for_a_common_generation);
    tcase_add_loop_test(tc, test_other_protocols_keep_their_group, 0, 2);
    suite_add_tcase(suite, tc);
    tc = tcase_create("wrap");
    tcase_add_checked_fixture(tc, setup_old_group, teardown_without_replay);
    tcase_add_test(tc, test_a_member_continues_when_the_epoch_wraps);
    tcase_add_test(tc, test_a_classic_generation_wraps);
    suite_add_tcase(suite, tc);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
