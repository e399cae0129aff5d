/* response.c: converts the results of a pipeline to JSON. The printer is a state machine. Each stage appends a few
 * bytes, may begin one string of any length as its last output, and selects the next stage. */
#include "hrana/exchange.h"

#include "base/base64.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/util.h"
#include "hrana/scan.h"
#include "http/http.h"

#include <inttypes.h>
#include <math.h>

#define PIECE_BYTES (12u << 10) /* of a string; a multiple of 3, for base64 */
#define ERROR_ENTRY "{\"type\":\"error\",\"error\":"

static hf_hrana_print_stage print_request, print_batch_result, print_cursor_step, print_query, print_row, print_column;

static void put(struct hf_buf *out, const char *text)
{
    hf_buf_put(out, text, strlen(text));
}

static void put_integer(struct hf_buf *out, int64_t number)
{
    char *digits = (char *)hf_buf_reserve(out, 21);

    out->len += hf_format_int64(digits, number);
}

static const char *boolean(unsigned flag)
{
    return flag != 0 ? "true" : "false";
}

static bool is_form(const struct hf_hrana_printer *p, enum hf_hrana_form form)
{
    return p->x->form == form;
}

static uint64_t offset_of(const struct hf_hrana_printer *p)
{
    return p->bytes + (p->out->len - p->part_start);
}

/* ---- strings ----------------------------------------------------------------------------------------- */

/* A piece of a text does not end inside a UTF-8 character. */
static struct hf_slice take_piece(struct hf_hrana_place *at)
{
    struct hf_slice text = at->text;
    size_t n = PIECE_BYTES;

    at->text.len = 0;
    if (text.len <= n)
        return text;
    for (size_t back = 0; !at->is_blob && back < 4; back++) {
        if ((text.ptr[n - back] & 0xc0) != 0x80) {
            n -= back;
            break;
        }
    }
    at->text = hf_slice(text.ptr + n, text.len - n);
    return hf_slice(text.ptr, n);
}

static void print_piece(struct hf_hrana_printer *p)
{
    struct hf_buf *out = p->out;
    size_t start = out->len;

    if (p->at.is_blob) {
        hf_base64_encode(out, take_piece(&p->at), false); /* as libSQL's server does */
    } else {
        hf_json_string(out, take_piece(&p->at), HF_JSON_SERVER);
        out->len -= 2; /* the quotes */
        memmove(out->data + start, out->data + start + 1, out->len - start);
    }
    if (p->at.text.len == 0) {
        hf_buf_put_u8(out, '"');
        put(out, p->at.after_text);
    }
}

static void begin_string(struct hf_hrana_printer *p, struct hf_slice text, bool is_blob, const char *after)
{
    p->at.text = text;
    p->at.is_blob = is_blob;
    p->at.after_text = after;
    hf_buf_put_u8(p->out, '"');
    print_piece(p);
}

/* The last member of an object. An empty name is null. */
static void begin_optional_name(struct hf_hrana_printer *p, struct hf_slice name)
{
    if (name.len != 0)
        begin_string(p, name, false, "}");
    else
        put(p->out, "null}");
}

/* ---- errors ------------------------------------------------------------------------------------------ */

static void put_error(struct hf_hrana_printer *p, const char *after, hf_hrana_print_stage *then)
{
    /* The engine's message asserts a rollback, but this baton may have been used before. */
    static const char lost[] = "this node does not have the transaction: it has expired, the node has restarted, or "
                               "the baton was used before or belongs to another node or user; statements fail until "
                               "ROLLBACK";
    const struct hf_step_result *r = &p->at.result;
    bool is_lost = p->x->has_lost_transaction && hf_slice_is(r->code, HF_SQL_TRANSACTION_ABORTED);

    hf_hrana_put_error(p->out, r->code, r->extended_code, is_lost ? hf_slice_str(lost) : r->message);
    put(p->out, after);
    p->at.next = then;
}

/* The error is the whole response. */
static void refuse(struct hf_hrana_printer *p)
{
    p->status = hf_hrana_status_of(p->at.result.code);
    put_error(p, "", NULL);
}

