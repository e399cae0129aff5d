/* connection.c: the prepared statements of a connection, its error state, and the steps in which the state thread
 * passes statements to the writer. The schema is in open.c. */
#include "disk/connection.h"
#include "disk/runs.h"

#include "base/log.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define SQL_SCAN(table)                                                                                                \
    "SELECT slot, type, version, expires_at, key FROM " table " WHERE slot BETWEEN ?1 AND ?2 ORDER BY slot"
#define SQL_MEASURE(table)                                                                                             \
    "SELECT type, key, length(value), CASE WHEN type & 15 >= 3 THEN value END FROM " table                             \
    " WHERE slot BETWEEN ?1 AND ?2"
#define SQL_FILTER(table)                 "SELECT slot FROM " table " WHERE slot > ?1 ORDER BY slot"
#define SQL_INDEXES(which, before, after) [which] = (before " keys_by_expiry " after), (before " keys_by_lease " after)

static const char *const stmt_sql[STMT_N] = {
    [STMT_GET] = "SELECT slot, type, version, expires_at, value FROM keys WHERE slot BETWEEN ?1 AND ?2 AND key = ?3",
    [STMT_PEEK] = "SELECT slot, type, version, expires_at FROM keys WHERE slot BETWEEN ?1 AND ?2 AND key = ?3",
    [STMT_AHEAD] = "SELECT slot, type, version, expires_at, value, key FROM keys WHERE slot >= ?1 ORDER BY slot",
    [STMT_SCAN] = SQL_SCAN("keys"),
    [STMT_MEASURE] = SQL_MEASURE("keys"),
    [STMT_FILTER] = SQL_FILTER("keys"),
    [STMT_VIEW_SCAN] = SQL_SCAN(RUN_VIEW),
    [STMT_VIEW_MEASURE] = SQL_MEASURE(RUN_VIEW),
    [STMT_VIEW_FILTER] = SQL_FILTER(RUN_VIEW),
    [STMT_BLOCK] = SQL_RUN_BLOCK,
    /* SQLite seeks to the first lower bound in the text. The partial index requires expires_at > 0. */
    [STMT_DUE] = "SELECT slot, expires_at, key FROM keys WHERE (expires_at, key) >= (?2, ?3) AND expires_at <= ?1 "
                 "AND expires_at > 0 ORDER BY expires_at, key, slot",
    [STMT_DUE_LEASE] = "SELECT slot, expires_at, key FROM keys WHERE expires_at < 0 AND expires_at = ?1 AND key >= ?3 "
                       "ORDER BY key, slot",
    [STMT_NEXT_DUE] = "SELECT expires_at FROM keys WHERE expires_at > ?1 AND expires_at > 0 "
                      "ORDER BY expires_at LIMIT 1",
    [STMT_ITEMS_DUE] = "SELECT database, due_at, key FROM due WHERE due_at <= ?1 AND (due_at, key) >= (?2, ?3) "
                       "ORDER BY due_at, key, database = 0, database", /* in rowid order */
    [STMT_ITEMS_NEXT] = "SELECT due_at FROM due WHERE due_at > ?1 ORDER BY due_at LIMIT 1",
    [STMT_NODE] = "SELECT bytes FROM nodes WHERE id = ?1",
    [STMT_PAGE] = "SELECT version, bytes FROM pages WHERE id = ?1",
    [STMT_READ] = "BEGIN",
    [STMT_READ_END] = "COMMIT",
    [STMT_ALL] = "SELECT slot, type, version, expires_at, value, key FROM " RUN_VIEW,
    [STMT_BEGIN] = "BEGIN IMMEDIATE",
    [STMT_COMMIT] = "COMMIT",
    [STMT_FIND] = "SELECT slot FROM keys WHERE slot BETWEEN ?1 AND ?2 AND key = ?3",
    [STMT_INSERT] = "INSERT OR IGNORE INTO keys (slot, key, type, version, expires_at, value) "
                    "VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    [STMT_PUT] = "REPLACE INTO keys (slot, key, type, version, expires_at, value) VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    [STMT_UPDATE] = "UPDATE keys SET type = ?3, version = ?4, expires_at = ?5, value = ?6 WHERE slot = ?1",
    [STMT_REPLACE] = "UPDATE keys SET type = ?2, version = ?3, value = ?4 WHERE slot = ?1",
    [STMT_BULK] = "REPLACE INTO keys (slot, key, type, version, expires_at, value) "
                  "SELECT slot, key, type, version, 0, value FROM bulk",
    [STMT_EXPIRY] = "UPDATE keys SET version = ?2, expires_at = ?3 WHERE slot = ?1",
    [STMT_DELETE] = "DELETE FROM keys WHERE slot = ?1",
    [STMT_LAST_ROWID] = "SELECT max(slot) FROM keys WHERE slot BETWEEN ?1 AND ?2",
    [STMT_ROWIDS] = "SELECT slot FROM keys WHERE slot BETWEEN ?1 AND ?2 ORDER BY slot",
    [STMT_CLEAR] = "DELETE FROM keys",
    [STMT_CLEAR_KEYS] = "DELETE FROM keys WHERE slot < -(1 << 59) OR slot >= 0",
    [STMT_BROKER_ROWS] = "SELECT slot, key, type, version, expires_at, value FROM keys WHERE " SQL_IS_BROKER_ROW,
    [STMT_KEY_COUNT] = "SELECT key_count FROM meta",
    [STMT_META] = "UPDATE meta SET applied_index = ?1, applied_term = ?2, log_time_ms = ?3, configuration_index = ?4, "
                  "configuration = ?5, digest = ?6, history = ?7, key_count = ?8, expiring_count = ?9, key_seed = ?10 "
                  "WHERE id = 1",
    [STMT_TOUCH] = "UPDATE meta SET id = 1 WHERE id = 1",
    [STMT_PAGES] = "PRAGMA page_count",
    [STMT_SETTING_PUT] = "INSERT OR REPLACE INTO settings (name, value) VALUES (?1, ?2)",
    [STMT_SETTINGS_CLEAR] = "DELETE FROM settings",
    [STMT_SCRIPT_PUT] = "INSERT OR REPLACE INTO scripts (name, text) VALUES (?1, ?2)",
    [STMT_SCRIPT_DELETE] = "DELETE FROM scripts WHERE name = ?1",
    [STMT_SUBSCRIBERS_PUT] = "INSERT OR REPLACE INTO subscribers (node, kind, name, count) VALUES (?1, ?2, ?3, ?4)",
    [STMT_SUBSCRIBERS_DELETE] = "DELETE FROM subscribers WHERE node = ?1 AND kind = ?2 AND name = ?3",
    [STMT_SUBSCRIBERS_DROP] = "DELETE FROM subscribers WHERE node = ?1",
    [STMT_DATABASE_PUT] = "INSERT OR REPLACE INTO databases (id, key_count, expiring_count, digest) "
                          "VALUES (?1, ?2, ?3, ?4)",
    [STMT_SIZE_PUT] = "INSERT OR REPLACE INTO sizes (id, bytes, unmeasured) VALUES (?1, ?2, ?3)",
    [STMT_DELETIONS_PUT] = "INSERT OR REPLACE INTO deletions (id, bytes) VALUES (?1, ?2)",
    [STMT_PAGE_PUT] = "INSERT INTO pages (id, version, bytes) VALUES (?1, ?2, ?3) "
                      "ON CONFLICT (id) DO UPDATE SET version = ?2, bytes = ?3",
    [STMT_LEASE_PUT] = "INSERT OR REPLACE INTO leases (id, ttl_ms, expires_at, key_count) VALUES (?1, ?2, ?3, ?4)",
    [STMT_LEASE_DELETE] = "DELETE FROM leases WHERE id = ?1",
    [STMT_SESSION_PUT] = "INSERT OR REPLACE INTO sessions (id, ttl_ms, expires_at, lowest_seq) "
                         "VALUES (?1, ?2, ?3, ?4)",
    [STMT_SESSION_DELETE] = "DELETE FROM sessions WHERE id = ?1",
    [STMT_RESULT_PUT] = "INSERT INTO results (session, seq, hash, reply) VALUES (?1, ?2, ?3, ?4)",
    [STMT_RESULT_DELETE] = "DELETE FROM results WHERE session = ?1 AND seq BETWEEN ?2 AND ?3",
    [STMT_NODE_GET] = "SELECT bytes FROM nodes WHERE id = ?1",
    [STMT_NODE_PUT] = "INSERT OR REPLACE INTO nodes (id, bytes) VALUES (?1, ?2)",
    [STMT_NODE_DELETE] = "DELETE FROM nodes WHERE id = ?1",
    [STMT_NODES_BELOW] = "DELETE FROM nodes WHERE id IN (SELECT id FROM nodes WHERE id < ?1 ORDER BY id LIMIT ?2)",
    [STMT_DUE_PUT] = "INSERT OR REPLACE INTO due (due_at, key, database) VALUES (?1, ?2, ?3)",
    [STMT_DUE_DELETE] = "DELETE FROM due WHERE due_at = ?1 AND key = ?2 AND database = ?3",
    [STMT_DUE_CLEAR] = "DELETE FROM due WHERE database != 16",
    [STMT_DROPPED_GET] = "SELECT id, nodes FROM dropped WHERE id <= ?1 ORDER BY id LIMIT 1",
    [STMT_DROPPED_PUT] = "INSERT OR REPLACE INTO dropped (id, nodes) VALUES (?1, ?2)",
    [STMT_DROPPED_DELETE] = "DELETE FROM dropped WHERE id = ?1",
    [STMT_DROPPED_CLEAR] = "DELETE FROM dropped WHERE NOT " SQL_IS_BROKER_TREE,
    [STMT_PAGES_DELETE] = "DELETE FROM pages WHERE id IN "
                          "(SELECT id FROM pages WHERE id >= ?1 AND id < ?2 AND version <= ?4 ORDER BY id LIMIT ?3)",
    [STMT_PAGE_NEXT] = "SELECT id, version, bytes FROM pages WHERE id >= ?1 AND id < ?2 ORDER BY id LIMIT 1",
    [STMT_RUN_PUT] = "REPLACE INTO runs (id, cursor, entries) VALUES (?1, ?2, ?3)",
    [STMT_RUN_DELETE] = "DELETE FROM runs WHERE id = ?1",
    [STMT_RUNS_CLEAR] = "DELETE FROM runs",
    [STMT_BLOCK_GET] = SQL_RUN_BLOCK,
    [STMT_BLOCK_PUT] = "INSERT INTO run_blocks (id, bytes) VALUES (?1, ?2)",
    [STMT_BLOCKS_DELETE] = "DELETE FROM run_blocks WHERE id BETWEEN ?1 AND ?1 + 255",
    [STMT_BLOCKS_CLEAR] = "DELETE FROM run_blocks",
    SQL_INDEXES(STMT_INDEX_PUT, "INSERT OR IGNORE INTO", "VALUES (?1, ?2, ?3)"),
    SQL_INDEXES(STMT_INDEX_DELETE, "DELETE FROM", "WHERE expires_at = ?1 AND key = ?2 AND slot = ?3"),
    SQL_INDEXES(STMT_INDEX_REALMS, "SELECT expires_at, key, slot FROM", "WHERE " SQL_IS_BROKER_ROW),
    SQL_INDEXES(STMT_INDEX_CLEAR, "DELETE FROM", ""),
    SQL_INDEXES(STMT_INDEX_CLEAR_ROOT, "DELETE FROM", "WHERE NOT " SQL_IS_BROKER_ROW),
};

