/* bench.c: `holdfast bench`, which measures the throughput and latency of a cluster. Parses the options and runs the
 * tests. See bench.h. */
#include "bench/bench.h"
#include "base/mem.h"
#include "tool/arguments.h"
#include "tool/sql_database.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define CLIENTS_MAX  20000u
#define PIPELINE_MAX 10000u
#define RATE_MAX     10000000u
#define REQUESTS_MAX 1000000000000u
#define SECONDS_MIN  0.1
#define SECONDS_MAX  (30 * 86400.0)
#define DATA_MAX     (512u << 20) /* the longest value that a server takes */
/* Of requests under way: more would measure this program's memory. */
#define UNDER_WAY_MAX (2ull << 30)
/* Descriptors beside those of the clients. */
#define FILES_SPARE 32

/* The servers of one measurement. */
struct side {
    struct hf_tool tool;
    struct hf_bench_servers servers;
    struct hf_bench_plan plan;
};

struct options {
    struct hf_bench_plan plan;
    const char *versus; /* NULL = nobody to compare with */
    struct side *sides;
    uint32_t n_sides;
    uint64_t clients, pipeline;
    struct hf_bench_tests tests;
    const char *list, *mix; /* as typed; NULL = not given */
    char **words;           /* of a command in place of the tests */
    uint32_t n_words;
    const char *level;
    bool is_spread, is_all, is_filling, is_listing, is_hrana;
};

static void print_help(void)
{
    printf("usage: holdfast bench [options] [COMMAND ...]\n"
           "       holdfast bench topic [options]          measures topics; it has its own --help\n\n"
           "Sends requests and reports their throughput and latency. Without a command, it runs the tests set and\n"
           "get. It also works with Redis servers. It writes to the server: to keys that begin with \"bench:\", to\n"
           "tables that begin with \"bench_\", or to those of your command.\n\n"
           "Requests:\n"
           "  -t TEST,...                 run these tests, or all tests of a type, in sequence (listed below)\n"
           "      --mix TEST:WEIGHT,...   run these tests concurrently, in proportion to their weights\n"
           "      --define NAME=COMMAND   define a test for -t and --mix\n"
           "      --list                  print the commands of all tests and exit\n"
           "  -r KEYS                     use key numbers from 0 to KEYS - 1 (100000)\n"
           "      --distribution HOW      key distribution: uniform (default), zipf[:EXPONENT], latest[:EXPONENT],\n"
           "                              hot[:KEYS%%[:REQUESTS%%]], sequential\n"
           "  -d BYTES                    size of the values, which are random letters (100)\n"
           "      --seed NUMBER           make the keys and values reproducible\n"
           "      --no-prepare            do not create the keys and tables that tests need\n"
           "      --sql-database NAME     run SQL.EXEC and SQL.QUERY in this database, which must exist\n"
           "      --hrana                 send SQL.EXEC and SQL.QUERY by HTTP to the servers' sql-listen, as libSQL's\n"
           "                              clients do; the default tests are then those of the type sql\n\n"
           "Load and duration:\n"
           "  -c CLIENTS                  number of connections (50)\n"
           "  -P REQUESTS                 pipeline depth of each connection (1)\n"
           "  -n REQUESTS, --time SECONDS stop at whichever limit is reached first (--time 5)\n"
           "      --warmup SECONDS        first send unmeasured requests for this long\n"
           "      --rate REQUESTS         requests per second, on a fixed schedule; latency is measured from when\n"
           "                              a request was due. Without it, each client waits for its replies\n\n"
           "Servers:\n"
           "      --spread                use all given servers, not only the first that answers\n"
           "      --all                   use all nodes of the cluster\n"
           "      --versus HOST:PORT      also run each test on this cluster or Redis server, and print both\n"
           "                              results\n"
           "      --level LEVEL           read level, as for HF.CONSISTENCY: \"session\", \"bounded 500\"\n\n"
           "Output:\n"
           "      --interval              also print a line every second\n"
           "      --json                  print one JSON object per line\n"
           "      --csv                   print the columns of redis-benchmark, and the errors\n\n"
           "Placeholders in a command, replaced for each request:\n"
           "  __rand_int__, {key}         a 12-digit number below KEYS, drawn from the distribution\n"
           "  {key/10}                    the same, divided by 10\n"
           "  {below:100}                 a random number below 100\n"
           "  {n}                         0, 1, 2, ... up to KEYS - 1, and then from 0 again\n"
           "  {scattered}                 the same numbers in shuffled order, each once\n"
           "  __data__                    a value\n\n"
           "Tests by type, for -t (\"-t all\" runs all except sql):\n");
    hf_bench_tests_print();
    printf("\n%s\n"
           "Examples:\n"
           "  holdfast bench -c 256 --rate 10000 --time 60 SET user:__rand_int__ __data__ EX 600\n"
           "  holdfast bench --mix get:80,set:15,incr:5 --distribution zipf --all\n\n"
           "Ctrl-C ends a test and prints its result. Exit status 1: there were errors.\n",
           hf_tool_options_help);
}

