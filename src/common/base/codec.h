/* codec.h: the part of a protocol that needs no state of the node: it converts the input of a stream to messages, and
 * messages to output. The codec of a proxy (uv/io.h) runs on its I/O thread; that of any other stream runs inline.
 *
 *     owner, on the loop thread                  codec, on the I/O thread or inline
 *       on_message   <--------------------------   hf_codec_emit  <-- decode  <-- socket
 *       hf_codec_send  ------------------------>   encode  ---------------------> socket
 *
 * The two sides share nothing but messages, which change their owner as they pass. A message to the codec need not
 * produce output: it may also carry new limits, or memory to be freed. Messages, hf_stream_write and hf_stream_close
 * take effect in the order of the calls; on_end follows all messages. The methods of a codec never run within each
 * other, and on_message never runs within one of them or within a call of the owner.
 *
 * The codec decodes ahead of its owner by a bounded amount. After hf_stream_read_stop, messages wait here. */
#ifndef HF_BASE_CODEC_H
#define HF_BASE_CODEC_H

#include "base/buf.h"
#include "base/env.h"

#include <stdatomic.h>

/* Embedded in the messages of a protocol. */
struct hf_message {
    struct hf_message *next;
    /* From the codec: its memory, which limits reading ahead. To the codec: an estimate of its output, which
     * hf_stream_queued includes until it is encoded. */
    size_t bytes;
};

struct hf_codec_ops {
    /* Consumes all of the input, and keeps whatever it cannot decode yet. */
    void (*decode)(struct hf_stream_codec *codec, const uint8_t *bytes, size_t n);
    /* Takes over the list of one hf_codec_send. What it appends to `out` is written when it returns. `out` is empty at
     * first, and may be exchanged for another buffer (hf_buf_move). */
    void (*encode)(struct hf_stream_codec *codec, struct hf_message *first, struct hf_buf *out);
    /* Frees one message of either direction that will not be delivered. Runs on either thread. */
    void (*discard)(struct hf_message *m);
    /* Frees the codec, after the owner's on_close. */
    void (*free)(struct hf_stream_codec *codec);
};

/* Embedded in the codec of a protocol. All members are private. */
struct hf_stream_codec {
    /* the owner's side */
    struct hf_stream stream;
    const struct hf_codec_ops *ops;
    struct hf_message *held, **held_last;
    size_t held_bytes;
    struct hf_task task;
    bool is_stopped, is_under_stopped, is_end_held, is_closed;
    /* the codec's side */
    struct hf_stream *wire;
    void (*emit)(struct hf_stream_codec *codec, struct hf_message *m); /* m is NULL for the end of the input */
    void *carrier;                                                     /* for `emit` */
    bool is_paused, is_throttled, is_reading_ahead, has_ended;
    _Atomic uint64_t received, sent;
    _Atomic size_t kept;
    _Atomic uint32_t payer;
};

/* ---- for the owner ------------------------------------------------------------------------------- */

/* Call it in on_accept, instead of setting s->events and s->data. Returns the stream that replaces `s`. Afterwards, the
 * owner must not use the protocol's members of the codec. */
struct hf_stream *hf_codec_attach(struct hf_stream_codec *codec, const struct hf_codec_ops *ops, struct hf_stream *s,
                                  const struct hf_stream_events *events, void *data);
/* Charges the allocations of the codec, and of on_message, to this payer (base/payer.h). */
void hf_codec_set_payer(struct hf_stream *s, uint32_t payer);
/* Passes a list of messages to `encode`, or discards it if the stream is closed. `s` is from hf_codec_attach. */
void hf_codec_send(struct hf_stream *s, struct hf_message *first);
/* The bytes that `decode` has received and `encode` has produced so far. */
uint64_t hf_codec_received(struct hf_stream *s);
uint64_t hf_codec_sent(struct hf_stream *s);
/* The memory of undelivered input: the messages that wait here, plus the latest hf_codec_note_kept. */
size_t hf_codec_buffered(struct hf_stream *s);

/* ---- for the codec, within decode and encode ----------------------------------------------------- */

static inline void hf_codec_emit(struct hf_stream_codec *codec, struct hf_message *m)
{
    codec->emit(codec, m);
}

/* Suspends or resumes reading, for a codec that needs a message from its owner to continue. It keeps the rest of its
 * input and decodes it in `encode`. `decode` may still be called with input that had been read. The end of the input is
 * not reported during a pause. */
void hf_codec_pause(struct hf_stream_codec *codec, bool is_paused);

/* Reads in spite of a pause and of hf_stream_read_stop. The codec must limit what it keeps. */
void hf_codec_read_ahead(struct hf_stream_codec *codec, bool is_reading_ahead);

/* Publishes the memory of incomplete input. */
static inline void hf_codec_note_kept(struct hf_stream_codec *codec, size_t bytes)
{
    atomic_store_explicit(&codec->kept, bytes, memory_order_relaxed);
}

/* ---- for proxies, on the codec's thread ---------------------------------------------------------- */

void hf_codec_input(struct hf_stream_codec *codec, const uint8_t *bytes, size_t n);
/* Returns the result of the write. */
int hf_codec_output(struct hf_stream_codec *codec, struct hf_message *first);
void hf_codec_discard(const struct hf_stream_codec *codec, struct hf_message *first);
/* The input has ended. */
void hf_codec_end(struct hf_stream_codec *codec);
/* Suspends or resumes reading on behalf of the owner. */
void hf_codec_throttle(struct hf_stream_codec *codec, bool is_throttled);
/* Frees the output buffer of the calling thread. */
void hf_codec_leave_thread(void);

#endif
