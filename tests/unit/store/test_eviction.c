/* test_eviction.c: the use of keys (usage.h) and the samples for eviction (sample.h). */
#include "fixture.h"

#include "store/sample.h"
#include "store/usage.h"

#include <stdio.h>
#include <stdlib.h>

#define KEYS 4000u

static uint64_t now_ms;
static struct hf_store *s;
static struct hf_usage *usage;

static uint64_t boot_ms(struct hf_env *env)
{
    (void)env;
    return now_ms;
}

static struct hf_env env = {.boot_ms = boot_ms};
static const struct hf_usage_rules linear = {.is_by_frequency = true, .decay_min = 1};

static void set_up(void)
{
    make_dir();
    now_ms = 0;
    s = open_store();
    usage = hf_usage_new(&env, 1);
    hf_store_track_usage(s, usage, &linear);
}

static void tear_down(void)
{
    hf_store_close(s);
    hf_usage_free(usage);
    remove_dir();
}

static struct hf_slice name_of(unsigned i)
{
    static char name[16];

    snprintf(name, sizeof name, "%u", i);
    return hf_slice_str(name);
}

static void write_key(unsigned i, unsigned position, int64_t expires_at_ms)
{
    uint64_t version = (hf_store_meta(s)->applied_index + 1) << 16 | position;

    hf_store_put(s, name_of(i),
                 &(struct hf_row){.type = HF_TYPE_STRING, .version = version, .expires_at_ms = expires_at_ms});
}

static unsigned frequency_of(unsigned i)
{
    return hf_store_use_of(s, name_of(i)).frequency;
}

START_TEST(test_each_command_is_one_use_and_a_new_key_starts_over)
{
    begin(s, 1);
    write_key(1, 0, 0);
    write_key(1, 0, 0);
    ck_assert_uint_eq(frequency_of(1), 5);
    write_key(1, 1, 0);
    end(s);
    hf_store_note_read(s, name_of(1));
    ck_assert_uint_eq(frequency_of(1), 7);
    now_ms = 125000;
    ck_assert_uint_eq(frequency_of(1), 5);
    ck_assert_uint_eq(hf_store_use_of(s, name_of(1)).idle_ms, 125000);
    hf_store_note_read(s, name_of(1));
    ck_assert_uint_eq(frequency_of(1), 6);
    begin(s, 1);
    ck_assert(hf_store_del(s, name_of(1)));
    write_key(2, 1, 0);
    ck_assert(!hf_store_use_of(s, name_of(1)).is_known);
    write_key(1, 2, 0);
    end(s);
    ck_assert_uint_eq(frequency_of(1), 5);
}
END_TEST

START_TEST(test_idle_times_continue_when_the_clock_wraps)
{
    const uint64_t period_ms = UINT64_C(4) << 32;

    hf_store_note_read(s, name_of(1));
    now_ms = period_ms - 1000;
    hf_store_note_read(s, name_of(2));
    ck_assert_uint_eq(hf_store_use_of(s, name_of(1)).idle_ms, now_ms);
    now_ms += 120000;
    ck_assert_uint_eq(hf_store_use_of(s, name_of(2)).idle_ms, 120000);
    ck_assert_uint_eq(frequency_of(2), 4);
    ck_assert_uint_eq(hf_store_use_of(s, name_of(1)).idle_ms, now_ms - period_ms);
}
END_TEST

/* Redis documents 18 for 1,000 hits with the default factor. */
START_TEST(test_the_frequency_is_logarithmic)
{
    hf_store_track_usage(s, usage, &(struct hf_usage_rules){.is_by_frequency = true, .log_factor = 10});
    for (unsigned i = 0; i < 1000; i++)
        hf_store_note_read(s, name_of(1));
    ck_assert_uint_ge(frequency_of(1), 14);
    ck_assert_uint_le(frequency_of(1), 24);
}
END_TEST

