/* offline.c: `holdfast inspect` and `repair`, which work on the data directory of a stopped node. This file
 * has their prompts and reports; datadir/offline.h describes the operations and why they are safe. */
#include "data/offline.h"

#include "base/drill.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/configure.h"
#include "command/ops.h"
#include "data/applied.h"
#include "data/salvage.h"
#include "data/segments.h"
#include "datadir/ownership.h"
#include "inspect/scrub.h"
#include "local/local.h"
#include "records/owner.h"
#include "script/script.h"
#include "store/pages.h"
#include "tool/json.h"
#include "tool/options.h"
#include "transaction/ops.h"
#include "uv/uv_env.h"

#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

/* ---- the environment ------------------------------------------------------------------------------------ */

static void run_loop(void *data)
{
    hf_uv_env_run(data);
}

static void stop_loop(void *data)
{
    hf_uv_env_stop(data);
}

bool hf_tool_world_open(struct hf_tool_world *w)
{
    int rc = hf_uv_env_open(&w->env);

    if (rc != 0)
        return hf_tool_fail(false, "cannot start: %s", hf_strerror(rc));
    w->loop = (struct hf_offline_loop){.data = w->env, .run = run_loop, .stop = stop_loop};
    if (getrandom(&w->seed, sizeof w->seed, 0) != (ssize_t)sizeof w->seed) {
        hf_tool_error("cannot get random bytes from the kernel");
        hf_uv_env_close(w->env);
        return false;
    }
    return true;
}

void hf_tool_world_close(struct hf_tool_world *w)
{
    hf_uv_env_close(w->env);
}

/* ---- what a directory holds ------------------------------------------------------------------------------ */

int hf_tool_find_topics_dir(struct hf_fs *fs, const char *dir, const char *given, char **out, char *why,
                            size_t why_size)
{
    char *separate = given ? hf_strdup(given) : NULL;

    if (!separate && !hf_records_belong(fs, dir, NULL))
        separate = hf_records_recall_dir(fs, dir);
    *out = separate ? separate : hf_asprintf("%s/" HF_RECORDS_DIR_NAME, dir);
    if (separate && hf_drill_is_copy(fs, dir) && !hf_drill_is_copy(fs, separate)) {
        snprintf(why, why_size, "%s is a copy for a drill, but %s is not: name its copy with --topics-dir", dir, *out);
        return HF_E_FOREIGN;
    }
    if (hf_records_belong(fs, dir, separate))
        return 0;
    snprintf(why, why_size,
             "%s is not the directory in which this node keeps the records of topics: give its setting topics-dir "
             "with --topics-dir. If that directory is lost, delete %s/" HF_RECORDS_OWNER_NAME " and omit the option",
             *out, dir);
    return HF_E_FOREIGN;
}

static const char *kind_of(const struct hf_offline_summary *s)
{
    if (s->is_removed)
        return "was removed from its cluster";
    if (s->is_idle)
        return "is idle";
    if (s->is_joining)
        return "is joining a cluster";
    return s->is_formed ? "member of a cluster" : "is waiting for its cluster to form";
}

static const char *role_word(const char *role)
{
    return strcmp(role, "standby") == 0 ? "learner" : role;
}

void hf_tool_print_summary(const struct hf_offline_summary *s, FILE *to)
{
    fprintf(to, "  node         %s (id %" PRIu64 "), %s\n", *s->name ? s->name : "without a name", s->node_id,
            kind_of(s));
    fprintf(to, "  cluster      %s, incarnation %s\n", s->cluster_id, s->incarnation);
    if (s->is_idle)
        return;
    if (s->shard != 0)
        fprintf(to, "  shard        %" PRIu32 "\n", s->shard);
    if (s->last_index >= s->first_index && s->last_index > 0)
        fprintf(to, "  journal      entries %" PRIu64 " to %" PRIu64 ", last term %" PRIu64 "; term %" PRIu64 "%s\n",
                s->first_index, s->last_index, s->last_term, s->term,
                s->torn_tail ? "; its last write is incomplete" : "");
    else
        fprintf(to, "  journal      empty; term %" PRIu64 "\n", s->term);
    fprintf(to, "  state        %s\n", *s->state_path ? s->state_path : "none");
    if (s->has_conflict || s->is_write_stopped)
        fprintf(to, "  conflict     %s\n",
                s->has_conflict ? "this node has applied entries that its leader lacks"
                                : "another member has applied entries that this node lacks");
    for (uint32_t i = 0; i < s->n_members; i++) {
        const struct hf_offline_member *m = &s->members[i];

        fprintf(to, "  %-11s  %s (id %" PRIu64 "), %s, %s%s\n", i == 0 ? "members" : "", m->name, m->id,
                role_word(m->role), m->address, m->id == s->node_id ? " - this node" : "");
    }
}

