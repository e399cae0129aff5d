/* saved.c: manages the directory of a `holdfast dev` cluster and its file cluster.conf. */
#include "base/err.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/util.h"
#include "dev/dev.h"
#include "tool/tools.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIR_MAX          4000 /* below it are names such as node100/pid */
#define SAVED_BYTES_MAX  65536u
#define LOCK_PATIENCE_MS 60000u
#define FOLDER_FILES_MAX 16 /* open at a time while one is deleted */

/* ---- directories ------------------------------------------------------------------------------------- */

/* As realpath does, also where the end of the path does not exist yet. path is changed. */
static bool resolve(char *path, char *out)
{
    char *slash, *last;

    if (realpath(path, out))
        return true;
    if (errno != ENOENT)
        return false;
    for (size_t n = strlen(path); n > 1 && path[n - 1] == '/'; n--)
        path[n - 1] = 0;
    slash = strrchr(path, '/');
    last = slash ? slash + 1 : path;
    if (slash == path) {
        snprintf(out, PATH_MAX, "/");
    } else {
        static char here[] = ".";

        if (slash)
            *slash = 0;
        if (!resolve(slash ? path : here, out))
            return false;
    }
    if (strcmp(last, "..") == 0) { /* of a directory that does not exist: nothing else can be meant */
        slash = strrchr(out, '/');
        slash[slash == out] = 0;
    } else if (*last && strcmp(last, ".") != 0) {
        size_t n = strlen(out);

        if (n + strlen(last) + 2 > PATH_MAX) {
            errno = ENAMETOOLONG;
            return false;
        }
        snprintf(out + n, PATH_MAX - n, "%s%s", n > 1 ? "/" : "", last);
    }
    return true;
}

bool hf_dev_find_dir(struct hf_dev *d, const char *path)
{
    char *copy = hf_strdup(path), found[PATH_MAX];
    bool ok = resolve(copy, found);

    if (ok && strlen(found) > DIR_MAX) {
        errno = ENAMETOOLONG;
        ok = false;
    }

    hf_free(copy);
    if (!ok)
        return hf_dev_fail(d, "cannot use %s: %s", path, hf_strerror(hf_err_from_errno(errno)));
    snprintf(d->dir, sizeof d->dir, "%s", found);
    return true;
}

bool hf_dev_make_dir(const struct hf_dev *d, const char *path)
{
    char *copy = hf_strdup(path);
    bool ok = true;

    for (char *p = copy + 1; ok; p++) {
        bool is_last = p[strspn(p, "/")] == 0;

        if (*p != '/' && *p != 0)
            continue;
        *p = 0;
        ok = mkdir(copy, is_last ? 0700 : 0777) == 0 || errno == EEXIST; /* it has the data and the logs */
        if (is_last)
            break;
        *p = '/';
    }
    hf_free(copy);
    return ok || hf_dev_fail(d, "cannot create %s: %s", path, hf_strerror(hf_err_from_errno(errno)));
}

static int delete_one(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st;
    (void)kind;
    (void)at;
    return remove(path) == 0 || errno == ENOENT ? 0 : -1;
}

bool hf_dev_delete_dir(const struct hf_dev *d, const char *path)
{
    if (nftw(path, delete_one, FOLDER_FILES_MAX, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT)
        return true;
    return hf_dev_fail(d, "cannot delete %s: %s", path, hf_strerror(hf_err_from_errno(errno)));
}

bool hf_dev_lock(const struct hf_dev *d)
{
    uint64_t end = hf_tool_now_ms() + LOCK_PATIENCE_MS;
    char path[HF_DEV_PATH_BYTES];

    snprintf(path, sizeof path, "%.4000s/.lock", d->dir);
    for (;;) {
        int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0666);
        struct stat locked, named;
        int error;

        if (fd < 0)
            return hf_dev_fail(d, "cannot write to %s: %s", d->dir, hf_strerror(hf_err_from_errno(errno)));
        /* The descriptor stays open: the kernel gives the lock up with the process. A wipe may have taken the file away
         * meanwhile: then the lock is nobody's. */
        error = flock(fd, LOCK_EX | LOCK_NB) == 0 ? 0 : errno;
        if (error == 0 && fstat(fd, &locked) == 0 && stat(path, &named) == 0 && locked.st_ino == named.st_ino)
            return true;
        close(fd);
        if (error != 0 && error != EWOULDBLOCK && error != EINTR)
            return hf_dev_fail(d, "cannot lock %s: %s", path, hf_strerror(hf_err_from_errno(error)));
        if (hf_tool_now_ms() > end)
            return hf_dev_fail(d, "another %s is using %s", d->called, d->dir);
        hf_dev_wait_a_moment();
    }
}

void hf_dev_leave(const struct hf_dev *d)
{
    char path[HF_DEV_PATH_BYTES];

    snprintf(path, sizeof path, "%.4000s/cluster.conf", d->dir);
    if (access(path, F_OK) == 0)
        return;
    snprintf(path, sizeof path, "%.4000s/.lock", d->dir);
    (void)unlink(path);
    snprintf(path, sizeof path, "%.4000s/tls", d->dir);
    (void)rmdir(path);
    (void)rmdir(d->dir);
}

