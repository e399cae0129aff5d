/* sync_steps.c: see sync_steps.h. */
#include "base/sync_steps.h"

#define SLOW_MS       25u
#define FAST_MS       12u /* a step of twice the size would not be slow */
#define DOUBLINGS_MAX 4u

bool hf_sync_steps_add(struct hf_sync_steps *s, uint64_t bytes)
{
    s->unsynced_bytes += bytes;
    return s->unsynced_bytes >= HF_SYNC_STEP_BYTES << s->doublings;
}

void hf_sync_steps_done(struct hf_sync_steps *s, uint64_t took_ms)
{
    s->unsynced_bytes = 0;
    if (took_ms >= SLOW_MS && s->doublings < DOUBLINGS_MAX)
        s->doublings++;
    else if (took_ms < FAST_MS && s->doublings > 0)
        s->doublings--;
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
