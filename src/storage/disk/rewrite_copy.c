/* rewrite_copy.c: see rewrite_copy.h.
 *
 * Every large B-tree is read and written in its own order, so each page of the new file is written about once. That
 * includes the two indexes of table `keys`, which SQLite would fill in the order of the rowids, with a random write for
 * each key that expires. They are created as tables WITHOUT ROWID, which have the same format, and become indexes at
 * the end (https://sqlite.org/imposter.html).
 *
 * The new file has no journal and is written in one transaction: an unfinished file is deleted, never recovered. */
#include "disk/rewrite_copy.h"
#include "disk/runs.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define ROW_BYTES 256 /* a larger row counts as several */
#define SQL_KEYS(table)                                                                                                \
    "SELECT slot, key, type, version, expires_at, value FROM " table " WHERE slot BETWEEN ?1 AND ?2 ORDER BY slot"

static const struct {
    const char *name, *select, *insert;
} parts[COPY_PARTS] = {
    [COPY_KEYS] = {"keys", SQL_KEYS("keys"),
                   "INSERT INTO keys (slot, key, type, version, expires_at, value) VALUES (?, ?, ?, ?, ?, ?)"},
    [COPY_NODES] = {"nodes", "SELECT id, bytes FROM nodes WHERE id BETWEEN ?1 AND ?2 ORDER BY id",
                    "INSERT INTO nodes (id, bytes) VALUES (?, ?)"},
    [COPY_PAGES] = {"pages", "SELECT id, version, bytes FROM pages WHERE id BETWEEN ?1 AND ?2 ORDER BY id",
                    "INSERT INTO pages (id, version, bytes) VALUES (?, ?, ?)"},
    [COPY_BY_EXPIRY] = {"keys_by_expiry",
                        "SELECT expires_at, key, slot FROM keys INDEXED BY keys_by_expiry "
                        "WHERE (expires_at, key) >= (?1, ?2) AND expires_at > 0 ORDER BY expires_at, key, slot",
                        "INSERT OR IGNORE INTO keys_by_expiry VALUES (?, ?, ?)"},
    [COPY_BY_LEASE] = {"keys_by_lease",
                       "SELECT expires_at, key, slot FROM keys INDEXED BY keys_by_lease "
                       "WHERE (expires_at, key) >= (?1, ?2) AND expires_at < 0 ORDER BY expires_at, key, slot",
                       "INSERT OR IGNORE INTO keys_by_lease VALUES (?, ?, ?)"},
    [COPY_DUE] =
        {"due", "SELECT due_at, key, database FROM due WHERE (due_at, key) >= (?1, ?2) ORDER BY due_at, key, database",
         "INSERT OR IGNORE INTO due (due_at, key, database) VALUES (?, ?, ?)"},
};

static const char *const remove_sql[] = {[COPY_KEYS] = "DELETE FROM keys WHERE slot BETWEEN ?1 AND ?2",
                                         [COPY_NODES] = "DELETE FROM nodes WHERE id BETWEEN ?1 AND ?2",
                                         [COPY_PAGES] = "DELETE FROM pages WHERE id BETWEEN ?1 AND ?2"};

/* Once table `keys` is complete, its changes are carried over to the three B-trees that are derived from it. */
static const char due_triggers_sql[] =
    "CREATE TEMP TRIGGER add_due AFTER INSERT ON keys WHEN due_of(new.type, new.value) != 0 BEGIN "
    "INSERT OR IGNORE INTO due (due_at, key, database) VALUES (due_of(new.type, new.value), new.key, new.type >> 4);"
    "END;"
    "CREATE TEMP TRIGGER remove_due AFTER DELETE ON keys WHEN due_of(old.type, old.value) != 0 BEGIN "
    "DELETE FROM due WHERE due_at = due_of(old.type, old.value) AND key = old.key AND database = old.type >> 4;"
    "END";
