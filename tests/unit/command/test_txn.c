/* test_txn.c: transactions: payload encoding, strict counts, boundary cases of limits, and the replay of random
 * transactions. Their semantics are in tests/golden/command/transaction.txt. */
#include "local/local.h"
#include "suites.h"

#include "base/mem.h"
#include "base/util.h"
#include "command/ops.h"
#include "harness.h"

#include <stdio.h>

/* ---- payloads ------------------------------------------------------------------------------------ */

static const struct {
    const char *words;
    const char *payload; /* hex; spaces for the reader */
} payloads[] = {
    {"_exec 0", "00000000 00000000"},
    {"_exec 1 k 258 3 SET a bc",
     "01000000 01000000 6b 0201000000000000 01000000 0100 0d000000 0000 01000000 61 02000000 6263"},
    /* a read travels as its words, a refused command as its refusal */
    {"_exec 0 2 GET a 2 INCR a",
     "00000000 02000000 2000 10000000 02000000 03000000 474554 01000000 61 0c00 0d000000 01000000 61 0100000000000000"},
    {"_exec 0 3 INCRBY a x", "00000000 01000000 2100 34000000 30000000 02 2b000000 "
                             "4552522076616c7565206973206e6f7420616e20696e7465676572206f72206f7574206f662072616e6765"},
    {"HF.TXN THEN 0", "00000000 00000000 00000000"},
    {"HF.TXN IF 5 VERSION k != 7 VALUE k < x EXISTS k ABSENT k LOCK k 9 THEN 1 2 DEL a ELSE 1 2 GET a",
     "05000000 01 21 01000000 6b 0700000000000000 02 3c 01000000 6b 01000000 78 03 01000000 6b 04 01000000 6b 05 "
     "01000000 "
     "6b 0900000000000000 01000000 1100 09000000 01000000 01000000 61 01000000 2000 10000000 02000000 03000000 474554 "
     "01000000 61"},
    {"HF.TXN THEN 1 3 HF.TXN THEN 0", "00000000 01000000 2300 0c000000 00000000 00000000 00000000 00000000"},
};

/* The formats are in logs on disk for ever. */
START_TEST(test_payload_bytes_never_change)
{
    struct harness_words w = {0};
    struct hf_plan plan = {0};
    struct hf_buf hex = {0};
    const struct hf_command *cmd;
    const char *p = payloads[_i].payload;

    hf_commands_init();
    harness_split(&w, payloads[_i].words);
    cmd = w.at[0].ptr[0] == '_' ? hf_command_internal(w.at[0]) : hf_command_find(w.at[0]);
    ck_assert_int_eq(hf_command_plan(cmd, &plan, &(struct hf_args){w.at, w.n}), 0);
    for (size_t i = 0; i < plan.payload.len; i++) {
        for (; *p == ' '; p++)
            hf_buf_put_u8(&hex, ' ');
        p += p[0] != '\0' && p[1] != '\0' ? 2 : 0;
        hf_buf_printf(&hex, "%02x", plan.payload.data[i]);
    }
    hf_buf_put_u8(&hex, 0);
    ck_assert_str_eq((char *)hex.data, payloads[_i].payload);
    hf_buf_free(&hex);
    hf_plan_free(&plan);
    harness_clear(&w);
}
END_TEST

/* ---- counts -------------------------------------------------------------------------------------- */

