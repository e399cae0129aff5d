/* text.c: see text.h. */
#include "base/text.h"

#include "base/open.h"
#include "base/utf8.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define MARK       "\xef\xbb\xbf" /* the byte order mark in UTF-8 */
#define BLANKS     " \t"
#define READ_BYTES (1u << 16)

/* ---- a stream of lines ------------------------------------------------------------------------------- */

static ssize_t read_more(struct hf_text_stream *in)
{
    size_t room = sizeof in->bytes - in->end, n = in->source.len < room ? in->source.len : room;

    if (in->fd >= 0)
        return read(in->fd, in->bytes + in->end, room);
    if (n > 0) {
        memcpy(in->bytes + in->end, in->source.ptr, n);
        in->source = hf_slice(in->source.ptr + n, in->source.len - n);
    }
    return (ssize_t)n;
}

/* Waits until n bytes are buffered or the input ends. Returns how many are buffered. */
static size_t fill(struct hf_text_stream *in, size_t n)
{
    while (in->end - in->at < n && !in->has_ended) {
        ssize_t got;

        if (in->at > 0) {
            memmove(in->bytes, in->bytes + in->at, in->end - in->at);
            in->end -= in->at;
            in->at = 0;
        }
        got = read_more(in);
        if (got > 0)
            in->end += (size_t)got;
        else if (got == 0 || errno != EINTR)
            in->has_ended = true;
        in->has_failed = got < 0 && in->has_ended;
    }
    return in->end - in->at;
}

static bool starts_with(struct hf_text_stream *in, const char *bytes, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (fill(in, i + 1) <= i || in->bytes[in->at + i] != (uint8_t)bytes[i])
            return false;
    return true;
}

int hf_text_stream_peek(struct hf_text_stream *in)
{
    if (in->number == 0 && starts_with(in, MARK, 3))
        in->at += 3;
    return fill(in, 1) ? in->bytes[in->at] : -1;
}

struct hf_slice hf_text_stream_take(struct hf_text_stream *in)
{
    size_t n = fill(in, 1);

    in->at += n;
    return hf_slice(in->bytes + in->at - n, n);
}

/* The advice names UTF-16 where the first bytes show it, because a wrong conversion would make a key file useless. */
static bool check_line(const struct hf_text_stream *in, struct hf_slice line, char *why, size_t why_size)
{
    bool has_zero = line.len != 0 && memchr(line.ptr, 0, line.len);
    const char *encoding = "ENCODING";

    if (!has_zero && (in->is_binary || hf_utf8_valid_len(line) == line.len))
        return true;
    if (hf_has_prefix_str(line, "\xff\xfe") || hf_has_prefix_str(line, "\xfe\xff"))
        encoding = line.len >= 4 && line.ptr[2] == 0 && line.ptr[3] == 0 ? "UTF-32" : "UTF-16";
    else if (in->number == 1 && line.len >= 2 && (line.ptr[0] == 0) != (line.ptr[1] == 0))
        encoding = line.ptr[0] == 0 ? "UTF-16BE" : "UTF-16LE";
    snprintf(why, why_size, "line %" PRIu64 " %s: convert the text with `iconv -f %s -t UTF-8 FILE >NEW`", in->number,
             has_zero ? "has a zero byte" : "is not UTF-8", encoding);
    return false;
}

/* The quote that is open after a character, or 0. The rules are those of redis-cli. */
struct quotes {
    int32_t open;
    bool is_escaped; /* the next character is escaped */
};

static void follow_quotes(struct quotes *q, int32_t c)
{
    bool was_escaped = q->is_escaped;

    /* Inside single quotes a backslash escapes only a quote, so two backslashes do not cancel out. */
    q->is_escaped = q->open && c == '\\' && (q->open == '\'' || !was_escaped);
    if (!q->open && (c == '"' || c == '\''))
        q->open = c;
    else if (q->open == c && !was_escaped)
        q->open = 0;
}

