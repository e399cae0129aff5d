/* test_hash.c: hashes: log encoding, limits, and cases with many fields, whose order depends on the store.
 * Client-visible behaviour is in tests/golden/command/hash.txt. */
#include "suites.h"

#include "command/args.h"
#include "command/ops.h"
#include "payload.h"
#include "types/collection.h"

#include "base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

START_TEST(test_payloads_in_the_log)
{
    struct harness h;

    harness_open(&h);
    expect_payload(&h, "hset h a 1 bc 23", HF_OP_HSET,
                   "01000000 68 02000000 01000000 61 01000000 31 02000000 6263 02000000 3233");
    expect_payload(&h, "hmset h a 1", HF_OP_HMSET, "01000000 68 01000000 01000000 61 01000000 31");
    expect_payload(&h, "hsetnx h a 1", HF_OP_HSETNX, "01000000 68 01000000 61 01000000 31");
    expect_payload(&h, "hdel h z y", HF_OP_HDEL, "01000000 68 02000000 01000000 7a 01000000 79");
    expect_payload(&h, "hincrby h n -2", HF_OP_HINCRBY, "01000000 68 01000000 6e feffffffffffffff");
    expect_payload(&h, "hincrbyfloat h n 1.50", HF_OP_HINCRBYFLOAT, "01000000 68 01000000 6e 03000000 312e35");
    expect_payload(&h, "hexpire h 2 fields 1 a", HF_OP_HEXPIRE, "00 01000000 68 d007000000000000 01000000 01000000 61");
    expect_payload(&h, "hpexpire h 2 gt fields 1 a", HF_OP_HPEXPIRE,
                   "04 01000000 68 0200000000000000 01000000 01000000 61");
    expect_payload(&h, "hexpireat h 1 nx fields 1 z", HF_OP_HEXPIREAT,
                   "11 01000000 68 e803000000000000 01000000 01000000 7a");
    expect_payload(&h, "hpexpireat h 1 fields 1 z", HF_OP_HPEXPIREAT,
                   "10 01000000 68 0100000000000000 01000000 01000000 7a");
    expect_payload(&h, "hpersist h fields 1 a", HF_OP_HPERSIST, "01000000 68 01000000 01000000 61");
    expect_payload(&h, "hgetex h fields 1 a", HF_OP_HGETEX, "00 01000000 68 0000000000000000 01000000 01000000 61");
    expect_payload(&h, "hgetex h persist fields 1 a", HF_OP_HGETEX,
                   "03 01000000 68 0000000000000000 01000000 01000000 61");
    expect_payload(&h, "hgetdel h fields 1 a", HF_OP_HGETDEL, "01000000 68 01000000 01000000 61");
    expect_payload(&h, "hsetex h fnx px 5 fields 1 a 1", HF_OP_HSETEX,
                   "01 01 01000000 68 0500000000000000 01000000 01000000 61 01000000 31");
    expect_payload(&h, "hsetex h fxx keepttl fields 1 a 1", HF_OP_HSETEX,
                   "02 00 01000000 68 0000000000000000 01000000 01000000 61 01000000 31");
    expect_payload(&h, "hsetex h fields 1 a 1", HF_OP_HSETEX,
                   "00 03 01000000 68 0000000000000000 01000000 01000000 61 01000000 31");
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

START_TEST(test_damaged_payloads_are_noticed)
{
    static const char *const lines[] = {
        "hset h a 1 b 2",
        "hmset h a 1 b 2",
        "hsetnx h c 1",
        "hdel h a b",
        "hincrby h n 2",
        "hincrbyfloat h n 2",
        "hexpire h 1 fields 2 a b",
        "hpersist h fields 2 a b",
        "hgetex h ex 5 fields 2 a b",
        "hgetdel h fields 2 a b",
        "hsetex h ex 5 fields 2 a 1 b 2",
    };

    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        struct harness h;
        struct hf_buf text = {0};

        harness_open(&h);
        expect(&h, "hset h a 1 b 2 n 3", "(integer) 3");
        harness_run_line(&h, lines[i], &text);
        hf_buf_free(&text);
        check_damaged_payloads(&h, i % 3 == 0);
        harness_close(&h);
    }
}
END_TEST

/* A command of many words, and its reply. */
static struct hf_slice run_words(struct harness *h, struct hf_slice *words, uint32_t n)
{
    return harness_run(h, &(struct hf_args){words, n});
}

enum { N_FIELDS = 1000 };

static void fill(struct harness *h)
{
    for (int i = 0; i < N_FIELDS; i++) {
        char line[64];

        snprintf(line, sizeof(line), "hset h f%d %d", i, i);
        expect(h, line, "(integer) 1");
    }
}

