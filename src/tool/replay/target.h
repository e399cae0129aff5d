/* target.h: declarations shared by the files that choose a moment.
 *
 *   moment.c       the options, and a moment in one history
 *   cut.c          a moment in each shard, or a restore point
 *   counterpart.c  the place at which another shard has applied the same command */
#ifndef HF_REPLAY_TARGET_H
#define HF_REPLAY_TARGET_H

#include "replay/moment.h"

struct target {
    enum { TARGET_LATEST, TARGET_TIME, TARGET_INDEX } kind;
    int64_t time_ms;
    uint32_t shard; /* of the index */
    uint64_t index;
    uint32_t command; /* K, or 0 */
    bool is_before;   /* with a command above 1 */
    /* The position after --before, as it was given; otherwise 0. */
    uint64_t before_index;
    uint32_t before_command;
    uint32_t change_at; /* see hf_moment */
};

/* ---- moment.c -------------------------------------------------------------------------------------------- */

/* A position without a shard is in `shard`, or in shard 0 if that is HF_SHARD_NONE. Prints an error on failure. */
bool moment_parse(const struct hf_moment_options *o, uint32_t shard, bool is_quiet, struct target *t);
struct target moment_before(uint32_t shard, uint64_t index, uint32_t command);
/* Finds the target among the histories of t->shard, in one cluster or with SIZE_MAX in all. Returns the number of
 * clusters that have it, or -1 after an error. out->base is NULL if it cannot be restored; *is_idle is set if the
 * history only seems to cover the time. */
int moment_find(struct hf_source *source, size_t cluster, const struct target *t, struct hf_moment *out, bool *is_idle);
/* These print their errors, and return the exit code. The first requires one restorable result of moment_find. */
int moment_choose(struct hf_source *source, size_t cluster, const struct target *t, struct hf_moment *out);
/* Applies --base unless it is 0, and sets the time and the number of commands. */
int moment_complete(struct hf_source *source, const struct target *t, uint64_t base, struct hf_moment *m);
/* Without `shard`, it names only the history. */
void moment_print(const struct hf_moment *m, uint32_t shard);

/* ---- counterpart.c --------------------------------------------------------------------------------------- */

#define COUNTERPART_WINDOW_MS 60000 /* covers an election, the wait for a split, and the difference of the clocks */
#define COUNTERPART_BURST_MS  1000

/* The command after --before. */
struct subject {
    const struct hf_archive_catalog *catalog;
    uint32_t shard, command;
    uint64_t index;
    int64_t time_ms;
    uint16_t op;
    uint8_t database;
    struct hf_buf flushes; /* the equal commands around it in its own history */
};

/* Both return 0, or an hf_err with a reason in call->why. Free the subject in either case. */
HF_MUST_CHECK int subject_read(struct subject *s, struct hf_object_call *call);
/* Sets *out and *is_found if this history of another shard has its own part of the command. */
HF_MUST_CHECK int subject_find(const struct subject *s, const struct hf_history *h, struct target *out, bool *is_found,
                               struct hf_object_call *call);
void subject_free(struct subject *s);

#endif
