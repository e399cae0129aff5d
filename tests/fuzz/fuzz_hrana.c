/* fuzz_hrana.c: uses the input as HTTP requests and as a body. The scanner must agree with jansson, an accepted body
 * must become a valid pipeline, and its response must be valid JSON. */
#include "fuzz.h"

#include "base/assert.h"
#include "hrana/exchange.h"
#include "hrana/scan.h"
#include "http/http.h"

#include <jansson.h>
#include <math.h>

static json_t *load(struct hf_slice text)
{
    return json_loadb((const char *)text.ptr, text.len, JSON_ALLOW_NUL | JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL,
                      NULL);
}

static void check_lines(const struct hf_buf *out)
{
    for (struct hf_slice rest = hf_buf_slice(out); rest.len != 0;) {
        json_t *line = load(hf_http_cut(&rest, '\n'));

        HF_ASSERT(line != NULL);
        json_decref(line);
    }
}

/* The first pass must predict the length of the second. */
static void check_response(const struct hf_hrana_exchange *x, struct hf_results results, struct hf_slice failure,
                           uint64_t bytes_max)
{
    struct hf_hrana_printer printer;
    struct hf_buf out = {0};
    uint64_t measured;

    hf_hrana_printer_open(&printer, x, results, failure);
    printer.bytes_max = bytes_max;
    while (!hf_hrana_print(&printer, &out, 50))
        out.len = 0;
    measured = printer.bytes;
    hf_hrana_printer_rewind(&printer);
    for (out.len = 0; !hf_hrana_print(&printer, &out, 1);)
        ;
    HF_ASSERT(out.len == measured);
    check_lines(&out);
    hf_hrana_printer_close(&printer);
    hf_buf_free(&out);
}

/* Each step returns its arguments as a row, or fails with its text. */
static void echo(struct hf_pipeline pipeline, struct hf_buf *results)
{
    struct hf_sql_value value;
    struct hf_slice name;
    struct hf_step step;

    hf_results_begin(results);
    while (hf_step_next(&pipeline.steps, &step)) {
        size_t start;

        if (step.omits_rows) {
            hf_result_fail(results, step.sql, 0, step.sql);
            continue;
        }
        start = hf_result_begin(results);
        for (struct hf_reader args = hf_reader(step.args); hf_sql_arg_next(&args, &name, &value);)
            hf_result_column(results, start, name, name);
        for (struct hf_reader args = hf_reader(step.args); hf_sql_arg_next(&args, &name, &value);) {
            value.real = isinf(value.real) ? 0 : value.real; /* jansson cannot read an infinity */
            hf_sql_value_put(results, &value);
        }
        hf_result_end(results, start, step.args.len != 0, 0, 0, 0);
    }
}

static void read_as_body(struct hf_slice body, enum hf_hrana_form form)
{
    struct hf_hrana_exchange x = {.form = form};
    struct hf_buf bytes = {0};
    struct hf_pipeline pipeline;
    struct hf_results results;

    if (hf_hrana_read_request(&x, body)) {
        HF_ASSERT(hf_pipeline_parse(hf_buf_slice(&x.pipeline), &pipeline) == NULL && pipeline.count == x.step_count);
        echo(pipeline, &bytes);
        HF_ASSERT(hf_results_parse(hf_buf_slice(&bytes), &results) == NULL);
        check_response(&x, results, hf_slice(NULL, 0), HF_HRANA_RESPONSE_BYTES_MAX);
        check_response(&x, results, hf_slice(NULL, 0), body.len);
        check_response(&x, results, hf_slice_str("NOLEADER none"), HF_HRANA_RESPONSE_BYTES_MAX);
    }
    hf_hrana_exchange_free(&x);
    hf_buf_free(&bytes);
}

static void compare_with_jansson(struct hf_slice text)
{
    json_t *theirs = memchr(text.ptr, 0, text.len) == NULL ? load(text) : NULL;
    struct hf_buf scratch = {0};
    struct hf_slice value, string;
    size_t offset;

    if (theirs != NULL && text.len < HF_SCAN_DEPTH_MAX)
        HF_ASSERT(hf_scan_open(text, &value, &offset));
    if (json_is_string(theirs))
        HF_ASSERT(hf_scan_open(text, &value, &offset) && hf_scan_string(value, &scratch, &string) &&
                  hf_slice_eq(string, hf_slice(json_string_value(theirs), json_string_length(theirs))));
    json_decref(theirs);
    hf_buf_free(&scratch);
}

static void read_as_http(struct hf_slice input, bool is_tolerant)
{
    struct hf_http_request http = {.is_tolerant = is_tolerant};
    struct hf_buf path = {0};
    enum hf_http_progress progress;

    while ((progress = hf_http_parse(&http, &input)) == HF_HTTP_HEAD || progress == HF_HTTP_COMPLETE) {
        if (progress == HF_HTTP_HEAD)
            continue;
        path.len = 0;
        hf_http_unescape(&path, hf_buf_slice(&http.target));
        HF_ASSERT(path.len <= http.target.len);
        if (!is_tolerant)
            read_as_body(hf_buf_slice(&http.body), HF_HRANA_PIPELINE);
        hf_http_reset(&http);
    }
    HF_ASSERT(progress == HF_HTTP_MORE ? input.len == 0 : http.fault != NULL);
    hf_http_free(&http);
    hf_buf_free(&path);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_slice input = size != 0 ? hf_slice(data, size) : hf_slice("", 0);

    read_as_http(input, false);
    read_as_http(input, true);
    for (enum hf_hrana_form form = 0; form < HF_HRANA_FORMS; form++)
        read_as_body(input, form);
    compare_with_jansson(input);
    return 0;
}
