"""A follower's request for a read index in place of the leader's ping."""
from defects import defect

GATE = "src/raft/consensus/gate.c"
INDEX = "src/raft/consensus/readindex.c"
MAJORITY = "unit_consensus test_r1012_the_two_are_a_majority_of_the_newest_voters"
DELAYED = "schedules test_r1011_a_delayed_question_confirms_only_itself"
SILENT = "unit_consensus test_r1013_a_mute_or_suspended_leader_confirms_nothing"

defect("question-of-any-term", "R1010", "a question confirms the leader whatever its term is",
       (GATE, "    if (term != raft_current_term(&c->raft) || !is_majority || c->suspension.is_active || "
        "must_wait(c)) {\n",
        "    if ($question-among-five)\n        is_majority = votes_of(c, from) != 0;\n"
        "    if ($question-of-a-learner)\n        is_majority = hf_consensus_voters(c) <= 3;\n"
        "    if ($question-to-a-demoted-leader)\n"
        "        is_majority = 2 * (1 + votes_of(c, from)) > hf_consensus_voters(c);\n"
        "    if ($question-by-the-old-configuration && c->raft.configuration_uncommitted_index != 0)\n"
        "        is_majority = c->raft.configuration_committed.n <= 3;\n"
        "    if ((term != raft_current_term(&c->raft) && !($question-of-any-term && term != 0)) || !is_majority ||\n"
        "        (c->suspension.is_active && !$question-to-a-suspended-leader) ||\n"
        "        (must_wait(c) && !$question-to-a-mute-leader)) {\n"),
       case="unit_consensus test_r1010_only_a_question_of_the_leaders_term_confirms")

defect("question-does-not-wait", "R1010", "a confirmed question gets the index that the leader has delivered",
       (GATE, "    gate->read_index = read_index_now(c);\n    push(&c->gates_confirmed_tail, gate);\n",
        "    gate->read_index = $question-does-not-wait ? c->delivered_index : read_index_now(c);\n"
        "    push(&c->gates_confirmed_tail, gate);\n"
        "    if ($question-counts-as-a-pong) {\n"
        "        hf_consensus_other(c, from)->acked_sequence = c->ping_sequence;\n        confirm(c);\n    }\n"
        "    if ($question-renews-the-lease)\n"
        "        hf_consensus_other(c, from)->promise_end_ms = hf_consensus_now(c) + c->config.lease_ms;\n"),
       case="unit_consensus test_r1010_a_confirmed_question_waits_for_delivery")

defect("question-counts-as-a-pong", "R1011 I5", "a question confirms the leader's other gates too", case=DELAYED)

defect("question-renews-the-lease", "R1011 I5", "a question counts as a promise for the lease", case=DELAYED)

defect("questions-numbered-anew", "R1011 I5", "each process numbers its questions from 1",
       (INDEX, "c->reads.settled = hf_prng_next(&p) >> 2;",
        "c->reads.settled = $questions-numbered-anew ? 0 : hf_prng_next(&p) >> 2;"),
       case="schedules test_r1011_an_answer_does_not_survive_a_power_cut")

defect("question-among-five", "R1012 I5", "a voter's question confirms the leader of any number of voters",
       case="schedules test_r05_a_former_leader_tells_no_read_index")

defect("question-of-a-learner", "R1012 I5", "a learner's question confirms the leader",
       case="schedules test_r1012_a_learner_confirms_nothing")

defect("question-to-a-demoted-leader", "R1012", "a leader that is no voter counts itself", case=MAJORITY)

defect("question-by-the-old-configuration", "R1012", "a question is judged by the committed configuration",
       case=MAJORITY)

defect("question-from-another-log", "R1013", "a follower confirms a leader that lacks its entries",
       (INDEX, "    if (o && !hf_consensus_is_estranged(c, leader))\n",
        "    if (o && (!hf_consensus_is_estranged(c, leader) || $question-from-another-log))\n"),
       case="unit_consensus test_r1013_a_follower_with_another_log_confirms_nothing")

defect("question-to-a-mute-leader", "R1013", "a leader that has fallen silent answers questions", case=SILENT)

defect("question-to-a-suspended-leader", "R1013", "a leader without a usable state answers questions", case=SILENT)
