/* test_sql_marks.c: SQL writes that a follower has forwarded, and whose replies are lost with the leader or its link.
 * Client 0 is on that follower. */
#include "shards.h"
#include "sql.h"
#include "suites.h"

#include "base/stats.h"

#include <stdlib.h>

#define ASK(client, text, expected) ck_assert_str_eq(sql_ask(s, (client), (text)), (expected))
#define COUNT(array)                ((int)(sizeof(array) / sizeof(array)[0]))
#define INCR                        "INSERT INTO hf_commands(words) VALUES ('[\"INCR\", \"n\"]')"
#define ADMIN                       3

enum loss { LOSS_LEADER, LOSS_LINK, LOSSES };

static struct node *leader, *follower;

/* The table has the row a, with the value 0. */
static struct sim *marks_story(uint64_t seed)
{
    struct sim *s = sql_story(seed, &leader);

    follower = story_other(s, leader, NULL);
    story_connect(s, 0, follower);
    story_connect(s, ADMIN, follower);
    ASK(0, "INSERT INTO t VALUES ('a', 0)", "OK");
    story_run(s, 1000);
    return s;
}

static uint64_t counter(const struct node *n, const char *name)
{
    return hf_counter_get(hf_stats_counter(n->stats, name, NULL, ""));
}

static void expect(struct sim *s, struct story_answer *a, const char *beginning)
{
    story_await(s, a, 20000);
    story_assert_begins(a->text, beginning);
}

static void lose(struct sim *s, enum loss loss)
{
    if (loss == LOSS_LEADER)
        story_crash(s, leader);
    else
        hf_link_close(hf_consensus_proxy_link(story_member(follower), leader->id));
}

/* For a while, the leader will propose writes, but not apply or answer them. */
static void withhold_replies(struct sim *s)
{
    story_stop_probes(s, leader);
    story_hang(s, leader, "hf-state", 300);
}

static void lose_reply(struct sim *s, enum loss loss, const struct story_answer *a)
{
    story_run(s, 50);
    ck_assert_msg(!a->is_done, "%s", a->text);
    lose(s, loss);
}

/* ---- committed writes ---------------------------------------------------------------------------------- */

static const struct {
    const char *statements, *reply, *value;
} committed[] = {
    {"UPDATE t SET v = v + 1", "OK", "1"},
    {"UPDATE t SET v = v + 1 RETURNING v, k, 256, 0, -1", "1 a 256 0 -1", "1"},
    {"UPDATE t SET v = v + 1|INSERT INTO t VALUES ('a', 5)", "SQLITE_CONSTRAINT", "1"},
    {"UPDATE t SET v = v + 1 RETURNING printf('%.10000c', 'x')", "xxxx", "1"},
    {"UPDATE t SET v = v + 1 RETURNING printf('%.100000c', 'x')", "UNKNOWN", "1"},
    {"UPDATE t SET v = 7 WHERE 0|SELECT printf('%.100000c', 'x')", "xxxx", "0"}, /* it can be sent again */
    {"BEGIN|UPDATE t SET v = v + 1|INSERT INTO hf_commands(words) VALUES ('[\"INCR\", \"text\"]')|COMMIT", "ERR", "0"},
};

START_TEST(test_r990_a_committed_write_has_the_reply_of_its_leader)
{
    struct sim *s = marks_story(9900);
    struct story_answer a;

    ck_assert_str_eq(story_ask(s, 0, "SET text x"), "OK");
    withhold_replies(s);
    sql_send(s, 0, committed[_i / LOSSES].statements, &a);
    lose_reply(s, _i % LOSSES, &a);
    expect(s, &a, committed[_i / LOSSES].reply);
    ASK(ADMIN, "SELECT v FROM t", committed[_i / LOSSES].value);
    story_end(s);
}
END_TEST

/* Its rowid shows that the reply has arrived in full. */
START_TEST(test_r990_the_stream_of_a_committed_write_continues)
{
    struct sim *s = marks_story(9901);
    struct story_answer a;

    withhold_replies(s);
    sql_send(s, 0, "INSERT INTO t(rowid, k) VALUES (4294967296, 'b'), (72057594037927937, 'c')", &a);
    lose_reply(s, _i, &a);
    expect(s, &a, "OK");
    ASK(0, "SELECT last_insert_rowid(), changes()", "72057594037927937 2");
    story_end(s);
}
END_TEST

