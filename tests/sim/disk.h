/* disk.h: a disk in memory for tests, with the ways in which real disks disappoint. What was not synced may be
 * lost, kept or torn at sector size when the power goes; names that were not made durable by sync_dir may be lost;
 * operations can be made to fail. Deterministic for a seed. Not thread-safe. */
#ifndef HF_SIM_DISK_H
#define HF_SIM_DISK_H

#include "base/buf.h"
#include "base/fs.h"
#include "base/util.h"

struct hf_sim_disk;

struct hf_sim_disk *hf_sim_disk_new(void);
void hf_sim_disk_free(struct hf_sim_disk *f);
struct hf_fs *hf_sim_disk_ops(struct hf_sim_disk *f);

/* As little as POSIX promises, for tests of one module: directories must be made and each is synced by itself; of the
 * names that were not, any may survive a power loss, not only the first; a write that fails may have done part of its
 * work; a lock keeps others out. The disks that come from it are strict as well. */
void hf_sim_disk_be_strict(struct hf_sim_disk *f, uint64_t seed);

/* Power loss: a new disk with what survived, decided by the generator (NULL: only what was synced). The old one goes on
 * working for whoever still holds it (nothing it does matters any more). */
struct hf_sim_disk *hf_sim_disk_crash(struct hf_sim_disk *f, struct hf_prng *prng);
/* The process ends, the machine goes on: a new disk with all that was written, of which what was not synced may still
 * be lost when the power goes. Where a sync failed, the memory of what it was to write may be gone too. The old one
 * goes on as above. */
struct hf_sim_disk *hf_sim_disk_exit(struct hf_sim_disk *f, struct hf_prng *prng);
/* The power goes while the coming operations are under way: the first sync never ends, so it makes nothing durable and
 * nothing after it happens (though all return success). Called again for each further thread that is at work. */
void hf_sim_disk_stop_syncing(struct hf_sim_disk *f);

enum hf_sim_disk_op { HF_SIM_READ = 1, HF_SIM_WRITE = 2, HF_SIM_SYNC = 4, HF_SIM_META = 8, HF_SIM_ANY = 15 };
/* The n-th operation from now (1 = the next) out of the mask fails with err, once (or for ever with `sticky`). */
void hf_sim_disk_fail(struct hf_sim_disk *f, int op_mask, uint64_t n, int err, bool sticky);
/* The same of files whose path holds `part`. A sync that fails loses some of what it was to write, which then counts as
 * written: it can be read as long as the process and the machine run, and later syncs succeed without it. As on Linux,
 * other handles that were open hear of it too: the next sync of each fails. */
void hf_sim_disk_fail_at(struct hf_sim_disk *f, int op_mask, const char *part, uint64_t n, int err, bool sticky,
                         uint64_t seed);
struct hf_sim_disk_failure {
    int op;
    char path[64];
};
/* How many operations failed so, and (may be NULL) the last one. */
uint64_t hf_sim_disk_failures(const struct hf_sim_disk *f, struct hf_sim_disk_failure *last);
/* Bytes the disk can hold; writes and allocations beyond give HF_E_NOSPC. 0 = no limit. */
void hf_sim_disk_limit(struct hf_sim_disk *f, uint64_t bytes_max);
/* Flip one bit of a file's durable and present content. False when there is no such byte. */
bool hf_sim_disk_flip(struct hf_sim_disk *f, const char *path, uint64_t offset, int bit);
/* Replace bytes of a file's durable and present content. False when the file does not have them all. */
bool hf_sim_disk_overwrite(struct hf_sim_disk *f, const char *path, uint64_t offset, const void *bytes, size_t n);
/* Make a file and its name durable, as the kernel does by itself after a while. */
void hf_sim_disk_write_back(struct hf_sim_disk *f, const char *path);
/* Cut a file off. False when it is no longer than that. */
bool hf_sim_disk_shorten(struct hf_sim_disk *f, const char *path, uint64_t size);
/* The files, in the order of their paths. */
void hf_sim_disk_each(struct hf_sim_disk *f, void (*cb)(void *data, const char *path, uint64_t size), void *data);
/* What can be read of a file, without an operation of the disk; returns how many bytes there were. */
size_t hf_sim_disk_look(struct hf_sim_disk *f, const char *path, uint64_t offset, void *out, size_t n);
/* Writes that found the disk full. */
uint64_t hf_sim_disk_refused(const struct hf_sim_disk *f);
uint64_t hf_sim_disk_used(const struct hf_sim_disk *f);
uint64_t hf_sim_disk_ops_done(const struct hf_sim_disk *f);
uint64_t hf_sim_disk_syncs(const struct hf_sim_disk *f);   /* of them */
uint64_t hf_sim_disk_changes(const struct hf_sim_disk *f); /* of them: all but reading, opening and listing */
struct hf_sim_disk_synced {
    uint64_t bytes, most_bytes; /* by all syncs, and by one of them */
};
/* Return what syncs have written since the last call. */
struct hf_sim_disk_synced hf_sim_disk_take_synced(struct hf_sim_disk *f);
/* Number of open files (leak checks). */
int hf_sim_disk_open_files(const struct hf_sim_disk *f);

#endif
