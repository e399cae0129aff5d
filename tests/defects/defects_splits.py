"""The decision of a split, its learners, and the cleanup."""
from defects import defect

CHANGE = "src/machine/placement/change.c"

defect("finish-before-commit", "R210 R211 R244", "a child's leader reports while it still has its parent's state",
       ("src/shard/split/duty.c", "    if (own_index != 0 && hf_state_applied_index(",
        "    if ($finish-before-commit && own_shard(s) != 0)\n        return true;\n"
        "    if (own_index != 0 && hf_state_applied_index("),
       ("src/shard/replica/role.c", "hf_state_shard(node->state) != hf_consensus_shard(node->consensus) ||",
        "(hf_state_shard(node->state) != hf_consensus_shard(node->consensus) && !$finish-before-commit) ||"),
       case="schedules test_r210_a_child_that_has_committed_nothing_does_not_get_the_slots")

defect("canceled-child-finishes", "R210", "the report of a canceled child finishes the next split",
       (CHANGE, "    uint32_t id = find_child(c);\n",
        "    uint32_t id = $canceled-child-finishes && c->map->split.is_pending ? c->map->n_shards : find_child(c);\n"),
       case="test_placement the_first_decision_is_final")

defect("cleanup-before-decision", "R210", "a parent deletes the slots of a pending split",
       ("src/machine/placement/drop.c", "    return hf_stored_slots(s, &out->slots) &&",
        "    return ($cleanup-before-decision ? hf_stored_served_slots : hf_stored_slots)(s, &out->slots) &&"),
       case="test_placement only_the_data_of_a_finished_split_is_deleted")

defect("split-ignores-stores", "R19", "a split takes a learner with another store for the one that it names",
       (CHANGE, "known->store_id != node->store_id ||",
        "(known->store_id != node->store_id && !$split-ignores-stores) ||"),
       case="test_placement a_split_names_the_stores_of_its_learners")

defect("outdated-report-counts", "R212", "the report of a former leader replaces a newer one",
       (CHANGE, "HF_SETTING_CLEANUP)) != c->step->number ||",
        "HF_SETTING_CLEANUP)) != c->step->number && !$outdated-report-counts ||"),
       case="test_placement an_outdated_report_is_ignored")

defect("promotion-during-split", "R213", "the members of a parent change while its split is pending",
       ("src/shard/split/split.c", "    if (map && map->split.is_pending && (shard ==",
        "    if (!$promotion-during-split && map && map->split.is_pending && (shard =="),
       case="schedules test_r213_a_learner_is_not_promoted_after_its_split")

defect("promotion-after-split", "R213", "a learner that has not forked yet is promoted after the decision",
       ("src/shard/split/split.c", "    if (store_id != 0) {", "    if (!$promotion-after-split && store_id != 0) {"),
       case="schedules test_r213_a_slow_learner_is_not_promoted_after_the_decision")

defect("share-falls-at-once", "R214", "a shard's share of maxmemory falls before its cleanup",
       ("src/shard/evictor/evictor.c", "|| map->shards[shard].is_cleaning;",
        "|| (!$share-falls-at-once && map->shards[shard].is_cleaning);"),
       case="schedules test_r214_no_key_is_evicted_for_the_data_of_the_other_side")
