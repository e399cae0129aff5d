/* group_consumers.c: ConsumerGroupHeartbeat. A read answers it, and a write follows only if something changes. */
#include "kafka/group_consumers.h"

#include "group/beat.h"
#include "kafka/rights.h"
#include "topic/topic.h"

struct partitions {
    struct hf_kafka_uuid topic;
    HF_KAFKA_ARRAY_OF(int32_t) indexes;
};
HF_KAFKA_SCHEMA(partitions_schema, struct partitions, HF_KAFKA_FIELD(struct partitions, topic, HF_V_ALL),
                HF_KAFKA_LIST(struct partitions, indexes, HF_V_ALL));

struct request {
    struct hf_slice group, member, instance, rack, pattern, assignor;
    int32_t epoch, rebalance_ms;
    HF_KAFKA_ARRAY_OF(struct hf_slice) topics;
    HF_KAFKA_ARRAY_OF(struct partitions) owned;
};
HF_KAFKA_SCHEMA(request_schema, struct request, HF_KAFKA_FIELD(struct request, group, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, member, HF_V_ALL), HF_KAFKA_FIELD(struct request, epoch, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, instance, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct request, rack, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct request, rebalance_ms, HF_V_ALL),
                HF_KAFKA_LIST(struct request, topics, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct request, pattern, HF_V_FROM(1), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct request, assignor, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_ARRAY(struct request, owned, HF_V_ALL, partitions_schema, .nullable = HF_V_ALL));

/* The assignment is a structure that may be null. It is always sent, so that a lost response needs no care, and is
 * written here as its marker, its only field, and its number of tags. */
struct response {
    int32_t throttle_ms, epoch, interval_ms;
    int16_t error;
    int8_t has_assignment, n_tags;
    struct hf_slice message, member;
    HF_KAFKA_ARRAY_OF(struct partitions) assignment;
};
HF_KAFKA_SCHEMA(response_schema, struct response, HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct response, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct response, message, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct response, member, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct response, epoch, HF_V_ALL),
                HF_KAFKA_FIELD(struct response, interval_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct response, has_assignment, HF_V_ALL, .preset = 1),
                HF_KAFKA_ARRAY(struct response, assignment, HF_V_ALL, partitions_schema),
                HF_KAFKA_FIELD(struct response, n_tags, HF_V_ALL));

struct hf_slice hf_kafka_client_host(struct hf_kafka_call *call)
{
    const char *address = call->session->client.addr, *port = strrchr(address, ':');
    int len = (int)(port != NULL ? (size_t)(port - address) : strlen(address));

    if (address[0] == '[' && len >= 2)
        return hf_kafka_printf(call, "/%.*s", len - 2, address + 1);
    return hf_kafka_printf(call, "/%.*s", len, address);
}

static bool may_read(struct hf_kafka_call *call, struct hf_slice topic)
{
    return hf_kafka_seems_allowed(call, "_fetch", "topic:", topic, HF_ACCESS_READ);
}

struct subscription {
    int16_t version;
    HF_KAFKA_ARRAY_OF(struct hf_slice) topics;
};
HF_KAFKA_SCHEMA(subscription_schema, struct subscription, HF_KAFKA_FIELD(struct subscription, version, HF_V_ALL),
                HF_KAFKA_LIST(struct subscription, topics, HF_V_ALL));

bool hf_kafka_may_subscribe(struct hf_kafka_call *call, struct hf_slice metadata)
{
    struct hf_reader in = hf_reader(metadata);
    const struct subscription *s =
        hf_kafka_decode(&subscription_schema, (struct hf_kafka_format){0}, &in, &call->arena);

    for (uint32_t i = 0; s != NULL && i < s->topics.n; i++)
        if (!may_read(call, s->topics.at[i]))
            return false;
    return s != NULL;
}

static struct hf_slice null_if_empty(struct hf_slice text)
{
    return text.len != 0 ? text : hf_slice(NULL, 0);
}

static void fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    *(struct response *)call->response =
        (struct response){.error = error, .message = null_if_empty(message), .has_assignment = 1};
}

/* A partition that cannot exist is omitted. */
static struct hf_slice encode_owned(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    size_t n = 0;
    uint8_t *bytes;

    for (uint32_t i = 0; i < request->owned.n; i++)
        n += request->owned.at[i].indexes.n;
    bytes = hf_kafka_alloc(call, n, 8);
    n = 0;
    for (uint32_t i = 0; i < request->owned.n; i++) {
        const struct partitions *p = &request->owned.at[i];

        for (uint32_t j = 0; j < p->indexes.n; j++)
            if ((uint32_t)p->indexes.at[j] < HF_TOPIC_PARTITIONS_MAX)
                hf_store_u64(bytes + 8 * n++, hf_group_partition(p->topic.bytes, (uint16_t)p->indexes.at[j]));
    }
    return hf_slice(bytes, 8 * n);
}

