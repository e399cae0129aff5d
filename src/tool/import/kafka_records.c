/* kafka_records.c: copies the records that the cluster lacks. librdkafka delivers single records, so this builds new
 * batches with the original offsets and the source's codec. See kafka.h. */
#include "import/kafka.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>

#define BATCH_BYTES     (256u << 10) /* before compression; a larger record is a batch of its own */
#define SEND_BYTES      (4u << 20)
#define SEND_PARTITIONS 1024u
#define SAMPLE_SPAN_MAX (1 << 20) /* of offsets before the end of a copy, in which a record is sought */
#define ABSENCE_MS_MIN  5000      /* between two rounds; a shorter one is no interruption */
#define NONE            KAFKA_WINDOW

/* The state of a slot. */
struct lane {
    struct hf_buf batches; /* they continue at the partition's copy.end */
    int64_t next;          /* the offset after them, and after the open batch */
    uint64_t n_records;
    int64_t sample_offset; /* a record of the copy that the source must have too; -1 = none */
    uint32_t sample_sum;
    bool doubts_gaps; /* they may have had tombstones for keys of the copy */
};

/* A pending HF.TOPIC RESTORE. */
struct sent {
    struct kafka_topic *topic;
    uint32_t partition;
    uint64_t n_records;
};

struct copy {
    struct kafka_move *m;
    struct lane lanes[KAFKA_WINDOW];
    struct hf_batch_writer writer;
    struct hf_buf batch;
    size_t open; /* the slot whose batch is in `writer`, or NONE */
    size_t n_bytes;
    struct sent sent[SEND_PARTITIONS + KAFKA_WINDOW];
    size_t n_sent;
    struct hf_tool_progress progress;
    uint64_t n_offsets;
};

static struct kafka_partition *partition_of(const struct copy *c, size_t i)
{
    return &c->m->slots[i].topic->partitions[c->m->slots[i].partition];
}

/* ---- sending --------------------------------------------------------------------------------------------- */

static void finish_batch(struct copy *c)
{
    struct hf_slice batch;

    if (c->open == NONE)
        return;
    c->writer.header.attributes |= (uint16_t)kafka_codec_of_slot(c->m, c->open);
    batch = hf_batch_finish(&c->writer);
    hf_buf_put(&c->lanes[c->open].batches, batch.ptr, batch.len);
    c->n_bytes += batch.len;
    c->open = NONE;
}

static void begin_batch(struct copy *c, size_t i, int64_t offset)
{
    finish_batch(c);
    c->batch.len = 0;
    hf_batch_begin(&c->writer, &c->batch);
    c->writer.header.base_offset = offset;
    c->open = i;
}

/* A request has one command for a partition, because a failover can reorder its commands. */
static void add_command(struct copy *c, size_t i)
{
    const struct kafka_slot *s = &c->m->slots[i];
    struct lane *l = &c->lanes[i];
    struct kafka_partition *p;

    if (l->batches.len == 0)
        return;
    p = partition_of(c, i);
    if (p->is_known && !s->topic->is_skipped) {
        hf_tool_add(&c->m->im.request, WORDS(W("HF.TOPIC"), W("RESTORE"), W(s->topic->name), NUMBER(s->partition),
                                             NUMBER(p->copy.end), hf_buf_slice(&l->batches)));
        c->sent[c->n_sent++] = (struct sent){s->topic, s->partition, l->n_records};
        c->n_offsets += (uint64_t)(l->next - p->copy.end);
        p->copy.end = l->next;
    }
    hf_buf_free(&l->batches);
    l->n_records = 0;
}

/* After FENCED, the next round reads the end again. The cause is a repetition, or another process that copies. */
static bool on_restored(void *data, size_t i, redisReply *reply)
{
    struct copy *c = data;
    const struct sent *s = &c->sent[i];
    bool is_fenced = hf_tool_is_error(reply, "FENCED");

    if (is_fenced || hf_tool_is_error(reply, "NOTOPIC")) {
        s->topic->partitions[s->partition].is_known = false;
        c->m->is_incomplete = true;
    } else if (hf_tool_is_error(reply, NULL)) {
        (void)kafka_fail(c->m, s->topic, "%s", reply->str);
    }
    if (!hf_tool_is_error(reply, NULL) || (is_fenced && c->m->im.is_repeated))
        c->m->im.counts[IMPORT_RECORDS] += s->n_records;
    return false;
}

static void send_all(struct copy *c)
{
    finish_batch(c);
    for (size_t i = 0; i < KAFKA_WINDOW; i++)
        add_command(c, i);
    if (c->n_sent != 0 && import_run(&c->m->im, on_restored, c))
        hf_crash_point("import-records");
    c->n_sent = c->n_bytes = 0;
    hf_tool_progress_step(&c->progress, c->n_offsets < c->progress.total ? c->n_offsets : c->progress.total);
}

/* ---- the start of a partition ---------------------------------------------------------------------------- */

