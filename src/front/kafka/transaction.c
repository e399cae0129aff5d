/* transaction.c: InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit and EndTxn. */
#include "command/slot.h"
#include "group/group.h"
#include "kafka/api.h"
#include "kafka/rights.h"
#include "map/breakage.h"
#include "topic/topic.h"

/* The members with which most requests begin. */
#define SENDER_MEMBERS                                                                                                 \
    struct hf_slice id;                                                                                                \
    int64_t producer;                                                                                                  \
    int16_t epoch
#define SENDER_FIELDS(S)                                                                                               \
    HF_KAFKA_FIELD(S, id, HF_V_ALL), HF_KAFKA_FIELD(S, producer, HF_V_ALL), HF_KAFKA_FIELD(S, epoch, HF_V_ALL)

static void begin_command(struct hf_kafka_call *call, const char *name, struct hf_slice id, int64_t producer,
                          int16_t epoch)
{
    hf_kafka_word_str(call, name);
    hf_kafka_word(call, id);
    hf_kafka_word_int(call, producer);
    hf_kafka_word_int(call, epoch);
}

/* Reads the reply up to its errors. */
static void read_revision(struct hf_kafka_call *call)
{
    hf_kafka_read_array(call);
    hf_kafka_note_revision(call, (uint64_t)hf_kafka_read_int(call));
}

/* Versions before `first_with_fenced` lack PRODUCER_FENCED. */
static int16_t read_error(struct hf_kafka_call *call, int16_t first_with_fenced)
{
    int16_t error = hf_kafka_read_error(call);

    if (error == HF_KAFKA_PRODUCER_FENCED && call->version < first_with_fenced)
        return HF_KAFKA_INVALID_PRODUCER_EPOCH;
    return error;
}

/* ---- responses with one error --------------------------------------------------------------------- */

struct single_response {
    int32_t throttle_ms;
    int16_t error;
};
HF_KAFKA_SCHEMA(single_response_schema, struct single_response,
                HF_KAFKA_FIELD(struct single_response, throttle_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct single_response, error, HF_V_ALL));

static void fail_single(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct single_response *response = call->response;

    (void)message;
    response->error = error;
}

static void finish_single(struct hf_kafka_call *call)
{
    struct single_response *response = call->response;

    read_revision(call);
    response->error = read_error(call, 2);
    hf_kafka_respond(call);
}

/* ---- responses with an error for each partition --------------------------------------------------- */

struct partition_result {
    int32_t partition;
    int16_t error;
};
HF_KAFKA_SCHEMA(partition_result_schema, struct partition_result,
                HF_KAFKA_FIELD(struct partition_result, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition_result, error, HF_V_ALL));

struct topic_result {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct partition_result) partitions;
    bool is_denied;
};
HF_KAFKA_SCHEMA(topic_result_schema, struct topic_result, HF_KAFKA_FIELD(struct topic_result, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic_result, partitions, HF_V_ALL, partition_result_schema));

struct topics_response {
    int32_t throttle_ms;
    HF_KAFKA_ARRAY_OF(struct topic_result) topics;
};
HF_KAFKA_SCHEMA(topics_response_schema, struct topics_response,
                HF_KAFKA_FIELD(struct topics_response, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topics_response, topics, HF_V_ALL, topic_result_schema));

/* Sets the errors of all partitions: from the reply if `error` is 0. */
static void set_errors(struct hf_kafka_call *call, int16_t error, int16_t first_with_fenced)
{
    struct topics_response *response = call->response;

    for (uint32_t i = 0; i < response->topics.n; i++) {
        struct topic_result *topic = &response->topics.at[i];

        for (uint32_t j = 0; j < topic->partitions.n; j++) {
            if (topic->is_denied)
                topic->partitions.at[j].error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
            else if (error != HF_KAFKA_NONE)
                topic->partitions.at[j].error = error;
            else
                topic->partitions.at[j].error = read_error(call, first_with_fenced);
        }
    }
}

