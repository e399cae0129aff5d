/* producer.c: the state of idempotent producers, by which apply recognizes a batch that is repeated or out of order.
 *
 * A producer is a hash with one item for itself and one for each partition that it has written. All expire together,
 * and never with records. The items are named by the topic's name, so that "never wrote here", where the first batch
 * must have sequence 0, differs from "wrote to a deleted topic of this name", where the client continues to count. */
#include "topic/handlers.h"

#include "command/common_head.h"
#include "command/feed.h"
#include "command/stored_map.h"
#include "topic/events.h"
#include "topic/realm.h"

#define BY_USE_KEY    hf_slice_str("P") /* a stream. Place: used_ms. Name: i64 id */
#define SELF          hf_slice_str("!")
#define RECENT        5u      /* the most requests that an idempotent client has in flight */
#define USE_STEP_MS   3600000 /* the precision of used_ms */
#define MAY_SKIP      0x8000u /* stored with an epoch, which is never negative */
#define STATES_MAX(s) (2 * (uint64_t)hf_broker_count_max(s, HF_PARTITIONS_MAX, HF_COUNT_PARTITIONS))
/* In a sharded cluster, an id is the index of its entry in shard 0 followed by this many random bits. */
#define ID_RANDOM_BITS       8u
#define ID_INDEXES_AHEAD_MAX (UINT64_C(1) << 32)

struct producer {
    uint8_t key[9];
    int64_t used_ms;
    int16_t epoch; /* the lowest that is not fenced */
    bool is_whole; /* it has an item for every partition that it has ever written */
};

struct sequences {
    uint64_t topic;
    int16_t epoch;
    bool may_skip; /* a restore may have lost the batches after these */
    uint32_t n;
    struct recent {
        int32_t sequence, last_delta;
        int64_t offset;
    } at[RECENT]; /* the newest is last */
};

static struct hf_slice key_of(const struct producer *p)
{
    return hf_slice(p->key, sizeof p->key);
}

static struct hf_slice id_of(const struct producer *p)
{
    return hf_slice(p->key + 1, 8);
}

static bool load(struct hf_store *s, int64_t id, struct producer *out)
{
    struct hf_reader in;
    struct hf_item item;

    *out = (struct producer){.key = {'P'}};
    hf_store_u64(out->key + 1, (uint64_t)id);
    if (!hf_store_item_get(s, key_of(out), SELF, &item))
        return false;
    in = hf_reader(item.value);
    out->used_ms = hf_payload_int64(&in);
    out->epoch = (int16_t)hf_read_u16(&in);
    out->is_whole = hf_read_u8(&in) != 0;
    return true;
}

static void save(struct hf_apply_ctx *cx, const struct producer *p)
{
    uint8_t value[11];

    hf_store_u64(value, (uint64_t)p->used_ms);
    hf_store_u16(value + 8, (uint16_t)p->epoch);
    value[10] = p->is_whole;
    hf_store_item_put(cx->store, key_of(p), HF_TYPE_HASH, cx->revision,
                      &(struct hf_item){.name = SELF, .value = hf_slice(value, sizeof value)});
}

static void unlist(struct hf_apply_ctx *cx, const struct producer *p)
{
    struct hf_bound bound = {.place = (uint64_t)p->used_ms, .name = id_of(p), .has_name = true};

    hf_store_stream_cut(cx->store, BY_USE_KEY, cx->revision, hf_store_items_before(cx->store, BY_USE_KEY, &bound), 1);
}

bool producer_at(struct hf_store *s, uint64_t rank, int64_t *id, int64_t *used_ms)
{
    struct hf_item item;

    if (!hf_store_item_at(s, BY_USE_KEY, rank, &item))
        return false;
    *id = (int64_t)hf_load_u64(item.name.ptr);
    *used_ms = (int64_t)item_place(&item);
    return true;
}

/* Does nothing if the producer was used after used_ms. */
static void expire(struct hf_apply_ctx *cx, int64_t id, int64_t used_ms)
{
    struct producer p;

    if (!load(cx->store, id, &p) || p.used_ms != used_ms)
        return;
    unlist(cx, &p);
    hf_store_del(cx->store, key_of(&p));
}

