/* offsets.c: committed offsets, and those that are pending in transactions.
 *
 * An item's name is the topic's name, a zero byte and the partition in big-endian order, so that names sort by topic
 * and partition. Its value is u64 topic id, i64 offset, u32 leader epoch, u64 revision, i64 log time, and the metadata.
 * The id keeps an offset from applying to a later topic of the same name. */
#include "group/handlers.h"

#include "base/mem.h"
#include "command/args.h"
#include "group/rebalance.h"
#include "store/meter.h"
#include "store/size.h"
#include "store/steps.h"
#include "topic/fence.h"
#include "topic/realm.h"
#include "topic/topic.h"

#define NAME_SUFFIX_BYTES 5u
#define LOADED_AT_ONCE    256u  /* offsets, in a search for those of deleted topics */
#define PRUNED_MAX        2048u /* of those, in one command */
#define FIXED_BYTES       36u   /* of a value, before the metadata */

static struct hf_slice item_name(struct hf_slice topic, int32_t partition, struct group_text *name)
{
    group_text_set(name, topic);
    name->bytes[name->len++] = 0;
    for (int shift = 24; shift >= 0; shift -= 8)
        name->bytes[name->len++] = (uint8_t)((uint32_t)partition >> shift);
    return group_text(name);
}

static struct hf_slice pending_key(const struct group *g, int64_t producer_id, struct group_text *key)
{
    struct hf_slice plain = group_key(g, "cp", key);

    memmove(key->bytes + 10, key->bytes + 2, plain.len - 2);
    hf_store_u64(key->bytes + 2, (uint64_t)producer_id);
    key->len += 8;
    return group_text(key);
}

static struct group_commit decode(struct hf_slice name, struct hf_slice value)
{
    struct group_commit c = {.at.topic = hf_slice(name.ptr, name.len - NAME_SUFFIX_BYTES)};
    struct hf_reader in = hf_reader(value);

    c.at.partition = (int32_t)__builtin_bswap32(hf_load_u32(name.ptr + name.len - 4));
    c.topic_id = hf_read_u64(&in);
    c.at.offset = hf_payload_int64(&in);
    c.at.leader_epoch = (int32_t)hf_read_u32(&in);
    c.revision = hf_read_u64(&in);
    c.time_ms = hf_payload_int64(&in);
    c.at.metadata = hf_read_bytes(&in, hf_reader_left(&in));
    return c;
}

/* Returns true if the item is new. */
static bool put(struct group *g, struct hf_slice key, const struct group_commit *c)
{
    struct hf_buf value = {0};
    struct group_text name;
    struct hf_item item = {.name = item_name(c->at.topic, c->at.partition, &name)};
    bool is_new;

    hf_buf_put_u64(&value, c->topic_id);
    hf_buf_put_u64(&value, (uint64_t)c->at.offset);
    hf_buf_put_u32(&value, (uint32_t)c->at.leader_epoch);
    hf_buf_put_u64(&value, c->revision);
    hf_buf_put_u64(&value, (uint64_t)c->time_ms);
    hf_buf_put(&value, c->at.metadata.ptr, c->at.metadata.len);
    item.value = hf_buf_slice(&value);
    is_new = hf_store_item_put(g->store, key, HF_TYPE_HASH, g->cx->revision, &item);
    hf_buf_free(&value);
    g->has_commit = true;
    if (g->state == GROUP_EMPTY) {
        g->active_ms = g->cx->now_ms;
        g->is_changed = true;
    }
    return is_new;
}

/* Returns 0 if there is no such partition. */
static uint64_t topic_id_of(const struct group *g, struct hf_slice topic, int64_t partition)
{
    struct hf_topic_info info;

    return hf_topic_find(g->store, topic, &info) && partition >= 0 && partition < info.n_partitions ? info.id : 0;
}

