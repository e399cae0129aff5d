/* export_sqlite.h: `holdfast export --sqlite`, which writes an SQL database as an ordinary SQLite file. The functions
 * do not sync the file, and print their errors. `name` is for messages. */
#ifndef HF_DATA_EXPORT_SQLITE_H
#define HF_DATA_EXPORT_SQLITE_H

#include "engine/erasure.h"
#include "inspect/show.h"
#include "tool/tools.h"

/* `show` must have a store. Without a `database`, it writes `default` and reports that there are others. */
bool export_write_sqlite(struct hf_show *show, const char *database, int fd, const char *name, bool is_quiet);

#define EXPORT_NEEDS_COPY (-1)
/* Reads tool->sql_database directly from the cluster, and sets *index. Returns the exit code, or EXPORT_NEEDS_COPY if
 * the database changes too often. */
int export_fetch_sqlite(struct hf_tool *tool, int fd, const char *name, bool is_quiet, uint64_t *index);

/* hf_erasure_plan for a snapshot. It warns of a malformed database, and ends with HF_E_CANCELED at a signal. */
HF_MUST_CHECK int export_plan_erasure(struct hf_pages_snapshot *snapshot, struct hf_erasure *out);

#endif
