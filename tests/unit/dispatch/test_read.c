/* test_read.c: which node answers a read at each level, from which state, and the constraints of connection order. */
#include "fixture.h"

#include "base/mem.h"
#include "script/call.h"

#include <stdio.h>

/* A read answers with the number of entries that its state has applied. */
static void answer_with_index(struct hf_state *st, struct hf_state_read *read)
{
    char text[32];

    snprintf(text, sizeof text, "at %d", (int)st->applied_index);
    hf_reply_status(&read->reply, text);
}

/* As that, but the key "due" waits for an entry, and the function "some" writes in every second state. */
static uint64_t due_until;
static void answer_due(struct hf_state *st, struct hf_state_read *read)
{
    read->needs_write = hf_slice_is(read->args.at[1], "some") && st->applied_index % 2 != 0;
    if (read->needs_write)
        return;
    if (hf_slice_is(read->args.at[1], "due") && st->applied_index <= due_until && read->clock_ms != 0) {
        read->needs_tick = true;
        return;
    }
    answer_with_index(st, read);
}

static struct hf_lane *lane;

static void begin_at(enum hf_role r, uint64_t leader)
{
    begin();
    state.on_read = answer_with_index;
    role(r, 1, leader);
    lane = hf_lane_open(d);
}

static void end(void)
{
    hf_lane_close(lane, release);
    while (consensus.indexes)
        test_consensus_answer_index(&consensus, HF_E_NOT_LEADER, 0, 0);
    finish();
}

/* n entries come from the leader, and are given to the state; and the loop's turn is not over yet. */
static void give_unseen(uint32_t n)
{
    for (; n > 0; n--) {
        struct hf_entry_writer w = {0};
        struct hf_log_entry *e;

        hf_entry_begin(&w);
        e = hf_entry_finish(&w, 1, 1, 1);
        hf_entry_writer_free(&w);
        e->index = ++consensus.last_index;
        e->term = 1;
        consensus.log[e->index] = e;
    }
    test_consensus_commit(&consensus, consensus.last_index);
}

static void give(uint32_t n)
{
    give_unseen(n);
    test_env_turn(&te);
}

/* They are applied as well. */
static void receive(uint32_t n)
{
    give(n);
    commit_all();
    test_state_answer_reads(&state);
    test_env_turn(&te);
}

START_TEST(test_follower_answers_with_a_read_index)
{
    struct request *a, *b, *c;

    begin_at(HF_ROLE_FOLLOWER, 2);
    receive(2);
    a = submit(lane, "get a");
    b = submit(lane, "get b");
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.n_indexes, 1); /* they share one */
    c = submit(lane, "get c");
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.n_indexes, 2); /* came after the first was asked */
    test_consensus_answer_index(&consensus, 0, 4, 0);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    ck_assert_int_eq(a->calls, 0); /* the state has 2 */
    receive(1);
    ck_assert_int_eq(a->calls, 0);
    receive(1);
    check_done(a, "at 4");
    check_done(b, "at 4");
    ck_assert_int_eq(c->calls, 0);
    test_consensus_answer_index(&consensus, 0, 4, 0);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(c, "at 4");
    ck_assert_uint_eq(hf_lane_token(lane), 4);
    carry();
    ck_assert_uint_eq(n_arrived, 0);
    end();
}
END_TEST

/* Behind a write that is at the leader already the read goes there too; the write after an own read waits for it. */
START_TEST(test_follower_pipeline)
{
    struct request *w, *r, *r2, *w2;

    begin_at(HF_ROLE_FOLLOWER, 2);
    w = submit(lane, "set a 1");
    r = submit(lane, "get a");
    carry();
    ck_assert_uint_eq(n_arrived, 2);
    ck_assert_uint_eq(consensus.n_indexes, 0);
    arrived[0].index = 7;
    answer(0);
    answer(1);
    carry();
    check_done(w, "set a 1");
    check_done(r, "get a");
    ck_assert_uint_eq(hf_lane_token(lane), 7);
    r2 = submit(lane, "get a");
    w2 = submit(lane, "set a 2");
    carry();
    ck_assert_uint_eq(consensus.n_indexes, 1);
    ck_assert_uint_eq(n_arrived, 2); /* the write not yet: the read would see it */
    test_consensus_answer_index(&consensus, 0, 0, 0);
    test_state_answer_reads(&state);
    carry();
    check_done(r2, "at 0");
    ck_assert_uint_eq(n_arrived, 3);
    answer(2);
    carry();
    check_done(w2, "set a 2");
    end();
}
END_TEST

