/* stats.h: the command SQL.STATS [DATABASE name] [LEADER]. Its handler replies with an error, or with the file of the
 * named database (0 for `default`), which the hook of shard/tables replaces with the figures. Any thread. */
#ifndef HF_SQL_STATS_H
#define HF_SQL_STATS_H

#include "command/command.h"

#define HF_COMMAND_SQL_STATS "sql.stats"

extern const struct hf_command hf_commands_sql_stats[];

/* Returns the name of its database, which is not validated. */
struct hf_slice hf_sql_stats_database(const struct hf_args *args);
/* Reports whether a command is SQL.STATS with LEADER. */
bool hf_sql_stats_asks_leader(const struct hf_command *row, const struct hf_args *args);

#endif
