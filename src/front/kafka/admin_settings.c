/* admin_settings.c: DescribeConfigs, IncrementalAlterConfigs and AlterConfigs. Each has a chain of plans, one
 * for each type of resource. The settings of any broker are those of the cluster. */
#include "kafka/admin.h"

#include "topic/topic.h"

/* ---- DescribeConfigs ------------------------------------------------------------------------------ */

HF_KAFKA_SCHEMA(resource_schema, struct admin_target,
                ADMIN_TARGET(resource, HF_V_ALL),
                ADMIN_TARGET(name, HF_V_ALL),
                HF_KAFKA_LIST(struct admin_target, keys, HF_V_ALL, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(describe_request_schema, struct admin_message,
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, resource_schema),
                ADMIN_MESSAGE(wants_synonyms, HF_V_FROM(1)),
                ADMIN_MESSAGE(wants_help, HF_V_FROM(3)));

HF_KAFKA_SCHEMA(synonym_schema, struct admin_setting,
                ADMIN_SETTING(name, HF_V_ALL),
                ADMIN_SETTING(value, HF_V_ALL, .nullable = HF_V_ALL),
                ADMIN_SETTING(source, HF_V_ALL));
HF_KAFKA_SCHEMA(setting_schema, struct admin_setting,
                ADMIN_SETTING(name, HF_V_ALL),
                ADMIN_SETTING(value, HF_V_ALL, .nullable = HF_V_ALL),
                ADMIN_SETTING(is_read_only, HF_V_ALL),
                ADMIN_SETTING(is_default, HF_V(0, 0)),
                ADMIN_SETTING(source, HF_V_FROM(1)),
                ADMIN_SETTING(is_sensitive, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_setting, synonyms, HF_V_FROM(1), synonym_schema),
                ADMIN_SETTING(type, HF_V_FROM(3)),
                ADMIN_SETTING(help, HF_V_FROM(3), .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(described_schema, struct admin_target,
                ADMIN_TARGET(error, HF_V_ALL),
                ADMIN_TARGET(message, HF_V_ALL, .nullable = HF_V_ALL),
                ADMIN_TARGET(resource, HF_V_ALL),
                ADMIN_TARGET(name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_target, settings, HF_V_ALL, setting_schema));
HF_KAFKA_SCHEMA(describe_response_schema, struct admin_message,
                ADMIN_MESSAGE(throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, described_schema));

static bool is_wanted(const struct admin_target *wanted, struct hf_slice name)
{
    for (uint32_t i = 0; i < wanted->keys.n; i++)
        if (hf_slice_eq(wanted->keys.at[i], name))
            return true;
    return wanted->keys.n == 0;
}

static void keep_wanted(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    const struct admin_message *request = call->request;
    uint32_t n = 0;

    for (uint32_t i = 0; i < result->settings.n; i++) {
        struct admin_setting *s = &result->settings.at[n];

        *s = result->settings.at[i];
        n += is_wanted(wanted, s->name);
        if (!request->wants_help)
            s->help = hf_slice(NULL, 0);
        if (s->synonyms.n == 0) {
            s->synonyms.at = s;
            s->synonyms.n = 1;
        }
        if (!request->wants_synonyms)
            s->synonyms.n = 0;
    }
    result->settings.n = n;
}

static void read_described(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    (void)hf_kafka_read_array(call);
    result->error = (int16_t)hf_kafka_read_int(call);
    admin_read_settings(call, result);
    if (wanted->resource == ADMIN_BROKER)
        admin_describe_broker(call, result);
    keep_wanted(call, wanted, result);
}

static const struct admin_plan describe_groups = {"_group-settings",      "hf.group|describe",
                                                  .only_reads = true,     .put = admin_put_name,
                                                  .read = read_described, .resource = ADMIN_GROUP};
static const struct admin_plan describe_brokers = {
    "_broker-settings",    "config|get",           .only_reads = true,       .check = admin_check_broker,
    .put = admin_put_name, .read = read_described, .resource = ADMIN_BROKER, .next = &describe_groups};
static const struct admin_plan describe_topics = {
    "_topic-settings",     "hf.topic|describe",    .only_reads = true,      .allows_repeats = true,
    .put = admin_put_name, .read = read_described, .resource = ADMIN_TOPIC, .next = &describe_brokers};

static void start_describe(struct hf_kafka_call *call)
{
    admin_start(call, &describe_topics);
}

/* ---- IncrementalAlterConfigs and AlterConfigs ----------------------------------------------------- */

HF_KAFKA_SCHEMA(change_schema, struct admin_setting,
                ADMIN_SETTING(name, HF_V_ALL),
                ADMIN_SETTING(operation, HF_V_ALL),
                ADMIN_SETTING(value, HF_V_ALL, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(changes_schema, struct admin_target,
                ADMIN_TARGET(resource, HF_V_ALL),
                ADMIN_TARGET(name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_target, settings, HF_V_ALL, change_schema));
HF_KAFKA_SCHEMA(alter_request_schema, struct admin_message,
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, changes_schema),
                ADMIN_MESSAGE(only_validates, HF_V_ALL));

HF_KAFKA_SCHEMA(value_schema, struct admin_setting,
                ADMIN_SETTING(name, HF_V_ALL),
                ADMIN_SETTING(value, HF_V_ALL, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(values_schema, struct admin_target,
                ADMIN_TARGET(resource, HF_V_ALL),
                ADMIN_TARGET(name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_target, settings, HF_V_ALL, value_schema));
HF_KAFKA_SCHEMA(replace_request_schema, struct admin_message,
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, values_schema),
                ADMIN_MESSAGE(only_validates, HF_V_ALL));

HF_KAFKA_SCHEMA(altered_schema, struct admin_target,
                ADMIN_TARGET(error, HF_V_ALL),
                ADMIN_TARGET(message, HF_V_ALL, .nullable = HF_V_ALL),
                ADMIN_TARGET(resource, HF_V_ALL),
                ADMIN_TARGET(name, HF_V_ALL));
HF_KAFKA_SCHEMA(alter_response_schema, struct admin_message,
                ADMIN_MESSAGE(throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, altered_schema));

static void check_changes(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    (void)call;
    for (const struct admin_setting *s = wanted->settings.at; s < wanted->settings.at + wanted->settings.n; s++) {
        if (s->operation < HF_SETTING_SET || s->operation > HF_SETTING_SUBTRACT)
            admin_refuse(result, HF_KAFKA_INVALID_REQUEST, "The operation on a setting is unknown.");
        else if (s->operation != HF_SETTING_DELETE && s->value.ptr == NULL)
            admin_refuse(result, HF_KAFKA_INVALID_REQUEST, "The value of a setting cannot be null.");
    }
}

/* The value of an unknown setting may be a password, so it must not reach the log. */
static void check_broker_changes(struct hf_kafka_call *call, const struct admin_target *wanted,
                                 struct admin_target *result)
{
    admin_check_broker(call, wanted, result);
    check_changes(call, wanted, result);
    for (uint32_t i = 0; i < wanted->settings.n && result->is_open; i++) {
        struct hf_slice name = wanted->settings.at[i].name;
        int64_t unit;

        if (wanted->settings.at[i].operation == HF_SETTING_DELETE || hf_default_find(name, &unit) != NULL)
            continue;
        admin_refuse(result, HF_KAFKA_INVALID_CONFIG, "");
        result->message = hf_kafka_printf(call, "The broker setting '%.*s' is unknown or read-only.",
                                          hf_topic_name_is_valid(name) ? (int)name.len : 0, (const char *)name.ptr);
    }
}

static void put_change(struct hf_kafka_call *call, int8_t operation, struct hf_slice name, struct hf_slice value)
{
    hf_kafka_word_int(call, operation);
    hf_kafka_word(call, name);
    hf_kafka_word(call, value.ptr != NULL ? value : hf_slice_str(""));
}

static void put_settings(struct hf_kafka_call *call, const struct admin_target *wanted, bool resets_all)
{
    hf_kafka_word(call, wanted->name);
    hf_kafka_word_int(call, wanted->settings.n + resets_all);
    if (resets_all)
        put_change(call, HF_SETTING_DELETE, hf_slice_str("*"), hf_slice(NULL, 0));
    for (const struct admin_setting *s = wanted->settings.at; s < wanted->settings.at + wanted->settings.n; s++)
        put_change(call, s->operation, s->name, s->operation != HF_SETTING_DELETE ? s->value : hf_slice(NULL, 0));
}

static void put_changes(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    put_settings(call, wanted, false);
}

/* AlterConfigs resets the settings that it does not name. kafkajs and kafka-python have no other. A request for one
 * broker must not reset those of the whole cluster. */
static void put_replacement(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    put_settings(call, wanted, wanted->resource != ADMIN_BROKER || wanted->name.len == 0);
}

#define ALTERS(resource_, check_, put_)                                                                                \
    .can_validate = true, .check = (check_), .put = (put_), .read = admin_read_error, .resource = (resource_)

static const struct admin_plan alter_groups = {"_group-alter", "config|set",
                                               ALTERS(ADMIN_GROUP, admin_check_group, admin_put_group_changes)};
static const struct admin_plan alter_brokers = {
    "_broker-alter", "config|set", ALTERS(ADMIN_BROKER, check_broker_changes, put_changes), .next = &alter_groups};
static const struct admin_plan alter_topics = {"_topic-alter", "hf.topic|alter",
                                               ALTERS(ADMIN_TOPIC, check_changes, put_changes), .next = &alter_brokers};
static const struct admin_plan replace_groups = {"_group-alter", "config|set",
                                                 ALTERS(ADMIN_GROUP, admin_check_group, admin_put_group_replacement)};
static const struct admin_plan replace_brokers = {"_broker-alter", "config|set",
                                                  ALTERS(ADMIN_BROKER, check_broker_changes, put_replacement),
                                                  .next = &replace_groups};
static const struct admin_plan replace_topics = {
    "_topic-alter", "hf.topic|alter", ALTERS(ADMIN_TOPIC, check_changes, put_replacement), .next = &replace_brokers};

static void start_alter(struct hf_kafka_call *call)
{
    admin_start(call, &alter_topics);
}

static void start_replace(struct hf_kafka_call *call)
{
    admin_start(call, &replace_topics);
}

const struct hf_kafka_api hf_kafka_admin_settings_apis[] = {
    {"DescribeConfigs", 32, 0, 4, 4, &describe_request_schema, &describe_response_schema,
     HF_KAFKA_REPEATABLE | HF_KAFKA_TENANT, HF_KAFKA_ERRORS_OF_ADMIN, start_describe, admin_fail},
    {"AlterConfigs", 33, 0, 2, 2, &replace_request_schema, &alter_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_ADMIN, start_replace, admin_fail},
    {"IncrementalAlterConfigs", 44, 0, 1, 1, &alter_request_schema, &alter_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_ADMIN, start_alter, admin_fail},
    {0},
};
