/* kafka_retention.c: the warnings of --check about records that Holdfast would delete earlier than the source. See
 * kafka.h. */
#include "import/kafka.h"

#include "base/mem.h"
#include "base/util.h"
#include "defaults/defaults.h"

#include <inttypes.h>

#define SAMPLES      4            /* of a partition, at equal distances */
#define SAMPLE_BYTES (256u << 10) /* before compression, like a batch of the copy */
#define FULL_SHARE   0.8          /* of retention.bytes; the rest allows for the error of the estimate */

/* ---- the defaults for new topics -------------------------------------------------------------------------- */

/* `broker` may be NULL. */
static bool find_in_broker(const rd_kafka_ConfigResource_t *broker, const struct hf_default *d, int64_t *out)
{
    size_t n = 0;
    const rd_kafka_ConfigEntry_t **entries = broker ? rd_kafka_ConfigResource_configs(broker, &n) : NULL;

    for (const struct hf_default_alias *a = d->aliases; a < d->aliases + HF_DEFAULT_ALIASES && a->name; a++) {
        for (size_t i = 0; i < n; i++) {
            const char *value = rd_kafka_ConfigEntry_value(entries[i]);

            if (value && strcmp(rd_kafka_ConfigEntry_name(entries[i]), a->name) == 0 && hf_parse_int64(W(value), out)) {
                *out = *out < 0 || *out > INT64_MAX / a->unit ? -1 : *out * a->unit;
                return true;
            }
        }
    }
    return false;
}

/* For a user who may not describe brokers. */
static bool find_in_topics(const struct kafka_move *m, const struct hf_default *d, int64_t *out)
{
    struct kafka_setting s;

    for (const struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        for (struct hf_reader in = hf_reader(hf_buf_slice(&t->settings)); kafka_next_setting(&in, &s);)
            if (!t->has_assumed_settings && !s.is_given && hf_slice_is(s.name, d->setting))
                return hf_parse_int64(s.value, out);
    return false;
}

/* `cluster` may be NULL. */
static void compare_default(struct kafka_move *m, const rd_kafka_ConfigResource_t *broker, redisContext *cluster,
                            const struct hf_default *d)
{
    redisReply *reply = cluster ? redisCommand(cluster, "CONFIG GET %s", d->name) : NULL;
    int64_t ours = -1, theirs;
    bool is_of_cluster = hf_parse_int64(hf_tool_bytes(hf_tool_at(reply, 1)), &ours);

    freeReplyObject(reply);
    if (!is_of_cluster)
        (void)hf_parse_int64(W(d->value), &ours);
    if (ours >= 0 && (find_in_broker(broker, d, &theirs) || find_in_topics(m, d, &theirs)) &&
        (theirs < 0 || theirs > ours))
        kafka_warn(m,
                   "the source's default of %s is %" PRId64 "%s, and %s is %" PRId64
                   ", so topics that are created after the "
                   "move lose records earlier; use CONFIG SET %s %" PRId64,
                   d->setting, theirs, theirs < 0 ? " (no limit)" : "",
                   is_of_cluster ? "the cluster's" : "Holdfast's built-in one", ours, d->name, theirs);
}

static void check_defaults(struct kafka_move *m)
{
    const struct hf_tool *tool = m->im.tool;
    const rd_kafka_ConfigResource_t **results = NULL;
    rd_kafka_ConfigResource_t *resource;
    redisContext *cluster = NULL;
    struct kafka_admin admin;
    char id[16], why[256];
    size_t n = 0;

    snprintf(id, sizeof id, "%" PRId32, m->broker);
    resource = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_BROKER, id);
    kafka_admin_begin(m, m->client, &admin, RD_KAFKA_ADMIN_OP_DESCRIBECONFIGS);
    rd_kafka_DescribeConfigs(m->client, &resource, 1, admin.options, admin.queue);
    rd_kafka_ConfigResource_destroy_array(&resource, 1);
    if (kafka_admin_wait(m, &admin) == RD_KAFKA_RESP_ERR_NO_ERROR)
        results = rd_kafka_DescribeConfigs_result_resources(rd_kafka_event_DescribeConfigs_result(admin.result), &n);
    for (size_t i = 0; i < tool->n_servers && !cluster; i++)
        cluster = hf_tool_connect(tool, tool->servers[i], hf_tool_probe_ms(tool), why, sizeof why);
    compare_default(m, n != 0 ? results[0] : NULL, cluster, &hf_defaults[HF_DEFAULT_RETENTION_MS]);
    compare_default(m, n != 0 ? results[0] : NULL, cluster, &hf_defaults[HF_DEFAULT_RETENTION_BYTES]);
    redisFree(cluster);
    kafka_admin_free(&admin);
}

