/* breakage.c: keeps the record of what a split would break (map/breakage.h) in a file of the data directory, because
 * the nodes are usually restarted just before the first split. */
#include "map/breakage.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/worker.h"
#include "server/server.h"

#define FILE_NAME      "split-check"
#define FILE_BYTES_MAX (2 * sizeof(struct hf_example_row) * HF_EXAMPLE_ROWS_MAX)
#define TICK_MS        1000u
#define COUNTS_TICKS   600u /* between two writes that only update counts, or repeat a failed one */

struct hf_server_breakage {
    struct hf_env *env;
    struct hf_examples *examples;
    char *path;
    struct hf_timer timer;
    struct hf_worker worker;
    struct hf_job job;
    int rc; /* of the job */
    enum hf_examples_change unsaved;
    uint64_t n_ticks;
    bool is_writing;
};

static void run_write(struct hf_job *job)
{
    struct hf_server_breakage *b = job->data;
    struct hf_buf bytes = {0};

    hf_examples_encode(b->examples, &bytes);
    b->rc = hf_fs_write_small(b->env->fs, b->path, bytes.len != 0 ? (const void *)bytes.data : "", bytes.len);
    hf_buf_free(&bytes);
}

static void on_written(struct hf_job *job)
{
    struct hf_server_breakage *b = job->data;

    b->is_writing = false;
    hf_examples_on_saved(b->examples, b->rc);
    if (b->rc == 0)
        return;
    HF_LOG_WARN("server", "cannot update a file", "file=\"%s\" error=\"%s\"", b->path, hf_strerror(b->rc));
    if (b->unsaved == HF_EXAMPLES_SAME)
        b->unsaved = HF_EXAMPLES_COUNTED;
}

/* Starts a write if at least this much has changed. */
static void save(struct hf_server_breakage *b, enum hf_examples_change threshold)
{
    enum hf_examples_change change = hf_examples_tick(b->examples, (uint64_t)b->env->wall_ms(b->env) / 1000);

    if (change > b->unsaved)
        b->unsaved = change;
    if (b->is_writing || b->unsaved < threshold)
        return;
    b->unsaved = HF_EXAMPLES_SAME;
    b->is_writing = true;
    hf_worker_submit(b->env, &b->worker, &b->job);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_server_breakage *b = timer->data;

    save(b, ++b->n_ticks % COUNTS_TICKS == 0 ? HF_EXAMPLES_COUNTED : HF_EXAMPLES_CHANGED);
    b->env->timer_start(b->env, timer, TICK_MS);
}

void hf_server_breakage_open(struct hf_server *s)
{
    struct hf_server_breakage *b = s->breakage = hf_calloc(1, sizeof *b);
    uint8_t *bytes;
    size_t n;
    int rc;

    b->env = s->env;
    b->examples = hf_stats_examples(s->stats);
    b->path = hf_asprintf("%s/" FILE_NAME, s->config.dir);
    b->timer = (struct hf_timer){.data = b, .cb = on_timer, .is_lax = true};
    b->worker.name = HF_THREAD_FILES;
    b->job = (struct hf_job){.data = b, .run = run_write, .done = on_written};
    rc = hf_fs_read_small(s->env->fs, b->path, FILE_BYTES_MAX, &bytes, &n);
    if (rc == 0) {
        hf_examples_decode(b->examples, hf_slice(bytes, n));
        hf_free(bytes);
    } else if (rc != HF_E_NOENT) {
        hf_examples_note(b->examples, "unreadable file " FILE_NAME, HF_BREAKS_ALWAYS | HF_BREAKS_PERHAPS,
                         hf_slice_str(""), hf_slice_str(hf_strerror(rc)));
    }
    on_timer(&b->timer);
}

void hf_server_breakage_close(struct hf_server *s)
{
    struct hf_server_breakage *b = s->breakage;

    if (b == NULL)
        return;
    b->env->timer_stop(b->env, &b->timer);
    hf_worker_close(&b->worker);
    if (hf_examples_tick(b->examples, 0) != HF_EXAMPLES_SAME || b->unsaved != HF_EXAMPLES_SAME) {
        run_write(&b->job);
        on_written(&b->job);
    }
    hf_free(b->path);
    hf_free(b);
    s->breakage = NULL;
}
