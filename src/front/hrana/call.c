/* call.c: see call.h. */
#include "hrana/call.h"

#include "base/mem.h"
#include "base/util.h"
#include "value/reply.h"

#include <stdio.h>

#define HEAD_BYTES 256u
#define PART_BYTES (256u << 10)

/* ---- the response ------------------------------------------------------------------------------------ */

static struct hf_slice text_of(const struct hf_hrana_call *call, uint8_t tag)
{
    struct hf_reader r = hf_reader(hf_buf_slice(&call->reply));

    return hf_read_u8(&r) == tag ? hf_read_slice(&r) : hf_slice(NULL, 0);
}

struct hf_slice hf_hrana_call_error(const struct hf_hrana_call *call)
{
    return text_of(call, HF_REPLY_ERROR);
}

struct hf_slice hf_hrana_call_results(const struct hf_hrana_call *call)
{
    return text_of(call, HF_REPLY_BULK);
}

/* Returns the buffer to which the body is appended. */
static struct hf_buf *begin_body(struct hf_hrana_call *call, unsigned status)
{
    call->status = status;
    call->is_text = false;
    call->out.len = 0;
    (void)hf_buf_reserve(&call->out, HEAD_BYTES);
    call->out.len = HEAD_BYTES;
    return &call->out;
}

/* Prints all of a body of less than this size. */
static void begin_printing(struct hf_hrana_call *call, size_t bytes)
{
    struct hf_slice error = hf_hrana_call_error(call);
    struct hf_results results = {0};

    if (error.len == 0 && call->reply.len != 0 &&
        (hf_results_parse(hf_hrana_call_results(call), &results) != NULL || results.count != call->exchange.step_count))
        error = hf_slice_str("UNKNOWN outcome: the results are malformed; the statements may have been executed");
    hf_hrana_printer_open(&call->printer, &call->exchange, results, error);
    if (hf_hrana_print(&call->printer, begin_body(call, 200), bytes))
        call->status = call->printer.status;
    else
        call->printing = HF_HRANA_MEASURING;
}

static void print_part(struct hf_hrana_call *call)
{
    call->printing = hf_hrana_print(&call->printer, &call->out, PART_BYTES) ? HF_HRANA_PRINTED : HF_HRANA_STREAMING;
}

static void measure_part(struct hf_hrana_call *call)
{
    if (!hf_hrana_print(&call->printer, begin_body(call, 200), HF_HRANA_WHOLE_BYTES))
        return;
    call->status = call->printer.status;
    call->body_bytes = call->printer.bytes;
    hf_hrana_printer_rewind(&call->printer);
    hf_buf_free(&call->out);
    (void)begin_body(call, call->status);
    print_part(call);
}

void hf_hrana_call_print(struct hf_hrana_call *call)
{
    if (call->status == 0) {
        begin_printing(call, HF_HRANA_WHOLE_BYTES);
    } else if (call->printing == HF_HRANA_MEASURING) {
        measure_part(call);
    } else {
        call->out.len = call->written = 0;
        print_part(call);
    }
}

/* Without the last chunk, the client's HTTP library reports that the body is incomplete. */
void hf_hrana_call_dump(struct hf_hrana_call *call)
{
    const size_t line_bytes = call->http.is_http_1_0 ? 0 : sizeof "00000000\r\n" - 1;
    struct hf_hrana_dump *dump = call->dump;
    struct hf_buf *out = &call->out;
    char line[24];
    size_t start;

    if (dump->state == HF_HRANA_DUMP_QUERIES) {
        hf_hrana_dump_take(dump, call->reply, hf_hrana_call_error(call), hf_hrana_call_results(call));
        call->reply = (struct hf_buf){0};
    }
    if (call->has_head)
        out->len = call->written = 0;
    else
        (void)begin_body(call, 200);
    call->is_text = true;
    start = out->len;
    (void)hf_buf_reserve(out, line_bytes);
    out->len += line_bytes;
    hf_hrana_dump_print(dump, out, PART_BYTES);
    if (dump->state == HF_HRANA_DUMP_REFUSED) {
        struct hf_slice message = hf_buf_slice(&dump->error), code = hf_http_cut(&message, ' ');

        hf_hrana_call_refuse(call, hf_hrana_status_of(code), code, message);
    } else if (out->len == start + line_bytes) {
        out->len = call->has_head ? start : 0;
    } else if (line_bytes != 0) {
        snprintf(line, sizeof line, "%08zx\r\n", out->len - start - line_bytes);
        memcpy(out->data + start, line, line_bytes);
        hf_buf_printf(out, "\r\n%s", dump->state == HF_HRANA_DUMP_COMPLETE ? "0\r\n\r\n" : "");
    }
}

