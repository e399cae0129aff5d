/* kafka_ops.c: see kafka_ops.h. */
#include "jepsen/kafka_ops.h"

#include "base/mem.h"
#include "batch/batch.h"

#include <inttypes.h>
#include <stdlib.h>

#define TRIES                  8u  /* of one request, before its producer is abandoned */
#define SHARDED_TRIES          16u /* these outlast most splits */
#define TRANSACTION_TIMEOUT_MS 3000
#define ABORTED_MAX            4096u /* in one response */

enum key {
    PRODUCE = 0,
    FETCH = 1,
    OFFSET_FETCH = 9,
    INIT_PRODUCER_ID = 22,
    ADD_PARTITIONS = 24,
    ADD_OFFSETS = 25,
    END_TXN = 26,
    TXN_OFFSET_COMMIT = 28,
};

#define FENCED "the producer is fenced"

/* ---- errors and retries ---- */

/* Converts the error code of a response to a fate. */
static enum hj_fate judge(struct hj_client *c, enum hj_fate fate, const struct hf_reader *in, int64_t error)
{
    if (fate != HJ_FATE_REPLY || (error == 0 && !in->failed))
        return fate;
    snprintf(c->why, sizeof c->why, "error %d", (int)error);
    switch (in->failed ? 0 : error) {
    case 7:  /* REQUEST_TIMED_OUT */
    case 15: /* COORDINATOR_NOT_AVAILABLE */
        return HJ_FATE_UNKNOWN;
    case 5:  /* LEADER_NOT_AVAILABLE */
    case 6:  /* NOT_LEADER_OR_FOLLOWER */
    case 16: /* NOT_COORDINATOR */
        c->is_misplaced = c->cluster->o->shards != 0;
        return HJ_FATE_FAILED;
    case 14: /* COORDINATOR_LOAD_IN_PROGRESS */
    case 56: /* KAFKA_STORAGE_ERROR */
        return HJ_FATE_FAILED;
    case 47: /* INVALID_PRODUCER_EPOCH */
    case 90: /* PRODUCER_FENCED */
        snprintf(c->why, sizeof c->why, FENCED);
        return HJ_FATE_FAILED;
    case 0:
        snprintf(c->why, sizeof c->why, HJ_UNEXPECTED " layout of the response");
        return HJ_FATE_UNKNOWN;
    default:
        snprintf(c->why, sizeof c->why, HJ_UNEXPECTED " error %d", (int)error);
        return HJ_FATE_UNKNOWN;
    }
}

enum hj_fate hj_judge_after(struct hj_client *c, enum hj_fate fate, struct hf_reader *in, const char *layout)
{
    hj_kafka_skip(in, layout);
    return judge(c, fate, in, hj_kafka_number(in, 2));
}

/* Returns true if the request should be repeated. Otherwise the producer is abandoned, unless it has succeeded. */
static bool repeats(struct hj_client *c, struct hj_producer *p, enum hj_fate fate, unsigned *tries)
{
    if (fate == HJ_FATE_REPLY)
        return false;
    if (++*tries == (c->cluster->o->shards ? SHARDED_TRIES : TRIES) || strcmp(c->why, FENCED) == 0 || hj_interrupted) {
        *p = (struct hj_producer){0};
        return false;
    }
    /* This error asks for a repetition on the same connection. */
    if (strcmp(c->why, "error 14") != 0)
        hj_move(c);
    hj_sleep_until(hj_now() + *tries * INT64_C(20000000));
    return true;
}

/* ---- producers ---- */

void hj_init_producer(struct hj_shared *s, struct hj_client *c, struct hj_producer *p, const char *id)
{
    int64_t instance = hj_new_value(s);
    struct hf_reader in;
    enum hj_fate fate;
    uint32_t op;

    if (id != NULL)
        hj_kafka_route_coordinator(c, id, true);
    op = hj_begin(c, HJ_INIT, id ? id : "-", instance, 0, 0);
    fate = hj_kafka_ask(c, &in, INIT_PRODUCER_ID, 1, "si", id, TRANSACTION_TIMEOUT_MS);
    fate = hj_judge_after(c, fate, &in, "i");
    *p = (struct hj_producer){.instance = fate == HJ_FATE_REPLY ? instance : 0};
    p->id = hj_kafka_number(&in, 8);
    p->epoch = (int16_t)hj_kafka_number(&in, 2);
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
}

