/* backup_save.h: saves a node's copy as a backup file. A copy that still contains deleted data is first verified and
 * rewritten locally. */
#ifndef HF_DATA_BACKUP_SAVE_H
#define HF_DATA_BACKUP_SAVE_H

#include "data/backup_fetch.h"

struct hf_backup_target {
    const char *path;
    const char *tmp; /* directory for the rewrite; NULL = that of path */
    int level;       /* of compression */
    bool replace, is_quiet;
    bool is_raw_allowed; /* skip the local rewrite */
    bool may_be_partial; /* omit the unreachable shards */
    bool is_database;    /* write only the database, as it is, to the new file `path` */
};

enum hf_backup_outcome {
    HF_BACKUP_SAVED = 1,
    HF_BACKUP_SOURCE_FAILED, /* another member may succeed */
    HF_BACKUP_FAILED,        /* on this machine */
};

/* Call this after hf_backup_start has filled *info. It sets info->bytes to the size of the saved database. */
enum hf_backup_outcome hf_backup_save(struct hf_backup_source *source, const struct hf_backup_target *target,
                                      struct hf_backup_info *info, uint64_t *file_bytes, char *why, size_t why_size);

#endif
