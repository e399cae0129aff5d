/* acl.h: users and their rights, in the language of Redis' ACL. Says what a rule means, how a user reads as text, and
 * whether a user may run a command; it keeps no list of users and knows neither state nor network. Pure functions of
 * their arguments and the command table: the same on every node. Any thread. */
#ifndef HF_ACL_ACL_H
#define HF_ACL_ACL_H

#include "base/buf.h"
#include "command/command.h"
#include "command/subscription.h"

#include <stdbool.h>
#include <stdint.h>

#define HF_ACL_NAME_MAX   255u        /* bytes of a user's name */
#define HF_ACL_TEXT_MAX   (64u << 10) /* bytes of a user's text */
#define HF_ACL_USERS_MAX  10000u
#define HF_ACL_HASH_CHARS 64u

struct hf_acl_user;

/* As Redis makes one: off, without passwords, keys, channels or commands. */
struct hf_acl_user *hf_acl_user_new(void);
/* The user `default` while nobody has changed it: on, nopass, everything allowed. */
struct hf_acl_user *hf_acl_user_default(void);
/* From the text of hf_acl_user_describe. Words that this release does not know grant nothing. */
struct hf_acl_user *hf_acl_user_parse(struct hf_slice text);
void hf_acl_user_free(struct hf_acl_user *u); /* NULL is allowed */
/* Applies the words of ACL SETUSER in their order, all or none. False: *error holds Redis' text, "Error in ACL SETUSER
 * modifier '...': ..." without a word in front. */
bool hf_acl_user_change(struct hf_acl_user *u, const struct hf_slice *words, uint32_t n, struct hf_buf *error);
/* Both steps of that by themselves. First the words in their plain form, each as hf_buf_put_slice writes it: checked by
 * the command table, and without clear passwords. Then what plain words change, which is the same in every release: so
 * the log has these. */
bool hf_acl_plain(const struct hf_slice *words, uint32_t n, struct hf_buf *out, struct hf_buf *error);
bool hf_acl_user_change_plain(struct hf_acl_user *u, struct hf_slice plain, struct hf_buf *error);
/* SHA-256 in hexadecimal and a final 0, as behind '#'. */
void hf_acl_hash(struct hf_slice password, char out[HF_ACL_HASH_CHARS + 1]);
bool hf_acl_is_hash(struct hf_slice text);
/* What stands behind "user NAME " in ACL LIST. Equal users have equal texts, whatever made them so. */
void hf_acl_user_describe(const struct hf_acl_user *u, struct hf_buf *out);
/* The answer of ACL GETUSER. */
void hf_acl_user_show(const struct hf_acl_user *u, struct hf_reply *out);

/* An ACL file. `users` gets the name and the text of each as hf_buf_put_slice writes them, in byte order of the names.
 * False: *error names the line and the cause. */
bool hf_acl_file_read(struct hf_slice text, struct hf_buf *users, struct hf_buf *error);
/* The user `default` as these users define it. */
struct hf_acl_user *hf_acl_default_among(struct hf_slice users);

bool hf_acl_user_is_on(const struct hf_acl_user *u);
bool hf_acl_user_needs_password(const struct hf_acl_user *u); /* false: nopass */
/* In time that does not depend on the password. False for a user that is off. */
bool hf_acl_user_takes(const struct hf_acl_user *u, struct hf_slice password);
/* All commands with all keys and channels: nothing needs to be checked. */
bool hf_acl_user_may_all(const struct hf_acl_user *u);

enum hf_acl_verdict { HF_ACL_ALLOWED = 0, HF_ACL_COMMAND, HF_ACL_KEY, HF_ACL_CHANNEL };
struct hf_acl_refusal {
    enum hf_acl_verdict what;
    const struct hf_command *command; /* the one that is refused, perhaps inside another */
    struct hf_slice object;           /* name of the command, key or channel; borrowed from the arguments */
};
/* May this user run the command? args as given to dispatch: what stands inside EXEC (_exec), HF.TXN, HF.ONCE,
 * HF.FENCED, HF.READ and the carriers (_in, _in-read, _wait) is judged by itself, with its own keys. Of scripts only
 * the keys that are declared; what they call is checked when they call it. Rows that only nodes submit and that carry
 * nothing are allowed. `refusal` is filled in unless the answer is ALLOWED. */
enum hf_acl_verdict hf_acl_check(const struct hf_acl_user *u, const struct hf_command *command,
                                 const struct hf_args *args, struct hf_acl_refusal *refusal);
/* Redis' text: "NOPERM User alice has no permissions to run the 'get' command", "NOPERM No permissions to access a
 * key", ... */
void hf_acl_refuse(struct hf_slice user_name, const struct hf_acl_refusal *refusal, struct hf_reply *out);
bool hf_acl_may_read(const struct hf_acl_user *u, struct hf_slice key);
/* A subscription that exists: may the user (still) have it? For HF_SUBSCRIPTION_KEY and _PREFIX: may it read these
 * keys (of a prefix, all of them)? */
bool hf_acl_may_listen(const struct hf_acl_user *u, enum hf_subscription kind, struct hf_slice name);

#endif
