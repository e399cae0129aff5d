/* frame.h: the wire format of the streams between nodes, and its codec. Internal to peer. The codec uses no sockets and
 * no clock, so it is fuzzed directly.
 *
 * All integers are little-endian. Each side of a new stream first sends a preface of 12 bytes:
 *
 *   8   "HOLDFAST"
 *   u16 framing version (1): covers frames and the first two fields of a hello; a mismatch ends the stream
 *   u16 0
 *
 * Frames follow, each with a header of 16 bytes and a payload:
 *
 *   u32 payload length: at most HF_PEER_FRAME_BYTES, or HF_HELLO_BYTES_MAX until the hello has been accepted
 *   u8  type: 0x00 to 0xef for the channel's owner, 0xf0 hello, 0xf1 refuse, 0xf2 keepalive, 0xf3 proof,
 *             0xf4 challenge, 0xf5 alive
 *   u8  flags: 1 MORE, the message continues in a later frame
 *              2 CONTINUED, it continues an earlier frame
 *              4 URGENT, a whole message that may appear between the frames of another
 *   u16 sequence: the number of the frame in this stream and direction, from 0, wrapping around
 *   u32 CRC-32C of the preceding 8 bytes, so that a damaged length cannot cause a wait for bytes that never arrive
 *   u32 CRC-32C of the payload, seeded with the preceding CRC, which ties the payload to its header
 *
 * A message that is longer than a frame is sent as MORE, MORE|CONTINUED, ..., CONTINUED. These frames have one type,
 * and none is empty. Only URGENT messages and types from 0xf0 on may appear between them. Undefined flags, and flags on
 * types from 0xf0 on, are violations. Every violation ends the stream.
 *
 * The handshake is:
 *
 *   dialer    preface, HELLO ------------------->   listener checks it, and replies with HELLO or "REFUSE text"
 *   checks it <------------------- preface, HELLO
 *             KEEPALIVE (or REFUSE text) ------->   the link is up for the dialer when it sends this, and for the
 *                                                   listener when it arrives
 *
 * If both hellos have a nonce, both nodes know a secret, and they prove it before checking anything else:
 *
 *   dialer    preface, HELLO ------------------->
 *             <------------------- preface, HELLO
 *             PROOF ---------------------------->   listener checks it, and replies with PROOF or "PROOF text"
 *   checks it <---------------------------- PROOF
 *             KEEPALIVE (or REFUSE text) ------->   as above
 *
 * The payload of HELLO follows. A string is a u8 length and that many bytes.
 *
 *   u16 protocol_min, u16 protocol_max, u8 channel, u8 flags (1 = formed), 16 bytes cluster id, 16 bytes incarnation,
 *   u64 node id, u64 target id, u64 store id, string peer address, string Redis address
 *   string Redis Cluster address, u8 abilities (1 = TLS), string nonce (0 or 16 bytes), string Sentinel address
 *   u8 count (at most 32), and a u32 hash for each probe
 *   u8 count, and for each endpoint of another client protocol: u8 protocol (above 3), string address
 *   on the SHARD channel, where the target id is 0: u32 shard, u32 generation
 *   u64 process id, u64 tenure in ms
 *
 * A node of a drill adds 0x4400 to both versions.
 *
 * A reader skips what a sender with a newer version appends; otherwise nothing may follow. On the JOIN channel, the
 * dialer's target id is 0, its node id may be 0 (not a member yet), and its cluster id may be all zero (unknown). On
 * the other channels both ids are those of members.
 *
 * The other payloads are:
 *
 *   REFUSE     a reason of at most 255 printable ASCII characters
 *   KEEPALIVE  empty
 *   CHALLENGE  u64 id of a rival process, u64 the sender's tenure (clones.c)
 *   ALIVE      the reply, with the same fields
 *   PROOF      from the dialer, one proof (proof.h) for each secret that it knows; from the listener, one proof for
 *              the shared secret, followed by the reason if it refuses */
#ifndef HF_PEER_FRAME_H
#define HF_PEER_FRAME_H

#include "base/buf.h"
#include "base/err.h"
#include "peer/peer.h"

