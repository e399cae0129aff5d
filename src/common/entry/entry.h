/* entry.h: what a log entry is, in memory and in bytes. Knows no libraft type and no command.
 *
 * In memory a log entry is one reference-counted block, shared by the journal's tail, the messages to slow
 * followers and the state thread. In bytes, a COMMAND entry's payload is (all little-endian):
 *
 *   u8  version (1)          unknown versions stop the node before anything is applied
 *   u8  flags                bit 0: the offset of the wall clock follows the commands (HF_LEVEL_CLOCK); any other one =
 *                            unknown feature = stop
 *   u16 command count        0..65535; 0 = a tick (moves log time only)
 *   u64 nonce                the proposer's; names the proposal together with (index, term)
 *   i64 stamp_ms             the leader's log-clock when it closed the entry
 *   u64 seed                 the leader's random seed for this entry
 *   then `count` times: u16 op, u32 length, payload bytes
 *   with flag 0: i64 offset_ms, from this entry's commands on: wall clock less log clock
 *   u32 CRC-32C of everything before it
 *
 * BARRIER and CONFIGURATION payloads are libraft's and are not looked into here. */
#ifndef HF_ENTRY_ENTRY_H
#define HF_ENTRY_ENTRY_H

#include "base/buf.h"
#include "base/err.h"

#include <stdatomic.h>
#include <stdint.h>

enum hf_entry_type {
    HF_ENTRY_COMMAND = 1, /* values equal libraft's RAFT_COMMAND, RAFT_BARRIER, RAFT_CHANGE; on disk and wire */
    HF_ENTRY_BARRIER = 2,
    HF_ENTRY_CONFIGURATION = 3,
};

/* One entry of the log. Immutable once index and term are set. Thread-safe reference count. */
struct hf_log_entry {
    _Atomic uint32_t refs;
    enum hf_entry_type type;
    uint64_t index; /* 0 until it has a place in the log */
    uint64_t term;
    uint32_t len;
    uint8_t data[];
};

/* New entry with one reference and len uninitialised payload bytes. */
struct hf_log_entry *hf_log_entry_new(enum hf_entry_type type, uint64_t index, uint64_t term, uint32_t len);
/* The same with `payload`, which lies in `block`. The entry is made of that memory, and block is empty afterwards. */
struct hf_log_entry *hf_log_entry_adopt(enum hf_entry_type type, uint64_t index, uint64_t term, struct hf_slice payload,
                                        struct hf_buf *block);
/* Report whether it is so large that those who handle it avoid copies. */
static inline bool hf_log_entry_is_large(const struct hf_log_entry *e)
{
    return e->len > HF_BUF_LARGE_BYTES;
}
struct hf_log_entry *hf_log_entry_ref(struct hf_log_entry *e);
void hf_log_entry_unref(struct hf_log_entry *e); /* NULL allowed */

/* Feature level: what a release can apply and read. The cluster's level is replicated state, raised by an entry once
 * every member (learners too) has announced that it supports the higher one (R26). An entry, a configuration or a
 * state of a level above a node's own stops that node before it applies anything of it.
 *
 * One constant for each feature says from which level on it may be used. Whatever the log, the state or the messages
 * between nodes did not have at level 4 belongs to level 5, until a release has shipped with it. That includes
 * corrected results and changed defaults of anything that runs in an entry, such as a read that a script calls. */
