/* state_file.c: see state_file.h. */
#include "data/state_file.h"

#include "base/mem.h"
#include "command/command.h"
#include "command/stored_map.h"
#include "data/backup_set.h"
#include "data/sharded.h"
#include "export/tenant.h"
#include "store/pages.h"
#include "tool/stop.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const uint8_t zstd_begins[4] = {0x28, 0xB5, 0x2F, 0xFD};

/* The first bytes of a file, zeros behind its end. */
static bool read_beginning(const char *path, uint8_t out[4])
{
    char reason[128];
    struct stat st;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

    memset(out, 0, 4);
    if (fd < 0 || fstat(fd, &st) != 0) {
        hf_tool_error("cannot open %s: %s", path, strerror_r(errno, reason, sizeof reason));
    } else if (!S_ISREG(st.st_mode)) {
        hf_tool_error("%s is not a regular file: save its contents to a file first", path);
    } else if (read(fd, out, 4) < 0) {
        hf_tool_error("cannot read %s: %s", path, strerror_r(errno, reason, sizeof reason));
    } else {
        close(fd);
        return true;
    }
    if (fd >= 0)
        close(fd);
    return false;
}

/* is_alone: the user may not know that the file is one of several shards. */
static struct hf_show *open_root(const struct hf_state_input *in, const char *path, bool is_alone)
{
    struct hf_show *show = NULL;
    char why[1024] = "";
    int rc;

    if ((in->needs_store ? hf_show_open_store : hf_show_open)(path, HF_LEVEL_MAX, &show, why, sizeof why) != 0)
        return hf_tool_fail(NULL, "%s", why);
    if (in->needs_store && is_alone && hf_stored_is_sharded(hf_show_store(show)))
        hf_tool_error("this is the state of shard %" PRIu32 " only; its cluster has several shards",
                      hf_stored_shard(hf_show_store(show)));
    rc = in->needs_tables ? hf_show_attach_tables(show, in->sql_database, why, sizeof why) : 0;
    if (rc != 0 && in->sql_database) {
        hf_show_close(show);
        return rc == HF_E_NOENT ? hf_tool_fail(NULL, "%s has no SQL database '%s'", in->from.archive, in->sql_database)
                                : hf_tool_fail(NULL, "%s", why);
    }
    if (rc != 0)
        hf_tool_error("only the keys can be queried, because the SQL tables cannot be read: %s", why);
    return show;
}

static bool extract_tenant(struct hf_show *whole, const char *name, const char *path)
{
    struct hf_extract_spec part = {.fill = hf_export_past_tenant};
    struct hf_store *store = hf_show_store(whole);
    struct hf_slots slots;
    char why[HF_WHY_BYTES];

    hf_sharded_slots(store, &slots);
    if (!hf_slots_have(&slots, hf_hash_slot(hf_slice_str(name))))
        return hf_tool_fail(false, "the tenant '%s' is not in shard %" PRIu32, name, hf_stored_shard(store));
    snprintf(part.name, sizeof part.name, "%s", name);
    if (hf_store_extract(store, path, &part, hf_tool_stop_flag(), why, sizeof why) != 0 ||
        hf_show_check_unchanged(whole, why, sizeof why) != 0)
        return hf_tool_fail(false, "%s", hf_tool_is_stopped() ? "stopped" : why);
    hf_tool_remove_auxiliary_files(path);
    return true;
}

/* R677: queries can read the physical tables, so they get a file that has only this tenant. */
static struct hf_show *open_tenant(const struct hf_state_input *in, struct hf_show *whole)
{
    char *dir = hf_asprintf("%s/holdfast-tenant-XXXXXX", hf_tool_tmp_dir(in->replay.tmp)), reason[128];
    struct hf_show *show = NULL;

    hf_tool_catch_signals();
    if (mkdtemp(dir)) {
        char *path = hf_asprintf("%s/state.db", dir);

        if (extract_tenant(whole, in->tenant, path))
            show = open_root(in, path, false);
        hf_tool_remove_database(path); /* SQLite has it open */
        (void)rmdir(dir);
        hf_free(path);
    } else {
        hf_tool_error("cannot create %s: %s", dir, strerror_r(errno, reason, sizeof reason));
    }
    hf_free(dir);
    return show;
}

