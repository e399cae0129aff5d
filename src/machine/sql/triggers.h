/* triggers.h: the notices of lost triggers. A trigger is lost if its table was dropped or renamed, and a table of that
 * name exists again without it. State thread only. */
#ifndef HF_SQL_TRIGGERS_H
#define HF_SQL_TRIGGERS_H

#include "command/command.h"

/* Applies the events (pipeline/schema_events.h) of the selected database. Returns false if they are malformed. */
bool hf_sql_triggers_apply(struct hf_apply_ctx *cx, struct hf_slice events);
/* Deletes the notices of a trigger, or with NULL all, in the selected database. Returns their number. */
uint32_t hf_sql_triggers_dismiss(struct hf_store *s, const struct hf_slice *trigger);

#define HF_SQL_NOTICES_LISTED_MAX 1000u
/* Appends (bytes database, bytes table, bytes trigger) for the first notices of a database, or with NULL of this shard.
 * That of a tenant is named "tenant:NAME". Returns their number. */
uint32_t hf_sql_triggers_list(struct hf_store *s, const struct hf_slice *database, struct hf_buf *out);

#endif