enum hf_level {
    HF_LEVEL_SETTINGS = 2,     /* replicated settings */
    HF_LEVEL_MEMBERS = 2,      /* names of members, and changes of the members */
    HF_LEVEL_COPIES = 2,       /* copies of the state for members that lag */
    HF_LEVEL_TRANSACTIONS = 3, /* EXEC and HF.TXN: commands inside commands */
    HF_LEVEL_SESSIONS = 3,     /* HF.SESSION and HF.ONCE */
    HF_LEVEL_LOCKS = 3,        /* locks, leases of keys, and DELIFEQ */
    HF_LEVEL_READS = 3,        /* read indexes for followers, replies that carry an index, leases of reads */
    HF_LEVEL_CLOCK = 4,        /* the wall clock's offset in entries; log time counts what passes, and no more */
    HF_LEVEL_SET_IFNE = 4,     /* SET with IFNE */
    HF_LEVEL_PASSWORD = 4,     /* a password of the whole cluster, among the settings */
    HF_LEVEL_HASHES = 4,       /* hashes, and replies that are pairs */
    HF_LEVEL_SCRIPTS = 4,      /* scripts and functions, which are run by every node */
    HF_LEVEL_RIGHTS = 4,       /* users and what they may do */
    HF_LEVEL_COLLECTIONS = 4,  /* lists, sets, sorted sets */
    HF_LEVEL_TRACES = 4,       /* a command goes to the leader with its trace */
    HF_LEVEL_PLACES = 4,       /* the answer to a change of the members says where that stands in the log */
    HF_LEVEL_REVOCATION = 5,   /* ACL SETUSER revokes the passwords that come from settings */
    HF_LEVEL_LONG_SCRIPTS = 5, /* the budget of scripts is seconds by default */
    HF_LEVEL_SUBSCRIBERS = 5,  /* numbers of subscribers are part of the state */
    HF_LEVEL_EXPIRY_PACE = 5,  /* an entry deletes expired keys in proportion to its work */
    HF_LEVEL_CORRECTIONS = 5,  /* results of commands and scripts that differed from those of Redis */
    HF_LEVEL_LARGE_WORDS = 5,  /* a leader accepts forwarded commands of any size that the node of the client allows */
    HF_LEVEL_CHECKSUMS = 5,    /* the state database is rewritten with page checksums */
    HF_LEVEL_MAX = 5           /* what this release supports */
};

/* What can be asked about the members of a cluster: by operators' commands, by nodes that join, from node to node. The
 * numbers are on the wire. */
enum hf_member_op {
    HF_MEMBER_JOIN = 1, /* a node asks for itself; not a command */
    HF_MEMBER_ADD,      /* name, address: a place for a node that will join under this name */
    HF_MEMBER_REMOVE,
    HF_MEMBER_PROMOTE,
    HF_MEMBER_DEMOTE,
    HF_MEMBER_REPLACE, /* node is the old one, other the new one */
    HF_MEMBER_TRANSFER /* leadership to node, "" = the most up-to-date voter */
};

#define HF_ENTRY_COMMANDS_MAX         65535u
#define HF_ENTRY_HEADER_BYTES         28u
#define HF_ENTRY_COMMAND_HEADER_BYTES 6u
#define HF_ENTRY_TRAILER_BYTES        4u

/* Builds the payload of a COMMAND entry. Zero-initialise, begin, add..., finish. */
struct hf_entry_writer {
    struct hf_buf buf;
    uint32_t count;
    bool has_offset;
    int64_t offset_ms;
};

void hf_entry_begin(struct hf_entry_writer *w);
/* Append one planned command; bytes are copied. False (nothing added) at HF_ENTRY_COMMANDS_MAX. */
bool hf_entry_add(struct hf_entry_writer *w, uint16_t op, struct hf_slice payload);
/* The same, and empties payload as hf_buf_move does. */
bool hf_entry_move(struct hf_entry_writer *w, uint16_t op, struct hf_buf *payload);
/* The wall clock is ahead of the log clock by this much, for the commands of this entry and of all that follow. */
void hf_entry_set_offset(struct hf_entry_writer *w, int64_t offset_ms);
/* Bytes the finished entry will have. */
size_t hf_entry_size(const struct hf_entry_writer *w);
/* Stamp and seal: returns a new log entry (type COMMAND, index 0, term 0) and empties the writer, which keeps
 * its memory for the next one unless the entry is large. */
struct hf_log_entry *hf_entry_finish(struct hf_entry_writer *w, uint64_t nonce, int64_t stamp_ms, uint64_t seed);
void hf_entry_writer_free(struct hf_entry_writer *w);

struct hf_entry_header {
    uint16_t count;
    uint64_t nonce;
    int64_t stamp_ms;
    uint64_t seed;
    bool has_offset;
    int64_t offset_ms; /* when it has one */
};

/* Walks the commands of a payload. decode checks version, flags, checksum and that all `count` commands fit
 * exactly: after HF_OK, next() cannot fail. Errors: HF_E_VERSION, HF_E_CORRUPT. Payload stays borrowed. */
struct hf_entry_reader {
    struct hf_entry_header header;
    uint32_t position; /* of the next command, 0-based */
    struct hf_reader in;
};

HF_MUST_CHECK int hf_entry_decode(struct hf_entry_reader *r, struct hf_slice payload);
/* False when there are no more. */
bool hf_entry_next(struct hf_entry_reader *r, uint16_t *op, struct hf_slice *payload);
/* Header only, without verifying the checksum (the proposer finding its nonce). */
HF_MUST_CHECK int hf_entry_peek(struct hf_entry_header *h, struct hf_slice payload);

#endif
