/* metadata.c: Metadata and FindCoordinator, which direct clients to a broker (cluster.c).
 *
 * Metadata always runs a linearizable read, even for no topics, so that a node that is cut off does not go on naming a
 * former leader. Every shard has all topics, so any that has a leader can run it. Leader epochs are -1, which turns off
 * the clients' checks for truncation: no offset is ever reused. */
#include "kafka/api.h"

#include "group/group.h"
#include "kafka/rights.h"
#include "kafka/visible.h"
#include "topic/topic.h"

#include <stdlib.h>

/* ---- Metadata ------------------------------------------------------------------------------------- */

struct wanted {
    struct hf_kafka_uuid id;
    struct hf_slice name;
};
HF_KAFKA_SCHEMA(wanted_schema, struct wanted,
                HF_KAFKA_FIELD(struct wanted, id, HF_V_FROM(10)),
                HF_KAFKA_FIELD(struct wanted, name, HF_V_ALL, .nullable = HF_V_FROM(10)));

struct request {
    HF_KAFKA_ARRAY_OF(struct wanted) topics;
    bool may_create, wants_cluster_operations, wants_topic_operations;
};
HF_KAFKA_SCHEMA(request_schema, struct request,
                HF_KAFKA_ARRAY(struct request, topics, HF_V_ALL, wanted_schema, .nullable = HF_V_FROM(1)),
                HF_KAFKA_FIELD(struct request, may_create, HF_V_FROM(4), .preset = true),
                HF_KAFKA_FIELD(struct request, wants_cluster_operations, HF_V(8, 10)),
                HF_KAFKA_FIELD(struct request, wants_topic_operations, HF_V_FROM(8)));

struct broker {
    int32_t id, port;
    struct hf_slice host, rack;
};
HF_KAFKA_SCHEMA(broker_schema, struct broker,
                HF_KAFKA_FIELD(struct broker, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct broker, host, HF_V_ALL),
                HF_KAFKA_FIELD(struct broker, port, HF_V_ALL),
                HF_KAFKA_FIELD(struct broker, rack, HF_V_FROM(1), .nullable = HF_V_ALL));

struct partition {
    int16_t error;
    int32_t index, leader, leader_epoch;
    HF_KAFKA_ARRAY_OF(int32_t) replicas, in_sync, offline;
};
HF_KAFKA_SCHEMA(partition_schema, struct partition,
                HF_KAFKA_FIELD(struct partition, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, index, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, leader, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, leader_epoch, HF_V_FROM(7), .preset = -1),
                HF_KAFKA_LIST(struct partition, replicas, HF_V_ALL),
                HF_KAFKA_LIST(struct partition, in_sync, HF_V_ALL),
                HF_KAFKA_LIST(struct partition, offline, HF_V_FROM(5)));

struct topic {
    int16_t error;
    struct hf_slice name;
    struct hf_kafka_uuid id;
    bool is_internal;
    HF_KAFKA_ARRAY_OF(struct partition) partitions;
    int32_t operations;
    struct hf_placement placement;
    bool is_pending; /* the current command names it */
};
HF_KAFKA_SCHEMA(topic_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL, .nullable = HF_V_FROM(12)),
                HF_KAFKA_FIELD(struct topic, id, HF_V_FROM(10)),
                HF_KAFKA_FIELD(struct topic, is_internal, HF_V_FROM(1)),
                HF_KAFKA_ARRAY(struct topic, partitions, HF_V_ALL, partition_schema),
                HF_KAFKA_FIELD(struct topic, operations, HF_V_FROM(8), .preset = INT32_MIN));

struct response {
    int32_t throttle_ms, controller, operations;
    HF_KAFKA_ARRAY_OF(struct broker) brokers;
    struct hf_slice cluster_id;
    HF_KAFKA_ARRAY_OF(struct topic) topics;
};
HF_KAFKA_SCHEMA(response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_FROM(3)),
                HF_KAFKA_ARRAY(struct response, brokers, HF_V_ALL, broker_schema),
                HF_KAFKA_FIELD(struct response, cluster_id, HF_V_FROM(2), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct response, controller, HF_V_FROM(1), .preset = -1),
                HF_KAFKA_ARRAY(struct response, topics, HF_V_ALL, topic_schema),
                HF_KAFKA_FIELD(struct response, operations, HF_V(8, 10), .preset = INT32_MIN));

static bool wants_all(const struct hf_kafka_call *call)
{
    const struct request *request = call->request;

    return request->topics.at == NULL || (call->version == 0 && request->topics.n == 0);
}

