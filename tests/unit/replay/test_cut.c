/* test_cut.c: the choice of histories and moments in archives of several shards, which are written in memory. Times are
 * relative to T0. Shard 0 (A) is split at index 10: shard 1 (B) gets the upper half of the slots. */
#include "../archive/memory_store.h"
#include "base/mem.h"
#include "common/common.h"
#include "replay/cut.h"
#include "tool/times.h"
#include "topic/ops.h"

#include <check.h>

#define A  "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define B  "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define C  "cccccccccccccccccccccccccccccccc"
#define D  "dddddddddddddddddddddddddddddddd"
#define T0 INT64_C(1700000000000)

#define FORK        10u
#define END_MS      900000
#define RECOVERED   1000000000u
#define HISTORY_MAX 4

struct history {
    struct hf_archive archive;
    struct hf_archive_writer *writer;
    uint64_t index; /* of the last entry */
    int64_t end_ms;
};

static struct memory_store memory;
static struct history histories[HISTORY_MAX], *a, *b;
static size_t n_histories;
static struct hf_source source;
static struct hf_object_call call;
static struct hf_cut *cut;

void hf_source_print(const struct hf_source *s, FILE *to)
{
    (void)s;
    (void)to;
}

/* ---- writing --------------------------------------------------------------------------------------------- */

static struct history *begin(const char *name, uint64_t first_index, const struct hf_archive_shard *place)
{
    struct history *h = &histories[n_histories++];

    *h = (struct history){{.store = &memory.store}, hf_archive_writer_new(), first_index - 1, END_MS};
    memcpy(h->archive.history, name, sizeof h->archive.history);
    hf_archive_writer_begin(h->writer, NULL, 1, 0, T0);
    if (place)
        ck_assert_int_eq(hf_archive_shard_put(&h->archive, place, &call), 0);
    return h;
}

/* Returns the index of the entry. */
static uint64_t add_command(struct history *h, int64_t ms, uint16_t op, struct hf_slice payload)
{
    struct hf_entry_writer w = {0};
    struct hf_log_entry *e;

    hf_entry_begin(&w);
    ck_assert(hf_entry_add(&w, op, payload));
    e = hf_entry_finish(&w, 0, T0 + ms, 0);
    hf_entry_writer_free(&w);
    e->index = ++h->index;
    e->term = 1;
    hf_archive_writer_add(h->writer, e, NULL);
    hf_log_entry_unref(e);
    return h->index;
}

static uint64_t add(struct history *h, int64_t ms, uint16_t op)
{
    return add_command(h, ms, op, hf_slice_str(""));
}

static uint64_t add_write(struct history *h, int64_t ms)
{
    return add_command(h, ms, HF_OP_SWAPDB, hf_slice("\0\1", 2));
}

static uint64_t add_internal(struct history *h, int64_t ms)
{
    static const uint8_t position[8];

    return add_command(h, ms, HF_OP_COMMON_CONFIRM, hf_slice(position, sizeof position));
}

/* A batch with the changes that shard 0 made at the indexes from first to last. */
static uint64_t add_batch(struct history *h, int64_t ms, uint64_t position, uint64_t first, uint64_t last)
{
    struct hf_buf batch = {0};
    uint64_t index;

    hf_buf_put_u32(&batch, 1);
    hf_buf_put_u64(&batch, position);
    hf_buf_put_u64(&batch, 0);
    for (; first <= last; first++) {
        hf_buf_put_u32(&batch, 9);
        hf_buf_put_u64(&batch, first);
        hf_buf_put_u8(&batch, 0);
    }
    index = add_command(h, ms, HF_OP_COMMON, hf_buf_slice(&batch));
    hf_buf_free(&batch);
    return index;
}

static void add_base(struct history *h, int64_t ms)
{
    struct hf_archive_base base = {.index = h->index, .id = 1, .time_ms = T0 + ms, .database_bytes = 1};

    ck_assert_int_eq(hf_archive_part_put(&h->archive, &base, 0, hf_slice_str("x"), &call), 0);
    ck_assert_int_eq(hf_archive_base_put(&h->archive, &base, &call), 0);
}

