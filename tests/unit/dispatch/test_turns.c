/* test_turns.c: fairness between users, on virtual time. A model commits entries after a round trip at a limited
 * bandwidth, and applies them at a fixed time for each command. */
#include "fixture.h"

#include "acl/tenants.h"
#include "base/mem.h"
#include "command/ops.h"
#include "pipeline/pipeline.h"
#include "sql/sql.h"

#define US_NS   UINT64_C(1000)
#define MS_NS   UINT64_C(1000000)
#define BYTE_NS 50u
#define N_BUSY  200u

static uint8_t value[1u << 20];
static uint64_t script_ns;

static uint64_t cost_ns(uint16_t op)
{
    return op == HF_OP_EVAL || op == HF_OP_EXEC ? script_ns : US_NS;
}

static void lead(unsigned trip_ms)
{
    begin_rights = hf_rights_open();
    hf_rights_set(begin_rights, hf_slice_str("busy"), hf_slice_str("on nopass ~* &* +@all"));
    begin_has_defaults = true;
    begin_with(128u << 20, 1000);
    state.level = HF_LEVEL_MAX;
    state.cost_ns = cost_ns;
    role(HF_ROLE_LEADER, 1, 1);
    (void)hf_dispatcher_has_unapplied_change(d);
    test_env_turn(&te);
    test_env_pass(&te, trip_ms);
    commit_all();
}

static void end(void)
{
    finish();
    hf_rights_close(begin_rights);
    begin_rights = NULL;
    begin_has_defaults = false;
}

/* Unless `bytes` is 0, it is the length of the last word. */
static struct request *send_as(struct hf_lane *lane, const char *user, const char *line, size_t bytes)
{
    struct request *r = new_request(line);

    if (bytes != 0)
        r->words[r->req.args.n - 1] = hf_slice(value, bytes);
    r->req.user = hf_rights_find(begin_rights, hf_slice_str(user));
    ck_assert_ptr_nonnull(r->req.user);
    r->req.context.carrier.realm = r->req.user->tenant != NULL ? r->req.user->tenant->realm : 0;
    hf_lane_submit(lane, &r->req);
    return r;
}

static uint32_t count_in_entry(const struct hf_log_entry *e, uint16_t wanted)
{
    struct hf_entry_reader in;
    struct hf_slice payload;
    uint32_t n = 0;
    uint16_t op;

    ck_assert_int_eq(hf_entry_decode(&in, hf_slice(e->data, e->len)), 0);
    while (hf_entry_next(&in, &op, &payload))
        n += op == wanted;
    return n;
}

static uint32_t count_in_log(uint16_t op)
{
    uint32_t n = 0;

    test_env_pass(&te, 5);
    for (uint64_t i = 1; i <= consensus.last_index; i++)
        n += count_in_entry(consensus.log[i], op);
    return n;
}

/* ---- loads on the model ------------------------------------------------------------------------------- */

struct client {
    const char *user, *line;
    size_t bytes;
    uint64_t pause_ns;
    struct hf_lane *lane;
    struct request *request;
    uint64_t due_ns, n, sum_us;
};

static struct {
    uint64_t trip_ns, disk_ns, state_ns; /* the latter two: until when it is busy */
    uint64_t seen, commit_ns[TEST_LOG_MAX], applied_ns[TEST_LOG_MAX];
    struct client clients[N_BUSY + 1];
    unsigned n_clients;
} model;

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static void step_log(void)
{
    while (model.seen < consensus.last_index) {
        const struct hf_log_entry *e = consensus.log[++model.seen];

        model.disk_ns = later(model.disk_ns, te.boot_ns) + (uint64_t)e->len * BYTE_NS;
        model.commit_ns[model.seen] = model.disk_ns + model.trip_ns;
        model.state_ns = later(model.state_ns, model.commit_ns[model.seen]) + count_in_entry(e, HF_OP_EVAL) * script_ns;
        model.applied_ns[model.seen] = model.state_ns;
    }
    test_env_pass(&te, 1);
    while (consensus.delivered_index < model.seen && model.commit_ns[consensus.delivered_index + 1] <= te.boot_ns)
        test_consensus_commit(&consensus, consensus.delivered_index + 1);
    while (state.entries && model.applied_ns[state.applied_index + 1] <= te.boot_ns)
        test_state_apply(&state, 1);
    test_env_turn(&te);
}

static void step_client(struct client *c)
{
    if (c->request && c->request->calls != 0) {
        c->n++;
        c->sum_us += c->request->req.duration_us;
        c->due_ns = te.boot_ns + c->pause_ns;
        ck_assert_uint_ne(c->request->req.entry, 0);
        hf_free(c->request);
        c->request = NULL;
    }
    if (c->request == NULL && te.boot_ns >= c->due_ns)
        c->request = send_as(c->lane, c->user, c->line, c->bytes);
}

