/* meter.c: applies random requests with random values of apply-memory and apply-steps to two stores that differ in
 * everything local: cache, shape of trees, commits, and whether replies are wanted. They must count the same bytes and
 * steps, and reach the same digest (R371, R820), and a refused request must leave no trace (R370). Arguments: [first
 * seed] [number of seeds]. */
#include "apply/apply.h"
#include "base/mem.h"
#include "command/budget.h"
#include "local/local.h"
#include "store/internal.h"
#include "store/size.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define ROUNDS    400u
#define WORDS_MAX 4096u

/* # is a digit from 0 to 3, N a number, V a value and E an element. The words after * are repeated. */
static const char *const commands[] = {
    "SET s# V",
    "SET s# V GET",
    "MSET s# V s# V s# V",
    "GETEX s# EX 1000",
    "GETDEL s#",
    "GET s#",
    "EXPIRE s# 1000",
    "EXPIRE s# 2000",
    "PERSIST s#",
    "APPEND s# V",
    "SETBIT s# 500000 1",
    "SETRANGE s# 70000 E",
    "RENAME s# s#",
    "COPY s# s# REPLACE",
    "BITOP OR s# s# s#",
    "BITFIELD s# INCRBY u8 400000 1 GET u8 N SET u8 900000 1",
    "MOVE s# 1",
    "PFADD p# * N",
    "PFMERGE p# p#",
    "DEL s# h#",
    "HSET h# * N E",
    "HDEL h# * N",
    "HINCRBY h# n 1",
    "HEXPIRE h# 1000 FIELDS 3 N N N",
    "HGETDEL h# FIELDS 2 N N",
    "COPY h# h# REPLACE",
    "EXPIRE h# 1000",
    "RENAME h# h#",
    "SADD t# * E",
    "SPOP t# 20",
    "SUNIONSTORE t# t# t#",
    "SDIFFSTORE t# t# t#",
    "SORT t# ALPHA STORE l#",
    "SORT t# ALPHA",
    "RPUSH l# * E",
    "LPUSH l# * N",
    "LSET l# N E",
    "LTRIM l# 9 -9",
    "LREM l# 0 N",
    "LPOP l# 5",
    "LMOVE l# l# LEFT RIGHT",
    "LINSERT l# BEFORE N E",
    "ZADD z# * N E",
    "ZPOPMIN z# 10",
    "ZREMRANGEBYSCORE z# N N",
    "ZUNIONSTORE z# 2 z# t#",
    "ZRANGESTORE z# z# 0 -1",
    "XADD x# 1-* f E",
    "XADD x# MAXLEN 9 1-* f V",
    "XGROUP CREATE x# g# 0 MKSTREAM",
    "XREADGROUP GROUP g# c# STREAMS x# >",
    "XAUTOCLAIM x# g# c# 0 0",
    "XGROUP DELCONSUMER x# g# c#",
    "XACK x# g# 1-# 1-#",
    "XTRIM x# MAXLEN 2",
    "COPY x# x# REPLACE",
    "KEYS ?#",
    "HGETALL h#",
    "HRANDFIELD h# -9",
    "SINTER t# t#",
    "LRANGE l# 0 -1",
    "LPOS l# N",
    "ZRANGE z# N N BYSCORE",
    "ZUNION 2 z# z#",
    "XRANGE x# - +",
    "DUMP z#",
    "PFCOUNT p# p#",
    "PUBLISH c# E",
    "EVAL_RO return(redis.call('LRANGE','l#',0,-1)) 0",
    "HF.PRODUCE topic# VALUE E",
    "HF.LEASE GRANT 100000",
    "SCRIPT FLUSH",
    "SCRIPT LOAD return(#)",
    "EVAL redis.pcall('COPY','h#','h#','REPLACE')redis.call('EXPIRE','s#',500) 0",
    "EVAL redis.call('DEL','s#','z#')redis.call('SPOP','t#',9)error() 0",
    "EVAL redis.call('FLUSHALL')redis.call('SETBIT','s#',500000,1)error() 0",
};

static struct hf_prng prng;
static struct hf_store *stores[2];
static uint64_t seed, counted[2], n_refused, n_over_steps;
static struct hf_slice words[WORDS_MAX];
static uint32_t n_words;

struct hf_meter __real_hf_store_swap_meter(struct hf_store *s, struct hf_meter next);
struct hf_meter __wrap_hf_store_swap_meter(struct hf_store *s, struct hf_meter next);
struct hf_meter __wrap_hf_store_swap_meter(struct hf_store *s, struct hf_meter next)
{
    struct hf_meter old = __real_hf_store_swap_meter(s, next);