/* Records a use of the producer, and stores it. */
static void touch(struct hf_apply_ctx *cx, struct producer *p, bool is_new)
{
    uint64_t n = is_new ? hf_store_items(cx->store, BY_USE_KEY) : 1;
    int64_t oldest, oldest_ms;

    if (!is_new)
        unlist(cx, p);
    else if (n >= hf_broker_limit(cx->store, HF_PRODUCERS_MAX, HF_TENANT_PRODUCERS_MAX) &&
             producer_at(cx->store, 0, &oldest, &oldest_ms))
        expire(cx, oldest, oldest_ms);
    p->used_ms = cx->now_ms;
    hf_store_stream_add(cx->store, BY_USE_KEY, cx->revision, (uint64_t)p->used_ms, id_of(p));
    save(cx, p);
    if (n == 0) /* the leader's duty may be idle */
        hf_feed_broker(cx->feed, hf_slice_str("t"));
}

/* A cluster that was restored from a backup repeats neither random ids nor indexes. The range grows with each attempt,
 * because one entry can create thousands of producers. */
static int64_t draw_id(struct hf_apply_ctx *cx, uint64_t attempt)
{
    if (!hf_stored_is_sharded(cx->store))
        return (int64_t)(hf_prng_next(&cx->prng) >> 11);
    return (int64_t)((cx->revision >> 16 << ID_RANDOM_BITS) +
                     hf_prng_below(&cx->prng, attempt * attempt << ID_RANDOM_BITS));
}

/* R312: distinguishes a producer that this shard has not received yet from one that has expired. One in 8,192 of the
 * random ids from before the first split is in that range too. */
static bool is_on_its_way(struct hf_store *s, int64_t id)
{
    return hf_stored_shard(s) != 0 &&
           ((uint64_t)id >> ID_RANDOM_BITS) - hf_common_head(s).index - 1 < ID_INDEXES_AHEAD_MAX;
}

void producer_register(struct hf_apply_ctx *cx, int64_t id)
{
    struct producer p;

    if (load(cx->store, id, &p)) /* its first batch was faster */
        return;
    p.is_whole = true;
    touch(cx, &p, true);
}

int64_t hf_producer_new(struct hf_apply_ctx *cx)
{
    struct hf_broker_event e = {.kind = HF_BROKER_EVENT_PRODUCER};
    uint64_t attempt = 0;
    struct producer p;

    do
        e.producer = draw_id(cx, ++attempt);
    while (load(cx->store, e.producer, &p));
    (void)hf_broker_event_run(cx, &e);
    return e.producer;
}

void hf_producer_fence(struct hf_apply_ctx *cx, int64_t producer, int16_t epoch)
{
    struct producer p;
    bool is_new = !load(cx->store, producer, &p);

    if (p.epoch < epoch)
        p.epoch = epoch;
    touch(cx, &p, is_new);
}

/* ---- sequences ----------------------------------------------------------------------------------- */

static struct hf_slice item_name(uint8_t bytes[4 + HF_TOPIC_NAME_MAX], const struct topic *t, uint32_t partition)
{
    hf_store_u32(bytes, partition);
    memcpy(bytes + 4, t->name, t->name_len);
    return hf_slice(bytes, 4u + t->name_len);
}

static void decode_sequences(struct hf_slice value, struct sequences *out)
{
    struct hf_reader in = hf_reader(value);
    uint16_t epoch;

    *out = (struct sequences){.topic = hf_read_u64(&in)};
    epoch = hf_read_u16(&in);
    out->epoch = (int16_t)(epoch & ~MAY_SKIP);
    out->may_skip = (epoch & MAY_SKIP) != 0;
    for (; has_more(&in) && out->n < RECENT; out->n++) {
        out->at[out->n].sequence = (int32_t)hf_read_u32(&in);
        out->at[out->n].last_delta = (int32_t)hf_read_u32(&in);
        out->at[out->n].offset = hf_payload_int64(&in);
    }
}

static bool load_sequences(struct hf_store *s, const struct producer *p, struct hf_slice name, struct sequences *out)
{
    struct hf_item item;

    *out = (struct sequences){0};
    if (!hf_store_item_get(s, key_of(p), name, &item))
        return false;
    decode_sequences(item.value, out);
    return true;
}

