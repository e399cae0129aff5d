/* transaction_admin.c: DescribeTransactions and ListTransactions. */
#include "kafka/rights.h"

#include <stdlib.h>

struct topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(int32_t) partitions;
};

struct transaction {
    int16_t error, epoch;
    struct hf_slice id, state;
    int32_t timeout_ms;
    int64_t start_ms, producer;
    HF_KAFKA_ARRAY_OF(struct topic) topics;
};

struct response {
    int32_t throttle_ms;
    int16_t error;
    HF_KAFKA_ARRAY_OF(struct hf_slice) unknown_states;
    HF_KAFKA_ARRAY_OF(struct transaction) transactions;
};

/* ---- DescribeTransactions ------------------------------------------------------------------------- */

struct describe_request {
    HF_KAFKA_ARRAY_OF(struct hf_slice) ids;
};
HF_KAFKA_SCHEMA(describe_request_schema, struct describe_request,
                HF_KAFKA_LIST(struct describe_request, ids, HF_V_ALL));

HF_KAFKA_SCHEMA(topic_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_LIST(struct topic, partitions, HF_V_ALL));
HF_KAFKA_SCHEMA(described_schema, struct transaction,
                HF_KAFKA_FIELD(struct transaction, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct transaction, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct transaction, state, HF_V_ALL),
                HF_KAFKA_FIELD(struct transaction, timeout_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct transaction, start_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct transaction, producer, HF_V_ALL),
                HF_KAFKA_FIELD(struct transaction, epoch, HF_V_ALL),
                HF_KAFKA_ARRAY(struct transaction, topics, HF_V_ALL, topic_schema));
HF_KAFKA_SCHEMA(describe_response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct response, transactions, HF_V_ALL, described_schema));

static struct response *begin_response(struct hf_kafka_call *call)
{
    const struct describe_request *request = call->request;
    struct response *response = call->response;

    if (response->transactions.at != NULL)
        return response;
    response->transactions.at = hf_kafka_alloc(call, request->ids.n, sizeof *response->transactions.at);
    for (uint32_t i = 0; i < request->ids.n; i++)
        if (!hf_kafka_is_repeated(call, request->ids.at[i], 0))
            response->transactions.at[response->transactions.n++].id = request->ids.at[i];
    return response;
}

static void fail_describe(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct response *response = begin_response(call);

    (void)message;
    for (uint32_t i = 0; i < response->transactions.n; i++)
        if (response->transactions.at[i].error == HF_KAFKA_NONE)
            response->transactions.at[i].error = error;
}

static void read_topics(struct hf_kafka_call *call, struct transaction *t)
{
    uint32_t n = hf_kafka_read_array(call);

    t->topics.at = hf_kafka_alloc(call, n, sizeof *t->topics.at);
    for (; n > 0; n--) {
        struct topic *topic = &t->topics.at[t->topics.n];

        (void)hf_kafka_read_array(call);
        topic->name = hf_kafka_read_bytes(call);
        HF_KAFKA_MAKE_LIST(call, topic->partitions, hf_kafka_read_array(call));
        for (uint32_t i = 0; i < topic->partitions.n; i++)
            topic->partitions.at[i] = (int32_t)hf_kafka_read_int(call);
        t->topics.n += hf_kafka_sees(call, "_txn-describe", "topic:", topic->name);
    }
}

static void finish_describe(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    (void)hf_kafka_read_array(call);
    for (uint32_t i = 0; i < response->transactions.n; i++) {
        struct transaction *t = &response->transactions.at[i];

        if (t->error != HF_KAFKA_NONE)
            continue;
        (void)hf_kafka_read_array(call);
        t->error = (int16_t)hf_kafka_read_int(call);
        if (t->error != HF_KAFKA_NONE)
            continue;
        t->state = hf_kafka_read_bytes(call);
        t->timeout_ms = (int32_t)hf_kafka_read_int(call);
        t->start_ms = hf_kafka_read_int(call);
        t->producer = hf_kafka_read_int(call);
        t->epoch = (int16_t)hf_kafka_read_int(call);
        read_topics(call, t);
    }
    hf_kafka_respond(call);
}

static void submit_describe(struct hf_kafka_call *call)
{
    struct response *response = begin_response(call);

    hf_kafka_word_str(call, "_txn-describe");
    for (uint32_t i = 0; i < response->transactions.n; i++) {
        struct transaction *t = &response->transactions.at[i];

        if (hf_kafka_may(call, "_txn-describe", "txn:", t->id, HF_KAFKA_DESCRIBE))
            hf_kafka_word(call, t->id);
        else
            t->error = HF_KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    }
    hf_kafka_submit_unchecked(call, finish_describe);
}

static void start_describe(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, submit_describe);
}

/* ---- ListTransactions ----------------------------------------------------------------------------- */

