/* disk.c: the nodes' disks. Preloaded libraries make calls fail or hang (tests/cluster/disk_shim.c describes the rules)
 * and record unsynced writes (undo_shim.c). This file undoes those writes as a power loss would: per file, all of them,
 * none, or individual sectors. If mounting is permitted, each node has its own small file system, which can be
 * filled. */
#include "jepsen/run.h"
#include "jepsen/undo.h"

#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#define SECTOR     512u
#define FILES_MAX  64u
#define DISK_BYTES "256m"
#define PATH_BYTES 512u

/* ---- file systems of their own ---- */

bool hj_disks_open(struct hj_cluster *c)
{
    if (mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
        return false;
    for (unsigned i = 0; i < c->n; i++) {
        struct hj_node *node = &c->nodes[i];

        if ((mkdir(node->dir, 0755) != 0 && errno != EEXIST) ||
            mount("none", node->dir, "tmpfs", 0, "size=" DISK_BYTES ",mode=755") != 0)
            return false;
        node->is_mounted = true;
    }
    return true;
}

void hj_disk_close(struct hj_node *node)
{
    char path[PATH_BYTES];

    if (node->is_mounted)
        umount2(node->dir, MNT_DETACH);
    node->is_mounted = false;
    for (unsigned i = 0; node->dir && i < 3; i++) {
        static const char *const ends[] = {"rules", "undo", "calls"};

        snprintf(path, sizeof path, "%s.%s", node->dir, ends[i]);
        unlink(path);
    }
}

bool hj_disk_fill(struct hj_node *node, bool full)
{
    char path[PATH_BYTES];
    static const char zeroes[65536];
    int fd;

    snprintf(path, sizeof path, "%s/filler", node->dir);
    if (!full)
        return unlink(path) == 0;
    node->is_hurt = true;
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0)
        return false;
    while (write(fd, zeroes, sizeof zeroes) > 0)
        continue;
    close(fd);
    return true;
}

/* ---- calls that fail ---- */

void hj_disk_rule(struct hj_node *node, const char *rule)
{
    char path[PATH_BYTES], temporary[PATH_BYTES];
    FILE *f;

    node->is_hurt |= rule != NULL;
    snprintf(path, sizeof path, "%s.rules", node->dir);
    snprintf(temporary, sizeof temporary, "%s.rules.new", node->dir);
    f = fopen(temporary, "w");
    if (!f)
        return;
    fprintf(f, "%s\n", rule ? rule : "");
    fclose(f);
    rename(temporary, path);
}

/* ---- loss of power ---- */

struct lost {
    struct hj_undo u;
    const char *path;
    const uint8_t *old;
};

struct fate {
    const char *path;
    uint64_t synced;
    unsigned how; /* 0: all is lost, 1: nothing, 2: by sectors */
    int fd;
};

static struct fate *fate_of(struct fate *all, unsigned *n, const char *path, struct hf_prng *rng)
{
    for (unsigned i = 0; i < *n; i++)
        if (strcmp(all[i].path, path) == 0)
            return &all[i];
    if (*n == FILES_MAX)
        return NULL;
    all[*n] = (struct fate){path, 0, (unsigned)hf_prng_below(rng, 3), open(path, O_RDWR | O_CLOEXEC)};
    return &all[(*n)++];
}

static void undo(const struct lost *l, const struct fate *f, struct hf_prng *rng)
{
    uint64_t end = l->u.offset + l->u.len;

    if (f->how == 0 || l->u.kind == HJ_UNDO_CUT) {
        if (l->u.old_len && pwrite(f->fd, l->old, l->u.old_len, (off_t)l->u.offset) < 0)
            return;
        if (l->u.size < end && l->u.kind == HJ_UNDO_WRITE)
            (void)!ftruncate(f->fd, (off_t)l->u.size);
        return;
    }
    for (uint64_t at = l->u.offset; at < end;) {
        static const uint8_t zeroes[SECTOR];
        uint64_t stop = (at / SECTOR + 1) * SECTOR, from = at - l->u.offset;
        uint64_t n = (stop < end ? stop : end) - at, have = from < l->u.old_len ? l->u.old_len - from : 0;

        if (hf_prng_below(rng, 2)) {
            if (have > n)
                have = n;
            if (have)
                (void)!pwrite(f->fd, l->old + from, have, (off_t)at);
            if (have < n)
                (void)!pwrite(f->fd, zeroes, n - have, (off_t)(at + have));
        }
        at += n;
    }
}

unsigned hj_disk_lose(struct hj_node *node, struct hf_prng *rng)
{
    char path[PATH_BYTES];
    struct hf_buf log = {0};
    struct lost *all;
    struct fate fates[FILES_MAX];
    unsigned n = 0, n_fates = 0, lost = 0;
    FILE *f;
    size_t got;

    snprintf(path, sizeof path, "%s.undo", node->dir);
    f = fopen(path, "r");
    if (!f)
        return 0;
    while ((got = fread(hf_buf_reserve(&log, 1 << 16), 1, 1 << 16, f)) > 0)
        log.len += got;
    fclose(f);
    all = hf_malloc((log.len / sizeof all->u + 1) * sizeof *all);
    for (size_t at = 0; at + sizeof all->u <= log.len;) {
        struct lost *l = &all[n];
        char *name;

        memcpy(&l->u, log.data + at, sizeof l->u);
        at += sizeof l->u;
        /* The last record may be cut by the end of the process: its write was not made. */
        if (at + l->u.path_len + l->u.old_len > log.len)
            break;
        name = hf_malloc(l->u.path_len + 1);
        memcpy(name, log.data + at, l->u.path_len);
        name[l->u.path_len] = 0;
        l->path = name;
        l->old = log.data + at + l->u.path_len;
        at += l->u.path_len + l->u.old_len;
        n++;
    }
    for (unsigned i = 0; i < n; i++) {
        struct fate *fate = fate_of(fates, &n_fates, all[i].path, rng);

        if (fate && all[i].u.kind == HJ_UNDO_SYNCED && all[i].u.number > fate->synced)
            fate->synced = all[i].u.number;
    }
    for (unsigned i = n; i-- > 0;) {
        struct fate *fate = fate_of(fates, &n_fates, all[i].path, rng);

        if (!fate || fate->fd < 0 || all[i].u.kind == HJ_UNDO_SYNCED || all[i].u.number <= fate->synced ||
            fate->how == 1)
            continue;
        undo(&all[i], fate, rng);
        lost++;
    }
    for (unsigned i = 0; i < n_fates; i++)
        if (fates[i].fd >= 0)
            close(fates[i].fd);
    for (unsigned i = 0; i < n; i++)
        hf_free((char *)all[i].path);
    hf_free(all);
    hf_buf_free(&log);
    unlink(path);
    return lost;
}
