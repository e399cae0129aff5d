/* disk.c: see disk.h. A file keeps its current bytes, its bytes at the last sync, and the changes since. Directory
 * changes are records in one ordered list. As in a journaling file system, a crash keeps a prefix of that list, which
 * includes at least everything before the last sync_dir. */
#include "sim/disk.h"

#include "base/diskwait.h"
#include "base/mem.h"
#include "sim/hash.h"
#include "sim/pages.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SECTOR 512u

struct change { /* to a file's bytes since its last sync */
    struct change *next;
    enum { CHANGE_WRITE, CHANGE_ZEROES, CHANGE_SIZE } kind;
    bool is_late;          /* after the sync that the power loss interrupted: never happened */
    uint64_t offset, size; /* SIZE: from which size to which */
    uint8_t data[];        /* of a WRITE */
};

struct inode {
    unsigned refs; /* names, handles and records */
    struct hf_sim_pages now, durable;
    struct change *changes, **tail;
    bool is_dir; /* only of a strict disk */
    struct hf_file *locked_by;
    bool is_unsure;    /* a sync failed: what is cached may not be what the disk has */
    unsigned n_losses; /* syncs that lost changes: each handle that was open then is told once */
};

struct name {
    struct name *next;
    char *path;
    struct inode *inode;
};

struct name_change { /* not yet durable; inode NULL = the name goes away */
    struct name_change *next;
    char *path;
    struct inode *inode;
    bool is_group_end; /* a rename is two records that survive together */
    bool is_late;
};

struct hf_sim_disk {
    struct hf_fs ops;
    struct name *now, *durable;
    struct name_change *changes, **tail;
    bool no_sync, is_late;
    bool is_strict;
    uint64_t bytes_max, used, done;
    uint64_t syncs, n_changes;
    struct hf_sim_disk_synced synced;
    struct {
        int mask, err;
        uint64_t countdown;
        bool sticky;
        bool is_lossy;       /* a sync that fails loses some of what it was to write */
        char part[40];       /* of the path; "" = any */
        struct hf_prng prng; /* what is lost */
        struct hf_sim_disk_failure last;
        uint64_t n;
    } fault;
    uint64_t refused; /* writes that found the disk full */
    int open_files;
};

struct hf_file {
    struct inode *inode;
    bool writable;
    unsigned n_losses; /* that it was told of */
    char path[];
};

static struct hf_sim_disk *self(struct hf_fs *fs)
{
    return (struct hf_sim_disk *)(void *)fs;
}

static int note_failure(struct hf_sim_disk *f, int op, const char *path, int err)
{
    f->fault.n++;
    f->fault.last.op = op;
    snprintf(f->fault.last.path, sizeof f->fault.last.path, "%s", path);
    return err;
}

static int tick(struct hf_sim_disk *f, int op, const char *path)
{
    hf_diskwait_check(path);
    f->done++;
    f->syncs += op == HF_SIM_SYNC;
    f->n_changes += op == HF_SIM_SYNC || op == HF_SIM_WRITE;
    hf_sim_note((uint64_t)op, &f->done, sizeof f->done);
    if (f->fault.countdown == 0 || !(f->fault.mask & op) || (f->fault.part[0] && !strstr(path, f->fault.part)))
        return 0;
    if (--f->fault.countdown > 0)
        return 0;
    if (f->fault.sticky)
        f->fault.countdown = 1;
    return note_failure(f, op, path, f->fault.err);
}

static struct inode *inode_new(void)
{
    struct inode *i = hf_calloc(1, sizeof *i);

    i->tail = &i->changes;
    return i;
}

static void drop_changes(struct inode *i)
{
    struct change *c;

    while ((c = i->changes) != NULL) {
        i->changes = c->next;
        hf_free(c);
    }
    i->tail = &i->changes;
}

static void inode_unref(struct inode *i)
{
    if (!i || --i->refs > 0)
        return;
    drop_changes(i);
    hf_sim_pages_free(&i->now);
    hf_sim_pages_free(&i->durable);
    hf_free(i);
}

