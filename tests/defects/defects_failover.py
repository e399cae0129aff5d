"""Elections on evidence that the leader is gone."""
from defects import defect

FAILOVER = "src/raft/consensus/failover.c"
SILENCE = "src/raft/consensus/silence.c"

defect("any-failed-dial-is-evidence", "R143", "failover: a timeout or an unreachable host counts as a closed port",
       ("src/raft/peer/link.c", "LINK_CONNECTING && rc == HF_E_REFUSED;",
        "LINK_CONNECTING && (rc == HF_E_REFUSED || $any-failed-dial-is-evidence);"),
       case="schedules test_r143_broken_links_are_no_evidence")

defect("voter-needs-no-evidence", "R143", "failover: a voter that has a leader grants a pre-vote",
       (FAILOVER, "        return is_leader_gone(c) && !outranks(c, m);",
        "        return (is_leader_gone(c) || $voter-needs-no-evidence) && !outranks(c, m);"),
       case="schedules test_r143_a_refused_minority_deposes_nobody")

defect("refusal-outweighs-a-link", "R143", "failover: a refusal counts although a link with the leader is up",
       ("src/raft/peer/peer.c", "    for (const struct hf_link *link = p->links; link != NULL; link = link->next)\n",
        "    if ($refusal-outweighs-a-link)\n        return true;\n"
        "    for (const struct hf_link *link = p->links; link != NULL; link = link->next)\n"),
       case="schedules test_r143_a_leader_that_is_heard_is_not_gone")

defect("closed-port-is-not-probed", "R144", "failover: a refusal counts throughout the usual back-off",
       ("src/raft/peer/peer.c", "    if (now >= dial->probe_until_ms)\n",
        "    if (now >= dial->probe_until_ms || (dial->is_port_closed && $closed-port-is-not-probed))\n"),
       case="schedules test_r144_flapping_links_depose_nobody")

defect("grants-never-expire", "R144", "failover: a pre-vote counts however old it is",
       (FAILOVER, "hf_consensus_now(c) + GRANT_MS : 0;",
        "($grants-never-expire ? UINT64_MAX : hf_consensus_now(c) + GRANT_MS) : 0;"),
       case="schedules test_r144_grants_do_not_add_up_over_time")

defect("resigned-in-any-term", "R145", "failover: a leader's resignation also counts in its later terms",
       (FAILOVER, "    return o && (o->resigned_term ==",
        "    if ($resigned-in-any-term && o && o->resigned_term != 0)\n        return true;\n"
        "    return o && (o->resigned_term =="),
       case="schedules test_r145_a_restarted_leader_resigns_one_term")

defect("closed-port-ends-the-promise", "R7", "failover: a refusal releases a voter from its lease promise",
       (FAILOVER, "    if (hf_consensus_can_step(c) && is_asking(c))\n",
        "    if ($closed-port-ends-the-promise && f->gone_ms != 0)\n        hf_consensus_void_promise(c);\n"
        "    if (hf_consensus_can_step(c) && is_asking(c))\n"),
       case="schedules test_r07_a_closed_port_ends_no_promise")

defect("pauses-are-forgotten", "R753", "failover: a leader that has just paused gets no more time",
       (SILENCE, "unsteady_until_ms = now + UNSTEADY_MS;",
        "unsteady_until_ms = $pauses-are-forgotten ? 0 : now + UNSTEADY_MS;"),
       case="schedules test_r753_a_pause_extends_the_limit_for_a_while")

defect("own-stall-counts-as-silence", "R754", "failover: a follower's own stall counts against its leader",
       (SILENCE, "s->stalled_ms = now;", "s->stalled_ms = $own-stall-counts-as-silence ? 0 : now;"),
       case="schedules test_r754_a_stall_of_all_nodes_deposes_nobody")

defect("silence-outlasts-contact", "R755", "failover: a leader remains silent after it has been heard again",
       (SILENCE, "found_ms > contact_ms(c);", "found_ms > ($silence-outlasts-contact ? 0 : contact_ms(c));"),
       case="schedules test_r755_silences_do_not_add_up_over_time")

defect("silence-ends-the-promise", "R7", "failover: a silent leader loses its lease promises",
       (SILENCE, "    s->found_ms = now;\n",
        "    s->found_ms = now;\n    if ($silence-ends-the-promise)\n        hf_consensus_void_promise(c);\n"),
       case="schedules test_r07_silence_ends_no_promise")