static const char index_triggers_sql[] =
    "CREATE TEMP TRIGGER add_expiry AFTER INSERT ON keys WHEN new.expires_at != 0 BEGIN "
    "INSERT OR IGNORE INTO keys_by_expiry SELECT new.expires_at, new.key, new.slot WHERE new.expires_at > 0;"
    "INSERT OR IGNORE INTO keys_by_lease SELECT new.expires_at, new.key, new.slot WHERE new.expires_at < 0;"
    "END;"
    "CREATE TEMP TRIGGER remove_expiry AFTER DELETE ON keys WHEN old.expires_at != 0 BEGIN "
    "DELETE FROM keys_by_expiry WHERE expires_at = old.expires_at AND key = old.key AND slot = old.slot;"
    "DELETE FROM keys_by_lease WHERE expires_at = old.expires_at AND key = old.key AND slot = old.slot;"
    "END";

/* ---- sets of ids --------------------------------------------------------------------------------- */

void ids_add(struct ids *ids, int64_t id)
{
    if (ids->n == ids->cap) {
        ids->cap = ids->cap ? 2 * ids->cap : 256;
        ids->at = hf_realloc(ids->at, ids->cap * sizeof ids->at[0]);
    }
    ids->at[ids->n++] = id;
}

static int compare_ids(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

    return x < y ? -1 : x > y;
}

void ids_sort(struct ids *ids)
{
    size_t n = 1, sorted = 1;

    if (ids->n < 2)
        return;
    while (sorted < ids->n && ids->at[sorted - 1] <= ids->at[sorted])
        sorted++;
    if (sorted < ids->n)
        qsort(ids->at, ids->n, sizeof ids->at[0], compare_ids);
    for (size_t i = 1; i < ids->n; i++)
        if (ids->at[i] != ids->at[n - 1])
            ids->at[n++] = ids->at[i];
    ids->n = n;
}

/* ---- errors -------------------------------------------------------------------------------------- */

static bool is_ok(int sqlite_rc)
{
    return sqlite_rc == SQLITE_OK || sqlite_rc == SQLITE_ROW || sqlite_rc == SQLITE_DONE;
}

static int check_read(struct copier *c, int sqlite_rc)
{
    if (is_ok(sqlite_rc))
        return 0;
    c->is_source_error = true;
    return disk_refuse_sqlite(&c->from, sqlite_rc, "cannot read the state database");
}

static int check_write(const struct copier *c, int sqlite_rc)
{
    return is_ok(sqlite_rc) ? 0 : disk_refuse_sqlite(&c->to, sqlite_rc, "cannot write the new database");
}

/* Executes SQL from sqlite3_mprintf on the new file, and frees the text. */
static int execute(const struct copier *c, char *sql)
{
    int err = check_write(c, sql ? sqlite3_exec(c->to.db, sql, NULL, NULL, NULL) : SQLITE_NOMEM);

    sqlite3_free(sql);
    return err;
}

/* ---- rows ---------------------------------------------------------------------------------------- */

static int copy_row(struct copier *c, sqlite3_stmt *from, sqlite3_stmt *to, int64_t *n_left)
{
    size_t bytes = 0;
    int err;

    for (int i = 0; i < sqlite3_column_count(from); i++) {
        if (sqlite3_column_type(from, i) == SQLITE_BLOB) {
            struct hf_slice blob = column_slice(from, i);

            bind_slice(to, i + 1, blob);
            bytes += blob.len;
        } else {
            sqlite3_bind_value(to, i + 1, sqlite3_column_value(from, i));
        }
    }
    err = check_write(c, sqlite3_step(to));
    sqlite3_reset(to);
    *n_left -= 1 + (int64_t)(bytes / ROW_BYTES);
    return err;
}

