/* copy.h: creates a SQL database as a copy of one in a backup, at a moment of an archive, or in another slot. */
#ifndef HF_IMPORT_COPY_H
#define HF_IMPORT_COPY_H

#include "replay/moment.h"
#include "replay/replay.h"
#include "store/pages.h"

struct hf_import_copy {
    const char *source;            /* the name of the database there */
    struct hf_moment_options from; /* from.archive may also be a backup */
    struct hf_replay_options replay;
    uint64_t max_bytes;                /* 0 = no limit */
    struct hf_pages_switches switches; /* as for SQL.DATABASE CREATE with FROM */
};

/* Creates tool->sql_database, which must not exist. Returns the exit code. */
int hf_import_copy(struct hf_tool *tool, const struct hf_import_copy *copy);
/* The same for the current content of the source, which passes through a temporary file. */
int hf_import_copy_current(struct hf_tool *tool, const struct hf_import_copy *copy);
/* If a database has received code, or triggers that use hf_commands, makes it refuse those rows unless it discards
 * them, and says so. */
void hf_import_protect_source(struct hf_tool *tool, const char *copy);

#endif
