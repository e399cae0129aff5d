/* catalog.c: determines what a history contains, what can be restored from it, and what is missing.
 *
 * The cluster may write and prune meanwhile. It writes the head after the log and a manifest after its parts, and
 * removes a manifest before its parts and its log. The order of the steps below follows from that. */
#include "archive/internal.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* Appends an element to one of the arrays, whose capacities are powers of two, and yields its address. */
#define APPEND(array, n)                                                                                               \
    ((array) = ((n) & ((n) - 1)) == 0 ? hf_realloc(array, ((n) ? 2 * (n) : 1) * sizeof *(array)) : (array),            \
     &(array)[(n)++])

struct stretch { /* consecutive sequences in the listing */
    uint64_t first, last;
};

struct listed_extent {
    uint64_t segment, id;
    uint64_t n_parts, bytes; /* up to the first part that the listing has not shown */
};

struct loader {
    struct hf_archive_catalog *catalog;
    const struct hf_archive *archive;
    struct hf_object_call *call;
    struct stretch *stretches;
    size_t n_stretches;
    struct hf_archive_name *manifests; /* `part` is the first part that the listing has not shown */
    size_t n_manifests, cursor;
    struct listed_extent *extents;
    size_t n_extents;
};

__attribute__((format(printf, 3, 4))) static void report(struct hf_archive_catalog *c, int rc, const char *format, ...)
{
    struct hf_archive_problem *problem;
    va_list args;

    if (c->n_problems == HF_ARCHIVE_PROBLEMS_MAX) {
        c->n_unlisted_problems++;
        return;
    }
    problem = APPEND(c->problems, c->n_problems);
    problem->rc = rc;
    va_start(args, format);
    vsnprintf(problem->text, sizeof problem->text, format, args);
    va_end(args);
}

/* Records a permanent error as a problem, and returns any other result. */
static int tolerate(struct loader *l, int rc)
{
    if (!hf_archive_is_permanent(rc))
        return rc;
    report(l->catalog, rc, "%s", l->call->why);
    return 0;
}

static void note_index(struct hf_archive_catalog *c, uint64_t index)
{
    if (index > c->last_index)
        c->last_index = index;
}

static void note_extent(struct loader *l, const struct hf_archive_name *name)
{
    struct listed_extent *e = l->n_extents != 0 ? &l->extents[l->n_extents - 1] : NULL;

    if (!e || e->segment != name->number || e->id != name->id) {
        e = APPEND(l->extents, l->n_extents);
        *e = (struct listed_extent){.segment = name->number, .id = name->id};
    }
    if (e->n_parts == name->part) {
        e->n_parts++;
        e->bytes += name->bytes;
    }
}

static bool on_object(void *data, const struct hf_archive_name *name)
{
    struct loader *l = data;
    struct hf_archive_name *m;

    l->catalog->n_objects++;
    l->catalog->bytes += name->bytes;
    if (name->kind == HF_ARCHIVE_LOG) {
        if (l->n_stretches == 0 || l->stretches[l->n_stretches - 1].last + 1 != name->number)
            APPEND(l->stretches, l->n_stretches)->first = name->number;
        l->stretches[l->n_stretches - 1].last = name->number;
        return true;
    }
    if (name->kind == HF_ARCHIVE_SEGMENT) {
        note_extent(l, name);
        return true;
    }
    note_index(l->catalog, name->number);
    if (name->kind == HF_ARCHIVE_BASE) {
        *APPEND(l->manifests, l->n_manifests) = *name;
        return true;
    }
    for (; l->cursor < l->n_manifests; l->cursor++) {
        m = &l->manifests[l->cursor];
        if (m->number == name->number && m->id == name->id && m->part == name->part)
            m->part++;
        if (m->number > name->number || (m->number == name->number && m->id >= name->id))
            break;
    }
    return true;
}

/* ---- the log ------------------------------------------------------------------------------------------- */

