/* test_outcome_limits.c: where a node must not trust its log or its own reply to a forwarded write, and what may happen
 * while it holds one. */
#include "outcomes.h"
#include "suites.h"
#include "topics.h"

#include "base/log.h"
#include "command/monitor.h"
#include "command/slot.h"
#include "dispatch/internal.h"
#include "replica/internal.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

static struct hf_state *state_of(const struct node *n)
{
    return hf_replica_state(n->node);
}

/* ---- gaps in delivery ---------------------------------------------------------------------------------- */

static struct sim *with_short_journals(uint64_t seed)
{
    struct sim *s = outcomes_new(seed, 4);

    s->journal_max = s->journal_pin = 32u << 10;
    s->chunk_bytes = 8u << 10;
    story_begin(s, 3, 3);
    story_run(s, 3000); /* the databases get their checksums */
    outcomes_prepare(s, 2);
    ck_assert_str_eq(story_ask(s, 0, "INCR n"), "1");
    return s;
}

static void write_until_cut(struct sim *s, const struct node *n, uint64_t index)
{
    char text[400] = "SET filler ";

    memset(text + strlen(text), 'v', sizeof text - strlen(text) - 1);
    story_until(s, 5, !strcmp(story_ask(s, 1, text), "OK") && hf_journal_first_index(story_member(n)->journal) > index);
}

/* The node receives a copy instead of the entry. Its stream breaks before or after the copy, or the leader dies. */
START_TEST(test_a_write_within_a_copy_is_unknown)
{
    struct sim *s = with_short_journals(9700 + (uint64_t)_i);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    struct story_answer a;
    uint64_t index;

    outcomes_starve(1u << f->number);
    outcomes_drop_replies(f);
    outcomes_send(s, 0, "INCR n", &a);
    index = outcomes_last(l);
    ck_assert_uint_lt(outcomes_last(f), index);
    if (_i == 0)
        outcomes_break(s, f);
    write_until_cut(s, l, index + 1);
    outcomes_starve(0);
    story_until(s, 1, hf_state_applied_index(state_of(f)) >= outcomes_last(l));
    ck_assert_uint_gt(hf_journal_first_index(story_member(f)->journal), index);
    if (_i != 0)
        outcomes_lose(s, f, _i == 2);
    outcomes_expect_unknown(s, f, &a, "gap");
    outcomes_end(s, "GET n", "2");
}
END_TEST

/* A gap makes nothing unknown that the leader still answers. */
START_TEST(test_the_leader_answers_a_write_within_a_copy)
{
    struct sim *s = with_short_journals(9704);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    struct story_answer a;

    outcomes_starve(1u << f->number);
    write_until_cut(s, l, outcomes_last(f) + 2);
    hf_sim_node_ration(l->fake, "hf-state", 0);
    outcomes_send(s, 0, "INCR n", &a);
    outcomes_starve(0);
    story_until(s, 1, hf_state_applied_index(state_of(f)) >= outcomes_last(l));
    hf_sim_node_ration(l->fake, "hf-state", UINT64_MAX);
    outcomes_expect(s, &a, "2");
    outcomes_end(s, "GET n", "2");
}
END_TEST

static bool is_bad(const struct node *n)
{
    return hf_integrity_is_state_bad(hf_replica_integrity(n->node));
}

static void misapply(struct sim *s, struct node *n)
{
    hf_sim_misapply(s, n);
    ck_assert_str_eq(story_ask(s, 1, "SET victim right"), "OK");
    story_until(s, 1, !n->integrity.will_misapply);
}

static void allow_repair(struct sim *s, struct node *n)
{
    s->heals = true;
    hf_replica_set_repair_policy(n->node, (struct hf_repair_policy){.is_enabled = true});
}

/* The verdict precedes the write, finds it in the state's queue, or follows the wrong reply that the node has computed
 * for it. */
START_TEST(test_a_wrong_state_resolves_nothing)
{
    enum { BEFORE, QUEUED, APPLIED, MOMENTS } moment = _i % MOMENTS;
    struct sim *s = with_short_journals(9706 + (uint64_t)_i);
    struct node *f = &s->nodes[2];
    struct story_answer a;

    s->has_no_model = true;
    misapply(s, f);
    story_until(s, 1, moment != BEFORE || is_bad(f));
    story_run(s, OUTCOMES_TRIP_MS);
    if (moment == QUEUED)
        hf_sim_node_ration(f->fake, "hf-state", 0);
    outcomes_drop_replies(f);
    outcomes_send(s, 0, "HF.TXN THEN 2 2 INCR n 2 GET victim", &a);
    ck_assert_uint_eq(story_member(f)->delivered_index, outcomes_last(&s->nodes[0]));
    ck_assert(is_bad(f) == (moment == BEFORE) && !a.is_done);
    story_until(s, 1, is_bad(f));
    hf_sim_node_ration(f->fake, "hf-state", UINT64_MAX);
    outcomes_lose(s, f, _i / MOMENTS);
    outcomes_expect_unknown(s, f, &a, "gap");
    allow_repair(s, f);
    outcomes_end(s, "GET n", "2");
}
END_TEST