/* Returns true if the user may use all topics of the response. */
static bool check_topics(struct hf_kafka_call *call, const char *command, unsigned access)
{
    struct topics_response *response = call->response;
    bool may_all = true;

    for (uint32_t i = 0; i < response->topics.n; i++) {
        response->topics.at[i].is_denied = !hf_kafka_may(call, command, "topic:", response->topics.at[i].name, access);
        may_all &= !response->topics.at[i].is_denied;
    }
    return may_all;
}

/* These three end the step if they return true. The requests are not forwarded to shard 0, because they need revisions
 * of its log. Those of a tenant follow it through a split (R629). */
static bool refuses_elsewhere(struct hf_kafka_call *call)
{
    if (hf_kafka_own_shard(call) == hf_kafka_controller_shard(call) || hf_kafka_follows_tenant(call, true))
        return false;
    hf_kafka_fail(call, HF_KAFKA_NOT_COORDINATOR, "");
    return true;
}

static bool refuses_id(struct hf_kafka_call *call, const char *command, struct hf_slice id)
{
    if (hf_kafka_may(call, command, "txn:", id, HF_ACCESS_WRITE))
        return false;
    hf_kafka_fail(call, HF_KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "");
    return true;
}

static bool refuses_group(struct hf_kafka_call *call, const char *command, struct hf_slice group)
{
    if (hf_kafka_may(call, command, "group:", group, HF_ACCESS_WRITE))
        return false;
    hf_kafka_fail(call, HF_KAFKA_GROUP_AUTHORIZATION_FAILED, "");
    return true;
}

/* ---- InitProducerId ------------------------------------------------------------------------------- */

struct init_request {
    SENDER_MEMBERS;
    int32_t timeout_ms;
};
HF_KAFKA_SCHEMA(init_request_schema, struct init_request,
                HF_KAFKA_FIELD(struct init_request, id, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct init_request, timeout_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct init_request, producer, HF_V_FROM(3), .preset = -1),
                HF_KAFKA_FIELD(struct init_request, epoch, HF_V_FROM(3), .preset = -1));

struct init_response {
    int32_t throttle_ms;
    int16_t error;
    int64_t producer;
    int16_t epoch;
};
HF_KAFKA_SCHEMA(init_response_schema, struct init_response, HF_KAFKA_FIELD(struct init_response, throttle_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct init_response, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct init_response, producer, HF_V_ALL, .preset = -1),
                HF_KAFKA_FIELD(struct init_response, epoch, HF_V_ALL, .preset = -1));

static void fail_init(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    const struct init_request *request = call->request;
    struct init_response *response = call->response;

    (void)message;
    response->error = error;
    if (request->id.ptr == NULL && error == HF_KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
        response->error = HF_KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    if (request->id.ptr == NULL && error == HF_KAFKA_NOT_COORDINATOR) /* it has no coordinator to look for */
        response->error = HF_KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
}

static void finish_init_idempotent(struct hf_kafka_call *call)
{
    struct init_response *response = call->response;

    response->producer = hf_kafka_read_int(call);
    response->epoch = 0;
    hf_kafka_respond(call);
}

static void finish_init(struct hf_kafka_call *call)
{
    struct init_response *response = call->response;

    hf_kafka_read_array(call);
    response->error = read_error(call, 4);
    response->producer = hf_kafka_read_int(call);
    response->epoch = (int16_t)hf_kafka_read_int(call);
    hf_kafka_respond(call);
}

static void start_init(struct hf_kafka_call *call)
{
    const struct init_request *request = call->request;

    if (request->id.ptr == NULL) {
        hf_kafka_word_str(call, "_producer-init");
        hf_kafka_submit(call, finish_init_idempotent);
        return;
    }
    if (refuses_elsewhere(call))
        return;
    begin_command(call, "_txn-init", request->id, request->producer, request->epoch);
    hf_kafka_word_int(call, request->timeout_ms);
    hf_kafka_submit(call, finish_init);
}

/* ---- AddPartitionsToTxn --------------------------------------------------------------------------- */

struct add_topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(int32_t) partitions;
};
HF_KAFKA_SCHEMA(add_topic_schema, struct add_topic, HF_KAFKA_FIELD(struct add_topic, name, HF_V_ALL),
                HF_KAFKA_LIST(struct add_topic, partitions, HF_V_ALL));

