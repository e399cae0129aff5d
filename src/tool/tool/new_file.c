/* new_file.c: creates files that get their final name only when they are complete. See tools.h. */
#include "tool/tools.h"

#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

bool hf_tool_may_write(const char *path, bool replace)
{
    struct stat st;

    if (stat(path, &st) == 0 && S_ISDIR(st.st_mode))
        hf_tool_error("%s is a directory: specify a file name", path);
    else if (stat(path, &st) == 0 && !S_ISREG(st.st_mode)) /* replacing /dev/null would do harm */
        hf_tool_error("%s is not a regular file and cannot be replaced", path);
    else if (!replace && lstat(path, &st) == 0)
        hf_tool_error("%s exists; --force replaces it", path);
    else
        return true;
    return false;
}

/* Makes the new name durable where the file system can. Some cannot sync a directory, and one that may be written but
 * not read cannot be opened: then the whole file system is told to write what it has. */
static int sync_directory(const char *path, int file, char *why, size_t why_size)
{
    const char *slash = strrchr(path, '/');
    char *dir = hf_strdup(path), reason[128];
    int fd, rc = 0;

    if (!slash)
        snprintf(dir, 2, ".");
    else
        dir[slash == path ? 1 : slash - path] = 0;
    fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || fsync(fd) != 0) {
        bool is_unable = fd < 0 || errno == EINVAL || errno == ENOTSUP || errno == ENOSYS || errno == EBADF;

        if (!is_unable || syncfs(file) != 0) {
            snprintf(why, why_size,
                     "%s was renamed into place, but the rename may not survive a crash: cannot sync %s: %s", path, dir,
                     strerror_r(errno, reason, sizeof reason));
            rc = -1;
        }
    }
    if (fd >= 0)
        close(fd);
    hf_free(dir);
    return rc;
}

/* Never over an existing file. Not every file system has each of these ways: FAT and many network and container mounts
 * know no hard links, NFS no rename that keeps what is there. Where neither is known the look before the rename leaves
 * a moment in which another program may make a file of that name. */
static int rename_to_new(const char *from, const char *to)
{
    struct stat st;

    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0)
        return 0;
    if (errno == EEXIST)
        return -1;
    if (link(from, to) == 0) {
        (void)unlink(from);
        return 0;
    }
    if (errno == EEXIST)
        return -1;
    if (lstat(to, &st) == 0) {
        errno = EEXIST;
        return -1;
    }
    return rename(from, to);
}

int hf_tool_give_name(const char *part, int fd, const char *path, bool replace, char *why, size_t why_size)
{
    char reason[128];

    if ((replace ? rename(part, path) : rename_to_new(part, path)) == 0)
        return sync_directory(path, fd, why, why_size);
    snprintf(why, why_size, "the file is complete, but cannot be renamed to %s: %s; it remains at %s", path,
             strerror_r(errno, reason, sizeof reason), part);
    return -1;
}
