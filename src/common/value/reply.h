/* reply.h: replies, independent of any protocol. A command handler builds one value, and the front end encodes it for
 * the client (resp.h). A follower receives replies from the leader in the same flat form.
 *
 * Each value is a tag byte followed by these fields, in little-endian order:
 *   STATUS/ERROR/BULK/DOUBLE/VERBATIM/BIGNUM  u32 length, bytes   (DOUBLE as its decimal text)
 *   INT                                       i64
 *   BOOL                                      u8
 *   NULL, NULL_ARRAY                          nothing
 *   ARRAY/SET/PUSH                            u32 n, then n values
 *   MAP                                       u32 n, then 2n values
 *   PAIRS                                     u32 n, then 2n values that are not containers
 *   TABLE                                     u32 n, then n ROWs
 *   ROW                                       two values
 *   ATTRIBUTE                                 u32 n, then 2n values, then the value that they describe
 * The same inputs produce the same bytes on every node. */
#ifndef HF_VALUE_REPLY_H
#define HF_VALUE_REPLY_H

#include "base/buf.h"

#include <stdint.h>

enum hf_reply_tag {
    HF_REPLY_STATUS = 1,
    HF_REPLY_ERROR,
    HF_REPLY_BULK,
    HF_REPLY_INT,
    HF_REPLY_NULL,
    HF_REPLY_NULL_ARRAY, /* RESP2 "*-1": an aborted EXEC, a timed-out blocking pop */
    HF_REPLY_ARRAY,
    HF_REPLY_MAP,
    HF_REPLY_SET,
    HF_REPLY_PUSH,
    HF_REPLY_DOUBLE,
    HF_REPLY_BOOL,
    HF_REPLY_VERBATIM, /* text; "txt" format */
    HF_REPLY_BIGNUM,
    HF_REPLY_ATTRIBUTE,
    HF_REPLY_PAIRS, /* RESP3: an array of arrays of two; RESP2: one array. HRANDFIELD WITHVALUES */
    HF_REPLY_TABLE, /* RESP3: a map; RESP2: an array of arrays of two. XREAD */
    HF_REPLY_ROW,
};

/* A reply under construction; zero it before use. If `discard` is set, the functions below do nothing. A node sets it
 * when it applies an entry whose client is connected elsewhere.
 *
 * With a claim (claim.h), the buffer grows only by what the node's pool grants. After a refusal, strings may be left
 * empty, and the owner of the claim discards the reply. That differs between nodes, so code that applies an entry must
 * clear `claim` while it builds a reply that decides anything. */
struct hf_reply {
    struct hf_buf buf;
    bool discard;
    struct hf_claim *claim;
    size_t claimed_bytes; /* its part of the claim, which hf_reply_free gives back */
};

void hf_reply_status(struct hf_reply *r, const char *text);
void hf_reply_ok(struct hf_reply *r);
/* The text includes the prefix, as in "ERR syntax error". CR and LF are replaced by spaces. */
void hf_reply_error(struct hf_reply *r, const char *text);
void hf_reply_errorf(struct hf_reply *r, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void hf_reply_int(struct hf_reply *r, int64_t v);
void hf_reply_bulk(struct hf_reply *r, struct hf_slice s);
/* Appends a string, and returns the place for its n bytes, or NULL if they are not wanted. */
uint8_t *hf_reply_bulk_space(struct hf_reply *r, size_t n);
void hf_reply_bulk_str(struct hf_reply *r, const char *s);
void hf_reply_null(struct hf_reply *r);
void hf_reply_null_array(struct hf_reply *r);
void hf_reply_array(struct hf_reply *r, uint32_t n);
void hf_reply_map(struct hf_reply *r, uint32_t n_pairs);
void hf_reply_set(struct hf_reply *r, uint32_t n);
void hf_reply_push(struct hf_reply *r, uint32_t n);
void hf_reply_double_text(struct hf_reply *r, struct hf_slice text);
void hf_reply_bool(struct hf_reply *r, bool v);
void hf_reply_verbatim(struct hf_reply *r, struct hf_slice text);
/* Starts a row of a table; its two values follow. */
void hf_reply_row(struct hf_reply *r);
/* For a container whose size is not known in advance: begin returns a mark, and end stores n there. */
size_t hf_reply_begin(struct hf_reply *r, enum hf_reply_tag tag);
void hf_reply_end(struct hf_reply *r, size_t mark, uint32_t n);
/* Appends the values of `from` and frees it. A large one is not copied. */
void hf_reply_move(struct hf_reply *r, struct hf_reply *from);
/* Makes room for about n more bytes, if the claim allows it. */
void hf_reply_prepare(struct hf_reply *r, size_t n);
/* Reserves memory that the reply needs outside its buffer. Returns false if it is refused. */
bool hf_reply_expect(struct hf_reply *r, size_t bytes);
void hf_reply_free(struct hf_reply *r);

/* Error texts shared by several handlers or folders, identical to those of Redis where it has them. */
#define HF_ERR_SYNTAX      "ERR syntax error"
#define HF_ERR_NOT_INTEGER "ERR value is not an integer or out of range"
#define HF_ERR_NOT_FLOAT   "ERR value is not a valid float"
#define HF_ERR_WRONGTYPE   "WRONGTYPE Operation against a key holding the wrong kind of value"
#define HF_ERR_NO_SUCH_KEY "ERR no such key"

/* Whether the bytes are exactly one well-formed value, nested at most 32 deep. For replies from other nodes. */
bool hf_reply_is_valid(struct hf_slice flat);
/* Skips n values of trusted input. */
void hf_reply_skip(struct hf_reader *in, uint64_t n);
/* Returns the tag of the first value, or 0 if the input is empty. */
static inline enum hf_reply_tag hf_reply_first_tag(struct hf_slice flat)
{
    return flat.len == 0 ? (enum hf_reply_tag)0 : (enum hf_reply_tag)flat.ptr[0];
}

#endif
