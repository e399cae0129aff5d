/* temp.c: temporary files. See temp.h. */
#include "engine/temp.h"

#include "base/mem.h"

#define MEMORY_BYTES_MAX (UINT64_C(1) << 20)   /* of one file */
#define CHECK_BYTES      (UINT64_C(16) << 20)  /* between two checks of the free space */
#define RESERVE_BYTES    (UINT64_C(512) << 20) /* of free space that temporary files leave */
#define SHRINK_BYTES     (UINT64_C(32) << 20)  /* freed at once; see hf_fs_unlink_large */

/* The free space that must remain. The smaller amount is still as large as the files at the next check. */
static uint64_t reserve_of(const struct temp_space *space)
{
    uint64_t smaller = space->used + 2 * CHECK_BYTES;

    return space->may_use_reserve && smaller < RESERVE_BYTES ? smaller : RESERVE_BYTES;
}

int temp_charge(struct temp_space *space, uint64_t bytes)
{
    if (space->used + bytes > space->limit)
        return HF_E_LIMIT;
    if (space->unchecked > space->used) /* the rest has been released */
        space->unchecked = space->used;
    if (space->unchecked + bytes >= CHECK_BYTES) {
        uint64_t available;
        int err = space->fs->free_bytes(space->fs, space->dir, &available);

        if (err != 0)
            return err;
        if (available < reserve_of(space) + bytes)
            return HF_E_NOSPC;
        space->unchecked = 0;
    } else {
        space->unchecked += bytes;
    }
    space->used += bytes;
    return 0;
}

bool temp_has_room(const struct temp_space *space, uint64_t bytes, uint64_t other_bytes)
{
    uint64_t available;

    return space->fs == NULL ||
           (space->used + bytes <= space->limit && space->fs->free_bytes(space->fs, space->dir, &available) == 0 &&
            available >= RESERVE_BYTES + bytes + other_bytes);
}

int temp_create(struct temp_space *space, struct hf_file **out)
{
    struct hf_file *file;
    char *path;
    int err = space->fs->create_unique(space->fs, space->dir, false, &path, &file);

    if (err != 0)
        return err;
    err = space->fs->unlink(space->fs, path);
    hf_free(path);
    if (err != 0)
        space->fs->close(space->fs, file);
    else
        *out = file;
    return err;
}

void temp_destroy(struct temp_space *space, struct hf_file *file, uint64_t size, uint64_t charged)
{
    space->used -= charged;
    if (file == NULL)
        return;
    while (charged > SHRINK_BYTES && size > SHRINK_BYTES &&
           space->fs->truncate(space->fs, file, size - SHRINK_BYTES) == 0)
        size -= SHRINK_BYTES;
    space->fs->close(space->fs, file);
}

int temp_read(struct temp_space *space, struct temp_file *t, uint64_t offset, void *out, size_t n, size_t *got)
{
    *got = 0;
    if (offset >= t->size)
        return 0;
    if (n > t->size - offset)
        n = (size_t)(t->size - offset);
    if (t->file != NULL)
        return space->fs->read(space->fs, t->file, offset, out, n, got);
    memcpy(out, t->memory.data + offset, n);
    *got = n;
    return 0;
}

static int move_to_disk(struct temp_space *space, struct temp_file *t)
{
    struct hf_file *file = NULL;
    int err = temp_charge(space, t->size);

    if (err != 0)
        return err;
    err = temp_create(space, &file);
    if (err == 0 && t->size > 0)
        err = space->fs->write(space->fs, file, 0, t->memory.data, t->memory.len);
    if (err != 0) {
        temp_destroy(space, file, t->size, t->size);
        return err;
    }
    t->file = file;
    hf_buf_free(&t->memory);
    return 0;
}

int temp_write(struct temp_space *space, struct temp_file *t, uint64_t offset, const void *bytes, size_t n)
{
    uint64_t end = offset + n;
    int err;

    if (t->file == NULL && (end <= MEMORY_BYTES_MAX || space->fs == NULL)) {
        if (end > t->size) {
            if (end > space->limit && end > MEMORY_BYTES_MAX)
                return HF_E_LIMIT;
            memset(hf_buf_reserve(&t->memory, (size_t)(end - t->size)), 0,
                   offset > t->size ? (size_t)(offset - t->size) : 0);
            t->size = end;
            t->memory.len = (size_t)end;
        }
        memcpy(t->memory.data + offset, bytes, n);
        return 0;
    }
    err = t->file == NULL ? move_to_disk(space, t) : 0;
    if (err == 0 && end > t->size) {
        err = temp_charge(space, end - t->size);
        if (err == 0)
            t->size = end;
    }
    return err != 0 ? err : space->fs->write(space->fs, t->file, offset, bytes, n);
}

int temp_truncate(struct temp_space *space, struct temp_file *t, uint64_t size)
{
    if (size >= t->size)
        return 0;
    if (t->file != NULL) {
        int err = space->fs->truncate(space->fs, t->file, size);

        if (err != 0)
            return err;
        space->used -= t->size - size;
    } else {
        t->memory.len = (size_t)size;
    }
    t->size = size;
    return 0;
}

void temp_clear(struct temp_space *space, struct temp_file *t)
{
    if (t->file != NULL)
        temp_destroy(space, t->file, t->size, t->size);
    t->file = NULL;
    t->size = 0;
    t->memory.len = 0;
}
