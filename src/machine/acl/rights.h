/* rights.h: the users of the cluster as this node knows them, by name, ready to be asked. The state tells of each
 * change (hf_state_events.on_user); net asks before a command runs, and dispatch again when the rights have changed
 * since. Loop thread only. */
#ifndef HF_ACL_RIGHTS_H
#define HF_ACL_RIGHTS_H

#include "acl/passwords.h"
#include "base/table.h"

struct hf_rights;

/* One user, for as long as somebody holds it: also when it was deleted, or another one of its name has come. */
struct hf_rights_user {
    struct hf_table_link link;
    struct hf_acl_user *acl; /* NULL: it was deleted, and may do nothing */
    uint64_t changed;        /* the era that began with its last change */
    uint32_t n_holders;
    bool may_all;
    uint32_t name_len;
    uint8_t name[];
};

struct hf_rights *hf_rights_open(void);
void hf_rights_close(struct hf_rights *r); /* nobody may hold a user */
/* A user has this text from now on; none: it is gone, or, for `default`, as at the beginning. */
void hf_rights_set(struct hf_rights *r, struct hf_slice name, struct hf_slice text);
/* Appends the name and the text of each user that was set, as hf_buf_put_slice writes them. */
void hf_rights_list(const struct hf_rights *r, struct hf_buf *out);
/* Sets the users of such a list, and deletes all others. */
void hf_rights_replace(struct hf_rights *r, struct hf_slice list);
/* True if this node has no usable state and the users that another member has supplied are older than this log index.
 * The callback decides that, and asks for newer ones. */
bool hf_rights_are_outdated(const struct hf_rights *r, uint64_t index);
void hf_rights_set_supplier(struct hf_rights *r, bool (*are_outdated)(void *data, uint64_t index), void *data);
/* Counts the changes, from 1 on. */
uint64_t hf_rights_era(const struct hf_rights *r);
/* Somebody has made or changed a user. */
bool hf_rights_has_users(const struct hf_rights *r);
/* Called by each change; there can be several. They stay for as long as the rights do. */
void hf_rights_on_change(struct hf_rights *r, void (*cb)(void *data), void *data);

/* Borrowed; NULL: there is none of this name. There always is `default`. */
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

/* Do these users, as hf_acl_file_read returns them, differ from the cluster's? */
bool hf_rights_differ(struct hf_rights *r, struct hf_slice users);

/* The reply to ACL GETUSER default, by what this node knows. */
void hf_rights_show_default(struct hf_rights *r, struct hf_reply *out);

/* The passwords that come from settings. operate/password.c keeps them up to date. */
struct hf_rights_passwords {
    struct hf_passwords state;
    char own[HF_ACL_HASH_CHARS + 1]; /* the hash of this node's requirepass; "" = none */
    bool is_own_revoked;
    uint32_t level; /* the cluster's feature level */
};
struct hf_rights_passwords *hf_rights_passwords(struct hf_rights *r);
/* The password is this node's requirepass, which is revoked, and is not cluster-requirepass as well. */
bool hf_rights_is_revoked(const struct hf_rights *r, struct hf_slice password);
/* ACL SETUSER that would return OK below HF_LEVEL_REVOCATION and leave the password of a setting valid. */
bool hf_rights_needs_level(const struct hf_rights *r, const struct hf_command *command, const struct hf_args *args);

/* May it run this now? False: `refusal`, unless it is NULL, says what is missing. */
bool hf_rights_allow(const struct hf_rights_user *u, const struct hf_command *command, const struct hf_args *args,
                     struct hf_acl_refusal *refusal);

#endif
