/* parse.c: the incremental request parser, which turns a client's bytes into the arguments of one command.
 *
 * The first byte selects one of two forms:
 *   "*<count>\r\n", then count times "$<length>\r\n<bytes>\r\n"; count <= 0 is an empty command
 *   anything else: an inline command, one line that ends in \n or \r\n and is split as base/words.h describes
 * As in Redis, the two bytes after a number and after a bulk string are not checked.
 *
 * Only inline arguments are copied. Between calls the parser keeps only offsets, because the input may move: `line` is
 * the start of the current line, `pos` is how far it has been searched, and spans[] locates the finished arguments.
 * Memory is allocated for data that has arrived, never for what a header announces.
 *
 * A command that exceeds a limit is skipped, not buffered. Closing the connection instead would reset it while the
 * client is still sending, and the client would never read the error. */
#include "resp/resp.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "base/words.h"

#include <inttypes.h>
#include <stdio.h>

#define WORDS_AT_FIRST   8
#define SHORT_DIGITS_MAX 4

void hf_resp_parser_init(struct hf_resp_parser *p, const struct hf_resp_limits *limits)
{
    memset(p, 0, sizeof *p);
    p->limits = limits;
    p->bulk_len = -1;
}

void hf_resp_parser_free(struct hf_resp_parser *p)
{
    const struct hf_resp_limits *limits = p->limits;

    hf_free(p->args.at);
    hf_free(p->spans);
    hf_buf_free(&p->scratch);
    hf_resp_parser_init(p, limits);
}

static void restart(struct hf_resp_parser *p)
{
    p->pos = 0;
    p->line = 0;
    p->words_left = 0;
    p->bulk_len = -1;
    p->needed = 0;
}

static enum hf_resp_status fail(struct hf_resp_parser *p, const char *what)
{
    p->is_skipping = false;
    snprintf(p->error, sizeof p->error, "ERR Protocol error: %s", what);
    return HF_RESP_ERROR;
}

/* `what` is the text of Redis. The rest of the command is skip_bytes of the input, and then p->words_left words. */
static enum hf_resp_status refuse(struct hf_resp_parser *p, const char *what, const char *limit, uint64_t max,
                                  uint64_t skip_bytes)
{
    snprintf(p->error, sizeof p->error, "ERR Protocol error: %s (%s is %" PRIu64 ")", what, limit, max);
    p->is_skipping = true;
    p->skip_bytes = skip_bytes;
    p->line = p->pos = p->needed = 0;
    p->args.n = 0;
    return HF_RESP_ERROR;
}

static enum hf_resp_status refuse_words(struct hf_resp_parser *p, uint64_t skip_bytes)
{
    if (p->limits->is_unauthenticated)
        return refuse(p, "unauthenticated multibulk length", "the limit before AUTH", p->limits->args_max, skip_bytes);
    return refuse(p, "invalid multibulk length", "max-args", p->limits->args_max, skip_bytes);
}

/* The word of n bytes at p->line. */
static enum hf_resp_status refuse_word(struct hf_resp_parser *p, uint64_t n, uint64_t max)
{
    uint64_t end = p->line + n + 2;

    p->words_left--;
    if (n <= max)
        return refuse(p, "too big request", "client-query-buffer-limit", p->limits->query_bytes_max, end);
    if (p->limits->is_unauthenticated)
        return refuse(p, "unauthenticated bulk length", "the limit before AUTH", max, end);
    return refuse(p, "invalid bulk length", "proto-max-bulk-len", max, end);
}

static void grow_words(struct hf_resp_parser *p)
{
    p->cap = p->cap == 0 ? WORDS_AT_FIRST : p->cap * 2;
    p->spans = hf_realloc(p->spans, p->cap * sizeof *p->spans);
    p->args.at = hf_realloc(p->args.at, p->cap * sizeof *p->args.at);
}

