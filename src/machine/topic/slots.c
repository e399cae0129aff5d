/* slots.c: the slots of the commands for partitions (command/placed.h), and the reads by which a node learns the
 * definitions of topics and the offsets in other shards.
 *
 *   _topic-places topic*   [last id, [[id, slot, partitions, is-tagged]*]]        id 0 = no such topic
 *   _partitions topic*     [[topic, id, partitions, [[partition, first, stable, end, bytes, gaps]*]]*]
 *       Without names it has all topics. It omits absent topics and the partitions that the shard does not serve.
 *       `gaps` has the i64 first and the i64 end offset of each gap (fence.h). */
#include "topic/slots.h"

#include "topic/handlers.h"
#include "topic/place.h"

static struct hf_placement placement_of(const struct hf_definition *d)
{
    return (struct hf_placement){.slot = d->slot, .is_tagged = d->is_tagged, .n_partitions = d->n_partitions};
}

struct hf_definition topic_definition(const struct topic *t)
{
    struct hf_placement p = topic_placement(t);

    return (struct hf_definition){t->id, p.slot, p.n_partitions, p.is_tagged};
}

struct hf_definition hf_topic_definition(struct hf_store *s, struct hf_slice name)
{
    unsigned before = hf_broker_enter(s);
    struct hf_definition d = {0};
    struct topic t;

    if (topic_get(s, name, &t))
        d = topic_definition(&t);
    hf_store_select(s, before);
    return d;
}

int32_t hf_partition_slot(const struct hf_definition *topic, int64_t partition)
{
    struct hf_placement p = placement_of(topic);

    if (partition >= 0 && partition < topic->n_partitions)
        return (int32_t)hf_placement_slot(&p, (uint32_t)partition);
    return topic->is_tagged ? (int32_t)topic->slot : HF_SLOT_NONE;
}

int32_t hf_whole_topic_slot(const struct hf_definition *topic)
{
    return topic->is_tagged || topic->n_partitions == 1 ? hf_partition_slot(topic, 0) : HF_SLOT_ALL;
}

/* Reversing bits is its own inverse, so the formula for a slot also yields the partition. */
int64_t topic_partition_in(const struct hf_definition *topic, uint32_t slot)
{
    struct hf_placement origin = {.n_partitions = HF_KEY_SLOTS};
    uint32_t partition = hf_placement_slot(&origin, (slot - topic->slot) % HF_KEY_SLOTS);

    return partition < topic->n_partitions ? (int64_t)partition : -1;
}

static int32_t slot_of_word(const struct hf_args *args, uint32_t at, const struct hf_definition *topic)
{
    int64_t partition;

    return hf_partition_slot(topic, hf_arg_int64(args, at, &partition) ? partition : -1);
}

static int32_t slot_of_produce(const struct hf_args *args, const struct hf_definition *topic, struct hf_choice choice)
{
    struct hf_slice key = {0};
    int64_t partition = -1;
    bool has_key = false;

    if (hf_whole_topic_slot(topic) >= 0)
        return hf_whole_topic_slot(topic);
    if (!topic_parse_destination(args, &partition, &has_key, &key))
        return HF_SLOT_NONE;
    if (partition >= 0 || has_key)
        return hf_partition_slot(topic, partition >= 0 ? partition : hf_partition_of_key(key, topic->n_partitions));
    if (choice.slot >= 0)
        return topic_partition_in(topic, (uint32_t)choice.slot) >= 0 ? choice.slot : HF_SLOT_SEVERAL;
    return choice.seed != 0 ? hf_partition_slot(topic, (int64_t)(choice.seed % topic->n_partitions)) : HF_SLOT_NONE;
}

static int32_t slot_of_fetch(const struct hf_args *args, const struct hf_definition *topic, struct hf_choice choice)
{
    struct hf_fetch_words words;
    int32_t slot = HF_SLOT_NONE;

    (void)choice;
    if (hf_fetch_parse(args, &words) != NULL)
        return HF_SLOT_NONE;
    for (uint32_t i = 0; i < words.n_partitions; i++)
        slot = hf_slot_join(slot, slot_of_word(args, 2 + 2 * i, topic));
    return slot;
}