START_TEST(test_r990_a_tenant_has_the_reply_of_its_leader)
{
    struct sim *s = marks_story(9903);
    uint64_t realm = strtoull(story_ask(s, ADMIN, "HF.TENANT CREATE acme password"), NULL, 10);
    struct story_answer a;

    story_run(s, 1000);
    story_connect(s, 0, follower);
    s->clients[0].realm = realm;
    ASK(0, "CREATE TABLE own(k)", "OK");
    withhold_replies(s);
    sql_send(s, 0, "INSERT INTO own VALUES (7) RETURNING k", &a);
    lose_reply(s, _i, &a);
    expect(s, &a, "7");
    ASK(0, "SELECT k FROM own", "7");
    story_end(s);
}
END_TEST

/* A script in hf_commands could change the common state, for which the leader of shard 0 would delay the reply. */
START_TEST(test_r990_only_scripts_are_opaque_in_the_first_of_several_shards)
{
    static const char *const statements[] = {
        "INSERT INTO t VALUES (7) RETURNING k", "INSERT INTO hf_commands(words) VALUES ('[\"INCR\", \"{b}n\"]')",
        "INSERT INTO hf_commands(words) VALUES ('[\"EVAL\", \"return 1\", 1, \"{b}n\"]')", "CREATE TABLE u(k)"};
    static const char *const replies[] = {"7", "OK", "UNKNOWN", "OK"};
    struct sim *s = story_new(9904);
    struct story_answer a;

    s->has_no_model = true;
    story_begin_idle(s, 3, 6);
    leader = story_leader(s, NULL, 1000);
    follower = story_other(s, leader, NULL);
    story_assign(s, 0, 3, 3);
    story_split(s, 0, STORY_UPPER, 3, 3, STORY_COMPLETE);
    story_connect(s, 0, follower);
    ck_assert_str_eq(story_ask(s, 0, "SQL.DATABASE CREATE b"), "OK");
    s->clients[0].sql.database = "b";
    ASK(0, "CREATE TABLE t(k)", "OK");
    withhold_replies(s);
    sql_send(s, 0, statements[_i], &a);
    lose_reply(s, LOSS_LEADER, &a);
    expect(s, &a, replies[_i]);
    story_end(s);
}
END_TEST

static void on_words(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_buf *flat = (struct hf_buf *)(uintptr_t)r->args[2];

    (void)s, (void)answer, (void)reply;
    hf_buf_put(flat, r->req.reply.buf.data, r->req.reply.buf.len);
}

/* Sends a command whose last word is a statement. */
static void send_statement(struct sim *s, const char *const *words, const char *statement, struct hf_buf *flat)
{
    struct hf_slice at[8];
    uint32_t n = 0;

    for (; words[n] != NULL; n++)
        at[n] = hf_slice_str(words[n]);
    at[n++] = hf_slice_str(statement);
    hf_sim_send_words(s, &s->clients[0], &(struct hf_args){at, n}, HF_READ_LINEARIZABLE, 0, on_words)->args[2] =
        (uintptr_t)flat;
}

/* The statement has the same reply each time, so the first one is the reference. */
START_TEST(test_r990_a_command_has_the_same_reply_as_without_a_failure)
{
    static const char *const commands[][7] = {
        {"SQL.EXEC"}, {"SQL.EXEC", "CHANGES", "1"}, {"HF.TXN", "THEN", "1", "2", "SQL.EXEC"}};
    static const char *const statements[] = {"UPDATE t SET v = v + 1", "UPDATE t SET v = v + 1 RETURNING k, 0.5, NULL"};
    struct sim *s = marks_story(9902);
    struct hf_buf flat[2] = {0};

    for (int i = 0; i < 2; i++) {
        if (i == 1)
            withhold_replies(s);
        send_statement(s, commands[_i / 2], statements[_i % 2], &flat[i]);
        if (i == 1)
            lose_reply(s, LOSS_LEADER, &(struct story_answer){.is_done = flat[i].len != 0});
        story_until(s, 10, flat[i].len != 0);
    }
    if (strcmp(commands[_i / 2][0], "HF.TXN") == 0) { /* its reply ends with the revision */
        flat[0].len -= sizeof(int64_t);
        flat[1].len -= sizeof(int64_t);
    }
    ck_assert(hf_slice_eq(hf_buf_slice(&flat[0]), hf_buf_slice(&flat[1])));
    ASK(0, "SELECT v FROM t", "2");
    hf_buf_free(&flat[0]);
    hf_buf_free(&flat[1]);
    story_end(s);
}
END_TEST

