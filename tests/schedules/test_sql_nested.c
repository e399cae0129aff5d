/* test_sql_nested.c: SQL inside other commands, and hf_commands. Tabs separate the words of a statement. */
#include "store/pages.h"
#include "suites.h"
#include "topics.h"

#include <stdlib.h>

#define WAIT_MS   20000u
#define INSERT    "SQL.EXEC INSERT\tINTO\tt\tVALUES(?)"
#define N_PENDING 8

static struct sim *tables_of(uint64_t seed)
{
    struct sim *s = topics_of(3, seed);

    for (unsigned i = 1; i < N_PENDING / 2; i++)
        story_connect(s, i, story_leader(s, NULL, WAIT_MS));
    ck_assert_ptr_nonnull(strstr(topics_ask(s, 0, "SQL.EXEC CREATE\tTABLE\tt(k\tINTEGER\tPRIMARY\tKEY)"), "columns"));
    return s;
}

static void expect_text(const char *text, const char *part)
{
    ck_assert_msg(strstr(text, part) != NULL, "\"%s\" does not contain \"%s\"", text, part);
}

static void expect_rows(struct sim *s, const char *rows)
{
    expect_text(topics_ask(s, 0, "SQL.QUERY SELECT\tcount(*),sum(k)\tFROM\tt"), rows);
}

/* The second attempt violates the primary key on the new leader. */
START_TEST(test_a_repeated_insert_gets_its_first_reply)
{
    struct sim *s = tables_of(1);
    struct node *first = story_leader(s, NULL, WAIT_MS);
    long long session = strtoll(topics_ask(s, 0, "HF.SESSION OPEN"), NULL, 10);
    const char *reply = "[columns [] rows [] changes 1 last-rowid 7]";

    ck_assert_str_eq(topics_ask(s, 0, "HF.ONCE %lld 1 " INSERT " 7", session), reply);
    story_crash(s, first);
    story_connect(s, 0, story_leader(s, first, WAIT_MS));
    ck_assert_str_eq(topics_ask(s, 0, "HF.ONCE %lld 1 " INSERT " 7", session), reply);
    expect_rows(s, "[[1 7]]");
    story_end(s);
}
END_TEST

/* Each transaction is built on a fenced insert that does not happen. */
START_TEST(test_a_transaction_on_other_pages_runs_again_as_a_whole)
{
    static struct topics_answer fenced[N_PENDING], both[N_PENDING];
    struct sim *s = tables_of(2);

    for (int i = 0; i < N_PENDING; i++) {
        topics_send(s, (unsigned)i / 2, &fenced[i], "HF.FENCED lock 1 " INSERT " %d", 1000 + i);
        topics_send(s, (unsigned)i / 2, &both[i], "HF.TXN THEN 2 3 INCRBY sum %d 3 " INSERT " %d", i, i);
    }
    for (int i = 0; i < N_PENDING; i++) {
        ck_assert_ptr_nonnull(strstr(topics_await(s, &fenced[i], WAIT_MS), "FENCED"));
        ck_assert_ptr_nonnull(strstr(topics_await(s, &both[i], WAIT_MS), "changes 1"));
    }
    expect_rows(s, "[[8 28]]");
    ck_assert_str_eq(topics_ask(s, 0, "INCRBY sum 0"), "28");
    story_end(s);
}
END_TEST

/* Rows with an odd key address a key that is not a number, after two commands have succeeded. */
START_TEST(test_a_failed_command_undoes_the_row_and_the_other_commands)
{
    static struct topics_answer answers[N_PENDING];
    struct sim *s = tables_of(3);

    topics_ask(s, 0, "HF.TOPIC CREATE changes");
    topics_ask(s, 0, "APPEND 1 text");
    topics_ask(s, 0,
               "SQL.EXEC CREATE\tTRIGGER\tcapture\tAFTER\tINSERT\tON\tt\tBEGIN\tINSERT\tINTO\thf_commands\tVALUES"
               "(json_array('INCRBY','sum',new.k)),(json_array('HF.PRODUCE','changes','VALUE',hex(zeroblob(200)))),"
               "(json_array('INCR',new.k&1));END");
    for (int i = 0; i < N_PENDING; i++)
        topics_send(s, (unsigned)i / 2, &answers[i], INSERT " %d", i);
    for (int i = 0; i < N_PENDING; i++)
        ck_assert_ptr_nonnull(strstr(topics_await(s, &answers[i], WAIT_MS), i % 2 ? "not an integer" : "changes 1"));
    expect_rows(s, "[[4 12]]");
    ck_assert_str_eq(topics_ask(s, 0, "INCRBY sum 0"), "12");
    ck_assert_str_eq(topics_ask(s, 0, "HF.PRODUCE changes VALUE last"), "[0 4]");
    story_end(s);
}
END_TEST

