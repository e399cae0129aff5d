/* group_members.c: JoinGroup, SyncGroup, Heartbeat and LeaveGroup. */
#include "kafka/api.h"

#include "group/beat.h"
#include "kafka/group_consumers.h"

static void begin_command(struct hf_kafka_call *call, const char *name, const struct hf_group_sender *sender)
{
    hf_kafka_word_str(call, name);
    hf_kafka_word(call, sender->group);
    hf_kafka_word(call, sender->member);
    hf_kafka_word(call, sender->instance);
    hf_kafka_word_int(call, sender->generation);
}

static struct hf_slice read_nullable(struct hf_kafka_call *call)
{
    struct hf_slice text = hf_kafka_read_bytes(call);

    return text.len != 0 ? text : hf_slice(NULL, 0);
}

/* A protocol with its metadata, or a member with its assignment. */
struct pair {
    struct hf_slice name, bytes;
};
HF_KAFKA_SCHEMA(pair_schema, struct pair, HF_KAFKA_FIELD(struct pair, name, HF_V_ALL),
                HF_KAFKA_BYTES(struct pair, bytes, HF_V_ALL));

static void add_pairs(struct hf_kafka_call *call, const struct pair *pairs, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        hf_kafka_word(call, pairs[i].name);
        hf_kafka_word(call, pairs[i].bytes);
    }
}

/* ---- JoinGroup ------------------------------------------------------------------------------------ */

struct join_request {
    struct hf_slice group, member, instance, type, reason;
    int32_t session_ms, rebalance_ms;
    HF_KAFKA_ARRAY_OF(struct pair) protocols;
};
HF_KAFKA_SCHEMA(join_request_schema, struct join_request, HF_KAFKA_FIELD(struct join_request, group, HF_V_ALL),
                HF_KAFKA_FIELD(struct join_request, session_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct join_request, rebalance_ms, HF_V_FROM(1), .preset = -1),
                HF_KAFKA_FIELD(struct join_request, member, HF_V_ALL),
                HF_KAFKA_FIELD(struct join_request, instance, HF_V_FROM(5), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct join_request, type, HF_V_ALL),
                HF_KAFKA_ARRAY(struct join_request, protocols, HF_V_ALL, pair_schema),
                HF_KAFKA_FIELD(struct join_request, reason, HF_V_FROM(8), .nullable = HF_V_ALL));

struct joined {
    struct hf_slice member, instance, metadata;
};
HF_KAFKA_SCHEMA(joined_schema, struct joined, HF_KAFKA_FIELD(struct joined, member, HF_V_ALL),
                HF_KAFKA_FIELD(struct joined, instance, HF_V_FROM(5), .nullable = HF_V_ALL),
                HF_KAFKA_BYTES(struct joined, metadata, HF_V_ALL));

struct join_response {
    int32_t throttle_ms, generation;
    int16_t error;
    bool skips_assignment;
    struct hf_slice type, protocol, leader, member;
    HF_KAFKA_ARRAY_OF(struct joined) members;
};
HF_KAFKA_SCHEMA(join_response_schema, struct join_response,
                HF_KAFKA_FIELD(struct join_response, throttle_ms, HF_V_FROM(2)),
                HF_KAFKA_FIELD(struct join_response, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct join_response, generation, HF_V_ALL, .preset = -1),
                HF_KAFKA_FIELD(struct join_response, type, HF_V_FROM(7), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct join_response, protocol, HF_V_ALL, .nullable = HF_V_FROM(7)),
                HF_KAFKA_FIELD(struct join_response, leader, HF_V_ALL),
                HF_KAFKA_FIELD(struct join_response, skips_assignment, HF_V_FROM(9)),
                HF_KAFKA_FIELD(struct join_response, member, HF_V_ALL),
                HF_KAFKA_ARRAY(struct join_response, members, HF_V_ALL, joined_schema));

static void fail_join(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    const struct join_request *request = call->request;
    struct join_response *response = call->response;

    (void)message;
    *response = (struct join_response){.error = error, .generation = -1, .member = request->member};
}

static void finish_join(struct hf_kafka_call *call)
{
    const struct join_request *request = call->request;
    struct join_response *response = call->response;

    hf_kafka_read_array(call);
    response->error = (int16_t)hf_kafka_read_int(call);
    response->member = hf_kafka_read_bytes(call);
    response->generation = (int32_t)hf_kafka_read_int(call);
    if (response->error == HF_GROUP_WAIT) {
        begin_command(
            call, "_group-joined",
            &(struct hf_group_sender){request->group, response->member, request->instance, response->generation});
        hf_kafka_submit(call, finish_join);
        return;
    }
    response->type = read_nullable(call);
    response->protocol = read_nullable(call);
    response->leader = hf_kafka_read_bytes(call);
    response->skips_assignment = hf_kafka_read_int(call) != 0;
    HF_KAFKA_MAKE(call, response->members, hf_kafka_read_array(call), joined_schema);
    for (uint32_t i = 0; i < response->members.n; i++) {
        struct joined *member = &response->members.at[i];

        hf_kafka_read_array(call);
        member->member = hf_kafka_read_bytes(call);
        member->instance = read_nullable(call);
        member->metadata = hf_kafka_read_bytes(call);
    }
    hf_kafka_respond(call);
}

