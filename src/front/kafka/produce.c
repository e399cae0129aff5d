/* produce.c: Produce. The client's node checks every batch before the log, because one malformed batch would stop all
 * consumers of its partition.
 *
 * A split refuses no batch: one without a producer id cannot be repeated safely, and some producers give up
 * after a few attempts. The batch waits for the end of the split, and is then sent to the shard of its
 * partition. */
#include "base/backoff.h"
#include "batch/batch.h"
#include "command/shortage.h"
#include "kafka/results.h"
#include "kafka/rights.h"

#define LOOP_BYTES_MAX          (256u << 10) /* a larger request is checked on the worker */
#define REQUEST_PLAIN_BYTES_MAX (1u << 30)   /* all batches of a request, after decompression */
#define JOB_PLAIN_BYTES         (16u << 20)  /* a job of the worker ends with the batch that reaches this */
#define RECORD_ERRORS_MAX       20000u       /* in a response */
/* More requests than an idempotent producer sends before it reads a response. */
#define IN_FLIGHT_MAX 32u
/* A request follows its partitions for half of its timeout, so that the client still waits for the response. */
#define MOVING_MS_MIN 1000u
#define MOVING_MS_MAX 30000u
#define PAUSE_MS_MIN  20u
#define PAUSE_MS_MAX  500u

struct batch {
    int32_t partition;
    struct hf_slice bytes;
    bool is_checked, has_keyless, has_producer;
};
HF_KAFKA_SCHEMA(batch_schema, struct batch,
                HF_KAFKA_FIELD(struct batch, partition, HF_V_ALL),
                HF_KAFKA_BYTES(struct batch, bytes, HF_V_ALL, .nullable = HF_V_ALL));

struct topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct batch) batches;
};
HF_KAFKA_SCHEMA(topic_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic, batches, HF_V_ALL, batch_schema));

struct request {
    struct hf_slice transactional_id;
    int16_t acks;
    int32_t timeout_ms;
    HF_KAFKA_ARRAY_OF(struct topic) topics;
    bool may_transact, has_unchecked;
    uint64_t plain_bytes; /* of the checked batches */
};
HF_KAFKA_SCHEMA(request_schema, struct request,
                HF_KAFKA_FIELD(struct request, transactional_id, HF_V_FROM(3), .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct request, acks, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, timeout_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct request, topics, HF_V_ALL, topic_schema));

struct record_error {
    int32_t index;
    struct hf_slice message;
};
HF_KAFKA_SCHEMA(record_error_schema, struct record_error,
                HF_KAFKA_FIELD(struct record_error, index, HF_V_ALL),
                HF_KAFKA_FIELD(struct record_error, message, HF_V_ALL, .nullable = HF_V_ALL));

struct result {
    int32_t partition;
    int16_t error;
    int64_t offset, append_time, first;
    HF_KAFKA_ARRAY_OF(struct record_error) record_errors;
    struct hf_slice message;
    struct batch *batch;
    /* While a batch is moving, its error is NOT_LEADER_OR_FOLLOWER. */
    bool is_moving, is_sent; /* the latter: it is in the current command */
    uint32_t slot;
};
HF_KAFKA_SCHEMA(result_schema, struct result,
                HF_KAFKA_FIELD(struct result, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, offset, HF_V_ALL, .preset = -1),
                HF_KAFKA_FIELD(struct result, append_time, HF_V_FROM(2), .preset = -1),
                HF_KAFKA_FIELD(struct result, first, HF_V_FROM(5), .preset = -1),
                HF_KAFKA_ARRAY(struct result, record_errors, HF_V_FROM(8), record_error_schema),
                HF_KAFKA_FIELD(struct result, message, HF_V_FROM(8), .nullable = HF_V_ALL));

struct topic_result {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct result) results;
};
HF_KAFKA_SCHEMA(topic_result_schema, struct topic_result,
                HF_KAFKA_FIELD(struct topic_result, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic_result, results, HF_V_ALL, result_schema));

struct response {
    HF_KAFKA_ARRAY_OF(struct topic_result) topics;
    int32_t throttle_ms;
};
HF_KAFKA_SCHEMA(response_schema, struct response,
                HF_KAFKA_ARRAY(struct response, topics, HF_V_ALL, topic_result_schema),
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_FROM(1)));

