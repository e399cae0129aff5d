/* fill.c: writes the keys and tables that a test of `holdfast bench` uses, if the server does not have them yet. See
 * bench.h. */
#include "base/mem.h"
#include "bench/bench.h"
#include "tool/sql_database.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SAMPLES       64u          /* keys that are looked for */
#define SAMPLES_MISS  6u           /* so many may be missing: tests that write at random leave some out */
#define UNDER_WAY     (16u << 20)  /* bytes */
#define PIPELINE      32u          /* at most */
#define CLIENTS       50u          /* at most */
#define ROWS_BYTES    (4u << 20)   /* inserted by one statement */
#define FILL_SIZE_MAX (1ull << 30) /* nobody expects more from a test that only reads */

/* The first key of the command, "bench:{n}", with {scattered} in place of {n}. */
static void sample_key(const char *fill, char *out, size_t cap)
{
    const char *key = strchr(fill, ' ') + 1, *number = strstr(key, "{n}");

    if (strncmp(fill, "XGROUP CREATE ", 14) == 0)
        key = fill + 14;
    snprintf(out, cap, "%.*s{scattered}", (int)(number - key), key);
}

/* False also when the server does not say. */
static bool has_keys(const struct hf_tool *tool, const char *server, const char *fill, uint64_t n)
{
    static const struct hf_bench_distribution any;
    struct hf_bench_session session = {0};
    struct hf_bench_load load;
    struct hf_bench_request *exists;
    char key[128], why[256];
    char *words[] = {(char[]){"EXISTS"}, key};
    redisContext *link = hf_tool_connect(tool, server, tool->timeout_ms, why, sizeof why);
    uint32_t n_found = 0;

    if (!link)
        return false;
    sample_key(fill, key, sizeof key);
    hf_bench_load_init(&load, n, &any, 0, 1);
    exists = hf_bench_load_add(&load, "exists", 1);
    hf_bench_request_add(exists, 2, words, (size_t[]){strlen(words[0]), strlen(key)});
    for (uint32_t i = 0; i < SAMPLES; i++) {
        struct hf_buf out = {0};

        hf_bench_load_put(&load, 0, &session, &out);
        redisAppendFormattedCommand(link, (const char *)out.data, out.len);
        hf_buf_free(&out);
    }
    for (uint32_t i = 0; i < SAMPLES; i++) {
        void *answer = NULL;

        if (redisGetReply(link, &answer) != REDIS_OK)
            break;
        n_found += ((redisReply *)answer)->type == REDIS_REPLY_INTEGER && ((redisReply *)answer)->integer == 1;
        freeReplyObject(answer);
    }
    hf_bench_load_free(&load);
    redisFree(link);
    return n_found + SAMPLES_MISS >= SAMPLES;
}

static bool run_sql(const struct hf_tool *tool, redisContext *link, const char *table, char *sql)
{
    redisReply *reply = hf_tool_is_named_database(tool->sql_database)
                            ? redisCommand(link, "SQL.EXEC DATABASE %s %s", tool->sql_database, sql)
                            : redisCommand(link, "SQL.EXEC %s", sql);
    bool is_done = reply && reply->type != REDIS_REPLY_ERROR;

    if (!is_done)
        hf_tool_error("cannot prepare the table %s: %s", table, reply ? reply->str : hf_tool_trouble(link));
    freeReplyObject(reply);
    hf_free(sql);
    return is_done;
}

/* Creates the table, and appends rows until it has those from 0 to n - 1. */
static int fill_table(const struct hf_tool *tool, const char *server, const char *table, uint64_t n, uint64_t size)
{
    char why[256];
    redisContext *link = hf_tool_connect(tool, server, tool->timeout_ms, why, sizeof why);
    uint64_t step = ROWS_BYTES / (size + 64) + 1;
    bool is_done;

    if (!link)
        return hf_tool_fail(HF_TOOL_NO_SERVER, "%s", why);
    if (n > FILL_SIZE_MAX / (size + 64)) {
        n = FILL_SIZE_MAX / (size + 64);
        hf_tool_error("only %" PRIu64 " rows of %s are written: more would exceed 1 GiB", n, table);
    }
    is_done = run_sql(tool, link, table,
                      hf_asprintf("CREATE TABLE IF NOT EXISTS %s(id INTEGER PRIMARY KEY, data TEXT)", table));
    for (uint64_t first = 0; first < n && is_done && !hf_tool_is_stopped(); first += step)
        is_done = run_sql(tool, link, table,
                          hf_asprintf("WITH RECURSIVE n(i) AS (SELECT coalesce(max(id) + 1, 0) FROM %s UNION ALL "
                                      "SELECT i + 1 FROM n WHERE i < %" PRIu64 " LIMIT %" PRIu64 ") INSERT INTO %s "
                                      "SELECT i, substr(hex(randomblob(%" PRIu64 ")), 1, %" PRIu64 ") FROM n "
                                      "WHERE i < %" PRIu64,
                                      table, n, step, table, size / 2 + 1, size, n));
    redisFree(link);
    return is_done ? HF_TOOL_OK : HF_TOOL_FAILED;
}

int hf_bench_fill(const struct hf_tool *tool, const struct hf_bench_plan *plan, const struct hf_bench_servers *servers,
                  const struct hf_bench_test *test)
{
    uint64_t n = (plan->keys + test->per_key - 1) / test->per_key, size = (plan->data_size + 64) * test->per_key;
    struct hf_bench_plan own = {
        .clients = plan->clients < CLIENTS ? plan->clients : CLIENTS, .requests = n, .is_live = plan->is_live};
    struct hf_bench_load load;
    struct hf_bench_result *result;
    char name[64];
    int code;

    if (test->fill && strcmp(test->group, "sql") == 0)
        return fill_table(tool, servers->at[0].name, test->fill, strcmp(test->fill, HF_BENCH_ROWS) == 0 ? n : 0,
                          plan->data_size);
    if (!test->fill || has_keys(tool, servers->at[0].name, test->fill, n))
        return HF_TOOL_OK;
    if (n > FILL_SIZE_MAX / size)
        return hf_tool_fail(HF_TOOL_OK,
                            "%s will miss keys: they would exceed 1 GiB. Write them yourself first, for example with\n"
                            "  holdfast bench -r %" PRIu64 " -n %" PRIu64 " -P 32 %.*s",
                            test->name, n, n, (int)strcspn(test->fill, "\n"), test->fill);
    snprintf(name, sizeof name, "writing the keys of %s", test->name);
    own.name = name;
    own.pipeline = size * own.clients * PIPELINE < UNDER_WAY ? PIPELINE : 1;
    hf_bench_load_init(&load, n, &plan->distribution, plan->data_size, plan->seed + 1);
    hf_bench_add_lines(hf_bench_load_add(&load, name, 1), test->fill);
    result = hf_bench_result_new(1, 1);
    code = hf_bench_run(tool, &own, servers, &load, result);
    if (plan->is_live)
        fprintf(stderr, "\r\033[K");
    if (result->n_words > 0)
        hf_tool_error("%s will miss keys: %" PRIu64 " could not be written: %s", test->name, result->all.n_errors,
                      result->errors[0].text);
    hf_bench_result_free(result);
    hf_bench_load_free(&load);
    return code;
}
