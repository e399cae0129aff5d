/* sync_steps.h: decides when to sync a large file that is written to the same disk as a journal. A sync of the journal
 * waits for all earlier writes to that disk, so the file is synced in small steps. If syncs are slow anyway, the steps
 * grow, so that the file still finishes in reasonable time. docs/internals/decisions/0013 has the measurements. */
#ifndef HF_BASE_SYNC_STEPS_H
#define HF_BASE_SYNC_STEPS_H

#include "base/env.h"
#include "base/fs.h"

#include <stdint.h>

#define HF_SYNC_STEP_BYTES (UINT64_C(1) << 20) /* the initial and minimum step */

/* Zero it before use. */
struct hf_sync_steps {
    uint64_t unsynced_bytes;
    unsigned doublings;       /* of the current step */
    unsigned next_doublings;  /* of the next step above the minimum */
    uint64_t minimum_step_ms; /* the time of the last minimum step's sync */
    unsigned n_larger;        /* steps since that one */
};

/* Records written bytes and returns whether a sync is due. */
bool hf_sync_steps_add(struct hf_sync_steps *s, uint64_t bytes);
void hf_sync_steps_done(struct hf_sync_steps *s, uint64_t took_ms);
/* Combines both calls and the sync for a file of env->fs. May block. Returns the result of the sync, if there was
 * one. */
HF_MUST_CHECK int hf_sync_steps_wrote(struct hf_sync_steps *s, struct hf_env *env, struct hf_file *f, uint64_t bytes);

#endif
