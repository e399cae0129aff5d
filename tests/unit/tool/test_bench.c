/* test_bench.c: `holdfast bench`: its commands and their frequencies, reply framing, and percentiles. */
#include "base/mem.h"
#include "bench/bench.h"

#include <check.h>
#include <math.h>
#include <stdlib.h>

START_TEST(test_answers_end_wherever_the_bytes_are_cut)
{
    static const char text[] = "+OK\r\n:42\r\n$5\r\na\r\nbc\r\n$-1\r\n$0\r\n\r\n*-1\r\n*0\r\n"
                               "*3\r\n*2\r\n:7\r\n$1\r\nx\r\n-ERR inside an array\r\n+x\r\n";
    const uint8_t *bytes = (const uint8_t *)text;

    for (size_t step = 1; step < sizeof text; step++) {
        struct hf_bench_answer a = {0};
        int n = 0;

        for (size_t at = 0; at < sizeof text - 1; at += step) {
            const uint8_t *p = bytes + at;
            const uint8_t *end = bytes + (at + step < sizeof text - 1 ? at + step : sizeof text - 1);
            int whole;

            while ((whole = hf_bench_answer_read(&a, &p, end)) > 0)
                n++;
            ck_assert_int_eq(whole, 0);
        }
        ck_assert_int_eq(n, 8);
        ck_assert(a.has_error);
        ck_assert_str_eq(a.error, "ERR inside an array");
        ck_assert_int_eq(a.integer, 7);
    }
}
END_TEST

START_TEST(test_what_is_no_answer_is_refused)
{
    static const char *const texts[] = {"HTTP/1.1 400 Bad Request\r\n", "\r\n", "$x\r\n", ":\r\n"};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct hf_bench_answer a = {0};
        const uint8_t *p = (const uint8_t *)texts[i];

        ck_assert_int_eq(hf_bench_answer_read(&a, &p, p + strlen(texts[i])), -1);
    }
}
END_TEST

/* A load of one kind whose request is this word alone. */
static void init_load(struct hf_bench_load *load, uint64_t keys, const char *word)
{
    static const struct hf_bench_distribution uniform;
    char text[64];
    size_t len = (size_t)snprintf(text, sizeof text, "%s", word);

    hf_bench_load_init(load, keys, &uniform, 3, 1);
    hf_bench_request_add(hf_bench_load_add(load, "it", 1), 1, (char *[]){text}, &len);
}

/* The next request, as text. */
static const char *next_text(struct hf_bench_load *load, struct hf_buf *out)
{
    struct hf_bench_session session = {0};

    out->len = 0;
    hf_bench_load_put(load, 0, &session, out);
    hf_buf_put_u8(out, 0);
    return (char *)out->data;
}

START_TEST(test_scattered_numbers_are_all_below_the_limit_each_once)
{
    static const uint64_t sizes[] = {1, 2, 3, 10, 999, 1000, 1024};

    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        struct hf_bench_load load;
        struct hf_buf out = {0};
        bool seen[1024] = {false};

        init_load(&load, sizes[i], "{scattered}");
        for (uint64_t k = 0; k < sizes[i]; k++) {
            const char *text = next_text(&load, &out);
            unsigned long n;

            ck_assert_int_eq(memcmp(text, "*1\r\n$12\r\n", 9), 0);
            n = strtoul(text + 9, NULL, 10);
            ck_assert(n < sizes[i] && !seen[n]);
            seen[n] = true;
        }
        hf_buf_free(&out);
        hf_bench_load_free(&load);
    }
}
END_TEST

START_TEST(test_places_in_a_template_have_the_length_that_is_announced)
{
    static const char *const words[] = {"{below:1000}", "a{below:1000}b", "{below:1}", "x{below:1}", "{key/10}",
                                        "{below:0}",    "{below:x}",      "{below:7",  "{key/}",     "__data__{n}",
                                        "{key}{key}",   "__seq__",        "a__seq__",  "{",          ""};

    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        struct hf_bench_load load;
        struct hf_buf out = {0};

        init_load(&load, 100, words[i]);
        for (int k = 0; k < 1000; k++) {
            const char *text = next_text(&load, &out);
            char *rest;
            unsigned long len = strtoul(text + 5, &rest, 10);

            ck_assert_int_eq(memcmp(text, "*1\r\n$", 5), 0);
            ck_assert_uint_eq(strlen(rest), len + 4);
            ck_assert_str_eq(rest + 2 + len, "\r\n");
            if (i < 2)
                ck_assert_int_lt(atoi(rest + 2 + i), 1000);
        }
        hf_buf_free(&out);
        hf_bench_load_free(&load);
    }
}
END_TEST