/* ---- cluster.conf ------------------------------------------------------------------------------------- */

static bool take_number(const char *line, const char *name, int64_t *out)
{
    size_t n = strlen(name);

    if (strncmp(line, name, n) != 0 || line[n] != '=')
        return true;
    return hf_parse_int64(hf_slice_str(line + n + 1), out) && *out >= 0 && *out <= UINT16_MAX;
}

/* The line `learnerN=MS` marks node N as a learner with this delay, `machineN=FIRST` gives it a machine, and
 * `portsN=FIRST` a block of ports. */
static bool take_node(struct hf_dev *d, const char *line)
{
    for (uint32_t n = 1; n <= HF_DEV_NODES_MAX; n++) {
        int64_t delay = -1, machine = 0, block = 0;
        char name[32];

        snprintf(name, sizeof name, "learner%u", n);
        if (!take_number(line, name, &delay) || delay > HF_DEV_DELAY_MS_MAX)
            return false;
        if (delay >= 0) {
            d->is_learner[n] = true;
            d->delays_ms[n] = (uint32_t)delay;
        }
        snprintf(name, sizeof name, "machine%u", n);
        if (!take_number(line, name, &machine) || machine > n)
            return false;
        if (machine > 0)
            d->machines[n] = (uint32_t)machine;
        snprintf(name, sizeof name, "ports%u", n);
        if (!take_number(line, name, &block))
            return false;
        if (block > 0)
            d->blocks[n] = (uint32_t)block;
    }
    return true;
}

/* Clusters of the first release have no peer_port: theirs is 10000 above the one of clients. */
bool hf_dev_load(struct hf_dev *d)
{
    int64_t base = -1, peer = -1, formed = -1, added = 0, shards = 0;
    char path[HF_DEV_PATH_BYTES], why[256], *line;
    struct hf_text_cursor lines = {0};
    struct hf_buf text = {0};
    bool ok = true;
    int rc;

    snprintf(path, sizeof path, "%.4000s/cluster.conf", d->dir);
    rc = hf_text_read(path, SAVED_BYTES_MAX, &text, why, sizeof why);
    lines.rest = (char *)text.data;
    while (rc == 0 && ok && (line = hf_text_next_line(&lines)) != NULL)
        ok = take_number(line, "base_port", &base) && take_number(line, "peer_port", &peer) &&
             take_number(line, "nodes", &formed) && take_number(line, "added", &added) &&
             take_number(line, "shards", &shards) && take_node(d, line);
    hf_buf_free(&text);
    if (rc != 0)
        return rc == HF_E_NOENT || hf_dev_fail(d, "cannot read %s: %s", path, why);
    if (!ok || base < 1 || formed < 1 || formed + added > HF_DEV_NODES_MAX || shards > HF_DEV_SHARDS_MAX)
        return hf_dev_fail(d, "%s is damaged; remove it", path);
    if (d->base_port >= 0 && d->base_port != base)
        return hf_dev_fail(d, "the cluster in %s has base port %" PRId64 ", not %" PRId64, d->dir, base, d->base_port);
    if (d->has_free_ports && d->blocks[1] == 0)
        return hf_dev_fail(d, "the cluster in %s was created without --free-ports; wipe it first", d->dir);
    d->has_free_ports = d->blocks[1] != 0;
    d->base_port = base;
    d->peer_port = peer > 0 ? peer : base + 10000;
    d->formed = (uint32_t)formed;
    d->added = (uint32_t)added;
    d->shards = (uint32_t)shards;
    return true;
}

bool hf_dev_save(const struct hf_dev *d)
{
    char path[HF_DEV_PATH_BYTES], part[HF_DEV_PATH_BYTES + 8];
    bool ok = false;
    FILE *f;

    snprintf(path, sizeof path, "%.4000s/cluster.conf", d->dir);
    snprintf(part, sizeof part, "%s.new", path);
    f = fopen(part, "we");
    if (f) {
        ok = fprintf(f, "base_port=%" PRId64 "\npeer_port=%" PRId64 "\nnodes=%u\nadded=%u\n", d->base_port,
                     d->peer_port, d->formed, d->added) > 0;
        ok = ok && (d->shards == 0 || fprintf(f, "shards=%u\n", d->shards) > 0);
        for (uint32_t n = 1; ok && n <= hf_dev_nodes(d); n++)
            ok = (!d->is_learner[n] || fprintf(f, "learner%u=%u\n", n, d->delays_ms[n]) > 0) &&
                 (d->machines[n] == 0 || fprintf(f, "machine%u=%u\n", n, d->machines[n]) > 0) &&
                 (d->blocks[n] == 0 || fprintf(f, "ports%u=%u\n", n, d->blocks[n]) > 0);
        ok = fclose(f) == 0 && ok && rename(part, path) == 0;
    }
    return ok || hf_dev_fail(d, "cannot write %s: %s", path, hf_strerror(hf_err_from_errno(errno)));
}
