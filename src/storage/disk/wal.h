/* wal.h: the layout of SQLite's write-ahead log (WAL), and the checks and repairs around SQLite's recovery. */
#ifndef HF_DISK_WAL_H
#define HF_DISK_WAL_H

#include "disk/file.h"

#define WAL_HEADER_BYTES       32
#define WAL_SALTS_AT           16
#define WAL_FRAME_SALTS_AT     8
#define WAL_SALTS_BYTES        8
#define WAL_FRAME_HEADER_BYTES 24

/* synced.c: the WAL with these salts is durable up to the offset `end`; 0 = unknown. */
struct synced {
    uint8_t salts[WAL_SALTS_BYTES];
    int64_t end;
};
struct synced synced_read(const char *db_path, const char *vfs_name);
/* Call after a successful commit. */
void synced_write(struct hf_writer *w);
/* Call before SQLite opens the database. Refuses it if recovery would drop frames that a checkpoint has copied (R60).
 * If the WAL of an interrupted checkpoint is missing, `verify` must check the whole closed file.
 * With n_needed it reads no frames, but returns the number that synced_check_recovery must then find. */
typedef int wal_verify_fn(const struct refusal *r, const char *vfs_name);
int synced_check_wal(const struct refusal *r, const char *vfs_name, wal_verify_fn *verify, uint32_t *n_needed);
/* Call before the first use of r->db, which must have shared memory. After an error, closing it changes no file. */
int synced_check_recovery(const struct refusal *r, const char *vfs_name, wal_verify_fn *verify, uint32_t n_needed);
/* Call once r->db is open. Creates the file in which checkpoints are recorded. */
int synced_prepare(const struct refusal *r, const char *vfs_name);

/* recover.c: makes the committed frames durable, even if an earlier sync of them has failed. The first n_needed
 * frames count as committed even if they are damaged. */
int wal_write_again(const struct refusal *r, const char *vfs_name, uint32_t n_needed);

#endif
