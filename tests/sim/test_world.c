/* test_world.c: tests of the simulated world: synced data survives, streams keep their order, partitions stall and
 * break streams, a crashed node is disconnected, and a seed reproduces a run exactly. */
#include "sim/world.h"

#include "base/buf.h"
#include "base/mem.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

static void run_ms(struct hf_sim_world *w, uint64_t ms)
{
    hf_sim_world_run_until(w, hf_sim_world_now_ms(w) + ms);
}

/* ---- the disk ------------------------------------------------------------------------------------ */

static struct hf_file *open_file(struct hf_fs *fs, const char *path)
{
    struct hf_file *f;

    ck_assert_int_eq(fs->open(fs, path, HF_FS_WRITE | HF_FS_CREATE, &f), HF_OK);
    return f;
}

static bool has_file(struct hf_fs *fs, const char *path)
{
    struct hf_file *f;
    int rc = fs->open(fs, path, HF_FS_READ, &f);

    if (rc == HF_OK)
        fs->close(fs, f);
    return rc == HF_OK;
}

static struct hf_sim_disk *strict_disk(uint64_t seed)
{
    struct hf_sim_disk *disk = hf_sim_disk_new();

    hf_sim_disk_be_strict(disk, seed);
    return disk;
}

/* The disk that is left takes the place of the old one. */
static void crash(struct hf_sim_disk **disk, struct hf_prng *prng)
{
    struct hf_sim_disk *left = hf_sim_disk_crash(*disk, prng);

    hf_sim_disk_free(*disk);
    *disk = left;
}

/* /d/a with 2048 bytes: 7 at the last sync, 1 since. /d/b, whose name was not synced. */
static void fill(struct hf_fs *fs)
{
    uint8_t page[2048];
    struct hf_file *f;

    ck_assert_int_eq(fs->mkdir(fs, "/d"), HF_OK);
    ck_assert_int_eq(fs->sync_dir(fs, "/"), HF_OK);
    f = open_file(fs, "/d/a");
    memset(page, 7, sizeof page);
    ck_assert_int_eq(fs->write(fs, f, 0, page, sizeof page), HF_OK);
    ck_assert_int_eq(fs->sync(fs, f), HF_OK);
    ck_assert_int_eq(fs->sync_dir(fs, "/d"), HF_OK);
    memset(page, 1, sizeof page);
    ck_assert_int_eq(fs->write(fs, f, 0, page, sizeof page), HF_OK);
    fs->close(fs, f);
    fs->close(fs, open_file(fs, "/d/b"));
}

START_TEST(synced_bytes_and_names_survive_others_may_not)
{
    int lost_write = 0, kept_write = 0, lost_name = 0, kept_name = 0, torn = 0;

    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct hf_sim_disk *disk = _i ? strict_disk(seed) : hf_sim_disk_new();
        struct hf_prng prng;
        uint8_t page[4096];
        bool is_sound = true;
        int ones = 0;

        hf_prng_seed(&prng, seed);
        fill(hf_sim_disk_ops(disk));
        crash(&disk, &prng);
        ck_assert_uint_eq(hf_sim_disk_look(disk, "/d/a", 0, page, sizeof page), 2048);
        for (size_t i = 0; i < 2048; i++) { /* an assertion for each byte would take seconds */
            is_sound &= page[i] == 1 || page[i] == 7;
            is_sound &= page[i] == page[i / 512 * 512]; /* sectors are whole */
            ones += page[i] == 1;
        }
        ck_assert(is_sound);
        lost_write += ones == 0;
        kept_write += ones == 2048;
        torn += ones != 0 && ones != 2048;
        if (has_file(hf_sim_disk_ops(disk), "/d/b"))
            kept_name++;
        else
            lost_name++;
        hf_sim_disk_free(disk);
    }
    ck_assert(lost_write > 20 && kept_write > 20 && torn > 20 && lost_name > 20 && kept_name > 20);
}
END_TEST

START_TEST(ended_process_leaves_what_it_wrote)
{
    struct hf_sim_disk *disk = hf_sim_disk_new(), *left;
    struct hf_prng prng;
    uint8_t page[4096];

    hf_prng_seed(&prng, 1);
    fill(hf_sim_disk_ops(disk));
    left = hf_sim_disk_exit(disk, &prng);
    hf_sim_disk_free(disk);
    ck_assert_uint_eq(hf_sim_disk_look(left, "/d/a", 0, page, sizeof page), 2048);
    ck_assert_uint_eq(page[0], 1);
    ck_assert(has_file(hf_sim_disk_ops(left), "/d/b"));
    crash(&left, NULL); /* of which nothing was synced */
    ck_assert_uint_eq(hf_sim_disk_look(left, "/d/a", 0, page, sizeof page), 2048);
    ck_assert_uint_eq(page[0], 7);
    ck_assert(!has_file(hf_sim_disk_ops(left), "/d/b"));
    hf_sim_disk_free(left);
}
END_TEST

