/* kafka_rules.c: parses and formats the rules of kafka.h. */
#include "acl/internal.h"

#include "base/util.h"

#include <inttypes.h>

static const char acl_rule[] = "kafka:", quota_rule[] = "kafka-quota=";
static const char *const credential_rules[HF_SCRAM_HASHES] = {"scram-sha-256=", "scram-sha-512="};
const char *const hf_acl_quota_names[HF_QUOTAS] = {"producer_byte_rate", "consumer_byte_rate", "request_rate"};

#define OF_ANY_NAME (ACL_BIT(ALL) | ACL_BIT(DESCRIBE))
#define OF_SETTINGS (ACL_BIT(DESCRIBE_CONFIGS) | ACL_BIT(ALTER_CONFIGS))
const struct acl_resource acl_resources[HF_ACL_TRANSACTION + 1] = {
    [HF_ACL_TOPIC] = {"topic:", OF_ANY_NAME | OF_SETTINGS | ACL_BIT(READ) | ACL_BIT(WRITE) | ACL_BIT(CREATE) |
                                    ACL_BIT(DELETE) | ACL_BIT(ALTER)},
    [HF_ACL_GROUP] = {"group:", OF_ANY_NAME | OF_SETTINGS | ACL_BIT(READ) | ACL_BIT(DELETE)},
    [HF_ACL_CLUSTER] = {"cluster",
                        ACL_BIT(CREATE) | ACL_BIT(DESCRIBE) | ACL_BIT(DESCRIBE_CONFIGS) | ACL_BIT(IDEMPOTENT_WRITE)},
    [HF_ACL_TRANSACTION] = {"txn:", OF_ANY_NAME | ACL_BIT(WRITE)},
};
static const char *const operations[HF_ACL_OPERATIONS] = {
    "",
    "",
    "all",
    "read",
    "write",
    "create",
    "delete",
    "alter",
    "describe",
    "",
    "describe-configs",
    "alter-configs",
    "idempotent-write",
};

/* Removes this prefix from *text, ignoring case. */
static bool skip(struct hf_slice *text, const char *prefix)
{
    size_t len = strlen(prefix);

    if (text->len < len || !hf_slice_is(hf_slice(text->ptr, len), prefix))
        return false;
    *text = hf_slice(text->ptr + len, text->len - len);
    return true;
}

/* Removes and returns the text before a separator, or all of it. */
static struct hf_slice take(struct hf_slice *text, uint8_t separator)
{
    const uint8_t *end = text->len != 0 ? memchr(text->ptr, separator, text->len) : NULL;
    struct hf_slice part = hf_slice(text->ptr, end != NULL ? (size_t)(end - text->ptr) : text->len);
    size_t used = part.len + (end != NULL);

    *text = hf_slice(text->ptr + used, text->len - used);
    return part;
}

static void put_hex(struct hf_buf *out, const uint8_t *bytes, size_t n)
{
    hf_format_hex((char *)hf_buf_reserve(out, 2 * n + 1), bytes, n);
    out->len += 2 * n;
}

/* ---- ACLs ---------------------------------------------------------------------------------------- */

static void put_rule(const struct hf_acl_entry *e, unsigned bits, struct hf_buf *out)
{
    const char *separator = "=";

    hf_buf_printf(out, "%s%s", acl_rule, acl_resources[e->resource].prefix);
    if (e->resource != HF_ACL_CLUSTER && !acl_is_wildcard(e)) {
        for (const uint8_t *c = e->name.ptr; c < e->name.ptr + e->name.len; c++) {
            if (*c <= ' ' || *c > '~' || strchr("%*=", *c) != NULL)
                hf_buf_printf(out, "%%%02X", *c);
            else
                hf_buf_put_u8(out, *c);
        }
    }
    if (e->pattern == HF_ACL_PREFIXED || acl_is_wildcard(e))
        hf_buf_put_u8(out, '*');
    for (unsigned operation = HF_ACL_ALL; operation < HF_ACL_OPERATIONS; operation++) {
        if (bits >> operation & 1) {
            hf_buf_printf(out, "%s%s", separator, operations[operation]);
            separator = ",";
        }
    }
}

