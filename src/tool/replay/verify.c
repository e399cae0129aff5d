/* verify.c: `holdfast archive verify`. Each base is restored, and the log is replayed on it up to the next base. The
 * parts of the log that no replay has covered are then read, so that every damaged object is named. */
#include "replay/subcommands.h"

#include "base/mem.h"
#include "replay/moment.h"
#include "replay/replay.h"
#include "tool/json.h"
#include "tool/times.h"

#include <inttypes.h>

static void print_help(void)
{
    printf(
        "usage: holdfast archive verify [ARCHIVE] [options]\n\n"
        "Restores every base of the archive into a scratch folder, replays the log on it, and compares the digests\n"
        "with those that the cluster had. Every object is read, and each missing or damaged one is named. ARCHIVE\n"
        "is a directory or s3://BUCKET/PREFIX; the default is the archive and the histories of the cluster.\n\n"
        "      --tmp DIR               where to create the scratch folder, which needs the space of one node's state\n"
        "                              (default: $TMPDIR or /var/tmp)\n"
        "%s"
        "      --quiet                 print only errors, as for cron\n"
        "      --json                  print the result as JSON\n"
        "%s\n"
        "Exit status: 0 everything is restorable, except for gaps that the cluster has reported; 1 it is not, or the\n"
        "archive cannot be read; 2 invalid usage; 3 no ARCHIVE was given and no server answers.\n",
        HF_REPLAY_MEMORY_HELP, hf_source_options_help);
}

/* The verification of one history. */
struct drill {
    struct hf_source *source;
    const struct hf_history *history;
    const struct hf_archive_catalog *catalog;
    const struct hf_replay_options *options;
    struct hf_object_call *call;
    struct hf_replay_drill extents;
    uint64_t base_index; /* that is being replayed */
    bool is_json;
    uint64_t *ends;       /* for each base: the index up to which it was replayed, or 0 */
    struct hf_buf errors; /* the texts, each with a terminator */
    uint64_t n_errors, n_bases, n_entries;
    uint64_t n_points; /* that every shard can restore */
    bool is_aborted;   /* by a signal or an error that is not the archive's */
};

static const char *next_text(const struct hf_buf *texts, const char *text)
{
    size_t at = text ? (size_t)(text - (const char *)texts->data) + strlen(text) + 1 : 0;

    return at < texts->len ? (const char *)texts->data + at : NULL;
}

/* The catalog, a replay and the scan may each find the same damage. */
static void report(struct drill *d, int rc, const char *text)
{
    d->is_aborted = d->is_aborted || !hf_archive_is_permanent(rc);
    for (const char *earlier = NULL; (earlier = next_text(&d->errors, earlier)) != NULL;)
        if (strstr(earlier, text))
            return;
    if (d->n_errors++ < HF_ARCHIVE_PROBLEMS_MAX)
        hf_buf_put(&d->errors, text, strlen(text) + 1);
    hf_tool_error("%s", text);
}

/* The cluster deletes old objects while this runs. */
static bool was_pruned(struct drill *d, int rc, uint64_t index)
{
    struct hf_object_call call = {.is_canceled = d->call->is_canceled};
    struct hf_archive_catalog now;
    bool is_gone;

    if (rc != HF_E_NOENT)
        return false;
    is_gone = hf_archive_catalog_load(&d->catalog->archive, &now, &call) == 0 && now.n_bases > 0 &&
              index < now.bases[0].index && now.n_problems <= d->catalog->n_problems;
    hf_archive_catalog_free(&now);
    return is_gone;
}

/* ---- replays ---------------------------------------------------------------------------------------------- */

static uint64_t end_of_base(const struct hf_archive_catalog *c, size_t i)
{
    uint64_t index = c->bases[i].index, end = index;

    for (size_t k = 0; k < c->n_ranges; k++)
        if (c->ranges[k].first_index <= index && index <= c->ranges[k].last_index)
            end = c->ranges[k].last_index;
    return i + 1 < c->n_bases && c->bases[i + 1].index < end ? c->bases[i + 1].index : end;
}

static void on_damage(struct hf_replay_drill *extents, int rc, const char *why)
{
    struct drill *d = extents->data;

    if (!was_pruned(d, rc, d->base_index))
        report(d, rc, why);
}

