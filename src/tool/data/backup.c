/* backup.c: `holdfast backup`, which chooses a node and writes a copy of its state (backup_fetch.h) to a file
 * (backup_file.h), and `holdfast backup verify`. */
#include "data/backup_save.h"
#include "data/backup_set.h"
#include "data/segments.h"

#include "base/mem.h"
#include "base/util.h"
#include "data/backup_tenant.h"
#include "store/store.h"
#include "tool/json.h"
#include "tool/options.h"
#include "tool/tenants.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define LEVEL_DEFAULT  3
#define LEVEL_MAX      19
#define CANDIDATES_MAX 33u

static void print_help(void)
{
    printf("usage: holdfast backup --out FILE [options]\n"
           "       holdfast backup verify FILE [--key-file FILE] [--partial] [--tmp DIR] [--quiet] [--json]\n\n"
           "Writes the state of the cluster at one log index to FILE while the nodes keep serving. The backup\n"
           "contains every previously acknowledged write and no deleted data. The data is verified first; if a\n"
           "member's is damaged, the next member is used. FILE is a zstd-compressed SQLite database:\n"
           "zstd -dc FILE > state.db; sqlite3 state.db\n\n"
           "With several shards, FILE is a new directory with such a file for each shard, all of the same instant,\n"
           "and a manifest. Writes pause briefly, and --force, --node and --stale are not available.\n\n"
           "      --out FILE              the output file; it is named FILE.part until it is complete\n"
           "      --force                 replace FILE if it exists\n"
           "      --key-file FILE         encrypt the backup with the first key in this file, or decrypt it for\n"
           "                              verify. Create one with: openssl rand -hex 32. Temporary files are then\n"
           "                              written to $TMPDIR or /var/tmp, unless --tmp is given\n"
           "      --node HOST:PORT        back up this node; default: a follower, or the leader if none is\n"
           "                              available\n"
           "      --partial               omit the shards that are unreachable, and mark the backup as partial if\n"
           "                              there are any. With verify: accept such a backup, or one that only names\n"
           "                              the records in the tier\n"
           "      --records WHICH         records of topics to include: all (default); local, which only names those\n"
           "                              in the tier; or none, so that restored partitions have only their newest\n"
           "                              records\n"
           "      --stale                 do not require a leader: back up the most up-to-date node, or that of\n"
           "                              --node. Writes that it has not received are missing\n"
           "      --tmp DIR               where this tool verifies a copy and removes the deleted data, if the\n"
           "                              node's disk is too full for that; default: next to FILE\n"
           "      --raw                   save such a copy as it is, which needs no extra space but keeps deleted\n"
           "                              data\n"
           "      --level N               compression level, 1 to 19 (3)\n"
           "      --quiet                 do not show progress\n"
           "%s\n"
           "verify checks all checksums in FILE, temporarily unpacks the database next to it (or into DIR), runs\n"
           "SQLite's integrity check and compares the digest of all rows and the hashes of all records.\n\n"
           "Exit status: 0 success; 1 failure, or FILE is damaged; 2 invalid usage; 3 no server reached.\n",
           hf_tool_options_help);
}

/* ---- whom to ask ---------------------------------------------------------------------------------------- */

struct candidate {
    char address[280];
    bool is_leader;
};

static void add_candidate(struct candidate *list, uint32_t *n, const char *address, bool is_leader)
{
    for (uint32_t i = 0; i < *n; i++)
        if (strcmp(list[i].address, address) == 0)
            return;
    if (*address && *n < CANDIDATES_MAX) {
        snprintf(list[*n].address, sizeof list[*n].address, "%s", address);
        list[(*n)++].is_leader = is_leader;
    }
}

/* Followers first: voters, then learners; the leader last. */
static uint32_t find_candidates(struct hf_tool *tool, struct candidate *list, int *code)
{
    redisReply *members = hf_tool_list_members(tool, code);
    uint32_t n = 0;

    if (*code == HF_TOOL_NO_ANSWER)
        *code = HF_TOOL_FAILED;
    if (!members)
        return 0;
    for (int pass = 0; pass < 3; pass++) {
        for (size_t i = 0; i < members->elements; i++) {
            const redisReply *m = members->element[i];
            bool is_leader = hf_tool_uint(m, "leader") != 0;
            bool is_voter = strcmp(hf_tool_text(m, "role"), "voter") == 0;
            int turn = is_leader ? 2 : is_voter ? 0 : 1;

            if (turn == pass && hf_tool_uint(m, "connected"))
                add_candidate(list, &n, hf_tool_uint(m, "self") ? tool->link_server : hf_tool_text(m, "client-address"),
                              is_leader);
        }
    }
    freeReplyObject(members);
    add_candidate(list, &n, tool->link_server,
                  false); /* not a member yet, or none any more: it has a state all the same */
    return n;
}