/* Every one is refused as a whole. */
START_TEST(test_words_of_exec_are_counted_strictly)
{
    static const char *const lines[] = {
        "_exec x",
        "_exec -1",
        "_exec 65536",
        "_exec 1",
        "_exec 1 k",
        "_exec 1 k x",
        "_exec 1 k -1",
        "_exec 1 k 9223372036854775808",
        "_exec 2 k 1",
        "_exec 0 0",
        "_exec 0 1",
        "_exec 0 2 GET",
        "_exec 0 x GET k",
        "_exec 0 -1 GET k",
        "_exec 0 4294967298 GET k",
        "_exec 0 3 SET k v 1",
        "_exec 0 3 SET k v 2 INCR",
        "_exec 0 3 SET k v 1 NOSUCH",
        "_exec 0 3 SET k v 1 GET",
        "_exec 0 3 SET k v 1 INFO",
        "_exec 0 3 SET k v 1 PING",
        "_exec 0 3 SET k v 1 MULTI",
        "_exec 0 3 SET k v 3 HF.WAIT 1 1",
        "_exec 0 3 SET k v 2 _exec 0",
        "_exec 0 3 SET k v 3 _setting a b",
        "_exec 0 3 SET k v 6 HF.ONCE 1 1 SET k v",
        "_exec 0 3 SET k v 2 HF.SESSION OPEN",
    };
    struct harness h;
    struct hf_buf text = {0};

    harness_open(&h);
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        size_t n_log = h.n_log;

        harness_run_line(&h, lines[i], &text);
        ck_assert_msg(strncmp((char *)text.data, "(error) ERR ", 12) == 0, "%s: %s", lines[i], (char *)text.data);
        ck_assert_uint_eq(h.n_log, n_log);
    }
    expect(&h, "EXISTS k", "(integer) 0");
    hf_buf_free(&text);
    harness_close(&h);
}
END_TEST

/* "prefix" and then n times "words". */
static int plan_many(struct harness *h, const char *prefix, uint32_t n, const char *words, const char *end)
{
    struct harness_words w = {0};
    const struct hf_command *cmd;
    int rc;

    harness_split(&w, prefix);
    for (uint32_t i = 0; i < n; i++)
        harness_split(&w, words);
    harness_split(&w, end);
    cmd = w.at[0].ptr[0] == '_' ? hf_command_internal(w.at[0]) : hf_command_find(w.at[0]);
    rc = hf_command_plan(cmd, &h->plan, &(struct hf_args){w.at, w.n});
    harness_clear(&w);
    return rc;
}

START_TEST(test_limits_at_their_edge)
{
    struct harness h;

    harness_open(&h);
    ck_assert_int_eq(plan_many(&h, "_exec 0", 65535, "2 INCR n", ""), 0);
    ck_assert_int_ne(plan_many(&h, "_exec 0", 65536, "2 INCR n", ""), 0);
    ck_assert_int_eq(plan_many(&h, "_exec 65535", 65535, "k 0", "2 INCR n"), 0);
    ck_assert_int_ne(plan_many(&h, "_exec 65536", 65536, "k 0", "2 INCR n"), 0);
    ck_assert_int_eq(plan_many(&h, "HF.TXN THEN 65535", 65535, "2 INCR n", ""), 0);
    ck_assert_int_ne(plan_many(&h, "HF.TXN THEN 65536", 65536, "2 INCR n", ""), 0);
    ck_assert_int_eq(plan_many(&h, "HF.TXN THEN 65534", 65534, "2 INCR n", "ELSE 1 2 INCR n"), 0);
    ck_assert_int_ne(plan_many(&h, "HF.TXN THEN 65534", 65534, "2 INCR n", "ELSE 2 2 INCR n 2 INCR n"), 0);
    ck_assert_int_eq(plan_many(&h, "HF.TXN IF 65535", 65535, "ABSENT n", "THEN 0"), 0);
    ck_assert_int_ne(plan_many(&h, "HF.TXN IF 65536", 65536, "ABSENT n", "THEN 0"), 0);
    harness_close(&h);
}
END_TEST

static uint32_t run_many(struct harness *h, const char *prefix, uint32_t n, const char *words)
{
    struct harness_words w = {0};
    struct hf_slice reply;

    harness_split(&w, prefix);
    for (uint32_t i = 0; i < n; i++)
        harness_split(&w, words);
    reply = harness_run(h, &(struct hf_args){w.at, w.n});
    ck_assert_uint_eq(hf_reply_first_tag(reply), HF_REPLY_ARRAY);
    harness_clear(&w);
    return (uint32_t)reply.len;
}

