/* kafka_verify.c: `holdfast import --verify kafka://`, which compares topics, settings, records and the offsets of
 * groups. See kafka.h. */
#include "import/kafka.h"

#include "base/json.h"
#include "base/mem.h"

#include <inttypes.h>

#define NAMED_MAX 100u
#define POLL_MS   100u

struct verify {
    struct kafka_move *m;
    struct hf_buf out;
    struct kafka_comparison records;
    uint64_t n_differences, n_active;
    uint64_t n_lagging; /* offsets of groups */
    bool reports_groups;
};

static void differ(struct verify *v, const char *format, ...) KAFKA_FORMAT(2);

static void differ(struct verify *v, const char *format, ...)
{
    char text[2048];
    va_list args;

    if (++v->n_differences > NAMED_MAX)
        return;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (v->m->im.tool->style == HF_TOOL_JSON) {
        hf_buf_printf(&v->out, "%s", v->out.len != 0 ? "," : "");
        hf_json_string(&v->out, W(text), HF_JSON_TOOL);
    } else {
        hf_tool_put_printable(&v->out, W(text));
        hf_buf_put_u8(&v->out, '\n');
    }
}

static void differ_at(struct kafka_move *m, struct kafka_topic *t, uint32_t partition, int64_t offset, const char *text)
{
    differ(m->step, "topic %s, partition %" PRIu32 ", offset %" PRId64 ": %s", t->name, partition, offset, text);
}

static void differ_by_transaction(struct kafka_move *m, const char *text)
{
    differ(m->step, "%s, so the later records are not copied", text);
}

/* ---- definitions ----------------------------------------------------------------------------------------- */

/* The offsets that closed copies lack, where a missing topic or partition counts as one. Without a closed copy,
 * no move is in progress. */
static uint64_t lag_of(const struct kafka_move *m)
{
    uint64_t lag = 0;
    bool is_moving = false;

    for (const struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++) {
        if (t->is_skipped || t->presence == IMPORT_OPEN)
            continue;
        is_moving |= t->presence == IMPORT_CLOSED;
        lag += t->n_copy_partitions < t->n_partitions;
        for (const struct kafka_partition *p = t->partitions; p < t->partitions + t->n_partitions; p++)
            lag += p->source.end > p->copy.end ? (uint64_t)(p->source.end - p->copy.end) : 0;
    }
    return is_moving ? lag : 0;
}

/* Waits while --follow approaches the ends that the source had at the start. */
static bool await_copy(struct kafka_move *m)
{
    uint64_t since_ms = 0, last = UINT64_MAX;

    while (kafka_look_up(m)) {
        uint64_t lag = lag_of(m);

        if (lag < last)
            since_ms = hf_tool_now_ms();
        last = lag;
        if (lag == 0 || hf_tool_now_ms() - since_ms >= kafka_patience_ms(m) || !kafka_pause(m, POLL_MS))
            return kafka_continues(m);
    }
    return false;
}

static void compare_settings(struct verify *v, const struct kafka_topic *t)
{
    redisReply *description = import_call(&v->m->im, WORDS(W("HF.TOPIC"), W("DESCRIBE"), W(t->name)));
    struct kafka_setting s;

    for (struct hf_reader in = hf_reader(hf_buf_slice(&t->settings)); description && kafka_next_setting(&in, &s);)
        if (kafka_is_essential(s.name) && !kafka_has_setting(description, &s) &&
            !(t->presence == IMPORT_CLOSED && hf_slice_is(s.name, IMPORT_LIMIT_SETTING)))
            differ(v, "topic %s: %.*s is %.*s only in the source", t->name, KAFKA_TEXT(s.name), KAFKA_TEXT(s.value));
    freeReplyObject(description);
}

static void compare_end(struct verify *v, const struct kafka_topic *t, uint32_t index)
{
    const struct kafka_partition *p = &t->partitions[index];

    if (p->copy.end < p->source.end)
        differ(v,
               "topic %s, partition %" PRIu32 ": it ends at %" PRId64 " in the source, at %" PRId64 " in the cluster",
               t->name, index, p->source.end, p->copy.end);
}

static void compare_topic(struct verify *v, struct kafka_topic *t)
{
    if (t->presence == IMPORT_ABSENT) {
        differ(v, "topic %s: the cluster does not have it", t->name);
        t->is_skipped = true;
        return;
    }
    if (t->n_copy_partitions != t->n_partitions)
        differ(v, "topic %s: %" PRIu32 " partition%s in the source, %" PRIu32 " in the cluster", t->name,
               KAFKA_COUNT(t->n_partitions), t->n_copy_partitions);
    if (t->is_different)
        differ(v, "topic %s: the copy has offsets that the source has not reached", t->name);
    compare_settings(v, t);
    for (uint32_t i = 0; i < t->n_partitions; i++)
        if (t->partitions[i].is_known)
            compare_end(v, t, i);
}

/* ---- groups ---------------------------------------------------------------------------------------------- */

