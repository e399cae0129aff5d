/* topics.c: keeps the size of each topic. Appends count as soon as the feed reports them, which is before their clients
 * have a reply. After any other change, such as a trim, the next round measures the topic again. */
#include "base/mem.h"
#include "command/feed.h"
#include "quota/internal.h"
#include "value/read.h"

#include <inttypes.h>
#include <stdio.h>

#define NS_PER_MS 1000000u

/* A round begins `share` times the duration of the previous one after that one began, within these bounds. */
static const struct pace {
    uint64_t min_ms, max_ms, share;
} with_limits = {50, 2000, 20}, without_limits = {1000, 10000, 100};

static const struct hf_subject everything = {.kind = HF_SUBJECT_EVERYTHING};

static bool is_larger(const void *left, const void *right)
{
    const struct sized_topic *a = left, *b = right;

    return a->bytes != b->bytes ? a->bytes > b->bytes : hf_slice_cmp(a->name, b->name) < 0;
}

static const struct hf_heap_order by_size = {is_larger, offsetof(struct sized_topic, position)};

struct sized_topic *topic_sizes_find(const struct topic_sizes *sizes, uint64_t realm, struct hf_slice name)
{
    return hf_agenda_get(sizes->agenda, &(struct hf_subject){.realm = realm, .kind = HF_SUBJECT_TOPIC, .name = name})
        .ptr;
}

void topic_sizes_walk(const struct topic_sizes *sizes, bool of_tenants,
                      bool (*cb)(void *data, const struct sized_topic *t), void *data)
{
    const struct hf_heap *heap = &sizes->by_size[of_tenants];
    uint64_t i = 1;

    do {
        while (i <= heap->n && cb(data, heap->at[i]))
            i *= 2;
        while (i % 2 != 0) /* up to the next left child, whose sibling follows */
            i /= 2;
    } while (i++ != 0);
}

uint64_t topic_sizes_largest(const struct topic_sizes *sizes)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < 2; i++) {
        const struct sized_topic *t = hf_heap_first(&sizes->by_size[i]);

        if (t != NULL && t->bytes > bytes)
            bytes = t->bytes;
    }
    for (const struct sized_topic *t = sizes->shared; t != NULL; t = t->next_shared)
        if (t->bytes + t->elsewhere_bytes > bytes)
            bytes = t->bytes + t->elsewhere_bytes;
    return bytes;
}

static struct sized_topic *add(struct topic_sizes *sizes, const struct hf_subject *topic)
{
    char realm[24] = "";
    size_t n = topic->realm != 0 ? (size_t)snprintf(realm, sizeof realm, "%" PRIu64 "/", topic->realm) : 0;
    struct sized_topic *t = hf_calloc(1, sizeof *t + n + topic->name.len);

    t->name = hf_slice(memcpy(t->name_bytes, realm, n), n + topic->name.len);
    memcpy(t->name_bytes + n, topic->name.ptr, topic->name.len);
    t->is_tenants = topic->realm != 0;
    sizes->n_added += !t->is_tenants;
    hf_heap_insert(&sizes->by_size[t->is_tenants], &by_size, t);
    hf_agenda_set(sizes->agenda, topic, (union hf_agenda_value){.ptr = t});
    return t;
}

static struct sized_topic *touch(struct topic_sizes *sizes, const struct hf_subject *topic)
{
    struct sized_topic *t = hf_agenda_get(sizes->agenda, topic).ptr;

    if (t == NULL)
        t = add(sizes, topic);
    if (t->step != sizes->step)
        t->step_bytes = 0;
    t->step = sizes->step;
    return t;
}

static void resize(struct topic_sizes *sizes, struct sized_topic *t, uint64_t bytes)
{
    sizes->bytes += bytes - t->bytes;
    sizes->root_bytes += t->is_tenants ? 0 : bytes - t->bytes;
    t->bytes = bytes;
    hf_heap_update(&sizes->by_size[t->is_tenants], &by_size, t);
}

static void forget(struct topic_sizes *sizes, const struct hf_subject *topic, struct sized_topic *t)
{
    if (t->elsewhere_bytes != 0) {
        struct sized_topic **at = &sizes->shared;

        while (*at != t)
            at = &(*at)->next_shared;
        *at = t->next_shared;
    }
    sizes->bytes -= t->bytes;
    sizes->root_bytes -= t->is_tenants ? 0 : t->bytes;
    hf_heap_remove(&sizes->by_size[t->is_tenants], &by_size, t);
    hf_agenda_set(sizes->agenda, topic, (union hf_agenda_value){0});
    hf_free(t);
}

/* ---- the feed ------------------------------------------------------------------------------------ */

static void note_change(struct hf_quota *q, const struct hf_subject *subject)
{
    if (subject->kind != HF_SUBJECT_TOPIC && subject->kind != HF_SUBJECT_EVERYTHING)
        return;
    hf_agenda_note(q->topics.agenda, subject, q->topics.round + 1);
    q->topics.changed_ns = q->parts.env->boot_ns(q->parts.env);
}

/* Returns whether the append has reached a limit. */
static bool add_append(struct hf_quota *q, const struct hf_subject *topic, uint64_t index, uint32_t bytes)
{
    struct sized_topic *t = touch(&q->topics, topic);
    bool was_full = quota_is_topic_full(q, t), were_full = quota_are_topics_full(q);

    if (index <= t->measured_index)
        return false;
    resize(&q->topics, t, t->bytes + bytes);
    t->step_bytes += bytes;
    t->appended_index = index;
    return was_full != quota_is_topic_full(q, t) || were_full != quota_are_topics_full(q);
}