struct add_request {
    SENDER_MEMBERS;
    HF_KAFKA_ARRAY_OF(struct add_topic) topics;
};
HF_KAFKA_SCHEMA(add_request_schema, struct add_request, SENDER_FIELDS(struct add_request),
                HF_KAFKA_ARRAY(struct add_request, topics, HF_V_ALL, add_topic_schema));

static void make_add_response(struct hf_kafka_call *call)
{
    const struct add_request *request = call->request;
    struct topics_response *response = call->response;

    if (response->topics.at != NULL)
        return;
    HF_KAFKA_MAKE(call, response->topics, request->topics.n, topic_result_schema);
    for (uint32_t i = 0; i < request->topics.n; i++) {
        const struct add_topic *topic = &request->topics.at[i];
        struct topic_result *result = &response->topics.at[i];

        result->name = topic->name;
        HF_KAFKA_MAKE(call, result->partitions, topic->partitions.n, partition_result_schema);
        for (uint32_t j = 0; j < topic->partitions.n; j++)
            result->partitions.at[j].partition = topic->partitions.at[j];
    }
}

static void fail_add(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    make_add_response(call);
    set_errors(call, error, 0);
}

static void finish_add(struct hf_kafka_call *call)
{
    read_revision(call);
    set_errors(call, HF_KAFKA_NONE, 2);
    hf_kafka_respond(call);
}

/* A command repeats a topic's name for each partition, so a name that cannot exist is not passed on at full length. */
static struct hf_slice topic_word(struct hf_slice name)
{
    return name.len > HF_TOPIC_NAME_MAX ? hf_slice(name.ptr, HF_TOPIC_NAME_MAX + 1) : name;
}

static void submit_add(struct hf_kafka_call *call)
{
    const struct add_request *request = call->request;

    if (refuses_id(call, "_txn-add", request->id))
        return;
    make_add_response(call);
    if (!check_topics(call, "_txn-add", HF_ACCESS_WRITE)) {
        hf_kafka_fail(call, HF_KAFKA_OPERATION_NOT_ATTEMPTED, "");
        return;
    }
    begin_command(call, "_txn-add", request->id, request->producer, request->epoch);
    for (uint32_t i = 0; i < request->topics.n; i++) {
        const struct add_topic *topic = &request->topics.at[i];

        for (uint32_t j = 0; j < topic->partitions.n; j++) {
            hf_kafka_word(call, topic_word(topic->name));
            hf_kafka_word_int(call, topic->partitions.at[j]);
        }
    }
    hf_kafka_submit(call, finish_add);
}

static void start_add(struct hf_kafka_call *call)
{
    if (!refuses_elsewhere(call))
        hf_kafka_refresh_rights(call, submit_add);
}

/* ---- AddOffsetsToTxn ------------------------------------------------------------------------------ */

struct add_group_request {
    SENDER_MEMBERS;
    struct hf_slice group;
};
HF_KAFKA_SCHEMA(add_group_request_schema, struct add_group_request, SENDER_FIELDS(struct add_group_request),
                HF_KAFKA_FIELD(struct add_group_request, group, HF_V_ALL));

