/* group_admin.c: DescribeGroups, ConsumerGroupDescribe, ListGroups and DeleteGroups. */
#include "kafka/api.h"

#include "group/group.h"
#include "kafka/rights.h"
#include "kafka/visible.h"

#include <strings.h>

/* The requests and the responses of these APIs share these structures, each with its own schema. */
struct request {
    HF_KAFKA_ARRAY_OF(struct hf_slice) names, states, kinds;
    bool wants_operations;
};

struct partitions {
    struct hf_kafka_uuid id;
    struct hf_slice topic;
    HF_KAFKA_ARRAY_OF(int32_t) indexes;
};

/* A schema has it as its array and its number of tags. */
struct assignment {
    HF_KAFKA_ARRAY_OF(struct partitions) topics;
};

struct member {
    struct hf_slice id, instance, client, host, metadata, assignment;
    /* ConsumerGroupDescribe */
    struct hf_slice rack, pattern;
    int32_t epoch;
    HF_KAFKA_ARRAY_OF(struct hf_slice) topics;
    struct assignment assigned, target;
    int8_t n_tags; /* of an assignment; always 0 */
    int8_t kind;   /* 0 = classic, 1 = consumer */
};

struct group {
    int16_t error;
    struct hf_slice message, name, state, type, protocol;
    struct hf_slice kind; /* Kafka's group type: classic or consumer */
    int32_t epoch, assignment_epoch;
    HF_KAFKA_ARRAY_OF(struct member) members;
    int32_t operations;
};

struct response {
    int32_t throttle_ms;
    int16_t error;
    HF_KAFKA_ARRAY_OF(struct group) groups;
    uint32_t from, until; /* not on the wire; the groups of the current command */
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

HF_KAFKA_SCHEMA(consumers_request_schema, struct request,
                HF_KAFKA_LIST(struct request, names, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, wants_operations, HF_V_ALL));
HF_KAFKA_SCHEMA(partitions_schema, struct partitions,
                HF_KAFKA_FIELD(struct partitions, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct partitions, topic, HF_V_ALL),
                HF_KAFKA_LIST(struct partitions, indexes, HF_V_ALL));
HF_KAFKA_SCHEMA(consumer_schema, struct member,
                HF_KAFKA_FIELD(struct member, id, HF_V_ALL),
                HF_KAFKA_FIELD(struct member, instance, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct member, rack, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct member, epoch, HF_V_ALL),
                HF_KAFKA_FIELD(struct member, client, HF_V_ALL),
                HF_KAFKA_FIELD(struct member, host, HF_V_ALL),
                HF_KAFKA_LIST(struct member, topics, HF_V_ALL),
                HF_KAFKA_FIELD(struct member, pattern, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_ARRAY(struct member, assigned.topics, HF_V_ALL, partitions_schema),
                HF_KAFKA_FIELD(struct member, n_tags, HF_V_ALL),
                HF_KAFKA_ARRAY(struct member, target.topics, HF_V_ALL, partitions_schema),
                HF_KAFKA_FIELD(struct member, n_tags, HF_V_ALL),
                HF_KAFKA_FIELD(struct member, kind, HF_V_FROM(1)));
HF_KAFKA_SCHEMA(consumer_group_schema, struct group,
                HF_KAFKA_FIELD(struct group, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, message, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct group, name, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, state, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, epoch, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, assignment_epoch, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, protocol, HF_V_ALL),
                HF_KAFKA_ARRAY(struct group, members, HF_V_ALL, consumer_schema),
                HF_KAFKA_FIELD(struct group, operations, HF_V_ALL, .preset = INT32_MIN));
HF_KAFKA_SCHEMA(consumers_response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct response, groups, HF_V_ALL, consumer_group_schema));

HF_KAFKA_SCHEMA(list_request_schema, struct request,
                HF_KAFKA_LIST(struct request, states, HF_V_FROM(4)),
                HF_KAFKA_LIST(struct request, kinds, HF_V_FROM(5)));
HF_KAFKA_SCHEMA(listed_schema, struct group,
                HF_KAFKA_FIELD(struct group, name, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, type, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, state, HF_V_FROM(4)),
                HF_KAFKA_FIELD(struct group, kind, HF_V_FROM(5)));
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
    for (uint32_t i = response->from; i < response->groups.n; i++)
        if (response->groups.at[i].error == HF_KAFKA_NONE)
            response->groups.at[i].error = error;
}

/* Submits the command for the next groups that the user may access, or responds at the end. The others get their
 * error. With several shards, the groups of one command have one slot. */
