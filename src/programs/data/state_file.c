/* state_file.c: see state_file.h. */
#include "data/state_file.h"

#include "base/mem.h"
#include "command/command.h"
#include "command/stored_map.h"
#include "data/backup_set.h"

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

static struct hf_show *open_database(const struct hf_state_input *in, const char *path)
{
    struct hf_show *show = NULL;
    char why[1024] = "";
    int rc;

    if ((in->needs_store ? hf_show_open_store : hf_show_open)(path, HF_LEVEL_MAX, &show, why, sizeof why) != 0)
        return hf_tool_fail(NULL, "%s", why);
    if (in->needs_store && hf_stored_is_sharded(hf_show_store(show)))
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
        show = open_database(in, database);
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
    show = open_database(in, path);
    if (show && hf_show_is_unclosed(show) && (!in->from.is_quiet || in->needs_store))
        hf_tool_error("the node of %s did not stop cleanly: this is its state at index %" PRIu64
                      "; later changes are in its journal only",
                      path, hf_show_info(show)->meta.applied_index);
    return show;
}

static int open_archive(const struct hf_state_input *in, struct hf_show **out)
{
    struct hf_replay_options options = in->replay;
    struct hf_source source;
    struct hf_moment moment;
    struct hf_replay replay;
    char why[HF_WHY_BYTES];
    int code = hf_source_open(NULL, &in->from, &source);

    if (code == HF_TOOL_OK)
        code = hf_moment_resolve(&source, &in->from, &moment);
    options.is_quiet = in->from.is_quiet;
    hf_tool_catch_signals();
    if (code == HF_TOOL_OK && hf_replay(&moment, &options, &replay, why, sizeof why) != 0) {
        hf_tool_error("%s", why);
        code = HF_TOOL_FAILED;
    }
    if (code == HF_TOOL_OK) {
        if (!options.is_quiet)
            fprintf(stderr, "%s\n", replay.proof);
        *out = open_database(in, replay.database);
        hf_replay_end(&replay, false); /* SQLite has the file open */
    }
    hf_source_close(&source);
    return code;
}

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

    if (hf_backup_set_is_one(from->archive))
        return hf_tool_fail(HF_TOOL_FAILED, "%s is a backup of several shards: specify the file of one shard",
                            from->archive);
    if (exists && S_ISDIR(st.st_mode))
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
    if (*out && hf_tool_is_stopped()) {
        hf_show_close(*out);
        *out = NULL;
        hf_tool_error("stopped");
    }
    return code == HF_TOOL_OK && !*out ? HF_TOOL_FAILED : code;
}

int hf_tool_open_state(const struct hf_state_input *in, struct hf_show **out)
{
    int code;

    *out = NULL;
    if (in->replay.tmp && setenv("SQLITE_TMPDIR", in->replay.tmp, 1) != 0)
        return HF_TOOL_FAILED;
    if (hf_source_is_archive(in->from.archive))
        code = open_archive(in, out);
    else if ((code = hf_tool_use_file(&in->from)) == HF_TOOL_OK)
        *out = open_file(in);
    return end_opening(code, out);
}

int hf_tool_open_cluster(struct hf_tool *tool, const struct hf_state_input *in, const char *node, bool is_stale,
                         const char *beside, struct hf_show **out)
{
    char *database = temporary_path(beside, in->replay.tmp);
    int code = hf_backup_fetch_database(tool, node, is_stale, database, in->from.is_quiet);

    *out = NULL;
    if (code == HF_TOOL_OK) {
        *out = open_database(in, database);
        hf_tool_remove_database(database); /* SQLite has it open */
    }
    hf_free(database);
    return end_opening(code, out);
}
