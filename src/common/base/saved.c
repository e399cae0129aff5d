/* saved.c: see saved.h. */
#include "base/saved.h"

#include "base/log.h"
#include "base/mem.h"

static void run_write(struct hf_job *job)
{
    const struct hf_saved *s = job->data;
    int rc = s->write(s->env->fs, s->dir, s->path, s->job_value);

    if (rc != 0)
        HF_LOG_WARN("base", "cannot update a file", "file=\"%s\" error=\"%s\"", s->path, hf_strerror(rc));
}

static void on_written(struct hf_job *job)
{
    struct hf_saved *s = job->data;

    s->is_writing = false;
    if (s->is_outdated)
        hf_saved_overwrite(s, s->value);
}

void hf_saved_open(struct hf_saved *s, struct hf_env *env, const char *dir, const char *name, hf_saved_write_fn *write)
{
    *s = (struct hf_saved){.path = hf_asprintf("%s/%s", dir, name), .env = env, .dir = dir, .write = write};
    s->worker.name = HF_THREAD_FILES;
    s->job = (struct hf_job){.data = s, .run = run_write, .done = on_written};
}

void hf_saved_overwrite(struct hf_saved *s, int64_t value)
{
    s->value = value;
    s->is_outdated = s->is_writing;
    if (s->is_writing)
        return;
    s->is_writing = true;
    s->job_value = value;
    hf_worker_submit(s->env, &s->worker, &s->job);
}

void hf_saved_set(struct hf_saved *s, int64_t value)
{
    if (value != s->value)
        hf_saved_overwrite(s, value);
}

bool hf_saved_is_writing(const struct hf_saved *s)
{
    return s->is_writing;
}

void hf_saved_close(struct hf_saved *s)
{
    hf_worker_close(&s->worker);
    hf_free(s->path);
}