static void warn_if_unclosed(const struct hf_state_input *in, const char *path, const struct hf_show *show)
{
    if (show && hf_show_is_unclosed(show) && (!in->from.is_quiet || in->needs_store))
        hf_tool_error("%s was not closed cleanly: it has the state at index %" PRIu64
                      ", and its node may have applied later entries",
                      path, hf_show_info(show)->meta.applied_index);
}

static struct hf_show *open_database(const struct hf_state_input *in, const char *path, bool is_alone)
{
    struct hf_show *whole, *show;

    if (!in->tenant)
        return open_root(in, path, is_alone);
    whole = open_root(&(struct hf_state_input){.needs_store = true}, path, false);
    if (!whole)
        return NULL;
    if (path == in->from.archive)
        warn_if_unclosed(in, path, whole);
    show = hf_export_is_of_tenant(hf_show_store(whole)) ? open_root(in, path, false) : open_tenant(in, whole);
    hf_show_close(whole);
    return show;
}

static char *temporary_path(const char *beside, const char *tmp)
{
    const char *slash = strrchr(beside, '/');

    return tmp ? hf_asprintf("%s/%s.%ld.state", tmp, slash ? slash + 1 : beside, (long)getpid())
               : hf_asprintf("%s.%ld.state", beside, (long)getpid());
}

static struct hf_show *open_backup(const struct hf_state_input *in)
{
    const char *path = in->from.archive, *tmp = hf_backup_tmp(in->replay.tmp);
    struct hf_backup_info info;
    struct hf_show *show = NULL;
    char why[1024] = "", *database;
    bool is_unpacked;

    if (hf_backup_look(path, &info, why, sizeof why) != 0)
        return hf_tool_fail(NULL, "%s", why);
    if (info.level > HF_LEVEL_MAX)
        return hf_tool_fail(NULL, "%s requires feature level %" PRIu64 ": use holdfast %s", path, info.level,
                            info.version);
    database = temporary_path(path, tmp);
    hf_tool_catch_signals();
    is_unpacked = hf_backup_unpack(path, database, NULL, &info, in->from.is_quiet, why, sizeof why) == 0;
    if (is_unpacked) {
        show = open_database(in, database, true);
        hf_tool_remove_database(database); /* SQLite has it open */
    } else {
        /* When it is not the backup that is wrong, another place may do. */
        hf_tool_error("%s%s", why, !tmp && strstr(why, database) ? "; --tmp DIR unpacks it elsewhere" : "");
    }
    hf_free(database);
    return show;
}

static struct hf_show *open_file(const struct hf_state_input *in)
{
    const char *path = in->from.archive;
    struct hf_show *show;
    uint8_t first[4];

    if (!read_beginning(path, first))
        return NULL;
    if (hf_backup_is_one(path))
        return open_backup(in);
    if (memcmp(first, zstd_begins, sizeof first) == 0)
        return hf_tool_fail(NULL, "%s is compressed, but was not written by `holdfast backup`: unpack it with zstd -d",
                            path);
    show = open_database(in, path, true);
    warn_if_unclosed(in, path, show);
    return show;
}

/* ---- inputs with several shards -------------------------------------------------------------------------- */

/* Has either `visit`, or else `out` for the only state. */
struct opening {
    const struct hf_state_input *in;
    bool needs_instant;
    bool (*visit)(void *data, const struct hf_state_part *part);
    void *data;
    struct hf_show **out;
};

/* Takes over part->show, which is NULL after an error. */
static bool deliver(const struct opening *o, const struct hf_state_part *part)
{
    bool is_ok = part->show != NULL && (!o->visit || o->visit(o->data, part));

    if (o->visit)
        hf_show_close(part->show);
    else
        *o->out = part->show;
    return is_ok;
}

/* Until its cleanup, a shard may still have the tables of a `default` that is another's. */
static struct hf_show *open_shard(const struct hf_state_input *in, const char *database, const struct hf_slots *slots)
{
    struct hf_state_input own = *in;

    own.needs_tables = in->needs_tables && (in->sql_database || in->tenant ||
                                            hf_slots_have(slots, hf_hash_slot(hf_slice_str(HF_PAGES_DEFAULT))));
    return open_database(&own, database, false);
}

