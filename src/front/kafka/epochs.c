/* epochs.c: OffsetForLeaderEpoch, with which a consumer checks that a new leader has not truncated the log. Records
 * that a client has seen are never truncated, so every epoch lasts to the end of the partition. Holdfast reports no
 * epochs, but an offset may have been committed with one, for example by a tool that copied it from Kafka. */
#include "kafka/results.h"
#include "kafka/rights.h"
#include "topic/topic.h"

/* These three structures serve the request and the response, each with its own schema. */
struct result {
    int32_t partition, current_epoch, epoch;
    int16_t error;
    int64_t end;
};

struct topic_result {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct result) results;
};

struct message {
    int32_t replica, throttle_ms;
    HF_KAFKA_ARRAY_OF(struct topic_result) topics;
};

HF_KAFKA_SCHEMA(question_schema, struct result,
                HF_KAFKA_FIELD(struct result, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, current_epoch, HF_V_FROM(2)),
                HF_KAFKA_FIELD(struct result, epoch, HF_V_ALL));
HF_KAFKA_SCHEMA(topic_schema, struct topic_result,
                HF_KAFKA_FIELD(struct topic_result, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic_result, results, HF_V_ALL, question_schema));
HF_KAFKA_SCHEMA(request_schema, struct message,
                HF_KAFKA_FIELD(struct message, replica, HF_V_FROM(3)),
                HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, topic_schema));

HF_KAFKA_SCHEMA(result_schema, struct result,
                HF_KAFKA_FIELD(struct result, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, epoch, HF_V_FROM(1)),
                HF_KAFKA_FIELD(struct result, end, HF_V_ALL));
HF_KAFKA_SCHEMA(topic_result_schema, struct topic_result,
                HF_KAFKA_FIELD(struct topic_result, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic_result, results, HF_V_ALL, result_schema));
HF_KAFKA_SCHEMA(response_schema, struct message,
                HF_KAFKA_FIELD(struct message, throttle_ms, HF_V_FROM(2)),
                HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, topic_result_schema));

static void set_result(struct result *r, int16_t error, int64_t end)
{
    r->error = error;
    r->end = error == HF_KAFKA_NONE ? end : -1;
    r->epoch = error == HF_KAFKA_NONE ? r->epoch : -1;
}

static struct message *make_response(struct hf_kafka_call *call)
{
    struct message *response = call->response;

    response->topics = ((const struct message *)call->request)->topics;
    return response;
}

static void fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct message *response = make_response(call);

    (void)message;
    EACH_OPEN (response, t, r) {
        set_result(r, error, -1);
    }
}

static void finish(struct hf_kafka_call *call)
{
    struct message *response = call->response;

    (void)hf_kafka_read_array(call);
    EACH_OPEN (response, t, r) {
        int16_t error;

        (void)hf_kafka_read_array(call);
        error = (int16_t)hf_kafka_read_int(call);
        set_result(r, error, hf_kafka_read_int(call));
        (void)hf_kafka_read_int(call);
    }
    hf_kafka_respond(call);
}

static void submit(struct hf_kafka_call *call)
{
    struct message *response = make_response(call);

    for (struct topic_result *t = response->topics.at; t < response->topics.at + response->topics.n; t++)
        if (!hf_kafka_may(call, "_offsets", "topic:", t->name, HF_KAFKA_DESCRIBE))
            for (uint32_t k = 0; k < t->results.n; k++)
                set_result(&t->results.at[k], HF_KAFKA_TOPIC_AUTHORIZATION_FAILED, -1);
    hf_kafka_word_str(call, "_offsets");
    hf_kafka_word_int(call, false);
    EACH_OPEN (response, t, r) {
        hf_kafka_word(call, t->name);
        hf_kafka_word_int(call, r->partition);
        hf_kafka_word_int(call, HF_TIME_END);
    }
    hf_kafka_submit_unchecked(call, finish);
}

static void start(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, submit);
}

const struct hf_kafka_api hf_kafka_epochs_apis[] = {
    {"OffsetForLeaderEpoch", 23, 0, 4, 4, &request_schema, &response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS(NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, TOPIC), start, fail},
    {0},
};