static bool has_id(const struct wanted *w)
{
    static const struct hf_kafka_uuid zero;

    return memcmp(&w->id, &zero, sizeof zero) != 0;
}

static int compare_ids(const void *a, const void *b)
{
    return memcmp(&((const struct wanted *)a)->id, &((const struct wanted *)b)->id, sizeof(struct hf_kafka_uuid));
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(((const struct wanted *)a)->name, ((const struct wanted *)b)->name);
}

/* As in Kafka, names are ignored if the request has any id. */
static bool is_by_id(const struct request *request)
{
    for (uint32_t i = 0; i < request->topics.n; i++)
        if (has_id(&request->topics.at[i]))
            return true;
    return false;
}

/* Lists each requested topic once in the response. Repetitions would multiply its size. */
static void list_wanted(struct hf_kafka_call *call)
{
    struct request *request = call->request;
    struct response *response = call->response;
    bool by_id = is_by_id(request);
    int (*compare)(const void *, const void *) = by_id ? compare_ids : compare_names;

    if (request->topics.n > 1)
        qsort(request->topics.at, request->topics.n, sizeof *request->topics.at, compare);
    HF_KAFKA_MAKE(call, response->topics, request->topics.n, topic_schema);
    response->topics.n = 0;
    for (uint32_t i = 0; i < request->topics.n; i++) {
        const struct wanted *w = &request->topics.at[i];
        struct topic *t = &response->topics.at[response->topics.n];

        if ((i > 0 && compare(w - 1, w) == 0) || (by_id && !has_id(w)))
            continue;
        t->is_pending = true;
        t->id = w->id;
        if (!by_id)
            t->name = w->name;
        response->topics.n++;
    }
}

/* Sets all but the leaders and replicas, which `describe_cluster` adds last. */
static void read_topic(struct hf_kafka_call *call, struct topic *t)
{
    struct hf_kafka_topic found;

    hf_kafka_read_topic(call, &found);
    t->error = found.error;
    if (t->error != HF_KAFKA_NONE)
        return;
    if (found.id.len != sizeof t->id) {
        call->reply.failed = true;
        return;
    }
    t->name = found.name;
    t->placement = found.placement;
    memcpy(&t->id, found.id.ptr, found.id.len);
    HF_KAFKA_MAKE(call, t->partitions, found.placement.n_partitions, partition_schema);
}

/* kafka-python asks for these, and cannot read the value that stands for "omitted". */
static void describe_operations(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;

    if (request->wants_cluster_operations)
        response->operations = hf_kafka_cluster_operations(call);
    for (uint32_t i = 0; request->wants_topic_operations && i < response->topics.n; i++)
        response->topics.at[i].operations = hf_kafka_topic_operations(call, response->topics.at[i].name);
}

static struct partition describe_partition(const struct hf_kafka_cluster *cluster, const struct topic *t,
                                           uint32_t index)
{
    const struct hf_kafka_shard *shard = hf_kafka_shard_of(cluster, hf_placement_slot(&t->placement, index));

    return (struct partition){.error = shard->leader < 0 ? HF_KAFKA_LEADER_NOT_AVAILABLE : HF_KAFKA_NONE,
                              .index = (int32_t)index,
                              .leader = shard->leader,
                              .leader_epoch = -1,
                              .replicas = {shard->voters.at, shard->voters.n},
                              .in_sync = {shard->in_sync.at, shard->in_sync.n}};
}

static void describe_cluster(struct hf_kafka_call *call)
{
    const struct hf_kafka_cluster *cluster = hf_kafka_cluster(call);
    struct response *response = call->response;

    hf_kafka_withhold_partial(call, cluster);
    response->cluster_id = cluster->id;
    response->controller = cluster->controller;
    HF_KAFKA_MAKE(call, response->brokers, cluster->brokers.n, broker_schema);
    for (uint32_t i = 0; i < cluster->brokers.n; i++) {
        const struct hf_kafka_broker *b = &cluster->brokers.at[i];

        response->brokers.at[i] = (struct broker){.id = b->id, .host = b->host, .port = b->port, .rack = b->rack};
    }
    for (struct topic *t = response->topics.at; t < response->topics.at + response->topics.n; t++)
        for (uint32_t i = 0; i < t->partitions.n; i++)
            t->partitions.at[i] = describe_partition(cluster, t, i);
    describe_operations(call);
}

static void respond(struct hf_kafka_call *call)
{
    describe_cluster(call);
    hf_kafka_respond(call);
}

