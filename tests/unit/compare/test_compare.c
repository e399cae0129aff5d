/* test_compare.c: the comparison of replicas on virtual time. A node is only an index and a digest here, so a test
 * controls exactly how far each has applied and which digest it has. */
#include "base/log.h"
#include "base/mem.h"
#include "integrity/compare.h"
#include "integrity/compare_wire.h"
#include "integrity/trail.h"
#include "sim/world.h"

#include <check.h>

#define NODES_MAX   6u
#define STEP_MS     100u
#define PROMISED_MS 10000u

struct node {
    struct hf_sim_node *sim;
    struct hf_stats *stats;
    struct hf_integrity *integrity;
    struct hf_compare *compare; /* NULL while it is down */
    uint64_t index;
    uint64_t lag;   /* it stays so many entries behind the log */
    uint64_t error; /* its state is right if this is 0 */
    bool is_voter, is_old;
};

static struct {
    struct hf_sim_world *world;
    struct node nodes[NODES_MAX];
    unsigned n;
    uint64_t log_index, entries_per_step;
    struct hf_buf network; /* u8 from, u8 to, u8 type, payload */
} t;

static struct node *const a = &t.nodes[0], *const b = &t.nodes[1], *const c = &t.nodes[2], *const d = &t.nodes[3];

static const uint8_t *digest_at(uint64_t index, uint64_t error)
{
    static uint8_t digest[16];

    hf_store_u64(digest, index * 7919);
    hf_store_u64(digest + 8, error);
    return digest;
}

static uint64_t applied_index(void *data)
{
    return ((struct node *)data)->index;
}

static uint32_t list_members(void *data, struct hf_compare_member out[HF_COMPARE_MEMBERS_MAX])
{
    for (unsigned i = 0; i < t.n; i++)
        out[i] = (struct hf_compare_member){i + 1, t.nodes[i].is_voter, data == &t.nodes[i]};
    return t.n;
}

static void send_message(void *data, uint64_t member, uint8_t type, struct hf_slice payload)
{
    hf_buf_put_u8(&t.network, (uint8_t)((struct node *)data - t.nodes));
    hf_buf_put_u8(&t.network, (uint8_t)(member - 1));
    hf_buf_put_u8(&t.network, type);
    hf_buf_put_slice(&t.network, payload);
}

static void deliver(void)
{
    struct hf_buf sent = t.network;
    struct hf_reader in = hf_reader(hf_buf_slice(&sent));

    t.network = (struct hf_buf){0};
    while (hf_reader_left(&in) != 0) {
        uint8_t from = hf_read_u8(&in), to = hf_read_u8(&in), type = hf_read_u8(&in);
        struct hf_slice payload = hf_read_slice(&in);

        if (t.nodes[to].compare && !t.nodes[to].is_old && !t.nodes[from].is_old)
            hf_compare_on_message(t.nodes[to].compare, from + 1u, type, payload);
    }
    hf_buf_free(&sent);
}

static void start(struct node *n)
{
    struct hf_integrity_events integrity = {.data = n, .applied_index = applied_index};
    struct hf_compare_events compare = {.data = n, .members = list_members, .send = send_message};

    n->stats = hf_stats_new();
    n->integrity = hf_integrity_open(hf_sim_node_env(n->sim), &integrity, n->stats);
    n->compare = hf_compare_open(hf_sim_node_env(n->sim), "/data", n->integrity, &compare, n->stats);
    hf_compare_on_digest(n->compare, n->index, digest_at(n->index, n->error));
}

static void stop(struct node *n)
{
    hf_compare_close(n->compare);
    hf_integrity_close(n->integrity);
    hf_stats_free(n->stats);
    n->compare = NULL;
}

static void apply_next(struct node *n)
{
    n->index++;
    hf_compare_on_digest(n->compare, n->index, digest_at(n->index, n->error));
}

static void run(uint64_t ms)
{
    for (uint64_t done = 0; done < ms; done += STEP_MS) {
        t.log_index += t.entries_per_step;
        for (struct node *n = t.nodes; n < t.nodes + t.n; n++)
            while (n->compare && n->index + n->lag < t.log_index)
                apply_next(n);
        hf_sim_world_run_until(t.world, hf_sim_world_now_ms(t.world) + STEP_MS);
        deliver();
    }
}

static void copy(const struct node *from, struct node *to)
{
    to->index = from->index;
    to->error = from->error;
    hf_compare_on_swap(to->compare, to->index, digest_at(to->index, to->error));
    hf_integrity_clear(to->integrity);
}

