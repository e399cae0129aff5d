"""The routing of commands by the definitions of topics."""
from defects import defect

TOPICS = "src/shard/route/topics.c"

defect("stale-claim-runs", "R335", "a command runs although it was routed by an outdated definition",
       ("src/machine/command/slot.c", "digest, hf_stored_untagged(s));",
        "digest, hf_stored_untagged(s)) && !$stale-claim-runs;"),
       case="schedules test_r335_a_transaction_with_a_stale_definition_has_no_effect")

defect("new-definition-at-once", "R336", "a route uses a new definition while its lanes have records",
       (TOPICS, "route->has_claims && !route_is_idle(route))",
        "route->has_claims && !route_is_idle(route) && !$new-definition-at-once)"),
       case="schedules test_r336_a_new_definition_waits_for_the_records_in_flight")

defect("script-overtakes-record", "R336", "a script starts while a record may still be refused",
       (TOPICS, "    return route->has_claims && hf_nested_find(",
        "    return route->has_claims && !$script-overtakes-record && hf_nested_find("),
       case="schedules test_r336_a_script_waits_for_the_records_in_flight")

defect("fetch-ends-anew", "R337", "a blocked fetch evaluates END again in the child",
       ("src/shard/dispatch/wait_topic.c", "req->command->placing && !w->is_sent_to_wait)",
        "req->command->placing && !w->is_sent_to_wait && !$fetch-ends-anew)"),
       case="schedules test_r337_a_blocked_fetch_keeps_its_end_across_a_split")
