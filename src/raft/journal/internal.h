/* internal.h: what the files of the journal share.
 *
 *   format.c    the bytes on disk                   recover.c   finds the end of the log, and detects damage
 *   vote.c      term and vote                       files.c     blocking work on segment files and the ballast
 *   segment.c   one segment's indexes and offsets   segments.c  the life cycle of segments
 *   tail.c      the newest entries in memory        read.c      reads entries from disk
 *   journal.c   the interface and the write path    check.c     the scrub */
#ifndef HF_JOURNAL_INTERNAL_H
#define HF_JOURNAL_INTERNAL_H

#include "base/buf.h"
#include "base/env.h"
#include "base/util.h"
#include "journal/format.h"
#include "journal/journal.h"

#include <stdatomic.h>

/* ---- segment.c ----------------------------------------------------------------------------------- */

/* The offset of a batch is recorded at this interval. A read scans the batches between two points. */
#define HF_JPOINT_BYTES (64u * 1024u)

struct hf_jpoint {
    uint64_t index;  /* of the first entry in the batch */
    uint64_t offset; /* of its header */
    uint64_t cum;    /* running sum of record bytes before it, since the journal was opened */
};

/* A log file with the indexes [first_index, last_index]; empty if last_index < first_index. Loop thread only, except
 * for `file`, which belongs to the executor while a job uses it. */
struct hf_jsegment {
    uint64_t id, salt;
    uint64_t capacity; /* size of the file */
    uint64_t end;      /* offset of the next batch */
    uint64_t first_index, last_index;
    struct hf_file *file; /* for writing; NULL once sealed */
    struct hf_jpoint *points;
    size_t n_points, cap_points;
    bool is_hollow;        /* its blocks were only reserved, and not filled with zeroes */
    uint32_t reads;        /* reads in progress */
    uint64_t command_term; /* if recovery has found only commands of one term: that term; otherwise 0 */
};

struct hf_jsegment *hf_jsegment_new(uint64_t id, uint64_t salt, uint64_t capacity);
void hf_jsegment_free(struct hf_jsegment *s);
static inline bool hf_jsegment_is_empty(const struct hf_jsegment *s)
{
    return s->last_index < s->first_index;
}
/* Extends the run by a batch of entries, and records a point if the last one is far enough away. */
void hf_jsegment_add_batch(struct hf_jsegment *s, uint64_t offset, uint64_t first_index, uint32_t count, uint64_t cum);
/* Shortens the run to end before from_index. */
void hf_jsegment_cut(struct hf_jsegment *s, uint64_t from_index);
/* Returns the last point at or before `index`, which must be in the run. */
const struct hf_jpoint *hf_jsegment_find(const struct hf_jsegment *s, uint64_t index);

/* ---- tail.c -------------------------------------------------------------------------------------- */

struct hf_jtail_item {
    struct hf_log_entry *entry;
    uint64_t cum; /* running sum of record bytes, this entry included */
};

/* A ring of the entries [first, next). */
struct hf_jtail {
    struct hf_jtail_item *items;
    size_t cap; /* power of two */
    uint64_t first, next;
    uint64_t bytes; /* memory of its entries */
};

void hf_jtail_init(struct hf_jtail *t, uint64_t next);
void hf_jtail_free(struct hf_jtail *t);
void hf_jtail_push(struct hf_jtail *t, struct hf_log_entry *e, uint64_t cum); /* takes a reference */
struct hf_jtail_item *hf_jtail_at(const struct hf_jtail *t, uint64_t index);
void hf_jtail_drop_first(struct hf_jtail *t);
/* Drops all entries >= from. If that is below `first`, the ring becomes empty at `from`. */
void hf_jtail_cut(struct hf_jtail *t, uint64_t from);
static inline bool hf_jtail_has(const struct hf_jtail *t, uint64_t index)
{
    return index >= t->first && index < t->next;
}

/* ---- vote.c -------------------------------------------------------------------------------------- */

/* Loads the file. The copies from *from on must be rewritten before the result is relied on. Errors: HF_E_NOENT,
 * HF_E_CORRUPT if both copies are bad, HF_E_VERSION, HF_E_IO. */
