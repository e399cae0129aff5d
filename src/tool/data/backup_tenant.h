/* backup_tenant.h: fetches the export of a tenant (export/tenant.h) from a member of its shard. */
#ifndef HF_DATA_BACKUP_TENANT_H
#define HF_DATA_BACKUP_TENANT_H

#include "data/backup_save.h"

/* The tool must be in the root. It tries the members in turn until its patience ends. Returns the exit code, and has
 * printed any error. */
int hf_backup_tenant(struct hf_tool *tool, const char *name, const struct hf_backup_target *target,
                     struct hf_backup_info *info, uint64_t *file_bytes);

#endif
