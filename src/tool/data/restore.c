/* restore.c: `holdfast restore`, which turns a backup or a moment of an archive into the data directory of a new
 * single-node cluster.
 *
 * The database is unpacked to DIR/restore.db, verified, fenced, given the configuration of the new cluster, and moved
 * into place by hf_offline_create, which writes the identity last. An earlier crash leaves a directory that contains
 * only restore.db or is marked as unfinished. The same command accepts such a directory and starts over.
 *
 * Segment files are durable in their final place before the identity.
 *
 * An archive is first replayed in the folder DIR/restore.db.work, from which an interrupted restore resumes. */
#include "data/restore.h"

#include "data/backup_set.h"
#include "data/segments.h"
#include "data/sharded.h"
#include "datadir/ownership.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/stored_map.h"
#include "datadir/identity.h"
#include "inspect/scrub.h"
#include "placement/fork.h"
#include "records/records.h"
#include "tool/options.h"
#include "tool/stop.h"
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
#define WORK_NAME  STATE_NAME ".work"
#define ID_MAX     1000000u

static void print_help(void)
{
    printf("usage: holdfast restore FILE|ARCHIVE --dir DIR [options]\n\n"
           "Restores the backup FILE, or a moment of ARCHIVE, into DIR, which must be missing or empty, as a new\n"
           "single-node cluster, and prints how to start it and add nodes. The state is verified against its\n"
           "digest. The new cluster has a new id, so nodes of the old and the new cluster reject each other.\n"
           "Restore on one machine only: the node does not start with --peers that lists other nodes before they\n"
           "have joined.\n\n"
           "      --dir DIR               the new data directory\n"
           "      --topics-dir DIR        directory for the records of topics, if the node has that setting; it\n"
           "                              must be missing or empty\n"
           "      --id N                  id of the node (1)\n"
           "      --name NAME             name of the node, if its settings have one\n"
           "      --peer-address H:P      address at which its peers will reach it (127.0.0.1:17379)\n"
           "      --cluster-id WORD       derive the cluster's id from this word (default: random)\n" HF_FENCE_HELP
           "      --keep-archive          continue the original's archive, for a cluster that replaces it\n"
           "      --no-archive            clear that setting (default: upload nothing, and warn until it is set)\n"
           "      --quiet                 do not show progress\n\n");
    printf(
        "Of several shards, FILE is the directory of their backup, and of an ARCHIVE it takes the last restore point\n"
        "up to the moment. It creates a node for each shard: DIR, DIR/node-1 and so on, with consecutive ports, as\n"
        "holdfastd --processes runs them. To divide them among machines:\n"
        "      --only SHARDS           restore only these shards, such as 0,2-3. Of a backup, only their files\n"
        "                              and the manifest are read\n"
        "      --join H:P              on the machines without shard 0: the --peer-address of that shard\n"
        "      --restore-id ID         the same on all machines, and new for each restore. The restore of\n"
        "                              shard 0 prints it (default: 16 random hexadecimal digits)\n\n");
    printf(
        "For the records of topics in an ARCHIVE:\n%s"
        "      --skip-damaged-records  omit segments of which the archive has no intact copy, instead of failing\n\n",
        hf_tier_options_help);
    hf_tool_print_archive_help();
    printf("When run as root, it assigns the files to the owner of DIR. If it has to create DIR, that is root.\n\n"
           "After a failure or an interruption, run it again with the same DIR. Exit status: 0 success; 1 failure,\n"
           "and no node can start from DIR; 2 invalid usage.\n");
}

/* ---- the directory ---------------------------------------------------------------------------------------- */

struct foreign {
    char name[256];
    bool allows_nodes; /* the other nodes of a machine */
};

/* Not what an attempt that did not get far leaves behind, nor what a new file system has in it. */
static void note_foreign(void *data, const char *name)
{
    struct foreign *f = data;

    if (f->allows_nodes && strncmp(name, "node-", 5) == 0)
        return;
    if (strncmp(name, STATE_NAME, strlen(STATE_NAME)) != 0 && strcmp(name, "lock") != 0 &&
        strcmp(name, HF_RECORDS_DIR_NAME) != 0 && !hf_offline_is_ignored(name) && *f->name == 0)
        snprintf(f->name, sizeof f->name, "%s", name);
}

