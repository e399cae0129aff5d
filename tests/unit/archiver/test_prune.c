/* test_prune.c: what pruning deletes and what it must keep. Log object N has only the entry N, at hour N. */
#include "archiver/prune.h"
#include "sim/world.h"

#include <check.h>
#include <stdio.h>

#define HOUR  INT64_C(3600000)
#define EPOCH (400000 * HOUR)
#define TERM  5

static struct hf_sim_world *world;
static struct hf_sim_node *node;
static struct hf_archive archive;
static struct hf_object_call call;
static struct hf_archive_log last;
static int (*real_remove)(struct hf_object_store *store, const char *name, struct hf_object_call *call);
static int removals_left;

static int remove_until_crash(struct hf_object_store *store, const char *name, struct hf_object_call *c)
{
    return removals_left-- > 0 ? real_remove(store, name, c) : HF_E_IO;
}

static void set_up(void)
{
    struct hf_fs *fs;

    world = hf_sim_world_new(1);
    node = hf_sim_node_new(world, 0);
    hf_sim_disk_be_strict(hf_sim_node_fs(node), 1);
    fs = hf_sim_node_env(node)->fs;
    ck_assert_int_eq(fs->mkdir(fs, "/archive"), 0);
    archive = (struct hf_archive){.history = "0123456789abcdef0123456789abcdef"};
    ck_assert_int_eq(hf_object_store_open(fs, &(struct hf_object_config){.url = "/archive"}, &archive.store, call.why,
                                          sizeof call.why),
                     0);
    real_remove = archive.store->remove;
    archive.store->remove = remove_until_crash;
    removals_left = 1000;
    last = (struct hf_archive_log){0};
}

static void tear_down(void)
{
    archive.store->close(archive.store);
    hf_sim_node_free(node);
    hf_sim_world_free(world);
}

static void add_log(uint64_t first, uint64_t end)
{
    struct hf_archive_writer *writer = hf_archive_writer_new();
    struct hf_entry_writer entries = {0};
    struct hf_buf object = {0};

    for (uint64_t index = first; index <= end; index++) {
        struct hf_log_entry *e;

        hf_entry_begin(&entries);
        e = hf_entry_finish(&entries, 0, (int64_t)index * HOUR, 0);
        e->index = index;
        e->term = TERM;
        hf_archive_writer_begin(writer, last.sequence ? &last : NULL, 1, EPOCH, 0);
        hf_archive_writer_add(writer, e, NULL);
        hf_archive_writer_finish(writer, &archive, &last, &object);
        ck_assert_int_eq(hf_archive_log_put(&archive, last.sequence, hf_buf_slice(&object), &call), 0);
        hf_log_entry_unref(e);
    }
    ck_assert_int_eq(
        hf_archive_head_put(&archive, &(struct hf_archive_head){.sequence = last.sequence, .index = end}, &call), 0);
    hf_buf_free(&object);
    hf_entry_writer_free(&entries);
    hf_archive_writer_free(writer);
}

static struct hf_archive_base add_parts(uint64_t index, uint64_t term)
{
    int64_t time_ms = EPOCH + (int64_t)index * HOUR;
    struct hf_archive_base base = {
        .index = index, .id = archiver_base_id(term, time_ms), .time_ms = time_ms, .database_bytes = 2};

    for (uint64_t offset = 0; offset < 2; offset++)
        ck_assert_int_eq(hf_archive_part_put(&archive, &base, offset, hf_slice("x", 1), &call), 0);
    return base;
}

static struct hf_archive_base add_base(uint64_t index)
{
    struct hf_archive_base base = add_parts(index, TERM);

    ck_assert_int_eq(hf_archive_base_put(&archive, &base, &call), 0);
    return base;
}

static struct hf_archive_base add_usual_history(void)
{
    add_log(1, 9);
    (void)add_base(2);
    (void)add_base(8);
    return add_base(5);
}

static bool print_number(void *data, const struct hf_archive_name *name)
{
    char *text = data;
    size_t n = strlen(text);

    snprintf(text + n, 64 - n, "%u", (unsigned)name->number);
    return true;
}

/* The sequences or indexes of the objects, without separators. */
static const char *numbers(enum hf_archive_kind kind)
{
    static char text[64];

    text[0] = 0;
    ck_assert_int_eq(hf_archive_list(&archive, kind, 0, print_number, text, &call), 0);
    return text;
}

