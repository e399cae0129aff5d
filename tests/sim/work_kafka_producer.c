/* work_kafka_producer.c: the producers of work_kafka.c. Each repeats a request until it has a definite reply, as
 * Kafka's clients do. Under faults it also stalls beyond its timeout, gives up and asks for a new epoch, or crashes. A
 * new instance sometimes takes the transactional id of another one that is still running. */
#include "sim/work_kafka.h"

#include <inttypes.h>

#define TIMEOUT_MS 1500u /* of a transaction, at least */
#define WRITES_MAX 4u    /* of a transaction, each with up to KAFKA_BATCHES */

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static struct kafka_producer *producer_of(struct sim *s, const struct client *c)
{
    return &s->kafka->producers[c - s->producers];
}

void kafka_producer_start(struct kafka_producer *p, unsigned id)
{
    *p = (struct kafka_producer){.id = id, .producer = -1, .epoch = -1, .succeeded_ms = p->succeeded_ms};
}

/* ---- the order of steps -------------------------------------------------------------------------------- */

static void plan_batches(struct sim *s, struct kafka_producer *p)
{
    p->step = STEP_PRODUCE;
    memset(p->batches, 0, sizeof p->batches);
    for (unsigned i = 0, n = 1 + below(s, KAFKA_BATCHES); i < n; i++) {
        struct kafka_batch *b = &p->batches[i];

        *b = (struct kafka_batch){kafka_add_record(s, p), 1 + below(s, 3), p->sequences[p->partition]};
        for (uint32_t k = 1; k < b->n; k++)
            (void)kafka_add_record(s, p);
        p->sequences[p->partition] += (int32_t)b->n;
    }
}

static void plan_write(struct sim *s, struct kafka_producer *p)
{
    p->partition = below(s, KAFKA_PARTITIONS);
    if (p->txn == 0 || p->added >> p->partition & 1)
        plan_batches(s, p);
    else
        p->step = STEP_ADD;
}

static void plan_begin(struct sim *s, struct kafka_producer *p)
{
    p->txn = p->id == KAFKA_IDEMPOTENT ? 0 : kafka_add_txn(s, p->id);
    p->added = 0;
    p->n_left = below(s, WRITES_MAX);
    plan_write(s, p);
}

static void plan_end(struct sim *s, struct kafka_producer *p)
{
    p->step = STEP_END;
    p->is_commit = below(s, 4) != 0;
    p->may_have_ended = false;
}

static void plan_after_write(struct sim *s, struct kafka_producer *p)
{
    if (p->txn == 0) {
        p->succeeded_ms = hf_sim_now_ms(s);
        plan_begin(s, p);
    } else if (p->n_left > 0) {
        p->n_left--;
        plan_write(s, p);
    } else if (below(s, 3) != 0) {
        p->step = STEP_ADD_GROUP;
    } else {
        plan_end(s, p);
    }
}

/* ---- replies ------------------------------------------------------------------------------------------- */

/* After a timeout, the producer receives a new epoch. If another instance has started, that fails too. */
static void handle_error(struct sim *s, struct kafka_producer *p, const struct request *r, int64_t error)
{
    if (error == KAFKA_REFUSED || error == KAFKA_UNKNOWN || error == HF_KAFKA_COORDINATOR_LOAD_IN_PROGRESS)
        return;
    if (p->id == KAFKA_IDEMPOTENT || (error != HF_KAFKA_PRODUCER_FENCED && error != HF_KAFKA_INVALID_PRODUCER_EPOCH)) {
        kafka_complain(s, r, error);
    } else if (p->step == STEP_INIT) {
        kafka_producer_start(p, (unsigned)(p - s->kafka->producers));
        r->client->next_ms += below(s, TIMEOUT_MS);
    } else {
        s->tally[TALLY_FENCED_PRODUCER]++;
        p->step = STEP_INIT;
    }
}

