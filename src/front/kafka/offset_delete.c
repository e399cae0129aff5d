/* offset_delete.c: OffsetDelete. */
#include "kafka/results.h"
#include "kafka/rights.h"

/* These two structures serve the request and the response, each with its own schema. */
struct result {
    int32_t partition;
    int16_t error;
};

struct topic_result {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct result) results;
};

struct message {
    struct hf_slice group;
    int16_t error;
    int32_t throttle_ms;
    HF_KAFKA_ARRAY_OF(struct topic_result) topics;
};

HF_KAFKA_SCHEMA(partition_schema, struct result, HF_KAFKA_FIELD(struct result, partition, HF_V_ALL));
HF_KAFKA_SCHEMA(topic_schema, struct topic_result,
                HF_KAFKA_FIELD(struct topic_result, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic_result, results, HF_V_ALL, partition_schema));
HF_KAFKA_SCHEMA(request_schema, struct message,
                HF_KAFKA_FIELD(struct message, group, HF_V_ALL),
                HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, topic_schema));

HF_KAFKA_SCHEMA(result_schema, struct result,
                HF_KAFKA_FIELD(struct result, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, error, HF_V_ALL));
HF_KAFKA_SCHEMA(topic_result_schema, struct topic_result,
                HF_KAFKA_FIELD(struct topic_result, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic_result, results, HF_V_ALL, result_schema));
HF_KAFKA_SCHEMA(response_schema, struct message,
                HF_KAFKA_FIELD(struct message, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct message, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, topic_result_schema));

static void fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    ((struct message *)call->response)->error = error;
}

static void finish(struct hf_kafka_call *call)
{
    const struct message *request = call->request;
    struct message *response = call->response;

    (void)hf_kafka_read_array(call);
    response->error = (int16_t)hf_kafka_read_int(call);
    if (response->error == HF_KAFKA_NONE) {
        response->topics = request->topics;
        EACH_OPEN (response, t, r) {
            r->error = (int16_t)hf_kafka_read_int(call);
        }
    }
    hf_kafka_respond(call);
}

static void submit(struct hf_kafka_call *call)
{
    struct message *request = call->request;

    for (struct topic_result *t = request->topics.at; t < request->topics.at + request->topics.n; t++)
        if (!hf_kafka_may(call, "_group-delete-offsets", "topic:", t->name, HF_ACCESS_READ))
            for (uint32_t k = 0; k < t->results.n; k++)
                t->results.at[k].error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
    hf_kafka_word_str(call, "_group-delete-offsets");
    hf_kafka_word(call, request->group);
    EACH_OPEN (request, t, r) {
        hf_kafka_word(call, t->name);
        hf_kafka_word_int(call, r->partition);
    }
    hf_kafka_submit(call, finish);
}

static void start(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, submit);
}

const struct hf_kafka_api hf_kafka_offset_delete_apis[] = {
    {"OffsetDelete", 47, 0, 0, HF_KAFKA_NEVER_FLEXIBLE, &request_schema, &response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_COORDINATOR(GROUP), start, fail},
    {0},
};
