/* passwords.h: the passwords of the user `default` that come from settings, and their revocation (HF_LEVEL_REVOCATION).
 *
 * `default` accepts its own passwords, cluster-requirepass, and on each node that node's requirepass. The last is in a
 * file that the cluster cannot change, so these replicated settings keep track of it:
 *
 *   passwords.node.ID   the SHA-256 of a node's requirepass, which the node registers (operate/password.c)
 *   passwords.revoked   the first digits of each hash that `default` has lost, oldest first
 *   passwords.reset     the log index at which all passwords of `default` were last replaced
 *   passwords.changed   the log index at which any user last lost a password
 *
 * A node with a requirepass demands a login even if that password is revoked: revocation never opens a node. */
#ifndef HF_ACL_PASSWORDS_H
#define HF_ACL_PASSWORDS_H

#include "acl/acl.h"

#define HF_PASSWORDS_CLUSTER "config.cluster-requirepass" /* '#' and the hash */
#define HF_PASSWORDS_NODE    "passwords.node."
#define HF_PASSWORDS_REVOKED "passwords.revoked"
#define HF_PASSWORDS_RESET   "passwords.reset"
#define HF_PASSWORDS_CHANGED "passwords.changed"

#define HF_PASSWORDS_NODES_MAX     64u  /* members, and former members that the leader has yet to delete */
#define HF_PASSWORDS_REVOKED_MAX   256u /* above this, the oldest that no node uses is dropped */
#define HF_PASSWORDS_REVOKED_CHARS 16u

/* ---- passwords.c: reading the settings. Hashes are C strings; "" = none -------------------------------- */

struct hf_passwords {
    char cluster[HF_ACL_HASH_CHARS + 1];
    struct hf_node_password {
        uint64_t id;
        char hash[HF_ACL_HASH_CHARS + 1];
    } nodes[HF_PASSWORDS_NODES_MAX];
    char revoked[HF_PASSWORDS_REVOKED_MAX][HF_PASSWORDS_REVOKED_CHARS];
    uint32_t n_nodes, n_revoked;
    uint64_t reset_index, changed_index;
};

/* Records the new value of a replicated setting. Settings other than those above are ignored. */
void hf_passwords_take(struct hf_passwords *p, struct hf_slice name, struct hf_slice value);
const char *hf_passwords_of_node(const struct hf_passwords *p, uint64_t id);
bool hf_passwords_is_revoked(const struct hf_passwords *p, const char *hash);
/* Reports whether a reset revoked this password before it was registered. The node has had the password since the log
 * index `since`. */
bool hf_passwords_missed_reset(const struct hf_passwords *p, const char *hash, uint64_t since);
/* Adds the valid passwords to the user `default`, as ACL LIST shows it. */
void hf_passwords_add_to(const struct hf_passwords *p, struct hf_acl_user *u);

/* Report whether these plain words of ACL SETUSER, or this user as a replacement, would remove the password from
 * `default`. */
bool hf_passwords_words_revoke(struct hf_slice plain, const char *hash);
bool hf_passwords_user_revokes(const struct hf_acl_user *u, const char *hash);
#define HF_ERR_REVOCATION_LEVEL                                                                                        \
    "ERR this would revoke the password of requirepass or cluster-requirepass, which needs feature level 5: upgrade "  \
    "all members, or change the setting with CONFIG SET"

/* ---- revoke.c: state changes, for apply handlers ------------------------------------------------------- */

void hf_passwords_read(struct hf_store *s, struct hf_passwords *out);
/* ACL SETUSER: changes `u`, and stores it and its revocations. On failure, returns false and changes nothing; `error`
 * has the reason, or is empty if there is no room for the user. */
bool hf_passwords_change_user(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_acl_user *u,
                              struct hf_slice plain, struct hf_buf *error);
/* Called before ACL LOAD replaces `default`. Returns false, with the reason in `error`, if that is not allowed. */
bool hf_passwords_replace_default(struct hf_apply_ctx *cx, const struct hf_acl_user *before,
                                  const struct hf_acl_user *after, struct hf_buf *error);
/* Registers the requirepass of a node. `since` is as in hf_passwords_missed_reset, or HF_PASSWORDS_SET_NOW for CONFIG
 * SET, which also reinstates a revoked password. Returns false if there are too many nodes. */
#define HF_PASSWORDS_SET_NOW ((uint64_t)INT64_MAX)
bool hf_passwords_register(struct hf_apply_ctx *cx, uint64_t id, const char *hash, uint64_t since);

#endif
