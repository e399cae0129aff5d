/* vfs.h: a SQLite VFS on an hf_fs, so that the simulated disk can lose, tear and fail SQLite's files like any other.
 * Each node has its own VFS and runs on one thread, so the WAL's shared memory is ordinary heap memory. Locks are
 * implemented because a node has several connections to one database while it makes a copy. */
#ifndef HF_SIM_VFS_H
#define HF_SIM_VFS_H

#include "base/fs.h"

struct hf_sim_vfs;

/* name is copied. The fs can be replaced while no file is open. */
struct hf_sim_vfs *hf_sim_vfs_new(const char *name, struct hf_fs *fs);
void hf_sim_vfs_free(struct hf_sim_vfs *v);
/* Seeds SQLite's process-wide random generator, which supplies the salts of its journals. */
void hf_sim_vfs_seed(uint64_t seed);
/* Makes the writer sync in steps, as on real files. The step counter is per thread and thus shared by all nodes and
 * runs of a process, so use this only for one node of a scripted case. */
void hf_sim_vfs_pace(struct hf_sim_vfs *v);
const char *hf_sim_vfs_name(const struct hf_sim_vfs *v);

#endif
