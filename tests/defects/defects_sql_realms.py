"""The SQL databases of tenants."""
from defects import defect

APPLY = "src/machine/sql/apply.c"

defect("sql-write-in-dead-realm", "R615", "an SQL write is applied after its tenant was dropped",
       (APPLY, "if (realm != 0 && hf_realm_refusal(",
        "if (!$sql-write-in-dead-realm && realm != 0 && hf_realm_refusal("),
       (APPLY, "if (!hf_realm_enter(cx, realm, error))",
        "if (!hf_realm_enter(cx, realm, error) && !$sql-write-in-dead-realm)"),
       case="schedules test_r615_a_delayed_sql_write_is_refused_in_a_dead_realm")

defect("sql-query-in-dead-realm", "R616", "a query reads a deleted realm as an empty database",
       ("src/shard/tables/readers.c", "!confirm_realm(reader);",
        "!$sql-query-in-dead-realm && !confirm_realm(reader);"),
       case="schedules test_r616_a_query_does_not_take_a_deleted_realm_for_an_empty_one")