/* Returns the number of replies to clients without pauses. */
static uint64_t run_ms(unsigned ms)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < model.n_clients; i++)
        model.clients[i].n = model.clients[i].sum_us = 0;
    for (; ms > 0; ms--) {
        for (unsigned i = 0; i < model.n_clients; i++)
            step_client(&model.clients[i]);
        test_env_turn(&te);
        test_consensus_answer_gates(&consensus, 0); /* a script may be tried as a read */
        test_state_answer_reads(&state);
        step_log();
    }
    for (unsigned i = 0; i < model.n_clients; i++)
        n += model.clients[i].pause_ns == 0 ? model.clients[i].n : 0;
    return n;
}

static struct client *add_clients(unsigned n, struct client client)
{
    for (unsigned i = 0; i < n; i++) {
        client.lane = hf_lane_open(d);
        model.clients[model.n_clients++] = client;
    }
    return &model.clients[model.n_clients - n];
}

static void begin_model(unsigned trip_ms)
{
    lead(trip_ms);
    memset(&model, 0, sizeof model);
    model.trip_ns = trip_ms * MS_NS;
    script_ns = 5 * MS_NS;
}

static void end_model(void)
{
    for (unsigned i = 0; i < model.n_clients; i++) {
        if (model.clients[i].request && model.clients[i].request->calls != 0)
            hf_free(model.clients[i].request);
        hf_lane_close(model.clients[i].lane, release);
    }
    end();
}

static uint64_t mean_ms(const struct client *c)
{
    ck_assert_uint_ne(c->n, 0);
    return c->sum_us / c->n / 1000;
}

/* The model can do 200 of each in a second. */
static const struct client loads[] = {{.user = "busy", .line = "set k v", .bytes = 100000},
                                      {.user = "busy", .line = "hf.produce t value v", .bytes = 100000},
                                      {.user = "busy", .line = "eval return 0"}};
static const struct client quiet_client = {.user = "default", .line = "set q v", .pause_ns = 23 * MS_NS};

START_TEST(test_a_quiet_user_waits_little_and_a_busy_one_keeps_its_rate)
{
    unsigned trip_ms = _i % 2 ? 60 : 2;
    struct client *quiet;

    begin_model(trip_ms);
    add_clients(N_BUSY, loads[_i / 2]);
    run_ms(1000);
    ck_assert_uint_ge(run_ms(2000), 400 * 95 / 100); /* replies arrive in batches */
    quiet = add_clients(1, quiet_client);
    run_ms(500);
    ck_assert_uint_ge(run_ms(1000), 200 * 80 / 100);
    ck_assert_uint_le(mean_ms(quiet), 10 * trip_ms);
    end_model();
}
END_TEST

START_TEST(test_a_write_passes_the_records_of_its_user)
{
    struct client *quiet;

    begin_model(2);
    add_clients(N_BUSY, loads[1]);
    quiet = add_clients(1, (struct client){.user = "busy", .line = "set q v", .pause_ns = 23 * MS_NS});
    run_ms(1500);
    run_ms(1000);
    ck_assert_uint_le(mean_ms(quiet), 20);
    end_model();
}
END_TEST

START_TEST(test_a_standing_queue_does_not_raise_its_own_limit)
{
    struct client *quiet;

    begin_model(10);
    add_clients(N_BUSY, loads[0]);
    quiet = add_clients(1, quiet_client);
    run_ms(7000);
    run_ms(500);
    ck_assert_uint_le(mean_ms(quiet), 60);
    end_model();
}
END_TEST

START_TEST(test_the_window_follows_a_longer_round_trip)
{
    begin_model(1);
    add_clients(N_BUSY, loads[0]);
    add_clients(1, quiet_client);
    run_ms(500);
    model.trip_ns = 60 * MS_NS;
    run_ms(10000);
    ck_assert_uint_ge(run_ms(1000), 200 * 80 / 100);
    end_model();
}
END_TEST

START_TEST(test_a_renewal_passes_the_bulk_load_of_its_user)
{
    struct client *renewal;

    begin_model(2);
    add_clients(N_BUSY, loads[_i]);
    renewal = add_clients(1, (struct client){.user = "busy", .line = "hf.lease keepalive 1", .pause_ns = MS_NS});
    run_ms(500);
    run_ms(1000);
    ck_assert_uint_le(mean_ms(renewal), 200);
    end_model();
}
END_TEST

