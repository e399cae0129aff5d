/* fast_paths.c: the vectorized loops agree with plain ones, and the shortcuts of bitmaps, HyperLogLogs, sets and
 * functions change no reply, stored byte or count of steps at level 8. For the second part, the transcript of random
 * commands must have the hash that it had without those shortcuts. */
#include "apply/apply.h"
#include "base/hash.h"
#include "base/mem.h"
#include "command/budget.h"
#include "local/local.h"
#include "store/internal.h"
#include "types/loops.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define TRANSCRIPT_HASH UINT64_C(0x8ba55fc67bca90f7)
#define ROUNDS          20000u
#define WORDS_MAX       1024u
#define DENSE_BYTES     (HF_REGISTERS / 4 * 3)

static struct hf_prng prng;

static unsigned below(unsigned n)
{
    return (unsigned)hf_prng_below(&prng, n);
}

static void require(bool condition, const char *what)
{
    if (!condition) {
        fprintf(stderr, "%s\n", what);
        exit(1);
    }
}

static void fill(uint8_t *bytes, size_t n)
{
    for (size_t i = 0; i < n; i++)
        bytes[i] = (uint8_t)hf_prng_next(&prng);
}

/* ---- the loops ----------------------------------------------------------------------------------- */

static void check_bits(const struct hf_loops *loops)
{
    uint8_t a[700], b[700], c[700], to[700], common[700];
    size_t at = below(64), n = below(600);
    enum hf_bit_step step = (enum hf_bit_step)below(4);
    uint64_t n_bits = 0;

    fill(a, sizeof a);
    fill(b, sizeof b);
    fill(c, sizeof c);
    loops->combine(step, (uint8_t *)memcpy(to, a, sizeof a) + at, hf_slice(b + at, n));
    loops->note_common((uint8_t *)memcpy(common, c, sizeof c) + at, a + at, hf_slice(b + at, n));
    for (size_t i = 0; i < sizeof a; i++) {
        const int results[] = {a[i] & b[i], a[i] | b[i], a[i] ^ b[i], a[i] & ~b[i]};
        bool is_in = i - at < n;

        require(to[i] == (is_in ? results[step] : a[i]), "combine is wrong");
        require(common[i] == (is_in ? c[i] | (a[i] & b[i]) : c[i]), "note_common is wrong");
        n_bits += is_in ? (unsigned)__builtin_popcount(b[i]) : 0;
    }
    require(loops->count_bits(hf_slice(b + at, n)) == n_bits, "count_bits is wrong");
}

static unsigned register_at(const uint8_t *dense, size_t i)
{
    return hf_load_u16(dense + i * 6 / 8) >> i * 6 % 8 & 63;
}

static void check_registers(const struct hf_loops *loops)
{
    uint8_t dense[2 + DENSE_BYTES + 1], packed[DENSE_BYTES + 2], old[HF_REGISTERS], merged[HF_REGISTERS];

    fill(dense, sizeof dense);
    for (size_t i = 0; i < HF_REGISTERS; i++)
        merged[i] = old[i] = (uint8_t)below(64);
    loops->merge_dense(merged, dense + 2);
    loops->put_dense(packed, merged);
    for (size_t i = 0; i < HF_REGISTERS; i++) {
        unsigned value = register_at(dense + 2, i);

        require(merged[i] == (value > old[i] ? value : old[i]), "merge_dense is wrong");
        require(register_at(packed, i) == merged[i], "put_dense is wrong");
    }
}

/* Any bytes. The transcript below tests the meaning. */
static void check_runs(const struct hf_loops *loops)
{
    uint8_t bytes[200];
    struct hf_slice runs = hf_slice(bytes + 2, below(sizeof bytes - 4));

    fill(bytes, sizeof bytes);
    for (size_t i = 0, step = 1 + below(3); i < sizeof bytes; i += step)
        bytes[i] |= 0x83;
    require(loops->measure_runs(runs) == hf_loops_plain.measure_runs(runs), "measure_runs differs");
}

static void check_loops(const struct hf_loops *loops)
{
    for (unsigned i = 0; i < 1000; i++) {
        check_bits(loops);
        check_runs(loops);
    }
    for (unsigned i = 0; i < 10; i++)
        check_registers(loops);
}

/* ---- commands ------------------------------------------------------------------------------------ */

/* # is a digit from 0 to 3, N a number, I a signed one, M a member, B a bitmap, H a sparse HyperLogLog, L a library and
 * O an operation. The word after * is repeated. */
