/* kafka_verify.c: `holdfast import --verify kafka://`, which compares topics, settings, records and the offsets of
 * groups. See kafka.h. */
#include "import/kafka.h"

#include "base/json.h"
#include "base/mem.h"

#include <inttypes.h>

#define NAMED_MAX    100u
#define PAGE_RECORDS "2000"
#define CATCH_UP_MS  5000u /* without progress, after which a lag is a difference */
#define POLL_MS      100u

struct verify {
    struct kafka_move *m;
    struct hf_buf out;
    uint64_t n_records, n_differences, n_compacted, n_expired, n_active;
    uint64_t n_lagging; /* offsets of groups */
    bool reports_groups;
    int64_t next[KAFKA_WINDOW]; /* the first offset of the copy that has not been compared */
    /* The page of HF.FETCH, which belongs to one slot at a time. */
    redisReply *page;
    size_t page_slot, page_at;
    struct hf_tool_progress progress;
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
        hf_json_bytes(&v->out, W(text), HF_JSON_LEGACY_LATIN1);
    } else {
        hf_tool_put_printable(&v->out, W(text));
        hf_buf_put_u8(&v->out, '\n');
    }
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

static uint64_t patience_ms(const struct kafka_move *m)
{
    return m->im.tool->timeout_ms < CATCH_UP_MS ? m->im.tool->timeout_ms : CATCH_UP_MS;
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
        if (lag == 0 || hf_tool_now_ms() - since_ms >= patience_ms(m) || !kafka_pause(m, POLL_MS))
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

/* Limits the range of the source to what both sides have. Returns the number of these offsets. */
static uint64_t compare_range(struct verify *v, const struct kafka_topic *t, uint32_t index)
{
    struct kafka_partition *p = &t->partitions[index];

    if (p->copy.end < p->source.end)
        differ(v,
               "topic %s, partition %" PRIu32 ": it ends at %" PRId64 " in the source, at %" PRId64 " in the cluster",
               t->name, index, p->source.end, p->copy.end);
    /* --follow trims the copy to a later first offset of the source, and an open topic has its own retention. */
    if (p->copy.first > p->source.first)
        v->n_expired += (uint64_t)((p->copy.first < p->source.end ? p->copy.first : p->source.end) - p->source.first);
    p->source.first = p->source.first > p->copy.first ? p->source.first : p->copy.first;
    p->source.end = p->source.end < p->copy.end ? p->source.end : p->copy.end;
    return p->source.end > p->source.first ? (uint64_t)(p->source.end - p->source.first) : 0;
}

static uint64_t compare_topic(struct verify *v, struct kafka_topic *t)
{
    uint64_t n = 0;

    if (t->presence == IMPORT_ABSENT) {
        differ(v, "topic %s: the cluster does not have it", t->name);
        t->is_skipped = true;
        return 0;
    }
    if (t->n_copy_partitions != t->n_partitions)
        differ(v, "topic %s: %" PRIu32 " partition%s in the source, %" PRIu32 " in the cluster", t->name,
               KAFKA_COUNT(t->n_partitions), t->n_copy_partitions);
    if (t->is_different)
        differ(v, "topic %s: the copy has offsets that the source has not reached", t->name);
    compare_settings(v, t);
    for (uint32_t i = 0; i < t->n_partitions; i++)
        n += t->partitions[i].is_known ? compare_range(v, t, i) : 0;
    return n;
}

/* ---- records --------------------------------------------------------------------------------------------- */

static void drop_page(struct verify *v)
{
    freeReplyObject(v->page);
    v->page = NULL;
}

/* --follow or the retention may have trimmed the copy since the comparison began. */
static bool skip_trimmed(struct verify *v, size_t i)
{
    const struct kafka_slot *s = &v->m->slots[i];
    redisReply *rows = import_call(&v->m->im, WORDS(W("HF.TOPIC"), W("OFFSETS"), W(s->topic->name)));
    int64_t first = (int64_t)hf_tool_uint(hf_tool_at(rows, s->partition), "first");

    freeReplyObject(rows);
    if (first <= v->next[i])
        return false;
    s->topic->partitions[s->partition].copy.first = v->next[i] = first;
    return true;
}

/* Returns the next record of the copy if it is before `until`, or else NULL. */
static const redisReply *peek(struct verify *v, size_t i, int64_t until)
{
    const struct kafka_slot *s = &v->m->slots[i];

    while (v->next[i] < until && !v->m->is_incomplete && kafka_continues(v->m)) {
        const redisReply *result = v->page_slot == i ? hf_tool_at(v->page, 0) : NULL;
        const redisReply *record = hf_tool_at(hf_tool_at(result, 2), v->page_at);

        if (hf_tool_count(record) != 0)
            return record->element[0]->integer < until ? record : NULL;
        if (hf_tool_at(result, 1)->integer > v->next[i])
            v->next[i] = hf_tool_at(result, 1)->integer;
        drop_page(v);
        if (v->next[i] >= until)
            break;
        v->page = import_call(&v->m->im, WORDS(W("HF.FETCH"), W(s->topic->name), NUMBER(s->partition),
                                               NUMBER(v->next[i]), W("COUNT"), W(PAGE_RECORDS)));
        v->page_slot = i;
        v->page_at = 0;
        if (v->page && hf_tool_at(hf_tool_at(v->page, 0), 1)->integer <= v->next[i] && !skip_trimmed(v, i))
            (void)kafka_postpone(v->m, "topic %s: cannot read partition %" PRIu32 " in the cluster: %s", s->topic->name,
                                 s->partition, v->page->str ? v->page->str : "it returns no records");
    }
    return NULL;
}

static void advance(struct verify *v, size_t i, const redisReply *record)
{
    v->next[i] = record->element[0]->integer + 1;
    v->page_at++;
}

static void differ_at(struct verify *v, size_t i, int64_t offset, const char *text, const char *part)
{
    const struct kafka_slot *s = &v->m->slots[i];

    differ(v, "topic %s, partition %" PRIu32 ", offset %" PRId64 ": %s%s", s->topic->name, s->partition, offset, text,
           part);
}

/* Each side deletes and compacts by itself. */
static void note_single(struct verify *v, size_t i, int64_t offset, const char *side)
{
    const struct kafka_slot *s = &v->m->slots[i];

    if (offset < s->topic->partitions[s->partition].copy.first)
        v->n_expired++;
    else if (s->topic->is_compacted)
        v->n_compacted++;
    else
        differ_at(v, i, offset, "the record is only in the ", side);
}

static void pass_copies(struct verify *v, size_t i, int64_t until)
{
    for (const redisReply *copy; (copy = peek(v, i, until)) != NULL; advance(v, i, copy))
        note_single(v, i, copy->element[0]->integer, "cluster");
}

static int64_t on_begin(void *data, size_t i)
{
    struct verify *v = data;
    const struct kafka_slot *s = &v->m->slots[i];

    return v->m->is_incomplete ? -1 : (v->next[i] = s->topic->partitions[s->partition].source.first);
}

static bool on_record(void *data, size_t i, const struct kafka_record *record)
{
    struct verify *v = data;
    const redisReply *copy;
    const char *part;

    pass_copies(v, i, record->offset);
    if ((copy = peek(v, i, record->offset + 1)) == NULL) {
        note_single(v, i, record->offset, "source");
    } else {
        if ((part = kafka_compare_record(record, copy)) != NULL)
            differ_at(v, i, record->offset, "the records differ in the ", part);
        advance(v, i, copy);
    }
    if (++v->n_records % 1024 == 0)
        hf_tool_progress_step(&v->progress, v->n_records);
    return !v->m->is_incomplete;
}

static void on_end(void *data, size_t i, bool is_whole)
{
    struct verify *v = data;
    const struct kafka_slot *s = &v->m->slots[i];

    if (is_whole)
        pass_copies(v, i, s->topic->partitions[s->partition].source.end);
    if (v->page_slot == i)
        drop_page(v);
}

/* ---- groups ---------------------------------------------------------------------------------------------- */

/* In an open topic, the group may have continued in the cluster. */
static void compare_group(void *data, const struct kafka_group *g)
{
    struct verify *v = data;

    v->n_active += g->has_members;
    for (const struct kafka_offset *o = g->offsets; o < g->offsets + g->n && !g->has_members; o++) {
        bool is_open = o->topic->presence == IMPORT_OPEN;
        char copy[24] = "none";

        if (o->copy_offset == o->offset ? o->has_same_metadata || is_open : o->copy_offset > o->offset && is_open)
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
    uint64_t end_ms = hf_tool_now_ms() + patience_ms(m);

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
    uint64_t total = 0;

    v->out.len = v->n_records = v->n_differences = v->n_compacted = v->n_expired = 0;
    if (!kafka_list_topics(m) || !kafka_read_settings(m) || !kafka_look_up(m) || !kafka_read_ranges(m))
        return;
    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        for (const struct kafka_partition *p = t->partitions; p < t->partitions + t->n_partitions; p++)
            t->is_different |= t->presence == IMPORT_CLOSED && p->is_known && p->copy.end > p->source.end;
    if (m->is_incomplete || !await_copy(m))
        return;
    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        total += t->is_skipped ? 0 : compare_topic(v, t);
    hf_tool_progress_begin(&v->progress, "comparing records", total, false, m->im.plan->is_quiet);
    v->progress.unit = "offsets";
    kafka_read(m, &(struct kafka_reader){on_begin, on_record, on_end, NULL, v});
    v->progress.done = m->is_incomplete ? v->progress.done : total;
    hf_tool_progress_end(&v->progress);
    if (!m->is_incomplete)
        compare_groups(v);
}

static void print_result(const struct verify *v)
{
    const struct kafka_move *m = v->m;

    if (m->im.tool->style == HF_TOOL_JSON) {
        printf("{\"topics\":%zu,\"records\":%" PRIu64 ",\"group_offsets\":%" PRIu64 ",\"differences\":%" PRIu64
               ",\"compacted\":%" PRIu64 ",\"expired\":%" PRIu64 ",\"active_groups\":%" PRIu64 ",\"listed\":[%s]}\n",
               m->n_topics, v->n_records, m->n_offsets, v->n_differences, v->n_compacted, v->n_expired, v->n_active,
               (const char *)v->out.data);
        return;
    }
    printf("%s%zu topic%s, %" PRIu64 " record%s and %" PRIu64 " group offset%s in the source, %" PRIu64 " difference%s",
           (const char *)v->out.data, m->n_topics, kafka_plural(m->n_topics), KAFKA_COUNT(v->n_records),
           KAFKA_COUNT(m->n_offsets), KAFKA_COUNT(v->n_differences));
    if (v->n_differences > NAMED_MAX)
        printf(" (the first %u are listed)", NAMED_MAX);
    if (v->n_compacted != 0)
        printf(", %" PRIu64 " record%s compacted on one side only", KAFKA_COUNT(v->n_compacted));
    if (v->n_expired != 0)
        printf(", %" PRIu64 " offset%s already deleted in the cluster", KAFKA_COUNT(v->n_expired));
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
