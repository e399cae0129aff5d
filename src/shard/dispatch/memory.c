/* memory.c: prepares the memory for the copy of a large command, as a log entry or as a message to the leader.
 *
 * Copying 64 MiB takes 5 ms, but the kernel needs ten to thirty times as long to provide the pages, and on a busy
 * machine a loop that waits for that misses its heartbeats. So the pages are touched first, a few per loop turn and for
 * one lane at a time. */
#include "dispatch/internal.h"

#define STEP_BYTES (2u << 20)

size_t hf_dispatch_copy_bytes(const struct hf_args *args)
{
    size_t bytes = HF_DISPATCH_HEADER_BYTES;

    for (uint32_t i = 0; i < args->n; i++)
        bytes += HF_DISPATCH_WORD_BYTES + args->at[i].len;
    return bytes;
}

bool hf_dispatch_take_memory(struct hf_dispatcher *d, struct hf_lane *lane, size_t bytes, struct hf_buf *out)
{
    struct hf_buf *buf = &d->memory.buf;

    if (bytes <= STEP_BYTES)
        return true;
    if (d->memory.lane != lane)
        return false;
    hf_buf_reserve(buf, bytes > buf->len ? bytes - buf->len : 0);
    if (buf->len < bytes) {
        size_t n = bytes - buf->len < STEP_BYTES ? bytes - buf->len : STEP_BYTES;

        memset(buf->data + buf->len, 0, n);
        buf->len += n;
        return false;
    }
    hf_buf_free(out);
    *out = (struct hf_buf){.data = buf->data, .cap = buf->cap};
    *buf = (struct hf_buf){0};
    d->memory.lane = NULL;
    return true;
}

void hf_dispatch_drop_memory(struct hf_dispatcher *d, struct hf_lane *lane)
{
    if (lane->turn.reserved.n != 0)
        hf_turns_unreserve(lane);
    if (d->memory.lane != lane)
        return;
    d->memory.lane = NULL;
    hf_buf_free(&d->memory.buf);
}
