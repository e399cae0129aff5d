/* table.c: imports single tables into the cluster's SQL database: selects them, creates those that are absent, and
 * checks what depends on them. See table.h. */
#include "import/table.h"

#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>
#include <strings.h>

#define ATTEMPTS_MAX 5u   /* while the schema of a table keeps changing */
#define REPLY_S      120u /* without --timeout; the defaults of sql-queue-timeout and sql-statement-timeout fit */

static bool matches(struct hf_slice pattern, const char *name)
{
    return hf_glob_match(pattern, hf_slice_str(name), true) ||
           (pattern.len == strlen(name) && strncasecmp((const char *)pattern.ptr, name, pattern.len) == 0);
}

bool table_is_selected(const struct import *im, const char *name)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(&im->plan->table_patterns)); hf_reader_left(&in) != 0;)
        if (matches(hf_read_slice(&in), name))
            return true;
    return false;
}

static bool is_copy(const struct table_import *t)
{
    return *t->im->plan->table_prefix != '\0';
}

static bool is_trigger(const struct grid *objects, uint32_t i)
{
    return strcmp(grid_at(objects, i, OBJECT_TYPE), "trigger") == 0;
}

/* ---- creating -------------------------------------------------------------------------------------------- */

/* A table that was renamed keeps the names of its indexes and triggers. */
static bool plan_parts(struct table_import *t)
{
    static const char *const queries[] = {
        "SELECT tbl_name FROM sqlite_schema WHERE name = ?1 COLLATE NOCASE AND type <> 'trigger'",
        "SELECT tbl_name FROM sqlite_schema WHERE name = ?1 COLLATE NOCASE AND type = 'trigger'"};
    const struct grid *objects = &t->source.objects;
    struct grid owner = {0};
    bool is_ok = true;

    for (uint32_t i = 1; is_ok && i < objects->n_rows; i++) {
        const char *name = grid_at(objects, i, OBJECT_NAME);

        is_ok = table_query(t, CLUSTER, queries[is_trigger(objects, i)], name, &owner);
        if (is_ok && owner.n_rows == 0) {
            hf_buf_put_slice(is_trigger(objects, i) ? &t->after : &t->before,
                             hf_slice_str(grid_at(objects, i, OBJECT_SQL)));
        } else if (is_ok) {
            table_note(t, "its %s %s is not imported, because the table %s uses that name: %s",
                       grid_at(objects, i, OBJECT_TYPE), name, grid_at(&owner, 0, 0), grid_at(objects, i, OBJECT_SQL));
            t->im->counts[IMPORT_FAILED]++;
        }
    }
    grid_free(&owner);
    return is_ok;
}

/* FTS5 keeps options such as `rank` in a shadow table, which only the module may write. */
static bool plan_options(struct table_import *t)
{
    char *config = hf_asprintf("%s_config", t->from);
    struct grid statements = {0};
    struct hf_buf sql = {0};
    uint64_t exists = 0;
    bool is_ok =
        table_count(t, SOURCE, "SELECT count(*) FROM pragma_table_list(?1) WHERE type = 'shadow'", config, &exists);

    table_put_name(&sql, "SELECT printf('INSERT INTO \"%w\"(\"%w\", rank) VALUES (%Q, %s)', ?1, ?1, k, quote(v)) FROM ",
                   config);
    hf_buf_printf(&sql, " WHERE k <> 'version'");
    is_ok = is_ok && (!exists || table_query(t, SOURCE, table_text(&sql), t->from, &statements));
    for (uint32_t i = 0; is_ok && i < statements.n_rows; i++)
        hf_buf_put_slice(&t->before, hf_slice_str(grid_at(&statements, i, 0)));
    grid_free(&statements);
    hf_buf_free(&sql);
    hf_free(config);
    return is_ok;
}

static bool plan_creation(struct table_import *t)
{
    struct hf_buf sql = {0};

    if (!table_describe(t, SOURCE, t->from, &t->target))
        return false;
    if (!is_copy(t)) {
        hf_buf_put_slice(&t->before, hf_slice_str(grid_at(&t->source.objects, 0, OBJECT_SQL)));
        return (t->source.kind == TABLE_ORDINARY || plan_options(t)) && plan_parts(t);
    }
    table_put_plain_copy(t, &sql);
    hf_buf_put_slice(&t->before, hf_buf_slice(&sql));
    hf_buf_free(&sql);
    return true;
}