/* `needed` is NULL for all slots of the part. */
static bool replay_part(const struct opening *o, const struct hf_cut *cut, uint32_t i, const struct hf_slots *needed)
{
    struct hf_state_part part = {NULL, cut->parts[i].slots, cut->parts[i].moment.index, i == 0, i + 1 == cut->n_parts};
    struct hf_replay_options options = o->in->replay;
    struct hf_replay replay;
    char why[HF_WHY_BYTES];

    options.is_quiet = o->in->from.is_quiet;
    if (hf_replay(&cut->parts[i].moment, &options, &replay, why, sizeof why) != 0)
        return hf_tool_fail(false, "%s", why);
    if (!options.is_quiet)
        fprintf(stderr, "%s\n", replay.proof);
    if (cut->is_point) /* the state's own map decides */
        memset(&part.slots, 0xFF, sizeof part.slots);
    if (hf_sharded_trim(replay.database, needed ? needed : &cut->parts[i].slots, &part.slots, why, sizeof why) != 0)
        hf_tool_error("%s", why);
    else
        part.show = open_shard(o->in, replay.database, &part.slots);
    hf_replay_end(&replay, false); /* SQLite has the file open */
    return deliver(o, &part);
}

static int open_archive(const struct opening *o)
{
    const struct hf_moment_options *from = &o->in->from;
    const char *located = o->in->located;
    struct hf_slots wanted;
    struct hf_source source;
    struct hf_cut *cut = NULL;
    int code = hf_source_open(NULL, from, &source);

    memset(&wanted, o->visit ? 0xFF : 0, sizeof wanted);
    if (located)
        hf_slots_add(&wanted, hf_hash_slot(hf_slice_str(located)));
    if (code == HF_TOOL_OK && o->needs_instant && source.shard == HF_SHARD_NONE)
        code = hf_cut_at_instant(&source, from, &cut);
    else if (code == HF_TOOL_OK)
        code = hf_cut_for_slots(&source, from, o->visit || located ? &wanted : NULL, &cut);
    hf_tool_catch_signals();
    for (uint32_t i = 0; code == HF_TOOL_OK && i < cut->n_parts; i++)
        code = replay_part(o, cut, i, located ? &wanted : NULL) ? HF_TOOL_OK : HF_TOOL_FAILED;
    hf_free(cut);
    hf_source_close(&source);
    return code;
}

/* Without `o`, it only reads the map. */
static bool unpack_part(const struct hf_state_input *in, const struct opening *o, struct hf_backup_set *set,
                        uint32_t shard, struct hf_state_part *part)
{
    const char *tmp = hf_backup_tmp(in->replay.tmp);
    char *database = hf_asprintf("%s/shard.%ld.state", tmp ? tmp : set->dir, (long)getpid());
    struct hf_backup_info info;
    bool is_ok = hf_backup_set_unpack(set, shard, database, NULL, &info, in->from.is_quiet);

    if (is_ok && o) {
        hf_map_slots_of(set->map, shard, &part->slots);
        part->index = info.index;
        part->show = open_shard(in, database, &part->slots);
    }
    hf_tool_remove_database(database); /* SQLite has it open */
    hf_free(database);
    return is_ok && (!o || deliver(o, part));
}

static int open_backup_set(const struct opening *o)
{
    const struct hf_state_input *in = o->in;
    uint32_t first, last;
    struct hf_backup_set set;
    bool is_ok = true;

    if (!hf_moment_parse_shard(&in->from, &first))
        return HF_TOOL_USAGE;
    if (!hf_backup_set_open_for(in->from.archive, first, &set))
        return HF_TOOL_FAILED;
    if (first == HF_SHARD_NONE ? !o->visit && !in->located : first >= set.n_shards)
        return hf_tool_fail(HF_TOOL_USAGE,
                            "%s has the shards 0 to %" PRIu32
                            ": select one with --shard, or specify the file of one shard",
                            set.dir, set.n_shards - 1);
    hf_tool_catch_signals();
    if (first == HF_SHARD_NONE && !o->visit && (is_ok = unpack_part(in, NULL, &set, 0, NULL)))
        first = set.map->owners[hf_hash_slot(hf_slice_str(in->located))];
    last = first == HF_SHARD_NONE ? set.n_shards - 1 : first;
    first = first == HF_SHARD_NONE ? 0 : first;
    for (uint32_t shard = first; is_ok && shard <= last; shard++)
        is_ok = unpack_part(in, o, &set, shard,
                            &(struct hf_state_part){.is_first = shard == first, .is_last = shard == last});
    if (is_ok && in->located && set.map->owners[hf_hash_slot(hf_slice_str(in->located))] != first)
        is_ok =
            hf_tool_fail(false, "the SQL database '%s' is not in shard %" PRIu32 "; omit --shard", in->located, first);
    hf_free(set.map);
    return is_ok ? HF_TOOL_OK : HF_TOOL_FAILED;
}