START_TEST(test_a_mix_has_each_kind_as_often_as_its_weight_says)
{
    static const uint32_t weights[] = {80, 15, 1, 4};
    static const struct hf_bench_distribution uniform;
    struct hf_bench_load load;
    double n[4] = {0};

    hf_bench_load_init(&load, 10, &uniform, 0, 7);
    for (int i = 0; i < 4; i++)
        hf_bench_load_add(&load, "it", weights[i]);
    for (int i = 0; i < 1000000; i++)
        n[hf_bench_load_choose(&load)]++;
    for (int i = 0; i < 4; i++) /* within five standard deviations */
        ck_assert_double_eq_tol(n[i], weights[i] * 1e4, 5 * sqrt(weights[i] * 1e4));
    hf_bench_load_free(&load);
}
END_TEST

/* ---- distributions ----------------------------------------------------------------------------------------------- */

#define DRAWS 200000

/* How often each key came. */
static void count_draws(const char *how, struct hf_bench_keys *keys, uint64_t n, double *times)
{
    struct hf_bench_distribution d;
    int n_beyond = 0; /* an assertion costs more than a draw */

    ck_assert_msg(hf_bench_distribution_read(&d, how), "%s", how);
    hf_bench_keys_init(keys, n, &d, 3);
    for (int i = 0; i < DRAWS; i++) {
        uint64_t key = hf_bench_keys_draw(keys);

        if (key < n)
            times[key]++;
        else
            n_beyond++;
    }
    ck_assert_int_eq(n_beyond, 0);
}

/* Pearson's test: chi square of so many cells has the mean of its degrees of freedom, and twice that as variance. */
static void check_fit(const char *how, const double *times, const double *expected, uint64_t n)
{
    double sum = 0, freedom = (double)n - 1;

    for (uint64_t i = 0; i < n; i++)
        sum += (times[i] - expected[i]) * (times[i] - expected[i]) / expected[i];
    ck_assert_msg(fabs(sum - freedom) <= 5 * sqrt(2 * freedom), "%s of %d: %g for %g degrees of freedom", how, (int)n,
                  sum, freedom);
}

START_TEST(test_zipf_and_latest_follow_the_formula)
{
    static const char *const exponents[] = {"0.3", "0.99", "1", "1.0001", "1.5", "2.5"};
    static const uint64_t sizes[] = {1, 2, 10, 300};

    for (size_t i = 0; i < 6 * 4; i++) {
        uint64_t n = sizes[i % 4];
        double s = strtod(exponents[i / 4], NULL), whole = 0;
        double *times = hf_calloc(2 * n, sizeof *times), *ranked = hf_calloc(n, sizeof *ranked);
        double *expected = hf_calloc(n, sizeof *expected);
        struct hf_bench_keys keys;
        char how[32];

        for (uint64_t k = 0; k < n; k++)
            whole += pow((double)k + 1, -s);
        for (uint64_t k = 0; k < n; k++)
            expected[k] = DRAWS * pow((double)k + 1, -s) / whole;
        snprintf(how, sizeof how, "zipf:%s", exponents[i / 4]);
        count_draws(how, &keys, n, times);
        for (uint64_t k = 0; k < n; k++)
            ranked[k] = times[hf_bench_keys_spread(&keys, k)];
        check_fit(how, ranked, expected, n);
        snprintf(how, sizeof how, "latest:%s", exponents[i / 4]);
        count_draws(how, &keys, n, times + n);
        for (uint64_t k = 0; k < n; k++)
            ranked[k] = times[n + n - 1 - k];
        check_fit(how, ranked, expected, n);
        hf_free(times);
        hf_free(ranked);
        hf_free(expected);
    }
}
END_TEST

START_TEST(test_a_hot_set_gets_its_share)
{
    static const struct {
        const char *how;
        uint64_t n, n_hot;
        double share;
    } cases[] = {{"hot", 1000, 100, 0.9}, {"hot:20:50", 10, 2, 0.5}, {"hot:1:99", 10, 1, 0.99}, {"hot:100", 7, 7, 1}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        double times[1000] = {0}, ranked[1000], expected[1000];
        uint64_t n = cases[i].n, n_hot = cases[i].n_hot;
        struct hf_bench_keys keys;

        count_draws(cases[i].how, &keys, n, times);
        for (uint64_t k = 0; k < n; k++) {
            ranked[k] = times[hf_bench_keys_spread(&keys, k)];
            expected[k] =
                DRAWS * (k < n_hot ? cases[i].share / (double)n_hot : (1 - cases[i].share) / (double)(n - n_hot));
        }
        check_fit(cases[i].how, ranked, expected, n);
    }
}
END_TEST

