/* test_long_reads.c: the turns of accounts in long reads, on the real threads. The reads end when the test says so. */
#include "fake_table.h"

#include "apply/internal.h"
#include "base/mem.h"
#include "uv/uv_env.h"

#define LIMIT_MS 20000u
#define MS_NS    UINT64_C(1000000)
#define N_READS  100u
#define QUIET    99u

struct read {
    struct hf_state_read req;
    atomic_uint n_starts; /* as a long read */
    bool is_answered;
};

static struct {
    struct hf_env *env;
    struct hf_stats *stats;
    struct hf_state *st;
    struct read reads[N_READS + 1];
    unsigned n_reads, n_answered;
    atomic_bool may_end;
    atomic_uint n_runs;
    uint64_t from_ns, held_ns, paused_ns;
} w;

static uint64_t now_ns(void)
{
    return w.env->boot_ns(w.env);
}

static void open_world(bool reads_take_long)
{
    struct hf_state_config config = {.store.path = test_path(), .reads_take_long = reads_take_long};
    struct hf_store_meta meta;
    char why[512] = "";

    memset(&w, 0, sizeof w);
    ck_assert_int_eq(hf_uv_env_open(&w.env), 0);
    w.stats = hf_stats_new();
    ck_assert_int_eq(
        hf_state_open(w.env, &config, &(struct hf_state_events){0}, w.stats, &w.st, &meta, why, sizeof why), 0);
    hf_state_set_stored(w.st, UINT64_MAX);
    hf_state_set_shared(w.st, true);
}

static void close_world(void)
{
    hf_state_close(w.st);
    ck_assert_uint_eq(w.n_answered, w.n_reads);
    hf_uv_env_close(w.env);
    hf_stats_free(w.stats);
}

static void stop_loop(struct hf_timer *timer)
{
    (void)timer;
    hf_uv_env_stop(w.env);
}

static void run_loop(void)
{
    struct hf_timer timer = {.cb = stop_loop};

    w.env->timer_start(w.env, &timer, 1);
    hf_uv_env_run(w.env);
}

