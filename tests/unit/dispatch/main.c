/* main.c: tests of the dispatcher with a real proposer and real proxies, and test doubles of consensus, state and
 * links: order within a lane, the three paths of a command, replies and abandoned requests. --rewrite regenerates the
 * scripts' expected output. */
#include "fixture.h"
#include "local/local.h"

#include "base/log.h"

#include <stdlib.h>
#include <string.h>

int main(int argc, char **argv)
{
    Suite *s = suite_create("dispatch");
    SRunner *runner;
    int failed;

    hf_log_silence(getenv("HF_TEST_LOG") == NULL);
    hf_commands_init();
    suite_add_tcase(s, script_case(argc > 1 && strcmp(argv[1], "--rewrite") == 0));
    suite_add_tcase(s, call_case());
    suite_add_tcase(s, large_case());
    suite_add_tcase(s, load_case());
    suite_add_tcase(s, operate_case());
    suite_add_tcase(s, placed_case());
    suite_add_tcase(s, read_case());
    suite_add_tcase(s, replies_case());
    suite_add_tcase(s, route_case());
    suite_add_tcase(s, slot_case());
    suite_add_tcase(s, topic_case());
    suite_add_tcase(s, turns_case());
    suite_add_tcase(s, wait_case());
    runner = srunner_create(s);
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