/* Records are padded, so that partitions fill blocks. */
static struct hf_slice build_batch(struct hj_client *c, const struct hj_producer *p, int32_t sequence,
                                   const int64_t *values, uint32_t n, struct hf_buf *out)
{
    struct hf_batch_writer w;
    char text[256];

    hf_batch_begin(&w, out);
    w.header.producer_id = p->id;
    w.header.producer_epoch = p->epoch;
    w.header.base_sequence = sequence;
    w.header.attributes = (uint16_t)(hf_prng_below(&c->rng, HF_CODEC_ZSTD) | (p->txn ? HF_BATCH_TRANSACTIONAL : 0));
    for (uint32_t i = 0; i < n; i++) {
        snprintf(text, sizeof text, "%-*" PRId64, (int)hf_prng_below(&c->rng, sizeof text), values[i]);
        hf_batch_add(&w, 1, hf_slice(NULL, 0), hf_slice_str(text), NULL, 0);
    }
    return hf_batch_finish(&w);
}

void hj_send_records(struct hj_client *c, struct hj_producer *p, const char *id, const struct hj_partition *to,
                     const int64_t *values, uint32_t n)
{
    struct hf_buf bytes = {0};
    struct hf_slice batch = build_batch(c, p, p->sequences[to->sequence], values, n, &bytes);
    enum hj_fate fate;
    unsigned tries = 0;

    p->sequences[to->sequence] += (int32_t)n;
    do {
        struct hf_reader in;
        uint32_t op;

        hj_kafka_route(c, to->topic, to->index);
        op = hj_begin(c, HJ_SEND, to->key, values[0], p->txn, 0);
        fate = hj_kafka_ask(c, &in, PRODUCE, 3, "shi1s1iy", id, -1, 30000, to->topic, to->index, batch);
        fate = hj_judge_after(c, fate, &in, "1s1i");
        hj_end(c, op, fate, hj_kafka_number(&in, 8), HJ_NIL);
    } while (repeats(c, p, fate, &tries));
    hf_buf_free(&bytes);
}

/* ---- transactions ---- */

/* `to` is NULL for a group. */
static bool join(struct hj_client *c, struct hj_producer *p, const char *id, const char *key,
                 const struct hj_partition *to)
{
    enum hj_fate fate;
    unsigned tries = 0;

    do {
        struct hf_reader in;
        uint32_t op;

        hj_kafka_route_coordinator(c, id, true);
        op = hj_begin(c, HJ_JOIN, key, p->txn, 0, 0);
        fate = to ? hj_kafka_ask(c, &in, ADD_PARTITIONS, 2, "sqh1s1i", id, p->id, p->epoch, to->topic, to->index)
                  : hj_kafka_ask(c, &in, ADD_OFFSETS, 2, "sqhs", id, p->id, p->epoch, key);
        fate = hj_judge_after(c, fate, &in, to ? "i1s1i" : "i");
        hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    } while (repeats(c, p, fate, &tries));
    return fate == HJ_FATE_REPLY;
}

bool hj_join_partition(struct hj_client *c, struct hj_producer *p, const char *id, const struct hj_partition *to)
{
    return join(c, p, id, to->key, to);
}

bool hj_join_group(struct hj_client *c, struct hj_producer *p, const char *id, const char *group)
{
    return join(c, p, id, group, NULL);
}

void hj_send_offset(struct hj_client *c, struct hj_producer *p, const char *id, const char *group,
                    const struct hj_partition *of)
{
    enum hj_fate fate;
    unsigned tries = 0;

    do {
        struct hf_reader in;
        uint32_t op;

        hj_kafka_route_coordinator(c, group, false);
        op = hj_begin(c, HJ_PEND, group, p->txn, 0, 0);
        fate = hj_kafka_ask(c, &in, TXN_OFFSET_COMMIT, 1, "ssqh1s1iqs", id, group, p->id, p->epoch, of->topic,
                            of->index, p->txn, "");
        fate = hj_judge_after(c, fate, &in, "i1s1i");
        hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    } while (repeats(c, p, fate, &tries));
}

void hj_end_transaction(struct hj_client *c, struct hj_producer *p, const char *id, bool is_commit)
{
    enum hj_fate fate;
    unsigned tries = 0;

    do {
        struct hf_reader in;
        uint32_t op;

        hj_kafka_route_coordinator(c, id, true);
        op = hj_begin(c, HJ_END, id, p->txn, p->instance, is_commit);
        fate = hj_kafka_ask(c, &in, END_TXN, 2, "sqhb", id, p->id, p->epoch, is_commit);
        fate = hj_judge_after(c, fate, &in, "i");
        hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    } while (repeats(c, p, fate, &tries));
    p->txn = 0;
    p->joined = 0;
}

/* ---- consumers ---- */

struct aborted {
    struct {
        int64_t producer, first;
    } at[ABORTED_MAX];
    uint32_t n;
};

