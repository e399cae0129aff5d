/* schema.h: tests whether this node's SQLite can parse a schema that another version has written. If it cannot parse a
 * single view or trigger, it refuses every statement on the database. Thread-safe. */
#ifndef HF_ENGINE_SCHEMA_H
#define HF_ENGINE_SCHEMA_H

#include "base/buf.h"

struct sqlite3;

/* The version of the SQLite in use, such as 3040001 for 3.40.1. */
uint32_t hf_schema_sqlite_version(void);
/* Appends the connection's schema to a list of schemas. Returns an SQLite result code. */
int hf_schema_append(struct sqlite3 *db, struct hf_buf *schemas);
/* Reports whether all schemas in such a list can be loaded. If not, appends SQLite's message to `error`. */
bool hf_schema_is_readable(struct hf_slice schemas, struct hf_buf *error);

#endif
