/* unconfirmed.c: see unconfirmed.h. */
#include "integrity/unconfirmed.h"

#include "base/log.h"
#include "base/mem.h"
#include "datadir/identity.h"

static void run_save(struct hf_job *job)
{
    const struct hf_unconfirmed *u = job->data;
    struct hf_fs *fs = u->env->fs;
    int rc = u->is_saved_set ? hf_marker_note_unconfirmed(fs, u->dir) : fs->unlink(fs, u->path);

    if (rc != 0 && rc != HF_E_NOENT)
        HF_LOG_WARN("integrity", "cannot update a file", "file=\"%s\" reason=\"%s\"", u->path, hf_strerror(rc));
}

static void on_saved(struct hf_job *job)
{
    struct hf_unconfirmed *u = job->data;

    u->is_saving = false;
    if (u->executor)
        hf_unconfirmed_set(u, u->is_set);
}

void hf_unconfirmed_open(struct hf_unconfirmed *u, struct hf_env *env, const char *dir)
{
    struct hf_file *file;

    *u = (struct hf_unconfirmed){.env = env, .job = {.data = u, .run = run_save, .done = on_saved}};
    u->dir = dir;
    u->path = hf_asprintf("%s/" HF_UNCONFIRMED_NAME, dir);
    u->is_set = u->is_saved_set = env->fs->open(env->fs, u->path, HF_FS_READ, &file) == 0;
    if (u->is_set)
        env->fs->close(env->fs, file);
}

void hf_unconfirmed_set(struct hf_unconfirmed *u, bool is_set)
{
    u->is_set = is_set;
    if (u->is_saving || (u->is_saved_set == is_set && !u->is_unknown))
        return;
    if (!u->executor && u->env->executor_open(u->env, "hf-compare", &u->executor) != 0) {
        HF_LOG_WARN("integrity", "cannot update a file", "file=\"%s\" reason=\"cannot start a thread\"", u->path);
        return;
    }
    u->is_saving = true;
    u->is_unknown = false;
    u->is_saved_set = is_set;
    u->env->executor_submit(u->env, u->executor, &u->job);
}

void hf_unconfirmed_reset(struct hf_unconfirmed *u, bool is_set)
{
    u->is_unknown = true;
    hf_unconfirmed_set(u, is_set);
}

void hf_unconfirmed_close(struct hf_unconfirmed *u)
{
    struct hf_executor *executor = u->executor;

    u->executor = NULL;
    if (executor)
        u->env->executor_close(u->env, executor);
    hf_free(u->path);
}
