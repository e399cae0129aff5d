/* sync_steps.c: see sync_steps.h. */
#include "base/sync_steps.h"

#define SLOW_MS       25u
#define DOUBLINGS_MAX 4u
#define LARGER_MAX    2u /* consecutive steps above the minimum */

bool hf_sync_steps_add(struct hf_sync_steps *s, uint64_t bytes)
{
    s->unsynced_bytes += bytes;
    return s->unsynced_bytes >= HF_SYNC_STEP_BYTES << s->doublings;
}

/* A large step is slow on any disk, so its time alone does not show that the disk needs it. It is compared with
 * the time of a minimum step, which is measured again after every few steps. */
void hf_sync_steps_done(struct hf_sync_steps *s, uint64_t took_ms)
{
    s->unsynced_bytes = 0;
    if (took_ms < SLOW_MS) {
        *s = (struct hf_sync_steps){0};
    } else if (s->doublings == 0) {
        s->minimum_step_ms = took_ms;
        s->n_larger = 0;
        s->doublings = s->next_doublings != 0 ? s->next_doublings : 1;
    } else {
        s->next_doublings = s->doublings;
        if (took_ms > 3 * s->minimum_step_ms)
            s->next_doublings--;
        else if (2 * took_ms < 3 * s->minimum_step_ms && s->doublings < DOUBLINGS_MAX)
            s->next_doublings++;
        s->doublings = ++s->n_larger < LARGER_MAX ? s->next_doublings : 0;
    }
}

int hf_sync_steps_wrote(struct hf_sync_steps *s, struct hf_env *env, struct hf_file *f, uint64_t bytes)
{
    uint64_t began_ms;
    int err;

    if (!hf_sync_steps_add(s, bytes))
        return 0;
    began_ms = env->boot_ms(env);
    err = env->fs->sync(env->fs, f);
    hf_sync_steps_done(s, env->boot_ms(env) - began_ms);
    return err;
}
