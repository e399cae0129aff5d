/* folder.h: the work folder of a replay. It has the database, the segment files, and a checkpoint, which records what
 * those are. The functions return 0, or an hf_err with a reason in `why`, which has HF_WHY_BYTES. */
#ifndef HF_REPLAY_FOLDER_H
#define HF_REPLAY_FOLDER_H

#include "replay/moment.h"
#include "replay/replay.h"

enum work_stage {
    WORK_UNUSABLE, /* the files must be deleted */
    WORK_FETCHING, /* they have a prefix of a base */
    WORK_APPLYING, /* they have the state at the database's applied index */
    WORK_PARTIAL,  /* the same, but only some commands of that entry were applied */
};

/* Stored as it is in memory. A file of another size or version counts as absent. */
struct work_checkpoint {
    uint64_t version, stage;
    uint64_t base_index, base_id;
    uint64_t part, offset; /* FETCHING: the bytes before `offset` are durable, and this part begins at or before it */
    uint64_t n_commands;   /* PARTIAL; the upper half is hf_moment.change_at */
    char proof[HF_REPLAY_PROOF_SIZE]; /* PARTIAL */
    char history[HF_ARCHIVE_HISTORY_SIZE];
    uint64_t records_hash; /* identifies the directory of the segment files; 0 = there are none */
};

struct work_folder {
    struct hf_fs fs;
    char *dir, *database, *topics_dir, *checkpoint_path;
    const char *records; /* topics_dir, or NULL if the replay writes no segment files */
    bool is_topics_dir_own;
    bool needs_all_extents; /* so the disk must have room for them */
    int lock;
    struct work_checkpoint checkpoint;
};

/* Creates or reopens the folder, and locks it. The stage is WORK_UNUSABLE unless the files are those of this history
 * and these options. */
HF_MUST_CHECK int work_open(const char *history, const struct hf_replay_options *options, struct work_folder **out,
                            char *why);
HF_MUST_CHECK int work_save(struct work_folder *w, enum work_stage stage, char *why);
/* Writes the base to the folder. Continues an interrupted call for the same base, and otherwise deletes the files. */
HF_MUST_CHECK int work_fetch(struct work_folder *w, const struct hf_archive *archive,
                             const struct hf_archive_base *base, bool is_quiet, struct hf_object_call *call, char *why);
/* Deletes the database and the segment files, and makes the stage WORK_UNUSABLE. */
HF_MUST_CHECK int work_clear(struct work_folder *w, char *why);
/* Deletes the folder unless `keep` is set. Segment files outside of it remain. */
void work_close(struct work_folder *w, bool keep);

#endif
