/* undo_shim.c: an LD_PRELOAD library that lets the harness discard a process's unsynced writes. Before each write to a
 * file under HOLDFAST_UNDO_DIR, it appends the old content to the file HOLDFAST_UNDO_LOG. The harness kills the process
 * and restores some of that content (disk.c), as a power loss would. The log is emptied once everything is synced.
 * Creating, renaming, deleting and fallocate count as durable immediately.
 *
 * The log is a sequence of records in native byte order: a struct hj_undo (undo.h), the path and the old bytes. */
/* Both names of each call are wanted, not one for the other. */
#undef _FILE_OFFSET_BITS
#include "undo.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define FILES_MAX  64
#define TAIL_MAX   (4u << 20) /* a longer tail that is cut off counts as gone at once */
#define PATH_BYTES 512
#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))

struct file {
    char path[PATH_BYTES];
    uint64_t written, synced; /* numbers of the last write, and of the last one that is durable */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct file files[FILES_MAX];
static unsigned n_files;
static uint64_t number;
static int log_fd = -1;

/* Numbers go on from one process of a node to the next: the file's old records may still be there, and a later sync
 * makes what they tell of durable, too. */
static void __attribute__((constructor)) begin_numbers(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    number = (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static bool path_of(int fd, char *path)
{
    const char *dir = getenv("HOLDFAST_UNDO_DIR");
    char link[32];
    ssize_t n;

    if (!dir)
        return false;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    n = readlink(link, path, PATH_BYTES - 1);
    if (n <= 0)
        return false;
    path[n] = 0;
    return strncmp(path, dir, strlen(dir)) == 0 && path[strlen(dir)] == '/';
}

/* ---- under the lock ---- */

static struct file *file_of(const char *path)
{
    struct file *f = NULL;

    for (unsigned i = 0; i < n_files; i++)
        if (strcmp(files[i].path, path) == 0)
            return &files[i];
    if (n_files < FILES_MAX) {
        f = &files[n_files++];
    } else {
        for (unsigned i = 0; i < n_files && !f; i++)
            if (files[i].synced == files[i].written)
                f = &files[i];
    }
    if (f) {
        memset(f, 0, sizeof *f);
        memcpy(f->path, path, strlen(path) + 1);
    }
    return f;
}

static void put(const void *data, size_t n)
{
    const char *path = getenv("HOLDFAST_UNDO_LOG");

    if (log_fd < 0 && path)
        log_fd = (int)syscall(SYS_openat, AT_FDCWD, path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
    if (log_fd >= 0)
        (void)!syscall(SYS_write, log_fd, data, n);
}

/* What stands from offset on for n bytes; the file's size. */
static void remember(int fd, const char *path, uint32_t kind, uint64_t offset, uint64_t n)
{
    struct file *f = file_of(path);
    struct stat st;
    struct hj_undo u = {.kind = kind, .path_len = (uint32_t)strlen(path), .offset = offset, .len = n};
    uint8_t *old = NULL;

    if (!f || fstat(fd, &st) != 0)
        return;
    f->written = u.number = ++number;
    u.size = (uint64_t)st.st_size;
    if (offset < u.size) {
        size_t want = u.size - offset < n ? u.size - offset : n;
        char self[32];
        /* The descriptor may be for writing only. */
        int in;

        snprintf(self, sizeof self, "/proc/self/fd/%d", fd);
        in = (int)syscall(SYS_openat, AT_FDCWD, self, O_RDONLY | O_CLOEXEC, 0);
        old = malloc(want);
        if (in >= 0 && old) {
            ssize_t got = pread(in, old, want, (off_t)offset);

            u.old_len = got > 0 ? (uint64_t)got : 0;
        }
        if (in >= 0)
            syscall(SYS_close, in);
    }
    put(&u, sizeof u);
    put(path, u.path_len);
    put(old, u.old_len);
    free(old);
}

static void mark_synced(const char *path, uint64_t up_to)
{
    struct file *f = file_of(path);
    struct hj_undo u = {.kind = HJ_UNDO_SYNCED, .path_len = (uint32_t)strlen(path), .number = up_to};
    bool all = true;

    if (!f)
        return;
    if (up_to > f->synced)
        f->synced = up_to < f->written ? up_to : f->written;
    for (unsigned i = 0; i < n_files; i++)
        all &= files[i].synced == files[i].written;
    if (all && log_fd >= 0) {
        (void)!syscall(SYS_ftruncate, log_fd, 0);
        return;
    }
    put(&u, sizeof u);
    put(path, u.path_len);
}

/* ---- the calls ---- */

static ssize_t put_at(int fd, const void *buf, size_t n, off64_t offset)
{
    char path[PATH_BYTES];
    bool is_ours = path_of(fd, path);
    ssize_t rc;

    if (is_ours) {
        pthread_mutex_lock(&lock);
        remember(fd, path, HJ_UNDO_WRITE, (uint64_t)offset, n);
    }
    rc = REAL(pwrite64)(fd, buf, n, offset);
    if (is_ours)
        pthread_mutex_unlock(&lock);
    return rc;
}

ssize_t pwrite64(int fd, const void *buf, size_t n, off64_t offset)
{
    return put_at(fd, buf, n, offset);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    return put_at(fd, buf, n, offset);
}

ssize_t write(int fd, const void *buf, size_t n)
{
    char path[PATH_BYTES];
    bool is_ours = path_of(fd, path);
    ssize_t rc;

    if (is_ours) {
        off64_t at = lseek64(fd, 0, SEEK_CUR);

        pthread_mutex_lock(&lock);
        if (at >= 0)
            remember(fd, path, HJ_UNDO_WRITE, (uint64_t)at, n);
    }
    rc = REAL(write)(fd, buf, n);
    if (is_ours)
        pthread_mutex_unlock(&lock);
    return rc;
}

static int cut(int fd, off64_t size)
{
    char path[PATH_BYTES];
    struct stat st;
    bool is_ours = path_of(fd, path) && fstat(fd, &st) == 0;
    int rc;

    if (is_ours) {
        pthread_mutex_lock(&lock);
        if (st.st_size > size && st.st_size - size <= TAIL_MAX)
            remember(fd, path, HJ_UNDO_CUT, (uint64_t)size, (uint64_t)(st.st_size - size));
    }
    rc = REAL(ftruncate64)(fd, size);
    if (is_ours)
        pthread_mutex_unlock(&lock);
    return rc;
}

int ftruncate(int fd, off_t size)
{
    return cut(fd, size);
}

int ftruncate64(int fd, off64_t size)
{
    return cut(fd, size);
}

static int sync_with(int fd, int (*next)(int))
{
    char path[PATH_BYTES];
    bool is_ours = path_of(fd, path);
    uint64_t up_to;
    int rc, error;

    pthread_mutex_lock(&lock);
    up_to = number;
    pthread_mutex_unlock(&lock);
    rc = next(fd);
    error = errno;
    if (is_ours && rc == 0) {
        pthread_mutex_lock(&lock);
        mark_synced(path, up_to);
        pthread_mutex_unlock(&lock);
    }
    errno = error;
    return rc;
}

int fsync(int fd)
{
    return sync_with(fd, REAL(fsync));
}

int fdatasync(int fd)
{
    return sync_with(fd, REAL(fdatasync));
}
