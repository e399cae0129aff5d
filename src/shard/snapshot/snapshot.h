/* snapshot.h: copies of the whole state, and their transfer to a member that lags too far to catch up from the log.
 * This folder uses files and the STATE channel, and nothing of libraft: consensus decides which member needs a copy and
 * when to install it. Loop thread only; file work runs on the executor "hf-snapshot".
 *
 * The source holds the live database at one state (hf_store_hold), and all transfers and backups that need this state
 * read it in place. The store's WAL grows during a hold (R14), so when it has grown too much, or a newer state is
 * wanted, the bytes are moved to a local file. A copy is reused while it is recent enough, and deleted when it is
 * unused and too old.
 *
 * A transfer begins with an offer (index, term, size, digests), and the target replies with the offset to start from.
 * Each chunk is checked by its frame's CRC-32C and its offset. A window of unacknowledged bytes bounds the memory of
 * both sides, and the source limits the rate. At the end the target compares the XXH3-128 hash of the whole file, syncs
 * and opens the file, recomputes the state digest, and replies VERIFIED. A broken transfer resumes at the target's
 * offset. snapshot/wire.h describes the wire format.
 *
 * The blocks of topics travel separately. The target fetches most of them before the copy is made, while no journal is
 * pinned, and the rest before it replies VERIFIED. The same mechanism repairs a node's damaged blocks.
 *
 * The target writes to DIR/incoming.db. A verified file stays there until it is taken for an install, or another offer
 * replaces it. Files left by a crash are removed at open. */
#ifndef HF_SNAPSHOT_SNAPSHOT_H
#define HF_SNAPSHOT_SNAPSHOT_H

#include "base/env.h"
#include "base/stats.h"
#include "peer/peer.h"
#include "records/records.h"
#include "store/store.h"

#include <stdint.h>

struct hf_snapshots;

struct hf_snapshots_config {
    const char *dir;            /* the node's data directory: copies are DIR/copy-*.db, DIR/incoming.db. Copied. */
    const char *vfs;            /* SQLite VFS or NULL. Copied. */
    struct hf_records *records; /* borrowed; NULL = the node has no blocks */
    uint64_t rate_bytes;        /* bytes per second, for all targets together; 0 = unlimited */
    uint64_t chunk_bytes;       /* default 252 KiB, which fits one peer frame with its header */
    uint64_t window_bytes;      /* unacknowledged bytes of one transfer (default 8 MiB) */
    uint64_t copy_ms_max;       /* a local copy that takes longer is abandoned (default 600 s; R14) */
    uint64_t hold_wal_bytes; /* a hold ends when the WAL has grown by more than this, and also by more than the smaller
                                of the database's size and four times this (default 256 MiB; R14) */
    uint64_t idle_ms_max;    /* a transfer fails after this long without progress (default 30 s; R17) */
    uint64_t keep_ms;        /* an unused copy is kept this long for reuse (default 10 s) */
};

struct hf_snapshot_info { /* describes a copy */
    uint64_t index, term, configuration_index;
    struct hf_slice configuration; /* as consensus encoded it */
    uint8_t digest[16], history[16];
    uint32_t level;
    uint64_t bytes;
};

