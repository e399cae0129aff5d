/* test_sql_versions.c: members with different versions of SQLite. The simulated nodes share one library, so the cases
 * alter the messages of tables/versions.c, or the pages. */
#include "sql.h"
#include "suites.h"
#include "topics.h"

#include "dialect/computed.h"
#include "store/pages.h"

#include <stdio.h>
#include <string.h>

#define OLD_VERSION 3008000u
#define VIEW        "CREATE VIEW w AS SELECT 1"
#define COUNT_VIEWS "SELECT count(*) FROM sqlite_master WHERE type = 'view'"
#define ANSWER      1u
#define PLAIN       "(v    )"
#define COMPUTED    "(v + 2)"
#define COOKIE_END  43

struct old_member {
    struct node *leader, *node;
    const char *error; /* of its parser */
};

/* With id 0, the answer only announces the version. */
static void answer(const struct old_member *old, uint64_t id)
{
    struct hf_buf message = {0};

    hf_buf_put_u8(&message, ANSWER);
    hf_buf_put_u32(&message, OLD_VERSION);
    hf_buf_put_u64(&message, id);
    hf_buf_put_slice(&message, hf_slice_str(old->error));
    hf_tables_on_message(hf_replica_tables(old->leader->node), old->node->number + 1, hf_buf_slice(&message));
    hf_buf_free(&message);
}

static enum story_fate replace_answers(void *data, const struct story_message *m)
{
    if (m->type != HF_MSG_SCHEMA || m->payload.ptr[0] != ANSWER)
        return STORY_PASS;
    answer(data, hf_load_u64(m->payload.ptr + 5));
    return STORY_DROP;
}

static void expect_refusal(const char *text, const char *part)
{
    ck_assert_msg(strstr(text, "was not executed") != NULL && strstr(text, part) != NULL, "%s", text);
}

START_TEST(test_sql_a_schema_that_the_oldest_member_cannot_parse_is_not_committed)
{
    struct node *l;
    struct sim *s = sql_story(4281, &l);
    struct old_member old = {l, story_other(s, l, NULL), "syntax error"};
    struct story_answer view, row;

    story_run(s, 500);
    answer(&old, 0);
    story_judge(replace_answers, &old);
    sql_send(s, 0, "INSERT INTO t VALUES ('a', 1)|" VIEW, &view);
    sql_send(s, 1, "INSERT INTO t VALUES ('b', 1)", &row);
    story_await(s, &view, 5000);
    story_await(s, &row, 5000);
    expect_refusal(view.text, "SQLite 3.8.0, which cannot read the new schema: syntax error");
    ck_assert_str_eq(row.text, "OK");
    ck_assert_str_eq(sql_ask(s, 0, COUNT_VIEWS), "0");
    sql_expect_keys(s, "b");

    old.error = "";
    ck_assert_str_eq(sql_ask(s, 0, VIEW), "OK");
    story_judge(NULL, NULL);
    story_end(s);
}
END_TEST

START_TEST(test_sql_the_schema_does_not_change_while_the_oldest_member_is_down)
{
    struct node *l;
    struct sim *s = sql_story(4282, &l);
    struct node *old = story_other(s, l, NULL);

    story_crash(s, old);
    story_run(s, 1000);
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE same_version (a)"), "OK");
    answer(&(struct old_member){l, old, ""}, 0);
    expect_refusal(sql_ask(s, 0, VIEW), "has the oldest SQLite");
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('a', 1)"), "OK");

    story_start(s, old); /* after an upgrade */
    story_run(s, 2000);
    ck_assert_str_eq(sql_ask(s, 0, VIEW), "OK");
    story_end(s);
}
END_TEST

START_TEST(test_sql_a_new_schema_does_not_wait_for_a_learner)
{
    struct node *l;
    struct sim *s = sql_story(4283, &l);
    struct node *old = story_other(s, l, NULL);
    char id[8];

    snprintf(id, sizeof id, "%u", old->number + 1);
    old->was_demoted = true;
    ck_assert_int_eq(story_operate(s, l, HF_MEMBER_DEMOTE, id, "", NULL), 0);
    story_crash(s, old);
    story_run(s, 1000);
    answer(&(struct old_member){l, old, ""}, 0);
    ck_assert_str_eq(sql_ask(s, 0, VIEW), "OK");
    story_end(s);
}
END_TEST

/* ---- computed indexes --------------------------------------------------------------------------------- */

static void import_step(struct sim *s, const char *step, const char *n, struct hf_slice bytes)
{
    static struct topics_answer a;
    struct hf_slice words[] = {
        hf_slice_str("SQL.IMPORT"), hf_slice_str(step), hf_slice_str("1"), hf_slice_str(n), bytes,
        hf_slice_str("REPLACE")};

    topics_send_words(s, 1, &a, &(struct hf_args){.at = words, .n = 6});
    ck_assert_ptr_nonnull(strstr(topics_await(s, &a, 5000), "OK"));
}

/* Removes the record, and gives an index of v this key without changing its entries, as if another library had computed
 * them. Returns the offset of the key in page 1. */