static bool is_vacant(struct hf_tool_world *world, const struct hf_restore_plan *plan)
{
    const char *dir = plan->dir;
    struct hf_fs *fs = world->env->fs;
    struct hf_offline_summary s;
    struct foreign foreign = {.allows_nodes = plan->make_shard != NULL};
    char why[HF_WHY_BYTES];
    int rc = fs->list(fs, dir, note_foreign, &foreign);

    if (!hf_ownership_check(dir, HF_OPENER_WRITER, why, sizeof why))
        return hf_tool_fail(false, "%s", why);
    if (rc == HF_E_NOENT)
        return true;
    if (rc != 0)
        return hf_tool_fail(false, "cannot list %s: %s", dir, hf_strerror(rc));
    if (*foreign.name == 0)
        return true;
    /* A restore that did not finish says so itself; hf_offline_create knows which one it was. */
    rc = hf_offline_look(world->env, dir, &s, why, sizeof why);
    if (rc == HF_E_AGAIN)
        return true;
    if (rc == HF_E_LOCKED)
        hf_tool_error("%s", why);
    else
        hf_tool_error("%s is not empty (it contains %s): a %s needs a new directory", dir, foreign.name,
                      plan->make_shard ? "restored shard" : "new cluster");
    return false;
}

/* Held while this runs, so that two of them do not meet: the directory itself, before there is anything in it. */
static int claim(const char *dir, bool *is_made)
{
    char reason[128];
    int fd;

    *is_made = mkdir(dir, 0750) == 0;
    if (!*is_made && errno != EEXIST)
        return hf_tool_fail(-1, "cannot create %s: %s", dir, strerror_r(errno, reason, sizeof reason));
    fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        hf_tool_error("cannot open %s: %s", dir, strerror_r(errno, reason, sizeof reason));
    } else if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        hf_tool_error("another holdfast restore is using %s, or holdfastd is", dir);
        close(fd);
        fd = -1;
    }
    return fd;
}

/* ---- the work --------------------------------------------------------------------------------------------- */

static bool is_going_on(void *data, uint64_t done, uint64_t total)
{
    (void)data;
    (void)done;
    (void)total;
    return !hf_tool_is_stopped();
}

/* A backup of an earlier release, or one made with --raw, has the free pages of its node. If the disk lacks the space
 * for a rewrite, they stay. */
int hf_restore_shrink(const char *state, char *why, size_t why_size)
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
static bool clear_topics_dir(struct hf_tool_world *world, const struct hf_restore_plan *plan, const char *state)
{
    struct hf_fs *fs = world->env->fs;
    struct hf_offline_summary s;
    char why[HF_WHY_BYTES], *owner = hf_asprintf("%s/owner", plan->topics_dir);
    bool is_claimed = access(owner, F_OK) == 0;

    hf_free(owner);
    if (!plan->has_topics_dir && !is_claimed && hf_segment_files_exist(fs, plan->topics_dir) &&
        (access(state, F_OK) == 0 || hf_offline_look(world->env, plan->dir, &s, why, sizeof why) == HF_E_AGAIN))
        hf_segment_files_remove(fs, plan->topics_dir, NULL);
    /* A replay recognizes its own files. */
    if (!is_claimed && ((plan->moment && plan->has_topics_dir) || !hf_segment_files_exist(fs, plan->topics_dir)))
        return true;
    return hf_tool_fail(false, "%s has the files of a node or of an earlier restore: empty it if no node uses it",
                        plan->topics_dir);
}

static int check_whole(const struct hf_restore_plan *plan, const char *state, char *why, size_t why_size)
{
    struct hf_map *map;
    uint32_t shard;
    int rc = hf_sharded_read_map(state, &map, &shard, why, why_size);

    if (hf_map_is_sharded(map)) {
        snprintf(why, why_size, "%s has only shard %" PRIu32 " of a cluster with several shards: restore its directory",
                 plan->in.from.archive, shard);
        rc = HF_E_INVALID;
    }
    hf_free(map);
    return rc;
}

static int unpack(struct hf_fs *fs, const struct hf_restore_plan *plan, const char *state, struct hf_restored *out,
                  char *why, size_t why_size)
{
    struct hf_backup_info *info = &out->info;
    int rc;

    hf_tool_remove_database(state);
    if (!plan->in.from.archive)
        return 0;
    rc = hf_segments_unpack(plan->in.from.archive, state, fs, plan->topics_dir, info, plan->in.from.is_quiet, why,
                            why_size);
    hf_crash_point("restore-unpacked");
    if (rc == 0)
        rc = hf_backup_check(plan->in.from.archive, state, info, plan->in.from.is_quiet, why, why_size);
    if (rc == 0 && !plan->make_shard && info->level >= HF_LEVEL_SHARDS && info->level <= HF_LEVEL_MAX)
        rc = check_whole(plan, state, why, why_size);
    out->index = info->index;
    if (rc == 0)
        rc = hf_segments_fit_state(state, info->records, &out->index, why, why_size);
    return rc != 0 ? rc : hf_restore_shrink(state, why, why_size);
}

