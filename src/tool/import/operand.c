/* operand.c: see operand.h. */
#include "import/operand.h"

#include "base/mem.h"
#include "base/sql_token.h"
#include "data/backup_set.h"
#include "import/files.h"
#include "import/table.h"
#include "inspect/sqlite_file.h"
#include "replay/moment.h"
#include "tool/json.h"

#include <inttypes.h>
#include <strings.h>
#include <unistd.h>

#define HEAD_BYTES 4096u

/* ---- the kind of a file ---------------------------------------------------------------------------------- */

static bool needs_path(const char *path)
{
    return import_is_sqlite_file(path) || hf_backup_is_one(path);
}

static bool has_digit_after(struct hf_slice bytes, const char *start)
{
    size_t n = strlen(start);

    return bytes.len > n && memcmp(bytes.ptr, start, n) == 0 && bytes.ptr[n] >= '0' && bytes.ptr[n] <= '9';
}

static bool is_of_redis(struct hf_slice bytes)
{
    return has_digit_after(bytes, "REDIS0") || has_digit_after(bytes, "VALKEY") || has_digit_after(bytes, "#TS:") ||
           (has_digit_after(bytes, "*") && memmem(bytes.ptr, bytes.len < 16 ? bytes.len : 16, "\r\n$", 3));
}

/* Zero bytes and byte order marks are dropped, so that a dump in UTF-16 needs only --encoding. */
static bool begins_like_sql(struct hf_slice bytes)
{
    static const char *const starts[][2] = {
        {"pragma", NULL},    {"begin", ";"},        {"begin", "transaction"},    {"begin", "immediate"},
        {"create", "table"}, {"create", "virtual"}, {"create", "view"},          {"drop", "table"},
        {"insert", "into"},  {".", "dbconfig"},     {"set", "statement_timeout"}};
    struct hf_slice rest, first, second;
    uint8_t head[HEAD_BYTES];
    size_t n = 0;

    for (size_t i = 0; i < bytes.len && i < sizeof head; i++)
        if (bytes.ptr[i] != 0 && bytes.ptr[i] < 0xfe)
            head[n++] = bytes.ptr[i] == '\r' ? '\n' : bytes.ptr[i];
    rest = hf_slice(head, n);
    first = hf_sql_token(&rest);
    second = hf_sql_token(&rest);
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++)
        if (hf_slice_is(first, starts[i][0]) && (starts[i][1] ? hf_slice_is(second, starts[i][1]) : second.len > 1))
            return true;
    return false;
}

static bool is_format(const struct import_operand *o, const char *format)
{
    return o->format && strcasecmp(o->format, format) == 0;
}

static bool has_csv_options(const struct csv_options *o)
{
    return o->separator || o->decimal || o->has_skip || o->has_header || o->lacks_header || o->lacks_quotes ||
           o->is_text || o->is_raw || o->fills || o->omits_empty || o->omits_unknown;
}

static bool has_any_extension(const char *name, const char *const *extensions)
{
    while (*extensions && !csv_has_extension(name, *extensions))
        extensions++;
    return *extensions != NULL;
}

/* SQLite writes nothing to a new database until its first change. An empty pipe, compressed file or backup is the
 * result of a failure, and so is an empty file with a WAL, which SQLite would delete. */
static bool is_new_database(const struct import_operand *o, const struct import_plan *plan)
{
    static const char *const own[] = {".db", ".db3", ".sqlite", ".sqlite3", NULL};
    static const char *const foreign[] = {".aof", ".rdb", ".gz", ".zst", ".zstd", NULL};
    const char *name = o->input.name;

    return strcmp(name, HF_INPUT_STDIN) != 0 && import_is_empty_file(name) && !hf_sqlite_file_has_wal(name) &&
           !has_any_extension(name, foreign) &&
           (has_any_extension(name, own) || o->adds || o->names_database || (plan->has_tables && !plan->is_staged));
}

