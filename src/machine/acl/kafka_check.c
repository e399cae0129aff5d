/* kafka_check.c: what Kafka's ACLs allow. They are consulted only for the commands of the Kafka port. */
#include "acl/internal.h"

/* The operations of which a command needs one, as in Kafka. A row names an internal command, the public one that it
 * stands for, or a call of the protocol. An ACL on the cluster allows the command for all names. */
static const struct need {
    const char *command;
    enum hf_acl_resource resource;
    enum hf_acl_operation operation;
} needs[] = {
    {"hf.produce", HF_ACL_TOPIC, HF_ACL_WRITE},
    {"hf.produce", HF_ACL_TRANSACTION, HF_ACL_WRITE},
    {"_producer-init", HF_ACL_TOPIC, HF_ACL_WRITE},
    {"_producer-init", HF_ACL_CLUSTER, HF_ACL_IDEMPOTENT_WRITE},
    {"hf.fetch", HF_ACL_TOPIC, HF_ACL_READ},
    {"_partition-producers", HF_ACL_TOPIC, HF_ACL_READ},
    {"_partition-sizes", HF_ACL_CLUSTER, HF_ACL_DESCRIBE},
    {"_broker-settings", HF_ACL_CLUSTER, HF_ACL_DESCRIBE_CONFIGS},
    {"_topic-ensure", HF_ACL_TOPIC, HF_ACL_CREATE},
    {"_topic-ensure", HF_ACL_CLUSTER, HF_ACL_CREATE},
    {"hf.topic|create", HF_ACL_TOPIC, HF_ACL_CREATE},
    {"hf.topic|create", HF_ACL_CLUSTER, HF_ACL_CREATE},
    {"_topic-grow", HF_ACL_TOPIC, HF_ACL_ALTER},
    {"_topic-alter", HF_ACL_TOPIC, HF_ACL_ALTER_CONFIGS},
    {"hf.topic|describe", HF_ACL_TOPIC, HF_ACL_DESCRIBE_CONFIGS},
    {"hf.topic|delete", HF_ACL_TOPIC, HF_ACL_DELETE},
    {"hf.topic|trim", HF_ACL_TOPIC, HF_ACL_DELETE},
    {"hf.group|commit", HF_ACL_GROUP, HF_ACL_READ},
    {"hf.group|commit", HF_ACL_TOPIC, HF_ACL_READ},
    {"hf.group|commit", HF_ACL_TRANSACTION, HF_ACL_WRITE},
    {"hf.group|offsets", HF_ACL_GROUP, HF_ACL_DESCRIBE},
    {"hf.group|describe", HF_ACL_GROUP, HF_ACL_DESCRIBE},
    {"_group-settings", HF_ACL_GROUP, HF_ACL_DESCRIBE_CONFIGS},
    {"_group-alter", HF_ACL_GROUP, HF_ACL_ALTER_CONFIGS},
    {"hf.group|list", HF_ACL_GROUP, HF_ACL_DESCRIBE},
    {"hf.group|list", HF_ACL_CLUSTER, HF_ACL_DESCRIBE},
    {"hf.group|delete", HF_ACL_GROUP, HF_ACL_DELETE},
    {"hf.group|delete", HF_ACL_TOPIC, HF_ACL_READ},
    {"DescribeAcls", HF_ACL_CLUSTER, HF_ACL_DESCRIBE},
    {"DescribeUserScramCredentials", HF_ACL_CLUSTER, HF_ACL_DESCRIBE},
    {"DescribeClientQuotas", HF_ACL_CLUSTER, HF_ACL_DESCRIBE_CONFIGS},
    {"DescribeConfigs", HF_ACL_CLUSTER, HF_ACL_DESCRIBE_CONFIGS},
    {0},
};

static unsigned bits_that_allow(enum hf_acl_operation operation)
{
    unsigned bits = ACL_BIT(ALL) | 1u << operation;

    if (operation == HF_ACL_DESCRIBE)
        return bits | ACL_BIT(READ) | ACL_BIT(WRITE) | ACL_BIT(DELETE) | ACL_BIT(ALTER);
    return operation == HF_ACL_DESCRIBE_CONFIGS ? bits | ACL_BIT(ALTER_CONFIGS) : bits;
}

/* key NULL: any name. */
static bool has(const struct hf_acl_user *u, enum hf_acl_resource resource, enum hf_acl_operation operation,
                const struct hf_slice *key)
{
    struct hf_acl_entry filter = {(int8_t)resource, HF_ACL_MATCH, HF_ACL_ANY, {0}};
    struct hf_slice prefix = hf_slice_str(acl_resources[resource].prefix);
    unsigned bits = bits_that_allow(operation);

    if (key != NULL && resource != HF_ACL_CLUSTER) {
        if (!hf_has_prefix(*key, prefix))
            return false;
        filter.name = hf_slice(key->ptr + prefix.len, key->len - prefix.len);
    }
    for (const struct acl_text *t = u->kafka_acls.at; t < u->kafka_acls.at + u->kafka_acls.n; t++) {
        struct hf_acl_entry entry = acl_entry_of(t);

        if (t->operations & bits && hf_acl_entry_matches(&filter, &entry))
            return true;
    }
    return false;
}

static const struct need *find(const struct need *from, const char *command)
{
    while (from->command != NULL && strcmp(from->command, command) != 0)
        from++;
    return from->command != NULL ? from : NULL;
}

static bool has_needed(const struct hf_acl_user *u, const char *command, const struct hf_slice *key)
{
    for (const struct need *need = find(needs, command); need != NULL; need = find(need + 1, command))
        if (has(u, need->resource, need->operation, key))
            return true;
    return false;
}

bool acl_kafka_allows(const struct hf_acl_user *u, const struct hf_command *command, const struct hf_slice *key,
                      unsigned access)
{
    if (u == NULL || u->kafka_acls.n == 0)
        return false;
    if (key != NULL && access == 0 &&
        (has(u, HF_ACL_TOPIC, HF_ACL_DESCRIBE, key) || has(u, HF_ACL_GROUP, HF_ACL_DESCRIBE, key) ||
         has(u, HF_ACL_TRANSACTION, HF_ACL_DESCRIBE, key)))
        return true;
    if (command->stands_for != NULL && find(needs, command->name) == NULL)
        return has_needed(u, command->stands_for, key);
    return has_needed(u, command->name, key);
}

bool hf_acl_allows_call(const struct hf_acl_user *u, const char *name)
{
    return u != NULL && u->kafka_acls.n != 0 && has_needed(u, name, NULL);
}
