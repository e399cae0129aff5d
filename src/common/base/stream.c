/* stream.c: definitions shared by all kinds of streams. See env.h. */
#include "base/env.h"

int hf_stream_write_two(struct hf_stream *s, struct hf_slice first, struct hf_slice second)
{
    int rc;

    if (s->ops->write_two != NULL)
        return s->ops->write_two(s, first, second);
    rc = hf_stream_write(s, first.ptr, first.len);
    return rc != 0 || second.len == 0 ? rc : hf_stream_write(s, second.ptr, second.len);
}

int hf_stream_give(struct hf_stream *s, struct hf_buf *bytes)
{
    bool is_taken = s->ops->give != NULL && bytes->len >= HF_BUF_LARGE_BYTES / 4;
    int rc = is_taken ? s->ops->give(s, bytes) : hf_stream_write(s, bytes->data, bytes->len);

    bytes->len = 0;
    return rc;
}

static void ignore(struct hf_stream *s)
{
    (void)s;
}

static void ignore_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    (void)s;
    (void)bytes;
    (void)n;
}

static void ignore_close(struct hf_stream *s, int rc)
{
    (void)s;
    (void)rc;
}

const struct hf_stream_events hf_stream_ignored = {
    .on_open = ignore, .on_data = ignore_data, .on_drain = ignore, .on_close = ignore_close};