/* The same change is made once through the follower, and once at the leader. */
START_TEST(test_r990_a_reply_without_rows_is_small_in_the_log)
{
    const uint64_t framing_bytes = 27, n_writes = 20;
    struct sim *s = marks_story(9905);
    uint64_t bytes[2];

    for (unsigned client = 0; client < 2; client++) {
        uint64_t before = counter(leader, "journal_bytes_total");

        for (unsigned i = 0; i < n_writes; i++)
            if (_i)
                ASK(client, "UPDATE t SET v = 1 - v", "OK");
            else
                story_ask(s, client, "SQL.EXEC UPDATE\tt\tSET\tv=1-v");
        bytes[client] = counter(leader, "journal_bytes_total") - before;
    }
    ck_assert_uint_gt(bytes[0], bytes[1] + n_writes * framing_bytes);
    ck_assert_uint_le(bytes[0], bytes[1] + n_writes * (framing_bytes + (_i ? 32 : 16)));
    story_end(s);
}
END_TEST

/* ---- misses -------------------------------------------------------------------------------------------- */

/* The write of client 0 is built on one that apply declines. Its first run returns 1, and any further one 0. */
static void send_miss(struct sim *s, struct story_answer *a)
{
    static struct story_answer declined;

    ck_assert_str_eq(story_ask(s, 1, "SET n x"), "OK");
    withhold_replies(s);
    sql_send(s, 1, "BEGIN|UPDATE t SET v = 1|" INCR "|COMMIT", &declined);
    story_run(s, 10);
    sql_send(s, 0, "INSERT INTO t SELECT 'b', v FROM t WHERE k = 'a' RETURNING v", a);
    story_run(s, 50);
}

START_TEST(test_r991_a_write_that_has_only_missed_is_sent_again)
{
    struct sim *s = marks_story(9910);
    uint64_t n_writes = counter(leader, "sql_writes_total");
    struct story_answer a;

    send_miss(s, &a);
    ck_assert_uint_eq(counter(leader, "sql_writes_total"), n_writes + 2);
    lose_reply(s, LOSS_LEADER, &a);
    expect(s, &a, "0");
    sql_expect_keys(s, "a b");
    story_end(s);
}
END_TEST

/* After a broken link, the second run happens while the fence waits. */
START_TEST(test_r991_a_write_that_misses_and_commits_has_its_second_reply)
{
    struct sim *s = marks_story(9911);
    uint64_t n_writes = counter(leader, "sql_writes_total");
    struct story_answer a;

    send_miss(s, &a);
    if (_i == LOSS_LEADER) {
        while (counter(leader, "sql_writes_total") != n_writes + 3)
            ck_assert(story_step(s));
        story_hang(s, leader, "hf-state", 300);
    }
    lose_reply(s, _i, &a);
    expect(s, &a, "0");
    sql_expect_keys(s, "a b");
    story_end(s);
}
END_TEST

/* ---- several entries ----------------------------------------------------------------------------------- */

/* The leader dies when the log has only the first pages, or also the command that makes them visible. */
START_TEST(test_r992_a_write_with_pages_ahead_happens_once)
{
    struct sim *s = marks_story(9920);
    const char *progress = _i ? "sql_writes_total" : "sql_pages_ahead_total";
    uint64_t before = counter(leader, progress);
    struct story_answer a;

    story_stop_probes(s, leader);
    sql_send(s, 0, "INSERT INTO t VALUES ((SELECT count(*) FROM t), zeroblob(1100000)) RETURNING k", &a);
    while (counter(leader, progress) == before)
        ck_assert(story_step(s));
    story_hang(s, leader, "hf-state", 300);
    lose_reply(s, LOSS_LEADER, &a);
    expect(s, &a, "1");
    sql_expect_keys(s, "1 a");
    story_end(s);
}
END_TEST

/* The leader crashes after a growing number of events, until it has answered first. */
static void crash_anywhere(struct sim *s, void (*send)(struct sim *, struct story_answer *),
                           void (*check)(struct sim *, const struct story_answer *, unsigned n_rounds))
{
    bool was_answered = false;

    for (unsigned n_rounds = 1, n_events = 0; !was_answered; n_rounds++, n_events += 5 + n_events / 4) {
        struct story_answer a;

        story_connect(s, 0, story_other(s, leader, NULL));
        send(s, &a);
        for (unsigned i = 0; i < n_events && !a.is_done; i++)
            story_step(s);
        was_answered = a.is_done;
        story_crash(s, leader);
        story_await(s, &a, 20000);
        check(s, &a, n_rounds);
        story_start(s, leader);
        story_run(s, 2000);
        leader = story_leader(s, NULL, 10000);
    }
    story_end(s);
}

