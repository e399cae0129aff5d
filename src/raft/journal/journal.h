/* journal.h: the Raft log on disk: segments of checksummed batches with group commit, and term and vote (R11, R12, R13,
 * R22, R23). It uses no libraft type. Call it on the loop thread; writes and syncs run on the executor "hf-journal",
 * and reads of old entries on "hf-jread".
 *
 * journal/format.h describes the on-disk format. */
#ifndef HF_JOURNAL_JOURNAL_H
#define HF_JOURNAL_JOURNAL_H

#include "base/env.h"
#include "base/stats.h"
#include "entry/entry.h"

#include <stdint.h>

struct hf_journal;

#define HF_JOURNAL_NO_RESERVE UINT64_MAX

/* While the log is nearly empty, its segments and its ballast are smaller than these sizes. */
struct hf_journal_config {
    const char *dir;         /* used by the journal alone; created if missing. Copied */
    uint64_t segment_bytes;  /* size of a preallocated segment (default 16 MiB); a larger batch gets a larger segment */
    uint64_t tail_bytes_max; /* newest entries kept in memory (default 8 MiB); unwritten ones always stay */
    uint64_t reserve_bytes; /* ballast file released when the disk is full; 0 = one segment, or HF_JOURNAL_NO_RESERVE */
};

struct hf_journal_events {
    /* The current log is on stable storage up to `index`. The index increases, except that it restarts below the cut
     * after a truncation. An index that has been truncated is never reported (R12). */
    void (*on_durable)(void *data, uint64_t index);
    /* The term and vote of the last hf_journal_set_vote are on stable storage, in both copies (R13). */
    void (*on_vote_durable)(void *data);
    /* A write or sync failed permanently: EIO, or no space even without the reserve. The owner must stop the node.
     * `what` names the operation, the file and the error. */
    void (*on_failed)(void *data, int err, const char *what);
    void *data;
};

/* What recovery found. An empty journal has first_index = next_index = 1 unless it was reset. */
struct hf_journal_state {
    uint64_t term;        /* the greater of the stored term and the last entry's term */
    uint64_t vote;        /* 0 = none, or none in `term` */
    uint64_t first_index; /* of the oldest entry present; == next_index when empty */
    uint64_t next_index;  /* one past the last */
    bool torn_tail;       /* an unsynced tail was cut (benign power loss) */
};

/* Recovers the journal synchronously, or creates it. Errors include HF_E_CORRUPT (damage in synced data), HF_E_VERSION
 * (a newer format), HF_E_IO and HF_E_NOSPC. Then `why` names the file, what is known and what to do, and nothing on
 * disk has changed. events and stats are borrowed for the life of the journal. */
HF_MUST_CHECK int hf_journal_open(struct hf_env *env, const struct hf_journal_config *config,
                                  const struct hf_journal_events *events, struct hf_stats *stats,
                                  struct hf_journal_state *state, struct hf_journal **out, char *why, size_t why_size);
/* An empty journal without files, for a node that cannot open its own. It can be queried and checked, not written. */
HF_MUST_CHECK int hf_journal_open_blank(struct hf_env *env, struct hf_stats *stats, struct hf_journal **out);
/* Waits for submitted writes and closes the files. Returns the durable index. No callback follows. */
uint64_t hf_journal_close(struct hf_journal *j);

/* Reads the journal in `dir` without changing it: first the state that hf_journal_open would find, then every entry as
 * in hf_journal_scan. Blocking; any thread, while the journal is not open. Errors are those of hf_journal_open, and
 * HF_E_NOENT if the directory does not exist. */
HF_MUST_CHECK int hf_journal_look(struct hf_fs *fs, const char *dir, struct hf_journal_state *state,
                                  int (*cb)(void *data, struct hf_log_entry *e), void *data, char *why,
                                  size_t why_size);

/* ---- writing ------------------------------------------------------------------------------------- */

