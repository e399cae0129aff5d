/* gather.h: joins a transaction's writes to the WAL. SQLite writes each frame with two calls, neither of which ends on
 * a page boundary of the file. That takes five times the CPU time of large, aligned writes. If the page cache has
 * dropped an old part of the WAL, the kernel also has to read each page before a partial write. */
#ifndef HF_DISK_GATHER_H
#define HF_DISK_GATHER_H

#include <sqlite3.h>
#include <stdint.h>

#define GATHER_BYTES (64u << 10) /* SQLite's unix VFS writes less than 128 KiB per call */

typedef int gather_write_fn(void *file, const void *bytes, int n, sqlite3_int64 at);

/* A zeroed struct is valid. */
struct gather {
    gather_write_fn *write;
    void *file;
    bool is_on;
    int rc;           /* of a failed write: every later sync fails too */
    sqlite3_int64 at; /* file offset of the buffered bytes */
    uint32_t len;
    uint8_t bytes[GATHER_BYTES];
};

/* Buffers writes until frames are synced, which every commit does before a reader can see them. */
void gather_begin(struct gather *g, gather_write_fn *write, void *file);
/* Call at the end of the transaction. Bytes still buffered were rolled back and are discarded; returns whether there
 * were any. */
bool gather_end(struct gather *g);
/* These return SQLite's result code, which may be that of an earlier write. */
int gather_write(struct gather *g, const void *bytes, int n, sqlite3_int64 at);
int gather_flush(struct gather *g);
int gather_before_read(struct gather *g, sqlite3_int64 end);
int gather_before_sync(struct gather *g);

#endif
