/* realm_pages.h: the SQL database of a realm. This header extends pages.h, and changes require HF_LEVEL_TENANTS.
 *
 * It is a named database with an internal name, which hf_pages_name_is_valid refuses. The functions of pages.h accept
 * that name, but their visits, totals and limits omit such databases. The pages are charged to the realm. */
#ifndef HF_STORE_REALM_PAGES_H
#define HF_STORE_REALM_PAGES_H

#include "store/pages.h"

/* The name is this character, which sorts after all valid names, and the id as 16 hexadecimal digits. */
#define HF_REALM_DATABASE_MARK "~"
struct hf_realm_database {
    char name[18];
};
/* Returns the name, which is in *buffer and ends with a zero byte. Any thread. */
struct hf_slice hf_realm_database(uint64_t realm, struct hf_realm_database *buffer);
/* Returns the realm with this database, or 0 for any other name. Any thread. */
uint64_t hf_realm_of_database(struct hf_slice name);

/* In the realm's HF_DATABASE_BROKER: the users who have sent PRAGMA foreign_keys = OFF (tables/migrations.h). */
#define HF_REALM_MIGRATIONS_KEY hf_slice_str("#migrations")

/* Deletes the database, if the realm has one, in O(log n). State thread. */
void hf_store_realm_drop_pages(struct hf_store *s, uint64_t realm);

/* Like hf_pages_open, but a realm without a database has an empty snapshot of HF_PAGES_NO_FILE. The state of the realm
 * is not checked. Realm 0 has the database `default`. */
#define HF_PAGES_NO_FILE UINT32_MAX
HF_MUST_CHECK int hf_pages_open_realm(struct hf_pages *p, uint64_t realm, bool may_wait,
                                      struct hf_pages_snapshot **out);
/* Like hf_pages_visit_named, and then visits the databases of realms. */
HF_MUST_CHECK int
hf_pages_visit_with_realms(struct hf_pages *p, struct hf_slice from,
                           bool (*cb)(void *data, struct hf_slice name, const struct hf_pages_info *info), void *data);

#endif
