/* log.c: `holdfast log`: prints the history in an archive or a journal as commands, or as their changes. */
#include "replay/log.h"

#include "base/mem.h"
#include "base/util.h"
#include "local/local.h"
#include "replay/moment.h"
#include "replay/replay.h"
#include "replay/stopped.h"
#include "tool/times.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Progress is shown only while no lines are, so that the two do not mix. */
#define SILENCE_MS 2000u

#define PREFETCHING_LANES_MAX 4u /* each keeps several objects in memory */

/* The part of one history that is printed. */
struct lane {
    const struct hf_history *history;
    struct hf_archive_catalog catalog; /* a shallow copy */
    struct log_filter filter;          /* borrows the patterns */
    uint64_t first, last;              /* the entries to read */
    uint64_t next;                     /* the first one that no stretch has covered */
    size_t span;                       /* the next span, or the next range for --effects */
    bool is_incomplete;
    bool has_failed_replay;
    /* What it prints next: an entry of the reader, or a line of the spool. */
    bool has_item;
    int64_t time_ms;
    struct hf_archive_reader *reader;
    struct hf_archive_entry entry;
    uint64_t index; /* of the reader's next entry */
    FILE *spool;
    uint64_t line_len;
};

/* The shard of a position, and its time for the other shards. */
struct bound {
    uint32_t shard;
    int64_t time_ms;
};

struct log {
    struct hf_moment_options options;
    const char *since, *until, *from, *to, *dir;
    struct hf_replay_options replay;
    bool shows_effects, never_replays;
    uint64_t replayed_index; /* the last entry that the current replay has printed */
    struct log_printer printer;
    struct hf_source source;
    struct log_filter filter; /* the printer has that of its lane */
    struct bound first, last;
    struct lane *lanes;
    size_t n_lanes;
    uint64_t n_entries, n_done;
    bool has_failed;
    struct hf_tool_progress progress;
    bool has_progress;
    uint64_t silent_since_ms, n_lines_seen;
};

static void print_help(void)
{
    printf("usage: holdfast log [ARCHIVE] [options]\n"
           "       holdfast log --dir DIR [options]\n"
           "       holdfast log DIR/discarded-INDEX [options]\n\n"
           "Prints the writes in an archive, oldest first, one command on each line:\n\n"
           "  POSITION TIME USER [TENANT/]DATABASE COMMAND\n\n"
           "ARCHIVE is a directory or an s3:// URL; the default is the cluster's archive. `holdfast import` and\n"
           "`holdfast restore` accept a position after --before. With several shards, it merges their writes by\n"
           "time, and each position begins with its shard. Passwords are never printed.\n\n"
           "The outcome of a CALL, and the records that a script appends, are known only after they are applied. At\n"
           "the first such command that is selected, the log is therefore replayed from the preceding base backup.\n\n"
           "The other forms read the journal of a stopped node, whose last entries may be uncommitted, and the\n"
           "entries that `holdfast recover --before` has saved.\n\n"
           "      --key PATTERN           commands that name a matching key, and FLUSHALL, FLUSHDB and SWAPDB\n"
           "      --topic PATTERN         commands that name a matching topic, and the records that scripts append\n"
           "      --sql-database PATTERN  writes to a matching SQL database, including its creation and deletion\n"
           "      --command NAMES         commands with one of these names: del,unlink or \"acl setuser\" or \"z*\" or "
           "sql\n"
           "      --function PATTERN      calls of a matching SQL function\n"
           "      --by PATTERN            commands that a matching user sent\n"
           "      --tenant NAME           commands in this tenant, and those that create, limit, restore or drop it\n"
           "      --root                  commands that are not in a tenant\n"
           "      --since TIME            from this time on: 2026-03-01T14:30, 14:30, \"10m ago\"\n"
           "      --until TIME            up to this time\n"
           "      --from POSITION         from this position or index on\n"
           "      --to POSITION           up to and including this position or index\n"
           "      --dir DIR               read the journal in this data directory\n"
           "      --effects               replay the log, and print the changes of keys instead, including those by\n"
           "                              expiry, leases and scripts\n"
           "      --no-replay             never replay: calls are UNVERIFIED, and the records of scripts are missing\n"
           "      --tmp DIR               where a replay builds the state (default: $TMPDIR, or /var/tmp)\n"
           "%s"
           "      --all                   also print internal commands, and the reads of transactions\n"
           "      --full                  do not shorten long values and commands\n"
           "      --json                  print one JSON object on each line; commands are complete\n"
           "  -q, --quiet                 print no notes and no progress on standard error\n"
           "%s\n"
           "The first six options may be repeated. The exit status is 1 if a part of the history could not be read.\n"
           "The options of `holdfast --help` select the cluster; the --key of TLS must precede `log`.\n",
           HF_REPLAY_MEMORY_HELP, hf_source_options_help);
}

