/* replicas.c: AlterPartitionReassignments, ListPartitionReassignments and ElectLeaders. A partition's slot determines
 * its replicas and its leader, so a valid request succeeds at once and changes nothing. Without the first two,
 * Terraform's provider deletes and recreates a topic whose replication factor differs from its configuration. */
#include "kafka/rights.h"

#define ELECTION_NOT_NEEDED 84

/* The requests and the responses share these structures, each with its own schema. */
struct partition {
    int32_t index;
    HF_KAFKA_ARRAY_OF(int32_t) replicas, adding, removing;
    int16_t error;
    struct hf_slice message;
};

struct topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(int32_t) indexes;
    HF_KAFKA_ARRAY_OF(struct partition) partitions;
};

struct message {
    int32_t timeout_ms, throttle_ms;
    int8_t election;
    int16_t error;
    struct hf_slice message;
    HF_KAFKA_ARRAY_OF(struct topic) topics;
};

#define PARTITIONS_SCHEMA(name_, partition_schema)                                                                     \
    HF_KAFKA_SCHEMA(name_, struct topic, HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),                                 \
                    HF_KAFKA_ARRAY(struct topic, partitions, HF_V_ALL, partition_schema))
#define RESPONSE_SCHEMA(name_, topic_schema)                                                                           \
    HF_KAFKA_SCHEMA(name_, struct message, HF_KAFKA_FIELD(struct message, throttle_ms, HF_V_ALL),                      \
                    HF_KAFKA_FIELD(struct message, error, HF_V_ALL),                                                   \
                    HF_KAFKA_FIELD(struct message, message, HF_V_ALL, .nullable = HF_V_ALL),                           \
                    HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, topic_schema))

HF_KAFKA_SCHEMA(indexes_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_LIST(struct topic, indexes, HF_V_ALL));
HF_KAFKA_SCHEMA(result_schema, struct partition,
                HF_KAFKA_FIELD(struct partition, index, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, message, HF_V_ALL, .nullable = HF_V_ALL));
PARTITIONS_SCHEMA(results_schema, result_schema);

HF_KAFKA_SCHEMA(target_schema, struct partition,
                HF_KAFKA_FIELD(struct partition, index, HF_V_ALL),
                HF_KAFKA_LIST(struct partition, replicas, HF_V_ALL, .nullable = HF_V_ALL));
PARTITIONS_SCHEMA(targets_schema, target_schema);
HF_KAFKA_SCHEMA(alter_request_schema, struct message,
                HF_KAFKA_FIELD(struct message, timeout_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, targets_schema));
RESPONSE_SCHEMA(alter_response_schema, results_schema);

HF_KAFKA_SCHEMA(list_request_schema, struct message,
                HF_KAFKA_FIELD(struct message, timeout_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, indexes_schema, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(move_schema, struct partition,
                HF_KAFKA_FIELD(struct partition, index, HF_V_ALL),
                HF_KAFKA_LIST(struct partition, replicas, HF_V_ALL),
                HF_KAFKA_LIST(struct partition, adding, HF_V_ALL),
                HF_KAFKA_LIST(struct partition, removing, HF_V_ALL));
PARTITIONS_SCHEMA(moves_schema, move_schema);
RESPONSE_SCHEMA(list_response_schema, moves_schema);

HF_KAFKA_SCHEMA(elect_request_schema, struct message,
                HF_KAFKA_FIELD(struct message, election, HF_V_FROM(1)),
                HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, indexes_schema, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct message, timeout_ms, HF_V_ALL));
HF_KAFKA_SCHEMA(elect_response_schema, struct message,
                HF_KAFKA_FIELD(struct message, throttle_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct message, error, HF_V_FROM(1)),
                HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, results_schema));

static void set_error(struct partition *p, int16_t error, const char *message)
{
    p->error = error;
    p->message = message != NULL ? hf_slice_str(message) : hf_slice(NULL, 0);
}

/* The response consists of the request's topics. */
static struct message *make_response(struct hf_kafka_call *call)
{
    const struct message *request = call->request;
    struct message *response = call->response;

    response->topics.at = request->topics.at;
    response->topics.n = request->topics.n;
    for (uint32_t i = 0; i < response->topics.n; i++) {
        struct topic *topic = &response->topics.at[i];

        if (topic->partitions.at == NULL)
            HF_KAFKA_MAKE_LIST(call, topic->partitions, topic->indexes.n);
        for (uint32_t k = 0; k < topic->indexes.n; k++)
            topic->partitions.at[k].index = topic->indexes.at[k];
    }
    return response;
}

static void fail_list(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct message *response = call->response;

    response->error = error;
    response->message = message;
}

