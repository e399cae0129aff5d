/* test_point.c: restore points and the descriptions of shards, in memory. Entry i of a history is alone in its object,
 * and point i has that entry of both histories, at the time AT(i). */
#include "archive/internal.h"
#include "archive/point.h"
#include "base/util.h"
#include "memory_store.h"

#include <check.h>
#include <stdio.h>

#define ZERO  "00112233445566778899aabbccddeeff"
#define ONE   "ffeeddccbbaa99887766554433221100"
#define KEY   "0101010101010101010101010101010101010101010101010101010101010101\n"
#define AT(i) (INT64_C(1700000000000) + 1000 * (int64_t)(i))

static struct memory_store memory;
static struct hf_archive zero, one;
static struct hf_object_call call;
static struct hf_archive_choice choice;
static struct hf_keys *keys;

static void set_up(void)
{
    memory_store_init(&memory);
    zero = (struct hf_archive){.store = &memory.store, .history = ZERO};
    one = (struct hf_archive){.store = &memory.store, .history = ONE};
    keys = NULL;
}

static void tear_down(void)
{
    hf_keys_free(keys);
    memory.store.close(&memory.store);
}

static void use_key(void)
{
    ck_assert_int_eq(hf_keys_parse(hf_slice_str(KEY), "keys", &keys, call.why, sizeof call.why), 0);
    zero.keys = one.keys = keys;
}

static void write_log(const struct hf_archive *a, uint64_t n)
{
    struct hf_archive_writer *writer = hf_archive_writer_new();
    struct hf_entry_writer entries = {0};
    struct hf_archive_log last = {0};
    struct hf_buf object = {0};

    for (uint64_t index = 1; index <= n; index++) {
        struct hf_log_entry *e;

        hf_entry_begin(&entries);
        e = hf_entry_finish(&entries, 0, AT(index), 0);
        e->index = index;
        e->term = 1;
        hf_archive_writer_begin(writer, last.sequence ? &last : NULL, 1, 0, 0);
        hf_archive_writer_add(writer, e, NULL);
        hf_archive_writer_finish(writer, a, &last, &object);
        ck_assert_int_eq(hf_archive_log_put(a, last.sequence, hf_buf_slice(&object), &call), 0);
        hf_log_entry_unref(e);
    }
    ck_assert_int_eq(hf_archive_head_put(a, &(struct hf_archive_head){.sequence = n, .index = n}, &call), 0);
    hf_buf_free(&object);
    hf_entry_writer_free(&entries);
    hf_archive_writer_free(writer);
}

static void write_base(const struct hf_archive *a, uint64_t index)
{
    struct hf_archive_base base = {.index = index, .id = 7, .time_ms = AT(index), .database_bytes = 1};

    ck_assert_int_eq(hf_archive_part_put(a, &base, 0, hf_slice("x", 1), &call), 0);
    ck_assert_int_eq(hf_archive_base_put(a, &base, &call), 0);
}

static struct hf_archive_name write_point(uint64_t index, int64_t time_ms)
{
    struct hf_archive_point point = {time_ms, time_ms, 2, {{ZERO, index}, {ONE, index}}};

    ck_assert_int_eq(hf_archive_point_put(&zero, &point, &call), 0);
    return (struct hf_archive_name){.kind = HF_ARCHIVE_POINT, .number = index, .id = (uint64_t)time_ms};
}

/* Points 1 to n, and bases at 1 and at base_of_one. */
static void write_cluster(uint64_t n, uint64_t base_of_one)
{
    write_log(&zero, n);
    write_log(&one, n);
    write_base(&zero, 1);
    write_base(&one, base_of_one);
    for (uint64_t i = 1; i <= n; i++)
        (void)write_point(i, AT(i));
}

static struct hf_buf *object_of(struct hf_archive_name name)
{
    char path[HF_ARCHIVE_NAME_SIZE];

    hf_archive_format_name(ZERO, &name, path);
    return memory_store_find(&memory, path, false);
}

/* Returns the index of the point, or the error. */
static int64_t find(int64_t time_ms, const struct hf_archive_position *bound)
{
    struct hf_archive_catalogs all = {.archive = zero};
    int rc = hf_archive_point_find(&all, ZERO, time_ms, bound, &choice, &call);

    hf_archive_catalogs_free(&all);
    return rc != 0 ? rc : (int64_t)choice.point.shards[0].index;
}

START_TEST(the_last_point_up_to_a_time_is_chosen)
{
    if (_i)
        use_key();
    write_cluster(9, 1);
    ck_assert_int_eq(find(INT64_MAX, NULL), 9);
    ck_assert_int_eq(find(AT(5), NULL), 5);
    ck_assert_int_eq(find(AT(5) - 1, NULL), 4);
    ck_assert(choice.n_skipped == 0 && choice.point.time_ms == AT(4) && choice.point.n_shards == 2);
    ck_assert_str_eq(choice.point.shards[1].history, ONE);
    ck_assert_int_eq(find(AT(1) - 1, NULL), HF_E_NOENT);
    ck_assert_int_eq(find(AT(8), &(struct hf_archive_position){ONE, 3}), 3);
    ck_assert_uint_eq(choice.n_skipped, 0);
}
END_TEST

START_TEST(a_point_counts_only_if_every_history_can_restore_it)
{
    write_cluster(500, 3);
    ck_assert_int_eq(find(AT(2), NULL), HF_E_NOENT);
    ck_assert_ptr_nonnull(strstr(call.why, ONE " of shard 1 cannot restore index 2"));
    ck_assert_int_eq(hf_archive_remove(&one, &(struct hf_archive_name){.kind = HF_ARCHIVE_LOG, .number = 7}, &call), 0);
    memory.n_reads = 0;
    ck_assert_int_eq(find(INT64_MAX, NULL), 6);
    ck_assert_uint_eq(choice.n_skipped, 494);
    ck_assert_uint_lt(memory.n_reads, 50);
    write_base(&one, 400);
    ck_assert_int_eq(find(AT(400), NULL), 400);
    ck_assert_int_eq(find(AT(399), NULL), 6);
}
END_TEST

