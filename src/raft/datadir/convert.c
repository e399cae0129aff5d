/* convert.c: see convert.h.
 *
 *   fork  1. identity: unfinished, with the child's shard, incarnation and members, and the entry X of the split
 *         2. journal: the entries after X are replaced by the child's configuration and the command that converts the
 *            state. Both depend only on the state at X, so they are identical on all nodes of the child
 *         3. identity: finished
 *         The node does not run Raft between steps 1 and 3, so step 2 can be repeated (R241).
 *   idle  1. identity: idle, with a new store id
 *         2. journal, CURRENT, databases and copies are deleted. Every start of an idle node does this */
#include "datadir/convert.h"

#include "base/crashpoint.h"
#include "base/log.h"
#include "base/mem.h"
#include "datadir/offline_internal.h"

#include <inttypes.h>
#include <stdio.h>

/* The node uses its own size for later segments. */
#define SEGMENT_BYTES (8u * 1024u) /* holds two entries; a larger one could exceed the limit of the node's journal */

bool hf_convert_is_new(struct hf_fs *fs, const char *dir)
{
    static const char *const names[] = {"identity", "CURRENT", "journal/vote", "restore.db"};
    bool is_new = true;

    for (size_t i = 0; is_new && i < sizeof names / sizeof names[0]; i++) {
        char *path = hf_asprintf("%s/%s", dir, names[i]);

        is_new = !hf_offline_is_file(fs, path);
        hf_free(path);
    }
    return is_new;
}

struct hf_identity hf_convert_to_idle(const struct hf_identity *id, uint64_t store_id)
{
    struct hf_identity idle = {.store_id = store_id, .is_joining = true, .is_idle = true, .shard = id->shard};

    memcpy(idle.cluster_id, id->cluster_id, sizeof idle.cluster_id);
    memcpy(idle.name, id->name, sizeof idle.name);
    memcpy(idle.address, id->address, sizeof idle.address);
    if (id->is_formed || (id->is_joining && id->node_id != 0))
        idle.former_store_id = id->store_id;
    if (!idle.name[0] && id->node_id != 0)
        snprintf(idle.name, sizeof idle.name, "%" PRIu64, id->node_id);
    for (uint32_t i = 0; i < id->n_members; i++) {
        bool is_self = id->node_id != 0 && id->members[i].id == id->node_id;

        memcpy(is_self ? idle.address : idle.members[idle.n_members++].address, id->members[i].address,
               sizeof idle.address);
    }
    return idle;
}

/* ---- an env without a loop ------------------------------------------------------------------------ */

/* The journal is asynchronous, but the node's loop does not run yet. This env runs its work on the caller's thread. */
struct serial_env {
    struct hf_env env; /* first */
    struct hf_env *real;
    struct hf_job *jobs, **jobs_end;
    struct hf_task *tasks;
};

static struct serial_env *serial_of(struct hf_env *env)
{
    return (struct serial_env *)env;
}

static uint64_t boot_ms(struct hf_env *env)
{
    return serial_of(env)->real->boot_ms(serial_of(env)->real);
}

static uint64_t boot_ns(struct hf_env *env)
{
    return serial_of(env)->real->boot_ns(serial_of(env)->real);
}

static int64_t wall_ms(struct hf_env *env)
{
    return serial_of(env)->real->wall_ms(serial_of(env)->real);
}

/* The journal's timers only begin optional work. */
static void timer_start(struct hf_env *env, struct hf_timer *timer, uint64_t delay_ms)
{
    (void)env;
    (void)timer;
    (void)delay_ms;
}

static void timer_stop(struct hf_env *env, struct hf_timer *timer)
{
    (void)env;
    (void)timer;
}

static void post(struct hf_env *env, struct hf_task *task)
{
    if (task->posted)
        return;
    task->posted = true;
    task->next = serial_of(env)->tasks;
    serial_of(env)->tasks = task;
}

static void unpost(struct hf_env *env, struct hf_task *task)
{
    struct hf_task **at = &serial_of(env)->tasks;

    while (*at != NULL && *at != task)
        at = &(*at)->next;
    if (*at != NULL)
        *at = task->next;
    task->posted = false;
}