/* ---- options ------------------------------------------------------------------------------------- */

static bool take_pattern(const struct hf_option *option, char *value)
{
    hf_buf_put_slice(option->data, hf_slice_str(value));
    return true;
}

static bool take_names(const struct hf_option *option, char *value)
{
    size_t n_before = ((struct hf_buf *)option->data)->len;

    for (char *bar = value; (bar = strchr(bar, '|')) != NULL;)
        *bar = ' ';
    for (size_t n; *(value += strspn(value, ", ")) != '\0'; value += n) {
        struct hf_slice name = hf_slice(value, n = strcspn(value, ","));

        while (name.ptr[name.len - 1] == ' ')
            name.len--;
        if (hf_slice_is(name, "sql")) { /* these change tables too */
            hf_buf_put_slice(option->data, hf_slice_str("sql.import"));
            hf_buf_put_slice(option->data, hf_slice_str("sql.database"));
        } else if (hf_slice_is(name, "sql.exec") || hf_slice_is(name, "sql.run") || hf_slice_is(name, "sql.pages")) {
            name = hf_slice_str("sql");
        }
        hf_buf_put_slice(option->data, hf_slice_is(name, "exec") ? hf_slice_str("multi") : name);
    }
    if (((struct hf_buf *)option->data)->len != n_before)
        return true;
    return hf_tool_fail(false, "--command needs the name of a command");
}

/* Without this check, a misspelled name would suggest that the command never ran. */
static bool check_names(const struct hf_buf *names)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(names)); hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in);
        const struct hf_command *row;
        size_t n = 0;

        while (n < name.len && !strchr(" *?[", name.ptr[n]))
            n++;
        if ((n < name.len && name.ptr[n] != ' ') || name.ptr[0] == '_' || hf_slice_is(name, "kafka") ||
            hf_slice_is(name, "sql"))
            continue;
        row = hf_command_find(hf_slice(name.ptr, n));
        if (row == NULL)
            return hf_tool_fail(false, "--command: there is no command '%.*s'", (int)n, (const char *)name.ptr);
    }
    return true;
}

static bool check_user(const struct log *log, bool is_given)
{
    bool is_offline = log->options.archive || log->dir;

    if (is_given && is_offline)
        hf_tool_error("--user logs in to a cluster; --by selects the commands of a user");
    return !(is_given && is_offline);
}

/* The option is only a filter: the tenant need not exist any more, and the cluster is asked in the root. */
static bool take_tenant(struct hf_tool *tool, struct log_filter *f)
{
    f->tenant = tool->tenant;
    tool->tenant = NULL;
    return !(f->tenant && f->is_root_only) || hf_tool_fail(false, "--tenant and --root cannot be combined");
}

/* *shard remains HF_SHARD_NONE unless the position names one. */
static bool read_position(const char *option, const char *text, uint32_t *shard, uint64_t *index, uint32_t *command)
{
    *shard = HF_SHARD_NONE;
    if (text == NULL || hf_moment_parse_position(text, shard, index, command))
        return true;
    return hf_tool_fail(false, "%s needs an index such as 1042, or a position such as 1042.3", option);
}

static bool read_bounds(struct log *log)
{
    struct log_filter *f = &log->filter;
    unsigned flags = log->options.is_quiet ? HF_TIME_QUIET : 0;
    const char *problem = NULL;

    if (!read_position("--from", log->from, &log->first.shard, &f->first_index, &f->first_command) ||
        !read_position("--to", log->to, &log->last.shard, &f->last_index, &f->last_command) ||
        (log->since && !hf_time_option("--since", log->since, flags, &f->since_ms)) ||
        (log->until && !hf_time_option("--until", log->until, flags, &f->until_ms)))
        return false;
    if (f->since_ms > f->until_ms)
        problem = "--since is after --until";
    else if (log->first.shard == log->last.shard &&
             (f->first_index > f->last_index ||
              (f->first_index == f->last_index && f->last_command != 0 && f->first_command > f->last_command)))
        problem = "--from is after --to";
    else if (log->shows_effects && (f->topics.len != 0 || f->shows_all))
        problem = "--effects prints only changes of keys, and cannot be combined with --topic or --all";
    else if (log->shows_effects && f->sql_databases.len != 0)
        problem = "--effects prints only changes of keys, and cannot be combined with --sql-database";
    else if (log->shows_effects && f->functions.len != 0)
        problem = "--effects prints only changes of keys, and cannot be combined with --function";
    else if (log->never_replays && (log->shows_effects || log->replay.tmp || log->replay.memory_mb != 0))
        problem = "--no-replay cannot be combined with --effects, --tmp or --memory";
    if (problem)
        hf_tool_error("%s", problem);
    return problem == NULL;
}

