/* test_runs.c: sorted runs: what they save, their limits, damage, and readers of a file that has them. The models of
 * the other files run with and without them. */
#include "fixture.h"

#include "base/mem.h"
#include "disk/rewrite_copy.h"
#include "store/internal.h"
#include "store/runs.h"

#include <stdio.h>
#include <string.h>

#define KEYS 4000u
#define ROWS 200u /* of a generation */

static struct hf_store *s;
static struct hf_prng prng;
static unsigned values[KEYS]; /* 0 = absent */

static const char *key_of(unsigned i)
{
    static char text[16];

    snprintf(text, sizeof text, "key:%u", i);
    return text;
}

static const char *value_of(unsigned i)
{
    static char text[201];

    snprintf(text, sizeof text, "%0200u", values[i]);
    return text;
}

static void set(unsigned i, int64_t expires_at_ms)
{
    values[i] = (unsigned)hf_store_meta(s)->applied_index + 1;
    put(s, key_of(i), value_of(i), expires_at_ms);
}

static void erase(unsigned i)
{
    ck_assert_int_eq(hf_store_del(s, hf_slice_str(key_of(i))), values[i] != 0);
    values[i] = 0;
}

static void commit_entry(void)
{
    end(s);
    ck_assert_msg(hf_store_commit(s) == 0, "%s", s->err_text);
}

static void change_some(void)
{
    begin(s, 1);
    for (unsigned n = 0; n < ROWS; n++) {
        unsigned i = (unsigned)hf_prng_below(&prng, KEYS);

        if (n == 0)
            erase(i);
        else
            set(i, 0);
    }
}

/* Returns the pages that were written to the WAL. */
static uint64_t write_generations(unsigned n)
{
    int pages = 0, highest = 0;

    sqlite3_db_status(s->writer->c.db, SQLITE_DBSTATUS_CACHE_WRITE, &pages, &highest, true);
    for (unsigned i = 0; i < n; i++) {
        change_some();
        commit_entry();
    }
    sqlite3_db_status(s->writer->c.db, SQLITE_DBSTATUS_CACHE_WRITE, &pages, &highest, true);
    return (uint64_t)pages;
}

static void check_keys(void)
{
    while (s->cache.keys.n > s->writer->gen.rows.n)
        cache_evict_one(&s->cache, NULL, true);
    for (unsigned i = 0; i < KEYS; i++) {
        struct hf_row row;
        bool is_there = hf_store_peek(s, hf_slice_str(key_of(i)), &row);

        if (is_there != (values[i] != 0) || is_there != hf_store_get(s, hf_slice_str(key_of(i)), &row) ||
            (is_there && !hf_slice_eq(row.value, hf_slice_str(value_of(i)))))
            ck_abort_msg("%s is wrong %s", key_of(i), s->err_text);
    }
    hf_store_rest(s);
}

static void close_store(void)
{
    hf_store_close(s);
    s = NULL;
}

static void reopen(void)
{
    close_store();
    verify_file(0);
    s = open_store();
    check_keys();
}

static int64_t count_runs(void)
{
    hf_store_rest(s);
    return query(s, "SELECT count(*) FROM runs WHERE id != 0");
}

static void set_up(void)
{
    make_dir();
    hf_prng_seed(&prng, 1);
    s = open_store();
    begin(s, 1);
    for (unsigned i = 0; i < KEYS; i++)
        set(i, 0);
    commit_entry();
}

static void tear_down(void)
{
    close_store();
    remove_dir();
}

START_TEST(test_runs_write_less_than_half_the_pages_in_bounded_space)
{
    uint64_t without = write_generations(KEYS / ROWS), pages = s->writer->database_pages;

    ck_assert_int_eq(count_runs(), 0);
    allow_runs(s);
    write_generations(2 * KEYS / ROWS);
    ck_assert_uint_lt(2 * write_generations(KEYS / ROWS), without);
    ck_assert_uint_gt(s->writer->runs.cursor, UINT64_C(2) * RUN_BUCKETS);
    ck_assert_uint_le(s->writer->runs.n_entries, KEYS / 2);
    ck_assert_uint_lt(s->writer->database_pages, pages * 5 / 2);
    check_keys();
    reopen();
}
END_TEST

