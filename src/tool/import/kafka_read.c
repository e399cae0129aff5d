/* kafka_read.c: reads the committed records of many partitions, a fixed number at a time and through one queue, so that
 * the memory depends on neither the number of partitions nor their size. See kafka.h. */
#include "import/kafka.h"

#include "base/mem.h"

#include <inttypes.h>

#define POLL_MS 20
/* A quarter of the limits of the queue. */
#define WAKE_RECORDS 25000u
#define WAKE_BYTES   (4u << 20)

struct reading {
    struct kafka_move *m;
    const struct kafka_reader *reader;
    rd_kafka_queue_t *queue;
    size_t topic; /* with `partition`: the next one to begin */
    uint32_t partition;
    size_t n_active, last;
    size_t n_records, n_bytes; /* since the last call of wake */
    struct hf_record_header *headers;
    size_t headers_cap;
};

static void end_slot(struct reading *r, size_t i, bool is_whole)
{
    struct kafka_slot *s = &r->m->slots[i];

    if (s->handle) {
        (void)rd_kafka_consume_stop(s->handle, (int32_t)s->partition);
        rd_kafka_topic_destroy(s->handle);
        r->n_active--;
    }
    r->reader->end(r->reader->data, i, is_whole);
    s->handle = NULL;
    s->topic = NULL;
}

static void begin_slot(struct reading *r, size_t i, struct kafka_topic *t, uint32_t partition)
{
    struct kafka_move *m = r->m;
    struct kafka_slot *s = &m->slots[i];
    int64_t from;

    s->topic = t;
    s->partition = partition;
    if ((from = r->reader->begin(r->reader->data, i)) < 0) {
        s->topic = NULL;
        return;
    }
    if (from >= t->partitions[partition].source.end) {
        end_slot(r, i, true);
        return;
    }
    pthread_mutex_lock(&m->lock);
    snprintf(s->label, sizeof s->label, "%s [%" PRIu32 "]", t->name, partition);
    s->codec = HF_CODEC_NONE;
    pthread_mutex_unlock(&m->lock);
    s->handle = rd_kafka_topic_new(m->client, t->name, NULL);
    if (s->handle && rd_kafka_consume_start_queue(s->handle, (int32_t)partition, from, r->queue) == 0) {
        r->n_active++;
        return;
    }
    (void)kafka_source_error(m, t, "read its records", rd_kafka_last_error());
    if (s->handle)
        rd_kafka_topic_destroy(s->handle);
    s->handle = NULL;
    end_slot(r, i, false);
}

static void fill_slots(struct reading *r)
{
    struct kafka_move *m = r->m;

    for (size_t i = 0; i < KAFKA_WINDOW; i++) {
        while (!m->slots[i].topic && r->topic < m->n_topics && kafka_continues(m)) {
            struct kafka_topic *t = &m->topics[r->topic];

            if (t->is_skipped || r->partition == t->n_partitions) {
                r->topic++;
                r->partition = 0;
            } else if (t->partitions[r->partition++].is_known) {
                begin_slot(r, i, t, r->partition - 1);
            }
        }
    }
}

/* Before release 2.2, a thread of librdkafka that has filled the queue sleeps for a second, unless it gets a request.
 * The answer is not awaited. */
static void wake(struct reading *r)
{
    rd_kafka_topic_partition_list_t *list;

    r->n_records = r->n_bytes = 0;
    if (!r->m->must_wake)
        return;
    list = rd_kafka_topic_partition_list_new(KAFKA_WINDOW);
    for (const struct kafka_slot *s = r->m->slots; s < r->m->slots + KAFKA_WINDOW; s++)
        if (s->topic)
            rd_kafka_topic_partition_list_add(list, s->topic->name, (int32_t)s->partition)->offset =
                RD_KAFKA_OFFSET_END;
    (void)rd_kafka_offsets_for_times(r->m->client, list, 0);
    rd_kafka_topic_partition_list_destroy(list);
}

static bool take_headers(struct reading *r, const rd_kafka_message_t *message, struct kafka_record *out)
{
    rd_kafka_headers_t *headers;
    rd_kafka_resp_err_t error = rd_kafka_message_headers(message, &headers);
    const void *value;
    const char *name;
    size_t len;

    if (error != RD_KAFKA_RESP_ERR_NO_ERROR)
        return error == RD_KAFKA_RESP_ERR__NOENT;
    while (rd_kafka_header_get_all(headers, out->n_headers, &name, &value, &len) == RD_KAFKA_RESP_ERR_NO_ERROR) {
        if (out->n_headers == r->headers_cap) {
            r->headers_cap = 2 * r->headers_cap + 8;
            r->headers = hf_realloc(r->headers, r->headers_cap * sizeof *r->headers);
        }
        r->headers[out->n_headers++] = (struct hf_record_header){W(name), {value, len}};
    }
    out->headers = r->headers;
    return true;
}

