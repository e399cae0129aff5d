/* test_route.c: routes and the ownership of slots. This node leads shard 0, and node 2 leads shard 1, which gets the
 * upper half of the slots: the keys `a` and `d` move there, and `b` stays. The mesh is a test double. */
#include "fixture.h"

#include "base/mem.h"
#include "command/slot.h"
#include "command/status.h"
#include "dispatch/foreign.h"
#include "route/route.h"

#include <stdio.h>

enum layout { WHOLE, PENDING, SPLIT };

struct hf_mesh {
    struct hf_map *map;
    struct hf_foreign_shard shard;
    struct hf_dispatcher *foreign;
    struct hf_mesh_listener *listener;
};

static struct hf_mesh mesh;
static struct hf_map *own_map;
static struct hf_router *router;
static struct hf_route *route;
static uint64_t version;

const struct hf_map *hf_mesh_map(const struct hf_mesh *m)
{
    return m->map;
}

uint32_t hf_mesh_shard(const struct hf_mesh *m)
{
    (void)m;
    return 0;
}

struct hf_dispatcher *hf_mesh_dispatcher(struct hf_mesh *m, uint32_t shard)
{
    return shard == 0 ? d : m->foreign;
}

bool hf_mesh_reaches_leader(const struct hf_mesh *m, uint32_t shard)
{
    return shard == 0 || m->shard.leader != 0;
}

void hf_mesh_add_listener(struct hf_mesh *m, struct hf_mesh_listener *listener)
{
    m->listener = listener;
}

void hf_mesh_remove_listener(struct hf_mesh *m, struct hf_mesh_listener *listener)
{
    (void)listener;
    m->listener = NULL;
}

static struct hf_link *link_to(struct hf_foreign_shard *shard, uint64_t member)
{
    (void)shard, (void)member;
    return &to2;
}

static void on_use(struct hf_foreign_shard *shard)
{
    (void)shard;
}

static struct hf_map *new_map(enum layout layout)
{
    struct hf_map *m = hf_map_new();

    m->version = ++version;
    m->shards[0].n_nodes = m->shards[1].n_nodes = 1;
    m->split.is_pending = layout != WHOLE;
    for (uint32_t slot = HF_KEY_SLOTS / 2; slot < HF_KEY_SLOTS && layout != WHOLE; slot++)
        hf_slots_add(&m->split.slots, slot);
    return layout == SPLIT ? hf_map_finish_split(m) : m;
}

/* The shard applies a change. */
static void own(enum layout layout)
{
    hf_free(own_map);
    state.map = own_map = new_map(layout);
    hf_dispatcher_on_setting(d, hf_slice_str(HF_SETTING_MAP), hf_slice_str(""));
}

/* The router learns of one. */
static void know(enum layout layout)
{
    hf_free(mesh.map);
    mesh.map = new_map(layout);
    mesh.listener->cb(mesh.listener->data);
}

static void change(enum layout layout)
{
    own(layout);
    know(layout);
}

static void pass(uint64_t ms)
{
    settle();
    test_env_pass(&te, ms);
    settle();
}

static void open_shards(enum layout layout)
{
    struct hf_dispatch_config config = {.no_leader_timeout_ms = 1000, .lane_queue_max = 8};

    begin_rights = hf_rights_open();
    begin();
    state.level = HF_LEVEL_MAX;
    mesh = (struct hf_mesh){.shard = {2, 1, HF_LEVEL_MAX, 0, 0, link_to, on_use}};
    mesh.foreign = hf_dispatcher_open_foreign(d, &mesh.shard);
    router = hf_router_open(&(struct hf_router_parts){&te.env, &mesh, d, stats, &config});
    route = hf_route_open(router);
    change(layout);
    role(HF_ROLE_LEADER, 1, 1);
    pass(200);
}

static void close_shards(void)
{
    if (route)
        hf_route_close(route, release);
    hf_router_stop(router);
    settle();
    hf_dispatcher_close(mesh.foreign);
    finish();
    hf_router_close(router);
    hf_rights_close(begin_rights);
    begin_rights = NULL;
    hf_free(mesh.map);
    hf_free(own_map);
    own_map = NULL;
}

static struct request *send_line(const char *line)
{
    struct request *r = new_request(line);