/* ---- errors -------------------------------------------------------------------------------------- */

void connection_reset(struct connection *c)
{
    for (unsigned i = 0; i < STMT_N; i++)
        sqlite3_reset(c->stmt[i]);
    if (c->db && !sqlite3_get_autocommit(c->db))
        sqlite3_exec(c->db, "ROLLBACK", NULL, NULL, NULL);
}

void connection_fail(struct connection *c, int sqlite_rc, const char *doing)
{
    struct refusal r = {c->path, c->db, true, c->err_text, sizeof c->err_text};

    if (c->err != 0)
        return;
    if (sqlite_rc == SQLITE_ERROR && strncmp(sqlite3_errmsg(c->db), "no such ", 8) == 0) /* an outdated schema page */
        sqlite_rc = SQLITE_CORRUPT;
    disk_refuse_sqlite(&r, sqlite_rc, doing);
    c->err = disk_translate(sqlite_rc);
    connection_reset(c);
}

void connection_fail_damaged(struct connection *c, const char *what)
{
    struct refusal r = {c->path, c->db, true, c->err_text, sizeof c->err_text};
    char text[200];

    if (c->err != 0)
        return;
    snprintf(text, sizeof text, "damaged: %s", what);
    c->err = disk_refuse(&r, HF_E_CORRUPT, text);
    connection_reset(c);
}

