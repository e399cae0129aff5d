/* unconfirmed.h: a flag that survives a restart, as the empty file DIR/unconfirmed. It is set while the state is a copy
 * of another member's that no comparison has confirmed (R69). Loop thread only. */
#ifndef HF_INTEGRITY_UNCONFIRMED_H
#define HF_INTEGRITY_UNCONFIRMED_H

#include "base/env.h"

struct hf_unconfirmed {
    bool is_set;
    /* private */
    struct hf_env *env;
    const char *dir;
    char *path;
    struct hf_executor *executor; /* opened by the first change */
    struct hf_job job;
    bool is_saving, is_saved_set, is_unknown;
};

/* Blocks on the disk. `dir` is borrowed. */
void hf_unconfirmed_open(struct hf_unconfirmed *u, struct hf_env *env, const char *dir);
/* The file is updated in the background. */
void hf_unconfirmed_set(struct hf_unconfirmed *u, bool is_set);
/* The same after an install, which has created the file itself so that no crash loses it. */
void hf_unconfirmed_reset(struct hf_unconfirmed *u, bool is_set);
void hf_unconfirmed_close(struct hf_unconfirmed *u);

#endif