static void make_free_pages(struct sim *s)
{
    ASK(0, "INSERT INTO t VALUES ('b', zeroblob(100000))", "OK");
    ASK(0, "DELETE FROM t WHERE k = 'b'", "OK");
}

static void send_vacuum(struct sim *s, struct story_answer *a)
{
    make_free_pages(s);
    sql_send(s, 0, "VACUUM", a);
}

static void check_vacuum(struct sim *s, const struct story_answer *a, unsigned n_rounds)
{
    (void)n_rounds;
    ck_assert_str_eq(a->text, "OK");
    ASK(0, "PRAGMA freelist_count", "0");
}

START_TEST(test_r992_vacuum_is_answered_only_when_it_has_finished)
{
    crash_anywhere(marks_story(9921), send_vacuum, check_vacuum);
}
END_TEST

static void send_mixed(struct sim *s, struct story_answer *a)
{
    make_free_pages(s);
    sql_send(s, 0, "UPDATE t SET v = v + 1|VACUUM", a);
}

static void check_mixed(struct sim *s, const struct story_answer *a, unsigned n_rounds)
{
    ck_assert_uint_eq(strtoul(sql_ask(s, 0, "SELECT v FROM t"), NULL, 10), n_rounds);
    if (strcmp(sql_ask(s, 0, "PRAGMA freelist_count"), "0") == 0 && a->answer != ANSWER_UNKNOWN)
        ck_assert_str_eq(a->text, "OK");
    else
        story_assert_begins(a->text, "UNKNOWN");
}

START_TEST(test_r992_statements_before_vacuum_run_once)
{
    crash_anywhere(marks_story(9922), send_mixed, check_mixed);
}
END_TEST

static void send_copy(struct sim *s, struct story_answer *a)
{
    story_send(s, 0, "SQL.DATABASE CREATE copy FROM default", a);
}

static void check_copy(struct sim *s, const struct story_answer *a, unsigned n_rounds)
{
    (void)n_rounds;
    ck_assert_str_eq(a->text, "OK");
    s->clients[0].sql.database = "copy";
    ASK(0, "SELECT length(v) FROM t WHERE k = 'b'", "2200000");
    ck_assert_str_eq(story_ask(s, 0, "SQL.DATABASE DROP copy"), "OK");
}

START_TEST(test_r992_a_copy_is_answered_only_when_it_is_complete)
{
    struct sim *s = marks_story(9923);

    ASK(0, "INSERT INTO t VALUES ('b', zeroblob(2200000))", "OK");
    crash_anywhere(s, send_copy, check_copy);
}
END_TEST

/* ---- open transactions --------------------------------------------------------------------------------- */

/* The statement has no entry. When it is sent again, it must not commit alone. */
START_TEST(test_r136_a_statement_that_is_sent_again_reports_the_rollback)
{
    struct sim *s = marks_story(1360);
    struct story_answer a;

    ASK(0, "BEGIN|INSERT INTO t VALUES ('b', 1)", "OK");
    story_hang(s, leader, "hf-sql", 100);
    sql_send(s, 0, _i / LOSSES ? "INSERT INTO t VALUES ('c', 1)" : "SELECT count(*) FROM t", &a);
    lose_reply(s, _i % LOSSES, &a);
    expect(s, &a, HF_SQL_TRANSACTION_ABORTED);
    ASK(0, "COMMIT", HF_SQL_TRANSACTION_ABORTED);
    sql_expect_keys(s, "a");
    story_end(s);
}
END_TEST

/* A COMMIT that has arrived outlasts its link, but not its leader. */
START_TEST(test_r136_a_commit_has_its_true_outcome)
{
    struct sim *s = marks_story(1361);
    bool is_proposed = _i / LOSSES, commits = is_proposed || _i % LOSSES == LOSS_LINK;
    struct story_answer a;

    ASK(0, "BEGIN|INSERT INTO t VALUES ('b', 1)", "OK");
    if (is_proposed)
        withhold_replies(s);
    else
        story_hang(s, leader, "hf-sql", 80);
    sql_send(s, 0, "COMMIT", &a);
    lose_reply(s, _i % LOSSES, &a);
    expect(s, &a, commits ? "OK" : HF_SQL_TRANSACTION_ABORTED);
    sql_expect_keys(s, commits ? "a b" : "a");
    story_end(s);
}
END_TEST

