/* test_json.c: replies as JSON, whatever bytes they contain, and the requests of the page. */
#include "suites.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "base/util.h"
#include "ui/json.h"
#include "ui/reply.h"
#include "value/value.h"

#include <stdio.h>
#include <string.h>

/* ---- replies ------------------------------------------------------------------------------------- */

/* Builds a flat value from words that are separated by |. The first character of each is its type, mostly as in RESP3.
 */
static void build(struct hf_reply *r, struct hf_slice words)
{
    static const char types[] = "+-$:_N*%~>,#=(aPTR"; /* in the order of enum hf_reply_tag */

    while (words.len != 0) {
        const uint8_t *bar = memchr(words.ptr, '|', words.len);
        size_t n = bar != NULL ? (size_t)(bar - words.ptr) : words.len;
        struct hf_slice text = hf_slice(words.ptr + 1, n - 1);
        char type = (char)words.ptr[0];
        int64_t number = 0;

        (void)hf_parse_int64(text, &number);
        hf_buf_put_u8(&r->buf, (uint8_t)(HF_REPLY_STATUS + (strchr(types, type) - types)));
        if (strchr("+-$,=(", type) != NULL)
            hf_buf_put_slice(&r->buf, text);
        else if (type == ':')
            hf_buf_put_u64(&r->buf, (uint64_t)number);
        else if (type == '#')
            hf_buf_put_u8(&r->buf, (uint8_t)number);
        else if (text.len != 0)
            hf_buf_put_u32(&r->buf, (uint32_t)number);
        n += bar != NULL;
        words = hf_slice(words.ptr + n, words.len - n);
    }
}

struct example {
    const char *words;
    size_t n;
    const char *json;
};
#define EXAMPLE(words, json) {words, sizeof(words) - 1, json}

static const struct example examples[] = {
    EXAMPLE("+OK", "\"OK\""),
    EXAMPLE("$hello", "\"hello\""),
    EXAMPLE("$", "\"\""),
    EXAMPLE("$\"\\\x01\r\n</\x7f", "\"\\\"\\\\\\u0001\\u000d\\u000a</\\u007f\""),
    EXAMPLE("$a\0b", "\"a\\u0000b\""),
    EXAMPLE("$\xf0\x9f\x98\x80", "\"\xf0\x9f\x98\x80\""),
    EXAMPLE("$\xff", "{\"base64\":\"/w==\"}"),
    EXAMPLE("$\xc0\x80", "{\"base64\":\"wIA=\"}"),             /* longer than needed */
    EXAMPLE("$\xed\xa0\x80", "{\"base64\":\"7aCA\"}"),         /* a surrogate */
    EXAMPLE("$\xf4\x90\x80\x80", "{\"base64\":\"9JCAgA==\"}"), /* beyond Unicode */
    EXAMPLE(":-17", "-17"),
    EXAMPLE(":9007199254740992", "9007199254740992"),
    EXAMPLE(":9007199254740993", "{\"integer\":\"9007199254740993\"}"),
    EXAMPLE("(123456789012345678901234567890", "{\"integer\":\"123456789012345678901234567890\"}"),
    EXAMPLE("(12", "12"),
    EXAMPLE("_", "null"),
    EXAMPLE("N", "null"),
    EXAMPLE("#1", "true"),
    EXAMPLE("#0", "false"),
    EXAMPLE(",1.5", "{\"double\":\"1.5\"}"),
    EXAMPLE(",-inf", "{\"double\":\"-inf\"}"),
    EXAMPLE("-WRONGTYPE no \"x\" \xff", "{\"error\":\"WRONGTYPE no \\\"x\\\" \\ufffd\"}"),
    EXAMPLE("=abcd", "\"abcd\""),
    EXAMPLE("*0", "[]"),
    EXAMPLE("%0", "{\"map\":[]}"),
    EXAMPLE("*3|:1|*2|+a|*0|-ERR x", "[1,[\"a\",[]],{\"error\":\"ERR x\"}]"),
    EXAMPLE("~2|+a|+b", "[\"a\",\"b\"]"),
    EXAMPLE("%2|+a|:1|$b|%1|:1|*1|_", "{\"map\":[[\"a\",1],[\"b\",{\"map\":[[1,[null]]]}]]}"),
    EXAMPLE("P2|$a|,1|$b|,2", "[[\"a\",{\"double\":\"1\"}],[\"b\",{\"double\":\"2\"}]]"),
    EXAMPLE("T2|R|$s|*1|:1|R|$t|*0", "{\"map\":[[\"s\",[1]],[\"t\",[]]]}"),
    /* An attribute before the reply and inside it. */
    EXAMPLE("a1|+a|*2|:1|:2|:3", "3"),
    EXAMPLE("*2|:1|a1|+a|:9|:2", "[1,2]"),
};