const char *hf_acl_entry_rule(const struct hf_acl_entry *e, struct hf_buf *out)
{
    if (e->resource < HF_ACL_TOPIC || e->resource > HF_ACL_TRANSACTION)
        return "The resource must be a topic, a group, a transactional id or the cluster.";
    if (e->pattern != HF_ACL_LITERAL && e->pattern != HF_ACL_PREFIXED)
        return "The pattern type must be LITERAL or PREFIXED.";
    if (e->name.len == 0)
        return "The name of the resource is empty.";
    if (e->resource == HF_ACL_CLUSTER &&
        (e->pattern != HF_ACL_LITERAL || !hf_slice_eq(e->name, hf_slice_str(ACL_CLUSTER_NAME))))
        return "The cluster must have the literal name " ACL_CLUSTER_NAME ".";
    if (e->operation < 0 || e->operation >= HF_ACL_OPERATIONS ||
        !(acl_resources[e->resource].operations >> e->operation & 1))
        return e->resource != HF_ACL_CLUSTER
                   ? "The operation does not apply to this type of resource."
                   : "Only CREATE, DESCRIBE, DESCRIBE_CONFIGS and IDEMPOTENT_WRITE can be allowed on the cluster. "
                     "Administrators also control keys and tables, so create them with ACL SETUSER.";
    put_rule(e, 1u << e->operation, out);
    return NULL;
}

struct hf_acl_entry acl_entry_of(const struct acl_text *t)
{
    return (struct hf_acl_entry){(int8_t)t->ptr[0], (int8_t)t->ptr[1], 0, hf_slice(t->ptr + 2, t->len - 2)};
}

/* Appends the form that acl_entry_of reads. */
static bool parse_resource(struct hf_slice text, struct hf_buf *out)
{
    uint8_t resource = HF_ACL_TOPIC, c = 0;
    bool is_prefix;

    while (resource <= HF_ACL_TRANSACTION && !skip(&text, acl_resources[resource].prefix))
        resource++;
    if (resource > HF_ACL_TRANSACTION || (text.len == 0) != (resource == HF_ACL_CLUSTER))
        return false;
    if (resource == HF_ACL_CLUSTER)
        text = hf_slice_str(ACL_CLUSTER_NAME);
    is_prefix = text.len > 1 && text.ptr[text.len - 1] == '*';
    text.len -= is_prefix;
    hf_buf_put_u8(out, resource);
    hf_buf_put_u8(out, is_prefix ? HF_ACL_PREFIXED : HF_ACL_LITERAL);
    for (size_t i = 0; i < text.len; i++) {
        c = text.ptr[i];
        if (c <= ' ' || (c == '*' && (is_prefix || text.len > 1)))
            return false;
        if (c == '%') {
            if (text.len - i < 3 || !hf_parse_hex(hf_slice(text.ptr + i + 1, 2), &c))
                return false;
            i += 2;
        }
        hf_buf_put_u8(out, c);
    }
    /* In Kafka the literal name "*" is the wildcard, which an escaped star must not become. */
    return is_prefix || text.len != 3 || out->len != 3 || c != '*';
}

static bool parse_operations(struct hf_slice text, unsigned valid, unsigned *bits)
{
    for (*bits = 0; text.len != 0;) {
        struct hf_slice name = take(&text, ',');
        unsigned i = 0;

        while (i < HF_ACL_OPERATIONS && !(valid >> i & 1 && hf_slice_is(name, operations[i])))
            i++;
        if (i == HF_ACL_OPERATIONS)
            return false;
        *bits |= 1u << i;
    }
    return true;
}

static enum acl_problem change_acls(struct acl_list *acls, struct hf_slice text)
{
    enum acl_problem problem = ACL_FINE;
    struct hf_buf resource = {0};
    struct acl_text *known;
    unsigned bits;