static int copy_rows(struct copier *c, sqlite3_stmt *from, sqlite3_stmt *to, int64_t *n_left)
{
    int rc = SQLITE_OK, err = 0;

    while (err == 0 && (rc = sqlite3_step(from)) == SQLITE_ROW)
        err = copy_row(c, from, to, n_left);
    if (err == 0)
        err = check_read(c, rc);
    sqlite3_reset(from);
    return err;
}

static bool is_skipped(struct copier *c, int64_t id)
{
    if (c->part != COPY_NODES)
        return c->part == COPY_PAGES && c->skips_dropped && !page_is_live(&c->pages, c->select[COPY_PAGES]);
    while (c->n_skipped < c->skipped.n && c->skipped.at[c->n_skipped] < id)
        c->n_skipped++;
    return c->n_skipped < c->skipped.n && c->skipped.at[c->n_skipped] == id;
}

static int begin_part(struct copier *c, enum copy_part part)
{
    c->part = part;
    c->next = part == COPY_NODES ? c->first_node : part == COPY_BY_EXPIRY ? 1 : INT64_MIN;
    c->key.len = 0;
    return part == COPY_BY_EXPIRY ? execute(c, sqlite3_mprintf("%s;%s", due_triggers_sql, index_triggers_sql)) : 0;
}

int copier_step(struct copier *c, int64_t *n_left)
{
    sqlite3_stmt *st = c->select[c->part];
    bool is_index = c->part >= COPY_TABLES;
    /* The next step begins at the first entry with the same time and key, of which each database may have one. */
    unsigned n = 0, n_min = is_index ? HF_DATABASES_MAX : 1;
    int rc = SQLITE_OK, err = 0;

    if (c->part == COPY_PAGES && st == NULL) /* the file of an earlier release lacks the table */
        return begin_part(c, c->part + 1);
    sqlite3_bind_int64(st, 1, c->next);
    if (is_index)
        sqlite3_bind_blob64(st, 2, c->key.len ? (const void *)c->key.data : "", c->key.len, SQLITE_TRANSIENT);
    else
        sqlite3_bind_int64(st, 2, INT64_MAX);
    while (err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW && (n++ < n_min || *n_left > 0)) {
        c->n_rows++;
        if (!is_skipped(c, sqlite3_column_int64(st, 0)))
            err = copy_row(c, st, c->insert[c->part], n_left);
    }
    if (err == 0)
        err = check_read(c, rc);
    if (err == 0 && rc == SQLITE_ROW) {
        struct hf_slice key = is_index ? column_slice(st, 1) : hf_slice("", 0);

        c->next = sqlite3_column_int64(st, 0);
        c->key.len = 0;
        hf_buf_put(&c->key, key.ptr, key.len);
    }
    sqlite3_reset(st);
    return err == 0 && rc == SQLITE_DONE ? begin_part(c, c->part + 1) : err;
}

bool copier_has_passed(const struct copier *c, enum copy_part part, int64_t id)
{
    return part < c->part || (part == c->part && id < c->next);
}

int copier_sync(struct copier *c, enum copy_part part, int64_t first, int64_t last, int64_t *n_left)
{
    sqlite3_stmt *remove = c->remove[part], *select = c->select[part];
    int err;

    --*n_left;
    if (!copier_has_passed(c, part, first))
        return 0;
    if (!copier_has_passed(c, part, last))
        last = c->next - 1;
    sqlite3_bind_int64(remove, 1, first);
    sqlite3_bind_int64(remove, 2, last);
    err = check_write(c, sqlite3_step(remove));
    sqlite3_reset(remove);
    sqlite3_bind_int64(select, 1, first);
    sqlite3_bind_int64(select, 2, last);
    return err == 0 ? copy_rows(c, select, c->insert[part], n_left) : err;
}

/* ---- the schema and the small tables --------------------------------------------------------------- */