/* ---- options ---------------------------------------------------------------------------------------------------- */

bool hf_bench_take_seconds(const struct hf_option *option, char *text)
{
    char *end;
    double seconds = strtod(text, &end);

    if (end == text || *end || !isfinite(seconds) || seconds < SECONDS_MIN || seconds > SECONDS_MAX)
        return hf_tool_fail(false, "%s must be a number of seconds from %g to %.0f, not '%s'", option->name,
                            SECONDS_MIN, SECONDS_MAX, text);
    *(uint64_t *)option->data = (uint64_t)(seconds * 1e9);
    return true;
}

static bool take_distribution(const struct hf_option *option, char *text)
{
    if (hf_bench_distribution_read(option->data, text))
        return true;
    return hf_tool_fail(false,
                        "--distribution must be uniform, zipf[:EXPONENT], latest[:EXPONENT], hot[:KEYS%%[:REQUESTS%%]] "
                        "or sequential, not '%s'",
                        text);
}

static bool take_definition(const struct hf_option *option, char *text)
{
    return hf_bench_tests_define(option->data, text);
}

/* Returns what hf_options_read returns. */
static int read_options(struct hf_tool *tool, struct options *o, int argc, char **argv)
{
    bool is_csv = false, is_unprepared = false;
    const struct hf_option options[] = {
        {"-t", .text = &o->list},
        {"--mix", .text = &o->mix},
        {"--define", .needs = "a value", .take = take_definition, .data = &o->tests},
        {"--list", .flag = &o->is_listing},
        {"-r", .number = &o->plan.keys, .low = 1, .high = HF_BENCH_KEYS_MAX},
        {"--distribution", .needs = "a value", .take = take_distribution, .data = &o->plan.distribution},
        {"-d", .number = &o->plan.data_size, .low = 0, .high = DATA_MAX},
        {"--seed", .number = &o->plan.seed, .low = 1, .high = REQUESTS_MAX},
        {"--no-prepare", .flag = &is_unprepared},
        HF_SQL_DATABASE_OPTION(tool),
        {"--hrana", .flag = &o->is_hrana},
        {"-c", .number = &o->clients, .low = 1, .high = CLIENTS_MAX},
        {"-P", .number = &o->pipeline, .low = 1, .high = PIPELINE_MAX},
        {"-n", .number = &o->plan.requests, .low = 1, .high = REQUESTS_MAX},
        {"--time", .needs = "a value", .take = hf_bench_take_seconds, .data = &o->plan.ns},
        {"--warmup", .needs = "a value", .take = hf_bench_take_seconds, .data = &o->plan.warmup_ns},
        {"--rate", .number = &o->plan.rate, .low = 1, .high = RATE_MAX},
        {"--spread", .flag = &o->is_spread},
        {"--all", .flag = &o->is_all},
        {"--versus", .text = &o->versus},
        {"--level", .text = &o->level},
        {"--interval", .flag = &o->plan.is_showing_seconds},
        {"--csv", .flag = &is_csv},
        {0},
    };
    int i = hf_options_read(tool, options, argc, argv, 1);

    o->is_filling = !is_unprepared;
    if (is_csv)
        o->plan.style = HF_TOOL_CSV;
    return i;
}