struct hf_snapshots_events {
    void *data;
    /* Returns the path of the live database. A copy contains the store's last commit, which can be much older than the
     * applied index. */
    const char *(*live_path)(void *data);
    /* Whether the database may be held now. HF_E_AGAIN: retry soon. Any other error, with a reason: this node provides
     * no copy. May be NULL. */
    int (*may_hold)(void *data, char *why, size_t why_size);
    /* The live database is damaged. May be NULL. */
    void (*on_damaged)(void *data, const char *why);
    /* On the source: the journal must keep everything from this index on while transfers run (R17); 0 = no pin. */
    void (*on_pin)(void *data, uint64_t index);
    /* On the source: `member` has verified and synced this copy, so consensus should send InstallSnapshot. Repeated
     * about once a second while the link is up, until hf_snapshots_stop for that member or an OFFER of a newer copy.
     * `info` is borrowed. */
    void (*on_delivered)(void *data, uint64_t member, const struct hf_snapshot_info *info);
    /* On the source: the transfer failed. hf_snapshots_send starts a new one. */
    void (*on_send_failed)(void *data, uint64_t member, const char *why);
    /* On the source: whether writes wait for this member's copy, which then takes precedence under a rate limit. May be
     * NULL. */
    bool (*is_needed)(void *data, uint64_t member);
    /* On the target: whether this copy may be received now. Return false with a reason if, for example, the sender is
     * not a member, the copy is older than our state or has a higher level, an install is running, or disk space is
     * short. info->bytes is the amount still to come: less than the file when a transfer resumes, and 0 if it is
     * complete. Unlike the other events, this one is called from inside hf_snapshots_on_message. */
    bool (*may_receive)(void *data, uint64_t member, const struct hf_snapshot_info *info, char *why, size_t why_size);
    /* Returns the member to ask for a damaged block after this one (0 at first), in a cycle over the reachable members.
     * Returns 0 if there is none, or if repairs are not allowed. Required with `records`. */
    uint64_t (*next_lender)(void *data, uint64_t member);
    /* A segment file cannot be synced; the node must stop. Required with `records`. */
    void (*on_failed)(void *data, int err, const char *why);
};

/* Also removes files left by an earlier process. */
HF_MUST_CHECK int hf_snapshots_open(struct hf_env *env, const struct hf_snapshots_config *config,
                                    const struct hf_snapshots_events *events, struct hf_stats *stats,
                                    struct hf_snapshots **out, char *why, size_t why_size);
/* Ends all work without further events, waits for the executor, and removes the copies. Links must already be down. */
void hf_snapshots_close(struct hf_snapshots *s);
/* A live setting; 0 = unlimited. */
void hf_snapshots_set_rate(struct hf_snapshots *s, uint64_t rate_bytes);

/* Events of the STATE channel, passed on by the owner of the peers. */
void hf_snapshots_on_link_up(struct hf_snapshots *s, struct hf_link *link);
void hf_snapshots_on_link_down(struct hf_snapshots *s, struct hf_link *link);
void hf_snapshots_on_message(struct hf_snapshots *s, struct hf_link *link, uint8_t type, struct hf_slice payload);
/* Sets the function that returns the dialed STATE link to a member, or NULL if there is none. */
void hf_snapshots_set_link_of(struct hf_snapshots *s, struct hf_link *(*link_of)(void *data, uint64_t member),
                              void *data);

/* ---- source ------------------------------------------------------------------------------------------- */

/* Sends `member` a copy of the state at an index >= at_least, waiting for the link if necessary. Does nothing if such a
 * transfer is already running or delivered. */
void hf_snapshots_send(struct hf_snapshots *s, uint64_t member, uint64_t at_least);
/* Ends the transfer to a member that has caught up or was removed. Member 0 ends all, when this node is no longer the
 * leader. */
void hf_snapshots_stop(struct hf_snapshots *s, uint64_t member);

/* Ends the hold of an unused copy. Returns true if the database is neither held nor wanted. */
bool hf_snapshots_release_database(struct hf_snapshots *s);
/* Whether a copy of an earlier database file still exists. Such a copy is deleted as soon as it has no readers. */
bool hf_snapshots_has_old_copies(struct hf_snapshots *s);
/* A copy is rewritten only while the disk keeps this much free. */
void hf_snapshots_set_free_min(struct hf_snapshots *s, uint64_t free_bytes);
uint64_t hf_snapshots_free_min(const struct hf_snapshots *s);

