/* test_lock.c: locks and fences: log encoding and two invariants. No token is issued twice, and a fenced command runs
 * only if its token is the lock's at that log position. Client-visible behaviour is in
 * tests/golden/command/lock.txt. */
#include "local/local.h"
#include "suites.h"

#include "command/args.h"
#include "command/ops.h"
#include "payload.h"

#include <stdio.h>
#include <string.h>

START_TEST(test_payloads_in_the_log)
{
    struct harness h;

    harness_open(&h);
    expect_payload(&h, "hf.lock l 1000", HF_OP_LOCK, "01000000 6c 00000000 e803000000000000 0000000000000000");
    expect_payload(&h, "hf.lock l 2592000000 owner me", HF_OP_LOCK,
                   "01000000 6c 02000000 6d65 00c87e9a00000000 0000000000000000");
    expect_payload(&h, "hf.lock l lease 7 owner me", HF_OP_LOCK,
                   "01000000 6c 02000000 6d65 0000000000000000 0700000000000000");
    expect_payload(&h, "hf.unlock l 131072", HF_OP_UNLOCK, "01000000 6c 0000020000000000");
    expect_payload(&h, "hf.fenced l 131072 incr n", HF_OP_FENCED,
                   "01000000 6c 0000020000000000 0c00 0d000000 01000000 6e 0100000000000000");
    expect_payload(&h, "hf.fenced l 131072 get n", HF_OP_FENCED,
                   "01000000 6c 0000020000000000 2000 10000000 02000000 03000000 676574 01000000 6e");
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

START_TEST(test_damaged_payloads_are_noticed)
{
    static const char *const lines[] = {"hf.lock l 1000 owner me", "hf.lock m lease 131072", "hf.unlock l 196608",
                                        "hf.fenced l 196608 hf.unlock l 5"};

    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        struct harness h;
        struct hf_buf text = {0};

        harness_open(&h);
        expect(&h, "hf.lease grant 100000", "(integer) 131072");
        expect(&h, "hf.lock l 1000 owner me", "(integer) 196608");
        harness_run_line(&h, lines[i], &text);
        ck_assert(strncmp((char *)text.data, "(integer)", 9) == 0);
        hf_buf_free(&text);
        check_damaged_payloads(&h, i < 3);
        harness_close(&h);
    }
}
END_TEST

START_TEST(test_owner_has_a_longest_name)
{
    struct harness h;
    struct hf_buf text = {0};
    char line[HF_LOCK_OWNER_BYTES_MAX + 100];
    int n = snprintf(line, sizeof(line), "hf.lock l 1000 owner ");

    harness_open(&h);
    memset(line + n, 'x', HF_LOCK_OWNER_BYTES_MAX);
    line[n + (int)HF_LOCK_OWNER_BYTES_MAX] = '\0';
    expect(&h, line, "(integer) 131072");
    expect(&h, line, "(integer) 131072");
    strcpy(line + n + HF_LOCK_OWNER_BYTES_MAX, "x");
    harness_run_line(&h, line, &text);
    ck_assert(strncmp((char *)text.data, "(error) ERR the owner's name is longer than 1024 bytes", 53) == 0);
    hf_buf_free(&text);
    harness_close(&h);
}
END_TEST

