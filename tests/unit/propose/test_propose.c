/* test_propose.c: the proposer with test doubles of consensus and state: batching, the outcomes of proposals, the
 * window, back-pressure and ticks. */
#include "doubles.h"
#include "suites.h"

#include "base/mem.h"
#include "command/budget.h"
#include "propose/gather.h"
#include "propose/propose.h"

#include <stdio.h>

static struct test_env te;
static struct hf_consensus consensus;
static struct hf_state state;
static struct hf_stats *stats;
static struct hf_proposer *p;
static struct hf_plan plan;

struct asked {
    struct hf_propose_req req;
    int calls;
    enum hf_fate fate;
    char reply[64];
    uint64_t order;
    bool proposes_again;
    struct asked *again;
};
static uint64_t next_order;
static struct asked asked[512];

static void on_fate(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    struct asked *a = req->data;

    a->calls++;
    a->fate = fate;
    a->order = ++next_order;
    if (reply.len > 5) /* a status: tag, u32 length, text */
        snprintf(a->reply, sizeof a->reply, "%.*s", (int)(reply.len - 5), (const char *)reply.ptr + 5);
    if (a->again) {
        a->again->req.data = a->again;
        a->again->req.cb = on_fate;
        ck_assert_int_eq(hf_propose(p, &a->again->req, &plan), HF_E_NOT_LEADER);
    }
}

static int ask(struct asked *a)
{
    memset(a, 0, sizeof *a);
    a->req.data = a;
    a->req.cb = on_fate;
    return hf_propose(p, &a->req, &plan);
}

static void must_ask(struct asked *a)
{
    ck_assert_int_eq(ask(a), 0);
}

static bool on_commit(void *data, struct hf_log_entry *e)
{
    (void)data;
    return hf_state_feed(&state, e, hf_propose_claim(p, e));
}

static struct hf_proposer_config default_config(void)
{
    struct hf_proposer_config config = {.entry_bytes_max = 4096,
                                        .entries_in_flight = 4,
                                        .queue_bytes_max = 1 << 20,
                                        .unknown_timeout_ms = 1000,
                                        .seed = 7};
    return config;
}

static void begin_with(const struct hf_proposer_config *config)
{
    test_env_init(&te);
    test_consensus_init(&consensus, &te);
    test_state_init(&state);
    stats = hf_stats_new();
    ck_assert_int_eq(hf_proposer_open(&te.env, config, &consensus, &state, stats, 0, &p), 0);
    consensus.on_commit = on_commit;
    memset(&plan, 0, sizeof plan);
    memset(asked, 0, sizeof asked);
    plan.op = 1;
    hf_buf_put(&plan.payload, "payload", 7);
    next_order = 0;
}

static void begin(void)
{
    struct hf_proposer_config config = default_config();

    begin_with(&config);
}

static void lead(uint64_t term)
{
    consensus.role = HF_ROLE_LEADER;
    consensus.term = term;
    hf_propose_on_role(p, HF_ROLE_LEADER, term);
    test_env_turn(&te);
}

static void lose(uint64_t term)
{
    consensus.role = HF_ROLE_FOLLOWER;
    consensus.term = term;
    hf_propose_on_role(p, HF_ROLE_FOLLOWER, term);
    test_env_turn(&te);
}

static void end(void)
{
    hf_proposer_close(p);
    test_state_apply(&state, UINT32_MAX);
    test_env_turn(&te);
    test_consensus_free(&consensus);
    hf_stats_free(stats);
    hf_plan_free(&plan);
    test_env_free(&te);
}

static struct hf_entry_header header_at(uint64_t index)
{
    struct hf_entry_header h;
    struct hf_log_entry *e = consensus.log[index];

    ck_assert_int_eq(hf_entry_peek(&h, hf_slice(e->data, e->len)), 0);
    return h;
}

/* Commands of one loop turn make one entry, are answered in order, each with its own reply. */
START_TEST(test_commands_of_a_turn_share_an_entry)
{
    begin();
    lead(3);
    for (int i = 0; i < 10; i++)
        must_ask(&asked[i]);
    ck_assert_uint_eq(consensus.last_index, 0);
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 1);
    ck_assert_uint_eq(header_at(1).count, 10);
    test_consensus_commit(&consensus, 1);
    ck_assert_int_eq(asked[0].calls, 0);
    test_state_apply(&state, 1);
    for (int i = 0; i < 10; i++) {
        char expected[64];

        snprintf(expected, sizeof expected, "1.%d", i);
        ck_assert_int_eq(asked[i].calls, 1);
        ck_assert_int_eq(asked[i].fate, HF_FATE_APPLIED);
        ck_assert_str_eq(asked[i].reply, expected);
        ck_assert_uint_eq(asked[i].order, (uint64_t)i + 1);
    }
    ck_assert_uint_eq(hf_propose_queued_bytes(p), 0);
    end();
}
END_TEST