/* A repaired node that is catching up has no reply for a write whose entry it receives, and the simulator accepts
 * UNKNOWN for that alone. The node still sees all marks, so it sends a write again that has not reached the leader. */
START_TEST(test_catching_up_explains_only_the_writes_that_it_applies)
{
    struct sim *s = with_short_journals(9716);
    struct node *f = &s->nodes[2];
    bool is_executed = _i != 0;
    struct story_answer a;

    s->explains_unknown = true;
    misapply(s, f);
    story_until(s, 1, is_bad(f));
    allow_repair(s, f);
    story_until(s, 1, !strcmp(story_ask(s, 1, "SET filler v"), "OK") && !is_bad(f));
    hf_sim_node_ration(f->fake, "hf-state", 0);
    ck_assert_str_eq(story_ask(s, 1, "SET filler v"), "OK");
    story_run(s, OUTCOMES_TRIP_MS);
    if (is_executed)
        outcomes_drop_replies(f);
    else
        outcomes_drop_calls(f);
    outcomes_send(s, 0, "INCR n", &a);
    ck_assert(!hf_healer_is_serving(f->node->healer) && !a.is_done);
    outcomes_break(s, f);
    story_await(s, &a, OUTCOMES_SOON_MS);
    if (is_executed)
        outcomes_expect_unknown(s, f, &a, "gap");
    else
        outcomes_expect(s, &a, "2");
    hf_sim_node_ration(f->fake, "hf-state", UINT64_MAX);
    outcomes_end(s, "GET n", "2");
}
END_TEST

/* The copy for the repair contains the write, and arrives before its entry, which is therefore never applied. */
START_TEST(test_a_write_that_a_repair_skips_is_unknown)
{
    struct sim *s = with_short_journals(9714 + (uint64_t)_i);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    struct story_answer a;
    uint64_t index;

    misapply(s, f);
    story_until(s, 1, is_bad(f));
    outcomes_starve(1u << f->number);
    outcomes_drop_replies(f);
    outcomes_send(s, 0, "INCR n", &a);
    index = outcomes_last(l);
    story_until(s, 10, l->node->durable_index >= index);
    allow_repair(s, f);
    story_until(s, 1, outcomes_counter(f, "snapshot_received_bytes_total") != 0);
    story_run(s, 500);
    ck_assert_uint_lt(story_member(f)->delivered_index, index);
    outcomes_starve(0);
    story_until(s, 1, !is_bad(f));
    outcomes_lose(s, f, _i);
    outcomes_expect_unknown(s, f, &a, "gap");
    outcomes_end(s, "GET n", "2");
}
END_TEST

/* ---- shards -------------------------------------------------------------------------------------------- */

/* The first three nodes are shard 0. */
static struct sim *with_two_shards(uint64_t seed)
{
    struct sim *s = outcomes_new(seed, 4);

    topics_begin_idle(s, 3, 6);
    story_assign(s, 0, 3, 3);
    story_split(s, 0, STORY_UPPER, 3, 3, STORY_COMPLETE);
    outcomes_prepare(s, 2);
    return s;
}

