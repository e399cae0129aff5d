/* vfs_prints.c: the fingerprints of a database (R78). A lost write leaves an earlier version of the page, whose
 * checksum is valid. So 32 bits of the checksum of each page's last version are kept elsewhere: in memory, shared by
 * all connections, and in DB-synced from SYNCED_PRINTS_AT on. The file has blocks of one sector, little-endian:
 *
 *   u32 fingerprint[126]  of consecutive pages; 0 = unknown
 *   u64 checksum          XXH3-64 of these, seeded with the id of the database and the number of the block
 *
 * A block that is missing or damaged means that its pages are unknown. The blocks are synced after the database and
 * before the WAL can be reset. After a crash, every page whose block may be outdated is therefore read from the WAL,
 * and the next checkpoint writes both again. */
#include "disk/vfs_file.h"

#include "base/hash.h"
#include "base/mem.h"

#include <string.h>

#define BLOCK_BYTES    512u
#define BLOCK_PAGES    126u
#define CHECKSUM_AT    ((size_t)4 * BLOCK_PAGES)
#define BLOCKS_AT_ONCE 128u

struct block {
    uint32_t prints[BLOCK_PAGES];
    bool is_unsaved;
};

struct vfs_prints {
    /* Protected by the mutex of the list. */
    struct vfs_prints *next;
    const volatile void *wal_index; /* the same for all connections to one database; NULL = not in the list */
    unsigned n_users;

    sqlite3_mutex *mutex; /* protects the rest, which after loading only the writing thread changes */
    bool is_loaded;
    struct block *blocks;
    size_t n_blocks;
};

static struct vfs_prints *shared;

/* ---- sharing ------------------------------------------------------------------------------------- */

static sqlite3_mutex *lock_list(void)
{
    sqlite3_mutex *mutex = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_VFS3);

    sqlite3_mutex_enter(mutex);
    return mutex;
}

struct vfs_prints *vfs_prints_new(void)
{
    struct vfs_prints *p = hf_calloc(1, sizeof *p);

    p->n_users = 1;
    p->mutex = sqlite3_mutex_alloc(SQLITE_MUTEX_FAST);
    p->is_loaded = true;
    return p;
}

void vfs_prints_release(struct vfs_prints *p)
{
    sqlite3_mutex *list;
    bool is_unused;

    if (!p)
        return;
    list = lock_list();
    is_unused = --p->n_users == 0;
    for (struct vfs_prints **at = &shared; is_unused && *at; at = &(*at)->next)
        if (*at == p) {
            *at = p->next;
            break;
        }
    sqlite3_mutex_leave(list);
    if (!is_unused)
        return;
    sqlite3_mutex_free(p->mutex);
    hf_free(p->blocks);
    hf_free(p);
}

void prints_use(struct vfs_file *db, struct vfs_prints *p)
{
    sqlite3_mutex *list = lock_list();

    HF_ASSERT(!db->prints && !p->wal_index);
    db->prints = p;
    p->n_users++;
    sqlite3_mutex_leave(list);
}

void prints_share(struct vfs_file *db)
{
    sqlite3_mutex *list = lock_list();
    struct vfs_prints *p = shared;

    while (p && p->wal_index != db->wal_index)
        p = p->next;
    if (!p) {
        if (!db->prints) {
            db->prints = vfs_prints_new();
            db->prints->is_loaded = false;
        }
        db->prints->wal_index = db->wal_index;
        db->prints->next = shared;
        shared = db->prints;
    } else if (p != db->prints) {
        HF_ASSERT(!db->prints);
        db->prints = p;
        p->n_users++;
    }
    sqlite3_mutex_leave(list);
}

/* ---- the file ------------------------------------------------------------------------------------ */

static uint64_t block_checksum(const struct vfs_file *db, const uint8_t *bytes, size_t number)
{
    return hf_hash64(bytes, CHECKSUM_AT, (uint64_t)db->id << 32 | number);
}

static sqlite3_int64 block_offset(size_t number)
{
    return SYNCED_PRINTS_AT + (sqlite3_int64)number * BLOCK_BYTES;
}

static struct block *reach_block(struct vfs_prints *p, size_t number)
{
    if (number >= p->n_blocks) {
        size_t n = number + number / 8 + 1;

        p->blocks = hf_realloc(p->blocks, n * sizeof p->blocks[0]);
        memset(p->blocks + p->n_blocks, 0, (n - p->n_blocks) * sizeof p->blocks[0]);
        p->n_blocks = n;
    }
    return &p->blocks[number];
}

static void decode_block(const struct vfs_file *db, const uint8_t *bytes, size_t number)
{
    struct block *block;

    if (hf_load_u64(bytes + CHECKSUM_AT) != block_checksum(db, bytes, number))
        return;
    block = reach_block(db->prints, number);
    for (size_t i = 0; i < BLOCK_PAGES; i++)
        block->prints[i] = hf_load_u32(bytes + 4 * i);
}