/* What the users of a node have stored. */
struct content {
    struct hf_store_info state;
    struct hf_store_content other;
    uint64_t unapplied_writes;
    char applied[HF_APPLIED_BYTES];
};

static uint64_t sql_bytes(const struct content *c)
{
    return c->other.sql_pages * HF_PAGE_SIZE;
}

static json_t *content_json(const struct content *c)
{
    const struct hf_store_info *state = &c->state;
    json_t *json = HF_JSON_OBJECT(JSON("applied_index", state->meta.applied_index),
                                  JSON("applied_term", state->meta.applied_term), JSON("keys", state->meta.keys),
                                  JSON("topic_rows", state->broker_rows), JSON("level", state->level),
                                  JSON("bytes", state->file_bytes), JSON("unapplied_writes", c->unapplied_writes));

    /* Install scripts regard a state as empty only if the object ends here. */
    if (c->other.sql_pages != 0 || c->other.scripts != 0 || c->other.users != 0)
        HF_JSON_ADD(json, JSON("sql_bytes", sql_bytes(c)), JSON("scripts", c->other.scripts),
                    JSON("users", c->other.users));
    return HF_JSON_ADD(json, JSON_IF(c->other.named_databases != 0, "named_sql_databases", c->other.named_databases),
                       JSON_IF(c->other.tenants != 0, "tenants", c->other.tenants));
}

static void print_summary_json(const struct hf_offline_summary *s, const char *problem, const struct content *content,
                               const struct hf_segments_summary *records, const char *state_problem)
{
    json_t *members = json_array(), *segments = NULL;

    for (const struct hf_offline_member *m = s->members; m < s->members + s->n_members; m++)
        json_array_append_new(members, HF_JSON_OBJECT(JSON("id", m->id), JSON("name", m->name),
                                                      JSON("address", m->address), JSON("role", role_word(m->role))));
    if (records->n_segments + records->n_remote != 0)
        segments = HF_JSON_OBJECT(JSON("segments", records->n_segments), JSON("blocks", records->n_blocks),
                                  JSON("bytes", records->bytes), JSON("remote_segments", records->n_remote),
                                  JSON("damaged_blocks", records->n_bad));
    hf_json_print(HF_JSON_OBJECT(
        JSON("node_id", s->node_id), JSON("name", s->name), JSON("cluster_id", s->cluster_id),
        JSON("incarnation", s->incarnation), JSON_FLAG("formed", s->is_formed), JSON_FLAG("joining", s->is_joining),
        JSON_FLAG("removed", s->is_removed), JSON("term", s->term), JSON("vote", s->vote),
        JSON("first_index", s->first_index), JSON("last_index", s->last_index), JSON("last_term", s->last_term),
        JSON_FLAG("torn_tail", s->torn_tail), JSON("generation", s->generation), JSON("marker_index", s->marker_index),
        JSON("configuration_index", s->configuration_index), JSON_FLAG("idle", s->is_idle), JSON("shard", s->shard),
        JSON("state_path", s->state_path), JSON_FLAG("conflict", s->has_conflict),
        JSON_FLAG("writes_stopped", s->is_write_stopped), JSON("applied", content ? content->applied : ""),
        JSON_IF(content, "state", content_json(content)), JSON("records", segments), JSON("members", members),
        JSON("problem", problem), JSON("state_problem", state_problem)));
}

/* ---- inspect ---------------------------------------------------------------------------------------------- */