/* Returns by how much the offset is larger than the one that it replaces in this key. */
static int64_t growth_of(const struct group *g, struct hf_slice key, const struct hf_group_offset *offset)
{
    int64_t bytes = (int64_t)(FIXED_BYTES + offset->metadata.len);
    struct group_text name;
    struct hf_item old;

    if (hf_store_entered(g->store) == 0 || hf_store_level(g->store) < HF_LEVEL_SHARES)
        return 0;
    if (hf_store_item_get(g->store, key, item_name(offset->topic, offset->partition, &name), &old))
        return bytes - (int64_t)old.value.len;
    return bytes + (int64_t)(name.len + HF_SIZE_PER_ITEM);
}

/* `replaced` is the key that has the offset which this one will replace, if there is any. */
static enum hf_kafka_error prepare(struct group *g, struct hf_slice replaced, const struct hf_group_offset *offset,
                                   struct group_commit *c)
{
    *c = (struct group_commit){*offset, topic_id_of(g, offset->topic, offset->partition), g->cx->revision,
                               g->cx->now_ms};
    if (c->topic_id == 0)
        return HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    if (hf_broker_realm_refuses(g->store, HF_DATA_OFFSETS, growth_of(g, replaced, offset), &g->tail_bytes))
        return hf_store_level(g->store) >= HF_LEVEL_SHARES ? HF_KAFKA_INVALID_COMMIT_OFFSET_SIZE
                                                           : HF_KAFKA_STORAGE_ERROR;
    return offset->metadata.len > HF_GROUP_OFFSET_METADATA_MAX ? HF_KAFKA_OFFSET_METADATA_TOO_LARGE : group_create(g);
}

enum hf_kafka_error group_offset_put(struct group *g, const struct hf_group_offset *offset)
{
    struct group_commit c;
    struct group_text key;
    enum hf_kafka_error error = prepare(g, group_key(g, "co", &key), offset, &c);

    if (error == HF_KAFKA_NONE)
        put(g, group_key(g, "co", &key), &c);
    return error;
}

bool group_offset_get(const struct group *g, struct hf_slice topic, int64_t partition, struct group_commit *out)
{
    uint64_t topic_id = topic_id_of(g, topic, partition);
    struct group_text key, name;
    struct hf_item item;

    if (topic_id == 0 ||
        !hf_store_item_get(g->store, group_key(g, "co", &key), item_name(topic, (int32_t)partition, &name), &item))
        return false;
    *out = decode(item.name, item.value);
    out->at.topic = topic;
    return out->topic_id == topic_id;
}

enum hf_kafka_error group_offset_delete(struct group *g, struct hf_slice topic, int64_t partition, bool is_subscribed)
{
    struct group_text key, name;

    if (topic_id_of(g, topic, partition) == 0)
        return HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    if (is_subscribed)
        return HF_KAFKA_GROUP_SUBSCRIBED_TO_TOPIC;
    g->has_deletion = true;
    hf_store_item_del(g->store, group_key(g, "co", &key), g->cx->revision, item_name(topic, (int32_t)partition, &name));
    return HF_KAFKA_NONE;
}

/* ---- all offsets of a group ---------------------------------------------------------------------- */

/* A sorted copy of the items of a key, each as its name and its value. */
struct commits {
    struct hf_buf bytes;
    struct hf_slice *at;
    size_t n;
    struct hf_slice topic; /* the last one that was looked up */
    uint64_t topic_id;
};

static bool collect(void *data, const struct hf_item *item)
{
    hf_buf_put_u32(data, (uint32_t)(item->name.len + item->value.len));
    hf_buf_put(data, item->name.ptr, item->name.len);
    hf_buf_put(data, item->value.ptr, item->value.len);
    return true;
}

/* Loads about `count` items from *cursor on, and advances it. */
static struct commits commits_load(const struct group *g, struct hf_slice key, uint64_t *cursor, uint64_t count)
{
    struct commits all = {0};

    *cursor = hf_store_items_visit(g->store, key, *cursor, count, collect, &all.bytes);
    all.at = group_sorted(&all.bytes, &all.n);
    (void)hf_store_charge(g->store, hf_sort_steps(all.n, all.bytes.len));
    return all;
}

