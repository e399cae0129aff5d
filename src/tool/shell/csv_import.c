/* csv_import.c: describes the table, checks the whole file, and then inserts its rows. See csv_import.h. */
#include "shell/csv_import.h"

#include "base/mem.h"
#include "shell/load.h"

#include <inttypes.h>
#include <strings.h>

#define REPORT_BYTES (256u << 10) /* between two reports of progress */
#define NOTES_MAX    10u

const char csv_import_options_help[] =
    "      --separator CHARACTER   such as ';' or tab (default: the one that fits the rows)\n"
    "      --encoding NAME         such as windows-1250, utf-16 or shift_jis (default: UTF-8)\n"
    "      --skip N                omit the first N lines, such as a title\n"
    "      --header                the first row has the names of the columns, and repeated names are numbered\n"
    "      --no-header             the first row is data\n"
    "      --decimal MARK          the decimal mark, '.' or ','; the other one separates thousands. Quotes and\n"
    "                              final zeros then do not make a number a text\n"
    "      --text                  do not convert numbers; the columns of a new table get the type TEXT\n"
    "      --fill                  complete short rows with empty fields\n"
    "      --raw                   keep the apostrophe before a formula, and read x'00ff' as text\n"
    "      --omit-empty            omit rows without a value, instead of loading them as NULLs\n"
    "      --omit-unknown          omit the columns that an existing table lacks\n"
    "      --no-quotes             quotes are data, and do not enclose fields\n";

struct job {
    struct csv_import *c;
    struct session *session;
    struct hf_input *in;
    struct csv_target *targets;
    bool has_key, refers_to_itself, is_view;
    struct hf_buf insert, args;
    struct hf_tool_progress progress;
    size_t released;
    struct csv_file file;
};

/* ---- options --------------------------------------------------------------------------------------------- */

uint8_t csv_parse_separator(const char *word)
{
    if (strcasecmp(word, "tab") == 0 || strcmp(word, "\\t") == 0)
        return '\t';
    return strlen(word) == 1 && (uint8_t)*word < 0x80 && !strchr("\"\r\n", *word) ? (uint8_t)*word : 0;
}

bool csv_take_separator(const struct hf_option *option, char *value)
{
    *(uint8_t *)option->data = csv_parse_separator(value);
    return *(uint8_t *)option->data || hf_tool_fail(false, "%s takes one ASCII character, or tab", option->name);
}

bool csv_take_decimal(const struct hf_option *option, char *value)
{
    *(uint8_t *)option->data = (uint8_t)*value;
    return strcmp(value, ".") == 0 || strcmp(value, ",") == 0 || hf_tool_fail(false, "--decimal takes '.' or ','");
}

const char *csv_check_options(const struct csv_options *o)
{
    if (o->has_header && o->lacks_header)
        return "--header contradicts --no-header";
    return o->is_text && o->decimal ? "--text converts no numbers, so --decimal would have no effect" : NULL;
}

bool csv_has_extension(const char *name, const char *extension)
{
    static const char *const compressions[] = {"", ".gz", ".zst", ".zstd"};

    for (size_t i = 0; i < sizeof compressions / sizeof compressions[0]; i++) {
        size_t n = strlen(extension), len = n + strlen(compressions[i]);
        const char *end = strlen(name) >= len ? name + strlen(name) - len : NULL;

        if (end && strncasecmp(end, extension, n) == 0 && strcasecmp(end + n, compressions[i]) == 0)
            return true;
    }
    return false;
}

/* ---- the table ------------------------------------------------------------------------------------------- */

/* The affinities are in the order of struct csv_target, by the rules of https://sqlite.org/datatype3.html. */
static const char describe_sql[] =
    "SELECT c.name, CASE WHEN c.type LIKE '%INT%' THEN 1"
    "  WHEN c.type LIKE '%CHAR%' OR c.type LIKE '%CLOB%' OR c.type LIKE '%TEXT%' THEN 0"
    "  WHEN c.type LIKE '%BLOB%' OR c.type = '' OR (c.type LIKE 'ANY' AND t.strict) THEN 4"
    "  WHEN c.type LIKE '%REAL%' OR c.type LIKE '%FLOA%' OR c.type LIKE '%DOUB%' THEN 2 ELSE 3 END,"
    " c.\"notnull\", c.hidden <> 0, c.pk <> 0 OR EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE \"unique\"),"
    " EXISTS (SELECT 1 FROM pragma_foreign_key_list(?1) WHERE \"table\" = ?1 COLLATE NOCASE), t.type = 'view'"
    " FROM pragma_table_list(?1) t, pragma_table_xinfo(?1) c WHERE c.hidden <> 1 ORDER BY c.cid";
