/* test_command.c: tests of the command table and its handlers. Built twice, with the model in fake_store.c and with the
 * real store; both must give the same replies. `test_command --rewrite` regenerates the replies in the golden
 * scripts. */
#include "suites.h"

#include <stdlib.h>
#include <string.h>

int main(int argc, char **argv)
{
    SRunner *runner;
    int n_failed;

    if (argc > 1 && strcmp(argv[1], "--rewrite") == 0) {
        golden_rewrite();
        runner = srunner_create(suite_golden());
    } else {
        runner = srunner_create(suite_table());
#ifndef HF_ON_MODEL /* these use no store */
        srunner_add_suite(runner, suite_decimal());
        srunner_add_suite(runner, suite_geo());
#endif
        srunner_add_suite(runner, suite_eval());
        srunner_add_suite(runner, suite_read());
        srunner_add_suite(runner, suite_server());
        srunner_add_suite(runner, suite_member());
        srunner_add_suite(runner, suite_once());
        srunner_add_suite(runner, suite_lease());
        srunner_add_suite(runner, suite_lock());
        srunner_add_suite(runner, suite_txn());
        srunner_add_suite(runner, suite_consistency());
        srunner_add_suite(runner, suite_nest());
        srunner_add_suite(runner, suite_hash());
        srunner_add_suite(runner, suite_golden());
    }
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
