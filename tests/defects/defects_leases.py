"""Leases of reads."""
from defects import defect

LEASE = "src/raft/consensus/lease.c"

defect("lease-before-own-term-entry", "R6", "lease: reads before an entry of the own term is delivered",
       (LEASE, "    if (!may_hold(c) || c->own_term_index == 0 || c->delivered_index < c->own_term_index)\n",
        "    if (!may_hold(c) || (!$lease-before-own-term-entry &&\n"
        "                         (c->own_term_index == 0 || c->delivered_index < c->own_term_index)))\n"),
       case="schedules test_r06_a_new_leader_shows_what_the_last_one_acknowledged")

defect("candidate-promises", "R7", "lease: one that campaigns promises",
       (LEASE, "    if (lease_ms == 0 || lease_ms > HF_LEASE_MAX_MS || c->raft.state != RAFT_FOLLOWER ||\n"
        "        raft_current_term(&c->raft) != term || !hf_consensus_is_configured(c, from))\n",
        "    if (lease_ms == 0 || (lease_ms > HF_LEASE_MAX_MS && !$promise-longer-than-the-quiet) ||\n"
        "        (c->raft.state != RAFT_FOLLOWER && !$candidate-promises) ||\n"
        "        (raft_current_term(&c->raft) != term && !$promise-for-another-term) ||\n"
        "        (!hf_consensus_is_configured(c, from) && !$promise-to-a-stranger))\n"),
       case="schedules test_r07_who_campaigns_promises_nothing")

defect("promise-for-another-term", "R7", "lease: a promise to the leader of another term",
       ("src/raft/consensus/gate.c",
        "    struct hf_other *o = hf_consensus_other(c, from);\n\n    if (!hf_reader_done(&r) || !o ||",
        "    struct hf_other *o = hf_consensus_other(c, from);\n\n"
        "    if ($promise-for-another-term && o && hf_consensus_is_leader(c) && (flags & FLAG_PROMISE))\n"
        "        hf_consensus_lease_pong(c, o, sequence);\n    if (!hf_reader_done(&r) || !o ||"),
       case="schedules test_r05_a_voter_of_a_later_term_confirms_nothing")

defect("promise-longer-than-the-quiet", "R10", "lease: a promise for longer than anybody is quiet after a start",
       (LEASE, "    return c->config.lease_ms < HF_LEASE_MAX_MS ?",
        "    return c->config.lease_ms < HF_LEASE_MAX_MS || $promise-longer-than-the-quiet ?"),
       case="schedules test_r10_voters_that_start_keep_quiet_for_the_longest_lease")

# These two are not to be seen at whole nodes: nobody is removed while it leads, and what a former leader hears in
# answer to its pings counts for nothing.
defect("promise-to-a-stranger", "R31", "lease: a promise to a node that is no member",
       case="unit_consensus test_who_campaigns_promises_nothing")

defect("ping-of-a-stranger", "R31", "a ping of a node that is no member is answered",
       ("src/raft/consensus/gate.c", "    if (!hf_reader_done(&r) || !hf_consensus_knows(c, from))\n        return;\n",
        "    if (!hf_reader_done(&r) || (!hf_consensus_knows(c, from) && !$ping-of-a-stranger))\n        return;\n"),
       case="unit_consensus test_a_ping_of_a_stranger_is_not_answered")

defect("bound-voter-campaigns", "R7", "lease: a bound voter campaigns",
       (LEASE, "    return quiet_ms > c->lease.promised_until_ms ? quiet_ms : c->lease.promised_until_ms;",
        "    if ($bound-voter-campaigns || $bound-voter-votes-and-campaigns)\n        return quiet_ms;\n"
        "    return quiet_ms > c->lease.promised_until_ms ? quiet_ms : c->lease.promised_until_ms;"),
       case="schedules test_r07_who_promised_votes_for_nobody")

defect("bound-voter-votes-and-campaigns", "R7", "lease: a bound voter votes and campaigns",
       (LEASE, "    if (now < c->lease.promised_until_ms) {",
        "    if (now < c->lease.promised_until_ms && !$bound-voter-votes-and-campaigns) {"),
       case="schedules test_r07_who_promised_votes_for_nobody")