#define ATOMIC "HF.TXN ATOMIC THEN 4 3 INCRBY sum %d 4 HF.PRODUCE events VALUE v 3 " INSERT " %d "

/* Each odd transaction fails in a read, after the next ones were built on its row. */
START_TEST(test_r163_a_failed_read_undoes_an_atomic_transaction_on_all_nodes)
{
    static struct topics_answer answers[N_PENDING];
    struct sim *s = tables_of(6);

    topics_ask(s, 0, "HF.TOPIC CREATE events");
    topics_ask(s, 0, "APPEND 1 text");
    for (int i = 0; i < N_PENDING; i++)
        topics_send(s, (unsigned)i / 2, &answers[i], ATOMIC "2 LLEN %d", i, i, i % 2);
    for (int i = 0; i < N_PENDING; i++)
        expect_text(topics_await(s, &answers[i], WAIT_MS), i % 2 ? "EXECABORT" : "changes 1");
    expect_rows(s, "[[4 12]]");
    ck_assert_str_eq(topics_ask(s, 0, "INCRBY sum 0"), "12");
    ck_assert_str_eq(topics_ask(s, 0, "HF.PRODUCE events VALUE last"), "[0 4]");
    story_end(s);
}
END_TEST

/* The leader foresees the failure of a statement, and builds the next transactions without the earlier ones. */
START_TEST(test_a_failed_statement_makes_no_other_transaction_run_again)
{
    static struct topics_answer answers[N_PENDING];
    struct sim *s = tables_of(7);
    const struct node *leader = story_leader(s, NULL, WAIT_MS);

    topics_ask(s, 0, "HF.TOPIC CREATE events");
    for (int i = 0; i < N_PENDING; i++)
        topics_send(s, (unsigned)i / 2, &answers[i], ATOMIC "4 SQL.EXEC CHANGES %d DELETE\tFROM\tt\tWHERE\tk<0", i, i,
                    i % 2);
    for (int i = 0; i < N_PENDING; i++)
        expect_text(topics_await(s, &answers[i], WAIT_MS), i % 2 ? "SQL_CHANGES" : "changes 1");
    expect_rows(s, "[[4 12]]");
    ck_assert_uint_eq(hf_counter_get(hf_stats_counter(leader->stats, "sql_reruns_total", NULL, "")), 0);
    story_end(s);
}
END_TEST

START_TEST(test_r164_maxmemory_in_a_trigger_refuses_a_plain_transaction)
{
    struct sim *s = tables_of(8);

    topics_ask(s, 0, "HF.TOPIC CREATE events");
    topics_ask(s, 0,
               "SQL.EXEC CREATE\tTRIGGER\ttally\tAFTER\tINSERT\tON\tt\tBEGIN\tINSERT\tINTO\thf_commands\tVALUES"
               "(json_array('INCR','n'));END");
    topics_ask(s, 0, "APPEND key value");
    topics_set(s, "maxmemory", "1");
    expect_text(topics_ask(s, 0, "HF.TXN THEN 2 4 HF.PRODUCE events VALUE v 3 " INSERT " 1"), "OOM");
    expect_rows(s, "[[0 ");
    expect_text(topics_ask(s, 0, "HF.TXN THEN 2 2 DEL key 3 EVAL redis.call('INCR','n') 0"), "OOM");
    ck_assert_str_eq(topics_ask(s, 0, "EXISTS key"), "1");
    ck_assert_str_eq(topics_ask(s, 0, "HF.PRODUCE events VALUE last"), "[0 0]");
    story_end(s);
}
END_TEST

/* The first two commands need no disk space. */
START_TEST(test_a_full_disk_refuses_the_whole_transaction)
{
    const char *txn = "HF.TXN THEN 3 2 DEL key 3 " INSERT " 7 2 SQL.EXEC CREATE\tTABLE\tu(k)";
    struct sim *s = tables_of(4);
    struct hf_dispatcher *d = hf_replica_dispatcher(story_leader(s, NULL, WAIT_MS)->node);
    long long session = strtoll(topics_ask(s, 0, "HF.SESSION OPEN"), NULL, 10);

    topics_ask(s, 0, "SET key value");
    hf_dispatcher_set_full_node(d, 2);
    expect_text(topics_ask(s, 0, "%s", txn), "NOSPACE");
    expect_text(topics_ask(s, 0, "HF.ONCE %lld 1 %s", session, txn), "NOSPACE");
    expect_rows(s, "[[0 ");
    ck_assert_str_eq(topics_ask(s, 0, "EXISTS key"), "1");
    expect_text(topics_ask(s, 0, "HF.TXN THEN 1 3 " INSERT " 1"), "changes 1");
    hf_dispatcher_set_full_node(d, 0);
    expect_text(topics_ask(s, 0, "HF.ONCE %lld 1 %s", session, txn), "last-rowid 7");
    expect_rows(s, "[[2 8]]");
    ck_assert_str_eq(topics_ask(s, 0, "EXISTS key"), "0");
    story_end(s);
}
END_TEST