START_TEST(test_largest_transaction_runs)
{
    struct harness h;

    harness_open(&h);
    ck_assert_uint_eq(run_many(&h, "_exec 1 n 0", 65535, "2 INCR n"), 5 + 65535 * 9);
    expect(&h, "GET n", "\"65535\"");
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

/* One command with many large values: it is not told, the others are; kept by HF.ONCE like that on every node. */
START_TEST(test_reply_of_one_read_has_a_limit)
{
    static const char *const reads[] = {"102 MGET", "2 KEYS *"};
    const size_t mib = 1u << 20;
    struct harness h;
    uint8_t *big = hf_malloc(mib);
    struct harness_words w = {0};
    struct hf_slice reply;

    memset(big, 'x', mib);
    harness_open(&h);
    for (unsigned i = 0; i < 70; i++) {
        struct hf_slice set[] = {hf_slice_str("SET"), hf_slice(big, mib), hf_slice(big, mib)};

        hf_store_u32(big, i);
        (void)harness_run(&h, &(struct hf_args){set, 3});
    }
    hf_store_u32(big, 7);
    for (size_t i = 0; i < sizeof(reads) / sizeof(reads[0]); i++) {
        harness_split(&w, "HF.TXN THEN 3 2 INCR n");
        harness_split(&w, reads[i]);
        for (int k = 0; i == 0 && k < 101; k++)
            harness_push(&w, hf_slice(big, mib));
        harness_split(&w, "2 INCR n");
        reply = harness_run(&h, &(struct hf_args){w.at, w.n});
        ck_assert_uint_eq(hf_reply_first_tag(reply), HF_REPLY_ARRAY);
        ck_assert_uint_lt(reply.len, 200);
        harness_clear(&w);
    }
    expect(&h, "GET n", "\"4\"");
    harness_check_replay(&h);
    hf_free(big);
    harness_close(&h);
}
END_TEST

/* Values of 1 MiB: 64 of them are told, and the one that goes over the limit; the others are carried out. */
START_TEST(test_replies_of_a_transaction_have_a_limit)
{
    static const char *const texts[] = {
        "ERR reply left out: those of this transaction are longer than 67108864 bytes together",
        "UNKNOWN reply left out: the command may have been executed, but the replies of this transaction are longer "
        "than 67108864 bytes together",
    };
    const size_t mib = 1u << 20;
    struct harness h;
    struct hf_reader in;
    uint32_t n_told = 0, n_left_out = 0;
    uint8_t *value = hf_malloc(mib);
    struct hf_slice set[] = {hf_slice_str("SET"), hf_slice_str("big"), hf_slice(value, mib)};
    struct harness_words w = {0};

    memset(value, 'x', mib);
    harness_open(&h);
    expect(&h, _i == 0 ? "_level 4" : "_level 5", _i == 0 ? "(integer) 4" : "(integer) 5");
    (void)harness_run(&h, &(struct hf_args){set, 3});
    harness_split(&w, "_exec 0");
    for (int i = 0; i < 70; i++)
        harness_split(&w, "2 GET big");
    harness_split(&w, "2 INCR n 4 SET big small GET");
    in = hf_reader(harness_run(&h, &(struct hf_args){w.at, w.n}));
    ck_assert_uint_eq(hf_read_u8(&in), HF_REPLY_ARRAY);
    ck_assert_uint_eq(hf_read_u32(&in), 72);
    while (hf_reader_left(&in) > 0) {
        uint8_t tag = hf_read_u8(&in);
        struct hf_slice s = hf_read_slice(&in);

        if (tag == HF_REPLY_BULK) {
            ck_assert_uint_eq(s.len, mib);
            ck_assert_uint_eq(n_left_out, 0);
            n_told++;
        } else {
            ck_assert_uint_eq(tag, HF_REPLY_ERROR);
            ck_assert(hf_slice_eq(s, hf_slice_str(texts[_i])));
            n_left_out++;
        }
    }
    ck_assert(hf_reader_done(&in));
    ck_assert_uint_eq(n_told, 64);
    ck_assert_uint_eq(n_left_out, 8);
    expect(&h, "GET n", "\"1\"");
    expect(&h, "GET big", "\"small\"");
    harness_check_replay(&h);
    harness_clear(&w);
    hf_free(value);
    harness_close(&h);
}
END_TEST

/* ---- what may stand in one ----------------------------------------------------------------------- */

START_TEST(test_what_multi_may_queue)
{
    static const char *const no[] = {
        "multi",   "exec",        "watch",    "hf.read",  "hf.wait",    "info",       "lastsave", "hello",
        "reset",   "quit",        "shutdown", "hf.token", "config|get", "config|set", "hf.once",  "hf.session|open",
        "discard", "debug|digest"};
    static const char *const yes[] = {"get",       "set",      "flushall", "ping",    "time",      "client|id",
                                      "keys",      "scan",     "hf.cas",   "hf.lock", "hf.fenced", "hf.txn",
                                      "randomkey", "readonly", "dbsize",   "echo",    "command",   "hf.consistency"};
    size_t n_no = 0, n_yes = 0;

    hf_commands_init();
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        const struct hf_command *row = hf_command_at(id);
        struct hf_args none = {0};
        struct hf_reply err = {0};
        bool may = hf_command_may_queue(row, &none, &err);

        ck_assert_msg(may == (err.buf.len == 0), "%s", row->name);
        for (size_t i = 0; i < sizeof(no) / sizeof(no[0]); i++) {
            if (strcmp(no[i], row->name) == 0) {
                ck_assert_msg(!may, "%s", row->name);
                n_no++;
            }
        }
        for (size_t i = 0; i < sizeof(yes) / sizeof(yes[0]); i++) {
            if (strcmp(yes[i], row->name) == 0) {
                ck_assert_msg(may, "%s", row->name);
                n_yes++;
            }
        }
        hf_reply_free(&err);
    }
    ck_assert_uint_eq(n_no, sizeof(no) / sizeof(no[0]));
    ck_assert_uint_eq(n_yes, sizeof(yes) / sizeof(yes[0]));
}
END_TEST

