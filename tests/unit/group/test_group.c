/* test_group.c: the rules of consumer groups, through their commands. Every test ends by replaying its log on other
 * stores. Member ids are written as $1, $2 and so on, in the order of their first appearance. */
#include "../command/harness.h"

#include "base/mem.h"
#include "group/visit.h"
#include "store/items.h"
#include "transaction/transaction.h"
#include "unit/topic/visits.h"
#include "value/read.h"

#include <check.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define IDS_MAX   1100
#define ID_SUFFIX 37 /* a hyphen and a UUID */
#define HOUR_MS   3600000ll

/* The words of _group-join after the instance id: a session of 10 s and a rebalance timeout of 60 s. */
#define AS    " c h consumer 0 10000 60000 "
#define RANGE AS "range m"

static struct harness h;
static char ids[IDS_MAX][64];
static int n_ids;
static struct hf_buf text;

static void put_bulk(struct hf_slice bytes)
{
    int i = 0;

    if (bytes.len <= ID_SUFFIX || bytes.len >= sizeof ids[0] || bytes.ptr[bytes.len - ID_SUFFIX] != '-') {
        hf_buf_printf(&text, "%.*s%s", (int)bytes.len, (const char *)bytes.ptr, bytes.len == 0 ? "''" : "");
        return;
    }
    while (i < n_ids && !hf_slice_eq(bytes, hf_slice_str(ids[i])))
        i++;
    if (i == n_ids)
        snprintf(ids[n_ids++], sizeof ids[0], "%.*s", (int)bytes.len, (const char *)bytes.ptr);
    hf_buf_printf(&text, "$%d", i + 1);
}

static void put_value(struct hf_reader *in)
{
    uint8_t tag = hf_read_u8(in);

    if (tag == HF_REPLY_INT) {
        hf_buf_printf(&text, "%lld", (long long)hf_read_u64(in));
    } else if (tag == HF_REPLY_NULL) {
        hf_buf_printf(&text, "nil");
    } else if (tag == HF_REPLY_ARRAY || tag == HF_REPLY_MAP) {
        hf_buf_put_u8(&text, '[');
        for (uint32_t n = hf_read_u32(in) * (tag == HF_REPLY_MAP ? 2 : 1); n > 0; n--) {
            put_value(in);
            hf_buf_put(&text, " ", n > 1);
        }
        hf_buf_put_u8(&text, ']');
    } else {
        put_bulk(hf_read_slice(in));
    }
}

/* Words are separated by spaces, and '' is the empty word. */
__attribute__((format(printf, 1, 2))) static const char *ask(const char *format, ...)
{
    struct hf_slice words[80];
    struct hf_args args = {words, 0};
    struct hf_reader reply;
    char line[6000], *rest = line;
    va_list list;

    va_start(list, format);
    vsnprintf(line, sizeof line, format, list);
    va_end(list);
    for (const char *word; (word = strsep(&rest, " "));)
        words[args.n++] = hf_slice_str(word[0] == '$'    ? ids[strtol(word + 1, NULL, 10) - 1]
                                       : word[0] == '\'' ? ""
                                                         : word);
    h.seed++;
    reply = hf_reader(harness_run(&h, &args));
    text.len = 0;
    put_value(&reply);
    hf_buf_put_u8(&text, 0);
    return (const char *)text.data;
}

#define ASK(wanted, ...) ck_assert_str_eq(ask(__VA_ARGS__), wanted)
#define HAS(part, ...)   ck_assert_msg(strstr(ask(__VA_ARGS__), part), "%s", (const char *)text.data)

/* Advances the clock and does what the leader's duty would. Returns the time until its next visit, or -1. */
static int64_t pass(int64_t ms)
{
    struct hf_reply ticks = {0};
    int64_t now_ms = h.clock_ms += ms;
    int64_t due_ms = visit_all(h.store, now_ms, hf_group_list, hf_group_visit_timeouts, &ticks);

    for (struct hf_reader in = hf_reader(hf_buf_slice(&ticks.buf)); hf_take_array(&in) == 3;) {
        struct hf_slice command = hf_take_bulk(&in);
        long long retention_ms = hf_take_int(&in);
        struct hf_slice name = hf_take_bulk(&in);

        ASK("OK", "%.*s %lld %.*s", (int)command.len, command.ptr, retention_ms, (int)name.len, name.ptr);
    }
    hf_reply_free(&ticks);
    return due_ms < 0 ? -1 : due_ms - now_ms;
}