/* While the window is full commands gather in one batch, which goes when an entry commits. */
START_TEST(test_full_window_gathers_commands)
{
    begin();
    lead(1);
    for (int i = 0; i < 8; i++) {
        must_ask(&asked[i]);
        test_env_turn(&te);
    }
    ck_assert_uint_eq(consensus.last_index, 4);
    test_consensus_commit(&consensus, 1);
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 5);
    ck_assert_uint_eq(header_at(5).count, 4);
    test_consensus_commit(&consensus, 5);
    test_state_apply(&state, UINT32_MAX);
    for (int i = 0; i < 8; i++)
        ck_assert_int_eq(asked[i].fate, HF_FATE_APPLIED);
    ck_assert_str_eq(asked[7].reply, "5.3");
    end();
}
END_TEST

/* Members cannot write as fast as the state changes: entries come at a distance, and hold all that came meanwhile. */
START_TEST(test_entries_keep_their_distance_when_members_ask_for_it)
{
    begin();
    lead(1);
    consensus.pause_us = 10500;
    for (int i = 0; i < 8; i++) {
        must_ask(&asked[i]);
        test_env_turn(&te);
    }
    ck_assert_uint_eq(consensus.last_index, 1);
    test_env_pass(&te, 9);
    ck_assert_uint_eq(consensus.last_index, 1);
    consensus.pause_us = 0;
    test_env_pass(&te, 2);
    ck_assert_uint_eq(consensus.last_index, 2);
    ck_assert_uint_eq(header_at(2).count, 7);
    test_consensus_commit(&consensus, 2);
    test_state_apply(&state, UINT32_MAX);
    for (int i = 0; i < 8; i++)
        ck_assert_int_eq(asked[i].fate, HF_FATE_APPLIED);
    end();
}
END_TEST

/* With many commands under way the next ones go together: when those are committed, or a moment later. */
START_TEST(test_commands_gather_behind_a_large_entry)
{
    begin();
    lead(1);
    for (int i = 0; i < 20; i++)
        must_ask(&asked[i]);
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 1);
    for (int i = 20; i < 25; i++) {
        must_ask(&asked[i]);
        test_env_turn(&te);
        ck_assert_uint_eq(consensus.last_index, 1);
    }
    test_consensus_commit(&consensus, 1);
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 2);
    ck_assert_uint_eq(header_at(2).count, 5);
    ck_assert(!hf_propose_has_next(p));
    must_ask(&asked[25]); /* few are under way, but many were just now */
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 2);
    ck_assert(hf_propose_has_next(p));
    test_env_pass(&te, 4);
    ck_assert_uint_eq(consensus.last_index, 3);
    test_consensus_commit(&consensus, 3);
    for (uint64_t i = 26; i < 30; i++) { /* few are left: nobody waits */
        must_ask(&asked[i]);
        test_env_turn(&te);
        ck_assert_uint_eq(consensus.last_index, i - 22);
    }
    test_consensus_commit(&consensus, 7);
    test_state_apply(&state, UINT32_MAX);
    for (int i = 0; i < 30; i++)
        ck_assert_int_eq(asked[i].fate, HF_FATE_APPLIED);
    end();
}
END_TEST

/* Twelve clients are answered while three others have asked. _i of the twelve come back at once. */
START_TEST(test_the_next_entry_waits_a_moment_for_the_clients_that_were_answered)
{
    begin();
    lead(1);
    for (int i = 0; i < 15; i++) {
        must_ask(&asked[i]);
        if (i >= 11)
            test_env_turn(&te);
    }
    test_env_pass(&te, 2);
    test_consensus_commit(&consensus, 1);
    test_state_apply(&state, UINT32_MAX);
    for (int i = 0; i < _i; i++) {
        test_env_turn(&te);
        ck_assert_uint_eq(consensus.last_index, 1);
        must_ask(&asked[15 + i]);
    }
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, _i == 12 ? 2 : 1);
    test_env_pass(&te, 1);
    ck_assert_uint_eq(consensus.last_index, 2);
    ck_assert_uint_eq(header_at(2).count, 3 + _i);
    test_consensus_commit(&consensus, 2);
    test_state_apply(&state, UINT32_MAX);
    end();
}
END_TEST

/* Commits take 4 ms, and another entry is always in flight. _i: twelve of the answered clients return, or only two. */
START_TEST(test_slow_entries_wait_for_a_group_only_while_it_returns)
{
    const uint64_t ms_ns = 1000000;
    struct hf_gather g = {0};

    hf_gather_submitted(&g, 1, 0);
    for (uint64_t round = 0; round < 130; round++) {
        uint64_t now_ns = (round + 1) * 4 * ms_ns;

        /* These two entries have shared a sync. */
        for (int i = 0; i < 2; i++)
            hf_gather_submitted(&g, 6, now_ns - 4 * ms_ns);
        for (int i = 0; i < 2; i++) {
            hf_gather_decided(&g, 6);
            hf_gather_committed(&g, 100, 0, 4 * ms_ns, now_ns);
        }
        if (round != 0) /* which only measures the time of a commit */
            ck_assert_uint_eq(hf_gather_wait_ms(&g, &(struct hf_gathered){11, 100, 1}, now_ns),
                              _i == 0 || round < 5 || round == 129);
        ck_assert_uint_eq(hf_gather_wait_ms(&g, &(struct hf_gathered){12, 100, 1}, now_ns), 0);
        ck_assert_uint_eq(hf_gather_wait_ms(&g, &(struct hf_gathered){2, 100, 1}, now_ns + ms_ns), 0);
        hf_gather_submitted(&g, _i == 0 ? 12 : 2, now_ns);
        hf_gather_decided(&g, _i == 0 ? 12 : 2);
    }
}
END_TEST

