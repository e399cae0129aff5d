/* test_pace.c: the pacing of page writes to the disk. These tests replace the kernel's fdatasync. */
#include "fixture.h"

#include "base/sync_steps.h"
#include "store/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ROWS 24000u /* of 1,000 bytes */

static struct {
    bool is_played; /* else the call is the real one, for the other suites */
    unsigned n_calls;
    unsigned failing_call; /* counted from 1; as in Linux, no later call hears of that failure */
    int error;
} kernel;

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): those of libc are reserved */
int fdatasync(int fd)
{
    if (!kernel.is_played)
        return (int)syscall(SYS_fdatasync, fd);
    if (++kernel.n_calls != kernel.failing_call)
        return 0;
    errno = kernel.error;
    return -1;
}

static void set_up(void)
{
    make_dir();
    hf_store_setup();
    memset(&kernel, 0, sizeof kernel);
    kernel.is_played = true;
}

static void tear_down(void)
{
    kernel.is_played = false;
    remove_dir();
}

static struct hf_store *open_with_changes(void)
{
    static char value[1001];
    struct hf_store_config config = {.path = path_of("a.db"), .memory_max = 256u << 20};
    struct hf_store *s;
    char key[16], why[600];

    ck_assert_msg(hf_store_open(&config, NULL, &s, why, sizeof why) == 0, "%s", why);
    memset(value, 'v', sizeof value - 1);
    begin(s, 1);
    for (unsigned i = 0; i < ROWS; i++) {
        snprintf(key, sizeof key, "k%u", i);
        put(s, key, value, 0);
    }
    end(s);
    hf_writer_hurry(s->writer, true);
    return s;
}

static void check_file(void)
{
    struct hf_store *s = open_store();

    ck_assert_uint_eq(hf_store_count(s), ROWS);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}

/* Also for lack of space: pages that are lost are no reason to try again. */
START_TEST(test_pages_that_the_disk_has_lost_fail_the_commit)
{
    struct hf_store *s = open_with_changes();

    kernel.failing_call = kernel.n_calls + 3;
    kernel.error = _i == 0 ? EIO : ENOSPC;
    ck_assert_int_eq(hf_store_commit(s), HF_E_IO);
    ck_assert_uint_eq(hf_store_durable_index(s), 0);
    hf_store_abandon(s);
}
END_TEST

START_TEST(test_pages_that_the_disk_has_lost_fail_the_checkpoint)
{
    struct hf_store *s = open_with_changes();

    while (step_writer(s, UINT64_MAX) != WROTE_COMMIT)
        continue;
    kernel.failing_call = kernel.n_calls + 3;
    kernel.error = EIO;
    ck_assert_int_eq(hf_store_commit(s), HF_E_IO);
    hf_store_abandon(s);
    check_file();
}
END_TEST

START_TEST(test_pages_are_sent_however_small_the_steps_of_the_writer)
{
    struct hf_store *s = open_with_changes();

    kernel.n_calls = 0;
    while (s->writer->phase != PHASE_COMMIT)
        step_writer(s, 100);
    ck_assert_uint_ge(file_size("a.db-wal"), 8 * HF_SYNC_STEP_BYTES);
    ck_assert_uint_ge(kernel.n_calls, file_size("a.db-wal") / HF_SYNC_STEP_BYTES / 2);
    hf_store_abandon(s);
}
END_TEST

START_TEST(test_the_checkpoint_at_the_end_of_a_hold_goes_in_steps)
{
    struct hf_store *s = open_with_changes();
    struct hf_store_hold *hold;
    char why[600];

    ck_assert_msg(hf_store_hold_open(path_of("a.db"), NULL, &hold, why, sizeof why) == 0, "%s", why);
    ck_assert_int_eq(hf_store_commit(s), 0);
    kernel.n_calls = 0;
    hf_store_hold_close(hold);
    ck_assert_uint_ge(kernel.n_calls, (uint64_t)ROWS * 1000 / HF_SYNC_STEP_BYTES / 2);
    hf_store_close(s);
    check_file();
}
END_TEST

Suite *suite_pace(void)
{
    Suite *suite = suite_create("pace");
    TCase *tc = tcase_create("pace");

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, test_pages_that_the_disk_has_lost_fail_the_commit, 0, 2);
    tcase_add_test(tc, test_pages_that_the_disk_has_lost_fail_the_checkpoint);
    tcase_add_test(tc, test_pages_are_sent_however_small_the_steps_of_the_writer);
    tcase_add_test(tc, test_the_checkpoint_at_the_end_of_a_hold_goes_in_steps);
    suite_add_tcase(suite, tc);
    return suite;
}