/* ---- the sizes of partitions, which librdkafka cannot request --------------------------------------------- */

struct sample {
    struct hf_batch_writer writer;
    struct hf_buf batch;
    struct kafka_range range; /* that it represents */
    int64_t end;              /* of the part that was read */
};

struct sampling {
    struct kafka_move *m;
    int64_t index;
    struct sample samples[KAFKA_WINDOW];
};

static int64_t limit_of(const struct kafka_topic *t)
{
    return t->has_retention ? kafka_setting_number(t, "retention.bytes") : -1;
}

static int64_t on_begin(void *data, size_t i)
{
    struct sampling *all = data;
    const struct kafka_slot *slot = &all->m->slots[i];
    struct kafka_range whole = slot->topic->partitions[slot->partition].source;
    int64_t step = (whole.end - whole.first) / SAMPLES;
    struct sample *s = &all->samples[i];

    s->range.first = whole.first + all->index * step;
    s->range.end = s->end = all->index == SAMPLES - 1 ? whole.end : s->range.first + step;
    return limit_of(slot->topic) < 0 || s->range.first >= s->range.end ||
                   kafka_is_noted(all->m, "full %s", slot->topic->name)
               ? -1
               : s->range.first;
}

static bool on_record(void *data, size_t i, const struct kafka_record *record)
{
    struct sample *s = &((struct sampling *)data)->samples[i];

    if (record->offset >= s->range.end)
        return false;
    if (s->batch.len == 0)
        hf_batch_begin(&s->writer, &s->batch);
    hf_batch_add(&s->writer, record->timestamp, record->key, record->value, record->headers, record->n_headers);
    if (s->batch.len < SAMPLE_BYTES)
        return true;
    s->end = record->offset + 1;
    return false;
}

static void on_end(void *data, size_t i, bool is_whole)
{
    struct sampling *all = data;
    const struct kafka_slot *slot = &all->m->slots[i];
    const struct kafka_topic *t = slot->topic;
    struct kafka_partition *p = &t->partitions[slot->partition];
    struct sample *s = &all->samples[i];

    (void)is_whole;
    if (s->batch.len == 0)
        return;
    s->writer.header.attributes |= (uint16_t)kafka_codec_of_slot(all->m, i);
    p->estimated_bytes += (double)hf_batch_finish(&s->writer).len * (double)(s->range.end - s->range.first) /
                          (double)(s->end - s->range.first);
    hf_buf_free(&s->batch);
    if (p->estimated_bytes > FULL_SHARE * (double)limit_of(t) && !kafka_note(all->m, "full %s", t->name))
        kafka_warn(all->m,
                   "topic %s: partition %" PRIu32 " is near or above its retention.bytes of %" PRId64
                   ", so the copy can lack "
                   "the oldest records; Kafka keeps up to a segment more, so raise the limit by segment.bytes",
                   t->name, slot->partition, limit_of(t));
}

void kafka_check_retention(struct kafka_move *m)
{
    struct sampling *all = hf_calloc(1, sizeof *all);

    check_defaults(m);
    for (all->m = m; all->index < SAMPLES; all->index++)
        kafka_read(m, &(struct kafka_reader){on_begin, on_record, on_end, NULL, all});
    hf_free(all);
}
