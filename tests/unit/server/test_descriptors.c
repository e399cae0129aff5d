/* test_descriptors.c: the number of clients that each open-file limit allows. Each limit is set in a child process that
 * cannot raise it and that reports the number as its exit status. */
#include "server/descriptors.h"

#include <check.h>
#include <linux/capability.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static int clients_of(rlim_t soft, rlim_t hard, uint64_t clients)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {{0}};
    struct rlimit limit = {soft, hard};
    int status;
    pid_t pid = fork();

    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        uint64_t room;

        if (setrlimit(RLIMIT_NOFILE, &limit) != 0 || syscall(SYS_capset, &header, none) != 0)
            _exit(0);
        room = hf_descriptors_make_room(clients, 0);
        /* What was promised is there. */
        if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur <= room)
            _exit(0);
        _exit((int)room);
    }
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert(WIFEXITED(status));
    return WEXITSTATUS(status);
}

START_TEST(test_clients_that_fit)
{
    ck_assert_int_eq(clients_of(100, 1000, 200), 200); /* raised */
    ck_assert_int_eq(clients_of(450, 450, 10000), 450 - HF_DESCRIPTORS_RESERVED);
    ck_assert_int_eq(clients_of(100, 450, 10000), 450 - HF_DESCRIPTORS_RESERVED);
    ck_assert_int_eq(clients_of(300, 300, 100), 100);
    ck_assert_int_eq(clients_of(100, 100, 10000), 50); /* too few for the whole reserve */
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("descriptors");
    TCase *tc = tcase_create("descriptors");
    SRunner *runner;
    int failed;

    tcase_add_test(tc, test_clients_that_fit);
    suite_add_tcase(suite, tc);
    runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
