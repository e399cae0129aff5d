/* kafka_compare.c: compares the records of partitions with those of their copies. See kafka.h. */
#include "import/kafka.h"

#include "import/kafka_keys.h"

#include <inttypes.h>

#define PAGE_RECORDS   "2000"
#define KEYS_IN_MEMORY 500000u /* of about 90 bytes each */

struct walk {
    struct kafka_move *m;
    struct kafka_comparison *c;
    int64_t next[KAFKA_WINDOW]; /* the first offset of the copy that has not been compared */
    /* The page of HF.FETCH, which belongs to one slot at a time. */
    redisReply *page;
    size_t page_slot, page_at;
    struct hf_tool_progress progress;
    struct kafka_keys keys;
    bool has_singles;
};

static struct kafka_partition *partition_of(const struct walk *w, size_t i)
{
    return &w->m->slots[i].topic->partitions[w->m->slots[i].partition];
}

/* Without a retention, a key before the first offset of one side is a difference too. */
static bool keeps_all_keys(const struct kafka_topic *t)
{
    return t->is_compacted && !t->has_retention;
}

/* ---- reading the copy ------------------------------------------------------------------------------------- */

static void drop_page(struct walk *w)
{
    freeReplyObject(w->page);
    w->page = NULL;
}

/* --follow or the retention may have trimmed the copy since the comparison began. */
static bool skip_trimmed(struct walk *w, size_t i)
{
    const struct kafka_slot *s = &w->m->slots[i];
    redisReply *rows = import_call(&w->m->im, WORDS(W("HF.TOPIC"), W("OFFSETS"), W(s->topic->name)));
    int64_t first = (int64_t)hf_tool_uint(hf_tool_at(rows, s->partition), "first");

    freeReplyObject(rows);
    if (first <= w->next[i])
        return false;
    s->topic->partitions[s->partition].copy.first = w->next[i] = first;
    return true;
}

/* Returns the next record of the copy if it is before `until`, or else NULL. */
static const redisReply *peek(struct walk *w, size_t i, int64_t until)
{
    const struct kafka_slot *s = &w->m->slots[i];

    while (w->next[i] < until && !w->m->is_incomplete && kafka_continues(w->m)) {
        const redisReply *result = w->page_slot == i ? hf_tool_at(w->page, 0) : NULL;
        const redisReply *record = hf_tool_at(hf_tool_at(result, 2), w->page_at);

        if (hf_tool_count(record) != 0)
            return record->element[0]->integer < until ? record : NULL;
        if (hf_tool_at(result, 1)->integer > w->next[i])
            w->next[i] = hf_tool_at(result, 1)->integer;
        drop_page(w);
        if (w->next[i] >= until)
            break;
        w->page = import_call(&w->m->im, WORDS(W("HF.FETCH"), W(s->topic->name), NUMBER(s->partition),
                                               NUMBER(w->next[i]), W("COUNT"), W(PAGE_RECORDS)));
        w->page_slot = i;
        w->page_at = 0;
        if (w->page && hf_tool_at(hf_tool_at(w->page, 0), 1)->integer <= w->next[i] && !skip_trimmed(w, i))
            (void)kafka_postpone(w->m, "topic %s: cannot read partition %" PRIu32 " in the cluster: %s", s->topic->name,
                                 s->partition, w->page->str ? w->page->str : "it returns no records");
    }
    return NULL;
}

static void advance(struct walk *w, size_t i, const redisReply *record)
{
    w->next[i] = record->element[0]->integer + 1;
    w->page_at++;
}

/* ---- the offsets that both sides have reached ------------------------------------------------------------- */

static void differ_at(struct walk *w, size_t i, int64_t offset, const char *text, const char *part)
{
    const struct kafka_slot *s = &w->m->slots[i];
    char line[80];

    snprintf(line, sizeof line, "%s%s", text, part);
    w->c->differ(w->m, s->topic, s->partition, offset, line);
}

static struct hf_slice bytes_at(const redisReply *record, size_t i)
{
    const redisReply *part = hf_tool_at(record, i);

    return part->type == REDIS_REPLY_NIL ? (struct hf_slice){NULL, 0} : hf_tool_bytes(part);
}

static struct kafka_record record_of(const redisReply *copy)
{
    return (struct kafka_record){
        .offset = copy->element[0]->integer, .key = bytes_at(copy, 2), .value = bytes_at(copy, 3)};
}

