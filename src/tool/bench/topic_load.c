/* topic_load.c: the producers and consumers of `holdfast bench topic`. A producer is idempotent and waits for all
 * replicas, like Java's by default. A consumer reads all partitions and commits its offsets every second. */
#include "base/mem.h"
#include "batch/batch.h"
#include "bench/topic.h"

#include <time.h>

enum { KEY_PRODUCE = 0, KEY_FETCH = 1, KEY_LIST_OFFSETS = 2, KEY_OFFSET_COMMIT = 8, KEY_INIT_PRODUCER_ID = 22 };

#define SECOND_NS             1000000000u
#define PAUSE_NS_MAX          50000000u /* between checks for the end */
#define RECORD_OVERHEAD_BYTES 10u
#define FETCH_WAIT_MS         100
#define FETCH_BYTES           (50 << 20) /* this and the next are the defaults of Kafka's clients */
#define FETCH_PARTITION_BYTES (1 << 20)

static bool is_running(struct hf_bench_topic *t, uint64_t now)
{
    return now < t->end && !t->is_over;
}

/* due is 0 if it is unknown. */
static void count(struct hf_bench_client *c, uint64_t n_records, uint64_t due, uint64_t now)
{
    c->n_all += n_records;
    if (now < c->topic->counted_from)
        return;
    c->n_counted += now < c->topic->end ? n_records : 0;
    if (due >= c->topic->counted_from && due <= now)
        hf_bench_latency_add(&c->latency, now - due, n_records);
}

static void *leave(struct hf_bench_client *c)
{
    c->ended = hf_bench_now();
    if (c->link.trouble[0] != 0)
        c->topic->is_over = true;
    c->topic->n_running--;
    return NULL;
}

/* Both requests and responses list one topic, and then its partitions. */
static void put_topic(struct hf_bench_client *c, uint64_t n_partitions)
{
    hf_bench_kafka_put(&c->link, 1, 4);
    hf_bench_kafka_put_string(&c->link, c->topic->name);
    hf_bench_kafka_put(&c->link, (int64_t)n_partitions, 4);
}

static int64_t get_topic(struct hf_bench_kafka *k)
{
    (void)hf_bench_kafka_get(k, 4);
    (void)hf_bench_kafka_get_bytes(k, 2);
    return hf_bench_kafka_get(k, 4);
}

/* ---- producers ----------------------------------------------------------------------------------- */

struct producer {
    struct hf_bench_client *client;
    uint64_t per_batch; /* records */
    uint64_t n_sent, partition;
    struct sent {
        uint64_t due, n_records;
    } *sent; /* a ring of the requests in flight */
    uint64_t first, n_in_flight;
    uint8_t *value;
};

bool hf_bench_producer_init(struct hf_bench_client *c)
{
    struct hf_bench_kafka *k = &c->link;

    hf_bench_kafka_begin(k, KEY_INIT_PRODUCER_ID, 0);
    hf_bench_kafka_put(k, -1, 2);
    hf_bench_kafka_put(k, 60000, 4);
    if (!hf_bench_kafka_send(k) || !hf_bench_kafka_receive(k))
        return false;
    (void)hf_bench_kafka_get(k, 4);
    if (!hf_bench_kafka_is_ok(k, "InitProducerId"))
        return false;
    c->producer_id = hf_bench_kafka_get(k, 8);
    return true;
}

/* With a rate, the records of all producers are due in turn, and each leader receives an equal share. */
static uint64_t due_of(const struct producer *p, uint64_t record, uint64_t now)
{
    const struct hf_bench_topic *t = p->client->topic;
    uint64_t k =
        (record * t->producers + p->client->number) * t->n_leaders + (uint64_t)(p->client->leader - t->leaders);

    return t->rate == 0 ? now : t->begun + k / t->rate * SECOND_NS + k % t->rate * SECOND_NS / t->rate;
}

static void put_batch(struct producer *p, uint64_t now, int64_t timestamp)
{
    struct hf_bench_client *c = p->client;
    const struct hf_bench_topic *t = c->topic;
    uint64_t partition = c->leader->partitions[p->partition++ % c->leader->n_partitions], n = 0, due;
    struct hf_batch_writer writer;
    size_t length_at;

    hf_bench_kafka_put(&c->link, (int64_t)partition, 4);
    length_at = c->link.out.len;
    hf_bench_kafka_put(&c->link, 0, 4);
    hf_batch_begin(&writer, &c->link.out);
    for (; n < p->per_batch && (due = due_of(p, p->n_sent, now)) <= now; n++, p->n_sent++) {
        memcpy(p->value, t->letters.data + p->n_sent * 7919 % (t->letters.len - t->data_size), t->data_size);
        hf_store_u64(p->value, due);
        hf_batch_add(&writer, timestamp, hf_slice(NULL, 0), hf_slice(p->value, t->data_size), NULL, 0);
    }
    writer.header.producer_id = c->producer_id;
    writer.header.producer_epoch = 0;
    writer.header.base_sequence = (int32_t)c->next[partition];
    c->next[partition] = hf_batch_sequence_after(writer.header.base_sequence, (int32_t)n);
    hf_bench_kafka_patch(&c->link, length_at, hf_batch_finish(&writer).len);
}

