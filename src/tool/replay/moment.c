/* moment.c: resolves --at, --index and --before to a history, a base and an entry. See moment.h and target.h. */
#include "replay/target.h"

#include "base/util.h"
#include "tool/times.h"

#include <inttypes.h>

#define UPLOAD_MS 1000u /* allowed for the upload of a log object */

const char hf_moment_options_help[] =
    "      --at TIME               the state at this time: '10m ago', 14:30, '2026-03-01 14:30:05' (local time) or\n"
    "                              2026-03-01T14:30:05Z. Default: the latest state\n"
    "      --index N[.K]           the state after entry N, or after its command K, as `holdfast log` prints them\n"
    "                              (with several shards: SHARD:N.K)\n"
    "      --before N[.K]          the state before that entry or command\n"
    "      --base N                replay from a base at or before index N, if a later one is damaged; in\n"
    "                              shard 0, or in that of --shard or --history\n";

static bool parse_shard(struct hf_slice text, uint32_t *shard)
{
    int64_t n;

    if (!hf_parse_int64(text, &n) || n < 0 || n >= HF_SHARDS_MAX)
        return false;
    *shard = (uint32_t)n;
    return true;
}

bool hf_moment_parse_shard(const struct hf_moment_options *options, uint32_t *shard)
{
    *shard = HF_SHARD_NONE;
    return !options->shard || parse_shard(hf_slice_str(options->shard), shard) ||
           hf_tool_fail(false, "--shard takes a number from 0 to %u", HF_SHARDS_MAX - 1);
}

bool hf_moment_parse_position(const char *text, uint32_t *shard, uint64_t *index, uint32_t *command)
{
    const char *colon = strchr(text, ':');
    int64_t i, k = 0;
    size_t n;

    if (colon && !parse_shard(hf_slice(text, (size_t)(colon - text)), shard))
        return false;
    text = colon ? colon + 1 : text;
    n = strcspn(text, ".");
    if (!hf_parse_int64(hf_slice(text, n), &i) || i < 1)
        return false;
    if (text[n] && (!hf_parse_int64(hf_slice_str(text + n + 1), &k) || k < 1 || k > HF_ENTRY_COMMANDS_MAX))
        return false;
    *index = (uint64_t)i;
    *command = (uint32_t)k;
    return true;
}

bool hf_moment_is_given(const struct hf_moment_options *options)
{
    return options->at || options->index || options->before || options->base != 0;
}

struct target moment_before(uint32_t shard, uint64_t index, uint32_t command)
{
    bool is_inside = command > 1; /* otherwise the same as after the previous entry */

    return (struct target){.kind = TARGET_INDEX,
                           .shard = shard,
                           .index = index - !is_inside,
                           .command = is_inside ? command : 0,
                           .is_before = is_inside,
                           .before_index = index,
                           .before_command = command};
}

bool moment_parse(const struct hf_moment_options *o, uint32_t shard, bool is_quiet, struct target *t)
{
    const char *position = o->index ? o->index : o->before;

    *t = (struct target){.kind = o->at      ? TARGET_TIME
                                 : position ? TARGET_INDEX
                                            : TARGET_LATEST,
                         .shard = position && shard != HF_SHARD_NONE ? shard : 0};
    if ((o->at != NULL) + (o->index != NULL) + (o->before != NULL) > 1)
        return hf_tool_fail(false, "--at, --index and --before are mutually exclusive");
    if (position && !hf_moment_parse_position(position, &t->shard, &t->index, &t->command))
        return hf_tool_fail(false, "%s must be an index such as 1520 or a position such as 1520.3, not '%s'",
                            o->index ? "--index" : "--before", position);
    if (o->before)
        *t = moment_before(t->shard, t->index, t->command);
    return !o->at || hf_time_option("--at", o->at, is_quiet ? HF_TIME_QUIET : 0, &t->time_ms);
}

int hf_moment_check(const struct hf_moment_options *options)
{
    struct target t;
    uint32_t shard;

    return hf_moment_parse_shard(options, &shard) && moment_parse(options, shard, true, &t) ? HF_TOOL_OK
                                                                                            : HF_TOOL_USAGE;
}

/* The end of the log, even if it cannot be restored: an older state must not pass for the latest. */
static uint64_t latest_index(const struct hf_archive_catalog *c)
{
    uint64_t index = c->n_ranges > 0 ? c->ranges[c->n_ranges - 1].last_index : 0;

    if (c->n_spans > 0 && c->spans[c->n_spans - 1].last_index > index)
        index = c->spans[c->n_spans - 1].last_index;
    return c->head.index > index ? c->head.index : index;
}

static bool ends_idle(const struct hf_archive_catalog *c)
{
    return c->has_head && c->head.idle_until_ms != 0 && c->head.index == latest_index(c);
}

