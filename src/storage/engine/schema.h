/* schema.h: tests whether this node's SQLite can parse a schema that another version has written. If it cannot parse a
 * single view or trigger, it refuses every statement on the database. Thread-safe. */
#ifndef HF_ENGINE_SCHEMA_H
#define HF_ENGINE_SCHEMA_H

#include "base/buf.h"

struct sqlite3;

/* Appends to a list of schemas the objects that the statements of a summary (pipeline/summary.h) have created or
 * altered, if any, with their tables. Other objects are omitted, so that they cannot block the change. Returns an
 * SQLite result code. */
int hf_schema_append(struct sqlite3 *db, struct hf_slice summary, struct hf_buf *schemas);
/* Reports whether all schemas in such a list can be loaded. If not, appends SQLite's message to `error`. */
bool hf_schema_is_readable(struct hf_slice schemas, struct hf_buf *error);

#endif
