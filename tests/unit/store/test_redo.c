/* test_redo.c: redo files restore the state that the entries would produce, or have no effect. Collections and undo are
 * covered by the random tests in their own files. */
#include "model.h"
#include "redo_disk.h"

#include "base/mem.h"
#include "store/internal.h"
#include "store/redo.h"

#include <stdio.h>

#define ROWS_MIN 8u

static struct hf_store *reopen(struct redo_disk *d, struct hf_store *s, uint64_t memory_max, uint64_t index_max)
{
    hf_store_abandon(s);
    s = open_with("a.db", memory_max);
    redo_disk_restore(d, s, ROWS_MIN, index_max);
    return s;
}

static uint64_t index_of(const struct hf_store *s)
{
    return hf_store_meta(s)->applied_index;
}

/* One entry that writes ROWS_MIN keys of this name, and its point. */
static void write_keys(struct redo_disk *d, struct hf_store *s, const char *name)
{
    char key[32];

    begin(s, 1);
    for (unsigned i = 0; i < ROWS_MIN; i++) {
        snprintf(key, sizeof key, "%s%u", name, i);
        put(s, key, name, 0);
    }
    end(s);
    redo_disk_complete(d, s);
}

static void finish(struct redo_disk *d, struct hf_store *s)
{
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
    verify_file(0);
    redo_disk_free(d);
}

/* Crashes at any step of the writer, with files that are whole, cut short or damaged. The model checks each answer of
 * the entries that are applied again. */
START_TEST(test_random_entries_match_the_model_after_restoring)
{
    struct model *m = hf_malloc(sizeof *m);
    unsigned group_bits = _i % 2 == 0 ? STORE_GROUP_BITS : 5;
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 4u << 20, 0);
    struct hf_prng p;

    hf_prng_seed(&p, (uint64_t)_i);
    uses_runs = _i >= 2; /* from the first restart on */
    model_init(m, (uint64_t)_i + 4800);
    hf_store_narrow_groups(s, group_bits);
    while (index_of(s) < 1500) {
        uint64_t kind = hf_prng_below(&p, 100);

        model_apply(m, s);
        for (uint64_t n = hf_prng_below(&p, 4); n != 0; n--)
            redo_disk_save(&d, s);
        if (kind < 10)
            redo_disk_complete(&d, s);
        if (kind % 3 == 0)
            redo_disk_step_writer(&d, s, 1 + hf_prng_below(&p, 40));
        if (kind % 20 == 7) {
            redo_disk_shake(&d, &p);
            s = reopen(&d, s, 4u << 20, m->index);
            s->group_bits = s->writer->group_bits = group_bits;
        }
        store_check(s);
        if (kind % 10 == 7 && index_of(s) == m->index)
            model_compare(m, s);
    }
    model_compare(m, s);
    ck_assert_uint_gt(d.n_restored, 20);
    ck_assert_uint_gt(d.n_merged, 5);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
    redo_disk_free(&d);
    hf_free(m);
}
END_TEST

START_TEST(test_restoring_asks_the_database_for_no_row)
{
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);
    struct hf_store_meta before;

    write_keys(&d, s, "a");
    ck_assert_int_eq(hf_store_commit(s), 0);
    write_keys(&d, s, "a");
    ck_assert(hf_store_freeze(s));
    write_keys(&d, s, "b");
    before = *hf_store_meta(s);
    s = reopen(&d, s, 0, 3);
    ck_assert_uint_eq(hf_store_durable_index(s), 1);
    ck_assert_uint_eq(index_of(s), 3);
    ck_assert_mem_eq(hf_store_meta(s)->digest, before.digest, 16);
    ck_assert_mem_eq(hf_store_meta(s)->history, before.history, 16);
    ck_assert(has(s, "a0") && has(s, "b7"));
    ck_assert_uint_eq(hf_counter_get(s->stats.misses), 0);
    finish(&d, s);
}
END_TEST

START_TEST(test_r48_a_file_counts_as_far_as_it_is_whole)
{
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);
    struct hf_buf *file;
    size_t first, all;

    write_keys(&d, s, "a");
    first = d.written;
    write_keys(&d, s, "b");
    file = redo_disk_file(&d, 0);
    all = file->len;
    for (size_t at = 0; at < all; at += 1 + at % 7) {
        file->data[at] ^= 1;
        s = reopen(&d, s, 0, 2);
        ck_assert_uint_eq(index_of(s), at >= first);
        ck_assert(has(s, "a0") == (at >= first) && !has(s, "b0"));
        file->data[at] ^= 1;
        file->len = at;
        s = reopen(&d, s, 0, 2);
        ck_assert_uint_eq(index_of(s), at >= first);
        file->len = all;
    }
    s = reopen(&d, s, 0, 2);
    ck_assert_uint_eq(index_of(s), 2);
    finish(&d, s);
}
END_TEST