#define DESCRIBE_COLUMNS 7u

static void take_targets(struct job *j, struct hf_step_result *r)
{
    j->targets = hf_calloc(r->row_count + 1, sizeof *j->targets);
    for (; j->file.n_targets < r->row_count; j->file.n_targets++) {
        struct csv_target *t = &j->targets[j->file.n_targets];
        struct hf_slice name = hf_sql_value_read(&r->rows).bytes;

        t->name = hf_asprintf("%.*s", (int)name.len, name.len != 0 ? (const char *)name.ptr : "");
        t->affinity = (unsigned)hf_sql_value_read(&r->rows).integer;
        t->is_required = hf_sql_value_read(&r->rows).integer != 0;
        t->is_generated = hf_sql_value_read(&r->rows).integer != 0;
        j->has_key |= hf_sql_value_read(&r->rows).integer != 0;
        j->refers_to_itself = hf_sql_value_read(&r->rows).integer != 0;
        j->is_view = hf_sql_value_read(&r->rows).integer != 0;
    }
    j->c->is_new = r->row_count == 0;
    j->file.targets = j->c->is_new ? NULL : j->targets;
}

static int describe_table(struct job *j)
{
    struct hf_buf step = {0}, args = {0};
    struct hf_step_result r = {0};
    enum session_outcome outcome;
    struct hf_results results;
    char why[1024];

    hf_sql_arg_put(&args, hf_slice(NULL, 0), &(struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = W(j->c->table)});
    hf_step_put(&step, &(struct hf_step){.sql = W(describe_sql), .args = hf_buf_slice(&args)});
    outcome = session_run(j->session, hf_buf_slice(&step), true, &results, why, sizeof why);
    hf_buf_free(&step);
    hf_buf_free(&args);
    if (outcome == SESSION_ANSWERED && hf_result_next(&results.steps, &r) && r.column_count == DESCRIBE_COLUMNS) {
        take_targets(j, &r);
        return HF_TOOL_OK;
    }
    if (outcome == SESSION_ANSWERED)
        snprintf(why, sizeof why, "%.*s", (int)r.message.len, r.message.len != 0 ? (const char *)r.message.ptr : "");
    load_report("%s; nothing was imported", why);
    return outcome == SESSION_UNREACHABLE ? HF_TOOL_NO_SERVER : HF_TOOL_FAILED;
}

static bool check_policy(const struct job *j)
{
    const struct csv_import *c = j->c;

    if (c->is_new || c->existing == CSV_APPEND || (j->has_key && c->existing != CSV_FAIL))
        return true;
    load_report("the table \"%s\" %s; nothing was imported", c->table,
                c->existing == CSV_FAIL
                    ? "already exists"
                    : "has no primary key or unique index by which --existing could identify a row");
    return false;
}

static void plan_statements(struct job *j)
{
    struct hf_buf *create = &j->c->definition, values = {0}, updates = {0};

    load_put_name(create, "CREATE TABLE ", j->c->table);
    load_put_name(&j->insert, "INSERT INTO ", j->c->table);
    for (const struct csv_column *c = j->file.columns; c < j->file.columns + j->file.width; c++) {
        bool is_first = values.len == 0;

        if (!c->is_loaded)
            continue;
        load_put_name(create, is_first ? "(" : ", ", c->name);
        hf_buf_printf(create, c->type == HF_SQL_TEXT ? " TEXT" : c->type == HF_SQL_FLOAT ? " REAL" : " INTEGER");
        load_put_name(&j->insert, is_first ? "(" : ",", c->name);
        hf_buf_printf(&values, is_first ? ") VALUES (?" : ",?");
        load_put_name(&updates, is_first ? " ON CONFLICT DO UPDATE SET " : ",", c->name);
        load_put_name(&updates, "=excluded.", c->name);
    }
    hf_buf_put_u8(create, ')');
    hf_buf_put_u8(&values, ')');
    hf_buf_move(&j->insert, &values);
    if (!j->c->is_new)
        create->len = 0;
    if (!j->c->is_new && j->c->existing == CSV_KEEP)
        hf_buf_printf(&j->insert, " ON CONFLICT DO NOTHING");
    if (!j->c->is_new && j->c->existing == CSV_REPLACE)
        hf_buf_move(&j->insert, &updates);
    hf_buf_free(&values);
    hf_buf_free(&updates);
}