/* The content decides if it has a signature, and otherwise --format, then the name. */
static enum source_kind classify(const struct import_operand *o, const struct import_plan *plan)
{
    const struct hf_input *in = &o->input;

    if (in->path && import_is_sqlite_file(in->path))
        return SOURCE_SQLITE;
    if (in->path && hf_backup_is_one(in->path))
        return SOURCE_BACKUP;
    if (is_of_redis(in->bytes))
        return SOURCE_RDB;
    if (o->format)
        return is_format(o, "sql") ? SOURCE_DUMP : SOURCE_CSV;
    if (csv_has_extension(in->name, ".csv") || csv_has_extension(in->name, ".tsv") ||
        csv_has_extension(in->name, ".tab"))
        return SOURCE_CSV;
    if (csv_has_extension(in->name, ".sql") || begins_like_sql(in->bytes))
        return SOURCE_DUMP;
    if (has_csv_options(&o->csv.options) || plan->table_patterns.len != 0)
        return SOURCE_CSV;
    return is_new_database(o, plan) ? SOURCE_SQLITE : SOURCE_RDB;
}

bool import_identify(struct import_operand *o, const char *path, const struct import_plan *plan, enum source_kind *kind)
{
    *kind = !path || hf_source_is_archive(path) ? SOURCE_ARCHIVE : SOURCE_RDB;
    if (*kind != SOURCE_ARCHIVE && hf_backup_set_is_one(path))
        *kind = SOURCE_BACKUP;
    if (*kind != SOURCE_RDB || import_has_manifest(path))
        return true;
    /* An error of usage may explain a missing file better. */
    if (strcmp(path, "-") != 0 && access(path, F_OK) != 0 && !import_has_operand_options(o))
        return true;
    o->input.needs_path = needs_path;
    if (!hf_input_open(&o->input, path))
        return false;
    *kind = classify(o, plan);
    return *kind != SOURCE_RDB || o->input.bytes.len != 0 || hf_tool_fail(false, "%s is empty", o->input.name);
}

void import_close_operand(struct import_operand *o)
{
    if (o->folder) {
        hf_tool_remove_database(o->built);
        (void)rmdir(o->folder);
    }
    hf_free(o->folder);
    hf_free(o->built);
    hf_buf_free(&o->csv.definition);
    hf_input_close(&o->input);
}

/* ---- options --------------------------------------------------------------------------------------------- */

bool import_has_operand_options(const struct import_operand *o)
{
    return o->format || o->adds || o->csv.encoding || has_csv_options(&o->csv.options);
}

static const char *check_csv(const struct import_operand *o, const struct import_plan *plan)
{
    struct hf_reader tables = hf_reader(hf_buf_slice(&plan->table_patterns));

    if (plan->table_patterns.len == 0 && strcmp(o->input.name, HF_INPUT_STDIN) == 0)
        return "CSV from the standard input needs --table NAME";
    if (plan->table_patterns.len != 0 && (hf_read_slice(&tables).len == 0 || !hf_reader_done(&tables)))
        return "a CSV file is loaded into one table, which --table names";
    if (plan->has_tables || *plan->table_prefix)
        return "--tables and --table-prefix do not apply to a CSV file";
    return csv_check_options(&o->csv.options);
}

const char *import_check_operand(const struct import_operand *o, enum source_kind kind, const struct import_plan *plan,
                                 bool has_policy)
{
    bool is_text = kind == SOURCE_CSV || kind == SOURCE_DUMP;

    if (o->format && !is_format(o, "csv") && !is_format(o, "tsv") && !is_format(o, "sql"))
        return "--format takes csv, tsv or sql";
    if (!is_text && (o->format || o->csv.encoding))
        return "--format and --encoding need a CSV file or a SQL dump, and the source is neither";
    if (kind != SOURCE_CSV && has_csv_options(&o->csv.options))
        return "the options for CSV need a CSV file, and the source is not one";
    if (o->adds && !is_text && kind != SOURCE_SQLITE)
        return "--add needs a SQLite file or a SQL dump; --table imports tables from a backup or an archive";
    if (o->adds && (has_policy || plan->has_tables || *plan->table_prefix))
        return "--add only creates tables, so it excludes --existing, --tables and --table-prefix";
    return kind == SOURCE_CSV ? check_csv(o, plan) : NULL;
}