/* Appends n entries, which must continue at next_index, and takes a reference to each. Everything that is appended
 * during a write shares the next write and sync. */
void hf_journal_append(struct hf_journal *j, struct hf_log_entry *const *entries, size_t n);
/* Drops every entry >= from_index, after a conflict on a follower. This is a separate synced step, ordered with
 * appends. */
void hf_journal_truncate_suffix(struct hf_journal *j, uint64_t from_index);
/* Makes term and vote durable; on_vote_durable follows. At most one call may be in flight. It may overtake earlier
 * appends. */
void hf_journal_set_vote(struct hf_journal *j, uint64_t term, uint64_t vote);
/* Releases the entries <= up_to_index. Only whole segments are deleted, in the background, so first_index may rise less
 * than requested. Deletion waits for running reads. It also waits until a suffix truncation is durable, because a power
 * loss before that brings back entries that need their predecessors. */
void hf_journal_truncate_prefix(struct hf_journal *j, uint64_t up_to_index);
/* Discards the whole log and continues at next_index, for an installed snapshot. Term and vote are kept. When the reset
 * is durable, on_durable always reports next_index - 1, and it reports nothing older before that. Until then the
 * durable index is 0, and a crash leaves either the old log or the empty one. */
void hf_journal_reset(struct hf_journal *j, uint64_t next_index);

/* While space is short, files for reuse are kept only during a burst of writes. */
void hf_journal_note_space(struct hf_journal *j, bool is_short);

/* Begins to erase everything written so far (R63): the log moves to a zeroed segment without delaying writes, and no
 * older file is recycled. */
void hf_journal_erase(struct hf_journal *j);
enum hf_erasure {
    HF_ERASURE_MOVING,   /* the new segment has not started yet */
    HF_ERASURE_NO_SPACE, /* likewise, and the disk is too full for it */
    HF_ERASURE_CUT,      /* the owner must cut the log up to *index */
    HF_ERASURE_DELETING,
    HF_ERASURE_DONE,
};
/* Call repeatedly until it returns HF_ERASURE_DONE. */
enum hf_erasure hf_journal_erase_step(struct hf_journal *j, uint64_t *index);

/* ---- reading ------------------------------------------------------------------------------------- */

/* Announces that the owner will soon read the entries from this index on. One large entry among them may then stay in
 * memory beyond tail_bytes_max. */
void hf_journal_await(struct hf_journal *j, uint64_t from_index);

uint64_t hf_journal_first_index(const struct hf_journal *j);
uint64_t hf_journal_next_index(const struct hf_journal *j);
uint64_t hf_journal_durable_index(const struct hf_journal *j);
/* The size of the journal's files, including the recycled file and the reserve. */
uint64_t hf_journal_disk_bytes(const struct hf_journal *j);
/* The disk space to allow for an entry of this length. */
uint64_t hf_journal_bytes_for(const struct hf_journal *j, uint32_t entry_bytes);
/* The size that the directory may reach with the unwritten entries and further ones that need more_bytes
 * (hf_journal_bytes_for). Includes the vote file and the next prepared segment. */
uint64_t hf_journal_bytes_ahead(const struct hf_journal *j, uint64_t more_bytes);
uint64_t hf_journal_tail_bytes(const struct hf_journal *j);
/* The size of the records in (index, last]: how much log a follower at `index` still needs. This is not disk space,
 * since a batch with one small entry takes several times the entry's size. */
uint64_t hf_journal_bytes_after(const struct hf_journal *j, uint64_t index);
/* The first index of the oldest segment such that it and all later ones occupy at most `bytes` on disk. The active
 * segment always counts as fitting. Use it to cut the journal by disk space. */
uint64_t hf_journal_first_within(const struct hf_journal *j, uint64_t bytes);
/* An upper bound on hf_journal_disk_bytes for a journal that is cut to kept_bytes (hf_journal_first_within) whenever
 * its files have grown by grown_bytes. It adds to these two: four segments (the active one, the prepared one and two
 * being deleted, each large enough for an entry of entry_bytes_max), one recycled file, and the reserve. */
