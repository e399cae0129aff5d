/* file.c: see file.h. */
#include "disk/file.h"

#include "base/mem.h"
#include "base/open.h"

#include <endian.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define PAGE_CACHE_KIB      4096 /* of a closed file */
#define JOURNAL_PAGES_WORD  4    /* the size of the database before the transaction */
#define JOURNAL_SECTOR_WORD 5

uint64_t disk_now_us(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000u + (uint64_t)t.tv_nsec / 1000u;
}

/* ---- errors --------------------------------------------------------------------------------------- */

int disk_translate(int sqlite_rc)
{
    if (sqlite_rc == SQLITE_IOERR_SHORT_READ) /* the WAL lacks a committed frame */
        return HF_E_CORRUPT;
    switch (sqlite_rc & 0xff) {
    case SQLITE_FULL:
        return HF_E_NOSPC;
    case SQLITE_NOMEM:
        return HF_E_NOMEM;
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
    case SQLITE_FORMAT:
        return HF_E_CORRUPT;
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
        return HF_E_LOCKED;
    case SQLITE_PERM:
    case SQLITE_READONLY:
    case SQLITE_AUTH:
        return HF_E_PERM;
    case SQLITE_TOOBIG:
        return HF_E_LIMIT;
    case SQLITE_CONSTRAINT:
    case SQLITE_MISMATCH:
        return HF_E_CORRUPT;
    default:
        return HF_E_IO;
    }
}

static void repair_advice(const char *path, char *out, size_t size)
{
    const char *slash = strrchr(path, '/');
    int dir_len = slash == path ? 1 : slash ? (int)(slash - path) : 1;

    snprintf(out, size,
             "; do not edit the file; wipe this node and fetch the state from the others: "
             "holdfast repair --dir %.*s --from-peers",
             dir_len, slash ? path : ".");
}

int disk_refuse(const struct refusal *r, int err, const char *what)
{
    char advice[400] = "";

    if (err == HF_E_CORRUPT && r->is_node)
        repair_advice(r->path, advice, sizeof advice);
    else if (err == HF_E_NOSPC)
        snprintf(advice, sizeof advice, "; free some space");
    else if (err == HF_E_LOCKED)
        snprintf(advice, sizeof advice, "; another program has it open");
    snprintf(r->why, r->why_size, "%s: %s%s", r->path, what, advice);
    return err;
}

int disk_refuse_sqlite(const struct refusal *r, int sqlite_rc, const char *doing)
{
    int extended = sqlite3_extended_errcode(r->db);
    const char *damage = vfs_damage(r->db);
    char what[400];

    if (damage) {
        snprintf(what, sizeof what, "damaged: %s", damage);
        return disk_refuse(r, HF_E_CORRUPT, what);
    }
    if ((extended & 0xff) == (sqlite_rc & 0xff))
        snprintf(what, sizeof what, "%s: %s (SQLite %d)", doing, sqlite3_errmsg(r->db), extended);
    else
        snprintf(what, sizeof what, "%s: %s (SQLite %d: %s)", doing, sqlite3_errstr(sqlite_rc), sqlite_rc,
                 sqlite3_errmsg(r->db));
    return disk_refuse(r, disk_translate(sqlite_rc), what);
}

/* ---- queries ------------------------------------------------------------------------------------- */

int disk_query_int(sqlite3 *db, const char *sql, int64_t *out)
{
    sqlite3_stmt *st = NULL;
    int rc = sqlite3_prepare_v2(db, sql, -1, &st, NULL);

    if (rc == SQLITE_OK) {
        rc = sqlite3_step(st);
        if (rc == SQLITE_ROW)
            *out = sqlite3_column_int64(st, 0);
        if (rc == SQLITE_ROW || rc == SQLITE_DONE)
            rc = SQLITE_OK;
    }
    sqlite3_finalize(st);
    return rc;
}