/* Each command on strings must say what it does with a lock: a new one is met here until lock.txt has it. */
START_TEST(test_every_command_with_a_key_is_tried_on_a_lock)
{
    static const char *const exempt[] = {
        "del",     "exists",      "expiretime",      "pexpiretime",     "ttl",          "pttl",
        "type",    "hf.getv",     "hf.lock",         "hf.unlock",       "hf.fenced",    "hf.lease|attach",
        "watch",   "object|freq", "object|idletime", "object|refcount", "memory|usage", "dump",
        "hf.watch"};
    char path[512];
    struct hf_buf script = {0};
    FILE *f;
    size_t n;

    snprintf(path, sizeof(path), "%s/lock.txt", HF_GOLDEN_DIR);
    f = fopen(path, "rb");
    ck_assert_ptr_nonnull(f);
    do {
        n = fread(hf_buf_reserve(&script, 65536), 1, 65536, f);
        script.len += n;
    } while (n != 0);
    fclose(f);
    hf_buf_put_u8(&script, 0);
    hf_commands_init();
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        const struct hf_command *row = hf_command_at(id);
        char wanted[64];
        bool is_exempt = false;

        for (size_t i = 0; i < sizeof(exempt) / sizeof(exempt[0]); i++)
            is_exempt = is_exempt || strcmp(row->name, exempt[i]) == 0;
        if (is_exempt || row->keys.first == 0 || row->doc.group == HF_GROUP_PUBSUB)
            continue;
        snprintf(wanted, sizeof(wanted), "\n> %s ", row->name);
        if (strchr(wanted, '|') != NULL)
            *strchr(wanted, '|') = ' ';
        ck_assert_msg(strstr((char *)script.data, wanted) != NULL, "lock.txt does not try %s", row->name);
    }
    hf_buf_free(&script);
}
END_TEST

/* The model of one lock: who holds it under which token, until when. */
struct model {
    int owner; /* -1 = free, else the owner's number; OWNERS = one without a name */
    long long token;
    int64_t ends_at_ms;
};

/* Owners that take, extend, release and lose locks, and others that try to change what they should not, in any order,
 * with the clock going on; several commands in one entry and in one transaction. */
