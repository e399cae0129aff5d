/* disk.h: an in-memory disk for tests, with the failure modes of real disks. A power loss may drop, keep or tear
 * unsynced data at sector boundaries, and may drop names that sync_dir has not made durable. Operations can be made to
 * fail. Deterministic for a given seed. Not thread-safe. */
#ifndef HF_SIM_DISK_H
#define HF_SIM_DISK_H

#include "base/buf.h"
#include "base/fs.h"
#include "base/util.h"

struct hf_sim_disk;

struct hf_sim_disk *hf_sim_disk_new(void);
void hf_sim_disk_free(struct hf_sim_disk *f);
struct hf_fs *hf_sim_disk_ops(struct hf_sim_disk *f);

/* Guarantees no more than POSIX does, for tests of a single module: directories must be created and synced
 * individually; any subset of the unsynced names may survive a power loss, not only a prefix; a failed write may be
 * partial; locks are enforced. Disks derived from this one are strict too. */
void hf_sim_disk_be_strict(struct hf_sim_disk *f, uint64_t seed);

/* Power loss: returns a new disk with the surviving data, chosen by prng (NULL: only synced data). The old disk remains
 * usable, but its changes do not reach the new one. */
struct hf_sim_disk *hf_sim_disk_crash(struct hf_sim_disk *f, struct hf_prng *prng);
/* Process exit without power loss: returns a new disk with all written data. A later power loss may still drop the
 * unsynced part. The cached data of a failed sync may be gone already. The old disk remains usable, as above. */
struct hf_sim_disk *hf_sim_disk_exit(struct hf_sim_disk *f, struct hf_prng *prng);
/* Simulates a power loss during the next operations: the first sync makes nothing durable and later operations have no
 * effect, although all report success. Call it again for each additional active thread. */
void hf_sim_disk_stop_syncing(struct hf_sim_disk *f);

enum hf_sim_disk_op { HF_SIM_READ = 1, HF_SIM_WRITE = 2, HF_SIM_SYNC = 4, HF_SIM_META = 8, HF_SIM_ANY = 15 };
/* Makes the n-th matching operation from now (1 = the next) fail with err; with `sticky`, all later ones too. */
void hf_sim_disk_fail(struct hf_sim_disk *f, int op_mask, uint64_t n, int err, bool sticky);
/* The same, for files whose path contains `part`. A failed sync loses some of its data but marks it as written: the
 * data stays readable until the process or the machine stops, and later syncs succeed without it. As on Linux, the next
 * sync of every other open handle fails too. */
void hf_sim_disk_fail_at(struct hf_sim_disk *f, int op_mask, const char *part, uint64_t n, int err, bool sticky,
                         uint64_t seed);
struct hf_sim_disk_failure {
    int op;
    char path[64];
};
/* Returns the number of injected failures, and the last one in *last (may be NULL). */
uint64_t hf_sim_disk_failures(const struct hf_sim_disk *f, struct hf_sim_disk_failure *last);
/* Sets the capacity; writes and allocations beyond it fail with HF_E_NOSPC. 0 = no limit. */
void hf_sim_disk_limit(struct hf_sim_disk *f, uint64_t bytes_max);
/* Flips one bit in a file's durable and current content. Returns false if there is no such byte. */
bool hf_sim_disk_flip(struct hf_sim_disk *f, const char *path, uint64_t offset, int bit);
/* Replaces bytes in a file's durable and current content. Returns false if the range exceeds the file. */
bool hf_sim_disk_overwrite(struct hf_sim_disk *f, const char *path, uint64_t offset, const void *bytes, size_t n);
/* Makes a file and its name durable, as the kernel's writeback eventually does. */
void hf_sim_disk_write_back(struct hf_sim_disk *f, const char *path);
/* Truncates a file. Returns false if it is not longer than `size`. */
bool hf_sim_disk_shorten(struct hf_sim_disk *f, const char *path, uint64_t size);
/* Visits the files in path order. */
void hf_sim_disk_each(struct hf_sim_disk *f, void (*cb)(void *data, const char *path, uint64_t size), void *data);
/* Reads a file without counting as a disk operation. Returns the number of bytes read. */
size_t hf_sim_disk_look(struct hf_sim_disk *f, const char *path, uint64_t offset, void *out, size_t n);
/* Returns the number of writes that failed because the disk was full. */
uint64_t hf_sim_disk_refused(const struct hf_sim_disk *f);
uint64_t hf_sim_disk_used(const struct hf_sim_disk *f);
uint64_t hf_sim_disk_ops_done(const struct hf_sim_disk *f);
uint64_t hf_sim_disk_syncs(const struct hf_sim_disk *f);   /* the syncs among them */
uint64_t hf_sim_disk_changes(const struct hf_sim_disk *f); /* all operations except read, open and list */
struct hf_sim_disk_synced {
    uint64_t bytes, most_bytes; /* in total, and by the largest sync */
};
/* Returns the bytes that syncs have written since the last call. */
struct hf_sim_disk_synced hf_sim_disk_take_synced(struct hf_sim_disk *f);
/* Number of open files (leak checks). */
int hf_sim_disk_open_files(const struct hf_sim_disk *f);

#endif
