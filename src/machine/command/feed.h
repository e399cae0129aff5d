/* feed.h: the feed reports the changes that log entries make to blocked commands and subscribers. On every node, the
 * state thread writes it while applying entries, and the loop reads it in log order.
 *
 * A feed is a sequence of little-endian records. The records of each entry are preceded by an HF_FEED_ENTRY record. */
#ifndef HF_COMMAND_FEED_H
#define HF_COMMAND_FEED_H

#include "base/buf.h"
#include "store/store.h"

/* Flags that select the records to produce. */
enum hf_feed_wants {
    HF_FEED_READY = 1 << 0,    /* keys that commands can wait for: lists, sorted sets, streams */
    HF_FEED_KEYS = 1 << 1,     /* all keys */
    HF_FEED_MESSAGES = 1 << 2, /* PUBLISH */
    HF_FEED_PARTS = 1 << 3,    /* for `holdfast log` */
};

enum hf_feed_kind {
    HF_FEED_ENTRY = 1, /* the following records have this index */
    HF_FEED_KEY = 2,
    HF_FEED_MESSAGE = 3,
    HF_FEED_GAP = 4,       /* entries are skipped: the state of the node is replaced by a copy */
    HF_FEED_REPORTERS = 5, /* a node's session for subscriber counts began or ended; always produced */
    HF_FEED_BROKER = 6,    /* a partition, group or transaction has changed; always produced */
    HF_FEED_APPEND = 7,    /* the size of a batch that was appended to a topic; always produced */
    HF_FEED_PART = 8,      /* a part of a command has run, and was not undone */
};

struct hf_feed {
    unsigned wants;
    uint64_t index;  /* of the entry being applied */
    uint64_t begun;  /* index of the last entry that has a record */
    uint64_t origin; /* of the command being applied (hf_carrier), 0 = unknown */
    uint64_t realm;  /* likewise; 0 = the root */
    struct hf_buf records;
    struct hf_buf users; /* changed users: name and new text, encoded by hf_buf_put_slice */
};

struct hf_feed_record {
    enum hf_feed_kind kind;
    uint64_t index;
    uint64_t realm;          /* KEY, MESSAGE, BROKER, APPEND: store/realms.h; 0 = the root */
    struct hf_change change; /* KEY */
    uint16_t op;             /* KEY: the command's op (ops.h), 0 = none */
    uint8_t detail[2];       /* KEY: the first bytes of the command's payload */
    bool is_shard;           /* MESSAGE: sent by SPUBLISH */
    struct hf_slice channel, message;
    struct hf_slice name; /* BROKER */
    struct {
        uint32_t records, bytes;
    } append;
    struct {
        uintptr_t address;
        struct hf_slice payload;
    } part;
    uint64_t origin; /* KEY: the client that made the change (hf_carrier), 0 = unknown */
};

/* Moves the changes that the store has recorded into the feed and attributes them to this command. f may be NULL. */
void hf_feed_changes(struct hf_feed *f, struct hf_store *s, uint16_t op, struct hf_slice payload);
/* Adds a published message, unless its channel is a Sentinel channel. */
void hf_feed_message(struct hf_feed *f, struct hf_slice channel, struct hf_slice message, bool is_shard);
void hf_feed_gap(struct hf_feed *f);
void hf_feed_reporters(struct hf_feed *f);
/* Reports a change in the broker space. The name is that of the object, usually the key of its row; its first byte is
 * the kind. It wakes the reads that wait for this name, and the leader's duties for this kind. A record without a
 * change is harmless. f may be NULL. */
void hf_feed_broker(struct hf_feed *f, struct hf_slice name);
/* f may be NULL. */
void hf_feed_append(struct hf_feed *f, uint32_t records, uint32_t bytes);
/* Reports a nested command, a row of hf_commands or a change of pages by its address in the entry. f may be NULL. */
void hf_feed_part(struct hf_feed *f, const void *address);
/* Reports a successful HF.PRODUCE as a part with the address 0, since that of a script is not in the entry. Likewise.
 */
void hf_feed_produced(struct hf_feed *f, struct hf_slice payload);
/* Records the new text of a user ("" = deleted), regardless of `wants`. f may be NULL. */
void hf_feed_user(struct hf_feed *f, struct hf_slice name, struct hf_slice text);

/* Reports whether Sentinel clients interpret a message on this channel as a Sentinel event. Only a node may send such
 * messages. The set of names is part of the replicated semantics. */
bool hf_is_sentinel_channel(struct hf_slice channel);
#define HF_ERR_SENTINEL_CHANNEL "ERR this channel is reserved for Sentinel events"

/* Reads the next record, skipping those of kind ENTRY. The caller must preserve *index between calls. Returns false at
 * the end. The input must consist of whole records. */
bool hf_feed_next(struct hf_reader *in, uint64_t *index, struct hf_feed_record *out);
/* The same, but also skips those of kind KEY, without decoding them. */
bool hf_feed_next_except_keys(struct hf_reader *in, uint64_t *index, struct hf_feed_record *out);

#endif
