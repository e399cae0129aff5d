/* kafka_catalog.c: reads the topics of the source, with their settings and the ranges of their partitions. See
 * kafka.h. */
#include "import/kafka.h"

#include "base/mem.h"
#include "base/util.h"
#include "topic/topic.h"

#include <inttypes.h>
#include <stdlib.h>

#define TOPICS_A_REQUEST     200u
#define PARTITIONS_A_REQUEST 500 /* librdkafka's time is quadratic in it */

static bool is_among(struct hf_slice name, const char *const *names)
{
    while (*names && !hf_slice_eq(name, W(*names)))
        names++;
    return *names != NULL;
}

/* ---- topics ---------------------------------------------------------------------------------------------- */

bool kafka_is_selected(const struct kafka_move *m, struct hf_slice topic)
{
    static const char *const internal[] = {"__consumer_offsets", "__transaction_state",   "__share_group_state",
                                           "__cluster_metadata", "__remote_log_metadata", NULL};
    const struct hf_buf *excluded = &m->options->excluded_topics;

    return !is_among(topic, internal) && import_matches(&m->im.plan->topic_patterns, topic) &&
           (excluded->len == 0 || !import_matches(excluded, topic));
}

static int compare_topics(const void *a, const void *b)
{
    return strcmp(((const struct kafka_topic *)a)->name, ((const struct kafka_topic *)b)->name);
}

static struct kafka_topic *find_in(struct kafka_topic *topics, size_t n, const char *name)
{
    struct kafka_topic key = {.name = (char *)(uintptr_t)name};

    return n != 0 ? bsearch(&key, topics, n, sizeof key, compare_topics) : NULL;
}

struct kafka_topic *kafka_find_topic(const struct kafka_move *m, const char *name)
{
    return find_in(m->topics, m->n_topics, name);
}

void kafka_free_topics(struct kafka_move *m)
{
    for (size_t i = 0; i < m->n_topics; i++) {
        hf_free(m->topics[i].name);
        hf_free(m->topics[i].partitions);
        hf_buf_free(&m->topics[i].settings);
    }
    hf_free(m->topics);
    m->topics = NULL;
    m->n_topics = 0;
}

static void take_topic(struct kafka_move *m, struct kafka_topic *t, const struct rd_kafka_metadata_topic *from)
{
    const struct kafka_topic *old = kafka_find_topic(m, from->topic);

    *t = (struct kafka_topic){.name = hf_strdup(from->topic),
                              .n_partitions = (uint32_t)from->partition_cnt,
                              .partitions = hf_calloc((size_t)from->partition_cnt + 1, sizeof *t->partitions),
                              .ends = old ? old->ends : UINT64_MAX,
                              .copied_ms = old ? old->copied_ms : 0};
    if (from->err != RD_KAFKA_RESP_ERR_NO_ERROR || t->n_partitions == 0) {
        t->is_skipped = true;
        (void)kafka_source_error(m, t, "describe it", from->err ? from->err : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE);
    }
    for (uint32_t i = 0; i < t->n_partitions; i++) {
        const struct rd_kafka_metadata_partition *p = &from->partitions[i];

        if (old && i < old->n_partitions)
            t->partitions[i].watch = old->partitions[i].watch;
        if ((uint32_t)p->id < t->n_partitions && p->leader >= 0)
            t->partitions[p->id].is_known = true;
        else
            (void)kafka_postpone(m, "topic %s: partition %" PRId32 " has no leader", t->name, p->id);
    }
}

/* The groups of such a partition would be missing from the list without an error. */
static void require_coordinators(struct kafka_move *m, const struct rd_kafka_metadata_topic *topic)
{
    for (int i = 0; i < topic->partition_cnt; i++)
        if (topic->partitions[i].leader < 0)
            (void)kafka_postpone(m, "a partition of %s has no leader", topic->topic);
}