START_TEST(test_further_commits_do_not_prolong_the_wait)
{
    struct hf_gather g = {0};

    hf_gather_submitted(&g, 100, 0);
    for (uint64_t i = 0; i < 5; i++) {
        uint64_t now_ns = 4000000 + i * 600000;

        hf_gather_decided(&g, 10);
        hf_gather_committed(&g, 100, 1, 4000000, now_ns);
        ck_assert_uint_eq(hf_gather_wait_ms(&g, &(struct hf_gathered){1, 100, 1}, now_ns), i < 2);
    }
}
END_TEST

START_TEST(test_demands_of_an_entry_are_bounded)
{
    begin();
    lead(1);
    plan.demand.bytes = HF_ENTRY_WEIGHT_MAX / 2;
    for (int i = 0; i < 4; i++)
        must_ask(&asked[i]);
    plan.demand.bytes = 0;
    test_env_turn(&te);
    ck_assert_uint_eq(header_at(1).count, 2);
    end();
}
END_TEST

/* An entry is closed at its size; a command larger than that goes alone. */
START_TEST(test_entry_size_is_bounded)
{
    struct hf_proposer_config config = default_config();
    static uint8_t large[1000];

    config.entry_bytes_max = 200;
    config.entries_in_flight = 100;
    begin_with(&config);
    lead(1);
    for (int i = 0; i < 30; i++)
        must_ask(&asked[i]);
    hf_buf_put(&plan.payload, large, sizeof large);
    must_ask(&asked[30]);
    plan.payload.len = 7;
    must_ask(&asked[31]);
    test_env_pass(&te, 4);
    for (uint64_t i = 1; i <= consensus.last_index; i++)
        if (header_at(i).count > 1)
            ck_assert_uint_le(consensus.log[i]->len, 200);
    ck_assert_uint_eq(header_at(consensus.last_index - 1).count, 1);
    ck_assert_uint_gt(consensus.log[consensus.last_index - 1]->len, 1000);
    test_consensus_commit(&consensus, 100);
    test_state_apply(&state, UINT32_MAX);
    for (int i = 0; i < 32; i++) {
        ck_assert_int_eq(asked[i].fate, HF_FATE_APPLIED);
        ck_assert_uint_eq(asked[i].order, (uint64_t)i + 1);
    }
    end();
}
END_TEST

/* More than that is not held: BUSY, and room again once entries were applied. */
START_TEST(test_queue_is_bounded)
{
    struct hf_proposer_config config = default_config();
    int n = 0;

    config.queue_bytes_max = 500;
    begin_with(&config);
    lead(1);
    while (ask(&asked[n]) == 0)
        n++;
    ck_assert_int_gt(n, 20);
    ck_assert_int_lt(n, 100);
    ck_assert_int_eq(ask(&asked[n]), HF_E_BUSY);
    test_env_turn(&te);
    ck_assert_int_eq(ask(&asked[n]), HF_E_BUSY);
    test_consensus_commit(&consensus, 1);
    ck_assert_int_eq(ask(&asked[n]), HF_E_BUSY);
    test_state_apply(&state, 1);
    must_ask(&asked[n]);
    end();
    ck_assert_int_eq(asked[n].fate, HF_FATE_REFUSED);
}
END_TEST

/* Another leader's entry at the index of ours: ours did not happen (R21). */
START_TEST(test_overwritten_entry_is_refused)
{
    begin();
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    must_ask(&asked[1]);
    test_env_turn(&te);
    lose(2);
    ck_assert_int_eq(asked[0].calls, 0);
    test_consensus_commit(&consensus, 1); /* the first one survived */
    test_consensus_overwrite(&consensus, 2, 2);
    test_consensus_commit(&consensus, 2);
    test_state_apply(&state, UINT32_MAX);
    ck_assert_int_eq(asked[0].fate, HF_FATE_APPLIED);
    ck_assert_str_eq(asked[0].reply, "1.0");
    ck_assert_int_eq(asked[1].calls, 1);
    ck_assert_int_eq(asked[1].fate, HF_FATE_REFUSED);
    end();
    ck_assert_int_eq(asked[0].calls, 1);
}
END_TEST