START_TEST(test_unanswered_question)
{
    struct request *r, *r2, *r3;

    begin_at(HF_ROLE_FOLLOWER, 2);
    r = submit(lane, "get a");
    test_env_turn(&te);
    test_consensus_answer_index(&consensus, HF_E_TIMEOUT, 0, 0);
    carry();
    ck_assert_uint_eq(n_arrived, 1); /* the leader runs the read itself */
    answer(0);
    carry();
    check_done(r, "get a");
    r2 = submit(lane, "get b");
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.n_indexes, 2);
    consensus.leader = 0;
    test_consensus_answer_index(&consensus, HF_E_NOT_LEADER, 0, 0);
    carry();
    ck_assert_int_eq(r2->calls, 0);
    ck_assert_uint_eq(n_arrived, 1);
    role(HF_ROLE_LEADER, 2, 1); /* now here */
    test_consensus_answer_gates(&consensus, 0);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(r2, "at 0");
    r3 = submit(lane, "get c");
    settle();
    check_done(r3, "at 0");
    end();
}
END_TEST

/* The state stays behind: the reads that wait go to the leader, in order, never with less than was asked for. */
START_TEST(test_state_stays_behind)
{
    struct request *a, *b;

    begin_at(HF_ROLE_FOLLOWER, 2);
    a = submit(lane, "get a");
    test_env_turn(&te);
    test_consensus_answer_index(&consensus, 0, 5, 0);
    test_env_pass(&te, 60);
    b = submit(lane, "get b");
    test_env_turn(&te);
    test_consensus_answer_index(&consensus, 0, 5, 0);
    test_env_pass(&te, 39);
    carry();
    ck_assert_uint_eq(n_arrived, 0);
    test_env_pass(&te, 2);
    carry();
    ck_assert_uint_eq(n_arrived, 2);
    ck_assert_str_eq(arrived[0].text, "get a");
    ck_assert_str_eq(arrived[1].text, "get b");
    answer(0);
    answer(1);
    carry();
    check_done(a, "get a");
    check_done(b, "get b");
    end();
}
END_TEST

START_TEST(test_session_reads_wait_for_the_token)
{
    struct request *w, *r;

    begin_at(HF_ROLE_FOLLOWER, 2);
    r = submit_at(lane, HF_READ_SESSION, 0, "get a");
    test_env_turn(&te);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(r, "at 0"); /* nothing seen yet: any state will do */
    w = submit(lane, "set a 1");
    carry();
    arrived[0].index = 3;
    answer(0);
    r = submit_at(lane, HF_READ_SESSION, 0, "get a");
    carry();
    check_done(w, "set a 1");
    test_state_answer_reads(&state);
    test_env_turn(&te);
    ck_assert_int_eq(r->calls, 0);
    receive(2);
    ck_assert_int_eq(r->calls, 0);
    receive(1);
    check_done(r, "at 3");
    ck_assert_uint_eq(consensus.n_indexes, 0);
    ck_assert_uint_eq(n_arrived, 1);
    receive(1);
    r = submit_at(lane, HF_READ_EVENTUAL, 0, "get a");
    test_env_turn(&te);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(r, "at 4");
    ck_assert_uint_eq(hf_lane_token(lane), 4); /* what an eventual read showed, a session read may not take back */
    end();
}
END_TEST

