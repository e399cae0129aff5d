/* tests.c: the built-in and user-defined tests of `holdfast bench`. See bench.h. */
#include "base/mem.h"
#include "bench/bench.h"
#include "tool/cli.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define WEIGHT_MAX 1000000

#define TWICE(text)      text text
#define FIVE_TIMES(text) text text text text text
#define TEN_TIMES(text)  TWICE(FIVE_TIMES(text))

/* What tests read, made for each {n}. A collection has ten elements, and there are a tenth as many: so the keys of
 * every type hold the same amount of data. */
#define STRINGS "SET bench:{n} __data__"
#define HASHES                                                                                                         \
    "HSET bench:hash:{n} f0 __data__ f1 __data__ f2 __data__ f3 __data__ f4 __data__ f5 __data__ "                     \
    "f6 __data__ f7 __data__ f8 __data__ f9 __data__"
#define LISTS    "RPUSH bench:list:{n}" TEN_TIMES(" __data__")
#define SETS     "SADD bench:set:{n} 0 1 2 3 4 5 6 7 8 9"
#define ZSETS    "ZADD bench:zset:{n} 0 m0 100 m1 200 m2 300 m3 400 m4 500 m5 600 m6 700 m7 800 m8 900 m9"
#define STREAMS  TEN_TIMES("XADD bench:stream:{n} * data __data__\n")
#define GROUPS   "XGROUP CREATE bench:group:{n} bench $ MKSTREAM"
#define BITS     "SETBIT bench:bits:{n} 9999 1"
#define SKETCHES "PFADD bench:sketch:{n} 0 1 2 3 4 5 6 7 8 9"
#define PLACES                                                                                                         \
    "GEOADD bench:places:{n}" TEN_TIMES(" {below:180}.{below:1000000} {below:85}.{below:1000000} __rand_int__")