START_TEST(test_uniform_and_sequential_use_all_keys_alike)
{
    double times[500] = {0}, expected[500];
    struct hf_bench_keys keys;

    for (int i = 0; i < 500; i++)
        expected[i] = DRAWS / 500.0;
    count_draws("uniform", &keys, 500, times);
    check_fit("uniform", times, expected, 500);
    memset(times, 0, sizeof times);
    count_draws("SEQUENTIAL", &keys, 500, times);
    ck_assert_int_eq(memcmp(times, expected, sizeof times), 0);
}
END_TEST

/* The popular keys of a great number are spread out, and the newest moves with what is written. */
START_TEST(test_distributions_of_very_many_keys)
{
    struct hf_bench_distribution d;
    struct hf_bench_keys keys;
    uint64_t n = HF_BENCH_KEYS_MAX;

    ck_assert(hf_bench_distribution_read(&d, "zipf"));
    hf_bench_keys_init(&keys, n, &d, 1);
    for (int i = 0; i < 1000; i++)
        ck_assert_uint_lt(hf_bench_keys_draw(&keys), n);
    for (uint64_t k = 1; k < 100; k++)
        ck_assert_uint_gt(llabs((int64_t)(hf_bench_keys_spread(&keys, k) - hf_bench_keys_spread(&keys, k - 1))), n / 4);
    ck_assert(hf_bench_distribution_read(&d, "latest:10"));
    hf_bench_keys_init(&keys, n, &d, 1);
    keys.next = 1000;
    for (int i = 0; i < 1000; i++) {
        uint64_t key = hf_bench_keys_draw(&keys);

        ck_assert(key < 1000 && key > 900);
    }
}
END_TEST

START_TEST(test_distributions_are_read_and_named)
{
    static const char *const good[][2] = {{"uniform", "uniform"},   {"Zipf", "zipf:0.99"}, {"zipf:1.2", "zipf:1.2"},
                                          {"latest:2", "latest:2"}, {"hot", "hot:10:90"},  {"hot:5", "hot:5:90"},
                                          {"hot:5:50", "hot:5:50"}};
    static const char *const bad[] = {"",        "zip",      "zipf:",     "zipf:x",   "zipf:0",
                                      "zipf:-1", "zipf:nan", "zipf:11",   "zipf:1:2", "uniform:1",
                                      "hot:0",   "hot:101",  "hot:1:2:3", "hot:1x",   "zipf:1 "};
    struct hf_bench_distribution d;
    char name[64];

    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        ck_assert(hf_bench_distribution_read(&d, good[i][0]));
        hf_bench_distribution_name(&d, name);
        ck_assert_str_eq(name, good[i][1]);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        ck_assert_msg(!hf_bench_distribution_read(&d, bad[i]), "%s", bad[i]);
}
END_TEST

START_TEST(test_percentiles_are_exact_to_a_hundredth)
{
    static struct hf_bench_latency l;

    for (uint64_t us = 1; us <= 100000; us++)
        hf_bench_latency_add(&l, us * 1000, 1);
    for (int percent = 1; percent <= 100; percent++)
        ck_assert_double_eq_tol(hf_bench_latency_ms(&l, percent / 100.0), percent, percent * 0.01);
    hf_bench_latency_add(&l, UINT64_MAX / 4, 1); /* has a bucket as well */
    hf_bench_latency_add(&l, 0, 1000000);
    ck_assert_double_eq(hf_bench_latency_ms(&l, 0.5), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tools");
    TCase *bench = tcase_create("bench");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    tcase_add_test(bench, test_answers_end_wherever_the_bytes_are_cut);
    tcase_add_test(bench, test_what_is_no_answer_is_refused);
    tcase_add_test(bench, test_scattered_numbers_are_all_below_the_limit_each_once);
    tcase_add_test(bench, test_places_in_a_template_have_the_length_that_is_announced);
    tcase_add_test(bench, test_a_mix_has_each_kind_as_often_as_its_weight_says);
    tcase_add_test(bench, test_zipf_and_latest_follow_the_formula);
    tcase_add_test(bench, test_a_hot_set_gets_its_share);
    tcase_add_test(bench, test_uniform_and_sequential_use_all_keys_alike);
    tcase_add_test(bench, test_distributions_of_very_many_keys);
    tcase_add_test(bench, test_distributions_are_read_and_named);
    tcase_add_test(bench, test_percentiles_are_exact_to_a_hundredth);
    suite_add_tcase(suite, bench);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? 0 : 1;
}