/* Without a leader the lower levels go on; linearizable ones wait for one. */
START_TEST(test_levels_without_a_leader)
{
    struct request *lin, *ev, *se, *bo;
    struct hf_lane *other_lane;

    begin_at(HF_ROLE_CANDIDATE, 0);
    other_lane = hf_lane_open(d);
    ev = submit_at(lane, HF_READ_EVENTUAL, 0, "get a");
    se = submit_at(lane, HF_READ_SESSION, 0, "get a");
    bo = submit_at(other_lane, HF_READ_BOUNDED, 1000, "get a");
    lin = submit(lane, "get a");
    for (int i = 0; i < 5; i++) {
        test_env_turn(&te);
        test_state_answer_reads(&state);
    }
    check_done(ev, "at 0");
    check_done(se, "at 0");
    ck_assert_int_eq(lin->calls, 0);
    ck_assert_int_eq(bo->calls, 0);
    test_env_pass(&te, 1100);
    check_prefix(lin, "NOLEADER ");
    check_prefix(bo, "NOLEADER ");
    hf_lane_close(other_lane, release);
    end();
}
END_TEST

/* The age counts from when the question was asked, whenever its answer came (R25). */
START_TEST(test_bounded_reads)
{
    struct request *r;

    begin_at(HF_ROLE_FOLLOWER, 2);
    receive(1);
    r = submit_at(lane, HF_READ_BOUNDED, 50, "get a");
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.n_indexes, 1);
    test_env_pass(&te, 30);
    test_consensus_answer_index(&consensus, 0, 2, 0);
    test_env_turn(&te);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    ck_assert_int_eq(r->calls, 0);
    receive(1);
    check_done(r, "at 2");
    test_env_pass(&te, 15); /* asked 45 ms ago */
    r = submit_at(lane, HF_READ_BOUNDED, 50, "get a");
    test_env_turn(&te);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(r, "at 2");
    ck_assert_uint_eq(consensus.n_indexes, 1);
    test_env_pass(&te, 5); /* 50: it may be nearly 51 */
    r = submit_at(lane, HF_READ_BOUNDED, 50, "get a");
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.n_indexes, 2);
    test_consensus_answer_index(&consensus, 0, 2, 0);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(r, "at 2");
    end();
}
END_TEST

/* The read that waits for a tick runs again after it; the later ones of its lane may not show an older state. */
START_TEST(test_tick_holds_back_later_reads)
{
    struct request *a, *b, *c;

    begin_at(HF_ROLE_LEADER, 1);
    state.on_read = answer_due;
    due_until = 0;
    te.wall_ms = 1000000;
    a = submit(lane, "get due");
    b = submit(lane, "get b");
    test_env_turn(&te);
    test_consensus_answer_gates(&consensus, 0);
    test_state_answer_reads(&state);
    c = submit(lane, "get c");
    test_env_turn(&te);
    ck_assert_int_eq(b->calls, 0);
    ck_assert_uint_eq(consensus.n_gates, 1); /* c waits as well */
    settle();
    check_done(a, "at 1");
    check_done(b, "at 1");
    check_done(c, "at 1");
    end();
}
END_TEST

/* Elsewhere the leader's own tick is waited for. */
START_TEST(test_tick_on_a_follower)
{
    struct request *a, *b;

    begin_at(HF_ROLE_FOLLOWER, 2);
    state.on_read = answer_due;
    receive(1);
    due_until = 1;
    a = submit(lane, "get due");
    b = submit(lane, "get b");
    test_env_turn(&te);
    test_consensus_answer_index(&consensus, 0, 1, 5000);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    ck_assert_int_eq(a->calls, 0);
    ck_assert_int_eq(b->calls, 0);
    receive(1);
    check_done(a, "at 2");
    check_done(b, "at 2");
    due_until = 2; /* and none comes: the leader answers, both */
    a = submit(lane, "get due");
    b = submit(lane, "get b");
    test_env_turn(&te);
    test_consensus_answer_index(&consensus, 0, 2, 5000);
    test_state_answer_reads(&state);
    test_env_pass(&te, 101);
    carry();
    ck_assert_uint_eq(n_arrived, 2);
    answer(0);
    answer(1);
    carry();
    check_done(a, "get due");
    check_done(b, "get b");
    end();
}
END_TEST