static void add_key(struct walk *w, size_t i, struct kafka_record record, uint16_t sides)
{
    const struct kafka_slot *s = &w->m->slots[i];
    struct kafka_key_place place = {record.offset, (uint32_t)(s->topic - w->m->topics), (uint16_t)s->partition, sides};

    if (s->topic->is_compacted && record.key.ptr)
        kafka_keys_add(&w->keys, place, record.key, record.value);
    w->m->is_incomplete |= w->keys.error != 0;
}

/* Each side deletes and compacts by itself. Only Kafka's compaction removes records without a key. */
static void note_single(struct walk *w, size_t i, struct kafka_record record, uint16_t side)
{
    const struct kafka_topic *t = w->m->slots[i].topic;

    if (record.offset < partition_of(w, i)->copy.first && !keeps_all_keys(t)) {
        w->c->n_expired++;
    } else if (t->is_compacted && (record.key.ptr || side == KAFKA_IN_COPY)) {
        w->c->n_compacted++;
        w->has_singles = partition_of(w, i)->has_singles = true;
        add_key(w, i, record, side);
    } else {
        differ_at(w, i, record.offset, "the record is only in the ", side == KAFKA_IN_COPY ? "cluster" : "source");
    }
}

static void pass_copies(struct walk *w, size_t i, int64_t until)
{
    for (const redisReply *copy; (copy = peek(w, i, until)) != NULL; advance(w, i, copy))
        note_single(w, i, record_of(copy), KAFKA_IN_COPY);
}

static int64_t on_begin(void *data, size_t i)
{
    struct walk *w = data;
    const struct kafka_partition *p = partition_of(w, i);

    if (w->m->is_incomplete || p->compared_end == 0)
        return -1;
    w->next[i] = p->copy.first;
    if (keeps_all_keys(w->m->slots[i].topic))
        return p->source.first;
    if (w->next[i] < p->source.first)
        w->next[i] = p->source.first;
    return w->next[i];
}

static bool on_record(void *data, size_t i, const struct kafka_record *record)
{
    struct walk *w = data;
    int64_t end = partition_of(w, i)->compared_end;
    const redisReply *copy;
    const char *part;

    pass_copies(w, i, record->offset < end ? record->offset : end);
    if (record->offset >= end)
        return false;
    copy = peek(w, i, record->offset + 1);
    if (w->m->is_incomplete || !kafka_continues(w->m))
        return false;
    if (!copy) {
        note_single(w, i, *record, KAFKA_IN_SOURCE);
    } else {
        if ((part = kafka_compare_record(record, copy)) != NULL)
            differ_at(w, i, record->offset, "the records differ in the ", part);
        add_key(w, i, *record, KAFKA_IN_SOURCE | KAFKA_IN_COPY);
        advance(w, i, copy);
    }
    if (++w->c->n_records % 1024 == 0)
        hf_tool_progress_step(&w->progress, w->c->n_records);
    return !w->m->slots[i].topic->is_skipped;
}

static void on_end(void *data, size_t i, bool is_whole)
{
    struct walk *w = data;

    if (is_whole)
        pass_copies(w, i, partition_of(w, i)->compared_end);
    if (w->page_slot == i)
        drop_page(w);
}

/* ---- later records, which may have replaced compared ones (R443) ------------------------------------------ */

static int64_t on_later_begin(void *data, size_t i)
{
    struct walk *w = data;
    const struct kafka_partition *p = partition_of(w, i);

    if (w->m->is_incomplete || !p->has_singles)
        return -1;
    w->next[i] = p->compared_end;
    for (const redisReply *copy; (copy = peek(w, i, p->copy_stable)) != NULL; advance(w, i, copy))
        add_key(w, i, record_of(copy), KAFKA_IN_COPY | KAFKA_LATER);
    return p->compared_end > p->source.first ? p->compared_end : p->source.first;
}

static bool on_later_record(void *data, size_t i, const struct kafka_record *record)
{
    add_key(data, i, *record, KAFKA_IN_SOURCE | KAFKA_LATER);
    return true;
}

