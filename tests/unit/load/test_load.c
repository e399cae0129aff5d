/* test_load.c: the estimates of the load, compared with known traffic in virtual time. */
#include "load/load.h"
#include "local/local.h"
#include "value/read.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

static uint64_t now_ms;
static struct hf_rights *rights;
static struct hf_load *load;

static uint64_t boot_ms(struct hf_env *env)
{
    (void)env;
    return now_ms;
}

static void set_up(void)
{
    static struct hf_env env = {.boot_ms = boot_ms};

    hf_commands_init();
    rights = hf_rights_open();
    load = hf_load_open(&env, 1);
}

static void tear_down(void)
{
    hf_load_close(load);
    hf_rights_close(rights);
}

static void run(struct hf_slice *words, uint32_t n, size_t reply_bytes, uint64_t ns)
{
    hf_load_count(load, hf_rights_find(rights, hf_slice_str("default")), 0, hf_command_find(words[0]),
                  &(struct hf_args){words, n}, reply_bytes, ns);
}

static void get(const char *key, size_t reply_bytes, uint64_t ns)
{
    run((struct hf_slice[]){hf_slice_str("get"), hf_slice_str(key)}, 2, reply_bytes, ns);
}

static void pass_seconds(unsigned n)
{
    for (; n > 0; n--) {
        now_ms += 1000;
        hf_load_tick(load);
    }
}

/* Returns 0 unless HF.TOP 2 has the name. */
static double rate(const char *kind, const char *name, const char *field)
{
    struct hf_reply reply = {0};
    struct hf_reader rows;
    char text[48] = "";

    hf_load_reply_top(load, 2, 0, &reply);
    rows = hf_reader(hf_value_field(hf_buf_slice(&reply.buf), kind));
    for (uint32_t n = hf_take_array(&rows); n > 0; n--) {
        struct hf_slice row = hf_take_value(&rows), digits;
        struct hf_reader value = hf_reader(hf_value_field(row, field));

        hf_take_tag(&value, HF_REPLY_DOUBLE);
        digits = hf_read_slice(&value);
        if (hf_slice_is(hf_value_bulk(hf_value_field(row, "name")), name))
            snprintf(text, sizeof text, "%.*s", (int)digits.len, (const char *)digits.ptr);
    }
    hf_reply_free(&reply);
    return strtod(text, NULL);
}

START_TEST(single_requests_outlast_a_million_other_keys)
{
    struct hf_reply reply = {0};
    char key[32];

    for (unsigned second = 0; second < 50; second++) {
        for (unsigned i = 0; i < 25000; i++) {
            snprintf(key, sizeof key, "%u:%u", second, i);
            get(i % 10 == 0 ? "hot" : key, 100, 2000);
        }
        if (second == 5) {
            get("large", 5000000, 0);
            get("slow", 0, 100000000);
        }
        pass_seconds(1);
    }
    ck_assert_double_eq_tol(rate("users", "default", "reads"), 25000, 250);
    ck_assert_double_eq_tol(rate("keys", "hot", "reads"), 2500, 250);
    ck_assert_double_eq_tol(rate("keys", "hot", "bytes"), 265000, 26500);
    ck_assert_double_eq_tol(rate("keys", "large", "bytes"), 100000, 10);
    ck_assert_double_eq_tol(rate("keys", "slow", "busy"), 0.002, 0.00001);
    hf_load_reply_hot_keys(load, 0, &reply);
    ck_assert_int_lt(hf_value_int(hf_value_field(hf_buf_slice(&reply.buf), "commands")), 20000); /* the samples */
    hf_reply_free(&reply);
}
END_TEST

START_TEST(the_last_key_of_a_long_command_has_its_share)
{
    struct hf_slice words[101] = {hf_slice_str("mget")};

    for (unsigned i = 1; i <= 100; i++)
        words[i] = hf_slice_str(i < 100 ? "a" : "z");
    for (unsigned second = 0; second < 50; second++) {
        for (unsigned i = 0; i < 100; i++)
            run(words, 101, 9896, 0);
        pass_seconds(1);
    }
    ck_assert_double_eq_tol(rate("keys", "z", "reads"), 100, 15);
    ck_assert_double_eq_tol(rate("keys", "z", "bytes"), 10000, 1500);
}
END_TEST

START_TEST(a_request_is_forgotten_after_a_minute)
{
    get("once", 0, 0);
    pass_seconds(59);
    ck_assert_double_gt(rate("keys", "once", "reads"), 0);
    pass_seconds(1);
    ck_assert_double_le(rate("keys", "once", "reads"), 0);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("load");
    TCase *t = tcase_create("load");
    SRunner *r = srunner_create(s);
    int failed;

    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, single_requests_outlast_a_million_other_keys);
    tcase_add_test(t, the_last_key_of_a_long_command_has_its_share);
    tcase_add_test(t, a_request_is_forgotten_after_a_minute);
    suite_add_tcase(s, t);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