static void add_point(struct history *first, struct history *second, int64_t ms)
{
    struct hf_archive_point point = {.time_ms = T0 + ms, .n_shards = 2};

    memcpy(point.shards[0].history, first->archive.history, HF_ARCHIVE_HISTORY_SIZE);
    memcpy(point.shards[1].history, second->archive.history, HF_ARCHIVE_HISTORY_SIZE);
    point.shards[0].index = add_internal(first, ms + 1);
    point.shards[1].index = add_batch(second, ms + 2, first->index, first->index, first->index);
    ck_assert_int_eq(hf_archive_point_put(&first->archive, &point, &call), 0);
}

static struct hf_archive_shard second_shard(const char *cluster)
{
    struct hf_archive_shard place = {.shard = 1};

    memcpy(place.cluster, cluster, sizeof place.cluster);
    memset(place.slots + sizeof place.slots / 2, 0xFF, sizeof place.slots / 2);
    return place;
}

static void split(const char *cluster)
{
    struct hf_archive_shard place = second_shard(cluster);

    memcpy(place.parent, A, sizeof place.parent);
    place.fork_index = FORK;
    ck_assert_int_eq(hf_archive_shard_put(&b->archive, &place, &call), 0);
}

/* Entry i of shard 0 has the time 100 i. The child begins at 1500, and has a base at index 13. */
static void set_up(void)
{
    memory_store_init(&memory);
    n_histories = 0;
    a = begin(A, 1, &(struct hf_archive_shard){.cluster = A, .whole_index = FORK - 1, .whole_ms = T0 + 100 * FORK});
    add_write(a, 100);
    add_base(a, 100);
    while (a->index < 20)
        add_write(a, 100 * ((int64_t)a->index + 1));
    b = begin(B, FORK + 2, NULL);
    split(A);
    add_internal(b, 1500);
    add_batch(b, 1600, 1, 11, 11);
    add_base(b, 1600);
}

static void tear_down(void)
{
    for (size_t i = 0; i < source.n_catalogs; i++)
        hf_archive_catalog_free(&source.catalogs[i]);
    for (size_t i = 0; i < n_histories; i++)
        hf_archive_writer_free(histories[i].writer);
    hf_archive_catalogs_free(&source.for_points);
    hf_free(source.catalogs);
    hf_free(source.lineage.at);
    source = (struct hf_source){0};
    hf_free(cut);
    cut = NULL;
    memory.store.close(&memory.store);
}

/* ---- choosing -------------------------------------------------------------------------------------------- */

/* The histories must have been begun in the order of hf_source.catalogs. */
static void open_source(void)
{
    struct hf_buf names = {0}, object = {0};

    source = (struct hf_source){
        .archive.store = &memory.store, .for_points.archive.store = &memory.store, .shard = HF_SHARD_NONE};
    source.catalogs = hf_calloc(HISTORY_MAX, sizeof *source.catalogs);
    for (struct history *h = histories; h < histories + n_histories; h++) {
        struct hf_archive_log log;

        hf_archive_writer_finish(h->writer, &h->archive, &log, &object);
        ck_assert_int_eq(hf_archive_log_put(&h->archive, 1, hf_buf_slice(&object), &call), 0);
        ck_assert_int_eq(
            hf_archive_head_put(&h->archive, &(struct hf_archive_head){1, h->index, T0 + h->end_ms, 1, 1, 0, 0}, &call),
            0);
    }
    ck_assert_int_eq(hf_archive_histories(&source.archive, &names, &call), 0);
    ck_assert_int_eq(hf_lineage_load(&source.archive, hf_buf_slice(&names), &source.lineage, &call), 0);
    for (const struct history *h = histories; h < histories + n_histories; h++) {
        struct hf_archive_catalog *c = &source.catalogs[source.n_catalogs++];

        ck_assert_int_eq(hf_archive_catalog_load(&h->archive, c, &call), 0);
        hf_lineage_find(&source.lineage, h->archive.history)->catalog = c;
    }
    hf_buf_free(&names);
    hf_buf_free(&object);
}

