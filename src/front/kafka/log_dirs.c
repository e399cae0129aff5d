/* log_dirs.c: DescribeLogDirs and AlterReplicaLogDirs. Each broker reports one directory, in which a voter has all
 * partitions of its shard. */
#include "kafka/rights.h"
#include "topic/topic.h"

/* Not the real path, which users without CONFIG GET may not know. */
#define DIRECTORY "/topics"
/* Sizes are read in steps: a long read of partitions that are being written would end up delaying the writes. */
#define PARTITIONS_A_STEP 1024u
#define LOG_DIR_NOT_FOUND 57

struct partition {
    int32_t index;
    int64_t bytes, lag;
    bool is_future;
    int16_t error;
};

struct topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(int32_t) indexes;             /* in requests */
    HF_KAFKA_ARRAY_OF(struct partition) partitions; /* in responses */
};
HF_KAFKA_SCHEMA(wanted_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_LIST(struct topic, indexes, HF_V_ALL));

struct directory {
    int16_t error;
    struct hf_slice path;
    HF_KAFKA_ARRAY_OF(struct topic) topics;
    int64_t total_bytes, usable_bytes;
};

/* The requests and the responses of both APIs. */
struct message {
    int32_t throttle_ms;
    int16_t error;
    HF_KAFKA_ARRAY_OF(struct topic) topics;
    HF_KAFKA_ARRAY_OF(struct directory) directories;
};

/* ---- DescribeLogDirs ------------------------------------------------------------------------------ */

HF_KAFKA_SCHEMA(describe_request_schema, struct message,
                HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, wanted_schema, .nullable = HF_V_ALL));

HF_KAFKA_SCHEMA(size_schema, struct partition,
                HF_KAFKA_FIELD(struct partition, index, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, bytes, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, lag, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, is_future, HF_V_ALL));
HF_KAFKA_SCHEMA(sizes_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic, partitions, HF_V_ALL, size_schema));
HF_KAFKA_SCHEMA(directory_schema, struct directory,
                HF_KAFKA_FIELD(struct directory, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct directory, path, HF_V_ALL),
                HF_KAFKA_ARRAY(struct directory, topics, HF_V_ALL, sizes_schema),
                HF_KAFKA_FIELD(struct directory, total_bytes, HF_V_FROM(4), .preset = -1),
                HF_KAFKA_FIELD(struct directory, usable_bytes, HF_V_FROM(4), .preset = -1));
HF_KAFKA_SCHEMA(describe_response_schema, struct message,
                HF_KAFKA_FIELD(struct message, throttle_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct message, error, HF_V_FROM(3)),
                HF_KAFKA_ARRAY(struct message, directories, HF_V_ALL, directory_schema));

/* The next partition whose size is to be read, by its position in the request. */
struct place {
    uint32_t topic, partition;
};

static struct directory *make_directory(struct hf_kafka_call *call)
{
    struct message *response = call->response;

    HF_KAFKA_MAKE(call, response->directories, 1, directory_schema);
    response->directories.at->path = hf_slice_str(DIRECTORY);
    return response->directories.at;
}

static void fail_describe(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    make_directory(call)->error = error;
    ((struct message *)call->response)->error = error;
}

/* Returns the topic of this place after moving it to a partition, or NULL at the end. */
static struct topic *topic_at(const struct message *request, struct place *place)
{
    while (place->topic < request->topics.n && place->partition == request->topics.at[place->topic].indexes.n)
        *place = (struct place){place->topic + 1, 0};
    return place->topic < request->topics.n ? &request->topics.at[place->topic] : NULL;
}

static void respond_with_sizes(struct hf_kafka_call *call)
{
    const struct message *request = call->request;
    struct directory *directory = make_directory(call);

    directory->topics.at = request->topics.at;
    for (uint32_t i = 0; i < request->topics.n; i++)
        if (request->topics.at[i].partitions.n != 0)
            directory->topics.at[directory->topics.n++] = request->topics.at[i];
    hf_kafka_respond(call);
}

static void on_sizes(struct hf_kafka_call *call);

static void ask_for_sizes(struct hf_kafka_call *call)
{
    struct place place = *(struct place *)call->data;
    const struct topic *topic = topic_at(call->request, &place);

    if (topic == NULL) {
        respond_with_sizes(call);
        return;
    }
    hf_kafka_word_str(call, "_partition-sizes");
    for (uint32_t n = 0; n < PARTITIONS_A_STEP && topic != NULL; n++) {
        hf_kafka_word(call, topic->name);
        hf_kafka_word_int(call, topic->indexes.at[place.partition++]);
        topic = topic_at(call->request, &place);
    }
    hf_kafka_submit_unchecked(call, on_sizes);
}

static void on_sizes(struct hf_kafka_call *call)
{
    struct place *place = call->data;
    struct topic *topic;

    for (uint32_t n = hf_kafka_read_array(call); n > 0 && (topic = topic_at(call->request, place)) != NULL; n--) {
        struct partition p = {.index = topic->indexes.at[place->partition++], .bytes = hf_kafka_read_int(call)};

        if (p.bytes >= 0)
            topic->partitions.at[topic->partitions.n++] = p;
    }
    ask_for_sizes(call);
}

