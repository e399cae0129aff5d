/* restore.c: `holdfast restore`, which turns a backup into the data directory of a new single-node cluster.
 *
 * The database is unpacked to DIR/restore.db, verified, given the configuration of the new cluster, and moved into
 * place by hf_offline_create, which writes the identity last. An earlier crash leaves a directory that contains only
 * restore.db or is marked as unfinished. The same command accepts such a directory and starts over.
 *
 * Segment files are written in their final place, and are durable before the identity. */
#include "data/offline.h"
#include "data/segments.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "datadir/identity.h"
#include "inspect/scrub.h"
#include "records/records.h"
#include "tool/options.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define STATE_NAME "restore.db"
#define ID_MAX     1000000u

static void print_help(void)
{
    printf("usage: holdfast restore FILE --dir DIR [options]\n\n"
           "Restores the backup FILE into DIR, which must be missing or empty, as a new single-node cluster, and\n"
           "prints how to start it and add nodes. FILE is verified as by `backup verify`. The new cluster has a\n"
           "new id, so nodes of the old and the new cluster reject each other. Restore on one machine only: the\n"
           "node does not start with --peers that lists other nodes before they have joined.\n\n"
           "      --dir DIR               the new data directory\n"
           "      --topics-dir DIR        directory for the records of topics, if the node has that setting; it\n"
           "                              must be missing or empty\n"
           "      --id N                  id of the node (1)\n"
           "      --name NAME             name of the node, if its settings have one\n"
           "      --peer-address H:P      address at which its peers will reach it (127.0.0.1:17379)\n"
           "      --cluster-id WORD       derive the cluster's id from this word (default: random)\n"
           "      --quiet                 do not show progress\n\n"
           "When run as root, it assigns the files to the owner of DIR. If it has to create DIR, that is root.\n\n"
           "After a failure or an interruption, run it again with the same DIR. Exit status: 0 success; 1 failure,\n"
           "and no node can start from DIR; 2 invalid usage.\n");
}

/* ---- the directory ---------------------------------------------------------------------------------------- */

struct foreign {
    char name[256];
};

/* Not what an attempt that did not get far leaves behind, nor what a new file system has in it. */
static void note_foreign(void *data, const char *name)
{
    struct foreign *f = data;

    if (strncmp(name, STATE_NAME, strlen(STATE_NAME)) != 0 && strcmp(name, "lock") != 0 &&
        strcmp(name, HF_RECORDS_DIR_NAME) != 0 && !hf_offline_is_ignored(name) && *f->name == 0)
        snprintf(f->name, sizeof f->name, "%s", name);
}

static bool is_vacant(struct hf_tool_world *world, const char *dir)
{
    struct hf_fs *fs = world->env->fs;
    struct hf_offline_summary s;
    struct foreign foreign = {{0}};
    char why[HF_WHY_BYTES];
    int rc = fs->list(fs, dir, note_foreign, &foreign);

    if (rc == HF_E_NOENT)
        return true;
    if (rc != 0) {
        fprintf(stderr, "holdfast: cannot list %s: %s\n", dir, hf_strerror(rc));
        return false;
    }
    if (*foreign.name == 0)
        return true;
    /* A restore that did not finish says so itself; hf_offline_create knows which one it was. */
    rc = hf_offline_look(world->env, dir, &s, why, sizeof why);
    if (rc == HF_E_AGAIN)
        return true;
    if (rc == HF_E_LOCKED)
        fprintf(stderr, "holdfast: %s\n", why);
    else
        fprintf(stderr, "holdfast: %s is not empty (there is %s): a new cluster needs a new directory\n", dir,
                foreign.name);
    return false;
}

/* Held while this runs, so that two of them do not meet: the directory itself, before there is anything in it. */
static int claim(const char *dir, bool *is_made)
{
    char reason[128];
    int fd;

    *is_made = mkdir(dir, 0750) == 0;
    if (!*is_made && errno != EEXIST) {
        fprintf(stderr, "holdfast: cannot make %s: %s\n", dir, strerror_r(errno, reason, sizeof reason));
        return -1;
    }
    fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        fprintf(stderr, "holdfast: cannot open %s: %s\n", dir, strerror_r(errno, reason, sizeof reason));
    } else if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        fprintf(stderr, "holdfast: another holdfast restore works on %s\n", dir);
        close(fd);
        fd = -1;
    }
    return fd;
}

/* ---- the work --------------------------------------------------------------------------------------------- */

struct plan {
    const char *file, *dir, *name, *address, *cluster_word;
    const char *topics_dir;
    bool has_topics_dir; /* it is not the default */
    uint64_t id;
    bool is_quiet;
};

static bool is_going_on(void *data, uint64_t done, uint64_t total)
{
    (void)data;
    (void)done;
    (void)total;
    return !hf_tool_is_stopped();
}

