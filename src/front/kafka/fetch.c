/* fetch.c: Fetch, without fetch sessions: every response has session id 0, so clients keep sending full requests. */
#include "kafka/followers.h"
#include "kafka/results.h"
#include "kafka/rights.h"

#define ABORTED_BYTES 16u

struct position {
    int32_t partition, leader_epoch;
    int64_t offset;
    int32_t last_epoch;
    int64_t first;
    int32_t bytes_max;
};
HF_KAFKA_SCHEMA(position_schema, struct position,
                HF_KAFKA_FIELD(struct position, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct position, leader_epoch, HF_V_FROM(9)),
                HF_KAFKA_FIELD(struct position, offset, HF_V_ALL),
                HF_KAFKA_FIELD(struct position, last_epoch, HF_V_FROM(12)),
                HF_KAFKA_FIELD(struct position, first, HF_V_FROM(5)),
                HF_KAFKA_FIELD(struct position, bytes_max, HF_V_ALL));

struct topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct position) positions;
};
HF_KAFKA_SCHEMA(topic_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic, positions, HF_V_ALL, position_schema));

struct forgotten {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(int32_t) partitions;
};
HF_KAFKA_SCHEMA(forgotten_schema, struct forgotten,
                HF_KAFKA_FIELD(struct forgotten, name, HF_V_ALL),
                HF_KAFKA_LIST(struct forgotten, partitions, HF_V_ALL));

struct request {
    int32_t replica, wait_ms, bytes_min, bytes_max;
    int8_t isolation;
    int32_t session, session_epoch;
    HF_KAFKA_ARRAY_OF(struct topic) topics;
    HF_KAFKA_ARRAY_OF(struct forgotten) forgotten;
    struct hf_slice rack;
};
HF_KAFKA_SCHEMA(request_schema, struct request,
                HF_KAFKA_FIELD(struct request, replica, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, wait_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, bytes_min, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, bytes_max, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, isolation, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, session, HF_V_FROM(7)),
                HF_KAFKA_FIELD(struct request, session_epoch, HF_V_FROM(7), .preset = -1),
                HF_KAFKA_ARRAY(struct request, topics, HF_V_ALL, topic_schema),
                HF_KAFKA_ARRAY(struct request, forgotten, HF_V_FROM(7), forgotten_schema),
                HF_KAFKA_FIELD(struct request, rack, HF_V_FROM(11)));

struct aborted {
    int64_t producer, first;
};
HF_KAFKA_SCHEMA(aborted_schema, struct aborted,
                HF_KAFKA_FIELD(struct aborted, producer, HF_V_ALL),
                HF_KAFKA_FIELD(struct aborted, first, HF_V_ALL));

struct result {
    int32_t partition;
    int16_t error;
    int64_t end, stable, first;
    HF_KAFKA_ARRAY_OF(struct aborted) aborted;
    int32_t preferred_replica;
    struct hf_slice batches;
    const struct position *position;
};
HF_KAFKA_SCHEMA(result_schema, struct result,
                HF_KAFKA_FIELD(struct result, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, end, HF_V_ALL, .preset = -1),
                HF_KAFKA_FIELD(struct result, stable, HF_V_ALL, .preset = -1),
                HF_KAFKA_FIELD(struct result, first, HF_V_FROM(5), .preset = -1),
                HF_KAFKA_ARRAY(struct result, aborted, HF_V_ALL, aborted_schema, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct result, preferred_replica, HF_V_FROM(11), .preset = -1),
                HF_KAFKA_BYTES(struct result, batches, HF_V_ALL, .nullable = HF_V_ALL));

struct topic_result {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct result) results;
};
HF_KAFKA_SCHEMA(topic_result_schema, struct topic_result,
                HF_KAFKA_FIELD(struct topic_result, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic_result, results, HF_V_ALL, result_schema));

