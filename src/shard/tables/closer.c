/* closer.c: see closer.h. */
#include "tables/closer.h"

#include "base/mem.h"

static void free_engine(struct hf_job *job)
{
    hf_engine_free(job->data);
}

static void on_engine_freed(struct hf_job *job)
{
    hf_free(job);
}

void hf_closer_free_engine(struct hf_env *env, struct hf_worker *closer, struct hf_engine *engine)
{
    struct hf_job *job = hf_malloc(sizeof *job);

    *job = (struct hf_job){.data = engine, .run = free_engine, .done = on_engine_freed};
    hf_worker_submit(env, closer, job);
}