static bool has_autoincrement(const struct table *table)
{
    return table->kind == TABLE_ORDINARY &&
           table_token_after(grid_at(&table->objects, 0, OBJECT_SQL), "autoincrement").len != 0;
}

/* The rows raise the counter of AUTOINCREMENT only to the highest key that was not deleted. */
static bool plan_counter(struct table_import *t)
{
    static const char query[] = "SELECT max(seq) FROM sqlite_sequence WHERE name = ?1 COLLATE NOCASE";
    const char *name = grid_at(&t->target.objects, 0, OBJECT_NAME);
    uint64_t counter = 0, current = 0, highest = 0;
    struct hf_buf sql = {0};
    bool is_ok;

    if (is_copy(t) || !has_autoincrement(&t->source) || !has_autoincrement(&t->target))
        return true;
    hf_buf_printf(&sql, "SELECT max(%s)", t->source.rowid != NULL ? t->source.rowid : "0");
    table_put_name(&sql, " FROM ", t->from);
    is_ok = table_count(t, SOURCE, query, t->from, &counter) &&
            table_count(t, SOURCE, table_text(&sql), NULL, &highest) &&
            (t->is_new || table_count(t, CLUSTER, query, name, &current));
    if (is_ok && counter > highest && counter > current) {
        sql.len = 0;
        table_put_string(&sql, "INSERT INTO sqlite_sequence SELECT ", name);
        table_put_string(&sql, ", 0 WHERE NOT EXISTS (SELECT 1 FROM sqlite_sequence WHERE name = ", name);
        hf_buf_put_u8(&sql, ')');
        hf_buf_put_slice(&t->before, hf_buf_slice(&sql));
        sql.len = 0;
        hf_buf_printf(&sql, "UPDATE sqlite_sequence SET seq = max(seq, %" PRIu64 ")", counter);
        table_put_string(&sql, " WHERE name = ", name);
        hf_buf_put_slice(&t->before, hf_buf_slice(&sql));
    }
    hf_buf_free(&sql);
    return is_ok;
}

/* Only the current version is imported. A literal would end at a zero byte. */
static bool plan_deployment(struct table_import *t)
{
    static const char query[] = "SELECT printf('CALL hf_deploy(%Q, %Q)', label, source) FROM hf_code WHERE version ="
                                " (SELECT max(version) FROM hf_code) AND NOT instr(CAST(source AS BLOB), x'00')";
    struct grid call = {0};
    bool is_ok = table_query(t, SOURCE, query, NULL, &call) &&
                 (call.n_rows != 0 || table_fail(t, "it has no version, or the current one contains a zero byte"));

    if (is_ok)
        hf_buf_put_slice(&t->after, hf_slice_str(grid_at(&call, 0, 0)));
    grid_free(&call);
    return is_ok;
}

bool table_plan_new(struct table_import *t)
{
    return t->source.kind == TABLE_CODE ? plan_deployment(t) : plan_creation(t) && plan_counter(t);
}

bool table_describe_source(struct table_import *t)
{
    bool is_ok = table_describe(t, SOURCE, t->from, &t->source);

    if (strcasecmp(t->to, "hf_code") == 0)
        t->source.kind = TABLE_CODE;
    return is_ok;
}

/* ---- one table ------------------------------------------------------------------------------------------- */

/* A later migration may have dropped them on purpose. */
static void note_absent_parts(const struct table_import *t)
{
    const struct grid *old = &t->source.objects, *now = &t->target.objects;

    for (uint32_t i = 1; i < old->n_rows && !is_copy(t); i++) {
        uint32_t k = 1;

        while (k < now->n_rows && strcasecmp(grid_at(now, k, OBJECT_NAME), grid_at(old, i, OBJECT_NAME)) != 0)
            k++;
        if (k == now->n_rows)
            table_note(t, "it exists without its former %s, which is not imported: %s", grid_at(old, i, OBJECT_TYPE),
                       grid_at(old, i, OBJECT_SQL));
    }
}