static struct group_commit commits_at(const struct commits *all, size_t i)
{
    struct hf_slice both = all->at[i];
    size_t n = strnlen((const char *)both.ptr, both.len) + NAME_SUFFIX_BYTES;

    return decode(hf_slice(both.ptr, n), hf_slice(both.ptr + n, both.len - n));
}

/* Reports whether the topic of one of these commits still exists. */
static bool is_current(const struct group *g, struct commits *all, const struct group_commit *c)
{
    if (!hf_slice_eq(all->topic, c->at.topic)) {
        all->topic = c->at.topic;
        all->topic_id = topic_id_of(g, c->at.topic, 0);
    }
    return all->topic_id == c->topic_id;
}

static void commits_free(struct commits *all)
{
    hf_buf_free(&all->bytes);
    hf_free(all->at);
}

uint64_t group_offsets_count(const struct group *g)
{
    struct group_text key;

    return hf_store_items(g->store, group_key(g, "co", &key));
}

void group_offsets_visit(const struct group *g, bool (*cb)(void *data, const struct group_commit *commit), void *data)
{
    struct group_text key;
    struct commits all = commits_load(g, group_key(g, "co", &key), &(uint64_t){0}, UINT64_MAX);

    for (size_t i = 0; i < all.n; i++) {
        struct group_commit c = commits_at(&all, i);

        if (is_current(g, &all, &c) && !cb(data, &c))
            break;
    }
    commits_free(&all);
}

bool group_offsets_are_current(const struct group *g)
{
    struct group_text key;
    bool are_current = true;
    uint64_t cursor = 0;

    do {
        struct commits some = commits_load(g, group_key(g, "co", &key), &cursor, LOADED_AT_ONCE);

        for (size_t i = 0; i < some.n && are_current; i++) {
            struct group_commit c = commits_at(&some, i);

            are_current = is_current(g, &some, &c);
        }
        commits_free(&some);
    } while (cursor != 0 && are_current);
    return are_current;
}

uint32_t group_offsets_prune(struct group *g, struct hf_slice topic, bool *is_done)
{
    bool has_steps = hf_store_level(g->store) >= HF_LEVEL_STEPS;
    uint64_t cursor = 0, n_left = has_steps ? PRUNED_MAX : UINT64_MAX;
    struct group_text key, name;
    uint32_t n = 0;

    do {
        struct commits some =
            commits_load(g, group_key(g, "co", &key), &cursor, has_steps ? LOADED_AT_ONCE : UINT64_MAX);

        for (size_t i = 0; i < some.n; i++) {
            struct group_commit c = commits_at(&some, i);
            bool is_live = is_current(g, &some, &c);

            if (is_live ? !hf_slice_eq(c.at.topic, topic) : n_left == 0)
                continue;
            hf_store_item_del(g->store, group_text(&key), g->cx->revision,
                              item_name(c.at.topic, c.at.partition, &name));
            g->has_deletion = true;
            n += is_live;
            n_left -= !is_live;
        }
        commits_free(&some);
    } while (cursor != 0 && (n_left != 0 || topic.len != 0));
    *is_done = n_left != 0;
    return n;
}

int64_t group_lag_of(const struct group *g, const struct group_commit *commit, int64_t *end)
{
    struct hf_partition_offsets p = {0};
    int64_t from;

    (void)hf_partition_offsets(g->store, commit->topic_id, (uint32_t)commit->at.partition, &p);
    from = commit->at.offset > p.first ? commit->at.offset : p.first;
    *end = p.end;
    return hf_partition_distance(g->store, commit->topic_id, (uint32_t)commit->at.partition, from, p.end);
}

/* ---- OffsetCommit -------------------------------------------------------------------------------- */

