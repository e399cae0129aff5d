/* acl.h: users and their rights, in the ACL language of Redis. This module defines what a rule means, how a user is
 * represented as text, and whether a user may run a command. It keeps no list of users and uses neither the state nor
 * the network. The functions depend only on their arguments and the command table, so they return the same results on
 * every node. Any thread. */
#ifndef HF_ACL_ACL_H
#define HF_ACL_ACL_H

#include "base/buf.h"
#include "base/sql_rights.h"
#include "command/command.h"
#include "command/subscription.h"

#include <stdint.h>

#define HF_ACL_NAME_MAX   255u        /* bytes of a user's name */
#define HF_ACL_TEXT_MAX   (64u << 10) /* bytes of a user's text */
#define HF_ACL_USERS_MAX  10000u
#define HF_ACL_HASH_CHARS 64u
#define HF_ACL_RATE_MAX   1000000000000u

struct hf_acl_user;

/* The rules request-rate and byte-rate, per second and node, and max-connections, per node. 0 = no limit. */
struct hf_acl_rates {
    uint64_t requests, bytes, connections;
};

/* Returns a user as Redis creates it: off, with no passwords, keys, channels or commands. */
struct hf_acl_user *hf_acl_user_new(void);
/* Returns the initial user `default`: on, nopass, everything allowed. */
struct hf_acl_user *hf_acl_user_default(void);
/* Parses the text of hf_acl_user_describe. Words that this release does not know grant nothing. */
struct hf_acl_user *hf_acl_user_parse(struct hf_slice text);
/* Makes the checks of a parsed user follow the rules of this feature level instead of the latest ones, until the user
 * is changed. Whatever checks a user of the cluster must call it. */
void hf_acl_user_set_level(struct hf_acl_user *u, uint32_t level);
void hf_acl_user_free(struct hf_acl_user *u); /* NULL is allowed */
/* Applies the words of ACL SETUSER in order, atomically. On failure, returns false and sets *error to the Redis message
 * "Error in ACL SETUSER modifier '...': ...", without an error code. */
bool hf_acl_user_change(struct hf_acl_user *u, const struct hf_slice *words, uint32_t n, struct hf_buf *error);
/* The two steps of hf_acl_user_change. The first converts the words to their plain form, each encoded by
 * hf_buf_put_slice: validated against the command table, and without cleartext passwords. The second applies plain
 * words. Their effect is the same in every release, so the log contains plain words. */
bool hf_acl_plain(const struct hf_slice *words, uint32_t n, struct hf_buf *out, struct hf_buf *error);
bool hf_acl_user_change_plain(struct hf_acl_user *u, struct hf_slice plain, struct hf_buf *error);
/* Return the feature level that the limits in these plain words, or in the text of a user, need; 0 if there are none.
 */
uint32_t hf_acl_plain_rates_level(struct hf_slice plain);
uint32_t hf_acl_text_rates_level(struct hf_slice text);
/* Writes the zero-terminated hexadecimal SHA-256, as it follows '#' in a rule. */
void hf_acl_hash(struct hf_slice password, char out[HF_ACL_HASH_CHARS + 1]);
bool hf_acl_is_hash(struct hf_slice text);
/* Appends the text that follows "user NAME " in ACL LIST. Equal users have equal texts, however they were defined. */
void hf_acl_user_describe(const struct hf_acl_user *u, struct hf_buf *out);
/* Appends the reply to ACL GETUSER. */
void hf_acl_user_show(const struct hf_acl_user *u, struct hf_reply *out);

/* Parses an ACL file. `users` receives the name and text of each user, encoded by hf_buf_put_slice and sorted by name
 * in byte order. On failure, returns false with the line and the cause in *error. */
bool hf_acl_file_read(struct hf_slice text, struct hf_buf *users, struct hf_buf *error);
/* Returns the user `default` as this list of users defines it. */
struct hf_acl_user *hf_acl_default_among(struct hf_slice users);