HF_MUST_CHECK int hf_jvote_load(struct hf_fs *fs, const char *path, struct hf_jvote *out, unsigned *from);
/* Writes and syncs the copies in turn, starting at `from`: 0 = both, 1 = only the second. */
HF_MUST_CHECK int hf_jvote_store(struct hf_fs *fs, struct hf_file *f, const struct hf_jvote *v, unsigned from);
/* Creates the vote file atomically and durably. */
HF_MUST_CHECK int hf_jvote_create(struct hf_fs *fs, const char *dir, const char *path, const struct hf_jvote *v);

/* ---- files.c: blocking file work, on an executor or at start --------------------------------------- */

struct hf_jprepare {
    struct hf_job job;
    struct hf_env *env;
    struct hf_fs *fs;
    const char *dir;
    const _Atomic bool *stop; /* give up early (HF_E_CANCELED) */
    uint64_t id, salt, bytes;
    bool in_place;                /* the segment file exists; enlarge it to `bytes` */
    bool was_hollow;              /* with in_place: write zeroes from its header on */
    bool is_hollow;               /* write no zeroes; cleared if a recycled file is used */
    bool is_clean;                /* delete the recycled file instead of using it */
    bool expects_recycled;        /* recycle.tmp should exist and fit */
    uint64_t reserve_bytes;       /* size of the ballast to create, if there is space */
    _Atomic uint64_t progress_ms; /* boot clock when the disk last completed a step */
    /* result */
    int rc;
    bool ballast_used, recycled_used;
    uint64_t ballast_bytes; /* its current size */
    struct hf_file *file;   /* with in_place, initially the smaller file, which is closed first */
};

/* Durably prepares segment `id`: zeroes or a recycled file, then the header, then the name. On HF_E_NOSPC it deletes
 * the ballast and retries once. */
void hf_jfiles_prepare(struct hf_jprepare *p);
/* Returns the path of a file in the journal's directory. The caller frees it. */
char *hf_jfiles_path(const char *dir, const char *name);
char *hf_jfiles_segment_path(const char *dir, uint64_t id);
/* Durably removes a segment file. A file of exactly recycle_bytes is kept for reuse instead if none is kept yet
 * (*is_kept). */
HF_MUST_CHECK int hf_jfiles_delete(struct hf_fs *fs, const char *dir, uint64_t id, uint64_t capacity,
                                   uint64_t recycle_bytes, bool *is_kept);
/* At a start: removes the remains of an unfinished preparation, and a recycled file that no longer has the segment
 * size. *recycle_bytes receives the size of the one that is kept. */
HF_MUST_CHECK int hf_jfiles_tidy(struct hf_fs *fs, const char *dir, uint64_t segment_bytes, uint64_t *recycle_bytes);
/* Creates the ballast if there is space for it and a few segments. Returns its size on disk. */
uint64_t hf_jfiles_fill_ballast(struct hf_fs *fs, const char *dir, uint64_t bytes, uint64_t spare_bytes);

/* ---- recover.c ----------------------------------------------------------------------------------- */

/* What hf_jrecover found on disk. It changes nothing. */
struct hf_jrecovery {
    bool empty;                     /* there is no journal, or its creation never finished */
    uint64_t dead_to;               /* segments with a lower id are left over from before a reset */
    uint64_t lowest_id, highest_id; /* of all segment files; 0 when none */
    struct hf_jsegment **segments;  /* the live ones, in order */
    size_t n;
    struct hf_jsegment *spare; /* the last file, without a batch; NULL if there is none */
    bool spare_is_bad;         /* the last file is empty and has no readable header; recreate it */
    uint32_t last_crc;         /* header CRC of the last batch */
    uint64_t generation;       /* the highest found */
    uint64_t next_index;
    uint64_t last_term;
    uint64_t cum;
    bool torn;
    struct hf_jvote vote;
    unsigned vote_from;       /* first copy to rewrite; see hf_jvote_load */
    struct hf_buf last_batch; /* its bytes, and its offset in the last live segment */
    uint64_t last_offset;
};

HF_MUST_CHECK int hf_jrecover(struct hf_fs *fs, const char *dir, struct hf_jrecovery *r, char *why, size_t why_size);
/* Summarizes the result for the owner. */
struct hf_journal_state hf_jrecovery_state(const struct hf_jrecovery *r);
void hf_jrecovery_free(struct hf_jrecovery *r); /* frees what the caller has not taken */

