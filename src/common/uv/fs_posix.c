/* fs_posix.c: implements struct hf_fs with system calls. It has no state, so any thread may use it, but the loop thread
 * only where blocking is allowed (base/diskwait.h). */
#include "base/census.h"
#include "base/diskwait.h"
#include "base/open.h"
#include "base/util.h"
#include "uv/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

struct hf_file {
    int fd;
};

#define FILE_MODE    0640
#define PRIVATE_MODE 0600
#define DIR_MODE     0750
#define ZERO_BYTES   65536

static int last_error(void)
{
    return hf_err_from_errno(errno);
}

static int posix_open(struct hf_fs *fs, const char *path, int flags, struct hf_file **out)
{
    int mode = O_CLOEXEC | ((flags & HF_FS_WRITE) ? O_RDWR : O_RDONLY);
    int fd;

    (void)fs;
    if (flags & HF_FS_CREATE)
        mode |= O_CREAT;
    if (flags & HF_FS_EXCL)
        mode |= O_EXCL;
    fd = hf_open(path, mode, flags & HF_FS_PRIVATE ? PRIVATE_MODE : FILE_MODE);
    if (fd < 0)
        return last_error();
    *out = hf_malloc(sizeof(**out));
    (*out)->fd = fd;
    return 0;
}

static void posix_close(struct hf_fs *fs, struct hf_file *f)
{
    (void)fs;
    hf_diskwait_check("close");
    close(f->fd); /* what must be durable was synced before: nothing to learn from its result */
    hf_free(f);
}

static int posix_read(struct hf_fs *fs, struct hf_file *f, uint64_t offset, void *buf, size_t n, size_t *got)
{
    size_t done = 0;

    (void)fs;
    hf_diskwait_check("read");
    while (done < n) {
        ssize_t rc = pread(f->fd, (uint8_t *)buf + done, n - done, (off_t)(offset + done));

        if (rc < 0) {
            if (errno == EINTR)
                continue;
            return last_error();
        }
        if (rc == 0)
            break;
        done += (size_t)rc;
    }
    *got = done;
    return 0;
}

static int posix_write(struct hf_fs *fs, struct hf_file *f, uint64_t offset, const void *buf, size_t n)
{
    size_t done = 0;

    (void)fs;
    hf_diskwait_check("write");
    while (done < n) {
        ssize_t rc = pwrite(f->fd, (const uint8_t *)buf + done, n - done, (off_t)(offset + done));

        if (rc < 0) {
            if (errno == EINTR)
                continue;
            return last_error();
        }
        if (rc == 0)
            return HF_E_IO;
        done += (size_t)rc;
    }
    return 0;
}

static int posix_sync(struct hf_fs *fs, struct hf_file *f)
{
    (void)fs;
    hf_diskwait_check("sync");
    /* No retry, not even after EINTR: a second call may report success for pages that the first one lost. */
    return fdatasync(f->fd) == 0 ? 0 : last_error();
}

static int posix_truncate(struct hf_fs *fs, struct hf_file *f, uint64_t size)
{
    int rc;

    (void)fs;
    hf_diskwait_check("truncate");
    do
        rc = ftruncate(f->fd, (off_t)size);
    while (rc != 0 && errno == EINTR);
    return rc == 0 ? 0 : last_error();
}

static int posix_size(struct hf_fs *fs, struct hf_file *f, uint64_t *out)
{
    struct stat st;

    (void)fs; /* any thread may ask: the kernel keeps the size of an open file in memory */
    if (fstat(f->fd, &st) != 0)
        return last_error();
    *out = (uint64_t)st.st_size;
    return 0;
}

static int write_zeroes(struct hf_fs *fs, struct hf_file *f, uint64_t from, uint64_t to)
{
    uint8_t *zero = hf_calloc(1, ZERO_BYTES);
    int rc = 0;

    while (rc == 0 && from < to) {
        size_t n = to - from < ZERO_BYTES ? (size_t)(to - from) : ZERO_BYTES;

        rc = posix_write(fs, f, from, zero, n);
        from += n;
    }
    hf_free(zero);
    return rc;
}

/* fallocate(2) rather than posix_fallocate: glibc's own fallback touches one byte a block, which neither fills a
 * copy-on-write file system's blocks nor is faster than plain zeroes. */
static int posix_allocate(struct hf_fs *fs, struct hf_file *f, uint64_t size)
{
    uint64_t now = size;
    int rc;

    hf_diskwait_check("allocate");
    if (size == 0)
        return 0;
    do
        rc = fallocate(f->fd, 0, 0, (off_t)size);
    while (rc != 0 && errno == EINTR);
    if (rc == 0)
        return 0;
    if (errno != EOPNOTSUPP && errno != ENOSYS)
        return last_error();
    rc = posix_size(fs, f, &now);
    return rc != 0 ? rc : write_zeroes(fs, f, now, size);
}

static int posix_lock(struct hf_fs *fs, struct hf_file *f)
{
    (void)fs;
    hf_diskwait_check("lock");
    if (flock(f->fd, LOCK_EX | LOCK_NB) == 0)
        return 0;
    return errno == EWOULDBLOCK ? HF_E_LOCKED : last_error();
}

