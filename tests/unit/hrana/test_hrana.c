/* test_hrana.c: the parsers of HTTP and JSON, batons, and the conversion of requests. */
#include "base/base64.h"
#include "base/json.h"
#include "hrana/call.h"
#include "hrana/exchange.h"
#include "hrana/scan.h"
#include "http/http.h"

#include <check.h>
#include <stdio.h>

#define COUNT(array) (sizeof(array) / sizeof(array)[0])
#define POST         "POST /v2/pipeline HTTP/1.1\r\n"

static struct hf_http_request http;
static struct hf_hrana_exchange x;
static struct hf_buf text, scratch;

static void tear_down(void)
{
    hf_http_free(&http);
    hf_hrana_exchange_reset(&x);
    hf_hrana_exchange_free(&x);
    hf_buf_free(&text);
    hf_buf_free(&scratch);
}

/* Parses one request that arrives in pieces of this size, and leaves the rest in *input. */
static enum hf_http_progress feed(struct hf_slice *input, size_t size)
{
    enum hf_http_progress progress;

    hf_http_reset(&http);
    do {
        struct hf_slice piece = hf_slice(input->ptr, input->len < size ? input->len : size);
        size_t given = piece.len;

        progress = hf_http_parse(&http, &piece);
        *input = hf_slice(input->ptr + given - piece.len, input->len - given + piece.len);
    } while (progress == HF_HTTP_HEAD || (progress == HF_HTTP_MORE && input->len != 0));
    return progress;
}

/* Single quotes stand for double ones. */
static bool convert(const char *json)
{
    text.len = 0;
    for (; *json != 0; json++)
        hf_buf_put_u8(&text, (uint8_t)(*json == '\'' ? '"' : *json));
    hf_hrana_exchange_reset(&x);
    return hf_hrana_read_request(&x, hf_buf_slice(&text));
}

START_TEST(requests_may_arrive_in_any_pieces)
{
    for (size_t size = 1; size < 200; size++) {
        struct hf_slice input = hf_slice_str(POST "HOST:  h \r\nContent-Length: 3\r\n\r\nabc\r\n" POST
                                                  "Transfer-Encoding: Chunked\nConnection: te, Close\n\n"
                                                  "2;x=y\r\nab\r\nA\r\n0123456789\r\n0\r\nTrailer: 1\r\n\r\n");

        ck_assert_int_eq(feed(&input, size), HF_HTTP_COMPLETE);
        ck_assert(http.keeps_alive && hf_slice_is(hf_buf_slice(&http.fields[HF_HTTP_HOST]), "h"));
        ck_assert(hf_slice_is(hf_buf_slice(&http.body), "abc"));
        ck_assert_int_eq(feed(&input, size), HF_HTTP_COMPLETE);
        ck_assert(!http.keeps_alive && input.len == 0 && hf_slice_is(hf_buf_slice(&http.body), "ab0123456789"));
    }
}
END_TEST

START_TEST(ambiguous_and_oversized_requests_are_refused)
{
    static const struct {
        const char *request;
        unsigned status;
    } cases[] = {{POST "Content-Length: 1\r\nContent-Length: 2\r\n", 400},
                 {POST "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n", 400},
                 {POST "Content-Length : 1\r\n", 400},
                 {POST "Content-Length: -1\r\n", 400},
                 {POST "A: b\r\n folded: c\r\n", 400},
                 {POST "A: b\rContent-Length: 1\r\n", 400},
                 {POST "Origin: a\r\nOrigin: b\r\n", 400},
                 {POST "Content-Length: 18446744073709551617\r\n", 413},
                 {POST "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n10000000\r\n", 413},
                 {POST "Transfer-Encoding: chunked\r\n\r\n1\r\nab\r\n", 400},
                 {POST "Transfer-Encoding: gzip\r\n", 501},
                 {POST "Content-Encoding: gzip\r\n", 415},
                 {"*1\r\n$4\r\nPING\r\n", 400},
                 {"\x16\x03\x01", 400}};
    struct hf_slice input;

    for (size_t i = 0; i < COUNT(cases); i++) {
        input = hf_slice_str(cases[i].request);
        ck_assert_msg(feed(&input, 7) == HF_HTTP_INVALID && http.status == cases[i].status, "%s", cases[i].request);
    }
    hf_buf_printf(&text, POST "A: %*s", (int)HF_HTTP_HEAD_BYTES_MAX, "");
    input = hf_buf_slice(&text);
    ck_assert(feed(&input, 1000) == HF_HTTP_INVALID && http.status == 431);
}
END_TEST