/* Reads a line with a positive number of a few digits after its type byte, as nearly all are. Returns the length of the
 * line, or 0 for any other input. */
static inline size_t read_short_number(const uint8_t *line, size_t left, size_t *out)
{
    size_t at = 2;

    if (left < SHORT_DIGITS_MAX + 3 || line[1] < '1' || line[1] > '9')
        return 0;
    for (*out = line[1] - (size_t)'0'; line[at] != '\r'; at++) {
        size_t digit = line[at] - (size_t)'0';

        if (digit > 9 || at > SHORT_DIGITS_MAX)
            return 0;
        *out = *out * 10 + digit;
    }
    return at + 2;
}

/* Find the number line that begins at p->line, past its type byte. MORE, COMMAND (*out is the number, *end the
 * offset after the line) or ERROR (not a number: *too_long tells which error it is). */
static inline enum hf_resp_status read_number(struct hf_resp_parser *p, struct hf_slice input, int64_t *out,
                                              bool *too_long)
{
    const uint8_t *line = input.ptr + p->line;
    size_t left = input.len - p->line;
    size_t number, short_len = read_short_number(line, left, &number), window, from;
    const uint8_t *cr;

    if (short_len != 0) {
        *out = (int64_t)number;
        p->pos = p->line += short_len;
        return HF_RESP_COMMAND;
    }

    /* A line may have at most inline_bytes_max bytes before its CR, whether or not the CR is already here: the answer
     * must not depend on how the input was cut. */
    *too_long = false;
    from = p->pos - p->line;
    window =
        (uint64_t)left > (uint64_t)p->limits->inline_bytes_max + 1 ? (size_t)p->limits->inline_bytes_max + 1 : left;
    cr = from < window ? memchr(line + from, '\r', window - from) : NULL;
    if (cr == NULL) {
        p->pos = p->line + window;
        if (window > p->limits->inline_bytes_max) {
            *too_long = true;
            return HF_RESP_ERROR;
        }
        return HF_RESP_MORE;
    }
    p->pos = (size_t)(cr - input.ptr);
    if (p->pos + 2 > input.len)
        return HF_RESP_MORE;
    if (!hf_parse_int64(hf_slice(line + 1, (size_t)(cr - line) - 1), out))
        return HF_RESP_ERROR;
    p->line = p->pos + 2;
    p->pos = p->line;
    return HF_RESP_COMMAND;
}

static enum hf_resp_status split_line(struct hf_resp_parser *p, struct hf_slice line)
{
    p->args.n = 0;
    p->scratch.len = 0;
    hf_buf_reserve(&p->scratch, line.len); /* unquoting only shortens, so the finished words never move */
    for (;;) {
        size_t start = p->scratch.len;
        enum hf_word found = hf_words_next(&line, &p->scratch);

        if (found == HF_WORD_NONE)
            return HF_RESP_COMMAND;
        if (p->args.n == p->limits->args_max) {
            p->skips_line = true;
            return refuse_words(p, 0);
        }
        if (found != HF_WORD_FOUND)
            return fail(p, "unbalanced quotes in request");
        if (p->args.n == p->cap)
            grow_words(p);
        p->args.at[p->args.n++] = hf_slice(p->scratch.data + start, p->scratch.len - start);
    }
}

static enum hf_resp_status parse_inline(struct hf_resp_parser *p, struct hf_slice input, size_t *consumed)
{
    size_t max = p->limits->inline_bytes_max, len;
    size_t window = input.len > max + 1 ? max + 1 : input.len;
    const uint8_t *lf = p->pos < window ? memchr(input.ptr + p->pos, '\n', window - p->pos) : NULL;
    enum hf_resp_status status;

