/* role.c: see role.h. */
#include "replica/role.h"

#include "apply/halt.h"
#include "base/crashpoint.h"
#include "base/mem.h"
#include "placement/fork.h"
#include "records/owner.h"
#include "replica/internal.h"

#include <stdio.h>

/* An assigned learner commits its state at this interval, so that it has little to replay after a fork. */
#define COMMIT_MS 250u
/* A fork waits for the end of an install in steps of this length. */
#define RETRY_MS 20u

static void on_restart(void *data, bool has_failed)
{
    const struct hf_replica *node = data;

    node->config.on_restart(node->config.restart_data, has_failed);
}

static void on_failed(void *data, int err, const char *why)
{
    const struct hf_replica *node = data;

    node->config.on_failed(node->config.failed_data, err, why);
}

/* A file that remains is deleted by the next start, or by the next state. */
static int delete_records(struct hf_replica *node, char *why, size_t why_size)
{
    struct hf_fs *fs = node->env->fs;
    const char *separate = node->config.state.records_dir;
    struct hf_records_changes files = {0};
    int rc = hf_records_claim(fs, node->dir, separate, node->config.consensus.seed, &node->records_lock, why, why_size);
    char *dir = separate ? hf_strdup(separate) : hf_asprintf("%s/" HF_RECORDS_DIR_NAME, node->dir);

    if (rc == 0)
        hf_records_find_files(fs, dir, &files);
    for (size_t at = 0; rc == 0 && at < files.released.len; at += 8) {
        char *path = hf_segment_path(dir, hf_load_u64(files.released.data + at));

        rc = fs->unlink(fs, path);
        if (rc != 0)
            snprintf(why, why_size, "cannot delete %s: %s", path, hf_strerror(rc));
        hf_free(path);
    }
    hf_records_changes_free(&files);
    hf_free(dir);
    return rc;
}

int hf_role_open(struct hf_replica *node, char *why, size_t why_size)
{
    struct hf_idle_config config = {&node->config.consensus, node->config.repair, HF_OP_FORK,
                                    node->config.state.records_dir};
    struct hf_idle_events events = {node, on_restart, on_failed};
    struct hf_shard_role *role = &node->role;
    int rc = hf_idle_open(node->env, &config, &events, node->stats, &role->idle, &role->has_forked, why, why_size);

    return rc == 0 && role->idle ? delete_records(node, why, why_size) : rc;
}

/* R244: a state that is not yet that of this node's shard answers no read, and its node proposes nothing. */
static void check_state(struct hf_replica *node)
{
    bool is_foreign = hf_state_shard(node->state) != hf_consensus_shard(node->consensus) ||
                      hf_state_halt(node->state) != NULL || (node->role.is_foreign && hf_replica_is_leaving(node));

    if (is_foreign == node->role.is_foreign)
        return;
    node->role.is_foreign = is_foreign;
    node->role.on_change(node);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_replica *node = timer->data;
    const struct hf_halt *halt = hf_state_halt(node->state);

    check_state(node);
    if (!halt && !hf_members_is_assigned(node->consensus))
        return;
    if (!halt) {
        hf_state_commit(node->state);
        node->env->timer_start(node->env, timer, COMMIT_MS);
        return;
    }
    hf_crash_point("fork-halted");
    if (!hf_members_fork(node->consensus, &(struct hf_fork_point){halt->index, halt->term, halt->split_index,
                                                                  hf_buf_slice(&halt->configuration), halt->map}))
        node->env->timer_start(node->env, timer, RETRY_MS);
}

static void on_halt(void *data)
{
    struct hf_replica *node = data;

    if (node->is_closing)
        return;
    check_state(node);
    node->env->timer_start(node->env, &node->role.timer, 0);
}

void hf_role_start(struct hf_replica *node, void (*on_change)(void *node))
{
    struct hf_consensus *c = node->consensus;

    node->role.on_change = on_change;
    node->role.timer = (struct hf_timer){.data = node, .cb = on_timer};
    hf_state_halt_for(node->state, hf_members_store_id(c), hf_consensus_shard(c), hf_members_can_fork, on_halt, node);
    check_state(node);
    if (hf_state_halt(node->state) || hf_members_is_assigned(c))
        node->env->timer_start(node->env, &node->role.timer, 0);
}

void hf_role_on_setting(struct hf_replica *node, struct hf_slice name)
{
    if (!node->role.on_change)
        return;
    check_state(node);
    if (hf_slice_is(name, HF_SETTING_MAP))
        hf_members_on_map(node->consensus);
}

void hf_role_close(struct hf_replica *node)
{
    node->env->timer_stop(node->env, &node->role.timer);
    hf_idle_close(node->role.idle);
}

struct hf_idle *hf_replica_idle(struct hf_replica *node)
{
    return node->role.idle;
}

bool hf_replica_is_idle(const struct hf_replica *node)
{
    return node->role.idle != NULL;
}

bool hf_replica_is_leaving(const struct hf_replica *node)
{
    return node->consensus && hf_members_is_leaving(node->consensus);
}
