/* sql_nodes.h: SQL.PAGES NODES, from which the SQLite extension learns where to connect. Private to the folder. */
#ifndef HF_LOCAL_SQL_NODES_H
#define HF_LOCAL_SQL_NODES_H

#include "command/command.h"

void hf_local_sql_nodes(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);

#endif
