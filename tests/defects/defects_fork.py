"""Forks of learners, and nodes that leave their shard."""
from defects import defect

defect("fork-applies-later-entries", "R240", "a learner applies the entries after its split",
       ("src/machine/apply/state.c", "j->n_done < j->n && !j->st->is_halted;",
        "j->n_done < j->n && (!j->st->is_halted || $fork-applies-later-entries);"),
       case="schedules test_learners_that_have_later_entries_fork_at_the_split")

defect("fork-canceled-by-old-map", "R243", "a child takes a map from before its split for a cancellation",
       ("src/raft/members/locate.c", "map->version <= split_version)",
        "(map->version <= split_version && !$fork-canceled-by-old-map))"),
       case="unit_consensus test_only_a_later_map_without_the_child_cancels_a_split")

LEAVE = "src/raft/members/leave.c"

defect("fork-finished-too-early", "R241", "a start marks the fork as finished before it has rewritten the journal",
       ("src/raft/datadir/convert.c", "    if (rc == 0)\n        rc = write_entries(",
        "    if (rc == 0 && $fork-finished-too-early) {\n        struct hf_identity early = *id;\n\n"
        "        early.unfinished = HF_UNFINISHED_NONE;\n        early.fork = (struct hf_fork){0};\n"
        "        rc = hf_identity_save(env->fs, dir, &early);\n    }\n    if (rc == 0)\n        rc = write_entries("),
       case="unit_datadir test_fork_survives_a_crash_at_any_step")

defect("fork-from-a-later-copy", "R242", "a learner forks from a copy of the state from after its split",
       (LEAVE, "    if (at->index != at->split_index) {",
        "    if (at->index != at->split_index && !$fork-from-a-later-copy) {"),
       case="schedules test_r242_a_learner_with_a_later_copy_does_not_fork")

defect("voter-forks", "R245", "a learner that was promoted before its split forks",
       (LEAVE, "        if (s->role != HF_CONFIGURATION_STANDBY ||",
        "        if ((s->role != HF_CONFIGURATION_STANDBY && !$voter-forks) ||"),
       case="schedules test_r245_a_learner_that_was_promoted_does_not_fork")

defect("empty-disk-keeps-its-place", "R19", "a node with an empty disk is taken for the member that had its name",
       ("src/raft/members/roster.c", "        } else if (m.store_id == q->node.store_id) {",
        "        } else if (m.store_id == q->node.store_id || $empty-disk-keeps-its-place) {"),
       case="schedules test_r19_a_learner_that_has_lost_its_disk_joins_the_child_as_a_new_member")
