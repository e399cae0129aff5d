"""Spares: replacing a silent voter."""
from defects import defect

SPARE = "src/raft/members/spare.c"
CHANGE = "src/raft/members/change.c"

defect("spare-ignores-witnesses", "R146", "a voter is replaced although another member hears it",
       (SPARE, "    if (silence_ms < sp->after_ms)\n",
        "    if (silence_ms < sp->after_ms && !$spare-ignores-witnesses)\n"),
       case="schedules test_spare_waits_while_another_member_hears_the_voter")

defect("spare-ignores-zone", "R146", "a voter is replaced although its whole zone is cut off",
       (SPARE, "    if (may_be_partition(c, voter, *spare))\n",
        "    if (may_be_partition(c, voter, *spare) && !$spare-ignores-zone)\n"),
       case="schedules test_spare_waits_while_a_zone_is_cut_off")

defect("spare-after-an-election", "R146", "a new leader counts silence from before its election",
       (SPARE, "    return silence_ms < led_ms ?", "    return silence_ms < led_ms || $spare-after-an-election ?"),
       case="schedules test_spare_waits_until_a_new_leader_has_observed_the_time")

defect("spare-on-half-of-the-voters", "R146", "half of the voters suffice to demote one of the others",
       (SPARE, "voters > hf_consensus_voters(c) / 2;",
        "(voters > hf_consensus_voters(c) / 2 || $spare-on-half-of-the-voters);"),
       case="schedules test_spare_needs_a_majority_of_the_present_voters")

defect("spare-lags", "R147", "a voter is demoted for a spare that has not caught up",
       (SPARE, "        if (hf_members_is_caught_up(c, s)) {",
        "        if (hf_members_is_caught_up(c, s) || $spare-lags) {"),
       case="schedules test_spare_must_have_caught_up")

defect("spare-ignores-operator", "R147", "a replacement begins between two changes of an operator",
       (SPARE, " || is_operator_at_work(c) ||", " || (is_operator_at_work(c) && !$spare-ignores-operator) ||"),
       case="schedules test_spare_waits_for_an_operator")

defect("spare-promoted-first", "R147", "the spare is promoted while the dead voter still counts",
       (CHANGE, "what == HF_MEMBER_VACATE ? &vacate", "what == HF_MEMBER_VACATE && !$spare-promoted-first ? &vacate"),
       case="schedules test_spare_of_the_same_zone_replaces_a_voter")

defect("vacancy-forgotten", "R147", "only the leader that demoted a voter promotes the spare",
       (SPARE, "    if ((*voter = find_vacancy(c)) != 0)\n",
        "    if ((*voter = find_vacancy(c)) != 0 &&\n"
        "        (!$vacancy-forgotten || inquiry_about(c, *voter)->asked_ms != 0))\n"),
       case="schedules test_spare_vacancy_is_filled_by_the_next_leader")

defect("replaced-voter-votes-again", "R148", "a replaced voter that returns without its data becomes another voter",
       (CHANGE, "    if (old && hf_members_mark(old) != HF_MARK_NONE &&",
        "    if (old && !$replaced-voter-votes-again && hf_members_mark(old) != HF_MARK_NONE &&"),
       case="schedules test_spare_remains_one_after_losing_its_disk")
