/* lags.c: the leader's duty that reports the lag of consumer groups. A group is measured again when it or one of its
 * topics has changed. It is polled while it reads a shard that does not report its changes (recent.h).
 *
 * The groups of a tenant are added up, because a monitoring system must not receive the names that it has chosen
 * (R671). All its partitions are in its own shard. */
#include <stdckdint.h>

#include "acl/tenants.h"
#include "base/heap.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/series.h"
#include "broker/internal.h"
#include "broker/recent.h"
#include "group/visit.h"
#include "route/collect.h"
#include "value/read.h"

#define GROUPS_MAX        1000u             /* with series of their own: those with the greatest lag */
#define TENANTS_MAX       1000u             /* likewise */
#define ADDED_LAG_MAX     (INT64_MAX >> 24) /* of one group, so that the sum of a tenant cannot overflow */
#define INTERVAL_MS       5000u
#define POLL_MS_MAX       60000u
#define POLL_MS_PER_GROUP 1u

/* The value of a topic in the agenda is a list of these. */
struct reading {
    struct hf_list_node in_topic;
    struct hf_list *topic;
    struct group *group;
};

struct group {
    struct hf_slice name; /* after the readings */
    uint64_t realm;
    int64_t members, lag;
    uint32_t position, n_readings;
    bool is_remote; /* it reads a partition of another shard */
    struct reading readings[];
};

/* The value of a realm in the agenda, while it has groups. */
struct tenant {
    uint64_t realm;
    int64_t n_groups, n_active; /* an active group has members */
    int64_t lag, active_lag;
    uint32_t position;
};

struct hf_lags {
    struct hf_duty duty;
    const struct hf_broker_parts *parts;
    struct hf_recent *recent;
    struct hf_heap groups, tenants; /* the groups are those of the root */
    uint64_t n_remote;
    int64_t n_in_tenants;
    bool is_changed; /* since the last report */
    int64_t reported_ms;
    struct hf_buf remote; /* of this round: (bytes group, bytes its offsets)... */
    struct hf_ranges_query *query;
};

static bool lags_more(const void *left, const void *right)
{
    const struct group *a = left, *b = right;

    return a->lag != b->lag ? a->lag > b->lag : hf_slice_cmp(a->name, b->name) < 0;
}

static const struct hf_heap_order by_lag = {lags_more, offsetof(struct group, position)};

static bool tenant_lags_more(const void *left, const void *right)
{
    const struct tenant *a = left, *b = right;

    return a->lag != b->lag ? a->lag > b->lag : a->realm < b->realm;
}

static const struct hf_heap_order by_tenant_lag = {tenant_lags_more, offsetof(struct tenant, position)};

static void report_tenants(struct hf_lags *l)
{
    uint32_t n = l->tenants.n < TENANTS_MAX ? l->tenants.n : TENANTS_MAX, n_all = 0, n_active = 0;
    struct hf_sample *all = hf_calloc(2 * (size_t)n + 1, sizeof *all), *active = all + n;
    struct tenant *first[TENANTS_MAX];

    for (uint32_t i = 0; i < n; i++) {
        const struct hf_rights_tenant *named;

        first[i] = l->tenants.at[1];
        hf_heap_remove(&l->tenants, &by_tenant_lag, first[i]);
        named = hf_tenants_of_realm(l->parts->rights, first[i]->realm);
        if (named != NULL)
            all[n_all++] = (struct hf_sample){hf_tenants_name(named), first[i]->lag};
        if (named != NULL && first[i]->n_active != 0)
            active[n_active++] = (struct hf_sample){hf_tenants_name(named), first[i]->active_lag};
    }
    for (uint32_t i = 0; i < n; i++)
        hf_heap_insert(&l->tenants, &by_tenant_lag, first[i]);
    hf_stats_set_series(l->parts->stats, "tenant_group_lag", "tenant",
                        "Sum of the lags of a tenant's consumer groups; leader only", all, n_all);
    hf_stats_set_series(l->parts->stats, "tenant_active_group_lag", "tenant",
                        "The part of tenant_group_lag from groups that have members", active, n_active);
    hf_free(all);
}

