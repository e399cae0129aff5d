/* wire.h: the messages of a transfer on the STATE channel, and their codec. Internal to snapshot. The codec uses no
 * clock and no files, so it is fuzzed directly.
 *
 * The source dials the target. The peer layer delivers typed, whole messages in order, with a CRC-32C on each frame.
 * Integers are little-endian. Every message begins with the u64 number of an offer. A source process never reuses that
 * number, so replies to an earlier offer are recognized and ignored. A message that is malformed or out of sequence
 * closes the link, and the transfer continues on the next link.
 *
 *   0x01 OFFER      source   offer, u64 epoch, u64 counter, u64 at_least, u64 window, then INFO
 *   0x02 WANT       target   offer, u64 offset, u64 window
 *   0x03 DATA       source   offer, u64 offset, bytes (at least one, to the end of the message)
 *   0x04 ACK        target   offer, u64 offset
 *   0x05 END        source   offer, 16 bytes XXH3-128 of the whole file (canonical byte order)
 *   0x06 VERIFYING  target   offer, u64 rows done, u64 total rows (0 = not known yet)
 *   0x07 VERIFIED   target   offer, then INFO
 *   0x08 FAILED     both     offer, u8 reason (enum hf_transfer_reason), text (printable ASCII, at most 200 bytes)
 *   0x09 SEGMENTS   source   offer
 *   0x0a READY      target   offer
 *
 *   INFO            u64 index, u64 term, u64 configuration index, u64 file bytes, u32 level, 16 digest, 16 history,
 *                   u32 length + configuration (at most HF_COPY_CONFIGURATION_MAX)
 *
 * The sequence is:
 *
 *   source                                target
 *   OFFER  --------------------------->   decides whether to receive it; if not, FAILED (refused)
 *          <---------------------------   WANT offset: 0, or where an earlier stream of the same copy broke off; or
 *                                         VERIFYING: it has all bytes; or VERIFIED: it already has a suitable file
 *   DATA, DATA, ...  ----------------->   writes them as they arrive
 *          <---------------------------   ACK offset: everything below it is in the file. The source never has more
 *                                         unacknowledged bytes than the window in WANT
 *   END hash  ------------------------>   compares the hash. On a mismatch it restarts with WANT 0, and after a few
 *                                         tries sends FAILED (damaged). Otherwise it syncs, opens and verifies the file
 *          <---------------------------   VERIFYING, about once a second
 *          <---------------------------   VERIFIED: the file is synced and verified, and waits to be installed
 *
 * A copy is identified by the store id in the source's hello, epoch, counter, index and file size. The epoch is chosen
 * at random when the source starts, and the counter numbers its copies, so two different files never match. A verified
 * file from another source, such as the previous leader, is as good as this copy if its index is at least at_least;
 * VERIFIED then describes that file.
 *
 * FAILED from the source, which has given up or whose target no longer needs the copy, makes the target discard what it
 * has received. A source that loses leadership sends nothing, because the next leader may be able to use it.
 *
 * The blocks of topics are not in the database. Either end of a link may request them, and the other end replies in the
 * order of the requests. The first field is then a number that the requester chooses.
 *
 *   0x0b LIST       number, CURSOR: requests the next page of the blocks that the last commit names
 *   0x0c BLOCKS     number, u8 enum hf_transfer_page, the CURSOR of the next page, references
 *   0x0d READ       number, a reference (hf_block_put)
 *   0x0e BYTES      number, the next bytes of that block; none if the block cannot be read
 *
 *   CURSOR          u64 segment, u64 position, u64 last segment of the list; all 0 for the first page
 *
 * A source whose state has blocks begins with SEGMENTS. The target fetches what it lacks in rounds, repeats VERIFYING
 * meanwhile, and replies READY when little is left. Only then does the source pin its journal and make a copy. The
 * target fetches the remaining blocks of that copy before it replies VERIFIED. */
#ifndef HF_SNAPSHOT_WIRE_H
#define HF_SNAPSHOT_WIRE_H

#include "base/buf.h"
#include "base/err.h"
#include "snapshot/snapshot.h"

#define HF_COPY_CONFIGURATION_MAX (64u << 10)
#define HF_COPY_WHY_MAX           200u
#define HF_COPY_PAGE_BLOCKS       4096u
#define HF_COPY_BLOCK_BYTES_MAX   (UINT32_C(1) << 31) /* more than any entry can append */

enum hf_transfer_message {
    HF_TRANSFER_OFFER = 1,
    HF_TRANSFER_WANT = 2,
    HF_TRANSFER_DATA = 3,
    HF_TRANSFER_ACK = 4,
    HF_TRANSFER_END = 5,
    HF_TRANSFER_VERIFYING = 6,
    HF_TRANSFER_VERIFIED = 7,
    HF_TRANSFER_FAILED = 8,
    HF_TRANSFER_SEGMENTS = 9,
    HF_TRANSFER_READY = 10,
    HF_TRANSFER_LIST = 11,
    HF_TRANSFER_BLOCKS = 12,
    HF_TRANSFER_READ = 13,
    HF_TRANSFER_BYTES = 14,
};

enum hf_transfer_page { HF_TRANSFER_MORE = 0, HF_TRANSFER_LAST = 1, HF_TRANSFER_UNREADABLE = 2 };

enum hf_transfer_reason {
    HF_TRANSFER_REFUSED = 1, /* the target does not want it */
    HF_TRANSFER_NO_SPACE = 2,
    HF_TRANSFER_IO = 3,
    HF_TRANSFER_DAMAGED = 4,  /* the file differs from the offer; another copy is needed */
    HF_TRANSFER_REPLACED = 5, /* another source's copy is being received instead */
    HF_TRANSFER_GIVEN_UP = 6  /* from the source: no longer needed, or cannot be sent */
};

/* A message of any type. Slices point into the decoded payload. */
struct hf_transfer_wire {
    enum hf_transfer_message type;
    uint64_t offer;
    uint64_t epoch, counter, at_least; /* OFFER */
    uint64_t window;                   /* OFFER, WANT */
    uint64_t offset;                   /* WANT, DATA, ACK */
    uint64_t done, total;              /* VERIFYING */
    uint8_t hash[16];                  /* END */
    struct hf_slice bytes;             /* DATA, BYTES; BLOCKS: the references */
    struct hf_block block;             /* READ; LIST and BLOCKS: only segment and position */
    uint64_t last_segment;             /* LIST, BLOCKS */
    enum hf_transfer_page page;        /* BLOCKS */
    struct hf_snapshot_info info;      /* OFFER, VERIFIED */
    enum hf_transfer_reason reason;    /* FAILED */
    char why[HF_COPY_WHY_MAX + 1];     /* FAILED */
};

/* Encodes everything except `bytes`, which the caller sends as a second part. */
void hf_transfer_put(struct hf_buf *out, const struct hf_transfer_wire *w);
/* HF_E_INVALID: malformed. */
HF_MUST_CHECK int hf_transfer_decode(uint8_t type, struct hf_slice payload, struct hf_transfer_wire *out);

#endif
