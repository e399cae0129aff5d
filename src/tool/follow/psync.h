/* psync.h: parses what a primary sends after PSYNC: the reply, a snapshot if the resynchronization is full, and then
 * the stream. It uses no sockets, and the input may be split anywhere. */
#ifndef HF_FOLLOW_PSYNC_H
#define HF_FOLLOW_PSYNC_H

#include "base/buf.h"

#define FOLLOW_PSYNC_ID_BYTES 40u /* also of the mark that ends a diskless snapshot */

enum follow_psync_event {
    FOLLOW_PSYNC_MORE,     /* more input is needed */
    FOLLOW_PSYNC_REFUSED,  /* `bytes` is the text of an error reply */
    FOLLOW_PSYNC_INVALID,  /* no primary sends this */
    FOLLOW_PSYNC_CONTINUE, /* `id` is the replication id from now on, or "" if it is unchanged */
    FOLLOW_PSYNC_FULL,     /* a snapshot follows, with `id` and `offset` */
    FOLLOW_PSYNC_SNAPSHOT, /* `bytes` is its next part */
    FOLLOW_PSYNC_COMPLETE, /* the snapshot has ended */
    FOLLOW_PSYNC_STREAM,   /* `bytes` is the next part of the stream */
};

/* Zero it for each connection. */
struct follow_psync {
    char id[FOLLOW_PSYNC_ID_BYTES + 1];
    uint64_t offset;
    /* private */
    enum { FOLLOW_AT_REPLY, FOLLOW_AT_SIZE, FOLLOW_AT_SIZED, FOLLOW_AT_MARKED, FOLLOW_AT_STREAM } state;
    uint64_t left;
    uint8_t mark[FOLLOW_PSYNC_ID_BYTES];
};

/* Consumes a part of the input, into which `bytes` points. After FOLLOW_PSYNC_MORE, pass the rest again, followed by
 * new input. The rest is always short. */
enum follow_psync_event follow_psync_next(struct follow_psync *p, struct hf_reader *in, struct hf_slice *bytes);

#endif
