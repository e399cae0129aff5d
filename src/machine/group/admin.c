/* admin.c: the calls that describe, list and delete groups, and the work on all groups for metrics and restores. */
#include "group/handlers.h"

#include "base/mem.h"
#include "command/stored_map.h"
#include "group/consumer.h"
#include "group/rebalance.h"
#include "group/subscription.h"
#include "group/visit.h"
#include "topic/place.h"
#include "topic/topic.h"

/* As in Kafka, only a stable group has a protocol, metadata and assignments to show. */
static void describe(const struct group *g, struct hf_reply *out)
{
    struct hf_slice none = hf_slice(NULL, 0);
    bool is_stable = g->state == GROUP_STABLE;

    hf_reply_array(out, 5);
    hf_reply_int(out, group_name_is_valid(g->name) ? HF_KAFKA_NONE : HF_KAFKA_INVALID_GROUP_ID);
    hf_reply_bulk_str(out, group_state_name(g));
    hf_reply_bulk(out, group_text(&g->type));
    hf_reply_bulk(out, is_stable ? group_text(&g->protocol) : none);
    hf_reply_array(out, g->n_members);
    for (struct group_members it = {0}; group_members_next(g, &it);) {
        struct hf_slice id = group_text(&it.m.id), metadata = none;

        hf_reply_array(out, 6);
        hf_reply_bulk(out, id);
        hf_reply_bulk(out, group_text(&it.m.instance));
        hf_reply_bulk(out, group_text(&it.m.client));
        hf_reply_bulk(out, group_text(&it.m.host));
        if (is_stable)
            (void)group_protocols_find(group_extra_get(g, GROUP_PROTOCOLS, id), group_text(&g->protocol), &metadata);
        hf_reply_bulk(out, metadata);
        hf_reply_bulk(out, is_stable ? group_extra_get(g, GROUP_ASSIGNMENT, id) : none);
    }
}

void group_read_describe(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    size_t start = out->buf.len;
    struct group g;

    hf_reply_array(out, args->n - 1);
    for (uint32_t i = 1; i < args->n && !hf_read_is_too_long(cx, out, start); i++) {
        group_open_to_read(&g, cx->store, args->at[i]);
        describe(g.is_consumer ? &(struct group){.name = g.name, .store = g.store} : &g, out);
        group_close(&g);
    }
}

static void describe_consumer(const struct group *g, const struct group_member *m, struct hf_reply *out)
{
    struct hf_slice id = group_text(&m->id);
    struct subscribed subscribed;
    struct consumer c;
    uint32_t n = 0;
    size_t mark;

    consumer_load(g, id, &c);
    hf_reply_array(out, 11);
    hf_reply_bulk(out, id);
    hf_reply_bulk(out, group_text(&m->instance));
    hf_reply_bulk(out, group_text(&c.rack));
    hf_reply_int(out, c.is_away ? HF_BEAT_PAUSE : c.epoch);
    hf_reply_int(out, c.is_classic);
    hf_reply_bulk(out, group_text(&m->client));
    hf_reply_bulk(out, group_text(&m->host));
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (struct hf_reader in = hf_reader(group_extra_get(g, GROUP_SUBSCRIPTION, id));
         subscription_next(&in, &subscribed);) {
        if (subscribed.kind & HF_BEAT_NAMED) {
            hf_reply_bulk(out, subscribed.topic);
            n++;
        }
    }
    hf_reply_end(out, mark, n);
    hf_reply_bulk(out, group_extra_get(g, GROUP_PATTERN, id));
    parts_reply(&c.assigned, g->store, out);
    parts_reply(&c.target, g->store, out);
    consumer_free(&c);
}

void group_read_consumers(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    size_t start = out->buf.len;
    struct group g;

    hf_reply_array(out, args->n - 1);
    for (uint32_t i = 1; i < args->n && !hf_read_is_too_long(cx, out, start); i++) {
        group_open_to_read(&g, cx->store, args->at[i]);
        hf_reply_array(out, g.is_consumer ? 6 : 1);
        if (g.is_consumer) {
            hf_reply_int(out, HF_KAFKA_NONE);
            hf_reply_bulk_str(out, group_state_name(&g));
            hf_reply_int(out, g.generation);
            hf_reply_int(out, g.assignment_epoch);
            hf_reply_bulk(out, group_text(&g.protocol));
            hf_reply_array(out, g.n_members);
            for (struct group_members it = {0}; group_members_next(&g, &it);)
                describe_consumer(&g, &it.m, out);
        } else {
            hf_reply_int(out, group_name_is_valid(g.name) ? HF_KAFKA_GROUP_ID_NOT_FOUND : HF_KAFKA_INVALID_GROUP_ID);
        }
        group_close(&g);
    }
}