/* Runs a command while those for other partitions are pending. */
static redisReply *call(struct copy *c, const struct hf_slice *words, size_t n)
{
    struct hf_tool_request pending = c->m->im.request;
    redisReply *reply;

    c->m->im.request = (struct hf_tool_request){0};
    reply = import_call(&c->m->im, words, n);
    hf_tool_request_free(&c->m->im.request);
    c->m->im.request = pending;
    return reply;
}

/* Release 0.4.0 has copied a missing timestamp as 0, which must not make the copy that of another topic. */
static uint32_t sum_of(int64_t timestamp, struct hf_slice key, struct hf_slice value)
{
    timestamp = timestamp == -1 ? 0 : timestamp;
    return hf_crc32c(hf_crc32c(hf_crc32c(0, &timestamp, sizeof timestamp), key.ptr, key.len), value.ptr, value.len);
}

/* R445. The source keeps a tombstone for delete.retention.ms. One that the copy lacks was written after the sample, and
 * after the last round that copied the topic. */
static bool may_miss_tombstones(const struct kafka_topic *t, int64_t sample_ms)
{
    int64_t kept_ms = kafka_setting_number(t, "delete.retention.ms"), now_ms = import_now_ms();
    int64_t absent_ms = t->copied_ms != 0 ? (int64_t)(hf_tool_now_ms() - t->copied_ms) : INT64_MAX;

    return t->is_compacted && absent_ms >= kept_ms && absent_ms >= ABSENCE_MS_MIN &&
           (sample_ms <= now_ms - kept_ms || sample_ms > now_ms + ABSENCE_MS_MIN);
}

/* R444. Returns true if nothing may be appended to the partition before kafka_resolve_doubts. */
static bool doubt(struct kafka_partition *p)
{
    if (p->trust == KAFKA_TRUSTED)
        p->trust = KAFKA_DOUBTED;
    return p->trust == KAFKA_DOUBTED;
}

/* librdkafka 2.0 does not report the ids of topics, so a record near the end of the copy identifies the topic. */
static void find_sample(struct copy *c, size_t i)
{
    const struct kafka_slot *s = &c->m->slots[i];
    const struct kafka_partition *p = partition_of(c, i);
    int64_t first = p->copy.first > p->source.first ? p->copy.first : p->source.first, from = p->copy.end;
    struct lane *l = &c->lanes[i];

    for (int64_t span = 1; l->sample_offset < 0 && from > first && span <= SAMPLE_SPAN_MAX; span *= 2) {
        const redisReply *record;
        redisReply *reply;

        from = p->copy.end - span > first ? p->copy.end - span : first;
        reply =
            call(c, WORDS(W("HF.FETCH"), W(s->topic->name), NUMBER(s->partition), NUMBER(from), W("COUNT"), W("1")));
        record = hf_tool_at(hf_tool_at(hf_tool_at(reply, 0), 2), 0);
        if (hf_tool_count(record) > 3 && record->element[0]->integer < p->copy.end) {
            l->sample_offset = record->element[0]->integer;
            l->doubts_gaps = may_miss_tombstones(s->topic, record->element[1]->integer);
            l->sample_sum = sum_of(record->element[1]->integer, hf_tool_bytes(record->element[2]),
                                   hf_tool_bytes(record->element[3]));
        }
        freeReplyObject(reply);
    }
}

/* Deletes the records that the source has deleted. A topic that is only compacted refuses that, and gets a gap. */
static void follow_first(struct copy *c, size_t i)
{
    const struct kafka_slot *s = &c->m->slots[i];
    struct kafka_partition *p = partition_of(c, i);
    int64_t first = p->source.first < p->copy.end ? p->source.first : p->copy.end;
    struct hf_slice name = W(s->topic->name);
    redisReply *reply;

    if (p->copy.first < first && !kafka_is_noted(c->m, "untrimmed %s", s->topic->name)) {
        reply = call(c, WORDS(W("HF.TOPIC"), W("TRIM"), name, NUMBER(s->partition), NUMBER(first)));
        if (reply && reply->type == REDIS_REPLY_INTEGER)
            p->copy.first = reply->integer;
        else if (reply && s->topic->is_compacted)
            (void)kafka_note(c->m, "untrimmed %s", s->topic->name);
        else if (reply)
            (void)kafka_fail(c->m, s->topic, "%s", reply->str);
        freeReplyObject(reply);
    }
    if (p->copy.first == p->copy.end && p->copy.end < p->source.first) {
        reply = call(c, WORDS(W("HF.TOPIC"), W("RESTORE"), name, NUMBER(s->partition), NUMBER(p->source.first)));
        if (reply && reply->type == REDIS_REPLY_INTEGER)
            p->copy.first = p->copy.end = reply->integer;
        freeReplyObject(reply);
    }
}

