/* fetch.c: Fetch. Without a session, a request is one `_fetch` of all its partitions, which waits in the dispatcher.
 *
 * With a session (fetch_session.h), a request has these steps:
 *
 *   1. A linearizable `_fetch` of no partitions. Afterwards the feed has reported all changes before the request.
 *   2. A `_fetch` of the pending partitions, which does not wait. It is omitted if there are none.
 *   3. If that has too few records, the call waits for a change or for its deadline, and repeats step 2.
 *
 * If a command was forwarded, the feed may lag or be absent. The request then reads all partitions. */
#include "acl/tenants.h"
#include "batch/empty.h"
#include "kafka/fetch_session.h"
#include "kafka/followers.h"
#include "kafka/results.h"
#include "kafka/rights.h"
#include "topic/topic.h"

#define ABORTED_BYTES 16u
/* With fewer partitions, a hidden session saves less than its additional command costs. */
#define HIDDEN_PARTITIONS_MIN 32u

struct position {
    int32_t partition, leader_epoch;
    int64_t offset;
    int32_t last_epoch;
    int64_t first;
    int32_t bytes_max;
};
HF_KAFKA_SCHEMA(position_schema, struct position,
                HF_KAFKA_FIELD(struct position, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct position, leader_epoch, HF_V_FROM(9)),
                HF_KAFKA_FIELD(struct position, offset, HF_V_ALL),
                HF_KAFKA_FIELD(struct position, last_epoch, HF_V_FROM(12)),
                HF_KAFKA_FIELD(struct position, first, HF_V_FROM(5)),
                HF_KAFKA_FIELD(struct position, bytes_max, HF_V_ALL));

struct topic {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct position) positions;
};
HF_KAFKA_SCHEMA(topic_schema, struct topic,
                HF_KAFKA_FIELD(struct topic, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic, positions, HF_V_ALL, position_schema));

struct forgotten {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(int32_t) partitions;
};
HF_KAFKA_SCHEMA(forgotten_schema, struct forgotten,
                HF_KAFKA_FIELD(struct forgotten, name, HF_V_ALL),
                HF_KAFKA_LIST(struct forgotten, partitions, HF_V_ALL));

struct request {
    int32_t replica, wait_ms, bytes_min, bytes_max;
    int8_t isolation;
    int32_t session, session_epoch;
    HF_KAFKA_ARRAY_OF(struct topic) topics;
    HF_KAFKA_ARRAY_OF(struct forgotten) forgotten;
    struct hf_slice rack;
};
HF_KAFKA_SCHEMA(request_schema, struct request,
                HF_KAFKA_FIELD(struct request, replica, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, wait_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, bytes_min, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, bytes_max, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, isolation, HF_V_ALL),
                HF_KAFKA_FIELD(struct request, session, HF_V_FROM(7)),
                HF_KAFKA_FIELD(struct request, session_epoch, HF_V_FROM(7), .preset = -1),
                HF_KAFKA_ARRAY(struct request, topics, HF_V_ALL, topic_schema),
                HF_KAFKA_ARRAY(struct request, forgotten, HF_V_FROM(7), forgotten_schema),
                HF_KAFKA_FIELD(struct request, rack, HF_V_FROM(11)));

struct aborted {
    int64_t producer, first;
};
HF_KAFKA_SCHEMA(aborted_schema, struct aborted,
                HF_KAFKA_FIELD(struct aborted, producer, HF_V_ALL),
                HF_KAFKA_FIELD(struct aborted, first, HF_V_ALL));

