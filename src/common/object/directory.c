/* directory.c: objects as files. A file is written under a temporary name, synced and renamed. */
#include "object/internal.h"

#include "base/mem.h"

/* Limits the dirty pages, which would delay the syncs of other files on the same disk. */
#define SYNC_BYTES (8u << 20)

struct directory {
    struct hf_object_store store;
    struct hf_fs *fs;
    char *path;
};

struct paths {
    char *folder, *file, *partial;
};

static struct paths paths_of(const struct directory *d, const char *name)
{
    const char *slash = strchr(name, '/');

    return (struct paths){.folder =
                              hf_asprintf("%s%s%.*s", d->path, slash ? "/" : "", slash ? (int)(slash - name) : 0, name),
                          .file = hf_asprintf("%s/%s", d->path, name),
                          .partial = hf_asprintf("%s/%s~", d->path, name)};
}

static void paths_free(struct paths *p)
{
    hf_free(p->folder);
    hf_free(p->file);
    hf_free(p->partial);
}

static int explain(struct hf_object_call *call, int err, const char *action, const char *path)
{
    return err != 0 ? object_fail(call, err, "cannot %s %s: %s", action, path, hf_strerror(err)) : 0;
}

static int write_file(struct hf_fs *fs, const char *path, const struct hf_object_source *source,
                      struct hf_object_call *call)
{
    uint64_t offset = 0, synced = 0;
    struct hf_file *file;
    int err = explain(call, fs->open(fs, path, HF_FS_WRITE | HF_FS_CREATE, &file), "create", path);

    if (err != 0)
        return err;
    err = explain(call, fs->truncate(fs, file, 0), "truncate", path);
    while (err == 0 && offset < source->length) {
        struct hf_slice piece = {0};

        err = object_read_source(source, offset, &piece, call);
        if (err == 0)
            err = explain(call, fs->write(fs, file, offset, piece.ptr, piece.len), "write", path);
        offset += piece.len;
        if (err == 0 && offset - synced >= SYNC_BYTES) {
            err = explain(call, fs->sync(fs, file), "sync", path);
            synced = offset;
        }
    }
    if (err == 0)
        err = explain(call, fs->sync(fs, file), "sync", path);
    fs->close(fs, file);
    return err;
}

static int make_folder(const struct directory *d, const char *folder, struct hf_object_call *call)
{
    int err = strcmp(folder, d->path) != 0 ? d->fs->mkdir(d->fs, folder) : 0;

    if (err != 0 && err != HF_E_EXISTS)
        return explain(call, err, "create", folder);
    return explain(call, d->fs->sync_dir(d->fs, d->path), "sync", d->path);
}

static int put(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
               struct hf_object_call *call)
{
    struct directory *d = (struct directory *)store;
    struct paths p = paths_of(d, name);
    int err = object_check_name(name, call);

    if (err == 0)
        err = make_folder(d, p.folder, call);
    if (err == 0 && (err = write_file(d->fs, p.partial, source, call)) != 0)
        (void)!d->fs->unlink(d->fs, p.partial); /* otherwise `remove` deletes it */
    if (err == 0)
        err = explain(call, d->fs->rename(d->fs, p.partial, p.file), "rename", p.partial);
    if (err == 0)
        err = explain(call, d->fs->sync_dir(d->fs, p.folder), "sync", p.folder);
    paths_free(&p);
    return err;
}

static int get(struct hf_object_store *store, const char *name, uint64_t offset, void *into, size_t n,
               struct hf_object_call *call)
{
    struct directory *d = (struct directory *)store;
    struct paths p = paths_of(d, name);
    struct hf_file *file = NULL;
    size_t got = 0;
    int err = object_check_name(name, call);

    if (err == 0)
        err = explain(call, d->fs->open(d->fs, p.file, HF_FS_READ, &file), "open", p.file);
    if (err == 0) {
        err = explain(call, d->fs->read(d->fs, file, offset, into, n, &got), "read", p.file);
        d->fs->close(d->fs, file);
    }
    if (err == 0 && got != n)
        err = object_fail(call, HF_E_CORRUPT, "%s is too short", p.file);
    paths_free(&p);
    return err;
}

static int delete_file(struct hf_fs *fs, const char *path, struct hf_object_call *call)
{
    int err = fs->unlink(fs, path);

    return err != HF_E_NOENT ? explain(call, err, "delete", path) : 0;
}

static int remove_object(struct hf_object_store *store, const char *name, struct hf_object_call *call)
{
    struct directory *d = (struct directory *)store;
    struct paths p = paths_of(d, name);
    int err = object_check_name(name, call);

    if (err == 0)
        err = delete_file(d->fs, p.partial, call);
    if (err == 0)
        err = delete_file(d->fs, p.file, call);
    if (err == 0) {
        err = d->fs->sync_dir(d->fs, p.folder);
        if (err == HF_E_NOENT) /* the object is known to be absent only if the store itself is there */
            err = d->fs->sync_dir(d->fs, d->path);
        err = explain(call, err, "sync", p.folder);
    }
    paths_free(&p);
    return err;
}

static void close_directory(struct hf_object_store *store)
{
    hf_free(((struct directory *)store)->path);
    hf_free(store);
}

struct hf_object_store *object_open_directory(struct hf_fs *fs, const char *path)
{
    struct directory *d = hf_malloc(sizeof *d);

    *d = (struct directory){.store = {.put = put, .get = get, .remove = remove_object, .close = close_directory},
                            .fs = fs,
                            .path = hf_strdup(path)};
    return &d->store;
}
