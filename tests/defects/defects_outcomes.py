"""Forwarded writes whose outcome a node reads in its own log."""
from defects import defect

MARK = "src/shard/dispatch/mark.c"
RESOLVE = "src/shard/dispatch/resolve.c"
START = "src/shard/dispatch/start.c"
WATCH = "src/shard/dispatch/watch.c"
PROPOSE = "src/shard/propose/propose.c"
APPLY = "src/machine/apply/apply.c"

defect("proposal-is-not-marked", "R975", "outcomes: the leader proposes a forwarded write without a mark",
       (MARK, " || !hf_dispatch_is_marked(req))\n",
        " || !hf_dispatch_is_marked(req) || $proposal-is-not-marked)\n"),
       case="schedules test_a_write_runs_once_wherever_its_leader_fails")

defect("opaque-mark-counts-as-none", "R975", "outcomes: a write with an opaque mark is sent again",
       (WATCH, "return w->is_opaque || w->has_gap ?",
        "return (w->is_opaque && !$opaque-mark-counts-as-none) || w->has_gap ?"),
       case="schedules test_a_delayed_reply_is_not_taken_from_the_log")

defect("marked-call-runs-in-a-later-term", "R976", "outcomes: a leader that is elected again proposes an old call",
       (START, "    if (d->foreign)\n        return hf_dispatch_refuse_first(req, false)",
        "    if ($marked-call-runs-in-a-later-term && leads && lane->stream_id != 0)\n        req->term = term;\n"
        "    if (d->foreign)\n        return hf_dispatch_refuse_first(req, false)"),
       case="schedules test_a_frozen_leader_does_not_run_its_queued_calls")

defect("held-call-is-overtaken", "R977", "outcomes: a lane sends further commands while it holds a call",
       (START, "    if (lane->n_held != 0)", "    if (lane->n_held != 0 && !$held-call-is-overtaken)"),
       case="schedules test_a_fence_waits_for_a_write_that_waits_for_its_turn")

defect("blind-resend", "R978", "outcomes: a lost write is sent again without a look at the log",
       (RESOLVE, "    if (finding == HF_FINDING_REPLY)\n        reply_with_spare(d, req);\n",
        "    if ($blind-resend || ($resend-after-the-timeout && is_overdue(d, w)) ||\n"
        "        ($resend-before-closing && finding == HF_FINDING_NOTHING) ||\n"
        "        ($resend-across-a-hole && was_not_executed && is_write(req)) ||\n"
        "        ($read-repeated-across-a-hole && was_not_executed))\n"
        "        resend(d, req);\n"
        "    else if (finding == HF_FINDING_REPLY)\n        reply_with_spare(d, req);\n"),
       case="schedules test_a_write_runs_once_wherever_its_leader_fails")

defect("resend-before-closing", "R978", "outcomes: a lost write is sent again if it has no mark so far",
       case="schedules test_a_write_runs_once_wherever_its_leader_fails")

defect("resend-after-the-timeout", "R978", "outcomes: a write that was not closed in time is sent again",
       case="schedules test_a_write_without_a_fence_is_unknown_after_the_timeout")

defect("new-term-closes-calls", "R978", "outcomes: a new term closes calls before one of its entries is delivered",
       (RESOLVE, "    if (req->term < seen_term)\n",
        "    if (req->term < seen_term || ($new-term-closes-calls && req->term < hf_dispatch_term(d)))\n"),
       case="schedules test_a_new_term_alone_decides_nothing")

defect("fence-closes-before-delivery", "R978", "outcomes: a fence closes calls before its index is delivered",
       (RESOLVE, "f->index <= seen_index;", "(f->index <= seen_index || $fence-closes-before-delivery);"),
       case="schedules test_an_answered_fence_waits_for_its_index")

defect("unapplied-mark-counts-as-none", "R978", "outcomes: a write is sent again while its entry waits for the state",
       (WATCH, "        return HF_FINDING_APPLYING;",
        "        return $unapplied-mark-counts-as-none ? HF_FINDING_NOTHING : HF_FINDING_APPLYING;"),
       case="schedules test_a_decision_waits_for_the_state")

defect("fence-does-not-wait", "R979", "outcomes: a fence is answered while the old stream's lanes have commands",
       (MARK, "    if (f->n_lanes == 0)\n", "    if (f->n_lanes == 0 || $fence-does-not-wait)\n"),
       case="schedules test_a_fence_waits_for_a_write_that_waits_for_its_turn, "
            "schedules test_a_fence_waits_for_the_sql_writer")

defect("former-leader-answers-a-fence", "R979", "outcomes: a node answers a fence although it does not lead",
       (MARK, "    return hf_dispatch_leads(d) && ",
        "    return (hf_dispatch_leads(d) || $former-leader-answers-a-fence) && "),
       case="schedules test_a_former_leader_refuses_a_fence")

defect("fenced-name-is-accepted", "R979", "outcomes: a stream that arrives after its fence is served",
       ("src/shard/proxy/proxy.c", "    if (is_banned(s->p, id))",
        "    if (is_banned(s->p, id) && !$fenced-name-is-accepted)"),
       case="unit_proxy test_a_fence_ends_its_stream_even_before_that_arrives")