struct result {
    int32_t partition;
    int16_t error;
    int64_t end, stable, first;
    HF_KAFKA_ARRAY_OF(struct aborted) aborted;
    int32_t preferred_replica;
    struct hf_slice batches;
    const struct position *position;
};
HF_KAFKA_SCHEMA(result_schema, struct result,
                HF_KAFKA_FIELD(struct result, partition, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct result, end, HF_V_ALL, .preset = -1),
                HF_KAFKA_FIELD(struct result, stable, HF_V_ALL, .preset = -1),
                HF_KAFKA_FIELD(struct result, first, HF_V_FROM(5), .preset = -1),
                HF_KAFKA_ARRAY(struct result, aborted, HF_V_ALL, aborted_schema, .nullable = HF_V_ALL),
                HF_KAFKA_FIELD(struct result, preferred_replica, HF_V_FROM(11), .preset = -1),
                HF_KAFKA_BYTES(struct result, batches, HF_V_ALL, .nullable = HF_V_ALL));

struct topic_result {
    struct hf_slice name;
    HF_KAFKA_ARRAY_OF(struct result) results;
};
HF_KAFKA_SCHEMA(topic_result_schema, struct topic_result,
                HF_KAFKA_FIELD(struct topic_result, name, HF_V_ALL),
                HF_KAFKA_ARRAY(struct topic_result, results, HF_V_ALL, result_schema));

struct response {
    int32_t throttle_ms;
    int16_t error;
    int32_t session;
    HF_KAFKA_ARRAY_OF(struct topic_result) topics;
};
HF_KAFKA_SCHEMA(response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_FIELD(struct response, error, HF_V_FROM(7)),
                HF_KAFKA_FIELD(struct response, session, HF_V_FROM(7)),
                HF_KAFKA_ARRAY(struct response, topics, HF_V_ALL, topic_result_schema));

/* call->data, if the call uses a session. */
struct fetch {
    struct hf_fetch_session *session;
    uint64_t deadline_ms;
    /* Of a full request: its partitions in order. NULL for an incremental one. */
    struct hf_fetch_partition **listed;
    /* Of the last read. A result is an error from the start if the partition is not in the command. */
    struct hf_fetch_partition **read;
    HF_KAFKA_ARRAY_OF(struct result) results;
};

/* ---- all requests --------------------------------------------------------------------------------- */

static bool is_incremental(const struct request *request)
{
    return request->session_epoch > 0;
}

static struct response *begin_response(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;

    if (response->topics.at != NULL)
        return response;
    HF_KAFKA_MAKE(call, response->topics, request->topics.n, topic_result_schema);
    for (uint32_t i = 0; i < request->topics.n; i++) {
        const struct topic *topic = &request->topics.at[i];
        struct topic_result *t = &response->topics.at[i];

        t->name = topic->name;
        HF_KAFKA_MAKE(call, t->results, topic->positions.n, result_schema);
        for (uint32_t k = 0; k < topic->positions.n; k++) {
            t->results.at[k].batches = hf_slice_str(""); /* some clients do not accept null */
            t->results.at[k].position = &topic->positions.at[k];
            t->results.at[k].partition = topic->positions.at[k].partition;
        }
    }
    return response;
}

/* Whether the client may pass markers to its application as records. kafka-python 2.0.2 uses version 4. The Reader of
 * kafka-go uses version 10 like sarama, but has one limit for the response and its partition. Other clients that match
 * also pass a hidden marker, although some need a fetch for each offset. */
static bool may_deliver_markers(const struct hf_kafka_call *call, int32_t partition_bytes_max)
{
    const struct request *request = call->request;

    return call->version == 4 || (call->version <= 10 && request->bytes_max == partition_bytes_max);
}