static const char *const commands[] = {
    "SET p# H",
    "PFADD p# N",
    "PFADD p# N",
    "PFADD p# N",
    "PFADD p# * N",
    "PFADD q# N",
    "PFADD q# N",
    "PFADD q# * N",
    "PFMERGE p# q# p#",
    "PFCOUNT p#",
    "PFCOUNT q#",
    "PFCOUNT p# q#",
    "_exec 0 3 PFADD p0 N 2 PFCOUNT p0 3 PFADD p1 N 2 PFCOUNT p1",
    "SWAPDB 0 1",
    "SET b# B",
    "SETBIT b# N 1",
    "SETRANGE b# 0 B",
    "BITOP O b# b# b#",
    "BITOP O b# b# b# b#",
    "BITOP NOT b# b#",
    "BITCOUNT b#",
    "BITCOUNT b# I I BIT",
    "_exec 0 4 BITCOUNT b# I I",
    "GETRANGE b# I I",
    "SADD s# * M",
    "SREM s# * M",
    "SINTER s# s#",
    "ZADD z# N M N M N M N M N M N M",
    "ZREM z# M M M",
    "ZRANK z# M",
    "ZCOUNT z# N N",
    "_exec 0 1 RANDOMKEY",
    "FUNCTION LOAD REPLACE L",
    "FCALL f 1 s# N",
    "FCALL_RO f 0",
};

static struct hf_store *store;
static struct hf_buf words[WORDS_MAX];
static uint32_t n_words;
static uint64_t transcript;

static void note(const void *bytes, size_t n)
{
    transcript = hf_hash64(bytes, n, transcript);
}

/* Sometimes with runs that could be joined, and sometimes damaged. Few values make equal neighbours likely. */
static void put_sparse(struct hf_buf *to)
{
    unsigned zeros_max = 2u << below(12), values = 1 + below(3), odds = below(3) == 0 ? 300 : UINT32_MAX;
    unsigned full = 2970 + below(40), last = 99;
    bool is_cut = below(10) == 0; /* the run of the last register lacks its second byte */

    hf_buf_put(to, "HYLL\1\0\0\0\1\0\0\0\0\0\0", 15);
    hf_buf_put_u8(to, below(8) == 0 ? 0 : 0x80);
    for (unsigned left = HF_REGISTERS - is_cut, n; left != 0; left -= n) {
        bool is_full = to->len > full && last != 0;
        unsigned value = is_full ? 0 : below(values + 1);

        n = (unsigned)hf_min_u64(left, is_full ? left : 1 + below(value != 0 ? 4 : zeros_max));
        if (value == last && !is_full && below(odds) != 0) {
            n = 0;
            continue;
        }
        last = value != 0 && n == 4 ? 99 : value;
        if (value == 0 && (n > 64 || below(odds) == 0))
            hf_buf_put_u8(to, (uint8_t)(0x40 | (n - 1) >> 8));
        hf_buf_put_u8(to, (uint8_t)(value != 0 ? 0x80 | (value - 1) << 2 | (n - 1) : n - 1));
    }
    if (is_cut)
        hf_buf_put_u8(to, 0x40);
    else if (below(20) == 0)
        hf_buf_put_u8(to, (uint8_t)below(256));
}

/* Long ones have chunks that end early, and chunks that are absent. */
static void put_bitmap(struct hf_buf *to)
{
    for (unsigned parts = below(6), size = 8u << below(15); parts != 0; parts--) {
        size_t n = 1 + below(size);

        fill(memset(hf_buf_append(to, n), 0, n), below(2) * n);
    }
}

static void add_word(struct hf_slice pattern)
{
    static const char *const operations[] = {"AND", "OR", "XOR", "DIFF", "DIFF1", "ANDOR", "ONE"};
    struct hf_buf *to = &words[n_words++];
    int letter = pattern.len == 1 ? pattern.ptr[0] : 0;
    unsigned number = below(2000000);

    to->len = 0;
    hf_buf_reserve(to, 1);
    if (letter == 'H')
        put_sparse(to);
    else if (letter == 'B')
        put_bitmap(to);
    else if (letter == 'O')
        hf_buf_printf(to, "%s", operations[below(7)]);
    else if (letter == 'M')
        hf_buf_printf(to, "%0*u", number % 1009 == 0 ? 7 + (int)(number % 3) : 8, number % 1000);
    else if (letter == 'N' || letter == 'I')
        hf_buf_printf(to, "%d", letter == 'N' ? (int)number : (int)number / 10 - 100000);
    else if (letter == 'L')
        hf_buf_printf(to,
                      "#!lua name=a\nredis.register_function{function_name='f', flags={'no-writes'}, "
                      "callback=function(k, a) return {%u, k, a} end}",
                      below(4));
    for (size_t i = 0, is_text = !letter || !strchr("HBOMNIL", letter); is_text && i < pattern.len; i++)
        hf_buf_put_u8(to, pattern.ptr[i] == '#' ? (uint8_t)('0' + below(4)) : pattern.ptr[i]);
}