/* A reply keeps its list of shards if the first split is canceled before it is delivered. The front ignores that. */
static void on_init(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct kafka_producer *p = producer_of(s, r->client);
    struct hf_reader in = hf_reader(reply);
    int64_t error = kafka_receive(s, r, answer, reply);

    if (error == HF_KAFKA_NONE && p->id != KAFKA_IDEMPOTENT)
        error = hf_sim_read_array(&in) >= 3 ? hf_sim_read_int(&in) : HF_KAFKA_UNKNOWN_SERVER_ERROR;
    if (error != HF_KAFKA_NONE) {
        handle_error(s, p, r, error);
        return;
    }
    p->producer = hf_sim_read_int(&in);
    p->epoch = p->id != KAFKA_IDEMPOTENT ? hf_sim_read_int(&in) : 0;
    p->stream = ++s->kafka->n_streams;
    memset(p->sequences, 0, sizeof p->sequences);
    plan_begin(s, p);
}

static void on_batch(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct kafka_producer *p = producer_of(s, r->client);
    int64_t error = kafka_receive_batch(s, r, answer, reply);
    bool is_first = true, are_done = true;

    if (p->step != STEP_PRODUCE) /* an earlier batch was fenced */
        return;
    for (struct kafka_batch *b = p->batches; b < p->batches + KAFKA_BATCHES; b++) {
        is_first &= b->n == 0 || b->first >= r->args[1];
        if (b->first == r->args[1] && error == HF_KAFKA_NONE)
            b->n = 0;
        are_done &= b->n == 0;
    }
    if (are_done)
        plan_after_write(s, p);
    else if (error != HF_KAFKA_NONE && (error != HF_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER || is_first))
        handle_error(s, p, r, error);
}

static void note_end(struct sim *s, struct kafka_producer *p, int64_t error)
{
    if (error == HF_KAFKA_PRODUCER_FENCED && !p->may_have_ended)
        kafka_decide(s, p->txn, FATE_ABORTED, "its producer is fenced");
    p->may_have_ended |= error == KAFKA_UNKNOWN;
    if (error != HF_KAFKA_NONE)
        return;
    kafka_decide(s, p->txn, p->is_commit ? FATE_COMMITTED : FATE_ABORTED, "its end is acknowledged");
    /* An abort also succeeds after a timeout, whose markers may still be on their way. */
    if (p->is_commit) {
        kafka_txn(s, p->txn)->ended_at = ++s->clock;
        p->succeeded_ms = hf_sim_now_ms(s);
    }
}

static void on_step(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct kafka_producer *p = producer_of(s, r->client);
    struct hf_reader in = hf_reader(reply);
    int64_t error = kafka_receive(s, r, answer, reply);

    if (error == HF_KAFKA_NONE) {
        in.failed |= hf_sim_read_array(&in) < 2;
        p->seen = hf_sim_read_int(&in);
        error = in.failed ? HF_KAFKA_UNKNOWN_SERVER_ERROR : hf_sim_read_int(&in);
    }
    hf_sim_trace(s, "client %u receives error %" PRId64, r->client->number, error);
    if (p->step == STEP_END)
        note_end(s, p, error);
    if (error != HF_KAFKA_NONE) {
        handle_error(s, p, r, error);
    } else if (p->step == STEP_ADD) {
        p->added |= 1u << p->partition;
        plan_batches(s, p);
    } else if (p->step == STEP_ADD_GROUP) {
        p->step = STEP_OFFSET;
    } else if (p->step == STEP_OFFSET) {
        kafka_txn(s, p->txn)->offset_at = ++s->clock;
        plan_end(s, p);
    } else {
        plan_begin(s, p);
    }
}

/* ---- requests ------------------------------------------------------------------------------------------ */