    if (memchr(text.ptr, '=', text.len) == NULL || !parse_resource(take(&text, '='), &resource) ||
        !parse_operations(text, acl_resources[resource.data[0]].operations, &bits)) {
        hf_buf_free(&resource);
        return ACL_BAD_KAFKA_ACL;
    }
    known = acl_list_find(acls, hf_buf_slice(&resource));
    if (known != NULL && bits == 0)
        acl_list_remove(acls, known);
    else if (known != NULL)
        known->operations |= (uint16_t)bits;
    else if (bits != 0 && acl_list_add(acls, hf_buf_slice(&resource), 0))
        acls->at[acls->n - 1].operations = (uint16_t)bits;
    else if (bits != 0)
        problem = ACL_TOO_MANY;
    hf_buf_free(&resource);
    return problem;
}

static void put_acl(const struct acl_text *t, struct hf_buf *out)
{
    struct hf_acl_entry e = acl_entry_of(t);

    put_rule(&e, t->operations, out);
}

/* ---- credentials --------------------------------------------------------------------------------- */

bool hf_acl_is_credential_rule(struct hf_slice word, enum hf_scram_hash *hash, struct hf_slice *value)
{
    *value = word;
    *hash = skip(value, credential_rules[HF_SCRAM_SHA_256]) ? HF_SCRAM_SHA_256 : HF_SCRAM_SHA_512;
    return *hash == HF_SCRAM_SHA_256 || skip(value, credential_rules[HF_SCRAM_SHA_512]);
}

static bool parse_credential(enum hf_scram_hash hash, struct hf_slice text, struct hf_credential *out)
{
    struct hf_slice number = take(&text, ':'), salt = take(&text, ':');
    int64_t iterations;

    if (!hf_parse_int64(number, &iterations) || iterations < HF_SCRAM_ITERATIONS_MIN ||
        iterations > HF_SCRAM_ITERATIONS_MAX || salt.len == 0 || salt.len > 2 * sizeof out->salt ||
        text.len != 4 * hf_scram_key_bytes(hash))
        return false;
    *out = (struct hf_credential){.iterations = (uint32_t)iterations, .salt_len = (uint32_t)salt.len / 2};
    return hf_parse_hex(salt, out->salt) && hf_parse_hex(text, out->keys);
}

void hf_acl_credential_rule(enum hf_scram_hash hash, const struct hf_credential *c, struct hf_buf *out)
{
    hf_buf_printf(out, "%s", credential_rules[hash]);
    if (c == NULL)
        return;
    hf_buf_printf(out, "%" PRIu32 ":", c->iterations);
    put_hex(out, c->salt, c->salt_len);
    hf_buf_put_u8(out, ':');
    put_hex(out, c->keys, 2 * hf_scram_key_bytes(hash));
}

bool hf_acl_user_credential(const struct hf_acl_user *u, enum hf_scram_hash hash, struct hf_credential *out)
{
    struct hf_slice rule = hf_buf_slice(&u->credentials[hash]), value = rule;

    if (!skip(&value, credential_rules[hash]) || !parse_credential(hash, value, out))
        return false;
    out->id = rule;
    return true;
}

static enum acl_problem change_credential(struct hf_acl_user *u, enum hf_scram_hash hash, struct hf_slice value)
{
    struct hf_credential c;

    u->credentials[hash].len = 0;
    if (value.len == 0)
        return ACL_FINE;
    if (!parse_credential(hash, value, &c))
        return ACL_BAD_CREDENTIAL;
    hf_acl_credential_rule(hash, &c, &u->credentials[hash]);
    u->is_without_password = false;
    return ACL_FINE;
}

/* ---- quotas -------------------------------------------------------------------------------------- */

