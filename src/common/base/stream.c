/* stream.c: definitions shared by all kinds of streams. See env.h. */
#include "base/env.h"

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