static struct inode *inode_ref(struct inode *i)
{
    if (i)
        i->refs++;
    return i;
}

static struct name **find(struct name **list, const char *path)
{
    while (*list && strcmp((*list)->path, path) < 0)
        list = &(*list)->next;
    return list;
}

static struct inode *lookup(struct name **list, const char *path)
{
    struct name *n = *find(list, path);

    return n && strcmp(n->path, path) == 0 ? n->inode : NULL;
}

static bool is_root(const char *dir)
{
    return dir[0] == 0 || strcmp(dir, "/") == 0 || strcmp(dir, ".") == 0;
}

/* Whether `path` lies directly in `dir`. */
static bool is_in(const char *path, const char *dir)
{
    const char *slash = strrchr(path, '/');
    size_t n = slash ? (size_t)(slash - path) : 0;

    return is_root(dir) ? n == 0 : strlen(dir) == n && memcmp(path, dir, n) == 0;
}

static bool is_dir(struct name **list, const char *path)
{
    const struct inode *i = lookup(list, path);

    return is_root(path) || (i && i->is_dir);
}

static bool has_parent(struct name **list, const char *path)
{
    char *dir = hf_strdup(path), *slash = strrchr(dir, '/');
    bool found;

    if (slash)
        *slash = 0;
    found = !slash || is_dir(list, dir);
    hf_free(dir);
    return found;
}

static void set_name(struct name **list, const char *path, struct inode *inode)
{
    struct name **at = find(list, path), *n = *at;

    inode_ref(inode);
    if (n && strcmp(n->path, path) == 0) {
        inode_unref(n->inode);
        n->inode = inode;
        if (!inode) {
            *at = n->next;
            hf_free(n->path);
            hf_free(n);
        }
        return;
    }
    if (!inode)
        return;
    n = hf_calloc(1, sizeof *n);
    n->path = hf_strdup(path);
    n->inode = inode;
    n->next = *at;
    *at = n;
}

static void record(struct hf_sim_disk *f, const char *path, struct inode *inode, bool is_group_end)
{
    struct name_change *c = hf_calloc(1, sizeof *c);

    c->path = hf_strdup(path);
    c->inode = inode_ref(inode);
    c->is_group_end = is_group_end;
    c->is_late = f->is_late;
    *f->tail = c;
    f->tail = &c->next;
    set_name(&f->now, path, inode);
}

static int grow(struct hf_sim_disk *f, uint64_t before, uint64_t after)
{
    if (after > before && f->bytes_max != 0 && f->used + (after - before) > f->bytes_max) {
        f->refused++;
        return HF_E_NOSPC;
    }
    f->used = f->used + after - before;
    return 0;
}

static void add_change(struct inode *i, struct change *c)
{
    c->next = NULL;
    *i->tail = c;
    i->tail = &c->next;
}

static void redo(struct hf_sim_pages *p, const struct change *c)
{
    if (c->kind == CHANGE_SIZE)
        hf_sim_pages_resize(p, c->size);
    else
        hf_sim_pages_write(p, c->offset, c->kind == CHANGE_WRITE ? c->data : NULL, (size_t)c->size);
}

/* Now, and for whoever asks later what was not synced. `data` NULL: only the size changes. */
static void change(const struct hf_sim_disk *f, struct inode *i, uint64_t offset, const void *data, uint64_t size)
{
    const uint8_t *bytes = data;
    bool is_zero = data && size >= SECTOR && bytes[0] == 0 && memcmp(bytes, bytes + 1, (size_t)size - 1) == 0;
    size_t kept = data && !is_zero ? (size_t)size : 0;
    struct change *c = hf_malloc(sizeof *c + kept);

    c->kind = !data ? CHANGE_SIZE : is_zero ? CHANGE_ZEROES : CHANGE_WRITE;
    c->is_late = f->is_late;
    c->offset = offset;
    c->size = size;
    if (kept > 0)
        memcpy(c->data, data, kept);
    add_change(i, c);
    redo(&i->now, c);
}