/* Calls visit for each table and index of the source, in the order of their creation. */
static int visit_schema(struct copier *c, int (*visit)(struct copier *c, const char *name, const char *sql))
{
    sqlite3_stmt *st = NULL;
    int err = 0,
        rc = sqlite3_prepare_v2(c->from.db, "SELECT name, sql FROM sqlite_schema WHERE sql NOT NULL ORDER BY rowid", -1,
                                &st, NULL);

    while (err == 0 && st && (rc = sqlite3_step(st)) == SQLITE_ROW)
        err = visit(c, (const char *)sqlite3_column_text(st, 0), (const char *)sqlite3_column_text(st, 1));
    if (err == 0)
        err = check_read(c, rc);
    sqlite3_finalize(st);
    return err;
}

/* Returns COPY_PARTS for a small table. */
static enum copy_part part_of(const char *name)
{
    enum copy_part part = COPY_KEYS;

    while (part < COPY_PARTS && strcmp(name, parts[part].name) != 0)
        part++;
    return part;
}

static bool is_index_of_keys(const char *name)
{
    return part_of(name) == COPY_BY_EXPIRY || part_of(name) == COPY_BY_LEASE;
}

static int create_table(struct copier *c, const char *name, const char *sql)
{
    if (!is_index_of_keys(name))
        return execute(c, sqlite3_mprintf("%s", sql));
    return execute(c, sqlite3_mprintf("CREATE TABLE %s (expires_at, key, slot, PRIMARY KEY (expires_at, key, slot)) "
                                      "WITHOUT ROWID",
                                      name));
}

static int turn_into_index(struct copier *c, const char *name, const char *sql)
{
    if (!is_index_of_keys(name))
        return 0;
    return execute(c, sqlite3_mprintf("PRAGMA writable_schema = ON; UPDATE sqlite_schema "
                                      "SET type = 'index', tbl_name = 'keys', sql = %Q WHERE name = %Q",
                                      sql, name));
}

static int prepare_insert(const struct copier *c, const char *name, int n_columns, sqlite3_stmt **out)
{
    sqlite3_str *text = sqlite3_str_new(NULL);
    char *sql;
    int rc;

    sqlite3_str_appendf(text, "INSERT INTO \"%w\" VALUES (", name);
    for (int i = 1; i <= n_columns; i++)
        sqlite3_str_appendall(text, i < n_columns ? "?, " : "?)");
    sql = sqlite3_str_finish(text);
    rc = sql ? sqlite3_prepare_v2(c->to.db, sql, -1, out, NULL) : SQLITE_NOMEM;
    sqlite3_free(sql);
    return check_write(c, rc);
}

static int copy_small_table(struct copier *c, const char *name, const char *sql)
{
    sqlite3_stmt *from = NULL, *to = NULL;
    int64_t n_left = 0;
    char *select;
    int err;

    if (part_of(name) != COPY_PARTS || strncmp(sql, "CREATE TABLE", 12) != 0 || strcmp(name, "runs") == 0 ||
        strcmp(name, "run_blocks") == 0 || (c->skips_dropped && strcmp(name, "dropped") == 0))
        return 0;
    select = sqlite3_mprintf("SELECT * FROM \"%w\"", name);
    err = check_read(c, select ? sqlite3_prepare_v2(c->from.db, select, -1, &from, NULL) : SQLITE_NOMEM);
    sqlite3_free(select);
    if (err == 0)
        err = execute(c, sqlite3_mprintf("DELETE FROM \"%w\"", name));
    if (err == 0)
        err = prepare_insert(c, name, sqlite3_column_count(from), &to);
    if (err == 0)
        err = copy_rows(c, from, to, &n_left);
    sqlite3_finalize(from);
    sqlite3_finalize(to);
    return err;
}

/* ---- opening and closing ------------------------------------------------------------------------- */