/* The second of two names may outlive the first, a renamed file is there under one of its names, and a directory that
 * was not synced takes with it what is in it. */
START_TEST(names_of_a_strict_disk_survive_each_by_itself)
{
    int seen[4] = {0}, lost = 0;

    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct hf_sim_disk *disk = strict_disk(seed);
        struct hf_fs *fs = hf_sim_disk_ops(disk);
        struct hf_prng prng;

        hf_prng_seed(&prng, seed);
        fs->close(fs, open_file(fs, "/old"));
        ck_assert_int_eq(fs->sync_dir(fs, "/"), HF_OK);
        ck_assert_int_eq(fs->mkdir(fs, "/d"), HF_OK);
        fs->close(fs, open_file(fs, "/d/a"));
        ck_assert_int_eq(fs->sync_dir(fs, "/d"), HF_OK); /* and not its own name */
        fs->close(fs, open_file(fs, "/1"));
        fs->close(fs, open_file(fs, "/2"));
        ck_assert_int_eq(fs->rename(fs, "/old", "/new"), HF_OK);
        crash(&disk, &prng);
        fs = hf_sim_disk_ops(disk);
        seen[has_file(fs, "/1") + 2 * has_file(fs, "/2")]++;
        ck_assert(has_file(fs, "/old") != has_file(fs, "/new"));
        lost += !has_file(fs, "/d/a");
        hf_sim_disk_free(disk);
    }
    ck_assert(seen[0] > 10 && seen[1] > 10 && seen[2] > 10 && seen[3] > 10 && lost > 10 && lost < 90);
}
END_TEST

START_TEST(failures_limits_locks_and_directories)
{
    struct hf_sim_disk *disk = strict_disk(1);
    struct hf_fs *fs = hf_sim_disk_ops(disk);
    struct hf_file *f = open_file(fs, "/a"), *g = open_file(fs, "/a");
    uint64_t left;

    hf_sim_disk_fail(disk, HF_SIM_SYNC, 2, HF_E_IO, false);
    ck_assert_int_eq(fs->sync(fs, f), HF_OK);
    ck_assert_int_eq(fs->sync(fs, f), HF_E_IO);
    ck_assert_int_eq(fs->sync(fs, f), HF_OK);
    ck_assert_uint_eq(hf_sim_disk_syncs(disk), 3);
    hf_sim_disk_limit(disk, 1000);
    ck_assert_int_eq(fs->allocate(fs, f, 1001), HF_E_NOSPC);
    ck_assert_int_eq(fs->allocate(fs, f, 900), HF_OK);
    ck_assert_int_eq(fs->free_bytes(fs, "/", &left), HF_OK);
    ck_assert_uint_eq(left, 100);
    ck_assert_int_eq(fs->lock(fs, f), HF_OK);
    ck_assert_int_eq(fs->lock(fs, g), HF_E_LOCKED);
    fs->close(fs, f);
    ck_assert_int_eq(fs->lock(fs, g), HF_OK);
    fs->close(fs, g);
    ck_assert_int_eq(fs->open(fs, "/a", HF_FS_WRITE | HF_FS_CREATE | HF_FS_EXCL, &f), HF_E_EXISTS);
    ck_assert_int_eq(fs->open(fs, "/none/a", HF_FS_WRITE | HF_FS_CREATE, &f), HF_E_NOENT);
    ck_assert_int_eq(fs->mkdir(fs, "/none/d"), HF_E_NOENT);
    ck_assert_int_eq(fs->mkdir(fs, "/d"), HF_OK);
    ck_assert_int_eq(fs->mkdir(fs, "/d"), HF_E_EXISTS);
    hf_sim_disk_free(disk);
}
END_TEST

START_TEST(each_handle_hears_of_a_sync_that_lost_something)
{
    struct hf_sim_disk *disk = strict_disk(1);
    struct hf_fs *fs = hf_sim_disk_ops(disk);
    struct hf_file *f = open_file(fs, "/a"), *g = open_file(fs, "/a"), *late;

    hf_sim_disk_fail_at(disk, HF_SIM_SYNC, "", 1, HF_E_IO, false, 1);
    ck_assert_int_eq(fs->write(fs, f, 0, "x", 1), HF_OK);
    ck_assert_int_eq(fs->sync(fs, g), HF_E_IO);
    late = open_file(fs, "/a");
    ck_assert_int_eq(fs->sync(fs, g), HF_OK);
    ck_assert_int_eq(fs->sync(fs, late), HF_OK);
    ck_assert_int_eq(fs->sync(fs, f), HF_E_IO);
    ck_assert_int_eq(fs->sync(fs, f), HF_OK);
    ck_assert_uint_eq(hf_sim_disk_failures(disk, NULL), 2);
    fs->close(fs, f);
    fs->close(fs, g);
    fs->close(fs, late);
    hf_sim_disk_free(disk);
}
END_TEST