/* Returns false if there is no work. */
static bool run_next(struct serial_env *s)
{
    struct hf_task *task = s->tasks;
    struct hf_job *job = s->jobs;

    if (task != NULL) {
        unpost(&s->env, task);
        task->cb(task);
    } else if (job != NULL) {
        s->jobs = job->next;
        if (s->jobs == NULL)
            s->jobs_end = &s->jobs;
        job->run(job);
        job->done(job);
    }
    return task != NULL || job != NULL;
}

static int executor_open(struct hf_env *env, const char *name, struct hf_executor **out)
{
    (void)name;
    *out = (struct hf_executor *)env;
    return 0;
}

static void executor_close(struct hf_env *env, struct hf_executor *ex)
{
    (void)ex;
    while (run_next(serial_of(env)))
        continue;
}

static void executor_submit(struct hf_env *env, struct hf_executor *ex, struct hf_job *job)
{
    (void)ex;
    job->next = NULL;
    *serial_of(env)->jobs_end = job;
    serial_of(env)->jobs_end = &job->next;
}

static void serial_init(struct serial_env *s, struct hf_env *real)
{
    *s = (struct serial_env){.env = {.boot_ms = boot_ms,
                                     .boot_ns = boot_ns,
                                     .wall_ms = wall_ms,
                                     .timer_start = timer_start,
                                     .timer_stop = timer_stop,
                                     .post = post,
                                     .unpost = unpost,
                                     .executor_open = executor_open,
                                     .executor_close = executor_close,
                                     .executor_submit = executor_submit,
                                     .fs = real->fs},
                             .real = real};
    s->jobs_end = &s->jobs;
}

/* ---- the fork ------------------------------------------------------------------------------------- */

/* The parent's highest id remains as a tombstone, so that no later member of the child finds its id in the parent's
 * configurations when it replays the log (R19). */
static struct hf_log_entry *configuration_entry(const struct hf_identity *id)
{
    char texts[HF_MEMBERS_MAX + 1][HF_MEMBER_TEXT_BYTES];
    struct hf_configuration conf = {0};
    struct hf_buf bytes = {0};
    struct hf_log_entry *e;

    for (; conf.n < id->n_members; conf.n++) {
        hf_member_format(&id->members[conf.n], texts[conf.n], sizeof texts[0]);
        conf.servers[conf.n] =
            (struct hf_configuration_server){id->members[conf.n].id, texts[conf.n], HF_CONFIGURATION_VOTER};
    }
    if (id->fork.id_max > id->members[id->n_members - 1].id) {
        struct hf_member gone = {.id = id->fork.id_max};

        snprintf(gone.address, sizeof gone.address, "removed-%" PRIu64 ":0", gone.id);
        hf_member_format(&gone, texts[conf.n], sizeof texts[0]);
        conf.servers[conf.n] = (struct hf_configuration_server){gone.id, texts[conf.n], HF_CONFIGURATION_SPARE};
        conf.n++;
    }
    hf_configuration_encode(&conf, &bytes);
    e = hf_log_entry_new(HF_ENTRY_CONFIGURATION, id->fork.index + 1, id->fork.term + 1, (uint32_t)bytes.len);
    memcpy(e->data, bytes.data, bytes.len);
    hf_buf_free(&bytes);
    return e;
}

/* Its time stamp of 0 leaves log time unchanged. */
static struct hf_log_entry *command_entry(const struct hf_identity *id, uint16_t op)
{
    struct hf_entry_writer w = {0};
    struct hf_log_entry *e;
    uint8_t payload[4];

    hf_store_u32(payload, id->shard);
    hf_entry_begin(&w);
    (void)hf_entry_add(&w, op, hf_slice(payload, sizeof payload));
    e = hf_entry_finish(&w, 0, 0, 0);
    hf_entry_writer_free(&w);
    e->index = id->fork.index + 2;
    e->term = id->fork.term + 1;
    return e;
}

static void on_durable(void *data, uint64_t index)
{
    (void)data;
    (void)index;
}

static void on_failed(void *data, int err, const char *what)
{
    (void)what;
    *(int *)data = err;
}