static struct survey survey;

static int prune(int64_t wall_hour, int64_t log_hour, int64_t retention_hours)
{
    struct pruning p = {.archive = &archive,
                        .term = TERM,
                        .retention_ms = (uint64_t)(retention_hours * HOUR),
                        .wall_ms = EPOCH + wall_hour * HOUR,
                        .log_ms = log_hour * HOUR};
    int rc = archiver_expire(&p, &call);

    ck_assert(p.has_survey);
    survey = p.survey;
    return rc != 0 ? rc : archiver_sweep(&p, &call);
}

START_TEST(the_last_base_before_the_horizon_stays)
{
    (void)add_usual_history();
    ck_assert_int_eq(prune(9, 9, 0), 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_LOG), "123456789");
    ck_assert_int_eq(prune(9, 9, 5), 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_BASE), "258");
    ck_assert_int_eq(prune(9, 9, 2), 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_BASE), "58");
    ck_assert_str_eq(numbers(HF_ARCHIVE_PART), "5588");
    ck_assert_str_eq(numbers(HF_ARCHIVE_LOG), "56789");
    ck_assert(survey.n_bases == 2 && survey.oldest_index == 5 && survey.newest.index == 8 && survey.is_end_restorable);
}
END_TEST

START_TEST(the_newest_base_and_log_object_never_expire)
{
    (void)add_usual_history();
    (void)add_base(9);
    ck_assert_int_eq(prune(1000, 1000, 1), 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_BASE), "9");
    ck_assert_str_eq(numbers(HF_ARCHIVE_LOG), "9");
}
END_TEST

START_TEST(a_jump_of_one_clock_deletes_nothing)
{
    (void)add_usual_history();
    ck_assert_int_eq(prune(1000, 9, 8), 0);
    ck_assert_int_eq(prune(9, 1000, 8), 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_BASE), "258");
    ck_assert_str_eq(numbers(HF_ARCHIVE_LOG), "123456789");
}
END_TEST

START_TEST(a_base_without_all_parts_replaces_no_other)
{
    struct hf_archive_base base = add_usual_history();
    struct hf_archive_name part = {.kind = HF_ARCHIVE_PART, .number = base.index, .id = base.id, .part = 1};

    ck_assert_int_eq(hf_archive_remove(&archive, &part, &call), 0);
    ck_assert_int_eq(prune(9, 9, 2), 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_BASE), "258");
    ck_assert_str_eq(numbers(HF_ARCHIVE_LOG), "23456789");
    ck_assert_uint_eq(survey.n_damaged, 1);
}
END_TEST

START_TEST(a_deposed_leader_leaves_the_parts_of_its_successor)
{
    add_log(1, 9);
    (void)add_parts(3, TERM - 1);
    (void)add_parts(4, TERM);
    (void)add_base(5);
    (void)add_parts(6, TERM + 1);
    ck_assert_int_eq(prune(9, 9, 0), 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_PART), "5566");
}
END_TEST

START_TEST(a_crash_after_any_deletion_leaves_an_intact_history)
{
    (void)add_usual_history();
    do {
        removals_left = 1;
        (void)prune(9, 9, 1);
        ck_assert_msg(survey.n_damaged == 0, "%s", survey.damage);
        ck_assert(survey.is_end_restorable);
    } while (removals_left < 1);
    ck_assert_str_eq(numbers(HF_ARCHIVE_PART), "88");
    ck_assert_str_eq(numbers(HF_ARCHIVE_LOG), "89");
}
END_TEST

START_TEST(a_gap_or_a_lost_object_needs_a_new_base)
{
    add_log(1, 3);
    (void)add_base(2);
    add_log(7, 9);
    ck_assert_int_eq(prune(9, 9, 1), 0);
    ck_assert(!survey.is_end_restorable);
    ck_assert_uint_eq(survey.n_damaged, 0);
    (void)add_base(6); /* just before the run */
    ck_assert_int_eq(prune(9, 9, 1), 0);
    ck_assert(survey.is_end_restorable);
    ck_assert_str_eq(numbers(HF_ARCHIVE_BASE), "6");
    ck_assert_str_eq(numbers(HF_ARCHIVE_LOG), "456");

    ck_assert_int_eq(hf_archive_remove(&archive, &(struct hf_archive_name){.kind = HF_ARCHIVE_LOG, .number = 5}, &call),
                     0);
    ck_assert_int_eq(prune(9, 9, 1), 0);
    ck_assert(!survey.is_end_restorable);
}
END_TEST