/* The last statement sorts more rows than fit into memory. */
START_TEST(test_a_failed_temporary_file_refuses_the_whole_transaction)
{
    const char *txn = "HF.TXN THEN 3 2 INCR n 3 " INSERT " 7 2 SQL.EXEC WITH\tRECURSIVE\tn(i)AS(SELECT\t1\tUNION\tALL\t"
                      "SELECT\ti+1\tFROM\tn\tLIMIT\t24)INSERT\tINTO\tt\tSELECT\ti+100\tFROM\tn\t"
                      "ORDER\tBY\tprintf('%.*c',1000000,'x')||i";
    struct sim *s = tables_of(5);
    struct node *leader = story_leader(s, NULL, WAIT_MS);

    hf_sim_disk_fail(hf_sim_node_fs(leader->fake), HF_SIM_META, 1, _i ? HF_E_NOSPC : HF_E_IO, false);
    expect_text(topics_ask(s, 0, "%s", txn), _i ? "NOSPACE the request was not" : "SQLITE_IOERR the request was not");
    expect_rows(s, "[[0 ");
    expect_text(topics_ask(s, 0, "%s", txn), "changes 24");
    ck_assert_str_eq(topics_ask(s, 0, "INCRBY n 0"), "1");
    story_end(s);
}
END_TEST

/* ---- different pages with equal sums (R696) ----------------------------------------------------------- */

/* The value fills the last block of XXH3 in its page. Two of its words cancel half of their secret, so that the hash
 * depends only on a + b. */
#define SET_TWIN(a, b)                                                                                                 \
    "SQL.EXEC UPDATE\tc\tSET\tv=CAST(x'b8fe6c390" #a "'||zeroblob(59)||x'7c01812c0" #b "'||zeroblob(859)AS\tBLOB)"
#define TWIN_BYTES 928u
#define CLEAR      "SQL.EXEC UPDATE\tc\tSET\tv=zeroblob(928)"
#define IF_FALSE   "HF.TXN IF 1 EXISTS key "

static struct sim *twins_of(uint64_t seed)
{
    struct sim *s = tables_of(seed);

    topics_ask(s, 0, "SQL.EXEC CREATE\tTABLE\tc\tAS\tSELECT\tzeroblob(928)v");
    return s;
}

static void end_cleared(struct sim *s)
{
    expect_text(topics_ask(s, 0, "SQL.QUERY SELECT\tv=zeroblob(928)FROM\tc"), "[[1]]");
    story_end(s);
}

START_TEST(test_r696_two_paths_cannot_reach_different_pages_with_one_sum)
{
    struct sim *s = twins_of(9);

    expect_text(topics_ask(s, 0, IF_FALSE "THEN 1 2 " SET_TWIN(1, 0) " ELSE 1 2 " SET_TWIN(0, 1)),
                "repeat the checksum");
    expect_text(topics_ask(s, 0, CLEAR), "changes 1");
    end_cleared(s);
}
END_TEST

START_TEST(test_r696_two_paths_can_reach_the_same_pages)
{
    struct sim *s = twins_of(10);

    expect_text(topics_ask(s, 0, IF_FALSE "THEN 3 2 %s 2 %s 3 %s 7 ELSE 3 3 %s 7 2 %s 2 %s", SET_TWIN(1, 0), CLEAR,
                           INSERT, INSERT, SET_TWIN(2, 2), CLEAR),
                "changes 1");
    expect_rows(s, "[[1 7]]");
    end_cleared(s);
}
END_TEST

/* The leader expects the first command to change nothing. */
START_TEST(test_r696_a_later_write_is_not_applied_to_the_pages_of_another_path)
{
    static const char *const first[] = {IF_FALSE "THEN 0 ELSE 1 2 " SET_TWIN(0, 1),
                                        "HF.TXN ATOMIC THEN 2 2 " SET_TWIN(0, 1) " 10 " IF_FALSE
                                                                                 "THEN 1 2 SQL.EXEC wrong"};
    static struct topics_answer answers[3];
    struct sim *s = twins_of(11);

    topics_send(s, 0, &answers[0], "%s", first[_i]);
    topics_send(s, 0, &answers[1], SET_TWIN(1, 0));
    topics_send(s, 0, &answers[2], CLEAR);
    for (int i = 0; i < 3; i++)
        expect_text(topics_await(s, &answers[i], WAIT_MS), "changes 1");
    end_cleared(s);
}
END_TEST

static void send_import(struct sim *s, struct topics_answer *a, const char *step, const char *n, struct hf_slice bytes)
{
    struct hf_slice words[] = {
        hf_slice_str("SQL.IMPORT"), hf_slice_str(step), hf_slice_str("1"), hf_slice_str(n), bytes,
        hf_slice_str("REPLACE")};

    topics_send_words(s, 1, a, &(struct hf_args){.at = words, .n = 6});
}