static bool is_voter(const struct hf_kafka_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->home->voters.n; i++)
        if (cluster->home->voters.at[i] == cluster->self)
            return true;
    return false;
}

/* As in Kafka, a partition that the broker does not have is omitted. So is one that the user may not see. */
static void measure(struct hf_kafka_call *call)
{
    const struct message *request = call->request;
    bool has_replicas = is_voter(hf_kafka_cluster(call));

    for (uint32_t i = 0; i < request->topics.n; i++) {
        struct topic *topic = &request->topics.at[i];

        if (!has_replicas || !hf_topic_name_is_valid(topic->name) ||
            !hf_kafka_seems_allowed(call, "_partition-sizes", "topic:", topic->name, HF_ACCESS_READ))
            topic->indexes.n = 0;
        topic->partitions.at = hf_kafka_alloc(call, topic->indexes.n, sizeof *topic->partitions.at);
    }
    call->data = hf_kafka_alloc(call, 1, sizeof(struct place));
    ask_for_sizes(call);
}

static void on_topics(struct hf_kafka_call *call)
{
    struct message *request = call->request;

    (void)hf_kafka_read_array(call);
    (void)hf_kafka_read_int(call);
    HF_KAFKA_MAKE_LIST(call, request->topics, hf_kafka_read_array(call));
    for (uint32_t i = 0; i < request->topics.n; i++) {
        struct topic *topic = &request->topics.at[i];
        struct hf_kafka_topic found;

        hf_kafka_read_topic(call, &found);
        topic->name = found.name;
        HF_KAFKA_MAKE_LIST(call, topic->indexes, found.placement.n_partitions);
        for (uint32_t k = 0; k < topic->indexes.n; k++)
            topic->indexes.at[k] = (int32_t)k;
    }
    measure(call);
}

static void start_describe(struct hf_kafka_call *call)
{
    if (((const struct message *)call->request)->topics.at != NULL) {
        hf_kafka_refresh_rights(call, measure);
        return;
    }
    hf_kafka_word_str(call, "_metadata");
    hf_kafka_word_str(call, "ALL");
    hf_kafka_submit_unchecked(call, on_topics);
}

/* ---- AlterReplicaLogDirs -------------------------------------------------------------------------- */

HF_KAFKA_SCHEMA(move_schema, struct directory,
                HF_KAFKA_FIELD(struct directory, path, HF_V_ALL),
                HF_KAFKA_ARRAY(struct directory, topics, HF_V_ALL, wanted_schema));
HF_KAFKA_SCHEMA(alter_request_schema, struct message,
                HF_KAFKA_ARRAY(struct message, directories, HF_V_ALL, move_schema));

HF_KAFKA_SCHEMA(result_schema, struct partition,
                HF_KAFKA_FIELD(struct partition, index, HF_V_ALL),
                HF_KAFKA_FIELD(struct partition, error, HF_V_ALL));
HF_KAFKA_SCHEMA(results_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic, partitions, HF_V_ALL, result_schema));
HF_KAFKA_SCHEMA(alter_response_schema, struct message,
                HF_KAFKA_FIELD(struct message, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct message, topics, HF_V_ALL, results_schema));

/* `error` is for the partitions that are to stay in the only directory. */
static void answer_moves(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    const struct message *request = call->request;
    struct message *response = call->response;
    size_t n = 0;

    (void)message;
    for (uint32_t i = 0; i < request->directories.n; i++)
        n += request->directories.at[i].topics.n;
    response->topics.at = hf_kafka_alloc(call, n, sizeof *response->topics.at);
    for (uint32_t i = 0; i < request->directories.n; i++) {
        const struct directory *to = &request->directories.at[i];
        int16_t result = (int16_t)(hf_slice_eq(to->path, hf_slice_str(DIRECTORY)) ? error : LOG_DIR_NOT_FOUND);

        for (uint32_t j = 0; j < to->topics.n; j++) {
            struct topic *topic = &response->topics.at[response->topics.n++];

            *topic = to->topics.at[j];
            HF_KAFKA_MAKE_LIST(call, topic->partitions, topic->indexes.n);
            for (uint32_t k = 0; k < topic->indexes.n; k++)
                topic->partitions.at[k] = (struct partition){.index = topic->indexes.at[k], .error = result};
        }
    }
}

static void start_alter(struct hf_kafka_call *call)
{
    answer_moves(call, HF_KAFKA_NONE, hf_slice(NULL, 0));
    hf_kafka_respond(call);
}

#define ERRORS HF_KAFKA_ERRORS(REQUEST_TIMED_OUT, REQUEST_TIMED_OUT, REQUEST_TIMED_OUT, CLUSTER)

const struct hf_kafka_api hf_kafka_log_dirs_apis[] = {
    {"AlterReplicaLogDirs", 34, 0, 2, 2, &alter_request_schema, &alter_response_schema, 0, ERRORS, start_alter,
     answer_moves},
    {"DescribeLogDirs", 35, 0, 4, 2, &describe_request_schema, &describe_response_schema, HF_KAFKA_TENANT, ERRORS,
     start_describe, fail_describe},
    {0},
};
