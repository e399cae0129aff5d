/* main.c: runs the unit tests of src/storage. */
#include "fixture.h"

int main(void)
{
    SRunner *runner = srunner_create(suite_store());
    int failed;

    srunner_add_suite(runner, suite_settings());
    srunner_add_suite(runner, suite_scripts());
    srunner_add_suite(runner, suite_subscribers());
    srunner_add_suite(runner, suite_leases());
    srunner_add_suite(runner, suite_sessions());
    srunner_add_suite(runner, suite_rest());
    srunner_add_suite(runner, suite_copy());
    srunner_add_suite(runner, suite_scrub());
    srunner_add_suite(runner, suite_pause());
    srunner_add_suite(runner, suite_rewrite());
    srunner_add_suite(runner, suite_random());
    srunner_add_suite(runner, suite_items());
    srunner_add_suite(runner, suite_orders());
    srunner_add_suite(runner, suite_bulk());
    srunner_add_suite(runner, suite_show());
    srunner_add_suite(runner, suite_long());
    srunner_add_suite(runner, suite_size());
    srunner_add_suite(runner, suite_undo());
    srunner_add_suite(runner, suite_databases());
    srunner_add_suite(runner, suite_broker());
    srunner_add_suite(runner, suite_realms());
    srunner_add_suite(runner, suite_realm_model());
    srunner_add_suite(runner, suite_turns());
    srunner_add_suite(runner, suite_writer());
    srunner_add_suite(runner, suite_redo());
    srunner_add_suite(runner, suite_runs());
    srunner_add_suite(runner, suite_warm());
    srunner_add_suite(runner, suite_eviction());
    srunner_add_suite(runner, suite_filter());
    srunner_add_suite(runner, suite_patch());
    srunner_add_suite(runner, suite_pace());
    srunner_add_suite(runner, suite_pages());
    srunner_add_suite(runner, suite_gather());
    srunner_add_suite(runner, suite_vfs());
    srunner_run_all(runner, CK_ENV);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
