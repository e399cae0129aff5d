/* change.c: the commands of `holdfast dev` that change the whole cluster: add, restore and rolling-restart. */
#include "base/mem.h"
#include "data/backup_set.h"
#include "dev/dev.h"
#include "replay/cut.h"
#include "tool/tools.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define STOP_PATIENCE_S   60
#define RESTORED_MACHINES 3u

/* ---- add, restore ------------------------------------------------------------------------------------------ */

int hf_dev_add(struct hf_dev *d, bool is_learner, uint32_t delay_ms)
{
    const char *role = is_learner ? "learner" : "voter";
    uint32_t n = hf_dev_nodes(d) + 1;
    char why[400];

    if (n > HF_DEV_NODES_MAX) {
        hf_dev_fail(d, "a cluster has at most %u nodes, including removed ones", HF_DEV_NODES_MAX);
        return HF_TOOL_FAILED;
    }
    if (is_learner && d->shards != 0) {
        hf_dev_fail(d, "--learner needs a cluster with one shard");
        return HF_TOOL_FAILED;
    }
    if (hf_dev_wait_for_leader(d) == 0) {
        hf_dev_fail(d, "the cluster has no leader, so no node can join it");
        return HF_TOOL_FAILED;
    }
    if (d->shards != 0)
        return hf_dev_add_machine(d);
    d->added++;
    d->is_learner[n] = is_learner;
    d->delays_ms[n] = delay_ms;
    /* One that cannot start is not counted; the next add takes its place and directory. */
    if (!hf_dev_check_ports(d) || !hf_dev_launch(d, n) || !hf_dev_wait_for_node(d, n) || !hf_dev_save(d))
        return HF_TOOL_FAILED;
    if (!hf_dev_wait_until_caught_up(d, n, why, sizeof why)) {
        hf_dev_fail(d, "node %u did not catch up (%s); see %s/node%u/log", n, why, d->dir, n);
        return HF_TOOL_FAILED;
    }
    if (!hf_dev_wait_for_role(d, n, role)) {
        hf_dev_fail(d, "node %u joined but did not become a %s; see %s/node%u/log", n, role, d->dir, n);
        return HF_TOOL_FAILED;
    }
    hf_dev_say(d, "node %u (name node%u) joined%s: clients 127.0.0.1:%u, HTTP 127.0.0.1:%u", n, n,
               is_learner ? " as a learner" : "", hf_dev_port(d, n, HF_DEV_CLIENT), hf_dev_port(d, n, HF_DEV_HTTP));
    return HF_TOOL_OK;
}

/* Each shard is restored by another process, and all must choose the same point. Returns 0 after an error. */
static uint32_t choose_point(const char *archive, struct hf_dev_source *s)
{
    const struct hf_moment_options options = {.archive = archive,
                                              .key_file = s->key_file,
                                              .history = s->history,
                                              .at = s->at,
                                              .index = s->index,
                                              .before = s->before,
                                              .is_quiet = true};
    struct hf_source source;
    struct hf_cut *cut = NULL;
    bool is_ok = hf_source_open(NULL, &options, &source) == HF_TOOL_OK &&
                 hf_cut_at_instant(&source, &options, &cut) == HF_TOOL_OK;
    uint32_t n_shards = is_ok ? cut->n_parts : 0;

    if (n_shards > 1) {
        snprintf(s->point_history, sizeof s->point_history, "%s", cut->parts[0].moment.catalog->archive.history);
        snprintf(s->point_index, sizeof s->point_index, "0:%" PRIu64, cut->parts[0].moment.index);
        s->history = s->point_history;
        s->index = s->point_index;
        s->at = s->before = NULL;
    }
    hf_free(cut);
    hf_source_close(&source);
    return n_shards;
}

uint32_t hf_dev_count_shards(const struct hf_dev *d, const char *file, struct hf_dev_source *source)
{
    struct hf_backup_set set = {.n_shards = 1};

    if (hf_backup_set_is_one(file) && !hf_backup_set_open(file, &set))
        return 0;
    if (hf_source_is_archive(file) && (set.n_shards = choose_point(file, source)) == 0)
        hf_dev_fail(d, "%s was not restored", file);
    if (set.n_shards <= HF_DEV_SHARDS_MAX)
        return set.n_shards;
    hf_dev_fail(d, "%s has %u shards, and a local cluster has at most %u", file, set.n_shards, HF_DEV_SHARDS_MAX);
    return 0;
}

