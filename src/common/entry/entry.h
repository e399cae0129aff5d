/* entry.h: log entries, in memory and serialized. Independent of libraft's types and of the commands.
 *
 * In memory, an entry is reference-counted, and shared by the tail of the journal, the messages to the followers and
 * the state thread. The payload of a COMMAND entry is, in little-endian order:
 *
 *   u8  version (1)          an unknown version stops the node before anything is applied
 *   u8  flags                bit 0: the offset of the wall clock follows the commands; bits 1 and 2: senders.h;
 *                            bit 3: the checksum is masked; bit 4: marks.h; any other bit is an unknown feature and
 *                            stops the node
 *   u16 command count        0..65535; 0 = a tick, which only advances log time
 *   u64 nonce                chosen by the proposer; identifies the proposal together with (index, term)
 *   i64 stamp_ms             the leader's log clock when it closed the entry
 *   u64 seed                 the leader's random seed for this entry
 *   then `count` times: u16 op, u32 length, payload bytes
 *   with flag 1: the runs of senders.h, and their u32 length
 *   with flag 4: the runs of marks.h, and their u32 length
 *   with flag 0: i64 offset_ms, the wall clock minus the log clock, effective from this entry's commands on
 *   u32 CRC-32C of everything before it; with flag 3, the CRC-32C of those four bytes instead
 *
 * The payloads of BARRIER and CONFIGURATION entries belong to libraft and are opaque here. */
#ifndef HF_ENTRY_ENTRY_H
#define HF_ENTRY_ENTRY_H

#include "base/buf.h"
#include "base/err.h"

#include <stdatomic.h>
#include <stdint.h>

enum hf_entry_type {
    HF_ENTRY_COMMAND = 1, /* stored and sent; equal to RAFT_COMMAND, RAFT_BARRIER, RAFT_CHANGE */
    HF_ENTRY_BARRIER = 2,
    HF_ENTRY_CONFIGURATION = 3,
};

/* One entry of the log. Immutable once index and term are set. Thread-safe reference count. */
struct hf_log_entry {
    _Atomic uint32_t refs;
    enum hf_entry_type type;
    uint64_t index; /* 0 until the entry is appended to the log */
    uint64_t term;
    uint32_t len;
    uint8_t *data; /* follows the struct, or lies in `block` */
    void *block;   /* private: memory that the entry has taken over, or NULL */
};

/* From this size on, an entry is passed from buffer to buffer, and to the sockets, without a copy. */
#define HF_ENTRY_SHARED_BYTES (32u << 10)

/* Returns a new entry with one reference and len uninitialized payload bytes. */
struct hf_log_entry *hf_log_entry_new(enum hf_entry_type type, uint64_t index, uint64_t term, uint32_t len);
/* The same with the given payload, which must lie inside `block`. The entry takes over that memory, leaving `block`
 * empty. */
struct hf_log_entry *hf_log_entry_adopt(enum hf_entry_type type, uint64_t index, uint64_t term, struct hf_slice payload,
                                        struct hf_buf *block);
/* Whether the entry is so large that it is written in steps, and is neither resent nor read twice without need. */
static inline bool hf_log_entry_is_large(const struct hf_log_entry *e)
{
    return e->len > HF_BUF_LARGE_BYTES;
}
struct hf_log_entry *hf_log_entry_ref(struct hf_log_entry *e);
void hf_log_entry_unref(struct hf_log_entry *e); /* NULL allowed */

/* A feature level defines what a release can apply and read. The level of the cluster is replicated state. An entry
 * raises it (level.h). A node stops before applying an entry, a configuration or a state whose level is above its own.
 *
 * Each feature has a constant with the lowest level at which it may be used. Everything that the log, the state or the
 * messages between nodes did not have at level 8 belongs to level 9, until a release ships with that level. This
 * includes corrected results and changed defaults of anything that runs in an entry, such as a read called by a
 * script. */