/* call->data, while batches are moving. */
struct move {
    uint64_t deadline_ms;
    uint32_t n_refusals;
};

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define EACH_MOVING(response, t, r)                                                                                    \
    for (struct topic_result *t = (response)->topics.at; t < (response)->topics.at + (response)->topics.n; t++)        \
        for (struct result *r = t->results.at; r < t->results.at + t->results.n; r++)                                  \
            if (r->is_moving)
/* NOLINTEND(bugprone-macro-parentheses) */

static struct response *begin_response(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;

    if (response->topics.at != NULL)
        return response;
    call->is_silent = request->acks == 0;
    HF_KAFKA_MAKE(call, response->topics, request->topics.n, topic_result_schema);
    for (uint32_t i = 0; i < request->topics.n; i++) {
        const struct topic *topic = &request->topics.at[i];
        struct topic_result *t = &response->topics.at[i];

        t->name = topic->name;
        HF_KAFKA_MAKE(call, t->results, topic->batches.n, result_schema);
        for (uint32_t k = 0; k < topic->batches.n; k++) {
            t->results.at[k].batch = &topic->batches.at[k];
            t->results.at[k].partition = topic->batches.at[k].partition;
        }
    }
    return response;
}

static bool is_retriable(int16_t error)
{
    return error == HF_KAFKA_CORRUPT_MESSAGE || error == HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION ||
           error == HF_KAFKA_NOT_LEADER_OR_FOLLOWER || error == HF_KAFKA_REQUEST_TIMED_OUT ||
           error == HF_KAFKA_STORAGE_ERROR || error == HF_KAFKA_NOT_ENOUGH_REPLICAS;
}

/* A batch that follows a refused one is out of order. librdkafka answers that error by raising its epoch and sending
 * all unacknowledged batches again, including one that was stored despite a timeout. So the batches that were in flight
 * with a retriable failure get its error instead. */
static void adjust_error(struct hf_kafka_call *call, struct result *r)
{
    struct hf_kafka_session *session = call->session;

    if (is_retriable(r->error)) {
        session->produce_error = r->error;
        session->produce_error_until = call->number + IN_FLIGHT_MAX;
    } else if (r->error == HF_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER && call->number <= session->produce_error_until) {
        r->error = session->produce_error;
    }
    if (r->error == HF_KAFKA_STORAGE_ERROR && call->version < 4)
        r->error = HF_KAFKA_NOT_LEADER_OR_FOLLOWER;
    call->closes |= call->is_silent && r->error != HF_KAFKA_NONE;
}

static void adjust_errors(struct hf_kafka_call *call)
{
    const struct response *response = call->response;

    for (uint32_t i = 0; i < response->topics.n; i++)
        for (uint32_t k = 0; k < response->topics.at[i].results.n; k++)
            adjust_error(call, &response->topics.at[i].results.at[k]);
}

static void refuse(struct result *r, int error, const char *message)
{
    r->error = (int16_t)error;
    r->message = message != NULL ? hf_slice_str(message) : hf_slice(NULL, 0);
}

static void set_failure(struct result *r, int16_t error, struct hf_slice message)
{
    r->error = error;
    r->message = message.len != 0 ? message : hf_slice(NULL, 0);
}

static void end_move(struct hf_kafka_call *call)
{
    call->session->n_moving--;
    call->data = NULL;
}

static void fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct response *response = begin_response(call);

    if (call->data != NULL) { /* the other batches have their results */
        EACH_MOVING (response, t, r) {
            if (r->is_sent)
                set_failure(r, error, message);
        }
        hf_kafka_refuse_later_writes(call);
        end_move(call);
    } else {
        EACH_OPEN (response, t, r) {
            set_failure(r, error, message);
        }
    }
    adjust_errors(call);
}

static bool lacks_keys(const struct result *r)
{
    return r->error == HF_KAFKA_INVALID_RECORD && r->batch->has_keyless;
}

static void list_keyless_of(struct hf_kafka_call *call, struct result *r, uint32_t n_max, struct hf_buf *scratch)
{
    struct hf_batch_reader reader;
    struct hf_record record;
    struct hf_batch batch;

    if (hf_batch_parse(r->batch->bytes, &batch) != HF_BATCH_OK ||
        hf_batch_open(&reader, &batch, scratch) != HF_BATCH_OK)
        return;
    n_max = (uint32_t)batch.count < n_max ? (uint32_t)batch.count : n_max;
    r->record_errors.at = hf_kafka_alloc(call, n_max, sizeof *r->record_errors.at);
    for (int32_t i = 0; r->record_errors.n < n_max && hf_batch_read(&reader, &record); i++)
        if (record.key.ptr == NULL)
            r->record_errors.at[r->record_errors.n++] = (struct record_error){i, r->message};
}

