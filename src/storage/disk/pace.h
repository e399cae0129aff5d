/* pace.h: lets the writer share the disk and the processors. SQLite leaves all pages to one sync at the end, which
 * would hold up the journal's small syncs on the same disk for half a second: here they are sent evenly. Any thread. */
#ifndef HF_DISK_PACE_H
#define HF_DISK_PACE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* Between these two, this thread's writes by way of SQLite are paced, with rests unless it is in a hurry, and counted:
 * a number that stands still says that the disk does. Once *is_ending is set, writes beyond PACE_ENDING_BYTES fail:
 * nothing else interrupts a commit. pace_end reports whether it has come to that. */
#define PACE_ENDING_BYTES (96u << 20)
void pace_begin(_Atomic uint64_t *n_writes, atomic_bool *is_in_hurry, atomic_bool *is_ending);
bool pace_end(void);
bool pace_is_refusing(void);
/* Sync a file, and tell how long that took. Return false if it failed. */
typedef bool pace_sync_fn(void *file, uint64_t *took_us);
/* Count n bytes that SQLite has written into a file, and sync that if a step is complete. Return false if the sync
 * failed. The VFS (vfs.h) calls it after each write to a real file. */
bool pace_wrote(off_t at, size_t n, pace_sync_fn *sync, void *file);
/* Between pace_begin and pace_end too: rest after something else that kept the disk busy for so long. */
void pace_rest(uint64_t step_us);

#endif
