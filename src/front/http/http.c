/* http.c: see http.h. A request whose length is ambiguous is refused, because a proxy might read it differently. */
#include "http/http.h"

#include "base/percent.h"
#include "base/util.h"

#include <ctype.h>

#define KEPT_BYTES 8192u

enum { REQUEST_LINE, FIELD, BODY, CHUNK_SIZE, CHUNK_END, TRAILER, END };

struct hf_slice hf_http_cut(struct hf_slice *text, char separator)
{
    const uint8_t *at = text->len != 0 ? memchr(text->ptr, separator, text->len) : NULL;
    struct hf_slice before = hf_slice(text->ptr, at != NULL ? (size_t)(at - text->ptr) : text->len);

    *text = at != NULL ? hf_slice(at + 1, text->len - before.len - 1) : hf_slice("", 0);
    return before;
}

void hf_http_unescape(struct hf_buf *out, struct hf_slice text)
{
    char *plain = (char *)hf_buf_reserve(out, text.len + 1);

    hf_buf_put(out, text.ptr, text.len);
    plain[text.len] = 0;
    if (strlen(plain) == text.len) {
        (void)hf_percent_decode(plain);
        out->len -= text.len - strlen(plain);
    }
}

static struct hf_slice trim(struct hf_slice s)
{
    while (s.len != 0 && isblank(s.ptr[0]))
        s = hf_slice(s.ptr + 1, s.len - 1);
    while (s.len != 0 && isblank(s.ptr[s.len - 1]))
        s.len--;
    return s;
}

static enum hf_http_progress fail(struct hf_http_request *r, unsigned status, const char *fault)
{
    r->status = status;
    r->fault = fault;
    return HF_HTTP_INVALID;
}

/* Sets r->left to the length of the body or of a chunk. */
static enum hf_http_progress take_length(struct hf_http_request *r, struct hf_slice digits, unsigned base)
{
    if (digits.len == 0)
        return fail(r, 400, "a length is empty");
    r->left = 0;
    for (size_t i = 0; i < digits.len; i++) {
        int digit = hf_hex_digit(digits.ptr[i]);

        if (digit < 0 || (unsigned)digit >= base)
            return fail(r, 400, "a length is not a number");
        r->left = r->left * base + (unsigned)digit;
        if (r->left + r->body.len > HF_HTTP_BODY_BYTES_MAX)
            return fail(r, 413, "the body of the request exceeds 256 MiB");
    }
    return HF_HTTP_MORE;
}

static enum hf_http_progress take_request_line(struct hf_http_request *r, struct hf_slice line)
{
    struct hf_slice method = hf_http_cut(&line, ' '), target = hf_http_cut(&line, ' ');

    r->keeps_alive = hf_slice_is(line, "HTTP/1.1");
    r->is_http_1_0 = hf_slice_is(line, "HTTP/1.0");
    if (!r->keeps_alive && !r->is_http_1_0)
        return fail(r, 400, "the request is not HTTP/1.1 or HTTP/1.0");
    r->method = hf_slice_is(method, "POST")   ? HF_HTTP_POST
                : hf_slice_is(method, "GET")  ? HF_HTTP_GET
                : hf_slice_is(method, "HEAD") ? HF_HTTP_ONLY_HEAD
                                              : HF_HTTP_OTHER;
    hf_buf_put(&r->target, target.ptr, target.len);
    r->state = FIELD;
    return HF_HTTP_MORE;
}

static enum hf_http_progress take_framing(struct hf_http_request *r, bool is_length, struct hf_slice value)
{
    uint64_t before = r->left;

    if (r->is_tolerant && r->has_length && is_length && take_length(r, value, 10) == HF_HTTP_MORE && r->left == before)
        return HF_HTTP_MORE;
    if (r->has_length || r->is_chunked)
        return fail(r, 400, "the request has more than one Content-Length or Transfer-Encoding");
    r->has_length = is_length;
    r->is_chunked = !is_length;
    if (is_length)
        return take_length(r, value, 10);
    return hf_slice_is(value, "chunked") ? HF_HTTP_MORE : fail(r, 501, "the only transfer coding is chunked");
}

static void take_connection_options(struct hf_http_request *r, struct hf_slice list)
{
    while (list.len != 0) {
        struct hf_slice option = trim(hf_http_cut(&list, ','));

        r->asks_to_close |= hf_slice_is(option, "close");
        r->keeps_alive = !r->asks_to_close && (r->keeps_alive || (r->is_tolerant && hf_slice_is(option, "keep-alive")));
    }
}

static enum hf_http_progress take_field(struct hf_http_request *r, struct hf_slice line)
{
    static const char *const names[HF_HTTP_FIELDS] = {"authorization", "host",         "origin",       "holdfast-token",
                                                      "x-namespace",   "content-type", "if-none-match"};
    static const char *const of_proxies[] = {"forwarded", "x-forwarded-for", "x-forwarded-host", "x-real-ip", "via"};
    struct hf_slice value = line, name = hf_http_cut(&value, ':');