#define RUN_UNTIL(condition)                                                                                           \
    for (uint64_t end_ns = now_ns() + LIMIT_MS * MS_NS; !(condition); run_loop())                                      \
    ck_assert_msg(now_ns() < end_ns, "timed out: %s", #condition)

static void on_read(struct hf_state_read *req)
{
    ((struct read *)req->data)->is_answered = true;
    w.n_answered++;
    hf_reply_free(&req->reply);
}

/* Each read has a lane of its own. */
static struct read *give_read(uint64_t account, const struct hf_command *command)
{
    struct read *r = &w.reads[w.n_reads++];

    r->req = (struct hf_state_read){.data = r, .cb = on_read, .command = command, .lane = r, .account = account};
    hf_state_read(w.st, &r->req);
    return r;
}

static void read_endless(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct read *r = HF_CONTAINER_OF(out, struct read, req.reply);

    (void)args;
    if (hf_store_may_go_on(cx->store))
        r->n_starts++;
    while (hf_store_may_go_on(cx->store) && !w.may_end)
        continue;
    hf_reply_ok(out);
}

static void read_short(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    (void)hf_store_may_go_on(cx->store);
    hf_reply_ok(out);
}

static const struct hf_command endless = {.name = "endless", .read = read_endless};
static const struct hf_command short_read = {.name = "short", .read = read_short};

static void begin_busy_accounts(unsigned n)
{
    open_world(true);
    for (unsigned i = 0; i < 10 * n; i++)
        give_read(1 + i % n, &endless);
    RUN_UNTIL(w.reads[0].n_starts != 0 && w.reads[n - 1].n_starts != 0);
}

START_TEST(test_r840_a_short_read_waits_for_no_very_long_one)
{
    unsigned n_busy = (unsigned)_i;

    begin_busy_accounts(n_busy);
    for (unsigned i = 1; i <= 3; i++) {
        give_read(QUIET, &short_read);
        RUN_UNTIL(w.n_answered == i);
    }
    ck_assert_uint_eq(w.reads[0].n_starts, 1);
    for (unsigned i = n_busy; i < 10 * n_busy; i++)
        ck_assert_uint_eq(w.reads[i].n_starts, 0);
    w.may_end = true;
    RUN_UNTIL(w.n_answered == w.n_reads);
    for (unsigned i = 0; i < w.n_reads; i++)
        ck_assert(!w.reads[i].req.is_failed);
    close_world();
}
END_TEST

static void on_swapped(struct hf_state_swap *swap)
{
    swap->data = NULL;
}

START_TEST(test_a_swap_or_a_close_ends_the_reads_of_both_readers)
{
    struct hf_state_swap swap = {.data = &w, .cb = on_swapped, .path = test_path_b()};

    begin_busy_accounts(2);
    if (_i == 1) {
        hf_state_swap(w.st, &swap);
        RUN_UNTIL(swap.data == NULL); /* a read that has left the old store may restart on the new one */
    }
    close_world();
    for (unsigned i = 0; i < w.n_reads; i++)
        ck_assert(w.reads[i].req.is_failed);
}
END_TEST

static void read_large(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    static const uint8_t value[1u << 20];

    (void)cx, (void)args;
    w.n_runs++;
    hf_reply_bulk(out, hf_slice(value, sizeof value));
}

static void read_runs(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx, (void)args;
    HF_CONTAINER_OF(out, struct read, req.reply)->n_starts = w.n_runs;
    hf_reply_ok(out);
}

/* Each large reply counts as a millisecond. */
START_TEST(test_large_reads_that_fill_the_queue_of_the_state_take_turns)
{
    static const struct hf_command large = {.name = "large", .read = read_large},
                                   runs = {.name = "runs", .read = read_runs};
    struct hf_log_entry *gate = entry_op(1, OP_GATE, hf_slice(NULL, 0));
    struct read *quiet;

    open_world(false);
    fake_gate_close();
    (void)hf_state_feed(w.st, gate, NULL);
    hf_log_entry_unref(gate);
    for (unsigned i = 0; i < N_READS; i++)
        give_read(1, &large);
    quiet = give_read(QUIET, &runs);
    run_loop();
    w.from_ns = now_ns();
    RUN_UNTIL(now_ns() > w.from_ns + 20 * MS_NS);
    fake_gate_open();
    RUN_UNTIL(w.n_answered == w.n_reads);
    ck_assert_uint_eq(quiet->n_starts, 20);
    close_world();
}
END_TEST

/* It keeps the state thread waiting between two pauses. */
static void read_without_pause(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint64_t from_ns;

    (void)args;
    if (!hf_store_may_go_on(cx->store))
        return;
    from_ns = now_ns();
    w.n_runs++;
    while (!hf_turns_is_wanted(&w.st->longs.turns) || now_ns() < from_ns + 70 * MS_NS)
        continue;
    w.held_ns = now_ns() - from_ns;
    (void)hf_store_may_go_on(cx->store);
    w.paused_ns = now_ns() - from_ns - w.held_ns;
    hf_reply_ok(out);
}

START_TEST(test_a_read_that_could_not_pause_leaves_the_store_to_others_for_as_long)
{
    static const struct hf_command command = {.name = "stubborn", .read = read_without_pause};

    open_world(true);
    give_read(1, &command);
    RUN_UNTIL(w.n_runs == 1);
    give_read(QUIET, &fake_applied);
    RUN_UNTIL(w.n_answered == 2);
    ck_assert_uint_ge(w.paused_ns, w.held_ns);
    close_world();
}
END_TEST

TCase *long_reads_case(void)
{
    TCase *tc = tcase_create("long_reads");

    tcase_add_checked_fixture(tc, make_test_dir, remove_test_dir);
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, test_r840_a_short_read_waits_for_no_very_long_one, 1, 4);
    tcase_add_loop_test(tc, test_a_swap_or_a_close_ends_the_reads_of_both_readers, 0, 2);
    tcase_add_test(tc, test_large_reads_that_fill_the_queue_of_the_state_take_turns);
    tcase_add_test(tc, test_a_read_that_could_not_pause_leaves_the_store_to_others_for_as_long);
    return tc;
}
