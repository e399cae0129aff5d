/* table_add.c: --add, which creates the tables and views of a file beside those of the cluster, with their rows,
 * indexes and triggers, in one transaction. See table.h. */
#include "import/table.h"

#include "base/mem.h"
#include "shell/load.h"

#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>

#define CONFLICTS_SHOWN 20u
#define REPORT_ROWS     1000u /* between two reports of progress */

struct addition {
    struct table_import all; /* for what concerns no single table */
    struct grid names;
    struct table_import *tables;
    uint32_t n;
    uint64_t n_rows, n_sent;
    /* While the rows are sent. */
    struct load *load;
    struct load_place place;
    struct hf_buf insert, args;
    struct hf_tool_progress progress;
    bool is_ok;
};

/* ---- planning -------------------------------------------------------------------------------------------- */

static bool describe_tables(struct addition *a)
{
    bool is_ok = table_list(&a->all, &a->names) && a->all.im->counts[IMPORT_FAILED] == 0;

    a->tables = hf_calloc(a->names.n_rows + 1, sizeof *a->tables);
    for (uint32_t i = 0; is_ok && i < a->names.n_rows; i++) {
        const char *name = grid_at(&a->names, i, 0);
        struct table_import *t = &a->tables[a->n];

        if (a->all.im->plan->table_patterns.len != 0 && !table_is_selected(a->all.im, name))
            continue;
        *t = (struct table_import){.im = a->all.im, .db = a->all.db, .from = name, .to = name, .is_new = true};
        a->n++;
        is_ok = table_describe_source(t);
        if (is_ok && t->source.kind == TABLE_CONTENTLESS)
            is_ok = table_fail(t, "a contentless full-text table has no rows to read; select the others with --table");
    }
    return is_ok && (a->n != 0 || hf_tool_fail(false, "the source has no SQL tables"));
}

static int compare_keys(const void *a, const void *b)
{
    return strcasecmp(*(const char *const *)a, *(const char *const *)b);
}

/* `taken` is sorted. Its first character separates the names of triggers from all others. */
static void check_name(struct import *im, const struct grid *taken, const char *type, const char *name)
{
    char *key = hf_asprintf("%d%s", strcmp(type, "trigger") == 0, name);

    if (taken->n_rows != 0 && bsearch(&key, taken->cells.data, taken->n_rows, sizeof key, compare_keys) &&
        im->counts[IMPORT_CONFLICTS]++ < CONFLICTS_SHOWN)
        load_report("the name of the %s \"%s\" is already in use", type, name);
    hf_free(key);
}

static bool check_names(struct addition *a)
{
    static const char existing[] = "SELECT (type = 'trigger') || name FROM sqlite_schema ORDER BY 1 COLLATE NOCASE";
    static const char shadows[] = "SELECT name FROM pragma_table_list WHERE type = 'shadow'"
                                  " AND rtrim(name, 'abcdefghijklmnopqrstuvwxyz') = ?1 || '_'";
    struct import *im = a->all.im;
    struct grid taken = {0}, parts = {0};
    bool is_ok = table_query(&a->all, CLUSTER, existing, NULL, &taken);

    for (struct table_import *t = a->tables; is_ok && t < a->tables + a->n; t++) {
        const struct grid *objects = &t->source.objects;
        uint64_t before = im->counts[IMPORT_CONFLICTS];

        for (uint32_t i = 0; i < objects->n_rows; i++)
            check_name(im, &taken, grid_at(objects, i, OBJECT_TYPE), grid_at(objects, i, OBJECT_NAME));
        if (t->source.kind == TABLE_ORDINARY || im->counts[IMPORT_CONFLICTS] != before)
            continue;
        is_ok = table_query(t, SOURCE, shadows, t->from, &parts);
        for (uint32_t i = 0; is_ok && i < parts.n_rows; i++)
            check_name(im, &taken, "shadow table", grid_at(&parts, i, 0));
    }
    grid_free(&taken);
    grid_free(&parts);
    if (im->counts[IMPORT_CONFLICTS] != 0)
        hf_tool_error("%" PRIu64 " names are in use; rename them, or select the other tables with --table",
                      im->counts[IMPORT_CONFLICTS]);
    return is_ok && im->counts[IMPORT_CONFLICTS] == 0;
}

/* A write to a table whose parent is absent would fail. */
static bool note_absent_parents(struct table_import *t)
{
    static const char parents[] = "SELECT DISTINCT s.name FROM pragma_foreign_key_list(?1) k, sqlite_schema s"
                                  " WHERE s.type = 'table' AND s.name = k.\"table\" COLLATE NOCASE";
    struct grid g = {0};
    bool is_ok = t->im->plan->table_patterns.len == 0 || table_query(t, SOURCE, parents, t->from, &g);

    for (uint32_t i = 0; is_ok && i < g.n_rows; i++)
        if (!table_is_selected(t->im, grid_at(&g, i, 0)))
            table_note(t, "it refers to %s, which is not selected; its foreign keys are not checked",
                       grid_at(&g, i, 0));
    grid_free(&g);
    return is_ok;
}

static bool plan_tables(struct addition *a)
{
    struct hf_buf sql = {0};
    bool is_ok = true;

    for (struct table_import *t = a->tables; is_ok && t < a->tables + a->n; t++) {
        uint64_t n_rows = 0;

        is_ok = table_plan_new(t) && note_absent_parents(t) && table_count_rows(t, &n_rows);
        a->n_rows += n_rows;
        if (t->source.kind != TABLE_EXTERNAL)
            continue;
        sql.len = 0;
        table_put_rebuild(&sql, t->to);
        hf_buf_put_slice(&t->after, hf_buf_slice(&sql));
    }
    hf_buf_free(&sql);
    return is_ok && a->all.im->counts[IMPORT_FAILED] == 0;
}