static void start_join(struct hf_kafka_call *call)
{
    const struct join_request *request = call->request;
    bool is_denied = request->protocols.n != 0 && !hf_kafka_may_subscribe(call, request->protocols.at[0].bytes);

    hf_kafka_word_str(call, "_group-join");
    hf_kafka_word(call, request->group);
    hf_kafka_word(call, request->member);
    hf_kafka_word(call, request->instance);
    hf_kafka_word(call, call->client_id);
    hf_kafka_word(call, hf_kafka_client_host(call));
    hf_kafka_word(call, request->type);
    hf_kafka_word_int(call, (call->version >= 4 ? HF_GROUP_JOIN_NEEDS_ID : 0) |
                                (call->version >= 9 ? HF_GROUP_JOIN_MAY_SKIP : 0) |
                                (is_denied ? HF_GROUP_JOIN_IS_DENIED : 0));
    hf_kafka_word_int(call, request->session_ms);
    hf_kafka_word_int(call, request->rebalance_ms);
    add_pairs(call, request->protocols.at, request->protocols.n);
    hf_kafka_submit(call, finish_join);
}

/* ---- SyncGroup ------------------------------------------------------------------------------------ */

#define SENDER_FIELDS(S)                                                                                               \
    HF_KAFKA_FIELD(S, sender.group, HF_V_ALL), HF_KAFKA_FIELD(S, sender.generation, HF_V_ALL),                         \
        HF_KAFKA_FIELD(S, sender.member, HF_V_ALL),                                                                    \
        HF_KAFKA_FIELD(S, sender.instance, HF_V_FROM(3), .nullable = HF_V_ALL)

struct sync_request {
    struct hf_group_sender sender;
    struct hf_slice type, protocol;
    HF_KAFKA_ARRAY_OF(struct pair) assignments;
};
HF_KAFKA_SCHEMA(sync_request_schema, struct sync_request, SENDER_FIELDS(struct sync_request),
                HF_KAFKA_FIELD(struct sync_request, type, HF_V_FROM(5), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct sync_request, protocol, HF_V_FROM(5), .nullable = HF_V_ALL),
                HF_KAFKA_ARRAY(struct sync_request, assignments, HF_V_ALL, pair_schema));

struct sync_response {
    int32_t throttle_ms;
    int16_t error;
    struct hf_slice type, protocol, assignment;
};
HF_KAFKA_SCHEMA(sync_response_schema, struct sync_response,
                HF_KAFKA_FIELD(struct sync_response, throttle_ms, HF_V_FROM(1)),
                HF_KAFKA_FIELD(struct sync_response, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct sync_response, type, HF_V_FROM(5), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct sync_response, protocol, HF_V_FROM(5), .nullable = HF_V_ALL),
                HF_KAFKA_BYTES(struct sync_response, assignment, HF_V_ALL));

static void fail_sync(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    ((struct sync_response *)call->response)->error = error;
}

static void finish_sync(struct hf_kafka_call *call)
{
    const struct sync_request *request = call->request;
    struct sync_response *response = call->response;

    hf_kafka_read_array(call);
    response->error = (int16_t)hf_kafka_read_int(call);
    if (response->error == HF_GROUP_WAIT) {
        begin_command(call, "_group-synced", &request->sender);
        hf_kafka_submit(call, finish_sync);
        return;
    }
    response->type = read_nullable(call);
    response->protocol = read_nullable(call);
    response->assignment = hf_kafka_read_bytes(call);
    hf_kafka_respond(call);
}

static void start_sync(struct hf_kafka_call *call)
{
    const struct sync_request *request = call->request;

    begin_command(call, "_group-sync", &request->sender);
    hf_kafka_word(call, request->type);
    hf_kafka_word(call, request->protocol);
    add_pairs(call, request->assignments.at, request->assignments.n);
    hf_kafka_submit(call, finish_sync);
}

/* ---- Heartbeat ------------------------------------------------------------------------------------ */

struct heartbeat_request {
    struct hf_group_sender sender;
};
HF_KAFKA_SCHEMA(heartbeat_request_schema, struct heartbeat_request, SENDER_FIELDS(struct heartbeat_request));