/* The node has the definition of a topic that was created again. Apply refuses the claim, on this node as well. */
START_TEST(test_a_stale_claim_in_the_log_is_routed_again)
{
    static struct topics_answer a;
    struct sim *s = with_two_shards(9720 + (uint64_t)_i);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    uint64_t before;

    ck_assert_str_eq(topics_ask(s, 1, "HF.TOPIC CREATE b SET placement.tag b"), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "HF.PRODUCE b VALUE old"), "[0 0]");
    story_run(s, 200);
    hf_sim_node_ration(f->fake, "hf-state", 0);
    ck_assert_str_eq(topics_ask(s, 1, "HF.TOPIC DELETE b"), "1");
    ck_assert_str_eq(topics_ask(s, 1, "HF.TOPIC CREATE b SET placement.tag c"), "OK");
    story_run(s, 200);
    before = outcomes_last(l);
    outcomes_drop_replies(f);
    topics_send(s, 0, &a, "HF.PRODUCE b VALUE new");
    story_run(s, OUTCOMES_TRIP_MS);
    ck_assert_uint_eq(outcomes_last(l), before + 1);
    ck_assert_str_eq(topics_values(s, l, "b", 0, true), "");
    hf_sim_node_ration(f->fake, "hf-state", UINT64_MAX);
    outcomes_lose(s, f, _i);
    ck_assert_str_eq(topics_await(s, &a, OUTCOMES_SOON_MS), "[0 0]");
    ck_assert_str_eq(topics_values(s, f, "b", 0, true), "new");
    outcomes_end(s, "GET {b}", "(nil)");
}
END_TEST

#define QUEUE(words)   "SQL.EXEC DATABASE 06S INSERT\tINTO\thf_commands(words)VALUES(json_array(" words "))"
#define QUEUE_DELETION QUEUE("'EVAL','return(redis.call([[HF.TOPIC]],[[DELETE]],[[t]]))',1,'{06S}'")

/* Shard 1 is cut off, so it lacks the change, and nobody may acknowledge that. An ordinary write is resolved. */
START_TEST(test_a_delayed_reply_is_not_taken_from_the_log)
{
    static const char *const changes[] = {"ACL DELUSER u",
                                          "EVAL return(redis.call('HF.TOPIC','DELETE','t')) 1 {06S}",
                                          "HF.TXN THEN 1 3 HF.TOPIC DELETE t",
                                          QUEUE_DELETION,
                                          "HF.TXN THEN 1 4 " QUEUE_DELETION,
                                          "HF.TXN THEN 2 4 SQL.EXEC DATABASE 06S SELECT\t1 3 HF.TOPIC DELETE t"};
    struct sim *s = with_two_shards(9724 + (uint64_t)_i);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    struct story_answer change, ordinary;
    uint64_t before;

    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u on"), "OK");
    ck_assert_str_eq(story_ask(s, 1, "HF.TOPIC CREATE t SET placement.tag a"), "OK");
    ck_assert_str_eq(story_ask(s, 1, "SQL.DATABASE CREATE 06S"), "OK");
    story_connect(s, 2, f);
    story_run(s, 1000);
    story_cut_shards(s, 0, 1);
    before = outcomes_last(l);
    outcomes_drop_replies(f);
    outcomes_send(s, 0, changes[_i / 2], &change);
    ck_assert_msg(hf_state_applied_index(state_of(f)) > before, "%s", change.text);
    outcomes_send(s, 2, "INCR {b}n", &ordinary);
    outcomes_lose(s, f, _i % 2);
    outcomes_expect_unknown(s, f, &change, "opaque");
    outcomes_expect(s, &ordinary, "1");
    outcomes_end(s, "GET {b}n", "1");
}
END_TEST

START_TEST(test_sql_in_shard_0_that_awaits_no_shard_is_resolved)
{
    static const char *const writes[] = {"HF.TXN THEN 2 2 INCR {06S}n 4 SQL.EXEC DATABASE 06S CREATE\tTABLE\tt(a)",
                                         QUEUE("'INCR','{06S}n'"), "HF.TXN THEN 1 4 " QUEUE("'INCR','{06S}n'"),
                                         QUEUE("'HF.TIMER','SET','{06S}t','AT',1,'INCR','{06S}n'")};
    struct sim *s = with_two_shards(9760 + (uint64_t)_i);
    struct node *f = &s->nodes[2];
    struct topics_answer a;
    const char *reply;

    ck_assert_str_eq(story_ask(s, 1, "SQL.DATABASE CREATE 06S"), "OK");
    story_run(s, 1000);
    outcomes_drop_replies(f);
    topics_send(s, 0, &a, "%s", writes[_i / 2]);
    story_run(s, OUTCOMES_TRIP_MS);
    outcomes_lose(s, f, _i % 2);
    reply = topics_await(s, &a, OUTCOMES_SOON_MS);
    ck_assert_msg(strstr(reply, "last-rowid") != NULL, "%s", reply);
    outcomes_end(s, "GET {06S}n", "1");
}
END_TEST

/* ---- replies that two nodes compute -------------------------------------------------------------------- */

