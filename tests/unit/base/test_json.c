/* test_json.c: JSON strings in both styles, and the UTF-8 validation that they depend on. */
#include "test_base.h"

#include "base/json.h"
#include "base/utf8.h"

static const struct {
    const char *text, *server, *tool; /* tool: NULL if it is the same; the hexadecimal digits of an invalid text */
    size_t valid_len;
} cases[] = {
    {"", "", NULL, 0},
    {"a\"b\\c/", "a\\\"b\\\\c/", NULL, 6},
    {"\n\r\t\b\x7f", "\\u000a\\u000d\\u0009\\u0008\\u007f", "\\n\\r\\t\\u0008\\u007f", 5},
    {"\xc2\x9b\xc2\xa0\xf4\x8f\xbf\xbf", "\\u009b\xc2\xa0\xf4\x8f\xbf\xbf", NULL, 8},
    {"\xe2\x80\xa8", "\\u2028", "\xe2\x80\xa8", 3},
    {"a\xe2\x80", "a\\ufffd\\ufffd", "61e280", 1},                       /* truncated */
    {"\xc0\xa2", "\\ufffd\\ufffd", "c0a2", 0},                           /* overlong */
    {"\xed\xa0\x80", "\\ufffd\\ufffd\\ufffd", "eda080", 0},              /* a surrogate */
    {"\xf4\x90\x80\x80", "\\ufffd\\ufffd\\ufffd\\ufffd", "f4908080", 0}, /* above U+10FFFF */
};

START_TEST(test_strings)
{
    struct hf_buf got = {0}, want = {0};

    hf_buf_put_u8(&got, '{');
    hf_json_member(&got, "a", cases[_i].text, HF_JSON_SERVER);
    hf_json_member(&got, "b", cases[_i].text, HF_JSON_TOOL);
    hf_buf_put_u8(&got, 0);
    hf_buf_printf(&want, "{\"a\":\"%s\",\"b\":", cases[_i].server);
    hf_buf_printf(&want, cases[_i].valid_len == strlen(cases[_i].text) ? "\"%s\"" : "{\"hex\":\"%s\"}",
                  cases[_i].tool ? cases[_i].tool : cases[_i].server);
    ck_assert_str_eq((char *)got.data, (char *)want.data);
    ck_assert_uint_eq(hf_utf8_valid_len(hf_slice_str(cases[_i].text)), cases[_i].valid_len);
    hf_buf_free(&got);
    hf_buf_free(&want);
}
END_TEST

START_TEST(test_bytes)
{
    struct hf_buf got = {0};

    hf_json_hex(&got, hf_slice_str("a\n"));
    hf_buf_put_u8(&got, 0);
    ck_assert_str_eq((char *)got.data, "{\"hex\":\"610a\"}");
    hf_buf_free(&got);
}
END_TEST

TCase *json_case(void)
{
    TCase *tc = tcase_create("json");

    tcase_add_loop_test(tc, test_strings, 0, sizeof cases / sizeof cases[0]);
    tcase_add_test(tc, test_bytes);
    return tc;
}
