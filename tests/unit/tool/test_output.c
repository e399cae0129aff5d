/* test_output.c: the tool's JSON documents, tables and printable text. */
#include "base/mem.h"
#include "tool/json.h"
#include "tool/table.h"
#include "tool/tools.h"

#include <check.h>

static void expect(struct hf_buf *out, const char *text)
{
    hf_buf_put_u8(out, 0);
    ck_assert_str_eq((const char *)out->data, text);
    hf_buf_free(out);
}

START_TEST(json_numbers_are_exact)
{
    struct hf_buf out = {0};

    hf_json_put(&out, HF_JSON_OBJECT(JSON("z", UINT64_MAX), JSON("y", (uint64_t)INT64_MAX + 1), JSON("x", INT64_MIN),
                                     JSON("w", hf_json_fixed(0.1, 3)), JSON_IF(out.len, "v", 1u),
                                     JSON_OR_NULL(out.len, "u", 1u), JSON_FLAG("t", true)));
    expect(&out, "{\"z\":18446744073709551615,\"y\":9223372036854775808,\"x\":-9223372036854775808,\"w\":0.100,"
                 "\"u\":null,\"t\":true}");
}
END_TEST

START_TEST(json_text_is_whole_and_has_no_controls)
{
    struct hf_buf out = {0};

    hf_json_put(&out,
                HF_JSON_OBJECT(JSON("a", hf_slice("\0\n\x7f\xc2\x9b\xc2\xa0", 7)), JSON("b", hf_slice("\0\xff", 2)),
                               JSON("c", hf_slice(NULL, 0)), JSON("d", "{\"\x7f\":\"1\"}"), JSON("e", "\xed\xa0\x80")));
    expect(&out, "{\"a\":\"\\u0000\\n\\u007f\\u009b\xc2\xa0\",\"b\":{\"hex\":\"00ff\"},\"c\":\"\","
                 "\"d\":\"{\\\"\\u007f\\\":\\\"1\\\"}\",\"e\":{\"hex\":\"eda080\"}}");
}
END_TEST

START_TEST(a_table_aligns_printable_cells)
{
    struct hf_buf text = {0}, out = {0};

    hf_buf_printf(&text, "NAME\t>  N\tLAST\n");
    hf_tool_put_printable(&text, hf_slice_str("\xc3\xa9\t\xc2\x9b\xff"));
    hf_buf_printf(&text, "\t1\tx\ty\tz\na\t1234\n%081d\t2\n", 0);
    hf_table_put(&out, &text);
    hf_buf_printf(&text,
                  "NAME                  N  LAST\n"
                  "\xc3\xa9\\x09\\xc2\\x9b\\xff     1  x     y  z\n"
                  "a                  1234\n%081d     2\n%c",
                  0, 0);
    expect(&out, (const char *)text.data);
    hf_buf_free(&text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("output");
    TCase *tests = tcase_create("output");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    json_set_alloc_funcs(hf_malloc, hf_free);
    tcase_add_test(tests, json_numbers_are_exact);
    tcase_add_test(tests, json_text_is_whole_and_has_no_controls);
    tcase_add_test(tests, a_table_aligns_printable_cells);
    suite_add_tcase(suite, tests);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed != 0;
}
