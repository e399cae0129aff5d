/* ownership.c: see ownership.h. */
#include "datadir/ownership.h"

#include "base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define USER_BYTES 64u

/* A node replaces its small files, so it only needs to read them. Other files may be those of the operator. */
static const struct {
    const char *pattern;
    int mode;
} needs[] = {{"identity", R_OK},     {"CURRENT", R_OK},       {"settings", R_OK},       {"damaged", R_OK},
             {"conflict", R_OK},     {"*owner", R_OK},        {"lock", R_OK | W_OK},    {"state-*", R_OK | W_OK},
             {"*.seg", R_OK | W_OK}, {"topics", R_OK | W_OK}, {"journal", R_OK | W_OK}, {"configured", R_OK}};

static int mode_of(const char *name)
{
    for (size_t i = 0; i < sizeof needs / sizeof needs[0]; i++)
        if (fnmatch(needs[i].pattern, name, 0) == 0)
            return needs[i].mode;
    return 0;
}

/* Returns the first path that is denied, which the caller frees, and its status. */
static char *find_denied(const char *path, int mode, int mask, unsigned depth, struct stat *st)
{
    const struct dirent *e;
    char *found = NULL;
    DIR *dir;

    if (mode == 0 || stat(path, st) != 0)
        return NULL;
    mode = (mode & mask) | (S_ISDIR(st->st_mode) ? X_OK : 0);
    if (st->st_uid != geteuid() && faccessat(AT_FDCWD, path, mode, AT_EACCESS) != 0 && errno == EACCES)
        return hf_strdup(path);
    dir = depth < 2 && S_ISDIR(st->st_mode) ? opendir(path) : NULL;
    while (dir && !found && (e = readdir(dir)) != NULL) {
        char *inner = hf_asprintf("%s/%s", path, e->d_name);

        if (e->d_name[0] != '.')
            found = find_denied(inner, depth == 0 ? mode_of(e->d_name) : R_OK | W_OK, mask, depth + 1, st);
        hf_free(inner);
    }
    if (dir)
        closedir(dir);
    return found;
}

static const char *user_name(uid_t uid, char out[USER_BYTES])
{
    struct passwd entry, *found = NULL;
    char strings[4096];

    if (getpwuid_r(uid, &entry, strings, sizeof strings, &found) == 0 && found)
        snprintf(out, USER_BYTES, "%s", found->pw_name);
    else
        snprintf(out, USER_BYTES, "%u", uid);
    return out;
}

bool hf_ownership_check(const char *dir, enum hf_opener opener, char *why, size_t why_size)
{
    char owner[USER_BYTES], self[USER_BYTES];
    struct stat st;
    char *path = find_denied(dir, R_OK | W_OK, opener == HF_OPENER_READER ? R_OK : R_OK | W_OK, 0, &st);

    if (!path)
        return true;
    user_name(geteuid(), self);
    snprintf(why, why_size, "%s belongs to the user %s, and the user %s may not use it. %s: chown -R %s: %s", path,
             user_name(st.st_uid, owner), self,
             opener == HF_OPENER_NODE ? "Assign the files to the user of the node"
                                      : "Run this command as the owner or as root. If the node runs as another user "
                                        "than the owner, assign the files to it",
             opener == HF_OPENER_NODE ? self : "USER", dir);
    hf_free(path);
    return false;
}