/* The SQL function due_of(type, value), equivalent to row_due. */
static void due_of(sqlite3_context *out, int argc, sqlite3_value **argv)
{
    struct item_sum sum = {0};

    (void)argc;
    if (type_has_items((enum hf_type)((unsigned)sqlite3_value_int(argv[0]) & TYPE_MASK)) &&
        sqlite3_value_bytes(argv[1]) >= (int)SUM_BYTES)
        sum_read(sqlite3_value_blob(argv[1]), &sum);
    sqlite3_result_int64(out, sum.due);
}

static int open_new_file(struct copier *c, int flags)
{
    int rc = vfs_connect(c->to.path, &c->to.db,
                         flags | SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE, c->vfs);

    if (rc != SQLITE_OK)
        return check_write(c, rc);
    vfs_use_prints(c->to.db, c->prints);
    return check_write(c, sqlite3_create_function(c->to.db, "due_of", 2, SQLITE_UTF8, NULL, due_of, NULL, NULL));
}

/* secure_delete: see vfs_add_checksums. */
static int begin_writing(const struct copier *c)
{
    return execute(c, sqlite3_mprintf("PRAGMA journal_mode = OFF; PRAGMA synchronous = FULL; PRAGMA cache_size = -8192;"
                                      "PRAGMA mmap_size = 0; PRAGMA temp_store = MEMORY; PRAGMA secure_delete = ON;"
                                      "BEGIN EXCLUSIVE"));
}

static int prepare(struct copier *c)
{
    enum copy_part end = c->has_indexes ? COPY_TABLES : COPY_PARTS;
    int64_t has_pages = 0;
    int err = check_read(
        c, disk_query_int(c->from.db, "SELECT count(*) FROM sqlite_schema WHERE name = 'pages'", &has_pages));

    for (enum copy_part i = COPY_KEYS; i < end && err == 0; i++) {
        const char *select = i == COPY_KEYS && strcmp(c->keys, RUN_VIEW) == 0 ? SQL_KEYS(RUN_VIEW) : parts[i].select;

        if (i == COPY_PAGES && !has_pages)
            continue;
        err = check_read(c, sqlite3_prepare_v2(c->from.db, select, -1, &c->select[i], NULL));
        if (err == 0)
            err = check_write(c, sqlite3_prepare_v2(c->to.db, parts[i].insert, -1, &c->insert[i], NULL));
        if (err == 0 && i < COPY_TABLES)
            err = check_write(c, sqlite3_prepare_v2(c->to.db, remove_sql[i], -1, &c->remove[i], NULL));
    }
    return err;
}

int copier_open(struct copier *c, const struct refusal *from, const char *keys, const char *to_path, const char *vfs,
                bool with_checksums)
{
    int err;

    *c = (struct copier){.from = *from,
                         .to = {.path = to_path, .why = from->why, .why_size = from->why_size},
                         .keys = keys,
                         .vfs = vfs,
                         .prints = vfs_prints_new(),
                         .next = INT64_MIN,
                         .first_node = INT64_MIN};
    err = open_new_file(c, SQLITE_OPEN_CREATE);
    if (err == 0 && !vfs && chmod(to_path, 0640) != 0)
        err = disk_refuse(&c->to, HF_E_PERM, "cannot set the file's mode");
    if (err == 0)
        err = with_checksums ? check_write(c, vfs_add_checksums(c->to.db))
                             : execute(c, sqlite3_mprintf("PRAGMA page_size = %u", STORE_PAGE_BYTES));
    if (err == 0)
        err = begin_writing(c);
    if (err == 0)
        err = execute(c, sqlite3_mprintf("PRAGMA application_id = %d; PRAGMA user_version = %d", STORE_APPLICATION_ID,
                                         STORE_SCHEMA_VERSION));
    if (err == 0)
        err = visit_schema(c, create_table);
    return err == 0 ? prepare(c) : err;
}

int copier_reopen(struct copier *c)
{
    int err = open_new_file(c, 0);

    if (err == 0)
        err = begin_writing(c);
    if (err == 0)
        err = execute(c, sqlite3_mprintf("%s", due_triggers_sql));
    return err == 0 ? prepare(c) : err;
}

