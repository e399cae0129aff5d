/* internal.h: what the files of this folder share and nobody else sees.
 *
 *   words.c     one word of a rule: is it right, and what is its plain form
 *   user.c      users, and what plain words change in them
 *   rules.c     the commands that rules allow, by the command table
 *   describe.c  users as text
 *   check.c     may a user run this
 *   file.c      ACL files
 *   passwords.c the passwords of `default` that come from settings
 *   revoke.c    their revocation, in the state
 *   list.c      lists of texts */
#ifndef HF_ACL_INTERNAL_H
#define HF_ACL_INTERNAL_H

#include "acl/acl.h"
#include "command/resource.h"

/* A key or channel pattern, a rule such as "+get", or a password's hash. */
struct acl_text {
    uint8_t *ptr; /* owned */
    uint32_t len;
    uint8_t access; /* of a key pattern: enum hf_access */
    bool is_prefix; /* a pattern of plain bytes and one '*' at the end */
};
struct acl_list {
    struct acl_text *at;
    uint32_t n, cap;
};
/* Of one list: what a check looks at for each key has to stay short. These limits decide what becomes of a user, so
 * they are part of the replicated semantics, as those in acl.h are. */
#define ACL_LIST_MAX 4096u

static inline struct hf_slice acl_slice(const struct acl_text *t)
{
    return hf_slice(t->ptr, t->len);
}
struct acl_text *acl_list_find(const struct acl_list *l, struct hf_slice text); /* NULL when it is not there */
/* False: ACL_LIST_MAX are there. */
bool acl_list_add(struct acl_list *l, struct hf_slice text, uint8_t access);
void acl_list_remove(struct acl_list *l, struct acl_text *t);
void acl_list_clear(struct acl_list *l);

#define ACL_SELECTORS_MAX 256u  /* of one user */
#define ACL_COMMANDS_MAX  1024u /* ids in the command table */

/* A first argument with which a command is allowed that is not allowed otherwise: "+select|0". */
struct acl_first {
    uint16_t id;
    struct hf_slice arg; /* borrowed from the rule */
};

/* The resources of one kind that a selector allows. */
struct acl_grant {
    bool has_all;
    struct acl_list patterns;
};

struct acl_selector {
    struct acl_grant grants[HF_RESOURCE_KINDS];
    bool begins_with_all; /* the rules take away from "+@all"; else they add to "-@all" */
    struct acl_list rules;
    /* rules.c: what the rules come to. */
    bool has_all_commands;
    uint64_t commands[ACL_COMMANDS_MAX / 64];
    struct acl_first *firsts;
    uint32_t n_firsts;
};

struct hf_acl_user {
    bool is_on, is_without_password, skips_sanitizing;
    struct acl_list passwords;
    struct acl_selector *selectors; /* the first one is the user's own; the others stand in parentheses */
    uint32_t n;
};

enum acl_problem {
    ACL_FINE = 0,
    ACL_UNKNOWN, /* command or category */
    ACL_SYNTAX,
    ACL_KEYS_ARE_ALL,
    ACL_CHANNELS_ARE_ALL,
    ACL_NO_PASSWORD,
    ACL_BAD_HASH,
    ACL_FIRST_OF_SUBCOMMAND,
    ACL_TOO_MANY,
};
const char *acl_problem_text(enum acl_problem problem);

/* words.c. Appends the plain form of a word, in which it goes into the log: without a clear password, with the full
 * lower-case names of commands, and each thing said in one way only. */
enum acl_problem acl_word_plain(struct hf_slice word, struct hf_buf *out);
void acl_put_error(struct hf_buf *error, struct hf_slice word, enum acl_problem problem);
/* The next word of *left, which loses it; spaces separate them. False: there is none. */
bool acl_next_word(struct hf_slice *left, struct hf_slice *word);

/* user.c. Changes the user by a plain word; some of it may be done when there is a problem. */
enum acl_problem acl_user_apply(struct hf_acl_user *u, struct hf_slice plain);

/* passwords.c. Of a hash only HF_PASSWORDS_REVOKED_CHARS characters are read. */
struct hf_passwords;
bool acl_is_registered(const struct hf_passwords *p, const char *hash);
uint32_t acl_find_revoked(const struct hf_passwords *p, const char *hash); /* p->n_revoked if it is not revoked */
/* A plain word that removes all passwords. */
bool acl_is_password_reset(struct hf_slice word);

/* rules.c */
void acl_selector_compile(struct acl_selector *s);

#endif