/* Each node has a client in the entry. A follower builds only the replies of its own clients. */
START_TEST(test_the_clients_of_one_entry_get_their_own_replies)
{
    struct sim *s = outcomes_new(9732, 1);
    struct node *l = &s->nodes[0];
    const struct hf_state_entry *spares;
    struct story_answer first, a[4];
    uint64_t before;

    s->has_no_model = true;
    story_begin(s, 3, 3);
    outcomes_prepare(s, 2);
    ck_assert_str_eq(story_ask(s, 1, "SET k a"), "OK");
    story_connect(s, 2, &s->nodes[1]);
    before = outcomes_last(l);
    outcomes_drop_replies(&s->nodes[1]);
    outcomes_drop_replies(&s->nodes[2]);
    outcomes_deafen(true);
    outcomes_send(s, 1, "INCR other", &first);
    outcomes_send(s, 0, "GETSET k b", &a[0]);
    outcomes_send(s, 2, "GETSET k c", &a[1]);
    outcomes_send(s, 1, "GETSET k d", &a[2]);
    outcomes_send(s, 0, "GETSET k e", &a[3]);
    outcomes_deafen(false);
    outcomes_expect(s, &a[2], "c");
    ck_assert_uint_eq(outcomes_last(l), before + 2);
    story_run(s, 200);
    spares = (const void *)s->clients[0].busy[0]->req.op.watch.spares; /* it begins with the request to apply */
    for (uint32_t i = 0; i < 4; i++)
        ck_assert_int_eq(hf_apply_result_at(&spares->result, i).len != 0, i == 0 || i == 3);
    outcomes_depose(s, OUTCOMES_KILL, &s->nodes[1]);
    outcomes_expect(s, &a[0], "a");
    outcomes_expect(s, &a[1], "b");
    outcomes_expect(s, &a[3], "d");
    outcomes_end(s, "GET k", "e");
}
END_TEST

/* Returns how many lines with this text all nodes log during a command of client 0. */
static unsigned count_logged(struct sim *s, const char *command, const char *text, struct story_answer *a)
{
    int saved = dup(STDERR_FILENO);
    FILE *file = tmpfile();
    unsigned n = 0;
    char line[1024];

    ck_assert(file != NULL && saved >= 0 && dup2(fileno(file), STDERR_FILENO) >= 0);
    hf_log_silence(false);
    story_send(s, 0, command, a);
    hf_sim_run_for(s, 200);
    hf_log_silence(!s->trace);
    ck_assert(dup2(saved, STDERR_FILENO) >= 0 && close(saved) == 0);
    ck_assert_int_eq(fseek(file, 0, SEEK_SET), 0);
    while (fgets(line, sizeof line, file))
        n += strstr(line, text) != NULL;
    fclose(file);
    return n;
}

START_TEST(test_a_forwarded_script_is_logged_and_counted_once)
{
    struct sim *s = outcomes_of(9734, 2);
    struct story_answer a;
    uint64_t n_crossings = 0;

    s->has_no_model = true;
    story_hang(s, &s->nodes[0], "hf-state", 50); /* so that the client's node applies it before the reply arrives */
    ck_assert_uint_eq(count_logged(s, "EVAL redis.log(redis.LOG_WARNING,'once');return(redis.call('INCR','n')) 1 {a}",
                                   "script.log", &a),
                      1);
    outcomes_expect(s, &a, "2");
    for (unsigned i = 0; i < 3; i++)
        n_crossings += hf_counter_get(hf_cross_slot_counter(s->nodes[i].stats, "script"));
    ck_assert_uint_eq(n_crossings, 1);
    outcomes_end(s, "GET n", "2");
}
END_TEST

/* The reply comes from the leader, or from this node's log. It is not held, and the script does not run again. */
START_TEST(test_a_script_may_return_the_text_of_an_outcome)
{
    static const char *const codes[] = {"UNKNOWN", "NOLEADER", "MISROUTED"};
    struct sim *s = outcomes_of(9736 + (uint64_t)_i, 2);
    struct node *f = &s->nodes[2];
    struct hf_sim_text script = {0};
    struct story_answer a[2];
    bool is_lost = _i % 2;

    s->has_no_model = true;
    hf_sim_add(&script, "EVAL redis.call('INCR',KEYS[1]);return{err='%s\\32outcome:\\32own'} 1 n", codes[_i / 2]);
    if (is_lost)
        outcomes_drop_replies(f);
    else
        outcomes_starve(1u << f->number);
    story_send(s, 0, script.s, &a[0]);
    outcomes_send(s, 0, "INCR other", &a[1]);
    ck_assert(a[0].is_done == !is_lost);
    if (is_lost)
        outcomes_depose(s, OUTCOMES_KILL, &s->nodes[1]);
    outcomes_expect(s, &a[0], codes[_i / 2]);
    ck_assert_str_eq(a[0].text + strlen(codes[_i / 2]), " outcome: own");
    outcomes_expect(s, &a[1], "1");
    outcomes_end(s, "GET other", "1");
}
END_TEST