/* ---- operations --------------------------------------------------------------------------------------- */

static int fs_open(struct hf_fs *fs, const char *path, int flags, struct hf_file **out)
{
    struct hf_sim_disk *f = self(fs);
    struct inode *i = lookup(&f->now, path);
    int rc = tick(f, HF_SIM_META, path);

    if (rc < 0)
        return rc;
    hf_sim_note((uint64_t)flags, path, strlen(path));
    if (i && (flags & HF_FS_CREATE) && (flags & HF_FS_EXCL))
        return HF_E_EXISTS;
    if (i && i->is_dir)
        return HF_E_INVALID;
    if (!i) {
        if (!(flags & HF_FS_CREATE) || (f->is_strict && !has_parent(&f->now, path)))
            return HF_E_NOENT;
        i = inode_new();
        record(f, path, i, true);
    }
    *out = hf_calloc(1, sizeof **out + strlen(path) + 1);
    memcpy((*out)->path, path, strlen(path) + 1);
    (*out)->inode = inode_ref(i);
    (*out)->writable = flags & HF_FS_WRITE;
    (*out)->n_losses = i->n_losses;
    f->open_files++;
    return 0;
}

static void fs_close(struct hf_fs *fs, struct hf_file *file)
{
    hf_diskwait_check("close");
    if (file->inode->locked_by == file)
        file->inode->locked_by = NULL;
    inode_unref(file->inode);
    hf_free(file);
    self(fs)->open_files--;
}

static int fs_read(struct hf_fs *fs, struct hf_file *file, uint64_t offset, void *buf, size_t n, size_t *got)
{
    int rc = tick(self(fs), HF_SIM_READ, file->path);

    *got = 0;
    if (rc < 0)
        return rc;
    *got = hf_sim_pages_read(&file->inode->now, offset, buf, n);
    hf_sim_note(offset, buf, *got);
    return 0;
}

static int fs_write(struct hf_fs *fs, struct hf_file *file, uint64_t offset, const void *buf, size_t n)
{
    struct hf_sim_disk *f = self(fs);
    struct inode *i = file->inode;
    int rc = tick(f, HF_SIM_WRITE, file->path);

    if (rc == 0 && !file->writable)
        return HF_E_PERM;
    if (rc == 0 && offset + n > i->now.len)
        rc = grow(f, i->now.len, offset + n);
    if (rc < 0) {
        n = f->is_strict ? (size_t)hf_prng_below(&f->fault.prng, n + 1) : 0;
        if (n == 0 || (offset + n > i->now.len && grow(f, i->now.len, offset + n) < 0))
            return rc;
    }
    hf_sim_note(offset, buf, n);
    change(f, i, offset, buf, n);
    return rc;
}

/* All changes are durable: as long as none was lost, the file is then what it is now. */
static void make_durable(struct inode *i)
{
    for (const struct change *c = i->changes; c; c = c->next)
        if (i->is_unsure)
            redo(&i->durable, c);
        else if (c->kind == CHANGE_SIZE)
            hf_sim_pages_copy_range(&i->durable, &i->now, c->offset < c->size ? c->offset : c->size,
                                    c->offset < c->size ? c->size - c->offset : c->offset - c->size);
        else
            hf_sim_pages_copy_range(&i->durable, &i->now, c->offset, c->size);
}

/* As Linux does it: what could not be written counts as written from now on. It may have reached the disk. */
static void lose_changes(struct hf_sim_disk *f, struct inode *i)
{
    struct change **at = &i->changes;

    i->is_unsure = true;
    while (*at) {
        struct change *c = *at;

        if (hf_prng_below(&f->fault.prng, 3) == 0) {
            at = &c->next;
            continue;
        }
        *at = c->next;
        hf_free(c);
    }
    i->tail = at;
}

static void count_synced(struct hf_sim_disk *f, const struct inode *i)
{
    uint64_t bytes = 0;

    for (const struct change *c = i->changes; c; c = c->next)
        bytes += c->kind == CHANGE_SIZE ? 0 : c->size;
    f->synced.bytes += bytes;
    if (bytes > f->synced.most_bytes)
        f->synced.most_bytes = bytes;
}