static void begin_command(struct hf_kafka_call *call, const char *name, unsigned flags, struct hf_slice pattern,
                          int64_t seen)
{
    const struct request *request = call->request;

    hf_kafka_word_str(call, name);
    hf_kafka_word(call, request->group);
    hf_kafka_word(call, request->member);
    hf_kafka_word(call, request->instance);
    hf_kafka_word_int(call, request->epoch);
    hf_kafka_word_int(call, flags | (request->owned.at != NULL ? HF_BEAT_HAS_OWNED : 0));
    hf_kafka_word_int(call, request->rebalance_ms);
    hf_kafka_word(call, call->client_id);
    hf_kafka_word(call, hf_kafka_client_host(call));
    hf_kafka_word(call, request->rack);
    hf_kafka_word(call, request->assignor);
    hf_kafka_word(call, encode_owned(call));
    hf_kafka_word(call, pattern);
    hf_kafka_word_int(call, seen);
}

static void read_response(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    hf_kafka_read_array(call);
    response->error = (int16_t)hf_kafka_read_int(call);
    response->message = null_if_empty(hf_kafka_read_bytes(call));
    response->member = null_if_empty(hf_kafka_read_bytes(call));
    response->epoch = (int32_t)hf_kafka_read_int(call);
    response->interval_ms = (int32_t)hf_kafka_read_int(call);
    HF_KAFKA_MAKE(call, response->assignment, hf_kafka_read_array(call), partitions_schema);
    for (uint32_t i = 0; i < response->assignment.n; i++) {
        struct partitions *p = &response->assignment.at[i];
        struct hf_slice uuid;

        hf_kafka_read_array(call);
        uuid = hf_kafka_read_bytes(call);
        if (uuid.len == sizeof p->topic.bytes)
            memcpy(p->topic.bytes, uuid.ptr, uuid.len);
        (void)hf_kafka_read_bytes(call);
        HF_KAFKA_MAKE_LIST(call, p->indexes, hf_kafka_read_array(call));
        for (uint32_t j = 0; j < p->indexes.n; j++)
            p->indexes.at[j] = (int32_t)hf_kafka_read_int(call);
    }
}

static void finish(struct hf_kafka_call *call)
{
    read_response(call);
    hf_kafka_respond(call);
}

struct topic {
    struct hf_slice name;
    int64_t kind;
};

/* Every heartbeat checks the whole subscription, so a member loses a topic when it loses the permission. */
static void on_examined(struct hf_kafka_call *call)
{
    HF_KAFKA_ARRAY_OF(struct topic) topics;
    struct hf_slice pattern;
    int64_t needs, seen;

    read_response(call);
    needs = hf_kafka_read_int(call);
    pattern = hf_kafka_read_bytes(call);
    seen = hf_kafka_read_int(call);
    HF_KAFKA_MAKE_LIST(call, topics, hf_kafka_read_array(call));
    for (struct topic *t = topics.at; t < topics.at + topics.n; t++) {
        hf_kafka_read_array(call);
        t->name = hf_kafka_read_bytes(call);
        t->kind = hf_kafka_read_int(call);
        if (may_read(call, t->name) == ((t->kind & HF_BEAT_DENIED) != 0)) {
            t->kind ^= HF_BEAT_DENIED;
            needs |= HF_BEAT_NEEDS_TOPICS;
        }
    }
    if (needs == 0 || call->reply.failed) {
        hf_kafka_respond(call);
        return;
    }
    if (needs & HF_BEAT_NEEDS_TOPICS)
        begin_command(call, "_group-beat", HF_BEAT_HAS_TOPICS, pattern, seen);
    else
        begin_command(call, "_group-beat", 0, hf_slice(NULL, 0), 0);
    for (uint32_t i = 0; (needs & HF_BEAT_NEEDS_TOPICS) && i < topics.n; i++) {
        hf_kafka_word(call, topics.at[i].name);
        hf_kafka_word_int(call, topics.at[i].kind);
    }
    hf_kafka_submit(call, finish);
}

static void examine(struct hf_kafka_call *call)
{
    const struct request *request = call->request;

    if (!hf_kafka_may(call, "_group-examine", "group:", request->group, HF_ACCESS_WRITE)) {
        hf_kafka_fail(call, HF_KAFKA_GROUP_AUTHORIZATION_FAILED, "");
        return;
    }
    for (uint32_t i = 0; request->epoch >= 0 && i < request->topics.n; i++) {
        if (!hf_kafka_may(call, "_fetch", "topic:", request->topics.at[i], HF_ACCESS_READ)) {
            hf_kafka_fail(call, HF_KAFKA_TOPIC_AUTHORIZATION_FAILED, "The user may not read one of the topics.");
            return;
        }
    }
    begin_command(call, "_group-examine",
                  (request->topics.at != NULL ? HF_BEAT_HAS_TOPICS : 0u) |
                      (request->pattern.ptr != NULL ? HF_BEAT_HAS_PATTERN : 0u),
                  request->pattern, 0);
    for (uint32_t i = 0; request->topics.at != NULL && i < request->topics.n; i++) {
        hf_kafka_word(call, request->topics.at[i]);
        hf_kafka_word_int(call, HF_BEAT_NAMED);
    }
    hf_kafka_submit(call, on_examined);
}

static void start(struct hf_kafka_call *call)
{
    hf_kafka_refresh_rights(call, examine);
}

const struct hf_kafka_api hf_kafka_group_consumer_apis[] = {
    {"ConsumerGroupHeartbeat", 68, 0, 1, 0, &request_schema, &response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_COORDINATOR(GROUP), start, fail},
    {0},
};