/* The same index proposed in two reigns: each proposal finds its own fate. */
START_TEST(test_same_index_in_two_reigns)
{
    begin();
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    must_ask(&asked[1]);
    test_env_turn(&te);
    lose(2);
    test_consensus_overwrite(&consensus, 1, 2);
    hf_propose_on_cluster_clock(p, te.wall_ms, 1, true); /* or a new leader waits until it has all of its log */
    lead(3);
    must_ask(&asked[2]);
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 2);
    test_consensus_commit(&consensus, 2);
    test_state_apply(&state, UINT32_MAX);
    ck_assert_int_eq(asked[0].fate, HF_FATE_REFUSED);
    ck_assert_int_eq(asked[1].fate, HF_FATE_REFUSED);
    ck_assert_int_eq(asked[2].fate, HF_FATE_APPLIED);
    end();
}
END_TEST

/* Loss of leadership: what was not submitted did not happen and is told so at once; what was waits for its fate. */
START_TEST(test_loss_refuses_only_what_was_not_submitted)
{
    struct hf_proposer_config config = default_config();

    config.entries_in_flight = 1;
    begin_with(&config);
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    must_ask(&asked[1]);
    test_env_turn(&te);
    asked[1].again = &asked[2];
    lose(2);
    ck_assert_int_eq(asked[1].calls, 1);
    ck_assert_int_eq(asked[1].fate, HF_FATE_REFUSED);
    ck_assert_int_eq(asked[0].calls, 0);
    ck_assert_int_eq(ask(&asked[3]), HF_E_NOT_LEADER);
    test_consensus_commit(&consensus, 1);
    test_state_apply(&state, 1);
    ck_assert_int_eq(asked[0].fate, HF_FATE_APPLIED);
    end();
}
END_TEST

/* A change of term without a word of the loss in between ends the reign too. */
START_TEST(test_new_term_refuses_what_was_queued)
{
    struct hf_proposer_config config = default_config();

    config.entries_in_flight = 1;
    begin_with(&config);
    hf_propose_on_cluster_clock(p, te.wall_ms, 1, true);
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    must_ask(&asked[1]);
    lead(5);
    ck_assert_int_eq(asked[1].fate, HF_FATE_REFUSED);
    /* The window is empty again: the old reign's entry does not count. */
    must_ask(&asked[2]);
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 2);
    end();
}
END_TEST

/* No commit in time: UNKNOWN, and a commit afterwards finds nobody. */
START_TEST(test_no_commit_in_time_is_unknown)
{
    begin();
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    test_env_pass(&te, 500);
    must_ask(&asked[1]);
    test_env_turn(&te);
    test_env_pass(&te, 490);
    ck_assert_int_eq(asked[0].calls, 0);
    test_env_pass(&te, 20);
    ck_assert_int_eq(asked[0].fate, HF_FATE_UNKNOWN);
    ck_assert_int_eq(asked[1].calls, 0);
    test_consensus_commit(&consensus, 2);
    ck_assert(!state.entries->wants_replies);
    test_state_apply(&state, UINT32_MAX);
    ck_assert_int_eq(asked[0].calls, 1);
    ck_assert_int_eq(asked[1].fate, HF_FATE_APPLIED);
    ck_assert_uint_eq(hf_counter_get(hf_stats_counter(stats, "unknown_outcomes_total", NULL, "")), 1);
    end();
}
END_TEST

START_TEST(test_a_frozen_leader_gets_the_time_once_more)
{
    begin();
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    for (int freezes = 0; freezes < 2; freezes++) {
        ck_assert_int_eq(asked[0].calls, 0);
        te.boot_ns += UINT64_C(8000000000);
        test_env_pass(&te, 900);
    }
    ck_assert_int_eq(asked[0].fate, HF_FATE_UNKNOWN);
    end();
}
END_TEST

START_TEST(test_an_entry_of_a_later_term_refuses_the_entries_behind_it)
{
    begin();
    lead(1);
    for (int i = 0; i < 3; i++) {
        must_ask(&asked[i]);
        test_env_turn(&te);
    }
    ck_assert_uint_eq(consensus.last_index, 3);
    lose(2);
    test_consensus_overwrite(&consensus, 2, 2);
    test_consensus_commit(&consensus, 1);
    ck_assert_int_eq(asked[1].calls + asked[2].calls, 0);
    test_consensus_commit(&consensus, 2);
    test_state_apply(&state, UINT32_MAX);
    ck_assert_int_eq(asked[0].fate, HF_FATE_APPLIED);
    ck_assert_int_eq(asked[1].fate, HF_FATE_REFUSED);
    ck_assert_int_eq(asked[2].fate, HF_FATE_REFUSED);
    end();
}
END_TEST

