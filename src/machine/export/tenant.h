/* tenant.h: the export of a tenant. It is an ordinary state whose root has the tenant's keys, scripts, topics, groups,
 * SQL database and timers, which are held and name their creators. Leases without keys, sessions and users are
 * omitted. */
#ifndef HF_EXPORT_TENANT_H
#define HF_EXPORT_TENANT_H

#include "inspect/extract.h"

/* The tenant's notify-keyspace-events is stored as that of a cluster. */
#define HF_EXPORT_EVENTS "config.notify-keyspace-events"
/* With timers, this setting has the name of the tenant if its own user is its owner. */
#define HF_EXPORT_OWNER "export.owner"

/* Reports whether these rules of the user with the tenant's name make it the owner: it has all permissions there. */
bool hf_export_is_owner(const char *tenant, struct hf_slice rules);
/* The same for the user in this state. */
bool hf_export_has_owner(struct hf_store *s, const char *tenant);

/* The `fill` of a struct hf_extract_spec. Returns HF_E_NOENT without a usable tenant of this name, and HF_E_AGAIN if
 * the state does not serve its slot. */
int hf_export_tenant(struct hf_extraction *x, const char *name);
/* The same for a backup or a moment, in which the slot may wait for a split. The caller has checked the shard. */
int hf_export_past_tenant(struct hf_extraction *x, const char *name);

/* Only an export has no configuration; a cluster that is restored from it gets one. */
static inline bool hf_export_is_of_tenant(const struct hf_store *s)
{
    return hf_store_meta(s)->configuration.len == 0;
}

#endif
