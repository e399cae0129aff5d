/* gather.h: joins the writes of a transaction to SQLite's log. SQLite writes each frame with two calls, and neither
 * ends at a page of the file. That takes five times the processor time of large, aligned writes. Where the page cache
 * has lost an old part of the log, the kernel also reads each page before it lets the first call change it. */
#ifndef HF_STORE_GATHER_H
#define HF_STORE_GATHER_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>

#define GATHER_BYTES (64u << 10) /* SQLite's own files take less than 128 KiB at once */

/* Begins as zeros. It may not move, and has to outlive the file. */
struct gather {
    sqlite3_io_methods methods;      /* first: the file's pointer to them leads here */
    const sqlite3_io_methods *below; /* the file's own */
    bool is_on;
    int rc;           /* of a write that failed: no sync succeeds behind the gap */
    sqlite3_int64 at; /* in the file, of the bytes that wait */
    uint32_t len;
    uint8_t bytes[GATHER_BYTES];
};

/* Gather the writes to this open log until frames are synced, as each commit does before a reader can see them. An
 * error of a write may then come from a later call on the file: the transaction has to be rolled back after any error.
 */
void gather_begin(struct gather *g, sqlite3_file *wal);
/* The transaction is over. What waits was rolled back, and is dropped: others may write there now. */
void gather_end(struct gather *g);

#endif
