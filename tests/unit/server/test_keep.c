/* test_keep.c: CONFIG SET for settings of one node on a slow disk, on virtual time. */
#include "base/log.h"
#include "config/keep.h"
#include "sim/world.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

#define SYNC_MS 700u

static struct hf_sim_world *world;
static struct hf_sim_node *node;
static struct hf_config config;
static struct hf_keeper *keeper;
static unsigned n_changes;

struct answer {
    unsigned calls;
    char why[512];
};

static void on_answer(void *arg, const char *why)
{
    struct answer *a = arg;

    a->calls++;
    snprintf(a->why, sizeof a->why, "%s", why ? why : "OK");
}

static void on_change(void *data)
{
    (void)data;
    n_changes++;
}

static void start(void)
{
    char *argv[] = {"holdfastd", "--dir", "/data"}, err[512];
    enum hf_config_want want;

    ck_assert_msg(hf_config_load(&config, 3, argv, &want, err, sizeof err) == 0, "%s", err);
    ck_assert_msg(hf_config_load_settings(&config, hf_sim_node_env(node)->fs, err, sizeof err) == 0, "%s", err);
    keeper = hf_keeper_open(hf_sim_node_env(node), &config, on_change, NULL);
    n_changes = 0;
}

static void set_up(void)
{
    hf_log_silence(true);
    world = hf_sim_world_new(1);
    node = hf_sim_node_new(world, 0);
    hf_sim_disk_be_strict(hf_sim_node_fs(node), 1);
    hf_sim_world_rules(world)->job_min_us = hf_sim_world_rules(world)->job_max_us = SYNC_MS * 1000;
    ck_assert_int_eq(hf_sim_node_env(node)->fs->mkdir(hf_sim_node_env(node)->fs, "/data"), 0);
    start();
}

static void tear_down(void)
{
    hf_keeper_close(keeper);
    hf_config_free(&config);
    hf_sim_node_free(node);
    ck_assert_ptr_null(hf_sim_world_left(world));
    hf_sim_world_free(world);
}

static void run_ms(uint64_t ms)
{
    hf_sim_world_run_until(world, hf_sim_world_now_ms(world) + ms);
}

static void ask(struct answer *a, const char *name, const char *value, const char *name2, const char *value2)
{
    struct hf_slice names[2] = {hf_slice_str(name), hf_slice_str(name2 ? name2 : "")};
    struct hf_slice values[2] = {hf_slice_str(value), hf_slice_str(value2 ? value2 : "")};

    *a = (struct answer){0};
    hf_keeper_set(keeper, names, values, name2 ? 2 : 1, on_answer, a);
}

/* The value is in effect, and answered, when the file has it; one write after the other. */
START_TEST(test_answers_wait_for_the_disk)
{
    struct answer a, b, c;

    ask(&a, "maxclients", "20", "timeout", "7");
    ask(&b, "maxclients", "21", NULL, NULL);
    run_ms(SYNC_MS / 2);
    ck_assert_uint_eq(a.calls + b.calls + n_changes, 0);
    ck_assert_uint_eq(config.maxclients, 10000);
    run_ms(SYNC_MS);
    ck_assert_str_eq(a.why, "OK");
    ck_assert_uint_eq(b.calls, 0);
    ck_assert_uint_eq(config.maxclients, 20);
    ck_assert_uint_eq(config.timeout_s, 7);
    ck_assert_uint_eq(n_changes, 1);
    /* What a node that ends was asked for is written still. */
    ask(&c, "save", "1 1", NULL, NULL);
    hf_keeper_close(keeper);
    ck_assert_str_eq(b.why, "OK");
    ck_assert_str_eq(c.why, "OK");
    hf_config_free(&config);
    start();
    ck_assert_uint_eq(config.maxclients, 21);
    ck_assert_uint_eq(config.timeout_s, 7);
}
END_TEST

/* The second is asked for while the first is being written. */
START_TEST(test_what_was_set_meanwhile_counts)
{
    struct answer a, b;

    ask(&a, "proto-max-bulk-len", "400mb", NULL, NULL);
    ask(&b, "client-query-buffer-limit", "300mb", NULL, NULL);
    run_ms(3 * SYNC_MS);
    ck_assert_str_eq(a.why, "OK");
    ck_assert_uint_eq(b.calls, 1);
    ck_assert_str_eq(b.why, "OK");
    ck_assert_uint_eq(config.bulk_bytes_max, 400u << 20);
    ck_assert_uint_eq(config.query_bytes_max, 300u << 20);
}
END_TEST

START_TEST(test_nothing_changes_that_cannot_be_kept)
{
    struct answer a, b;

    hf_sim_disk_fail(hf_sim_node_fs(node), HF_SIM_SYNC, 1, HF_E_NOSPC, false);
    ask(&a, "maxclients", "20", "save", "1 1");
    ask(&b, "timeout", "7", NULL, NULL);
    run_ms(3 * SYNC_MS);
    ck_assert_ptr_nonnull(strstr(a.why, "CONFIG SET failed - /data/settings cannot be written"));
    ck_assert_uint_eq(config.maxclients, 10000);
    ck_assert_str_eq(b.why, "OK");
    ck_assert_uint_eq(config.timeout_s, 7);
}
END_TEST

/* ---- what is tried first ------------------------------------------------------------------------------ */

static unsigned n_tried, n_taken, n_refused;

static void *begin_trial(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n)
{
    (void)data;
    (void)values;
    return n == 1 && hf_slice_is(names[0], "timeout") ? &n_tried : NULL;
}

static bool run_trial(void *trial, char *err, size_t err_size)
{
    snprintf(err, err_size, "CONFIG SET failed - not the first time");
    return ++*(unsigned *)trial > 1;
}

static void end_trial(void *trial, bool is_taken)
{
    ck_assert_ptr_eq(trial, &n_tried);
    *(is_taken ? &n_taken : &n_refused) += 1;
}

/* It is refused as a whole, and what was asked for behind it goes on. */
START_TEST(test_a_trial_comes_first)
{
    const struct hf_keeper_trial trial = {.begin = begin_trial, .run = run_trial, .end = end_trial};
    struct answer a, b, c;

    n_tried = n_taken = n_refused = 0;
    hf_keeper_set_trial(keeper, &trial);
    ask(&a, "timeout", "7", NULL, NULL);
    ask(&b, "maxclients", "20", NULL, NULL);
    ask(&c, "timeout", "8", NULL, NULL);
    run_ms(2 * SYNC_MS - 100);
    ck_assert_str_eq(a.why, "CONFIG SET failed - not the first time");
    ck_assert_uint_eq(config.timeout_s, 0);
    ck_assert_uint_eq(n_refused, 1);
    run_ms(3 * SYNC_MS);
    ck_assert_str_eq(b.why, "OK");
    ck_assert_str_eq(c.why, "OK");
    ck_assert_uint_eq(config.timeout_s, 8);
    ck_assert_uint_eq(n_tried, 2);
    ck_assert_uint_eq(n_taken, 1);
    ck_assert_uint_eq(n_refused, 1);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("keep");
    TCase *t = tcase_create("keep");
    SRunner *r = srunner_create(s);
    int failed;

    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, test_answers_wait_for_the_disk);
    tcase_add_test(t, test_what_was_set_meanwhile_counts);
    tcase_add_test(t, test_nothing_changes_that_cannot_be_kept);
    tcase_add_test(t, test_a_trial_comes_first);
    suite_add_tcase(s, t);
    srunner_run_all(r, CK_ENV);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed != 0;
}
