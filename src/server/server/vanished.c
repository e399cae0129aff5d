/* vanished.c: takes a census of the files that hold acknowledged writes, every second.
 *
 * An empty directory cannot tell a first start from a missing mount, so the guard file is outside of it. It does not
 * keep a node from rejoining its cluster. Of the nodes of a supervisor, only the first can form one. */
#include "server/vanished.h"

#include "base/census.h"
#include "base/gaps.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/worker.h"
#include "records/records.h"
#include "server/memory.h"

#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define CENSUS_MS 1000u
#define ALONE     "This Holdfast node has had data of its own; see the setting guard-file.\n"
#define MEMBER    "This Holdfast node has had data of a cluster; see the setting guard-file.\n"

struct hf_vanished {
    struct hf_server *server;
    struct hf_worker worker;
    struct hf_timer timer;
    struct hf_job job;
    char *guard; /* its path */
    bool is_complete, is_closing, is_member, is_guarded;
    int guard_rc;
    char why[512];
};

static char *guard_path(const struct hf_config *c)
{
    size_t n = strlen(c->dir);

    while (n > 1 && c->dir[n - 1] == '/')
        n--;
    return *c->guard_file ? hf_strdup(c->guard_file) : hf_asprintf("%.*s.guard", (int)n, c->dir);
}

static bool is_alone(const struct hf_config *c)
{
    return !*c->join && strchr(c->peers, ',') == NULL;
}

int hf_vanished_read_guard(struct hf_server *s, char *why, size_t why_size)
{
    char *path = guard_path(&s->config);
    struct hf_buf text = {0};
    bool is_usable;

    /* A package starts a single node, which the operator then replaces with a founder. */
    if (access(path, F_OK) == 0 &&
        (is_alone(&s->config) || hf_fs_read_all(s->env->fs, path, sizeof MEMBER, &text) != 0 ||
         !hf_slice_eq(hf_buf_slice(&text), hf_slice_str(ALONE))))
        snprintf(s->no_forming, sizeof s->no_forming,
                 "the data directory is empty, but this node has had data. Mount or move it back, or restore a backup. "
                 "To form a new cluster instead, delete %s and restart",
                 path);
    is_usable = !*s->config.guard_file || access(dirname(path), W_OK) == 0;
    if (!is_usable)
        snprintf(why, why_size, "guard-file must be in an existing directory that this user can write");
    hf_buf_free(&text);
    hf_free(path);
    return is_usable ? 0 : HF_E_INVALID;
}

static void take(struct hf_job *job)
{
    struct hf_vanished *v = job->data;
    const struct hf_config *c = &v->server->config;
    struct hf_fs *fs = v->server->env->fs;

    hf_gaps_watch(v->server->holders.limit_bytes); /* these two save a further periodic thread */
    hf_mem_pool_tend(hf_memory_for_pool(v->server->holders.limit_bytes));
    v->is_complete = hf_census_take(v->why, sizeof v->why);
    if (!v->is_member || c->process > 0 || (v->is_complete && v->is_guarded))
        return;
    if (*c->guard_file || !v->is_complete)
        v->guard_rc = hf_fs_replace(fs, v->guard, hf_slice_str(is_alone(c) ? ALONE : MEMBER));
    else
        (void)unlink(v->guard); /* the data is back */
    v->is_guarded = v->guard_rc == 0;
}

static void on_taken(struct hf_job *job)
{
    struct hf_vanished *v = job->data;
    struct hf_env *env = v->server->env;

    if (!v->is_complete) {
        char *why = hf_asprintf("%s while this node was running, so its next start would lose further writes: undo a "
                                "move or a mount, or start the node to repair it from the other members",
                                v->why);

        if (v->guard_rc == 0)
            hf_server_on_failed(v->server, HF_E_NOENT, why);
        hf_log_tell("holdfastd: %s. Without guard-file, it must not be restarted automatically", why);
        hf_log_flush();
        _exit(HF_EXIT_CONFIG);
    }
    if (!v->is_closing)
        env->timer_start(env, &v->timer, CENSUS_MS);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_vanished *v = timer->data;

    v->is_member = hf_consensus_was_member(hf_replica_consensus(v->server->node));
    hf_worker_submit(v->server->env, &v->worker, &v->job);
}

void hf_vanished_open(struct hf_server *s)
{
    static const char *const in_data[] = {"lock", "identity", "CURRENT", "state-*.db", "state-*.db-wal", NULL};
    static const char *const in_journal[] = {"vote", "*.seg", NULL}, *const in_topics[] = {"owner", "*.seg", NULL};
    struct hf_vanished *v = s->vanished = hf_calloc(1, sizeof *v);
    char *journal = hf_asprintf("%s/journal", s->config.dir);
    char *topics = hf_asprintf("%s/" HF_RECORDS_DIR_NAME, s->config.dir);

    hf_census_add(s->config.dir, in_data, false);
    hf_census_add(journal, in_journal, false);
    hf_census_add(*s->config.topics_dir ? s->config.topics_dir : topics, in_topics, true);
    hf_free(journal);
    hf_free(topics);
    v->server = s;
    v->guard = guard_path(&s->config);
    v->is_member = hf_consensus_was_member(hf_replica_consensus(s->node));
    v->worker.name = "hf-census";
    v->timer = (struct hf_timer){.data = v, .cb = on_timer, .is_lax = true};
    v->job = (struct hf_job){.data = v, .run = take, .done = on_taken};
    take(&v->job);
    on_taken(&v->job);
}

void hf_vanished_close(struct hf_server *s)
{
    struct hf_vanished *v = s->vanished;

    if (!v)
        return;
    v->is_closing = true;
    s->env->timer_stop(s->env, &v->timer);
    hf_worker_close(&v->worker);
    hf_census_end();
    hf_free(v->guard);
    hf_free(v);
    s->vanished = NULL;
}