/* Whether a write before that time would have replaced the head by read_ms, unless the cluster failed to archive it. */
static bool seems_idle_at(const struct hf_archive_catalog *c, int64_t time_ms, int64_t read_ms)
{
    uint64_t interval_ms = c->head.interval_ms, upload_ms = interval_ms < UPLOAD_MS ? interval_ms : UPLOAD_MS;

    return ends_idle(c) && time_ms > c->head.complete_ms && time_ms <= c->head.idle_until_ms && time_ms < read_ms &&
           (uint64_t)read_ms - (uint64_t)time_ms >= interval_ms + upload_ms;
}

/* Returns HF_E_AGAIN if the history does not have the moment. out->base is NULL if it has, but cannot restore it. */
static int locate(const struct hf_archive_catalog *c, const struct target *t, struct hf_moment *out,
                  struct hf_object_call *call)
{
    int rc = 0;

    *out = (struct hf_moment){.catalog = c, .index = t->index, .n_commands = HF_MOMENT_ALL_COMMANDS};
    if (t->kind == TARGET_LATEST)
        out->index = latest_index(c);
    else if (t->kind == TARGET_TIME)
        rc = hf_archive_index_at(c, t->time_ms, &out->index, call);
    if (rc != 0 && rc != HF_E_AGAIN)
        return rc;
    /* A part of an entry needs a base that precedes the entry. */
    if (rc == 0 && hf_archive_base_for(c, out->index))
        out->base = hf_archive_base_for(c, out->index - (t->command > 0));
    if (out->base || (c->n_ranges > 0 && out->index >= c->ranges[0].first_index &&
                      (t->kind == TARGET_LATEST || out->index + (rc != 0) <= latest_index(c))))
        return 0;
    return HF_E_AGAIN;
}

/* Reads the entry for its time and its number of commands. */
static int read_entry(struct hf_source *source, const struct target *t, struct hf_moment *m)
{
    struct hf_entry_header header = {0};
    struct hf_archive_reader *reader;
    struct hf_archive_entry e;
    int rc;

    m->time_ms = m->base->time_ms;
    if (m->index == m->base->index)
        return HF_TOOL_OK;
    reader = hf_archive_reader_open(m->catalog, m->index, m->index, &source->call);
    rc = hf_archive_reader_next(reader, &e);
    if (rc == 1) {
        m->time_ms = e.time_ms;
        if (e.entry->type != HF_ENTRY_COMMAND || hf_entry_peek(&header, hf_slice(e.entry->data, e.entry->len)) != 0)
            header.count = 0;
    }
    hf_archive_reader_close(reader);
    if (rc != 1)
        return hf_tool_fail(HF_TOOL_FAILED, "cannot read entry %" PRIu64 ": %s", m->index, source->call.why);
    if (t->command > header.count)
        return hf_tool_fail(HF_TOOL_FAILED, "entry %" PRIu64 " has no command %" PRIu32 ": it has %u", m->index,
                            t->command, header.count);
    if (t->command > 0 && (t->command - t->is_before < header.count || t->change_at != 0))
        m->n_commands = t->command - t->is_before;
    m->change_at = t->change_at;
    return HF_TOOL_OK;
}

/* An older history of a recovered shard must not pass for the latest. */
static bool is_candidate(const struct hf_source *source, const struct hf_history *h, size_t cluster,
                         const struct target *t)
{
    const struct hf_lineage *l = &source->lineage;

    for (const struct hf_history *other = l->at; t->kind == TARGET_LATEST && other < l->at + l->n; other++)
        if (other->catalog && other->cluster == h->cluster && other->place.shard == h->place.shard &&
            other->place.generation > h->place.generation)
            return false;
    return h->catalog && h->place.shard == t->shard && (cluster == SIZE_MAX || h->cluster == cluster);
}

static const struct hf_history *history_at(const struct hf_source *source, size_t i)
{
    return hf_lineage_find(&source->lineage, source->catalogs[i].archive.history);
}

static void explain_absence(const struct hf_source *source, size_t cluster, const struct target *t)
{
    const struct hf_history *h = NULL;
    const struct hf_archive_catalog *c;
    const struct hf_archive_range *last;
    char time[HF_TIME_SIZE];

    for (size_t i = 0; i < source->n_catalogs; i++)
        h = is_candidate(source, history_at(source, i), cluster, t) ? history_at(source, i) : h;
    if (!h) {
        hf_tool_error("the archive has no history of shard %" PRIu32, t->shard);
        return;
    }
    c = h->catalog;
    last = c->n_ranges > 0 ? &c->ranges[c->n_ranges - 1] : NULL;
    if (h->is_sharded)
        hf_tool_error("shard %" PRIu32 " lacks that moment:", t->shard);
    if (t->kind == TARGET_INDEX)
        hf_tool_error("the state %s index %" PRIu64 " cannot be restored from this archive",
                      t->command > 0 ? "inside" : "at", t->index);
    else if (t->kind == TARGET_TIME)
        hf_tool_error("the state at %s cannot be restored from this archive", hf_time_format(t->time_ms, time));
    else if (last)
        hf_tool_error("the latest state cannot be restored; choose an earlier one with --index or --at");
    else
        hf_tool_error("the archive has no complete base, so nothing can be restored from it");
    if (last && t->kind == TARGET_TIME && t->time_ms > last->last_ms && last->last_index == latest_index(c))
        hf_tool_error("the archive is complete only up to %s; omit --at for its latest state",
                      hf_time_format(last->last_ms, time));
    if (t->kind == TARGET_TIME && t->time_ms > c->head.complete_ms && t->time_ms <= source->read_ms && ends_idle(c))
        hf_tool_error("if the cluster is running, HF.ARCHIVE SYNC completes the archive up to now");
    hf_source_print(source, stderr);
}