START_TEST(invalid_json_is_refused)
{
    static const char *const cases[] = {"",    "{",     "[1,]", "{\"a\"}", "{\"a\":1,}", "01",        "1.",  "1e",  "-",
                                        "nul", "[1] 2", "\"a",  "\"\\x\"", "\"\n\"",     "\"\\u12\"", "[1}", "\"\\"};
    struct hf_slice value;
    size_t offset;

    for (size_t i = 0; i < COUNT(cases); i++)
        ck_assert_msg(!hf_scan_open(hf_slice_str(cases[i]), &value, &offset), "%s", cases[i]);
    for (int i = 0; i < 100000; i++)
        hf_buf_put_u8(&text, '[');
    ck_assert(!hf_scan_open(hf_buf_slice(&text), &value, &offset) && offset == HF_SCAN_DEPTH_MAX);
}
END_TEST

START_TEST(escapes_are_decoded)
{
    static const char expected[] = "a\0\xc3\xa9\xe2\x82\xac\xf0\x9f\x98\x80\xef\xbf\xbd\n\"/\\";
    struct hf_slice value, string;
    size_t offset;

    ck_assert(hf_scan_open(hf_slice_str("\xef\xbb\xbf \"a\\u0000\\u00e9\\u20AC\\ud83d\\ude00\\ud83d\\n\\\"\\/\\\\\" "),
                           &value, &offset));
    ck_assert(hf_scan_string(value, &scratch, &string) && hf_slice_eq(string, hf_slice(expected, sizeof expected - 1)));
}
END_TEST

START_TEST(conditions_refer_to_the_steps_of_their_own_batch)
{
    struct hf_pipeline pipeline;
    struct hf_step step;

    ck_assert(convert("{'requests':[{'stmt':{'sql':'A','x':[{']':'}'}]},'type':'execute'},{'type':'batch','batch':{"
                      "'steps':[{'stmt':{'sql':'B'},'condition':null},{'stmt':{'sql':'C','want_rows':false},"
                      "'condition':{'type':'and','conds':[{'type':'error','step':0}]}}]}},{'type':'close'}]}"));
    ck_assert_ptr_null(hf_pipeline_parse(hf_buf_slice(&x.pipeline), &pipeline));
    ck_assert(pipeline.count == 3 && pipeline.flags == HF_PIPELINE_CLOSE);
    while (hf_step_next(&pipeline.steps, &step))
        ck_assert(step.omits_rows == hf_slice_is(step.sql, "C"));
    ck_assert(hf_condition_holds(step.condition, (uint8_t[]){HF_STEP_OK, HF_STEP_FAILED}, true));
    ck_assert(!hf_condition_holds(step.condition, (uint8_t[]){HF_STEP_FAILED, HF_STEP_OK}, true));
    ck_assert(!convert("{'requests':[{'type':'get_autocommit'},{'type':'batch','batch':{'steps':[{'stmt':{'sql':'B'},"
                       "'condition':{'type':'ok','step':0}}]}}]}"));
}
END_TEST

START_TEST(protocol_errors_name_their_cause)
{
    static const char *const cases[][2] = {
        {"[]", "object"},
        {"{'requests':[}", "offset 13"},
        {"{}", "`requests`"},
        {"{'baton':'AAAAAAAA','requests':[]}", "baton"},
        {"{'requests':[{'type':'open'}]}", "`type`"},
        {"{'requests':[{'type':'close'},{'type':'close'}]}", "last"},
        {"{'requests':[{'type':'sequence','sql':'A','sql_id':1}]}", "either"},
        {"{'requests':[{'type':'sequence','sql_id':1}]}", "stored"},
        {"{'requests':[{'type':'store_sql','sql_id':1,'sql':''},{'type':'store_sql','sql_id':1,'sql':''}]}", "already"},
        {"{'requests':[{'type':'execute','stmt':{'sql':'A','args':[1]}}]}", "a value"},
        {"{'requests':[{'type':'execute','stmt':{'sql':'A','args':[{'type':'blob','base64':'A'}]}}]}", "base64"},
        {"{'requests':[{'type':'execute','stmt':{'sql':'A','args':[{'type':'integer','value':'9223372036854775808'}]}}]"
         "}",
         "64-bit"}};

    for (size_t i = 0; i < COUNT(cases); i++)
        ck_assert_msg(!convert(cases[i][0]) && strstr(x.fault, cases[i][1]), "%s: %s", cases[i][0], x.fault);
}
END_TEST