    r->req.user = hf_rights_find(begin_rights, hf_slice_str("default"));
    hf_route_submit(route, &r->req);
    return r;
}

static void answer_with(uint32_t i, struct hf_reply *reply)
{
    hf_proxy_answer(arrived[i].remote, arrived[i].sequence, arrived[i].index, &reply->buf);
    hf_reply_free(reply);
}

static void answer_error(uint32_t i, const char *text)
{
    struct hf_reply reply = {0};

    hf_reply_error(&reply, text);
    answer_with(i, &reply);
}

static void find_nothing(struct hf_state *st, struct hf_state_read *read)
{
    (void)st;
    hf_reply_int(&read->reply, 0);
}

static void find_something(struct hf_state *st, struct hf_state_read *read)
{
    (void)st;
    hf_reply_int(&read->reply, 1);
}

/* Makes the state apply a write, so that the leader has nothing to wait for. Returns the number of entries. */
static uint32_t warm_up(void)
{
    struct request *r = send_line("set b 0");

    settle();
    check_prefix(r, "");
    return consensus.submits;
}

/* ---- order -------------------------------------------------------------------------------------------- */

START_TEST(test_a_pipeline_fills_all_shards_and_stops_at_a_fence)
{
    struct request *r[5];
    uint32_t submits;

    open_shards(SPLIT);
    submits = warm_up();
    r[0] = send_line("set a 1");
    r[1] = send_line("set b 2");
    r[2] = send_line("set a 3");
    r[3] = send_line("publish c 4");
    r[4] = send_line("set d 5");
    settle();
    ck_assert_uint_eq(n_arrived, 2);
    check_prefix(r[1], "");
    answer(0);
    settle();
    ck_assert_uint_eq(consensus.submits, submits + 1);
    answer(1);
    carry();
    carry();
    ck_assert_uint_eq(consensus.submits, submits + 2);
    ck_assert_uint_eq(n_arrived, 2);
    settle();
    answer(2);
    settle();
    check_done(r[0], "set a 1");
    check_done(r[2], "set a 3");
    check_prefix(r[3], "");
    check_done(r[4], "set d 5");
    close_shards();
}
END_TEST

/* The split is in the log, but not applied. That holds for a write without a user too. */
START_TEST(test_r698_a_lock_does_not_go_to_an_earlier_term_than_its_gate)
{
    struct request *gate, *lock;

    open_shards(SPLIT);
    mesh.shard.term = 2;
    gate = send_line("sql.pages begin a");
    settle();
    ck_assert_uint_eq(n_arrived, 1);
    answer_error(0, "ERR first");
    settle();
    check_prefix(gate, "");
    mesh.shard.term = 1;
    lock = send_line("sql.pages lock a 012345678901234567890123 0");
    pass(100);
    ck_assert_uint_eq(n_arrived, 1);
    mesh.shard.term = 2;
    hf_dispatcher_on_role(mesh.foreign);
    pass(100);
    ck_assert_uint_eq(n_arrived, 2);
    answer_error(1, "ERR second");
    settle();
    check_prefix(lock, "");
    close_shards();
}
END_TEST

START_TEST(test_r230_a_write_does_not_follow_a_split_into_the_log)
{
    struct hf_lane *lane;
    struct request *split, *r;
    uint32_t submits;

    open_shards(WHOLE);
    submits = warm_up();
    lane = hf_lane_open(d);
    split = submit(lane, "acl deluser u");
    test_env_turn(&te);
    r = new_request("set a 1");
    hf_route_submit(route, &r->req);
    test_env_turn(&te);
    change(PENDING);
    pass(500);
    ck_assert_uint_eq(consensus.submits, submits + 1);
    change(SPLIT);
    pass(20);
    answer(0);
    settle();
    check_done(r, "set a 1");
    check_prefix(split, "");
    hf_lane_close(lane, release);
    close_shards();
}
END_TEST

START_TEST(test_r230_a_read_is_checked_with_its_answer)
{
    struct request *r;

    open_shards(WHOLE);
    if (_i != 0)
        role(HF_ROLE_FOLLOWER, 2, 2);
    r = send_line("get a");
    test_env_turn(&te);
    if (_i != 0)
        test_consensus_answer_index(&consensus, 0, 0, 0);
    else
        test_consensus_answer_gates(&consensus, 0);
    ck_assert_ptr_nonnull(state.reads);
    change(SPLIT);
    pass(20);
    answer(0);
    settle();
    check_done(r, "get a");
    close_shards();
}
END_TEST