/* A backup of an earlier release, or one made with --raw, has the free pages of its node. If the disk lacks the space
 * for a rewrite, they stay. */
static int shrink(const char *state, char *why, size_t why_size)
{
    char *live = hf_asprintf("%s.live", state), reason[128];
    int rc = 0;

    hf_tool_remove_database(live);
    if (hf_store_is_mostly_free(state)) {
        rc = hf_store_clean(state, live, is_going_on, NULL, why, why_size);
        if (rc == 0 && (chmod(live, 0600) != 0 || rename(live, state) != 0)) {
            snprintf(why, why_size, "cannot rename %s: %s", live, strerror_r(errno, reason, sizeof reason));
            rc = HF_E_IO;
        }
        hf_tool_remove_database(live);
    }
    hf_free(live);
    return rc == HF_E_NOSPC ? 0 : rc;
}

/* Files are taken for the remains of an earlier attempt only within its directory. Elsewhere they may be those of a
 * node. */
static bool clear_topics_dir(struct hf_tool_world *world, const struct plan *plan, const char *state)
{
    struct hf_fs *fs = world->env->fs;
    struct hf_offline_summary s;
    char why[HF_WHY_BYTES], *owner = hf_asprintf("%s/owner", plan->topics_dir);
    bool is_claimed = access(owner, F_OK) == 0;

    hf_free(owner);
    if (!plan->has_topics_dir && !is_claimed && hf_segment_files_exist(fs, plan->topics_dir) &&
        (access(state, F_OK) == 0 || hf_offline_look(world->env, plan->dir, &s, why, sizeof why) == HF_E_AGAIN))
        hf_segment_files_remove(fs, plan->topics_dir, NULL);
    if (!is_claimed && !hf_segment_files_exist(fs, plan->topics_dir))
        return true;
    fprintf(stderr, "holdfast: %s has the files of a node or of an earlier restore: empty it if no node uses it\n",
            plan->topics_dir);
    return false;
}

/* Sets *index to the last one that the state has applied. */
static int unpack(struct hf_fs *fs, const struct plan *plan, const char *state, struct hf_backup_info *info,
                  uint64_t *index, char *why, size_t why_size)
{
    int rc;

    hf_tool_remove_database(state);
    rc = hf_segments_unpack(plan->file, state, fs, plan->topics_dir, info, plan->is_quiet, why, why_size);
    hf_crash_point("restore-unpacked");
    if (rc == 0)
        rc = hf_backup_check(plan->file, state, info, plan->is_quiet, why, why_size);
    if (rc == 0)
        rc = hf_segments_fit_state(state, info, index, why, why_size);
    return rc != 0 ? rc : shrink(state, why, why_size);
}

static int lay_down(struct hf_tool_world *world, const struct plan *plan, const char *state, uint64_t index,
                    uint64_t term, char *why, size_t why_size)
{
    struct hf_buf configuration = {0};
    int rc;

    hf_offline_configuration(plan->id, plan->name, plan->address, world->seed, &configuration);
    rc = hf_store_rebase(state, NULL, hf_buf_slice(&configuration), why, why_size);
    hf_buf_free(&configuration);
    hf_crash_point("restore-rebased");
    if (rc != 0)
        return rc;
    return hf_offline_create(world->env, &world->loop, plan->dir, plan->id, plan->name, plan->address,
                             plan->cluster_word, index, term, state, world->seed, why, why_size);
}