static bool may_grow(const char *line)
{
    struct harness_words w = {0};
    const struct hf_command *cmd;
    bool may;

    harness_split(&w, line);
    cmd = w.at[0].ptr[0] == '_' ? hf_command_internal(w.at[0]) : hf_command_find(w.at[0]);
    may = hf_command_may_grow(cmd, &(struct hf_args){w.at, w.n});
    harness_clear(&w);
    return may;
}

START_TEST(test_a_transaction_grows_the_state_when_a_command_in_it_does)
{
    static const char *const no[] = {
        "DEL k",
        "_exec 0",
        "_exec 1 SET 5 2 GET k",
        "_exec 0 2 DEL k 2 GET SET",
        "_exec 0 5 HF.TXN THEN 1 2 DEL", /* wrong ones are refused anyway */
        "_exec 0 6 HF.TXN THEN 1 2 DEL k",
        "_exec 1 k 5 3 HF.UNLOCK l 7",
        "_exec x 3 SET k v",
        "_exec 9 3 SET k v",
        "_exec 0 5 HF.FENCED l 7 DEL k",
        "HF.TXN IF 1 VALUE SET = SET THEN 1 2 DEL k ELSE 1 2 GET k",
        "HF.TXN IF 1 NOSUCH k THEN 1 3 SET k v",
        "HF.FENCED l 7 HF.TXN THEN 1 2 DEL k",
        "HF.ONCE 1 1 HF.FENCED l 7 DEL k",
        "HF.TXN THEN 1 1 NOSUCH",
    };
    static const char *const yes[] = {
        "SET k v",
        "_exec 0 3 SET k v",
        "_exec 1 k 5 2 DEL k 3 APPEND k v",
        "_exec 0 7 HF.TXN THEN 1 3 SET k v",
        "HF.TXN THEN 1 3 SET k v",
        "HF.TXN IF 1 EXISTS THEN THEN 1 2 DEL k ELSE 2 2 GET k 2 INCR k",
        "_exec 0 6 HF.FENCED l 7 SET k v",
        "HF.ONCE 1 1 ACK 1 HF.FENCED l 7 HF.TXN THEN 0 ELSE 1 3 SET k v",
    };

    hf_commands_init();
    for (size_t i = 0; i < sizeof(no) / sizeof(no[0]); i++)
        ck_assert_msg(!may_grow(no[i]), "%s", no[i]);
    for (size_t i = 0; i < sizeof(yes) / sizeof(yes[0]); i++)
        ck_assert_msg(may_grow(yes[i]), "%s", yes[i]);
}
END_TEST