/* `offset` and `bytes_max` are those that the client has requested for the partition. */
static void read_result(struct hf_kafka_call *call, struct result *r, int64_t offset, int32_t bytes_max)
{
    struct hf_slice aborted;

    (void)hf_kafka_read_array(call);
    r->error = (int16_t)hf_kafka_read_int(call);
    r->first = hf_kafka_read_int(call);
    r->stable = hf_kafka_read_int(call);
    r->end = hf_kafka_read_int(call);
    aborted = hf_kafka_read_bytes(call);
    r->batches = hf_kafka_read_bytes(call);
    if (hf_batches_have_empty(r->batches)) {
        struct hf_buf batches = {0};

        hf_batches_put_without_empty(&batches, r->batches, offset, may_deliver_markers(call, bytes_max));
        r->batches = hf_kafka_copy(call, hf_buf_slice(&batches));
        hf_buf_free(&batches);
    }
    if (r->error == HF_KAFKA_STORAGE_ERROR && call->version < 6)
        r->error = HF_KAFKA_NOT_LEADER_OR_FOLLOWER;
    HF_KAFKA_MAKE_LIST(call, r->aborted, aborted.len / ABORTED_BYTES);
    for (size_t i = 0; i < r->aborted.n; i++) {
        r->aborted.at[i].producer = (int64_t)hf_load_u64(aborted.ptr + i * ABORTED_BYTES);
        r->aborted.at[i].first = (int64_t)hf_load_u64(aborted.ptr + i * ABORTED_BYTES + 8);
    }
}

/* A response larger than one second of the user's or tenant's byte-rate would cause a long pause. */
static int64_t within_rate(const struct hf_kafka_call *call, int64_t bytes)
{
    const struct hf_rights_user *user = call->session->login.user;
    int64_t rate = user != NULL ? (int64_t)user->rates.bytes : 0;
    int64_t shared = user != NULL && user->tenant != NULL ? (int64_t)user->tenant->limits.rates.bytes : 0;

    if (shared != 0 && shared < bytes)
        bytes = shared;
    return rate != 0 && rate < bytes ? rate : bytes;
}

static void begin_command(struct hf_kafka_call *call, int64_t wait_ms)
{
    const struct request *request = call->request;

    hf_kafka_word_str(call, "_fetch");
    hf_kafka_word_int(call, request->isolation != 0);
    hf_kafka_word_int(call, wait_ms);
    hf_kafka_word_int(call, within_rate(call, request->bytes_min));
    hf_kafka_word_int(call, within_rate(call, request->bytes_max));
}

static void add_to_command(struct hf_kafka_call *call, struct hf_slice topic, int32_t partition, int64_t offset,
                           int32_t bytes_max)
{
    hf_kafka_word(call, topic);
    hf_kafka_word_int(call, partition);
    hf_kafka_word_int(call, offset);
    hf_kafka_word_int(call, bytes_max);
}

/* ---- partitions of other shards ------------------------------------------------------------------- */

static bool has_foreign(const struct topic_result *t)
{
    for (uint32_t i = 0; i < t->results.n; i++)
        if (t->results.at[i].error == HF_KAFKA_NOT_LEADER_OR_FOLLOWER)
            return true;
    return false;
}

static void on_located(struct hf_kafka_call *call)
{
    const struct hf_kafka_cluster *cluster = hf_kafka_cluster(call);
    struct response *response = call->response;

    (void)hf_kafka_read_array(call);
    (void)hf_kafka_read_int(call);
    (void)hf_kafka_read_array(call);
    for (struct topic_result *t = response->topics.at; t < response->topics.at + response->topics.n; t++) {
        struct hf_kafka_topic found;

        if (!has_foreign(t))
            continue;
        hf_kafka_read_topic(call, &found);
        for (struct result *r = t->results.at; r < t->results.at + t->results.n; r++) {
            const struct hf_kafka_shard *shard;

            if (r->error != HF_KAFKA_NOT_LEADER_OR_FOLLOWER || (uint32_t)r->partition >= found.placement.n_partitions)
                continue;
            shard = hf_kafka_shard_of(cluster, hf_placement_slot(&found.placement, (uint32_t)r->partition));
            if (shard != cluster->own && shard->leader >= 0) {
                r->error = HF_KAFKA_NONE;
                r->preferred_replica = shard->leader;
            }
        }
    }
    hf_kafka_respond(call);
}

/* kafkajs keeps its preferred replica after NOT_LEADER_OR_FOLLOWER, so a consumer that may have one receives the leader
 * of the partition's shard as the next. */
