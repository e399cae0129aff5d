/* test_json.c: replies as JSON, whatever bytes are in them and however they are cut, and what the page sends. */
#include "suites.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/util.h"
#include "resp/resp.h"
#include "ui/json.h"
#include "ui/reply.h"

#include <stdio.h>
#include <string.h>

/* ---- replies ------------------------------------------------------------------------------------- */

struct example {
    const char *resp;
    size_t n;
    const char *json;
};
#define EXAMPLE(resp, json)                                                                                            \
    {                                                                                                                  \
        resp, sizeof(resp) - 1, json                                                                                   \
    }

static const struct example examples[] = {
    EXAMPLE("+OK\r\n", "\"OK\""),
    EXAMPLE("$5\r\nhello\r\n", "\"hello\""),
    EXAMPLE("$0\r\n\r\n", "\"\""),
    EXAMPLE("$8\r\n\"\\\x01\r\n</\x7f\r\n", "\"\\\"\\\\\\u0001\\u000d\\u000a</\\u007f\""),
    EXAMPLE("$3\r\na\0b\r\n", "\"a\\u0000b\""),
    EXAMPLE("$4\r\n\xf0\x9f\x98\x80\r\n", "\"\xf0\x9f\x98\x80\""),
    EXAMPLE("$1\r\n\xff\r\n", "{\"base64\":\"/w==\"}"),
    EXAMPLE("$2\r\n\xc0\x80\r\n", "{\"base64\":\"wIA=\"}"),             /* longer than needed */
    EXAMPLE("$3\r\n\xed\xa0\x80\r\n", "{\"base64\":\"7aCA\"}"),         /* a surrogate */
    EXAMPLE("$4\r\n\xf4\x90\x80\x80\r\n", "{\"base64\":\"9JCAgA==\"}"), /* beyond Unicode */
    EXAMPLE(":-17\r\n", "-17"),
    EXAMPLE(":9007199254740992\r\n", "9007199254740992"),
    EXAMPLE(":9007199254740993\r\n", "{\"integer\":\"9007199254740993\"}"),
    EXAMPLE("(123456789012345678901234567890\r\n", "{\"integer\":\"123456789012345678901234567890\"}"),
    EXAMPLE("_\r\n", "null"),
    EXAMPLE("$-1\r\n", "null"),
    EXAMPLE("*-1\r\n", "null"),
    EXAMPLE("#t\r\n", "true"),
    EXAMPLE("#f\r\n", "false"),
    EXAMPLE(",1.5\r\n", "{\"double\":\"1.5\"}"),
    EXAMPLE(",-inf\r\n", "{\"double\":\"-inf\"}"),
    EXAMPLE("-WRONGTYPE no \"x\" \xff\r\n", "{\"error\":\"WRONGTYPE no \\\"x\\\" \\ufffd\"}"),
    EXAMPLE("=8\r\ntxt:abcd\r\n", "\"abcd\""),
    EXAMPLE("*0\r\n", "[]"),
    EXAMPLE("%0\r\n", "{\"map\":[]}"),
    EXAMPLE("*3\r\n:1\r\n*2\r\n+a\r\n*0\r\n-ERR x\r\n", "[1,[\"a\",[]],{\"error\":\"ERR x\"}]"),
    EXAMPLE("~2\r\n+a\r\n+b\r\n", "[\"a\",\"b\"]"),
    EXAMPLE("%2\r\n+a\r\n:1\r\n$1\r\nb\r\n%1\r\n:1\r\n*1\r\n_\r\n",
            "{\"map\":[[\"a\",1],[\"b\",{\"map\":[[1,[null]]]}]]}"),
    /* An attribute before the reply and inside of it, and a message that nobody asked for. */
    EXAMPLE("|1\r\n+a\r\n*2\r\n:1\r\n:2\r\n:3\r\n", "3"),
    EXAMPLE("*2\r\n:1\r\n|1\r\n+a\r\n:9\r\n:2\r\n", "[1,2]"),
    EXAMPLE(">2\r\n+invalidate\r\n*1\r\n+k\r\n:7\r\n", "7"),
};

/* Takes a reply in pieces of so many bytes. */
static enum hf_ui_progress take(struct hf_ui_reply *r, struct hf_slice bytes, size_t piece, struct hf_buf *out)
{
    enum hf_ui_progress progress = HF_UI_MORE;

    while (progress == HF_UI_MORE && bytes.len != 0) {
        size_t n = bytes.len < piece ? bytes.len : piece, used;

        progress = hf_ui_reply_take(r, hf_slice(bytes.ptr, n), &used, out);
        ck_assert_uint_le(used, n);
        bytes = hf_slice(bytes.ptr + used, bytes.len - used);
    }
    ck_assert_uint_eq(bytes.len, 0);
    return progress;
}

START_TEST(test_replies_are_the_same_in_any_pieces)
{
    const struct example *e = &examples[_i];

    for (size_t piece = 1; piece <= e->n; piece++) {
        struct hf_ui_reply r = {0};
        struct hf_buf out = {0};

        hf_buf_printf(&out, "before"); /* of other replies */
        ck_assert_int_eq(take(&r, hf_slice(e->resp, e->n), piece, &out), HF_UI_DONE);
        hf_buf_put_u8(&out, 0);
        ck_assert_str_eq((char *)out.data + 6, e->json);
        ck_assert_int_eq(r.is_error, e->resp[0] == '-');
        hf_buf_free(&out);
        hf_ui_reply_free(&r);
    }
}
END_TEST

