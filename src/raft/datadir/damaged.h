/* damaged.h: operations of a node on its own damaged data directory, before and after the cluster readmits it. The
 * caller holds the directory's lock. All functions block; any thread. */
#ifndef HF_DATADIR_DAMAGED_H
#define HF_DATADIR_DAMAGED_H

#include "datadir/identity.h"

#define HF_DAMAGED_WHY_BYTES 512u

/* DIR/damaged records damage that a running node has found and that a start might not find. The node does not start as
 * a member while the file exists. A repair or a recovery deletes it. */
HF_MUST_CHECK int hf_damaged_mark(struct hf_fs *fs, const char *dir, const char *why);
/* HF_E_CORRUPT with `why` if the file exists, else 0. */
HF_MUST_CHECK int hf_damaged_check(struct hf_fs *fs, const char *dir, char *why, size_t why_size);

/* Reads the identity (all zero if it is unreadable) and adds the members of the newest readable configuration to its
 * list. The members are only hints for finding the cluster: unsorted, and possibly outdated. Also deletes the scratch
 * state of an earlier attempt, which may be damaged too. */
void hf_damaged_salvage(struct hf_fs *fs, const char *dir, struct hf_identity *out);
/* Appends a member unless its address is known or the list is full. */
void hf_damaged_add_member(struct hf_identity *id, const struct hf_member *member);

/* If the identity records an unfinished rejoin, deletes journal and state and marks the rejoin as finished. */
HF_MUST_CHECK int hf_damaged_finish_rejoin(struct hf_fs *fs, const char *dir, char *why, size_t why_size);

#endif