static void respond(struct hf_kafka_call *call)
{
    const struct response *response = call->response;

    for (uint32_t i = 0; hf_kafka_follows_routes(call) && i < response->topics.n; i++) {
        if (!has_foreign(&response->topics.at[i]))
            continue;
        if (call->req.args.n == 0) {
            hf_kafka_word_str(call, "_metadata");
            hf_kafka_word_str(call, "NAMES");
        }
        hf_kafka_word(call, response->topics.at[i].name);
    }
    if (call->req.args.n != 0)
        hf_kafka_submit_unchecked(call, on_located);
    else
        hf_kafka_respond(call);
}

/* ---- without a session ---------------------------------------------------------------------------- */

static void finish(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    (void)hf_kafka_read_array(call);
    EACH_OPEN (response, t, r) {
        read_result(call, r, r->position->offset, r->position->bytes_max);
    }
    respond(call);
}

/* Returns false if a topic was refused. */
static bool check_rights(struct hf_kafka_call *call, struct response *response)
{
    bool may_all = true;

    for (struct topic_result *t = response->topics.at; t < response->topics.at + response->topics.n; t++) {
        if (hf_kafka_may(call, "_fetch", "topic:", t->name, HF_ACCESS_READ))
            continue;
        may_all = false;
        for (uint32_t k = 0; k < t->results.n; k++)
            t->results.at[k].error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    return may_all;
}

static void submit(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;
    uint32_t n = 0;

    begin_command(call, check_rights(call, begin_response(call)) ? request->wait_ms : 0);
    EACH_OPEN (response, t, r) {
        add_to_command(call, t->name, r->partition, r->position->offset, r->position->bytes_max);
        n++;
    }
    hf_fetch_sessions_count_read(call, n);
    if (n == 0)
        hf_kafka_respond(call);
    else
        hf_kafka_submit(call, finish);
}

static void start_without_session(struct hf_kafka_call *call)
{
    const struct request *request = call->request;

    for (uint32_t i = 0; i < request->topics.n; i++) {
        if (!hf_kafka_seems_allowed(call, "_fetch", "topic:", request->topics.at[i].name, HF_ACCESS_READ)) {
            hf_kafka_refresh_rights(call, submit);
            return;
        }
    }
    submit(call);
}

/* ---- the response with a session ------------------------------------------------------------------ */

static bool begins_topic(struct hf_fetch_partition *const *partitions, uint32_t i)
{
    return i == 0 || !hf_slice_eq(partitions[i]->topic, partitions[i - 1]->topic);
}

static bool end_read(struct hf_fetch_partition *p, const struct result *r)
{
    struct hf_fetch_offsets offsets = {r->first, r->stable, r->end};

    return hf_fetch_partition_end_read(p, r->error != HF_KAFKA_NONE, offsets, r->batches.len != 0);
}

/* A topic may appear several times, as in Kafka, because the partitions keep their order. */
static void make_incremental_response(struct hf_kafka_call *call, struct fetch *f)
{
    struct response *response = call->response;
    struct topic_result *t = NULL;
    uint32_t n = 0;

    HF_KAFKA_MAKE(call, response->topics, f->results.n, topic_result_schema);
    response->topics.n = 0;
    for (uint32_t i = 0; i < f->results.n; i++) {
        if (!end_read(f->read[i], &f->results.at[i]))
            continue;
        if (t == NULL || !hf_slice_eq(t->name, f->read[i]->topic)) {
            t = &response->topics.at[response->topics.n++];
            t->name = hf_kafka_copy(call, f->read[i]->topic);
            t->results.at = &f->results.at[n];
        }
        f->results.at[n++] = f->results.at[i];
        t->results.n++;
    }
}

/* The partitions were read in the order of the request. */
static void make_full_response(struct hf_kafka_call *call, struct fetch *f)
{
    struct response *response = begin_response(call);
    struct aborted *none = hf_kafka_alloc(call, 0, sizeof *none);
    uint32_t n_listed = 0, n_read = 0;

    EACH_OPEN (response, t, r) {
        struct hf_fetch_partition *p = f->listed[n_listed++];

        if (n_read < f->results.n && f->read[n_read] == p) {
            *r = f->results.at[n_read++];
            (void)end_read(p, r);
        } else {
            r->first = p->returned.first;
            r->stable = p->returned.stable;
            r->end = p->returned.end;
            r->aborted.at = none;
        }
    }
}

static void make_response(struct hf_kafka_call *call)
{
    struct response *response = call->response;
    struct fetch *f = call->data;

    if (f->listed != NULL)
        make_full_response(call, f);
    else
        make_incremental_response(call, f);
    response->session = f->session->id;
    hf_fetch_session_release(f->session);
    call->data = NULL;
}

/* ---- reading with a session ----------------------------------------------------------------------- */

static uint64_t ms_left(const struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    const struct fetch *f = call->data;
    uint64_t now_ms = call->session->env->boot_ms(call->session->env);

    if (f->session->is_evicted)
        return 0;
    return request->bytes_min > 0 && f->session->partitions.n != 0 && f->deadline_ms > now_ms ? f->deadline_ms - now_ms
                                                                                              : 0;
}

static void begin_read(struct hf_kafka_call *call, int16_t error)
{
    struct fetch *f = call->data;

    f->read = hf_fetch_session_begin_read(f->session);
    HF_KAFKA_MAKE(call, f->results, f->session->n_pending, result_schema);
    for (uint32_t i = 0; i < f->results.n; i++) {
        f->results.at[i].partition = f->read[i]->index;
        f->results.at[i].error = error;
        f->results.at[i].batches = hf_slice_str("");
    }
}

/* Returns the number of partitions that were refused. */
static uint32_t check_read_rights(struct hf_kafka_call *call, struct fetch *f)
{
    uint32_t n_refused = 0;
    bool may = true;

    for (uint32_t i = 0; i < f->results.n; i++) {
        if (begins_topic(f->read, i))
            may = hf_kafka_may(call, "_fetch", "topic:", f->read[i]->topic, HF_ACCESS_READ);
        if (!may) {
            f->results.at[i].error = HF_KAFKA_TOPIC_AUTHORIZATION_FAILED;
            n_refused++;
        }
    }
    return n_refused;
}

static void advance(struct hf_kafka_call *call);
static void read_all(struct hf_kafka_call *call);

static void on_read(struct hf_kafka_call *call)
{
    struct fetch *f = call->data;

    if (hf_kafka_read_array(call) == 0 && !call->reply.failed) { /* too few records */
        if (hf_fetch_session_is_current(f->session))
            hf_kafka_wait(call, f->session->has_changed ? 0 : ms_left(call), advance);
        else
            read_all(call);
        return;
    }
    for (uint32_t i = 0; i < f->results.n; i++)
        if (f->results.at[i].error == HF_KAFKA_NONE)
            read_result(call, &f->results.at[i], f->read[i]->offset, f->read[i]->bytes_max);
    make_response(call);
    respond(call);
}

static void read_pending(struct hf_kafka_call *call, int64_t wait_ms)
{
    struct fetch *f = call->data;
    struct hf_slice topic = {0};
    uint32_t n_refused;

    begin_read(call, HF_KAFKA_NONE);
    n_refused = check_read_rights(call, f);
    if (n_refused == f->results.n) {
        make_response(call);
        hf_kafka_respond(call);
        return;
    }
    begin_command(call, n_refused == 0 ? wait_ms : 0);
    for (uint32_t i = 0; i < f->results.n; i++) {
        const struct hf_fetch_partition *p = f->read[i];

        if (begins_topic(f->read, i)) /* the command may outlive the session */
            topic = hf_kafka_copy(call, p->topic);
        if (f->results.at[i].error == HF_KAFKA_NONE)
            add_to_command(call, topic, p->index, p->offset, p->bytes_max);
    }
    hf_fetch_sessions_count_read(call, f->results.n - n_refused);
    hf_kafka_submit(call, on_read);
}

static void read_all(struct hf_kafka_call *call)
{
    struct fetch *f = call->data;

    hf_fetch_session_invalidate(f->session);
    call->req.level = HF_READ_LINEARIZABLE;
    read_pending(call, (int64_t)ms_left(call));
}

static void advance(struct hf_kafka_call *call)
{
    struct fetch *f = call->data;
    uint64_t ms = ms_left(call);

    hf_fetch_session_check_user(f->session);
    call->req.level = HF_READ_SESSION; /* at least the state of the first step */
    if (f->session->n_pending == 0 && ms != 0)
        hf_kafka_wait(call, ms, advance);
    else
        read_pending(call, ms != 0 ? HF_FETCH_IF_READY : 0);
}

static void on_confirmed(struct hf_kafka_call *call)
{
    const struct fetch *f = call->data;

    if (hf_fetch_session_is_current(f->session))
        advance(call);
    else
        hf_kafka_refresh_rights(call, read_all);
}

static void start_with_session(struct hf_kafka_call *call, struct fetch *f)
{
    const struct request *request = call->request;

    f->deadline_ms = call->session->env->boot_ms(call->session->env);
    if (request->wait_ms > 0)
        f->deadline_ms += (uint64_t)request->wait_ms;
    call->data = f;
    hf_kafka_keep(call);
    begin_command(call, 0);
    hf_kafka_submit(call, on_confirmed);
}

/* ---- choosing the session ------------------------------------------------------------------------- */

/* These two return false if the session cannot hold the request. */

static bool apply_incremental(const struct request *request, struct hf_fetch_session *s)
{
    for (const struct topic *t = request->topics.at; t < request->topics.at + request->topics.n; t++)
        for (const struct position *p = t->positions.at; p < t->positions.at + t->positions.n; p++)
            if (hf_fetch_session_put(s, t->name, p->partition, p->offset, p->bytes_max) == NULL)
                return false;
    for (uint32_t i = 0; i < request->forgotten.n; i++)
        for (uint32_t k = 0; k < request->forgotten.at[i].partitions.n; k++)
            hf_fetch_session_forget(s, request->forgotten.at[i].name, request->forgotten.at[i].partitions.at[k]);
    return true;
}

static bool apply_full(const struct request *request, struct fetch *f)
{
    struct hf_fetch_session *s = f->session;
    uint64_t first_rank = s->next_rank;
    uint32_t n = 0;

    for (const struct topic *t = request->topics.at; t < request->topics.at + request->topics.n; t++) {
        for (const struct position *p = t->positions.at; p < t->positions.at + t->positions.n; p++, n++) {
            struct hf_fetch_partition *put = hf_fetch_session_put(s, t->name, p->partition, p->offset, p->bytes_max);

            if (put == NULL || (put->rank >= first_rank && put->rank < first_rank + n)) /* or it is listed twice */
                return false;
            if (put->rank < first_rank)
                hf_fetch_partition_move_to_end(put);
            f->listed[n] = put;
        }
    }
    if (s->partitions.n != n)
        hf_fetch_session_forget_before(s, first_rank);
    return true;
}

static void start_incremental(struct hf_kafka_call *call, struct hf_fetch_session *s, bool is_served_here)
{
    const struct request *request = call->request;
    struct response *response = call->response;
    struct fetch *f = hf_kafka_alloc(call, 1, sizeof *f);

    f->session = s;
    if (s == NULL) {
        response->error = HF_KAFKA_FETCH_SESSION_ID_NOT_FOUND;
    } else if (request->session_epoch != s->epoch) {
        response->error = HF_KAFKA_INVALID_FETCH_SESSION_EPOCH;
    } else if (is_served_here && hf_fetch_session_use(s, call, request->isolation != 0) &&
               apply_incremental(request, s)) {
        start_with_session(call, f);
        return;
    } else { /* the client then sends a full request */
        hf_fetch_session_close(s);
        response->error = HF_KAFKA_FETCH_SESSION_ID_NOT_FOUND;
    }
    hf_kafka_respond(call);
}

static void start_full(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct fetch *f = hf_kafka_alloc(call, 1, sizeof *f);
    bool is_hidden = request->session_epoch != 0;
    uint64_t bytes = 0;
    uint32_t n = 0;

    for (const struct topic *t = request->topics.at; t < request->topics.at + request->topics.n; t++) {
        n += t->positions.n;
        bytes += t->positions.n * hf_fetch_partition_bytes(t->name);
    }
    if (!is_hidden || n >= HIDDEN_PARTITIONS_MIN) {
        f->session = is_hidden ? hf_fetch_session_find(call, 0) : NULL;
        if (f->session == NULL)
            f->session = hf_fetch_session_open(call, is_hidden, bytes);
    }
    if (f->session != NULL) {
        f->listed = hf_kafka_alloc(call, n, sizeof(struct hf_fetch_partition *));
        if (hf_fetch_session_use(f->session, call, request->isolation != 0) && apply_full(request, f)) {
            start_with_session(call, f);
            return;
        }
        hf_fetch_session_close(f->session);
    }
    start_without_session(call);
}

/* Answers a full request without records and without a session. Returns false if it is to be served here after all. */
static bool redirect(struct hf_kafka_call *call, int32_t route)
{
    const struct request *request = call->request;
    struct response *response;
    uint64_t positions = 0;

    for (const struct topic *t = request->topics.at; t < request->topics.at + request->topics.n; t++)
        for (const struct position *p = t->positions.at; p < t->positions.at + t->positions.n; p++)
            positions += hf_kafka_position_hash(t->name, p->partition, p->offset);
    if (positions == 0 || hf_kafka_take_route(call, route, positions) == HF_KAFKA_ROUTE_HERE)
        return false;
    response = begin_response(call);
    EACH_OPEN (response, t, r) {
        if (route == HF_KAFKA_ROUTE_LEADER)
            r->error = HF_KAFKA_NOT_LEADER_OR_FOLLOWER;
        else
            r->preferred_replica = route;
    }
    hf_kafka_respond(call);
    return true;
}

static void refuse_foreign(struct hf_kafka_call *call)
{
    struct response *response = begin_response(call);

    EACH_OPEN (response, t, r) {
        r->error = HF_KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    respond(call);
}

static void start(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct hf_fetch_session *named = request->session != 0 ? hf_fetch_session_find(call, request->session) : NULL;
    int32_t route = HF_KAFKA_ROUTE_HERE;

    if (call->version >= 11 && request->replica < 0)
        route = hf_kafka_route(call, request->rack);
    if (is_incremental(request)) {
        start_incremental(call, named, route == HF_KAFKA_ROUTE_HERE && !hf_kafka_is_elsewhere(call));
        return;
    }
    if (named != NULL)
        hf_fetch_session_close(named);
    if (hf_kafka_is_elsewhere(call))
        refuse_foreign(call);
    else if (route == HF_KAFKA_ROUTE_HERE || !redirect(call, route))
        start_full(call);
}

/* A session survives a failure: franz-go never requests another after a response with session id 0. */
static void fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct response *response = call->response;
    const struct fetch *f = call->data;

    (void)message;
    if (f != NULL) {
        hf_fetch_session_invalidate(f->session);
        begin_read(call, error);
        make_response(call);
    } else if (is_incremental(call->request)) {
        response->error = HF_KAFKA_FETCH_SESSION_ID_NOT_FOUND;
    } else {
        (void)begin_response(call);
        EACH_OPEN (response, t, r) {
            r->error = error;
        }
    }
}

/* Consumers retry after NOT_LEADER_OR_FOLLOWER, but Java's takes REQUEST_TIMED_OUT for a fatal error. */
const struct hf_kafka_api hf_kafka_fetch_apis[] = {
    {"Fetch", 1, 4, 12, 12, &request_schema, &response_schema, HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS(NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, TOPIC), start, fail},
    {0},
};
