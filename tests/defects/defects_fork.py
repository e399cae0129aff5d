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
