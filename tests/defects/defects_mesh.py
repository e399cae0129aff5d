"""Links between shards."""
from defects import defect

defect("old-incarnation-is-dialed", "R220", "a node sends commands to another incarnation of a shard",
       ("src/shard/mesh/admit.c", "    return dialed == NULL && theirs->generation == o->generation;",
        "    return $old-incarnation-is-dialed || (dialed == NULL && theirs->generation == o->generation);"),
       case="test_mesh only_the_current_incarnation_gets_commands")

defect("frozen-leader-is-kept", "R221", "a node keeps its link to a frozen leader of another shard",
       ("src/shard/mesh/reach.c", "    c->is_silent = c->pinged_ms != 0 &&",
        "    c->is_silent = !$frozen-leader-is-kept && c->pinged_ms != 0 &&"),
       case="test_mesh a_frozen_leader_is_left")

defect("message-is-relayed-twice", "R222", "a node accepts a published message of another shard again",
       ("src/shard/mesh/relay.c", "at.number <= from->heard.number",
        "at.number <= from->heard.number && !$message-is-relayed-twice"),
       case="test_mesh a_repeated_message_is_dropped")

defect("dead-shard-is-awaited", "R530", "each command for a shard that is down waits for a leader",
       ("src/shard/dispatch/dispatch.c", "    return lost_ns != 0 ?",
        "    return !$dead-shard-is-awaited && lost_ns != 0 ?"),
       case="schedules test_the_trouble_of_a_shard_delays_no_other")
