/* psync.c: the primary's side of the replication protocol. See psync.h. */
#include "follow/psync.h"

#include "base/util.h"

#include <ctype.h>

#define LINE_BYTES_MAX 1024u

static bool skip(struct hf_slice *line, const char *prefix)
{
    size_t n = strlen(prefix);

    if (line->len < n || memcmp(line->ptr, prefix, n) != 0)
        return false;
    *line = hf_slice(line->ptr + n, line->len - n);
    return true;
}

static bool take_id(struct follow_psync *p, struct hf_slice *line)
{
    if (line->len < FOLLOW_PSYNC_ID_BYTES)
        return false;
    for (size_t i = 0; i < FOLLOW_PSYNC_ID_BYTES; i++)
        if (!isxdigit(line->ptr[i]))
            return false;
    memcpy(p->id, line->ptr, FOLLOW_PSYNC_ID_BYTES);
    return skip(line, p->id);
}

static bool parse_size(struct hf_slice text, uint64_t *size)
{
    int64_t n;

    if (!hf_parse_int64(text, &n) || n < 0)
        return false;
    *size = (uint64_t)n;
    return true;
}

static enum follow_psync_event parse_reply(struct follow_psync *p, struct hf_slice line)
{
    if (skip(&line, "+FULLRESYNC ")) {
        p->state = FOLLOW_AT_SIZE;
        return take_id(p, &line) && skip(&line, " ") && parse_size(line, &p->offset) ? FOLLOW_PSYNC_FULL
                                                                                     : FOLLOW_PSYNC_INVALID;
    }
    if (!skip(&line, "+CONTINUE") || (skip(&line, " ") && !take_id(p, &line)) || line.len != 0)
        return FOLLOW_PSYNC_INVALID;
    p->state = FOLLOW_AT_STREAM;
    return FOLLOW_PSYNC_CONTINUE;
}

static bool parse_header(struct follow_psync *p, struct hf_slice line)
{
    if (!skip(&line, "$EOF:")) {
        p->state = FOLLOW_AT_SIZED;
        return skip(&line, "$") && parse_size(line, &p->left);
    }
    if (line.len != sizeof p->mark)
        return false;
    memcpy(p->mark, line.ptr, sizeof p->mark);
    p->state = FOLLOW_AT_MARKED;
    return true;
}

/* A primary sends empty lines while it prepares a snapshot. Returns false if no complete line has arrived. */
static bool take_line(struct hf_reader *in, struct hf_slice *line)
{
    const uint8_t *end;
    size_t n;

    while (hf_reader_left(in) != 0 && *in->p == '\n')
        in->p++;
    n = hf_reader_left(in) < LINE_BYTES_MAX ? hf_reader_left(in) : LINE_BYTES_MAX;
    end = n != 0 ? memchr(in->p, '\n', n) : NULL;
    if (!end)
        return false;
    *line = hf_slice(in->p, (size_t)(end - in->p) - (end[-1] == '\r'));
    in->p = end + 1;
    return true;
}

/* The last bytes remain in the input, because they may be the beginning of the mark. */
static enum follow_psync_event take_marked(struct follow_psync *p, struct hf_reader *in, struct hf_slice *bytes)
{
    size_t n = hf_reader_left(in);
    const uint8_t *mark;

    if (n < sizeof p->mark)
        return FOLLOW_PSYNC_MORE;
    mark = memmem(in->p, n, p->mark, sizeof p->mark);
    if (mark == in->p) {
        in->p += sizeof p->mark;
        p->state = FOLLOW_AT_STREAM;
        return FOLLOW_PSYNC_COMPLETE;
    }
    *bytes = hf_read_bytes(in, mark ? (size_t)(mark - in->p) : n - sizeof p->mark + 1);
    return FOLLOW_PSYNC_SNAPSHOT;
}

enum follow_psync_event follow_psync_next(struct follow_psync *p, struct hf_reader *in, struct hf_slice *bytes)
{
    while (p->state == FOLLOW_AT_REPLY || p->state == FOLLOW_AT_SIZE) {
        if (!take_line(in, bytes))
            return hf_reader_left(in) < LINE_BYTES_MAX ? FOLLOW_PSYNC_MORE : FOLLOW_PSYNC_INVALID;
        if (skip(bytes, "-"))
            return FOLLOW_PSYNC_REFUSED;
        if (p->state == FOLLOW_AT_REPLY)
            return parse_reply(p, *bytes);
        if (!parse_header(p, *bytes))
            return FOLLOW_PSYNC_INVALID;
    }
    if (p->state == FOLLOW_AT_MARKED)
        return take_marked(p, in, bytes);
    if (p->state == FOLLOW_AT_SIZED && p->left == 0) {
        p->state = FOLLOW_AT_STREAM;
        return FOLLOW_PSYNC_COMPLETE;
    }
    if (hf_reader_left(in) == 0)
        return FOLLOW_PSYNC_MORE;
    if (p->state == FOLLOW_AT_STREAM) {
        *bytes = hf_read_bytes(in, hf_reader_left(in));
        return FOLLOW_PSYNC_STREAM;
    }
    *bytes = hf_read_bytes(in, p->left < hf_reader_left(in) ? (size_t)p->left : hf_reader_left(in));
    p->left -= bytes->len;
    return FOLLOW_PSYNC_SNAPSHOT;
}