/* Includes the other histories, whose clusters may have been restored from this one, as far as they can be read. */
static uint64_t newest_index(const struct hf_archive_catalog *c)
{
    struct hf_object_call call = {.is_canceled = hf_tool_stop_flag()};
    struct hf_archive other = c->archive;
    struct hf_archive_head head;
    struct hf_buf names = {0};
    uint64_t index = c->last_index;

    if (hf_archive_histories(&other, &names, &call) != 0)
        names.len = 0;
    other.allows_plain = true;
    for (size_t at = 0; at < names.len; at += sizeof other.history) {
        memcpy(other.history, names.data + at, sizeof other.history);
        if (hf_archive_head_get(&other, &head, &call) == 0 && head.index > index)
            index = head.index;
    }
    hf_buf_free(&names);
    return index;
}

static int move(struct hf_fs *fs, const char *from, const char *to, char *why, size_t why_size)
{
    int rc = fs->rename(fs, from, to);

    if (rc != 0)
        snprintf(why, why_size, "cannot rename %s to %s: %s", from, to, hf_strerror(rc));
    return rc;
}

/* Takes the files out of the work folder, and deletes it. */
static int take_replayed(struct hf_fs *fs, const struct hf_restore_plan *plan, struct hf_replay *replay,
                         const char *state, struct hf_restored *out, char *why, size_t why_size)
{
    int rc;

    out->info = (struct hf_backup_info){.index = replay->index, .term = replay->term};
    out->index = newest_index(plan->moment->catalog);
    hf_format_hex(out->info.digest, replay->digest, sizeof replay->digest);
    memcpy(out->proof, replay->proof, sizeof out->proof);
    hf_tool_remove_database(state);
    rc = move(fs, replay->database, state, why, why_size);
    if (rc == 0 && !plan->has_topics_dir && hf_segment_files_exist(fs, replay->topics_dir))
        rc = move(fs, replay->topics_dir, plan->topics_dir, why, why_size);
    if (rc == 0)
        rc = hf_segments_fit_moment(state, replay, &out->records, why, why_size);
    hf_replay_end(replay, false);
    hf_crash_point("restore-unpacked");
    return rc;
}

static struct hf_replay_options replay_options(const struct hf_restore_plan *plan)
{
    return (struct hf_replay_options){.dir = plan->work_dir,
                                      .topics_dir = plan->has_topics_dir ? plan->topics_dir : NULL,
                                      .needs_records = true,
                                      .needs_intact_records = !plan->skips_damaged_records,
                                      .tier = plan->tier,
                                      .memory_mb = plan->in.replay.memory_mb,
                                      .is_quiet = plan->in.from.is_quiet};
}

/* Without a restore point, the archive shows only afterwards that the state is not that of a whole cluster. */
static int check_unsplit(const char *database, char *why, size_t why_size)
{
    struct hf_show *show;
    int rc = hf_show_open_store(database, HF_LEVEL_MAX, &show, why, why_size);
    uint64_t split;

    if (rc != 0)
        return rc;
    split = hf_fork_split_index(hf_show_store(show));
    if (hf_stored_is_sharded(hf_show_store(show))) {
        rc = HF_E_INVALID;
        if (split != 0)
            snprintf(why, why_size,
                     "a split was in progress at that moment; --before %" PRIu64 " restores the state before it",
                     split);
        else
            snprintf(why, why_size,
                     "the cluster had several shards at that moment, and the archive has only one of them; choose a "
                     "moment before the split");
    }
    hf_show_close(show);
    return rc;
}

/* After an error, the work folder has what the next attempt can use, or is gone. */
static int replay_moment(const struct hf_restore_plan *plan, struct hf_replay *out, char *why, size_t why_size)
{
    struct hf_replay_options options = replay_options(plan);
    int rc = hf_replay(plan->moment, &options, out, why, why_size);

    if (rc != 0)
        return rc;
    rc = plan->make_shard ? 0 : check_unsplit(out->database, why, why_size);
    if (rc == 0)
        rc = hf_restore_shrink(out->database, why, why_size);
    if (rc != 0)
        hf_replay_end(out, true);
    return rc;
}