#define HF_FRAMING_VERSION     1
#define HF_PREFACE_BYTES       12
#define HF_FRAME_HEADER_BYTES  16
#define HF_HELLO_BYTES_MAX     1024u
#define HF_REFUSE_BYTES_MAX    255u
#define HF_FRAME_OWN_TYPES     0xf0u
#define HF_HELLO_STRINGS_BYTES 255u

enum hf_frame_type {
    HF_FRAME_HELLO = 0xf0,
    HF_FRAME_REFUSE = 0xf1,
    HF_FRAME_KEEPALIVE = 0xf2,
    HF_FRAME_PROOF = 0xf3,
    HF_FRAME_CHALLENGE = 0xf4,
    HF_FRAME_ALIVE = 0xf5
};
enum hf_frame_flags { HF_FRAME_MORE = 1, HF_FRAME_CONTINUED = 2, HF_FRAME_URGENT = 4 };

void hf_frame_put_preface(struct hf_buf *out);
/* Appends the beginning of a frame whose payload is n parts, which are copied, and `rest`, which the caller sends. */
void hf_frame_put_before(struct hf_buf *out, uint8_t type, uint8_t flags, uint16_t sequence,
                         const struct hf_slice *parts, size_t n, struct hf_slice rest);
/* Appends a whole frame. */
static inline void hf_frame_put(struct hf_buf *out, uint8_t type, uint8_t flags, uint16_t sequence,
                                const struct hf_slice *parts, size_t n)
{
    hf_frame_put_before(out, type, flags, sequence, parts, n, hf_slice(NULL, 0));
}

/* Parses a stream. After init, pass each chunk of bytes to input, and call next until it returns 0. */
struct hf_frame_reader {
    size_t frame_bytes_max; /* may be raised between two calls of next */
    uint64_t message_bytes_max;
    const char *error; /* static text, set when next fails */
    /* private */
    bool has_preface;
    uint16_t sequence;
    struct hf_slice input; /* borrowed; not parsed yet */
    struct hf_buf partial; /* the beginning of an incomplete frame */
    bool is_partial_spent;
    struct hf_buf bulk; /* a long message; it has room for what has arrived, or for as much as the previous one */
    size_t previous_bulk_bytes;
    uint8_t header[HF_FRAME_HEADER_BYTES]; /* of the frame whose payload is arriving in `bulk` */
    size_t n_missing;                      /* of that payload; 0 = there is no such frame */
    uint8_t bulk_type;
    bool is_bulk_open, is_bulk_spent;
};

struct hf_frame_message {
    uint8_t type;
    struct hf_slice payload; /* borrowed until the next call of next or free */
};

void hf_frame_reader_init(struct hf_frame_reader *r, size_t frame_bytes_max, uint64_t message_bytes_max);
void hf_frame_reader_free(struct hf_frame_reader *r);
/* The bytes are borrowed until next returns 0 or an error. The previous input must be used up. */
void hf_frame_reader_input(struct hf_frame_reader *r, struct hf_slice bytes);
/* Returns 1 with a whole message in *out, or 0 when the input is used up. HF_E_INVALID: the stream violates the format
 * (see r->error); HF_E_VERSION: it has another framing version. Do not call it again after an error. */
HF_MUST_CHECK int hf_frame_reader_next(struct hf_frame_reader *r, struct hf_frame_message *out);
/* The bytes received so far of an incomplete message. */
size_t hf_frame_reader_midway(const struct hf_frame_reader *r);
/* The memory in use, which the two limits bound. */
size_t hf_frame_reader_memory(const struct hf_frame_reader *r);

void hf_hello_put(struct hf_buf *out, const struct hf_hello *h);
/* HF_E_VERSION: no protocol version in common with `ours`; HF_E_INVALID: malformed. `why` is filled on error. */
HF_MUST_CHECK int hf_hello_decode(struct hf_slice bytes, const struct hf_hello *ours, struct hf_hello *out, char *why,
                                  size_t why_size);
/* Converts the reason in a REFUSE frame to printable text that fits `out`. Returns false if it is longer than the
 * format allows. */
HF_MUST_CHECK bool hf_refuse_decode(struct hf_slice bytes, char *out, size_t out_size);

#endif
