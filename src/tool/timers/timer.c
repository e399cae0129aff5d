/* timer.c: `holdfast timer`, which lists, cancels and resumes timers. */
#include "tool/json.h"
#include "tool/sql_database.h"
#include "tool/table.h"
#include "tool/tenants.h"
#include "tool/times.h"

#include <inttypes.h>

#define PAGE_TIMERS       1000 /* that one request lists or resumes */
#define SHOWN_COMMAND_MAX 100u /* bytes, in the table */

struct call {
    struct hf_tool *tool;
    const char *operands[2]; /* the command, and a name or a pattern */
    const char *state;
    bool covers_all, skips_overdue, is_pattern;
    /* Receives each page of timers, and returns the exit code. */
    int (*take)(struct call *c, const redisReply *timers);
    struct hf_buf rows; /* of the table */
    uint64_t n;
};

static void print_help(void)
{
    printf("usage: holdfast timer [options] COMMAND\n\n"
           "Manages the timers of HF.TIMER SET and sql.timer. PATTERN is a glob, such as 'close:*'.\n\n"
           "  list [PATTERN]              list the timers, in no particular order\n"
           "  get NAME                    show a timer with its whole command and its last error\n"
           "  cancel NAME                 delete a timer; with --match, NAME is a pattern\n"
           "  resume [PATTERN]            let the held timers run; with --state failing, retry the failing ones now\n\n"
           "Timers are held after a restore, a recovery or an import, because their commands may have run already.\n"
           "A resumed timer keeps its creator, and fires at once if it is overdue.\n\n"
           "      --all                   select the timers of the root and of every tenant\n"
           "      --match                 cancel all timers that match\n"
           "      --state STATE           select the timers that are pending, failing or held\n"
           "      --skip-overdue          delete an overdue timer instead, or move it to its next period\n"
           "%s\n"
           "Exit status: 0 success; 1 the command failed, or the timer does not exist; 2 invalid usage; 3 no server\n"
           "reached; 4 the command may have been executed.\n",
           hf_tool_options_help);
}

/* ---- scanning -------------------------------------------------------------------------------------------- */

static struct hf_slice bytes_of(const redisReply *timer, const char *field)
{
    return hf_tool_bytes(hf_tool_field(timer, field));
}

static int scan(struct call *c)
{
    struct hf_tool_request r = {0};
    struct hf_slice cursor = W("0");
    int code;

    do {
        const struct hf_slice words[] = {W("HF.TIMER"),
                                         W("LIST"),
                                         cursor,
                                         W("MATCH"),
                                         W(c->operands[1] ? c->operands[1] : "*"),
                                         W("COUNT"),
                                         NUMBER(PAGE_TIMERS),
                                         W("STATE"),
                                         W(c->state ? c->state : "")};

        hf_tool_add(&r, words, c->state ? 9 : 7);
        code = hf_tool_ask(c->tool, &r, HF_TOOL_ALWAYS);
        cursor = hf_tool_bytes(hf_tool_at(r.replies[0], 0));
        if (code == HF_TOOL_OK && cursor.len == 0)
            code = hf_tool_fail(HF_TOOL_FAILED, "the reply of the cluster is malformed");
        else if (code == HF_TOOL_OK && hf_tool_count(hf_tool_at(r.replies[0], 1)) != 0)
            code = c->take(c, hf_tool_at(r.replies[0], 1));
    } while (code == HF_TOOL_OK && !hf_slice_eq(cursor, W("0")));
    hf_tool_request_free(&r);
    return code;
}

static int scan_tenant(void *data)
{
    struct call *c = data;
    int code = scan(c);

    c->tool->client.why[0] = 0;
    return code == HF_TOOL_OK ? code : hf_tool_fail(code, "stopped at the tenant %s", c->tool->tenant);
}

static int scan_realms(struct call *c)
{
    int code = scan(c);

    if (code != HF_TOOL_OK || !c->covers_all)
        return code;
    code = hf_tool_visit_tenants(c->tool, "*", scan_tenant, c);
    return code != HF_TOOL_OK && *c->tool->client.why ? hf_tool_fail(code, "%s", c->tool->client.why) : code;
}

