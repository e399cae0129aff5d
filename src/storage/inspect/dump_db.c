/* dump_db.c: see dump_db.h. A dump writes the schema rows and the shadow tables of its virtual tables itself, so the
 * connection is not defensive. Its result deserves no more trust than any other SQLite file. */
#include "inspect/dump_db.h"

#include "base/mem.h"
#include "base/sql_token.h"
#include "dialect/dialect.h"
#include "disk/file.h"

#include <stdio.h>

#define STEPS_A_POLL 10000

/* Only SQLite may create sqlite_sequence, which some dumps create or fill before the first table that needs it. */
#define RESERVED "object name reserved for internal use: "
#define CREATE_COUNTERS                                                                                                \
    "CREATE TABLE \"holdfast import\"(id INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE \"holdfast import\""

struct hf_dump_db {
    sqlite3 *db;
    int status; /* of opening it */
    bool (*is_stopped)(void);
    bool is_batching; /* the open transaction is not the dump's */
    bool is_stale;    /* the statement has set writable_schema */
    const char *refusal;
    char why[1024];
};

/* The others tune or name files. */
static bool is_meaningful_pragma(const char *name)
{
    static const char *const pragmas[] = {
        "application_id",           "case_sensitive_like", "defer_foreign_keys", "foreign_keys",
        "ignore_check_constraints", "legacy_alter_table",  "recursive_triggers", "user_version",
        "writable_schema",          "foreign_key_check",   "data_version",       "page_size"};

    for (size_t i = 0; i < sizeof pragmas / sizeof pragmas[0]; i++)
        if (sqlite3_stricmp(name, pragmas[i]) == 0)
            return true;
    return false;
}

/* VACUUM INTO attaches its target too. */
static int authorize(void *data, int action, const char *first, const char *second, const char *database,
                     const char *trigger)
{
    struct hf_dump_db *db = data;

    (void)database;
    (void)trigger;
    if (action == SQLITE_PRAGMA) {
        db->is_stale |= sqlite3_stricmp(first, "writable_schema") == 0;
        return is_meaningful_pragma(first) ? SQLITE_OK : SQLITE_IGNORE;
    }
    if (action == SQLITE_ATTACH)
        db->refusal = "a dump may not use other files, so ATTACH and VACUUM INTO are refused";
    else if (action == SQLITE_FUNCTION &&
             (sqlite3_stricmp(second, "load_extension") == 0 || sqlite3_stricmp(second, "fts3_tokenizer") == 0))
        db->refusal = "a dump may not load extensions or tokenizers";
    else
        return SQLITE_OK;
    return SQLITE_DENY;
}

static int poll_stop(void *data)
{
    const struct hf_dump_db *db = data;

    return db->is_stopped();
}

struct hf_dump_db *hf_dump_db_open(const char *path, bool (*is_stopped)(void))
{
    static const char *modules[] = {"fts5", "fts5vocab", "rtree", "rtree_i32", "json_each", "json_tree", NULL};
    struct hf_dump_db *db = hf_calloc(1, sizeof *db);
    char *uri = disk_make_uri(path, "mode=rwc");
    int rc = sqlite3_open_v2(uri, &db->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI, NULL);

