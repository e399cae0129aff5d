/* list.c: `holdfast archive list`, which prints the catalogs of an archive. */
#include "replay/subcommands.h"

#include "base/util.h"
#include "datadir/offline.h"
#include "replay/moment.h"
#include "tool/json.h"
#include "tool/times.h"

#include <inttypes.h>

#define FRESH_MS 60000 /* the age of a head up to which its cluster counts as running */

static void print_help(void)
{
    printf("usage: holdfast archive list [ARCHIVE] [--json] [options]\n\n"
           "Prints the histories of an archive: the moments that can be restored, the bases, gaps, and missing\n"
           "objects, whether each is being written, and from which it descends. ARCHIVE is a directory or\n"
           "s3://BUCKET/PREFIX; the default is the archive and the histories of the cluster. Only listings and a few\n"
           "headers are read: `holdfast archive verify` reads everything.\n"
           "The exit status is 1 if an object is missing or damaged.\n\n%s%s",
           hf_source_options_help, hf_tool_options_help);
}

static void print_place(const struct hf_history *h, FILE *to)
{
    const struct hf_archive_shard *p = &h->place;

    fprintf(to, "  shard       %" PRIu64, p->shard);
    if (p->shard != 0)
        fprintf(to, " of the cluster with history %s", p->cluster);
    if (*p->parent)
        fprintf(to, ", split from %s at index %" PRIu64, strcmp(p->parent, p->cluster) == 0 ? "that" : p->parent,
                p->fork_index);
    if (p->whole_index != 0)
        fprintf(to, ", and the whole cluster up to index %" PRIu64, p->whole_index);
    fprintf(to, "%s\n", p->generation != 0 ? ", after a recovery" : "");
}

/* The history from which this one was restored or recovered, or NULL. A backup file has only the cluster's id. */
static const char *ancestor_of(const struct hf_source *source, const struct hf_history *h)
{
    const char *inherited = h->name + HF_ARCHIVE_HISTORY_SIZE - 1 - (size_t)2 * HF_INHERITED_BYTES;
    const struct hf_history *replaced = NULL, *by_id = NULL;
    char id[HF_ARCHIVE_HISTORY_SIZE];

    for (const struct hf_history *other = source->lineage.at; other < source->lineage.at + source->lineage.n; other++) {
        const struct hf_archive_catalog *c = other->catalog;

        if (other == h)
            continue;
        if (strncmp(other->name, inherited, strlen(inherited)) == 0)
            return other->name;
        if (other->cluster == h->cluster && other->place.shard == h->place.shard &&
            other->place.generation < h->place.generation &&
            (!replaced || other->place.generation > replaced->place.generation))
            replaced = other;
        if (!c || c->n_bases == 0 || c->last_index >= h->catalog->last_index)
            continue;
        hf_format_hex(id, c->bases[0].cluster_id, sizeof c->bases[0].cluster_id);
        if (strncmp(id, inherited, strlen(inherited)) == 0 && (!by_id || c->last_index > by_id->catalog->last_index))
            by_id = other;
    }
    return replaced ? replaced->name : by_id ? by_id->name : NULL;
}

/* An idle cluster writes its head only hourly, so the archive alone does not show that it has stopped. */
static const char *activity_of(const struct hf_source *source, const struct hf_history *h)
{
    const struct hf_history *own = hf_lineage_find(&source->lineage, source->own_history);
    const struct hf_archive_head *head = &h->catalog->head;
    int64_t now_ms = hf_time_now();

    if (hf_lineage_is_replaced(&source->lineage, h))
        return "replaced";
    if (own && own->cluster == h->cluster)
        return source->has_own_diverged ? "diverged" : "current";
    if (head->complete_ms >= now_ms - FRESH_MS)
        return "active";
    return head->idle_until_ms >= now_ms ? "idle" : "inactive";
}

static void print_activity(const struct hf_source *source, const struct hf_history *h, FILE *to)
{
    const char *ancestor = ancestor_of(source, h);
    bool is_latest = true, has_rival = false;
    char when[HF_TIME_SIZE];

    for (const struct hf_history *other = source->lineage.at; other < source->lineage.at + source->lineage.n; other++) {
        if (other == h || !other->catalog || other->place.shard != h->place.shard)
            continue;
        has_rival = true;
        is_latest &= other->catalog->head.complete_ms < h->catalog->head.complete_ms;
    }
    fprintf(to, "  state       %s", activity_of(source, h));
    if (h->catalog->has_head)
        fprintf(to, ", last written %s", hf_time_format(h->catalog->head.complete_ms, when));
    fprintf(to, "%s\n", has_rival && is_latest ? " (the latest)" : "");
    if (ancestor)
        fprintf(to, "  descends    from history %s\n", ancestor);
}