defect("promise-never-yields", "R8", "lease: a promise does not yield to the election that its leader ordered",
       (LEASE, "        if (!m->disrupt_leader || m->pre_vote || m->term != c->lease.promised_term + 1)\n",
        "        if (!m->disrupt_leader || $promise-never-yields ||\n"
        "            ((m->pre_vote || m->term != c->lease.promised_term + 1) && !$promise-yields-to-any-transfer &&\n"
        "             !$leave-to-disturb-lasts))\n"),
       case="schedules test_r08_a_handover_does_not_wait_for_promises")

defect("promise-yields-to-any-transfer", "R8", "lease: a promise yields to any election that disturbs",
       case="schedules test_r08_an_order_to_campaign_is_for_one_election")

defect("leave-to-disturb-lasts", "R8", "lease: the leave to disturb holds for later elections, "
       "and promises yield to them",
       ("src/raft/consensus/send.c", "            copy.request_vote.disrupt_leader = false;\n",
        "            copy.request_vote.disrupt_leader = $leave-to-disturb-lasts && "
        "copy.request_vote.disrupt_leader;\n"),
       case="schedules test_r08_an_order_to_campaign_is_for_one_election")

defect("lease-kept-during-a-transfer", "R8", "lease: kept while leadership is handed over, and after",
       ("src/raft/consensus/handover.c", "    hf_consensus_lease_give_up(c);\n",
        "    if (!$lease-kept-during-a-transfer)\n        hf_consensus_lease_give_up(c);\n"),
       case="schedules test_r08_no_lease_after_a_handover_that_failed")

defect("lease-regained-after-a-transfer", "R8", "lease: regained in the same term after a handover that failed",
       (LEASE, "c->lease.barred_term != term",
        "($lease-regained-after-a-transfer ? !c->is_transferring : c->lease.barred_term != term)"),
       case="schedules test_r08_no_lease_after_a_handover_that_failed")

# The configuration before the newest would do no harm: majorities of the two meet.
defect("lease-by-the-old-configuration", "R9", "lease: by those who formed the cluster, not by the newest "
       "configuration",
       (LEASE, "    for (unsigned i = 0; i < c->raft.configuration.n; i++) {\n"
        "        const struct raft_server *s = &c->raft.configuration.servers[i];\n        uint64_t end = 0;",
        "    struct raft_server listed[HF_MEMBERS_MAX];\n"
        "    struct raft_configuration first = {.servers = listed};\n"
        "    const struct raft_configuration *conf =\n"
        "        $lease-by-the-old-configuration ? &first : &c->raft.configuration;\n\n"
        "    for (; first.n < 3 && first.n < c->raft.configuration.n; first.n++)\n"
        "        listed[first.n] = c->raft.configuration.servers[first.n];\n"
        "    for (unsigned i = 0; i < conf->n; i++) {\n"
        "        const struct raft_server *s = &conf->servers[i];\n        uint64_t end = 0;"),
       case="schedules test_r09_a_majority_is_one_of_the_present_members")

defect("lease-has-one-end", "R9", "lease: one stored end for all, of the majority when the last promise came",
       (LEASE, "        o->promise_end_ms = end_ms;\n",
        "        o->promise_end_ms = end_ms;\n    if ($lease-has-one-end) {\n"
        "        end_ms = end_of_majority(c);\n        for (uint32_t i = 0; i < c->n_others; i++)\n"
        "            c->others[i].promise_end_ms = end_ms;\n    }\n"),
       (LEASE, "static bool may_hold(",
        "static uint64_t end_of_majority(const struct hf_consensus *c);\n\nstatic bool may_hold("),
       case="schedules test_r09_a_lease_does_not_outlive_a_change_of_the_members")

defect("lease-without-majority", "R9", "lease: nobody need be bound",
       (LEASE, "    return ends[n / 2];", "    return ends[$lease-without-majority ? 0 : n / 2];"),
       case="schedules test_r09_a_lease_does_not_outlive_a_change_of_the_members")

