/* file.h: the sqlite3_file of a Holdfast database, and of its rollback journal. SQLite serializes the calls for one
 * file. Results are SQLite's codes, and a failure has been reported as report.h describes. */
#ifndef HF_EXTENSION_FILE_H
#define HF_EXTENSION_FILE_H

#include "base/buf.h"
#include "extension/host.h"

#define FILE_HANDLE_BYTES 128 /* the least szOsFile */

struct file;

/* xOpen for SQLITE_OPEN_MAIN_DB. `name` is the argument of xOpen, which has the parameters of the URI. */
int file_open(const struct host *host, const char *database, const char *name, sqlite3_file *out, int flags,
              int *out_flags);
/* xOpen for that database's journal. It is private and ends when it is closed, so xAccess must deny that a journal or
 * a WAL exists, and xDelete has nothing to do. */
int file_open_journal(const struct host *host, const char *name, sqlite3_file *out, int flags, int *out_flags);
/* xSleep calls this first, and returns at once if the result is true. A busy handler then waits for the writer instead
 * of a fixed time. */
bool file_takes_sleep(int microseconds);

/* These return NULL for any other file. `schema` is a name such as "main". */
struct file *file_from(sqlite3_file *handle);
struct file *file_of(const struct host *host, sqlite3 *db, const char *schema);

/* Checks a new row of hf_commands, which follows n_before others. After an error, *why has the cause. */
int file_check_command(struct file *f, struct hf_slice row, size_t n_before, const char **why);
/* Sets the rows of hf_commands for the commit that follows, and copies them. Call it in the table's xSync, and return
 * its result. The end of the write transaction clears them. */
int file_set_commands(struct file *f, struct hf_slice commands);
/* Makes the commit fail if the write transaction is still open. */
void file_lose_commands(struct file *f);

#endif