struct hf_acl_rates hf_acl_user_rates(const struct hf_acl_user *u);
struct hf_slice hf_acl_user_tenant(const struct hf_acl_user *u); /* of the rule tenant=NAME; empty = none */
bool hf_acl_user_is_on(const struct hf_acl_user *u);
bool hf_acl_user_needs_password(const struct hf_acl_user *u); /* false: nopass */
/* Checks a password in constant time. Returns false for a user that is off. */
bool hf_acl_user_takes(const struct hf_acl_user *u, struct hf_slice password);
/* Reports whether the user has the password with this hash. Not in constant time. */
bool hf_acl_user_has_hash(const struct hf_acl_user *u, struct hf_slice hash);
/* R47: reports whether a user counts as deleted and recreated if the changes between these two versions are unknown. */
bool hf_acl_user_seems_recreated(struct hf_slice name, const struct hf_acl_user *before,
                                 const struct hf_acl_user *after);
/* Reports whether the user may run all commands on all keys and channels, so that no check is needed. */
bool hf_acl_user_may_all(const struct hf_acl_user *u);

enum hf_acl_verdict { HF_ACL_ALLOWED = 0, HF_ACL_COMMAND, HF_ACL_KEY, HF_ACL_CHANNEL };
struct hf_acl_refusal {
    enum hf_acl_verdict what;
    const struct hf_command *command; /* the denied command, possibly a nested one */
    struct hf_slice object;           /* name of the command, key or channel; borrowed from the arguments */
};
/* Checks whether the user may run the command, with args as passed to dispatch. Commands nested in EXEC (_exec),
 * HF.TXN, HF.ONCE, HF.FENCED, HF.READ and the carriers (_in, _in-read, _wait) are checked individually, with their own
 * keys. For a script, only the declared keys are checked here; its commands are checked when it calls them. An
 * internal row needs the permission for its `stands_for`, if it has one, and each of its keys is then checked as by
 * hf_acl_check_key. Fills in `refusal` unless the result is HF_ACL_ALLOWED. */
enum hf_acl_verdict hf_acl_check(const struct hf_acl_user *u, const struct hf_command *command,
                                 const struct hf_args *args, struct hf_acl_refusal *refusal);
/* Checks one object of an internal row, such as "topic:orders". With `access` 0, any access suffices. u may be NULL,
 * for a deleted user. */
enum hf_acl_verdict hf_acl_check_key(const struct hf_acl_user *u, const struct hf_command *command, struct hf_slice key,
                                     unsigned access, struct hf_acl_refusal *refusal);
/* Reports whether the user may run a READ or WRITE command, and may read or write all objects with this prefix,
 * or with "" all keys and objects. */
bool hf_acl_reaches_all(const struct hf_acl_user *u, const struct hf_command *command, const char *prefix);
/* hf_acl_check for a client's request. In addition, an administrative command that `+@write` grants and that affects
 * all keys or all topics needs access to them. Scripts cannot run those, so this rule is not replicated. */
enum hf_acl_verdict hf_acl_check_request(const struct hf_acl_user *u, const struct hf_command *command,
                                         const struct hf_args *args, struct hf_acl_refusal *refusal);
/* Appends the Redis error, such as "NOPERM No permissions to access a key". */
void hf_acl_refuse(struct hf_slice user_name, const struct hf_acl_refusal *refusal, struct hf_reply *out);
bool hf_acl_may_read(const struct hf_acl_user *u, struct hf_slice key);
bool hf_acl_may_read_object(const struct hf_acl_user *u, struct hf_slice name); /* such as "topic:orders" */
/* Reports whether the user may use an SQL table. Key patterns apply to "table:NAME" for rows, to "schema:NAME" for
 * changes of the schema and to "function:NAME" for calls, ignoring case as SQL does. Unless the database is `default`
 * or empty, "{DATABASE}:" precedes them, and its case matters. u may be NULL, for a deleted user. */
bool hf_acl_may_use_table(const struct hf_acl_user *u, struct hf_slice database, const char *table,
                          enum hf_sql_access access);
/* Reports whether the user may keep an existing subscription. For HF_SUBSCRIPTION_KEY and _PREFIX, this requires read
 * access to the key, or to all keys with the prefix. */
bool hf_acl_may_listen(const struct hf_acl_user *u, enum hf_subscription kind, struct hf_slice name);

#endif
