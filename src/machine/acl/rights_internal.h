/* rights_internal.h: struct hf_rights, which rights.c, rights_sql.c, sender.c and tenants.c share. */
#ifndef HF_ACL_RIGHTS_INTERNAL_H
#define HF_ACL_RIGHTS_INTERNAL_H

#include "acl/internal.h"
#include "acl/tenants.h"

#define ACL_LISTENERS_MAX 16u

struct acl_listener {
    void (*on_user)(void *data); /* one of the two is NULL */
    hf_tenants_cb *on_tenant;
    void *data;
};

struct hf_rights {
    struct hf_table users, tenants; /* by name */
    struct hf_table realms;         /* the tenants that have a live one */
    struct hf_table staged;         /* sender.c */
    uint32_t n_told;                /* users that the state has reported */
    uint32_t n_tenants;             /* that exist */
    uint32_t level;                 /* see hf_rights_set_level */
    uint64_t era;
    struct acl_listener listeners[ACL_LISTENERS_MAX];
    uint32_t n_listeners;
    bool (*are_outdated)(void *data, uint64_t index);
    void *supplier;
    bool is_default_told;
    struct hf_rights_passwords passwords;
    struct acl_owners *owners; /* among the users of the root; NULL = not collected */
    uint8_t sender[UINT8_MAX];
};

/* rights.c */
void acl_listen(struct hf_rights *r, struct acl_listener listener);
void acl_update_is_limited(struct hf_rights_user *u);

/* rights_sql.c. Call the first before u->acl is replaced, and the second afterwards. */
void acl_owners_remove(const struct hf_rights_user *u);
void acl_owners_add(const struct hf_rights_user *u);
void acl_owners_release(struct acl_owners *owners); /* NULL is allowed */

/* sender.c. The staged realm is the first field of a record's `rest`; 0 = none. */
void acl_staged_set(struct hf_rights *r, const struct hf_rights_tenant *t, uint64_t realm);
void acl_staged_free(struct hf_rights *r);

/* tenants.c. An empty text drops the tenant. */
void acl_tenants_set(struct hf_rights *r, struct hf_slice name, struct hf_slice text);
/* As hf_rights_list. The records have only the realm and the limits. */
void acl_tenants_list(const struct hf_rights *r, struct hf_buf *out);
/* Drops the tenants that have not been set after this era. */
void acl_tenants_drop_older(struct hf_rights *r, uint64_t era);

#endif
