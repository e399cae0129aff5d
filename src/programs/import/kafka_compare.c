/* kafka_compare.c: compares the records of partitions with those of their copies. See kafka.h. */
#include "import/kafka.h"

#include <inttypes.h>

#define PAGE_RECORDS "2000"

struct walk {
    struct kafka_move *m;
    struct kafka_comparison *c;
    int64_t next[KAFKA_WINDOW]; /* the first offset of the copy that has not been compared */
    /* The page of HF.FETCH, which belongs to one slot at a time. */
    redisReply *page;
    size_t page_slot, page_at;
    struct hf_tool_progress progress;
};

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

static void differ_at(struct walk *w, size_t i, int64_t offset, const char *text, const char *part)
{
    const struct kafka_slot *s = &w->m->slots[i];
    char line[80];

    snprintf(line, sizeof line, "%s%s", text, part);
    w->c->differ(w->m, s->topic, s->partition, offset, line);
}

/* Each side deletes and compacts by itself. */
static void note_single(struct walk *w, size_t i, int64_t offset, const char *side)
{
    const struct kafka_slot *s = &w->m->slots[i];

    if (offset < s->topic->partitions[s->partition].copy.first)
        w->c->n_expired++;
    else if (s->topic->is_compacted)
        w->c->n_compacted++;
    else
        differ_at(w, i, offset, "the record is only in the ", side);
}

static void pass_copies(struct walk *w, size_t i, int64_t until)
{
    for (const redisReply *copy; (copy = peek(w, i, until)) != NULL; advance(w, i, copy))
        note_single(w, i, copy->element[0]->integer, "cluster");
}

static int64_t on_begin(void *data, size_t i)
{
    struct walk *w = data;
    const struct kafka_slot *s = &w->m->slots[i];

    return w->m->is_incomplete ? -1 : (w->next[i] = s->topic->partitions[s->partition].source.first);
}

static bool on_record(void *data, size_t i, const struct kafka_record *record)
{
    struct walk *w = data;
    const redisReply *copy;
    const char *part;

    pass_copies(w, i, record->offset);
    if ((copy = peek(w, i, record->offset + 1)) == NULL) {
        note_single(w, i, record->offset, "source");
    } else {
        if ((part = kafka_compare_record(record, copy)) != NULL)
            differ_at(w, i, record->offset, "the records differ in the ", part);
        advance(w, i, copy);
    }
    if (++w->c->n_records % 1024 == 0)
        hf_tool_progress_step(&w->progress, w->c->n_records);
    return !w->m->is_incomplete;
}

static void on_end(void *data, size_t i, bool is_whole)
{
    struct walk *w = data;
    const struct kafka_slot *s = &w->m->slots[i];

    if (is_whole)
        pass_copies(w, i, s->topic->partitions[s->partition].source.end);
    if (w->page_slot == i)
        drop_page(w);
}

void kafka_compare(struct kafka_move *m, struct kafka_comparison *c)
{
    struct walk w = {.m = m, .c = c};

    hf_tool_progress_begin(&w.progress, "comparing records", c->n_offsets, false, m->im.plan->is_quiet);
    w.progress.unit = "offsets";
    kafka_read(m, &(struct kafka_reader){on_begin, on_record, on_end, NULL, &w});
    w.progress.done = m->is_incomplete ? w.progress.done : c->n_offsets;
    hf_tool_progress_end(&w.progress);
}