/* Sends the records that are due, as far as they fit. */
static bool send_request(struct producer *p, uint64_t now)
{
    struct hf_bench_client *c = p->client;
    const struct hf_bench_topic *t = c->topic;
    struct sent *sent = &p->sent[(p->first + p->n_in_flight++) % t->pipeline];
    uint64_t before = p->n_sent, n_batches = 0;
    struct timespec wall;
    size_t count_at;

    clock_gettime(CLOCK_REALTIME, &wall);
    hf_bench_kafka_begin(&c->link, KEY_PRODUCE, 3);
    hf_bench_kafka_put(&c->link, -1, 2); /* no transactional id */
    hf_bench_kafka_put(&c->link, -1, 2); /* acks=all */
    hf_bench_kafka_put(&c->link, 30000, 4);
    put_topic(c, 0);
    count_at = c->link.out.len - 4;
    for (; n_batches < t->batches && n_batches < c->leader->n_partitions && due_of(p, p->n_sent, now) <= now;
         n_batches++)
        put_batch(p, now, wall.tv_sec * 1000 + wall.tv_nsec / 1000000);
    hf_bench_kafka_patch(&c->link, count_at, n_batches);
    *sent = (struct sent){due_of(p, before, now), p->n_sent - before};
    return hf_bench_kafka_send(&c->link);
}

static bool receive_response(struct producer *p)
{
    struct hf_bench_kafka *k = &p->client->link;
    const struct sent *sent = &p->sent[p->first++ % p->client->topic->pipeline];

    p->n_in_flight--;
    if (!hf_bench_kafka_receive(k))
        return false;
    for (int64_t n = get_topic(k); n > 0; n--) {
        (void)hf_bench_kafka_get(k, 4);
        if (!hf_bench_kafka_is_ok(k, "Produce"))
            return false;
        (void)hf_read_bytes(&k->response, 8 + 8);
    }
    count(p->client, sent->n_records, sent->due, hf_bench_now());
    return true;
}

void *hf_bench_produce(void *client)
{
    struct hf_bench_client *c = client;
    struct hf_bench_topic *t = c->topic;
    struct producer p = {.client = c,
                         .per_batch = t->batch_bytes / (t->data_size + RECORD_OVERHEAD_BYTES),
                         .partition = c->number * c->leader->n_partitions / t->producers,
                         .sent = hf_calloc(t->pipeline, sizeof *p.sent),
                         .value = hf_malloc(t->data_size)};
    bool is_ok = true;

    p.per_batch += p.per_batch == 0;
    for (uint64_t now = hf_bench_now(); is_ok && is_running(t, now); now = hf_bench_now()) {
        uint64_t due = due_of(&p, p.n_sent, now);

        if (p.n_in_flight < t->pipeline && due <= now)
            is_ok = send_request(&p, now);
        else if (p.n_in_flight == t->pipeline ||
                 hf_bench_kafka_wait(&c->link, due - now < PAUSE_NS_MAX ? due - now : PAUSE_NS_MAX))
            is_ok = p.n_in_flight > 0 ? receive_response(&p)
                                      : hf_bench_kafka_fail(&c->link, "the broker closed the connection");
    }
    while (is_ok && p.n_in_flight > 0)
        is_ok = receive_response(&p);
    hf_free(p.sent);
    hf_free(p.value);
    return leave(c);
}

/* ---- consumers ----------------------------------------------------------------------------------- */

/* Without producers it starts at the first offsets, and otherwise at the ends. */
bool hf_bench_consumer_init(struct hf_bench_client *c)
{
    struct hf_bench_kafka *k = &c->link;

    hf_bench_kafka_begin(k, KEY_LIST_OFFSETS, 1);
    hf_bench_kafka_put(k, -1, 4);
    put_topic(c, c->leader->n_partitions);
    for (uint64_t i = 0; i < c->leader->n_partitions; i++) {
        hf_bench_kafka_put(k, c->leader->partitions[i], 4);
        hf_bench_kafka_put(k, c->topic->producers == 0 ? -2 : -1, 8);
    }
    if (!hf_bench_kafka_send(k) || !hf_bench_kafka_receive(k))
        return false;
    (void)get_topic(k);
    for (uint64_t i = 0; i < c->leader->n_partitions; i++) {
        uint64_t partition = (uint64_t)hf_bench_kafka_get(k, 4) % c->topic->partitions;

        if (!hf_bench_kafka_is_ok(k, "ListOffsets"))
            return false;
        (void)hf_bench_kafka_get(k, 8);
        c->next[partition] = hf_bench_kafka_get(k, 8);
    }
    return true;
}

