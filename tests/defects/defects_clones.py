"""Clones of nodes, deleted files, and nodes that were admitted twice."""
from defects import defect

CLONES = "src/raft/peer/clones.c"

defect("clone-takes-links", "R917", "a second process with the same directory replaces the links of the first",
       (CLONES, "if (l == link || (l->state", "if ($clone-takes-links || l == link || (l->state"),
       case="unit_peer test_r917_a_clone_takes_no_link")

defect("first-process-is-kept", "R917", "each member keeps the process that has reached it first",
       (CLONES, "return link->theirs.tenure_ms >", "return !$first-process-is-kept && link->theirs.tenure_ms >"),
       case="unit_peer test_r917_a_member_that_met_the_clone_first_returns_to_the_original")

defect("clone-starts-again", "R918", "a clone that was stopped starts while the original is down",
       ("src/raft/members/clone.c", "    if (is_clone)\n",
        "    is_clone = is_clone && !$clone-starts-again;\n    if (is_clone)\n"),
       case="cluster/clones test_a_clone_of_the_leader_stops_and_the_members_warn")

defect("deleted-files-go-unnoticed", "R920", "a node continues to write to files that were deleted",
       ("src/server/server/vanished.c", "if (!v->is_complete) {",
        "if (!v->is_complete && !$deleted-files-go-unnoticed) {"),
       case="cluster/clones test_a_node_stops_when_its_files_vanish")

defect("later-learner-stays", "R922", "a learner that never connects stays if its node has a lower id",
       ("src/raft/members/change.c", "return hf_peers_silence_ms(c->peers, s->id) == UINT64_MAX &&",
        "return !$later-learner-stays && hf_peers_silence_ms(c->peers, s->id) == UINT64_MAX &&"),
       case="schedules test_r922_a_learner_that_never_connects_is_removed")