/* ---- a backup --------------------------------------------------------------------------------------------- */

/* Adds the last members. */
static void print_json(json_t *json, const struct hf_backup_info *info)
{
    HF_JSON_ADD(json, JSON_IF(*info->key_id, "key_id", info->key_id));
    if (info->records != HF_BACKUP_UNSPECIFIED)
        HF_JSON_ADD(json, JSON("records", hf_backup_records_name(info->records)),
                    JSON("record_bytes", info->record_bytes), JSON("remote_segments", info->n_remote));
    hf_json_print(json);
}

static void put_records(struct hf_buf *out, const char *label, const struct hf_backup_info *info)
{
    char bytes[32];

    if (info->records == HF_BACKUP_UNSPECIFIED)
        return;
    hf_tool_format_bytes(bytes, sizeof bytes, info->record_bytes);
    hf_buf_printf(out, "%s%s", label, info->records == HF_BACKUP_NO_RECORDS ? "omitted" : bytes);
    if (info->n_remote != 0)
        hf_buf_printf(out, " without %" PRIu64 " segments that are only in the tier", info->n_remote);
}

static void print_result(const struct hf_tool *tool, const char *node, const char *path,
                         const struct hf_backup_info *info, uint64_t file_bytes)
{
    struct hf_buf out = {0};
    char database[32], file[32];

    if (tool->style == HF_TOOL_JSON) {
        print_json(HF_JSON_OBJECT(JSON("file", path), JSON("node", node), JSON("index", info->index),
                                  JSON("term", info->term), JSON("digest", info->digest), JSON("bytes", info->bytes),
                                  JSON("file_bytes", file_bytes)),
                   info);
        return;
    }
    hf_tool_format_bytes(database, sizeof database, info->bytes);
    hf_tool_format_bytes(file, sizeof file, file_bytes);
    hf_buf_printf(&out, "%s: the state at index %" PRIu64 " from %s, %s (database %s", path, info->index, node, file,
                  database);
    put_records(&out, ", records ", info);
    hf_buf_printf(&out, ")%s%s\n", *info->key_id ? ", encrypted with key " : "", info->key_id);
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

struct plan {
    const char *node; /* NULL = whoever can */
    bool is_stale;
    enum hf_backup_records records;
    struct hf_backup_target save;
};

/* Without a leader to ask, the node that is furthest has the most of what was acknowledged. */
static void put_furthest_first(const struct hf_tool *tool, struct candidate *list, uint32_t n)
{
    uint64_t furthest = 0;

    for (uint32_t i = 0; i < n; i++) {
        uint64_t index = hf_backup_applied_index(tool, list[i].address);
        struct candidate first = list[i];

        if (index <= furthest)
            continue;
        furthest = index;
        memmove(list + 1, list, i * sizeof *list);
        list[0] = first;
    }
}

/* With HF_BACKUP_SOURCE_FAILED another member is tried. */
static enum hf_backup_outcome take_from(struct hf_tool *tool, const struct plan *plan, const struct candidate *from)
{
    struct hf_backup_source source = {
        .tool = tool, .node = from->address, .is_stale = plan->is_stale, .records = plan->records};
    struct hf_backup_info info = {0};
    enum hf_backup_outcome outcome = HF_BACKUP_SOURCE_FAILED;
    char why[1024] = "";
    uint64_t file_bytes = 0;

    if (!plan->node && !plan->is_stale && !plan->save.is_quiet && !plan->save.is_database && from->is_leader)
        hf_tool_error("no follower is available: taking the backup from the leader %s", source.node);
    if (hf_backup_start(&source, &info, why, sizeof why)) {
        if (plan->is_stale)
            hf_tool_error("--stale: this is the state of %s at index %" PRIu64
                          "; any acknowledged writes after that index are missing",
                          source.node, info.index);
        hf_tool_catch_signals();
        outcome = hf_backup_save(&source, &plan->save, &info, &file_bytes, why, sizeof why);
        hf_backup_end(&source);
    }
    snprintf(info.key_id, sizeof info.key_id, "%s", hf_backup_key_id() ? hf_backup_key_id() : "");
    if (outcome != HF_BACKUP_SAVED)
        hf_tool_error("%s", why);
    else if (!plan->save.is_database)
        print_result(tool, source.node, plan->save.path, &info, file_bytes);
    return outcome;
}

static int run_backup(struct hf_tool *tool, const struct plan *plan)
{
    struct candidate list[CANDIDATES_MAX];
    enum hf_backup_outcome outcome = HF_BACKUP_SOURCE_FAILED;
    uint32_t n = 0;
    int code;

    if (!hf_tool_may_write(plan->save.path, plan->save.replace))
        return HF_TOOL_FAILED;
    if (plan->node) {
        add_candidate(list, &n, plan->node, false);
    } else {
        n = find_candidates(tool, list, &code);
        if (n == 0)
            return code;
        if (!plan->save.is_database && !plan->is_stale && hf_backup_is_sharded(tool))
            return hf_backup_shards(tool, &plan->save, plan->records, true);
        hf_tool_disconnect(tool);
        if (plan->is_stale)
            put_furthest_first(tool, list, n);
    }
    for (uint32_t i = 0; i < n && outcome == HF_BACKUP_SOURCE_FAILED && !hf_tool_is_stopped(); i++) {
        if (i > 0) { /* nothing needs cleaning up while a node prepares its copy */
            signal(SIGINT, SIG_DFL);
            signal(SIGTERM, SIG_DFL);
            signal(SIGHUP, SIG_DFL);
        }
        outcome = take_from(tool, plan, &list[i]);
    }
    return outcome == HF_BACKUP_SAVED ? HF_TOOL_OK : HF_TOOL_FAILED;
}

static int fetch_tenant(struct hf_tool *tool, const struct hf_backup_target *target)
{
    const char *name = tool->tenant;
    struct hf_backup_info info;
    uint64_t file_bytes;
    int code;

    hf_tool_use_tenant(tool, NULL, 0);
    code = hf_backup_tenant(tool, name, target, &info, &file_bytes);
    hf_tool_use_tenant(tool, name, 0);
    return code;
}

int hf_backup_fetch_database(struct hf_tool *tool, const char *node, bool is_stale, const char *path, bool is_quiet)
{
    struct plan plan = {.node = node,
                        .is_stale = is_stale,
                        .records = HF_BACKUP_NO_RECORDS,
                        .save = {.path = path, .replace = true, .is_quiet = is_quiet, .is_database = true}};

    if (node)
        hf_tool_change_server(tool, node);
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    return tool->tenant ? fetch_tenant(tool, &plan.save) : run_backup(tool, &plan);
}

/* ---- verify ------------------------------------------------------------------------------------------------ */

static bool show_rows(void *data, uint64_t done, uint64_t total)
{
    struct hf_tool_progress *p = data;

    p->total = total;
    hf_tool_progress_step(p, done);
    return !hf_tool_is_stopped();
}

int hf_backup_check(const char *path, const char *database, const struct hf_backup_info *info, bool is_quiet, char *why,
                    size_t why_size)
{
    struct hf_store_info found = {0};
    struct hf_tool_progress progress;
    char digest[33], history[33], reason[512] = "";
    int rc;

    hf_tool_progress_begin(&progress, "checking", 0, false, is_quiet);
    rc = hf_store_verify(database, NULL, &found, show_rows, &progress, reason, sizeof reason);
    hf_tool_progress_end(&progress);
    if (rc != 0) {
        if (hf_tool_is_stopped())
            snprintf(why, why_size, "stopped before all of %s was checked", path);
        else if (rc == HF_E_CORRUPT)
            snprintf(why, why_size, "the database in %s is damaged: %s", path, reason);
        else
            snprintf(why, why_size, "the database in %s cannot be checked: %s", path, reason);
        return rc;
    }
    hf_format_hex(digest, found.meta.digest, sizeof found.meta.digest);
    hf_format_hex(history, found.meta.history, sizeof found.meta.history);
    if (found.meta.applied_index != info->index || found.meta.applied_term != info->term ||
        strcmp(digest, info->digest) != 0 || (*info->history && strcmp(history, info->history) != 0)) {
        snprintf(why, why_size,
                 "the database in %s does not match its description: index %" PRIu64
                 ", digest %s instead of index %" PRIu64 ", digest %s",
                 path, found.meta.applied_index, digest, info->index, info->digest);
        rc = HF_E_CORRUPT;
    }
    hf_store_info_free(&found);
    return rc;
}

static int run_verify(struct hf_tool *tool, const char *path, const char *tmp, bool is_quiet, bool may_be_partial)
{
    const char *slash = strrchr(path, '/');
    struct hf_backup_info info;
    struct hf_buf out = {0};
    char database[4096], why[1024] = "", bytes[32];
    size_t n;
    int rc;

    if (tmp)
        snprintf(database, sizeof database, "%s/%s.%ld.verify", tmp, slash ? slash + 1 : path, (long)getpid());
    else
        snprintf(database, sizeof database, "%s.%ld.verify", path, (long)getpid());
    hf_tool_catch_signals();
    rc = hf_segments_unpack(path, database, NULL, NULL, &info, is_quiet, why, sizeof why);
    if (rc == 0) {
        rc = hf_backup_check(path, database, &info, is_quiet, why, sizeof why);
        hf_tool_remove_database(database);
    }
    if (rc == 0 && info.n_remote != 0 && !may_be_partial) {
        snprintf(why, sizeof why, HF_BACKUP_LACKS_TIER, path, info.n_remote);
        rc = HF_E_NOENT;
    }
    if (rc != 0) {
        n = strlen(why);
        if (!tmp && strstr(why, database)) /* it is not the backup that is wrong */
            snprintf(why + n, sizeof why - n, "; --tmp DIR unpacks it elsewhere");
        hf_tool_error("%s", why);
        if (tool->style == HF_TOOL_JSON)
            hf_json_print(HF_JSON_OBJECT(JSON("file", path), JSON_FLAG("sound", false), JSON("error", why)));
        return HF_TOOL_FAILED;
    }
    if (tool->style == HF_TOOL_JSON) {
        print_json(HF_JSON_OBJECT(JSON("file", path), JSON_FLAG("sound", true), JSON("index", info.index),
                                  JSON("term", info.term), JSON("level", info.level), JSON("bytes", info.bytes),
                                  JSON("digest", info.digest), JSON("cluster_id", info.cluster_id),
                                  JSON("node_id", info.node_id), JSON("created_at", info.created_at),
                                  JSON("holdfast_version", info.version)),
                   &info);
        return HF_TOOL_OK;
    }
    hf_tool_format_bytes(bytes, sizeof bytes, info.bytes);
    hf_buf_printf(&out,
                  "%s is %s.\n  made        %s by holdfast %s, from node %" PRIu64 " of cluster %s\n"
                  "  state       index %" PRIu64 ", term %" PRIu64 ", feature level %" PRIu64 "\n"
                  "  digest      %s\n  database    %s",
                  path, info.n_remote != 0 ? "a sound partial backup" : "sound", info.created_at, info.version,
                  info.node_id, info.cluster_id, info.index, info.term, info.level, info.digest, bytes);
    put_records(&out, "\n  records     ", &info);
    hf_buf_printf(&out, "%s%s\n", *info.key_id ? "\n  encrypted   with key " : "", info.key_id);
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
    return HF_TOOL_OK;
}

/* ---- the command line -------------------------------------------------------------------------------------- */

int hf_tool_backup(struct hf_tool *tool, int argc, char **argv)
{
    struct plan plan = {0};
    const char *words[2] = {0}, *records = "all", *key_file = NULL;
    uint64_t level = LEVEL_DEFAULT;
    const struct hf_option options[] = {
        {"--out", .text = &plan.save.path},
        {"--key-file", .text = &key_file},
        {"--node", .text = &plan.node},
        {"--records", .text = &records},
        {"--tmp", .text = &plan.save.tmp},
        {"--level", .number = &level, .low = 1, .high = LEVEL_MAX},
        {"--force", .flag = &plan.save.replace},
        {"--partial", .flag = &plan.save.may_be_partial},
        {"--raw", .flag = &plan.save.is_raw_allowed},
        {"--stale", .flag = &plan.is_stale},
        {"--quiet", .flag = &plan.save.is_quiet},
        {0},
    };
    int code;

    if (!hf_options_parse(tool, options, argc, argv, print_help, words, 2, &code))
        return code;
    if (!hf_backup_use_key_file(key_file))
        return HF_TOOL_FAILED;
    plan.save.tmp = hf_backup_tmp(plan.save.tmp);
    if (words[1] && strcmp(words[0], "verify") == 0 && !plan.save.path && !plan.node)
        return hf_backup_set_is_one(words[1])
                   ? hf_backup_set_verify(tool, words[1], &plan.save)
                   : run_verify(tool, words[1], plan.save.tmp, plan.save.is_quiet, plan.save.may_be_partial);
    if (words[1] && strcmp(words[0], "verify") != 0)
        return HF_OPTIONS_FAIL_SUBCOMMAND("backup", words[0], (const char *[]){"verify"});
    if (words[0] || !plan.save.path) {
        fprintf(stderr, "usage: holdfast backup --out FILE | holdfast backup verify FILE (see --help)\n");
        return HF_TOOL_USAGE;
    }
    plan.records = hf_backup_records_parse(hf_slice_str(records));
    if (plan.records == HF_BACKUP_UNSPECIFIED)
        return hf_tool_fail(HF_TOOL_USAGE, "--records takes local, all or none");
    if (plan.node)
        hf_tool_change_server(tool, plan.node);
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    plan.save.level = (int)level;
    return run_backup(tool, &plan);
}
