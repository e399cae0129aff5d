/* test_pipeline.c: the form of SQL requests and results, and its validation. */
#include "pipeline/pipeline.h"
#include "pipeline/summary.h"

#include <check.h>

static struct hf_buf bytes, part;

static void tear_down(void)
{
    hf_buf_free(&bytes);
    hf_buf_free(&part);
}

/* Parses a pipeline of two steps, the second with `part` as its condition. */
static const char *parse_condition(void)
{
    struct hf_pipeline pipeline;

    bytes.len = 0;
    hf_pipeline_begin(&bytes, 0, NULL);
    hf_step_put(&bytes, &(struct hf_step){0});
    hf_step_put(&bytes, &(struct hf_step){.condition = hf_buf_slice(&part)});
    return hf_pipeline_parse(hf_buf_slice(&bytes), &pipeline);
}

START_TEST(a_request_is_read_as_written_and_refused_if_cut)
{
    const struct hf_sql_stream stream = {HF_SQL_OPEN_READ, 1, 2, 3, true, -4, 5, 6, HF_SQL_RECURSION_ON, true};
    struct hf_pipeline pipeline;
    struct hf_sql_value value;
    struct hf_reader args;
    struct hf_slice name;
    struct hf_step step;
    size_t head;

    hf_sql_arg_put(&part, hf_slice_str("a"), &(struct hf_sql_value){.type = HF_SQL_FLOAT, .real = 0.1});
    hf_pipeline_begin(&bytes, HF_PIPELINE_CLOSE, &stream);
    head = bytes.len;
    hf_step_put(&bytes, &(struct hf_step){.sql = hf_slice_str("SELECT :a"), .args = hf_buf_slice(&part)});
    ck_assert_ptr_null(hf_pipeline_parse(hf_buf_slice(&bytes), &pipeline));
    ck_assert(pipeline.flags == HF_PIPELINE_CLOSE && pipeline.count == 1 && pipeline.stream.foreign_keys_off);
    ck_assert(pipeline.stream.turn == 3 && pipeline.stream.last_rowid == -4 && pipeline.stream.total_changes == 6);
    ck_assert(pipeline.stream.recursion == HF_SQL_RECURSION_ON && pipeline.stream.has_legacy_alter);
    ck_assert(hf_step_next(&pipeline.steps, &step) && hf_slice_is(step.sql, "SELECT :a"));
    args = hf_reader(step.args);
    ck_assert(hf_sql_arg_next(&args, &name, &value) && hf_slice_is(name, "a") && value.real == 0.1);
    ck_assert(!hf_sql_arg_next(&args, &name, &value) && !hf_step_next(&pipeline.steps, &step));
    for (size_t n = 0; n < bytes.len; n++)
        ck_assert((hf_pipeline_parse(hf_slice(bytes.data, n), &pipeline) == NULL) == (n == head));
    bytes.data[0]++;
    ck_assert(strstr(hf_pipeline_parse(hf_buf_slice(&bytes), &pipeline), "version"));
}
END_TEST

START_TEST(a_skipped_step_is_neither_ok_nor_an_error)
{
    hf_condition_put(&part, HF_IF_AND, 2);
    hf_condition_put(&part, HF_IF_OR, 2);
    hf_condition_put(&part, HF_IF_OK, 0);
    hf_condition_put(&part, HF_IF_ERROR, 0);
    hf_condition_put(&part, HF_IF_NOT, 0);
    hf_condition_put(&part, HF_IF_AUTOCOMMIT, 0);
    ck_assert_ptr_null(parse_condition());
    ck_assert(hf_condition_holds(hf_buf_slice(&part), (uint8_t[]){HF_STEP_OK}, false));
    ck_assert(hf_condition_holds(hf_buf_slice(&part), (uint8_t[]){HF_STEP_FAILED}, false));
    ck_assert(!hf_condition_holds(hf_buf_slice(&part), (uint8_t[]){HF_STEP_SKIPPED}, false));
    ck_assert(!hf_condition_holds(hf_buf_slice(&part), (uint8_t[]){HF_STEP_OK}, true));
}
END_TEST

START_TEST(a_condition_must_be_complete_shallow_and_about_an_earlier_step)
{
    hf_condition_put(&part, HF_IF_OK, 1);
    ck_assert_ptr_nonnull(parse_condition());
    part.len = 0;
    hf_condition_put(&part, HF_IF_AND, UINT32_MAX);
    ck_assert_ptr_nonnull(parse_condition());
    for (int depth = HF_CONDITION_DEPTH_MAX - 1; depth <= HF_CONDITION_DEPTH_MAX; depth++) {
        part.len = 0;
        for (int i = 0; i < depth; i++)
            hf_condition_put(&part, HF_IF_NOT, 0);
        hf_condition_put(&part, HF_IF_OK, 0);
        ck_assert((parse_condition() == NULL) == (depth < HF_CONDITION_DEPTH_MAX));
    }
}
END_TEST

