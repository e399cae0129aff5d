"""SQL queries: their snapshot, and their order in a lane."""
from defects import defect

READ = "src/shard/dispatch/read.c"
READERS = "src/shard/tables/readers.c"

defect("query-before-the-gate", "R130", "an SQL query is prepared without the read gate",
       (READ, ": has_snapshot(req))\n", ": has_snapshot(req) || $query-before-the-gate)\n"),
       case="schedules test_a_query_sees_a_table_that_its_node_has_not_received")

defect("snapshot-before-apply", "R130", "an SQL query takes its snapshot before the entries of its gate are applied",
       (READERS, "snapshot != NULL && snapshot->index >= line->first->needed_index)",
        "snapshot != NULL && (snapshot->index >= line->first->needed_index || $snapshot-before-apply))"),
       case="schedules test_a_query_sees_a_table_that_its_node_has_not_applied")

defect("key-overtakes-query", "R2", "a read of a key runs before an earlier SQL query of its connection",
       (READ, "lane->reads_sql != is_sql(d, req) && lane->kind != KIND_FORWARDED)",
        "lane->reads_sql != is_sql(d, req) && lane->kind != KIND_FORWARDED && !$key-overtakes-query)"),
       case="schedules test_a_read_of_a_key_does_not_overtake_a_query")

defect("deferred-without-check", "R170", "a deferred transaction takes the writer without repeating its reads",
       ("src/storage/engine/reads.c", "        if (entry.kind != ENTRY_CONTROL && is_unchanged)\n",
        "        if (entry.kind != ENTRY_CONTROL && (is_unchanged || $deferred-without-check))\n"),
       case="schedules test_deferred_changed_reads_are_a_conflict")

defect("deferred-ignores-overlay", "R170", "a deferred transaction is compared only with the applied pages",
       ("src/storage/engine/reads.c", "    state = survey(in);\n",
        "    is_unchanged |= $deferred-ignores-overlay && hf_pages_sum_eq(sum, e->source.state.sum);\n"
        "    state = survey(in);\n"),
       case="schedules test_deferred_reads_are_compared_with_unapplied_writes")

defect("query-overtakes-first-write", "R171", "a query is answered before the first write of a released transaction",
       (READ, "    return !lane->d->is_stopped && !lane->d->is_bypassing && !lane->is_closed && "
        "!hf_dispatch_is_overtaken(req);",
        "    return !lane->d->is_stopped && !lane->d->is_bypassing && !lane->is_closed &&\n"
        "           (!hf_dispatch_is_overtaken(req) || (lane->is_remote && $query-overtakes-first-write));"),
       case="schedules test_deferred_the_first_write_keeps_its_place_in_the_connection")