static void submit_add_group(struct hf_kafka_call *call)
{
    const struct add_group_request *request = call->request;

    if (refuses_id(call, "_txn-add-group", request->id) || refuses_group(call, "_txn-add-group", request->group))
        return;
    if (call->session->realm == 0 && hf_group_slot(request->group) != 0) {
        const struct hf_rights_user *user = call->session->login.user;

        hf_counter_add(hf_cross_slot_counter(call->session->stats, "AddOffsetsToTxn"), 1);
        hf_examples_note(hf_stats_examples(call->session->stats), "AddOffsetsToTxn", HF_BREAKS_ALWAYS,
                         user ? hf_slice(user->name, user->name_len) : hf_slice_str(""), request->group);
    }
    begin_command(call, "_txn-add-group", request->id, request->producer, request->epoch);
    hf_kafka_word(call, request->group);
    hf_kafka_submit(call, finish_single);
}

static void start_add_group(struct hf_kafka_call *call)
{
    if (!refuses_elsewhere(call))
        hf_kafka_refresh_rights(call, submit_add_group);
}

/* ---- TxnOffsetCommit ------------------------------------------------------------------------------ */

struct offset {
    int32_t partition;
    int64_t offset;
    int32_t leader_epoch;
    struct hf_slice metadata;
};
HF_KAFKA_SCHEMA(offset_schema, struct offset, HF_KAFKA_FIELD(struct offset, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct offset, offset, HF_V_ALL),
                HF_KAFKA_FIELD(struct offset, leader_epoch, HF_V_FROM(2), .preset = -1),
                HF_KAFKA_FIELD(struct offset, metadata, HF_V_ALL, .nullable = HF_V_ALL));

struct offsets_topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct offset) partitions;
};
HF_KAFKA_SCHEMA(offsets_topic_schema, struct offsets_topic, HF_KAFKA_FIELD(struct offsets_topic, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct offsets_topic, partitions, HF_V_ALL, offset_schema));

struct offsets_request {
    SENDER_MEMBERS;
    struct hf_slice group, member, instance;
    int32_t generation;
    HF_KAFKA_ARRAY_OF(struct offsets_topic) topics;
};
HF_KAFKA_SCHEMA(offsets_request_schema, struct offsets_request, HF_KAFKA_FIELD(struct offsets_request, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct offsets_request, group, HF_V_ALL),
                HF_KAFKA_FIELD(struct offsets_request, producer, HF_V_ALL),
                HF_KAFKA_FIELD(struct offsets_request, epoch, HF_V_ALL),
                HF_KAFKA_FIELD(struct offsets_request, generation, HF_V_FROM(3), .preset = -1),
                HF_KAFKA_FIELD(struct offsets_request, member, HF_V_FROM(3)),
                HF_KAFKA_FIELD(struct offsets_request, instance, HF_V_FROM(3), .nullable = HF_V_ALL),
                HF_KAFKA_ARRAY(struct offsets_request, topics, HF_V_ALL, offsets_topic_schema));

static void make_offsets_response(struct hf_kafka_call *call)
{
    const struct offsets_request *request = call->request;
    struct topics_response *response = call->response;

    if (response->topics.at != NULL)
        return;
    HF_KAFKA_MAKE(call, response->topics, request->topics.n, topic_result_schema);
    for (uint32_t i = 0; i < request->topics.n; i++) {
        const struct offsets_topic *topic = &request->topics.at[i];
        struct topic_result *result = &response->topics.at[i];

        result->name = topic->name;
        HF_KAFKA_MAKE(call, result->partitions, topic->partitions.n, partition_result_schema);
        for (uint32_t j = 0; j < topic->partitions.n; j++)
            result->partitions.at[j].partition = topic->partitions.at[j].partition;
    }
}

static void fail_offsets(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    make_offsets_response(call);
    set_errors(call, error, 0);
}

static void finish_offsets(struct hf_kafka_call *call)
{
    read_revision(call);
    set_errors(call, HF_KAFKA_NONE, INT16_MAX);
    hf_kafka_respond(call);
}

