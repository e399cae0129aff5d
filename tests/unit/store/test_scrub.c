/* test_scrub.c: checks of the live database while it is written, and copies for backups. */
#include "fixture.h"

#include "inspect/scrub.h"
#include "store/internal.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define KEYS 2000u
#define RATE (1u << 20)

static struct hf_store *store;
static struct hf_throttle throttle;
static sqlite3_vfs pausing_vfs;
static void (*on_pause)(void);
static unsigned n_pauses;
static uint64_t disk_free;
static char why[600];

static void write_keys(char letter)
{
    char key[32], value[1001] = {0};

    memset(value, letter, sizeof value - 1);
    begin(store, 1);
    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(key, sizeof key, "k%u", i);
        put(store, key, value, i % 5 ? 0 : 1000000);
    }
    end(store);
    ck_assert_int_eq(hf_store_commit(store), 0);
}

/* The pauses of a check are where these tests act. */
static int count_pause(sqlite3_vfs *vfs, int us)
{
    (void)vfs;
    n_pauses++;
    if (on_pause)
        on_pause();
    return us;
}

static int report_free_bytes(struct hf_fs *fs, const char *path, uint64_t *out)
{
    (void)fs;
    (void)path;
    *out = disk_free;
    return 0;
}

static void set_up(void)
{
    static struct hf_fs fs = {.free_bytes = report_free_bytes};

    make_dir();
    if (!pausing_vfs.zName) {
        pausing_vfs = *sqlite3_vfs_find(NULL);
        pausing_vfs.zName = "pausing";
        pausing_vfs.xSleep = count_pause;
        ck_assert_int_eq(sqlite3_vfs_register(&pausing_vfs, 0), SQLITE_OK);
    }
    memset(&throttle, 0, sizeof throttle);
    throttle.vfs = "pausing";
    throttle.fs = &fs;
    throttle.dir = dir;
    disk_free = UINT64_C(1) << 40;
    on_pause = NULL;
    n_pauses = 0;
    store = open_store();
    write_keys('a');
}

static void tear_down(void)
{
    hf_store_close(store);
    remove_dir();
}

static struct hf_store_hold *hold(void)
{
    struct hf_store_hold *h;

    ck_assert_msg(hf_store_hold_open(path_of("a.db"), NULL, &h, why, sizeof why) == 0, "%s", why);
    return h;
}

static int run_check(int (*check)(struct hf_store_hold *, struct hf_throttle *, char *, size_t))
{
    struct hf_store_hold *h = hold();
    int rc = check(h, &throttle, why, sizeof why);

    hf_store_hold_close(h);
    return rc;
}

static int check_pages_from(uint64_t *offset)
{
    struct hf_store_hold *h = hold();
    int rc = hf_store_check_pages(h, offset, &throttle, why, sizeof why);

    hf_store_hold_close(h);
    return rc;
}

static int prepare(bool is_backup, bool *is_clean)
{
    struct hf_store_hold *h = hold();
    int rc = hf_store_hold_prepare(h, path_of("b.db"), (struct hf_copy_wants){.is_clean = is_backup}, &throttle,
                                   is_clean, why, sizeof why);

    hf_store_hold_close(h);
    remove_file("b.db");
    return rc;
}

/* Every page is valid, but one row is not what the digest includes. */
static void lose_write(void)
{
    hf_store_close(store);
    run_sql("UPDATE keys SET version = version - 1 WHERE key = CAST('k77' AS BLOB)");
    store = open_store();
}

START_TEST(test_scrub_finds_a_lost_write)
{
    ck_assert_int_eq(run_check(hf_store_check_rows), 0);
    lose_write();
    ck_assert_int_eq(run_check(hf_store_check_structure), 0);
    ck_assert_int_eq(run_check(hf_store_check_rows), HF_E_CORRUPT);
}
END_TEST

START_TEST(test_scrub_pauses_for_what_it_reads)
{
    uint64_t offset = 0;

    throttle.rate_bytes = RATE;
    ck_assert_int_eq(check_pages_from(&offset), 0);
    ck_assert_uint_eq(offset, file_size("a.db"));
    ck_assert_uint_eq(throttle.read_bytes, offset);
    ck_assert_uint_ge(n_pauses + 1, offset * 50 / RATE);
    ck_assert_uint_le(n_pauses, offset * 50 / RATE);
}
END_TEST

static void cancel_later(void)
{
    throttle.is_canceled = n_pauses >= 10;
}

START_TEST(test_canceled_scrub_is_not_damage)
{
    throttle.rate_bytes = RATE;
    on_pause = cancel_later;
    ck_assert_int_eq(run_check(hf_store_check_structure), HF_E_CANCELED);
    ck_assert_uint_eq(n_pauses, 10);
    ck_assert_int_eq(run_check(hf_store_check_rows), HF_E_CANCELED);
}
END_TEST

