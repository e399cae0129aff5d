/* codec.h: encoding and decoding of Raft messages, for consensus and members only. All input is validated here, so that
 * libraft's core never sees a malformed message; Debian builds it without assertions. The layouts of the core's
 * messages are at the top of codec.c. */
#ifndef HF_CONSENSUS_CODEC_H
#define HF_CONSENSUS_CODEC_H

#include "base/buf.h"
#include "base/err.h"
#include "entry/entry.h"

#include <raft.h>

enum hf_raft_message_type {
    HF_MSG_APPEND_ENTRIES = 1,
    HF_MSG_APPEND_ENTRIES_RESULT = 2,
    HF_MSG_REQUEST_VOTE = 3,
    HF_MSG_REQUEST_VOTE_RESULT = 4,
    HF_MSG_INSTALL_SNAPSHOT = 5, /* see hf_codec_put_install */
    HF_MSG_TIMEOUT_NOW = 6,
    HF_MSG_PING = 16,   /* read gate: u64 term, u64 sequence, u32 lease_ms (0 = no lease requested) */
    HF_MSG_PONG = 17,   /* u64 term, u64 sequence, u8 flags (bit 0: term not above yours, bit 1: promise) */
    HF_MSG_STATUS = 19, /* i64 wall clock in ms, u64 lowest index that a member needs (0 unless from the leader), u64
                           term, u8 flags (bit 0: disk space is low) */
    /* Releases ignore the types that they do not know. */
    HF_MSG_LEVEL = 20,   /* u32 feature level that the sender supports. With zones: u8 length, zone, u8 flags, u8 voters
                            heard (prefer.c), and then u64 apply_bytes */
    HF_MSG_OPERATE = 21, /* a membership request for the leader; see members/change.c */
    HF_MSG_OPERATED = 22,     /* its result */
    HF_MSG_READ_INDEX = 24,   /* request for a read index; see readindex.c */
    HF_MSG_READ_INDEXED = 25, /* the reply */
    HF_MSG_CLOCK = 26,        /* clock readings; see clock.c */
    HF_MSG_PACE = 27,         /* u32 ms that the sender needs to store a vote (elect.c), u16 pressure (pressure.c) */
    HF_MSG_MATCH = 44,        /* u64 term, u64 last index that the receiver acknowledged to that term's leader */
    HF_MSG_RESIGNED = 60,     /* u64 term that the sender does not lead, although it campaigned; see failover.c */
    HF_MSG_ASK_SILENCE = 50,  /* asks how long a voter has been silent; see members/spare.c */
    HF_MSG_SILENCE = 51,      /* the reply */
    HF_MSG_NAME = 52,         /* u32 length and the sender's name, while the configuration lacks it; see report.c */
    HF_MSG_ROOM = 93,         /* sent while the disk of either member is low; see room.c */
    HF_MSG_DRAIN = 70,        /* u64 that identifies the receiver's imminent removal; see members/drain.h */
    HF_MSG_DRAINED = 71,      /* the reply */
    HF_MSG_LINEAGE = 90,   /* u64 term that the sender leads (0 = it is a candidate), and its lineage; see lineage.c */
    HF_MSG_CONFLICT = 91,  /* u64 term, and the position of an entry that the leader lacks; see conflict.c */
    HF_MSG_STOPS = 92,     /* any number of struct hf_stored_stop (datadir/sidefiles.h); see stop.c */
    HF_MSG_ANCESTORS = 96, /* the entries of datadir/ancestors.h; see members/supersede.c */
    HF_MSG_COMMITTED = 89, /* the position of the sender's last committed entry; see conflict.c */
    HF_MSG_REMOVED = 23,   /* u64 index of the committed configuration without the receiver */
};

/* The values that libraft's core puts into its own AppendEntries results. */
#define HF_APPEND_RESULT_VERSION  2
#define HF_APPEND_RESULT_FEATURES 1 /* capacity is reported */

/* The same for its requests for votes. */
#define HF_REQUEST_VOTE_VERSION 2

/* Messages on the JOIN channel. The layouts are in members/join.c. */
enum hf_join_message_type {
    HF_MSG_JOIN = 1,  /* a node asks to become a member */
    HF_MSG_JOINED = 2 /* the reply */
};

/* Encodes a message. For AppendEntries this is only the header; append each entry with hf_codec_put_entry. */
void hf_codec_put_message(struct hf_buf *out, const struct raft_message *m);
/* Encodes the leader's order to install the copy that the receiver has: the copy's index and term, and the
 * configuration at that index. */
void hf_codec_put_install(struct hf_buf *out, uint64_t term, uint64_t index, uint64_t index_term,
                          uint64_t configuration_index, struct hf_slice configuration);
/* Encodes u64 term, u8 type, u32 length and the payload. The index follows from prev_log_index and the position. */
void hf_codec_put_entry(struct hf_buf *out, const struct hf_log_entry *e);
/* The same without the payload. */
void hf_codec_put_entry_header(struct hf_buf *out, const struct hf_log_entry *e);

/* Decodes a message into *m. The caller sets server_id and server_address. For AppendEntries, *entries receives an
 * hf_malloc'ed array of n_entries log entries (NULL if there are none), each with its index set and one reference;
 * m->append_entries.entries stays NULL. An INSTALL_SNAPSHOT owns its configuration and data, which the core takes over
 * in the step.
 *
 * Returns HF_E_INVALID, with nothing allocated, for wrong lengths, trailing bytes, entry terms that decrease or exceed
 * the message's term, unknown entry types, a CONFIGURATION entry that does not decode or has no voter, and more than
 * 65535 entries. */
HF_MUST_CHECK int hf_codec_decode(uint8_t type, struct hf_slice bytes, struct raft_message *m,
                                  struct hf_log_entry ***entries);
/* The same for bytes that are inside `block`, which may be NULL. A single large entry takes over the block's memory and
 * leaves it empty. */
HF_MUST_CHECK int hf_codec_decode_block(uint8_t type, struct hf_slice bytes, struct hf_buf *block,
                                        struct raft_message *m, struct hf_log_entry ***entries);

#endif
