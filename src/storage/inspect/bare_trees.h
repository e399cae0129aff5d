/* bare_trees.h: lets VACUUM copy a database without its functions and collations. Each B-tree temporarily becomes a
 * table of its own, whose cells VACUUM appends in their order without reading them. The schema is meanwhile in a table
 * with the one name that an imported database cannot have. */
#ifndef HF_INSPECT_BARE_TREES_H
#define HF_INSPECT_BARE_TREES_H

/* For a private duplicate of the source. pragma_index_info also describes a WITHOUT ROWID table. */
#define STRIP_SCHEMA_SQL                                                                                               \
    "CREATE TABLE hf_commands AS SELECT rowid AS id, *, EXISTS (SELECT 1 FROM temp.pragma_index_info(m.name) "         \
    "WHERE m.rootpage > 0) AS is_index FROM sqlite_schema m WHERE type NOTNULL; "                                      \
    "PRAGMA writable_schema = ON; "                                                                                    \
    "DELETE FROM sqlite_schema WHERE rowid IN (SELECT id FROM hf_commands); "                                          \
    "INSERT INTO sqlite_schema SELECT 'table', 't' || id, 't' || id, rootpage, 'CREATE TABLE t' || id || "             \
    "iif(is_index, '(a PRIMARY KEY) WITHOUT ROWID', '(a INTEGER PRIMARY KEY)') FROM hf_commands WHERE rootpage > 0; "  \
    "PRAGMA writable_schema = RESET"

/* For the copy. */
#define RESTORE_SCHEMA_SQL                                                                                             \
    "UPDATE hf_commands SET rootpage = m.rootpage FROM sqlite_schema m WHERE m.name = 't' || id; "                     \
    "PRAGMA writable_schema = ON; "                                                                                    \
    "DELETE FROM sqlite_schema WHERE name != 'hf_commands'; "                                                          \
    "INSERT INTO sqlite_schema SELECT type, name, tbl_name, rootpage, sql FROM hf_commands ORDER BY id; "              \
    "PRAGMA writable_schema = RESET; "                                                                                 \
    "DROP TABLE hf_commands"

#endif
