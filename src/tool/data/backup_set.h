/* backup_set.h: the backup of a cluster with several shards. It is a directory with the backup file `shard-K.zst` of
 * each shard at one restore point (command/point.h), and the file `manifest`, which is written last:
 *
 *   holdfast backup of shards, format 1
 *   point ID
 *   shards N
 *   partial, without shards 0,2     only if it lacks some; earlier releases refuse this line
 *
 * The files must have this point in their states, so the manifest needs no checksum. */
#ifndef HF_DATA_BACKUP_SET_H
#define HF_DATA_BACKUP_SET_H

#include "data/backup_save.h"
#include "data/fence.h"
#include "replay/cut.h"
#include "replay/replay.h"
#include "tool/json.h"

#define HF_SET_MANIFEST "%s/manifest"
#define HF_SET_FILE     "%s/shard-%u.zst"

struct hf_backup_set {
    const char *dir; /* NULL for the states of a point in an archive, */
    uint64_t point;  /* which take its id from the first one */
    uint32_t n_shards;
    uint64_t missing; /* the bits of the shards that a partial backup lacks */
    /* Of the first file that was unpacked. */
    struct hf_map *map; /* the caller frees it */
    uint64_t common_position, common_hash;
};

static inline bool hf_backup_set_lacks(const struct hf_backup_set *set, uint32_t shard)
{
    return shard < HF_SHARDS_MAX && (set->missing >> shard & 1);
}

#define HF_SET_LIST_BYTES (3 * HF_SHARDS_MAX)
/* Writes the missing shards with this separator, and returns `out`. */
const char *hf_backup_set_list_missing(const struct hf_backup_set *set, char separator, char out[HF_SET_LIST_BYTES]);
/* An object with the members "directory", "partial" and "missing_shards". */
json_t *hf_backup_set_json(const struct hf_backup_set *set, const char *dir);

/* Whether the path is a directory with such a backup, complete or not. */
bool hf_backup_set_is_one(const char *dir);
/* Deletes its files and the directory. */
void hf_backup_set_delete(const char *dir);

/* These functions return false after printing an error. */

/* Makes the files' names durable, and then writes the manifest. */
bool hf_backup_set_write_manifest(const struct hf_backup_set *set);
/* Refuses a partial backup. */
bool hf_backup_set_open(const char *dir, struct hf_backup_set *out);
/* Accepts a partial backup if it has this shard. HF_SHARD_NONE = all are needed. */
bool hf_backup_set_open_for(const char *dir, uint32_t shard, struct hf_backup_set *out);
/* Unpacks a shard to the new file `database`, and its segments to `topics_dir` unless that is NULL. Verifies it by
 * itself and against the first one. The caller deletes the files, also after an error. */
bool hf_backup_set_unpack(struct hf_backup_set *set, uint32_t shard, const char *database, const char *topics_dir,
                          struct hf_backup_info *info, bool is_quiet);
/* Verifies only that a state belongs to the set. It may come from an archive; `name` describes it in messages. */
bool hf_backup_set_admit(struct hf_backup_set *set, uint32_t shard, const char *database, const char *name);

/* The subcommands return the exit code. */

#define HF_BACKUP_LACKS_TIER                                                                                           \
    "%s is incomplete: it only names %" PRIu64 " segments in the tier, whose objects may have been deleted since. "    \
    "Take a backup without --records local; --partial verifies the rest of this one"

int hf_backup_set_verify(const struct hf_tool *tool, const char *dir, const struct hf_backup_target *options);

/* backup_shards.c. Both need a connection. */
bool hf_backup_is_sharded(struct hf_tool *tool);
int hf_backup_shards(struct hf_tool *tool, const struct hf_backup_target *target, enum hf_backup_records records,
                     bool prints_result);

/* restore_shards.c */
struct hf_restore_shards {
    /* The options of `holdfast restore`; the last four may be NULL. */
    const char *from, *dir, *name, *address, *cluster_word;
    uint64_t id;
    struct hf_fence_options fence;
    bool is_quiet;
    const char *only, *join, *restore_id, *topics_dir;
    /* Set if `from` is an archive. */
    const struct hf_cut *point;
    struct hf_replay_options replay;
    uint64_t last_index; /* the newest that any shard is known to have used */
};
int hf_restore_shards(const struct hf_restore_shards *plan);
/* restore.c. Rewrites a database that consists mostly of free pages. Returns 0, or an hf_err with a reason in `why`. */
HF_MUST_CHECK int hf_restore_shrink(const char *state, char *why, size_t why_size);

#define HF_RESTORE_ID_DIGITS 16
/* Makes a value for --restore-id. Prints an error and returns false on failure. */
bool hf_restore_make_id(char out[HF_RESTORE_ID_DIGITS + 1]);

#endif
