/* realm.h: SQL in the realm of a tenant, whose only database is `default`. That name refers to the hidden database of
 * store/realm_pages.h. The ops that the leader builds contain the internal name, which also identifies their realm. */
#ifndef HF_SQL_REALM_H
#define HF_SQL_REALM_H

#include "command/command.h"
#include "store/realm_pages.h"

#define HF_SQL_TENANT_IS_FULL                                                                                          \
    "the database cannot grow, because the tenant has reached its max-bytes: delete keys, trim a topic, delete rows "  \
    "and run VACUUM, or have the limit raised"

/* Converts the name that a client of this realm has given to that in the store. Returns false if no database can have
 * it. Any thread. */
bool hf_sql_stored_name(uint64_t realm, struct hf_slice *name, struct hf_realm_database *buffer);
/* Like hf_pages_open, for such a name. It may wait for the disk. Any thread. */
HF_MUST_CHECK int hf_sql_open(struct hf_pages *p, uint64_t realm, struct hf_slice name, struct hf_pages_snapshot **out);
/* Plans the creation of the realm's database. The reply is OK, also if it exists, or an error for the client. */
void hf_sql_plan_realm(struct hf_plan *plan, uint64_t realm);

/* Plans the replacement of the realm's remembered pragmas, which have at most HF_SETTING_VALUE_MAX bytes. */
void hf_sql_plan_migrations(struct hf_plan *plan, uint64_t realm, struct hf_slice records);
/* Appends them to `out`. State thread. */
void hf_sql_get_migrations(struct hf_store *s, uint64_t realm, struct hf_buf *out);

struct hf_sql_allowance {
    uint64_t max_bytes;  /* of the tenant; 0 = no limit */
    uint64_t page_bytes; /* what its other data leaves of that */
};
/* State thread. */
struct hf_sql_allowance hf_sql_allowance_of(struct hf_store *s, uint64_t realm);

#endif