/* Node n gets shard n - 1. restore_id is NULL for a single shard. */
static bool restore_node(const struct hf_dev *d, uint32_t n, const char *file, const struct hf_dev_source *source,
                         const char *restore_id)
{
    char home[HF_DEV_PATH_BYTES], address[32], first[32], name[16], shard[16];
    const char *const options[][2] = {{"--dir", home},
                                      {"--peer-address", address},
                                      {"--key-file", source->key_file},
                                      {"--history", source->history},
                                      {"--at", source->at},
                                      {"--index", source->index},
                                      {"--before", source->before},
                                      {"--restore-id", restore_id},
                                      {"--only", restore_id ? shard : NULL},
                                      {"--name", n > 1 ? name : NULL},
                                      {"--join", n > 1 ? first : NULL}};
    const char *words[2 * (sizeof options / sizeof options[0]) + 4] = {"restore", file, "--no-archive"};

    for (size_t i = 0, n_words = 3; i < sizeof options / sizeof options[0]; i++) {
        if (options[i][1]) {
            words[n_words++] = options[i][0];
            words[n_words++] = options[i][1];
        }
    }
    snprintf(home, sizeof home, "%.4000s/node%u", d->dir, n);
    snprintf(address, sizeof address, "127.0.0.1:%u", hf_dev_port(d, n, HF_DEV_PEER));
    snprintf(first, sizeof first, "127.0.0.1:%u", hf_dev_port(d, 1, HF_DEV_PEER));
    snprintf(name, sizeof name, "node%u", n);
    snprintf(shard, sizeof shard, "%u", n - 1);
    return hf_dev_run_tool(d, words) || hf_dev_fail(d, "%s was not restored", file);
}

/* The first machine gets all shards, and a rebalance copies them to the others. */
static int restore_shards(struct hf_dev *d, const char *file, uint32_t shards, const struct hf_dev_source *source)
{
    char restore_id[HF_RESTORE_ID_DIGITS + 1], home[HF_DEV_PATH_BYTES];
    bool ok = hf_restore_make_id(restore_id) && hf_dev_plan_shards(d, shards);
    uint32_t n_restored = 0;

    for (uint32_t machine = 1; ok && machine < RESTORED_MACHINES; machine++)
        ok = hf_dev_plan_machine(d);
    ok = ok && hf_dev_check_ports(d);
    for (uint32_t n = 1; ok && n <= hf_dev_nodes(d); n++)
        ok = hf_dev_check_free(d, n);
    while (ok && n_restored < shards && restore_node(d, n_restored + 1, file, source, restore_id))
        n_restored++;
    if (n_restored == shards)
        return hf_dev_up(d, false, true);
    for (; n_restored > 0; n_restored--) {
        snprintf(home, sizeof home, "%.4000s/node%u", d->dir, n_restored);
        (void)hf_dev_delete_dir(d, home);
    }
    return HF_TOOL_FAILED;
}

/* A single shard is restored once, as a cluster of one node, which the others join. */
int hf_dev_restore(struct hf_dev *d, const char *file, uint32_t shards, const struct hf_dev_source *source)
{
    int code;

    d->formed = 1;
    if (shards > 1)
        return restore_shards(d, file, shards, source);
    if (!hf_dev_check_ports(d) || !hf_dev_check_free(d, 1) || !restore_node(d, 1, file, source, NULL))
        return HF_TOOL_FAILED;
    if (!hf_dev_save(d) || !hf_dev_launch(d, 1) || !hf_dev_wait_for_node(d, 1))
        return HF_TOOL_FAILED;
    hf_dev_say(d, "node 1 started: clients 127.0.0.1:%u, HTTP 127.0.0.1:%u", hf_dev_port(d, 1, HF_DEV_CLIENT),
               hf_dev_port(d, 1, HF_DEV_HTTP));
    code = hf_dev_add(d, false, 0);
    return code == HF_TOOL_OK ? hf_dev_add(d, false, 0) : code;
}

/* ---- rolling-restart ----------------------------------------------------------------------------------------- */