/* Returns the index of the entry, which is the next one that the node applies. */
static uint64_t go_wrong(struct node *n, uint64_t error)
{
    n->error = error;
    apply_next(n);
    if (t.log_index < n->index)
        t.log_index = n->index;
    return n->index;
}

static void begin(unsigned n_voters, unsigned n_learners, uint64_t entries_per_step)
{
    memset(&t, 0, sizeof t);
    t.world = hf_sim_world_new(1);
    t.n = n_voters + n_learners;
    t.log_index = 10;
    t.entries_per_step = entries_per_step;
    for (unsigned i = 0; i < t.n; i++) {
        struct hf_fs *fs;

        t.nodes[i].sim = hf_sim_node_new(t.world, i);
        fs = hf_sim_node_env(t.nodes[i].sim)->fs;
        ck_assert_int_eq(fs->mkdir(fs, "/data"), 0);
        t.nodes[i].is_voter = i < n_voters;
        start(&t.nodes[i]);
    }
    run(3000);
}

static void end(void)
{
    for (struct node *n = t.nodes; n < t.nodes + t.n; n++) {
        if (n->compare)
            stop(n);
        hf_sim_node_free(n->sim);
    }
    hf_sim_world_free(t.world);
    hf_buf_free(&t.network);
}

static enum hf_fault_kind fault_of(const struct node *n)
{
    return hf_integrity_fault(n->integrity)->kind;
}

static bool had_no_alarm(const struct node *n)
{
    return fault_of(n) == HF_FAULT_NONE && hf_integrity_last(n->integrity)->kind == HF_FAULT_NONE;
}

static bool covers(const struct hf_fault *f, uint64_t index)
{
    return f->from_index > 1 && f->from_index <= index && index <= f->to_index;
}

static const uint64_t paces[] = {0, 1, 2000}; /* up to 20,000 entries a second */

START_TEST(test_r67_a_wrong_voter_is_outvoted)
{
    uint64_t index;

    begin(3, 0, paces[_i]);
    index = go_wrong(b, 1);
    run(2000);
    ck_assert_int_eq(fault_of(b), HF_FAULT_OUTVOTED);
    ck_assert(covers(hf_integrity_fault(b->integrity), index));
    ck_assert_int_eq(hf_compare_fault_of(a->compare, 2), HF_FAULT_OUTVOTED);
    copy(a, b);
    run(2 * PROMISED_MS);
    ck_assert_int_eq(fault_of(b), HF_FAULT_NONE);
    ck_assert(covers(hf_integrity_last(b->integrity), index));
    ck_assert(had_no_alarm(a) && had_no_alarm(c));
}
END_TEST

START_TEST(test_r67_an_error_that_the_next_entry_overwrites_is_noticed)
{
    uint64_t index;

    begin(3, 0, paces[_i]);
    index = go_wrong(b, 1);
    go_wrong(b, 0);
    run(PROMISED_MS);
    ck_assert_int_eq(fault_of(b), HF_FAULT_OUTVOTED);
    ck_assert(covers(hf_integrity_fault(b->integrity), index));
    ck_assert(had_no_alarm(a) && had_no_alarm(c));
}
END_TEST

static const uint64_t lags[] = {30000, 3 * (uint64_t)HF_TRAIL_INDEXES};

START_TEST(test_r67_a_member_that_lags_is_compared)
{
    uint64_t index;

    begin(3, 0, 2000);
    c->lag = lags[_i];
    run(25000);
    ck_assert_uint_eq(c->index + c->lag, t.log_index);
    ck_assert(had_no_alarm(c));
    index = go_wrong(c, 1);
    run(PROMISED_MS);
    ck_assert_int_eq(fault_of(c), HF_FAULT_OUTVOTED);
    ck_assert(covers(hf_integrity_fault(c->integrity), index));
    ck_assert(had_no_alarm(a) && had_no_alarm(b));
}
END_TEST

START_TEST(test_r67_a_member_that_lags_delays_only_the_verdict)
{
    begin(3, 0, 2000);
    c->lag = lags[1];
    run(25000);
    go_wrong(b, 1);
    run(PROMISED_MS);
    ck_assert_int_eq(fault_of(a), HF_FAULT_UNDECIDED);
    ck_assert_int_eq(fault_of(b), HF_FAULT_UNDECIDED);
    c->lag = 20000;
    run(PROMISED_MS);
    ck_assert_int_eq(fault_of(a), HF_FAULT_NONE);
    ck_assert_int_eq(fault_of(b), HF_FAULT_OUTVOTED);
    ck_assert(had_no_alarm(c));
}
END_TEST

