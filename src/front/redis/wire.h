/* wire.h: the codec of a Redis connection (base/codec.h), and the blocks that it exchanges with the loop thread.
 *
 * The codec parses ahead with the limits that it last received, which may be outdated when the command runs (AUTH,
 * RESET, CONFIG SET). The loop thread therefore checks a command again if the limits of its block are not the current
 * ones. The codec does not refuse a command by itself: it pauses, and asks for the limits that apply once all earlier
 * commands have run. It also pauses in a large command, until the loop thread has reserved the memory. */
#ifndef HF_REDIS_WIRE_H
#define HF_REDIS_WIRE_H

#include "base/codec.h"
#include "base/stats.h"
#include "command/command.h"
#include "resp/resp.h"

enum hf_net_input_kind {
    HF_NET_INPUT_COMMAND,
    HF_NET_INPUT_INLINE,
    HF_NET_INPUT_REFUSED,   /* exceeds a limit and is skipped; the only word is the error */
    HF_NET_INPUT_MALFORMED, /* the last input; the only word is the error */
    HF_NET_INPUT_TLS,       /* the last input: the connection began with a TLS handshake record */
};

/* A record from the codec. The bytes of the words follow it, unless they are in hf_net_block.large. */
struct hf_net_input {
    const struct hf_command *command; /* NULL if hf_command_resolve has failed */
    size_t size;                      /* of the record */
    enum hf_net_input_kind kind;
    uint32_t n_words;
    struct hf_slice words[];
};

enum hf_net_output_kind {
    HF_NET_OUTPUT_SHORT,    /* one or more flat replies, which follow the record in the block */
    HF_NET_OUTPUT_REPLY,    /* a flat reply, or its first part */
    HF_NET_OUTPUT_PART,     /* the next part of that reply */
    HF_NET_OUTPUT_RAW,      /* bytes that are sent unchanged */
    HF_NET_OUTPUT_LIMITS,   /* the limits have changed */
    HF_NET_OUTPUT_CONTINUE, /* the response to hf_net_block.is_paused, with the limits for the next command */
    HF_NET_OUTPUT_IGNORE,   /* further input is read and discarded */
    HF_NET_OUTPUT_STORE,    /* the codec pauses, but reads some more input, so that its end can arrive */
};

/* A record for the codec. */
struct hf_net_output {
    enum hf_net_output_kind kind;
    int protocol;
    union {
        struct {
            struct hf_buf bytes; /* owned; REPLY and RAW only */
            size_t until;        /* the offset in the flat reply at which this part ends */
            uint64_t index;      /* sent before the reply as an attribute; 0 = none */
        };
        struct {
            struct hf_resp_limits limits;
            const char *refusal; /* static; the error for the command of hf_net_block.wanted. NULL = it has room */
        };
    };
};

/* A message in either direction. The loop thread reuses a block of input for its output, so that the codec's thread
 * both allocates and frees it. */
struct hf_net_block {
    struct hf_message message;
    size_t at, len, cap; /* of the records; those before `at` are consumed */
    bool is_output;
    size_t load;     /* its part of hf_net_wire_load */
    size_t short_at; /* the offset of the replies of the last record; 0 unless that is HF_NET_OUTPUT_SHORT */
    /* input only */
    bool is_paused;               /* the codec waits for HF_NET_OUTPUT_CONTINUE after these records */
    bool is_skipping, skips_line; /* the state of the parser after these records */
    size_t wanted;                /* with is_paused: the memory for the next command; 0 = it needs no reservation */
    const struct hf_command *row; /* with `wanted`: the row of its first word, or NULL */
    size_t received;              /* bytes read since the previous block */
    uint64_t received_ms;
    struct hf_resp_limits limits; /* with which the records were parsed */
    struct hf_buf large;          /* the input buffer that contains the words of the last record; usually empty */
    alignas(8) uint8_t records[];
};

/* Returns the stream that replaces `s`, as hf_codec_attach does. The codec adds the bytes that it encodes to `sent`. */
struct hf_stream *hf_net_wire_attach(struct hf_stream *s, const struct hf_resp_limits *limits, struct hf_counter *sent,
                                     const struct hf_stream_events *events, void *data);
/* Frees a block and what its records own. Accepts NULL. */
void hf_net_block_free(struct hf_net_block *b);
/* Counts a block of output as load until it is freed. The total is that of the process, like its I/O threads. */
void hf_net_block_count_load(struct hf_net_block *b);
/* Returns the work, in bytes, that the I/O threads have yet to do for those blocks. */
size_t hf_net_wire_load(void);
/* Converts a consumed block of input to an empty block of output. */
void hf_net_block_reuse(struct hf_net_block *b);
/* Appends a record to *b, which may be NULL and may move. `bytes` is an estimate of its output. */
void hf_net_block_put(struct hf_net_block **b, const struct hf_net_output *record, size_t bytes);
/* The same for a flat reply that is copied, which is cheaper than a buffer of its own if it is short. */
void hf_net_block_put_short(struct hf_net_block **b, struct hf_slice reply, int protocol);

#endif