static void report(struct hf_lags *l)
{
    struct hf_stats *stats = l->parts->stats;
    uint32_t n = l->groups.n < GROUPS_MAX ? l->groups.n : GROUPS_MAX;
    struct hf_sample *samples = hf_calloc(n + 1, sizeof *samples);
    struct group *first[GROUPS_MAX];

    for (uint32_t i = 0; i < n; i++) {
        first[i] = l->groups.at[1];
        hf_heap_remove(&l->groups, &by_lag, first[i]);
        samples[i] = (struct hf_sample){first[i]->name, first[i]->lag};
    }
    hf_stats_set_series(stats, "consumer_group_lag", "group",
                        "Offsets that a group has not committed, in all partitions of its topics; leader only", samples,
                        n);
    for (uint32_t i = 0; i < n; i++) {
        hf_heap_insert(&l->groups, &by_lag, first[i]);
        samples[i].value = first[i]->members;
    }
    hf_stats_set_series(stats, "consumer_group_members", "group", "Members of a consumer group; leader only", samples,
                        n);
    hf_gauge_set(hf_stats_gauge(stats, "consumer_groups", NULL,
                                "Consumer groups, with those of tenants; 0 except on the leader"),
                 l->groups.n + l->n_in_tenants);
    hf_free(samples);
    report_tenants(l);
    l->is_changed = false;
    l->reported_ms = hf_duty_now_ms(&l->duty);
}

/* ---- visits -------------------------------------------------------------------------------------- */

/* `sign` is 1 or -1. */
static void add_to_tenant(struct hf_lags *l, const struct group *g, int64_t sign)
{
    struct hf_subject subject = {.realm = g->realm, .kind = HF_SUBJECT_REALM};
    struct tenant *t = hf_agenda_get(l->duty.agenda, &subject).ptr;
    int64_t lag = sign * (g->lag < ADDED_LAG_MAX ? g->lag : ADDED_LAG_MAX);

    if (t == NULL)
        t = hf_calloc(1, sizeof *t);
    else
        hf_heap_remove(&l->tenants, &by_tenant_lag, t);
    t->realm = g->realm;
    l->n_in_tenants += sign;
    t->n_groups += sign;
    t->lag += lag;
    t->n_active += g->members != 0 ? sign : 0;
    t->active_lag += g->members != 0 ? lag : 0;
    hf_agenda_set(l->duty.agenda, &subject, (union hf_agenda_value){.ptr = t->n_groups != 0 ? t : NULL});
    if (t->n_groups != 0)
        hf_heap_insert(&l->tenants, &by_tenant_lag, t);
    else
        hf_free(t);
}

static void free_group(struct hf_lags *l, struct group *g)
{
    for (struct reading *r = g->readings; r < g->readings + g->n_readings; r++)
        if (r->topic != NULL)
            hf_list_remove(r->topic, &r->in_topic);
    if (g->realm != 0)
        add_to_tenant(l, g, -1);
    else
        hf_heap_remove(&l->groups, &by_lag, g);
    l->n_remote -= g->is_remote;
    hf_free(g);
}

static void add_reading(struct hf_lags *l, struct group *g, struct hf_slice topic)
{
    struct hf_subject subject = {.realm = g->realm, .kind = HF_SUBJECT_TOPIC, .name = topic};
    union hf_agenda_value readings = hf_agenda_get(l->duty.agenda, &subject);
    struct reading *r = &g->readings[g->n_readings++];

    if (readings.ptr == NULL) {
        readings.ptr = hf_calloc(1, sizeof(struct hf_list));
        hf_agenda_set(l->duty.agenda, &subject, readings);
    }
    *r = (struct reading){.topic = readings.ptr, .group = g};
    hf_list_append(r->topic, &r->in_topic);
}

/* A remote group keeps `lag` until the other shards have replied, and a tenant's group until its split has ended. */
static struct group *read_group(struct hf_lags *l, const struct hf_subject *subject, struct hf_reader in, int64_t lag)
{
    struct hf_slice name = subject->name;
    int64_t members = hf_take_int(&in);
    uint32_t n = hf_take_array(&in);
    struct group *g = hf_calloc(1, sizeof *g + n * sizeof(struct reading) + name.len);
    struct hf_slice rest;

