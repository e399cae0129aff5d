/* commands.h: the table hf_commands in the program's SQLite. It collects the rows of a transaction, and the leader
 * checks them at the commit. A connection without a Holdfast database does not have it. Results are SQLite's codes. */
#ifndef HF_EXTENSION_COMMANDS_H
#define HF_EXTENSION_COMMANDS_H

#include "extension/host.h"

/* Adds the table to a connection that has opened or attached such a database. Further calls do nothing. */
int commands_attached(const struct host *host, sqlite3 *db);

#endif