    if (lf == NULL) {
        p->pos = window;
        if (window <= max)
            return HF_RESP_MORE;
        p->skips_line = true;
        return refuse(p, "too big inline request", "the limit for a line", max, 0);
    }
    len = (size_t)(lf - input.ptr);
    *consumed = len + 1;
    if (len != 0 && input.ptr[len - 1] == '\r')
        len--;
    status = split_line(p, hf_slice(input.ptr, len));
    restart(p);
    return status;
}

/* The line "$<length>" at p->line. COMMAND: *out is the length, and p->line the offset of the bytes. */
static inline enum hf_resp_status read_length(struct hf_resp_parser *p, struct hf_slice input, int64_t *out)
{
    size_t line = p->line;
    bool too_long = false;

    if (line >= input.len)
        return HF_RESP_MORE;
    switch (read_number(p, input, out, &too_long)) {
    case HF_RESP_MORE:
        return HF_RESP_MORE;
    case HF_RESP_ERROR:
        if (too_long)
            return fail(p, "too big bulk count string");
        *out = -1;
        break;
    case HF_RESP_COMMAND:
        break;
    }
    if (input.ptr[line] != '$') {
        bool is_printable = input.ptr[line] >= ' ' && input.ptr[line] <= '~';
        char what[32];

        snprintf(what, sizeof what, "expected '$', got '%c'", is_printable ? input.ptr[line] : '?');
        return fail(p, what);
    }
    return *out < 0 ? fail(p, "invalid bulk length") : HF_RESP_COMMAND;
}

/* The next part of a refused command, as an empty command. */
static enum hf_resp_status skip(struct hf_resp_parser *p, struct hf_slice input, size_t *consumed)
{
    if (p->skips_line) {
        const uint8_t *lf = memchr(input.ptr, '\n', input.len);

        *consumed = lf != NULL ? (size_t)(lf - input.ptr) + 1 : input.len;
        p->is_skipping = p->skips_line = lf == NULL;
        return HF_RESP_COMMAND;
    }
    if (p->skip_bytes == 0) {
        int64_t n;
        enum hf_resp_status status = read_length(p, input, &n);

        if (status != HF_RESP_COMMAND)
            return status;
        p->skip_bytes = p->line + (uint64_t)n + 2;
        p->line = p->pos = 0;
        p->words_left--;
    }
    *consumed = p->skip_bytes < input.len ? (size_t)p->skip_bytes : input.len;
    p->skip_bytes -= *consumed;
    p->is_skipping = p->skip_bytes != 0 || p->words_left != 0;
    return HF_RESP_COMMAND;
}

static enum hf_resp_status parse_words(struct hf_resp_parser *p, struct hf_slice input, size_t *consumed)
{
    while (p->words_left > 0) {
        if (p->bulk_len < 0) {
            uint64_t max = p->limits->bulk_bytes_max < HF_RESP_BULK_BYTES_LIMIT ? p->limits->bulk_bytes_max
                                                                                : HF_RESP_BULK_BYTES_LIMIT;
            int64_t n;
            enum hf_resp_status status = read_length(p, input, &n);

            if (status != HF_RESP_COMMAND)
                return status;
            if ((uint64_t)n > max || p->line + (uint64_t)n + 2 > p->limits->query_bytes_max)
                return refuse_word(p, (uint64_t)n, max);
            p->bulk_len = n;
        }
        if (input.len - p->line < (size_t)p->bulk_len + 2) {
            p->needed = p->line + (size_t)p->bulk_len + 2;
            return HF_RESP_MORE;
        }
        if (p->args.n == p->cap)
            grow_words(p);
        p->spans[p->args.n].offset = p->line;
        p->spans[p->args.n].len = (size_t)p->bulk_len;
        p->args.n++;
        p->line += (size_t)p->bulk_len + 2;
        p->pos = p->line;
        p->bulk_len = -1;
        p->needed = 0;
        p->words_left--;
    }
    for (uint32_t i = 0; i < p->args.n; i++)
        p->args.at[i] = hf_slice(input.ptr + p->spans[i].offset, p->spans[i].len);
    *consumed = p->line;
    restart(p);
    return HF_RESP_COMMAND;
}