static void save_sequences(struct hf_apply_ctx *cx, const struct producer *p, struct hf_slice name,
                           const struct sequences *q)
{
    uint8_t value[10 + 16 * RECENT], *at = value + 10;

    hf_store_u64(value, q->topic);
    hf_store_u16(value + 8, (uint16_t)((uint16_t)q->epoch | (q->may_skip ? MAY_SKIP : 0)));
    for (uint32_t i = 0; i < q->n; i++, at += 16) {
        hf_store_u32(at, (uint32_t)q->at[i].sequence);
        hf_store_u32(at + 4, (uint32_t)q->at[i].last_delta);
        hf_store_u64(at + 8, (uint64_t)q->at[i].offset);
    }
    hf_store_item_put(cx->store, key_of(p), HF_TYPE_HASH, cx->revision,
                      &(struct hf_item){.name = name, .value = hf_slice(value, (size_t)(at - value))});
}

static bool collect_state(void *data, const struct hf_item *item)
{
    if (!hf_slice_eq(item->name, SELF)) {
        hf_buf_put(data, item->value.ptr, 8);
        hf_buf_put_slice(data, item->name);
    }
    return true;
}

/* Bounds the state of a producer that outlives many topics. At least half of its items belong to deleted ones. */
static void forget_deleted_topics(struct hf_apply_ctx *cx, struct producer *p)
{
    struct hf_buf states = {0};
    struct hf_reader in;

    hf_store_items_visit(cx->store, key_of(p), 0, UINT64_MAX, collect_state, &states);
    for (in = hf_reader(hf_buf_slice(&states)); has_more(&in);) {
        uint64_t id = hf_read_u64(&in);
        struct hf_slice name = hf_read_slice(&in);
        struct topic t;

        if (!topic_get(cx->store, hf_slice(name.ptr + 4, name.len - 4), &t) || t.id != id)
            hf_store_item_del(cx->store, key_of(p), cx->revision, name);
    }
    hf_buf_free(&states);
    p->is_whole = false;
    save(cx, p);
}

/* At the first batch after a restore. The last batches are kept, because the client may repeat one of them. */
static void allow_skips(struct hf_apply_ctx *cx, struct producer *p)
{
    struct hf_buf states = {0};
    struct sequences q;

    hf_store_items_visit(cx->store, key_of(p), 0, UINT64_MAX, collect_state, &states);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&states)); has_more(&in);) {
        struct hf_slice name;

        (void)hf_read_u64(&in);
        name = hf_read_slice(&in);
        (void)load_sequences(cx->store, p, name, &q);
        q.may_skip = true;
        save_sequences(cx, p, name, &q);
    }
    hf_buf_free(&states);
    p->is_whole = false;
    touch(cx, p, false);
}

/* q has at least one batch. */
static enum hf_kafka_error check_sequence(const struct sequences *q, const struct hf_batch *batch, int64_t *offset)
{
    const struct recent *last = &q->at[q->n - 1];
    int32_t next = hf_batch_sequence_after(hf_batch_sequence_after(last->sequence, last->last_delta), 1);
    uint32_t n_skipped = ((uint32_t)batch->base_sequence - (uint32_t)next) & INT32_MAX;

    if (batch->producer_epoch < q->epoch)
        return HF_KAFKA_INVALID_PRODUCER_EPOCH;
    if (batch->producer_epoch > q->epoch)
        return batch->base_sequence == 0 || q->may_skip ? HF_KAFKA_NONE : HF_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER;
    for (uint32_t i = 0; i < q->n; i++) {
        if (q->at[i].sequence == batch->base_sequence && q->at[i].last_delta == batch->last_offset_delta) {
            *offset = q->at[i].offset;
            return HF_KAFKA_NONE;
        }
    }
    /* Sequence numbers wrap, so the upper half of the differences stands for earlier batches. */
    return n_skipped <= (q->may_skip ? INT32_MAX / 2 : 0) ? HF_KAFKA_NONE : HF_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER;
}

