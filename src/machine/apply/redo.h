/* redo.h: the redo files of the state on the disk (store/redo.h): DATABASE-redo-BASE. A thread of their own writes and
 * deletes them. Nobody waits for it, and no error of it is one of the node. Its functions are the loop's. */
#ifndef HF_APPLY_REDO_H
#define HF_APPLY_REDO_H

#include "base/env.h"
#include "store/redo.h"

struct redo_files;

/* A file grows only while the disk has free_bytes_min left. */
HF_MUST_CHECK int redo_files_open(struct hf_env *env, const char *database, uint64_t free_bytes_min,
                                  struct hf_stats *stats, struct redo_files **out);
/* hf_store_restore with the files that are there. Those that it does not use are deleted. It runs on the thread that
 * will use the store: malloc has an arena for each thread, and what these rows leave behind later must be there for the
 * next ones. */
HF_MUST_CHECK int redo_files_restore(struct redo_files *f, struct hf_store *s, struct hf_executor *thread,
                                     uint64_t index_max, char *why, size_t why_size);
/* Report whether so much waits for the disk that no more pieces should be made. Any thread. */
bool redo_files_are_busy(const struct redo_files *f);
/* Takes the piece's bytes. */
void redo_files_append(struct redo_files *f, struct hf_redo_piece *piece);
/* Delete the files with a base below this index: a large one bit by bit over some seconds, unless it is UINT64_MAX. */
void redo_files_cut(struct redo_files *f, uint64_t index);
/* Delete all files, and go on with those of another database. */
void redo_files_swap(struct redo_files *f, const char *database);
/* The node is stopping: what follows is left to the system to write out. */
void redo_files_hurry(struct redo_files *f);
/* Waits for the thread. */
void redo_files_close(struct redo_files *f);

#endif