START_TEST(test_busy_users_get_equal_shares_regardless_of_their_connections)
{
    struct client other_load = loads[_i], *few;
    uint64_t n, n_few = 0;

    begin_model(2);
    other_load.user = "default";
    add_clients(N_BUSY - 10, loads[_i]);
    few = add_clients(10, other_load);
    run_ms(1000);
    n = run_ms(1000);
    for (unsigned i = 0; i < 10; i++)
        n_few += few[i].n;
    ck_assert_uint_ge(n_few * 100, n * 40);
    ck_assert_uint_le(n_few * 100, n * 60);
    end_model();
}
END_TEST

static void add_to_tenant(const char *user)
{
    struct hf_buf text = {0};

    hf_tenant_record_encode(&(struct hf_tenant_record){.realm = 1u << 14}, &text);
    hf_rights_set(begin_rights, hf_slice_str(" acme"), hf_buf_slice(&text));
    hf_rights_set(begin_rights, hf_slice_str(user), hf_slice_str("on nopass tenant=acme ~* &* +@all"));
    hf_buf_free(&text);
}

START_TEST(test_the_users_of_a_tenant_have_one_share)
{
    static const char *const users[] = {"a", "b", "c", "d"};
    struct client load = loads[0], *others;
    uint64_t n, n_others = 0;

    begin_model(2);
    others = add_clients(20, load);
    for (unsigned i = 0; i < 4; i++) {
        add_to_tenant(load.user = users[i]);
        add_clients(20, load);
    }
    run_ms(1000);
    n = run_ms(1000);
    for (unsigned i = 0; i < 20; i++)
        n_others += others[i].n;
    ck_assert_uint_ge(n_others * 100, n * 40);
    ck_assert_uint_le(n_others * 100, n * 60);
    end_model();
}
END_TEST

START_TEST(test_r598_only_the_first_command_for_a_new_user_needs_no_barrier)
{
    static const char *const lines[] = {"acl setuser a on", "hf.tenant create b pw", "acl setuser a off",
                                        "acl setuser b off", "acl setuser busy off"};
    struct hf_lane *lane;

    lead(0);
    lane = hf_lane_open(d);
    for (int i = 0; i < 3; i++) {
        send_as(lane, "default", lines[i < 2 ? i : 2 + _i], 0);
        test_env_pass(&te, 5);
        ck_assert_int_eq(hf_dispatcher_has_unapplied_change(d), i == 2);
    }
    hf_lane_close(lane, release);
    settle();
    ck_assert(!hf_dispatcher_has_unapplied_change(d));
    end();
}
END_TEST

/* ---- slow commands ------------------------------------------------------------------------------------ */

static struct request *calls[N_BUSY];

static struct hf_lane *send_calls(const char *line, size_t bytes)
{
    struct hf_lane *lane = hf_lane_open(d);

    for (unsigned i = 0; i < N_BUSY; i++)
        calls[i] = send_as(lane, "busy", line, bytes);
    return lane;
}

static void close_calls(struct hf_lane *lane)
{
    for (unsigned i = 0; i < N_BUSY; i++)
        if (calls[i]->calls != 0)
            hf_free(calls[i]);
    hf_lane_close(lane, release);
}

/* Two calls are applied, and the third is in the log. */
static struct hf_lane *begin_endless(void)
{
    struct hf_lane *lane;

    lead(0);
    script_ns = 9000 * MS_NS;
    lane = send_calls("eval loop 0", 0);
    ck_assert_uint_eq(count_in_log(HF_OP_EVAL), 2);
    commit_all();
    ck_assert_uint_eq(count_in_log(HF_OP_EVAL), 3);
    return lane;
}

START_TEST(test_r380_waiting_calls_end_with_their_client)
{
    close_calls(begin_endless());
    settle();
    ck_assert_uint_eq(count_in_log(HF_OP_EVAL), 3);
    end();
}
END_TEST

START_TEST(test_r380_waiting_calls_end_with_their_permission)
{
    struct hf_lane *lane = begin_endless();

    hf_rights_set(begin_rights, hf_slice_str("busy"), hf_slice_str("on nopass ~* &* -@all"));
    ck_assert_uint_eq(count_in_log(HF_OP_EVAL), 3);
    for (unsigned i = 3; i < N_BUSY; i++)
        ck_assert_int_eq(calls[i]->req.outcome, HF_OUTCOME_DENIED);
    close_calls(lane);
    end();
}
END_TEST