START_TEST(test_a_long_text_is_cut_between_characters)
{
    struct hf_buf resp = {0}, out = {0};
    struct hf_ui_reply r = {0};
    size_t n = HF_UI_TEXT_BYTES_MAX + 100;

    hf_buf_printf(&resp, "$%zu\r\nx", n);
    for (size_t i = 1; i < n; i += 3)
        hf_buf_put(&resp, "\xe2\x82\xac", 3); /* the limit is inside of one */
    resp.len = resp.len - (resp.len - (size_t)snprintf(NULL, 0, "$%zu\r\n", n) - n);
    hf_buf_printf(&resp, "\r\n");
    ck_assert_int_eq(take(&r, hf_buf_slice(&resp), 1000, &out), HF_UI_DONE);
    ck_assert_uint_le(out.len, HF_UI_TEXT_BYTES_MAX + 64);
    ck_assert_uint_ge(out.len, HF_UI_TEXT_BYTES_MAX);
    ck_assert_uint_eq(hf_json_text_len(hf_buf_slice(&out)), out.len);
    hf_buf_put_u8(&out, 0);
    ck_assert_ptr_nonnull(strstr((char *)out.data, "\",\"bytes\":262244}"));
    ck_assert_int_eq(strncmp((char *)out.data, "{\"cut\":\"x\xe2\x82\xac", 11), 0);
    hf_buf_free(&resp);
    hf_buf_free(&out);
    hf_ui_reply_free(&r);
}
END_TEST

START_TEST(test_a_reply_that_is_too_long_becomes_an_error_and_the_next_is_right)
{
    static const char text[] = "$50\r\n01234567890123456789012345678901234567890123456789\r\n";
    uint32_t n = HF_UI_REPLY_BYTES_MAX / 50;
    struct hf_ui_reply r = {0};
    struct hf_buf out = {0};
    char head[32];

    snprintf(head, sizeof head, "*%u\r\n", n);
    ck_assert_int_eq(take(&r, hf_slice_str(head), 100, &out), HF_UI_MORE);
    for (uint32_t i = 0; i < n; i++)
        ck_assert_int_eq(take(&r, hf_slice_str(text), 100, &out), i + 1 < n ? HF_UI_MORE : HF_UI_DONE);
    ck_assert_uint_le(out.len, 200);
    ck_assert_int_eq(strncmp((char *)out.data, "{\"error\":\"ERR the reply is too long", 35), 0);
    out.len = 0;
    ck_assert_int_eq(take(&r, hf_slice_str(":1\r\n"), 100, &out), HF_UI_DONE);
    ck_assert_uint_eq(out.len, 1);
    hf_buf_free(&out);
    hf_ui_reply_free(&r);
}
END_TEST

START_TEST(test_what_is_no_resp_is_broken)
{
    static const char *const wrong[] = {"x\r\n", "$x\r\n", "*-2\r\n", "\n", "$99999999999\r\n", "%1x\r\n"};

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct hf_ui_reply r = {0};
        struct hf_buf out = {0};

        ck_assert_int_eq(take(&r, hf_slice_str(wrong[i]), 100, &out), HF_UI_BROKEN);
        hf_buf_free(&out);
        hf_ui_reply_free(&r);
    }
}
END_TEST

START_TEST(test_nesting_has_a_limit)
{
    struct hf_ui_reply r = {0};
    struct hf_buf out = {0};

    for (unsigned i = 0; i < HF_UI_DEPTH_MAX; i++)
        ck_assert_int_eq(take(&r, hf_slice_str("*1\r\n"), 100, &out), HF_UI_MORE);
    ck_assert_int_eq(take(&r, hf_slice_str("*1\r\n"), 100, &out), HF_UI_BROKEN);
    hf_buf_free(&out);
    hf_ui_reply_free(&r);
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

    ck_assert_ptr_null(hf_json_read_commands(hf_slice_str(body), 4, show_words, &out));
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
        "{\"commands\":[[\"PING\"],[{\"base64\":\"AAAA\",\"x\":1}]]}",
        "{\"commands\":[[\"PING\"]],\"commands\":[[\"PING\"]]}",
        "{\"commands\":[[\"PING\"],[\"\\ud800\"]]}",
        "{\"commands\":[[\"PING\"],[\"PING\"],[\"PING\"]]}", /* one too many */
        "{\"commands\":[[\"PING\"]]} x",
    };
    struct hf_buf out = {0};

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        ck_assert_msg(hf_json_read_commands(hf_slice_str(wrong[i]), 2, show_words, &out) != NULL, "%s", wrong[i]);
    ck_assert_uint_eq(out.len, 0);
}
END_TEST

/* The library has a limit of its own, far below what a stack can take. */
START_TEST(test_deep_nesting_is_refused)
{
    struct hf_buf body = {0}, out = {0};

    for (int i = 0; i < 100000; i++)
        hf_buf_printf(&body, "[");
    ck_assert_ptr_nonnull(hf_json_read_commands(hf_buf_slice(&body), 2, show_words, &out));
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

    tcase_add_loop_test(tc, test_replies_are_the_same_in_any_pieces, 0, sizeof examples / sizeof examples[0]);
    tcase_add_test(tc, test_a_long_text_is_cut_between_characters);
    tcase_add_test(tc, test_a_reply_that_is_too_long_becomes_an_error_and_the_next_is_right);
    tcase_add_test(tc, test_what_is_no_resp_is_broken);
    tcase_add_test(tc, test_nesting_has_a_limit);
    tcase_add_test(tc, test_commands_have_any_bytes);
    tcase_add_test(tc, test_wrong_commands_are_refused_whole);
    tcase_add_test(tc, test_deep_nesting_is_refused);
    tcase_add_test(tc, test_a_login);
    suite_add_tcase(s, tc);
}