static void read_failure(struct hf_hrana_printer *p)
{
    struct hf_step_result *r = &p->at.result;

    *r = (struct hf_step_result){.status = HF_STEP_FAILED, .message = p->failure};
    r->code = hf_http_cut(&r->message, ' ');
}

/* A statement that writes has taken effect, which only UNKNOWN permits. */
static void make_too_large(struct hf_step_result *r)
{
    bool is_readonly = r->flags & HF_RESULT_READONLY;

    r->status = HF_STEP_FAILED;
    r->extended_code = 0;
    r->code = hf_slice_str(is_readonly ? HF_SQL_RESPONSE_TOO_LARGE : HF_SQL_UNKNOWN);
    r->message = hf_slice_str(is_readonly ? "the response would exceed 500 MiB of JSON"
                                          : "the statement was executed, but its rows would exceed 500 MiB of JSON");
}

/* ---- the result of a statement ----------------------------------------------------------------------- */

/* Notes the place to which retract_statement returns. */
static void mark_statement(struct hf_hrana_printer *p)
{
    p->statement = p->at;
    p->statement_offset = offset_of(p);
}

static void retract_statement(struct hf_hrana_printer *p)
{
    if (p->is_too_large == NULL)
        p->is_too_large = hf_calloc(p->results.count, 1);
    p->is_too_large[p->statement.step] = 1;
    p->at = p->statement;
    if (p->bytes > p->statement_offset)
        p->bytes = p->statement_offset;
    p->out->len = p->part_start + (size_t)(p->statement_offset - p->bytes);
}

static enum hf_step_status read_result(struct hf_hrana_printer *p)
{
    struct hf_hrana_place *at = &p->at;

    (void)hf_result_next(&at->steps, &at->result);
    if (p->is_too_large != NULL && p->is_too_large[at->step])
        make_too_large(&at->result);
    at->step++;
    return at->result.status;
}

/* JSON has no infinity. SQLite's own JSON functions also write a number that overflows. */
static void put_float(struct hf_buf *out, double number)
{
    if (isinf(number))
        put(out, number < 0 ? "-9e999" : "9e999");
    else
        hf_buf_printf(out, "%.17g", number);
}

/* A value without its type, for POST /. */
static void begin_plain_value(struct hf_hrana_printer *p, struct hf_sql_value value)
{
    if (value.type == HF_SQL_INTEGER) {
        put_integer(p->out, value.integer);
    } else if (value.type == HF_SQL_FLOAT && !isnan(value.real)) {
        put_float(p->out, value.real);
        put(p->out, fabs(value.real) < 1e17 && value.real == (double)(int64_t)value.real ? ".0" : "");
    } else if (value.type == HF_SQL_TEXT) {
        begin_string(p, value.bytes, false, "");
    } else if (value.type == HF_SQL_BLOB) {
        put(p->out, "{\"base64\":");
        begin_string(p, value.bytes, true, "}");
    } else {
        put(p->out, "null");
    }
}

static void begin_value(struct hf_hrana_printer *p, struct hf_sql_value value)
{
    struct hf_buf *out = p->out;

    switch (value.type == HF_SQL_FLOAT && isnan(value.real) ? HF_SQL_NULL : value.type) {
    case HF_SQL_INTEGER:
        put(out, "{\"type\":\"integer\",\"value\":\"");
        put_integer(out, value.integer);
        put(out, "\"}");
        break;
    case HF_SQL_FLOAT:
        put(out, "{\"type\":\"float\",\"value\":");
        put_float(out, value.real);
        put(out, "}");
        break;
    case HF_SQL_TEXT:
        put(out, "{\"type\":\"text\",\"value\":");
        begin_string(p, value.bytes, false, "}");
        break;
    case HF_SQL_BLOB:
        put(out, "{\"type\":\"blob\",\"base64\":");
        begin_string(p, value.bytes, true, "}");
        break;
    case HF_SQL_NULL:
        put(out, "{\"type\":\"null\"}");
        break;
    }
}