START_TEST(test_r380_waiting_calls_end_with_their_tenant)
{
    struct hf_rights_user *user;
    struct hf_lane *lane;
    uint32_t n;

    lead(0);
    add_to_tenant("busy");
    user = hf_rights_hold(hf_rights_find(begin_rights, hf_slice_str("busy")));
    lane = send_calls("eval loop 0", 0);
    n = count_in_log(HF_OP_IN);
    ck_assert(n != 0 && n < 10);
    hf_rights_set(begin_rights, hf_slice_str(" acme"), hf_slice_str(""));
    hf_rights_set(begin_rights, hf_slice_str("busy"), hf_slice_str("on nopass ~* &* +@all"));
    settle();
    ck_assert_uint_eq(count_in_log(HF_OP_IN), n);
    for (unsigned i = n; i < N_BUSY; i++)
        ck_assert_int_eq(calls[i]->req.outcome, HF_OUTCOME_DENIED);
    close_calls(lane);
    hf_rights_release(user);
    end();
}
END_TEST

START_TEST(test_the_wait_for_a_turn_does_not_count_towards_noleader)
{
    struct hf_lane *lane = begin_endless();

    test_consensus_commit(&consensus, consensus.last_index);
    test_env_pass(&te, 5000);
    role(HF_ROLE_FOLLOWER, 2, 0);
    test_env_pass(&te, 900);
    ck_assert_int_eq(calls[3]->calls + calls[N_BUSY - 1]->calls, 0);
    test_env_pass(&te, 200);
    ck_assert_int_eq(calls[N_BUSY - 1]->req.outcome, HF_OUTCOME_NO_LEADER);
    close_calls(lane);
    end();
}
END_TEST

START_TEST(test_other_writes_of_the_same_user_pass_slow_calls)
{
    struct hf_lane *lane = begin_endless(), *second = hf_lane_open(d);

    send_as(second, "busy", "set k v", 0);
    ck_assert_uint_eq(count_in_log(HF_OP_SET), 1);
    hf_lane_close(second, release);
    close_calls(lane);
    end();
}
END_TEST

START_TEST(test_a_script_that_has_become_slow_is_held_while_it_runs)
{
    struct hf_lane *lane, *first;

    lead(0);
    script_ns = US_NS;
    lane = send_calls("eval loop 0", 0);
    for (unsigned i = 0; i < 4; i++) {
        test_env_pass(&te, 5);
        commit_all();
    }
    ck_assert_int_eq(calls[N_BUSY - 1]->calls, 1);
    close_calls(lane);
    first = hf_lane_open(d);
    send_as(first, "busy", "eval loop 0", 0);
    test_env_pass(&te, 5);
    test_consensus_commit(&consensus, consensus.last_index);
    test_env_pass(&te, 100);
    lane = send_calls("eval loop 0", 0);
    ck_assert_uint_eq(count_in_log(HF_OP_EVAL), N_BUSY + 2);
    close_calls(lane);
    hf_lane_close(first, release);
    end();
}
END_TEST

START_TEST(test_few_of_many_different_new_scripts_are_proposed)
{
    struct hf_lane *lane;

    lead(0);
    lane = send_calls("eval loop 0", 0);
    for (unsigned i = 0; i < N_BUSY; i++)
        calls[i]->text[1][0] = (char)i;
    ck_assert_uint_eq(count_in_log(HF_OP_EVAL), 2);
    close_calls(lane);
    end();
}
END_TEST

/* ---- requests that use up their budget ---------------------------------------------------------------- */

#define BUDGET_NS (200 * MS_NS)

/* The node is shared, and the log is empty. */
static struct hf_lane *begin_shared(void)
{
    struct hf_lane *lane;

    lead(0);
    lane = hf_lane_open(d);
    for (unsigned i = 0; i < 4; i++) {
        struct request *r = send_as(lane, i % 2 ? "busy" : "default", "set k v", 0);

        settle();
        hf_free(r);
    }
    return lane;
}

/* Returns how many of the calls are proposed before the first is applied. Then all end. */
static uint32_t count_burst(struct hf_lane *lane, uint16_t op)
{
    uint32_t before = 0, n;

    for (uint64_t i = 1; i <= consensus.last_index; i++)
        before += count_in_entry(consensus.log[i], op);
    n = count_in_log(op) - before;
    while (calls[N_BUSY - 1]->calls == 0)
        settle();
    close_calls(lane);
    return n;
}

static void make_transaction(struct request *r, const char *command, unsigned n)
{
    static struct hf_slice words[2 + 20 * 4];
    struct hf_slice one[] = {hf_slice_str("3"), hf_slice_str(command), hf_slice_str("a"), hf_slice_str("1")};

    words[0] = hf_slice_str("_exec");
    words[1] = hf_slice_str("0");
    for (unsigned i = 0; i < n; i++)
        memcpy(words + 2 + 4 * (size_t)i, one, sizeof one);
    r->req.args = (struct hf_args){words, 2 + 4 * n};
    r->req.command = hf_command_internal(words[0]);
}

