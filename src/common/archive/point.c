/* point.c: see point.h. */
#include "archive/point.h"

#include "archive/internal.h"
#include "base/assert.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>

#define HISTORY_DIGITS (HF_ARCHIVE_HISTORY_SIZE - 1)

static const size_t shard_fields[] = {
    offsetof(struct hf_archive_shard, shard),      offsetof(struct hf_archive_shard, generation),
    offsetof(struct hf_archive_shard, fork_index), offsetof(struct hf_archive_shard, whole_index),
    offsetof(struct hf_archive_shard, whole_ms),
};
static const size_t point_fields[] = {offsetof(struct hf_archive_point, time_ms),
                                      offsetof(struct hf_archive_point, log_ms),
                                      offsetof(struct hf_archive_point, n_shards)};

static bool read_history(struct hf_reader *in, char out[HF_ARCHIVE_HISTORY_SIZE])
{
    struct hf_slice digits = hf_read_bytes(in, HISTORY_DIGITS);

    if (in->failed || !hf_archive_is_history(digits))
        return false;
    memcpy(out, digits.ptr, HISTORY_DIGITS);
    out[HISTORY_DIGITS] = 0;
    return true;
}

/* Frees `object`, which has the body. */
static int put(const struct hf_archive *a, const struct hf_archive_name *name, struct archive_layout layout,
               const void *fields, struct hf_buf *object, struct hf_object_call *call)
{
    int rc;

    archive_finish(a, name, layout, fields, object);
    rc = archive_put(a, name, hf_buf_slice(object), call);
    hf_buf_free(object);
    return rc;
}

/* ---- the shard of a history ---------------------------------------------------------------------------- */

int hf_archive_shard_put(const struct hf_archive *a, const struct hf_archive_shard *shard, struct hf_object_call *call)
{
    const struct hf_archive_name name = {.kind = HF_ARCHIVE_SHARD};
    struct hf_buf object = {0};

    archive_begin(&object);
    hf_buf_put(&object, shard->cluster, HISTORY_DIGITS);
    if (shard->fork_index != 0)
        hf_buf_put(&object, shard->parent, HISTORY_DIGITS);
    hf_buf_put(&object, shard->slots, sizeof shard->slots);
    return put(a, &name, ARCHIVE_LAYOUT(shard_fields), shard, &object, call);
}

static bool decode_shard(const struct archive_object *o, struct hf_archive_shard *out)
{
    struct hf_reader in = hf_reader(o->body);

    archive_load_fields(o, ARCHIVE_LAYOUT(shard_fields), out);
    if (out->shard >= HF_ARCHIVE_SHARDS_MAX || out->fork_index > ARCHIVE_NUMBER_MAX ||
        out->whole_index > ARCHIVE_NUMBER_MAX || out->whole_ms < 0 || !read_history(&in, out->cluster))
        return false;
    if ((out->fork_index != 0 && !read_history(&in, out->parent)) || hf_reader_left(&in) != sizeof out->slots)
        return false;
    memcpy(out->slots, hf_read_bytes(&in, sizeof out->slots).ptr, sizeof out->slots);
    return true;
}

int hf_archive_shard_get(const struct hf_archive *a, struct hf_archive_shard *out, struct hf_object_call *call)
{
    struct archive_object o = {.name.kind = HF_ARCHIVE_SHARD};
    int rc = archive_get(a, &o, call);

    *out = (struct hf_archive_shard){0};
    if (rc == 0 && !decode_shard(&o, out)) {
        *out = (struct hf_archive_shard){0};
        rc = archive_fail(a, &o.name, call, HF_E_CORRUPT, "is not a valid description of a shard");
    }
    hf_buf_free(&o.bytes);
    return rc;
}

/* ---- restore points ------------------------------------------------------------------------------------ */

int hf_archive_point_put(const struct hf_archive *a, const struct hf_archive_point *point, struct hf_object_call *call)
{
    const struct hf_archive_name name = {
        .kind = HF_ARCHIVE_POINT, .number = point->shards[0].index, .id = (uint64_t)point->time_ms};
    struct hf_buf object = {0};

    HF_ASSERT(point->n_shards <= HF_ARCHIVE_SHARDS_MAX && strcmp(point->shards[0].history, a->history) == 0);
    archive_begin(&object);
    for (uint64_t i = 0; i < point->n_shards; i++) {
        hf_buf_put(&object, point->shards[i].history, HISTORY_DIGITS);
        hf_buf_put_u64(&object, point->shards[i].index);
    }
    return put(a, &name, ARCHIVE_LAYOUT(point_fields), point, &object, call);
}