static void print_inspect_help(void)
{
    printf("usage: holdfast inspect --dir DIR [--topics-dir DIR] [--quick] [--quiet] [--json]\n\n"
           "Shows the contents of a data directory: its identity, the range of its journal, the members and the\n"
           "state. Verifies the journal, every page of the database and every block of the topics, and\n"
           "recomputes the digest from the rows. It modifies nothing, even after a crash. The node must be\n"
           "stopped. The line 'applied' names the last write that it is known to have applied, for holdfast\n"
           "recover --compare.\n\n"
           "      --topics-dir DIR        the node's setting topics-dir, if it has one\n"
           "      --quick                 do not verify the pages and rows of the database, or the blocks\n"
           "      --quiet                 do not show progress\n\n"
           "Exit status: 0 no damage found; 1 damaged, unfinished, locked, or not a data directory (stderr has the\n"
           "problem and its remedy); 2 invalid usage.\n");
}

static bool show_progress(void *data, uint64_t done, uint64_t total)
{
    struct hf_tool_progress *p = data;

    p->total = total;
    hf_tool_progress_step(p, done);
    return true;
}

/* A node that has just begun to join may have no database yet. */
static bool has_database(const struct hf_offline_summary *s)
{
    struct stat st;

    return *s->state_path && stat(s->state_path, &st) == 0 && (st.st_size > 0 || s->marker_index > 0);
}

static int check_state(const struct hf_offline_summary *s, bool is_quick, bool is_quiet, struct content *content,
                       char *why, size_t why_size)
{
    struct hf_store_info *state = &content->state;
    struct hf_tool_progress progress;
    int rc;

    hf_tool_progress_begin(&progress, "checking", 0, true, is_quiet || is_quick);
    rc = hf_store_scrub_stopped(s->state_path, is_quick, state, &content->other, show_progress, &progress, why,
                                why_size);
    hf_tool_progress_end(&progress);
    if (rc == 0 && state->meta.applied_index < s->marker_index) { /* SQLite ignores a WAL from its first bad frame on */
        snprintf(why, why_size, "%s: damaged: it ends at index %" PRIu64 ", but index %" PRIu64 " was committed to it",
                 s->state_path, state->meta.applied_index, s->marker_index);
        rc = HF_E_CORRUPT;
    }
    return rc;
}

static int check_records(struct hf_fs *fs, const struct hf_offline_summary *s, const char *dir, const char *topics_dir,
                         bool is_quick, bool is_quiet, struct hf_segments_summary *out, char *why, size_t why_size)
{
    char *path = topics_dir ? hf_strdup(topics_dir) : hf_asprintf("%s/" HF_RECORDS_DIR_NAME, dir);
    int rc = hf_segments_check(s->state_path, fs, path, is_quick, is_quiet, out, why, why_size);

    if (rc == HF_E_CORRUPT && !topics_dir && out->n_bad != 0 && !hf_segment_files_exist(fs, path)) {
        snprintf(why, why_size, "%s has no segment files; if the node has the setting topics-dir, use --topics-dir",
                 path);
        rc = HF_E_NOENT;
    }
    hf_free(path);
    return rc;
}

static void print_content(const struct content *c, const struct hf_segments_summary *records, const char *problem)
{
    if (!c) {
        if (*problem)
            printf("  content      %s\n", problem);
        return;
    }
    printf("  applied      %s\n", c->applied);
    printf("  content      index %" PRIu64 ", %" PRIu64 " keys, feature level %u, %" PRIu64 " bytes\n",
           c->state.meta.applied_index, c->state.meta.keys, c->state.level, c->state.file_bytes);
    if (c->unapplied_writes > 0)
        printf("               and %" PRIu64 " writes in the journal, which the next start applies\n",
               c->unapplied_writes);
    if (c->other.sql_pages != 0)
        printf("  tables       %" PRIu64 " bytes\n", sql_bytes(c));
    if (c->other.named_databases != 0)
        printf("  databases    %" PRIu64 " named SQL databases\n", c->other.named_databases);
    if (c->other.scripts != 0)
        printf("  scripts      %u, including function libraries\n", c->other.scripts);
    if (c->other.users != 0)
        printf("  users        %u\n", c->other.users);
    if (c->other.tenants != 0)
        printf("  tenants      %u in the cluster; the keys, tables and scripts above are those of the root\n",
               c->other.tenants);
    if (c->state.broker_rows != 0)
        printf("  topics       %" PRIu64 " rows of topics, groups, producers and timers\n", c->state.broker_rows);
    if (records->n_segments != 0)
        printf("  records      %" PRIu64 " segments, %" PRIu64 " blocks, %" PRIu64 " bytes\n", records->n_segments,
               records->n_blocks, records->bytes);
    if (records->n_remote != 0)
        printf("  tier         %" PRIu64 " segments that need no file\n", records->n_remote);
}

