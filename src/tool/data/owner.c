/* owner.c: restores the ownership of the files in a data directory. See offline.h. */
#include "data/offline.h"

#include "records/records.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The files of a node, by how their names begin. What else lies in its directory keeps its owner. */
static const char *const names[] = {"identity", "CURRENT",  "lock",        "restored",  "settings",   "ballast",
                                    "offline",  "state-",   "incoming",    "copy-",     "restore.db", "repairs",
                                    "damaged",  "scrubbed", "unconfirmed", "backed-up", "discard",    "split-check",
                                    "disputed", "choice",   "ancestors",   "configured"};

static bool is_of_node(const char *name)
{
    uint64_t segment;

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (strncmp(name, names[i], strlen(names[i])) == 0)
            return true;
    return hf_segment_parse_name(name, &segment);
}

/* The directory may be writable for others than root: a link in it must not make root give away a file from elsewhere.
 * So it is one open file that is looked at and changed, and it has no other name. */
static bool give(int dir, const char *name, const struct stat *owner, mode_t type)
{
    struct stat st;
    int fd = openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    bool is_right = true;

    if (fd < 0)
        return errno == ENOENT;
    if (fstat(fd, &st) == 0 && (st.st_mode & S_IFMT) == type && (type == S_IFDIR || st.st_nlink == 1) &&
        st.st_uid == geteuid())
        is_right = fchownat(fd, "", owner->st_uid, owner->st_gid, AT_EMPTY_PATH) == 0;
    close(fd);
    return is_right;
}

/* All files in the directory behind fd, which is closed. */
static bool give_all(int fd, const struct stat *owner, bool (*is_wanted)(const char *name))
{
    DIR *dir = fdopendir(fd);
    bool is_right = true;
    struct dirent *e;

    if (!dir) {
        close(fd);
        return false;
    }
    while ((e = readdir(dir)) != NULL)
        if (!is_wanted || is_wanted(e->d_name))
            is_right &= give(dirfd(dir), e->d_name, owner, S_IFREG);
    closedir(dir);
    return is_right;
}

static bool give_directory(int parent, const char *name, const struct stat *owner, bool (*is_wanted)(const char *name))
{
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

    return fd < 0 || (give_all(fd, owner, is_wanted) && give(parent, name, owner, S_IFDIR));
}

void hf_tool_keep_owner(const char *path)
{
    int fd = geteuid() == 0 ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    bool is_right;
    struct stat owner;
    char reason[128];

    if (fd < 0)
        return; /* nobody but root can give files away; or there is nothing */
    if (fstat(fd, &owner) != 0 || owner.st_uid == 0) {
        close(fd);
        return;
    }
    is_right = give_directory(fd, "journal", &owner, NULL);
    is_right = give_directory(fd, HF_RECORDS_DIR_NAME, &owner, is_of_node) && is_right;
    is_right = give_all(fd, &owner, is_of_node) && is_right;
    if (!is_right)
        hf_tool_error("some files in %s still belong to root (%s); the node may not be able to read them: chown -R "
                      "%u:%u %s",
                      path, strerror_r(errno, reason, sizeof reason), owner.st_uid, owner.st_gid, path);
}
