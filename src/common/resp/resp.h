/* resp.h: RESP2 and RESP3, the Redis serialization protocol: an incremental request parser and a reply encoder. Neither
 * uses sockets or a clock. */
#ifndef HF_RESP_RESP_H
#define HF_RESP_RESP_H

#include "base/buf.h"
#include "value/value.h"

#include <stdint.h>

struct hf_resp_limits {
    uint64_t bulk_bytes_max;   /* one argument; never above HF_RESP_BULK_BYTES_LIMIT */
    uint64_t query_bytes_max;  /* one whole command with its framing */
    uint32_t args_max;         /* arguments of one command */
    uint32_t inline_bytes_max; /* one inline line, and one length line (Redis: 64 KiB) */
    bool is_unauthenticated;   /* bulk_bytes_max and args_max are the limits before AUTH; errors mention that */
};

#define HF_RESP_BULK_BYTES_LIMIT     (512ull << 20)
#define HF_RESP_BULK_BYTES_DEFAULT   HF_RESP_BULK_BYTES_LIMIT
#define HF_RESP_ARGS_DEFAULT         (1u << 20)
#define HF_RESP_INLINE_BYTES_DEFAULT (64u << 10)

enum hf_resp_status {
    HF_RESP_COMMAND = 1, /* args holds a command; skip it if n is 0 (an empty line or *0) */
    HF_RESP_MORE,        /* the input ends inside a command */
    HF_RESP_ERROR,       /* send `error` ("ERR Protocol error: ...") and then close, unless is_skipping */
};

/* Keeps the position in the unconsumed input between calls, so that no byte is scanned twice, however the input is
 * split. */
struct hf_resp_parser {
    const struct hf_resp_limits *limits; /* borrowed; may change between commands */
    struct hf_args args;                 /* the command just parsed; an owned array of borrowed slices */
    char error[160];
    size_t needed; /* after MORE: the input size known to be required, as a hint for buffering; 0 = unknown */
    /* The last ERROR rejected a command for its size, and the rest of that command is still to come. Further calls,
     * starting with the same input, consume it as empty commands. */
    bool is_skipping;
    bool skips_line; /* that command is inline, so its length is unknown */
    /* private */
    uint64_t skip_bytes;
    size_t line, pos;
    int64_t words_left;
    int64_t bulk_len;
    uint32_t cap;
    struct hf_resp_span {
        size_t offset, len;
    } *spans;
    struct hf_buf scratch; /* the arguments of an inline command */
};

void hf_resp_parser_init(struct hf_resp_parser *p, const struct hf_resp_limits *limits);
/* Releases the memory and discards a partial command. The parser may then be used again. */
void hf_resp_parser_free(struct hf_resp_parser *p);
/* `input` is everything received and not yet consumed. Between calls it may move and grow, but must not lose or change
 * bytes. After HF_RESP_COMMAND, the caller drops *consumed bytes once it has finished with args. */
enum hf_resp_status hf_resp_parse(struct hf_resp_parser *p, struct hf_slice input, size_t *consumed);
/* After HF_RESP_MORE within the words of a command: the first returns its name, which is empty if that is incomplete.
 * The second rejects the command, so that is_skipping is set. */
struct hf_slice hf_resp_name(const struct hf_resp_parser *p, struct hf_slice input);
void hf_resp_reject(struct hf_resp_parser *p);
/* Applies the limits to a command that has arrived as words, and sets *bytes to its length in RESP. Returns false with
 * the `error` that parsing it would have given. The parser must not be inside a command. */
bool hf_resp_fits(struct hf_resp_parser *p, const struct hf_args *args, uint64_t *bytes);

/* Appends one flat value in protocol 2 or 3. For RESP2, maps, sets, doubles and booleans become arrays, bulk strings
 * and integers as in Redis, and attributes are omitted. The value is trusted: check one from another node with
 * hf_reply_is_valid first. */
void hf_resp_encode(struct hf_buf *out, struct hf_slice flat, int protocol);
/* The same in parts. Each call continues where the previous one stopped and appends about bytes_max at most. It returns
 * true when the value is complete. Zero the place first, and do not change `flat` between calls. */
struct hf_resp_place {
    size_t at;
    size_t bulk_left;  /* remaining bytes of a long bulk string */
    uint64_t n_paired; /* remaining values of pairs */
};
bool hf_resp_encode_part(struct hf_buf *out, struct hf_slice flat, int protocol, struct hf_resp_place *place,
                         size_t bytes_max);

/* Encodes a request, for the tools and tests: *n $len ... */
void hf_resp_encode_request(struct hf_buf *out, const struct hf_slice *words, uint32_t n);

#endif