START_TEST(test_a_marked_command_is_proposed_only_in_its_term)
{
    struct hf_mark mark = {.stream = 7, .number = 5, .kind = HF_MARK_PLAIN};
    struct hf_marks_reader r;

    begin();
    lead(3);
    must_ask(&asked[0]);
    asked[1].req = (struct hf_propose_req){.data = &asked[1], .cb = on_fate};
    ck_assert_int_eq(hf_propose_marked(p, &asked[1].req, &plan, &mark, 1), HF_E_NOT_LEADER);
    ck_assert_int_eq(hf_propose_marked(p, &asked[1].req, &plan, &mark, 3), 0);
    test_env_turn(&te);
    r = hf_marks_reader(hf_slice(consensus.log[1]->data, consensus.log[1]->len));
    ck_assert(hf_marks_next(&r) && r.position == 1 && r.count == 1 && r.mark.stream == 7 && r.mark.number == 5);
    ck_assert(!hf_marks_next(&r));
    end();
}
END_TEST

/* So has what waits behind it. Those that come after its commit have the usual time. */
START_TEST(test_a_large_entry_has_more_time)
{
    struct hf_proposer_config config = default_config();
    static uint8_t large[16u << 20];

    config.queue_bytes_max = 64u << 20;
    begin_with(&config);
    lead(1);
    hf_buf_put(&plan.payload, large, sizeof large);
    must_ask(&asked[0]);
    test_env_turn(&te);
    must_ask(&asked[1]);
    test_env_pass(&te, 1500);
    ck_assert_int_eq(asked[0].calls + asked[1].calls, 0);
    test_consensus_commit(&consensus, 2);
    test_state_apply(&state, UINT32_MAX);
    must_ask(&asked[2]);
    test_env_pass(&te, 1010);
    ck_assert_int_eq(asked[2].fate, HF_FATE_UNKNOWN);
    hf_buf_put(&plan.payload, large, sizeof large);
    must_ask(&asked[3]);
    test_env_pass(&te, 3100);
    ck_assert_int_eq(asked[3].fate, HF_FATE_UNKNOWN);
    end();
}
END_TEST

/* Committed entries that wait for the state are never unknown, however long they wait. */
START_TEST(test_committed_entry_does_not_time_out)
{
    begin();
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    test_consensus_commit(&consensus, 1);
    test_env_pass(&te, 10000);
    ck_assert_int_eq(asked[0].calls, 0);
    test_state_apply(&state, 1);
    ck_assert_int_eq(asked[0].fate, HF_FATE_APPLIED);
    end();
}
END_TEST

/* The state's queue is full, as behind a long script: the second entry is committed and not delivered. */
START_TEST(test_entry_that_waits_for_a_busy_state_times_out_only_if_that_is_stuck)
{
    begin();
    lead(1);
    for (int i = 0; i < 2; i++) {
        must_ask(&asked[i]);
        test_env_turn(&te);
    }
    consensus.commit_index = 2;
    test_env_pass(&te, 60000);
    ck_assert_int_eq(asked[0].calls + asked[1].calls, 0);
    test_consensus_commit(&consensus, 1);
    test_state_apply(&state, 1);
    ck_assert_int_eq(asked[0].fate, HF_FATE_APPLIED);
    test_env_pass(&te, 60000);
    ck_assert_int_eq(asked[1].calls, 0);
    state.is_stuck = true;
    test_env_pass(&te, 200);
    ck_assert_int_eq(asked[1].fate, HF_FATE_UNKNOWN);
    end();
}
END_TEST

START_TEST(test_large_reply_moves_and_leaves_the_others_intact)
{
    struct hf_buf replies[3] = {{0}};

    begin();
    lead(1);
    state.padded_position = (uint32_t)_i;
    state.padding = 2 * HF_BUF_LARGE_BYTES;
    for (int i = 0; i < 3; i++) {
        must_ask(&asked[i]);
        asked[i].req.reply = &replies[i];
    }
    test_env_turn(&te);
    test_consensus_commit(&consensus, 1);
    test_state_apply(&state, 1);
    for (int i = 0; i < 3; i++) {
        const char expected[] = {'1', '.', (char)('0' + i), 0};

        ck_assert_str_eq(asked[i].reply, expected);
        ck_assert_uint_eq(replies[i].len, 8 + (i == _i ? state.padding : 0));
        hf_buf_free(&replies[i]);
    }
    end();
}
END_TEST

/* Committed, but this node fails before it knows the answer. */
START_TEST(test_entry_of_a_state_that_failed_is_unknown)
{
    begin();
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    test_consensus_commit(&consensus, 1);
    state.has_failed = true;
    test_state_apply(&state, 1);
    ck_assert_int_eq(asked[0].calls, 1);
    ck_assert_int_eq(asked[0].fate, HF_FATE_UNKNOWN);
    end();
}
END_TEST

/* Our index went by without us (a snapshot took the log's place): nobody knows. */
START_TEST(test_skipped_index_is_unknown)
{
    begin();
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    lose(2);
    consensus.delivered_index = 1;
    state.applied_index = 1;
    test_consensus_overwrite(&consensus, 2, 2);
    test_consensus_commit(&consensus, 2);
    ck_assert_int_eq(asked[0].fate, HF_FATE_UNKNOWN);
    end();
}
END_TEST