static void fail_partitions(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    const struct message *response = make_response(call);

    fail_list(call, error, message);
    for (uint32_t i = 0; i < response->topics.n; i++)
        for (uint32_t k = 0; k < response->topics.at[i].partitions.n; k++)
            response->topics.at[i].partitions.at[k].error = error;
}

static bool is_member(const struct hf_kafka_cluster *cluster, int32_t id)
{
    for (const struct hf_kafka_shard *s = cluster->shards; s < cluster->shards + cluster->n_shards; s++)
        for (uint32_t i = 0; i < s->voters.n; i++)
            if (s->voters.at[i] == id)
                return true;
    for (uint32_t i = 0; i < cluster->brokers.n; i++)
        if (cluster->brokers.at[i].id == id)
            return true;
    return false;
}

/* The loops are short: a list that is longer than that of the members fails early. */
static bool are_distinct_members(const struct hf_kafka_cluster *cluster, const struct partition *p)
{
    for (uint32_t i = 0; i < p->replicas.n; i++) {
        if (!is_member(cluster, p->replicas.at[i]))
            return false;
        for (uint32_t k = 0; k < i; k++)
            if (p->replicas.at[k] == p->replicas.at[i])
                return false;
    }
    return true;
}

static void judge_reassignment(const struct hf_kafka_cluster *cluster, struct partition *p)
{
    if (p->replicas.at == NULL) /* a cancellation */
        set_error(p, HF_KAFKA_NO_REASSIGNMENT_IN_PROGRESS, NULL);
    else if (p->replicas.n == 0 || !are_distinct_members(cluster, p))
        set_error(p, HF_KAFKA_INVALID_REPLICA_ASSIGNMENT, "The replicas must be one or more different brokers.");
}

static void judge_election(const struct hf_kafka_cluster *cluster, struct partition *p)
{
    (void)cluster;
    set_error(p, ELECTION_NOT_NEEDED, NULL);
}

/* Reads the reply of _metadata, and judges the partitions that exist and that the user may alter. */
static void finish(struct hf_kafka_call *call, void (*judge)(const struct hf_kafka_cluster *, struct partition *))
{
    const struct hf_kafka_cluster *cluster = hf_kafka_cluster(call);
    const struct message *response = make_response(call);

    (void)hf_kafka_read_array(call);
    (void)hf_kafka_read_int(call);
    (void)hf_kafka_read_array(call);
    for (uint32_t i = 0; i < response->topics.n; i++) {
        const struct topic *topic = &response->topics.at[i];
        bool is_allowed = hf_kafka_may(call, "hf.topic|alter", "topic:", topic->name, HF_ACCESS_READ | HF_ACCESS_WRITE);
        struct hf_kafka_topic found;

        hf_kafka_read_topic(call, &found);
        for (uint32_t k = 0; k < topic->partitions.n; k++) {
            struct partition *p = &topic->partitions.at[k];

            if (!is_allowed)
                set_error(p, HF_KAFKA_TOPIC_AUTHORIZATION_FAILED, NULL);
            else if (p->index < 0 || (uint32_t)p->index >= found.placement.n_partitions)
                set_error(p, HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION, NULL);
            else
                judge(cluster, p);
        }
    }
    hf_kafka_respond(call);
}

static void look_up(struct hf_kafka_call *call, hf_kafka_step *next)
{
    const struct message *request = call->request;

    hf_kafka_word_str(call, "_metadata");
    hf_kafka_word_str(call, "NAMES");
    for (uint32_t i = 0; i < request->topics.n; i++)
        hf_kafka_word(call, request->topics.at[i].name);
    hf_kafka_submit_unchecked(call, next);
}

static void finish_alter(struct hf_kafka_call *call)
{
    finish(call, judge_reassignment);
}

static void start_alter(struct hf_kafka_call *call)
{
    look_up(call, finish_alter);
}

static void finish_elect(struct hf_kafka_call *call)
{
    finish(call, judge_election);
}

/* For a request without a list, Kafka also omits the partitions that need no election. */
static void start_elect(struct hf_kafka_call *call)
{
    look_up(call, finish_elect);
}

const struct hf_kafka_api hf_kafka_replicas_apis[] = {
    {"ElectLeaders", 43, 0, 2, 2, &elect_request_schema, &elect_response_schema, 0, HF_KAFKA_ERRORS_OF_ADMIN,
     start_elect, fail_partitions},
    {"AlterPartitionReassignments", 45, 0, 0, 0, &alter_request_schema, &alter_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_ADMIN, start_alter, fail_partitions},
    {"ListPartitionReassignments", 46, 0, 0, 0, &list_request_schema, &list_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_ADMIN, hf_kafka_respond, fail_list},
    {0},
};
