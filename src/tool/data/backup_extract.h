/* backup_extract.h: makes the export of a tenant from a copy of its shard, if no member has the disk space for that. */
#ifndef HF_DATA_BACKUP_EXTRACT_H
#define HF_DATA_BACKUP_EXTRACT_H

#include "data/backup_fetch.h"

/* Bytes of the source's copy. */
struct hf_backup_range {
    uint64_t offset, bytes;
};

/* Writes the data of source->tenant in the database `whole` to the new file `path`, which the caller deletes after an
 * error. It changes *info from the description of the former to that of the latter, and appends the ranges that have
 * the tenant's blocks. Returns 0, or an hf_err with a reason. */
int hf_backup_extract(struct hf_backup_source *source, const char *whole, const char *path, struct hf_backup_info *info,
                      struct hf_buf *ranges, char *why, size_t why_size);

#endif