START_TEST(a_damaged_point_is_skipped)
{
    write_cluster(3, 1);
    object_of(write_point(3, AT(3)))->data[ARCHIVE_HEADER_BYTES] ^= 1;
    ck_assert_int_eq(find(INT64_MAX, NULL), 2);
    ck_assert(choice.n_skipped == 1 && strstr(choice.skipped, "is damaged"));
}
END_TEST

START_TEST(a_clock_that_was_set_back_yields_no_later_state)
{
    struct hf_archive_name name;

    write_cluster(5, 1);
    name = write_point(5, AT(5));
    ck_assert_int_eq(hf_archive_remove(&zero, &name, &call), 0);
    (void)write_point(5, AT(0));
    ck_assert_int_eq(find(AT(2), NULL), 2);
    ck_assert_int_eq(find(INT64_MAX, NULL), 5);
}
END_TEST

START_TEST(a_plain_point_is_refused_in_an_encrypted_history)
{
    use_key();
    write_cluster(2, 1);
    zero.keys = NULL;
    (void)write_point(2, AT(2));
    zero.keys = keys;
    zero.allows_plain = true;
    ck_assert_int_eq(find(INT64_MAX, NULL), HF_E_LOCKED);
}
END_TEST

START_TEST(a_shard_is_described_and_removed_with_its_history)
{
    struct hf_archive_shard shard = {.shard = 3, .generation = 2, .cluster = ONE, .slots = {[2047] = 0x80}}, read;
    uint64_t n_deleted = 0;

    ck_assert_int_eq(hf_archive_shard_get(&zero, &read, &call), HF_E_NOENT);
    if (_i) {
        shard.fork_index = 17;
        strcpy(shard.parent, ONE);
    }
    ck_assert_int_eq(hf_archive_shard_put(&zero, &shard, &call), 0);
    ck_assert_int_eq(hf_archive_shard_get(&zero, &read, &call), 0);
    ck_assert(read.shard == 3 && read.generation == 2 && read.fork_index == shard.fork_index &&
              read.slots[2047] == 0x80);
    ck_assert(strcmp(read.cluster, ONE) == 0 && strcmp(read.parent, shard.parent) == 0);
    (void)write_point(1, AT(1));
    ck_assert_int_eq(hf_archive_remove_history(&zero, &n_deleted, &call), 0);
    ck_assert_uint_eq(memory.n, 0);
}
END_TEST

static void garble(struct hf_buf *object, struct hf_prng *prng)
{
    size_t body = object->len - ARCHIVE_HEADER_BYTES;
    uint8_t byte = (uint8_t)hf_prng_next(prng);

    switch (hf_prng_below(prng, 4)) {
    case 0:
        object->data[72 + hf_prng_below(prng, 40)] = byte; /* the fields */
        break;
    case 1:
        object->data[ARCHIVE_HEADER_BYTES + hf_prng_below(prng, body < 80 ? body : 80)] = byte;
        break;
    case 2:
        object->len -= 1 + hf_prng_below(prng, body);
        break;
    default:
        hf_buf_put_u8(object, byte);
    }
    memory_store_repair(object);
}

START_TEST(garbage_with_valid_checksums_is_refused_or_well_formed)
{
    const struct hf_archive_shard shard = {.shard = 1, .cluster = ONE, .parent = ONE, .fork_index = 5};
    unsigned n_refused = 0;
    struct hf_prng prng;

    hf_prng_seed(&prng, 1);
    for (int i = 0; i < 2000; i++) {
        struct hf_archive_name name = write_point(4, AT(4));
        struct hf_archive_point point;
        struct hf_archive_shard read;
        int rc;

        garble(object_of(name), &prng);
        rc = hf_archive_point_get(&zero, &name, &point, &call);
        n_refused += rc == HF_E_CORRUPT;
        ck_assert(rc == HF_E_CORRUPT || (rc == 0 && point.n_shards == 2 && point.shards[0].index == 4 &&
                                         hf_archive_is_history(hf_slice_str(point.shards[1].history))));
        ck_assert_int_eq(hf_archive_shard_put(&zero, &shard, &call), 0);
        garble(object_of((struct hf_archive_name){.kind = HF_ARCHIVE_SHARD}), &prng);
        rc = hf_archive_shard_get(&zero, &read, &call);
        ck_assert(rc == HF_E_CORRUPT ||
                  (rc == 0 && read.shard < HF_ARCHIVE_SHARDS_MAX && hf_archive_is_history(hf_slice_str(read.cluster))));
    }
    ck_assert_uint_gt(n_refused, 1000);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("point");
    SRunner *runner = srunner_create(suite);
    TCase *c = tcase_create("point");
    int failed;

    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_loop_test(c, the_last_point_up_to_a_time_is_chosen, 0, 2);
    tcase_add_test(c, a_point_counts_only_if_every_history_can_restore_it);
    tcase_add_test(c, a_damaged_point_is_skipped);
    tcase_add_test(c, a_clock_that_was_set_back_yields_no_later_state);
    tcase_add_test(c, a_plain_point_is_refused_in_an_encrypted_history);
    tcase_add_loop_test(c, a_shard_is_described_and_removed_with_its_history, 0, 2);
    tcase_add_test(c, garbage_with_valid_checksums_is_refused_or_well_formed);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
