"""Reads of every level: gates, read indexes, tokens, the order within a connection."""
from defects import defect

GATE = "src/raft/consensus/gate.c"
INDEX = "src/raft/consensus/readindex.c"
READ = "src/shard/dispatch/read.c"

# ---- the gate ------------------------------------------------------------------------------------------------

defect("reads-without-confirmation", "R5 I5", "reads do not wait for any confirmation (no gate)",
       (GATE, "    uint64_t quorum = quorum_sequence(c);",
        "    uint64_t quorum = $reads-without-confirmation ? c->ping_sequence : quorum_sequence(c);"),
       case="schedules test_r05_a_leader_alone_confirms_nothing",
       jepsen="--workload register,append --faults pause,partition")

defect("earlier-pings-count", "R5", "answers to pings sent before the gate count",
       (GATE, "            g->sequence = c->ping_sequence;\n",
        "            g->sequence = c->ping_sequence - ($earlier-pings-count ? 1 : 0);\n"),
       case="schedules test_r05_a_leader_alone_confirms_nothing")

defect("confirmation-without-majority", "R5", "a confirmation needs no majority",
       (GATE, "acked[n / 2]", "acked[$confirmation-without-majority ? 0 : n / 2]"),
       case="schedules test_r05_a_leader_alone_confirms_nothing")

defect("voter-confirms-any-term", "R5", "a voter confirms whatever its term is",
       (GATE, "    if (raft_current_term(&c->raft) <= term)\n",
        "    if (raft_current_term(&c->raft) <= term || $voter-confirms-any-term)\n"),
       case="schedules test_r05_a_voter_of_a_later_term_confirms_nothing")

defect("pong-of-another-term", "R5", "answers to pings of another term count, and each reign numbers its pings anew",
       (GATE, "term != raft_current_term(&c->raft) ||\n        !(flags & FLAG_TERM_STANDS)",
        "(term != raft_current_term(&c->raft) && !$pong-of-another-term) ||\n"
        "        !(flags & FLAG_TERM_STANDS)"),
       ("src/raft/consensus/driver.c", "            c->others[i].acked_sequence = 0;\n",
        "            c->others[i].acked_sequence = $pong-of-another-term ? c->others[i].acked_sequence : 0;\n"),
       ("src/raft/consensus/driver.c", "        c->ping_sequence += 1; /*",
        "        c->ping_sequence = $pong-of-another-term ? 0 : c->ping_sequence + 1; /*"),
       case="schedules test_r05_answers_of_an_earlier_reign_confirm_nothing")

# The configuration before the newest would do no harm: majorities of the two meet.
defect("gate-by-the-old-configuration", "R5", "those who formed the cluster count for a confirmation, not the newest "
       "configuration",
       (GATE, "    for (unsigned i = 0; i < c->raft.configuration.n; i++) {\n"
        "        const struct raft_server *s = &c->raft.configuration.servers[i];\n        uint64_t a = 0;\n",
        "    struct raft_server listed[HF_MEMBERS_MAX];\n"
        "    struct raft_configuration first = {.servers = listed};\n"
        "    const struct raft_configuration *conf =\n"
        "        $gate-by-the-old-configuration ? &first : &c->raft.configuration;\n\n"
        "    for (; first.n < 3 && first.n < c->raft.configuration.n; first.n++)\n"
        "        listed[first.n] = c->raft.configuration.servers[first.n];\n"
        "    for (unsigned i = 0; i < conf->n; i++) {\n"
        "        const struct raft_server *s = &conf->servers[i];\n        uint64_t a = 0;\n"),
       case="schedules test_r09_a_majority_is_one_of_the_present_members")

defect("read-not-held-back", "R5 I5", "a read is not held back until its index is applied",
       (GATE, "    while (c->gates_confirmed && c->gates_confirmed->read_index <= c->delivered_index && ",
        "    while (c->gates_confirmed && (c->gates_confirmed->read_index <= c->delivered_index || "
        "$read-not-held-back) &&\n           "),
       case="schedules test_r06_a_new_leader_shows_what_the_last_one_acknowledged",
       jepsen="--workload register,append --faults kill,pause")

defect("reads-before-own-term-entry", "R6", "reads do not wait for the own term's entry",
       (GATE, "    return c->commit_index > c->own_term_index ? c->commit_index : c->own_term_index;",
        "    if ($reads-before-own-term-entry)\n        return c->commit_index;\n"
        "    if ($new-leader-reads-what-it-has)\n        return c->delivered_index;\n"
        "    return c->commit_index > c->own_term_index ? c->commit_index : c->own_term_index;"),
       case="schedules test_r06_a_new_leader_shows_what_the_last_one_acknowledged")