void hf_hrana_call_answer(struct hf_hrana_call *call, const char *body, bool is_text)
{
    hf_buf_put(begin_body(call, 200), body, strlen(body));
    call->is_text = is_text;
}

void hf_hrana_call_refuse(struct hf_hrana_call *call, unsigned status, struct hf_slice code, struct hf_slice message)
{
    hf_hrana_put_error(begin_body(call, status), code, 0, message);
}

/* The head is built from its end, immediately before the body. */
static void prepend(struct hf_hrana_call *call, struct hf_slice text)
{
    call->written -= text.len;
    memcpy(call->out.data + call->written, text.ptr, text.len);
}

static void prepend_number(struct hf_hrana_call *call, const char *before, uint64_t number)
{
    char digits[21];

    prepend(call, hf_slice(digits, hf_format_int64(digits, (int64_t)number)));
    prepend(call, hf_slice_str(before));
}

static void put_head(struct hf_hrana_call *call)
{
    call->has_head = true;
    call->written = HEAD_BYTES;
    prepend(call, hf_slice_str(call->is_last ? "\r\nConnection: close\r\n\r\n" : "\r\n\r\n"));
    if (call->status == 401)
        prepend(call, hf_slice_str("\r\nWWW-Authenticate: Bearer"));
    if (call->status == 200 && call->token != 0)
        prepend_number(call, "\r\nHoldfast-Token: ", call->token);
    if (call->dump == NULL || call->status != 200)
        prepend_number(call,
                       "\r\nContent-Length: ", call->body_bytes != 0 ? call->body_bytes : call->out.len - HEAD_BYTES);
    else if (!call->http.is_http_1_0)
        prepend(call, hf_slice_str("\r\nTransfer-Encoding: chunked"));
    /* @libsql/client reads an error only if its type has no parameter. */
    prepend(call, hf_slice_str(call->is_text
                                   ? "\r\nContent-Type: text/plain; charset=utf-8\r\nX-Content-Type-Options: nosniff"
                                   : "\r\nContent-Type: application/json"));
    prepend(call, hf_slice_str(call->status == 200 ? " OK" : " Error"));
    prepend_number(call, "HTTP/1.1 ", call->status);
    if (call->http.method == HF_HTTP_ONLY_HEAD)
        call->out.len = HEAD_BYTES;
}

struct hf_slice hf_hrana_call_unsent(struct hf_hrana_call *call)
{
    if (call->status == 0)
        begin_printing(call, SIZE_MAX);
    if (!call->has_head)
        put_head(call);
    return hf_slice(call->out.data + call->written, call->out.len - call->written);
}

/* ---- life -------------------------------------------------------------------------------------------- */

void hf_hrana_call_reset(struct hf_hrana_call *call)
{
    hf_http_reset(&call->http);
    hf_hrana_exchange_reset(&call->exchange);
    hf_http_recycle(&call->out);
    hf_buf_free(&call->reply);
    hf_hrana_printer_close(&call->printer);
    hf_hrana_dump_free(call->dump);
    call->dump = NULL;
    call->status = 0;
    call->token = call->body_bytes = call->pipeline_bytes = call->body_bytes_max = 0;
    call->is_unparsed = call->is_health_check = call->has_head = false;
}

void hf_hrana_call_free(struct hf_hrana_call *call)
{
    if (call == NULL)
        return;
    hf_http_free(&call->http);
    hf_hrana_exchange_free(&call->exchange);
    hf_buf_free(&call->reply);
    hf_buf_free(&call->out);
    hf_hrana_printer_close(&call->printer);
    hf_hrana_dump_free(call->dump);
    hf_free(call);
}