/* Old producers do not know the member for which they commit. */
static enum hf_kafka_error check_sender(const struct group *g, const struct hf_group_sender *s, bool is_transactional)
{
    bool is_anonymous = s->generation < 0 && s->member.len == 0 && s->instance.len == 0;
    enum hf_kafka_error error;
    struct group_member m;

    if (!group_name_is_valid(g->name))
        return HF_KAFKA_INVALID_GROUP_ID;
    if ((s->generation < 0 && g->state == GROUP_EMPTY) || (is_anonymous && is_transactional))
        return HF_KAFKA_NONE;
    if (!g->exists)
        return HF_KAFKA_ILLEGAL_GENERATION;
    error = group_find_sender(g, s, &m);
    if (error == HF_KAFKA_STALE_MEMBER_EPOCH && is_transactional)
        return HF_KAFKA_ILLEGAL_GENERATION;
    if (error == HF_KAFKA_NONE && g->state == GROUP_COMPLETING && !is_transactional)
        return HF_KAFKA_REBALANCE_IN_PROGRESS;
    return error;
}

void group_apply_commit(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_group_sender sender;
    enum hf_kafka_error error;
    int64_t retention_ms;
    struct group g;
    uint32_t n;

    if (!group_payload_is(in, GROUP_SHAPE_COMMIT))
        return;
    sender = group_sender_of_payload(in);
    group_open(&g, cx, sender.group);
    error = check_sender(&g, &sender, false);
    retention_ms = hf_payload_int64(in);
    if (error == HF_KAFKA_NONE && g.retention_ms < retention_ms) {
        g.retention_ms = retention_ms;
        g.is_changed = true;
    }
    n = hf_read_u32(in);
    hf_reply_array(out, n);
    for (; n > 0; n--) {
        struct hf_group_offset offset;

        offset.topic = hf_read_slice(in);
        offset.partition = (int32_t)hf_payload_int64(in);
        offset.offset = hf_payload_int64(in);
        offset.leader_epoch = (int32_t)hf_payload_int64(in);
        offset.metadata = hf_read_slice(in);
        hf_reply_int(out, error != HF_KAFKA_NONE ? error : group_offset_put(&g, &offset));
    }
    group_close(&g);
}

/* ---- transactions -------------------------------------------------------------------------------- */

static uint32_t count_pending(const struct group *g, struct hf_slice topic, int32_t partition)
{
    struct group_text key, name;
    struct hf_item item;

    if (!hf_store_item_get(g->store, group_key(g, "cn", &key), item_name(topic, partition, &name), &item))
        return 0;
    return hf_load_u32(item.value.ptr);
}

static void add_to_pending_count(struct group *g, const struct hf_group_offset *at, int delta)
{
    uint32_t n = count_pending(g, at->topic, at->partition) + (uint32_t)delta;
    struct group_text key, name;
    uint8_t value[4];
    struct hf_item item = {.name = item_name(at->topic, at->partition, &name), .value = hf_slice(value, sizeof value)};

    hf_store_u32(value, n);
    if (n == 0)
        hf_store_item_del(g->store, group_key(g, "cn", &key), g->cx->revision, item.name);
    else
        hf_store_item_put(g->store, group_key(g, "cn", &key), HF_TYPE_HASH, g->cx->revision, &item);
}

enum hf_kafka_error hf_group_begin_pending(struct hf_apply_ctx *cx, const struct hf_group_sender *sender)
{
    enum hf_kafka_error error;
    struct group g;

    group_open(&g, cx, sender->group);
    error = check_sender(&g, sender, true);
    if (error == HF_KAFKA_NONE)
        error = group_create(&g);
    group_close(&g);
    return error;
}

