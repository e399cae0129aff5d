/* test_months.c: 177 days of two shards with a tier and an archive. Everything expires on time, and leaves nothing.
 *
 * The nodes run for some seconds of each period, and are suspended in between. Their boot clocks pass every multiple of
 * 2^28 ms while they serve, including the limits of 32 bits at 24.9 and 49.7 days. */
#include "producers.h"
#include "suites.h"

#include "apply/internal.h"
#include "store/items.h"
#include "topic/topic.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define PERIOD_MS    (UINT64_C(1) << 28) /* 3.1 days */
#define DAY_MS       UINT64_C(86400000)
#define KEPT_MS      (51 * DAY_MS) /* records and keys; more than 2^32 */
#define KEPT_PERIODS 17u
#define WEEK_PERIODS 3u /* producers, transactional ids, offsets, the tier's grace and the archive's retention */
#define FULL_PERIODS (KEPT_PERIODS + 2 * WEEK_PERIODS + 1)
#define BUSY_PERIODS (FULL_PERIODS + 6)
#define RECORDS      6u /* of a period */
#define WAKING_MS    4000u

struct size {
    uint64_t rows, items, segments, tiered, archived;
};

static bool collect_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    (void)row;
    if (!hf_slice_eq(key, hf_slice_str("L"))) /* the common log is limited by its size, not by age */
        hf_buf_put_slice(data, key);
    return true;
}

static void count_segment(void *data, const char *path, uint64_t bytes)
{
    (void)bytes;
    *(uint64_t *)data += strstr(path, "/topics/") && strstr(path, ".seg");
}

static void count_file(void *data, const char *path, uint64_t bytes)
{
    (void)path;
    (void)bytes;
    ++*(uint64_t *)data;
}

static struct size size_of(struct sim *s)
{
    struct size size = {.tiered = hf_sim_tier_count(s)};

    hf_sim_disk_each(s->archive.disk, count_file, &size.archived);
    for (struct node *n = s->nodes; n < s->nodes + s->n_all; n++) {
        struct hf_store *store = hf_replica_state(n->node)->store;
        unsigned outer = hf_broker_enter(store);
        struct hf_buf keys = {0};

        ck_assert_uint_eq(hf_store_scan(store, 0, 10000, collect_key, &keys), 0);
        for (struct hf_reader in = hf_reader(hf_buf_slice(&keys)); hf_reader_left(&in) > 0; size.rows++)
            size.items += hf_store_items(store, hf_read_slice(&in));
        size.rows += hf_store_count_in(store, 0, NULL);
        hf_store_select(store, outer);
        hf_store_rest(store);
        hf_buf_free(&keys);
        hf_sim_disk_each(hf_sim_node_fs(n->fake), count_segment, &size.segments);
    }
    return size;
}

static void assert_size(struct size is, struct size was)
{
    ck_assert_uint_eq(is.rows, was.rows);
    ck_assert_uint_eq(is.items, was.items);
    ck_assert_uint_eq(is.segments, was.segments);
    ck_assert_uint_eq(is.tiered, was.tiered);
    ck_assert_uint_le(is.archived, was.archived + 12); /* the number of restore points in a period varies */
}

/* Returns just before the boot clocks reach the start of the period. */
static void sleep_until(struct sim *s, unsigned period)
{
    struct hf_env *env = hf_sim_node_env(s->nodes[0].fake);

    for (unsigned i = 0; i < s->n_all; i++)
        story_pause(s, &s->nodes[i]);
    hf_sim_world_run_until(s->world, hf_sim_now_ms(s) + period * PERIOD_MS - env->boot_ms(env) - WAKING_MS);
    for (unsigned i = 0; i < s->n_all; i++)
        story_resume(&s->nodes[i]);
    story_run(s, WAKING_MS - 10);
}