/* Log time has moved on already, and the state has a later read of the lane that ran before that. */
START_TEST(test_tick_with_a_later_read_in_the_state)
{
    struct request *a, *b, *c;

    begin_at(HF_ROLE_FOLLOWER, 2);
    state.on_read = answer_due;
    receive(1);
    due_until = 1;
    a = submit(lane, "get due");
    b = submit(lane, "get b");
    test_env_turn(&te);
    c = submit(lane, "get c");
    test_env_turn(&te);
    test_consensus_answer_index(&consensus, 0, 1, 5000);
    test_env_turn(&te);
    give(1);
    test_state_answer_read(&state);
    test_env_turn(&te);
    test_consensus_answer_index(&consensus, 0, 1, 5000); /* c comes on top while the others wait */
    test_env_turn(&te);
    for (int i = 0; i < 8; i++) {
        test_state_answer_read(&state);
        test_env_turn(&te);
    }
    check_done(a, "at 2");
    check_done(b, "at 2");
    check_done(c, "at 2");
    end();
}
END_TEST

/* Who hangs up leaves nothing behind, however long it wanted to wait. */
START_TEST(test_close_with_a_long_wait)
{
    begin_at(HF_ROLE_FOLLOWER, 2);
    for (int i = 0; i < 3; i++)
        submit(lane, "hf.wait 1000 86400000");
    test_env_turn(&te);
    hf_lane_close(lane, release);
    test_env_turn(&te);
    ck_assert_uint_eq(n_released, 3);
    lane = hf_lane_open(d);
    end();
}
END_TEST

/* A node that says that it does not lead is not asked again at once, whatever the level. */
START_TEST(test_bounded_reads_and_a_node_that_does_not_lead)
{
    struct request *r;

    begin_at(HF_ROLE_FOLLOWER, 2);
    r = submit_at(lane, HF_READ_BOUNDED, 50, "get a");
    test_env_turn(&te);
    for (int i = 0; i < 10 && consensus.indexes; i++) {
        test_consensus_answer_index(&consensus, HF_E_NOT_LEADER, 0, 0);
        test_env_turn(&te);
    }
    ck_assert_uint_eq(consensus.n_indexes, 1);
    test_env_pass(&te, 30);
    ck_assert_uint_eq(consensus.n_indexes, 2);
    test_consensus_answer_index(&consensus, 0, 0, 0);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(r, "at 0");
    end();
}
END_TEST

START_TEST(test_stop_with_reads_that_wait)
{
    struct request *a, *b;

    begin_at(HF_ROLE_FOLLOWER, 2);
    a = submit(lane, "get a");
    test_env_turn(&te);
    test_consensus_answer_index(&consensus, 0, 5, 0);
    b = submit(lane, "get b");
    test_env_turn(&te);
    hf_dispatcher_stop(d);
    test_env_turn(&te);
    check_prefix(a, "NOLEADER ");
    test_consensus_answer_index(&consensus, 0, 0, 0);
    test_env_turn(&te);
    check_prefix(b, "NOLEADER ");
    end();
}
END_TEST

static void answer_nothing(struct hf_state *st, struct hf_state_read *read)
{
    (void)st;
    read->is_failed = state.has_failed = true;
}

/* Its reads come back without an answer, with log time moved on before that or after it. */
START_TEST(test_reads_of_a_state_that_failed)
{
    for (int is_tick_first = 0; is_tick_first < 2; is_tick_first++) {
        struct request *a, *b;

        begin_at(HF_ROLE_LEADER, 1);
        state.on_read = answer_due;
        due_until = 0;
        te.wall_ms = 1000000;
        a = submit(lane, "get due");
        b = submit(lane, "get b");
        test_env_turn(&te);
        test_consensus_answer_gates(&consensus, 0);
        test_state_answer_read(&state);
        state.on_read = answer_nothing;
        if (is_tick_first)
            commit_all();
        settle();
        check_prefix(a, "NOLEADER This node is shutting down");
        check_prefix(b, "NOLEADER This node is shutting down");
        end();
    }
}
END_TEST