static int64_t on_begin(void *data, size_t i)
{
    struct copy *c = data;
    struct kafka_topic *t = c->m->slots[i].topic;
    const struct kafka_partition *p = partition_of(c, i);
    struct lane *l = &c->lanes[i];

    if (!p->is_known || t->is_skipped)
        return -1;
    follow_first(c, i);
    if (t->is_skipped || (p->copy.end == p->source.end && !c->m->compares_all))
        return -1;
    *l = (struct lane){.next = p->copy.end, .sample_offset = -1};
    find_sample(c, i);
    if (l->sample_offset >= 0)
        return l->sample_offset;
    if (t->is_compacted && p->copy.first < p->copy.end && doubt(partition_of(c, i)))
        return -1;
    return l->next > p->source.first ? l->next : p->source.first;
}

/* ---- records --------------------------------------------------------------------------------------------- */

/* Whether the source's next record, or with NULL its end, is consistent with the copy. */
static bool continues_copy(struct copy *c, size_t i, const struct kafka_record *record)
{
    struct kafka_topic *t = c->m->slots[i].topic;
    struct kafka_partition *p = partition_of(c, i);
    struct lane *l = &c->lanes[i];
    int64_t offset = record ? record->offset : p->source.end, sample_offset = l->sample_offset;

    l->sample_offset = -1;
    if (sample_offset < 0)
        return !(l->doubts_gaps && offset > l->next && doubt(p));
    if (offset != sample_offset && t->is_compacted)
        return !doubt(p);
    if (record && offset == sample_offset && sum_of(record->timestamp, record->key, record->value) == l->sample_sum)
        return true;
    t->is_different = t->is_skipped = true;
    return false;
}

/* With the time of the append, all records of a batch have one timestamp. sarama computes wrong timestamps in a batch
 * whose first record has none. */
static bool fits(const struct copy *c, size_t i, const struct kafka_record *record)
{
    const struct hf_batch *header = &c->writer.header;

    return c->open == i && c->batch.len + record->key.len + record->value.len <= BATCH_BYTES &&
           record->offset - header->base_offset < INT32_MAX && (header->base_timestamp >= 0 || record->timestamp < 0) &&
           record->has_append_time == ((header->attributes & HF_BATCH_APPEND_TIME) != 0) &&
           (!record->has_append_time || record->timestamp == header->max_timestamp);
}

static bool on_record(void *data, size_t i, const struct kafka_record *record)
{
    struct copy *c = data;
    struct lane *l = &c->lanes[i];

    if (!continues_copy(c, i, record))
        return false;
    if (record->offset < l->next)
        return true;
    if (fits(c, i, record)) {
        c->writer.header.last_offset_delta += (int32_t)(record->offset - l->next);
    } else {
        finish_batch(c);
        if (c->n_bytes + record->value.len >= SEND_BYTES)
            send_all(c);
        begin_batch(c, i, record->offset);
        c->writer.header.attributes = record->has_append_time ? HF_BATCH_APPEND_TIME : 0;
    }
    hf_batch_add(&c->writer, record->timestamp, record->key, record->value, record->headers, record->n_headers);
    l->next = record->offset + 1;
    l->n_records++;
    return partition_of(c, i)->is_known && !c->m->slots[i].topic->is_skipped;
}

static void on_end(void *data, size_t i, bool is_whole)
{
    struct copy *c = data;
    struct lane *l = &c->lanes[i];
    int64_t end = partition_of(c, i)->source.end;

    /* Consumers reach the end of a partition only through a batch. */
    if (is_whole && continues_copy(c, i, NULL) && l->next < end) {
        begin_batch(c, i, end - 1);
        l->next = end;
    }
    if (c->open == i)
        finish_batch(c);
    add_command(c, i);
    if (!is_whole || c->n_bytes >= SEND_BYTES || c->n_sent >= SEND_PARTITIONS)
        send_all(c);
}

static void on_idle(void *data)
{
    send_all(data);
}

void kafka_copy_records(struct kafka_move *m)
{
    struct copy *c = hf_calloc(1, sizeof *c);
    uint64_t total = 0;

    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++) {
        for (const struct kafka_partition *p = t->partitions; p < t->partitions + t->n_partitions; p++) {
            if (!p->is_known || t->is_skipped)
                continue;
            if (p->copy.end > p->source.end)
                t->is_different = t->is_skipped = true;
            else
                total += (uint64_t)(p->source.end - (p->copy.end > p->source.first ? p->copy.end : p->source.first));
        }
    }
    c->m = m;
    c->open = NONE;
    m->lag = total;
    hf_tool_progress_begin(&c->progress, "importing records", total, false,
                           m->im.plan->is_quiet || m->has_caught_up || total == 0);
    c->progress.unit = "offsets";
    kafka_read(m, &(struct kafka_reader){on_begin, on_record, on_end, on_idle, c});
    send_all(c);
    hf_tool_progress_end(&c->progress);
    hf_buf_free(&c->batch);
    hf_free(c);
}
