/* main.c: runs the suites of consensus. */
#include "suites.h"

#include <stdlib.h>

int main(void)
{
    SRunner *runner = srunner_create(codec_suite());
    int failed;

    srunner_add_suite(runner, commit_suite());
    srunner_add_suite(runner, configuration_suite());
    srunner_add_suite(runner, member_suite());
    srunner_add_suite(runner, mistakes_suite());
    srunner_add_suite(runner, rules_suite());
    srunner_add_suite(runner, trouble_suite());
    srunner_add_suite(runner, lag_suite());
    srunner_add_suite(runner, lease_suite());
    srunner_add_suite(runner, readindex_suite());
    srunner_add_suite(runner, operate_suite());
    srunner_add_suite(runner, review_suite());
    srunner_add_suite(runner, pressure_suite());
    srunner_add_suite(runner, idle_suite());
    srunner_add_suite(runner, invariants_suite());
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