static int posix_mkdir(struct hf_fs *fs, const char *path)
{
    (void)fs;
    hf_diskwait_check("mkdir");
    return mkdir(path, DIR_MODE) == 0 ? 0 : last_error();
}

static int posix_rename(struct hf_fs *fs, const char *from, const char *to)
{
    (void)fs;
    hf_diskwait_check("rename");
    return hf_census_rename(from, to) == 0 ? 0 : last_error();
}

static int posix_unlink(struct hf_fs *fs, const char *path)
{
    (void)fs;
    hf_diskwait_check("unlink");
    return hf_census_unlink(path) == 0 ? 0 : last_error();
}

static int posix_sync_dir(struct hf_fs *fs, const char *path)
{
    int fd = hf_open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    int rc;

    (void)fs;
    if (fd < 0)
        return last_error();
    rc = fsync(fd) == 0 ? 0 : last_error();
    close(fd);
    return rc;
}

/* Follows symbolic links. Some file systems do not report the type in the entry. */
static bool is_directory(DIR *dir, const struct dirent *entry)
{
    struct stat st;

    if (entry->d_type != DT_UNKNOWN && entry->d_type != DT_LNK)
        return entry->d_type == DT_DIR;
    return fstatat(dirfd(dir), entry->d_name, &st, 0) == 0 && S_ISDIR(st.st_mode);
}

static int posix_scan(struct hf_fs *fs, const char *path, void (*cb)(void *data, const char *name, bool is_dir),
                      void *data)
{
    int fd = hf_open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *entry;
    int rc;

    (void)fs;
    if (dir == NULL) {
        rc = last_error();
        if (fd >= 0)
            close(fd);
        return rc;
    }
    while (errno = 0, (entry = readdir(dir)) != NULL) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            cb(data, entry->d_name, is_directory(dir, entry));
    }
    rc = last_error();
    closedir(dir);
    return rc;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

struct names {
    char **items;
    size_t n, cap;
};

static void collect_name(void *data, const char *name, bool is_dir)
{
    struct names *names = data;

    (void)is_dir;
    if (names->n == names->cap) {
        names->cap = names->cap ? names->cap * 2 : 32;
        names->items = hf_realloc(names->items, names->cap * sizeof(*names->items));
    }
    names->items[names->n++] = hf_strdup(name);
}

static int posix_list(struct hf_fs *fs, const char *path, void (*cb)(void *data, const char *name), void *data)
{
    struct names names = {0};
    int rc = posix_scan(fs, path, collect_name, &names);

    if (names.n > 0)
        qsort(names.items, names.n, sizeof(*names.items), compare_names);
    for (size_t i = 0; i < names.n; i++) {
        if (rc == 0)
            cb(data, names.items[i]);
        hf_free(names.items[i]);
    }
    hf_free(names.items);
    return rc;
}

static int posix_create_unique(struct hf_fs *fs, const char *dir, bool is_for_group, char **path, struct hf_file **out)
{
    uint8_t random[16];
    char name[2 * sizeof random + 1];
    int fd;

    (void)fs;
    if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random)
        return HF_E_SYS;
    hf_format_hex(name, random, sizeof random);
    *path = hf_asprintf("%s/%s", dir, name);
    fd = hf_open(*path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, is_for_group ? FILE_MODE : PRIVATE_MODE);
    if (fd < 0) {
        int rc = last_error();

        hf_free(*path);
        *path = NULL;
        return rc;
    }
    *out = hf_malloc(sizeof(**out));
    (*out)->fd = fd;
    return 0;
}

/* NFS lacks RENAME_NOREPLACE, and some other file systems lack hard links. */
static int posix_rename_new(struct hf_fs *fs, const char *from, const char *to)
{
    (void)fs;
    hf_diskwait_check("rename");
    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0)
        return 0;
    if ((errno != EINVAL && errno != ENOSYS && errno != EOPNOTSUPP) || link(from, to) != 0)
        return last_error();
    unlink(from);
    return 0;
}

static int posix_rmdir(struct hf_fs *fs, const char *path)
{
    (void)fs;
    hf_diskwait_check("rmdir");
    return rmdir(path) == 0 ? 0 : last_error();
}

static int posix_free_bytes(struct hf_fs *fs, const char *path, uint64_t *out)
{
    struct statvfs st;

    (void)fs;
    hf_diskwait_check("free_bytes");
    if (statvfs(path, &st) != 0)
        return last_error();
    *out = (uint64_t)st.f_bavail * st.f_frsize;
    return 0;
}

void hf_uv_fs_init(struct hf_fs *fs)
{
    *fs = (struct hf_fs){
        .open = posix_open,
        .close = posix_close,
        .read = posix_read,
        .write = posix_write,
        .sync = posix_sync,
        .truncate = posix_truncate,
        .allocate = posix_allocate,
        .size = posix_size,
        .lock = posix_lock,
        .mkdir = posix_mkdir,
        .rename = posix_rename,
        .unlink = posix_unlink,
        .sync_dir = posix_sync_dir,
        .list = posix_list,
        .free_bytes = posix_free_bytes,
        .create_unique = posix_create_unique,
        .rename_new = posix_rename_new,
        .rmdir = posix_rmdir,
        .scan = posix_scan,
    };
}