/* ---- journal.c ----------------------------------------------------------------------------------- */

enum hf_jspare_state {
    HF_JSPARE_NONE = 0,
    HF_JSPARE_PREPARING,
    HF_JSPARE_READY,
    HF_JSPARE_FAILED, /* no space, even without the ballast; retried by timer and on demand */
};

/* The one write in flight. */
struct hf_jwrite {
    struct hf_job job;
    struct hf_fs *fs;
    struct hf_file *file;
    struct hf_file *synced_file; /* NULL: it could not be opened */
    struct hf_jbatch header;
    struct hf_log_entry **entries; /* referenced */
    size_t cap_entries;
    struct hf_buf buf;
    uint64_t truncations;      /* the journal's count when this write was built (R12) */
    _Atomic uint64_t began_ms; /* for a large entry, the start of its latest step */
    uint64_t sync_us;          /* write and sync */
    struct hf_env *env;
    int rc;
    const char *what;
};

struct hf_jvote_write {
    struct hf_job job;
    struct hf_fs *fs;
    struct hf_file *file;
    struct hf_jvote value;
    uint64_t began_ms;
    int rc;
};

/* The cleanup of one segment file. Sealing truncates the unused rest and closes the file. Deleting closes it if
 * necessary and calls hf_jfiles_delete. */
struct hf_jcleanup_item {
    struct hf_jsegment *segment;
    bool is_delete;
    bool cut;
    bool may_keep, is_kept; /* for reuse */
};

/* One job handles all pending files. With one file per job, cleanup would not keep up, because each filled segment also
 * costs a preparation on the same thread. */
#define HF_JCLEANUP_MAX 16
struct hf_jcleanup {
    struct hf_job job;
    struct hf_journal *j;
    struct hf_jcleanup_item items[HF_JCLEANUP_MAX];
    size_t n, n_done; /* n_done < n: that item failed with rc */
    int rc;
};

enum hf_jcut {
    HF_JCUT_NONE = 0,
    HF_JCUT_TRUNCATE,
    HF_JCUT_RESET,
};

struct hf_jread_impl;

/* The disk counts as slow after this many consecutive slow syncs. */
#define HF_JPACE_LAST 4u

struct hf_journal {
    struct hf_env *env;
    struct hf_fs *fs;
    char *dir;
    uint64_t segment_bytes, tail_bytes_max, reserve_bytes;
    uint64_t awaited_index; /* see hf_journal_await */
    const struct hf_journal_events *events;
    struct hf_executor *writer, *reader, *files;
    struct hf_prng prng; /* salts */

    /* the log as the owner sees it */
    uint64_t next_index;
    uint64_t durable_index;
    struct hf_jtail tail; /* [tail.first, next_index) */
    uint64_t cum;         /* running sum of record bytes up to the last entry */
    uint64_t truncations; /* incremented by truncate_suffix and reset */
    uint64_t truncations_durable;
    uint64_t unwanted; /* the index up to which truncate_prefix waits for that */

    /* the log as it goes to disk */
    struct hf_jsegment **segments; /* in order of id; the last is the active one */
    size_t n_segments, cap_segments;
    uint64_t submitted_index; /* the last entry submitted to the disk */
    uint32_t last_crc;
    uint64_t generation;
    uint64_t durable_segment, durable_offset;     /* synced up to here */
    uint64_t published_segment, published_offset; /* a synced batch records this much as synced */
    enum hf_jcut cut;                             /* must be written before any entry */
    uint64_t cut_from;

    struct hf_jwrite write;
    bool write_busy, write_begins_segment;
    struct hf_jvote_write vote_write;
    bool vote_busy;
    struct hf_jvote vote;
    struct hf_file *vote_file;
    struct { /* see hf_journal_vote_ms: the maximum since since_ms and in the period before; the latest samples */
        uint64_t since_ms, longest_ms, before_ms;
        uint64_t last_ms[HF_JPACE_LAST], n;
    } pace;
    struct hf_task pump_task;
    struct hf_timer idle_timer;
    struct hf_timer spare_timer;
    struct hf_timer delete_timer; /* runs during the pause between two deletes */
    struct hf_timer burst_timer;  /* runs while segments fill so fast that old ones are kept for reuse */
    struct hf_timer stock_timer;  /* runs while they are kept after a burst */
    uint32_t n_batches;           /* since the previous segment became full */
    bool is_bulk;                 /* the burst has few and large batches */
    bool is_space_short;
    bool idle_wanted;

