/* main.c: scripted schedules for the safety rules, on simulated clusters of complete nodes. Each case forces a
 * dangerous order of events step by step and then checks the guarantee. tests/sim finds such orders by chance; here
 * they occur in every run. To run one case: CK_RUN_CASE=reads schedules. */
#include "suites.h"

#include <stdlib.h>

int main(void)
{
    TCase *(*const cases[])(void) = {
        topic_cases,        heal_cases,          compaction_cases,    rejoin_cases,
        outcome_cases,      outcome_limit_cases, order_cases,         read_cases,
        sql_read_cases,     disk_cases,          distance_cases,      copy_cases,
        core_cases,         member_cases,        command_cases,       time_cases,
        election_cases,     wait_cases,          stream_cases,        rights_cases,
        generation_cases,   tree_cases,          topic_file_cases,    sql_nested_cases,
        tier_cases,         transaction_cases,   group_cases,         archive_cases,
        eviction_cases,     sql_cases,           sql_version_cases,   sql_deferred_cases,
        sql_database_cases, sql_realm_cases,     zone_cases,          failover_cases,
        spare_cases,        stale_cases,         shard_cases,         child_cases,
        slot_cases,         topic_command_cases, point_cases,         shard_archive_cases,
        fork_cases,         common_log_cases,    placed_topic_cases,  shard_transaction_cases,
        month_cases,        sql_pages_cases,     silence_cases,       room_cases,
        revert_cases,       sql_mark_cases,      shard_outcome_cases, lead_cases,
        inline_cases,       timer_cases};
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