uint64_t hf_journal_bytes_bound(const struct hf_journal *j, uint64_t kept_bytes, uint64_t grown_bytes,
                                uint64_t entry_bytes_max);
/* The memory of the entries that are not durable yet. They stay in memory regardless of tail_bytes_max, so the owner
 * must stop accepting entries when this grows too large. */
uint64_t hf_journal_waiting_bytes(const struct hf_journal *j);
/* How long, in ms, the oldest operation in flight has made no progress; 0 if there is none (R23). An operation is a
 * write of entries, a write of one copy of the vote, or a step in preparing a segment that a write waits for. */
uint64_t hf_journal_stall_ms(const struct hf_journal *j);
/* How long it takes to make term and vote durable, in ms: the maximum over the last 10 to 20 seconds that had writes.
 * It takes two consecutive syncs, and each write of entries measures one. */
uint64_t hf_journal_vote_ms(const struct hf_journal *j);
/* The typical value of the same, which ignores an isolated slow sync. 0 = not known yet. */
uint64_t hf_journal_vote_usual_ms(const struct hf_journal *j);
/* Takes a new measurement, since that of an idle log becomes outdated. Writes an empty batch unless a write is in
 * flight. */
void hf_journal_probe(struct hf_journal *j);

/* Returns an entry from the tail in memory, with a new reference. HF_E_AGAIN: it is older, so use hf_journal_read;
 * HF_E_NOENT: it is not in the journal. */
HF_MUST_CHECK int hf_journal_get(struct hf_journal *j, uint64_t index, struct hf_log_entry **out);

/* Reads entries from `first` on asynchronously: at least one, and up to n_max entries and about bytes_max bytes. cb
 * borrows the array and must release the references. On an error it receives rc < 0 and n = 0: HF_E_NOENT if the
 * entries have been truncated, HF_E_CORRUPT or HF_E_IO. The request must remain valid until cb. */
struct hf_journal_read {
    void *data;
    void (*cb)(struct hf_journal_read *req, int rc, struct hf_log_entry **entries, size_t n);
    uint64_t first;
    size_t n_max;
    size_t bytes_max;
    void *impl; /* private */
};
void hf_journal_read(struct hf_journal *j, struct hf_journal_read *req);

/* One step of a scrub, which reads all synced bytes of the segments and then the vote. cb is called once, never from
 * inside the call: with 0, HF_E_CLOSED from inside close, or HF_E_CORRUPT or an I/O error with `why`. */
struct hf_log_check {
    void *data;
    void (*cb)(struct hf_log_check *check, int rc);
    uint64_t bytes_max;       /* a step ends with the first batch that reaches it */
    uint64_t segment, offset; /* the position; both 0 to begin a pass */
    uint64_t bytes;           /* out: read in this step */
    bool is_done;             /* out: the pass is complete */
    char why[512];
    /* Checks further files in the last step, on its thread. May be NULL. */
    int (*check_more)(void *more_data, char *why, size_t why_size);
    void *more_data;
    uint64_t last_segment, last_offset; /* private */
};
void hf_journal_check(struct hf_journal *j, struct hf_log_check *check);

enum hf_journal_detail {
    HF_JOURNAL_WHOLE,
    HF_JOURNAL_OUTLINE, /* commands may lack their data, so most segments need not be read again */
};

/* Synchronously passes all entries from `first` on to cb, in order. For the start only, before the first append. Each
 * entry is borrowed. If cb returns non-zero, the scan stops and returns that value. */
HF_MUST_CHECK int hf_journal_scan(struct hf_journal *j, uint64_t first, enum hf_journal_detail detail,
                                  int (*cb)(void *data, struct hf_log_entry *e), void *data);

#endif