    if (old.limit_bytes != 0 && next.limit_bytes == 0)
        counted[s == stores[1]] +=
            hf_meter_is_over_steps(&old) ? old.steps : old.bytes + (old.limit_steps != 0 ? old.steps << 32 : 0);
    return old;
}

[[noreturn]] static void fail(const char *what)
{
    fprintf(stderr, "seed %" PRIu64 ": %s:", seed, what);
    for (uint32_t i = 0; i < n_words; i++)
        fprintf(stderr, " %.20s", (const char *)words[i].ptr);
    fprintf(stderr, "\n");
    exit(1);
}

static void require(bool condition, const char *what)
{
    if (!condition)
        fail(what);
}

static unsigned below(unsigned n)
{
    return (unsigned)(hf_prng_next(&prng) % n);
}

static void add_word(struct hf_slice pattern)
{
    int width = hf_slice_is(pattern, "V")   ? (int)below(200u << below(11))
                : hf_slice_is(pattern, "E") ? (int)below(16u << below(8))
                                            : 0;
    char *text = pattern.len == 1 && strchr("VEN", pattern.ptr[0])
                     ? hf_asprintf("%0*u", width, below(200))
                     : hf_asprintf("%.*s", (int)pattern.len, (const char *)pattern.ptr);

    for (char *p = text; (p = strchr(p, '#')) != NULL;)
        *p = (char)('0' + below(4));
    words[n_words++] = hf_slice_str(text);
}

static void add_words(const char *pattern)
{
    while (*pattern != 0 && *pattern != '*') {
        size_t n = strcspn(pattern, " ");

        add_word(hf_slice(pattern, n));
        pattern += n + (pattern[n] != 0);
    }
    for (unsigned n = *pattern != 0 ? 1 + below(100) : 0; n != 0; n--)
        add_words(pattern + 2);
}

static void add_request(void)
{
    const unsigned n_commands = sizeof commands / sizeof commands[0];

    if (below(2) == 0) {
        add_words(commands[below(n_commands)]);
        return;
    }
    add_words(below(3) == 0 ? "_exec 0 1 HF.ATOMIC" : "_exec 0");
    for (unsigned n = 1 + below(10); n != 0; n--) {
        uint32_t at = n_words++;

        add_words(commands[below(n_commands)]);
        words[at] = hf_slice_str(hf_asprintf("%u", n_words - at - 1));
    }
}

static bool has_text(const struct hf_apply_result *result, const char *text)
{
    return memmem(result->replies.buf.data, result->replies.buf.len, text, strlen(text)) != NULL;
}

static void apply_to_both(struct hf_plan *plan)
{
    const struct hf_store_meta *meta = hf_store_meta(stores[0]);
    struct hf_entry_writer writer = {0};
    struct hf_apply_result result = {0};
    struct hf_log_entry *e;
    uint8_t before[sizeof meta->digest];
    char why[512];
    bool is_over_steps;

    memcpy(before, meta->digest, sizeof before);
    hf_entry_begin(&writer);
    (void)hf_entry_move(&writer, plan->op, &plan->payload);
    e = hf_entry_finish(&writer, 1, 1000, hf_prng_next(&prng));
    e->term = 1;
    e->index = meta->applied_index + 1;
    for (unsigned i = 0; i < 2; i++)
        require(hf_apply_entry(stores[i], e, i == seed % 2 ? &result : NULL, why, sizeof why) == 0, why);
    require(counted[0] == counted[1], "the counts differ");
    require(memcmp(meta->digest, hf_store_meta(stores[1])->digest, sizeof before) == 0, "the digests differ");
    require(hf_store_size(stores[0]).bytes == hf_store_size(stores[1]).bytes, "the sizes differ");
    if (!result.replies.buf.data)
        fail("no reply");
    is_over_steps = has_text(&result, HF_ERR_STEPS);
    n_over_steps += is_over_steps;
    if (is_over_steps || has_text(&result, HF_ERR_BUDGET)) {
        require(memcmp(meta->digest, before, sizeof before) == 0, "a refused request had an effect");
        n_refused++;
    }
    hf_log_entry_unref(e);
    hf_entry_writer_free(&writer);
    hf_apply_result_free(&result);
}

static void run_words(void)
{
    struct hf_args args = {words, n_words};
    const struct hf_command *row = hf_command_resolve_internal(&args);
    struct hf_plan plan = {0};

    if (!row)
        row = hf_command_resolve(&args, &(struct hf_reply){.discard = true});
    if (!row)
        fail("unknown command");
    if ((row->flags & HF_CMD_WRITE) && hf_command_plan(row, &plan, &args) == 0)
        apply_to_both(&plan);
    hf_plan_free(&plan);
    while (n_words != 0)
        hf_free((void *)(uintptr_t)words[--n_words].ptr);
}

