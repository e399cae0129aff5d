/* test_words.c: the quoting rules of Redis. */
#include "test_base.h"

#include "base/words.h"

static const struct {
    const char *line, *words; /* each complete word is followed by | */
    enum hf_word end;
} cases[] = {
    {"", "", HF_WORD_NONE},
    {" a\tbc \r\n", "a|bc|", HF_WORD_NONE},
    {"\"\" '' a\"b c\"", "||ab c|", HF_WORD_NONE},
    {"\"\\n\\r\\t\\b\\a\\\"\\\\\\q\"", "\n\r\t\b\a\"\\q|", HF_WORD_NONE},
    {"\"\\x4a\\x4B\\x4\\xg1\"", "JKx4xg1|", HF_WORD_NONE},
    {"'\\'\\n\"' a\\n", "'\\n\"|a\\n|", HF_WORD_NONE},
    {"\va\fb 'c'\fd", "a\fb|c|d|", HF_WORD_NONE},
    {"a \"b", "a|b", HF_WORD_UNCLOSED},
    {"\"b\\", "b\\", HF_WORD_UNCLOSED},
    {"'b\\'", "b'", HF_WORD_UNCLOSED},
    {"'a'b", "a", HF_WORD_GLUED},
    {"\"a\"\"b\"", "a", HF_WORD_GLUED},
};

START_TEST(test_split)
{
    struct hf_slice line = hf_slice_str(cases[_i].line);
    struct hf_buf out = {0};
    enum hf_word end;

    while ((end = hf_words_next(&line, &out)) == HF_WORD_FOUND)
        hf_buf_put_u8(&out, '|');
    hf_buf_put_u8(&out, 0);
    ck_assert_str_eq((char *)out.data, cases[_i].words);
    ck_assert_int_eq(end, cases[_i].end);
    hf_buf_free(&out);
}
END_TEST

START_TEST(test_zero_bytes)
{
    struct hf_slice line = hf_slice("\0\"\\\0\\x00\"", 9);
    struct hf_buf out = {0};

    ck_assert_int_eq(hf_words_next(&line, &out), HF_WORD_FOUND);
    ck_assert(hf_slice_eq(hf_buf_slice(&out), hf_slice("\0\0\0", 3)));
    hf_buf_free(&out);
}
END_TEST

TCase *words_case(void)
{
    TCase *tc = tcase_create("words");

    tcase_add_loop_test(tc, test_split, 0, sizeof cases / sizeof cases[0]);
    tcase_add_test(tc, test_zero_bytes);
    return tc;
}