static void encode_block(const struct vfs_file *db, uint8_t *bytes, size_t number)
{
    for (size_t i = 0; i < BLOCK_PAGES; i++)
        hf_store_u32(bytes + 4 * i, db->prints->blocks[number].prints[i]);
    hf_store_u64(bytes + CHECKSUM_AT, block_checksum(db, bytes, number));
}

static int load(const struct vfs_file *db)
{
    uint8_t *bytes = hf_calloc(BLOCKS_AT_ONCE, BLOCK_BYTES);
    sqlite3_file *f;
    int rc = vfs_open_beside(db->path, SYNCED_SUFFIX, db->below_name, false, &f);

    for (size_t first = 0; f && rc == SQLITE_OK; first += BLOCKS_AT_ONCE) {
        rc = f->pMethods->xRead(f, bytes, BLOCKS_AT_ONCE * BLOCK_BYTES, block_offset(first));
        for (size_t i = 0; i < BLOCKS_AT_ONCE && (rc == SQLITE_OK || rc == SQLITE_IOERR_SHORT_READ); i++)
            decode_block(db, bytes + i * BLOCK_BYTES, first + i);
    }
    vfs_close_beside(f);
    hf_free(bytes);
    return rc == SQLITE_IOERR_SHORT_READ ? SQLITE_OK : rc;
}

static int write_unsaved(const struct vfs_file *db, sqlite3_file *f)
{
    const struct vfs_prints *p = db->prints;
    uint8_t *bytes = hf_calloc(BLOCKS_AT_ONCE, BLOCK_BYTES);
    int rc = SQLITE_OK;

    for (size_t first = 0, n; first < p->n_blocks && rc == SQLITE_OK; first += n ? n : 1) {
        for (n = 0; n < BLOCKS_AT_ONCE && first + n < p->n_blocks && p->blocks[first + n].is_unsaved; n++)
            encode_block(db, bytes + n * BLOCK_BYTES, first + n);
        if (n != 0)
            rc = f->pMethods->xWrite(f, bytes, (int)(n * BLOCK_BYTES), block_offset(first));
    }
    hf_free(bytes);
    return rc;
}

int prints_save(const struct vfs_file *db)
{
    struct vfs_prints *p = db->prints;
    bool has_unsaved = false;
    sqlite3_file *f;
    int rc;

    if (!p)
        return SQLITE_OK;
    sqlite3_mutex_enter(p->mutex);
    for (size_t i = 0; i < p->n_blocks; i++)
        has_unsaved = has_unsaved || p->blocks[i].is_unsaved;
    sqlite3_mutex_leave(p->mutex);
    if (!has_unsaved)
        return SQLITE_OK;
    rc = vfs_open_beside(db->path, SYNCED_SUFFIX, db->below_name, false, &f);
    if (f)
        rc = write_unsaved(db, f);
    if (f && rc == SQLITE_OK)
        rc = f->pMethods->xSync(f, SQLITE_SYNC_NORMAL);
    vfs_close_beside(f);
    sqlite3_mutex_enter(p->mutex);
    for (size_t i = 0; i < p->n_blocks && rc == SQLITE_OK; i++)
        p->blocks[i].is_unsaved = false;
    sqlite3_mutex_leave(p->mutex);
    return rc;
}

/* ---- pages --------------------------------------------------------------------------------------- */

static uint32_t fingerprint(uint64_t checksum)
{
    return (uint32_t)checksum != 0 ? (uint32_t)checksum : 1;
}

/* Returns with the mutex held, even after an error. */
static int lock_loaded(const struct vfs_file *db)
{
    struct vfs_prints *p = db->prints;
    int rc;

    sqlite3_mutex_enter(p->mutex);
    rc = p->is_loaded ? SQLITE_OK : load(db);
    p->is_loaded = rc == SQLITE_OK;
    return rc;
}

int prints_check(const struct vfs_file *db, uint32_t number, uint64_t checksum, bool *is_last)
{
    const struct vfs_prints *p = db->prints;
    uint32_t print;
    int rc;

    *is_last = true;
    if (!p)
        return SQLITE_OK;
    rc = lock_loaded(db);
    print = number / BLOCK_PAGES < p->n_blocks ? p->blocks[number / BLOCK_PAGES].prints[number % BLOCK_PAGES] : 0;
    sqlite3_mutex_leave(p->mutex);
    *is_last = print == 0 || print == fingerprint(checksum);
    return rc;
}

int prints_note(const struct vfs_file *db, uint32_t number, uint64_t checksum)
{
    int rc;

    if (!db->prints)
        return SQLITE_OK;
    rc = lock_loaded(db);
    if (rc == SQLITE_OK) {
        struct block *block = reach_block(db->prints, number / BLOCK_PAGES);

        block->prints[number % BLOCK_PAGES] = fingerprint(checksum);
        block->is_unsaved = true;
    }
    sqlite3_mutex_leave(db->prints->mutex);
    return rc;
}