static void send_batch(struct sim *s, struct client *c, const struct kafka_producer *p, const struct kafka_batch *b)
{
    struct hf_buf batch = {0}, value = {0};
    struct hf_batch_writer writer;
    struct hf_sim_text t = {0};

    hf_batch_begin(&writer, &batch);
    for (uint32_t i = 0; i < b->n; i++) {
        value.len = 0;
        kafka_put_value(&value, b->first + i);
        hf_batch_add(&writer, 1000, hf_slice(NULL, 0), hf_buf_slice(&value), NULL, 0);
    }
    writer.header.producer_id = p->producer;
    writer.header.producer_epoch = (int16_t)p->epoch;
    writer.header.base_sequence = b->sequence;
    writer.header.attributes |= p->txn != 0 ? HF_BATCH_TRANSACTIONAL : 0;
    hf_sim_add(&t, "_produce %s %u 0 @", kafka_topic(p->partition), kafka_index(p->partition));
    kafka_send(s, c, t.s, hf_batch_finish(&writer), (uint64_t[]){p->partition, b->first, b->n}, true, on_batch);
    hf_buf_free(&batch);
    hf_buf_free(&value);
}

static void send_step(struct sim *s, struct client *c, struct kafka_producer *p)
{
    static const char *const names[] = {[STEP_INIT] = "init",
                                        [STEP_ADD] = "add",
                                        [STEP_ADD_GROUP] = "add-group",
                                        [STEP_OFFSET] = "offsets",
                                        [STEP_END] = "end"};
    struct hf_sim_text t = {0};

    if (p->id == KAFKA_IDEMPOTENT)
        hf_sim_add(&t, "_producer-init");
    else
        hf_sim_add(&t, "_txn-%s i%u %" PRId64 " %" PRId64, names[p->step], p->id, p->producer, p->epoch);
    if (p->step == STEP_INIT && p->id != KAFKA_IDEMPOTENT)
        hf_sim_add(&t, " %u", TIMEOUT_MS << below(s, 3));
    else if (p->step == STEP_ADD)
        hf_sim_add(&t, " %s %u", kafka_topic(p->partition), kafka_index(p->partition));
    else if (p->step == STEP_ADD_GROUP)
        hf_sim_add(&t, " gx");
    else if (p->step == STEP_OFFSET)
        hf_sim_add(&t, " %" PRId64 " gx '' '' -1 x %u %u -1 ''", p->seen, p->id, p->txn);
    else if (p->step == STEP_END)
        hf_sim_add(&t, " %" PRId64 " %d", p->seen, p->is_commit);
    if (p->step == STEP_END && p->is_commit && kafka_txn(s, p->txn)->fate == FATE_OPEN)
        kafka_txn(s, p->txn)->fate = FATE_COMMITTING;
    if (!kafka_send(s, c, t.s, hf_slice(NULL, 0), (uint64_t[]){KAFKA_COORDINATOR, p->txn, 0}, true,
                    p->step == STEP_INIT ? on_init : on_step))
        p->may_have_ended = true;
}

/* Returns true if the producer sends nothing in this turn. */
static bool misbehave(struct sim *s, struct client *c, struct kafka_producer *p)
{
    unsigned dice = s->is_healing ? UINT32_MAX : below(s, 300), own = (unsigned)(p - s->kafka->producers);

    if (own == KAFKA_IDEMPOTENT) {
        if (dice < 20)
            kafka_producer_start(p, own);
    } else if (dice < 3) {
        kafka_producer_start(p, dice == 0 ? below(s, KAFKA_IDS) : own);
    } else if (dice < 6) {
        p->step = STEP_INIT;
    } else if (dice < 7) {
        c->next_ms = hf_sim_now_ms(s) + TIMEOUT_MS + below(s, TIMEOUT_MS);
        return true;
    }
    return false;
}

void kafka_producer_turn(struct sim *s, struct client *c)
{
    struct kafka_producer *p = producer_of(s, c);

    if (misbehave(s, c, p) || !kafka_connect(s, c, p->step == STEP_PRODUCE ? p->partition : KAFKA_COORDINATOR))
        return;
    if (p->step != STEP_PRODUCE) {
        send_step(s, c, p);
        return;
    }
    for (const struct kafka_batch *b = p->batches; b < p->batches + KAFKA_BATCHES; b++)
        if (b->n != 0)
            send_batch(s, c, p, b);
}
