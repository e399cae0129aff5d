/* point.h: the archive of a cluster with several shards. Each shard writes its own history, with these further objects:
 *
 *   HISTORY/shard               the place of the history in its cluster. It exists once there are several shards
 *   HISTORY/points/INDEX-TIME   only in a history of shard 0: a restore point, which is one instant of all shards
 *
 * Threads and errors are those of archive.h. */
#ifndef HF_ARCHIVE_POINT_H
#define HF_ARCHIVE_POINT_H

#include "archive/archive.h"

#define HF_ARCHIVE_SHARDS_MAX  64u
#define HF_ARCHIVE_SLOTS_BYTES 2048u

/* ---- the shard of a history ---------------------------------------------------------------------------- */

/* It is written before the first log object with a state of several shards, and again by each writer. */
struct hf_archive_shard {
    uint64_t shard;
    uint64_t generation;                   /* raised by each recovery of the shard, which begins another history */
    char cluster[HF_ARCHIVE_HISTORY_SIZE]; /* the newest history of shard 0 that the writer knew */
    /* The history that has the moments up to fork_index. It is "" and 0 unless the shard was split from it while the
     * cluster had an archive. */
    char parent[HF_ARCHIVE_HISTORY_SIZE];
    uint64_t fork_index;
    /* The bytes of a struct hf_slots: those that it has received there, or else those that it owns. */
    uint8_t slots[HF_ARCHIVE_SLOTS_BYTES];
    /* In shard 0: the last entry before the first split, and the time of that split. Up to this entry, each state of
     * the history is the whole cluster. Both are 0 if the history has no such state. */
    uint64_t whole_index;
    int64_t whole_ms;
};

HF_MUST_CHECK int hf_archive_shard_put(const struct hf_archive *a, const struct hf_archive_shard *shard,
                                       struct hf_object_call *call);
/* Returns HF_E_NOENT for a history whose cluster has always had one shard. *out is zero after an error. */
HF_MUST_CHECK int hf_archive_shard_get(const struct hf_archive *a, struct hf_archive_shard *out,
                                       struct hf_object_call *call);

/* ---- restore points ------------------------------------------------------------------------------------ */

/* No split is pending in the states of a point, but their maps may mark shards as cleaning. */
struct hf_archive_point {
    int64_t time_ms;   /* it has every write that was acknowledged before this time, and none that began later */
    int64_t log_ms;    /* the log time of shard 0 */
    uint64_t n_shards; /* at least 2 */
    struct hf_archive_position {
        char history[HF_ARCHIVE_HISTORY_SIZE];
        uint64_t index;
    } shards[HF_ARCHIVE_SHARDS_MAX];
};

/* a->history must be that of shard 0 in the point. The call may be repeated. */
HF_MUST_CHECK int hf_archive_point_put(const struct hf_archive *a, const struct hf_archive_point *point,
                                       struct hf_object_call *call);

/* The names of the points of a history, from the oldest on: `number` is the index in shard 0, and `id` the time. */
struct hf_archive_points {
    struct hf_archive_name *at;
    size_t n;
};
/* Free the list in either case. */
HF_MUST_CHECK int hf_archive_points_list(const struct hf_archive *a, struct hf_archive_points *out,
                                         struct hf_object_call *call);
void hf_archive_points_free(struct hf_archive_points *points);
HF_MUST_CHECK int hf_archive_point_get(const struct hf_archive *a, const struct hf_archive_name *name,
                                       struct hf_archive_point *out, struct hf_object_call *call);

/* ---- choosing a point ---------------------------------------------------------------------------------- */

/* The catalogs of the histories in one store, each of which is loaded at its first use. Set `archive`, whose history is
 * ignored, and zero the rest. It belongs to one thread at a time. */
struct hf_archive_catalogs {
    struct hf_archive archive;
    struct hf_archive_catalog **at;
    size_t n;
};
/* *out is valid until hf_archive_catalogs_free. A history that does not exist has an empty catalog. */
HF_MUST_CHECK int hf_archive_catalogs_get(struct hf_archive_catalogs *all, const char *history,
                                          const struct hf_archive_catalog **out, struct hf_object_call *call);
void hf_archive_catalogs_free(struct hf_archive_catalogs *all);

struct hf_archive_choice {
    struct hf_archive_point point;
    uint64_t n_skipped; /* later points up to the time that cannot be restored */
    char skipped[384];  /* the reason for the last of those */
};
/* Finds the last point of this history of shard 0 up to time_ms that every history can restore (R346). With INT64_MAX,
 * times are ignored. Unless `bound` is NULL, points with a higher index in its history are ignored too. Returns
 * HF_E_NOENT if there is none; n_skipped and skipped are valid then too. Catalogs that were loaded before the call can
 * lack the newest points of a running cluster. */
HF_MUST_CHECK int hf_archive_point_find(struct hf_archive_catalogs *all, const char *history, int64_t time_ms,
                                        const struct hf_archive_position *bound, struct hf_archive_choice *out,
                                        struct hf_object_call *call);

#endif