int hf_text_stream_next(struct hf_text_stream *in, struct hf_buf *line, char *why, size_t why_size)
{
    struct quotes quotes = {0};
    bool has_any = false;

    line->len = 0;
    in->number++;
    for (;;) {
        int c = hf_text_stream_peek(in);

        if (in->is_after_cr && c >= 0) {
            in->is_after_cr = false;
            if (c == '\n') {
                in->at++;
                continue;
            }
            in->is_cr_alone = in->is_cr_alone || in->number == 2;
        }
        if (c < 0)
            break;
        in->at++;
        has_any = true;
        if (c == '\n')
            break;
        if (c == '\r' && (!quotes.open || in->is_cr_alone || hf_text_stream_peek(in) == '\n')) {
            in->is_after_cr = true;
            break;
        }
        if (in->has_quotes)
            follow_quotes(&quotes, c);
        hf_buf_put_u8(line, (uint8_t)c);
        /* Concatenated files have a mark each. */
        if (line->len == 3 && memcmp(line->data, MARK, 3) == 0 && !in->is_in_literal)
            line->len = 0;
    }
    if (in->has_failed) {
        snprintf(why, why_size, "the input cannot be read");
        return -1;
    }
    /* DOS ends a text with Ctrl-Z. */
    if (line->len == 1 && line->data[0] == 0x1a && hf_text_stream_peek(in) < 0)
        return 0;
    return check_line(in, hf_buf_slice(line), why, why_size) ? has_any : -1;
}

bool hf_text_stream_had_lone_cr(struct hf_text_stream *in)
{
    return in->is_after_cr && hf_text_stream_peek(in) != '\n';
}

bool hf_text_stream_is_idle(const struct hf_text_stream *in)
{
    struct pollfd input = {.fd = in->fd, .events = POLLIN};

    return in->end - in->at <= (in->is_after_cr ? 1u : 0u) && poll(&input, 1, 0) == 0;
}

/* ---- a whole text ------------------------------------------------------------------------------------ */

int hf_text_decode(struct hf_slice bytes, bool is_binary, struct hf_buf *out, char *why, size_t why_size)
{
    struct hf_text_stream in = {.fd = -1, .source = bytes, .is_binary = is_binary};
    struct hf_buf line = {0};
    size_t before = out->len;
    int taken;

    while ((taken = hf_text_stream_next(&in, &line, why, why_size)) > 0) {
        hf_buf_put(out, line.data, line.len);
        hf_buf_put_u8(out, '\n');
    }
    hf_buf_free(&line);
    if (taken < 0)
        out->len = before;
    *hf_buf_reserve(out, 1) = 0;
    return taken < 0 ? HF_E_INVALID : 0;
}

static int system_error(char *why, size_t why_size)
{
    int rc = hf_err_from_errno(errno);

    snprintf(why, why_size, "%s", errno == EISDIR ? "it is a directory" : hf_strerror(rc));
    return rc;
}

int hf_text_read_fd(int fd, size_t bytes_max, struct hf_buf *out, char *why, size_t why_size)
{
    struct hf_buf bytes = {0};
    ssize_t n;
    int rc;

    do {
        n = read(fd, hf_buf_reserve(&bytes, READ_BYTES), READ_BYTES);
        bytes.len += n > 0 ? (size_t)n : 0;
    } while ((n > 0 && bytes.len <= bytes_max) || (n < 0 && errno == EINTR));
    if (n < 0) {
        rc = system_error(why, why_size);
    } else if (bytes.len > bytes_max) {
        snprintf(why, why_size, "it is longer than %zu bytes", bytes_max);
        rc = HF_E_LIMIT;
    } else {
        rc = hf_text_decode(hf_buf_slice(&bytes), false, out, why, why_size);
    }
    hf_buf_free(&bytes);
    return rc;
}

int hf_text_read(const char *path, size_t bytes_max, struct hf_buf *out, char *why, size_t why_size)
{
    int fd = hf_open(path, O_RDONLY | O_CLOEXEC, 0), rc;

    if (fd < 0)
        return system_error(why, why_size);
    rc = hf_text_read_fd(fd, bytes_max, out, why, why_size);
    close(fd);
    return rc;
}

char *hf_text_next_line(struct hf_text_cursor *c)
{
    while (c->rest != NULL && *c->rest != 0) {
        char *line = c->rest + strspn(c->rest, BLANKS), *end = line + strcspn(line, "\n");

        c->rest = *end ? end + 1 : end;
        c->number++;
        while (end > line && strchr(BLANKS, end[-1]))
            end--;
        *end = 0;
        if (*line)
            return line;
    }
    return NULL;
}