/* ---- showing --------------------------------------------------------------------------------------------- */

static json_t *timer_json(const struct call *c, const redisReply *timer)
{
    const redisReply *command = hf_tool_field(timer, "command");
    json_t *words = json_array();

    for (size_t i = 0; i < hf_tool_count(command); i++)
        json_array_append_new(words, hf_json_bytes(hf_tool_bytes(hf_tool_at(command, i))));
    return HF_JSON_OBJECT(JSON_IF(c->covers_all, "tenant", c->tool->tenant), JSON("name", bytes_of(timer, "name")),
                          JSON("due_ms", hf_tool_uint(timer, "due")), JSON("every_ms", hf_tool_uint(timer, "every")),
                          JSON("command", words), JSON("database", hf_tool_uint(timer, "database")),
                          JSON("user", bytes_of(timer, "user")), JSON("state", bytes_of(timer, "state")),
                          JSON("failures", hf_tool_uint(timer, "failures")),
                          JSON_OR_NULL(bytes_of(timer, "error").len != 0, "error", bytes_of(timer, "error")));
}

/* In the form that `holdfast cli` reads. */
static void put_command(struct hf_buf *out, const redisReply *timer, size_t bytes_max)
{
    const redisReply *command = hf_tool_field(timer, "command");
    size_t start = out->len;

    for (size_t i = 0; i < hf_tool_count(command); i++) {
        struct hf_slice word = hf_tool_bytes(hf_tool_at(command, i));
        bool is_plain = word.len != 0;

        for (size_t k = 0; k < word.len; k++)
            is_plain &= word.ptr[k] > ' ' && word.ptr[k] <= '~' && !strchr("\"'\\", word.ptr[k]);
        hf_buf_put(out, " ", i != 0);
        if (is_plain)
            hf_buf_put(out, word.ptr, word.len);
        else
            hf_tool_print_quoted(out, (const char *)word.ptr, word.len);
    }
    if (out->len - start > bytes_max) {
        out->len = start + bytes_max;
        hf_buf_printf(out, "...");
    }
}

static void put_field(struct hf_buf *out, const char *before, const redisReply *timer, const char *field)
{
    hf_buf_printf(out, "%s", before);
    hf_tool_put_printable(out, bytes_of(timer, field));
}

static void put_row(struct call *c, const redisReply *timer)
{
    struct hf_slice every = hf_tool_uint(timer, "every") != 0 ? NUMBER(hf_tool_uint(timer, "every")) : W("-");
    char time[HF_TIME_SIZE];

    if (c->covers_all)
        hf_buf_printf(&c->rows, "%s\t", c->tool->tenant ? c->tool->tenant : "-");
    put_field(&c->rows, "", timer, "name");
    put_field(&c->rows, "\t", timer, "state");
    hf_buf_printf(&c->rows, "\t%s\t%.*s", hf_time_format((int64_t)hf_tool_uint(timer, "due"), time), (int)every.len,
                  every.ptr);
    put_field(&c->rows, "\t", timer, "user");
    hf_buf_put_u8(&c->rows, '\t');
    put_command(&c->rows, timer, SHOWN_COMMAND_MAX);
    if (bytes_of(timer, "error").len != 0)
        put_field(&c->rows, " -> ", timer, "error");
    hf_buf_put_u8(&c->rows, '\n');
}

/* JSON is printed page by page, so that its size does not matter. */
static int list_page(struct call *c, const redisReply *timers)
{
    for (size_t i = 0; i < hf_tool_count(timers); i++, c->n++) {
        if (c->tool->style != HF_TOOL_JSON) {
            put_row(c, hf_tool_at(timers, i));
            continue;
        }
        hf_buf_put_u8(&c->rows, c->n != 0 ? ',' : '[');
        hf_json_put(&c->rows, timer_json(c, hf_tool_at(timers, i)));
        fwrite(c->rows.data, 1, c->rows.len, stdout);
        c->rows.len = 0;
    }
    return HF_TOOL_OK;
}

