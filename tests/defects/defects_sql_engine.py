"""The SQL engine: its connection, the state of streams, and what has committed."""
from defects import defect

ENGINE = "src/storage/engine/engine.c"
RUN = "src/storage/engine/run.c"

defect("connection-outlives-overlay", "R123",
       "an SQL connection keeps its cache and schema when its overlay is dropped",
       (ENGINE, "    connection_end(e);\n    commands_drop(e->commands);\n    overlay_rewind(&e->overlay, 0);\n",
        "    if (!$connection-outlives-overlay)\n        connection_end(e);\n"
        "    commands_drop(e->commands);\n    overlay_rewind(&e->overlay, 0);\n"),
       case="test_engine a_dropped_overlay_leaves_no_trace, test_engine a_new_epoch_replaces_the_connection")

defect("branch-stays-in-cache", "R123", "SQLite's cache keeps the pages of a branch of HF.TXN that was taken back",
       (ENGINE, "    e->vfs.is_cache_stale = true;\n", "    e->vfs.is_cache_stale = !$branch-stays-in-cache;\n"),
       case="test_engine both_branches_start_from_the_mark")

defect("rollback-takes-neighbours", "R126", "a statement that exceeds its time also drops the transactions before it",
       (RUN, "    run_fail(r, SQLITE_INTERRUPT, \"the statement exceeded",
        "    if ($rollback-takes-neighbours)\n        overlay_rewind(&r->e->overlay, r->e->overlay.number);\n"
        "    run_fail(r, SQLITE_INTERRUPT, \"the statement exceeded"),
       case="test_engine a_rollback_spares_earlier_statements")

defect("foreign-keys-are-inherited", "R131", "a stream runs with the setting of foreign_keys that another has left",
       (ENGINE, "    if (e->has_foreign_keys == e->stream.foreign_keys_off) {\n",
        "    if (e->has_foreign_keys == e->stream.foreign_keys_off && !$foreign-keys-are-inherited) {\n"),
       case="test_engine a_stream_inherits_nothing_from_another")

defect("rowid-is-inherited", "R131", "last_insert_rowid() returns the row of another stream",
       (ENGINE, "    sqlite3_set_last_insert_rowid(e->db, e->stream.last_rowid);\n",
        "    if (!$rowid-is-inherited)\n        sqlite3_set_last_insert_rowid(e->db, e->stream.last_rowid);\n"),
       case="test_engine a_stream_inherits_nothing_from_another")

defect("failure-means-no-change", "R132",
       "the rows that a failed statement has committed, as with OR FAIL, are dropped",
       (RUN, "    if (s->kind == STATEMENT_PRAGMA &&",
        "    if ($failure-means-no-change && r->code != NULL && !was_open)\n"
        "        overlay_rewind(&e->overlay, e->overlay.number);\n    if (s->kind == STATEMENT_PRAGMA &&"),
       case="test_engine the_result_code_does_not_decide_what_has_committed")

defect("committed-yet-interrupted", "R132", "a statement that has committed is reported as interrupted",
       (ENGINE, "    if (e->stmt != NULL && !sqlite3_stmt_busy(e->stmt))\n",
        "    if (e->stmt != NULL && !sqlite3_stmt_busy(e->stmt) && !$committed-yet-interrupted)\n"),
       case="test_engine an_interrupted_statement_has_not_happened")

defect("dropped-pages-are-zeroed", "R134", "DROP TABLE puts all pages of the table into the log",
       (ENGINE, "    e->has_schema = rc == SQLITE_OK;\n",
        "    if ($dropped-pages-are-zeroed)\n"
        "        sqlite3_exec(e->db, \"PRAGMA secure_delete=ON\", NULL, NULL, NULL);\n"
        "    e->has_schema = rc == SQLITE_OK;\n"),
       case="test_engine dropping_a_table_does_not_rewrite_it")

defect("freed-pages-are-sent-ahead", "R169", "pages that the transaction has freed are written before its commit",
       ("src/storage/engine/overlay.c", "list_free(o, last_taken(o), &trunks,",
        "list_free(o, $freed-pages-are-sent-ahead ? top_of(o) : last_taken(o), &trunks,"),
       case="test_engine an_abandoned_copy_changes_only_free_pages")

defect("vacuum-misses-writes", "R161", "VACUUM moves pages by a scan that other writes have outdated",
       ("src/storage/engine/vacuum.c", "    if (v->marks.len == 0)\n",
        "    if (v->marks.len == 0 || $vacuum-misses-writes)\n"),
       case="test_engine other_writes_and_lost_changes_come_between_the_steps")

defect("vacuum-trusts-a-lost-step", "R161", "VACUUM continues as if a step that was lost had moved its pages",
       (ENGINE, "    if (e->vacuum_change != 0)\n", "    if (e->vacuum_change != 0 && !$vacuum-trusts-a-lost-step)\n"),
       case="test_engine other_writes_and_lost_changes_come_between_the_steps")
