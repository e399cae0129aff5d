/* cli.c: `holdfast cli`, which runs one command from its arguments or one from each line of standard input; the
 * interactive shell is in shell.c. The options follow redis-cli. A command is never sent twice: if the connection
 * breaks before the reply, the tool reports that the command may have been executed. */
#include "tool/cli.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/util.h"
#include "command/command.h"
#include "local/local.h"
#include "tool/arguments.h"
#include "tool/options.h"
#include "tool/tenants.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define PAUSE_MAX_S 86400u
#define PIPE_WAIT_S 30u
#define REPEATS_MAX INT64_MAX
#define STDIN_CHUNK (1u << 16)

static void print_help(void)
{
    printf("usage: holdfast cli [options] [COMMAND [argument ...]]\n\n"
           "Without a command, starts a shell with Tab completion and a history in ~/.holdfast_history or\n"
           "$HOLDFAST_HISTORY. If standard input is not a terminal, runs one command from each line instead. In\n"
           "both cases, arguments may be quoted: \"a\\n\\x00\" or 'literal text'.\n\n"
           "  -x, -X TAG                  read the last argument, or the argument TAG, from standard input\n"
           "  -r N, -i SECONDS            run the command N times (-1: forever), pausing between runs\n"
           "      --raw                   print strings unquoted (default if output is not a terminal)\n"
           "      --no-raw                print strings quoted, with types (default on a terminal)\n"
           "      --csv                   print quoted strings in one row\n"
           "  -d TEXT, -D TEXT            raw output: separator of elements, and terminator of replies (newline)\n"
           "  -e                          print server errors on standard error\n"
           "      --quoted-input          interpret quotes in the arguments as the interactive shell does\n"
           "      --scan                  list all keys; takes --pattern GLOB, --count N (per request) and -i\n"
           "      --pipe                  send the commands of standard input (RESP or lines) without waiting for\n"
           "                              each reply; print and count errors. --pipe-timeout SECONDS (30; 0: no\n"
           "                              limit)\n"
           "%s",
           hf_tool_options_help);
}

/* ---- one command -------------------------------------------------------------------------------------- */

/* Answers that are a text of many lines, made for reading. */
static bool is_report(const struct hf_cli_words *w)
{
    return hf_cli_word_is(w, 0, "info") ||
           (hf_cli_word_is(w, 0, "client") && (hf_cli_word_is(w, 1, "list") || hf_cli_word_is(w, 1, "info")));
}

static enum hf_tool_style style_of(const struct hf_tool *tool, const struct hf_cli_words *w, const redisReply *reply)
{
    if (tool->style == HF_TOOL_JSON || tool->style == HF_TOOL_CSV || tool->style == HF_TOOL_RAW)
        return tool->style;
    if (reply->type == REDIS_REPLY_STRING && is_report(w))
        return HF_TOOL_RAW;
    if (tool->style == HF_TOOL_AUTO)
        return isatty(STDOUT_FILENO) ? HF_TOOL_READABLE : HF_TOOL_RAW;
    return tool->style;
}

