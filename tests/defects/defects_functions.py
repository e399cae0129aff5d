"""Functions in SQL, and timers."""
from defects import defect

CALL = "src/storage/engine/call.c"
COMMANDS = "src/machine/timer/commands.c"
ENGINE = "src/storage/engine/engine.c"
SCHEDULER = "src/shard/scheduler/scheduler.c"
CALLS = "schedules test_calls_and_deployments_fit_their_journal"
TIMERS = "schedules test_changes_and_firings_of_timers_fit_their_events"
BANK = "--workload calls --faults kill,pause,partition"

defect("failed-call-commits", "R1100", "a call that fails or is refused keeps its rows, commands and timers",
       (CALL, "            undo(e, was_open);\n",
        '            $failed-call-commits ? (void)sqlite3_exec(e->db, "RELEASE " SAVEPOINT, NULL, NULL, NULL)\n'
        "                                 : undo(e, was_open);\n"),
       case=CALLS, jepsen=BANK)

defect("refusal-bypasses-log", "R1101", "a function's refusal is answered from the leader's overlay",
       ("src/shard/tables/write_job.c", "    if (result->is_private)\n",
        "    result->is_private |= $refusal-bypasses-log && result->has_call &&\n"
        '                          memmem(result->reply.buf.data, result->reply.buf.len, "REFUSED", 7) != NULL;\n'
        "    if (result->is_private)\n"),
       case=CALLS)

defect("code-survives-rollback", "R1102", "a deployment that was rolled back remains in use",
       ("src/storage/engine/run.c", " || e->code.may_roll_back) ",
        " || (e->code.may_roll_back && !$code-survives-rollback)) "),
       case=CALLS)

defect("code-survives-rewind", "R1102", "a deployment in a failed atomic transaction remains in use",
       (ENGINE, "    code_forget(&e->code);\n    overlay_rewind(",
        "    if (!$code-survives-rewind)\n        code_forget(&e->code);\n    overlay_rewind("),
       case=CALLS)

defect("code-survives-new-pages", "R1102", "a reader keeps its program after a deployment",
       (ENGINE, "    code_forget(&e->code);\n    if (!has_own_state)",
        "    if (!$code-survives-new-pages)\n        code_forget(&e->code);\n    if (!has_own_state)"),
       case=CALLS)

defect("firing-ignores-revision", "R1103", "a firing takes the timer that has replaced its own",
       (COMMANDS, " && t->revision == revision &&", " && (t->revision == revision || $firing-ignores-revision) &&"),
       case="schedules test_r1103_a_firing_does_not_outlast_its_revision")

defect("firing-needs-no-timer", "R1103", "a firing takes effect after its timer was canceled or has fired",
       (COMMANDS, "        advance(cx, t);\n        hf_reply_ok(out);\n",
        "        advance(cx, t);\n        hf_reply_ok(out);\n"
        "    } else if ($firing-needs-no-timer) {\n        hf_reply_ok(out);\n"),
       case=f"schedules test_r1103_a_firing_does_not_outlast_its_revision, {TIMERS}", jepsen=BANK)

defect("timer-fires-early", "R1103", "a timer fires up to 10 ms before its time",
       (COMMANDS, "t->attempt_ms <= cx->now_ms;", "t->attempt_ms <= cx->now_ms + 10 * $timer-fires-early;"),
       (SCHEDULER, "(b->visit, attempt_ms, 0)", "(b->visit, attempt_ms - 10 * $timer-fires-early, 0)"),
       case=TIMERS)

defect("new-leader-lacks-timers", "R1104", "a new leader does not look for the root's timers",
       (SCHEDULER, "        v->add(v, subject_of(0, queue), v->now_ms);\n",
        "        if (!$new-leader-lacks-timers)\n            v->add(v, subject_of(0, queue), v->now_ms);\n"),
       case="schedules test_r1104_a_new_leader_fires_each_overdue_timer_once")

defect("timers-share-one-limit", "R1104", "the firings of a slow tenant use up the room of all timers",
       (SCHEDULER, "    return line->weight == 0 || line->weight <",
        "    if ($timers-share-one-limit)\n        return s->firings.n < WEIGHT_LINE_MAX / 2;\n"
        "    return line->weight == 0 || line->weight <"),
       case="schedules test_r1104_timers_fire_beside_a_slow_and_a_failing_tenant")

defect("restore-holds-no-timer", "R1105", "the timers of a restored cluster fire without RESUME",
       ("src/machine/timer/state.c", "    return 1 + hf_floors_histories(s);",
        "    return $restore-holds-no-timer ? 1 : 1 + hf_floors_histories(s);"),
       case="schedules test_r1105_a_held_timer_fires_only_after_it_is_resumed")

defect("timer-fires-as-default", "R1105", "a timer fires with the permissions of the user default",
       (SCHEDULER, "    submit(s, f, user);\n",
        '    submit(s, f, $timer-fires-as-default ? hf_rights_find(s->rights, hf_slice_str("default")) : user);\n'),
       case="schedules test_r1105_a_timer_needs_the_permissions_of_its_creator")

defect("firing-has-no-slot", "R1105", "the parent of a split fires the timers that have left it",
       (SCHEDULER, "    ranges = hf_timer_queue_ranges(v->store, v->subject.partition);\n",
        "    ranges = hf_timer_queue_ranges(v->store, v->subject.partition);\n"
        "    ownership = $firing-has-no-slot ? HF_OWNED : ownership;\n"),
       ("src/shard/dispatch/owner.c", "    if (!hf_dispatch_checks_slots(req->lane) || is_about_node(req->command))\n",
        '    if ($firing-has-no-slot && strcmp(req->command->name, "_timer-fire") == 0)\n        return false;\n'
        "    if (!hf_dispatch_checks_slots(req->lane) || is_about_node(req->command))\n"),
       case="schedules test_r1105_a_timer_fires_in_one_shard_after_a_split")
