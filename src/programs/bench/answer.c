/* answer.c: finds the boundaries of replies. `holdfast bench` needs only their errors and, for sessions, an integer, so
 * replies are skipped without being copied. See bench.h. */
#include "bench/bench.h"

#include <stdio.h>
#include <string.h>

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
