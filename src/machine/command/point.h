/* point.h: a restore point is one instant of all shards. Each shard logs `hold`, and shard 0 logs `resume` when all
 * have applied that. No client writes in between, so the states after `resume` are consistent with each other. Below
 * HF_LEVEL_ISOLATION, a `pause` in the common log replaces the holds.
 * common/point.c writes the settings, dispatch/pause.c holds the writes, and apply/point.c keeps such a state. */
#ifndef HF_COMMAND_POINT_H
#define HF_COMMAND_POINT_H

#include "base/util.h"

#define HF_POINT_PAUSE_MS    1000
#define HF_POINT_HOLD_MS_MAX 30000

/* Both take the point's id and the number of shards. The id is positive for a backup, and negative for the archive.
 * They return OK, or TRYAGAIN. */
#define HF_COMMAND_POINT_PAUSE  "_point-pause"
#define HF_COMMAND_POINT_RESUME "_point-resume"
/* These concern one shard, and take a third argument. For `hold` it is the duration in milliseconds, and the reply is
 * 1, or 0 during another point. For `release` it is 1 to complete a partial point, or 0. */
#define HF_COMMAND_POINT_HOLD    "_point-hold"
#define HF_COMMAND_POINT_RELEASE "_point-release"
/* A READ with one argument, which shard/archiver interprets and whose reply it extends. The reply of the state is a
 * string with u64 applied index, and archive_id and archive_index of hf_point. */
#define HF_COMMAND_ARCHIVE_CALL "_archive-call"

/* How a history of the archive has come to be one of several (placement/fork.c): its name, and the index and the wall
 * clock time of the split. A child adds its parent's history and its slots. Spaces separate the fields. */
#define HF_SETTING_ORIGIN "archive.origin"

#define HF_SETTING_POINT     "shard.point" /* common: 'p' or 'r', and the id */
#define HF_SETTING_OWN_POINT "point.self"  /* the fields of hf_point in decimal, each followed by a space */

/* The last restore point, as one shard has applied it. */
struct hf_point {
    uint64_t id;
    uint64_t term;     /* of `hold` or `pause` */
    uint64_t until_ms; /* log time; 0 = `resume` was applied */
    uint64_t index;    /* of `resume`; 0 = none yet, or the point is void */
    /* The id and index of the archive's last point, which a backup's point does not replace (R352). */
    uint64_t archive_id, archive_index;
};

static inline struct hf_point hf_point_parse(struct hf_slice value)
{
    uint64_t fields[6] = {0};

    for (size_t i = 0, n = 0; i < value.len && n < 6; i++) {
        if (value.ptr[i] == ' ')
            n++;
        else
            fields[n] = 10 * fields[n] + (uint64_t)(value.ptr[i] - '0');
    }
    return (struct hf_point){fields[0], fields[1], fields[2], fields[3], fields[4], fields[5]};
}

#endif
