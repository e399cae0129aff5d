/* group_admin.c: DescribeGroups, ListGroups and DeleteGroups. */
#include "kafka/api.h"

#include "kafka/rights.h"

#include <strings.h>

/* The requests and the responses of the three APIs share these structures, each with its own schema. */
struct request {
    HF_KAFKA_ARRAY_OF(struct hf_slice) names; /* of groups; in ListGroups, of states */
    bool wants_operations;
};

struct member {
    struct hf_slice id, instance, client, host, metadata, assignment;
};

struct group {
    int16_t error;
    struct hf_slice name, state, type, protocol;
    HF_KAFKA_ARRAY_OF(struct member) members;
    int32_t operations;
};

struct response {
    int32_t throttle_ms;
    int16_t error;
    HF_KAFKA_ARRAY_OF(struct group) groups;
};

HF_KAFKA_SCHEMA(describe_request_schema, struct request, HF_KAFKA_LIST(struct request, names, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, wants_operations, HF_V_FROM(3)));
HF_KAFKA_SCHEMA(member_schema, struct member, HF_KAFKA_FIELD(struct member, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct member, instance, HF_V_FROM(4), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct member, client, HF_V_ALL), HF_KAFKA_FIELD(struct member, host, HF_V_ALL),
                HF_KAFKA_BYTES(struct member, metadata, HF_V_ALL), HF_KAFKA_BYTES(struct member, assignment, HF_V_ALL));
HF_KAFKA_SCHEMA(described_schema, struct group, HF_KAFKA_FIELD(struct group, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, name, HF_V_ALL), HF_KAFKA_FIELD(struct group, state, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, type, HF_V_ALL), HF_KAFKA_FIELD(struct group, protocol, HF_V_ALL),
                HF_KAFKA_ARRAY(struct group, members, HF_V_ALL, member_schema),
                HF_KAFKA_FIELD(struct group, operations, HF_V_FROM(3), .preset = INT32_MIN)); /* not requested */
HF_KAFKA_SCHEMA(describe_response_schema, struct response, HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_FROM(1)),
                HF_KAFKA_ARRAY(struct response, groups, HF_V_ALL, described_schema));

HF_KAFKA_SCHEMA(list_request_schema, struct request, HF_KAFKA_LIST(struct request, names, HF_V_FROM(4)));
HF_KAFKA_SCHEMA(listed_schema, struct group, HF_KAFKA_FIELD(struct group, name, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, type, HF_V_ALL), HF_KAFKA_FIELD(struct group, state, HF_V_FROM(4)));
HF_KAFKA_SCHEMA(list_response_schema, struct response, HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_FROM(1)),
                HF_KAFKA_FIELD(struct response, error, HF_V_ALL),
                HF_KAFKA_ARRAY(struct response, groups, HF_V_ALL, listed_schema));

HF_KAFKA_SCHEMA(delete_request_schema, struct request, HF_KAFKA_LIST(struct request, names, HF_V_ALL));
HF_KAFKA_SCHEMA(deleted_schema, struct group, HF_KAFKA_FIELD(struct group, name, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, error, HF_V_ALL));
HF_KAFKA_SCHEMA(delete_response_schema, struct response, HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct response, groups, HF_V_ALL, deleted_schema));

/* ---- requests that name groups -------------------------------------------------------------------- */

static void make_response(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;

    if (response->groups.at != NULL)
        return;
    HF_KAFKA_MAKE(call, response->groups, request->names.n, described_schema);
    response->groups.n = 0;
    for (uint32_t i = 0; i < request->names.n; i++)
        if (!hf_kafka_is_repeated(call, request->names.at[i], 0))
            response->groups.at[response->groups.n++].name = request->names.at[i];
}

static void fail_groups(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct response *response = call->response;

    (void)message;
    make_response(call);
    for (uint32_t i = 0; i < response->groups.n; i++)
        if (response->groups.at[i].error == HF_KAFKA_NONE)
            response->groups.at[i].error = error;
}

/* Submits the command for the groups that the user may access. The others get their error. */
static void submit_groups(struct hf_kafka_call *call, const char *command, unsigned access, hf_kafka_step *next)
{
    struct response *response = call->response;

    make_response(call);
    hf_kafka_word_str(call, command);
    for (uint32_t i = 0; i < response->groups.n; i++) {
        struct group *group = &response->groups.at[i];

        if (hf_kafka_may(call, command, "group:", group->name, access))
            hf_kafka_word(call, group->name);
        else
            group->error = HF_KAFKA_GROUP_AUTHORIZATION_FAILED;
    }
    if (call->req.args.n > 1)
        hf_kafka_submit(call, next);
    else
        hf_kafka_respond(call);
}