/* Reads the reply to a command that has named the pending topics. Returns its may-create. */
static bool read_pending(struct hf_kafka_call *call)
{
    struct response *response = call->response;
    bool may_create;

    (void)hf_kafka_read_array(call);
    may_create = hf_kafka_read_int(call) != 0;
    (void)hf_kafka_read_array(call);
    for (uint32_t i = 0; i < response->topics.n; i++)
        if (response->topics.at[i].is_pending)
            read_topic(call, &response->topics.at[i]);
    return may_create;
}

static void on_created(struct hf_kafka_call *call)
{
    (void)read_pending(call);
    respond(call);
}

/* The error does not reveal whether a name exists, or which name belongs to an id. */
static void check_rights(struct hf_kafka_call *call, struct topic *t, bool by_id)
{
    if (t->name.ptr == NULL || hf_kafka_may(call, "_metadata", "topic:", t->name, HF_KAFKA_DESCRIBE))
        return;
    t->error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
    t->partitions.n = 0;
    if (by_id)
        t->name = hf_slice(NULL, 0);
    else
        t->id = (struct hf_kafka_uuid){0};
}

static void on_found(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;
    bool by_id = is_by_id(request), may_create = read_pending(call) && request->may_create && !by_id;

    hf_kafka_word_str(call, "_topic-ensure");
    for (struct topic *t = response->topics.at; t < response->topics.at + response->topics.n; t++) {
        check_rights(call, t, by_id);
        t->is_pending = may_create && t->error == HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION &&
                        !hf_topic_name_is_internal(t->name) &&
                        hf_kafka_may(call, "_topic-ensure", "topic:", t->name, HF_ACCESS_WRITE);
        if (t->is_pending)
            hf_kafka_word(call, t->name);
    }
    if (call->req.args.n == 1)
        respond(call);
    else if (hf_kafka_map(call) != NULL && hf_kafka_cluster(call)->controller < 0) /* the other topics must not wait */
        hf_kafka_fail(call, HF_KAFKA_LEADER_NOT_AVAILABLE, "");
    else
        hf_kafka_submit(call, on_created);
}

static void on_listed(struct hf_kafka_call *call)
{
    struct response *response = call->response;
    uint32_t n;

    (void)hf_kafka_read_array(call);
    (void)hf_kafka_read_int(call);
    n = hf_kafka_read_array(call);
    HF_KAFKA_MAKE(call, response->topics, n, topic_schema);
    for (response->topics.n = 0; n > 0; n--) {
        struct topic *t = &response->topics.at[response->topics.n];

        read_topic(call, t);
        response->topics.n += t->error == HF_KAFKA_NONE && hf_kafka_sees(call, "_metadata", "topic:", t->name);
    }
    respond(call);
}

static void list_visible(struct hf_kafka_call *call)
{
    struct hf_args names;
    bool is_narrow = hf_kafka_find_visible(call, HF_NAMES_TOPICS, &names);

    hf_kafka_word_str(call, "_metadata");
    hf_kafka_word_str(call, is_narrow ? "NAMES" : "ALL");
    for (uint32_t i = 0; i < names.n; i++)
        hf_kafka_word(call, names.at[i]);
    hf_kafka_choose_shard(call, hf_kafka_shard_with_leader(call));
    hf_kafka_submit(call, on_listed);
}

static void start_metadata(struct hf_kafka_call *call)
{
    const struct response *response = call->response;
    bool by_id = is_by_id(call->request);

    list_wanted(call);
    if (wants_all(call) && hf_kafka_await_visible(call, HF_NAMES_TOPICS, list_visible))
        return;
    hf_kafka_word_str(call, "_metadata");
    hf_kafka_word_str(call, wants_all(call) ? "ALL" : by_id ? "UUIDS" : "NAMES");
    for (const struct topic *t = response->topics.at; t < response->topics.at + response->topics.n; t++)
        hf_kafka_word(call, by_id ? hf_slice(&t->id, sizeof t->id) : t->name);
    hf_kafka_choose_shard(call, hf_kafka_shard_with_leader(call));
    hf_kafka_submit(call, wants_all(call) ? on_listed : on_found);
}

/* A request for all topics has no place for an error, and an empty list would end subscriptions by pattern. */
static void fail_metadata(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct response *response = call->response;

    (void)message;
    if (response->topics.n == 0)
        list_wanted(call);
    if (wants_all(call))
        call->is_silent = call->closes = true;
    for (uint32_t i = 0; i < response->topics.n; i++)
        if (response->topics.at[i].is_pending)
            response->topics.at[i].error = error;
    describe_cluster(call);
}