static void replay_base(struct drill *d, size_t i)
{
    const struct hf_archive_catalog *c = d->catalog;
    const struct hf_archive_base *next = i + 1 < c->n_bases ? &c->bases[i + 1] : NULL;
    struct hf_moment m = {
        .catalog = c, .base = &c->bases[i], .index = end_of_base(c, i), .n_commands = HF_MOMENT_ALL_COMMANDS};
    struct hf_replay result;
    char why[HF_WHY_BYTES], digest[33];
    struct hf_replay_options options = *d->options;
    int rc;

    options.drill = &d->extents;
    d->base_index = m.base->index;
    rc = hf_replay(&m, &options, &result, why, sizeof why);
    if (rc == 0)
        hf_replay_end(&result, false);
    if (rc == 0 && next && next->index == m.index && memcmp(next->digest, result.digest, sizeof result.digest) != 0) {
        snprintf(why, sizeof why, "the replayed state differs from the base at index %" PRIu64, m.index);
        rc = HF_E_CORRUPT;
    }
    if (rc != 0 && !was_pruned(d, rc, m.base->index)) {
        char *text = hf_asprintf("history %s, index %" PRIu64 " to %" PRIu64 ": %s", c->archive.history, m.base->index,
                                 m.index, why);

        report(d, rc, text);
        hf_free(text);
    }
    if (rc != 0)
        return;
    d->ends[i] = m.index;
    d->n_bases++;
    d->n_entries += m.index - m.base->index;
    hf_format_hex(digest, result.digest, sizeof result.digest);
    if (!d->options->is_quiet && !d->is_json)
        printf("restored index %" PRIu64 " from the base at index %" PRIu64 ": digest %s. %s\n", m.index, m.base->index,
               digest, result.proof);
    fflush(stdout);
}

/* ---- the rest of the log ---------------------------------------------------------------------------------- */

/* Returns the first index after the object that has failed to provide `index`, or UINT64_MAX at the end of the span. */
static uint64_t pass_damage(struct drill *d, const struct hf_archive_span *span, uint64_t index)
{
    const struct hf_archive *a = &d->catalog->archive;
    uint64_t sequence = span->first_sequence;
    struct hf_archive_log log;

    if (hf_archive_log_find(a, span->first_sequence, span->last_sequence, index, &log, d->call) == 0)
        sequence = log.sequence + (log.last_index < index);
    while (++sequence <= span->last_sequence && !d->is_aborted) {
        int rc = hf_archive_log_look(a, sequence, &log, d->call);

        if (rc == 0 && log.first_index > index)
            return log.first_index;
        if (rc != 0)
            report(d, rc, d->call->why);
    }
    return UINT64_MAX;
}

static void read_entries(struct drill *d, const struct hf_archive_span *span, uint64_t index, uint64_t last)
{
    last = last < span->last_index ? last : span->last_index;
    while (index <= last && !d->is_aborted) {
        struct hf_archive_reader *reader = hf_archive_reader_open(d->catalog, index, last, d->call);
        struct hf_archive_entry e;
        int rc;

        while ((rc = hf_archive_reader_next(reader, &e)) == 1)
            index++;
        hf_archive_reader_close(reader);
        if (rc == 0 || was_pruned(d, rc, index))
            return;
        report(d, rc, d->call->why);
        index = pass_damage(d, span, index);
    }
}

/* The reads overlap the replays by one entry, so that the links between all objects are checked. */
static void read_span(struct drill *d, const struct hf_archive_span *span)
{
    uint64_t index = span->first_index;

    for (size_t i = 0; i < d->catalog->n_bases; i++) {
        if (d->ends[i] <= index)
            continue;
        read_entries(d, span, index, d->catalog->bases[i].index + 1);
        index = d->ends[i];
    }
    read_entries(d, span, index, span->last_index);
}

/* ---- restore points --------------------------------------------------------------------------------------- */

static bool has_points(const struct drill *d)
{
    return d->history->is_sharded && d->history->place.shard == 0;
}

/* A point before the first base of a shard, in a gap, or after the loaded catalog is no error of its own. A history
 * that a recovery has replaced may be deleted, so only the last point must have all of its histories. */
static void check_point(struct drill *d, const struct hf_archive_point *point, bool is_last)
{
    bool is_restorable = true;

    for (uint64_t i = 0; i < point->n_shards && !d->is_aborted; i++) {
        const struct hf_archive_catalog *c;
        int rc = hf_archive_catalogs_get(&d->source->for_points, point->shards[i].history, &c, d->call);

        if (rc == 0 && is_last && c->n_objects == 0 && !hf_lineage_is_replaced(&d->source->lineage, d->history)) {
            snprintf(d->call->why, sizeof d->call->why,
                     "the last restore point needs history %s of shard %" PRIu64 ", which is missing",
                     point->shards[i].history, i);
            rc = HF_E_NOENT;
        }
        if (rc != 0)
            report(d, rc, d->call->why);
        is_restorable = is_restorable && rc == 0 && hf_archive_base_for(c, point->shards[i].index);
    }
    d->n_points += is_restorable;
}

static void read_points(struct drill *d)
{
    struct hf_archive_points points;
    int rc = hf_archive_points_list(&d->catalog->archive, &points, d->call);

    if (rc != 0)
        report(d, rc, d->call->why);
    for (size_t i = 0; i < points.n && !d->is_aborted; i++) {
        struct hf_archive_point point;

        rc = hf_archive_point_get(&d->catalog->archive, &points.at[i], &point, d->call);
        if (rc == 0)
            check_point(d, &point, i + 1 == points.n);
        else if (rc != HF_E_NOENT) /* pruned meanwhile */
            report(d, rc, d->call->why);
    }
    if (d->n_points == 0 && !d->is_aborted && points.n != 0 && points.at[0].number <= d->catalog->last_index)
        report(d, HF_E_NOENT, "no restore point can be restored in all shards");
    hf_archive_points_free(&points);
}

/* ---- a history -------------------------------------------------------------------------------------------- */