/* Describes the result as "a:12 b:13", with ".K" and "+" for a part of an entry and of a batch, or as "error". */
static const char *choose(struct hf_moment_options options, bool is_instant)
{
    static char text[256];
    struct hf_slots all;
    size_t n = 0;

    if (!source.catalogs)
        open_source();
    memset(&all, 0xFF, sizeof all);
    options.is_quiet = true;
    hf_free(cut);
    if ((is_instant ? hf_cut_at_instant(&source, &options, &cut) : hf_cut_for_slots(&source, &options, &all, &cut)) !=
        HF_TOOL_OK)
        return "error";
    for (const struct hf_cut_part *p = cut->parts; p < cut->parts + cut->n_parts; p++) {
        n += (size_t)snprintf(text + n, sizeof text - n, "%s%c:%u", n != 0 ? " " : "",
                              p->moment.catalog->archive.history[0], (unsigned)p->moment.index);
        if (p->moment.n_commands != HF_MOMENT_ALL_COMMANDS)
            n += (size_t)snprintf(text + n, sizeof text - n, ".%u%s", p->moment.n_commands,
                                  p->moment.change_at != 0 ? "+" : "");
    }
    return text;
}

static const char *at(int64_t ms, bool is_instant)
{
    char time[HF_TIME_SIZE];

    return choose((struct hf_moment_options){.at = hf_time_format(T0 + ms, time)}, is_instant);
}

static const char *before(const char *position, bool is_instant)
{
    return choose((struct hf_moment_options){.before = position}, is_instant);
}

static const char *latest(bool is_instant)
{
    return choose((struct hf_moment_options){0}, is_instant);
}

#define SLOTS   false
#define INSTANT true

/* ---- the tests ------------------------------------------------------------------------------------------- */

START_TEST(positions_name_their_shard)
{
    static const char *const bad[] = {":5", "1:", "64:5", "-1:5", "1:2:3", "x:5", "1:5.0", "1:0"};
    uint32_t shard = 7, command;
    uint64_t index;

    ck_assert(hf_moment_parse_position("5.2", &shard, &index, &command) && shard == 7 && index == 5 && command == 2);
    ck_assert(hf_moment_parse_position("63:6", &shard, &index, &command) && shard == 63 && index == 6 && command == 0);
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        ck_assert_msg(!hf_moment_parse_position(bad[i], &shard, &index, &command), "%s", bad[i]);
}
END_TEST

START_TEST(the_parent_has_the_slots_until_the_child_has_a_base)
{
    add_write(b, 1700);
    ck_assert_str_eq(at(950, SLOTS), "a:9");
    ck_assert(!cut->is_sharded && hf_slots_count(&cut->parts[0].slots) == HF_KEY_SLOTS);
    ck_assert_str_eq(at(1250, SLOTS), "a:12 a:10");
    ck_assert_str_eq(at(1550, SLOTS), "a:15 a:10");
    ck_assert_str_eq(at(1750, SLOTS), "a:17 b:14");
    ck_assert(hf_slots_have(&cut->parts[0].slots, 8191) && !hf_slots_have(&cut->parts[0].slots, 8192));
    ck_assert(hf_slots_have(&cut->parts[1].slots, 8192) && !hf_slots_have(&cut->parts[1].slots, 8191));
    ck_assert_str_eq(latest(SLOTS), "a:20 b:14");
    ck_assert_str_eq(at(END_MS + 1, SLOTS), "error");
}
END_TEST

START_TEST(a_write_before_the_first_base_is_not_dropped)
{
    ck_assert_int_eq(hf_archive_remove(&b->archive, &(struct hf_archive_name){HF_ARCHIVE_BASE, 13, 1, 0, 0}, &call), 0);
    add_write(b, 1700);
    add_write(b, 1800);
    add_base(b, 1800);
    ck_assert_str_eq(at(1650, SLOTS), "a:16 a:10");
    ck_assert_str_eq(at(1750, SLOTS), "error");
    source.shard = 0;
    ck_assert_str_eq(at(1750, SLOTS), "a:17");
}
END_TEST

START_TEST(the_clock_of_a_child_does_not_decide_that_it_exists)
{
    struct hf_archive_shard place = {.shard = 2, .cluster = A, .parent = B, .fork_index = 15};
    struct history *c;

    place.slots[sizeof place.slots - 1] = 0xFF;
    add_write(b, 5000);
    add_internal(b, 6000);
    c = begin(C, 17, &place);
    add_internal(c, 4000);
    add_base(c, 4000);
    ck_assert_str_eq(at(5500, SLOTS), "a:20 b:14");
    ck_assert_str_eq(at(6500, SLOTS), "a:20 b:15 c:17");
    ck_assert_uint_eq(hf_slots_count(&cut->parts[2].slots), 8);
}
END_TEST

