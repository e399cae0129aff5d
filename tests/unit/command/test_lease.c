/* test_lease.c: leases: limits, log encoding, and that keys live and end with their lease in any order of events.
 * Client-visible behaviour is in tests/golden/command/lease.txt. */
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
    expect_payload(&h, "hf.lease grant 5000", HF_OP_LEASE_GRANT, "8813000000000000");
    expect_payload(&h, "hf.lease keepalive 131072", HF_OP_LEASE_KEEPALIVE, "0000020000000000");
    expect_payload(&h, "hf.lease attach 131072 a bc", HF_OP_LEASE_ATTACH,
                   "0000020000000000 02000000 01000000 61 02000000 6263");
    expect_payload(&h, "hf.lease revoke 131072", HF_OP_LEASE_REVOKE, "0000020000000000");
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

START_TEST(test_damaged_payloads_are_noticed)
{
    static const char *const lines[] = {"hf.lease grant 5000", "hf.lease keepalive 131072", "hf.lease revoke 131072",
                                        "hf.lease attach 131072 a b"};

    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        struct harness h;
        struct hf_buf text = {0};

        harness_open(&h);
        expect(&h, "hf.lease grant 100000", "(integer) 131072");
        expect(&h, "set a 1", "OK");
        harness_run_line(&h, lines[i], &text);
        hf_buf_free(&text);
        check_damaged_payloads(&h, true);
        harness_close(&h);
    }
}
END_TEST

START_TEST(test_there_are_only_so_many_leases)
{
    enum { PER_ENTRY = 1024 };
    static const char *lines[PER_ENTRY];
    struct harness h;

    harness_open(&h);
    for (size_t i = 0; i < PER_ENTRY; i++)
        lines[i] = "hf.lease grant 1000";
    for (size_t i = 0; i < HF_LEASES_MAX / PER_ENTRY; i++)
        harness_entry(&h, lines, PER_ENTRY);
    ck_assert_uint_eq(hf_store_lease_count(h.store), HF_LEASES_MAX);
    expect(&h, "hf.lease grant 1000", "(error) ERR there are 65536 leases: revoke some, or wait until some expire");
    expect(&h, "hf.lease keepalive 131072", "(integer) 1000"); /* one that is there needs no room */
    expect(&h, "hf.lease revoke 131072", "(integer) 1");
    expect(&h, "hf.lease grant 1000", "(integer) 4521984");
    harness_close(&h);
}
END_TEST