defect("new-leader-reads-what-it-has", "R6 I5", "a new leader reads before it has applied what was committed",
       case="schedules test_r06_a_new_leader_shows_what_the_last_one_acknowledged",
       jepsen="--workload register,append --faults kill,pause --quiet 1")

# ---- read indexes --------------------------------------------------------------------------------------------

defect("read-index-unconfirmed", "R5", "a read index is given without confirmation",
       (INDEX, "    for (q = c->reads.questions_open; q; q = q->next)\n        n += q->from == from;",
        "    if ($read-index-unconfirmed) {\n        answer(c, from, sequence, true, c->commit_index);\n"
        "        return;\n    }\n"
        "    for (q = c->reads.questions_open; q; q = q->next)\n        n += q->from == from;"),
       case="schedules test_r05_a_former_leader_tells_no_read_index",
       jepsen="--workload register,append --faults pause,partition")

defect("read-index-serves-later-requests", "R5", "an answer with a read index serves requests that came after its "
       "question",
       (INDEX, "    while (c->reads.asked.first && c->reads.asked.first->sequence <= sequence)",
        "    while (c->reads.asked.first &&\n"
        "           (c->reads.asked.first->sequence <= sequence || $read-index-serves-later-requests))"),
       case="schedules test_r05_a_read_index_is_for_reads_before_its_question")

defect("read-index-of-a-former-leader", "R5", "a node that leads no more gives a read index",
       (INDEX, "        answer(c, q->from, q->sequence, rc == 0, gate->read_index);",
        "        answer(c, q->from, q->sequence, rc == 0 || $read-index-of-a-former-leader, gate->read_index);"),
       case="schedules test_r05_a_former_leader_tells_no_read_index")

defect("follower-does-not-wait-for-the-index", "R5 I5", "a linearizable read of a follower does not wait for the index",
       (READ, "            run_when_reached(d, req, needed, d->config.read_wait_ms);\n",
        "            run_when_reached(d, req, $follower-does-not-wait-for-the-index ? 0 : needed,\n"
        "                             d->config.read_wait_ms);\n"),
       case="schedules test_r05_a_read_waits_until_the_state_is_new_enough",
       jepsen="--workload register,append --faults pause,partition")

defect("follower-asks-nobody", "R5 I5", "a linearizable read of a follower asks nobody",
       (READ, "    hf_dispatch_push(&d->index_reads, req);\n    return WAIT_NOTHING;\n}\n\n"
        "/* A token is",
        "    if ($follower-asks-nobody)\n        give_to_state(d, req);\n    else\n"
        "        hf_dispatch_push(&d->index_reads, req);\n    return WAIT_NOTHING;\n}\n\n"
        "/* A token is"),
       case="schedules test_r05_a_former_leader_tells_no_read_index",
       jepsen="--workload register --faults pause,partition")

defect("late-read-at-a-lower-level", "I5", "a read that comes late is answered at a lower level",
       (READ, "    req->is_for_leader = true;\n    if (lane->ticking == req)",
        "    if ($late-read-at-a-lower-level && lane->ticking != req) {\n        give_to_state(d, req);\n"
        "        return;\n    }\n    req->is_for_leader = true;\n    if (lane->ticking == req)"),
       case="schedules test_r25_the_age_counts_from_the_question")

# ---- levels --------------------------------------------------------------------------------------------------

defect("session-read-does-not-wait", "I5", "a session read does not wait for its token",
       (READ, "        return start_here(d, lane, req, HF_READ_SESSION, lane->token);",
        "        return start_here(d, lane, req, HF_READ_SESSION, $session-read-does-not-wait ? 0 : lane->token);"),
       case="schedules test_r05_a_read_waits_until_the_state_is_new_enough",
       jepsen="--workload session --faults pause,partition")

defect("read-does-not-raise-the-token", "I5", "a read does not raise the token",
       ("src/shard/dispatch/dispatch.c", "    if (req->index > req->lane->token)\n",
        "    if (req->index > req->lane->token &&\n"
        "        (!$read-does-not-raise-the-token || (req->command->flags & HF_CMD_WRITE)))\n"),
       case="schedules test_r05_a_read_waits_until_the_state_is_new_enough",
       jepsen="--workload session --faults pause,partition")