static void setup(void)
{
    harness_open(&h);
    n_ids = 0;
    ask("_level %u", HF_LEVEL_TOPICS);
    ASK("OK", "HF.TOPIC CREATE t PARTITIONS 2");
}

static void teardown(void)
{
    harness_check_replay(&h);
    harness_close(&h);
    hf_buf_free(&text);
}

/* The group g in generation 1, with the leader $1 and the member $2. */
static void form(const char *first_instance, const char *second_instance)
{
    HAS("[-2 $1 1 ", "_group-join g '' %s" RANGE, first_instance);
    HAS("[-2 $2 1 ", "_group-join g '' %s" RANGE, second_instance);
    pass(300);
    ASK("[-2 '' '' '']", "_group-sync g $2 %s 1 '' ''", second_instance);
    ASK("[0 consumer range A]", "_group-sync g $1 %s 1 '' '' $1 A $2 B", first_instance);
    ASK("[0 consumer range B]", "_group-synced g $2 %s 1", second_instance);
}

static long long stamp_of(const char *member)
{
    const char *at = strstr(ask("_group-sessions 0"), member);

    ck_assert_ptr_nonnull(at);
    return strtoll(at + strlen(member), NULL, 10);
}

/* ---- membership ---------------------------------------------------------------------------------- */