/* The nonce names the proposal: what stands at our place without it is not ours, and nobody knows about ours. */
START_TEST(test_foreign_nonce_is_unknown)
{
    struct hf_entry_writer w = {0};

    begin();
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    hf_log_entry_unref(consensus.log[1]);
    hf_entry_begin(&w);
    ck_assert(hf_entry_add(&w, 1, hf_slice("x", 1)));
    consensus.log[1] = hf_entry_finish(&w, 99, 123456, 1);
    consensus.log[1]->index = consensus.log[1]->term = 1;
    hf_entry_writer_free(&w);
    test_consensus_commit(&consensus, 1);
    test_state_apply(&state, 1);
    ck_assert_int_eq(asked[0].calls, 1);
    ck_assert_int_eq(asked[0].fate, HF_FATE_UNKNOWN);
    end();
}
END_TEST

/* Leadership is being handed over: commands wait, and go when it failed, or are refused when it did not. */
START_TEST(test_transfer_holds_commands)
{
    begin();
    lead(1);
    consensus.submit_rc = HF_E_AGAIN;
    must_ask(&asked[0]);
    test_env_turn(&te);
    must_ask(&asked[1]);
    test_env_pass(&te, 100);
    ck_assert_int_eq(asked[0].calls, 0);
    ck_assert_uint_lt(consensus.submits, 20);
    consensus.submit_rc = 0;
    test_env_pass(&te, 20);
    ck_assert_uint_eq(consensus.last_index, 2);
    test_consensus_commit(&consensus, 2);
    test_state_apply(&state, 2);
    ck_assert_int_eq(asked[0].fate, HF_FATE_APPLIED);
    ck_assert_int_eq(asked[1].fate, HF_FATE_APPLIED);
    consensus.submit_rc = HF_E_AGAIN;
    must_ask(&asked[2]);
    test_env_turn(&te);
    lose(2);
    ck_assert_int_eq(asked[2].fate, HF_FATE_REFUSED);
    end();
}
END_TEST

/* The core does not lead any more and says so before the role is told: refused, once, without a busy loop. */
START_TEST(test_submit_not_leader_refuses)
{
    begin();
    lead(1);
    consensus.submit_rc = HF_E_NOT_LEADER;
    must_ask(&asked[0]);
    must_ask(&asked[1]);
    asked[0].again = &asked[2];
    test_env_turn(&te);
    ck_assert_int_eq(asked[0].fate, HF_FATE_REFUSED);
    ck_assert_int_eq(asked[1].fate, HF_FATE_REFUSED);
    ck_assert_uint_eq(consensus.submits, 1);
    ck_assert_int_eq(ask(&asked[3]), HF_E_NOT_LEADER);
    /* If no news of the role come it is tried again. */
    consensus.submit_rc = 0;
    test_env_pass(&te, 20);
    must_ask(&asked[4]);
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 1);
    end();
}
END_TEST

/* A follower hands everything on, and its clock is log time as applied. */
START_TEST(test_follower_passes_entries_on)
{
    struct hf_entry_writer w = {0};

    begin();
    lose(4);
    hf_entry_begin(&w);
    ck_assert(hf_entry_add(&w, 1, hf_slice("x", 1)));
    consensus.log[1] = hf_entry_finish(&w, 99, 123456, 1);
    consensus.log[1]->index = consensus.last_index = 1;
    consensus.log[1]->term = 4;
    hf_entry_writer_free(&w);
    test_consensus_commit(&consensus, 1);
    ck_assert_uint_eq(state.n_entries, 1);
    ck_assert(!state.entries->wants_replies);
    ck_assert_int_eq(hf_propose_clock_ms(p), 0);
    test_state_apply(&state, 1);
    ck_assert_int_eq(hf_propose_clock_ms(p), 123456);
    end();
}
END_TEST

/* Stamps follow the log clock, never behind an entry that was delivered before; seeds and nonces differ. */
START_TEST(test_stamps_rise)
{
    begin();
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    te.wall_ms -= 3600000;
    test_env_pass(&te, 10);
    must_ask(&asked[1]);
    test_env_turn(&te);
    ck_assert_int_gt(header_at(2).stamp_ms, header_at(1).stamp_ms);
    ck_assert_int_le(header_at(2).stamp_ms, header_at(1).stamp_ms + 11);
    ck_assert_uint_ne(header_at(1).nonce, header_at(2).nonce);
    ck_assert_uint_ne(header_at(1).seed, header_at(2).seed);
    test_consensus_commit(&consensus, 2);
    lose(2);
    lead(3);
    ck_assert_int_ge(hf_propose_clock_ms(p), header_at(2).stamp_ms);
    end();
}
END_TEST

#define HOUR INT64_C(3600000)

START_TEST(test_checksums_are_masked)
{
    begin();
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    ck_assert(header_at(consensus.last_index).is_masked);
    end();
}
END_TEST

