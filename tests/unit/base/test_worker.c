/* test_worker.c: jobs wait while their thread cannot be started; the turns of accounts; saved values, which use a
 * worker. */
#include "test_base.h"

#include "base/log.h"
#include "base/payer.h"
#include "base/saved.h"
#include "base/worker.h"

#include <stdlib.h>

static struct {
    int open_error;
    struct hf_timer *timer;
    char trace[32];
} fake;

static void note(char c)
{
    fake.trace[strlen(fake.trace)] = c;
}

static int open_executor(struct hf_env *env, const char *name, struct hf_executor **out)
{
    (void)name;
    if (fake.open_error == 0)
        *out = (struct hf_executor *)env;
    return fake.open_error;
}

static void submit(struct hf_env *env, struct hf_executor *ex, struct hf_job *job)
{
    ck_assert_ptr_eq(ex, env);
    note(*(char *)job->data);
}

static void close_executor(struct hf_env *env, struct hf_executor *ex)
{
    ck_assert_ptr_eq(ex, env);
    note('.');
}

static void start_timer(struct hf_env *env, struct hf_timer *timer, uint64_t ms)
{
    (void)env;
    ck_assert_uint_eq(ms, HF_WORKER_RETRY_MS);
    timer->heap_pos = 1;
    fake.timer = timer;
}

static void stop_timer(struct hf_env *env, struct hf_timer *timer)
{
    (void)env;
    timer->heap_pos = 0;
}

static void fire(void)
{
    ck_assert(hf_timer_is_active(fake.timer));
    stop_timer(NULL, fake.timer);
    fake.timer->cb(fake.timer);
}

static void run(struct hf_job *job)
{
    note(*(char *)job->data);
}

static void done(struct hf_job *job)
{
    (void)job;
    note('!');
}

static struct hf_env env = {.executor_open = open_executor,
                            .executor_submit = submit,
                            .executor_close = close_executor,
                            .timer_start = start_timer,
                            .timer_stop = stop_timer};
static char names[] = "abc";
static struct hf_job jobs[3];

static void submit_two_in_vain(struct hf_worker *w)
{
    hf_log_silence(true);
    memset(&fake, 0, sizeof fake);
    fake.open_error = HF_E_LIMIT;
    *w = (struct hf_worker){.name = "test"};
    for (int i = 0; i < 3; i++)
        jobs[i] = (struct hf_job){.data = names + i, .run = run, .done = done};
    hf_worker_submit(&env, w, &jobs[0]);
    hf_worker_submit(&env, w, &jobs[1]);
    fire();
    hf_log_silence(false);
    ck_assert_str_eq(fake.trace, "");
}

START_TEST(test_jobs_wait_in_order_for_the_thread)
{
    static struct hf_worker w;

    submit_two_in_vain(&w);
    fake.open_error = 0;
    fire();
    hf_worker_submit(&env, &w, &jobs[2]);
    hf_worker_close(&w);
    ck_assert_str_eq(fake.trace, "abc.");
}
END_TEST

START_TEST(test_close_completes_jobs_without_a_thread)
{
    static struct hf_worker w;

    submit_two_in_vain(&w);
    hf_worker_close(&w);
    ck_assert_str_eq(fake.trace, "a!b!");
    ck_assert(!hf_timer_is_active(fake.timer));
}
END_TEST

/* ---- turns, on an executor that runs when the test says so, and on virtual time ------------------- */

#define MS       UINT64_C(1000000)
#define ACCOUNTS 12u

struct timed {
    struct hf_job job;
    uint64_t ns;
    unsigned number; /* within its account */
};

static struct world {
    struct hf_worker worker;
    struct hf_job *first, *last; /* of the executor */
    uint64_t now_ns;
    struct timed jobs[4000];
    unsigned n_jobs;
    struct {
        unsigned n_submitted, n_done;
        uint64_t ns;
    } of[ACCOUNTS];
} world;

static void queue_job(struct hf_env *e, struct hf_executor *ex, struct hf_job *job)
{
    (void)e;
    (void)ex;
    job->next = NULL;
    *(world.first != NULL ? &world.last->next : &world.first) = job;
    world.last = job;
}

static void step(void)
{
    struct hf_job *job = world.first;

    ck_assert_ptr_nonnull(job);
    world.first = job->next;
    job->run(job);
    job->done(job);
}

static void drain(struct hf_env *e, struct hf_executor *ex)
{
    (void)e;
    (void)ex;
    while (world.first != NULL)
        step();
}

static uint64_t virtual_ns(struct hf_env *e)
{
    (void)e;
    return world.now_ns;
}

static struct hf_env timed_env = {.executor_open = open_executor,
                                  .executor_submit = queue_job,
                                  .executor_close = drain,
                                  .timer_stop = stop_timer,
                                  .boot_ns = virtual_ns};

static void spend(struct hf_job *job)
{
    const struct timed *t = job->data;

    ck_assert_uint_eq(hf_payer, job->payer);
    world.now_ns += t->ns;
    world.of[job->account].ns += t->ns;
}

static void check_order(struct hf_job *job)
{
    const struct timed *t = job->data;

    ck_assert_uint_eq(t->number, world.of[job->account].n_done++);
}

static struct hf_job *add(uint64_t account, unsigned n, uint64_t ns)
{
    struct timed *t = NULL;