/* A pattern without a match is probably mistyped. */
static bool has_matches(struct kafka_move *m)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(&m->im.plan->topic_patterns)); hf_reader_left(&in) != 0;) {
        struct hf_slice pattern = hf_read_slice(&in);
        size_t i = 0;

        while (i < m->n_topics && !hf_glob_match(pattern, W(m->topics[i].name), false))
            i++;
        if (i == m->n_topics)
            return hf_tool_fail_once(&m->im.exit, HF_TOOL_FAILED,
                                     "the source has no topic to import that matches '%.*s'", (int)pattern.len,
                                     (const char *)pattern.ptr);
    }
    return m->n_topics != 0 || hf_tool_fail_once(&m->im.exit, HF_TOOL_FAILED,
                                                 "the source has no topic to import, or hides them from its user");
}

bool kafka_list_topics(struct kafka_move *m)
{
    const struct rd_kafka_metadata *metadata;
    rd_kafka_resp_err_t error = rd_kafka_metadata(m->client, 1, NULL, &metadata, kafka_timeout_ms(m));
    struct kafka_topic *topics;
    size_t n = 0;

    if (error != RD_KAFKA_RESP_ERR_NO_ERROR)
        return kafka_source_error(m, NULL, "list the topics", error);
    topics = hf_calloc((size_t)metadata->topic_cnt + 1, sizeof *topics);
    for (int i = 0; i < metadata->topic_cnt; i++)
        if (kafka_is_selected(m, W(metadata->topics[i].topic)))
            take_topic(m, &topics[n++], &metadata->topics[i]);
        else if (strcmp(metadata->topics[i].topic, "__consumer_offsets") == 0)
            require_coordinators(m, &metadata->topics[i]);
    /* The controller may be unknown. Without the id of the broker that has answered, each is tried in turn. */
    m->broker = metadata->orig_broker_id >= 0 || metadata->broker_cnt <= 0
                    ? metadata->orig_broker_id
                    : metadata->brokers[m->n_listings++ % (unsigned)metadata->broker_cnt].id;
    rd_kafka_metadata_destroy(metadata);
    qsort(topics, n, sizeof *topics, compare_topics);
    for (size_t i = 0; i < m->n_topics; i++)
        if (m->topics[i].presence == IMPORT_CLOSED && !find_in(topics, n, m->topics[i].name))
            kafka_warn(m, "topic %s: the source no longer has it; the copy is kept", m->topics[i].name);
    kafka_free_topics(m);
    m->topics = topics;
    m->n_topics = n;
    return !m->is_first || has_matches(m);
}

/* ---- settings -------------------------------------------------------------------------------------------- */

bool kafka_is_essential(struct hf_slice name)
{
    static const char *const names[] = {"cleanup.policy",
                                        "delete.retention.ms",
                                        "max.compaction.lag.ms",
                                        IMPORT_LIMIT_SETTING,
                                        "message.timestamp.type",
                                        "min.cleanable.dirty.ratio",
                                        "min.compaction.lag.ms",
                                        "retention.bytes",
                                        "retention.ms",
                                        "segment.ms",
                                        NULL};

    return is_among(name, names);
}

bool kafka_next_setting(struct hf_reader *in, struct kafka_setting *out)
{
    if (hf_reader_left(in) == 0)
        return false;
    out->name = hf_read_slice(in);
    out->value = hf_read_slice(in);
    out->is_given = hf_read_u8(in) != 0;
    return true;
}

int64_t kafka_setting_number(const struct kafka_topic *t, const char *name)
{
    struct kafka_setting s;
    int64_t number;

    for (struct hf_reader in = hf_reader(hf_buf_slice(&t->settings)); kafka_next_setting(&in, &s);)
        if (hf_slice_is(s.name, name) && hf_parse_int64(s.value, &number))
            return number;
    return -1;
}

static void add_setting(struct kafka_topic *t, const char *name, const char *value, bool is_given)
{
    if (!value || !(is_given || kafka_is_essential(W(name))))
        return;
    /* Kafka treats every negative value as no limit. */
    if (strncmp(name, "retention.", strlen("retention.")) == 0 && *value == '-')
        value = "-1";
    hf_buf_put_slice(&t->settings, W(name));
    hf_buf_put_slice(&t->settings, W(value));
    hf_buf_put_u8(&t->settings, is_given);
    t->is_compacted |= strcmp(name, "cleanup.policy") == 0 && strstr(value, "compact") != NULL;
    t->has_retention |= strcmp(name, "cleanup.policy") == 0 && strstr(value, "delete") != NULL;
}