static void print_next(const struct plan *plan, const struct hf_backup_info *info, bool is_of_root)
{
    struct hf_buf out = {0};

    hf_buf_printf(&out, "restored the state at index %" PRIu64 " into ", info->index);
    hf_tool_print_word(&out, plan->dir);
    if (info->records == HF_BACKUP_NO_RECORDS)
        hf_buf_printf(&out,
                      "\n\nThe backup omits the segments of topics: each partition begins at its newest records.");
    if (info->n_remote != 0)
        hf_buf_printf(&out, "\n\n%" PRIu64 " segments of topics are only in the tier: give the nodes its settings.",
                      info->n_remote);
    if (is_of_root) {
        hf_buf_printf(&out,
                      "\n\nThe directory is new and belongs to root. When the node runs as another user, give it to "
                      "that one\n(systemd does so for a unit with DynamicUser):\n  chown -R USER: ");
        hf_tool_print_word(&out, plan->dir);
    }
    hf_buf_printf(
        &out,
        "\n\nStart the node, without --peers, with its --listen and other settings:\n  holdfastd --id %" PRIu64
        " --dir ",
        plan->id);
    hf_tool_print_word(&out, plan->dir);
    hf_buf_printf(&out, " --peer-listen %s", plan->address);
    if (plan->has_topics_dir) {
        hf_buf_printf(&out, " --topics-dir ");
        hf_tool_print_word(&out, plan->topics_dir);
    }
    if (*plan->cluster_word) {
        hf_buf_printf(&out, " --cluster-id ");
        hf_tool_print_word(&out, plan->cluster_word);
    }
    hf_buf_printf(&out,
                  "\nLet others join it, each with a name, an empty directory and addresses of its own:\n"
                  "  holdfastd --join %s --name NAME --dir NEW-DIR --listen HOST:PORT --peer-listen HOST:PORT\n",
                  plan->address);
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

static int restore(const struct plan *plan)
{
    struct hf_tool_world world;
    struct hf_backup_info info = {0};
    char why[HF_WHY_BYTES] = "", *state;
    size_t n = strlen(plan->dir) + sizeof "/" STATE_NAME;
    bool is_made = false;
    uint64_t index;
    int fd = -1, code = HF_TOOL_FAILED;

    /* First what costs nothing: a file that is no backup leaves no directory behind. */
    if (hf_backup_look(plan->file, &info, why, sizeof why) != 0) {
        fprintf(stderr, "holdfast: %s\n", why);
        return HF_TOOL_FAILED;
    }
    if (!hf_tool_world_open(&world))
        return HF_TOOL_FAILED;
    state = hf_malloc(n);
    snprintf(state, n, "%s/" STATE_NAME, plan->dir);
    if (is_vacant(&world, plan->dir))
        fd = claim(plan->dir, &is_made);
    if (fd >= 0 && is_vacant(&world, plan->dir) && clear_topics_dir(&world, plan, state)) {
        hf_tool_catch_signals();
        if (unpack(world.env->fs, plan, state, &info, &index, why, sizeof why) == 0 &&
            lay_down(&world, plan, state, index, info.term, why, sizeof why) == 0) {
            code = HF_TOOL_OK;
        } else {
            hf_segment_files_remove(world.env->fs, plan->topics_dir, NULL);
            if (!plan->has_topics_dir)
                (void)rmdir(plan->topics_dir);
            hf_tool_remove_database(state);
            if (is_made)
                (void)rmdir(plan->dir); /* only when there is nothing in it */
            fprintf(stderr, "holdfast: %s\n", why);
        }
    }
    hf_tool_world_close(&world);
    if (fd >= 0) {
        hf_tool_keep_owner(plan->dir);
        if (plan->has_topics_dir)
            hf_tool_keep_owner(plan->topics_dir);
        close(fd);
    }
    hf_free(state);
    if (code == HF_TOOL_OK)
        print_next(plan, &info, is_made && geteuid() == 0);
    return code;
}

int hf_tool_restore(struct hf_tool *tool, int argc, char **argv)
{
    struct plan plan = {.name = "", .address = "127.0.0.1:17379", .cluster_word = "", .id = 1};
    char dir[4096], topics_dir[sizeof dir + sizeof HF_RECORDS_DIR_NAME], digits[24];
    size_t n;
    const struct hf_option options[] = {
        {"--dir", .text = &plan.dir},
        {"--topics-dir", .text = &plan.topics_dir},
        {"--name", .text = &plan.name},
        {"--peer-address", .text = &plan.address},
        {"--cluster-id", .text = &plan.cluster_word},
        {"--id", .number = &plan.id, .low = 1, .high = ID_MAX},
        {"--quiet", .flag = &plan.is_quiet},
        {0},
    };
    int code;

    (void)tool;
    if (!hf_options_parse(NULL, options, argc, argv, print_help, &plan.file, 1, &code))
        return code;
    if (!plan.file || !plan.dir) {
        fprintf(stderr, "usage: holdfast restore FILE --dir DIR (see --help)\n");
        return HF_TOOL_USAGE;
    }
    if (*plan.name && !hf_member_name_is_good(hf_slice_str(plan.name))) {
        fprintf(stderr, "holdfast: --name takes 1 to %u letters, digits, '.', '_' and '-'\n", HF_MEMBER_NAME_BYTES);
        return HF_TOOL_USAGE;
    }
    snprintf(digits, sizeof digits, "%" PRIu64, plan.id);
    if (strcmp(plan.name, digits) == 0) /* its name anyway */
        plan.name = "";
    /* "DIR/" is DIR: names within are compared as texts. */
    n = strlen(plan.dir);
    while (n > 1 && plan.dir[n - 1] == '/')
        n--;
    snprintf(dir, sizeof dir, "%.*s", (int)n, plan.dir);
    plan.dir = dir;
    snprintf(topics_dir, sizeof topics_dir, "%s/" HF_RECORDS_DIR_NAME, dir);
    plan.has_topics_dir = plan.topics_dir != NULL;
    if (!plan.has_topics_dir)
        plan.topics_dir = topics_dir;
    return restore(&plan);
}
