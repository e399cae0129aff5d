/* backup_save.h: a node's copy on its way into a backup file. A copy that still contains deleted data is verified and
 * rewritten here first. */
#ifndef HF_DATA_BACKUP_SAVE_H
#define HF_DATA_BACKUP_SAVE_H

#include "data/backup_fetch.h"

struct hf_backup_target {
    const char *path;
    const char *tmp; /* directory for the rewrite; NULL = that of path */
    int level;       /* of compression */
    bool replace, is_quiet;
    bool is_raw_allowed; /* no rewrite here */
};

enum hf_backup_outcome {
    HF_BACKUP_SAVED = 1,
    HF_BACKUP_SOURCE_FAILED, /* another member may succeed */
    HF_BACKUP_FAILED,        /* on this machine */
};

/* After hf_backup_start, which filled *info. info->bytes becomes the size of the database in the file. */
enum hf_backup_outcome hf_backup_save(struct hf_backup_source *source, const struct hf_backup_target *target,
                                      struct hf_backup_info *info, uint64_t *file_bytes, char *why, size_t why_size);

#endif