START_TEST(test_few_of_the_first_transactions_that_may_be_slow_are_proposed)
{
    static const char *const commands[] = {"sdiffstore", "lcs", "append"};
    struct hf_lane *lane = begin_shared();

    script_ns = US_NS;
    for (unsigned i = 0; i < N_BUSY; i++) {
        calls[i] = new_request("ping");
        make_transaction(calls[i], commands[_i], _i == 2 ? 20 : 1);
        calls[i]->req.user = hf_rights_find(begin_rights, hf_slice_str("busy"));
        hf_lane_submit(lane, &calls[i]->req);
    }
    ck_assert_uint_eq(count_burst(lane, HF_OP_EXEC), 2);
    end();
}
END_TEST

/* The burst has the same script as the earlier calls, or each call has a new one. */
START_TEST(test_calls_one_at_a_time_do_not_vouch_for_a_burst)
{
    struct hf_lane *lane = begin_shared();

    script_ns = US_NS;
    for (int i = 0; i < 50; i++) {
        struct request *r = send_as(lane, "busy", "eval loop 0", 0);

        r->text[1][1] = (char)('o' + i * _i);
        settle();
        hf_free(r);
    }
    hf_lane_close(lane, release);
    lane = send_calls("eval loop 0", 0);
    for (int i = 0; _i == 1 && i < (int)N_BUSY; i++)
        calls[i]->text[1][0] = (char)(i + 'm');
    ck_assert_uint_eq(count_burst(lane, HF_OP_EVAL), 2);
    end();
}
END_TEST

START_TEST(test_fast_calls_do_not_clear_the_way_after_a_slow_one)
{
    struct hf_lane *lane = begin_shared();
    struct request *slow = send_as(lane, "busy", "eval slow 0", 0);

    script_ns = 2 * BUDGET_NS;
    settle();
    hf_free(slow);
    hf_lane_close(lane, release);
    script_ns = US_NS;
    for (unsigned i = 0; i < 2; i++)
        ck_assert_uint_le(count_burst(send_calls("eval fast 0", 0), HF_OP_EVAL), 2);
    test_env_pass(&te, 4000);
    (void)count_burst(send_calls("eval fast 0", 0), HF_OP_EVAL);
    ck_assert_uint_eq(count_burst(send_calls("eval fast 0", 0), HF_OP_EVAL), N_BUSY);
    end();
}
END_TEST

START_TEST(test_a_quiet_user_waits_for_two_budgets_at_most)
{
    struct client *quiet;

    begin_model(2);
    script_ns = BUDGET_NS;
    quiet = add_clients(1, quiet_client);
    add_clients(N_BUSY, loads[2]);
    for (unsigned ms = 0; ms < 3000; ms++) {
        run_ms(1);
        ck_assert_uint_le(quiet->sum_us, 2 * BUDGET_NS / US_NS + 10000);
    }
    end_model();
}
END_TEST

/* The slow user has one connection, or a new one for each call. Each call takes as long as 28 of the other's writes,
 * which exceed the window and are thus committed singly. */
START_TEST(test_a_spent_budget_counts_in_the_turn_of_its_user)
{
    struct client *slow;
    uint64_t n = 0, n_slow = 0;

    begin_model(2);
    script_ns = BUDGET_NS;
    add_clients(N_BUSY, (struct client){.user = "default", .line = "set k v", .bytes = 100000});
    slow = add_clients(1, (struct client){.user = "busy", .line = "eval return 0", .pause_ns = MS_NS});
    for (unsigned ms = 0; ms < 4000; ms++) {
        n += run_ms(1);
        n_slow += slow->n;
        if (_i == 1 && slow->n != 0) {
            hf_lane_close(slow->lane, release);
            slow->lane = hf_lane_open(d);
        }
    }
    ck_assert_uint_ge(n_slow, 5);
    ck_assert_uint_ge(n, 20 * n_slow);
    end_model();
}
END_TEST

/* ---- other queues ------------------------------------------------------------------------------------- */

START_TEST(test_a_quiet_user_is_forwarded_beside_a_full_window)
{
    struct hf_lane *lane, *quiet;
    uint32_t n;

    lead(0);
    role(HF_ROLE_FOLLOWER, 2, 2);
    lane = send_calls("set k v", 200000);
    test_env_turn(&te);
    n = to2.sent;
    ck_assert_uint_lt(n, N_BUSY);
    quiet = hf_lane_open(d);
    send_as(quiet, "default", "set q v", 200000);
    test_env_turn(&te);
    ck_assert_uint_eq(to2.sent, n + 1);
    hf_lane_close(quiet, release);
    close_calls(lane);
    end();
}
END_TEST