START_TEST(test_the_table_grows_and_a_report_restores_it)
{
    struct hf_buf report = {0};
    unsigned known = 0;

    begin(s, 1);
    for (unsigned i = 0; i < 3 * KEYS; i++)
        write_key(i, i, 0);
    end(s);
    for (unsigned i = 0; i < 3 * KEYS; i++)
        known += frequency_of(i) == 5;
    ck_assert_uint_gt(known, 3 * KEYS * 97 / 100);
    ck_assert(!hf_usage_has_report(usage));
    for (unsigned i = 0; i < 10; i++)
        hf_store_note_read(s, name_of(7));
    ck_assert(hf_usage_has_report(usage));
    hf_store_take_usage(s, &report);
    hf_store_take_usage(s, &report);
    ck_assert_uint_eq(report.len, HF_USAGE_RECORD_BYTES);
    hf_usage_free(usage);
    usage = hf_usage_new(&env, 2);
    hf_store_track_usage(s, usage, &linear);
    hf_store_merge_usage(s, hf_buf_slice(&report));
    hf_store_merge_usage(s, hf_buf_slice(&report));
    ck_assert_uint_eq(frequency_of(7), 15);
    ck_assert(!hf_usage_has_report(usage));
    hf_buf_free(&report);
}
END_TEST

struct found {
    unsigned n, keys[KEYS];
};

static void collect(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct found *f = data;
    int64_t i;

    (void)row;
    ck_assert(hf_parse_int64(key, &i) && hf_store_selected(s) == i % 3 * 7);
    f->keys[f->n++] = (unsigned)i;
}

static int compare_numbers(const void *a, const void *b)
{
    return (int)*(const unsigned *)a - (int)*(const unsigned *)b;
}

/* Keys in three databases, half of them committed; a higher number expires later. The least key of each sample is
 * evicted, until none is left. */
START_TEST(test_samples_find_every_evictable_key)
{
    static const struct {
        enum hf_sample_kind kind;
        unsigned keys, step; /* one key in `step` has an expiry */
    } cases[] = {{HF_SAMPLE_ANY, 100, 1},
                 {HF_SAMPLE_VOLATILE, 200, 2},
                 {HF_SAMPLE_VOLATILE, 2000, 25},
                 {HF_SAMPLE_SOONEST, 200, 2}};
    unsigned step = cases[_i].step, n = 0;
    struct hf_sampler sampler = {0};
    struct found f = {0};

    for (unsigned half = 0; half < 2; half++) {
        begin(s, 1);
        for (unsigned i = 0; i < cases[_i].keys; i++) {
            hf_store_select(s, i % 3 * 7);
            if (i / step % 2 == half)
                write_key(i, i, i % step == 0 ? 1000 + i : 0);
        }
        hf_store_select(s, 0);
        hf_store_put(s, hf_slice_str(half ? "a" : "b"), &(struct hf_row){.type = HF_TYPE_LOCK, .expires_at_ms = 500});
        end(s);
        ck_assert(half == 1 || hf_store_commit(s) == 0);
    }
    while (hf_store_sample(s, &sampler, cases[_i].kind, 8, collect, &f)) {
        if (f.n == 0)
            continue;
        qsort(f.keys, f.n, sizeof f.keys[0], compare_numbers);
        ck_assert(f.n == 1 || f.keys[0] != f.keys[1]);
        ck_assert_uint_eq(f.keys[0] % step, 0);
        ck_assert(cases[_i].kind != HF_SAMPLE_SOONEST || f.keys[0] == n * step);
        begin(s, 1);
        hf_store_select(s, f.keys[0] % 3 * 7);
        hf_store_evict(s, name_of(f.keys[0]));
        hf_store_select(s, 0);
        end(s);
        f.n = 0;
        ck_assert(++n != 40 || hf_store_commit(s) == 0);
    }
    ck_assert_uint_eq(n, cases[_i].keys / step);
    hf_sampler_free(&sampler);
}
END_TEST

Suite *suite_eviction(void)
{
    Suite *suite = suite_create("eviction");
    TCase *tc = tcase_create("eviction");

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_add_test(tc, test_each_command_is_one_use_and_a_new_key_starts_over);
    tcase_add_test(tc, test_idle_times_continue_when_the_clock_wraps);
    tcase_add_test(tc, test_the_frequency_is_logarithmic);
    tcase_add_test(tc, test_the_table_grows_and_a_report_restores_it);
    tcase_add_loop_test(tc, test_samples_find_every_evictable_key, 0, 4);
    suite_add_tcase(suite, tc);
    return suite;
}