/* Names the records at fault, so that an application can send the others again. Any thread. */
static void list_keyless(struct hf_kafka_call *call)
{
    const struct response *response = call->response;
    struct hf_buf scratch = {0};
    uint32_t room = RECORD_ERRORS_MAX;

    for (struct topic_result *t = response->topics.at; t < response->topics.at + response->topics.n; t++) {
        for (struct result *r = t->results.at; r < t->results.at + t->results.n && room > 0; r++) {
            if (lacks_keys(r))
                list_keyless_of(call, r, room, &scratch);
            room -= r->record_errors.n;
        }
    }
    hf_buf_free(&scratch);
}

static void respond(struct hf_kafka_call *call)
{
    const struct response *response = call->response;
    bool has_keyless = false;

    for (uint32_t i = 0; i < response->topics.n; i++)
        for (uint32_t k = 0; k < response->topics.at[i].results.n; k++)
            has_keyless |= lacks_keys(&response->topics.at[i].results.at[k]);
    if (call->data != NULL)
        end_move(call);
    adjust_errors(call);
    if (has_keyless && call->version >= 8 && !call->is_silent)
        hf_kafka_work(call, list_keyless, hf_kafka_respond);
    else
        hf_kafka_respond(call);
}

static void add_to_command(struct hf_kafka_call *call, const struct topic_result *t, const struct result *r)
{
    hf_kafka_word(call, t->name);
    hf_kafka_word_int(call, r->partition);
    hf_kafka_word_str(call, r->batch->has_keyless ? "0" : "1");
    hf_kafka_word(call, r->batch->bytes);
}

/* Returns r->is_moving. */
static bool read_result(struct hf_kafka_call *call, struct result *r)
{
    (void)hf_kafka_read_array(call);
    r->error = (int16_t)hf_kafka_read_int(call);
    r->offset = hf_kafka_read_int(call);
    r->append_time = hf_kafka_read_int(call);
    r->first = hf_kafka_read_int(call);
    if (lacks_keys(r))
        r->message = hf_slice_str("Every record of a compacted topic needs a key.");
    else if (r->error == HF_KAFKA_NOT_ENOUGH_REPLICAS)
        r->message = hf_slice_str(HF_TOPIC_LACKS_REPLICAS);
    else if (r->error == HF_KAFKA_STORAGE_ERROR)
        r->message =
            hf_slice_str(call->session->realm != 0
                             ? "NOSPACE the tenant or the topic has reached its size limit, or a disk is nearly full"
                             : "NOSPACE " HF_TOPIC_SHORTAGE);
    r->is_sent = false;
    r->is_moving = r->error == HF_KAFKA_NOT_LEADER_OR_FOLLOWER;
    return r->is_moving;
}

/* ---- following a partition to another shard ------------------------------------------------------- */

static void send_moving(struct hf_kafka_call *call);

static void try_later(struct hf_kafka_call *call, uint64_t ms)
{
    const struct move *move = call->data;

    if (call->session->env->boot_ms(call->session->env) < move->deadline_ms)
        hf_kafka_wait(call, ms, send_moving);
    else
        hf_kafka_fail(call, HF_KAFKA_NOT_LEADER_OR_FOLLOWER, "");
}

static void on_moved(struct hf_kafka_call *call)
{
    struct response *response = call->response;
    struct move *move = call->data;
    bool is_refused = false;

    (void)hf_kafka_read_array(call);
    EACH_MOVING (response, t, r) {
        if (r->is_sent)
            is_refused |= read_result(call, r);
    }
    if (call->reply.failed)
        respond(call);
    else if (is_refused) /* that shard has another map than this node */
        try_later(call, hf_backoff_ms(PAUSE_MS_MIN, PAUSE_MS_MAX, move->n_refusals++));
    else
        send_moving(call);
}