    if (name.len == 0 || name.len == line.len || trim(name).len != name.len || memchr(line.ptr, '\r', line.len))
        return fail(r, 400, "a header field is malformed");
    value = trim(value);
    if (hf_slice_is(name, "content-length"))
        return take_framing(r, true, value);
    if (hf_slice_is(name, "transfer-encoding"))
        return take_framing(r, false, value);
    if (!r->is_tolerant && hf_slice_is(name, "content-encoding") && !hf_slice_is(value, "identity"))
        return fail(r, 415, "compressed requests are not supported");
    if (hf_slice_is(name, "expect"))
        r->expects_continue = hf_slice_is(value, "100-continue");
    if (hf_slice_is(name, "connection"))
        take_connection_options(r, value);
    for (size_t i = 0; i < sizeof of_proxies / sizeof of_proxies[0]; i++)
        r->is_forwarded |= hf_slice_is(name, of_proxies[i]);
    for (unsigned i = 0; i < HF_HTTP_FIELDS; i++) {
        if (!hf_slice_is(name, names[i]))
            continue;
        if (r->fields[i].len == 0)
            hf_buf_put(&r->fields[i], value.ptr, value.len);
        else if (!r->is_tolerant && i < HF_HTTP_CONTENT_TYPE)
            return fail(r, 400, "a header field is repeated");
        r->has_field[i] = true;
    }
    return HF_HTTP_MORE;
}

static enum hf_http_progress take_line(struct hf_http_request *r, struct hf_slice line)
{
    enum hf_http_progress progress = HF_HTTP_MORE;

    if (line.len != 0 && line.ptr[line.len - 1] == '\r')
        line.len--;
    switch (r->state) {
    case REQUEST_LINE:
        return line.len != 0 ? take_request_line(r, line) : HF_HTTP_MORE;
    case FIELD:
        if (line.len != 0)
            return take_field(r, line);
        r->state = r->is_chunked ? CHUNK_SIZE : r->left != 0 ? BODY : END;
        r->head_bytes = 0;
        return HF_HTTP_HEAD;
    case CHUNK_SIZE:
        progress = take_length(r, trim(hf_http_cut(&line, ';')), 16);
        r->state = r->left != 0 ? BODY : TRAILER;
        r->head_bytes = 0;
        return progress;
    case CHUNK_END:
        r->state = CHUNK_SIZE;
        return line.len == 0 ? HF_HTTP_MORE : fail(r, 400, "a chunk is longer than its size");
    default:
        r->state = line.len == 0 ? END : TRAILER;
        return progress;
    }
}

static enum hf_http_progress read_line(struct hf_http_request *r, struct hf_slice *input)
{
    size_t available = input->len;
    struct hf_slice line;
    bool is_whole;

    if (r->state == REQUEST_LINE && r->head_bytes == 0 && input->ptr[0] == 0x16)
        return fail(r, 400, "this port does not use TLS");
    line = hf_http_cut(input, '\n');
    is_whole = line.len < available;
    r->head_bytes += line.len + is_whole;
    if (r->head_bytes > HF_HTTP_HEAD_BYTES_MAX)
        return fail(r, 431, "the header fields exceed 64 KiB");
    if (is_whole && r->line.len == 0)
        return take_line(r, line);
    hf_buf_put(&r->line, line.ptr, line.len);
    if (!is_whole)
        return HF_HTTP_MORE;
    line = hf_buf_slice(&r->line);
    r->line.len = 0;
    return take_line(r, line);
}

static void read_body(struct hf_http_request *r, struct hf_slice *input)
{
    size_t n = input->len < r->left ? input->len : (size_t)r->left;

    hf_buf_put(&r->body, input->ptr, n);
    *input = hf_slice(input->ptr + n, input->len - n);
    r->left -= n;
    if (r->left == 0)
        r->state = r->is_chunked ? CHUNK_END : END;
}

enum hf_http_progress hf_http_parse(struct hf_http_request *r, struct hf_slice *input)
{
    enum hf_http_progress progress = HF_HTTP_MORE;

    while (progress == HF_HTTP_MORE && r->state != END && input->len != 0) {
        if (r->state == BODY)
            read_body(r, input);
        else
            progress = read_line(r, input);
    }
    return progress == HF_HTTP_MORE && r->state == END ? HF_HTTP_COMPLETE : progress;
}

bool hf_http_is_in_head(const struct hf_http_request *r)
{
    return r->state <= FIELD && r->head_bytes != 0;
}

void hf_http_recycle(struct hf_buf *b)
{
    b->len = 0;
    if (b->cap > KEPT_BYTES)
        hf_buf_free(b);
}

static void clear(struct hf_http_request *r, void (*release)(struct hf_buf *))
{
    struct hf_http_request next = {
        .is_tolerant = r->is_tolerant, .target = r->target, .body = r->body, .line = r->line};

    memcpy(next.fields, r->fields, sizeof next.fields);
    for (unsigned i = 0; i < HF_HTTP_FIELDS; i++)
        release(&next.fields[i]);
    release(&next.target);
    release(&next.body);
    release(&next.line);
    *r = next;
}

void hf_http_reset(struct hf_http_request *r)
{
    clear(r, hf_http_recycle);
}

void hf_http_free(struct hf_http_request *r)
{
    clear(r, hf_buf_free);
}
