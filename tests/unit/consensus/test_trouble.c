/* test_trouble.c: failing or hanging disks, and malformed messages. A member either reports the reason and stops, or
 * continues. In both cases no committed entry is lost when it restarts from its disk. */
#include "group.h"
#include "suites.h"

#define N 3

static void open_group(struct group *g, unsigned n, uint64_t seed)
{
    group_new(g, n, seed);
    g->is_new = true;
    g->may_fail = true;
    group_start(g);
}

/* Its process ends, or the power goes. */
static void end(struct group *g, unsigned i, bool is_power_loss)
{
    if (is_power_loss)
        stop(g, i, true);
    else
        end_process(g, i);
}

/* False: it does not start, and says why. fail_at: the operation of its disk that fails. */
static bool starts_on_bad_disk(struct group *g, unsigned i, uint64_t fail_at)
{
    int rc;

    member_switch_on(&g->m[i], g->w);
    hf_sim_disk_fail_at(hf_sim_node_fs(g->m[i].fake), HF_SIM_ANY, "", fail_at, HF_E_IO, false, fail_at);
    g->m[i].why[0] = 0;
    rc = open_member(g, i, NULL, "");
    ck_assert(rc == 0 || g->m[i].why[0] != 0);
    return rc == 0;
}

/* Writes at whoever leads, and states that become durable now and then, so that journals are cut. */
static void work(struct group *g, unsigned ms)
{
    for (unsigned t = 0; t < ms; t += 20) {
        for (unsigned i = 0; i < g->n; i++)
            if (g->m[i].c && !g->m[i].has_failed && hf_consensus_role(g->m[i].c) == HF_ROLE_LEADER)
                submit(&g->m[i], (uint8_t)(g->delivered & 0x7f), 1024);
        g->holds_commits = t % 400 != 380; /* they take operations of the disk, too */
        run(g, 20);
    }
}

/* Until the member delivers what nobody had. */
static void work_until_beyond(struct group *g, unsigned i, uint64_t before)
{
    for (unsigned t = 0; t < 10000 && g->m[i].state.index <= before; t += 20)
        work(g, 20);
    ck_assert_msg(g->m[i].state.index > before, "it has %" PRIu64 " of %" PRIu64, g->m[i].state.index, before);
}

/* One life in which the disk of the first member fails at its n-th operation; false when it did not have so many. */
static bool live(unsigned n_members, uint64_t n)
{
    struct group g;
    bool has_struck;

    open_group(&g, n_members, n);
    work(&g, 2500);
    ck_assert_uint_gt(g.delivered, 20);
    end(&g, 0, n % 2 == 0);

    if (starts_on_bad_disk(&g, 0, n))
        work(&g, 1500);
    has_struck = hf_sim_disk_failures(hf_sim_node_fs(g.m[0].fake), NULL) != 0;
    end(&g, 0, n % 3 != 0);

    start(&g, 0, NULL);
    work_until_beyond(&g, 0, g.delivered);
    for (unsigned i = 0; i < g.n; i++)
        ck_assert(!g.m[i].has_failed);
    group_close(&g);
    return has_struck;
}

START_TEST(test_any_operation_of_the_disk_may_fail)
{
    uint64_t n = 1;

    /* Each of the first ones, which are those of a start; then one in so many. */
    while (live(_i == 0 ? 1 : N, n))
        n += 1 + n / 12;
    ck_assert_uint_gt(n, 100); /* it had something to fail at */
}
END_TEST

/* R23, alone: with nobody to take over, the node waits for its disk, but not for ever. */
START_TEST(test_a_disk_that_hangs_for_good_stops_the_node)
{
    struct group g;
    uint64_t before;

    open_group(&g, 1, 1);
    work(&g, 2000);
    before = g.delivered;
    ck_assert_uint_gt(before, 20);
    hf_sim_node_hang(g.m[0].fake, "hf-journal", hf_sim_world_now_ms(g.w) + 3600000);
    work(&g, HF_DISK_HUNG_EXIT_MS / 2);
    ck_assert(!g.m[0].has_failed);
    work(&g, HF_DISK_HUNG_EXIT_MS);
    ck_assert(g.m[0].has_failed);
    crash(&g, 0);
    work(&g, 3000);
    ck_assert_uint_gt(g.m[0].state.index, before);
    group_close(&g);
}
END_TEST

