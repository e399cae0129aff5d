/* feed.h: what the entries of the log have changed, for those who wait for a key or listen. The state's thread writes
 * it while it applies entries, and the loop reads it, on every node in the order of the log.
 *
 * A feed is a row of records, little-endian. Each entry that has some begins with one of its own. */
#ifndef HF_COMMAND_FEED_H
#define HF_COMMAND_FEED_H

#include "base/buf.h"
#include "store/store.h"

/* What is wanted, as bits: the rest is left out. */
enum hf_feed_wants {
    HF_FEED_READY = 1 << 0,    /* keys that commands can wait for: lists, sorted sets, streams */
    HF_FEED_KEYS = 1 << 1,     /* all keys */
    HF_FEED_MESSAGES = 1 << 2, /* PUBLISH */
    HF_FEED_SOON = 1 << 3,     /* adds nothing, but a client listens: entries should not linger */
};

enum hf_feed_kind {
    HF_FEED_ENTRY = 1, /* the records behind it are of this index */
    HF_FEED_KEY = 2,
    HF_FEED_MESSAGE = 3,
    HF_FEED_GAP = 4,       /* entries were left out: the node has installed a copy of the state */
    HF_FEED_REPORTERS = 5, /* a node's session for subscriber counts has begun or ended; always wanted */
};

struct hf_feed {
    unsigned wants;
    uint64_t index;  /* of the entry that is applied */
    uint64_t begun;  /* the last one that has a record */
    uint64_t origin; /* of the command that is applied (hf_carrier), 0 = unknown */
    struct hf_buf records;
    struct hf_buf users; /* those that have changed: name and new text, as hf_buf_put_slice writes them */
};

struct hf_feed_record {
    enum hf_feed_kind kind;
    uint64_t index;
    struct hf_change change; /* KEY */
    uint16_t op;             /* KEY: of the command (ops.h), 0 = none ... */
    uint8_t detail[2];       /* ... and the first bytes of its payload */
    bool is_shard;           /* MESSAGE: of SPUBLISH */
    struct hf_slice channel, message;
    uint64_t origin; /* KEY: of the client that did it (hf_carrier), 0 = unknown */
};

/* Takes the changes that the store has noted: they are those of this command. f may be NULL. */
void hf_feed_changes(struct hf_feed *f, struct hf_store *s, uint16_t op, struct hf_slice payload);
/* Drops messages to Sentinel channels. */
void hf_feed_message(struct hf_feed *f, struct hf_slice channel, struct hf_slice message, bool is_shard);
void hf_feed_gap(struct hf_feed *f);
void hf_feed_reporters(struct hf_feed *f);
/* A user has this text from now on, "" = is gone. Always wanted. f may be NULL. */
void hf_feed_user(struct hf_feed *f, struct hf_slice name, struct hf_slice text);

/* Reports whether Sentinel clients take a message in this channel for a Sentinel event. Only a node itself may send
 * those. The set of names is part of the replicated semantics. */
bool hf_is_sentinel_channel(struct hf_slice channel);
#define HF_ERR_SENTINEL_CHANNEL "ERR this channel is reserved for Sentinel events"

/* The next record but for those of kind ENTRY; *index has to last from call to call. False: there is none. */
bool hf_feed_next(struct hf_reader *in, uint64_t *index, struct hf_feed_record *out);

#endif