/* The wall clock is set by an hour: stamps go on as if nothing had happened, and the next entry brings the new offset,
 * once; without one that is to be written a tick does. */
START_TEST(test_wall_clock_is_set_at_the_newest_level)
{
    int64_t began;

    begin();
    state.level = HF_LEVEL_MAX;
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    ck_assert(!header_at(1).has_offset);
    began = header_at(1).stamp_ms;
    te.wall_ms += HOUR;
    for (int i = 1; i <= 2; i++) {
        must_ask(&asked[i]);
        test_env_turn(&te);
        ck_assert_int_eq(header_at((uint64_t)i + 1).stamp_ms, began);
        ck_assert_int_eq(header_at((uint64_t)i + 1).has_offset, i == 1);
    }
    ck_assert_int_eq(header_at(2).offset_ms, HOUR);
    test_env_pass(&te, 500);
    ck_assert_uint_eq(consensus.last_index, 3);
    te.wall_ms -= 2 * HOUR;
    test_env_pass(&te, 500);
    ck_assert_uint_eq(consensus.last_index, 4);
    ck_assert_uint_eq(header_at(4).count, 0);
    ck_assert_int_eq(header_at(4).offset_ms, -HOUR);
    ck_assert_int_le(header_at(4).stamp_ms, began + 1000);
    end();
}
END_TEST

/* Nobody has counted, and the log holds entries that this node has not seen yet: the last of them says when it was, and
 * how far the wall clock was ahead. Until then nothing is stamped. */
START_TEST(test_first_leader_after_all_were_down_reads_the_log_first)
{
    struct hf_entry_writer w = {0};

    begin();
    state.level = HF_LEVEL_MAX;
    hf_entry_begin(&w);
    hf_entry_set_offset(&w, 2 * HOUR);
    consensus.log[1] = hf_entry_finish(&w, 99, te.wall_ms - 2 * HOUR - 60000, 1);
    hf_entry_writer_free(&w);
    consensus.log[1]->index = consensus.log[1]->term = consensus.last_index = 1;
    lead(2);
    must_ask(&asked[0]);
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.submits, 0);
    consensus.last_index = 2;
    consensus.log[2] = hf_log_entry_new(HF_ENTRY_BARRIER, 2, 2, 0);
    test_consensus_commit(&consensus, 2);
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 3);
    ck_assert(!header_at(3).has_offset);
    ck_assert_int_eq(header_at(3).stamp_ms, te.wall_ms - 2 * HOUR);
    end();
}
END_TEST

/* A copy of the state brings its log time along: a leader of later never stamps behind it. Earlier ones change nothing.
 */
START_TEST(test_swap_moves_log_time)
{
    int64_t ahead;

    begin();
    ahead = te.wall_ms + 3600000;
    hf_propose_on_swap(p, ahead);
    hf_propose_on_swap(p, 5);
    lead(1);
    must_ask(&asked[0]);
    test_env_turn(&te);
    ck_assert_int_ge(header_at(1).stamp_ms, ahead);
    hf_propose_on_swap(p, ahead + 1000000);
    ck_assert_int_ge(hf_propose_clock_ms(p), ahead + 1000000);
    end();
}
END_TEST

/* Ticks: requests share an entry; with commands they ride on theirs; an empty one moves log time only. */
START_TEST(test_ticks_share_an_entry)
{
    begin();
    lead(1);
    for (int i = 0; i < 3; i++) {
        asked[i].req.data = &asked[i];
        asked[i].req.cb = on_fate;
        ck_assert_int_eq(hf_propose_tick(p, &asked[i].req), 0);
    }
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 1);
    ck_assert_uint_eq(header_at(1).count, 0);
    asked[3].req.data = &asked[3];
    asked[3].req.cb = on_fate;
    ck_assert_int_eq(hf_propose_tick(p, &asked[3].req), 0);
    must_ask(&asked[4]);
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 2);
    ck_assert_uint_eq(header_at(2).count, 1);
    test_consensus_commit(&consensus, 2);
    test_state_apply(&state, 2);
    for (int i = 0; i < 5; i++)
        ck_assert_int_eq(asked[i].fate, HF_FATE_APPLIED);
    ck_assert_str_eq(asked[4].reply, "2.0");
    end();
}
END_TEST

/* A key is due: the leader proposes one tick when the clock is there, not before, and the next only after it. */
START_TEST(test_due_keys_make_the_leader_tick)
{
    int64_t due_ms;

    begin();
    lead(1);
    due_ms = hf_propose_clock_ms(p) + 5000;
    hf_propose_on_next_due(p, due_ms);
    test_env_pass(&te, 4900);
    ck_assert_uint_eq(consensus.last_index, 0);
    test_env_pass(&te, 150);
    ck_assert_uint_eq(consensus.last_index, 1);
    ck_assert_uint_eq(header_at(1).count, 0);
    ck_assert_int_ge(header_at(1).stamp_ms, due_ms);
    test_env_pass(&te, 300);
    ck_assert_uint_eq(consensus.last_index, 1);
    test_consensus_commit(&consensus, 1);
    test_state_apply(&state, 1);
    /* More than one entry's share is due: the due time did not change. */
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.last_index, 2);
    test_consensus_commit(&consensus, 2);
    test_state_apply(&state, 1);
    hf_propose_on_next_due(p, 0);
    test_env_pass(&te, 60000);
    ck_assert_uint_eq(consensus.last_index, 2);
    end();
}
END_TEST

