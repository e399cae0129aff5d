/* admin_cluster.c: DescribeCluster. Like Metadata, it first makes sure that this node still has a leader. */
#include "kafka/rights.h"

struct request {
    bool wants_operations;
};
HF_KAFKA_SCHEMA(request_schema, struct request, HF_KAFKA_FIELD(struct request, wants_operations, HF_V_ALL));

struct broker {
    int32_t id, port;
    struct hf_slice host, rack;
};
HF_KAFKA_SCHEMA(broker_schema, struct broker,
                HF_KAFKA_FIELD(struct broker, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct broker, host, HF_V_ALL),
                HF_KAFKA_FIELD(struct broker, port, HF_V_ALL),
                HF_KAFKA_FIELD(struct broker, rack, HF_V_ALL, .nullable = HF_V_ALL));

struct response {
    int32_t throttle_ms, controller, operations;
    int16_t error;
    struct hf_slice message, id;
    HF_KAFKA_ARRAY_OF(struct broker) brokers;
};
HF_KAFKA_SCHEMA(response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct response, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct response, message, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct response, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct response, controller, HF_V_ALL, .preset = -1),
                HF_KAFKA_ARRAY(struct response, brokers, HF_V_ALL, broker_schema),
                HF_KAFKA_FIELD(struct response, operations, HF_V_ALL, .preset = INT32_MIN));

static void respond(struct hf_kafka_call *call)
{
    const struct hf_kafka_cluster *cluster = hf_kafka_cluster(call);
    struct response *response = call->response;

    if (((const struct request *)call->request)->wants_operations)
        response->operations = hf_kafka_cluster_operations(call);
    hf_kafka_withhold_partial(call, cluster);
    response->id = cluster->id;
    response->controller = cluster->controller;
    HF_KAFKA_MAKE(call, response->brokers, cluster->brokers.n, broker_schema);
    for (uint32_t i = 0; i < cluster->brokers.n; i++) {
        const struct hf_kafka_broker *b = &cluster->brokers.at[i];

        response->brokers.at[i] = (struct broker){.id = b->id, .host = b->host, .port = b->port, .rack = b->rack};
    }
    hf_kafka_respond(call);
}

static void start(struct hf_kafka_call *call)
{
    hf_kafka_word_str(call, "_metadata");
    hf_kafka_word_str(call, "NAMES");
    hf_kafka_choose_shard(call, hf_kafka_shard_with_leader(call));
    hf_kafka_submit_unchecked(call, respond);
}

static void fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct response *response = call->response;

    response->error = error;
    response->message = message;
}

const struct hf_kafka_api hf_kafka_admin_cluster_apis[] = {
    {"DescribeCluster", 60, 0, 0, 0, &request_schema, &response_schema, HF_KAFKA_REPEATABLE | HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS(REQUEST_TIMED_OUT, REQUEST_TIMED_OUT, STORAGE_ERROR, CLUSTER), start, fail},
    {0},
};