struct list_request {
    HF_KAFKA_ARRAY_OF(struct hf_slice) states;
    HF_KAFKA_ARRAY_OF(int64_t) producers;
    int64_t duration_ms;
    unsigned wanted_states; /* not on the wire; bits of bit_of_state */
};
HF_KAFKA_SCHEMA(list_request_schema, struct list_request,
                HF_KAFKA_LIST(struct list_request, states, HF_V_ALL),
                HF_KAFKA_LIST(struct list_request, producers, HF_V_ALL),
                HF_KAFKA_FIELD(struct list_request, duration_ms, HF_V_FROM(1), .preset = -1));

HF_KAFKA_SCHEMA(listed_schema, struct transaction,
                HF_KAFKA_FIELD(struct transaction, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct transaction, producer, HF_V_ALL),
                HF_KAFKA_FIELD(struct transaction, state, HF_V_ALL));
HF_KAFKA_SCHEMA(list_response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct response, error, HF_V_ALL),
                HF_KAFKA_LIST(struct response, unknown_states, HF_V_ALL),
                HF_KAFKA_ARRAY(struct response, transactions, HF_V_ALL, listed_schema));

/* Returns 0 for a name that Kafka does not know. The last four states never occur here. */
static unsigned bit_of_state(struct hf_slice name)
{
    static const char *const names[] = {"Empty",         "Ongoing",      "CompleteCommit",    "CompleteAbort",
                                        "PrepareCommit", "PrepareAbort", "PrepareEpochFence", "Dead"};

    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++)
        if (hf_slice_eq(name, hf_slice_str(names[i])))
            return 1u << i;
    return 0;
}

static int compare_producers(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

static bool is_wanted(const struct list_request *request, const struct transaction *t)
{
    return (request->states.n == 0 || (request->wanted_states & bit_of_state(t->state)) != 0) &&
           (request->producers.n == 0 || bsearch(&t->producer, request->producers.at, request->producers.n,
                                                 sizeof t->producer, compare_producers) != NULL);
}

static void finish_list(struct hf_kafka_call *call)
{
    struct list_request *request = call->request;
    struct response *response = call->response;
    uint32_t n = hf_kafka_read_array(call);

    qsort(request->producers.at, request->producers.n, sizeof *request->producers.at, compare_producers);
    response->transactions.at = hf_kafka_alloc(call, n, sizeof *response->transactions.at);
    for (; n > 0; n--) {
        struct transaction *t = &response->transactions.at[response->transactions.n];

        (void)hf_kafka_read_array(call);
        t->id = hf_kafka_read_bytes(call);
        t->producer = hf_kafka_read_int(call);
        t->state = hf_kafka_read_bytes(call);
        response->transactions.n += is_wanted(request, t) && hf_kafka_sees(call, "_txn-list", "txn:", t->id);
    }
    hf_kafka_respond(call);
}

static void fail_list(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    ((struct response *)call->response)->error = error;
}

/* Clients add up the lists of all brokers, so only the coordinator has any transactions. */
static void start_list(struct hf_kafka_call *call)
{
    const struct hf_kafka_cluster *cluster = hf_kafka_cluster(call);
    bool is_coordinator_shard = hf_kafka_own_shard(call) == hf_kafka_controller_shard(call);
    struct list_request *request = call->request;
    struct response *response = call->response;

    response->unknown_states.at = hf_kafka_alloc(call, request->states.n, sizeof *response->unknown_states.at);
    for (uint32_t i = 0; i < request->states.n; i++) {
        unsigned bit = bit_of_state(request->states.at[i]);

        request->wanted_states |= bit;
        if (bit == 0)
            response->unknown_states.at[response->unknown_states.n++] = request->states.at[i];
    }
    if (is_coordinator_shard && cluster->controller < 0) {
        hf_kafka_fail(call, call->api->errors.not_done, "");
    } else if (cluster->controller != cluster->self) {
        hf_kafka_respond(call);
    } else {
        hf_kafka_word_str(call, "_txn-list");
        hf_kafka_word_int(call, request->wanted_states == bit_of_state(hf_slice_str("Ongoing")));
        hf_kafka_word_int(call, request->duration_ms);
        hf_kafka_submit_unchecked(call, finish_list);
    }
}

const struct hf_kafka_api hf_kafka_transaction_admin_apis[] = {
    {"DescribeTransactions", 65, 0, 0, 0, &describe_request_schema, &describe_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_COORDINATOR(TRANSACTIONAL_ID), start_describe, fail_describe},
    /* Java's client repeats this request only after COORDINATOR_LOAD_IN_PROGRESS. */
    {"ListTransactions", 66, 0, 1, 0, &list_request_schema, &list_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS(COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_LOAD_IN_PROGRESS,
                     TRANSACTIONAL_ID),
     start_list, fail_list},
    {0},
};