START_TEST(test_close_with_reads_that_wait)
{
    begin_at(HF_ROLE_FOLLOWER, 2);
    state.on_read = answer_due;
    due_until = 1;
    submit(lane, "get a");
    submit(lane, "get due");
    test_env_turn(&te);
    test_consensus_answer_index(&consensus, 0, 1, 5000);
    submit(lane, "get b");
    test_env_turn(&te);
    hf_lane_close(lane, release);
    receive(1); /* a runs, the one that is due begins to wait again */
    test_consensus_answer_index(&consensus, 0, 1, 0);
    receive(1);
    test_env_turn(&te);
    ck_assert_uint_eq(n_released, 3);
    lane = hf_lane_open(d);
    end();
}
END_TEST

/* HF.WAIT: any node, until its state has the index; the lane's token then covers it. */
START_TEST(test_wait)
{
    struct request *w, *r;

    begin_at(HF_ROLE_FOLLOWER, 2);
    w = submit(lane, "hf.wait 2 500");
    r = submit_at(lane, HF_READ_SESSION, 0, "get a");
    test_env_turn(&te);
    receive(1);
    ck_assert_int_eq(w->calls, 0);
    receive(1);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(w, "at 2");
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(r, "at 2");
    ck_assert_uint_eq(hf_lane_token(lane), 2);
    w = submit(lane, "hf.wait 3 50");
    test_env_turn(&te);
    test_env_pass(&te, 51);
    check_prefix(w, "TIMEOUT ");
    carry();
    ck_assert_uint_eq(n_arrived, 0);
    w = submit(lane, "hf.wait x");
    test_env_turn(&te);
    check_prefix(w, "ERR ");
    w = submit(lane, "hf.wait 1 -1");
    test_env_turn(&te);
    check_prefix(w, "ERR ");
    end();
}
END_TEST

/* A write and a read of the weakest level, at the leader and at a follower. */
START_TEST(test_r26_commands_wait_for_the_floor)
{
    const char *line = _i & 2 ? "get a" : "set a 1";
    bool leads = _i & 1;
    struct request *r;

    begin_at(leads ? HF_ROLE_LEADER : HF_ROLE_FOLLOWER, leads ? 1 : 2);
    state.level = HF_LEVEL_FLOOR - 1;
    r = submit_at(lane, HF_READ_EVENTUAL, 0, line);
    test_env_pass(&te, 990);
    carry();
    ck_assert_int_eq(r->calls, 0);
    test_env_pass(&te, 20);
    check_prefix(r, "LOADING ");
    r = submit_at(lane, HF_READ_EVENTUAL, 0, line);
    test_env_pass(&te, 50);
    carry();
    ck_assert_uint_eq(consensus.last_index + consensus.n_gates + n_arrived, 0);
    state.level = HF_LEVEL_FLOOR;
    test_env_pass(&te, 50);
    carry();
    if (n_arrived != 0)
        answer(0);
    carry();
    settle();
    ck_assert_int_eq(r->calls, 1);
    ck_assert_int_eq(r->req.outcome, HF_OUTCOME_REPLIED);
    check_prefix(r, "");
    end();
}
END_TEST

/* ---- any order of events ------------------------------------------------------------------------------ */

static uint32_t committed; /* at the leader, node 2 */

/* The leader answers: a write is committed then, a read sees all that is. */
static void answer_at(uint32_t i)
{
    struct hf_reply reply = {0};
    char text[32];

    if (strncmp(arrived[i].text, "set", 3) == 0 || strncmp(arrived[i].text, "fcall", 5) == 0)
        committed++;
    snprintf(text, sizeof text, "at %u", committed);
    hf_reply_status(&reply, text);
    hf_proxy_answer(arrived[i].remote, arrived[i].sequence, committed, &reply.buf);
    hf_reply_free(&reply);
    arrived[i].is_answered = true;
}

/* One lane's answers never go back, whatever its reads waited for and wherever they ran; a linearizable read shows all
 * that was committed when it was asked. */