static void print_catalog(const struct hf_source *source, const struct hf_history *h, FILE *to)
{
    const struct hf_archive_catalog *c = h->catalog;
    char first[HF_TIME_SIZE], last[HF_TIME_SIZE], size[32];

    hf_tool_format_bytes(size, sizeof size, c->bytes);
    fprintf(to, "history %s: %" PRIu64 " objects, %s%s\n", c->archive.history, c->n_objects, size,
            c->is_encrypted ? ", encrypted" : "");
    if (h->is_sharded)
        print_place(h, to);
    print_activity(source, h, to);
    if (c->n_ranges == 0)
        fprintf(to, "  restorable  nothing: there is no complete base\n");
    for (const struct hf_archive_range *r = c->ranges; r && r < c->ranges + c->n_ranges; r++)
        fprintf(to, "  restorable  %s to %s, index %" PRIu64 " to %" PRIu64 "\n", hf_time_format(r->first_ms, first),
                hf_time_format(r->last_ms, last), r->first_index, r->last_index);
    for (size_t i = 0; i < c->n_bases; i++) {
        hf_tool_format_bytes(size, sizeof size, c->bases[i].stored_bytes);
        fprintf(to, "  base        %s, index %" PRIu64 ", %s\n", hf_time_format(c->bases[i].time_ms, first),
                c->bases[i].index, size);
    }
    for (size_t i = 0; i < c->n_problems; i++)
        fprintf(to, "  %-10s  %s\n", c->problems[i].rc == 0 ? "gap" : "error", c->problems[i].text);
    if (c->n_unlisted_problems > 0)
        fprintf(to, "  error       there are more problems, which are not listed\n");
}

static const struct hf_history *history_at(const struct hf_source *source, size_t i)
{
    return hf_lineage_find(&source->lineage, source->catalogs[i].archive.history);
}

void hf_source_print(const struct hf_source *source, FILE *to)
{
    for (size_t i = 0; i < source->n_catalogs; i++)
        if (hf_source_shows(source, &source->catalogs[i]))
            print_catalog(source, history_at(source, i), to);
}

/* ---- restore points ------------------------------------------------------------------------------------ */

struct points {
    size_t n;
    int64_t first_ms, last_ms;
    int64_t restorable_ms; /* of the last one that every shard can restore; 0 = none */
};

/* Returns false if the history is not that of a shard 0 with several shards, or after an error, which sets *code. */
static bool read_points(struct hf_source *source, const struct hf_history *h, struct points *out, int *code)
{
    struct hf_archive_points list;
    struct hf_archive_choice choice;
    int rc;

    if (!h->is_sharded || h->place.shard != 0)
        return false;
    rc = hf_archive_points_list(&h->catalog->archive, &list, &source->call);
    *out = (struct points){.n = list.n};
    if (rc == 0 && list.n != 0) {
        rc = hf_archive_point_find(&source->for_points, h->name, INT64_MAX, NULL, &choice, &source->call);
        *out = (struct points){list.n, (int64_t)list.at[0].id, (int64_t)list.at[list.n - 1].id,
                               rc == 0 ? choice.point.time_ms : 0};
        rc = rc == HF_E_NOENT ? 0 : rc;
    }
    hf_archive_points_free(&list);
    if (rc != 0)
        *code = hf_tool_fail(HF_TOOL_FAILED, "%s", source->call.why);
    return rc == 0;
}

static void print_points(const struct points *p)
{
    char first[HF_TIME_SIZE], last[HF_TIME_SIZE];

    if (p->n == 0) {
        printf("  points      none yet\n");
        return;
    }
    printf("  points      %s to %s, %zu of them", hf_time_format(p->first_ms, first), hf_time_format(p->last_ms, last),
           p->n);
    if (p->restorable_ms == 0)
        printf("; none can be restored");
    else if (p->restorable_ms != p->last_ms)
        printf("; the last that can be restored is that of %s", hf_time_format(p->restorable_ms, last));
    printf("\n");
}

static void print_text(struct hf_source *source, int *code)
{
    struct points points;

    for (size_t i = 0; i < source->n_catalogs; i++) {
        if (!hf_source_shows(source, &source->catalogs[i]))
            continue;
        print_catalog(source, history_at(source, i), stdout);
        if (read_points(source, history_at(source, i), &points, code))
            print_points(&points);
    }
}