static const struct hf_bench_test tests[] = {
    {"ping", "connection", "PING", NULL, 1},
    {"set", "strings", "SET bench:__rand_int__ __data__", NULL, 1},
    {"insert", "strings", "SET bench:{n} __data__", NULL, 1},
    {"get", "strings", "GET bench:__rand_int__", STRINGS, 1},
    {"incr", "strings", "INCR bench:counter:__rand_int__", NULL, 1},
    {"mset", "strings", "MSET" TEN_TIMES(" bench:__rand_int__ __data__"), NULL, 1},
    {"mget", "strings", "MGET" TEN_TIMES(" bench:__rand_int__"), STRINGS, 1},
    {"setex", "strings", "SET bench:short:__rand_int__ __data__ EX 60", NULL, 1},
    {"hset", "hashes", "HSET bench:hash:{key/10} f{below:10} __data__", NULL, 10},
    {"hget", "hashes", "HGET bench:hash:{key/10} f{below:10}", HASHES, 10},
    {"hgetall", "hashes", "HGETALL bench:hash:{key/10}", HASHES, 10},
    {"hincrby", "hashes", "HINCRBY bench:counters:{key/10} f{below:10} 1", NULL, 10},
    {"lpush", "lists", "LPUSH bench:list:{key/10} __data__", NULL, 10},
    {"lrange", "lists", "LRANGE bench:list:{key/10} 0 9", LISTS, 10},
    {"queue", "lists", "RPUSH bench:queue:{key/10} __data__\nLPOP bench:queue:{key/10}", NULL, 10},
    {"sadd", "sets", "SADD bench:set:{key/10} {below:1000}", NULL, 10},
    {"sismember", "sets", "SISMEMBER bench:set:{key/10} {below:10}", SETS, 10},
    {"smembers", "sets", "SMEMBERS bench:set:{key/10}", SETS, 10},
    {"spop", "sets", "SADD bench:pool:{key/10} __rand_int__\nSPOP bench:pool:{key/10}", NULL, 10},
    {"zadd", "zsets", "ZADD bench:zset:{key/10} {below:1000} m{below:10}", NULL, 10},
    {"zincrby", "zsets", "ZINCRBY bench:zset:{key/10} {below:10} m{below:10}", NULL, 10},
    {"zrank", "zsets", "ZRANK bench:zset:{key/10} m{below:10}", ZSETS, 10},
    {"zrange", "zsets", "ZRANGE bench:zset:{key/10} 0 9 REV WITHSCORES", ZSETS, 10},
    {"zpopmin", "zsets", "ZADD bench:due:{key/10} {below:1000000} __rand_int__\nZPOPMIN bench:due:{key/10}", NULL, 10},
    {"xadd", "streams", "XADD bench:stream:{key/10} * data __data__", NULL, 10},
    {"xrevrange", "streams", "XREVRANGE bench:stream:{key/10} + - COUNT 10", STREAMS, 10},
    {"xreadgroup", "streams",
     "XADD bench:group:{key/10} MAXLEN 100 * data __data__\n"
     "XREADGROUP GROUP bench bench COUNT 1 NOACK STREAMS bench:group:{key/10} >",
     GROUPS, 10},
    {"setbit", "bits", "SETBIT bench:bits:{key/10} {below:10000} {below:2}", NULL, 10},
    {"getbit", "bits", "GETBIT bench:bits:{key/10} {below:10000}", BITS, 10},
    {"bitcount", "bits", "BITCOUNT bench:bits:{key/10}", BITS, 10},
    {"pfadd", "sketches", "PFADD bench:sketch:{key/10} __rand_int__", NULL, 10},
    {"pfcount", "sketches", "PFCOUNT bench:sketch:{key/10}", SKETCHES, 10},
    {"geoadd", "places",
     "GEOADD bench:places:{key/10} {below:180}.{below:1000000} {below:85}.{below:1000000} __rand_int__", NULL, 10},
    {"geosearch", "places",
     "GEOSEARCH bench:places:{key/10} FROMLONLAT {below:180} {below:85} BYRADIUS 1000 km COUNT 10", PLACES, 10},
    {"exec", "transactions", "MULTI\nSET bench:__rand_int__ __data__\nINCR bench:counter\nEXEC", NULL, 1},
    {"eval", "scripts", "EVAL \"return redis.call('SET', KEYS[1], ARGV[1])\" 1 bench:__rand_int__ __data__", NULL, 1},
    {"publish", "messages", "PUBLISH bench:channel __data__", NULL, 1},
    {"once", "sessions", "HF.ONCE __session__ __seq__ ACK __ack__ SET bench:__rand_int__ __data__", NULL, 1},
    {"lock", "locks", "HF.LOCK bench:lock:__rand_int__ 1000 OWNER bench", NULL, 1},
    {"sqlinsert", "sql", "SQL.EXEC 'INSERT INTO " HF_BENCH_INSERTS "(data) VALUES(?)' __data__", HF_BENCH_INSERTS, 1},
    {"sqlselect", "sql", "SQL.QUERY 'SELECT data FROM " HF_BENCH_ROWS " WHERE id = ?' __rand_int__", HF_BENCH_ROWS, 1},
    {"sqlupdate", "sql", "SQL.EXEC 'UPDATE " HF_BENCH_ROWS " SET data = ? WHERE id = ?' __data__ __rand_int__",
     HF_BENCH_ROWS, 1},
};
#define N_TESTS (sizeof tests / sizeof tests[0])

void hf_bench_tests_print(void)
{
    const char *group = "";

    for (size_t i = 0; i < N_TESTS; i++) {
        if (strcmp(group, tests[i].group) != 0)
            printf("%s  %-13s", i > 0 ? "\n" : "", tests[i].group);
        group = tests[i].group;
        printf(" %s", tests[i].name);
    }
    printf("\n");
}

void hf_bench_tests_list(void)
{
    printf("%-14s%-12s%s\n", "TYPE", "TEST", "COMMANDS");
    for (size_t i = 0; i < N_TESTS; i++) {
        const char *type = tests[i].group, *name = tests[i].name;

        for (const char *line = tests[i].commands; *line; line += *line == '\n') {
            int n = (int)strcspn(line, "\n");

            printf("%-14s%-12s%.*s\n", type, name, n, line);
            type = name = "";
            line += n;
        }
    }
}

/* ---- by name ----------------------------------------------------------------------------------------------------- */

static bool is_name(const char *name, const char *text, size_t n)
{
    return strlen(name) == n && strncasecmp(name, text, n) == 0;
}

static const struct hf_bench_test *find(const struct hf_bench_tests *all, const char *text, size_t n)
{
    for (size_t i = 0; i < N_TESTS; i++)
        if (is_name(tests[i].name, text, n))
            return &tests[i];
    for (uint32_t i = 0; i < all->n_defined; i++)
        if (is_name(all->defined[i].name, text, n))
            return &all->defined[i];
    return NULL;
}

static bool add(struct hf_bench_tests *all, const struct hf_bench_test *test, uint32_t weight, bool is_named)
{
    if (!test || all->n == HF_BENCH_TESTS_MAX)
        return false;
    all->at[all->n++] = (struct hf_bench_chosen){.test = test, .weight = weight, .is_named = is_named};
    return true;
}

