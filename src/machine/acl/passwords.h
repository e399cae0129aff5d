/* passwords.h: the replicated settings about the passwords of the user `default`.
 *
 *   passwords.replicated  the user has only its own passwords. Shard 0 sets this with HF_LEVEL_ONE_PASSWORD, and the
 *                         other shards, whose level rises earlier, receive it together with the user
 *   passwords.revoked     the first digits of each hash that `default` has lost, oldest first
 *   passwords.changed     the log index at which any user last lost a password
 *   passwords.acl-file    the version of the ACL file that was last applied (command/configure.h)
 *
 * Before that level, `default` also accepts cluster-requirepass, and on each node that node's requirepass. Earlier
 * entries and a held upgrade therefore need these too:
 *
 *   passwords.node.ID     the SHA-256 of a node's requirepass, which the node registers (operate/password.c)
 *   passwords.reset       the log index at which all passwords of `default` were last replaced */
#ifndef HF_ACL_PASSWORDS_H
#define HF_ACL_PASSWORDS_H

#include "acl/acl.h"

#define HF_PASSWORDS_CLUSTER    "config.cluster-requirepass" /* '#' and the hash */
#define HF_PASSWORDS_NODE       "passwords.node."
#define HF_PASSWORDS_REVOKED    "passwords.revoked"
#define HF_PASSWORDS_RESET      "passwords.reset"
#define HF_PASSWORDS_CHANGED    "passwords.changed"
#define HF_PASSWORDS_REPLICATED "passwords.replicated"
#define HF_PASSWORDS_ACL_FILE   "passwords.acl-file"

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
    bool is_replicated;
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

/* ---- merge.c: ACL files -------------------------------------------------------------------------------- */

/* Gives `line` the passwords of `stored`, changed as the file has changed them since the line `former`, which is NULL
 * for a new one. `default` never loses its last password. */
void hf_passwords_merge(struct hf_acl_user *line, const struct hf_acl_user *former, const struct hf_acl_user *stored,
                        bool is_default);
/* Reports whether `next` would give `default` a password again that it has lost. */
bool hf_passwords_revives(const struct hf_passwords *p, const struct hf_acl_user *stored,
                          const struct hf_acl_user *next);
/* Writes the hash of the user's oldest password, or "". */
void hf_passwords_first(const struct hf_acl_user *u, char out[HF_ACL_HASH_CHARS + 1]);

/* ---- revoke.c: state changes, for apply handlers ------------------------------------------------------- */

void hf_passwords_read(struct hf_store *s, struct hf_passwords *out);
/* Returns the user as the state has it, or as it is before its first change. */
struct hf_acl_user *hf_passwords_stored_user(struct hf_store *s, struct hf_slice name);
/* Reports whether the state has passwords.replicated. If so, and `out` is given, appends the error for an entry that
 * was planned without it. */
bool hf_passwords_are_replicated(struct hf_store *s, struct hf_reply *out);
/* For the entry that raises shard 0 to HF_LEVEL_ONE_PASSWORD: gives `default` every password that some node accepts. */
void hf_passwords_replicate(struct hf_apply_ctx *cx);
/* Returns the number of passwords that this would leave `default`. */
uint32_t hf_passwords_count(struct hf_store *s, const struct hf_passwords *p);
/* With passwords.replicated: reports whether an ACL file may make `default` this user, or else appends the reason. */
bool hf_passwords_may_load(struct hf_store *s, const struct hf_acl_user *next, struct hf_buf *error);
/* With passwords.replicated: stores a user of an ACL file and its revocations. Fails as hf_binding_put_user does. */
bool hf_passwords_put_user(struct hf_apply_ctx *cx, struct hf_slice name, const struct hf_acl_user *u,
                           struct hf_buf *error);
void hf_passwords_note_acl_file(struct hf_apply_ctx *cx, struct hf_slice version);
/* ACL SETUSER: changes `u`, and stores it and its revocations. On failure, returns false and changes nothing; `error`
 * has the reason, or is empty if there is no room for the user. */
bool hf_passwords_change_user(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_acl_user *u,
                              struct hf_slice plain, struct hf_buf *error);
/* Without passwords.replicated, before ACL LOAD replaces `default`. Returns false, with the reason in `error`, if that
 * is not allowed. */
bool hf_passwords_replace_default(struct hf_apply_ctx *cx, const struct hf_acl_user *before,
                                  const struct hf_acl_user *after, struct hf_buf *error);
/* Registers the requirepass of a node. `since` is as in hf_passwords_missed_reset, or HF_PASSWORDS_SET_NOW for CONFIG
 * SET, which also reinstates a revoked password. Returns false if there are too many nodes. */
#define HF_PASSWORDS_SET_NOW ((uint64_t)INT64_MAX)
bool hf_passwords_register(struct hf_apply_ctx *cx, uint64_t id, const char *hash, uint64_t since);

#endif
