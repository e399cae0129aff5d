/* schema.c: a schema is the rows of sqlite_master that have a text: type, name, table and text, each encoded by
 * hf_buf_put_slice. A list encodes each schema in the same way. The test writes the rows into an empty database in
 * memory and lets SQLite load them, exactly as it would when opening the real one. */
#include "engine/schema.h"

#include <sqlite3.h>

#define N_COLUMNS  4
#define PAGE_BYTES 512

uint32_t hf_schema_sqlite_version(void)
{
    return (uint32_t)sqlite3_libversion_number();
}

int hf_schema_append(sqlite3 *db, struct hf_buf *schemas)
{
    static const char query[] = "SELECT type, name, tbl_name, sql FROM sqlite_master WHERE sql NOTNULL ORDER BY rowid";
    size_t start = schemas->len;
    sqlite3_stmt *stmt;
    int rc = sqlite3_prepare_v2(db, query, -1, &stmt, NULL);

    hf_buf_put_u32(schemas, 0);
    while ((rc == SQLITE_OK || rc == SQLITE_ROW) && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        for (int i = 0; i < N_COLUMNS; i++) {
            const unsigned char *text = sqlite3_column_text(stmt, i);

            hf_buf_put_slice(schemas, hf_slice(text, text != NULL ? (size_t)sqlite3_column_bytes(stmt, i) : 0));
        }
    }
    sqlite3_finalize(stmt);
    hf_store_u32(schemas->data + start, (uint32_t)(schemas->len - start - 4));
    return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

/* SQLite checks that root pages are distinct and within the file, but does not read them. */
static int add_free_pages(sqlite3 *db, struct hf_slice schema)
{
    struct hf_reader in = hf_reader(schema);
    long long n_fields = 0;
    char sql[200];

    for (; hf_reader_left(&in) != 0 && !in.failed; n_fields++)
        (void)hf_read_slice(&in);
    sqlite3_snprintf(sizeof sql, sql, "PRAGMA page_size = %d; CREATE TABLE t AS SELECT zeroblob(%lld); DROP TABLE t",
                     PAGE_BYTES, (n_fields / N_COLUMNS + 1) * PAGE_BYTES);
    return in.failed || n_fields % N_COLUMNS != 0 ? SQLITE_CORRUPT : sqlite3_exec(db, sql, NULL, NULL, NULL);
}

static int insert_rows(sqlite3 *db, struct hf_slice schema)
{
    static const char insert[] = "INSERT INTO sqlite_master (type, name, tbl_name, sql, rootpage) "
                                 "VALUES (?1, ?2, ?3, ?4, iif(?1 IN ('view', 'trigger'), 0, ?5))";
    struct hf_reader in = hf_reader(schema);
    sqlite3_stmt *stmt;
    int rc = sqlite3_prepare_v2(db, insert, -1, &stmt, NULL);

    for (int root_page = 2; rc == SQLITE_OK && hf_reader_left(&in) != 0; root_page++) {
        for (int i = 1; i <= N_COLUMNS; i++) {
            struct hf_slice text = hf_read_slice(&in);

            sqlite3_bind_text64(stmt, i, (const char *)text.ptr, text.len, SQLITE_STATIC, SQLITE_UTF8);
        }
        sqlite3_bind_int(stmt, N_COLUMNS + 1, root_page);
        (void)sqlite3_step(stmt);
        rc = sqlite3_reset(stmt);
    }
    sqlite3_finalize(stmt);
    return rc;
}

static bool loads(struct hf_slice schema, struct hf_buf *error)
{
    sqlite3 *db;
    int rc = sqlite3_open_v2(":memory:", &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL);

    if (rc == SQLITE_OK)
        rc = add_free_pages(db, schema);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(db, "PRAGMA writable_schema = ON", NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = insert_rows(db, schema);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(db, "PRAGMA writable_schema = RESET; SELECT 1 FROM sqlite_master LIMIT 0", NULL, NULL, NULL);
    if (rc != SQLITE_OK)
        hf_buf_printf(error, "%.300s", sqlite3_errcode(db) == rc ? sqlite3_errmsg(db) : sqlite3_errstr(rc));
    sqlite3_close(db);
    return rc == SQLITE_OK;
}

bool hf_schema_is_readable(struct hf_slice schemas, struct hf_buf *error)
{
    struct hf_reader in = hf_reader(schemas);

    while (hf_reader_left(&in) != 0 && !in.failed)
        if (!loads(hf_read_slice(&in), error))
            return false;
    return true;
}