static bool add_group(struct hf_bench_tests *all, const char *text, size_t n)
{
    uint32_t before = all->n;

    for (size_t i = 0; i < N_TESTS; i++)
        if ((is_name("all", text, n) && strcmp(tests[i].group, "sql") != 0) || is_name(tests[i].group, text, n))
            add(all, &tests[i], 1, false);
    return all->n > before;
}

bool hf_bench_tests_choose(struct hf_bench_tests *all, const char *list)
{
    all->n = 0;
    for (const char *p = list;; p++) {
        size_t n = strcspn(p, ",");

        if (!add(all, find(all, p, n), 1, true) && !add_group(all, p, n))
            return hf_tool_fail(false, "-t has no test '%.*s' (%s)", (int)n, p,
                                memchr(p, ':', n) ? "weights are for --mix" : "try holdfast bench --help");
        p += n;
        if (!*p)
            return true;
    }
}

bool hf_bench_tests_mix(struct hf_bench_tests *all, const char *list)
{
    all->n = 0;
    for (const char *p = list;; p++) {
        size_t n = strcspn(p, ","), len = strcspn(p, ",:");
        int64_t weight = 1;

        if (len < n &&
            (!hf_parse_int64(hf_slice(p + len + 1, n - len - 1), &weight) || weight < 1 || weight > WEIGHT_MAX))
            return hf_tool_fail(false, "--mix: a weight must be a number from 1 to %d, not '%.*s'", WEIGHT_MAX,
                                (int)(n - len - 1), p + len + 1);
        if (all->n == HF_BENCH_MIX_MAX || !add(all, find(all, p, len), (uint32_t)weight, true))
            return hf_tool_fail(false, "--mix: %s '%.*s' (try holdfast bench --help)",
                                all->n == HF_BENCH_MIX_MAX ? "too many tests at" : "there is no test", (int)len, p);
        p += n;
        if (!*p)
            return true;
    }
}

bool hf_bench_tests_define(struct hf_bench_tests *all, const char *text)
{
    struct hf_cli_words words = {0};
    size_t n = 0;
    const char *why = NULL;
    struct hf_bench_test *test;

    while (isalnum((unsigned char)text[n]) || (text[n] && strchr("_-.", text[n])))
        n++;
    if (n == 0 || text[n] != '=')
        why = "must be NAME=COMMAND, with a name of letters and digits";
    else if (find(all, text, n))
        why = "uses the name of an existing test";
    else if (all->n_defined == HF_BENCH_MIX_MAX)
        why = "was given too often";
    else if (!hf_cli_words_split(&words, hf_slice_str(text + n + 1)) || words.n == 0)
        why = "has no command, or has an unclosed quote";
    hf_cli_words_free(&words);
    if (why)
        return hf_tool_fail(false, "--define %s: '%s'", why, text);
    test = &all->defined[all->n_defined];
    snprintf(all->names[all->n_defined++], sizeof all->names[0], "%.*s", (int)n, text);
    *test = (struct hf_bench_test){.name = all->names[all->n_defined - 1], .commands = text + n + 1, .per_key = 1};
    return true;
}

/* ---- their commands -------------------------------------------------------------------------------------------- */

void hf_bench_add_lines(struct hf_bench_request *request, const char *lines)
{
    for (const char *p = lines; *p; p += *p == '\n') {
        struct hf_cli_words words = {0};
        size_t n = strcspn(p, "\n");

        hf_cli_words_split(&words, hf_slice(p, n));
        if (words.n > 0)
            hf_bench_request_add(request, words.n, words.at, words.len);
        hf_cli_words_free(&words);
        p += n;
    }
}

/* False: the server has no such command. True as well when it does not say. */
static bool is_known(redisContext *link, const char *line)
{
    int n = (int)strcspn(line, " \n");
    redisReply *answer = redisCommand(link, "COMMAND INFO %b", line, (size_t)n);
    bool is_known = !answer || answer->type != REDIS_REPLY_ARRAY || answer->elements != 1 ||
                    answer->element[0]->type != REDIS_REPLY_NIL;

    if (answer)
        freeReplyObject(answer);
    return is_known;
}

const char *hf_bench_unknown_command(const struct hf_bench_test *test, redisContext *link)
{
    for (const char *line = test->commands; line; line = strchr(line, '\n')) {
        line += *line == '\n';
        if (*line && !is_known(link, line))
            return line;
    }
    return NULL;
}