static void print_value(struct hf_hrana_printer *p)
{
    struct hf_hrana_place *at = &p->at;

    if (at->index != 0 && offset_of(p) > p->bytes_max) {
        retract_statement(p);
    } else if (at->index == at->result.column_count) {
        put(p->out, is_form(p, HF_HRANA_CURSOR) ? "]}\n" : "]");
        at->next = print_row;
    } else {
        if (at->index++ != 0)
            hf_buf_put_u8(p->out, ',');
        (is_form(p, HF_HRANA_STATEMENTS) ? begin_plain_value : begin_value)(p, hf_sql_value_read(&at->result.rows));
    }
}

static const char *end_of_request(const struct hf_hrana_printer *p)
{
    return is_form(p, HF_HRANA_PIPELINE) ? "}}" : "}";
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

static void print_row(struct hf_hrana_printer *p)
{
    struct hf_hrana_place *at = &p->at;
    bool is_cursor = is_form(p, HF_HRANA_CURSOR), is_batch = at->kind == HF_HRANA_BATCH;

    if (at->row < at->result.row_count) {
        put(p->out, is_cursor ? "{\"type\":\"row\",\"row\":[" : at->row == 0 ? "[" : ",[");
        at->row++;
        at->index = 0;
        at->next = print_value;
        return;
    }
    if (is_form(p, HF_HRANA_STATEMENTS)) {
        hf_buf_printf(p->out, "],\"rows_written\":%" PRId64 "}}", at->result.changes);
        at->next = print_query;
        return;
    }
    put(p->out, is_cursor ? "{\"type\":\"step_end\"," : "],");
    put_changes(p->out, &at->result);
    put(p->out, is_cursor ? "\n" : is_batch ? "" : end_of_request(p));
    at->next = is_cursor ? print_cursor_step : is_batch ? print_batch_result : print_request;
}

static void print_column_type(struct hf_hrana_printer *p)
{
    begin_optional_name(p, hf_read_slice(&p->at.result.columns));
    p->at.next = print_column;
}

static void print_column(struct hf_hrana_printer *p)
{
    struct hf_hrana_place *at = &p->at;

    if (at->index < at->result.column_count && is_form(p, HF_HRANA_STATEMENTS)) {
        put(p->out, at->index++ == 0 ? "" : ",");
        begin_string(p, hf_read_slice(&at->result.columns), false, "");
        (void)hf_read_slice(&at->result.columns);
    } else if (at->index < at->result.column_count) {
        put(p->out, at->index++ == 0 ? "{\"name\":" : ",{\"name\":");
        begin_string(p, hf_read_slice(&at->result.columns), false, ",\"decltype\":");
        at->next = print_column_type;
    } else if (at->kind == HF_HRANA_DESCRIBE) {
        hf_buf_printf(p->out, "],\"is_explain\":%s,\"is_readonly\":%s}}}",
                      boolean(at->result.flags & HF_RESULT_EXPLAIN), boolean(at->result.flags & HF_RESULT_READONLY));
        at->next = print_request;
    } else {
        put(p->out, is_form(p, HF_HRANA_CURSOR) ? "]}\n" : "],\"rows\":[");
        at->row = 0;
        at->next = print_row;
    }
}

static void begin_columns(struct hf_hrana_printer *p, const char *before)
{
    put(p->out, before);
    put(p->out, is_form(p, HF_HRANA_STATEMENTS) ? "\"columns\":[" : "\"cols\":[");
    p->at.index = 0;
    p->at.next = print_column;
}

static void print_parameter(struct hf_hrana_printer *p)
{
    struct hf_hrana_place *at = &p->at;

    if (at->index == at->result.parameter_count) {
        begin_columns(p, "],");
        return;
    }
    put(p->out, at->index++ == 0 ? "{\"name\":" : ",{\"name\":");
    begin_optional_name(p, hf_read_slice(&at->result.parameters));
}

/* ---- batches ----------------------------------------------------------------------------------------- */

static void print_batch_error(struct hf_hrana_printer *p)
{
    struct hf_hrana_place *at = &p->at;

    if (at->step == at->batch_end) {
        put(p->out, "]}");
        put(p->out, end_of_request(p));
        at->next = print_request;
        return;
    }
    put(p->out, at->step == at->batch_first ? "" : ",");
    if (read_result(p) == HF_STEP_FAILED)
        put_error(p, "", print_batch_error);
    else
        put(p->out, "null");
}

static void print_batch_result(struct hf_hrana_printer *p)
{
    struct hf_hrana_place *at = &p->at;

    if (at->step == at->batch_end) {
        put(p->out, "],\"step_errors\":[");
        at->step = at->batch_first;
        at->steps = at->batch_steps;
        at->next = print_batch_error;
        return;
    }
    mark_statement(p);
    put(p->out, at->step == at->batch_first ? "" : ",");
    if (read_result(p) == HF_STEP_OK)
        begin_columns(p, "{");
    else
        put(p->out, "null");
}

static void print_cursor_step(struct hf_hrana_printer *p)
{
    uint32_t step = p->at.step;

    if (step == p->results.count) {
        p->at.next = NULL;
        return;
    }
    mark_statement(p);
    if (read_result(p) == HF_STEP_OK) {
        hf_buf_printf(p->out, "{\"type\":\"step_begin\",\"step\":%u,", step);
        begin_columns(p, "");
    } else if (p->at.result.status == HF_STEP_FAILED) {
        hf_buf_printf(p->out, "{\"type\":\"step_error\",\"step\":%u,\"error\":", step);
        put_error(p, "}\n", print_cursor_step);
    }
}

/* ---- responses --------------------------------------------------------------------------------------- */

static void begin_response(struct hf_hrana_printer *p, uint32_t step_count)
{
    struct hf_hrana_place *at = &p->at;

    if (is_form(p, HF_HRANA_PIPELINE)) {
        put(p->out, "{\"type\":\"ok\",\"response\":{\"type\":\"");
        put(p->out, hf_hrana_kinds[at->kind]);
        put(p->out, at->kind <= HF_HRANA_GET_AUTOCOMMIT && at->kind != HF_HRANA_SEQUENCE ? "\"," : "\"");
    } else {
        put(p->out, "{");
    }
    if (at->kind == HF_HRANA_EXECUTE) {
        begin_columns(p, "\"result\":{");
    } else if (at->kind == HF_HRANA_BATCH) {
        put(p->out, "\"result\":{\"step_results\":[");
        at->batch_steps = at->steps;
        at->batch_first = at->step;
        at->batch_end = at->step + step_count;
        at->next = print_batch_result;
    } else if (at->kind == HF_HRANA_DESCRIBE) {
        put(p->out, "\"result\":{\"params\":[");
        at->index = 0;
        at->next = print_parameter;
    } else if (at->kind == HF_HRANA_GET_AUTOCOMMIT) {
        hf_buf_printf(p->out, "\"is_autocommit\":%s}}", boolean(at->result.flags & HF_RESULT_AUTOCOMMIT));
    } else {
        put(p->out, "}}");
    }
}

static void print_request(struct hf_hrana_printer *p)
{
    struct hf_hrana_place *at = &p->at;
    uint32_t step_count;

    if (hf_reader_left(&at->requests) == 0) {
        put(p->out, is_form(p, HF_HRANA_PIPELINE) ? "]}" : "");
        at->next = NULL;
        return;
    }
    mark_statement(p);
    put(p->out, hf_reader_left(&at->requests) == p->x->requests.len ? "" : ",");
    at->kind = hf_read_u8(&at->requests);
    step_count = hf_read_u32(&at->requests);
    at->result.status = HF_STEP_OK;
    if (step_count != 0 && p->failure.len != 0)
        read_failure(p);
    else if (step_count != 0 && at->kind != HF_HRANA_BATCH)
        (void)read_result(p);
    if (at->result.status == HF_STEP_OK) {
        begin_response(p, step_count);
    } else if (hf_hrana_is_stateless(p->x)) {
        refuse(p);
    } else {
        put(p->out, ERROR_ENTRY);
        put_error(p, "}", print_request);
    }
}

/* An element of the response to POST /. A statement after a failed one is null. */
static void print_query(struct hf_hrana_printer *p)
{
    struct hf_hrana_place *at = &p->at;

    if (hf_reader_left(&at->requests) == 0) {
        put(p->out, "]");
        at->next = NULL;
        return;
    }
    mark_statement(p);
    at->kind = hf_read_u8(&at->requests);
    (void)hf_read_u32(&at->requests);
    (void)read_result(p);
    if (at->kind != HF_HRANA_EXECUTE)
        return;
    put(p->out, offset_of(p) == 1 ? "" : ",");
    if (at->result.status == HF_STEP_OK)
        begin_columns(p, "{\"results\":{");
    else if (at->result.status == HF_STEP_FAILED)
        put_error(p, "", print_query);
    else
        put(p->out, "null");
}

/* An implicit BEGIN or COMMIT has no element, so its error becomes the response. */
static void print_queries(struct hf_hrana_printer *p)
{
    struct hf_reader requests = p->at.requests, steps = p->at.steps;

    if (p->failure.len != 0) {
        read_failure(p);
        refuse(p);
        return;
    }
    while (hf_result_next(&steps, &p->at.result)) {
        if (hf_read_u8(&requests) != HF_HRANA_EXECUTE && p->at.result.status == HF_STEP_FAILED) {
            refuse(p);
            return;
        }
        (void)hf_read_u32(&requests);
    }
    put(p->out, "[");
    p->at.next = print_query;
}

static void print_head(struct hf_hrana_printer *p)
{
    const struct hf_hrana_exchange *x = p->x;
    bool is_cursor = is_form(p, HF_HRANA_CURSOR);

    if (hf_hrana_is_stateless(x)) {
        p->at.next = is_form(p, HF_HRANA_STATEMENTS) ? print_queries : print_request;
        return;
    }
    put(p->out, x->is_closed ? "{\"baton\":null" : "{\"baton\":\"");
    if (!x->is_closed) {
        hf_hrana_baton_put(p->out, &x->baton, hf_buf_slice(&x->database));
        put(p->out, "\"");
    }
    put(p->out, is_cursor ? ",\"base_url\":null}\n" : ",\"base_url\":null,\"results\":[");
    p->at.next = is_cursor ? print_cursor_step : print_request;
    if (is_cursor && p->failure.len != 0) {
        read_failure(p);
        /* libSQL's Rust core cannot parse an entry of the type `error`. Its cursors have one step. */
        put(p->out, x->step_count == 1 ? "{\"type\":\"step_error\",\"step\":0,\"error\":" : ERROR_ENTRY);
        put_error(p, "}\n", NULL);
    }
}

void hf_hrana_printer_open(struct hf_hrana_printer *p, const struct hf_hrana_exchange *x, struct hf_results results,
                           struct hf_slice failure)
{
    *p = (struct hf_hrana_printer){
        .bytes_max = HF_HRANA_RESPONSE_BYTES_MAX, .x = x, .results = results, .failure = failure};
    hf_hrana_printer_rewind(p);
}

bool hf_hrana_print(struct hf_hrana_printer *p, struct hf_buf *out, size_t bytes)
{
    p->out = out;
    p->part_start = out->len;
    while (p->at.next != NULL && out->len - p->part_start < bytes)
        (p->at.text.len != 0 ? print_piece : p->at.next)(p);
    p->bytes = offset_of(p);
    return p->at.next == NULL;
}

void hf_hrana_printer_rewind(struct hf_hrana_printer *p)
{
    p->bytes = 0;
    p->status = 200;
    p->at = (struct hf_hrana_place){
        .next = print_head, .requests = hf_reader(hf_buf_slice(&p->x->requests)), .steps = p->results.steps};
}

void hf_hrana_printer_close(struct hf_hrana_printer *p)
{
    hf_free(p->is_too_large);
    *p = (struct hf_hrana_printer){0};
}
