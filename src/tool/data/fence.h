/* fence.h: prepares a restored or recovered state for the clients that have seen a later one. The result depends
 * only on the state, the options and the time. */
#ifndef HF_DATA_FENCE_H
#define HF_DATA_FENCE_H

#include "datadir/offline.h"

/* What becomes of the archive that the state names. */
enum hf_fence_archive { HF_FENCE_KEEP_ARCHIVE, HF_FENCE_SUSPEND_ARCHIVE, HF_FENCE_NO_ARCHIVE };

struct hf_fence_options {
    enum hf_fence_archive archive;
    uint64_t token_min;
    uint64_t gap; /* in offsets; 0 = the default */
    bool keeps_offsets;
};

/* Leaves room for a few more restores below 2^53, the limit of JavaScript's numbers. */
#define HF_FENCE_TOKEN_MAX UINT64_C(8000000000000000)
#define HF_FENCE_GAP_MAX   UINT64_C(1000000000000)

/* clang-format off */
#define HF_FENCE_OPTIONS(o)                                                                                            \
    {"--min-token", .number = &(o)->token_min, .low = 1, .high = HF_FENCE_TOKEN_MAX},                                  \
    {"--offset-gap", .number = &(o)->gap, .low = 1, .high = HF_FENCE_GAP_MAX},                                         \
    {"--keep-offsets", .flag = &(o)->keeps_offsets}
/* clang-format on */
#define HF_FENCE_HELP                                                                                                  \
    "      --min-token N           the highest lock token or version that is known to have been issued; new\n"         \
    "                              ones are far above it (default: far above those in the data)\n"                     \
    "      --offset-gap N          skip N offsets in each partition (default: a large gap); N must exceed\n"           \
    "                              what any partition has lost, or consumers may skip new records\n"                   \
    "      --keep-offsets          leave no gap in the offsets of topics; consumers that stay connected may\n"         \
    "                              then skip new records\n"

struct hf_fence {
    struct hf_offline_start start; /* the caller releases its entry */
    bool has_gap;                  /* in the offsets of topics */
    bool has_timers;               /* in the root or in a tenant */
    bool is_archive_suspended;
};

/* Returns false after printing an error if the options contradict each other. Warns of a chosen gap. */
bool hf_fence_check_options(const struct hf_fence_options *options);
/* Appends the options for a command line, each after a space. */
void hf_fence_put_options(const struct hf_fence_options *options, struct hf_buf *out);

/* Gives the closed database this configuration as of a higher index. last_index is the newest index that the old
 * cluster is known to have used. Returns 0, or an hf_err with a reason in `why`. */
HF_MUST_CHECK int hf_fence_state(const char *database, const struct hf_fence_options *options, uint64_t last_index,
                                 struct hf_slice configuration, struct hf_fence *out, char *why, size_t why_size);
/* Appends a paragraph for the operator, without a final newline. */
void hf_fence_describe(const struct hf_fence *fence, struct hf_buf *out);
/* Appends an empty line and a paragraph if the archive is suspended. */
void hf_fence_describe_archive(const struct hf_fence *fence, struct hf_buf *out);

#endif
