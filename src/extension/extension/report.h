/* report.h: the messages of failures. A VFS can return only a code, so they go to sqlite3_log, and to standard error
 * unless HOLDFAST_QUIET is 1. Thread-safe. */
#ifndef HF_EXTENSION_REPORT_H
#define HF_EXTENSION_REPORT_H

#include "extension/host.h"

#define REPORT_BYTES 1024

/* Returns `code`. SQLITE_BUSY is an ordinary result, and is not printed. `host` may be NULL. */
int report(const struct host *host, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));

#endif
