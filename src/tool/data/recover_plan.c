/* recover_plan.c: see recover_plan.h. */
#include "data/recover_plan.h"

#include "base/mem.h"
#include "base/util.h"
#include "config/processes.h"
#include "data/offline.h"
#include "map/choice.h"

#include <errno.h>
#include <unistd.h>

#define PLAN_AGAIN "Start the nodes, and repeat holdfast rebalance --lost. Nothing was changed"

struct node {
    char *dir;
    struct hf_choice choice;
    bool is_chosen, is_done;
};

/* If the log has changed since the choice, a newer one could be wiped, or an older one recovered (R956). */
static bool check(struct hf_env *env, struct node *n)
{
    const struct hf_choice *choice = &n->choice;
    struct hf_offline_summary s;
    char why[HF_WHY_BYTES];
    int rc = hf_offline_look(env, n->dir, &s, why, sizeof why);
    bool has_left = strcmp(s.incarnation, choice->incarnation) != 0 || !s.is_formed;

    n->is_chosen = strcmp(choice->action, HF_CHOICE_RECOVER) == 0;
    if (rc != 0 && !s.is_unfinished)
        return hf_tool_fail(false, "%s", why);
    if (n->is_chosen && s.is_unfinished && !s.is_joining)
        return true;
    n->is_done = strcmp(choice->action, HF_CHOICE_KEEP) == 0 ||
                 (has_left && (!n->is_chosen || (s.is_formed && s.last_index > choice->index)));
    if (n->is_done)
        return true;
    if (s.has_conflict && !n->is_chosen)
        return hf_tool_fail(false, "%s may have the last copy of acknowledged writes: use holdfast repair --save",
                            n->dir);
    if (has_left || (choice->index != 0 && (s.last_index != choice->index || s.last_term != choice->term)))
        return hf_tool_fail(false, "the log in %s has changed since the choice. " PLAN_AGAIN, n->dir);
    return true;
}

static int await_successor(struct hf_fs *fs, const struct node *n, bool dry_run)
{
    int rc = dry_run ? 0 : hf_choice_save(fs, n->dir, HF_CHOICE_REJOIN_NAME, &n->choice);

    if (!dry_run)
        hf_tool_keep_owner(n->dir);
    if (rc != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "cannot write to %s: %s", n->dir, hf_strerror(rc));
    printf("%s%s %s its data until the recovered node at %s serves, and then rejoin as a learner.\n",
           hf_tool_drill_prefix(), n->dir, dry_run ? "would keep" : "will keep", n->choice.action);
    return HF_TOOL_OK;
}

static char *node_dir(const char *machine_dir, unsigned i)
{
    return i == 0 ? hf_strdup(machine_dir) : hf_asprintf("%s/" HF_PROCESS_DIR, machine_dir, i);
}

static int cancel(const char *machine_dir, bool dry_run)
{
    int code = HF_TOOL_OK;

    for (unsigned i = 0; i < HF_PROCESSES_MAX; i++) {
        char *dir = node_dir(machine_dir, i), *path = hf_asprintf("%s/" HF_CHOICE_REJOIN_NAME, dir);

        if ((dry_run ? access(path, F_OK) : unlink(path)) == 0)
            printf("%s%s %s start with its own data again.\n", hf_tool_drill_prefix(), dir, dry_run ? "would" : "will");
        else if (errno != ENOENT)
            code = hf_tool_fail(HF_TOOL_FAILED, "cannot delete %s: %s", path, hf_strerror(hf_err_from_errno(errno)));
        hf_free(path);
        hf_free(dir);
    }
    return code;
}

int hf_recover_plan(const char *machine_dir, const char *plan, bool dry_run,
                    int (*recover)(const void *data, const char *dir, uint64_t n_shards), const void *data)
{
    uint64_t wanted = 0, sum = 0;
    struct node nodes[HF_PROCESSES_MAX] = {0};
    struct hf_tool_world world;
    unsigned n = 0;
    int code = HF_TOOL_OK;

    if (strcmp(plan, HF_CHOICE_CANCEL) == 0)
        return cancel(machine_dir, dry_run);
    if (!hf_parse_hex_u64(hf_slice_str(plan), &wanted))
        return hf_tool_fail(HF_TOOL_USAGE, "--plan needs the word that holdfast rebalance --lost has printed");
    if (!hf_tool_world_open(&world))
        return HF_TOOL_FAILED;
    for (unsigned i = 0; i < HF_PROCESSES_MAX; i++) {
        char *dir = node_dir(machine_dir, i);

        if (hf_choice_load(world.env->fs, dir, HF_CHOICE_NAME, &nodes[n].choice) && nodes[n].choice.plan == wanted) {
            sum += hf_choice_hash(&nodes[n].choice);
            nodes[n++].dir = dir;
        } else {
            hf_free(dir);
        }
    }
    if (n == 0 || sum != wanted) /* the commands of two choices could recover a shard twice (R955) */
        code =
            hf_tool_fail(HF_TOOL_FAILED,
                         "%s lacks this plan: it is of another machine, a later choice has replaced it, or this user "
                         "cannot read the directory. " PLAN_AGAIN,
                         machine_dir);
    for (unsigned i = 0; i < n && code == HF_TOOL_OK; i++)
        code = check(world.env, &nodes[i]) ? HF_TOOL_OK : HF_TOOL_FAILED;
    for (const struct node *node = nodes; node < nodes + n; node++) {
        if (code == HF_TOOL_OK && node->is_done)
            printf("%s%s needs no further change.\n", hf_tool_drill_prefix(), node->dir);
        else if (code == HF_TOOL_OK)
            code = node->is_chosen ? recover(data, node->dir, node->choice.n_shards)
                                   : await_successor(world.env->fs, node, dry_run);
        hf_free(node->dir);
    }
    hf_tool_world_close(&world);
    if (code == HF_TOOL_OK && !dry_run)
        printf("%sStart the nodes of this machine. When all machines are done, run holdfast rebalance.\n",
               hf_tool_drill_prefix());
    return code;
}
