/* gather.h: joins the writes of a transaction to SQLite's log. SQLite writes each frame with two calls, and neither
 * ends at a page of the file. That takes five times the processor time of large, aligned writes. Where the page cache
 * has lost an old part of the log, the kernel also reads each page before it lets the first call change it. */
#ifndef HF_DISK_GATHER_H
#define HF_DISK_GATHER_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>

#define GATHER_BYTES (64u << 10) /* SQLite's own files take less than 128 KiB at once */

typedef int gather_write_fn(void *file, const void *bytes, int n, sqlite3_int64 at);

/* Begins as zeros. */
struct gather {
    gather_write_fn *write;
    void *file;
    bool is_on;
    int rc;           /* of a write that failed: no sync succeeds after the gap */
    sqlite3_int64 at; /* in the file, of the bytes that wait */
    uint32_t len;
    uint8_t bytes[GATHER_BYTES];
};

/* Gather writes until frames are synced, as each commit does before a reader can see them. */
void gather_begin(struct gather *g, gather_write_fn *write, void *file);
/* The transaction has ended. Bytes that still wait were rolled back and are discarded; return whether there were any.
 */
bool gather_end(struct gather *g);
/* These return SQLite's code, which may be that of an earlier write. */
int gather_write(struct gather *g, const void *bytes, int n, sqlite3_int64 at);
int gather_flush(struct gather *g);
int gather_before_read(struct gather *g, sqlite3_int64 end);
int gather_before_sync(struct gather *g);

#endif
