/* internal.h: declarations private to this folder.
 *
 *   words.c     validates a rule word and converts it to its plain form
 *   user.c      users, and the effect of plain words on them
 *   rates.c     the rules that limit rates
 *   binding.c   the rule that binds a user to a tenant
 *   rules.c     compiles rules into a set of commands
 *   describe.c  formats users as text
 *   check.c     permission checks
 *   objects.c   which key patterns reach tables, topics and other objects
 *   losses.c    the access that a user loses at HF_LEVEL_PREFIXES
 *   caller.c    those that depend on the state
 *   owner.c     the owners of leases and sessions
 *   file.c      ACL files
 *   passwords.c the passwords of `default` that come from settings
 *   revoke.c    their revocation in the state
 *   merge.c     the changes of a node's configuration, applied to the users of the state
 *   list.c      lists of strings
 *   kafka_*.c   the rules of kafka.h, what their ACLs allow, and all permissions as ACLs */
#ifndef HF_ACL_INTERNAL_H
#define HF_ACL_INTERNAL_H

#include "acl/kafka.h"
#include "command/resource.h"

/* A key or channel pattern, a rule such as "+get", or a password's hash. */
struct acl_text {
    uint8_t *ptr; /* owned */
    uint32_t len;
    uint8_t access;      /* of a key pattern: enum hf_access */
    bool is_prefix;      /* literal bytes followed by a single '*' */
    bool is_unconfined;  /* a key pattern below HF_LEVEL_PREFIXES, which treats objects as keys */
    uint16_t operations; /* of a Kafka ACL: ACL_BIT */
};
struct acl_list {
    struct acl_text *at;
    uint32_t n, cap;
};
/* Bounds a list, which a check scans for each key. The limits here and in acl.h decide whether a change of a user
 * succeeds, so they are part of the replicated semantics. */
#define ACL_LIST_MAX 4096u

static inline struct hf_slice acl_slice(const struct acl_text *t)
{
    return hf_slice(t->ptr, t->len);
}
struct acl_text *acl_list_find(const struct acl_list *l, struct hf_slice text); /* NULL if not found */
/* Returns false if the list already has ACL_LIST_MAX elements. */
bool acl_list_add(struct acl_list *l, struct hf_slice text, uint8_t access);
void acl_list_remove(struct acl_list *l, struct acl_text *t);
void acl_list_clear(struct acl_list *l);

#define ACL_SELECTORS_MAX 256u  /* per user */
#define ACL_COMMANDS_MAX  1024u /* ids in the command table */

/* Allows an otherwise denied command with a specific first argument, as in "+select|0". */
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
    bool begins_with_all; /* the rules start from "+@all" instead of "-@all" */
    struct acl_list rules;
    /* Compiled from the rules by rules.c. */
    bool has_all_commands;
    uint64_t commands[ACL_COMMANDS_MAX / 64];
    struct acl_first *firsts;
    uint32_t n_firsts;
};

struct hf_acl_user {
    bool is_on, is_without_password, skips_sanitizing;
    char *tenant; /* owned; NULL = none */
    struct hf_acl_rates rates;
    struct acl_list passwords;
    struct hf_buf credentials[HF_SCRAM_HASHES]; /* their rules; empty = none */
    struct acl_list kafka_acls;                 /* see acl_entry_of */
    const char *quota_name;                     /* of kafka-quota, one of hf_acl_quota_names; or NULL */
    struct acl_selector *selectors;             /* the root selector, then those written in parentheses */
    uint32_t n;
    uint64_t text_hash[2];         /* of the text from which rights.c has parsed it */
    uint32_t n_borrowers;          /* holders of hf_rights_hold_sql; each frees the user once more */
    _Atomic uint64_t replaced_era; /* see rights_sql.c; 0 = these rules are current */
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
    ACL_DATABASES,
    ACL_BAD_RATE,
    ACL_BAD_CONNECTIONS,
    ACL_RATE_IN_SELECTOR,
    ACL_BAD_KAFKA_ACL,
    ACL_BAD_CREDENTIAL,
    ACL_BAD_TENANT,
};
const char *acl_problem_text(enum acl_problem problem);

/* words.c. Appends the plain form of a word, which is what the log contains: no cleartext password, full lower-case
 * command names, and one spelling for each meaning. */
enum acl_problem acl_word_plain(struct hf_slice word, struct hf_buf *out);
void acl_put_error(struct hf_buf *error, struct hf_slice word, enum acl_problem problem);
/* Removes the next space-separated word from *left. Returns false if there is none. */
bool acl_next_word(struct hf_slice *left, struct hf_slice *word);

/* user.c. Applies a plain word. On failure, the user may be partly changed. */
enum acl_problem acl_user_apply(struct hf_acl_user *u, struct hf_slice plain);

