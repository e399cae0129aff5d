/* test_placed.c: the slots of commands with topics, and the merging of what shards report about partitions. The topic
 * `a` has four partitions, `b` has one, and `t` has eight and the tag {b}. */
#include "fixture.h"

#include "base/util.h"
#include "route/internal.h"

enum { A0 = 15495, A1 = 7303, A2 = 3207, B = 3300, NONE = HF_SLOT_NONE, SEVERAL = HF_SLOT_SEVERAL, ALL = HF_SLOT_ALL };

static struct hf_definition topics[3];

static void define_topics(void)
{
    topics[0] = (struct hf_definition){1, A0, 4, false};
    topics[1] = (struct hf_definition){2, B, 1, false};
    topics[2] = (struct hf_definition){3, B, 8, true};
}

static struct hf_definition get(void *data, struct hf_slice name)
{
    static const char *const names[] = {"a", "b", "t"};

    (void)data;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (hf_slice_is(name, names[i]))
            return topics[i];
    return (struct hf_definition){0};
}

static struct hf_placed place_with(const char *line, uint64_t seed, enum hf_untagged untagged)
{
    struct hf_slice words[24];
    struct hf_args args = {words, 0};
    const struct hf_command *row;

    for (const char *p = line; *p != '\0'; p += *p == ' ') {
        words[args.n] = hf_slice(p, strcspn(p, " "));
        p += words[args.n++].len;
    }
    row = hf_command_resolve_internal(&args);
    if (row == NULL)
        row = hf_command_resolve(&args, &(struct hf_reply){.discard = true});
    ck_assert_msg(row != NULL && hf_command_slot(row, &args, HF_UNTAGGED_SPREAD) == HF_SLOT_TOPICS, "%s", line);
    return hf_command_place(row, &args, &(struct hf_definitions){NULL, get}, (struct hf_choice){NONE, seed}, untagged);
}

static struct hf_placed place(const char *line, uint64_t seed)
{
    return place_with(line, seed, HF_UNTAGGED_SPREAD);
}

static const struct {
    const char *line;
    int32_t slot;
} cases[] = {
    {"hf.produce a partition 1 value x", A1},
    {"hf.produce a header key partition key foobar value x", A2},
    {"hf.produce a value x", A1},
    {"hf.produce a partition 4 value x", NONE},
    {"hf.produce a partition x value x", NONE},
    {"hf.produce absent value x", NONE},
    {"hf.produce t key foobar value x", B},
    {"hf.fetch a 2 0 2 end", A2},
    {"hf.fetch a 0 0 2 0", SEVERAL},
    {"hf.fetch t 0 0 2 0", B},
    {"hf.topic trim a 0 end", A0},
    {"hf.topic offsets a", ALL},
    {"hf.topic seek b 0", B},
    {"hf.group reset {b}g t end", B},
    {"hf.group reset g t end", SEVERAL},
    {"hf.group reset {a}g a end", SEVERAL},
    {"hf.group reset {a}g a partition 0 end", A0},
    {"hf.once 1 1 hf.produce absent value x", 0},
    {"hf.once 1 1 hf.produce a value x", A1},
    {"_exec 0 2 incr {b}n 4 hf.produce t value x 4 hf.produce b value x", B},
    {"_exec 0 2 incr {a}n 4 hf.produce t value x", SEVERAL},
    {"_exec 0 2 incr {b}n 4 hf.produce a value x", SEVERAL},
    {"_exec 0 4 hf.produce a value x 6 hf.produce a partition 2 value x", A2},
    {"_exec 0 2 incr {b}n 4 hf.produce absent value x", B},
    {"_exec 0 4 hf.produce t value x 6 hf.group commit {b}g a 0 1", B},
    {"_exec 0 3 hf.topic offsets a", SEVERAL},
};

START_TEST(test_slots_of_commands_with_topics)
{
    define_topics();
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct hf_placed placed = place(cases[i].line, 5);

        ck_assert_msg(placed.slot == cases[i].slot, "%s: %d", cases[i].line, placed.slot);
        ck_assert(placed.slot < NONE || hf_claim_slot(placed.claim) == placed.slot);
    }
}
END_TEST

START_TEST(test_a_claim_changes_with_what_determines_slots)
{
    uint64_t spread, tagged;

    define_topics();
    spread = place("hf.fetch a 0 0", 1).claim;
    tagged = place("hf.fetch t 0 0", 1).claim;
    ck_assert_uint_ne(place_with("hf.fetch t 0 0", 1, HF_UNTAGGED_TOGETHER).claim, tagged); /* R511 */
    topics[0].n_partitions++;
    topics[2].n_partitions++;
    ck_assert_uint_ne(place("hf.fetch a 0 0", 1).claim, spread);
    ck_assert_uint_eq(place("hf.fetch t 0 0", 1).claim, tagged);
    topics[2].id++;
    ck_assert_uint_ne(place("hf.fetch t 0 0", 1).claim, tagged);
}
END_TEST

START_TEST(test_a_carrier_keeps_its_claim)
{
    struct hf_carrier sent = {.database = 15, .origin = _i ? INT64_MAX : 0, .topics = hf_slice_str("t")}, read;
    uint8_t word[HF_CARRIER_BYTES];
    struct hf_buf payload = {0};
    struct hf_reader in;

    define_topics();
    sent.claim = place("hf.fetch a 0 0", 1).claim;
    ck_assert(hf_carrier_parse(hf_slice(word, hf_carrier_print(&sent, word)), &read));
    ck_assert(read.claim == sent.claim && read.origin == sent.origin && read.database == 15);
    hf_carrier_put(&payload, &sent);
    in = hf_reader(hf_buf_slice(&payload));
    read = hf_carrier_read(&in);
    ck_assert(hf_reader_done(&in) && read.claim == sent.claim && read.origin == sent.origin);
    ck_assert(hf_slice_eq(read.topics, sent.topics));
    hf_buf_free(&payload);
}
END_TEST