static void close_new_file(struct copier *c)
{
    for (enum copy_part i = COPY_KEYS; i < COPY_PARTS; i++) {
        sqlite3_finalize(c->select[i]);
        sqlite3_finalize(c->insert[i]);
        c->select[i] = c->insert[i] = NULL;
        if (i < COPY_TABLES) {
            sqlite3_finalize(c->remove[i]);
            c->remove[i] = NULL;
        }
    }
    sqlite3_close(c->to.db);
    c->to.db = NULL;
}

int copier_finish(struct copier *c)
{
    int err = visit_schema(c, copy_small_table);

    HF_ASSERT(c->part == COPY_PARTS);
    if (err == 0 && !c->has_indexes)
        err = visit_schema(c, turn_into_index);
    c->has_indexes = true;
    if (err == 0)
        err = execute(c, sqlite3_mprintf("COMMIT"));
    close_new_file(c);
    return err;
}

void copier_close(struct copier *c)
{
    close_new_file(c);
    vfs_prints_release(c->prints);
    hf_buf_free(&c->key);
    hf_free(c->skipped.at);
    memset(c, 0, sizeof *c);
}

/* ---- a snapshot in one call ---------------------------------------------------------------------- */

/* refs is a stack, as in garbage.c. */
static int skip_trees(struct copier *c, sqlite3_stmt *get, struct hf_buf *refs)
{
    int err = 0;

    while (err == 0 && refs->len >= REF_BYTES) {
        struct ref ref = ref_read(refs->data + refs->len - REF_BYTES);
        int rc;

        refs->len -= REF_BYTES;
        if (ref.height == NODE_BELOW) {
            c->first_node = (int64_t)ref.id;
            continue;
        }
        ids_add(&c->skipped, (int64_t)ref.id);
        if (ref.height == NODE_ITEM)
            continue;
        sqlite3_bind_int64(get, 1, (int64_t)ref.id);
        rc = sqlite3_step(get);
        if (rc == SQLITE_ROW)
            node_refs(column_slice(get, 0), refs);
        err = check_read(c, rc);
        sqlite3_reset(get);
    }
    return err;
}

static int skip_dropped(struct copier *c)
{
    sqlite3_stmt *rows = NULL, *get = NULL;
    struct hf_buf refs = {0};
    int err = 0, rc = sqlite3_prepare_v2(c->from.db, "SELECT bytes FROM nodes WHERE id = ?1", -1, &get, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_prepare_v2(c->from.db, "SELECT nodes FROM dropped ORDER BY id", -1, &rows, NULL);
    while (err == 0 && rows && (rc = sqlite3_step(rows)) == SQLITE_ROW) {
        struct hf_slice row = column_slice(rows, 0);

        refs.len = 0;
        hf_buf_put(&refs, row.ptr, row.len);
        err = skip_trees(c, get, &refs);
    }
    if (err == 0)
        err = check_read(c, rc);
    sqlite3_finalize(rows);
    sqlite3_finalize(get);
    hf_buf_free(&refs);
    ids_sort(&c->skipped);
    c->skips_dropped = true;
    return err;
}

int rewrite_copy(const struct refusal *from, const char *to_path, const char *vfs, bool with_checksums)
{
    struct copier c = {0};
    const char *keys;
    int64_t n_left = INT64_MAX;
    bool has_head;
    int err = run_view_open(from, &keys);

    if (err == 0)
        err = copier_open(&c, from, keys, to_path, vfs, with_checksums);
    if (err == 0)
        err = skip_dropped(&c);
    if (err == 0)
        err = page_head_load(from, &c.pages.head, &has_head);
    while (err == 0 && c.part != COPY_PARTS)
        err = copier_step(&c, &n_left);
    if (err == 0)
        err = copier_finish(&c);
    hf_buf_free(&c.pages.notes);
    copier_close(&c);
    return err;
}
