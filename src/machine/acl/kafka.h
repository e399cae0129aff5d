/* kafka.h: the rules of a user that Kafka's admin calls read and write (HF_LEVEL_KAFKA_ADMIN). Any thread.
 *
 *   kafka:topic:orders=read,describe     adds ACLs. A final '*' makes the name a prefix; special bytes are written %XX
 *   scram-sha-256=ITERATIONS:SALT:KEYS   sets a SCRAM credential, in hexadecimal; likewise scram-sha-512
 *   kafka-quota=producer_byte_rate       records that byte-rate was set under only one of Kafka's two names
 *
 * An empty value removes the ACLs of the resource, or the credential. ACLs apply only to the Kafka port. */
#ifndef HF_ACL_KAFKA_H
#define HF_ACL_KAFKA_H

#include "acl/acl.h"

/* Report whether these plain words, or the text of a user, contain such a rule. */
bool hf_acl_plain_has_kafka(struct hf_slice plain);
bool hf_acl_text_has_kafka(struct hf_slice text);

/* ---- ACLs, with the numbers of Kafka's protocol --------------------------------------------------- */

#define HF_ACL_ANY 1 /* in a filter: any resource type, pattern type or operation */
enum hf_acl_resource { HF_ACL_TOPIC = 2, HF_ACL_GROUP, HF_ACL_CLUSTER, HF_ACL_TRANSACTION };
enum hf_acl_pattern { HF_ACL_MATCH = 2, HF_ACL_LITERAL, HF_ACL_PREFIXED };
enum hf_acl_operation {
    HF_ACL_ALL = 2,
    HF_ACL_READ,
    HF_ACL_WRITE,
    HF_ACL_CREATE,
    HF_ACL_DELETE,
    HF_ACL_ALTER,
    HF_ACL_DESCRIBE,
    HF_ACL_CLUSTER_ACTION,
    HF_ACL_DESCRIBE_CONFIGS,
    HF_ACL_ALTER_CONFIGS,
    HF_ACL_IDEMPOTENT_WRITE,
    HF_ACL_OPERATIONS,
};

/* One allowed operation, or a filter for them. In a filter, a name with a NULL pointer matches all names. */
struct hf_acl_entry {
    int8_t resource, pattern, operation;
    struct hf_slice name;
};
void hf_acl_entry_put(const struct hf_acl_entry *entry, struct hf_buf *out);
struct hf_acl_entry hf_acl_entry_read(struct hf_reader *in); /* the name is borrowed */
bool hf_acl_entry_matches(const struct hf_acl_entry *filter, const struct hf_acl_entry *entry);
/* Appends the rule that adds this entry and returns NULL, or returns the reason why there is none. */
const char *hf_acl_entry_rule(const struct hf_acl_entry *entry, struct hf_buf *out);

/* Visits the user's ACLs, and those that correspond to its key patterns and commands. An entry may be repeated, and is
 * valid only during the callback. */
void hf_acl_entries_visit(const struct hf_acl_user *u, void (*cb)(void *data, const struct hf_acl_entry *entry),
                          void *data);
/* Removes those of these entries that match a filter, and reports each with the first filter that matches. `refusal` is
 * NULL, or the reason why the entry remains. Returns whether the user has changed. */
typedef void hf_acl_deletion_cb(void *data, uint32_t filter, const struct hf_acl_entry *entry, const char *refusal);
bool hf_acl_entries_delete(struct hf_acl_user *u, const struct hf_acl_entry *filters, uint32_t n_filters,
                           hf_acl_deletion_cb *cb, void *data);
/* Reports whether an ACL on the cluster allows the call with this name, such as "DescribeAcls". u may be NULL. */
bool hf_acl_allows_call(const struct hf_acl_user *u, const char *name);

/* ---- SCRAM credentials ---------------------------------------------------------------------------- */

enum hf_scram_hash { HF_SCRAM_SHA_256, HF_SCRAM_SHA_512 };
#define HF_SCRAM_HASHES         2u
#define HF_SCRAM_ITERATIONS_MIN 4096u /* Kafka's limits */
#define HF_SCRAM_ITERATIONS_MAX 16384u
#define HF_SCRAM_SALT_MAX       256u

static inline size_t hf_scram_key_bytes(enum hf_scram_hash hash)
{
    return hash == HF_SCRAM_SHA_256 ? 32 : 64;
}

struct hf_credential {
    uint32_t iterations, salt_len;
    uint8_t salt[HF_SCRAM_SALT_MAX];
    uint8_t keys[2 * 64]; /* the stored key, directly followed by the server key */
    struct hf_slice id;   /* for hf_acl_user_has_hash; borrowed from the user */
};
/* Returns false if the user has no credential for this mechanism. */
bool hf_acl_user_credential(const struct hf_acl_user *u, enum hf_scram_hash hash, struct hf_credential *out);
/* Appends the rule that sets a credential, or with NULL removes it. */
void hf_acl_credential_rule(enum hf_scram_hash hash, const struct hf_credential *credential, struct hf_buf *out);
/* Reports whether the word is such a rule. Its value is empty for a removal. */
bool hf_acl_is_credential_rule(struct hf_slice word, enum hf_scram_hash *hash, struct hf_slice *value);

/* ---- quotas --------------------------------------------------------------------------------------- */

enum hf_acl_quota { HF_QUOTA_PRODUCER, HF_QUOTA_CONSUMER, HF_QUOTA_REQUESTS, HF_QUOTAS };
extern const char *const hf_acl_quota_names[HF_QUOTAS];

/* Returns the user's rates under Kafka's names. 0 = not set. */
void hf_acl_user_quotas(const struct hf_acl_user *u, uint64_t out[HF_QUOTAS]);
/* Appends the plain words that set all of them. Returns false if the two byte rates are set and differ. */
bool hf_acl_quota_rules(const uint64_t quotas[HF_QUOTAS], struct hf_buf *plain);

#endif