START_TEST(test_a_node_that_starts_with_a_wrong_state_suspects_all_indexes)
{
    begin(3, 0, paces[_i]);
    stop(b);
    b->error = 1;
    start(b);
    run(2000);
    ck_assert_int_eq(fault_of(b), HF_FAULT_OUTVOTED);
    ck_assert_uint_eq(hf_integrity_fault(b->integrity)->from_index, 1);
}
END_TEST

START_TEST(test_a_voter_that_lacks_the_disputed_range_decides_without_an_alarm)
{
    begin(3, 0, 10);
    go_wrong(b, 1);
    run(STEP_MS);
    stop(c);
    start(c);
    run(PROMISED_MS);
    ck_assert_int_eq(fault_of(b), HF_FAULT_OUTVOTED);
    ck_assert(had_no_alarm(a));
}
END_TEST

START_TEST(test_r68_two_voters_stay_undecided_until_one_is_demoted)
{
    uint64_t index;

    begin(2, 1, paces[_i]);
    index = go_wrong(b, 1);
    run(PROMISED_MS);
    ck_assert_int_eq(fault_of(a), HF_FAULT_UNDECIDED);
    ck_assert_int_eq(fault_of(b), HF_FAULT_UNDECIDED); /* although the learner agrees with a */
    run(PROMISED_MS);
    ck_assert(covers(hf_integrity_fault(b->integrity), index));
    ck_assert_uint_eq(hf_integrity_fault(b->integrity)->to_index, b->index);
    b->is_voter = false;
    run(PROMISED_MS);
    ck_assert_int_eq(fault_of(a), HF_FAULT_NONE);
    ck_assert_int_eq(fault_of(b), HF_FAULT_OUTVOTED);
    ck_assert_int_eq(fault_of(c), HF_FAULT_NONE);
}
END_TEST

START_TEST(test_two_voters_record_a_difference_that_has_ended)
{
    uint64_t index;

    begin(2, 0, paces[_i]);
    index = go_wrong(b, 1);
    go_wrong(b, 0);
    run(PROMISED_MS);
    for (const struct node *n = a; n <= b; n++) {
        ck_assert_int_eq(fault_of(n), HF_FAULT_NONE);
        ck_assert_int_eq(hf_integrity_last(n->integrity)->kind, HF_FAULT_UNDECIDED);
        ck_assert(covers(hf_integrity_last(n->integrity), index));
    }
}
END_TEST

START_TEST(test_r68_two_of_five_voters_outvote_nobody)
{
    begin(5, 0, 1);
    stop(d);
    t.nodes[4].is_old = true;
    go_wrong(c, 1);
    run(2 * PROMISED_MS);
    ck_assert_int_eq(fault_of(c), HF_FAULT_UNDECIDED);
    start(d);
    run(PROMISED_MS);
    ck_assert_int_eq(fault_of(c), HF_FAULT_OUTVOTED);
}
END_TEST

START_TEST(test_r68_a_damaged_voter_has_no_vote)
{
    begin(3, 0, 1);
    hf_integrity_report(c->integrity, HF_FAULT_STATE, 0, "a test");
    go_wrong(b, 1);
    run(PROMISED_MS);
    ck_assert_int_eq(fault_of(b), HF_FAULT_UNDECIDED);
}
END_TEST

/* The damage is found before the difference if _i == 0, and after it otherwise. */
START_TEST(test_r67_a_damaged_journal_hides_no_wrong_state)
{
    char text[HF_FAULT_SUMMARY_BYTES];

    begin(3, 0, 1);
    hf_integrity_report(c->integrity, HF_FAULT_JOURNAL, 0, "a segment"); /* it keeps its vote */
    if (_i == 0)
        hf_integrity_report(b->integrity, HF_FAULT_JOURNAL, 0, "a segment");
    go_wrong(b, 1);
    run(PROMISED_MS);
    hf_integrity_report(b->integrity, HF_FAULT_JOURNAL, 0, "a segment");
    hf_integrity_set_action(b->integrity, "fetching");
    hf_integrity_set_journal_action(b->integrity, "waiting");
    ck_assert(hf_integrity_is_state_bad(b->integrity));
    ck_assert(hf_integrity_describe(b->integrity, text));
    ck_assert_ptr_nonnull(strstr(text, "wrong; fetching; also, the journal is damaged: a segment"));
    copy(a, b);
    ck_assert_int_eq(hf_integrity_last(b->integrity)->kind, HF_FAULT_OUTVOTED);
    ck_assert(hf_integrity_describe(b->integrity, text));
    ck_assert_str_eq(text, "the journal is damaged: a segment; no wrong answers were given; waiting");
}
END_TEST