static int run_list(struct call *c)
{
    bool is_json = c->tool->style == HF_TOOL_JSON;
    int code;

    if (!is_json)
        hf_buf_printf(&c->rows, "%sNAME\tSTATE\tDUE\t>EVERY-MS\tUSER\tCOMMAND\n", c->covers_all ? "TENANT\t" : "");
    c->take = list_page;
    code = scan_realms(c);
    if (code == HF_TOOL_OK && is_json)
        printf("%s]\n", c->n != 0 ? "" : "[");
    else if (code == HF_TOOL_OK)
        hf_table_print(&c->rows);
    return code;
}

static void print_timer(struct hf_buf *out, const redisReply *timer)
{
    struct hf_slice error = bytes_of(timer, "error");
    char time[HF_TIME_SIZE];

    put_field(out, "name:     ", timer, "name");
    put_field(out, "\nstate:    ", timer, "state");
    hf_buf_printf(out, "\ndue:      %s", hf_time_format((int64_t)hf_tool_uint(timer, "due"), time));
    if (hf_tool_uint(timer, "every") != 0)
        hf_buf_printf(out, "\nevery:    %" PRIu64 " ms", hf_tool_uint(timer, "every"));
    put_field(out, "\nuser:     ", timer, "user");
    if (hf_tool_uint(timer, "database") != 0)
        hf_buf_printf(out, "\ndatabase: %" PRIu64, hf_tool_uint(timer, "database"));
    hf_buf_printf(out, "\ncommand:  ");
    put_command(out, timer, SIZE_MAX);
    if (error.len != 0) {
        hf_buf_printf(out, "\nfailures: %" PRIu64, hf_tool_uint(timer, "failures"));
        put_field(out, "\nerror:    ", timer, "error");
    }
    printf("%.*s\n", (int)out->len, (const char *)out->data);
}

static int fail_absent(const struct call *c)
{
    hf_tool_printable_error("there is no timer '%s'", c->operands[1]);
    return HF_TOOL_FAILED;
}

static int run_get(struct call *c)
{
    struct hf_tool_request r = {0};
    int code;

    hf_tool_add(&r, WORDS(W("HF.TIMER"), W("GET"), W(c->operands[1])));
    code = hf_tool_ask(c->tool, &r, HF_TOOL_ALWAYS);
    if (code == HF_TOOL_OK && r.replies[0]->type == REDIS_REPLY_NIL)
        code = fail_absent(c);
    else if (code == HF_TOOL_OK && c->tool->style == HF_TOOL_JSON)
        hf_json_print(timer_json(c, r.replies[0]));
    else if (code == HF_TOOL_OK)
        print_timer(&c->rows, r.replies[0]);
    hf_tool_request_free(&r);
    return code;
}

/* ---- changing -------------------------------------------------------------------------------------------- */

/* RESUME does not affect a pending timer, so it may be repeated. CANCEL could delete one that was set in between. */
static int change_page(struct call *c, const redisReply *timers)
{
    bool cancels = strcmp(c->operands[0], "cancel") == 0;
    struct hf_tool_request r = {0};
    int code;

    for (size_t i = 0; i < hf_tool_count(timers); i++) {
        const struct hf_slice words[] = {W("HF.TIMER"), W(c->operands[0]), bytes_of(hf_tool_at(timers, i), "name"),
                                         W("SKIP")};

        hf_tool_add(&r, words, c->skips_overdue ? 4 : 3);
    }
    code = hf_tool_ask(c->tool, &r, cancels ? HF_TOOL_IF_NOT_EXECUTED : HF_TOOL_ALWAYS);
    for (size_t i = 0; i < r.n_replies; i++)
        c->n += r.replies[i] && r.replies[i]->type == REDIS_REPLY_INTEGER &&
                (r.replies[i]->integer != 0 || r.is_uncertain[i]);
    hf_tool_request_free(&r);
    return code;
}

