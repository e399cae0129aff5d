/* state.c: the rows of transactional ids, and their transitions. */
#include "transaction/state.h"

#include "base/assert.h"
#include "command/feed.h"
#include "group/group.h"
#include "store/items.h"
#include "topic/realm.h"
#include "topic/topic.h"

#define KEY_ROW     "xr"
#define KEY_MEMBERS "xm"

#define MEMBER_PARTITION 'p'
#define MEMBER_GROUP     'g'

/* Room for a key, or for the name of a member. */
struct name {
    uint8_t bytes[2 + HF_TRANSACTIONAL_ID_BYTES_MAX];
};
static_assert(HF_GROUP_NAME_MAX < sizeof(struct name), "a group's name fits");

static struct hf_slice key_of(struct name *room, const char *prefix, struct hf_slice id)
{
    HF_ASSERT(id.len > 0 && id.len <= HF_TRANSACTIONAL_ID_BYTES_MAX);
    memcpy(room->bytes, prefix, 2);
    memcpy(room->bytes + 2, id.ptr, id.len);
    return hf_slice(room->bytes, 2 + id.len);
}

static struct hf_slice partition_member(struct name *room, uint64_t topic, uint32_t partition)
{
    room->bytes[0] = MEMBER_PARTITION;
    hf_store_u64(room->bytes + 1, topic);
    hf_store_u32(room->bytes + 9, partition);
    return hf_slice(room->bytes, 13);
}