static int fs_sync(struct hf_fs *fs, struct hf_file *file)
{
    struct hf_sim_disk *f = self(fs);
    struct inode *i = file->inode;
    int rc = tick(f, HF_SIM_SYNC, file->path);

    f->is_late |= f->no_sync;
    if (rc < 0 && f->fault.is_lossy) {
        lose_changes(f, i);
        file->n_losses = ++i->n_losses;
    }
    if (rc < 0 || f->no_sync)
        return rc;
    count_synced(f, i);
    make_durable(i);
    drop_changes(i);
    if (file->n_losses == i->n_losses)
        return 0;
    /* Another handle's sync lost what this one may have written. */
    file->n_losses = i->n_losses;
    return note_failure(f, HF_SIM_SYNC, file->path, HF_E_IO);
}

static int fs_truncate(struct hf_fs *fs, struct hf_file *file, uint64_t size)
{
    struct hf_sim_disk *f = self(fs);
    struct inode *i = file->inode;
    int rc = tick(f, HF_SIM_WRITE, file->path);

    if (rc == 0)
        rc = grow(f, i->now.len, size);
    if (rc < 0)
        return rc;
    hf_sim_note(size, NULL, 0);
    change(f, i, i->now.len, NULL, size);
    return 0;
}

static int fs_allocate(struct hf_fs *fs, struct hf_file *file, uint64_t size)
{
    return size > file->inode->now.len ? fs_truncate(fs, file, size) : tick(self(fs), HF_SIM_WRITE, file->path);
}

static int fs_size(struct hf_fs *fs, struct hf_file *file, uint64_t *out)
{
    (void)fs;
    *out = file->inode->now.len;
    return 0;
}

static int fs_lock(struct hf_fs *fs, struct hf_file *file)
{
    if (!self(fs)->is_strict)
        return 0;
    if (file->inode->locked_by && file->inode->locked_by != file)
        return HF_E_LOCKED;
    file->inode->locked_by = file;
    return 0;
}

static int fs_mkdir(struct hf_fs *fs, const char *path)
{
    struct hf_sim_disk *f = self(fs);
    int rc = tick(f, HF_SIM_META, path);
    struct inode *i;

    f->n_changes++;
    if (rc < 0 || !f->is_strict)
        return rc;
    if (is_root(path) || lookup(&f->now, path))
        return HF_E_EXISTS;
    if (!has_parent(&f->now, path))
        return HF_E_NOENT;
    i = inode_new();
    i->is_dir = true;
    record(f, path, i, true);
    return 0;
}

static int fs_rename(struct hf_fs *fs, const char *from, const char *to)
{
    struct hf_sim_disk *f = self(fs);
    struct inode *i = lookup(&f->now, from), *old = lookup(&f->now, to);
    int rc = tick(f, HF_SIM_META, from);

    f->n_changes++;
    if (rc < 0)
        return rc;
    if (!i || (f->is_strict && !has_parent(&f->now, to)))
        return HF_E_NOENT;
    hf_sim_note(0, from, strlen(from));
    hf_sim_note(0, to, strlen(to));
    if (old && old != i)
        f->used -= old->now.len < f->used ? old->now.len : f->used;
    record(f, to, i, false);
    record(f, from, NULL, true);
    return 0;
}

static int fs_unlink(struct hf_fs *fs, const char *path)
{
    struct hf_sim_disk *f = self(fs);
    struct inode *i = lookup(&f->now, path);
    int rc = tick(f, HF_SIM_META, path);

    f->n_changes++;
    if (rc < 0)
        return rc;
    if (!i)
        return HF_E_NOENT;
    hf_sim_note(0, path, strlen(path));
    f->used -= i->now.len < f->used ? i->now.len : f->used;
    record(f, path, NULL, true);
    return 0;
}

