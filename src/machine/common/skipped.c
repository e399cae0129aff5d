/* skipped.c: shard 0 trims the log without a shard that lacks too much of it, and later sends that shard an image. The
 * image needs the events that the shard has missed, so shard 0 keeps a summary of them (R473, R474).
 *
 * A summary is the hash "Ls" with a u8 shard, in HF_DATABASE_BROKER. Its items are:
 *
 *   "*"                                      u64 position after which it is complete
 *   u64 producer, u64 topic, u32 partition   their events, as in a history. Those of the producer itself have topic 0
 */
#include "common/internal.h"

#include "command/stored_map.h"
#include "store/items.h"
#include "topic/events.h"
#include "topic/topic.h"

#define FROM         hf_slice("*", 1)
#define KEY(shard)   hf_slice((uint8_t[]){'L', 's', (uint8_t)(shard)}, 3)
#define NAME_BYTES   20u
#define RECORD_BYTES (12u + HF_BROKER_EVENT_BYTES)

/* These limit the work of one command. */
#define STEP_CHANGES_MAX 4096u
#define STEP_BYTES_MAX   (1u << 20)
/* With this many items, a summary omits further producers, which the shard then treats as expired. */
#define PRODUCERS_MAX 100000u
/* At these limits, the log waits for the shard again, because no outcome may be lost. */
#define ITEMS_MAX      1000000u
#define ITEM_BYTES_MAX (64u << 10)

static void put_item(struct hf_store *s, uint32_t shard, struct hf_slice name, struct hf_slice value)
{
    hf_store_item_put(s, KEY(shard), HF_TYPE_HASH, 1, &(struct hf_item){.name = name, .value = value});
}

void common_set_skipped(struct hf_store *s, struct hf_common_head *head, uint64_t shards)
{
    unsigned before = hf_broker_enter(s);
    uint8_t from[8];

    hf_store_u64(from, head->confirmed);
    for (uint32_t shard = 0; shard < HF_SHARDS_MAX; shard++) {
        if ((head->skipped & ~shards) >> shard & 1)
            (void)hf_store_del(s, KEY(shard));
        else if ((shards & ~head->skipped) >> shard & 1)
            put_item(s, shard, FROM, hf_slice(from, sizeof from));
    }
    if ((head->skipped & shards) == 0)
        head->skipped_from = head->confirmed;
    head->skipped = shards;
    hf_store_select(s, before);
}

/* ---- keeping events ------------------------------------------------------------------------------ */

static bool is_of_producer(const struct hf_broker_event *e)
{
    return e->kind == HF_BROKER_EVENT_PRODUCER || e->kind == HF_BROKER_EVENT_FENCE;
}

static bool is_needed(struct hf_store *s, uint32_t shard, const struct hf_broker_event *e)
{
    if (is_of_producer(e))
        return hf_store_items(s, KEY(shard)) < PRODUCERS_MAX;
    return e->kind != HF_BROKER_EVENT_DECISION && hf_partition_is_in(s, e->topic, e->partition, shard);
}

static void drop_last(struct hf_buf *records, enum hf_broker_event_kind kind)
{
    if (records->len != 0 && records->data[records->len - HF_BROKER_EVENT_BYTES] == kind)
        records->len -= RECORD_BYTES;
}

/* An image is applied at once, so a transaction that it both begins and ends has no records. Whatever the position of
 * the shard is, the first outcome after it remains the same. Returns false if there is no room. */
static bool keep(struct hf_store *s, uint32_t shard, uint64_t position, const struct hf_broker_event *e, bool stores)
{
    uint8_t name[NAME_BYTES], event[HF_BROKER_EVENT_BYTES];
    struct hf_buf records = {0};
    struct hf_item item;

    hf_store_u64(name, (uint64_t)e->producer);
    hf_store_u64(name + 8, e->topic);
    hf_store_u32(name + 16, e->partition);
    if (!hf_store_item_get(s, KEY(shard), hf_slice(name, sizeof name), &item))
        item.value = hf_slice_str("");
    if (!stores)
        return item.value.len < ITEM_BYTES_MAX && hf_store_items(s, KEY(shard)) < ITEMS_MAX;
    hf_buf_put(&records, item.value.ptr, item.value.len);
    drop_last(&records, HF_BROKER_EVENT_ENLIST);
    drop_last(&records, e->kind);
    hf_broker_event_encode(e, event);
    common_history_add(&records, position, hf_slice(event, sizeof event));
    put_item(s, shard, hf_slice(name, sizeof name), hf_buf_slice(&records));
    hf_buf_free(&records);
    return true;
}

static bool keep_all(struct hf_store *s, uint64_t shards, uint64_t position, struct hf_slice events, bool stores)
{
    struct hf_broker_event e;

    for (struct hf_reader in = hf_reader(events); hf_broker_event_next(&in, &e);)
        for (uint32_t shard = 0; shard < HF_SHARDS_MAX; shard++)
            if ((shards >> shard & 1) && is_needed(s, shard, &e) && !keep(s, shard, position, &e, stores))
                return false;
    return true;
}

uint64_t common_keep_skipped(struct hf_store *s, const struct hf_common_head *head, uint64_t position)
{
    unsigned before = hf_broker_enter(s);
    uint64_t at = head->confirmed, bytes = 0;
    struct hf_buf copy = {0};
    struct common_stored stored;

    for (; at < position && at - head->confirmed < STEP_CHANGES_MAX && bytes < STEP_BYTES_MAX &&
           common_find(s, head, at + 1, &stored);
         at++) {
        struct hf_slice events = common_events_of(stored.change);

        bytes += stored.change.len;
        copy.len = 0;
        hf_buf_put(&copy, events.ptr, events.len);
        if (!keep_all(s, head->skipped, at + 1, hf_buf_slice(&copy), false))
            break;
        (void)keep_all(s, head->skipped, at + 1, hf_buf_slice(&copy), true);
    }
    hf_buf_free(&copy);
    hf_store_select(s, before);
    return at;
}

/* ---- the history --------------------------------------------------------------------------------- */

/* The events of different items are independent, so their order does not matter. */
static bool add_item(void *data, const struct hf_item *item)
{
    struct hf_buf *history = data;

    if (hf_slice_eq(item->name, FROM))
        hf_store_u64(history->data, hf_load_u64(item->value.ptr));
    else
        hf_buf_put(history, item->value.ptr, item->value.len);
    return true;
}

void common_skipped_history(struct hf_store *s, uint32_t shard, struct hf_buf *history)
{
    unsigned before = hf_broker_enter(s);
    uint64_t confirmed = hf_common_head(s).confirmed;

    hf_buf_put_u64(history, confirmed);
    hf_store_items_visit(s, KEY(shard), 0, UINT64_MAX, add_item, history);
    hf_store_select(s, before);
    common_history_add_log(s, confirmed, history);
    common_history_add_second(s, history);
}