/* ---- streams ------------------------------------------------------------------------------------- */

struct end {
    struct hf_stream *stream;
    struct hf_buf got;
    int opens, closes, drains, rc;
    int pieces;
};

struct pair {
    struct hf_sim_world *w;
    struct hf_sim_node *nodes[2];
    struct hf_listener *listener;
    struct end client, server;
};

static void on_open(struct hf_stream *s)
{
    ((struct end *)s->data)->opens++;
}

static void on_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct end *e = s->data;

    hf_buf_put(&e->got, bytes, n);
    e->pieces++;
}

static void on_drain(struct hf_stream *s)
{
    ((struct end *)s->data)->drains++;
}

static void on_close(struct hf_stream *s, int rc)
{
    struct end *e = s->data;

    e->closes++;
    e->rc = rc;
    e->stream = NULL;
}

static const struct hf_stream_events stream_events = {
    .on_open = on_open, .on_data = on_data, .on_drain = on_drain, .on_close = on_close};

static void on_accept(void *data, struct hf_stream *s)
{
    struct pair *p = data;

    s->events = &stream_events;
    s->data = &p->server;
    p->server.stream = s;
}

static const struct hf_listener_events listener_events = {on_accept};

static void pair_init(struct pair *p, uint64_t seed)
{
    struct hf_env *a, *b;

    memset(p, 0, sizeof *p);
    p->w = hf_sim_world_new(seed);
    for (unsigned i = 0; i < 2; i++)
        p->nodes[i] = hf_sim_node_new(p->w, i);
    a = hf_sim_node_env(p->nodes[0]);
    b = hf_sim_node_env(p->nodes[1]);
    ck_assert_int_eq(b->listen(b, "n1:1", &listener_events, p, &p->listener), HF_OK);
    ck_assert_int_eq(a->connect(a, "n1:1", 1000, &stream_events, &p->client, &p->client.stream), HF_OK);
    ck_assert_int_eq(p->client.opens, 0);
    run_ms(p->w, 10);
    ck_assert_int_eq(p->client.opens, 1);
    ck_assert_ptr_nonnull(p->server.stream);
}

static void pair_free(struct pair *p)
{
    struct hf_env *b = hf_sim_node_env(p->nodes[1]);

    b->listener_close(b, p->listener);
    for (int i = 0; i < 2; i++)
        hf_sim_node_free(p->nodes[i]);
    hf_sim_world_free(p->w);
    hf_buf_free(&p->client.got);
    hf_buf_free(&p->server.got);
}

static void send_numbers(struct pair *p, uint32_t from, uint32_t to)
{
    for (uint32_t i = from; i < to; i++)
        ck_assert_int_eq(hf_stream_write(p->client.stream, (const uint8_t *)&i, sizeof i), HF_OK);
}

static void check_numbers(struct pair *p, uint32_t n)
{
    ck_assert_uint_eq(p->server.got.len, n * sizeof n);
    for (uint32_t i = 0; i < n; i++)
        ck_assert_uint_eq(hf_load_u32(p->server.got.data + i * sizeof i), i);
}

START_TEST(bytes_arrive_in_order_in_any_pieces)
{
    struct pair p;

    pair_init(&p, 1);
    for (uint32_t i = 0; i < 50; i++) {
        send_numbers(&p, i * 20, (i + 1) * 20);
        run_ms(p.w, i % 3);
    }
    hf_stream_close(p.client.stream, true);
    run_ms(p.w, 100);
    check_numbers(&p, 1000);
    ck_assert_int_gt(p.server.pieces, 10);
    ck_assert_int_eq(p.server.closes, 1);
    ck_assert_int_eq(p.server.rc, 0);
    ck_assert_int_eq(p.client.closes, 1);
    pair_free(&p);
}
END_TEST

