/* group_offsets.c: OffsetCommit and OffsetFetch. */
#include "kafka/api.h"

#include "command/status.h"
#include "group/group.h"
#include "kafka/rights.h"
#include "topic/topic.h"

/* These two structures serve the requests and the responses, each with its own schema. */
struct partition {
    int32_t index, leader_epoch;
    int64_t offset;
    int64_t commit_time; /* ignored: offsets expire by log time */
    struct hf_slice metadata;
    int16_t error;
};

struct topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct partition) partitions;
    HF_KAFKA_ARRAY_OF(int32_t) indexes; /* in OffsetFetch requests */
    bool is_denied;
};
#define TOPIC_SCHEMA(name_, partition_schema)                                                                          \
    HF_KAFKA_SCHEMA(name_, struct topic, HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),                                 \
                    HF_KAFKA_ARRAY(struct topic, partitions, HF_V_ALL, partition_schema))

struct topics {
    struct topic *at;
    uint32_t n;
};

struct response {
    int32_t throttle_ms;
    struct topics topics;
};

/* A command repeats a topic's name for each partition, so a name that cannot exist is not passed on at full length. */
static void add_partition(struct hf_kafka_call *call, const struct topic *topic, const struct partition *partition)
{
    hf_kafka_word(call,
                  topic->name.len > HF_TOPIC_NAME_MAX ? hf_slice(topic->name.ptr, HF_TOPIC_NAME_MAX + 1) : topic->name);
    hf_kafka_word_int(call, partition->index);
}

/* Sets the error for the partitions of refused topics. With `error`, sets it for the others too; otherwise reads their
 * results. */
static void set_results(struct hf_kafka_call *call, const struct topics *topics, int16_t error,
                        void (*read)(struct hf_kafka_call *call, struct partition *partition))
{
    for (uint32_t i = 0; i < topics->n; i++) {
        const struct topic *topic = &topics->at[i];

        for (uint32_t j = 0; j < topic->partitions.n; j++) {
            if (topic->is_denied)
                topic->partitions.at[j].error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
            else if (read == NULL)
                topic->partitions.at[j].error = error;
            else
                read(call, &topic->partitions.at[j]);
        }
    }
}

/* ---- OffsetCommit --------------------------------------------------------------------------------- */

HF_KAFKA_SCHEMA(commit_partition_schema, struct partition, HF_KAFKA_FIELD(struct partition, index, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, offset, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, leader_epoch, HF_V_FROM(6), .preset = -1),
                HF_KAFKA_FIELD(struct partition, commit_time, HF_V(1, 1)),
                HF_KAFKA_FIELD(struct partition, metadata, HF_V_ALL, .nullable = HF_V_ALL));
TOPIC_SCHEMA(commit_topic_schema, commit_partition_schema);

struct commit_request {
    struct hf_slice group, member, instance;
    int32_t generation;
    int64_t retention_ms;
    HF_KAFKA_ARRAY_OF(struct topic) topics;
};
HF_KAFKA_SCHEMA(commit_request_schema, struct commit_request, HF_KAFKA_FIELD(struct commit_request, group, HF_V_ALL),
                HF_KAFKA_FIELD(struct commit_request, generation, HF_V_ALL),
                HF_KAFKA_FIELD(struct commit_request, member, HF_V_ALL),
                HF_KAFKA_FIELD(struct commit_request, instance, HF_V_FROM(7), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct commit_request, retention_ms, HF_V(2, 4), .preset = -1),
                HF_KAFKA_ARRAY(struct commit_request, topics, HF_V_ALL, commit_topic_schema));

HF_KAFKA_SCHEMA(committed_partition_schema, struct partition, HF_KAFKA_FIELD(struct partition, index, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, error, HF_V_ALL));
TOPIC_SCHEMA(committed_topic_schema, committed_partition_schema);
HF_KAFKA_SCHEMA(commit_response_schema, struct response, HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_FROM(3)),
                HF_KAFKA_ARRAY(struct response, topics, HF_V_ALL, committed_topic_schema));