static int change_all(struct call *c, const char *done)
{
    int code;

    c->take = change_page;
    code = scan_realms(c);
    if (code != HF_TOOL_OK && c->n == 0)
        return code;
    if (c->tool->style == HF_TOOL_JSON)
        hf_json_print(HF_JSON_OBJECT(JSON(done, c->n)));
    else
        printf("%" PRIu64 " timer%s %s\n", c->n, c->n == 1 ? "" : "s", done);
    return code == HF_TOOL_OK ? code : hf_tool_fail(code, "run the command again to continue");
}

static int run_resume(struct call *c)
{
    c->state = c->state ? c->state : "held";
    return change_all(c, "resumed");
}

static int run_cancel(struct call *c)
{
    struct hf_tool_request r = {0};
    int code;

    if (c->is_pattern)
        return change_all(c, "canceled");
    if (c->covers_all || c->state)
        return hf_tool_fail(HF_TOOL_USAGE, "cancel takes --all and --state only with --match");
    hf_tool_add(&r, WORDS(W("HF.TIMER"), W("CANCEL"), W(c->operands[1])));
    code = hf_tool_ask(c->tool, &r, HF_TOOL_IF_NOT_EXECUTED);
    if (code == HF_TOOL_OK && r.replies[0]->integer == 0)
        code = fail_absent(c);
    else if (code == HF_TOOL_OK)
        printf(c->tool->style == HF_TOOL_JSON ? "\"OK\"\n" : "OK\n");
    hf_tool_request_free(&r);
    return code;
}

/* ---- the command line ------------------------------------------------------------------------------------ */

enum { ALL = 1, STATE = 2, SKIP = 4, MATCH = 8 };

static const struct command {
    const char *name, *usage;
    bool needs_name;
    unsigned allowed;
    int (*run)(struct call *c);
} commands[] = {
    {"list", "[PATTERN] [--state pending|failing|held] [--all]", false, ALL | STATE, run_list},
    {"get", "NAME", true, 0, run_get},
    {"cancel", "NAME | --match PATTERN [--state STATE] [--all]", true, ALL | STATE | MATCH, run_cancel},
    {"resume", "[PATTERN] [--state held|failing] [--skip-overdue] [--all]", false, ALL | STATE | SKIP, run_resume},
};

static int run(struct call *c)
{
    unsigned given = (c->covers_all ? ALL : 0) | (c->state ? STATE : 0) | (c->skips_overdue ? SKIP : 0) |
                     (c->is_pattern ? MATCH : 0);
    bool is_state_valid = !c->state || hf_slice_is(W(c->state), "pending") || hf_slice_is(W(c->state), "failing") ||
                          hf_slice_is(W(c->state), "held");

    if (c->covers_all && c->tool->tenant)
        return hf_tool_fail(HF_TOOL_USAGE, "--tenant and --all cannot be combined");
    for (const struct command *k = commands; c->operands[0] && k < commands + sizeof commands / sizeof *k; k++) {
        if (strcmp(c->operands[0], k->name) != 0)
            continue;
        if ((k->needs_name && !c->operands[1]) || (given & ~k->allowed) != 0 || !is_state_valid) {
            fprintf(stderr, "usage: holdfast timer %s %s\n", k->name, k->usage);
            return HF_TOOL_USAGE;
        }
        return hf_tool_default_server(c->tool) ? k->run(c) : HF_TOOL_USAGE;
    }
    return HF_OPTIONS_FAIL_SUBCOMMAND("timer", c->operands[0], commands);
}

int hf_tool_timer(struct hf_tool *tool, int argc, char **argv)
{
    struct call c = {.tool = tool};
    const struct hf_option options[] = {
        {"--all", .flag = &c.covers_all},
        {"--match", .flag = &c.is_pattern},
        {"--state", .needs = "pending, failing or held", .text = &c.state},
        {"--skip-overdue", .flag = &c.skips_overdue},
        {0},
    };
    int code = HF_TOOL_USAGE;

    if (hf_options_parse(tool, options, argc, argv, print_help, c.operands, 2, &code))
        code = run(&c);
    hf_buf_free(&c.rows);
    return code;
}
