"""Defects that a too generous allowance of the simulator would hide: slow copies, failed reads, a lagging clock, and
needless replies UNKNOWN."""
from defects import defect

RUN = "src/storage/engine/run.c"
SOURCE = "src/shard/snapshot/source.c"
VOTER_FIRST = "schedules test_r810_a_voter_that_the_majority_needs_gets_its_copy_first"
RESERVED = "unit_snapshot test_r810_a_needed_target_has_the_rate_and_the_other_does_not_time_out"

defect("needed-voter-shares-the-rate", "R810", "a voter that the majority needs shares transfer-rate with learners",
       (SOURCE, "    } else if (s->events.is_needed != NULL &&",
        "    } else if (!$needed-voter-shares-the-rate && s->events.is_needed != NULL &&"),
       case=f"{VOTER_FIRST}, {RESERVED}")

defect("waiting-transfer-times-out", "R810", "a transfer receives nothing while the rate is reserved for a voter",
       (SOURCE, "        if (now_ms - *served_ms < s->config.idle_ms_max / 4)",
        "        if ($waiting-transfer-times-out || now_ms - *served_ms < s->config.idle_ms_max / 4)"),
       case=RESERVED)

defect("sql-reports-an-intact-disk", "", "every 50th SQL statement fails with the error of a disk that is intact",
       (RUN, "    s->removes =\n", "    static _Atomic unsigned n_statements;\n\n    s->removes =\n"),
       (RUN, "    else if (runs && r->is_aborted)\n",
        "    else if ($sql-reports-an-intact-disk && ++n_statements % 50 == 0)\n"
        "        run_fail(r, SQLITE_IOERR, \"cannot read the state database\");\n"
        "    else if ($sql-fails-without-a-cause && ++n_statements % 50 == 0)\n"
        "        run_fail(r, SQLITE_CONSTRAINT, \"constraint failed\");\n"
        "    else if (runs && r->is_aborted)\n"),
       case="schedules test_sql_no_statement_fails_on_intact_disks")

defect("sql-fails-without-a-cause", "", "every 50th SQL statement fails with an error that no disk causes",
       case="schedules test_sql_damage_explains_only_errors_of_the_disk")

defect("cluster-clock-runs-slow", "R4", "the cluster's clock counts only half of the time that passes",
       ("src/shard/propose/clock.c", "    return c->base_us + (int64_t)(boot_us - c->base_boot_us);",
        "    return c->base_us + (int64_t)(boot_us - c->base_boot_us) / ($cluster-clock-runs-slow ? 2 : 1);"),
       case="schedules test_an_idle_lock_keeps_its_time_when_leadership_moves")

defect("remote-segment-not-found", "", "a fetch does not find a segment that only the tier has",
       ("src/shard/tier/read.c", "    } else if (!run->is_found) {",
        "    } else if (!run->is_found || $remote-segment-not-found) {"),
       case="schedules test_a_reader_of_single_records_fetches_each_block_once")

defect("trimmed-fetch-is-not-repeated", "", "a fetch that races a trim reports its dropped segment as unreadable",
       ("src/shard/broker/fill.c", "    if (job->missing_segment != 0 && ",
        "    if (!$trimmed-fetch-is-not-repeated && job->missing_segment != 0 && "),
       case="schedules test_a_fetch_that_races_a_trim_is_out_of_range")

NO_UNKNOWN = "schedules test_workloads_receive_no_unknown_without_a_cause"

defect("resolving-is-off", "", "outcomes: a node reports UNKNOWN for every write whose reply it has lost",
       ("src/shard/dispatch/start.c", "    req->op.call.wants_mark = may_watch(d, req);",
        "    req->op.call.wants_mark = !$resolving-is-off && may_watch(d, req);"),
       case=NO_UNKNOWN)

defect("fence-is-never-sent", "", "outcomes: a write that a broken link has lost waits for unknown-timeout",
       ("src/shard/dispatch/resolve.c", "    if (!req->op.watch.is_lost || d->is_stopped)",
        "    if ($fence-is-never-sent || !req->op.watch.is_lost || d->is_stopped)"),
       case=NO_UNKNOWN)

defect("full-disk-discards-spares", "R982", "outcomes: a node that stops following forgets the replies that it has",
       ("src/shard/replica/replica.c", "    hf_progress_restart(node->progress);\n    hf_dispatcher_bypass_state(",
        "    hf_progress_restart(node->progress);\n    if ($full-disk-discards-spares)\n"
        "        hf_dispatcher_distrust_state(node->dispatcher, is_bypassed(node));\n    hf_dispatcher_bypass_state("),
       case="schedules test_room_a_full_follower_resolves_a_write_that_it_has_applied")

defect("repair-makes-every-write-unknown", "", "outcomes: a node that is catching up does not resend an unmarked write",
       ("src/shard/dispatch/watch.c", "    hf_list_append(&d->watch.calls, &req->op.watch.in_list);\n",
        "    hf_list_append(&d->watch.calls, &req->op.watch.in_list);\n"
        "    req->op.watch.has_gap = $repair-makes-every-write-unknown && d->watch.is_distrusted;\n"),
       case="schedules test_catching_up_explains_only_the_writes_that_it_applies")

defect("former-leader-reports-a-gap", "R995", "outcomes: a restarted leader's answer makes a recorded write UNKNOWN",
       ("src/shard/dispatch/witness.c", "begin && !hf_dispatch_leads(d))",
        "begin && !hf_dispatch_leads(d) && !$former-leader-reports-a-gap)"),
       case="schedules test_a_restarted_leader_leaves_the_answer_to_its_successor")