/* Sends the batches of one shard. */
static void send_moving(struct hf_kafka_call *call)
{
    const struct hf_map *map = hf_kafka_map(call);
    struct response *response = call->response;
    uint32_t shard = HF_SHARD_NONE;
    bool is_waiting = false;

    EACH_MOVING (response, t, r) {
        uint32_t owner = map != NULL ? map->owners[r->slot] : 0;

        if (map != NULL && hf_map_is_waiting(map, r->slot)) {
            is_waiting = true;
        } else if (shard == HF_SHARD_NONE || shard == owner) {
            if (shard == HF_SHARD_NONE)
                hf_kafka_word_str(call, "_produce");
            shard = owner;
            r->is_sent = true;
            add_to_command(call, t, r);
        }
    }
    if (shard != HF_SHARD_NONE) {
        hf_kafka_choose_shard(call, shard);
        hf_kafka_submit(call, on_moved);
    } else if (is_waiting) {
        try_later(call, PAUSE_MS_MIN);
    } else {
        respond(call);
    }
}

static bool has_moving(const struct topic_result *t)
{
    for (uint32_t i = 0; i < t->results.n; i++)
        if (t->results.at[i].is_moving)
            return true;
    return false;
}

/* After the read, this node knows any split that has refused the batches. */
static void on_located(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    (void)hf_kafka_read_array(call);
    (void)hf_kafka_read_int(call);
    (void)hf_kafka_read_array(call);
    for (struct topic_result *t = response->topics.at; t < response->topics.at + response->topics.n; t++) {
        struct hf_kafka_topic found;

        if (!has_moving(t))
            continue;
        hf_kafka_read_topic(call, &found);
        for (struct result *r = t->results.at; r < t->results.at + t->results.n; r++) {
            r->is_moving = r->is_moving && (uint32_t)r->partition < found.placement.n_partitions;
            r->slot = r->is_moving ? hf_placement_slot(&found.placement, (uint32_t)r->partition) : 0;
            r->is_moving = r->is_moving && hf_kafka_follows_split(call, r->slot, r->batch->has_producer);
        }
    }
    if (call->reply.failed)
        respond(call);
    else
        send_moving(call);
}

/* The calls of a connection move one after the other, which keeps the order of each partition. */
static void locate(struct hf_kafka_call *call)
{
    const struct response *response = call->response;

    if (!hf_kafka_is_first(call)) {
        hf_kafka_wait(call, MOVING_MS_MAX, locate);
        return;
    }
    hf_kafka_word_str(call, "_metadata");
    hf_kafka_word_str(call, "NAMES");
    for (const struct topic_result *t = response->topics.at; t < response->topics.at + response->topics.n; t++)
        if (has_moving(t))
            hf_kafka_word(call, t->name);
    hf_kafka_submit_unchecked(call, on_located);
}

static void begin_move(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct move *move = hf_kafka_alloc(call, 1, sizeof *move);
    uint32_t ms = request->timeout_ms > 0 ? (uint32_t)request->timeout_ms / 2 : 0;

    ms = ms < MOVING_MS_MIN ? MOVING_MS_MIN : ms > MOVING_MS_MAX ? MOVING_MS_MAX : ms;
    move->deadline_ms = call->session->env->boot_ms(call->session->env) + ms;
    call->data = move;
    call->session->n_moving++;
    hf_kafka_keep(call);
    locate(call);
}

/* ---- the first attempt ---------------------------------------------------------------------------- */

static void finish(struct hf_kafka_call *call)
{
    struct response *response = call->response;
    bool is_moving = false;

    (void)hf_kafka_read_array(call);
    EACH_OPEN (response, t, r) {
        is_moving |= read_result(call, r);
    }
    if (is_moving && !call->reply.failed)
        begin_move(call);
    else
        respond(call);
}

static void submit(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    hf_kafka_word_str(call, "_produce");
    EACH_OPEN (response, t, r) {
        if (call->session->realm != 0 && hf_kafka_is_elsewhere(call) &&
            !hf_kafka_follows_tenant(call, r->batch->has_producer))
            refuse(r, HF_KAFKA_NOT_LEADER_OR_FOLLOWER, NULL);
        else
            add_to_command(call, t, r);
    }
    if (call->req.args.n > 1) {
        hf_kafka_submit(call, finish);
        return;
    }
    adjust_errors(call);
    hf_kafka_respond(call);
}

