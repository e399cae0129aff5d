/* show_export.c: writes the user tables as ordinary tables. Rows are copied in file order; each index is built at the
 * end with one sort. */
#include "inspect/show_internal.h"

#include "base/mem.h"

#define STEPS_A_REPORT 20000 /* SQLite instructions; a few milliseconds */

struct export {
    struct hf_show *show;
    bool (*progress)(void *data, enum hf_show_stage stage, uint64_t done, uint64_t total);
    void *data;
    enum hf_show_stage stage;
    uint64_t keys, indexed;
    uint64_t written[SHOW_TABLES_MAX]; /* rows of each table */
    bool is_stopped;
};

/* The row count of the later tables is estimated from the keys seen so far. An unseen key counts as one row. */
static int report(void *data)
{
    struct export *e = data;
    const struct hf_show *s = e->show;
    uint64_t all_keys = s->info.meta.keys;
    uint64_t total = e->keys != 0 ? e->keys + s->rows_ahead : s->rows_ahead + 2 * all_keys - s->rows;
    uint64_t done = e->stage == HF_SHOW_WRITING ? s->rows : e->indexed;

    if (e->stage == HF_SHOW_INDEXING)
        total = s->rows;
    e->is_stopped = e->is_stopped || !e->progress(e->data, e->stage, done < total ? done : total, total);
    return e->is_stopped;
}

static int run(struct hf_show *s, const char *sql)
{
    return sqlite3_exec(s->db, sql, NULL, NULL, NULL);
}

static int attach(struct hf_show *s, const char *path)
{
    char *uri = disk_make_uri(path, "mode=rwc");
    sqlite3_stmt *st = NULL;
    int rc = sqlite3_prepare_v2(s->db, "ATTACH ?1 AS plain", -1, &st, NULL);

    if (rc == SQLITE_OK) {
        sqlite3_bind_text(st, 1, uri, -1, SQLITE_STATIC);
        rc = sqlite3_step(st);
        if (rc == SQLITE_DONE)
            rc = SQLITE_OK;
    }
    sqlite3_finalize(st);
    hf_free(uri);
    /* An incomplete export is discarded, so it needs no journal. */
    return rc == SQLITE_OK ? run(s, "PRAGMA plain.journal_mode = OFF; PRAGMA plain.synchronous = OFF") : rc;
}

static int write_table(struct export *e, const struct show_table *table)
{
    struct hf_buf sql = {0};
    uint64_t before = e->show->rows;
    int rc;

    hf_buf_printf(&sql, "CREATE TABLE plain.%s ", table->name);
    show_put_columns(&sql, table);
    hf_buf_printf(&sql, "); INSERT INTO plain.%s SELECT * FROM temp.%s", table->name, table->name);
    rc = run(e->show, (const char *)sql.data);
    hf_buf_free(&sql);
    e->written[table - show_tables] = e->show->rows - before;
    if (!table->types)
        e->keys = e->show->rows - before;
    return rc;
}

static int write_indexes(struct export *e, const struct show_table *table)
{
    int rc = SQLITE_OK;

    for (unsigned i = 0; table->indexes[i] && rc == SQLITE_OK; i++) {
        char *sql = hf_asprintf("CREATE %s", table->indexes[i]);

        rc = run(e->show, sql);
        hf_free(sql);
    }
    e->indexed += e->written[table - show_tables];
    return rc;
}

int hf_show_export(struct hf_show *s, const char *path,
                   bool (*progress)(void *data, enum hf_show_stage stage, uint64_t done, uint64_t total), void *data,
                   char *why, size_t why_size)
{
    struct export e = {.show = s, .progress = progress, .data = data};
    int rc, err = 0;

    show_restrict(s, false);
    s->rows = s->rows_ahead = 0;
    sqlite3_progress_handler(s->db, STEPS_A_REPORT, report, &e);
    rc = attach(s, path);
    if (rc == SQLITE_OK)
        rc = run(s, "BEGIN");
    for (const struct show_table *t = show_tables; t->name && rc == SQLITE_OK; t++)
        rc = write_table(&e, t);
    e.stage = HF_SHOW_INDEXING;
    for (const struct show_table *t = show_tables; t->name && rc == SQLITE_OK; t++)
        rc = write_indexes(&e, t);
    if (rc == SQLITE_OK)
        rc = run(s, "COMMIT; DETACH plain");
    sqlite3_progress_handler(s->db, 0, NULL, NULL);
    if (rc != SQLITE_OK)
        err = show_fail(s, rc, why, why_size);
    if (!sqlite3_get_autocommit(s->db))
        (void)run(s, "ROLLBACK");
    if (rc != SQLITE_OK)
        (void)run(s, "DETACH plain");
    show_restrict(s, true);
    return err != 0 ? err : hf_show_check_unchanged(s, why, why_size);
}
