/* user_quotas.c: DescribeClientQuotas and AlterClientQuotas, for the rates of single users. */
#include "kafka/users.h"

enum { MATCH_EXACT, MATCH_DEFAULT, MATCH_SPECIFIED };

/* A part of an entity or of a filter. */
struct component {
    struct hf_slice type, name;
    int8_t match;
};
#define TYPE HF_KAFKA_FIELD(struct component, type, HF_V_ALL)
#define NAME HF_KAFKA_FIELD(struct component, name, HF_V_ALL, .nullable = HF_V_ALL)
HF_KAFKA_SCHEMA(entity_schema, struct component, TYPE, NAME);
HF_KAFKA_SCHEMA(component_schema, struct component, TYPE, HF_KAFKA_FIELD(struct component, match, HF_V_ALL), NAME);

struct value {
    struct hf_slice key;
    int64_t bits; /* of a double */
    bool removes;
};
#define VALUE_FIELDS HF_KAFKA_FIELD(struct value, key, HF_V_ALL), HF_KAFKA_FIELD(struct value, bits, HF_V_ALL)
HF_KAFKA_SCHEMA(value_schema, struct value, VALUE_FIELDS);
HF_KAFKA_SCHEMA(change_schema, struct value, VALUE_FIELDS, HF_KAFKA_FIELD(struct value, removes, HF_V_ALL));

struct entry {
    int16_t error;
    struct hf_slice message;
    HF_KAFKA_ARRAY_OF(struct component) entity;
    HF_KAFKA_ARRAY_OF(struct value) values;
};
#define ENTITY          HF_KAFKA_ARRAY(struct entry, entity, HF_V_ALL, entity_schema)
#define ERROR_FIELDS(S) HF_KAFKA_FIELD(S, error, HF_V_ALL), HF_KAFKA_FIELD(S, message, HF_V_ALL, .nullable = HF_V_ALL)
HF_KAFKA_SCHEMA(described_schema, struct entry, ENTITY, HF_KAFKA_ARRAY(struct entry, values, HF_V_ALL, value_schema));
HF_KAFKA_SCHEMA(wanted_schema, struct entry, ENTITY, HF_KAFKA_ARRAY(struct entry, values, HF_V_ALL, change_schema));
HF_KAFKA_SCHEMA(altered_schema, struct entry, ERROR_FIELDS(struct entry), ENTITY);

struct message {
    int32_t throttle_ms;
    int16_t error;
    bool is_strict, only_validates;
    struct hf_slice message;
    HF_KAFKA_ARRAY_OF(struct component) components;
    HF_KAFKA_ARRAY_OF(struct entry) entries;
};
HF_KAFKA_SCHEMA(describe_request_schema, struct message,
                HF_KAFKA_ARRAY(struct message, components, HF_V_ALL, component_schema),
                HF_KAFKA_FIELD(struct message, is_strict, HF_V_ALL));