/* ---- messages ------------------------------------------------------------------------------------ */

static void end_progress(void *data)
{
    struct log *log = data;

    if (log->has_progress)
        hf_tool_progress_end(&log->progress);
    log->has_progress = false;
}

static void flush(struct log *log)
{
    end_progress(log);
    if (fflush(stdout) != 0 && log->printer.write_error == 0)
        log->printer.write_error = errno;
}

/* Pending output must precede the message. */
#define report(log, ...) (flush(log), hf_tool_error(__VA_ARGS__))

static void show_progress(struct log *log)
{
    uint64_t now_ms = hf_tool_now_ms();

    if (log->silent_since_ms == 0 || log->n_lines_seen != log->printer.n_lines) {
        log->silent_since_ms = now_ms;
        log->n_lines_seen = log->printer.n_lines;
    }
    if (!log->has_progress && now_ms - log->silent_since_ms >= SILENCE_MS) {
        flush(log);
        hf_tool_progress_begin(&log->progress, "searching", log->n_entries, false, log->options.is_quiet);
        log->progress.unit = "entries";
        log->has_progress = true;
    }
    log->n_done++;
    if (log->has_progress)
        hf_tool_progress_step(&log->progress, log->n_done);
}

/* ---- the entries --------------------------------------------------------------------------------- */

static bool is_wanted(const struct log_filter *f, const struct hf_archive_span *s)
{
    return s->last_index >= f->first_index && s->first_index <= f->last_index && s->last_ms >= f->since_ms &&
           s->first_ms <= f->until_ms;
}

/* A position bounds its own shard. The others are bounded by its time, in the order of the merge. */
static struct log_filter filter_of(const struct log *log, uint32_t shard)
{
    struct log_filter f = log->filter;

    if (log->from && shard != log->first.shard) {
        int64_t since_ms = log->first.time_ms + (shard < log->first.shard);

        f.since_ms = since_ms > f.since_ms ? since_ms : f.since_ms;
        f.first_index = f.first_command = 0;
    }
    if (log->to && shard != log->last.shard) {
        int64_t until_ms = log->last.time_ms - (shard > log->last.shard);

        f.until_ms = until_ms < f.until_ms ? until_ms : f.until_ms;
        f.last_index = UINT64_MAX;
        f.last_command = 0;
    }
    return f;
}

static const struct hf_history *history_at(const struct log *log, size_t i)
{
    return hf_lineage_find(&log->source.lineage, log->source.catalogs[i].archive.history);
}

/* Returns the first history of the cluster that has entries in the range, or NULL after an error. */
static const struct hf_history *choose_cluster(struct log *log)
{
    const struct hf_history *chosen = history_at(log, log->source.n_catalogs - 1);
    uint32_t shard = log->from ? log->first.shard : log->last.shard;
    struct log_filter f = log->filter;
    size_t n_found = 0;

    if (log->to && log->last.shard != shard)
        f.last_index = UINT64_MAX;
    for (size_t i = 0; i < log->source.n_catalogs; i++) {
        const struct hf_history *h = history_at(log, i);
        size_t k = 0;

        while (k < h->catalog->n_spans && !is_wanted(&f, &h->catalog->spans[k]))
            k++;
        if (k < h->catalog->n_spans && (h->place.shard == shard || !(log->from || log->to)) &&
            (n_found == 0 || h->cluster != chosen->cluster)) {
            chosen = h;
            n_found++;
        }
    }
    if (n_found > 1) {
        report(log, "the archive has several histories: choose one with --history");
        hf_source_print(&log->source, stderr);
        return NULL;
    }
    if (history_at(log, 0)->cluster != history_at(log, log->source.n_catalogs - 1)->cluster && !log->options.is_quiet)
        report(log, "reading history %s", chosen->name);
    return chosen;
}

