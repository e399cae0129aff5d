"""The leader's writer of SQL tables."""
from defects import defect

START = "src/shard/dispatch/start.c"
WRITER = "src/shard/tables/writer.c"
CONFIRM = "src/shard/tables/confirm.c"
JOB = "src/shard/tables/write_job.c"

defect("sql-base-is-not-checked", "R124", "a change of pages is applied although the one before it did not happen",
       ("src/storage/store/pages.c", "    return hf_pages_sum_eq(change->before, sum_of(&runs[RUN_FILE])) &&\n",
        "    return ($sql-base-is-not-checked || hf_pages_sum_eq(change->before, sum_of(&runs[RUN_FILE]))) &&\n"),
       case="schedules test_sql_a_write_that_was_built_on_a_declined_one_runs_again")

defect("sql-failure-bypasses-log", "R125", "an SQL write that changes nothing is answered from the leader's overlay",
       (JOB, "    result->is_private &= ",
        "    result->is_private |= $sql-failure-bypasses-log;\n    result->is_private &= "),
       case="schedules test_sql_a_conflict_with_a_lost_write_is_not_reported, "
            "schedules test_sql_a_deposed_leader_does_not_report_a_conflict")

defect("sql-begin-skips-the-gate", "R125", "a deposed leader opens a transaction on its outdated rows",
       (CONFIRM, "        hf_consensus_gate(",
        "        if ($sql-begin-skips-the-gate)\n            on_gate(&proof->gate, 0);\n        else\n"
        "            hf_consensus_gate("),
       case="schedules test_sql_a_deposed_leader_does_not_open_a_transaction")

defect("sql-begin-shows-the-overlay", "R125", "a transaction begins with the rows of a write that is not applied",
       (CONFIRM, "    if (w->number > proof->n_covered || s->n_proposed != 0)\n",
        "    if ($sql-begin-shows-the-overlay && w->number <= proof->n_covered)\n"
        "        return HF_CONFIRMED;\n"
        "    if (w->number > proof->n_covered || s->n_proposed != 0)\n"),
       case="schedules test_sql_a_transaction_does_not_begin_with_the_rows_of_a_declined_write")

defect("sql-begin-overtakes-apply", "R125", "a transaction begins before the leader has applied the committed entries",
       (CONFIRM, "    if (rc == 0)\n",
        "    if ($sql-begin-overtakes-apply)\n        end_proof(s, rc == 0);\n    else if (rc == 0)\n"),
       case="schedules test_sql_a_transaction_does_not_begin_in_a_dropped_database")

defect("sql-rollback-goes-unnoticed", "R128",
       "after the server's rollback, the rest of a transaction commits piecemeal",
       ("src/storage/engine/run.c", "    r.is_aborted = transaction != HF_SQL_AUTOCOMMIT &&",
        "    r.is_aborted = !$sql-rollback-goes-unnoticed && transaction != HF_SQL_AUTOCOMMIT &&"),
       case="schedules test_sql_a_lost_transaction_refuses_statements_until_rollback, "
            "schedules test_r128_the_rest_of_a_transaction_does_not_run_in_the_child")

defect("sql-series-share-an-id", "R133",
       "a leader cannot distinguish its pages from those that a former one sent ahead",
       (WRITER, "    request->ahead_id = hf_prng_next(&s->all->prng) | 1;\n",
        "    request->ahead_id = $sql-series-share-an-id ? 1 : hf_prng_next(&s->all->prng) | 1;\n"),
       case="schedules test_sql_pages_of_a_dead_leader_never_become_visible")

defect("sql-is-sent-again", "R136", "an SQL write whose leader has died is sent to the next one",
       (WRITER, "    rc = hf_dispatch_propose_sql(",
        "    if ($sql-is-sent-again)\n"
        "        w->proposal.mark_kind = HF_MARK_OMITTED;\n"
        "    rc = hf_dispatch_propose_sql("),
       case="schedules test_sql_a_write_is_not_sent_to_a_second_leader")

defect("sql-keeps-its-rights", "R138", "an SQL write is proposed although its user was changed while it ran",
       (WRITER, "w->user_era != user_era(w))", "w->user_era != user_era(w) && !$sql-keeps-its-rights)"),
       case="schedules test_sql_a_revocation_and_a_pause_apply_to_a_running_write")

IN_FLIGHT = "schedules test_sql_a_write_in_flight_does_not_reach_a_new_database_of_its_name"

defect("sql-op-ignores-its-file", "R166", "a write in the log is applied to a new database of the same name",
       ("src/machine/sql/apply.c", "hf_store_pages_selected(cx->store).file == database.file",
        "($sql-op-ignores-its-file || hf_store_pages_selected(cx->store).file == database.file)"),
       case=IN_FLIGHT)

defect("sql-write-follows-the-name", "R166", "a queued write runs in a new database of the same name",
       ("src/shard/tables/database.c", "    if (snapshot->file > w->file_max) {\n",
        "    if (snapshot->file > w->file_max && !$sql-write-follows-the-name) {\n"),
       case=IN_FLIGHT)

defect("sql-snapshot-outlives-its-database", "R166",
       "a read-only transaction continues after its database was dropped and created again",
       ("src/shard/tables/read_job.c", "job->continued->file != job->snapshot->file",
        "job->continued->file != job->snapshot->file && !$sql-snapshot-outlives-its-database"),
       case="schedules test_sql_connections_and_transactions_end_with_their_database")

defect("sql-absence-bypasses-log", "R125", "a deposed leader reports that a new database does not exist",
       ("src/shard/tables/database.c", "s->waiting->number <= absence->n_confirmed",
        "($sql-absence-bypasses-log || s->waiting->number <= absence->n_confirmed)"),
       case="schedules test_sql_a_deposed_leader_does_not_report_a_missing_database")

defect("sql-writers-overtake", "I7", "a write overtakes an earlier one of its connection to another database",
       (START, "kind == KIND_SQL ? hf_dispatch_sql_writer(req)",
        "kind == KIND_SQL && !$sql-writers-overtake ? hf_dispatch_sql_writer(req)"),
       case="schedules test_sql_writes_of_a_connection_to_two_databases_keep_their_order")

defect("sql-reads-follow-the-name", "R166",
       "a deferred transaction takes the writer of a new database of the same name",
       (JOB, "pipeline.file != request->sender.database.file",
        "pipeline.file != request->sender.database.file && !$sql-reads-follow-the-name"),
       case="schedules test_sql_a_deferred_transaction_ends_with_its_database")

defect("write-overtakes-its-connection", "R401", "a write after `AUTH` passes an earlier one of its connection",
       (START, "    if (!hf_dispatch_bind(lane, req))\n",
        "    if (!hf_dispatch_bind(lane, req) && !$write-overtakes-its-connection)\n"),
       case="schedules test_r401_a_write_of_another_user_does_not_overtake_its_connection")