static uint16_t import_index(struct sim *s, const struct node *leader, const char key[sizeof PLAIN])
{
    static uint8_t pages[4][HF_PAGE_BYTES];
    struct hf_pages_snapshot *snapshot;
    struct hf_pages_sum sum = {0};
    uint8_t bytes[16], *at;

    ck_assert_str_eq(sql_ask(s, 1, "CREATE INDEX i ON t" PLAIN "|INSERT INTO t VALUES ('a', 1)"), "OK");
    snapshot = hf_pages_snapshot(hf_state_pages(hf_replica_state(leader->node)));
    for (uint32_t i = 0; i < 4; i++)
        ck_assert_int_eq(hf_pages_read(snapshot, i + 1, pages[i]), 0);
    hf_pages_release(snapshot);
    at = memmem(pages[0], HF_PAGE_BYTES, PLAIN, sizeof PLAIN - 1);
    ck_assert_ptr_nonnull(at);
    memcpy(at, key, sizeof PLAIN - 1);
    hf_computed_erase(pages[0]);
    for (uint32_t i = 0; i < 4; i++)
        hf_pages_sum_change(&sum, i + 1, NULL, pages[i]);
    hf_store_u64(bytes, sum.half[0]);
    hf_store_u64(bytes + 8, sum.half[1]);
    import_step(s, "PAGES", "1", hf_slice(pages, sizeof pages));
    import_step(s, "FINISH", "4", hf_slice(bytes, sizeof bytes));
    return (uint16_t)(at - pages[0]);
}

/* Makes that index a computed one in a commit of pages, which verifies nothing and keeps the file. */
static void commit_computed_key(struct sim *s, const struct node *leader, uint16_t at)
{
    static struct topics_answer a;
    struct hf_pages_snapshot *snapshot = hf_pages_snapshot(hf_state_pages(hf_replica_state(leader->node)));
    uint8_t diffs[15 + sizeof COMPUTED] = {1, 0, 0, 0, 2, 0, COOKIE_END, 0, 1, 0, 99, 0, 0, sizeof COMPUTED - 1, 0};
    uint8_t version[24];

    hf_store_u16(diffs + 11, at);
    memcpy(diffs + 15, COMPUTED, sizeof COMPUTED);
    hf_store_u32(version, snapshot->file);
    hf_store_u32(version + 4, snapshot->state.n_pages);
    hf_store_u64(version + 8, snapshot->state.sum.half[0]);
    hf_store_u64(version + 16, snapshot->state.sum.half[1]);
    hf_pages_release(snapshot);
    struct hf_slice words[] = {hf_slice_str("SQL.PAGES"),
                               hf_slice_str("COMMIT"),
                               hf_slice_str("default"),
                               hf_slice(version, sizeof version),
                               hf_slice_str("4"),
                               hf_slice_str("0"),
                               hf_slice(diffs, sizeof diffs - 1),
                               hf_slice_str(""),
                               hf_slice_str(story_ask(s, 1, "HF.SESSION OPEN")),
                               hf_slice_str("1"),
                               hf_slice_str("0")};

    topics_send_words(s, 1, &a, &(struct hf_args){.at = words, .n = 11});
    ck_assert_int_eq(*topics_await(s, &a, 5000), '[');
}

static void end_with_right_index(struct sim *s)
{
    ck_assert_str_eq(sql_ask(s, 1, "INSERT INTO t VALUES ('c', 5)"), "OK");
    ck_assert_str_eq(sql_ask(s, 1, "SELECT k FROM t INDEXED BY i WHERE " COMPUTED " = 3"), "a");
    sql_expect_keys(s, "a c");
    story_end(s);
}

/* The rebuild precedes a write that loses its permission meanwhile, so it is never proposed. */
START_TEST(test_r431_an_index_is_verified_again_if_its_rebuild_is_lost)
{
    struct node *l;
    struct sim *s = sql_story(4310, &l);
    struct story_answer a;

    (void)import_index(s, l, COMPUTED);
    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u on nopass allkeys +@all"), "OK");
    s->clients[0].user = "u";
    story_hang(s, l, "hf-sql", 100);
    sql_send(s, 0, "INSERT INTO t VALUES ('b', 1)", &a);
    story_run(s, 10);
    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u resetkeys"), "OK");
    story_await(s, &a, 5000);
    end_with_right_index(s);
}
END_TEST

/* A stalled thread keeps the writer alive while another node leads. */
START_TEST(test_r431_an_index_is_verified_again_in_a_new_term)
{
    struct node *l;
    struct sim *s = sql_story(4311, &l);
    struct node *other = story_other(s, l, NULL);
    uint16_t at = import_index(s, l, PLAIN);
    struct story_answer a;

    ck_assert_str_eq(sql_ask(s, 0, "DELETE FROM t WHERE v = 0"), "OK");
    story_hang(s, l, "hf-sql", 4000);
    sql_send(s, 0, "DELETE FROM t WHERE v = 0", &a);
    story_run(s, 10);
    story_hand_over(s, other);
    story_connect(s, 1, other);
    commit_computed_key(s, other, at);
    story_hand_over(s, l);
    end_with_right_index(s);
}
END_TEST

TCase *sql_version_cases(void)
{
    TCase *tc = tcase_create("sql-versions");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_sql_a_schema_that_the_oldest_member_cannot_parse_is_not_committed);
    tcase_add_test(tc, test_sql_the_schema_does_not_change_while_the_oldest_member_is_down);
    tcase_add_test(tc, test_sql_a_new_schema_does_not_wait_for_a_learner);
    tcase_add_test(tc, test_r431_an_index_is_verified_again_if_its_rebuild_is_lost);
    tcase_add_test(tc, test_r431_an_index_is_verified_again_in_a_new_term);
    return tc;
}