static int fs_sync_dir(struct hf_fs *fs, const char *path)
{
    struct hf_sim_disk *f = self(fs);
    struct name_change **at = &f->changes, *c;
    bool is_first = true, is_meant = true;
    int rc = tick(f, HF_SIM_SYNC, path);

    f->is_late |= f->no_sync;
    if (rc < 0 || f->no_sync)
        return rc;
    if (f->is_strict && !is_dir(&f->now, path))
        return HF_E_NOENT;
    while ((c = *at) != NULL) {
        if (f->is_strict && is_first)
            is_meant = is_in(c->path, path) || (!c->is_group_end && is_in(c->next->path, path));
        is_first = c->is_group_end;
        if (!is_meant) {
            at = &c->next;
            continue;
        }
        set_name(&f->durable, c->path, c->inode);
        *at = c->next;
        inode_unref(c->inode);
        hf_free(c->path);
        hf_free(c);
    }
    f->tail = at;
    return 0;
}

static int fs_list(struct hf_fs *fs, const char *path, void (*cb)(void *data, const char *name), void *data)
{
    struct hf_sim_disk *f = self(fs);
    int rc = tick(f, HF_SIM_META, path);
    char **names = NULL;
    size_t count = 0;

    if (rc < 0)
        return rc;
    if (f->is_strict && !is_dir(&f->now, path))
        return HF_E_NOENT;
    for (struct name *i = f->now; i; i = i->next)
        if (is_in(i->path, path)) {
            const char *slash = strrchr(i->path, '/');

            names = hf_realloc(names, (count + 1) * sizeof *names);
            names[count++] = hf_strdup(slash ? slash + 1 : i->path);
        }
    for (size_t i = 0; i < count; i++) { /* the callback may change the directory */
        cb(data, names[i]);
        hf_free(names[i]);
    }
    hf_free(names);
    return 0;
}

/* Only a strict disk has directories. */
static int fs_scan(struct hf_fs *fs, const char *path, void (*cb)(void *data, const char *name, bool is_dir),
                   void *data)
{
    struct hf_sim_disk *f = self(fs);
    int rc = tick(f, HF_SIM_META, path);

    if (rc < 0)
        return rc;
    if (f->is_strict && !is_dir(&f->now, path))
        return HF_E_NOENT;
    for (const struct name *i = f->now; i; i = i->next)
        if (is_in(i->path, path))
            cb(data, strchr(i->path, '/') ? strrchr(i->path, '/') + 1 : i->path, i->inode->is_dir);
    return 0;
}

static int fs_create_unique(struct hf_fs *fs, const char *dir, bool is_for_group, char **path, struct hf_file **out)
{
    int rc = HF_E_EXISTS;

    (void)is_for_group;
    while (rc == HF_E_EXISTS) { /* the counter starts again after a crash */
        *path = hf_asprintf("%s/%llu", dir, (unsigned long long)self(fs)->done);
        if ((rc = fs_open(fs, *path, HF_FS_WRITE | HF_FS_CREATE | HF_FS_EXCL, out)) != 0) {
            hf_free(*path);
            *path = NULL;
        }
    }
    return rc;
}

static int fs_rename_new(struct hf_fs *fs, const char *from, const char *to)
{
    return lookup(&self(fs)->now, to) ? HF_E_EXISTS : fs_rename(fs, from, to);
}

static int fs_rmdir(struct hf_fs *fs, const char *path)
{
    for (const struct name *i = self(fs)->now; i; i = i->next)
        if (is_in(i->path, path))
            return HF_E_EXISTS;
    return fs_unlink(fs, path);
}

static int fs_free_bytes(struct hf_fs *fs, const char *path, uint64_t *out)
{
    struct hf_sim_disk *f = self(fs);

    (void)path;
    *out = f->bytes_max == 0 ? UINT64_C(1) << 40 : f->bytes_max > f->used ? f->bytes_max - f->used : 0;
    return 0;
}

/* ---- control ------------------------------------------------------------------------------------------ */