/* ---- while a call is held ------------------------------------------------------------------------------ */

static void on_retired(void *data)
{
    *(bool *)data = true;
}

/* One write has its reply, one waits to be applied, and one is in no log. The simulator checks for leaks. */
START_TEST(test_a_client_or_its_node_ends_while_calls_are_held)
{
    enum { LEAVES, STOPS, CRASHES };
    struct sim *s = outcomes_of(9744 + (uint64_t)_i, 2);
    struct node *f = &s->nodes[2];
    struct hf_dispatcher *d = hf_replica_dispatcher(f->node);
    uint64_t n_lanes = d->n_lanes;
    struct story_answer a[3];
    bool is_retired = false;

    outcomes_drop_replies(f);
    outcomes_send(s, 0, "APPEND k a", &a[0]);
    story_hang(s, f, "hf-state", 1000);
    outcomes_send(s, 0, "APPEND k b", &a[1]);
    outcomes_drop_calls(f);
    outcomes_send(s, 0, "APPEND k c", &a[2]);
    outcomes_break(s, f);
    outcomes_drop_calls(f);
    story_run(s, OUTCOMES_TRIP_MS);
    ck_assert(!a[1].is_done && !a[2].is_done);
    if (_i == LEAVES) {
        hf_sim_abandon(&s->clients[0]);
        outcomes_break(s, f);
        story_run(s, 1500);
        ck_assert_uint_eq(d->n_lanes, n_lanes - 1);
    } else {
        if (_i == STOPS) {
            hf_replica_retire(f->node, 100, on_retired, &is_retired);
            story_run(s, 200);
            ck_assert(is_retired);
        }
        hf_sim_stop(s, f, _i == CRASHES);
    }
    outcomes_end(s, "GET k", "ab");
}
END_TEST

START_TEST(test_a_revocation_stops_a_resend_but_no_committed_reply)
{
    struct sim *s = outcomes_of(9756 + (uint64_t)_i, 2);
    struct node *f = &s->nodes[2];
    struct story_answer a[2];

    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u on nopass allkeys +@all"), "OK");
    story_run(s, 200);
    s->clients[0].user = "u";
    outcomes_drop_replies(f);
    outcomes_send(s, 0, "APPEND k a", &a[0]);
    outcomes_drop_calls(f);
    outcomes_send(s, 0, "APPEND k b", &a[1]);
    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u -@all"), "OK");
    outcomes_lose(s, f, _i);
    outcomes_expect(s, &a[0], "1");
    outcomes_expect(s, &a[1], "NOPERM");
    outcomes_end(s, "GET k", "a");
}
END_TEST

TCase *outcome_limit_cases(void)
{
    TCase *tc = tcase_create("outcome_limits");

    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, test_a_write_within_a_copy_is_unknown, 0, 3);
    tcase_add_test(tc, test_the_leader_answers_a_write_within_a_copy);
    tcase_add_loop_test(tc, test_a_wrong_state_resolves_nothing, 0, 6);
    tcase_add_loop_test(tc, test_catching_up_explains_only_the_writes_that_it_applies, 0, 2);
    tcase_add_loop_test(tc, test_a_write_that_a_repair_skips_is_unknown, 0, 2);
    tcase_add_loop_test(tc, test_a_stale_claim_in_the_log_is_routed_again, 0, 2);
    tcase_add_loop_test(tc, test_a_delayed_reply_is_not_taken_from_the_log, 0, 12);
    tcase_add_loop_test(tc, test_sql_in_shard_0_that_awaits_no_shard_is_resolved, 0, 8);
    tcase_add_test(tc, test_the_clients_of_one_entry_get_their_own_replies);
    tcase_add_test(tc, test_a_forwarded_script_is_logged_and_counted_once);
    tcase_add_loop_test(tc, test_a_script_may_return_the_text_of_an_outcome, 0, 6);
    tcase_add_loop_test(tc, test_a_client_or_its_node_ends_while_calls_are_held, 0, 3);
    tcase_add_loop_test(tc, test_a_revocation_stops_a_resend_but_no_committed_reply, 0, 2);
    return tc;
}