/* rates.c. The last two take only words for which the first is true. */
bool acl_is_rate(struct hf_slice word);
enum acl_problem acl_rate_plain(struct hf_slice word, struct hf_buf *out);
enum acl_problem acl_rate_apply(struct hf_acl_rates *rates, struct hf_slice word);

/* binding.c. Likewise. */
#define ACL_TENANT_RULE "tenant="
bool acl_is_tenant_rule(struct hf_slice word);
enum acl_problem acl_tenant_plain(struct hf_slice word, struct hf_buf *out);
enum acl_problem acl_tenant_apply(struct hf_acl_user *u, struct hf_slice word);

/* passwords.c. Only the first HF_PASSWORDS_REVOKED_CHARS characters of a hash are read. */
struct hf_passwords;
bool acl_is_registered(const struct hf_passwords *p, const char *hash);
uint32_t acl_find_revoked(const struct hf_passwords *p, const char *hash); /* p->n_revoked if it is not revoked */
/* Reports whether a plain word removes all passwords. */
bool acl_is_password_reset(struct hf_slice word);

/* check.c. See hf_tenants_allow. is_bound: the user belongs to the tenant, and has not entered it by HF.TENANT USE. */
bool acl_suits_realm(const struct hf_command *command, const struct hf_args *args, bool is_bound,
                     struct hf_acl_refusal *refusal);
/* See hf_rights_may_write_some. */
bool acl_may_write_some(const struct hf_acl_user *u, const struct hf_command *command, const char *prefix);

static inline unsigned acl_access_of(const struct hf_command *command)
{
    return command->flags & HF_CMD_WRITE ? HF_ACCESS_WRITE : HF_ACCESS_READ;
}
/* Reports whether a selector allows both the command and the key. Sets *prefix_len as an hf_key_test does. */
bool acl_reaches(const struct hf_acl_user *u, const struct hf_command *command, struct hf_slice key, unsigned access,
                 size_t *prefix_len);
/* The same for any access to an object. */
bool acl_reaches_object(const struct hf_acl_user *u, const struct hf_command *command, struct hf_slice name);
/* Reports whether `owner` may put some keys on a lease, and `u` reaches none of them with the command. It compares the
 * patterns only up to their first special character, so it can return false although that is the case. */
bool acl_are_separate(const struct hf_acl_user *owner, const struct hf_acl_user *u, const struct hf_command *command);

typedef bool acl_test(const struct acl_text *pattern, struct hf_slice text);
/* Report whether a pattern matches all texts that begin with the prefix; some of them; some if case is ignored. */
bool acl_covers(const struct acl_text *pattern, struct hf_slice prefix);
bool acl_matches_some(const struct acl_text *pattern, struct hf_slice prefix);
bool acl_matches_some_in_any_case(const struct acl_text *pattern, struct hf_slice prefix);
bool acl_is_same(struct hf_slice a, struct hf_slice b); /* ignores case */
bool acl_may_run_named(const struct acl_selector *s, const char *name);

/* objects.c. Reports whether a key pattern reaches the object with this name, or the objects whose names begin with
 * it, and passes the test. Every check of an object goes through this. */
bool acl_test_object(const struct acl_text *pattern, struct hf_slice name, acl_test *test);
/* Reports whether a key pattern spells out the prefix of named databases, as "{acme}:*" and "{*}:database" do. */
bool acl_names_databases(const struct acl_text *pattern);

/* kafka_rules.c. The second and third take only words for which the first is true. */
bool acl_is_kafka_rule(struct hf_slice word);
enum acl_problem acl_kafka_plain(struct hf_slice word, struct hf_buf *out);
enum acl_problem acl_kafka_apply(struct hf_acl_user *u, struct hf_slice word);
/* Appends these rules of a user, each followed by a space. */
void acl_put_kafka_rules(const struct hf_acl_user *u, struct hf_buf *out);

#define ACL_BIT(operation) (1u << HF_ACL_##operation)
#define ACL_CLUSTER_NAME   "kafka-cluster"
struct acl_resource {
    const char *prefix;
    unsigned operations; /* that an ACL can allow */
};
extern const struct acl_resource acl_resources[HF_ACL_TRANSACTION + 1];
/* Returns the resource of an element of kafka_acls, whose text is the type, the pattern type and the name. */
struct hf_acl_entry acl_entry_of(const struct acl_text *t);
static inline bool acl_is_wildcard(const struct hf_acl_entry *e)
{
    return e->pattern == HF_ACL_LITERAL && e->name.len == 1 && e->name.ptr[0] == '*';
}
/* kafka_check.c. As hf_acl_check_key, by the user's Kafka ACLs. key NULL: for some key. */
bool acl_kafka_allows(const struct hf_acl_user *u, const struct hf_command *command, const struct hf_slice *key,
                      unsigned access);

/* rules.c */
void acl_selector_compile(struct acl_selector *s);

#endif