void hf_acl_user_quotas(const struct hf_acl_user *u, uint64_t out[HF_QUOTAS])
{
    for (unsigned i = HF_QUOTA_PRODUCER; i <= HF_QUOTA_CONSUMER; i++)
        out[i] = u->quota_name == NULL || u->quota_name == hf_acl_quota_names[i] ? u->rates.bytes : 0;
    out[HF_QUOTA_REQUESTS] = u->rates.requests;
}

bool hf_acl_quota_rules(const uint64_t quotas[HF_QUOTAS], struct hf_buf *plain)
{
    uint64_t in = quotas[HF_QUOTA_PRODUCER], out = quotas[HF_QUOTA_CONSUMER];
    struct hf_buf text = {0};

    hf_buf_printf(&text, "request-rate=%" PRIu64 " byte-rate=%" PRIu64, quotas[HF_QUOTA_REQUESTS], in != 0 ? in : out);
    if (in != out)
        hf_buf_printf(&text, " %s%s", quota_rule, hf_acl_quota_names[in != 0 ? HF_QUOTA_PRODUCER : HF_QUOTA_CONSUMER]);
    for (struct hf_slice left = hf_buf_slice(&text), word; acl_next_word(&left, &word);)
        hf_buf_put_slice(plain, word);
    hf_buf_free(&text);
    return in == out || in == 0 || out == 0;
}

static enum acl_problem change_quota_name(struct hf_acl_user *u, struct hf_slice name)
{
    for (unsigned i = HF_QUOTA_PRODUCER; i <= HF_QUOTA_CONSUMER; i++) {
        if (hf_slice_is(name, hf_acl_quota_names[i])) {
            u->quota_name = u->rates.bytes != 0 ? hf_acl_quota_names[i] : NULL;
            return ACL_FINE;
        }
    }
    return ACL_SYNTAX;
}

/* ---- all rules ----------------------------------------------------------------------------------- */

bool acl_is_kafka_rule(struct hf_slice word)
{
    enum hf_scram_hash hash;
    struct hf_slice value;

    return hf_acl_is_credential_rule(word, &hash, &value) || skip(&word, acl_rule) || skip(&word, quota_rule);
}

enum acl_problem acl_kafka_apply(struct hf_acl_user *u, struct hf_slice word)
{
    enum hf_scram_hash hash;
    struct hf_slice value;

    if (hf_acl_is_credential_rule(word, &hash, &value))
        return change_credential(u, hash, value);
    if (skip(&word, acl_rule))
        return change_acls(&u->kafka_acls, word);
    return skip(&word, quota_rule) ? change_quota_name(u, word) : ACL_SYNTAX;
}

enum acl_problem acl_kafka_plain(struct hf_slice word, struct hf_buf *out)
{
    struct hf_acl_user *u = hf_acl_user_new();
    enum acl_problem problem = acl_kafka_apply(u, word);

    hf_acl_user_free(u);
    hf_buf_put(out, word.ptr, word.len);
    return problem;
}

void acl_put_kafka_rules(const struct hf_acl_user *u, struct hf_buf *out)
{
    if (u->quota_name != NULL)
        hf_buf_printf(out, "%s%s ", quota_rule, u->quota_name);
    for (const struct hf_buf *rule = u->credentials; rule < u->credentials + HF_SCRAM_HASHES; rule++)
        if (rule->len != 0)
            hf_buf_printf(out, "%.*s ", (int)rule->len, (const char *)rule->data);
    for (uint32_t i = 0; i < u->kafka_acls.n; i++) {
        put_acl(&u->kafka_acls.at[i], out);
        hf_buf_put_u8(out, ' ');
    }
}

bool hf_acl_plain_has_kafka(struct hf_slice plain)
{
    for (struct hf_reader in = hf_reader(plain); hf_reader_left(&in) != 0 && !in.failed;)
        if (acl_is_kafka_rule(hf_read_slice(&in)))
            return true;
    return false;
}

bool hf_acl_text_has_kafka(struct hf_slice text)
{
    for (struct hf_slice word; acl_next_word(&text, &word);)
        if (acl_is_kafka_rule(word))
            return true;
    return false;
}