/* What makes no sense together, said on stderr. */
static bool is_possible(const struct options *o)
{
    const char *why = NULL;
    char host[HF_TOOL_SERVER_SIZE];
    int port;
    struct rlimit files;

    if ((o->n_words > 0) + (o->list != NULL) + (o->mix != NULL) > 1)
        why = "-t, --mix and a command are mutually exclusive";
    else if (o->versus && !hf_reach_split_server(o->versus, host, sizeof host, &port))
        why = "--versus must be HOST:PORT";
    else if (o->plan.is_showing_seconds && o->plan.style == HF_TOOL_CSV)
        why = "--interval does not support CSV: use --json";
    else if (o->clients * o->pipeline * (o->plan.data_size + 64) > UNDER_WAY_MAX)
        why = "-c, -P and -d together would put more than 2 GiB in flight";
    if (!why && getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < o->clients + FILES_SPARE) {
        files.rlim_cur = files.rlim_max;
        if (files.rlim_max < o->clients + FILES_SPARE || setrlimit(RLIMIT_NOFILE, &files) != 0)
            why = "-c exceeds the open file limit (ulimit -n)";
    }
    if (why)
        hf_tool_error("%s", why);
    return !why;
}

/* ---- tests ------------------------------------------------------------------------------------------------------ */

/* The command as it was typed, as one text. */
static char *join(char **words, uint32_t n)
{
    struct hf_buf out = {0};

    for (uint32_t i = 0; i < n; i++)
        hf_buf_printf(&out, "%s%s", i > 0 ? " " : "", words[i]);
    hf_buf_put_u8(&out, 0);
    return (char *)out.data;
}

static int run_load(struct side *side, struct hf_bench_load *load, bool is_first)
{
    const struct hf_bench_servers *servers = &side->servers;
    struct hf_bench_result *result = hf_bench_result_new(load->n, servers->is_spread ? servers->n : 1);
    int code = hf_bench_run(&side->tool, &side->plan, servers, load, result);

    if (result->ns > 0)
        hf_bench_print_result(&side->plan, result, load, servers, is_first);
    if (code == HF_TOOL_OK && result->all.n_errors > 0)
        code = HF_TOOL_FAILED;
    hf_bench_result_free(result);
    return code;
}

static void init_load(struct hf_bench_load *load, const struct side *side)
{
    const struct hf_bench_plan *plan = &side->plan;

    hf_bench_load_init(load, plan->keys, &plan->distribution, plan->data_size, plan->seed);
    load->http_head = hf_buf_slice(&plan->http_head);
    load->sql_database = hf_tool_is_named_database(side->tool.sql_database) ? side->tool.sql_database : NULL;
}

/* The command of the options. */
static int run_command(struct options *o, struct side *side)
{
    struct hf_bench_load load;
    struct hf_bench_request *request;
    int code;

    init_load(&load, side);
    request = hf_bench_load_add(&load, side->plan.name, 1);
    if (o->n_words == 1) { /* one word may hold a whole command */
        hf_bench_add_lines(request, side->plan.name);
    } else {
        size_t *len = hf_calloc(o->n_words, sizeof *len);

        for (uint32_t i = 0; i < o->n_words; i++)
            len[i] = strlen(o->words[i]);
        hf_bench_request_add(request, o->n_words, o->words, len);
        hf_free(len);
    }
    code = run_load(side, &load, side == o->sides);
    hf_bench_load_free(&load);
    return code;
}

/* So many tests from the first on, at the same time. */
static int run_tests(struct options *o, struct side *side, uint32_t first, uint32_t n)
{
    struct hf_bench_load load;
    int code = HF_TOOL_OK;

    for (uint32_t i = first; i < first + n && o->is_filling && code == HF_TOOL_OK; i++)
        code = hf_bench_fill(&side->tool, &side->plan, &side->servers, o->tests.at[i].test);
    if (code != HF_TOOL_OK || hf_tool_is_stopped())
        return code;
    side->plan.name = o->mix ? o->mix : o->tests.at[first].test->name;
    init_load(&load, side);
    for (uint32_t i = first; i < first + n; i++) {
        const struct hf_bench_test *test = o->tests.at[i].test;

        hf_bench_add_lines(hf_bench_load_add(&load, test->name, o->tests.at[i].weight), test->commands);
    }
    code = run_load(side, &load, first == 0 && side == o->sides);
    hf_bench_load_free(&load);
    return code;
}