START_TEST(test_random_reads)
{
    for (uint64_t seed = 1; seed <= 400; seed++) {
        static struct request *r[300];
        enum { LANES = 3 };
        struct hf_lane *lanes[LANES];
        uint32_t lane_of[300], committed_then[300], n = 0;
        struct hf_prng prng;

        begin_at(HF_ROLE_FOLLOWER, 2);
        hf_prng_seed(&prng, seed);
        committed = 0;
        due_until = 0;
        state.on_read = answer_due;
        state.level = HF_LEVEL_MAX;
        script_note_reader(0, 'f', hf_slice_str("some"), true);
        lanes[0] = lane;
        for (int i = 1; i < LANES; i++)
            lanes[i] = hf_lane_open(d);
        for (int step = 0; step < 800; step++) {
            static const char *const lines[] = {"get a", "get due", "get b", "set a 1", "fcall some 0"};

            switch (hf_prng_below(&prng, 11)) {
            case 0:
            case 1:
                if (n == 300)
                    break;
                lane_of[n] = (uint32_t)hf_prng_below(&prng, LANES);
                committed_then[n] = committed;
                r[n] = submit_at(lanes[lane_of[n]], hf_prng_below(&prng, 2) ? HF_READ_SESSION : HF_READ_LINEARIZABLE, 0,
                                 lines[hf_prng_below(&prng, 5)]);
                n++;
                break;
            case 2:
                if (consensus.indexes)
                    test_consensus_answer_index(&consensus, hf_prng_below(&prng, 8) ? 0 : HF_E_TIMEOUT, committed,
                                                5000);
                break;
            case 3:
                test_state_answer_reads(&state);
                break;
            case 4:
                if (consensus.last_index < committed)
                    receive(1);
                break;
            case 5:
                carry();
                for (uint32_t i = 0; i < n_arrived; i++) { /* in order, as it runs them */
                    if (!arrived[i].is_answered && hf_prng_below(&prng, 3) == 0)
                        break;
                    if (!arrived[i].is_answered)
                        answer_at(i);
                }
                carry();
                break;
            case 6:
                test_env_pass(&te, hf_prng_below(&prng, 40));
                break;
            case 7:
                if (hf_prng_below(&prng, 4) == 0)
                    due_until = state.applied_index;
                break;
            case 8:
                if (hf_prng_below(&prng, 4) == 0)
                    committed++;
                break;
            case 9:
                test_state_answer_read(&state);
                test_env_turn(&te);
                break;
            case 10:
                if (consensus.last_index < committed)
                    give(1);
                break;
            }
        }
        due_until = 0;
        for (int i = 0; i < 200; i++) {
            while (consensus.last_index < committed)
                receive(1);
            while (consensus.indexes)
                test_consensus_answer_index(&consensus, 0, committed, 5000);
            test_state_answer_reads(&state);
            carry();
            for (uint32_t k = 0; k < n_arrived; k++)
                if (!arrived[k].is_answered)
                    answer_at(k);
            carry();
            test_env_pass(&te, 10);
        }
        for (uint32_t l = 0; l < LANES; l++) {
            unsigned last = 0;

            for (uint32_t i = 0; i < n; i++) {
                unsigned at;

                if (lane_of[i] != l)
                    continue;
                ck_assert_msg(r[i]->calls == 1, "seed %u request %u", (unsigned)seed, i);
                ck_assert_int_eq(sscanf(r[i]->reply, "at %u", &at), 1);
                ck_assert_msg(at >= last, "seed %u request %u: %u after %u", (unsigned)seed, i, at, last);
                last = at;
                if (r[i]->req.level == HF_READ_LINEARIZABLE)
                    ck_assert_msg(at >= committed_then[i], "seed %u request %u: stale", (unsigned)seed, i);
            }
        }
        for (uint32_t i = 0; i < n; i++)
            hf_free(r[i]);
        for (int i = 1; i < LANES; i++)
            hf_lane_close(lanes[i], release);
        end();
    }
}
END_TEST