/* Nodes propose these ops themselves, even in a cluster that no client has used. */
static void count_write(void *data, uint16_t op)
{
    uint64_t *n = data;

    *n += op != HF_OP_LEVEL && op != HF_OP_SUBSCRIBERS && op != HF_OP_NODE_PASSWORD && op != HF_OP_RESTORED &&
          op != HF_OP_RESTORED_GAP && op != HF_OP_OTHER_HISTORY && op != HF_OP_CONFIGURE;
}

int hf_tool_inspect(struct hf_tool *tool, int argc, char **argv)
{
    struct hf_offline_summary s = {0};
    struct content c = {0};
    struct hf_tool_world world;
    struct hf_segments_summary records = {0};
    const char *dir = NULL, *topics_dir = NULL;
    char why[HF_WHY_BYTES] = "", state_why[HF_WHY_BYTES] = "";
    bool has_state = false, is_quick = false, is_quiet = false;
    int rc, state_rc = 0;
    const struct hf_option options[] = {
        {"--dir", .text = &dir},
        {"--topics-dir", .text = &topics_dir},
        {"--quick", .flag = &is_quick},
        {"--quiet", .flag = &is_quiet},
        {0},
    };
    int code;

    if (!hf_options_parse(tool, options, argc, argv, print_inspect_help, NULL, 0, &code))
        return code;
    if (!dir) {
        fprintf(stderr, "usage: holdfast inspect --dir DIR\n");
        return HF_TOOL_USAGE;
    }
    if (!hf_ownership_check(dir, HF_OPENER_READER, why, sizeof why) ||
        (topics_dir && !hf_ownership_check(topics_dir, HF_OPENER_READER, why, sizeof why)))
        return hf_tool_fail(HF_TOOL_FAILED, "%s", why);
    if (!hf_tool_world_open(&world))
        return HF_TOOL_FAILED;
    rc = hf_offline_look(world.env, dir, &s, why, sizeof why);
    if (has_database(&s)) {
        state_rc = check_state(&s, is_quick, is_quiet, &c, state_why, sizeof state_why);
        has_state = state_rc == 0;
        /* The node stopped while it created its first database. */
        if (c.other.is_blank && s.generation == 1 && s.marker_index == 0) {
            state_rc = 0;
            state_why[0] = 0;
        }
    }
    if (has_state)
        hf_applied_format(world.env->fs, dir, &s, c.state.meta.applied_index, c.applied);
    if (has_state && c.state.level >= HF_LEVEL_TOPICS)
        state_rc = check_records(world.env->fs, &s, dir, topics_dir, is_quick, is_quiet, &records, state_why,
                                 sizeof state_why);
    if (rc == 0 && has_state && c.state.meta.applied_index < s.last_index) {
        rc = hf_offline_visit_ops(world.env->fs, dir, c.state.meta.applied_index, count_write, &c.unapplied_writes);
        snprintf(why, sizeof why, "%s/journal: %s", dir, hf_strerror(rc));
    }
    hf_tool_world_close(&world);
    if (rc == 0)
        why[0] = 0;
    if (tool->style == HF_TOOL_JSON) {
        print_summary_json(&s, why, has_state ? &c : NULL, &records, state_why);
    } else if (rc == 0 || s.node_id != 0) {
        printf("%s\n", dir);
        hf_tool_print_summary(&s, stdout);
        print_content(has_state ? &c : NULL, &records, state_why);
    }
    hf_store_info_free(&c.state);
    if (rc != 0)
        hf_tool_error("%s", why);
    if (state_rc != 0)
        hf_tool_error("%s%s", state_why,
                      state_rc != HF_E_CORRUPT
                          ? ""
                          : ". In a cluster, start the node and run holdfast check: the node fetches a "
                            "copy from another member. A single node needs holdfast restore");
    return rc == 0 && state_rc == 0 ? HF_TOOL_OK : HF_TOOL_FAILED;
}