struct hf_sim_disk *hf_sim_disk_new(void)
{
    struct hf_sim_disk *f = hf_calloc(1, sizeof *f);

    f->ops = (struct hf_fs){.open = fs_open,
                            .close = fs_close,
                            .read = fs_read,
                            .write = fs_write,
                            .sync = fs_sync,
                            .truncate = fs_truncate,
                            .allocate = fs_allocate,
                            .size = fs_size,
                            .lock = fs_lock,
                            .mkdir = fs_mkdir,
                            .rename = fs_rename,
                            .unlink = fs_unlink,
                            .sync_dir = fs_sync_dir,
                            .list = fs_list,
                            .free_bytes = fs_free_bytes,
                            .create_unique = fs_create_unique,
                            .rename_new = fs_rename_new,
                            .rmdir = fs_rmdir,
                            .scan = fs_scan};
    f->tail = &f->changes;
    return f;
}

void hf_sim_disk_be_strict(struct hf_sim_disk *f, uint64_t seed)
{
    f->is_strict = true;
    hf_prng_seed(&f->fault.prng, seed);
}

struct hf_fs *hf_sim_disk_ops(struct hf_sim_disk *f)
{
    return &f->ops;
}

static void free_names(struct name *n)
{
    while (n) {
        struct name *next = n->next;

        inode_unref(n->inode);
        hf_free(n->path);
        hf_free(n);
        n = next;
    }
}

void hf_sim_disk_free(struct hf_sim_disk *f)
{
    struct name_change *c;

    if (!f)
        return;
    free_names(f->now);
    free_names(f->durable);
    while ((c = f->changes) != NULL) {
        f->changes = c->next;
        inode_unref(c->inode);
        hf_free(c->path);
        hf_free(c);
    }
    hf_free(f);
}

/* What is left of a file after the power went: the synced bytes and, of each later write, all, nothing, or some of its
 * sectors. Without a generator, the synced bytes alone. */
static struct inode *survivor(const struct inode *i, struct hf_prng *prng)
{
    struct inode *s = inode_new();

    s->is_dir = i->is_dir;
    hf_sim_pages_copy(&s->now, &i->durable);
    for (const struct change *c = prng ? i->changes : NULL; c; c = c->next) {
        uint64_t fate = hf_prng_below(prng, 3);

        if (fate == 0 || c->is_late)
            continue;
        if (c->kind == CHANGE_SIZE) {
            redo(&s->now, c);
            continue;
        }
        for (uint64_t at = 0; at < c->size;) {
            uint64_t end = (c->offset + at) / SECTOR * SECTOR + SECTOR - c->offset;

            if (end > c->size)
                end = c->size;
            if (fate == 1 || hf_prng_below(prng, 2) == 0)
                hf_sim_pages_write(&s->now, c->offset + at, c->kind == CHANGE_WRITE ? c->data + at : NULL,
                                   (size_t)(end - at));
            at = end;
        }
    }
    hf_sim_pages_copy(&s->durable, &s->now);
    return s;
}

/* The first changes survive. */
static void keep_some_names(const struct hf_sim_disk *f, struct name **names, struct hf_prng *prng)
{
    size_t total = 0, keep;

    for (const struct name_change *c = f->changes; c; c = c->next)
        total += !c->is_late;
    keep = (size_t)hf_prng_below(prng, total + 1);
    for (const struct name_change *c = f->changes; c && keep > 0; c = c->next) {
        if (c->is_late)
            continue;
        set_name(names, c->path, c->inode);
        if (keep > 1 || c->is_group_end)
            keep--;
    }
}

/* Each change survives or not; a name whose directory did not is lost with it. */
static void keep_any_names(const struct hf_sim_disk *f, struct name **names, struct hf_prng *prng)
{
    bool is_first = true, is_kept = false;

    for (const struct name_change *c = f->changes; c; c = c->next) {
        if (is_first)
            is_kept = hf_prng_below(prng, 2) == 0;
        is_first = c->is_group_end;
        if (is_kept && !c->is_late)
            set_name(names, c->path, c->inode);
    }
    for (struct name **at = names; *at;) /* a directory comes before what is in it */
        if (has_parent(names, (*at)->path))
            at = &(*at)->next;
        else
            set_name(names, (*at)->path, NULL);
}

