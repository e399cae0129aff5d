/* link_file.h: `holdfast database link`. */
#ifndef HF_DATABASE_LINK_FILE_H
#define HF_DATABASE_LINK_FILE_H

#include "tool/tools.h"

/* Writes a link to a database. With `checks`, the database must be readable. Returns the exit code. */
int database_link(struct hf_tool *tool, const char *name, const char *path, bool checks);

#endif