/* ---- the replies of shards ---------------------------------------------------------------------------- */

/* A reply of `_partitions` for a topic with two partitions. The range has the offsets from 10 to `end`, with a gap from
 * 20 to 30. */
static struct hf_slice put_range(struct hf_reply *out, int64_t id, int64_t partition, int64_t end)
{
    const int64_t numbers[] = {partition, 10, end, end, 1000};
    uint8_t gap[16];

    hf_store_u64(gap, 20);
    hf_store_u64(gap + 8, 30);
    out->buf.len = 0;
    hf_reply_array(out, 1);
    hf_reply_array(out, 4);
    hf_reply_bulk_str(out, "a");
    hf_reply_int(out, id);
    hf_reply_int(out, 2);
    hf_reply_array(out, 1);
    hf_reply_array(out, 6);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        hf_reply_int(out, numbers[i]);
    hf_reply_bulk(out, hf_slice(gap, sizeof gap));
    return hf_buf_slice(&out->buf);
}

START_TEST(test_ranges_come_from_the_newest_definition_and_shard)
{
    struct hf_reply r[3] = {0};
    struct hf_slice replies[] = {put_range(&r[0], 1, 1, 40), put_range(&r[1], 1, 0, 50), put_range(&r[2], 1, 1, 60)};
    struct hf_buf memory = {0};
    struct hf_ranges ranges = ranges_read(replies, 3, &memory);
    const struct hf_range *range = hf_ranges_find(&ranges, hf_slice_str("a"), 1);

    ck_assert(ranges.is_complete && ranges.failed == 0 && ranges.n == 2 && range != NULL && range->shard == 2);
    ck_assert_int_eq(hf_range_lag(range, 0), 40);
    ck_assert_int_eq(hf_range_lag(range, 25), 30);
    ck_assert_int_eq(hf_range_lag(range, 59), 1);
    ck_assert_int_eq(hf_range_lag(range, INT64_MAX), 0);

    replies[0] = put_range(&r[0], 2, 1, 40);
    replies[2] = hf_slice(NULL, 0);
    memory.len = 0;
    ranges = ranges_read(replies, 3, &memory);
    ck_assert(!ranges.is_complete && ranges.failed == 4 && ranges.n == 1 && ranges.at[0].end == 40);
    ck_assert_ptr_null(hf_ranges_find(&ranges, hf_slice_str("a"), 0));
    for (size_t i = 0; i < 3; i++)
        hf_reply_free(&r[i]);
    hf_buf_free(&memory);
}
END_TEST

static void put_random(struct hf_prng *prng, unsigned depth, struct hf_reply *out)
{
    static const char *const names[] = {"bytes", "name", ""};
    uint32_t kind = (uint32_t)hf_prng_below(prng, depth < 3 ? 5 : 3), n = (uint32_t)hf_prng_below(prng, 4);

    if (kind == 0)
        hf_reply_null(out);
    else if (kind == 1)
        hf_reply_int(out, n == 3 ? INT64_MAX : (int64_t)n - 1);
    else if (kind == 2)
        hf_reply_bulk_str(out, names[n % 3]);
    else
        (kind == 3 ? hf_reply_array : hf_reply_map)(out, n);
    for (n = kind < 3 ? 0 : n * (kind - 2); n != 0; n--)
        put_random(prng, depth + 1, out);
}

START_TEST(test_replies_about_topics_may_have_any_shape)
{
    static const char *const names[] = {"hf.topic|offsets", "hf.topic|describe", "hf.group|list"};
    struct hf_router router = {.groups = hf_command_find_full(hf_slice_str(names[2]))};
    struct hf_reply replies = {0}, merged = {0};
    struct hf_buf memory = {0};
    struct hf_prng prng;

    hf_prng_seed(&prng, 1);
    for (unsigned i = 0; i < 6000; i++) {
        struct hf_dispatch_req req = {.command = hf_command_find_full(hf_slice_str(names[i % 3]))};
        struct hf_slice damaged = put_range(&replies, 1, 1, 40);
        struct hf_ranges ranges;

        replies.buf.data[hf_prng_below(&prng, damaged.len)] = (uint8_t)hf_prng_next(&prng);
        memory.len = 0;
        ranges = ranges_read(&damaged, 1, &memory);
        ck_assert(ranges.n == 0 || (ranges.n == 1 && hf_range_lag(ranges.at, -1) >= 0));

        replies.buf.len = merged.buf.len = 0;
        put_random(&prng, 0, &replies);
        put_random(&prng, 0, &replies);
        merge_replies(&router, &req, hf_buf_slice(&replies.buf), 2, &merged);
        ck_assert(hf_reply_is_valid(hf_buf_slice(&merged.buf)));
    }
    hf_reply_free(&replies);
    hf_reply_free(&merged);
    hf_buf_free(&memory);
}
END_TEST

TCase *placed_case(void)
{
    TCase *tc = tcase_create("placed");

    tcase_add_test(tc, test_slots_of_commands_with_topics);
    tcase_add_test(tc, test_a_claim_changes_with_what_determines_slots);
    tcase_add_loop_test(tc, test_a_carrier_keeps_its_claim, 0, 2);
    tcase_add_test(tc, test_ranges_come_from_the_newest_definition_and_shard);
    tcase_add_test(tc, test_replies_about_topics_may_have_any_shape);
    return tc;
}
