/* pace.h: syncs large writes in steps. SQLite syncs all pages at the end of a transaction, which would delay the
 * journal's small syncs on the same disk by half a second. The state is per thread. */
#ifndef HF_DISK_PACE_H
#define HF_DISK_PACE_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

/* Between these two calls, the thread's writes through SQLite are synced in steps, with pauses unless *is_in_hurry is
 * set. They are counted in *n_writes, so a constant count shows a stalled disk. Once *is_ending is set, writes beyond
 * PACE_ENDING_BYTES fail, because nothing else can interrupt a commit. pace_end returns whether that limit was
 * reached. */
#define PACE_ENDING_BYTES (96u << 20)
void pace_begin(_Atomic uint64_t *n_writes, atomic_bool *is_in_hurry, atomic_bool *is_ending);
bool pace_end(void);
bool pace_is_refusing(void);
/* Syncs a file and reports the duration. Returns false on failure. */
typedef bool pace_sync_fn(void *file, uint64_t *took_us);
/* Counts n bytes that SQLite has written, and syncs the file if a step is complete. Returns false if the sync failed.
 * The VFS calls it after each write to a real file. */
bool pace_wrote(off_t at, size_t n, pace_sync_fn *sync, void *file);
/* Between pace_begin and pace_end: pauses after other work that kept the disk busy for step_us. */
void pace_rest(uint64_t step_us);

#endif