struct heartbeat_response {
    int32_t throttle_ms;
    int16_t error;
};
HF_KAFKA_SCHEMA(heartbeat_response_schema, struct heartbeat_response,
                HF_KAFKA_FIELD(struct heartbeat_response, throttle_ms, HF_V_FROM(1)),
                HF_KAFKA_FIELD(struct heartbeat_response, error, HF_V_ALL));

static void fail_heartbeat(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    ((struct heartbeat_response *)call->response)->error = error;
}

static void finish_heartbeat(struct hf_kafka_call *call)
{
    ((struct heartbeat_response *)call->response)->error = (int16_t)hf_kafka_read_int(call);
    hf_kafka_respond(call);
}

static void start_heartbeat(struct hf_kafka_call *call)
{
    const struct heartbeat_request *request = call->request;

    begin_command(call, "_group-heartbeat", &request->sender);
    hf_kafka_submit(call, finish_heartbeat);
}

/* ---- LeaveGroup ----------------------------------------------------------------------------------- */

/* The response repeats the members of the request. */
struct leaving {
    struct hf_slice member, instance, reason;
    int16_t error;
};
#define LEAVING_FIELDS                                                                                                 \
    HF_KAFKA_FIELD(struct leaving, member, HF_V_ALL),                                                                  \
        HF_KAFKA_FIELD(struct leaving, instance, HF_V_ALL, .nullable = HF_V_ALL)
HF_KAFKA_SCHEMA(leaving_schema, struct leaving, LEAVING_FIELDS,
                HF_KAFKA_FIELD(struct leaving, reason, HF_V_FROM(5), .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(left_schema, struct leaving, LEAVING_FIELDS, HF_KAFKA_FIELD(struct leaving, error, HF_V_ALL));

struct leave_request {
    struct hf_slice group;
    struct leaving only;
    HF_KAFKA_ARRAY_OF(struct leaving) members;
};
HF_KAFKA_SCHEMA(leave_request_schema, struct leave_request, HF_KAFKA_FIELD(struct leave_request, group, HF_V_ALL),
                HF_KAFKA_FIELD(struct leave_request, only.member, HF_V(0, 2)),
                HF_KAFKA_ARRAY(struct leave_request, members, HF_V_FROM(3), leaving_schema));

struct leave_response {
    int32_t throttle_ms;
    int16_t error;
    HF_KAFKA_ARRAY_OF(struct leaving) members;
};
HF_KAFKA_SCHEMA(leave_response_schema, struct leave_response,
                HF_KAFKA_FIELD(struct leave_response, throttle_ms, HF_V_FROM(1)),
                HF_KAFKA_FIELD(struct leave_response, error, HF_V_ALL),
                HF_KAFKA_ARRAY(struct leave_response, members, HF_V_FROM(3), left_schema));

static void fail_leave(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    ((struct leave_response *)call->response)->error = error;
}

static void finish_leave(struct hf_kafka_call *call)
{
    struct leave_request *request = call->request;
    struct leave_response *response = call->response;

    hf_kafka_read_array(call);
    response->error = (int16_t)hf_kafka_read_int(call);
    hf_kafka_read_array(call);
    response->members.at = request->members.at;
    response->members.n = request->members.n;
    for (uint32_t i = 0; i < response->members.n; i++)
        response->members.at[i].error = (int16_t)hf_kafka_read_int(call);
    if (call->version < 3 && response->error == HF_KAFKA_NONE)
        response->error = request->only.error;
    hf_kafka_respond(call);
}

static void start_leave(struct hf_kafka_call *call)
{
    struct leave_request *request = call->request;

    if (call->version < 3) {
        request->members.at = &request->only;
        request->members.n = 1;
    }
    hf_kafka_word_str(call, "_group-leave");
    hf_kafka_word(call, request->group);
    for (uint32_t i = 0; i < request->members.n; i++) {
        hf_kafka_word(call, request->members.at[i].member);
        hf_kafka_word(call, request->members.at[i].instance);
    }
    hf_kafka_submit(call, finish_leave);
}

#define API(name, key, version_max, first_flexible, handler, flags)                                                    \
    {name,                                                                                                             \
     key,                                                                                                              \
     0,                                                                                                                \
     version_max,                                                                                                      \
     first_flexible,                                                                                                   \
     &handler##_request_schema,                                                                                        \
     &handler##_response_schema,                                                                                       \
     (flags) | HF_KAFKA_TENANT,                                                                                        \
     HF_KAFKA_ERRORS_OF_COORDINATOR(GROUP),                                                                            \
     start_##handler,                                                                                                  \
     fail_##handler}

const struct hf_kafka_api hf_kafka_group_member_apis[] = {
    API("JoinGroup", 11, 9, 6, join, 0),
    API("Heartbeat", 12, 4, 4, heartbeat, 0),
    API("LeaveGroup", 13, 5, 4, leave, 0),
    API("SyncGroup", 14, 5, 4, sync, HF_KAFKA_REPEATABLE),
    {0},
};