/* ---- sending --------------------------------------------------------------------------------------------- */

static bool add_row(void *data, const struct hf_sql_value *values, uint32_t n)
{
    struct addition *a = data;

    a->args.len = 0;
    for (uint32_t i = 0; i < n; i++)
        hf_sql_arg_put(&a->args, hf_slice(NULL, 0), &values[i]);
    if (++a->n_sent % REPORT_ROWS == 0 || a->n_sent == a->n_rows)
        hf_tool_progress_step(&a->progress, a->n_sent);
    a->is_ok = load_add(a->load, hf_buf_slice(&a->insert), hf_buf_slice(&a->args), a->place);
    return a->is_ok;
}

/* The rowids are kept, because a full-text index may refer to them. */
static void add_rows(struct addition *a, struct table_import *t)
{
    const struct table *table = &t->source;
    struct hf_buf names = {0}, values = {0}, select = {0};
    const char *error;

    if (table->rowid != NULL && !table->is_key_rowid) {
        hf_buf_printf(&names, "%s", table->rowid);
        hf_buf_put_u8(&values, '?');
    }
    for (const struct column *c = table->columns; c < table->columns + table->n_columns; c++) {
        if (c->is_generated)
            continue;
        table_put_name(&names, names.len != 0 ? "," : "", c->name);
        hf_buf_printf(&values, values.len != 0 ? ",?" : "?");
    }
    a->insert.len = 0;
    table_put_name(&a->insert, "INSERT OR ABORT INTO ", t->to);
    hf_buf_printf(&a->insert, "(%s) VALUES (%s)", table_text(&names), table_text(&values));
    hf_buf_printf(&select, "SELECT %s", table_text(&names));
    table_put_name(&select, " FROM ", t->from);
    hf_buf_printf(&select, " NOT INDEXED");
    error = hf_pages_db_query(t->db, table_text(&select), NULL, add_row, a);
    if (error != NULL)
        a->is_ok = table_fail(t, "cannot read the source: %s; nothing was imported", error);
    hf_buf_free(&names);
    hf_buf_free(&values);
    hf_buf_free(&select);
}

static void add_statements(struct addition *a, const struct hf_buf *list)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(list)); a->is_ok && hf_reader_left(&in) != 0;)
        a->is_ok = load_add(a->load, hf_read_slice(&in), hf_slice(NULL, 0), a->place);
}

/* Indexes precede the rows, so that no statement takes long. Triggers follow them, so that none fires. */
static bool add_all(struct load *l, void *data)
{
    enum { DEFINITIONS, ROWS, TRIGGERS };
    struct addition *a = data;

    a->load = l;
    a->is_ok = true;
    a->n_sent = 0;
    hf_tool_progress_begin(&a->progress, "importing", a->n_rows, false,
                           a->all.im->plan->is_quiet || a->n_rows <= REPORT_ROWS);
    for (int phase = DEFINITIONS; phase <= TRIGGERS; phase++) {
        for (struct table_import *t = a->tables; a->is_ok && t < a->tables + a->n; t++) {
            a->place.name = t->to;
            if (phase != ROWS)
                add_statements(a, phase == DEFINITIONS ? &t->before : &t->after);
            else if (table_has_rows(&t->source))
                add_rows(a, t);
        }
    }
    hf_tool_progress_end(&a->progress);
    return a->is_ok;
}

static void print_result(const struct addition *a)
{
    struct import *im = a->all.im;

    im->counts[IMPORT_TABLES] = a->n;
    im->counts[IMPORT_ROWS] = a->n_rows;
    if (im->tool->style == HF_TOOL_JSON)
        import_print_result(im);
    else
        printf("%u tables and views with %" PRIu64 " rows %sadded\n", a->n, a->n_rows,
               im->plan->is_dry ? "would be " : "");
}

static int run(struct addition *a, struct session *session)
{
    struct import *im = a->all.im;
    uint64_t changes;
    int code = HF_TOOL_OK;

    if (!describe_tables(a) || !check_names(a) || !plan_tables(a))
        return hf_tool_fail(im->exit == HF_TOOL_OK ? HF_TOOL_FAILED : im->exit, "nothing was imported");
    im->pass = im->plan->is_dry ? IMPORT_LISTING : IMPORT_WRITING;
    for (uint32_t i = 0; i < a->n; i++)
        (void)import_decide(im, IMPORT_TABLES, hf_slice_str(a->tables[i].to), false);
    if (!im->plan->is_dry)
        code = load_run(session, add_all, a, &changes);
    if (code == HF_TOOL_OK)
        print_result(a);
    return code;
}

/* With foreign keys, the order of the rows would matter. */
int import_add_tables(struct import *im, struct hf_pages_db *db)
{
    struct session session = {.tool = im->tool, .stream.foreign_keys_off = true};
    struct addition a = {.all = {.im = im, .db = db, .to = "*"}};
    int code = session_open(&session);

    if (code == HF_TOOL_OK)
        code = run(&a, &session);
    session_close(&session);
    for (uint32_t i = 0; i < a.n; i++)
        table_end_import(&a.tables[i]);
    hf_free(a.tables);
    grid_free(&a.names);
    hf_buf_free(&a.insert);
    hf_buf_free(&a.args);
    return code;
}
