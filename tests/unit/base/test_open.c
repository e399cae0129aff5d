/* test_open.c: opening files when descriptors run out. A thread that may block waits for a free descriptor, any other
 * fails at once, and both receive all other errors. */
#include "test_base.h"

#include "base/log.h"
#include "base/open.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <unistd.h>

static atomic_bool is_open;

static void *open_patiently(void *arg)
{
    int fd, missing;

    hf_open_may_wait(true);
    missing = hf_open("/dev/null/no such file", O_RDONLY | O_CLOEXEC, 0);
    *(int *)arg = missing < 0 ? errno : 0;
    fd = hf_open("/dev/null", O_RDONLY | O_CLOEXEC, 0);
    atomic_store(&is_open, true);
    return fd >= 0 && close(fd) == 0 ? arg : NULL;
}

START_TEST(waits_for_a_descriptor)
{
    struct rlimit before, none;
    pthread_t thread;
    void *result = NULL;
    int error = 0, last = open("/dev/null", O_RDONLY | O_CLOEXEC), next = dup(last);

    ck_assert_int_ge(next, 0);
    close(next);
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &before), 0);
    none = (struct rlimit){(rlim_t)next, before.rlim_max}; /* `next` was the lowest free number */
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &none), 0);
    ck_assert_int_eq(hf_open("/dev/null", O_RDONLY | O_CLOEXEC, 0), -1);
    ck_assert_int_eq(errno, EMFILE);

    hf_log_silence(true);
    ck_assert_int_eq(pthread_create(&thread, NULL, open_patiently, &error), 0);
    usleep(30000); /* time to go wrong: a right one waits however long this takes */
    ck_assert(!atomic_load(&is_open));
    close(last);
    ck_assert_int_eq(pthread_join(thread, &result), 0);
    hf_log_silence(false);
    ck_assert_ptr_nonnull(result);
    ck_assert_int_eq(error, ENOTDIR);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &before), 0);
}
END_TEST

TCase *open_case(void)
{
    TCase *tc = tcase_create("open");

    tcase_add_test(tc, waits_for_a_descriptor);
    return tc;
}