/* The import sets an offset after the end to that end. In an open topic, the group may have continued in the cluster.
 */
static void compare_group(void *data, const struct kafka_group *g)
{
    struct verify *v = data;

    v->n_active += g->has_members;
    for (const struct kafka_offset *o = g->offsets; o < g->offsets + g->n && !g->has_members; o++) {
        const struct kafka_partition *p = &o->topic->partitions[o->partition];
        bool is_at_end = o->offset > p->high && o->copy_offset >= p->source.end && o->copy_offset < o->offset;
        bool is_open = o->topic->presence == IMPORT_OPEN;
        char copy[24] = "none";

        if (o->copy_offset == o->offset || is_at_end ? o->has_same_metadata || is_open
                                                     : o->copy_offset > o->offset && is_open)
            continue;
        v->n_lagging += !is_open;
        if (o->copy_offset >= 0)
            snprintf(copy, sizeof copy, "%" PRId64, o->copy_offset);
        if (v->reports_groups)
            differ(v,
                   "group %s, topic %s, partition %" PRIu32 ": offset %" PRId64 " in the source, %s in the cluster%s",
                   g->name, o->topic->name, o->partition, o->offset, copy,
                   o->copy_offset == o->offset ? ", with other metadata" : "");
    }
}

static void compare_groups(struct verify *v)
{
    struct kafka_move *m = v->m;
    uint64_t end_ms = hf_tool_now_ms() + kafka_patience_ms(m);

    v->reports_groups = false;
    do {
        v->n_lagging = 0;
        kafka_visit_groups(m, true, compare_group, v);
    } while (v->n_lagging != 0 && hf_tool_now_ms() < end_ms && kafka_pause(m, POLL_MS));
    m->n_groups = m->n_offsets = v->n_active = 0;
    v->reports_groups = true;
    kafka_visit_groups(m, true, compare_group, v);
}

/* ---- the comparison -------------------------------------------------------------------------------------- */

static void verify_round(struct kafka_move *m)
{
    struct verify *v = m->step;

    v->out.len = v->n_differences = 0;
    v->records = (struct kafka_comparison){.differ = differ_at};
    if (!kafka_list_topics(m) || !kafka_read_settings(m) || !kafka_look_up(m) || !kafka_read_ranges(m))
        return;
    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        for (const struct kafka_partition *p = t->partitions; p < t->partitions + t->n_partitions; p++)
            t->is_different |= t->presence == IMPORT_CLOSED && p->is_known && p->copy.end > p->source.end;
    if (m->is_incomplete || !kafka_await_transactions(m, m->im.tool->timeout_ms, differ_by_transaction) ||
        !await_copy(m))
        return;
    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        if (!t->is_skipped)
            compare_topic(v, t);
    kafka_compare(m, &v->records);
    if (!m->is_incomplete)
        compare_groups(v);
}

static void print_result(const struct verify *v)
{
    const struct kafka_move *m = v->m;

    if (m->im.tool->style == HF_TOOL_JSON) {
        printf("{\"topics\":%zu,\"records\":%" PRIu64 ",\"group_offsets\":%" PRIu64 ",\"differences\":%" PRIu64
               ",\"compacted\":%" PRIu64 ",\"expired\":%" PRIu64 ",\"active_groups\":%" PRIu64 ",\"listed\":[%s]}\n",
               m->n_topics, v->records.n_records, m->n_offsets, v->n_differences, v->records.n_compacted,
               v->records.n_expired, v->n_active, (const char *)v->out.data);
        return;
    }
    printf("%s%zu topic%s, %" PRIu64 " record%s and %" PRIu64 " group offset%s in the source, %" PRIu64 " difference%s",
           (const char *)v->out.data, m->n_topics, kafka_plural(m->n_topics), KAFKA_COUNT(v->records.n_records),
           KAFKA_COUNT(m->n_offsets), KAFKA_COUNT(v->n_differences));
    if (v->n_differences > NAMED_MAX)
        printf(" (the first %u are listed)", NAMED_MAX);
    if (v->records.n_compacted != 0)
        printf(", %" PRIu64 " record%s compacted on one side only", KAFKA_COUNT(v->records.n_compacted));
    if (v->records.n_expired != 0)
        printf(", %" PRIu64 " offset%s already deleted in the cluster", KAFKA_COUNT(v->records.n_expired));
    if (v->n_active != 0)
        printf(", %" PRIu64 " running group%s not compared", KAFKA_COUNT(v->n_active));
    printf("\n");
}

int kafka_verify(struct kafka_move *m)
{
    struct verify v = {.m = m};
    bool is_complete;

    m->step = &v;
    is_complete = kafka_repeat(m, verify_round);
    hf_buf_put_u8(&v.out, 0);
    if (m->im.exit == HF_TOOL_OK)
        print_result(&v);
    hf_buf_free(&v.out);
    m->step = NULL;
    return m->im.exit == HF_TOOL_OK && (!is_complete || v.n_differences != 0) ? HF_TOOL_FAILED : m->im.exit;
}