/* A lease that ends has all its keys die at that moment, though they are removed a few an entry. */
START_TEST(test_all_keys_die_at_once)
{
    struct harness h;

    harness_open(&h);
    expect(&h, "hf.lease grant 1000", "(integer) 131072");
    for (int i = 0; i < 100; i++) {
        char line[64];

        snprintf(line, sizeof(line), "set k%d v", i);
        expect(&h, line, "OK");
        snprintf(line, sizeof(line), "hf.lease attach 131072 k%d", i);
        expect(&h, line, "(integer) 1");
    }
    h.clock_ms += 1000;
    harness_tick(&h);
    ck_assert_uint_gt(hf_store_count(h.store), 50);
    for (int i = 0; i < 100; i++) {
        struct hf_row row;
        char key[16];

        snprintf(key, sizeof(key), "k%d", i);
        ck_assert(!hf_store_get(h.store, hf_slice_str(key), &row));
    }
    expect(&h, "set k7 new", "OK"); /* one that is used again is not removed with the rest */
    for (int i = 0; i < 20; i++)
        harness_tick(&h);
    expect(&h, "dbsize", "(integer) 1");
    expect(&h, "get k7", "\"new\"");
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

/* Grants, keepalives, ends, attached and detached keys at random, against a model of a few lines. */
START_TEST(test_any_order_of_events)
{
    enum { LEASES = 4, KEYS = 6 };
    long long id[LEASES] = {0};
    int64_t ends[LEASES] = {0}; /* 0 = none */
    int of[KEYS];               /* -2 absent, -1 without lease, else the lease */
    struct harness h;
    struct hf_prng prng;

    harness_open(&h);
    hf_prng_seed(&prng, (uint64_t)_i + 100);
    for (int k = 0; k < KEYS; k++)
        of[k] = -2;
    for (int step = 0; step < 1000; step++) {
        int l = (int)hf_prng_below(&prng, LEASES), k = (int)hf_prng_below(&prng, KEYS);
        int64_t ttl_ms = 100 * (l + 1);
        struct hf_buf text = {0};
        char line[100] = "", wanted[100] = "";

        if (hf_prng_below(&prng, 3) == 0)
            h.clock_ms += (int64_t)hf_prng_below(&prng, 80);
        for (int i = 0; i < LEASES; i++) {
            if (ends[i] != 0 && ends[i] <= h.clock_ms)
                ends[i] = 0;
        }
        for (int i = 0; i < KEYS; i++) {
            if (of[i] >= 0 && ends[of[i]] == 0)
                of[i] = -2;
        }
        switch (hf_prng_below(&prng, 8)) {
        case 0:
            if (ends[l] != 0)
                break;
            snprintf(line, sizeof(line), "hf.lease grant %lld", (long long)ttl_ms);
            harness_run_line(&h, line, &text);
            ck_assert_int_eq(sscanf((char *)text.data, "(integer) %lld", &id[l]), 1);
            ends[l] = h.clock_ms + ttl_ms;
            line[0] = '\0';
            break;
        case 1:
            if (id[l] == 0)
                break;
            snprintf(line, sizeof(line), "hf.lease keepalive %lld", id[l]);
            snprintf(wanted, sizeof(wanted), ends[l] != 0 ? "(integer) %lld" : "(error) " HF_ERR_LEASE_EXPIRED,
                     (long long)ttl_ms);
            if (ends[l] != 0)
                ends[l] = h.clock_ms + ttl_ms;
            break;
        case 2:
            if (id[l] == 0 || hf_prng_below(&prng, 4) != 0)
                break;
            snprintf(line, sizeof(line), "hf.lease revoke %lld", id[l]);
            snprintf(wanted, sizeof(wanted), "(integer) %d", ends[l] != 0);
            ends[l] = 0;
            for (int i = 0; i < KEYS; i++)
                of[i] = of[i] == l ? -2 : of[i];
            break;
        case 3:
        case 4:
            if (id[l] == 0)
                break;
            snprintf(line, sizeof(line), "hf.lease attach %lld k%d", id[l], k);
            if (ends[l] == 0) {
                snprintf(wanted, sizeof(wanted), "(error) " HF_ERR_LEASE_EXPIRED);
            } else {
                snprintf(wanted, sizeof(wanted), "(integer) %d", of[k] != -2);
                of[k] = of[k] == -2 ? -2 : l;
            }
            break;
        case 5:
            snprintf(line, sizeof(line), "set k%d v", k);
            snprintf(wanted, sizeof(wanted), "OK");
            of[k] = -1;
            break;
        case 6:
            snprintf(line, sizeof(line), "set k%d v keepttl", k);
            snprintf(wanted, sizeof(wanted), "OK");
            of[k] = of[k] == -2 ? -1 : of[k];
            break;
        case 7:
            snprintf(line, sizeof(line), "copy k%d k%d replace", k, (k + 1) % KEYS);
            snprintf(wanted, sizeof(wanted), "(integer) %d", of[k] != -2);
            of[(k + 1) % KEYS] = of[k] != -2 ? of[k] : of[(k + 1) % KEYS];
            break;
        }
        if (line[0] != '\0')
            expect(&h, line, wanted);
        snprintf(line, sizeof(line), "pttl k%d", k);
        snprintf(wanted, sizeof(wanted), "(integer) %lld",
                 of[k] < 0 ? (long long)of[k] : (long long)(ends[of[k]] - h.clock_ms));
        harness_run_line(&h, line, &text); /* a tick may be needed for it */
        ck_assert_msg(strncmp((char *)text.data, wanted, strlen(wanted)) == 0, "step %d: %s: %s, wanted %s", step, line,
                      (char *)text.data, wanted);
        hf_buf_free(&text);
    }
    harness_check_replay(&h);
    harness_close(&h);
}
END_TEST

Suite *suite_lease(void)
{
    Suite *s = suite_create("lease");
    TCase *tc = tcase_create("lease");

    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, test_payloads_in_the_log);
    tcase_add_test(tc, test_damaged_payloads_are_noticed);
    tcase_add_test(tc, test_there_are_only_so_many_leases);
    tcase_add_test(tc, test_all_keys_die_at_once);
    tcase_add_loop_test(tc, test_any_order_of_events, 0, 4);
    suite_add_tcase(s, tc);
    return s;
}