/* Returns 1 if the object exists, even if it is damaged, 0 if it does not, or an error of the store. */
static int exists(struct loader *l, uint64_t sequence)
{
    struct hf_archive_log log;
    int rc = hf_archive_log_look(l->archive, sequence, &log, l->call);

    return rc == 0 || hf_archive_is_permanent(rc) ? rc != HF_E_NOENT : rc;
}

/* A listing is not a snapshot: it may show an object that was then pruned and omit its successor, or omit a new object
 * and show its successor. Neither is a hole. */
static int close_false_holes(struct loader *l)
{
    size_t n = l->n_stretches > 0;

    for (size_t i = 1; i < l->n_stretches; i++) {
        struct stretch *before = &l->stretches[n - 1], s = l->stretches[i];
        int rc = n == 1 ? exists(l, before->last) : 1;

        if (rc == 0) {
            *before = s;
            continue;
        }
        while (rc == 1 && before->last + 1 < s.first && (rc = exists(l, before->last + 1)) == 1)
            before->last++;
        if (rc < 0)
            return rc;
        if (rc == 1)
            before->last = s.last;
        else
            l->stretches[n++] = s;
    }
    l->n_stretches = n;
    return 0;
}

/* Reads the first usable header from `from` to `to`, in either direction. Leaves out->sequence 0 if there is none. */
static int look_from(struct loader *l, uint64_t from, uint64_t to, struct hf_archive_log *out)
{
    out->sequence = 0;
    for (uint64_t at = from; l->catalog->n_unlisted_problems == 0; at = from < to ? at + 1 : at - 1) {
        int rc = archive_log_check(l->archive, at, out, l->call);

        if (rc != HF_E_NOENT) /* otherwise it was pruned after the listing */
            rc = tolerate(l, rc);
        if (out->sequence != 0 || at == to || (rc != 0 && rc != HF_E_NOENT))
            return rc == HF_E_NOENT ? 0 : rc;
    }
    return 0;
}

/* Each header names the first object of its run, so two headers suffice for a run. */
static int load_stretch(struct loader *l, struct stretch s)
{
    struct hf_archive_catalog *c = l->catalog;

    while (s.last >= s.first) {
        struct hf_archive_log first, last;
        uint64_t start;
        int rc = look_from(l, s.last, s.first, &last);

        if (rc != 0 || last.sequence == 0)
            return rc;
        start = last.run_sequence > s.first ? last.run_sequence : s.first;
        rc = look_from(l, start, last.sequence, &first);
        if (rc != 0 || first.sequence == 0)
            return rc;
        *APPEND(c->spans, c->n_spans) = (struct hf_archive_span){.first_sequence = first.sequence,
                                                                 .last_sequence = last.sequence,
                                                                 .first_index = first.first_index,
                                                                 .last_index = last.last_index,
                                                                 .first_ms = first.first_ms,
                                                                 .last_ms = last.last_ms,
                                                                 .run_sequence = last.run_sequence,
                                                                 .clock_sequence = last.clock_sequence};
        note_index(c, last.last_index);
        s.last = start - 1;
    }
    return 0;
}

static int compare_spans(const void *a, const void *b)
{
    return ((const struct hf_archive_span *)a)->first_sequence < ((const struct hf_archive_span *)b)->first_sequence
               ? -1
               : 1;
}

static void report_missing(struct hf_archive_catalog *c, uint64_t first, uint64_t last, const char *more)
{
    char path[HF_ARCHIVE_NAME_SIZE];

    hf_archive_format_name(c->archive.history, &(struct hf_archive_name){.kind = HF_ARCHIVE_LOG, .number = first},
                           path);
    if (first == last)
        report(c, HF_E_NOENT, "%s is missing%s", path, more);
    else
        report(c, HF_E_NOENT, "%s to %020" PRIu64 " are missing", path, last);
}

