"""Values that only a program's SQLite can read, and the file of a new SQLite database."""
from defects import defect

REINDEX = "src/storage/engine/reindex.c"
DIFFERENCE = "cluster/extension_indexes test_a_value_that_only_the_program_can_read_hides_no_difference"
EMPTY = "cluster/sql_import test_a_file_of_zero_bytes_is_a_new_database_and_replaces_nothing"

defect("unreadable-row-hides-index", "R890", "an index is kept because one of its rows cannot be computed",
       (REINDEX, "== SQLITE_OK && !differs)", "== SQLITE_OK && (!differs || $unreadable-row-hides-index))"),
       case=DIFFERENCE)

defect("unreadable-row-hides-column", "R890", "a stored column that cannot be computed hides an outdated one",
       (REINDEX, "        rc = find_outdated_by_rows(",
        "        rc = $unreadable-row-hides-column ? SQLITE_OK : find_outdated_by_rows("),
       case=DIFFERENCE)

defect("empty-file-replaces-tables", "R891", "a file of zero bytes replaces the tables of a database",
       ("src/tool/import/tables.c", "IMPORT_REPLACE && !t->never_replaces)",
        "IMPORT_REPLACE && (!t->never_replaces || $empty-file-replaces-tables))"),
       case=EMPTY)

defect("empty-file-replaces-tenant", "R891", "a file of zero bytes replaces the data of a tenant",
       ("src/tool/import/tenant.c", " && t->exists && ", " && t->exists && !$empty-file-replaces-tenant && "),
       case=EMPTY)