/* The same on the leader, where reads wait for gates and for ticks that they propose, and gates fail now and then. */
START_TEST(test_random_reads_of_a_leader)
{
    for (uint64_t seed = 1; seed <= 300; seed++) {
        static struct request *r[300];
        enum { LANES = 3 };
        struct hf_lane *lanes[LANES];
        uint32_t lane_of[300], n = 0;
        uint64_t committed_then[300];
        struct hf_prng prng;

        begin_at(HF_ROLE_LEADER, 1);
        hf_prng_seed(&prng, seed);
        due_until = 0;
        state.on_read = answer_due;
        state.level = HF_LEVEL_MAX;
        script_note_reader(0, 'f', hf_slice_str("some"), true);
        lanes[0] = lane;
        for (int i = 1; i < LANES; i++)
            lanes[i] = hf_lane_open(d);
        for (int step = 0; step < 800; step++) {
            static const char *const lines[] = {"get a", "get due", "get b", "set a 1", "fcall some 0"};

            switch (hf_prng_below(&prng, 8)) {
            case 0:
            case 1:
                if (n == 300)
                    break;
                lane_of[n] = (uint32_t)hf_prng_below(&prng, LANES);
                committed_then[n] = consensus.delivered_index;
                r[n] = submit_at(lanes[lane_of[n]], hf_prng_below(&prng, 3) ? HF_READ_LINEARIZABLE : HF_READ_SESSION, 0,
                                 lines[hf_prng_below(&prng, 5)]);
                n++;
                break;
            case 2:
                test_consensus_answer_gates(&consensus, hf_prng_below(&prng, 8) ? 0 : HF_E_NOT_LEADER);
                break;
            case 3:
                test_state_answer_read(&state);
                break;
            case 4:
                test_consensus_commit(&consensus, consensus.delivered_index + hf_prng_below(&prng, 3));
                break;
            case 5:
                if (state.reads == NULL) /* else in their turn */
                    test_state_apply(&state, 1);
                break;
            case 6:
                test_env_turn(&te);
                break;
            case 7:
                if (hf_prng_below(&prng, 4) == 0)
                    due_until = state.applied_index;
                break;
            }
        }
        settle();
        for (uint32_t l = 0; l < LANES; l++) {
            unsigned last = 0;

            for (uint32_t i = 0; i < n; i++) {
                unsigned at;

                if (lane_of[i] != l)
                    continue;
                ck_assert_msg(r[i]->calls == 1, "seed %u request %u", (unsigned)seed, i);
                ck_assert_msg(sscanf(r[i]->reply, "at %u", &at) == 1 || sscanf(r[i]->reply, "%u.", &at) == 1, "%s",
                              r[i]->reply);
                ck_assert_msg(at >= last, "seed %u request %u: %u after %u", (unsigned)seed, i, at, last);
                last = at;
                if (r[i]->req.level == HF_READ_LINEARIZABLE)
                    ck_assert_msg(at >= committed_then[i], "seed %u request %u: stale", (unsigned)seed, i);
            }
        }
        for (uint32_t i = 0; i < n; i++)
            hf_free(r[i]);
        for (int i = 1; i < LANES; i++)
            hf_lane_close(lanes[i], release);
        end();
    }
}
END_TEST

/* The function of "fcall writer 0" only read when this node heard of it. */
static void answer_fcall(struct hf_state *st, struct hf_state_read *read)
{
    read->needs_write = read->args.n > 1 && hf_slice_is(read->args.at[1], "writer");
    if (!read->needs_write)
        answer_with_index(st, read);
}

static void begin_with_functions(enum hf_role r, uint64_t leader)
{
    begin_at(r, leader);
    state.level = HF_LEVEL_MAX;
    state.on_read = answer_fcall;
    script_note_reader(0, 'f', hf_slice_str("reader"), true);
    script_note_reader(0, 'f', hf_slice_str("writer"), true);
}

START_TEST(test_function_that_reads)
{
    struct request *before, *call, *after;

    begin_with_functions(HF_ROLE_LEADER, 1);
    before = submit(lane, "get a");
    call = submit(lane, "fcall reader 0");
    after = submit(lane, "get a");
    settle();
    ck_assert_uint_eq(consensus.submits, 0);
    check_done(before, "at 0");
    check_done(call, "at 0");
    check_done(after, "at 0");
    end();
}
END_TEST