/* Does this command act on the node that gets it, rather than on the cluster? */
static bool is_for_one_node(const struct hf_cli_words *w)
{
    static const char *const names[] = {"shutdown", "config", "debug", "slowlog", "latency", "client"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (hf_cli_word_is(w, 0, names[i]))
            return true;
    return false;
}

static void print_reply(const struct hf_cli *cli, const struct hf_cli_words *w, const redisReply *reply)
{
    enum hf_tool_style style = style_of(cli->tool, w, reply);
    struct hf_buf out = {0};

    if (style == HF_TOOL_RAW)
        hf_tool_print_raw(&out, reply, cli->between, cli->behind);
    else
        hf_tool_print_reply(&out, reply, style);
    fwrite(out.data, 1, out.len, cli->is_error_apart && reply->type == REDIS_REPLY_ERROR ? stderr : stdout);
    hf_buf_free(&out);
}

/* What the connection holds of a transaction goes with it. */
static void follow_transaction(struct hf_cli *cli, const struct hf_cli_words *w, const redisReply *reply)
{
    if (hf_cli_word_is(w, 0, "exec") || hf_cli_word_is(w, 0, "discard") || hf_cli_word_is(w, 0, "reset"))
        cli->is_in_transaction = cli->is_watching = false;
    else if (hf_cli_word_is(w, 0, "unwatch") && !cli->is_in_transaction)
        cli->is_watching = false;
    else if (hf_cli_word_is(w, 0, "multi") && reply->type == REDIS_REPLY_STATUS)
        cli->is_in_transaction = true;
    else if (hf_cli_word_is(w, 0, "watch") && reply->type == REDIS_REPLY_STATUS)
        cli->is_watching = true;
}

/* The connection broke before the answer. */
static int give_up(struct hf_cli *cli, const struct hf_cli_words *w)
{
    struct hf_tool *tool = cli->tool;
    bool was_queued = cli->is_in_transaction && !hf_cli_word_is(w, 0, "exec");
    int code = was_queued ? HF_TOOL_NO_SERVER : HF_TOOL_NO_ANSWER;

    if (hf_cli_word_is(w, 0, "shutdown"))
        code = HF_TOOL_OK;
    else
        hf_tool_error("no answer from %s (%s): %s", tool->link_server, hf_tool_trouble(tool->link),
                      was_queued ? "no command of the transaction has run" : "the command may or may not have run");
    cli->is_broken_off = cli->is_in_transaction || cli->is_watching;
    cli->is_in_transaction = cli->is_watching = false;
    hf_tool_disconnect(tool);
    return code;
}

static int run_command(struct hf_cli *cli, const struct hf_cli_words *w)
{
    struct hf_tool *tool = cli->tool;
    redisReply *reply;
    int code;

    if (hf_cli_word_is(w, 0, "hello") && hf_cli_word_is(w, 1, "3"))
        return hf_tool_fail(HF_TOOL_USAGE, "this tool supports only RESP2");
    if (hf_tool_would_leave_tenant(tool, hf_slice(w->at[0], w->len[0]), w->n))
        return hf_tool_fail(HF_TOOL_USAGE, HF_TOOL_LEAVES_TENANT);
    if (!tool->link && !hf_tool_connect_any(tool))
        return HF_TOOL_NO_SERVER;
    if (tool->link_server == tool->neighbour && is_for_one_node(w))
        return hf_tool_fail(HF_TOOL_USAGE, "%s applies to a single node: select it with --server", w->at[0]);
    reply = redisCommandArgv(tool->link, (int)w->n, (const char **)w->at, w->len);
    if (!reply)
        return give_up(cli, w);
    code = reply->type == REDIS_REPLY_ERROR ? HF_TOOL_FAILED : HF_TOOL_OK;
    print_reply(cli, w, reply);
    if (code != HF_TOOL_OK && strstr(w->at[0], "\xc2\xa0"))
        hf_tool_error("the line contains no-break spaces, probably from a web page or word processor; use "
                      "ordinary spaces");
    follow_transaction(cli, w, reply);
    freeReplyObject(reply);
    if (hf_cli_word_is(w, 0, "quit"))
        hf_tool_disconnect(tool);
    return code;
}

/* Repeats < 0: for ever. Ends with the first command that got no answer. */
static int run_repeatedly(struct hf_cli *cli, const struct hf_cli_words *w, int64_t repeats)
{
    int code = HF_TOOL_OK;

    while (repeats != 0 && code <= HF_TOOL_FAILED) {
        int now = run_command(cli, w);

        code = now > code ? now : code;
        if (fflush(stdout) != 0)
            return code > HF_TOOL_FAILED ? code : HF_TOOL_FAILED;
        repeats -= repeats > 0;
        if (cli->pause_ms && repeats != 0)
            poll(NULL, 0, cli->pause_ms);
    }
    return code;
}

int hf_cli_run_line(struct hf_cli *cli, struct hf_slice line)
{
    struct hf_cli_words w = {0}, rest;
    int64_t repeats = 1;
    int code = HF_TOOL_OK;

    if (!hf_cli_words_split(&w, line)) {
        char where[32] = "";

        if (cli->line > 0)
            snprintf(where, sizeof where, "line %" PRIu64 ": ", cli->line);
        hf_tool_error("%sa quote is not closed, or is not followed by a space", where);
        code = HF_TOOL_USAGE;
    } else if (w.n > 0) {
        /* "3 INCR n" runs it three times. No command's name is a number. */
        uint32_t skipped = w.n > 1 && hf_parse_int64(hf_slice(w.at[0], w.len[0]), &repeats) && repeats > 0;

        rest = (struct hf_cli_words){.at = w.at + skipped, .len = w.len + skipped, .n = w.n - skipped};
        code = run_repeatedly(cli, &rest, skipped ? repeats : 1);
    }
    hf_cli_words_free(&w);
    return code;
}

static int run_lines(struct hf_cli *cli)
{
    struct hf_text_stream *in = hf_calloc(1, sizeof *in);
    struct hf_buf line = {0};
    char why[256] = "";
    int worst = HF_TOOL_OK, taken;

    in->fd = STDIN_FILENO;
    in->has_quotes = true;
    while ((taken = hf_text_stream_next(in, &line, why, sizeof why)) > 0) {
        int code;

        cli->line = in->number;
        code = hf_cli_run_line(cli, hf_slice(line.data, line.len));
        worst = code > worst ? code : worst;
        if (cli->is_broken_off)
            hf_tool_error("stopped at line %" PRIu64 ": the remaining lines belong to a transaction that was aborted",
                          in->number);
        if (code == HF_TOOL_NO_SERVER || cli->is_broken_off)
            break;
    }
    if (taken < 0) {
        hf_tool_error("%s", why);
        worst = worst > HF_TOOL_USAGE ? worst : HF_TOOL_USAGE;
    }
    hf_buf_free(&line);
    hf_free(in);
    return worst;
}

/* ---- the command line --------------------------------------------------------------------------------- */

struct options {
    const char *pattern, *tag, *repeats, *pause, *database;
    uint64_t count, pipe_wait_s;
    int64_t n_repeats;
    bool is_scan, is_pipe, is_last_from_stdin, is_quoted;
};

/* Options of redis-cli that have no place here, and why. */
static const struct {
    const char *name, *why;
} refused[] = {
    {"-3", "this tool supports only RESP2"},
    {"-s", "use --server /PATH"},
    {"--stat", "see holdfast status"},
    {"--cluster", "see holdfast member"},
    {"--rdb", "see holdfast backup"},
    {"--functions-rdb", "see holdfast backup"},
    {"--replica", "see holdfast backup, or holdfastd --join"},
    {"--eval", "use the command EVAL, or redis-cli --eval"},
    {"--ldb", "the Lua debugger is not available"},
    {"--latency", "use redis-cli, which works with Holdfast"},
    {"--bigkeys", "use redis-cli, which works with Holdfast"},
};

static int misuse(const char *text)
{
    return hf_tool_fail(HF_TOOL_USAGE, "%s (try holdfast cli --help)", text);
}

/* Numbers that are not whole, and what does not go together. */
static int check_options(struct hf_cli *cli, struct options *o, bool has_command)
{
    o->n_repeats = 1;
    if (o->repeats && (!hf_parse_int64(hf_slice_str(o->repeats), &o->n_repeats) || o->n_repeats < -1))
        return misuse("-r must be a number, or -1 to repeat forever");
    if (o->pause) {
        char *end;
        double seconds = strtod(o->pause, &end);

        if (end == o->pause || *end || !(seconds >= 0 && seconds <= PAUSE_MAX_S))
            return misuse("-i must be a number of seconds, such as 0.5");
        cli->pause_ms = (int)(seconds * 1000);
    }
    if (o->database && strcmp(o->database, "0") != 0)
        return misuse("-n: there is one database, 0");
    if ((o->is_scan || o->is_pipe) && (has_command || o->is_last_from_stdin || o->tag || (o->is_scan && o->is_pipe)))
        return misuse("--scan and --pipe cannot be combined with each other or with a command");
    if ((o->pattern || o->count) && !o->is_scan)
        return misuse("--pattern and --count require --scan");
    if ((o->is_last_from_stdin || o->tag || o->repeats) && !has_command)
        return misuse("-x, -X and -r need a command");
    return HF_TOOL_OK;
}

static void read_stdin(struct hf_buf *out)
{
    size_t n;

    do {
        hf_buf_grow(out, STDIN_CHUNK);
        n = fread(out->data + out->len, 1, STDIN_CHUNK, stdin);
        out->len += n;
    } while (n > 0);
}

/* The words of the command, as the options want them. False: said on stderr what is wrong. */
static bool take_words(const struct options *o, int argc, char **argv, struct hf_cli_words *w)
{
    struct hf_buf input = {0};
    bool has_tag = !o->tag, is_whole = true;

    if (o->is_last_from_stdin || o->tag)
        read_stdin(&input);
    for (int i = 0; i < argc && is_whole; i++) {
        uint32_t n = w->n;

        if (!has_tag && strcmp(argv[i], o->tag) == 0) {
            hf_cli_words_add(w, input.data, input.len);
            has_tag = true;
        } else if (!o->is_quoted || (argv[i][0] != '"' && argv[i][0] != '\'')) {
            hf_cli_words_add(w, argv[i], strlen(argv[i]));
        } else {
            is_whole = hf_cli_words_split(w, hf_slice_str(argv[i])) && w->n == n + 1;
        }
    }
    if (o->is_last_from_stdin)
        hf_cli_words_add(w, input.data, input.len);
    hf_buf_free(&input);
    if (!is_whole)
        misuse("an argument has an unclosed quote, or text after the closing quote");
    else if (!has_tag)
        misuse("no argument matches the TAG of -X");
    return is_whole && has_tag;
}

int hf_tool_cli(struct hf_tool *tool, int argc, char **argv)
{
    struct hf_cli cli = {.tool = tool, .between = "\n", .behind = "\n"};
    struct options o = {.pipe_wait_s = PIPE_WAIT_S};
    struct hf_cli_words w = {0};
    const struct hf_option options[] = {
        {"-X", .text = &o.tag},
        {"-x", .flag = &o.is_last_from_stdin},
        {"-r", .text = &o.repeats},
        {"-i", .text = &o.pause},
        {"-n", .text = &o.database},
        {"-d", .text = &cli.between},
        {"-D", .text = &cli.behind},
        {"-e", .flag = &cli.is_error_apart},
        {"--raw", .style = HF_TOOL_RAW},
        {"--no-raw", .style = HF_TOOL_READABLE},
        {"--csv", .style = HF_TOOL_CSV},
        {"--quoted-input", .flag = &o.is_quoted},
        {"--scan", .flag = &o.is_scan},
        {"--pattern", .text = &o.pattern},
        {"--count", .number = &o.count, .low = 1, .high = INT32_MAX},
        {"--pipe", .flag = &o.is_pipe},
        {"--pipe-timeout", .number = &o.pipe_wait_s, .low = 0, .high = PAUSE_MAX_S},
        {.name = "-2"}, /* the tool always uses RESP2 */
        {.name = "-c"}, /* every node accepts every command */
        {0},
    };
    int i = hf_options_read(tool, options, argc, argv, 1), code;

    if (i < 0)
        return HF_TOOL_USAGE;
    if (i < argc && argv[i][0] == '-') {
        for (size_t k = 0; k < sizeof refused / sizeof refused[0]; k++) {
            if (strcmp(argv[i], refused[k].name) == 0)
                return hf_tool_fail(HF_TOOL_USAGE, "cli does not support %s: %s", argv[i], refused[k].why);
        }
        return hf_options_unknown(argc, argv, i, print_help);
    }
    hf_arguments_conceal_command(argc - i, argv + i);
    code = check_options(&cli, &o, i < argc);
    if (code != HF_TOOL_OK)
        return code;
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    hf_commands_init();
    if (o.is_pipe)
        return hf_cli_pipe(tool, o.pipe_wait_s * 1000);
    if (o.is_scan)
        return hf_cli_scan(tool, o.pattern, o.count, cli.pause_ms,
                           tool->style == HF_TOOL_READABLE || (tool->style == HF_TOOL_AUTO && isatty(STDOUT_FILENO)));
    if (i == argc) {
        /* Any command may concern the node that receives it, so a reconnection uses only the given servers. */
        tool->client.is_pinned = true;
        tool->client.checks_cluster = tool->n_servers > 1;
        return isatty(STDIN_FILENO) ? hf_cli_shell(&cli) : run_lines(&cli);
    }
    code = take_words(&o, argc - i, argv + i, &w) ? run_repeatedly(&cli, &w, o.n_repeats) : HF_TOOL_USAGE;
    hf_cli_words_free(&w);
    return code;
}