    hf_free(uri);
    db->is_stopped = is_stopped;
    if (rc == SQLITE_OK)
        rc = sqlite3_db_config(db->db, SQLITE_DBCONFIG_ENABLE_FTS3_TOKENIZER, 0, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_enable_load_extension(db->db, 0);
    if (rc == SQLITE_OK)
        rc = sqlite3_drop_modules(db->db, modules);
    if (rc == SQLITE_OK)
        rc = hf_dialect_add(db->db, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(db->db,
                          "PRAGMA synchronous = OFF; PRAGMA locking_mode = EXCLUSIVE; PRAGMA cache_size = -32768;"
                          "PRAGMA foreign_keys = OFF",
                          NULL, NULL, NULL);
    if (rc == SQLITE_OK) {
        sqlite3_limit(db->db, SQLITE_LIMIT_ATTACHED, 0);
        sqlite3_progress_handler(db->db, STEPS_A_POLL, poll_stop, db);
        rc = sqlite3_set_authorizer(db->db, authorize, db);
    }
    db->status = rc;
    return db;
}

void hf_dump_db_close(struct hf_dump_db *db)
{
    sqlite3_close(db->db);
    hf_free(db);
}

static const char *execute(struct hf_dump_db *db, const char *sql)
{
    db->refusal = NULL;
    if (db->status == SQLITE_OK && sqlite3_exec(db->db, sql, NULL, NULL, NULL) == SQLITE_OK)
        return NULL;
    snprintf(db->why, sizeof db->why, "%s", db->refusal ? db->refusal : sqlite3_errmsg(db->db));
    hf_dialect_explain_text(sql, db->why, sizeof db->why);
    return db->why;
}

/* Consecutive inserts share a transaction even if the dump has none, as in the exports of D1. */
static const char *set_batching(struct hf_dump_db *db, bool is_wanted)
{
    if (is_wanted == db->is_batching || (is_wanted && !sqlite3_get_autocommit(db->db)))
        return NULL;
    db->is_batching = is_wanted;
    return execute(db, is_wanted ? "BEGIN" : "COMMIT");
}

/* Some versions of the sqlite3 shell write infinity as Inf, which they cannot read. */
static const char *execute_with_infinity(struct hf_dump_db *db, const char *statement)
{
    struct hf_slice rest = hf_slice_str(statement);
    struct hf_buf sql = {0};
    const char *error;

    while (rest.len != 0) {
        const uint8_t *start = rest.ptr;
        struct hf_slice token = hf_sql_token(&rest);
        bool is_infinity = hf_slice_eq(token, hf_slice_str("Inf"));

        hf_buf_put(&sql, start, (size_t)((is_infinity ? token.ptr : rest.ptr) - start));
        hf_buf_put(&sql, "9e999", is_infinity ? 5 : 0);
    }
    hf_buf_put_u8(&sql, 0);
    error = execute(db, (const char *)sql.data);
    hf_buf_free(&sql);
    return error;
}

/* SQLite loads a virtual table that was inserted into sqlite_schema only when it reads the schema again. */
static const char *reload_schema(struct hf_dump_db *db)
{
    int is_writable = 0;

    (void)sqlite3_db_config(db->db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, -1, &is_writable);
    return is_writable ? NULL : execute(db, "PRAGMA writable_schema = RESET");
}

const char *hf_dump_db_run(struct hf_dump_db *db, const char *statement)
{
    struct hf_slice rest = hf_slice_str(statement), verb = hf_sql_token(&rest);
    bool is_insert = hf_slice_is(verb, "insert");
    const char *error = db->status == SQLITE_OK ? set_batching(db, is_insert) : NULL;

    if (error || (hf_slice_is(verb, "vacuum") && hf_sql_token(&rest).len <= 1 && hf_sql_token(&rest).len == 0))
        return error;
    db->is_stale = false;
    error = execute(db, statement);
    if (error && is_insert && strcmp(error, "no such column: Inf") == 0)
        return execute_with_infinity(db, statement);
    if (error && (is_insert || hf_slice_is(verb, "delete")) && strcmp(error, "no such table: sqlite_sequence") == 0)
        return execute(db, CREATE_COUNTERS) ? db->why : execute(db, statement);
    if (error && strcmp(error, RESERVED "sqlite_sequence") == 0)
        return execute(db, CREATE_COUNTERS);
    if (error && strcmp(error, "table sqlite_sequence may not be dropped") == 0)
        return execute(db, "DELETE FROM sqlite_sequence");
    if (error && sqlite3_strglob(RESERVED "sqlite_stat[1234]", error) == 0)
        return execute(db, "ANALYZE sqlite_schema");
    /* This build may lack the samples of ANALYZE. */
    if (error && (is_insert || hf_slice_is(verb, "delete")) &&
        sqlite3_strglob("no such table: sqlite_stat[234]", error) == 0)
        return NULL;
    return !error && db->is_stale ? reload_schema(db) : error;
}

const char *hf_dump_db_finish(struct hf_dump_db *db)
{
    const char *error = db->status == SQLITE_OK ? set_batching(db, false) : execute(db, "");
    int64_t n = 0;

    if (error)
        return error;
    if (!sqlite3_get_autocommit(db->db))
        return "the dump ends without COMMIT, and may be truncated";
    /* Without a DELETE, a table has the counter of its rows and that of the dump. SQLite would use the first. */
    error = execute(db, "DELETE FROM sqlite_sequence WHERE rowid NOT IN (SELECT id FROM"
                        " (SELECT rowid AS id, max(CAST(seq AS INTEGER)) FROM sqlite_sequence GROUP BY name))");
    if (!error || strcmp(error, "no such table: sqlite_sequence") == 0)
        error = execute(db, "PRAGMA writable_schema = RESET; SELECT 1 FROM sqlite_schema LIMIT 0");
    if (!error &&
        (disk_query_int(db->db, "SELECT count(*) FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*'", &n) != SQLITE_OK ||
         n == 0))
        return "the dump creates no table";
    return error;
}

const char *hf_dump_db_find_orphan(struct hf_dump_db *db)
{
    sqlite3_stmt *stmt = NULL;
    bool is_found = sqlite3_prepare_v2(db->db, "PRAGMA foreign_key_check", -1, &stmt, NULL) == SQLITE_OK &&
                    sqlite3_step(stmt) == SQLITE_ROW && sqlite3_column_text(stmt, 0) != NULL;

    if (is_found)
        snprintf(db->why, sizeof db->why, "%s", sqlite3_column_text(stmt, 0));
    sqlite3_finalize(stmt);
    return is_found ? db->why : NULL;
}