# Not to be seen at whole nodes: a leader hands over before it is made a learner or removed.
defect("lease-from-the-sole-other-voter", "R9", "lease: from a sole voter that is another",
       (LEASE, "    if (n == 0 || (n == 1 && !is_voter))",
        "    if (n == 0 || (n == 1 && !is_voter && !$lease-from-the-sole-other-voter))"),
       case="unit_consensus test_no_lease_from_a_sole_other_voter")

defect("lease-by-an-old-clock", "R10", "lease: judged by a clock that was read before",
       (LEASE, "    now = hf_consensus_now(c);\n    return end > now",
        "    now = $lease-by-an-old-clock ? c->lease.pinged_ms : hf_consensus_now(c);\n    return end > now"),
       case="schedules test_r10_a_leader_that_slept_has_no_lease")

defect("promise-counts-from-its-receipt", "R10", "lease: a promise counts from its receipt",
       (LEASE, "    end_ms = c->lease.pings[at].sent_ms + usable_ms(",
        "    end_ms = ($promise-counts-from-its-receipt ? hf_consensus_now(c) : c->lease.pings[at].sent_ms) +\n"
        "             usable_ms("),
       case="schedules test_r10_a_promise_counts_from_its_ping")

defect("lease-without-margin", "R10", "lease: no margin for drifting clocks",
       (LEASE, "    return lease_ms > margin ? lease_ms - margin : 0;",
        "    if ($lease-without-margin)\n        return lease_ms;\n"
        "    return lease_ms > margin ? lease_ms - margin : 0;"),
       case="schedules test_r10_a_lease_ends_before_the_promises_by_any_clock")

defect("no-quiet-after-a-start", "R10", "lease: no quiet time after a start (restart hold-off)",
       ("src/raft/consensus/life.c", "        c->quiet_until_ms = c->locked_ms + HF_LEASE_MAX_MS;",
        "        c->quiet_until_ms = c->locked_ms + ($no-quiet-after-a-start      ? 0\n"
        "                                            : $quiet-by-the-own-setting ? c->config.lease_ms\n"
        "                                                                              : HF_LEASE_MAX_MS);"),
       case="schedules test_r10_voters_that_start_keep_quiet_for_the_longest_lease")

defect("quiet-by-the-own-setting", "R10", "lease: quiet after a start for as long as the own setting says",
       case="schedules test_r10_voters_that_start_keep_quiet_for_the_longest_lease")

# Not to be seen at whole nodes: such a leader opens no gate, and steps down soon, for it asks nobody and hears nobody.
defect("lease-while-the-disk-hangs", "R13 R23", "lease: while an update is held or the disk hangs",
       (LEASE, " && !c->is_held && !hf_consensus_is_mute(c);",
        " &&\n           ((!c->is_held && !hf_consensus_is_mute(c)) || $lease-while-the-disk-hangs);"),
       case="unit_consensus test_conditions_of_the_leader")

defect("promises-of-an-earlier-reign", "R7", "lease: promises for an earlier reign count",
       (LEASE, "        c->others[i].promise_end_ms = 0;\n",
        "        c->others[i].promise_end_ms = $promises-of-an-earlier-reign ? c->others[i].promise_end_ms : 0;\n"),
       case="schedules test_r07_promises_are_for_one_reign")

defect("lease-read-does-not-wait", "R5 R6", "lease: a read does not wait for the delivery of what is committed",
       ("src/raft/consensus/gate.c", "    hf_consensus_gate_delivered(c);\n    return true;",
        "    for (struct hf_gate *g = c->gates_confirmed; g && $lease-read-does-not-wait; g = g->next)\n"
        "        g->read_index = 0;\n"
        "    for (struct hf_gate *g = c->gates_confirmed; g && $lease-before-own-term-entry; g = g->next)\n"
        "        g->read_index = c->commit_index;\n    hf_consensus_gate_delivered(c);\n    return true;"),
       case="schedules test_r05_a_read_by_lease_waits_for_what_is_committed")