/* ---- any input ------------------------------------------------------------------------------------------- */

void hf_tool_print_archive_help(void)
{
    printf("ARCHIVE is a directory or s3://BUCKET/PREFIX. Its options, of which --key-file also applies to a "
           "backup:\n%s%s%s\n",
           hf_moment_options_help, hf_source_options_help, HF_REPLAY_MEMORY_HELP);
}

int hf_tool_use_file(const struct hf_moment_options *from)
{
    struct stat st;
    bool exists = stat(from->archive, &st) == 0;

    if (exists && from->shard && !hf_backup_set_is_one(from->archive))
        return hf_tool_fail(HF_TOOL_USAGE, "--shard needs an archive, or the directory of a backup of several shards");
    if (exists && S_ISDIR(st.st_mode) && !hf_backup_set_is_one(from->archive))
        return hf_tool_fail(HF_TOOL_FAILED, "%s is a directory, but contains no archive: specify an archive or a file",
                            from->archive);
    if (exists && (hf_moment_is_given(from) || from->history))
        return hf_tool_fail(HF_TOOL_USAGE, "%s is not an archive, so no moment or history can be chosen in it",
                            from->archive);
    return hf_backup_use_key_file(from->key_file) ? HF_TOOL_OK : HF_TOOL_FAILED;
}

static int end_opening(int code, struct hf_show **out)
{
    signal(SIGINT, SIG_DFL);
    signal(SIGTERM, SIG_DFL);
    signal(SIGHUP, SIG_DFL);
    if (*out && (code != HF_TOOL_OK || hf_tool_is_stopped())) {
        hf_show_close(*out);
        *out = NULL;
        if (code == HF_TOOL_OK)
            hf_tool_error("stopped");
    }
    return code == HF_TOOL_OK && !*out ? HF_TOOL_FAILED : code;
}

static int open_input(const struct opening *o)
{
    const struct hf_state_input *in = o->in;
    struct hf_state_part part = {.is_first = true, .is_last = true};
    int code;

    if (in->replay.tmp && setenv("SQLITE_TMPDIR", in->replay.tmp, 1) != 0)
        return HF_TOOL_FAILED;
    if (hf_source_is_archive(in->from.archive))
        return open_archive(o);
    code = hf_tool_use_file(&in->from);
    if (code != HF_TOOL_OK)
        return code;
    if (hf_backup_set_is_one(in->from.archive))
        return open_backup_set(o);
    memset(&part.slots, 0xFF, sizeof part.slots);
    part.show = open_file(in);
    part.index = part.show ? hf_show_info(part.show)->meta.applied_index : 0;
    return deliver(o, &part) ? HF_TOOL_OK : HF_TOOL_FAILED;
}

int hf_tool_open_state(const struct hf_state_input *in, struct hf_show **out)
{
    *out = NULL;
    return end_opening(open_input(&(struct opening){.in = in, .out = out}), out);
}

int hf_tool_visit_states(const struct hf_state_input *in, bool needs_instant,
                         bool (*visit)(void *data, const struct hf_state_part *part), void *data)
{
    return open_input(&(struct opening){in, needs_instant, visit, data, NULL});
}

int hf_tool_open_cluster(struct hf_tool *tool, const struct hf_state_input *in, const char *node, bool is_stale,
                         const char *beside, struct hf_show **out)
{
    char *database = temporary_path(beside, in->replay.tmp);
    int code = hf_backup_fetch_database(tool, node, is_stale, database, in->from.is_quiet);

    *out = NULL;
    if (code == HF_TOOL_OK) {
        *out = open_database(in, database, true);
        hf_tool_remove_database(database); /* SQLite has it open */
    }
    hf_free(database);
    return end_opening(code, out);
}
