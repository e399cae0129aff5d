"""Members with different versions of SQLite."""
from defects import defect

VERSIONS = "src/shard/tables/versions.c"

defect("schema-unchecked", "R129", "a new schema is committed although the oldest SQLite cannot parse it",
       (VERSIONS, "    if (c->accepted_version <= oldest.version) {\n",
        "    if (c->accepted_version <= oldest.version || $schema-unchecked) {\n"),
       case="schedules test_sql_a_schema_that_the_oldest_member_cannot_parse_is_not_committed")
