/* audit.h: the audit log's lines about SQL: one for each statement that changes the schema, and one for each refusal.
 * They contain the kind of statement and the names of objects, but never its text or its values. */
#ifndef HF_SQL_AUDIT_H
#define HF_SQL_AUDIT_H

#include "command/command.h"

/* `event` has the client, the position and the error of the whole command. `answer` is its reply, or empty. */
void hf_sql_audit(const struct hf_audit_event *event, const struct hf_command *command, const struct hf_args *args,
                  struct hf_slice answer);

#endif