struct found {
    char path[16][64];
    uint64_t size[16];
    unsigned n;
};

static void find_segment(void *data, const char *path, uint64_t size)
{
    struct found *f = data;

    if (!strstr(path, "/journal/") || f->n == 16)
        return;
    snprintf(f->path[f->n], sizeof f->path[0], "%s", path);
    f->size[f->n++] = size;
}

/* What a member that was away needs stands on the leader's disk only, and has rotted there. The leader sees it, and
 * leaves the rest to those whose disks are sound. */
START_TEST(test_a_rotten_journal_is_not_passed_on)
{
    struct group g;
    struct found segments = {.n = 0};
    unsigned l, away;

    open_group(&g, N, 3);
    work(&g, 2500);
    l = leader(&g, 10)->number;
    away = (l + 1) % N;
    end_process(&g, away);
    work(&g, 1200);
    hf_sim_disk_each(hf_sim_node_fs(g.m[l].fake), find_segment, &segments);
    for (unsigned i = 0; i < segments.n; i++)
        for (uint64_t at = 700; at < segments.size[i]; at += 1000) /* in each entry, which has more */
            hf_sim_disk_flip(hf_sim_node_fs(g.m[l].fake), segments.path[i], at, 3);
    start(&g, away, NULL);
    for (unsigned t = 0; t < 10000 && !g.m[l].has_failed; t += 20)
        work(&g, 20);
    ck_assert(g.m[l].has_failed);
    end_process(&g, l);
    work_until_beyond(&g, away, g.delivered);
    group_close(&g);
}
END_TEST

/* R16: somebody put another database, or an older one, beside the journal. */
START_TEST(test_parts_that_do_not_fit_are_refused)
{
    struct group g;
    struct member *m = &g.m[0];
    struct member_state good;
    char path[64];

    open_group(&g, 1, 4);
    work(&g, 5000);
    ck_assert_uint_gt(m->c->marker.index, 0);
    snprintf(path, sizeof path, "/n1/state-%" PRIu64 ".db", hf_consensus_file_number(m->c));
    good = m->state;
    for (int i = 0; i < 3; i++) {
        struct member_state state = good;

        end_process(&g, 0);
        state.index = i == 0 ? good.index + 1000 : i == 1 ? 0 : good.index;
        ck_assert_int_eq(hf_fs_write_small(hf_sim_disk_ops(m->disk), path, &state, sizeof state), 0);
        m->why[0] = 0;
        ck_assert_int_eq(open_member(&g, 0, NULL, "") == 0, i == 2);
        ck_assert_int_eq(m->why[0] == 0, i == 2);
    }
    work(&g, 2000);
    ck_assert(!m->has_failed);
    group_close(&g);
}
END_TEST

/* Every beginning of a good message, and one with a byte too many. */
static void hand_in_broken(struct group *g, uint8_t type, struct hf_slice whole)
{
    struct hf_buf longer = {0};

    hf_buf_put(&longer, whole.ptr, whole.len);
    hf_buf_put_u8(&longer, 0);
    for (unsigned to = 0; to < N; to++) {
        uint64_t from = (to + 1) % N + 1;

        for (size_t n = 0; n < whole.len; n++)
            hf_consensus_dispatch(g->m[to].c, from, type, hf_slice(whole.ptr, n));
        hf_consensus_dispatch(g->m[to].c, from, type, hf_buf_slice(&longer));
    }
    hf_buf_free(&longer);
}