enum hf_kafka_error hf_group_add_pending(struct hf_apply_ctx *cx, struct hf_slice group, int64_t producer_id,
                                         const struct hf_group_offset *offset)
{
    enum hf_kafka_error error;
    struct group_commit c;
    struct group_text key;
    struct group g;

    group_open(&g, cx, group);
    g.tail_bytes = 0; /* the group is opened for each offset */
    /* Only the first pending offset of a partition takes the place of the committed one. */
    if (hf_store_entered(g.store) != 0 && hf_store_level(g.store) >= HF_LEVEL_SHARES &&
        count_pending(&g, offset->topic, offset->partition) != 0)
        error = prepare(&g, pending_key(&g, producer_id, &key), offset, &c);
    else
        error = prepare(&g, group_key(&g, "co", &key), offset, &c);
    if (error == HF_KAFKA_NONE && put(&g, pending_key(&g, producer_id, &key), &c))
        add_to_pending_count(&g, offset, 1);
    group_close(&g);
    return error;
}

/* As in Kafka, the offset that was sent last wins, not the one whose transaction ends last. */
static void publish(struct group *g, const struct group_commit *pending)
{
    struct group_commit committed;
    struct group_text key;

    if (!group_offset_get(g, pending->at.topic, pending->at.partition, &committed) ||
        committed.revision <= pending->revision)
        put(g, group_key(g, "co", &key), pending);
}

void hf_group_end_pending(struct hf_apply_ctx *cx, struct hf_slice group, int64_t producer_id, bool is_commit)
{
    struct group_text key;
    struct commits all;
    struct group g;

    group_open(&g, cx, group);
    all = commits_load(&g, pending_key(&g, producer_id, &key), &(uint64_t){0}, UINT64_MAX);
    for (size_t i = 0; i < all.n; i++) {
        struct group_commit c = commits_at(&all, i);

        add_to_pending_count(&g, &c.at, -1);
        if (is_commit && is_current(&g, &all, &c))
            publish(&g, &c);
    }
    commits_free(&all);
    hf_store_del(g.store, group_text(&key));
    group_close(&g);
}

/* ---- OffsetFetch --------------------------------------------------------------------------------- */

struct fetch {
    struct hf_read_ctx *cx;
    struct hf_reply *out;
    struct group g;
    bool wants_stable;
    size_t start;
    uint32_t n;
};

/* Returns false if the reply has become too long. */
static bool reply_offset(struct fetch *f, struct hf_slice topic, int32_t partition)
{
    enum hf_kafka_error error = HF_KAFKA_NONE;
    struct group_commit c;

    if (hf_read_is_too_long(f->cx, f->out, f->start))
        return false;
    if (!group_name_is_valid(f->g.name))
        error = HF_KAFKA_INVALID_GROUP_ID;
    else if (f->wants_stable && count_pending(&f->g, topic, partition) != 0)
        error = HF_KAFKA_UNSTABLE_OFFSET_COMMIT;
    if (error != HF_KAFKA_NONE || !group_offset_get(&f->g, topic, partition, &c))
        c.at = (struct hf_group_offset){.offset = -1, .leader_epoch = -1};
    hf_reply_array(f->out, 6);
    hf_reply_bulk(f->out, topic);
    hf_reply_int(f->out, partition);
    hf_reply_int(f->out, error);
    hf_reply_int(f->out, c.at.offset);
    hf_reply_int(f->out, c.at.leader_epoch);
    hf_reply_bulk(f->out, c.at.metadata);
    f->n++;
    return true;
}

static bool reply_commit(void *data, const struct group_commit *commit)
{
    return reply_offset(data, commit->at.topic, commit->at.partition);
}

void group_read_offsets(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct fetch f = {.cx = cx, .out = out, .wants_stable = group_word_int(args, 2) != 0, .start = out->buf.len};
    size_t mark;

    if (!group_words_are(args, "sii(si)", out))
        return;
    group_open_to_read(&f.g, cx->store, args->at[1]);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    if (group_word_int(args, 3) != 0)
        group_offsets_visit(&f.g, reply_commit, &f);
    for (uint32_t i = 4; i < args->n; i += 2)
        if (!reply_offset(&f, args->at[i], (int32_t)group_word_int(args, i + 1)))
            break;
    hf_reply_end(out, mark, f.n);
    group_close(&f.g);
}
