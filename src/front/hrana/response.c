/* response.c: converts the results of a pipeline to JSON. */
#include "hrana/exchange.h"

#include "base/json.h"
#include "base/util.h"
#include "hrana/http.h"
#include "hrana/scan.h"

#include <math.h>

static void put(struct hf_buf *out, const char *text)
{
    hf_buf_put(out, text, strlen(text));
}

static void put_integer(struct hf_buf *out, int64_t number)
{
    char *digits = (char *)hf_buf_reserve(out, 21);

    out->len += hf_format_int64(digits, number);
}

static void put_string_or_null(struct hf_buf *out, struct hf_slice text)
{
    if (text.len != 0)
        hf_json_string(out, text, HF_JSON_SERVER);
    else
        put(out, "null");
}

static const char *boolean(unsigned flag)
{
    return flag != 0 ? "true" : "false";
}

void hf_hrana_put_error(struct hf_buf *out, struct hf_slice code, struct hf_slice message)
{
    put(out, "{\"message\":");
    hf_json_string(out, message, HF_JSON_SERVER);
    put(out, ",\"code\":");
    hf_json_string(out, code, HF_JSON_SERVER);
    put(out, "}");
}

/* ---- the parts of a result --------------------------------------------------------------------------- */

static void put_value(struct hf_buf *out, struct hf_sql_value value)
{
    switch (value.type == HF_SQL_FLOAT && isnan(value.real) ? HF_SQL_NULL : value.type) {
    case HF_SQL_INTEGER:
        put(out, "{\"type\":\"integer\",\"value\":\"");
        put_integer(out, value.integer);
        put(out, "\"}");
        break;
    case HF_SQL_FLOAT:
        /* JSON has no infinity. SQLite's own JSON functions also write a number that overflows. */
        if (isinf(value.real))
            hf_buf_printf(out, "{\"type\":\"float\",\"value\":%s9e999}", value.real < 0 ? "-" : "");
        else
            hf_buf_printf(out, "{\"type\":\"float\",\"value\":%.17g}", value.real);
        break;
    case HF_SQL_TEXT:
        put(out, "{\"type\":\"text\",\"value\":");
        hf_json_string(out, value.bytes, HF_JSON_SERVER);
        put(out, "}");
        break;
    case HF_SQL_BLOB:
        put(out, "{\"type\":\"blob\",\"base64\":\"");
        hf_base64_encode(out, value.bytes);
        put(out, "\"}");
        break;
    case HF_SQL_NULL:
        put(out, "{\"type\":\"null\"}");
        break;
    }
}

static void put_columns(struct hf_buf *out, struct hf_step_result *r)
{
    put(out, "\"cols\":[");
    for (uint32_t i = 0; i < r->column_count; i++) {
        put(out, i == 0 ? "{\"name\":" : ",{\"name\":");
        hf_json_string(out, hf_read_slice(&r->columns), HF_JSON_SERVER);
        put(out, ",\"decltype\":");
        put_string_or_null(out, hf_read_slice(&r->columns));
        put(out, "}");
    }
    put(out, "]");
}

/* Returns false if the response becomes too large. */
static bool put_rows(struct hf_buf *out, struct hf_step_result *r, bool is_cursor)
{
    for (uint64_t row = 0; row < r->row_count; row++) {
        put(out, is_cursor ? "{\"type\":\"row\",\"row\":[" : row == 0 ? "[" : ",[");
        for (uint32_t i = 0; i < r->column_count; i++) {
            if (i != 0)
                hf_buf_put_u8(out, ',');
            put_value(out, hf_sql_value_read(&r->rows));
            if (out->len > HF_HRANA_RESPONSE_BYTES_MAX)
                return false;
        }
        put(out, is_cursor ? "]}\n" : "]");
    }
    return true;
}

static void put_changes(struct hf_buf *out, const struct hf_step_result *r)
{
    put(out, "\"affected_row_count\":");
    put_integer(out, r->changes);
    if (r->flags & HF_RESULT_READONLY) {
        put(out, ",\"last_insert_rowid\":null}");
        return;
    }
    put(out, ",\"last_insert_rowid\":\"");
    put_integer(out, r->last_rowid);
    put(out, "\"}");
}

/* Discards the output after `start` and makes the result an error. A statement that writes has taken effect, which
 * only UNKNOWN permits. */
static void make_too_large(struct hf_buf *out, size_t start, struct hf_step_result *r)
{
    bool is_readonly = r->flags & HF_RESULT_READONLY;

    out->len = start;
    r->status = HF_STEP_FAILED;
    r->code = hf_slice_str(is_readonly ? HF_SQL_RESPONSE_TOO_LARGE : HF_SQL_UNKNOWN);
    r->message = hf_slice_str(is_readonly ? "the response would exceed 500 MiB of JSON"
                                          : "the statement was executed, but its rows would exceed 500 MiB of JSON");
}

/* Appends a successful result, or makes it an error and removes the output after `start`. */
static void put_statement(struct hf_buf *out, size_t start, struct hf_step_result *r)
{
    put(out, "{");
    put_columns(out, r);
    put(out, ",\"rows\":[");
    if (!put_rows(out, r, false)) {
        make_too_large(out, start, r);
        return;
    }
    put(out, "],");
    put_changes(out, r);
}