START_TEST(partition_stalls_then_breaks)
{
    struct pair p;

    pair_init(&p, 2);
    hf_sim_world_block(p.w, 0, 1, true);
    send_numbers(&p, 0, 100);
    run_ms(p.w, 1000);
    ck_assert_uint_eq(p.server.got.len, 0);
    hf_sim_world_heal(p.w); /* in time: nothing is lost */
    send_numbers(&p, 100, 200);
    run_ms(p.w, 5000);
    check_numbers(&p, 200);
    ck_assert_int_eq(p.client.closes, 0);
    hf_sim_world_block(p.w, 0, 1, true);
    send_numbers(&p, 200, 300);
    run_ms(p.w, 10000);
    check_numbers(&p, 200);
    ck_assert_int_eq(p.client.closes, 1);
    ck_assert_int_eq(p.client.rc, HF_E_TIMEOUT);
    ck_assert_int_eq(p.server.closes, 0); /* it cannot know */
    pair_free(&p);
}
END_TEST

START_TEST(queued_bytes_are_counted_and_reading_can_stop)
{
    struct pair p;
    uint8_t *big = hf_calloc(1, 1 << 20);

    pair_init(&p, 3);
    hf_stream_read_stop(p.server.stream);
    ck_assert_int_eq(hf_stream_write(p.client.stream, big, 1 << 20), HF_OK);
    ck_assert_uint_gt(hf_stream_queued(p.client.stream), 500000);
    run_ms(p.w, 100);
    ck_assert_uint_eq(p.server.got.len, 0);
    hf_stream_read_start(p.server.stream);
    ck_assert_uint_eq(p.server.got.len, 0); /* never from inside the call */
    run_ms(p.w, 100);
    ck_assert_uint_eq(p.server.got.len, 1 << 20);
    ck_assert_uint_eq(hf_stream_queued(p.client.stream), 0);
    ck_assert_int_eq(p.client.drains, 1);
    hf_free(big);
    pair_free(&p);
}
END_TEST

START_TEST(pause_holds_everything_and_loses_nothing)
{
    struct pair p;

    pair_init(&p, 4);
    hf_sim_node_pause(p.nodes[1]);
    send_numbers(&p, 0, 100);
    run_ms(p.w, 60000);
    ck_assert_uint_eq(p.server.got.len, 0);
    ck_assert_int_eq(p.client.closes, 0);
    hf_sim_node_resume(p.nodes[1]);
    run_ms(p.w, 10);
    check_numbers(&p, 100);
    pair_free(&p);
}
END_TEST

START_TEST(crashed_node_is_cut_off_and_can_start_again)
{
    struct pair p;
    struct hf_env *a, *b;
    struct hf_stream *s;
    struct hf_sim_disk *disk;
    struct end late = {0};

    pair_init(&p, 5);
    a = hf_sim_node_env(p.nodes[0]);
    b = hf_sim_node_env(p.nodes[1]);
    hf_sim_node_crash(p.nodes[1], &disk);
    ck_assert_int_eq(p.server.closes, 0);
    (void)hf_stream_write(p.server.stream, (const uint8_t *)"x", 1);
    b->listener_close(b, p.listener);
    hf_sim_node_free(p.nodes[1]);
    ck_assert_int_eq(p.server.closes, 1);
    run_ms(p.w, 10);
    ck_assert_uint_eq(p.client.got.len, 0);
    ck_assert_int_eq(p.client.closes, 1);
    ck_assert_int_eq(p.client.rc, HF_E_CONN);
    ck_assert_int_eq(a->connect(a, "n1:1", 1000, &stream_events, &late, &s), HF_OK);
    run_ms(p.w, 10);
    ck_assert_int_eq(late.closes, 1);
    p.nodes[1] = hf_sim_node_new(p.w, 1);
    hf_sim_node_set_fs(p.nodes[1], disk);
    b = hf_sim_node_env(p.nodes[1]);
    ck_assert_int_eq(b->listen(b, "n1:1", &listener_events, &p, &p.listener), HF_OK);
    ck_assert_int_eq(a->connect(a, "n1:1", 1000, &stream_events, &p.client, &p.client.stream), HF_OK);
    run_ms(p.w, 10);
    send_numbers(&p, 0, 10);
    run_ms(p.w, 10);
    check_numbers(&p, 10);
    pair_free(&p);
}
END_TEST

START_TEST(one_seed_one_history)
{
    uint64_t first_draw = 0, draw;
    int first_pieces = 0;

    for (int round = 0; round < 2; round++) {
        struct pair p;

        pair_init(&p, 6);
        for (uint32_t i = 0; i < 30; i++) {
            send_numbers(&p, i * 20, (i + 1) * 20);
            (void)hf_sim_world_step(p.w, hf_sim_world_now_ms(p.w) + 1);
        }
        run_ms(p.w, 1000);
        check_numbers(&p, 600);
        draw = hf_prng_next(hf_sim_world_prng(p.w)); /* as many were drawn before */
        if (round == 0) {
            first_draw = draw;
            first_pieces = p.server.pieces;
        }
        ck_assert_uint_eq(draw, first_draw);
        ck_assert_int_eq(p.server.pieces, first_pieces);
        pair_free(&p);
    }
}
END_TEST