/* The first read is refused, and the split is canceled before the second one is answered. */
START_TEST(test_r231_a_lane_refuses_the_commands_after_a_misrouted_one)
{
    struct request *first, *second;

    open_shards(WHOLE);
    first = send_line("get a");
    second = send_line("get a");
    test_env_turn(&te);
    test_consensus_answer_gates(&consensus, 0);
    change(PENDING);
    test_state_answer_read(&state);
    change(WHOLE);
    pass(20);
    ck_assert_uint_lt(first->order, second->order);
    check_done(first, "read");
    check_done(second, "read");
    close_shards();
}
END_TEST

START_TEST(test_r231_a_newer_map_waits_for_the_commands_in_flight)
{
    struct request *first, *second;

    open_shards(WHOLE);
    first = send_line("get a");
    test_env_turn(&te);
    change(SPLIT);
    second = send_line("set a 1");
    carry();
    ck_assert_uint_eq(n_arrived, 0);
    pass(20);
    ck_assert_str_eq(arrived[0].text, "get a");
    answer(0);
    answer(1);
    settle();
    check_done(first, "get a");
    check_done(second, "set a 1");
    close_shards();
}
END_TEST

/* The MGET has more parts than its window, so it is still in the queue when the cluster has one shard again. */
START_TEST(test_r540_parts_keep_their_place_after_a_canceled_split)
{
    struct hf_slice words[200] = {hf_slice_str("mget")};
    struct hf_buf settings = {0};
    struct request *first, *second;
    char keys[200][12];
    uint32_t n_reads;

    for (uint32_t i = 0, n = 1; n < 200; i++) {
        snprintf(keys[n], sizeof keys[n], "%u", i);
        words[n] = hf_slice_str(keys[n]);
        n += hf_hash_slot(words[n]) >= HF_KEY_SLOTS / 2;
    }
    hf_buf_put_slice(&settings, hf_slice_str("config.cross-slot"));
    hf_buf_put_slice(&settings, hf_slice_str("parts"));
    open_shards(PENDING);
    state.settings = hf_buf_slice(&settings);
    first = new_request("mget a");
    first->req.args = (struct hf_args){words, 200};
    hf_route_submit(route, &first->req);
    change(WHOLE);
    test_env_pass(&te, 100);
    n_reads = state.n_reads;
    second = send_line("get a");
    ck_assert_ptr_null(second->req.lane);
    settle();
    ck_assert_uint_gt(state.n_reads, n_reads + 1);
    check_prefix(first, "");
    check_done(second, "read");
    close_shards();
    hf_buf_free(&settings);
}
END_TEST

/* The child has not applied the end of the split yet. */
START_TEST(test_r231_refused_commands_are_resent_in_order_in_a_new_lane)
{
    struct request *r[3];

    open_shards(SPLIT);
    r[0] = send_line("set a 1");
    r[1] = send_line("set a 2");
    settle();
    answer_error(0, "MISROUTED no");
    settle();
    r[2] = send_line("set a 3");
    pass(100);
    ck_assert_uint_eq(n_arrived, 2);
    answer_error(1, "MISROUTED no");
    pass(20);
    ck_assert_uint_eq(n_remote_ends, 1);
    for (uint32_t i = 2; i < 5; i++)
        answer(i);
    settle();
    ck_assert_str_eq(arrived[2].text, "set a 1");
    ck_assert_str_eq(arrived[3].text, "set a 2");
    for (uint32_t i = 0; i < 3; i++)
        check_prefix(r[i], "set a");
    close_shards();
}
END_TEST

static void release_with_reply(struct hf_dispatch_req *req)
{
    hf_reply_free(&req->reply);
    release(req);
}

START_TEST(test_the_error_of_a_script_is_no_refusal)
{
    struct request *r;

    open_shards(SPLIT);
    r = new_request("eval x 1 a");
    r->req.cb = release_with_reply;
    hf_route_submit(route, &r->req);
    settle();
    arrived[0].index = 7;
    answer_error(0, "MISROUTED no");
    pass(100);
    ck_assert_uint_eq(n_arrived, 1);
    ck_assert_uint_eq(n_released, 1);
    close_shards();
}
END_TEST

