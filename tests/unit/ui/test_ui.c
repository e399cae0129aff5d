/* test_ui.c: the parts of src/front/ui that need neither sockets nor threads. */
#include "suites.h"

#include <stdlib.h>

int main(void)
{
    Suite *s = suite_create("ui");
    SRunner *runner;
    int failed;

    add_json_tests(s);
    add_guard_tests(s);
    runner = srunner_create(s);
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