/* ---- versions ------------------------------------------------------------------------------------ */

/* Versions that WATCH gets are those that EXEC compares with, whatever the type of the key. */
START_TEST(test_versions_are_told_as_exec_judges_them)
{
    struct harness h;
    struct hf_buf text = {0};
    char line[128];
    unsigned long long a, l;

    harness_open(&h);
    expect(&h, "SET a 1", "OK");
    harness_run_line(&h, "HF.LOCK l 5000", &text);
    ck_assert_int_eq(sscanf((char *)text.data, "(integer) %llu", &l), 1);
    harness_run_line(&h, "_versions a l none a", &text);
    ck_assert_int_eq(sscanf((char *)text.data, "1) (integer) %llu", &a), 1);
    snprintf(line, sizeof(line), "1) (integer) %llu\n2) (integer) %llu\n3) (integer) 0\n4) (integer) %llu", a, l, a);
    ck_assert_str_eq((char *)text.data, line);
    snprintf(line, sizeof(line), "_exec 3 a %llu l %llu none 0 2 GET a", a, l);
    expect(&h, line, "1) \"1\"");
    snprintf(line, sizeof(line), "HF.UNLOCK l %llu", l);
    expect(&h, line, "(integer) 1");
    snprintf(line, sizeof(line), "_exec 2 a %llu l %llu 2 GET a", a, l);
    expect(&h, line, "(nil)");
    snprintf(line, sizeof(line), "_exec 2 a %llu l 0 2 GET a", a);
    expect(&h, line, "1) \"1\"");
    snprintf(line, sizeof(line), "_exec 1 a %llu 2 GET a", a + 1);
    expect(&h, line, "(nil)");
    expect(&h, "_exec 1 a 0 2 GET a", "(nil)");
    hf_buf_free(&text);
    harness_close(&h);
}
END_TEST

START_TEST(test_lock_condition_holds_under_its_token_only)
{
    struct harness h;
    struct hf_buf text = {0};
    char line[128], held[64], other[64];
    unsigned long long token;

    harness_open(&h);
    harness_run_line(&h, "HF.LOCK l 100 OWNER me", &text);
    ck_assert_int_eq(sscanf((char *)text.data, "(integer) %llu", &token), 1);
    snprintf(line, sizeof(line), "HF.TXN IF 1 LOCK l %llu THEN 1 2 INCR n", token);
    harness_run_line(&h, line, &text);
    ck_assert_int_eq(strncmp((char *)text.data, "1) (integer) 1\n2) 1) (integer) 1\n", 33), 0);
    /* extended: the same token */
    h.clock_ms += 60;
    snprintf(held, sizeof(held), "(integer) %llu", token);
    expect(&h, "HF.LOCK l 100 OWNER me", held);
    h.clock_ms += 60;
    harness_run_line(&h, line, &text);
    ck_assert_int_eq(strncmp((char *)text.data, "1) (integer) 1\n2) 1) (integer) 2\n", 33), 0);
    snprintf(other, sizeof(other), "HF.TXN IF 1 LOCK l %llu THEN 1 2 INCR n", token + 1);
    harness_run_line(&h, other, &text);
    ck_assert_int_eq(strncmp((char *)text.data, "1) (integer) 0\n", 15), 0);
    /* a lock has no value to compare with */
    harness_run_line(&h, "HF.TXN IF 1 VALUE l = me THEN 1 2 INCR n", &text);
    ck_assert_int_eq(strncmp((char *)text.data, "1) (integer) 0\n", 15), 0);
    harness_run_line(&h, "HF.TXN IF 1 EXISTS l THEN 0", &text);
    ck_assert_int_eq(strncmp((char *)text.data, "1) (integer) 1\n", 15), 0);
    /* its time is over, and the entry that asks says so itself */
    h.clock_ms += 40;
    harness_run_line(&h, line, &text);
    ck_assert_int_eq(strncmp((char *)text.data, "1) (integer) 0\n", 15), 0);
    /* another holder, another token */
    harness_run_line(&h, "HF.LOCK l 100 OWNER me", &text);
    harness_run_line(&h, line, &text);
    ck_assert_int_eq(strncmp((char *)text.data, "1) (integer) 0\n", 15), 0);
    expect(&h, "GET n", "\"2\"");
    harness_check_replay(&h);
    hf_buf_free(&text);
    harness_close(&h);
}
END_TEST