/* ---- waiting ------------------------------------------------------------------------------------------ */

START_TEST(test_a_slot_of_a_split_waits_as_for_a_leader)
{
    struct hf_route *second;
    struct request *r[8], *served = new_request("get b");

    open_shards(PENDING);
    hf_route_set_ready_cb(route, on_ready, NULL);
    for (uint32_t i = 0; i < 8; i++)
        r[i] = send_line("set a 1");
    ck_assert(hf_route_is_full(route));
    second = hf_route_open(router);
    hf_route_submit(second, &served->req);
    pass(990);
    check_done(served, "read");
    ck_assert_int_eq(r[0]->calls, 0);
    pass(40);
    for (uint32_t i = 0; i < 8; i++)
        check_prefix(r[i], "NOLEADER");
    ck_assert(!hf_route_is_full(route) && n_ready == 1 && consensus.submits == 0);
    hf_route_close(second, release);
    (void)send_line("set a 1");
    close_shards();
    ck_assert_uint_eq(n_released, 1);
}
END_TEST

START_TEST(test_a_client_of_the_cluster_port_is_redirected_after_the_split)
{
    struct request *r = new_request("set a 1");
    uint64_t leader;

    open_shards(PENDING);
    r->req.is_for_cluster = true;
    hf_route_submit(route, &r->req);
    pass(30500);
    leader = mesh.shard.leader;
    mesh.shard.leader = 0; /* its address is not known yet */
    change(SPLIT);
    pass(20);
    ck_assert_int_eq(r->calls, 0);
    mesh.shard.leader = leader;
    pass(20);
    ck_assert_uint_eq(r->req.detail, hf_hash_slot(hf_slice_str("a")));
    check_prefix(r, "MISROUTED");
    ck_assert_uint_eq(n_arrived, 0);
    close_shards();
}
END_TEST

START_TEST(test_a_client_of_the_cluster_port_does_not_wait_forever)
{
    struct request *r = new_request("set a 1");

    open_shards(PENDING);
    r->req.is_for_cluster = true;
    hf_route_submit(route, &r->req);
    pass(31100);
    check_prefix(r, "NOLEADER");
    close_shards();
}
END_TEST

START_TEST(test_several_slots_are_refused_also_in_flight)
{
    struct request *before, *during;

    open_shards(WHOLE);
    before = send_line("mget b c");
    settle();
    during = send_line("mget b c");
    change(PENDING);
    pass(20);
    check_done(before, "read");
    check_done(during, HF_ERR_CROSSSLOT);
    ck_assert_uint_eq(hf_counter_get(hf_cross_slot_counter(stats, "mget")), 2);
    close_shards();
}
END_TEST

/* ---- blocking commands -------------------------------------------------------------------------------- */

START_TEST(test_r230_a_waiter_moves_with_its_slot)
{
    struct request *r;

    open_shards(WHOLE);
    state.on_read = find_nothing;
    r = send_line("blpop a 0");
    pass(5000);
    change(PENDING);
    pass(500);
    ck_assert(hf_route_is_blocked(route));
    change(SPLIT);
    pass(20);
    ck_assert_uint_eq(hf_dispatcher_blocked(d), 1);
    answer(0);
    settle();
    hf_taken_arrived(r->req.taken);
    check_done(r, "blpop a 0");
    ck_assert_uint_eq(hf_dispatcher_blocked(d), 0);
    close_shards();
}
END_TEST

/* Leaves a pop whose entry has an unknown fate, and a split after that entry. */
static struct request *lose_pop(const char *line)
{
    struct request *r;

    open_shards(WHOLE);
    (void)warm_up();
    state.on_read = find_something;
    r = send_line(line);
    test_env_turn(&te);
    test_state_answer_reads(&state);
    test_env_pass(&te, 2995);
    change(PENDING);
    test_env_pass(&te, 100);
    return r;
}