int disk_identify(const struct refusal *r, bool *is_new)
{
    int64_t application = 0, version = 0, tables = 0;
    int rc = disk_query_int(r->db, "PRAGMA application_id", &application);

    if (rc == SQLITE_OK)
        rc = disk_query_int(r->db, "PRAGMA user_version", &version);
    if (rc == SQLITE_OK)
        rc = disk_query_int(r->db, "SELECT count(*) FROM sqlite_schema", &tables);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, rc, "cannot read the state database");
    if (is_new) {
        *is_new = application == 0 && version == 0 && tables == 0;
        if (*is_new)
            return 0;
    }
    if (application != STORE_APPLICATION_ID)
        return disk_refuse(r, HF_E_CORRUPT, "this is an SQLite database, but not a Holdfast database");
    if (version > STORE_SCHEMA_VERSION) {
        char what[160];
        snprintf(what, sizeof what,
                 "written by a newer release (schema %" PRId64
                 "; this release supports up to %d); start the newer release",
                 version, STORE_SCHEMA_VERSION);
        return disk_refuse(r, HF_E_VERSION, what);
    }
    if (version < 1)
        return disk_refuse(r, HF_E_CORRUPT, "its schema version is missing");
    return 0;
}

bool disk_column_hash(sqlite3_stmt *st, int column, uint8_t out[16])
{
    const void *p = sqlite3_column_blob(st, column);

    if (sqlite3_column_bytes(st, column) != 16)
        return false;
    memcpy(out, p, 16);
    return true;
}

void disk_copy_meta(struct hf_store_meta *to, struct hf_buf *bytes, const struct hf_store_meta *from)
{
    bytes->len = 0;
    hf_buf_put(bytes, from->configuration.ptr, from->configuration.len);
    *to = *from;
    to->configuration = hf_buf_slice(bytes);
}

void disk_free_facts(struct facts *f)
{
    hf_buf_free(&f->configuration);
}

int disk_read_facts(const struct refusal *r, struct facts *out)
{
    sqlite3_stmt *st = NULL;
    int rc =
        sqlite3_prepare_v2(r->db,
                           "SELECT digest_version, applied_index, applied_term, log_time_ms, configuration_index, "
                           "configuration, digest, history, key_count, expiring_count, key_seed FROM meta WHERE id = 1",
                           -1, &st, NULL);
    int err = 0;

    memset(out, 0, sizeof *out);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc, "cannot read table meta");
    rc = sqlite3_step(st);
    if (rc == SQLITE_DONE) {
        err = disk_refuse(r, HF_E_CORRUPT, "the row of table meta is missing");
    } else if (rc != SQLITE_ROW) {
        err = disk_refuse_sqlite(r, rc, "cannot read table meta");
    } else if (sqlite3_column_int(st, 0) > STORE_DIGEST_VERSION) {
        err = disk_refuse(r, HF_E_VERSION, "its digest has the format of a newer release; start the newer release");
    } else if (!disk_column_hash(st, 6, out->meta.digest) || !disk_column_hash(st, 7, out->meta.history)) {
        err = disk_refuse(r, HF_E_CORRUPT, "the row of table meta is damaged");
    } else {
        out->meta.applied_index = (uint64_t)sqlite3_column_int64(st, 1);
        out->meta.applied_term = (uint64_t)sqlite3_column_int64(st, 2);
        out->meta.log_time_ms = sqlite3_column_int64(st, 3);
        out->meta.configuration_index = (uint64_t)sqlite3_column_int64(st, 4);
        hf_buf_put(&out->configuration, sqlite3_column_blob(st, 5), (size_t)sqlite3_column_bytes(st, 5));
        out->meta.configuration = hf_buf_slice(&out->configuration);
        out->meta.keys = (uint64_t)sqlite3_column_int64(st, 8);
        out->keys_expiring = (uint64_t)sqlite3_column_int64(st, 9);
        out->key_seed = (uint64_t)sqlite3_column_int64(st, 10);
    }
    sqlite3_finalize(st);
    return err;
}

int disk_quick_check(const struct refusal *r)
{
    static const char heading[] = "*** in database main ***\n";
    sqlite3_stmt *st = NULL;
    int err = 0, rc = sqlite3_prepare_v2(r->db, "PRAGMA quick_check(1)", -1, &st, NULL);
    const char *text = NULL;

    if (rc == SQLITE_OK)
        rc = sqlite3_step(st);
    if (rc == SQLITE_ROW)
        text = (const char *)sqlite3_column_text(st, 0);
    if (!text || vfs_damage(r->db)) {
        err = disk_refuse_sqlite(r, rc, "cannot check the file");
    } else if (strcmp(text, "ok") != 0) {
        char what[400];

        if (strncmp(text, heading, sizeof heading - 1) == 0)
            text += sizeof heading - 1;
        snprintf(what, sizeof what, "damaged: %.*s", (int)strcspn(text, "\n"), text);
        err = disk_refuse(r, HF_E_CORRUPT, what);
    }
    sqlite3_finalize(st);
    return err;
}

