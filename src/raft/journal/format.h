/* format.h: the journal's on-disk format and its codec, which uses no files and keeps no state.
 *
 * All integers are little-endian. A journal is a directory:
 *
 *   vote                      term and vote, in two copies
 *   synced                    how far the segments were synced; may be missing or outdated
 *   <id as 16 hex digits>.seg segments, with consecutive ids; the oldest is deleted first. The last one may be a
 *                             spare, which is prepared in advance and has no batch yet
 *   ballast                   a file of zeroes that is deleted when the disk is full
 *   spare.tmp, recycle.tmp    a segment being prepared, and a deleted segment kept for reuse; their content is ignored
 *
 * SEGMENT. A header of 4096 bytes is followed by contiguous batches, aligned to 8 bytes, and then by meaningless bytes:
 * zeroes, or the remains of a recycled file.
 *
 *    0  8 bytes  "HFJSEG01"
 *    8  u32      version (1)
 *   12  u32      flags: 1 = recycled file, so the bytes after the last batch are arbitrary
 *   16  u64      segment id, as in the file name
 *   24  u64      salt: random, and repeated in every batch header of the segment
 *   32  u32      CRC-32C of the preceding 32 bytes; the rest of the header is zero
 *
 * A segment gets its name only after its header is synced. It contains one run of consecutive indexes.
 *
 * BATCH. A batch is one write and one sync. Its header has 96 bytes:
 *
 *    0  u32  magic "HJB1"
 *    4  u16  version (1)
 *    6  u16  kind. Only ENTRIES has entries, and the last three kinds are always the first batch of a segment:
 *              1 ENTRIES   one or more entries
 *              2 IDLE      only publishes durable_to
 *              3 START     the node has started
 *              4 TRUNCATE  drops every entry >= first_index from the preceding log
 *              5 RESET     all earlier segments are dead, and the log continues at first_index
 *    8  u64  segment id
 *   16  u64  salt of the segment
 *   24  u64  offset of this header in the file
 *   32  u64  generation: a counter of starts, truncations and resets. Each begins a segment, so it is constant in one
 *   40  u64  prev_end: the end of the previous batch. This is `offset`, or for the first batch of a segment the end of
 *            the last batch in segment id - 1
 *   48  u64  durable segment and
 *   56  u64  durable offset: durable_to, the position below which everything was synced before this write began
 *   64  u64  first_index: the index of the first entry, or of the next entry to come if there is none
 *   72  u32  entry count
 *   76  u32  body bytes (a multiple of 8)
 *   80  u32  prev_crc: header CRC of the previous batch (0 = none)
 *   84  u32  CRC-32C of the body
 *   88  u32  0
 *   92  u32  header CRC: CRC-32C of the preceding 92 bytes
 *
 * The header has its own CRC because it is evidence even if the body is torn: any later batch whose durable_to is above
 * a bad spot proves that the spot was once synced. Segment id, salt and offset prevent old bytes of a recycled file,
 * misdirected writes and values that imitate a batch from being accepted.
 *
 * BODY. There are `count` records:
 *
 *    0  u32  payload length
 *    4  u8   type (enum hf_entry_type), then 3 zero bytes
 *    8  u64  index
 *   16  u64  term
 *   24  payload, padded with zeroes to a multiple of 8
 *
 * VOTE. Two copies ("slots") of 4096 bytes, at offsets 0 and 4096. Each change writes and syncs one, then the other:
 *
 *    0  8 bytes  "HFJVOTE1"
 *    8  u32      version (1)
 *   12  u32      0
 *   16  u64      sequence number of the change
 *   24  u64      term
 *   32  u64      vote (0 = none)
 *   40  u32      CRC-32C of the preceding 40 bytes; the rest is zero
 *
 * SYNCED. This file is overwritten after each sync of a batch, before that sync is reported, but is never synced
 * itself. So it is a lower bound: exact after the process ends, and possibly outdated or unreadable after a power loss.
 * It is the only evidence for the last batch, and for an end of the log that was zeroed, never written or deleted.
 * Releases up to 0.2.0 ignore it.
 *
 *    0  8 bytes  "HFJSYNC1"
 *    8  u64      segment id and
 *   16  u64      offset of the end of the batch
 *   24  u32      CRC-32C of the preceding 24 bytes
 *
 * RECOVERY. The log is the chain of batches that starts in the oldest segment, or in the newest segment that begins
 * with RESET. If a segment's successor has a valid first batch header, the segment must end exactly at that header's
 * prev_end; anything less is damage. In the last segment that has batches, the chain ends at the first bad spot. That
 * is damage too if `synced` is above the spot, or if any valid batch header further on (searched in steps of 8 bytes)
 * has a durable_to above it. Otherwise it is the tail of a write that was never reported, and is cut off. Damage makes
 * the open fail without changing anything. The last batch and both copies of the vote are written and synced again,
 * because their first sync may have failed, after which Linux treats the pages as written.
 * A file is created only after the first batch of its predecessor is synced, so that batch must be valid too. */