HF_KAFKA_SCHEMA(describe_response_schema, struct message,
                HF_KAFKA_FIELD(struct message, throttle_ms, HF_V_ALL), ERROR_FIELDS(struct message),
                HF_KAFKA_ARRAY(struct message, entries, HF_V_ALL, described_schema, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(alter_request_schema, struct message,
                HF_KAFKA_ARRAY(struct message, entries, HF_V_ALL, wanted_schema),
                HF_KAFKA_FIELD(struct message, only_validates, HF_V_ALL));
HF_KAFKA_SCHEMA(alter_response_schema, struct message,
                HF_KAFKA_FIELD(struct message, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct message, entries, HF_V_ALL, altered_schema));

static bool is(struct hf_slice text, const char *word)
{
    return hf_slice_eq(text, hf_slice_str(word));
}

/* ---- DescribeClientQuotas ------------------------------------------------------------------------- */

static bool matches(const struct message *request, struct hf_slice user)
{
    const struct component *c = request->components.at;

    if (request->components.n != 1)
        return request->components.n == 0 && !request->is_strict;
    return is(c->type, "user") &&
           (c->match == MATCH_SPECIFIED || (c->match == MATCH_EXACT && hf_slice_eq(c->name, user)));
}

static void describe_user(struct hf_kafka_call *call, const struct user_line *line, struct entry *entry)
{
    struct hf_acl_user *u = hf_acl_user_parse(line->text);
    uint64_t quotas[HF_QUOTAS];

    hf_acl_user_quotas(u, quotas);
    hf_acl_user_free(u);
    HF_KAFKA_MAKE(call, entry->entity, 1, entity_schema);
    entry->entity.at->type = hf_slice_str("user");
    entry->entity.at->name = line->name;
    HF_KAFKA_MAKE(call, entry->values, HF_QUOTAS, value_schema);
    entry->values.n = 0;
    for (unsigned i = 0; i < HF_QUOTAS; i++) {
        struct value *value = &entry->values.at[entry->values.n];
        double rate = (double)quotas[i];

        value->key = hf_slice_str(hf_acl_quota_names[i]);
        memcpy(&value->bits, &rate, sizeof rate);
        entry->values.n += quotas[i] != 0;
    }
}

static void list_quotas(struct hf_kafka_call *call)
{
    const struct user_list *users = call->data;
    struct message *response = call->response;

    HF_KAFKA_MAKE(call, response->entries, users->n, described_schema);
    response->entries.n = 0;
    for (uint32_t i = 0; i < users->n; i++) {
        struct entry *entry = &response->entries.at[response->entries.n];

        if (!matches(call->request, users->at[i].name))
            continue;
        describe_user(call, &users->at[i], entry);
        response->entries.n += entry->values.n != 0;
    }
}

static void start_describe(struct hf_kafka_call *call)
{
    const struct message *request = call->request;

    for (uint32_t i = 0; i < request->components.n; i++) {
        const struct component *c = &request->components.at[i];

        if (!is(c->type, "user") && !is(c->type, "client-id") && !is(c->type, "ip")) {
            hf_kafka_fail(call, HF_KAFKA_UNSUPPORTED_VERSION, "The entity type must be user, client-id or ip.");
            return;
        }
        if (c->match < MATCH_EXACT || c->match > MATCH_SPECIFIED || (c->match == MATCH_EXACT && c->name.ptr == NULL) ||
            hf_kafka_is_repeated(call, c->type, 0)) {
            hf_kafka_fail(call, HF_KAFKA_INVALID_REQUEST,
                          "The filter repeats an entity type, or has an invalid match.");
            return;
        }
    }
    users_read(call, list_quotas, hf_kafka_respond);
}

static void fail_describe(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    *(struct message *)call->response = (struct message){.error = error, .message = message};
}

/* ---- AlterClientQuotas ---------------------------------------------------------------------------- */

static void fill(struct hf_kafka_call *call)
{
    const struct message *request = call->request;
    const struct user_edits *edits = call->data;
    struct message *response = call->response;

    HF_KAFKA_MAKE(call, response->entries, edits->n, altered_schema);
    for (uint32_t i = 0; i < edits->n; i++) {
        response->entries.at[i] = request->entries.at[i];
        response->entries.at[i].error = edits->at[i].error;
        response->entries.at[i].message = edits->at[i].message;
    }
}

static const char *check_entity(struct hf_kafka_call *call, const struct entry *entry)
{
    const struct component *c = entry->entity.at;

    if (entry->entity.n != 1 || !is(c->type, "user") || c->name.ptr == NULL)
        return "A quota applies to one named user. There are none for client ids or addresses, and no default.";
    return hf_kafka_is_repeated(call, c->name, 0) ? "The request names the user twice." : users_check_name(c->name);
}

static const char *take_value(const struct value *value, uint64_t quotas[HF_QUOTAS])
{
    unsigned i = 0;
    double rate;

    while (i < HF_QUOTAS && !is(value->key, hf_acl_quota_names[i]))
        i++;
    if (i == HF_QUOTAS) /* a quota that cannot be set is already absent */
        return value->removes ? NULL
                              : "The supported quotas are producer_byte_rate, consumer_byte_rate and request_rate.";
    if (quotas[i] != HF_EDIT_UNCHANGED)
        return "The request changes a quota twice.";
    memcpy(&rate, &value->bits, sizeof rate);
    if (!value->removes && !(rate >= 1 && rate <= (double)HF_ACL_RATE_MAX && (double)(uint64_t)rate >= rate))
        return "A quota must be a whole number from 1 to 10^12.";
    quotas[i] = value->removes ? 0 : (uint64_t)rate;
    return NULL;
}

static struct user_edits *prepare(struct hf_kafka_call *call)
{
    const struct message *request = call->request;

    return users_prepare(call, request->only_validates ? "validate" : "quotas", request->entries.n, fill);
}

static void start_alter(struct hf_kafka_call *call)
{
    const struct message *request = call->request;
    struct user_edits *edits = prepare(call);

    for (uint32_t i = 0; i < edits->n && i < USERS_EDITS_MAX; i++) {
        uint64_t quotas[HF_QUOTAS] = {HF_EDIT_UNCHANGED, HF_EDIT_UNCHANGED, HF_EDIT_UNCHANGED};
        const struct entry *entry = &request->entries.at[i];
        uint8_t *data = hf_kafka_alloc(call, 1, sizeof quotas);
        struct user_edit *edit = &edits->at[i];

        users_refuse(edit, HF_KAFKA_INVALID_REQUEST, check_entity(call, entry));
        for (uint32_t k = 0; k < entry->values.n; k++)
            users_refuse(edit, HF_KAFKA_INVALID_REQUEST, take_value(&entry->values.at[k], quotas));
        for (size_t k = 0; k < HF_QUOTAS; k++)
            hf_store_u64(data + k * sizeof *quotas, quotas[k]);
        if (edit->error == HF_KAFKA_NONE)
            *edit = (struct user_edit){entry->entity.at->name, .data = hf_slice(data, sizeof quotas)};
    }
    users_submit(call);
}

static void fail_alter(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    if (call->data == NULL)
        (void)prepare(call);
    users_fail(call, error, message);
}

const struct hf_kafka_api hf_kafka_user_quota_apis[] = {
    {"DescribeClientQuotas", 48, 0, 1, 1, &describe_request_schema, &describe_response_schema, HF_KAFKA_REPEATABLE,
     USERS_ERRORS, start_describe, fail_describe},
    {"AlterClientQuotas", 49, 0, 1, 1, &alter_request_schema, &alter_response_schema, 0, USERS_ERRORS, start_alter,
     fail_alter},
    {0},
};