/* Reads a field's name, f0 to f999, and counts it. */
static void count_field(struct hf_reader *in, uint32_t seen[N_FIELDS])
{
    char text[8] = {0};
    struct hf_slice name;

    ck_assert_uint_eq(hf_read_u8(in), HF_REPLY_BULK);
    name = hf_read_slice(in);
    ck_assert(name.len > 1 && name.len < sizeof(text) && name.ptr[0] == 'f');
    memcpy(text, name.ptr + 1, name.len - 1);
    ck_assert_int_lt(atoi(text), N_FIELDS);
    seen[atoi(text)]++;
}

START_TEST(test_a_walk_sees_each_field)
{
    static uint32_t seen[N_FIELDS];
    struct harness h;
    char cursor[24] = "0";
    uint32_t n_calls = 0;

    memset(seen, 0, sizeof(seen));
    harness_open(&h);
    fill(&h);
    do {
        struct hf_slice words[] = {hf_slice_str("hscan"), hf_slice_str("h"), hf_slice_str(cursor),
                                   hf_slice_str("novalues")};
        struct hf_reader in = hf_reader(run_words(&h, words, 4));
        struct hf_slice next;
        uint32_t n;

        ck_assert_uint_eq(hf_read_u8(&in), HF_REPLY_ARRAY);
        ck_assert_uint_eq(hf_read_u32(&in), 2);
        ck_assert_uint_eq(hf_read_u8(&in), HF_REPLY_BULK);
        next = hf_read_slice(&in);
        ck_assert_uint_eq(hf_read_u8(&in), HF_REPLY_ARRAY);
        n = hf_read_u32(&in);
        ck_assert_uint_lt(n, 100);
        for (uint32_t i = 0; i < n; i++)
            count_field(&in, seen);
        snprintf(cursor, sizeof(cursor), "%.*s", (int)next.len, (const char *)next.ptr);
        n_calls++;
    } while (strcmp(cursor, "0") != 0);
    for (int i = 0; i < N_FIELDS; i++)
        ck_assert_uint_eq(seen[i], 1);
    ck_assert_uint_gt(n_calls, 50);
    harness_close(&h);
}
END_TEST

