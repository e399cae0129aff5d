/* offsets.c: ListOffsets. */
#include "kafka/results.h"
#include "kafka/rights.h"
#include "topic/topic.h"

struct question {
    int32_t partition, leader_epoch, offsets_max;
    int64_t time;
};
HF_KAFKA_SCHEMA(question_schema, struct question,
                HF_KAFKA_FIELD(struct question, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct question, leader_epoch, HF_V_FROM(4)),
                HF_KAFKA_FIELD(struct question, time, HF_V_ALL),
                HF_KAFKA_FIELD(struct question, offsets_max, HF_V(0, 0)));

struct topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct question) questions;
};
HF_KAFKA_SCHEMA(topic_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic, questions, HF_V_ALL, question_schema));

struct request {
    int32_t replica;
    int8_t isolation;
    HF_KAFKA_ARRAY_OF(struct topic) topics;
};
HF_KAFKA_SCHEMA(request_schema, struct request,
                HF_KAFKA_FIELD(struct request, replica, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, isolation, HF_V_FROM(2)),
                HF_KAFKA_ARRAY(struct request, topics, HF_V_ALL, topic_schema));

struct result {
    int32_t partition;
    int16_t error;
    int64_t timestamp, offset;
    int32_t leader_epoch;
    HF_KAFKA_ARRAY_OF(int64_t) offsets; /* Kafka lists the starts of segments here; we return at most `offset` */
    int64_t time;
    int32_t offsets_max;
};
HF_KAFKA_SCHEMA(result_schema, struct result,
                HF_KAFKA_FIELD(struct result, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, error, HF_V_ALL),
                HF_KAFKA_LIST(struct result, offsets, HF_V(0, 0)),
                HF_KAFKA_FIELD(struct result, timestamp, HF_V_FROM(1), .preset = -1),
                HF_KAFKA_FIELD(struct result, offset, HF_V_FROM(1), .preset = -1),
                HF_KAFKA_FIELD(struct result, leader_epoch, HF_V_FROM(4), .preset = -1));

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
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_FROM(2)),
                HF_KAFKA_ARRAY(struct response, topics, HF_V_ALL, topic_result_schema));

static struct response *begin_response(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;

    if (response->topics.at != NULL)
        return response;
    HF_KAFKA_MAKE(call, response->topics, request->topics.n, topic_result_schema);
    for (uint32_t i = 0; i < request->topics.n; i++) {
        const struct topic *topic = &request->topics.at[i];
        struct topic_result *t = &response->topics.at[i];

        t->name = topic->name;
        HF_KAFKA_MAKE(call, t->results, topic->questions.n, result_schema);
        for (uint32_t k = 0; k < topic->questions.n; k++) {
            t->results.at[k].partition = topic->questions.at[k].partition;
            t->results.at[k].time = topic->questions.at[k].time;
            t->results.at[k].offsets_max = topic->questions.at[k].offsets_max;
            if (call->version == 0 && t->results.at[k].time < HF_TIME_FIRST)
                t->results.at[k].error = HF_KAFKA_UNSUPPORTED_VERSION;
            else if (hf_kafka_is_repeated(call, t->name, t->results.at[k].partition))
                t->results.at[k].error = HF_KAFKA_INVALID_REQUEST;
        }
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

/* Version 0 cannot report that no record is as late as the time, so it returns the end instead. */
static bool needs_end(const struct hf_kafka_call *call, const struct result *r)
{
    return call->version == 0 && r->time >= 0;
}

static void read_result(struct hf_kafka_call *call, struct result *r)
{
    (void)hf_kafka_read_array(call);
    r->error = (int16_t)hf_kafka_read_int(call);
    r->offset = hf_kafka_read_int(call);
    r->timestamp = hf_kafka_read_int(call);
}

static void finish(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    (void)hf_kafka_read_array(call);
    EACH_OPEN (response, t, r) {
        read_result(call, r);
        if (needs_end(call, r)) {
            struct result end;

            read_result(call, &end);
            r->offset = r->offset < 0 ? end.offset : r->offset;
        }
        r->offsets.at = &r->offset;
        r->offsets.n = r->error == HF_KAFKA_NONE && r->offsets_max > 0;
    }
    hf_kafka_respond(call);
}

static void ask(struct hf_kafka_call *call, struct hf_slice topic, int32_t partition, int64_t time)
{
    hf_kafka_word(call, topic);
    hf_kafka_word_int(call, partition);
    hf_kafka_word_int(call, time);
}

static void submit(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = begin_response(call);

    for (struct topic_result *t = response->topics.at; t < response->topics.at + response->topics.n; t++)
        if (!hf_kafka_may(call, "_offsets", "topic:", t->name, HF_KAFKA_DESCRIBE))
            for (uint32_t k = 0; k < t->results.n; k++)
                t->results.at[k].error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
    hf_kafka_word_str(call, "_offsets");
    hf_kafka_word_int(call, request->isolation != 0);
    EACH_OPEN (response, t, r) {
        ask(call, t->name, r->partition, r->time);
        if (needs_end(call, r))
            ask(call, t->name, r->partition, HF_TIME_END);
    }
    hf_kafka_submit_unchecked(call, finish);
}

static void start(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, submit);
}

const struct hf_kafka_api hf_kafka_offsets_apis[] = {
    {"ListOffsets", 2, 0, 7, 6, &request_schema, &response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS(NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, TOPIC), start, fail},
    {0},
};
