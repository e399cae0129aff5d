/* rows.h: the command rows of this folder, one array per subject. Each array ends with a row without a name. Private
 * to the folder. */
#ifndef HF_LOCAL_ROWS_H
#define HF_LOCAL_ROWS_H

#include "command/local_ops.h"
#include "command/rows.h"

extern const struct hf_command hf_commands_connection[];
extern const struct hf_command hf_commands_server[];
extern const struct hf_command hf_commands_import[];
extern const struct hf_command hf_commands_compact[];
extern const struct hf_command hf_commands_archive[];
extern const struct hf_command hf_commands_sync[];
extern const struct hf_command hf_commands_member[];
extern const struct hf_command hf_commands_check[];
extern const struct hf_command hf_commands_upgrade[];
extern const struct hf_command hf_commands_pubsub[];
extern const struct hf_command hf_commands_unwatch[];
extern const struct hf_command hf_commands_consistency[];
extern const struct hf_command hf_commands_cluster[];
extern const struct hf_command hf_commands_sentinel[];
extern const struct hf_command hf_commands_observe[], hf_commands_observe_internal[];

extern const struct hf_command hf_subcommands_client[];
extern const struct hf_command hf_subcommands_command[];

/* COMMAND without a subcommand (introspect.c). */
void hf_local_command(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
/* INFO and MEMORY STATS (info.c). */
void hf_read_memory_stats(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void hf_read_info(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void hf_read_realm_info(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);

#endif