/* Returns 0 if the first n shards of the point lack this history. */
static uint64_t index_in(const struct hf_archive_point *point, uint64_t n, const char *history)
{
    for (uint64_t i = 0; i < n; i++)
        if (strcmp(point->shards[i].history, history) == 0)
            return point->shards[i].index;
    return 0;
}

static bool decode_point(const struct hf_archive *a, const struct archive_object *o, struct hf_archive_point *out)
{
    struct hf_reader in = hf_reader(o->body);

    archive_load_fields(o, ARCHIVE_LAYOUT(point_fields), out);
    if (out->n_shards < 2 || out->n_shards > HF_ARCHIVE_SHARDS_MAX || out->time_ms < 0 || out->log_ms < 0)
        return false;
    for (uint64_t i = 0; i < out->n_shards; i++) {
        struct hf_archive_position *p = &out->shards[i];

        if (!read_history(&in, p->history) || index_in(out, i, p->history) != 0)
            return false;
        p->index = hf_read_u64(&in);
        if (p->index == 0 || p->index > ARCHIVE_NUMBER_MAX)
            return false;
    }
    return hf_reader_done(&in) && index_in(out, 1, a->history) == o->name.number &&
           (uint64_t)out->time_ms == o->name.id;
}

int hf_archive_point_get(const struct hf_archive *a, const struct hf_archive_name *name, struct hf_archive_point *out,
                         struct hf_object_call *call)
{
    struct archive_object o = {.name = {.kind = HF_ARCHIVE_POINT, .number = name->number, .id = name->id}};
    int rc = archive_get(a, &o, call);

    memset(out, 0, sizeof *out);
    if (rc == 0 && !decode_point(a, &o, out)) {
        memset(out, 0, sizeof *out);
        rc = archive_fail(a, &o.name, call, HF_E_CORRUPT, "is not a valid restore point");
    }
    hf_buf_free(&o.bytes);
    return rc;
}

static bool add_name(void *data, const struct hf_archive_name *name)
{
    struct hf_archive_points *points = data;

    if (name->id > ARCHIVE_NUMBER_MAX)
        return true;
    if ((points->n & (points->n - 1)) == 0)
        points->at = hf_realloc(points->at, (points->n ? 2 * points->n : 1) * sizeof *points->at);
    points->at[points->n++] = *name;
    return true;
}

int hf_archive_points_list(const struct hf_archive *a, struct hf_archive_points *out, struct hf_object_call *call)
{
    *out = (struct hf_archive_points){0};
    return hf_archive_list(a, HF_ARCHIVE_POINT, 0, add_name, out, call);
}

void hf_archive_points_free(struct hf_archive_points *points)
{
    hf_free(points->at);
    *points = (struct hf_archive_points){0};
}

/* ---- choosing a point ---------------------------------------------------------------------------------- */

static struct hf_archive history_in(const struct hf_archive_catalogs *all, const char *history)
{
    struct hf_archive a = all->archive;

    snprintf(a.history, sizeof a.history, "%s", history);
    return a;
}

int hf_archive_catalogs_get(struct hf_archive_catalogs *all, const char *history, const struct hf_archive_catalog **out,
                            struct hf_object_call *call)
{
    struct hf_archive a = history_in(all, history);
    struct hf_archive_catalog *c;
    int rc;

    for (size_t i = 0; i < all->n; i++) {
        *out = all->at[i];
        if (strcmp(all->at[i]->archive.history, history) == 0)
            return 0;
    }
    *out = NULL;
    c = hf_calloc(1, sizeof *c);
    rc = hf_archive_catalog_load(&a, c, call);
    if (rc != 0) {
        hf_archive_catalog_free(c);
        hf_free(c);
        return rc;
    }
    all->at = hf_realloc(all->at, (all->n + 1) * sizeof(struct hf_archive_catalog *));
    *out = all->at[all->n++] = c;
    return 0;
}

void hf_archive_catalogs_free(struct hf_archive_catalogs *all)
{
    while (all->n > 0) {
        hf_archive_catalog_free(all->at[--all->n]);
        hf_free(all->at[all->n]);
    }
    hf_free(all->at);
    all->at = NULL;
}

struct finder {
    struct hf_archive_catalogs *all;
    struct hf_archive archive; /* of shard 0 */
    struct hf_archive_points points;
    size_t n_left; /* the candidates are the first ones of the list */
    const struct hf_archive_position *bound;
    struct hf_archive_choice *out;
    struct hf_object_call *call;
};

