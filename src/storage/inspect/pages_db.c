/* pages_db.c: see pages_db.h. */
#include "inspect/pages_db.h"

#include "base/mem.h"
#include "dialect/dialect.h"
#include "disk/file.h"
#include "inspect/pages_vfs.h"
#include "inspect/sqlite_file.h"

#include <stdio.h>

#define BUSY_MS 10000

struct hf_pages_db {
    struct pages_vfs vfs;
    bool is_file;           /* vfs is unused */
    char *path_without_wal; /* of a file that had none; else NULL */
    sqlite3 *db;
    int status; /* of opening it */
    char why[1024];
};

static void connect_to(struct hf_pages_db *db, const char *uri, const char *first_sql)
{
    db->status = sqlite3_open_v2(uri, &db->db, SQLITE_OPEN_READONLY | SQLITE_OPEN_URI, NULL);
    if (db->status == SQLITE_OK)
        db->status = hf_dialect_add(db->db, NULL);
    if (db->status == SQLITE_OK)
        db->status = sqlite3_db_config(db->db, SQLITE_DBCONFIG_ENABLE_FTS3_TOKENIZER, 0, NULL);
    if (db->status == SQLITE_OK)
        db->status = sqlite3_busy_timeout(db->db, BUSY_MS);
    if (db->status == SQLITE_OK)
        db->status = sqlite3_exec(db->db, "PRAGMA cell_size_check = ON", NULL, NULL, NULL);
    if (db->status == SQLITE_OK)
        db->status = sqlite3_exec(db->db, first_sql, NULL, NULL, NULL);
}

struct hf_pages_db *hf_pages_db_open(struct hf_store *store, struct hf_slice name)
{
    struct hf_pages_snapshot *snapshot;
    struct hf_pages_db *db;

    if (hf_pages_open(hf_store_pages(store), name, true, &snapshot) != 0 && !hf_pages_is_default(name))
        return NULL;
    db = hf_calloc(1, sizeof *db);
    pages_vfs_register(&db->vfs, snapshot);
    connect_to(db, db->vfs.uri, "PRAGMA temp_store = MEMORY");
    return db;
}

struct hf_pages_db *hf_pages_db_open_file(const char *path)
{
    struct hf_pages_db *db = hf_calloc(1, sizeof *db);
    char *uri = disk_make_uri(path, "mode=ro");

    db->is_file = true;
    db->path_without_wal = hf_sqlite_file_has_wal(path) ? NULL : hf_strdup(path);
    connect_to(db, uri, "BEGIN; SELECT 1 FROM sqlite_schema LIMIT 1");
    hf_free(uri);
    return db;
}

void hf_pages_db_close(struct hf_pages_db *db)
{
    sqlite3_close(db->db);
    if (db->path_without_wal)
        hf_sqlite_file_drop_wal(db->path_without_wal);
    hf_free(db->path_without_wal);
    if (!db->is_file) {
        pages_vfs_unregister(&db->vfs);
        hf_pages_release(db->vfs.snapshot);
    }
    hf_free(db);
}

/* Returns false if SQLite lacks the memory. */
static bool read_value(sqlite3_stmt *stmt, int i, struct hf_sql_value *value)
{
    int type = sqlite3_column_type(stmt, i);

    *value = (struct hf_sql_value){.type = HF_SQL_NULL};
    if (type == SQLITE_INTEGER) {
        value->type = HF_SQL_INTEGER;
        value->integer = sqlite3_column_int64(stmt, i);
    } else if (type == SQLITE_FLOAT) {
        value->type = HF_SQL_FLOAT;
        value->real = sqlite3_column_double(stmt, i);
    } else if (type != SQLITE_NULL) {
        value->type = type == SQLITE_TEXT ? HF_SQL_TEXT : HF_SQL_BLOB;
        /* The texts of a file may be in UTF-16. */
        value->bytes.ptr = type == SQLITE_TEXT ? sqlite3_column_text(stmt, i) : sqlite3_column_blob(stmt, i);
        if (value->bytes.ptr == NULL && sqlite3_errcode(sqlite3_db_handle(stmt)) == SQLITE_NOMEM)
            return false;
        value->bytes.len = (size_t)sqlite3_column_bytes(stmt, i);
    }
    return true;
}

/* A malformed table can repeat its rows without end. A well-formed one has fewer rows than bytes. */
static uint64_t rows_max(const struct hf_pages_db *db)
{
    return db->vfs.snapshot != NULL ? ((uint64_t)db->vfs.snapshot->state.n_pages + 1) * HF_PAGE_SIZE : UINT64_MAX;
}

static int visit_rows(sqlite3_stmt *stmt, uint64_t n_left, hf_pages_db_row_cb cb, void *data)
{
    int n = sqlite3_column_count(stmt), rc;
    struct hf_sql_value *values = hf_calloc((size_t)n + 1, sizeof *values);

    while ((rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        if (n_left-- == 0)
            rc = SQLITE_CORRUPT;
        for (int i = 0; i < n && rc == SQLITE_ROW; i++)
            rc = read_value(stmt, i, &values[i]) ? rc : SQLITE_NOMEM;
        if (rc != SQLITE_ROW || !cb(data, values, (uint32_t)n))
            break;
    }
    hf_free(values);
    return rc == SQLITE_ROW || rc == SQLITE_DONE ? SQLITE_OK : rc;
}

const char *hf_pages_db_query(struct hf_pages_db *db, const char *sql, const char *text, hf_pages_db_row_cb cb,
                              void *data)
{
    sqlite3_stmt *stmt = NULL;
    int rc = db->status == SQLITE_OK ? sqlite3_prepare_v2(db->db, sql, -1, &stmt, NULL) : db->status;

    if (rc == SQLITE_OK && sqlite3_bind_parameter_count(stmt) != 0)
        rc = sqlite3_bind_text(stmt, 1, text, -1, SQLITE_STATIC);
    if (rc == SQLITE_OK)
        rc = visit_rows(stmt, rows_max(db), cb, data);
    if (rc != SQLITE_OK)
        snprintf(db->why, sizeof db->why, "%s",
                 sqlite3_errcode(db->db) == SQLITE_ROW ? sqlite3_errstr(rc) : sqlite3_errmsg(db->db));
    sqlite3_finalize(stmt);
    return rc == SQLITE_OK ? NULL : db->why;
}