START_TEST(test_r360_keys_are_readable_between_a_merge_and_its_settling)
{
    allow_runs(s);
    write_generations(3);
    hf_store_allow_runs(s, UINT64_MAX, UINT64_MAX);
    change_some();
    end(s);
    while (step_writer(s, 1001) != WROTE_COMMIT)
        continue;
    ck_assert_uint_eq(s->writer->gen.runs.n_merged, s->writer->runs.n_entries);
    hf_store_rest(s);
    check_keys();
}
END_TEST

START_TEST(test_r362_a_row_in_the_table_supersedes_older_runs)
{
    allow_runs(s);
    s->runs.takes_expiring = false;
    begin(s, 1);
    for (unsigned i = 0; i < 120; i++)
        set(i, 0);
    commit_entry();
    begin(s, 1);
    for (unsigned i = 0; i < 110; i++)
        set(i, i < 100 ? 1000 : 0);
    erase(110);
    commit_entry();
    ck_assert_int_eq(count_runs(), 2);
    reopen();
    begin(s, 1000);
    ck_assert_uint_eq(hf_store_expire(s, 1000), 100);
    commit_entry();
    ck_assert(hf_store_digest_is_right(s));
}
END_TEST

/* The later a key is, the earlier it expires. */
static void expire_first_keys(unsigned n, int64_t last_ms)
{
    begin(s, 1);
    for (unsigned i = 0; i < n; i++)
        set(i, last_ms != 0 ? last_ms - i : 0);
}

static int64_t count_expiring_in_table(void)
{
    hf_store_rest(s);
    return query(s, "SELECT count(*) FROM keys NOT INDEXED WHERE expires_at != 0");
}

static void merge_all(void)
{
    hf_store_allow_runs(s, UINT64_MAX, UINT64_MAX);
    write_generations(1);
    free_all(s);
    ck_assert_int_eq(count_runs(), 0);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM pragma_integrity_check WHERE integrity_check != 'ok'"), 0);
}

START_TEST(test_r759_keys_in_runs_expire_at_their_latest_time)
{
    expire_first_keys(100, 1000);
    commit_entry();
    allow_runs(s);
    expire_first_keys(300, 2000);
    commit_entry();
    expire_first_keys(50, 0);
    commit_entry();
    ck_assert_int_eq(count_expiring_in_table(), 100);
    reopen();
    ck_assert_int_eq(hf_store_next_due_ms(s), 1701);
    begin(s, 1800);
    commit_entry();
    memset(values + 200, 0, 100 * sizeof values[0]);
    check_keys();
    begin(s, 1800);
    ck_assert_uint_eq(hf_store_expire(s, 1000), 100);
    commit_entry();
    merge_all();
    reopen();
}
END_TEST

START_TEST(test_r760_the_schema_is_unchanged_after_a_failure_and_a_commit)
{
    const char *sql = "SELECT sum(length(type || tbl_name || sql)) FROM sqlite_schema";
    int64_t before = query(s, sql), n = 0;

    allow_runs(s);
    expire_first_keys(1000, 2000);
    end(s);
    ck_assert(hf_store_freeze(s));
    while (s->writer->phase != PHASE_INDEXES)
        ck_assert_int_eq(hf_writer_work(s->writer, 100), HF_WRITTEN_PART);
    sqlite3_exec(s->writer->c.db, "PRAGMA max_page_count = 1", NULL, NULL, NULL);
    ck_assert_int_eq(hf_writer_work(s->writer, 1000), HF_WRITE_FAILED);
    ck_assert_int_eq(disk_query_int(s->writer->c.db, "SELECT 1 FROM keys_by_expiry", &n), SQLITE_ERROR);
    ck_assert(hf_writer_retry(s->writer));
    sqlite3_exec(s->writer->c.db, "PRAGMA max_page_count = 100000", NULL, NULL, NULL);
    reopen();
    ck_assert_int_eq(query(s, sql), before);
    merge_all();
}
END_TEST

START_TEST(test_r761_keys_that_expire_go_to_runs_from_level_7)
{
    expire_first_keys(300, 2000);
    hf_store_setting_put(s, hf_slice_str("level"), hf_slice_str(_i == 6 ? "6" : "7"));
    hf_store_allow_runs(s, UINT64_MAX, 0);
    s->runs.keys_min = 0;
    commit_entry();
    ck_assert_int_eq(count_expiring_in_table(), _i == 6 ? 300 : 0);
    expire_first_keys(300, 0);
    commit_entry();
    ck_assert_int_eq(count_runs(), _i == 6 ? 0 : 2);
}
END_TEST