struct hf_sim_disk *hf_sim_disk_crash(struct hf_sim_disk *f, struct hf_prng *prng)
{
    struct hf_sim_disk *n = hf_sim_disk_new();
    struct name *names = NULL;

    for (struct name *i = f->durable; i; i = i->next)
        set_name(&names, i->path, i->inode);
    if (prng)
        (f->is_strict ? keep_any_names : keep_some_names)(f, &names, prng);
    for (struct name *i = names; i; i = i->next) {
        struct inode *s = survivor(i->inode, prng);

        set_name(&n->now, i->path, s);
        set_name(&n->durable, i->path, s);
        n->used += s->now.len;
    }
    free_names(names);
    n->bytes_max = f->bytes_max;
    n->is_strict = f->is_strict;
    n->fault.prng = f->fault.prng;
    return n;
}

/* The same file on another disk: what is cached, and what is not on the disk yet. */
static struct inode *duplicate(const struct inode *i, struct hf_prng *prng)
{
    struct inode *d = inode_new();

    d->is_dir = i->is_dir;
    hf_sim_pages_copy(&d->durable, &i->durable);
    hf_sim_pages_copy(&d->now, &i->durable);
    for (const struct change *c = i->changes; c; c = c->next)
        if (!c->is_late) {
            add_change(d, hf_memdup(c, sizeof *c + (c->kind == CHANGE_WRITE ? (size_t)c->size : 0)));
            redo(&d->now, c);
        }
    /* What could not be written stays in memory for a while, or not. */
    if (i->is_unsure && hf_prng_below(prng, 2) == 0) {
        d->is_unsure = true;
        hf_sim_pages_copy(&d->now, &i->now);
    }
    return d;
}

struct twin {
    const struct inode *of;
    struct inode *is;
};

static struct inode *twin_of(struct twin **twins, size_t *n, const struct inode *i, struct hf_prng *prng)
{
    if (!i)
        return NULL;
    for (size_t k = 0; k < *n; k++)
        if ((*twins)[k].of == i)
            return (*twins)[k].is;
    *twins = hf_realloc(*twins, (*n + 1) * sizeof **twins);
    (*twins)[*n] = (struct twin){.of = i, .is = inode_ref(duplicate(i, prng))};
    return (*twins)[(*n)++].is;
}

struct hf_sim_disk *hf_sim_disk_exit(struct hf_sim_disk *f, struct hf_prng *prng)
{
    struct hf_sim_disk *n = hf_sim_disk_new();
    struct twin *twins = NULL;
    size_t n_twins = 0;

    for (const struct name *i = f->durable; i; i = i->next) {
        struct inode *t = twin_of(&twins, &n_twins, i->inode, prng);

        set_name(&n->durable, i->path, t);
        set_name(&n->now, i->path, t);
    }
    for (const struct name_change *c = f->changes; c; c = c->next)
        if (!c->is_late)
            record(n, c->path, twin_of(&twins, &n_twins, c->inode, prng), c->is_group_end);
    for (const struct name *i = n->now; i; i = i->next)
        n->used += i->inode->now.len;
    for (size_t k = 0; k < n_twins; k++)
        inode_unref(twins[k].is);
    hf_free(twins);
    n->bytes_max = f->bytes_max;
    n->is_strict = f->is_strict;
    n->fault.prng = f->fault.prng;
    return n;
}

void hf_sim_disk_stop_syncing(struct hf_sim_disk *f)
{
    f->no_sync = true;
    f->is_late = false;
}

void hf_sim_disk_fail(struct hf_sim_disk *f, int op_mask, uint64_t n, int err, bool sticky)
{
    f->fault.mask = op_mask;
    f->fault.err = err;
    f->fault.countdown = n;
    f->fault.sticky = sticky;
    f->fault.is_lossy = false;
    f->fault.part[0] = 0;
}