/* The write runs while the import is in the log. In the second case, the import fails. */
START_TEST(test_r696_a_write_is_not_applied_to_an_import_with_the_same_sum)
{
    static struct topics_answer import, write;
    static uint8_t pages[3][HF_PAGE_BYTES];
    struct sim *s = twins_of(12);
    struct node *leader = story_leader(s, NULL, WAIT_MS);
    struct hf_pages_snapshot *snapshot;
    uint8_t sum[16];

    topics_ask(s, 0, SET_TWIN(1, 0));
    snapshot = hf_pages_snapshot(hf_state_pages(hf_replica_state(leader->node)));
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_int_eq(hf_pages_read(snapshot, i + 1, pages[i]), 0);
    hf_store_u64(sum, snapshot->state.sum.half[0]);
    hf_store_u64(sum + 8, snapshot->state.sum.half[1]);
    hf_pages_release(snapshot);
    pages[2][HF_PAGE_BYTES - TWIN_BYTES + 4] = 0;
    pages[2][HF_PAGE_BYTES - TWIN_BYTES + 68] = (uint8_t)(1 + _i);
    send_import(s, &import, "PAGES", "1", hf_slice(pages, sizeof pages));
    expect_text(topics_await(s, &import, WAIT_MS), "OK");
    story_hang(s, leader, "hf-state", 200);
    send_import(s, &import, "FINISH", "3", hf_slice(sum, sizeof sum));
    story_run(s, 20);
    topics_send(s, 0, &write, CLEAR);
    expect_text(topics_await(s, &import, WAIT_MS), _i ? "another sum" : "OK");
    expect_text(topics_await(s, &write, WAIT_MS), "changes 1");
    ck_assert_uint_eq(hf_counter_get(hf_stats_counter(leader->stats, "sql_reruns_total", NULL, "")), _i ? 0 : 1);
    end_cleared(s);
}
END_TEST

static void give_up_soon(const struct sim *s, struct hf_replica_config *c)
{
    (void)s;
    c->proposer.unknown_timeout_ms = 300;
}

/* A part with free pages could change them and keep the sum. */
START_TEST(test_r696_no_write_runs_while_a_part_has_an_unknown_fate)
{
    static struct topics_answer write;
    struct sim *s = story_new(13);
    struct node *leader;

    s->sizes = give_up_soon;
    topics_begin(s, 3, 3);
    leader = story_leader(s, NULL, WAIT_MS);
    topics_ask(s, 0, "SQL.EXEC CREATE\tTABLE\tc(v)");
    for (unsigned i = 0; i < 3; i++)
        if (&s->nodes[i] != leader)
            story_hang(s, &s->nodes[i], "hf-journal", 1000);
    topics_send(s, 0, &write, "SQL.EXEC INSERT\tINTO\tc\tVALUES(zeroblob(1100000))");
    expect_text(topics_await(s, &write, WAIT_MS), "changes 1");
    ck_assert_uint_eq(hf_counter_get(hf_stats_counter(leader->stats, "sql_reruns_total", NULL, "")), 1);
    story_end(s);
}
END_TEST

TCase *sql_nested_cases(void)
{
    TCase *tc = tcase_create("sql_nested");

    tcase_set_timeout(tc, 20);
    tcase_add_test(tc, test_a_repeated_insert_gets_its_first_reply);
    tcase_add_test(tc, test_a_transaction_on_other_pages_runs_again_as_a_whole);
    tcase_add_test(tc, test_a_failed_command_undoes_the_row_and_the_other_commands);
    tcase_add_test(tc, test_r163_a_failed_read_undoes_an_atomic_transaction_on_all_nodes);
    tcase_add_test(tc, test_a_failed_statement_makes_no_other_transaction_run_again);
    tcase_add_test(tc, test_r164_maxmemory_in_a_trigger_refuses_a_plain_transaction);
    tcase_add_test(tc, test_a_full_disk_refuses_the_whole_transaction);
    tcase_add_loop_test(tc, test_a_failed_temporary_file_refuses_the_whole_transaction, 0, 2);
    tcase_add_test(tc, test_r696_two_paths_cannot_reach_different_pages_with_one_sum);
    tcase_add_test(tc, test_r696_two_paths_can_reach_the_same_pages);
    tcase_add_loop_test(tc, test_r696_a_later_write_is_not_applied_to_the_pages_of_another_path, 0, 2);
    tcase_add_loop_test(tc, test_r696_a_write_is_not_applied_to_an_import_with_the_same_sum, 0, 2);
    tcase_add_test(tc, test_r696_no_write_runs_while_a_part_has_an_unknown_fate);
    return tc;
}
