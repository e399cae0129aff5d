/* optimize.c: PRAGMA optimize. That of SQLite chooses tables by the earlier queries of its connection, but the writer's
 * connection runs few of the queries, and is shared by all users. */
#include "engine/connection.h"

/* Programs send the pragma whenever they connect, so counting stops here, and ANALYZE only samples each index. */
#define COUNTED_ROWS_MAX "1000000"
#define SAMPLED_ROWS     "2000"
/* As in SQLite, statistics are outdated when the number of rows has changed by this factor. */
#define FACTOR 10

/* `analyzed` is the number of rows in the statistics, or 0 if an index has none. */
static int plan_table(sqlite3 *db, const char *table, int64_t analyzed, sqlite3_str *plan)
{
    char *sql =
        sqlite3_mprintf("SELECT count(*) FROM (SELECT 1 FROM \"%w\" NOT INDEXED LIMIT " COUNTED_ROWS_MAX ")", table);
    sqlite3_stmt *stmt = NULL;
    int rc = sql != NULL ? sqlite3_prepare_v2(db, sql, -1, &stmt, NULL) : SQLITE_NOMEM;

    if (rc == SQLITE_OK && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        int64_t n = sqlite3_column_int64(stmt, 0);

        if (n != analyzed && (n >= analyzed * FACTOR || analyzed >= n * FACTOR))
            sqlite3_str_appendf(plan, "ANALYZE main.\"%w\";", table);
        rc = sqlite3_str_errcode(plan);
    }
    sqlite3_finalize(stmt);
    sqlite3_free(sql);
    return rc;
}

int optimize_plan(struct hf_engine *e, char **out)
{
#define TABLES(statistics)                                                                                             \
    "SELECT t.name, min(" COUNTED_ROWS_MAX ", max(0, min(ifnull(CAST(s.stat AS INTEGER), 0))))"                        \
    " FROM sqlite_master t, pragma_index_list(t.name) i LEFT JOIN " statistics " s"                                    \
    " ON s.tbl = t.name AND s.idx IN (i.name, iif(i.origin = 'pk', t.name, NULL))"                                     \
    " WHERE t.type = 'table' AND t.rootpage <> 0 AND NOT i.partial GROUP BY 1"
    const struct hf_sql_rights *rights = &e->caller.rights;
    bool has_statistics =
        sqlite3_table_column_metadata(e->db, "main", "sqlite_stat1", NULL, NULL, NULL, NULL, NULL, NULL) == SQLITE_OK;
    sqlite3_str *plan = sqlite3_str_new(e->db);
    sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(
        e->db, has_statistics ? TABLES("sqlite_stat1") : TABLES("(SELECT 0 tbl, 0 idx, 0 stat)"), -1, &stmt, NULL);

    while (rc == SQLITE_OK && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        const char *table = (const char *)sqlite3_column_text(stmt, 0);

        rc = table != NULL ? SQLITE_OK : SQLITE_NOMEM;
        if (table != NULL && (rights->allows == NULL || rights->allows(rights, table, HF_SQL_ACCESS_WRITE) ||
                              rights->allows(rights, table, HF_SQL_ACCESS_SCHEMA)))
            rc = plan_table(e->db, table, sqlite3_column_int64(stmt, 1), plan);
    }
    sqlite3_finalize(stmt);
    *out = sqlite3_str_finish(plan);
    return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

int optimize_run(struct hf_engine *e, const char *plan)
{
    int rc = sqlite3_exec(e->db, "SAVEPOINT optimize; PRAGMA analysis_limit=" SAMPLED_ROWS, NULL, NULL, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_exec(e->db, plan, NULL, NULL, NULL);
    return rc == SQLITE_OK ? sqlite3_exec(e->db, "PRAGMA analysis_limit=0; RELEASE optimize", NULL, NULL, NULL) : rc;
}
