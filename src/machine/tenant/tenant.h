/* tenant.h: HF.TENANT, and the deletion of realms. A tenant is a record in the common state (acl/tenant_record.h), and
 * its data is a realm in one shard (command/realm.h). */
#ifndef HF_TENANT_TENANT_H
#define HF_TENANT_TENANT_H

#include "acl/tenant_record.h"
#include "command/command.h"
#include "command/tenant_ops.h"

extern const struct hf_command hf_commands_tenant[];
extern const struct hf_command hf_commands_tenant_internal[];

/* One of the limits in a payload. */
struct hf_tenant_limit {
    unsigned position;
    const char *name;
    uint64_t value;
    const char *word; /* the value, unless it is a number */
};
struct hf_tenant_limit hf_tenant_limit_read(struct hf_reader *in);

/* Returns the size of the page that HF.TENANT LIST requests. */
uint32_t hf_tenant_list_count(const struct hf_args *args);

/* `_realms-delete after` deletes a part of the garbage of the realms whose ids follow, and returns the id after which
 * to continue, or 0 at the end of the list. */
#define HF_COMMAND_REALMS_DELETE "_realms-delete"

#define HF_STAGED_IDLE_MS INT64_C(3600000) /* without a write, a hidden realm counts as abandoned */

struct hf_realms_due {
    bool can_delete, has_hidden;
    uint64_t abandoned;                  /* one such realm, or 0 */
    char tenant[HF_TENANT_NAME_MAX + 1]; /* of that realm */
};
/* On the thread that has the store; now_ms is a log time. */
struct hf_realms_due hf_realms_due(struct hf_store *s, int64_t now_ms);
/* Reports whether all that was flushed or dropped until this log time is deleted. A call checks a part of the realms,
 * and advances *cursor, which is 0 at first. Later garbage does not count, because there may always be some. */
bool hf_realms_are_reaped(struct hf_store *s, int64_t until_ms, uint64_t *cursor);

#endif