/* Returns true if the table is to be written or listed. */
static bool prepare(struct table_import *t, bool is_first_attempt)
{
    struct import *im = t->im;
    bool has_rows = table_has_rows(&t->source);

    if (!table_describe(t, CLUSTER, t->to, &t->target))
        return false;
    t->is_new = t->target.kind == TABLE_ABSENT;
    if (!t->is_new && is_first_attempt && im->plan->existing == IMPORT_FAIL && !im->is_resumed)
        return import_decide(im, IMPORT_TABLES, hf_slice_str(t->to), true);
    if (im->pass == IMPORT_CHECKING)
        return false;
    if (t->source.kind == TABLE_CONTENTLESS)
        return table_fail(t, "a contentless full-text table has no rows to read; fill it from its documents again");
    if (!has_rows && is_copy(t))
        return table_fail(t, "it has no rows of its own, so --table-prefix cannot copy it");
    if (t->is_new) {
        (void)import_decide(im, IMPORT_TABLES, hf_slice_str(t->to), false);
        return table_plan_new(t) && (!has_rows || table_check_columns(t));
    }
    if (has_rows != table_has_rows(&t->target))
        return table_fail(t, "the cluster has another kind of table or view with this name; --table-prefix old_ "
                             "imports it under another name");
    note_absent_parts(t);
    im->counts[IMPORT_KEPT] += !has_rows;
    return !has_rows || (table_check_columns(t) && plan_counter(t));
}

/* Replacing adds a version, so the cluster keeps its earlier ones. */
static void import_code(struct table_import *t)
{
    struct grid version = {0};
    struct hf_buf call = {0};
    struct hf_reader statements;
    struct hf_slice statement;

    if (!table_describe(t, CLUSTER, t->to, &t->target) ||
        !import_decide(t->im, IMPORT_TABLES, hf_slice_str(t->to), t->target.kind != TABLE_ABSENT) ||
        !plan_deployment(t))
        return;
    statements = hf_reader(hf_buf_slice(&t->after));
    statement = hf_read_slice(&statements);
    hf_buf_put(&call, statement.ptr, statement.len);
    t->im->counts[IMPORT_TABLES] += table_query(t, CLUSTER, table_text(&call), NULL, &version);
    grid_free(&version);
    hf_buf_free(&call);
}

static bool import_table(struct table_import *t)
{
    uint64_t n_kept = t->im->counts[IMPORT_KEPT];

    if (!table_describe_source(t))
        return false;
    if (t->source.kind == TABLE_CODE) {
        import_code(t);
        return false;
    }
    for (unsigned i = 0; i < ATTEMPTS_MAX; i++) {
        t->im->counts[IMPORT_KEPT] = n_kept;
        t->before.len = t->after.len = t->n_different = 0;
        t->is_stale = false;
        if (prepare(t, i == 0) && table_copy(t))
            return true;
        if (!t->is_stale)
            return false;
    }
    return table_fail(t, "another client keeps changing its schema");
}

/* ---- what depends on the rows ---------------------------------------------------------------------------- */

static void note_dependents(struct table_import *t)
{
    static const char children[] =
        "SELECT DISTINCT s.name, k.on_delete FROM sqlite_schema s, pragma_foreign_key_list(s.name) k"
        " WHERE s.type = 'table' AND s.rootpage <> 0 AND k.\"table\" = ?1 COLLATE NOCASE"
        " AND k.on_delete IN ('CASCADE', 'SET NULL', 'SET DEFAULT')";
    struct grid g = {0};

    if (t->n_written == 0 || is_copy(t) || !table_query(t, SOURCE, children, t->from, &g))
        g.n_rows = 0;
    for (uint32_t i = 0; i < g.n_rows; i++)
        if (!table_is_selected(t->im, grid_at(&g, i, 0)))
            table_note(t, "%s refers to it with ON DELETE %s, and may need an import too%s", grid_at(&g, i, 0),
                       grid_at(&g, i, 1), *grid_at(&g, i, 1) == 'S' ? ", with --existing replace" : "");
    grid_free(&g);
}