static int lay_down(struct hf_tool_world *world, const struct hf_restore_plan *plan, const char *state,
                    struct hf_restored *out, char *why, size_t why_size)
{
    const char *origin = plan->moment ? plan->moment->catalog->archive.history : out->info.cluster_id;
    struct hf_buf configuration = {0};
    struct hf_offline_start start;
    uint8_t incarnation[16], parent[16];
    char word[32];
    int rc;

    hf_offline_configuration(plan->id, plan->name, plan->address, world->seed, &configuration);
    rc = hf_fence_state(state, &plan->fence, out->index, hf_buf_slice(&configuration), &out->fence, why, why_size);
    hf_buf_free(&configuration);
    hf_crash_point("restore-rebased");
    if (rc != 0)
        return rc;
    start = out->fence.start;
    if (!start.incarnation && strlen(origin) == 2 * sizeof parent && hf_parse_hex(hf_slice_str(origin), parent)) {
        snprintf(word, sizeof word, "restored %" PRIu64, world->seed);
        hf_cluster_id(word, NULL, 0, incarnation);
        hf_incarnation_inherit(incarnation, parent);
        start.incarnation = incarnation;
    }
    return hf_offline_create(world->env, &world->loop, plan->dir, plan->id, plan->name, plan->address,
                             plan->cluster_word, &start, state, world->seed, why, why_size);
}

void hf_restore_put_records(const struct hf_restored *restored, struct hf_buf *out)
{
    const struct hf_backup_info *info = &restored->info;

    hf_buf_put(out, restored->records.data, restored->records.len);
    if (info->records == HF_BACKUP_NO_RECORDS)
        hf_buf_printf(out, "\n\nThe backup omits the segments of topics: each partition begins at its newest records.");
    if (info->n_remote != 0)
        hf_buf_printf(out, "\n\n%" PRIu64 " segments of topics are only in the tier: give the nodes its settings.",
                      info->n_remote);
}