/* A position before or after all entries of its shard has the time of the nearest one. */
static bool time_bound(struct log *log, size_t cluster, uint64_t index, struct bound *b)
{
    const struct hf_archive_catalog *c = NULL;
    const struct hf_archive_span *span = NULL;
    struct hf_archive_reader *reader;
    struct hf_archive_entry e;
    int rc;

    for (size_t i = 0; i < log->source.n_catalogs; i++) {
        const struct hf_history *h = history_at(log, i);

        for (size_t k = 0; h->cluster == cluster && h->place.shard == b->shard && k < h->catalog->n_spans; k++) {
            if (!span || h->catalog->spans[k].first_index <= index) {
                c = h->catalog;
                span = &c->spans[k];
            }
        }
    }
    if (!span)
        return hf_tool_fail(false, "the archive has no entries of shard %" PRIu32, b->shard);
    b->time_ms = index < span->first_index ? span->first_ms - 1 : span->last_ms + 1;
    if (index < span->first_index || index > span->last_index)
        return true;
    reader = hf_archive_reader_open(c, index, index, &log->source.call);
    rc = hf_archive_reader_next(reader, &e);
    b->time_ms = rc == 1 ? e.time_ms : 0;
    hf_archive_reader_close(reader);
    return rc == 1 || hf_tool_fail(false, "%s", log->source.call.why);
}

static int choose_lanes(struct log *log)
{
    uint32_t own = log->source.shard != HF_SHARD_NONE ? log->source.shard : 0;
    const struct hf_history *chosen;
    bool needs_first_time = false, needs_last_time = false;

    log->first.shard = log->first.shard != HF_SHARD_NONE ? log->first.shard : own;
    log->last.shard = log->last.shard != HF_SHARD_NONE ? log->last.shard : own;
    chosen = choose_cluster(log);
    if (!chosen)
        return HF_TOOL_USAGE;
    log->printer.names_shard = chosen->is_sharded;
    log->lanes = hf_calloc(log->source.n_catalogs, sizeof *log->lanes);
    for (size_t i = 0; i < log->source.n_catalogs; i++) {
        const struct hf_history *h = history_at(log, i);

        if (h->cluster != chosen->cluster || !hf_source_shows(&log->source, h->catalog))
            continue;
        log->lanes[log->n_lanes++] = (struct lane){.history = h, .catalog = *h->catalog};
        needs_first_time = needs_first_time || (log->from && h->place.shard != log->first.shard);
        needs_last_time = needs_last_time || (log->to && h->place.shard != log->last.shard);
    }
    if (log->n_lanes == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "history %s has no shard %" PRIu32, chosen->name, own);
    if ((needs_first_time && !time_bound(log, chosen->cluster, log->filter.first_index, &log->first)) ||
        (needs_last_time && !time_bound(log, chosen->cluster, log->filter.last_index, &log->last)))
        return HF_TOOL_FAILED;
    for (struct lane *l = log->lanes; l < log->lanes + log->n_lanes; l++) {
        l->filter = filter_of(log, (uint32_t)l->history->place.shard);
        l->catalog.archive.may_prefetch = log->shows_effects || log->n_lanes <= PREFETCHING_LANES_MAX;
    }
    return HF_TOOL_OK;
}

/* Sets the first and last entry. They enclose those that are missing, so that these are reported. */
static int choose_entries(struct log *log, struct lane *l)
{
    const struct hf_archive_catalog *c = &l->catalog;
    const struct log_filter *f = &l->filter;
    uint64_t first = c->n_spans != 0 ? c->spans[0].first_index : 1, last = c->head.index, index;
    int rc = 0;

    for (size_t i = 0; i < c->n_spans; i++) {
        if (c->spans[i].last_ms < f->since_ms)
            first = c->spans[i].last_index + 1;
        if (c->spans[i].last_index > last)
            last = c->spans[i].last_index;
    }
    for (size_t i = c->n_spans; i-- > 0 && c->spans[i].first_ms > f->until_ms;)
        last = i > 0 ? c->spans[i].first_index - 1 : 0;
    if (f->since_ms != INT64_MIN && (rc = hf_archive_index_at(c, f->since_ms - 1, &index, &log->source.call)) == 0)
        first = index + 1;
    if (f->until_ms != INT64_MAX && (rc == 0 || rc == HF_E_AGAIN) &&
        (rc = hf_archive_index_at(c, f->until_ms, &index, &log->source.call)) == 0)
        last = index;
    if (rc != 0 && rc != HF_E_AGAIN) {
        report(log, "%s", log->source.call.why);
        return HF_TOOL_FAILED;
    }
    l->next = l->first = first > f->first_index ? first : f->first_index;
    l->last = last < f->last_index ? last : f->last_index;
    if (log->shows_effects && c->n_ranges != 0 && l->next <= c->ranges[0].first_index)
        l->next = c->ranges[0].first_index + 1;
    log->n_entries += l->next <= l->last ? l->last - l->next + 1 : 0;
    return HF_TOOL_OK;
}