START_TEST(test_a_push_is_forwarded_beside_a_window_full_of_pops)
{
    struct hf_lane *lanes[N_BUSY], *pusher;
    uint32_t n;

    lead(0);
    role(HF_ROLE_FOLLOWER, 2, 2);
    for (unsigned i = 0; i < N_BUSY; i++) {
        struct request *r = new_request("blpop q 0");

        r->words[1] = hf_slice(value, 200000);
        r->req.user = hf_rights_find(begin_rights, hf_slice_str("busy"));
        lanes[i] = hf_lane_open(d);
        hf_lane_submit(lanes[i], &r->req);
    }
    test_env_turn(&te);
    n = to2.sent;
    ck_assert_uint_lt(n, N_BUSY);
    pusher = hf_lane_open(d);
    send_as(pusher, "busy", "rpush q v", 200000);
    test_env_turn(&te);
    ck_assert_uint_eq(to2.sent, n + 1);
    hf_lane_close(pusher, release);
    for (unsigned i = 0; i < N_BUSY; i++)
        hf_lane_close(lanes[i], release);
    end();
}
END_TEST

START_TEST(test_slow_reads_of_one_user_do_not_fill_the_queue_of_the_state)
{
    struct hf_lane *lane, *quiet;
    struct request *read;

    lead(0);
    state.read_ns = MS_NS;
    quiet = hf_lane_open(d);
    for (unsigned round = 0; round < 3; round++) {
        lane = send_calls("smembers s", 0);
        read = send_as(quiet, "default", "smembers q", 0);
        settle();
        settle();
        ck_assert(round < 2 || read->order < calls[5]->order);
        for (unsigned i = 1; i < N_BUSY; i++)
            ck_assert_uint_lt(calls[i - 1]->order, calls[i]->order);
        check_done(read, "read");
        close_calls(lane);
    }
    hf_lane_close(quiet, release);
    end();
}
END_TEST

static void find_large_value(struct hf_state *st, struct hf_state_read *read)
{
    (void)st;
    hf_reply_bulk(&read->reply, hf_slice(value, 20000));
}

START_TEST(test_large_gets_of_one_user_do_not_fill_the_queue_of_the_state)
{
    struct hf_lane *first = begin_shared(), *quiet = hf_lane_open(d), *lane;
    struct request *read;

    state.read_ns = MS_NS;
    state.on_read = find_large_value;
    for (unsigned i = 0; i < 2; i++) {
        read = send_as(first, "busy", "get k", 0);
        settle();
        hf_free(read);
    }
    lane = send_calls("get k", 0);
    read = send_as(quiet, "default", "get q", 0);
    while (calls[N_BUSY - 1]->calls == 0)
        settle();
    ck_assert_uint_lt(read->order, calls[5]->order);
    for (unsigned i = 1; i < N_BUSY; i++)
        ck_assert_uint_lt(calls[i - 1]->order, calls[i]->order);
    hf_free(read);
    close_calls(lane);
    hf_lane_close(first, release);
    hf_lane_close(quiet, release);
    end();
}
END_TEST

static struct hf_dispatch_req *statements[N_BUSY];
static unsigned n_statements;

static void take_statement(void *data, struct hf_dispatch_req *req, struct hf_plan *plan, uint64_t term)
{
    (void)data, (void)plan, (void)term;
    statements[n_statements++] = req;
}

START_TEST(test_other_slow_commands_of_sql_count_like_scripts)
{
    struct hf_slice words[] = {hf_slice_str(_i == 0 ? "incrby" : "sdiffstore"), hf_slice_str("a"), hf_slice_str("1")};
    struct hf_buf commands = {0}, error = {0};

    ck_assert(hf_sql_put_command(HF_LEVEL_MAX, words, 3, &commands, &error));
    ck_assert_int_eq(hf_sql_hash_scripts(0, hf_buf_slice(&commands)) != 0, _i);
    hf_buf_free(&commands);
}
END_TEST

static void ignore_lane(void *data, const struct hf_lane *lane)
{
    (void)data, (void)lane;
}

static void on_result(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_dispatch_req *req = op->data;

    hf_buf_put(&req->reply.buf, reply.ptr, reply.len);
    hf_dispatch_end_sql(req, fate, op->index);
}

static int propose_commands(struct hf_dispatch_req *req, size_t bytes, uint32_t scripts_hash)
{
    struct hf_plan plan = {.op = HF_OP_FIRST_SQL, .scripts_hash = scripts_hash};
    int rc;

    hf_buf_put(&plan.payload, value, bytes);
    req->op.propose = (struct hf_propose_req){.data = req, .cb = on_result};
    rc = hf_dispatch_propose_sql(req, &req->op.propose, &plan);
    hf_plan_free(&plan);
    return rc;
}

