/* sync_steps.h: when to sync a large file that is being written beside a journal. Each sync of the journal waits for
 * all that the disk was given before it, so the file goes in small steps. Where a sync takes long anyway they grow, or
 * the file would take for ever. docs/internals/decisions/0013 has the measurements. */
#ifndef HF_BASE_SYNC_STEPS_H
#define HF_BASE_SYNC_STEPS_H

#include "base/env.h"
#include "base/fs.h"

#include <stdbool.h>
#include <stdint.h>

#define HF_SYNC_STEP_BYTES (UINT64_C(1) << 20) /* the first and smallest */

/* Begins as zeros. */
struct hf_sync_steps {
    uint64_t unsynced_bytes;
    unsigned doublings;
};

/* So many bytes were written. Report whether a sync is due. */
bool hf_sync_steps_add(struct hf_sync_steps *s, uint64_t bytes);
void hf_sync_steps_done(struct hf_sync_steps *s, uint64_t took_ms);
/* Both, for a file of env->fs; on a thread that may wait. Return the error of the sync, if there was one. */
HF_MUST_CHECK int hf_sync_steps_wrote(struct hf_sync_steps *s, struct hf_env *env, struct hf_file *f, uint64_t bytes);

#endif