/* If the wall clock was set back, the latest time need not be that of the last point. */
static size_t count_up_to(const struct hf_archive_points *points, int64_t time_ms)
{
    size_t n = 0;

    if (time_ms == INT64_MAX)
        return points->n;
    for (size_t i = 0; i < points->n; i++)
        if ((int64_t)points->at[i].id <= time_ms && (n == 0 || points->at[i].id >= points->at[n - 1].id))
            n = i + 1;
    return n;
}

/* Drops the last candidate, whose index in this history is above `index`, and all others for which that holds. They are
 * consecutive, and may be thousands. */
static int drop_above(struct finder *f, const char *history, uint64_t index)
{
    size_t low = 0;

    for (f->n_left--; low < f->n_left;) {
        size_t middle = low + (f->n_left - low) / 2;
        struct hf_archive_point point;
        int rc = hf_archive_point_get(&f->archive, &f->points.at[middle], &point, f->call);

        if (rc != 0 && !hf_archive_is_permanent(rc))
            return rc;
        if (index_in(&point, point.n_shards, history) > index)
            f->n_left = middle;
        else
            low = middle + 1;
    }
    return 0;
}

/* The last candidate has an index that this history cannot restore. */
static int skip_hole(struct finder *f, const struct hf_archive_catalog *c, uint64_t index)
{
    size_t n_before = f->n_left;
    uint64_t restorable = 0;
    int rc;

    for (size_t i = 0; i < c->n_ranges && c->ranges[i].last_index < index; i++)
        restorable = c->ranges[i].last_index;
    rc = drop_above(f, c->archive.history, restorable);
    f->out->n_skipped += n_before - f->n_left;
    return rc;
}

/* Returns 1 if the last candidate can be restored. Otherwise skips it. */
static int try_last(struct finder *f)
{
    struct hf_archive_choice *out = f->out;
    int rc = hf_archive_point_get(&f->archive, &f->points.at[f->n_left - 1], &out->point, f->call);

    if (rc == HF_E_NOENT || rc == HF_E_CORRUPT || rc == HF_E_FOREIGN) {
        if (out->n_skipped++ == 0)
            snprintf(out->skipped, sizeof out->skipped, "%.*s", (int)sizeof out->skipped - 1, f->call->why);
        f->n_left--;
        return 0;
    }
    if (rc == 0 && f->bound && index_in(&out->point, out->point.n_shards, f->bound->history) > f->bound->index)
        return drop_above(f, f->bound->history, f->bound->index);
    for (uint64_t i = 0; rc == 0 && i < out->point.n_shards; i++) {
        const struct hf_archive_position *p = &out->point.shards[i];
        const struct hf_archive_catalog *c;

        rc = hf_archive_catalogs_get(f->all, p->history, &c, f->call);
        if (rc != 0 || hf_archive_base_for(c, p->index))
            continue;
        if (out->n_skipped == 0)
            snprintf(out->skipped, sizeof out->skipped,
                     "the history %s of shard %" PRIu64 " cannot restore index %" PRIu64, p->history, i, p->index);
        return skip_hole(f, c, p->index);
    }
    return rc != 0 ? rc : 1;
}

int hf_archive_point_find(struct hf_archive_catalogs *all, const char *history, int64_t time_ms,
                          const struct hf_archive_position *bound, struct hf_archive_choice *out,
                          struct hf_object_call *call)
{
    struct finder f = {.all = all, .archive = history_in(all, history), .bound = bound, .out = out, .call = call};
    const struct hf_archive_catalog *c;
    int rc = hf_archive_points_list(&f.archive, &f.points, call); /* first: a point is written after its entries */

    memset(out, 0, sizeof *out);
    if (rc == 0 && (rc = hf_archive_catalogs_get(all, history, &c, call)) == 0)
        f.archive = c->archive; /* which refuses plain objects if the head is encrypted */
    f.n_left = count_up_to(&f.points, time_ms);
    while (rc == 0 && f.n_left > 0)
        rc = try_last(&f);
    hf_archive_points_free(&f.points);
    if (rc != 0)
        return rc > 0 ? 0 : rc;
    memset(&out->point, 0, sizeof out->point);
    snprintf(call->why, sizeof call->why, "history %s has no %srestore point%s%s%.300s", history,
             out->n_skipped != 0 ? "usable " : "", time_ms != INT64_MAX ? " up to that time" : "",
             out->n_skipped != 0 ? ": " : "", out->skipped);
    return HF_E_NOENT;
}