START_TEST(test_r232_the_retry_of_a_pop_goes_to_the_child)
{
    struct request *r = lose_pop("blpop a 0");
    uint32_t submits = consensus.submits;

    change(SPLIT);
    pass(20);
    ck_assert_uint_eq(consensus.submits, submits);
    ck_assert(arrived[0].wait.is_uncertain);
    ck_assert_uint_eq(arrived[0].wait.seq, 1);
    answer(0);
    settle();
    hf_taken_return(r->req.taken);
    check_done(r, "blpop a 0");
    settle();
    ck_assert_int_eq(strncmp(arrived[1].text, "_give-back", 10), 0);
    answer(1);
    close_shards();
}
END_TEST

START_TEST(test_r232_a_pop_that_cannot_continue_is_given_back)
{
    struct request *r = lose_pop(_i == 0 ? "blpop a b 0" : "blpop a 0");

    if (_i == 1) {
        ck_assert(hf_route_unblock(route, HF_UNBLOCK_TIMEOUT));
    } else if (_i == 2) {
        hf_route_close(route, release);
        route = NULL;
    }
    pass(100);
    if (_i != 2)
        check_prefix(r, "UNKNOWN");
    ck_assert_uint_eq(n_arrived, 0);
    change(SPLIT);
    pass(20);
    ck_assert_uint_eq(n_arrived, 1);
    ck_assert_int_eq(strncmp(arrived[0].text, "_give-back", 10), 0);
    answer(0);
    close_shards();
}
END_TEST

/* ---- every shard -------------------------------------------------------------------------------------- */

START_TEST(test_r233_a_flush_by_an_old_map_is_refused)
{
    struct request *r;
    uint32_t submits;

    open_shards(WHOLE);
    submits = warm_up();
    own(SPLIT);
    r = send_line("flushall");
    pass(100);
    ck_assert_uint_eq(consensus.submits, submits);
    know(SPLIT);
    pass(20);
    ck_assert_uint_eq(arrived[0].n_shards, 2);
    answer_error(0, "MISROUTED no");
    pass(20);
    answer(1);
    settle();
    ck_assert_uint_eq(consensus.submits, submits + 1);
    ck_assert_int_eq(r->req.outcome, HF_OUTCOME_REPLIED);
    check_prefix(r, "");
    close_shards();
}
END_TEST

START_TEST(test_a_partial_flush_is_unknown)
{
    struct request *flush, *read;

    open_shards(SPLIT);
    mesh.shard.leader = 0;
    flush = send_line("flushall");
    read = send_line("dbsize");
    pass(1100);
    pass(1100);
    check_prefix(flush, "UNKNOWN");
    check_prefix(read, "NOLEADER");
    close_shards();
}
END_TEST

START_TEST(test_parts_outlive_their_route)
{
    open_shards(SPLIT);
    (void)send_line("keys *");
    (void)send_line("get a");
    carry();
    hf_route_close(route, release);
    route = NULL;
    settle();
    answer(0);
    close_shards();
    ck_assert_uint_eq(n_released, 2);
}
END_TEST

static struct hf_prng prng;

static void put_garbage(struct hf_reply *out, unsigned depth)
{
    uint64_t kind = hf_prng_next(&prng) % (depth < 4 ? 7 : 3);
    uint32_t n = kind == 3 ? (uint32_t)(hf_prng_next(&prng) % 4) : 2;

    if (kind == 0)
        hf_reply_int(out, (int64_t)hf_prng_next(&prng));
    else if (kind == 1)
        hf_reply_bulk_str(out, hf_prng_next(&prng) % 2 ? "17" : "");
    else if (kind == 2)
        hf_reply_null(out);
    else if (kind == 4)
        hf_reply_map(out, 1);
    else
        hf_reply_array(out, n);
    for (uint32_t i = 0; kind > 2 && i < n; i++)
        put_garbage(out, depth + 1);
}

static void read_garbage(struct hf_state *st, struct hf_state_read *read)
{
    (void)st;
    put_garbage(&read->reply, 0);
}

/* The fixture checks that each merged reply is one value. */
START_TEST(test_replies_of_any_shape_are_merged_or_refused)
{
    static const char *const lines[] = {"dbsize", "keys *", "scan 17592186044416", "sql.database list count 1"};

    open_shards(SPLIT);
    hf_prng_seed(&prng, 1);
    state.on_read = read_garbage;
    for (uint32_t i = 0; i < 2000; i++) {
        struct request *r = send_line(lines[i % 4]);
        struct hf_reply reply = {0};

        settle();
        put_garbage(&reply, 0);
        answer_with(i, &reply);
        settle();
        check_prefix(r, "");
    }
    close_shards();
}
END_TEST

