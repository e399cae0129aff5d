/* segments.h: segment files (records/records.h) in the tools. They are checked against the segment table of a closed
 * database. The functions return 0, or an hf_err with a reason in `why`. */
#ifndef HF_DATA_SEGMENTS_H
#define HF_DATA_SEGMENTS_H

#include "base/fs.h"
#include "data/backup_file.h"
#include "inspect/blocks.h"
#include "replay/replay.h"

/* Reads the backup `path` like hf_backup_unpack, and checks each of its blocks against the database. If `dir` is not
 * NULL, the blocks are also written to segment files there, and synced; the directory is created for the first one. */
int hf_segments_unpack(const char *path, const char *database, struct hf_fs *fs, const char *dir,
                       struct hf_backup_info *info, bool is_quiet, char *why, size_t why_size);
/* Runs `change` as one more entry of a closed database, and advances *index. After an error, discard the file. */
struct hf_apply_ctx;
int hf_segments_change_state(const char *database, uint64_t *index, int (*change)(void *data, struct hf_apply_ctx *cx),
                             void *data, char *why, size_t why_size);
/* Changes a restored database so that it needs exactly the blocks that its backup had. That may take one more log
 * index, which is added to *index. */
int hf_segments_fit_state(const char *database, enum hf_backup_records records, uint64_t *index, char *why,
                          size_t why_size);
/* The same for the database of a replay, which has been moved to `database`. Appends paragraphs to `report` about the
 * segments that stay in the tier, and about those that are lost. */
int hf_segments_fit_moment(const char *database, const struct hf_replay *replay, struct hf_buf *report, char *why,
                           size_t why_size);

struct hf_segments_summary {
    uint64_t n_segments, n_blocks, bytes; /* that the node must have */
    uint64_t n_remote;                    /* segments that only the tier must have */
    uint64_t n_bad;                       /* blocks */
};
/* Checks the files of a stopped node; with is_quick, only their sizes. Returns HF_E_CORRUPT if a block is bad. */
int hf_segments_check(const char *database, struct hf_fs *fs, const char *dir, bool is_quick, bool is_quiet,
                      struct hf_segments_summary *out, char *why, size_t why_size);

#endif