static void check_log(struct loader *l)
{
    struct hf_archive_catalog *c = l->catalog;
    uint64_t last = l->n_stretches > 0 ? l->stretches[l->n_stretches - 1].last : 0;

    /* Pruning never removes the objects that follow a base. */
    if (c->n_bases > 0 && c->n_spans > 0 && c->spans[0].first_sequence == l->stretches[0].first &&
        c->spans[0].first_sequence > 1 && c->bases[0].index + 1 < c->spans[0].first_index)
        report_missing(c, l->stretches[0].first - 1, l->stretches[0].first - 1, ", and possibly objects before it");
    for (size_t i = 1; i < l->n_stretches; i++)
        report_missing(c, l->stretches[i - 1].last + 1, l->stretches[i].first - 1, "");
    if (c->has_head && c->head.sequence > last)
        report_missing(c, last > 0 ? last + 1 : c->head.sequence, c->head.sequence,
                       last > 0 ? "" : ", and so are all objects before it");
    for (size_t i = 1; i < c->n_spans; i++) {
        const struct hf_archive_span *before = &c->spans[i - 1], *span = &c->spans[i];

        if (before->last_sequence + 1 == span->run_sequence && span->run_sequence == span->first_sequence)
            report(c, 0, "entries %" PRIu64 " to %" PRIu64 " were never archived", before->last_index + 1,
                   span->first_index - 1);
    }
}

/* ---- bases and ranges ---------------------------------------------------------------------------------- */

static int compare_extents(const void *a, const void *b)
{
    const struct listed_extent *x = a, *y = b;

    return x->segment != y->segment ? (x->segment > y->segment) - (x->segment < y->segment)
                                    : (x->id > y->id) - (x->id < y->id);
}

static bool is_reported(const struct hf_archive_catalog *c, const char *text)
{
    for (size_t i = 0; i < c->n_problems; i++)
        if (strcmp(c->problems[i].text, text) == 0)
            return true;
    return false;
}

/* Reports a missing or truncated object once, however many bases share it. */
static bool has_objects(struct loader *l, const struct hf_archive_extent *e)
{
    struct listed_extent key = {.segment = e->segment, .id = e->id};
    const struct listed_extent *found =
        l->n_extents != 0 ? bsearch(&key, l->extents, l->n_extents, sizeof key, compare_extents) : NULL;
    struct hf_archive_name name = {.kind = HF_ARCHIVE_SEGMENT, .number = e->segment, .id = e->id};
    int rc;

    found = found ? found : &key;
    if (found->n_parts < e->n_parts) {
        name.part = found->n_parts;
        rc = archive_fail(l->archive, &name, l->call, HF_E_NOENT, "is missing");
    } else if (found->bytes != e->stored_bytes) {
        rc = archive_fail(l->archive, &name, l->call, HF_E_CORRUPT, "%sis truncated or too long",
                          e->n_parts > 1 ? "or a later part " : "");
    } else {
        return true;
    }
    if (!is_reported(l->catalog, l->call->why))
        report(l->catalog, rc, "%s", l->call->why);
    return false;
}

/* Takes the extents. */
static void add_base(struct loader *l, const struct hf_archive_base *base, struct hf_archive_extents extents)
{
    struct hf_archive_catalog *c = l->catalog;
    size_t n = 0;

    *APPEND(c->bases, c->n_bases) = *base;
    for (size_t i = 0; i < extents.n; i++)
        if (extents.at[i].state == HF_EXTENT_ABSENT || has_objects(l, &extents.at[i]))
            extents.at[n++] = extents.at[i];
    if (*extents.absent)
        report(c, 0, "the base at index %" PRIu64 " lacks %s", base->index, extents.absent);
    c->lacks_extents = n != extents.n;
    hf_archive_extents_free(&c->extents);
    c->extents = extents;
    c->extents.n = n;
}

static int load_base(struct loader *l, struct hf_archive_name name)
{
    struct hf_archive_extents extents;
    struct hf_archive_base base;
    int rc = hf_archive_manifest_get(l->archive, name.number, name.id, &base, &extents, l->call);

    if (rc != 0)
        return rc == HF_E_NOENT ? 0 : tolerate(l, rc); /* pruned after the listing */
    if (name.part >= base.n_parts) {
        add_base(l, &base, extents);
        return 0;
    }
    hf_archive_extents_free(&extents);
    name.kind = HF_ARCHIVE_PART;
    return tolerate(l, archive_fail(l->archive, &name, l->call, HF_E_NOENT,
                                    "is missing, so the base at index %" PRIu64 " cannot be used", base.index));
}

