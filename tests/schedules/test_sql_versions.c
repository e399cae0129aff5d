/* test_sql_versions.c: members with different versions of SQLite. The simulated nodes share one library, so the cases
 * alter the messages of tables/versions.c. */
#include "sql.h"
#include "suites.h"

#include <stdio.h>
#include <string.h>

#define OLD_VERSION 3008000u
#define VIEW        "CREATE VIEW w AS SELECT 1"
#define COUNT_VIEWS "SELECT count(*) FROM sqlite_master WHERE type = 'view'"
#define ANSWER      1u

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

TCase *sql_version_cases(void)
{
    TCase *tc = tcase_create("sql-versions");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_sql_a_schema_that_the_oldest_member_cannot_parse_is_not_committed);
    tcase_add_test(tc, test_sql_the_schema_does_not_change_while_the_oldest_member_is_down);
    tcase_add_test(tc, test_sql_a_new_schema_does_not_wait_for_a_learner);
    return tc;
}