enum hf_kafka_error producer_admit(struct hf_apply_ctx *cx, const struct topic *t, const struct partition *p,
                                   const struct hf_batch *batch, enum hf_kafka_error veto, int64_t *offset)
{
    uint8_t bytes[4 + HF_TOPIC_NAME_MAX];
    struct hf_slice name = item_name(bytes, t, p->index);
    enum hf_kafka_error error = HF_KAFKA_NONE;
    struct producer producer;
    struct sequences q;
    bool is_new = !load(cx->store, batch->producer_id, &producer), has_state;

    *offset = -1;
    if (is_new)
        producer.is_whole = is_on_its_way(cx->store, batch->producer_id);
    if (batch->producer_epoch < producer.epoch)
        return HF_KAFKA_INVALID_PRODUCER_EPOCH;
    if (!is_new && producer.used_ms < catalog_get(cx->store).restored_ms)
        allow_skips(cx, &producer);
    has_state = load_sequences(cx->store, &producer, name, &q);
    if (q.topic == t->id && q.n != 0)
        error = check_sequence(&q, batch, offset);
    else if (!has_state && producer.is_whole && batch->base_sequence != 0)
        error = HF_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER;
    if (*offset >= 0 || error == HF_KAFKA_INVALID_PRODUCER_EPOCH)
        return error;
    if (veto != HF_KAFKA_NONE || error != HF_KAFKA_NONE)
        return veto != HF_KAFKA_NONE ? veto : error;

    if (is_new || cx->now_ms - producer.used_ms >= USE_STEP_MS)
        touch(cx, &producer, is_new);
    if (!has_state && hf_store_items(cx->store, key_of(&producer)) > STATES_MAX(cx->store))
        forget_deleted_topics(cx, &producer);
    if (q.topic != t->id || q.epoch != batch->producer_epoch)
        q = (struct sequences){.topic = t->id, .epoch = batch->producer_epoch};
    q.may_skip = false;
    if (q.n == RECENT)
        memmove(q.at, q.at + 1, --q.n * sizeof q.at[0]);
    q.at[q.n++] = (struct recent){batch->base_sequence, batch->last_offset_delta, p->end};
    save_sequences(cx, &producer, name, &q);
    return HF_KAFKA_NONE;
}

/* ---- for _partition-producers -------------------------------------------------------------------- */

uint64_t producer_count(struct hf_store *s)
{
    return hf_store_items(s, BY_USE_KEY);
}

static struct producer_state state_of(const struct producer *p, uint32_t partition, const struct sequences *q)
{
    struct producer_state state = {(int64_t)hf_load_u64(p->key + 1), p->used_ms, q->topic, partition, -1, q->epoch};

    if (q->n != 0)
        state.sequence = hf_batch_sequence_after(q->at[q->n - 1].sequence, q->at[q->n - 1].last_delta);
    return state;
}

struct producer_state producer_state_in(struct hf_store *s, int64_t id, const struct topic *t, uint32_t partition)
{
    uint8_t name[4 + HF_TOPIC_NAME_MAX];
    struct producer p;
    struct sequences q;

    (void)load(s, id, &p);
    (void)load_sequences(s, &p, item_name(name, t, partition), &q);
    return state_of(&p, partition, &q);
}

struct listing {
    struct producer producer;
    struct hf_buf *to;
};

static bool list_state(void *data, const struct hf_item *item)
{
    const struct listing *l = data;
    struct producer_state state;
    struct sequences q;

    if (hf_slice_eq(item->name, SELF))
        return true;
    decode_sequences(item->value, &q);
    state = state_of(&l->producer, hf_load_u32(item->name.ptr), &q);
    hf_buf_put(l->to, &state, sizeof state);
    return true;
}

void producer_list_states(struct hf_store *s, int64_t id, struct hf_buf *to)
{
    struct listing l = {.to = to};

    if (load(s, id, &l.producer))
        hf_store_items_visit(s, key_of(&l.producer), 0, UINT64_MAX, list_state, &l);
}

/* ---- commands ------------------------------------------------------------------------------------ */

TOPIC_APPLY(topic_apply_producer_init)
{
    unsigned before = hf_broker_enter_to_write(cx);

    (void)in;
    hf_reply_int(out, hf_producer_new(cx));
    hf_store_select(cx->store, before);
}

TOPIC_APPLY(topic_apply_producer_expire)
{
    unsigned before = hf_broker_enter_to_write(cx);

    while (has_more(in)) {
        int64_t id = hf_payload_int64(in);

        expire(cx, id, hf_payload_int64(in));
    }
    hf_reply_ok(out);
    hf_store_select(cx->store, before);
}