static void submit_groups(struct hf_kafka_call *call, const char *command, unsigned access, hf_kafka_step *next)
{
    struct response *response = call->response;
    bool is_sharded = hf_kafka_map(call) != NULL;

    make_response(call);
    hf_kafka_word_str(call, command);
    for (response->from = response->until; response->until < response->groups.n; response->until++) {
        struct group *group = &response->groups.at[response->until];

        if (is_sharded && call->req.args.n > 1 && hf_group_slot(group->name) != hf_group_slot(call->req.args.at[1]))
            break;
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

static struct hf_slice read_nullable(struct hf_kafka_call *call)
{
    struct hf_slice text = hf_kafka_read_bytes(call);

    return text.len != 0 ? text : hf_slice(NULL, 0);
}

static void read_member(struct hf_kafka_call *call, struct member *member)
{
    hf_kafka_read_array(call);
    member->id = hf_kafka_read_bytes(call);
    member->instance = read_nullable(call);
    member->client = hf_kafka_read_bytes(call);
    member->host = hf_kafka_read_bytes(call);
    member->metadata = hf_kafka_read_bytes(call);
    member->assignment = hf_kafka_read_bytes(call);
}

static void submit_describe(struct hf_kafka_call *call);

static void finish_describe(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;

    hf_kafka_read_array(call);
    for (uint32_t i = response->from; i < response->until; i++) {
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
    submit_describe(call);
}

static void submit_describe(struct hf_kafka_call *call)
{
    submit_groups(call, "_group-describe", HF_KAFKA_DESCRIBE, finish_describe);
}

static void start_describe(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, submit_describe);
}

static void submit_delete(struct hf_kafka_call *call);

static void finish_delete(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    hf_kafka_read_array(call);
    for (uint32_t i = response->from; i < response->until; i++)
        if (response->groups.at[i].error == HF_KAFKA_NONE)
            response->groups.at[i].error = (int16_t)hf_kafka_read_int(call);
    submit_delete(call);
}

static void submit_delete(struct hf_kafka_call *call)
{
    submit_groups(call, "_group-delete", HF_ACCESS_WRITE, finish_delete);
}

static void start_delete(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, submit_delete);
}

/* ---- ConsumerGroupDescribe ------------------------------------------------------------------------ */

/* Returns false if the user may not describe one of the topics. */
static bool read_assignment(struct hf_kafka_call *call, struct assignment *a)
{
    bool is_visible = true;

    HF_KAFKA_MAKE(call, a->topics, hf_kafka_read_array(call), partitions_schema);
    for (struct partitions *p = a->topics.at; p < a->topics.at + a->topics.n; p++) {
        struct hf_slice id;

        hf_kafka_read_array(call);
        id = hf_kafka_read_bytes(call);
        if (id.len == sizeof p->id.bytes)
            memcpy(p->id.bytes, id.ptr, id.len);
        p->topic = hf_kafka_read_bytes(call);
        HF_KAFKA_MAKE_LIST(call, p->indexes, hf_kafka_read_array(call));
        for (uint32_t i = 0; i < p->indexes.n; i++)
            p->indexes.at[i] = (int32_t)hf_kafka_read_int(call);
        is_visible = is_visible && hf_kafka_sees(call, "_metadata", "topic:", p->topic);
    }
    return is_visible;
}

static bool read_consumer(struct hf_kafka_call *call, struct member *member)
{
    bool is_visible;

    hf_kafka_read_array(call);
    member->id = hf_kafka_read_bytes(call);
    member->instance = read_nullable(call);
    member->rack = read_nullable(call);
    member->epoch = (int32_t)hf_kafka_read_int(call);
    member->kind = (int8_t)(hf_kafka_read_int(call) == 0);
    member->client = hf_kafka_read_bytes(call);
    member->host = hf_kafka_read_bytes(call);
    HF_KAFKA_MAKE_LIST(call, member->topics, hf_kafka_read_array(call));
    for (uint32_t i = 0; i < member->topics.n; i++)
        member->topics.at[i] = hf_kafka_read_bytes(call);
    member->pattern = read_nullable(call);
    is_visible = read_assignment(call, &member->assigned);
    return read_assignment(call, &member->target) && is_visible;
}

static void read_consumer_group(struct hf_kafka_call *call, struct group *group)
{
    const struct request *request = call->request;
    struct group found = *group;
    bool is_visible = true;

    found.state = hf_kafka_read_bytes(call);
    found.epoch = (int32_t)hf_kafka_read_int(call);
    found.assignment_epoch = (int32_t)hf_kafka_read_int(call);
    found.protocol = hf_kafka_read_bytes(call);
    HF_KAFKA_MAKE(call, found.members, hf_kafka_read_array(call), consumer_schema);
    for (uint32_t i = 0; i < found.members.n; i++)
        is_visible = read_consumer(call, &found.members.at[i]) && is_visible;
    if (request->wants_operations)
        found.operations = hf_kafka_group_operations(call, group->name);
    if (is_visible) {
        *group = found;
    } else {
        group->error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
        group->message = hf_slice_str("The user may not describe one of the group's topics.");
    }
}

static void submit_consumers(struct hf_kafka_call *call);

static void finish_consumers(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    hf_kafka_read_array(call);
    for (uint32_t i = response->from; i < response->until; i++) {
        struct group *group = &response->groups.at[i];

        if (group->error != HF_KAFKA_NONE)
            continue;
        hf_kafka_read_array(call);
        group->error = (int16_t)hf_kafka_read_int(call);
        if (group->error == HF_KAFKA_NONE)
            read_consumer_group(call, group);
        else if (group->error == HF_KAFKA_GROUP_ID_NOT_FOUND)
            group->message = hf_slice_str("The group does not exist, or does not use the consumer protocol.");
    }
    submit_consumers(call);
}

static void submit_consumers(struct hf_kafka_call *call)
{
    submit_groups(call, "_group-consumers", HF_KAFKA_DESCRIBE, finish_consumers);
}

static void start_consumers(struct hf_kafka_call *call)
{
    if (hf_kafka_cluster(call)->home->leader < 0)
        hf_kafka_fail(call, HF_KAFKA_COORDINATOR_NOT_AVAILABLE, "");
    else
        hf_kafka_refresh_rights(call, submit_consumers);
}

/* ---- ListGroups ----------------------------------------------------------------------------------- */

#define LIST_FILTERS_MAX 64u

static void fail_list(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    ((struct response *)call->response)->error = error;
}

static bool is_wanted(const struct hf_slice *filter, uint32_t n, struct hf_slice word)
{
    for (uint32_t i = 0; i < n; i++)
        if (filter[i].len == word.len &&
            strncasecmp((const char *)filter[i].ptr, (const char *)word.ptr, word.len) == 0)
            return true;
    return n == 0;
}

static void finish_list(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;
    uint32_t n = hf_kafka_read_array(call);

    response->groups.at = hf_kafka_alloc(call, n, sizeof *response->groups.at);
    for (; n > 0 && !call->reply.failed; n--) {
        struct group *group = &response->groups.at[response->groups.n];
        bool has_kind = hf_kafka_read_array(call) > 3;

        group->name = hf_kafka_read_bytes(call);
        group->state = hf_kafka_read_bytes(call);
        group->type = hf_kafka_read_bytes(call);
        group->kind = has_kind ? hf_kafka_read_bytes(call) : hf_slice_str("classic");
        response->groups.n += is_wanted(request->states.at, request->states.n, group->state) &&
                              is_wanted(request->kinds.at, request->kinds.n, group->kind) &&
                              hf_kafka_sees(call, "_group-list", "group:", group->name);
    }
    hf_kafka_respond(call);
}

static void list_visible(struct hf_kafka_call *call)
{
    struct hf_args names;

    if (hf_kafka_find_visible(call, HF_NAMES_GROUPS, &names) && names.n == 0) {
        hf_kafka_respond(call);
        return;
    }
    hf_kafka_word_str(call, "_group-list");
    for (uint32_t i = 0; i < names.n; i++)
        hf_kafka_word(call, names.at[i]);
    hf_kafka_submit_unchecked(call, finish_list);
}

/* Clients add up the lists of all brokers, so only the coordinator of each shard has any groups. */
static void start_list(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    const struct hf_kafka_cluster *cluster = hf_kafka_cluster(call);

    if (request->states.n > LIST_FILTERS_MAX || request->kinds.n > LIST_FILTERS_MAX) {
        hf_kafka_fail(call, HF_KAFKA_INVALID_REQUEST, "");
    } else if (cluster->home->leader < 0) {
        hf_kafka_fail(call, HF_KAFKA_COORDINATOR_NOT_AVAILABLE, "");
    } else if (cluster->home->leader != cluster->self) {
        hf_kafka_respond(call);
    } else if (!hf_kafka_await_visible(call, HF_NAMES_GROUPS, list_visible)) {
        hf_kafka_word_str(call, "_group-list");
        hf_kafka_submit_unchecked(call, finish_list);
    }
}

#define API(name, key, version_max, first_flexible, handler, fail)                                                     \
    {name,                                                                                                             \
     key,                                                                                                              \
     0,                                                                                                                \
     version_max,                                                                                                      \
     first_flexible,                                                                                                   \
     &handler##_request_schema,                                                                                        \
     &handler##_response_schema,                                                                                       \
     HF_KAFKA_TENANT,                                                                                                  \
     HF_KAFKA_ERRORS_OF_COORDINATOR(GROUP),                                                                            \
     start_##handler,                                                                                                  \
     fail}

const struct hf_kafka_api hf_kafka_group_admin_apis[] = {
    API("DescribeGroups", 15, 5, 5, describe, fail_groups),
    API("ListGroups", 16, 5, 3, list, fail_list),
    API("DeleteGroups", 42, 2, 2, delete, fail_groups),
    API("ConsumerGroupDescribe", 69, 1, 0, consumers, fail_groups),
    {0},
};