static void read_member(struct hf_kafka_call *call, struct member *member)
{
    hf_kafka_read_array(call);
    member->id = hf_kafka_read_bytes(call);
    member->instance = hf_kafka_read_bytes(call);
    if (member->instance.len == 0)
        member->instance.ptr = NULL;
    member->client = hf_kafka_read_bytes(call);
    member->host = hf_kafka_read_bytes(call);
    member->metadata = hf_kafka_read_bytes(call);
    member->assignment = hf_kafka_read_bytes(call);
}

static void finish_describe(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;

    hf_kafka_read_array(call);
    for (uint32_t i = 0; i < response->groups.n; i++) {
        struct group *group = &response->groups.at[i];

        if (request->wants_operations)
            group->operations = hf_kafka_group_operations(call, group->name);
        if (group->error != HF_KAFKA_NONE)
            continue;
        hf_kafka_read_array(call);
        group->error = (int16_t)hf_kafka_read_int(call);
        group->state = hf_kafka_read_bytes(call);
        group->type = hf_kafka_read_bytes(call);
        group->protocol = hf_kafka_read_bytes(call);
        HF_KAFKA_MAKE(call, group->members, hf_kafka_read_array(call), member_schema);
        for (uint32_t j = 0; j < group->members.n; j++)
            read_member(call, &group->members.at[j]);
    }
    hf_kafka_respond(call);
}

static void submit_describe(struct hf_kafka_call *call)
{
    submit_groups(call, "_group-describe", HF_KAFKA_DESCRIBE, finish_describe);
}

static void start_describe(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, submit_describe);
}

static void finish_delete(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    hf_kafka_read_array(call);
    for (uint32_t i = 0; i < response->groups.n; i++)
        if (response->groups.at[i].error == HF_KAFKA_NONE)
            response->groups.at[i].error = (int16_t)hf_kafka_read_int(call);
    hf_kafka_respond(call);
}

static void submit_delete(struct hf_kafka_call *call)
{
    submit_groups(call, "_group-delete", HF_ACCESS_WRITE, finish_delete);
}

static void start_delete(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, submit_delete);
}

/* ---- ListGroups ----------------------------------------------------------------------------------- */

#define LIST_STATES_MAX 64u

static void fail_list(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    ((struct response *)call->response)->error = error;
}

static bool is_wanted(const struct request *request, struct hf_slice state)
{
    for (uint32_t i = 0; i < request->names.n; i++)
        if (request->names.at[i].len == state.len &&
            strncasecmp((const char *)request->names.at[i].ptr, (const char *)state.ptr, state.len) == 0)
            return true;
    return request->names.n == 0;
}

static void finish_list(struct hf_kafka_call *call)
{
    struct response *response = call->response;
    uint32_t n = hf_kafka_read_array(call);

    response->groups.at = hf_kafka_alloc(call, n, sizeof *response->groups.at);
    for (; n > 0 && !call->reply.failed; n--) {
        struct group *group = &response->groups.at[response->groups.n];

        hf_kafka_read_array(call);
        group->name = hf_kafka_read_bytes(call);
        group->state = hf_kafka_read_bytes(call);
        group->type = hf_kafka_read_bytes(call);
        response->groups.n +=
            is_wanted(call->request, group->state) && hf_kafka_sees(call, "_group-list", "group:", group->name);
    }
    hf_kafka_respond(call);
}

/* Clients add up the lists of all brokers, so only the coordinator has any groups. */
static void start_list(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    const struct hf_kafka_cluster *cluster = hf_kafka_cluster(call);

    if (request->names.n > LIST_STATES_MAX) {
        hf_kafka_fail(call, HF_KAFKA_INVALID_REQUEST, "");
    } else if (cluster->leader < 0) {
        hf_kafka_fail(call, HF_KAFKA_COORDINATOR_NOT_AVAILABLE, "");
    } else if (!cluster->is_leading) {
        hf_kafka_respond(call);
    } else {
        hf_kafka_word_str(call, "_group-list");
        hf_kafka_submit_unchecked(call, finish_list);
    }
}

#define API(name, key, version_max, first_flexible, handler, fail)                                                     \
    {                                                                                                                  \
        name, key, 0, version_max, first_flexible, &handler##_request_schema, &handler##_response_schema, 0,           \
            HF_KAFKA_ERRORS_OF_COORDINATOR(GROUP), start_##handler, fail                                               \
    }

const struct hf_kafka_api hf_kafka_group_admin_apis[] = {
    API("DescribeGroups", 15, 5, 5, describe, fail_groups),
    API("ListGroups", 16, 4, 3, list, fail_list),
    API("DeleteGroups", 42, 2, 2, delete, fail_groups),
    {0},
};