/* One after the other, each on both sides before the next. */
static int run_all(struct options *o)
{
    uint32_t at_once = o->mix ? o->tests.n : 1, n = o->n_words > 0 ? 1 : o->tests.n;
    int code = HF_TOOL_OK;

    for (uint32_t i = 0; i < n; i += at_once) {
        for (uint32_t k = 0; k < o->n_sides; k++) {
            struct side *side = &o->sides[k];
            int result = o->n_words > 0 ? run_command(o, side) : run_tests(o, side, i, at_once);

            code = result != HF_TOOL_OK ? result : code;
            if ((code != HF_TOOL_OK && code != HF_TOOL_FAILED) || hf_tool_is_stopped())
                return code;
        }
    }
    return code;
}

/* ---- before the first -------------------------------------------------------------------------------------------- */

/* Leaves out the tests whose commands this server does not have. False: one of them was asked for by name. */
static bool leave_out_unknown(struct options *o, struct side *side)
{
    struct hf_bench_tests *tests = &o->tests;
    uint32_t n = 0;
    bool is_whole = true;

    for (uint32_t i = 0; i < tests->n; i++) {
        const char *line = hf_bench_unknown_command(tests->at[i].test, side->tool.link);

        if (line) {
            hf_tool_error("skipping the test %s: %s has no command %.*s", tests->at[i].test->name, side->plan.server,
                          (int)strcspn(line, " \n"), line);
            is_whole &= !tests->at[i].is_named;
        } else {
            tests->at[n++] = tests->at[i];
        }
    }
    tests->n = n;
    return is_whole;
}

/* Finds out what the servers of this side can do. *is_whole: they have all that was asked for by name. */
static int open_side(struct options *o, struct side *side, bool *is_whole)
{
    int code = hf_bench_find_servers(&side->tool, &side->servers, o->is_all && side == o->sides);

    side->servers.is_spread = (o->is_spread || o->is_all) && side == o->sides;
    if (code == HF_TOOL_OK && !hf_bench_ask_version(&side->tool, &side->plan))
        code = HF_TOOL_FAILED;
    if (code == HF_TOOL_OK && side == o->sides)
        code = hf_bench_choose_level(&side->tool, &side->plan, o->level);
    if (code == HF_TOOL_OK && o->is_hrana &&
        !hf_bench_hrana_prepare(&side->tool, &side->servers, &side->plan, side == o->sides ? o->level : NULL))
        code = HF_TOOL_FAILED;
    if (code == HF_TOOL_OK)
        *is_whole &= leave_out_unknown(o, side);
    hf_tool_disconnect(&side->tool);
    return code;
}

static void widen(size_t *width, size_t needed)
{
    if (needed > *width)
        *width = needed < HF_BENCH_NAME_WIDTH_MAX ? needed : HF_BENCH_NAME_WIDTH_MAX;
}

/* Room in the table for the names of all tests, and of what is listed below them. */
static size_t width_of_names(const struct options *o)
{
    size_t width = strlen("TEST"), indent = 2 * (size_t)o->n_sides;
    const struct hf_bench_servers *servers = &o->sides[0].servers;

    widen(&width, o->n_words > 0 ? HF_BENCH_NAME_WIDTH_MAX : 0);
    widen(&width, o->mix ? strlen(o->mix) : 0);
    for (uint32_t i = 0; i < o->tests.n; i++)
        widen(&width, strlen(o->tests.at[i].test->name) + (o->mix ? indent : 0));
    for (uint32_t i = 0; i < servers->n && servers->is_spread; i++)
        widen(&width, strlen(servers->at[i].name) + indent);
    for (uint32_t i = 0; i < o->n_sides && o->n_sides > 1; i++)
        widen(&width, strlen(o->sides[i].plan.server) + 2);
    return width;
}

/* Two of the same release are told apart by their addresses. */
static void name_sides(struct side *sides)
{
    if (strcmp(sides[0].plan.server, sides[1].plan.server) == 0)
        for (int i = 0; i < 2; i++)
            snprintf(sides[i].plan.server, sizeof sides[i].plan.server, "%s", sides[i].servers.at[0].name);
}

