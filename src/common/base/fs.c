/* fs.c: small files that are replaced atomically, such as CURRENT and the identity of the node.
 *
 * Such a file consists of its content and a trailer of 8 bytes:
 *   u32  magic 0x31534648 ("HFS1")
 *   u32  CRC-32C over the content and the magic
 * The magic number identifies the format. Because the checksum covers it, a file that a crash left full of zeros cannot
 * be mistaken for an empty one. */
#include "base/fs.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/util.h"

#define SMALL_MAGIC   0x31534648u
#define SMALL_TRAILER 8

static char *parent_of(const char *path)
{
    const char *slash = strrchr(path, '/');
    char *dir;

    if (slash == NULL)
        return hf_strdup(".");
    if (slash == path)
        return hf_strdup("/");
    dir = hf_strdup(path);
    dir[slash - path] = '\0';
    return dir;
}

static int write_and_sync(struct hf_fs *fs, const char *path, int flags, struct hf_slice bytes)
{
    struct hf_file *f;
    int rc = fs->open(fs, path, HF_FS_WRITE | HF_FS_CREATE | flags, &f);

    if (rc != 0)
        return rc;
    /* A crash may have left an older, longer temporary file. */
    rc = fs->truncate(fs, f, 0);
    if (rc == 0)
        rc = fs->write(fs, f, 0, bytes.ptr, bytes.len);
    if (rc == 0)
        rc = fs->sync(fs, f);
    fs->close(fs, f);
    return rc;
}

static int replace(struct hf_fs *fs, const char *path, int flags, struct hf_slice content)
{
    char *tmp = hf_asprintf("%s.tmp", path);
    char *dir = parent_of(path);
    int rc = write_and_sync(fs, tmp, flags, content);

    if (rc == 0)
        rc = fs->rename(fs, tmp, path);
    if (rc == 0)
        rc = fs->sync_dir(fs, dir);
    hf_free(dir);
    hf_free(tmp);
    return rc;
}

int hf_fs_replace(struct hf_fs *fs, const char *path, struct hf_slice content)
{
    return replace(fs, path, 0, content);
}

int hf_fs_replace_private(struct hf_fs *fs, const char *path, struct hf_slice content)
{
    return replace(fs, path, HF_FS_PRIVATE, content);
}

int hf_fs_read_all(struct hf_fs *fs, const char *path, size_t n_max, struct hf_buf *out)
{
    struct hf_file *f;
    uint64_t size;
    size_t got = 0;
    int rc = fs->open(fs, path, HF_FS_READ, &f);

    if (rc != 0)
        return rc;
    rc = fs->size(fs, f, &size);
    if (rc == 0 && size > n_max)
        rc = HF_E_LIMIT;
    if (rc == 0)
        rc = fs->read(fs, f, 0, hf_buf_reserve(out, size), size, &got);
    out->len += rc == 0 ? got : 0;
    fs->close(fs, f);
    return rc;
}

int hf_fs_write_small(struct hf_fs *fs, const char *path, const void *data, size_t n)
{
    struct hf_buf b = {0};
    int rc;

    hf_buf_reserve(&b, n + SMALL_TRAILER);
    hf_buf_put(&b, data, n);
    hf_buf_put_u32(&b, SMALL_MAGIC);
    hf_buf_put_u32(&b, hf_crc32c(0, b.data, b.len));
    rc = hf_fs_replace(fs, path, hf_buf_slice(&b));
    hf_buf_free(&b);
    return rc;
}

static int check_small(const uint8_t *data, size_t n)
{
    if (n < SMALL_TRAILER)
        return HF_E_CORRUPT;
    if (hf_load_u32(data + n - SMALL_TRAILER) != SMALL_MAGIC)
        return HF_E_CORRUPT;
    if (hf_load_u32(data + n - 4) != hf_crc32c(0, data, n - 4))
        return HF_E_CORRUPT;
    return 0;
}

int hf_fs_read_small(struct hf_fs *fs, const char *path, size_t n_max, uint8_t **out, size_t *n)
{
    struct hf_buf b = {0};
    int rc = hf_fs_read_all(fs, path, n_max + SMALL_TRAILER, &b);

    if (rc == HF_E_LIMIT)
        rc = HF_E_CORRUPT;
    if (rc == 0)
        rc = check_small(b.data, b.len);
    if (rc != 0) {
        hf_buf_free(&b);
        return rc;
    }
    *n = b.len - SMALL_TRAILER;
    b.data[*n] = '\0'; /* text content can be used as a C string */
    *out = b.data;
    return 0;
}

#define CUT_BYTES (8u << 20)

bool hf_fs_shrink(struct hf_fs *fs, const char *path, uint64_t bytes)
{
    struct hf_file *f;
    uint64_t size = 0;
    bool has_shrunk;

    if (fs->open(fs, path, HF_FS_WRITE, &f) != 0)
        return false;
    has_shrunk =
        fs->size(fs, f, &size) == 0 && size > bytes && fs->truncate(fs, f, size - bytes) == 0 && fs->sync(fs, f) == 0;
    fs->close(fs, f);
    return has_shrunk;
}

int hf_fs_unlink_large(struct hf_fs *fs, const char *path)
{
    while (hf_fs_shrink(fs, path, CUT_BYTES))
        continue;
    return fs->unlink(fs, path);
}
