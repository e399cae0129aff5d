/* test_crashpoint.c: the ways in which test builds end a process: the crash point named in the environment (at the
 * right time and nowhere else), and a loop thread that waits for a disk or works without a bound. */
#include "test_base.h"

#include "base/crashpoint.h"
#include "base/diskwait.h"
#include "base/list.h"
#include "base/loopwork.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

/* How a child ends that reaches the points one, other, one, one: 0 after all of them, or the number of the point that
 * killed it by SIGKILL. */
static int dies_at(const char *named)
{
    static const char *const points[] = {"one", "other", "one", "one"};
    int fds[2], status, n = 0;
    char c;
    pid_t pid;

    ck_assert_int_eq(pipe(fds), 0);
    pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        if (named != NULL)
            setenv("HOLDFAST_CRASH_AT", named, 1);
        else
            unsetenv("HOLDFAST_CRASH_AT");
        for (size_t i = 0; i < sizeof points / sizeof *points; i++) {
            if (write(fds[1], "x", 1) != 1)
                _exit(1);
            hf_crash_point_reached(points[i]);
        }
        _exit(0);
    }
    close(fds[1]);
    while (read(fds[0], &c, 1) == 1)
        n++;
    close(fds[0]);
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    if (WIFSIGNALED(status)) {
        ck_assert_int_eq(WTERMSIG(status), SIGKILL);
        return n;
    }
    ck_assert_int_eq(WEXITSTATUS(status), 0);
    ck_assert_int_eq(n, 4);
    return 0;
}

START_TEST(dies_where_it_is_told)
{
    ck_assert_int_eq(dies_at("one"), 1);
    ck_assert_int_eq(dies_at("one:1"), 1);
    ck_assert_int_eq(dies_at("one:2"), 3);
    ck_assert_int_eq(dies_at("one:3"), 4);
    ck_assert_int_eq(dies_at("other"), 2);
}
END_TEST

START_TEST(lives_elsewhere)
{
    ck_assert_int_eq(dies_at(NULL), 0);
    ck_assert_int_eq(dies_at(""), 0);
    ck_assert_int_eq(dies_at("on"), 0);
    ck_assert_int_eq(dies_at("ones"), 0);
    ck_assert_int_eq(dies_at("one:4"), 0);
    ck_assert_int_eq(dies_at("one:0"), 0);
}
END_TEST

/* The exit code of a process that syncs a file on its loop thread; reason: why it may, NULL = it may not. */
static int sync_on_loop(const char *reason)
{
    int status;
    pid_t pid = fork();

    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        close(STDERR_FILENO);
        hf_diskwait_reached("sync"); /* it does not serve yet */
        hf_diskwait_forbid(true);
        if (reason != NULL)
            hf_diskwait_begin(reason);
        hf_diskwait_reached("sync");
        if (reason != NULL)
            hf_diskwait_end();
        hf_diskwait_forbid(false);
        hf_diskwait_reached("sync");
        _exit(0);
    }
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert(WIFEXITED(status));
    return WEXITSTATUS(status);
}

START_TEST(the_loop_waits_for_no_disk)
{
    ck_assert_int_eq(sync_on_loop(NULL), 70);
    ck_assert_int_eq(sync_on_loop("nobody is served"), 0);
}
END_TEST

struct item {
    struct hf_list_node in_list;
};

/* The exit code of a process whose callbacks each pass a list of 10,000 items so many times. */
static int pass_on_loop(int n_callbacks, int n_passes)
{
    static struct item items[10000];
    struct hf_list list = {0};
    int status;
    pid_t pid = fork();

    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        close(STDERR_FILENO);
        for (size_t i = 0; i < sizeof items / sizeof *items; i++)
            hf_list_append(&list, &items[i].in_list);
        hf_loopwork_watch(true);
        for (int i = 0; i < n_callbacks * n_passes; i++) {
            if (i % n_passes == 0)
                hf_loopwork_enter(pass_on_loop);
            HF_LIST_EACH (const struct item, item, &list, in_list)
                continue;
        }
        hf_loopwork_end_turn();
        _exit(0);
    }
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert(WIFEXITED(status));
    return WEXITSTATUS(status);
}

START_TEST(a_callback_does_bounded_work)
{
    ck_assert_int_eq(pass_on_loop(1, 7000), HF_CRASH_POINTS ? 70 : 0);
    ck_assert_int_eq(pass_on_loop(2, 3500), 0);
}
END_TEST

TCase *crashpoint_case(void)
{
    TCase *tc = tcase_create("crashpoint");

    tcase_add_test(tc, dies_where_it_is_told);
    tcase_add_test(tc, lives_elsewhere);
    tcase_add_test(tc, the_loop_waits_for_no_disk);
    tcase_add_test(tc, a_callback_does_bounded_work);
    return tc;
}
