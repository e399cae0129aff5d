/* events.c: see events.h. */
#include "topic/events.h"

#include "command/stored_map.h"
#include "store/realms.h"
#include "store/watch.h"
#include "topic/state.h"

static_assert(HF_SHARDS_MAX <= 64, "a bit for each shard");

void hf_broker_event_encode(const struct hf_broker_event *e, uint8_t out[HF_BROKER_EVENT_BYTES])
{
    out[0] = (uint8_t)e->kind;
    hf_store_u64(out + 1, (uint64_t)e->producer);
    hf_store_u16(out + 9, (uint16_t)e->epoch);
    hf_store_u64(out + 11, e->topic);
    hf_store_u32(out + 19, e->partition);
}

bool hf_broker_event_next(struct hf_reader *in, struct hf_broker_event *out)
{
    uint8_t kind;

    if (in->failed || hf_reader_left(in) == 0)
        return false;
    kind = hf_read_u8(in);
    out->producer = hf_payload_int64(in);
    out->epoch = (int16_t)hf_read_u16(in);
    out->topic = hf_read_u64(in);
    out->partition = hf_read_u32(in);
    if (kind == 0 || kind >= HF_BROKER_EVENT_KINDS || out->producer < 0 || out->epoch < 0)
        in->failed = true;
    else
        out->kind = (enum hf_broker_event_kind)kind;
    return !in->failed;
}

bool hf_broker_events_are_valid(struct hf_slice events)
{
    struct hf_reader in = hf_reader(events);
    struct hf_broker_event e;

    while (hf_broker_event_next(&in, &e))
        continue;
    return !in.failed;
}

/* R310: both sides of a pending split apply it, because either may become the owner. Returns false if no other shard
 * needs it. */
static bool run_in_partition(struct hf_apply_ctx *cx, const struct hf_broker_event *e)
{
    enum hf_ownership ownership = hf_partition_ownership(cx->store, e->topic, e->partition);

    /* A partition in a transaction counts as used, so its topic can no longer get a new tag (R476). */
    if (e->kind == HF_BROKER_EVENT_ENLIST && hold_has_topic(cx->store, e->topic) && hf_stored_shard(cx->store) == 0)
        hold_end(cx);
    if (ownership == HF_FOREIGN)
        return true;
    if (e->kind == HF_BROKER_EVENT_ENLIST)
        (void)hf_partition_enlist(cx, e->topic, e->partition, e->producer, e->epoch);
    else
        hf_partition_end(cx, e->topic, e->partition, e->producer, e->epoch, e->kind == HF_BROKER_EVENT_COMMIT);
    return ownership == HF_WAITING;
}

bool hf_broker_event_run(struct hf_apply_ctx *cx, const struct hf_broker_event *e)
{
    unsigned before = hf_broker_enter(cx->store);
    uint8_t bytes[HF_BROKER_EVENT_BYTES];
    bool is_common = true;

    if (e->kind == HF_BROKER_EVENT_PRODUCER)
        producer_register(cx, e->producer);
    else if (e->kind == HF_BROKER_EVENT_FENCE)
        hf_producer_fence(cx, e->producer, e->epoch);
    else if (e->kind == HF_BROKER_EVENT_ABORT_ALL)
        transaction_abort_all(cx);
    else if (e->kind != HF_BROKER_EVENT_DECISION)
        is_common = run_in_partition(cx, e);
    hf_store_select(cx->store, before);
    /* Other shards would apply a realm's event to the root's topic with the same id (R625). */
    is_common = is_common && hf_store_entered(cx->store) == 0;
    if (is_common) {
        hf_broker_event_encode(e, bytes);
        hf_store_report_event(cx->store, hf_slice(bytes, sizeof bytes));
    }
    return is_common;
}

void hf_broker_events_run(struct hf_apply_ctx *cx, struct hf_slice events)
{
    struct hf_broker_event e;

    for (struct hf_reader in = hf_reader(events); hf_broker_event_next(&in, &e);)
        (void)hf_broker_event_run(cx, &e);
}

/* Returns false if the topic was deleted, or the cluster is not sharded. */
static bool find_slot(struct hf_store *s, uint64_t topic, uint32_t partition, uint32_t *slot, struct hf_slice *map)
{
    struct hf_placement placement;
    unsigned before;
    struct topic t;
    bool exists;

    if (!hf_stored_is_sharded(s))
        return false;
    before = hf_broker_enter(s);
    exists = topic_get_by_id(s, topic, &t);
    hf_store_select(s, before);
    if (!exists)
        return false;
    placement = topic_placement(&t);
    *slot = hf_placement_slot(&placement, partition);
    return hf_store_setting_get(s, hf_slice_str(HF_SETTING_MAP), map);
}

uint64_t hf_partition_shard_bit(struct hf_store *s, uint64_t topic, uint32_t partition)
{
    struct hf_slice map;
    uint32_t slot;

    return find_slot(s, topic, partition, &slot, &map) ? UINT64_C(1) << hf_map_decode_owner(map, slot) : 0;
}

bool hf_partition_is_in(struct hf_store *s, uint64_t topic, uint32_t partition, uint32_t shard)
{
    struct hf_slice map;
    uint32_t slot;

    return find_slot(s, topic, partition, &slot, &map) && hf_map_decode_ownership(map, shard, slot) != HF_FOREIGN;
}