static void put_description(struct hf_buf *out, struct hf_step_result *r)
{
    put(out, "{\"params\":[");
    for (uint32_t i = 0; i < r->parameter_count; i++) {
        put(out, i == 0 ? "{\"name\":" : ",{\"name\":");
        put_string_or_null(out, hf_read_slice(&r->parameters));
        put(out, "}");
    }
    put(out, "],");
    put_columns(out, r);
    hf_buf_printf(out, ",\"is_explain\":%s,\"is_readonly\":%s}", boolean(r->flags & HF_RESULT_EXPLAIN),
                  boolean(r->flags & HF_RESULT_READONLY));
}

static void put_batch(struct hf_buf *out, struct hf_reader *steps, uint32_t count)
{
    struct hf_buf errors = {0};
    struct hf_step_result r;

    put(out, "{\"step_results\":[");
    for (uint32_t i = 0; i < count && hf_result_next(steps, &r); i++) {
        put(out, i == 0 ? "" : ",");
        put(&errors, i == 0 ? "" : ",");
        if (r.status == HF_STEP_OK)
            put_statement(out, out->len, &r);
        if (r.status != HF_STEP_OK)
            put(out, "null");
        if (r.status == HF_STEP_FAILED)
            hf_hrana_put_error(&errors, r.code, r.message);
        else
            put(&errors, "null");
    }
    put(out, "],\"step_errors\":[");
    hf_buf_put(out, errors.data, errors.len);
    put(out, "]}");
    hf_buf_free(&errors);
}

/* ---- responses --------------------------------------------------------------------------------------- */

static void put_error_entry(struct hf_buf *out, const struct hf_step_result *r)
{
    put(out, "{\"type\":\"error\",\"error\":");
    hf_hrana_put_error(out, r->code, r->message);
    put(out, "}");
}

/* `failure` is the error of all steps, or NULL. */
static void put_response(struct hf_buf *out, enum hf_hrana_kind kind, uint32_t count, struct hf_reader *steps,
                         const struct hf_step_result *failure)
{
    struct hf_step_result r = {.status = HF_STEP_OK};
    size_t start = out->len;

    if (count != 0 && failure != NULL)
        r = *failure;
    else if (count != 0 && kind != HF_HRANA_BATCH)
        (void)hf_result_next(steps, &r);
    if (r.status == HF_STEP_OK) {
        put(out, "{\"type\":\"ok\",\"response\":{\"type\":\"");
        put(out, hf_hrana_kinds[kind]);
        put(out,
            kind == HF_HRANA_EXECUTE || kind == HF_HRANA_BATCH || kind == HF_HRANA_DESCRIBE ? "\",\"result\":" : "\"");
        if (kind == HF_HRANA_EXECUTE)
            put_statement(out, start, &r);
        else if (kind == HF_HRANA_BATCH)
            put_batch(out, steps, count);
        else if (kind == HF_HRANA_DESCRIBE)
            put_description(out, &r);
        else if (kind == HF_HRANA_GET_AUTOCOMMIT)
            hf_buf_printf(out, ",\"is_autocommit\":%s", boolean(r.flags & HF_RESULT_AUTOCOMMIT));
    }
    if (r.status == HF_STEP_OK)
        put(out, "}}");
    else
        put_error_entry(out, &r);
}

static void put_cursor_step(struct hf_buf *out, uint32_t step, struct hf_step_result *r)
{
    size_t start = out->len;

    if (r->status == HF_STEP_OK) {
        hf_buf_printf(out, "{\"type\":\"step_begin\",\"step\":%u,", step);
        put_columns(out, r);
        put(out, "}\n");
        if (put_rows(out, r, true)) {
            put(out, "{\"type\":\"step_end\",");
            put_changes(out, r);
            put(out, "\n");
        } else {
            make_too_large(out, start, r);
        }
    }
    if (r->status == HF_STEP_FAILED) {
        hf_buf_printf(out, "{\"type\":\"step_error\",\"step\":%u,\"error\":", step);
        hf_hrana_put_error(out, r->code, r->message);
        put(out, "}\n");
    }
}

static void put_body(struct hf_buf *out, const struct hf_hrana_exchange *x, struct hf_reader steps,
                     const struct hf_step_result *failure)
{
    struct hf_reader requests = hf_reader(hf_buf_slice(&x->requests));
    struct hf_step_result r;

    put(out, x->is_closed ? "{\"baton\":null" : "{\"baton\":\"");
    if (!x->is_closed) {
        hf_hrana_baton_put(out, &x->baton);
        put(out, "\"");
    }
    put(out, x->is_cursor ? ",\"base_url\":null}\n" : ",\"base_url\":null,\"results\":[");
    if (!x->is_cursor) {
        while (hf_reader_left(&requests) != 0) {
            enum hf_hrana_kind kind = hf_read_u8(&requests);

            put_response(out, kind, hf_read_u32(&requests), &steps, failure);
            put(out, hf_reader_left(&requests) != 0 ? "," : "");
        }
        put(out, "]}");
    } else if (failure != NULL) {
        put_error_entry(out, failure);
        put(out, "\n");
    } else {
        for (uint32_t step = 0; hf_result_next(&steps, &r); step++)
            put_cursor_step(out, step, &r);
    }
}

void hf_hrana_put_results(struct hf_buf *out, const struct hf_hrana_exchange *x, struct hf_results results)
{
    put_body(out, x, results.steps, NULL);
}

void hf_hrana_put_failure(struct hf_buf *out, const struct hf_hrana_exchange *x, struct hf_slice error)
{
    struct hf_step_result failure = {.status = HF_STEP_FAILED, .message = error};

    failure.code = hf_http_cut(&failure.message, ' ');
    put_body(out, x, (struct hf_reader){0}, &failure);
}