static void take_record(struct reading *r, size_t i, const rd_kafka_message_t *message)
{
    struct kafka_slot *s = &r->m->slots[i];
    int64_t end = s->topic->partitions[s->partition].source.end;
    rd_kafka_timestamp_type_t type;
    struct kafka_record record = {.offset = message->offset,
                                  .timestamp = rd_kafka_message_timestamp(message, &type),
                                  .key = {message->key, message->key_len},
                                  .value = {message->payload, message->len}};

    if (type == RD_KAFKA_TIMESTAMP_NOT_AVAILABLE) /* message format 0, for which librdkafka returns 0 */
        record.timestamp = -1;
    record.has_append_time = type == RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME;
    if (record.offset >= end)
        end_slot(r, i, true);
    else if (!take_headers(r, message, &record))
        end_slot(r, i,
                 kafka_fail(r->m, s->topic, "the headers at offset %" PRId64 " of partition %" PRIu32 " are invalid",
                            record.offset, s->partition));
    else if (!r->reader->record(r->reader->data, i, &record))
        end_slot(r, i, false);
    else if (record.offset == end - 1)
        end_slot(r, i, true);
}

/* A round can take so long that the source deletes records before they are read. */
static bool has_later_first(struct kafka_move *m, const struct kafka_slot *s)
{
    struct kafka_range *range = &s->topic->partitions[s->partition].source;
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    bool is_later;

    rd_kafka_topic_partition_list_add(list, s->topic->name, (int32_t)s->partition)->offset = RD_KAFKA_OFFSET_BEGINNING;
    is_later = rd_kafka_offsets_for_times(m->client, list, kafka_timeout_ms(m)) == RD_KAFKA_RESP_ERR_NO_ERROR &&
               list->elems[0].err == RD_KAFKA_RESP_ERR_NO_ERROR && list->elems[0].offset > range->first;
    if (is_later)
        range->first = list->elems[0].offset;
    rd_kafka_topic_partition_list_destroy(list);
    return is_later;
}

/* librdkafka skips a batch that it cannot read, so every error ends the partition. */
static void take_error(struct reading *r, size_t i, const rd_kafka_message_t *message)
{
    struct kafka_slot *s = &r->m->slots[i];
    struct kafka_topic *t = s->topic;
    bool is_whole =
        message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF && message->offset >= t->partitions[s->partition].source.end;

    if (message->err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET && has_later_first(r->m, s)) {
        end_slot(r, i, false);
        begin_slot(r, i, t, s->partition);
        return;
    }
    if (message->err == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)
        (void)kafka_source_error(r->m, t, "read its records", message->err);
    else if (!is_whole)
        (void)kafka_postpone(r->m, "topic %s: cannot read partition %" PRIu32 ": %s", t->name, s->partition,
                             rd_kafka_message_errstr(message));
    end_slot(r, i, is_whole);
}

static void take_message(struct reading *r, const rd_kafka_message_t *message)
{
    for (size_t n = 0; n < KAFKA_WINDOW; n++, r->last = (r->last + 1) % KAFKA_WINDOW) {
        const struct kafka_slot *s = &r->m->slots[r->last];

        if (!s->topic || s->handle != message->rkt || (int32_t)s->partition != message->partition)
            continue;
        if (message->err == RD_KAFKA_RESP_ERR_NO_ERROR)
            take_record(r, r->last, message);
        else
            take_error(r, r->last, message);
        if (!s->topic)
            fill_slots(r);
        return;
    }
}

static void end_all(struct reading *r)
{
    for (size_t i = 0; i < KAFKA_WINDOW; i++) {
        const struct kafka_slot *s = &r->m->slots[i];

        if (s->topic)
            end_slot(r, i,
                     kafka_postpone(r->m, "topic %s: the source does not deliver partition %" PRIu32, s->topic->name,
                                    s->partition));
    }
}

void kafka_read(struct kafka_move *m, const struct kafka_reader *reader)
{
    struct reading r = {.m = m, .reader = reader, .queue = rd_kafka_queue_new(m->client)};
    int waited_ms = 0;

    fill_slots(&r);
    while (r.n_active != 0 && waited_ms < kafka_timeout_ms(m) && kafka_continues(m)) {
        rd_kafka_message_t *message = rd_kafka_consume_queue(r.queue, POLL_MS);

        if (message) {
            r.n_records++;
            r.n_bytes += message->len + message->key_len;
            take_message(&r, message);
            rd_kafka_message_destroy(message);
        } else if (reader->idle) {
            reader->idle(reader->data);
        }
        waited_ms = message ? 0 : waited_ms + POLL_MS;
        if (r.n_active != 0 && (r.n_records >= (message ? WAKE_RECORDS : 1) || r.n_bytes >= WAKE_BYTES))
            wake(&r);
    }
    end_all(&r);
    rd_kafka_queue_destroy(r.queue);
    hf_free(r.headers);
}

static bool is_same(struct hf_slice bytes, const redisReply *copy)
{
    return copy && (bytes.ptr == NULL) == (copy->type == REDIS_REPLY_NIL) && hf_slice_eq(bytes, hf_tool_bytes(copy));
}

const char *kafka_compare_record(const struct kafka_record *record, const redisReply *copy)
{
    const redisReply *headers = hf_tool_at(copy, 4);

    if (!is_same(record->key, hf_tool_at(copy, 2)))
        return "key";
    if (!is_same(record->value, hf_tool_at(copy, 3)))
        return "value";
    if (copy->element[1]->integer != record->timestamp)
        return "timestamp";
    for (size_t i = 0; i < record->n_headers; i++)
        if (!is_same(record->headers[i].key, hf_tool_at(headers, 2 * i)) ||
            !is_same(record->headers[i].value, hf_tool_at(headers, 2 * i + 1)))
            return "headers";
    return hf_tool_count(headers) != 2 * record->n_headers ? "headers" : NULL;
}
