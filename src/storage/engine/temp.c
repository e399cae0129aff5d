/* temp.c: temporary files. See temp.h. */
#include "engine/temp.h"

#include "base/mem.h"
#include "base/shares.h"
#include "base/util.h"

#include <pthread.h>

#define MIB              (UINT64_C(1) << 20)
#define MEMORY_BYTES_MAX MIB /* of one file */
#define STEP_BYTES       MIB /* between two checks of the free space */
#define CHECK_MS         50u /* the same while the files do not grow */
/* Files below these totals for an engine and for its user are not checked, so ordinary requests work on a full disk. */
#define SMALL_BYTES      (16 * MIB)
#define USER_SMALL_BYTES (64 * MIB)
/* Larger ones leave RESERVE_BYTES free, and a margin above the threshold at which writes are refused. The margin grows
 * with the user's files, so a user that has reached it leaves room for those of others. */
#define RESERVE_BYTES    (512 * MIB)
#define MARGIN_BYTES     (128 * MIB)
#define MARGIN_BYTES_MAX (2048 * MIB)
#define SHRINK_BYTES     (32 * MIB) /* freed at once; see hf_fs_unlink_large */

static struct {
    pthread_mutex_t lock;
    struct hf_tally bytes;
} node = {.lock = PTHREAD_MUTEX_INITIALIZER};

struct usage {
    uint64_t user_bytes, all_bytes;
};

/* ---- the free space ----------------------------------------------------------------------------------- */

static struct usage count(struct temp_space *space, uint64_t bytes)
{
    struct usage usage;

    pthread_mutex_lock(&node.lock);
    hf_tally_add(&node.bytes, space->user, (int64_t)bytes - (int64_t)space->counted);
    usage = (struct usage){hf_tally_of(&node.bytes, space->user), node.bytes.total};
    pthread_mutex_unlock(&node.lock);
    space->counted = bytes;
    return usage;
}

static void release(struct temp_space *space, uint64_t bytes)
{
    space->used -= bytes;
    if (space->counted <= space->used)
        return;
    (void)count(space, space->used);
    if (space->used < SMALL_BYTES)
        space->yield_bytes = 0;
}

void temp_begin(struct temp_space *space, const struct hf_sql_limits *limits, uint64_t user)
{
    if (user != space->user && space->counted != 0)
        (void)count(space, 0);
    space->user = user;
    space->limit = limits->temporary_bytes;
    space->low_bytes = limits->low_disk_bytes;
    space->short_bytes = limits->low_disk_bytes + limits->keys_disk_bytes;
}

/* A write that adds no page disregards a threshold that the disk is below even without temporary files. A deletion also
 * disregards one that is near, since it is the remedy. */
static uint64_t threshold_of(const struct temp_space *space, uint64_t available_without_files)
{
    uint64_t near = space->only_removes ? MARGIN_BYTES : 0;

    if (!space->adds_no_page || available_without_files >= space->short_bytes + near)
        return space->short_bytes;
    return available_without_files >= space->low_bytes + near ? space->low_bytes : 0;
}

/* The free space that must remain. */
static uint64_t reserve_of(uint64_t threshold, uint64_t user_bytes)
{
    uint64_t bytes = threshold + hf_min_u64(MARGIN_BYTES + user_bytes / 4, MARGIN_BYTES_MAX);

    return bytes > RESERVE_BYTES ? bytes : RESERVE_BYTES;
}

static int check_growth(struct temp_space *space, uint64_t bytes)
{
    struct usage usage = count(space, space->used + bytes);
    uint64_t available, threshold, reserve;
    int err;

    if (space->counted < SMALL_BYTES && usage.user_bytes < USER_SMALL_BYTES)
        return 0;
    err = space->fs->free_bytes(space->fs, space->dir, &available);
    if (err != 0)
        return err;
    threshold = threshold_of(space, available + usage.all_bytes);
    reserve = reserve_of(threshold, usage.user_bytes);
    if (space->adds_no_page) /* it may take about half of the room, however little that is */
        reserve = hf_min_u64(reserve, threshold + usage.user_bytes + SMALL_BYTES);
    space->yield_bytes = threshold + (reserve - threshold) / 2;
    return available < reserve + bytes ? HF_E_NOSPC : 0;
}

int temp_charge(struct temp_space *space, uint64_t bytes)
{
    int err = 0;

    if (space->used + bytes > space->limit)
        return HF_E_LIMIT;
    if (space->used + bytes >= space->counted + STEP_BYTES)
        err = check_growth(space, bytes);
    space->used += bytes;
    if (err != 0)
        release(space, bytes);
    return err;
}

bool temp_must_yield(struct temp_space *space, uint64_t now_ms)
{
    uint64_t available;

    if (space->yield_bytes == 0 || now_ms - space->checked_ms < CHECK_MS)
        return false;
    space->checked_ms = now_ms;
    return space->fs->free_bytes(space->fs, space->dir, &available) == 0 && available < space->yield_bytes;
}

bool temp_has_room(const struct temp_space *space, uint64_t bytes, uint64_t other_bytes)
{
    uint64_t available;

    return space->fs == NULL ||
           (space->used + bytes <= space->limit && space->fs->free_bytes(space->fs, space->dir, &available) == 0 &&
            available >= reserve_of(space->short_bytes, space->used + bytes) + bytes + other_bytes);
}

bool temp_can_store(const struct temp_space *space, uint64_t bytes)
{
    uint64_t available;

    return bytes < SMALL_BYTES || space->fs == NULL ||
           (space->fs->free_bytes(space->fs, space->dir, &available) == 0 && available >= space->short_bytes + bytes);
}

/* ---- files -------------------------------------------------------------------------------------------- */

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
    if (file != NULL) {
        while (charged > SHRINK_BYTES && size > SHRINK_BYTES &&
               space->fs->truncate(space->fs, file, size - SHRINK_BYTES) == 0)
            size -= SHRINK_BYTES;
        space->fs->close(space->fs, file);
    }
    release(space, charged);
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
        release(space, t->size - size);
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