/* As Kafka's clients decide it: an aborted transaction lasts from its first offset to its producer's abort marker. */
static bool is_hidden(struct aborted *f, const struct hf_batch *batch)
{
    bool is_marker = hf_batch_marker(batch) == HF_MARKER_ABORT, is_aborted = false;

    for (uint32_t i = 0; i < f->n; i++) {
        if (f->at[i].producer != batch->producer_id || f->at[i].first > hf_batch_last_offset(batch))
            continue;
        is_aborted = (batch->attributes & HF_BATCH_TRANSACTIONAL) != 0;
        if (is_marker)
            f->at[i].first = INT64_MAX;
    }
    return is_aborted || (batch->attributes & HF_BATCH_CONTROL);
}

static void add_record(struct hj_records *r, int64_t offset, int64_t value)
{
    hf_buf_put(&r->offsets, &offset, sizeof offset);
    hf_buf_put(&r->values, &value, sizeof value);
}

/* Returns false if the batch is malformed. */
static bool add_batch(struct hj_records *r, const struct hf_batch *batch, struct hf_buf *scratch)
{
    struct hf_batch_reader reader;
    struct hf_record record;
    char digits[24];

    if (hf_batch_open(&reader, batch, scratch) != HF_BATCH_OK)
        return false;
    while (hf_batch_read(&reader, &record)) {
        if (record.value.ptr == NULL)
            return false;
        snprintf(digits, sizeof digits, "%.*s", (int)record.value.len, (const char *)record.value.ptr);
        if (record.offset >= r->next)
            add_record(r, record.offset, strtoll(digits, NULL, 10));
    }
    return !reader.failed;
}

static void read_partition(struct hf_reader *in, struct hj_records *r)
{
    struct aborted *aborted = hf_calloc(1, sizeof *aborted);
    struct hf_buf scratch = {0};
    struct hf_batch batch;
    struct hf_slice rest;
    int64_t n;

    r->end = hj_kafka_number(in, 8);
    hj_kafka_skip(in, "q");
    for (n = hj_kafka_number(in, 4); n > 0 && aborted->n < ABORTED_MAX; n--) {
        aborted->at[aborted->n].producer = hj_kafka_number(in, 8);
        aborted->at[aborted->n++].first = hj_kafka_number(in, 8);
    }
    n = hj_kafka_number(in, 4);
    rest = hf_read_bytes(in, n > 0 ? (size_t)n : 0);
    while (hf_batch_next(&rest, &batch)) {
        in->failed |= hf_batch_last_offset(&batch) < r->next;
        if (is_hidden(aborted, &batch))
            add_record(r, batch.base_offset, HJ_NIL);
        else
            in->failed |= !add_batch(r, &batch, &scratch);
        r->next = hf_batch_last_offset(&batch) + 1;
    }
    hf_buf_free(&scratch);
    hf_free(aborted);
}

void hj_records_free(struct hj_records *r)
{
    hf_buf_free(&r->values);
    hf_buf_free(&r->offsets);
}

enum hj_fate hj_fetch_records(struct hj_client *c, const struct hj_partition *from, int bytes, struct hj_records *r)
{
    const char *level = c->cluster->o->level;
    bool is_committed = level == NULL || strcmp(level, "eventual") != 0;
    struct hf_reader in;
    enum hj_fate fate = hj_kafka_ask(c, &in, FETCH, 4, "iiiib1s1iqi", -1, 20, 1, bytes, is_committed, from->topic,
                                     from->index, r->next, bytes);
    int64_t error;

    hj_kafka_skip(&in, "i1s1i");
    error = hj_kafka_number(&in, 2);
    read_partition(&in, r);
    return judge(c, fate, &in, error);
}

enum hj_fate hj_fetch_offset(struct hj_client *c, const char *group, const struct hj_partition *of, int64_t *offset)
{
    struct hf_reader in;
    enum hj_fate fate = hj_kafka_ask(c, &in, OFFSET_FETCH, 1, "s1s1i", group, of->topic, of->index);

    hj_kafka_skip(&in, "1s1i");
    *offset = hj_kafka_number(&in, 8);
    if (*offset < 0)
        *offset = HJ_NIL;
    return hj_judge_after(c, fate, &in, "s");
}

/* ---- topics ---- */

bool hj_create_topic(struct hj_client *c, const char *name, unsigned partitions)
{
    int64_t until = hj_now() + (int64_t)(c->cluster->o->recover_s * 1e9);

    while (hj_ask(c, "CONFIG SET topic-block-bytes 4kb") != HJ_FATE_REPLY ||
           (hj_ask(c, "HF.TOPIC CREATE %s PARTITIONS %u", name, partitions) != HJ_FATE_REPLY &&
            strncmp(c->why, "TOPICEXISTS", 11) != 0)) {
        if (hj_now() > until || !hj_sleep_until(hj_now() + 50000000)) {
            fprintf(stderr, "holdfast-jepsen: cannot create the topics: %s\n", c->why);
            return false;
        }
        hj_move(c);
    }
    return true;
}