START_TEST(other_histories_are_not_touched)
{
    (void)add_usual_history();
    archive.history[0] = 'f';
    last = (struct hf_archive_log){0};
    (void)add_usual_history();
    ck_assert_int_eq(prune(1000, 1000, 1), 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_BASE), "8");
    archive.history[0] = '0';
    ck_assert_str_eq(numbers(HF_ARCHIVE_PART), "225588");
    ck_assert_str_eq(numbers(HF_ARCHIVE_LOG), "123456789");
}
END_TEST

static struct hf_archive_extent add_extent(uint64_t segment, struct hf_archive_base *base)
{
    struct hf_archive_extent e = {.segment = segment, .id = base->id};

    ck_assert_int_eq(hf_archive_extent_put(&archive, base, &e, hf_slice("x", 1), &call), 0);
    return e;
}

static void add_manifest(struct hf_archive_base *base, struct hf_archive_extent *extents, size_t n)
{
    ck_assert_int_eq(
        hf_archive_manifest_put(&archive, base, &(struct hf_archive_extents){.at = extents, .n = n}, &call), 0);
}

static void remove_manifest(const struct hf_archive_base *base)
{
    struct hf_archive_name name = {.kind = HF_ARCHIVE_BASE, .number = base->index, .id = base->id};

    ck_assert_int_eq(hf_archive_remove(&archive, &name, &call), 0);
}

START_TEST(an_extent_stays_while_a_base_names_it)
{
    struct hf_archive_base first = add_parts(2, TERM - 1), abandoned = add_parts(3, TERM), second = add_parts(5, TERM),
                           later = add_parts(6, TERM + 1);
    struct hf_archive_extent extents[] = {add_extent(1, &first), add_extent(2, &first), add_extent(3, &second)};

    (void)add_extent(4, &abandoned);
    (void)add_extent(5, &later);
    add_log(1, 9);
    add_manifest(&first, extents, 2);
    add_manifest(&second, extents + 1, 2);
    ck_assert_int_eq(prune(9, 9, 0), 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_SEGMENT), "1235");
    do {
        removals_left = 1;
        (void)prune(9, 9, 1);
        ck_assert_msg(survey.n_damaged == 0, "%s", survey.damage);
    } while (removals_left < 1);
    ck_assert_str_eq(numbers(HF_ARCHIVE_SEGMENT), "235");
}
END_TEST

START_TEST(a_missing_extent_needs_a_new_base_but_leaves_the_old_one_usable)
{
    struct hf_archive_base base = add_parts(2, TERM);
    struct hf_archive_extent extent = add_extent(1, &base);

    add_log(1, 3);
    add_manifest(&base, &extent, 1);
    ck_assert_int_eq(
        hf_archive_remove(&archive, &(struct hf_archive_name){.kind = HF_ARCHIVE_SEGMENT, .number = 1, .id = base.id},
                          &call),
        0);
    ck_assert_int_eq(prune(3, 3, 0), 0);
    ck_assert(survey.n_bases == 1 && survey.n_damaged == 1 && !survey.is_end_restorable);
}
END_TEST

/* A successor replaces the only base just after one of the deposed leader's listings, or during it. */
static struct {
    int (*list)(struct hf_object_store *store, const char *prefix, const char *after, hf_object_visit *visit,
                void *data, struct hf_object_call *call);
    struct hf_archive_base old;
    struct hf_archive_extent extent;
    int listings_left;
    bool misses_both;
} race;

static int list_during_replacement(struct hf_object_store *store, const char *prefix, const char *after,
                                   hf_object_visit *visit, void *data, struct hf_object_call *c)
{
    bool is_now = strstr(prefix, "/base/") && --race.listings_left == 0;
    int rc = is_now && race.misses_both ? 0 : race.list(store, prefix, after, visit, data, c);

    if (is_now) {
        struct hf_archive_base base = add_parts(5, TERM + 1);

        add_manifest(&base, &race.extent, 1);
        remove_manifest(&race.old);
    }
    return rc;
}