START_TEST(a_baton_keeps_stored_texts_and_detects_damage)
{
    struct hf_slice sql;

    for (uint32_t id = 0; id <= HF_HRANA_TEXTS_MAX; id++)
        ck_assert(hf_hrana_text_store(&x.baton, id, hf_slice_str(id == 2 ? "two" : "")) == (id < HF_HRANA_TEXTS_MAX));
    hf_hrana_text_delete(&x.baton, 1);
    x.baton.stream.last_rowid = 7;
    hf_hrana_baton_put(&text, &x.baton, hf_slice_str("a"));
    hf_hrana_exchange_reset(&x);
    ck_assert(!hf_hrana_baton_read(&x.baton, hf_buf_slice(&text), hf_slice_str("")));
    ck_assert(!hf_hrana_baton_read(&x.baton, hf_buf_slice(&text), hf_slice_str("A")));
    ck_assert(hf_hrana_baton_read(&x.baton, hf_buf_slice(&text), hf_slice_str("a")) && x.baton.stream.last_rowid == 7);
    ck_assert(!hf_hrana_text_find(&x.baton, 1, &sql) && hf_hrana_text_find(&x.baton, 2, &sql));
    ck_assert(hf_slice_is(sql, "two"));
    hf_hrana_exchange_reset(&x);
    text.data[20] = text.data[20] == 'A' ? 'B' : 'A';
    ck_assert(!hf_hrana_baton_read(&x.baton, hf_buf_slice(&text), hf_slice_str("a")));
}
END_TEST

/* Prints the response to x in two passes, in the smallest parts. Single quotes replace double ones. */
static const char *print_in_parts(uint64_t bytes_max)
{
    struct hf_hrana_printer printer;
    struct hf_results results;
    uint64_t measured;

    ck_assert_ptr_null(hf_results_parse(hf_buf_slice(&scratch), &results));
    hf_hrana_printer_open(&printer, &x, results, hf_slice(NULL, 0));
    printer.bytes_max = bytes_max;
    for (text.len = 0; !hf_hrana_print(&printer, &text, 1); text.len = 0)
        ck_assert_uint_lt(text.len, 100000);
    measured = printer.bytes;
    hf_hrana_printer_rewind(&printer);
    for (text.len = 0; !hf_hrana_print(&printer, &text, 1);)
        ;
    ck_assert_uint_eq(text.len, measured);
    hf_hrana_printer_close(&printer);
    for (size_t i = 0; i < text.len; i++)
        text.data[i] = text.data[i] == '"' ? '\'' : text.data[i];
    hf_buf_put_u8(&text, 0);
    return (const char *)text.data;
}

static void add_result(struct hf_sql_value value, uint64_t row_count, unsigned flags)
{
    size_t start = hf_result_begin(&scratch);

    hf_result_column(&scratch, start, hf_slice_str("c"), hf_slice_str(""));
    for (uint64_t i = 0; i < row_count; i++)
        hf_sql_value_put(&scratch, &value);
    hf_result_end(&scratch, start, row_count, 0, 0, flags);
}