START_TEST(other_shards_are_cut_at_the_time_of_a_position)
{
    add_write(b, 1799);
    add_write(b, 1800);
    add_write(b, 1801);
    ck_assert_str_eq(before("0:18.1", SLOTS), "a:17 b:14");
    ck_assert_str_eq(before("18", SLOTS), "a:17 b:14");
    ck_assert_str_eq(before("1:15.1", SLOTS), "a:18 b:14");
    ck_assert_str_eq(before("1:5", SLOTS), "error");
    ck_assert_str_eq(before("2:15", SLOTS), "error");
}
END_TEST

START_TEST(each_shard_is_cut_before_its_part_of_a_flush)
{
    add(a, 100000, HF_OP_FLUSHALL);
    add_write(a, 101000);
    add_write(b, 110000); /* acknowledged after shard 0 was flushed */
    add(b, 115000, HF_OP_FLUSHDB);
    add(b, 120000, HF_OP_FLUSHALL);
    ck_assert_str_eq(before("0:21.1", SLOTS), "a:20 b:15");
    ck_assert_str_eq(before("1:16.1", SLOTS), "a:20 b:15");
    ck_assert_str_eq(before("1:15.1", SLOTS), "a:22 b:14"); /* shard 0 has no FLUSHDB */
}
END_TEST

START_TEST(flushes_in_quick_succession_are_matched_by_their_order)
{
    add(a, 100000, HF_OP_FLUSHALL);
    add(a, 100030, HF_OP_FLUSHALL);
    add(b, 100020, HF_OP_FLUSHALL);
    add(b, 100050, HF_OP_FLUSHALL);
    add(a, 130000, HF_OP_FLUSHALL); /* only in shard 0 */
    ck_assert_str_eq(before("1:14.1", SLOTS), "a:20 b:13");
    ck_assert_str_eq(before("0:22.1", SLOTS), "a:21 b:14");
    ck_assert_str_eq(before("0:23.1", SLOTS), "a:22 b:15");
}
END_TEST

START_TEST(each_shard_is_cut_before_it_applies_a_common_change)
{
    add(a, 100000, OP_DELETE);
    add_write(b, 400000); /* it could not be reached */
    add_batch(b, 500000, 2, 21, 21);
    add_write(b, 500001);
    add_batch(b, 500002, 2, 21, 21); /* a repetition */
    ck_assert_str_eq(before("0:21.1", SLOTS), "a:20 b:14");
}
END_TEST

START_TEST(the_earlier_changes_of_a_batch_are_applied)
{
    add(a, 100000, OP_DELETE);
    add_batch(b, 100001, 2, 19, 21);
    ck_assert_str_eq(before("0:21.1", SLOTS), "a:20 b:14.1+");
}
END_TEST

START_TEST(a_batch_that_was_applied_in_part_is_passed)
{
    add(a, 100000, OP_DELETE);
    add_batch(b, 100001, 2, 20, 21);
    add_write(b, 100002);
    add_batch(b, 100003, 3, 21, 21);
    ck_assert_str_eq(before("0:21.1", SLOTS), "a:20 b:15");
}
END_TEST

START_TEST(a_common_change_is_found_despite_the_clocks)
{
    add(a, 300000, OP_DELETE);
    add(a, 400000, OP_DELETE);
    add_write(b, 2000);
    add_batch(b, 3000, 2, 21, 21);
    add_write(b, 4000);
    add_write(b, 800000); /* and it has not received the second one */
    ck_assert_str_eq(before("0:21.1", SLOTS), "a:20 b:14");
    ck_assert_str_eq(before("0:22.1", SLOTS), "a:21 b:17");
}
END_TEST