enum hf_level {
    HF_LEVEL_SETTINGS = 2,      /* replicated settings */
    HF_LEVEL_TRANSACTIONS = 3,  /* EXEC and HF.TXN: commands inside commands */
    HF_LEVEL_SESSIONS = 3,      /* HF.SESSION and HF.ONCE */
    HF_LEVEL_LOCKS = 3,         /* locks, leases on keys, and DELIFEQ */
    HF_LEVEL_SET_IFNE = 4,      /* SET with IFNE */
    HF_LEVEL_HASHES = 4,        /* hashes, and replies that are pairs */
    HF_LEVEL_SCRIPTS = 4,       /* scripts and functions, which are run by every node */
    HF_LEVEL_RIGHTS = 4,        /* users and their permissions */
    HF_LEVEL_COLLECTIONS = 4,   /* lists, sets, sorted sets */
    HF_LEVEL_CHUNKS = 4,        /* long strings are stored in chunks */
    HF_LEVEL_COPY_LIMIT = 4,    /* COPY has a limit on its size */
    HF_LEVEL_DRAWS = 4,         /* random keys are drawn uniformly, not as the first key after a random position */
    HF_LEVEL_SIZES = 5,         /* the store keeps the sums of the sizes of keys */
    HF_LEVEL_REVOCATION = 5,    /* ACL SETUSER revokes the passwords that come from settings */
    HF_LEVEL_LONG_SCRIPTS = 5,  /* the default budget of a script is several seconds */
    HF_LEVEL_SUBSCRIBERS = 5,   /* subscriber counts are part of the state */
    HF_LEVEL_EXPIRY_PACE = 5,   /* an entry deletes expired keys in proportion to its work */
    HF_LEVEL_CORRECTIONS = 5,   /* results of commands and scripts that differed from those of Redis */
    HF_LEVEL_CHECKSUMS = 5,     /* the state database is rewritten with page checksums */
    HF_LEVEL_TOPICS = 5,        /* topics, consumer groups, producers and their transactions */
    HF_LEVEL_MOVING = 5,        /* following a Redis server; the dump formats and ACL rules of Valkey */
    HF_LEVEL_EVICTION = 5,      /* maxmemory and its policies */
    HF_LEVEL_SQL = 5,           /* the pages of SQL tables */
    HF_LEVEL_DELIVERIES = 6,    /* XCLAIM, XAUTOCLAIM and XREADGROUP of several streams stop at HF_REPLY_BYTES_MAX */
    HF_LEVEL_ATOMIC = 6,        /* transactions that any error undoes; statements that demand a number of rows */
    HF_LEVEL_QUOTAS = 6,        /* limits on the size of topics and tables; the reserve of disk space */
    HF_LEVEL_RATES = 6,         /* limits on a user's rate of requests and bytes */
    HF_LEVEL_RESTORES = 6,      /* a restore fences the clients that were connected before it */
    HF_LEVEL_DATABASES = 6,     /* named SQL databases */
    HF_LEVEL_DEFAULTS = 6,      /* all of Kafka's topic settings; cluster settings for new topics and transactions */
    HF_LEVEL_KAFKA_ADMIN = 6,   /* Kafka's calls that change offsets, credentials, permissions and quotas */
    HF_LEVEL_ASSIGNORS = 6,     /* groups of the consumer protocol, whose partitions the cluster assigns */
    HF_LEVEL_SHARDS = 6,        /* the map, the common log, idle nodes and links between shards */
    HF_LEVEL_BUDGET = 7,        /* a request has a budget of memory for applying it */
    HF_LEVEL_COLLECTOR = 7,     /* the work of Lua's collector counts as steps */
    HF_LEVEL_OWNERS = 7,        /* a session records its user; leases are confined to a user's key patterns */
    HF_LEVEL_NEIGHBOURS = 7,    /* a limit on the connections of a user; nodes exchange who causes their load */
    HF_LEVEL_TRIGGERS = 7,      /* options of SQL databases; notices of lost triggers; scripts in hf_commands */
    HF_LEVEL_IMPORTS = 7,       /* a move from Kafka records the topics that it has opened */
    HF_LEVEL_GAPS = 7,          /* the size of the gap in offsets is a choice; a replaced topic reuses no offset */
    HF_LEVEL_COMMITS = 7,       /* HF.GROUP COMMIT for a member of a group */
    HF_LEVEL_ISOLATION = 7,     /* the common log, restore points and maxmemory do not depend on each single shard */
    HF_LEVEL_MACHINES = 7,      /* spare machines; a node announces that it leaves */
    HF_LEVEL_UNTAGGED = 7,      /* keys without a tag can share slot 0; shard-rules */
    HF_LEVEL_RELAY = 7,         /* events, subscribers, scripts and the use of sessions reach other shards */
    HF_LEVEL_TENANTS = 7,       /* tenants and their realms; more than 10,000 users */
    HF_LEVEL_PAGES = 7,         /* SQL.PAGES: programs that run SQLite themselves read and commit pages */
    HF_LEVEL_EXPIRING_RUNS = 7, /* runs contain keys that expire (R761) */
    HF_LEVEL_AUTOMATIC = 7,     /* release 0.6.0 raises an upgraded cluster to it, and holds it there */
    HF_LEVEL_WORK = 8,          /* a request has a budget of work; corrected counts of work, and faster algorithms */
    HF_LEVEL_SHARES = 8,        /* tenants have shares of expiry and of the disk; offsets count towards their size */
    HF_LEVEL_ONE_PASSWORD = 9,  /* `default` has only the passwords in the state; users record their ACL file */
    HF_LEVEL_PREFIXES = 9,      /* a key pattern reaches tables and topics only if it spells out their prefix */
    HF_LEVEL_TIER_KEY = 9,      /* the objects of the tier are encrypted with the key of the archive */
    HF_LEVEL_WHOLE = 9,         /* an error undoes a transaction or script with a write that Redis lacks */
    HF_LEVEL_REDIS_8 = 9,       /* events, WATCH and the numbers of scripts follow Redis 8 */
    HF_LEVEL_NUMBERS = 9,       /* SQL refuses an untyped number that it would compare as text; exact REAL words */
    HF_LEVEL_REBUILDS = 9,      /* the pragmas that migrations use; copies of databases send no commands */
    HF_LEVEL_HISTORIES = 9,     /* a cluster neither repeats the numbers of another history nor writes into it */
    HF_LEVEL_NO_WAIVERS = 9,    /* an upgraded cluster has the limits of a new one on memory and work */
    HF_LEVEL_STEPS = 9,         /* flushes, expiry and the leader's duties delete a bounded amount in each entry */
    HF_LEVEL_INLINE_READS = 9,  /* a follower can run a forwarded read in its copy of an entry */
    HF_LEVEL_PENDING = 9,       /* indexes of pending stream entries; consumer groups need fewer lookups */
    HF_LEVEL_MRESTORE = 9,      /* one RESTORE of the log can have several keys */
    HF_LEVEL_WHOLE_BLOCKS = 9,  /* a batch that fills an empty tail becomes a block at once */
    HF_LEVEL_FUNCTIONS = 9,     /* CALL in SQL; the outcomes of calls in the summaries of transactions */
    HF_LEVEL_TIMERS = 9,        /* HF.TIMER */
    HF_LEVEL_WHOLE_LAGS = 9,    /* the lag of a group includes partitions without a commit */
    HF_LEVEL_FLOOR = 8,         /* that of the previous release; lower levels are only replayed */
    HF_LEVEL_MAX = 9            /* what this release supports */
};