static bool should_stop(const struct log *log)
{
    return log->printer.write_error != 0 || hf_tool_is_stopped();
}

static void select_lane(struct log *log, const struct lane *l)
{
    log->printer.filter = l->filter;
    log->printer.shard = (uint32_t)l->history->place.shard;
}

/* Returns "shard 2: " if the cluster has several, for messages. */
static const char *name_lane(const struct lane *l, char out[32])
{
    *out = 0;
    if (l->history->is_sharded)
        snprintf(out, 32, "shard %" PRIu64 ": ", l->history->place.shard);
    return out;
}

static void report_missing(struct log *log, struct lane *l, uint64_t last)
{
    char name[32];

    report(log, "%sindexes %" PRIu64 " to %" PRIu64 " %s", name_lane(l, name), l->next, last,
           log->shows_effects ? "cannot be replayed" : "are not in the archive");
    l->is_incomplete = log->has_failed = true;
    l->next = last + 1;
}

/* Finds the next consecutive entries, and reports those that are missing before them. Commands are in the spans of the
 * log. Effects also need a base, and so begin after the first index of a range. */
static bool next_stretch(struct log *log, struct lane *l, uint64_t *first, uint64_t *last)
{
    const struct hf_archive_catalog *c = &l->catalog;

    for (; l->span < (log->shows_effects ? c->n_ranges : c->n_spans) && l->next <= l->last; l->span++) {
        *first = log->shows_effects ? c->ranges[l->span].first_index + 1 : c->spans[l->span].first_index;
        *last = log->shows_effects ? c->ranges[l->span].last_index : c->spans[l->span].last_index;
        *last = *last < l->last ? *last : l->last;
        if (l->next < *first && l->next <= *last)
            report_missing(log, l, *first <= *last ? *first - 1 : *last);
        if (l->next <= *last) {
            *first = l->next;
            l->next = *last + 1;
            return true;
        }
    }
    if (l->next <= l->last)
        report_missing(log, l, l->last);
    for (size_t i = 0; l->is_incomplete && i < c->n_problems; i++)
        report(log, "%s", c->problems[i].text);
    return false;
}

/* After an error, the other shards continue. */
static void advance_reader(struct log *log, struct lane *l)
{
    int rc = l->reader ? hf_archive_reader_next(l->reader, &l->entry) : 0;
    uint64_t last;
    char name[32];

    while (rc == 0 && next_stretch(log, l, &l->index, &last)) {
        hf_archive_reader_close(l->reader);
        l->reader = hf_archive_reader_open(&l->catalog, l->index, last, &log->source.call);
        rc = hf_archive_reader_next(l->reader, &l->entry);
    }
    if (rc < 0 && !should_stop(log))
        report(log, "%scannot read the history from index %" PRIu64 " on: %s", name_lane(l, name), l->index,
               log->source.call.why);
    log->has_failed = log->has_failed || rc < 0;
    l->has_item = rc > 0;
    l->time_ms = l->entry.time_ms;
    l->index++;
}

static bool on_replayed(void *data, const struct hf_replay_step *step)
{
    struct log *log = data;

    if (log->shows_effects)
        log_print_effects(&log->printer, step);
    else
        log_print_entry(&log->printer, step->entry, step->time_ms, step);
    log->replayed_index = step->entry->index;
    show_progress(log);
    return !should_stop(log);
}

