/* work_copy.c: exactly-once copying. Idempotent producers write to the topic `input`. Copiers read a partition of it,
 * and write its records to that of `output` in a transaction that also commits their offset. They abort and abandon
 * some transactions, and take over each other's partitions. A partition's name in the history is also its
 * transactional id and its group.
 *
 * The slots of the two names are in different halves, so every transaction spans shards after the first split. */
#include "jepsen/kafka_ops.h"

#include <inttypes.h>

#define PARTITIONS  4u
#define COPIERS     4u /* the other clients only write */
#define FETCH_BYTES (64 << 10)
#define INPUT       "input"
#define OUTPUT      "output"
static_assert(PARTITIONS <= HJ_PRODUCER_TOPICS && PARTITIONS <= HJ_SLOTS, "each partition has a sequence and a slot");

static struct hj_partition partition_of(const char *topic, unsigned index)
{
    struct hj_partition p = {.index = (int)index, .sequence = index};

    snprintf(p.topic, sizeof p.topic, "%s", topic);
    snprintf(p.key, sizeof p.key, "%s-%u", topic, index);
    return p;
}

static const int64_t *numbers_in(const struct hf_buf *buf)
{
    return (const int64_t *)(void *)buf->data;
}

/* Removes markers and aborted batches, and returns the number of records. */
static uint32_t keep_visible(struct hj_records *r)
{
    int64_t *values = (int64_t *)(void *)r->values.data;
    uint32_t n = 0;

    for (size_t i = 0; i < r->values.len / sizeof *values; i++)
        if (values[i] != HJ_NIL)
            values[n++] = values[i];
    return n;
}

bool hj_prepare_copy(struct hj_client *c)
{
    return hj_create_topic(c, INPUT, PARTITIONS) && hj_create_topic(c, OUTPUT, PARTITIONS);
}

/* ---- writing ---- */

/* An audit lists a whole partition, so the input ends at the limit of a list. */
static void write_input(struct hj_shared *s, struct hj_client *c, struct hj_producer *p)
{
    struct hj_partition to = partition_of(INPUT, (unsigned)hf_prng_below(&c->rng, PARTITIONS));
    int64_t value;
    bool is_full;

    if (p->instance == 0) {
        hj_init_producer(s, c, p, NULL);
        return;
    }
    pthread_mutex_lock(&s->lock);
    is_full = s->used[to.index] == HJ_LIST_MAX;
    s->used[to.index] += !is_full;
    pthread_mutex_unlock(&s->lock);
    value = hj_new_value(s);
    if (!is_full)
        hj_send_records(c, p, NULL, &to, &value, 1);
}

/* ---- copying ---- */

static enum hj_fate read_offset(struct hj_client *c, const struct hj_partition *of, int64_t *offset)
{
    enum hj_fate fate;

    hj_kafka_route_coordinator(c, of->key, false);
    fate = hj_fetch_offset(c, of->key, of, offset);
    if (*offset == HJ_NIL)
        *offset = 0;
    return fate;
}

/* The initialization ends the transaction of the previous copier, so the offset is final. */
static bool take_over(struct hj_shared *s, struct hj_client *c, struct hj_copier *k, unsigned index)
{
    struct hj_partition from = partition_of(INPUT, index);

    k->partition = index;
    hj_init_producer(s, c, &k->producer, from.key);
    if (k->producer.instance != 0 && read_offset(c, &from, &k->next) != HJ_FATE_REPLY)
        k->producer.instance = 0;
    return k->producer.instance != 0;
}

/* Opens a transaction, whose number is the offset that it commits. Returns true if nothing is left to copy. */
static bool begin_copy(struct hj_client *c, struct hj_copier *k, int bytes)
{
    struct hj_partition from = partition_of(INPUT, k->partition), to = partition_of(OUTPUT, k->partition);
    struct hj_producer *p = &k->producer;
    struct hj_records r = {.next = k->next};
    enum hj_fate fate;
    uint32_t n;

    hj_kafka_route(c, from.topic, from.index);
    fate = hj_fetch_records(c, &from, bytes, &r);
    n = fate == HJ_FATE_REPLY ? keep_visible(&r) : 0;
    if (n != 0) {
        p->txn = r.next;
        if (hj_join_partition(c, p, from.key, &to))
            hj_send_records(c, p, from.key, &to, numbers_in(&r.values), n);
        if (p->instance != 0 && hj_join_group(c, p, from.key, from.key))
            hj_send_offset(c, p, from.key, from.key, &from);
    }
    hj_records_free(&r);
    return fate == HJ_FATE_REPLY && k->next >= r.end;
}