static int32_t slot_of_partition(const struct hf_args *args, const struct hf_definition *topic, struct hf_choice choice)
{
    (void)choice;
    return slot_of_word(args, 3, topic);
}

static int32_t slot_of_topic(const struct hf_args *args, const struct hf_definition *topic, struct hf_choice choice)
{
    (void)args;
    (void)choice;
    return hf_whole_topic_slot(topic);
}

const struct hf_placing topic_placing_produce = {1, slot_of_produce, hf_topic_definition};
const struct hf_placing topic_placing_fetch = {1, slot_of_fetch, hf_topic_definition};
const struct hf_placing topic_placing_partition = {2, slot_of_partition, hf_topic_definition};
const struct hf_placing topic_placing_whole = {2, slot_of_topic, hf_topic_definition};

TOPIC_READ(topic_read_places)
{
    unsigned before = hf_broker_enter(cx->store);

    hf_reply_array(out, 2);
    hf_reply_int(out, (int64_t)catalog_get(cx->store).last_id);
    hf_reply_array(out, args->n - 1);
    for (uint32_t i = 1; i < args->n; i++) {
        struct hf_definition d = hf_topic_definition(cx->store, args->at[i]);

        hf_reply_array(out, 4);
        hf_reply_int(out, (int64_t)d.id);
        hf_reply_int(out, d.slot);
        hf_reply_int(out, d.n_partitions);
        hf_reply_int(out, d.is_tagged);
    }
    hf_store_select(cx->store, before);
}

static void reply_partitions(struct hf_store *s, const struct topic *t, struct hf_reply *out)
{
    struct hf_buf gaps = {0};
    uint32_t n = 0;
    size_t mark;

    hf_reply_array(out, 4);
    hf_reply_bulk(out, topic_name(t));
    hf_reply_int(out, (int64_t)t->id);
    hf_reply_int(out, t->n_partitions);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint32_t i = 0; i < t->n_partitions; i++) {
        struct partition p;

        if (!partition_get_owned(s, t, i, &p))
            continue;
        fence_list_gaps(s, &p, &gaps);
        hf_reply_array(out, 6);
        hf_reply_int(out, i);
        hf_reply_int(out, p.first);
        hf_reply_int(out, partition_stable(&p));
        hf_reply_int(out, p.end);
        hf_reply_int(out, p.bytes);
        hf_reply_bulk(out, hf_buf_slice(&gaps));
        n++;
    }
    hf_reply_end(out, mark, n);
    hf_buf_free(&gaps);
}

TOPIC_READ(topic_read_ranges)
{
    unsigned before = hf_broker_enter(cx->store);
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    struct topic t = {0};
    uint32_t n = 0;

    for (uint32_t i = 1; args->n == 1 ? topic_next(cx->store, t.id + 1, &t) : i < args->n; i++) {
        if (args->n == 1 || topic_get(cx->store, args->at[i], &t)) {
            reply_partitions(cx->store, &t, out);
            n++;
        }
    }
    hf_reply_end(out, mark, n);
    hf_store_select(cx->store, before);
}

uint64_t hf_partition_sizes(struct hf_store *s, uint64_t cursor, void (*cb)(void *data, uint32_t slot, uint64_t bytes),
                            void *data)
{
    enum { STEP_PARTITIONS = 1000 };
    unsigned before = hf_broker_enter(s);
    struct partition p;
    struct topic t;
    uint32_t n = 0;

    for (; n < STEP_PARTITIONS && cursor < INT64_MAX && topic_next(s, cursor, &t); cursor = t.id + 1) {
        struct hf_definition d = topic_definition(&t);

        for (uint32_t i = 0; i < t.n_partitions; i++, n++)
            if (partition_get_owned(s, &t, i, &p))
                cb(data, (uint32_t)hf_partition_slot(&d, i), (uint64_t)p.bytes);
    }
    hf_store_select(s, before);
    return n < STEP_PARTITIONS ? 0 : cursor;
}