static void take_batches(struct hf_bench_client *c, uint64_t partition, struct hf_slice batches, uint64_t now)
{
    struct hf_batch_reader reader;
    struct hf_record record;
    struct hf_batch batch;

    while (hf_batch_next(&batches, &batch)) {
        bool has_stamp = c->topic->producers != 0 && hf_batch_codec(&batch) == HF_CODEC_NONE &&
                         hf_batch_open(&reader, &batch, NULL) == HF_BATCH_OK && hf_batch_read(&reader, &record) &&
                         record.value.len >= HF_BENCH_STAMP_BYTES;

        c->next[partition] = hf_batch_last_offset(&batch) + 1;
        if (!(batch.attributes & HF_BATCH_CONTROL))
            count(c, (uint64_t)batch.count, has_stamp ? hf_load_u64(record.value.ptr) : 0, now);
    }
}

/* Begins with the leader's partition at *turn, and advances it past those that have returned records. */
static bool fetch(struct hf_bench_client *c, uint64_t *turn, bool *is_at_end)
{
    struct hf_bench_kafka *k = &c->link;
    uint64_t n_partitions = c->leader->n_partitions, first = *turn, now;

    hf_bench_kafka_begin(k, KEY_FETCH, 4);
    hf_bench_kafka_put(k, -1, 4);
    hf_bench_kafka_put(k, FETCH_WAIT_MS, 4);
    hf_bench_kafka_put(k, 1, 4);
    hf_bench_kafka_put(k, FETCH_BYTES, 4);
    hf_bench_kafka_put(k, 1, 1); /* read_committed */
    put_topic(c, n_partitions);
    for (uint64_t i = first; i < first + n_partitions; i++) {
        uint32_t partition = c->leader->partitions[i % n_partitions];

        hf_bench_kafka_put(k, partition, 4);
        hf_bench_kafka_put(k, c->next[partition], 8);
        hf_bench_kafka_put(k, FETCH_PARTITION_BYTES, 4);
    }
    if (!hf_bench_kafka_send(k) || !hf_bench_kafka_receive(k))
        return false;
    now = hf_bench_now();
    *is_at_end = true;
    (void)hf_bench_kafka_get(k, 4);
    for (int64_t i = 0, n = get_topic(k); i < n; i++) {
        uint64_t partition = (uint64_t)hf_bench_kafka_get(k, 4) % c->topic->partitions;
        int64_t stable, n_aborted;
        struct hf_slice batches;

        if (!hf_bench_kafka_is_ok(k, "Fetch"))
            return false;
        (void)hf_bench_kafka_get(k, 8);
        stable = hf_bench_kafka_get(k, 8);
        n_aborted = hf_bench_kafka_get(k, 4);
        (void)hf_read_bytes(&k->response, n_aborted > 0 ? 16 * (size_t)n_aborted : 0);
        batches = hf_bench_kafka_get_bytes(k, 4);
        take_batches(c, partition, batches, now);
        *turn = batches.len != 0 ? (first + (uint64_t)i + 1) % n_partitions : *turn;
        *is_at_end &= c->next[partition] >= stable;
    }
    return true;
}

static bool commit(struct hf_bench_client *c)
{
    struct hf_bench_kafka *k = &c->link;
    char group[HF_BENCH_GROUP_BYTES];

    hf_bench_group_name(c->topic, c->number, group);
    hf_bench_kafka_begin(k, KEY_OFFSET_COMMIT, 2);
    hf_bench_kafka_put_string(k, group);
    hf_bench_kafka_put(k, -1, 4); /* no generation and no member */
    hf_bench_kafka_put_string(k, "");
    hf_bench_kafka_put(k, -1, 8);
    put_topic(c, c->leader->n_partitions);
    for (uint64_t i = 0; i < c->leader->n_partitions; i++) {
        hf_bench_kafka_put(k, c->leader->partitions[i], 4);
        hf_bench_kafka_put(k, c->next[c->leader->partitions[i]], 8);
        hf_bench_kafka_put_string(k, "");
    }
    return hf_bench_kafka_send(k);
}

static bool receive_commit(struct hf_bench_kafka *k)
{
    bool is_ok = hf_bench_kafka_receive(k);

    for (int64_t n = is_ok ? get_topic(k) : 0; n > 0 && is_ok; n--) {
        (void)hf_bench_kafka_get(k, 4);
        is_ok = hf_bench_kafka_is_ok(k, "OffsetCommit");
    }
    return is_ok;
}

void *hf_bench_consume(void *client)
{
    struct hf_bench_client *c = client;
    uint64_t turn = 0, committed = hf_bench_now();
    bool is_at_end = false;

    while (is_running(c->topic, hf_bench_now()) && !(is_at_end && c->topic->producers == 0) &&
           fetch(c, &turn, &is_at_end)) {
        if (hf_bench_now() - committed < SECOND_NS)
            continue;
        if (!commit(c) || !receive_commit(&c->link))
            break;
        committed = hf_bench_now();
    }
    return leave(c);
}