static bool choose_older_base(struct hf_moment *m, uint64_t index_max)
{
    struct hf_archive_catalog older = *m->catalog;

    older.n_bases = (size_t)(m->base - older.bases);
    while (older.n_bases > 0 && older.bases[older.n_bases - 1].index > index_max)
        older.n_bases--;
    m->base = hf_archive_base_for(&older, m->index);
    if (!m->base)
        hf_tool_error("index %" PRIu64 " cannot be restored from a base at or before index %" PRIu64, m->index,
                      index_max);
    return m->base != NULL;
}

void moment_print(const struct hf_moment *m, uint32_t shard)
{
    char time[HF_TIME_SIZE];

    if (shard != HF_SHARD_NONE)
        fprintf(stderr, "shard %" PRIu32 ", ", shard);
    fprintf(stderr, "history %s: the state after %s %" PRIu64, m->catalog->archive.history,
            m->n_commands == HF_MOMENT_ALL_COMMANDS ? "entry" : "command", m->index);
    if (m->n_commands != HF_MOMENT_ALL_COMMANDS)
        fprintf(stderr, ".%" PRIu32, m->n_commands);
    fprintf(stderr, " of %s, from the base at index %" PRIu64 "\n", hf_time_format(m->time_ms, time), m->base->index);
}

/* With is_idle, it considers the histories that seem to have been idle at the time. The catalogs of a cluster are
 * consecutive, and the newest history of a shard is its last. */
static int locate_all(struct hf_source *source, size_t cluster, const struct target *t, bool is_idle,
                      struct hf_moment *out)
{
    static const struct target latest = {.kind = TARGET_LATEST};
    size_t last_cluster = SIZE_MAX;
    int n_found = 0;

    for (size_t i = 0; i < source->n_catalogs; i++) {
        const struct hf_history *h = history_at(source, i);
        struct hf_moment m;
        int rc;

        if (!is_candidate(source, h, cluster, t) ||
            (is_idle && !seems_idle_at(h->catalog, t->time_ms, source->read_ms)))
            continue;
        rc = locate(h->catalog, is_idle ? &latest : t, &m, &source->call);
        if (rc != 0 && rc != HF_E_AGAIN)
            return hf_tool_fail(-1, "%s", source->call.why);
        if (rc != 0)
            continue;
        n_found += h->cluster != last_cluster;
        last_cluster = h->cluster;
        *out = m;
    }
    return n_found;
}

int moment_find(struct hf_source *source, size_t cluster, const struct target *t, struct hf_moment *out, bool *is_idle)
{
    int n_found;

    *out = (struct hf_moment){0};
    n_found = locate_all(source, cluster, t, false, out);
    *is_idle = n_found == 0 && t->kind == TARGET_TIME;
    n_found = *is_idle ? locate_all(source, cluster, t, true, out) : n_found;
    *is_idle = *is_idle && out->base;
    return n_found;
}

int moment_choose(struct hf_source *source, size_t cluster, const struct target *t, struct hf_moment *out)
{
    char time[HF_TIME_SIZE];
    bool is_idle;
    int n_found = moment_find(source, cluster, t, out, &is_idle);

    if (n_found > 1) {
        hf_tool_error("%d histories of the archive contain that moment; select one with --history", n_found);
        hf_source_print(source, stderr);
    } else if (n_found >= 0 && !out->base) {
        explain_absence(source, cluster, t);
    } else if (n_found == 1 && is_idle) {
        hf_tool_error("warning: the cluster was idle at %s, and has archived no write since. If it could not "
                      "archive a later write, this state lacks it; HF.ARCHIVE SYNC on a running cluster rules that out",
                      hf_time_format(out->catalog->head.complete_ms, time));
    }
    return n_found == 1 && out->base ? HF_TOOL_OK : HF_TOOL_FAILED;
}

int moment_complete(struct hf_source *source, const struct target *t, uint64_t base, struct hf_moment *m)
{
    if (base != 0 && m->base->index > base && !choose_older_base(m, base))
        return HF_TOOL_FAILED;
    for (size_t i = 0; i < m->catalog->n_problems; i++)
        if (m->catalog->problems[i].rc != 0)
            hf_tool_error("warning: %s", m->catalog->problems[i].text);
    if (m->catalog->archive.keys && m->catalog->has_head && !m->catalog->is_encrypted)
        hf_tool_error("warning: history %s is not encrypted, although a key file is configured",
                      m->catalog->archive.history);
    return read_entry(source, t, m);
}