/* New clients write to both shards and never return. The last transaction and the member are left to time out. */
static void work(struct sim *s, unsigned period)
{
    struct producer plain = producer_idempotent(s), p;
    char name[16], records[40];

    snprintf(name, sizeof name, "n%u", period);
    snprintf(records, sizeof records, "%s=v %s=", name, name);
    p = producer_transactional(s, name, 60000);
    for (uint32_t i = 0; i < 2; i++) {
        topics_fill_partition(s, "tiered", i, (period - 1) * RECORDS, RECORDS);
        ck_assert_int_eq(producer_send(s, &plain, topics_leader(s, "compacted", i), "compacted", i, records), 0);
        ck_assert_str_eq(topics_ask(s, 0, "SET {%c}%s v PX %" PRIu64, "ab"[i], name, KEPT_MS), "OK");
    }
    for (unsigned n = 0; n < 3; n++) {
        for (uint32_t i = 0; i < 2; i++) {
            ck_assert_int_eq(producer_add(s, &p, "plain", i), 0);
            ck_assert_int_eq(producer_send(s, &p, topics_leader(s, "plain", i), "plain", i, "v"), 0);
        }
        ck_assert_int_eq(producer_offset(s, &p, name, "plain", 0, 7), 0);
        if (n < 2)
            ck_assert_int_eq(producer_end(s, &p, n == 0), 0);
    }
    story_assert_begins(topics_ask(s, 0, "_group-join {a}%s '' '' c h consumer 0 9000 9000 range m", name), "[-2 ");
}

/* Checks what remains of the work of a period, `age` periods later. */
static void check_age(struct sim *s, unsigned period, unsigned age)
{
    ck_assert_str_eq(topics_ask(s, 0, "GET {a}n%u", period), age < KEPT_PERIODS ? "v" : "(nil)");
    if (age != WEEK_PERIODS) { /* the timeout of the transaction counts as a use, one period late */
        ck_assert_str_eq(topics_ask(s, 0, "HF.GROUP OFFSET n%u plain 0", period), age < WEEK_PERIODS ? "7" : "(nil)");
        story_assert_begins(topics_ask(s, 0, "_txn-describe n%u", period), age < WEEK_PERIODS ? "[[0 " : "[[105]");
    }
    for (uint32_t i = 0; i < 2; i++) {
        if (age < KEPT_PERIODS)
            topics_check_partition(s, topics_leader(s, "tiered", i), "tiered", i, (period - 1) * RECORDS, RECORDS);
        else
            story_assert_begins(topics_ask(s, 0, "HF.FETCH tiered %u %u", i, period * RECORDS - 1), "OUTOFRANGE");
    }
}

/* With one voter in each shard there is no election, which would start every duty anew and hide a lost timer. */
START_TEST(test_the_state_keeps_its_size_for_months_and_then_empties)
{
    static const unsigned ages[] = {WEEK_PERIODS - 1, WEEK_PERIODS + 1, KEPT_PERIODS - 1, KEPT_PERIODS};
    struct sim *s = story_new(9101);
    struct size empty, full = {0};

    hf_sim_tier_begin(s, 7 * DAY_MS);
    hf_sim_archive_begin(s);
    topics_begin_idle(s, 1, 2);
    topics_set(s, "archive", HF_SIM_ARCHIVE);
    topics_set(s, "topic-partitions", "2");
    topics_set(s, "topic-segment-ms", "3600000");
    story_assign(s, 0, 1, 1);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_COMPLETE);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE plain"), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE compacted SET cleanup.policy compact"), "OK");
    ck_assert_str_eq(topics_ask(s, 0,
                                "HF.TOPIC CREATE tiered SET remote.storage.enable true "
                                "SET local.retention.ms 1 SET retention.ms %" PRIu64,
                                KEPT_MS),
                     "OK");
    story_run(s, WAKING_MS);
    empty = size_of(s);
    /* The last expiry causes a restore point, whose bases and logs stay for another week. */
    for (unsigned period = 1; period <= BUSY_PERIODS + FULL_PERIODS + WEEK_PERIODS; period++) {
        sleep_until(s, period);
        if (period == FULL_PERIODS)
            full = size_of(s);
        if (period == BUSY_PERIODS)
            assert_size(size_of(s), full);
        if (period <= BUSY_PERIODS)
            work(s, period);
        for (size_t i = 0; i < sizeof ages / sizeof *ages; i++)
            if (period > ages[i] && period - ages[i] <= BUSY_PERIODS)
                check_age(s, period - ages[i], ages[i]);
        story_run(s, 1000);
    }
    for (uint32_t i = 0; i < 2; i++) { /* a compacted partition keeps a segment with one empty batch */
        ck_assert_str_eq(topics_values(s, topics_leader(s, "compacted", i), "compacted", i, false), "");
        empty.rows += 3;
        empty.items += 5;
        empty.segments++;
    }
    assert_size(size_of(s), empty);
    story_end(s);
}
END_TEST

TCase *month_cases(void)
{
    TCase *tc = tcase_create("months");

    tcase_add_test(tc, test_the_state_keeps_its_size_for_months_and_then_empties);
    return tc;
}
