/* replay.h: builds the state at a moment of an archive. It fetches a base, applies the log from there as a node does,
 * and compares the digest after every entry for which the archive has one. Memory does not depend on the size of the
 * state or on the length of the log.
 *
 * The files are in a work folder, which survives a failure. A later replay of the same history resumes from it. */
#ifndef HF_REPLAY_REPLAY_H
#define HF_REPLAY_REPLAY_H

#include "apply/apply.h"
#include "archive/archive.h"
#include "command/feed.h"

#define HF_REPLAY_MEMORY_MB  256u
#define HF_REPLAY_PROOF_SIZE 256

struct hf_moment; /* an open archive, one of its histories, and a position in it */

/* An entry that was just applied. Everything is borrowed for the call. */
struct hf_replay_step {
    const struct hf_log_entry *entry;
    const struct hf_apply_result *result; /* the reply to each command */
    struct hf_slice feed;                 /* the changes of keys, for hf_feed_next */
    /* Offsets in `feed`, result->n + 1 of them: command i produced the records from feed_at[i] to feed_at[i + 1]. The
     * records before the first and after the last offset are those of expiry. */
    const size_t *feed_at;
    struct hf_store *store; /* the state after the entry, for reading */
    int64_t time_ms;        /* of the entry, as in the archive */
};

/* The verification of consecutive bases. Their extents are read once, and not written to files. */
struct hf_replay_drill {
    void *data;
    void (*on_damage)(struct hf_replay_drill *drill, int rc, const char *why); /* of an extent; the replay continues */
    struct hf_archive_extents verified; /* those of the previous base; the caller frees them */
};

struct hf_replay_options {
    const char *dir;               /* the work folder; NULL = a folder in `tmp` that is named after the history */
    const char *tmp;               /* NULL = $TMPDIR, or else /var/tmp */
    const char *topics_dir;        /* for segment files; NULL = within the work folder */
    bool needs_records;            /* write the segment files of topics */
    bool needs_intact_records;     /* fail if the archive has lost a segment that the cluster has written there */
    struct hf_object_store *tier;  /* REMOTE segments whose objects it has intact get no file; may be NULL */
    struct hf_replay_drill *drill; /* requires checks_base; may be NULL */
    uint64_t memory_mb;            /* for rows; 0 = HF_REPLAY_MEMORY_MB */
    bool checks_base; /* for a drill: verify the rows of the base too, and never keep the folder after an error */
    bool is_quiet;    /* show no progress */
    /* If set, it is called for each entry from index `from` up to the moment, and the replay leaves no state. The
     * oldest such index is the one after the oldest base. It returns false to end the replay early, without an error.
     */
    bool (*on_entry)(void *data, const struct hf_replay_step *step);
    void *data;
    uint64_t from;
    unsigned feed_wants; /* hf_feed_wants; 0 = HF_FEED_KEYS */
};

/* A row for a table of options, and its description. */
/* clang-format off */
#define HF_REPLAY_MEMORY_OPTION(o) {"--memory", .number = &(o)->memory_mb, .low = 1, .high = 1u << 20}
/* clang-format on */
#define HF_REPLAY_MEMORY_HELP                                                                                          \
    "      --memory MB             memory for keys during a replay; more is faster for a large state (256)\n"

struct hf_replay {
    char *database;   /* a closed state database, verified against its digest */
    char *topics_dir; /* with needs_records: has the files of all segments, except those of in_tier and lost */
    uint64_t index, term;
    uint8_t digest[16];
    bool has_tiered_segments;         /* the state names objects of the tier */
    struct hf_buf in_tier, lost;      /* u64 ids of segments, in ascending order */
    uint64_t n_from_archive;          /* REMOTE segments that have files */
    char proof[HF_REPLAY_PROOF_SIZE]; /* a sentence that states which digests were compared */
    /* private */
    struct work_folder *folder;
};

/* Returns 0, or an hf_err with a reason in `why`: HF_E_CANCELED once hf_tool_is_stopped. Call hf_replay_end only after
 * success. */
HF_MUST_CHECK int hf_replay(const struct hf_moment *moment, const struct hf_replay_options *options,
                            struct hf_replay *out, char *why, size_t why_size);
/* Releases the work folder and deletes it. With `keep`, it remains, and the next replay to this moment is quick. */
void hf_replay_end(struct hf_replay *r, bool keep);

#endif
