/* wire.h: the encoding of calls and outcomes between nodes. It is that of all releases, so their nodes interoperate.
 *
 * A call is a list of words. Numbers are decimal, and each group in brackets is present only if it is needed:
 *
 *   COMMAND   [_trace id] [_as user index] [_shards n] [_wait header] [_in carrier | _in-read carrier] arguments...
 *   ASK       [_as user index] _node arguments...
 *   LEAVE     _leave
 *   ABANDON   _abandon
 *   TELL      _tell bytes
 *   FENCE     _fence id   (the u64 name of a stream)
 *   INQUIRY   _marks id   (likewise; the call has an index in place of its term)
 *
 * An outcome other than REPLIED is an error reply with the Redis message, and is recognized by the start of that. */
#ifndef HF_PROXY_WIRE_H
#define HF_PROXY_WIRE_H

#include "proxy/outcome.h"
#include "proxy/request.h"

enum hf_wire_kind {
    HF_WIRE_COMMAND,
    HF_WIRE_ASK,
    HF_WIRE_LEAVE,
    HF_WIRE_ABANDON,
    HF_WIRE_TELL,
    HF_WIRE_FENCE,
    HF_WIRE_INQUIRY
};

/* Replaces the content of `out` with the words that precede the arguments, each as hf_buf_put_slice writes it, and
 * returns their number. request may be NULL. */
uint32_t hf_wire_put_prefix(struct hf_buf *out, enum hf_wire_kind kind, const struct hf_request *request,
                            bool is_write);
/* Removes those words from *args, which is not empty. *request then points into the words and to *wait. Malformed words
 * remain, and fail as an unknown or invalid command. */
enum hf_wire_kind hf_wire_take_prefix(struct hf_args *args, struct hf_request *request, struct hf_wait_header *wait);
enum hf_outcome hf_wire_outcome(struct hf_slice reply);

#endif
