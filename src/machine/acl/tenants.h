/* tenants.h: this node's copy of the cluster's tenants. It is part of struct hf_rights, and changes with the users.
 * Loop thread only. */
#ifndef HF_ACL_TENANTS_H
#define HF_ACL_TENANTS_H

#include "acl/rights.h"
#include "acl/tenant_record.h"
#include "base/list.h"

/* A reference-counted tenant. There is one for each name, also across a drop while it is held. */
struct hf_rights_tenant {
    struct hf_table_link link, by_realm;
    struct hf_rights *all;
    uint64_t realm; /* the live one; 0 = none. A connection keeps that of its login (hf_client.realm) */
    struct hf_tenant_limits limits;
    uint64_t max_steps;           /* 0 = the default */
    struct hf_list users;         /* private */
    struct hf_list logins;        /* maintained by the fronts (client/realm.c) */
    struct hf_throttle *throttle; /* as in hf_rights_user */
    uint64_t busy_until_ns;       /* maintained by client/throttle.c; 0 = it owes the loop thread no time */
    struct acl_owners *owners;    /* private */
    uint64_t changed;             /* the era of its last change */
    uint32_t n_holders, n_connections;
    uint16_t slot;
    bool exists; /* the state has its record */
    uint8_t name_len;
    uint8_t name[];
};

static inline struct hf_slice hf_tenants_name(const struct hf_rights_tenant *t)
{
    return hf_slice(t->name, t->name_len);
}

/* These return a borrowed tenant that exists, or NULL. Hidden and dead realms belong to none. */
struct hf_rights_tenant *hf_tenants_find(const struct hf_rights *r, struct hf_slice name);
struct hf_rights_tenant *hf_tenants_of_realm(const struct hf_rights *r, uint64_t realm);
/* Iterates in no order, from NULL to NULL. */
struct hf_rights_tenant *hf_tenants_next(const struct hf_rights *r, const struct hf_rights_tenant *t);
uint32_t hf_tenants_count(const struct hf_rights *r);

/* The number under which the pools of a node (base/shares.h) count what a user holds. All users of a tenant have the
 * same one. NULL stands for the node itself, whose account is 0. */
uint64_t hf_tenants_account(const struct hf_rights_user *u);

/* Holds the tenant of this valid name, which need not exist. */
struct hf_rights_tenant *hf_tenants_hold(struct hf_rights *r, struct hf_slice name);
void hf_tenants_release(struct hf_rights_tenant *t); /* NULL is allowed */

/* Adds a callback that runs after a tenant was created, changed or dropped. If old_realm is neither 0 nor t->realm, it
 * is now dead. hf_rights_remove_callback removes the callback. */
typedef void hf_tenants_cb(void *data, struct hf_rights_tenant *t, uint64_t old_realm);
void hf_tenants_on_change(struct hf_rights *r, hf_tenants_cb *cb, void *data);

/* Reports whether the command, and each that is nested in it, has HF_CMD_TENANT. If not, fills in `refusal` unless it
 * is NULL. Any thread. */
bool hf_tenants_allow(const struct hf_command *command, const struct hf_args *args, struct hf_acl_refusal *refusal);
/* hf_rights_allow for a command in this realm, which may be the root. It also checks that the user may be there. */
bool hf_tenants_allow_user(const struct hf_rights_user *u, uint64_t realm, const struct hf_command *command,
                           const struct hf_args *args, struct hf_acl_refusal *refusal);
/* Reports whether a user of the root may run HF.TENANT USE. */
bool hf_tenants_may_use(const struct hf_rights_user *u);

#define HF_COMMAND_TENANT_USE "hf.tenant|use"
static inline bool hf_tenants_is_use(const struct hf_command *command)
{
    return (command->flags & HF_CMD_FRAMING) && strcmp(command->name, HF_COMMAND_TENANT_USE) == 0;
}

#endif