/* ---- repair ----------------------------------------------------------------------------------------------- */

static void print_repair_help(void)
{
    printf(
        "usage: holdfast repair --dir DIR --from-peers [--join HOST:PORT,...] [--name NAME] [--save FILE] [--yes]\n\n"
        "For a node whose disk is damaged or wiped, or that a recovered cluster rejects. Deletes the journal\n"
        "and the state in DIR. At its next start, the node rejoins its cluster under the same name, first as a\n"
        "learner, and replaces its old id. It fetches all data from the other members, which must be able to\n"
        "continue without it. The node must be stopped.\n\n"
        "If the node has found that disks were reverted, it may have the last copy of acknowledged writes. The\n"
        "command then requires --save or --discard-applied.\n\n"
        "      --dir DIR               its data directory\n"
        "      --from-peers            acknowledge that its data will be deleted\n"
        "      --join HOST:PORT,...    peer addresses of members to join through (default: those recorded in\n"
        "                              DIR)\n"
        "      --name NAME             name of the node, if DIR no longer has it\n"
        "      --save FILE             first write its state to the backup FILE, and its journal to FILE.entries\n"
        "                              for holdfast log; the database is copied next to FILE meanwhile\n"
        "      --topics-dir DIR        for --save: the node's setting topics-dir (default: as at its last start)\n"
        "      --discard-applied       delete even the last copy of acknowledged writes, without saving it\n"
        "      --yes                   do not ask for confirmation\n\n"
        "When run as root, it assigns the files to the owner of DIR.\n\n"
        "Exit status: 0 success; 1 nothing was done, or it did not finish and must be run again; 2 invalid\n"
        "usage.\n");
}

struct repair {
    const char *dir, *name, *join, *save, *topics_dir;
    bool is_sure, discards_applied;
    struct hf_fs *fs;
    char why[HF_WHY_BYTES];
};

/* R912: scripts always pass --yes, so it cannot confirm this. A node whose writes are stopped gets its own log back,
 * unless it joins elsewhere. */
static int check_loss(struct repair *r, const struct hf_offline_summary *s)
{
    if (!(s->has_conflict || (s->is_write_stopped && *r->join)) || r->save || r->discards_applied)
        return 0;
    snprintf(r->why, sizeof r->why,
             "%s may have the last copy of acknowledged writes, because the members have applied different logs: disks "
             "were probably reverted. To continue with its log, run holdfast recover on this node. To give it up, add "
             "--save FILE, or else --discard-applied (docs/operate/snapshots.md). Nothing was changed",
             r->dir);
    return HF_E_INVALID;
}

static int prepare_repair(void *data, const struct hf_offline_summary *s)
{
    struct repair *r = data;
    char *topics_dir = NULL;
    int rc = check_loss(r, s);

    if (rc != 0 || !r->save)
        return rc;
    if (!has_database(s)) {
        snprintf(r->why, sizeof r->why, "%s has no state that could be saved. Nothing was changed", r->dir);
        return HF_E_NOENT;
    }
    hf_tool_catch_signals();
    rc = hf_tool_find_topics_dir(r->fs, r->dir, r->topics_dir, &topics_dir, r->why, sizeof r->why);
    if (rc == 0)
        rc = hf_salvage(r->fs, r->dir, s, topics_dir, r->save, r->why);
    if (rc == 0)
        printf("saved: the state is in the backup %s, and the journal in %s" HF_SALVAGE_ENTRIES "\n", r->save, r->save);
    else
        snprintf(r->why + strlen(r->why), sizeof r->why - strlen(r->why), ". Nothing was deleted");
    hf_free(topics_dir);
    return rc;
}