/* Membership requests, which come from operators' commands and joining nodes and are forwarded between nodes. The
 * values are part of the wire format. */
enum hf_member_op {
    HF_MEMBER_JOIN = 1, /* sent by the joining node; not a command */
    HF_MEMBER_ADD,      /* name, address: reserves a member that will join under this name */
    HF_MEMBER_REMOVE,
    HF_MEMBER_PROMOTE,
    HF_MEMBER_DEMOTE,
    HF_MEMBER_REPLACE, /* `node` is the old member and `other` the new one */
    HF_MEMBER_TRANSFER /* leadership goes to `node`; "" = the most up-to-date voter */
};

#define HF_ENTRY_COMMANDS_MAX         65535u
#define HF_ENTRY_HEADER_BYTES         28u
#define HF_ENTRY_COMMAND_HEADER_BYTES 6u
#define HF_ENTRY_TRAILER_BYTES        4u

/* Builds the payload of a COMMAND entry. Zero it, then call begin, add for each command, and finish. */
struct hf_entry_writer {
    struct hf_buf buf;
    uint32_t count;
    bool has_offset;
    bool has_taken_over; /* `buf` was the buffer of a command */
    int64_t offset_ms;
};

void hf_entry_begin(struct hf_entry_writer *w);
/* Appends a copy of a planned command. Returns false if the entry already has HF_ENTRY_COMMANDS_MAX commands. */
bool hf_entry_add(struct hf_entry_writer *w, uint16_t op, struct hf_slice payload);
/* The same, and empties payload, whose memory it may take over. */
bool hf_entry_move(struct hf_entry_writer *w, uint16_t op, struct hf_buf *payload);
/* Sets how far the wall clock is ahead of the log clock, for the commands of this entry and all later ones. */
void hf_entry_set_offset(struct hf_entry_writer *w, int64_t offset_ms);
/* Without this, an enclosing CRC-32C cannot distinguish the entry from another one of the same length. */
void hf_entry_mask_checksum(struct hf_entry_writer *w);
/* Returns the trailer for the n bytes that precede it, which include the header. */
uint32_t hf_entry_checksum(const uint8_t *bytes, size_t n);
/* The size that the finished entry will have. */
size_t hf_entry_size(const struct hf_entry_writer *w);
/* Completes the header and the checksum and returns a new COMMAND entry with index and term 0. The writer is empty
 * afterwards, and keeps its memory unless the entry is large. */
struct hf_log_entry *hf_entry_finish(struct hf_entry_writer *w, uint64_t nonce, int64_t stamp_ms, uint64_t seed);
void hf_entry_writer_free(struct hf_entry_writer *w);

struct hf_entry_header {
    uint16_t count;
    uint64_t nonce;
    int64_t stamp_ms;
    uint64_t seed;
    bool has_offset, is_masked;
    int64_t offset_ms; /* valid if has_offset */
};

/* Iterates over the commands of a borrowed payload. hf_entry_decode verifies the version, the flags, the checksum and
 * that the commands fill the payload exactly, so hf_entry_next cannot fail afterwards. It returns HF_E_VERSION or
 * HF_E_CORRUPT on error. */
struct hf_entry_reader {
    struct hf_entry_header header;
    uint32_t position; /* of the next command, 0-based */
    struct hf_reader in;
};

HF_MUST_CHECK int hf_entry_decode(struct hf_entry_reader *r, struct hf_slice payload);
/* The same without the checksum, for a look at an entry that will be decoded before it is applied. */
HF_MUST_CHECK int hf_entry_preview(struct hf_entry_reader *r, struct hf_slice payload);
/* Returns false after the last command. */
bool hf_entry_next(struct hf_entry_reader *r, uint16_t *op, struct hf_slice *payload);
/* Reads the header without verifying the checksum. The proposer uses it to find its nonce. */
HF_MUST_CHECK int hf_entry_peek(struct hf_entry_header *h, struct hf_slice payload);

#endif
