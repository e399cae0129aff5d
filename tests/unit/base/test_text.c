/* test_text.c: line ends and encodings. */
#include "test_base.h"

#include "base/text.h"

#include <unistd.h>

#define BYTES(literal) (literal), sizeof(literal) - 1

static const struct {
    const char *bytes;
    size_t n;
    const char *text, *why; /* one of them */
} samples[] = {
    {BYTES(""), "", NULL},
    {BYTES("a"), "a\n", NULL},
    {BYTES("# it's\ra\r\rb\r"), "# it's\na\n\nb\n", NULL},
    {BYTES("a\r\n\r\nb\nc\rd"), "a\n\nb\nc\nd\n", NULL},
    {BYTES("\xef\xbb\xbfx\n\xef\xbb\xbfy\n\x1a"), "x\ny\n", NULL},
    {BYTES("caf\xc3\xa9\n"), "caf\xc3\xa9\n", NULL},
    {BYTES("x\ncaf\xe9\n"), NULL, "line 2 is not UTF-8: convert the text with `iconv -f ENCODING -t"},
    {BYTES("\xff\xfex\0\r\0\n\0"), NULL, "iconv -f UTF-16 -t"},
    {BYTES("\xfe\xff\0x\0\r\0y"), NULL, "iconv -f UTF-16 -t"},
    {BYTES("x\0\n\0y\0"), NULL, "iconv -f UTF-16LE -t"},
    {BYTES("\0x\0\n\0y"), NULL, "iconv -f UTF-16BE -t"},
    {BYTES("\xff\xfe\0\0x\0\0\0"), NULL, "iconv -f UTF-32 -t"},
    {BYTES("one\ntwo\nx\0y\0\n\0"), NULL, "line 3 has a zero byte"},
};

START_TEST(test_decode)
{
    struct hf_buf out = {0};
    char why[128] = "";
    int rc = hf_text_decode(hf_slice(samples[_i].bytes, samples[_i].n), false, &out, why, sizeof why);

    ck_assert_int_eq(rc, samples[_i].text ? 0 : HF_E_INVALID);
    ck_assert_str_eq((const char *)out.data, samples[_i].text ? samples[_i].text : "");
    ck_assert_msg(samples[_i].text || strstr(why, samples[_i].why), "%s", why);
    hf_buf_free(&out);
}
END_TEST

/* With lines of 3 bytes, some CRLF is split between two fills of the buffer. */
START_TEST(test_crlf_across_the_buffer_is_one_line_end)
{
    struct hf_buf in = {0}, out = {0};
    char why[128];

    for (int i = 0; i < 50000; i++)
        hf_buf_put(&in, "x\r\n", 3);
    ck_assert_int_eq(hf_text_decode(hf_buf_slice(&in), false, &out, why, sizeof why), 0);
    ck_assert_uint_eq(out.len, 100000);
    hf_buf_free(&in);
    hf_buf_free(&out);
}
END_TEST

START_TEST(test_cursor_skips_blank_lines_and_counts_them)
{
    char text[] = "\n \t\n  a b \t\nc\n\n";
    struct hf_text_cursor c = {.rest = text}, none = {0};

    ck_assert_str_eq(hf_text_next_line(&c), "a b");
    ck_assert_uint_eq(c.number, 3);
    ck_assert_str_eq(hf_text_next_line(&c), "c");
    ck_assert_ptr_null(hf_text_next_line(&c));
    ck_assert_ptr_null(hf_text_next_line(&none));
}
END_TEST

START_TEST(test_read_takes_a_pipe_and_reports_causes)
{
    struct hf_buf out = {0};
    char why[128];
    int ends[2];

    ck_assert_int_eq(pipe(ends), 0);
    ck_assert_int_eq(write(ends[1], "a\rb", 3), 3);
    close(ends[1]);
    ck_assert_int_eq(hf_text_read_fd(ends[0], 3, &out, why, sizeof why), 0);
    close(ends[0]);
    ck_assert_int_eq(hf_text_read("/dev/zero", 100, &out, why, sizeof why), HF_E_LIMIT);
    ck_assert_int_eq(hf_text_read("/no/such/file", 100, &out, why, sizeof why), HF_E_NOENT);
    ck_assert_int_lt(hf_text_read("/", 100, &out, why, sizeof why), 0);
    ck_assert_str_eq(why, "it is a directory");
    ck_assert_str_eq((const char *)out.data, "a\nb\n");
    hf_buf_free(&out);
}
END_TEST

TCase *text_case(void)
{
    TCase *tc = tcase_create("text");

    tcase_add_loop_test(tc, test_decode, 0, sizeof samples / sizeof samples[0]);
    tcase_add_test(tc, test_crlf_across_the_buffer_is_one_line_end);
    tcase_add_test(tc, test_cursor_skips_blank_lines_and_counts_them);
    tcase_add_test(tc, test_read_takes_a_pipe_and_reports_causes);
    return tc;
}
