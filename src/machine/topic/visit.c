/* visit.c: see visit.h. */
#include "topic/visit.h"

#include "command/feed.h"
#include "command/stored_map.h"
#include "topic/lookup.h"
#include "topic/state.h"

#define FEED_NAME_REALM hf_slice("*", 1)

void hf_visit_report_realm(struct hf_apply_ctx *cx, uint64_t realm)
{
    uint64_t before;

    if (cx->feed == NULL)
        return;
    before = cx->feed->realm;
    cx->feed->realm = realm;
    hf_feed_broker(cx->feed, FEED_NAME_REALM);
    cx->feed->realm = before;
}

void hf_visit_report_timers(struct hf_apply_ctx *cx, uint32_t queue)
{
    uint8_t name[3] = {'w'};

    hf_store_u16(name + 1, (uint16_t)queue);
    hf_feed_broker(cx->feed, hf_slice(name, sizeof name));
}

struct hf_subject hf_subject_of_feed(uint64_t realm, struct hf_slice name)
{
    struct hf_subject subject = {.realm = realm, .kind = HF_SUBJECT_REALM};

    if (hf_partition_of_feed_name(name, &subject.name, &subject.partition)) {
        subject.kind = HF_SUBJECT_PARTITION;
    } else if (hf_slice_eq(name, HF_FEED_NAME_MAP) || hf_slice_eq(name, FEED_NAME_REALM)) {
        subject.kind = HF_SUBJECT_EVERYTHING;
    } else if (name.len == 3 && name.ptr[0] == 'w') {
        subject.kind = HF_SUBJECT_TIMERS;
        subject.partition = hf_load_u16(name.ptr + 1);
    } else if (hf_has_prefix_str(name, "t:")) {
        subject.kind = HF_SUBJECT_TOPIC;
        subject.name = hf_slice(name.ptr + 2, name.len - 2);
    } else if (name.len > 1 && name.ptr[0] != 0 && strchr("sgmc", name.ptr[0]) != NULL) {
        subject.kind = name.ptr[0] == 's' ? HF_SUBJECT_TOPIC : HF_SUBJECT_GROUP;
        subject.name = hf_slice(name.ptr + 1, name.len - 1);
    }
    return subject;
}

void topic_report_size(struct hf_apply_ctx *cx, const struct topic *t)
{
    uint8_t name[1 + HF_TOPIC_NAME_MAX] = {'s'};

    memcpy(name + 1, t->name, t->name_len);
    hf_feed_broker(cx->feed, hf_slice(name, 1u + t->name_len));
}

void hf_visit_again(struct hf_visit *v, int64_t due_ms)
{
    if (due_ms < v->due_ms)
        v->due_ms = due_ms;
}

bool hf_visit_is_due(struct hf_visit *v, int64_t since_ms, int64_t duration_ms)
{
    int64_t time_ms = duration_ms > INT64_MAX - since_ms ? HF_VISIT_NEVER : since_ms + duration_ms;

    if (time_ms > v->now_ms)
        hf_visit_again(v, time_ms);
    return time_ms <= v->now_ms;
}

struct listing {
    struct hf_visit *visit;
    uint64_t last_id;
    uint32_t n;
};

static bool list_topic(void *data, const struct hf_item *item)
{
    struct listing *l = data;

    l->visit->add(l->visit, (struct hf_subject){.kind = HF_SUBJECT_TOPIC, .name = item->name}, l->visit->now_ms);
    l->last_id = item_place(item);
    return ++l->n < HF_VISIT_LISTED;
}

uint64_t hf_topic_list(struct hf_visit *v, uint64_t cursor)
{
    struct listing l = {.visit = v};

    (void)hf_topics_after(v->store, cursor, list_topic, &l);
    return l.n < HF_VISIT_LISTED ? 0 : l.last_id;
}

bool visit_partition(struct hf_visit *v, bool (*wants)(const struct topic *t), struct topic *t, struct partition *p)
{
    struct hf_subject each = {.kind = HF_SUBJECT_PARTITION, .name = v->subject.name};

    if (!topic_get(v->store, v->subject.name, t) || (wants != NULL && !wants(t)))
        return false;
    if (v->subject.kind == HF_SUBJECT_PARTITION) /* only the owner may trim, compact or upload it (R304) */
        return v->subject.partition < t->n_partitions && partition_get_owned(v->store, t, v->subject.partition, p);
    for (; each.partition < t->n_partitions; each.partition++)
        v->add(v, each, v->now_ms);
    v->work += t->n_partitions;
    return false;
}

void topic_extend_retention(struct hf_store *s, struct topic *t)
{
    settings_extend_retention(s, t, hf_topic_cluster_number(s, HF_DEFAULT_RETENTION_MS),
                              hf_topic_cluster_number(s, HF_DEFAULT_RETENTION_BYTES));
}