START_TEST(test_replies_of_every_type)
{
    const struct example *e = &examples[_i];
    struct hf_reply r = {0};
    struct hf_buf out = {0};

    build(&r, hf_slice(e->words, e->n));
    ck_assert(hf_reply_is_valid(hf_buf_slice(&r.buf)));
    hf_buf_printf(&out, "before"); /* of other replies */
    ck_assert(hf_ui_put_reply(&out, hf_buf_slice(&r.buf)));
    hf_buf_put_u8(&out, 0);
    ck_assert_str_eq((char *)out.data + 6, e->json);
    hf_buf_free(&out);
    hf_reply_free(&r);
}
END_TEST

START_TEST(test_a_long_text_is_cut_between_characters)
{
    struct hf_buf text = {0}, out = {0};
    struct hf_reply r = {0};

    hf_buf_printf(&text, "xy");
    while (text.len < HF_UI_TEXT_BYTES_MAX + 100)
        hf_buf_put(&text, "\xe2\x82\xac", 3); /* the limit is inside of one */
    hf_reply_bulk(&r, hf_buf_slice(&text));
    ck_assert(hf_ui_put_reply(&out, hf_buf_slice(&r.buf)));
    ck_assert_uint_le(out.len, HF_UI_TEXT_BYTES_MAX + 64);
    ck_assert_uint_ge(out.len, HF_UI_TEXT_BYTES_MAX);
    ck_assert_uint_eq(hf_utf8_valid_len(hf_buf_slice(&out)), out.len);
    hf_buf_put_u8(&out, 0);
    ck_assert_ptr_nonnull(strstr((char *)out.data, "\",\"bytes\":262244}"));
    ck_assert_int_eq(strncmp((char *)out.data, "{\"cut\":\"xy\xe2\x82\xac", 13), 0);
    hf_buf_free(&text);
    hf_buf_free(&out);
    hf_reply_free(&r);
}
END_TEST

/* Whether an array of n texts of 50 bytes is written. If not, nothing is. */
static bool put_texts(struct hf_buf *out, uint32_t n)
{
    struct hf_reply r = {0};
    size_t before = out->len;
    bool is_written;

    hf_reply_array(&r, n);
    for (uint32_t i = 0; i < n; i++)
        hf_reply_bulk_str(&r, "01234567890123456789012345678901234567890123456789");
    is_written = hf_ui_put_reply(out, hf_buf_slice(&r.buf));
    ck_assert_uint_eq(out->len - before, is_written ? 53 * (size_t)n + 1 : 0);
    hf_reply_free(&r);
    return is_written;
}

START_TEST(test_a_reply_that_is_too_long_is_refused_and_the_next_is_right)
{
    struct hf_buf out = {0};

    ck_assert(!put_texts(&out, HF_UI_REPLY_BYTES_MAX / 50));
    ck_assert(put_texts(&out, HF_UI_REPLY_BYTES_MAX / 60) && put_texts(&out, HF_UI_REPLY_BYTES_MAX / 60));
    ck_assert(!put_texts(&out, HF_UI_REPLY_BYTES_MAX / 60)); /* all together */
    ck_assert(put_texts(&out, 1));
    hf_buf_free(&out);
}
END_TEST

START_TEST(test_nesting_has_a_limit)
{
    struct hf_reply r = {0};
    struct hf_buf out = {0};

    for (unsigned i = 0; i < HF_UI_DEPTH_MAX + (unsigned)_i; i++)
        hf_reply_array(&r, 1);
    hf_reply_null(&r);
    ck_assert(hf_ui_put_reply(&out, hf_buf_slice(&r.buf)) == (_i == 0));
    hf_buf_free(&out);
    hf_reply_free(&r);
}
END_TEST

/* ---- requests ------------------------------------------------------------------------------------ */

/* Words with <> around each, commands with ; behind. */
static void show_words(void *data, const struct hf_args *words)
{
    for (uint32_t i = 0; i < words->n; i++) {
        hf_buf_printf(data, "<");
        hf_buf_put(data, words->at[i].ptr, words->at[i].len);
        hf_buf_printf(data, ">");
    }
    hf_buf_printf(data, ";");
}