/* A SET that needs the newest level. */
static struct request *send_newest(const char *line)
{
    static struct hf_command row;
    struct request *r = new_request(line);

    row = *r->req.command;
    row.level = HF_LEVEL_MAX;
    r->req.command = &row;
    r->req.user = hf_rights_find(begin_rights, hf_slice_str("default"));
    hf_route_submit(route, &r->req);
    test_env_turn(&te);
    carry();
    return r;
}

/* At the leader, at a follower, and through another shard. */
START_TEST(test_r803_a_held_command_fails_at_once)
{
    const char *line = _i == 2 ? "set a 1" : "set b 1";
    struct request *r;

    open_shards(SPLIT);
    (void)warm_up();
    if (_i == 1)
        role(HF_ROLE_FOLLOWER, 2, 2);
    state.level = mesh.shard.level = HF_LEVEL_FLOOR;
    consensus.members_level = HF_LEVEL_MAX;
    r = send_newest(line);
    ck_assert_msg(strstr(r->reply, "holdfast upgrade finalize") != NULL, "%d: %s", r->calls, r->reply);
    ck_assert_int_eq(r->req.outcome, HF_OUTCOME_NEEDS_LEVEL);
    check_prefix(r, "ERR the command was not executed: it needs feature level ");
    ck_assert_uint_eq(n_arrived, 0);

    unready = HF_UNREADY_BEHIND; /* the end of the hold may be among the entries that this node lacks */
    r = send_newest(line);
    pass(100);
    ck_assert_int_eq(r->calls, 0);
    unready = 0;
    state.level = mesh.shard.level = HF_LEVEL_MAX;
    pass(100);
    carry();
    ck_assert_uint_eq(n_arrived, _i != 0);
    if (_i != 0)
        answer(0);
    carry();
    ck_assert_int_eq(r->req.outcome, HF_OUTCOME_REPLIED);
    check_prefix(r, "");
    close_shards();
}
END_TEST

TCase *route_case(void)
{
    TCase *tc = tcase_create("route");

    tcase_add_test(tc, test_a_pipeline_fills_all_shards_and_stops_at_a_fence);
    tcase_add_test(tc, test_r698_a_lock_does_not_go_to_an_earlier_term_than_its_gate);
    tcase_add_test(tc, test_r230_a_write_does_not_follow_a_split_into_the_log);
    tcase_add_loop_test(tc, test_r230_a_read_is_checked_with_its_answer, 0, 2);
    tcase_add_test(tc, test_r231_a_lane_refuses_the_commands_after_a_misrouted_one);
    tcase_add_test(tc, test_r231_a_newer_map_waits_for_the_commands_in_flight);
    tcase_add_test(tc, test_r540_parts_keep_their_place_after_a_canceled_split);
    tcase_add_test(tc, test_r231_refused_commands_are_resent_in_order_in_a_new_lane);
    tcase_add_test(tc, test_the_error_of_a_script_is_no_refusal);
    tcase_add_test(tc, test_a_slot_of_a_split_waits_as_for_a_leader);
    tcase_add_test(tc, test_a_client_of_the_cluster_port_is_redirected_after_the_split);
    tcase_add_test(tc, test_a_client_of_the_cluster_port_does_not_wait_forever);
    tcase_add_test(tc, test_several_slots_are_refused_also_in_flight);
    tcase_add_test(tc, test_r230_a_waiter_moves_with_its_slot);
    tcase_add_test(tc, test_r232_the_retry_of_a_pop_goes_to_the_child);
    tcase_add_loop_test(tc, test_r232_a_pop_that_cannot_continue_is_given_back, 0, 3);
    tcase_add_test(tc, test_r233_a_flush_by_an_old_map_is_refused);
    tcase_add_test(tc, test_a_partial_flush_is_unknown);
    tcase_add_test(tc, test_parts_outlive_their_route);
    tcase_add_test(tc, test_replies_of_any_shape_are_merged_or_refused);
    tcase_add_loop_test(tc, test_r803_a_held_command_fails_at_once, 0, 3);
    return tc;
}