/* The statement has added 1 MiB to hf_commands. */
static int propose_result(struct hf_dispatch_req *req)
{
    return propose_commands(req, sizeof value, 0);
}

static bool never_defers(void *data)
{
    (void)data;
    return false;
}

static bool has_no_deferred(void *data, const struct hf_lane *lane, uint64_t id)
{
    (void)data, (void)lane, (void)id;
    return false;
}

static void ignore_request(void *data, struct hf_dispatch_req *req)
{
    (void)data, (void)req;
}

static void begin_sql(void)
{
    begin_model(2);
    n_statements = 0;
    hf_dispatcher_set_sql(d, &(struct hf_dispatch_sql){.write = take_statement,
                                                       .defers = never_defers,
                                                       .has_deferred = has_no_deferred,
                                                       .forward = ignore_request,
                                                       .leave = ignore_lane});
}

START_TEST(test_sql_is_charged_with_what_it_adds_to_the_log)
{
    uint64_t n = 0;

    begin_sql();
    add_clients(N_BUSY, loads[0]);
    add_clients(1, (struct client){.user = "default", .line = "sql.exec insert", .pause_ns = 1});
    for (unsigned ms = 0; ms < 3000; ms++) {
        n += run_ms(1);
        if (n_statements != 0)
            ck_assert_int_eq(propose_result(statements[--n_statements]), 0);
    }
    ck_assert_uint_ge(n, 600 * 40 / 100);
    ck_assert_uint_le(n, 600 * 70 / 100);
    end_model();
}
END_TEST

START_TEST(test_only_proposed_sql_occupies_the_window)
{
    struct hf_lane *lane;
    unsigned n = 0;

    begin_sql();
    lane = send_calls("sql.exec insert", 50000);
    test_env_turn(&te);
    ck_assert_uint_eq(n_statements, N_BUSY);
    while (propose_result(statements[n]) == 0)
        n++;
    ck_assert_uint_eq(n, 4);
    settle();
    ck_assert_int_eq(propose_result(statements[n++]), 0);
    close_calls(lane);
    while (n < N_BUSY)
        hf_dispatch_end_sql(statements[n++], HF_FATE_REFUSED, 0);
    end_model();
}
END_TEST

static void send_insert(struct hf_lane *lane, const struct hf_sql_stream *stream, struct hf_buf *pipeline)
{
    struct request *r = new_request("sql.run pipeline");

    hf_pipeline_begin(pipeline, 0, stream);
    hf_step_put(pipeline, &(struct hf_step){.kind = HF_STEP_EXECUTE, .sql = hf_slice_str("INSERT INTO t VALUES (1)")});
    r->words[1] = hf_buf_slice(pipeline);
    r->req.user = hf_rights_find(begin_rights, hf_slice_str("busy"));
    hf_lane_submit(lane, &r->req);
    test_env_turn(&te);
}

/* The user's own results fill the window. */
START_TEST(test_only_the_holder_of_the_writer_needs_no_turn)
{
    struct hf_sql_stream stream = {.transaction = _i == 1 ? HF_SQL_OPEN_WRITE : HF_SQL_AUTOCOMMIT};
    struct hf_lane *lane, *second;
    struct hf_buf pipeline = {0};
    unsigned n = 0;

    begin_sql();
    lane = hf_lane_open(d);
    second = hf_lane_open(d);
    for (unsigned i = 0; i < 10; i++)
        send_as(lane, "busy", "sql.exec insert", 0);
    test_env_turn(&te);
    while (propose_result(statements[n]) == 0)
        n++;
    send_insert(second, &stream, &pipeline);
    ck_assert_uint_eq(n_statements, 10 + (unsigned)_i);
    hf_lane_close(second, release);
    hf_lane_close(lane, release);
    while (n < n_statements)
        hf_dispatch_end_sql(statements[n++], HF_FATE_REFUSED, 0);
    end_model();
    hf_buf_free(&pipeline);
}
END_TEST

static void find_nothing(struct hf_state *st, struct hf_state_read *read)
{
    (void)st;
    hf_reply_int(&read->reply, 0);
}