defect("forwarded-answer-has-no-token", "I5", "an answer that was forwarded does not raise the token",
       ("src/shard/dispatch/start.c", "            req->index = d->foreign ? 0 : call->index;\n",
        "            req->index = d->foreign || ($forwarded-answer-has-no-token && "
        "req->level == HF_READ_LINEARIZABLE) ? 0 : call->index;\n"),
       case="schedules test_r05_a_read_waits_until_the_state_is_new_enough",
       jepsen="--workload session --faults pause,partition")

defect("wait-does-not-wait", "I5", "HF.WAIT does not wait",
       (READ, "    run_when_reached(d, req, (uint64_t)token, (uint64_t)ms);",
        "    run_when_reached(d, req, $wait-does-not-wait ? 0 : (uint64_t)token, (uint64_t)ms);"),
       case="schedules test_r05_a_read_waits_until_the_state_is_new_enough",
       jepsen="--workload session --faults pause,partition")

defect("age-counts-from-the-answer", "R25", "the age of a bounded read counts from the answer",
       (READ, "        d->fresh_ms = index->asked_ms;\n",
        "        d->fresh_ms = $age-counts-from-the-answer ? now_ms(d) : index->asked_ms;\n"),
       case="schedules test_r25_the_age_counts_from_the_question")

defect("bounded-read-forgets-its-bound", "R25", "a bounded read takes any answer for fresh",
       (READ, "now_ms(d) - d->fresh_ms < req->bound_ms)",
        "(now_ms(d) - d->fresh_ms < req->bound_ms || $bounded-read-forgets-its-bound))"),
       case="schedules test_r25_the_age_counts_from_the_question",
       jepsen="--workload bounded --faults pause,partition")

defect("bounded-read-does-not-wait", "R25", "a bounded read does not wait for the index",
       (READ, "        return start_here(d, lane, req, HF_READ_BOUNDED, d->fresh_index);",
        "        return start_here(d, lane, req, HF_READ_BOUNDED, $bounded-read-does-not-wait ? 0 : d->fresh_index);"),
       case="schedules test_r05_a_read_waits_until_the_state_is_new_enough",
       jepsen="--workload bounded --faults pause,partition")

# ---- the order of a connection -------------------------------------------------------------------------------

defect("reads-overtake-writes", "R2 I7", "reads do not wait for writes of their connection",
       (READ, "        if (!hf_dispatch_may_start(lane, KIND_READ, 0, term))\n            return WAIT_LANE;\n",
        "        if (!hf_dispatch_may_start(lane, KIND_READ, 0, term) && !$reads-overtake-writes)\n"
        "            return WAIT_LANE;\n"),
       case="schedules test_r02_a_read_sees_the_write_before_it",
       jepsen="--workload register --faults net")

defect("writes-overtake-reads", "R2 I7", "writes do not wait for reads of their connection",
       ("src/shard/dispatch/start.c",
        "    if (!hf_dispatch_may_start(lane, kind, writer, term) ||",
        "    if ((!hf_dispatch_may_start(lane, kind, writer, term) && !$writes-overtake-reads) ||"),
       case="schedules test_r02_a_read_does_not_see_the_write_behind_it",
       jepsen="--workload register --faults net")

defect("let-through-behind-a-tick", "R4 I7", "reads behind one that waits for log time are let through",
       case="schedules test_r04_a_read_does_not_pass_one_that_waits_for_log_time")

defect("answered-before-an-earlier-one", "I7", "a read is answered while an earlier one of its connection waits again",
       (READ, " is_after_waiting(req->lane, req);\n}",
        " (is_after_waiting(req->lane, req) && !$answered-before-an-earlier-one);\n}"),
       case="schedules test_i7_a_read_is_not_answered_before_one_that_begins_again")

defect("answered-behind-a-refused-one", "R3 I7", "a read of another node's client is answered behind one that "
       "was refused",
       (READ, " && req->term <= req->lane->refused_term) ||",
        " && req->term <= req->lane->refused_term && !$answered-behind-a-refused-one) ||"),
       case="schedules test_r03_a_read_is_not_answered_behind_one_that_was_refused")

defect("tick-does-not-hold-the-state", "R4 I7", "a read that the state still has does not wait for the tick of an "
       "earlier one",
       (READ, "    lane->has_ticked = has_moved && lane->n_in_state > 0;",
        "    lane->has_ticked = !$tick-does-not-hold-the-state && has_moved && lane->n_in_state > 0;"),
       case="schedules test_r04_a_read_from_before_the_tick_is_not_answered_behind_it")
