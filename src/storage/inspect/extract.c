/* extract.c: see extract.h. */
#include "inspect/extract.h"

#include "base/mem.h"
#include "disk/vfs.h"
#include "inspect/hold.h"
#include "store/pages.h"
#include "store/settings.h"
#include "store/users.h"
#include "store/verify.h"

#include <stdio.h>

#define MEMORY_BYTES     (32u << 20)
#define GENERATION_BYTES (MEMORY_BYTES / 4 * 3) /* each changes nearly all pages of the file */
#define SMALL_PART_SHARE 16u /* a part within this fraction of the free space is written even below the minimum */

static int take_error(struct hf_extraction *x, const struct hf_store *s)
{
    const char *text = "";

    if (x->err == 0 && (x->err = hf_store_error(s, &text)) != 0)
        snprintf(x->why, x->why_size, "%s", text);
    return x->err;
}

static void begin_entry(struct hf_extraction *x)
{
    const struct hf_store_meta *meta = hf_store_meta(x->from);

    hf_store_begin(x->to, hf_store_meta(x->to)->applied_index + 1, meta->applied_term, meta->log_time_ms);
}

/* A generation is written to the WAL and then to the main file. The check also covers the WAL of the held database. */
static bool has_room(const struct hf_extraction *x, uint64_t bytes)
{
    const struct hf_throttle *t = x->throttle;
    uint64_t room;

    return t == NULL || t->fs->free_bytes(t->fs, t->dir, &room) != 0 || x->bytes + bytes <= room / SMALL_PART_SHARE ||
           2 * bytes + t->free_bytes_min <= room;
}

static void commit_entry(struct hf_extraction *x)
{
    uint64_t bytes = hf_store_changed_bytes(x->to);

    hf_store_end(x->to, hf_slice_str("extract"));
    if (!has_room(x, bytes)) {
        snprintf(x->why, x->why_size, "this node has too little free disk space for a copy of the data");
        x->err = HF_E_NOSPC;
    } else if (hf_store_commit(x->to) != 0) {
        (void)take_error(x, x->to);
    }
    x->bytes += bytes;
}

bool hf_extraction_step(struct hf_extraction *x)
{
    if (x->err == 0 && atomic_load(x->is_canceled))
        x->err = HF_E_CANCELED;
    if (take_error(x, x->from) == 0 && take_error(x, x->to) == 0 && hf_store_changed_bytes(x->to) >= GENERATION_BYTES) {
        unsigned database = hf_store_selected(x->to);

        commit_entry(x);
        begin_entry(x);
        hf_store_select(x->to, database);
    }
    return x->err == 0;
}

static void copy_setting(struct hf_extraction *x, const char *name)
{
    struct hf_slice value;

    if (hf_store_setting_get(x->from, hf_slice_str(name), &value))
        hf_store_setting_put(x->to, hf_slice_str(name), value);
}

static int fill(struct hf_extraction *x, const struct hf_extract_spec *part)
{
    const struct hf_store_meta *meta = hf_store_meta(x->from);
    int err;

    begin_entry(x);
    /* This seeds the hash of keys, which the owner of the keys must not be able to predict. */
    hf_store_set_configuration(x->to, 1, hf_slice(meta->history, sizeof meta->history));
    hf_store_set_configuration(x->to, 1, hf_slice_str("-"));
    copy_setting(x, "level");
    copy_setting(x, HF_SETTING_OFFSET);
    err = part->fill(x, part->name);
    if (hf_extraction_step(x) && err == 0)
        commit_entry(x);
    return x->err != 0 ? x->err : err;
}

static int write_file(struct hf_extraction *x, const char *path, const struct hf_extract_spec *part)
{
    const char *vfs = x->throttle != NULL ? x->throttle->vfs : NULL;
    const struct hf_store_config config = {.path = path, .vfs = vfs, .memory_max = MEMORY_BYTES};
    int err = hf_store_open(&config, NULL, &x->to, x->why, x->why_size);

    store_read_once(x->from);
    if (err == 0)
        err = fill(x, part);
    if (err != 0) {
        hf_store_abandon(x->to);
        return err;
    }
    hf_store_close(x->to);
    return hf_store_rebase(path, vfs, hf_slice_str(""), hf_store_meta(x->from)->applied_index, x->why, x->why_size);
}

int hf_store_extract(struct hf_store *from, const char *path, const struct hf_extract_spec *part,
                     const atomic_bool *is_canceled, char *why, size_t why_size)
{
    *why = '\0';
    return write_file(
        &(struct hf_extraction){.from = from, .why = why, .why_size = why_size, .is_canceled = is_canceled}, path,
        part);
}

/* A store loads all users and tenants (store/users.c). This view takes the place of their table, and has only the
 * record of this tenant and its own user among them. */
static int hide_accounts(sqlite3 *db, const char *tenant)
{
    char *sql = sqlite3_mprintf("PRAGMA temp_store = MEMORY; CREATE TEMP VIEW scripts AS "
                                "SELECT name, text FROM main.scripts WHERE name < x'%02x' UNION ALL "
                                "SELECT name, text FROM main.scripts WHERE name = CAST('%c%c%q' AS BLOB) UNION ALL "
                                "SELECT name, text FROM main.scripts WHERE name = CAST('%c%q' AS BLOB) UNION ALL "
                                "SELECT name, text FROM main.scripts WHERE name >= x'%02x'",
                                STORE_USER_LETTER, STORE_USER_LETTER, HF_TENANT_MARK, tenant, STORE_USER_LETTER, tenant,
                                STORE_USER_LETTER + 1);
    int rc = sql != NULL ? sqlite3_exec(db, sql, NULL, NULL, NULL) : SQLITE_NOMEM;

    sqlite3_free(sql);
    return rc;
}

/* The main file is the held state, and an immutable connection ignores the WAL. Write access is for the temporary
 * tables of store_open_closed. */
static int open_held(struct hf_store_hold *h, const char *tenant, struct hf_extraction *x)
{
    int flags =
        SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE;
    struct refusal r = {hold_connection(h, NULL, 0).path, NULL, false, x->why, x->why_size};
    char *uri = disk_make_uri(r.path, "mode=ro&immutable=1");
    int err, rc = vfs_connect(uri, &r.db, flags, x->throttle->vfs);

    hf_free(uri);
    if (rc == SQLITE_OK)
        rc = hide_accounts(r.db, tenant);
    if (rc == SQLITE_OK)
        return store_open_closed(&r, &x->from);
    err = disk_refuse_sqlite(&r, rc, "cannot open the state database");
    sqlite3_close(r.db);
    return err;
}

static void remove_auxiliary_files(struct hf_fs *fs, const char *path)
{
    static const char *const ends[] = {"-wal", "-shm", "-journal", "-synced"};

    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        char *name = hf_asprintf("%s%s", path, ends[i]);

        (void)!fs->unlink(fs, name);
        hf_free(name);
    }
}

int hf_store_hold_extract(struct hf_store_hold *h, const char *path, const struct hf_extract_spec *part,
                          struct hf_throttle *t, char *why, size_t why_size)
{
    struct hf_extraction x = {.why = why, .why_size = why_size, .throttle = t, .is_canceled = &t->is_canceled};
    int err = open_held(h, part->name, &x);

    if (err == 0)
        err = write_file(&x, path, part);
    hf_store_abandon(x.from);
    remove_auxiliary_files(t->fs, path);
    if (err == 0)
        err = hold_switch_to_file(h, path, why, why_size);
    return err == 0 ? hf_store_check_rows(h, t, why, why_size) : err;
}