/* Their keys together are larger than the window. */
START_TEST(test_blocked_pops_do_not_occupy_the_window)
{
    struct hf_lane *lanes[N_BUSY];

    begin_model(60);
    state.on_read = find_nothing;
    for (unsigned i = 0; i < N_BUSY; i++) {
        struct request *r = new_request("blpop q 0");

        r->words[1] = hf_slice(value, 30000 + i);
        r->req.user = hf_rights_find(begin_rights, hf_slice_str("busy"));
        lanes[i] = hf_lane_open(d);
        hf_lane_submit(lanes[i], &r->req);
    }
    settle();
    add_clients(N_BUSY, loads[0]);
    run_ms(1000);
    ck_assert_uint_ge(run_ms(2000), 400 * 95 / 100);
    ck_assert_uint_eq(hf_dispatcher_blocked(d), N_BUSY);
    for (unsigned i = 0; i < N_BUSY; i++)
        hf_lane_close(lanes[i], release);
    end_model();
}
END_TEST

/* The results have the same script, or each has another. */
START_TEST(test_few_results_with_new_scripts_are_proposed)
{
    struct hf_lane *lane;
    unsigned n = 0;

    begin_sql();
    lane = send_calls("sql.exec insert", 0);
    test_env_turn(&te);
    while (n < 10)
        ck_assert_int_eq(propose_commands(statements[n++], 100, 0), 0);
    settle();
    while (n < N_BUSY && propose_commands(statements[n], 100, _i == 0 ? 1 : n) == 0)
        n++;
    ck_assert_uint_eq(n, 12);
    settle();
    for (; n < 18; n++)
        ck_assert_int_eq(propose_commands(statements[n], 100, _i == 0 ? 1 : n), 0);
    close_calls(lane);
    while (n < N_BUSY)
        hf_dispatch_end_sql(statements[n++], HF_FATE_REFUSED, 0);
    end_model();
}
END_TEST

TCase *turns_case(void)
{
    TCase *tc = tcase_create("turns");

    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, test_a_quiet_user_waits_little_and_a_busy_one_keeps_its_rate, 0, 6);
    tcase_add_test(tc, test_a_write_passes_the_records_of_its_user);
    tcase_add_test(tc, test_a_standing_queue_does_not_raise_its_own_limit);
    tcase_add_test(tc, test_the_window_follows_a_longer_round_trip);
    tcase_add_loop_test(tc, test_a_renewal_passes_the_bulk_load_of_its_user, 0, 3);
    tcase_add_loop_test(tc, test_busy_users_get_equal_shares_regardless_of_their_connections, 0, 3);
    tcase_add_test(tc, test_r380_waiting_calls_end_with_their_client);
    tcase_add_test(tc, test_r380_waiting_calls_end_with_their_permission);
    tcase_add_test(tc, test_r380_waiting_calls_end_with_their_tenant);
    tcase_add_test(tc, test_the_users_of_a_tenant_have_one_share);
    tcase_add_loop_test(tc, test_r598_only_the_first_command_for_a_new_user_needs_no_barrier, 0, 3);
    tcase_add_test(tc, test_the_wait_for_a_turn_does_not_count_towards_noleader);
    tcase_add_test(tc, test_other_writes_of_the_same_user_pass_slow_calls);
    tcase_add_test(tc, test_a_script_that_has_become_slow_is_held_while_it_runs);
    tcase_add_test(tc, test_few_of_many_different_new_scripts_are_proposed);
    tcase_add_loop_test(tc, test_few_of_the_first_transactions_that_may_be_slow_are_proposed, 0, 3);
    tcase_add_loop_test(tc, test_calls_one_at_a_time_do_not_vouch_for_a_burst, 0, 2);
    tcase_add_test(tc, test_fast_calls_do_not_clear_the_way_after_a_slow_one);
    tcase_add_test(tc, test_a_quiet_user_waits_for_two_budgets_at_most);
    tcase_add_loop_test(tc, test_a_spent_budget_counts_in_the_turn_of_its_user, 0, 2);
    tcase_add_test(tc, test_a_quiet_user_is_forwarded_beside_a_full_window);
    tcase_add_test(tc, test_a_push_is_forwarded_beside_a_window_full_of_pops);
    tcase_add_test(tc, test_slow_reads_of_one_user_do_not_fill_the_queue_of_the_state);
    tcase_add_test(tc, test_large_gets_of_one_user_do_not_fill_the_queue_of_the_state);
    tcase_add_test(tc, test_sql_is_charged_with_what_it_adds_to_the_log);
    tcase_add_test(tc, test_only_proposed_sql_occupies_the_window);
    tcase_add_loop_test(tc, test_only_the_holder_of_the_writer_needs_no_turn, 0, 2);
    tcase_add_test(tc, test_blocked_pops_do_not_occupy_the_window);
    tcase_add_loop_test(tc, test_few_results_with_new_scripts_are_proposed, 0, 2);
    tcase_add_loop_test(tc, test_other_slow_commands_of_sql_count_like_scripts, 0, 2);
    return tc;
}