static void add_offset_words(struct hf_kafka_call *call, const struct offsets_topic *topic)
{
    for (uint32_t i = 0; i < topic->partitions.n; i++) {
        const struct offset *offset = &topic->partitions.at[i];

        hf_kafka_word(call, topic_word(topic->name));
        hf_kafka_word_int(call, offset->partition);
        hf_kafka_word_int(call, offset->offset);
        hf_kafka_word_int(call, offset->leader_epoch);
        hf_kafka_word(call, offset->metadata);
    }
}

static void submit_offsets(struct hf_kafka_call *call)
{
    const struct offsets_request *request = call->request;
    const struct topics_response *response = call->response;

    if (refuses_id(call, "_txn-offsets", request->id) || refuses_group(call, "_txn-offsets", request->group))
        return;
    make_offsets_response(call);
    (void)check_topics(call, "_txn-offsets", HF_ACCESS_READ);
    begin_command(call, "_txn-offsets", request->id, request->producer, request->epoch);
    hf_kafka_word_int(call, (int64_t)hf_kafka_seen_revision(call));
    hf_kafka_word(call, request->group);
    hf_kafka_word(call, request->member);
    hf_kafka_word(call, request->instance);
    hf_kafka_word_int(call, request->generation);
    for (uint32_t i = 0; i < request->topics.n; i++) {
        if (!response->topics.at[i].is_denied)
            add_offset_words(call, &request->topics.at[i]);
    }
    hf_kafka_submit(call, finish_offsets);
}

/* The request goes to the group's coordinator, so a group of another shard must not get NOT_COORDINATOR. */
static void start_offsets(struct hf_kafka_call *call)
{
    const struct offsets_request *request = call->request;

    if (hf_kafka_own_shard(call) != 0 && call->session->realm == 0 && hf_group_slot(request->group) != 0)
        hf_kafka_fail(call, HF_KAFKA_INVALID_GROUP_ID, "");
    else if (!refuses_elsewhere(call))
        hf_kafka_refresh_rights(call, submit_offsets);
}

/* ---- EndTxn --------------------------------------------------------------------------------------- */

struct end_request {
    SENDER_MEMBERS;
    bool is_commit;
};
HF_KAFKA_SCHEMA(end_request_schema, struct end_request, SENDER_FIELDS(struct end_request),
                HF_KAFKA_FIELD(struct end_request, is_commit, HF_V_ALL));

static void start_end(struct hf_kafka_call *call)
{
    const struct end_request *request = call->request;

    if (refuses_elsewhere(call))
        return;
    begin_command(call, "_txn-end", request->id, request->producer, request->epoch);
    hf_kafka_word_int(call, (int64_t)hf_kafka_seen_revision(call));
    hf_kafka_word_int(call, request->is_commit);
    hf_kafka_submit(call, finish_single);
}

#define API(name_, key_, version_max_, first_flexible_, handler, result, fail_, flags_)                                \
    {.name = (name_),                                                                                                  \
     .key = (key_),                                                                                                    \
     .version_max = (version_max_),                                                                                    \
     .first_flexible = (first_flexible_),                                                                              \
     .request = &handler##_request_schema,                                                                             \
     .response = &result##_response_schema,                                                                            \
     .flags = HF_KAFKA_TENANT | HF_KAFKA_REPEATABLE | (flags_),                                                        \
     .errors = HF_KAFKA_ERRORS_OF_COORDINATOR(TRANSACTIONAL_ID),                                                       \
     .start = start_##handler,                                                                                         \
     .fail = (fail_)}

const struct hf_kafka_api hf_kafka_transaction_apis[] = {
    API("InitProducerId", 22, 4, 2, init, init, fail_init, 0),
    API("AddPartitionsToTxn", 24, 3, 3, add, topics, fail_add, 0),
    API("AddOffsetsToTxn", 25, 3, 3, add_group, single, fail_single, 0),
    API("EndTxn", 26, 3, 3, end, single, fail_single, HF_KAFKA_GUARDED),
    API("TxnOffsetCommit", 28, 3, 3, offsets, topics, fail_offsets, 0),
    {0},
};
