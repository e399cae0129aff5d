/* sidefile.c: the small files that supplement the log: `lineage`, `conflict` and `write-stop`. Earlier releases and
 * their tools ignore them, so each begins with the incarnation and the store id, and is void after a recovery, a fork
 * or a rejoin. A node can run without them, and so a failed write does not stop it. One executor
 * writes them in the order of the requests, so the last content of a file wins.
 *
 * The files that keep a node from starting again are written here too, without that beginning. */
#include "consensus/internal.h"

struct side_write {
    struct hf_job job;
    struct hf_consensus *c;
    struct hf_fs *fs;
    char *path, *why;
    struct hf_buf bytes; /* empty = delete the file */
};

static void put_owner(const struct hf_consensus *c, struct hf_side_owner *out)
{
    memcpy(out->incarnation, c->identity.incarnation, sizeof out->incarnation);
    hf_store_u64(out->store_id, c->identity.store_id);
}

static void run_write(struct hf_job *job)
{
    struct side_write *w = job->data;
    int rc = w->bytes.len != 0 ? hf_fs_write_small(w->fs, w->path, w->bytes.data, w->bytes.len)
                               : w->fs->unlink(w->fs, w->path);

    if (rc < 0 && rc != HF_E_NOENT)
        HF_LOG_WARN("consensus", "cannot write a file", "path=%s error=\"%s\"", w->path, hf_strerror(rc));
}

static void on_written(struct hf_job *job)
{
    struct side_write *w = job->data;

    if (w->why && !w->c->is_closing)
        hf_consensus_fail(w->c, HF_E_FOREIGN, "%s", w->why);
    hf_free(w->why);
    hf_buf_free(&w->bytes);
    hf_free(w->path);
    hf_free(w);
}

void hf_consensus_save_file(struct hf_consensus *c, const char *name, struct hf_slice content, const char *why)
{
    struct side_write *w = hf_calloc(1, sizeof *w);

    w->job = (struct hf_job){.data = w, .run = run_write, .done = on_written};
    w->c = c;
    w->fs = c->env->fs;
    w->path = hf_asprintf("%s/%s", c->dir, name);
    w->why = why ? hf_strdup(why) : NULL;
    hf_buf_put(&w->bytes, content.ptr, content.len);
    c->env->executor_submit(c->env, c->meta_executor, &w->job);
}

void hf_consensus_save_side(struct hf_consensus *c, const char *name, struct hf_slice content)
{
    struct hf_buf bytes = {0};
    struct hf_side_owner owner;

    HF_ASSERT(sizeof owner + content.len <= HF_SIDE_BYTES_MAX); /* a start could not read it */
    put_owner(c, &owner);
    hf_buf_put(&bytes, &owner, content.len != 0 ? sizeof owner : 0);
    hf_buf_put(&bytes, content.ptr, content.len);
    hf_consensus_save_file(c, name, hf_buf_slice(&bytes), NULL);
    hf_buf_free(&bytes);
}

int hf_consensus_load_side(const struct hf_consensus *c, const char *name, struct hf_buf *out)
{
    char *path = hf_asprintf("%s/%s", c->dir, name);
    struct hf_side_owner owner;
    uint8_t *bytes = NULL;
    size_t n = 0;
    int rc = hf_fs_read_small(c->env->fs, path, HF_SIDE_BYTES_MAX, &bytes, &n);

    put_owner(c, &owner);
    if (rc == 0 && (n <= sizeof owner || memcmp(bytes, &owner, sizeof owner) != 0))
        rc = HF_E_FOREIGN;
    if (rc == 0)
        hf_buf_put(out, bytes + sizeof owner, n - sizeof owner);
    hf_free(bytes);
    hf_free(path);
    return rc;
}