static struct hf_slice group_member(struct name *room, struct hf_slice group)
{
    HF_ASSERT(group.len > 0 && group.len <= HF_GROUP_NAME_MAX);
    room->bytes[0] = MEMBER_GROUP;
    memcpy(room->bytes + 1, group.ptr, group.len);
    return hf_slice(room->bytes, 1 + group.len);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

bool hf_transaction_load(struct hf_store *s, struct hf_slice id, struct hf_transaction *t)
{
    struct hf_reader in;
    struct hf_row row;
    struct name key;

    *t = (struct hf_transaction){.id = id};
    if (id.len == 0 || id.len > HF_TRANSACTIONAL_ID_BYTES_MAX || !hf_store_get(s, key_of(&key, KEY_ROW, id), &row))
        return false;
    in = hf_reader(row.value);
    t->state = (enum hf_transaction_state)hf_read_u8(&in);
    t->current.producer = (int64_t)hf_read_u64(&in);
    t->current.epoch = (int16_t)hf_read_u16(&in);
    t->previous.producer = (int64_t)hf_read_u64(&in);
    t->previous.epoch = (int16_t)hf_read_u16(&in);
    t->timeout_ms = hf_read_u32(&in);
    t->n_groups = hf_read_u32(&in);
    t->end_floor = hf_read_u64(&in);
    t->offsets_floor = hf_read_u64(&in);
    t->shards = hf_reader_left(&in) != 0 ? hf_read_u64(&in) : 0;
    t->offsets_bytes = hf_reader_left(&in) != 0 ? hf_read_u64(&in) : 0;
    return true;
}

void hf_transaction_save(struct hf_apply_ctx *cx, const struct hf_transaction *t)
{
    struct hf_buf value = {0};
    struct name key;

    hf_buf_put_u8(&value, (uint8_t)t->state);
    hf_buf_put_u64(&value, (uint64_t)t->current.producer);
    hf_buf_put_u16(&value, (uint16_t)t->current.epoch);
    hf_buf_put_u64(&value, (uint64_t)t->previous.producer);
    hf_buf_put_u16(&value, (uint16_t)t->previous.epoch);
    hf_buf_put_u32(&value, t->timeout_ms);
    hf_buf_put_u32(&value, t->n_groups);
    hf_buf_put_u64(&value, t->end_floor);
    hf_buf_put_u64(&value, t->offsets_floor);
    if (t->shards != 0 || t->offsets_bytes != 0)
        hf_buf_put_u64(&value, t->shards);
    if (t->offsets_bytes != 0)
        hf_buf_put_u64(&value, t->offsets_bytes);
    hf_store_put(cx->store, key_of(&key, KEY_ROW, t->id),
                 &(struct hf_row){.type = HF_TYPE_STRING, .version = cx->revision, .value = hf_buf_slice(&value)});
    hf_buf_free(&value);
}

/* Also moves the id to the sorted set of that state, with a new deadline. */
static void set_state(struct hf_apply_ctx *cx, struct hf_transaction *t, enum hf_transaction_state state)
{
    bool is_open = state == HF_TRANSACTION_OPEN;
    struct hf_slice to = is_open ? HF_TRANSACTIONS_OPEN : HF_TRANSACTIONS_IDLE;
    int64_t deadline_ms = cx->now_ms + (is_open ? t->timeout_ms : HF_TRANSACTIONAL_ID_IDLE_MS_MAX);

    t->state = state;
    hf_store_item_del(cx->store, is_open ? HF_TRANSACTIONS_IDLE : HF_TRANSACTIONS_OPEN, cx->revision, t->id);
    hf_store_score_put(cx->store, to, cx->revision, t->id, (double)deadline_ms);
    hf_feed_broker(cx->feed, to);
}

static void delete_idle(struct hf_apply_ctx *cx, struct hf_slice id)
{
    struct name room;
    struct hf_slice key = key_of(&room, KEY_ROW, id);

    /* The id may point into the store, so only its copy is used. */
    id = hf_slice(key.ptr + 2, key.len - 2);
    hf_transaction_forget_commits(cx, id);
    hf_store_item_del(cx->store, HF_TRANSACTIONS_IDLE, cx->revision, id);
    hf_store_del(cx->store, key);
}

bool hf_transaction_make_room(struct hf_apply_ctx *cx)
{
    uint64_t n = hf_store_items(cx->store, HF_TRANSACTIONS_OPEN) + hf_store_items(cx->store, HF_TRANSACTIONS_IDLE);
    struct hf_item oldest;

    if (n < hf_broker_limit(cx->store, HF_TRANSACTIONAL_IDS_MAX, HF_TENANT_TRANSACTIONAL_IDS_MAX))
        return true;
    if (!hf_store_item_at(cx->store, HF_TRANSACTIONS_IDLE, 0, &oldest))
        return false;
    delete_idle(cx, oldest.name);
    return true;
}

/* ---- partitions and groups ----------------------------------------------------------------------- */

static bool run_event(struct hf_apply_ctx *cx, const struct hf_transaction *t, enum hf_broker_event_kind kind,
                      uint64_t topic, uint32_t partition)
{
    return hf_broker_event_run(
        cx, &(struct hf_broker_event){kind, t->current.producer, t->current.epoch, topic, partition});
}

static bool add_member(struct hf_apply_ctx *cx, struct hf_transaction *t, struct hf_slice member)
{
    struct name key;

    if (t->state != HF_TRANSACTION_OPEN)
        set_state(cx, t, HF_TRANSACTION_OPEN);
    return hf_store_item_put(cx->store, key_of(&key, KEY_MEMBERS, t->id), HF_TYPE_SET, cx->revision,
                             &(struct hf_item){.name = member});
}

static bool has_member(struct hf_store *s, const struct hf_transaction *t, struct hf_slice member)
{
    struct hf_item item;
    struct name key;

    return hf_store_item_get(s, key_of(&key, KEY_MEMBERS, t->id), member, &item);
}

void hf_transaction_add_partition(struct hf_apply_ctx *cx, struct hf_transaction *t, uint64_t topic, uint32_t partition)
{
    struct name member;

    if (add_member(cx, t, partition_member(&member, topic, partition)))
        (void)run_event(cx, t, HF_BROKER_EVENT_ENLIST, topic, partition);
}

void hf_transaction_add_group(struct hf_apply_ctx *cx, struct hf_transaction *t, struct hf_slice group)
{
    struct name member;

    if (add_member(cx, t, group_member(&member, group)))
        t->n_groups++;
}

bool hf_transaction_has_partition(struct hf_store *s, const struct hf_transaction *t, uint64_t topic,
                                  uint32_t partition)
{
    struct name member;

    return has_member(s, t, partition_member(&member, topic, partition));
}

bool hf_transaction_has_group(struct hf_store *s, const struct hf_transaction *t, struct hf_slice group)
{
    struct name member;

    return group.len > 0 && group.len <= HF_GROUP_NAME_MAX && has_member(s, t, group_member(&member, group));
}

static bool find_tagged_group(void *data, const struct hf_item *item)
{
    if (item->name.ptr[0] == MEMBER_GROUP && hf_group_slot(hf_slice(item->name.ptr + 1, item->name.len - 1)) != 0)
        *(bool *)data = true;
    return true;
}

bool hf_transaction_has_tagged_group(struct hf_store *s, const struct hf_transaction *t)
{
    bool is_found = false;
    struct name key;

    if (t->n_groups != 0)
        hf_store_items_visit(s, key_of(&key, KEY_MEMBERS, t->id), 0, UINT64_MAX, find_tagged_group, &is_found);
    return is_found;
}

uint64_t hf_transaction_partitions(struct hf_store *s, const struct hf_transaction *t)
{
    struct name key;

    return hf_store_items(s, key_of(&key, KEY_MEMBERS, t->id)) - t->n_groups;
}

static bool list_partition(void *data, const struct hf_item *item)
{
    if (item->name.ptr[0] == MEMBER_PARTITION) {
        struct hf_transaction_partition p = {hf_load_u64(item->name.ptr + 1), hf_load_u32(item->name.ptr + 9)};

        hf_buf_put(data, &p, sizeof p);
    }
    return true;
}

void hf_transaction_list_partitions(struct hf_store *s, const struct hf_transaction *t, struct hf_buf *to)
{
    struct name key;

    hf_store_items_visit(s, key_of(&key, KEY_MEMBERS, t->id), 0, UINT64_MAX, list_partition, to);
}

/* ---- ending -------------------------------------------------------------------------------------- */

static bool copy_member(void *data, const struct hf_item *item)
{
    hf_buf_put_slice(data, item->name);
    return true;
}

/* Returns true if the end is an event for other shards. */
static bool end_member(struct hf_apply_ctx *cx, struct hf_transaction *t, struct hf_slice member, bool is_commit)
{
    struct hf_slice name = hf_slice(member.ptr + 1, member.len - 1);
    uint32_t partition;
    uint64_t topic;

    if (member.ptr[0] == MEMBER_GROUP) {
        hf_group_end_pending(cx, name, t->current.producer, is_commit);
        return false;
    }
    topic = hf_load_u64(name.ptr);
    partition = hf_load_u32(name.ptr + 8);
    t->shards |= hf_partition_shard_bit(cx->store, topic, partition);
    return run_event(cx, t, is_commit ? HF_BROKER_EVENT_COMMIT : HF_BROKER_EVENT_ABORT, topic, partition);
}

/* end_floor is constant while a transaction is open, and rises when it ends. */
struct hf_broker_event hf_transaction_decision(const struct hf_transaction *t)
{
    return (struct hf_broker_event){HF_BROKER_EVENT_DECISION, t->current.producer, t->current.epoch, t->end_floor, 0};
}

void hf_transaction_end(struct hf_apply_ctx *cx, struct hf_transaction *t, bool is_commit)
{
    struct hf_buf members = {0};
    struct name room;
    struct hf_slice key = key_of(&room, KEY_MEMBERS, t->id);
    struct hf_broker_event decision = hf_transaction_decision(t);
    bool is_common = false;

    t->shards = 0;
    hf_store_items_visit(cx->store, key, 0, UINT64_MAX, copy_member, &members);
    hf_store_del(cx->store, key);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&members)); hf_reader_left(&in) > 0;)
        is_common |= end_member(cx, t, hf_read_slice(&in), is_commit);
    hf_buf_free(&members);
    if (is_common && is_commit)
        (void)hf_broker_event_run(cx, &decision);
    /* The client may have given up on offsets that are still on their way. */
    if (!is_commit && t->n_groups > 0)
        t->offsets_floor = cx->revision;
    t->n_groups = 0;
    t->offsets_bytes = 0;
    set_state(cx, t, is_commit ? HF_TRANSACTION_COMMITTED : HF_TRANSACTION_ABORTED);
}