/* ---- the two passes -------------------------------------------------------------------------------------- */

static void begin_pass(struct job *j, const char *what)
{
    size_t size = j->in->bytes.len;

    hf_tool_progress_begin(&j->progress, what, size, true, j->c->is_quiet || size <= REPORT_BYTES);
    j->released = 0;
}

/* Returns true once for each REPORT_BYTES. */
static bool advance(struct job *j, size_t at)
{
    if (at < j->progress.done + REPORT_BYTES && at != j->in->bytes.len)
        return false;
    hf_tool_progress_step(&j->progress, at);
    hf_input_release(j->in->bytes, at, &j->released);
    return true;
}

static bool report_fault(const struct job *j)
{
    load_report("%s, %s; nothing was imported", j->in->name, j->file.why);
    return false;
}

static void print_notes(const struct job *j)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&j->file.notes));

    for (unsigned i = 0; i < NOTES_MAX && hf_reader_left(&in) != 0; i++) {
        struct hf_slice note = hf_read_slice(&in);

        load_report("%s, %.*s", j->in->name, (int)note.len, note.ptr);
    }
    if (hf_reader_left(&in) != 0)
        load_report("%s: further notes are omitted", j->in->name);
}

static bool check_file(struct job *j)
{
    enum csv_found found = csv_open(&j->file, j->in->bytes) ? CSV_ROW : CSV_ERROR;

    if (found == CSV_ERROR)
        return report_fault(j);
    begin_pass(j, "checking");
    while ((found = csv_check_row(&j->file)) == CSV_ROW)
        if (advance(j, j->file.reader.at) && !hf_input_may_continue(j->in))
            break;
    hf_tool_progress_end(&j->progress);
    if (found == CSV_ROW)
        return false;
    if (found == CSV_END && !csv_choose_types(&j->file))
        found = CSV_ERROR;
    print_notes(j);
    return found == CSV_END || report_fault(j);
}

static bool add_rows(struct load *l, void *data)
{
    struct job *j = data;
    struct load_place place = {j->in->name, 0};
    enum csv_found found = CSV_END;
    bool is_ok = !j->c->is_new || load_add(l, hf_buf_slice(&j->c->definition), hf_slice(NULL, 0), place);

    /* A row may refer to a later one. The pragma would outlast a savepoint. */
    if (j->refers_to_itself && j->session->stream.transaction == HF_SQL_AUTOCOMMIT)
        is_ok = is_ok && load_add(l, W("PRAGMA defer_foreign_keys = ON"), hf_slice(NULL, 0), place);
    csv_rewind(&j->file);
    begin_pass(j, "importing");
    for (j->args.len = 0; is_ok && (found = csv_next_values(&j->file, &j->args)) == CSV_ROW; j->args.len = 0) {
        place.line = j->file.reader.line;
        is_ok = load_add(l, hf_buf_slice(&j->insert), hf_buf_slice(&j->args), place);
        (void)advance(j, j->file.reader.at);
    }
    hf_tool_progress_end(&j->progress);
    return is_ok && (found == CSV_END || report_fault(j));
}

static int import(struct job *j)
{
    struct csv_import *c = j->c;
    uint64_t changes = 0;
    int code = describe_table(j);

    if (code != HF_TOOL_OK)
        return code;
    if (!check_policy(j) || !hf_input_decode(j->in, c->encoding) || !check_file(j))
        return HF_TOOL_FAILED;
    plan_statements(j);
    if (!c->is_dry)
        code = load_run(j->session, add_rows, j, &changes);
    c->n_rows = c->is_dry || j->is_view ? j->file.n_rows : changes;
    c->n_kept = j->file.n_rows - c->n_rows;
    return code;
}

int csv_import_run(struct csv_import *c, struct session *s, struct hf_input *in)
{
    struct job *j;
    int code;

    if (!hf_input_check_format(in->name, in->bytes))
        return HF_TOOL_FAILED;
    j = hf_calloc(1, sizeof *j);
    j->c = c;
    j->session = s;
    j->in = in;
    j->file.options = c->options;
    if (!c->options.likely_separator && (csv_has_extension(in->name, ".tsv") || csv_has_extension(in->name, ".tab")))
        j->file.options.likely_separator = '\t';
    code = import(j);
    for (uint32_t i = 0; i < j->file.n_targets; i++)
        hf_free(j->targets[i].name);
    csv_close(&j->file);
    hf_free(j->targets);
    hf_buf_free(&j->insert);
    hf_buf_free(&j->args);
    hf_free(j);
    return code;
}