static int repair(struct repair *r)
{
    struct hf_offline_summary s = {0};
    struct hf_tool_world world;
    int rc;

    if (!hf_tool_world_open(&world))
        return HF_TOOL_FAILED;
    r->fs = world.env->fs;
    rc = hf_offline_look(world.env, r->dir, &s, r->why, sizeof r->why);
    fprintf(stderr, "%s contains:\n", r->dir);
    if (rc == 0 || s.node_id != 0)
        hf_tool_print_summary(&s, stderr);
    if (rc != 0)
        fprintf(stderr, "  %s\n", r->why);
    if (check_loss(r, &s) != 0) {
        hf_tool_world_close(&world);
        return hf_tool_fail(HF_TOOL_FAILED, "%s", r->why);
    }
    fprintf(stderr,
            "\nIts journal and its state will be deleted and fetched again from the other members, which must have\n"
            "a leader without it (holdfast status).%s\n",
            r->save ? "" : "\nIf they may lack its writes, add --save FILE to this command.");
    if (rc == HF_E_LOCKED || (!r->is_sure && !hf_tool_confirm("Type yes to confirm:", "yes"))) {
        hf_tool_world_close(&world);
        return HF_TOOL_FAILED;
    }
    rc = hf_offline_rejoin_after(world.env, r->dir, r->name, r->join, world.seed, prepare_repair, r, r->why,
                                 sizeof r->why);
    hf_tool_world_close(&world);
    hf_tool_keep_owner(r->dir);
    if (rc != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "%s", r->why);
    printf("repaired: start the node as before; it rejoins as a learner, fetches the state from its peers and resumes\n"
           "its previous role, unless a learner has recovered its cluster. holdfast status shows its progress.\n");
    return HF_TOOL_OK;
}

static bool is_within(const char *path, const char *dir)
{
    char *copy = hf_strdup(path), parent[PATH_MAX], real[PATH_MAX];
    bool is_inside = realpath(dirname(copy), parent) && realpath(dir, real) &&
                     strncmp(parent, real, strlen(real)) == 0 && strchr("/", parent[strlen(real)]) != NULL;

    hf_free(copy);
    return is_inside;
}

/* Returns the exit code. */
static int check_save(const struct repair *r)
{
    char *entries = hf_asprintf("%s" HF_SALVAGE_ENTRIES, r->save);
    struct stat st;
    bool exists = lstat(r->save, &st) == 0 || lstat(entries, &st) == 0;

    hf_free(entries);
    if (r->discards_applied || !*r->save)
        return hf_tool_fail(HF_TOOL_USAGE, "specify either --save FILE or --discard-applied");
    if (exists)
        return hf_tool_fail(HF_TOOL_FAILED, "%s or its file of entries exists: choose a new name for --save", r->save);
    if (is_within(r->save, r->dir))
        return hf_tool_fail(HF_TOOL_USAGE, "--save needs a file outside %s, where the repair deletes files", r->dir);
    hf_commands_init();
    if (!hf_script_reserve())
        return hf_tool_fail(HF_TOOL_FAILED, "cannot reserve the addresses that scripts need; check ulimit -v");
    return HF_TOOL_OK;
}

int hf_tool_repair(struct hf_tool *tool, int argc, char **argv)
{
    struct repair r = {.name = "", .join = ""};
    bool is_from_peers = false;
    const struct hf_option options[] = {
        {"--dir", .text = &r.dir},
        {"--name", .text = &r.name},
        {"--join", .text = &r.join},
        {"--from-peers", .flag = &is_from_peers},
        {"--save", .text = &r.save},
        {"--topics-dir", .text = &r.topics_dir},
        {"--discard-applied", .flag = &r.discards_applied},
        {"--yes", .flag = &r.is_sure},
        {0},
    };
    int code;

    (void)tool;
    if (!hf_options_parse(NULL, options, argc, argv, print_repair_help, NULL, 0, &code))
        return code;
    if (!r.dir || !is_from_peers) {
        fprintf(stderr, "usage: holdfast repair --dir DIR --from-peers (see --help)\n");
        return HF_TOOL_USAGE;
    }
    if (!hf_ownership_check(r.dir, HF_OPENER_WRITER, r.why, sizeof r.why))
        return hf_tool_fail(HF_TOOL_FAILED, "%s", r.why);
    code = r.save ? check_save(&r) : HF_TOOL_OK;
    return code == HF_TOOL_OK ? repair(&r) : code;
}