static void assume_settings(struct kafka_move *m, struct kafka_topic *t)
{
    (void)kafka_lose(m, "the source does not report the settings of topics, so the copies keep their records forever");
    t->has_assumed_settings = true;
    add_setting(t, "cleanup.policy", "delete", false);
    add_setting(t, "retention.bytes", "-1", false);
    add_setting(t, "retention.ms", "-1", false);
}

static void warn_of_size_limit(struct kafka_move *m, const struct kafka_topic *t)
{
    if (!m->options->checks && t->has_retention && kafka_setting_number(t, "retention.bytes") >= 0)
        kafka_warn(m, "the copies of topics with retention.bytes can lack the oldest records, because Kafka keeps "
                      "up to a segment more than that limit, and Holdfast does not; --check names them");
}

static void take_settings(struct kafka_move *m, const rd_kafka_ConfigResource_t *resource)
{
    struct kafka_topic *t = kafka_find_topic(m, rd_kafka_ConfigResource_name(resource));
    size_t n = 0;
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(resource, &n);

    if (t && rd_kafka_ConfigResource_error(resource) != RD_KAFKA_RESP_ERR_NO_ERROR) {
        (void)kafka_source_error(m, t, "read its settings", rd_kafka_ConfigResource_error(resource));
    } else if (t) {
        for (size_t i = 0; i < n; i++)
            add_setting(t, rd_kafka_ConfigEntry_name(entries[i]), rd_kafka_ConfigEntry_value(entries[i]),
                        rd_kafka_ConfigEntry_source(entries[i]) == RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG);
        if (t->settings.len == 0)
            assume_settings(m, t);
        warn_of_size_limit(m, t);
    }
}

static bool read_some_settings(struct kafka_move *m, struct kafka_topic **topics, size_t n)
{
    rd_kafka_ConfigResource_t *resources[TOPICS_A_REQUEST];
    const rd_kafka_ConfigResource_t **results = NULL;
    rd_kafka_resp_err_t error;
    struct kafka_admin admin;
    size_t n_results = 0;
    char why[128];

    for (size_t i = 0; i < n; i++)
        resources[i] = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topics[i]->name);
    kafka_admin_begin(m, m->client, &admin, RD_KAFKA_ADMIN_OP_DESCRIBECONFIGS);
    if (m->broker >= 0)
        (void)rd_kafka_AdminOptions_set_broker(admin.options, m->broker, why, sizeof why);
    rd_kafka_DescribeConfigs(m->client, resources, n, admin.options, admin.queue);
    rd_kafka_ConfigResource_destroy_array(resources, n);
    error = kafka_admin_wait(m, &admin);
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR)
        results =
            rd_kafka_DescribeConfigs_result_resources(rd_kafka_event_DescribeConfigs_result(admin.result), &n_results);
    for (size_t i = 0; i < n_results; i++)
        take_settings(m, results[i]);
    kafka_admin_free(&admin);
    if (error != RD_KAFKA_RESP_ERR_NO_ERROR && error != RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE)
        return kafka_source_error(m, NULL, "read the settings of topics", error);
    for (size_t i = 0; i < n; i++) {
        if (error == RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE)
            assume_settings(m, topics[i]);
        else if (topics[i]->settings.len == 0 && !topics[i]->is_skipped)
            topics[i]->is_skipped = !kafka_postpone(m, "topic %s: the source has not described it", topics[i]->name);
    }
    return true;
}

bool kafka_read_settings(struct kafka_move *m)
{
    struct kafka_topic *topics[TOPICS_A_REQUEST];

    for (size_t next = 0, n; next < m->n_topics;) {
        for (n = 0; next < m->n_topics && n < TOPICS_A_REQUEST; next++)
            if (!m->topics[next].is_skipped)
                topics[n++] = &m->topics[next];
        if (!kafka_continues(m) || (n != 0 && !read_some_settings(m, topics, n)))
            return false;
    }
    return true;
}