/* ---- dumps and CSV --------------------------------------------------------------------------------------- */

bool import_open_database(struct import_operand *o, enum source_kind kind, bool is_quiet)
{
    o->database = o->input.path;
    if (kind == SOURCE_SQLITE)
        return true;
    o->folder = hf_input_make_folder(o->input.tmp);
    if (!o->folder)
        return false;
    o->database = o->built = hf_asprintf("%s/dump.db", o->folder);
    return import_run_dump(&o->input, o->csv.encoding, o->built, is_quiet);
}

/* The default is the name of the file without its extensions. */
static char *name_table(const struct import_operand *o, const struct import_plan *plan)
{
    struct hf_reader tables = hf_reader(hf_buf_slice(&plan->table_patterns));
    const char *slash = strrchr(o->input.name, '/');
    char *name, *dot;

    if (plan->table_patterns.len != 0) {
        struct hf_slice given = hf_read_slice(&tables);

        return hf_asprintf("%.*s", (int)given.len, given.ptr);
    }
    name = hf_strdup(slash ? slash + 1 : o->input.name);
    for (bool has_more = true; has_more && (dot = strrchr(name, '.')) != NULL && dot != name; *dot = 0)
        has_more = csv_has_extension(dot, ".gz") || strncasecmp(dot, ".zst", 4) == 0;
    return name;
}

static void print_csv_result(const struct import *im, const struct csv_import *c)
{
    struct hf_buf out = {0};

    if (im->tool->style == HF_TOOL_JSON) {
        hf_json_print(HF_JSON_OBJECT(JSON("table", c->table), JSON_FLAG("created", c->is_new), JSON("rows", c->n_rows),
                                     JSON("kept", c->n_kept), JSON_FLAG("dry_run", c->is_dry)));
    } else {
        if (c->is_dry && c->is_new) {
            hf_tool_put_printable(&out, hf_buf_slice(&c->definition));
            hf_buf_printf(&out, ";\n");
        }
        hf_buf_printf(&out, "%" PRIu64 " rows %simported into the %stable \"", c->n_rows, c->is_dry ? "would be " : "",
                      c->is_new ? "new " : "");
        hf_tool_put_printable(&out, W(c->table));
        hf_buf_put_u8(&out, '"');
        if (c->n_kept != 0)
            hf_buf_printf(&out, ", %" PRIu64 " kept as they were", c->n_kept);
        hf_buf_put_u8(&out, '\n');
    }
    fputs(table_text(&out), stdout);
    hf_buf_free(&out);
}

int import_csv(struct import *im, struct import_operand *o, bool has_policy)
{
    const struct import_plan *plan = im->plan;
    struct session session = {.tool = im->tool};
    struct csv_import *c = &o->csv;
    char *table = name_table(o, plan);
    int code = session_open(&session);

    c->table = table;
    c->is_dry = plan->is_dry;
    c->is_quiet = plan->is_quiet;
    if (o->adds || has_policy)
        c->existing = o->adds || plan->existing == IMPORT_FAIL ? CSV_FAIL
                      : plan->existing == IMPORT_KEEP          ? CSV_KEEP
                                                               : CSV_REPLACE;
    if (is_format(o, "tsv") && !c->options.separator)
        c->options.separator = '\t';
    if (code == HF_TOOL_OK)
        code = csv_import_run(c, &session, &o->input);
    if (code == HF_TOOL_OK)
        print_csv_result(im, c);
    session_close(&session);
    hf_free(table);
    return code;
}
