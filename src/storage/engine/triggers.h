/* triggers.h: PRAGMA recursive_triggers of a stream, and the events by which apply finds lost triggers. */
#ifndef HF_ENGINE_TRIGGERS_H
#define HF_ENGINE_TRIGGERS_H

#include "engine/connection.h"

/* Gives the connection the value of the stream, or else that of the database (R458). Returns SQLite's result code. */
int triggers_set_recursion(struct hf_engine *e);
/* After the pragma has run, gives the stream the value of the connection. Returns NULL, or the reason for a refusal. */
const char *triggers_take_recursion(struct hf_engine *e, bool is_only_statement);

/* Appends the events (pipeline/schema_events.h) that the first statement of the text will cause if it succeeds. Returns
 * SQLite's result code, which is SQLITE_TOOBIG if the change has no room for them. */
int triggers_foresee(struct hf_engine *e, struct hf_slice sql, struct hf_buf *events);

#endif