/* A follower never ticks; when it becomes leader it catches up with what is due. */
START_TEST(test_only_the_leader_ticks)
{
    begin();
    lose(1);
    hf_propose_on_next_due(p, 1000);
    test_env_pass(&te, 10000);
    ck_assert_uint_eq(consensus.submits, 0);
    lead(2);
    ck_assert_uint_eq(consensus.last_index, 1);
    end();
}
END_TEST

/* Closing tells everyone exactly once: submitted UNKNOWN, waiting REFUSED, also what lies in the state's queue. */
START_TEST(test_close_tells_everyone)
{
    struct hf_proposer_config config = default_config();

    config.entries_in_flight = 2;
    begin_with(&config);
    lead(1);
    for (int i = 0; i < 4; i++) {
        must_ask(&asked[i]);
        test_env_turn(&te);
        if (i == 0)
            test_consensus_commit(&consensus, 1);
    }
    end();
    ck_assert_int_eq(asked[0].fate, HF_FATE_UNKNOWN);
    ck_assert_int_eq(asked[1].fate, HF_FATE_UNKNOWN);
    ck_assert_int_eq(asked[2].fate, HF_FATE_UNKNOWN);
    ck_assert_int_eq(asked[3].fate, HF_FATE_REFUSED);
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(asked[i].calls, 1);
}
END_TEST

Suite *propose_suite(void)
{
    Suite *s = suite_create("propose");
    TCase *t = tcase_create("propose");

    tcase_add_test(t, test_commands_of_a_turn_share_an_entry);
    tcase_add_test(t, test_full_window_gathers_commands);
    tcase_add_test(t, test_entries_keep_their_distance_when_members_ask_for_it);
    tcase_add_test(t, test_commands_gather_behind_a_large_entry);
    tcase_add_loop_test(t, test_slow_entries_wait_for_a_group_only_while_it_returns, 0, 2);
    tcase_add_test(t, test_further_commits_do_not_prolong_the_wait);
    tcase_add_loop_test(t, test_the_next_entry_waits_a_moment_for_the_clients_that_were_answered, 0, 13);
    tcase_add_test(t, test_entry_size_is_bounded);
    tcase_add_test(t, test_demands_of_an_entry_are_bounded);
    tcase_add_test(t, test_queue_is_bounded);
    tcase_add_test(t, test_overwritten_entry_is_refused);
    tcase_add_test(t, test_same_index_in_two_reigns);
    tcase_add_test(t, test_loss_refuses_only_what_was_not_submitted);
    tcase_add_test(t, test_new_term_refuses_what_was_queued);
    tcase_add_test(t, test_no_commit_in_time_is_unknown);
    tcase_add_test(t, test_a_frozen_leader_gets_the_time_once_more);
    tcase_add_test(t, test_an_entry_of_a_later_term_refuses_the_entries_behind_it);
    tcase_add_test(t, test_a_marked_command_is_proposed_only_in_its_term);
    tcase_add_test(t, test_a_large_entry_has_more_time);
    tcase_add_test(t, test_committed_entry_does_not_time_out);
    tcase_add_loop_test(t, test_large_reply_moves_and_leaves_the_others_intact, 0, 3);
    tcase_add_test(t, test_entry_that_waits_for_a_busy_state_times_out_only_if_that_is_stuck);
    tcase_add_test(t, test_entry_of_a_state_that_failed_is_unknown);
    tcase_add_test(t, test_skipped_index_is_unknown);
    tcase_add_test(t, test_foreign_nonce_is_unknown);
    tcase_add_test(t, test_transfer_holds_commands);
    tcase_add_test(t, test_submit_not_leader_refuses);
    tcase_add_test(t, test_follower_passes_entries_on);
    tcase_add_test(t, test_stamps_rise);
    tcase_add_test(t, test_checksums_are_masked);
    tcase_add_test(t, test_wall_clock_is_set_at_the_newest_level);
    tcase_add_test(t, test_first_leader_after_all_were_down_reads_the_log_first);
    tcase_add_test(t, test_swap_moves_log_time);
    tcase_add_test(t, test_ticks_share_an_entry);
    tcase_add_test(t, test_due_keys_make_the_leader_tick);
    tcase_add_test(t, test_only_the_leader_ticks);
    tcase_add_test(t, test_close_tells_everyone);
    suite_add_tcase(s, t);
    return s;
}