/* Violations that the source had already are not reported. */
static void check_foreign_keys(struct table_import *t)
{
    static const char query[] = "SELECT count(*), group_concat(DISTINCT parent) FROM pragma_foreign_key_check(?1)";
    static const char in_source[] = /* which may lack the table */
        "SELECT (SELECT count(*) FROM pragma_foreign_key_check(?1)) FROM pragma_table_list(?1)";
    struct grid g = {0};
    uint64_t n_before;
    int64_t n;

    if (!table_query(t, CLUSTER, query, t->to, &g)) {
        table_note(t, "its foreign keys were not checked after the import");
    } else if (hf_parse_int64(hf_slice_str(grid_at(&g, 0, 0)), &n) && n > 0 &&
               table_count(t, SOURCE, in_source, t->from, &n_before) && (uint64_t)n > n_before) {
        table_note(t,
                   "%" PRId64 " rows refer to rows that are missing in %s; import those too, or delete the rows that "
                   "PRAGMA foreign_key_check lists",
                   n, grid_at(&g, 0, 1));
        t->im->counts[IMPORT_ORPHANS] += (uint64_t)n;
    }
    grid_free(&g);
}

static bool is_listed(const struct hf_buf *names, const char *name)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(names)); hf_reader_left(&in) != 0;)
        if (strcasecmp((const char *)hf_read_slice(&in).ptr, name) == 0)
            return true;
    return false;
}

void table_put_rebuild(struct hf_buf *out, const char *name)
{
    table_put_name(out, "INSERT INTO ", name);
    table_put_name(out, "(", name);
    hf_buf_printf(out, ") VALUES ('rebuild')");
}

/* Triggers maintain the index of an FTS5 table with external content, and a row that it lacks could not be deleted.
 * This does not depend on whether rows were written, because an interrupted import may have written them. */
static void rebuild_indexes(struct table_import *t, const struct hf_buf *imported)
{
    struct hf_buf content = {0}, sql = {0};
    struct grid tables = {0}, none = {0};

    (void)table_query(t, CLUSTER, "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage = 0", NULL,
                      &tables);
    for (uint32_t i = 0; i < tables.n_rows && t->im->exit == HF_TOOL_OK; i++) {
        struct table_import index = {.im = t->im, .to = grid_at(&tables, i, 0)};

        content.len = sql.len = 0;
        if (!table_content_option(grid_at(&tables, i, 1), &content) || content.len == 0 ||
            !(is_listed(imported, index.to) || is_listed(imported, table_text(&content))))
            continue;
        table_put_rebuild(&sql, index.to);
        if (!table_query(&index, CLUSTER, table_text(&sql), NULL, &none))
            table_note(&index, "its full-text index is outdated until this succeeds: %s", table_text(&sql));
        else if (!t->im->plan->is_quiet)
            table_note(&index, "its full-text index was rebuilt");
    }
    grid_free(&tables);
    grid_free(&none);
    hf_buf_free(&content);
    hf_buf_free(&sql);
}

/* A replaced row can lose a UNIQUE value to which rows of other tables refer. */
static void add_children(struct table_import *t, const char *parent, struct hf_buf *names)
{
    static const char query[] =
        "SELECT DISTINCT s.name FROM sqlite_schema s, pragma_foreign_key_list(s.name) k"
        " WHERE s.type = 'table' AND s.rootpage <> 0 AND k.\"table\" = ?1 COLLATE NOCASE"
        " AND k.\"to\" COLLATE NOCASE IN (SELECT name FROM pragma_table_xinfo(?1) WHERE pk = 0)";
    struct grid g = {0};

    (void)table_query(t, CLUSTER, query, parent, &g);
    for (uint32_t i = 0; i < g.n_rows; i++)
        if (!is_listed(names, grid_at(&g, i, 0)))
            hf_buf_put_slice(names, hf_slice(grid_at(&g, i, 0), strlen(grid_at(&g, i, 0)) + 1));
    grid_free(&g);
}

