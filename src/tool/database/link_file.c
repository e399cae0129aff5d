/* link_file.c: writes links. See link_file.h. */
#include "database/link_file.h"

#include "base/mem.h"
#include "database/access.h"
#include "extension/link.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* As SQLite creates a database. Applications such as Trac and MediaWiki refuse a file that they cannot write. */
#define LINK_MODE 0644

/* Without the extension, SQLite would recover a database from such a file. */
static bool has_leftover(const char *path, const char *suffix)
{
    char *other = hf_asprintf("%s%s", path, suffix);
    struct stat st;
    bool exists = stat(other, &st) == 0 && st.st_size > 0;

    if (exists)
        hf_tool_error("%s is a part of a local database: move it together with that database", other);
    hf_free(other);
    return exists;
}

/* A framework's reset can leave an empty file. */
static bool may_replace(const char *path, const struct stat *st)
{
    char name[HF_LINK_NAME_SIZE];

    if (!S_ISREG(st->st_mode))
        return hf_tool_fail(false, "%s is not a regular file", path);
    return st->st_size == 0 || hf_link_read(path, name) ||
           hf_tool_fail(false, "%s exists and is not a link: import it if you need its data, and move it away", path);
}

static int check_database(struct hf_tool *tool, const char *name)
{
    char why[HF_WIRE_WHY_BYTES];
    enum hf_wire_result result;
    int code = HF_TOOL_OK;

    access_export(tool);
    if (tool->is_default)
        access_add_members(tool);
    result = access_check(name, why);
    if (result != HF_WIRE_OK)
        hf_tool_fail_once(&code, result == HF_WIRE_UNAVAILABLE ? HF_TOOL_NO_SERVER : HF_TOOL_FAILED,
                          "cannot open the database %s: %s (--no-check writes the link anyway)", name, why);
    return code;
}

/* The application must still be able to write a link that root has restored. Other users cannot give a file away. */
static bool set_access(int fd, const struct stat *former)
{
    if (former && fchown(fd, former->st_uid, former->st_gid) != 0 && fchown(fd, (uid_t)-1, former->st_gid) != 0)
        former = NULL;
    return fchmod(fd, LINK_MODE | (former ? former->st_mode & DEFFILEMODE : 0)) == 0;
}

static void keep_link(void *name, const struct hf_link *link)
{
    if (strcmp(link->name, name) == 0)
        hf_link_add_marker(link->target);
}

/* An earlier link to the database that has no marker would look like a copy of the new one. */
static void keep_links_beside(const char *path, const char *name)
{
    char *directory = hf_asprintf("%.*s.", (int)(basename(path) - path), path), wanted[HF_LINK_NAME_SIZE];

    snprintf(wanted, sizeof wanted, "%s", name);
    hf_link_visit(directory, keep_link, wanted);
    hf_free(directory);
}

static int write_link(const char *name, const char *path, const struct stat *former)
{
    char *part = hf_asprintf("%s.XXXXXX", path), why[HF_WHY_BYTES];
    int fd = mkstemp(part), code = HF_TOOL_OK;

    if (fd < 0 || dprintf(fd, HF_LINK_PREFIX "%s\n", name) < 0 || !set_access(fd, former) || fsync(fd) != 0) {
        code = hf_tool_fail(HF_TOOL_FAILED, "cannot write %s: %s", path, strerror_r(errno, why, sizeof why));
        if (fd >= 0)
            unlink(part);
    } else if (hf_tool_give_name(part, fd, path, former != NULL, why, sizeof why) != 0) {
        code = hf_tool_fail(HF_TOOL_FAILED, "%s", why);
    }
    if (fd >= 0)
        close(fd);
    hf_free(part);
    return code;
}

int database_link(struct hf_tool *tool, const char *name, const char *path, bool checks)
{
    char target[PATH_MAX], why[HF_WHY_BYTES];
    struct stat st;
    bool exists;
    int code;

    if (!*path)
        return hf_tool_fail(HF_TOOL_USAGE, "the path of the link is empty");
    code = checks ? check_database(tool, name) : HF_TOOL_OK;
    if (code != HF_TOOL_OK)
        return code;
    if (realpath(path, target))
        path = target;
    exists = lstat(path, &st) == 0;
    if ((exists && !may_replace(path, &st)) || has_leftover(path, "-wal") || has_leftover(path, "-journal"))
        return HF_TOOL_FAILED;
    code = write_link(name, path, exists ? &st : NULL);
    if (code != HF_TOOL_OK)
        return code;
    keep_links_beside(path, name);
    if (!hf_link_name_in_marker(path, name))
        return hf_tool_fail(HF_TOOL_FAILED, "cannot write the marker of %s: %s", path,
                            strerror_r(errno, why, sizeof why));
    printf(tool->style == HF_TOOL_JSON ? "\"OK\"\n" : "OK\n");
    return HF_TOOL_OK;
}
