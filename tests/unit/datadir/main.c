/* main.c: runs the suites of datadir. */
#include "suites.h"

#include <stdlib.h>

int main(void)
{
    SRunner *runner = srunner_create(identity_suite());
    int failed;

    srunner_add_suite(runner, offline_suite());
    srunner_add_suite(runner, convert_suite());
    srunner_add_suite(runner, repairs_suite());
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