#ifndef HF_JOURNAL_FORMAT_H
#define HF_JOURNAL_FORMAT_H

#include "base/buf.h"
#include "base/err.h"
#include "entry/entry.h"

#include <stdint.h>

#define HF_JSEG_HEADER_BYTES   4096u
#define HF_JSEG_HEADER_USED    36u
#define HF_JBATCH_HEADER_BYTES 96u
#define HF_JBATCH_ALIGN        8u
#define HF_JRECORD_BYTES       24u
#define HF_JVOTE_SLOT_BYTES    4096u
/* The largest payload of one entry. It keeps every batch size well within 32 bits. */
#define HF_JENTRY_BYTES_MAX (1u << 30)

enum hf_jseg_flags {
    HF_JSEG_RECYCLED = 1,
};

struct hf_jseg_header {
    uint64_t id, salt;
    uint32_t flags;
};

/* Writes all HF_JSEG_HEADER_BYTES of `out`. */
void hf_jseg_encode(uint8_t *out, const struct hf_jseg_header *h);
/* Decodes the n bytes at `in`. Returns HF_E_CORRUPT, or HF_E_VERSION for an intact header of a newer format. */
HF_MUST_CHECK int hf_jseg_decode(struct hf_jseg_header *h, const uint8_t *in, size_t n);

enum hf_jbatch_kind {
    HF_JBATCH_ENTRIES = 1,
    HF_JBATCH_IDLE = 2,
    HF_JBATCH_START = 3,
    HF_JBATCH_TRUNCATE = 4,
    HF_JBATCH_RESET = 5,
};

struct hf_jbatch {
    enum hf_jbatch_kind kind;
    uint64_t segment, salt, offset;
    uint64_t generation;
    uint64_t prev_end;
    uint64_t durable_segment, durable_offset;
    uint64_t first_index;
    uint32_t count;
    uint32_t body_bytes;
    uint32_t prev_crc;
    uint32_t body_crc;
    uint32_t header_crc; /* set by encode and decode */
};

/* The size of one record, including padding. */
static inline uint64_t hf_jrecord_size(uint32_t payload_len)
{
    return (HF_JRECORD_BYTES + (uint64_t)payload_len + 7u) & ~(uint64_t)7u;
}

/* Writes HF_JBATCH_HEADER_BYTES, and sets b->header_crc. */
void hf_jbatch_encode(uint8_t *out, struct hf_jbatch *b);
/* Decodes the n bytes at `in`. Verifies the checksum and the consistency of the fields, but not the body or the
 * position in the chain. Returns HF_E_CORRUPT, or HF_E_VERSION for an intact header of a newer format. */
HF_MUST_CHECK int hf_jbatch_decode(struct hf_jbatch *b, const uint8_t *in, size_t n);
/* A cheap test before decoding, for searches. */
static inline bool hf_jbatch_has_magic(const uint8_t *in)
{
    return memcmp(in, "HJB1", 4) == 0;
}

/* Appends one record to `out`. */
void hf_jrecord_put(struct hf_buf *out, const struct hf_log_entry *e);
/* Writes only the part before the payload. */
void hf_jrecord_encode_header(uint8_t out[HF_JRECORD_BYTES], const struct hf_log_entry *e);

struct hf_jrecord {
    enum hf_entry_type type;
    uint64_t index, term;
    struct hf_slice payload;
};

/* Verifies a body against its header: checksum, record structure, consecutive indexes from first_index, and terms that
 * never decrease. Returns HF_E_CORRUPT on failure. After success, `count` calls of hf_jrecord_next on it cannot
 * fail. */
HF_MUST_CHECK int hf_jbatch_check_body(const struct hf_jbatch *b, const uint8_t *body);
/* Returns false if no well-formed record follows. */
bool hf_jrecord_next(struct hf_reader *r, struct hf_jrecord *out);

struct hf_jvote {
    uint64_t sequence, term, vote;
};

/* Writes all HF_JVOTE_SLOT_BYTES of `out`. */
void hf_jvote_encode(uint8_t *out, const struct hf_jvote *v);
HF_MUST_CHECK int hf_jvote_decode(struct hf_jvote *v, const uint8_t *in, size_t n);

#define HF_JSYNCED_BYTES 28u
void hf_jsynced_encode(uint8_t out[HF_JSYNCED_BYTES], uint64_t segment, uint64_t offset);
bool hf_jsynced_decode(const uint8_t *in, size_t n, uint64_t *segment, uint64_t *offset);

/* "0123456789abcdef.seg" */
#define HF_JSEG_NAME_BYTES 21
void hf_jseg_name(char out[HF_JSEG_NAME_BYTES], uint64_t id);
bool hf_jseg_parse_name(const char *name, uint64_t *id);

#endif
