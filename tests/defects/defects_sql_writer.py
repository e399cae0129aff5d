"""The leader's writer of SQL tables."""
from defects import defect

START = "src/shard/dispatch/start.c"
WRITER = "src/shard/tables/writer.c"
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

defect("sql-rollback-goes-unnoticed", "R128",
       "after the server's rollback, the rest of a transaction commits piecemeal",
       ("src/storage/engine/run.c", "    r.is_aborted = transaction != HF_SQL_AUTOCOMMIT &&",
        "    r.is_aborted = !$sql-rollback-goes-unnoticed && transaction != HF_SQL_AUTOCOMMIT &&"),
       case="schedules test_sql_a_lost_transaction_refuses_statements_until_rollback")

defect("sql-series-share-an-id", "R133",
       "a leader cannot distinguish its pages from those that a former one sent ahead",
       (WRITER, "    request->ahead_id = hf_prng_next(&s->all->prng) | 1;\n",
        "    request->ahead_id = $sql-series-share-an-id ? 1 : hf_prng_next(&s->all->prng) | 1;\n"),
       case="schedules test_sql_pages_of_a_dead_leader_never_become_visible")

defect("sql-is-sent-again", "R136", "an SQL write whose leader has died is sent to the next one",
       (START, "        if (req->waiter && req->command->flags & HF_CMD_WRITE) {\n",
        "        if ($sql-is-sent-again && req->command->flags & HF_CMD_SQL) {\n"
        "            hf_dispatch_return(req);\n"
        "        } else if (req->waiter && req->command->flags & HF_CMD_WRITE) {\n"),
       case="schedules test_sql_a_write_is_not_sent_to_a_second_leader")

defect("sql-keeps-its-rights", "R138", "an SQL write is proposed although its user was changed while it ran",
       (WRITER, "w->user_era != user_era(w))", "w->user_era != user_era(w) && !$sql-keeps-its-rights)"),
       case="schedules test_sql_a_revocation_and_a_pause_apply_to_a_running_write")