/* It keeps its place: the read behind it, which has run already, runs again and sees what it wrote. */
START_TEST(test_function_that_writes_after_all)
{
    struct request *before, *call, *after;

    begin_with_functions(HF_ROLE_LEADER, 1);
    before = submit(lane, "get a");
    call = submit(lane, "fcall writer 0");
    after = submit(lane, "get a");
    test_env_turn(&te);
    test_consensus_answer_gates(&consensus, 0);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(before, "at 0");
    ck_assert_int_eq(call->calls, 0);
    ck_assert_int_eq(after->calls, 0);
    settle();
    ck_assert_uint_eq(consensus.submits, 1);
    check_done(call, "1.0");
    check_done(after, "at 1");
    end();
}
END_TEST

/* Elsewhere: the read behind it has its index, and the state has that, but has not been given the call yet. */
START_TEST(test_function_that_writes_after_all_elsewhere)
{
    struct request *call, *after;

    begin_with_functions(HF_ROLE_FOLLOWER, 2);
    call = submit(lane, "fcall writer 0");
    test_env_turn(&te);
    after = submit(lane, "get a");
    test_env_turn(&te);
    ck_assert_uint_eq(consensus.n_indexes, 2);
    test_consensus_answer_index(&consensus, 0, 1, 0);
    give_unseen(1);
    test_consensus_answer_index(&consensus, 0, 1, 0);
    test_env_turn(&te);
    commit_all();
    test_state_answer_reads(&state);
    test_env_turn(&te);
    ck_assert_int_eq(after->calls, 0);
    carry();
    ck_assert_uint_eq(n_arrived, 2);
    ck_assert_str_eq(arrived[0].text, "fcall writer 0");
    ck_assert_str_eq(arrived[1].text, "get a");
    answer(0);
    answer(1);
    carry();
    check_done(call, "fcall writer 0");
    check_done(after, "get a");
    end();
}
END_TEST

/* It goes there as a write: the leader may know better, and has executed it when its answer is lost. */
START_TEST(test_function_behind_a_forwarded_write)
{
    struct request *set, *call, *get;

    begin_with_functions(HF_ROLE_FOLLOWER, 2);
    set = submit(lane, "set a 1");
    call = submit(lane, "fcall reader 0");
    get = submit(lane, "get a");
    carry();
    ck_assert_uint_eq(n_arrived, 3);
    answer(0);
    carry();
    check_done(set, "set a 1");
    hf_proxy_on_link_down(proxy, &to2);
    test_env_turn(&te);
    check_prefix(call, "UNKNOWN ");
    ck_assert_int_eq(get->calls, 0);
    end();
}
END_TEST

TCase *read_case(void)
{
    TCase *t = tcase_create("read");

    tcase_set_timeout(t, 60);
    tcase_add_test(t, test_follower_answers_with_a_read_index);
    tcase_add_test(t, test_follower_pipeline);
    tcase_add_test(t, test_unanswered_question);
    tcase_add_test(t, test_state_stays_behind);
    tcase_add_test(t, test_session_reads_wait_for_the_token);
    tcase_add_test(t, test_levels_without_a_leader);
    tcase_add_test(t, test_bounded_reads);
    tcase_add_test(t, test_tick_holds_back_later_reads);
    tcase_add_test(t, test_tick_on_a_follower);
    tcase_add_test(t, test_tick_with_a_later_read_in_the_state);
    tcase_add_test(t, test_close_with_a_long_wait);
    tcase_add_test(t, test_bounded_reads_and_a_node_that_does_not_lead);
    tcase_add_test(t, test_stop_with_reads_that_wait);
    tcase_add_test(t, test_close_with_reads_that_wait);
    tcase_add_test(t, test_reads_of_a_state_that_failed);
    tcase_add_test(t, test_wait);
    tcase_add_loop_test(t, test_r26_commands_wait_for_the_floor, 0, 4);
    tcase_add_test(t, test_function_that_reads);
    tcase_add_test(t, test_function_that_writes_after_all);
    tcase_add_test(t, test_function_that_writes_after_all_elsewhere);
    tcase_add_test(t, test_function_behind_a_forwarded_write);
    tcase_add_test(t, test_random_reads);
    tcase_add_test(t, test_random_reads_of_a_leader);
    return t;
}