static int run_sides(struct options *o)
{
    char *typed = o->n_words > 0 ? join(o->words, o->n_words) : NULL;
    bool is_whole = true;
    int code = HF_TOOL_OK;

    for (uint32_t i = 0; i < o->n_sides && code == HF_TOOL_OK; i++)
        code = open_side(o, &o->sides[i], &is_whole);
    hf_tool_catch_signals();
    if (code == HF_TOOL_OK && o->n_sides > 1)
        name_sides(o->sides);
    for (uint32_t i = 0; i < o->n_sides; i++) {
        o->sides[i].plan.name = typed;
        o->sides[i].plan.name_width = width_of_names(o);
        o->sides[i].plan.side = o->n_sides > 1 ? i + 1 : 0;
    }
    if (code == HF_TOOL_OK && !is_whole && o->mix)
        code = HF_TOOL_FAILED;
    if (code == HF_TOOL_OK) {
        hf_bench_print_plan(&o->sides[0].plan);
        code = run_all(o);
        if (code == HF_TOOL_OK && !is_whole)
            code = HF_TOOL_FAILED;
    }
    for (uint32_t i = 0; i < o->n_sides; i++) {
        hf_buf_free(&o->sides[i].plan.level);
        hf_buf_free(&o->sides[i].plan.http_head);
    }
    hf_free(typed);
    return code;
}

/* What was not given. */
static bool complete(struct options *o)
{
    o->plan.clients = (uint32_t)o->clients;
    o->plan.pipeline = (uint32_t)o->pipeline;
    if (o->plan.ns == 0 && o->plan.requests == 0)
        o->plan.ns = 5000000000u;
    if (o->plan.seed == 0)
        o->plan.seed = hf_bench_now() % REQUESTS_MAX + 1;
    o->plan.is_live = !o->plan.is_showing_seconds && isatty(STDERR_FILENO) == 1;
    if (o->mix)
        return hf_bench_tests_mix(&o->tests, o->mix);
    return o->n_words > 0 || hf_bench_tests_choose(&o->tests, o->list ? o->list : o->is_hrana ? "sql" : "set,get");
}

static bool fits_protocol(const struct options *o)
{
    bool is_sql = o->n_words == 0 || hf_bench_hrana_can_send(o->words[0]);

    for (uint32_t i = 0; i < o->tests.n; i++)
        is_sql &= hf_bench_hrana_can_send(o->tests.at[i].test->commands);
    if (o->is_hrana && !is_sql)
        hf_tool_error("--hrana can send only SQL.EXEC and SQL.QUERY");
    return !o->is_hrana || is_sql;
}

/* The same options, but for the server. */
static void add_versus(struct options *o, const struct hf_tool *tool)
{
    struct side *side = &o->sides[o->n_sides++];

    *side = (struct side){.tool = *tool, .plan = o->plan};
    hf_tool_change_server(&side->tool, o->versus);
}

static int misplaced_topic(void)
{
    return hf_tool_fail(HF_TOOL_USAGE, "the options must follow 'bench topic'");
}

int hf_tool_bench(struct hf_tool *tool, int argc, char **argv)
{
    struct options o = {
        .plan = {.keys = 100000, .data_size = 100, .name_width = strlen("TEST")}, .clients = 50, .pipeline = 1};
    int i = read_options(tool, &o, argc, argv), code;

    if (i < 0)
        return HF_TOOL_USAGE;
    if (i < argc && strcmp(argv[i], "topic") == 0)
        return i == 1 ? hf_bench_topic(tool, argc - 1, argv + 1) : misplaced_topic();
    if (i < argc && (argv[i][0] == '-' || !argv[i][0]))
        return hf_options_unknown(argc, argv, i, print_help);
    if (o.is_listing) {
        hf_bench_tests_list();
        return HF_TOOL_OK;
    }
    hf_arguments_conceal_command(argc - i, argv + i);
    o.words = argv + i;
    o.n_words = (uint32_t)(argc - i);
    if (tool->style == HF_TOOL_JSON)
        o.plan.style = HF_TOOL_JSON;
    if (!is_possible(&o) || !complete(&o) || !fits_protocol(&o) || !hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    o.sides = hf_calloc(2, sizeof *o.sides);
    o.sides[o.n_sides++] = (struct side){.tool = *tool, .plan = o.plan};
    if (o.versus)
        add_versus(&o, tool);
    code = run_sides(&o);
    hf_free(o.sides);
    return code;
}
