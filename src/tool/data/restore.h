/* restore.h: the parts of `holdfast restore` that its files share with `holdfast recover --shard`. */
#ifndef HF_DATA_RESTORE_H
#define HF_DATA_RESTORE_H

#include "data/backup_file.h"
#include "data/fence.h"
#include "data/offline.h"
#include "data/state_file.h"

struct hf_restored {
    struct hf_backup_info info; /* of a moment: only index, term and digest */
    char proof[HF_REPLAY_PROOF_SIZE];
    struct hf_buf records; /* of a moment: paragraphs about the segments */
    uint64_t index;        /* the newest that the old cluster is known to have used */
    struct hf_fence fence;
};

struct hf_restore_plan {
    struct hf_state_input in;
    const struct hf_moment *moment; /* NULL for a backup */
    const char *dir, *name, *address, *cluster_word;
    const char *topics_dir, *work_dir;
    bool has_topics_dir; /* it is not the default */
    bool skips_damaged_records;
    struct hf_object_store *tier; /* or NULL */
    uint64_t id;
    struct hf_fence_options fence;
    const char *only, *join, *restore_id;
    /* Set for one shard of a running cluster. It makes the node from the database `state`, which does not exist if
     * in.from.archive is NULL. Returns 0, or an hf_err with a reason in `why` (HF_WHY_BYTES). */
    int (*make_shard)(void *data, struct hf_tool_world *world, const char *state, struct hf_restored *restored,
                      char *why);
    void *data;
};

struct hf_restore_paths {
    char dir[4096], topics_dir[4096 + 32], work_dir[4096 + 32];
};
/* Completes the directories of the plan, which then borrows from `paths`. */
void hf_restore_set_paths(struct hf_restore_plan *plan, struct hf_restore_paths *paths);
/* Creates one node from a backup file or a moment. Returns the exit code, and has printed any error. */
int hf_restore_node(const struct hf_restore_plan *plan);
/* Appends paragraphs about the records of topics that the node lacks. */
void hf_restore_put_records(const struct hf_restored *restored, struct hf_buf *out);

/* restore_loss.c. They print what each shard loses, or nothing if the cluster has always had one. */
void hf_restore_print_archive_loss(const struct hf_source *source, const struct hf_cut *cut);
void hf_restore_print_backup_loss(const char *dir);

#endif