START_TEST(test_no_token_twice_and_no_write_without_the_lock)
{
    enum { LOCKS = 2, OWNERS = 3 };
    static const char *const intruders[] = {
        "set l# x",
        "set l# x xx",
        "set l# x keepttl",
        "getset l# x",
        "setex l# 1 x",
        "mset a 1 l# x",
        "append l# x",
        "incr l#",
        "setrange l# 0 x",
        "expire l# 1000",
        "pexpire l# 1",
        "expire l# -1",
        "persist l#",
        "rename l# other",
        "copy l# other",
        "getdel l#",
        "getex l# px 100000",
        "hf.cas l# value \"\" x",
        "hf.cas l# value o1 x",
        "incrbyfloat l# 1",
    };
    struct model m[LOCKS];
    long long last_token = 0, writes = 0, value = 0;
    struct harness h;
    struct hf_prng prng;

    harness_open(&h);
    hf_prng_seed(&prng, (uint64_t)_i + 1000);
    for (int i = 0; i < LOCKS; i++)
        m[i] = (struct model){.owner = -1};
    for (int step = 0; step < 1500; step++) {
        int l = (int)hf_prng_below(&prng, LOCKS), owner = (int)hf_prng_below(&prng, OWNERS + 1);
        int64_t ttl_ms = 1 + (int64_t)hf_prng_below(&prng, 200);
        struct hf_buf text = {0};
        char line[200], wanted[200];

        if (hf_prng_below(&prng, 3) == 0)
            h.clock_ms += (int64_t)hf_prng_below(&prng, 60);
        for (int i = 0; i < LOCKS; i++) {
            if (m[i].owner >= 0 && m[i].ends_at_ms <= h.clock_ms)
                m[i].owner = -1;
        }
        switch (hf_prng_below(&prng, 8)) {
        case 0:
        case 1:
        case 2: {
            long long token = 0;

            if (owner == OWNERS)
                snprintf(line, sizeof(line), "hf.lock l%d %lld", l, (long long)ttl_ms);
            else
                snprintf(line, sizeof(line), "hf.lock l%d %lld owner o%d", l, (long long)ttl_ms, owner);
            harness_run_line(&h, line, &text);
            if (m[l].owner >= 0 && (m[l].owner != owner || owner == OWNERS)) {
                ck_assert_str_eq((char *)text.data, "(nil)");
                break;
            }
            ck_assert_int_eq(sscanf((char *)text.data, "(integer) %lld", &token), 1);
            if (m[l].owner >= 0) {
                ck_assert_int_eq(token, m[l].token);
            } else {
                ck_assert_int_gt(token, last_token);
                last_token = token;
            }
            m[l] = (struct model){.owner = owner, .token = token, .ends_at_ms = h.clock_ms + ttl_ms};
            break;
        }
        case 3: {
            bool is_right = hf_prng_below(&prng, 2) == 0 && m[l].token != 0;
            long long token = is_right ? m[l].token : 1 + (long long)hf_prng_below(&prng, (uint64_t)last_token + 5);
            bool is_held = m[l].owner >= 0 && m[l].token == token;

            snprintf(line, sizeof(line), "hf.unlock l%d %lld", l, token);
            snprintf(wanted, sizeof(wanted), "(integer) %d", is_held);
            expect(&h, line, wanted);
            if (is_held)
                m[l].owner = -1;
            break;
        }
        case 4:
        case 5: {
            /* The last token of the lock, held or not, or some other. */
            long long token = hf_prng_below(&prng, 3) != 0 && m[l].token != 0
                                  ? m[l].token
                                  : 1 + (long long)hf_prng_below(&prng, (uint64_t)last_token + 5);
            bool is_held = m[l].owner >= 0 && m[l].token == token;

            snprintf(line, sizeof(line), "hf.fenced l%d %lld incr n", l, token);
            harness_run_line(&h, line, &text);
            if (is_held) {
                snprintf(wanted, sizeof(wanted), "(integer) %lld", ++value);
                writes++;
            } else if (m[l].owner >= 0) {
                snprintf(wanted, sizeof(wanted),
                         "(error) FENCED nothing was executed: the lock is held under token %lld", m[l].token);
            } else {
                snprintf(wanted, sizeof(wanted), "(error) FENCED nothing was executed: the lock is not held");
            }
            ck_assert_str_eq((char *)text.data, wanted);
            break;
        }
        case 6:
            if (m[l].owner < 0)
                break; /* would make a string of it */
            snprintf(line, sizeof(line), "%s",
                     intruders[hf_prng_below(&prng, sizeof(intruders) / sizeof(intruders[0]))]);
            *strchr(line, '#') = (char)('0' + l);
            harness_run_line(&h, line, &text);
            ck_assert_msg(strncmp((char *)text.data, "(error) WRONGTYPE ", 18) == 0, "%s: %s", line, (char *)text.data);
            break;
        case 7:
            if (hf_prng_below(&prng, 4) != 0)
                break;
            snprintf(line, sizeof(line), "del l%d", l);
            harness_run_line(&h, line, &text);
            m[l].owner = -1;
            break;
        }
        if (m[l].owner >= 0) {
            struct hf_row row;
            char key[16];

            snprintf(key, sizeof(key), "l%d", l);
            ck_assert(hf_store_get(h.store, hf_slice_str(key), &row));
            ck_assert_int_eq(row.type, HF_TYPE_LOCK);
            ck_assert_int_eq((long long)row.version, m[l].token);
            ck_assert_int_eq(row.expires_at_ms, m[l].ends_at_ms);
        }
        hf_buf_free(&text);
    }
    ck_assert_int_gt(writes, 50);
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

Suite *suite_lock(void)
{
    Suite *s = suite_create("lock");
    TCase *tc = tcase_create("lock");

    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, test_payloads_in_the_log);
    tcase_add_test(tc, test_damaged_payloads_are_noticed);
    tcase_add_test(tc, test_owner_has_a_longest_name);
    tcase_add_test(tc, test_every_command_with_a_key_is_tried_on_a_lock);
    tcase_add_loop_test(tc, test_no_token_twice_and_no_write_without_the_lock, 0, 6);
    suite_add_tcase(s, tc);
    return s;
}