START_TEST(an_instant_is_the_last_point_or_the_unsplit_cluster)
{
    add_point(a, b, 3000);
    add_write(b, 3500);
    add_point(a, b, 4000);
    add_write(a, 4500);
    ck_assert_str_eq(at(550, INSTANT), "a:5");
    ck_assert_str_eq(at(2999, INSTANT), "a:9");
    ck_assert(!cut->is_sharded);
    ck_assert_str_eq(at(3000, INSTANT), "a:21 b:14");
    ck_assert(cut->is_point && cut->time_ms == T0 + 3000);
    ck_assert_str_eq(latest(INSTANT), "a:22 b:16");
    ck_assert_str_eq(before("1:15.1", INSTANT), "a:21 b:14");
    ck_assert_str_eq(before("0:23.1", INSTANT), "a:22 b:16");
    ck_assert_str_eq(choose((struct hf_moment_options){.index = "0:21"}, INSTANT), "a:21 b:14");
}
END_TEST

START_TEST(a_point_between_the_parts_of_a_flush_is_not_before_it)
{
    add_point(a, b, 3000);
    add(b, 3990, HF_OP_FLUSHALL);
    add_point(a, b, 4000);
    add(a, 4010, HF_OP_FLUSHALL);
    ck_assert_str_eq(before("0:23.1", INSTANT), "a:21 b:14");
}
END_TEST

START_TEST(a_restored_cluster_is_another_one)
{
    struct hf_archive_shard place = second_shard(C);
    struct history *c = begin(C, RECOVERED, &(struct hf_archive_shard){.cluster = C}), *d = begin(D, RECOVERED, &place);

    add_point(a, b, 3000);
    a->end_ms = b->end_ms = 6000;
    for (struct history *h = c; h <= d; h++) {
        add_write(h, 5000);
        add_base(h, 5000);
    }
    add_point(c, d, 7000);
    ck_assert_str_eq(at(4000, INSTANT), "a:21 b:14");
    ck_assert_str_eq(at(5500, INSTANT), "error");
    ck_assert_str_eq(at(5500, SLOTS), "error");
    ck_assert_str_eq(latest(SLOTS), "error");
    ck_assert_str_eq(at(8000, INSTANT), "c:1000000001 d:1000000001");
    ck_assert_str_eq(at(6500, SLOTS), "c:1000000000 d:1000000000");
}
END_TEST

START_TEST(a_recovered_shard_0_continues_its_cluster)
{
    struct history *c = begin(C, RECOVERED, &(struct hf_archive_shard){.generation = 1, .cluster = C});

    add_point(a, b, 3000);
    a->end_ms = 4000;
    split(C);
    add_write(c, 5000);
    add_base(c, 5000);
    add_point(c, b, 7000);
    ck_assert_str_eq(at(3500, SLOTS), "a:21 b:14");
    ck_assert_str_eq(at(6000, SLOTS), "c:1000000000 b:14");
    ck_assert_str_eq(at(6000, INSTANT), "a:21 b:14");
    ck_assert_str_eq(latest(INSTANT), "c:1000000001 b:15");
    ck_assert(hf_lineage_is_replaced(&source.lineage, hf_lineage_find(&source.lineage, A)));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cut");
    TCase *tc = tcase_create("cut");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_add_test(tc, positions_name_their_shard);
    tcase_add_test(tc, the_parent_has_the_slots_until_the_child_has_a_base);
    tcase_add_test(tc, a_write_before_the_first_base_is_not_dropped);
    tcase_add_test(tc, the_clock_of_a_child_does_not_decide_that_it_exists);
    tcase_add_test(tc, other_shards_are_cut_at_the_time_of_a_position);
    tcase_add_test(tc, each_shard_is_cut_before_its_part_of_a_flush);
    tcase_add_test(tc, flushes_in_quick_succession_are_matched_by_their_order);
    tcase_add_test(tc, each_shard_is_cut_before_it_applies_a_common_change);
    tcase_add_test(tc, the_earlier_changes_of_a_batch_are_applied);
    tcase_add_test(tc, a_batch_that_was_applied_in_part_is_passed);
    tcase_add_test(tc, a_common_change_is_found_despite_the_clocks);
    tcase_add_test(tc, an_instant_is_the_last_point_or_the_unsplit_cluster);
    tcase_add_test(tc, a_point_between_the_parts_of_a_flush_is_not_before_it);
    tcase_add_test(tc, a_restored_cluster_is_another_one);
    tcase_add_test(tc, a_recovered_shard_0_continues_its_cluster);
    suite_add_tcase(suite, tc);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed != 0;
}