/* ---- closed files -------------------------------------------------------------------------------- */

static bool has_content(sqlite3_vfs *vfs, const char *path, const char *suffix)
{
    char *name = hf_asprintf("%s%s", path, suffix);
    int is_there = 0;

    if (vfs->xAccess(vfs, name, SQLITE_ACCESS_EXISTS, &is_there) != SQLITE_OK)
        is_there = 0;
    hf_free(name);
    return is_there != 0;
}

/* The layout is in "The Rollback Journal" of SQLite's file format: a header of one sector, and for each page its
 * number, its content and a checksum. */
static bool covers_only_first_page(int journal_fd, const char *database)
{
    uint32_t header[JOURNAL_SECTOR_WORD + 1], page = 0;
    struct stat journal, file;
    off_t sector, n_pages;

    if (fstat(journal_fd, &journal) != 0 || stat(database, &file) != 0 ||
        pread(journal_fd, header, sizeof header, 0) != (ssize_t)sizeof header)
        return false;
    sector = be32toh(header[JOURNAL_SECTOR_WORD]);
    n_pages = be32toh(header[JOURNAL_PAGES_WORD]);
    return journal.st_size <= sector + 4 + STORE_PAGE_BYTES + 4 && pread(journal_fd, &page, sizeof page, sector) >= 0 &&
           be32toh(page) <= 1 && file.st_size == (n_pages ? n_pages : 1) * STORE_PAGE_BYTES;
}

bool disk_needs_rollback(const char *path, const char *vfs_name)
{
    bool is_needed = has_content(sqlite3_vfs_find(vfs_name), path, "-journal");
    char *name = hf_asprintf("%s-journal", path);
    int fd = is_needed && !vfs_name ? hf_open(name, O_RDONLY | O_CLOEXEC, 0) : -1;

    if (fd >= 0) {
        is_needed = !covers_only_first_page(fd, path);
        close(fd);
    }
    hf_free(name);
    return is_needed;
}

char *disk_make_uri(const char *path, const char *parameters)
{
    struct hf_buf uri = {0};

    hf_buf_printf(&uri, "file:");
    for (const char *p = path; *p; p++)
        hf_buf_printf(&uri, strchr("%?#", *p) ? "%%%02X" : "%c", (unsigned)(uint8_t)*p);
    hf_buf_printf(&uri, "?%s", parameters);
    hf_buf_put_u8(&uri, 0);
    return (char *)uri.data;
}

/* The caller closes r->db, even after an error. */
static int open_at_rest(struct refusal *r, const char *vfs_name, bool is_immutable)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(vfs_name);
    int flags = SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE;
    char sql[200];
    int rc;

    if (!vfs)
        return disk_refuse(r, HF_E_INVALID, "no such SQLite VFS");
    if (!has_content(vfs, r->path, ""))
        return disk_refuse(r, HF_E_NOENT, "there is no such file, or it is empty");
    if (disk_needs_rollback(r->path, vfs_name))
        return disk_refuse(r, HF_E_LOCKED, "it has a -journal file with changes; start and stop its node first");
    if (has_content(vfs, r->path, "-wal"))
        return disk_refuse(r, HF_E_LOCKED, "it has a -wal file with changes; start and stop its node first");
    if (is_immutable) {
        char *uri = disk_make_uri(r->path, "immutable=1");

        rc = vfs_connect(uri, &r->db, flags | SQLITE_OPEN_READONLY | SQLITE_OPEN_URI, vfs_name);
        hf_free(uri);
    } else {
        rc = vfs_connect(r->path, &r->db, flags | SQLITE_OPEN_READWRITE, vfs_name);
    }
    snprintf(sql, sizeof sql,
             "PRAGMA cache_size = -%d; PRAGMA mmap_size = 0; PRAGMA cell_size_check = ON; PRAGMA trusted_schema = OFF;"
             "PRAGMA temp_store = MEMORY",
             PAGE_CACHE_KIB);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(r->db, sql, NULL, NULL, NULL);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, rc, "cannot open the state database");
    return disk_identify(r, NULL);
}

int disk_open_closed(struct refusal *r, const char *vfs)
{
    return open_at_rest(r, vfs, true);
}

int disk_open_closed_for_update(struct refusal *r, const char *vfs)
{
    return open_at_rest(r, vfs, false);
}