static const struct topics *make_commit_response(struct hf_kafka_call *call)
{
    const struct commit_request *request = call->request;
    struct response *response = call->response;

    response->topics.at = request->topics.at;
    response->topics.n = request->topics.n;
    return &response->topics;
}

static void fail_commit(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    set_results(call, make_commit_response(call), error, NULL);
}

static void read_committed(struct hf_kafka_call *call, struct partition *partition)
{
    partition->error = hf_kafka_read_error(call);
}

static void finish_commit(struct hf_kafka_call *call)
{
    hf_kafka_read_array(call);
    set_results(call, make_commit_response(call), HF_KAFKA_NONE, read_committed);
    hf_kafka_respond(call);
}

static void submit_commit(struct hf_kafka_call *call)
{
    const struct commit_request *request = call->request;

    if (!hf_kafka_may(call, "_group-commit", "group:", request->group, HF_ACCESS_WRITE)) {
        hf_kafka_fail(call, HF_KAFKA_GROUP_AUTHORIZATION_FAILED, "");
        return;
    }
    hf_kafka_word_str(call, "_group-commit");
    hf_kafka_word(call, request->group);
    hf_kafka_word(call, request->member);
    hf_kafka_word(call, request->instance);
    hf_kafka_word_int(call, request->generation);
    hf_kafka_word_int(call, request->retention_ms);
    for (uint32_t i = 0; i < request->topics.n; i++) {
        struct topic *topic = &request->topics.at[i];

        topic->is_denied = !hf_kafka_may(call, "_group-commit", "topic:", topic->name, HF_ACCESS_READ);
        for (uint32_t j = 0; j < topic->partitions.n && !topic->is_denied; j++) {
            const struct partition *partition = &topic->partitions.at[j];

            add_partition(call, topic, partition);
            hf_kafka_word_int(call, partition->offset);
            hf_kafka_word_int(call, partition->leader_epoch);
            hf_kafka_word(call, partition->metadata);
        }
    }
    hf_kafka_submit(call, finish_commit);
}

static void start_commit(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, submit_commit);
}

/* ---- OffsetFetch ---------------------------------------------------------------------------------- */

/* A group in the request, and then in the response. Before version 8, there is only one. */
struct group {
    struct hf_slice name, member;
    int32_t epoch;
    struct topics topics; /* in the request, null = all */
    bool wants_all;
    int16_t error;
};

struct fetch {
    int32_t throttle_ms;
    struct group only;
    HF_KAFKA_ARRAY_OF(struct group) groups;
    bool requires_stable;
    uint32_t n_done;
};