struct response {
    int32_t throttle_ms;
    int16_t error;
    int32_t session;
    HF_KAFKA_ARRAY_OF(struct topic_result) topics;
};
HF_KAFKA_SCHEMA(response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct response, error, HF_V_FROM(7)),
                HF_KAFKA_FIELD(struct response, session, HF_V_FROM(7)),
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
        HF_KAFKA_MAKE(call, t->results, topic->positions.n, result_schema);
        for (uint32_t k = 0; k < topic->positions.n; k++) {
            t->results.at[k].batches = hf_slice_str(""); /* some clients do not accept null */
            t->results.at[k].position = &topic->positions.at[k];
            t->results.at[k].partition = topic->positions.at[k].partition;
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

static void read_result(struct hf_kafka_call *call, struct result *r)
{
    struct hf_slice aborted;

    (void)hf_kafka_read_array(call);
    r->error = (int16_t)hf_kafka_read_int(call);
    r->first = hf_kafka_read_int(call);
    r->stable = hf_kafka_read_int(call);
    r->end = hf_kafka_read_int(call);
    aborted = hf_kafka_read_bytes(call);
    r->batches = hf_kafka_read_bytes(call);
    if (r->error == HF_KAFKA_STORAGE_ERROR && call->version < 6)
        r->error = HF_KAFKA_NOT_LEADER_OR_FOLLOWER;
    HF_KAFKA_MAKE_LIST(call, r->aborted, aborted.len / ABORTED_BYTES);
    for (size_t i = 0; i < r->aborted.n; i++) {
        r->aborted.at[i].producer = (int64_t)hf_load_u64(aborted.ptr + i * ABORTED_BYTES);
        r->aborted.at[i].first = (int64_t)hf_load_u64(aborted.ptr + i * ABORTED_BYTES + 8);
    }
}

static void finish(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    (void)hf_kafka_read_array(call);
    EACH_OPEN (response, t, r) {
        read_result(call, r);
    }
    hf_kafka_respond(call);
}

/* Returns false if a topic was refused. */
static bool check_rights(struct hf_kafka_call *call, struct response *response)
{
    bool may_all = true;

    for (struct topic_result *t = response->topics.at; t < response->topics.at + response->topics.n; t++) {
        if (hf_kafka_may(call, "_fetch", "topic:", t->name, HF_ACCESS_READ))
            continue;
        may_all = false;
        for (uint32_t k = 0; k < t->results.n; k++)
            t->results.at[k].error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    return may_all;
}

/* A response larger than one second of the user's byte-rate would cause a long pause. */
static int64_t within_rate(const struct hf_kafka_call *call, int64_t bytes)
{
    const struct hf_rights_user *user = call->session->login.user;
    int64_t rate = user != NULL ? (int64_t)user->rates.bytes : 0;

    return rate != 0 && rate < bytes ? rate : bytes;
}

static void submit(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;
    uint32_t n_words;
    bool may_all;

    may_all = check_rights(call, begin_response(call));
    hf_kafka_word_str(call, "_fetch");
    hf_kafka_word_int(call, request->isolation != 0);
    hf_kafka_word_int(call, may_all ? request->wait_ms : 0);
    hf_kafka_word_int(call, within_rate(call, request->bytes_min));
    hf_kafka_word_int(call, within_rate(call, request->bytes_max));
    n_words = call->req.args.n;
    EACH_OPEN (response, t, r) {
        hf_kafka_word(call, t->name);
        hf_kafka_word_int(call, r->partition);
        hf_kafka_word_int(call, r->position->offset);
        hf_kafka_word_int(call, r->position->bytes_max);
    }
    if (call->req.args.n == n_words)
        hf_kafka_respond(call);
    else
        hf_kafka_submit(call, finish);
}

/* Answers a full request without records and without a session. Returns false if it is to be served here after all. */
static bool redirect(struct hf_kafka_call *call, int32_t route)
{
    const struct request *request = call->request;
    struct response *response;
    uint64_t positions = 0;

    for (const struct topic *t = request->topics.at; t < request->topics.at + request->topics.n; t++)
        for (const struct position *p = t->positions.at; p < t->positions.at + t->positions.n; p++)
            positions += hf_kafka_position_hash(t->name, p->partition, p->offset);
    if (positions == 0 || hf_kafka_take_route(call, route, positions) == HF_KAFKA_ROUTE_HERE)
        return false;
    response = begin_response(call);
    EACH_OPEN (response, t, r) {
        if (route == HF_KAFKA_ROUTE_LEADER)
            r->error = HF_KAFKA_NOT_LEADER_OR_FOLLOWER;
        else
            r->preferred_replica = route;
    }
    hf_kafka_respond(call);
    return true;
}

static void start(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;
    int32_t route = HF_KAFKA_ROUTE_HERE;

    if (call->version >= 11 && request->replica < 0)
        route = hf_kafka_route(call, request->rack);
    if (request->session_epoch > 0) { /* an incremental request; the client then sends a full one */
        response->error = HF_KAFKA_FETCH_SESSION_ID_NOT_FOUND;
        hf_kafka_respond(call);
        return;
    }
    if (route != HF_KAFKA_ROUTE_HERE && redirect(call, route))
        return;
    for (uint32_t i = 0; i < request->topics.n; i++) {
        if (!hf_kafka_seems_allowed(call, "_fetch", "topic:", request->topics.at[i].name, HF_ACCESS_READ)) {
            hf_kafka_refresh_rights(call, submit);
            return;
        }
    }
    submit(call);
}

/* Consumers retry after NOT_LEADER_OR_FOLLOWER, but Java's takes REQUEST_TIMED_OUT for a fatal error. */
const struct hf_kafka_api hf_kafka_fetch_apis[] = {
    {"Fetch", 1, 4, 12, 12, &request_schema, &response_schema, 0,
     HF_KAFKA_ERRORS(NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, TOPIC), start, fail},
    {0},
};