static bool replay_stretch(struct log *log, struct lane *l, uint64_t first, uint64_t last)
{
    struct hf_moment moment = {.catalog = &l->catalog,
                               .base = hf_archive_base_for(&l->catalog, first - 1),
                               .index = last,
                               .n_commands = HF_MOMENT_ALL_COMMANDS};
    struct hf_replay replay;
    char why[HF_WHY_BYTES], name[32];
    int rc;

    log->replay.is_quiet = log->options.is_quiet;
    log->replay.feed_wants = log->shows_effects ? HF_FEED_KEYS : HF_FEED_PARTS;
    log->replay.on_entry = on_replayed;
    log->replay.data = log;
    log->replay.from = first;
    log->replayed_index = first - 1;
    select_lane(log, l);
    flush(log);
    rc = hf_replay(&moment, &log->replay, &replay, why, sizeof why);
    if (rc == 0)
        hf_replay_end(&replay, false);
    else if (!should_stop(log))
        report(log, "%s%s", name_lane(l, name), why);
    l->has_failed_replay = rc != 0;
    log->has_failed = log->has_failed || rc != 0;
    return rc == 0;
}

static void print_effects(struct log *log, struct lane *l)
{
    uint64_t first, last;

    while (!should_stop(log) && next_stretch(log, l, &first, &last) && replay_stretch(log, l, first, last))
        continue;
}

/* Returns the last entry that a replay from the reader's entry reaches, or 0 if there is to be none. */
static uint64_t replay_end(struct log *log, const struct lane *l)
{
    const struct hf_archive_catalog *c = &l->catalog;
    const struct hf_log_entry *e = l->entry.entry;

    for (size_t i = 0; i < c->n_ranges && !log->never_replays && !l->has_failed_replay; i++)
        if (c->ranges[i].first_index < e->index && e->index <= c->ranges[i].last_index)
            return log_needs_replay(&log->printer, e, l->time_ms) ? hf_min_u64(c->ranges[i].last_index, l->last) : 0;
    return 0;
}

/* Takes the place of the reader, which later continues after the last entry that was printed, also after an error. */
static void print_outcomes(struct log *log, struct lane *l)
{
    uint64_t first = l->entry.entry->index, last = replay_end(log, l);

    hf_archive_reader_close(l->reader);
    l->reader = NULL;
    (void)replay_stretch(log, l, first, last);
    l->next = log->replayed_index + 1;
    l->span = 0;
}

/* A process replays one history at a time, so the lines of one of several wait in a file without a name. */
static void print_replayed(struct log *log, struct lane *l, void (*print)(struct log *log, struct lane *l))
{
    char *path;
    int fd;

    if (log->n_lanes == 1) {
        print(log, l);
        return;
    }
    path = hf_asprintf("%s/holdfast-log-XXXXXX", hf_tool_tmp_dir(log->replay.tmp));
    fd = mkstemp(path);
    l->spool = fd >= 0 && unlink(path) == 0 ? fdopen(fd, "w+") : NULL;
    if (l->spool) {
        log->printer.to = l->spool;
        log->printer.is_spooled = true;
        print(log, l);
        log->printer.to = stdout;
        log->printer.is_spooled = false;
    }
    if (!l->spool || fseek(l->spool, 0, SEEK_SET) != 0)
        log->printer.write_error = errno;
    if (!l->spool && fd >= 0)
        close(fd);
    hf_free(path);
}

static void advance(struct log *log, struct lane *l)
{
    struct log_spooled head = {0};

    if (l->spool) {
        l->has_item = fread(&head, sizeof head, 1, l->spool) == 1;
        l->time_ms = head.time_ms;
        l->line_len = head.len;
        if (ferror(l->spool))
            log->printer.write_error = EIO;
        if (l->has_item)
            return;
        (void)fclose(l->spool);
        l->spool = NULL;
    }
    if (!log->shows_effects)
        advance_reader(log, l);
}

static void print_item(struct log *log, struct lane *l)
{
    char bytes[4096];

    if (!l->spool) {
        select_lane(log, l);
        if (replay_end(log, l) != 0) {
            print_replayed(log, l, print_outcomes);
        } else {
            log_print_entry(&log->printer, l->entry.entry, l->time_ms, NULL);
            show_progress(log);
        }
        return;
    }
    end_progress(log);
    for (size_t n; l->line_len != 0 && !should_stop(log); l->line_len -= n) {
        n = l->line_len < sizeof bytes ? l->line_len : sizeof bytes;
        errno = EIO;
        if (fread(bytes, 1, n, l->spool) != n || fwrite(bytes, 1, n, stdout) != n)
            log->printer.write_error = errno;
    }
}

/* Each shard keeps its own order, also if its clock was set back. */
static void print_lanes(struct log *log)
{
    struct lane *end = log->lanes + log->n_lanes, *next;

    for (struct lane *l = log->lanes; l < end && !should_stop(log); l++) {
        if (log->shows_effects)
            print_replayed(log, l, print_effects);
        if (!should_stop(log))
            advance(log, l);
    }
    do {
        next = NULL;
        for (struct lane *l = log->lanes; l < end && !should_stop(log); l++)
            if (l->has_item && (!next || l->time_ms < next->time_ms))
                next = l;
        if (next) {
            print_item(log, next);
            advance(log, next);
        }
    } while (next);
}

