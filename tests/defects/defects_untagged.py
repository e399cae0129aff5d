"""What makes several shards look like one server: untagged keys together, commands in parts, and cached scripts."""
from defects import defect

CHANGE, SCRIPTS = "src/machine/placement/change.c", "src/shard/route/scripts.c"
STAY = "test_placement untagged_keys_and_the_tag_default_stay_together"

defect("default-tag-leaves", "R510", "a split moves the tag `default` away from the untagged keys",
       (CHANGE, "    if (hf_map_untagged(m) == HF_UNTAGGED_TOGETHER &&",
        "    if (!$default-tag-leaves && hf_map_untagged(m) == HF_UNTAGGED_TOGETHER &&"),
       ("src/common/map/invariants.c", "    if (m->untagged == HF_UNTAGGED_TOGETHER)",
        "    if (m->untagged == HF_UNTAGGED_TOGETHER && !$default-tag-leaves)"), case=STAY)

defect("untagged-choice-changes", "R510", "the choice for untagged keys changes after a split",
       (CHANGE, "    if (hf_map_is_sharded(c->map))\n        return REFUSE(c->out, \"ERR the choice",
        "    if (hf_map_is_sharded(c->map) && !$untagged-choice-changes)\n"
        "        return REFUSE(c->out, \"ERR the choice"),
       case=STAY)

defect("claim-omits-untagged", "R511", "a command with a topic runs under another choice than it was routed with",
       ("src/machine/command/slot.c", "    digest += untagged;\n",
        "    digest += $claim-omits-untagged ? 0 : untagged;\n"),
       case="unit_dispatch test_a_claim_changes_with_what_determines_slots")

defect("tracked-read-is-forwarded", "R512", "the cluster port forwards a tracked read, which it never invalidates",
       ("src/front/redis/leader.c", "           (cluster->shard == 0 ||\n",
        "           (cluster->shard == 0 || ($tracked-read-is-forwarded && !(command->flags & HF_CMD_SUBSCRIBED))"
        " ||\n"),
       case="cluster/shards_untagged test_the_cluster_port_forwards_untagged_keys")

defect("partial-write-is-refused", "R540", "a write in parts is reported as not executed although a part has run",
       ("src/shard/route/parts.c", "    if (has_failed(v) && v->may_have_written) {",
        "    if (has_failed(v) && v->may_have_written && !$partial-write-is-refused) {"),
       case="cluster/shards_parts test_without_shard_0")

defect("transaction-lacks-its-script", "R541", "a transaction commits without its EVALSHA, whose script is elsewhere",
       (SCRIPTS, "        (void)hf_nested_find(route->first->command, &route->first->args, list_missing, &m);\n",
        "        if (!$transaction-lacks-its-script || route->first->command->op != HF_OP_EXEC)\n"
        "            (void)hf_nested_find(route->first->command, &route->first->args, list_missing, &m);\n"),
       case="cluster/shards_parts test_evalsha_follows_eval")

defect("flushed-script-returns", "R542", "a node copies a script to a shard after SCRIPT FLUSH has returned",
       (SCRIPTS, "    while (all->table.n != 0 && hf_feed_next_except_keys(",
        "    while (!$flushed-script-returns && all->table.n != 0 && hf_feed_next_except_keys("),
       case="cluster/shards_parts test_flushed_and_invalid_scripts_are_not_copied")