/* ---- FindCoordinator ------------------------------------------------------------------------------ */

enum key_type { KEY_GROUP, KEY_TRANSACTION };

struct find_request {
    struct hf_slice key;
    int8_t key_type;
    HF_KAFKA_ARRAY_OF(struct hf_slice) keys;
};
HF_KAFKA_SCHEMA(find_request_schema, struct find_request,
                HF_KAFKA_FIELD(struct find_request, key, HF_V(0, 3)),
                HF_KAFKA_FIELD(struct find_request, key_type, HF_V_FROM(1)),
                HF_KAFKA_LIST(struct find_request, keys, HF_V_FROM(4)));

/* From version 4 on, the response has one of these for each key. */
struct find_response {
    int32_t throttle_ms, id, port;
    int16_t error;
    struct hf_slice key, message, host;
    HF_KAFKA_ARRAY_OF(struct find_response) coordinators;
};
HF_KAFKA_SCHEMA(coordinator_schema, struct find_response,
                HF_KAFKA_FIELD(struct find_response, key, HF_V_ALL),
                HF_KAFKA_FIELD(struct find_response, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct find_response, host, HF_V_ALL),
                HF_KAFKA_FIELD(struct find_response, port, HF_V_ALL),
                HF_KAFKA_FIELD(struct find_response, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct find_response, message, HF_V_ALL, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(find_response_schema, struct find_response,
                HF_KAFKA_FIELD(struct find_response, throttle_ms, HF_V_FROM(1)),
                HF_KAFKA_FIELD(struct find_response, error, HF_V(0, 3)),
                HF_KAFKA_FIELD(struct find_response, message, HF_V(1, 3), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct find_response, id, HF_V(0, 3)),
                HF_KAFKA_FIELD(struct find_response, host, HF_V(0, 3)),
                HF_KAFKA_FIELD(struct find_response, port, HF_V(0, 3)),
                HF_KAFKA_ARRAY(struct find_response, coordinators, HF_V_FROM(4), coordinator_schema));

static struct find_response refusal(int16_t error, struct hf_slice message)
{
    return (struct find_response){.id = -1, .port = -1, .error = error, .message = message};
}

static struct find_response find(const struct hf_kafka_cluster *cluster, int8_t key_type, struct hf_slice key)
{
    int32_t leader = hf_kafka_shard_of(cluster, key_type == KEY_GROUP ? hf_group_slot(key) : 0)->leader;

    for (const struct hf_kafka_broker *b = cluster->brokers.at; b < cluster->brokers.at + cluster->brokers.n; b++)
        if (b->id == leader)
            return (struct find_response){.id = b->id, .host = b->host, .port = b->port};
    return refusal(HF_KAFKA_COORDINATOR_NOT_AVAILABLE, hf_slice_str("No leader is known to this node."));
}

static void fail_find(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    const struct find_request *request = call->request;
    struct find_response *response = call->response;

    *response = refusal(error, message);
    HF_KAFKA_MAKE_LIST(call, response->coordinators, request->keys.n);
    for (uint32_t i = 0; i < request->keys.n; i++) {
        response->coordinators.at[i] = refusal(error, message);
        response->coordinators.at[i].key = request->keys.at[i];
    }
}

static void start_find(struct hf_kafka_call *call)
{
    const struct find_request *request = call->request;
    const struct hf_kafka_cluster *cluster = hf_kafka_cluster(call);
    struct find_response *response = call->response;

    if (request->key_type != KEY_GROUP && request->key_type != KEY_TRANSACTION) {
        hf_kafka_fail(call, HF_KAFKA_INVALID_REQUEST, "Only groups and transactions have a coordinator.");
        return;
    }
    *response = find(cluster, request->key_type, request->key);
    HF_KAFKA_MAKE_LIST(call, response->coordinators, request->keys.n);
    for (uint32_t i = 0; i < request->keys.n; i++) {
        response->coordinators.at[i] = find(cluster, request->key_type, request->keys.at[i]);
        response->coordinators.at[i].key = request->keys.at[i];
    }
    hf_kafka_respond(call);
}

const struct hf_kafka_api hf_kafka_metadata_apis[] = {
    {"Metadata", 3, 0, 12, 9, &request_schema, &response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS(LEADER_NOT_AVAILABLE, LEADER_NOT_AVAILABLE, STORAGE_ERROR, TOPIC), start_metadata, fail_metadata},
    {"FindCoordinator", 10, 0, 4, 3, &find_request_schema, &find_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_COORDINATOR(GROUP), start_find, fail_find},
    {0},
};