/* Requests a verified local copy for a backup. cb is called once, with 0 and a reader, or with an error and `why`. */
struct hf_snapshot_reader;
struct hf_block_list;
struct hf_extract_spec;
enum hf_backup_blocks { HF_BLOCKS_NONE = 0, HF_BLOCKS_LOCAL, HF_BLOCKS_ALL /* also from the tier */ };
struct hf_snapshot_request {
    void *data;
    void (*cb)(struct hf_snapshot_request *req, int rc, struct hf_snapshot_reader *reader, const char *why);
    uint64_t at_least; /* minimum index of the copy; the live database must have committed it */
    enum hf_backup_blocks blocks;
    const struct hf_extract_spec *part; /* a private copy of only this part (inspect/extract.h); NULL = all */
    /* Receives each page of the requested blocks (inspect/blocks.h) before cb. May be NULL. */
    void (*on_blocks)(struct hf_snapshot_request *req, const struct hf_block_list *page);
    void *impl; /* private */
};
void hf_snapshots_copy(struct hf_snapshots *s, struct hf_snapshot_request *req);
/* Withdraws a request, whose cb is then never called. Returns false if it is too late for that. */
bool hf_snapshots_cancel(struct hf_snapshots *s, struct hf_snapshot_request *req);
/* Whether a copy for such requests has the state at this index, so that later commits do not affect it. */
bool hf_snapshots_has_held(const struct hf_snapshots *s, uint64_t index);
const struct hf_snapshot_info *hf_snapshot_reader_info(const struct hf_snapshot_reader *r);
/* The entry at the copy's index was applied at least this long ago. */
uint64_t hf_snapshot_reader_age_ms(const struct hf_snapshot_reader *r);
/* Whether the copy contains live rows only. If disk space was too short for a rewrite, it is the database file
 * unchanged. */
bool hf_snapshot_reader_is_clean(const struct hf_snapshot_reader *r);
/* The closed database file of a clean copy, for direct reading until the reader is closed. */
const char *hf_snapshot_reader_path(const struct hf_snapshot_reader *r);
/* Whether such a copy is being written to a file after all, because the hold on the database must end. */
bool hf_snapshot_reader_is_growing(const struct hf_snapshot_reader *r);
struct hf_snapshot_blocks {
    bool are_any;      /* the state has blocks, whether or not they were requested */
    uint64_t bytes;    /* of the requested ones, which follow the database in the order of inspect/blocks.h */
    uint64_t n_remote; /* segments that HF_BLOCKS_LOCAL leaves out */
};
struct hf_snapshot_blocks hf_snapshot_reader_blocks(const struct hf_snapshot_reader *r);
/* Reads n bytes at `offset`, or fewer at the end of the database and of the blocks. The bytes are valid until the
 * next read or the close. A reader allows one read at a time. */
struct hf_snapshot_read {
    void *data;
    void (*cb)(struct hf_snapshot_read *read, int rc, struct hf_slice bytes);
    uint64_t offset;
    size_t n;
    void *impl; /* private */
};
void hf_snapshot_reader_read(struct hf_snapshot_reader *r, struct hf_snapshot_read *read);
/* Must not be called during a read. */
void hf_snapshot_reader_close(struct hf_snapshot_reader *r);

/* ---- target ------------------------------------------------------------------------------------------- */

/* Whether a verified copy with exactly this index and term is waiting. *info is borrowed until hf_snapshots_take or the
 * next event. */
bool hf_snapshots_received(const struct hf_snapshots *s, uint64_t index, uint64_t term, struct hf_snapshot_info *info);
/* Returns the path of that file, DIR/incoming.db. The file now belongs to the caller, which renames it. */
const char *hf_snapshots_take(struct hf_snapshots *s);

/* ---- repair of blocks --------------------------------------------------------------------------------- */

/* Checks all blocks of this segment that the last commit names, and replaces the damaged or missing ones with those of
 * other members. Repeats that until it succeeds or the segment is dropped. */
void hf_snapshots_mend(struct hf_snapshots *s, uint64_t segment);
/* Appends lines for INFO. */
void hf_snapshots_put_info(const struct hf_snapshots *s, struct hf_buf *out);

/* ---- looking ------------------------------------------------------------------------------------------ */

struct hf_snapshot_progress {
    uint64_t member; /* the other end */
    bool is_sending;
    const char
        *phase; /* "segments", "copying", "connecting", "sending", "receiving", "verifying", "delivered", "received" */
    uint64_t index, done_bytes, total_bytes, bytes_per_second;
};
/* Describes up to n transfers, and returns the total number. */
uint32_t hf_snapshots_progress(const struct hf_snapshots *s, struct hf_snapshot_progress *out, uint32_t n);

#endif
