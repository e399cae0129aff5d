"""SQL queries: their snapshot, and their order in a lane."""
from defects import defect

READ = "src/shard/dispatch/read.c"
READERS = "src/shard/tables/readers.c"

defect("query-before-the-gate", "R130", "an SQL query is prepared without the read gate",
       (READ, "    if (is_sql(d, req) && has_snapshot(req))\n",
        "    if (is_sql(d, req) && (has_snapshot(req) || $query-before-the-gate))\n"),
       case="schedules test_a_query_sees_a_table_that_its_node_has_not_received")

defect("snapshot-before-apply", "R130", "an SQL query takes its snapshot before the entries of its gate are applied",
       (READERS, "snapshot != NULL && snapshot->index >= line->first->needed_index)",
        "snapshot != NULL && (snapshot->index >= line->first->needed_index || $snapshot-before-apply))"),
       case="schedules test_a_query_sees_a_table_that_its_node_has_not_applied")

defect("key-overtakes-query", "R2", "a read of a key runs before an earlier SQL query of its connection",
       (READ, "lane->reads_sql != is_sql(d, req) && lane->kind != KIND_FORWARDED)",
        "lane->reads_sql != is_sql(d, req) && lane->kind != KIND_FORWARDED && !$key-overtakes-query)"),
       case="schedules test_a_read_of_a_key_does_not_overtake_a_query")