/* Valid bytes at the wrong place: a block of the same file, or a whole piece. */
START_TEST(test_r48_a_misplaced_block_or_piece_ends_a_file)
{
    enum { BLOCK = 64 };
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);
    struct hf_buf *file, good = {0};
    size_t first, second;

    write_keys(&d, s, "a");
    first = d.written;
    write_keys(&d, s, "b");
    second = d.written;
    write_keys(&d, s, "c");
    file = redo_disk_file(&d, 0);
    hf_buf_put(&good, file->data, file->len);
    for (size_t at = first; at + BLOCK <= second; at += BLOCK) {
        memcpy(file->data + at, good.data + at - first, BLOCK);
        s = reopen(&d, s, 0, 3);
        ck_assert_uint_eq(index_of(s), 1);
        memcpy(file->data, good.data, good.len);
    }
    memcpy(file->data + first, good.data + second, good.len - second);
    file->len = first + good.len - second;
    s = reopen(&d, s, 0, 3);
    ck_assert_uint_eq(index_of(s), 1);
    ck_assert(has(s, "a0") && !has(s, "c0"));
    hf_buf_free(&good);
    finish(&d, s);
}
END_TEST

START_TEST(test_restoring_stays_within_the_journal_and_the_memory)
{
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);
    uint64_t bytes;

    write_keys(&d, s, "a");
    write_keys(&d, s, "b");
    bytes = hf_store_changed_bytes(s);
    write_keys(&d, s, "c");
    s = reopen(&d, s, 0, 1);
    ck_assert_uint_eq(index_of(s), 1);
    s = reopen(&d, s, bytes, 3);
    ck_assert_uint_eq(index_of(s), 2);
    finish(&d, s);
}
END_TEST

static void push_many(struct hf_store *s, const char *key)
{
    for (unsigned i = 0; i < 300; i++)
        hf_store_list_insert(s, hf_slice_str(key), (index_of(s) + 1) << 16, UINT64_MAX, hf_slice_str("0123456789"));
}

/* Entry 1, with nodes that are numbered from `first_node` on. */
static void write_list(struct hf_store *s, uint64_t first_node)
{
    hf_store_shrink_nodes(s, NODE_BYTES_MIN);
    s->next_node = first_node;
    begin(s, 1);
    push_many(s, "list");
    end(s);
}

/* A node crashes with entry 1 frozen and a file that begins behind it. It applies entry 1 again, gives its nodes other
 * numbers, and has that committed (_i = 0) or in a file (1). The old file names nodes that do not exist. */
START_TEST(test_r48_a_file_counts_only_on_the_state_that_it_was_written_on)
{
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);

    write_list(s, 1);
    redo_disk_complete(&d, s);
    ck_assert(hf_store_freeze(s));
    begin(s, 1);
    push_many(s, "list");
    end(s);
    redo_disk_complete(&d, s);
    ck_assert_ptr_nonnull(redo_disk_file(&d, 1));
    s = reopen(&d, s, 0, 0);
    write_list(s, 1000);
    if (_i == 0)
        ck_assert_int_eq(hf_store_commit(s), 0);
    else
        redo_disk_complete(&d, s);
    s = reopen(&d, s, 0, 2);
    ck_assert_uint_eq(index_of(s), 1);
    ck_assert_uint_eq(hf_store_items(s, hf_slice_str("list")), 300);
    finish(&d, s);
}
END_TEST

static void put_field(struct hf_store *s, int64_t expires_at_ms)
{
    struct hf_item item = {.name = hf_slice_str("f"), .value = hf_slice_str("v"), .expires_at_ms = expires_at_ms};

    begin(s, 1);
    hf_store_item_put(s, hf_slice_str("h"), HF_TYPE_HASH, (index_of(s) + 1) << 16, &item);
    end(s);
}

/* The second file takes it for granted that the database knows when the field is due. */
START_TEST(test_r48_rows_of_two_files_are_written_as_the_database_needs_it)
{
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);

    put_field(s, 5000);
    write_keys(&d, s, "a");
    ck_assert(hf_store_freeze(s));
    begin(s, 1);
    ck_assert(hf_store_del(s, hf_slice_str("h")));
    end(s);
    redo_disk_complete(&d, s);
    put_field(s, 5000);
    redo_disk_complete(&d, s);
    s = reopen(&d, s, 0, 4);
    ck_assert_uint_eq(index_of(s), 4);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM due"), 1);
    finish(&d, s);
}
END_TEST