/* Rows can refer to a table that is imported later, so this comes last. */
static void finish(struct table_import *t, const struct hf_buf *imported)
{
    struct hf_buf checked = {0};

    hf_buf_put(&checked, imported->data, imported->len);
    for (struct hf_reader in = hf_reader(hf_buf_slice(imported));
         t->im->plan->existing == IMPORT_REPLACE && hf_reader_left(&in) != 0 && t->im->exit == HF_TOOL_OK;)
        add_children(t, (const char *)hf_read_slice(&in).ptr, &checked);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&checked));
         hf_reader_left(&in) != 0 && t->im->exit == HF_TOOL_OK;) {
        struct table_import one = {.im = t->im, .db = t->db};

        one.from = one.to = (const char *)hf_read_slice(&in).ptr;
        check_foreign_keys(&one);
    }
    if (t->im->exit == HF_TOOL_OK)
        rebuild_indexes(t, imported);
    hf_buf_free(&checked);
}

/* ---- all tables ------------------------------------------------------------------------------------------ */

static bool extend_timeout(void *data)
{
    const struct hf_tool *tool = data;

    if (tool->link != NULL && !tool->is_timeout_given)
        redisSetTimeout(tool->link, (struct timeval){.tv_sec = REPLY_S});
    return true;
}

static void check_patterns(struct import *im, const struct grid *names)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(&im->plan->table_patterns)); hf_reader_left(&in) != 0;) {
        struct hf_slice pattern = hf_read_slice(&in);
        uint32_t i = 0;

        while (i < names->n_rows && !matches(pattern, grid_at(names, i, 0)))
            i++;
        if (i == names->n_rows)
            import_fail(im, IMPORT_TABLES, pattern, "the source has no such table");
    }
}

bool table_list(struct table_import *all, struct grid *names)
{
    static const char query[] = "SELECT name FROM pragma_table_list WHERE schema = 'main' AND type <> 'shadow'"
                                " AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY type <> 'table', name";

    if (!table_query(all, SOURCE, query, NULL, names))
        return false;
    check_patterns(all->im, names);
    return true;
}

void table_end_import(struct table_import *t)
{
    table_free(&t->source);
    table_free(&t->target);
    table_free_statements(&t->sql);
    hf_buf_free(&t->before);
    hf_buf_free(&t->after);
}

/* Adds the name, with its zero byte, to `imported` if the table may have received rows. */
static void take_table(struct import *im, struct hf_pages_db *db, const char *name, struct hf_buf *imported)
{
    char *to = hf_asprintf("%s%s", im->plan->table_prefix, name);
    struct table_import t = {.im = im, .db = db, .from = name, .to = to};

    if ((import_table(&t) || t.n_written != 0) && !is_copy(&t))
        hf_buf_put_slice(imported, hf_slice(to, strlen(to) + 1));
    note_dependents(&t);
    table_end_import(&t);
    hf_free(to);
}

bool import_merge_tables(struct import *im, struct hf_pages_db *db)
{
    struct table_import all = {.im = im, .db = db, .to = "*"};
    struct hf_buf imported = {0};
    struct grid names = {0};

    im->tool->client.prepare = extend_timeout;
    im->tool->client.data = im->tool;
    extend_timeout(im->tool);
    (void)table_list(&all, &names);
    for (uint32_t i = 0; i < names.n_rows && im->exit == HF_TOOL_OK; i++)
        if (table_is_selected(im, grid_at(&names, i, 0)))
            take_table(im, db, grid_at(&names, i, 0), &imported);
    if (im->pass == IMPORT_WRITING && imported.len != 0)
        finish(&all, &imported);
    grid_free(&names);
    hf_buf_free(&imported);
    return im->exit == HF_TOOL_OK;
}

bool import_single_tables(struct import *im, const struct import_source *s)
{
    struct hf_store *store;
    struct hf_pages_db *db;
    bool is_ok;

    if (im->plan->table_patterns.len == 0)
        return true;
    store = import_find_database(im, s);
    db = store ? hf_pages_db_open(store, W(import_source_database(im))) : NULL;
    if (!db)
        return hf_tool_fail_once(&im->exit, HF_TOOL_FAILED, "cannot read the SQL database of the source");
    is_ok = import_merge_tables(im, db);
    hf_pages_db_close(db);
    return is_ok;
}