/* An entry removes a few of the fields that have expired; until the last one is gone the key is there, without any. */
START_TEST(test_many_fields_expire_together)
{
    struct harness h;

    harness_open(&h);
    for (int i = 0; i < 200; i++) {
        char line[64];

        snprintf(line, sizeof(line), "hsetex h px 10 fields 1 f%d v", i);
        expect(&h, line, "(integer) 1");
    }
    expect(&h, "expire h 100", "(integer) 1");
    h.clock_ms += 10;
    harness_tick(&h);
    expect(&h, "exists h", "(integer) 1");
    expect(&h, "hgetall h", "(empty hash)");
    expect(&h, "hrandfield h", "(nil)");
    expect(&h, "hrandfield h -3", "(empty array)");
    expect(&h, "hget h f1", "(nil)");
    expect(&h, "set other v", "OK");
    expect(&h, "copy h other replace", "(integer) 0");
    expect(&h, "get other", "\"v\"");
    expect(&h, "rename h moved", "OK");
    expect(&h, "hset moved f1 new", "(integer) 1");
    expect(&h, "hgetall moved", "1# \"f1\" => \"new\"");
    for (int i = 0; i < 10; i++)
        harness_tick(&h);
    expect(&h, "hlen moved", "(integer) 1");
    expect(&h, "ttl moved", "(integer) 100");
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

/* Keys of a lease go with it, whatever they hold. */
START_TEST(test_a_hash_lives_as_long_as_its_lease)
{
    struct harness h;

    harness_open(&h);
    expect(&h, "hf.lease grant 1000", "(integer) 131072");
    expect(&h, "hset h a 1 b 2", "(integer) 2");
    expect(&h, "hf.lease attach 131072 h", "(integer) 1");
    expect(&h, "copy h copied", "(integer) 1");
    expect(&h, "rename h moved", "OK");
    expect(&h, "hset moved c 3", "(integer) 1");
    expect(&h, "pttl moved", "(integer) 1000");
    expect(&h, "pttl copied", "(integer) 1000");
    expect(&h, "hlen copied", "(integer) 2");
    h.clock_ms += 1000;
    harness_tick(&h);
    expect(&h, "exists moved copied", "(integer) 0");
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

/* Each field at most once with a positive count, and in the long run as often as any other. */
START_TEST(test_random_fields_are_fair)
{
    enum { ROUNDS = 400, COUNT = 250 }; /* each field 100 times on average */
    static uint32_t total[N_FIELDS];
    static const char *const counts[] = {"250", "-250"};
    struct harness h;

    harness_open(&h);
    fill(&h);
    for (int kind = 0; kind < 2; kind++) {
        double chi = 0;

        memset(total, 0, sizeof(total));
        for (uint64_t round = 0; round < ROUNDS; round++) {
            static uint32_t seen[N_FIELDS];
            struct hf_slice words[] = {hf_slice_str("hrandfield"), hf_slice_str("h"), hf_slice_str(counts[kind])};
            struct hf_reader in;

            h.seed = round;
            in = hf_reader(run_words(&h, words, 3));
            memset(seen, 0, sizeof(seen));
            ck_assert_uint_eq(hf_read_u8(&in), HF_REPLY_ARRAY);
            ck_assert_uint_eq(hf_read_u32(&in), COUNT);
            for (uint32_t i = 0; i < COUNT; i++)
                count_field(&in, seen);
            for (int i = 0; i < N_FIELDS; i++) {
                ck_assert(kind == 1 || seen[i] <= 1);
                total[i] += seen[i];
            }
        }
        /* Of 999 degrees of freedom: 999 is expected (749 without repetition), 1200 is beyond all chance. */
        for (int i = 0; i < N_FIELDS; i++)
            chi += ((double)total[i] - 100) * ((double)total[i] - 100) / 100;
        ck_assert_double_gt(chi, 600);
        ck_assert_double_lt(chi, 1200);
    }
    harness_close(&h);
}
END_TEST

START_TEST(test_a_command_has_so_many_fields)
{
    uint32_t n = 2 + 2 * (HF_ITEMS_MAX + 1);
    struct hf_slice *words = hf_malloc(n * sizeof(*words));
    struct harness h;
    struct hf_buf text = {0};

    harness_open(&h);
    for (uint32_t i = 0; i < n; i++)
        words[i] = hf_slice_str("a");
    words[0] = hf_slice_str("hset");
    render_reply(&text, run_words(&h, words, n));
    hf_buf_put_u8(&text, 0);
    ck_assert_str_eq((char *)text.data, "(error) ERR one command can name 131072 elements at most\n");
    text.len = 0;
    render_reply(&text, run_words(&h, words, n - 2));
    hf_buf_put_u8(&text, 0);
    ck_assert_str_eq((char *)text.data, "(integer) 1\n");
    hf_buf_free(&text);
    hf_free(words);
    harness_close(&h);
}
END_TEST

/* Nothing is deleted whose value could not be answered. */
START_TEST(test_values_returned_together_are_so_long)
{
    size_t len = HF_REPLY_BYTES_MAX / 2 + 1;
    struct hf_slice value = hf_slice(hf_calloc(1, len), len);
    struct hf_slice set[] = {
        hf_slice_str("hset"), hf_slice_str("h"), hf_slice_str("a"), value, hf_slice_str("b"), value};
    struct harness h;

    harness_open(&h);
    (void)run_words(&h, set, 6);
    expect(&h, "hgetdel h fields 2 a b",
           "(error) ERR nothing was done: the values are longer than 67108864 bytes together");
    expect(&h, "hgetex h persist fields 2 a b",
           "(error) ERR nothing was done: the values are longer than 67108864 bytes together");
    expect(&h, "hlen h", "(integer) 2");
    expect(&h, "hdel h b", "(integer) 1");
    ck_assert_uint_gt(run_words(&h,
                                (struct hf_slice[]){hf_slice_str("hgetdel"), hf_slice_str("h"), hf_slice_str("fields"),
                                                    hf_slice_str("1"), hf_slice_str("a")},
                                5)
                          .len,
                      len);
    hf_free((void *)(uintptr_t)value.ptr);
    harness_close(&h);
}
END_TEST

Suite *suite_hash(void)
{
    Suite *s = suite_create("hash");
    TCase *tc = tcase_create("hash");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_payloads_in_the_log);
    tcase_add_test(tc, test_damaged_payloads_are_noticed);
    tcase_add_test(tc, test_a_walk_sees_each_field);
    tcase_add_test(tc, test_many_fields_expire_together);
    tcase_add_test(tc, test_a_hash_lives_as_long_as_its_lease);
    tcase_add_test(tc, test_random_fields_are_fair);
    tcase_add_test(tc, test_a_command_has_so_many_fields);
    tcase_add_test(tc, test_values_returned_together_are_so_long);
    suite_add_tcase(s, tc);
    return s;
}