/* With _i == 1 the member that has the copy restarts. */
START_TEST(test_r69_a_copy_of_a_wrong_state_has_no_vote)
{
    begin(3, 0, 1);
    stop(b);
    c->lag = 1000;
    go_wrong(a, 1);
    run(1000);
    copy(a, c);
    c->lag = 0;
    run(1000);
    if (_i == 1) {
        stop(c);
        start(c);
    }
    start(b);
    run(2 * PROMISED_MS);
    ck_assert_int_eq(fault_of(a), HF_FAULT_UNDECIDED);
    ck_assert_int_eq(fault_of(b), HF_FAULT_UNDECIDED);
}
END_TEST

static bool votes_on(const struct node *n, uint64_t index)
{
    struct hf_buf question = {0};
    struct hf_digest_answer answer;
    struct hf_reader in;

    t.network.len = 0;
    hf_digest_question_put(&question, (struct hf_range){index, index});
    hf_compare_on_message(n->compare, 1, HF_MSG_DIGEST_QUESTION, hf_buf_slice(&question));
    hf_buf_free(&question);
    in = hf_reader(hf_slice(t.network.data + 3, t.network.len - 3));
    ck_assert(hf_digest_answer_read(hf_read_slice(&in), &answer) && answer.has_sum);
    return answer.is_witness;
}

/* The wrong value is overwritten, which confirms the copy. Its earlier digests are still those of its source. */
START_TEST(test_r69_a_copy_has_no_vote_on_indexes_before_its_confirmation)
{
    uint64_t copied;

    begin(3, 0, 1);
    stop(b);
    c->lag = 1000;
    go_wrong(a, 1);
    run(1000);
    copy(a, c);
    copied = c->index;
    c->lag = 0;
    start(b);
    run(1000);
    a->error = c->error = 0;
    run(2 * PROMISED_MS);
    ck_assert_int_eq(fault_of(b), HF_FAULT_NONE);
    ck_assert(votes_on(c, c->index) && !votes_on(c, copied));
}
END_TEST

START_TEST(test_r69_a_copy_of_a_right_state_gets_its_vote)
{
    begin(3, 0, 1);
    c->lag = 1000;
    run(1000);
    copy(a, c);
    c->lag = 0;
    go_wrong(b, 1); /* before any comparison with the copy */
    run(PROMISED_MS);
    ck_assert_int_eq(fault_of(b), HF_FAULT_OUTVOTED);
    ck_assert(had_no_alarm(a) && had_no_alarm(c));
}
END_TEST

/* The copy has no vote on the start of the range that `a` has yet to compare, and the restarted voter lacks it. With
 * _i == 1, the rest of that range has a difference. */
START_TEST(test_r69_indexes_without_enough_votes_do_not_block_later_ones)
{
    begin(3, 0, 1);
    stop(b);
    c->lag = 1000;
    run(1000);
    copy(a, c);
    c->lag = 0;
    run(PROMISED_MS);
    t.entries_per_step = 0;
    b->index = t.log_index;
    start(b);
    go_wrong(a, (uint64_t)_i);
    go_wrong(a, 0);
    run(PROMISED_MS);
    if (_i == 0)
        ck_assert_int_eq(hf_gauge_get(hf_stats_gauge(a->stats, "integrity_confirmed_index", NULL, "")), a->index);
    ck_assert(had_no_alarm(a) == (_i == 0));
}
END_TEST

static void disturb(struct hf_prng *prng)
{
    struct node *n = &t.nodes[hf_prng_next(prng) % t.n];
    const struct node *other = &t.nodes[hf_prng_next(prng) % t.n];
    uint64_t what = hf_prng_next(prng) % 6;

    if (!n->compare) {
        n->index -= hf_prng_next(prng) % (n->index < 500 ? n->index + 1 : 500);
        start(n);
    } else if (what == 0) {
        stop(n);
    } else if (what == 1) {
        n->lag = hf_prng_next(prng) % 2 ? 0 : hf_prng_next(prng) % 5000;
    } else if (what == 2) {
        copy(other, n);
    } else if (what == 3 && n != a) {
        n->is_voter = !n->is_voter;
    } else {
        t.entries_per_step = hf_prng_next(prng) % 3 * 40;
    }
}

