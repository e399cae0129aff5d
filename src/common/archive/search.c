/* search.c: finds indexes and times in the log, by binary search over the headers of its objects. */
#include "archive/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* Finds the last readable object from low to high that begins at or before both the index and the time. Leaves
 * out->sequence 0 if there is none. */
static int bisect(const struct hf_archive *a, uint64_t low, uint64_t high, uint64_t index, int64_t time_ms,
                  struct hf_archive_log *out, struct hf_object_call *call)
{
    out->sequence = 0;
    for (low = low > 0 ? low : 1; low <= high;) {
        uint64_t middle = low + (high - low) / 2, at = middle;
        struct hf_archive_log log;
        int rc;

        while (hf_archive_is_permanent(rc = hf_archive_log_look(a, at, &log, call)) && at < high)
            at++;
        if (rc != 0 && !hf_archive_is_permanent(rc))
            return rc;
        if (rc == 0 && log.first_index <= index && log.first_ms <= time_ms) {
            *out = log;
            low = at + 1;
        } else {
            high = middle - 1;
        }
    }
    return 0;
}

int hf_archive_log_find(const struct hf_archive *a, uint64_t first_sequence, uint64_t last_sequence, uint64_t index,
                        struct hf_archive_log *out, struct hf_object_call *call)
{
    int rc = bisect(a, first_sequence, last_sequence, index, INT64_MAX, out, call);

    if (rc != 0 || out->sequence != 0)
        return rc;
    snprintf(call->why, sizeof call->why, "the log of history %s does not reach back to entry %" PRIu64, a->history,
             index);
    return HF_E_NOENT;
}

/* The entry with the latest time up to time_ms that has been seen. */
struct search {
    const struct hf_archive_catalog *catalog;
    struct hf_object_call *call;
    int64_t time_ms;
    uint64_t index; /* 0 = none */
    int64_t index_ms;
    uint64_t next_sequence; /* the object with the next entry, if that is another one; otherwise 0 */
};

static void consider(struct search *s, const struct hf_archive_log *log, uint64_t index, int64_t ms)
{
    if (ms > s->time_ms || (s->index != 0 && (ms < s->index_ms || (ms == s->index_ms && index < s->index))))
        return;
    s->index = index;
    s->index_ms = ms;
    s->next_sequence = index == log->last_index ? log->sequence + 1 : 0;
}

static int scan(struct search *s, const struct hf_archive_log *log)
{
    struct hf_archive_reader *reader;
    struct hf_archive_entry e;
    int rc;

    if (log->clock_sequence != log->sequence && log->last_ms <= s->time_ms) {
        consider(s, log, log->last_index, log->last_ms);
        return 0;
    }
    reader = hf_archive_reader_open(s->catalog, log->first_index, log->last_index, s->call);
    while ((rc = hf_archive_reader_next(reader, &e)) == 1)
        consider(s, log, e.entry->index, e.time_ms);
    hf_archive_reader_close(reader);
    return rc;
}

/* Times ascend only between the objects in which the clock was set back, so each such stretch is searched alone. */
static int search_span(struct search *s, const struct hf_archive_span *span)
{
    const struct hf_archive *a = &s->catalog->archive;
    uint64_t high = span->last_sequence, step = span->clock_sequence;

    for (;;) {
        bool has_step = step >= span->first_sequence;
        struct hf_archive_log log;
        int rc = bisect(a, has_step ? step + 1 : span->first_sequence, high, UINT64_MAX, s->time_ms, &log, s->call);

        if (rc == 0 && log.sequence != 0)
            rc = scan(s, &log);
        if (rc == 0 && has_step && (rc = hf_archive_log_look(a, step, &log, s->call)) == 0)
            rc = scan(s, &log);
        if (rc != 0 || step <= span->first_sequence)
            return rc;
        high = step - 1;
        rc = hf_archive_log_look(a, high, &log, s->call);
        if (rc != 0)
            return rc;
        step = log.clock_sequence;
    }
}

/* A base that precedes its run, or has none, contains an entry that the log lacks. */
static void consider_bases(struct search *s)
{
    const struct hf_archive_catalog *c = s->catalog;

    for (size_t i = 0; i < c->n_bases; i++) {
        const struct hf_archive_base *base = &c->bases[i];
        const struct hf_archive_span *span = archive_span_after(c, base->index);

        if (base->time_ms > s->time_ms || base->index <= s->index || (span && span->first_index <= base->index))
            continue;
        s->index = base->index;
        s->index_ms = base->time_ms;
        s->next_sequence = span ? 0 : UINT64_MAX;
    }
}

/* The result is the state at that time only if the next entry is known to be later. */
static int check_coverage(const struct search *s)
{
    const struct hf_archive_catalog *c = s->catalog;
    const struct hf_archive_span *span = archive_span_after(c, s->index);
    struct hf_archive_log next;

    if (s->index != 0 && (s->next_sequence == 0 || s->index_ms == s->time_ms ||
                          (c->has_head && c->head.index <= s->index && c->head.complete_ms >= s->time_ms)))
        return 0;
    if (s->index != 0 && span && span->last_index > s->index)
        return hf_archive_log_look(&c->archive, s->next_sequence, &next, s->call); /* the search may have passed it */
    snprintf(s->call->why, sizeof s->call->why, "history %s does not cover that time", c->archive.history);
    return HF_E_AGAIN;
}

int hf_archive_index_at(const struct hf_archive_catalog *c, int64_t time_ms, uint64_t *index,
                        struct hf_object_call *call)
{
    struct search s = {.catalog = c, .call = call, .time_ms = time_ms};

    for (size_t i = 0; i < c->n_spans; i++) {
        int rc = search_span(&s, &c->spans[i]);

        if (rc != 0)
            return rc == HF_E_AGAIN ? HF_E_IO : rc;
    }
    consider_bases(&s);
    *index = s.index;
    return check_coverage(&s);
}