/* Its reply is true, and the next statement finds that the transaction has ended. */
START_TEST(test_r136_a_transaction_does_not_outlast_the_loss_of_its_begin)
{
    struct sim *s = marks_story(1362);
    struct story_answer a;

    withhold_replies(s);
    sql_send(s, 0, "INSERT INTO t VALUES ('b', 1)|BEGIN|INSERT INTO t VALUES ('c', 1)", &a);
    lose_reply(s, _i, &a);
    expect(s, &a, "OK");
    ASK(0, "INSERT INTO t VALUES ('d', 1)", HF_SQL_TRANSACTION_ABORTED);
    sql_expect_keys(s, "a b");
    story_end(s);
}
END_TEST

/* Nothing is lost with it, so it takes the writer again. */
START_TEST(test_r136_a_transaction_outlasts_the_loss_of_its_first_write)
{
    struct sim *s = marks_story(1363);
    struct hf_sql_limits limits = HF_SQL_LIMITS_DEFAULT;
    struct story_answer a;

    limits.defers = _i / LOSSES;
    for (unsigned i = 0; i < 3; i++)
        hf_tables_set_limits(hf_replica_tables(s->nodes[i].node), &limits);
    if (limits.defers)
        ASK(0, "BEGIN|SELECT v FROM t", "0");
    withhold_replies(s);
    sql_send(s, 0, limits.defers ? "INSERT INTO t VALUES ('b', 1)" : "BEGIN|INSERT INTO t VALUES ('b', 1)", &a);
    lose_reply(s, _i % LOSSES, &a);
    expect(s, &a, "OK");
    ASK(0, "COMMIT", "OK");
    sql_expect_keys(s, "a b");
    story_end(s);
}
END_TEST

/* The leader interrupts a slow statement whose link has broken, as if its client had gone. */
START_TEST(test_r993_a_broken_link_does_not_interrupt_a_write)
{
    struct sim *s = marks_story(9930);
    struct story_answer a;

    story_hang(s, leader, "hf-sql", 500);
    sql_send(s, 0,
             "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 20000) "
             "UPDATE t SET v = v + (SELECT count(*) FROM c) RETURNING v",
             &a);
    lose_reply(s, LOSS_LINK, &a);
    expect(s, &a, "20000");
    ASK(0, "SELECT v FROM t", "20000");
    story_end(s);
}
END_TEST

TCase *sql_mark_cases(void)
{
    TCase *tc = tcase_create("sql_marks");

    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, test_r990_a_committed_write_has_the_reply_of_its_leader, 0, COUNT(committed) * LOSSES);
    tcase_add_loop_test(tc, test_r990_the_stream_of_a_committed_write_continues, 0, LOSSES);
    tcase_add_loop_test(tc, test_r990_a_tenant_has_the_reply_of_its_leader, 0, LOSSES);
    tcase_add_loop_test(tc, test_r990_only_scripts_are_opaque_in_the_first_of_several_shards, 0, 4);
    tcase_add_loop_test(tc, test_r990_a_command_has_the_same_reply_as_without_a_failure, 0, 6);
    tcase_add_loop_test(tc, test_r990_a_reply_without_rows_is_small_in_the_log, 0, 2);
    tcase_add_test(tc, test_r991_a_write_that_has_only_missed_is_sent_again);
    tcase_add_loop_test(tc, test_r991_a_write_that_misses_and_commits_has_its_second_reply, 0, LOSSES);
    tcase_add_loop_test(tc, test_r992_a_write_with_pages_ahead_happens_once, 0, 2);
    tcase_add_test(tc, test_r992_vacuum_is_answered_only_when_it_has_finished);
    tcase_add_test(tc, test_r992_statements_before_vacuum_run_once);
    tcase_add_test(tc, test_r992_a_copy_is_answered_only_when_it_is_complete);
    tcase_add_loop_test(tc, test_r136_a_statement_that_is_sent_again_reports_the_rollback, 0, 2 * LOSSES);
    tcase_add_loop_test(tc, test_r136_a_commit_has_its_true_outcome, 0, 2 * LOSSES);
    tcase_add_loop_test(tc, test_r136_a_transaction_does_not_outlast_the_loss_of_its_begin, 0, LOSSES);
    tcase_add_loop_test(tc, test_r136_a_transaction_outlasts_the_loss_of_its_first_write, 0, 2 * LOSSES);
    tcase_add_test(tc, test_r993_a_broken_link_does_not_interrupt_a_write);
    return tc;
}