static void close_lanes(struct log *log)
{
    for (struct lane *l = log->lanes; l && l < log->lanes + log->n_lanes; l++) {
        hf_archive_reader_close(l->reader);
        if (l->spool)
            (void)fclose(l->spool);
    }
    hf_free(log->lanes);
}

/* The time up to which every shard is complete. */
static int64_t find_end(const struct log *log)
{
    int64_t end_ms = INT64_MAX;

    for (const struct lane *l = log->lanes; l < log->lanes + log->n_lanes; l++) {
        const struct hf_archive_catalog *c = &l->catalog;
        int64_t last_ms = c->n_spans != 0 ? c->spans[c->n_spans - 1].last_ms : 0;

        last_ms = c->head.complete_ms > last_ms ? c->head.complete_ms : last_ms;
        if (last_ms < end_ms &&
            (l + 1 == log->lanes + log->n_lanes || l[1].history->place.shard != l->history->place.shard))
            end_ms = last_ms;
    }
    return end_ms;
}

/* The result is an answer only for the time that the archive covers. */
static void report_coverage(struct log *log)
{
    const struct hf_archive_catalog *c = &log->lanes[0].catalog;
    const struct log_filter *f = &log->lanes[0].filter;
    bool is_empty = log->printer.n_lines == 0, has_range = log->shows_effects && c->n_ranges != 0;
    char first[HF_TIME_SIZE], last[HF_TIME_SIZE];
    int64_t first_ms;
    uint64_t first_index;

    if (c->n_spans == 0) {
        report(log, "the archive has no entries yet");
        return;
    }
    first_ms = has_range ? c->ranges[0].first_ms : c->spans[0].first_ms;
    first_index = has_range ? c->ranges[0].first_index + 1 : c->spans[0].first_index;
    if (is_empty || (log->since && f->since_ms < first_ms) || (f->first_index != 0 && f->first_index < first_index))
        report(log, "%sthe archive covers %s (index %" PRIu64 ") to %s", is_empty ? "nothing matches; " : "",
               hf_time_format(first_ms, first), first_index, hf_time_format(find_end(log), last));
    if (!log->printer.has_named_key && f->commands.len == 0 && f->keys.len != 0 && !log->shows_effects)
        report(log, "--effects also finds changes by expiry, by leases and by scripts that do not declare the key");
}

static int end_output(struct log *log)
{
    const struct log_printer *p = &log->printer;

    flush(log);
    if (p->write_error == EPIPE)
        return HF_TOOL_OK;
    if (should_stop(log)) {
        report(log, "%s%s", p->write_error ? "cannot write the output: " : "interrupted",
               p->write_error ? hf_strerror(hf_err_from_errno(p->write_error)) : "");
        return HF_TOOL_FAILED;
    }
    if (p->lacks_outcomes && !log->options.is_quiet)
        report(log,
               "some entries were not replayed: their calls and rows of hf_commands may not have taken effect, and "
               "the records of their scripts are missing");
    if (p->n_unreadable != 0) {
        report(log, "%" PRIu64 " commands could not be decoded; a later release may have written them",
               p->n_unreadable);
        return HF_TOOL_FAILED;
    }
    return log->has_failed ? HF_TOOL_FAILED : HF_TOOL_OK;
}

static bool wants_notes(const struct log *log, int code)
{
    return code == HF_TOOL_OK && !log->options.is_quiet && log->printer.write_error == 0;
}

static int print_archive(struct hf_tool *tool, struct log *log)
{
    int code = hf_source_open(tool, &log->options, &log->source);

    if (code == HF_TOOL_OK)
        code = choose_lanes(log);
    for (size_t i = 0; code == HF_TOOL_OK && i < log->n_lanes; i++)
        code = choose_entries(log, &log->lanes[i]);
    if (code == HF_TOOL_OK) {
        print_lanes(log);
        code = end_output(log);
    }
    if (wants_notes(log, code))
        report_coverage(log);
    close_lanes(log);
    hf_source_close(&log->source);
    return code;
}

/* ---- a stopped node ------------------------------------------------------------------------------ */

