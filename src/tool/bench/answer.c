/* answer.c: finds the boundaries of replies. `holdfast bench` needs only their errors and, for sessions, an integer, so
 * replies are skipped without being copied, in a third of the time that hiredis takes. See bench.h. */
#include "bench/bench.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Takes bytes up to the end of a line. False: there is more to come. What does not fit is left out. */
static bool take_line(struct hf_bench_answer *a, const uint8_t **at, const uint8_t *end)
{
    const uint8_t *newline = memchr(*at, '\n', (size_t)(end - *at)), *stop = newline ? newline : end;
    size_t n = (size_t)(stop - *at), room = sizeof a->line - 1 - a->line_len;

    if (n > room)
        n = room;
    memcpy(a->line + a->line_len, *at, n);
    a->line_len += (uint32_t)n;
    *at = newline ? newline + 1 : end;
    if (!newline)
        return false;
    if (a->line_len > 0 && a->line[a->line_len - 1] == '\r')
        a->line_len--;
    a->line[a->line_len] = 0;
    return true;
}

/* What a line says: how many elements or bytes follow it. False: it is not of the protocol. */
static bool read_line(struct hf_bench_answer *a)
{
    char kind = a->line[0];
    int64_t n = 0;

    if (kind == '-' && !a->has_error) {
        a->has_error = true;
        memcpy(a->error, a->line + 1, a->line_len);
    }
    if (kind == '+' || kind == '-')
        return true;
    if ((kind != ':' && kind != '$' && kind != '*') || !hf_parse_int64(hf_slice(a->line + 1, a->line_len - 1), &n))
        return false;
    if (kind == ':')
        a->integer = n;
    else if (kind == '*' && n > 0)
        a->left += (uint64_t)n;
    else if (kind == '$' && n >= 0)
        a->skip = (uint64_t)n + 2;
    return true;
}

int hf_bench_answer_read(struct hf_bench_answer *a, const uint8_t **at, const uint8_t *end)
{
    if (a->left == 0)
        a->left = 1;
    while (*at < end) {
        if (a->skip == 0) {
            if (!take_line(a, at, end))
                return 0;
            if (a->line_len == 0 || !read_line(a))
                return -1;
            a->line_len = 0;
        }
        if (a->skip > (uint64_t)(end - *at)) {
            a->skip -= (uint64_t)(end - *at);
            *at = end;
            return 0;
        }
        *at += a->skip;
        a->skip = 0;
        if (--a->left == 0)
            return 1;
    }
    return 0;
}

/* ---- HTTP: `integer` is the status, and `line` keeps the beginning of the body -------------------------------------
 */

/* The value of the first member with this name, or `otherwise`. */
static struct hf_slice find_member(const char *json, const char *name, const char *otherwise)
{
    const char *at = strstr(json, name);

    return at ? hf_slice(at + strlen(name), strcspn(at + strlen(name), "\"")) : hf_slice_str(otherwise);
}

static void end_response(struct hf_bench_answer *a)
{
    a->line[a->line_len] = 0;
    if (!a->has_error && (a->integer != 200 || strstr(a->line, "\"type\":\"error\""))) {
        struct hf_slice code = find_member(a->line, "\"code\":\"", "ERR");
        struct hf_slice message = find_member(a->line, "\"message\":\"", "the request was refused");

        a->has_error = true;
        snprintf(a->error, sizeof a->error, "%.*s %.*s", (int)code.len, code.ptr, (int)message.len, message.ptr);
    }
    a->integer = 0;
    a->line_len = 0;
    a->is_in_body = false;
}

/* Returns false if the line is not part of an HTTP response with a known length. */
static bool read_header(struct hf_bench_answer *a)
{
    if (a->integer == 0)
        return a->line_len >= 12 && memcmp(a->line, "HTTP/1.", 7) == 0 &&
               hf_parse_int64(hf_slice(a->line + 9, 3), &a->integer);
    if (strncasecmp(a->line, "Content-Length:", 15) == 0)
        a->skip = strtoull(a->line + 15, NULL, 10);
    a->is_in_body = a->line_len == 0;
    return strncasecmp(a->line, "Transfer-Encoding:", 18) != 0;
}

int hf_bench_answer_read_http(struct hf_bench_answer *a, const uint8_t **at, const uint8_t *end)
{
    size_t n, room;

    while (!a->is_in_body) {
        if (*at == end || !take_line(a, at, end))
            return 0;
        if (!read_header(a))
            return -1;
        a->line_len = 0;
    }
    n = a->skip < (uint64_t)(end - *at) ? (size_t)a->skip : (size_t)(end - *at);
    room = sizeof a->line - 1 - a->line_len;
    memcpy(a->line + a->line_len, *at, n < room ? n : room);
    a->line_len += (uint32_t)(n < room ? n : room);
    *at += n;
    a->skip -= n;
    if (a->skip > 0)
        return 0;
    end_response(a);
    return 1;
}