    for (unsigned i = 0; i < n; i++) {
        t = &world.jobs[world.n_jobs++];
        *t = (struct timed){{.data = t, .run = spend, .done = check_order, .account = account},
                            .ns = ns,
                            .number = world.of[account].n_submitted++};
        t->job.payer = account != 0 ? HF_PAYER_NODE : HF_PAYER_NOBODY;
        hf_worker_submit(&timed_env, &world.worker, &t->job);
    }
    return &t->job;
}

static void begin_world(void)
{
    memset(&fake, 0, sizeof fake);
    memset(&world, 0, sizeof world);
    world.worker.name = "test";
}

static void end_world(void)
{
    hf_worker_close(&world.worker);
    for (unsigned i = 0; i < ACCOUNTS; i++)
        ck_assert_uint_eq(world.of[i].n_done, world.of[i].n_submitted);
}

START_TEST(test_accounts_get_equal_time_whatever_their_jobs_take)
{
    begin_world();
    add(1, 400, 100 * MS);
    add(2, 400, 10 * MS);
    add(3, 3000, MS);
    while (world.of[3].n_done < 3000) {
        step();
        for (unsigned i = 1; i <= 2; i++)
            ck_assert_int_le(llabs((int64_t)(world.of[i].ns - world.of[3].ns)), 101 * MS);
    }
    end_world();
}
END_TEST

/* The node is one of the accounts. */
START_TEST(test_a_small_job_waits_for_at_most_one_large_job)
{
    const uint64_t quiet = (uint64_t)_i;

    begin_world();
    for (unsigned account = 2; account < ACCOUNTS; account++)
        add(account, 100, (90 + account) * MS);
    for (unsigned i = 2; i < ACCOUNTS; i++) /* the size of their jobs is unknown at first */
        step();
    for (unsigned i = 0; i < 100; i++) {
        uint64_t began_ns = world.now_ns;

        add(quiet, 1, MS / 50);
        while (world.of[quiet].n_done == i)
            step();
        ck_assert_uint_le(world.now_ns - began_ns, 102 * MS);
        step();
    }
    end_world();
}
END_TEST

START_TEST(test_an_idle_account_saves_no_credit)
{
    begin_world();
    add(1, 200, MS);
    while (world.of[1].n_done < 100)
        step();
    add(2, 200, MS);
    while (world.of[2].n_done < 50)
        step();
    ck_assert_uint_ge(world.of[1].n_done, 148);
    end_world();
}
END_TEST

START_TEST(test_jobs_of_the_node_go_straight_to_the_executor)
{
    const struct hf_job *job;

    begin_world();
    add(1, 1, MS);
    step();
    job = add(0, 3, MS);
    ck_assert_ptr_eq(world.last, job);
    end_world();
}
END_TEST

START_TEST(test_only_a_waiting_job_can_be_canceled)
{
    struct hf_job *of_node, *first, *last;

    begin_world();
    of_node = add(0, 1, MS);
    first = add(1, 1, MS);
    last = add(1, 2, MS);
    ck_assert(!hf_worker_cancel(&world.worker, of_node));
    step();
    step();
    ck_assert(!hf_worker_cancel(&world.worker, first));
    ck_assert(hf_worker_cancel(&world.worker, last));
    world.of[1].n_submitted--;
    end_world();
    ck_assert_uint_eq(world.of[1].ns, 2 * MS);
}
END_TEST

/* ---- saved values -------------------------------------------------------------------------------- */

static int write_digit(struct hf_fs *fs, const char *dir, const char *path, int64_t value)
{
    (void)fs;
    ck_assert_str_eq(dir, "dir");
    ck_assert_str_eq(path, "dir/file");
    note((char)('0' + value));
    return 0;
}

/* Without a thread, the first write is still pending at every later change. */
START_TEST(test_a_saved_value_is_written_when_it_has_changed)
{
    static const struct {
        const char *calls, *writes; /* a digit sets that value; '!' overwrites the file */
    } cases[] = {{"0", ""}, {"11", "1"}, {"123", "13"}, {"10", "10"}, {"!", "0"}, {"1!", "11"}};
    static struct hf_saved s;

    hf_log_silence(true);
    memset(&fake, 0, sizeof fake);
    fake.open_error = HF_E_LIMIT;
    hf_saved_open(&s, &env, "dir", "file", write_digit);
    for (const char *call = cases[_i].calls; *call; call++) {
        if (*call == '!')
            hf_saved_overwrite(&s, s.value);
        else
            hf_saved_set(&s, *call - '0');
    }
    hf_saved_close(&s);
    hf_log_silence(false);
    ck_assert_str_eq(fake.trace, cases[_i].writes);
}
END_TEST

TCase *worker_case(void)
{
    TCase *tc = tcase_create("worker");

    tcase_add_test(tc, test_jobs_wait_in_order_for_the_thread);
    tcase_add_test(tc, test_close_completes_jobs_without_a_thread);
    tcase_add_test(tc, test_accounts_get_equal_time_whatever_their_jobs_take);
    tcase_add_loop_test(tc, test_a_small_job_waits_for_at_most_one_large_job, 0, 2);
    tcase_add_test(tc, test_an_idle_account_saves_no_credit);
    tcase_add_test(tc, test_jobs_of_the_node_go_straight_to_the_executor);
    tcase_add_test(tc, test_only_a_waiting_job_can_be_canceled);
    tcase_add_loop_test(tc, test_a_saved_value_is_written_when_it_has_changed, 0, 6);
    return tc;
}