static int print_entries(struct log *log, struct hf_stopped *s)
{
    uint64_t fatal_index = hf_stopped_fatal_index(s);
    int code;

    if ((log->first.shard != HF_SHARD_NONE && log->first.shard != s->shard) ||
        (log->last.shard != HF_SHARD_NONE && log->last.shard != s->shard))
        return hf_tool_fail(HF_TOOL_USAGE, "%s has only the entries of shard %" PRIu32, s->path, s->shard);
    log->printer.filter = log->filter;
    log->has_failed = hf_stopped_print(s, &log->printer) != 0;
    if (log->has_failed)
        report(log, "%s", s->why);
    code = end_output(log);
    if (!wants_notes(log, code))
        return code;
    report(log, "%sthe %s has the entries %" PRIu64 " to %" PRIu64,
           log->printer.n_lines == 0 ? "nothing matches; " : "", s->is_file ? "file" : "journal", s->first_index,
           s->last_index);
    if (fatal_index != 0)
        report(log, "the last start of the node has ended at entry %" PRIu64, fatal_index);
    return code;
}

static int print_stopped(struct log *log)
{
    struct hf_stopped s;
    struct hf_env *env;
    int rc, code;

    if (log->dir && log->options.archive)
        return hf_tool_fail(HF_TOOL_USAGE, "specify either an archive or --dir");
    if (log->shows_effects || log->options.history || log->options.shard)
        return hf_tool_fail(HF_TOOL_USAGE, "--effects, --history and --shard need an archive");
    rc = hf_uv_env_open(&env);
    if (rc != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "cannot start: %s", hf_strerror(rc));
    rc = hf_stopped_open(&s, env, log->dir ? log->dir : log->options.archive);
    code = rc == 0 ? print_entries(log, &s) : hf_tool_fail(HF_TOOL_FAILED, "%s", s.why);
    hf_uv_env_close(env);
    return code;
}

int hf_tool_log(struct hf_tool *tool, int argc, char **argv)
{
    struct log log = {.filter = {.last_index = UINT64_MAX, .since_ms = INT64_MIN, .until_ms = INT64_MAX},
                      .printer = {.to = stdout, .before_line = end_progress, .data = &log}};
    struct log_filter *f = &log.filter;
    const struct hf_option options[] = {
        {"--key", .needs = "a pattern", .take = take_pattern, .data = &f->keys},
        {"--topic", .needs = "a pattern", .take = take_pattern, .data = &f->topics},
        {"--sql-database", .needs = "a pattern", .take = take_pattern, .data = &f->sql_databases},
        {"--command", .needs = "the name of a command", .take = take_names, .data = &f->commands},
        {"--function", .needs = "a pattern", .take = take_pattern, .data = &f->functions},
        {"--by", .needs = "the name of a user", .take = take_pattern, .data = &f->users},
        {"--root", .flag = &f->is_root_only},
        {"--since", .needs = "a time", .text = &log.since},
        {"--until", .needs = "a time", .text = &log.until},
        {"--from", .needs = "an index or a position", .text = &log.from},
        {"--to", .needs = "an index or a position", .text = &log.to},
        {"--dir", .needs = "a data directory", .text = &log.dir},
        {"--effects", .flag = &log.shows_effects},
        {"--no-replay", .flag = &log.never_replays},
        {"--tmp", .needs = "a directory", .text = &log.replay.tmp},
        HF_REPLAY_MEMORY_OPTION(&log.replay),
        {"--all", .flag = &f->shows_all},
        {"--full", .flag = &log.printer.is_full},
        {"-q", .flag = &log.options.is_quiet},
        {"--quiet", .flag = &log.options.is_quiet},
        HF_SOURCE_OPTIONS(&log.options),
        {0},
    };
    const char *login = tool->user;
    int code = HF_TOOL_USAGE;

    hf_commands_init();
    if (hf_options_parse(tool, options, argc, argv, print_help, &log.options.archive, 1, &code) &&
        check_user(&log, tool->user != login) && check_names(&f->commands) && read_bounds(&log) &&
        take_tenant(tool, f) && (log.options.archive || log.dir || hf_tool_default_server(tool))) {
        log.printer.is_json = tool->style == HF_TOOL_JSON;
        hf_tool_catch_signals();
        if (log.dir || (log.options.archive && hf_stopped_is_at(log.options.archive)))
            code = print_stopped(&log);
        else
            code = print_archive(tool, &log);
    }
    log.printer.filter = log.filter;
    log_printer_free(&log.printer);
    return code;
}
