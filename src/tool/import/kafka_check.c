/* kafka_check.c: `holdfast import --check kafka://`, which reports before a move what will not work. See kafka.h. */
#include "import/kafka.h"

#include "base/json.h"
#include "base/util.h"
#include "topic/topic.h"

#include <inttypes.h>

#define GROUP_NAME_MAX     1024u
#define METADATA_BYTES_MAX 4096u

struct check {
    struct hf_buf out;
    uint64_t n_errors, n_warnings, n_partitions, n_offsets;
};

static void on_finding(struct kafka_move *m, struct hf_slice text)
{
    const char *level = m->is_failure ? "error" : "warning";
    struct check *c = m->step;

    if (m->im.tool->style == HF_TOOL_JSON) {
        hf_buf_printf(&c->out, "%s{\"level\":\"%s\",\"text\":", c->out.len != 0 ? "," : "", level);
        hf_json_string(&c->out, text, HF_JSON_TOOL);
        hf_buf_put_u8(&c->out, '}');
    } else {
        hf_buf_printf(&c->out, "%s: %.*s\n", level, KAFKA_TEXT(text));
    }
    ++*(m->is_failure ? &c->n_errors : &c->n_warnings);
}

static void check_setting(struct kafka_move *m, const struct kafka_topic *t, const struct kafka_setting *s)
{
    int64_t bytes;

    if (hf_slice_is(s->name, IMPORT_LIMIT_SETTING) && hf_parse_int64(s->value, &bytes) &&
        bytes > HF_TOPIC_BATCH_BYTES_MAX)
        kafka_warn(m, "topic %s: " IMPORT_LIMIT_SETTING " is %" PRId64 ", but Holdfast accepts at most 64 MiB", t->name,
                   bytes);
    if (hf_slice_is(s->name, "remote.storage.enable") && hf_slice_is(s->value, "true"))
        kafka_warn(m, "topic %s: it is tiered; without tier-url, every node stores all of its records", t->name);
    if (hf_glob_match(W("confluent.*"), s->name, false) || hf_glob_match(W("redpanda.*"), s->name, false))
        kafka_warn(m, "topic %s: the setting %.*s is not one of Kafka's, and is not copied", t->name,
                   KAFKA_TEXT(s->name));
}

static void check_topic(struct kafka_move *m, struct kafka_topic *t)
{
    struct check *c = m->step;
    struct kafka_setting s;

    if (t->n_partitions > HF_TOPIC_PARTITIONS_MAX)
        (void)kafka_fail(m, t, "it has %" PRIu32 " partitions, and the limit is %u", t->n_partitions,
                         HF_TOPIC_PARTITIONS_MAX);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&t->settings)); kafka_next_setting(&in, &s);)
        check_setting(m, t, &s);
    c->n_partitions += t->n_partitions;
    for (uint32_t i = 0; i < t->n_partitions; i++)
        c->n_offsets += (uint64_t)(t->partitions[i].high - t->partitions[i].source.first);
}

/* One record of each topic shows that its user may read it. */
static int64_t on_begin(void *data, size_t i)
{
    struct kafka_move *m = data;
    const struct kafka_slot *s = &m->slots[i];
    const struct kafka_range *range = &s->topic->partitions[s->partition].source;

    return range->first == range->end || kafka_note(m, "read %s", s->topic->name) ? -1 : range->end - 1;
}

static bool on_record(void *data, size_t i, const struct kafka_record *record)
{
    (void)data;
    (void)i;
    (void)record;
    return false;
}

static void on_end(void *data, size_t i, bool is_whole)
{
    (void)data;
    (void)i;
    (void)is_whole;
}

static void check_group(void *data, const struct kafka_group *g)
{
    if (strlen(g->name) > GROUP_NAME_MAX)
        (void)kafka_fail(data, NULL, "group %.100s...: its name is longer than %u bytes", g->name, GROUP_NAME_MAX);
    for (size_t i = 0; i < g->n; i++)
        if (g->offsets[i].metadata.len > METADATA_BYTES_MAX)
            (void)kafka_fail(data, NULL, "group %s: an offset has more than %u bytes of metadata", g->name,
                             METADATA_BYTES_MAX);
}

static void check_round(struct kafka_move *m)
{
    struct check *c = m->step;

    c->n_partitions = c->n_offsets = 0;
    if (!kafka_list_topics(m) || !kafka_read_settings(m) || !kafka_read_ranges(m) ||
        !kafka_await_transactions(m, kafka_patience_ms(m), kafka_warn_of_transaction))
        return;
    for (size_t i = 0; i < m->n_topics; i++)
        check_topic(m, &m->topics[i]);
    if (c->n_partitions > HF_PARTITIONS_MAX)
        (void)kafka_fail(m, NULL, "the topics have %" PRIu64 " partitions, and the limit is %u", c->n_partitions,
                         HF_PARTITIONS_MAX);
    kafka_read(m, &(struct kafka_reader){on_begin, on_record, on_end, NULL, m});
    kafka_check_retention(m);
    kafka_visit_groups(m, false, check_group, m);
}

int kafka_check(struct kafka_move *m)
{
    struct check c = {0};

    m->step = &c;
    m->on_finding = on_finding;
    (void)kafka_repeat(m, check_round);
    hf_buf_put_u8(&c.out, 0);
    if (m->im.exit != HF_TOOL_OK)
        fputs(m->im.tool->style == HF_TOOL_JSON ? "" : (const char *)c.out.data, stdout);
    else if (m->im.tool->style == HF_TOOL_JSON)
        printf("{\"findings\":[%s],\"topics\":%zu,\"partitions\":%" PRIu64 ",\"offsets\":%" PRIu64
               ",\"groups\":%" PRIu64 ",\"errors\":%" PRIu64 ",\"warnings\":%" PRIu64 "}\n",
               (const char *)c.out.data, m->n_topics, c.n_partitions, c.n_offsets, m->n_groups, c.n_errors,
               c.n_warnings);
    else
        printf("%s%zu topic%s with %" PRIu64 " partition%s and up to %" PRIu64 " record%s, %" PRIu64 " group%s\n"
               "%" PRIu64 " error%s, %" PRIu64 " warning%s\n",
               (const char *)c.out.data, m->n_topics, kafka_plural(m->n_topics), KAFKA_COUNT(c.n_partitions),
               KAFKA_COUNT(c.n_offsets), KAFKA_COUNT(m->n_groups), KAFKA_COUNT(c.n_errors), KAFKA_COUNT(c.n_warnings));
    hf_buf_free(&c.out);
    m->step = NULL;
    return m->im.exit == HF_TOOL_OK && c.n_errors != 0 ? HF_TOOL_FAILED : m->im.exit;
}