/* Marks the members in `left`. Returns false if one of them is not ready. A node that is down is reported first,
 * because it can be the reason why others are not ready. */
static bool need_all_ready(const struct hf_dev *d, bool *left)
{
    struct hf_dev_info info;

    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        pid_t pid = hf_dev_pid(d, n);

        if (pid == 0 && hf_dev_is_removed(d, n))
            continue;
        if (pid == 0)
            return hf_dev_fail(d, "node %u is not running; start it first (%s start %u)", n, d->called, n);
        if (hf_dev_is_paused(pid))
            return hf_dev_fail(d, "node %u is paused; resume it first", n);
        left[n] = true;
    }
    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        if (left[n] && !hf_dev_ask(d, n, &info))
            return hf_dev_fail(d, "node %u does not answer; nothing was restarted", n);
        if (left[n] && !info.is_ready)
            return hf_dev_fail(d, "node %u is not ready (%s); nothing was restarted", n, info.problem);
    }
    return true;
}

static const char *list_left(const struct hf_dev *d, const bool *left, char *out, size_t size)
{
    size_t at = 0;

    *out = 0;
    for (uint32_t n = 1; n <= hf_dev_nodes(d) && at < size; n++)
        if (left[n])
            at += (size_t)snprintf(out + at, size - at, "%s%u", at > 0 ? " " : "", n);
    return out;
}

static bool restart_one(const struct hf_dev *d, uint32_t n, const bool *left)
{
    char rest[HF_DEV_NODES_MAX * 4 + 1], why[400];
    pid_t pid = hf_dev_pid(d, n);

    list_left(d, left, rest, sizeof rest);
    if (pid == 0)
        return hf_dev_fail(d, "node %u is not running", n);
    hf_dev_stop(pid);
    if (!hf_dev_wait_until_gone(pid, STOP_PATIENCE_S))
        return hf_dev_fail(d, "node %u did not stop; it and the nodes %s still run the old process", n, rest);
    hf_dev_forget_pid(d, n);
    if (!hf_dev_launch(d, n) || !hf_dev_wait_for_node(d, n))
        return false;
    return hf_dev_wait_until_caught_up(d, n, why, sizeof why) ||
           hf_dev_fail(d,
                       "node %u was restarted but did not become ready (%s); not restarted: %s. See %s/node%u/log; "
                       "when it is ready, run rolling-restart again",
                       n, why, rest, d->dir, n);
}

static bool leads(const struct hf_dev *d, uint32_t n)
{
    struct hf_dev_info info;

    return hf_dev_ask(d, n, &info) && strcmp(info.role, "leader") == 0;
}

/* The first node that is left and leads no shard, or else the first that is left. */
static uint32_t choose_next(const struct hf_dev *d, const bool *left, bool *is_leader)
{
    uint32_t first = 0;

    *is_leader = false;
    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        if (left[n] && !leads(d, n))
            return n;
        if (left[n] && first == 0)
            first = n;
    }
    *is_leader = true;
    return first;
}

int hf_dev_rolling_restart(const struct hf_dev *d)
{
    bool left[HF_DEV_NODES_MAX + 1] = {false};
    char rest[HF_DEV_NODES_MAX * 4 + 1];
    uint32_t leader;

    if (!need_all_ready(d, left))
        return HF_TOOL_FAILED;
    while (*list_left(d, left, rest, sizeof rest)) {
        uint32_t next;
        bool is_leader;

        if (hf_dev_wait_for_leader(d) == 0) {
            hf_dev_fail(d, "the cluster has no leader; the nodes %s were not restarted", rest);
            return HF_TOOL_FAILED;
        }
        next = choose_next(d, left, &is_leader);
        left[next] = false;
        if (!restart_one(d, next, left))
            return HF_TOOL_FAILED;
        printf("node %u restarted%s\n", next, is_leader ? ", previously the leader" : "");
        fflush(stdout);
    }
    leader = hf_dev_wait_for_leader(d);
    if (leader == 0) {
        hf_dev_fail(d, "no node became leader; see the logs in %s/node*/log", d->dir);
        return HF_TOOL_FAILED;
    }
    printf("all nodes restarted; node %u leads%s\n", leader, d->shards != 0 ? " a shard" : "");
    return HF_TOOL_OK;
}