/* ---- statements ---------------------------------------------------------------------------------- */

int connection_prepare(struct connection *c, enum stmt first, enum stmt end)
{
    int rc = SQLITE_OK;

    for (unsigned i = first; i < end && rc == SQLITE_OK; i++)
        rc = sqlite3_prepare_v3(c->db, stmt_sql[i], -1, SQLITE_PREPARE_PERSISTENT, &c->stmt[i], NULL);
    return rc;
}

void connection_close(struct connection *c)
{
    for (unsigned i = 0; i < STMT_N; i++)
        sqlite3_finalize(c->stmt[i]);
    sqlite3_close(c->db);
}

sqlite3_stmt *connection_stmt(struct connection *c, enum stmt which)
{
    return c->err == 0 ? c->stmt[which] : NULL;
}

bool connection_step(struct connection *c, enum stmt which)
{
    int rc;

    if (c->err != 0)
        return false;
    rc = sqlite3_step(c->stmt[which]);
    if (rc == SQLITE_ROW)
        return true;
    if (rc == SQLITE_DONE)
        sqlite3_reset(c->stmt[which]);
    else
        connection_fail(c, rc, stmt_sql[which]);
    return false;
}

void connection_done(struct connection *c, enum stmt which)
{
    if (c->err == 0)
        sqlite3_reset(c->stmt[which]);
}

