/* log.c: `holdfast log`: prints the history in an archive as commands, or as the changes that they made. */
#include "replay/log.h"

#include "local/local.h"
#include "replay/moment.h"
#include "replay/replay.h"
#include "tool/times.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

/* Progress is shown only while no lines are, so that the two do not mix. */
#define SILENCE_MS 2000u

struct log {
    struct hf_moment_options options;
    const char *since, *until, *from, *to;
    struct hf_replay_options replay;
    bool shows_effects;
    struct log_printer printer;
    struct hf_source source;
    const struct hf_archive_catalog *catalog;
    uint64_t first, last; /* the entries to read */
    bool is_incomplete;
    struct hf_tool_progress progress;
    bool has_progress;
    uint64_t silent_since_ms, n_lines_seen;
};

static void print_help(void)
{
    printf("usage: holdfast log [ARCHIVE] [options]\n\n"
           "Prints the writes in an archive, oldest first, one command on each line:\n\n"
           "  POSITION TIME USER DATABASE COMMAND\n\n"
           "ARCHIVE is a directory or an s3:// URL; the default is the cluster's archive. `holdfast import` and\n"
           "`holdfast restore` accept a position after --before. Passwords are never printed.\n\n"
           "      --key PATTERN           commands that name a matching key, and FLUSHALL, FLUSHDB and SWAPDB\n"
           "      --topic PATTERN         commands that name a matching topic\n"
           "      --sql-database PATTERN  writes to a matching SQL database, including its creation and deletion\n"
           "      --command NAMES         commands with one of these names: del,unlink or \"acl setuser\" or \"z*\" or "
           "sql\n"
           "      --by PATTERN            commands that a matching user sent\n"
           "      --since TIME            from this time on: 2026-03-01T14:30, 14:30, \"10m ago\"\n"
           "      --until TIME            up to this time\n"
           "      --from POSITION         from this position or index on\n"
           "      --to POSITION           up to and including this position or index\n"
           "      --effects               replay the log, and print the changes of keys instead, including those by\n"
           "                              expiry, leases and scripts\n"
           "      --tmp DIR               where --effects builds the state (default: $TMPDIR, or /var/tmp)\n"
           "%s"
           "      --all                   also print internal commands, and the reads of transactions\n"
           "      --full                  do not shorten long values and commands\n"
           "      --json                  print one JSON object on each line; commands are complete\n"
           "  -q, --quiet                 print no notes and no progress on standard error\n"
           "%s\n"
           "The first five options may be repeated. The exit status is 1 if a part of the history could not be read.\n"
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
        } else if (hf_slice_is(name, "sql.exec") || hf_slice_is(name, "sql.run")) {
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
    if (is_given && log->options.archive)
        hf_tool_error("--user logs in to a cluster; --by selects the commands of a user");
    return !(is_given && log->options.archive);
}

static bool read_position(const char *option, const char *text, uint64_t *index, uint32_t *command)
{
    if (text == NULL || hf_moment_parse_position(text, index, command))
        return true;
    return hf_tool_fail(false, "%s needs an index such as 1042, or a position such as 1042.3", option);
}

static bool read_bounds(struct log *log)
{
    struct log_filter *f = &log->printer.filter;
    unsigned flags = log->options.is_quiet ? HF_TIME_QUIET : 0;
    const char *problem = NULL;

    if (!read_position("--from", log->from, &f->first_index, &f->first_command) ||
        !read_position("--to", log->to, &f->last_index, &f->last_command) ||
        (log->since && !hf_time_option("--since", log->since, flags, &f->since_ms)) ||
        (log->until && !hf_time_option("--until", log->until, flags, &f->until_ms)))
        return false;
    if (f->since_ms > f->until_ms)
        problem = "--since is after --until";
    else if (f->first_index > f->last_index ||
             (f->first_index == f->last_index && f->last_command != 0 && f->first_command > f->last_command))
        problem = "--from is after --to";
    else if (log->shows_effects && (f->topics.len != 0 || f->shows_all))
        problem = "--effects prints only changes of keys, and cannot be combined with --topic or --all";
    else if (log->shows_effects && f->sql_databases.len != 0)
        problem = "--effects prints only changes of keys, and cannot be combined with --sql-database";
    else if ((log->replay.tmp || log->replay.memory_mb != 0) && !log->shows_effects)
        problem = "--tmp and --memory need --effects";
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

static void show_progress(struct log *log, uint64_t index)
{
    uint64_t now_ms = hf_tool_now_ms();

    if (log->silent_since_ms == 0 || log->n_lines_seen != log->printer.n_lines) {
        log->silent_since_ms = now_ms;
        log->n_lines_seen = log->printer.n_lines;
    }
    if (!log->has_progress && now_ms - log->silent_since_ms >= SILENCE_MS) {
        flush(log);
        hf_tool_progress_begin(&log->progress, "searching", log->last - log->first + 1, false, log->options.is_quiet);
        log->progress.unit = "entries";
        log->has_progress = true;
    }
    if (log->has_progress)
        hf_tool_progress_step(&log->progress, index - log->first + 1);
}

/* ---- the entries --------------------------------------------------------------------------------- */

static bool is_wanted(const struct log_filter *f, const struct hf_archive_span *s)
{
    return s->last_index >= f->first_index && s->first_index <= f->last_index && s->last_ms >= f->since_ms &&
           s->first_ms <= f->until_ms;
}

static int choose_history(struct log *log)
{
    size_t n_found = 0;

    log->catalog = &log->source.catalogs[log->source.n_catalogs - 1];
    for (size_t i = 0; i < log->source.n_catalogs; i++) {
        const struct hf_archive_catalog *c = &log->source.catalogs[i];
        size_t k = 0;

        while (k < c->n_spans && !is_wanted(&log->printer.filter, &c->spans[k]))
            k++;
        if (k < c->n_spans) {
            log->catalog = c;
            n_found++;
        }
    }
    if (n_found > 1) {
        report(log, "the archive has several histories: choose one with --history");
        hf_source_print(&log->source, stderr);
        return HF_TOOL_USAGE;
    }
    if (log->source.n_catalogs > 1 && !log->options.is_quiet)
        report(log, "reading history %s", log->catalog->archive.history);
    return HF_TOOL_OK;
}

/* Sets the first and last entry. They enclose those that are missing, so that these are reported. */
static int choose_entries(struct log *log)
{
    const struct hf_archive_catalog *c = log->catalog;
    const struct log_filter *f = &log->printer.filter;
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
    if (log->since && (rc = hf_archive_index_at(c, f->since_ms - 1, &index, &log->source.call)) == 0)
        first = index + 1;
    if (log->until && (rc == 0 || rc == HF_E_AGAIN) &&
        (rc = hf_archive_index_at(c, f->until_ms, &index, &log->source.call)) == 0)
        last = index;
    if (rc != 0 && rc != HF_E_AGAIN) {
        report(log, "%s", log->source.call.why);
        return HF_TOOL_FAILED;
    }
    log->first = first > f->first_index ? first : f->first_index;
    log->last = last < f->last_index ? last : f->last_index;
    return HF_TOOL_OK;
}

static bool should_stop(const struct log *log)
{
    return log->printer.write_error != 0 || hf_tool_is_stopped();
}

static bool print_commands(struct log *log, uint64_t first, uint64_t last)
{
    struct hf_archive_reader *reader = hf_archive_reader_open(log->catalog, first, last, &log->source.call);
    struct hf_archive_entry e;
    int rc = 0;

    for (; !should_stop(log) && (rc = hf_archive_reader_next(reader, &e)) > 0; first++) {
        log_print_entry(&log->printer, e.entry, e.time_ms);
        show_progress(log, first);
    }
    hf_archive_reader_close(reader);
    if (rc < 0 && !should_stop(log))
        report(log, "cannot read the history from index %" PRIu64 " on: %s", first, log->source.call.why);
    return rc >= 0;
}

static bool on_replayed(void *data, const struct hf_replay_step *step)
{
    struct log *log = data;

    log_print_effects(&log->printer, step);
    show_progress(log, step->entry->index);
    return !should_stop(log);
}

static bool print_effects(struct log *log, uint64_t first, uint64_t last)
{
    const struct hf_moment moment = {.catalog = log->catalog,
                                     .base = hf_archive_base_for(log->catalog, first - 1),
                                     .index = last,
                                     .n_commands = HF_MOMENT_ALL_COMMANDS};
    struct hf_replay replay;
    char why[HF_WHY_BYTES];
    int rc;

    log->replay.is_quiet = log->options.is_quiet;
    log->replay.on_entry = on_replayed;
    log->replay.data = log;
    log->replay.from = first;
    rc = hf_replay(&moment, &log->replay, &replay, why, sizeof why);
    if (rc == 0)
        hf_replay_end(&replay, false);
    else if (!should_stop(log))
        report(log, "%s", why);
    return rc == 0;
}

static void report_missing(struct log *log, uint64_t first, uint64_t last)
{
    report(log, "indexes %" PRIu64 " to %" PRIu64 " %s", first, last,
           log->shows_effects ? "cannot be replayed" : "are not in the archive");
    log->is_incomplete = true;
}

/* Commands are in the spans of the log. Effects also need a base, and so begin after the first index of a range. */
static bool print_history(struct log *log)
{
    const struct hf_archive_catalog *c = log->catalog;
    size_t n = log->shows_effects ? c->n_ranges : c->n_spans;
    uint64_t next = log->first;

    if (log->shows_effects && n != 0 && next <= c->ranges[0].first_index)
        next = c->ranges[0].first_index + 1;
    for (size_t i = 0; i < n && next <= log->last && !should_stop(log); i++) {
        uint64_t first = log->shows_effects ? c->ranges[i].first_index + 1 : c->spans[i].first_index;
        uint64_t last = log->shows_effects ? c->ranges[i].last_index : c->spans[i].last_index;

        last = last < log->last ? last : log->last;
        if (last < next)
            continue;
        if (next < first) {
            report_missing(log, next, first <= last ? first - 1 : last);
            next = first;
        }
        if (next <= last && !(log->shows_effects ? print_effects(log, next, last) : print_commands(log, next, last)))
            return false;
        next = last + 1;
    }
    if (next <= log->last && !should_stop(log))
        report_missing(log, next, log->last);
    for (size_t i = 0; log->is_incomplete && i < c->n_problems; i++)
        report(log, "%s", c->problems[i].text);
    return !log->is_incomplete;
}

/* The result is an answer only for the time that the archive covers. */
static void report_coverage(struct log *log)
{
    const struct hf_archive_catalog *c = log->catalog;
    const struct log_filter *f = &log->printer.filter;
    bool is_empty = log->printer.n_lines == 0, has_range = log->shows_effects && c->n_ranges != 0;
    char first[HF_TIME_SIZE], last[HF_TIME_SIZE];
    int64_t first_ms, last_ms;
    uint64_t first_index;

    if (c->n_spans == 0) {
        report(log, "the archive has no entries yet");
        return;
    }
    first_ms = has_range ? c->ranges[0].first_ms : c->spans[0].first_ms;
    first_index = has_range ? c->ranges[0].first_index + 1 : c->spans[0].first_index;
    last_ms = c->spans[c->n_spans - 1].last_ms;
    if (is_empty || (log->since && f->since_ms < first_ms) || (log->from && f->first_index < first_index))
        report(log, "%sthe archive covers %s (index %" PRIu64 ") to %s", is_empty ? "nothing matches; " : "",
               hf_time_format(first_ms, first), first_index,
               hf_time_format(c->head.complete_ms > last_ms ? c->head.complete_ms : last_ms, last));
    if (!log->printer.has_named_key && f->commands.len == 0 && f->keys.len != 0 && !log->shows_effects)
        report(log, "--effects also finds changes by expiry, by leases and by scripts that do not declare the key");
}

static int run(struct log *log)
{
    struct log_printer *p = &log->printer;
    int code = choose_history(log);

    if (code == HF_TOOL_OK)
        code = choose_entries(log);
    if (code != HF_TOOL_OK)
        return code;
    if (!print_history(log))
        code = HF_TOOL_FAILED;
    flush(log);
    if (p->write_error == EPIPE)
        return HF_TOOL_OK;
    if (should_stop(log)) {
        report(log, "%s%s", p->write_error ? "cannot write the output: " : "interrupted",
               p->write_error ? hf_strerror(hf_err_from_errno(p->write_error)) : "");
        return HF_TOOL_FAILED;
    }
    if (p->n_unreadable != 0) {
        report(log, "%" PRIu64 " commands could not be decoded; a later release may have written them",
               p->n_unreadable);
        return HF_TOOL_FAILED;
    }
    if (code == HF_TOOL_OK && !log->options.is_quiet)
        report_coverage(log);
    return code;
}

int hf_tool_log(struct hf_tool *tool, int argc, char **argv)
{
    struct log log = {.printer = {.filter = {.last_index = UINT64_MAX, .since_ms = INT64_MIN, .until_ms = INT64_MAX},
                                  .to = stdout,
                                  .before_line = end_progress,
                                  .data = &log}};
    struct log_filter *f = &log.printer.filter;
    const struct hf_option options[] = {
        {"--key", .needs = "a pattern", .take = take_pattern, .data = &f->keys},
        {"--topic", .needs = "a pattern", .take = take_pattern, .data = &f->topics},
        {"--sql-database", .needs = "a pattern", .take = take_pattern, .data = &f->sql_databases},
        {"--command", .needs = "the name of a command", .take = take_names, .data = &f->commands},
        {"--by", .needs = "the name of a user", .take = take_pattern, .data = &f->users},
        {"--since", .needs = "a time", .text = &log.since},
        {"--until", .needs = "a time", .text = &log.until},
        {"--from", .needs = "an index or a position", .text = &log.from},
        {"--to", .needs = "an index or a position", .text = &log.to},
        {"--effects", .flag = &log.shows_effects},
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
        (log.options.archive || hf_tool_default_server(tool))) {
        log.printer.is_json = tool->style == HF_TOOL_JSON;
        hf_tool_catch_signals();
        code = hf_source_open(tool, &log.options, &log.source);
        if (code == HF_TOOL_OK)
            code = run(&log);
        hf_source_close(&log.source);
    }
    log_printer_free(&log.printer);
    return code;
}