static void reply_listed(const struct group *g, struct hf_reply *out)
{
    hf_reply_array(out, g->is_consumer ? 4 : 3);
    hf_reply_bulk(out, g->name);
    hf_reply_bulk_str(out, group_state_name(g));
    hf_reply_bulk(out, group_text(&g->type));
    if (g->is_consumer)
        hf_reply_bulk(out, GROUP_TYPE_CONSUMER);
}

void group_read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    size_t start = out->buf.len, n = args->n - 1, mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    struct hf_buf bytes = {0};
    struct hf_slice *all = n == 0 ? group_all_names(cx->store, &bytes, &n) : NULL;
    uint32_t n_listed = 0;
    struct group g;

    for (size_t i = 0; i < n && !hf_read_is_too_long(cx, out, start); i++) {
        group_open_to_read(&g, cx->store, all != NULL ? all[i] : args->at[1 + i]);
        if (g.exists && (all != NULL || group_ownership(cx->store, g.name) != HF_FOREIGN)) {
            reply_listed(&g, out);
            n_listed++;
        }
        group_close(&g);
    }
    hf_reply_end(out, mark, n_listed);
    hf_free(all);
    hf_buf_free(&bytes);
}

static_assert(HF_GROUP_NAME_MAX <= HF_SUBJECT_NAME_MAX, "a group is a subject");

static bool list_group(void *data, const struct hf_item *item)
{
    struct hf_visit *v = data;

    v->add(v, (struct hf_subject){.kind = HF_SUBJECT_GROUP, .name = item->name}, v->now_ms);
    return true;
}

uint64_t hf_group_list(struct hf_visit *v, uint64_t cursor)
{
    return hf_store_items_visit(v->store, GROUP_KEY_TICKS, cursor, HF_VISIT_LISTED, list_group, v);
}

void hf_group_visit_name(struct hf_visit *v)
{
    struct hf_item item;

    if (hf_store_item_get(v->store, GROUP_KEY_TICKS, v->subject.name, &item))
        hf_reply_ok(v->out);
}

void group_apply_delete(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct group g;
    uint32_t n;

    if (!group_payload_is(in, GROUP_SHAPE_DELETE))
        return;
    n = hf_read_u32(in);
    hf_reply_array(out, n);
    for (; n > 0; n--) {
        group_open(&g, cx, hf_read_slice(in));
        hf_reply_int(out, group_delete(&g));
        group_close(&g);
    }
}

/* A consumer without a committed offset starts at the end by default, and would skip the records that arrive before it
 * has joined again. In an empty partition, its position is certain. */
static void commit_if_empty(struct group *g, struct hf_slice topic, int32_t partition)
{
    struct hf_partition_offsets p;
    struct hf_topic_info info;
    struct group_commit old;

    if (hf_topic_find(g->store, topic, &info) &&
        hf_partition_ownership(g->store, info.id, (uint32_t)partition) != HF_FOREIGN &&
        hf_partition_offsets(g->store, info.id, (uint32_t)partition, &p) && p.first == p.end &&
        !group_offset_get(g, topic, partition, &old))
        (void)group_offset_put(
            g, &(struct hf_group_offset){.topic = topic, .partition = partition, .offset = p.end, .leader_epoch = -1});
}

/* The assignment of a consumer is an i16 version, and an array of topics with arrays of partitions. */
static void commit_empty_partitions(struct group *g, const struct group_member *m)
{
    struct hf_slice assignment = group_extra_get(g, GROUP_ASSIGNMENT, group_text(&m->id));
    struct hf_buf copy = {0};
    struct hf_reader in;

    hf_buf_put(&copy, assignment.ptr, assignment.len);
    in = hf_reader(hf_buf_slice(&copy));
    (void)hf_read_u16(&in);
    for (uint32_t n_topics = __builtin_bswap32(hf_read_u32(&in)); n_topics > 0 && !in.failed; n_topics--) {
        struct hf_slice topic = hf_read_bytes(&in, __builtin_bswap16(hf_read_u16(&in)));

        for (uint32_t n = __builtin_bswap32(hf_read_u32(&in)); n > 0 && hf_reader_left(&in) >= 4 && !in.failed; n--)
            commit_if_empty(g, topic, (int32_t)__builtin_bswap32(hf_read_u32(&in)));
    }
    hf_buf_free(&copy);
}

void hf_group_expel_all(struct hf_apply_ctx *cx)
{
    struct hf_buf bytes = {0};
    size_t n;
    struct hf_slice *names = group_all_names(cx->store, &bytes, &n);
    struct group g;

    for (size_t i = 0; i < n; i++) {
        group_open(&g, cx, names[i]);
        for (struct group_members it = {.wants_invited = true}; group_members_next(&g, &it);) {
            if (hf_slice_eq(group_text(&g.type), hf_slice_str("consumer")))
                commit_empty_partitions(&g, &it.m);
            group_remove(&g, &it.m);
        }
        group_try_complete(&g);
        group_close(&g);
    }
    hf_free(names);
    hf_buf_free(&bytes);
}