START_TEST(long_strings_are_printed_in_pieces)
{
    struct hf_buf value = {0}, expected = {0};

    for (int shift = 0; shift < 9; shift++) {
        value.len = expected.len = scratch.len = 0;
        hf_buf_put(&value, "xxxxxxxx", (size_t)shift);
        for (int i = 0; i < 30000; i++)
            hf_buf_printf(&value, "%s", i % 2 == 0 ? "\xf0\x9f\x98\x80\x80" : "\xc3\xa9");
        ck_assert(convert("{'requests':[{'type':'execute','stmt':{'sql':''}},{'type':'execute','stmt':{'sql':''}}]}"));
        hf_results_begin(&scratch);
        add_result((struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = hf_buf_slice(&value)}, 1, 0);
        add_result((struct hf_sql_value){.type = HF_SQL_BLOB, .bytes = hf_buf_slice(&value)}, 1, 0);
        (void)print_in_parts(UINT64_MAX);
        hf_json_string(&expected, hf_buf_slice(&value), HF_JSON_SERVER);
        ck_assert_ptr_nonnull(memmem(text.data, text.len, expected.data + 1, expected.len - 2));
        expected.len = 0;
        hf_base64_encode(&expected, hf_buf_slice(&value), false);
        ck_assert_ptr_nonnull(memmem(text.data, text.len, expected.data, expected.len));
    }
    hf_buf_free(&value);
    hf_buf_free(&expected);
}
END_TEST

START_TEST(statements_beyond_the_limit_of_a_response_become_errors)
{
    const struct hf_sql_value null = {.type = HF_SQL_NULL};

    ck_assert(
        convert("{'requests':[{'type':'execute','stmt':{'sql':''}},"
                "{'type':'batch','batch':{'steps':[{'stmt':{'sql':''}},{'stmt':{'sql':''}}]}},{'type':'close'}]}"));
    hf_results_begin(&scratch);
    add_result(null, 100, HF_RESULT_READONLY);
    add_result(null, 100, 0);
    add_result(null, 1, HF_RESULT_READONLY);
    ck_assert_str_eq(print_in_parts(1000),
                     "{'baton':null,'base_url':null,'results':[{'type':'error','error':{'message':'the response would "
                     "exceed 500 MiB of "
                     "JSON','code':'RESPONSE_TOO_LARGE','extended_code':'RESPONSE_TOO_LARGE','error':'RESPONSE_TOO_"
                     "LARGE: the response would exceed 500 MiB of JSON'}},{'type':'ok','response':{'type':'batch',"
                     "'result':{'step_results':[null,{'cols':[{'name':'c','decltype':null}],'rows':[[{'type':'null'}]],"
                     "'affected_row_count':0,'last_insert_rowid':null}],'step_errors':[{'message':'the statement was "
                     "executed, but its rows would exceed 500 MiB of "
                     "JSON','code':'UNKNOWN','extended_code':'UNKNOWN','error':'UNKNOWN: the statement was executed, "
                     "but its rows would exceed 500 MiB of JSON'},null]}}},"
                     "{'type':'ok','response':{'type':'close'}}]}");
}
END_TEST

/* The tests of tenants try each route of that file. */
START_TEST(the_golden_file_lists_all_routes)
{
    FILE *file = fopen(HF_GOLDEN_DIR "/routes.txt", "r");
    char golden[1024] = "";

    ck_assert_ptr_nonnull(file);
    ck_assert_uint_gt(fread(golden, 1, sizeof golden - 1, file), 0);
    fclose(file);
    hf_hrana_list_routes(&text);
    hf_buf_put_u8(&text, 0);
    ck_assert_str_eq((const char *)text.data, golden);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("hrana");
    TCase *c = tcase_create("hrana");
    SRunner *runner = srunner_create(suite);
    int failed;

    tcase_add_checked_fixture(c, NULL, tear_down);
    tcase_add_test(c, requests_may_arrive_in_any_pieces);
    tcase_add_test(c, ambiguous_and_oversized_requests_are_refused);
    tcase_add_test(c, invalid_json_is_refused);
    tcase_add_test(c, escapes_are_decoded);
    tcase_add_test(c, conditions_refer_to_the_steps_of_their_own_batch);
    tcase_add_test(c, protocol_errors_name_their_cause);
    tcase_add_test(c, a_baton_keeps_stored_texts_and_detects_damage);
    tcase_add_test(c, long_strings_are_printed_in_pieces);
    tcase_add_test(c, statements_beyond_the_limit_of_a_response_become_errors);
    tcase_add_test(c, the_golden_file_lists_all_routes);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
