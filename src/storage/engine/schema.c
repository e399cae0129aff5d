/* schema.c: a schema is some rows of sqlite_master: type, name, table and text, each encoded by
 * hf_buf_put_slice. A list encodes each schema in the same way. The test writes the rows into an empty database in
 * memory and lets SQLite load them, exactly as it would when opening the real one. */
#include "engine/schema.h"

#include "dialect/dialect.h"
#include "pipeline/ddl.h"
#include "pipeline/summary.h"

#include <sqlite3.h>

#define N_COLUMNS  4
#define PAGE_BYTES 512

static void add_name(sqlite3_str *query, struct hf_slice token)
{
    struct hf_buf name = {0};

    hf_ddl_unquote(token, &name);
    hf_buf_put_u8(&name, 0);
    sqlite3_str_appendf(query, ", %Q", (const char *)name.data);
    hf_buf_free(&name);
}

static int select_objects(sqlite3 *db, struct hf_slice summary, sqlite3_stmt **stmt)
{
    sqlite3_str *query = sqlite3_str_new(db);
    struct hf_reader items = hf_reader(hf_slice(NULL, 0));
    struct hf_summary_item item;
    struct hf_ddl ddl;
    char *text;
    int rc;

    (void)hf_summary_open(summary, &items);
    sqlite3_str_appendall(query, "WITH named AS (SELECT name, tbl_name FROM sqlite_master "
                                 "WHERE name COLLATE NOCASE IN (NULL");
    while (hf_summary_next(&items, &item))
        if (hf_ddl_parse(item.text, &ddl) && strcmp(ddl.verb, "drop") != 0)
            add_name(query, ddl.new_name.len != 0 ? ddl.new_name : ddl.name);
    sqlite3_str_appendall(query, ")) SELECT type, name, tbl_name, sql FROM sqlite_master WHERE sql NOTNULL AND name "
                                 "COLLATE NOCASE IN (SELECT name FROM named UNION SELECT tbl_name FROM named) "
                                 "ORDER BY rowid");
    text = sqlite3_str_finish(query);
    rc = text != NULL ? sqlite3_prepare_v2(db, text, -1, stmt, NULL) : SQLITE_NOMEM;
    sqlite3_free(text);
    return rc;
}

int hf_schema_append(sqlite3 *db, struct hf_slice summary, struct hf_buf *schemas)
{
    size_t start = schemas->len;
    sqlite3_stmt *stmt = NULL;
    int rc = select_objects(db, summary, &stmt);

    hf_buf_put_u32(schemas, 0);
    while ((rc == SQLITE_OK || rc == SQLITE_ROW) && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        for (int i = 0; i < N_COLUMNS; i++) {
            const unsigned char *text = sqlite3_column_text(stmt, i);

            hf_buf_put_slice(schemas, hf_slice(text, text != NULL ? (size_t)sqlite3_column_bytes(stmt, i) : 0));
        }
    }
    sqlite3_finalize(stmt);
    hf_store_u32(schemas->data + start, (uint32_t)(schemas->len - start - 4));
    if (schemas->len == start + 4)
        schemas->len = start;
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
        rc = hf_dialect_add(db, NULL);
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