/* Whole, each of them would move its receiver to that term. */
static void hand_in_all_broken(struct group *g, uint64_t term)
{
    struct raft_message messages[] = {
        {.type = RAFT_APPEND_ENTRIES, .append_entries = {.term = term, .leader_commit = 1}},
        {.type = RAFT_APPEND_ENTRIES_RESULT,
         .append_entries_result = {.version = HF_APPEND_RESULT_VERSION, .term = term, .last_log_index = 1}},
        {.type = RAFT_REQUEST_VOTE,
         .request_vote = {.version = 2, .term = term, .candidate_id = 1, .disrupt_leader = true}},
        {.type = RAFT_REQUEST_VOTE_RESULT, .request_vote_result = {.version = 2, .term = term, .vote_granted = true}},
        {.type = RAFT_TIMEOUT_NOW, .timeout_now = {.term = term, .last_log_index = 1, .last_log_term = 1}},
    };

    for (size_t i = 0; i < sizeof messages / sizeof messages[0]; i++) {
        struct hf_buf buf = {0};

        hf_codec_put_message(&buf, &messages[i]);
        hand_in_broken(g, (uint8_t)messages[i].type, hf_buf_slice(&buf));
        hf_buf_free(&buf);
    }
}

START_TEST(test_broken_messages_change_nothing)
{
    struct group g;
    uint64_t term, committed;

    open_group(&g, N, 2);
    work(&g, 3000);
    term = hf_consensus_term(leader(&g, 10)->c);
    committed = g.delivered;

    hand_in_all_broken(&g, term + 7);
    for (unsigned type = HF_MSG_PING; type <= UINT8_MAX; type++) /* no message of these kinds has three bytes */
        for (unsigned i = 0; i < N; i++)
            hf_consensus_dispatch(g.m[i].c, (i + 1) % N + 1, (uint8_t)type, hf_slice("abc", 3));
    work(&g, 2000);
    ck_assert_uint_gt(g.delivered, committed);
    for (unsigned i = 0; i < N; i++) {
        ck_assert(!g.m[i].has_failed);
        ck_assert_uint_eq(hf_consensus_term(g.m[i].c), term);
    }
    group_close(&g);
}
END_TEST

/* A node whose files took _i times 200 ms to open has waited so long for a leader. */
START_TEST(test_the_opening_counts_towards_the_first_election_timeout)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 5);
    struct hf_consensus *c;
    uint64_t now, due, opening = 200u * (unsigned)_i;

    stop(&g, l->number, false);
    run(&g, 3000);
    start(&g, l->number, NULL);
    c = l->c;
    now = hf_consensus_now(c);
    due = hf_consensus_election_due_ms(c) - now;
    ck_assert_uint_ge(due, 600);
    c->locked_ms -= opening;
    c->quiet_until_ms -= opening;
    hf_consensus_count_opening(c);
    ck_assert(hf_timer_is_due_by(&c->timer, hf_consensus_election_due_ms(c) + 1));
    if (opening <= 400)
        ck_assert_uint_eq(hf_consensus_election_due_ms(c) - now, due - opening);
    if (opening >= 1200) /* a leader that is there still has time to speak */
        ck_assert_uint_eq(hf_consensus_election_due_ms(c) - now, c->config.heartbeat_ms + (due - 600) / 4);
    group_close(&g);
}
END_TEST

Suite *trouble_suite(void)
{
    Suite *s = suite_create("trouble");
    TCase *t = tcase_create("disks");

    tcase_set_timeout(t, 300);
    tcase_add_loop_test(t, test_any_operation_of_the_disk_may_fail, 0, 2);
    tcase_add_test(t, test_a_disk_that_hangs_for_good_stops_the_node);
    tcase_add_test(t, test_a_rotten_journal_is_not_passed_on);
    tcase_add_test(t, test_parts_that_do_not_fit_are_refused);
    tcase_add_test(t, test_broken_messages_change_nothing);
    tcase_add_loop_test(t, test_the_opening_counts_towards_the_first_election_timeout, 0, 8);
    suite_add_tcase(s, t);
    return s;
}