static void end_copy(struct hj_client *c, struct hj_copier *k, bool is_commit)
{
    struct hj_partition from = partition_of(INPUT, k->partition);

    if (is_commit)
        k->next = k->producer.txn;
    hj_end_transaction(c, &k->producer, from.key, is_commit);
}

/* A transaction stays open between two steps, so that faults and restore points meet it. */
void hj_step_copy(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    struct hj_copier *k = &worker->copier;
    bool is_open = k->producer.txn != 0;

    if (worker->rank >= COPIERS || hf_prng_below(&c->rng, 5) < 2)
        write_input(s, c, &worker->idempotent);
    else if (k->producer.instance == 0 || hf_prng_below(&c->rng, is_open ? 40 : 8) == 0)
        take_over(s, c, k, (unsigned)hf_prng_below(&c->rng, PARTITIONS));
    else if (is_open)
        end_copy(c, k, hf_prng_below(&c->rng, 6) != 0);
    else
        begin_copy(c, k, 1 + (int)hf_prng_below(&c->rng, FETCH_BYTES / 4));
}

/* ---- audits ---- */

static bool copy_the_rest(struct hj_shared *s, struct hj_client *c, unsigned index)
{
    struct hj_copier k = {0};

    if (!take_over(s, c, &k, index))
        return false;
    while (!begin_copy(c, &k, FETCH_BYTES)) {
        if (k.producer.txn == 0)
            return false;
        end_copy(c, &k, true);
        if (k.producer.instance == 0)
            return false;
    }
    return true;
}

static enum hj_fate read_all(struct hj_client *c, const struct hj_partition *from, struct hj_records *r)
{
    enum hj_fate fate;
    int64_t before;

    do {
        before = r->next;
        hj_kafka_route(c, from->topic, from->index);
        fate = hj_fetch_records(c, from, FETCH_BYTES, r);
    } while (fate == HJ_FATE_REPLY && r->next > before && r->next < r->end);
    if (fate != HJ_FATE_REPLY || r->next >= r->end)
        return fate;
    snprintf(c->why, sizeof c->why, "consumers of %.32s stop at offset %" PRId64 " of %" PRId64, from->key, r->next,
             r->end);
    return HJ_FATE_FAILED;
}

/* No copier runs meanwhile. */
static bool audit(struct hj_client *c, unsigned index, bool is_final)
{
    struct hj_partition from = partition_of(INPUT, index), to = partition_of(OUTPUT, index);
    struct hj_history *h = &c->recorder->h;
    struct hj_records input = {0}, output = {0};
    int64_t in[3] = {is_final}, offset, count = 0;
    enum hj_fate fate;
    uint32_t op;

    pthread_mutex_lock(&c->recorder->lock);
    op = hj_invoke(h, hj_now(), c->process, c->node + 1, HJ_AUDIT, hj_key(h, from.key), in);
    hj_invoke_mop(h, op, false, hj_key(h, from.key), 0);
    hj_invoke_mop(h, op, false, hj_key(h, to.key), 0);
    pthread_mutex_unlock(&c->recorder->lock);
    fate = read_offset(c, &from, &offset);
    if (fate == HJ_FATE_REPLY)
        fate = read_all(c, &to, &output);
    if (fate == HJ_FATE_REPLY)
        fate = read_all(c, &from, &input);
    if (fate == HJ_FATE_REPLY) {
        for (size_t i = 0; i < input.offsets.len / sizeof offset; i++)
            count += numbers_in(&input.offsets)[i] < offset && numbers_in(&input.values)[i] != HJ_NIL;
        pthread_mutex_lock(&c->recorder->lock);
        hj_answer_mop(h, op, 0, numbers_in(&input.values), keep_visible(&input));
        hj_answer_mop(h, op, 1, numbers_in(&output.values), keep_visible(&output));
        pthread_mutex_unlock(&c->recorder->lock);
    }
    hj_end(c, op, fate, offset, count);
    hj_records_free(&input);
    hj_records_free(&output);
    return fate == HJ_FATE_REPLY;
}

/* If the rest cannot be copied, the history has a failed audit. */
bool hj_last_copy(struct hj_shared *s, struct hj_client *c, const char *key)
{
    for (unsigned index = 0; index < PARTITIONS; index++) {
        struct hj_partition from = partition_of(INPUT, index);
        uint32_t op;

        if (strcmp(key, from.key) != 0)
            continue;
        if (s->is_first_read || copy_the_rest(s, c, index))
            return audit(c, index, !s->is_first_read);
        op = hj_begin(c, HJ_AUDIT, key, 1, 0, 0);
        hj_end(c, op, HJ_FATE_FAILED, HJ_NIL, HJ_NIL);
        return false;
    }
    return true;
}