    g->name = hf_slice(memcpy(g->readings + n, name.ptr, name.len), name.len);
    g->realm = subject->realm;
    g->members = members;
    while (g->n_readings < n)
        add_reading(l, g, hf_take_bulk(&in));
    rest = hf_take_value(&in);
    g->is_remote = hf_reply_first_tag(rest) != HF_REPLY_INT && g->realm == 0;
    g->lag = hf_reply_first_tag(rest) == HF_REPLY_INT ? hf_value_int(rest) : lag;
    if (g->is_remote) {
        l->n_remote++;
        hf_buf_put_slice(&l->remote, name);
        hf_buf_put_slice(&l->remote, rest);
    }
    if (g->realm != 0)
        add_to_tenant(l, g, 1);
    else
        hf_heap_insert(&l->groups, &by_lag, g);
    return g;
}

/* The visits of the groups make the list again. */
static void note_readers(struct hf_lags *l, const struct hf_subject *topic)
{
    struct hf_list *readings = hf_agenda_get(l->duty.agenda, topic).ptr;

    if (readings == NULL)
        return;
    HF_LIST_EACH (struct reading, r, readings, in_topic) {
        struct hf_subject group = {.realm = topic->realm, .kind = HF_SUBJECT_GROUP, .name = r->group->name};

        hf_agenda_note(l->duty.agenda, &group, hf_duty_now_ms(&l->duty));
        r->topic = NULL;
    }
    hf_free(readings);
    hf_agenda_set(l->duty.agenda, topic, (union hf_agenda_value){0});
}

static void on_remote_change(void *data, struct hf_slice topic)
{
    struct hf_lags *l = data;

    if (topic.len != 0)
        note_readers(l, &(struct hf_subject){.kind = HF_SUBJECT_TOPIC, .name = topic});
    else
        hf_agenda_scan(l->duty.agenda);
    hf_duty_wake(&l->duty, hf_duty_next_step_ms(&l->duty));
}

static void on_visited(void *data, const struct hf_subject *subject, struct hf_slice result)
{
    struct hf_lags *l = data;

    if (subject->kind == HF_SUBJECT_GROUP) {
        struct group *g = hf_agenda_get(l->duty.agenda, subject).ptr;
        union hf_agenda_value value = {0};

        if (result.len != 0)
            value.ptr = read_group(l, subject, hf_reader(result), g != NULL ? g->lag : 0);
        if (g != NULL)
            free_group(l, g);
        l->is_changed = true;
        hf_agenda_set(l->duty.agenda, subject, value);
    } else if (subject->kind == HF_SUBJECT_TOPIC) {
        note_readers(l, subject);
        if (subject->realm == 0)
            hf_recent_record(l->recent, subject->name);
    }
}

/* ---- rounds -------------------------------------------------------------------------------------- */

/* The partitions of unreachable shards do not count. */
static int64_t sum_lags(const struct hf_lags *l, struct hf_reader in, const struct hf_ranges *ranges, bool *must_poll)
{
    int64_t lag = 0;

    for (uint32_t n = hf_take_array(&in); n != 0 && hf_take_array(&in) == 3; n--) {
        struct hf_slice topic = hf_take_bulk(&in);
        const struct hf_range *range = hf_ranges_find(ranges, topic, hf_take_int(&in));
        int64_t offset = hf_take_int(&in);

        *must_poll |= range == NULL || !hf_recent_covers(l->recent, range->shard);
        if (range != NULL && ckd_add(&lag, lag, hf_range_lag(range, offset)))
            lag = INT64_MAX;
    }
    return lag;
}

static void list_topics(struct hf_reader in, struct hf_buf *topics)
{
    struct hf_slice last = {0};

    for (uint32_t n = hf_take_array(&in); n != 0 && hf_take_array(&in) == 3; n--) {
        struct hf_slice topic = hf_take_bulk(&in);

        if (!hf_slice_eq(topic, last))
            hf_buf_put(topics, &topic, sizeof topic);
        last = topic;
        hf_reply_skip(&in, 2);
    }
}