    enum hf_jspare_state spare_state;
    bool is_spare_deferred; /* until the running cleanup is done */
    struct hf_jsegment *spare;
    struct hf_jprepare prepare;
    uint64_t recycle_bytes, ballast_bytes; /* sizes of the recycled file and the ballast; 0 = none */
    uint64_t blocked_ms;                   /* when a write began to wait for a segment; 0 = none waits */
    bool spare_last_chance;                /* the current attempt was made for a waiting write */
    uint64_t clean_id;                     /* segments below it are being erased, see hf_journal_erase */

    struct hf_jsegment **doomed; /* removed from the log; to be deleted in this order, oldest first */
    size_t n_doomed, cap_doomed;
    struct hf_jcleanup cleanup;
    bool cleanup_busy;

    struct hf_jread_impl *reads; /* in progress */
    bool failed;
    _Atomic bool stopping;

    struct hf_counter *stat_writes, *stat_bytes;
    struct hf_histogram *stat_sync_us, *stat_batch_entries;
    struct hf_gauge *stat_disk_bytes, *stat_tail_bytes, *stat_reserve_bytes, *stat_spare_failed;
};

/* Starts the next write if there is something to write and none is in flight. */
void hf_journal_pump(struct hf_journal *j);
/* Reports "doing DIR/name: error" to the owner. */
void hf_journal_fail(struct hf_journal *j, int rc, const char *doing, const char *name);

/* segments.c */
void hf_jspare_prepare(struct hf_journal *j, uint64_t min_bytes);
/* The size of the next segment, unless a batch needs more. */
uint64_t hf_jspare_bytes(const struct hf_journal *j);
/* Sets the sizes of the segment and the ballast in j->prepare. */
void hf_jspare_choose_sizes(struct hf_journal *j, uint64_t min_bytes);
/* Call when the log has moved on to this segment because the previous one was full. */
void hf_jstock_renew(struct hf_journal *j, const struct hf_jsegment *s);
/* Small batches may follow, so hollow segments are replaced. */
void hf_jstock_end_burst(struct hf_journal *j);
/* The size of the doomed segments that are kept for reuse. */
uint64_t hf_jstock_bytes(const struct hf_journal *j);
/* Makes the spare the active segment, with a run that begins at first_index. */
void hf_jspare_activate(struct hf_journal *j, uint64_t first_index);
void hf_jsegments_push(struct hf_journal *j, struct hf_jsegment *s);
/* Removes the n oldest segments from the log. Their files are deleted once they have no readers. */
void hf_jsegments_doom(struct hf_journal *j, size_t n);
/* Seals or deletes the next files that are due. */
void hf_jsegments_clean(struct hf_journal *j);
void hf_jsegments_update_stats(struct hf_journal *j);

/* read.c */
struct hf_jwindow {
    struct hf_fs *fs;
    struct hf_file *file;
    uint64_t at, end; /* file offset of the first byte; end of the segment's batches */
    struct hf_buf bytes;
};
/* Blocking. Returns the n bytes at `offset`, or NULL with *rc set. */
const uint8_t *hf_jwindow_see(struct hf_jwindow *w, uint64_t offset, size_t n, int *rc);
void hf_jreads_cut(struct hf_journal *j, uint64_t from_index);
/* Blocking. Passes the entries [first, last] of one segment to cb, until it returns non-zero. */
struct hf_jwalk {
    struct hf_fs *fs;
    const char *dir;
    uint64_t segment, salt;
    uint64_t offset, end; /* start of the first batch; end of the last batch */
    uint64_t first, last;
};
HF_MUST_CHECK int hf_jwalk_run(const struct hf_jwalk *w, int (*cb)(void *data, struct hf_log_entry *e), void *data);

#endif