START_TEST(results_are_read_as_written_and_rows_must_match_their_count)
{
    struct hf_step_result r;
    struct hf_results results;
    size_t start;

    hf_results_begin(&bytes);
    hf_result_skip(&bytes);
    hf_result_fail(&bytes, hf_slice_str("SQLITE_CONSTRAINT"), 2067, hf_slice_str("twice"));
    start = hf_result_begin(&bytes);
    hf_result_column(&bytes, start, hf_slice_str("n"), hf_slice_str("INT"));
    hf_sql_value_put(&bytes, &(struct hf_sql_value){.type = HF_SQL_INTEGER, .integer = INT64_MIN});
    hf_result_end(&bytes, start, 1, 2, 3, HF_RESULT_AUTOCOMMIT);
    hf_results_set_stream(bytes.data, &(struct hf_sql_stream){.id = 9});
    ck_assert_ptr_null(hf_results_parse(hf_buf_slice(&bytes), &results));
    ck_assert(results.count == 3 && results.stream.id == 9);
    ck_assert(hf_result_next(&results.steps, &r) && r.status == HF_STEP_SKIPPED);
    ck_assert(hf_result_next(&results.steps, &r) && r.extended_code == 2067 && hf_slice_is(r.message, "twice"));
    ck_assert(hf_result_next(&results.steps, &r) && r.changes == 2 && r.last_rowid == 3);
    ck_assert(hf_slice_is(hf_read_slice(&r.columns), "n") && hf_sql_value_read(&r.rows).integer == INT64_MIN);
    hf_result_end(&bytes, start, 2, 0, 0, 0);
    ck_assert_ptr_nonnull(hf_results_parse(hf_buf_slice(&bytes), &results));
}
END_TEST

START_TEST(a_summary_has_no_comments_and_is_cut_between_characters)
{
    hf_summary_condense(hf_slice_str("; /* a */ DROP -- b\n\tTABLE\"x  y\"/**/;\n"), &part);
    ck_assert(hf_slice_eq(hf_buf_slice(&part), hf_slice_str("DROP TABLE\"x  y\"")));
    hf_buf_printf(&bytes, "VALUES ('");
    for (unsigned i = 0; i < HF_SUMMARY_TEXT_BYTES_MAX; i++)
        hf_buf_printf(&bytes, "\xc3\xa4");
    part.len = 0;
    hf_summary_condense(hf_buf_slice(&bytes), &part);
    ck_assert_uint_eq(part.len, HF_SUMMARY_TEXT_BYTES_MAX - 1 + 3);
    ck_assert_mem_eq(part.data + part.len - 5, "\xc3\xa4...", 5);
}
END_TEST

START_TEST(a_summary_is_bounded_but_has_all_ddl_and_each_new_shape)
{
    const unsigned n = 20000;
    struct hf_summary open = {0}, committed = {0};
    uint64_t n_items = 0, n_statements = 0, n_drops = 0, n_deletes = 0;
    struct hf_summary_item item;
    struct hf_reader items;

    for (unsigned i = 1; i <= n; i++) {
        part.len = 0;
        if (i % 100 == 0)
            hf_buf_printf(&part, "DROP TABLE t%u", i);
        else if (i == n / 2 - 1)
            hf_buf_printf(&part, "DELETE FROM t");
        else
            hf_buf_printf(&part, i < n / 2 ? "INSERT INTO t VALUES (%u)" : "INSERT INTO t%u DEFAULT VALUES", i);
        hf_summary_add(&open, hf_buf_slice(&part));
        if (i % (n / 4) == 0)
            hf_summary_move(&committed, &open);
    }
    ck_assert(open.bytes.len == 0 && hf_summary_open(hf_buf_slice(&committed.bytes), &items));
    for (; hf_summary_next(&items, &item); n_items++) {
        n_statements += item.count;
        n_drops += item.text.len > 4 && memcmp(item.text.ptr, "DROP", 4) == 0;
        n_deletes += hf_slice_is(item.text, "DELETE FROM t");
    }
    ck_assert(n_statements == n && n_drops == n / 100 && n_deletes == 1);
    ck_assert_uint_le(n_items, 2 * (HF_SUMMARY_ITEMS_MAX + n_drops + 2));
    ck_assert(!hf_summary_open(hf_slice(committed.bytes.data, committed.bytes.len - 1), &items));
    hf_summary_free(&open);
    hf_summary_free(&committed);
}
END_TEST