START_TEST(test_commands_have_any_bytes)
{
    static const char body[] = "{\"commands\":[[\"SET\",\"k\\u0000\\u00e4\",{\"base64\":\"/wA=\"}],[\"PING\"],"
                               "[\"ECHO\",\"\"],[\"ECHO\",{\"base64\":\"\"}]]}";
    static const char wanted[] = "<SET><k\0\xc3\xa4><\xff\0>;<PING>;<ECHO><>;<ECHO><>;";
    struct hf_buf out = {0};

    ck_assert_ptr_null(hf_json_read_commands(hf_slice_str(body), 4, &(struct hf_json_tenant){0}, show_words, &out));
    ck_assert_uint_eq(out.len, sizeof wanted - 1);
    ck_assert_mem_eq(out.data, wanted, out.len);
    hf_buf_free(&out);
}
END_TEST

START_TEST(test_wrong_commands_are_refused_whole)
{
    static const char *const wrong[] = {
        "",
        "[]",
        "{}",
        "{\"commands\":1}",
        "{\"commands\":[[\"PING\"],[]]}",
        "{\"commands\":[[\"PING\"],[1]]}",
        "{\"commands\":[[\"PING\"],[{\"base64\":\"a\"}]]}",
        "{\"commands\":[[\"PING\"],[{\"base64\":\"=AAA\"}]]}",
        "{\"commands\":[[\"PING\"],[{\"base64\":\"AA=A\"}]]}",
        "{\"commands\":[[\"PING\"],[{\"base64\":\"A===\"}]]}",
        "{\"commands\":[[\"PING\"],[{\"base64\":\"AAAA    \"}]]}",
        "{\"commands\":[[\"PING\"],[{\"base64\":\"AAA\\u0000\"}]]}",
        "{\"commands\":[[\"PING\"],[{\"base64\":\"AAAA\",\"x\":1}]]}",
        "{\"commands\":[[\"PING\"]],\"commands\":[[\"PING\"]]}",
        "{\"commands\":[[\"PING\"],[\"\\ud800\"]]}",
        "{\"commands\":[[\"PING\"],[\"PING\"],[\"PING\"]]}", /* one too many */
        "{\"commands\":[[\"PING\"]]} x",
    };
    struct hf_buf out = {0};

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        ck_assert_msg(hf_json_read_commands(hf_slice_str(wrong[i]), 2, &(struct hf_json_tenant){0}, show_words, &out) !=
                          NULL,
                      "%s", wrong[i]);
    ck_assert_uint_eq(out.len, 0);
}
END_TEST

/* The library has a limit of its own, far below what a stack can take. */
START_TEST(test_deep_nesting_is_refused)
{
    struct hf_buf body = {0}, out = {0};

    for (int i = 0; i < 100000; i++)
        hf_buf_printf(&body, "[");
    ck_assert_ptr_nonnull(hf_json_read_commands(hf_buf_slice(&body), 2, &(struct hf_json_tenant){0}, show_words, &out));
    hf_buf_free(&body);
}
END_TEST

START_TEST(test_a_login)
{
    struct hf_json_login who;

    ck_assert_ptr_null(hf_json_read_login(hf_slice_str("{\"user\":\"ada\",\"password\":\"\"}"), &who));
    ck_assert_str_eq(who.user, "ada");
    ck_assert(who.has_password);
    hf_json_free_login(&who);
    ck_assert_ptr_null(hf_json_read_login(hf_slice_str("{}"), &who));
    ck_assert(!who.has_password && who.user_len == 0);
    hf_json_free_login(&who);
    ck_assert_ptr_nonnull(hf_json_read_login(hf_slice_str("{\"user\":7}"), &who));
    hf_json_free_login(&who);
    ck_assert_ptr_nonnull(hf_json_read_login(hf_slice_str("user=ada"), &who));
    hf_json_free_login(&who);
}
END_TEST

void add_json_tests(Suite *s)
{
    TCase *tc = tcase_create("json");

    tcase_add_loop_test(tc, test_replies_of_every_type, 0, sizeof examples / sizeof examples[0]);
    tcase_add_test(tc, test_a_long_text_is_cut_between_characters);
    tcase_add_test(tc, test_a_reply_that_is_too_long_is_refused_and_the_next_is_right);
    tcase_add_loop_test(tc, test_nesting_has_a_limit, 0, 2);
    tcase_add_test(tc, test_commands_have_any_bytes);
    tcase_add_test(tc, test_wrong_commands_are_refused_whole);
    tcase_add_test(tc, test_deep_nesting_is_refused);
    tcase_add_test(tc, test_a_login);
    suite_add_tcase(s, tc);
}