START_TEST(test_each_page_of_an_index_is_written_about_once)
{
    int pages = 0, highest = 0;

    allow_runs(s);
    sqlite3_exec(s->writer->c.db, "PRAGMA cache_size = 12", NULL, NULL, NULL);
    for (int64_t at_ms = 10000; at_ms <= 20000; at_ms += 10000) {
        begin(s, 1);
        for (unsigned i = 0; i < KEYS; i++)
            set(i, at_ms + (_i == 0 ? i : 0));
        commit_entry();
        sqlite3_db_status(s->writer->c.db, SQLITE_DBSTATUS_CACHE_WRITE, &pages, &highest, true);
    }
    ck_assert_uint_lt((unsigned)pages, 2 * s->writer->database_pages);
}
END_TEST

START_TEST(test_replacing_a_large_row_frees_its_space_at_once)
{
    char *value = hf_asprintf("%050000d", 1);

    allow_runs(s);
    change_some();
    put(s, "large", value, 0);
    commit_entry();
    change_some();
    put(s, "large", "small", 0);
    commit_entry();
    ck_assert_int_eq(count_runs(), 2);
    ck_assert_int_eq(query(s, "SELECT max(length(value)) FROM keys"), 200);
    hf_free(value);
}
END_TEST

START_TEST(test_runs_are_merged_and_deleted_when_the_disk_is_short)
{
    allow_runs(s);
    write_generations(5);
    ck_assert_int_gt(hf_gauge_get(s->stats.run_bytes), 0);
    hf_store_allow_runs(s, 0, 2u << 20);
    write_generations(1);
    ck_assert(!hf_store_has_garbage(s)); /* further commits could merge nothing */
    hf_store_allow_runs(s, 1u << 20, 2u << 20);
    write_generations(1);
    ck_assert_uint_lt(hf_counter_get(s->writer->stats.rows_merged), 100); /* the WAL must fit */
    free_all(s);
    ck_assert_int_eq(count_runs() + query(s, "SELECT count(*) FROM run_blocks"), 0);
    ck_assert_int_eq(hf_gauge_get(s->stats.run_bytes), 0);
    ck_assert_ptr_null(s->writer->runs.buckets);
    reopen();
}
END_TEST

START_TEST(test_a_run_is_written_again_after_the_disk_was_full)
{
    enum hf_written written;

    allow_runs(s);
    write_generations(12);
    change_some();
    end(s);
    ck_assert(hf_store_freeze(s));
    sqlite3_exec(s->writer->c.db, "PRAGMA max_page_count = 1", NULL, NULL, NULL);
    while ((written = hf_writer_work(s->writer, 10)) == HF_WRITTEN_PART)
        continue;
    ck_assert_int_eq(written, HF_WRITE_FAILED);
    ck_assert_uint_gt(s->writer->gen.runs.n_merged, 0);
    ck_assert(hf_writer_retry(s->writer));
    check_keys();
    sqlite3_exec(s->writer->c.db, "PRAGMA max_page_count = 100000", NULL, NULL, NULL);
    reopen();
}
END_TEST

START_TEST(test_the_ids_of_runs_start_again)
{
    allow_runs(s);
    write_generations(1);
    close_store();
    run_sql("UPDATE runs SET id = id + (1 << 27) WHERE id != 0; UPDATE run_blocks SET id = id + (1 << 35)");
    reopen();
    allow_runs(s);
    write_generations(8);
    ck_assert_int_gt(count_runs(), 0);
    ck_assert_int_lt(query(s, "SELECT max(id) FROM runs"), 8);
    reopen();
}
END_TEST

START_TEST(test_only_changes_for_runs_are_frozen_early)
{
    s->redo.rows_min = ROWS / 2;
    allow_runs(s);
    for (unsigned i = 0; i < 3; i++) {
        change_some();
        for (unsigned k = 0; i == 1 && k < ROWS / 10; k++)
            set(k, 1000);
        ck_assert_int_eq(hf_store_is_run_due(s), i == 1);
        commit_entry();
    }
}
END_TEST