/* Adds the result to the array `histories`, or prints it if that is NULL. */
static void report_result(const struct drill *d, json_t *histories)
{
    const struct hf_archive_catalog *c = d->catalog;
    char time[HF_TIME_SIZE] = "";
    uint64_t n_gaps = 0;

    for (size_t i = 0; i < c->n_problems; i++)
        n_gaps += c->problems[i].rc == 0;
    if (c->n_ranges > 0)
        hf_time_format(c->ranges[c->n_ranges - 1].last_ms, time);
    if (histories) {
        json_t *errors = json_array();

        for (const char *text = NULL; (text = next_text(&d->errors, text)) != NULL;)
            json_array_append_new(errors, hf_json_text(text));
        json_array_append_new(
            histories,
            HF_JSON_OBJECT(JSON_FLAG("ok", d->n_errors == 0), JSON("history", c->archive.history),
                           JSON("last_time", time), JSON_IF(d->history->is_sharded, "shard", d->history->place.shard),
                           JSON_IF(has_points(d), "points", d->n_points), JSON("bases", d->n_bases),
                           JSON("entries", d->n_entries), JSON("gaps", n_gaps), JSON("errors", errors)));
    } else if (!d->options->is_quiet || d->n_errors != 0) {
        if (d->history->is_sharded)
            printf("shard %" PRIu64 ", ", d->history->place.shard);
        printf("history %s: %s; bases %" PRIu64 ", entries %" PRIu64 ", gaps %" PRIu64 ", errors %" PRIu64,
               c->archive.history, d->n_errors == 0 ? "ok" : "FAILED", d->n_bases, d->n_entries, n_gaps, d->n_errors);
        if (has_points(d))
            printf(", restore points %" PRIu64, d->n_points);
        printf("%s%s\n", *time ? "; it ends at " : "", time);
    }
}

static void verify_history(struct drill *d)
{
    const struct hf_archive_catalog *c = d->catalog;

    for (size_t i = 0; i < c->n_problems; i++) {
        if (c->problems[i].rc != 0)
            report(d, c->problems[i].rc, c->problems[i].text);
        else if (!d->options->is_quiet && !d->is_json)
            printf("gap: %s\n", c->problems[i].text);
    }
    if (c->n_unlisted_problems > 0)
        report(d, HF_E_CORRUPT, "there are more problems, which are not listed");
    if (c->n_bases == 0) {
        char *text = hf_asprintf("history %s has no complete base, so it cannot be restored", c->archive.history);

        report(d, HF_E_NOENT, text);
        hf_free(text);
    }
    for (size_t i = 0; i < c->n_bases && !d->is_aborted; i++)
        replay_base(d, i);
    for (size_t i = 0; i < c->n_spans && !d->is_aborted; i++)
        read_span(d, &c->spans[i]);
    if (has_points(d) && !d->is_aborted)
        read_points(d);
}

static int verify_source(struct hf_source *source, const struct hf_replay_options *options, bool is_json)
{
    json_t *histories = is_json ? json_array() : NULL;
    bool is_good = true, is_aborted = false;

    for (size_t i = 0; i < source->n_catalogs && !is_aborted; i++) {
        struct drill d = {.source = source,
                          .catalog = &source->catalogs[i],
                          .options = options,
                          .call = &source->call,
                          .is_json = is_json};

        if (!hf_source_shows(source, d.catalog))
            continue;
        d.history = hf_lineage_find(&source->lineage, d.catalog->archive.history);
        d.ends = hf_calloc(d.catalog->n_bases + 1, sizeof *d.ends);
        d.extents = (struct hf_replay_drill){.data = &d, .on_damage = on_damage};
        verify_history(&d);
        hf_archive_extents_free(&d.extents.verified);
        report_result(&d, histories);
        is_good = is_good && d.n_errors == 0;
        is_aborted = d.is_aborted;
        hf_free(d.ends);
        hf_buf_free(&d.errors);
    }
    if (is_json)
        hf_json_print(HF_JSON_OBJECT(JSON_FLAG("ok", is_good), JSON("histories", histories)));
    return is_good ? HF_TOOL_OK : HF_TOOL_FAILED;
}

int hf_archive_verify(struct hf_tool *tool, int argc, char **argv)
{
    struct hf_replay_options replay = {.needs_records = true, .checks_base = true};
    struct hf_moment_options from = {0};
    struct hf_source source;
    const struct hf_option options[] = {
        HF_SOURCE_OPTIONS(&from),
        HF_REPLAY_MEMORY_OPTION(&replay),
        {"--tmp", .text = &replay.tmp},
        {"--quiet", .flag = &replay.is_quiet},
        {0},
    };
    int code;

    if (!hf_options_parse(tool, options, argc, argv, print_help, &from.archive, 1, &code))
        return code;
    if (!from.archive && !hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    from.is_quiet = replay.is_quiet;
    code = hf_source_open(tool, &from, &source);
    if (code == HF_TOOL_OK) {
        hf_tool_catch_signals();
        code = verify_source(&source, &replay, tool->style == HF_TOOL_JSON);
    }
    hf_source_close(&source);
    return code;
}