void hf_transaction_next_epoch(struct hf_apply_ctx *cx, struct hf_transaction *t, bool is_new)
{
    if (!is_new) {
        hf_transaction_forget_commits(cx, t->id);
        t->current.epoch++;
        (void)run_event(cx, t, HF_BROKER_EVENT_FENCE, 0, 0);
    }
    t->shards = 0;
    if (t->state == HF_TRANSACTION_OPEN)
        hf_transaction_end(cx, t, false);
    /* The highest epoch only fences the last holder of a producer id. */
    if (is_new || t->current.epoch == INT16_MAX)
        t->current = (struct hf_producer_epoch){hf_producer_new(cx), 0};
    t->previous = (struct hf_producer_epoch){-1, -1};
    t->end_floor = t->offsets_floor = 0;
    set_state(cx, t, HF_TRANSACTION_NONE);
}

void hf_transaction_time_out(struct hf_apply_ctx *cx, struct hf_transaction *t)
{
    struct hf_producer_epoch late = t->current;

    hf_transaction_next_epoch(cx, t, false);
    t->previous = late;
    hf_transaction_save(cx, t);
}

bool hf_transaction_expire(struct hf_apply_ctx *cx, struct hf_slice id)
{
    struct hf_transaction t;
    struct hf_item deadline;
    bool is_open;

    if (!hf_transaction_load(cx->store, id, &t))
        return false;
    is_open = t.state == HF_TRANSACTION_OPEN;
    if (!hf_store_item_get(cx->store, is_open ? HF_TRANSACTIONS_OPEN : HF_TRANSACTIONS_IDLE, id, &deadline) ||
        (int64_t)hf_item_score(&deadline) > cx->now_ms)
        return false;
    if (is_open)
        hf_transaction_time_out(cx, &t);
    else
        delete_idle(cx, id);
    return true;
}

void hf_transaction_forget(struct hf_apply_ctx *cx, struct hf_transaction *t)
{
    if (t->state == HF_TRANSACTION_OPEN)
        hf_transaction_end(cx, t, false);
    delete_idle(cx, t->id);
}

void hf_transaction_forget_all(struct hf_apply_ctx *cx)
{
    struct hf_buf ids = {0};
    struct hf_transaction t;

    hf_store_items_walk(cx->store, HF_TRANSACTIONS_OPEN, 0, UINT64_MAX, false, copy_member, &ids);
    hf_store_items_walk(cx->store, HF_TRANSACTIONS_IDLE, 0, UINT64_MAX, false, copy_member, &ids);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&ids)); hf_reader_left(&in) > 0;) {
        (void)hf_transaction_load(cx->store, hf_read_slice(&in), &t);
        hf_transaction_forget(cx, &t);
    }
    hf_buf_free(&ids);
}