void hf_sim_disk_fail_at(struct hf_sim_disk *f, int op_mask, const char *part, uint64_t n, int err, bool sticky,
                         uint64_t seed)
{
    hf_sim_disk_fail(f, op_mask, n, err, sticky);
    snprintf(f->fault.part, sizeof f->fault.part, "%s", part);
    f->fault.is_lossy = true;
    hf_prng_seed(&f->fault.prng, seed);
}

uint64_t hf_sim_disk_failures(const struct hf_sim_disk *f, struct hf_sim_disk_failure *last)
{
    if (last)
        *last = f->fault.last;
    return f->fault.n;
}

uint64_t hf_sim_disk_refused(const struct hf_sim_disk *f)
{
    return f->refused;
}

void hf_sim_disk_limit(struct hf_sim_disk *f, uint64_t bytes_max)
{
    f->bytes_max = bytes_max;
}

static void set_bytes(struct inode *i, uint64_t offset, const void *bytes, size_t n)
{
    hf_sim_pages_write(&i->now, offset, bytes, n);
    if (offset + n <= i->durable.len)
        hf_sim_pages_write(&i->durable, offset, bytes, n);
}

bool hf_sim_disk_flip(struct hf_sim_disk *f, const char *path, uint64_t offset, int bit)
{
    struct inode *i = lookup(&f->now, path);
    uint8_t byte;

    if (!i || hf_sim_pages_read(&i->now, offset, &byte, 1) == 0)
        return false;
    byte ^= (uint8_t)(1u << bit);
    set_bytes(i, offset, &byte, 1);
    return true;
}

void hf_sim_disk_each(struct hf_sim_disk *f, void (*cb)(void *data, const char *path, uint64_t size), void *data)
{
    for (const struct name *i = f->now; i; i = i->next)
        if (!i->inode->is_dir)
            cb(data, i->path, i->inode->now.len);
}

size_t hf_sim_disk_look(struct hf_sim_disk *f, const char *path, uint64_t offset, void *out, size_t n)
{
    const struct inode *i = lookup(&f->now, path);

    return i ? hf_sim_pages_read(&i->now, offset, out, n) : 0;
}

bool hf_sim_disk_overwrite(struct hf_sim_disk *f, const char *path, uint64_t offset, const void *bytes, size_t n)
{
    struct inode *i = lookup(&f->now, path);

    if (!i || offset + n > i->now.len)
        return false;
    set_bytes(i, offset, bytes, n);
    return true;
}

void hf_sim_disk_write_back(struct hf_sim_disk *f, const char *path)
{
    struct inode *i = lookup(&f->now, path);

    if (!i)
        return;
    make_durable(i);
    drop_changes(i);
    set_name(&f->durable, path, i);
}

bool hf_sim_disk_shorten(struct hf_sim_disk *f, const char *path, uint64_t size)
{
    struct inode *i = lookup(&f->now, path);

    if (!i || size >= i->now.len)
        return false;
    f->used -= i->now.len - size;
    hf_sim_pages_resize(&i->now, size);
    if (i->durable.len > size)
        hf_sim_pages_resize(&i->durable, size);
    return true;
}

uint64_t hf_sim_disk_used(const struct hf_sim_disk *f)
{
    return f->used;
}

uint64_t hf_sim_disk_ops_done(const struct hf_sim_disk *f)
{
    return f->done;
}

struct hf_sim_disk_synced hf_sim_disk_take_synced(struct hf_sim_disk *f)
{
    struct hf_sim_disk_synced synced = f->synced;

    f->synced = (struct hf_sim_disk_synced){0};
    return synced;
}

uint64_t hf_sim_disk_syncs(const struct hf_sim_disk *f)
{
    return f->syncs;
}

uint64_t hf_sim_disk_changes(const struct hf_sim_disk *f)
{
    return f->n_changes;
}

int hf_sim_disk_open_files(const struct hf_sim_disk *f)
{
    return f->open_files;
}