static void add_words(const char *pattern)
{
    while (*pattern != 0 && *pattern != '*') {
        size_t n = strcspn(pattern, " ");

        add_word(hf_slice(pattern, n));
        pattern += n + (pattern[n] != 0);
    }
    for (unsigned n = *pattern != 0 ? 1 + below(1u << below(8)) : 0; n != 0; n--)
        add_words(pattern + 2);
}

static void apply(struct hf_plan *plan)
{
    struct hf_entry_writer writer = {0};
    struct hf_apply_result result = {0};
    struct hf_log_entry *e;
    char why[512];

    hf_entry_begin(&writer);
    (void)hf_entry_move(&writer, plan->op, &plan->payload);
    e = hf_entry_finish(&writer, 1, 1000, hf_prng_next(&prng));
    e->term = 1;
    e->index = hf_store_meta(store)->applied_index + 1;
    require(hf_apply_entry(store, e, &result, why, sizeof why) == 0, why);
    note(result.replies.buf.data, result.replies.buf.len);
    note(hf_store_meta(store)->digest, sizeof hf_store_meta(store)->digest);
    hf_log_entry_unref(e);
    hf_entry_writer_free(&writer);
    hf_apply_result_free(&result);
}

static void run(const char *pattern)
{
    struct hf_slice slices[WORDS_MAX];
    struct hf_args args = {slices, 0};
    const struct hf_command *row;
    struct hf_plan plan = {0};
    struct hf_reply reply = {0};

    n_words = 0;
    for (add_words(pattern); args.n < n_words; args.n++)
        slices[args.n] = hf_buf_slice(&words[args.n]);
    row = hf_command_resolve_internal(&args);
    row = row ? row : hf_command_resolve(&args, &reply);
    require(row != NULL, pattern);
    if (row->flags & HF_CMD_WRITE) {
        require(hf_command_plan(row, &plan, &args) == 0, pattern);
        apply(&plan);
    } else {
        row->read(&(struct hf_read_ctx){.store = store}, &args, &reply);
        note(reply.buf.data, reply.buf.len);
    }
    note(&store->work.steps, sizeof store->work.steps);
    hf_plan_free(&plan);
    hf_reply_free(&reply);
}

static void set(const char *setting, unsigned value)
{
    char pattern[80];

    snprintf(pattern, sizeof pattern, "_setting %s %u", setting, value);
    run(pattern);
}

static void run_commands(const char *path)
{
    char why[512];

    require(hf_store_open(&(struct hf_store_config){.path = path, .memory_max = 64u << 20}, NULL, &store, why,
                          sizeof why) == 0,
            why);
    run("_level 8");
    for (unsigned i = 0; i < ROUNDS; i++) {
        if (i % 50 == 0) {
            set(HF_SETTING_BUDGET, below(4) == 0 ? 65536u << below(5) : 1u << 30);
            set(HF_SETTING_STEPS, below(4) == 0 ? 2048u << below(6) : 1u << 30);
        }
        if (i % 5000 == 0)
            run("FLUSHALL");
        if (i % 1500 == 0)
            require(hf_store_commit(store) == 0, "the commit has failed");
        run(commands[below(sizeof commands / sizeof commands[0])]);
    }
    set(HF_SETTING_STEPS, 1u << 30);
    for (unsigned i = 0; i < ROUNDS; i++) /* few elements fall on the edge of a run */
        run(i % 8 == 0 ? "SET p0 H" : "PFADD p0 N");
    hf_store_close(store);
}

int main(void)
{
    char dir[] = "/tmp/holdfast-fast-paths-XXXXXX", path[64];

    hf_prng_seed(&prng, 1);
    check_loops(&hf_loops_plain);
    check_loops(hf_loops());
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2"))
        check_loops(&hf_loops_avx2);
#endif
    require(mkdtemp(dir) != NULL, "cannot create a directory");
    snprintf(path, sizeof path, "%s/state.db", dir);
    hf_commands_init();
    hf_prng_seed(&prng, 2);
    run_commands(path);
    for (const char *const *end = (const char *const[]){"", "-synced", NULL}; *end; end++) {
        snprintf(path, sizeof path, "%s/state.db%s", dir, *end);
        (void)unlink(path);
    }
    (void)rmdir(dir);
    printf("the transcript has the hash %016" PRIx64 "\n", transcript);
    require(transcript == TRANSCRIPT_HASH, "a reply, the state or a count of steps has changed");
    return 0;
}