/* A fence inside a transaction guards one command, not the others. */
START_TEST(test_fenced_command_in_a_transaction)
{
    struct harness h;

    harness_open(&h);
    expect(&h, "_exec 0 6 HF.FENCED l 7 SET a 1 3 SET b 2",
           "1) (error) FENCED nothing was executed: the lock is not held\n2) OK");
    expect(&h, "MGET a b", "1) (nil)\n2) \"2\"");
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

/* Locks and leases are named by the revision, which a transaction has once: no two of them may get the same. */
START_TEST(test_a_transaction_gives_its_revision_away_once)
{
    struct harness h;
    struct hf_buf text = {0};

    harness_open(&h);
    harness_run_line(&h, "_exec 0 3 HF.LOCK a 5000 3 HF.LOCK b 5000 3 HF.LEASE GRANT 5000", &text);
    ck_assert_ptr_nonnull(strstr((char *)text.data, "1) (integer) 131072\n2) (error) ERR "));
    ck_assert_ptr_nonnull(strstr((char *)text.data, "\n3) (error) ERR "));
    expect(&h, "EXISTS a b", "(integer) 1");
    harness_run_line(&h, "_exec 0 3 HF.LEASE GRANT 5000 3 HF.LEASE GRANT 6000", &text);
    ck_assert_ptr_nonnull(strstr((char *)text.data, "1) (integer) "));
    ck_assert_ptr_nonnull(strstr((char *)text.data, "\n2) (error) ERR "));
    /* deleted and taken again: that would be the same token twice */
    harness_run_line(&h, "_exec 0 2 DEL a 3 HF.LOCK a 5000 2 DEL a 3 HF.LOCK a 5000", &text);
    ck_assert_ptr_nonnull(strstr((char *)text.data, "\n4) (error) ERR "));
    harness_check_replay(&h);
    hf_buf_free(&text);
    harness_close(&h);
}
END_TEST

/* ---- random ones --------------------------------------------------------------------------------- */

static const char *const random_commands[] = {
    "3 SET %s 1",
    "3 SET %s x",
    "5 SET %s y PX 30",
    "4 SET %s z GET",
    "2 INCR %s",
    "3 APPEND %s s",
    "2 DEL %s",
    "2 GET %s",
    "2 GETDEL %s",
    "4 GETEX %s PX 20",
    "3 RENAME %s k1",
    "3 COPY %s k2",
    "2 PTTL %s",
    "4 HF.CAS %s VERSION 0",
    "2 HF.GETV %s",
    "3 PEXPIRE %s 15",
    "2 PERSIST %s",
    "1 DBSIZE",
    "2 KEYS *",
    "1 RANDOMKEY",
    "2 SCAN 0",
    "3 MGET %s k3",
    "4 HF.LOCK %s 25 x",
    "3 HF.LOCK %s 25",
    "5 HF.LOCK %s 25 OWNER w",
    "5 HF.FENCED %s 1 GET k1",
    "4 SETRANGE %s 5 q",
    "3 MSETNX %s 1",
    "5 HF.CAS %s VERSION 0 w",
    "6 HF.TXN THEN 1 2 INCR %s",
    "10 HF.TXN IF 1 ABSENT %s THEN 1 2 INCR %s",
    "3 INCRBY %s notanumber",
    "13 HF.TXN IF 1 VALUE %s > w THEN 1 2 GETDEL %s",
};

static void random_words(struct hf_prng *p, struct harness_words *w, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        const char *form = random_commands[hf_prng_below(p, sizeof(random_commands) / sizeof(random_commands[0]))];
        char key[] = {'k', (char)('0' + hf_prng_below(p, 6)), '\0'};

        while (*form != '\0') {
            size_t len = strcspn(form, " ");

            if (form[0] == '%')
                harness_push(w, hf_slice_str(key));
            else
                harness_push(w, hf_slice(form, len));
            form += len + (form[len] == ' ');
        }
    }
}