static void run_with_number(const char *pattern, unsigned number)
{
    add_words(pattern);
    words[n_words++] = hf_slice_str(hf_asprintf("%u", number));
    run_words();
}

/* Calls of a script that has begun to loop: two use their whole limit, and the others of the entry are not run (R822).
 */
static void check_shared_steps(void)
{
    struct hf_slice call[] = {hf_slice_str("EVAL"), hf_slice_str("while true do end"), hf_slice_str("0")};
    struct hf_args args = {call, 3};
    struct hf_entry_writer writer = {0};
    struct hf_apply_result result = {0};
    struct hf_plan plan = {0};
    struct hf_log_entry *e;
    char why[512];

    run_with_number("_setting " HF_SETTING_BUDGET, 1u << 30);
    run_with_number("_setting " HF_SETTING_STEPS, 100000);
    require(hf_command_plan(hf_command_find(call[0]), &plan, &args) == 0, "the script was not planned");
    hf_entry_begin(&writer);
    for (unsigned i = 0; i < 5; i++)
        (void)hf_entry_add(&writer, plan.op, hf_buf_slice(&plan.payload));
    e = hf_entry_finish(&writer, 1, 1000, 1);
    e->term = 1;
    e->index = hf_store_meta(stores[0])->applied_index + 1;
    require(hf_apply_entry(stores[0], e, &result, why, sizeof why) == 0, why);
    require(hf_apply_entry(stores[1], e, NULL, why, sizeof why) == 0, why);
    for (uint32_t i = 0; i < result.n; i++) {
        struct hf_slice reply = hf_apply_result_at(&result, i);
        const char *wanted = i < 2 ? HF_ERR_STEPS : "TRYAGAIN nothing was executed";

        require(memmem(reply.ptr, reply.len, wanted, strlen(wanted)) != NULL, "a call of the entry has another reply");
    }
    hf_log_entry_unref(e);
    hf_entry_writer_free(&writer);
    hf_apply_result_free(&result);
    hf_plan_free(&plan);
}

static void remove_files(const char *path)
{
    DIR *dir = opendir(path);

    for (const struct dirent *e; dir && (e = readdir(dir)) != NULL;)
        (void)unlinkat(dirfd(dir), e->d_name, 0);
    if (dir)
        closedir(dir);
}

static void run_seed(const char *dir)
{
    char paths[2][128], why[512];
    bool has_steps = seed / 2 % 2 != 0;

    hf_prng_seed(&prng, seed);
    for (unsigned i = 0; i < 2; i++) {
        struct hf_store_config config = {.path = paths[i], .memory_max = i == 0 ? 0 : 4096u << below(7)};

        snprintf(paths[i], sizeof paths[i], "%s/%u.db", dir, i);
        require(hf_store_open(&config, NULL, &stores[i], why, sizeof why) == 0, why);
    }
    hf_store_shrink_nodes(stores[1], NODE_BYTES_MIN + below(2000));
    run_with_number("_level", has_steps ? HF_LEVEL_WORK : HF_LEVEL_BUDGET);
    if (has_steps)
        check_shared_steps();
    for (unsigned i = 0; i < ROUNDS; i++) {
        run_with_number("_setting " HF_SETTING_BUDGET,
                        1 + below(2048u << (has_steps && below(2) == 0 ? 16 : below(13))));
        if (has_steps)
            run_with_number("_setting " HF_SETTING_STEPS, 1 + below(256u << below(14)));
        add_request();
        run_words();
        if (below(2) == 0)
            (void)hf_store_commit_some(stores[1], 1 + below(400));
        else if (below(8) == 0)
            require(hf_store_commit(stores[1]) == 0, "the commit has failed");
    }
    for (unsigned i = 0; i < 2; i++) {
        require(hf_store_commit(stores[i]) == 0 && hf_store_digest_is_right(stores[i]), "the stored rows are wrong");
        hf_store_close(stores[i]);
    }
    remove_files(dir);
}

int main(int argc, char **argv)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1, n = argc > 2 ? strtoull(argv[2], NULL, 10) : 8;
    char dir[] = "/tmp/holdfast-meter-XXXXXX";

    require(mkdtemp(dir) != NULL, "cannot create a directory");
    hf_commands_init();
    for (seed = first; seed < first + n; seed++)
        run_seed(dir);
    rmdir(dir);
    require(n_refused > n * ROUNDS / 20 && n_refused < n * ROUNDS / 2, "too few or too many requests were refused");
    require(n < 4 || n_over_steps > n * ROUNDS / 40, "too few requests exceeded their steps");
    printf("%" PRIu64 " seeds passed; %" PRIu64 " requests were refused\n", n, n_refused);
    return 0;
}