START_TEST(test_a_result_that_is_forgotten_between_two_points_stays_gone)
{
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);
    struct hf_session_result result = {.seq = 1};

    begin(s, 1);
    ck_assert(hf_store_session_put(s, &(struct hf_session){.id = 7, .ttl_ms = 100, .expires_at_ms = 101}));
    hf_store_session_keep(s, 7, &result);
    end(s);
    write_keys(&d, s, "a");
    begin(s, 1);
    hf_store_session_forget(s, 7, 1);
    end(s);
    redo_disk_complete(&d, s);
    s = reopen(&d, s, 0, 3);
    ck_assert_uint_eq(index_of(s), 3);
    ck_assert(!hf_store_session_result(s, 7, 1, &result));
    finish(&d, s);
}
END_TEST

/* A change of a small table that makes no step, as a defect would. */
START_TEST(test_tables_that_differ_from_the_saved_ones_are_not_restored)
{
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);

    begin(s, 1);
    hf_store_setting_put(s, hf_slice_str("name"), hf_slice_str("value"));
    end(s);
    s->settings.is_changed = false;
    write_keys(&d, s, "a");
    s = reopen(&d, s, 0, 2);
    ck_assert_uint_eq(index_of(s), 0);
    ck_assert(!has(s, "a0"));
    finish(&d, s);
}
END_TEST

START_TEST(test_few_rows_and_large_ones_are_left_to_the_journal)
{
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);
    char key[2] = "a", large[2000] = {0};

    memset(large, 'x', sizeof large - 1);
    for (unsigned i = 0; i < 100; i++) {
        begin(s, 1);
        put(s, "hot", "v", 0);
        end(s);
    }
    ck_assert(!hf_store_redo_is_due(s) && !hf_store_redo_is_behind(s));
    begin(s, 1);
    for (; key[0] < 'z'; key[0]++)
        put(s, key, large, 0);
    end(s);
    ck_assert(!hf_store_redo_is_due(s));
    begin(s, 1);
    for (key[0] = 'a'; key[0] < 'z'; key[0]++)
        put(s, key, "small", 0);
    end(s);
    ck_assert(hf_store_redo_is_due(s));
    finish(&d, s);
}
END_TEST

/* A node that lags applies many entries in one go, and makes one piece behind them. */
START_TEST(test_a_piece_keeps_up_with_many_entries)
{
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);
    char key[16];

    begin(s, 1);
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(key, sizeof key, "k%u", i);
        put(s, key, "v", 0);
    }
    end(s);
    redo_disk_save(&d, s);
    ck_assert(hf_store_redo_is_behind(s));
    hf_store_redo_keep_up(s, 20000);
    redo_disk_save(&d, s);
    s = reopen(&d, s, 0, 1);
    ck_assert_uint_eq(hf_store_count(s), 1000);
    finish(&d, s);
}
END_TEST

static void write_many_keys(struct hf_store *s)
{
    char key[16];

    begin(s, 1);
    for (unsigned i = 0; i < 20; i++) {
        snprintf(key, sizeof key, "k%u", i);
        put(s, key, "v", 0);
    }
    end(s);
}

START_TEST(test_pieces_that_reach_no_point_end)
{
    struct redo_disk d = {0};
    struct hf_store *s = reopen(&d, NULL, 0, 0);

    for (unsigned i = 0; i < 2000; i++) {
        write_many_keys(s);
        redo_disk_save(&d, s);
    }
    ck_assert_uint_lt(d.written, 300u << 10);
    redo_disk_complete(&d, s);
    write_many_keys(s);
    ck_assert(hf_store_redo_is_due(s));
    s = reopen(&d, s, 0, 2001);
    ck_assert_uint_eq(index_of(s), 2000);
    finish(&d, s);
}
END_TEST

Suite *suite_redo(void)
{
    Suite *suite = suite_create("redo");
    TCase *tc = tcase_create("redo");
    TCase *seeded = add_seeded_case(suite, "redo", make_dir, remove_dir);

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(seeded, test_random_entries_match_the_model_after_restoring, 0, 4);
    tcase_add_test(tc, test_restoring_asks_the_database_for_no_row);
    tcase_add_test(tc, test_r48_a_file_counts_as_far_as_it_is_whole);
    tcase_add_test(tc, test_r48_a_misplaced_block_or_piece_ends_a_file);
    tcase_add_test(tc, test_restoring_stays_within_the_journal_and_the_memory);
    tcase_add_loop_test(tc, test_r48_a_file_counts_only_on_the_state_that_it_was_written_on, 0, 2);
    tcase_add_test(tc, test_r48_rows_of_two_files_are_written_as_the_database_needs_it);
    tcase_add_test(tc, test_a_result_that_is_forgotten_between_two_points_stays_gone);
    tcase_add_test(tc, test_tables_that_differ_from_the_saved_ones_are_not_restored);
    tcase_add_test(tc, test_few_rows_and_large_ones_are_left_to_the_journal);
    tcase_add_test(tc, test_a_piece_keeps_up_with_many_entries);
    tcase_add_test(tc, test_pieces_that_reach_no_point_end);
    suite_add_tcase(suite, tc);
    return suite;
}