/* HF_E_CORRUPT: the journal is damaged, or does not reach the split. */
static int write_entries(struct hf_env *env, const char *dir, const struct hf_identity *id, uint16_t op, char *why,
                         size_t why_size)
{
    struct hf_log_entry *entries[] = {configuration_entry(id), command_entry(id, op)};
    char *path = hf_asprintf("%s/journal", dir);
    struct hf_journal_config config = {.dir = path, .segment_bytes = SEGMENT_BYTES, .tail_bytes_max = SEGMENT_BYTES};
    int failure = 0, rc;
    struct hf_journal_events events = {.on_durable = on_durable, .on_failed = on_failed, .data = &failure};
    struct hf_stats *stats = hf_stats_new();
    struct hf_journal_state state;
    struct hf_journal *j = NULL;
    struct serial_env s;

    serial_init(&s, env);
    rc = hf_journal_open(&s.env, &config, &events, stats, &state, &j, why, why_size);
    if (rc == 0 && (state.next_index <= id->fork.index || state.first_index > id->fork.index + 1)) {
        snprintf(why, why_size, "the journal does not continue after entry %" PRIu64, id->fork.index);
        rc = HF_E_CORRUPT;
    }
    if (rc == 0) {
        hf_journal_truncate_suffix(j, id->fork.index + 1);
        executor_close(&s.env, NULL);
        hf_crash_point("fork-truncated");
        hf_journal_append(j, entries, 2);
        executor_close(&s.env, NULL);
        if (hf_journal_durable_index(j) != id->fork.index + 2) {
            rc = failure != 0 ? failure : HF_E_NOSPC;
            snprintf(why, why_size, "cannot write the journal in %s: %s", dir, hf_strerror(rc));
        }
    }
    if (j != NULL)
        hf_journal_close(j);
    hf_stats_free(stats);
    hf_free(path);
    hf_log_entry_unref(entries[0]);
    hf_log_entry_unref(entries[1]);
    return rc;
}

/* HF_E_CORRUPT: a copy has replaced the state with which the node has reached the split (R242). */
static int check_marker(struct hf_fs *fs, const char *dir, const struct hf_fork *fork, char *why, size_t why_size)
{
    struct hf_marker marker = {0};
    int rc = hf_marker_load(fs, dir, &marker, why, why_size);

    if (rc == 0 && (marker.file_number != fork->file_number || marker.index > fork->index || marker.install_pending)) {
        snprintf(why, why_size, "the state was replaced after entry %" PRIu64, fork->index);
        rc = HF_E_CORRUPT;
    }
    hf_marker_free(&marker);
    return rc == HF_E_NOENT ? HF_E_CORRUPT : rc;
}

static int finish_fork(struct hf_env *env, const char *dir, struct hf_identity *id, uint16_t op, uint64_t store_id,
                       char *why, size_t why_size)
{
    int rc = check_marker(env->fs, dir, &id->fork, why, why_size);

    if (rc == 0)
        rc = write_entries(env, dir, id, op, why, why_size);
    if (rc == HF_E_CORRUPT) {
        uint32_t parent = id->fork.parent;

        HF_LOG_WARN("node", "this node cannot fork, and becomes idle", "reason=\"%s\"", why);
        *id = hf_convert_to_idle(id, store_id);
        id->shard = parent;
    } else if (rc == 0) {
        hf_crash_point("fork-appended");
        id->unfinished = HF_UNFINISHED_NONE;
        id->fork = (struct hf_fork){0};
    } else {
        return rc;
    }
    rc = hf_identity_save(env->fs, dir, id);
    if (rc != 0)
        snprintf(why, why_size, "cannot write %s/identity: %s", dir, hf_strerror(rc));
    hf_crash_point("fork-finished");
    return rc;
}

/* ---- an idle node --------------------------------------------------------------------------------- */

static int delete_data(struct hf_fs *fs, const char *dir, char *why, size_t why_size)
{
    static const char *const names[] = {"ballast", "split-check"};
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < sizeof names / sizeof names[0]; i++) {
        char *path = hf_asprintf("%s/%s", dir, names[i]);

        rc = fs->unlink(fs, path);
        if (rc == HF_E_NOENT)
            rc = 0;
        else if (rc != 0)
            snprintf(why, why_size, "cannot delete %s: %s", path, hf_strerror(rc));
        hf_free(path);
    }
    return rc == 0 ? hf_offline_wipe(fs, dir, NULL, why, why_size) : rc;
}

int hf_convert_finish(struct hf_env *env, const char *dir, struct hf_identity *id, uint16_t fork_op, uint64_t store_id,
                      char *why, size_t why_size)
{
    int rc = id->unfinished == HF_UNFINISHED_FORK ? finish_fork(env, dir, id, fork_op, store_id, why, why_size) : 0;

    return rc == 0 && id->is_idle ? delete_data(env->fs, dir, why, why_size) : rc;
}