HF_KAFKA_SCHEMA(fetch_topic_schema, struct topic, HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_LIST(struct topic, indexes, HF_V_ALL));
HF_KAFKA_SCHEMA(fetch_group_schema, struct group, HF_KAFKA_FIELD(struct group, name, HF_V_ALL),
                HF_KAFKA_FIELD(struct group, member, HF_V_FROM(9), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct group, epoch, HF_V_FROM(9)),
                HF_KAFKA_ARRAY(struct group, topics, HF_V_ALL, fetch_topic_schema, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(fetch_request_schema, struct fetch, HF_KAFKA_FIELD(struct fetch, only.name, HF_V(0, 7)),
                HF_KAFKA_ARRAY(struct fetch, only.topics, HF_V(0, 7), fetch_topic_schema, .nullable = HF_V_FROM(2)),
                HF_KAFKA_ARRAY(struct fetch, groups, HF_V_FROM(8), fetch_group_schema),
                HF_KAFKA_FIELD(struct fetch, requires_stable, HF_V_FROM(7)));

HF_KAFKA_SCHEMA(fetched_partition_schema, struct partition, HF_KAFKA_FIELD(struct partition, index, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, offset, HF_V_ALL, .preset = -1),
                HF_KAFKA_FIELD(struct partition, leader_epoch, HF_V_FROM(5), .preset = -1),
                HF_KAFKA_FIELD(struct partition, metadata, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, error, HF_V_ALL));
TOPIC_SCHEMA(fetched_topic_schema, fetched_partition_schema);
HF_KAFKA_SCHEMA(fetched_group_schema, struct group, HF_KAFKA_FIELD(struct group, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct group, topics, HF_V_ALL, fetched_topic_schema),
                HF_KAFKA_FIELD(struct group, error, HF_V_ALL));
HF_KAFKA_SCHEMA(fetch_response_schema, struct fetch, HF_KAFKA_FIELD(struct fetch, throttle_ms, HF_V_FROM(3)),
                HF_KAFKA_ARRAY(struct fetch, only.topics, HF_V(0, 7), fetched_topic_schema),
                HF_KAFKA_FIELD(struct fetch, only.error, HF_V(2, 7)),
                HF_KAFKA_ARRAY(struct fetch, groups, HF_V_FROM(8), fetched_group_schema));

static void make_partitions(struct hf_kafka_call *call, uint32_t group, struct topic *topic)
{
    int len = (int)(topic->name.len <= HF_TOPIC_NAME_MAX ? topic->name.len : HF_TOPIC_NAME_MAX + 1);
    struct hf_slice key = hf_kafka_printf(call, "%u/%.*s", group, len, (const char *)topic->name.ptr);

    HF_KAFKA_MAKE(call, topic->partitions, topic->indexes.n, fetched_partition_schema);
    topic->partitions.n = 0;
    for (uint32_t j = 0; j < topic->indexes.n; j++) {
        struct partition *partition = &topic->partitions.at[topic->partitions.n];

        partition->index = topic->indexes.at[j];
        partition->metadata = hf_slice_str("");
        topic->partitions.n += !hf_kafka_is_repeated(call, key, partition->index);
    }
}

static void make_fetch_response(struct hf_kafka_call *call)
{
    const struct fetch *request = call->request;
    struct fetch *response = call->response;
    uint32_t n = call->version < 8 ? 1 : request->groups.n;

    if (response->groups.at != NULL)
        return;
    response->only = request->only;
    response->groups.at = call->version < 8 ? &response->only : request->groups.at;
    for (uint32_t i = 0; i < n; i++) {
        struct group group = response->groups.at[i];

        if (hf_kafka_is_repeated(call, group.name, INT32_MIN))
            continue;
        group.wants_all = group.topics.at == NULL;
        for (uint32_t j = 0; j < group.topics.n; j++)
            make_partitions(call, i, &group.topics.at[j]);
        response->groups.at[response->groups.n++] = group;
    }
}

/* Some clients read only the errors of the partitions, and would take offset -1 to mean that nothing was committed. */
static void fail_group(struct hf_kafka_call *call, int16_t error)
{
    struct fetch *response = call->response;
    struct group *group = &response->groups.at[response->n_done++];

    set_results(call, &group->topics, error, NULL);
    group->error = error;
}

static void fail_fetch(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    const struct fetch *response = call->response;

    (void)message;
    make_fetch_response(call);
    while (response->n_done < response->groups.n)
        fail_group(call, error);
}

static struct hf_slice read_offset(struct hf_kafka_call *call, struct partition *partition)
{
    struct hf_slice topic;

    hf_kafka_read_array(call);
    topic = hf_kafka_read_bytes(call);
    partition->index = (int32_t)hf_kafka_read_int(call);
    partition->error = (int16_t)hf_kafka_read_int(call);
    partition->offset = hf_kafka_read_int(call);
    partition->leader_epoch = (int32_t)hf_kafka_read_int(call);
    partition->metadata = hf_kafka_read_bytes(call);
    return topic;
}

static void read_fetched(struct hf_kafka_call *call, struct partition *partition)
{
    (void)read_offset(call, partition);
}

static void read_all(struct hf_kafka_call *call, uint32_t n, struct topics *topics)
{
    struct partition *partitions = hf_kafka_alloc(call, n, sizeof *partitions);
    struct topic *topic = NULL;

    topics->at = hf_kafka_alloc(call, n, sizeof *topics->at);
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice name = read_offset(call, &partitions[i]);

        if (topic == NULL || !hf_slice_eq(name, topic->name)) {
            topic = &topics->at[topics->n];
            *topic = (struct topic){.name = name, .partitions.at = &partitions[i]};
            topics->n += hf_kafka_sees(call, "_group-offsets", "topic:", name);
        }
        topic->partitions.n++;
    }
}

static void fetch_next(struct hf_kafka_call *call);

static void finish_fetch(struct hf_kafka_call *call)
{
    struct fetch *response = call->response;
    struct group *group = &response->groups.at[response->n_done++];
    uint32_t n = hf_kafka_read_array(call);

    if (group->wants_all)
        read_all(call, n, &group->topics);
    else
        set_results(call, &group->topics, HF_KAFKA_NONE, read_fetched);
    if (call->reply.failed)
        hf_kafka_respond(call);
    else
        fetch_next(call);
}

static void submit_fetch(struct hf_kafka_call *call)
{
    const struct fetch *request = call->request, *response = call->response;
    const struct group *group = &response->groups.at[response->n_done];

    hf_kafka_word_str(call, "_group-offsets");
    hf_kafka_word(call, group->name);
    hf_kafka_word_int(call, request->requires_stable);
    hf_kafka_word_int(call, group->wants_all);
    for (uint32_t i = 0; i < group->topics.n; i++) {
        struct topic *topic = &group->topics.at[i];

        topic->is_denied = !hf_kafka_may(call, "_group-offsets", "topic:", topic->name, HF_KAFKA_DESCRIBE);
        for (uint32_t j = 0; j < topic->partitions.n && !topic->is_denied; j++)
            add_partition(call, topic, &topic->partitions.at[j]);
    }
    hf_kafka_submit(call, finish_fetch);
}

static void on_member_checked(struct hf_kafka_call *call)
{
    int16_t error = (int16_t)hf_kafka_read_int(call);

    if (error == HF_KAFKA_NONE) {
        submit_fetch(call);
        return;
    }
    fail_group(call, error);
    fetch_next(call);
}

static void fetch_next(struct hf_kafka_call *call)
{
    const struct fetch *response = call->response;

    while (response->n_done < response->groups.n) {
        const struct group *group = &response->groups.at[response->n_done];

        if (!hf_kafka_may(call, "_group-offsets", "group:", group->name, HF_KAFKA_DESCRIBE)) {
            fail_group(call, HF_KAFKA_GROUP_AUTHORIZATION_FAILED);
            continue;
        }
        if (group->member.len != 0 && group->epoch >= 0) {
            hf_kafka_word_str(call, "_group-reader");
            hf_kafka_word(call, group->name);
            hf_kafka_word(call, group->member);
            hf_kafka_word_int(call, group->epoch);
            hf_kafka_submit(call, on_member_checked);
        } else {
            submit_fetch(call);
        }
        return;
    }
    hf_kafka_respond(call);
}

static void start_fetch(struct hf_kafka_call *call)
{
    make_fetch_response(call);
    hf_kafka_refresh_rights(call, fetch_next);
}

const struct hf_kafka_api hf_kafka_group_offset_apis[] = {
    {"OffsetCommit", 8, 1, 9, 8, &commit_request_schema, &commit_response_schema, HF_KAFKA_REPEATABLE | HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_COORDINATOR(GROUP), start_commit, fail_commit},
    {"OffsetFetch", 9, 1, 9, 6, &fetch_request_schema, &fetch_response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_COORDINATOR(GROUP), start_fetch, fail_fetch},
    {0},
};