/* Parses a command that is complete and within all limits, without the state for resuming. Returns its length, or 0 if
 * it needs the general parser. */
static size_t parse_whole(struct hf_resp_parser *p, struct hf_slice input)
{
    size_t n, len, at = read_short_number(input.ptr, input.len, &n);
    uint64_t len_max = p->limits->bulk_bytes_max;

    if (at == 0 || n > p->cap || n > p->limits->args_max)
        return 0;
    for (struct hf_slice *word = p->args.at, *end = word + n; word != end; word++) {
        const uint8_t *line = input.ptr + at;
        size_t head = read_short_number(line, input.len - at, &len);

        if (head == 0 || *line != '$' || len > len_max)
            return 0;
        *word = hf_slice(line + head, len);
        at += head + len + 2;
        if (at > input.len)
            return 0;
    }
    p->args.n = (uint32_t)n;
    return at <= p->limits->query_bytes_max ? at : 0;
}

enum hf_resp_status hf_resp_parse(struct hf_resp_parser *p, struct hf_slice input, size_t *consumed)
{
    bool too_long = false;
    int64_t n;

    *consumed = 0;
    if (input.len == 0)
        return HF_RESP_MORE;
    if (p->is_skipping)
        return skip(p, input, consumed);
    if (p->words_left > 0)
        return parse_words(p, input, consumed);
    if (input.ptr[0] != '*')
        return parse_inline(p, input, consumed);
    if (p->pos == 0 && (*consumed = parse_whole(p, input)) != 0)
        return HF_RESP_COMMAND;

    switch (read_number(p, input, &n, &too_long)) {
    case HF_RESP_MORE:
        return HF_RESP_MORE;
    case HF_RESP_ERROR:
        return fail(p, too_long ? "too big mbulk count string" : "invalid multibulk length");
    case HF_RESP_COMMAND:
        break;
    }
    if (n > (int64_t)p->limits->args_max) {
        p->words_left = n;
        return refuse_words(p, p->line);
    }
    p->args.n = 0;
    if (n <= 0) {
        *consumed = p->line;
        restart(p);
        return HF_RESP_COMMAND;
    }
    p->words_left = n;
    return parse_words(p, input, consumed);
}

struct hf_slice hf_resp_name(const struct hf_resp_parser *p, struct hf_slice input)
{
    return p->args.n != 0 ? hf_slice(input.ptr + p->spans[0].offset, p->spans[0].len) : hf_slice_str("");
}

void hf_resp_reject(struct hf_resp_parser *p)
{
    bool is_in_word = p->bulk_len >= 0;

    HF_ASSERT(p->words_left > 0);
    p->words_left -= is_in_word;
    (void)refuse(p, "rejected", "the size", p->needed, is_in_word ? p->needed : p->line);
    p->bulk_len = -1;
}

/* The length of "$<n>\r\n" or "*<n>\r\n". */
static uint64_t header_bytes(uint64_t n)
{
    uint64_t bytes = 4;

    for (; n >= 10; n /= 10)
        bytes++;
    return bytes;
}

bool hf_resp_fits(struct hf_resp_parser *p, const struct hf_args *args, uint64_t *bytes)
{
    const struct hf_resp_limits *limits = p->limits;
    bool fits = args->n <= limits->args_max;

    *bytes = header_bytes(args->n);
    if (!fits)
        (void)refuse_words(p, 0);
    for (uint32_t i = 0; fits && i < args->n; i++) {
        uint64_t n = args->at[i].len;

        *bytes += header_bytes(n) + n + 2;
        fits = n <= limits->bulk_bytes_max && *bytes <= limits->query_bytes_max;
        if (!fits)
            (void)refuse_word(p, n, limits->bulk_bytes_max);
    }
    p->is_skipping = false;
    restart(p);
    return fits;
}