static void add_call(struct hf_summary *s, const char *argument, const char *code, const char *message)
{
    bytes.len = 0;
    hf_sql_arg_put(&bytes, hf_slice(NULL, 0),
                   &(struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = hf_slice_str(argument)});
    hf_summary_describe_call(&part, hf_slice_str("f"), hf_buf_slice(&bytes), 3, code, hf_slice_str(message));
    hf_summary_add_call(s, hf_buf_slice(&part));
}

/* Returns the calls, with a bar after each. */
static const char *calls_of(const struct hf_summary *s)
{
    struct hf_summary_item item;
    struct hf_reader items;

    bytes.len = 0;
    ck_assert(hf_summary_open(hf_buf_slice(&s->bytes), &items));
    while (hf_summary_next(&items, &item))
        if (hf_has_prefix_str(item.text, HF_SUMMARY_CALL))
            hf_buf_printf(&bytes, "%.*s|", (int)item.text.len, (const char *)item.text.ptr);
    hf_buf_put_u8(&bytes, 0);
    return (const char *)bytes.data;
}

START_TEST(a_rollback_changes_the_outcome_of_its_calls)
{
    struct hf_summary open = {0}, committed = {0};

    for (unsigned i = 0; i < 3 * HF_SUMMARY_ITEMS_MAX; i++) { /* the savepoints are omitted from such a list */
        part.len = 0;
        hf_buf_printf(&part, "DELETE FROM t%u", i);
        hf_summary_add(&open, hf_buf_slice(&part));
    }
    add_call(&open, "a", NULL, "");
    hf_summary_add_savepoint(&open, hf_slice_str("SAVEPOINT s"));
    add_call(&open, "') -> OK", NULL, "");
    hf_summary_add_savepoint(&open, hf_slice_str("savepoint s;"));
    add_call(&open, "c", "REFUSED", "-> OK");
    hf_summary_add_savepoint(&open, hf_slice_str("RELEASE s"));
    hf_summary_add_savepoint(&open, hf_slice_str("ROLLBACK TO SAVEPOINT \"S\""));
    add_call(&open, "d", NULL, "");
    ck_assert_str_eq(calls_of(&open), "CALL f('a') v3 -> OK|CALL f(''') -> OK') v3 -> ROLLED_BACK|"
                                      "CALL f('c') v3 -> REFUSED -> OK|CALL f('d') v3 -> OK|");
    hf_summary_move_undone_calls(&committed, &open);
    ck_assert_str_eq(calls_of(&committed), "CALL f('a') v3 -> ROLLED_BACK|CALL f(''') -> OK') v3 -> ROLLED_BACK|"
                                           "CALL f('c') v3 -> REFUSED -> OK|CALL f('d') v3 -> ROLLED_BACK|");
    ck_assert(committed.n_items == 4 && open.bytes.len == 0);
    hf_summary_free(&open);
    hf_summary_free(&committed);
}
END_TEST

START_TEST(a_long_call_keeps_its_version_and_outcome)
{
    struct hf_summary s = {0};
    char quotes[10000] = "";

    memset(quotes, '\'', sizeof quotes - 1);
    add_call(&s, quotes, "REFUSED", quotes);
    ck_assert_uint_le(part.len, HF_SUMMARY_CALL_BYTES_MAX);
    ck_assert_ptr_nonnull(strstr(calls_of(&s), "''...') v3 -> REFUSED '"));
    hf_summary_free(&s);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("pipeline");
    TCase *c = tcase_create("pipeline");
    SRunner *runner = srunner_create(suite);
    int failed;

    tcase_add_checked_fixture(c, NULL, tear_down);
    tcase_add_test(c, a_request_is_read_as_written_and_refused_if_cut);
    tcase_add_test(c, a_skipped_step_is_neither_ok_nor_an_error);
    tcase_add_test(c, a_condition_must_be_complete_shallow_and_about_an_earlier_step);
    tcase_add_test(c, results_are_read_as_written_and_rows_must_match_their_count);
    tcase_add_test(c, a_summary_has_no_comments_and_is_cut_between_characters);
    tcase_add_test(c, a_summary_is_bounded_but_has_all_ddl_and_each_new_shape);
    tcase_add_test(c, a_rollback_changes_the_outcome_of_its_calls);
    tcase_add_test(c, a_long_call_keeps_its_version_and_outcome);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