/* Whatever stands in them, every node that applies the same log gives the same replies and has the same state. */
START_TEST(test_random_transactions_replay_to_the_same)
{
    struct harness h;
    struct hf_prng p;
    uint32_t n_refused = 0, n_run = 0;

    hf_prng_seed(&p, (uint64_t)_i);
    harness_open(&h);
    for (int i = 0; i < 300; i++) {
        struct harness_words w = {0};
        uint32_t n = (uint32_t)hf_prng_below(&p, 12);
        char text[16];
        size_t n_log = h.n_log;

        h.clock_ms += (int64_t)hf_prng_below(&p, 10);
        h.seed = hf_prng_next(&p);
        if (hf_prng_below(&p, 2) == 0) {
            harness_split(&w, hf_prng_below(&p, 4) == 0 ? "_exec 1 k1 0" : "_exec 0");
            random_words(&p, &w, n);
        } else {
            harness_split(&w, hf_prng_below(&p, 2) == 0 ? "HF.TXN IF 1 EXISTS k3 THEN" : "HF.TXN THEN");
            snprintf(text, sizeof(text), "%u", n);
            harness_split(&w, text);
            random_words(&p, &w, n);
            harness_split(&w, "ELSE");
            harness_split(&w, text);
            random_words(&p, &w, n);
        }
        (void)harness_run(&h, &(struct hf_args){w.at, w.n});
        *(h.n_log == n_log ? &n_refused : &n_run) += 1;
        harness_clear(&w);
    }
    ck_assert_uint_gt(n_run, n_refused);
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

Suite *suite_txn(void)
{
    Suite *s = suite_create("txn");
    TCase *tc = tcase_create("txn");

    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, test_payload_bytes_never_change, 0, (int)(sizeof(payloads) / sizeof(payloads[0])));
    tcase_add_test(tc, test_words_of_exec_are_counted_strictly);
    tcase_add_test(tc, test_limits_at_their_edge);
    tcase_add_test(tc, test_largest_transaction_runs);
    tcase_add_loop_test(tc, test_replies_of_a_transaction_have_a_limit, 0, 2);
    tcase_add_test(tc, test_reply_of_one_read_has_a_limit);
    tcase_add_test(tc, test_what_multi_may_queue);
    tcase_add_test(tc, test_a_transaction_grows_the_state_when_a_command_in_it_does);
    tcase_add_test(tc, test_versions_are_told_as_exec_judges_them);
    tcase_add_test(tc, test_lock_condition_holds_under_its_token_only);
    tcase_add_test(tc, test_fenced_command_in_a_transaction);
    tcase_add_test(tc, test_a_transaction_gives_its_revision_away_once);
    tcase_add_loop_test(tc, test_random_transactions_replay_to_the_same, 0, 4);
    suite_add_tcase(s, tc);
    return s;
}
