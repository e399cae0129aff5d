/* producers.c: DescribeProducers. */
#include "kafka/results.h"
#include "kafka/rights.h"

struct topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(int32_t) indexes;
};
HF_KAFKA_SCHEMA(topic_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_LIST(struct topic, indexes, HF_V_ALL));

struct request {
    HF_KAFKA_ARRAY_OF(struct topic) topics;
};
HF_KAFKA_SCHEMA(request_schema, struct request, HF_KAFKA_ARRAY(struct request, topics, HF_V_ALL, topic_schema));

struct producer {
    int64_t id, timestamp, first_offset;
    int32_t epoch, sequence, coordinator_epoch;
};
HF_KAFKA_SCHEMA(producer_schema, struct producer,
                HF_KAFKA_FIELD(struct producer, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct producer, epoch, HF_V_ALL),
                HF_KAFKA_FIELD(struct producer, sequence, HF_V_ALL),
                HF_KAFKA_FIELD(struct producer, timestamp, HF_V_ALL),
                HF_KAFKA_FIELD(struct producer, coordinator_epoch, HF_V_ALL, .preset = -1),
                HF_KAFKA_FIELD(struct producer, first_offset, HF_V_ALL));

struct result {
    int32_t partition;
    int16_t error;
    struct hf_slice message;
    HF_KAFKA_ARRAY_OF(struct producer) producers;
};
HF_KAFKA_SCHEMA(result_schema, struct result,
                HF_KAFKA_FIELD(struct result, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, message, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_ARRAY(struct result, producers, HF_V_ALL, producer_schema));

struct topic_result {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct result) results;
};
HF_KAFKA_SCHEMA(topic_result_schema, struct topic_result,
                HF_KAFKA_FIELD(struct topic_result, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic_result, results, HF_V_ALL, result_schema));

struct response {
    int32_t throttle_ms;
    HF_KAFKA_ARRAY_OF(struct topic_result) topics;
};
HF_KAFKA_SCHEMA(response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct response, topics, HF_V_ALL, topic_result_schema));

static struct response *begin_response(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;

    if (response->topics.at != NULL)
        return response;
    HF_KAFKA_MAKE_LIST(call, response->topics, request->topics.n);
    for (uint32_t i = 0; i < request->topics.n; i++) {
        const struct topic *topic = &request->topics.at[i];
        struct topic_result *t = &response->topics.at[i];

        t->name = topic->name;
        t->results.at = hf_kafka_alloc(call, topic->indexes.n, sizeof *t->results.at);
        for (uint32_t k = 0; k < topic->indexes.n; k++)
            if (!hf_kafka_is_repeated(call, t->name, topic->indexes.at[k]))
                t->results.at[t->results.n++].partition = topic->indexes.at[k];
    }
    return response;
}

static void fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct response *response = begin_response(call);

    (void)message;
    EACH_OPEN (response, t, r) {
        r->error = error;
    }
}

static void finish(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    (void)hf_kafka_read_array(call);
    EACH_OPEN (response, t, r) {
        (void)hf_kafka_read_array(call);
        r->error = (int16_t)hf_kafka_read_int(call);
        HF_KAFKA_MAKE(call, r->producers, hf_kafka_read_array(call), producer_schema);
        for (struct producer *p = r->producers.at; p < r->producers.at + r->producers.n; p++) {
            (void)hf_kafka_read_array(call);
            p->id = hf_kafka_read_int(call);
            p->epoch = (int32_t)hf_kafka_read_int(call);
            p->sequence = (int32_t)hf_kafka_read_int(call);
            p->timestamp = hf_kafka_read_int(call);
            p->first_offset = hf_kafka_read_int(call);
        }
    }
    hf_kafka_respond(call);
}

static void submit(struct hf_kafka_call *call)
{
    struct response *response = begin_response(call);

    for (struct topic_result *t = response->topics.at; t < response->topics.at + response->topics.n; t++)
        if (!hf_kafka_may(call, "_partition-producers", "topic:", t->name, HF_ACCESS_READ))
            for (uint32_t k = 0; k < t->results.n; k++)
                t->results.at[k].error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
    hf_kafka_word_str(call, "_partition-producers");
    EACH_OPEN (response, t, r) {
        hf_kafka_word(call, t->name);
        hf_kafka_word_int(call, r->partition);
    }
    hf_kafka_submit_unchecked(call, finish);
}

static void start(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, submit);
}

const struct hf_kafka_api hf_kafka_producers_apis[] = {
    {"DescribeProducers", 61, 0, 0, 0, &request_schema, &response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS(NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, TOPIC), start, fail},
    {0},
};