const struct hf_archive_span *archive_span_after(const struct hf_archive_catalog *c, uint64_t index)
{
    for (size_t i = c->n_spans; i-- > 0;)
        if (c->spans[i].first_index <= index + 1 && index <= c->spans[i].last_index)
            return &c->spans[i];
    return NULL;
}

const struct hf_archive_base *hf_archive_base_for(const struct hf_archive_catalog *c, uint64_t index)
{
    for (size_t i = c->n_bases; i-- > 0;) {
        const struct hf_archive_span *span = archive_span_after(c, c->bases[i].index);

        if (c->bases[i].index == index || (c->bases[i].index < index && span && index <= span->last_index))
            return &c->bases[i];
    }
    return NULL;
}

static void find_ranges(struct hf_archive_catalog *c)
{
    struct hf_archive_range *range = NULL;

    for (size_t i = 0; i < c->n_bases; i++) {
        const struct hf_archive_base *base = &c->bases[i];
        const struct hf_archive_span *span = archive_span_after(c, base->index);

        if (!range || base->index > range->last_index) {
            range = APPEND(c->ranges, c->n_ranges);
            *range = (struct hf_archive_range){base->index, base->index, base->time_ms, base->time_ms};
        }
        if (span && span->last_index > range->last_index) {
            range->last_index = span->last_index;
            range->last_ms = span->last_ms;
        }
        if (range->first_ms > range->last_ms) /* the time of a base is only an upper bound */
            range->first_ms = range->last_ms;
    }
    if (range && c->has_head && c->head.index <= range->last_index && c->head.complete_ms > range->last_ms)
        range->last_ms = c->head.complete_ms;
}

static int load(struct loader *l)
{
    static const enum hf_archive_kind kinds[] = {HF_ARCHIVE_LOG, HF_ARCHIVE_BASE, HF_ARCHIVE_PART, HF_ARCHIVE_SEGMENT};
    struct hf_archive_catalog *c = l->catalog;
    int head_rc = archive_head_get(l->archive, &c->head, &c->is_encrypted, l->call), rc = head_rc;

    if (rc == HF_E_LOCKED || rc == HF_E_VERSION)
        return rc;
    c->has_head = rc == 0;
    c->archive.allows_plain &= !c->is_encrypted;
    note_index(c, c->head.index);
    rc = rc == HF_E_NOENT ? 0 : tolerate(l, rc);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0] && rc == 0; i++)
        rc = hf_archive_list(l->archive, kinds[i], 0, on_object, l, l->call);
    if (rc == 0)
        rc = close_false_holes(l);
    for (size_t i = 0; i < l->n_stretches && rc == 0; i++)
        rc = load_stretch(l, l->stretches[i]);
    for (size_t i = 0; i < l->n_manifests && rc == 0; i++)
        rc = load_base(l, l->manifests[i]);
    if (rc != 0)
        return rc;
    if (head_rc == HF_E_NOENT && c->n_bases > 0 && c->n_spans > 0)
        report(c, HF_E_NOENT, "%s/head is missing, so the end of the log is not known", c->archive.history);
    if (c->n_spans > 1)
        qsort(c->spans, c->n_spans, sizeof *c->spans, compare_spans);
    check_log(l);
    find_ranges(c);
    return 0;
}

int hf_archive_catalog_load(const struct hf_archive *a, struct hf_archive_catalog *out, struct hf_object_call *call)
{
    struct loader l = {.catalog = out, .archive = &out->archive, .call = call};
    int rc;

    *out = (struct hf_archive_catalog){.archive = *a};
    rc = load(&l);
    hf_free(l.stretches);
    hf_free(l.manifests);
    hf_free(l.extents);
    return rc;
}

void hf_archive_catalog_free(struct hf_archive_catalog *c)
{
    hf_free(c->bases);
    hf_archive_extents_free(&c->extents);
    hf_free(c->spans);
    hf_free(c->ranges);
    hf_free(c->problems);
    *c = (struct hf_archive_catalog){0};
}
