/* state_file.c: see state_file.h. */
#include "data/state_file.h"

#include "base/mem.h"
#include "command/command.h"
#include "data/backup_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const uint8_t backup_begins[4] = {0x50, 0x2A, 0x4D, 0x18};
static const uint8_t zstd_begins[4] = {0x28, 0xB5, 0x2F, 0xFD};

/* The first bytes of a file, zeros behind its end. */
static bool read_beginning(const char *path, uint8_t out[4])
{
    char reason[128];
    struct stat st;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

    memset(out, 0, 4);
    if (fd < 0 || fstat(fd, &st) != 0) {
        fprintf(stderr, "holdfast: cannot open %s: %s\n", path, strerror_r(errno, reason, sizeof reason));
    } else if (S_ISDIR(st.st_mode)) {
        fprintf(stderr, "holdfast: %s is a directory: name a backup, or the state-N.db of a stopped node\n", path);
    } else if (!S_ISREG(st.st_mode)) {
        fprintf(stderr, "holdfast: %s is no file: save what it gives in one first\n", path);
    } else if (read(fd, out, 4) < 0) {
        fprintf(stderr, "holdfast: cannot read %s: %s\n", path, strerror_r(errno, reason, sizeof reason));
    } else {
        close(fd);
        return true;
    }
    if (fd >= 0)
        close(fd);
    return false;
}

static struct hf_show *open_database(const char *path)
{
    struct hf_show *show;
    char why[1024] = "";

    if (hf_show_open(path, HF_LEVEL_MAX, &show, why, sizeof why) != 0)
        fprintf(stderr, "holdfast: %s\n", why);
    return show;
}

static struct hf_show *open_backup(const char *path, const char *tmp, bool is_quiet)
{
    const char *slash = strrchr(path, '/');
    struct hf_backup_info info;
    struct hf_show *show = NULL;
    char why[1024] = "", *database;
    bool is_unpacked;

    if (hf_backup_look(path, &info, why, sizeof why) != 0) {
        fprintf(stderr, "holdfast: %s\n", why);
        return NULL;
    }
    if (info.level > HF_LEVEL_MAX) {
        fprintf(stderr, "holdfast: %s is of feature level %" PRIu64 ": use the program of holdfast %s\n", path,
                info.level, info.version);
        return NULL;
    }
    database = tmp ? hf_asprintf("%s/%s.%ld.state", tmp, slash ? slash + 1 : path, (long)getpid())
                   : hf_asprintf("%s.%ld.state", path, (long)getpid());
    hf_tool_catch_signals();
    is_unpacked = hf_backup_unpack(path, database, NULL, &info, is_quiet, why, sizeof why) == 0;
    if (is_unpacked) {
        show = open_database(database);
        hf_tool_remove_database(database); /* SQLite has it open */
    } else {
        /* When it is not the backup that is wrong, another place may do. */
        fprintf(stderr, "holdfast: %s%s\n", why,
                !tmp && strstr(why, database) ? "; --tmp DIR unpacks it elsewhere" : "");
    }
    signal(SIGINT, SIG_DFL);
    signal(SIGTERM, SIG_DFL);
    signal(SIGHUP, SIG_DFL);
    if (show && hf_tool_is_stopped()) {
        hf_show_close(show);
        show = NULL;
        fprintf(stderr, "holdfast: stopped\n");
    }
    hf_free(database);
    return show;
}

struct hf_show *hf_tool_open_state(const char *path, const char *tmp, bool is_quiet)
{
    struct hf_show *show;
    uint8_t first[4];

    if (tmp && setenv("SQLITE_TMPDIR", tmp, 1) != 0)
        return NULL;
    if (!read_beginning(path, first))
        return NULL;
    if (memcmp(first, backup_begins, sizeof first) == 0)
        return open_backup(path, tmp, is_quiet);
    if (memcmp(first, zstd_begins, sizeof first) == 0) {
        fprintf(stderr, "holdfast: %s is compressed, but no backup of `holdfast backup`: unpack it with zstd -d\n",
                path);
        return NULL;
    }
    show = open_database(path);
    if (show && hf_show_is_unclosed(show) && !is_quiet)
        fprintf(stderr,
                "holdfast: the node of %s did not stop cleanly: this is its state at index %" PRIu64
                "; later changes are in its journal only\n",
                path, hf_show_info(show)->meta.applied_index);
    return show;
}