/* ---- ranges ---------------------------------------------------------------------------------------------- */

enum position { FIRST, STABLE, END };

static void take_end(struct kafka_partition *p, int64_t end)
{
    struct kafka_watch *w = &p->watch;

    w->read_ms = hf_tool_now_ms();
    p->source.end = end > p->source.first ? end : p->source.first;
    p->high = p->high > p->source.end ? p->high : p->source.end;
    if (w->since_ms == 0 || p->high < w->first_high)
        w->first_high = p->high;
    if (w->since_ms == 0 || p->source.end != w->end || p->source.end == p->high)
        w->since_ms = w->read_ms;
    w->end = p->source.end;
}

static void take_offset(struct kafka_move *m, enum position position, const rd_kafka_topic_partition_t *result)
{
    struct kafka_topic *t = kafka_find_topic(m, result->topic);
    struct kafka_partition *p = &t->partitions[result->partition];

    if (result->err != RD_KAFKA_RESP_ERR_NO_ERROR || result->offset < 0)
        p->is_known = kafka_postpone(m, "topic %s: partition %" PRId32 " is unavailable", t->name, result->partition);
    else if (position == FIRST)
        p->source.first = result->offset;
    else if (position == STABLE)
        take_end(p, result->offset);
    else
        p->high = result->offset;
}

static bool read_offsets(struct kafka_move *m, rd_kafka_t *client, enum position position)
{
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;
    size_t topic = 0;
    uint32_t partition = 0;

    while (topic < m->n_topics && error == RD_KAFKA_RESP_ERR_NO_ERROR && kafka_continues(m)) {
        rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(PARTITIONS_A_REQUEST);

        while (topic < m->n_topics && list->cnt < PARTITIONS_A_REQUEST) {
            const struct kafka_topic *t = &m->topics[topic];

            if (t->is_skipped || partition == t->n_partitions) {
                topic++;
                partition = 0;
            } else if (t->partitions[partition++].is_known) {
                rd_kafka_topic_partition_list_add(list, t->name, (int32_t)partition - 1)->offset =
                    position == FIRST ? RD_KAFKA_OFFSET_BEGINNING : RD_KAFKA_OFFSET_END;
            }
        }
        if (list->cnt != 0)
            error = rd_kafka_offsets_for_times(client, list, kafka_timeout_ms(m));
        for (int i = 0; error == RD_KAFKA_RESP_ERR_NO_ERROR && i < list->cnt; i++)
            take_offset(m, position, &list->elems[i]);
        rd_kafka_topic_partition_list_destroy(list);
    }
    return error == RD_KAFKA_RESP_ERR_NO_ERROR ? kafka_continues(m)
                                               : kafka_source_error(m, NULL, "read the offsets of partitions", error);
}

static bool read_stable_ends(struct kafka_move *m)
{
    if (!read_offsets(m, m->client, STABLE))
        return false;
    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++) {
        uint64_t ends = 0;

        for (uint32_t i = 0; i < t->n_partitions; i++)
            ends += (uint64_t)t->partitions[i].source.end;
        if (ends != t->ends && !t->is_skipped && !m->is_first)
            snprintf(m->busy, sizeof m->busy, "topic %s is receiving records", t->name);
        t->ends = ends;
    }
    return true;
}

/* The high watermarks are read before the stable ends, so that a new record is not mistaken for an open transaction
 * (R440). */
bool kafka_read_ranges(struct kafka_move *m)
{
    const struct rd_kafka_metadata *metadata;
    rd_kafka_resp_err_t error;

    if (!kafka_uncommitted_client(m))
        return false;
    /* This client has its own cache of partitions and leaders. */
    error = rd_kafka_metadata(m->uncommitted_client, 1, NULL, &metadata, kafka_timeout_ms(m));
    if (error != RD_KAFKA_RESP_ERR_NO_ERROR)
        return kafka_source_error(m, NULL, "list the topics", error);
    rd_kafka_metadata_destroy(metadata);
    return read_offsets(m, m->client, FIRST) && read_offsets(m, m->uncommitted_client, END) && read_stable_ends(m);
}