START_TEST(test_op_numbers_are_permanent)
{
    static const char *const names[] = {"_group-join",    "_group-sync",    "_group-leave", "_group-commit",
                                        "_group-delete",  "_group-tick",    "_group-expel", "hf.group|commit",
                                        "hf.group|reset", "hf.group|delete"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        ck_assert_str_eq(hf_command_by_op((uint16_t)(195 + i))->name, names[i]);
}
END_TEST

START_TEST(test_members_that_start_together_share_the_first_generation)
{
    ASK("[79 $1 -1 '' '' '' 0 []]", "_group-join g '' '' c h consumer 1 10000 60000 range m1");
    HAS("[-2 $1 1 ", "_group-join g $1 ''" AS "range m1");
    pass(200);
    HAS("[-2 $2 1 ", "_group-join g '' ''" AS "range m2");
    pass(200);
    HAS("PreparingRebalance", "_group-describe g");
    pass(100);
    ASK("[0 $2 1 consumer range $1 0 []]", "_group-joined g $2 '' 1");
    HAS("[$1 '' m1]", "_group-joined g $1 '' 1");
    HAS("[$2 '' m2]", "_group-joined g $1 '' 1");
    ASK("[0 consumer range '']", "_group-sync g $1 '' 1 consumer range $2 B stranger C");
    ASK("[0 consumer range B]", "_group-sync g $2 '' 1 '' ''");
    ASK("[[g Stable consumer]]", "_group-list");
}
END_TEST

START_TEST(test_a_newcomer_starts_a_rebalance)
{
    form("''", "''");
    ASK("0", "_group-heartbeat g $2 '' 1");
    HAS("[-2 $3 2 ", "_group-join g '' ''" RANGE);
    ASK("27", "_group-heartbeat g $2 '' 1");
    ASK("[0]", "_group-commit g $2 '' 1 -1 t 0 5 -1 ''");
    HAS("[27 ", "_group-sync g $2 '' 1 '' ''");
    HAS("[-2 $1 2 ", "_group-join g $1 ''" RANGE);
    HAS("[-2 $1 2 ", "_group-join g $1 ''" RANGE); /* a repetition does not count twice */
    ASK("[0 $2 2 consumer range $1 0 []]", "_group-join g $2 ''" RANGE);
    ASK("22", "_group-heartbeat g $2 '' 1");
    ASK("[22]", "_group-commit g $2 '' 1 -1 t 0 6 -1 ''");
    ASK("[27]", "_group-commit g $2 '' 2 -1 t 0 6 -1 ''");
    ASK("[0 consumer range '']", "_group-sync g $1 '' 2 '' '' $3 C");
    ASK("[0 consumer range '']", "_group-sync g $2 '' 2 '' ''");
    ASK("5", "HF.GROUP OFFSET g t 0");
}
END_TEST

/* Cooperative members join again with other metadata after they have revoked partitions. */
START_TEST(test_only_a_change_or_the_leader_rebalances_a_stable_group)
{
    form("''", "''");
    ASK("[0 $2 1 consumer range $1 0 []]", "_group-join g $2 ''" RANGE);
    ASK("0", "_group-heartbeat g $1 '' 1");
    HAS("[-2 ", _i ? "_group-join g $1 ''" RANGE : "_group-join g $2 ''" AS "range other");
    ASK("27", "_group-heartbeat g %s '' 1", _i ? "$2" : "$1");
}
END_TEST

START_TEST(test_the_protocol_is_common_and_preferred_by_most)
{
    HAS("[-2 $1 ", "_group-join g '' ''" AS "own a range b sticky c");
    HAS("[-2 $2 ", "_group-join g '' ''" AS "sticky d range e");
    HAS("[-2 $3 ", "_group-join g '' ''" AS "sticky f sticky g range h");
    HAS("[23 ", "_group-join g '' ''" AS "own a");
    HAS("[23 ", "_group-join g '' '' c h connect 0 10000 60000 range m");
    pass(300);
    HAS("[0 $1 1 consumer sticky $1 ", "_group-joined g $1 '' 1");
    HAS("[$3 '' f]", "_group-joined g $1 '' 1");
    HAS("[23 ", "_group-sync g $1 '' 1 consumer range");
    ASK("[0 [0 0]]", "_group-leave g $2 '' $3 ''");
    HAS("[0 $1 2 consumer new $1 ", "_group-join g $1 ''" AS "new x");
}
END_TEST

START_TEST(test_invalid_requests_create_nothing)
{
    HAS("[24 ", "_group-join '' '' ''" RANGE);
    HAS("[24 ", "_group-join %01025d '' ''" RANGE, 0);
    HAS("[24 ", "_group-join \xff '' ''" RANGE);
    HAS("UTF-8", "HF.GROUP COMMIT \xff t 0 1");
    HAS("[42 ", "_group-join g '' \xff" RANGE);
    HAS("[42 ", "_group-join g '' %01025d" RANGE, 0);
    HAS("[25 ", "_group-join g stranger ''" RANGE);
    HAS("[26 ", "_group-join g '' '' c h consumer 0 999 60000 range m");
    HAS("[26 ", "_group-join g '' '' c h consumer 0 1800001 60000 range m");
    HAS("[23 ", "_group-join g '' '' c h consumer 0 10000 60000");
    HAS("ERR", "_group-join g '' ''" AS "range");
    ASK("25", "_group-heartbeat g stranger '' 1");
    ASK("[0 [25]]", "_group-leave g stranger ''");
    ASK("[3 3 12]", "_group-commit g '' '' -1 -1 none 0 1 -1 '' t 2 1 -1 '' t 0 1 -1 %04097d", 0);
    ASK("[]", "_group-list");
    ASK("[[0 Dead '' '' []]]", "_group-describe g");
    ck_assert_int_eq(pass(0), -1);
}
END_TEST

START_TEST(test_a_rebalance_ends_without_those_that_do_not_join)
{
    form("''", "''");
    HAS("[-2 $2 2 ", "_group-join g $2 ''" AS "range other");
    pass(59999);
    ASK("27", "_group-heartbeat g $1 '' 1");
    pass(1);
    ASK("[0 $2 2 consumer range $2 0 [[$2 '' other]]]", "_group-joined g $2 '' 2");
    ASK("25", "_group-heartbeat g $1 '' 1");
}
END_TEST

START_TEST(test_a_leader_that_does_not_assign_is_removed)
{
    HAS("[-2 $1 ", "_group-join g '' ''" RANGE);
    HAS("[-2 $2 ", "_group-join g '' ''" RANGE);
    pass(300);
    HAS("[-2 ", "_group-sync g $2 '' 1 '' ''");
    pass(60000);
    HAS("[27 ", "_group-synced g $2 '' 1");
    HAS("[25 ", "_group-sync g $1 '' 1 '' '' $1 A $2 B");
    HAS("[0 $2 2 consumer range $2 ", "_group-join g $2 ''" RANGE);
}
END_TEST

START_TEST(test_a_static_member_returns_without_a_rebalance)
{
    form("one", "two");
    ASK("[0 $3 1 consumer range $1 0 []]", "_group-join g '' two" AS "range other");
    ASK("[0 consumer range B]", "_group-sync g $3 two 1 '' ''");
    ASK("82", "_group-heartbeat g $2 two 1");
    ASK("[82]", "_group-commit g $2 two 1 -1 t 0 1 -1 ''");
    HAS("[82 ", "_group-join g $2 two" RANGE);
    ASK("[0 [82]]", "_group-leave g $2 two");
    ASK("[0 $4 1 consumer range $1 0 []]", "_group-join g '' one" RANGE);
    HAS("[0 $5 1 consumer range $5 1 [[", "_group-join g '' one c h consumer 3 10000 60000 range m");
    ASK("[0 consumer range A]", "_group-sync g $5 one 1 '' ''");
    ASK("0", "_group-heartbeat g $3 two 1");
    ASK("[0 [0 25]]", "_group-leave g '' two '' three");
    ASK("27", "_group-heartbeat g $5 one 1");
}
END_TEST

START_TEST(test_a_static_member_outlasts_the_rebalance_timeout)
{
    form("one", "''");
    HAS("[-2 $2 2 ", "_group-join g $2 ''" AS "range other");
    pass(60000);
    HAS("[$1 one m]", "_group-joined g $2 '' 2");
    ASK("[0 consumer range B]", "_group-sync g $2 '' 2 '' '' $1 A $2 B");
    ASK("[0 $1 2 consumer range $2 0 []]", "_group-join g $1 one" RANGE);
}
END_TEST

START_TEST(test_an_expulsion_spares_a_member_that_has_been_heard_since)
{
    long long stamp;

    form("''", "''");
    stamp = stamp_of("[$2 ");
    ASK("0", "_group-expel g 0 $2 %lld", stamp);
    HAS("[0 $2 1 ", "_group-join g $2 ''" RANGE);
    ASK("0", "_group-expel g 1 $2 %lld", stamp);
    ASK("1", "_group-expel g 1 $2 %lld", stamp_of("[$2 "));
    ASK("27", "_group-heartbeat g $1 '' 1");
    ASK("1", "_group-expel g 1 $1 %lld", stamp_of("[$1 "));
    ASK("[[g Empty consumer]]", "_group-list");
}
END_TEST

START_TEST(test_a_member_that_waits_has_no_session)
{
    form("''", "''");
    HAS("[-2 ", "_group-join g $1 ''" RANGE);
    ck_assert_ptr_null(strstr(ask("_group-sessions 0"), "$1"));
    HAS("[0 $2 2 ", "_group-join g $2 ''" RANGE);
    ck_assert_int_eq(stamp_of("[$1 "), stamp_of("[$2 "));
}
END_TEST

START_TEST(test_a_thousand_members)
{
    for (int i = 0; i < 1000; i++)
        HAS("[-2 ", "_group-join g '' ''" RANGE);
    pass(300);
    HAS("[$1000 '' m]", "_group-joined g $1 '' 1");
    ASK("[0 consumer range '']", "_group-sync g $1 '' 1 '' '' $1000 Z");
    ASK("[0 consumer range Z]", "_group-sync g $1000 '' 1 '' ''");
}
END_TEST

/* ---- offsets ------------------------------------------------------------------------------------- */

START_TEST(test_only_members_commit_for_a_group_that_has_some)
{
    ASK("[22]", "_group-commit g stranger '' 1 -1 t 0 1 -1 ''");
    ASK("[0 0]", "_group-commit g '' '' -1 -1 t 1 7 3 note t 0 1 -1 ''");
    ASK("[[t 0 0 1 -1 ''] [t 1 0 7 3 note]]", "_group-offsets g 0 1");
    ASK("[[t 1 0 7 3 note] [none 0 0 -1 -1 '']]", "_group-offsets g 1 0 t 1 none 0");
    form("''", "''");
    ASK("[25]", "_group-commit g '' '' -1 -1 t 0 2 -1 ''");
    HAS("GROUPBUSY", "HF.GROUP COMMIT g t 0 2");
    HAS("GROUPBUSY", "HF.GROUP RESET g t END");
    HAS("GROUPBUSY", "HF.GROUP DELETE g");
    ASK("[68 69]", "_group-delete g none");
    ASK("[0 [0 0]]", "_group-leave g $1 '' $2 ''");
    ASK("1", "HF.GROUP OFFSET g t 0");
    ASK("[0]", "_group-delete g");
    ASK("nil", "HF.GROUP OFFSET g t 0");
}
END_TEST

START_TEST(test_offsets_do_not_apply_to_a_new_topic_of_the_same_name)
{
    ASK("OK", "HF.GROUP COMMIT g t 0 9");
    ASK("1", "HF.TOPIC DELETE t");
    ASK("OK", "HF.TOPIC CREATE t");
    ASK("[[t 0 0 -1 -1 '']]", "_group-offsets g 0 0 t 0");
    ASK("[]", "HF.GROUP OFFSETS g");
    pass(HOUR_MS);
    ASK("[]", "_group-list");
}
END_TEST

START_TEST(test_partitions_without_a_commit_count_from_level_9)
{
    ASK("OK", "HF.TOPIC CREATE two PARTITIONS 2");
    ask("HF.PRODUCE two PARTITION 1 VALUE v");
    ASK("OK", "HF.GROUP COMMIT g two 0 0");
    ask("_level 8");
    ASK("[[name g state Empty members 0 lag 0]]", "HF.GROUP LIST");
    ask("_level 9");
    ASK("[[name g state Empty members 0 lag 1]]", "HF.GROUP LIST");
}
END_TEST

START_TEST(test_offsets_expire_a_week_after_the_last_use)
{
    form("''", "''");
    ASK("[0]", "_group-commit g $1 '' 1 -1 t 0 1 -1 ''");
    ASK("[0]", "_group-commit idle '' '' -1 -1 t 0 1 -1 ''");
    ASK("[0]", "_group-commit longer '' '' -1 %lld t 0 1 -1 ''", 200 * HOUR_MS);
    ASK("OK", "HF.GROUP COMMIT redis t 0 1");
    pass(167 * HOUR_MS);
    ASK("1", "HF.GROUP OFFSET idle t 0");
    pass(HOUR_MS);
    ASK("[[g Stable consumer] [longer Empty ''] [redis Empty '']]", "_group-list");
    ASK("[0 [0 0]]", "_group-leave g $1 '' $2 ''");
    pass(167 * HOUR_MS);
    ASK("[[g Empty consumer] [redis Empty '']]", "_group-list");
    pass(HOUR_MS);
    ASK("[[redis Empty '']]", "_group-list");
}
END_TEST

START_TEST(test_resets_stay_within_the_partition)
{
    for (int i = 0; i < 10; i++)
        ask("HF.PRODUCE t PARTITION 1 VALUE v");
    ASK("2", "HF.TOPIC TRIM t 1 2");
    ASK("[0 2]", "HF.GROUP RESET g t FIRST");
    ASK("[[name g state Empty members 0 lag 8]]", "HF.GROUP LIST");
    ASK("[0 5]", "HF.GROUP RESET g t SHIFT 3");
    ASK("[0 10]", "HF.GROUP RESET g t SHIFT 9223372036854775807");
    ASK("[2]", "HF.GROUP RESET g t PARTITION 1 OFFSET 1");
    ASK("[0 10]", "HF.GROUP RESET g t END");
    HAS("NOTOPIC", "HF.GROUP RESET g t PARTITION 2 END");
    ASK("[]", "HF.GROUP LIST other");
    ASK("2", "HF.GROUP DELETE g TOPIC t");
}
END_TEST

START_TEST(test_a_quiet_group_needs_no_tick_until_it_expires)
{
    form("''", "''");
    ASK("OK", "HF.GROUP COMMIT redis t 0 1");
    ck_assert_int_eq(pass(2 * HOUR_MS), -1);
    ASK("[0]", "_group-commit idle '' '' -1 -1 t 0 1 -1 ''");
    ck_assert_int_eq(pass(2 * HOUR_MS), 166 * HOUR_MS);
}
END_TEST

static void count_listed(struct hf_visit *v, struct hf_subject group, int64_t due_ms)
{
    int64_t number;

    (void)due_ms;
    ck_assert(hf_parse_int64(group.name, &number));
    ((int *)v->data)[number]++;
}

/* The deadlines of groups change between the parts. */
START_TEST(test_a_scan_lists_each_group_once)
{
    int n_parts = 0, seen[300] = {0};
    uint64_t cursor = 0;

    for (int i = 0; i < 300; i++)
        ASK("[0 0]", "HF.GROUP RESET %d t FIRST", i);
    do {
        unsigned before = hf_broker_enter(h.store);

        cursor = hf_group_list(&(struct hf_visit){.store = h.store, .data = seen, .add = count_listed}, cursor);
        hf_store_select(h.store, before);
        h.clock_ms += HOUR_MS;
        ASK("OK", "_group-tick 0 1 10 100");
        n_parts++;
    } while (cursor != 0);
    ck_assert_int_gt(n_parts, 1);
    for (int i = 0; i < 300; i++)
        ck_assert_int_eq(seen[i], 1);
}
END_TEST

START_TEST(test_a_commit_is_atomic_with_keys)
{
    static const char *const script[] = {
        "EVAL", "redis.call('INCR', 'n'); return redis.call('HF.GROUP', 'COMMIT', 'g', 't', 0, 2, 'IFEQ', 1)", "0"};
    struct hf_slice words[3];

    HAS("[1 [OK 1] ", "HF.TXN THEN 2 8 HF.GROUP COMMIT g t 0 1 IFEQ -1 2 INCR n");
    for (int i = 0; i < 3; i++)
        words[i] = hf_slice_str(script[i]);
    ck_assert_int_eq(hf_reply_first_tag(harness_run(&h, &(struct hf_args){words, 3})), HF_REPLY_STATUS);
    ck_assert_int_eq(hf_reply_first_tag(harness_run(&h, &(struct hf_args){words, 3})), HF_REPLY_ERROR);
    ASK("2", "GET n");
    ASK("2", "HF.GROUP OFFSET g t 0");
    ASK("1", "DBSIZE");
}
END_TEST

static uint64_t count_stored_offsets(void)
{
    unsigned before = hf_broker_enter(h.store);
    uint64_t n = hf_store_items(h.store, hf_slice_str("cog"));

    hf_store_select(h.store, before);
    return n;
}

/* Level 8 deletes them all at once. */
START_TEST(test_a_tick_deletes_some_offsets_of_deleted_topics)
{
    ask("_level %d", _i);
    ASK("OK", "HF.TOPIC CREATE gone PARTITIONS 2500");
    ask("HF.GROUP RESET g gone FIRST");
    ASK("OK", "HF.GROUP COMMIT g t 0 9");
    ASK("1", "HF.TOPIC DELETE gone");
    ck_assert_uint_eq(count_stored_offsets(), 2501);
    pass(HOUR_MS);
    ck_assert_uint_eq(count_stored_offsets(), _i == 8 ? 1 : 2501 - 2048);
    pass(0);
    ck_assert_uint_eq(count_stored_offsets(), 1);
    ASK("9", "HF.GROUP OFFSET g t 0");
}
END_TEST

/* Returns the producer of a new transaction that has the group g. */
static long long begin_transaction(const char *id)
{
    long long producer = strtoll(ask("_txn-init %s -1 -1 60000", id) + strlen("[0 "), NULL, 10);

    HAS(" 0]", "_txn-add-group %s %lld 0 g", id, producer);
    return producer;
}

/* Sends an offset with 4,000 bytes of metadata. */
static bool sends_offset(const char *id, long long producer)
{
    return strstr(ask("_txn-offsets %s %lld 0 %" PRId64 " g '' '' -1 t 0 7 -1 %04000d", id, producer, INT64_MAX, 0),
                  " 0]");
}

START_TEST(test_the_offsets_of_a_transaction_fit_into_apply_memory)
{
    long long producer;
    unsigned n = 0;

    ask("_level %d", _i);
    ASK("OK", "_setting config.apply-memory 100000");
    producer = begin_transaction("x");
    while (n < 20 && sends_offset("x", producer))
        n++;
    ck_assert_uint_eq(n, _i == 8 ? 20 : 12);
    HAS(" 0]", "_txn-end x %lld 0 %" PRId64 " 1", producer, INT64_MAX);
    ASK("7", "HF.GROUP OFFSET g t 0");
    HAS(" 0]", "_txn-add-group x %lld 0 g", producer);
    ck_assert(sends_offset("x", producer));
}
END_TEST

START_TEST(test_a_large_transaction_ends_a_step_of_timeouts)
{
    struct hf_reply commands = {0};
    struct hf_visit v = {.store = h.store, .due_ms = HF_VISIT_NEVER, .out = &commands};
    struct hf_reader in;
    long long producer;
    unsigned before;

    ask("_level %u", HF_LEVEL_MAX);
    producer = begin_transaction("large");
    for (unsigned i = 0; i < 40; i++)
        ck_assert(sends_offset("large", producer));
    h.clock_ms++;
    (void)begin_transaction("small");
    v.now_ms = h.clock_ms + HOUR_MS;
    before = hf_broker_enter(h.store);
    hf_transaction_visit(&v);
    hf_store_select(h.store, before);
    in = hf_reader(hf_buf_slice(&commands.buf));
    ck_assert_uint_eq(hf_take_array(&in), 2);
    (void)hf_take_bulk(&in);
    ck_assert(hf_slice_is(hf_take_bulk(&in), "large") && hf_reader_done(&in));
    ck_assert(v.work >= HF_VISIT_STEP_WORK && v.due_ms == v.now_ms);
    hf_reply_free(&commands);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group");
    TCase *tc = tcase_create("group");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, test_op_numbers_are_permanent);
    tcase_add_test(tc, test_members_that_start_together_share_the_first_generation);
    tcase_add_test(tc, test_a_newcomer_starts_a_rebalance);
    tcase_add_loop_test(tc, test_only_a_change_or_the_leader_rebalances_a_stable_group, 0, 2);
    tcase_add_test(tc, test_the_protocol_is_common_and_preferred_by_most);
    tcase_add_test(tc, test_invalid_requests_create_nothing);
    tcase_add_test(tc, test_a_rebalance_ends_without_those_that_do_not_join);
    tcase_add_test(tc, test_a_leader_that_does_not_assign_is_removed);
    tcase_add_test(tc, test_a_static_member_returns_without_a_rebalance);
    tcase_add_test(tc, test_a_static_member_outlasts_the_rebalance_timeout);
    tcase_add_test(tc, test_an_expulsion_spares_a_member_that_has_been_heard_since);
    tcase_add_test(tc, test_a_member_that_waits_has_no_session);
    tcase_add_test(tc, test_a_thousand_members);
    tcase_add_test(tc, test_only_members_commit_for_a_group_that_has_some);
    tcase_add_test(tc, test_offsets_do_not_apply_to_a_new_topic_of_the_same_name);
    tcase_add_test(tc, test_partitions_without_a_commit_count_from_level_9);
    tcase_add_test(tc, test_offsets_expire_a_week_after_the_last_use);
    tcase_add_test(tc, test_resets_stay_within_the_partition);
    tcase_add_test(tc, test_a_scan_lists_each_group_once);
    tcase_add_test(tc, test_a_quiet_group_needs_no_tick_until_it_expires);
    tcase_add_test(tc, test_a_commit_is_atomic_with_keys);
    tcase_add_loop_test(tc, test_a_tick_deletes_some_offsets_of_deleted_topics, 8, 10);
    tcase_add_loop_test(tc, test_the_offsets_of_a_transaction_fit_into_apply_memory, 8, 10);
    tcase_add_test(tc, test_a_large_transaction_ends_a_step_of_timeouts);
    suite_add_tcase(suite, tc);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