defect("resend-across-a-hole", "R980", "outcomes: a write is sent again although a later one of its lane has run",
       case="schedules test_a_write_is_not_resent_across_a_hole")

defect("read-repeated-across-a-hole", "R980", "outcomes: a read is repeated although a later write of its lane has run",
       case="schedules test_a_read_is_not_repeated_behind_a_later_write")

defect("answered-call-leaves-no-hole", "R980", "outcomes: a write is sent again behind an answered call",
       (RESOLVE, "        if (fate == HF_PROXY_ANSWERED)\n",
        "        if (fate == HF_PROXY_ANSWERED && !$answered-call-leaves-no-hole)\n"),
       case="schedules test_a_write_is_not_resent_behind_an_answered_read")

defect("copy-leaves-no-gap", "R981", "outcomes: a write whose entry a copy has skipped is sent again",
       (WATCH, "        w->has_gap = true; /* its mark", "        w->has_gap |= !$copy-leaves-no-gap; /* its mark"),
       case="schedules test_a_write_within_a_copy_is_unknown")

defect("suspended-state-leaves-no-gap", "R981", "outcomes: a write whose entry a suspended state drops is sent again",
       (WATCH, "w->has_gap |= !may_keep;", "w->has_gap |= !may_keep && !$suspended-state-leaves-no-gap;"),
       case="schedules test_a_wrong_state_resolves_nothing")

defect("wrong-state-gives-its-spare", "R982", "outcomes: a spare reply is used after the state was found wrong",
       (WATCH, "        w->has_gap |= w->spares != NULL;\n",
        "        if ($wrong-state-gives-its-spare)\n            break;\n        w->has_gap |= w->spares != NULL;\n"),
       case="schedules test_a_wrong_state_resolves_nothing")

defect("stale-spare-reaches-the-client", "R982", "outcomes: a spare reply with a stale claim is not routed again",
       (RESOLVE, "    if (hf_dispatch_is_stale(req))",
        "    if (hf_dispatch_is_stale(req) && !$stale-spare-reaches-the-client)"),
       case="schedules test_a_stale_claim_in_the_log_is_routed_again")

defect("spare-bypasses-the-delay", "R983", "outcomes: a spare acknowledges a change that another shard lacks",
       (MARK, "    if (is_reply_extended(req, op))\n",
        "    if (is_reply_extended(req, op) && !$spare-bypasses-the-delay &&\n"
        "        !($spare-bypasses-debts && req->lane->d->delay && !req->lane->d->delay->concerns(req)))\n"),
       case="schedules test_a_delayed_reply_is_not_taken_from_the_log")

defect("spare-bypasses-debts", "R983", "outcomes: a spare acknowledges a nested change that a shard lacks",
       case="schedules test_a_delayed_reply_is_not_taken_from_the_log")

defect("mark-matches-any-stream", "R984", "outcomes: a call matches the mark of a write from before a restart",
       (WATCH, "req->op.call.stream_id != r.mark.stream)",
        "(req->op.call.stream_id != r.mark.stream && !$mark-matches-any-stream))"),
       case="schedules test_a_call_does_not_match_a_write_from_before_a_restart")

defect("late-reply-closes-the-stream", "R985", "outcomes: the reply to a call that was given up closes the stream",
       ("src/shard/proxy/proxy.c", "sequence <= s->given_up_sequence ?",
        "sequence <= s->given_up_sequence && !$late-reply-closes-the-stream ?"),
       case="schedules test_a_frozen_leader_does_not_run_its_queued_calls")

defect("spare-is-heard", "R986", "outcomes: the client's node logs and counts a script as the leader does",
       (APPLY, "is_unheard = result && result->is_spare;",
        "is_unheard = result && result->is_spare && !$spare-is-heard;"),
       case="schedules test_a_forwarded_script_is_logged_and_counted_once")

defect("spares-for-all-clients", "R986", "outcomes: a follower builds the replies of other nodes' clients",
       (APPLY, "&& result->is_spare ? &nobody", "&& result->is_spare && !$spares-for-all-clients ? &nobody"),
       case="schedules test_the_clients_of_one_entry_get_their_own_replies")

defect("batch-waits-for-its-index", "R987", "outcomes: a deposed leader's batch is refused only at its own index",
       (PROPOSE, "b->index > e->index && b->term >= e->term)",
        "b->index > e->index && (b->term >= e->term || $batch-waits-for-its-index))"),
       case="schedules test_a_deposed_leader_resends_the_writes_beyond_the_new_log")

defect("frozen-leader-gives-up-at-once", "R987", "outcomes: unknown-timeout fires before a resumed leader has read",
       (PROPOSE, "if (was_frozen && ", "if (was_frozen && !$frozen-leader-gives-up-at-once && "),
       case="schedules test_a_frozen_leader_reads_its_sockets_before_it_gives_up")

defect("freeze-counts-as-no-leader", "R987", "outcomes: a write that is refused after a freeze fails with NOLEADER",
       (START, "    case HF_FATE_REFUSED:\n", "    case HF_FATE_REFUSED:\n        if (!$freeze-counts-as-no-leader)\n"),
       case="schedules test_a_frozen_leader_reads_its_sockets_before_it_gives_up")