START_TEST(a_deposed_leader_leaves_the_extents_that_its_successor_shares)
{
    add_log(1, 9);
    race.old = add_parts(2, TERM);
    race.extent = add_extent(1, &race.old);
    add_manifest(&race.old, &race.extent, 1);
    race.listings_left = 1 + _i / 2;
    race.misses_both = _i % 2;
    race.list = archive.store->list;
    archive.store->list = list_during_replacement;
    ck_assert_int_eq(prune(9, 9, 0), 0);
    ck_assert_int_le(race.listings_left, 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_SEGMENT), "1");
}
END_TEST

static void add_point(uint64_t index)
{
    int64_t log_ms = (int64_t)index * HOUR;
    struct hf_archive_point point = {EPOCH + log_ms, log_ms, 2, {{"", index}, {"ffffffffffffffffffffffffffffffff", 1}}};

    memcpy(point.shards[0].history, archive.history, sizeof archive.history);
    ck_assert_int_eq(hf_archive_point_put(&archive, &point, &call), 0);
}

/* Returns the index of the last point before the horizon, or 0. */
static uint64_t prune_shard_0(int64_t wall_hour, int64_t log_hour, uint64_t whole_index)
{
    struct pruning p = {.archive = &archive,
                        .term = TERM,
                        .retention_ms = HOUR,
                        .wall_ms = EPOCH + wall_hour * HOUR,
                        .log_ms = log_hour * HOUR,
                        .is_limited = true,
                        .kept_index = whole_index,
                        .has_points = true};

    ck_assert_int_eq(archiver_expire(&p, &call), 0);
    ck_assert_int_eq(archiver_sweep(&p, &call), 0);
    return p.points.kept.shards[0].index;
}

START_TEST(the_last_point_before_the_horizon_keeps_its_base)
{
    (void)add_usual_history();
    ck_assert_uint_eq(prune_shard_0(1000, 1000, 0), 0);
    ck_assert_uint_eq(prune_shard_0(1000, 1000, 3), 0);
    ck_assert_str_eq(numbers(HF_ARCHIVE_BASE), "258");
    for (uint64_t index = 3; index <= 7; index++)
        add_point(index);
    ck_assert_uint_eq(prune_shard_0(1000, 3, 0), 0);
    ck_assert_uint_eq(prune_shard_0(3, 1000, 0), 0);
    ck_assert_uint_eq(prune_shard_0(1000, 5, 0), 4);
    ck_assert_str_eq(numbers(HF_ARCHIVE_POINT), "4567");
    ck_assert_str_eq(numbers(HF_ARCHIVE_BASE), "258");
    ck_assert_uint_eq(prune_shard_0(1000, 1000, 0), 7);
    ck_assert_str_eq(numbers(HF_ARCHIVE_POINT), "7");
    ck_assert_str_eq(numbers(HF_ARCHIVE_BASE), "58");
    ck_assert_str_eq(numbers(HF_ARCHIVE_LOG), "56789");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("prune");
    TCase *c = tcase_create("retention");
    SRunner *runner = srunner_create(suite);
    int failed;

    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_test(c, the_last_base_before_the_horizon_stays);
    tcase_add_test(c, the_last_point_before_the_horizon_keeps_its_base);
    tcase_add_test(c, the_newest_base_and_log_object_never_expire);
    tcase_add_test(c, a_jump_of_one_clock_deletes_nothing);
    tcase_add_test(c, a_base_without_all_parts_replaces_no_other);
    tcase_add_test(c, a_deposed_leader_leaves_the_parts_of_its_successor);
    tcase_add_test(c, a_crash_after_any_deletion_leaves_an_intact_history);
    tcase_add_test(c, a_gap_or_a_lost_object_needs_a_new_base);
    tcase_add_test(c, other_histories_are_not_touched);
    tcase_add_test(c, an_extent_stays_while_a_base_names_it);
    tcase_add_test(c, a_missing_extent_needs_a_new_base_but_leaves_the_old_one_usable);
    tcase_add_loop_test(c, a_deposed_leader_leaves_the_extents_that_its_successor_shares, 0, 6);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