struct hf_slice column_slice(sqlite3_stmt *st, int i)
{
    const void *bytes = sqlite3_column_blob(st, i);

    return hf_slice(bytes, (size_t)sqlite3_column_bytes(st, i));
}

void bind_slice(sqlite3_stmt *st, int i, struct hf_slice v)
{
    sqlite3_bind_blob64(st, i, v.len ? (const void *)v.ptr : "", v.len, SQLITE_STATIC);
}

/* ---- steps --------------------------------------------------------------------------------------- */

/* A step is u8 statement, u8 number of values, and for each value its type, then i64, or u32 length and bytes. */
void steps_put(struct hf_buf *steps, enum stmt which, const char *types, ...)
{
    va_list values;

    va_start(values, types);
    hf_buf_put_u8(steps, (uint8_t)which);
    hf_buf_put_u8(steps, (uint8_t)strlen(types));
    for (const char *type = types; *type; type++) {
        hf_buf_put_u8(steps, (uint8_t)*type);
        if (*type == 'i')
            hf_buf_put_u64(steps, (uint64_t)va_arg(values, int64_t));
        else if (*type != 'n')
            hf_buf_put_slice(steps, va_arg(values, struct hf_slice));
    }
    va_end(values);
}

void steps_run(struct connection *c, const struct hf_buf *steps)
{
    struct hf_reader in = hf_reader(hf_buf_slice(steps));

    while (hf_reader_left(&in) > 0 && c->err == 0) {
        enum stmt which = (enum stmt)hf_read_u8(&in);
        int n = hf_read_u8(&in);

        for (int i = 1; i <= n; i++) {
            uint8_t type = hf_read_u8(&in);

            if (type == 'i') {
                sqlite3_bind_int64(c->stmt[which], i, (int64_t)hf_read_u64(&in));
            } else if (type == 'n') {
                sqlite3_bind_null(c->stmt[which], i);
            } else {
                struct hf_slice v = hf_read_slice(&in);

                if (type == 't')
                    sqlite3_bind_text64(c->stmt[which], i, (const char *)v.ptr, v.len, SQLITE_STATIC, SQLITE_UTF8);
                else
                    bind_slice(c->stmt[which], i, v);
            }
        }
        connection_step(c, which);
    }
}

static bool is_step(unsigned which)
{
    return (which >= STMT_SETTING_PUT && which <= STMT_RESULT_DELETE) || which == STMT_DROPPED_PUT;
}

bool steps_are_whole(struct hf_slice steps)
{
    struct hf_reader in = hf_reader(steps);

    while (hf_reader_left(&in) > 0 && !in.failed) {
        if (!is_step(hf_read_u8(&in)))
            return false;
        for (unsigned n = hf_read_u8(&in); n != 0; n--) {
            uint8_t type = hf_read_u8(&in);

            if (type == 'i')
                (void)hf_read_u64(&in);
            else if (type != 'n')
                (void)hf_read_slice(&in);
        }
    }
    return !in.failed;
}

void steps_describe(struct hf_buf *out)
{
    for (unsigned i = 0; i < STMT_N; i++) {
        if (is_step(i)) {
            hf_buf_put_u8(out, (uint8_t)i);
            hf_buf_put_slice(out, hf_slice_str(stmt_sql[i]));
        }
    }
}
