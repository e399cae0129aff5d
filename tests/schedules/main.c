/* main.c: the schedules of the rules of safety, each as a story on a simulated cluster of whole nodes: what happens
 * step by step in the order that would do harm, and then what was promised. tests/sim finds such orders by chance;
 * here each of them happens in every run. A single one: CK_RUN_CASE=reads schedules. */
#include "suites.h"

#include <stdlib.h>

int main(void)
{
    TCase *(*const cases[])(void) = {heal_cases,       compaction_cases, rejoin_cases, order_cases,  read_cases,
                                     disk_cases,       copy_cases,       core_cases,   member_cases, command_cases,
                                     time_cases,       election_cases,   wait_cases,   stream_cases, rights_cases,
                                     generation_cases, tree_cases};
    Suite *suite = suite_create("schedules");
    SRunner *runner;
    int failed;

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        suite_add_tcase(suite, cases[i]());
    runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