START_TEST(test_a_copy_has_all_keys_in_its_table)
{
    char why[512];
    struct refusal r = {path_of("a.db"), NULL, false, why, sizeof why};

    allow_runs(s);
    write_generations(15);
    close_store();
    ck_assert_msg(disk_open_closed(&r, NULL) == 0 && rewrite_copy(&r, path_of("b.db"), NULL, false) == 0, "%s", why);
    ck_assert_int_eq(sqlite3_close(r.db), SQLITE_OK);
    s = open_with("b.db", 0);
    ck_assert_int_eq(count_runs() + query(s, "SELECT count(*) FROM run_blocks"), 0);
    check_keys();
}
END_TEST

static const char *const damages[] = {
    "DELETE FROM run_blocks WHERE id = 513",
    "DELETE FROM runs WHERE id = 2",
    "UPDATE run_blocks SET bytes = substr(bytes, 1, length(bytes) - 1)",
    "UPDATE runs SET entries = substr(entries, 2) WHERE id = 1",
    "UPDATE runs SET cursor = 50000 WHERE id = 0",
    "UPDATE runs SET cursor = 1 WHERE id = 1",
    "UPDATE runs SET id = 1 << 28 WHERE id = 2",
};

START_TEST(test_verification_finds_damaged_runs)
{
    allow_runs(s);
    write_generations(2);
    close_store();
    run_sql(damages[_i]);
    verify_file(HF_E_CORRUPT);
}
END_TEST

/* The file has no checksums, so the damage reaches the code that parses runs. */
START_TEST(test_random_damage_gives_the_true_state_or_an_error)
{
    unsigned n_found = 0;

    allow_runs(s);
    write_generations(1);
    close_store();
    for (unsigned i = 0; i < 100; i++) {
        const char *table = i % 2 ? "runs" : "run_blocks", *column = i % 2 ? "entries" : "bytes";
        struct hf_buf old = {0};
        struct hf_store_info info;
        char why[512];
        int err;

        damage_byte(table, column, i % 2 ? 1 : 256, hf_prng_next(&prng), &old);
        err = hf_store_verify(path_of("a.db"), NULL, &info, NULL, NULL, why, sizeof why);
        ck_assert_msg(err == 0 || err == HF_E_CORRUPT, "%s", why);
        n_found += err != 0;
        if (err == 0)
            reopen();
        close_store();
        damage_byte(table, column, i % 2 ? 1 : 256, 0, &old);
        hf_store_info_free(&info);
        hf_buf_free(&old);
    }
    ck_assert_uint_gt(n_found, 50);
    reopen();
}
END_TEST

Suite *suite_runs(void)
{
    Suite *suite = suite_create("runs");
    TCase *tc = tcase_create("runs");
    TCase *seeded = add_seeded_case(suite, "runs", set_up, tear_down);

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_set_timeout(tc, 120);
    tcase_add_test(seeded, test_runs_write_less_than_half_the_pages_in_bounded_space);
    tcase_add_test(tc, test_r360_keys_are_readable_between_a_merge_and_its_settling);
    tcase_add_test(tc, test_r362_a_row_in_the_table_supersedes_older_runs);
    tcase_add_test(tc, test_r759_keys_in_runs_expire_at_their_latest_time);
    tcase_add_test(tc, test_r760_the_schema_is_unchanged_after_a_failure_and_a_commit);
    tcase_add_loop_test(tc, test_r761_keys_that_expire_go_to_runs_from_level_7, 6, 8);
    tcase_add_loop_test(tc, test_each_page_of_an_index_is_written_about_once, 0, 2);
    tcase_add_test(tc, test_replacing_a_large_row_frees_its_space_at_once);
    tcase_add_test(tc, test_runs_are_merged_and_deleted_when_the_disk_is_short);
    tcase_add_test(tc, test_a_run_is_written_again_after_the_disk_was_full);
    tcase_add_test(tc, test_the_ids_of_runs_start_again);
    tcase_add_test(tc, test_only_changes_for_runs_are_frozen_early);
    tcase_add_test(tc, test_a_copy_has_all_keys_in_its_table);
    tcase_add_loop_test(tc, test_verification_finds_damaged_runs, 0, sizeof damages / sizeof damages[0]);
    tcase_add_test(seeded, test_random_damage_gives_the_true_state_or_an_error);
    suite_add_tcase(suite, tc);
    return suite;
}