/* ---- JSON ---------------------------------------------------------------------------------------------- */

static json_t *time_json(int64_t ms)
{
    char text[HF_TIME_SIZE];

    return hf_json_text(hf_time_format(ms, text));
}

static json_t *catalog_json(const struct hf_archive_catalog *c)
{
    json_t *ranges = json_array(), *bases = json_array(), *gaps = json_array(), *errors = json_array();
    char digest[33];

    for (size_t i = 0; i < c->n_ranges; i++)
        json_array_append_new(ranges, HF_JSON_OBJECT(JSON("first_index", c->ranges[i].first_index),
                                                     JSON("last_index", c->ranges[i].last_index),
                                                     JSON("first_time", time_json(c->ranges[i].first_ms)),
                                                     JSON("last_time", time_json(c->ranges[i].last_ms))));
    for (size_t i = 0; i < c->n_bases; i++) {
        hf_format_hex(digest, c->bases[i].digest, sizeof c->bases[i].digest);
        json_array_append_new(bases,
                              HF_JSON_OBJECT(JSON("index", c->bases[i].index), JSON("bytes", c->bases[i].stored_bytes),
                                             JSON("digest", digest), JSON("time", time_json(c->bases[i].time_ms))));
    }
    for (size_t i = 0; i < c->n_problems; i++)
        json_array_append_new(c->problems[i].rc == 0 ? gaps : errors, hf_json_text(c->problems[i].text));
    return HF_JSON_OBJECT(JSON("history", c->archive.history), JSON_FLAG("encrypted", c->is_encrypted),
                          JSON("objects", c->n_objects), JSON("bytes", c->bytes), JSON("ranges", ranges),
                          JSON("bases", bases), JSON("gaps", gaps), JSON("errors", errors));
}

static void add_place(json_t *json, const struct hf_archive_shard *p)
{
    HF_JSON_ADD(json, JSON("shard", p->shard), JSON("generation", p->generation), JSON("cluster", p->cluster),
                JSON_IF(*p->parent, "parent", p->parent), JSON_IF(*p->parent, "fork_index", p->fork_index),
                JSON_IF(p->whole_index != 0, "whole_index", p->whole_index));
}

static json_t *points_json(const struct points *p)
{
    return HF_JSON_OBJECT(JSON("count", p->n), JSON_IF(p->n != 0, "first_time", time_json(p->first_ms)),
                          JSON_IF(p->n != 0, "last_time", time_json(p->last_ms)),
                          JSON_IF(p->restorable_ms != 0, "restorable_time", time_json(p->restorable_ms)));
}

static void print_json(struct hf_source *source, int *code)
{
    json_t *histories = json_array(), *json;
    struct points points;

    for (size_t i = 0; i < source->n_catalogs; i++) {
        const struct hf_history *h = history_at(source, i);

        if (!hf_source_shows(source, h->catalog))
            continue;
        json = HF_JSON_ADD(catalog_json(h->catalog), JSON("state", activity_of(source, h)),
                           JSON_IF(h->catalog->has_head, "written_time", time_json(h->catalog->head.complete_ms)),
                           JSON_IF(ancestor_of(source, h), "descends_from", ancestor_of(source, h)));
        if (h->is_sharded)
            add_place(json, &h->place);
        if (read_points(source, h, &points, code))
            HF_JSON_ADD(json, JSON("points", points_json(&points)));
        json_array_append_new(histories, json);
    }
    hf_json_print(HF_JSON_OBJECT(JSON("archive", source->url), JSON("histories", histories)));
}

int hf_archive_list_command(struct hf_tool *tool, int argc, char **argv)
{
    struct hf_moment_options o = {.may_lag = true};
    const struct hf_option options[] = {HF_SOURCE_OPTIONS(&o), {0}};
    struct hf_source source;
    int code = HF_TOOL_USAGE;

    if (!hf_options_parse(tool, options, argc, argv, print_help, &o.archive, 1, &code) ||
        (!o.archive && !hf_tool_default_server(tool)))
        return code;
    code = hf_source_open(tool, &o, &source);
    if (source.n_catalogs > 0 && tool->style == HF_TOOL_JSON)
        print_json(&source, &code);
    else
        print_text(&source, &code);
    for (size_t i = 0; i < source.n_catalogs; i++)
        for (size_t k = 0; k < source.catalogs[i].n_problems; k++)
            if (source.catalogs[i].problems[k].rc != 0 && hf_source_shows(&source, &source.catalogs[i]))
                code = HF_TOOL_FAILED;
    hf_source_close(&source);
    return code;
}