/* ---- timers, tasks, jobs ------------------------------------------------------------------------- */

struct trace {
    struct hf_env *env;
    char text[100];
    struct hf_timer t1, t2;
    struct hf_task task;
    struct hf_job job;
};

static void note(struct trace *r, char c)
{
    size_t n = strlen(r->text);

    ck_assert_uint_lt(n, sizeof r->text - 1);
    r->text[n] = c;
}

static void on_t1(struct hf_timer *t)
{
    struct trace *r = t->data;

    note(r, '1');
    r->env->post(r->env, &r->task);
}

static void on_t2(struct hf_timer *t)
{
    note(t->data, '2');
}

static void on_task(struct hf_task *t)
{
    note(t->data, 't');
}

static void on_run(struct hf_job *job)
{
    note(job->data, 'r');
}

static void on_done(struct hf_job *job)
{
    note(job->data, 'd');
}

START_TEST(timers_tasks_and_jobs_come_in_order)
{
    struct hf_sim_world *w = hf_sim_world_new(1);
    struct hf_sim_node *node = hf_sim_node_new(w, 0);
    struct trace r = {.env = hf_sim_node_env(node)};
    struct hf_env *env = r.env;
    struct hf_executor *ex;

    hf_sim_world_rules(w)->job_min_us = hf_sim_world_rules(w)->job_max_us = 5000;
    r.t1 = (struct hf_timer){.data = &r, .cb = on_t1};
    r.t2 = (struct hf_timer){.data = &r, .cb = on_t2};
    r.task = (struct hf_task){.data = &r, .cb = on_task};
    r.job = (struct hf_job){.data = &r, .run = on_run, .done = on_done};
    ck_assert_int_eq(env->executor_open(env, "work", &ex), HF_OK);
    env->timer_start(env, &r.t1, 1);
    env->timer_start(env, &r.t2, 1);
    env->executor_submit(env, ex, &r.job);
    run_ms(w, 100);
    ck_assert_str_eq(r.text, "1t2rd");
    env->executor_submit(env, ex, &r.job);
    env->executor_close(env, ex);
    ck_assert_str_eq(r.text, "1t2rdrd");
    env->post(env, &r.task);
    env->post(env, &r.task);
    env->unpost(env, &r.task);
    env->timer_start(env, &r.t1, 1);
    env->timer_stop(env, &r.t1);
    run_ms(w, 100);
    ck_assert_str_eq(r.text, "1t2rdrd");
    hf_sim_node_free(node);
    ck_assert_ptr_null(hf_sim_world_left(w));
    hf_sim_world_free(w);
}
END_TEST

/* What an owner forgets is found when its node goes. */
START_TEST(what_is_left_behind_is_named)
{
    struct hf_sim_world *w = hf_sim_world_new(1);
    struct hf_sim_node *node = hf_sim_node_new(w, 0);
    struct hf_env *env = hf_sim_node_env(node);
    struct hf_timer timer = {0};

    env->timer_start(env, &timer, 1);
    hf_sim_node_free(node);
    ck_assert_str_eq(hf_sim_world_left(w), "node 1 left 1 timers behind");
    hf_sim_world_free(w);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("world");
    TCase *t = tcase_create("world");
    SRunner *r = srunner_create(s);
    int failed;

    tcase_add_loop_test(t, synced_bytes_and_names_survive_others_may_not, 0, 2);
    tcase_add_test(t, ended_process_leaves_what_it_wrote);
    tcase_add_test(t, names_of_a_strict_disk_survive_each_by_itself);
    tcase_add_test(t, failures_limits_locks_and_directories);
    tcase_add_test(t, each_handle_hears_of_a_sync_that_lost_something);
    tcase_add_test(t, bytes_arrive_in_order_in_any_pieces);
    tcase_add_test(t, partition_stalls_then_breaks);
    tcase_add_test(t, queued_bytes_are_counted_and_reading_can_stop);
    tcase_add_test(t, pause_holds_everything_and_loses_nothing);
    tcase_add_test(t, crashed_node_is_cut_off_and_can_start_again);
    tcase_add_test(t, one_seed_one_history);
    tcase_add_test(t, timers_tasks_and_jobs_come_in_order);
    tcase_add_test(t, what_is_left_behind_is_named);
    suite_add_tcase(s, t);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