START_TEST(test_disturbances_raise_no_alarm_and_leave_the_comparison_working)
{
    struct hf_prng prng;

    hf_prng_seed(&prng, (uint64_t)_i);
    begin(5, 1, 1);
    for (unsigned i = 0; i < 200; i++) {
        disturb(&prng);
        run(STEP_MS * (1 + hf_prng_next(&prng) % 20));
        for (const struct node *n = t.nodes; n < t.nodes + t.n; n++)
            ck_assert(!n->compare || had_no_alarm(n));
    }
    for (struct node *n = t.nodes; n < t.nodes + t.n; n++) {
        n->lag = 0;
        n->is_voter = n <= c;
        if (!n->compare)
            start(n);
    }
    run(PROMISED_MS);
    go_wrong(&t.nodes[(unsigned)_i % t.n], 1);
    run(PROMISED_MS);
    for (const struct node *n = t.nodes; n < t.nodes + t.n; n++)
        ck_assert(n->error ? fault_of(n) == HF_FAULT_OUTVOTED : had_no_alarm(n));
}
END_TEST

START_TEST(test_a_sum_does_not_depend_on_the_start_of_the_trail)
{
    const uint64_t last = HF_TRAIL_INDEXES + 5000;
    struct hf_trail early = {0}, late = {0};
    uint64_t x, y;

    for (uint64_t i = 1; i <= last; i++) {
        hf_trail_add(&early, i, digest_at(i, 0));
        if (i >= 2048)
            hf_trail_add(&late, i, digest_at(i, 0));
    }
    ck_assert(hf_trail_sum(&early, hf_trail_offer(&late), &x) && hf_trail_sum(&late, hf_trail_offer(&late), &y));
    ck_assert_uint_eq(x, y);
    ck_assert(!hf_trail_sum(&early, (struct hf_range){4096, last}, &x));
    ck_assert(!hf_trail_sum(&early, (struct hf_range){last, last + 1}, &x));
    for (uint64_t i = 1; i <= 5000; i++) {
        ck_assert(hf_trail_has(&early, i, digest_at(i, 0)) == (i % HF_TRAIL_MARK_EVERY == 0));
        ck_assert(hf_trail_has(&late, i, digest_at(i, 0)) == (i % HF_TRAIL_MARK_EVERY == 0 && i >= 2048));
    }
    /* Members of different releases compare this number. */
    ck_assert(hf_trail_sum(&early, (struct hf_range){10000, 10002}, &x));
    ck_assert_uint_eq(x, UINT64_C(0xc165973449582040));
    hf_trail_clear(&early);
    hf_trail_clear(&late);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("compare");
    TCase *cluster = tcase_create("cluster"), *trail = tcase_create("trail");
    SRunner *runner;
    int failed;

    hf_log_silence(true);
    tcase_add_checked_fixture(cluster, NULL, end);
    tcase_set_timeout(cluster, 60);
    tcase_add_loop_test(cluster, test_r67_a_wrong_voter_is_outvoted, 0, 3);
    tcase_add_loop_test(cluster, test_r67_an_error_that_the_next_entry_overwrites_is_noticed, 0, 3);
    tcase_add_loop_test(cluster, test_r67_a_member_that_lags_is_compared, 0, 2);
    tcase_add_test(cluster, test_r67_a_member_that_lags_delays_only_the_verdict);
    tcase_add_loop_test(cluster, test_a_node_that_starts_with_a_wrong_state_suspects_all_indexes, 0, 3);
    tcase_add_test(cluster, test_a_voter_that_lacks_the_disputed_range_decides_without_an_alarm);
    tcase_add_loop_test(cluster, test_r68_two_voters_stay_undecided_until_one_is_demoted, 0, 3);
    tcase_add_loop_test(cluster, test_two_voters_record_a_difference_that_has_ended, 0, 3);
    tcase_add_test(cluster, test_r68_two_of_five_voters_outvote_nobody);
    tcase_add_test(cluster, test_r68_a_damaged_voter_has_no_vote);
    tcase_add_loop_test(cluster, test_r67_a_damaged_journal_hides_no_wrong_state, 0, 2);
    tcase_add_loop_test(cluster, test_r69_a_copy_of_a_wrong_state_has_no_vote, 0, 2);
    tcase_add_test(cluster, test_r69_a_copy_has_no_vote_on_indexes_before_its_confirmation);
    tcase_add_test(cluster, test_r69_a_copy_of_a_right_state_gets_its_vote);
    tcase_add_loop_test(cluster, test_r69_indexes_without_enough_votes_do_not_block_later_ones, 0, 2);
    tcase_add_loop_test(cluster, test_disturbances_raise_no_alarm_and_leave_the_comparison_working, 0, 24);
    tcase_add_test(trail, test_a_sum_does_not_depend_on_the_start_of_the_trail);
    suite_add_tcase(suite, cluster);
    suite_add_tcase(suite, trail);
    runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
