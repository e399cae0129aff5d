/* backup_extract.h: the part of a tenant's export that this machine does. It replaces the segments that still have
 * deleted records, and extracts the tenant from a copy of its shard if no member has the disk space for that. */
#ifndef HF_DATA_BACKUP_EXTRACT_H
#define HF_DATA_BACKUP_EXTRACT_H

#include "data/backup_fetch.h"

#include <stdio.h>

/* Bytes of the source's copy. */
struct hf_backup_range {
    uint64_t offset, bytes;
};

struct hf_backup_extraction {
    struct hf_backup_source *source;
    const char *fetched;         /* the source's database, which may be moved */
    const char *path;            /* of the new database, which the caller deletes after an error */
    FILE *blocks;                /* receives the blocks of the new segments; NULL = replace none */
    struct hf_backup_info *info; /* changes from the description of the one database to that of the other */
    struct hf_buf *ranges;       /* receives those with the other blocks, which precede the new ones */
    bool has_source_failed;      /* a result */
    char *why;
    size_t why_size;
};

/* Returns 0, or an hf_err with a reason. */
int hf_backup_extract(struct hf_backup_extraction *x);

#endif