static void print_next(const struct hf_restore_plan *plan, const struct hf_restored *restored, bool is_of_root)
{
    const struct hf_backup_info *info = &restored->info;
    struct hf_buf out = {0};

    hf_buf_printf(&out, "restored the state at index %" PRIu64 " into ", info->index);
    hf_tool_print_word(&out, plan->dir);
    if (plan->moment)
        hf_buf_printf(&out, "\ndigest %s\n%s", info->digest, restored->proof);
    hf_buf_printf(&out, "\n\n");
    hf_fence_describe(&restored->fence, &out);
    if (plan->moment)
        hf_buf_printf(&out, "\nKeys whose time to live has ended since that moment expire at the start.");
    hf_fence_describe_archive(&restored->fence, &out);
    hf_restore_put_records(restored, &out);
    if (is_of_root) {
        hf_buf_printf(&out,
                      "\n\n"
                      "The directory is new and belongs to root. If the node runs as another user, change its owner\n"
                      "(systemd does so for a unit with DynamicUser):\n"
                      "  chown -R USER: ");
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
                  "\nAdd further nodes, each with its own name, empty directory and addresses:\n"
                  "  holdfastd --join %s --name NAME --dir NEW-DIR --listen HOST:PORT --peer-listen HOST:PORT\n",
                  plan->address);
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

static int fill_directory(struct hf_tool_world *world, const struct hf_restore_plan *plan, const char *state,
                          struct hf_restored *out, char *why, size_t why_size)
{
    struct hf_fs *fs = world->env->fs;
    struct hf_replay replay;
    int rc;

    if (plan->moment) {
        rc = replay_moment(plan, &replay, why, why_size);
        if (rc != 0)
            return rc;
        rc = take_replayed(fs, plan, &replay, state, out, why, why_size);
    } else if (access(plan->work_dir, F_OK) == 0) {
        snprintf(why, why_size, "%s remains from the restore of an archive: delete it first", plan->work_dir);
        return HF_E_EXISTS;
    } else {
        rc = unpack(fs, plan, state, out, why, why_size);
    }
    if (rc == 0)
        rc = plan->make_shard ? plan->make_shard(plan->data, world, state, out, why)
                              : lay_down(world, plan, state, out, why, why_size);
    if (rc != 0) {
        hf_segment_files_remove(fs, plan->topics_dir, NULL);
        if (!plan->has_topics_dir)
            (void)rmdir(plan->topics_dir);
        hf_tool_remove_database(state);
    }
    return rc;
}

int hf_restore_node(const struct hf_restore_plan *plan)
{
    struct hf_tool_world world;
    struct hf_restored restored = {0};
    char why[HF_WHY_BYTES] = "", *state;
    size_t n = strlen(plan->dir) + sizeof "/" STATE_NAME;
    bool is_made = false;
    int fd = -1, code = HF_TOOL_FAILED;

    /* First what costs nothing: a file that is no backup leaves no directory behind. */
    if (!plan->moment && plan->in.from.archive &&
        hf_backup_look(plan->in.from.archive, &restored.info, why, sizeof why) != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "%s", why);
    if (!hf_tool_world_open(&world))
        return HF_TOOL_FAILED;
    state = hf_malloc(n);
    snprintf(state, n, "%s/" STATE_NAME, plan->dir);
    if (is_vacant(&world, plan))
        fd = claim(plan->dir, &is_made);
    if (fd >= 0 && is_vacant(&world, plan) && clear_topics_dir(&world, plan, state)) {
        hf_tool_catch_signals();
        if (fill_directory(&world, plan, state, &restored, why, sizeof why) == 0) {
            code = HF_TOOL_OK;
        } else {
            if (is_made)
                (void)rmdir(plan->dir); /* only when there is nothing in it */
            hf_tool_error("%s", why);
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
    hf_log_entry_unref(restored.fence.start.entry);
    if (code == HF_TOOL_OK && !plan->make_shard)
        print_next(plan, &restored, is_made && geteuid() == 0);
    hf_buf_free(&restored.records);
    return code;
}

/* `point` is NULL for a backup. */
static int restore_shards(const struct hf_restore_plan *plan, const struct hf_cut *point)
{
    return hf_restore_shards(
        &(struct hf_restore_shards){plan->in.from.archive, plan->dir, plan->name, plan->address, plan->cluster_word,
                                    plan->id, plan->fence, plan->in.from.is_quiet, plan->only, plan->join,
                                    plan->restore_id, plan->has_topics_dir ? plan->topics_dir : NULL, point,
                                    replay_options(plan), point ? newest_index(point->parts[0].moment.catalog) : 0});
}

static int restore_cut(struct hf_restore_plan *plan, const struct hf_cut *cut)
{
    if (cut->is_sharded)
        return restore_shards(plan, cut);
    if (plan->only || plan->join || plan->restore_id)
        return hf_tool_fail(
            HF_TOOL_USAGE,
            "--only, --join and --restore-id need several shards, and the cluster had one at that moment");
    plan->moment = &cut->parts[0].moment;
    return hf_restore_node(plan);
}

static int restore_archive(struct hf_restore_plan plan)
{
    struct hf_source source;
    struct hf_cut *cut = NULL;
    char host[HF_TOOL_SERVER_SIZE];
    int code, port;

    /* Otherwise this is reported only after the replay. */
    if (!hf_reach_split_server(plan.address, host, sizeof host, &port) || !hf_address_is_dialable(plan.address))
        return hf_tool_fail(HF_TOOL_USAGE, "--peer-address must be a HOST:PORT that other nodes can connect to");
    code = hf_source_open(NULL, &plan.in.from, &source);
    if (code == HF_TOOL_OK)
        code = hf_source_open_tier(&source, &plan.in.from);
    plan.tier = source.tier;
    if (code == HF_TOOL_OK)
        code = hf_cut_at_instant(&source, &plan.in.from, &cut);
    if (code == HF_TOOL_OK)
        code = restore_cut(&plan, cut);
    if (code == HF_TOOL_OK)
        hf_restore_print_archive_loss(&source, cut);
    hf_free(cut);
    hf_source_close(&source);
    return code;
}

static int restore_backup_set(const struct hf_restore_plan *plan)
{
    const struct hf_moment_options *from = &plan->in.from;
    int code;

    if (hf_moment_is_given(from) || from->history || from->tier_url || plan->skips_damaged_records)
        return hf_tool_fail(HF_TOOL_USAGE, "the options for archives do not apply to a backup of several shards");
    code = hf_backup_use_key_file(from->key_file) ? restore_shards(plan, NULL) : HF_TOOL_FAILED;
    if (code == HF_TOOL_OK)
        hf_restore_print_backup_loss(from->archive);
    return code;
}

void hf_restore_set_paths(struct hf_restore_plan *plan, struct hf_restore_paths *paths)
{
    /* "DIR/" is DIR: names within are compared as texts. */
    size_t n = strlen(plan->dir);

    while (n > 1 && plan->dir[n - 1] == '/')
        n--;
    snprintf(paths->dir, sizeof paths->dir, "%.*s", (int)n, plan->dir);
    plan->dir = paths->dir;
    snprintf(paths->topics_dir, sizeof paths->topics_dir, "%s/" HF_RECORDS_DIR_NAME, paths->dir);
    snprintf(paths->work_dir, sizeof paths->work_dir, "%s/" WORK_NAME, paths->dir);
    plan->work_dir = paths->work_dir;
    plan->has_topics_dir = plan->topics_dir != NULL;
    if (!plan->has_topics_dir)
        plan->topics_dir = paths->topics_dir;
}

int hf_tool_restore(struct hf_tool *tool, int argc, char **argv)
{
    struct hf_restore_plan plan = {.name = "", .address = "127.0.0.1:17379", .cluster_word = "", .id = 1};
    struct hf_restore_paths paths;
    char digits[24];
    bool keeps_archive = false, has_no_archive = false;
    const struct hf_option options[] = {
        {"--dir", .text = &plan.dir},
        {"--topics-dir", .text = &plan.topics_dir},
        {"--name", .text = &plan.name},
        {"--peer-address", .text = &plan.address},
        {"--cluster-id", .text = &plan.cluster_word},
        {"--only", .needs = "a list of shards", .text = &plan.only},
        {"--join", .text = &plan.join},
        {"--restore-id", .text = &plan.restore_id},
        {"--id", .number = &plan.id, .low = 1, .high = ID_MAX},
        {"--quiet", .flag = &plan.in.from.is_quiet},
        HF_FENCE_OPTIONS(&plan.fence),
        {"--keep-archive", .flag = &keeps_archive},
        {"--no-archive", .flag = &has_no_archive},
        {"--skip-damaged-records", .flag = &plan.skips_damaged_records},
        HF_MOMENT_OPTIONS(&plan.in.from),
        HF_TIER_OPTIONS(&plan.in.from),
        HF_REPLAY_MEMORY_OPTION(&plan.in.replay),
        {0},
    };
    int code;

    (void)tool;
    if (!hf_options_parse(NULL, options, argc, argv, print_help, &plan.in.from.archive, 1, &code))
        return code;
    if (!plan.in.from.archive || !plan.dir) {
        fprintf(stderr, "usage: holdfast restore FILE|ARCHIVE --dir DIR (see --help)\n");
        return HF_TOOL_USAGE;
    }
    if (!hf_fence_check_options(&plan.fence))
        return HF_TOOL_USAGE;
    if (keeps_archive && has_no_archive)
        return hf_tool_fail(HF_TOOL_USAGE, "--keep-archive contradicts --no-archive");
    if (!keeps_archive)
        plan.fence.archive = has_no_archive ? HF_FENCE_NO_ARCHIVE : HF_FENCE_SUSPEND_ARCHIVE;
    if (plan.in.from.shard && plan.in.from.base == 0)
        return hf_tool_fail(
            HF_TOOL_USAGE,
            "a restore has all shards, and --shard only names that of --base; --only divides them among machines"
            ", and holdfast recover --shard restores one");
    if (*plan.name && !hf_member_name_is_good(hf_slice_str(plan.name)))
        return hf_tool_fail(HF_TOOL_USAGE, "--name takes 1 to %u letters, digits, '.', '_' and '-'",
                            HF_MEMBER_NAME_BYTES);
    snprintf(digits, sizeof digits, "%" PRIu64, plan.id);
    if (strcmp(plan.name, digits) == 0) /* its name anyway */
        plan.name = "";
    hf_restore_set_paths(&plan, &paths);
    if (hf_backup_set_is_one(plan.in.from.archive))
        return restore_backup_set(&plan);
    if (hf_source_is_archive(plan.in.from.archive))
        return restore_archive(plan);
    if (plan.only || plan.join || plan.restore_id)
        return hf_tool_fail(HF_TOOL_USAGE, "--only, --join and --restore-id need the directory of a backup of several "
                                           "shards, with its manifest, or an archive");
    code = hf_tool_use_file(&plan.in.from);
    if (code == HF_TOOL_OK && (plan.skips_damaged_records || plan.in.from.tier_url || plan.in.from.tier_endpoint ||
                               plan.in.from.tier_region || plan.in.from.tier_ca_file))
        return hf_tool_fail(HF_TOOL_USAGE, "--skip-damaged-records and the options of the tier need an archive; for a "
                                           "backup file, give the tier's settings to the nodes");
    return code == HF_TOOL_OK ? hf_restore_node(&plan) : code;
}
