/* rights.h: this node's copy of the cluster's users, parsed for permission checks. The state reports each change
 * (hf_state_events.on_user). A front end checks before it submits a command, and dispatch checks again if the rights
 * have changed since. Loop thread only. */
#ifndef HF_ACL_RIGHTS_H
#define HF_ACL_RIGHTS_H

#include "acl/passwords.h"
#include "base/list.h"
#include "base/table.h"

struct hf_rights;

/* A reference-counted user. It stays valid while it is held, even after the user is deleted or recreated. */
struct hf_rights_user {
    struct hf_table_link link;
    struct hf_rights *all;
    struct hf_acl_user *acl;         /* NULL: deleted; nothing is allowed */
    uint64_t changed;                /* the era of its last change */
    struct hf_rights_tenant *tenant; /* acl/tenants.h; NULL = a user of the root */
    struct hf_list_node in_tenant;
    struct hf_acl_rates rates;
    struct hf_throttle *throttle; /* allocated by the fronts (client/throttle.c), and freed with the user */
    uint32_t n_holders;
    uint32_t n_connections; /* counted by the fronts (client/admission.c) */
    bool may_all;           /* within its realm */
    bool is_limited;        /* it or its tenant has a rate limit */
    bool is_administrator;  /* may use the connections beyond maxclients */
    uint32_t name_len;
    uint8_t name[];
};

struct hf_rights *hf_rights_open(void);
void hf_rights_close(struct hf_rights *r); /* all users must have been released */
/* Sets the text of a user. An empty text deletes the user, or resets `default` to its initial state. */
void hf_rights_set(struct hf_rights *r, struct hf_slice name, struct hf_slice text);
/* Sets the feature level, which decides what key patterns reach. It counts as a change of the users that it affects. */
void hf_rights_set_level(struct hf_rights *r, uint32_t level);
/* Appends the name and text of each user that was set, encoded by hf_buf_put_slice. */
void hf_rights_list(const struct hf_rights *r, struct hf_buf *out);
/* Sets the users in such a list and deletes all others. A user that seems recreated (acl.h) is deleted first. */
void hf_rights_replace(struct hf_rights *r, struct hf_slice list);
/* Reports whether this node has no usable state and the users that another member supplied are older than this log
 * index. The supplier's callback decides this and requests newer ones. 0 = a change that the leader announced. */
bool hf_rights_are_outdated(const struct hf_rights *r, uint64_t index);
void hf_rights_set_supplier(struct hf_rights *r, bool (*are_outdated)(void *data, uint64_t index), void *data);
/* Returns a counter that starts at 1 and increases with each change. */
uint64_t hf_rights_era(const struct hf_rights *r);
/* Reports whether any user has been created or changed. */
bool hf_rights_has_users(const struct hf_rights *r);
/* Returns the number of users, including `default`. */
size_t hf_rights_count(const struct hf_rights *r);
/* Adds a callback that runs after each change. */
void hf_rights_on_change(struct hf_rights *r, void (*cb)(void *data), void *data);
/* Removes the callback with this data, which must be done before the data is freed. Not from a callback. */
void hf_rights_remove_callback(struct hf_rights *r, const void *data);

/* Returns a borrowed user, or NULL if there is none of this name. `default` always exists. */
struct hf_rights_user *hf_rights_find(struct hf_rights *r, struct hf_slice name);
static inline struct hf_rights_user *hf_rights_hold(struct hf_rights_user *u)
{
    u->n_holders++;
    return u;
}
void hf_rights_release(struct hf_rights_user *u);
static inline struct hf_slice hf_rights_name(const struct hf_rights_user *u)
{
    return hf_slice(u->name, u->name_len);
}
bool hf_rights_is_default(const struct hf_rights_user *u);

/* Reports whether these users, in the format of hf_acl_file_read, differ from the cluster's. */
bool hf_rights_differ(struct hf_rights *r, struct hf_slice users);

/* Appends the reply to ACL GETUSER default, from this node's copy. */
void hf_rights_show_default(struct hf_rights *r, struct hf_reply *out);

/* The passwords that come from settings. operate/password.c keeps them up to date. */
struct hf_rights_passwords {
    struct hf_passwords state;
    char own[HF_ACL_HASH_CHARS + 1]; /* the hash of this node's requirepass; "" = none */
    bool is_own_revoked;
};
struct hf_rights_passwords *hf_rights_passwords(struct hf_rights *r);
/* Reports whether the password is this node's requirepass, is revoked, and differs from cluster-requirepass. */
bool hf_rights_is_revoked(const struct hf_rights *r, struct hf_slice password);

/* Reports whether the user may run the command now. If not, fills in `refusal` unless it is NULL. */
bool hf_rights_allow(const struct hf_rights_user *u, const struct hf_command *command, const struct hf_args *args,
                     struct hf_acl_refusal *refusal);

/* Reports whether the user may run the command, and may write to some object with this prefix, such as "topic:". For
 * a part of a prefix, such as "{", the result can be a false positive. A NULL user may do everything. */
bool hf_rights_may_write_some(const struct hf_rights_user *u, const struct hf_command *command, const char *prefix);

/* Returns the user's current permissions on the tables of a database, which later changes of the user do not affect. A
 * NULL user may do everything. Until they are released, any thread may use them. */
struct hf_sql_rights hf_rights_hold_sql(const struct hf_rights_user *u, struct hf_slice database);
void hf_rights_release_sql(struct hf_sql_rights *rights);

#endif