static void on_different_key(void *data, struct kafka_key_place last)
{
    struct walk *w = data;
    struct kafka_topic *t = &w->m->topics[last.topic];
    const struct kafka_partition *p = &t->partitions[last.partition];
    bool is_in_copy = last.sides == KAFKA_IN_COPY;

    if (t->is_skipped || (t->has_retention && last.offset < (is_in_copy ? p->source.first : p->copy.first)))
        return;
    w->c->n_compacted--;
    w->c->differ(w->m, t, last.partition, last.offset,
                 is_in_copy ? "the last value of its key is only in the cluster"
                            : "the last value of its key is only in the source");
}

static void compare_keys(struct walk *w)
{
    struct kafka_move *m = w->m;
    char text[128];
    int error;

    if (w->has_singles && !m->is_incomplete && kafka_look_up(m) && kafka_read_ranges(m))
        kafka_read(m, &(struct kafka_reader){on_later_begin, on_later_record, on_end, NULL, w});
    else
        m->is_incomplete |= w->has_singles;
    error = kafka_keys_finish(&w->keys,
                              w->has_singles && !m->is_incomplete && kafka_continues(m) ? on_different_key : NULL, w);
    if (error != 0)
        hf_tool_fail_once(&m->im.exit, HF_TOOL_FAILED,
                          "cannot use a temporary file in %s: %s; --tmp DIR selects another directory", w->keys.folder,
                          strerror_r(error, text, sizeof text));
}

/* ---- the comparison --------------------------------------------------------------------------------------- */

/* Returns the number of offsets to compare. */
static uint64_t choose_range(struct kafka_comparison *c, const struct kafka_topic *t, struct kafka_partition *p)
{
    int64_t first = p->source.first;

    p->has_singles = false;
    p->compared_end = 0;
    if (t->is_skipped || !p->is_known || (c->only_doubted && p->trust != KAFKA_DOUBTED))
        return 0;
    p->compared_end = p->source.end < p->copy.end ? p->source.end : p->copy.end;
    /* --follow trims the copy to a later first offset of the source, and an open topic has its own retention. */
    if (p->copy.first > first && !keeps_all_keys(t))
        first = p->copy.first < p->source.end ? p->copy.first : p->source.end;
    c->n_expired += (uint64_t)(first - p->source.first);
    return p->compared_end > first ? (uint64_t)(p->compared_end - first) : 0;
}

void kafka_compare(struct kafka_move *m, struct kafka_comparison *c)
{
    struct walk w = {
        .m = m, .c = c, .keys = {.folder = hf_tool_tmp_dir(m->options->follow.folder), .n_max = KEYS_IN_MEMORY}};
    uint64_t total = 0;

    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        for (uint32_t i = 0; i < t->n_partitions; i++)
            total += choose_range(c, t, &t->partitions[i]);
    hf_tool_progress_begin(&w.progress, "comparing records", total, false, m->im.plan->is_quiet);
    w.progress.unit = "offsets";
    kafka_read(m, &(struct kafka_reader){on_begin, on_record, on_end, NULL, &w});
    w.progress.done = m->is_incomplete ? w.progress.done : total;
    hf_tool_progress_end(&w.progress);
    compare_keys(&w);
}

/* The note saves later rounds from repeating the comparison. */
static void reject_copy(struct kafka_move *m, struct kafka_topic *t, uint32_t partition, int64_t offset,
                        const char *text)
{
    if (!kafka_note(m, "different %s", t->copy_id))
        kafka_warn(m, "topic %s, partition %" PRIu32 ", offset %" PRId64 ": %s", t->name, partition, offset, text);
    t->is_different = t->is_skipped = true;
}

bool kafka_resolve_doubts(struct kafka_move *m)
{
    bool was_incomplete = m->is_incomplete, has_doubts = false, is_compared;

    for (const struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        for (uint32_t i = 0; i < t->n_partitions && !t->is_skipped; i++)
            has_doubts |= t->partitions[i].trust == KAFKA_DOUBTED;
    if (!has_doubts)
        return false;
    m->is_incomplete = false;
    kafka_compare(m, &(struct kafka_comparison){.differ = reject_copy, .only_doubted = true});
    is_compared = !m->is_incomplete && kafka_continues(m);
    m->is_incomplete |= was_incomplete;
    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++) {
        if (!t->is_skipped && t->presence != IMPORT_CLOSED)
            t->is_skipped = m->is_incomplete = true;
        for (uint32_t i = 0; i < t->n_partitions && is_compared; i++)
            if (t->partitions[i].trust == KAFKA_DOUBTED)
                t->partitions[i].trust = KAFKA_COMPARED;
    }
    return is_compared;
}
