/* admin_topics.c: CreateTopics, CreatePartitions, DeleteTopics and DeleteRecords. Every voter stores every partition,
 * so any replication factor and any brokers in an assignment are accepted, and the voters are reported. */
#include "kafka/admin.h"

#include "topic/topic.h"

static void check_replicas(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    (void)call;
    for (uint32_t i = 0; i < wanted->partitions.n; i++)
        if (wanted->partitions.at[i].brokers.n == 0)
            admin_refuse(result, HF_KAFKA_INVALID_REPLICA_ASSIGNMENT, "A partition must have at least one replica.");
}

/* ---- CreateTopics --------------------------------------------------------------------------------- */

HF_KAFKA_SCHEMA(assignment_schema, struct admin_partition,
                ADMIN_PARTITION(index, HF_V_ALL),
                HF_KAFKA_LIST(struct admin_partition, brokers, HF_V_ALL));
HF_KAFKA_SCHEMA(given_setting_schema, struct admin_setting,
                ADMIN_SETTING(name, HF_V_ALL),
                ADMIN_SETTING(value, HF_V_ALL, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(new_topic_schema, struct admin_target,
                ADMIN_TARGET(name, HF_V_ALL),
                ADMIN_TARGET(n_partitions, HF_V_ALL),
                ADMIN_TARGET(n_replicas, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_target, partitions, HF_V_ALL, assignment_schema),
                HF_KAFKA_ARRAY(struct admin_target, settings, HF_V_ALL, given_setting_schema));
HF_KAFKA_SCHEMA(create_request_schema, struct admin_message,
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, new_topic_schema),
                ADMIN_MESSAGE(timeout_ms, HF_V_ALL),
                ADMIN_MESSAGE(only_validates, HF_V_FROM(1)));

HF_KAFKA_SCHEMA(created_setting_schema, struct admin_setting,
                ADMIN_SETTING(name, HF_V_ALL),
                ADMIN_SETTING(value, HF_V_ALL, .nullable = HF_V_ALL),
                ADMIN_SETTING(is_read_only, HF_V_ALL),
                ADMIN_SETTING(source, HF_V_ALL),
                ADMIN_SETTING(is_sensitive, HF_V_ALL));
HF_KAFKA_SCHEMA(created_schema, struct admin_target,
                ADMIN_TARGET(name, HF_V_ALL),
                ADMIN_TARGET(id, HF_V_FROM(7)),
                ADMIN_TARGET(error, HF_V_ALL),
                ADMIN_TARGET(message, HF_V_FROM(1), .nullable = HF_V_ALL),
                ADMIN_TARGET(n_partitions, HF_V_FROM(5)),
                ADMIN_TARGET(n_replicas, HF_V_FROM(5)),
                HF_KAFKA_ARRAY(struct admin_target, settings, HF_V_FROM(5), created_setting_schema,
                               .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(create_response_schema, struct admin_message,
                ADMIN_MESSAGE(throttle_ms, HF_V_FROM(2)),
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, created_schema));

/* An assignment determines the number of partitions. */
static void check_assignment(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    uint32_t n = wanted->partitions.n;
    bool *is_seen = hf_kafka_alloc(call, n, sizeof *is_seen);

    if (wanted->n_partitions != -1 && wanted->n_partitions != (int64_t)n) {
        admin_refuse(result, HF_KAFKA_INVALID_REQUEST, "With an assignment, the number of partitions must be -1.");
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        uint32_t index = (uint32_t)wanted->partitions.at[i].index;

        if (index >= n || is_seen[index]) {
            admin_refuse(result, HF_KAFKA_INVALID_REPLICA_ASSIGNMENT,
                         "An assignment must name each partition once, counting from 0.");
            return;
        }
        is_seen[index] = true;
    }
    check_replicas(call, wanted, result);
}

static void check_new(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    for (uint32_t i = 0; i < wanted->settings.n; i++)
        if (wanted->settings.at[i].value.ptr == NULL)
            admin_refuse(result, HF_KAFKA_INVALID_CONFIG, "The value of a setting cannot be null.");
    if (wanted->n_replicas == 0 || wanted->n_replicas < -1)
        admin_refuse(result, HF_KAFKA_INVALID_REPLICATION_FACTOR, "The replication factor must be positive or -1.");
    if (wanted->partitions.n != 0)
        check_assignment(call, wanted, result);
}

static void put_new(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    hf_kafka_word(call, wanted->name);
    hf_kafka_word_int(call, wanted->partitions.n != 0 ? (int64_t)wanted->partitions.n : wanted->n_partitions);
    hf_kafka_word_int(call, wanted->settings.n);
    for (uint32_t i = 0; i < wanted->settings.n; i++) {
        hf_kafka_word(call, wanted->settings.at[i].name);
        hf_kafka_word(call, wanted->settings.at[i].value);
    }
}

static void read_new(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    struct admin_message *response = call->response;
    struct hf_slice id;

    admin_read_error(call, wanted, result);
    id = hf_kafka_read_bytes(call);
    if (id.len == sizeof result->id)
        memcpy(&result->id, id.ptr, id.len);
    result->n_partitions = (int32_t)hf_kafka_read_int(call);
    admin_read_settings(call, result);
    if (response->n_voters == 0)
        response->n_voters = (int16_t)hf_kafka_cluster(call)->home->voters.n;
    if (result->error == HF_KAFKA_NONE)
        result->n_replicas = response->n_voters;
}

static void start_create(struct hf_kafka_call *call)
{
    admin_start(call, &(struct admin_plan){"_topic-create", "hf.topic|create", .can_validate = true, .check = check_new,
                                           .put = put_new, .read = read_new});
}

/* ---- CreatePartitions ----------------------------------------------------------------------------- */

HF_KAFKA_SCHEMA(replicas_schema, struct admin_partition, HF_KAFKA_LIST(struct admin_partition, brokers, HF_V_ALL));
HF_KAFKA_SCHEMA(growth_schema, struct admin_target,
                ADMIN_TARGET(name, HF_V_ALL),
                ADMIN_TARGET(n_partitions, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_target, partitions, HF_V_ALL, replicas_schema, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(grow_request_schema, struct admin_message,
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, growth_schema),
                ADMIN_MESSAGE(timeout_ms, HF_V_ALL),
                ADMIN_MESSAGE(only_validates, HF_V_ALL));

HF_KAFKA_SCHEMA(grown_schema, struct admin_target,
                ADMIN_TARGET(name, HF_V_ALL),
                ADMIN_TARGET(error, HF_V_ALL),
                ADMIN_TARGET(message, HF_V_ALL, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(grow_response_schema, struct admin_message,
                ADMIN_MESSAGE(throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, grown_schema));

static void put_growth(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    hf_kafka_word(call, wanted->name);
    hf_kafka_word_int(call, wanted->n_partitions);
}

static void start_grow(struct hf_kafka_call *call)
{
    admin_start(call, &(struct admin_plan){"_topic-grow", "hf.topic|alter", .can_validate = true,
                                           .check = check_replicas, .put = put_growth, .read = admin_read_error});
}

/* ---- DeleteTopics --------------------------------------------------------------------------------- */

HF_KAFKA_SCHEMA(deletion_schema, struct admin_target,
                ADMIN_TARGET(name, HF_V_ALL, .nullable = HF_V_ALL),
                ADMIN_TARGET(id, HF_V_ALL));
HF_KAFKA_SCHEMA(delete_request_schema, struct admin_message,
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_FROM(6), deletion_schema),
                HF_KAFKA_LIST(struct admin_message, names, HF_V(0, 5)),
                ADMIN_MESSAGE(timeout_ms, HF_V_ALL));

HF_KAFKA_SCHEMA(deleted_schema, struct admin_target,
                ADMIN_TARGET(name, HF_V_ALL, .nullable = HF_V_FROM(6)),
                ADMIN_TARGET(id, HF_V_FROM(6)),
                ADMIN_TARGET(error, HF_V_ALL),
                ADMIN_TARGET(message, HF_V_FROM(5), .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(delete_response_schema, struct admin_message,
                ADMIN_MESSAGE(throttle_ms, HF_V_FROM(1)),
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, deleted_schema));

static void start_delete(struct hf_kafka_call *call)
{
    const struct admin_message *request = call->request;

    for (uint32_t i = 0; i < request->targets.n; i++) {
        if (memcmp(&request->targets.at[i].id, &(struct hf_kafka_uuid){{0}}, sizeof(struct hf_kafka_uuid)) != 0) {
            hf_kafka_fail(call, HF_KAFKA_UNSUPPORTED_VERSION, "Topics can be deleted only by their names.");
            return;
        }
    }
    admin_start(call, &(struct admin_plan){"_topic-delete", "hf.topic|delete", .put = admin_put_name,
                                           .read = admin_read_error});
}

/* ---- DeleteRecords -------------------------------------------------------------------------------- */

HF_KAFKA_SCHEMA(cut_schema, struct admin_partition,
                ADMIN_PARTITION(index, HF_V_ALL),
                ADMIN_PARTITION(offset, HF_V_ALL));
HF_KAFKA_SCHEMA(trim_schema, struct admin_target,
                ADMIN_TARGET(name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_target, partitions, HF_V_ALL, cut_schema));
HF_KAFKA_SCHEMA(trim_request_schema, struct admin_message,
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, trim_schema),
                ADMIN_MESSAGE(timeout_ms, HF_V_ALL));

HF_KAFKA_SCHEMA(first_offset_schema, struct admin_partition,
                ADMIN_PARTITION(index, HF_V_ALL),
                ADMIN_PARTITION(offset, HF_V_ALL),
                ADMIN_PARTITION(error, HF_V_ALL));
HF_KAFKA_SCHEMA(trimmed_schema, struct admin_target,
                ADMIN_TARGET(name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_target, partitions, HF_V_ALL, first_offset_schema));
HF_KAFKA_SCHEMA(trim_response_schema, struct admin_message,
                ADMIN_MESSAGE(throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct admin_message, targets, HF_V_ALL, trimmed_schema));

/* The command repeats the name for each partition, so a long one must not get that far. */
static void check_trim(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    (void)call;
    if (wanted->partitions.n == 0 || !hf_topic_name_is_valid(wanted->name))
        admin_refuse(result, HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION, "");
}

static void put_trim(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    for (uint32_t i = 0; i < wanted->partitions.n; i++) {
        hf_kafka_word(call, wanted->name);
        hf_kafka_word_int(call, wanted->partitions.at[i].index);
        hf_kafka_word_int(call, wanted->partitions.at[i].offset);
    }
}

static void read_trim(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    for (uint32_t i = 0; i < wanted->partitions.n; i++) {
        (void)hf_kafka_read_array(call);
        result->partitions.at[i].error = (int16_t)hf_kafka_read_int(call);
        result->partitions.at[i].offset = hf_kafka_read_int(call);
    }
}

static void start_trim(struct hf_kafka_call *call)
{
    admin_start(call, &(struct admin_plan){"_topic-trim", "hf.topic|trim", .allows_repeats = true, .check = check_trim,
                                           .put = put_trim, .read = read_trim});
}

const struct hf_kafka_api hf_kafka_admin_topics_apis[] = {
    {"CreateTopics", 19, 0, 7, 5, &create_request_schema, &create_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_ADMIN, start_create, admin_fail},
    {"DeleteTopics", 20, 0, 6, 4, &delete_request_schema, &delete_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_ADMIN, start_delete, admin_fail},
    {"DeleteRecords", 21, 0, 2, 2, &trim_request_schema, &trim_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_PARTITIONS, start_trim, admin_fail},
    {"CreatePartitions", 37, 0, 3, 2, &grow_request_schema, &grow_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_ADMIN, start_grow, admin_fail},
    {0},
};
