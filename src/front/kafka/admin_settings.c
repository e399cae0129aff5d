/* admin_settings.c: DescribeConfigs, IncrementalAlterConfigs and AlterConfigs. Only the settings of topics can be
 * altered. A broker is described by the few settings that tools look for. */
#include "kafka/admin.h"

#include "base/util.h"
#include "kafka/rights.h"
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
        s->synonyms.at = s;
        s->synonyms.n = request->wants_synonyms;
    }
    result->settings.n = n;
}

struct lookup {
    struct hf_kafka_call *call;
    struct admin_setting *setting;
};

static void take_value(void *arg, const char *name, const char *value)
{
    const struct lookup *l = arg;

    (void)name;
    if (l->setting->type == HF_SETTING_BOOLEAN)
        value = strcmp(value, "yes") == 0 ? "true" : "false";
    l->setting->value = hf_kafka_copy(l->call, hf_slice_str(value));
}

static void describe_broker(struct hf_kafka_call *call, struct admin_target *result)
{
    const struct hf_local_ops *node = call->session->node;
    const struct hf_kafka_cluster *cluster = hf_kafka_cluster(call);
    const struct {
        const char *name;
        enum hf_setting_type type;
        const char *setting; /* Holdfast's, which has the value */
        struct hf_slice value;
    } rows[] = {
        {"auto.create.topics.enable", HF_SETTING_BOOLEAN, HF_SETTING_TOPIC_AUTO_CREATE, {0}},
        {"broker.id", HF_SETTING_INT, NULL, result->name},
        {"default.replication.factor", HF_SETTING_INT, NULL, hf_kafka_printf(call, "%u", cluster->voters.n)},
        {"delete.topic.enable", HF_SETTING_BOOLEAN, NULL, hf_slice_str("true")},
        {"min.insync.replicas", HF_SETTING_INT, NULL, hf_kafka_printf(call, "%u", cluster->voters.n / 2 + 1)},
        {"node.id", HF_SETTING_INT, NULL, result->name},
        {"num.partitions", HF_SETTING_INT, HF_SETTING_TOPIC_PARTITIONS, {0}},
    };

    HF_KAFKA_MAKE_LIST(call, result->settings, sizeof rows / sizeof rows[0]);
    for (uint32_t i = 0; i < result->settings.n; i++) {
        result->settings.at[i] = (struct admin_setting){.name = hf_slice_str(rows[i].name),
                                                        .value = rows[i].value,
                                                        .source = ADMIN_SET_FOR_BROKER,
                                                        .type = (int8_t)rows[i].type,
                                                        .is_read_only = true};
        if (rows[i].setting != NULL)
            node->config_get(node->data, hf_slice_str(rows[i].setting), take_value,
                             &(struct lookup){call, &result->settings.at[i]});
    }
}

/* The broker without a name stands for the dynamic defaults of all brokers, of which there are none. */
static void check_described(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    int64_t id;

    if (wanted->resource == ADMIN_TOPIC)
        return;
    result->is_open = false;
    if (wanted->resource != ADMIN_BROKER)
        admin_refuse(result, HF_KAFKA_INVALID_REQUEST, "Only topics and brokers have settings.");
    else if (!hf_kafka_may_run(call, "config|get"))
        admin_refuse(result, HF_KAFKA_CLUSTER_AUTHORIZATION_FAILED, "The user has no permission for CONFIG GET.");
    else if (wanted->name.len != 0 && (!hf_parse_int64(wanted->name, &id) || id < 1 || id > INT32_MAX))
        admin_refuse(result, HF_KAFKA_INVALID_REQUEST, "The name of a broker is its id.");
    else if (wanted->name.len != 0)
        describe_broker(call, result);
    keep_wanted(call, wanted, result);
}

static void read_described(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    (void)hf_kafka_read_array(call);
    result->error = (int16_t)hf_kafka_read_int(call);
    admin_read_settings(call, result);
    keep_wanted(call, wanted, result);
}

static void start_describe(struct hf_kafka_call *call)
{
    admin_start(call,
                &(struct admin_plan){"_topic-settings", "hf.topic|describe", .only_reads = true, .allows_repeats = true,
                                     .check = check_described, .put = admin_put_name, .read = read_described});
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
    if (wanted->resource != ADMIN_TOPIC)
        admin_refuse(result, HF_KAFKA_INVALID_REQUEST,
                     "Only the settings of topics can be altered here; use CONFIG SET for those of nodes.");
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
        put_change(call, s->operation, s->name, s->value);
}

static void put_changes(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    put_settings(call, wanted, false);
}

static void put_replacement(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    put_settings(call, wanted, true);
}

static void start_alter(struct hf_kafka_call *call)
{
    admin_start(call, &(struct admin_plan){"_topic-alter", "hf.topic|alter", .can_validate = true,
                                           .check = check_changes, .put = put_changes, .read = admin_read_error});
}

/* AlterConfigs restores the defaults of the settings that it does not name. kafkajs and kafka-python have no other. */
static void start_replace(struct hf_kafka_call *call)
{
    admin_start(call, &(struct admin_plan){"_topic-alter", "hf.topic|alter", .can_validate = true,
                                           .check = check_changes, .put = put_replacement, .read = admin_read_error});
}

const struct hf_kafka_api hf_kafka_admin_settings_apis[] = {
    {"DescribeConfigs", 32, 0, 4, 4, &describe_request_schema, &describe_response_schema, HF_KAFKA_REPEATABLE,
     HF_KAFKA_ERRORS_OF_ADMIN, start_describe, admin_fail},
    {"AlterConfigs", 33, 0, 2, 2, &replace_request_schema, &alter_response_schema, 0, HF_KAFKA_ERRORS_OF_ADMIN,
     start_replace, admin_fail},
    {"IncrementalAlterConfigs", 44, 0, 1, 1, &alter_request_schema, &alter_response_schema, 0, HF_KAFKA_ERRORS_OF_ADMIN,
     start_alter, admin_fail},
    {0},
};