static void end_round(struct hf_lags *l)
{
    uint64_t again_ms = hf_duty_next_step_ms(&l->duty);
    bool has_more = again_ms == 0 || hf_agenda_is_scanning(l->duty.agenda);

    hf_buf_free(&l->remote);
    if (l->is_changed && (!has_more || hf_duty_now_ms(&l->duty) >= l->reported_ms + INTERVAL_MS))
        report(l);
    hf_duty_done(&l->duty, again_ms);
}

static void on_ranges(void *data, const struct hf_ranges *ranges)
{
    struct hf_lags *l = data;
    int64_t due_ms =
        hf_duty_now_ms(&l->duty) + (int64_t)hf_min_u64(INTERVAL_MS + l->n_remote * POLL_MS_PER_GROUP, POLL_MS_MAX);

    l->query = NULL;
    for (struct hf_reader in = hf_reader(hf_buf_slice(&l->remote)); hf_reader_left(&in) != 0;) {
        struct hf_subject subject = {.kind = HF_SUBJECT_GROUP, .name = hf_read_slice(&in)};
        struct group *g = hf_agenda_get(l->duty.agenda, &subject).ptr;
        bool must_poll = false;

        g->lag = sum_lags(l, hf_reader(hf_read_slice(&in)), ranges, &must_poll);
        hf_heap_update(&l->groups, &by_lag, g);
        if (must_poll)
            hf_agenda_note(l->duty.agenda, &subject, due_ms - due_ms % INTERVAL_MS); /* together with the others */
    }
    end_round(l);
}

static void on_stepped(void *data, bool is_valid)
{
    struct hf_lags *l = data;
    struct hf_buf topics = {0};

    for (struct hf_reader in = hf_reader(hf_buf_slice(&l->remote)); hf_reader_left(&in) != 0;) {
        (void)hf_read_slice(&in);
        list_topics(hf_reader(hf_read_slice(&in)), &topics);
    }
    hf_recent_follow(l->recent, l->n_remote != 0);
    if (!is_valid)
        hf_duty_done(&l->duty, INTERVAL_MS);
    else if (topics.len == 0)
        end_round(l);
    else
        l->query = hf_collect_ranges(l->parts->router, (void *)topics.data, topics.len / sizeof(struct hf_slice),
                                     INTERVAL_MS, on_ranges, l);
    hf_buf_free(&topics);
}

/* The agenda has freed the groups. */
static void on_lead(struct hf_duty *duty, uint64_t term)
{
    struct hf_lags *l = duty->data;

    (void)term;
    hf_heap_free(&l->groups);
    hf_heap_free(&l->tenants);
    l->n_in_tenants = 0;
    hf_buf_free(&l->remote);
    l->n_remote = 0;
    report(l);
    if (l->query == NULL)
        return;
    hf_collect_ranges_cancel(l->query);
    l->query = NULL;
    hf_duty_done(duty, INTERVAL_MS);
}

struct hf_lags *hf_lags_open(struct hf_broker *b)
{
    static const struct hf_agenda_type type = {.name = "lags",
                                               .realms = HF_AGENDA_LIVE,
                                               .list = hf_group_list,
                                               .visit = hf_group_visit_lag,
                                               .on_visited = on_visited,
                                               .on_stepped = on_stepped,
                                               .free_value = hf_free};
    struct hf_lags *l = hf_calloc(1, sizeof *l);

    l->parts = &b->parts;
    l->recent = hf_recent_open(b, on_remote_change, l);
    l->duty = (struct hf_duty){.data = l,
                               .kinds = "gmctp",
                               .settle_ms = INTERVAL_MS,
                               .type = &type,
                               .widen = hf_subject_widen_to_topic,
                               .run = hf_duty_step,
                               .on_lead = on_lead};
    report(l);
    hf_broker_add_duty(b, &l->duty);
    return l;
}

void hf_lags_close(struct hf_lags *l)
{
    hf_free(l->recent);
    hf_free(l);
}