/* An HF_FEED_APPEND follows the record that names its partition. */
static void on_feed(void *data, struct hf_slice records)
{
    struct hf_quota *q = data;
    struct hf_reader in = hf_reader(records);
    struct hf_subject changed = {0};
    bool has_reached_limit = false;
    struct hf_feed_record r;
    uint64_t index = 0;

    while (hf_feed_next_except_keys(&in, &index, &r)) {
        if (r.kind == HF_FEED_APPEND && changed.kind == HF_SUBJECT_TOPIC) {
            has_reached_limit |= add_append(q, &changed, index, r.append.bytes);
            changed.kind = HF_SUBJECT_REALM;
        } else if (r.kind == HF_FEED_BROKER || r.kind == HF_FEED_GAP) {
            note_change(q, &changed);
            changed = r.kind == HF_FEED_GAP ? everything : hf_subject_of_feed(r.realm, r.name);
            hf_subject_widen_to_topic(&changed);
        }
    }
    note_change(q, &changed);
    if (has_reached_limit)
        quota_review(q);
}

void topic_sizes_doubt(struct hf_quota *q)
{
    note_change(q, &everything);
}

/* ---- rounds -------------------------------------------------------------------------------------- */

static void on_visited(void *data, const struct hf_subject *subject, struct hf_slice result)
{
    struct topic_sizes *sizes = &((struct hf_quota *)data)->topics;
    uint64_t index = hf_agenda_index(sizes->agenda), bytes = result.len != 0 ? (uint64_t)hf_value_int(result) : 0;
    struct sized_topic *t;

    if (subject->kind != HF_SUBJECT_TOPIC)
        return;
    t = touch(sizes, subject);
    t->measured_index = index;
    if (t->appended_index > index) {
        /* The feed of later entries has come first. An append can then count twice, until the next round. */
        resize(sizes, t, bytes + t->step_bytes);
        hf_agenda_note(sizes->agenda, subject, sizes->round + 1);
    } else if (result.len == 0 || (bytes == 0 && t->is_tenants)) {
        forget(sizes, subject, t);
    } else {
        resize(sizes, t, bytes);
    }
}

static bool has_work(const struct topic_sizes *sizes, int64_t round)
{
    return hf_agenda_is_scanning(sizes->agenda) || hf_agenda_next_ms(sizes->agenda) <= round;
}

static void start_step(struct topic_sizes *sizes)
{
    sizes->step++;
    hf_agenda_step(sizes->agenda, sizes->round);
}

static void on_stepped(void *data, bool is_valid)
{
    struct hf_quota *q = data;
    struct topic_sizes *sizes = &q->topics;

    if (!is_valid || q->is_stopped) {
        sizes->is_in_round = false;
    } else if (has_work(sizes, sizes->round)) {
        start_step(sizes);
    } else {
        sizes->is_in_round = false;
        sizes->round_ms = (q->parts.env->boot_ns(q->parts.env) - sizes->began_ns) / NS_PER_MS;
        sizes->current_ns = sizes->began_ns;
        quota_review(q);
        hf_dispatcher_wake_growing(q->parts.dispatcher);
    }
}

void topic_sizes_refresh(struct hf_quota *q)
{
    struct topic_sizes *sizes = &q->topics;
    const struct pace *pace = q->limits.topic_bytes || q->limits.topics_bytes ? &with_limits : &without_limits;
    uint64_t now_ns = q->parts.env->boot_ns(q->parts.env), pause_ms = pace->share * sizes->round_ms;

    pause_ms = pause_ms < pace->min_ms ? pace->min_ms : pause_ms < pace->max_ms ? pause_ms : pace->max_ms;
    if (sizes->is_in_round || hf_state_is_suspended(q->parts.state) ||
        (sizes->began_ns != 0 && now_ns < sizes->began_ns + pause_ms * NS_PER_MS))
        return;
    if (sizes->changed_ns < sizes->current_ns && !has_work(sizes, sizes->round + 1))
        return;
    sizes->is_in_round = true;
    sizes->round++;
    sizes->began_ns = now_ns;
    start_step(sizes);
}

void topic_sizes_start(struct hf_quota *q)
{
    static const struct hf_agenda_type type = {.name = "sizes",
                                               .realms = HF_AGENDA_LIVE_AND_HIDDEN,
                                               .list = hf_topic_list,
                                               .visit = hf_topic_visit_size,
                                               .on_visited = on_visited,
                                               .on_stepped = on_stepped,
                                               .free_value = hf_free};

    q->topics.agenda = hf_agenda_open(&type, q, q->parts.state, q->parts.stats, q->parts.seed);
    hf_agenda_scan(q->topics.agenda);
    q->topics.listener = (struct hf_feed_listener){.data = q, .on_feed = on_feed};
    hf_dispatcher_add_listener(q->parts.dispatcher, &q->topics.listener);
}

void topic_sizes_free(struct topic_sizes *sizes)
{
    hf_agenda_close(sizes->agenda);
    hf_heap_free(&sizes->by_size[0]);
    hf_heap_free(&sizes->by_size[1]);
}