/* Returns the bytes that it has decompressed or read. */
static size_t check_batch(const struct request *request, struct result *r, struct hf_buf *scratch)
{
    struct hf_batch_check check = {0};
    enum hf_batch_error error = hf_batch_check(r->batch->bytes, scratch, &check);

    if (error != HF_BATCH_OK) {
        refuse(r, (int)error, check.problem);
        return error == HF_BATCH_TOO_LARGE ? HF_BATCH_PLAIN_BYTES_MAX : scratch->len;
    }
    if ((check.batch.attributes & HF_BATCH_TRANSACTIONAL) && !request->may_transact)
        refuse(r, HF_KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
               "A transactional batch needs a transactional id that the user may use.");
    else if (check.batch.max_timestamp != check.max_timestamp)
        hf_batch_set_max_timestamp((uint8_t *)r->batch->bytes.ptr, check.max_timestamp);
    r->batch->has_keyless = check.has_keyless;
    r->batch->has_producer = check.batch.producer_id >= 0;
    return check.plain_bytes;
}

/* Any thread. */
static void check_batches(struct hf_kafka_call *call)
{
    struct request *request = call->request;
    struct response *response = call->response;
    struct hf_buf scratch = {0};
    uint64_t end = request->plain_bytes + JOB_PLAIN_BYTES;

    EACH_OPEN (response, t, r) {
        request->has_unchecked = request->plain_bytes >= end;
        if (r->batch->is_checked || request->has_unchecked)
            continue;
        r->batch->is_checked = true;
        scratch.len = 0;
        if (request->plain_bytes < REQUEST_PLAIN_BYTES_MAX)
            request->plain_bytes += check_batch(request, r, &scratch);
        else
            refuse(r, HF_KAFKA_MESSAGE_TOO_LARGE, "The request exceeds 1 GiB after decompression.");
    }
    hf_buf_free(&scratch);
}

static void on_checked(struct hf_kafka_call *call)
{
    if (((const struct request *)call->request)->has_unchecked)
        hf_kafka_work(call, check_batches, on_checked);
    else
        submit(call);
}

static bool needs_worker(const struct hf_kafka_call *call)
{
    const struct response *response = call->response;
    struct hf_batch batch;

    EACH_OPEN (response, t, r) {
        if (hf_batch_parse(r->batch->bytes, &batch) == HF_BATCH_OK && hf_batch_codec(&batch) != HF_CODEC_NONE)
            return true;
    }
    return call->body.len > LOOP_BYTES_MAX;
}

static void check_rights(struct hf_kafka_call *call)
{
    struct request *request = call->request;
    struct response *response = call->response;

    request->may_transact = request->transactional_id.len != 0 &&
                            hf_kafka_may(call, "_produce", "txn:", request->transactional_id, HF_ACCESS_WRITE);
    for (struct topic_result *t = response->topics.at; t < response->topics.at + response->topics.n; t++)
        if (!hf_kafka_may(call, "_produce", "topic:", t->name, HF_ACCESS_WRITE))
            for (uint32_t k = 0; k < t->results.n; k++)
                refuse(&t->results.at[k], HF_KAFKA_TOPIC_AUTHORIZATION_FAILED, NULL);
}

static void check_and_submit(struct hf_kafka_call *call)
{
    begin_response(call);
    check_rights(call);
    if (needs_worker(call)) {
        hf_kafka_work(call, check_batches, on_checked);
        return;
    }
    check_batches(call);
    on_checked(call);
}

static bool seems_allowed(struct hf_kafka_call *call, const struct request *request)
{
    for (uint32_t i = 0; i < request->topics.n; i++)
        if (!hf_kafka_seems_allowed(call, "_produce", "topic:", request->topics.at[i].name, HF_ACCESS_WRITE))
            return false;
    return request->transactional_id.len == 0 ||
           hf_kafka_seems_allowed(call, "_produce", "txn:", request->transactional_id, HF_ACCESS_WRITE);
}

static void start(struct hf_kafka_call *call)
{
    const struct request *request = call->request;

    if (call->version < 3) { /* advertised only because librdkafka does not compress otherwise */
        hf_kafka_fail(call, HF_KAFKA_UNSUPPORTED_VERSION, "");
        return;
    }
    if (request->acks < -1 || request->acks > 1) {
        hf_kafka_fail(call, HF_KAFKA_INVALID_REQUIRED_ACKS, "acks must be 0, 1 or all.");
        return;
    }
    if (seems_allowed(call, request))
        check_and_submit(call);
    else
        hf_kafka_refresh_rights(call, check_and_submit);
}

const struct hf_kafka_api hf_kafka_produce_apis[] = {
    {"Produce", 0, 0, 11, 9, &request_schema, &response_schema, HF_KAFKA_PIPELINED | HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_PARTITIONS, start, fail},
    {0},
};