static void write_much(void)
{
    write_keys((char)('b' + n_pauses % 20));
}

START_TEST(test_scrub_bounds_the_wal)
{
    throttle.rate_bytes = RATE;
    on_pause = write_much;
    disk_free = 64u << 20;
    ck_assert_int_eq(run_check(hf_store_check_rows), 0); /* without pauses from some point on */
    ck_assert_uint_lt(n_pauses, 20);
    ck_assert_uint_lt(file_size("a.db-wal"), 48u << 20);
    disk_free = 1;
    ck_assert_int_eq(run_check(hf_store_check_rows), HF_E_AGAIN);
}
END_TEST

/* R787 */
START_TEST(test_wal_is_reset_while_pages_are_checked)
{
    uint64_t offset = 0;

    throttle.rate_bytes = UINT64_C(4) * RATE;
    on_pause = write_much;
    ck_assert_int_eq(check_pages_from(&offset), 0);
    ck_assert_uint_gt(n_pauses, 20); /* each writes 2 MB */
    ck_assert_uint_lt(file_size("a.db-wal"), 24u << 20);
}
END_TEST

static void shorten_file(void)
{
    if (n_pauses != 1)
        return;
    copy_file("a.db", "b.db");
    ck_assert_int_eq(truncate(path_of("a.db"), RATE), 0);
}

/* R787 */
START_TEST(test_only_a_held_page_counts_as_damaged)
{
    struct hf_store_hold *h;
    uint64_t offset = 0;

    throttle.rate_bytes = RATE;
    on_pause = shorten_file;
    ck_assert_int_eq(check_pages_from(&offset), HF_E_AGAIN);
    ck_assert_uint_eq(offset, RATE);
    copy_file("b.db", "a.db");
    h = hold();
    ck_assert_int_eq(truncate(path_of("a.db"), RATE), 0);
    ck_assert_int_eq(hf_store_check_pages(h, &offset, &throttle, why, sizeof why), HF_E_CORRUPT);
    copy_file("b.db", "a.db");
    hf_store_hold_close(h);
    ck_assert_int_eq(check_pages_from(&offset), 0);
    ck_assert_uint_eq(offset, file_size("a.db"));
}
END_TEST

START_TEST(test_copy_of_a_damaged_database_is_refused)
{
    bool is_clean;

    ck_assert_int_eq(prepare(true, &is_clean), 0);
    ck_assert(is_clean);
    disk_free = RATE;
    ck_assert_int_eq(prepare(true, &is_clean), 0);
    ck_assert(!is_clean);
    lose_write();
    ck_assert_int_eq(prepare(true, &is_clean), HF_E_CORRUPT);
    ck_assert_int_eq(prepare(false, &is_clean), HF_E_CORRUPT); /* the file has no checksums */
    disk_free = UINT64_MAX;
    ck_assert_int_eq(prepare(true, &is_clean), HF_E_CORRUPT);
    ck_assert_ptr_nonnull(strstr(why, "a.db"));
}
END_TEST

START_TEST(test_copy_for_a_member_is_rewritten_if_mostly_free)
{
    bool is_clean;

    ck_assert_int_eq(prepare(false, &is_clean), 0);
    ck_assert(!is_clean);
    begin(store, 1);
    for (unsigned i = 0; i < KEYS; i++) {
        char key[32];

        snprintf(key, sizeof key, "k%u", i);
        ck_assert(hf_store_del(store, hf_slice_str(key)));
    }
    end(store);
    ck_assert_int_eq(hf_store_commit(store), 0);
    ck_assert_int_eq(prepare(false, &is_clean), 0);
    ck_assert(is_clean);
}
END_TEST

Suite *suite_scrub(void)
{
    Suite *suite = suite_create("scrub");
    TCase *tc = tcase_create("scrub");

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_set_timeout(tc, 300);
    tcase_add_test(tc, test_scrub_finds_a_lost_write);
    tcase_add_test(tc, test_scrub_pauses_for_what_it_reads);
    tcase_add_test(tc, test_canceled_scrub_is_not_damage);
    tcase_add_test(tc, test_scrub_bounds_the_wal);
    tcase_add_test(tc, test_wal_is_reset_while_pages_are_checked);
    tcase_add_test(tc, test_only_a_held_page_counts_as_damaged);
    tcase_add_test(tc, test_copy_of_a_damaged_database_is_refused);
    tcase_add_test(tc, test_copy_for_a_member_is_rewritten_if_mostly_free);
    suite_add_tcase(suite, tc);
    return suite;
}
